//! A counted B-tree that maps positions to items and items to positions in a list of any length.

/// The sentinel for a missing node.
const NONE: u32 = u32::MAX;
/// Maximum number of children of a node.
const WIDTH: usize = 32;

/// The order and counts of a list's items. Items are indexes. The owner stores each item's leaf and is notified by a
/// callback when an item moves.
#[derive(Clone, Debug)]
pub struct Counts {
    nodes: Vec<Node>,
    root: u32,
}

#[derive(Clone, Debug)]
struct Node {
    parent: u32,
    is_leaf: bool,
    width: u8,
    /// Items in a leaf, or child nodes in an inner node.
    children: [u32; WIDTH],
    /// The total count of each child's subtree.
    counts: [u32; WIDTH],
}

impl Node {
    fn new(is_leaf: bool) -> Node {
        Node {
            parent: NONE,
            is_leaf,
            width: 0,
            children: [NONE; WIDTH],
            counts: [0; WIDTH],
        }
    }

    fn width(&self) -> usize {
        self.width.into()
    }

    fn total(&self) -> u32 {
        self.counts[..self.width()].iter().sum()
    }

    fn index_of(&self, child: u32) -> usize {
        let index = self.children[..self.width()]
            .iter()
            .position(|candidate| *candidate == child);
        index.expect("a node is listed in its parent")
    }

    fn insert(&mut self, index: usize, child: u32, count: u32) {
        let width = self.width();
        self.children.copy_within(index..width, index + 1);
        self.counts.copy_within(index..width, index + 1);
        self.children[index] = child;
        self.counts[index] = count;
        self.width += 1;
    }
}

impl Counts {
    /// Builds a tree from pairs of an item and its count. Calls `moved` with each item and its leaf.
    pub fn new(items: impl Iterator<Item = (u32, u32)>, mut moved: impl FnMut(u32, u32)) -> Counts {
        // Leave free space in each node, so that the next insertions do not split it.
        const FILL: usize = WIDTH * 3 / 4;
        let mut nodes = vec![Node::new(true)];
        for (item, count) in items {
            if nodes.last().is_some_and(|leaf| leaf.width() == FILL) {
                nodes.push(Node::new(true));
            }
            let number = nodes.len() as u32 - 1;
            let leaf = &mut nodes[number as usize];
            leaf.insert(leaf.width(), item, count);
            moved(item, number);
        }
        let mut level = 0..nodes.len();
        while level.len() > 1 {
            let above = nodes.len();
            for child in level {
                if nodes.len() == above || nodes[nodes.len() - 1].width() == FILL {
                    nodes.push(Node::new(false));
                }
                let parent = nodes.len() - 1;
                let total = nodes[child].total();
                nodes[child].parent = parent as u32;
                let node = &mut nodes[parent];
                node.insert(node.width(), child as u32, total);
            }
            level = above..nodes.len();
        }
        let root = nodes.len() as u32 - 1;
        Counts { nodes, root }
    }

    /// Sets the count of an item.
    pub fn change(&mut self, leaf: u32, item: u32, count: u32) {
        let node = &mut self.nodes[leaf as usize];
        let index = node.index_of(item);
        let before = std::mem::replace(&mut node.counts[index], count);
        self.propagate(leaf, count.wrapping_sub(before));
    }

    /// Adds `difference` to a node's count in all its ancestors. Subtraction is expressed as wrapping addition.
    fn propagate(&mut self, mut node: u32, difference: u32) {
        if difference == 0 {
            return;
        }
        loop {
            let parent = self.nodes[node as usize].parent;
            if parent == NONE {
                return;
            }
            let above = &mut self.nodes[parent as usize];
            let index = above.index_of(node);
            above.counts[index] = above.counts[index].wrapping_add(difference);
            node = parent;
        }
    }

    /// Inserts an item after another, given as its leaf and index, or at the start if `after` is `None`.
    pub fn insert(
        &mut self,
        after: Option<(u32, u32)>,
        item: u32,
        count: u32,
        moved: &mut impl FnMut(u32, u32),
    ) {
        let (leaf, index) = match after {
            Some((leaf, other)) => (leaf, self.nodes[leaf as usize].index_of(other) + 1),
            None => (self.first_leaf(), 0),
        };
        let leaf = self.put(leaf, index, item, count, moved);
        moved(item, leaf);
        self.propagate(leaf, count);
    }

