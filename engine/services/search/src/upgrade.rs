//! Finds out which commands all members support, and upgrades the store once they all have data version 22 or 29.

use crate::{error::SearchError, handle::IndexAccess, versions::Level};
use holdfast_api::{Problem, ProblemKind};
use holdfast_fulltext::{Definition, ExtendedCommand};
use serde_json::Value;
use std::time::Duration;

/// The time after which a write checks a cluster again that was not fully upgraded.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

impl IndexAccess<'_> {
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
        if let Some((Level::Version29, _)) = *versions.known() {
            return Ok(Level::Version29);
        }

        let state = self
            .with_store(|store, _| {
                Ok((
                    store.is_version_29(),
                    store.is_upgraded(),
                    store.is_extended(),
                ))
            })
            .await?;
        let (is_version_29, is_upgraded, is_extended) = state.unwrap_or_default();
        let level = if is_version_29 {
            Level::Version29
        } else if versions.supports(Level::Version29).await {
            self.upgrade(ExtendedCommand::UpgradeTo29).await?;
            Level::Version29
        } else if is_upgraded {
            Level::Upgraded
        } else if versions.supports(Level::Upgraded).await {
            self.upgrade(ExtendedCommand::Upgrade).await?;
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

    async fn upgrade(self, command: ExtendedCommand) -> Result<(), SearchError> {
        let internal = IndexAccess {
            parameters: None,
            identity: None,
            ..self
        };
        match internal.propose_extended(command).await {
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

    /// Fails unless new indexes would get the current text analysis and similarity, which they could not get later. Each has a
    /// name, and a definition without its templates.
    pub async fn require_current_analysis(
        self,
        indexes: Vec<(String, Value)>,
    ) -> Result<(), SearchError> {
        if self.handle.versions.check.is_none() || self.current_level().await? == Level::Version29 {
            return Ok(());
        }
        self.require(Level::Upgraded).await?;

        let is_affected = self.with_store(move |store, _| {
            // The command itself reports an invalid definition.
            let mut composed = indexes
                .iter()
                .filter_map(|(name, own)| store.with_templates(name, own).ok());
            Ok(composed.any(|template| {
                Definition::new_needs_version_29(&template["settings"], &template["mappings"])
            }))
        });
        if is_affected.await? == Some(true) {
            self.require(Level::Version29).await?;
        }
        Ok(())
    }

    /// Proposes a command that data version 29 added.
    pub async fn propose_version_29(self, command: ExtendedCommand) -> Result<(), SearchError> {
        self.require(Level::Version29).await?;
        self.propose_extended(command).await.map(drop)
    }

    /// Proposes a command that data version 22 added.
    pub async fn propose_upgraded(self, command: ExtendedCommand) -> Result<(), SearchError> {
        self.require(Level::Upgraded).await?;
        self.propose_extended(command).await.map(drop)
    }
}
