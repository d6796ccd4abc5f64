//! A full snapshot for transfer, assembled from data that the local snapshot file omits: the disk state machine's file
//! or the state machine's files.

use super::{
    ReadError, SnapshotFile, Source, file_name,
    head::{self, Head},
    serialized::GeneratedPart,
};
use crate::{PinnedFile, PinnedPart, State, StateMachine, StoreError};
use holdfast_host::{Disk, FileId, OpenMode, read_exact_at};
use holdfast_raft::{Index, SnapshotMeta};
use std::{
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

/// A full snapshot assembled from the replica's local snapshot and the disk state machine's held file. Nothing is
/// copied; chunks are read from the original files.
#[derive(Debug)]
pub struct WholeSnapshot {
    file: SnapshotFile,
    pinned: PinnedFile,
    /// The parts, in order.
    parts: Vec<Part>,
}

#[derive(Debug)]
enum Part {
    Bytes(Vec<u8>),
    File(PathBuf, Range<u64>),
    Made(GeneratedPart),
}

impl Part {
    fn bytes(&self) -> u64 {
        match self {
            Part::Bytes(bytes) => bytes.len() as u64,
            Part::File(_, range) => range.end - range.start,
            Part::Made(generated) => generated.bytes(),
        }
    }
}

impl WholeSnapshot {
    /// Assembles a snapshot and reads it once to compute its checksum. Returns `None` if the held file is corrupt or
    /// has been revoked in the meantime.
    pub fn new(
        disk: &mut dyn Disk,
        directory: &Path,
        own: &SnapshotFile,
        pinned: PinnedFile,
    ) -> Result<Option<Self>, StoreError> {
        WholeSnapshot::while_pinned(disk, pinned, |disk, pinned| {
            let name = file_name(&own.meta);
            let path = directory.join(&name);
            let head = with_file(disk, &path, |disk, file| Ok(head::load(disk, file)))?
                .map_err(|error: ReadError| error.of(&name))?;
            // The receiver would accept a corrupt state, because the checksum is recomputed.
            super::verify_file(
                disk,
                directory,
                head.identity,
                (own.meta.index, own.meta.term),
            )?;
            let state = Part::File(path, head.file.end..own.bytes - 4);
            WholeSnapshot::join(disk, head, pinned, vec![state]).map(Some)
        })
    }

    /// Like `new`, for a file-backed state, which is serialized during the transfer in chunks of about `chunk_bytes`.
    /// `on_disk` and `pinned` are the disk state machine's last index and file. Also returns `None` if `stop` is set in
    /// the meantime.
    pub fn of_files<S: StateMachine>(
        disk: &mut dyn Disk,
        (identity, meta): (u64, SnapshotMeta),
        state: &State<S>,
        (on_disk, pinned): (Index, PinnedFile),
        chunk_bytes: usize,
        stop: &AtomicBool,
    ) -> Result<Option<Self>, StoreError> {
        WholeSnapshot::while_pinned(disk, pinned, |disk, pinned| {
            let Some(generated) = GeneratedPart::of(state.machine().clone(), chunk_bytes, stop)?
            else {
                return Ok(None);
            };
            let mut prelude = Vec::new();
            state.write_prelude(&mut prelude)?;
            let head = Head {
                identity,
                meta,
                on_disk,
                file: 0..0,
            };
            let state = vec![Part::Bytes(prelude), Part::Made(generated)];
            WholeSnapshot::join(disk, head, pinned, state).map(Some)
        })
    }

    fn while_pinned(
        disk: &mut dyn Disk,
        pinned: PinnedFile,
        make: impl FnOnce(&mut dyn Disk, PinnedFile) -> Result<Option<Self>, StoreError>,
    ) -> Result<Option<Self>, StoreError> {
        if !pinned.is_whole(disk) {
            return Ok(None);
        }
        let result = make(disk, pinned.clone());
        if pinned.is_pinned() { result } else { Ok(None) }
    }

    fn join(
        disk: &mut dyn Disk,
        mut head: Head,
        pinned: PinnedFile,
        state: Vec<Part>,
    ) -> Result<Self, StoreError> {
        let mut of_machine = Vec::new();
        for part in pinned.parts() {
            of_machine.push(match part {
                PinnedPart::Bytes(bytes) => Part::Bytes(bytes.clone()),
                PinnedPart::File(path) => {
                    let len = with_file(disk, path, |disk, file| disk.len(file))?;
                    Part::File(path.clone(), 0..len)
                }
            });
        }
        head.file.end = head.file.start + of_machine.iter().map(Part::bytes).sum::<u64>();
        let mut parts = vec![Part::Bytes(head.encode()?)];
        parts.extend(of_machine);
        parts.extend(state);
        let mut checksum = 0;
        for part in &parts {
            match part {
                Part::Bytes(bytes) => checksum = crc32c::crc32c_append(checksum, bytes),
                Part::File(path, range) => with_file(disk, path, |disk, file| {
                    Source::new(disk, file, range.clone()).for_each_chunk(|_, chunk| {
                        checksum = crc32c::crc32c_append(checksum, chunk);
                        Ok(())
                    })
                })?,
                Part::Made(generated) => checksum = generated.append_to(checksum),
            }
        }
        parts.push(Part::Bytes(checksum.to_le_bytes().to_vec()));
        Ok(WholeSnapshot {
            file: SnapshotFile {
                meta: head.meta,
                bytes: parts.iter().map(Part::bytes).sum(),
                checksum,
                is_whole: true,
            },
            pinned,
            parts,
        })
    }

    pub fn file(&self) -> &SnapshotFile {
        &self.file
    }

    /// Reads at most `len` bytes at `offset`. Returns `None` if the held file has been revoked.
    pub fn read(
        &self,
        disk: &mut dyn Disk,
        offset: u64,
        len: usize,
    ) -> io::Result<Option<Vec<u8>>> {
        let read = self.read_parts(disk, offset, len);
        if self.pinned.is_pinned() {
            read.map(Some)
        } else {
            Ok(None)
        }
    }

    fn read_parts(&self, disk: &mut dyn Disk, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let requested = offset..(offset + len as u64).min(self.file.bytes);
        let mut read = Vec::new();
        let mut begin = 0;
        for part in &self.parts {
            let end = begin + part.bytes();
            let from = requested.start.clamp(begin, end) - begin;
            let to = requested.end.clamp(begin, end) - begin;
            begin = end;
            if from >= to {
                continue;
            }
            match part {
                Part::Bytes(bytes) => read.extend(&bytes[from as usize..to as usize]),
                Part::Made(generated) => generated.read(from..to, &mut read)?,
                Part::File(path, range) => {
                    let known = read.len();
                    read.resize(known + (to - from) as usize, 0);
                    with_file(disk, path, |disk, file| {
                        read_exact_at(disk, file, range.start + from, &mut read[known..])
                    })?;
                }
            }
        }
        Ok(read)
    }
}

/// Opens a file for reading for the duration of a call.
fn with_file<T>(
    disk: &mut dyn Disk,
    path: &Path,
    read: impl FnOnce(&mut dyn Disk, FileId) -> io::Result<T>,
) -> io::Result<T> {
    let file = disk.open(path, OpenMode::Read)?;
    let result = read(disk, file);
    disk.close(file);
    result
}
