//! Records OpenSearch's responses to generated requests, replays the requests against the engine, and tests the export.

use crate::{Output, Verdict, XtaskError, cargo, clients, stdout_of, succeeds};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Compare search with a real OpenSearch on generated mappings, documents, queries and aggregations, and export to it
///
/// Needs python3 and micromamba.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The first seed
    #[arg(long, value_name = "SEED", default_value_t = 100)]
    from: u64,
    /// The number of seeds. Each generates about 100 requests
    #[arg(long, value_name = "COUNT", default_value_t = 20, value_parser = clap::value_parser!(u64).range(5..))]
    seeds: u64,
    /// Keep the recording in this file. The tests replay fixtures/search/opensearch.jsonl.gz
    #[arg(long, value_name = "FILE")]
    record: Option<PathBuf>,
}

pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let opensearch = clients::require(root, &clients::OPENSEARCH, Output::Text)?;
    let recording = arguments
        .record
        .clone()
        .unwrap_or_else(|| cargo::target_directory(root).join("opensearch.jsonl.gz"));
    let recording = std::path::absolute(recording)
        .map_err(XtaskError::io("resolve the path of the recording"))?;

    Output::Text.note("recording the responses of OpenSearch");
    let mut record = Command::new("python3");
    record
        .arg("-B")
        .arg(root.join("engine/services/search/conformance/record.py"))
        .args([&opensearch, &recording]);
    let seeds = [arguments.from, arguments.seeds].map(|number| number.to_string());
    stdout_of(record.args(&seeds))?;

    Output::Text.note("exporting to OpenSearch");
    let mut export = Command::new("python3");
    export
        .arg("-B")
        .arg(root.join("engine/services/search/conformance/export.py"))
        .args([cargo::build_one(root, "engine", Output::Text)?, opensearch]);
    let exports = succeeds(export.args(&seeds))?;

    let mut replay = Command::new(std::env::current_exe().map_err(XtaskError::io("find xtask"))?);
    replay.args([
        "test",
        "--package=holdfast-search",
        "--strict",
        "opensearch",
    ]);
    replay.env("HOLDFAST_SEARCH_RECORDING", recording);
    Ok(Verdict::of(succeeds(&mut replay)? && exports))
}
