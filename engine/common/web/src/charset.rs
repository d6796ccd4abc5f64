//! Finds the encoding that a document declares: the sniffing algorithm of the HTML standard (section 13.2.3.2).

use crate::text::is_space;
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252, X_USER_DEFINED};
use holdfast_text::decode_lossy;
use std::borrow::Cow;

/// The number of bytes searched for a `<meta charset>` (HTML standard, section 13.2.3.2).
pub const PRESCAN_BYTES: usize = 1024;
/// The number of bytes examined in a document that is not Unicode and has no declaration within the prescan.
const LEGACY_SCAN_BYTES: usize = 256 << 10;

/// The source that determined the encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// A byte order mark.
    ByteOrderMark,
    /// The `charset` parameter of the `Content-Type` header.
    Header,
    /// A `<meta charset>` or an XML declaration. After the first [`PRESCAN_BYTES`], it counts only in a document that
    /// is not Unicode.
    Document,
    /// Undeclared, and detected from the content.
    Guess,
}

/// The encoding of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Charset {
    /// The encoding.
    pub encoding: &'static Encoding,
    /// The source that determined it.
    pub source: Source,
}

/// A document's text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded<'a> {
    /// The text without its byte order mark.
    pub text: Cow<'a, str>,
    /// The original encoding.
    pub charset: Charset,
    /// Whether any bytes were invalid in the encoding. Each was replaced with U+FFFD.
    pub had_errors: bool,
}

/// Decodes an HTML document, given its `Content-Type`, if any.
pub fn decode_html<'a>(bytes: &'a [u8], content_type: Option<&str>) -> Decoded<'a> {
    decode(bytes, content_type, |bytes| {
        // Browsers parse a page again when they come to a late declaration.
        prescan(bytes).or_else(|| {
            // A page may be truncated within a character.
            let is_legacy = str::from_utf8(bytes).is_err_and(|error| error.error_len().is_some());
            if is_legacy {
                scan(bytes, LEGACY_SCAN_BYTES)
            } else {
                None
            }
        })
    })
}

/// Decodes an XML document. The XML declaration takes the place of `<meta>`, and the default is UTF-8.
pub fn decode_xml<'a>(bytes: &'a [u8], content_type: Option<&str>) -> Decoded<'a> {
    decode(bytes, content_type, |bytes| {
        Some(xml_declaration(bytes).unwrap_or(UTF_8))
    })
}

/// Decodes a style sheet. `@charset` takes the place of `<meta>` (CSS Syntax, section 3.2), and the default is UTF-8.
pub fn decode_css<'a>(bytes: &'a [u8], content_type: Option<&str>) -> Decoded<'a> {
    decode(bytes, content_type, |bytes| {
        Some(css_charset(bytes).unwrap_or(UTF_8))
    })
}

/// Decodes plain text.
pub fn decode_text<'a>(bytes: &'a [u8], content_type: Option<&str>) -> Decoded<'a> {
    decode(bytes, content_type, |_| None)
}

fn decode<'a>(
    bytes: &'a [u8],
    content_type: Option<&str>,
    declared: impl FnOnce(&[u8]) -> Option<&'static Encoding>,
) -> Decoded<'a> {
    let (encoding, source) = if let Some((encoding, _)) = Encoding::for_bom(bytes) {
        (Some(encoding), Source::ByteOrderMark)
    } else if let Some(encoding) = content_type.and_then(charset_of) {
        (Some(encoding), Source::Header)
    } else if let Some(encoding) = declared(bytes) {
        (Some(encoding), Source::Document)
    } else {
        (None, Source::Guess)
    };

    let decoded = decode_lossy(bytes, encoding.into());
    Decoded {
        text: decoded.text,
        charset: Charset {
            encoding: decoded.encoding,
            source,
        },
        had_errors: decoded.had_errors,
    }
}

/// Returns the encoding named by the `charset` parameter of a `Content-Type` (WHATWG MIME sniffing, section 4.4, for
/// this parameter only), or `None` if it is missing or unknown.
pub fn charset_of(content_type: &str) -> Option<&'static Encoding> {
    crate::header::parameter(content_type, "charset")
        .and_then(|label| Encoding::for_label(label.as_bytes()))
}

