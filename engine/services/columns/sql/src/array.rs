use crate::{Type, Value, scale::untagged, value::order_floats};
use polars_arrow::{
    array::{
        Array as Arrow, BinaryViewArray, BooleanArray, MutableBinaryViewArray, MutableBooleanArray,
        MutablePrimitiveArray, PrimitiveArray, View,
    },
    bitmap::Bitmap,
    compute::concatenate::concatenate_unchecked,
    datatypes::ArrowDataType,
};
use polars_compute::{filter::filter_with_bitmap, gather::take_unchecked};
use std::cmp::Ordering;

/// The values of a column, in the physical representation of their [`Type`].
#[derive(Clone, Debug)]
pub enum Array {
    /// Booleans.
    Bool(BooleanArray),
    /// Integers, dates, times, and decimals of up to 18 digits.
    Int(PrimitiveArray<i64>),
    /// Longer decimals, and intervals.
    Wide(PrimitiveArray<i128>),
    /// Floating-point numbers.
    Float(PrimitiveArray<f64>),
    /// Text and byte strings.
    Text(BinaryViewArray),
}

/// Evaluates the same expression for whichever Polars array an [`Array`] holds.
macro_rules! with_array {
    ($array:expr, $inner:ident => $body:expr) => {
        match $array {
            Array::Bool($inner) => $body,
            Array::Int($inner) => $body,
            Array::Wide($inner) => $body,
            Array::Float($inner) => $body,
            Array::Text($inner) => $body,
        }
    };
}

impl Array {
    /// The row index that selects a null row.
    pub(crate) const NO_ROW: u32 = u32::MAX;

