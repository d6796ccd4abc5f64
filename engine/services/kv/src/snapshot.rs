//! The store as bytes.
//!
//! ```text
//! version u8 | revision u64 | compact_revision u64 | annex, in version 2 | changes...
//! annex:   length u64 | postcard (leases, users, ...)
//! changes: length u64 | postcard (revision, [change]) | postcard [lease], if a change has one
//! ```
//! A length of 0 ends the changes. Integers are little-endian. The index is not written: replaying the changes makes it. A store
//! whose annex was never used writes version 1, which every program reads.

use crate::{
    EtcdMutant, Kv,
    store::{Annex, Change},
};
use fnv::FnvHasher;
use holdfast_replica::CorruptSnapshot;
use std::{
    hash::Hasher,
    io::{self, Read, Write},
};

const PLAIN: u8 = 1;
const WITH_ANNEX: u8 = 2;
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
            let annex = &self.kv.annex;
            piece.push(if annex.is_used { WITH_ANNEX } else { PLAIN });
            piece.extend(self.kv.revision().to_le_bytes());
            piece.extend(self.kv.swept_revision().to_le_bytes());
            if annex.is_used {
                put_part(&mut piece, |part| encode(annex, part));
            }
        }
        for entry in self.kv.changes_from(from) {
            if piece.len() >= PIECE_BYTES {
                self.next = Some(entry.0);
                return Some(piece);
            }
            put_part(&mut piece, |part| {
                encode(&entry, part);
                let leases = entry.1.iter().flat_map(|change| &change.stored);
                let leases = leases.map(|stored| stored.lease);
                if leases.clone().any(|lease| lease != 0) {
                    encode(&leases.collect::<Vec<_>>(), part);
                }
            });
        }
        piece.extend(0_u64.to_le_bytes());
        Some(piece)
    }
}

fn encode(value: &impl serde::Serialize, out: &mut Vec<u8>) {
    postcard::to_io(value, out).expect("it is plain data");
}

/// Writes a part behind its length.
fn put_part(piece: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let begin = piece.len() + 8;
    piece.resize(begin, 0);
    write(piece);
    let length = (piece.len() - begin) as u64;
    piece[begin - 8..begin].copy_from_slice(&length.to_le_bytes());
}

fn take_part(source: &mut dyn Read) -> Result<Vec<u8>, CorruptSnapshot> {
    let len = u64::from_le_bytes(take(source)?);
    // Not allocated before it is there: the length may be a lie.
    let mut bytes = Vec::new();
    match source.take(len).read_to_end(&mut bytes) {
        Ok(read) if read as u64 == len => Ok(bytes),
        Ok(_) => Err(corrupt("it ends too early".to_owned())),
        Err(error) => Err(corrupt(error.to_string())),
    }
}

fn decode_changes(part: &[u8], kv: &Kv) -> postcard::Result<(u64, Vec<Change>)> {
    let ((at, mut changes), rest): ((u64, Vec<Change>), _) = postcard::take_from_bytes(part)?;
    if !rest.is_empty() && !kv.plants(EtcdMutant::LeaseKeysLostInSnapshot) {
        let leases: Vec<i64> = postcard::from_bytes(rest)?;
        let puts = changes.iter_mut().flat_map(|change| &mut change.stored);
        puts.zip(leases)
            .for_each(|(stored, lease)| stored.lease = lease);
    }
    Ok((at, changes))
}

pub fn write(kv: &Kv, sink: &mut dyn Write) -> io::Result<()> {
    kv.snapshot_pieces()
        .try_for_each(|piece| sink.write_all(&piece))
}

/// Reads a snapshot. The store gets the planted bugs of `template`.
pub fn read(source: &mut dyn Read, template: &Kv) -> Result<Kv, CorruptSnapshot> {
    let [version] = take(source)?;
    if ![PLAIN, WITH_ANNEX].contains(&version) {
        return Err(corrupt(format!("version {version} is not known here")));
    }
    let revision = u64::from_le_bytes(take(source)?);
    let compact_revision = u64::from_le_bytes(take(source)?);
    if compact_revision == 0 || compact_revision > revision {
        return Err(corrupt(format!(
            "compacted at {compact_revision} of {revision}"
        )));
    }
    let mut kv = Kv::with_revisions(revision, compact_revision);
    (kv.mutant, kv.etcd_mutant) = (template.mutant, template.etcd_mutant);
    if version == WITH_ANNEX {
        let annex = postcard::from_bytes::<Annex>(&take_part(source)?);
        kv.annex = annex.map_err(|error| corrupt(error.to_string()))?;
        if kv.compact_revision() > revision {
            return Err(corrupt(format!("compacted beyond revision {revision}")));
        }
        if kv.plants(EtcdMutant::AuthLostInSnapshot) {
            std::sync::Arc::make_mut(&mut kv.annex.users).is_on = false;
        }
    }
    let mut last = 1;
    loop {
        let part = take_part(source)?;
        if part.is_empty() {
            return Ok(kv);
        }
        let decoded = decode_changes(&part, &kv);
        let (at, changes) = decoded.map_err(|error| corrupt(error.to_string()))?;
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
