//! The operator forms that rten loads, and then computes wrongly or fails on.

use super::graph::Facts;
use holdfast_onnx::{File, Node};
use holdfast_tensor::{DataType, ModelError};

/// Rejects a file that has such a form, naming the node.
pub(super) fn check(file: &File) -> Result<(), ModelError> {
    let facts = Facts::of(file)?;
    for outer in &file.graph.nodes {
        let nested = outer.subgraphs.iter().flat_map(|graph| graph.all_nodes());
        let nodes = [(outer, false)]
            .into_iter()
            .chain(nested.map(|node| (node, true)));
        for (node, is_nested) in nodes {
            if let Some(form) = form(node, &facts).or_else(|| precision(node, &facts, is_nested)) {
                let title = node.title();
                let operator = node.operator;
                let reason = format!("node {title} ({operator:.100}): {form} is not supported");
                return Err(ModelError::Unsupported(reason));
            }
        }
    }
    Ok(())
}

fn form(node: &Node, facts: &Facts) -> Option<&'static str> {
    let has_input = |at| {
        node.inputs
            .get(at)
            .is_some_and(|name: &&str| !name.is_empty())
    };
    let has_outputs_from = |at| node.outputs.iter().skip(at).any(|name| !name.is_empty());
    let rank_is_not = |at, rank| facts.rank(node, at).is_some_and(|found| found != rank);
    let is_window = matches!(
        node.operator,
        "AveragePool" | "MaxPool" | "Conv" | "ConvInteger" | "ConvTranspose"
    );
    let is_lower = node.text("auto_pad") == Some(b"SAME_LOWER");
    Some(match node.operator {
        "NonMaxSuppression" => "this operator",
        "Resize" if node.text("mode") == Some(b"cubic") => "cubic interpolation",
        "BitCast"
            if !keeps_bits(facts.datatype(node, 0)) || !keeps_bits(facts.output_type(node)) =>
        {
            "a type other than FP32, INT32, INT8 or UINT8"
        }
        "GRU" if !node.flag("linear_before_reset") => "`linear_before_reset` = 0",
        "GRU" | "LSTM" if has_input(4) => "`sequence_lens`",
        "LSTM" if has_input(7) => "a peephole weight",
        "Attention" if has_outputs_from(3) => "`qk_matmul_output`",
        "Attention" if has_short_mask(node, facts) => "a mask that is shorter than the keys",
        "LayerNormalization" | "MaxPool" if has_outputs_from(1) => "a second output",
        "MaxPool"
            if facts
                .datatype(node, 0)
                .is_some_and(|datatype| !datatype.is_float()) =>
        {
            "an integer input"
        }
        "GridSample" if rank_is_not(0, 4) => "an input that is not an image",
        "Gemm" if rank_is_not(0, 2) || rank_is_not(1, 2) => "an input that is not a matrix",
        _ if is_window && facts.window_rank(node).is_none_or(|rank| rank > 2) => {
            "a window of unknown rank, or of more than two dimensions"
        }
        _ if is_window && is_lower && facts.lower_pads(node).is_none() => {
            "`SAME_LOWER` padding that depends on the input"
        }
        _ => return None,
    })
}

/// Whether rten stores a type as it is.
fn keeps_bits(datatype: Option<DataType>) -> bool {
    use DataType as T;
    matches!(datatype, Some(T::F32 | T::I32 | T::I8 | T::U8))
}

fn has_short_mask(node: &Node, facts: &Facts) -> bool {
    let size = |at, from_end| *facts.shape(node, at)?.iter().rev().nth(from_end)?;
    matches!((size(3, 0), size(1, 1)), (Some(mask), Some(keys)) if mask < keys)
}

/// Finds 64-bit computations that rten would do in 32 bits without a way to notice the loss.
fn precision(node: &Node, facts: &Facts, is_nested: bool) -> Option<&'static str> {
    let output = facts.output_type(node);
    let is_cast = node.operator.starts_with("Cast");
    let count = if is_cast { 1 } else { node.inputs.len() };
    let mut inputs = (0..count).filter_map(|at| facts.input(node, at));
    let is_double = |datatype| datatype == Some(DataType::F64);
    let is_narrow_float = |datatype| matches!(datatype, Some(DataType::F16 | DataType::F32));

    let has_double = is_double(output) || inputs.clone().any(|input| is_double(input.datatype));
    let loses_nothing =
        is_cast && (is_narrow_float(output) || is_narrow_float(facts.datatype(node, 0)));
    if has_double && !loses_nothing && facts.is_data(node) {
        return Some("FP64 precision");
    }
    // Huge constants are harmless as bounds, as in slices, since rten saturates them.
    let reads_values = matches!(
        node.operator,
        "Add" | "Sub" | "Mul" | "Div" | "Mod" | "Pow" | "MatMul" | "Gather" | "Equal"
    ) || is_cast && output.is_some_and(DataType::is_float);
    if reads_values && inputs.any(|input| input.magnitude > 1 << 31) {
        return Some("a constant of more than 32 bits");
    }
    (is_nested && facts.may_overflow(node))
        .then_some("INT64 arithmetic on inputs inside a subgraph")
}
