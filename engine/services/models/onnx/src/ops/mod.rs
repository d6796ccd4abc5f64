//! The operators of the default domain.

mod axes;
mod elementwise;
mod indexing;
mod matrix;
mod normalize;
mod pad;
mod scan;
mod shapes;

use crate::kernel::Builder;

/// Returns the builder for an operator.
pub fn find(operator: &str) -> Option<Builder> {
    Some(match operator {
        "Identity" | "Dropout" => shapes::identity,
        "Constant" => shapes::constant,
        "ConstantOfShape" => shapes::constant_of_shape,
        "Shape" => shapes::shape,
        "Size" => shapes::size,
        "Reshape" => shapes::reshape,
        "Flatten" => shapes::flatten,
        "Squeeze" => shapes::squeeze,
        "Unsqueeze" => shapes::unsqueeze,
        "Expand" => shapes::expand,
        "Transpose" => shapes::transpose,
        "Concat" => shapes::concat,
        "Gather" => indexing::gather,
        "GatherElements" => indexing::gather_elements,
        "Slice" => indexing::slice,
        "Split" => indexing::split,
        "Pad" => pad::pad,
        "Cast" | "CastLike" => elementwise::cast,
        "Where" => elementwise::choose,
        "Clip" => elementwise::clip,
        "Not" | "IsNaN" | "IsInf" => elementwise::test,
        "Equal" | "Less" | "LessOrEqual" | "Greater" | "GreaterOrEqual" => elementwise::compare,
        "And" | "Or" | "Xor" | "Add" | "Sub" | "Mul" | "Div" | "Mod" | "Pow" | "PRelu" | "Sum"
        | "Mean" | "Min" | "Max" => elementwise::arithmetic,
        "ArgMax" | "ArgMin" => axes::arg,
        "TopK" => axes::top_k,
        "CumSum" => axes::cumulative_sum,
        "MatMul" => matrix::mat_mul,
        "Gemm" => matrix::gemm,
        "Softmax" | "LogSoftmax" | "LpNormalization" => normalize::along_axis,
        "BatchNormalization" => normalize::batch,
        "LayerNormalization" => normalize::layer,
        "Scan" => scan::scan,
        _ if axes::reduction(operator).is_some() => axes::reduce,
        _ if is_unary(operator) => elementwise::unary,
        _ => return None,
    })
}

/// Whether an operator is a function of one number, applied to each element.
pub fn is_unary(operator: &str) -> bool {
    elementwise::function(operator).is_some()
}
