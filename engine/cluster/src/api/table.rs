//! The route table for node status and administration.

use super::state;
use crate::{
    api::console,
    wire::{
        NodeStatus, TransferRequest,
        cluster::{ClusterReply, MemberRequest},
        overview::Overview,
    },
};
use holdfast_api::{
    ProblemKind as P, Scope,
    launch::Manifest,
    openapi::OpenApi,
    table::{
        Access, BodyLimit, Caching, Content, Effect, Head, Kind, Operation, Parameter,
        ParameterLocation, Path, Reply, RequestBody, Routes, schema_of,
    },
};
use http::Method;

/// The node's own routes, and the tasks of its HTTP server.
pub const MANIFEST: Manifest = Manifest {
    request_tasks: &[
        "backup",
        "grpc-connection",
        "grpc-health",
        "http-client",
        "http-connection",
        "http1-connection",
        "http2-connection",
        "http2-stream",
        "websocket",
    ],
    ..Manifest::new(&SERVICE)
};

/// The routes.
pub static SERVICE: Routes = Routes {
    name: "system",
    about: "The node and its cluster.",
    paths: &[
        Path {
            template: "/v1/status",
            label: "status",
            parameters: &[],
            operations: &[STATUS],
        },
        Path {
            template: "/v1/cluster",
            label: "cluster",
            parameters: &[],
            operations: &[CLUSTER],
        },
        Path {
            template: "/v1/cluster/overview",
            label: "overview",
            parameters: &[],
            operations: &[OVERVIEW],
        },
        Path {
            template: "/v1/cluster/members",
            label: "members",
            parameters: &[],
            operations: &[ADD_MEMBER],
        },
        Path {
            template: "/v1/cluster/members/{node}",
            label: "member",
            parameters: &[Parameter {
                name: "node",
                location: ParameterLocation::Path,
                kind: Kind::Number,
                about: "The node ID.",
            }],
            operations: &[REMOVE_MEMBER],
        },
        Path {
            template: "/v1/cluster/transfer",
            label: "transfer",
            parameters: &[],
            operations: &[TRANSFER],
        },
        Path {
            template: "/v1/backup",
            label: "backup",
            parameters: &[],
            operations: &[BACKUP],
        },
        Path {
            template: "/healthz",
            label: "healthz",
            parameters: &[],
            operations: &[HEALTH],
        },
        Path {
            template: "/readyz",
            label: "readyz",
            parameters: &[],
            operations: &[READY],
        },
        Path {
            template: "/metrics",
            label: "metrics",
            parameters: &[],
            operations: &[METRICS],
        },
        Path {
            template: "/openapi.json",
            label: "openapi",
            parameters: &[],
            operations: &[OPENAPI],
        },
    ],
    foreign: console::PATHS,
    ..Routes::BARE
};

/// The errors that any request to the replica can return.
const REPLICA_ERRORS: &[P] = &[
    P::NoLeader,
    P::Overloaded,
    P::Unavailable,
    P::ReadTimeout,
    P::OutcomeUnknown,
    P::TooLarge,
];

const STATUS: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "status",
    summary: "Show node and replica status",
    access: Access::Scope(Scope::STATUS_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[Parameter::query(
        "digest",
        Kind::Switch,
        "Include a digest of the replicated state. It matches on replicas that have applied the same entries.",
    )],
    request: None,
    reply: Reply::json::<NodeStatus>("The node's status."),
    errors: &[REPLICA_ERRORS],
    run: |call| Box::pin(state(&call).status(call)),
};

const CLUSTER: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "cluster",
    summary: "List the cluster members and their replication progress",
    access: Access::Scope(Scope::STATUS_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[],
    request: None,
    reply: Reply::json::<ClusterReply>(
        "The members known to this node. Only the leader reports replication progress.",
    ),
    errors: &[REPLICA_ERRORS],
    run: |call| Box::pin(state(&call).cluster(call)),
};

const OVERVIEW: Operation = Operation {
    id: "clusterOverview",
    summary: "Show the health, replication lag, recent load and events of all members",
    parameters: &[Parameter::query(
        "period",
        Kind::Choice(&["5m", "1h"]),
        "The time that `history` covers. The default is `5m`.",
    )],
    reply: Reply::json::<Overview>(
        "The overview. Any member can provide it, also without a quorum.",
    ),
    run: |call| Box::pin(state(&call).overview(call)),
    ..CLUSTER
};

/// The response to an accepted membership change, which proceeds asynchronously.
const ACCEPTED: Reply = Reply {
    status: 202,
    about: "The change is accepted and proceeds in steps, even across leader changes. `changing` is true until it completes.",
    content: Content::Json(schema_of::<ClusterReply>()),
    headers: &[],
    caching: Caching::No,
};

