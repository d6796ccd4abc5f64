//! Operations of operators that concern all invoices.

use super::{OF_CHANGES, WRITES, propose};
use crate::command::Order;
use holdfast_api::{
    Asked, Carrying, Typed,
    table::{Operation, Reply},
};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A request without members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NoMembers {}

/// Declares one by its path below `/v1/invoices`, its id, its verb, its summary, and its order.
macro_rules! control {
    ($name:ident, $path:literal, $id:literal, $verb:literal, $summary:literal, $order:expr) => {
        #[doc = concat!($summary, ".")]
        pub struct $name;

        impl Typed for $name {
            type Request = NoMembers;
            type Reply = ();

            const PATH: &'static str = concat!("/v1/invoices/", $path);
            const OPERATION: Operation = Operation::change::<Self>(
                Method::POST,
                $id,
                WRITES,
                $summary,
                Reply::nothing("It is done."),
            )
            .refusing(OF_CHANGES)
            .verb($verb, &[]);

            fn carry_out(asked: Asked<'_>, _: NoMembers) -> Carrying<'_, ()> {
                Box::pin(async move { propose(&asked, $order).await.map(|_| ().into()) })
            }
        }
    };
}

control!(
    Pause,
    "billing/pause",
    "invoicesPause",
    "pause",
    "Stop numbers, subscriptions, reminders, mail and charges; payments are still recorded",
    Order::Pause
);
control!(
    Resume,
    "billing/resume",
    "invoicesResume",
    "resume",
    "Let billing go on after a pause, a restore, or a jump of the clock",
    Order::Resume
);
control!(
    RetryAll,
    "tasks/retry",
    "invoicesRetryAll",
    "retry-all",
    "Try all waiting and failed tasks again now",
    Order::Retry { invoice: None }
);
