//! Snapshot files.
//!
//! ```text
//! byte  0..8      magic "HFSNAP\0\x02" (the last byte is the version)
//!       8..16     identity of the replica group, little endian like everything here
//!      16..20     length of the meta part, M
//!      20..20+M   meta: SnapshotMeta in postcard
//!      8 bytes    the last index that the disk machine has applied; 0 without one
//!      8 bytes    the length of the disk machine's file, C; 0 where it is left out
//!      C bytes    the disk machine's file
//!      ...        body: sessions, applied index and state machine
//!      last 4     CRC-32C of everything before
//! ```
//!
//! A replica's local snapshots omit the disk state machine's file, because that state machine is durable on its own. A
//! snapshot that is sent includes it ([`WholeSnapshot`]), and the receiver stores it as a separate file ([`Incoming`]).
//! Likewise, local snapshots only reference the [files of a state machine](crate::StateFiles), while a snapshot that is
//! sent contains the full state.
//!
//! A snapshot is first written under a temporary name, which ends in `.tmp` for a local snapshot, or in its length,
//! checksum and `.part` for one from the leader. The file is then synced and renamed to `snapshot-<index>-<term>` (16
//! hexadecimal digits each), and the directory is synced. A file with a final name is therefore complete, and a
//! checksum failure means that it was corrupted later. A received disk state machine file is renamed to
//! `machine-<index>-<term>` before its snapshot gets its final name.

mod full;
mod head;
mod incoming;
mod local_parts;
mod machine_file;
mod serialized;

use crate::{
    CorruptSnapshot, ReadError, SnapshotSource, StateMachine, StoreError,
    machine::files::{STATE_DIRECTORY, read_error, state_directory},
    state::State,
};
pub use full::WholeSnapshot;
use head::Head;
use holdfast_host::{Disk, FileId, OpenMode, contained, read_exact_at, write_all_at};
use holdfast_raft::{Index, SnapshotMeta};
pub use incoming::Incoming;
pub use machine_file::{file_checksum, publish_machine_file, verify_machine_file};
use std::{
    io::{self, BufRead, Read, Write},
    ops::Range,
    path::Path,
};

/// Maximum size of a snapshot that is read or received.
pub const MAX_SNAPSHOT_BYTES: u64 = 1 << 40;
const BUFFER_BYTES: usize = 256 * 1024;
/// Length of a snapshot's final name.
const NAME_BYTES: usize = "snapshot-".len() + 16 + "-".len() + 16;

/// Returns the final file name of a snapshot.
pub fn file_name(meta: &SnapshotMeta) -> String {
    format!("snapshot-{:016x}-{:016x}", meta.index, meta.term)
}

/// Parses the index and term from the name of a snapshot, or of a disk state machine file received with one.
fn parse_name(name: &str) -> Option<(u64, u64)> {
    let numbers = name
        .strip_prefix("snapshot-")
        .or(name.strip_prefix("machine-"))?;
    let (index, term) = numbers.split_once('-')?;
    if index.len() != 16 || term.len() != 16 {
        return None;
    }
    Some((
        u64::from_str_radix(index, 16).ok()?,
        u64::from_str_radix(term, 16).ok()?,
    ))
}

/// A complete snapshot file on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotFile {
    /// The snapshot's metadata.
    pub meta: SnapshotMeta,
    /// The file's length in bytes.
    pub bytes: u64,
    /// The file's checksum.
    pub checksum: u32,
    /// Whether the snapshot can be sent because it contains the full state, including the disk state machine's file if
    /// there is one.
    pub is_whole: bool,
}

struct Sink<'a> {
    disk: &'a mut dyn Disk,
    file: FileId,
    offset: u64,
    checksum: u32,
    buffer: Vec<u8>,
}

impl Write for Sink<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.checksum = crc32c::crc32c_append(self.checksum, bytes);
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= BUFFER_BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        write_all_at(self.disk, self.file, self.offset, &self.buffer)?;
        self.offset += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }
}

