//! Receiving a snapshot from the leader.

use super::{
    ReadError, SnapshotFile, Source, checksum_of, file_name,
    head::{self, Head},
    local_parts::OwnParts,
    publish, publish_machine_file, read, read_state, write,
};
use crate::{CorruptSnapshot, SharedFiles, StateMachine, StoreError, state::State};
use bytes::Bytes;
use holdfast_host::{Disk, FileId, OpenMode, write_all_at};
use holdfast_raft::Index;
use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Maximum number of out-of-order chunks to buffer.
const MAX_AHEAD: usize = 64;
/// Maximum bytes copied from local files per received chunk.
const COPIED_AT_ONCE: u64 = 4 << 20;
/// The sector size: the unit in which a disk writes atomically.
const SECTOR_BYTES: u64 = 512;

/// A snapshot that is being received from the leader in chunks.
///
/// Received bytes are appended to a file that is synced at every multiple of the stride, so a restarted process resumes
/// from the last such offset. If the snapshot includes the disk state machine's file, that part is written directly to
/// a separate file, which avoids a later copy.
#[derive(Clone, Debug)]
pub struct Incoming {
    /// The snapshot being received.
    pub file: SnapshotFile,
    /// The number of bytes received.
    pub received: u64,
    /// Out-of-order chunks by offset, at most [`MAX_AHEAD`].
    ahead: BTreeMap<u64, Bytes>,
    stride: u64,
    handle: FileId,
    directory: PathBuf,
    path: PathBuf,
    /// The part of the snapshot header received so far.
    head: Vec<u8>,
    machine: Option<MachinePart>,
    own: Option<OwnParts>,
}

/// The part of an incoming snapshot that is the disk state machine's file.
#[derive(Clone, Debug)]
struct MachinePart {
    handle: FileId,
    path: PathBuf,
    /// Its byte range in the snapshot.
    range: Range<u64>,
}

/// The last index and the checksum of a verified disk state machine file.
#[derive(Clone, Copy, Default)]
struct OnDisk {
    applied: Index,
    checksum: u32,
}

impl MachinePart {
    fn bytes(&self) -> u64 {
        self.range.end - self.range.start
    }

    /// Returns the offset of the state in the main file. It follows the header but does not share a sector with it.
    fn state_at(&self) -> u64 {
        self.range.start.next_multiple_of(SECTOR_BYTES)
    }
}

impl Incoming {
    /// Starts or resumes receiving `file`. Any other partially received snapshot is deleted.
    pub fn begin(
        disk: &mut dyn Disk,
        directory: &Path,
        file: SnapshotFile,
        stride: u64,
        own_files: Option<Arc<dyn SharedFiles>>,
    ) -> io::Result<Self> {
        let final_name = file_name(&file.meta);
        // Two snapshots at the same index can differ in their bytes. With the length and checksum in the name, only the
        // same file is resumed.
        let name = format!(
            "{final_name}-{:016x}-{:08x}.part",
            file.bytes, file.checksum
        );
        for other in disk.list(directory)? {
            let is_known = other == name || other == machine_part_name(&name);
            if other.ends_with(".part") && !is_known {
                disk.remove(&directory.join(&other))?;
            }
        }
        let path = directory.join(name);
        let handle = disk.open(&path, OpenMode::Create)?;
        let mut incoming = Incoming {
            file,
            received: 0,
            ahead: BTreeMap::new(),
            stride,
            handle,
            directory: directory.to_path_buf(),
            path,
            head: Vec::new(),
            machine: None,
            own: own_files.map(OwnParts::new),
        };
        incoming.resume(disk)?;
        Ok(incoming)
    }

    /// Finds the data that an earlier process received and synced, and truncates the rest.
    fn resume(&mut self, disk: &mut dyn Disk) -> io::Result<()> {
        let head = match head::load_bytes(disk, self.handle) {
            Ok(head) => head,
            Err(ReadError::Disk(error)) => return Err(error),
            Err(ReadError::Corrupt(_)) => return disk.set_len(self.handle, 0),
        };
        let available = disk.len(self.handle)?.min(self.file.bytes);
        // Bytes after the last multiple of the stride were not synced, and a crash may have left anything there.
        let synced = |available: u64| available - available % self.stride;
        let Some(machine) = self.open_machine(disk, &head)? else {
            self.received = synced(available);
            self.head = head[..head.len().min(self.received as usize)].to_vec();
            return disk.set_len(self.handle, self.received);
        };
        let start = machine.range.start;
        let end = machine.range.end;
        let part = disk.len(machine.handle)?.min(machine.bytes());
        let of_state = available.saturating_sub(machine.state_at());
        let received = synced(if part < machine.bytes() {
            start + part
        } else {
            end + of_state
        });
        if received < start {
            // The header is not known to be synced, so it may differ from what was sent.
            disk.close(machine.handle);
            return disk.set_len(self.handle, 0);
        }
        // Later writes may have corrupted the last sector of the synced data.
        let whole_sectors = |bytes: u64| bytes - bytes % SECTOR_BYTES;
        let (of_machine, of_state) = if received > end {
            (machine.bytes(), whole_sectors(received - end))
        } else {
            (whole_sectors(received - start), 0)
        };
        let state_at = machine.state_at();
        disk.set_len(machine.handle, of_machine)?;
        disk.set_len(self.handle, state_at + of_state)?;
        let received = start + of_machine + of_state;
        self.received = received;
        self.head = head;
        self.machine = Some(machine);
        Ok(())
    }

