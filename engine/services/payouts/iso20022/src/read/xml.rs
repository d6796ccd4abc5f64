//! A streaming XML parser that keeps a small tree.
//!
//! A visitor sees each element when it ends, with its children, its ancestors and their earlier children. It drops the elements that
//! repeat, so the tree holds the headers and one transaction.

use crate::Fault;
use quick_xml::{
    Reader,
    escape::resolve_xml_entity,
    events::{BytesRef, Event, attributes::Attributes},
};
use std::{borrow::Cow, iter::successors};

const MAX_DEPTH: usize = 48;
const MAX_TEXT: usize = 65_536;
const MAX_NAME: usize = 128;
/// The limits on elements that are kept: below one element, and in all.
const MAX_CHILDREN: usize = 2_000;
const MAX_NODES: usize = 100_000;
/// The elements whose number a path always shows.
const NUMBERED: [&str; 5] = ["CdtTrfTxInf", "TxInfAndSts", "TxInf", "Ntry", "TxDtls"];

/// The visitor's decision about an element.
pub(super) enum Fate {
    Keep,
    Drop,
}

#[derive(Default)]
struct Node<'a> {
    /// The name without its prefix.
    name: &'a str,
    attributes: &'a str,
    text: Cow<'a, str>,
    offset: usize,
    parent: usize,
    depth: usize,
    /// The index after its last descendant, or `usize::MAX` while it is open.
    end: usize,
    /// Its position, from 1, in a run of elements of one name.
    number: usize,
    /// The name and number of its last child, kept or not.
    last: Option<(&'a str, usize)>,
    kept: usize,
}

/// The kept elements in document order, after a node that stands for the file.
struct Tree<'a> {
    source: &'a str,
    nodes: Vec<Node<'a>>,
    open: usize,
    depth: usize,
}

/// Parses a document, and shows each element to `visit` when it ends.
pub(super) fn parse(
    source: &str,
    mut visit: impl FnMut(Element) -> Result<Fate, Fault>,
) -> Result<(), Fault> {
    let source = source.trim_start_matches('\u{feff}');
    let source = source.trim_end_matches(['\0', '\u{1a}', '\r', '\n']);
    let mut reader = Reader::from_str(source);
    let mut tree = Tree {
        source,
        nodes: vec![Node::default()],
        open: 0,
        depth: 0,
    };
    loop {
        let at = reader.buffer_position() as usize;
        let event = reader.read_event();
        let raw = source.get(at..reader.buffer_position() as usize);
        let part = |from: usize, length: usize| raw?.get(from..from + length);
        let step = match &event {
            Ok(Event::Start(tag) | Event::Empty(tag)) => {
                tree.start(part(1, tag.len()).unwrap_or_default(), at)
            }
            Ok(Event::Text(_)) => tree.append(raw.unwrap_or_default().into()),
            Ok(Event::CData(data)) => {
                let data = part("<![CDATA[".len(), data.len());
                tree.append(data.unwrap_or_default().into())
            }
            Ok(Event::GeneralRef(name)) => entity(name).and_then(|text| tree.append(text)),
            Ok(Event::DocType(_)) => Err("a document type declaration is not allowed".into()),
            Ok(Event::Eof) if tree.depth > 0 => Err("the file ends inside this element".into()),
            Ok(Event::Eof) => return Ok(()),
            Ok(_) => Ok(()),
            Err(error) => Err(format!("the XML is damaged: {:.200}", error.to_string())),
        };
        step.map_err(|rule| tree.element(tree.open).fault_at(at, rule))?;
        if matches!(event, Ok(Event::End(_) | Event::Empty(_))) {
            tree.nodes[tree.open].end = tree.nodes.len();
            let fate = visit(tree.element(tree.open))?;
            tree.end(fate);
        }
    }
}

fn entity(name: &BytesRef) -> Result<Cow<'static, str>, String> {
    if let Ok(Some(character)) = name.resolve_char_ref() {
        return Ok(character.to_string().into());
    }
    let name = String::from_utf8_lossy(name);
    let text = resolve_xml_entity(&name).map(Cow::from);
    text.ok_or_else(|| format!("`&{name:.40};` is no entity of XML"))
}

