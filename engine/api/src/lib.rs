//! The interface between services and their clients.
//!
//! [`Server`] serves HTTP on a [`Host`](holdfast_host::Host), and [`Dispatcher`] finds and runs the operation. A
//! service declares each operation once, with [`operations!`]; the route, OpenAPI entry, scope, audit entry and client
//! call are derived from the declaration. All services share these conventions: errors are [`Problem`] documents (RFC
//! 9457), lists are [paginated](page), an [`Idempotency-Key`](idempotency) identifies a retry, an
//! [entity tag](conditional) identifies a version, and [`Scope`]s control access.

pub mod auth;
pub mod budget;
pub mod client;
mod observability;
mod operation;
mod protocol;
mod server;
mod service;

pub use observability::{admin_trail, audit, metrics, telemetry};
pub use operation::{backend, call, openapi, show, table, typed};
pub use protocol::{conditional, idempotency, page, session};
pub use server::{events, grpc, rate};
pub use service::{launch, lifecycle, records};

pub use auth::scope::{Grant, Grants, Scope, UnknownScope};
pub use operation::{
    backend::{Backend, Limits, Parts},
    begin::Begin,
    dispatcher::Dispatcher,
    router::Router,
    table::PathValues,
    typed::{HandlerFuture, HandlerResult, RequestContext, Typed, TypedResponse},
};
pub use protocol::{
    consistency::Consistency,
    problem::{Document, Problem, ProblemKind},
    query::{Query, percent_decode, percent_encode},
    range::ByteRange,
    request_id::{REQUEST_ID_HEADER, RequestIds},
    time::{http_date, parse_rfc3339, rfc3339},
    value::Value,
};
pub use server::{
    HttpLimits, Server, ServerStats,
    allowed_hosts::AllowedHosts,
    body::{BrokenOff, ReplyBody, Talk},
    handler::Handler,
    listeners::{Listener, Listeners},
    origin::Origins,
    peer_tls::{PeerNetwork, PlainPeers},
    socket::{
        Socket,
        upgrade::{SocketAuthentication, is_requested as wants_socket},
    },
    tls::{Acceptor, ClientName, TlsAcceptor, TlsConnector},
    upload::Upload,
};
pub use service::{
    config_error::ConfigError,
    disk_group::DiskGroup,
    late_group::{GroupCreator, LateGroup},
};
