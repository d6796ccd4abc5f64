//! Feature flags for every client: sets of flags with their versions, and who gets what.
//!
//! The cluster keeps the definitions ([`Flags`]) and what is proposed ([`Drafts`]) in tables. Each node evaluates them from
//! memory ([`LiveFlags`]), and does not answer if it may have missed a change for too long. [`api`] has the operations, [`ofrep`]
//! OpenFeature's protocol for remote evaluation, [`grpc`] the services of flagd, and [`libraries`] what the client libraries of
//! Unleash and GrowthBook ask for.

pub mod api;
mod audience;
mod compat;
mod drafts;
pub mod grpc;
pub mod holds;
pub mod libraries;
mod live;
mod mutant;
pub mod ofrep;
mod service;

pub use compat::*;
pub use drafts::{Drafts, MAX_DRAFTS};
pub use live::{FRESH, LiveFlags, LiveSet, Sets, Witness};
pub use mutant::Mutant;
pub use service::{Command, DEFAULT_SET, Flags, FlagsError, MAX_SETS, MAX_VERSIONS};
