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
//! A replica's own snapshots leave the disk machine's file out, because the machine is durable by itself. A snapshot that is
//! sent holds it ([`WholeSnapshot`]); the receiver stores it as a file of its own ([`Incoming`]). Likewise, own snapshots only name the
//! [files of a state machine](crate::StateFiles), and one that is sent holds all of its state.
//!
//! A file is written under a name ending in `.tmp` (its own snapshot) or in its length, its checksum and `.part` (one
//! that the leader sends), synced, renamed to `snapshot-<index>-<term>` in 16 hexadecimal digits each, and the directory
//! synced. A file with the final name is therefore whole; one whose checksum fails was damaged afterwards. A received file of
//! the disk machine is named `machine-<index>-<term>` before its snapshot has a final name.

mod head;
mod incoming;
mod made;
mod own;
mod whole;

use head::Head;
pub use incoming::Incoming;
pub use whole::WholeSnapshot;

use crate::{
    CorruptSnapshot, Mutant, ReadError, SnapshotSource, StateMachine, StoreError,
    state::State,
    state_files::{FOLDER, state_folder},
};
use holdfast_host::{Disk, FileId, OpenMode, read_exact_at, write_all_at};
use holdfast_raft::{Index, SnapshotMeta};
use std::{
    io::{self, BufRead, Read, Write},
    ops::Range,
    path::Path,
};

/// Largest snapshot that is read back or received.
pub const MAX_SNAPSHOT_BYTES: u64 = 1 << 40;
const BUFFER_BYTES: usize = 256 * 1024;
/// Length of a snapshot's final name.
const NAME_BYTES: usize = "snapshot-".len() + 16 + "-".len() + 16;

/// The final name of a snapshot.
pub fn file_name(meta: &SnapshotMeta) -> String {
    format!("snapshot-{:016x}-{:016x}", meta.index, meta.term)
}

/// Index and term in the name of a snapshot, or of a disk machine's file that came with one.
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

/// A whole snapshot file on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotFile {
    /// What it stands for.
    pub meta: SnapshotMeta,
    /// Its length in bytes.
    pub bytes: u64,
    /// Its checksum.
    pub checksum: u32,
    /// True if it can be sent: then it holds all of the state, with the disk machine's file if there is such a machine.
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

/// Writes `state` as the snapshot `meta`; it is durable under its final name when this returns. The disk machine has applied
/// everything up to `on_disk`, durably.
pub fn write<S: StateMachine>(
    disk: &mut dyn Disk,
    directory: &Path,
    identity: u64,
    meta: &SnapshotMeta,
    state: &State<S>,
    on_disk: Index,
    mutant: Option<Mutant>,
) -> Result<SnapshotFile, StoreError> {
    let write_files =
        |files: &dyn crate::StateFiles| files.write_files(disk, &state_folder(directory));
    let in_files = state.files().map(write_files).transpose()?;
    let temporary = directory.join(format!("{}.tmp", file_name(meta)));
    let file = disk.open(&temporary, OpenMode::Create)?;
    let result = (|| {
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
        state.write_prelude(&mut sink, mutant)?;
        match &in_files {
            Some(named) => sink.write_all(named)?,
            None => state.machine().write_snapshot(&mut sink)?,
        }
        let checksum = sink.checksum;
        sink.write_all(&checksum.to_le_bytes())?;
        sink.flush()?;
        let bytes = sink.offset;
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
        // On a full disk, the next start needs that room before it would remove the file.
        let _ = disk.remove(&temporary);
    }
    let written = result?;
    publish(disk, directory, &temporary, meta)?;
    Ok(written)
}

/// The file in a snapshot that a disk machine has to take over.
pub enum MachineFile {
    /// The machine has applied as much already.
    Known,
    /// The file is there, durable, and has everything up to this index.
    There(Index),
    /// The snapshot was taken beside a machine that had applied more than this one, and the file is not there.
    Missing,
}

/// The name of the disk machine's file that came with a snapshot.
pub fn machine_name(meta: &SnapshotMeta) -> String {
    format!("machine-{:016x}-{:016x}", meta.index, meta.term)
}

/// Finds the disk machine's file of a verified snapshot, for a machine that has applied everything up to `applied`. In
/// snapshots of earlier versions the file is a part of them, and is copied to its place.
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

/// Returns true if a snapshot relies on data of the disk machine that are neither in it nor in a file beside it.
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
        // A replica that runs has replaced it.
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
    Source::new(disk, from, range).pass_on(|disk, piece| {
        write_all_at(disk, to, at, piece)?;
        at += piece.len() as u64;
        Ok(())
    })?;
    disk.sync(to)
}

