//! Validates the data type and shape that a message declares for a tensor.

use crate::{Malformed, message::excerpt};
use holdfast_tensor::{Data, DataType, Tensor};

/// The maximum number of dimensions of a tensor.
pub(crate) const MAX_RANK: usize = 32;

/// Looks up a data type by its protocol or numpy name, ignoring case.
pub(crate) fn datatype(name: &str) -> Result<DataType, Malformed> {
    if let Some(found) = DataType::named(name) {
        return Ok(found);
    }
    let capitals = name.to_ascii_uppercase();
    let spelled = match capitals.as_str() {
        "FLOAT16" => "FP16",
        "BFLOAT16" => "BF16",
        "FLOAT32" => "FP32",
        "FLOAT64" | "DOUBLE" => "FP64",
        "BOOL_" => "BOOL",
        "STR" | "STR_" | "STRING" | "BYTES_" | "OBJECT" => "BYTES",
        other => other,
    };
    DataType::named(spelled).ok_or_else(|| {
        let known: Vec<&str> = DataType::ALL
            .iter()
            .map(|datatype| datatype.name())
            .collect();
        Malformed(format!(
            "unknown datatype `{}`; expected one of {}",
            excerpt(name),
            known.join(", ")
        ))
    })
}

/// Returns the error for a tensor with more than [`MAX_RANK`] dimensions.
pub(crate) fn too_many_dimensions() -> Malformed {
    Malformed(format!("a tensor may have at most {MAX_RANK} dimensions"))
}

/// Builds a tensor from elements and a shape. One size may be -1, and is then inferred from the element count.
pub(crate) fn shaped(shape: &[i64], data: Data) -> Result<Tensor, Malformed> {
    if shape.len() > MAX_RANK {
        return Err(too_many_dimensions());
    }
    let mut sizes = Vec::with_capacity(shape.len());
    let mut open = None;
    for (at, &size) in shape.iter().enumerate() {
        sizes.push(match usize::try_from(size) {
            Ok(size) => size,
            Err(_) if size == -1 && open.replace(at).is_none() => 1,
            Err(_) => {
                return Err(Malformed(format!(
                    "invalid shape {shape:?}; expected non-negative sizes and at most one -1"
                )));
            }
        });
    }
    if let Some(at) = open {
        let actual = data.len();
        let others = Tensor::count(&sizes);
        let Some(others) = others.filter(|others| *others > 0 && actual.is_multiple_of(*others))
        else {
            return Err(Malformed(format!(
                "cannot infer the -1 in shape {shape:?} from the {actual} elements given"
            )));
        };
        sizes[at] = actual / others;
    }
    Tensor::new(sizes, data).map_err(|error| Malformed(error.0))
}

/// Reads a tensor from raw bytes.
pub(crate) fn from_raw(datatype: DataType, shape: &[i64], raw: &[u8]) -> Result<Tensor, Malformed> {
    let tensor = match (Data::from_raw(datatype, raw), datatype.width()) {
        (Some(data), _) => shaped(shape, data),
        (None, Some(width)) => Err(Malformed(format!("expected a multiple of {width} bytes"))),
        (None, None) => Err(Malformed(
            "the last element is truncated; expected each element to be prefixed with a 4-byte little-endian length"
                .into(),
        )),
    };
    tensor.map_err(|error| error.within(format_args!("{} raw bytes of {datatype}", raw.len())))
}
