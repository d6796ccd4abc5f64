//! Long texts in many pieces, which need every level of the indexes, and the space that edits leave behind.

use crate::editor::{Checked, LOCAL_EFFECT, expect};
use holdfast_crdt::{Document, Edit, EditError, Shape, StateVector, TypeRef};
use holdfast_sim::{check::Violation, draw::SeededRng};
use serde_json::json;

const PROPERTY: &str = "compactness";

/// Makes an edit that must succeed. Returns its update.
fn edit(
    document: &mut Document,
    change: impl FnOnce(&mut Edit<'_>) -> Result<(), EditError>,
) -> Result<Option<Vec<u8>>, Violation> {
    let mut edit = document.edit(1);
    expect(
        "refusal",
        "the result of an edit",
        &Ok(()),
        &change(&mut edit),
    )?;
    let update = edit.finish();
    document.check();
    Ok(update)
}

/// Checks that a text which is typed and deleted one character at a time takes no more space than if done at once.
fn check_long_text(rng: &mut SeededRng) -> Checked {
    let length = *rng.pick(&[8, 100, 100, 100, 100, 100, 1_200, 3_000]);
    let mut model = String::from_iter((0..length).map(|_| char::from(rng.range(97, 123) as u8)));
    let root = TypeRef::from("array");
    let mut text = TypeRef::from("unset");
    let mut unsplit = Document::default();
    edit(&mut unsplit, |edit| {
        edit.push_type(&root, 0, Shape::Text)
            .map(|type_ref| text = type_ref)
    })?;
    let mut chunked = unsplit.clone();
    edit(&mut unsplit, |edit| edit.write(&text, 0, &model))?;
    edit(&mut chunked, |edit| {
        (0..length).try_for_each(|at| edit.write(&text, at as u32, &model[at..=at]))
    })?;
    expect(
        PROPERTY,
        "the size of a typed text",
        &unsplit.size(),
        &chunked.size(),
    )?;

    let deletes_parent = rng.chance(0.3);
    for left in [length / 2, length / 4, usize::from(deletes_parent)] {
        let update = edit(&mut chunked, |edit| {
            (left..model.len()).try_for_each(|_| {
                let at = rng.range(0, model.len() as u64) as usize;
                model.remove(at);
                edit.delete(&text, at as u32, 1)
            })
        })?;
        expect(LOCAL_EFFECT, "a long text", &model, &chunked.text(&text))?;
        if left == length / 2 {
            let sorted = chunked.encode(&chunked.state_vector());
            expect(
                PROPERTY,
                "the update of deletions in random order",
                &Some(sorted),
                &update,
            )?;
        }
        if rng.chance(0.3) {
            let encoded = std::mem::take(&mut chunked).encode(&StateVector::default());
            expect(
                "refusal",
                "the result of loading a long text",
                &Ok(()),
                &chunked.apply(&encoded),
            )?;
        }
    }

    edit(&mut unsplit, |edit| edit.delete(&text, 0, length as u32))?;
    for document in [&mut unsplit, &mut chunked] {
        edit(document, |edit| {
            edit.delete(&root, 0, deletes_parent.into())
        })?;
    }
    let [unsplit, chunked] = [unsplit, chunked]
        .map(|document| (document.size(), document.encode(&StateVector::default())));
    expect(
        PROPERTY,
        "the size and encoding of a deleted text",
        &unsplit,
        &chunked,
    )
}

/// Checks that a text has one marker wherever bold starts or ends, and no other.
fn check_markers(rng: &mut SeededRng) -> Checked {
    let mut document = Document::default();
    let text = TypeRef::from("text");
    let mut bold = Vec::new();
    for _ in 0..16 {
        let is_bold = rng.chance(0.5);
        let value = json!(is_bold.then_some(true));
        let start = rng.range(0, bold.len() as u64 + 1) as usize;
        let end = rng.range(start as u64, bold.len() as u64 + 1) as usize;
        edit(&mut document, |edit| {
            if start < end {
                bold[start..end].fill(is_bold);
                return edit.mark(&text, start as u32, (end - start) as u32, "b", &value);
            }
            bold.insert(start, is_bold);
            edit.write_marked(&text, start as u32, "a", &[("b".into(), value)].into())
        })?;
        let spans = bold.chunk_by(bool::eq).filter(|span| span[0]).count();
        let (inserted, deleted) = document.edits();
        expect(
            PROPERTY,
            "the characters and markers of a text",
            &(bold.len() + 2 * spans),
            &((inserted - deleted) as usize),
        )?;
    }
    Ok(())
}

pub(crate) fn check(rng: &mut SeededRng) -> Checked {
    check_long_text(rng)?;
    check_markers(rng)
}
