//! Streaming XML parser that keeps a small tree for value lookups.
//!
//! The visitor is called when each element closes, and can access its children, its ancestors and their earlier
//! children. It drops repeating elements, so the tree holds only the headers and one transaction.

use crate::Fault;
use holdfast_xml::{ErrorKind, Options, Parser};
use std::iter::successors;

const OPTIONS: Options = {
    let mut options = Options::STRICT;
    // Some banks put a header before the root element, or control characters in text.
    options.lenient = true;
    options.max_depth = 48;
    options.max_elements = 100_000;
    options.max_children = 2_000;
    options.max_name = 128;
    options.max_text = 65_536;
    options
};
/// Elements whose index is always shown in a path.
const NUMBERED: [&str; 5] = ["CdtTrfTxInf", "TxInfAndSts", "TxInf", "Ntry", "TxDtls"];

/// Whether the visitor keeps an element in the tree.
pub(super) enum Retention {
    Keep,
    Drop,
}

/// Parses a document, calling `visit` on each element when it closes.
pub(super) fn parse(
    bytes: &[u8],
    mut visit: impl FnMut(Element) -> Result<Retention, Fault>,
) -> Result<(), Fault> {
    let source = holdfast_xml::decode_lenient(bytes);
    let source = source.trim_end_matches(['\0', '\u{1a}', '\n']);
    let mut parser = Parser::new(source, OPTIONS).map_err(|error| syntax_fault(error, None))?;
    loop {
        let retention = match parser.next_element() {
            Ok(Some(element)) => visit(Element(element))?,
            Ok(None) => return Ok(()),
            Err(error) => return Err(syntax_fault(error, parser.current().map(Element))),
        };
        if let Retention::Drop = retention {
            parser.discard();
        }
    }
}

fn syntax_fault(error: holdfast_xml::Error, inside: Option<Element>) -> Fault {
    Fault {
        line: error.line as usize,
        path: inside.map(Element::path).unwrap_or_default(),
        rule: match error.kind {
            ErrorKind::Truncated(_) => "the file ends inside this element".into(),
            kind => kind.to_string(),
        },
    }
}

/// An element of the tree.
#[derive(Clone, Copy)]
pub(super) struct Element<'a>(holdfast_xml::Element<'a>);

impl<'a> Element<'a> {
    pub fn name(self) -> &'a str {
        self.0.name()
    }

    /// Returns the number of ancestors.
    pub fn depth(self) -> usize {
        self.0.depth()
    }

    /// Returns the parent, or the element itself if it is the root.
    pub fn parent(self) -> Element<'a> {
        self.0.parent().map_or(self, Element)
    }

    /// Returns the element and its ancestors, innermost first.
    pub fn lineage(self) -> impl Iterator<Item = Element<'a>> {
        successors(Some(self.0), |inner| inner.parent()).map(Element)
    }

    /// Returns the name of the last child, even if that child was dropped.
    pub fn last_child(self) -> Option<&'a str> {
        self.0.last_child()
    }

    /// Returns the trimmed text before the first child.
    pub fn content(self) -> &'a str {
        self.0.own_text().next().unwrap_or_default().trim()
    }

    /// Returns the attribute names and values, up to the first malformed attribute.
    pub fn attributes(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.0.attributes()
    }

    /// Returns the children called `name`.
    pub fn all(self, name: &str) -> impl Iterator<Item = Element<'a>> {
        let children = self.0.children().map(Element);
        children.filter(move |child| child.name() == name)
    }

    /// Returns the first element at a path such as `Acct/Id/IBAN`.
    pub fn find(self, path: &str) -> Option<Element<'a>> {
        self.0.find(path).map(Element)
    }

    /// Returns the first non-empty element at one of the paths.
    pub fn leaf(self, paths: &[&str]) -> Option<Element<'a>> {
        let mut found = paths.iter().filter_map(|path| self.find(path));
        found.find(|element| !element.content().is_empty())
    }

    /// Like [`Element::leaf`], but fails if the value is missing.
    pub fn need(self, paths: &[&str]) -> Result<Element<'a>, Fault> {
        let missing = || self.fault(format!("{} is missing", paths[0]));
        self.leaf(paths).ok_or_else(missing)
    }

    /// Returns the first value at one of the paths.
    pub fn value(self, paths: &[&str]) -> Option<&'a str> {
        self.leaf(paths).map(Element::content)
    }

    /// Like [`Element::value`], but returns an owned string.
    pub fn text(self, paths: &[&str]) -> Option<String> {
        self.value(paths).map(str::to_owned)
    }

    /// Converts the first value at one of the paths.
    pub fn optional<T>(
        self,
        paths: &[&str],
        convert: fn(Element<'a>) -> Result<T, Fault>,
    ) -> Result<Option<T>, Fault> {
        self.leaf(paths).map(convert).transpose()
    }

    /// Returns the path relative to the child of `Document`, or to the root for an element outside it.
    pub fn path(self) -> String {
        let is_inside = |step: &Element| step.depth() == 0 || step.parent().name() != "Document";
        let outer = self.lineage().skip(1).take_while(is_inside);
        let mut steps = Vec::new();
        for step in self.lineage().take(1).chain(outer) {
            let name = step.name();
            let number = step.0.position();
            steps.push(if number > 1 || NUMBERED.contains(&name) {
                format!("{name}[{number}]")
            } else {
                name.to_owned()
            });
        }
        steps.reverse();
        steps.join("/")
    }

    pub fn fault(self, rule: impl Into<String>) -> Fault {
        Fault {
            line: self.0.line() as usize,
            path: self.path(),
            rule: rule.into(),
        }
    }
}