/// Writes `state` as the snapshot `meta`. On return, it is durable under its final name. The disk state machine must
/// have durably applied all entries up to `on_disk`.
pub fn write<S: StateMachine>(
    disk: &mut dyn Disk,
    directory: &Path,
    identity: u64,
    meta: &SnapshotMeta,
    state: &State<S>,
    on_disk: Index,
) -> Result<SnapshotFile, StoreError> {
    let write_files = |files: &dyn crate::StateFiles| {
        contained(|| files.write_files(disk, &state_directory(directory)))
            .unwrap_or_else(|panic| Err(read_error(files, panic)))
    };
    // The state machine's files come first, because the snapshot references them.
    let in_files = state.files().map(write_files).transpose()?;
    let temporary = directory.join(format!("{}.tmp", file_name(meta)));
    let file = disk.open(&temporary, OpenMode::Create)?;
    let result = (|| {
        // Opening does not truncate a file that an earlier attempt left.
        disk.set_len(file, 0)?;
        let head = Head {
            identity,
            meta: meta.clone(),
            on_disk,
            file: 0..0,
        };
        let mut sink = Sink {
            disk,
            file,
            offset: 0,
            checksum: 0,
            buffer: Vec::new(),
        };
        sink.write_all(&head.encode()?)?;
        state.write_prelude(&mut sink)?;
        match &in_files {
            Some(named) => sink.write_all(named)?,
            None => state.machine().write_snapshot(&mut sink)?,
        }
        let checksum = sink.checksum;
        sink.write_all(&checksum.to_le_bytes())?;
        sink.flush()?;
        let bytes = sink.offset;
        // Sync before the rename. Otherwise a crash could leave an incomplete file under a final name, which recovery
        // treats as corruption.
        disk.sync(file)?;
        Ok::<_, io::Error>(SnapshotFile {
            meta: meta.clone(),
            bytes,
            checksum,
            is_whole: on_disk == 0 && in_files.is_none(),
        })
    })();
    disk.close(file);
    if result.is_err() {
        // If the disk is full, the next start needs this space before it gets to remove the file.
        let _ = disk.remove(&temporary);
    }
    let written = result?;
    publish(disk, directory, &temporary, meta)?;
    Ok(written)
}

/// The status of the disk state machine's file for a snapshot.
pub enum MachineFile {
    /// The file is not needed, because the state machine has already applied these entries.
    Known,
    /// The file exists, is durable, and contains all data up to this index.
    There(Index),
    /// The snapshot requires entries that the state machine has not applied, and the file is missing.
    Missing,
}

/// Returns the name of the disk state machine file received with a snapshot.
pub fn machine_name(meta: &SnapshotMeta) -> String {
    format!("machine-{:016x}-{:016x}", meta.index, meta.term)
}

/// Finds the disk state machine's file for a verified snapshot, given that the state machine has applied all entries up
/// to `applied`. Snapshots from earlier versions embed the file, in which case it is extracted.
pub fn find_machine_file(
    disk: &mut dyn Disk,
    directory: &Path,
    snapshot: &SnapshotFile,
    applied: Index,
) -> Result<MachineFile, StoreError> {
    let target = directory.join(machine_name(&snapshot.meta));
    let name = file_name(&snapshot.meta);
    let file = disk.open(&directory.join(&name), OpenMode::Read)?;
    let result = (|| {
        let head = head::load(disk, file)?;
        if head.on_disk <= applied {
            return Ok(MachineFile::Known);
        }
        if head.file.is_empty() {
            return match disk.open(&target, OpenMode::Read) {
                Ok(found) => {
                    disk.close(found);
                    Ok(MachineFile::There(head.on_disk))
                }
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(MachineFile::Missing),
                Err(error) => Err(error.into()),
            };
        }
        let copy = disk.open(&target, OpenMode::Create)?;
        let written = copy_range(disk, file, copy, head.file);
        disk.close(copy);
        written?;
        disk.sync_dir(directory)?;
        Ok(MachineFile::There(head.on_disk))
    })();
    disk.close(file);
    result.map_err(|error: ReadError| error.of(&name))
}

/// Returns true if a snapshot depends on disk state machine data that is neither in the snapshot nor in a file next to
/// it.
pub fn needs_machine(
    disk: &mut dyn Disk,
    directory: &Path,
    (index, term): (u64, u64),
) -> Result<bool, StoreError> {
    let meta = SnapshotMeta {
        index,
        term,
        ..SnapshotMeta::default()
    };
    let name = file_name(&meta);
    let file = match disk.open(&directory.join(&name), OpenMode::Read) {
        // A running replica has replaced the snapshot.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        opened => opened?,
    };
    let head = head::load(disk, file);
    disk.close(file);
    let is_whole = head.map_err(|error| error.of(&name))?.is_whole();
    Ok(!is_whole && !disk.list(directory)?.contains(&machine_name(&meta)))
}

fn copy_range(disk: &mut dyn Disk, from: FileId, to: FileId, range: Range<u64>) -> io::Result<()> {
    disk.set_len(to, 0)?;
    let mut at = 0;
    Source::new(disk, from, range).for_each_chunk(|disk, chunk| {
        write_all_at(disk, to, at, chunk)?;
        at += chunk.len() as u64;
        Ok(())
    })?;
    disk.sync(to)
}

