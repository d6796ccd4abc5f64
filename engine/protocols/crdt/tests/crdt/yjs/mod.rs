//! The same documents in Yjs and here.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a test reads its data, and starts its client"
)]

mod cases;
mod live;

use base64::{Engine, prelude::BASE64_STANDARD};
use holdfast_crdt::{Any, Content, Span};
use serde_json::{Map, Value, json};

/// What a document holds, as the cases write it.
fn written(content: &Content) -> Value {
    match content {
        Content::Value(value) => value.to_json(),
        Content::Map(members) => {
            let members = members
                .iter()
                .map(|(key, content)| (key.clone(), written(content)));
            json!({"$map": members.collect::<Map<_, _>>()})
        }
        Content::Array(all) => json!({"$array": all.iter().map(written).collect::<Vec<_>>()}),
        Content::Xml(text) => json!({"$xml": text}),
        Content::Document { guid, options } => json!({"$subdoc": guid, "opts": options.to_json()}),
        Content::Text(spans) => {
            let delta = spans.iter().map(|Span { content, marks }| {
                if marks.is_empty() {
                    json!({"insert": written(content)})
                } else {
                    json!({"insert": written(content), "attributes": marks})
                }
            });
            let texts = spans.iter().filter_map(|span| match &span.content {
                Content::Value(Any::Text(text)) => Some(&text[..]),
                _ => None,
            });
            json!({"$text": texts.collect::<String>(), "delta": delta.collect::<Vec<_>>()})
        }
    }
}

fn bytes(text: &str) -> Vec<u8> {
    BASE64_STANDARD.decode(text).expect("base64")
}
