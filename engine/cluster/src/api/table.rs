//! What a node tells of itself, and takes from its operators.

use super::state;
use crate::{
    api::console,
    wire::{
        NodeStatus, TransferRequest,
        cluster::{ClusterReply, MemberRequest},
    },
};
use holdfast_api::{
    ProblemKind as P, Scope,
    launch::Manifest,
    openapi::OpenApi,
    table::{
        Access, BodyLimit, Caching, Content, Effect, Head, Kind, Operation, Parameter, Path, Place,
        Reply, RequestBody, Service, schema_of,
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
pub static SERVICE: Service = Service {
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
                place: Place::Path,
                kind: Kind::Number,
                about: "The node's number.",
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
    ..Service::BARE
};

/// Why the replica may say nothing.
const MUTE: &[P] = &[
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
    summary: "How the node and its replica are",
    access: Access::Scope(Scope::STATUS_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[Parameter::query(
        "digest",
        Kind::Switch,
        "Include a hash over the replicated state: replicas that applied the same entries have the same.",
    )],
    request: None,
    reply: Reply::json::<NodeStatus>("What the node says of itself."),
    refusals: &[MUTE],
    run: |call| Box::pin(state(&call).status(call)),
};

const CLUSTER: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "cluster",
    summary: "Who belongs to the cluster, and how far each has the log",
    access: Access::Scope(Scope::STATUS_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[],
    request: None,
    reply: Reply::json::<ClusterReply>(
        "The members as the node knows them; how far they are the leader alone knows.",
    ),
    refusals: &[MUTE],
    run: |call| Box::pin(state(&call).cluster(call)),
};

/// The change was accepted, and happens step by step.
const ACCEPTED: Reply = Reply {
    status: 202,
    about: "It is accepted, and happens step by step, whoever leads; `changing` tells until when.",
    content: Content::Json(schema_of::<ClusterReply>()),
    headers: &[],
    caching: Caching::No,
};

const ADD_MEMBER: Operation = Operation {
    method: Method::POST,
    head: Head::No,
    id: "addMember",
    summary: "Add a member, replace one, or say where one has moved to",
    access: Access::Scope(Scope::ADMIN),
    effect: Effect::Change,
    types: None,
    parameters: &[],
    request: Some(RequestBody {
        content: Content::Json(schema_of::<MemberRequest>()),
        limit: BodyLimit::Body,
        about: "Who, and where it is.",
    }),
    reply: ACCEPTED,
    refusals: &[MUTE, &[P::NotFound, P::WrongStatus, P::QuotaReached]],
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
    refusals: &[MUTE, &[P::NotFound, P::WrongStatus]],
    run: |call| Box::pin(state(&call).remove_member(call)),
};

const TRANSFER: Operation = Operation {
    method: Method::POST,
    head: Head::No,
    id: "transferLeadership",
    summary: "Ask the leader to hand its office over",
    access: Access::Scope(Scope::ADMIN),
    effect: Effect::Change,
    types: None,
    parameters: &[],
    request: Some(RequestBody {
        content: Content::Json(schema_of::<TransferRequest>()),
        limit: BodyLimit::Body,
        about: "To whom.",
    }),
    reply: Reply {
        status: 202,
        about: "It was asked for; the status tells whether it happened.",
        content: Content::Json(schema_of::<TransferRequest>()),
        headers: &[],
        caching: Caching::No,
    },
    refusals: &[MUTE],
    run: |call| Box::pin(state(&call).transfer(call)),
};

const BACKUP: Operation = Operation {
    method: Method::GET,
    head: Head::No,
    id: "backup",
    summary: "A backup of the data of all services",
    access: Access::Scope(Scope::ADMIN),
    effect: Effect::Read,
    types: None,
    parameters: &[
        Parameter::CONSISTENCY,
        Parameter::query("blobs", Kind::Switch, "Include this node's blobs."),
    ],
    request: None,
    reply: Reply::text("application/octet-stream", "The file for `engine restore`."),
    refusals: &[MUTE, &[P::NotFound]],
    run: |call| Box::pin(state(&call).backup(call)),
};

const HEALTH: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "health",
    summary: "Whether the process lives and its storage works",
    access: Access::Probe,
    effect: Effect::Read,
    types: None,
    parameters: &[],
    request: None,
    reply: Reply::text("text/plain", "It does."),
    refusals: &[&[P::Unavailable]],
    run: |call| Box::pin(std::future::ready(state(&call).health())),
};

const READY: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "ready",
    summary: "Whether a linearizable read is served now",
    access: Access::Probe,
    effect: Effect::Read,
    types: None,
    parameters: &[],
    request: None,
    reply: Reply::text("text/plain", "It is."),
    refusals: &[MUTE],
    run: |call| Box::pin(state(&call).ready()),
};

const METRICS: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "metrics",
    summary: "Counters, gauges and histograms in Prometheus' text format",
    access: Access::Scope(Scope::STATUS_READ),
    effect: Effect::Read,
    types: None,
    parameters: &[],
    request: None,
    reply: Reply::text("text/plain", "The metrics."),
    refusals: &[],
    run: |call| Box::pin(state(&call).metrics_page()),
};

const OPENAPI: Operation = Operation {
    method: Method::GET,
    head: Head::AsGet,
    id: "openapi",
    summary: "This document",
    access: Access::Open,
    effect: Effect::Read,
    types: None,
    parameters: &[],
    request: None,
    reply: Reply::json::<OpenApi>("An OpenAPI 3.1 document."),
    refusals: &[],
    run: |call| Box::pin(std::future::ready(Ok(state(&call).openapi_document()))),
};