/// Renames a synced file to its final name.
fn publish(
    disk: &mut dyn Disk,
    directory: &Path,
    from: &Path,
    meta: &SnapshotMeta,
) -> io::Result<()> {
    disk.rename(from, &directory.join(file_name(meta)))?;
    // The caller goes on to discard the log that the snapshot covers, so the new name must survive a crash.
    disk.sync_dir(directory)
}

/// Removes files left in `directory` by interrupted writes. A partially received snapshot is kept, so that [`Incoming`]
/// can resume it. Returns true if the state machine has a subdirectory there.
pub fn remove_leftovers(disk: &mut dyn Disk, directory: &Path) -> io::Result<bool> {
    let names = disk.list(directory)?;
    for name in names.iter().filter(|name| name.ends_with(".tmp")) {
        disk.remove(&directory.join(name))?;
    }
    Ok(names.iter().any(|name| name == STATE_DIRECTORY))
}

/// Lists the snapshots in `directory` as (index, term), oldest first.
pub fn list_names(disk: &mut dyn Disk, directory: &Path) -> io::Result<Vec<(u64, u64)>> {
    let names = disk.list(directory)?;
    let snapshots = names.iter().filter(|name| name.starts_with("snapshot-"));
    let mut found: Vec<_> = snapshots.filter_map(|name| parse_name(name)).collect();
    found.sort_unstable();
    Ok(found)
}

/// Removes all snapshots older than `index`, including partially received ones.
pub fn remove_before(disk: &mut dyn Disk, directory: &Path, index: u64) -> io::Result<()> {
    for name in disk.list(directory)? {
        let base_name = name.strip_suffix(".part").and_then(|n| n.get(..NAME_BYTES));
        let is_old = |name: &str| parse_name(name).is_some_and(|(i, _)| i < index);
        let base_name = base_name.or(name.strip_suffix(machine_file::CHECKSUM_SUFFIX));
        if is_old(base_name.unwrap_or(&name)) {
            disk.remove(&directory.join(&name))?;
        }
    }
    disk.sync_dir(directory)
}

/// Loads the snapshot with the given index and term.
pub fn load<S: StateMachine>(
    disk: &mut dyn Disk,
    directory: &Path,
    identity: u64,
    (index, term): (u64, u64),
    template: &S,
) -> Result<(SnapshotFile, State<S>), StoreError> {
    let name = format!("snapshot-{index:016x}-{term:016x}");
    let file = disk.open(&directory.join(&name), OpenMode::Read)?;
    let result = read(disk, file, identity, (template, directory), |found| {
        let meta = &found.meta;
        if (meta.index, meta.term) == (index, term) {
            return Ok(());
        }
        Err(CorruptSnapshot(format!(
            "the file name does not match the content, which has index {} and term {}",
            meta.index, meta.term
        )))
    });
    disk.close(file);
    result.map_err(|error| error.of(&name))
}

/// Verifies the checksum of the snapshot with the given index and term, and returns its size.
pub fn verify_file(
    disk: &mut dyn Disk,
    directory: &Path,
    identity: u64,
    (index, term): (u64, u64),
) -> Result<u64, StoreError> {
    let name = format!("snapshot-{index:016x}-{term:016x}");
    let file = disk.open(&directory.join(&name), OpenMode::Read)?;
    let verified = verify(disk, file, identity);
    disk.close(file);
    Ok(verified.map_err(|error| error.of(&name))?.0.bytes)
}

impl ReadError {
    fn corrupt(reason: impl Into<String>) -> Self {
        ReadError::Corrupt(CorruptSnapshot(reason.into()))
    }

    fn of(self, name: &str) -> StoreError {
        match self {
            ReadError::Disk(error) => error.into(),
            ReadError::Corrupt(error) => StoreError::Snapshot {
                file: name.to_owned(),
                error,
            },
        }
    }
}

/// Verifies a snapshot and then reads its state, in two streaming passes over the file.
fn read<S: StateMachine>(
    disk: &mut dyn Disk,
    file: FileId,
    identity: u64,
    (template, directory): (&S, &Path),
    is_expected: impl FnOnce(&SnapshotFile) -> Result<(), CorruptSnapshot>,
) -> Result<(SnapshotFile, State<S>), ReadError> {
    // The checksum is verified first, so that the state machine never decodes corrupt bytes.
    let (mut found, body) = verify(disk, file, identity)?;
    is_expected(&found)?;
    let state = read_state(disk, file, (template, directory), body)?;
    found.is_whole &= state.files().is_none();
    Ok((found, state))
}

fn read_state<S: StateMachine>(
    disk: &mut dyn Disk,
    file: FileId,
    (template, directory): (&S, &Path),
    body: Range<u64>,
) -> Result<State<S>, ReadError> {
    let mut source = Source::new(disk, file, body);
    let state = State::read_with_files(template, &mut source, &state_directory(directory));
    source.failed.map_or(state, |error| Err(error.into()))
}

