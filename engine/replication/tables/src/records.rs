//! Queries on the tables shared by all services: the audit log and the dead letters.

use crate::{Reader, SqlError};
use bytes::Bytes;
use holdfast_raft::Index;
use holdfast_sqlite::rusqlite::params;

/// Maximum number of records per read. It is one more than a page, so that the caller can detect whether another page
/// follows.
pub const MAX_RECORDS: usize = 1_001;

/// An audit log entry: a change that a client requested successfully.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditEntry {
    /// The entry's id, which increases along the log.
    pub id: i64,
    /// The command's log index.
    pub index: Index,
    /// The time of the proposal, in nanoseconds since the epoch.
    pub time: u64,
    /// The client that requested the change.
    pub actor: String,
    /// The service that made the change.
    pub service: String,
    /// The operation's name in the API.
    pub operation: String,
    /// The changed resource.
    pub resource: String,
    /// The outcome of the operation.
    pub outcome: String,
}

/// Returns the audit log entries with ids below `before`, newest first.
pub fn audit_entries(
    reader: Reader<'_>,
    before: Option<i64>,
    limit: usize,
) -> Result<Vec<AuditEntry>, SqlError> {
    reader.all(
        "SELECT id, log_index, time, actor, service, operation, resource, outcome
         FROM audit WHERE id < ?1 ORDER BY id DESC LIMIT ?2",
        params![before.unwrap_or(i64::MAX), limit.min(MAX_RECORDS) as i64],
        |row| {
            Ok(AuditEntry {
                id: row.get(0)?,
                index: row.get::<_, i64>(1)?.cast_unsigned(),
                time: row.get::<_, i64>(2)?.cast_unsigned(),
                actor: row.get(3)?,
                service: row.get(4)?,
                operation: row.get(5)?,
                resource: row.get(6)?,
                outcome: row.get(7)?,
            })
        },
    )
}

/// An outbox row that failed permanently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    /// The row's id.
    pub id: i64,
    /// The service that enqueued the row.
    pub service: String,
    /// The row's lane.
    pub lane: String,
    /// The payload that the service enqueued.
    pub payload: Bytes,
    /// The number of attempts made.
    pub attempts: u32,
    /// The reason for the failure.
    pub reason: String,
    /// The time of the final failure, in nanoseconds since the epoch.
    pub died: u64,
}

/// Returns the dead letters of all services with ids below `before`, newest first.
pub fn dead_letters(
    reader: Reader<'_>,
    before: Option<i64>,
    limit: usize,
) -> Result<Vec<DeadLetter>, SqlError> {
    reader.all(
        "SELECT id, service, lane, payload, attempts, reason, died
         FROM dead_letters WHERE id < ?1 ORDER BY id DESC LIMIT ?2",
        params![before.unwrap_or(i64::MAX), limit.min(MAX_RECORDS) as i64],
        |row| {
            Ok(DeadLetter {
                id: row.get(0)?,
                service: row.get(1)?,
                lane: row.get(2)?,
                payload: Bytes::from(row.get::<_, Vec<u8>>(3)?),
                attempts: row.get(4)?,
                reason: row.get(5)?,
                died: row.get::<_, i64>(6)?.cast_unsigned(),
            })
        },
    )
}
