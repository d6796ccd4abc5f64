//! Explains predictions, and measures how inputs and outputs drift.
//!
//! [`drift`] compares recent rows with a reference, [`explain`] attributes one prediction to the features, and
//! [`agreement`] compares the outputs of two versions of a model.
//!
//! Tensors are in signature order, with rows along their first dimension. A *feature* is one element of a row of one
//! tensor. Results are bit-identical on every machine, and never contain NaN or infinity.

mod agreement;
mod drift;
mod explain;
mod names;
mod table;

pub use agreement::{OutputAgreement, agreement};
pub use drift::{DriftReport, DriftVerdict, FeatureDrift, Rows, drift};
pub use explain::{Contribution, PredictionExplanation, explain};

/// Returns the mean of the finite values, if there are any.
fn finite_mean(values: &[f64]) -> Option<f64> {
    let finite = || values.iter().filter(|value| value.is_finite());
    let count = finite().count() as f64;
    let mut mean = finite().sum::<f64>() / count;
    if !mean.is_finite() {
        mean = finite().map(|value| value / count).sum();
    }
    (count > 0.0).then(|| mean.clamp(f64::MIN, f64::MAX))
}
