//! Serves machine-learning models.
//!
//! - [`Models`] is a table service in its own Raft group. It stores files, versions, routes and the prediction log.
//! - A [`Server`] on each node keeps the routed versions in memory, and serves requests without contacting other nodes.
//!   Each version has its own queue, so a batch never mixes versions.
//! - [`api`] has the model repository operations and the Open Inference Protocol.
//!
//! Versions are immutable and their numbers are never reused, so a model name and a version number identify what
//! computed a response.

mod admit;
pub mod api;
mod cache;
mod compat;
mod config;
mod embed;
mod entry;
mod inputs;
mod journal;
mod launch;
mod lifecycle;
mod names;
mod oip;
mod queue;
mod runner;
mod runtimes;
mod server;
mod store;
mod tail;
mod tally;
mod trial;
mod upload;
mod watch;

pub use apply::Models;
pub use cache::SwitchMutant;
pub use compat::*;
pub use config::ModelsConfig;
pub use launch::MANIFEST;
pub use mutant::Mutant;
pub use oip::with_grpc;
pub use record::{Blob, Changed, Model, Role, Share, Tuning, Version};
pub use server::Server;
pub use tally::VersionStats;
pub use watch::{Drift, Prediction, Repeated, Shadowing};

use holdfast_models_state::{apply, mutant, record};

use std::sync::{Mutex, MutexGuard};

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("a panic stops the node")
}
