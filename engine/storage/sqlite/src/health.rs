//! The error state of a database, and the verification of the I/O that SQLite performs on its files.

use crate::{
    Error,
    checksums::{ChecksumFile, PAGE_BYTES, corrupt, sidecar_path},
    wal::{Frames, WriteBuffer},
};
use holdfast_host::{Disk, FileId, write_all_at};
use holdfast_planted::planted;
use rusqlite::ErrorCode;
use std::io;

/// The size of the database header, which SQLite reads once before it reads the whole first page.
const HEADER_BYTES: u64 = 100;

/// The purpose of an open file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Database,
    Wal,
    /// A rollback journal, or a copy that is being written.
    Other,
}

/// The state of a database that persists between calls into SQLite.
#[derive(Debug, Default)]
pub(crate) struct Health {
    /// The last disk error, kept for messages because SQLite sees only an error code.
    pub last_error: Option<io::Error>,
    /// Whether a sync has failed.
    pub sync_failed: bool,
    /// Whether a read has failed during the current call. Nothing is written then, even if the caller ignores the error.
    pub read_failed: bool,
    /// The first corruption that was found.
    pub corruption: Option<String>,
    pub file: ChecksumFile,
    pub frames: Frames,
    pub buffer: WriteBuffer,
}

/// Returns the number of the page, if the range is exactly one page.
fn page_number(offset: u64, bytes: &[u8]) -> Option<u32> {
    let is_page = bytes.len() == PAGE_BYTES && offset.is_multiple_of(PAGE_BYTES as u64);
    is_page.then_some((offset / PAGE_BYTES as u64) as u32)
}

impl Health {
    fn wrong_page_size(&self) -> io::Error {
        let problem = format!("its page size is not {PAGE_BYTES}");
        corrupt(self.file.checksums.path(), problem)
    }

    /// Verifies the result of a read.
    pub fn verify(&mut self, role: Role, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        match (role, page_number(offset, bytes)) {
            (Role::Database, Some(number)) => self.file.checksums.check(number, bytes),
            (Role::Database, None) if offset + bytes.len() as u64 > HEADER_BYTES => {
                Err(self.wrong_page_size())
            }
            // SQLite would take the page size of a new database from a header that a crash has torn.
            (Role::Database, None) if offset == 0 => {
                bytes.fill(0);
                Ok(())
            }
            (Role::Wal, _) => self.frames.check(offset, bytes).map_err(|frame| {
                let log = sidecar_path(self.file.checksums.path(), "wal");
                corrupt(&log, format!("frame {frame} does not match its checksum"))
            }),
            _ => Ok(()),
        }
    }

    /// Performs a write, and updates the checksums.
    pub fn write(
        &mut self,
        disk: &mut dyn Disk,
        (file, role): (FileId, Role),
        offset: u64,
        bytes: &[u8],
    ) -> io::Result<()> {
        match role {
            Role::Database => {
                let number = page_number(offset, bytes).ok_or_else(|| self.wrong_page_size())?;
                self.file.checksums.unsettle(number);
                write_all_at(disk, file, offset, bytes)?;
                self.file.checksums.set_page(number, bytes);
            }
            Role::Wal => {
                // The next start would discard these frames.
                if !Frames::is_header(offset) && self.frames.salt == self.file.checkpointed {
                    return Err(io::Error::other("a checkpointed log must be restarted"));
                }
                self.buffer.write(disk, file, offset, bytes)?;
                self.frames.written(offset, bytes);
            }
            Role::Other => write_all_at(disk, file, offset, bytes)?,
        }
        Ok(())
    }

    /// Completes the buffered writes of a file, before any other operation on it.
    pub fn flush(&mut self, disk: &mut dyn Disk, file: FileId, role: Role) -> io::Result<()> {
        match role {
            Role::Wal => self.buffer.flush(disk, file),
            Role::Database | Role::Other => Ok(()),
        }
    }

    /// Syncs a file. SQLite syncs the database only at the end of a complete checkpoint, or outside WAL mode.
    pub fn sync(&mut self, disk: &mut dyn Disk, file: FileId, role: Role) -> io::Result<()> {
        self.flush(disk, file, role)?;
        self.sync_failed = true;
        if !planted!("sqlite-without-sync") {
            disk.sync(file)?;
        }
        if role == Role::Database {
            self.file.record_checkpoint(disk, self.frames.salt)?;
        }
        self.sync_failed = false;
        Ok(())
    }

    /// Replaces SQLite's generic I/O error with the underlying disk error.
    pub fn explain(&mut self, error: Error) -> Error {
        let last = self.last_error.take();
        if self.sync_failed {
            return Error::Deceived;
        }
        let is_of_disk = matches!(
            error.code(),
            Some(ErrorCode::SystemIoFailure | ErrorCode::DiskFull | ErrorCode::CannotOpen)
        );
        let error = match last {
            Some(last) if is_of_disk => Error::Disk(last),
            _ => error,
        };
        if error.is_corruption() && self.corruption.is_none() {
            self.corruption = Some(match &error {
                Error::Disk(error) => error.to_string(),
                error => corrupt(self.file.checksums.path(), error).to_string(),
            });
        }
        error
    }
}
