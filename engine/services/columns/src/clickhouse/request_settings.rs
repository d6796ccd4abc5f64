//! Applies the settings of a request to its session.

use super::settings::{check_no_effect, normalized};
use crate::{session::Session, settings::WORKERS};
use holdfast_sql::{ErrorKind, Result, excerpt};
use std::collections::BTreeMap;

/// Boolean settings that the planner implements. All are off by default.
const SWITCHES: [&str; 4] = [
    "final",
    "join_use_nulls",
    "group_by_use_nulls",
    "aggregate_functions_null_for_empty",
];

fn number(name: &str, value: &str) -> Result<u64> {
    value.parse().map_err(|_| {
        ErrorKind::Value.because(format!(
            "setting {name} must be a number, not '{}'",
            excerpt(value)
        ))
    })
}

/// The settings that the request handler implements.
#[derive(Default)]
pub(super) struct RequestSettings {
    pub default_format: Option<String>,
    pub deduplication_token: Option<String>,
}

impl RequestSettings {
    /// Applies settings, overriding earlier ones. An empty value is ignored.
    pub fn apply(
        &mut self,
        session: &mut Session,
        settings: BTreeMap<String, String>,
    ) -> Result<()> {
        for (name, value) in settings.into_iter().filter(|(_, value)| !value.is_empty()) {
            match name.as_str() {
                "default_format" => self.default_format = Some(value),
                "insert_deduplication_token" => self.deduplication_token = Some(value),
                "max_execution_time" => session
                    .settings
                    .set("statement_timeout", Some(&format!("{value} s")))?,
                "readonly" if normalized(&value) == "0" => {}
                "readonly" => session.read_only(),
                "limit" | "offset" => session.settings.set(
                    &format!("clickhouse.{name}"),
                    Some(&number(&name, &value)?.to_string()),
                )?,
                switch if SWITCHES.contains(&switch) => session.settings.set(
                    &format!("clickhouse.{name}"),
                    Some(&number(&name, normalized(&value))?.min(1).to_string()),
                )?,
                // 0 means all cores.
                "max_threads" => {
                    let workers = number(&name, &value)
                        .unwrap_or(0)
                        .checked_sub(1)
                        .map(|workers| workers.min(1024).to_string());
                    session.settings.set(WORKERS, workers.as_deref())?;
                }
                _ => check_no_effect(&name, &value)?,
            }
        }
        Ok(())
    }
}
