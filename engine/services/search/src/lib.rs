//! Replicated full-text search, compatible with Elasticsearch clients.
//!
//! - [`Indexes`] is the on-disk state machine of a dedicated Raft group. The log contains documents, and each replica
//!   indexes and merges independently.
//! - [`api`] has the native and Elasticsearch REST operations, which access the indexes through a [`SearchHandle`].
//! - [`import`] reads documents from user files.
//!
//! The index is in the crate `holdfast-fulltext`, and the query syntax in `holdfast-lucene`.

mod access;
pub mod api;
mod audit;
mod budget;
mod config;
mod define;
mod elastic;
mod embedder;
mod error;
mod feed;
mod handle;
pub mod import;
mod launch;
mod lifecycle;
mod listener;
mod machine;
mod maintenance;
mod scopes;
mod upgrade;

pub use config::{ElasticsearchSection, SearchSection};
pub use embedder::{Embedded, Embedder};
pub use handle::{SearchHandle, SearchLimits};
pub use launch::MANIFEST;
pub use machine::{Due, Indexes, IndexesOptions};
pub use maintenance::run_maintenance;
