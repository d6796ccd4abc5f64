//! Service profiles: meaningful values, example requests, and exceptions to the properties.
//!
//! Each service has a file in `profiles/`. A service without one is exercised from its declarations alone.
//!
//! A request is written as `METHOD target body`. In requests, bodies and values, `${key}` stands for a value of that
//! [key](Profile::values), `${unique}` for a number that no other step uses, and `${now}` and `${today}` for the time.

use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

macro_rules! profiles {
    ($($name:literal),+) => {
        &[$(($name, include_str!(concat!("profiles/", $name, ".toml")))),+]
    };
}

/// The name of the profile whose values all services share.
pub(super) const COMMON: &str = "common";

const PROFILES: &[(&str, &str)] = profiles![
    "bank",
    "blobs",
    "clocks",
    "columns",
    "common",
    "crawl",
    "dht",
    "discovery",
    "documents",
    "experiments",
    "flags",
    "gnutella",
    "invoices",
    "keys",
    "kv",
    "ledger",
    "links",
    "models",
    "payouts",
    "records",
    "search",
    "system"
];

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Profile {
    /// The services that must be enabled too.
    pub needs: Vec<String>,
    /// The requests that create the first objects. They also serve as examples.
    pub setup: Vec<String>,
    /// Valid requests.
    pub examples: Vec<String>,
    /// Valid bodies, by operation. The rest of the request is generated.
    pub bodies: BTreeMap<String, Vec<String>>,
    /// Values by key: `operation.field`, `field`, or the part of a path before a parameter. A string `@key` stands for the
    /// values that the [memory](super::memory) has under that key.
    pub values: BTreeMap<String, Vec<Value>>,
    /// The fields that only take the listed values, and are omitted if there are none.
    pub limited: Names,
    /// The operations that only send their examples.
    pub examples_only: Names,
    /// The relative frequencies of operations, where they differ from the default.
    pub weights: BTreeMap<String, usize>,
    /// The response fields that depend on the node or on the time. No comparison includes them.
    pub volatile: Names,
    /// The response fields that background tasks change. Only simultaneous responses are compared in them.
    pub progress: Names,
    pub exempt: Exemptions,
}

/// The operations to which a property does not apply.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Exemptions {
    /// Operations that ignore unknown parameters.
    pub unknown_parameter: Names,
    /// Changes that a retry executes again.
    pub replay: Names,
    /// Changes whose replay has a different body.
    pub replay_body: Names,
    /// Changes whose replay shows the current state, so that it differs after another change.
    pub late_replay: Names,
    /// Changes whose replay lacks the header `Idempotent-Replayed`.
    pub replay_header: Names,
    /// Changes that the read of the same path does not reflect.
    pub read_back: Names,
    /// Reads of the node's own state.
    pub agreement: Names,
    /// Reads whose result is as of the node's clock, so that nodes whose clocks are far apart disagree.
    pub skewed_agreement: Names,
    /// Switches that turn a change into a dry run, which leaves no result to replay.
    pub dry_run: Names,
    /// Reads whose result a restore or the passage of time changes.
    pub restore: Names,
}

/// A list of names, in which `*` stands for all.
#[derive(Default, Deserialize)]
pub(super) struct Names(Vec<String>);

impl Names {
    pub fn contains(&self, name: &str) -> bool {
        self.0.iter().any(|entry| entry == name || entry == "*")
    }
}

impl Profile {
    pub fn load(service: &str) -> Profile {
        let found = PROFILES.iter().find(|(name, _)| *name == service);
        let text = found.map_or("", |(_, text)| text);
        toml::from_str(text).unwrap_or_else(|error| panic!("invalid profile `{service}`: {error}"))
    }
}
