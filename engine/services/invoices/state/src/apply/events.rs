//! The single code path for changing the state of an invoice.

use super::{ApplyContext, catalog::MAX_WEBHOOKS, entries::Cause, invariants};
use crate::{
    store::{self, InvoiceRow, json, word},
    types::{Event, EventKind, Status, Summary, Webhook, Work},
};
use holdfast_bank_state::text::key;
use holdfast_money::Date;
use holdfast_planted::planted;
use holdfast_tables::{SqlError, params};

/// Computes the outstanding and overpaid amounts, and the resulting status as of `today`.
fn derive(summary: &mut Summary, today: Date) {
    let owed = summary.payable - summary.paid + summary.refunded - summary.credited;
    // A payment received after a write-off reduces the loss.
    summary.written_off = summary.written_off.min(owed.max(0));
    summary.open = owed.max(0) - summary.written_off;
    summary.overpaid = (-owed).max(0);
    summary.status = if matches!(
        summary.status,
        Status::Draft | Status::Void | Status::Issued
    ) {
        summary.status
    } else if summary.open > 0 {
        // A node with a slow clock must not revert the overdue status.
        if summary.status == Status::Overdue || summary.due_date.is_some_and(|due| due < today) {
            Status::Overdue
        } else if summary.paid > summary.refunded {
            Status::PartlyPaid
        } else if summary.sent_on.is_some() {
            Status::Sent
        } else {
            Status::Open
        }
    } else if summary.written_off > 0 {
        Status::Uncollectible
    } else if summary.credited > 0 && summary.credited >= summary.payable {
        Status::Credited
    } else {
        Status::Paid
    };
}

impl ApplyContext<'_, '_> {
    /// Changes an invoice. Records the event, and writes the tasks for the ledger and for webhooks.
    pub(super) fn record(
        &mut self,
        invoice: &mut InvoiceRow,
        kind: EventKind,
        detail: Option<String>,
        cause: Option<Cause>,
        change: impl FnOnce(&mut Summary),
    ) -> Result<(), SqlError> {
        let before = invoice.summary.clone();
        change(&mut invoice.summary);
        self.record_since(before, invoice, kind, detail, cause)
    }

    fn record_since(
        &mut self,
        before: Summary,
        invoice: &mut InvoiceRow,
        kind: EventKind,
        detail: Option<String>,
        cause: Option<Cause>,
    ) -> Result<(), SqlError> {
        derive(&mut invoice.summary, self.today);
        if planted!("overpayment-dropped") {
            invoice.summary.overpaid = 0;
        }
        invoice.summary.version += 1;
        invariants::assert_change(&before, &invoice.summary);
        self.save(invoice)?;
        let after = &invoice.summary;
        match cause {
            Some(cause) => {
                if let Some(entry) = cause.entry(&before, after) {
                    self.add_task(
                        invoice.row_id,
                        format!("invoice:{}:{}", after.id, after.version),
                        Work::Entry(entry),
                    )?;
                }
            }
            None => assert_eq!(
                (before.open, before.overpaid),
                (after.open, after.overpaid),
                "amounts change only with a ledger entry"
            ),
        }
        let event = Event {
            kind,
            timestamp: holdfast_units::time::format_seconds(self.now),
            invoice: after.id.clone(),
            version: after.version,
            detail,
        };
        self.change.execute(
            "INSERT INTO invoices_events (place, body) VALUES (?1, ?2)",
            params![invoice.row_id, json(&event)],
        )?;
        let payload = if planted!("hook-before-change") {
            &Summary {
                version: after.version,
                ..before.clone()
            }
        } else {
            after
        };
        self.notify_webhooks(invoice.row_id, &event, payload)?;
        let is_newly_overdue = after.status == Status::Overdue && before.status != Status::Overdue;
        if is_newly_overdue && kind != EventKind::Overdue {
            self.record_since(after.clone(), invoice, EventKind::Overdue, None, None)
        } else {
            Ok(())
        }
    }

    fn notify_webhooks(
        &mut self,
        invoice_row_id: i64,
        event: &Event,
        invoice: &Summary,
    ) -> Result<(), SqlError> {
        let webhooks = store::records::<Webhook>(self.tables(), "", MAX_WEBHOOKS)?;
        for webhook in webhooks
            .into_iter()
            .filter(|webhook| webhook.subscribes_to(event.kind))
        {
            let body = serde_json::json!({"type": event.kind, "timestamp": event.timestamp, "detail": event.detail, "data": invoice});
            let id = self.new_id("msg");
            self.add_task(
                invoice_row_id,
                id,
                Work::Webhook {
                    webhook: webhook.id,
                    body: body.to_string(),
                },
            )?;
        }
        Ok(())
    }

    /// Writes an invoice's summary and lookup columns.
    pub(super) fn save(&self, InvoiceRow { row_id, summary }: &InvoiceRow) -> Result<(), SqlError> {
        let sql = "UPDATE invoices SET number = ?2, number_key = ?3, customer = ?4, status = ?5, open = ?6, next_day = ?7, summary = ?8
                   WHERE place = ?1";
        let number = summary.number.as_deref();
        let next_day = self.next_day(summary).map(Date::number);
        let values = params![
            row_id,
            number,
            number.map(key),
            summary.customer,
            word(&summary.status),
            summary.open,
            next_day,
            json(summary)
        ];
        self.change.execute(sql, values).map(drop)
    }
}
