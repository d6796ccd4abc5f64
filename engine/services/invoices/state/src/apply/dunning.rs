//! Sending, due dates and reminders.

use super::{ApplyContext, BATCH_SIZE};
use crate::{
    store::{self, InvoiceRow, word},
    types::{Customer, EventKind, Mail, Status, Summary, Work},
};
use holdfast_money::Date;
use holdfast_tables::{
    SqlError,
    rejection::{Applied, conflict, invalid},
};

impl ApplyContext<'_, '_> {
    /// Emails an invoice, to its customer if no address is given. A draft is finalised first.
    pub(super) fn send(&mut self, invoice: &mut InvoiceRow, to: Vec<String>) -> Applied {
        self.finalize(invoice)?;
        if invoice.summary.status == Status::Void {
            return Err(conflict(format!("{} is void", invoice.summary.name())));
        }
        let to = if to.is_empty() {
            vec![self.mail_address(&invoice.summary.customer)?]
        } else {
            to
        };
        self.check_sender()?;
        Ok(self.mail(invoice, Mail { to, reminder: None })?)
    }

    pub(super) fn check_sender(&self) -> Applied {
        let fault = "`seller.email`: a sender address is required. Set it with `engine invoices set-seller --email`";
        self.seller
            .email
            .as_ref()
            .map(drop)
            .ok_or_else(|| invalid(fault))
    }

    pub(super) fn mail_address(&self, customer: &str) -> Applied<String> {
        let address =
            store::record::<Customer>(self.tables(), customer)?.and_then(|known| known.email);
        address.ok_or_else(|| {
            invalid(format!(
                "`customer.email`: customer `{customer}` has no mail address"
            ))
        })
    }

    pub(super) fn mail(&mut self, invoice: &InvoiceRow, mail: Mail) -> Result<(), SqlError> {
        let id = self.new_id("mail");
        self.add_task(invoice.row_id, id, Work::Mail(mail))
    }

    /// Marks an invoice as sent by other means. A draft is finalised first.
    pub(super) fn mark_sent(&mut self, invoice: &mut InvoiceRow) -> Applied {
        self.finalize(invoice)?;
        match invoice.summary.sent_on {
            Some(_) => Ok(()),
            None => Ok(self.sent(invoice, &[])?),
        }
    }

    pub(super) fn sent(&mut self, invoice: &mut InvoiceRow, to: &[String]) -> Result<(), SqlError> {
        let today = self.today;
        let detail = (!to.is_empty()).then(|| to.join(", "));
        self.record(invoice, EventKind::Sent, detail, None, |summary| {
            summary.sent_on.get_or_insert(today);
            summary.sent_to = to.to_vec();
        })
    }

    /// Emails the next reminder now.
    pub(super) fn remind(&mut self, invoice: &mut InvoiceRow) -> Applied {
        let summary = &invoice.summary;
        if summary.status != Status::Overdue {
            return Err(conflict(format!(
                "{} is {}, not overdue",
                summary.name(),
                word(&summary.status)
            )));
        }
        self.check_sender()?;
        let to = if summary.sent_to.is_empty() {
            vec![self.mail_address(&summary.customer)?]
        } else {
            summary.sent_to.clone()
        };
        Ok(self.mail_reminder(invoice, to)?)
    }

    fn mail_reminder(&mut self, invoice: &mut InvoiceRow, to: Vec<String>) -> Result<(), SqlError> {
        let today = self.today;
        let number = invoice.summary.reminders + 1;
        self.record(
            invoice,
            EventKind::Reminded,
            Some(to.join(", ")),
            None,
            |summary| {
                summary.reminders = number;
                summary.reminded_on = Some(today);
            },
        )?;
        self.mail(
            invoice,
            Mail {
                to,
                reminder: Some(number),
            },
        )
    }

    /// Returns the date on which an invoice becomes overdue or gets its next reminder. Only emailed invoices get
    /// reminders, and the intervals between them are preserved if one is late.
    pub(super) fn next_day(&self, summary: &Summary) -> Option<Date> {
        let due = summary.due_date.filter(|_| summary.open > 0)?;
        if summary.status != Status::Overdue {
            return Some(due.plus(1));
        }
        let days = self.seller.reminder_days();
        let done = summary.reminders as usize;
        let gap = days.get(done)? - done.checked_sub(1).map_or(0, |last| days[last]);
        let sent = summary.sent_on.filter(|_| !summary.sent_to.is_empty())?;
        Some(
            summary
                .reminded_on
                .unwrap_or(sent)
                .max(due)
                .plus(gap.into()),
        )
    }

    /// Makes the scheduler re-evaluate all overdue invoices after the reminder schedule has changed.
    pub(super) fn review_reminders(&self) -> Result<(), SqlError> {
        self.change
            .execute(
                "UPDATE invoices SET next_day = 0 WHERE status = 'overdue'",
                [],
            )
            .map(drop)
    }

    /// Processes a batch of invoices that have become overdue or need a reminder. Returns the count.
    pub(super) fn dun_due(&mut self) -> Result<usize, SqlError> {
        let sql = "SELECT place, summary FROM invoices WHERE next_day <= ?1 ORDER BY next_day, place LIMIT ?2";
        let mut due = self
            .tables()
            .all(sql, [self.today.number(), BATCH_SIZE], store::placed)?;
        for invoice in &mut due {
            let summary = &invoice.summary;
            match self.next_day(summary).filter(|day| *day <= self.today) {
                None => self.save(invoice)?,
                Some(_) if summary.status == Status::Overdue => {
                    let to = summary.sent_to.clone();
                    self.mail_reminder(invoice, to)?;
                }
                Some(_) => self.record(invoice, EventKind::Overdue, None, None, |_| ())?,
            }
        }
        Ok(due.len())
    }
}
