//! CSV (RFC 4180): a header, CRLF line ends, UTF-8 without a byte order mark.
//!
//! The file is meant for spreadsheets, so [`Quoting::Spreadsheet`] escapes formulas.

use super::{Change, Writer, kind_name};
use crate::LinkResult;
use holdfast_tabular::{Quoting, RowWriter};
use holdfast_units::time::Rfc3339;

const HEADER: [&str; 20] = [
    "id",
    "source",
    "line",
    "column",
    "ordinal",
    "kind",
    "element",
    "text",
    "raw",
    "target",
    "verdict",
    "reason",
    "detail",
    "status",
    "final_url",
    "redirects",
    "attempts",
    "total_ms",
    "checked_at",
    "job",
];

/// The CSV writer, which is stateless.
pub(super) struct Csv;

impl Csv {
    pub fn begin(out: &mut String) -> Csv {
        write_row(out, |row| HEADER.iter().for_each(|name| row.text(name)));
        Csv
    }
}

impl Writer for Csv {
    fn push(&mut self, result: &LinkResult, _: Option<Change>, out: &mut String) {
        write_row(out, |row| {
            row.value(Some(result.id));
            row.text(result.source.as_deref().unwrap_or(""));
            row.value(Some(result.line));
            row.value(Some(result.column));
            row.value(Some(result.ordinal));
            row.text(&kind_name(result));
            row.text(&result.element);
            row.text(&result.text);
            row.text(&result.raw);
            row.text(&result.target);
            row.text(result.verdict.map_or("", |verdict| verdict.name()));
            row.text(&result.reason);
            row.text(&result.detail);
            row.value(result.status);
            row.text(result.final_url.as_deref().unwrap_or(""));
            row.value(Some(result.redirects.len()));
            row.value(Some(result.attempts));
            row.value(Some(result.timings.total_ms));
            let checked_at = result.checked_at.map(|at| Rfc3339(at).to_string());
            row.text(checked_at.as_deref().unwrap_or(""));
            row.text(&result.job.to_string());
        });
    }

    fn finish(&mut self, _: &mut String) {}
}

fn write_row(out: &mut String, fill: impl FnOnce(&mut RowWriter<'_>)) {
    let mut line = Vec::new();
    let mut row = RowWriter::new(&mut line, Quoting::Spreadsheet);
    fill(&mut row);
    row.end();
    out.push_str(str::from_utf8(&line).expect("all cells are UTF-8"));
}
