//! Invalid edits, and an undo after later edits.

use holdfast_crdt::{Any, Document, Edit, EditError, Id, Marks, Shape, TypeRef};
use serde_json::json;

fn insert_all(
    edit: &mut Edit<'_>,
    type_ref: &TypeRef,
    position: u32,
) -> [Result<(), EditError>; 5] {
    [
        edit.write(type_ref, position, "a"),
        edit.write_marked(type_ref, position, "a", &Marks::new()),
        edit.embed(type_ref, position, &json!({})),
        edit.push(type_ref, position, &[Any::Null]),
        edit.push_type(type_ref, position, Shape::Map).map(drop),
    ]
}

#[test]
fn edits_of_a_missing_type_or_beyond_the_end_change_nothing() {
    let mut document = Document::default();
    let text = TypeRef::from("text");
    let mut edit = document.edit(1);
    edit.write(&text, 0, "abc").unwrap();
    let deleted = edit.push_type(&"array".into(), 0, Shape::Map).unwrap();
    edit.delete(&"array".into(), 0, 1).unwrap();
    edit.finish();

    let mut edit = document.edit(2);
    let too_far = Err(EditError::TooFar { length: 3 });
    for beyond in [4, u32::MAX] {
        assert_eq!(insert_all(&mut edit, &text, beyond), [too_far; 5]);
        assert_eq!(edit.delete(&text, 2, beyond - 2), too_far);
        assert_eq!(edit.delete(&text, 2, beyond), too_far);
        assert_eq!(edit.mark(&text, 2, beyond, "b", &json!(true)), too_far);
    }

    let missing = Err(EditError::NotThere);
    // A character, a unit that does not exist yet, and one of an unknown client.
    let units = [(1, 1), (1, 4), (9, 0)].map(|(client, clock)| TypeRef::Unit(Id { client, clock }));
    for type_ref in units.iter().chain([&deleted]) {
        assert_eq!(insert_all(&mut edit, type_ref, 0), [missing; 5]);
        assert_eq!(edit.delete(type_ref, 0, 1), missing);
        assert_eq!(edit.mark(type_ref, 0, 1, "b", &json!(true)), missing);
        assert_eq!(edit.set(type_ref, "a", &Any::Null), missing);
        assert_eq!(edit.set_type(type_ref, "a", Shape::Text).map(drop), missing);
        assert_eq!(edit.unset(type_ref, "a"), missing);
    }
    assert_eq!(edit.finish(), None);
}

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
    edit.set(&map, "other", &Any::Null)?;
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

#[test]
fn an_undo_leaves_later_edits_and_restores_only_recorded_values() {
    for later_author in [1, 2] {
        for (records, sets_again, expected) in [
            (true, false, json!({"other": null, "key": "old"})),
            (false, false, json!({"other": null})),
            (true, true, json!({"other": null, "key": "new"})),
            (false, true, json!({"other": null, "key": "new"})),
        ] {
            let document = undo_after_edits(later_author, records, sets_again).unwrap();
            assert_eq!(document.text(&"text".into()), "y-c");
            assert_eq!(document.node("map").unwrap()["members"], expected);
        }
    }
}
