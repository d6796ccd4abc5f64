//! An undo after later edits, which it must leave in place.

use crate::editor::{Checked, LOCAL_EFFECT, contents, expect, expect_json};
use holdfast_crdt::{Any, Document, EditError, TypeRef};
use holdfast_sim::draw::SeededRng;
use serde_json::json;

/// Returns the document after an edit that sets and types, later edits by `later_author`, and the undo of the first.
fn undo_after_edits(
    later_author: u64,
    records: bool,
    sets_again: bool,
) -> Result<Document, EditError> {
    let mut document = Document::default();
    let text = TypeRef::from("text");
    let map = TypeRef::from("map");
    // What an edit has recorded must not reach the next one.
    let mut edit = document.edit(1);
    edit.remember();
    edit.set(&map, "kept", &Any::Null)?;
    edit.set(&map, "key", &"old".into())?;
    edit.write(&text, 0, "xy")?;
    edit.delete(&text, 0, 1)?;
    drop(edit.finish());

    let mut edit = document.edit(1);
    if records {
        edit.remember();
    }
    edit.set(&map, "key", &"undone".into())?;
    edit.write(&text, 1, "ab")?;
    let undo = edit.finish_undoable().map(|(_, undo)| undo);

    let mut edit = document.edit(later_author);
    edit.write(&text, 3, "c")?;
    edit.write(&text, 2, "-")?;
    if sets_again {
        edit.set(&map, "key", &"new".into())?;
    }
    drop(edit.finish());

    let mut edit = document.edit(1);
    edit.undo(&undo.unwrap_or_default());
    drop(edit.finish());
    Ok(document)
}

pub(crate) fn check(rng: &mut SeededRng) -> Checked {
    let [records, sets_again] = [(); 2].map(|()| rng.chance(0.5));
    let result = undo_after_edits(rng.range(1, 3), records, sets_again);
    expect(
        "refusal",
        "the error of edits around an undo",
        &None,
        &result.as_ref().err(),
    )?;
    let mut expected = json!({"map": {"$map": {"kept": null}}, "text": {"$text": [["y-c", {}]]}});
    if sets_again || records {
        expected["map"]["$map"]["key"] = json!(if sets_again { "new" } else { "old" });
    }
    expect_json(
        LOCAL_EFFECT,
        "a document after a late undo",
        &expected,
        &contents(&result.unwrap_or_default()),
    )
}
