//! The output shapes of operators. A rule returns `None` if it cannot tell, or if the node may mix rows.
//!
//! A rule need not check that the rows survive: the caller rejects an output that has lost their axis, or has two.

use super::{
    MAX_TRACKED, Step,
    shape::{ONE, Product, Shape, Size, axis, rows_axis},
};
use crate::{
    file::{ML, Node},
    ml, ops,
};

/// Whether an input gives the shape of the output, and so may hold the number of rows.
pub(super) fn takes_shape(node: &Node, input: usize) -> bool {
    matches!(
        (node.operator, input),
        ("ConstantOfShape", 0) | ("Reshape" | "Expand" | "Tile", 1) | ("Resize", 3)
    )
}

/// Returns the shapes of a node's first outputs.
pub(super) fn shapes(step: &Step) -> Option<Vec<Shape>> {
    let node = step.node;
    let outputs = step.node.outputs.len();
    match (node.domain, node.operator) {
        ("", "Split") => Some(vec![resized(step, node.int("axis").unwrap_or(0))?; outputs]),
        ("", "TopK") => Some(vec![resized(step, node.int("axis").unwrap_or(-1))?; 2]),
        ("", "LSTM" | "GRU" | "RNN") => recurrent(step),
        ("", _) => Some(vec![standard(step)?]),
        (ML, "TreeEnsembleClassifier" | "LinearClassifier" | "SVMClassifier") => {
            let scores = ml::score_count(node, ml::labels(node).ok()?.len()).ok()?;
            let scores = table(step, Size::Fixed(scores as i64))?;
            Some(vec![vec![scores[0]], scores])
        }
        (ML, _) => Some(vec![classical(step)?]),
        _ => None,
    }
}

