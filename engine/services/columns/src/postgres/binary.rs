//! Values in PostgreSQL's binary format.

use super::wire::{Fields, utf8};
use holdfast_columnar::Batches;
use holdfast_sql::{
    Batch, Error, ErrorKind, Field, Result, SqlType, Subtype, Type, Value, list, quote,
    time::{DAY, Interval},
};
use std::io::{BufRead, Read};

/// The header of a binary `COPY`: the signature, no flags, and an empty extension area.
pub(super) const COPY_HEAD: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
/// The days from 1970 to 2000, which is PostgreSQL's epoch.
const EPOCH: i64 = 10_957;
/// The row count and the size in bytes at which a `COPY` batch is full.
const BATCH: (usize, usize) = (4096, 4 << 20);
/// The sign field of a negative decimal.
const NEGATIVE: u16 = 0x4000;
const JSONB: u32 = 3802;

/// Returns the size of a value in bytes, or -1 for a variable-length type.
pub(crate) fn size_of(ty: SqlType) -> i16 {
    if ty.subtype.is_oid() { 4 } else { size(ty.ty) }
}

fn size(ty: Type) -> i16 {
    match ty {
        Type::Bool => 1,
        Type::Int16 => 2,
        Type::Int32 | Type::Float32 | Type::Date => 4,
        Type::Int64 | Type::Float64 | Type::Time | Type::Timestamp | Type::TimestampTz => 8,
        Type::Uuid | Type::Interval => 16,
        Type::Decimal(..) | Type::Text | Type::Bytes | Type::Json => -1,
    }
}

fn epoch(ty: Type) -> i128 {
    match ty {
        Type::Date => EPOCH.into(),
        _ if ty.is_timestamp() => (EPOCH * DAY).into(),
        _ => 0,
    }
}

pub(super) fn write(value: &Value, ty: SqlType, out: &mut Vec<u8>) -> Result<()> {
    match ty.element() {
        Some(element) => {
            let values = list::read(element.ty, &value.text())?;
            let head = [
                u32::from(!values.is_empty()),
                values.iter().any(Value::is_null).into(),
                element.oid(),
                values.len() as u32,
                1,
            ];
            out.extend(
                head[..if values.is_empty() { 3 } else { 5 }]
                    .iter()
                    .flat_map(|word| word.to_be_bytes()),
            );
            for value in values {
                out.extend((-1i32).to_be_bytes());
                let start = out.len();
                if !value.is_null() {
                    write(&value, element, out)?;
                    let length = (out.len() - start) as u32;
                    out[start - 4..start].copy_from_slice(&length.to_be_bytes());
                }
            }
        }
        None if ty.subtype.is_oid() => out.extend((value.int() as u32).to_be_bytes()),
        None if ty.subtype == Subtype::Numeric => {
            let (ty, value) = Type::read_decimal(&ty.show(value))?;
            write_plain(&value, ty, out);
        }
        None => {
            // `jsonb` starts with a version byte.
            out.extend((ty.subtype == Subtype::Jsonb).then_some(1));
            write_plain(value, ty.ty, out);
        }
    }
    Ok(())
}

/// Returns the encoding of infinity, or of minus infinity.
fn infinity(ty: Type, is_negative: bool) -> i128 {
    let largest = (1 << (8 * size(ty) - 1)) - 1;
    if is_negative { -largest - 1 } else { largest }
}

fn write_plain(value: &Value, ty: Type, out: &mut Vec<u8>) {
    match ty {
        Type::Bool => out.push(u8::from(*value == Value::Bool(true))),
        Type::Float32 => out.extend((value.float() as f32).to_be_bytes()),
        Type::Float64 => out.extend(value.float().to_be_bytes()),
        Type::Uuid => out.extend(value.uuid_bytes()),
        Type::Text | Type::Bytes | Type::Json => out.extend(value.bytes()),
        Type::Interval => {
            let Interval { months, micros } = Interval::unpack(value.int());
            out.extend(
                (micros % DAY)
                    .to_be_bytes()
                    .into_iter()
                    .chain(((micros / DAY) as i32).to_be_bytes())
                    .chain(months.to_be_bytes()),
            );
        }
        Type::Decimal(_, scale) => {
            // The digits are in base 10,000, aligned at the decimal point.
            let text = ty.show(&Value::Int(value.int().abs()));
            let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
            let padded = format!(
                "{whole:0>0$}{fraction:0<1$}",
                whole.len().next_multiple_of(4),
                fraction.len().next_multiple_of(4)
            );
            let digits: Vec<u16> = padded
                .as_bytes()
                .chunks(4)
                .map(|four| {
                    four.iter()
                        .fold(0, |number, digit| number * 10 + u16::from(digit - b'0'))
                })
                .collect();
            let head = [
                digits.len() as u16,
                whole.len().div_ceil(4) as u16 - 1,
                if value.int() < 0 { NEGATIVE } else { 0 },
                scale.into(),
            ];
            out.extend(head.into_iter().chain(digits).flat_map(u16::to_be_bytes));
        }
        _ => {
            let number = if ty.is_infinite(value.int()) {
                infinity(ty, value.int() < 0)
            } else {
                value.int() - epoch(ty)
            };
            out.extend(&number.to_be_bytes()[16 - size(ty) as usize..]);
        }
    }
}

