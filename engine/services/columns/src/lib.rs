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
mod config;
mod error;
mod handle;
mod in_process;
pub mod inline;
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
pub use input::file;
pub use launch::MANIFEST;
pub use machine::{Due, Tables};
pub use output::FileEncoder;
pub use publish::PublishLauncher;
pub use publish::PublishSection;
