//! The element types of a node's outputs.

use super::Step;
use crate::file;
use holdfast_tensor::DataType;

/// Returns the type of an output, if it is known.
pub(super) fn output(step: &Step, at: usize) -> Option<DataType> {
    use DataType as T;
    let node = step.node;
    let input = |at| step.input(at)?.datatype;
    let named = |attribute| file::datatype(node.int(attribute)?).ok();
    match (node.operator, at) {
        _ if !node.domain.is_empty() => None,
        ("Cast" | "BitCast", _) => named("to"),
        ("CastLike" | "Where" | "DequantizeLinear", _) => input(1),
        ("OneHot", _) => input(2),
        ("ConstantOfShape", _) => match node.stored_tensor("value") {
            Some(value) => file::datatype(value.int(2)?).ok(),
            None => Some(T::F32),
        },
        ("Equal" | "Less" | "LessOrEqual" | "Greater" | "GreaterOrEqual", _)
        | ("IsNaN" | "IsInf", _)
        | ("Dropout", 1) => Some(T::Bool),
        ("Shape" | "Size" | "ArgMax" | "ArgMin" | "NonZero" | "SequenceLength", _)
        | ("TopK" | "MaxPool", 1) => Some(T::I64),
        ("MatMulInteger" | "ConvInteger", _) => Some(T::I32),
        ("DynamicQuantizeLinear", 1) => Some(T::F32),
        ("DynamicQuantizeLinear", _) => Some(T::U8),
        ("QuantizeLinear", _) => input(2).or(named("output_dtype")).or(Some(T::U8)),
        _ if node.has("dtype") => named("dtype"),
        _ => input(0),
    }
}
