//! CSV for spreadsheets: marked as UTF-8, and with an apostrophe before text that would become a formula.

use super::{ValueStyle, encode::Encode};
use holdfast_sql::{Array, Batch, Field, Result};
use holdfast_tabular::{Quoting, write_cell};

pub(super) struct Spreadsheet {
    fields: Vec<Field>,
    has_begun: bool,
}

impl Spreadsheet {
    pub fn new(fields: &[Field]) -> Spreadsheet {
        Spreadsheet {
            fields: fields.to_vec(),
            has_begun: false,
        }
    }

    fn begin(&mut self, out: &mut Vec<u8>) {
        if std::mem::replace(&mut self.has_begun, true) {
            return;
        }
        out.extend("\u{feff}".bytes());
        for (at, field) in self.fields.iter().enumerate() {
            out.extend((at > 0).then_some(b','));
            write_cell(field.name.as_bytes(), b',', Quoting::Spreadsheet, out);
        }
        out.extend(b"\r\n");
    }
}

impl Encode for Spreadsheet {
    fn rows(&mut self, batch: &Batch, out: &mut Vec<u8>) -> Result<()> {
        self.begin(out);
        let mut cell = Vec::new();
        for row in 0..batch.rows {
            for (at, (array, field)) in batch.columns.iter().zip(&self.fields).enumerate() {
                out.extend((at > 0).then_some(b','));
                cell.clear();
                ValueStyle::Usual.write(array, row, field.ty, &mut cell);
                // A negative number must stay a number.
                let quoting = if matches!(array, Array::Text(_)) && !field.ty.is_number() {
                    Quoting::Spreadsheet
                } else {
                    Quoting::Minimal
                };
                write_cell(&cell, b',', quoting, out);
            }
            out.extend(b"\r\n");
        }
        Ok(())
    }

    fn end(&mut self, out: &mut Vec<u8>) -> Result<()> {
        self.begin(out);
        Ok(())
    }
}
