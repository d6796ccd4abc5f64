//! The service-independent parts of a node: the data directory, bootstrap, Raft groups, backup, recovery, alarms, and the
//! routes for operators.
//!
//! This crate accesses the services through a [`Catalog`] and [`Lifecycle`](holdfast_api::lifecycle::Lifecycle). It
//! depends directly only on the key-value store, which is the first group's state machine, and on blobs, for backups.

pub mod agreement;
pub mod api;
pub mod backup;
pub mod bootstrap;
pub mod budgets;
pub mod config;
pub mod credentials;
pub mod data_dir;
pub mod disk_group;
mod disk_start;
mod group_bootstrap;
pub mod groups;
mod join_error;
pub mod known_peers;
mod lineage;
pub mod maintenance;
mod process;
mod quarantine;
pub mod recover;
pub mod repair;
pub mod replica;
mod summary;
pub mod supervision;
pub mod verify;
pub mod wire;

use holdfast_api::{
    launch::{Manifest, StateKind},
    table::Routes,
};
use holdfast_tables::Services;

/// The services compiled into a program, whether or not they are running.
pub struct Catalog {
    /// The services' routes and console pages.
    pub services: &'static [&'static Routes],
    /// The services' groups, alarms and tasks.
    pub manifests: &'static [Manifest],
    /// Returns the services that keep tables in the first group.
    pub tables: fn() -> Services,
}

impl Catalog {
    /// Returns the names of the groups whose state is SQL tables. All others hold segments.
    fn table_groups(&self) -> Vec<&'static str> {
        let groups = self.manifests.iter().filter_map(|manifest| manifest.group);
        let groups = groups.filter(|group| group.kind == StateKind::Tables);
        groups.map(|group| group.name).collect()
    }

    /// Returns whether a service accepts writes without a quorum.
    fn writes_without_quorum(&self, service: &str) -> bool {
        let mut manifests = self.manifests.iter();
        manifests.any(|manifest| manifest.service.name == service && manifest.journal.is_some())
    }

    /// Returns a number that is equal in programs whose replicas have the same tables.
    fn build(&self) -> u64 {
        let names = self
            .manifests
            .iter()
            .map(|manifest| manifest.service.name.as_bytes());
        let services = names.fold(0, crc32c::crc32c_append);
        u64::from(holdfast_replica::DATA_VERSION) << 32 | u64::from(services)
    }

    /// Returns the names of the alarms that services can raise.
    fn alarms(&self) -> impl Iterator<Item = String> {
        let manifests = self.manifests.iter().filter(|manifest| manifest.has_alarm);
        manifests.map(|manifest| format!("{}-stuck", manifest.service.name))
    }
}
