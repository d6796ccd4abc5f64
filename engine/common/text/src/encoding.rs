//! Encoding detection and decoding.

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::borrow::Cow;

/// An error decoding text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The encoding label is unknown.
    #[error("unknown encoding `{0}`: use a label such as utf-8, utf-16, windows-1250 or shift_jis")]
    UnknownLabel(String),
    /// The byte order mark contradicts the requested encoding.
    #[error("the file has the byte order mark of {}, so it is not {}", .0.name(), .1.name())]
    Conflict(&'static Encoding, &'static Encoding),
    /// A line contains bytes that are invalid in the encoding.
    #[error("line {} is not {}: save the file as UTF-8", .0, .1.name())]
    Invalid(u64, &'static Encoding),
}

/// Looks up an encoding by its WHATWG label, such as `latin1`.
pub fn encoding_for(label: &str) -> Result<&'static Encoding, DecodeError> {
    Encoding::for_label_no_replacement(label.as_bytes())
        .ok_or_else(|| DecodeError::UnknownLabel(label.to_owned()))
}

/// Returns the encoding that the first bytes identify, and the length of the byte order mark.
fn sniff(begin: &[u8]) -> Option<(&'static Encoding, usize)> {
    Encoding::for_bom(begin).or(match begin {
        [1..=255, 0, _, 0, ..] => Some((UTF_16LE, 0)),
        [0, 1..=255, 0, _, ..] => Some((UTF_16BE, 0)),
        _ => None,
    })
}

/// Chooses one encoding for a whole document, which may be truncated within a character.
pub fn guess(bytes: &[u8]) -> &'static Encoding {
    match (sniff(bytes), str::from_utf8(bytes)) {
        (Some((encoding, _)), _) => encoding,
        (None, Ok(_)) => UTF_8,
        (None, Err(error)) if error.error_len().is_none() && error.valid_up_to() > 0 => UTF_8,
        (None, Err(_)) => WINDOWS_1252,
    }
}

/// Detects the encoding and decodes. Invalid UTF-16 becomes U+FFFD.
pub fn decode(bytes: &[u8]) -> Cow<'_, str> {
    match sniff(bytes) {
        Some((encoding, mark)) if encoding == UTF_8 => utf8_or_1252(&bytes[mark..]),
        Some((encoding, _)) => encoding.decode_with_bom_removal(bytes).0,
        None => utf8_or_1252(bytes),
    }
}

/// Decodes with the requested encoding, or else the detected one. Valid UTF-8 is not copied.
pub fn decode_as(
    mut bytes: Vec<u8>,
    requested: Option<&'static Encoding>,
) -> Result<String, DecodeError> {
    let mut decoder = Decoder::new(&mut bytes, requested)?;
    if decoder.is_utf8() {
        match String::from_utf8(bytes) {
            Ok(text) => return Ok(text),
            Err(error) => bytes = error.into_bytes(),
        }
    }

    let mut text = String::new();
    decoder.decode(&mut bytes, true, &mut text)?;
    Ok(text)
}

/// Decodes UTF-8 or UTF-16, for formats such as JSON that allow nothing else.
pub fn decode_unicode(bytes: Vec<u8>) -> Result<String, DecodeError> {
    let encoding = sniff(&bytes).map_or(UTF_8, |(encoding, _)| encoding);
    decode_as(bytes, Some(encoding))
}

/// Decodes UTF-8, Windows-1252, or a mixture of both, as in concatenated files.
fn utf8_or_1252(bytes: &[u8]) -> Cow<'_, str> {
    let windows_1252 = |bytes| WINDOWS_1252.decode_without_bom_handling(bytes).0;
    if let Ok(text) = str::from_utf8(bytes) {
        return text.into();
    }
    if !has_utf8(bytes) {
        return windows_1252(bytes);
    }

    let mut text = String::with_capacity(bytes.len());
    for line in bytes.split_inclusive(|byte| matches!(byte, b'\n' | b'\r')) {
        if str::from_utf8(line).is_err() && !has_utf8(line) {
            text += &windows_1252(line);
            continue;
        }
        for chunk in line.utf8_chunks() {
            text += chunk.valid();
            text += &windows_1252(chunk.invalid());
        }
    }
    text.into()
}

/// Returns whether some non-ASCII character is definitely UTF-8.
///
/// In Windows-1252, a letter followed by punctuation, as in `ß“`, happens to be valid UTF-8. It decodes to a single
/// character between U+0180 and U+07FF, so such a character counts only next to another one.
fn has_utf8(bytes: &[u8]) -> bool {
    let words = bytes
        .utf8_chunks()
        .flat_map(|chunk| chunk.valid().split(|c: char| c.is_ascii()));
    words
        .flat_map(|word| word.chars().enumerate())
        .any(|(index, c)| index > 0 || !('\u{180}'..'\u{800}').contains(&c))
}

