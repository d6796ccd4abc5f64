//! Session settings, keyed by their lowercase PostgreSQL names. Each is implemented, listed here, or rejected.

use holdfast_sql::{
    Dialect, Error, ErrorKind, Name, Result, SessionZone, Type, Value, excerpt, statement::Modes,
    time::Interval,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
    time::Duration,
};

/// The settings that PostgreSQL reports to every client, with its capitalization.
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
const OTHERS: [(&str, &str); 9] = [
    ("server_version_num", "150000"),
    ("default_transaction_isolation", "read committed"),
    ("default_transaction_read_only", "off"),
    ("search_path", Name::PUBLIC),
    ("statement_timeout", "0"),
    ("max_identifier_length", "255"),
    ("max_index_keys", "32"),
    ("user", "holdfast"),
    ("database", "holdfast"),
];
/// Settings that would change results, each with the supported values for its first comma-separated item.
const FIXED: [(&str, &[&str]); 13] = [
    (
        "client_encoding",
        &["utf8", "utf-8", "unicode", "sql_ascii"],
    ),
    ("datestyle", &["iso"]),
    ("intervalstyle", &["postgres"]),
    ("standard_conforming_strings", &["on"]),
    ("bytea_output", &["hex"]),
    ("extra_float_digits", &["1", "2", "3"]),
    ("array_nulls", &["on", "true"]),
    ("transform_null_equals", &["off", "false"]),
    ("quote_all_identifiers", &["off", "false"]),
    ("default_with_oids", &["off", "false"]),
    ("replication", &["off", "false", "no", "0"]),
    ("role", &["none"]),
    ("session_authorization", &["default"]),
];
/// Settings that cannot change a result. They are stored for `SHOW`.
const NO_EFFECT: [&str; 4] = [
    // Labels and messages.
    "application_name client_min_messages lc_messages log_* debug_* track_* escape_string_warning",
    // Tuning of PostgreSQL's planner, memory and storage. Every commit is synchronous.
    "enable_* jit jit_* geqo geqo_* cpu_* parallel_* max_parallel_* min_parallel_* random_page_cost seq_page_cost effective_* \
     work_mem maintenance_work_mem hash_mem_multiplier temp_buffers temp_file_limit from_collapse_limit join_collapse_limit \
     plan_cache_mode cursor_tuple_fraction constraint_exclusion default_statistics_target synchronize_seqscans synchronous_commit \
     default_tablespace temp_tablespaces default_table_access_method default_toast_compression",
    // Nothing waits for a lock, so an idle session never blocks another.
    "lock_timeout deadlock_timeout idle_in_transaction_session_timeout idle_session_timeout tcp_* client_connection_check_interval",
    // Settings of features that do not exist here.
    "row_security check_function_bodies session_replication_role xmloption xmlbinary lc_monetary lc_numeric lc_time \
     default_text_search_config transaction_deferrable default_transaction_deferrable ssl_renegotiation_limit",
];
/// The transaction modes. Each is initialized from the setting with the prefix `default_`.
const MODES: [&str; 2] = ["transaction_isolation", "transaction_read_only"];
/// The setting that limits the number of threads that help a query.
pub(crate) const WORKERS: &str = "max_parallel_workers_per_gather";
const MAX_SETTINGS: usize = 200;
const MAX_BYTES: usize = 1024;
/// The ClickHouse version whose interface is emulated.
const CLICKHOUSE: &str = "24.8.1.1";

type Values = BTreeMap<String, String>;

/// The settings of a session. A transaction works on a copy, which a rollback simply drops.
#[derive(Clone)]
pub(crate) struct Settings {
    /// The values that `RESET` restores.
    initial: Arc<Values>,
    session: Arc<Values>,
    /// The values that last only until the end of the transaction.
    local: Values,
}

