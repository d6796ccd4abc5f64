//! Edits of trees, checked against a list of nodes in pre-order.

use crate::editor::{Checked, Editor, LOCAL_EFFECT, expect, expect_json};
use holdfast_crdt::{Document, EditError, Node};
use serde_json::{Value, json};
use std::{collections::BTreeSet, ops::Range};

/// The tree whose nodes are never deleted, and the one whose nodes are.
const GROWING: &str = "tasks";
const PRUNED: &str = "plans";

/// The model of all edits so far.
pub(crate) struct Trees {
    /// The number of distinct node ids.
    ids: u64,
    /// The nodes of [`GROWING`].
    placed: BTreeSet<String>,
}

/// The nodes of one tree on one replica, in pre-order.
struct Outline(Vec<Node>);

impl Outline {
    fn find(&self, id: &str) -> Option<usize> {
        self.0.iter().position(|node| node.id == id)
    }

    /// Returns the indexes of a node and its descendants.
    fn subtree(&self, id: &str) -> Option<Range<usize>> {
        let start = self.find(id)?;
        let mut inside = vec![id];
        for node in &self.0[start + 1..] {
            if !node
                .under
                .as_deref()
                .is_some_and(|parent| inside.contains(&parent))
            {
                break;
            }
            inside.push(&node.id);
        }
        Some(start..start + inside.len())
    }

    /// Returns the children of `parent`, except for `id`.
    fn siblings(&self, id: &str, parent: Option<&str>) -> Vec<String> {
        let is_sibling = |node: &&Node| node.under.as_deref() == parent && node.id != id;
        self.0
            .iter()
            .filter(is_sibling)
            .map(|node| node.id.clone())
            .collect()
    }

    fn attach(
        &mut self,
        id: &str,
        parent: Option<&str>,
        position: Option<u32>,
    ) -> Result<(), EditError> {
        let own = self.subtree(id).unwrap_or_default();
        if let Some(parent) = parent
            && own.contains(&self.find(parent).ok_or(EditError::NotThere)?)
        {
            return Err(EditError::InItself);
        }
        let siblings = self.siblings(id, parent);
        let length = siblings.len() as u32;
        if position.is_some_and(|position| position > length) {
            return Err(EditError::TooFar { length });
        }

        let mut moved: Vec<Node> = self.0.drain(own).collect();
        if moved.is_empty() {
            moved.push(Node {
                id: id.to_owned(),
                under: None,
                value: Value::Null,
            });
        }
        moved[0].under = parent.map(str::to_owned);
        let next = position.and_then(|position| self.find(siblings.get(position as usize)?));
        let end_of_parent = parent.and_then(|parent| Some(self.subtree(parent)?.end));
        let at = next.or(end_of_parent).unwrap_or(self.0.len());
        self.0.splice(at..at, moved);
        Ok(())
    }

    fn to_json(&self) -> Value {
        let node = |node: &Node| match &node.under {
            Some(parent) => json!({"id": node.id, "under": parent, "value": node.value}),
            None => json!({"id": node.id, "value": node.value}),
        };
        self.0.iter().map(node).collect()
    }
}

impl Trees {
    pub fn new(ids: u64) -> Trees {
        let placed = BTreeSet::new();
        Trees { ids, placed }
    }

    /// Inserts, moves, labels or deletes a node.
    pub fn edit(&mut self, editor: &mut Editor<'_>) -> Checked {
        let tree = *editor.rng.pick(&[GROWING, GROWING, PRUNED]);
        let id = format!("n{}", editor.rng.range(0, self.ids));
        let mut outline = Outline(editor.document().tree(tree));

        let (expected, result) = match editor.rng.range(0, 10) {
            0 => {
                let value = json!(editor.step);
                editor
                    .log
                    .call(|| format!("{tree}: label {id} with {value}"));
                let expected = outline
                    .find(&id)
                    .map(|at| outline.0[at].value = value.clone());
                (
                    expected.ok_or(EditError::NotThere),
                    editor.edit.label(tree, &id, &value),
                )
            }
            1 | 2 if tree == PRUNED => {
                editor.log.call(|| format!("{tree}: delete {id}"));
                let expected = outline.subtree(&id).map(|all| drop(outline.0.drain(all)));
                (
                    expected.ok_or(EditError::NotThere),
                    editor.edit.prune(tree, &id),
                )
            }
            _ => {
                let parent = format!("n{}", editor.rng.range(0, self.ids));
                let parent = editor.rng.chance(0.6).then_some(parent.as_str());
                let siblings = outline.siblings(&id, parent).len() as u64;
                let position = editor.rng.range(0, siblings + 2) as u32;
                let position = editor.rng.chance(0.5).then_some(position);
                editor.log.call(|| {
                    let position =
                        position.map_or("the end".into(), |position| position.to_string());
                    format!(
                        "{tree}: place {id} under {} at {position}",
                        parent.unwrap_or("the root")
                    )
                });
                (
                    outline.attach(&id, parent, position),
                    editor.edit.move_node(tree, &id, parent, position),
                )
            }
        };
        editor.check_result(expected, result)?;

        let got = Outline(editor.document().tree(tree));
        expect_json(LOCAL_EFFECT, tree, &outline.to_json(), &got.to_json())?;
        let parent = outline.find(&id).map(|at| outline.0[at].under.clone());
        expect(
            LOCAL_EFFECT,
            "the parent",
            &parent,
            &editor.edit.parent(tree, &id),
        )?;
        if tree == GROWING && parent.is_some() {
            self.placed.insert(id);
        }
        Ok(())
    }

    /// Checks a replica that has every update.
    pub fn check(&self, document: &Document) -> Checked {
        let outline = Outline(document.tree(GROWING));
        let mut found = Vec::from_iter(outline.0.iter().map(|node| &node.id));
        found.sort_unstable();
        let subject = format!("the nodes of {GROWING}");
        expect("intention", &subject, &Vec::from_iter(&self.placed), &found)?;

        let all = document.shared("$trees").unwrap_or_default();
        let got = all.get(GROWING).cloned().unwrap_or(json!([]));
        expect_json("intention", "the tree as JSON", &outline.to_json(), &got)
    }
}
