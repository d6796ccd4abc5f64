//! JSON that JavaScript writes and `serde_json` does not parse: it is readable, and stays as it was written.

use holdfast_crdt::{Any, Content, Document, Marks, StateVector, Wins, put_buffer};
use serde_json::{Value, json};

const JSON: u8 = 2;
const TEXT: u8 = 4;
const EMBED: u8 = 5;
const MARK: u8 = 6;

/// Appends one unit to the root type `text`. Each is by a new client, so they lie in the order of the calls.
fn append(document: &mut Document, kind: u8, strings: &[&str]) {
    let client = document.state_vector().0.len() as u8;
    let mut update = vec![1, 1, client, 0, kind, 1];
    put_buffer(&mut update, b"text");
    if kind == JSON {
        update.push(1);
    }
    for string in strings {
        put_buffer(&mut update, string.as_bytes());
    }
    update.push(0);
    document.apply(&update).expect("a valid update");
}

fn nested(levels: usize, innermost: &str) -> String {
    format!("{}{innermost}{}", "[".repeat(levels), "]".repeat(levels))
}

#[test]
fn embeds_marks_and_legacy_values_are_readable() {
    let truncated: Value = serde_json::from_str(&nested(101, "null")).unwrap();
    let reserved = "$serde_json::private::RawValue";
    let cases = [
        (
            r#"{"alt":"Party \ud83c"}"#,
            json!({"alt": "Party \u{fffd}"}),
        ),
        (
            r#"{"\uDF89":"\ud83c\ud83c\udf89\n"}"#,
            json!({"\u{fffd}": "\u{fffd}🎉\n"}),
        ),
        (r#""\\ud83c\\\ud83cé""#, json!("\\ud83c\\\u{fffd}é")),
        (" [1, -1e999]", json!([1, {"$number": "-inf"}])),
        (&nested(10_000, "1"), truncated),
        (&format!(r#"{{"{reserved}":1}}"#), json!({reserved: 1})),
    ];
    for (text, expected) in cases {
        let mut document = Document::default();
        append(&mut document, MARK, &["comment", text]);
        append(&mut document, EMBED, &[text]);
        append(&mut document, JSON, &[text]);

        let Some(Content::Text(spans)) = document.read(&"text".into(), None) else {
            panic!("not a text");
        };
        assert_eq!(spans.len(), 2);
        for span in spans {
            assert_eq!(span.content, Content::Value(Any::from(&expected)));
            assert_eq!(span.marks["comment"], expected);
        }
    }
}

#[test]
fn a_mark_continues_unchanged_after_an_insertion() {
    let cut = r#""Party \ud83c""#;
    let mut document = Document::default();
    append(&mut document, MARK, &["comment", cut]);
    append(&mut document, TEXT, &["hello"]);

    let mut edit = document.edit(9);
    edit.write_marked(&"text".into(), 2, "!", &Marks::new())
        .unwrap();
    edit.finish();

    let state = document.encode(&StateVector::default());
    assert_eq!(String::from_utf8_lossy(&state).matches(cut).count(), 2);
}

#[test]
fn set_elements_and_tree_nodes_with_a_lone_surrogate_are_read_and_changed() {
    let shown = "a\u{fffd}";
    let mut document = Document::default();
    let mut edit = document.edit(1);
    edit.set(&"$sets".into(), r#"["tags","a\ud83c",1]"#, &true.into())
        .unwrap();
    edit.set(&"$trees".into(), r#"["tasks","a\ud83c"]"#, &"old".into())
        .unwrap();
    edit.finish();
    assert_eq!(document.shared("$sets"), Some(json!({"tags": [shown]})));
    assert_eq!(document.tree("tasks")[0].id, shown);

    let mut edit = document.edit(2);
    edit.remove("tags", &shown.into(), Wins::Addition);
    edit.label("tasks", shown, &"new".into()).unwrap();
    assert_eq!(edit.document().tree("tasks")[0].value, "new");
    edit.prune("tasks", shown).unwrap();
    edit.finish();
    assert_eq!(document.shared("$sets"), Some(json!({})));
    assert_eq!(document.tree("tasks"), []);
}
