//! Converts the records of a run to Parquet, for `cargo xtask simulate`.
#![allow(clippy::disallowed_methods, reason = "a tool that converts files")]

use holdfast_record::SeedRecord;
use holdfast_reports::frame::write_parquet;
use std::{error::Error, path::Path, process::ExitCode};

fn main() -> ExitCode {
    let arguments = Vec::from_iter(std::env::args_os().skip(1));
    let [input, output] = &arguments[..] else {
        eprintln!("usage: write-parquet RECORDS.jsonl RECORDS.parquet");
        return ExitCode::from(2);
    };
    match convert(input.as_ref(), output.as_ref()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cannot convert {}: {error}", input.display());
            ExitCode::from(2)
        }
    }
}

fn convert(input: &Path, output: &Path) -> Result<(), Box<dyn Error>> {
    let lines = std::fs::read_to_string(input)?;
    let records = lines.lines().map(serde_json::from_str);
    let records: Vec<SeedRecord> = records.collect::<Result<_, _>>()?;
    write_parquet(&records, output)?;
    Ok(())
}
