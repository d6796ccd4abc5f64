//! The same documents in Yjs and here.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a test reads its data, and starts its client"
)]

mod cases;
mod live;

use base64::{Engine, prelude::BASE64_STANDARD};
use holdfast_crdt::{Any, Held, Piece};
use serde_json::{Map, Value, json};

/// What a document holds, as the cases write it.
fn written(held: &Held) -> Value {
    match held {
        Held::Value(value) => value.to_json(),
        Held::Map(members) => {
            let members = members
                .iter()
                .map(|(key, held)| (key.clone(), written(held)));
            json!({"$map": members.collect::<Map<_, _>>()})
        }
        Held::Array(all) => json!({"$array": all.iter().map(written).collect::<Vec<_>>()}),
        Held::Xml(text) => json!({"$xml": text}),
        Held::Document { guid, options } => json!({"$subdoc": guid, "opts": options.to_json()}),
        Held::Text(pieces) => {
            let delta = pieces
                .iter()
                .map(|Piece { held, marks }| match marks.is_empty() {
                    true => json!({"insert": written(held)}),
                    false => json!({"insert": written(held), "attributes": marks}),
                });
            let texts = pieces.iter().filter_map(|piece| match &piece.held {
                Held::Value(Any::Text(text)) => Some(&text[..]),
                _ => None,
            });
            json!({"$text": texts.collect::<String>(), "delta": delta.collect::<Vec<_>>()})
        }
    }
}

fn bytes(text: &str) -> Vec<u8> {
    BASE64_STANDARD.decode(text).expect("base64")
}
