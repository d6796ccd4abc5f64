//! The store as bytes.
//!
//! ```text
//! version u8 = 1 | revision u64 | compact_revision u64 | changes...
//! changes: length u64 | postcard (revision, [change])          a length of 0 ends the snapshot
//! ```
//! Integers are little-endian. The index is not written: replaying the changes makes it.

use crate::{Kv, Mutant, store::Change};
use fnv::FnvHasher;
use holdfast_replica::CorruptSnapshot;
use std::{
    hash::Hasher,
    io::{self, Read, Write},
};

const VERSION: u8 = 1;
/// Bytes after which a piece ends.
const PIECE_BYTES: usize = 256 << 10;

/// The bytes of a store's snapshot, in pieces.
#[derive(Debug)]
pub struct SnapshotPieces {
    kv: Kv,
    /// The revision with which the next piece begins, 0 for the first. `None` after the last.
    next: Option<u64>,
}

impl Kv {
    /// The snapshot of this store, for a reader who takes it at its own pace.
    pub fn snapshot_pieces(&self) -> SnapshotPieces {
        SnapshotPieces {
            kv: self.clone(),
            next: Some(0),
        }
    }
}

impl Iterator for SnapshotPieces {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        let (from, mut piece) = (self.next.take()?, Vec::new());
        if from == 0 {
            piece.push(VERSION);
            piece.extend(self.kv.revision().to_le_bytes());
            piece.extend(self.kv.compact_revision().to_le_bytes());
        }
        for entry in self.kv.changes_from(from) {
            if piece.len() >= PIECE_BYTES {
                self.next = Some(entry.0);
                return Some(piece);
            }
            let begin = piece.len() + 8;
            piece.resize(begin, 0);
            postcard::to_io(&entry, &mut piece).expect("changes encode");
            let length = (piece.len() - begin) as u64;
            piece[begin - 8..begin].copy_from_slice(&length.to_le_bytes());
        }
        piece.extend(0_u64.to_le_bytes());
        Some(piece)
    }
}

pub fn write(kv: &Kv, sink: &mut dyn Write) -> io::Result<()> {
    kv.snapshot_pieces()
        .try_for_each(|piece| sink.write_all(&piece))
}

pub fn read(source: &mut dyn Read, mutant: Option<Mutant>) -> Result<Kv, CorruptSnapshot> {
    let [version] = take(source)?;
    if version != VERSION {
        return Err(corrupt(format!("version {version} is not known here")));
    }
    let revision = u64::from_le_bytes(take(source)?);
    let compact_revision = u64::from_le_bytes(take(source)?);
    if compact_revision == 0 || compact_revision > revision {
        return Err(corrupt(format!(
            "compacted at {compact_revision} of {revision}"
        )));
    }
    let mut kv = Kv::with_revisions(revision, compact_revision).with_mutant(mutant);
    let mut last = 1;
    loop {
        let len = u64::from_le_bytes(take(source)?);
        if len == 0 {
            return Ok(kv);
        }
        // Not allocated before it is there: the length may be a lie.
        let mut bytes = Vec::new();
        source
            .take(len)
            .read_to_end(&mut bytes)
            .map_err(|error| corrupt(error.to_string()))?;
        let (at, changes): (u64, Vec<Change>) =
            postcard::from_bytes(&bytes).map_err(|error| corrupt(error.to_string()))?;
        if at <= last || at > revision || changes.is_empty() {
            return Err(corrupt(format!("revision {at} after {last} of {revision}")));
        }
        last = at;
        kv.restore(at, changes);
    }
}

/// A hash over the bytes of the snapshot.
pub fn digest(kv: &Kv) -> u64 {
    let mut hash = Hash(FnvHasher::default());
    write(kv, &mut hash).expect("a hash takes everything");
    hash.0.finish()
}

/// Takes what is written for its hash alone.
struct Hash(FnvHasher);

impl Write for Hash {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn take<const N: usize>(source: &mut dyn Read) -> Result<[u8; N], CorruptSnapshot> {
    let mut bytes = [0; N];
    source
        .read_exact(&mut bytes)
        .map_err(|error| corrupt(error.to_string()))?;
    Ok(bytes)
}

fn corrupt(what: String) -> CorruptSnapshot {
    CorruptSnapshot(format!("key-value store: {what}"))
}
