use crate::{Reader, SqlError, service::encode};
use holdfast_host::UnixTime;
use holdfast_raft::Index;
use holdfast_sqlite::rusqlite::{Params, params};
use serde::Serialize;
use std::{cell::Cell, ops::Deref, time::Duration};

/// The context of a command being applied: write access to the tables, and the command's index and time. Dereferences
/// to a [`Reader`].
pub struct Change<'a> {
    reader: Reader<'a>,
    service: &'static str,
    index: Index,
    time: UnixTime,
    ids: u32,
    resource: String,
    /// The number of external effects revoked.
    revoked: &'a Cell<u64>,
}

impl<'a> Deref for Change<'a> {
    type Target = Reader<'a>;

    fn deref(&self) -> &Reader<'a> {
        &self.reader
    }
}

impl<'a> Change<'a> {
    pub(crate) fn new(
        reader: Reader<'a>,
        service: &'static str,
        index: Index,
        time: UnixTime,
        revoked: &'a Cell<u64>,
    ) -> Self {
        Change {
            reader,
            service,
            index,
            time,
            ids: 0,
            resource: String::new(),
            revoked,
        }
    }

    /// Returns the command's log index.
    pub fn index(&self) -> Index {
        self.index
    }

    /// Returns the leader's wall-clock time at proposal. It never decreases from one command to the next.
    pub fn time(&self) -> UnixTime {
        self.time
    }

    /// Returns a unique id that is the same on every replica. It consists of a 48-bit millisecond timestamp, the
    /// command's index, and a counter within the command. Ids increase along the log and are not secret.
    pub fn new_id(&mut self) -> u128 {
        let id = u128::from(self.time.as_nanos() / 1_000_000) << 80
            | u128::from(self.index & ((1 << 56) - 1)) << 24
            | u128::from(self.ids & ((1 << 24) - 1));
        self.ids += 1;
        id
    }

    /// Records that the command needs a later data version than its service's, so that no older member joins. Its
    /// proposer must have [checked](crate::TablesHandle::require) that all members support that version.
    pub fn require_version(&self, version: u32) -> Result<(), SqlError> {
        self.reader.need_version(version)
    }

    /// Executes a statement and returns the number of rows changed.
    pub fn execute(&self, sql: &'static str, values: impl Params) -> Result<usize, SqlError> {
        self.reader.execute(sql, values)
    }

    /// Inserts one row and returns its rowid.
    pub fn insert(&self, sql: &'static str, values: impl Params) -> Result<i64, SqlError> {
        self.reader.execute(sql, values)?;
        Ok(self.reader.last_insert_rowid())
    }

    /// Runs part of the command as `service`, which then owns the external effects that this part requests. The two
    /// services must be [coupled](crate::Services::coupled).
    pub fn delegate<T>(&mut self, service: &'static str, part: impl FnOnce(&mut Self) -> T) -> T {
        let own = std::mem::replace(&mut self.service, service);
        let result = part(self);
        self.service = own;
        result
    }

    /// Sets the name of the changed resource for the audit log.
    pub fn concerns(&mut self, resource: impl Into<String>) {
        self.resource = resource.into();
    }

    pub(crate) fn resource(&self) -> &str {
        &self.resource
    }

    /// Requests an external effect by adding a row to the outbox. Rows in one `lane` are performed in order, a few at a
    /// time. The first attempt starts no earlier than `delay` from now.
    pub fn enqueue(
        &self,
        lane: &str,
        payload: &impl Serialize,
        delay: Duration,
    ) -> Result<i64, SqlError> {
        self.insert(
            "INSERT INTO outbox (service, lane, payload, attempts, delay) VALUES (?1, ?2, ?3, 0, ?4)",
            params![
                self.service,
                lane,
                encode(payload),
                delay.as_millis() as i64
            ],
        )
    }

    /// Calls [`revoke`](Change::revoke) for every id that the query returns. Returns the number of effects revoked.
    pub fn revoke_all(&self, query: &'static str, values: impl Params) -> Result<usize, SqlError> {
        let mut revoked = 0;
        let ids = self.all(query, values, |row| row.get::<_, Option<i64>>(0))?;
        for id in ids.into_iter().flatten() {
            revoked += usize::from(self.revoke(id)?);
        }
        Ok(revoked)
    }

    /// Cancels an external effect that has not been performed yet. An attempt in flight may still complete, but its
    /// result is ignored.
    pub fn revoke(&self, id: i64) -> Result<bool, SqlError> {
        let revoked = self.execute(
            "DELETE FROM outbox WHERE id = ?1 AND service = ?2",
            params![id, self.service],
        )?;
        self.revoked.set(self.revoked.get() + revoked as u64);
        Ok(revoked > 0)
    }
}
