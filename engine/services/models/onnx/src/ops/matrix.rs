//! Matrix multiplication.

use super::elementwise::{ADD, MULTIPLY};
use crate::{
    budget::{Budget, RunError},
    dense::Dense,
    kernel::{Built, Kernel, Site, Types, Work},
    layout,
    settings::Settings,
    values::{floats, from_floats, from_ints, ints, tensor},
};
use fearless_simd::dispatch;
use holdfast_tensor::{Data, DataType, ModelError, Tensor};
use std::borrow::Cow;

/// The rows, the shared dimension and the columns of a product.
type Sizes = [usize; 3];

/// Multiplies one pair of matrices, adding the terms of each element in order.
#[inline(always)]
fn accumulate<T: Copy + Default>(
    (a, b): (&[T], &[T]),
    [rows, shared, columns]: Sizes,
    mul_add: impl Fn(T, T, T) -> T,
) -> Vec<T> {
    let mut y = vec![T::default(); rows * columns];
    for (y, a) in y.chunks_mut(columns.max(1)).zip(a.chunks(shared.max(1))) {
        for (a, b) in a.iter().zip(b.chunks(y.len())) {
            for (y, b) in y.iter_mut().zip(b) {
                *y = mul_add(*a, *b, *y);
            }
        }
    }
    y
}

fn multiply(
    (a, b): (&Data, &Data),
    sizes @ [rows, shared, columns]: Sizes,
    settings: Settings,
    budget: &Budget,
) -> Result<Data, RunError> {
    if let (Data::F32(a), Data::F32(b)) = (a, b) {
        let weight = |input: usize, output: usize| b[input * columns + output];
        let dense = Dense::new((shared, columns), &weight, settings, budget)?;
        return dense.multiply(a, rows, budget).map(Data::F32);
    }
    budget.spend(a.len(), columns)?;
    Ok(if a.datatype().is_float() {
        let pair = (&*floats(a), &*floats(b));
        let y = dispatch!(settings.level, _ => accumulate(pair, sizes, f64::mul_add));
        from_floats(a.datatype(), y)
    } else {
        let mul_add = |a: i64, b, y| a.wrapping_mul(b).wrapping_add(y);
        from_ints(
            a.datatype(),
            accumulate((&ints(a), &ints(b)), sizes, mul_add),
        )
    })
}

/// Multiplies as NumPy does: vectors count as matrices, and the dimensions before the last two broadcast.
fn product(
    a: &Tensor,
    b: &Tensor,
    settings: Settings,
    budget: &Budget,
) -> Result<Tensor, RunError> {
    let left = a.shape();
    let right = b.shape();
    let error = || {
        RunError::Shape(format!(
            "shapes {left:?} and {right:?} cannot be multiplied"
        ))
    };
    let (a_stack, rows, shared) = match left {
        [stack @ .., rows, shared] => (stack, Some(*rows), *shared),
        _ => (&[][..], None, *left.first().ok_or_else(error)?),
    };
    let (b_stack, columns) = match right {
        [stack @ .., same, columns] if *same == shared => (stack, Some(*columns)),
        [same] if *same == shared => (&[][..], None),
        _ => return Err(error()),
    };
    let stack = layout::broadcast(a_stack, b_stack)?;
    let shape = [&stack, rows.as_slice(), columns.as_slice()].concat();
    let rows = rows.unwrap_or(1);
    let columns = columns.unwrap_or(1);
    budget.reserve(&shape)?;
    if b_stack.is_empty() {
        let sizes = [rows * stack.iter().product::<usize>(), shared, columns];
        return tensor(
            shape,
            multiply((a.data(), b.data()), sizes, settings, budget)?,
        );
    }
    let matrix = |x: &Tensor, at: u32, size: usize| {
        let mut part = Data::zeros(x.datatype(), 0);
        part.extend_from(x.data(), at as usize * size..(at as usize + 1) * size);
        part
    };
    let pairs = layout::spread(a_stack, &stack, budget)?.into_iter();
    let mut data = Data::zeros(a.datatype(), 0);
    for (i, j) in pairs.zip(layout::spread(b_stack, &stack, budget)?) {
        budget.spend(1, 200 + (rows + columns) * shared)?;
        let a = matrix(a, i, rows * shared);
        let b = matrix(b, j, shared * columns);
        let part = multiply((&a, &b), [rows, shared, columns], settings, budget)?;
        data.extend_from(&part, 0..part.len());
    }
    tensor(shape, data)
}

/// Packs the second input, if it is a constant matrix of `f32`.
fn packed(site: &Site) -> Result<Option<Dense>, ModelError> {
    let constant = site.constant(1).map(|b| (b.shape(), b.data()));
    let Some((&[rows, columns], Data::F32(all))) = constant else {
        return Ok(None);
    };
    let (sizes, strides) = if site.node.operator == "Gemm" && site.node.flag("transB") {
        ((columns, rows), (1, columns))
    } else {
        ((rows, columns), (columns, 1))
    };
    let weight = |input: usize, output: usize| all[input * strides.0 + output * strides.1];
    let dense = Dense::new(sizes, &weight, site.settings, site.budget);
    dense
        .map(Some)
        .map_err(|error| ModelError::Unsupported(error.text()))
}

fn dense_kernel(dense: Dense) -> Kernel {
    let cost = dense.cost();
    Kernel::new(vec![DataType::F32], Work::Dense(dense)).costing(cost)
}

pub fn mat_mul(site: &Site) -> Built {
    let datatype = site.alike(2, Types::Numbers)?;
    let settings = site.settings;
    Ok(match packed(site)? {
        Some(dense) => dense_kernel(dense),
        None => Kernel::single(datatype, move |call| {
            product(call.input(0)?, call.input(1)?, settings, call.budget)
        }),
    })
}

pub fn gemm(site: &Site) -> Built {
    let node = site.node;
    let settings = site.settings;
    let datatype = site.input(1, Types::Only(site.input(0, Types::Floats)?))?;
    let has_bias = site.optional(2, Types::Only(datatype))?.is_some();
    let alpha = node.float("alpha", 1.0);
    let beta = node.float("beta", 1.0);
    let is_transposed = ["transA", "transB"].map(|name| node.flag(name));
    if (alpha, is_transposed[0]) == (1.0, false)
        && let Some(mut dense) = packed(site)?
    {
        let bias = site.constant(2).filter(|_| beta == 1.0);
        if !has_bias || bias.and_then(|bias| dense.take_bias(bias)).is_some() {
            return Ok(dense_kernel(dense));
        }
    }
    Ok(Kernel::single(datatype, move |call| {
        let budget = call.budget;
        let matrix = |at: usize| match call.input(at)? {
            x if !is_transposed[at] => Ok(Cow::Borrowed(x)),
            x if x.shape().len() == 2 => layout::transpose(x, &[1, 0], budget),
            _ => Err(RunError::Shape(format!("input {at} is not a matrix"))),
        };
        let scale = |x: &Tensor, factor| {
            MULTIPLY.apply(x, &tensor(Vec::new(), Data::F64(vec![factor]))?, budget)
        };
        let y = scale(
            &product(&*matrix(0)?, &*matrix(1)?, settings, budget)?,
            alpha,
        )?;
        match call.optional(2).filter(|_| beta != 0.0) {
            Some(bias) => ADD.apply(&y, &scale(bias, beta)?, budget),
            None => Ok(y),
        }
    }))
}
