//! Operations of operators that concern all invoices.

use super::{OF_CHANGES, WRITES, propose};
use crate::command::Order;
use holdfast_api::{
    Asked, HandlerResult, Typed, operations,
    table::{Operation, Reply},
};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A request without members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NoMembers {}

const fn control<T: Typed>(id: &'static str, summary: &'static str) -> Operation {
    let reply = Reply::nothing("It is done.");
    Operation::change::<T>(Method::POST, id, WRITES, summary, reply).refusing(OF_CHANGES)
}

async fn order(asked: Asked<'_>, order: Order) -> HandlerResult<()> {
    propose(&asked, order).await.map(|_| ().into())
}

operations! {
    Pause: NoMembers => (), at "/v1/invoices/billing/pause", by |asked, _| order(asked, Order::Pause),
        control::<Self>("invoicesPause", "Stop numbers, subscriptions, reminders, mail and charges; payments are still recorded")
            .verb("pause", &[]);

    Resume: NoMembers => (), at "/v1/invoices/billing/resume", by |asked, _| order(asked, Order::Resume),
        control::<Self>("invoicesResume", "Let billing go on after a pause, a restore, or a jump of the clock").verb("resume", &[]);

    RetryAll: NoMembers => (), at "/v1/invoices/tasks/retry", by |asked, _| order(asked, Order::Retry { invoice: None }),
        control::<Self>("invoicesRetryAll", "Try all waiting and failed tasks again now").verb("retry-all", &[]);
}
