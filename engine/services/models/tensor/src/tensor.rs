use crate::{Mismatch, bf16_to_f32, f16_to_f32};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{fmt, ops::Range};

/// Declares the element types, each with its variant, protocol name and Rust type.
macro_rules! datatypes {
    ($($variant:ident $name:literal $element:ty,)+) => {
        /// The element type of a tensor, named as in the Open Inference Protocol.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[schemars(rename = "TensorType")]
        pub enum DataType {
            $(#[doc = $name] #[serde(rename = $name)] $variant,)+
        }

        /// A tensor's elements in row-major order. 16-bit floats are stored as raw bits.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Data {
            $(#[doc = $name] $variant(Vec<$element>),)+
        }

        impl DataType {
            /// All types.
            pub const ALL: &[DataType] = &[$(DataType::$variant),+];

            /// Returns the type's name in the protocol.
            pub fn name(self) -> &'static str {
                match self {
                    $(DataType::$variant => $name,)+
                }
            }
        }

        impl Data {
            /// Returns `count` zeros or empty strings.
            pub fn zeros(datatype: DataType, count: usize) -> Data {
                match datatype {
                    $(DataType::$variant => Data::$variant(vec![Default::default(); count]),)+
                }
            }

            /// Returns the element type.
            pub fn datatype(&self) -> DataType {
                match self {
                    $(Data::$variant(_) => DataType::$variant,)+
                }
            }

            /// Returns the number of elements.
            pub fn len(&self) -> usize {
                match self {
                    $(Data::$variant(all) => all.len(),)+
                }
            }

            /// Appends a range of the elements of `other`.
            ///
            /// # Panics
            /// If `other` has a different type, or `range` is out of bounds.
            pub fn extend_from(&mut self, other: &Data, range: Range<usize>) {
                match (self, other) {
                    $((Data::$variant(to), Data::$variant(from)) => to.extend_from_slice(&from[range]),)+
                    _ => panic!("mismatched element types"),
                }
            }
        }
    };
}

datatypes! {
    Bool "BOOL" bool,
    U8 "UINT8" u8,
    U16 "UINT16" u16,
    U32 "UINT32" u32,
    U64 "UINT64" u64,
    I8 "INT8" i8,
    I16 "INT16" i16,
    I32 "INT32" i32,
    I64 "INT64" i64,
    F16 "FP16" u16,
    BF16 "BF16" u16,
    F32 "FP32" f32,
    F64 "FP64" f64,
    Bytes "BYTES" Vec<u8>,
}

impl DataType {
    /// Looks up a type by its protocol name.
    pub fn named(name: &str) -> Option<DataType> {
        DataType::ALL
            .iter()
            .copied()
            .find(|datatype| datatype.name() == name)
    }

    /// Returns the size of an element in bytes, or `None` for strings.
    pub fn width(self) -> Option<usize> {
        use DataType as T;
        match self {
            T::Bool | T::U8 | T::I8 => Some(1),
            T::U16 | T::I16 | T::F16 | T::BF16 => Some(2),
            T::U32 | T::I32 | T::F32 => Some(4),
            T::U64 | T::I64 | T::F64 => Some(8),
            T::Bytes => None,
        }
    }

    /// Whether the elements are floats.
    pub fn is_float(self) -> bool {
        use DataType as T;
        matches!(self, T::F16 | T::BF16 | T::F32 | T::F64)
    }
}

impl fmt::Display for DataType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

fn put<T: Copy, const N: usize>(all: &[T], to: &mut Vec<u8>, bytes: impl Fn(T) -> [u8; N]) {
    to.extend(all.iter().flat_map(|value| bytes(*value)));
}

fn take<T, const N: usize>(raw: &[u8], value: impl Fn([u8; N]) -> T) -> Option<Vec<T>> {
    let (chunks, rest) = raw.as_chunks::<N>();
    rest.is_empty()
        .then(|| chunks.iter().map(|chunk| value(*chunk)).collect())
}

