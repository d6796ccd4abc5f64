//! The feature flag service: versioned flag sets and their evaluation.
//!
//! The cluster stores definitions ([`Flags`]) and proposals ([`Drafts`]) in tables. Each node evaluates flags from
//! memory ([`LiveFlags`]), and rejects requests if its copy may be too stale. [`api`] has the operations, [`ofrep`] the
//! OpenFeature Remote Evaluation Protocol, [`grpc`] flagd's services, and [`libraries`] the endpoints for Unleash and
//! GrowthBook client libraries.

pub mod api;
mod connect;
mod events;
mod export;
pub mod grpc;
pub mod libraries;
mod live;
pub mod ofrep;
mod scopes;
mod subscribers;
mod usage;

pub use definitions::MAX_SETS;
pub use drafts::{Drafts, MAX_DRAFTS};
pub use error::FlagsError;
pub use live::{FRESH, LiveFlags, LiveSet, Sets, Witness};
pub use service::{Command, DEFAULT_SET, Flags, MAX_VERSIONS};

use holdfast_flags_state::{definitions, drafts, error, service, usage_tables};
