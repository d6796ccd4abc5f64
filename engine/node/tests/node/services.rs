//! The list of services and their operations.

use holdfast_api::{
    openapi::document,
    table::{Effect, Head},
};
use holdfast_host::Owner;
use holdfast_node::{CATALOG, OFFERED};
use holdfast_runtime::catalog;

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
    for manifest in CATALOG.manifests {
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
    for scope in holdfast_api::table::scopes(OFFERED) {
        let grant = scope.as_str().parse::<holdfast_api::Grant>();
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
        assert_eq!(catalog::owner(CATALOG.manifests, task), expected, "{task}");
    }
}
