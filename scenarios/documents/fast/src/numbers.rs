//! An array of unique numbers, which shows whether concurrent edits lose, repeat or reorder elements.

use crate::editor::{Checked, Editor, LOCAL_EFFECT, expect};
use holdfast_crdt::{Any, Content, Document, Shape, TypeRef};
use holdfast_sim::check::Violation;
use std::collections::{BTreeMap, BTreeSet};

const ROOT: &str = "numbers";

/// The model: the effects of all edits so far.
#[derive(Default)]
pub(crate) struct Numbers {
    /// The numbers that were inserted and not deleted.
    present: BTreeSet<u32>,
    /// The pairs that were adjacent when the later of the two was inserted.
    neighbours: Vec<(u32, u32)>,
    next: u32,
}

fn read(document: &Document) -> Vec<u32> {
    let Some(Content::Array(all)) = document.read(&ROOT.into(), Some(Shape::Array)) else {
        return Vec::new();
    };
    let number = |content: &Content| match content {
        Content::Value(Any::Number(number)) => *number as u32,
        _ => u32::MAX,
    };
    all.iter().map(number).collect()
}

impl Numbers {
    /// Inserts or deletes some numbers.
    pub fn edit(&mut self, editor: &mut Editor<'_>) -> Checked {
        let type_ref = TypeRef::from(ROOT);
        let is_delete = editor.rng.chance(0.35);
        let count = editor.rng.range(1, 4) as u32;
        let mut expected = read(editor.document());
        let range = editor.draw_range(expected.len(), 4);
        let at = range.start;

        let result = if is_delete {
            let deleted: Vec<u32> = expected.drain(range).collect();
            editor
                .log
                .call(|| format!("{ROOT}: delete {deleted:?} at {at}"));
            self.present.retain(|number| !deleted.contains(number));
            editor
                .edit
                .delete(&type_ref, at as u32, deleted.len() as u32)
        } else {
            let new: Vec<u32> = (self.next..self.next + count).collect();
            editor
                .log
                .call(|| format!("{ROOT}: insert {new:?} at {at}"));
            self.next += count;
            self.present.extend(&new);
            expected.splice(at..at, new.clone());
            let around = expected[at.saturating_sub(1)..]
                .windows(2)
                .take(new.len() + 1);
            self.neighbours
                .extend(around.map(|pair| (pair[0], pair[1])));
            let values = Vec::from_iter(new.iter().map(|number| Any::Number((*number).into())));
            editor.edit.push(&type_ref, at as u32, &values)
        };
        editor.check_result(Ok(()), result)?;
        expect(LOCAL_EFFECT, ROOT, &expected, &read(editor.document()))
    }

    /// Checks a replica that has every update.
    pub fn check(&self, document: &Document) -> Checked {
        let found = read(document);
        let mut sorted = found.clone();
        sorted.sort_unstable();
        let expected = Vec::from_iter(self.present.iter().copied());
        expect("exactly-once", "the sorted numbers", &expected, &sorted)?;

        let positions: BTreeMap<u32, usize> = found.into_iter().zip(0..).collect();
        let is_swapped = |(left, right): &&(u32, u32)| {
            let pair = positions.get(left).zip(positions.get(right));
            pair.is_some_and(|(left, right)| left > right)
        };
        let Some((left, right)) = self.neighbours.iter().find(is_swapped) else {
            return Ok(());
        };
        let message = format!(
            "{ROOT}: expected {left} before {right}, as its author saw it, got {right} before {left}"
        );
        Err(Violation::new("intention", message))
    }
}