    /// Opens the file for the disk state machine's data, if the header indicates that there is any.
    fn open_machine(&self, disk: &mut dyn Disk, head: &[u8]) -> io::Result<Option<MachinePart>> {
        // A corrupt header is detected at the end by the checksum.
        let is_present = |head: &Head| !head.file.is_empty() && head.file.end <= self.file.bytes;
        let Some(head) = Head::decode(head).ok().filter(is_present) else {
            return Ok(None);
        };
        let part = self.path.file_name().unwrap_or_default();
        let name = machine_part_name(&part.to_string_lossy());
        let path = self.directory.join(name);
        Ok(Some(MachinePart {
            handle: disk.open(&path, OpenMode::Create)?,
            path,
            range: head.file,
        }))
    }

    /// Adds the chunk at `offset`, and any following data that the disk state machine already has in local files.
    pub fn write(&mut self, disk: &mut dyn Disk, offset: u64, bytes: Bytes) -> io::Result<()> {
        self.take(disk, offset, bytes)?;
        let Some(mut own) = self.own.take() else {
            return Ok(());
        };
        let copied = self.copy(disk, &mut own);
        self.own = Some(own);
        copied
    }

    /// Copies the next bytes from local files. The amount is limited so that log writes are not delayed.
    fn copy(&mut self, disk: &mut dyn Disk, own: &mut OwnParts) -> io::Result<()> {
        let until = self.received + COPIED_AT_ONCE;
        while self.received < until
            && let Some(machine) = &self.machine
            && machine.range.contains(&self.received)
            && let Some(bytes) =
                own.read(disk, machine.handle, self.received - machine.range.start)?
        {
            self.append(disk, &bytes)?;
        }
        Ok(())
    }

    /// Adds the chunk at `offset`. Duplicate chunks and chunks past the end are ignored. An out-of-order chunk is
    /// buffered if there is room.
    fn take(&mut self, disk: &mut dyn Disk, offset: u64, bytes: Bytes) -> io::Result<()> {
        let end = offset.checked_add(bytes.len() as u64);
        let is_expected = end.is_some_and(|end| end > self.received && end <= self.file.bytes);
        if !is_expected || (offset > self.received && self.ahead.len() >= MAX_AHEAD) {
            return Ok(());
        }
        self.ahead.insert(offset, bytes);
        while let Some(first) = self.ahead.first_entry()
            && *first.key() <= self.received
        {
            let (offset, bytes) = first.remove_entry();
            // A chunk can overlap what is stored, because resuming and local copies need not end at a chunk boundary.
            let known = (self.received - offset) as usize;
            if let Some(new_bytes) = bytes.get(known..) {
                self.append(disk, new_bytes)?;
            }
        }
        Ok(())
    }

