//! On-disk storage of downloads.
//!
//! ```text
//! records/HASH      the name, the sources and the checksums of the pieces
//! partial/HASH      the pieces, each at its place
//! downloads/NAME    a verified file
//! ```
//! Chunks are not synced as they arrive. Their checksums reveal which ones were lost in a power failure.

use crate::{search::Source, stored};
use holdfast_gnutella::Sha1;
use holdfast_host::{Disk, FileId, OpenMode, read_exact_at, write_all_at};
use holdfast_planted::planted;
use serde::{Deserialize, Serialize};
use sha1::Digest;
use std::{
    io,
    path::{Path, PathBuf},
};

pub(crate) const FINISHED: &str = "downloads";
const PARTIAL: &str = "partial";
const RECORDS: &str = "records";
const READ_BYTES: usize = 1 << 20;

/// The durable state of a download.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Record {
    /// The name that the user gave.
    pub name: Option<String>,
    pub size: Option<u64>,
    pub chunk_bytes: u64,
    /// The indexes and checksums of the chunks.
    pub chunks: Vec<(u64, u32)>,
    pub sources: Vec<Source>,
    /// The final name. It is set once the bytes are verified and synced.
    pub file: Option<String>,
}

#[derive(Clone)]
pub(super) struct Store {
    pub directory: PathBuf,
}

fn with_file<T>(
    disk: &mut dyn Disk,
    path: &Path,
    mode: OpenMode,
    work: impl FnOnce(&mut dyn Disk, FileId) -> io::Result<T>,
) -> io::Result<T> {
    let file = disk.open(path, mode)?;
    let result = work(disk, file);
    disk.close(file);
    result
}

fn remove(disk: &mut dyn Disk, path: &Path) -> io::Result<()> {
    match disk.remove(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

pub(crate) fn read_part(
    disk: &mut dyn Disk,
    path: &Path,
    (start, end): (u64, u64),
) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; (end - start) as usize];
    with_file(disk, path, OpenMode::Read, |disk, file| {
        read_exact_at(disk, file, start, &mut bytes)
    })?;
    Ok(bytes)
}

impl Store {
    pub fn partial(&self, hash: Sha1) -> PathBuf {
        self.directory.join(PARTIAL).join(hash.to_string())
    }

    pub fn finished(&self, name: &str) -> PathBuf {
        self.directory.join(FINISHED).join(name)
    }

    /// Creates the directories, including any that were deleted externally to free space.
    fn make_directories(&self, disk: &mut dyn Disk) -> io::Result<()> {
        [RECORDS, PARTIAL, FINISHED]
            .iter()
            .try_for_each(|name| disk.create_dir(&self.directory.join(name)))
    }

    /// Removes the records of those finished downloads whose files are gone, and returns their hashes.
    pub fn forget_deleted(
        &self,
        disk: &mut dyn Disk,
        finished: Vec<(Sha1, String)>,
    ) -> io::Result<Vec<Sha1>> {
        self.make_directories(disk)?;
        let mut gone = Vec::new();
        for (hash, name) in finished {
            if disk
                .describe(&self.finished(&name))
                .is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
            {
                self.remove(disk, hash, None)?;
                gone.push(hash);
            }
        }
        Ok(gone)
    }

    /// Reads all records, completes renames interrupted by a crash, and removes orphaned files.
    pub fn open(&self, disk: &mut dyn Disk) -> io::Result<Vec<(Sha1, Record)>> {
        self.make_directories(disk)?;
        let mut all = Vec::new();
        for name in disk.list(&self.directory.join(RECORDS))? {
            let path = self.directory.join(RECORDS).join(&name);
            let Ok(hash) = name.parse::<Sha1>() else {
                remove(disk, &path)?;
                continue;
            };
            let mut record: Record = stored::load_or_default(disk, &path)?;
            if let Some(name) = record.file.clone() {
                if disk.describe(&self.partial(hash)).is_ok() {
                    if !self.is_intact(disk, hash)? {
                        remove(disk, &self.partial(hash))?;
                        let record = Record {
                            name: Some(name),
                            ..Record::default()
                        };
                        self.save(disk, hash, &record)?;
                        all.push((hash, record));
                        continue;
                    }
                    self.rename(disk, hash, &name)?;
                }
                if disk.describe(&self.finished(&name)).is_err() {
                    remove(disk, &path)?;
                    continue;
                }
                record.chunks.clear();
            }
            all.push((hash, record));
        }
        for name in disk.list(&self.directory.join(PARTIAL))? {
            if !all.iter().any(|(hash, _)| name.parse().ok() == Some(*hash)) {
                remove(disk, &self.directory.join(PARTIAL).join(name))?;
            }
        }
        Ok(all)
    }

