//! The store's snapshot format.
//!
//! ```text
//! version u8 | revision u64 | compact_revision u64 | metadata, in version 2 | changes...
//! metadata: length u64 | postcard (leases, users, ...)
//! changes: length u64 | postcard (revision, [change]) | postcard [lease], if a change has one
//! ```
//! A length of 0 ends the changes. Integers are little-endian. The index is not written; replaying the changes rebuilds
//! it. A store whose metadata was never used writes version 1, which every release can read.
//!
//! Version 3 appears only in the local snapshots of a file-backed store. It has one length-prefixed part, which
//! identifies the files.

use crate::{
    Kv,
    store::{Change, Metadata},
};
use fnv::FnvHasher;
use holdfast_planted::planted;
use holdfast_replica::{CorruptSnapshot, ReadError, SnapshotSource};
use std::{
    fmt::Display,
    hash::Hasher,
    io::{self, Read, Write},
    path::Path,
};

const PLAIN: u8 = 1;
const WITH_METADATA: u8 = 2;
const IN_FILES: u8 = 3;
/// The size at which a chunk ends.
const CHUNK_BYTES: usize = 256 << 10;

/// An iterator over the chunks of a store's snapshot.
#[derive(Debug)]
pub struct SnapshotChunks {
    kv: Kv,
    /// The first revision of the next chunk: 0 for the first chunk, and `None` after the last.
    next: Option<u64>,
}

impl Kv {
    /// Returns this store's snapshot as lazily encoded chunks.
    pub fn snapshot_chunks(&self) -> SnapshotChunks {
        SnapshotChunks {
            kv: self.clone(),
            next: Some(0),
        }
    }
}

impl Iterator for SnapshotChunks {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        let encoded;
        (encoded, self.next) = encode_chunk(&self.kv, self.next?, CHUNK_BYTES);
        Some(encoded)
    }
}

/// Encodes about `bytes` of a snapshot from a revision onward; 0 means the start. Also returns the next chunk's
/// revision.
pub fn encode_chunk(kv: &Kv, from: u64, bytes: usize) -> (Vec<u8>, Option<u64>) {
    let mut chunk = Vec::new();
    if from == 0 {
        chunk.push(if kv.metadata.is_used {
            WITH_METADATA
        } else {
            PLAIN
        });
        chunk.extend(kv.revision().to_le_bytes());
        chunk.extend(kv.swept_revision().to_le_bytes());
        if kv.metadata.is_used {
            put_part(&mut chunk, |part| encode(&kv.metadata, part));
        }
    }
    for (at, changes) in kv.changes_from(from) {
        put_part(&mut chunk, |part| {
            encode(&(at, &changes[..]), part);
            let leases = changes.iter().flat_map(|change| &change.stored);
            let leases = leases.map(|stored| stored.lease);
            if leases.clone().any(|lease| lease != 0) {
                encode(&leases.collect::<Vec<_>>(), part);
            }
        });
        if chunk.len() >= bytes {
            return (chunk, Some(at + 1));
        }
    }
    chunk.extend(0_u64.to_le_bytes());
    (chunk, None)
}

/// Encodes the local snapshot of a file-backed store, which `saved` describes.
pub fn naming_files(saved: &impl serde::Serialize) -> Vec<u8> {
    let mut bytes = vec![IN_FILES];
    put_part(&mut bytes, |part| encode(saved, part));
    bytes
}

fn encode(value: &impl serde::Serialize, out: &mut Vec<u8>) {
    postcard::to_extend(value, out).expect("it is plain data");
}

/// Writes a length-prefixed part.
fn put_part(chunk: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let begin = chunk.len() + 8;
    chunk.resize(begin, 0);
    write(chunk);
    let length = (chunk.len() - begin) as u64;
    chunk[begin - 8..begin].copy_from_slice(&length.to_le_bytes());
}

fn read_part(source: &mut dyn Read) -> Result<Vec<u8>, CorruptSnapshot> {
    let len = u64::from_le_bytes(take(source)?);
    // The length is untrusted, so limit the preallocation.
    let mut bytes = Vec::with_capacity(CHUNK_BYTES.min(len as usize));
    match source.take(len).read_to_end(&mut bytes) {
        Ok(read) if read as u64 == len => Ok(bytes),
        Ok(_) => Err(corrupt("unexpected end of data")),
        Err(error) => Err(corrupt(error)),
    }
}

