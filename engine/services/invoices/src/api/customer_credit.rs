//! Operations that carry a customer's credit forward.

use super::{
    InvoiceName, READ_ERRORS, READS, WRITE_ERRORS, WRITES, invoices::change, propose, show,
};
use crate::upgrader;
use holdfast_api::{
    Consistency, HandlerResult, RequestContext, TypedResponse, operations,
    table::{Operation, Reply},
};
use holdfast_invoices_state::{
    apply::is_credit_automatic, command::Order, store::word, types::Invoice,
};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// When a customer's credit pays an invoice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "InvoiceCreditMode")]
pub enum CreditMode {
    /// Only with `apply-credit`.
    #[default]
    Manual,
    /// Also whenever an invoice is finalised.
    Automatic,
}

/// The rule for applying customers' credit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceCreditPolicy")]
pub struct CreditPolicy {
    /// When credit is applied.
    pub mode: CreditMode,
}

/// A request to read the rule for applying customers' credit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceCreditPolicyRequest")]
pub struct CreditPolicyRequest {
    /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local state.
    #[serde(default)]
    pub consistency: Consistency,
}

operations! {
    /// Pays an invoice with its customer's credit.
    ApplyCredit: InvoiceName => Invoice, at "/v1/invoices/{invoice}/apply-credit", by apply_credit,
        Operation::change::<Self>(
            Method::POST,
            "invoicesApplyCredit",
            WRITES,
            "Pay an invoice with what its customer has overpaid on other invoices",
            Reply::json::<Invoice>("The document and its state."),
        )
        .with_errors(WRITE_ERRORS)
        .verb("apply-credit", &[]),
        show: |invoice| show::row(&invoice.summary);

    /// Reads the rule for applying customers' credit.
    GetCreditPolicy: CreditPolicyRequest => CreditPolicy, at "/v1/invoices/billing/credit-policy", by get_policy,
        Operation::read::<Self>(
            "invoicesCreditPolicy",
            READS,
            "Show whether customers' credit pays new invoices automatically",
            "The policy.",
        )
        .with_errors(READ_ERRORS)
        .verb("credit-policy", &[]),
        show: show_policy;

    /// Sets the rule for applying customers' credit.
    SetCreditPolicy: CreditPolicy => CreditPolicy, at GetCreditPolicy::PATH, by set_policy,
        Operation::change::<Self>(
            Method::PUT,
            "invoicesSetCreditPolicy",
            WRITES,
            "Set whether customers' credit pays new invoices automatically",
            Reply::json::<CreditPolicy>("The policy."),
        )
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The policy.")
        .verb("set-credit-policy", &[("mode", "")]),
        show: show_policy;
}

async fn apply_credit(context: RequestContext<'_>, request: InvoiceName) -> HandlerResult<Invoice> {
    upgrader::ensure_upgraded(context.backend).await?;
    let invoice = request.invoice;
    change(&context, Order::ApplyCredit { invoice }).await
}

async fn get_policy(
    context: RequestContext<'_>,
    request: CreditPolicyRequest,
) -> HandlerResult<CreditPolicy> {
    let read = context
        .backend
        .read_tables(request.consistency, is_credit_automatic);
    let mode = if read.await? {
        CreditMode::Automatic
    } else {
        CreditMode::Manual
    };
    Ok(TypedResponse::from(CreditPolicy { mode }))
}

async fn set_policy(
    context: RequestContext<'_>,
    policy: CreditPolicy,
) -> HandlerResult<CreditPolicy> {
    upgrader::ensure_upgraded(context.backend).await?;
    let order = Order::AutomaticCredit(policy.mode == CreditMode::Automatic);
    let (_, is_replayed) = propose(&context, order).await?;
    Ok(TypedResponse::from(policy).replayed(is_replayed))
}

fn show_policy(policy: &CreditPolicy) -> String {
    format!("{}\n", word(&policy.mode))
}