/// Returns the encoding declared by a `<meta>` near the start of a document. Implements "prescan a byte stream to
/// determine its encoding" from the HTML standard.
pub fn prescan(bytes: &[u8]) -> Option<&'static Encoding> {
    scan(bytes, PRESCAN_BYTES)
}

fn scan(bytes: &[u8], limit: usize) -> Option<&'static Encoding> {
    let mut rest = &bytes[..bytes.len().min(limit)];
    while !rest.is_empty() {
        if let Some(comment) = rest.strip_prefix(b"<!--") {
            // In `<!-->`, the opening dashes also close the comment.
            let end = rest[2..].windows(3).position(|three| three == b"-->");
            rest = end.map_or(&[][..], |at| &comment[(at + 1).min(comment.len())..]);
        } else if is_meta(rest) {
            let (found, behind) = meta(&rest[5..]);
            if found.is_some() {
                return found;
            }
            rest = behind;
        } else if is_tag(rest) {
            let name = rest.iter().position(|b| is_space(*b) || *b == b'>');
            let mut attributes = Attributes {
                rest: name.map_or(&[], |at| &rest[at..]),
            };
            while attributes.next().is_some() {}
            rest = attributes.rest;
        } else if matches!(rest, [b'<', b'!' | b'/' | b'?', ..]) {
            let end = rest.iter().position(|byte| *byte == b'>');
            rest = end.map_or(&[], |at| &rest[at..]);
        } else {
            rest = &rest[1..];
        }
    }
    None
}

fn is_meta(rest: &[u8]) -> bool {
    rest.get(..5)
        .is_some_and(|start| start.eq_ignore_ascii_case(b"<meta"))
        && rest
            .get(5)
            .is_some_and(|byte| is_space(*byte) || *byte == b'/')
}

fn is_tag(rest: &[u8]) -> bool {
    match rest {
        [b'<', b'/', letter, ..] | [b'<', letter, ..] => letter.is_ascii_alphabetic(),
        _ => false,
    }
}

/// Returns the encoding that a `<meta>` declares, and the remaining input.
fn meta(rest: &[u8]) -> (Option<&'static Encoding>, &[u8]) {
    let mut attributes = Attributes { rest };
    let mut has_pragma = false;
    let mut charset = None;
    let mut is_from_content = false;
    let mut seen: Vec<Vec<u8>> = Vec::new();
    for (name, value) in attributes.by_ref() {
        if seen.contains(&name) {
            continue;
        }
        match &*name {
            b"http-equiv" => has_pragma |= value == b"content-type",
            b"content" if charset.is_none() => {
                charset = content_charset(&value);
                is_from_content = charset.is_some();
            }
            b"charset" => {
                charset = Encoding::for_label(&value);
                is_from_content = false;
            }
            _ => {}
        }
        seen.push(name);
    }
    let charset = charset.filter(|_| has_pragma || !is_from_content);
    (charset.map(as_declared), attributes.rest)
}

/// Maps a declared encoding to the effective one. A document whose declaration was readable as ASCII cannot be UTF-16.
fn as_declared(encoding: &'static Encoding) -> &'static Encoding {
    if encoding == UTF_16BE || encoding == UTF_16LE {
        UTF_8
    } else if encoding == X_USER_DEFINED {
        WINDOWS_1252
    } else {
        encoding
    }
}

/// Implements "extracting a character encoding from a meta element" from the HTML standard. `content` is in lower case.
fn content_charset(content: &[u8]) -> Option<&'static Encoding> {
    let mut rest = content;
    loop {
        let at = rest.windows(7).position(|seven| seven == b"charset")?;
        rest = rest[at + 7..].trim_ascii_start();
        if let Some(value) = rest.strip_prefix(b"=") {
            let value = value.trim_ascii_start();
            let label = match value.first()? {
                quote @ (b'"' | b'\'') => {
                    let value = &value[1..];
                    &value[..value.iter().position(|byte| byte == quote)?]
                }
                _ => {
                    let end = value.iter().position(|b| is_space(*b) || *b == b';');
                    &value[..end.unwrap_or(value.len())]
                }
            };
            return Encoding::for_label(label);
        }
    }
}

/// The prescan's "get an attribute" algorithm, as an iterator over lower-case names and values.
struct Attributes<'a> {
    rest: &'a [u8],
}

