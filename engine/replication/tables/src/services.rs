//! The set of services in one database.

use crate::{TableService, service::AnyService};
use holdfast_host::{Host, Probe, Supervisor};
use holdfast_sqlite::{Error, Migration, Schema};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

/// The base tables, shared by all services.
pub(crate) const BASE: Schema = Schema {
    name: "tables",
    migrations: &[Migration {
        number: 1,
        name: "base",
        sql: include_str!("schema/001-base.sql"),
    }],
};
/// The services that share a database and a log.
#[derive(Default)]
pub struct Services {
    pub(crate) by_name: BTreeMap<&'static str, Box<dyn AnyService>>,
    coupled: Vec<&'static [&'static str]>,
    pub(crate) supervisor: Option<Supervisor>,
    /// The host, if it is simulated.
    probed_host: Option<Host>,
    /// The services whose commands are [deferred](crate::deferred).
    pub(crate) stopped: BTreeSet<String>,
    /// The services that have had a command since their watches were last notified.
    pub(crate) changed: BTreeSet<String>,
    pub(crate) is_replaying: bool,
    pub(crate) is_partial: bool,
}

impl Services {
    /// Creates an empty set of services.
    pub fn new() -> Self {
        Services::default()
    }

    /// Adds a service.
    ///
    /// # Panics
    /// Panics if a service with the same name already exists.
    pub fn with<V: TableService>(mut self, service: V) -> Self {
        let name = V::SCHEMA.name;
        let before = self.by_name.insert(name, Box::new(service));
        assert!(
            before.is_none() && name != BASE.name,
            "duplicate service name {name}"
        );
        self
    }

    /// Declares that the commands of these services read or change the same tables. A command of one wakes the tasks of all,
    /// and a panic in one stops them all.
    #[must_use]
    pub fn coupled(mut self, names: &'static [&'static str]) -> Self {
        self.coupled.push(names);
        self
    }

    /// Makes a panic in a command stop only its service. The command, and all later ones of that service, are stored
    /// and applied when the tables are next opened. Without a supervisor, a panic propagates to the caller.
    #[must_use]
    pub fn supervised_by(mut self, supervisor: Option<&Supervisor>) -> Self {
        self.supervisor = supervisor.cloned();
        self
    }

    /// Lets the host's simulator, if any, fail single statements of commands. Such a command must return the error, and is
    /// then applied again.
    #[must_use]
    pub fn probed_by(mut self, host: &Host) -> Self {
        self.probed_host = host.probe().map(|_| host.clone());
        self
    }

    pub(crate) fn probe(&self) -> Option<&dyn Probe> {
        self.probed_host.as_ref()?.probe()
    }

    /// Declares that the program was built without some services. Their tables or commands are then an error, because a replica
    /// that skipped them would diverge.
    #[must_use]
    pub fn partial(mut self) -> Self {
        self.is_partial = true;
        self
    }

    /// Fails if this is a partial build that lacks the service.
    pub(crate) fn require(&self, service: &str) -> Result<(), Error> {
        if !self.is_partial || service == BASE.name || self.by_name.contains_key(service) {
            return Ok(());
        }
        let message = format!(
            "the cluster has data of the service `{service}`, which this build lacks: run a build with that Cargo feature"
        );
        Err(io::Error::new(io::ErrorKind::Unsupported, message).into())
    }

    /// Returns the service and those that share its tables, possibly with duplicates.
    pub(crate) fn coupled_with<'a>(&'a self, service: &'a str) -> impl Iterator<Item = &'a str> {
        let coupled = self
            .coupled
            .iter()
            .filter(move |names| names.contains(&service));
        coupled.copied().flatten().copied().chain([service])
    }

    pub(crate) fn stop(&mut self, service: &str, reason: &str) {
        for name in Vec::from_iter(self.coupled_with(service).map(str::to_owned)) {
            if let Some(supervisor) = &self.supervisor {
                supervisor.stop(&name, reason);
            }
            self.stopped.insert(name);
        }
    }
}
