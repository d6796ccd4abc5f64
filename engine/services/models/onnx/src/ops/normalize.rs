//! Softmax and normalization operators.

use super::{
    axes::log_sum_exp,
    elementwise::{ADD, MULTIPLY},
};
use crate::{
    activation::softmax,
    budget::RunError,
    kernel::{Built, Kernel, Site, Types, unsupported},
    layout::{self, around, swap_last},
    values::{floats, from_floats, tensor},
};
use holdfast_tensor::DataType;
use std::borrow::Cow;

fn log_softmax(lane: &mut [f64]) {
    let total = log_sum_exp(lane);
    lane.iter_mut().for_each(|x| *x -= total);
}

fn divide(lane: &mut [f64], norm: f64) {
    if norm != 0.0 {
        lane.iter_mut().for_each(|x| *x /= norm);
    }
}

pub fn along_axis(site: &Site) -> Built {
    let node = site.node;
    let datatype = site.input(0, Types::Floats)?;
    let run: Option<fn(&mut [f64])> = match (node.operator, node.int("p").unwrap_or(2)) {
        ("Softmax", _) => None,
        ("LogSoftmax", _) => Some(log_softmax),
        (_, 1) => Some(|lane| divide(lane, lane.iter().map(|x| x.abs()).sum())),
        (_, 2) => Some(|lane| divide(lane, lane.iter().map(|x| x * x).sum::<f64>().sqrt())),
        (_, p) => return unsupported(&format!("the norm p = {p}")),
    };
    // Before operator set 13, a softmax spans its axis and all axes after it.
    let spans_rest = site.settings.opset < 13 && node.operator != "LpNormalization";
    let axis = node.int("axis").unwrap_or(if spans_rest { 1 } else { -1 });
    Ok(Kernel::single(datatype, move |call| {
        let x = call.input(0)?;
        let mut axis = layout::axis(axis, x.shape().len())?;
        let (_, mut width, inner) = around(x.shape(), axis);
        if spans_rest {
            width *= inner;
            axis = x.shape().len() - 1;
        }
        call.budget.spend(x.data().len(), 8)?;
        let x = swap_last(Cow::Borrowed(x), axis, call.budget)?;
        let mut all = floats(x.data()).into_owned();
        match run {
            Some(run) => all.chunks_mut(width.max(1)).for_each(run),
            None => softmax(&mut all, width.max(1), datatype),
        }
        let y = tensor(x.shape().to_vec(), from_floats(datatype, all))?;
        Ok(swap_last(Cow::Owned(y), axis, call.budget)?.into_owned())
    }))
}

pub fn batch(site: &Site) -> Built {
    for at in 1..5 {
        site.input(at, Types::Floats)?;
    }
    if site.node.flag("training_mode") || site.node.int("spatial") == Some(0) {
        return unsupported("training mode or per-element statistics");
    }
    let datatype = site.input(0, Types::Floats)?;
    let epsilon = site.node.float("epsilon", 1e-5);
    Ok(Kernel::single(datatype, move |call| {
        let x = call.input(0)?;
        let (_, channels, inner) = around(x.shape(), layout::axis(1, x.shape().len())?);
        let read = |at| match floats(call.input(at)?.data()) {
            all if all.len() == channels => Ok(all),
            _ => Err(RunError::Shape(format!(
                "input {at} must have {channels} values"
            ))),
        };
        let scale = read(1)?;
        let bias = read(2)?;
        let mean = read(3)?;
        let variance = read(4)?;
        let factor = |at: usize| scale[at] / (variance[at] + epsilon).sqrt();
        let factors: Vec<f64> = (0..channels).map(factor).collect();
        let mut all = floats(x.data()).into_owned();
        for (part, at) in all.chunks_mut(inner.max(1)).zip((0..channels).cycle()) {
            (part.iter_mut()).for_each(|x| *x = (*x - mean[at]) * factors[at] + bias[at]);
        }
        tensor(x.shape().to_vec(), from_floats(datatype, all))
    }))
}

pub fn layer(site: &Site) -> Built {
    let node = site.node;
    let datatype = site.input(0, Types::Floats)?;
    site.input(1, Types::Floats)?;
    site.optional(2, Types::Floats)?;
    let axis = node.int("axis").unwrap_or(-1);
    let epsilon = node.float("epsilon", 1e-5);
    // The optional outputs are each lane's mean and inverse standard deviation.
    let statistics = node.outputs.len().clamp(1, 3) - 1;
    let types = [vec![datatype], vec![DataType::F32; statistics]].concat();
    Ok(Kernel::multi(types, move |call| {
        let x = call.input(0)?;
        let axis = layout::axis(axis, x.shape().len())?;
        let (_, size, inner) = around(x.shape(), axis);
        let mut all = floats(x.data()).into_owned();
        let mut means = Vec::new();
        let mut factors = Vec::new();
        for lane in all.chunks_mut((size * inner).max(1)) {
            let mean = lane.iter().sum::<f64>() / lane.len() as f64;
            lane.iter_mut().for_each(|x| *x -= mean);
            let variance = lane.iter().map(|x| x * x).sum::<f64>() / lane.len() as f64;
            let factor = 1.0 / (variance + epsilon).sqrt();
            lane.iter_mut().for_each(|x| *x *= factor);
            means.push(mean);
            factors.push(factor);
        }
        let y = tensor(x.shape().to_vec(), from_floats(datatype, all))?;
        let mut y = MULTIPLY.apply(&y, call.input(1)?, call.budget)?;
        if let Some(bias) = call.optional(2) {
            y = ADD.apply(&y, bias, call.budget)?;
        }
        let mut shape = x.shape().to_vec();
        shape[axis..].fill(1);
        let rest = [means, factors].into_iter().take(statistics);
        let rest = rest.map(|all| tensor(shape.clone(), from_floats(DataType::F32, all)));
        [Ok(y)].into_iter().chain(rest).collect()
    }))
}
