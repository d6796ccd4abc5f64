//! Documents that are deleted, imported again, or used for long.

use crate::round_trip::client::Editor;
use holdfast_crdt::{Any, Document, StateVector};
use holdfast_fixtures::{Engine, request};
use serde_json::{Value, json};

fn import(engine: &Engine, target: &str, update: &[u8]) -> u16 {
    let line = format!("POST /v1/document-updates/{target}");
    let binary = [("Content-Type", "application/octet-stream")];
    // On a busy machine, a large import can time out. Repeating it is harmless.
    let mut statuses = (0..10).map(|_| request(engine.port, &line, &binary, update).status);
    statuses.find(|status| *status != 504).expect("a response")
}

fn content(engine: &Engine, name: &str) -> Value {
    let response = request(engine.port, &format!("GET /v1/documents/{name}"), &[], b"");
    serde_json::from_slice::<Value>(&response.body).unwrap()["content"].take()
}

fn append(document: &mut Document, author: u64, text: &str) -> Vec<u8> {
    let end = document.length(&"text".into());
    let mut edit = document.edit(author);
    edit.write(&"text".into(), end, text).unwrap();
    edit.finish().unwrap()
}

fn set(document: &mut Document, key: &str, value: &Any) -> Vec<u8> {
    let mut edit = document.edit(1);
    edit.set(&"map".into(), key, value).unwrap();
    edit.finish().unwrap()
}

#[test]
fn an_edited_copy_merges_back_into_its_original() {
    let Some(engine) = Engine::start("documents-fork") else {
        return;
    };
    let write = |name: &str, change: Value| {
        let change = json!({"write": change}).to_string();
        engine.out(&["documents", "edit", name, &change]);
    };
    let merge = |source: &str, target: &str| {
        let line = format!("GET /v1/document-updates/{source}");
        let export = request(engine.port, &line, &[], b"").body;
        assert_eq!(import(&engine, target, &export), 204);
    };

    write("list", json!({"text": "milk"}));
    merge("list", "copy");
    write("list", json!({"text": "oat ", "at": 0}));
    write("copy", json!({"text": ", tea"}));
    merge("copy", "list");
    merge("list", "copy");
    for name in ["list", "copy"] {
        assert_eq!(content(&engine, name)["text"], "oat milk, tea");
    }
}

#[test]
fn deleted_document_can_be_recreated_from_its_initial_update_or_an_export() {
    let Some(engine) = Engine::start("documents-generations") else {
        return;
    };
    let mut copy = Document::default();
    let template = append(&mut copy, 1, "Title");
    let typed = append(&mut copy, 2, " typed");
    let export = copy.encode(&StateVector::default());
    let offline = append(&mut copy, 3, " offline");
    let full_state = copy.encode(&StateVector::default());
    assert_eq!(import(&engine, "notes", &export), 204);
    engine.out(&["documents", "delete", "notes"]);

    for update in [&typed, &offline, &full_state] {
        assert_eq!(import(&engine, "notes", update), 400);
    }
    assert_eq!(import(&engine, "notes", &template), 204);
    assert_eq!(import(&engine, "notes", &export), 400, "the name is in use");
    let mut editor = Editor::open(engine.port, "notes");
    editor.write(&template);
    editor.write(&append(&mut editor.copy.clone(), 4, " new"));
    editor.await_saved();
    assert_eq!(content(&engine, "notes"), json!({"text": "Title new"}));

    engine.out(&["documents", "delete", "notes"]);
    assert_eq!(import(&engine, "notes", &export), 204);
    assert_eq!(import(&engine, "notes", &offline), 204);
    assert_eq!(content(&engine, "notes")["text"], "Title typed offline");

    engine.out(&["documents", "delete", "notes"]);
    append(&mut copy, 3, " later");
    let later = copy.encode(&StateVector::default());
    assert_eq!(import(&engine, "notes", &later), 400);
    assert_eq!(import(&engine, "notes?undelete=true", &later), 204);
    assert_eq!(
        content(&engine, "notes")["text"],
        "Title typed offline later"
    );
}

#[test]
fn deleted_document_content_is_erased_from_the_database_file() {
    let Some(mut engine) = Engine::start("documents-erased") else {
        return;
    };
    let mut document = Document::default();
    // The updates are merged several times, which frees pages too.
    for _ in 0..8 {
        let update = append(&mut document, 1, &"confidential ".repeat(3_000));
        assert_eq!(import(&engine, "notes", &update), 204);
    }
    engine.out(&["documents", "keep", "notes", "first"]);
    engine.out(&["documents", "delete", "notes"]);
    // A start copies the write-ahead log into the database.
    for _ in 0..2 {
        engine.restart();
        assert_eq!(engine.out(&["documents", "list"]), "");
    }

    let tables = std::fs::read(engine.data_dir().join("tables.db")).unwrap();
    assert!(!String::from_utf8_lossy(&tables).contains("confidential"));
}

#[test]
fn pending_update_is_not_rebroadcast_with_later_updates() {
    let Some(engine) = Engine::start("documents-waiting") else {
        return;
    };
    let mut document = Document::default();
    let mut stray = Document::default();
    for round in 0..1_000 {
        set(&mut document, "key", &Any::Bool(round % 2 == 0));
        append(&mut document, 1, "a");
    }
    assert_eq!(
        import(&engine, "notes", &document.encode(&StateVector::default())),
        204
    );
    let missing = append(&mut stray, 9, "first ");
    assert_eq!(
        import(
            &engine,
            "notes",
            &append(&mut stray, 9, &"x".repeat(100_000))
        ),
        204
    );

    let mut viewer = Editor::open(engine.port, "notes");
    viewer.expect(&content(&engine, "notes"));
    let before = viewer.received_bytes;
    for _ in 0..20 {
        assert_eq!(
            import(&engine, "notes", &append(&mut document, 1, "b")),
            204
        );
    }
    viewer.expect(&content(&engine, "notes"));
    assert!(viewer.received_bytes - before < 1_000);

    assert_eq!(import(&engine, "notes", &missing), 204);
    viewer.expect(&content(&engine, "notes"));
    assert_eq!(viewer.copy.length(&"text".into()), 101_026);
}

#[test]
fn open_documents_are_bounded_by_the_memory_limit() {
    let limit = |_| vec!["--set".to_owned(), "limits.memory_bytes=256MiB".to_owned()];
    let Some(nodes) = Engine::cluster_with("documents-rooms", 1, limit) else {
        return;
    };
    let engine = &nodes[0];
    let update = set(
        &mut Document::default(),
        "image",
        &Any::Bytes(vec![7; 9 << 20]),
    );
    let open = |name: &str| {
        let mut editor = Editor::open(engine.port, name);
        (editor.await_sync(), editor)
    };
    for name in ["a", "b", "c", "d"] {
        assert_eq!(import(engine, name, &update), 204);
    }

    let editors = ["a", "b", "c", "a", "small"].map(open);
    assert!(editors.iter().all(|(result, _)| result.is_ok()));
    assert_eq!(open("d").0, Err(1013));
    drop(editors);
    assert!((0..1_000).any(|_| open("d").0.is_ok()));
}
