//! Replicas that type into one short text, compared character by character with a reference implementation of each
//! [`Order`]. Convergence alone would accept any order that all replicas agree on.

use crate::editor::{Checked, expect};
use holdfast_crdt::{Anchor, Document, Order, StateVector, TypeRef};
use holdfast_sim::draw::SeededRng;
use std::collections::BTreeSet;

const PROPERTY: &str = "merge-order";
const STEPS: u32 = 28;

/// A character. Its index among all characters identifies it.
struct Character {
    author: u64,
    /// Its neighbours when it was typed, including deleted ones.
    left: Option<usize>,
    right: Option<usize>,
    /// Its parent in the Fugue tree, and whether it is a left child.
    branch: (Option<usize>, bool),
}

struct Editor {
    author: u64,
    document: Document,
    /// The characters in order, including deleted ones.
    list: Vec<usize>,
    deleted: BTreeSet<usize>,
}

fn glyph(character: usize) -> char {
    char::from_u32(0x100 + character as u32).expect("there are few characters")
}

/// Returns where YATA (Nicolaescu et al. 2016), as amended by Yjs, places a character.
fn yata_index(characters: &[Character], list: &[usize], new: &Character) -> usize {
    let index = |character: Option<usize>| list.iter().position(|other| Some(*other) == character);
    let left = index(new.left);
    let mut insert_at = left.map_or(0, |left| left + 1);
    let mut is_undecided = false;
    let competitors = list
        .iter()
        .enumerate()
        .take(index(new.right).unwrap_or(list.len()));
    for (at, other) in competitors.skip(insert_at) {
        let other = &characters[*other];
        let is_sibling = other.left == new.left;
        if index(other.left) < left
            || (is_sibling && other.right == new.right && other.author > new.author)
        {
            break;
        }
        if is_sibling {
            is_undecided = other.author > new.author;
        }
        if !is_undecided {
            insert_at = at + 1;
        }
    }
    insert_at
}

/// Appends a subtree of the Fugue tree (Weidner and Kleppmann 2023) in order. `known` is sorted by author.
fn traverse(characters: &[Character], known: &[usize], node: Option<usize>, out: &mut Vec<usize>) {
    for is_left in [true, false] {
        for child in known
            .iter()
            .filter(|child| characters[**child].branch == (node, is_left))
        {
            traverse(characters, known, Some(*child), out);
        }
        out.extend(node.filter(|_| is_left));
    }
}

impl Editor {
    fn visible(&self) -> Vec<usize> {
        self.list
            .iter()
            .copied()
            .filter(|character| !self.deleted.contains(character))
            .collect()
    }

    fn edit(
        &mut self,
        characters: &mut Vec<Character>,
        type_ref: &TypeRef,
        rng: &mut SeededRng,
    ) -> Checked {
        let visible = self.visible();
        let anywhere = rng.range(0, visible.len() as u64 + 1) as usize;
        let position = *rng.pick(&[0, visible.len().min(1), visible.len(), anywhere, anywhere]);
        let count = *rng.pick(&[1, 1, 1, 2, 3]);
        let mut edit = self.document.edit(self.author);
        let result = if position + count <= visible.len() && rng.chance(0.25) {
            self.deleted.extend(&visible[position..position + count]);
            edit.delete(type_ref, position as u32, count as u32)
        } else {
            let mut left = position.checked_sub(1).map(|before| visible[before]);
            let start = self
                .list
                .iter()
                .position(|character| Some(*character) == left)
                .map_or(0, |at| at + 1);
            let text = String::from_iter((characters.len()..).take(count).map(glyph));
            for at in start..start + count {
                let right = self.list.get(at).copied();
                let has_right_child = self
                    .list
                    .iter()
                    .any(|character| characters[*character].branch == (left, false));
                let branch = if has_right_child {
                    (right, true)
                } else {
                    (left, false)
                };
                self.list.insert(at, characters.len());
                characters.push(Character {
                    author: self.author,
                    left,
                    right,
                    branch,
                });
                left = Some(characters.len() - 1);
            }
            edit.write(type_ref, position as u32, &text)
        };
        drop(edit.finish());
        expect("refusal", "the result of typing", &Ok(()), &result)
    }

