//! Content at the edges of what readers handle: markup characters, deep nesting, JavaScript's strings and numbers, and
//! a full buffer of pending updates.

use crate::foreign::{string, varint};
use holdfast_crdt::{Any, ApplyError, Content, Document, MAX_DEPTH, Shape, TypeRef};
use serde_json::json;

const ROOT: &str = "r";

/// Returns the update in which client 1 inserts its first run into the root.
fn first_run(kind: u8, content: &[u8]) -> Vec<u8> {
    [&[1, 1, 1, 0, kind, 1][..], &string(ROOT), content, &[0]].concat()
}

fn streamed_json(document: &Document) -> String {
    let mut json = Vec::new();
    document.write_json(ROOT, &mut json, |_, out| out.extend(b"null"));
    String::from_utf8(json).unwrap()
}

#[test]
fn xml_is_serialized_as_by_yjs_and_its_escaped_form_has_no_markup_from_text() {
    let raw = "<>&\"";
    let span =
        json!({"$yjs": "xml_text", "delta": [{"insert": raw, "attributes": {raw: {raw: raw}}}]});
    let plain = json!({"$yjs": "text", "delta": [{"insert": raw}]});
    let members = json!({raw: raw, "y": 1, "z": plain});
    let node = json!({"$yjs": "element", "name": raw, "members": members, "children": [span]});
    let xml = |text: &str, value: &str| {
        let content = format!("<{text} {text}=\"{value}\">{text}</{text}>");
        Some(Content::Xml(format!(
            "<{text} {text}=\"{value}\" y=\"1\" z=\"{value}\">{content}</{text}>"
        )))
    };

    let mut document = Document::default();
    let mut edit = document.edit(1);
    edit.push_node(&ROOT.into(), 0, &node).unwrap();
    assert_eq!(edit.document().read(&ROOT.into(), None), xml(raw, raw));
    let escaped = xml("&lt;&gt;&amp;\"", "&lt;&gt;&amp;&quot;");
    assert_eq!(edit.document().read_escaped(ROOT), escaped);

    // A root that begins with XML may be an array of types.
    edit.push_node(&ROOT.into(), 1, &plain).unwrap();
}

#[test]
fn types_are_read_to_the_maximum_depth_and_no_further() {
    for depth in MAX_DEPTH - 1..MAX_DEPTH + 3 {
        for shape in [Shape::Array, Shape::Map, Shape::XmlElement("p")] {
            let mut document = Document::default();
            let root = TypeRef::from(ROOT);
            let mut edit = document.edit(1);
            let innermost = (0..depth).try_fold(root.clone(), |type_ref, _| match shape {
                Shape::Map => edit.set_type(&type_ref, "k", shape),
                _ => edit.push_type(&type_ref, 0, shape),
            });
            innermost.unwrap();
            edit.finish();

            let count = |text: &str, pattern: &str| text.matches(pattern).count();
            let read = format!("{:?}", document.read(&root, None));
            let json = streamed_json(&document);
            let counts = match shape {
                Shape::Array => [count(&read, "Array"), count(&json, "[")],
                Shape::Map => [count(&read, "Map"), count(&json, "{")],
                _ => [count(&read, "<p>") + 1, count(&read, "</p>") + 1],
            };
            let levels = depth.min(MAX_DEPTH) + 1;
            assert_eq!(counts, [levels; 2], "{shape:?} at {depth}");
            let node = json!(document.node(ROOT)).to_string();
            assert_eq!(count(&node, "$yjs"), levels, "{shape:?} at {depth}");
        }
    }
}

#[test]
fn every_lone_surrogate_of_an_embed_is_replaced() {
    let edges = [0xd7ff, 0xd800, 0xdbff, 0xdc00, 0xdfff, 0xe000];
    for units in edges
        .into_iter()
        .flat_map(|first| edges.map(|second| [first, second]))
    {
        let json = format!("[\"\\u{:04x}\\u{:04x}\", 1e999]", units[0], units[1]);
        let mut document = Document::default();
        document.apply(&first_run(5, &string(&json))).unwrap();

        let text = Any::Text(String::from_utf16_lossy(&units));
        let value = Content::Value(Any::Array(vec![text, Any::Number(f64::INFINITY)]));
        let content = document.read(&ROOT.into(), Some(Shape::Array));
        assert_eq!(content, Some(Content::Array(vec![value])), "{json}");
    }
}

