//! The settings of a session, by PostgreSQL's names in small letters.

use holdfast_columnar::sql::{Dialect, ErrorKind, Name, Result, Type, time::Interval};
use std::{collections::BTreeMap, time::Duration};

/// The settings that PostgreSQL tells each client, spelt as it spells them.
pub(crate) const REPORTED: [(&str, &str); 10] = [
    ("server_version", "15.0"),
    ("server_encoding", "UTF8"),
    ("client_encoding", "UTF8"),
    ("DateStyle", "ISO, MDY"),
    ("IntervalStyle", "postgres"),
    ("TimeZone", "UTC"),
    ("integer_datetimes", "on"),
    ("standard_conforming_strings", "on"),
    ("is_superuser", "off"),
    ("application_name", ""),
];
const OTHERS: [(&str, &str); 10] = [
    ("server_version_num", "150000"),
    ("transaction_isolation", "read committed"),
    ("default_transaction_isolation", "read committed"),
    ("transaction_read_only", "off"),
    ("search_path", Name::PUBLIC),
    ("statement_timeout", "0"),
    ("max_identifier_length", "255"),
    ("max_index_keys", "32"),
    ("user", "holdfast"),
    ("database", "holdfast"),
];
/// The settings that would change answers, with the beginnings of the values that can be had.
const FIXED: [(&str, &[&str]); 8] = [
    (
        "client_encoding",
        &["utf8", "utf-8", "unicode", "sql_ascii"],
    ),
    ("datestyle", &["iso"]),
    ("intervalstyle", &["postgres"]),
    ("timezone", &["utc", "gmt", "etc/utc", "+00:00"]),
    ("standard_conforming_strings", &["on"]),
    ("bytea_output", &["hex"]),
    ("default_transaction_isolation", &["read committed"]),
    ("default_transaction_read_only", &["off"]),
];
const MAX_SETTINGS: usize = 200;
const MAX_BYTES: usize = 1024;
/// The version of ClickHouse whose interface this follows.
const CLICKHOUSE: &str = "24.8.1.1";

pub(crate) struct Settings(BTreeMap<String, String>);

impl Settings {
    pub fn new(dialect: Dialect) -> Settings {
        let version = match dialect {
            Dialect::Postgres => {
                format!("PostgreSQL 15.0 (Holdfast {})", env!("CARGO_PKG_VERSION"))
            }
            Dialect::ClickHouse => CLICKHOUSE.to_owned(),
        };
        let usual = REPORTED
            .iter()
            .chain(&OTHERS)
            .map(|(name, value)| (name.to_lowercase(), (*value).to_owned()));
        Settings(usual.chain([("version".to_owned(), version)]).collect())
    }

    pub fn all(&self) -> &BTreeMap<String, String> {
        &self.0
    }

    /// Sets one, or resets it. Those that tune PostgreSQL are kept and do nothing.
    pub fn set(&mut self, name: &str, value: Option<&str>) -> Result<()> {
        let name = name.to_lowercase();
        let Some(value) = value else {
            self.0.extend(
                OTHERS
                    .iter()
                    .filter(|(own, _)| {
                        *own == name || name == "all" && !["user", "database"].contains(own)
                    })
                    .map(|(name, usual)| ((*name).to_owned(), (*usual).to_owned())),
            );
            return Ok(());
        };
        if let Some((_, allowed)) = FIXED.iter().find(|(fixed, _)| *fixed == name) {
            let is_allowed = allowed
                .iter()
                .any(|allowed| value.to_lowercase().split(',').next() == Some(allowed));
            let advice = if name == "timezone" {
                "; use AT TIME ZONE in queries"
            } else {
                ""
            };
            return if is_allowed {
                Ok(())
            } else {
                Err(ErrorKind::Unsupported
                    .because(format!("{name} can only be {}{advice}", allowed[0])))
            };
        }
        if name == "statement_timeout" {
            timeout_of(value)?;
        }
        if self.0.len() >= MAX_SETTINGS || name.len() + value.len() > MAX_BYTES {
            return Err(ErrorKind::Limit.because(format!(
                "a session may have at most {MAX_SETTINGS} settings of {MAX_BYTES} bytes"
            )));
        }
        self.0.insert(name, value.to_owned());
        Ok(())
    }

    /// The schema of tables that name none.
    pub fn schema(&self) -> String {
        let mut schemas = self.0["search_path"]
            .split(',')
            .map(|schema| schema.trim().trim_matches('"'));
        Name::new("", "")
            .within(
                schemas
                    .find(|schema| !["", "$user", "pg_catalog"].contains(schema))
                    .unwrap_or(Name::PUBLIC),
            )
            .schema
    }

    pub fn timeout(&self) -> Option<Duration> {
        timeout_of(&self.0["statement_timeout"])
            .ok()
            .filter(|timeout| !timeout.is_zero())
    }
}

/// Reads milliseconds, or a number with its unit.
fn timeout_of(text: &str) -> Result<Duration> {
    match text.parse() {
        Ok(milliseconds) => Ok(Duration::from_millis(milliseconds)),
        Err(_) => Ok(Duration::from_micros(
            Interval::unpack(Type::Interval.read(text)?.int())
                .micros
                .max(0) as u64,
        )),
    }
}
