//! Replaces the operator forms that rten lacks or computes wrongly with equivalent ones that it gets right.

use super::graph::Facts;
use holdfast_onnx::{
    Attribute::{Int, Ints, Text},
    Node, Writer,
};
use holdfast_tensor::{Data, DataType, Spec};

/// The ONNX codes of element types.
const FLOAT: i64 = 1;
const UINT8: i64 = 2;
const INT64: i64 = 7;
const BOOL: i64 = 9;

/// Writes a replacement for a node, or returns `None` without writing if it needs none.
pub(super) fn replace(node: &Node, facts: &Facts, out: &mut Writer) -> Option<()> {
    let x = *node.inputs.first()?;
    let y = *node.outputs.first()?;
    let is_float = |at| facts.datatype(node, at).is_none_or(DataType::is_float);
    match node.operator {
        _ if !node.domain.is_empty() => return None,
        "AveragePool" | "MaxPool" | "Conv" | "ConvInteger" | "ConvTranspose" => {
            window(node, facts, out)?
        }
        "Pad" => pad_axes(node, out)?,
        "Softmax" | "LogSoftmax" if facts.opset < 13 => flat_softmax(node, facts, out)?,
        "DynamicQuantizeLinear" => quantize_dynamically(node, out)?,
        // rten multiplies by the reciprocal, which rounds ties to the wrong side.
        "QuantizeLinear"
            if facts.rank(node, 1) == Some(0) && facts.datatype(node, 0) == Some(DataType::F32) =>
        {
            let scaled = divide(x, node.inputs[1], out);
            let one = scalar(1.0, out);
            let inputs = [&[&*scaled, &one], &node.inputs[2..]].concat();
            out.copy(node, &inputs, &node.outputs, &[]);
        }
        "QuantizeLinear" if !node.has("axis") => {
            out.copy(node, &node.inputs, &node.outputs, &[Int("axis", 1)])
        }
        // rten keeps booleans as integers, so it would truncate 0.5 and keep 2.
        "Cast" | "CastLike"
            if facts.output_type(node) == Some(DataType::Bool)
                && facts.datatype(node, 0) != Some(DataType::Bool) =>
        {
            let float = out.apply("Cast", &[x], &[Int("to", FLOAT)]);
            let zero = scalar(0.0, out);
            let is_zero = out.apply("Equal", &[&float, &zero], &[]);
            out.node("Not", &[&is_zero], &[y], &[]);
        }
        // An empty reduction gives the extreme integer.
        "ReduceMax" | "ReduceMin" if facts.datatype(node, 0) == Some(DataType::Bool) => {
            let reduced = out.name();
            let zero = out.constant(&[], Data::I32(vec![0]));
            out.copy(node, &node.inputs, &[&reduced], &[]);
            let is_true = out.apply("Greater", &[&reduced, &zero], &[]);
            out.node("Cast", &[&is_true], &[y], &[Int("to", BOOL)]);
        }
        "OneHot" if node.inputs.len() == 3 && (is_float(0) || is_float(1)) => {
            let [indices, depth] =
                [x, node.inputs[1]].map(|input| out.apply("Cast", &[input], &[Int("to", INT64)]));
            out.copy(
                node,
                &[&indices, &depth, node.inputs[2]],
                &node.outputs,
                &[],
            );
        }
        "Unsqueeze" | "Squeeze" if facts.rank(node, 1) == Some(0) => {
            let axes = flatten(node.inputs[1], out);
            out.copy(node, &[x, &axes], &node.outputs, &[]);
        }
        "MatMulInteger" => scalar_zero_points(node, facts, out)?,
        _ => return None,
    }
    Some(())
}

fn scalar(value: f32, out: &mut Writer) -> String {
    out.constant(&[], Data::F32(vec![value]))
}

fn reshape(x: &str, shape: &[i64], out: &mut Writer) -> String {
    let shape = out.ints(shape);
    out.apply("Reshape", &[x, &shape], &[])
}

fn flatten(x: &str, out: &mut Writer) -> String {
    reshape(x, &[-1], out)
}

/// Divides by a scalar with correct rounding. rten does so only if the divisor has several elements.
fn divide(x: &str, divisor: &str, out: &mut Writer) -> String {
    let last = out.apply("Shape", &[x], &[Int("start", -1)]);
    let divisors = out.apply("Expand", &[divisor, &last], &[]);
    out.apply("Div", &[x, &divisors], &[])
}

/// Spells out the defaults of a convolution or pool. rten also takes `SAME_LOWER` for `SAME_UPPER`.
fn window(node: &Node, facts: &Facts, out: &mut Writer) -> Option<()> {
    let rank = facts.window_rank(node)?;
    let list = |name, default, length| {
        if node.has(name) {
            node.ints(name).ok()
        } else {
            Some(vec![default; length])
        }
    };
    let strides = list("strides", 1, rank)?;
    let dilations = list("dilations", 1, rank)?;
    let lower = facts.lower_pads(node);
    let pads = lower.clone().or(list("pads", 0, 2 * rank))?;
    let mut attributes = vec![
        Ints("strides", &strides),
        Ints("dilations", &dilations),
        Ints("pads", &pads),
    ];
    attributes.extend(lower.map(|_| Text("auto_pad", "NOTSET")));
    out.copy(node, &node.inputs, &node.outputs, &attributes);
    Some(())
}