impl Settings {
    pub fn new(dialect: Dialect) -> Settings {
        // Every HTTP request starts a session.
        static POSTGRES: LazyLock<Settings> =
            LazyLock::new(|| Settings::defaults(Dialect::Postgres));
        static CLICK_HOUSE: LazyLock<Settings> =
            LazyLock::new(|| Settings::defaults(Dialect::ClickHouse));
        match dialect {
            Dialect::Postgres => POSTGRES.clone(),
            Dialect::ClickHouse => CLICK_HOUSE.clone(),
        }
    }

    fn defaults(dialect: Dialect) -> Settings {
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
        let initial: Arc<Values> =
            Arc::new(usual.chain([("version".to_owned(), version)]).collect());
        Settings {
            session: initial.clone(),
            initial,
            local: Values::new(),
        }
    }

    /// Returns a copy for a new transaction.
    pub fn begin(&self) -> Settings {
        let modes = MODES.map(|mode| {
            (
                mode.to_owned(),
                self.get(&format!("default_{mode}")).to_owned(),
            )
        });
        Settings {
            local: modes.into(),
            ..self.clone()
        }
    }

    /// Returns the settings that remain after a commit.
    pub fn committed(self) -> Settings {
        Settings {
            local: Values::new(),
            ..self
        }
    }

    pub fn get(&self, name: &str) -> &str {
        self.local
            .get(name)
            .or(self.session.get(name))
            .map_or("", String::as_str)
    }

    pub fn all(&self) -> Values {
        let mut all = Values::clone(&self.session);
        all.extend(self.local.clone());
        all
    }

    /// Sets a value at session startup.
    pub fn set_initial(&mut self, name: &str, value: &str) -> Result<()> {
        match name.to_lowercase().as_str() {
            name @ ("user" | "database") => {
                self.check_capacity(name, value)?;
                Arc::make_mut(&mut self.session).insert(name.to_owned(), value.to_owned());
            }
            mode if MODES.contains(&mode) => self.set(&format!("default_{mode}"), Some(value))?,
            name => self.set(name, Some(value))?,
        }
        self.initial = self.session.clone();
        Ok(())
    }

    /// Sets a value for the session, or resets it if `value` is `None`.
    pub fn set(&mut self, name: &str, value: Option<&str>) -> Result<()> {
        if name == "all" && value.is_none() {
            self.session = self.initial.clone();
            self.local.retain(|name, _| MODES.contains(&name.as_str()));
            return Ok(());
        }
        if MODES.contains(&name) {
            return self.set_local(name, value);
        }

        let value = self.checked(name, value)?;
        self.local.remove(name);
        Arc::make_mut(&mut self.session).insert(name.to_owned(), value);
        Ok(())
    }

    /// Sets a value until the end of the transaction.
    pub fn set_local(&mut self, name: &str, value: Option<&str>) -> Result<()> {
        let value = self.checked(name, value)?;
        self.local.insert(name.to_owned(), value);
        Ok(())
    }

