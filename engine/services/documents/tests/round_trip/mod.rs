//! Whatever is written through one protocol is readable through all others.

mod client;
mod generate;

use client::{Editor, request};
use generate::Generator;
use holdfast_crdt::{put_buffer, put_number};
use holdfast_fixtures::Engine;
use serde_json::{Value, json};
use std::time::Duration;

fn edit(port: u16, name: &str, changes: &str) -> (u16, Value) {
    let body = format!(r#"{{"changes":[{changes}]}}"#);
    request(port, "POST", &format!("documents/{name}"), &body)
}

fn get(port: u16, name: &str) -> Value {
    let (status, mut body) = request(port, "GET", &format!("documents/{name}"), "");
    assert_eq!(status, 200, "{name}: {body}");
    body["content"].take()
}

/// Writes updates over WebSocket, which has no acknowledgement, and waits until they are stored.
fn store(port: u16, name: &str, editor: &mut Editor, updates: impl Iterator<Item = Vec<u8>>) {
    updates.for_each(|update| editor.write(&update));

    // Updates are stored in order, so a last one with a visible effect stands for all.
    let mark = editor.copy.edits().0 as f64;
    let mut copy = editor.copy.clone();
    let mut last = copy.edit(1 << 32);
    last.set(&"stored".into(), "at", &mark.into()).unwrap();
    editor.write(&last.finish().unwrap());

    for _ in 0..6_000 {
        let (_, body) = request(port, "GET", &format!("documents/{name}"), "");
        if body["content"]["stored"]["at"].as_f64() == Some(mark) {
            return;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    panic!("{name}: the updates were not stored");
}

#[test]
fn generated_input_is_readable_through_every_path() {
    let Some(engine) = Engine::start("documents-round-trip") else {
        return;
    };
    let port = engine.port;
    let first = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());

    for seed in first..first + 12 {
        let name = &format!("seed-{seed}");
        let mut generator = Generator::new(seed);
        let mut editor = Editor::open(port, name);

        store(
            port,
            name,
            &mut editor,
            (0..16).map(|client| generator.update(client)),
        );
        let version = get(port, name);
        assert_eq!(version, editor.content(), "{name}");
        engine.out(&["documents", "keep", name, "first"]);

        for _ in 0..8 {
            let change = generator.change(editor.copy.length(&"text".into()));
            let (status, body) = edit(port, name, &change);
            assert_eq!(status, 204, "{name}: {change}: {body}");
            editor.expect(&get(port, name));
        }
        store(
            port,
            name,
            &mut editor,
            (16..24).map(|client| generator.update(client)),
        );

        let printed = engine.out(&["documents", "get", name, "--json"]);
        let printed: Value = serde_json::from_str(&printed).unwrap();
        editor.expect(&printed["content"]);
        Editor::open(port, name).expect(&printed["content"]);
        assert_eq!(get(port, &format!("{name}?version=first")), version);
        assert!(
            engine
                .out(&["documents", "compare", name, "first"])
                .contains("stored:")
        );
    }
}

#[test]
fn half_an_emoji_in_a_mark_is_read_and_appended_to() {
    let Some(engine) = Engine::start("documents-cut-emoji") else {
        return;
    };
    let mut update = b"\x01\x02\x07\x00\x06\x01\x04text\x07comment".to_vec();
    put_buffer(&mut update, br#""Party \ud83c""#);
    update.extend(b"\x84\x07\x00\x05hello\x00");
    let mut editor = Editor::open(engine.port, "cut");
    store(engine.port, "cut", &mut editor, [update].into_iter());

    let append = r#"{"write":{"text":"!","marks":{"bold":true}}}"#;
    assert_eq!(edit(engine.port, "cut", append).0, 204);
    let expected = json!([
        {"insert": "hello", "attributes": {"comment": "Party \u{fffd}"}},
        {"insert": "!", "attributes": {"bold": true}},
    ]);
    assert_eq!(get(engine.port, "cut")["text"], expected);
}

#[test]
fn values_beyond_the_depth_limit_are_rejected() {
    let Some(engine) = Engine::start("documents-depth") else {
        return;
    };
    // The second change reads what the first has written.
    let assign_twice = |levels: usize| {
        let value = format!("{}1{}", "[".repeat(levels), "]".repeat(levels));
        let change = format!(r#"{{"assign":{{"register":"r","value":{value}}}}}"#);
        edit(engine.port, "deep", &format!("{change},{change}"))
    };

    assert_eq!(assign_twice(100).0, 204);
    let (status, problem) = assign_twice(101);
    assert_eq!(status, 400);
    assert!(
        problem.to_string().contains("more than 100 levels"),
        "{problem}"
    );
}

#[test]
fn a_change_succeeds_when_the_clock_of_the_node_is_exhausted() {
    let Some(engine) = Engine::start("documents-clock") else {
        return;
    };
    engine.out(&["documents", "edit", "old", r#"{"write":{"text":"a"}}"#]);
    let mut editor = Editor::open(engine.port, "old");
    editor.expect(&json!({"text": "a"}));

    // Garbage-collected units of the node's author ID, up to the last clock value.
    let mut update = vec![1, 1];
    put_number(
        &mut update,
        *editor.copy.state_vector().0.keys().next().unwrap(),
    );
    update.extend([1, 0]);
    put_number(&mut update, (u32::MAX - 1).into());
    update.push(0);
    store(engine.port, "old", &mut editor, [update].into_iter());

    assert_eq!(edit(engine.port, "old", r#"{"write":{"text":"b"}}"#).0, 204);
    assert_eq!(get(engine.port, "old")["text"], "ab");
}
