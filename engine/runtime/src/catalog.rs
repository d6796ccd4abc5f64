//! The services that every node has, and the parts from which a [`Catalog`] is built.

pub use crate::supervision::owner;

use holdfast_api::{launch::Manifest, records, table::Routes};
use holdfast_cluster::Catalog;
use holdfast_tables::Services;

/// The key-value store, which is the state machine of the first Raft group.
pub const KV: Manifest = holdfast_kv::api::MANIFEST;
/// API keys.
pub const KEYS: Manifest = Manifest::new(&holdfast_keys::api::SERVICE);
/// The audit trail and dead letters.
pub const RECORDS: Manifest = Manifest {
    aliases: &["admin"],
    ..Manifest::new(&records::SERVICE)
};
/// The routes for operators.
pub const SYSTEM: Manifest = holdfast_cluster::api::MANIFEST;

/// The catalog of a node without further services.
pub static MINIMAL: Catalog = crate::catalog![];

/// Builds the [`Catalog`] of the services that every node has and of those with these manifests.
///
/// Such a node rejects a data directory with the tables of another service.
#[macro_export]
macro_rules! catalog {
    ($($manifest:expr),* $(,)?) => {{
        use $crate::catalog::{KEYS, KV, RECORDS, SYSTEM, tables};
        use ::holdfast_api::{launch::Manifest, table::Routes};

        static MANIFESTS: &[Manifest] = &[KV, KEYS, $($manifest,)* RECORDS, SYSTEM];
        static SERVICES: &[&Routes] =
            &[KV.service, KEYS.service, $($manifest.service,)* RECORDS.service, SYSTEM.service];
        ::holdfast_cluster::Catalog {
            services: SERVICES,
            manifests: MANIFESTS,
            tables: || tables(SERVICES).partial(),
        }
    }};
}

/// Returns the state machines that `services` keep in the first group's tables.
pub fn tables(services: &[&Routes]) -> Services {
    let adders = services.iter().filter_map(|service| service.tables);
    adders.fold(Services::new(), |all, add| add(all))
}