    fn merge(&mut self, characters: &[Character], order: Order, missing: &BTreeSet<usize>) {
        if order == Order::Yjs {
            for character in missing {
                let at = yata_index(characters, &self.list, &characters[*character]);
                self.list.insert(at, *character);
            }
        } else {
            let mut known = std::mem::take(&mut self.list);
            known.extend(missing);
            known.sort_by_key(|character| characters[*character].author);
            traverse(characters, &known, None, &mut self.list);
        }
    }

    /// Checks that an anchor is still before the character at which it was created, or at the end.
    fn check_anchor(&self, anchor: &Anchor, character: Option<usize>) -> Checked {
        let before = self
            .list
            .iter()
            .take_while(|other| Some(**other) != character);
        let expected = before
            .filter(|other| !self.deleted.contains(*other))
            .count() as u32;
        expect(
            PROPERTY,
            "an anchor after a merge",
            &Some(expected),
            &self.document.position(anchor),
        )
    }

    fn check(&self, order: Order, type_ref: &TypeRef) -> Checked {
        let expected = String::from_iter(self.visible().into_iter().map(glyph));
        expect(
            PROPERTY,
            &format!("a text in the order {order:?}"),
            &expected,
            &self.document.text(type_ref),
        )?;
        expect(
            "exactly-once",
            "the inserted characters",
            &(self.list.len() as u64),
            &self.document.edits().0,
        )
    }
}

pub(crate) fn check(order: Order, rng: &mut SeededRng) -> Checked {
    // The planted bugs measure the main workload.
    let _correct = holdfast_planted::select(None);
    let type_ref = TypeRef::from("text");
    let mut editors = Vec::from_iter((0..rng.range(2, 5)).map(|number| Editor {
        author: rng.range(0, 20) * 4 + number,
        document: Document::new(order),
        list: Vec::new(),
        deleted: BTreeSet::new(),
    }));
    let mut characters = Vec::new();
    for _ in 0..STEPS {
        let [at, from] = [(); 2].map(|()| rng.range(0, editors.len() as u64) as usize);
        if at == from || rng.chance(0.3) {
            editors[at].edit(&mut characters, &type_ref, rng)?;
            editors[at].check(order, &type_ref)?;
            continue;
        }

        let source = &editors[from];
        let target = &editors[at];
        let known = if rng.chance(0.5) {
            target.document.state_vector()
        } else {
            StateVector::default()
        };
        let update = source.document.encode(&known);
        let missing = BTreeSet::from_iter(
            source
                .list
                .iter()
                .copied()
                .filter(|character| !target.list.contains(character)),
        );
        let deleted = source.deleted.clone();
        let expected = (
            Ok(missing.is_empty() && deleted.is_subset(&target.deleted)),
            Ok(missing.is_empty()),
        );
        let got = (
            target.document.contains(&update),
            target.document.added_size(&update).map(|size| size == 0),
        );
        expect(
            "exactly-once",
            "whether an update is known, and whether it adds no content",
            &expected,
            &got,
        )?;

        let editor = &mut editors[at];
        let position = rng.range(0, editor.list.len() as u64 + 1) as usize;
        let anchored = editor.visible().get(position).copied();
        let anchor = editor.document.anchor(&type_ref, position as u32);
        expect(
            "refusal",
            "the result of a merge",
            &Ok(()),
            &editor.document.apply(&update),
        )?;
        editor.merge(&characters, order, &missing);
        editor.deleted.extend(deleted);
        editor.check(order, &type_ref)?;
        editor.check_anchor(&anchor, anchored)?;
    }
    Ok(())
}
