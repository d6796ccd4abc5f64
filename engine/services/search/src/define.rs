//! Creates indexes and changes their definitions. Options that would be ignored are rejected before they enter the log.

use crate::handle::{Reach, SearchError};
use holdfast_api::{Problem, ProblemKind};
use holdfast_fulltext::{Absent, Command, Definition, ExtendedCommand, options::Options};
use serde_json::Value;

impl Reach<'_> {
    /// Creates an index. `definition` has `settings`, `mappings` and `aliases`.
    pub async fn create(self, name: &str, definition: Value) -> Result<(), SearchError> {
        let text = definition.to_string();
        let is_extended = Options::of("index definition", &definition).and_then(|options| {
            Definition::validate_new(options.value("settings"), options.value("mappings"))
        })?;

        if is_extended {
            self.propose_definition(ExtendedCommand::Create(name.to_owned(), text))
                .await
        } else {
            self.propose(Command::Create(name.to_owned(), text))
                .await
                .map(drop)
        }
    }

    /// Updates the definitions of indexes. `change` has `settings` and `mappings`.
    pub async fn define(self, names: &str, change: Value) -> Result<(), SearchError> {
        let text = change.to_string();
        let indexes = self.describe(names, Absent::Refused).await?;
        let validate = move || {
            let mut is_extended = false;
            for index in indexes {
                is_extended |= index
                    .definition
                    .validate_change(&change["settings"], &change["mappings"])?;
            }
            Ok(is_extended)
        };

        if self.search(validate).await? {
            self.propose_definition(ExtendedCommand::Define(names.to_owned(), text))
                .await
        } else {
            self.propose(Command::Define(names.to_owned(), text))
                .await
                .map(drop)
        }
    }

    async fn propose_definition(self, command: ExtendedCommand) -> Result<(), SearchError> {
        if !self.is_upgraded().await {
            let message = "a member is down or runs an older version that would ignore [scaled_float], [search_as_you_type], \
             [index_options], completion subfields, or the defaults under [index.mapping]; start or upgrade it, and \
             retry";
            return Err(Problem::new(ProblemKind::Unavailable, message).into());
        }
        self.propose_extended(command).await.map(drop)
    }
}
