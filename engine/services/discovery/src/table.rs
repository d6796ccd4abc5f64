//! The part of the table for the cluster's list of members in the DHT.

use crate::{api::DhtClusterReply, handlers};
use holdfast_api::{
    ProblemKind as P, Scope,
    table::{Access, Effect, Head, Kind, Operation, Parameter, Path, Reply, Service},
};
use holdfast_peers::api::{NONE, SEARCHED, STORED};
use http::Method;

/// The routes.
pub static SERVICE: Service = Service {
    name: "discovery",
    about: "Where the cluster's members are, as the DHT has it, where `[discovery]` of the configuration says that they are \
            found so.",
    paths: &[Path {
        template: "/v1/dht/cluster",
        label: "dht-cluster",
        parameters: &[],
        operations: &[CLUSTER, PUBLISH],
    }],
    ..Service::BARE
};

const CLUSTER: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "dhtShowCluster",
    summary: "Show where the DHT says that the members are",
    access: Access::Scope(Scope::DHT_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[],
    request: None,
    reply: Reply::json::<DhtClusterReply>("What was found the last time that it was looked for."),
    refusals: &[NONE, SEARCHED],
    run: |call| Box::pin(handlers::dht_cluster(call)),
};

const PUBLISH: Operation = Operation {
    method: Method::POST,
    head: Head::No,
    id: "dhtPublishCluster",
    summary: "Tell the DHT where the members are",
    access: Access::Scope(Scope::DHT_WRITE),
    effect: Effect::Change,
    types: None,
    parameters: &[Parameter::query(
        "replace",
        Kind::Switch,
        "Also in place of an item of other members, or of one that is no list of members.",
    )],
    request: None,
    reply: Reply::json::<DhtClusterReply>("What is known of the item then."),
    refusals: &[NONE, STORED, &[P::WrongStatus]],
    run: |call| Box::pin(handlers::dht_publish(call)),
};
