//! XML helpers for invoices and statements: lookup by local element name, errors with locations, and the output style.

use holdfast_money::{Currency, Date, Number};
use holdfast_xml::{Options, Parser, Style, Writer};
use std::str::FromStr;

/// The maximum element nesting depth.
const MAX_DEPTH: usize = 64;

/// Writes an indented document with this root element, whose attributes declare the namespaces.
pub(crate) fn document(
    root: &str,
    attributes: &[(&str, &str)],
    content: impl FnOnce(&mut Writer),
) -> String {
    let mut style = Style::COMPACT;
    style.indent = true;
    // E-invoice rules forbid empty elements, so blank text is omitted.
    style.trim = |c| c.is_whitespace() || is_forbidden(c);
    style.escape = |c| match c {
        '"' => Some("&quot;"),
        '\r' => Some("&#13;"),
        _ => is_forbidden(c).then_some(" "),
    };

    let mut xml = Writer::with_declaration(style);
    xml.element(root, attributes, content);
    xml.take() + "\n"
}

/// Returns true for a character that XML 1.0 forbids or discourages.
fn is_forbidden(c: char) -> bool {
    (c.is_control() && !matches!(c, '\t' | '\n' | '\r')) || matches!(c, '\u{FFFE}' | '\u{FFFF}')
}

/// An error reading XML.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}{}: {cause}", .element.as_ref().map_or(String::new(), |name| format!(", element {name}")))]
pub struct ReadError {
    /// The 1-based line number.
    pub line: u32,
    /// The local name of the element, or `None` if the XML is not well-formed.
    pub element: Option<String>,
    /// A description of the cause.
    pub cause: String,
}

/// Parses XML in any encoding and passes its root element to `read`. Rejects a DTD.
pub(crate) fn parse<T>(
    bytes: &[u8],
    read: impl FnOnce(Element<'_>) -> Result<T, ReadError>,
) -> Result<T, ReadError> {
    let mut options = Options::STRICT;
    options.max_depth = MAX_DEPTH;
    let text = holdfast_xml::decode_lenient(bytes);
    let document = Parser::new(&text, options).and_then(Parser::finish);
    let document = document.map_err(|error| ReadError {
        line: error.line,
        element: None,
        cause: format!("{} (column {})", error.kind, error.column),
    })?;
    read(Element(document.root()))
}

/// An element. A path such as `a/b` selects the `b` children of its `a` children, in any namespace.
#[derive(Clone, Copy)]
pub(crate) struct Element<'a>(holdfast_xml::Element<'a>);

impl<'a> Element<'a> {
    pub fn name(self) -> &'a str {
        self.0.name()
    }

    pub fn attribute(self, name: &str) -> Option<&'a str> {
        self.0.attribute(name).map(str::trim)
    }

    pub fn children(self) -> impl Iterator<Item = Element<'a>> {
        self.0.children().map(Element)
    }

    /// Returns all elements at a path, in document order.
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

    /// Returns the first element at a path, or an error if there is none.
    pub fn need(self, path: &str) -> Result<Element<'a>, ReadError> {
        let missing = || self.error(format!("{path} is missing"));
        self.find(path).ok_or_else(missing)
    }

    /// Returns the element's own text, trimmed.
    pub fn content(self) -> String {
        let text: String = self.0.own_text().collect();
        text.trim().to_owned()
    }

    /// Returns the non-blank texts at a path.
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
        let is_filled = |element: &Element| {
            element.children().next().is_some() || !element.content().is_empty()
        };
        self.all(path).find(is_filled).map(read).transpose()
    }

    /// Reads every element at a path.
    pub fn read_all<T>(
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

    /// Reads the date part of an `xs:date` or an `xs:dateTime`.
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
                "{number} is not a valid amount in {currency}, which has {decimals} decimals and at most 15 digits"
            ))
        })
    }

    pub fn error(self, cause: String) -> ReadError {
        ReadError {
            line: self.0.line(),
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
    fn deep_nesting_is_rejected() {
        for level in [
            "<a>",
            "<a b='/>'>",
            "<a><!--></a>-->",
            "<a><![CDATA[</a>]]>",
        ] {
            let column = 64 * level.len() + 2;
            let expected =
                format!("line 1: the XML has more than 64 levels of nesting (column {column})");
            assert_eq!(content(level.repeat(100_000).as_bytes()), Err(expected));
        }
        let flat = format!("<a>{}</a>", "<b/><c></c>".repeat(100));
        assert!(content(flat.as_bytes()).is_ok());
    }

    #[test]
    fn a_dtd_is_rejected() {
        assert!(content(b"<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>").is_err());
    }

    #[test]
    fn texts_are_escaped_and_empty_elements_left_out() {
        let xml = document("r", &[], |xml| {
            xml.group("a/b", |xml| xml.text("c/d", " \u{0}\n"));
            xml.text_with("e/f", &[("g", "\"")], " <&>\u{7}\r\nx ");
            xml.element("h", &[], |_| {});
        });
        let (_, body) = xml.split_once('\n').expect("a declaration");
        let expected =
            "<r>\n  <e>\n    <f g=\"&quot;\">&lt;&amp;&gt; &#13;\nx</f>\n  </e>\n  <h></h>\n</r>\n";
        assert_eq!(body, expected);
    }
}