/// Gives a synced file its final name.
fn publish(
    disk: &mut dyn Disk,
    directory: &Path,
    from: &Path,
    meta: &SnapshotMeta,
) -> io::Result<()> {
    disk.rename(from, &directory.join(file_name(meta)))?;
    disk.sync_dir(directory)
}

/// Clears `directory` up: leftovers of interrupted writes are removed. What has come of a snapshot that was being received stays:
/// [`Incoming`] goes on from there. Returns true if the state machine has a folder there.
pub fn tidy(disk: &mut dyn Disk, directory: &Path) -> io::Result<bool> {
    let names = disk.list(directory)?;
    for name in names.iter().filter(|name| name.ends_with(".tmp")) {
        disk.remove(&directory.join(name))?;
    }
    Ok(names.iter().any(|name| name == FOLDER))
}

/// The snapshots in `directory` by (index, term), oldest first.
pub fn list_names(disk: &mut dyn Disk, directory: &Path) -> io::Result<Vec<(u64, u64)>> {
    let names = disk.list(directory)?;
    let snapshots = names.iter().filter(|name| name.starts_with("snapshot-"));
    let mut found: Vec<_> = snapshots.filter_map(|name| parse_name(name)).collect();
    found.sort_unstable();
    Ok(found)
}

/// Removes every snapshot older than `index`, and what has come of one.
pub fn remove_before(disk: &mut dyn Disk, directory: &Path, index: u64) -> io::Result<()> {
    for name in disk.list(directory)? {
        let whole = name.strip_suffix(".part").and_then(|n| n.get(..NAME_BYTES));
        let is_old = |name: &str| parse_name(name).is_some_and(|(i, _)| i < index);
        if is_old(whole.unwrap_or(&name)) {
            disk.remove(&directory.join(&name))?;
        }
    }
    disk.sync_dir(directory)
}

/// Reads a snapshot under its final name.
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
            "its name does not fit its content, index {} of term {}",
            meta.index, meta.term
        )))
    });
    disk.close(file);
    result.map_err(|error| error.of(&name))
}

impl ReadError {
    fn corrupt(what: impl Into<String>) -> Self {
        ReadError::Corrupt(CorruptSnapshot(what.into()))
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

/// Checks a snapshot, then reads its state: two passes over the file, neither of which holds it in memory.
fn read<S: StateMachine>(
    disk: &mut dyn Disk,
    file: FileId,
    identity: u64,
    (template, directory): (&S, &Path),
    is_expected: impl FnOnce(&SnapshotFile) -> Result<(), CorruptSnapshot>,
) -> Result<(SnapshotFile, State<S>), ReadError> {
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
    let state = State::read_with_files(template, &mut source, &state_folder(directory));
    source.failed.map_or(state, |error| Err(error.into()))
}

/// Checks magic, identity and checksum; the file's facts and where its body is.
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
        return Err(ReadError::corrupt("larger than any snapshot"));
    }
    let content = bytes - 4;
    let mut begin = [0; 8];
    read_exact_at(disk, file, 0, &mut begin)?;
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
        return Err(ReadError::corrupt("the disk machine's file is too long"));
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
    Source::new(disk, file, 0..len).pass_on(|_, piece| {
        checksum = crc32c::crc32c_append(checksum, piece);
        Ok(())
    })?;
    Ok(checksum)
}

/// A part of a file, read from its beginning to its end.
struct Source<'a> {
    disk: &'a mut dyn Disk,
    file: FileId,
    left: Range<u64>,
    buffer: Vec<u8>,
    used: usize,
    /// Whoever parses what is read takes an error of the disk for one of the content; here it is kept apart.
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

    /// Hands on all that is left, piece by piece.
    fn pass_on(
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
        let mut piece = self.fill_buf()?;
        let read = piece.read(buffer)?;
        self.consume(read);
        Ok(read)
    }
}

/// Reads at most `len` bytes of a snapshot from `offset`, for sending. Returns none if another snapshot has taken its name.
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
