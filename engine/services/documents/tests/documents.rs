//! The service as its users reach it: the command line, and clients of Yjs.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "clients from outside run in processes of their own"
)]

mod lifecycle;
mod providers;
mod round_trip;

use holdfast_fixtures::{Engine, skip};
use std::{
    io::{BufRead, BufReader, Write},
    path::PathBuf,
    process::{Child, Command, Stdio},
};

/// A client that edits. It ends with its test, also when that fails.
struct Editor(Child);

impl Editor {
    /// Starts one, and returns the lines that it prints.
    fn start(command: &mut Command) -> (Editor, impl FnMut() -> String) {
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("the client starts");
        let mut lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
        let next = move || lines.next().expect("a line").expect("a text");
        (Editor(child), next)
    }

    fn send(&mut self, line: &str) {
        let orders = self.0.stdin.as_mut().expect("a pipe");
        // In one write, since the client takes each piece for an order.
        let line = format!("{line}\n");
        orders.write_all(line.as_bytes()).expect("it reads");
    }

    fn end(mut self) {
        assert!(self.0.wait().expect("it ends").success());
    }
}

impl Drop for Editor {
    fn drop(&mut self) {
        // One that has ended needs no more.
        let _ = self.0.kill();
    }
}

#[test]
fn a_document_is_changed_and_read_as_json() {
    let Some(engine) = Engine::start("documents") else {
        return;
    };
    let edit =
        |changes: &[&str]| engine.out(&[&["documents", "edit", "team/notes"], changes].concat());
    edit(&[r#"{"write": {"text": "Hello"}}"#]);
    assert_eq!(engine.out(&["documents", "get", "team/notes"]), "Hello\n");
    edit(&[
        r#"{"write": {"at": 5, "text": ", you", "marks": {"bold": true}}}"#,
        r#"{"set": {"key": "title", "value": {"en": "Notes"}}}"#,
        r#"{"insert": {"values": [1, "two", null]}}"#,
        r#"{"delete": {"from": "array", "at": 0, "length": 1}}"#,
    ]);
    let output = engine.out(&["documents", "get", "team/notes", "--json"]);
    let output: serde_json::Value = serde_json::from_str(&output).expect("JSON");
    let expected = serde_json::json!({
        "text": [{"insert": "Hello"}, {"insert": ", you", "attributes": {"bold": true}}],
        "map": {"title": {"en": "Notes"}},
        "array": ["two", null],
    });
    assert_eq!(output["content"], expected);
    let far = r#"{"delete": {"at": 9, "length": 9}}"#;
    let rejected = engine.run_failing(&["documents", "edit", "team/notes", far]);
    assert!(rejected.1.contains("`text` has length 10"), "{rejected:?}");
    let other = r#"{"write": {"to": "map", "text": "x"}}"#;
    let rejected = engine.run_failing(&["documents", "edit", "team/notes", other]);
    assert!(
        rejected.1.contains("`map`: expected text, found a map"),
        "{rejected:?}"
    );
    let listed = engine.out(&["documents", "list"]);
    assert!(listed.starts_with("team/notes\t"), "{listed}");
    engine.out(&["documents", "delete", "team/notes"]);
    assert_eq!(engine.out(&["documents", "list"]), "");
    let rejected = engine.run_failing(&["documents", "get", "team/notes"]);
    assert!(rejected.1.contains("document not found"), "{rejected:?}");
}

#[test]
fn counters_flags_registers_sets_and_trees_are_changed_and_read() {
    let Some(engine) = Engine::start("documents-shared") else {
        return;
    };
    let edit = |changes: &[&str]| engine.out(&[&["documents", "edit", "board"], changes].concat());
    edit(&[
        r#"{"count": {"counter": "likes"}}"#,
        r#"{"count": {"counter": "likes", "by": 4}}"#,
        r#"{"turn": {"flag": "open", "on": true}}"#,
        r#"{"turn": {"flag": "done", "on": false}}"#,
        r#"{"turn": {"flag": "locked", "on": true, "strict": true}}"#,
        r#"{"assign": {"register": "title", "value": "Board"}}"#,
        r#"{"add": {"to": "tags", "value": "red"}}"#,
        r#"{"add": {"to": "tags", "value": "blue"}}"#,
        r#"{"remove": {"from": "tags", "value": "red"}}"#,
        r#"{"place": {"in": "tasks", "id": "home", "value": "At home"}}"#,
        r#"{"place": {"in": "tasks", "id": "milk", "under": "home", "value": "Buy milk"}}"#,
        r#"{"place": {"in": "tasks", "id": "call", "under": "home"}}"#,
    ]);
    edit(&[
        r#"{"place": {"in": "tasks", "id": "call", "at": 0, "value": "Call Ann"}}"#,
        r#"{"place": {"in": "tasks", "id": "milk", "under": null, "at": 0}}"#,
        r#"{"turn": {"flag": "locked", "on": false, "strict": true}}"#,
    ]);
    let output = engine.out(&["documents", "get", "board", "--json"]);
    let output: serde_json::Value = serde_json::from_str(&output).expect("JSON");
    let expected = serde_json::json!({
        "$counters": {"likes": 5},
        "$flags": {"open": true, "done": false},
        "$strict_flags": {"locked": false},
        "$registers": {"title": ["Board"]},
        "$sets": {"tags": ["blue"]},
        "$trees": {"tasks": [
            {"id": "milk", "value": "Buy milk"},
            {"id": "home", "value": "At home"},
            {"id": "call", "under": "home", "value": "Call Ann"},
        ]},
    });
    assert_eq!(output["content"], expected);
    for (change, reason) in [
        (
            r#"{"place": {"in": "tasks", "id": "home", "under": "call"}}"#,
            "a node cannot be moved under itself",
        ),
        (
            r#"{"prune": {"in": "tasks", "id": "tea"}}"#,
            "node not found",
        ),
        (
            r#"{"place": {"in": "tasks", "id": "home", "at": 7}}"#,
            "`tasks` has length 1",
        ),
    ] {
        let rejected = engine.run_failing(&["documents", "edit", "board", change]);
        assert!(rejected.1.contains(reason), "{rejected:?}");
    }
}

#[test]
fn versions_are_saved_read_and_compared() {
    let Some(engine) = Engine::start("documents-versions") else {
        return;
    };
    let run = |arguments: &[&str]| engine.out(&[&["documents"], arguments].concat());
    run(&[
        "edit",
        "team/notes",
        r#"{"write": {"text": "Hello world"}}"#,
    ]);
    run(&["keep", "team/notes", "first draft"]);
    run(&[
        "edit",
        "team/notes",
        r#"{"delete": {"at": 0, "length": 5}}"#,
        r#"{"write": {"at": 0, "text": "Good"}}"#,
        r#"{"set": {"key": "title", "value": "Notes"}}"#,
    ]);
    assert_eq!(
        run(&["get", "team/notes", "--version", "first draft"]),
        "Hello world\n"
    );
    assert!(run(&["versions", "team/notes"]).starts_with("first draft\t"));
    let changes = run(&["compare", "team/notes", "first draft"]);
    assert_eq!(
        changes,
        "text:\n{+Good+}[-Hello-] world\nmap:\n[-null-]\n{+{\"title\":\"Notes\"}+}\n"
    );
    let rejected = engine.run_failing(&["documents", "keep", "team/notes", "first draft"]);
    assert!(
        rejected
            .1
            .contains("a version with this name already exists"),
        "{rejected:?}"
    );
    run(&["keep", "team/notes", "second"]);
    let changes = run(&["compare", "team/notes", "first draft", "--to", "second"]);
    assert!(changes.contains("{+Good+}"), "{changes}");
    run(&["forget", "team/notes", "first draft"]);
    let rejected = engine.run_failing(&["documents", "compare", "team/notes", "first draft"]);
    assert!(rejected.1.contains("version not found"), "{rejected:?}");
    // Versions go with their document.
    run(&["delete", "team/notes"]);
    run(&["edit", "team/notes", r#"{"write": {"text": "new"}}"#]);
    assert_eq!(run(&["versions", "team/notes"]), "");
}

#[test]
fn stale_client_does_not_resurrect_a_deleted_document() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(home) = std::env::var_os("HOLDFAST_Y_WEBSOCKET") else {
        return skip("documents: HOLDFAST_Y_WEBSOCKET does not name the clients of Yjs");
    };
    let Some(engine) = Engine::start("documents-deleted") else {
        return;
    };
    let script = format!("{}/tests/away.mjs", env!("CARGO_MANIFEST_DIR"));
    let mut command = Command::new("node");
    command.arg(script).arg(home).arg(engine.port.to_string());
    let (mut editor, mut next) = Editor::start(&mut command);
    assert_eq!(next(), "written");
    while engine.out(&["documents", "list"]).is_empty() {}
    editor.send("go on");
    assert_eq!(next(), "away");
    engine.out(&["documents", "delete", "old"]);
    // A new one of the same name is another document.
    engine.out(&["documents", "edit", "old", r#"{"write": {"text": "new"}}"#]);
    editor.send("go on");
    let farewell = next();
    assert!(
        farewell.starts_with("4404 the document was deleted"),
        "{farewell}"
    );
    editor.end();
    assert_eq!(engine.out(&["documents", "get", "old"]), "new\n");
}

#[test]
fn yjs_clients_on_different_nodes_converge_despite_a_node_crash() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(home) = std::env::var_os("HOLDFAST_Y_WEBSOCKET") else {
        return skip("documents: HOLDFAST_Y_WEBSOCKET does not name the clients of Yjs");
    };
    let Some(mut nodes) = Engine::cluster("documents-people", 3) else {
        return;
    };
    let script = format!("{}/tests/people.mjs", env!("CARGO_MANIFEST_DIR"));
    let mut command = Command::new("node");
    command.arg(script).arg(home);
    command.args(nodes.iter().map(|node| node.port.to_string()));
    let (mut editors, mut next) = Editor::start(&mut command);
    assert_eq!(next(), "now");
    // Killed while people type. They go to it again in vain: its cluster has the edits.
    nodes[0].restart();
    editors.send("go on");
    let text: String = serde_json::from_str(&next()).expect("JSON");
    editors.end();
    for node in &nodes {
        let output = node.out(&["documents", "get", "team/notes", "--json"]);
        let output: serde_json::Value = serde_json::from_str(&output).expect("JSON");
        assert_eq!(output["content"]["text"], *text);
    }
}

#[test]
fn pycrdt_client_edits_survive_a_crash_of_its_node() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(home) = std::env::var_os("HOLDFAST_PYCRDT").map(PathBuf::from) else {
        return skip("documents: HOLDFAST_PYCRDT does not name the client for Python");
    };
    let Some(mut nodes) = Engine::cluster("documents-python", 3) else {
        return;
    };
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/person.py");
    let mut command = Command::new(home.join("bin/python3"));
    command.arg(script);
    command.args(nodes.iter().map(|node| node.port.to_string()));
    let (mut editor, mut next) = Editor::start(&mut command);
    assert_eq!(next(), "here");
    let write = |node: &Engine, text: &str| {
        let change = format!(r#"{{"write": {{"text": "{text}"}}}}"#);
        node.out(&["documents", "edit", "team/notes", &change]);
    };
    write(&nodes[1], "before, ");
    nodes[0].restart();
    write(&nodes[1], "after 🙂");
    editor.send("\"before, after 🙂\"");
    let count: usize = next().parse().expect("a number");
    editor.end();
    for node in &nodes {
        let output = node.out(&["documents", "get", "team/notes", "--json"]);
        let output: serde_json::Value = serde_json::from_str(&output).expect("JSON");
        let expected: Vec<_> = (0..count).collect();
        assert_eq!(output["content"]["numbers"], serde_json::json!(expected));
    }
}
