//! Compares the outputs of two versions of a model.

use crate::insight::{finite_mean, table};
use holdfast_tensor::{Signature, Tensor};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The tolerance for float equality: absolute for magnitudes up to 1, relative above.
const TOLERANCE: f64 = 1e-5;

/// The agreement between two versions of a model on one output.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct OutputAgreement {
    /// The name of the output.
    pub name: String,
    /// The number of rows compared.
    pub rows: u64,
    /// The number of equal rows. Floats are equal within 1e-5 (relative above 1). 0 if the outputs differ in type or
    /// shape.
    pub equal_rows: u64,
    /// The mean absolute difference of the finite elements. Present only for floats of the same type and shape.
    pub mean_difference: Option<f64>,
    /// The largest absolute difference of the finite elements. Present only for floats of the same type and shape.
    pub largest_difference: Option<f64>,
}

/// Compares the outputs of two versions for the same rows. Omits outputs that are absent or empty.
pub fn agreement(
    signature: &Signature,
    first: &[Tensor],
    second: &[Tensor],
) -> Vec<OutputAgreement> {
    let outputs = signature.outputs.iter().zip(first.iter().zip(second));
    outputs
        .filter(|(_, (first, _))| !first.data().is_empty())
        .map(|(spec, (first, second))| compare(&spec.name, first, second))
        .collect()
}

fn compare(name: &str, first: &Tensor, second: &Tensor) -> OutputAgreement {
    let mut equal_rows = 0;
    let mut differences = Vec::new();
    if (first.datatype(), first.shape()) == (second.datatype(), second.shape()) {
        let is_equal = |&row: &usize| {
            let a = first.slice(row..row + 1);
            let b = second.slice(row..row + 1);
            a.difference(&b, TOLERANCE).is_none()
        };
        equal_rows = (0..first.rows()).filter(is_equal).count() as u64;
        if first.datatype().is_float() {
            let a = first.data();
            let b = second.data();
            let gaps = (0..a.len()).filter_map(|at| Some((a.number(at)? - b.number(at)?).abs()));
            differences.extend(gaps.filter(|gap| gap.is_finite()));
        }
    }
    OutputAgreement {
        name: name.to_owned(),
        rows: first.rows() as u64,
        equal_rows,
        mean_difference: finite_mean(&differences),
        largest_difference: differences.into_iter().reduce(f64::max),
    }
}

impl fmt::Display for OutputAgreement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let header = [
            "output",
            "rows",
            "equal",
            "mean difference",
            "largest difference",
        ];
        let line = [
            self.name.clone(),
            self.rows.to_string(),
            self.equal_rows.to_string(),
            table::optional(self.mean_difference),
            table::optional(self.largest_difference),
        ];
        table::write(f, header, [line].into_iter())
    }
}
