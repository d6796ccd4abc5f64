//! Trees with movable nodes. Siblings are ordered, so a flat tree is a list with movable elements.
//!
//! Trees are stored in the root map `$trees`. The member `[tree, node]` is the node's value, and
//! `[tree, node, "place"]` is its position: `{"under": node or null, "at": [numbers], "before": previous position}`.
//! Siblings are ordered lexicographically by `at`.

use crate::{Any, Document, Edit, EditError, json::well_formed};
use holdfast_planted::planted;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const TREES: &str = "$trees";
/// Maximum number of rounds in which nodes in a cycle revert to their previous position. After that, they move to the
/// root.
const MAX_ROUNDS: u32 = 100;

/// A node of a tree.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    /// The node's ID in the tree.
    pub id: String,
    /// The parent, or `None` at the root.
    pub under: Option<String>,
    /// The node's value.
    pub value: Value,
}

/// A position in a tree: the parent, and a sort key that orders the node among its siblings.
#[derive(Clone, Debug, Default, PartialEq)]
struct Placement {
    under: Option<String>,
    at: Vec<f64>,
}

struct NodeState {
    value: Any,
    placement: Placement,
    /// The position before the last move.
    before: Option<Placement>,
    /// Whether a repair has moved the node away from its stored position.
    is_repaired: bool,
}

/// The nodes of a tree with their effective positions.
#[derive(Default)]
pub(crate) struct Tree {
    nodes: BTreeMap<String, NodeState>,
    /// The ordered children of each parent.
    branches: BTreeMap<Option<String>, Vec<String>>,
}

impl Placement {
    fn read(location: &Value) -> Option<Placement> {
        let at = location.get("at")?.as_array()?;
        Some(Placement {
            under: location.get("under")?.as_str().map(str::to_owned),
            at: at.iter().map(Value::as_f64).collect::<Option<_>>()?,
        })
    }

    fn write(&self) -> Value {
        let at: Value = self
            .at
            .iter()
            .copied()
            .map(Any::Number)
            .map(|at| at.to_json())
            .collect();
        json!({"under": self.under, "at": at})
    }
}

/// Parses a member's name into its components.
fn path(member: &str) -> Option<Vec<String>> {
    serde_json::from_str(&well_formed(member)).ok()
}

impl Tree {
    fn read(document: &Document, name: &str) -> Tree {
        let prefix = format!("[{},", Value::from(name));
        let mut nodes = BTreeMap::new();
        let mut locations = BTreeMap::new();
        for (member, value) in document.members_from(TREES, &prefix) {
            match path(member).as_deref() {
                Some([_, id]) => drop(nodes.insert(id.clone(), value)),
                Some([_, id, _]) => drop(locations.insert(id.clone(), value.to_json())),
                _ => {}
            }
        }
        let nodes = nodes.into_iter().map(|(id, value)| {
            let location = locations.remove(&id).unwrap_or_default();
            let known = NodeState {
                value,
                placement: Placement::read(&location).unwrap_or_default(),
                before: location.get("before").and_then(Placement::read),
                is_repaired: false,
            };
            (id, known)
        });
        let mut tree = Tree {
            nodes: nodes.collect(),
            branches: BTreeMap::new(),
        };
        if !planted!("circles-left") {
            tree.repair();
        }
        for (id, node) in &tree.nodes {
            let siblings = tree
                .branches
                .entry(node.placement.under.clone())
                .or_default();
            siblings.push(id.clone());
        }
        let at = |id: &String| &tree.nodes[id].placement.at;
        for siblings in tree.branches.values_mut() {
            siblings
                .sort_by(|this, other| at(this).partial_cmp(at(other)).expect("JSON has no NaN"));
        }
        tree
    }

