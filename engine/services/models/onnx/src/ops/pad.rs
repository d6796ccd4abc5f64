//! The `Pad` operator.

use crate::{
    budget::{MAX_ELEMENTS, RunError},
    kernel::{Built, Kernel, Site, Types, unsupported},
    layout::{self, pick},
    values::{from_floats, tensor},
};
use holdfast_tensor::Data;

/// Maps a position outside an axis of the given size, which is at least 1, to the position that it copies.
type Source = fn(i64, i64) -> Option<i64>;

fn reflect(at: i64, size: i64) -> Option<i64> {
    let period = (2 * size - 2).max(1);
    let at = at.rem_euclid(period);
    Some(at.min(period - at))
}

pub fn pad(site: &Site) -> Built {
    let node = site.node;
    let datatype = site.input(0, Types::Any)?;
    site.optional(2, Types::Only(datatype))?;
    let pads = site.list("pads", 1)?;
    let axes = site.list("axes", 3)?;
    let mode = node.text("mode").unwrap_or(b"constant");
    let source: Source = match mode {
        b"constant" => |_, _| None,
        b"edge" => |at, size| Some(at.clamp(0, size - 1)),
        b"wrap" => |at, size| Some(at.rem_euclid(size)),
        b"reflect" => reflect,
        _ => return unsupported("this `mode`"),
    };
    let is_constant = mode == b"constant";
    let default = if datatype.is_float() {
        from_floats(datatype, vec![node.float("value", 0.0)])
    } else {
        Data::zeros(datatype, 1)
    };
    Ok(Kernel::single(datatype, move |call| {
        let x = call.input(0)?;
        let pads = pads.get(call)?;
        let axes = axes.get(call)?;
        let rank = x.shape().len();
        let count = if axes.is_empty() { rank } else { axes.len() };
        if pads.len() != 2 * count
            || pads
                .iter()
                .any(|pad| pad.unsigned_abs() > MAX_ELEMENTS as u64)
        {
            return Err(RunError::Value(format!(
                "expected {} pads within the size limit",
                2 * count
            )));
        }
        let mut margins = vec![(0, 0); rank];
        for at in 0..count {
            let axis = layout::axis(*axes.get(at).unwrap_or(&(at as i64)), rank)?;
            margins[axis] = (pads[at], pads[count + at]);
        }
        let size = |(size, (before, after)): (&usize, &(i64, i64))| {
            let retained = *size as i64 + before.min(&0) + after.min(&0);
            let padded = usize::try_from(*size as i64 + before + after).ok();
            let padded = padded.filter(|padded| is_constant || retained > 0 || *padded == 0);
            padded.ok_or_else(|| RunError::Value("the pads remove too many elements".into()))
        };
        let shape: Vec<usize> = x
            .shape()
            .iter()
            .zip(&margins)
            .map(size)
            .collect::<Result<_, _>>()?;
        if call.budget.reserve(&shape)? == 0 {
            return tensor(shape, Data::zeros(datatype, 0));
        }

        let mut offsets = vec![Some(0)];
        for (&size, &(before, after)) in x.shape().iter().zip(&margins) {
            // Negative pads crop the axis before it is extended.
            let size = size as i64;
            let first = (-before).max(0);
            let retained = size - first + after.min(0);
            let position = |at: i64| {
                let at = at - before.max(0);
                let at = if (0..retained).contains(&at) {
                    at
                } else {
                    source(at, retained)?
                };
                Some(first + at)
            };
            let row = |outer: Option<i64>| {
                (0..size + before + after).map(move |at| Some(outer? * size + position(at)?))
            };
            offsets = offsets.into_iter().flat_map(row).collect();
        }
        let fill = call
            .optional(2)
            .map(|value| value.data())
            .filter(|value| !value.is_empty());
        let mut all = x.data().clone();
        all.extend_from(fill.unwrap_or(&default), 0..1);
        let offset = |offset: Option<i64>| offset.map_or(x.data().len() as u32, |at| at as u32);
        let offsets: Vec<u32> = offsets.into_iter().map(offset).collect();
        tensor(shape, pick(&all, &offsets, call.budget)?)
    }))
}
