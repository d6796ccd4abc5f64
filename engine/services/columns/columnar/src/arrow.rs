//! Converts between SQL types and the Arrow and Parquet types that other programs read and write.

use crate::error::{encode_error, unreadable};
use holdfast_sql::{
    Array, Builder, Error, ErrorKind, Result, Type, Value, cast,
    time::{DAY, Interval, SECOND},
};
use polars_arrow::{
    array::{Array as Arrow, PrimitiveArray},
    datatypes::{ArrowDataType as Of, TimeUnit},
};
use polars_compute::cast::cast_default;

/// Returns the Arrow type for a SQL type. Types that Arrow readers handle inconsistently become text.
pub(crate) fn arrow_type(ty: Type) -> Of {
    match ty {
        Type::Bool => Of::Boolean,
        Type::Int16 => Of::Int16,
        Type::Int32 => Of::Int32,
        Type::Int64 => Of::Int64,
        Type::Decimal(precision, scale) => Of::Decimal(precision.into(), scale.into()),
        Type::Float32 => Of::Float32,
        Type::Float64 => Of::Float64,
        Type::Bytes => Of::LargeBinary,
        Type::Date => Of::Date32,
        Type::Time => Of::Time64(TimeUnit::Microsecond),
        Type::Timestamp => Of::Timestamp(TimeUnit::Microsecond, None),
        Type::TimestampTz => Of::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
        Type::Text | Type::Uuid | Type::Json | Type::Interval => Of::LargeUtf8,
    }
}

pub(crate) fn to_arrow(array: &Array, ty: Type) -> Result<Box<dyn Arrow>> {
    fn mapped<A: Copy + polars_arrow::types::NativeType, B: polars_arrow::types::NativeType>(
        array: &PrimitiveArray<A>,
        to: Of,
        map: impl Fn(A) -> B,
    ) -> Box<dyn Arrow> {
        PrimitiveArray::new(
            to,
            array
                .values()
                .iter()
                .copied()
                .map(map)
                .collect::<Vec<_>>()
                .into(),
            array.validity().cloned(),
        )
        .boxed()
    }
    let array = &array.clone().untagged();
    Ok(match (array, arrow_type(ty)) {
        _ if ty == Type::Interval => return to_arrow(&cast(array, ty, Type::Text)?, Type::Text),
        (Array::Int(numbers), to @ Of::Int16) => mapped(numbers, to, |number| number as i16),
        (Array::Int(numbers), to @ (Of::Int32 | Of::Date32)) => {
            mapped(numbers, to, |number| number as i32)
        }
        (Array::Int(numbers), to @ Of::Decimal(..)) => mapped(numbers, to, i128::from),
        (Array::Int(numbers), to) => numbers.clone().to(to).boxed(),
        (Array::Wide(numbers), to) => numbers.clone().to(to).boxed(),
        (Array::Float(numbers), to @ Of::Float32) => mapped(numbers, to, |number| number as f32),
        (Array::Text(texts), to @ Of::LargeUtf8) => {
            cast_default(&texts.to_utf8view().map_err(encode_error)?, &to).map_err(encode_error)?
        }
        (other, to) => cast_default(other.arrow(), &to).map_err(encode_error)?,
    })
}

/// Returns the SQL type that can hold the values of an Arrow type.
pub(crate) fn sql_type(of: &Of) -> Result<Type> {
    Ok(match of.to_storage() {
        Of::Boolean => Type::Bool,
        Of::Int8 | Of::UInt8 | Of::Int16 => Type::Int16,
        Of::UInt16 | Of::Int32 => Type::Int32,
        Of::UInt32 | Of::Int64 => Type::Int64,
        Of::UInt64 => Type::Decimal(20, 0),
        Of::Decimal(precision @ 1..=38, scale)
        | Of::Decimal32(precision @ 1..=38, scale)
        | Of::Decimal64(precision @ 1..=38, scale)
            if scale <= precision =>
        {
            Type::Decimal(*precision as u8, *scale as u8)
        }
        Of::Float32 => Type::Float32,
        Of::Float64 => Type::Float64,
        Of::Utf8 | Of::LargeUtf8 | Of::Utf8View | Of::Null => Type::Text,
        Of::Binary | Of::LargeBinary | Of::BinaryView | Of::FixedSizeBinary(_) => Type::Bytes,
        Of::Date32 | Of::Date64 => Type::Date,
        Of::Time32(_) | Of::Time64(_) => Type::Time,
        Of::Timestamp(_, None) => Type::Timestamp,
        Of::Timestamp(_, Some(_)) => Type::TimestampTz,
        Of::Duration(_) => Type::Interval,
        Of::Dictionary(_, values, _) => return sql_type(values),
        other => {
            return Err(Error::unsupported(format!(
                "type {}",
                format!("{other:?}").split('(').next().unwrap_or_default()
            )));
        }
    })
}

