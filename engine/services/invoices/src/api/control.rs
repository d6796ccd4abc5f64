//! Administrative operations that affect all invoices.

use super::{WRITE_ERRORS, WRITES, propose};
use holdfast_api::{
    HandlerResult, RequestContext, Typed, operations,
    table::{Operation, Reply},
};
use holdfast_invoices_state::command::Order;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An empty request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NoMembers {}

const fn control<T: Typed>(id: &'static str, summary: &'static str) -> Operation {
    let reply = Reply::nothing("The operation succeeded.");
    Operation::change::<T>(Method::POST, id, WRITES, summary, reply).with_errors(WRITE_ERRORS)
}

async fn order(context: RequestContext<'_>, order: Order) -> HandlerResult<()> {
    propose(&context, order).await.map(|_| ().into())
}

operations! {
    Pause: NoMembers => (), at "/v1/invoices/billing/pause", by |context, _| order(context, Order::Pause),
        control::<Self>("invoicesPause", "Pause finalisation, subscriptions, reminders, emails and charges; payments are still recorded")
            .verb("pause", &[]);

    Resume: NoMembers => (), at "/v1/invoices/billing/resume", by |context, _| order(context, Order::Resume),
        control::<Self>("invoicesResume", "Resume billing after a pause, a restore, or a clock jump").verb("resume", &[]);

    RetryAll: NoMembers => (), at "/v1/invoices/tasks/retry", by |context, _| order(context, Order::Retry { invoice: None }),
        control::<Self>("invoicesRetryAll", "Retry all waiting and failed tasks now").verb("retry-all", &[]);
}
