//! The interface between services and their clients.
//!
//! [`Server`] serves HTTP on a [`Host`](holdfast_host::Host), and [`Dispatcher`] finds and runs the operation. A
//! service declares each operation once, with [`operations!`]; the route, OpenAPI entry, scope, audit entry and client
//! call are derived from the declaration. All services share these conventions: errors are [`Problem`] documents (RFC
//! 9457), lists are [paginated](page), an [`Idempotency-Key`](idempotency) identifies a retry, an
//! [entity tag](conditional) identifies a version, and [`Scope`]s control access.

#[doc(hidden)]
pub mod admin_trail;
mod allowed_hosts;
pub mod audit;
pub mod auth;
pub mod backend;
mod begin;
mod body;
pub mod budget;
pub mod call;
pub mod client;
mod compat;
pub mod conditional;
mod consistency;
mod declare;
mod disk_group;
mod dispatcher;
pub mod events;
pub mod grpc;
pub mod idempotency;
mod late_group;
#[doc(hidden)]
pub mod launch;
pub mod lifecycle;
mod listeners;
mod members;
pub mod metrics;
pub mod openapi;
mod origin;
pub mod page;
mod peer_tls;
mod problem;
mod query;
mod range;
pub mod rate;
pub mod records;
mod request_id;
mod router;
mod scope;
mod server;
pub mod session;
pub mod show;
mod socket;
mod streams;
pub mod table;
#[doc(hidden)]
pub mod telemetry;
pub mod time;
mod tls;
pub mod typed;
pub mod units;
mod value;

#[doc(hidden)]
pub use allowed_hosts::AllowedHosts;
pub use backend::{Backend, Limits, Parts};
pub use begin::{Begin, Planted};
pub use body::{BrokenOff, ReplyBody, Talk, Upload};
pub use compat::*;
pub use consistency::Consistency;
pub use disk_group::DiskGroup;
pub use dispatcher::Dispatcher;
pub use holdfast_http::rt::{HostExecutor, HostIo, HostTimer};
pub use holdfast_secrets::api_key::{
    ApiKey, KeyHash, KeyId, MalformedHash, MalformedId, MalformedKey,
};
pub use late_group::{GroupCreator, LateGroup};
pub use listeners::{Listener, Listeners};
pub use origin::Origins;

pub use peer_tls::{PeerNetwork, PlainPeers};
pub use problem::{Document, Problem, ProblemKind};
pub use query::{Query, percent_decode, percent_encode};
pub use range::ByteRange;
pub use request_id::{REQUEST_ID_HEADER, RequestIds};
pub use router::{PathValues, Router};
pub use scope::{Grant, Grants, Scope, UnknownScope};
pub use server::{Handler, HttpLimits, Server, ServerStats};
pub use socket::{Socket, SocketAuthentication, is_requested as wants_socket};
pub use time::{http_date, parse_rfc3339, rfc3339};
#[doc(hidden)]
pub use tls::ClientName;
pub use tls::{Acceptor, TlsAcceptor, TlsConnector, TlsError};
pub use typed::{HandlerFuture, HandlerResult, RequestContext, Typed, TypedResponse};
pub use value::Value;