fn decode_changes(part: &[u8]) -> Result<(u64, Vec<Change>), CorruptSnapshot> {
    let ((at, mut changes), rest): ((u64, Vec<Change>), _) =
        postcard::take_from_bytes(part).map_err(corrupt)?;
    if !rest.is_empty() && !planted!("lease-keys-lost-in-snapshot") {
        let leases: Vec<i64> = postcard::from_bytes(rest).map_err(corrupt)?;
        let puts = changes.iter_mut().flat_map(|change| &mut change.stored);
        puts.zip(leases)
            .for_each(|(stored, lease)| stored.lease = lease);
    }
    Ok((at, changes))
}

pub fn write(kv: &Kv, sink: &mut dyn Write) -> io::Result<()> {
    kv.snapshot_chunks()
        .try_for_each(|chunk| sink.write_all(&chunk))
}

/// Reads a snapshot into memory. The store gets the settings of `template`.
pub fn read(source: &mut dyn Read, template: &Kv) -> Result<Kv, CorruptSnapshot> {
    let [version] = take(source)?;
    let mut kv = read_head(source, version, template)?;
    let mut last = 1;
    while read_revision(source, &mut kv, &mut last)? {}
    Ok(kv)
}

/// Reads the snapshot at log index `index`, which may reference files in `directory`. Data that does not fit in memory
/// spills to new files there.
pub fn read_with_files(
    source: &mut dyn SnapshotSource,
    template: &Kv,
    directory: &Path,
    index: u64,
) -> Result<Kv, ReadError> {
    let [version] = take(source)?;
    if version == IN_FILES {
        return template.open_saved(&read_part(source)?, source.disk(), directory);
    }
    let mut kv = read_head(source, version, template)?;
    let mut last = 1;
    while read_revision(source, &mut kv, &mut last)? {
        kv.make_room(source.disk(), directory, (last, index))?;
    }
    kv.make_room(source.disk(), directory, (kv.revision(), index))?;
    Ok(kv)
}

/// Reads the fields between the version and the changes.
fn read_head(source: &mut dyn Read, version: u8, template: &Kv) -> Result<Kv, CorruptSnapshot> {
    if ![PLAIN, WITH_METADATA].contains(&version) {
        return Err(corrupt(format!("unsupported version {version}")));
    }
    let revision = u64::from_le_bytes(take(source)?);
    let compact_revision = u64::from_le_bytes(take(source)?);
    if compact_revision == 0 || compact_revision > revision {
        return Err(corrupt(format!(
            "invalid compaction revision {compact_revision} at revision {revision}"
        )));
    }
    let mut kv = template.empty_at(revision, compact_revision);
    if version == WITH_METADATA {
        let metadata = postcard::from_bytes::<Metadata>(&read_part(source)?);
        kv.metadata = metadata.map_err(corrupt)?;
        if kv.compact_revision() > revision {
            return Err(corrupt(format!("compacted beyond revision {revision}")));
        }
        if planted!("auth-lost-in-snapshot") {
            std::sync::Arc::make_mut(&mut kv.metadata.users).is_on = false;
        }
    }
    Ok(kv)
}

/// Reads the changes of the revision after `last`. Returns false at the end.
fn read_revision(
    source: &mut dyn Read,
    kv: &mut Kv,
    last: &mut u64,
) -> Result<bool, CorruptSnapshot> {
    let part = read_part(source)?;
    let revision = kv.revision();
    if part.is_empty() {
        return Ok(false);
    }
    let (at, changes) = decode_changes(&part)?;
    if at <= *last || at > revision || changes.is_empty() {
        return Err(corrupt(format!(
            "invalid revision {at} after {last}, in a snapshot at revision {revision}"
        )));
    }
    *last = at;
    kv.restore(at, changes);
    Ok(true)
}

/// Returns a hash of the snapshot's bytes.
pub fn digest(kv: &Kv) -> u64 {
    let mut hash = Hash(FnvHasher::default());
    write(kv, &mut hash).expect("a hash takes everything");
    hash.0.finish()
}

/// A writer that only hashes its input.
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
    source.read_exact(&mut bytes).map_err(corrupt)?;
    Ok(bytes)
}

pub fn corrupt(message: impl Display) -> CorruptSnapshot {
    CorruptSnapshot(format!("key-value store: {message}"))
}
