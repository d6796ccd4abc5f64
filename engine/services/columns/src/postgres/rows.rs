//! Encodes rows as protocol messages.

use super::{
    binary,
    wire::{message, text},
};
use crate::{
    output::{Separated, ValueStyle, encode::Encode},
    response::{Header, ResultStream},
};
use holdfast_sql::{
    Batch, Error, ErrorKind, Field, Result, SessionZone, SqlType, Type, cast,
    statement::CopyOptions,
};

/// Returns whether a column uses the binary format. `formats` is empty for all text, or has one code for all columns,
/// or one per column.
pub(super) fn is_binary(formats: &[u16], column: usize) -> bool {
    formats.get(if formats.len() == 1 { 0 } else { column }) == Some(&1)
}

pub(super) fn describe(fields: &[Field], types: &[SqlType], formats: &[u16], out: &mut Vec<u8>) {
    message(b'T', out, |out| {
        out.extend((fields.len() as u16).to_be_bytes());
        for (at, (field, ty)) in fields.iter().zip(types).enumerate() {
            text(&field.name, out);
            out.extend([0; 6]);
            out.extend(ty.oid().to_be_bytes());
            out.extend(binary::size_of(*ty).to_be_bytes());
            out.extend(ty.modifier().to_be_bytes());
            out.extend([0, u8::from(is_binary(formats, at))]);
        }
    });
}

pub(super) struct DataRows {
    /// For each column: its actual type, the type that is sent, and whether it is sent in binary.
    columns: Vec<(Type, SqlType, bool)>,
    zone: SessionZone,
}

impl DataRows {
    pub fn new(types: &[SqlType], formats: &[u16], zone: SessionZone) -> DataRows {
        let columns = types
            .iter()
            .enumerate()
            .map(|(at, ty)| (ty.ty, *ty, is_binary(formats, at)))
            .collect();
        DataRows { columns, zone }
    }

    /// Creates an encoder that casts to the types described to the client before the parameters were bound.
    pub fn with_header(
        stream: &ResultStream,
        (described, described_types): &Header,
        formats: &[u16],
        zone: SessionZone,
    ) -> Result<DataRows> {
        let fields = &stream.fields;
        let mut rows = DataRows::new(&stream.types, formats, zone);
        let is_alike = |(field, described): (&Field, &Field)| {
            field.name == described.name
                && (field.ty.common(described.ty).is_some() || field.ty == Type::Text)
        };
        if fields.len() != described.len() || !fields.iter().zip(described).all(is_alike) {
            // Drivers recognize this message and prepare the statement again.
            return Err(ErrorKind::Unsupported.because("cached plan must not change result type"));
        }
        for ((ty, sent, _), described) in rows
            .columns
            .iter_mut()
            .zip(described_types)
            .filter(|((_, sent, _), described)| sent.oid() != described.oid())
        {
            *sent = if ty.is_integer() && matches!(described.ty, Type::Decimal(..)) {
                Type::Decimal(Type::MAX_DIGITS, 0).into()
            } else {
                *described
            };
            if described.ty.is_integer() && !ty.is_integer() && ty.is_number() {
                return Err(
                    ErrorKind::Unsupported.because("cached plan must not change result type")
                );
            }
        }
        Ok(rows)
    }

    fn write(&self, batch: &Batch, kind: u8, out: &mut Vec<u8>) -> Result<()> {
        let columns = batch
            .columns
            .iter()
            .zip(&self.columns)
            .map(|(array, (ty, sent, is_binary))| {
                let array = cast(array, *ty, sent.ty)?;
                Ok(if *is_binary {
                    array
                } else {
                    sent.for_output(array, &self.zone)
                })
            })
            .collect::<Result<Vec<_>>>()?;
        let mut written = Ok(());
        for row in 0..batch.rows {
            message(kind, out, |out| {
                out.extend((columns.len() as u16).to_be_bytes());
                for (array, (_, ty, is_binary)) in columns.iter().zip(&self.columns) {
                    out.extend((-1i32).to_be_bytes());
                    let start = out.len();
                    if array.is_null(row) {
                        continue;
                    }
                    if *is_binary {
                        written = written
                            .clone()
                            .and(binary::write(&array.get(row), *ty, out));
                    } else {
                        ValueStyle::Postgres.write(array, row, ty.ty, out);
                    }
                    let length = (out.len() - start) as u32;
                    out[start - 4..start].copy_from_slice(&length.to_be_bytes());
                }
            });
        }
        written
    }
}

impl Encode for DataRows {
    fn rows(&mut self, batch: &Batch, out: &mut Vec<u8>) -> Result<()> {
        self.write(batch, b'D', out)
    }
}

/// An encoder for `COPY TO`, with one message per row.
pub(super) struct CopyRows {
    /// The header, until it is sent.
    head: Vec<u8>,
    rows: std::result::Result<Separated, DataRows>,
    types: Vec<SqlType>,
    zone: SessionZone,
}

impl CopyRows {
    pub fn new(
        fields: &[Field],
        types: &[SqlType],
        options: &CopyOptions,
        zone: SessionZone,
    ) -> Result<CopyRows> {
        let types = types.to_vec();
        let mut lines = match options.format.as_str() {
            "text" => Separated::tsv(fields, ValueStyle::Postgres, options.header),
            "csv" => Separated::csv(fields, ValueStyle::Postgres, options.header),
            "binary" => {
                return Ok(CopyRows {
                    head: binary::COPY_HEAD.to_vec(),
                    rows: Err(DataRows::new(&types, &[1], zone.clone())),
                    types,
                    zone,
                });
            }
            other => return Err(Error::unsupported(format!("COPY format {other}"))),
        };
        lines.delimiter = options.delimiter.unwrap_or(lines.delimiter);
        lines.null = options.null.clone().map_or(lines.null, String::into_bytes);
        Ok(CopyRows {
            head: lines.header(),
            rows: Ok(lines),
            types,
            zone,
        })
    }
}

impl Encode for CopyRows {
    fn rows(&mut self, batch: &Batch, out: &mut Vec<u8>) -> Result<()> {
        let head = std::mem::take(&mut self.head);
        let mut cell = Vec::new();
        match &self.rows {
            Ok(lines) => {
                if !head.is_empty() {
                    message(b'd', out, |out| out.extend(head));
                }
                let columns = batch
                    .columns
                    .iter()
                    .zip(&self.types)
                    .map(|(array, ty)| ty.for_output(array.clone(), &self.zone));
                let batch = Batch {
                    rows: batch.rows,
                    columns: columns.collect(),
                };
                (0..batch.rows).for_each(|row| {
                    message(b'd', out, |out| lines.line(&batch, row, &mut cell, out))
                });
                Ok(())
            }
            // As in PostgreSQL, the header is sent in the same message as the first row.
            Err(rows) if !head.is_empty() && batch.rows > 0 => {
                rows.write(&batch.slice(0, 1), b'd', &mut cell)?;
                message(b'd', out, |out| out.extend(head.iter().chain(&cell[5..])));
                rows.write(&batch.slice(1, usize::MAX), b'd', out)
            }
            Err(rows) => {
                self.head = head;
                rows.write(batch, b'd', out)
            }
        }
    }

    fn end(&mut self, out: &mut Vec<u8>) -> Result<()> {
        self.rows(&Batch::default(), out)?;
        if self.rows.is_err() {
            message(b'd', out, |out| {
                out.extend(self.head.iter().chain(&[0xff; 2]))
            });
        }
        Ok(())
    }
}
