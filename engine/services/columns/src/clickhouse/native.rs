//! ClickHouse's `Native` format: blocks of rows in columnar layout.

use super::types::type_name;
use crate::{output::encode::Encode, postgres::binary::exactly};
use holdfast_columnar::Batches;
use holdfast_sql::{
    Array, Batch, Budget, Builder, Error, ErrorKind, Field, Reservation, Result, SqlType, Subtype,
    Type, Value, excerpt, list, quote,
};
use std::io::BufRead;

fn write_number(number: usize, out: &mut Vec<u8>) {
    holdfast_varint::write(out, number as u64);
}

fn write_text(text: &[u8], out: &mut Vec<u8>) {
    write_number(text.len(), out);
    out.extend_from_slice(text);
}

/// Returns the size in bytes of a decimal with this precision.
fn decimal_bytes(precision: u8) -> usize {
    match precision {
        ..=9 => 4,
        10..=18 => 8,
        _ => 16,
    }
}

/// Converts a UUID to or from its wire format of two little-endian 64-bit integers.
fn swapped(mut uuid: [u8; 16]) -> [u8; 16] {
    uuid.chunks_mut(8).for_each(<[u8]>::reverse);
    uuid
}

pub(crate) struct NativeWriter {
    fields: Vec<Field>,
    types: Vec<SqlType>,
    has_written: bool,
}

impl NativeWriter {
    pub fn new(fields: &[Field], types: &[SqlType]) -> NativeWriter {
        NativeWriter {
            fields: fields.to_vec(),
            types: types.to_vec(),
            has_written: false,
        }
    }
}

/// Returns the types that alternate in the elements of an array or a map.
fn element_types(ty: SqlType) -> Vec<SqlType> {
    match ty.subtype {
        Subtype::Map(key, value) => vec![key.into(), value.into()],
        _ => ty.element().into_iter().collect(),
    }
}

/// Writes arrays or maps: the end of each, and then the elements of each type. A null is written as an empty one.
fn write_lists(array: &Array, types: &[SqlType], out: &mut Vec<u8>) -> Result<()> {
    let mut elements = Vec::new();
    for list in array.values() {
        if !list.is_null() {
            elements.extend(list::entries(
                [types[0].ty, types[types.len() - 1].ty],
                &list,
            )?);
        }
        out.extend(((elements.len() / types.len()) as u64).to_le_bytes());
    }
    if elements.iter().any(Value::is_null) {
        return Err(Error::unsupported("an array with nulls in Native format"));
    }
    for (first, ty) in types.iter().enumerate() {
        write_values(
            elements.iter().skip(first).step_by(types.len()).cloned(),
            *ty,
            out,
        );
    }
    Ok(())
}

fn write_values(values: impl Iterator<Item = Value>, refined: SqlType, out: &mut Vec<u8>) {
    let ty = refined.ty;
    let width = match ty {
        _ if refined == SqlType::UINT64 => 8,
        Type::Int16 => 2,
        Type::Int32 | Type::Date => 4,
        Type::Decimal(precision, _) => decimal_bytes(precision),
        _ => 8,
    };
    for value in values {
        match ty {
            Type::Bool => out.push(u8::from(value == Value::Bool(true))),
            Type::Float32 => out.extend((value.float() as f32).to_le_bytes()),
            Type::Float64 => out.extend(value.float().to_le_bytes()),
            Type::Uuid => out.extend(swapped(value.uuid_bytes())),
            Type::Text | Type::Bytes | Type::Json => write_text(value.bytes(), out),
            Type::Time | Type::Interval => write_text(ty.show(&value).as_bytes(), out),
            _ => out.extend_from_slice(&value.int().to_le_bytes()[..width]),
        }
    }
}

impl Encode for NativeWriter {
    fn rows(&mut self, batch: &Batch, out: &mut Vec<u8>) -> Result<()> {
        self.has_written = true;
        [self.fields.len(), batch.rows]
            .into_iter()
            .for_each(|count| write_number(count, out));
        for ((field, ty), array) in self.fields.iter().zip(&self.types).zip(&batch.columns) {
            [&field.name, &type_name(field, *ty)]
                .into_iter()
                .for_each(|text| write_text(text.as_bytes(), out));
            if let types @ [_, ..] = &element_types(*ty)[..] {
                write_lists(array, types, out)?;
                continue;
            }
            if field.nullable {
                out.extend((0..batch.rows).map(|row| u8::from(array.is_null(row))));
            } else if array.validity().is_some() {
                return Err(ErrorKind::Internal
                    .because(format!("unexpected null in column {}", quote(&field.name))));
            }
            write_values(array.values(), *ty, out);
        }
        Ok(())
    }