const ADD_MEMBER: Operation = Operation {
    method: Method::POST,
    head: Head::No,
    id: "addMember",
    summary: "Add or replace a member, or update its address",
    access: Access::Scope(Scope::ADMIN),
    effect: Effect::Change,
    types: None,
    parameters: &[],
    request: Some(RequestBody {
        content: Content::Json(schema_of::<MemberRequest>()),
        limit: BodyLimit::Body,
        about: "The node ID and its peer address.",
    }),
    reply: ACCEPTED,
    errors: &[
        REPLICA_ERRORS,
        &[P::NotFound, P::WrongStatus, P::QuotaReached],
    ],
    run: |call| Box::pin(state(&call).add_member(call)),
};

const REMOVE_MEMBER: Operation = Operation {
    method: Method::DELETE,
    head: Head::No,
    id: "removeMember",
    summary: "Remove a member",
    access: Access::Scope(Scope::ADMIN),
    effect: Effect::Change,
    types: None,
    parameters: &[],
    request: None,
    reply: ACCEPTED,
    errors: &[REPLICA_ERRORS, &[P::NotFound, P::WrongStatus]],
    run: |call| Box::pin(state(&call).remove_member(call)),
};

const TRANSFER: Operation = Operation {
    method: Method::POST,
    head: Head::No,
    id: "transferLeadership",
    summary: "Transfer leadership",
    access: Access::Scope(Scope::ADMIN),
    effect: Effect::Change,
    types: None,
    parameters: &[],
    request: Some(RequestBody {
        content: Content::Json(schema_of::<TransferRequest>()),
        limit: BodyLimit::Body,
        about: "The node to transfer leadership to.",
    }),
    reply: Reply {
        status: 202,
        about: "The transfer was requested for all Raft groups. Check the status to see whether it succeeded.",
        content: Content::Json(schema_of::<TransferRequest>()),
        headers: &[],
        caching: Caching::No,
    },
    errors: &[REPLICA_ERRORS],
    run: |call| Box::pin(state(&call).transfer(call)),
};

const BACKUP: Operation = Operation {
    method: Method::GET,
    head: Head::No,
    id: "backup",
    summary: "Download a backup of the data of all services",
    access: Access::Scope(Scope::ADMIN),
    effect: Effect::Read,
    types: None,
    parameters: &[
        Parameter::CONSISTENCY,
        Parameter::query("blobs", Kind::Switch, "Include this node's blobs."),
    ],
    request: None,
    reply: Reply::text("application/octet-stream", "The file for `engine restore`."),
    errors: &[REPLICA_ERRORS, &[P::NotFound]],
    run: |call| Box::pin(state(&call).backup(call)),
};

const HEALTH: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "health",
    summary: "Check that the process is running and its storage works",
    access: Access::Probe,
    effect: Effect::Read,
    types: None,
    parameters: &[],
    request: None,
    reply: Reply::text("text/plain", "The node is healthy."),
    errors: &[&[P::Unavailable]],
    run: |call| Box::pin(std::future::ready(state(&call).health())),
};

const READY: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "ready",
    summary: "Check that the node can serve a linearizable read",
    access: Access::Probe,
    effect: Effect::Read,
    types: None,
    parameters: &[
        Parameter::query(
            "service",
            Kind::Text,
            "Checks only this service. `clocks` and `documents` stay ready without a quorum.",
        ),
        Parameter::query(
            "exclude",
            Kind::Text,
            "As in etcd, `linearizable_read` skips the checks that need a quorum.",
        ),
    ],
    request: None,
    reply: Reply::text("text/plain", "The node is ready."),
    errors: &[REPLICA_ERRORS],
    run: |call| Box::pin(state(&call).ready(call.head.uri.query())),
};

const METRICS: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "metrics",
    summary: "Get metrics in the Prometheus text format",
    access: Access::Scope(Scope::STATUS_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[],
    request: None,
    reply: Reply::text("text/plain", "The metrics."),
    errors: &[],
    run: |call| Box::pin(state(&call).metrics_page()),
};

const OPENAPI: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "openapi",
    summary: "Get this OpenAPI document",
    access: Access::Open,
    effect: Effect::Read,
    types: None,
    parameters: &[],
    request: None,
    reply: Reply::json::<OpenApi>("An OpenAPI 3.1 document."),
    errors: &[],
    run: |call| Box::pin(std::future::ready(Ok(state(&call).openapi_document()))),
};
