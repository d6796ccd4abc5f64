//! SQLite on a [`Disk`](holdfast_host::Disk).
//!
//! A [`Database`] is unmodified SQLite on a custom VFS. Files, time and randomness come from the Host, so production
//! and simulation write the same bytes. There is only one mode: a single exclusive connection per database, a
//! write-ahead log, and a sync on every commit. Like every core component, it holds no I/O handles: the disk and time
//! are passed to each call. Every page that SQLite reads is verified against a checksum.
//!
//! The main types are [`Database`] and [`Migration`]. This crate is not a connection pool or an ORM, and contains no
//! application SQL: each service owns its tables and statements.

mod checksums;
mod database;
mod hash;
mod health;
mod migrate;
mod vfs;
mod wal;

pub use checksums::PageChecksums;
pub use database::{Database, Error, Options, verify};
pub use migrate::{Migration, Schema, TEMPORARY_MIGRATION};
/// The underlying library.
pub use rusqlite;
pub use vfs::forget_randomness;