    /// Writes an empty block if there were no rows, so that the client still receives the columns.
    fn end(&mut self, out: &mut Vec<u8>) -> Result<()> {
        if self.has_written {
            Ok(())
        } else {
            self.rows(
                &Batch::of(self.fields.iter().map(|field| field.ty), &[]),
                out,
            )
        }
    }
}

fn read_number(input: &mut impl BufRead) -> Result<usize> {
    let mut number = 0;
    for shift in (0..35).step_by(7) {
        let mut byte = [0];
        input
            .read_exact(&mut byte)
            .map_err(|_| ErrorKind::Value.because("unexpected end of data inside a block"))?;
        number |= usize::from(byte[0] & 0x7f) << shift;
        if byte[0] < 0x80 {
            return Ok(number);
        }
    }
    Err(ErrorKind::Value.because("the data is not in Native format"))
}

fn read_name(input: &mut impl BufRead) -> Result<String> {
    let length = read_number(input)?.min(4096);
    Ok(String::from_utf8_lossy(&exactly(input, length)?).into_owned())
}

/// The wire format of a type's values.
struct Written {
    ty: Type,
    /// The size of a value in bytes, or 0 if values are length-prefixed.
    width: usize,
    is_signed: bool,
    /// For timestamps: the number of fractional second digits.
    digits: u32,
}

fn written(name: &str) -> Option<Written> {
    let (name, arguments) = name
        .strip_suffix(')')
        .and_then(|name| name.split_once('('))
        .unwrap_or((name, ""));
    let numbers: Vec<u8> = arguments
        .split(',')
        .map_while(|number| number.trim().parse().ok())
        .collect();
    let (ty, width) = match (name, &numbers[..]) {
        ("Bool", _) => (Type::Bool, 1),
        ("Int8" | "UInt8", _) => (Type::Int64, 1),
        ("Int16" | "UInt16", _) => (Type::Int64, 2),
        ("Int32" | "UInt32", _) => (Type::Int64, 4),
        ("Int64", _) => (Type::Int64, 8),
        ("UInt64", _) => (SqlType::UINT64.ty, 8),
        ("Float32", _) => (Type::Float32, 4),
        ("Float64", _) => (Type::Float64, 8),
        ("String", _) => (Type::Bytes, 0),
        ("UUID", _) => (Type::Uuid, 16),
        ("Date", _) => (Type::Date, 2),
        ("Date32", _) => (Type::Date, 4),
        ("DateTime", _) => (Type::TimestampTz, 4),
        ("DateTime64", [..=9]) => (Type::TimestampTz, 8),
        ("Decimal", &[precision @ 1..=38, scale]) if scale <= precision => {
            (Type::Decimal(precision, scale), decimal_bytes(precision))
        }
        _ => return None,
    };
    let digits = if name == "DateTime64" {
        numbers[0].into()
    } else {
        0
    };
    Some(Written {
        ty,
        width,
        is_signed: !name.starts_with("UInt") && name != "Date" && name != "DateTime",
        digits,
    })
}

impl Written {
    fn value(&self, bytes: &[u8]) -> Result<Value> {
        let mut all = [if self.is_signed && bytes.last() >= Some(&0x80) {
            0xff
        } else {
            0
        }; 16];
        all[..bytes.len()].copy_from_slice(bytes);
        let number = match (self.ty, i128::from_le_bytes(all)) {
            (Type::Bool, number) => return Ok(Value::Bool(number != 0)),
            (Type::Float32, bits) => return Ok(f64::from(f32::from_bits(bits as u32)).into()),
            (Type::Float64, bits) => return Ok(f64::from_bits(bits as u64).into()),
            (Type::Uuid, _) => return Ok(Value::uuid(swapped(all))),
            (Type::TimestampTz, ticks) => (ticks * 1_000_000).div_euclid(10i128.pow(self.digits)),
            (_, number) => number,
        };
        if self.ty.holds(number) {
            Ok(Value::Int(number))
        } else {
            Err(ErrorKind::Range.because(format!("value out of range for {}", self.ty)))
        }
    }
}

