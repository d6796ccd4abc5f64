//! Writes CSV.

use std::{fmt::Display, io::Write};

/// Spreadsheets treat a cell that begins with `=`, `+`, `-` or `@` as a formula. Some first strip a tab or line break,
/// or convert a full-width form.
const FORMULA_STARTS: [char; 11] = ['=', '+', '-', '@', '\t', '\r', '\n', '＝', '＋', '－', '＠'];

/// The policy for quoting cells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quoting {
    /// For programs: quotes only cells that would otherwise be split or trimmed.
    Minimal,
    /// For programs: quotes every string, so that none is read as null.
    Always,
    /// For spreadsheets: rows end with CRLF, and a cell that begins like a formula or with an apostrophe is prefixed
    /// with an apostrophe, so removing one leading apostrophe always restores it. Cells with `;` or tabs are quoted
    /// too, because a spreadsheet may split on those.
    Spreadsheet,
}

/// Appends one cell.
#[inline]
pub fn write_cell(cell: &[u8], separator: u8, quoting: Quoting, out: &mut Vec<u8>) {
    let is_special = |byte: &u8| [b'"', b'\n', b'\r', separator].contains(byte);
    let (is_quoted, is_guarded) = match quoting {
        Quoting::Minimal => (
            cell.trim_ascii() != cell || cell.iter().any(is_special),
            false,
        ),
        Quoting::Always => (true, false),
        Quoting::Spreadsheet => {
            let text = String::from_utf8_lossy(cell);
            (
                cell.iter().any(is_special) || text.contains(|c: char| c == ';' || c.is_control()),
                text.starts_with(FORMULA_STARTS) || text.starts_with('\''),
            )
        }
    };

    out.extend(is_quoted.then_some(b'"'));
    out.extend(is_guarded.then_some(b'\''));
    if is_quoted {
        for part in cell.split_inclusive(|byte| *byte == b'"') {
            out.extend_from_slice(part);
            out.extend(part.ends_with(b"\"").then_some(b'"'));
        }
        out.push(b'"');
    } else {
        out.extend_from_slice(cell);
    }
}

/// A writer for one comma-separated row.
pub struct RowWriter<'a> {
    out: &'a mut Vec<u8>,
    quoting: Quoting,
    has_cells: bool,
}

impl RowWriter<'_> {
    /// Begins a row.
    pub fn new(out: &mut Vec<u8>, quoting: Quoting) -> RowWriter<'_> {
        RowWriter {
            out,
            quoting,
            has_cells: false,
        }
    }

    /// Adds a string cell.
    pub fn text(&mut self, cell: &str) {
        self.separate();
        write_cell(cell.as_bytes(), b',', self.quoting, self.out);
    }

    /// Adds a number or a time, which needs neither quotes nor escaping. `None` adds an empty cell.
    pub fn value(&mut self, cell: Option<impl Display>) {
        self.separate();
        if let Some(cell) = cell {
            write!(self.out, "{cell}").expect("writing to memory does not fail");
        }
    }

    fn separate(&mut self) {
        if std::mem::replace(&mut self.has_cells, true) {
            self.out.push(b',');
        }
    }

    /// Ends the row.
    pub fn end(self) {
        if self.quoting == Quoting::Spreadsheet {
            self.out.push(b'\r');
        }
        self.out.push(b'\n');
    }
}
