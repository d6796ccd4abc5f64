//! Detects amounts that were probably meant in major units.

use super::{ApplyContext, payments::unsettled};
use crate::{
    store::{self, InvoiceRow},
    types::Money,
};
use holdfast_tables::{
    SqlError,
    rejection::{Applied, invalid},
};

impl ApplyContext<'_, '_> {
    /// Rejects a JSON number that matches an amount of the invoice in major units, and none in minor units.
    ///
    /// A draft takes `119` as 119.00, but payments and credit notes have always taken it as 1.19. Rejecting every
    /// number would break their callers.
    pub(super) fn check_unambiguous(&self, invoice: &InvoiceRow, amount: Option<Money>) -> Applied {
        let currency = invoice.summary.currency;
        let Some(Money::Minor(number @ 1..)) = amount.filter(|_| self.is_upgraded) else {
            return Ok(());
        };
        let Some(as_major) = number.checked_mul(10_i64.pow(currency.exponent())) else {
            return Ok(());
        };
        if number == unsettled(&invoice.summary) {
            return Ok(());
        }

        let amounts = self.amounts_of(invoice)?;
        if amounts.contains(&number) || !amounts.contains(&as_major) {
            return Ok(());
        }
        Err(invalid(format!(
            "`amount`: {number} is ambiguous, because a JSON number is in minor units and {} has an amount of {}. \
             Write the string \"{}\" for that amount, or \"{}\" for {}",
            invoice.summary.name(),
            currency.show(as_major),
            currency.major(as_major),
            currency.major(number),
            currency.show(number)
        )))
    }

    /// Returns the totals, payments, line amounts and prices of an invoice, without their signs.
    fn amounts_of(&self, invoice: &InvoiceRow) -> Result<Vec<i64>, SqlError> {
        let summary = &invoice.summary;
        let mut amounts = vec![
            summary.total,
            summary.payable,
            summary.total - summary.credited,
            summary.paid - summary.refunded,
            summary.overpaid,
            unsettled(summary),
        ];

        let payments = store::payments(self.tables(), invoice.row_id)?;
        amounts.extend(payments.iter().map(|payment| payment.amount));
        for line in store::document(self.tables(), invoice.row_id)?.lines {
            let entered = line.gross.map(|gross| (gross.amount, gross.price));
            let (amount, price) = entered.unwrap_or((line.amount, line.price));
            amounts.push(amount);
            amounts.extend(summary.currency.exact(price));
        }
        Ok(amounts.into_iter().map(i64::abs).collect())
    }
}