    /// Creates an array from values.
    pub fn of<'a>(ty: Type, values: impl IntoIterator<Item = &'a Value>) -> Array {
        let mut builder = Builder::new(ty);
        values.into_iter().for_each(|value| builder.push(value));
        builder.finish()
    }

    /// Creates an array with the same value in all rows.
    pub fn repeat(ty: Type, value: &Value, rows: usize) -> Array {
        Array::of(ty, [value]).spread(rows)
    }

    /// Creates an array of integers.
    pub fn ints(values: Vec<i64>) -> Array {
        Array::Int(PrimitiveArray::from_vec(values))
    }

    pub(crate) fn bools(values: Bitmap) -> Array {
        Array::Bool(BooleanArray::new(ArrowDataType::Boolean, values, None))
    }

    /// Returns the underlying Polars array.
    pub fn arrow(&self) -> &dyn Arrow {
        with_array!(self, array => array)
    }

    /// Wraps a Polars array, if it has one of the five supported representations.
    pub fn from_arrow(array: &dyn Arrow) -> Option<Array> {
        let any = array.as_any();
        None.or_else(|| any.downcast_ref().cloned().map(Array::Int))
            .or_else(|| any.downcast_ref().cloned().map(Array::Text))
            .or_else(|| any.downcast_ref().cloned().map(Array::Float))
            .or_else(|| any.downcast_ref().cloned().map(Array::Bool))
            .or_else(|| any.downcast_ref().cloned().map(Array::Wide))
    }

    fn of_kernel(array: Box<dyn Arrow>) -> Array {
        Array::from_arrow(&*array).expect("a kernel keeps the form")
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        with_array!(self, array => array.len())
    }

    /// Returns whether the array has no rows.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the validity bitmap, or `None` if there are no nulls.
    pub fn validity(&self) -> Option<&Bitmap> {
        with_array!(self, array => array.validity()).filter(|valid| valid.unset_bits() > 0)
    }

    /// Replaces the validity bitmap.
    #[must_use]
    pub fn with_validity(mut self, validity: Option<Bitmap>) -> Array {
        with_array!(&mut self, array => array.set_validity(validity));
        self
    }

    /// Returns whether the row is null.
    pub fn is_null(&self, row: usize) -> bool {
        with_array!(self, array => array.validity()).is_some_and(|valid| !valid.get_bit(row))
    }

    /// Returns the value of a row.
    pub fn get(&self, row: usize) -> Value {
        match self {
            _ if self.is_null(row) => Value::Null,
            Array::Bool(array) => Value::Bool(array.value(row)),
            Array::Int(array) => array.value(row).into(),
            Array::Wide(array) => Value::Int(array.value(row)),
            Array::Float(array) => Value::Float(array.value(row)),
            Array::Text(array) => Value::Text(array.value(row).to_vec()),
        }
    }

    /// Iterates over all values.
    pub fn values(&self) -> impl Iterator<Item = Value> {
        (0..self.len()).map(|row| self.get(row))
    }

    /// Compares two rows that are not null.
    pub(crate) fn compare(&self, row: usize, other: usize) -> Ordering {
        match self {
            Array::Bool(array) => array.value(row).cmp(&array.value(other)),
            Array::Int(array) => array.value(row).cmp(&array.value(other)),
            Array::Wide(array) => untagged(array.value(row)).cmp(&untagged(array.value(other))),
            Array::Float(array) => order_floats(array.value(row), array.value(other)),
            Array::Text(array) => array.value(row).cmp(array.value(other)),
        }
    }

    /// Compares a row that is not null with a value.
    pub(crate) fn compare_with(&self, row: usize, value: &Value) -> Ordering {
        match (self, value) {
            (Array::Int(array), Value::Int(value)) => i128::from(array.value(row)).cmp(value),
            (Array::Wide(array), Value::Int(value)) => {
                untagged(array.value(row)).cmp(&untagged(*value))
            }
            (Array::Text(array), Value::Text(value)) => array.value(row).cmp(value),
            _ => self.get(row).cmp(value),
        }
    }

    /// Keeps the rows whose bits are set.
    #[must_use]
    pub fn filter(&self, mask: &Bitmap) -> Array {
        Array::of_kernel(filter_with_bitmap(self.arrow(), mask))
    }

    /// Returns the rows at these indexes.
    ///
    /// # Panics
    /// Panics if an index is out of bounds.
    #[must_use]
    #[allow(unsafe_code, reason = "polars has no gather that checks its places")]
    pub fn take(&self, rows: &[u32]) -> Array {
        let last = rows.iter().copied().max();
        let indexes = match last {
            Some(Array::NO_ROW) if self.is_empty() => {
                return Array::of_kernel(polars_arrow::array::new_null_array(
                    self.arrow().dtype().clone(),
                    rows.len(),
                ));
            }
            Some(Array::NO_ROW) => {
                let indexes: Vec<u32> = rows
                    .iter()
                    .map(|row| if *row == Array::NO_ROW { 0 } else { *row })
                    .collect();
                let taken = self.take(&indexes);
                let is_row = bits(rows, |row| *row != Array::NO_ROW);
                let validity = taken
                    .validity()
                    .map_or(is_row.clone(), |valid| valid & &is_row);
                return taken.with_validity(Some(validity));
            }
            _ => PrimitiveArray::from_slice(rows),
        };
        assert!(
            last.is_none_or(|last| (last as usize) < self.len()),
            "row index out of bounds"
        );
        // SAFETY: the assertion above checked that all indexes are in bounds.
        Array::of_kernel(unsafe { take_unchecked(self.arrow(), &indexes) })
    }

    /// Returns a range of rows without copying.
    #[must_use]
    pub fn slice(&self, first: usize, rows: usize) -> Array {
        let mut slice = self.clone();
        with_array!(&mut slice, array => array.slice(first, rows));
        slice
    }

    /// Concatenates one or more arrays of the same type.
    pub fn concat<'a>(arrays: impl IntoIterator<Item = &'a Array>) -> Array {
        let arrays: Vec<&dyn Arrow> = arrays.into_iter().map(Array::arrow).collect();
        Array::of_kernel(concatenate_unchecked(&arrays).expect("the arrays have one type"))
    }

    /// Broadcasts a single-row constant to `rows` rows.
    pub(crate) fn spread(self, rows: usize) -> Array {
        if self.len() == rows {
            self
        } else {
            self.take(&vec![0; rows])
        }
    }

    /// Copies strings out of larger shared buffers, so that the array retains only the memory of its own rows.
    #[must_use]
    pub fn compact(self) -> Array {
        match self {
            Array::Text(array) if array.total_buffer_len() > array.total_bytes_len() => {
                Array::Text(array.gc())
            }
            other => other,
        }
    }

    /// Copies strings into new buffers. Otherwise, concatenating many small arrays retains one buffer for each.
    #[must_use]
    pub fn repacked(self) -> Array {
        match self {
            Array::Text(array) => Array::Text(array.gc()),
            other => other,
        }
    }

    /// Returns the memory used by the rows.
    pub fn size(&self) -> usize {
        match self {
            Array::Bool(array) => array.len() / 4,
            Array::Int(_) | Array::Float(_) => self.len() * 8,
            Array::Wide(array) => array.len() * 16,
            Array::Text(array) => array.len() * 16 + array.total_bytes_len(),
        }
    }

    /// Returns a bitmap of the rows of a boolean array that are true.
    pub(crate) fn true_mask(&self) -> Bitmap {
        let Array::Bool(array) = self else {
            unreachable!("conditions are boolean");
        };
        self.validity()
            .map_or_else(|| array.values().clone(), |valid| array.values() & valid)
    }
}

