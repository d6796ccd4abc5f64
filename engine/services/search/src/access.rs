//! Checks a request's index names against its scope's prefixes, and its writes against the disk budget.

use crate::{
    handle::{IndexAccess, source_bytes},
    scopes::{READS, WRITES},
};
use holdfast_api::{Problem, Scope, budget::admit_write};
use holdfast_fulltext::{AliasAction, Command, ExtendedCommand, Write};
use serde_json::Value;

impl IndexAccess<'_> {
    /// Checks a list of names and patterns, such as `logs-*,-logs-old`. An alias gives access to its indexes.
    pub fn check_names(self, scope: Scope, names: &str) -> Result<(), Problem> {
        let Some(identity) = self.identity else {
            return Ok(());
        };
        let mut included = names.split(',').filter(|name| !name.starts_with('-'));
        included.try_for_each(|name| identity.check_name(scope, name))
    }

    /// Checks names that the request reads, and narrows a request for all indexes to the permitted ones.
    pub fn readable(self, names: &str) -> Result<String, Problem> {
        let limits = |scope| {
            self.identity
                .map_or(Vec::new(), |identity| identity.prefixes(scope))
        };
        let prefixes = limits(self.scope);
        let names = if matches!(names, "*" | "_all") && !prefixes.is_empty() {
            prefixes.join("*,") + "*"
        } else {
            names.to_owned()
        };
        self.check_names(self.scope, &names)?;
        Ok(names)
    }

    /// Like [`readable`](Self::readable), for documents. A write such as `_reindex` must not reveal those that the client
    /// may not read.
    pub fn searchable(self, names: &str) -> Result<String, Problem> {
        let names = self.readable(names)?;
        if self
            .identity
            .is_some_and(|identity| !identity.prefixes(READS).is_empty())
        {
            self.check_names(READS, &names)?;
        }
        Ok(names)
    }

    pub(crate) async fn admit(self, command: &Command) -> Result<(), Problem> {
        match command {
            Command::Create(name, definition) => self.admit_definition(name, definition).await,
            Command::Define(names, definition) => self.admit_definition(names, definition).await,
            Command::Write(writes) => self.admit_writes(writes.iter()).await,
            Command::Drop(names) => names
                .iter()
                .try_for_each(|name| self.check_names(WRITES, name)),
            Command::Alias(changes) => changes.iter().try_for_each(|change| {
                self.check_names(WRITES, &change.indexes)?;
                self.check_names(WRITES, &change.alias)
            }),
            Command::Pin(names, _) => self.check_names(READS, names),
            Command::Renew(..) | Command::Unpin(_) | Command::Tick => Ok(()),
        }
    }

    pub(crate) async fn admit_extended(self, command: &ExtendedCommand) -> Result<(), Problem> {
        match command {
            ExtendedCommand::Create(names, definition)
            | ExtendedCommand::Define(names, definition) => {
                self.admit_definition(names, definition).await
            }
            ExtendedCommand::Write(writes) => {
                self.admit_writes(writes.iter().map(|(write, _)| write))
                    .await
            }
            ExtendedCommand::ConditionalWrite(writes) => {
                self.admit_writes(writes.iter().map(|conditional| &conditional.write))
                    .await
            }
            ExtendedCommand::Alias(actions) => self.admit_alias_actions(actions),
            ExtendedCommand::Rollover(name, definition, actions) => {
                self.admit_alias_actions(actions)?;
                self.admit_definition(name, definition).await
            }
            ExtendedCommand::Close(names)
            | ExtendedCommand::Open(names)
            | ExtendedCommand::DeleteDataStreams(names) => self.check_names(WRITES, names),
            ExtendedCommand::CreateDataStream(name)
            | ExtendedCommand::RollOverDataStream(name, _) => {
                self.admit_definition(name, "{}").await
            }
            // Templates apply to all indexes.
            _ => self.check_names(WRITES, "*"),
        }
    }

    fn admit_alias_actions(self, actions: &[AliasAction]) -> Result<(), Problem> {
        actions.iter().try_for_each(|action| match action {
            AliasAction::Add(indexes, alias, _) | AliasAction::Remove(indexes, alias) => self
                .check_names(WRITES, indexes)
                .and(self.check_names(WRITES, alias)),
            AliasAction::RemoveIndex(name) => self.check_names(WRITES, name),
        })
    }

    async fn admit_definition(self, names: &str, definition: &str) -> Result<(), Problem> {
        self.check_names(WRITES, names)?;
        // The store rejects a definition that is not JSON.
        let parsed: Value = serde_json::from_str(definition).unwrap_or_default();
        for (alias, _) in parsed["aliases"].as_object().into_iter().flatten() {
            self.check_names(WRITES, alias)?;
        }
        admit_write(&self.backend.host, "search", definition.len() as u64).await
    }

    async fn admit_writes(self, writes: impl Iterator<Item = &Write>) -> Result<(), Problem> {
        let mut bytes = 0;
        for write in writes {
            self.check_names(WRITES, &write.index)?;
            bytes += source_bytes(&write.action) as u64;
        }
        // Deletes are always admitted.
        if bytes > 0 {
            admit_write(&self.backend.host, "search", bytes).await?;
        }
        Ok(())
    }
}
