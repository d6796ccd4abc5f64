//! Compares the Parquet records of two runs on their common seeds, for `cargo xtask compare`.

use holdfast_reports::ReportError;
use holdfast_reports::frame::{LANE, SCENARIO, SEED, read_parquet};
use holdfast_reports::table::{Align, Table, grouped};
use polars::prelude::*;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

fn main() -> ExitCode {
    let files: Vec<PathBuf> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    let [before, after] = &files[..] else {
        eprintln!("usage: compare-runs BEFORE.parquet AFTER.parquet");
        return ExitCode::FAILURE;
    };
    match compare(before, after) {
        Ok(table) if table.is_empty() => eprintln!("the runs have no seeds in common"),
        Ok(table) => {
            print!("{table}");
            return ExitCode::SUCCESS;
        }
        Err(error) => eprintln!("{error}"),
    }
    ExitCode::FAILURE
}

fn compare(before: &Path, after: &Path) -> Result<Table, ReportError> {
    let read = |path| {
        Ok::<_, ReportError>(read_parquet(path)?.select([
            SCENARIO,
            LANE,
            SEED,
            "cpu_ns",
            "trace_hash",
        ])?)
    };
    let keys = [SCENARIO, LANE, SEED];
    let common = read(before)?.inner_join(&read(after)?, keys, keys)?;
    let common = common.sort(keys, SortMultipleOptions::default())?;

    let mut table = Table::new(&[
        ("scenario", Align::Left),
        ("lane", Align::Left),
        ("seeds", Align::Right),
        ("changed traces", Align::Right),
        ("CPU s before", Align::Right),
        ("CPU s after", Align::Right),
        ("ratio", Align::Right),
    ]);

    if common.height() == 0 {
        return Ok(table);
    }
    for lane in common.partition_by_stable([SCENARIO, LANE], true)? {
        let seconds =
            |name| PolarsResult::Ok(lane.column(name)?.u64()?.sum().unwrap_or(0) as f64 / 1e9);
        let old_cpu = seconds("cpu_ns")?;
        let new_cpu = seconds("cpu_ns_right")?;
        let changed = lane
            .column("trace_hash")?
            .not_equal(lane.column("trace_hash_right")?)?
            .num_trues();
        table.row(vec![
            lane.column(SCENARIO)?.get(0)?.str_value().into(),
            lane.column(LANE)?.get(0)?.str_value().into(),
            grouped(lane.height() as u64),
            grouped(changed as u64),
            format!("{old_cpu:.2}"),
            format!("{new_cpu:.2}"),
            format!("{:.2}", new_cpu / old_cpu),
        ]);
    }
    Ok(table)
}
