use serde::{Deserialize, Serialize};

/// A planted bug in the tables or in SQLite's file system layer. Has an effect only in builds with debug assertions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Mutant {
    /// The applied index is written in a separate transaction, after the commands.
    AppliedIndexApart,
    /// An outbox row is deleted when its attempt starts, instead of when its result is recorded.
    RowForgottenAtStart,
    /// A contender for a lease uses the wall clock to decide that the lease has expired.
    LeaseByWallClock,
    /// Results are accepted regardless of the lease holder and the attempt number.
    Unfenced,
    /// Revoked rows that a worker has already loaded are still performed.
    RevokedPerformed,
    /// The id of the last outbox row is reused after that row is deleted.
    IdsReused,
    /// SQLite's fsync calls do nothing.
    NoSync,
    /// Files that SQLite deletes may reappear after a crash.
    LaxNames,
    /// The database file is sent to another replica without the contents of its write-ahead log.
    HeldWithoutLog,
}

impl Mutant {
    /// Returns whether this is the planted bug.
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        holdfast_planted::ENABLED && planted == Some(self)
    }

    pub(crate) fn sqlite(self) -> Option<holdfast_sqlite::Mutant> {
        match self {
            Mutant::NoSync => Some(holdfast_sqlite::Mutant::NoSync),
            Mutant::LaxNames => Some(holdfast_sqlite::Mutant::LaxNames),
            Mutant::HeldWithoutLog => Some(holdfast_sqlite::Mutant::HeldWithoutLog),
            _ => None,
        }
    }
}
