//! Backs up a gigabyte of keys from a running node, restores the backup, and serves the keys again.

use crate::{
    engine::{Engine, program},
    measure::{Result, baseline_row, plain_row},
};
use holdfast_record::worker::BenchRow;
use std::{
    fs::File,
    io::{BufWriter, Write},
    path::Path,
    process::Command,
    time::Instant,
};

const KEYS: u64 = 1_000_000;
const VALUE_BYTES: usize = 1_000;

/// Runs the benchmark.
pub fn rows() -> Result<Vec<BenchRow>> {
    let directory = crate::scratch::temp_dir()?;
    let directory = directory.path();
    let mut lines = BufWriter::new(File::create(directory.join("keys.jsonl"))?);
    for key in 0..KEYS {
        writeln!(
            lines,
            r#"{{"key":"key/{key:08}","value":"{key:0VALUE_BYTES$}"}}"#
        )?;
    }
    lines.flush()?;
    let engine = Engine::start(&directory.join("data"), &[])?;
    let endpoint = format!("--endpoint={}", engine.address);
    let imported = timed(directory, &["kv", "import", "keys.jsonl", &endpoint])?.0;
    let saved = timed(directory, &["backup", "backup", &endpoint])?.0;
    drop(engine);
    let began = Instant::now();
    std::fs::copy(directory.join("backup"), directory.join("copy"))?;
    File::open(directory.join("copy"))?.sync_all()?;
    let copied = ("file copy with fsync", began.elapsed().as_secs_f64());
    let restored = timed(directory, &["restore", "backup", "--data", "restored"])?.0;
    let engine = Engine::start(&directory.join("restored"), &[])?;
    let endpoint = format!("--endpoint={}", engine.address);
    let (ready, status) = timed(
        directory,
        &["status", "--ready", "--json", "--timeout=10m", &endpoint],
    )?;
    if serde_json::from_str::<serde_json::Value>(&status)?["status"]["keys"] != KEYS {
        return Err(format!("keys are missing: {status}").into());
    }
    let note = format!("{KEYS} keys with {VALUE_BYTES}-byte values, one node, over loopback");
    Ok(vec![
        plain_row("JSON Lines import", imported, "s", &note),
        baseline_row("backup", saved, "s", copied, &note),
        baseline_row("restore", restored, "s", copied, &note),
        plain_row("startup time of the restored node", ready, "s", &note),
        plain_row(
            "memory of the restored node",
            engine.peak()? / 1e6,
            "MB",
            &note,
        ),
    ])
}

/// Runs an `engine` command in a directory. Returns its duration in seconds and its output.
fn timed(directory: &Path, arguments: &[&str]) -> Result<(f64, String)> {
    let program = program()?;
    let began = Instant::now();
    let output = Command::new(program)
        .current_dir(directory)
        .args(arguments)
        .output()?;
    if output.status.success() {
        Ok((
            began.elapsed().as_secs_f64(),
            String::from_utf8(output.stdout)?,
        ))
    } else {
        Err(format!("{arguments:?}: {}", String::from_utf8_lossy(&output.stderr)).into())
    }
}
