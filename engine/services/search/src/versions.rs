//! The data versions that the members of a cluster support.

use holdfast_host::{BoxFuture, Moment};
use std::sync::{Arc, Mutex, atomic::AtomicBool};

/// The commands that a cluster supports, by the data version that introduced them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    Original = 6,
    Extended = 17,
    /// The store has applied [`ExtendedCommand::Upgrade`](holdfast_fulltext::ExtendedCommand::Upgrade).
    Upgraded = 22,
    /// The store has applied [`ExtendedCommand::UpgradeTo29`](holdfast_fulltext::ExtendedCommand::UpgradeTo29).
    Version29 = 29,
}

/// Checks whether all members run at least a data version.
pub(crate) type VersionCheck = Arc<dyn Fn(u32) -> BoxFuture<'static, bool> + Send + Sync>;

#[derive(Clone, Default)]
pub(crate) struct Versions {
    /// Without a check, no extended command is proposed.
    pub check: Option<VersionCheck>,
    /// The result and time of the last check.
    known: Arc<Mutex<Option<(Level, Moment)>>>,
    /// Set once the store is upgraded and all its indexes have the current analysis, which is then final.
    pub is_analysis_current: Arc<AtomicBool>,
}

impl Versions {
    pub fn known(&self) -> std::sync::MutexGuard<'_, Option<(Level, Moment)>> {
        self.known.lock().expect("no panic under this lock")
    }

    pub async fn supports(&self, level: Level) -> bool {
        match &self.check {
            Some(check) => check(level as u32).await,
            None => false,
        }
    }
}
