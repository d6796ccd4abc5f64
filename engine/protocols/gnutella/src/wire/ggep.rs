//! GGEP: named extensions at the end of a message or of a file entry in a hit.

use super::{Cursor, WireError};
use flate2::read::ZlibDecoder;
use std::{borrow::Cow, io::Read};

/// The first byte of a block.
pub const MAGIC: u8 = 0xc3;
/// The maximum size of one extension's data, including after decompression.
pub const MAX_DATA_BYTES: usize = 64 << 10;

const LAST: u8 = 0x80;
const COBS: u8 = 0x40;
const DEFLATED: u8 = 0x20;
const RESERVED: u8 = 0x10;
const MALFORMED: WireError = WireError::Malformed("GGEP block");

/// An extension in its wire encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extension<'a> {
    /// The extension id, 1 to 15 bytes.
    pub name: &'a [u8],
    flags: u8,
    encoded: &'a [u8],
}

impl<'a> Extension<'a> {
    /// Returns the data after COBS decoding and decompression.
    ///
    /// # Errors
    /// Fails if the data is corrupt or longer than [`MAX_DATA_BYTES`].
    pub fn data(&self) -> Result<Cow<'a, [u8]>, WireError> {
        let data = match self.flags & COBS {
            0 => Cow::Borrowed(self.encoded),
            _ => Cow::Owned(unstuff(self.encoded).ok_or(MALFORMED)?),
        };
        if self.flags & DEFLATED == 0 {
            return Ok(data);
        }
        let mut inflated = Vec::new();
        let read = ZlibDecoder::new(&*data)
            .take(MAX_DATA_BYTES as u64 + 1)
            .read_to_end(&mut inflated);
        match read {
            Ok(length) if length <= MAX_DATA_BYTES => Ok(Cow::Owned(inflated)),
            _ => Err(MALFORMED),
        }
    }
}

/// Iterates over the extensions of the block at the start of `bytes`. Iteration stops after an error.
pub fn read(bytes: &[u8]) -> impl Iterator<Item = Result<Extension<'_>, WireError>> {
    let mut rest = Some(Cursor(bytes.strip_prefix(&[MAGIC]).unwrap_or(&[])));
    std::iter::from_fn(move || {
        let extension = next(rest.as_mut()?);
        if extension.is_none_or(|extension| extension.flags & LAST != 0) {
            rest = None;
        }
        Some(extension.ok_or(MALFORMED))
    })
}

/// Returns the data of the first extension called `name`, if it can be decoded.
pub fn find<'a>(block: &'a [u8], name: &str) -> Option<Cow<'a, [u8]>> {
    let mut all = read(block).map_while(Result::ok);
    all.find(|extension| extension.name == name.as_bytes())?
        .data()
        .ok()
}

fn next<'a>(rest: &mut Cursor<'a>) -> Option<Extension<'a>> {
    let flags = rest
        .u8()
        .filter(|flags| flags & RESERVED == 0 && flags & 0x0f != 0)?;
    let name = rest.take(usize::from(flags & 0x0f))?;
    let mut length = 0;
    for _ in 0..3 {
        let byte = rest.u8()?;
        length = length << 6 | usize::from(byte & 0x3f);
        match byte & 0xc0 {
            0x80 => {}
            0x40 => {
                return Some(Extension {
                    name,
                    flags,
                    encoded: rest.take(length)?,
                });
            }
            _ => return None,
        }
    }
    None
}

/// Appends a block. Data that contains a NUL byte is COBS-encoded, so that the block can be embedded in a hit.
///
/// # Panics
/// Panics if a name is empty or longer than 15 bytes, or if data is longer than [`MAX_DATA_BYTES`].
pub fn write(extensions: &[(&str, &[u8])], to: &mut Vec<u8>) {
    to.extend((!extensions.is_empty()).then_some(MAGIC));
    for (index, (name, data)) in extensions.iter().enumerate() {
        assert!((1..=15).contains(&name.len()) && data.len() <= MAX_DATA_BYTES);
        let (cobs, data) = if data.contains(&0) {
            (COBS, Cow::Owned(stuff(data)))
        } else {
            (0, Cow::Borrowed(*data))
        };
        let last = if index + 1 == extensions.len() {
            LAST
        } else {
            0
        };
        to.push(last | cobs | name.len() as u8);
        to.extend(name.as_bytes());
        for shift in [12, 6] {
            to.extend(
                (data.len() >> shift > 0).then_some(0x80 | (data.len() >> shift) as u8 & 0x3f),
            );
        }
        to.push(0x40 | data.len() as u8 & 0x3f);
        to.extend_from_slice(&data);
    }
}

/// Encodes with COBS: each run of up to 254 non-zero bytes is prefixed with its length plus one.
fn stuff(data: &[u8]) -> Vec<u8> {
    let mut stuffed = Vec::with_capacity(data.len() + 2);
    for run in data.split(|byte| *byte == 0) {
        let (blocks, rest) = run.as_chunks::<254>();
        for part in blocks.iter().map(|part| &part[..]).chain([rest]) {
            stuffed.push(part.len() as u8 + 1);
            stuffed.extend_from_slice(part);
        }
    }
    stuffed
}

fn unstuff(stuffed: &[u8]) -> Option<Vec<u8>> {
    let mut rest = Cursor(stuffed);
    let mut data = Vec::with_capacity(stuffed.len());
    while let Some(code) = rest.u8() {
        data.extend_from_slice(rest.take(usize::from(code.checked_sub(1)?))?);
        data.extend((code < 0xff && !rest.0.is_empty()).then_some(0));
    }
    Some(data)
}
