//! A Yjs client that writes its own updates: kinds of content that the engine never creates, in overlapping parts with
//! gaps, as merged updates have them.

use crate::editor::{Checked, expect};
use holdfast_crdt::{Any, Content, Document, Shape, StateVector, TypeRef};
use holdfast_sim::{check::Violation, draw::SeededRng};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

const PROPERTY: &str = "foreign-content";
const CLIENT: u64 = 300;
const ROOT: &str = "array";
const PARTS: usize = 6;

const COLLECTED: u8 = 0;
const DELETED: u8 = 1;
const JSON: u8 = 2;
const BINARY: u8 = 3;
const TYPE: u8 = 7;
const ANY: u8 = 8;
const SUBDOCUMENT: u8 = 9;
const SKIP: u8 = 10;

/// An element that the client appended to its array.
struct Element {
    kind: u8,
    bytes: Vec<u8>,
    /// The decoded value, or `None` if the element is sent as a tombstone.
    content: Option<Content>,
}

pub(crate) fn varint(number: u64) -> Vec<u8> {
    match number {
        0..128 => vec![number as u8],
        _ => [vec![number as u8 | 128], varint(number >> 7)].concat(),
    }
}

pub(crate) fn string(text: &str) -> Vec<u8> {
    [&varint(text.len() as u64), text.as_bytes()].concat()
}

/// Draws a value with its lib0 encoding.
fn draw_any(rng: &mut SeededRng) -> (Vec<u8>, Any) {
    let tagged = |tag: u8, bytes: &[u8]| [&[tag], bytes].concat();
    let integer = rng.magnitude(64, 1 << 53);
    match rng.range(0, 11) {
        0 => (vec![127], Any::Undefined),
        1 => (vec![126], Any::Null),
        2 => {
            let (sign, bit) = *rng.pick(&[(1.0, 0), (-1.0, 64)]);
            let head = vec![125, 128 | bit | (integer % 64) as u8];
            (
                [head, varint(integer / 64)].concat(),
                Any::Number(sign * integer as f64),
            )
        }
        3 => (
            tagged(124, &(integer as f32).to_be_bytes()),
            Any::Number((integer as f32).into()),
        ),
        4 => (
            tagged(123, &(integer as f64 / 3.0).to_be_bytes()),
            Any::Number(integer as f64 / 3.0),
        ),
        5 => (
            tagged(122, &integer.to_be_bytes()),
            Any::BigInt(integer as i64),
        ),
        6 => (vec![121 - (integer % 2) as u8], Any::Bool(integer % 2 == 1)),
        7 => (tagged(119, &string("é")), Any::Text("é".into())),
        8 => (vec![116, 1, integer as u8], Any::Bytes(vec![integer as u8])),
        9 => {
            let (bytes, any) = draw_any(rng);
            (
                [vec![117, 2, 126], bytes].concat(),
                Any::Array(vec![Any::Null, any]),
            )
        }
        _ => {
            let (bytes, any) = draw_any(rng);
            (
                [vec![118, 1], string("k"), bytes].concat(),
                Any::Object(vec![("k".into(), any)]),
            )
        }
    }
}

fn draw_element(kind: u8, rng: &mut SeededRng) -> Element {
    let number = rng.range(0, 200);
    let (bytes, content) = match kind {
        JSON => {
            let any = Any::Array(vec![Any::Number(number as f64)]);
            (
                string(&json!([number]).to_string()),
                Some(Content::Value(any)),
            )
        }
        BINARY => (
            vec![1, number as u8],
            Some(Content::Value(Any::Bytes(vec![number as u8]))),
        ),
        TYPE => {
            let empty = [
                Content::Array(Vec::new()),
                Content::Map(BTreeMap::new()),
                Content::Text(Vec::new()),
            ];
            (
                vec![(number % 3) as u8],
                Some(empty[number as usize % 3].clone()),
            )
        }
        ANY => {
            let (bytes, any) = draw_any(rng);
            (bytes, Some(Content::Value(any)))
        }
        SUBDOCUMENT => {
            let guid = number.to_string();
            let (bytes, options) = draw_any(rng);
            (
                [string(&guid), bytes].concat(),
                Some(Content::Document { guid, options }),
            )
        }
        _ => (Vec::new(), None),
    };
    Element {
        kind,
        bytes,
        content,
    }
}