    /// Repairs the tree after concurrent moves. A node whose parent is missing moves to the root. In each cycle, the
    /// node with the lowest ID reverts to its previous position.
    fn repair(&mut self) {
        for round in 0.. {
            let is_known = |id: &String| self.nodes.contains_key(id);
            let orphans = self
                .nodes
                .iter()
                .filter(|(_, node)| !node.placement.under.as_ref().is_none_or(is_known));
            let orphans: Vec<_> = orphans.map(|(id, _)| id.clone()).collect();
            for id in orphans {
                self.put(&id, None);
            }
            let cycles = self.cycles();
            if cycles.is_empty() {
                return;
            }
            for id in cycles {
                let before = self.nodes.get_mut(&id).and_then(|node| node.before.take());
                // A node at the root cannot form a new cycle, so this terminates quickly for any input.
                self.put(&id, before.filter(|_| round < MAX_ROUNDS));
            }
        }
    }

    /// Overrides a node's stored position. `None` moves it to the root.
    fn put(&mut self, id: &str, placement: Option<Placement>) {
        let node = self.nodes.get_mut(id).expect("the node exists");
        node.is_repaired = true;
        match placement {
            Some(placement) => node.placement = placement,
            None => node.placement.under = None,
        }
    }

    /// Returns the node with the lowest ID in each cycle.
    fn cycles(&self) -> Vec<String> {
        let mut done = BTreeSet::new();
        let mut cycles = Vec::new();
        for start in self.nodes.keys() {
            let mut path = Vec::new();
            let mut next = Some(start);
            while let Some(id) = next.filter(|id| !done.contains(*id)) {
                done.insert(id);
                path.push(id);
                next = self.nodes[id].placement.under.as_ref();
            }
            if let Some(begin) = next.and_then(|next| path.iter().position(|id| *id == next)) {
                cycles.extend(path[begin..].iter().min().map(|id| (*id).clone()));
            }
        }
        cycles
    }

    /// Returns the children of a node, in order.
    fn under(&self, parent: Option<String>) -> &[String] {
        self.branches.get(&parent).map_or(&[], |nodes| nodes)
    }

    /// Returns the descendants of a node, or all nodes, in pre-order.
    fn below(&self, root: Option<String>) -> Vec<&String> {
        let mut descendants = Vec::new();
        let mut next: Vec<_> = self.under(root).iter().rev().collect();
        while let Some(id) = next.pop() {
            descendants.push(id);
            next.extend(self.under(Some(id.clone())).iter().rev());
        }
        descendants
    }

    /// Removes a node from its parent's list of children.
    fn detach(&mut self, id: &str) {
        if let Some(node) = self.nodes.get(id)
            && let Some(siblings) = self.branches.get_mut(&node.placement.under)
        {
            siblings.retain(|other| other != id);
        }
    }

    /// Gives sort keys to the children from `position` on that have none, because no key sorts before theirs. A node has
    /// none while the deletion of its old position has arrived without the new one.
    fn assign_missing_keys(
        &mut self,
        parent: Option<String>,
        position: usize,
        (author, time): (f64, f64),
    ) {
        let following = &self.under(parent)[position..];
        let is_missing = |id: &&String| self.nodes[*id].placement.at.is_empty();
        let missing = Vec::from_iter(following.iter().take_while(is_missing).cloned());
        let mut first =
            (following.get(missing.len())).map_or(0.0, |id| self.nodes[id].placement.at[0]);
        for id in missing.iter().rev() {
            let node = self.nodes.get_mut(id).expect("the node exists");
            first -= 1.0;
            node.placement.at = vec![first, author, time];
            node.is_repaired = true;
        }
    }

    /// Returns whether a node is `other` or one of its descendants.
    fn is_in(&self, id: &str, other: &str) -> bool {
        let under = |id: &&str| self.nodes.get(*id)?.placement.under.as_deref();
        let path = std::iter::successors(Some(id), under);
        path.take(self.nodes.len()).any(|id| id == other)
    }
}

