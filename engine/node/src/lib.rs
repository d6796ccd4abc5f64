//! The node, which assembles the services into a server.
//!
//! [`Node`] combines a data directory, a replica of the key-value store and an HTTP API. The `engine` binary runs one
//! node on an operating system; the simulator runs many in a simulated world. [`holdfast_client`] is the API's client,
//! and `/openapi.json` describes the API.
//!
//! # Examples
//!
//! Run a single node inside a program, and write a key through its API:
//!
//! ```no_run
//! use holdfast_client::{Client, ClientConfig, Condition, wire::Consistency};
//! use holdfast_host::tokio_host;
//! use holdfast_node::{Node, config::EngineConfig};
//! use std::{error::Error, time::Duration};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn Error>> {
//!     let host = tokio_host::host(".".into(), tokio::runtime::Handle::current());
//!     let node = Node::launch(host.clone(), EngineConfig::default()).await?;
//!
//!     let client = Client::new(&host, ClientConfig::new(vec![node.address().to_string()]));
//!     let written = client.put(b"greeting", "hello", Condition::None).await?;
//!     let reply = client.get(b"greeting", None, Consistency::Linearizable).await?;
//!     assert_eq!(reply.unwrap().pair.mod_revision, written.revision);
//!
//!     node.shutdown(Duration::from_secs(5)).await;
//!     Ok(())
//! }
//! ```
//!
//! A long-running program must also poll [`Node::tend`], and stop when [`Node::failed`] completes.
//!
//! # Running one
//! ```text
//! engine serve                                   a single node: data in ./holdfast-data, clients on 127.0.0.1:7480
//! engine serve --config node.toml                see `config` for the file format
//! engine kv put greeting hello
//! curl http://127.0.0.1:7480/v1/kv/keys/greeting
//! engine status --endpoint 127.0.0.1:7480        role, term, commit and applied index; --digest compares replicas
//! ```
//! For a three-node cluster, give each node a file like this, with its own `id` and addresses:
//! ```toml
//! [node]
//! id = 1
//! data = "/var/lib/holdfast"
//! listen = "10.0.0.1:7480"
//! peer_listen = "10.0.0.1:7481"
//!
//! [peer_tls]
//! cluster_key = "/etc/holdfast/cluster.key"      # `engine cluster key FILE` creates it; the same on all members
//!
//! [cluster]
//! name = "demo"
//!
//! [cluster.peers]
//! 1 = "10.0.0.1:7481"
//! 2 = "10.0.0.2:7481"
//! 3 = "10.0.0.3:7481"
//!
//! [auth]
//! mode = "keys"              # authenticate clients; `engine keys new --scope ...` prints a key and these lines
//!
//! [[auth.keys]]
//! id = "..."
//! hash = "sha256:..."
//! scopes = ["*"]
//! ```
//! The key in the configuration is used to create all other keys, which are stored in the cluster and accepted by every
//! node:
//! ```text
//! engine keys create --scope kv:read --name ci   with the first key in HOLDFAST_API_KEY; prints a key, once
//! engine keys list                               see also `keys show` and `keys revoke`
//! ```
//! Listening on a non-loopback address without the cluster key or API keys is rejected, unless `insecure = true` is
//! set.
//!
//! # Starting and stopping
//! At startup, the node locks the data directory, binds the client address, recovers the log and snapshots, and joins
//! the cluster. Only one process can use a directory, and a directory that belongs to another cluster, other members or
//! another node is rejected. Corruption in fsynced records is reported as an error that identifies them, and nothing is
//! deleted. `/healthz` reports whether the node's storage works, and `/readyz` whether it can serve a linearizable
//! read.
//!
//! SIGTERM and SIGINT start a graceful shutdown. `/readyz` returns 503 and watches end with a closing message. After
//! `node.lame_duck`, no new connections are accepted, and requests in flight have up to `--drain` to finish. A leader
//! transfers leadership and waits for its successor. Then the log is fsynced and the process exits with code 0. A
//! second signal ends it immediately. Killing it at any moment loses no acknowledged write. If storage fails
//! permanently, the node exits with code 1 rather than risk returning wrong data.

mod advice;
pub mod backup;
mod bridges;
pub mod config;
#[cfg(feature = "links")]
mod embedded;
#[cfg(feature = "kv")]
pub mod etcd_flags;
pub mod joining;
mod services;

pub use advice::{advice, advice_on_storage};
#[cfg(feature = "links")]
pub use embedded::Embedded;
#[cfg(feature = "crawl")]
pub use embedded::LoneCrawler;
pub use holdfast_runtime::Node;
pub use services::{CATALOG, OFFERED, supervised};
