//! Starts a node with a list of services. It names none but the key-value store and API keys, so a program links only the
//! services that it lists. `holdfast-node` lists them all; a scenario lists those that it tests.
//!
//! A [`NodeConfig`] has the sections that every node has, and its [`Services`]. [`Node`] runs it on a
//! [`Host`](holdfast_host::Host). This crate is the engine's wiring, not a stable interface: other programs use
//! `holdfast-node`.
//!
//! ```no_run
//! use holdfast_runtime::{Hooks, LaunchFailure, Node, NodeConfig};
//!
//! async fn serve_keys(host: holdfast_host::Host) -> Result<String, LaunchFailure> {
//!     let mut config = NodeConfig::default();
//!     config.node.data = "/var/lib/holdfast".into();
//!
//!     let node = Node::launch(host, config, Hooks::default()).await?;
//!     Ok(node.failed().await)
//! }
//! ```
#![doc(hidden)]

mod api;
pub mod catalog;
mod config;
mod error;
mod hooks;
mod keys;
mod node;
mod services;
pub mod setup;
mod supervision;

pub use api::Api;
pub use config::NodeConfig;
pub use error::LaunchFailure;
pub use holdfast_cluster::{Catalog, config::Config as BaseConfig};
pub use hooks::Hooks;
pub use keys::ApiKeys;
pub use node::Node;
pub use services::{Launchers, Members, ServiceList, Services};
pub use supervision::supervised;
