//! A harness for scenarios of replicated services. It checks the invariants common to all services; the scenario
//! provides the configuration, the clients and its own checks.
//!
//! - [`observer`] records a replica's actions for the timeline, and reports leaders to an [`Onlooker`];
//! - [`Replicas`] compares the tables of all nodes at every entry of the log, and the audit log with the acknowledged
//!   changes.

mod history;
mod observer;
mod replicas;

pub use observer::{Onlooker, observer, role_name};
pub use replicas::{Look, Replicas};