/// Returns a sort key between those of two siblings. The key ends with the author and a monotonic time, so that keys
/// are unique and nodes that one author places next to each other stay adjacent.
fn between(left: Option<&[f64]>, right: Option<&[f64]>, (author, time): (f64, f64)) -> Vec<f64> {
    let adjacent = |near: Option<&[f64]>, time: f64| match near? {
        [rest @ .., by, _] if *by == author => Some([rest, &[author, time]].concat()),
        _ => None,
    };
    let is_between = |at: &Vec<f64>| {
        left.is_none_or(|left| left < &at[..]) && right.is_none_or(|right| &at[..] < right)
    };
    let after = adjacent(left, time).filter(is_between);
    if let Some(at) = after.or_else(|| adjacent(right, -time).filter(is_between)) {
        return at;
    }
    let first = |near: &[f64]| near.first().copied().unwrap_or(0.0);
    let mut at = match (left, right) {
        (None, None) => vec![0.0],
        (Some(left), None) => vec![first(left) + 1.0],
        (None, Some(right)) => vec![first(right) - 1.0],
        (Some(left), Some(right)) => {
            let same = left
                .iter()
                .zip(right)
                .take_while(|(this, other)| this == other)
                .count();
            match (left.get(same), right.get(same)) {
                (Some(this), Some(other)) if other - this > 1.0 => {
                    [&left[..same], &[this + 1.0]].concat()
                }
                (Some(_), _) => {
                    let next = left.get(same + 1).map_or(0.0, |next| next + 1.0);
                    [&left[..=same], &[next]].concat()
                }
                (None, other) => [left, &[other.map_or(0.0, |other| other - 1.0)]].concat(),
            }
        }
    };
    at.extend([author, time]);
    at
}

impl Document {
    /// Returns the nodes of a tree in pre-order.
    pub fn tree(&self, name: &str) -> Vec<Node> {
        let tree = Tree::read(self, name);
        let node = |id: &String| Node {
            id: id.clone(),
            under: tree.nodes[id].placement.under.clone(),
            value: tree.nodes[id].value.to_json(),
        };
        tree.below(None).into_iter().map(node).collect()
    }

    /// Returns all trees as JSON.
    pub(crate) fn trees(&self) -> Value {
        let names = self
            .members_from(TREES, "")
            .filter_map(|(member, _)| path(member));
        let names: BTreeSet<_> = names.filter_map(|path| path.into_iter().next()).collect();
        let node = |node: Node| match node.under {
            Some(under) => json!({"id": node.id, "under": under, "value": node.value}),
            None => json!({"id": node.id, "value": node.value}),
        };
        let tree = |name: String| {
            let nodes = self.tree(&name).into_iter().map(node);
            (name, nodes.collect::<Value>())
        };
        Value::Object(names.into_iter().map(tree).collect())
    }
}