impl Iterator for Attributes<'_> {
    type Item = (Vec<u8>, Vec<u8>);

    fn next(&mut self) -> Option<Self::Item> {
        self.skip(|byte| is_space(byte) || byte == b'/');
        if matches!(self.rest.first()?, b'>') {
            return None;
        }
        // The first character belongs to the name, even if it is `=`.
        let end = self.rest.iter().enumerate().position(|(at, byte)| {
            is_space(*byte) || matches!(byte, b'/' | b'>') || *byte == b'=' && at > 0
        });
        let name = self.take(end);
        self.skip(is_space);
        if self.rest.first() != Some(&b'=') {
            return Some((name, Vec::new()));
        }
        self.rest = &self.rest[1..];
        self.skip(is_space);
        let value = match self.rest.first() {
            Some(&quote @ (b'"' | b'\'')) => {
                self.rest = &self.rest[1..];
                let end = self.rest.iter().position(|byte| *byte == quote);
                let value = self.take(end);
                self.rest = self.rest.get(1..).unwrap_or_default();
                value
            }
            _ => {
                let end = self.rest.iter().position(|b| is_space(*b) || *b == b'>');
                self.take(end)
            }
        };
        Some((name, value))
    }
}

impl Attributes<'_> {
    fn skip(&mut self, predicate: impl Fn(u8) -> bool) {
        let end = self.rest.iter().position(|byte| !predicate(*byte));
        self.rest = end.map_or(&[], |at| &self.rest[at..]);
    }

    fn take(&mut self, end: Option<usize>) -> Vec<u8> {
        let (taken, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        taken.to_ascii_lowercase()
    }
}

/// Returns the `encoding` of an XML declaration.
fn xml_declaration(bytes: &[u8]) -> Option<&'static Encoding> {
    let start = &bytes[..bytes.len().min(PRESCAN_BYTES)];
    let declaration = start.strip_prefix(b"<?xml")?;
    let declaration = &declaration[..declaration.windows(2).position(|two| two == b"?>")?];
    let at = declaration
        .windows(8)
        .position(|eight| eight == b"encoding")?;
    let rest = declaration[at + 8..]
        .trim_ascii_start()
        .strip_prefix(b"=")?;
    let (quote, rest) = rest.trim_ascii_start().split_first()?;
    let end = rest.iter().position(|byte| byte == quote)?;
    Encoding::for_label(&rest[..end]).map(as_declared)
}

