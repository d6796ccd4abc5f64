//! An invoice in a parsed document, with its names interned for the rules.

use crate::names::{Namespace, Symbol, Vocabulary};
use holdfast_xml::Element;
use std::{collections::BTreeMap, fmt::Write as _, iter};

/// The position of an element in document order.
pub(crate) type NodeId = u32;

/// The sentinel id for no element.
const NONE: NodeId = NodeId::MAX;

/// The per-element data that path searches read, packed for cache efficiency.
#[derive(Clone, Copy)]
struct Entry {
    symbol: Symbol,
    namespace: Namespace,
    depth: u8,
    /// The first element after this one that is not its descendant.
    end: NodeId,
    /// The next element with the same symbol.
    namesake: NodeId,
}

/// A subtree of an XML document.
pub(crate) struct Document<'s> {
    xml: holdfast_xml::Document<'s>,
    vocabulary: &'s Vocabulary,
    /// The entry of each element, by its id.
    entries: Vec<Entry>,
    /// The first element with each symbol.
    firsts: Vec<NodeId>,
    root: NodeId,
}

impl<'s> Document<'s> {
    /// Indexes the subtree at `root`, linking the elements that share a symbol.
    pub fn new(xml: holdfast_xml::Document<'s>, root: NodeId, vocabulary: &'s Vocabulary) -> Self {
        let end = xml.element(root).end();
        let unknown = Entry {
            symbol: Symbol::UNKNOWN,
            namespace: Namespace::Other,
            depth: 0,
            end: NONE,
            namesake: NONE,
        };
        let mut entries = vec![unknown; end as usize];
        let mut firsts = vec![NONE; vocabulary.len()];
        for id in (root..end).rev() {
            let element = xml.element(id);
            let namespace = Namespace::of_uri(element.namespace());
            let symbol = vocabulary.find(namespace, element.name());
            entries[id as usize] = Entry {
                symbol,
                namespace,
                depth: element.depth() as u8,
                end: element.end(),
                namesake: std::mem::replace(&mut firsts[symbol.index()], id),
            };
        }

        Self {
            xml,
            vocabulary,
            entries,
            firsts,
            root,
        }
    }

    pub fn source(&self) -> &str {
        self.xml.source()
    }

    pub fn root(&self) -> Node<'_> {
        self.node(self.root)
    }

    pub fn node(&self, id: NodeId) -> Node<'_> {
        Node { document: self, id }
    }

    /// Returns all elements in document order.
    pub fn nodes(&self) -> impl Iterator<Item = Node<'_>> {
        (self.root..self.root().entry().end).map(|id| self.node(id))
    }

    /// Returns the elements with a given name at any depth, without visiting other elements.
    pub fn every(&self, symbol: Symbol) -> impl Iterator<Item = Node<'_>> {
        let first = self.link(self.firsts[symbol.index()]);
        iter::successors(first, |node| self.link(node.entry().namesake))
    }

    /// Returns the elements at a path below every element with a given name.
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
    fn element(self) -> Element<'a> {
        self.document.xml.element(self.id)
    }

    fn entry(self) -> &'a Entry {
        &self.document.entries[self.id as usize]
    }

    pub fn id(self) -> NodeId {
        self.id
    }

    pub fn symbol(self) -> Symbol {
        self.entry().symbol
    }

    pub fn namespace(self) -> Namespace {
        self.entry().namespace
    }

    pub fn local_name(self) -> &'a str {
        self.element().name()
    }

    /// Returns whether the local name ends in `word`. Inlined so that a constant suffix needs no call to `memcmp`.
    #[inline(always)]
    pub fn name_ends_with<const N: usize>(self, word: &[u8; N]) -> bool {
        self.local_name().as_bytes().last_chunk() == Some(word)
    }

    /// Returns an offset in the source that lies on the first line of the start tag.
    pub fn offset(self) -> usize {
        self.element().offset()
    }

    /// Returns the character data as written.
    pub fn text(self) -> &'a str {
        self.element().text()
    }

    /// Returns the character data without surrounding white space.
    pub fn trimmed(self) -> &'a str {
        self.text().trim_ascii()
    }

    /// Returns the attributes whose names are in the vocabulary.
    pub fn attributes(self) -> impl Iterator<Item = (Symbol, &'a str)> {
        self.element().attributes().filter_map(|(name, value)| {
            let symbol = self.document.vocabulary.find(Namespace::Attribute, name);
            symbol.is_known().then_some((symbol, value))
        })
    }

    /// Returns all attributes with their names as written.
    pub fn raw_attributes(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.element().attributes()
    }

    /// Returns whether there is text between the children of this element.
    pub fn has_own_text(self) -> bool {
        let mut parts = self.element().own_text();
        parts.any(|text| !text.trim_ascii().is_empty())
    }

    /// Returns the elements at a path of local names, such as `a/b|c`, in any namespace. `.` is the element itself.
    pub fn select(self, path: &str) -> Vec<Self> {
        let mut nodes = vec![self];
        for step in path.split('/').filter(|step| *step != ".") {
            let is_match = |child: &Self| step.split('|').any(|name| name == child.local_name());
            let children = nodes.into_iter().flat_map(Self::children);
            nodes = children.filter(is_match).collect();
        }
        nodes
    }

    pub fn attribute(self, symbol: Symbol) -> Option<&'a str> {
        self.attributes()
            .find_map(|(name, value)| (name == symbol).then_some(value))
    }

    pub fn parent(self) -> Option<Self> {
        let parent = self.element().parent()?.id();
        (parent >= self.document.root).then(|| self.document.node(parent))
    }

    pub fn children(self) -> impl Iterator<Item = Self> {
        let end = self.entry().end;
        let child = move |id| (id < end).then(|| self.document.node(id));
        iter::successors(child(self.id + 1), move |node| child(node.entry().end))
    }

    fn ancestors(self) -> impl Iterator<Item = Self> {
        iter::successors(self.parent(), |node| node.parent())
    }

    /// Returns whether `other` is this element or one of its descendants.
    pub fn contains(self, other: Self) -> bool {
        (self.id..self.entry().end).contains(&other.id)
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
        let depth = self.entry().depth - self.document.root().entry().depth;
        usize::from(depth) == N + 1 && self.is_in(path)
    }

    /// Returns the elements at a path below this one, in document order.
    pub fn all<const N: usize>(self, path: [Symbol; N]) -> impl Iterator<Item = Self> {
        let &Entry { end, depth, .. } = self.entry();
        let mut next = self.id + 1;
        iter::from_fn(move || {
            while next < end {
                let node = self.document.node(next);
                let element = node.entry();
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

    /// Returns the deepest existing element along a path, which is where the missing part belongs.
    pub fn nearest(self, path: &[Symbol]) -> Self {
        let step = |node: Self, &symbol| node.first([symbol]).ok_or(node);
        path.iter().try_fold(self, step).unwrap_or_else(|last| last)
    }
}

/// Formats paths such as `/Invoice/InvoiceLine[2]/Price`, caching the sibling positions for each parent.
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