/// An incremental decoder that works block by block.
pub(crate) struct Decoder {
    /// `None` for UTF-8 with Windows-1252 as the fallback.
    exact: Option<encoding_rs::Decoder>,
    /// The number of line feeds that `exact` has decoded.
    lines: u64,
    pub has_windows_1252: bool,
}

impl Decoder {
    /// Detects the encoding from the first block, and strips the byte order mark.
    pub fn new(
        begin: &mut Vec<u8>,
        requested: Option<&'static Encoding>,
    ) -> Result<Decoder, DecodeError> {
        let is_utf16 = |encoding| encoding == UTF_16LE || encoding == UTF_16BE;
        let found = sniff(begin);
        let encoding = match (found, requested) {
            // The label `utf-16` does not specify a byte order.
            (Some((found, _)), _) if is_utf16(found) && requested.is_none_or(is_utf16) => {
                Some(found)
            }
            (Some((marked, 1..)), Some(requested)) if marked != requested => {
                return Err(DecodeError::Conflict(marked, requested));
            }
            _ => requested,
        };

        begin.drain(..found.map_or(0, |(_, mark)| mark));
        Ok(Decoder {
            exact: encoding.map(Encoding::new_decoder_without_bom_handling),
            lines: 0,
            has_windows_1252: false,
        })
    }

    fn is_utf8(&self) -> bool {
        self.exact
            .as_ref()
            .is_none_or(|exact| exact.encoding() == UTF_8)
    }

    /// Decodes bytes from `raw` into `text`. Bytes whose meaning depends on the next block stay in `raw`.
    pub fn decode(
        &mut self,
        raw: &mut Vec<u8>,
        is_last: bool,
        text: &mut String,
    ) -> Result<(), DecodeError> {
        let Some(exact) = &mut self.exact else {
            let end = if is_last { raw.len() } else { complete(raw) };
            let decoded = utf8_or_1252(&raw[..end]);
            self.has_windows_1252 |= matches!(decoded, Cow::Owned(_));
            text.push_str(&decoded);
            raw.drain(..end);
            return Ok(());
        };

        let start = text.len();
        let max_length = exact.max_utf8_buffer_length_without_replacement(raw.len());
        text.reserve(max_length.expect("a buffer in memory is far below usize::MAX"));
        let (result, _) = exact.decode_to_string_without_replacement(raw, text, is_last);
        raw.clear();

        self.lines += memchr::memchr_iter(b'\n', &text.as_bytes()[start..]).count() as u64;
        match result {
            DecoderResult::InputEmpty => Ok(()),
            _ => Err(DecodeError::Invalid(self.lines + 1, exact.encoding())),
        }
    }
}

/// Returns the length of the complete lines, or of the complete characters if there is no line break.
fn complete(raw: &[u8]) -> usize {
    if let Some(end) = memchr::memrchr2(b'\n', b'\r', raw) {
        return end + 1;
    }

    let mut tail = raw.len().saturating_sub(3)..raw.len();
    tail.rfind(|at| raw[*at] >= 0xC0).unwrap_or(raw.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodings_are_detected() {
        let text = "a,Jürgen\n„Maß“,5 €\n";
        let marked = format!("\u{FEFF}{text}");
        for bytes in [
            text.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            WINDOWS_1252.encode(text).0.into_owned(),
            b"a,J\xC3\xBCrgen\n\x84Ma\xDF\x93,5 \x80\n".to_vec(),
            b"a,J\xC3\xBCrgen\n\xE2\x80\x9EMa\xC3\x9F\xE2\x80\x9C,5 \x80\n".to_vec(),
        ] {
            assert_eq!(decode(&bytes), text);
            assert_eq!(decode_as(bytes, None).as_deref(), Ok(text));
        }
    }

    #[test]
    fn accidentally_valid_utf8_line_uses_the_files_legacy_encoding() {
        assert_eq!(decode(b"JOS\xC9\xA0\nM\xFCller"), "JOSÉ\u{A0}\nMüller");
    }

    #[test]
    fn a_requested_encoding_is_used_or_the_text_is_rejected() {
        let read = |bytes: &[u8], label| decode_as(bytes.to_vec(), Some(encoding_for(label)?));
        assert_eq!(read(b"\xCC\xE8\xF0", "cp1251").as_deref(), Ok("Мир"));
        assert_eq!(read(b"\xFE\xFF\0a", "utf-16").as_deref(), Ok("a"));
        assert_eq!(
            read(b"a\n\xFC", "utf-8"),
            Err(DecodeError::Invalid(2, UTF_8))
        );
        assert_eq!(
            read(b"\xEF\xBB\xBFa", "latin1"),
            Err(DecodeError::Conflict(UTF_8, WINDOWS_1252))
        );
        assert!(read(b"", "klingon").is_err());
        assert!(decode_unicode(b"\xFF\xFEa".to_vec()).is_err());
    }
}
