//! Commands that a replica cannot apply, because their service has panicked.
//!
//! Several services share one log and one database, so a replica must advance past such a command without losing it. It
//! stores that command and all later ones of the service, and applies them in order when the database is next opened.
//! Services that write the same tables are [coupled](crate::Services::coupled) and stop together, so the delay does not
//! change the result.

use crate::{Reader, SqlError, call::Call, services::BASE};
use holdfast_raft::Index;
use holdfast_replica::DiskCommand;
use holdfast_sqlite::{TEMPORARY_MIGRATION, rusqlite::params};

/// The name under which commands that change only the outbox are deferred. Services that use the outbox are coupled with it,
/// because its ids come from one sequence.
pub const OUTBOX: &str = "outbox";

/// Returns the service whose state a call reads or changes.
pub(crate) fn service_of(call: &Call) -> &str {
    match call {
        Call::Service(call) => &call.service,
        Call::Batch(calls) => calls.first().map_or(BASE.name, |call| &call.service),
        Call::RecordVersion(_) => BASE.name,
        Call::Acquire { service, .. }
        | Call::Renew { service, .. }
        | Call::Release { service, .. }
        | Call::Settle { service, .. } => service,
        Call::Revive { .. } | Call::Forget { .. } => OUTBOX,
    }
}

/// Stores a deferred command. Until [`finish`], builds older than data version 17 refuse to open the database, because
/// they would ignore this table.
pub(crate) fn push(reader: Reader<'_>, command: &DiskCommand) -> Result<(), SqlError> {
    reader.execute(
        "CREATE TABLE IF NOT EXISTS deferred (log_index INTEGER PRIMARY KEY, time INTEGER NOT NULL, payload BLOB NOT NULL) STRICT",
        [],
    )?;
    reader.execute(
        "INSERT OR IGNORE INTO migrations (owner, number, name, checksum) VALUES ('tables', ?1, 'deferred', 0)",
        [TEMPORARY_MIGRATION],
    )?;
    reader.execute(
        "INSERT INTO deferred (log_index, time, payload) VALUES (?1, ?2, ?3)",
        params![
            command.index.cast_signed(),
            command.time.cast_signed(),
            &command.payload[..]
        ],
    )?;
    Ok(())
}

/// Returns true if there are deferred commands.
pub(crate) fn exists(reader: Reader<'_>) -> Result<bool, SqlError> {
    reader.one(
        "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'deferred')",
        [],
        |row| row.get(0),
    )
}

/// Returns the first stored command after `index`.
pub(crate) fn next(reader: Reader<'_>, index: Index) -> Result<Option<DiskCommand>, SqlError> {
    reader.first(
        "SELECT log_index, time, payload FROM deferred WHERE log_index > ?1 ORDER BY log_index LIMIT 1",
        [index.cast_signed()],
        |row| {
            Ok(DiskCommand {
                index: row.get::<_, i64>(0)?.cast_unsigned(),
                time: row.get::<_, i64>(1)?.cast_unsigned(),
                payload: row.get::<_, Vec<u8>>(2)?.into(),
            })
        },
    )
}

/// Removes a command that has been applied.
pub(crate) fn remove(reader: Reader<'_>, index: Index) -> Result<(), SqlError> {
    let sql = "DELETE FROM deferred WHERE log_index = ?1";
    reader.execute(sql, [index.cast_signed()]).map(drop)
}

/// Finishes a replay that began at `first`. Renumbers the audit log to match a replica that deferred nothing.
pub(crate) fn finish(reader: Reader<'_>, first: Index) -> Result<(), SqlError> {
    // Ids are consecutive, and a command has at most one entry. Temporary negative ids keep the keys unique during the
    // update.
    reader.execute(
        "UPDATE audit SET id = -sorted.new_id FROM (
             SELECT id AS old_id, min(id) OVER () - 1 + row_number() OVER (ORDER BY log_index) AS new_id
             FROM audit WHERE log_index >= ?1) AS sorted
         WHERE id = sorted.old_id",
        [first.cast_signed()],
    )?;
    reader.execute("UPDATE audit SET id = -id WHERE id < 0", [])?;

    if next(reader, 0)?.is_none() {
        reader.execute("DROP TABLE deferred", [])?;
        reader.execute(
            "DELETE FROM migrations WHERE number = ?1",
            [TEMPORARY_MIGRATION],
        )?;
    }
    Ok(())
}
