//! Content at the edges of what readers handle: markup characters, deep nesting, JavaScript's strings and numbers, and
//! a full buffer of pending updates.

use crate::{
    editor::{Checked, expect, expect_json, to_json},
    foreign::{string, varint},
    views,
};
use holdfast_crdt::{Any, ApplyError, Content, Document, MAX_DEPTH, Shape, TypeRef};
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};

const PROPERTY: &str = "read-back";
const ROOT: &str = "r";
const MAX_PENDING_BYTES: usize = 8 << 20;

/// Returns the update in which client 1 inserts its first run into the root.
fn first_run(kind: u8, content: &[u8]) -> Vec<u8> {
    [&[1, 1, 1, 0, kind, 1][..], &string(ROOT), content, &[0]].concat()
}

fn load(updates: &[Vec<u8>]) -> (Document, Result<(), ApplyError>) {
    let mut document = Document::default();
    let result = updates.iter().try_for_each(|update| document.apply(update));
    (document, result)
}

/// Checks that XML is serialized as Yjs does, and that its escaped form has no markup from its text.
fn check_xml(rng: &mut SeededRng) -> Checked {
    let spellings = [
        ["x", "x", "x"],
        ["<", "&lt;", "&lt;"],
        [">", "&gt;", "&gt;"],
        ["&", "&amp;", "&amp;"],
        ["\"", "\"", "&quot;"],
    ];
    let [name, key, value, mark, text] = [(); 5].map(|()| *rng.pick(&spellings));
    let span = json!({"$yjs": "xml_text", "delta": [{"insert": text[0], "attributes": {mark[0]: {key[0]: value[0]}}}]});
    let plain = json!({"$yjs": "text", "delta": [{"insert": text[0]}]});
    let node = json!({"$yjs": "element", "name": name[0], "members": {key[0]: value[0], "y": 1, "z": plain}, "children": [span]});
    let expected = [(0, 0), (1, 2)].map(|(form, quoted)| {
        let name = name[form];
        let mark = mark[form];
        let attribute = format!("{}=\"{}\"", key[form], value[quoted]);
        let content = format!("<{mark} {attribute}>{}</{mark}>", text[form]);
        Some(Content::Xml(format!(
            "<{name} {attribute} y=\"1\" z=\"{}\">{content}</{name}>",
            text[quoted]
        )))
    });

    let mut document = Document::default();
    let type_ref = TypeRef::from(ROOT);
    let mut edit = document.edit(1);
    expect(
        "refusal",
        "the result of inserting XML",
        &Ok(()),
        &edit.push_node(&type_ref, 0, &node),
    )?;
    drop(edit.finish());
    expect(
        PROPERTY,
        "XML, plain and escaped",
        &expected,
        &[document.read(&type_ref, None), document.read_escaped(ROOT)],
    )?;

    // A root that begins with XML may be an array of types, but editors cannot read a plain value in a fragment.
    let mut edit = document.edit(1);
    let accepted = [json!(1), plain].map(|node| edit.push_node(&type_ref, 1, &node).is_ok());
    expect(
        "refusal",
        "whether a value and a text are accepted after XML",
        &[false, true],
        &accepted,
    )
}

/// Checks that types are read to the maximum depth, and no further.
fn check_depth(rng: &mut SeededRng) -> Checked {
    let depth = MAX_DEPTH - 1 + rng.range(0, 4) as usize;
    let shape = *rng.pick(&[Shape::Array, Shape::Map, Shape::XmlElement("p")]);
    let mut document = Document::default();
    let root = TypeRef::from(ROOT);
    let mut edit = document.edit(1);
    let innermost = (0..depth).try_fold(root.clone(), |type_ref, _| match shape {
        Shape::Map => edit.set_type(&type_ref, "k", shape),
        _ => edit.push_type(&type_ref, 0, shape),
    });
    drop(edit.finish());
    expect(
        "refusal",
        "the error of nesting types",
        &None,
        &innermost.err(),
    )?;

    let mut json = Vec::new();
    document.write_json(ROOT, &mut json, |_, out| out.extend(b"null"));
    let count = |text: String, pattern: &str| text.matches(pattern).count();
    let read = format!("{:?}", document.read(&root, None));
    let levels = depth.min(MAX_DEPTH) + 1;
    let got = match shape {
        Shape::Array => [
            count(read, "Array"),
            count(String::from_utf8_lossy(&json).into(), "["),
        ],
        Shape::Map => [
            count(read, "Map"),
            count(String::from_utf8_lossy(&json).into(), "{"),
        ],
        _ => [count(read.clone(), "<p>") + 1, count(read, "</p>") + 1],
    };
    expect(PROPERTY, "the levels of a deep type", &[levels; 2], &got)?;
    expect(
        PROPERTY,
        "the levels of a deep node",
        &levels,
        &count(json!(document.node(ROOT)).to_string(), "$yjs"),
    )
}

