//! Measures the memory of a complete node that indexes and searches a million documents.

use crate::{
    KINDS, gloss,
    measure::{Result, plain_row},
    queries,
};
use holdfast_fixtures::Engine;
use holdfast_record::worker::BenchRow;
use serde_json::{Value, json};
use std::{
    fs,
    io::{BufWriter, Write},
    time::Instant,
};

const DOCUMENTS: usize = 1_000_000;

pub fn rows(entries: &[String]) -> Result<Vec<BenchRow>> {
    let Some(node) = Engine::start("search-million") else {
        return Ok(Vec::new());
    };
    let file = node.data_dir().join("million.jsonl");
    let mut lines = BufWriter::new(fs::File::create(&file)?);
    for id in 0..DOCUMENTS {
        let entry = |turn: usize| {
            entries[(id * 9 + turn).wrapping_mul(0x9e37_79b9_7f4a_7c15) % entries.len()].as_str()
        };
        let word = |index| entry(0).split(' ').nth(index);
        let text = (1..9).map(entry).map(gloss).collect::<Vec<_>>().join(". ");
        writeln!(
            lines,
            "{}",
            json!({"id": id, "title": word(4), "kind": word(1), "year": 1900 + id % 120, "text": text})
        )?;
    }
    lines.flush()?;
    let began = Instant::now();
    let indexed: Value = node
        .out(&[
            "search",
            "index",
            "words",
            &file.to_string_lossy(),
            "--json",
        ])
        .parse()?;
    let seconds = began.elapsed().as_secs_f64();
    let sample = KINDS
        .into_iter()
        .flat_map(|kind| queries(entries, kind))
        .step_by(8);
    let count = sample
        .map(|query| node.out(&["search", "query", "words", &query, "--facets", "kind"]))
        .filter(|output| !output.starts_with('0'))
        .count();
    let status = fs::read_to_string(format!("/proc/{}/status", node.process()))?;
    let kilobytes: f64 = status
        .split("VmHWM:")
        .nth(1)
        .and_then(|rest| rest.split_whitespace().next())
        .ok_or("peak memory not found in the process status")?
        .parse()?;
    let note = format!(
        "peak RSS with default settings: {} documents with eight glosses and four other fields, {} \
         MB of JSON, indexed in {seconds:.0} s by `engine search index`, then {count} searches with highlights and a \
         facet",
        indexed["created"],
        fs::metadata(&file)?.len() / 1_000_000,
    );
    Ok(vec![plain_row(
        "a node with a million documents",
        kilobytes * 1024.0 / 1e6,
        "MB resident",
        &note,
    )])
}
