//! Type-independent data movement: gathering, broadcasting, transposing and concatenating.

use crate::{
    budget::{self, Budget, MAX_ELEMENTS, RunError, TEXT_OVERHEAD},
    values::tensor,
};
use holdfast_tensor::{Data, Tensor};
use std::borrow::Cow;

/// Resolves an axis. Negative values count from the end.
pub fn axis(axis: i64, rank: usize) -> Result<usize, RunError> {
    let error = |_| RunError::Shape(format!("axis {axis} is out of range for rank {rank}"));
    index(axis, rank).map_err(error)
}

/// Resolves an element index. Negative values count from the end.
#[inline]
pub fn index(index: i64, size: usize) -> Result<usize, RunError> {
    let position = if index < 0 {
        index + size as i64
    } else {
        index
    };
    (usize::try_from(position)
        .ok()
        .filter(|position| *position < size))
    .ok_or_else(|| RunError::Value(format!("the index {index} is out of range for size {size}")))
}

/// Returns for each axis whether it is among `axes`.
pub fn marked(axes: &[i64], rank: usize) -> Result<Vec<bool>, RunError> {
    let mut marks = vec![false; rank];
    for index in axes {
        marks[axis(*index, rank)?] = true;
    }
    Ok(marks)
}

/// Returns the number of elements before, along and after an axis.
pub fn around(shape: &[usize], axis: usize) -> (usize, usize, usize) {
    let before = &shape[..axis];
    let after = &shape[axis + 1..];
    (before.iter().product(), shape[axis], after.iter().product())
}

/// Returns the stride of each axis.
pub fn strides(shape: &[usize]) -> Vec<isize> {
    let stride = |axis| around(shape, axis).2 as isize;
    (0..shape.len()).map(stride).collect()
}

/// Returns the offset of each element of a view with the given shape, strides and first offset.
pub fn offsets(shape: &[usize], strides: &[isize], first: usize) -> Vec<u32> {
    if shape.contains(&0) {
        return Vec::new();
    }
    let mut all = Vec::with_capacity(shape.iter().product());
    all.push(first as u32);
    for (&size, &stride) in shape.iter().zip(strides).rev() {
        let inner = all.len();
        for step in 1..size {
            all.extend_from_within(..inner);
            let shift = (stride * step as isize) as i32;
            for offset in &mut all[step * inner..] {
                *offset = offset.wrapping_add_signed(shift);
            }
        }
    }
    all
}

/// Copies the elements at the given offsets, which must be in bounds.
pub fn pick(data: &Data, offsets: &[u32], budget: &Budget) -> Result<Data, RunError> {
    fn copy<T: Clone>(all: &[T], offsets: &[u32]) -> Vec<T> {
        offsets.iter().map(|at| all[*at as usize].clone()).collect()
    }
    if let Data::Bytes(all) = data {
        let lengths = offsets.iter().map(|at| all[*at as usize].len());
        let bytes = lengths.fold(offsets.len() * TEXT_OVERHEAD, usize::saturating_add);
        pay_for_texts(bytes, budget)?;
    }
    macro_rules! dispatch {
        ($($variant:ident)+) => {
            match data { $(Data::$variant(all) => Data::$variant(copy(all, offsets)),)+ }
        };
    }
    Ok(dispatch!(Bool U8 U16 U32 U64 I8 I16 I32 I64 F16 BF16 F32 F64 Bytes))
}

/// Charges for a string tensor before it is allocated.
pub fn pay_for_texts(bytes: usize, budget: &Budget) -> Result<(), RunError> {
    if bytes > MAX_ELEMENTS {
        let reason = format!("the strings of a tensor exceed {MAX_ELEMENTS} bytes");
        return Err(RunError::Value(reason));
    }
    budget.spend(bytes, 1)
}

