//! The frames of a backup.

use super::{BackupError, Head};
use bytes::{Buf, Bytes, BytesMut};
use holdfast_replica::DATA_VERSION;
use serde::Deserialize;

/// The magic bytes at the start of every backup.
pub const MAGIC: &[u8; 8] = b"HFBACKUP";
const FORMAT: u32 = 1;
/// The magic bytes that follow the header of the first page in a bbolt file.
const BBOLT: [u8; 4] = 0xed0c_daed_u32.to_le_bytes();
const PREAMBLE_BYTES: usize = 12;
/// Size of a frame header: kind and length.
const HEADER_BYTES: usize = 5;
/// Maximum payload size of a frame.
pub(super) const FRAME_BYTES: usize = 1 << 20;

const HEAD: u8 = 1;
const PART: u8 = 2;
const DATA: u8 = 3;
const END: u8 = 4;

/// A frame of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// The backup's metadata.
    Head(Box<Head>),
    /// The start of a part, with its name.
    Part(String),
    /// Data of the current part.
    Data(Bytes),
    /// The end of the backup.
    End,
}

/// A frame encoder.
#[derive(Debug, Default)]
pub(super) struct Encoder {
    checksum: u32,
}

impl Encoder {
    /// Encodes the next frame. The head must come first.
    pub fn encode(&mut self, frame: &Frame) -> Bytes {
        let mut out = Vec::new();
        let json = &mut Vec::new();
        let (kind, body): (u8, &[u8]) = match frame {
            Frame::Head(head) => {
                out.extend(MAGIC.iter().chain(&FORMAT.to_le_bytes()));
                serde_json::to_writer(&mut *json, head).expect("a head encodes");
                (HEAD, json)
            }
            Frame::Part(name) => (PART, name.as_bytes()),
            Frame::Data(bytes) => (DATA, bytes),
            Frame::End => (END, &[]),
        };
        assert!(body.len() <= FRAME_BYTES, "frames are bounded");
        out.reserve(HEADER_BYTES + body.len() + 4);
        out.push(kind);
        out.extend((body.len() as u32).to_le_bytes());
        out.extend_from_slice(body);
        self.checksum = crc32c::crc32c_append(self.checksum, &out);
        out.extend(self.checksum.to_le_bytes());
        out.into()
    }
}

/// A streaming frame decoder that verifies checksums. It accepts input in chunks of any size.
#[derive(Debug, Default)]
pub struct Decoder {
    buffer: BytesMut,
    /// The file offset of the buffer.
    at: u64,
    checksum: u32,
    /// The kind of the last frame; zero before the first.
    last: u8,
}

impl Decoder {
    /// Appends input bytes.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the next frame, or `None` if more input is needed.
    ///
    /// # Errors
    /// If the input is not a backup that this program can read.
    pub fn frame(&mut self) -> Result<Option<Frame>, BackupError> {
        if self.at == 0 && !self.read_preamble()? {
            return Ok(None);
        }
        if self.last == END && !self.buffer.is_empty() {
            return Err(self.corrupt("unexpected data after the end frame"));
        }
        let Some(&[kind, ref length @ ..]) = self.buffer.first_chunk::<HEADER_BYTES>() else {
            return Ok(None);
        };
        let end = HEADER_BYTES + u32::from_le_bytes(*length) as usize;
        if end > HEADER_BYTES + FRAME_BYTES {
            return Err(self.corrupt("a frame exceeds the maximum size"));
        }
        let Some(written) = self.buffer.get(end..end + 4) else {
            return Ok(None);
        };
        let checksum = crc32c::crc32c_append(self.checksum, &self.buffer[..end]);
        if checksum.to_le_bytes() != written {
            return Err(self.corrupt("checksum mismatch"));
        }
        let body = self
            .buffer
            .split_to(end + 4)
            .freeze()
            .slice(HEADER_BYTES..end);
        let frame = match (self.last, kind) {
            (0, HEAD) => Frame::Head(self.head(&body)?),
            (HEAD | PART | DATA, PART) => Frame::Part(String::from_utf8_lossy(&body).into_owned()),
            (PART | DATA, DATA) => Frame::Data(body),
            (PART | DATA, END) => Frame::End,
            _ => return Err(self.corrupt("a frame is out of order")),
        };
        self.checksum = checksum;
        self.last = kind;
        self.at += end as u64 + 4;
        Ok(Some(frame))
    }

    /// Signals the end of input. Returns the total number of bytes.
    ///
    /// # Errors
    /// If the end frame is missing.
    pub fn finish(&self) -> Result<u64, BackupError> {
        let bytes = self.at + self.buffer.len() as u64;
        if self.last == END {
            Ok(bytes)
        } else if bytes == 0 {
            Err(BackupError::NoBackup(": the file is empty"))
        } else {
            Err(BackupError::CutShort(bytes))
        }
    }

    /// Returns the number of bytes decoded so far.
    pub(super) fn position(&self) -> u64 {
        self.at
    }

    /// Returns a corruption error at the current frame.
    pub(super) fn corrupt(&self, reason: impl ToString) -> BackupError {
        BackupError::Corrupt {
            at: self.at,
            reason: reason.to_string(),
        }
    }

