//! Finds values in XML by the local names of elements, and says where one is missing or wrong.

use crate::{Currency, Date, Number, text::decode};
use encoding_rs::Encoding;
use roxmltree::Node;
use std::{borrow::Cow, str::FromStr};

/// The deepest nesting of elements. The parser recurses, so its stack needs a bound.
const MAX_DEPTH: usize = 64;

/// XML cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}{}: {cause}", .element.as_ref().map_or(String::new(), |name| format!(", element {name}")))]
pub struct ReadError {
    /// The line, counted from 1.
    pub line: u32,
    /// The local name of the element. XML that is not well-formed has none.
    pub element: Option<String>,
    /// The cause, in words.
    pub cause: String,
}

/// Parses XML in any encoding, and hands its root element to `read`. A DTD is refused.
pub(crate) fn parse<T>(
    bytes: &[u8],
    read: impl FnOnce(Element<'_>) -> Result<T, ReadError>,
) -> Result<T, ReadError> {
    let text = match declared_encoding(bytes) {
        Some(encoding) if str::from_utf8(bytes).is_err() => encoding.decode(bytes).0,
        _ => decode(bytes),
    };
    let text = match text.starts_with(char::is_whitespace) {
        true => Cow::Owned(without_late_declaration(&text)),
        false => text,
    };
    let malformed = |line, cause| ReadError {
        line,
        element: None,
        cause,
    };
    if let Some(offset) = too_deep(&text) {
        let line = text[..offset].matches('\n').count() as u32 + 1;
        let cause = format!("elements are nested more than {MAX_DEPTH} deep");
        return Err(malformed(line, cause));
    }
    let document = roxmltree::Document::parse(&text).map_err(|error| {
        let line = match error {
            roxmltree::Error::UnexpectedEndOfStream | roxmltree::Error::UnclosedRootNode => {
                text.lines().count() as u32
            }
            _ => error.pos().row,
        };
        malformed(line, format!("this is not well-formed XML: {error}"))
    })?;
    read(Element(document.root_element()))
}

fn declared_encoding(bytes: &[u8]) -> Option<&'static Encoding> {
    let declaration = bytes.strip_prefix(b"<?xml")?.split(|b| *b == b'>').next()?;
    let (_, rest) = str::from_utf8(declaration).ok()?.split_once("encoding")?;
    Encoding::for_label(rest.split(['"', '\'']).nth(1)?.as_bytes())
        .filter(|encoding| encoding.is_single_byte())
}

/// Removes a declaration that follows white space, which XML forbids. The lines keep their numbers.
fn without_late_declaration(text: &str) -> String {
    let body = text.trim_start();
    match body.split_once("?>") {
        Some((_, rest)) if body.starts_with("<?xml ") => {
            [&text[..text.len() - body.len()], rest].concat()
        }
        _ => text.to_owned(),
    }
}

/// Returns the offset of the first element that is nested deeper than [`MAX_DEPTH`].
fn too_deep(text: &str) -> Option<usize> {
    const OPAQUE: [(&str, &str); 3] = [("<!--", "-->"), ("<![CDATA[", "]]>"), ("<?", "?>")];
    let (mut at, mut depth) = (0, 0_usize);
    loop {
        at += text[at..].find('<')?;
        let rest = &text[at..];
        if let Some((start, end)) = OPAQUE.iter().find(|(start, _)| rest.starts_with(start)) {
            at += start.len() + rest[start.len()..].find(end)?;
            continue;
        }
        let mut quote = None;
        let end = rest.bytes().position(|byte| {
            match quote {
                Some(open) if open == byte => quote = None,
                None if matches!(byte, b'"' | b'\'') => quote = Some(byte),
                _ => {}
            }
            quote.is_none() && byte == b'>'
        })?;
        if rest.starts_with("</") {
            depth = depth.saturating_sub(1);
        } else if !rest[..end].ends_with('/') {
            depth += 1;
        }
        if depth > MAX_DEPTH {
            return Some(at);
        }
        at += end;
    }
}

/// An element. A path such as `a/b` names the elements `b` in its children `a`, in any namespace.
#[derive(Clone, Copy)]
pub(crate) struct Element<'a>(Node<'a, 'a>);

