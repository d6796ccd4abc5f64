//! Versioned tables stored in Parquet files.
//!
//! - A [`Store`] applies [`Command`]s and persists the result in segments. Its [`Catalog`] is a value: a copy is a
//!   cheap, immutable snapshot that keeps its files on disk.
//! - A [`Draft`] collects the steps of a transaction on such a snapshot, and a [`Packer`] encodes large inserts as
//!   files for it.
//! - Each row has a permanent, sequential id. A version consists of the rows below some id, minus those deleted up to
//!   that version. Each replica can therefore [`Merge`] its files independently.
//!
//! This crate's `README.md` describes the file format.

mod arrow;
mod catalog;
mod command;
mod details;
pub mod differences;
mod draft;
mod error;
mod exchange;
mod file;
mod fingerprints;
mod ids;
mod keys;
mod merge;
mod nested;
mod packer;
pub mod statement_memory;
mod store;
mod table;
mod temporary;
mod unique;
mod view;

pub use catalog::Catalog;
pub use command::{Command, Done, Inserted, Key, Seen, Step, Transaction};
pub use details::{ColumnDetails, Details, Sequence, Source, UniqueKey, ViewDefinition};
pub use draft::Draft;
pub use exchange::{Batches, Exchange, Exporter, Nested, import, import_parquet};
pub use file::{DiskFiles, File};
pub use ids::Ids;
pub use keys::KeyWindow;
pub use merge::{Merge, MergePolicy, Merged};
pub use packer::Packer;
pub use store::{Sizes, Store, StoreOptions};
pub use table::{Column, Schema, Table, Version};
pub use temporary::Temporary;
