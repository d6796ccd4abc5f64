//! A full snapshot for transfer, assembled from data that the local snapshot file omits: the disk state machine's file
//! or the state machine's files.

use super::{
    ReadError, SnapshotFile, Source, file_name,
    head::{self, Head},
    made::Made,
};
use crate::{HeldFile, HeldPart, State, StateMachine, StoreError};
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
    held: HeldFile,
    /// The parts, in order.
    parts: Vec<Part>,
}

#[derive(Debug)]
enum Part {
    Bytes(Vec<u8>),
    File(PathBuf, Range<u64>),
    Made(Made),
}

impl Part {
    fn bytes(&self) -> u64 {
        match self {
            Part::Bytes(bytes) => bytes.len() as u64,
            Part::File(_, range) => range.end - range.start,
            Part::Made(made) => made.bytes(),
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
        held: HeldFile,
    ) -> Result<Option<Self>, StoreError> {
        WholeSnapshot::while_held(disk, held, |disk, held| {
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
            WholeSnapshot::join(disk, head, held, vec![state]).map(Some)
        })
    }

    /// Like `new`, for a file-backed state, which is serialized during the transfer in chunks of about `chunk_bytes`.
    /// `on_disk` and `held` are the disk state machine's last index and file. Also returns `None` if `stop` is set in
    /// the meantime.
    pub fn of_files<S: StateMachine>(
        disk: &mut dyn Disk,
        (identity, meta): (u64, SnapshotMeta),
        state: &State<S>,
        (on_disk, held): (Index, HeldFile),
        chunk_bytes: usize,
        stop: &AtomicBool,
    ) -> Result<Option<Self>, StoreError> {
        WholeSnapshot::while_held(disk, held, |disk, held| {
            let Some(made) = Made::of(state.machine().clone(), chunk_bytes, stop)? else {
                return Ok(None);
            };
            let mut prelude = Vec::new();
            state.write_prelude(&mut prelude, None)?;
            let head = Head {
                identity,
                meta,
                on_disk,
                file: 0..0,
            };
            let state = vec![Part::Bytes(prelude), Part::Made(made)];
            WholeSnapshot::join(disk, head, held, state).map(Some)
        })
    }

    fn while_held(
        disk: &mut dyn Disk,
        held: HeldFile,
        make: impl FnOnce(&mut dyn Disk, HeldFile) -> Result<Option<Self>, StoreError>,
    ) -> Result<Option<Self>, StoreError> {
        if !held.is_whole(disk) {
            return Ok(None);
        }
        let made = make(disk, held.clone());
        if held.is_held() { made } else { Ok(None) }
    }

    fn join(
        disk: &mut dyn Disk,
        mut head: Head,
        held: HeldFile,
        state: Vec<Part>,
    ) -> Result<Self, StoreError> {
        let mut of_machine = Vec::new();
        for part in held.parts() {
            of_machine.push(match part {
                HeldPart::Bytes(bytes) => Part::Bytes(bytes.clone()),
                HeldPart::File(path) => {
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
                    Source::new(disk, file, range.clone()).pass_on(|_, chunk| {
                        checksum = crc32c::crc32c_append(checksum, chunk);
                        Ok(())
                    })
                })?,
                Part::Made(made) => checksum = made.append_to(checksum),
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
            held,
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
        match self.held.is_held() {
            true => read.map(Some),
            false => Ok(None),
        }
    }

    fn read_parts(&self, disk: &mut dyn Disk, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let wanted = offset..(offset + len as u64).min(self.file.bytes);
        let (mut read, mut begin) = (Vec::new(), 0);
        for part in &self.parts {
            let end = begin + part.bytes();
            let from = wanted.start.clamp(begin, end) - begin;
            let to = wanted.end.clamp(begin, end) - begin;
            begin = end;
            if from >= to {
                continue;
            }
            match part {
                Part::Bytes(bytes) => read.extend(&bytes[from as usize..to as usize]),
                Part::Made(made) => made.read(from..to, &mut read)?,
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