fn texts(mut raw: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut all = Vec::new();
    while !raw.is_empty() {
        let (length, rest) = raw.split_first_chunk()?;
        let (text, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        all.push(text.to_vec());
        raw = rest;
    }
    Some(all)
}

impl Data {
    /// Whether there are no elements.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns an element as a number, or `None` for strings.
    pub fn number(&self, at: usize) -> Option<f64> {
        Some(match self {
            Data::Bool(all) => f64::from(all[at]),
            Data::U8(all) => all[at].into(),
            Data::U16(all) => all[at].into(),
            Data::U32(all) => all[at].into(),
            Data::U64(all) => all[at] as f64,
            Data::I8(all) => all[at].into(),
            Data::I16(all) => all[at].into(),
            Data::I32(all) => all[at].into(),
            Data::I64(all) => all[at] as f64,
            Data::F16(all) => f16_to_f32(all[at]).into(),
            Data::BF16(all) => bf16_to_f32(all[at]).into(),
            Data::F32(all) => all[at].into(),
            Data::F64(all) => all[at],
            Data::Bytes(_) => return None,
        })
    }

    /// Formats an element for display. Floats use the shortest form that round-trips.
    pub fn show(&self, at: usize) -> String {
        match self {
            Data::Bool(all) => all[at].to_string(),
            Data::U64(all) => all[at].to_string(),
            Data::I64(all) => all[at].to_string(),
            Data::F32(all) => all[at].to_string(),
            Data::Bytes(all) => String::from_utf8_lossy(&all[at]).into_owned(),
            _ => self.number(at).unwrap_or_default().to_string(),
        }
    }

    /// Appends the raw encoding: little-endian, with each string prefixed by its 32-bit length.
    pub fn write_raw(&self, to: &mut Vec<u8>) {
        match self {
            Data::Bool(all) => put(all, to, |value| [u8::from(value)]),
            Data::U8(all) => to.extend_from_slice(all),
            Data::U16(all) | Data::F16(all) | Data::BF16(all) => put(all, to, u16::to_le_bytes),
            Data::U32(all) => put(all, to, u32::to_le_bytes),
            Data::U64(all) => put(all, to, u64::to_le_bytes),
            Data::I8(all) => put(all, to, i8::to_le_bytes),
            Data::I16(all) => put(all, to, i16::to_le_bytes),
            Data::I32(all) => put(all, to, i32::to_le_bytes),
            Data::I64(all) => put(all, to, i64::to_le_bytes),
            Data::F32(all) => put(all, to, f32::to_le_bytes),
            Data::F64(all) => put(all, to, f64::to_le_bytes),
            Data::Bytes(all) => {
                for text in all {
                    to.extend((text.len() as u32).to_le_bytes());
                    to.extend_from_slice(text);
                }
            }
        }
    }

    /// Returns the length of the raw encoding in bytes.
    pub fn raw_len(&self) -> usize {
        match self {
            Data::Bytes(all) => all.iter().map(|text| 4 + text.len()).sum(),
            _ => self.len() * self.datatype().width().unwrap_or_default(),
        }
    }

    /// Decodes the raw encoding. Returns `None` if the last element is truncated.
    pub fn from_raw(datatype: DataType, raw: &[u8]) -> Option<Data> {
        Some(match datatype {
            DataType::Bool => Data::Bool(take(raw, |[byte]| byte != 0)?),
            DataType::U8 => Data::U8(raw.to_vec()),
            DataType::U16 => Data::U16(take(raw, u16::from_le_bytes)?),
            DataType::U32 => Data::U32(take(raw, u32::from_le_bytes)?),
            DataType::U64 => Data::U64(take(raw, u64::from_le_bytes)?),
            DataType::I8 => Data::I8(take(raw, i8::from_le_bytes)?),
            DataType::I16 => Data::I16(take(raw, i16::from_le_bytes)?),
            DataType::I32 => Data::I32(take(raw, i32::from_le_bytes)?),
            DataType::I64 => Data::I64(take(raw, i64::from_le_bytes)?),
            DataType::F16 => Data::F16(take(raw, u16::from_le_bytes)?),
            DataType::BF16 => Data::BF16(take(raw, u16::from_le_bytes)?),
            DataType::F32 => Data::F32(take(raw, f32::from_le_bytes)?),
            DataType::F64 => Data::F64(take(raw, f64::from_le_bytes)?),
            DataType::Bytes => Data::Bytes(texts(raw)?),
        })
    }
}

/// Elements with a shape. The element count always matches the shape.
#[derive(Clone, Debug, PartialEq)]
pub struct Tensor {
    shape: Vec<usize>,
    data: Data,
}

impl Tensor {
    /// Returns the element count of a shape, or `None` if the product of its non-zero dimensions overflows.
    pub fn count(shape: &[usize]) -> Option<usize> {
        let product =
            (shape.iter()).try_fold(1usize, |all, size| all.checked_mul(*size.max(&1)))?;
        Some(if shape.contains(&0) { 0 } else { product })
    }

    /// Creates a tensor. Fails if the shape does not match the element count.
    pub fn new(shape: Vec<usize>, data: Data) -> Result<Tensor, Mismatch> {
        match Tensor::count(&shape) {
            Some(count) if count == data.len() => Ok(Tensor { shape, data }),
            Some(count) => Err(Mismatch(format!(
                "shape {shape:?} has {count} elements, but {} are given",
                data.len()
            ))),
            None => Err(Mismatch(format!("shape {shape:?} is too large"))),
        }
    }

    /// Returns the sizes of the dimensions.
    pub fn shape(&self) -> &[usize] {
        &self.shape
    }

    /// Returns the elements.
    pub fn data(&self) -> &Data {
        &self.data
    }

    /// Returns the shape and the elements, consuming the tensor.
    pub fn into_parts(self) -> (Vec<usize>, Data) {
        (self.shape, self.data)
    }

    /// Returns the element type.
    pub fn datatype(&self) -> DataType {
        self.data.datatype()
    }

    /// Returns the size of the first dimension, or 1 for a scalar.
    pub fn rows(&self) -> usize {
        self.shape.first().copied().unwrap_or(1)
    }

    /// Returns the dimensions after the first.
    pub fn row_shape(&self) -> &[usize] {
        self.shape.get(1..).unwrap_or_default()
    }

    /// Returns the number of elements per row.
    pub fn row_len(&self) -> usize {
        self.row_shape().iter().product()
    }

    /// Copies a range of rows.
    ///
    /// # Panics
    /// If `rows` is out of bounds.
    #[must_use]
    pub fn slice(&self, rows: Range<usize>) -> Tensor {
        let mut data = Data::zeros(self.datatype(), 0);
        let width = self.row_len();
        data.extend_from(&self.data, rows.start * width..rows.end * width);
        let shape = [&[rows.len()], self.row_shape()].concat();
        Tensor { shape, data }
    }

    /// Concatenates tensors along the first dimension. Returns `None` if there are none, or their rows differ in type
    /// or shape.
    pub fn join<'a>(tensors: impl IntoIterator<Item = &'a Tensor>) -> Option<Tensor> {
        let mut tensors = tensors.into_iter();
        let first = tensors.next()?;
        let mut all = first.slice(0..first.rows());
        for tensor in tensors {
            if (tensor.datatype(), tensor.row_shape()) != (all.datatype(), all.row_shape()) {
                return None;
            }
            all.data.extend_from(&tensor.data, 0..tensor.data.len());
            all.shape[0] = all.shape[0].checked_add(tensor.rows())?;
        }
        Some(all)
    }

    /// Whether both tensors have the same shape, type and bits. Unlike `==`, it distinguishes 0 from -0, and treats
    /// identical NaNs as equal.
    pub fn is_identical(&self, other: &Tensor) -> bool {
        let raw = |tensor: &Tensor| {
            let mut raw = Vec::new();
            tensor.data.write_raw(&mut raw);
            raw
        };
        (self.datatype(), &self.shape) == (other.datatype(), &other.shape)
            && raw(self) == raw(other)
    }

    /// Returns the index of the first element that differs from `other`. Floats differ if they exceed `tolerance` both
    /// absolutely and relatively; other elements must be equal. Returns 0 if the types or shapes differ.
    pub fn difference(&self, other: &Tensor, tolerance: f64) -> Option<usize> {
        if (self.datatype(), &self.shape) != (other.datatype(), &other.shape) {
            return Some(0);
        }
        let is_float = self.datatype().is_float();
        (0..self.data.len()).find(|&at| match (self.data.number(at), other.data.number(at)) {
            (Some(a), Some(b)) if is_float => {
                let is_near = b.is_finite() && (a - b).abs() <= tolerance * b.abs().max(1.0);
                !(a == b || is_near || (a.is_nan() && b.is_nan()))
            }
            _ => self.data.show(at) != other.data.show(at),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raw_encoding_round_trips_for_every_datatype() {
        for &datatype in DataType::ALL {
            let raw: &[u8] = match datatype {
                DataType::Bytes => b"\x02\0\0\0hi\0\0\0\0",
                _ => &[1, 0, 0, 1, 1, 0, 1, 0],
            };
            let data = Data::from_raw(datatype, raw).unwrap();
            let mut back = Vec::new();
            data.write_raw(&mut back);
            assert_eq!((&*back, data.raw_len()), (raw, raw.len()));
            let is_cut = Data::from_raw(datatype, &raw[1..]).is_none();
            assert_eq!(is_cut, datatype.width() != Some(1));
        }
    }

    #[test]
    fn rows_are_concatenated_and_sliced() {
        let first = Tensor::new(vec![1, 2], Data::I64(vec![1, 2])).unwrap();
        let two = Tensor::new(vec![2, 2], Data::I64(vec![3, 4, 5, 6])).unwrap();
        let all = Tensor::join([&first, &two]).unwrap();
        assert_eq!((all.slice(0..1), all.slice(1..3)), (first, two));
        let wide = Tensor::new(vec![1, 3], Data::I64(vec![0; 3])).unwrap();
        assert_eq!(Tensor::join([&all, &wide]), None);
        assert!(Tensor::new(vec![0, usize::MAX, 2], Data::I64(vec![])).is_err());
    }

    #[test]
    fn only_floats_have_a_tolerance() {
        let of = |data| Tensor::new(vec![2], data).unwrap();
        let floats = of(Data::F32(vec![f32::NAN, 1000.0]));
        let near = of(Data::F32(vec![f32::NAN, 1000.001]));
        assert_eq!(floats.difference(&near, 1e-5), None);
        assert_eq!(floats.difference(&near, 1e-7), Some(1));
        let a = Data::I64(vec![1, 1 << 60]);
        let b = Data::I64(vec![1, (1 << 60) + 1]);
        assert_eq!(of(a).difference(&of(b), 1.0), Some(1));
    }
}