    fn append(&mut self, disk: &mut dyn Disk, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            // Split at the stride, so that each sync happens at exactly the offset that `resume` assumes.
            let remaining = self.stride - self.received % self.stride;
            let (now, later) = bytes.split_at(bytes.len().min(remaining as usize));
            self.learn(disk, now)?;
            self.write_next(disk, now)?;
            self.received += now.len() as u64;
            bytes = later;
            // Sync before writing further, so that the file length shows how much is synced.
            if self.received.is_multiple_of(self.stride) && !self.is_complete() {
                self.sync(disk)?;
                disk.sync_dir(&self.directory)?;
            }
        }
        Ok(())
    }

    /// Accumulates the snapshot header. Once complete, it shows whether the disk state machine's file follows.
    fn learn(&mut self, disk: &mut dyn Disk, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty()
            && let Ok(needed) = Head::bytes(&self.head)
            && self.head.len() < needed
        {
            let (now, later) = bytes.split_at(bytes.len().min(needed - self.head.len()));
            self.head.extend(now);
            bytes = later;
            if Head::bytes(&self.head).is_ok_and(|needed| needed == self.head.len())
                && let Some(machine) = self.open_machine(disk, &self.head)?
            {
                disk.set_len(machine.handle, 0)?;
                self.machine = Some(machine);
            }
        }
        Ok(())
    }

    /// Writes the next bytes to the main file or the disk state machine's file, according to their offset.
    fn write_next(&mut self, disk: &mut dyn Disk, bytes: &[u8]) -> io::Result<()> {
        let at = self.received;
        let Some(machine) = &self.machine else {
            return write_all_at(disk, self.handle, at, bytes);
        };
        let end = at + bytes.len() as u64;
        let cut = |position: u64| (position.clamp(at, end) - at) as usize;
        let start = cut(machine.range.start);
        let behind = cut(machine.range.end);
        if start > 0 {
            write_all_at(disk, self.handle, at, &bytes[..start])?;
        }
        if start < behind {
            let offset = at + start as u64 - machine.range.start;
            write_all_at(disk, machine.handle, offset, &bytes[start..behind])?;
        }
        if behind < bytes.len() {
            let offset = at + behind as u64 - machine.range.end + machine.state_at();
            write_all_at(disk, self.handle, offset, &bytes[behind..])?;
        }
        Ok(())
    }

    fn sync(&self, disk: &mut dyn Disk) -> io::Result<()> {
        if let Some(machine) = &self.machine {
            disk.sync(machine.handle)?;
        }
        disk.sync(self.handle)
    }

    /// Returns true if the whole snapshot has been received.
    pub fn is_complete(&self) -> bool {
        self.received == self.file.bytes
    }

    /// Makes the snapshot durable under its final name and reads its state. On a checksum mismatch, removes the file
    /// and returns an error; the snapshot is then resent from the start.
    pub fn finish<S: StateMachine>(
        self,
        disk: &mut dyn Disk,
        identity: u64,
        template: &S,
    ) -> Result<(SnapshotFile, State<S>), StoreError> {
        assert!(self.is_complete());
        // `append` does not sync the last bytes, and a file must be durable before it gets its final name.
        self.sync(disk)?;
        let result = match &self.machine {
            None => read(
                disk,
                self.handle,
                identity,
                (template, &self.directory),
                |found| {
                    if *found == self.file {
                        Ok(())
                    } else {
                        Err(not_announced())
                    }
                },
            )
            .map(|(_, state)| (OnDisk::default(), state)),
            Some(machine) => self.verify_with_machine_file(disk, machine, identity, template),
        };
        match result {
            Ok((on_disk, state)) => {
                let file = self.publish(disk, identity, on_disk, &state)?;
                Ok((file, state))
            }
            Err(error) => {
                let name = file_name(&self.file.meta);
                self.abandon(disk)?;
                Err(error.of(&name))
            }
        }
    }

    /// Verifies a snapshot that includes the disk state machine's file. The files are read back, so that a lost write is
    /// detected too.
    fn verify_with_machine_file<S: StateMachine>(
        &self,
        disk: &mut dyn Disk,
        machine: &MachinePart,
        identity: u64,
        template: &S,
    ) -> Result<(OnDisk, State<S>), ReadError> {
        let state_at = machine.state_at();
        let end = disk.len(self.handle)?.saturating_sub(4);
        if end < state_at || disk.len(machine.handle)? != machine.bytes() {
            return Err(ReadError::corrupt("it is truncated"));
        }
        let checksum = checksum_of(disk, machine.handle, machine.bytes())?;
        let of_head = crc32c::crc32c(&self.head);
        // The announced checksum covers the bytes in the order sent: header, disk state machine's file, state.
        // Combining avoids a second pass over that file.
        let mut combined = crc32c::crc32c_combine(of_head, checksum, machine.bytes() as usize);
        Source::new(disk, self.handle, state_at..end).for_each_chunk(|_, chunk| {
            combined = crc32c::crc32c_append(combined, chunk);
            Ok(())
        })?;
        if combined != self.file.checksum {
            return Err(ReadError::corrupt("checksum does not match"));
        }

        let head = Head::decode(&self.head).map_err(ReadError::Corrupt)?;
        if head.identity != identity || head.meta != self.file.meta {
            return Err(ReadError::Corrupt(not_announced()));
        }
        let body = state_at..end;
        let state = read_state(disk, self.handle, (template, &self.directory), body)?;
        let applied = head.on_disk;
        Ok((OnDisk { applied, checksum }, state))
    }

    /// Renames the files to their final names. The disk state machine's file is renamed first, because the snapshot
    /// depends on it.
    fn publish<S: StateMachine>(
        &self,
        disk: &mut dyn Disk,
        identity: u64,
        on_disk: OnDisk,
        state: &State<S>,
    ) -> Result<SnapshotFile, StoreError> {
        let directory = &self.directory;
        let meta = &self.file.meta;
        disk.close(self.handle);
        if let Some(machine) = &self.machine {
            disk.close(machine.handle);
            publish_machine_file(disk, &machine.path, on_disk.checksum, directory, meta)?;
        } else if state.files().is_none() {
            publish(disk, directory, &self.path, meta)?;
            return Ok(self.file.clone());
        }
        // The received file does not have the layout of a local snapshot, which only references the state machines'
        // files. Write one before removing it.
        let file = write(disk, directory, identity, meta, state, on_disk.applied)?;
        disk.remove(&self.path)?;
        Ok(file)
    }

    /// Aborts the transfer and removes its files.
    pub fn abandon(self, disk: &mut dyn Disk) -> io::Result<()> {
        disk.close(self.handle);
        disk.remove(&self.path)?;
        if let Some(machine) = self.machine {
            disk.close(machine.handle);
            disk.remove(&machine.path)?;
        }
        Ok(())
    }
}

fn not_announced() -> CorruptSnapshot {
    CorruptSnapshot("does not match the snapshot that the leader announced".into())
}

/// Returns the temporary name of the disk state machine's file in an incoming snapshot.
fn machine_part_name(part: &str) -> String {
    let name = part.strip_suffix(".part").unwrap_or(part);
    format!("{name}-machine.part")
}
