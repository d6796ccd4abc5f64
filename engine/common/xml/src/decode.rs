//! Decodes the bytes of a file into text with `\n` line endings.

use crate::{Error, ErrorKind, excerpt};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use holdfast_text::{Charset, decode_lossy};
use std::borrow::Cow;

/// Decodes a file according to its byte order mark or XML declaration. UTF-8 with Unix line endings is not copied.
///
/// # Errors
/// The encoding is unknown, the bytes are not valid in it, or the text does not start with a tag.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    let at_start = |kind| Error::after("", kind);
    let encoding = match unicode_encoding(bytes) {
        Some(encoding) => encoding,
        None => declared_encoding(bytes).map_err(at_start)?,
    };

    let decoded = decode_lossy(bytes, Charset::Exact(encoding));
    let text = decoded.text;
    expect_markup(&text).map_err(at_start)?;
    if decoded.had_errors {
        let offset = text.find(char::REPLACEMENT_CHARACTER).unwrap_or(0);
        let kind = ErrorKind::WrongEncoding(encoding.name());
        return Err(Error::after(&text[..offset], kind));
    }
    Ok(normalize_line_ends(text))
}

/// Decodes a file whose declaration may be wrong. Valid UTF-8 is read as such. Otherwise a declared legacy encoding
/// applies, or else Windows-1252.
pub fn decode_lenient(bytes: &[u8]) -> Cow<'_, str> {
    let charset = if let Some(encoding) = unicode_encoding(bytes) {
        Charset::Exact(encoding)
    } else if str::from_utf8(bytes).is_ok() {
        Charset::Utf8
    } else {
        let declared = declared_encoding(bytes).ok();
        let declared = declared.filter(|encoding| *encoding != UTF_8);
        declared.map_or(Charset::Western, Charset::Exact)
    };
    normalize_line_ends(decode_lossy(bytes, charset).text)
}

/// Returns the encoding that the first bytes identify (XML 1.0, appendix F).
fn unicode_encoding(bytes: &[u8]) -> Option<&'static Encoding> {
    match bytes {
        [1..=0x7f, 0, ..] => Some(UTF_16LE),
        [0, 1..=0x7f, ..] => Some(UTF_16BE),
        _ => Encoding::for_bom(bytes).map(|(encoding, _)| encoding),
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
