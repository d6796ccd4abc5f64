//! Decodes the bytes of a file into text with `\n` line endings.

use crate::{Error, ErrorKind, excerpt};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::borrow::Cow;

/// Decodes a file according to its byte order mark or XML declaration. UTF-8 with Unix line endings is not copied.
///
/// # Errors
/// The encoding is unknown, the bytes are not valid in it, or the text does not start with a tag.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    let at_start = |kind| Error::after("", kind);
    let (encoding, mark) = match unicode_encoding(bytes) {
        Some(found) => found,
        None => (declared_encoding(bytes).map_err(at_start)?, 0),
    };

    let bytes = &bytes[mark..];
    let text = if encoding == UTF_8 {
        str::from_utf8(bytes).ok().map(Cow::Borrowed)
    } else {
        encoding.decode_without_bom_handling_and_without_replacement(bytes)
    };
    let Some(text) = text else {
        let (lossy, _) = encoding.decode_without_bom_handling(bytes);
        expect_markup(&lossy).map_err(at_start)?;
        let offset = lossy.find(char::REPLACEMENT_CHARACTER).unwrap_or(0);
        let kind = ErrorKind::WrongEncoding(encoding.name());
        return Err(Error::after(&lossy[..offset], kind));
    };

    expect_markup(&text).map_err(at_start)?;
    Ok(normalize_line_ends(text))
}

/// Decodes a file whose declaration may be wrong. Valid UTF-8 is read as such, and the fallback is windows-1252.
pub fn decode_lenient(bytes: &[u8]) -> Cow<'_, str> {
    let encoding = match unicode_encoding(bytes) {
        Some((encoding, _)) => encoding,
        None if str::from_utf8(bytes).is_ok() => UTF_8,
        None => declared_encoding(bytes)
            .ok()
            .filter(|encoding| encoding.is_single_byte())
            .unwrap_or(WINDOWS_1252),
    };
    normalize_line_ends(encoding.decode(bytes).0)
}

/// Returns the encoding that the first bytes identify (XML 1.0, appendix F), and the length of the byte order mark.
fn unicode_encoding(bytes: &[u8]) -> Option<(&'static Encoding, usize)> {
    match bytes {
        [1..=0x7f, 0, ..] => Some((UTF_16LE, 0)),
        [0, 1..=0x7f, ..] => Some((UTF_16BE, 0)),
        _ => Encoding::for_bom(bytes),
    }
}

fn expect_markup(text: &str) -> Result<(), ErrorKind> {
    match text.trim_ascii_start().as_bytes().first() {
        Some(b'<') => Ok(()),
        Some(_) => Err(ErrorKind::NotXml),
        None => Err(ErrorKind::Empty),
    }
}

/// Returns the encoding of a file whose markup is in ASCII.
fn declared_encoding(bytes: &[u8]) -> Result<&'static Encoding, ErrorKind> {
    let Some(label) = declared_label(bytes) else {
        return Ok(UTF_8);
    };
    match Encoding::for_label_no_replacement(label.as_bytes()) {
        // Programs that write XML into a string declare UTF-16, and the string is then saved as UTF-8.
        Some(encoding) if encoding == UTF_16LE || encoding == UTF_16BE => Ok(UTF_8),
        Some(encoding) => Ok(encoding),
        None => Err(ErrorKind::UnknownEncoding(excerpt(label))),
    }
}

fn declared_label(bytes: &[u8]) -> Option<&str> {
    let rest = bytes.trim_ascii_start().strip_prefix(b"<?xml")?;
    let declaration = str::from_utf8(&rest[..memchr::memchr(b'>', rest)?]).ok()?;
    let (_, value) = declaration.split_once("encoding")?;
    value.split(['"', '\'']).nth(1)
}

fn normalize_line_ends(text: Cow<'_, str>) -> Cow<'_, str> {
    let mut returns = memchr::memchr_iter(b'\r', text.as_bytes()).peekable();
    if returns.peek().is_none() {
        return text;
    }
    let mut normalized = String::with_capacity(text.len());
    let mut copied = 0;
    for offset in returns {
        normalized.push_str(&text[copied..offset]);
        copied = offset + 1;
        if !text[copied..].starts_with('\n') {
            normalized.push('\n');
        }
    }
    normalized.push_str(&text[copied..]);
    Cow::Owned(normalized)
}
