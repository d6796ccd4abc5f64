//! Text formatting of values and of delimited lines.

use super::encode::Encode;
use holdfast_sql::{Array, Batch, Field, Result, Type, Value};
use holdfast_tabular::{Quoting, write_cell};

/// The convention for formatting values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueStyle {
    Usual,
    /// Booleans are `t` and `f`.
    Postgres,
    /// Timestamps have no time zone, and decimals have no trailing zeros.
    ClickHouse,
}

impl ValueStyle {
    /// Writes a cell. For null, writes nothing and returns false.
    pub fn write(self, array: &Array, row: usize, ty: Type, out: &mut Vec<u8>) -> bool {
        match (array, self, ty) {
            _ if array.is_null(row) => return false,
            (Array::Text(texts), ValueStyle::ClickHouse, _)
            | (Array::Text(texts), _, Type::Text | Type::Json | Type::Uuid) => {
                out.extend_from_slice(texts.value(row))
            }
            (_, ValueStyle::Postgres, Type::Bool) => {
                out.push(if array.get(row) == Value::Bool(true) {
                    b't'
                } else {
                    b'f'
                })
            }
            (_, ValueStyle::ClickHouse, Type::TimestampTz) => {
                Type::Timestamp.write(&array.get(row), out)
            }
            (_, ValueStyle::ClickHouse, Type::Decimal(_, 1..) | Type::Float32 | Type::Float64) => {
                out.extend(ty.show_in_clickhouse(&array.get(row)).bytes())
            }
            _ => ty.write(&array.get(row), out),
        }
        true
    }
}

/// CSV, or tab-separated values with backslash escapes.
pub(crate) struct Separated {
    types: Vec<Type>,
    spelling: ValueStyle,
    pub delimiter: u8,
    pub null: Vec<u8>,
    is_csv: bool,
    /// The header lines, until they are written.
    pub headers: Vec<Vec<String>>,
    /// For each column, whether its text already has backslash escapes.
    pub escaped: Vec<bool>,
}

impl Separated {
    pub fn tsv(fields: &[Field], spelling: ValueStyle, has_header: bool) -> Separated {
        let headers = Vec::from_iter(
            has_header.then(|| fields.iter().map(|field| field.name.clone()).collect()),
        );
        Separated {
            types: fields.iter().map(|field| field.ty).collect(),
            spelling,
            delimiter: b'\t',
            null: b"\\N".to_vec(),
            is_csv: false,
            escaped: vec![false; fields.len()],
            headers,
        }
    }

    pub fn csv(fields: &[Field], spelling: ValueStyle, has_header: bool) -> Separated {
        let null = if spelling == ValueStyle::ClickHouse {
            b"\\N".to_vec()
        } else {
            Vec::new()
        };
        Separated {
            delimiter: b',',
            null,
            is_csv: true,
            ..Separated::tsv(fields, spelling, has_header)
        }
    }

    fn cell(&self, cell: &[u8], out: &mut Vec<u8>) {
        if !self.is_csv {
            for byte in cell {
                match byte {
                    b'\n' => out.extend(b"\\n"),
                    b'\r' => out.extend(b"\\r"),
                    b'\t' => out.extend(b"\\t"),
                    0 if self.spelling == ValueStyle::ClickHouse => out.extend(b"\\0"),
                    b'\'' if self.spelling == ValueStyle::ClickHouse => out.extend(b"\\'"),
                    _ if *byte == b'\\' || *byte == self.delimiter => out.extend([b'\\', *byte]),
                    _ => out.push(*byte),
                }
            }
        } else {
            // Unquoted, these would mean null to many readers, or the end of data to `COPY`.
            let is_special =
                cell == self.null || cell == b"\\N" || cell == b"\\." && self.types.len() == 1;
            let quoting = if is_special {
                Quoting::Always
            } else {
                Quoting::Minimal
            };
            write_cell(cell, self.delimiter, quoting, out);
        }
    }

    /// Returns the header lines on the first call, and nothing afterwards.
    pub fn header(&mut self) -> Vec<u8> {
        let mut out = Vec::new();
        for line in std::mem::take(&mut self.headers) {
            for (at, cell) in line.iter().enumerate() {
                out.extend((at > 0).then_some(self.delimiter));
                self.cell(cell.as_bytes(), &mut out);
            }
            out.push(b'\n');
        }
        out
    }

    /// Writes one row. `cell` is a scratch buffer.
    pub fn line(&self, batch: &Batch, row: usize, cell: &mut Vec<u8>, out: &mut Vec<u8>) {
        for (at, (array, ty)) in batch.columns.iter().zip(&self.types).enumerate() {
            out.extend((at > 0).then_some(self.delimiter));
            cell.clear();
            match self.spelling.write(array, row, *ty, cell) {
                true if self.escaped[at] && !self.is_csv => out.extend(&*cell),
                true => self.cell(cell, out),
                false => out.extend(&self.null),
            }
        }
        out.push(b'\n');
    }
}

impl Encode for Separated {
    fn rows(&mut self, batch: &Batch, out: &mut Vec<u8>) -> Result<()> {
        out.extend(self.header());
        let mut cell = Vec::new();
        (0..batch.rows).for_each(|row| self.line(batch, row, &mut cell, out));
        Ok(())
    }

    fn end(&mut self, out: &mut Vec<u8>) -> Result<()> {
        self.rows(&Batch::default(), out)
    }
}
