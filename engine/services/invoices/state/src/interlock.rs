//! The safety interlock for billing. Invoice numbers, emails and charges are irreversible, so after a clock jump or a
//! restore they stop until an operator resumes billing.

use crate::{store, types::SELLER};
use holdfast_money::Date;
use holdfast_planted::planted;
use holdfast_tables::{
    Reader, SqlError,
    interlock::{ClockWindow, PauseCause, PauseConditions},
};
use serde::{Deserialize, Serialize};

/// The record kind of the billing state.
pub(crate) const BILLING_STATE: &str = "course";
/// The maximum number of days that a clock may be ahead of, or behind, the latest date seen by a leader.
const CLOCK_WINDOW: ClockWindow = ClockWindow {
    behind: 2,
    ahead: 31,
};

/// The billing state. It exists from the first invoice onwards.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct BillingState {
    /// The latest date seen by a leader.
    pub day: Date,
    /// The cause, while billing is paused.
    pub pause: Option<Pause>,
}

/// The cause of a pause.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pause {
    /// An operator has paused it.
    Operator,
    /// A restore or a recovery may have lost commands.
    Restore,
}

/// The result of comparing a node's clock with the billing state.
#[derive(Clone, Debug)]
pub struct Interlock {
    /// The stored state, once billing has begun.
    pub billing_state: Option<BillingState>,
    /// The date according to the node's clock, or the stored date if the clock is suspect.
    pub today: Date,
    /// Whether the node's clock is too far from the stored date.
    pub is_clock_suspect: bool,
    /// The reason billing is paused, and how to resume it.
    pub pause_reason: Option<String>,
}

impl Interlock {
    /// Compares a time, in nanoseconds since the Unix epoch, with the stored state.
    pub fn read(tables: Reader<'_>, now: u64) -> Result<Interlock, SqlError> {
        Interlock::of(tables, store::seller(tables)?.day(now))
    }

    /// Like [`read`](Self::read), given the seller's date by this node's clock.
    pub fn of(tables: Reader<'_>, today: Date) -> Result<Interlock, SqlError> {
        let billing_state: Option<BillingState> = store::any_record(tables, BILLING_STATE, SELLER)?;
        let is_near = |day: &Date| CLOCK_WINDOW.contains(day.number(), today.number());
        let last = billing_state
            .map(|billing_state| billing_state.day)
            .filter(|day| !is_near(day) && !planted!("clock-believed"));
        let pause = billing_state.and_then(|billing_state| billing_state.pause);
        let conditions = PauseConditions {
            is_restored: matches!(pause, Some(Pause::Restore)),
            clock_jumped_from: last,
            is_paused_by_operator: matches!(pause, Some(Pause::Operator)),
        };
        let cause = conditions.cause().map(|cause| match cause {
            PauseCause::Restore => {
                "a backup was restored, or a node recovered. Look at what was issued and charged after its data end".to_owned()
            }
            PauseCause::ClockJump { recorded } => format!(
                "this node's clock says {today}, and invoices were last worked on {recorded}. Correct the clock, unless it is right"
            ),
            PauseCause::Operator => "an operator has said so".to_owned(),
        });
        Ok(Interlock {
            billing_state,
            today: last.unwrap_or(today),
            is_clock_suspect: last.is_some(),
            pause_reason: cause.map(|cause| {
                format!("billing is paused: {cause}. `engine invoices resume` lets it go on")
            }),
        })
    }
}