/// Parses a decimal, keeping the precision and scale that it is written with.
pub(super) fn decimal(text: &str) -> Result<(Type, Value)> {
    match Type::read_number(text)? {
        (ty, value) if let Some((integer_digits, scale)) = ty.digits() => {
            Ok((Type::decimal(integer_digits, scale), value))
        }
        _ => Type::read_decimal(text),
    }
}

fn decimal_text(mut fields: Fields<'_>) -> Result<String> {
    let count = fields.short()?;
    let weight = i32::from(fields.short()? as i16);
    let sign = fields.short()?;
    let scale = fields.short()?;
    let digits = (0..count)
        .map(|_| fields.short())
        .collect::<Result<Vec<_>>>()?;
    if sign & !NEGATIVE != 0 || weight > 10 {
        return Err(ErrorKind::Range.because("a numeric value is out of range or NaN"));
    }
    let digit = |power: i32| {
        format!(
            "{:04}",
            usize::try_from(weight - power)
                .ok()
                .and_then(|at| digits.get(at))
                .unwrap_or(&0)
        )
    };
    let (whole, fraction): (String, String) = (
        (0..=weight.max(0)).rev().map(digit).collect(),
        (1..=10).map(|power| digit(-power)).collect(),
    );
    Ok(format!(
        "{}{whole}.{}",
        if sign == NEGATIVE { "-" } else { "" },
        &fraction[..usize::from(scale.min(40))]
    ))
}

fn read(bytes: &[u8], ty: Type) -> Result<Value> {
    let signed = |bytes: &[u8]| {
        bytes.iter().fold(
            if bytes.first() >= Some(&0x80) { -1 } else { 0 },
            |number: i128, byte| number << 8 | i128::from(*byte),
        )
    };
    let value = match ty {
        _ if size(ty) > 0 && size(ty) as usize != bytes.len() => {
            return Err(ErrorKind::Value.because(format!(
                "invalid length for a binary {ty}: {} bytes",
                bytes.len()
            )));
        }
        Type::Bool => Value::Bool(bytes[0] != 0),
        Type::Float32 => f64::from(f32::from_bits(signed(bytes) as u32)).into(),
        Type::Float64 => f64::from_bits(signed(bytes) as u64).into(),
        Type::Uuid => Value::uuid(signed(bytes).to_be_bytes()),
        Type::Bytes => Value::Text(bytes.to_vec()),
        // `jsonb` starts with a version byte.
        Type::Json => ty.read(utf8(bytes.strip_prefix(&[1]).unwrap_or(bytes))?)?,
        Type::Text => utf8(bytes)?.into(),
        Type::Decimal(..) => ty.read(&decimal_text(Fields(bytes))?)?,
        Type::Interval => {
            let micros = signed(&bytes[..8]) + signed(&bytes[8..12]) * i128::from(DAY);
            Value::Int(
                Interval {
                    months: signed(&bytes[12..]) as i32,
                    micros: 0,
                }
                .pack()
                    + micros
                        * Interval {
                            months: 0,
                            micros: 1,
                        }
                        .pack(),
            )
        }
        _ => match (ty.infinity(), signed(bytes)) {
            (Some(own), number) if number == infinity(ty, number < 0) => {
                return Ok(Value::Int(own * number.signum()));
            }
            (_, number) => Value::Int(number + epoch(ty)),
        },
    };
    match value {
        Value::Int(number) if !ty.holds(number) => {
            Err(ErrorKind::Range.because(format!("value out of range for {ty}")))
        }
        value => Ok(value),
    }
}

