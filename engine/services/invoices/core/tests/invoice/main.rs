//! The crate through its public interface: known answers, official examples, files as people save them, and seeded random input.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "these tests read files and run Python"
)]

mod arithmetic;
mod bindings;
mod corruption;
mod documents;
mod sheets;
mod statements;
mod syntaxes;
mod third_party;

use holdfast_money::Number;
use proptest::test_runner::{Config, RngSeed};
use std::path::{Path, PathBuf};

fn config(cases: u32) -> Config {
    Config {
        cases,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    }
}

fn number(text: &str) -> Number {
    text.parse().expect("a number")
}

/// Returns the entries of a directory, sorted by name.
fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).expect("a folder");
    let mut paths: Vec<PathBuf> = entries
        .map(|entry| entry.expect("an entry").path())
        .collect();
    paths.sort();
    paths
}

fn bytes(path: &Path) -> Vec<u8> {
    std::fs::read(path).expect("a file")
}

fn json(path: &Path) -> serde_json::Value {
    serde_json::from_slice(&bytes(path)).expect("JSON")
}