    fn first_leaf(&self) -> u32 {
        let mut node = self.root;
        while !self.nodes[node as usize].is_leaf {
            node = self.nodes[node as usize].children[0];
        }
        node
    }

    /// Inserts a child into a node, splitting the node if it is full. Returns the node that now holds the child. The
    /// ancestors' counts do not include the child yet.
    fn put(
        &mut self,
        node: u32,
        index: usize,
        child: u32,
        count: u32,
        moved: &mut impl FnMut(u32, u32),
    ) -> u32 {
        let full = &mut self.nodes[node as usize];
        if full.width() < WIDTH {
            full.insert(index, child, count);
            return node;
        }
        // Most insertions append, so keep the left node full when splitting at the end.
        let keep = if index == WIDTH { WIDTH } else { WIDTH / 2 };
        let mut right = Node::new(full.is_leaf);
        let rest = keep..WIDTH;
        right.children[..rest.len()].copy_from_slice(&full.children[rest.clone()]);
        right.counts[..rest.len()].copy_from_slice(&full.counts[rest.clone()]);
        right.width = rest.len() as u8;
        full.width = keep as u8;
        let is_leaf = full.is_leaf;
        let parent = full.parent;
        let total = right.total();
        let new = self.nodes.len() as u32;
        for child in &right.children[..right.width()] {
            if is_leaf {
                moved(*child, new)
            } else {
                self.nodes[*child as usize].parent = new;
            }
        }
        self.nodes.push(right);
        let parent = match parent {
            NONE => {
                let mut root = Node::new(false);
                root.insert(0, node, self.nodes[node as usize].total());
                self.nodes.push(root);
                self.root = self.nodes.len() as u32 - 1;
                self.nodes[node as usize].parent = self.root;
                self.root
            }
            parent => {
                self.propagate(node, total.wrapping_neg());
                parent
            }
        };
        let behind = self.nodes[parent as usize].index_of(node) + 1;
        let parent = self.put(parent, behind, new, total, moved);
        self.nodes[new as usize].parent = parent;
        self.propagate(parent, total);
        let (node, index) = if index > keep || keep == WIDTH {
            (new, index - keep)
        } else {
            (node, index)
        };
        self.nodes[node as usize].insert(index, child, count);
        node
    }

    /// Removes an item whose count is zero.
    pub fn remove(&mut self, leaf: u32, item: u32) {
        let node = &mut self.nodes[leaf as usize];
        let index = node.index_of(item);
        let width = node.width();
        debug_assert_eq!(node.counts[index], 0, "the item's count must be zero");
        node.children.copy_within(index + 1..width, index);
        node.counts.copy_within(index + 1..width, index);
        node.width -= 1;
    }

    /// Returns the item that holds the unit at `position`, and the offset within that item.
    pub fn find(&self, mut position: u32) -> Option<(u32, u32)> {
        let mut node = &self.nodes[self.root as usize];
        loop {
            let mut index = 0;
            while position >= *node.counts[..node.width()].get(index)? {
                position -= node.counts[index];
                index += 1;
            }
            if node.is_leaf {
                return Some((node.children[index], position));
            } else {
                node = &self.nodes[node.children[index] as usize];
            }
        }
    }

    /// Returns the sum of the counts before an item.
    pub fn position(&self, leaf: u32, item: u32) -> u32 {
        let mut child = item;
        let mut node = leaf;
        let mut before = 0;
        while node != NONE {
            let current = &self.nodes[node as usize];
            before += current.counts[..current.index_of(child)]
                .iter()
                .sum::<u32>();
            child = node;
            node = current.parent;
        }
        before
    }

    /// Returns whether the first item precedes the second. Each is given with its leaf.
    pub fn is_before(&self, this: (u32, u32), other: (u32, u32)) -> bool {
        let path = |(leaf, item): (u32, u32)| {
            let mut child = item;
            let mut node = leaf;
            let mut indexes = Vec::new();
            while node != NONE {
                let current = &self.nodes[node as usize];
                indexes.push(current.index_of(child));
                child = node;
                node = current.parent;
            }
            indexes.reverse();
            indexes
        };
        path(this) < path(other)
    }
}