/// Builds a bitmap by applying a predicate to each item.
pub fn bits<T>(items: &[T], mut test: impl FnMut(&T) -> bool) -> Bitmap {
    let mut byte = |chunk: &[T]| {
        chunk
            .iter()
            .enumerate()
            .fold(0, |byte, (at, item)| byte | u8::from(test(item)) << at)
    };
    let (chunks, rest) = items.as_chunks::<8>();
    let mut bytes: Vec<u8> = chunks.iter().map(|chunk| byte(chunk)).collect();
    bytes.push(byte(rest));
    Bitmap::from_u8_vec(bytes, items.len())
}

/// Remembers a result for recent strings of one array. The strings of a dictionary-encoded column share their views, so a
/// view serves as a dictionary code.
pub(crate) struct ViewCache<T>(Vec<Option<(u128, T)>>);

impl<T> Default for ViewCache<T> {
    fn default() -> Self {
        ViewCache(Vec::new())
    }
}

impl<T> ViewCache<T> {
    const BITS: u32 = 9;

    #[inline]
    pub fn get(&mut self, view: &View, compute: impl FnOnce() -> T) -> &T {
        if self.0.is_empty() {
            self.0.resize_with(1 << Self::BITS, || None);
        }
        let view = view.as_u128();
        let hash = (view as u64 ^ ((view >> 64) as u64).rotate_left(21))
            .wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let slot = &mut self.0[(hash >> (64 - Self::BITS)) as usize];
        slot.take_if(|(known, _)| *known != view);
        &slot.get_or_insert_with(|| (view, compute())).1
    }
}

/// An array builder.
#[derive(Debug)]
pub struct Builder(MutableColumn);

#[derive(Debug)]
enum MutableColumn {
    Bool(MutableBooleanArray),
    Int(MutablePrimitiveArray<i64>),
    Wide(MutablePrimitiveArray<i128>),
    Float(MutablePrimitiveArray<f64>),
    Text(MutableBinaryViewArray<[u8]>),
}

impl Builder {
    /// Creates a builder for a type.
    pub fn new(ty: Type) -> Builder {
        Builder(match ty {
            Type::Bool => MutableColumn::Bool(MutableBooleanArray::new()),
            _ if ty.is_float() => MutableColumn::Float(MutablePrimitiveArray::new()),
            _ if ty.is_string() => MutableColumn::Text(MutableBinaryViewArray::new()),
            _ if ty.is_wide() => MutableColumn::Wide(MutablePrimitiveArray::new()),
            _ => MutableColumn::Int(MutablePrimitiveArray::new()),
        })
    }

