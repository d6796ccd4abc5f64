//! Converts a document's content to JSON.

use holdfast_crdt::{Any, Document, Held, Piece};
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};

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

/// Appends the same content as JSON text, in memory proportional to that text.
pub(crate) fn write(document: &Document, out: &mut Vec<u8>) {
    let names: BTreeSet<&str> = document.roots().map(|(name, _)| name).collect();
    write_members(
        names.into_iter().map(|name| (name, name)),
        out,
        |name, out| match document.shared(name) {
            Some(shared) => write_value(&shared, out),
            None => document.write_json(name, out, write_held),
        },
    );
}

fn write_held(held: &Held, out: &mut Vec<u8>) {
    match held {
        Held::Value(any) => write_any(any, out),
        other => write_value(&written(other), out),
    }
}

fn write_any(any: &Any, out: &mut Vec<u8>) {
    match any {
        Any::Array(values) => {
            out.push(b'[');
            for value in values {
                write_any(value, out);
                out.push(b',');
            }
            close(b']', out);
        }
        Any::Object(members) => {
            // The last of several members with one name wins.
            let distinct: BTreeMap<_, _> = members
                .iter()
                .map(|(name, value)| (&name[..], value))
                .collect();
            write_members(distinct, out, write_any);
        }
        scalar => write_value(&scalar.to_json(), out),
    }
}

fn write_members<'a, T>(
    members: impl IntoIterator<Item = (&'a str, T)>,
    out: &mut Vec<u8>,
    write: impl Fn(T, &mut Vec<u8>),
) {
    out.push(b'{');
    for (name, value) in members {
        write_value(name, out);
        out.push(b':');
        write(value, out);
        out.push(b',');
    }
    close(b'}', out);
}

fn close(bracket: u8, out: &mut Vec<u8>) {
    out.pop_if(|last| *last == b',');
    out.push(bracket);
}

fn write_value(value: &(impl Serialize + ?Sized), out: &mut Vec<u8>) {
    serde_json::to_writer(out, value).expect("values encode");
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Change;

    #[test]
    fn the_written_text_equals_the_value() {
        let changes = json!([
            {"write": {"text": "a \"quote\"", "marks": {"bold": true}}},
            {"insert": {"values": [{"b": [1, 2.5, {}], "a": null}, [], "x", true]}},
            {"set": {"key": "\"", "value": {"a": 1}}},
            {"set": {"key": "removed", "value": 1}},
            {"unset": {"key": "removed"}},
            {"count": {"counter": "visits"}},
        ]);
        let mut document = Document::default();
        let mut edit = document.edit(1);
        for change in serde_json::from_value::<Vec<Change>>(changes).unwrap() {
            change.make(&mut edit).unwrap();
        }
        edit.finish();

        let mut text = Vec::new();
        write(&document, &mut text);
        assert_eq!(
            serde_json::from_slice::<Map<_, _>>(&text).unwrap(),
            of(&document)
        );
    }
}