impl<'a> Tree<'a> {
    fn element(&self, index: usize) -> Element<'_> {
        Element { tree: self, index }
    }

    fn start(&mut self, tag: &'a str, offset: usize) -> Result<(), String> {
        let length = tag.bytes().position(|byte| byte.is_ascii_whitespace());
        let (name, attributes) = tag.split_at(length.unwrap_or(tag.len()));
        let colon = name.bytes().position(|byte| byte == b':');
        let name = colon.map_or(name, |colon| &name[colon + 1..]);
        if name.is_empty() || name.len() > MAX_NAME || attributes.len() > MAX_TEXT {
            return Err("a tag is empty or too long".into());
        }
        if self.depth == MAX_DEPTH {
            return Err(format!("elements are nested deeper than {MAX_DEPTH}"));
        }
        if self.nodes.len() > MAX_NODES || self.nodes[self.open].kept == MAX_CHILDREN {
            return Err("the element has too many elements inside it".into());
        }
        let parent = &mut self.nodes[self.open];
        let run = parent.last.filter(|(last, _)| *last == name);
        let number = run.map_or(1, |(_, number)| number + 1);
        parent.last = Some((name, number));
        self.nodes.push(Node {
            name,
            attributes,
            offset,
            parent: self.open,
            depth: self.depth,
            end: usize::MAX,
            number,
            ..Node::default()
        });
        self.open = self.nodes.len() - 1;
        self.depth += 1;
        Ok(())
    }

    fn append(&mut self, text: Cow<'a, str>) -> Result<(), String> {
        let node = &mut self.nodes[self.open];
        if self.depth == 0 && !text.trim().is_empty() {
            return Err("there is text outside the XML".into());
        }
        if node.last.is_none() {
            if node.text.len() + text.len() > MAX_TEXT {
                return Err(format!("the value is longer than {MAX_TEXT} bytes"));
            }
            node.text += text;
        }
        Ok(())
    }

    fn end(&mut self, fate: Fate) {
        let parent = self.nodes[self.open].parent;
        match fate {
            Fate::Keep => self.nodes[parent].kept += 1,
            Fate::Drop => self.nodes.truncate(self.open),
        }
        self.open = parent;
        self.depth -= 1;
    }
}

/// An element of the tree.
#[derive(Clone, Copy)]
pub(super) struct Element<'a> {
    tree: &'a Tree<'a>,
    index: usize,
}

impl<'a> Element<'a> {
    fn node(self) -> &'a Node<'a> {
        &self.tree.nodes[self.index]
    }

    pub fn name(self) -> &'a str {
        self.node().name
    }

    /// The number of its ancestors.
    pub fn depth(self) -> usize {
        self.node().depth
    }

    /// The parent. That of the outermost element has no name.
    pub fn parent(self) -> Element<'a> {
        self.tree.element(self.node().parent)
    }

    /// The element and its ancestors, from the inside out.
    pub fn lineage(self) -> impl Iterator<Item = Element<'a>> {
        successors(Some(self), |inner| Some(inner.parent())).take_while(|outer| outer.index > 0)
    }

    /// The name of the last child, even if that was dropped.
    pub fn last_child(self) -> Option<&'a str> {
        self.node().last.map(|(name, _)| name)
    }

    /// The text without white space around it.
    pub fn content(self) -> &'a str {
        self.node().text.trim()
    }

    /// The names and values of the attributes, up to the first damaged one.
    pub fn attributes(self) -> impl Iterator<Item = (&'a str, Cow<'a, str>)> {
        let mut attributes = Attributes::new(self.node().attributes, 0);
        attributes.with_checks(false);
        attributes.map_while(|attribute| {
            let attribute = attribute.ok()?;
            let name = str::from_utf8(attribute.key.into_inner()).ok()?;
            Some((name, attribute.unescape_value().ok()?))
        })
    }

    /// The children of a name.
    pub fn all(self, name: &str) -> impl Iterator<Item = Element<'a>> {
        let nodes = &self.tree.nodes;
        let end = self.node().end.min(nodes.len());
        let within = move |index: usize| (index < end).then_some(index);
        successors(within(self.index + 1), move |at| within(nodes[*at].end))
            .filter(move |at| nodes[*at].name == name)
            .map(move |at| self.tree.element(at))
    }

    /// The first element at a path such as `Acct/Id/IBAN`.
    pub fn find(self, path: &str) -> Option<Element<'a>> {
        match path.bytes().position(|byte| byte == b'/') {
            Some(slash) => self
                .all(&path[..slash])
                .find_map(|child| child.find(&path[slash + 1..])),
            None => self.all(path).next(),
        }
    }

    /// The first element with a value at one of the paths.
    pub fn leaf(self, paths: &[&str]) -> Option<Element<'a>> {
        let mut found = paths.iter().filter_map(|path| self.find(path));
        found.find(|element| !element.content().is_empty())
    }

    /// Like [`Element::leaf`], for a value that must be there.
    pub fn need(self, paths: &[&str]) -> Result<Element<'a>, Fault> {
        let missing = || self.fault(format!("{} is missing", paths[0]));
        self.leaf(paths).ok_or_else(missing)
    }

    /// The first value at one of the paths.
    pub fn value(self, paths: &[&str]) -> Option<&'a str> {
        self.leaf(paths).map(Element::content)
    }

    /// A copy of [`Element::value`].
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

    /// The path from below the child of `Document`, or from the top for an element outside that.
    pub fn path(self) -> String {
        let is_inside = |step: &Element| step.parent().name() != "Document";
        let outer = self.lineage().skip(1).take_while(is_inside);
        let mut steps = Vec::new();
        for step in self.lineage().take(1).chain(outer) {
            let Node { name, number, .. } = *step.node();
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
        self.fault_at(self.node().offset, rule.into())
    }

    fn fault_at(self, offset: usize, rule: String) -> Fault {
        let before = self.tree.source.bytes().take(offset);
        Fault {
            line: 1 + before.filter(|byte| *byte == b'\n').count(),
            path: self.path(),
            rule,
        }
    }
}