/// Converts an array to its [`sql_type`].
pub(crate) fn from_arrow(array: &dyn Arrow) -> Result<Array> {
    let of = array.dtype().to_storage();
    let ty = sql_type(array.dtype())?;
    let converted = |to: &Of| cast_default(array, to).map_err(unreadable);
    let form = |array: Box<dyn Arrow>| {
        Array::from_arrow(&*array).ok_or_else(|| Error::unsupported(format!("type {of:?}")))
    };
    let numbers = match of {
        Of::Null => return Ok(Array::repeat(ty, &Value::Null, array.len())),
        Of::Dictionary(_, values, _) => return from_arrow(&*converted(values)?),
        Of::Boolean | Of::Float64 | Of::BinaryView => return form(array.to_boxed()),
        Of::Float32 => return form(converted(&Of::Float64)?),
        Of::Utf8 => return from_arrow(&*converted(&Of::LargeUtf8)?),
        Of::LargeUtf8 => return from_arrow(&*converted(&Of::Utf8View)?),
        Of::Binary => return from_arrow(&*converted(&Of::LargeBinary)?),
        _ if ty.is_string() => return form(converted(&Of::BinaryView)?),
        _ => array.as_any(),
    };
    let micros = |count: i128| match of {
        Of::Date64 => count.div_euclid((DAY / 1000).into()),
        Of::Time32(unit) | Of::Time64(unit) | Of::Timestamp(unit, _) | Of::Duration(unit) => {
            match unit {
                TimeUnit::Second => count * i128::from(SECOND),
                TimeUnit::Millisecond => count * 1000,
                TimeUnit::Microsecond => count,
                TimeUnit::Nanosecond => count.div_euclid(1000),
            }
        }
        _ => count,
    };
    let value = |count: i128| {
        if ty == Type::Interval {
            micros(count)
                * Interval {
                    months: 0,
                    micros: 1,
                }
                .pack()
        } else {
            micros(count)
        }
    };
    macro_rules! first_of {
        ($($native:ty)+) => { None$(.or_else(|| numbers.downcast_ref::<PrimitiveArray<$native>>().map(|numbers| whole_numbers(numbers, ty, value))))+ };
    }
    first_of!(i64 i32 i128 i16 i8 u64 u32 u16 u8)
        .unwrap_or_else(|| Err(Error::unsupported(format!("type {of:?}"))))
}

fn whole_numbers<T: polars_arrow::types::NativeType + Ord + Into<i128>>(
    numbers: &PrimitiveArray<T>,
    ty: Type,
    value: impl Fn(i128) -> i128,
) -> Result<Array> {
    let bounds = match numbers.validity() {
        None => [
            numbers.values().iter().copied().min(),
            numbers.values().iter().copied().max(),
        ],
        Some(_) => [
            numbers.non_null_values_iter().min(),
            numbers.non_null_values_iter().max(),
        ],
    };
    if bounds
        .into_iter()
        .flatten()
        .any(|bound| !ty.holds(value(bound.into())))
    {
        return Err(ErrorKind::Range.because(format!("value out of range for {ty}")));
    }
    if !ty.is_wide() {
        return Ok(Array::ints(
            numbers
                .values()
                .iter()
                .map(|number| value((*number).into()) as i64)
                .collect(),
        )
        .with_validity(numbers.validity().cloned()));
    }
    let mut wide = Builder::new(ty);
    numbers.iter().for_each(|number| {
        wide.push(&number.map_or(Value::Null, |number| Value::Int(value((*number).into()))))
    });
    Ok(wide.finish())
}
