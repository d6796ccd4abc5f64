//! The parsed document: elements in document order in one vector, and all character data in one string.

use crate::names::{Namespace, Symbol};
use std::{borrow::Cow, collections::BTreeMap, fmt::Write as _, iter, ops::Range};

/// The position of an element in document order.
pub(crate) type NodeId = u32;

/// The id that stands for no element.
pub(super) const NONE: NodeId = NodeId::MAX;

pub(super) struct Element {
    pub symbol: Symbol,
    pub namespace: Namespace,
    pub depth: u8,
    pub parent: NodeId,
    /// The first element after this one that is not its descendant.
    pub end: NodeId,
    /// The next element with the same symbol.
    pub namesake: NodeId,
    /// A range of the source.
    pub local_name: Range<u32>,
    /// A range of [`Document::text`], which includes the text of all descendants.
    pub text: Range<u32>,
    /// A range of [`Document::attributes`].
    pub attributes: Range<u32>,
}

/// An attribute whose name is in the vocabulary. The parser drops the others.
pub(super) struct Attribute<'s> {
    pub symbol: Symbol,
    pub value: Cow<'s, str>,
}

/// A well-formed XML document, or the part of one that lies below some element.
pub(crate) struct Document<'s> {
    pub(super) source: &'s str,
    pub(super) elements: Vec<Element>,
    pub(super) attributes: Vec<Attribute<'s>>,
    pub(super) text: String,
    /// The first element of each symbol.
    pub(super) firsts: Vec<NodeId>,
    pub(super) root: NodeId,
}

impl Document<'_> {
    /// Makes an element the root, and links the elements of each symbol below it.
    pub fn narrow_to(mut self, root: NodeId) -> Self {
        self.root = root;
        self.elements[root as usize].parent = NONE;
        self.firsts.fill(NONE);
        for id in (root..self.elements[root as usize].end).rev() {
            let element = &mut self.elements[id as usize];
            element.namesake = std::mem::replace(&mut self.firsts[element.symbol.index()], id);
        }
        self
    }

    pub fn source(&self) -> &str {
        self.source
    }

    pub fn root(&self) -> Node<'_> {
        self.node(self.root)
    }

    pub fn node(&self, id: NodeId) -> Node<'_> {
        Node { document: self, id }
    }

    /// Returns all elements in document order.
    pub fn nodes(&self) -> impl Iterator<Item = Node<'_>> {
        (self.root..self.root().element().end).map(|id| self.node(id))
    }

    /// Returns the elements of one name at any depth, without visiting the others.
    pub fn every(&self, symbol: Symbol) -> impl Iterator<Item = Node<'_>> {
        let first = self.link(self.firsts[symbol.index()]);
        iter::successors(first, |node| self.link(node.element().namesake))
    }

    /// Returns the elements at a path below every element of one name.
    pub fn below<const N: usize>(
        &self,
        start: Symbol,
        path: [Symbol; N],
    ) -> impl Iterator<Item = Node<'_>> {
        self.every(start).flat_map(move |node| node.all(path))
    }

    fn link(&self, id: NodeId) -> Option<Node<'_>> {
        (id != NONE).then(|| self.node(id))
    }
}

/// A handle to an element.
#[derive(Clone, Copy)]
pub(crate) struct Node<'a> {
    document: &'a Document<'a>,
    id: NodeId,
}

