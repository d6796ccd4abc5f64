//! Operators that reduce, search and sum along axes. They visit elements from the first to the last.

use super::elementwise::{greater, lesser};
use crate::{
    budget::RunError,
    kernel::{Built, Kernel, Site, Types, unsupported},
    layout::{self, around, swap_last},
    values::{floats, from_floats, from_ints, ints, orders, tensor},
};
use holdfast_tensor::{Data, DataType};
use std::borrow::Cow;

/// A reduction over floats, with an optional integer implementation.
type Reduction = (fn(&[f64]) -> f64, Option<fn(&[i64]) -> i64>);

fn sum(all: &[f64], term: impl Fn(f64) -> f64) -> f64 {
    all.iter().fold(0.0, |sum, x| sum + term(*x))
}

/// Returns the maximum, or NaN if any element is NaN.
fn greatest(all: &[f64]) -> f64 {
    all.iter().copied().fold(f64::NEG_INFINITY, greater)
}

/// Returns the logarithm of the sum of the exponentials, without overflow.
pub fn log_sum_exp(all: &[f64]) -> f64 {
    match greatest(all) {
        top if top.is_finite() => top + libm::log(sum(all, |x| libm::exp(x - top))),
        top => top,
    }
}

/// Returns the reduction that an operator names.
pub fn reduction(operator: &str) -> Option<Reduction> {
    Some(match operator.strip_prefix("Reduce")? {
        "Sum" => (
            |all| sum(all, |x| x),
            Some(|all| all.iter().copied().fold(0, i64::wrapping_add)),
        ),
        "Prod" => (
            |all| all.iter().product(),
            Some(|all| all.iter().copied().fold(1, i64::wrapping_mul)),
        ),
        "Max" => (
            greatest,
            Some(|all| all.iter().copied().fold(i64::MIN, i64::max)),
        ),
        "Min" => (
            |all| all.iter().copied().fold(f64::INFINITY, lesser),
            Some(|all| all.iter().copied().fold(i64::MAX, i64::min)),
        ),
        "Mean" => (|all| sum(all, |x| x) / all.len() as f64, None),
        "SumSquare" => (|all| sum(all, |x| x * x), None),
        "L1" => (|all| sum(all, f64::abs), None),
        "L2" => (|all| sum(all, |x| x * x).sqrt(), None),
        "LogSum" => (|all| libm::log(sum(all, |x| x)), None),
        "LogSumExp" => (log_sum_exp, None),
        _ => return None,
    })
}

pub fn reduce(site: &Site) -> Built {
    let node = site.node;
    let datatype = site.input(0, Types::Numbers)?;
    let Some((of_floats, of_ints)) = reduction(node.operator) else {
        return unsupported(node.operator);
    };
    let axes = site.list("axes", 1)?;
    let keeps = node.int("keepdims") != Some(0);
    let none_means_all = !node.flag("noop_with_empty_axes");
    Ok(Kernel::single(datatype, move |call| {
        let x = call.input(0)?;
        let axes = axes.get(call)?;
        let mut goes = layout::marked(&axes, x.shape().len())?;
        if axes.is_empty() {
            goes.fill(none_means_all);
        }
        let (mut order, gone): (Vec<_>, Vec<_>) = (0..goes.len()).partition(|at| !goes[*at]);
        let width: usize = gone.iter().map(|at| x.shape()[*at]).product();
        let size = |(size, goes): (&usize, bool)| {
            if goes {
                keeps.then_some(1)
            } else {
                Some(*size)
            }
        };
        let shape: Vec<usize> = x.shape().iter().zip(goes).filter_map(size).collect();
        order.extend(gone);
        let x = layout::transpose(x, &order, call.budget)?;
        let lanes = (0..call.budget.reserve(&shape)?).map(|at| at * width..(at + 1) * width);
        let data = if let Some(run) = of_ints.filter(|_| !datatype.is_float()) {
            let all = ints(x.data());
            from_ints(datatype, lanes.map(|lane| run(&all[lane])).collect())
        } else {
            let all = floats(x.data());
            from_floats(datatype, lanes.map(|lane| of_floats(&all[lane])).collect())
        };
        tensor(shape, data)
    }))
}

