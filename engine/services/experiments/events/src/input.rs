//! The decoded text of a source, a window at a time.

use crate::Fault;
use encoding_rs::{Decoder, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::io::Read;

/// The size of each read. It is fixed, so that the result does not depend on the pieces in which the source gives its bytes.
const BLOCK: usize = 256 << 10;
/// The first window has so much text, in which the reader looks for evidence.
const LOOK_AHEAD: usize = 4 << 20;
/// The largest size of a row.
pub const MAX_ROW: usize = 1 << 20;

/// Tells whether text follows a window.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Open,
    Final,
}

/// A window on the text of a source.
pub struct Input<'a> {
    source: &'a mut dyn Read,
    /// The bytes that are not yet decoded.
    raw: Vec<u8>,
    text: String,
    utf16: Option<Decoder>,
    ending: Ending,
    has_windows_1252: bool,
}

impl<'a> Input<'a> {
    /// Finds the encoding and reads the first window.
    pub fn open(source: &'a mut dyn Read) -> Result<Input<'a>, Fault> {
        let mut input = Input {
            source,
            raw: Vec::new(),
            text: String::new(),
            utf16: None,
            ending: Ending::Open,
            has_windows_1252: false,
        };
        input.read_block()?;
        refuse_other_formats(&input.raw)?;
        let (encoding, mark) = match (Encoding::for_bom(&input.raw), input.raw.as_slice()) {
            (Some(found), _) => found,
            (None, [1..=255, 0, _, 0, ..]) => (UTF_16LE, 0),
            (None, [0, 1..=255, 0, _, ..]) => (UTF_16BE, 0),
            (None, _) => (UTF_8, 0),
        };
        input.raw.drain(..mark);
        input.utf16 = (encoding != UTF_8).then(|| encoding.new_decoder_without_bom_handling());
        input.decode()?;
        while input.ending == Ending::Open && input.text.len() < LOOK_AHEAD {
            input.fill()?;
        }
        Ok(input)
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn ending(&self) -> Ending {
        self.ending
    }

    /// Returns a note on the encoding, if it was guessed.
    pub fn note(&self) -> Option<&'static str> {
        self.has_windows_1252
            .then_some("Bytes that are not UTF-8 are read as Windows-1252.")
    }

    /// Drops the start of the window.
    pub fn consume(&mut self, length: usize) {
        self.text.drain(..length);
    }

    /// Adds a block to the window.
    pub fn fill(&mut self) -> Result<(), Fault> {
        self.read_block()?;
        self.decode()
    }

    fn read_block(&mut self) -> Result<(), Fault> {
        let length = (&mut *self.source)
            .take(BLOCK as u64)
            .read_to_end(&mut self.raw);
        let length =
            length.map_err(|error| Fault::of_file(format!("the file cannot be read: {error}")))?;
        if length < BLOCK {
            self.ending = Ending::Final;
        }
        Ok(())
    }

    fn decode(&mut self) -> Result<(), Fault> {
        let Some(decoder) = &mut self.utf16 else {
            self.decode_bytes();
            return Ok(());
        };
        self.text.reserve(2 * self.raw.len() + 16);
        let is_last = self.ending == Ending::Final;
        let (_, _, is_damaged) = decoder.decode_to_string(&self.raw, &mut self.text, is_last);
        self.raw.clear();
        match is_damaged {
            true => Err(Fault::of_file(
                "the file is damaged UTF-16: export it again as UTF-8",
            )),
            false => Ok(()),
        }
    }

    /// Decodes UTF-8, and each byte that is not part of it as Windows-1252.
    fn decode_bytes(&mut self) {
        if let Ok(text) = str::from_utf8(&self.raw) {
            self.text.push_str(text);
            self.raw.clear();
            return;
        }
        let mut used = 0;
        for chunk in self.raw.utf8_chunks() {
            self.text.push_str(chunk.valid());
            used += chunk.valid().len();
            let other = chunk.invalid();
            // The next block may complete a character.
            if self.ending == Ending::Open && used + other.len() == self.raw.len() {
                break;
            }
            self.text
                .push_str(&WINDOWS_1252.decode_without_bom_handling(other).0);
            self.has_windows_1252 |= !other.is_empty();
            used += other.len();
        }
        self.raw.drain(..used);
    }
}

fn refuse_other_formats(bytes: &[u8]) -> Result<(), Fault> {
    const UNPACK: &str = "unpack it first";
    const EXPORT: &str = "export the rows as CSV or JSON lines in UTF-8";
    let (format, remedy) = match bytes {
        [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..] => (
            "an xlsx workbook or a zip archive",
            "save the sheet as CSV, or unpack the archive",
        ),
        [0xD0, 0xCF, 0x11, 0xE0, ..] => ("an xls workbook", "save the sheet as CSV"),
        [0x1F, 0x8B, ..] => ("a gzip file", "unpack it first, as with gunzip"),
        [0x28, 0xB5, 0x2F, 0xFD, ..] => ("a zstd file", UNPACK),
        [0xFD, b'7', b'z', b'X', b'Z', ..] => ("an xz file", UNPACK),
        [b'B', b'Z', b'h', b'1'..=b'9', ..] => ("a bzip2 file", UNPACK),
        [b'P', b'A', b'R', b'1', ..] => ("a Parquet file", EXPORT),
        [b'%', b'P', b'D', b'F', ..] => ("a PDF file", EXPORT),
        [0xFF, 0xFE, 0, 0, ..] | [0, 0, 0xFE, 0xFF, ..] => ("text in UTF-32", EXPORT),
        _ => return Ok(()),
    };
    Err(Fault::of_file(format!(
        "this is {format}, which is not read: {remedy}"
    )))
}

/// Counts the line breaks of a text: LF, CRLF and CR.
pub fn line_breaks(text: &[u8]) -> u64 {
    let ends_line = |at: &usize| text[*at] == b'\n' || text.get(at + 1) != Some(&b'\n');
    memchr::memchr2_iter(b'\n', b'\r', text)
        .filter(ends_line)
        .count() as u64
}
