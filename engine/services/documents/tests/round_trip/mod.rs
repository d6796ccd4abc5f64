//! Whatever is written through one protocol is readable through all others.

pub mod client;
mod generate;

use client::{Editor, request};
use generate::Generator;
use holdfast_crdt::{Any, Document, put_buffer, put_number};
use holdfast_fixtures::{ENGINE, Engine, request as raw_request};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use serde_json::{Value, json};

fn edit(port: u16, name: &str, changes: &str) -> (u16, Value) {
    let body = format!(r#"{{"changes":[{changes}]}}"#);
    request(port, "POST", &format!("documents/{name}"), &body)
}

fn get(port: u16, name: &str) -> Value {
    let (status, mut body) = request(port, "GET", &format!("documents/{name}"), "");
    assert_eq!(status, 200, "{name}: {body}");
    body["content"].take()
}

/// Writes updates over WebSocket, and waits until they are stored.
fn store(editor: &mut Editor, updates: impl Iterator<Item = Vec<u8>>) {
    updates.for_each(|update| editor.write(&update));

    // Every call has a visible effect.
    let mark = editor.copy.edits().0 as f64;
    let mut copy = editor.copy.clone();
    let mut last = copy.edit(1 << 32);
    last.set(&"stored".into(), "at", &mark.into()).unwrap();
    editor.write(&last.finish().unwrap());
    editor.await_saved();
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

        store(&mut editor, (0..16).map(|client| generator.update(client)));
        let version = get(port, name);
        assert_eq!(version, editor.content(), "{name}");
        engine.out(&["documents", "keep", name, "first"]);

        for _ in 0..8 {
            let change = generator.change(editor.copy.length(&"text".into()));
            let (status, body) = edit(port, name, &change);
            assert_eq!(status, 204, "{name}: {change}: {body}");
            editor.expect(&get(port, name));
        }
        store(&mut editor, (16..24).map(|client| generator.update(client)));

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
fn text_with_a_lone_surrogate_in_a_mark_can_be_read_and_appended_to() {
    let Some(engine) = Engine::start("documents-cut-emoji") else {
        return;
    };
    let mut update = b"\x01\x02\x07\x00\x06\x01\x04text\x07comment".to_vec();
    put_buffer(&mut update, br#""Party \ud83c""#);
    update.extend(b"\x84\x07\x00\x05hello\x00");
    let mut editor = Editor::open(engine.port, "cut");
    store(&mut editor, [update].into_iter());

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
    store(&mut editor, [update].into_iter());

    assert_eq!(edit(engine.port, "old", r#"{"write":{"text":"b"}}"#).0, 204);
    assert_eq!(get(engine.port, "old")["text"], "ab");
}

#[test]
fn a_comparison_shows_changed_embeds_marks_and_emptied_roots() {
    let Some(engine) = Engine::start("documents-compare") else {
        return;
    };
    let mut editor = Editor::open(engine.port, "page");
    let mut change = |change: &dyn Fn(&mut holdfast_crdt::Edit<'_>)| {
        let mut copy = editor.copy.clone();
        let mut edit = copy.edit(7);
        change(&mut edit);
        editor.write(&edit.finish().unwrap());
        editor.await_saved();
    };
    change(&|edit| {
        for root in ["image", "marks", "emptied"].map(Into::into) {
            edit.write(&root, 0, "abc").unwrap();
            edit.mark(&root, 0, 1, "bold", &json!(true)).unwrap();
        }
        edit.embed(&"image".into(), 3, &json!({"image": "a.png"}))
            .unwrap();
        edit.push(&"list".into(), 0, &[Any::Null]).unwrap();
    });
    engine.out(&["documents", "keep", "page", "first"]);
    change(&|edit| {
        edit.delete(&"image".into(), 3, 1).unwrap();
        edit.mark(&"marks".into(), 0, 2, "bold", &json!(true))
            .unwrap();
        edit.delete(&"list".into(), 0, 1).unwrap();
    });

    let (_, compared) = request(engine.port, "GET", "comparisons/page?from=first", "");
    assert_eq!(
        Vec::from_iter(compared["values"].as_object().unwrap().keys()),
        ["image", "list", "marks"]
    );
    assert_eq!(
        get(engine.port, "page").get("list"),
        None,
        "its type is unknown"
    );
}

#[test]
fn already_applied_update_is_a_no_op() {
    let Some(engine) = Engine::start("documents-known") else {
        return;
    };
    edit(
        engine.port,
        "notes",
        r#"{"write":{"text":"hello"}},{"delete":{"at":0,"length":1}}"#,
    );
    let listed = engine.out(&["documents", "list"]);

    let mut editor = Editor::open(engine.port, "notes");
    editor.expect(&json!({"text": "ello"}));
    editor.write(&editor.copy.encode(&editor.copy.state_vector()));
    editor.await_saved();
    assert_eq!(engine.out(&["documents", "list"]), listed);
}

#[test]
fn a_rejected_or_repeated_request_leaves_no_trace_in_the_cache() {
    let Some(engine) = Engine::start("documents-cache") else {
        return;
    };
    let write = |text: &str| format!(r#"{{"write":{{"text":"{text}"}}}}"#);
    let headers = [
        ("Content-Type", "application/json"),
        ("Idempotency-Key", "once"),
    ];
    for _ in 0..2 {
        let body = format!(r#"{{"changes":[{}]}}"#, write("a"));
        assert_eq!(
            raw_request(
                engine.port,
                "POST /v1/documents/notes",
                &headers,
                body.as_bytes()
            )
            .status,
            204
        );
    }
    assert_eq!(
        edit(
            engine.port,
            "notes",
            &format!(r#"{},{{"delete":{{"at":9,"length":1}}}}"#, write("x"))
        )
        .0,
        400
    );
    assert_eq!(edit(engine.port, "notes", &write("b")).0, 204);

    assert_eq!(get(engine.port, "notes"), json!({"text": "ab"}));
    Editor::open(engine.port, "notes").expect(&json!({"text": "ab"}));
}

#[test]
fn writes_without_a_quorum_reach_a_peer_and_a_backup() {
    let Some(mut nodes) = Engine::cluster("documents-minority", 5) else {
        return;
    };
    let near = nodes[0].port;
    let far = nodes[1].port;
    // The first write with a small quorum finds that all members support journals.
    while edit(near, "board?w=1", r#"{"unset":{"key":"none"}}"#).0 != 204 {}
    nodes[2..].iter_mut().for_each(Engine::kill);

    // It takes many messages and several commands.
    let mut document = Document::default();
    let mut large = document.edit(7);
    large
        .write(&"large".into(), 0, &"x".repeat(2_500_000))
        .unwrap();
    let update = large.finish().unwrap();
    assert_eq!(
        raw_request(near, "POST /v1/document-updates/board?w=1", &[], &update).status,
        204
    );
    assert_eq!(
        edit(near, "board?w=2", r#"{"count":{"counter":"views"}}"#).0,
        204
    );
    let expected = json!({"large": "x".repeat(2_500_000), "$counters": {"views": 1}});
    assert!(get(far, "board?consistency=stale") == expected);

    let backup = nodes[1].data_dir().with_extension("backup");
    nodes[1].out(&["backup", backup.to_str().unwrap(), "--stale"]);
    let mut restored = Engine::start("documents-restored").unwrap();
    restored.kill();
    std::fs::remove_dir_all(restored.data_dir()).unwrap();
    let mut restore = std::process::Command::new(std::env::var_os(ENGINE).unwrap());
    restore
        .arg("restore")
        .arg(&backup)
        .arg("--data")
        .arg(restored.data_dir());
    assert!(restore.output().unwrap().status.success());
    restored.restart();
    restored.out(&["kv", "list", "--timeout", "60s"]);
    std::fs::remove_file(backup).unwrap();
    while request(restored.port, "GET", "documents/board", "").1["content"] != expected {}
}

#[test]
fn mutated_messages_of_both_dialects_cause_no_panic() {
    let Some(engine) = Engine::start("documents-mutated") else {
        return;
    };
    let token = engine.out(&["documents", "token", "d", "ann"]);
    let mut authentication = vec![2, 0];
    put_buffer(&mut authentication, token.trim().as_bytes());
    let valid: [&[u8]; 7] = [
        &authentication,
        b"\x00\x00\x03\x01\x07\x02",
        b"\x00\x01\x0d\x01\x01\x07\x00\x04\x01\x01t\x03abc\x00",
        b"\x00\x02\x06\x00\x01\x07\x01\x00\x01",
        b"\x01\x06\x01\x07\x01\x02{}",
        b"\x66\x01\x01",
        b"\x07",
    ];

    let mut rng = ChaCha8Rng::seed_from_u64(65);
    for (path, prefix) in [("/v1/documents/d", &b""[..]), ("/v1/documents", b"\x01d")].repeat(60) {
        let mutate = |message: &[u8]| {
            let mut message = [prefix, message].concat();
            let index = rng.next_u32() as usize % message.len();
            match rng.next_u32() % 12 {
                0 => message.truncate(index),
                1 => message[index] = rng.next_u32() as u8,
                2 => message[index] ^= 1,
                _ => {}
            }
            message
        };
        Editor::connect(engine.port, path).send_and_close(valid.map(mutate).into());
    }

    assert_eq!(
        edit(engine.port, "d", r#"{"count":{"counter":"views"}}"#).0,
        204
    );
    let metrics = raw_request(engine.port, "GET /metrics", &[], b"").text();
    assert!(
        metrics
            .lines()
            .any(|line| line == "holdfast_panics_total 0"),
        "{metrics}"
    );
}