impl<'a> Node<'a> {
    fn element(self) -> &'a Element {
        &self.document.elements[self.id as usize]
    }

    pub fn id(self) -> NodeId {
        self.id
    }

    pub fn symbol(self) -> Symbol {
        self.element().symbol
    }

    pub fn namespace(self) -> Namespace {
        self.element().namespace
    }

    pub fn local_name(self) -> &'a str {
        &self.document.source[widen(&self.element().local_name)]
    }

    /// Returns whether the local name ends in a word. It is inlined, so that a constant word needs no call to `memcmp`.
    #[inline(always)]
    pub fn name_ends_with<const N: usize>(self, word: &[u8; N]) -> bool {
        let name = &self.document.source.as_bytes()[widen(&self.element().local_name)];
        name.last_chunk() == Some(word)
    }

    /// Returns an offset in the source that lies on the first line of the start tag.
    pub fn offset(self) -> usize {
        self.element().local_name.start as usize
    }

    /// Returns the character data as written.
    pub fn text(self) -> &'a str {
        &self.document.text[widen(&self.element().text)]
    }

    /// Returns the character data without the white space around it.
    pub fn trimmed(self) -> &'a str {
        self.text().trim_ascii()
    }

    pub fn attributes(self) -> impl Iterator<Item = (Symbol, &'a str)> {
        let attributes = self.document.attributes[widen(&self.element().attributes)].iter();
        attributes.map(|attribute| (attribute.symbol, &*attribute.value))
    }

    pub fn attribute(self, symbol: Symbol) -> Option<&'a str> {
        self.attributes()
            .find_map(|(name, value)| (name == symbol).then_some(value))
    }

    pub fn parent(self) -> Option<Self> {
        self.document.link(self.element().parent)
    }

    pub fn children(self) -> impl Iterator<Item = Self> {
        let end = self.element().end;
        let child = move |id| (id < end).then(|| self.document.node(id));
        iter::successors(child(self.id + 1), move |node| child(node.element().end))
    }

    fn ancestors(self) -> impl Iterator<Item = Self> {
        iter::successors(self.parent(), |node| node.parent())
    }

    /// Returns whether the other element is this one or lies below it.
    pub fn contains(self, other: Self) -> bool {
        (self.id..self.element().end).contains(&other.id)
    }

    /// Returns whether any ancestor has this name.
    pub fn is_below(self, symbol: Symbol) -> bool {
        self.ancestors().any(|node| node.symbol() == symbol)
    }

    /// Returns whether the nearest ancestors have these names, the parent last.
    pub fn is_in<const N: usize>(self, path: [Symbol; N]) -> bool {
        let ancestors = self.ancestors().take(N).map(Self::symbol);
        ancestors.eq(path.into_iter().rev())
    }

    /// Returns whether the ancestors between the root and this element have exactly these names.
    pub fn is_at<const N: usize>(self, path: [Symbol; N]) -> bool {
        let depth = self.element().depth - self.document.root().element().depth;
        usize::from(depth) == N + 1 && self.is_in(path)
    }

    /// Returns the elements at a path below this one, in document order.
    pub fn all<const N: usize>(self, path: [Symbol; N]) -> impl Iterator<Item = Self> {
        let &Element { end, depth, .. } = self.element();
        let mut next = self.id + 1;
        iter::from_fn(move || {
            while next < end {
                let node = self.document.node(next);
                let element = node.element();
                let step = usize::from(element.depth - depth);
                let is_on_path = element.symbol == path[step - 1];
                next = if is_on_path && step < N {
                    next + 1
                } else {
                    element.end
                };
                if is_on_path && step == N {
                    return Some(node);
                }
            }
            None
        })
    }

    pub fn first<const N: usize>(self, path: [Symbol; N]) -> Option<Self> {
        self.all(path).next()
    }

    pub fn has<const N: usize>(self, path: [Symbol; N]) -> bool {
        self.first(path).is_some()
    }

    /// Returns whether an element at the path has exactly one of these texts.
    pub fn has_text<const N: usize>(self, path: [Symbol; N], texts: &[&str]) -> bool {
        self.all(path).any(|node| texts.contains(&node.text()))
    }

    /// Returns the element that gets furthest along a path. That is the place to add what is missing.
    pub fn nearest(self, path: &[Symbol]) -> Self {
        let step = |node: Self, &symbol| node.first([symbol]).ok_or(node);
        path.iter().try_fold(self, step).unwrap_or_else(|last| last)
    }
}

fn widen(range: &Range<u32>) -> Range<usize> {
    range.start as usize..range.end as usize
}

/// A writer of paths such as `/Invoice/InvoiceLine[2]/Price`. It numbers the children of each parent only once.
#[derive(Default)]
pub(crate) struct Paths {
    /// For each parent, its children that share their name with a sibling, and their positions among those.
    positions: BTreeMap<NodeId, Vec<(NodeId, u32)>>,
}

impl Paths {
    pub fn of(&mut self, node: Node<'_>) -> String {
        let steps: Vec<_> = iter::once(node).chain(node.ancestors()).collect();
        let mut path = String::new();
        for step in steps.into_iter().rev() {
            let _ = write!(path, "/{:.100}", step.local_name());
            if let Some(position) = self.position(step) {
                let _ = write!(path, "[{position}]");
            }
        }
        path
    }

    fn position(&mut self, node: Node<'_>) -> Option<u32> {
        let parent = node.parent()?;
        let positions = self.positions.entry(parent.id).or_insert_with(|| {
            let mut children: Vec<_> = parent
                .children()
                .map(|child| (child.local_name(), child.id))
                .collect();
            children.sort_unstable();
            let groups = children
                .chunk_by(|a, b| a.0 == b.0)
                .filter(|group| group.len() > 1);
            let mut positions: Vec<_> = groups
                .flat_map(|group| group.iter().map(|child| child.1).zip(1..))
                .collect();
            positions.sort_unstable();
            positions
        });
        let found = positions.binary_search_by_key(&node.id, |&(id, _)| id);
        found.ok().map(|index| positions[index].1)
    }
}
