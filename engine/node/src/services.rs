//! The list of the node's services. [`EngineConfig`](crate::config::EngineConfig) lists their configuration and start order.

use holdfast_api::{launch::Manifest, table::Routes};
use holdfast_cluster::Catalog;
use holdfast_host::Host;
use holdfast_runtime::catalog;
use holdfast_tables::{OUTBOX, Services};

macro_rules! services {
    ($($manifest:expr $(=> $feature:literal)?,)+) => {
        static MANIFESTS: &[Manifest] = &[$($(#[cfg(feature = $feature)])? $manifest),+];

        /// The services that have operations for clients.
        pub static OFFERED: &[&Routes] = &[$($(#[cfg(feature = $feature)])? { $manifest.service }),+];
    };
}

// Each with the Cargo feature that includes it.
services! {
    catalog::KV,
    holdfast_links::MANIFEST => "links",
    holdfast_peers::MANIFEST => "dht",
    holdfast_discovery::MANIFEST => "dht",
    holdfast_blobs_server::MANIFEST => "blobs",
    holdfast_gnutella_service::MANIFEST => "gnutella",
    catalog::KEYS,
    holdfast_clocks::api::MANIFEST => "clocks",
    holdfast_documents::api::MANIFEST => "documents",
    holdfast_ledger_service::MANIFEST => "ledger",
    holdfast_bank::MANIFEST => "bank",
    holdfast_invoices::MANIFEST => "invoices",
    holdfast_payouts::MANIFEST => "payouts",
    holdfast_flags_service::api::MANIFEST => "flags",
    holdfast_experiments::MANIFEST => "experiments",
    holdfast_models::MANIFEST => "models",
    holdfast_columns::MANIFEST => "columns",
    holdfast_search::MANIFEST => "search",
    holdfast_crawl::MANIFEST => "crawl",
    catalog::RECORDS,
    catalog::SYSTEM,
}

/// The routes, tables and Raft groups of this build's services.
pub static CATALOG: Catalog = Catalog {
    services: OFFERED,
    manifests: MANIFESTS,
    tables: in_tables,
};

/// Returns a host on which a node survives panics outside consensus. Use a new one for each start of a node.
///
/// A panic in a request fails that request. A panic in a service's `apply` or background task stops the service on this node, and
/// raises the alarm `service-stopped`.
pub fn supervised(host: &Host) -> Host {
    holdfast_runtime::supervised(host, &CATALOG)
}

/// Returns the services that keep their state in the first group's tables.
fn in_tables() -> Services {
    let services = catalog::tables(OFFERED);
    #[cfg(feature = "experiments")]
    let services = crate::bridges::experiments_flags::add_tables(services);
    #[cfg(feature = "bank")]
    let services = services.with(crate::bridges::bank::tables());
    #[cfg(feature = "bank")]
    let services = services.with(holdfast_bank_state::rules::Rules);
    #[cfg(not(feature = "standard"))]
    let services = services.partial();
    // The tables that bridges share between services.
    services
        .coupled(&[
            "flags",
            "flag-drafts",
            "flag-holds",
            "experiments",
            "experiment-ramps",
        ])
        .coupled(&[
            OUTBOX,
            "links",
            "invoices",
            "invoices-stripe",
            "invoices-upgrade",
            "invoices-settlement",
            "ledger-rates",
            "bank",
            "bank-rules",
            "payouts",
            "payouts-upgrade",
        ])
}
