//! Turns the measurements of a sweep into Parquet, a page and a table, for `holdfast-sim`.
#![allow(clippy::disallowed_methods, reason = "no simulation runs this")]

use holdfast_record::what_if::Sweep;
use holdfast_reports::{
    ReportError,
    html::{WHAT_IF_COLUMNS, what_if, what_if_cells},
    table::{Align, Table},
    what_if::{aggregate, write_requests},
};
use std::{
    io,
    path::{Path, PathBuf},
    process::ExitCode,
};

fn main() -> ExitCode {
    let files = Vec::from_iter(std::env::args_os().skip(1).map(PathBuf::from));
    let [input] = &files[..] else {
        eprintln!("`holdfast-sim` runs this program for a scenario file that has a [sweep]");
        return ExitCode::FAILURE;
    };
    match report(input) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}: {error}", input.display());
            ExitCode::FAILURE
        }
    }
}

/// Writes the report files beside `input`.
fn report(input: &Path) -> Result<(), ReportError> {
    let sweep: Sweep = serde_json::from_slice(&std::fs::read(input)?).map_err(io::Error::from)?;
    let [requests, page] =
        ["requests.parquet", "what-if.html"].map(|name| input.with_file_name(name));
    write_requests(&sweep, &requests)?;
    let series = aggregate(&sweep, &requests)?;
    std::fs::write(&page, what_if(&sweep, &series))?;

    let mut header = vec![(sweep.setting.as_str(), Align::Left)];
    header.extend(WHAT_IF_COLUMNS.map(|column| (column, Align::Right)));
    let mut table = Table::new(&header);
    for variant in &series {
        table.row([vec![variant.value.clone()], what_if_cells(variant)].concat());
    }
    println!("\n{table}\nCPU time is not modelled.");
    println!(
        "report: {}\nrequests: {}",
        page.display(),
        requests.display()
    );
    Ok(())
}
