//! Long texts in many pieces, which need every level of the indexes, and the space that edits leave behind.

use crate::random::Random;
use holdfast_crdt::{Document, Edit, EditError, Shape, StateVector, TypeRef};
use serde_json::json;

/// Makes an edit that must succeed. Returns its update.
fn edit(
    document: &mut Document,
    change: impl FnOnce(&mut Edit<'_>) -> Result<(), EditError>,
) -> Option<Vec<u8>> {
    let mut edit = document.edit(1);
    change(&mut edit).unwrap();
    let update = edit.finish();
    document.check();
    update
}

fn encode(document: &Document) -> Vec<u8> {
    document.encode(&StateVector::default())
}

#[test]
fn typing_and_deleting_by_character_takes_no_more_space_than_at_once() {
    Random::for_seeds(40, |rng| {
        let length = *rng.pick(&[8, 100, 100, 1_200, 3_000]);
        let mut model =
            String::from_iter((0..length).map(|_| char::from(rng.range(97, 123) as u8)));
        let root = TypeRef::from("array");
        let mut unsplit = Document::default();
        let mut creation = unsplit.edit(1);
        let text = creation.push_type(&root, 0, Shape::Text).unwrap();
        creation.finish();

        let mut chunked = unsplit.clone();
        edit(&mut unsplit, |edit| edit.write(&text, 0, &model));
        edit(&mut chunked, |edit| {
            (0..length).try_for_each(|at| edit.write(&text, at as u32, &model[at..=at]))
        });
        assert_eq!(chunked.size(), unsplit.size());

        let deletes_parent = *rng.pick(&[false, true]);
        for left in [length / 2, length / 4, usize::from(deletes_parent)] {
            let update = edit(&mut chunked, |edit| {
                (left..model.len()).try_for_each(|_| {
                    let at = rng.range(0, model.len());
                    model.remove(at);
                    edit.delete(&text, at as u32, 1)
                })
            });
            assert_eq!(chunked.text(&text), model);
            if left == length / 2 {
                let sorted_deletions = chunked.encode(&chunked.state_vector());
                assert_eq!(update, Some(sorted_deletions));
            }
            if rng.range(0, 3) == 0 {
                let encoded = encode(&std::mem::take(&mut chunked));
                chunked.apply(&encoded).unwrap();
            }
        }

        edit(&mut unsplit, |edit| edit.delete(&text, 0, length as u32));
        for document in [&mut unsplit, &mut chunked] {
            edit(document, |edit| {
                edit.delete(&root, 0, deletes_parent.into())
            });
        }
        assert_eq!(chunked.size(), unsplit.size());
        assert_eq!(encode(&chunked), encode(&unsplit));
    });
}

#[test]
fn a_text_has_markers_only_where_a_mark_starts_or_ends() {
    Random::for_seeds(300, |rng| {
        let mut document = Document::default();
        let text = TypeRef::from("text");
        let mut bold = Vec::new();
        for _ in 0..16 {
            let is_bold = *rng.pick(&[false, true]);
            let value = json!(is_bold.then_some(true));
            let start = rng.range(0, bold.len() + 1);
            let end = rng.range(start, bold.len() + 1);
            edit(&mut document, |edit| {
                if start < end {
                    bold[start..end].fill(is_bold);
                    return edit.mark(&text, start as u32, (end - start) as u32, "b", &value);
                }
                bold.insert(start, is_bold);
                edit.write_marked(&text, start as u32, "a", &[("b".into(), value)].into())
            });
            let spans = bold.chunk_by(bool::eq).filter(|span| span[0]).count();
            let (inserted, deleted) = document.edits();
            assert_eq!((inserted - deleted) as usize, bold.len() + 2 * spans);
        }
    });
}