#[test]
fn a_deletion_that_splits_a_surrogate_pair_leaves_a_replacement_character() {
    let text = "🙂a🙂🙂ö";
    let units = Vec::from_iter(text.encode_utf16());
    for start in 0..units.len() {
        for end in start + 1..=units.len() {
            let mut document = Document::default();
            document.apply(&first_run(4, &string(text))).unwrap();
            let deletion = [0, 1, 1, 1, start as u8, (end - start) as u8];
            document.apply(&deletion).unwrap();
            document.check();

            let expected = [&units[..start], &units[end..]].map(String::from_utf16_lossy);
            assert_eq!(document.text(&ROOT.into()), expected.concat());
        }
    }
}

#[test]
fn numbers_are_encoded_as_by_lib0_and_large_integers_keep_their_value() {
    let powers = [6, 13, 24, 31, 40, 53].map(|bits| 1_i64 << bits);
    for integer in powers.into_iter().flat_map(|power| power - 1..=power + 1) {
        for (signed, sign) in [(integer, 0), (-integer, 64)] {
            let content = match integer {
                0..64 => vec![125, sign | integer as u8],
                64..0x8000_0000 => [
                    vec![125, 128 | sign | (integer % 64) as u8],
                    varint(integer as u64 / 64),
                ]
                .concat(),
                0x20_0000_0000_0000.. => [&[122][..], &signed.to_be_bytes()].concat(),
                _ if integer.count_ones() == 1 => {
                    [&[124][..], &(signed as f32).to_be_bytes()].concat()
                }
                _ => [&[123][..], &(signed as f64).to_be_bytes()].concat(),
            };
            let mut document = Document::default();
            let mut edit = document.edit(1);
            edit.push(&ROOT.into(), 0, &[Any::from(&json!(signed))])
                .unwrap();
            let expected = first_run(8, &[vec![1], content].concat());
            assert_eq!(edit.finish(), Some(expected), "{signed}");
        }
    }
}

#[test]
fn only_an_object_with_a_single_member_stands_for_a_special_number() {
    for tag in ["$bigint", "$number"] {
        let object = json!({tag: "64", "other": null});
        assert_eq!(Any::from(&object).to_json(), object);
    }
}

#[test]
fn pending_updates_are_buffered_up_to_the_limit() {
    let orphan = |client: u8, bytes: usize| {
        let head = vec![1, 1, client, 0, 128 | 3, 9, 0];
        [head, varint(bytes as u64), vec![0; bytes + 1]].concat()
    };
    for (excess, expected, pending) in [(0, Ok(()), 2), (1, Err(ApplyError::TooMuchWaits), 1)] {
        let mut document = Document::default();
        let first = orphan(1, 50);
        document.apply(&first).unwrap();
        // The second update has 12 bytes besides its content.
        let second = orphan(2, (8 << 20) + excess - first.len() - 12);
        assert_eq!(document.apply(&second), expected);
        assert_eq!(document.waiting().count(), pending);
    }
}

#[test]
fn an_embedded_string_is_not_merged_with_the_text_around_it() {
    let mut document = Document::default();
    let mut edit = document.edit(1);
    edit.write(&ROOT.into(), 0, "ac").unwrap();
    edit.embed(&ROOT.into(), 1, &json!("b")).unwrap();
    edit.finish();

    let Some(Content::Text(spans)) = document.read(&ROOT.into(), None) else {
        panic!("not a text");
    };
    let expected = ["a", "b", "c"].map(|text| Content::Value(text.into()));
    assert_eq!(
        Vec::from_iter(spans.into_iter().map(|span| span.content)),
        expected
    );
}
