//! The `[publish]` section of the configuration.

use holdfast_api::ConfigError;
use holdfast_objects::S3Url;
use holdfast_sql::{Name, parse_name};
use serde::{Deserialize, Deserializer};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::Duration,
};

/// The schema of the other services' tables.
pub(super) const FEEDS: &str = "holdfast";

/// `[publish]`. Continuous publishing to Delta Lake, which the leader performs. Must be the same on all members.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PublishSection {
    /// `s3://BUCKET/PREFIX`, or a directory that all members share. Each table is published in `SCHEMA/TABLE` below it.
    pub directory: Option<PathBuf>,
    /// The tables, such as `["sales", "holdfast.ledger_transfers"]`.
    pub tables: Vec<String>,
    /// The time between two checks for changes.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub interval: Duration,
    /// The time after which published rows are deleted from the cluster, by table, such as `{ events = "30d" }`.
    #[serde(deserialize_with = "durations")]
    pub keep_local: BTreeMap<String, Duration>,
}

fn durations<'de, D: Deserializer<'de>>(de: D) -> Result<BTreeMap<String, Duration>, D::Error> {
    #[derive(Deserialize)]
    struct Age(#[serde(deserialize_with = "holdfast_units::duration")] Duration);

    let ages = BTreeMap::<String, Age>::deserialize(de)?;
    Ok(ages.into_iter().map(|(name, age)| (name, age.0)).collect())
}

impl Default for PublishSection {
    fn default() -> Self {
        PublishSection {
            directory: None,
            tables: Vec::new(),
            interval: Duration::from_secs(60),
            keep_local: BTreeMap::new(),
        }
    }
}

/// Parses a table name, unless it cannot be the name of a directory.
pub(super) fn table_name(text: &str) -> Option<Name> {
    let name = parse_name(text).ok()?.within(Name::PUBLIC);
    let is_plain = |part: &str| !part.is_empty() && !part.starts_with('.') && !part.contains('/');
    (is_plain(&name.schema) && is_plain(&name.table)).then_some(name)
}

impl PublishSection {
    pub(super) fn retention_of(&self, name: &Name) -> Option<Duration> {
        let mut rules = self.keep_local.iter();
        let rule = rules.find(|(text, _)| table_name(text).as_ref() == Some(name));
        rule.map(|(_, age)| *age)
    }

    /// Returns the first error, naming its key. `feeds` are the tables of other services that can be published.
    pub(super) fn validate(&self, feeds: &[&str]) -> Result<(), ConfigError> {
        let Some(directory) = &self.directory else {
            if *self == PublishSection::default() {
                return Ok(());
            }
            let message =
                "publish.directory must be set for the other keys of [publish] to have an effect";
            return Err(ConfigError::new(message));
        };
        if let Err(error) = S3Url::parse(directory) {
            return Err(ConfigError::new(format!("publish.directory: {error}")));
        }
        if directory.as_os_str().is_empty() || self.tables.is_empty() {
            return Err(ConfigError::new(
                "publish.directory and publish.tables must not be empty",
            ));
        }
        if self.interval < Duration::from_secs(1) {
            return Err(ConfigError::new("publish.interval must be at least 1s"));
        }

        let mut names = BTreeSet::new();
        for text in &self.tables {
            let problem = match table_name(text) {
                None => "is not a valid name for a table and its directory".to_owned(),
                Some(name) if name.schema == FEEDS && !feeds.contains(&name.table.as_str()) => {
                    format!(
                        "cannot be published (available in {FEEDS}: {})",
                        feeds.join(", ")
                    )
                }
                Some(name) if names.contains(&name) => "is listed twice".to_owned(),
                Some(name) => {
                    names.insert(name);
                    continue;
                }
            };
            return Err(ConfigError::new(format!(
                "publish.tables: `{text}` {problem}"
            )));
        }
        for text in self.keep_local.keys() {
            let problem = match table_name(text) {
                Some(name) if name.schema == FEEDS => "belongs to a service, which keeps its rows",
                Some(name) if names.remove(&name) => continue,
                _ => "is not in publish.tables, or has two rules",
            };
            return Err(ConfigError::new(format!(
                "publish.keep_local: `{text}` {problem}"
            )));
        }
        Ok(())
    }
}
