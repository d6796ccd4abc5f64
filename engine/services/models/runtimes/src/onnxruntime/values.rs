//! Converts between tensors and the values of ONNX Runtime.

use half::{
    bf16, f16,
    slice::{HalfBitsSliceExt as _, HalfFloatSliceExt as _},
};
use holdfast_tensor::{Data, DataType, Spec, Tensor};
use ort::{
    Error, Result,
    session::SessionInputValue,
    value::{
        DynValue, DynValueTypeMarker, PrimitiveTensorElementType, TensorElementType, TensorRef,
        ValueType,
    },
};
use std::{collections::BTreeMap, fmt::Debug};

/// Borrows an input for the library. Only strings are copied.
pub(super) fn input(tensor: &Tensor) -> Result<SessionInputValue<'_>> {
    let shape = tensor.shape();
    match tensor.data() {
        Data::Bool(all) => lend(shape, all),
        Data::U8(all) => lend(shape, all),
        Data::U16(all) => lend(shape, all),
        Data::U32(all) => lend(shape, all),
        Data::U64(all) => lend(shape, all),
        Data::I8(all) => lend(shape, all),
        Data::I16(all) => lend(shape, all),
        Data::I32(all) => lend(shape, all),
        Data::I64(all) => lend(shape, all),
        Data::F16(all) => lend(shape, all.reinterpret_cast::<f16>()),
        Data::BF16(all) => lend(shape, all.reinterpret_cast::<bf16>()),
        Data::F32(all) => lend(shape, all),
        Data::F64(all) => lend(shape, all),
        Data::Bytes(all) => {
            let texts = all.iter().enumerate().map(|(at, bytes)| text(at, bytes));
            let texts = texts.collect::<Result<Vec<String>>>()?;
            Ok(ort::value::Tensor::from_string_array((shape, texts.as_slice()))?.into())
        }
    }
}

fn lend<'a, T>(shape: &'a [usize], all: &'a [T]) -> Result<SessionInputValue<'a>>
where
    T: PrimitiveTensorElementType + Clone + Debug + 'static,
{
    Ok(TensorRef::from_array_view((shape, all))?.into())
}

fn text(at: usize, bytes: &[u8]) -> Result<String> {
    let text = str::from_utf8(bytes)
        .ok()
        .filter(|text| !text.contains('\0'));
    text.map(str::to_owned)
        .ok_or_else(|| Error::new(format!("element {at} must be UTF-8 without NUL bytes")))
}

/// Copies a result out of the library.
pub(super) fn output(spec: &Spec, value: &DynValue) -> Result<Tensor> {
    let (shape, data) = match value.dtype() {
        ValueType::Tensor { shape, .. } => {
            let shape = shape.iter().map(|size| *size as usize).collect();
            (shape, elements(spec.datatype, value)?)
        }
        _ => table(&spec.labels, value)?,
    };
    Tensor::new(shape, data).map_err(|mismatch| Error::new(mismatch.0))
}

fn elements(datatype: DataType, value: &DynValue) -> Result<Data> {
    Ok(match datatype {
        DataType::Bool => Data::Bool(copy(value)?),
        DataType::U8 => Data::U8(copy(value)?),
        DataType::U16 => Data::U16(copy(value)?),
        DataType::U32 => Data::U32(copy(value)?),
        DataType::U64 => Data::U64(copy(value)?),
        DataType::I8 => Data::I8(copy(value)?),
        DataType::I16 => Data::I16(copy(value)?),
        DataType::I32 => Data::I32(copy(value)?),
        DataType::I64 => Data::I64(copy(value)?),
        DataType::F16 => Data::F16(copy::<f16>(value)?.reinterpret_cast().to_vec()),
        DataType::BF16 => Data::BF16(copy::<bf16>(value)?.reinterpret_cast().to_vec()),
        DataType::F32 => Data::F32(copy(value)?),
        DataType::F64 => Data::F64(copy(value)?),
        DataType::Bytes => {
            let (_, texts) = value.try_extract_strings()?;
            Data::Bytes(texts.into_iter().map(String::into_bytes).collect())
        }
    })
}

fn copy<T: PrimitiveTensorElementType + Clone>(value: &DynValue) -> Result<Vec<T>> {
    Ok(value.try_extract_tensor::<T>()?.1.to_vec())
}

/// Turns the maps of ZipMap into rows, with a column for each label.
fn table(labels: &[String], value: &DynValue) -> Result<(Vec<usize>, Data)> {
    let maps = value.try_extract_sequence::<DynValueTypeMarker>()?;
    let mut all = Vec::with_capacity(maps.len() * labels.len());
    for map in &maps {
        match map.dtype() {
            ValueType::Map {
                key: TensorElementType::String,
                ..
            } => {
                let pairs = map.try_extract_key_values::<String, f32>()?;
                row(pairs, labels, &mut all)?;
            }
            _ => row(map.try_extract_key_values::<i64, f32>()?, labels, &mut all)?,
        }
    }
    Ok((vec![maps.len(), labels.len()], Data::F32(all)))
}

fn row<K: ToString>(pairs: Vec<(K, f32)>, labels: &[String], to: &mut Vec<f32>) -> Result<()> {
    let named = pairs
        .into_iter()
        .map(|(key, value)| (key.to_string(), value));
    let named: BTreeMap<String, f32> = named.collect();
    for label in labels {
        let missing = || Error::new(format!("the class `{label}` is missing"));
        to.push(*named.get(label).ok_or_else(missing)?);
    }
    Ok(())
}