/// Returns the encoding of a style sheet's `@charset`.
fn css_charset(bytes: &[u8]) -> Option<&'static Encoding> {
    let rest = bytes.strip_prefix(b"@charset \"")?;
    let rest = &rest[..rest.len().min(PRESCAN_BYTES)];
    let end = rest.windows(2).position(|two| two == b"\";")?;
    Encoding::for_label(&rest[..end]).map(as_declared)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(bytes: &[u8], content_type: Option<&str>, name: &str, source: Source, text: &str) {
        let decoded = decode_html(bytes, content_type);
        assert_eq!(decoded.charset.encoding.name(), name);
        assert_eq!(decoded.charset.source, source);
        assert_eq!(decoded.text, text);
    }

    #[test]
    fn charset_sources_apply_in_precedence_order() {
        check(
            b"\xef\xbb\xbf\xc3\xa9",
            Some("text/html; charset=latin1"),
            "UTF-8",
            Source::ByteOrderMark,
            "\u{e9}",
        );
        check(b"\xff\xfea\0", None, "UTF-16LE", Source::ByteOrderMark, "a");
        check(
            b"\xe9",
            Some("text/html; Charset=\"ISO-8859-1\""),
            "windows-1252",
            Source::Header,
            "\u{e9}",
        );
        check(
            b"<meta charset=utf-8>\xe9",
            Some("text/html;charset=latin1"),
            "windows-1252",
            Source::Header,
            "<meta charset=utf-8>\u{e9}",
        );
        check(
            b"\xc3\xa9",
            Some("text/html; charset=klingon"),
            "UTF-8",
            Source::Guess,
            "\u{e9}",
        );
        check(b"\xe9x", None, "windows-1252", Source::Guess, "\u{e9}x");
        check(b"ab\xc3", None, "UTF-8", Source::Guess, "ab\u{fffd}");
        check(b"", None, "UTF-8", Source::Guess, "");
    }

    #[test]
    fn undeclared_legacy_encodings_are_detected() {
        use encoding_rs::{BIG5, EUC_JP, EUC_KR, GBK, KOI8_R, SHIFT_JIS, WINDOWS_1251};

        for text in [
            "これは日本語のページです。",
            "<p>東京の天気は晴れ</p>",
            "ｶﾀｶﾅ とサイトのご案内",
        ] {
            for encoding in [SHIFT_JIS, EUC_JP] {
                let bytes = encoding.encode(text).0;
                check(&bytes, None, encoding.name(), Source::Guess, text);
                assert_eq!(decode_text(&bytes, Some("text/plain")).text, text);
            }
        }
        for (encoding, text) in [
            (
                WINDOWS_1252,
                "Größere Häuser, ‚ähnlich‘ und ‚älter‘, à côté de l’été",
            ),
            (WINDOWS_1251, "Это страница на русском языке"),
            (KOI8_R, "Это страница на русском языке"),
            (GBK, "这是一个中文网页，欢迎大家访问"),
            (BIG5, "這是一個中文網頁，大人小心上下山"),
            (EUC_KR, "이것은 한국어 페이지입니다"),
        ] {
            assert_eq!(decode_html(&encoding.encode(text).0, None).text, text);
        }
    }

    #[test]
    fn late_meta_charset_applies_unless_the_page_is_valid_utf8() {
        let text = format!("{}<meta charset=koi8-r>да", " ".repeat(PRESCAN_BYTES));
        let bytes = encoding_rs::KOI8_R.encode(&text).0;
        check(&bytes, None, "KOI8-R", Source::Document, &text);
        check(text.as_bytes(), None, "UTF-8", Source::Guess, &text);
    }

    #[track_caller]
    fn check_prescan(html: &str, expected: Option<&str>) {
        let found = prescan(html.as_bytes()).map(Encoding::name);
        assert_eq!(found, expected, "{html}");
    }

    #[test]
    fn prescan_finds_the_meta_charset() {
        check_prescan("<meta charset=koi8-r>", Some("KOI8-R"));
        check_prescan(
            "<!doctype html><html lang='>'><head><META CHARSET = 'Shift_JIS' >",
            Some("Shift_JIS"),
        );
        check_prescan("<meta name=a charset=\"utf-16\">", Some("UTF-8"));
        check_prescan("<meta charset=x-user-defined>", Some("windows-1252"));
        let pragma = "<meta http-equiv=Content-Type content='text/html; charset=gbk'>";
        check_prescan(pragma, Some("GBK"));
        check_prescan("<meta content='text/html; charset=gbk'>", None);
        check_prescan(
            "<meta http-equiv=content-type content='charset charset=\"euc-kr\"'>",
            Some("EUC-KR"),
        );
        check_prescan(
            "<!-- <meta charset=gbk> --><meta charset=big5>",
            Some("Big5"),
        );
        check_prescan("<!--><meta charset=big5>", Some("Big5"));
        check_prescan(
            "<p title='<meta charset=gbk>'><meta charset=big5>",
            Some("Big5"),
        );
        check_prescan("<metadata charset=gbk><meta charset=big5>", Some("Big5"));
        check_prescan("<meta charset=nonsense><meta charset=big5>", Some("Big5"));
        check_prescan("<meta", None);
        check_prescan("<meta charset", None);
        check_prescan(
            &format!("{}<meta charset=big5>", " ".repeat(PRESCAN_BYTES)),
            None,
        );
    }

    #[test]
    fn xml_and_css_encoding_declarations_are_honored() {
        let xml = b"<?xml version=\"1.0\" encoding='iso-8859-1'?><a>\xe9</a>";
        assert!(decode_xml(xml, None).text.contains('\u{e9}'));
        assert_eq!(decode_xml(b"<a>\xe9</a>", None).text, "<a>\u{fffd}</a>");
        assert!(
            decode_css(b"@charset \"latin1\";\xe9", None)
                .text
                .contains('\u{e9}')
        );
        assert!(decode_css(b"\xe9", None).had_errors);
    }
}
