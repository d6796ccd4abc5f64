//! The frames of a backup.

use super::{BackupError, Head};
use bytes::{Buf, Bytes, BytesMut};
use holdfast_replica::DATA_VERSION;
use serde::Deserialize;

/// The bytes with which every backup begins.
pub const MAGIC: &[u8; 8] = b"HFBACKUP";
const FORMAT: u32 = 1;
/// The bytes that a file of bbolt has after the header of its first page.
const BBOLT: [u8; 4] = 0xed0c_daed_u32.to_le_bytes();
const PREAMBLE_BYTES: usize = 12;
/// A frame's kind and length.
const HEADER_BYTES: usize = 5;
/// Most bytes in a frame.
pub(super) const FRAME_BYTES: usize = 1 << 20;

const HEAD: u8 = 1;
const PART: u8 = 2;
const DATA: u8 = 3;
const END: u8 = 4;

/// A piece of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// The backup's metadata.
    Head(Box<Head>),
    /// The start of a part, with its name.
    Part(String),
    /// Bytes of that part.
    Data(Bytes),
    /// The end of the backup.
    End,
}

/// Writes frames.
#[derive(Debug, Default)]
pub(super) struct Encoder {
    checksum: u32,
}

impl Encoder {
    /// The bytes of the next frame. The head comes first.
    pub fn encode(&mut self, frame: &Frame) -> Bytes {
        let (mut out, json) = (Vec::new(), &mut Vec::new());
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

/// Reads and checks frames. It is fed the bytes of a backup in pieces of any size.
#[derive(Debug, Default)]
pub struct Decoder {
    buffer: BytesMut,
    /// The place of the buffer in the file.
    at: u64,
    checksum: u32,
    /// The kind of the last frame; zero before the first.
    last: u8,
}

impl Decoder {
    /// Takes the next bytes.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// The next frame; `None` until more was fed.
    ///
    /// # Errors
    /// If the bytes are no backup that this program can read.
    pub fn frame(&mut self) -> Result<Option<Frame>, BackupError> {
        if self.at == 0 && !self.begin()? {
            return Ok(None);
        }
        if self.last == END && !self.buffer.is_empty() {
            return Err(self.damaged("there are bytes behind its end"));
        }
        let Some(&[kind, ref length @ ..]) = self.buffer.first_chunk::<HEADER_BYTES>() else {
            return Ok(None);
        };
        let end = HEADER_BYTES + u32::from_le_bytes(*length) as usize;
        if end > HEADER_BYTES + FRAME_BYTES {
            return Err(self.damaged("a frame is longer than any"));
        }
        let Some(written) = self.buffer.get(end..end + 4) else {
            return Ok(None);
        };
        let checksum = crc32c::crc32c_append(self.checksum, &self.buffer[..end]);
        if checksum.to_le_bytes() != written {
            return Err(self.damaged("a checksum does not match"));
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
            _ => return Err(self.damaged("a frame is out of place")),
        };
        (self.checksum, self.last) = (checksum, kind);
        self.at += end as u64 + 4;
        Ok(Some(frame))
    }

    /// Says that no more bytes come. Returns their number.
    ///
    /// # Errors
    /// If the end is missing.
    pub fn finish(&self) -> Result<u64, BackupError> {
        let bytes = self.at + self.buffer.len() as u64;
        match self.last {
            END => Ok(bytes),
            _ if bytes == 0 => Err(BackupError::NoBackup(": the file is empty")),
            _ => Err(BackupError::CutShort(bytes)),
        }
    }

    /// The number of bytes in the frames so far.
    pub(super) fn position(&self) -> u64 {
        self.at
    }

    /// An error at the frame that is being read.
    pub(super) fn damaged(&self, why: impl ToString) -> BackupError {
        BackupError::Damaged {
            at: self.at,
            why: why.to_string(),
        }
    }

    /// Reads the preamble. Returns false until all of it is there.
    fn begin(&mut self) -> Result<bool, BackupError> {
        let begin = &self.buffer[..self.buffer.len().min(MAGIC.len())];
        if !MAGIC.starts_with(begin) {
            if self.buffer.get(16..20) == Some(&BBOLT) {
                return Err(BackupError::Bbolt);
            }
            return Err(BackupError::NoBackup(match begin {
                [0x1f, 0x8b, ..]
                | [0x28, 0xb5, ..]
                | [0xfd, b'7', ..]
                | [b'P', b'K', ..]
                | [b'B', b'Z', ..] => ", or one that has to be unpacked first",
                [b'{' | b'[', ..] => ", but JSON, which `engine kv import` may read",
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
        } = serde_json::from_slice(json).map_err(|error| self.damaged(error))?;
        if data_version > DATA_VERSION {
            return Err(BackupError::Later(format!(
                "data version {data_version} (of engine {version})"
            )));
        }
        serde_json::from_slice(json).map_err(|error| self.damaged(error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::Place;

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
            main: Place {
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

    fn decoded(bytes: &[u8], piece: usize) -> Result<Vec<Frame>, BackupError> {
        let (mut decoder, mut frames) = (Decoder::default(), Vec::new());
        for piece in bytes.chunks(piece) {
            decoder.feed(piece);
            while let Some(frame) = decoder.frame()? {
                frames.push(frame);
            }
        }
        decoder.finish().map(|_| frames)
    }

    #[test]
    fn frames_come_back_in_pieces_of_any_size() {
        let frames = frames(DATA_VERSION);
        let bytes = encoded(&frames).concat();
        assert_eq!(bytes[..13], *b"HFBACKUP\x01\0\0\0\x01");
        for piece in [1, 2, 7, 64, bytes.len()] {
            assert_eq!(decoded(&bytes, piece).expect("whole"), frames);
        }
    }

    #[test]
    fn every_change_is_noticed() {
        let pieces = encoded(&frames(DATA_VERSION));
        let bytes = pieces.concat();
        for at in 0..bytes.len() {
            assert!(decoded(&bytes[..at], 9).is_err(), "cut at {at}");
            for bit in 0..8 {
                let mut changed = bytes.clone();
                changed[at] ^= 1 << bit;
                assert!(decoded(&changed, 9).is_err(), "bit {bit} of byte {at}");
            }
        }
        for order in [&[0, 1, 3, 2, 4][..], &[0, 1, 2, 4], &[0, 1, 2, 3, 4, 4]] {
            let changed: Vec<Bytes> = order.iter().map(|at| pieces[*at].clone()).collect();
            assert!(decoded(&changed.concat(), 9).is_err(), "{order:?}");
        }
    }

    #[test]
    fn a_later_version_is_refused_by_name() {
        let later = encoded(&frames(DATA_VERSION + 1)).concat();
        let refusal = decoded(&later, 64).expect_err("later").to_string();
        assert!(refusal.contains("of engine 9.0.0"), "{refusal}");
        assert!(decoded(&encoded(&frames(DATA_VERSION - 1)).concat(), 64).is_ok());
    }
}
