//! Search, used through the binary, beside Lucene, and by Elasticsearch's clients.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "these tests run real programs"
)]

mod applications;
mod clients;
mod cluster;
mod commands;
mod dashboards;
mod files;
mod lucene;
mod memory;
mod odd_input;
mod opensearch;
mod options;
mod round_trip;
mod scripts;

use holdfast_fixtures::Engine;
use proptest::{
    prelude::Rng,
    test_runner::{RngAlgorithm, TestRng},
};
use serde_json::{Value, json};
use std::{
    io::{Read, Write},
    net::TcpStream,
};

/// Sends a request. Returns the status, and the body if it is JSON.
fn call(node: &Engine, method: &str, target: &str, body: &str) -> (u16, Value) {
    let mut stream = TcpStream::connect(("127.0.0.1", node.port)).expect("the node runs");
    let mut response = String::new();
    let head =
        "Host: node\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length";
    stream
        .write_all(
            format!(
                "{method} {target} HTTP/1.1\r\n{head}: {}\r\n\r\n{body}",
                body.len()
            )
            .as_bytes(),
        )
        .expect("it listens");
    let _ = stream.read_to_string(&mut response);
    let (head, json) = response
        .split_once("\r\n\r\n")
        .unwrap_or_else(|| panic!("no answer to {method} {target} {body}"));
    (
        head[9..12].parse().expect("a status"),
        json.parse().unwrap_or_default(),
    )
}

/// Sends a request of Elasticsearch's API, which must succeed.
fn elastic(node: &Engine, method: &str, path: &str, body: impl ToString) -> Value {
    let (status, response) = call(
        node,
        method,
        &format!("/elasticsearch/{path}"),
        &body.to_string(),
    );
    assert!(
        status < 300 && response["errors"] != true,
        "{method} {path}: {response}"
    );
    response
}

fn put_all(node: &Engine, index: &str, documents: impl IntoIterator<Item = (u64, Value)>) {
    let lines = documents
        .into_iter()
        .map(|(id, document)| format!("{}\n{document}\n", json!({"index": {"_id": id}})));
    elastic(
        node,
        "POST",
        &format!("{index}/_bulk"),
        lines.collect::<String>(),
    );
}

fn items(list: &Value) -> &[Value] {
    list.as_array()
        .unwrap_or_else(|| panic!("{list} is no list"))
}

fn text(value: &Value) -> &str {
    value
        .as_str()
        .unwrap_or_else(|| panic!("{value} is no text"))
}

/// Draws the same in every run.
struct Random(TestRng);

impl Random {
    fn new() -> Random {
        Random(TestRng::deterministic_rng(RngAlgorithm::ChaCha))
    }

    fn below(&mut self, bound: usize) -> usize {
        self.0.next_u64() as usize % bound
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    /// Joins up to `max` pieces.
    fn text(&mut self, fragments: &[&str], max: usize) -> String {
        (0..=self.below(max))
            .map(|_| self.pick(fragments))
            .collect()
    }
}
