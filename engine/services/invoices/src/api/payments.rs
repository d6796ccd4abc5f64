//! Payments and refunds that may name their currency.

use super::invoices::{change, changing, payment, row, settle};
use holdfast_api::{HandlerResult, Problem, RequestContext, operations};
use holdfast_invoices_state::{
    apply::{CurrencyPayment, Settlement},
    command::Order,
    types::{Invoice, Method, Money, PayRequest},
};
use holdfast_money::{Currency, Date};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A payment or a refund to record.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoicePayRequest")]
pub struct PaymentRequest {
    /// The invoice id or number.
    invoice: String,
    /// A client-chosen id. A payment with the same id is recorded only once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    /// The amount, such as "119.00". A JSON number is in minor units, and is rejected if it looks like an amount of
    /// the invoice in major units. Defaults to the outstanding amount, or for a refund to the overpaid amount.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    amount: Option<Money>,
    /// The currency of `amount`. Defaults to the invoice's. Another one needs the ledger's home currency and rates, and
    /// `amount` as a string.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    currency: Option<Currency>,
    /// The amount in the invoice's currency that money in another `currency` settles, such as "500.00". Defaults to the
    /// whole, if `amount` is within 5 % of its value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    settles: Option<Money>,
    /// The payment date. Defaults to today.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    date: Option<Date>,
    /// The payment method. Defaults to bank.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    method: Option<Method>,
    /// A note.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    /// Accepts a payment that exceeds the outstanding amount. The excess is owed to the customer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    allow_overpayment: bool,
}

operations! {
    /// Records a payment.
    Pay: PaymentRequest => Invoice, at "/v1/invoices/{invoice}/payments",
        by |context, request| record(context, request, Order::Pay, Settlement::Pay),
        changing::<Self>(http::Method::POST, "invoicesPay", "Record a full or partial payment")
            .with_body::<Self>("The payment.").verb("pay", &[]), show: row;

    /// Records a refund.
    Refund: PaymentRequest => Invoice, at "/v1/invoices/{invoice}/refunds",
        by |context, request| record(context, request, Order::Refund, Settlement::Refund),
        changing::<Self>(http::Method::POST, "invoicesRefund", "Record a refund, or reverse an incorrect payment")
            .with_body::<Self>("The refund.").verb("refund", &[]), show: row;
}

async fn record(
    context: RequestContext<'_>,
    request: PaymentRequest,
    plain: fn(PayRequest) -> Order,
    in_currency: fn(CurrencyPayment) -> Settlement,
) -> HandlerResult<Invoice> {
    let currency = request.currency;
    let settles = request.settles;
    let request = payment(PayRequest {
        invoice: request.invoice,
        id: request.id,
        amount: request.amount,
        date: request.date,
        method: request.method,
        note: request.note,
        allow_overpayment: request.allow_overpayment,
    })?;
    let Some(currency) = currency else {
        if settles.is_some() {
            return Err(Problem::bad_request("`settles` needs `currency`"));
        }
        return change(&context, plain(request)).await;
    };

    // An amount in another currency cannot be compared with the invoice's, so a mistaken unit would go unnoticed.
    for (field, amount) in [("amount", request.amount), ("settles", settles)] {
        if matches!(amount, Some(Money::Minor(_))) {
            return Err(Problem::bad_request(format!(
                "with `currency`, `{field}` must be a string such as \"119.00\""
            )));
        }
    }
    let payment = CurrencyPayment {
        request,
        currency,
        settles,
    };
    settle(&context, in_currency(payment)).await
}
