//! The service's own state, and its brake. Money cannot be called back, so no file leaves after a clock has jumped or a backup was
//! restored, until an operator has looked.

use crate::{
    Payouts,
    command::{Command, Order},
    proposer::now,
    store,
    types::{Rail, time},
};
use holdfast_host::{BoxFuture, Host};
use holdfast_replica::Consistency;
use holdfast_tables::{CallError, Change, Reader, SqlError, TablesHandle};
use serde::{Deserialize, Serialize};

/// The seconds of a day.
pub(crate) const DAY: i64 = 86_400;
/// The most time by which a clock may be ahead of the last one that a leader has noted, and behind it.
const AHEAD: i64 = 10 * DAY;
const BEHIND: i64 = 2 * DAY;
const KIND: &str = "course";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Course {
    /// The time that a leader has last noted, from the first payout on.
    pub seen: Option<i64>,
    pub is_paused: bool,
    /// The tables were restored, and payouts have not resumed since.
    pub is_restored: bool,
    /// They were restored at any time.
    pub was_restored: bool,
    /// The last entry that the ledger has answered.
    pub booked: i64,
    /// The number of ACH trace numbers that were given.
    pub traces: i64,
    /// Every member can apply the [check](crate::check), so commands do.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_checks: bool,
}

impl Course {
    pub fn read(tables: Reader<'_>) -> Result<Course, SqlError> {
        Ok(store::note(tables, KIND, "")?.unwrap_or_default())
    }

    pub fn write(&self, change: &Change<'_>) -> Result<(), SqlError> {
        store::write_note(change, KIND, "", self)
    }

    pub fn is_clock_suspect(&self, now: i64) -> bool {
        self.seen
            .is_some_and(|seen| !(seen - BEHIND..=seen + AHEAD).contains(&now))
    }

    /// Returns true if a leader should note the time.
    pub fn is_stale(&self, now: i64) -> bool {
        self.seen.is_some_and(|seen| now >= seen + DAY) && !self.is_clock_suspect(now)
    }

    /// Returns the reason why no file leaves, with the remedy.
    pub fn brake(&self, now: i64) -> Option<String> {
        let cause = match self.seen {
            _ if self.is_restored => {
                "a backup was restored, or a node recovered. First run `engine payouts read` on the files that were \
                 sent and received after the restore point".to_owned()
            }
            Some(seen) if self.is_clock_suspect(now) => {
                format!("this node's clock reads {}, but payouts were last processed at {}. Correct the clock if it is wrong", time(now), time(seen))
            }
            _ if self.is_paused => "requested by an operator".to_owned(),
            _ => return None,
        };
        Some(format!(
            "payouts are paused: {cause}. Run `engine payouts resume` to continue"
        ))
    }
}

/// Pauses payouts as a restore does, if there are any. The node calls it after a recovery, before it starts the worker.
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