/// Checks JSON that JavaScript accepts: lone surrogates become U+FFFD, and numbers that are too large become infinite.
fn check_embed(rng: &mut SeededRng) -> Checked {
    let units = Vec::<u16>::from_iter(
        (0..rng.range(0, 6))
            .map(|_| *rng.pick(&[0x5c, 0x75, 0xd7ff, 0xd800, 0xdbff, 0xdc00, 0xdfff, 0xe000])),
    );
    let escape = |unit: &u16| match unit {
        0x5c => "\\\\ud800".to_owned(),
        _ => format!("\\u{unit:04x}"),
    };
    let text = String::from_utf16_lossy(&units).replace('\\', "\\ud800");
    let (digits, number) = *rng.pick(&[
        ("2", 2.0),
        ("1e999", f64::INFINITY),
        ("-1e999", f64::NEG_INFINITY),
    ]);
    let json = format!(
        "[\"{}\",{{\"n\":{digits}}}]",
        String::from_iter(units.iter().map(escape))
    );
    let expected = Any::Array(vec![
        Any::Text(text),
        Any::Object(vec![("n".into(), Any::Number(number))]),
    ]);

    let (document, result) = load(&[first_run(5, &string(&json))]);
    let got = document.read(&ROOT.into(), Some(Shape::Array));
    expect(
        PROPERTY,
        "an embed of a Yjs client",
        &(Ok(()), Some(Content::Array(vec![Content::Value(expected)]))),
        &(result, got),
    )?;
    views::check_json(&document)
}

/// Checks that a deletion that splits a surrogate pair leaves U+FFFD, as in Yjs.
fn check_surrogates(rng: &mut SeededRng) -> Checked {
    let text = String::from_iter((0..rng.range(1, 6)).map(|_| *rng.pick(&['a', 'ö', '🙂', '🙂'])));
    let units = Vec::from_iter(text.encode_utf16());
    let start = rng.range(0, units.len() as u64) as usize;
    let end = rng.range(start as u64, units.len() as u64) as usize + 1;
    let expected =
        String::from_utf16_lossy(&units[..start]) + &String::from_utf16_lossy(&units[end..]);
    let (document, result) = load(&[
        first_run(4, &string(&text)),
        vec![0, 1, 1, 1, start as u8, (end - start) as u8],
    ]);
    document.check();
    expect(
        PROPERTY,
        "a text after a deletion by a Yjs client",
        &(Ok(()), expected),
        &(result, document.text(&ROOT.into())),
    )
}

/// Checks that a number is encoded as lib0 does, and that an integer beyond 53 bits keeps its value.
fn check_number(rng: &mut SeededRng) -> Checked {
    let integer: i64 =
        (1_i64 << *rng.pick(&[6_u32, 13, 24, 31, 31, 40, 53])) + rng.range(0, 3) as i64 - 1;
    let (signed, sign) = *rng.pick(&[(integer, 0), (-integer, 64)]);
    let content = match integer {
        0..64 => vec![125, sign | integer as u8],
        64..0x8000_0000 => [
            vec![125, 128 | sign | (integer % 64) as u8],
            varint(integer as u64 / 64),
        ]
        .concat(),
        0x20_0000_0000_0000.. => [&[122][..], &signed.to_be_bytes()].concat(),
        _ if integer.count_ones() == 1 => [&[124][..], &(signed as f32).to_be_bytes()].concat(),
        _ => [&[123][..], &(signed as f64).to_be_bytes()].concat(),
    };
    let mut document = Document::default();
    let mut edit = document.edit(1);
    let result = edit.push(&ROOT.into(), 0, &[Any::from(&json!(signed))]);
    let expected = first_run(8, &[vec![1], content].concat());
    expect(
        PROPERTY,
        &format!("the update that inserts {signed}"),
        &(Ok(()), Some(expected)),
        &(result, edit.finish()),
    )?;

    // Only an object with a single member stands for a value that JSON lacks.
    let object: Value =
        json!({*rng.pick(&["$bigint", "$number"]): integer.to_string(), "other": null});
    expect_json(
        PROPERTY,
        "a converted object",
        &object,
        &Any::from(&object).to_json(),
    )
}

/// Checks that updates with missing dependencies are kept up to the limit, and rejected beyond it.
fn check_pending(rng: &mut SeededRng) -> Checked {
    let orphan = |client: u8, bytes: usize| {
        [
            vec![1, 1, client, 0, 128 | 3, 9, 0],
            varint(bytes as u64),
            vec![0; bytes + 1],
        ]
        .concat()
    };
    let first = orphan(1, rng.range(1, 100) as usize);
    let total = MAX_PENDING_BYTES + rng.range(0, 2) as usize;
    // The second update has 12 bytes besides its content.
    let second = orphan(2, total - first.len() - 12);
    let (document, result) = load(&[first, second]);
    let expected = if total > MAX_PENDING_BYTES {
        (Err(ApplyError::TooMuchWaits), 1)
    } else {
        (Ok(()), 2)
    };
    expect(
        "refusal",
        "the result of filling the buffer, and the pending updates",
        &expected,
        &(result, document.waiting().count()),
    )
}

/// Checks that an embedded string is not merged with the text around it.
fn check_embedded_string() -> Checked {
    let mut document = Document::default();
    let type_ref = TypeRef::from(ROOT);
    let mut edit = document.edit(1);
    let result = edit.write(&type_ref, 0, "ac");
    let result = result.and_then(|()| edit.embed(&type_ref, 1, &json!("b")));
    drop(edit.finish());
    expect("refusal", "the result of embedding", &Ok(()), &result)?;
    let got = document
        .read(&type_ref, None)
        .map(|content| to_json(&content));
    let expected = json!({"$text": [["a", {}], ["b", {}], ["c", {}]]});
    expect_json(PROPERTY, "an embedded string", &expected, &json!(got))
}

pub(crate) fn check(rng: &mut SeededRng) -> Checked {
    check_xml(rng)?;
    check_embed(rng)?;
    check_embedded_string()?;
    check_surrogates(rng)?;
    check_number(rng)?;
    match rng.range(0, 24) {
        0 => check_pending(rng),
        1..7 => check_depth(rng),
        _ => Ok(()),
    }
}
