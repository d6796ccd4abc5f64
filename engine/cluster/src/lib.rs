//! The service-independent parts of a node: the data directory, bootstrap, Raft groups, backup, recovery, alarms, and the
//! routes for operators.
//!
//! It knows the services through a [`Catalog`] and through [`Lifecycle`](holdfast_api::lifecycle::Lifecycle). Only the key-value store,
//! which is the first group's state machine, and the blobs of a backup are named. Hidden modules are the node's wiring, and may change.

#[doc(hidden)]
pub mod api;
pub mod backup;
#[doc(hidden)]
pub mod bootstrap;
pub mod config;
#[doc(hidden)]
pub mod credentials;
#[doc(hidden)]
pub mod disk_group;
pub mod folder;
#[doc(hidden)]
pub mod founding;
#[doc(hidden)]
pub mod groups;
#[doc(hidden)]
pub mod known_peers;
mod lineage;
mod mutant;
pub mod recover;
#[doc(hidden)]
pub mod replica;
#[doc(hidden)]
pub mod supervision;
#[doc(hidden)]
pub mod table_group;
#[doc(hidden)]
pub mod upkeep;
pub mod wire;

pub use mutant::Mutant;

use holdfast_api::{Planted, table::Service};
use holdfast_tables::Services;

/// The services that a program was built with, running or not.
#[doc(hidden)]
pub struct Catalog {
    /// Their routes and console pages.
    pub services: &'static [&'static Service],
    /// Returns those that keep tables in the first group.
    pub tables: fn(&Planted) -> Services,
    /// The names of the groups whose state is SQL tables. All others hold segments.
    pub table_groups: &'static [&'static str],
    /// The names of the alarms that services raise.
    pub alarms: &'static [&'static str],
}
