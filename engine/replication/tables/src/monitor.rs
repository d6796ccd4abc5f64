//! Detects a command that ignores a local SQL error, and lets a simulator inject such errors.
//!
//! A replica that continued after an I/O error would skip a part of the command, and silently diverge from the others.

use crate::SqlError;
use holdfast_host::Probe;
use holdfast_sqlite::rusqlite::{ErrorCode, ffi};
use std::cell::Cell;

/// The first statement of a command that failed for a reason that other replicas would not reproduce.
#[derive(Clone, Copy)]
pub(crate) struct LocalFailure {
    pub sql: &'static str,
    pub is_injected: bool,
    /// The number of statements up to and including this one.
    count: u32,
    code: ffi::Error,
}

impl LocalFailure {
    pub fn error(&self) -> SqlError {
        SqlError::SqliteFailure(
            self.code,
            Some(format!("`{}` failed: {}", self.sql, self.code)),
        )
    }
}

/// Observes the statements of one attempt to apply a command.
pub(crate) struct Monitor<'a> {
    probe: Option<&'a dyn Probe>,
    attempt: u32,
    position: Cell<u32>,
    failure: Cell<Option<LocalFailure>>,
}

impl<'a> Monitor<'a> {
    pub fn new(probe: Option<&'a dyn Probe>, attempt: u32) -> Self {
        Monitor {
            probe,
            attempt,
            position: Cell::new(0),
            failure: Cell::new(None),
        }
    }

    pub fn failure(&self) -> Option<LocalFailure> {
        self.failure.get()
    }

    /// Returns whether the command tried another statement after its failure.
    pub fn has_continued(&self) -> bool {
        self.failure()
            .is_some_and(|failure| failure.count < self.position.get())
    }

    /// Fails if the statement must not run, because an earlier one has failed or the simulator fails this one.
    pub fn admit(&self, sql: &'static str) -> Result<(), SqlError> {
        let position = self.position.replace(self.position.get().saturating_add(1));
        let is_injected = |probe: &dyn Probe| probe.fails_statement(sql, position, self.attempt);
        if self.failure().is_none() && self.probe.is_some_and(is_injected) {
            self.failure.set(Some(LocalFailure {
                sql,
                is_injected: true,
                count: self.position.get(),
                code: ffi::Error::new(ffi::SQLITE_IOERR),
            }));
        }
        self.failure()
            .map_or(Ok(()), |failure| Err(failure.error()))
    }

    pub fn record(&self, sql: &'static str, error: &SqlError) {
        if let Some(code) = error.sqlite_error().filter(|_| is_local(error)) {
            self.failure.set(self.failure().or(Some(LocalFailure {
                sql,
                is_injected: false,
                count: self.position.get(),
                code: *code,
            })));
        }
    }
}

/// Returns whether an error is a local disk, memory or file failure, which other replicas would not reproduce.
pub(crate) fn is_local(error: &SqlError) -> bool {
    use ErrorCode::*;
    matches!(
        error.sqlite_error_code(),
        Some(
            SystemIoFailure
                | DiskFull
                | CannotOpen
                | OutOfMemory
                | DatabaseCorrupt
                | NotADatabase
                | ReadOnly
                | PermissionDenied
                | DatabaseBusy
                | OperationInterrupted
        )
    )
}
