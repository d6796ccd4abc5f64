//! Converts a document's content to JSON.

use holdfast_crdt::{Any, Content, Document, Span};
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// Returns all root-level values, by name.
pub fn of(document: &Document) -> Map<String, Value> {
    let value = |name: &str| match document.shared(name) {
        Some(shared) => Some(shared),
        None if is_emptied(document, name) => empty_value(name),
        None => Some(written(&document.read_escaped(name)?)),
    };
    let values = document
        .roots()
        .filter_map(|(name, _)| Some((name.to_owned(), value(name)?)));
    values.collect()
}

/// Returns whether a root is an empty text, array or XML fragment. The format does not record which of them it was.
fn is_emptied(document: &Document, name: &str) -> bool {
    document.shape_of(name).is_none()
        && document.read_escaped(name) == Some(Content::Text(Vec::new()))
}

/// Returns the value of an emptied root, if its name is one of the default targets of a change.
fn empty_value(name: &str) -> Option<Value> {
    match name {
        "text" => Some(json!("")),
        "array" => Some(json!([])),
        _ => None,
    }
}

/// Appends the same content as JSON text, in memory proportional to that text.
pub(crate) fn write(document: &Document, out: &mut Vec<u8>) {
    let roots = document.roots().filter_map(|(name, _)| {
        let value = match document.shared(name) {
            None if is_emptied(document, name) => Some(empty_value(name)?),
            shared => shared,
        };
        Some((name, (name, value)))
    });
    write_members(roots, out, |(name, value), out| match value {
        Some(value) => write_value(&value, out),
        None => document.write_json(name, out, write_content),
    });
}

/// Returns the roots that are not empty as lossless nodes, by name.
pub(crate) fn nodes(document: &Document) -> Map<String, Value> {
    let nodes = document
        .roots()
        .filter_map(|(name, _)| Some((name.to_owned(), document.node(name)?)));
    nodes.collect()
}

/// Returns a document's texts and string values, one per line, without marks and attributes.
pub(crate) fn plain_text(document: &Document) -> String {
    let mut text = String::new();
    nodes(document)
        .values()
        .for_each(|node| append_text(node, &mut text));
    text
}

fn append_text(value: &Value, out: &mut String) {
    let end_line =
        |out: &mut String| out.extend((!out.is_empty() && !out.ends_with('\n')).then_some('\n'));
    match (value, value["$yjs"].as_str()) {
        (Value::String(text), _) => out.push_str(text),
        (Value::Array(values), _) => values.iter().for_each(|value| append_text(value, out)),
        (Value::Object(members), None) => {
            members.values().for_each(|value| append_text(value, out))
        }
        (_, Some("map")) => append_text(&value["members"], out),
        (_, Some("text" | "xml_text")) => {
            for insert in value["delta"]
                .as_array()
                .into_iter()
                .flatten()
                .map(|span| &span["insert"])
            {
                match insert {
                    Value::String(text) => out.push_str(text),
                    // Other embeds are images, or the properties of the text that follows.
                    nested if nested.get("delta").or(nested.get("children")).is_some() => {
                        end_line(out);
                        append_text(nested, out);
                    }
                    _ => {}
                }
            }
        }
        (_, Some(_)) => append_text(&value["children"], out),
        _ => {}
    }
    end_line(out);
}

fn write_content(content: &Content, out: &mut Vec<u8>) {
    match content {
        Content::Value(any) => write_any(any, out),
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

fn written(content: &Content) -> Value {
    match content {
        Content::Value(value) => value.to_json(),
        Content::Map(members) => {
            let members = members
                .iter()
                .map(|(key, content)| (key.clone(), written(content)));
            Value::Object(members.collect())
        }
        Content::Array(all) => all.iter().map(written).collect(),
        Content::Xml(text) => Value::String(text.clone()),
        Content::Document { guid, .. } => json!({"$document": guid}),
        Content::Text(spans) => match &spans[..] {
            [] => Value::String(String::new()),
            [
                Span {
                    content: Content::Value(Any::Text(text)),
                    marks,
                },
            ] if marks.is_empty() => Value::String(text.clone()),
            // Rich text, in Quill's Delta format.
            spans => spans.iter().map(span_to_json).collect(),
        },
    }
}

fn span_to_json(span: &Span) -> Value {
    if span.marks.is_empty() {
        json!({"insert": written(&span.content)})
    } else {
        json!({"insert": written(&span.content), "attributes": span.marks})
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Change;

    #[test]
    fn serialized_json_matches_the_document_value() {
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
            change.apply(&mut edit).unwrap();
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
