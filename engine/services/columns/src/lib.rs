//! A replicated column store for PostgreSQL and ClickHouse clients.
//!
//! - [`Tables`] is the on-disk state machine of a dedicated Raft group. The log carries transactions and the files of
//!   large inserts.
//! - [`Columns`] is the handle that all front ends on a node share. Each connection or request has a session, which
//!   runs statements on a snapshot and commits their changes as one command.
//! - The front ends are [`api`], [`postgres`] and [`clickhouse`]. [`publish`] copies tables to Delta Lake, so that
//!   other engines can read them.
//!
//! The SQL engine is in the `holdfast-sql` crate, and table storage is in `holdfast-columnar`.

mod access;
mod activity;
pub mod api;
mod catalog;
pub mod clickhouse;
mod compat;
mod config;
#[deprecated(note = "it rewrites a whole table after a deletion; use `publish`")]
pub mod delta;
mod error;
mod handle;
mod in_process;
mod input;
mod job;
mod launch;
mod machine;
mod maintenance;
mod output;
pub mod postgres;
pub mod publish;
mod query_files;
mod response;
mod session;
mod settings;
mod spool;
mod upload;

pub use config::ColumnsSection;
pub use handle::{Columns, ColumnsOptions, OwnTable, Page};
pub use holdfast_columnar as columnar;
pub use holdfast_columnar::sql;
pub use input::file;
pub use launch::MANIFEST;
pub use machine::{Due, MachineMutant, Tables};
pub use output::FileEncoder;
#[doc(hidden)]
pub use publish::PublishLauncher;
pub use publish::PublishSection;
pub use session::SessionMutant;
