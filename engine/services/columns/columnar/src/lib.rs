//! Tables in Parquet files, with versions.
//!
//! - A [`Store`] applies [`Command`]s and keeps the result in segments. Its [`Catalog`] is a value: a copy costs nothing, never changes,
//!   and keeps its files on the disk.
//! - A [`Draft`] gathers the steps of a transaction on such a copy, and a [`Packer`] turns many rows into files for it.
//! - Each row has a number that never changes. A version is the rows below some number, less those deleted until then. So every
//!   replica can [`Merge`] its files when it likes.
//!
//! `README.md` beside this crate describes the files.

mod arrow;
mod catalog;
mod command;
mod differences;
mod draft;
mod exchange;
mod file;
mod ids;
mod merge;
mod mutant;
mod nested;
mod packer;
mod store;
mod table;
mod view;

pub use catalog::Catalog;
pub use command::{Command, Done, Inserted, Key, Seen, Step, Transaction};
pub use draft::Draft;
pub use exchange::{Batches, Exchange, Exporter, Nested, import, import_parquet};
pub use file::{DiskFiles, File};
pub use holdfast_sql as sql;
pub use ids::Ids;
pub use merge::{Merge, Merged, Urge};
pub use mutant::Mutant;
pub use packer::Packer;
pub use store::{Sizes, Store, StoreOptions};
pub use table::{Column, Schema, Table, Version};
