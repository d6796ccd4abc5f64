//! Operators that create, reshape and concatenate tensors.

use crate::{
    budget::{self, MAX_RANK, RunError},
    kernel::{Built, Call, Kernel, Site, Types, Work, malformed, unsupported},
    layout,
    values::tensor,
};
use holdfast_tensor::{Data, DataType, Tensor};

pub fn identity(site: &Site) -> Built {
    let datatype = site.input(0, Types::Any)?;
    let is_off = |mode: &Tensor| matches!(mode.data(), Data::Bool(mode) if mode == &[false]);
    if site.optional(2, Types::Any)?.is_some() && !site.constant(2).is_some_and(is_off) {
        return unsupported("training mode");
    }
    Ok(Kernel::new(vec![datatype], Work::Same))
}

pub fn constant(site: &Site) -> Built {
    let node = site.node;
    let (shape, data) = if let Some(value) = node.tensor("value")? {
        value.into_parts()
    } else if let Some(value) = node.int("value_int") {
        (Vec::new(), Data::I64(vec![value]))
    } else if node.has("value_float") {
        let value = node.float("value_float", 0.0) as f32;
        (Vec::new(), Data::F32(vec![value]))
    } else if let Some(value) = node.text("value_string") {
        (Vec::new(), Data::Bytes(vec![value.to_vec()]))
    } else {
        let lists = ["value_ints", "value_floats", "value_strings"];
        let Some(name) = lists.iter().find(|name| node.has(name)) else {
            return unsupported("a constant of this form");
        };
        let list = node.list(name)?;
        (vec![list.len()], list)
    };
    let datatype = data.datatype();
    let run = move |_: &Call| tensor(shape.clone(), data.clone());
    Ok(Kernel::single(datatype, run))
}

/// Rejects a list that is too long to be a shape or a set of axes.
fn short(list: &[i64]) -> Result<&[i64], RunError> {
    let error = || RunError::Value(format!("a tensor has more than {MAX_RANK} dimensions"));
    (list.len() <= MAX_RANK).then_some(list).ok_or_else(error)
}

fn sizes(list: &[i64]) -> Result<Vec<usize>, RunError> {
    let error = |_| RunError::Value(format!("{list:?} is not a valid shape"));
    let size = |size: &i64| usize::try_from(*size).map_err(error);
    short(list)?.iter().map(size).collect()
}

pub fn constant_of_shape(site: &Site) -> Built {
    site.input(0, Types::Indexes)?;
    let value = site.node.tensor("value")?;
    let value = value.map_or(Data::F32(vec![0.0]), |value| value.into_parts().1);
    if value.len() != 1 {
        return malformed("`value` must have one element");
    }
    Ok(Kernel::single(value.datatype(), move |call| {
        let shape = sizes(&call.ints(0)?)?;
        let offsets = vec![0; call.budget.reserve(&shape)?];
        tensor(shape, layout::pick(&value, &offsets, call.budget)?)
    }))
}

pub fn shape(site: &Site) -> Built {
    site.input(0, Types::Any)?;
    let start = site.node.int("start").unwrap_or(0);
    let end = site.node.int("end").unwrap_or(i64::MAX);
    Ok(Kernel::single(DataType::I64, move |call| {
        let shape = call.input(0)?.shape();
        let rank = shape.len() as i64;
        let position = |at: i64| (if at < 0 { at + rank } else { at }).clamp(0, rank) as usize;
        let part = shape
            .get(position(start)..position(end))
            .unwrap_or_default();
        let sizes = part.iter().map(|size| *size as i64).collect();
        tensor(vec![part.len()], Data::I64(sizes))
    }))
}

pub fn size(site: &Site) -> Built {
    site.input(0, Types::Any)?;
    Ok(Kernel::single(DataType::I64, |call| {
        let count = call.input(0)?.data().len() as i64;
        tensor(Vec::new(), Data::I64(vec![count]))
    }))
}

