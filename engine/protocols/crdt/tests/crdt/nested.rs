//! Nodes as JSON, and restores.

use holdfast_crdt::{Any, Content, Document, Edit, StateVector, TypeRef};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use serde_json::{Value, json};

const ROOTS: [&str; 2] = ["list", "map"];

fn below(rng: &mut ChaCha8Rng, bound: u32) -> u32 {
    rng.next_u32() % bound
}

fn random_text(rng: &mut ChaCha8Rng, tag: &str, depth: u32) -> Value {
    let spans = (0..below(rng, 4)).map(|index| {
        let insert = match below(rng, 6) {
            0 => json!({"image": "a.png"}),
            1 => json!({"$yjs": "value", "value": "not text"}),
            2 if depth > 0 => random_text(rng, "xml_text", depth - 1),
            _ => json!("a <b> 🙂"),
        };
        json!({"insert": insert, "attributes": {"size": index}})
    });
    json!({"$yjs": tag, "delta": Vec::from_iter(spans)})
}

fn random_xml(rng: &mut ChaCha8Rng, depth: u32) -> Value {
    if depth == 0 || below(rng, 2) == 0 {
        return random_text(rng, "xml_text", depth);
    }
    let children = Vec::from_iter((0..below(rng, 3)).map(|_| random_xml(rng, depth - 1)));
    json!({"$yjs": "element", "name": "bulletList", "members": {"start": null}, "children": children})
}

fn random_node(rng: &mut ChaCha8Rng, depth: u32) -> Value {
    match below(rng, if depth == 0 { 2 } else { 6 }) {
        0 => json!(below(rng, 100)),
        1 => json!({"$yjs": "value", "value": {"$yjs": "map"}}),
        2 => {
            json!({"$yjs": "map", "members": {"a": random_node(rng, depth - 1), "b": random_node(rng, depth - 1)}})
        }
        3 => {
            json!({"$yjs": "array", "children": [random_node(rng, depth - 1), "x", random_node(rng, depth - 1)]})
        }
        4 => random_text(rng, "text", depth),
        _ => random_xml(rng, depth),
    }
}

/// Removes the ids from a node, and collects them with their shapes.
fn take_ids(node: &mut Value, ids: &mut Vec<(TypeRef, String)>) {
    if let Some(id) = node.as_object_mut().and_then(|fields| fields.remove("id")) {
        ids.push((
            TypeRef::parse_id(id.as_str().unwrap()).unwrap(),
            node["$yjs"].as_str().unwrap().to_owned(),
        ));
    }
    match node {
        Value::Object(fields) => fields.values_mut().for_each(|value| take_ids(value, ids)),
        Value::Array(values) => values.iter_mut().for_each(|value| take_ids(value, ids)),
        _ => {}
    }
}

/// Returns the content without ids, and all types.
fn content(document: &Document) -> (Value, Vec<(TypeRef, String)>) {
    let mut types = vec![
        ("list".into(), "array".to_owned()),
        ("map".into(), "map".to_owned()),
    ];
    let mut content = json!(ROOTS.map(|root| document.node(root)));
    take_ids(&mut content, &mut types);
    (content, types)
}

fn change_randomly(edit: &mut Edit<'_>, rng: &mut ChaCha8Rng) {
    let (_, types) = content(edit.document());
    let (type_ref, shape) = &types[below(rng, types.len() as u32) as usize];
    let length = edit.document().length(type_ref);
    let at = below(rng, length + 1);
    let key = ["a", "b"][below(rng, 2) as usize];
    match (shape.as_str(), below(rng, 4)) {
        ("map", 0) => edit.unset(type_ref, key).unwrap(),
        ("map", _) => edit.set_node(type_ref, key, &random_node(rng, 2)).unwrap(),
        (_, 0) => edit
            .delete(type_ref, at, below(rng, length - at + 1))
            .unwrap(),
        ("text" | "xml_text", 1) => edit
            .mark(type_ref, at, length - at, "bold", &json!(true))
            .unwrap(),
        ("text" | "xml_text", _) => edit.write(type_ref, at, "new").unwrap(),
        _ => edit.push_node(type_ref, at, &random_xml(rng, 2)).unwrap(),
    }
}

fn reloaded(document: &Document) -> Document {
    let mut copy = Document::default();
    copy.apply(&document.encode(&StateVector::default()))
        .unwrap();
    copy
}

#[test]
fn a_node_reads_back_as_it_was_written() {
    for seed in 0..300 {
        let node = random_node(&mut ChaCha8Rng::seed_from_u64(seed), 3);
        let mut document = Document::default();
        let mut edit = document.edit(1);
        edit.set_node(&"map".into(), "key", &node).unwrap();
        edit.finish();

        assert_eq!(
            content(&reloaded(&document)).0[1]["members"]["key"],
            node,
            "seed {seed}"
        );
    }
}

#[test]
fn a_restore_returns_every_replica_to_the_earlier_content() {
    for seed in 0..200 {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut document = Document::default();
        let mut versions = Vec::new();
        for author in 1..6 {
            let mut edit = document.edit(author);
            (0..6).for_each(|_| change_randomly(&mut edit, rng));
            edit.finish();
            versions.push(reloaded(&document));

            let version = &versions[below(rng, versions.len() as u32) as usize];
            let mut replica = reloaded(&document);
            let mut edit = document.edit(100);
            edit.restore_from(version);
            if let Some(update) = edit.finish() {
                assert_eq!(replica.contains(&update), Ok(false), "seed {seed}");
                replica.apply(&update).unwrap();
                assert_eq!(replica.contains(&update), Ok(true), "seed {seed}");
            }
            assert_eq!(content(&document).0, content(version).0, "seed {seed}");
            assert_eq!(content(&replica).0, content(version).0, "seed {seed}");
        }
    }
}

#[test]
fn invalid_nodes_change_nothing() {
    let mut document = Document::default();
    let mut edit = document.edit(1);
    for (node, message) in [
        (json!({"$yjs": "element"}), "with a `name`"),
        (
            json!({"$yjs": "map", "children": []}),
            "unknown field `children`",
        ),
        (
            json!({"$yjs": "element", "name": "p", "children": ["text"]}),
            "children of XML",
        ),
        (
            json!({"$yjs": "array", "children": [{"$yjs": "text", "delta": [{"retain": 1}]}]}),
            "unknown field `retain`",
        ),
    ] {
        let error = edit.push_node(&"list".into(), 0, &node).unwrap_err();
        assert!(error.to_string().contains(message), "{error}");
    }
    assert_eq!(edit.finish(), None);
}

#[test]
fn nested_texts_are_serialized_and_typed_markup_is_escaped() {
    let item = json!({"$yjs": "xml_text", "delta": [{"insert": "<b>milk</b>", "attributes": {"link": {"href": "\"&"}}}]});
    let list = json!({"$yjs": "xml_text", "delta": [{"insert": "buy "}, {"insert": item}]});
    let mut document = Document::default();
    let mut edit = document.edit(1);
    edit.push_node(&"root".into(), 0, &list).unwrap();
    assert!(
        edit.push_node(&"root".into(), 0, &Any::Null.to_json())
            .is_err()
    );
    edit.finish();

    let expected = r#"buy <link href="&quot;&amp;">&lt;b&gt;milk&lt;/b&gt;</link>"#;
    assert_eq!(
        document.read_escaped("root"),
        Some(Content::Xml(expected.to_owned()))
    );
}