impl Edit<'_> {
    /// Returns the parent of a node: `None` if the node does not exist, or `Some(None)` if it is at the root.
    pub fn parent(&mut self, tree: &str, id: &str) -> Option<Option<String>> {
        self.with_tree(tree, |_, known| {
            Some(known.nodes.get(id)?.placement.under.clone())
        })
    }

    /// Inserts or moves a node under a parent, or at the root. `position` is its index among the other children, and
    /// defaults to the end.
    ///
    /// # Errors
    /// Fails if the parent does not exist, the move would create a cycle, or the position is out of range.
    pub fn move_node(
        &mut self,
        tree: &str,
        id: &str,
        under: Option<&str>,
        position: Option<u32>,
    ) -> Result<(), EditError> {
        self.with_tree(tree, |edit, known| {
            edit.move_node_in(tree, known, id, under, position)
        })
    }

    fn move_node_in(
        &mut self,
        name: &str,
        tree: &mut Tree,
        id: &str,
        under: Option<&str>,
        position: Option<u32>,
    ) -> Result<(), EditError> {
        if let Some(under) = under {
            if !tree.nodes.contains_key(under) {
                return Err(EditError::NotThere);
            }
            if tree.is_in(under, id) {
                return Err(EditError::InItself);
            }
        }
        let under = under.map(str::to_owned);
        let own = tree
            .nodes
            .get(id)
            .filter(|node| node.placement.under == under);
        let length = tree.under(under.clone()).len() as u32 - u32::from(own.is_some());
        let position = position.unwrap_or(length);
        if position > length {
            return Err(EditError::TooFar { length });
        }
        tree.detach(id);
        let next = self.next_unit();
        // The low bits of the client ID are sufficient, and encode in less space.
        let author = ((next.client & 0x3fff_ffff) as f64, f64::from(next.clock));
        tree.assign_missing_keys(under.clone(), position as usize, author);
        let siblings = tree.under(under.clone());
        let at = |number: Option<u32>| {
            Some(&tree.nodes[siblings.get(number? as usize)?].placement.at[..])
        };
        let at = between(at(position.checked_sub(1)), at(Some(position)), author);
        let placement = Placement {
            under: under.clone(),
            at,
        };
        let mut location = placement.write();
        let (before, value) = match tree.nodes.remove(id) {
            Some(known) => (Some(known.placement), known.value),
            None => {
                self.write_member(TREES, &json!([name, id]).to_string(), &Any::Null);
                (None, Any::Null)
            }
        };
        if let Some(before) = &before {
            location["before"] = before.write();
        }
        self.write_location(name, id, &location);
        self.write_repairs(name, tree);
        let node = NodeState {
            value,
            placement,
            before,
            is_repaired: false,
        };
        tree.nodes.insert(id.to_owned(), node);
        let siblings = tree.branches.entry(under).or_default();
        siblings.insert(position as usize, id.to_owned());
        Ok(())
    }

    /// Stores the repaired positions that the author sees. Otherwise an edit that breaks a cycle would return its other
    /// nodes to their stored positions.
    fn write_repairs(&mut self, name: &str, tree: &mut Tree) {
        for (id, node) in tree.nodes.iter_mut().filter(|(_, node)| node.is_repaired) {
            self.write_location(name, id, &node.placement.write());
            node.is_repaired = false;
        }
    }

    fn write_location(&mut self, tree: &str, id: &str, location: &Value) {
        let member = json!([tree, id, "place"]).to_string();
        self.write_member(TREES, &member, &Any::from(location));
    }

    /// Sets the value of a tree node.
    ///
    /// # Errors
    /// Fails if the node does not exist.
    pub fn label(&mut self, tree: &str, id: &str, value: &Value) -> Result<(), EditError> {
        self.with_tree(tree, |edit, known| {
            let node = known.nodes.get_mut(id).ok_or(EditError::NotThere)?;
            node.value = Any::from(value);
            edit.write_member(TREES, &json!([tree, id]).to_string(), &node.value);
            Ok(())
        })
    }

    /// Deletes a node and all its descendants.
    ///
    /// # Errors
    /// Fails if the node does not exist.
    pub fn prune(&mut self, tree: &str, id: &str) -> Result<(), EditError> {
        self.with_tree(tree, |edit, known| {
            if !known.nodes.contains_key(id) {
                return Err(EditError::NotThere);
            }
            known.detach(id);
            let below = known.below(Some(id.to_owned())).into_iter().cloned();
            for id in below.chain([id.to_owned()]).collect::<Vec<_>>() {
                edit.remove_member(TREES, &json!([tree, id]).to_string());
                edit.remove_member(TREES, &json!([tree, id, "place"]).to_string());
                known.nodes.remove(&id);
                known.branches.remove(&Some(id));
            }
            edit.write_repairs(tree, known);
            Ok(())
        })
    }

    /// Runs `change` on a tree. The tree is cached during the edit, because reading it takes time proportional to its
    /// size.
    fn with_tree<T>(&mut self, name: &str, change: impl FnOnce(&mut Self, &mut Tree) -> T) -> T {
        let known = self.tree.take().filter(|(known, _)| known == name);
        let mut tree = known.map_or_else(|| Tree::read(self.document(), name), |known| known.1);
        let result = change(self, &mut tree);
        self.tree = Some((name.to_owned(), tree));
        result
    }
}