pub fn reshape(site: &Site) -> Built {
    let requested = site.list("shape", 1)?;
    let keeps_zero = site.node.flag("allowzero");
    Ok(Kernel::single(site.input(0, Types::Any)?, move |call| {
        let x = call.input(0)?;
        let requested = requested.get(call)?;
        let error = || RunError::Shape(format!("cannot reshape {:?} to {requested:?}", x.shape()));
        let mut shape = Vec::with_capacity(short(&requested)?.len());
        let mut open = None;
        for (at, &size) in requested.iter().enumerate() {
            shape.push(match size {
                -1 if open.replace(at).is_none() => 1,
                0 if !keeps_zero => *x.shape().get(at).ok_or_else(error)?,
                _ => usize::try_from(size).map_err(|_| error())?,
            });
        }
        if let Some(at) = open {
            let size = x.data().len().checked_div(budget::count(&shape)?);
            shape[at] = size.ok_or_else(error)?;
        }
        Tensor::new(shape, x.data().clone()).map_err(|_| error())
    }))
}

pub fn flatten(site: &Site) -> Built {
    let axis = site.node.int("axis").unwrap_or(1);
    Ok(Kernel::single(site.input(0, Types::Any)?, move |call| {
        let x = call.input(0)?;
        let rank = x.shape().len();
        let axis = layout::axis(axis, rank + usize::from(axis >= 0))?;
        let (before, after) = x.shape().split_at(axis);
        let shape = vec![before.iter().product(), after.iter().product()];
        tensor(shape, x.data().clone())
    }))
}

pub fn squeeze(site: &Site) -> Built {
    let axes = site.list("axes", 1)?;
    Ok(Kernel::single(site.input(0, Types::Any)?, move |call| {
        let x = call.input(0)?;
        let axes = axes.get(call)?;
        let sizes = x
            .shape()
            .iter()
            .zip(layout::marked(&axes, x.shape().len())?);
        let retained = sizes.filter(|&(size, goes)| !(goes || axes.is_empty() && *size == 1));
        tensor(retained.map(|(size, _)| *size).collect(), x.data().clone())
    }))
}

pub fn unsqueeze(site: &Site) -> Built {
    let axes = site.list("axes", 1)?;
    Ok(Kernel::single(site.input(0, Types::Any)?, move |call| {
        let x = call.input(0)?;
        let axes = axes.get(call)?;
        let marks = layout::marked(&axes, x.shape().len() + short(&axes)?.len())?;
        let mut old = x.shape().iter().copied();
        let size = |is_new| if is_new { Some(1) } else { old.next() };
        let shape = marks.into_iter().map(size).collect::<Option<_>>();
        let shape = shape.ok_or_else(|| RunError::Shape("an axis is specified twice".into()))?;
        tensor(shape, x.data().clone())
    }))
}

pub fn expand(site: &Site) -> Built {
    site.input(1, Types::Indexes)?;
    Ok(Kernel::single(site.input(0, Types::Any)?, |call| {
        let x = call.input(0)?;
        let shape = layout::broadcast(x.shape(), &sizes(&call.ints(1)?)?)?;
        let data = layout::expand(x, &shape, call.budget)?.into_owned();
        tensor(shape, data)
    }))
}

pub fn transpose(site: &Site) -> Built {
    let order = site.node.ints("perm")?;
    let mut sorted = order.clone();
    sorted.sort_unstable();
    if !sorted.into_iter().eq(0..order.len() as i64) {
        return malformed("`perm` must list each axis exactly once");
    }
    Ok(Kernel::single(site.input(0, Types::Any)?, move |call| {
        let x = call.input(0)?;
        let rank = x.shape().len();
        let order: Vec<usize> = match order.len() {
            0 => (0..rank).rev().collect(),
            named if named == rank => order.iter().map(|axis| *axis as usize).collect(),
            named => {
                return Err(RunError::Shape(format!(
                    "`perm` has {named} axes, but the input has {rank}"
                )));
            }
        };
        Ok(layout::transpose(x, &order, call.budget)?.into_owned())
    }))
}

pub fn concat(site: &Site) -> Built {
    let axis = site.node.int("axis").unwrap_or(1);
    Ok(Kernel::single(site.alike(1, Types::Any)?, move |call| {
        layout::concat(&call.all()?, axis, call.budget)
    }))
}
