//! Changes since an earlier state, and places that stay beside their character.

use holdfast_crdt::{Changed, Document, Edit, StateVector, TypeRef};

/// A copy of a document as it is loaded from storage.
fn reloaded(document: &Document) -> Document {
    let mut copy = Document::default();
    let all = document.encode(&StateVector::default());
    copy.apply(&all).expect("an update");
    copy
}

fn edit(document: &mut Document, author: u64, edit: impl FnOnce(&mut Edit<'_>)) {
    let mut open = document.edit(author);
    edit(&mut open);
    open.finish();
}

#[test]
fn changes_are_reported_by_character() {
    let text = TypeRef::from("text");
    let mut document = Document::default();
    edit(&mut document, 1, |edit| {
        edit.write(&text, 0, "Hello 🙂 world, all").expect("a text")
    });
    edit(&mut document, 2, |edit| {
        edit.delete(&text, 14, 5).expect("a piece")
    });
    let earlier = reloaded(&document);
    edit(&mut document, 2, |edit| {
        edit.delete(&text, 0, 5).expect("a piece");
        edit.write(&text, 0, "Good").expect("a text");
        // The same letters, but not the same characters.
        edit.delete(&text, 8, 5).expect("a piece");
        edit.write(&text, 8, "world").expect("a text");
        edit.write(&text, 13, "!").expect("a text");
    });
    let changed = reloaded(&document).changes_since(&earlier, &text);
    let is = |change: &Changed| match change {
        Changed::Unchanged(text) => text.clone(),
        Changed::Inserted(text) => format!("+{text}+"),
        Changed::Deleted(text) => format!("-{text}-"),
    };
    let rendered: String = changed.iter().map(is).collect();
    assert_eq!(rendered, "+Good+-Hello- 🙂 +world!+-world-");
    assert_eq!(
        earlier.changes_since(&earlier, &text),
        [Changed::Unchanged("Hello 🙂 world".to_owned())]
    );
    assert_eq!(document.changes_since(&earlier, &"other".into()), []);
}

#[test]
fn an_anchor_stays_beside_its_character() {
    let text = TypeRef::from("text");
    let mut document = Document::default();
    edit(&mut document, 1, |edit| {
        edit.write(&text, 0, "one two").expect("a text")
    });
    let two = document.anchor(&text, 4);
    let end = document.anchor(&text, 7);
    edit(&mut document, 2, |edit| {
        edit.write(&text, 0, "zero 🙂 ").expect("a text")
    });
    let document = reloaded(&document);
    assert_eq!(document.position(&two), Some(12));
    assert_eq!(document.position(&end), Some(15));
    let mut shorter = document.clone();
    edit(&mut shorter, 2, |edit| {
        edit.delete(&text, 9, 5).expect("a piece")
    });
    assert_eq!(shorter.text(&text), "zero 🙂 oo");
    assert_eq!(shorter.position(&two), Some(9));
    // As its clients share cursors.
    let written = two.to_json();
    let expected = serde_json::json!({"type": null, "tname": "text", "item": {"client": 1, "clock": 4}, "assoc": 0});
    assert_eq!(written, expected);
    assert_eq!(holdfast_crdt::Anchor::from_json(&written), Some(two));
}

#[test]
fn undo_and_redo_preserve_edits_of_other_authors() {
    let text = TypeRef::from("text");
    let map = TypeRef::from("map");
    let mut document = Document::default();
    edit(&mut document, 1, |edit| {
        edit.write(&text, 0, "Hello world").expect("a text");
        edit.set(&map, "title", &"old".into()).expect("a map");
    });
    let state = |document: &Document| {
        let value = document.read(&map, None);
        (document.text(&text), format!("{value:?}").contains("old"))
    };
    let mut own = document.edit(1);
    own.remember();
    own.delete(&text, 2, 7).expect("a piece");
    own.write(&text, 2, "y").expect("a text");
    own.set(&map, "title", &"new".into()).expect("a map");
    let (_, undo) = own.finish_undoable().expect("a change");
    assert_eq!(state(&document), ("Heyld".to_owned(), false));
    edit(&mut document, 2, |edit| {
        edit.write(&text, 5, "!").expect("a text")
    });
    let mut back = document.edit(1);
    back.remember();
    back.undo(&undo);
    let (update, again) = back.finish_undoable().expect("a change");
    assert_eq!(state(&document), ("Hello world!".to_owned(), true));
    let mut other = Document::default();
    other
        .apply(&document.encode(&StateVector::default()))
        .expect("an update");
    other.apply(&update).expect("an update");
    assert_eq!(state(&other), state(&document));
    edit(&mut document, 1, |edit| edit.undo(&again));
    assert_eq!(state(&document), ("Heyld!".to_owned(), false));
    document.check();
}