/// Encodes the elements whose clocks are in `sent`, which is sorted, and the deletion of some ranges.
fn encode(elements: &[Element], sent: &[usize], deletions: &[(usize, usize)]) -> Vec<u8> {
    let is_countable = |kind| [COLLECTED, DELETED, JSON, ANY].contains(&kind);
    let continues = |a: &usize, b: &usize| {
        a + 1 == *b && elements[*a].kind == elements[*b].kind && is_countable(elements[*a].kind)
    };
    let mut runs = Vec::new();
    let mut next = sent.first().copied().unwrap_or(0);
    for clocks in sent.chunk_by(continues) {
        let first = clocks[0];
        let kind = elements[clocks[0]].kind;
        if first > next {
            runs.push(vec![SKIP, (first - next) as u8]);
        }
        next = first + clocks.len();
        let mut run = match elements[..first]
            .iter()
            .rposition(|element| element.kind != COLLECTED)
        {
            _ if kind == COLLECTED => vec![kind],
            Some(origin) => [vec![kind | 128], varint(CLIENT), varint(origin as u64)].concat(),
            None => [vec![kind, 1], string(ROOT)].concat(),
        };
        run.extend(is_countable(kind).then_some(clocks.len() as u8));
        run.extend(clocks.iter().flat_map(|clock| &elements[*clock].bytes));
        runs.push(run);
    }
    let mut update = match sent.first() {
        Some(first) => [
            vec![1, runs.len() as u8],
            varint(CLIENT),
            vec![*first as u8],
            runs.concat(),
        ]
        .concat(),
        None => vec![0],
    };
    update.extend([vec![1], varint(CLIENT), vec![deletions.len() as u8]].concat());
    update.extend(
        deletions
            .iter()
            .flat_map(|(clock, length)| [*clock as u8, *length as u8]),
    );
    update
}

/// Compares a document with the elements that precede the first missing one.
fn compare(document: &Document, known: &[Element], deleted: &BTreeSet<usize>) -> Checked {
    let live = known
        .iter()
        .enumerate()
        .filter(|(clock, _)| !deleted.contains(clock));
    let live = Vec::from_iter(live.filter_map(|(_, element)| element.content.clone()));
    expect(
        PROPERTY,
        "the inserted units of a Yjs client",
        &(known.len() as u64),
        &document.edits().0,
    )?;
    expect(
        PROPERTY,
        "the deleted units of a Yjs client",
        &((known.len() - live.len()) as u64),
        &document.edits().1,
    )?;
    let got = document.read(&TypeRef::from(ROOT), Some(Shape::Array));
    expect(
        PROPERTY,
        "the array of a Yjs client",
        &Some(Content::Array(live)),
        &got,
    )
}

fn check_reload(document: &Document, elements: &[Element], deleted: &BTreeSet<usize>) -> Checked {
    let mut loaded = Document::default();
    let applied = loaded.apply(&document.encode(&StateVector::default()));
    expect(
        "refusal",
        "the result of loading the content of a Yjs client",
        &Ok(()),
        &applied,
    )?;
    compare(&loaded, elements, deleted)
}

fn draw_elements(rng: &mut SeededRng) -> Vec<Element> {
    let mut elements = Vec::new();
    for _ in 0..rng.range(2, 9) {
        let kind = *rng.pick(&[
            COLLECTED,
            DELETED,
            JSON,
            BINARY,
            TYPE,
            ANY,
            ANY,
            SUBDOCUMENT,
        ]);
        elements.extend((0..rng.range(1, 5)).map(|_| draw_element(kind, rng)));
    }
    elements
}

/// Returns the updates that the client sent.
pub(crate) fn check(rng: &mut SeededRng) -> Result<Vec<Vec<u8>>, Violation> {
    let elements = draw_elements(rng);
    let count = elements.len();
    let draw_range = |rng: &mut SeededRng, longest: usize| {
        let start = rng.range(0, count as u64) as usize;
        (
            start,
            1 + rng.range(0, longest.min(count - start) as u64) as usize,
        )
    };

    let mut document = Document::default();
    let mut received = BTreeSet::new();
    let mut deleted = BTreeSet::new();
    let mut updates = Vec::new();
    for part in 1..=PARTS {
        let ranges = [(); 2].map(|()| draw_range(rng, count));
        let is_sent = |clock: &usize| {
            ranges
                .iter()
                .any(|(start, length)| (*start..start + length).contains(clock))
        };
        let sent = Vec::from_iter(
            (0..count)
                .filter(|clock| is_sent(clock) || (part == PARTS && !received.contains(clock))),
        );
        let deletions = Vec::from_iter(
            (0..rng.range(0, 3))
                .map(|_| draw_range(rng, 3))
                .filter(|_| part.is_multiple_of(2)),
        );
        let update = encode(&elements, &sent, &deletions);
        expect(
            "refusal",
            "the result of applying an update of a Yjs client",
            &Ok(()),
            &document.apply(&update),
        )?;
        received.extend(sent);
        deleted.extend(
            deletions
                .iter()
                .flat_map(|(start, length)| *start..start + length),
        );
        updates.push(update);

        let known = (0..count)
            .take_while(|clock| received.contains(clock))
            .count();
        document.check();
        compare(&document, &elements[..known], &deleted)?;
    }

    check_reload(&document, &elements, &deleted)?;
    let is_settled = document.waiting().count() == 0
        && updates
            .iter()
            .all(|update| document.contains(update) == Ok(true));
    expect(
        PROPERTY,
        "whether every update of a Yjs client has been applied",
        &true,
        &is_settled,
    )?;
    Ok(updates)
}
