//! Turns the bytes of a file into text with only legal XML characters and `\n` as the line end.

use crate::{Cause, Unreadable, value::excerpt};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use std::borrow::Cow;

/// Decodes a file by its byte order mark or its XML declaration. UTF-8 with Unix line ends is not copied.
pub(crate) fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Unreadable> {
    let (encoding, mark) = match (Encoding::for_bom(bytes), bytes) {
        (Some(found), _) => found,
        (None, [b'%', b'P', b'D', b'F', ..]) => return Err(Unreadable::new(1, Cause::Pdf)),
        (None, [1..=0x7f, 0, ..]) => (UTF_16LE, 0),
        (None, [0, 1..=0x7f, ..]) => (UTF_16BE, 0),
        (None, _) => (declared_encoding(bytes)?, 0),
    };
    let bytes = &bytes[mark..];
    let text = if encoding == UTF_8 {
        str::from_utf8(bytes).ok().map(Cow::Borrowed)
    } else {
        encoding.decode_without_bom_handling_and_without_replacement(bytes)
    };
    let Some(text) = text else {
        let (lossy, _) = encoding.decode_without_bom_handling(bytes);
        expect_markup(&lossy)?;
        let offset = lossy.find(char::REPLACEMENT_CHARACTER).unwrap_or(0);
        let cause = Cause::WrongEncoding(encoding.name());
        return Err(Unreadable::at(lossy.as_bytes(), offset, cause));
    };
    expect_markup(&text)?;
    let text = normalize_line_ends(text);
    if let Some((offset, character)) = illegal_character(&text) {
        let problem = format!("the character U+{:04X} is not allowed", character as u32);
        let cause = Cause::Malformed(problem);
        return Err(Unreadable::at(text.as_bytes(), offset, cause));
    }
    Ok(text)
}

/// Returns whether XML 1.0 allows a character.
pub(super) fn is_legal(character: char) -> bool {
    matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

fn expect_markup(text: &str) -> Result<(), Unreadable> {
    match text.trim_ascii_start().as_bytes().first() {
        Some(b'<') => Ok(()),
        Some(_) => Err(Unreadable::new(1, Cause::NotXml)),
        None => Err(Unreadable::new(1, Cause::Empty)),
    }
}

/// Returns the encoding of a file whose markup is in ASCII.
fn declared_encoding(bytes: &[u8]) -> Result<&'static Encoding, Unreadable> {
    let Some(label) = declared_label(bytes) else {
        return Ok(UTF_8);
    };
    match Encoding::for_label_no_replacement(label.as_bytes()) {
        // Programs that write XML into a string declare UTF-16, and the string is then saved as UTF-8.
        Some(encoding) if encoding == UTF_16LE || encoding == UTF_16BE => Ok(UTF_8),
        Some(encoding) => Ok(encoding),
        None => Err(Unreadable::new(1, Cause::UnknownEncoding(excerpt(label)))),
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

fn illegal_character(text: &str) -> Option<(usize, char)> {
    // A pass without branches, which the compiler vectorizes, clears most files. U+FFFE and U+FFFF start with 0xEF.
    let is_suspect = |byte| (byte < b' ') & (byte != b'\n') & (byte != b'\t') | (byte == 0xef);
    let bytes = text.as_bytes().iter();
    if !bytes.fold(false, |found, &byte| found | is_suspect(byte)) {
        return None;
    }
    text.char_indices().find(|&(_, found)| !is_legal(found))
}