fn standard(step: &Step) -> Option<Shape> {
    let node = step.node;
    let symbols = step.symbols;
    let axis_or = |default| node.int("axis").unwrap_or(default);
    match node.operator {
        "Identity" | "Cast" | "CastLike" | "Clip" | "Not" | "IsNaN" | "IsInf" | "Acos"
        | "Acosh" | "Asin" | "Asinh" | "Atanh" | "Cosh" | "Sinh" | "Shrink" => same(step),
        "Dropout" if step.input(2).is_none() => same(step),
        operator if ops::is_unary(operator) => same(step),
        "Add" | "Sub" | "Mul" | "Div" | "Mod" | "Pow" | "PRelu" | "Sum" | "Mean" | "Min"
        | "Max" | "And" | "Or" | "Xor" | "Equal" | "Less" | "LessOrEqual" | "Greater"
        | "GreaterOrEqual" | "Where"
            if !node.has("axis") =>
        {
            (0..step.inputs.len()).try_fold(Vec::new(), |all, at| {
                symbols.broadcast(&all, step.shape(at)?)
            })
        }
        "Softmax" | "LogSoftmax" | "Hardmax" if step.opset < 13 => trailing(step, axis_or(1)),
        "Softmax" | "LogSoftmax" | "Hardmax" | "LpNormalization" => along(step, axis_or(-1)),
        "LayerNormalization" | "RMSNormalization" => {
            let scale =
                |all: Shape, at| symbols.broadcast(&all, step.shape(at).unwrap_or_default());
            (1..3).try_fold(trailing(step, axis_or(-1))?, scale)
        }
        "CumSum" => along(step, *step.list("", 1)?.first()?),
        "Trilu" => trailing(step, -2),
        "QuantizeLinear" | "DequantizeLinear" => match step.shape(1)? {
            [] | [ONE] => same(step),
            [_] => along(step, axis_or(1)),
            _ => None,
        },
        "BatchNormalization" if node.flag("training_mode") || node.outputs.len() > 1 => None,
        "BatchNormalization" | "InstanceNormalization" | "GroupNormalization" | "LRN" => {
            trailing(step, 1)
        }
        "GlobalAveragePool" | "GlobalMaxPool" => {
            let mut shape = trailing(step, 1)?;
            shape[2..].fill(ONE);
            Some(shape)
        }
        "Conv" | "ConvInteger" | "QLinearConv" | "ConvTranspose" | "AveragePool" | "MaxPool"
        | "LpPool" | "DepthToSpace" | "SpaceToDepth" => {
            let mut shape = trailing(step, 1)?;
            shape[1..].fill_with(|| symbols.open());
            Some(shape)
        }
        "ArgMax" | "ArgMin" => reduce(step, &[axis_or(0)]),
        operator if operator.starts_with("Reduce") => match step.list("axes", 1)? {
            axes if !axes.is_empty() || node.flag("noop_with_empty_axes") => reduce(step, &axes),
            _ => reduce(step, &Vec::from_iter(0..step.shape(0)?.len() as i64)),
        },
        "MatMul" | "MatMulInteger" => {
            step.require_shared(2)?;
            multiply(step, step.shape(0)?, step.shape(1)?)
        }
        "Gemm" => {
            let operand = |at, name| match (step.shape(at)?, node.flag(name)) {
                (&[rows, columns], false) | (&[columns, rows], true) => Some([rows, columns]),
                _ => None,
            };
            let product = multiply(step, &operand(0, "transA")?, &operand(1, "transB")?)?;
            step.input(2).map_or(Some(product.clone()), |_| {
                symbols.broadcast(&product, step.shape(2)?)
            })
        }
        "Shape" | "Range" => {
            let shape = vec![symbols.open()];
            let is_known = node.operator == "Shape" && step.shape(0).is_some()
                || step.require_shared(0).is_some();
            is_known.then_some(shape)
        }
        "Size" => step.require_shared(0).map(|()| Vec::new()),
        "ConstantOfShape" => target(step, 0),
        "Expand" => symbols.broadcast(step.shape(0)?, &target(step, 1)?),
        "Reshape" => reshape(step),
        "Flatten" => {
            let shape = step.shape(0)?;
            let at = axis_or(1);
            let at = usize::try_from(at).ok().or(axis(at, shape.len()))?;
            let (before, after) = shape.split_at_checked(at)?;
            Some(vec![symbols.merge(before)?, symbols.merge(after)?])
        }
        "Squeeze" => {
            let shape = step.shape(0)?;
            let axes = step.list("axes", 1)?;
            let removed = marked(&axes, shape.len()).filter(|_| !axes.is_empty())?;
            Some(
                (shape.iter().zip(removed))
                    .filter_map(|(size, is_removed)| (!is_removed).then_some(*size))
                    .collect(),
            )
        }
        "Unsqueeze" => {
            let shape = step.shape(0)?;
            let axes = step.list("axes", 1)?;
            let mut sizes = shape.iter().copied();
            let added = marked(&axes, shape.len() + axes.len())?.into_iter();
            added
                .map(|is_added| if is_added { Some(ONE) } else { sizes.next() })
                .collect()
        }
        "Transpose" => match (step.shape(0)?, node.ints("perm").ok()?) {
            (shape, order) if order.is_empty() => Some(shape.iter().rev().copied().collect()),
            (shape, order) => order
                .iter()
                .map(|at| Some(shape[axis(*at, shape.len())?]))
                .collect(),
        },
        "Concat" => concat(step, node.int("axis")?),
        "Gather" => {
            let shape = step.shape(0)?;
            let at = axis(axis_or(0), shape.len()).filter(|at| !shape[*at].is_rows())?;
            Some([&shape[..at], step.shape(1)?, &shape[at + 1..]].concat())
        }
        "GatherElements" => {
            let shape = step.shape(0)?;
            let indices = step.shape(1)?;
            let at = axis(axis_or(0), shape.len()).filter(|at| !shape[*at].is_rows())?;
            let is_aligned = |(other, (a, b)): (usize, (&Size, &Size))| {
                other == at || a == b || !a.is_rows() && !b.is_rows()
            };
            shape
                .iter()
                .zip(indices)
                .enumerate()
                .all(is_aligned)
                .then(|| indices.to_vec())
        }
        "OneHot" => {
            let mut shape = same(step)?;
            shape.insert(axis(axis_or(-1), shape.len() + 1)?, symbols.open());
            Some(shape)
        }
        "Slice" => slice(step),
        "Pad" => pad(step),
        "Tile" => {
            let repeat = |(size, times): (&Size, Size)| match (*size, times) {
                (product, ONE) | (ONE, product) => Some(product),
                (size, _) => (!size.is_rows() && !times.is_rows()).then(|| symbols.open()),
            };
            step.shape(0)?
                .iter()
                .zip(target(step, 1)?)
                .map(repeat)
                .collect()
        }
        "Resize" => resize(step),
        _ => None,
    }
}

