//! A replicated column store that the clients of PostgreSQL and ClickHouse use.
//!
//! - [`Tables`] is the disk machine of a Raft group of its own. The log has transactions and the files of large inserts.
//! - [`Columns`] is what all faces share on a node. Each connection or request has a session, which runs statements on a snapshot and
//!   commits their changes as one command.
//! - The faces are [`api`], [`postgres`] and [`clickhouse`]. [`delta`] writes the log of a table that other engines read.
//!
//! SQL is in the crate `holdfast-sql`, and the tables are in `holdfast-columnar`.

mod answer;
pub mod api;
mod catalog;
pub mod clickhouse;
mod compat;
mod config;
pub mod delta;
mod handle;
mod input;
mod inside;
mod job;
mod launch;
mod machine;
mod maintenance;
mod output;
pub mod postgres;
mod session;
mod spool;

pub use config::ColumnsSection;
pub use handle::{Columns, ColumnsOptions, OwnTable, Page};
pub use holdfast_columnar as columnar;
pub use holdfast_columnar::sql;
pub use input::file;
pub use launch::MANIFEST;
pub use machine::{Due, Tables};
pub use output::FileEncoder;
