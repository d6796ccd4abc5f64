//! HTTP and TLS on a [`Host`](holdfast_host::Host): runtime adapters for hyper and rustls, and a client.
//!
//! The main types are [`Client`], which rate-limits requests per origin and bounds the size of responses, and
//! [`FetchError`], which describes a failed request. [`rt`] runs hyper clients and servers on a host; [`tls`] builds
//! rustls configurations that use the host's clock.
//!
//! The client is not a browser: it runs no scripts, has no cache, and keeps cookies only for one redirect chain. It
//! does not enforce robots.txt itself, but calls a [`Gate`] before every hop.

pub mod authority;
mod body;
mod chain;
mod client;
mod coding;
mod config;
mod cookie;
mod error;
mod exchange;
pub mod grpc;
mod origin;
mod pool;
mod request;
mod response;
pub mod rt;
pub mod tls;
pub mod webhook;

pub use body::BodyPolicy;
pub use chain::{Fetched, Gate, GateError, Hop, OpenGate};
pub use client::{Client, Holdings};
pub use coding::{CodingError, Decoder};
pub use config::{Addresses, ClientConfig, ConfigError, Limits, Plain, Timeouts};
pub use cookie::{Cookie, CookieJar};
pub use error::{FetchError, Stage};
pub use origin::{Origin, Scheme};
pub use request::{Request, RequestError};
pub use response::{Head, RETRY_AFTER_LIMIT, Response, Timings, Transferred, retry_after};