/// Decodes a parameter with this type OID. An array is converted to its text form, which `ANY` accepts.
pub(super) fn parameter(bytes: &[u8], oid: u32) -> Result<(Type, Value)> {
    let ty = match (Type::of_oid(oid), oid) {
        (Some(Type::Decimal(..)), _) => return decimal(&decimal_text(Fields(bytes))?),
        (Some(ty), _) => ty,
        (None, JSONB) => Type::Json,
        (None, 18 | 19 | 1042 | 1043) => Type::Text,
        (None, 26 | 2205 | 2206) => {
            return Ok((
                Type::Int64,
                Value::Int((read(bytes, Type::Int32)?.int() as u32).into()),
            ));
        }
        (None, 199 | 1000..=1028 | 1115 | 1182 | 1183 | 1185 | 1187 | 1231 | 2951 | 3807) => {
            return Ok((Type::Text, array_text(Fields(bytes))?.into()));
        }
        _ => {
            return Err(Error::unsupported(format!(
                "binary format for type OID {oid}"
            )));
        }
    };
    Ok((ty, read(bytes, ty)?))
}

fn array_text(mut fields: Fields<'_>) -> Result<String> {
    let (dimensions, _, oid, mut elements) = (
        fields.int()?,
        fields.int()?,
        fields.int()? as u32,
        Vec::new(),
    );
    if !(0..=1).contains(&dimensions)
        || SqlType::of_oid(oid, -1).is_none_or(|ty| ty.element().is_some())
    {
        return Err(Error::unsupported("this array type"));
    }
    fields.bytes(8 * dimensions as usize)?;
    while !fields.0.is_empty() {
        elements.push(match usize::try_from(fields.int()?) {
            Ok(length) => parameter(fields.bytes(length)?, oid).map(|(ty, value)| {
                format!(
                    "\"{}\"",
                    ty.show(&value).replace('\\', "\\\\").replace('"', "\\\"")
                )
            })?,
            Err(_) => "NULL".into(),
        });
    }
    Ok(format!("{{{}}}", elements.join(",")))
}

/// Reads exactly `length` bytes. The buffer grows only as data arrives.
pub(crate) fn exactly(input: &mut impl Read, length: usize) -> Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(length.min(1 << 16));
    if input.take(length as u64).read_to_end(&mut bytes)? == length {
        Ok(bytes)
    } else {
        Err(ErrorKind::Value.because("unexpected end of data inside a row"))
    }
}

/// Reads the rows of a binary `COPY`. The decimals of the `exact` columns must not be rounded.
pub(crate) fn read_copy<'a>(
    mut input: impl BufRead + 'a,
    fields: Vec<Field>,
    exact: Vec<String>,
) -> Result<(Vec<Field>, Batches<'a>)> {
    if exactly(&mut input, COPY_HEAD.len())? != COPY_HEAD {
        return Err(ErrorKind::Value.because("the data is not in COPY binary format"));
    }
    let own = fields.clone();
    let mut batch = move || {
        let mut rows = Vec::new();
        let mut size = 0;
        while rows.len() < BATCH.0 && size < BATCH.1 && !input.fill_buf()?.is_empty() {
            match Fields(&exactly(&mut input, 2)?).short()? {
                u16::MAX => continue,
                count if usize::from(count) == own.len() => {}
                count => {
                    return Err(ErrorKind::Value
                        .because(format!("a row has {count} values, expected {}", own.len())));
                }
            }
            let mut value =
                |field: &Field| match usize::try_from(Fields(&exactly(&mut input, 4)?).int()?) {
                    Ok(length) if length > 64 << 20 => {
                        Err(ErrorKind::Limit.because("a value exceeds 64 MiB"))
                    }
                    Ok(length) if exact.contains(&field.name) => {
                        size += length;
                        field
                            .ty
                            .read_exactly(&decimal_text(Fields(&exactly(&mut input, length)?))?)
                    }
                    Ok(length) => {
                        read(&exactly(&mut input, length)?, field.ty).inspect(|_| size += length)
                    }
                    Err(_) => Ok(Value::Null),
                };
            rows.push(
                own.iter()
                    .map(|field| {
                        value(field)
                            .map_err(|error| error.at(format!("column {}", quote(&field.name))))
                    })
                    .collect::<Result<_>>()?,
            );
        }
        Ok((!rows.is_empty()).then(|| Batch::of(own.iter().map(|field| field.ty), &rows)))
    };
    Ok((
        fields,
        Box::new(std::iter::from_fn(move || batch().transpose())),
    ))
}
