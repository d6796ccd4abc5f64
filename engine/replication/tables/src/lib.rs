//! Services that keep their state in SQL tables, driven by a replicated log.
//!
//! A [`TableService`] consists of a schema, a command type, and a function that applies a command to the tables. [`Tables`]
//! stores the tables of several services in one SQLite database and is the
//! [`DiskMachine`](holdfast_replica::DiskMachine) of a replica. It applies each batch of commands in one transaction,
//! together with the applied index. [`TablesHandle`] proposes commands and reads tables. A service requests external
//! effects by writing to the *outbox*. A [`Pool`] on the leader performs them under a lease and proposes the results.
//! Each effect is performed at least once, and its result is applied exactly once.
//!
//! This crate is not an ORM. Services write SQL as static strings.

mod apply;
mod call;
mod change;
mod deferred;
mod handle;
pub mod interlock;
pub mod merge;
mod monitor;
mod outbox;
mod pool;
mod records;
pub mod rejection;
mod service;
mod services;
mod sql;
mod tables;
mod variant;
mod watches;
mod witness;

pub use call::{Batch, Caller, End, Idempotency};
pub use change::Change;
pub use deferred::OUTBOX;
pub use handle::{AskVersion, CallError, Proposed, TablesHandle};
pub use holdfast_sqlite::{
    Error as DatabaseError, Migration, Schema,
    rusqlite::{Row, params},
    verify as verify_database,
};
pub use outbox::{Effect, MAX_ATTEMPTS};
pub use pool::{OutboxBounds, Performer, Pool, PoolSettings};
pub use records::{AuditEntry, DeadLetter, MAX_RECORDS, audit_entries, dead_letters};
pub use service::{ApplyError, TableService};
pub use services::Services;
pub use sql::{Reader, SqlError};
pub use tables::{Tables, TablesOptions};
pub use watches::ServiceWatches;
pub use witness::{When, Witness};
