//! The list of the node's services.

use crate::http::{Planted, records, table::Service};
use holdfast_cluster::Catalog;
use holdfast_host::{BoxFuture, Host};
use holdfast_tables::{CallError, OUTBOX, Services, TablesHandle};

/// The services that have operations for clients.
pub static OFFERED: &[&Service] = &[
    &holdfast_kv::api::SERVICE,
    &holdfast_links::api::SERVICE,
    &holdfast_peers::api::SERVICE,
    &holdfast_discovery::SERVICE,
    &holdfast_blobs_server::SERVICE,
    &holdfast_gnutella_service::api::SERVICE,
    &holdfast_keys::api::SERVICE,
    &holdfast_clocks::api::SERVICE,
    &holdfast_documents::api::SERVICE,
    &holdfast_ledger_service::api::SERVICE,
    &holdfast_invoices::api::SERVICE,
    &holdfast_payouts::api::SERVICE,
    &holdfast_flags_service::api::SERVICE,
    &holdfast_experiments::api::SERVICE,
    &holdfast_models::api::SERVICE,
    #[cfg(feature = "columns")]
    &holdfast_columns::api::SERVICE,
    #[cfg(feature = "search")]
    &holdfast_search::api::SERVICE,
    &holdfast_crawl::api::SERVICE,
    &records::SERVICE,
    &holdfast_cluster::api::SERVICE,
];

pub(crate) const CRAWL_GROUP: &str = "crawl";
pub(crate) const MODELS_GROUP: &str = "models";

#[doc(hidden)]
pub static CATALOG: Catalog = Catalog {
    services: OFFERED,
    tables: in_tables,
    table_groups: &[CRAWL_GROUP, MODELS_GROUP],
    alarms: &[
        "crawl-stuck",
        "invoices-stuck",
        "payouts-stuck",
        "experiments-stuck",
        "models-stuck",
        "gnutella-stuck",
    ],
};

/// Pauses the services that move money, after a recovery.
pub(crate) fn pause_money<'a>(
    host: &'a Host,
    tables: &'a TablesHandle,
) -> BoxFuture<'a, Result<(), CallError>> {
    Box::pin(async move {
        holdfast_invoices::pause_after_recovery(host, tables).await?;
        holdfast_payouts::pause_after_recovery(host, tables).await
    })
}

/// The services that keep their state in tables.
pub(crate) fn in_tables(planted: &Planted) -> Services {
    let services = OFFERED.iter().filter_map(|service| service.tables);
    let services = services.fold(Services::new(), |all, add| add(all, planted));
    // Their commands change flags, which only the node can give them.
    services
        .with(crate::experiment_flags::tables(planted))
        .coupled(&["flags", "flag-drafts", "flag-holds", "experiments"])
        .coupled(&[OUTBOX, "links", "invoices"])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::{
        openapi::document,
        table::{Effect, Head},
    };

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
    fn every_scope_can_be_read_back_from_a_stored_key() {
        for scope in crate::http::table::scopes(OFFERED) {
            let grant = scope.as_str().parse::<crate::http::Grant>();
            assert!(grant.is_ok_and(|grant| grant.covers(scope)), "{scope:?}");
        }
    }

    #[test]
    fn only_reads_take_head_and_probes_read() {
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
}