/// The rules of `ai.onnx.ml`, whose operators take a vector for one row.
fn classical(step: &Step) -> Option<Shape> {
    let node = step.node;
    match node.operator {
        "Binarizer" | "LabelEncoder" | "CategoryMapper" => same(step),
        "Scaler" | "Imputer" | "Normalizer" | "ZipMap" => trailing(step, 1),
        "TreeEnsembleRegressor" | "TreeEnsemble" | "LinearRegressor" | "SVMRegressor" => {
            let targets = node.int("n_targets").or(node.int("targets"));
            table(step, Size::Fixed(targets.unwrap_or(1)))
        }
        "OneHotEncoder" => {
            let categories = node.first_list(&["cats_strings", "cats_int64s"]).ok()?;
            Some([step.shape(0)?, &[Size::Fixed(categories.len() as i64)]].concat())
        }
        "ArrayFeatureExtractor" => {
            let (columns, rest) = step.shape(0)?.split_last()?;
            let rest = if rest.is_empty() { &[ONE] } else { rest };
            let count = step.symbols.merge(step.shape(1)?)?;
            (!columns.is_rows()).then(|| [rest, &[count]].concat())
        }
        "FeatureVectorizer" => {
            let has_rows = |at| matches!(step.shape(at), Some([Size::Rows(_), _, ..]));
            let rows = *step.shape(0)?.first()?;
            (0..step.inputs.len())
                .all(has_rows)
                .then(|| vec![rows, step.symbols.open()])
        }
        _ => None,
    }
}

/// An operator that maps each row of a matrix to `columns` results.
fn table(step: &Step, columns: Size) -> Option<Shape> {
    let [rows, _] = trailing(step, 1)?[..] else {
        return None;
    };
    Some(vec![rows, columns])
}

/// An operator that keeps the shape of its first input, and whose other inputs are parameters.
fn same(step: &Step) -> Option<Shape> {
    step.require_shared(1)?;
    step.shape(0).map(<[Size]>::to_vec)
}

/// As [`same`], for an operator that combines the elements along one axis.
fn along(step: &Step, at: i64) -> Option<Shape> {
    let shape = same(step)?;
    (!shape[axis(at, shape.len())?].is_rows()).then_some(shape)
}

/// As [`same`], for an operator that combines the elements along an axis and all axes after it.
fn trailing(step: &Step, first: i64) -> Option<Shape> {
    let shape = same(step)?;
    rows_axis(&shape[axis(first, shape.len())?..])
        .is_none()
        .then_some(shape)
}

/// As [`along`], for an operator that changes the size of the axis.
fn resized(step: &Step, at: i64) -> Option<Shape> {
    let mut shape = along(step, at)?;
    let at = axis(at, shape.len())?;
    shape[at] = step.symbols.open();
    Some(shape)
}

fn marked(axes: &[i64], rank: usize) -> Option<Vec<bool>> {
    crate::layout::marked(axes, rank).ok()
}

fn reduce(step: &Step, axes: &[i64]) -> Option<Shape> {
    let shape = same(step)?;
    let keeps = step.node.int("keepdims") != Some(0);
    let size = |(size, is_reduced): (&Size, bool)| {
        if is_reduced {
            keeps.then_some(ONE)
        } else {
            Some(*size)
        }
    };
    Some(
        shape
            .iter()
            .zip(marked(axes, shape.len())?)
            .filter_map(size)
            .collect(),
    )
}

/// Returns the sizes that an input lists.
fn target(step: &Step, at: usize) -> Option<Shape> {
    if let Some(sizes) = step.elements(at) {
        return Some(sizes.to_vec());
    }
    let &[Size::Fixed(rank)] = step.shape(at)? else {
        return None;
    };
    (rank <= MAX_TRACKED as i64).then(|| (0..rank).map(|_| step.symbols.open()).collect())
}

fn multiply(step: &Step, a: &[Size], b: &[Size]) -> Option<Shape> {
    let (left_batch, rows, left_inner) = match a {
        [batch @ .., rows, inner] => (batch, Some(*rows), inner),
        _ => (&[][..], None, a.first()?),
    };
    let (right_batch, right_inner, columns) = match b {
        [batch @ .., inner, columns] => (batch, inner, Some(*columns)),
        _ => (&[][..], b.first()?, None),
    };
    let mut shape = step.symbols.broadcast(left_batch, right_batch)?;
    shape.extend(rows.into_iter().chain(columns));
    (!left_inner.is_rows() && !right_inner.is_rows()).then_some(shape)
}

