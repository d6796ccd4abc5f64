//! A byte buffer that stays in memory while small, and otherwise spills to a file.

use crate::{Columns, error::error_of, handle::BackgroundTask};
use holdfast_api::table::Call;
use holdfast_host::{Disk, OpenMode, read_exact_at, write_all_at};
use holdfast_sql::{ErrorKind, Result};
use std::{
    cell::RefCell,
    io::{self, Read, Seek, SeekFrom},
    path::PathBuf,
};
use tokio::sync::mpsc;
use xxhash_rust::xxh3::Xxh3;

/// The maximum number of bytes kept in memory.
const MEMORY_BYTES: usize = 2 << 20;

pub(crate) struct Spool {
    path: PathBuf,
    /// The number of bytes in the file. They precede those in memory.
    stored: u64,
    has_file: bool,
    memory: Vec<u8>,
    max_bytes: u64,
    hash: Box<Xxh3>,
    background_tasks: mpsc::UnboundedSender<BackgroundTask>,
}

impl Drop for Spool {
    fn drop(&mut self) {
        if self.has_file {
            // If the node is stopping, the directory is cleared at the next startup.
            let _ = self
                .background_tasks
                .send(BackgroundTask::Remove(std::mem::take(&mut self.path)));
        }
    }
}

impl Spool {
    pub fn new(columns: &Columns) -> Spool {
        let path = columns
            .options
            .scratch
            .join(format!("{:032x}", columns.draw()));
        Spool {
            path,
            stored: 0,
            has_file: false,
            memory: Vec::new(),
            max_bytes: columns.options.upload_bytes,
            hash: Box::default(),
            background_tasks: columns.background_tasks.clone(),
        }
    }

    /// Creates a spool that only the free disk space limits.
    pub fn unlimited(columns: &Columns) -> Spool {
        let mut spool = Spool::new(columns);
        spool.max_bytes = u64::MAX;
        spool
    }

    /// Spools the body of a request.
    pub async fn of_body(columns: &Columns, call: &mut Call<'_>) -> Result<Spool> {
        let mut spool = Spool::new(columns);
        while let Some(chunk) = call
            .body
            .next_chunk(
                columns.host(),
                spool.max_bytes,
                call.backend.limits.body_timeout,
            )
            .await
            .map_err(error_of)?
        {
            spool = spool.with(columns, &chunk).await?;
        }
        Ok(spool)
    }

    pub fn len(&self) -> u64 {
        self.stored + self.memory.len() as u64
    }

    /// Returns a hash of the content.
    pub fn fingerprint(&self) -> u128 {
        self.hash.digest128()
    }

    fn hold(&mut self, bytes: &[u8]) -> Result<()> {
        if self.len() + bytes.len() as u64 > self.max_bytes {
            return Err(ErrorKind::Limit.because(format!("the data of one statement exceeds {} bytes (columns.upload_bytes); split it into smaller batches", self.max_bytes)));
        }
        self.hash.update(bytes);
        self.memory.extend_from_slice(bytes);
        Ok(())
    }

    /// Appends bytes from async code.
    pub async fn with(mut self, columns: &Columns, bytes: &[u8]) -> Result<Spool> {
        self.hold(bytes)?;
        if self.memory.len() > MEMORY_BYTES {
            columns.admit_write(self.memory.len()).await?;
            columns
                .host()
                .blocking(move |disk| self.add(disk, &[]).map(|()| self))
                .await
        } else {
            Ok(self)
        }
    }

    /// Appends bytes.
    pub fn add(&mut self, disk: &mut dyn Disk, bytes: &[u8]) -> Result<()> {
        self.hold(bytes)?;
        if self.memory.len() > MEMORY_BYTES {
            if !std::mem::replace(&mut self.has_file, true) {
                disk.create_dir(self.path.parent().expect("the file is in the directory"))?;
            }
            let file = disk.open(&self.path, OpenMode::Create)?;
            let written = write_all_at(disk, file, self.stored, &self.memory);
            disk.close(file);
            written.map_err(|error| {
                tracing::error!(%error, path = %self.path.display(), "failed to write new rows to disk");
                ErrorKind::Storage.because(format!(
                    "cannot write rows to {}: {error}",
                    self.path.display()
                ))
            })?;
            self.stored += std::mem::take(&mut self.memory).len() as u64;
        }
        Ok(())
    }

    /// Reads up to `length` bytes at `offset`.
    pub fn read(&self, disk: &mut dyn Disk, offset: u64, length: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; self.len().saturating_sub(offset).min(length as u64) as usize];
        self.read_into(disk, offset, &mut bytes)?;
        Ok(bytes)
    }

    fn read_into(&self, disk: &mut dyn Disk, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        let (stored, buffered) =
            bytes.split_at_mut(self.stored.saturating_sub(offset).min(bytes.len() as u64) as usize);
        if !stored.is_empty() {
            let file = disk.open(&self.path, OpenMode::Read)?;
            let read = read_exact_at(disk, file, offset, stored);
            disk.close(file);
            read?;
        }
        if !buffered.is_empty() {
            buffered.copy_from_slice(
                &self.memory[offset.saturating_sub(self.stored) as usize..][..buffered.len()],
            );
        }
        Ok(())
    }

    /// Returns a reader over the content from `start` onwards.
    pub fn reader<'a, 'd>(
        &'a self,
        disk: &'a RefCell<&'d mut dyn Disk>,
        start: u64,
    ) -> SpoolReader<'a, 'd> {
        SpoolReader {
            spool: self,
            disk,
            start,
            at: start,
        }
    }
}

pub(crate) struct SpoolReader<'a, 'd> {
    spool: &'a Spool,
    disk: &'a RefCell<&'d mut dyn Disk>,
    start: u64,
    at: u64,
}

impl Read for SpoolReader<'_, '_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self
            .spool
            .len()
            .saturating_sub(self.at)
            .min(buffer.len() as u64) as usize;
        self.spool
            .read_into(*self.disk.borrow_mut(), self.at, &mut buffer[..length])?;
        self.at += length as u64;
        Ok(length)
    }
}

impl Seek for SpoolReader<'_, '_> {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        let at = match position {
            SeekFrom::Start(offset) => self.start.checked_add(offset),
            SeekFrom::End(offset) => self.spool.len().checked_add_signed(offset),
            SeekFrom::Current(offset) => self.at.checked_add_signed(offset),
        };
        self.at = at
            .filter(|at| *at >= self.start)
            .ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.at - self.start)
    }
}
