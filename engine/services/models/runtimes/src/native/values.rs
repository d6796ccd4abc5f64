//! Converts between tensors and the four types that rten computes with.

use holdfast_tensor::{Data, DataType, Failed, Spec, Tensor, f16_from_f32, f16_to_f32};
use rten::{Value, ValueOrView};
use rten_tensor::{Layout as _, TensorView};
use std::fmt::Debug;

/// Whether rten supports this type, natively or through a substitute.
pub(super) fn is_supported(datatype: DataType) -> bool {
    use DataType as T;
    matches!(
        datatype,
        T::Bool | T::U8 | T::I8 | T::I32 | T::I64 | T::F16 | T::F32 | T::F64
    )
}

/// Borrows an input for rten, or copies it into the substitute type.
pub(super) fn input<'a>(spec: &Spec, tensor: &'a Tensor) -> Result<ValueOrView<'a>, Failed> {
    let shape = tensor.shape();
    let integers = |all: Vec<i32>| rten_tensor::Tensor::from_data(shape, all).into();
    let floats = |all: Vec<f32>| rten_tensor::Tensor::from_data(shape, all).into();
    Ok(match tensor.data() {
        Data::U8(all) => TensorView::from_data(shape, all.as_slice()).into(),
        Data::I8(all) => TensorView::from_data(shape, all.as_slice()).into(),
        Data::I32(all) => TensorView::from_data(shape, all.as_slice()).into(),
        Data::F32(all) => TensorView::from_data(shape, all.as_slice()).into(),
        Data::Bool(all) => integers(all.iter().map(|value| i32::from(*value)).collect()),
        Data::F16(all) => floats(all.iter().map(|value| f16_to_f32(*value)).collect()),
        Data::I64(all) => integers(narrow(spec, all, |value| i32::try_from(value).ok())?),
        Data::F64(all) => floats(narrow(spec, all, |value| {
            Some(value as f32).filter(|near| near.is_finite() == value.is_finite())
        })?),
        _ => return Err(Failed(format!("rten does not support input {spec}"))),
    })
}

fn narrow<A: Copy + Debug, B>(
    spec: &Spec,
    all: &[A],
    convert: impl Fn(A) -> Option<B>,
) -> Result<Vec<B>, Failed> {
    let mut narrowed = Vec::with_capacity(all.len());
    for (at, &value) in all.iter().enumerate() {
        narrowed.push(convert(value).ok_or_else(|| {
            Failed(format!(
                "element {at} of input `{}` is {value:?}, which does not fit the 32 bits that rten uses for {}",
                spec.name, spec.datatype
            ))
        })?);
    }
    Ok(narrowed)
}

/// Converts an rten result to the type declared in the signature.
pub(super) fn output(spec: &Spec, value: Value) -> Result<Tensor, Failed> {
    use DataType as T;
    let shape = value.shape().to_vec();
    let data = match (spec.datatype, value) {
        (T::U8, Value::UInt8Tensor(all)) => Data::U8(all.into_data()),
        (T::I8, Value::Int8Tensor(all)) => Data::I8(all.into_data()),
        (T::I32, Value::Int32Tensor(all)) => Data::I32(all.into_data()),
        (T::F32, Value::FloatTensor(all)) => Data::F32(all.into_data()),
        (T::Bool, Value::Int32Tensor(all)) => Data::Bool(map_elements(all, |element| element != 0)),
        (T::I64, Value::Int32Tensor(all)) => Data::I64(map_elements(all, i64::from)),
        (T::F16, Value::FloatTensor(all)) => Data::F16(map_elements(all, f16_from_f32)),
        (T::F64, Value::FloatTensor(all)) => Data::F64(map_elements(all, f64::from)),
        (_, other) => {
            let found = other.dtype();
            return Err(Failed(format!("rten returned a {found} for output {spec}")));
        }
    };
    Tensor::new(shape, data).map_err(|mismatch| Failed(mismatch.0))
}

fn map_elements<A: Clone, B>(all: rten_tensor::Tensor<A>, convert: impl Fn(A) -> B) -> Vec<B> {
    all.into_data().into_iter().map(convert).collect()
}
