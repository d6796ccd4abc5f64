//! Pays invoices with what their customer has overpaid on others.

use super::{ApplyContext, BATCH_SIZE, entries::Cause, payments::require_finalized_invoice};
use crate::{
    store::{self, InvoiceRow},
    types::{Method, Payment, SELLER},
};
use holdfast_money::Date;
use holdfast_tables::{
    Reader, SqlError, params,
    rejection::{Applied, conflict},
};

/// The record kind of the setting that applies credit at finalisation.
const AUTOMATIC_CREDIT: &str = "automatic-credit";
/// The account through which credit passes. Each entry belongs to one invoice, so a transfer needs two.
const CLEARING: &str = "assets:credit-transfers";

/// Returns whether finalisation applies the customer's credit.
pub fn is_credit_automatic(tables: Reader<'_>) -> Result<bool, SqlError> {
    Ok(store::any_record(tables, AUTOMATIC_CREDIT, SELLER)?.unwrap_or(false))
}

impl ApplyContext<'_, '_> {
    pub(super) fn set_automatic_credit(&self, is_automatic: bool) -> Result<(), SqlError> {
        self.write_record(AUTOMATIC_CREDIT, SELLER, &is_automatic)
    }

    pub(super) fn apply_automatic_credit(
        &mut self,
        invoice: &mut InvoiceRow,
    ) -> Result<(), SqlError> {
        if is_credit_automatic(self.tables())? {
            self.transfer_credit(invoice)?;
        }
        Ok(())
    }

    pub(super) fn apply_credit(&mut self, invoice: &mut InvoiceRow) -> Applied {
        require_finalized_invoice(&invoice.summary)?;
        let open = invoice.summary.open;
        if open == 0 {
            let name = invoice.summary.name();
            return Err(conflict(format!("{name} has no outstanding amount")));
        }

        self.transfer_credit(invoice)?;
        let summary = &invoice.summary;
        if summary.open == open {
            return Err(conflict(format!(
                "customer `{}` has no credit in {}",
                summary.customer, summary.currency
            )));
        }
        Ok(())
    }

    /// Pays as much of an invoice as possible from a batch of overpaid invoices, oldest first.
    fn transfer_credit(&mut self, invoice: &mut InvoiceRow) -> Result<(), SqlError> {
        let sql = "SELECT place, summary FROM invoices INDEXED BY invoices_overpaid
                   WHERE CASE WHEN open = 0 AND number IS NOT NULL THEN summary ->> 'overpaid' END > 0
                       AND customer = ?1 AND summary ->> 'currency' = ?2
                   ORDER BY place LIMIT ?3";
        let summary = &invoice.summary;
        let values = params![summary.customer, summary.currency.code(), BATCH_SIZE];
        let sources = self.tables().all(sql, values, store::placed)?;

        for mut source in sources {
            let amount = source.summary.overpaid.min(invoice.summary.open);
            if amount == 0 {
                break;
            }
            let date = self.today.max(invoice.summary.issue_date);
            let id = format!("credit:{}:{}", invoice.summary.id, invoice.summary.version);
            let note = format!(
                "Credit from {} applied to {}",
                source.summary.name(),
                invoice.summary.name()
            );
            self.book_transfer(&mut source, (&id, &note), date, -amount)?;
            self.book_transfer(invoice, (&id, &note), date, amount)?;
        }
        Ok(())
    }

    /// Records one side of a transfer as a payment, or as a refund if `amount` is negative.
    fn book_transfer(
        &mut self,
        invoice: &mut InvoiceRow,
        (id, note): (&str, &str),
        date: Date,
        amount: i64,
    ) -> Result<(), SqlError> {
        let currency = invoice.summary.currency;
        let payment = Payment {
            id: id.to_owned(),
            amount,
            date,
            method: Method::Other,
            note: Some(note.to_owned()),
        };
        let cause = Cause {
            date,
            description: note.to_owned(),
            postings: vec![(format!("{CLEARING}:{currency}"), amount)],
        };
        let detail = format!("{}: {note}", currency.show(amount.abs()));
        self.book_payment(invoice, &payment, cause, detail)
    }
}
