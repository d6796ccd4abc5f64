//! The errors of converting a model.

use crate::ensemble::{MAX_COEFFICIENTS, MAX_WIDTH};

/// The reason why a model file cannot be converted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConvertError {
    #[error("the file is truncated")]
    Truncated,
    #[error("`{key}` must list {count} numbers")]
    ListLength { key: &'static str, count: usize },
    #[error("`{key}` exceeds {MAX_WIDTH}")]
    TooLarge { key: &'static str },
    #[error("its last iteration is incomplete")]
    IncompleteIteration,
    #[error("tree {at}: {reason}")]
    Tree {
        at: usize,
        reason: Box<ConvertError>,
    },
    #[error("`pandas_categorical` is truncated or invalid")]
    PandasCategories,
    #[error("its objective has no `sigmoid`")]
    MissingSigmoid,
    #[error("the objective `{name:.100}` is not supported")]
    UnsupportedObjective { name: String },
    #[error("a split has no categories")]
    MissingCategories,
    #[error("`cat_boundaries` must ascend")]
    UnsortedBoundaries,
    #[error("`{key}` is invalid")]
    InvalidParameter { key: &'static str },
    #[error("the file is truncated or corrupt")]
    Corrupt,
    #[error("{:.300}", .0.to_string())]
    Json(#[from] serde_json::Error),
    #[error("the booster `{name:.100}` is not supported")]
    UnsupportedBooster { name: String },
    #[error("`multi_strategy=\"multi_output_tree\"` is not supported")]
    MultiOutputTree,
    #[error("its lists are inconsistent")]
    InconsistentLists,
    #[error("it must have trees, and 1 to {MAX_WIDTH} features")]
    InvalidSize,
    #[error("it names {names} of {features} features")]
    NameCount { names: usize, features: usize },
    #[error("it has categories for a feature that does not exist")]
    UnknownFeature,
    #[error("tree {at} has an index that is out of range")]
    IndexOutOfRange { at: usize },
    #[error("its linear leaves exceed {MAX_COEFFICIENTS} coefficients")]
    TooManyCoefficients,
}
