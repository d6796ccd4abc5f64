//! A Yjs client that writes its own updates: kinds of content that the engine never creates, in overlapping parts with
//! gaps, as merged updates have them.

use crate::random::Random;
use holdfast_crdt::{Any, Content, Document, Shape, StateVector};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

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

pub fn varint(number: u64) -> Vec<u8> {
    match number {
        0..128 => vec![number as u8],
        _ => [vec![number as u8 | 128], varint(number >> 7)].concat(),
    }
}

pub fn string(text: &str) -> Vec<u8> {
    [&varint(text.len() as u64), text.as_bytes()].concat()
}

/// Draws a value with its lib0 encoding.
fn draw_any(rng: &mut Random) -> (Vec<u8>, Any) {
    let tagged = |tag: u8, bytes: &[u8]| [&[tag], bytes].concat();
    let bits = rng.range(7, 54);
    let integer = rng.range(64, 1 << bits) as u64;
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

fn draw_element(kind: u8, rng: &mut Random) -> Element {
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
            (vec![(number % 3) as u8], Some(empty[number % 3].clone()))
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

fn draw_elements(rng: &mut Random) -> Vec<Element> {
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

/// Returns an update with elements of any kind, a gap and a deletion.
pub fn draw_update(rng: &mut Random) -> Vec<u8> {
    let elements = draw_elements(rng);
    let gap = rng.range(0, elements.len());
    let sent = Vec::from_iter((0..elements.len()).filter(|clock| *clock != gap));
    encode(&elements, &sent, &[(0, 1)])
}

/// Compares a document with the elements that precede the first missing one.
fn assert_content(document: &Document, known: &[Element], deleted: &BTreeSet<usize>) {
    let live = known
        .iter()
        .enumerate()
        .filter(|(clock, _)| !deleted.contains(clock));
    let live = Vec::from_iter(live.filter_map(|(_, element)| element.content.clone()));
    document.check();
    assert_eq!(
        document.edits(),
        (known.len() as u64, (known.len() - live.len()) as u64)
    );
    let content = document.read(&ROOT.into(), Some(Shape::Array));
    assert_eq!(content, Some(Content::Array(live)));
}

#[test]
fn overlapping_updates_with_gaps_apply_up_to_the_first_missing_element() {
    Random::for_seeds(500, |rng| {
        let elements = draw_elements(rng);
        let count = elements.len();
        let draw_range = |rng: &mut Random, longest: usize| {
            let start = rng.range(0, count);
            (start, 1 + rng.range(0, longest.min(count - start)))
        };
        let clocks = |(start, length): &(usize, usize)| *start..start + length;

        let mut document = Document::default();
        let mut received = BTreeSet::new();
        let mut deleted = BTreeSet::new();
        let mut updates = Vec::new();
        for part in 1..=PARTS {
            let ranges = [(); 2].map(|()| draw_range(rng, count));
            let mut sent = BTreeSet::from_iter(ranges.iter().flat_map(clocks));
            if part == PARTS {
                sent.extend((0..count).filter(|clock| !received.contains(clock)));
            }
            let sent = Vec::from_iter(sent);
            let deletions = Vec::from_iter((0..rng.range(0, 2)).map(|_| draw_range(rng, 3)));
            let update = encode(&elements, &sent, &deletions);
            document.apply(&update).unwrap();
            received.extend(sent);
            deleted.extend(deletions.iter().flat_map(clocks));
            updates.push(update);

            let known = (0..count).take_while(|clock| received.contains(clock));
            assert_content(&document, &elements[..known.count()], &deleted);
        }

        assert_eq!(document.waiting().count(), 0);
        for update in &updates {
            assert_eq!(document.contains(update), Ok(true));
        }
        let mut loaded = Document::default();
        loaded
            .apply(&document.encode(&StateVector::default()))
            .unwrap();
        assert_content(&loaded, &elements, &deleted);
    });
}