    /// Returns whether the partial file is complete and matches its hash.
    fn is_intact(&self, disk: &mut dyn Disk, hash: Sha1) -> io::Result<bool> {
        with_file(disk, &self.partial(hash), OpenMode::Read, |disk, file| {
            let size = disk.len(file)?;
            let mut hasher = sha1::Sha1::new();
            for at in (0..size).step_by(READ_BYTES) {
                let mut bytes = vec![0; (size - at).min(READ_BYTES as u64) as usize];
                read_exact_at(disk, file, at, &mut bytes)?;
                hasher.update(&bytes);
            }
            Ok(Sha1(hasher.finalize().into()) == hash)
        })
    }

    pub fn save(&self, disk: &mut dyn Disk, hash: Sha1, record: &Record) -> io::Result<()> {
        stored::save(
            disk,
            &self.directory.join(RECORDS),
            &hash.to_string(),
            record,
        )
    }

    pub fn write(&self, disk: &mut dyn Disk, hash: Sha1, at: u64, bytes: &[u8]) -> io::Result<()> {
        with_file(disk, &self.partial(hash), OpenMode::Create, |disk, file| {
            write_all_at(disk, file, at, bytes)
        })
    }

    /// Truncates the partial file to free the space after the retained chunks.
    pub fn cut(&self, disk: &mut dyn Disk, hash: Sha1, length: u64) -> io::Result<()> {
        with_file(disk, &self.partial(hash), OpenMode::Create, |disk, file| {
            disk.set_len(file, length)
        })
    }

    /// Syncs a verified file, renames it to an unused name, and returns that name. Calls must not run concurrently.
    pub fn finish(
        &self,
        disk: &mut dyn Disk,
        hash: Sha1,
        size: u64,
        name: &str,
    ) -> io::Result<String> {
        with_file(disk, &self.partial(hash), OpenMode::Create, |disk, file| {
            disk.set_len(file, size)?;
            if planted!("download-named-unsynced") {
                Ok(())
            } else {
                disk.sync(file)
            }
        })?;
        self.make_directories(disk)?;
        disk.sync_dir(&self.directory.join(PARTIAL))?;
        let (stem, extension) = name.split_at(name.rfind('.').unwrap_or(name.len()));
        let others = (1..100).map(|number| format!("{stem}-{hash}-{number}{extension}"));
        let mut names = [name.to_owned()].into_iter().chain(others);
        let is_free = |name: &String| matches!(disk.describe(&self.finished(name)), Err(error) if error.kind() == io::ErrorKind::NotFound);
        let name = names.find(is_free).ok_or(io::ErrorKind::AlreadyExists)?;
        self.save(
            disk,
            hash,
            &Record {
                size: Some(size),
                file: Some(name.clone()),
                ..Record::default()
            },
        )?;
        self.rename(disk, hash, &name)?;
        Ok(name)
    }

    fn rename(&self, disk: &mut dyn Disk, hash: Sha1, name: &str) -> io::Result<()> {
        disk.rename(&self.partial(hash), &self.finished(name))?;
        disk.sync_dir(&self.directory.join(FINISHED))?;
        disk.sync_dir(&self.directory.join(PARTIAL))
    }

    pub fn remove(&self, disk: &mut dyn Disk, hash: Sha1, file: Option<&str>) -> io::Result<()> {
        if let Some(name) = file {
            remove(disk, &self.finished(name))?;
            disk.sync_dir(&self.directory.join(FINISHED))?;
        }
        remove(disk, &self.partial(hash))?;
        remove(disk, &self.directory.join(RECORDS).join(hash.to_string()))?;
        disk.sync_dir(&self.directory.join(RECORDS))
    }
}
