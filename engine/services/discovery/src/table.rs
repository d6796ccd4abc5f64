//! The route table for the cluster's member list in the DHT.

use crate::{api::DhtClusterReply, handlers};
use holdfast_api::{
    ProblemKind as P, Scope,
    table::{Access, Effect, Head, Kind, Operation, Parameter, Path, Reply, Routes},
};
use holdfast_peers::api::{NONE, SEARCHED, STORED};
use http::Method;

/// The routes.
pub static SERVICE: Routes = Routes {
    name: "discovery",
    about: "The addresses of the cluster's members as published in the DHT. Requires `[discovery]` in the configuration.",
    paths: &[Path {
        template: "/v1/dht/cluster",
        label: "dht-cluster",
        parameters: &[],
        operations: &[CLUSTER, PUBLISH],
    }],
    ..Routes::BARE
};

const CLUSTER: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "dhtShowCluster",
    summary: "Show the member addresses published in the DHT",
    access: Access::Scope(Scope::DHT_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[],
    request: None,
    reply: Reply::json::<DhtClusterReply>("The result of the last lookup."),
    errors: &[NONE, SEARCHED],
    run: |call| Box::pin(handlers::dht_cluster(call)),
};

const PUBLISH: Operation = Operation {
    method: Method::POST,
    head: Head::No,
    id: "dhtPublishCluster",
    summary: "Publish the member addresses in the DHT",
    access: Access::Scope(Scope::DHT_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[Parameter::query(
        "replace",
        Kind::Switch,
        "Also overwrite an item that lists different members or is not a member list.",
    )],
    request: None,
    reply: Reply::json::<DhtClusterReply>("The state of the item after publishing."),
    errors: &[NONE, STORED, &[P::WrongStatus]],
    run: |call| Box::pin(handlers::dht_publish(call)),
};
