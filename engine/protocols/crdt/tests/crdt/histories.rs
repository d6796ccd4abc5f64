//! Concurrent histories of a text with known results, in the order of Fugue.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a test reads its data"
)]

use flate2::read::GzDecoder;
use holdfast_crdt::{Document, Order, TypeRef};
use serde::Deserialize;
use std::{collections::BTreeSet, fs::File};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct History {
    txns: Vec<Transaction>,
    end_content: String,
}

/// Edits that follow each other, on a document that has certain others.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Transaction {
    /// Its events, the end excluded.
    span: (usize, usize),
    /// The events that it builds on.
    parents: Vec<usize>,
    agent: String,
    seq_start: u64,
    /// Where, how many characters are deleted, and what is inserted.
    ops: Vec<(u32, u32, String)>,
}

impl Transaction {
    /// A number for the author that no other transaction has: an author may be concurrent with itself. Where it matters
    /// who comes first, authors are ordered by name, and the edits of one by number.
    fn client(&self) -> u64 {
        let name = self
            .agent
            .bytes()
            .fold(0, |name, byte| name << 8 | u64::from(byte));
        name << 20 | self.seq_start
    }
}

/// Replays a history: every transaction on a copy that has only what it builds on.
fn replay(history: &History, order: Order) -> Document {
    let text = TypeRef::from("text");
    let mut updates: Vec<Vec<u8>> = Vec::new();
    let mut known: Vec<BTreeSet<usize>> = Vec::new();
    for transaction in &history.txns {
        let mut before = BTreeSet::new();
        for event in &transaction.parents {
            let holds =
                |candidate: &Transaction| (candidate.span.0..candidate.span.1).contains(event);
            let parent = history
                .txns
                .iter()
                .position(holds)
                .expect("it comes earlier");
            before.extend(&known[parent]);
            before.insert(parent);
        }
        let mut document = Document::new(order);
        for parent in &before {
            document.apply(&updates[*parent]).expect("an update");
        }
        let mut edit = document.edit(transaction.client());
        for (position, deleted, inserted) in &transaction.ops {
            edit.delete(&text, *position, *deleted)
                .expect("it is there");
            edit.write(&text, *position, inserted).expect("it is there");
        }
        updates.push(edit.finish().expect("something changed"));
        known.push(before);
    }
    let mut all = Document::new(order);
    for update in updates.iter().rev() {
        all.apply(update).expect("an update");
    }
    assert_eq!(all.waiting().count(), 0);
    all
}

#[test]
fn replayed_histories_match_fugue_max_ordering() {
    let Some(file) = holdfast_fixtures::public("egwalker/histories.json.gz") else {
        return;
    };
    let file = GzDecoder::new(File::open(file).expect("it is there"));
    let histories: Vec<History> = serde_json::from_reader(file).expect("histories");
    assert_eq!(histories.len(), 200);
    for (number, history) in histories.iter().enumerate() {
        let document = replay(history, Order::FugueMax);
        assert_eq!(
            document.text(&"text".into()),
            history.end_content,
            "history {number}"
        );
    }
}

#[test]
fn right_origin_counts_only_if_it_has_the_same_left_origin() {
    let transaction =
        |span: (usize, usize), parents: &[usize], agent: &str, position, text: &str| Transaction {
            span,
            parents: parents.to_vec(),
            agent: agent.to_owned(),
            seq_start: span.0 as u64,
            ops: vec![(position, 0, text.to_owned())],
        };
    let history = History {
        txns: vec![
            transaction((0, 1), &[], "a", 0, "A"),
            transaction((1, 2), &[0], "b", 1, "B"),
            transaction((2, 3), &[], "c", 0, "C"),
            transaction((3, 4), &[0, 2], "a", 1, "D"),
        ],
        end_content: "ADBC".to_owned(),
    };
    let document = replay(&history, Order::FugueMax);
    assert_eq!(document.text(&"text".into()), history.end_content);
}
