//! Reads the `data` of a tensor, flat or nested.

use super::{cursor::Cursor, number};
use crate::{
    Malformed,
    layout::{MAX_RANK, too_many_dimensions},
};
use holdfast_tensor::{Data, DataType, bf16_from_f32, bf16_to_f32, f16_from_f32, f16_to_f32};

/// The sizes of nested arrays, outermost first. Empty for a scalar.
#[derive(Default)]
pub(super) struct Nesting {
    rank: usize,
    sizes: [i64; MAX_RANK],
}

impl Nesting {
    /// Returns the sizes.
    pub fn sizes(&self) -> &[i64] {
        &self.sizes[..self.rank]
    }
}

/// The parser state for one `data` member.
struct Reader<'a> {
    datatype: DataType,
    capacity: usize,
    nesting: &'a mut Nesting,
}

/// Reads elements and records their nesting. `claimed` is the element count that the shape declares.
pub(super) fn read(
    cursor: &mut Cursor<'_>,
    datatype: DataType,
    claimed: usize,
    nesting: &mut Nesting,
) -> Result<Data, Malformed> {
    // Each element takes at least two bytes, including its comma.
    let capacity = claimed.min(cursor.rest().len() / 2);
    let reader = Reader {
        datatype,
        capacity,
        nesting,
    };
    Ok(match datatype {
        DataType::Bool => Data::Bool(reader.all(cursor, number::boolean)?),
        DataType::U8 => Data::U8(reader.all(cursor, number::integer)?),
        DataType::U16 => Data::U16(reader.all(cursor, number::integer)?),
        DataType::U32 => Data::U32(reader.all(cursor, number::integer)?),
        DataType::U64 => Data::U64(reader.all(cursor, number::integer)?),
        DataType::I8 => Data::I8(reader.all(cursor, number::integer)?),
        DataType::I16 => Data::I16(reader.all(cursor, number::integer)?),
        DataType::I32 => Data::I32(reader.all(cursor, number::integer)?),
        DataType::I64 => Data::I64(reader.all(cursor, number::integer)?),
        DataType::F16 => {
            Data::F16(reader.all(cursor, |at| number::half(at, f16_from_f32, f16_to_f32))?)
        }
        DataType::BF16 => {
            Data::BF16(reader.all(cursor, |at| number::half(at, bf16_from_f32, bf16_to_f32))?)
        }
        DataType::F32 => Data::F32(reader.all(cursor, number::single)?),
        DataType::F64 => Data::F64(reader.all(cursor, number::double)?),
        DataType::Bytes => Data::Bytes(reader.all(cursor, |at| {
            Some(at.text("").ok()?.into_owned().into_bytes())
        })?),
    })
}

impl Reader<'_> {
    fn all<T>(
        mut self,
        cursor: &mut Cursor<'_>,
        element: impl Fn(&mut Cursor<'_>) -> Option<T>,
    ) -> Result<Vec<T>, Malformed> {
        // The brackets before the first element give the rank. A size is -1 until the first array of its depth ends.
        let mut ahead = *cursor;
        while ahead.eat(b'[') {
            let size = self.nesting.sizes.get_mut(self.nesting.rank);
            *size.ok_or_else(too_many_dimensions)? = -1;
            self.nesting.rank += 1;
        }
        let mut all = Vec::with_capacity(self.capacity);
        match self.nesting.rank {
            0 => self.push(cursor, &element, &mut all)?,
            _ => self.array(cursor, 0, &element, &mut all)?,
        }
        Ok(all)
    }

    fn array<T>(
        &mut self,
        cursor: &mut Cursor<'_>,
        depth: usize,
        element: &impl Fn(&mut Cursor<'_>) -> Option<T>,
        all: &mut Vec<T>,
    ) -> Result<(), Malformed> {
        let expected = "an array, as in the first row of `data`";
        let first = all.len();
        let count = if depth + 1 == self.nesting.rank {
            cursor.array(expected, |cursor, _| self.push(cursor, element, all))?
        } else {
            cursor.array(expected, |cursor, _| {
                self.array(cursor, depth + 1, element, all)
            })?
        } as i64;
        let size = &mut self.nesting.sizes[depth];
        if *size >= 0 && *size != count {
            return Err(Malformed(format!(
                "the array that starts at element {first} has {count} items, but those before it have {size}"
            )));
        }
        *size = count;
        Ok(())
    }

    #[inline(always)]
    fn push<T>(
        &self,
        cursor: &mut Cursor<'_>,
        element: &impl Fn(&mut Cursor<'_>) -> Option<T>,
        all: &mut Vec<T>,
    ) -> Result<(), Malformed> {
        let start = *cursor;
        let value =
            element(cursor).ok_or_else(|| element_error(start, self.datatype, all.len()))?;
        all.push(value);
        Ok(())
    }
}

#[cold]
fn element_error(cursor: Cursor<'_>, datatype: DataType, index: usize) -> Malformed {
    let expected = match datatype {
        DataType::Bool => "true, false, 1 or 0".to_owned(),
        DataType::Bytes => "a string".to_owned(),
        _ if datatype.is_float() => format!("a number in the range of {datatype}"),
        _ => format!("an integer in the range of {datatype}"),
    };
    cursor
        .expected(&expected)
        .within(format_args!("element {index}"))
}
