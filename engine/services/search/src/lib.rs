//! Replicated full-text search that Elasticsearch's clients use.
//!
//! - [`Indexes`] is the disk machine of a Raft group of its own. The log has documents, and each replica indexes and merges by itself.
//! - [`api`] has the REST operations and Elasticsearch's, which reach the indexes by a [`SearchHandle`].
//! - [`import`] reads documents from files as people save them.
//!
//! The index is in the crate `holdfast-fulltext`, and the query syntax in `holdfast-lucene`.

pub mod api;
mod compat;
mod config;
mod define;
mod elastic;
mod handle;
pub mod import;
mod launch;
mod machine;
mod maintenance;

pub use compat::*;
pub use config::SearchSection;
pub use handle::{SearchHandle, SearchLimits};
pub use holdfast_api::GroupCreator;
pub use holdfast_fulltext as fulltext;
pub use launch::MANIFEST;
pub use machine::{Indexes, IndexesOptions};
pub use maintenance::{Due, keep_up};
