//! Operators that gather from, slice or split a tensor.

use crate::{
    budget::{Budget, RunError},
    kernel::{Built, Kernel, Site, Types, malformed},
    layout::{self, around, offsets, pick, strides},
    values::tensor,
};
use holdfast_tensor::Tensor;

pub fn gather(site: &Site) -> Built {
    site.input(1, Types::Indexes)?;
    let axis = site.node.int("axis").unwrap_or(0);
    let kernel = Kernel::single(site.input(0, Types::Any)?, move |call| {
        let x = call.input(0)?;
        let indexes = call.ints(1)?;
        let axis = layout::axis(axis, x.shape().len())?;
        let (outer, size, inner) = around(x.shape(), axis);
        let before = &x.shape()[..axis];
        let after = &x.shape()[axis + 1..];
        let shape = [before, call.input(1)?.shape(), after].concat();
        let count = call.budget.reserve(&shape)?;
        let mut offsets = Vec::with_capacity(count);
        for block in 0..outer.min(count) {
            for index in indexes.iter() {
                let first = (block * size + layout::index(*index, size)?) * inner;
                offsets.extend(first as u32..(first + inner) as u32);
            }
        }
        tensor(shape, pick(x.data(), &offsets, call.budget)?)
    });
    Ok(kernel.costing(site.constant(0).map_or(0, Tensor::row_len)))
}

pub fn gather_elements(site: &Site) -> Built {
    site.input(1, Types::Indexes)?;
    let axis = site.node.int("axis").unwrap_or(0);
    Ok(Kernel::single(site.input(0, Types::Any)?, move |call| {
        let x = call.input(0)?;
        let shape = call.input(1)?.shape();
        let axis = layout::axis(axis, x.shape().len())?;
        let fits = |at| at == axis || shape[at] <= x.shape()[at];
        if shape.len() != x.shape().len() || !(0..shape.len()).all(fits) {
            let reason = format!("indices of shape {shape:?} do not match {:?}", x.shape());
            return Err(RunError::Shape(reason));
        }
        let mut steps = strides(x.shape());
        let stride = std::mem::take(&mut steps[axis]) as usize;
        let mut offsets = offsets(shape, &steps, 0);
        for (offset, index) in offsets.iter_mut().zip(call.ints(1)?.iter()) {
            *offset += (layout::index(*index, x.shape()[axis])? * stride) as u32;
        }
        tensor(shape.to_vec(), pick(x.data(), &offsets, call.budget)?)
    }))
}

/// A strided view of a tensor.
struct View {
    shape: Vec<usize>,
    strides: Vec<isize>,
    first: usize,
}

impl View {
    fn of(x: &Tensor) -> View {
        View {
            shape: x.shape().to_vec(),
            strides: strides(x.shape()),
            first: 0,
        }
    }

    /// Slices an axis with Python semantics. `step` must not be zero.
    fn narrow(&mut self, axis: usize, start: i64, end: i64, step: i64) {
        let size = self.shape[axis] as i64;
        if size == 0 {
            return;
        }
        let step = step.clamp(-size, size);
        let [start, end] = [start, end].map(|at| if at < 0 { at + size } else { at });
        let (start, span) = if step > 0 {
            let start = start.clamp(0, size);
            (start, end.clamp(0, size) - start)
        } else {
            let start = start.clamp(0, size - 1);
            (start, start - end.clamp(-1, size - 1))
        };
        self.shape[axis] = (span.max(0) as usize).div_ceil(step.unsigned_abs() as usize);
        self.first = (self.first).wrapping_add_signed(self.strides[axis] * start as isize);
        self.strides[axis] *= step as isize;
    }

    fn copy(self, x: &Tensor, budget: &Budget) -> Result<Tensor, RunError> {
        budget.reserve(&self.shape)?;
        let offsets = offsets(&self.shape, &self.strides, self.first);
        tensor(self.shape, pick(x.data(), &offsets, budget)?)
    }
}

pub fn slice(site: &Site) -> Built {
    let starts = site.list("starts", 1)?;
    let ends = site.list("ends", 2)?;
    let axes = site.list("axes", 3)?;
    let steps = site.list("steps", 4)?;
    Ok(Kernel::single(site.input(0, Types::Any)?, move |call| {
        let x = call.input(0)?;
        let axes = axes.get(call)?;
        let steps = steps.get(call)?;
        let mut view = View::of(x);
        let mut is_cut = vec![false; x.shape().len()];
        for (at, (start, end)) in starts.get(call)?.iter().zip(&*ends.get(call)?).enumerate() {
            let axis = layout::axis(*axes.get(at).unwrap_or(&(at as i64)), is_cut.len())?;
            let step = *steps.get(at).unwrap_or(&1);
            if step == 0 || std::mem::replace(&mut is_cut[axis], true) {
                let reason = format!("axis {axis} has a step of zero or is specified twice");
                return Err(RunError::Shape(reason));
            }
            view.narrow(axis, *start, *end, step);
        }
        view.copy(x, call.budget)
    }))
}

pub fn split(site: &Site) -> Built {
    let sizes = site.list("split", 1)?;
    let parts = site.node.outputs.len();
    let axis = site.node.int("axis").unwrap_or(0);
    if parts == 0 {
        return malformed("the node has no outputs");
    }
    let types = vec![site.input(0, Types::Any)?; parts];
    Ok(Kernel::multi(types, move |call| {
        let x = call.input(0)?;
        let sizes = sizes.get(call)?;
        let axis = layout::axis(axis, x.shape().len())?;
        let total = x.shape()[axis] as i64;
        let even = x.shape()[axis].div_ceil(parts) as i64;
        let error = || RunError::Value(format!("the split sizes do not add up to {total}"));
        call.budget.spend(parts, 100)?;
        let mut start = 0;
        let mut outputs = Vec::new();
        for part in 0..parts {
            let size = sizes.get(part).copied().unwrap_or(even.min(total - start));
            if !(0..=total - start).contains(&size) {
                return Err(error());
            }
            let mut view = View::of(x);
            view.narrow(axis, start, start + size, 1);
            outputs.push(view.copy(x, call.budget)?);
            start += size;
        }
        (start == total).then_some(outputs).ok_or_else(error)
    }))
}
