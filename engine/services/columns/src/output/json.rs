//! Rows as JSON.

use super::{ValueStyle, encode::Encode};
use crate::clickhouse::types::type_name;
use holdfast_sql::{Array, Batch, Field, Result, SqlType, Type};
use serde_json::json;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    /// One object per row, each on its own line.
    Lines,
    /// `columns`, and `rows` as arrays.
    Ours,
    /// ClickHouse's `meta`, and `data` as objects.
    Objects,
    /// ClickHouse's `meta`, and `data` as arrays.
    Arrays,
}

pub(super) struct Json {
    shape: Shape,
    spelling: ValueStyle,
    /// The type of each column, and the prefix written before each of its values.
    columns: Vec<(Type, String)>,
    /// The text before the first row, until it is written.
    head: String,
    rows: u64,
}

impl Json {
    pub fn new(shape: Shape, spelling: ValueStyle, fields: &[Field], types: &[SqlType]) -> Json {
        let described = |name_of: fn(&Field, SqlType) -> String| {
            let column = |(field, ty): (&Field, &SqlType)| json!({"name": field.name, "type": name_of(field, *ty)});
            json!(Vec::from_iter(fields.iter().zip(types).map(column)))
        };
        let head = match shape {
            Shape::Lines => String::new(),
            Shape::Ours => format!(
                "{{\"columns\":{},\"rows\":[",
                described(|field, ty| if ty.subtype.is_composite() {
                    ty.to_string()
                } else {
                    field.ty.to_string()
                })
            ),
            Shape::Objects | Shape::Arrays => {
                format!("{{\"meta\":{},\"data\":[", described(type_name))
            }
        };
        let label = |field: &Field| {
            if matches!(shape, Shape::Lines | Shape::Objects) {
                format!("{}:", json!(field.name))
            } else {
                String::new()
            }
        };
        Json {
            shape,
            spelling,
            columns: fields
                .iter()
                .zip(types)
                .map(|(field, ty)| {
                    (
                        if ty.subtype.is_composite() {
                            Type::Json
                        } else {
                            field.ty
                        },
                        label(field),
                    )
                })
                .collect(),
            head,
            rows: 0,
        }
    }

    fn value(&self, array: &Array, row: usize, ty: Type, cell: &mut Vec<u8>, out: &mut Vec<u8>) {
        cell.clear();
        if !self.spelling.write(array, row, ty, cell) {
            return out.extend(b"null");
        }
        if ty == Type::Json {
            // In valid JSON, a line break can occur only between tokens, so a space can replace it.
            return out.extend(
                cell.iter()
                    .map(|byte| if b"\r\n".contains(byte) { b' ' } else { *byte }),
            );
        }
        if ty == Type::Bool || ty.is_number() && cell.last().is_some_and(u8::is_ascii_digit) {
            return out.extend(&*cell);
        }
        if ty.is_float() && self.spelling == ValueStyle::ClickHouse {
            return out.extend(b"null");
        }
        if ty.is_timestamp() && self.spelling == ValueStyle::Usual && !cell.ends_with(b"infinity") {
            cell[10] = b'T';
            if ty == Type::TimestampTz {
                cell.splice(cell.len() - 3.., *b"Z");
            }
        }
        serde_json::to_writer(out, &String::from_utf8_lossy(cell)).expect("a text encodes");
    }
}

impl Encode for Json {
    fn rows(&mut self, batch: &Batch, out: &mut Vec<u8>) -> Result<()> {
        out.extend(std::mem::take(&mut self.head).bytes());
        let (mut cell, [open, close]) = (
            Vec::new(),
            if matches!(self.shape, Shape::Lines | Shape::Objects) {
                *b"{}"
            } else {
                *b"[]"
            },
        );
        for row in 0..batch.rows {
            out.extend((self.rows > 0 && self.shape != Shape::Lines).then_some(b','));
            out.push(open);
            for (at, (array, (ty, label))) in batch.columns.iter().zip(&self.columns).enumerate() {
                out.extend((at > 0).then_some(b',').into_iter().chain(label.bytes()));
                self.value(array, row, *ty, &mut cell, out);
            }
            out.push(close);
            out.extend((self.shape == Shape::Lines).then_some(b'\n'));
            self.rows += 1;
        }
        Ok(())
    }

    fn end(&mut self, out: &mut Vec<u8>) -> Result<()> {
        self.rows(&Batch::default(), out)?;
        match self.shape {
            Shape::Lines => {}
            Shape::Ours => out.extend(b"]}\n"),
            Shape::Objects | Shape::Arrays => {
                out.extend(format!("],\"rows\":{}}}\n", self.rows).bytes())
            }
        }
        Ok(())
    }
}