    /// Returns the value to store, or rejects the setting.
    fn checked(&self, name: &str, value: Option<&str>) -> Result<String> {
        // A name with a period is an application-defined setting, for `current_setting`.
        let is_free = name == "search_path" || name.contains('.') || is_listed(&NO_EFFECT, name);
        let fixed = FIXED.iter().find(|(fixed, _)| *fixed == name);
        self.check_capacity(name, value.unwrap_or_default())?;

        let Some(value) = value else {
            return match self.initial.get(name) {
                Some(initial) => Ok(initial.clone()),
                None if MODES.contains(&name) => {
                    Ok(self.get(&format!("default_{name}")).to_owned())
                }
                None if is_free || fixed.is_some() => Ok(String::new()),
                None => Err(Error::unsupported(format!("setting {name}"))),
            };
        };

        let lower = value.to_lowercase();
        let unsupported = |advice: &str| {
            ErrorKind::Unsupported.because(format!(
                "setting {} = '{}' is not supported; {advice}",
                excerpt(name),
                excerpt(value)
            ))
        };
        if let Some((_, allowed)) = fixed {
            if !allowed.contains(
                &lower
                    .split(',')
                    .next()
                    .unwrap_or_default()
                    .trim_matches('\''),
            ) {
                return Err(unsupported(&format!("{name} can only be {}", allowed[0])));
            }
            let reported = REPORTED
                .iter()
                .find(|(reported, _)| reported.eq_ignore_ascii_case(name));
            return Ok(reported.map_or(value, |(_, value)| value).to_owned());
        }

        match name {
            "transaction_isolation" | "default_transaction_isolation" => match lower.as_str() {
                "read committed" | "read uncommitted" | "repeatable read" => Ok(lower),
                _ => Err(unsupported("use 'read committed' or 'repeatable read'")),
            },
            "transaction_read_only" | "default_transaction_read_only" => {
                let is_on =
                    Type::Bool.read(value).map_err(|error| error.at(name))? == Value::Bool(true);
                Ok(if is_on { "on" } else { "off" }.to_owned())
            }
            "timezone" => match lower.as_str() {
                "local" => self.checked(name, None),
                _ => SessionZone::parse(value)
                    .map(|zone| zone.name().to_owned())
                    .map_err(|error| error.at(name)),
            },
            WORKERS => value
                .parse::<u16>()
                .map(|_| value.to_owned())
                .map_err(|_| unsupported("use a number")),
            "statement_timeout" => timeout_of(value).map(|_| value.to_owned()),
            _ if is_free => Ok(value.to_owned()),
            _ => Err(unsupported("remove it")),
        }
    }

    fn check_capacity(&self, name: &str, value: &str) -> Result<()> {
        let is_full = self.session.len() + self.local.len() >= MAX_SETTINGS
            && !self.session.contains_key(name);
        if is_full || name.len() + value.len() > MAX_BYTES {
            return Err(ErrorKind::Limit.because(format!(
                "a session can have at most {MAX_SETTINGS} settings of up to {MAX_BYTES} bytes each"
            )));
        }
        Ok(())
    }

    /// Returns the modes of the transaction that owns this copy.
    pub fn modes(&self) -> Modes {
        Modes {
            is_repeatable: self.get("transaction_isolation") == "repeatable read",
            is_read_only: self.get("transaction_read_only") == "on",
        }
    }

    /// Returns the schemas in which tables are looked up. There is at least one.
    pub fn search_path(&self) -> Vec<String> {
        let mut schemas: Vec<String> = self
            .get("search_path")
            .split(',')
            .map(|schema| schema.trim().trim_matches('"'))
            .filter(|schema| !["", "$user", "pg_catalog"].contains(schema))
            .map(|schema| Name::new("", "").within(schema).schema)
            .collect();
        if schemas.is_empty() {
            schemas.push(Name::PUBLIC.to_owned());
        }
        schemas
    }

    /// Returns the schema for new tables with unqualified names.
    pub fn schema(&self) -> String {
        self.search_path().swap_remove(0)
    }

    pub fn zone(&self) -> SessionZone {
        SessionZone::parse(self.get("timezone")).unwrap_or_default()
    }

    pub fn workers(&self) -> usize {
        self.get(WORKERS).parse().unwrap_or(usize::MAX)
    }

    pub fn timeout(&self) -> Option<Duration> {
        timeout_of(self.get("statement_timeout"))
            .ok()
            .filter(|timeout| !timeout.is_zero())
    }
}

/// Returns whether one of the lists contains the name. A trailing `*` in a list matches any suffix.
pub(crate) fn is_listed(lists: &[&str], name: &str) -> bool {
    let mut listed = lists.iter().flat_map(|list| list.split_whitespace());
    listed.any(|listed| {
        listed
            .strip_suffix('*')
            .map_or(listed == name, |prefix| name.starts_with(prefix))
    })
}

/// Parses a number of milliseconds, or a number with a unit.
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