impl<'a> Element<'a> {
    pub fn name(self) -> &'a str {
        self.0.tag_name().name()
    }

    pub fn attribute(self, name: &str) -> Option<&'a str> {
        self.0.attribute(name).map(str::trim)
    }

    pub fn children(self) -> impl Iterator<Item = Element<'a>> {
        self.0.children().filter(Node::is_element).map(Element)
    }

    /// Returns all elements at a path, in the order of the file.
    pub fn all(self, path: &str) -> impl Iterator<Item = Element<'a>> + use<'a> {
        let mut found = vec![self];
        for name in path.split('/') {
            let children = found.into_iter().flat_map(Element::children);
            found = children.filter(|child| child.name() == name).collect();
        }
        found.into_iter()
    }

    pub fn find(self, path: &str) -> Option<Element<'a>> {
        self.all(path).next()
    }

    /// Returns the first element at a path, or an error that says that it is missing.
    pub fn need(self, path: &str) -> Result<Element<'a>, ReadError> {
        let missing = || self.error(format!("{path} is missing"));
        self.find(path).ok_or_else(missing)
    }

    /// Returns its own text, trimmed.
    pub fn content(self) -> String {
        let parts = self.0.children().filter(Node::is_text);
        let text: String = parts.filter_map(|part| part.text()).collect();
        text.trim().to_owned()
    }

    /// Returns the texts at a path that are not blank.
    pub fn texts(self, path: &str) -> impl Iterator<Item = String> + use<'a> {
        let texts = self.all(path).map(Element::content);
        texts.filter(|text| !text.is_empty())
    }

    pub fn text(self, path: &str) -> Option<String> {
        self.texts(path).next()
    }

    /// Returns the text at the first of these paths that has one.
    pub fn first_text(self, paths: &[&str]) -> Option<String> {
        paths.iter().find_map(|path| self.text(path))
    }

    /// Reads the element at a path, unless it is missing or empty.
    pub fn optional<T>(
        self,
        path: &str,
        read: impl FnOnce(Element<'a>) -> Result<T, ReadError>,
    ) -> Result<Option<T>, ReadError> {
        let is_filled =
            |one: &Element| one.children().next().is_some() || !one.content().is_empty();
        self.all(path).find(is_filled).map(read).transpose()
    }

    /// Reads every element at a path.
    pub fn each<T>(
        self,
        path: &str,
        read: impl FnMut(Element<'a>) -> Result<T, ReadError>,
    ) -> Result<Vec<T>, ReadError> {
        self.all(path).map(read).collect()
    }

    pub fn value<T: FromStr<Err = String>>(self) -> Result<T, ReadError> {
        self.content().parse().map_err(|cause| self.error(cause))
    }

    /// Reads an `xs:boolean`.
    pub fn boolean(self) -> Result<bool, ReadError> {
        match self.content().as_str() {
            "true" | "1" => Ok(true),
            "false" | "0" => Ok(false),
            other => Err(self.error(format!("`{other}` is neither true nor false"))),
        }
    }

    /// Reads the day of an `xs:date` or an `xs:dateTime`.
    pub fn date(self) -> Result<Date, ReadError> {
        let text = self.content();
        let day = match text.split_at_checked("2027-01-31".len()) {
            Some((day, rest)) if rest.starts_with(['T', 'Z', '+', '-']) => day,
            _ => &text,
        };
        day.parse().map_err(|cause| self.error(cause))
    }

    /// Reads an amount into minor units.
    pub fn amount(self, currency: Currency) -> Result<i64, ReadError> {
        let number: Number = self.value()?;
        currency.exact(number).ok_or_else(|| {
            let decimals = currency.exponent();
            self.error(format!(
                "{number} is no amount of {currency}, which has {decimals} decimals and at most 15 digits"
            ))
        })
    }

    pub fn error(self, cause: String) -> ReadError {
        ReadError {
            line: self.0.document().text_pos_at(self.0.range().start).row,
            element: Some(self.name().to_owned()),
            cause,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content(bytes: &[u8]) -> Result<String, String> {
        parse(bytes, |root| Ok(root.content())).map_err(|error| error.to_string())
    }

    #[test]
    fn other_encodings_and_a_late_declaration_are_read() {
        let latin = b"<?xml version='1.0' encoding='ISO-8859-15'?><a>\xA4</a>";
        assert_eq!(content(latin).as_deref(), Ok("€"));
        let wide = "\u{FEFF}<a>€</a>".encode_utf16().flat_map(u16::to_be_bytes);
        assert_eq!(content(&wide.collect::<Vec<u8>>()).as_deref(), Ok("€"));
        let late = b"\n<?xml version='1.0'?><a>x<!-- -->y</a>";
        assert_eq!(content(late).as_deref(), Ok("xy"));
    }

    #[test]
    fn deep_nesting_is_refused_before_it_is_parsed() {
        for level in [
            "<a>",
            "<a b='/>'>",
            "<a><!--></a>-->",
            "<a><![CDATA[</a>]]>",
        ] {
            let refusal = "line 1: elements are nested more than 64 deep";
            assert_eq!(
                content(level.repeat(100_000).as_bytes()),
                Err(refusal.into())
            );
        }
        let flat = format!("<a>{}</a>", "<b/><c></c>".repeat(100));
        assert!(content(flat.as_bytes()).is_ok());
    }

    #[test]
    fn a_dtd_is_refused() {
        assert!(content(b"<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>").is_err());
    }
}
