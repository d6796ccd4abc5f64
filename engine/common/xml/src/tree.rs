//! The parsed document: elements in document order in one vector, and all character data in one string.

use crate::line_breaks;
use std::{iter, ops::Range};

/// A range in one of a document's strings or vectors.
pub(crate) type Span = Range<u32>;

/// The sentinel end value of an element that is still open.
pub(crate) const OPEN: u32 = u32::MAX;

#[derive(Default)]
pub(crate) struct Node {
    /// The local name, in the source.
    pub name: Span,
    /// The URI, in [`Document::values`].
    pub namespace: Span,
    /// A range of [`Document::text`], which includes the text of all descendants.
    pub text: Span,
    pub attributes: Span,
    pub parent: u32,
    /// The first element after this one that is not its descendant.
    pub end: u32,
    pub depth: u32,
    pub position: u32,
    /// The local name of the last child, in the source.
    pub last_child: Span,
}

pub(crate) struct Attribute {
    /// The name with its prefix, in the source.
    pub name: Span,
    /// A range of [`Document::values`].
    pub value: Span,
}

/// A tree of elements.
pub struct Document<'s> {
    pub(crate) source: &'s str,
    /// The elements, preceded by a node for the document itself.
    pub(crate) nodes: Vec<Node>,
    pub(crate) attributes: Vec<Attribute>,
    pub(crate) text: String,
    /// The unescaped values of attributes and namespace declarations.
    pub(crate) values: String,
}

impl<'s> Document<'s> {
    /// Returns the text that was parsed.
    pub fn source(&self) -> &'s str {
        self.source
    }

    /// Returns the root element.
    pub fn root(&self) -> Element<'_> {
        self.element(1)
    }

    /// Returns the element with this [`Element::id`].
    #[inline]
    pub fn element(&self, id: u32) -> Element<'_> {
        Element { document: self, id }
    }
}

/// A handle to an element.
#[derive(Clone, Copy)]
pub struct Element<'a> {
    document: &'a Document<'a>,
    id: u32,
}

impl<'a> Element<'a> {
    #[inline]
    fn node(self) -> &'a Node {
        &self.document.nodes[self.id as usize]
    }

    /// Returns its position in document order, counted from 1.
    #[inline]
    pub fn id(self) -> u32 {
        self.id
    }

    /// Returns the id that follows the element's last descendant.
    #[inline]
    pub fn end(self) -> u32 {
        self.node().end.min(self.document.nodes.len() as u32)
    }

    /// Returns the name without its prefix.
    #[inline]
    pub fn name(self) -> &'a str {
        &self.document.source[widen(&self.node().name)]
    }

    /// Returns the URI of its namespace, which is empty if it has none.
    #[inline]
    pub fn namespace(self) -> &'a str {
        &self.document.values[widen(&self.node().namespace)]
    }

    /// Returns the number of its ancestors.
    #[inline]
    pub fn depth(self) -> usize {
        self.node().depth as usize
    }

    /// Returns the 1-based position among consecutive siblings of the same name, including discarded ones.
    pub fn position(self) -> u32 {
        self.node().position
    }

    /// Returns the name of its last child, even if that was discarded.
    pub fn last_child(self) -> Option<&'a str> {
        let name = &self.document.source[widen(&self.node().last_child)];
        (!name.is_empty()).then_some(name)
    }

    /// Returns an offset in the source that lies on the first line of the start tag.
    pub fn offset(self) -> usize {
        self.node().name.start as usize
    }

    /// Returns the line on which it starts, counted from 1.
    pub fn line(self) -> u32 {
        1 + line_breaks(&self.document.source[..self.offset()])
    }

    /// Returns its character data and that of its descendants.
    #[inline]
    pub fn text(self) -> &'a str {
        &self.document.text[self.text_range()]
    }

    /// Returns the element's own character data: the text before each child, and after the last.
    pub fn own_text(self) -> impl Iterator<Item = &'a str> {
        let Range { mut start, end } = self.text_range();
        let gaps = self.children().map(Self::text_range);
        gaps.chain(iter::once(end..end)).map(move |gap| {
            let part = &self.document.text[start..gap.start];
            start = gap.end;
            part
        })
    }

    #[inline]
    fn text_range(self) -> Range<usize> {
        let text = widen(&self.node().text);
        text.start..text.end.min(self.document.text.len())
    }

    /// Returns the prefixed names and the values of the attributes, excluding namespace declarations.
    #[inline]
    pub fn attributes(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let document = self.document;
        let attributes = document.attributes[widen(&self.node().attributes)].iter();
        attributes.map(|attribute| {
            let name = &document.source[widen(&attribute.name)];
            (name, &document.values[widen(&attribute.value)])
        })
    }

    /// Returns the value of an attribute.
    pub fn attribute(self, name: &str) -> Option<&'a str> {
        self.attributes()
            .find_map(|(found, value)| (found == name).then_some(value))
    }

    /// Returns its parent. The root has none.
    #[inline]
    pub fn parent(self) -> Option<Self> {
        let parent = self.node().parent;
        (parent != 0).then(|| self.document.element(parent))
    }

    /// Returns its child elements.
    #[inline]
    pub fn children(self) -> impl Iterator<Item = Self> {
        let end = self.end();
        let child = move |id| (id < end).then(|| self.document.element(id));
        iter::successors(child(self.id + 1), move |element| child(element.end()))
    }

    /// Returns the element and all its descendants, in document order.
    #[inline]
    pub fn descendants(self) -> impl Iterator<Item = Self> {
        (self.id..self.end()).map(|id| self.document.element(id))
    }

    /// Returns the first element at a path of local names, such as `Acct/Id/IBAN`.
    pub fn find(self, path: &str) -> Option<Self> {
        let (name, rest) = path.split_once('/').unwrap_or((path, ""));
        let mut children = self.children().filter(|child| child.name() == name);
        if rest.is_empty() {
            children.next()
        } else {
            children.find_map(|child| child.find(rest))
        }
    }
}

#[inline]
pub(crate) fn widen(span: &Span) -> Range<usize> {
    span.start as usize..span.end as usize
}