fn reshape(step: &Step) -> Option<Shape> {
    let old = step.shape(0);
    let mut new = target(step, 1)?;
    for (at, size) in new.iter_mut().enumerate() {
        if *size == Size::Fixed(0) && !step.node.flag("allowzero") {
            *size = *old?.get(at)?;
        }
    }
    let inferred = new.iter().position(|size| *size == Size::Fixed(-1));
    let Some((old, from)) = old.zip(old.and_then(rows_axis)) else {
        if let Some(at) = inferred {
            new[at] = step.symbols.open();
        }
        return rows_axis(&new).is_none().then_some(new);
    };
    let to = rows_axis(&new).or(inferred)?;
    if inferred == Some(to) {
        let had = Product::of(&old[from + 1..])?;
        let has = Product::of(&new[to + 1..])?;
        new[to] = if had == has {
            old[from]
        } else {
            step.symbols.rows()
        };
        // A batch could otherwise be divisible although its rows are not. For fixed rows, a run of one row shows it.
        if step.has_open_rows && !had.is_multiple_of(&has) {
            return None;
        }
    } else if let Some(at) = inferred {
        new[at] = step.symbols.open();
    }
    (Product::of(&old[..from])? == Product::of(&new[..to])?).then_some(new)
}

fn concat(step: &Step, at: i64) -> Option<Shape> {
    let mut shape = step.shape(0)?.to_vec();
    let at = axis(at, shape.len())?;
    let rows = rows_axis(&shape);
    let mut total = Some(0i64);
    for input in 0..step.inputs.len() {
        let part = step.shape(input).filter(|part| rows_axis(part) == rows)?;
        total = total
            .zip(part.get(at)?.fixed())
            .and_then(|(a, b)| a.checked_add(b));
    }
    shape[at] = total.map_or_else(|| step.symbols.open(), Size::Fixed);
    Some(shape)
}

fn slice(step: &Step) -> Option<Shape> {
    let mut shape = same(step)?;
    let mut axes = step.list("axes", 3)?;
    let starts = step.list("starts", 1);
    let ends = step.list("ends", 2);
    let steps = step.list("steps", 4);
    if axes.is_empty() {
        let count = starts
            .as_ref()
            .map(Vec::len)
            .or(target(step, 1).map(|all| all.len()))?;
        axes.extend(0..count as i64);
    }
    for (index, at) in axes.into_iter().enumerate() {
        let part = |list: &Option<Vec<i64>>| list.as_ref()?.get(index).copied();
        let is_whole = part(&starts) == Some(0)
            && part(&ends) >= Some(i32::MAX.into())
            && (steps.as_deref() == Some(&[]) || part(&steps) == Some(1));
        if !is_whole {
            let at = axis(at, shape.len())?;
            shape[at] = step.symbols.open();
        }
    }
    Some(shape)
}

fn pad(step: &Step) -> Option<Shape> {
    let mut shape = same(step)?;
    let mut axes = step.list("", 3)?;
    if axes.is_empty() {
        axes.extend(0..shape.len() as i64);
    }
    let pads = step.list("pads", 1).unwrap_or_default();
    for (index, at) in axes.iter().enumerate() {
        if (pads.get(index), pads.get(axes.len() + index)) != (Some(&0), Some(&0)) {
            let at = axis(*at, shape.len())?;
            shape[at] = step.symbols.open();
        }
    }
    Some(shape)
}

fn resize(step: &Step) -> Option<Shape> {
    let node = step.node;
    let shape = step.shape(0)?;
    let mode = node.text("coordinate_transformation_mode");
    if node.has("axes")
        || node.has("keep_aspect_ratio_policy")
        || mode.is_some_and(|mode| mode.starts_with(b"tf_"))
    {
        return None;
    }
    if step.input(3).is_some() {
        let is_preserved =
            |(old, new): (&Size, &Size)| old == new || !old.is_rows() && !new.is_rows();
        return target(step, 3).filter(|sizes| shape.iter().zip(sizes).all(is_preserved));
    }
    step.require_shared(1)?;
    let scales = step.elements(if step.opset < 11 { 1 } else { 2 })?;
    let scale = |(size, scale): (&Size, &Size)| {
        if *scale == ONE {
            *size
        } else {
            step.symbols.open()
        }
    };
    Some(shape.iter().zip(scales).map(scale).collect())
}

/// A recurrent layer, whose input has the axes time, rows and features.
fn recurrent(step: &Step) -> Option<Vec<Shape>> {
    let &[time, rows, _] = step.shape(0).filter(|_| !step.node.flag("layout"))? else {
        return None;
    };
    for (at, input) in step.inputs.iter().enumerate() {
        // The sequence lengths and the initial states belong to rows, and the rest are weights.
        let expected = match at {
            4 => Some(0),
            0 | 5 | 6 => Some(1),
            _ => None,
        };
        let found = step.shape(at).and_then(rows_axis);
        (input.is_none() || found == expected.filter(|_| rows.is_rows())).then_some(())?;
    }
    let directions = step.symbols.open();
    let hidden = step.symbols.open();
    let state = vec![directions, rows, hidden];
    Some(vec![
        vec![time, directions, rows, hidden],
        state.clone(),
        state,
    ])
}
