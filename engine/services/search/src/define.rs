//! Creates indexes and changes their definitions. Options that would be ignored are rejected before they enter the log.

use crate::{
    elastic::query::check_alias_filters, error::SearchError, handle::IndexAccess, versions::Level,
};
use holdfast_fulltext::{Absent, Command, Definition, Error, ExtendedCommand, options::Options};
use serde_json::Value;

/// Validates the definition of a new index. Returns the level that it needs.
pub(crate) fn validate_new(definition: &Value) -> Result<Level, Error> {
    let options = Options::of("index definition", definition)?;
    let settings = options.value("settings");
    let mappings = options.value("mappings");
    let is_extended = Definition::validate_new(settings, mappings)?;
    let aliases = Options::of("aliases", options.value("aliases"))?.others();
    let mut alias_options = aliases
        .iter()
        .filter_map(|(_, options)| options.as_object())
        .flatten();
    Ok(
        if Definition::new_needs_upgrade(settings, mappings)
            || alias_options.any(|(name, _)| name != "is_write_index")
        {
            Level::Upgraded
        } else if is_extended {
            Level::Extended
        } else {
            Level::Original
        },
    )
}

impl IndexAccess<'_> {
    /// Creates an index. `definition` has `settings`, `mappings` and `aliases`.
    pub async fn create(self, name: &str, definition: Value) -> Result<(), SearchError> {
        let level = self.validate_creation(name, &definition).await?;
        let name = name.to_owned();
        let text = definition.to_string();
        self.require_current_analysis(vec![(name.clone(), definition)])
            .await?;
        self.require(level).await?;
        match level {
            Level::Original => self.propose(Command::Create(name, text)).await.map(drop),
            _ => self
                .propose_extended(ExtendedCommand::Create(name, text))
                .await
                .map(drop),
        }
    }

    /// Validates the definition that a new index gets together with the templates. Returns the level that it needs.
    pub async fn validate_creation(
        self,
        name: &str,
        definition: &Value,
    ) -> Result<Level, SearchError> {
        let name = name.to_owned();
        let own = definition.clone();
        let composed = self
            .with_store(move |store, _| Ok(store.with_templates(&name, &own)?.into_owned()))
            .await?;
        let composed = composed.unwrap_or_else(|| definition.clone());
        let now = self.now();
        self.search(move || {
            let level = validate_new(&composed)?;
            let definition = Definition::new(&composed["settings"], &composed["mappings"])?;
            let aliases = composed["aliases"]
                .as_object()
                .into_iter()
                .flat_map(|aliases| aliases.values());
            check_alias_filters(definition.into(), aliases, now).map(|()| level)
        })
        .await
    }

    /// Updates the definitions of indexes. `change` has `settings` and `mappings`.
    pub async fn define(self, names: &str, change: Value) -> Result<(), SearchError> {
        let text = change.to_string();
        let indexes = self.describe(names, Absent::Refused).await?;
        let validate = move || {
            let settings = &change["settings"];
            let mappings = &change["mappings"];
            let mut level = Level::Original;
            for index in indexes {
                if index.definition.needs_version_29(settings, mappings) {
                    level = Level::Version29;
                } else if index.definition.needs_upgrade(settings, mappings) {
                    level = level.max(Level::Upgraded);
                } else if index.definition.validate_change(settings, mappings)? {
                    level = level.max(Level::Extended);
                }
            }
            Ok(level)
        };

        let level = self.search(validate).await?;
        if level == Level::Original {
            return self
                .propose(Command::Define(names.to_owned(), text))
                .await
                .map(drop);
        }
        self.require(level).await?;
        self.propose_extended(ExtendedCommand::Define(names.to_owned(), text))
            .await
            .map(drop)
    }
}
