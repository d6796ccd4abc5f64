//! Serves machine-learning models.
//!
//! - [`Models`](holdfast_models_state::apply::Models) is a table service in its own Raft group. It stores files, versions, routes and the prediction log.
//! - A [`Server`] on each node keeps the routed versions in memory, and serves requests without contacting other nodes.
//!   Each version has its own queue, so a batch never mixes versions.
//! - [`api`] has the model repository operations and the Open Inference Protocol.
//!
//! Versions are immutable and their numbers are never reused, so a model name and a version number identify what
//! computed a response.

mod admit;
pub mod api;
mod cache;
mod config;
mod embed;
mod entry;
pub mod inputs;
pub mod insight;
mod journal;
mod launch;
mod lifecycle;
mod names;
mod oip;
pub mod queue;
mod runner;
mod runtimes;
mod server;
mod store;
mod tail;
mod tally;
mod trial;
mod upload;
mod watch;

pub use config::ModelsConfig;
pub use launch::MANIFEST;
pub use oip::{read_triton_config, with_grpc};
pub use server::Server;
pub use tally::VersionStats;
pub use watch::{Drift, Prediction, Repeated, Shadowing};

use std::sync::{Mutex, MutexGuard};

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("a panic stops the node")
}
