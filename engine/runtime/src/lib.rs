//! Starts a node with a list of services. It names none but the key-value store and API keys, so a program links only the
//! services that it lists. `holdfast-node` lists them all; a scenario lists those that it tests.
//!
//! A [`NodeConfig`] has the sections that every node has, and its [`Services`]. [`Node`] runs it on a
//! [`Host`](holdfast_host::Host). Programs that embed a whole node use `holdfast-node`.
//!
//! # Examples
//!
//! Start a single node with only the key-value store, and write a key through its replica:
//!
//! ```no_run
//! use holdfast_kv_core::{KvCommand, Put};
//! use holdfast_replica::Consistency;
//! use holdfast_runtime::{Node, NodeConfig};
//! use std::{error::Error, time::Duration};
//!
//! async fn store_greeting(host: holdfast_host::Host) -> Result<(), Box<dyn Error>> {
//!     let node = Node::launch(host, NodeConfig::default()).await?;
//!
//!     let put = Put { key: "greeting".into(), value: "hello".into(), return_previous: false };
//!     node.replica().propose(None, KvCommand::Put(put).encode()).await?;
//!     let store = node.replica().read(Consistency::Linearizable).await?;
//!     assert_eq!(store.get(b"greeting").unwrap().value, "hello");
//!
//!     node.shutdown(Duration::from_secs(5)).await;
//!     Ok(())
//! }
//! ```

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
pub use hooks::Hooks;
pub use keys::ApiKeys;
pub use node::Node;
pub use services::{Launchers, Members, ServiceList, Services};
pub use supervision::supervised;
