//! The snapshot header, which precedes the disk state machine's file and the state.

use super::ReadError;
use crate::CorruptSnapshot;
use holdfast_host::{Disk, FileId, read_exact_at};
use holdfast_raft::{Index, SnapshotMeta};
use std::{io, ops::Range};

const MAGIC: [u8; 8] = *b"HFSNAP\0\x02";
/// Size of the fixed fields before the metadata.
const FIXED_BYTES: usize = 20;
/// Size of the fields that describe the disk state machine.
const MACHINE_BYTES: usize = 16;
/// Maximum size of the metadata, enough for a membership of 4,000 nodes.
const MAX_META_BYTES: usize = 64 * 1024;

/// A snapshot header.
#[derive(Clone, Debug)]
pub struct Head {
    /// The replica group's identity.
    pub identity: u64,
    pub meta: SnapshotMeta,
    /// The disk state machine's last applied index, or 0 if there is no disk state machine.
    pub on_disk: Index,
    /// The byte range of the disk state machine's file in the snapshot, or an empty range if it is omitted. The state
    /// follows it.
    pub file: Range<u64>,
}

impl Head {
    /// Returns the length of the header that starts with `begin`, or the number of bytes needed to determine it.
    pub fn bytes(begin: &[u8]) -> Result<usize, CorruptSnapshot> {
        let Some(fixed) = begin.first_chunk::<FIXED_BYTES>() else {
            return Ok(FIXED_BYTES);
        };
        match u32::from_le_bytes(fixed[16..].try_into().expect("four bytes")) as usize {
            meta if meta > MAX_META_BYTES => Err(CorruptSnapshot("metadata is too long".into())),
            meta => Ok(FIXED_BYTES + meta + MACHINE_BYTES),
        }
    }

    pub fn encode(&self) -> io::Result<Vec<u8>> {
        let meta = postcard::to_vec(&self.meta).map_err(io::Error::other)?;
        assert!(meta.len() <= MAX_META_BYTES, "membership is bounded");
        let mut bytes = MAGIC.to_vec();
        bytes.extend(self.identity.to_le_bytes());
        bytes.extend((meta.len() as u32).to_le_bytes());
        bytes.extend(meta);
        bytes.extend(self.on_disk.to_le_bytes());
        bytes.extend((self.file.end - self.file.start).to_le_bytes());
        Ok(bytes)
    }

    /// Decodes a complete header.
    pub fn decode(bytes: &[u8]) -> Result<Head, CorruptSnapshot> {
        check_format(bytes)?;
        let meta = bytes.len() - MACHINE_BYTES;
        let word =
            |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"));
        let begin = bytes.len() as u64;
        let end = begin.checked_add(word(meta + 8));
        Ok(Head {
            identity: word(8),
            meta: postcard::from_bytes(&bytes[FIXED_BYTES..meta])
                .map_err(|error| CorruptSnapshot(error.to_string()))?,
            on_disk: word(meta),
            file: begin..end.ok_or_else(|| {
                CorruptSnapshot("the embedded file's length is out of range".into())
            })?,
        })
    }

    /// Returns true if the snapshot omits none of the disk state machine's data.
    pub fn is_whole(&self) -> bool {
        self.on_disk == 0 || !self.file.is_empty()
    }
}

/// Checks the magic and format version in the first eight bytes.
pub fn check_format(begin: &[u8]) -> Result<(), CorruptSnapshot> {
    let version = MAGIC[7];
    if begin[..7] != MAGIC[..7] {
        return Err(CorruptSnapshot("not a snapshot".into()));
    }
    let found = begin[7];
    if found != version {
        return Err(CorruptSnapshot(format!(
            "unsupported format version {found}, expected {version}"
        )));
    }
    Ok(())
}

/// Reads and decodes the header of an open snapshot.
pub fn load(disk: &mut dyn Disk, file: FileId) -> Result<Head, ReadError> {
    Head::decode(&load_bytes(disk, file)?).map_err(ReadError::Corrupt)
}

/// Reads the raw header bytes of an open snapshot.
pub fn load_bytes(disk: &mut dyn Disk, file: FileId) -> Result<Vec<u8>, ReadError> {
    let available = disk.len(file)?;
    let mut bytes = Vec::new();
    loop {
        let needed = Head::bytes(&bytes).map_err(ReadError::Corrupt)?;
        let known = bytes.len();
        if known == needed {
            return Ok(bytes);
        }
        if needed as u64 > available {
            return Err(ReadError::corrupt("shorter than its header"));
        }
        bytes.resize(needed, 0);
        read_exact_at(disk, file, known as u64, &mut bytes[known..])?;
    }
}
