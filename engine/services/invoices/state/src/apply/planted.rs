//! Planted bugs that change the tables after a command, where no assertion sees it, so that only a scenario's checks can
//! find them.

use crate::command::Order;
use holdfast_planted::planted;
use holdfast_tables::{Change, SqlError};

/// A wrong change to the tables.
pub(super) enum Corruption {
    /// A refund is subtracted from the sum of the payments.
    RefundReducesPaid,
    /// `resume` also restarts the emails that were sent.
    SentMailRestarted,
}

/// Returns the wrong change that follows an order, if such a bug is selected.
pub(super) fn corruption(order: &Order) -> Option<Corruption> {
    match order {
        Order::Refund(_) if planted!("refund-reduces-paid") => Some(Corruption::RefundReducesPaid),
        Order::Resume if planted!("sent-mail-restarted") => Some(Corruption::SentMailRestarted),
        _ => None,
    }
}

impl Corruption {
    pub(super) fn apply(self, change: &Change<'_>, invoice_row_id: i64) -> Result<(), SqlError> {
        match self {
            Corruption::RefundReducesPaid => {
                let sql = "UPDATE invoices
                           SET summary = json_set(summary, '$.paid', (summary ->> 'paid') - (summary ->> 'refunded'), '$.refunded', 0)
                           WHERE place = ?1";
                change.execute(sql, [invoice_row_id])?;
            }
            Corruption::SentMailRestarted => {
                let sql = "UPDATE invoices_tasks SET state = 'waiting', retry_at = 0, body = json_set(body, '$.state', 'waiting')
                           WHERE state = 'done' AND lane = 'mail'";
                change.execute(sql, [])?;
            }
        }
        Ok(())
    }
}
