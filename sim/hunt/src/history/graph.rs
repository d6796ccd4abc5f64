//! Finds cycles in a graph of ordering constraints.

use std::collections::{BTreeMap, VecDeque};

/// A directed graph with numbered nodes and several kinds of edge.
#[derive(Default)]
pub(super) struct Graph {
    edges: BTreeMap<u32, Vec<(u32, u8)>>,
}

impl Graph {
    pub(super) fn add(&mut self, from: u32, to: u32, kind: u8) {
        let edges = self.edges.entry(from).or_default();
        if !edges.contains(&(to, kind)) {
            edges.push((to, kind));
        }
    }

    fn after(&self, node: u32) -> &[(u32, u8)] {
        self.edges.get(&node).map_or(&[], |edges| &edges[..])
    }

    /// Finds a short cycle of edges of the given kinds. Returns each node with the kind of the edge that leads to the
    /// next.
    pub(super) fn cycle(&self, kinds: &[u8]) -> Option<Vec<(u32, u8)>> {
        let group = self.smallest_component(kinds)?;
        let members: BTreeMap<u32, ()> = group.iter().map(|node| (*node, ())).collect();
        // Find the shortest cycle through each of a limited number of nodes.
        let tried = group.iter().take(100);
        tried
            .filter_map(|from| self.path(*from, *from, kinds, &members))
            .min_by_key(Vec::len)
    }

    /// Finds a cycle of edges of the given kinds and of kind `separated`, in which no two `separated` edges are adjacent.
    pub(super) fn cycle_without_two(&self, kinds: &[u8], separated: u8) -> Option<Vec<(u32, u8)>> {
        // Merge each `separated` edge and its successor into a single step.
        let mut steps = Graph::default();
        let mut over = BTreeMap::new();
        for (from, edges) in &self.edges {
            for (to, kind) in edges {
                if kinds.contains(kind) {
                    steps.add(*from, *to, *kind);
                } else if *kind == separated {
                    for (end, next) in self
                        .after(*to)
                        .iter()
                        .filter(|(_, next)| kinds.contains(next))
                    {
                        steps.add(*from, *end, separated);
                        over.insert((*from, *end), (*to, *next));
                    }
                }
            }
        }
        let mut all = kinds.to_vec();
        all.push(separated);
        let short = steps.cycle(&all)?;
        let mut cycle = Vec::new();
        for (index, (from, kind)) in short.iter().enumerate() {
            cycle.push((*from, *kind));
            if *kind == separated {
                let end = short[(index + 1) % short.len()].0;
                cycle.push(over[&(*from, end)]);
            }
        }
        Some(cycle)
    }

    /// Finds the shortest path of at least one edge between two nodes.
    fn path(
        &self,
        from: u32,
        to: u32,
        kinds: &[u8],
        within: &BTreeMap<u32, ()>,
    ) -> Option<Vec<(u32, u8)>> {
        let mut predecessors: BTreeMap<u32, (u32, u8)> = BTreeMap::new();
        let mut waiting = VecDeque::from([from]);
        while let Some(node) = waiting.pop_front() {
            for (next, kind) in self.after(node) {
                if !kinds.contains(kind)
                    || !within.contains_key(next)
                    || predecessors.contains_key(next)
                {
                    continue;
                }
                predecessors.insert(*next, (node, *kind));
                if *next == to {
                    let mut path = vec![predecessors[&to]];
                    while path[path.len() - 1].0 != from {
                        path.push(predecessors[&path[path.len() - 1].0]);
                    }
                    path.reverse();
                    return Some(path);
                }
                waiting.push_back(*next);
            }
        }
        None
    }

    /// Finds the smallest strongly connected component that contains a cycle, using Tarjan's algorithm (1972).
    fn smallest_component(&self, kinds: &[u8]) -> Option<Vec<u32>> {
        let mut state = Tarjan::default();
        for start in self.edges.keys() {
            if !state.found.contains_key(start) {
                state.visit(self, *start, kinds);
            }
        }
        state.knots.into_iter().min_by_key(Vec::len)
    }
}

#[derive(Default)]
struct Tarjan {
    /// Each node's discovery index and lowlink.
    found: BTreeMap<u32, (u32, u32)>,
    /// Nodes not yet assigned to a component.
    open: Vec<u32>,
    is_open: BTreeMap<u32, bool>,
    knots: Vec<Vec<u32>>,
}

impl Tarjan {
    fn enter(&mut self, node: u32, path: &mut Vec<(u32, usize)>) {
        let number = self.found.len() as u32;
        self.found.insert(node, (number, number));
        self.open.push(node);
        self.is_open.insert(node, true);
        path.push((node, 0));
    }

    fn lower(&mut self, node: u32, to: u32) {
        let entry = self.found.get_mut(&node).expect("the node was visited");
        entry.1 = entry.1.min(to);
    }

    fn visit(&mut self, graph: &Graph, start: u32, kinds: &[u8]) {
        let mut path = Vec::new();
        self.enter(start, &mut path);
        while let Some((node, index)) = path.pop() {
            if let Some((next, kind)) = graph.after(node).get(index) {
                path.push((node, index + 1));
                if !kinds.contains(kind) {
                    continue;
                }
                match self.found.get(next) {
                    None => self.enter(*next, &mut path),
                    Some((number, _)) if self.is_open[next] => {
                        let number = *number;
                        self.lower(node, number);
                    }
                    Some(_) => {}
                }
                continue;
            }
            let (number, lowest) = self.found[&node];
            if let Some((before, _)) = path.last() {
                self.lower(*before, lowest);
            }
            if number == lowest {
                let from = self.open.iter().rposition(|open| *open == node);
                let group = self.open.split_off(from.expect("the node is on the stack"));
                for member in &group {
                    self.is_open.insert(*member, false);
                }
                let leads_to_itself = |node| {
                    graph
                        .after(node)
                        .iter()
                        .any(|(to, kind)| *to == node && kinds.contains(kind))
                };
                if group.len() > 1 || leads_to_itself(node) {
                    self.knots.push(group);
                }
            }
        }
    }
}
