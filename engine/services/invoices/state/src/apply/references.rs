//! Finds the invoices that a bank line or an operator names.

use super::{
    ApplyContext,
    payments::{is_manual_transfer, require_finalized_invoice},
};
use crate::store::{self, InvoiceRow};
use holdfast_bank_state::text::key;
use holdfast_invoice::Kind;
use holdfast_money::{Currency, MAX_AMOUNT, Number};
use holdfast_tables::{
    SqlError,
    rejection::{Applied, conflict, invalid},
};

/// The maximum runs of letters or digits read from the remittance text, and the maximum runs per invoice number.
const MAX_RUNS: usize = 400;
const RUNS_OF_A_NUMBER: usize = 7;
/// A number with fewer letters and digits may occur by chance, so it counts only if the amount also matches.
const MIN_UNAMBIGUOUS_LENGTH: usize = 6;
/// The maximum number of invoices suggested for a line.
pub(super) const MAX_SUGGESTED: usize = 5;

/// Returns the keys of all candidate invoice numbers in a text. Payers change separators, and banks break lines
/// anywhere.
pub fn keys(text: &str) -> Vec<String> {
    let letters: Vec<char> = text.chars().collect();
    let runs = letters.chunk_by(|letter, next| {
        (letter.is_numeric(), letter.is_alphabetic()) == (next.is_numeric(), next.is_alphabetic())
    });
    let runs = runs
        .map(|run| key(&run.iter().collect::<String>()))
        .filter(|run| !run.is_empty());
    let runs: Vec<String> = runs.take(MAX_RUNS).collect();
    let spans = (0..runs.len()).flat_map(|first| {
        (first..runs.len().min(first + RUNS_OF_A_NUMBER)).map(move |last| first..=last)
    });
    spans
        .map(|span| runs[span].concat())
        .filter(|key| key.contains(char::is_numeric))
        .collect()
}

impl ApplyContext<'_, '_> {
    /// Finds the invoices whose numbers appear in a text.
    pub(super) fn named(&self, text: &str, amount: i64) -> Result<Vec<InvoiceRow>, SqlError> {
        let mut named: Vec<InvoiceRow> = Vec::new();
        for key in keys(text) {
            for found in self.tables().all(
                "SELECT place, summary FROM invoices WHERE number_key = ?1",
                [&key],
                store::placed,
            )? {
                let is_meant = key.len() >= MIN_UNAMBIGUOUS_LENGTH
                    || [found.summary.open, found.summary.paid].contains(&amount);
                if is_meant
                    && found.summary.kind == Kind::Invoice
                    && named.iter().all(|known| known.row_id != found.row_id)
                {
                    named.push(found);
                }
            }
        }
        Ok(named)
    }

    pub(super) fn has_payment_by_hand(
        &self,
        invoice: &InvoiceRow,
        amount: i64,
    ) -> Result<bool, SqlError> {
        let payments = store::payments(self.tables(), invoice.row_id)?;
        Ok(payments
            .iter()
            .any(|payment| is_manual_transfer(payment, amount)))
    }

    /// Finds the invoices that an operator assigns a line to, and checks that they can take its amount.
    pub(super) fn assignable(
        &self,
        names: &[String],
        amount: Number,
        currency: Currency,
    ) -> Applied<Vec<InvoiceRow>> {
        let mut invoices: Vec<InvoiceRow> = Vec::new();
        for name in names {
            let invoice = store::find(self.tables(), name)?;
            require_finalized_invoice(&invoice.summary)?;
            let max_amount = currency.major(invoice.summary.paid - invoice.summary.refunded);
            if amount < Number::ZERO && (names.len() > 1 || -amount > max_amount) {
                return Err(conflict(format!(
                    "a refund must apply to a single invoice and not exceed its payments, which are {max_amount} for {name}. \
                     Use `refund`, and dismiss the line"
                )));
            }
            if invoice.summary.currency != currency {
                return Err(invalid(format!(
                    "{name} is not in {currency}. To book the exchange difference, first run `engine ledger set-home-currency` \
                     and `engine ledger set-rate`"
                )));
            }
            if currency
                .exact(amount)
                .is_some_and(|amount| invoice.summary.paid + amount > MAX_AMOUNT)
            {
                return Err(invalid(format!(
                    "the sum of the payments for {name} would exceed 15 digits"
                )));
            }
            if invoices.iter().all(|known| known.row_id != invoice.row_id) {
                invoices.push(invoice);
            }
        }
        Ok(invoices)
    }
}
