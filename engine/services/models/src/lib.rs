//! Serves machine-learning models.
//!
//! - [`Models`] is a service of tables, in a Raft group of its own: files, versions, routes, and the log of predictions.
//! - A [`Server`] on each node keeps the routed versions in memory, and answers without asking other nodes. Each version has a
//!   queue of its own, so a batch never mixes versions.
//! - [`api`] has the operations of the repository, and the Open Inference Protocol beside them.
//!
//! A version never changes, and its number is never given again. So a model's name and a number say what has computed a reply.

mod admit;
pub mod api;
mod apply;
mod cache;
mod compat;
mod config;
mod entry;
mod journal;
mod launch;
mod lifecycle;
mod mutant;
mod oip;
mod queue;
mod record;
mod runner;
mod server;
mod store;
mod tally;
mod trial;
mod watch;

pub use apply::Models;
pub use config::ModelsSection;
pub use launch::MANIFEST;
pub use mutant::Mutant;
pub use oip::with_grpc;
pub use record::{Blob, Changed, Model, Role, Share, Tuning, Version};
pub use server::{Server, Settings};
pub use tally::VersionStats;
pub use watch::{Drift, Prediction, Repeated, Shadowing};

use std::sync::{Mutex, MutexGuard};

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("a panic stops the node")
}
