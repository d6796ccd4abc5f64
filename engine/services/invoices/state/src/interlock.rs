//! The safety interlock for billing. Invoice numbers, emails and charges are irreversible, so after a clock jump or a
//! restore they stop until an operator resumes billing.

use crate::{
    Invoices, Mutant,
    command::{Command, Order},
    store,
    stripe::account::{AccountCommand, Action, StripeAccount},
    types::SELLER,
};
use holdfast_host::{BoxFuture, Host};
use holdfast_invoice::Date;
use holdfast_planted::planted;
use holdfast_replica::Consistency;
use holdfast_tables::{CallError, Reader, SqlError, TablesHandle};
use serde::{Deserialize, Serialize};

/// The record kind of the billing state.
pub(crate) const BILLING_STATE: &str = "course";
/// The maximum number of days that a clock may be ahead of, or behind, the latest date seen by a leader.
const AHEAD: i64 = 31;
const BEHIND: i64 = 2;

/// The billing state. It exists from the first invoice onwards.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct BillingState {
    /// The latest date seen by a leader.
    pub day: Date,
    pub pause: Option<Pause>,
}

/// The cause of a pause.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pause {
    Operator,
    Restore,
}

/// The result of comparing a node's clock with the billing state.
#[derive(Clone, Debug)]
pub struct Bearing {
    pub billing_state: Option<BillingState>,
    /// The date according to the node's clock, or the stored date if the clock is suspect.
    pub today: Date,
    pub is_clock_in_doubt: bool,
    /// The reason billing is paused, and how to resume it.
    pub pause_reason: Option<String>,
}

impl Bearing {
    pub fn read(tables: Reader<'_>, now: u64, mutant: Option<Mutant>) -> Result<Bearing, SqlError> {
        Bearing::of(tables, store::seller(tables)?.day(now), mutant)
    }

    /// Like [`read`](Self::read), given the seller's date by this node's clock.
    pub fn of(
        tables: Reader<'_>,
        today: Date,
        mutant: Option<Mutant>,
    ) -> Result<Bearing, SqlError> {
        let billing_state: Option<BillingState> = store::any_record(tables, BILLING_STATE, SELLER)?;
        let is_near = |day: &Date| (day.plus(-BEHIND)..=day.plus(AHEAD)).contains(&today);
        let last = billing_state
            .map(|billing_state| billing_state.day)
            .filter(|day| !is_near(day) && !planted!(mutant, ClockBelieved));
        let cause = match (billing_state.and_then(|billing_state| billing_state.pause), last) {
            (Some(Pause::Restore), _) => Some(
                "a backup was restored, or a node recovered. Look at what was issued and charged after its data end".to_owned(),
            ),
            (_, Some(last)) => Some(format!(
                "this node's clock says {today}, and invoices were last worked on {last}. Correct the clock, unless it is right"
            )),
            (Some(Pause::Operator), None) => Some("an operator has said so".to_owned()),
            (None, None) => None,
        };
        Ok(Bearing {
            billing_state,
            today: last.unwrap_or(today),
            is_clock_in_doubt: last.is_some(),
            pause_reason: cause.map(|cause| {
                format!("billing is paused: {cause}. `engine invoices resume` lets it go on")
            }),
        })
    }
}

/// Pauses billing as a restore does, if there are any invoices. The node calls this after a recovery, before it starts
/// the worker.
pub fn pause_after_recovery<'a>(
    host: &'a Host,
    tables: &'a TablesHandle,
) -> BoxFuture<'a, Result<(), CallError>> {
    Box::pin(async move {
        let now = host.unix_time().as_nanos();
        let is_used =
            move |tables: Reader<'_>| Ok(Bearing::read(tables, now, None)?.billing_state.is_some());
        if tables.read(Consistency::Linearizable, is_used).await? {
            let action = Action::Recovered;
            let command = AccountCommand { now, action };
            match tables.propose::<StripeAccount>(None, &command).await {
                // Members of older versions cannot read the Stripe account.
                Ok(_) | Err(CallError::NotUpgraded) => {}
                Err(error) => return Err(error),
            }

            let order = Order::Recovered;
            tables
                .propose::<Invoices>(None, &Command { now, order })
                .await?;
        }
        Ok(())
    })
}
