//! Finds out which commands all members support, and upgrades the store once they all have data version 22.

use crate::handle::{Reach, SearchError};
use holdfast_api::{Problem, ProblemKind};
use holdfast_fulltext::ExtendedCommand;
use holdfast_host::{BoxFuture, Moment};
use std::{
    sync::{Arc, Mutex, atomic::AtomicBool},
    time::Duration,
};

/// The time after which a write checks a cluster again that was not fully upgraded.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The commands that a cluster supports, by the data version that introduced them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    Original = 6,
    Extended = 17,
    /// The store has applied [`ExtendedCommand::Upgrade`].
    Upgraded = 22,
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
    fn known(&self) -> std::sync::MutexGuard<'_, Option<(Level, Moment)>> {
        self.known.lock().expect("no panic under this lock")
    }

    pub async fn supports(&self, level: Level) -> bool {
        match &self.check {
            Some(check) => check(level as u32).await,
            None => false,
        }
    }
}

impl Reach<'_> {
    /// Returns the cluster's level, which may be a few seconds old.
    pub async fn level(self) -> Result<Level, SearchError> {
        let known = *self.handle.versions.known();
        match known {
            Some((level, time)) if self.backend.host.now().since(time) < CHECK_INTERVAL => {
                Ok(level)
            }
            _ => self.current_level().await,
        }
    }

    /// Returns the cluster's level, and upgrades the store if all members allow it.
    pub async fn current_level(self) -> Result<Level, SearchError> {
        let versions = &self.handle.versions;
        if let Some((Level::Upgraded, _)) = *versions.known() {
            return Ok(Level::Upgraded);
        }

        let state = self
            .look(|store, _| Ok((store.is_upgraded(), store.is_extended())))
            .await?;
        let (is_upgraded, is_extended) = state.unwrap_or_default();
        let level = if is_upgraded {
            Level::Upgraded
        } else if versions.supports(Level::Upgraded).await {
            self.upgrade().await?;
            Level::Upgraded
        } else if is_extended || versions.supports(Level::Extended).await {
            Level::Extended
        } else {
            Level::Original
        };

        let mut known = versions.known();
        let level = known.map_or(level, |(before, _)| before.max(level));
        *known = Some((level, self.backend.host.now()));
        Ok(level)
    }

    async fn upgrade(self) -> Result<(), SearchError> {
        let internal = Reach {
            parameters: None,
            identity: None,
            ..self
        };
        match internal.propose_extended(ExtendedCommand::Upgrade).await {
            // The request's own change has not been proposed yet, so its outcome is known.
            Err(SearchError::Node(problem)) if problem.kind == ProblemKind::OutcomeUnknown => {
                Err(Problem::new(
                    ProblemKind::Unavailable,
                    "the indexes did not respond in time, and nothing was changed",
                )
                .into())
            }
            outcome => outcome.map(drop),
        }
    }

    /// Fails unless the cluster has a level.
    pub async fn require(self, level: Level) -> Result<(), SearchError> {
        if self.current_level().await? >= level {
            return Ok(());
        }
        let message = format!(
            "the request needs data version {} on all members, but one is down or runs an older version; start or upgrade it, and retry",
            level as u32
        );
        Err(Problem::new(ProblemKind::Unavailable, message).into())
    }

    /// Fails unless a new index would get the current text analysis, which it could not get later.
    pub async fn require_current_analysis(self) -> Result<(), SearchError> {
        match self.handle.versions.check {
            Some(_) => self.require(Level::Upgraded).await,
            None => Ok(()),
        }
    }

    /// Proposes a command that data version 22 added.
    pub async fn propose_upgraded(self, command: ExtendedCommand) -> Result<(), SearchError> {
        self.require(Level::Upgraded).await?;
        self.propose_extended(command).await.map(drop)
    }
}
