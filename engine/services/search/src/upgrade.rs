//! Upgrades the store to the current rules. Its Raft group is created on demand, so this precedes a node's first change.

use crate::{error::SearchError, handle::IndexAccess};
use holdfast_api::{Problem, ProblemKind};
use holdfast_fulltext::ExtendedCommand;
use std::sync::atomic::Ordering;

impl IndexAccess<'_> {
    /// Proposes [`ExtendedCommand::UpgradeTo29`], unless the store has applied it. A new store needs it too.
    pub async fn upgrade(self) -> Result<(), SearchError> {
        if self.handle.is_upgraded.load(Ordering::Relaxed) {
            return Ok(());
        }

        let is_upgraded = self
            .with_store(|store, _| Ok(store.is_version_29()))
            .await?;
        if is_upgraded != Some(true) {
            self.propose_upgrade().await?;
        }
        self.handle.is_upgraded.store(true, Ordering::Relaxed);
        Ok(())
    }

    async fn propose_upgrade(self) -> Result<(), SearchError> {
        let internal = IndexAccess {
            parameters: None,
            identity: None,
            ..self
        };
        match internal
            .propose_extended(ExtendedCommand::UpgradeTo29)
            .await
        {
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

    /// Proposes a command after the [upgrade](Self::upgrade).
    pub async fn propose_upgraded(self, command: ExtendedCommand) -> Result<(), SearchError> {
        self.upgrade().await?;
        self.propose_extended(command).await.map(drop)
    }
}
