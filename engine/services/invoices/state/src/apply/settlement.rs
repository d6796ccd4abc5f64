//! The commands that need data version 30: payments in another currency, and credit notes that are limited by line.

use super::{ApplyContext, Invoices};
use crate::{
    command::{Outcome, as_json},
    types::{CreditRequest, Money, PayRequest},
};
use holdfast_money::Currency;
use holdfast_tables::{
    Change, Schema, TableService,
    rejection::{Applied, CommandError},
};
use serde::{Deserialize, Serialize};

/// The table service of these commands. It changes the tables of [`Invoices`], so the two must be coupled.
pub struct Settlements;

/// A settlement with the proposing node's time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SettlementCommand {
    /// Nanoseconds since the Unix epoch.
    pub now: u64,
    /// The change.
    #[serde(with = "as_json")]
    pub settlement: Settlement,
}

/// A change to the amount that is owed on an invoice.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Settlement {
    /// Records a payment.
    Pay(CurrencyPayment),
    /// Records a refund.
    Refund(CurrencyPayment),
    /// Issues a credit note, unless it credits a line for more than was billed.
    Credit(CreditRequest),
}

/// A payment or a refund that names its currency.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CurrencyPayment {
    /// The request, whose amount is in `currency`.
    pub request: PayRequest,
    /// The currency in which the money has moved.
    pub currency: Currency,
    /// The amount in the invoice's currency.
    pub settles: Option<Money>,
}

impl TableService for Settlements {
    type Command = SettlementCommand;
    type Outcome = Outcome;
    type Rejection = CommandError;

    const SINCE: u32 = 30;
    const SCHEMA: Schema = Schema {
        name: "invoices-settlement",
        migrations: &[],
    };

    fn apply(&self, change: &mut Change<'_>, command: SettlementCommand) -> Applied<Outcome> {
        change.delegate(Invoices::SCHEMA.name, |change| {
            let mut context = ApplyContext::new(change, command.now)?;
            context.begin_dated()?;
            let (payment, sign) = match command.settlement {
                Settlement::Pay(payment) => (payment, 1),
                Settlement::Refund(payment) => (payment, -1),
                Settlement::Credit(request) => return context.credit_within_lines(&request),
            };
            context.with(&payment.request.invoice, |context, invoice| {
                context.pay_in_currency(invoice, &payment, sign)
            })
        })
    }
}