/// Verifies the magic, identity and checksum. Returns the file's metadata and the byte range of its body.
fn verify(
    disk: &mut dyn Disk,
    file: FileId,
    identity: u64,
) -> Result<(SnapshotFile, Range<u64>), ReadError> {
    let bytes = disk.len(file)?;
    if bytes < 24 {
        return Err(ReadError::corrupt("shorter than its header"));
    }
    if bytes > MAX_SNAPSHOT_BYTES {
        return Err(ReadError::corrupt("exceeds the maximum snapshot size"));
    }
    let content = bytes - 4;
    let mut begin = [0; 8];
    read_exact_at(disk, file, 0, &mut begin)?;
    // Check the format before the checksum, so that a file of an unknown version is reported as such.
    head::check_format(&begin).map_err(ReadError::Corrupt)?;
    let mut checksum = [0; 4];
    read_exact_at(disk, file, content, &mut checksum)?;
    let checksum = u32::from_le_bytes(checksum);
    if checksum_of(disk, file, content)? != checksum {
        return Err(ReadError::corrupt("checksum does not match"));
    }
    let head = head::load(disk, file)?;
    if head.identity != identity {
        return Err(ReadError::corrupt("belongs to another cluster"));
    }
    if head.file.end > content {
        return Err(ReadError::corrupt(
            "the disk state machine's file is too long",
        ));
    }
    let found = SnapshotFile {
        is_whole: head.is_whole(),
        meta: head.meta,
        bytes,
        checksum,
    };
    Ok((found, head.file.end..content))
}

fn checksum_of(disk: &mut dyn Disk, file: FileId, len: u64) -> io::Result<u32> {
    let mut checksum = 0;
    Source::new(disk, file, 0..len).for_each_chunk(|_, chunk| {
        checksum = crc32c::crc32c_append(checksum, chunk);
        Ok(())
    })?;
    Ok(checksum)
}

/// A sequential reader over a byte range of a file.
struct Source<'a> {
    disk: &'a mut dyn Disk,
    file: FileId,
    left: Range<u64>,
    buffer: Vec<u8>,
    used: usize,
    /// The disk error, if any. It is kept separately because a parser would report it as corrupt content.
    failed: Option<io::Error>,
}

impl<'a> Source<'a> {
    fn new(disk: &'a mut dyn Disk, file: FileId, left: Range<u64>) -> Self {
        Source {
            disk,
            file,
            left,
            buffer: Vec::new(),
            used: 0,
            failed: None,
        }
    }

    /// Passes all remaining bytes to `take`, one chunk at a time.
    fn for_each_chunk(
        mut self,
        mut take: impl FnMut(&mut dyn Disk, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        while !self.fill_buf()?.is_empty() {
            take(&mut *self.disk, &self.buffer[self.used..])?;
            self.used = self.buffer.len();
        }
        Ok(())
    }
}

impl BufRead for Source<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.used == self.buffer.len() {
            let len = (self.left.end - self.left.start).min(BUFFER_BYTES as u64);
            self.buffer.resize(len as usize, 0);
            self.used = 0;
            let read = read_exact_at(self.disk, self.file, self.left.start, &mut self.buffer);
            if let Err(error) = read {
                self.buffer.clear();
                let kind = error.kind();
                self.failed = Some(error);
                return Err(kind.into());
            }
            self.left.start += len;
        }
        Ok(&self.buffer[self.used..])
    }

    fn consume(&mut self, amount: usize) {
        self.used += amount;
    }
}

impl SnapshotSource for Source<'_> {
    fn disk(&mut self) -> &mut dyn Disk {
        self.disk
    }
}

impl Read for Source<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut chunk = self.fill_buf()?;
        let read = chunk.read(buffer)?;
        self.consume(read);
        Ok(read)
    }
}

/// Reads at most `len` bytes of a snapshot at `offset`, for sending. Returns no bytes if another snapshot has replaced
/// the file.
pub fn read_chunk(
    disk: &mut dyn Disk,
    directory: &Path,
    snapshot: &SnapshotFile,
    offset: u64,
    len: usize,
) -> io::Result<Vec<u8>> {
    let name = file_name(&snapshot.meta);
    let file = disk.open(&directory.join(name), OpenMode::Read)?;
    let result = disk.len(file).and_then(|total| {
        if total != snapshot.bytes {
            return Ok(Vec::new());
        }
        let mut bytes = vec![0; (total.saturating_sub(offset) as usize).min(len)];
        read_exact_at(disk, file, offset, &mut bytes)?;
        Ok(bytes)
    });
    disk.close(file);
    result
}
