use crate::SegmentsError;
use data_encoding::HEXLOWER_PERMISSIVE;

/// The content size of each block of a segment. The last block may be shorter.
pub const BLOCK_BYTES: usize = 32 << 10;
pub(crate) const SEGMENT_MAGIC: [u8; 8] = *b"HFSEGMT1";
/// The file name prefix of segments.
pub(crate) const PREFIX: &str = "segment-";
const STATE_MAGIC: [u8; 8] = *b"HFSTATE1";
/// The size of a state file's header, which precedes its manifests.
const STATE_HEAD: usize = 24;
const MANIFEST_MAGIC: [u8; 8] = *b"HFMANIF1";
/// The sizes of a manifest's header and of each of its segment entries.
const HEAD: usize = 36;
const ENTRY: usize = 40;
const CHECKSUM: usize = 4;

/// An immutable, content-addressed file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Segment {
    /// The SHA-256 hash of the content.
    pub hash: [u8; 32],
    /// The length of the content in bytes.
    pub length: u64,
}

impl Segment {
    /// Returns the length of the segment's file in bytes.
    pub fn file_bytes(&self) -> u64 {
        let blocks = self.length.div_ceil(BLOCK_BYTES as u64).max(1);
        SEGMENT_MAGIC.len() as u64 + self.length + blocks * CHECKSUM as u64
    }

    /// Returns the segment for a file with this name and length, or `None` if the name is not that of a segment file.
    pub fn of_file(name: &str, bytes: u64) -> Option<Segment> {
        let digits = name.strip_prefix(PREFIX)?.as_bytes();
        let hash = HEXLOWER_PERMISSIVE.decode(digits).ok()?.try_into().ok()?;
        let blocks = bytes.saturating_sub(SEGMENT_MAGIC.len() as u64);
        let checksums = blocks.div_ceil((BLOCK_BYTES + CHECKSUM) as u64) * CHECKSUM as u64;
        let length = blocks.saturating_sub(checksums);
        Some(Segment { hash, length })
    }

    /// Returns the segment's file name.
    pub fn file_name(&self) -> String {
        format!("{PREFIX}{}", HEXLOWER_PERMISSIVE.encode_display(&self.hash))
    }
}

/// A set of segments, with the owner's metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// The version number, which increases with each commit.
    pub number: u64,
    /// The owner's opaque metadata, such as the last command that the segments include.
    pub note: Vec<u8>,
    /// The segments, in the owner's order.
    pub segments: Vec<Segment>,
}

impl Manifest {
    /// Encodes the manifest for transfer to another member.
    pub fn encode(&self, identity: u64) -> Vec<u8> {
        let size = HEAD + self.note.len() + self.segments.len() * ENTRY + CHECKSUM;
        let mut bytes = Vec::with_capacity(size);
        bytes.extend(MANIFEST_MAGIC);
        bytes.extend(identity.to_le_bytes());
        bytes.extend(self.number.to_le_bytes());
        bytes.extend((self.note.len() as u32).to_le_bytes());
        bytes.extend((self.segments.len() as u64).to_le_bytes());
        bytes.extend(&self.note);
        for segment in &self.segments {
            bytes.extend(segment.hash);
            bytes.extend(segment.length.to_le_bytes());
        }
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    /// Decodes the output of [`encode`](Self::encode). The error is a short description of the problem.
    pub fn decode(identity: u64, bytes: &[u8]) -> Result<Manifest, &'static str> {
        let (body, checksum) = bytes
            .split_last_chunk::<CHECKSUM>()
            .ok_or("it is truncated")?;
        if crc32c::crc32c(body).to_le_bytes() != *checksum {
            return Err("its checksum does not match");
        }
        let (head, rest) = body.split_at_checked(HEAD).ok_or("it is truncated")?;
        let word =
            |at: usize| u64::from_le_bytes(head[at..at + 8].try_into().expect("eight bytes"));
        if head[..8] != MANIFEST_MAGIC {
            return Err("it is not a manifest, or has a newer format version");
        }
        if word(8) != identity {
            return Err("it belongs to another store");
        }
        let note = u32::from_le_bytes(head[24..28].try_into().expect("four bytes"));
        let (note, entries) = rest
            .split_at_checked(note as usize)
            .ok_or("it is truncated")?;
        if word(28).checked_mul(ENTRY as u64) != Some(entries.len() as u64) {
            return Err("its length does not match its header");
        }
        let segment = |entry: &[u8; ENTRY]| Segment {
            hash: entry[..32].try_into().expect("32 bytes"),
            length: u64::from_le_bytes(entry[32..].try_into().expect("eight bytes")),
        };
        Ok(Manifest {
            number: word(16),
            note: note.to_vec(),
            segments: entries.as_chunks().0.iter().map(segment).collect(),
        })
    }
}

/// The state file, which lists all persistent versions: the current one first, then the retained ones.
pub(crate) struct State;

impl State {
    pub fn file_name(number: u64) -> String {
        format!("state-{number:016x}")
    }

    pub fn encode<'a>(
        identity: u64,
        number: u64,
        versions: impl Iterator<Item = &'a Manifest>,
    ) -> Vec<u8> {
        let mut bytes = STATE_MAGIC.to_vec();
        bytes.extend(identity.to_le_bytes());
        bytes.extend(number.to_le_bytes());
        for version in versions {
            let version = version.encode(identity);
            bytes.extend((version.len() as u64).to_le_bytes());
            bytes.extend(version);
        }
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    pub fn decode(identity: u64, bytes: &[u8]) -> Result<(u64, Vec<Manifest>), &'static str> {
        let (body, checksum) = bytes
            .split_last_chunk::<CHECKSUM>()
            .ok_or("it is truncated")?;
        if crc32c::crc32c(body).to_le_bytes() != *checksum {
            return Err("its checksum does not match");
        }
        let (head, mut rest) = body.split_at_checked(STATE_HEAD).ok_or("it is truncated")?;
        if head[..8] != STATE_MAGIC {
            return Err("it has a newer format version");
        }
        let number = u64::from_le_bytes(head[16..].try_into().expect("eight bytes"));
        let mut versions = Vec::new();
        while let Some((length, more)) = rest.split_first_chunk() {
            let length = usize::try_from(u64::from_le_bytes(*length));
            let (version, more) = more
                .split_at_checked(length.unwrap_or(usize::MAX))
                .ok_or("it is truncated")?;
            versions.push(Manifest::decode(identity, version)?);
            rest = more;
        }
        if versions.is_empty() {
            Err("it lists no version")
        } else {
            Ok((number, versions))
        }
    }
}

pub(crate) fn corrupt(file: String, reason: &'static str) -> SegmentsError {
    SegmentsError::Corrupt { file, reason }
}