    /// Reads the preamble. Returns false if it is still incomplete.
    fn read_preamble(&mut self) -> Result<bool, BackupError> {
        let prefix = &self.buffer[..self.buffer.len().min(MAGIC.len())];
        if !MAGIC.starts_with(prefix) {
            if self.buffer.get(16..20) == Some(&BBOLT) {
                return Err(BackupError::Bbolt);
            }
            return Err(BackupError::NoBackup(match prefix {
                [0x1f, 0x8b, ..]
                | [0x28, 0xb5, ..]
                | [0xfd, b'7', ..]
                | [b'P', b'K', ..]
                | [b'B', b'Z', ..] => ", or it must be decompressed first",
                [b'{' | b'[', ..] => " but JSON, which `engine kv import` may be able to read",
                _ => "",
            }));
        }
        let Some(preamble) = self.buffer.get(..PREAMBLE_BYTES) else {
            return Ok(false);
        };
        match (&preamble[MAGIC.len()..]).get_u32_le() {
            FORMAT => {}
            later => return Err(BackupError::Later(format!("format {later}"))),
        }
        self.checksum = crc32c::crc32c(preamble);
        self.buffer.advance(PREAMBLE_BYTES);
        self.at = PREAMBLE_BYTES as u64;
        Ok(true)
    }

    fn head(&self, json: &[u8]) -> Result<Box<Head>, BackupError> {
        /// The fields that every version has.
        #[derive(Deserialize)]
        struct Writer {
            version: String,
            data_version: u32,
        }
        let Writer {
            version,
            data_version,
        } = serde_json::from_slice(json).map_err(|error| self.corrupt(error))?;
        if data_version > DATA_VERSION {
            return Err(BackupError::Later(format!(
                "data version {data_version} (from engine {version})"
            )));
        }
        serde_json::from_slice(json).map_err(|error| self.corrupt(error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::GroupPosition;

    fn frames(data_version: u32) -> Vec<Frame> {
        let head = Head {
            version: "9.0.0".into(),
            data_version,
            taken_at: "2027-01-01T00:00:00Z".into(),
            cluster: "demo".into(),
            cluster_id: "7".into(),
            node: 1,
            revision: 2,
            keys: 1,
            main: GroupPosition {
                number: 0,
                index: 3,
                term: 1,
                time: 0,
                on_disk: 0,
            },
            groups: Default::default(),
            left_out: Vec::new(),
            has_blobs: false,
            is_stale: false,
            unconfirmed: 0,
            has_auth: false,
        };
        let data = |text: &'static str| Frame::Data(text.into());
        vec![
            Frame::Head(head.into()),
            Frame::Part("keys".into()),
            data("one"),
            data("two"),
            Frame::End,
        ]
    }

    fn encoded(frames: &[Frame]) -> Vec<Bytes> {
        let mut encoder = Encoder::default();
        frames.iter().map(|frame| encoder.encode(frame)).collect()
    }

    fn decoded(bytes: &[u8], chunk: usize) -> Result<Vec<Frame>, BackupError> {
        let mut decoder = Decoder::default();
        let mut frames = Vec::new();
        for chunk in bytes.chunks(chunk) {
            decoder.feed(chunk);
            while let Some(frame) = decoder.frame()? {
                frames.push(frame);
            }
        }
        decoder.finish().map(|_| frames)
    }

    #[test]
    fn frames_round_trip_with_any_chunk_size() {
        let frames = frames(DATA_VERSION);
        let bytes = encoded(&frames).concat();
        assert_eq!(bytes[..13], *b"HFBACKUP\x01\0\0\0\x01");
        for chunk in [1, 2, 7, 64, bytes.len()] {
            assert_eq!(decoded(&bytes, chunk).expect("whole"), frames);
        }
    }

    #[test]
    fn truncation_bit_flips_and_frame_reordering_are_detected() {
        let chunks = encoded(&frames(DATA_VERSION));
        let bytes = chunks.concat();
        for at in 0..bytes.len() {
            assert!(decoded(&bytes[..at], 9).is_err(), "cut at {at}");
            for bit in 0..8 {
                let mut changed = bytes.clone();
                changed[at] ^= 1 << bit;
                assert!(decoded(&changed, 9).is_err(), "bit {bit} of byte {at}");
            }
        }
        for order in [&[0, 1, 3, 2, 4][..], &[0, 1, 2, 4], &[0, 1, 2, 3, 4, 4]] {
            let changed: Vec<Bytes> = order.iter().map(|at| chunks[*at].clone()).collect();
            assert!(decoded(&changed.concat(), 9).is_err(), "{order:?}");
        }
    }

    #[test]
    fn newer_data_version_is_rejected_with_the_engine_version_in_the_error() {
        let later = encoded(&frames(DATA_VERSION + 1)).concat();
        let error = decoded(&later, 64).expect_err("later").to_string();
        assert!(error.contains("from engine 9.0.0"), "{error}");
        assert!(decoded(&encoded(&frames(DATA_VERSION - 1)).concat(), 64).is_ok());
    }
}