/// Reads arrays or maps, whose elements alternate between the named types, as the text that is stored.
fn read_lists(
    input: &mut impl BufRead,
    names: &[&str],
    rows: usize,
    grow: &mut dyn FnMut(usize) -> Result<()>,
) -> Result<Array> {
    grow(rows * 24)?;
    let ends = exactly(input, rows * 8)?;
    let ends = Vec::from_iter(
        ends.as_chunks()
            .0
            .iter()
            .map(|end| u64::from_le_bytes(*end).min(u32::MAX.into()) as usize),
    );
    if !ends.is_sorted() {
        return Err(ErrorKind::Value.because("the offsets of an array column do not ascend"));
    }
    let columns = names
        .iter()
        .map(|name| read_scalars(input, name.trim(), ends.last().copied().unwrap_or(0), grow));
    let columns = columns.collect::<Result<Vec<_>>>()?;
    let mut lists = Builder::new(Type::Text);
    // Strings are read as bytes, but elements are text.
    let types = [0, columns.len() - 1].map(|at| {
        if columns[at].0 == Type::Bytes {
            Type::Text
        } else {
            columns[at].0
        }
    });
    for (start, end) in [0].iter().chain(&ends).zip(&ends) {
        let values = Vec::from_iter(
            (*start..*end).flat_map(|at| columns.iter().map(move |(_, column)| column.get(at))),
        );
        let list = list::write_map(types, &values)?;
        str::from_utf8(list.bytes())
            .map_err(|_| ErrorKind::Value.because("an element is not valid UTF-8"))?;
        lists.push(&list);
    }
    Ok(lists.finish())
}

fn read_column(
    input: &mut impl BufRead,
    name: &str,
    rows: usize,
    grow: &mut dyn FnMut(usize) -> Result<()>,
) -> Result<(Type, Array)> {
    let elements = match name.strip_suffix(')').and_then(|name| name.split_once('(')) {
        Some(("Array", element)) => vec![element],
        Some(("Map", both)) if let Some((key, value)) = both.split_once(',') => vec![key, value],
        _ => return read_scalars(input, name, rows, grow),
    };
    Ok((Type::Text, read_lists(input, &elements, rows, grow)?))
}

fn read_scalars(
    input: &mut impl BufRead,
    name: &str,
    rows: usize,
    grow: &mut dyn FnMut(usize) -> Result<()>,
) -> Result<(Type, Array)> {
    let inner = name
        .strip_prefix("Nullable(")
        .and_then(|name| name.strip_suffix(')'));
    let written = written(inner.unwrap_or(name))
        .ok_or_else(|| Error::unsupported(format!("type {}", excerpt(name))))?;
    grow(rows * 17)?;
    let nulls = exactly(input, if inner.is_some() { rows } else { 0 })?;
    let fixed = exactly(input, rows * written.width)?;
    let mut column = Builder::new(written.ty);
    for row in 0..rows {
        let text = if written.width == 0 {
            read_number(input)
                .and_then(|length| grow(length).and_then(|()| exactly(input, length)))?
        } else {
            Vec::new()
        };
        column.push(&match written.width {
            _ if nulls.get(row).is_some_and(|is_null| *is_null != 0) => Value::Null,
            0 => Value::Text(text),
            width => written.value(&fixed[row * width..][..width])?,
        });
    }
    Ok((written.ty, column.finish()))
}

fn read_block(input: &mut impl BufRead, budget: &Budget) -> Result<Option<(Vec<Field>, Batch)>> {
    if input.fill_buf()?.is_empty() {
        return Ok(None);
    }
    let columns = read_number(input)?;
    let rows = read_number(input)?;
    let mut memory = Reservation::new("an INSERT block");
    let column = |_| {
        let name = read_name(input)?;
        let ty = read_name(input)?;
        let (ty, array) = read_column(input, &ty, rows, &mut |bytes| memory.grow(budget, bytes))
            .map_err(|error| error.at(format!("column {}", quote(&name))))?;
        Ok((Field::new(name, ty), array))
    };
    let (fields, columns) = (0..columns.clamp(1, 2000))
        .map(column)
        .collect::<Result<_>>()?;
    Ok(Some((fields, Batch { rows, columns })))
}

pub(crate) fn read<'a>(
    mut input: impl BufRead + 'a,
    budget: &'a Budget,
) -> Result<(Vec<Field>, Batches<'a>)> {
    let Some((fields, first)) = read_block(&mut input, budget)? else {
        return Ok((Vec::new(), Box::new(std::iter::empty())));
    };
    let own = fields.clone();
    let later =
        std::iter::from_fn(move || read_block(&mut input, budget).transpose()).map(move |block| {
            match block? {
                (fields, batch) if fields == own => Ok(batch),
                _ => {
                    Err(ErrorKind::Value
                        .because("all blocks of an INSERT must have the same columns"))
                }
            }
        });
    Ok((fields, Box::new(std::iter::once(Ok(first)).chain(later))))
}
