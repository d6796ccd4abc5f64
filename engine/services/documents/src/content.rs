//! Converts a document's content to JSON.

use holdfast_crdt::{Any, Document, Held, Piece};
use serde_json::{Map, Value, json};

/// Returns all root-level values, by name.
pub fn of(document: &Document) -> Map<String, Value> {
    let roots = document.roots().map(|(name, _)| name.to_owned());
    let held = roots.filter_map(|name| {
        if let Some(shared) = document.shared(&name) {
            return Some((name, shared));
        }
        let held = document.read(&name[..].into(), None)?;
        Some((name, written(&held)))
    });
    held.collect()
}

fn written(held: &Held) -> Value {
    match held {
        Held::Value(value) => value.to_json(),
        Held::Map(members) => {
            let members = members
                .iter()
                .map(|(key, held)| (key.clone(), written(held)));
            Value::Object(members.collect())
        }
        Held::Array(all) => all.iter().map(written).collect(),
        Held::Xml(text) => Value::String(text.clone()),
        Held::Document { guid, .. } => json!({"$document": guid}),
        Held::Text(pieces) => match &pieces[..] {
            [] => Value::String(String::new()),
            [
                Piece {
                    held: Held::Value(Any::Text(text)),
                    marks,
                },
            ] if marks.is_empty() => Value::String(text.clone()),
            // Rich text, in Quill's Delta format.
            pieces => pieces.iter().map(piece).collect(),
        },
    }
}

fn piece(piece: &Piece) -> Value {
    match piece.marks.is_empty() {
        true => json!({"insert": written(&piece.held)}),
        false => json!({"insert": written(&piece.held), "attributes": piece.marks}),
    }
}
