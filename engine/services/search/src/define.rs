//! Creates indexes and changes their definitions. Options that would be ignored are rejected before they enter the log.

use crate::{elastic::query::check_alias_filters, error::SearchError, handle::IndexAccess};
use holdfast_fulltext::{Absent, Definition, Error, ExtendedCommand, options::Options};
use serde_json::Value;

/// Validates the definition of a new index.
pub(crate) fn validate_new(definition: &Value) -> Result<(), Error> {
    let options = Options::of("index definition", definition)?;
    Definition::validate_new(options.value("settings"), options.value("mappings"))?;
    Options::of("aliases", options.value("aliases"))?;
    Ok(())
}

impl IndexAccess<'_> {
    /// Creates an index. `definition` has `settings`, `mappings` and `aliases`.
    pub async fn create(self, name: &str, definition: Value) -> Result<(), SearchError> {
        self.validate_creation(name, &definition).await?;
        let command = ExtendedCommand::Create(name.to_owned(), definition.to_string());
        self.propose_upgraded(command).await
    }

    /// Validates the definition that a new index gets together with the templates.
    pub async fn validate_creation(
        self,
        name: &str,
        definition: &Value,
    ) -> Result<(), SearchError> {
        let name = name.to_owned();
        let own = definition.clone();
        let composed = self
            .with_store(move |store, _| Ok(store.with_templates(&name, &own)?.into_owned()))
            .await?;
        let composed = composed.unwrap_or_else(|| definition.clone());
        let now = self.now();
        self.search(move || {
            validate_new(&composed)?;
            let definition = Definition::new(&composed["settings"], &composed["mappings"])?;
            let aliases = composed["aliases"]
                .as_object()
                .into_iter()
                .flat_map(|aliases| aliases.values());
            check_alias_filters(definition.into(), aliases, now)
        })
        .await
    }

    /// Updates the definitions of indexes. `change` has `settings` and `mappings`.
    pub async fn define(self, names: &str, change: Value) -> Result<(), SearchError> {
        let text = change.to_string();
        let indexes = self.describe(names, Absent::Rejected).await?;
        let validate = move || {
            let settings = &change["settings"];
            let mappings = &change["mappings"];
            for index in indexes {
                index.definition.validate_change(settings, mappings)?;
            }
            Ok(())
        };

        self.search(validate).await?;
        self.propose_upgraded(ExtendedCommand::Define(names.to_owned(), text))
            .await
    }
}