pub fn arg(site: &Site) -> Built {
    site.input(0, Types::Numbers)?;
    let node = site.node;
    let axis = node.int("axis").unwrap_or(0);
    let keeps = node.int("keepdims") != Some(0);
    // Inverting the bits of integers reverses their order.
    let flip = if node.operator == "ArgMin" { -1 } else { 0 };
    let takes_last = node.flag("select_last_index");
    Ok(Kernel::single(DataType::I64, move |call| {
        let x = call.input(0)?;
        let axis = layout::axis(axis, x.shape().len())?;
        let (outer, size, inner) = around(x.shape(), axis);
        let keys = orders(x.data());
        if size == 0 {
            return Err(RunError::Value(format!("axis {axis} is empty")));
        }
        let mut found = Vec::with_capacity(outer * inner);
        for block in keys.chunks((size * inner).max(1)) {
            for lane in 0..inner {
                let mut best = 0;
                let mut top = i64::MIN;
                for (at, key) in block[lane..].iter().step_by(inner).enumerate() {
                    let key = key ^ flip;
                    let wins = (key > top) | (takes_last & (key == top));
                    (best, top) = std::hint::select_unpredictable(wins, (at, key), (best, top));
                }
                found.push(best as i64);
            }
        }
        let mut shape = x.shape().to_vec();
        shape.splice(axis..=axis, keeps.then_some(1));
        tensor(shape, Data::I64(found))
    }))
}

pub fn top_k(site: &Site) -> Built {
    let node = site.node;
    let datatype = site.input(0, Types::Numbers)?;
    let axis = node.int("axis").unwrap_or(-1);
    let fixed = node.int("k");
    if fixed.is_none() {
        site.input(1, Types::Indexes)?;
    }
    let flip = if node.int("largest") == Some(0) {
        0
    } else {
        -1
    };
    Ok(Kernel::multi(vec![datatype, DataType::I64], move |call| {
        let x = call.input(0)?;
        let budget = call.budget;
        let axis = layout::axis(axis, x.shape().len())?;
        let size = x.shape()[axis];
        let k = fixed.map_or_else(|| call.int(1), Ok)?;
        let k = (usize::try_from(k).ok().filter(|k| *k <= size)).ok_or_else(|| {
            RunError::Value(format!("cannot select the top {k} of {size} elements"))
        })?;
        budget.spend(x.data().len(), 16)?;
        let x = swap_last(Cow::Borrowed(x), axis, budget)?;
        let mut offsets = Vec::new();
        let mut indexes = Vec::new();
        let mut sorted = Vec::new();
        for (lane, keys) in orders(x.data()).chunks(size.max(1)).enumerate() {
            sorted.clear();
            sorted.extend(keys.iter().map(|key| key ^ flip).zip(0u32..));
            if k < size {
                sorted.select_nth_unstable(k);
            }
            sorted[..k].sort_unstable();
            indexes.extend(sorted[..k].iter().map(|entry| i64::from(entry.1)));
            offsets.extend(
                sorted[..k]
                    .iter()
                    .map(|entry| (lane * size) as u32 + entry.1),
            );
        }
        let shape = [&x.shape()[..x.shape().len() - 1], &[k]].concat();
        let finish = |data| {
            let swapped = Cow::Owned(tensor(shape.clone(), data)?);
            Ok(swap_last(swapped, axis, budget)?.into_owned())
        };
        let best = layout::pick(x.data(), &offsets, budget)?;
        Ok(vec![finish(best)?, finish(Data::I64(indexes))?])
    }))
}

pub fn cumulative_sum(site: &Site) -> Built {
    fn run<T: Copy + Default>(lane: &mut [T], [exclusive, reverse]: [bool; 2], add: fn(T, T) -> T) {
        let mut sum = T::default();
        for step in 0..lane.len() {
            let at = if reverse { lane.len() - 1 - step } else { step };
            let next = add(sum, lane[at]);
            lane[at] = if exclusive { sum } else { next };
            sum = next;
        }
    }
    site.input(1, Types::Indexes)?;
    let datatype = site.input(0, Types::Numbers)?;
    let form = ["exclusive", "reverse"].map(|name| site.node.flag(name));
    Ok(Kernel::single(datatype, move |call| {
        let x = call.input(0)?;
        let axis = layout::axis(call.int(1)?, x.shape().len())?;
        let size = x.shape()[axis].max(1);
        let x = swap_last(Cow::Borrowed(x), axis, call.budget)?;
        let data = if datatype.is_float() {
            let mut all = floats(x.data()).into_owned();
            (all.chunks_mut(size)).for_each(|lane| run(lane, form, |a, b| a + b));
            from_floats(datatype, all)
        } else {
            let mut all = ints(x.data()).into_owned();
            (all.chunks_mut(size)).for_each(|lane| run(lane, form, i64::wrapping_add));
            from_ints(datatype, all)
        };
        let sums = Cow::Owned(tensor(x.shape().to_vec(), data)?);
        Ok(swap_last(sums, axis, call.budget)?.into_owned())
    }))
}
