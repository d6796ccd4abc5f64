//! Documents that Yjs wrote, and what Yjs made of them.

use crate::yjs::{bytes, written};
use holdfast_crdt::{Document, Shape, StateVector, TypeRef};
use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Case {
    name: String,
    updates: Vec<String>,
    result: Map<String, Value>,
    state_vector: BTreeMap<String, u32>,
    encoded_state: String,
}

impl Case {
    #[track_caller]
    fn check(&self, document: &Document, label: &str) {
        for (name, expected) in &self.result {
            let shape = match expected.as_object().and_then(|object| object.keys().next()) {
                Some(key) if key == "$map" => Shape::Map,
                Some(key) if key == "$array" => Shape::Array,
                Some(key) if key == "$xml" => Shape::XmlFragment,
                _ => Shape::Text,
            };
            let content = document.read(&TypeRef::Root(name.clone()), Some(shape));
            let content = content.map_or(Value::Null, |content| written(&content));
            assert_eq!(content, *expected, "{}, {name}, {label}", self.name);
        }
        let clocks = self.state_vector.iter();
        let clocks = clocks.map(|(client, clock)| (client.parse().expect("a number"), *clock));
        assert_eq!(
            document.state_vector(),
            StateVector(clocks.collect()),
            "{}, {label}",
            self.name
        );
    }
}

#[test]
fn recorded_yjs_updates_produce_the_same_content_as_yjs() {
    let Some(file) = holdfast_fixtures::public("yjs/updates.json") else {
        return;
    };
    let json = std::fs::read(file).expect("it is there");
    let cases: Vec<Case> = serde_json::from_slice(&json).expect("cases");
    assert_eq!(cases.len(), 60);
    for case in &cases {
        let mut document = Document::default();
        for update in &case.updates {
            document.apply(&bytes(update)).expect("an update");
        }
        assert_eq!(document.waiting().count(), 0, "{}", case.name);
        case.check(&document, "update by update");

        let mut merged = Document::default();
        merged
            .apply(&bytes(&case.encoded_state))
            .expect("an update");
        case.check(&merged, "as a whole");

        for (written, label) in [
            (&document, "our own writing"),
            (&merged, "our writing of the whole"),
        ] {
            let mut again = Document::default();
            let encoded = written.encode(&StateVector::default());
            again.apply(&encoded).expect("an update");
            case.check(&again, label);
            assert_eq!(
                again.encode(&StateVector::default()),
                encoded,
                "{}, {label}",
                case.name
            );
        }
    }
}