/// Replaces the pads of some axes with pads for all axes.
fn pad_axes(node: &Node, out: &mut Writer) -> Option<()> {
    let [x, pads, value, axes] = node.inputs[..] else {
        return None;
    };
    (!axes.is_empty()).then_some(())?;
    let shape = out.apply("Shape", &[x], &[]);
    let zeros = out.apply("Sub", &[&shape, &shape], &[]);
    let sides = reshape(pads, &[2, -1], out);
    let [before, after] = [0, 1].map(|side| {
        let side = out.constant(&[], Data::I64(vec![side]));
        let side = out.apply("Gather", &[&sides, &side], &[]);
        out.apply("ScatterElements", &[&zeros, axes, &side], &[])
    });
    let pads = out.apply("Concat", &[&before, &after], &[Int("axis", 0)]);
    out.copy(node, &[x, &pads, value], &node.outputs, &[]);
    Some(())
}

/// Before operator set 13, a softmax spans its axis, by default 1, and all axes after it.
fn flat_softmax(node: &Node, facts: &Facts, out: &mut Writer) -> Option<()> {
    let x = node.inputs[0];
    let axis = node.int("axis").unwrap_or(1);
    if axis == -1
        || facts
            .rank(node, 0)
            .is_some_and(|rank| rank as i64 - 1 == axis)
    {
        return None;
    }
    let matrix = out.apply("Flatten", &[x], &[Int("axis", axis)]);
    let result = out.apply(node.operator, &[&matrix], &[Int("axis", -1)]);
    let shape = out.apply("Shape", &[x], &[]);
    out.node(
        "Reshape",
        &[&result, &shape],
        &node.outputs,
        &[Int("allowzero", 1)],
    );
    Some(())
}

/// rten's own operator rounds ties wrongly, and divides by zero if all elements are zero.
fn quantize_dynamically(node: &Node, out: &mut Writer) -> Option<()> {
    let (&[x], &[y, scale, zero_point]) = (&node.inputs[..], &node.outputs[..]) else {
        return None;
    };
    let [zero, one, levels] = [0.0, 1.0, 255.0].map(|value| scalar(value, out));
    let [low, high] = [("ReduceMin", "Min"), ("ReduceMax", "Max")].map(|(reduce, bound)| {
        let extreme = out.apply(reduce, &[x], &[Int("keepdims", 0)]);
        out.apply(bound, &[&extreme, &zero], &[])
    });
    let quotient = |a: &str, b: &str, out: &mut Writer| {
        let two = out.ints(&[2]);
        let first = out.constant(&[], Data::I64(vec![0]));
        let pair = out.apply("Expand", &[b, &two], &[]);
        let pair = out.apply("Div", &[a, &pair], &[]);
        out.apply("Gather", &[&pair, &first], &[])
    };
    let range = out.apply("Sub", &[&high, &low], &[]);
    let is_empty = out.apply("Equal", &[&range, &zero], &[]);
    let step = quotient(&range, &levels, out);
    out.node("Where", &[&is_empty, &one, &step], &[scale], &[]);
    let offset = quotient(&low, scale, out);
    let offset = out.apply("Neg", &[&offset], &[]);
    let offset = out.apply("Round", &[&offset], &[]);
    out.node("Cast", &[&offset], &[zero_point], &[Int("to", UINT8)]);
    let scaled = divide(x, scale, out);
    out.node("QuantizeLinear", &[&scaled, &one, zero_point], &[y], &[]);
    Some(())
}

/// rten takes a zero point of shape `[1]` for one per row.
fn scalar_zero_points(node: &Node, facts: &Facts, out: &mut Writer) -> Option<()> {
    let is_single = |at| at > 1 && facts.shape(node, at) == Some(&[Some(1)]);
    (is_single(2) || is_single(3)).then_some(())?;
    let input = |(at, name): (usize, &&str)| {
        if is_single(at) {
            reshape(name, &[], out)
        } else {
            (*name).to_owned()
        }
    };
    let inputs = Vec::from_iter(node.inputs.iter().enumerate().map(input));
    out.copy(
        node,
        &Vec::from_iter(inputs.iter().map(String::as_str)),
        &node.outputs,
        &[],
    );
    Some(())
}

/// Adds an output with the largest absolute result of a node that [`Facts::may_overflow`], computed in floats.
pub(super) fn watch_magnitude(node: &Node, out: &mut Writer) -> Spec {
    let has_one_operand = node.operator == "CumSum"
        || node.operator.starts_with("Reduce")
        || node.operator.starts_with("Cast");
    let operand = |(at, name): (usize, &&str)| {
        if at > 0 && has_one_operand {
            (*name).to_owned()
        } else {
            out.apply("Cast", &[name], &[Int("to", FLOAT)])
        }
    };
    let inputs = Vec::from_iter(node.inputs.iter().enumerate().map(operand));
    let mut result = inputs[0].clone();
    if !node.operator.starts_with("Cast") {
        result = out.name();
        out.copy(
            node,
            &Vec::from_iter(inputs.iter().map(String::as_str)),
            &[&result],
            &[],
        );
    }
    let magnitudes = out.apply("Abs", &[&result], &[]);
    let spec = Spec {
        name: out.apply("ReduceMax", &[&magnitudes], &[Int("keepdims", 0)]),
        datatype: DataType::F32,
        shape: None,
        labels: Vec::new(),
    };
    out.output(&spec);
    spec
}
