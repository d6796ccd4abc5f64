//! The errors of explaining a prediction.

use holdfast_tensor::{DataType, Failed, Mismatch, Spec};

/// The reason why a prediction cannot be explained.
#[derive(Debug, thiserror::Error)]
pub(super) enum ExplainError {
    #[error("an explanation requires background rows, but there are none")]
    NoBackground,
    #[error("the {side} has {actual} inputs, but the model has {expected}")]
    InputCount {
        side: &'static str,
        actual: usize,
        expected: usize,
    },
    #[error("an explanation requires exactly one row, but input `{name}` has the shape {shape:?}")]
    RowCount { name: String, shape: Vec<usize> },
    #[error("input `{}` is {datatype} {shape:?}, but the model expects {spec}", .spec.name)]
    InputMismatch {
        datatype: DataType,
        shape: Vec<usize>,
        spec: Box<Spec>,
    },
    #[error(
        "input `{name}` of the background is {actual_type} {actual_shape:?}, but the row requires {datatype} {shape:?}"
    )]
    BackgroundMismatch {
        name: String,
        actual_type: DataType,
        actual_shape: Vec<usize>,
        datatype: DataType,
        shape: Vec<usize>,
    },
    #[error("the model failed on the row: {0}")]
    RowFailed(Failed),
    #[error("the values of `{name}` are too large to explain")]
    Overflow { name: String },
    #[error(transparent)]
    Tensor(#[from] Mismatch),
    #[error("the model failed on background values: {0}")]
    BackgroundFailed(Failed),
    #[error(
        "too many features to explain: {players} differ from the background, so the model must run on at least \
                 {needed} rows, but the budget is {budget}"
    )]
    OverBudget {
        players: usize,
        needed: usize,
        budget: usize,
    },
    #[error("the model has no numeric per-row output")]
    NoNumericOutput,
    #[error("numeric target `{requested}` not found; choose one of {available}")]
    UnknownTarget {
        requested: String,
        available: String,
    },
    #[error("`{name}` is {value} for this row, which cannot be explained")]
    NonFiniteTarget { name: String, value: f64 },
    #[error("the model does not return one `{name}` per row")]
    OutputCount { name: String },
    #[error("`{name}` is NaN or infinite for some rows with background values")]
    NonFiniteBackground { name: String },
}
