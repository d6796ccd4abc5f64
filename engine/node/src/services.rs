//! The list of the node's services. [`EngineConfig`](crate::config::EngineConfig) lists their configuration and start order.

use crate::http::{Planted, launch::Manifest, table::Service};
use holdfast_host::Host;
use holdfast_runtime::{Catalog, catalog};
use holdfast_tables::{OUTBOX, Services};

macro_rules! services {
    ($($manifest:expr $(=> $feature:literal)?,)+) => {
        static MANIFESTS: &[Manifest] = &[$($(#[cfg(feature = $feature)])? $manifest),+];

        /// The services that have operations for clients.
        pub static OFFERED: &[&Service] = &[$($(#[cfg(feature = $feature)])? { $manifest.service }),+];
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

#[doc(hidden)]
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
fn in_tables(planted: &Planted) -> Services {
    let services = catalog::tables(OFFERED, planted);
    #[cfg(feature = "experiments")]
    let services = crate::bridges::experiments_flags::add_tables(services, planted);
    #[cfg(feature = "bank")]
    let services = services.with(crate::bridges::bank::tables(planted));
    #[cfg(feature = "bank")]
    let services = services.with(holdfast_bank::Rules);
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::{
        openapi::document,
        table::{Effect, Head},
    };
    use holdfast_host::Owner;

    #[test]
    fn every_operation_of_the_table_is_described_once() {
        let document = document(OFFERED);
        let mut described = 0;
        for item in document["paths"].as_object().expect("paths").values() {
            let methods = item.as_object().expect("an item").keys();
            described += methods.filter(|key| *key != "parameters").count();
        }
        let paths = OFFERED.iter().flat_map(|service| service.paths);
        let operations: usize = paths.map(|path| path.operations.len()).sum();
        assert_eq!(described, operations);
    }

    #[test]
    fn every_administrative_operation_exists() {
        for manifest in MANIFESTS {
            let operations = manifest
                .service
                .all_paths()
                .flat_map(|path| path.operations);
            let ids: Vec<&str> = operations.map(|operation| operation.id).collect();
            for id in manifest.admin_operations {
                assert!(id.starts_with('/') || ids.contains(id), "{id}");
            }
        }
    }

    #[test]
    fn every_scope_can_be_read_back_from_a_stored_key() {
        for scope in crate::http::table::scopes(OFFERED) {
            let grant = scope.as_str().parse::<crate::http::Grant>();
            assert!(grant.is_ok_and(|grant| grant.covers(scope)), "{scope:?}");
        }
    }

    #[test]
    fn methods_and_scopes_match_each_operations_effect() {
        let paths = OFFERED.iter().flat_map(|service| service.paths);
        for operation in paths.flat_map(|path| path.operations) {
            let is_get = operation.method == http::Method::GET;
            let is_read = operation.effect == Effect::Read;
            assert_eq!(is_get, is_read, "{}", operation.id);
            assert!(is_get || operation.head == Head::No, "{}", operation.id);
            // Some of what operators read is for nobody else.
            let scope = operation.scope().map_or("", |scope| scope.as_str());
            let is_right = match scope {
                "admin" => true,
                "" => is_read,
                scope => scope.ends_with(":read") == is_read,
            };
            assert!(is_right, "{}", operation.id);
        }
    }

    #[test]
    fn tasks_belong_to_a_request_a_service_or_the_process() {
        for (task, expected) in [
            ("http-connection", Owner::Request),
            ("document", Owner::Request),
            ("documents-journal", Owner::Service("documents")),
            ("payouts-dispatch", Owner::Service("payouts")),
            ("etcd-feed", Owner::Service("kv")),
            ("flag-holds", Owner::Service("flags")),
            ("replica-storage", Owner::Process),
            ("http-accept", Owner::Process),
        ] {
            assert_eq!(catalog::owner(MANIFESTS, task), expected, "{task}");
        }
    }
}
