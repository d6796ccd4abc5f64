//! The operators of `ai.onnx.ml`.

mod features;
mod forest;
mod linear;
mod scores;
mod svm;
mod trees;

use crate::{budget::RunError, file::Node, kernel::Builder};
use holdfast_tensor::{Data, ModelError, Tensor};

/// Returns the builder for an operator.
pub fn find(operator: &str) -> Option<Builder> {
    Some(match operator {
        "TreeEnsembleClassifier" => trees::classifier,
        "TreeEnsembleRegressor" => trees::regressor,
        "TreeEnsemble" => trees::ensemble,
        "LinearClassifier" => linear::classifier,
        "LinearRegressor" => linear::regressor,
        "SVMClassifier" => svm::classifier,
        "SVMRegressor" => svm::regressor,
        "Scaler" => features::scaler,
        "Normalizer" => features::normalizer,
        "Imputer" => features::imputer,
        "Binarizer" => features::binarizer,
        "OneHotEncoder" => features::one_hot,
        "LabelEncoder" | "CategoryMapper" => features::mapper,
        "ArrayFeatureExtractor" => features::extractor,
        "FeatureVectorizer" => features::vectorizer,
        "ZipMap" => features::zip_map,
        _ => return None,
    })
}

/// Returns the classes of a classifier or a `ZipMap`. There is at least one.
pub fn labels(node: &Node) -> Result<Data, ModelError> {
    node.first_list(&[
        "classlabels_strings",
        "classlabels_int64s",
        "classlabels_ints",
    ])
}

/// Returns a classifier's number of scores per row. An SVM without probabilities has one per pair of classes.
pub fn score_count(node: &Node, classes: usize) -> Result<usize, ModelError> {
    let has_vectors = node.ints("vectors_per_class")?.iter().any(|n| *n > 0);
    Ok(
        if classes > 2 && has_vectors && node.list("prob_a")?.is_empty() {
            classes * (classes - 1) / 2
        } else {
            classes
        },
    )
}

/// Returns the row and column counts of a feature matrix. A vector is one row.
fn table(x: &Tensor) -> Result<(usize, usize), RunError> {
    match *x.shape() {
        [columns] => Ok((1, columns)),
        [rows, columns] => Ok((rows, columns)),
        _ => Err(RunError::Shape(format!(
            "shape {:?} is not a vector or a matrix",
            x.shape()
        ))),
    }
}

/// Returns the row count of a matrix that must have `features` columns.
fn rows(x: &Tensor, features: usize) -> Result<usize, RunError> {
    match table(x)? {
        (rows, columns) if columns == features => Ok(rows),
        (_, columns) => Err(RunError::Shape(format!(
            "expected {features} columns, found {columns}"
        ))),
    }
}
