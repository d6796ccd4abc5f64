//! Rows as a human-readable table.

use super::encode::Encode;
use holdfast_sql::{Batch, Field, Result};
use unicode_width::UnicodeWidthStr;

/// The number of leading rows that determine the column widths.
const MEASURED: usize = 1000;
/// The maximum column width. Longer cells overflow it.
const WIDEST: usize = 80;

pub(super) struct Table {
    fields: Vec<Field>,
    /// The lines that are buffered until the widths are known.
    waiting: Vec<Vec<String>>,
    widths: Vec<usize>,
    rows: usize,
}

/// Escapes control characters, so that a string stays on one line and cannot control the terminal.
fn printable(text: &str) -> String {
    text.chars()
        .flat_map(|letter| {
            if letter.is_control() {
                letter.escape_default().collect()
            } else {
                vec![letter]
            }
        })
        .collect()
}

impl Table {
    pub fn new(fields: &[Field]) -> Table {
        Table {
            fields: fields.to_vec(),
            waiting: vec![fields.iter().map(|field| printable(&field.name)).collect()],
            widths: Vec::new(),
            rows: 0,
        }
    }

    fn flush(&mut self, out: &mut Vec<u8>) {
        if self.widths.is_empty() {
            self.widths = (0..self.fields.len())
                .map(|at| {
                    self.waiting
                        .iter()
                        .map(|line| line[at].width().min(WIDEST))
                        .max()
                        .unwrap_or(0)
                })
                .collect();
            self.waiting.insert(
                1,
                self.widths.iter().map(|width| "─".repeat(*width)).collect(),
            );
        }
        for line in self.waiting.drain(..) {
            let cells =
                line.iter()
                    .zip(&self.widths)
                    .zip(&self.fields)
                    .map(|((cell, width), field)| {
                        let padding = " ".repeat(width.saturating_sub(cell.width()));
                        if field.ty.is_number() {
                            padding + cell
                        } else {
                            format!("{cell}{padding}")
                        }
                    });
            out.extend(
                cells
                    .collect::<Vec<_>>()
                    .join("  ")
                    .trim_end()
                    .bytes()
                    .chain(*b"\n"),
            );
        }
    }
}

impl Encode for Table {
    fn rows(&mut self, batch: &Batch, out: &mut Vec<u8>) -> Result<()> {
        for row in 0..batch.rows {
            let cells = batch
                .row(row)
                .into_iter()
                .zip(&self.fields)
                .map(|(value, field)| {
                    if value.is_null() {
                        "NULL".into()
                    } else {
                        printable(&field.ty.show(&value))
                    }
                });
            self.waiting.push(cells.collect());
        }
        self.rows += batch.rows;
        if self.rows >= MEASURED || batch.size() > 1 << 16 {
            self.flush(out);
        }
        Ok(())
    }

    fn end(&mut self, out: &mut Vec<u8>) -> Result<()> {
        self.flush(out);
        out.extend(
            format!(
                "({} row{})\n",
                self.rows,
                if self.rows == 1 { "" } else { "s" }
            )
            .bytes(),
        );
        Ok(())
    }
}
