//! Replaces a report file, so that neither an incomplete check nor a crash destroys the previous report.

use crate::Status;
use bytes::Bytes;
use holdfast_host::{Disk, FileId, Host, OpenMode, write_all_at};
use holdfast_planted::planted;
use std::{
    io,
    path::{Path, PathBuf},
};

/// A new report for an existing `FILE`. It stays in `FILE.partial` until it is committed.
pub struct Replacement {
    host: Host,
    existing: PathBuf,
    partial: PathBuf,
    length: u64,
}

impl Replacement {
    /// Starts an empty report. `existing` must be a canonical path.
    pub async fn begin(host: &Host, existing: &Path) -> io::Result<Replacement> {
        let partial = if planted!("report-written-in-place") {
            existing.to_owned()
        } else {
            existing.with_added_extension("partial")
        };
        let replacement = Replacement {
            host: host.clone(),
            existing: existing.to_owned(),
            partial,
            length: 0,
        };
        let truncate = |disk: &mut dyn Disk, file| match disk.len(file)? {
            0 => Ok(()),
            _ => disk.set_len(file, 0),
        };
        replacement.with_partial("create", truncate).await?;
        Ok(replacement)
    }

    /// Returns the path of the new report.
    pub fn partial(&self) -> &Path {
        &self.partial
    }

    /// Appends to the new report.
    pub async fn write(&mut self, bytes: Bytes) -> io::Result<()> {
        let offset = self.length;
        self.length += bytes.len() as u64;
        let write = move |disk: &mut dyn Disk, file| write_all_at(disk, file, offset, &bytes);
        self.with_partial("write", write).await
    }

    /// Commits the report of a check that ended with `status`, unless it is incomplete. Returns whether it did.
    pub async fn commit_if_completed(&self, status: Status) -> io::Result<bool> {
        let is_completed = status == Status::Completed || planted!("incomplete-report-published");
        if is_completed {
            self.commit().await?;
        }
        Ok(is_completed)
    }

    /// Durably replaces the existing file.
    pub async fn commit(&self) -> io::Result<()> {
        // Otherwise, a power failure could leave an empty file in place of both reports.
        if !planted!("report-renamed-unsynced") {
            self.with_partial("sync", |disk, file| disk.sync(file))
                .await?;
        }

        let (partial, existing) = (self.partial.clone(), self.existing.clone());
        let rename = move |disk: &mut dyn Disk| {
            disk.rename(&partial, &existing)
                .map_err(failed("replace", &existing))?;
            let directory = existing.parent().expect("a file has a directory");
            disk.sync_dir(directory)
                .or_else(|error| match error.kind() {
                    // A directory may be writable but not readable, and some file systems cannot sync one.
                    io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidInput => Ok(()),
                    _ => Err(failed("sync", directory)(error)),
                })
        };
        self.host.blocking(rename).await
    }

    /// Opens the file for one operation, so that an abandoned report leaks no handle.
    async fn with_partial(
        &self,
        operation: &'static str,
        perform: impl FnOnce(&mut dyn Disk, FileId) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let path = self.partial.clone();
        // A file that was removed meanwhile must not be continued.
        let mode = match self.length {
            0 => OpenMode::Create,
            _ => OpenMode::Write,
        };
        let job = move |disk: &mut dyn Disk| {
            let file = disk.open(&path, mode)?;
            let result = perform(disk, file);
            disk.close(file);
            result
        };
        let result = self.host.blocking(job).await;
        result.map_err(failed(operation, &self.partial))
    }
}

fn failed(operation: &str, path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| {
        let message = format!("cannot {operation} {}: {error}", path.display());
        io::Error::new(error.kind(), message)
    }
}