    /// Adds a value of the array's type.
    pub fn push(&mut self, value: &Value) {
        let value = (!value.is_null()).then_some(value);
        match &mut self.0 {
            MutableColumn::Bool(array) => {
                array.push(value.map(|value| matches!(value, Value::Bool(true))))
            }
            MutableColumn::Int(array) => array.push(value.map(|value| value.int() as i64)),
            MutableColumn::Wide(array) => array.push(value.map(Value::int)),
            MutableColumn::Float(array) => array.push(value.map(Value::float)),
            MutableColumn::Text(array) => array.push(value.map(Value::bytes)),
        }
    }

    /// Appends a string to a text array.
    pub fn push_text(&mut self, text: &[u8]) {
        let MutableColumn::Text(array) = &mut self.0 else {
            unreachable!("the array is a text array");
        };
        array.push_value(text);
    }

    /// Returns the finished array.
    pub fn finish(self) -> Array {
        match self.0 {
            MutableColumn::Bool(array) => Array::Bool(array.into()),
            MutableColumn::Int(array) => Array::Int(array.into()),
            MutableColumn::Wide(array) => Array::Wide(array.into()),
            MutableColumn::Float(array) => Array::Float(array.into()),
            MutableColumn::Text(array) => Array::Text(array.into()),
        }
    }
}

/// A batch of rows in columnar form.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    /// The number of rows.
    pub rows: usize,
    /// The columns. There may be none.
    pub columns: Vec<Array>,
}

impl Batch {
    /// Creates a batch from rows.
    pub fn of(types: impl IntoIterator<Item = Type>, rows: &[Vec<Value>]) -> Batch {
        let column = |(at, ty)| Array::of(ty, rows.iter().map(|row: &Vec<Value>| &row[at]));
        Batch {
            rows: rows.len(),
            columns: types.into_iter().enumerate().map(column).collect(),
        }
    }

    fn map(&self, rows: usize, column: impl FnMut(&Array) -> Array) -> Batch {
        Batch {
            rows,
            columns: self.columns.iter().map(column).collect(),
        }
    }

    /// Keeps the rows whose bits are set.
    #[must_use]
    pub fn filter(&self, mask: &Bitmap) -> Batch {
        self.map(mask.set_bits(), |column| column.filter(mask))
    }

    /// Returns the rows at these indexes.
    #[must_use]
    pub fn take(&self, rows: &[u32]) -> Batch {
        self.map(rows.len(), |column| column.take(rows))
    }

    /// Returns up to `limit` rows starting at `first`, without copying.
    #[must_use]
    pub fn slice(&self, first: usize, limit: usize) -> Batch {
        let rows = limit.min(self.rows - first);
        self.map(rows, |column| column.slice(first, rows))
    }

    /// Concatenates one or more batches with the same types. Each input column is freed as soon as it is copied.
    pub fn concat(mut batches: Vec<Batch>) -> Batch {
        let rows = batches.iter().map(|batch| batch.rows).sum();
        let width = batches[0].columns.len();
        let last = |_| {
            Array::concat(
                &batches
                    .iter_mut()
                    .filter_map(|batch| batch.columns.pop())
                    .collect::<Vec<_>>(),
            )
        };
        let mut columns: Vec<Array> = (0..width).map(last).collect();
        columns.reverse();
        Batch { rows, columns }
    }

    /// See [`Array::compact`].
    #[must_use]
    pub fn compact(self) -> Batch {
        Batch {
            rows: self.rows,
            columns: self.columns.into_iter().map(Array::compact).collect(),
        }
    }

    /// Returns the values of a row.
    pub fn row(&self, row: usize) -> Vec<Value> {
        self.columns.iter().map(|column| column.get(row)).collect()
    }

    /// Returns the memory used by the rows.
    pub fn size(&self) -> usize {
        self.columns.iter().map(Array::size).sum()
    }
}