/// Returns the shape to which both shapes broadcast.
pub fn broadcast(a: &[usize], b: &[usize]) -> Result<Vec<usize>, RunError> {
    let (long, short) = if a.len() < b.len() { (b, a) } else { (a, b) };
    let mut shape = long.to_vec();
    for (size, &other) in shape.iter_mut().rev().zip(short.iter().rev()) {
        if *size == 1 {
            *size = other;
        } else if other != 1 && other != *size {
            let reason = format!("shapes {a:?} and {b:?} cannot be broadcast together");
            return Err(RunError::Shape(reason));
        }
    }
    Ok(shape)
}

/// Returns the source offset in `from` for each element of the broadcast shape `to`.
pub fn spread(from: &[usize], to: &[usize], budget: &Budget) -> Result<Vec<u32>, RunError> {
    if broadcast(from, to)? != to {
        let reason = format!("shape {from:?} cannot be broadcast to {to:?}");
        return Err(RunError::Shape(reason));
    }
    budget.reserve(to)?;
    let mut steps = vec![0; to.len() - from.len()];
    let axes = strides(from).into_iter().zip(from);
    steps.extend(axes.map(|(stride, size)| if *size == 1 { 0 } else { stride }));
    Ok(offsets(to, &steps, 0))
}

/// Returns a tensor's elements, broadcast to a shape.
pub fn expand<'a>(x: &'a Tensor, to: &[usize], budget: &Budget) -> Result<Cow<'a, Data>, RunError> {
    if x.shape() == to {
        return Ok(Cow::Borrowed(x.data()));
    }
    pick(x.data(), &spread(x.shape(), to, budget)?, budget).map(Cow::Owned)
}

/// Permutes the axes of a tensor. `order` must list each axis once.
pub fn transpose<'a>(
    x: &'a Tensor,
    order: &[usize],
    budget: &Budget,
) -> Result<Cow<'a, Tensor>, RunError> {
    if order.is_sorted() {
        return Ok(Cow::Borrowed(x));
    }
    let old = strides(x.shape());
    let shape: Vec<usize> = order.iter().map(|axis| x.shape()[*axis]).collect();
    let steps: Vec<isize> = order.iter().map(|axis| old[*axis]).collect();
    budget.reserve(&shape)?;
    let data = pick(x.data(), &offsets(&shape, &steps, 0), budget)?;
    tensor(shape, data).map(Cow::Owned)
}

/// Swaps an axis with the last one. The operation is its own inverse.
pub fn swap_last<'a>(
    x: Cow<'a, Tensor>,
    axis: usize,
    budget: &Budget,
) -> Result<Cow<'a, Tensor>, RunError> {
    let last = x.shape().len() - 1;
    if axis == last {
        return Ok(x);
    }
    let mut order: Vec<usize> = (0..=last).collect();
    order.swap(axis, last);
    Ok(Cow::Owned(transpose(&x, &order, budget)?.into_owned()))
}

/// Concatenates one or more tensors of the same type along an axis.
pub fn concat(parts: &[&Tensor], along: i64, budget: &Budget) -> Result<Tensor, RunError> {
    let first = parts[0].shape();
    let along = axis(along, first.len())?;
    let mut shape = first.to_vec();
    shape[along] = 0;
    for other in parts.iter().map(|part| part.shape()) {
        let fits = |at| at == along || first[at] == other[at];
        if other.len() != first.len() || !(0..first.len()).all(fits) {
            let reason =
                format!("shapes {first:?} and {other:?} differ in an axis other than {along}");
            return Err(RunError::Shape(reason));
        }
        shape[along] += other[along];
    }
    budget.reserve(&shape)?;
    if parts[0].datatype().width().is_none() {
        pay_for_texts(parts.iter().map(|part| budget::weight(part)).sum(), budget)?;
    }
    let (outer, _, inner) = around(&shape, along);
    budget.spend(outer, parts.len())?;
    let mut data = Data::zeros(parts[0].datatype(), 0);
    for at in 0..outer {
        for part in parts {
            let width = part.shape()[along] * inner;
            data.extend_from(part.data(), at * width..(at + 1) * width);
        }
    }
    tensor(shape, data)
}
