//! Converts elements between types.
//!
//! Most operators compute floats of every width in `f64` and integers in `i64`, and round once at the end. For `+`,
//! `-`, `*`, `/` and square roots, the result is bit-identical to arithmetic in the narrower type.

use crate::budget::RunError;
use holdfast_tensor::{
    Data, DataType, Tensor, bf16_from_f32, bf16_to_f32, f16_from_f32, f16_to_f32,
};
use std::borrow::Cow;

/// Creates a tensor.
#[inline]
pub fn tensor(shape: Vec<usize>, data: Data) -> Result<Tensor, RunError> {
    Tensor::new(shape, data).map_err(|reason| RunError::Shape(reason.0))
}

/// Returns the elements as `f64`. Strings become NaN.
pub fn floats(data: &Data) -> Cow<'_, [f64]> {
    match data {
        Data::F64(all) => Cow::Borrowed(all),
        Data::F32(all) => all.iter().map(|value| f64::from(*value)).collect(),
        _ => (0..data.len())
            .map(|at| data.number(at).unwrap_or(f64::NAN))
            .collect(),
    }
}

/// Returns the elements as `f32`.
pub fn singles(data: &Data) -> Cow<'_, [f32]> {
    match data {
        Data::F32(all) => Cow::Borrowed(all),
        _ => floats(data).iter().map(|value| *value as f32).collect(),
    }
}

/// Returns the elements as integers. Floats are truncated, and NaN becomes 0.
pub fn ints(data: &Data) -> Cow<'_, [i64]> {
    match data {
        Data::I64(all) => Cow::Borrowed(all),
        Data::U64(all) => all.iter().map(|value| *value as i64).collect(),
        _ => floats(data).iter().map(|value| *value as i64).collect(),
    }
}

/// Returns an order-preserving integer key for a float. Both zeros are equal, and NaN sorts last.
#[inline]
pub fn order(value: f64) -> i64 {
    let bits = (value + 0.0).to_bits() as i64;
    if value.is_nan() {
        i64::MAX
    } else {
        bits ^ ((bits >> 63) & i64::MAX)
    }
}

/// Returns order-preserving integer keys for the elements.
pub fn orders(data: &Data) -> Cow<'_, [i64]> {
    match data {
        Data::F32(all) => all.iter().map(|value| order(f64::from(*value))).collect(),
        _ if data.datatype().is_float() => floats(data).iter().map(|value| order(*value)).collect(),
        _ => ints(data),
    }
}

/// Converts `f64` values to the given type.
pub fn from_floats(datatype: DataType, all: Vec<f64>) -> Data {
    let narrow = all.iter().map(|value| *value as f32);
    match datatype {
        DataType::F64 => Data::F64(all),
        DataType::F32 => Data::F32(narrow.collect()),
        DataType::F16 => Data::F16(narrow.map(f16_from_f32).collect()),
        DataType::BF16 => Data::BF16(narrow.map(bf16_from_f32).collect()),
        DataType::Bool => Data::Bool(all.iter().map(|value| *value != 0.0).collect()),
        DataType::U64 => Data::U64(all.iter().map(|value| *value as u64).collect()),
        _ => from_ints(datatype, all.iter().map(|value| *value as i64).collect()),
    }
}

/// Converts integers to the given type. Out-of-range values wrap around.
pub fn from_ints(datatype: DataType, all: Vec<i64>) -> Data {
    macro_rules! cast {
        ($variant:ident $element:ty) => {
            Data::$variant(all.iter().map(|value| *value as $element).collect())
        };
    }
    match datatype {
        DataType::I64 => Data::I64(all),
        DataType::Bool => Data::Bool(all.iter().map(|value| *value != 0).collect()),
        DataType::U8 => cast!(U8 u8),
        DataType::U16 => cast!(U16 u16),
        DataType::U32 => cast!(U32 u32),
        DataType::U64 => cast!(U64 u64),
        DataType::I8 => cast!(I8 i8),
        DataType::I16 => cast!(I16 i16),
        DataType::I32 => cast!(I32 i32),
        DataType::F32 => cast!(F32 f32),
        DataType::Bytes => Data::Bytes(all.iter().map(|value| value.to_string().into()).collect()),
        _ => from_floats(datatype, all.iter().map(|value| *value as f64).collect()),
    }
}

fn parse<T: std::str::FromStr>(texts: &[Vec<u8>]) -> Result<Vec<T>, RunError> {
    let parse = |text: &Vec<u8>| {
        let text = String::from_utf8_lossy(text);
        let error = |_| RunError::Value(format!("the string `{text:.40}` is not a number"));
        text.trim().parse().map_err(error)
    };
    texts.iter().map(parse).collect()
}

/// Converts elements to another type.
pub fn cast(data: &Data, to: DataType) -> Result<Data, RunError> {
    Ok(match data {
        _ if data.datatype() == to => data.clone(),
        Data::Bytes(texts) if to.is_float() => from_floats(to, parse(texts)?),
        Data::Bytes(texts) => from_ints(to, parse(texts)?),
        Data::U64(_) if to.is_float() => from_floats(to, floats(data).into_owned()),
        _ if data.datatype().is_float() => from_floats(to, floats(data).into_owned()),
        _ => from_ints(to, ints(data).into_owned()),
    })
}

/// Canonicalizes every NaN, because processors differ in the sign and payload that they produce.
pub fn canonical(tensor: Tensor) -> Result<Tensor, RunError> {
    fn replace<T: Copy>(all: &mut [T], nan: T, is_nan: impl Fn(T) -> bool) {
        for value in all {
            *value = if is_nan(*value) { nan } else { *value };
        }
    }
    let (shape, mut data) = tensor.into_parts();
    match &mut data {
        Data::F32(all) => replace(all, f32::from_bits(0x7fc0 << 16), f32::is_nan),
        Data::F64(all) => replace(all, f64::from_bits(0x7ff8 << 48), f64::is_nan),
        Data::F16(all) => replace(all, 0x7e00, |value| f16_to_f32(value).is_nan()),
        Data::BF16(all) => replace(all, 0x7fc0, |value| bf16_to_f32(value).is_nan()),
        _ => {}
    }
    self::tensor(shape, data)
}
