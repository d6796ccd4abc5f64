//! Service-wide state and the safety interlock. Payments are irreversible, so after a clock jump or a restore no file
//! is sent until an operator resumes payouts.

use crate::{
    Payouts,
    command::{Command, Order},
    store,
    types::{Rail, time},
};
use holdfast_host::{BoxFuture, Host};
use holdfast_replica::Consistency;
use holdfast_tables::{
    CallError, Change, Reader, SqlError, TablesHandle,
    interlock::{ClockWindow, PauseCause, PauseConditions},
};
use serde::{Deserialize, Serialize};

/// Seconds per day.
pub const DAY: i64 = 86_400;
/// The maximum time by which a clock may be ahead of, and behind, the last time recorded by a leader.
const CLOCK_WINDOW: ClockWindow = ClockWindow {
    behind: 2 * DAY,
    ahead: 10 * DAY,
};
const KIND: &str = "course";

/// The state of the service as a whole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ControlState {
    /// The last time recorded by a leader. Set from the first payout on.
    pub seen: Option<i64>,
    /// Whether payouts are paused.
    pub is_paused: bool,
    /// Whether the tables were restored and payouts have not resumed since.
    pub is_restored: bool,
    /// Whether the tables were ever restored.
    pub was_restored: bool,
    /// The last entry that the ledger has processed.
    pub booked: i64,
    /// The number of ACH trace numbers assigned.
    pub traces: i64,
    /// Whether commands run the [check](crate::check). Set by `EnableChecks`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_checks: bool,
    /// Whether the rules of data version 30 apply. Set by the [upgrade](crate::upgrade).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_upgraded: bool,
}

impl ControlState {
    /// Reads the state.
    pub fn read(tables: Reader<'_>) -> Result<ControlState, SqlError> {
        Ok(store::note(tables, KIND, "")?.unwrap_or_default())
    }

    /// Stores the state.
    pub fn write(&self, change: &Change<'_>) -> Result<(), SqlError> {
        store::write_note(change, KIND, "", self)
    }

    /// Returns whether a clock is too far from the last recorded time.
    pub fn is_clock_suspect(&self, now: i64) -> bool {
        self.seen
            .is_some_and(|seen| !CLOCK_WINDOW.contains(seen, now))
    }

    /// Returns true if the leader should record the current time.
    pub fn is_stale(&self, now: i64) -> bool {
        self.seen.is_some_and(|seen| now >= seen + DAY) && !self.is_clock_suspect(now)
    }

    /// Returns the reason why payouts are paused, with the remedy.
    pub fn pause_reason(&self, now: i64) -> Option<String> {
        let conditions = PauseConditions {
            is_restored: self.is_restored,
            clock_jumped_from: self.seen.filter(|_| self.is_clock_suspect(now)),
            is_paused_by_operator: self.is_paused,
        };
        let cause = match conditions.cause()? {
            PauseCause::Restore => {
                "a backup was restored, or a node recovered. First run `engine payouts read` on the files that were \
                 sent and received after the restore point".to_owned()
            }
            PauseCause::ClockJump { recorded } => {
                format!("this node's clock reads {}, but payouts were last processed at {}. Correct the clock if it is wrong", time(now), time(recorded))
            }
            PauseCause::Operator => "requested by an operator".to_owned(),
        };
        Some(format!(
            "payouts are paused: {cause}. Run `engine payouts resume` to continue"
        ))
    }
}

/// Returns the Unix time in seconds.
pub fn now(host: &Host) -> i64 {
    (host.unix_time().as_nanos() / 1_000_000_000).cast_signed()
}

/// Pauses payouts as a restore does, if the service is in use. The node calls this after a recovery, before it starts
/// the worker.
pub fn pause_after_recovery<'a>(
    host: &'a Host,
    tables: &'a TablesHandle,
) -> BoxFuture<'a, Result<(), CallError>> {
    Box::pin(async move {
        let is_used = |tables: Reader<'_>| Ok(!store::records::<Rail>(tables, "", 1)?.is_empty());
        if tables.read(Consistency::Linearizable, is_used).await? {
            let command = Command {
                now: now(host),
                actor: String::new(),
                timetable: Default::default(),
                order: Order::Recovered,
                bytes: Default::default(),
            };
            tables.propose::<Payouts>(None, &command).await?;
        }
        Ok(())
    })
}
