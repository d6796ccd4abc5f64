//! Chooses the output feature to explain.

use super::error::ExplainError;
use crate::insight::names::Names;
use holdfast_tensor::{Spec, Tensor};

/// The maximum number of names per output in an error message.
const MAX_LISTED: usize = 20;

/// One numeric element of a row of one output.
pub(super) struct Target {
    pub name: String,
    /// The model's output for the explained row.
    pub value: f64,
    /// The total size of all outputs for one row, in bytes.
    pub row_bytes: usize,
    output: usize,
    width: usize,
    at: usize,
}

impl Target {
    /// Finds a target by its name, given the outputs for one row.
    pub fn find(
        specs: &[Spec],
        outputs: &[Tensor],
        requested: Option<&str>,
    ) -> Result<Target, ExplainError> {
        let names = Names::of(specs, outputs, &[]);
        let usable = (0..names.len()).filter(|&output| {
            let tensor = &outputs[output];
            tensor.rows() == 1 && tensor.row_len() > 0 && tensor.datatype().width().is_some()
        });
        let usable: Vec<usize> = usable.collect();
        let Some(&first) = usable.first() else {
            return Err(ExplainError::NoNumericOutput);
        };
        let with_largest = |&output: &usize| (output, largest(&outputs[output]));
        let (output, at) = match requested {
            None => {
                let float = usable
                    .iter()
                    .find(|output| outputs[**output].datatype().is_float());
                with_largest(float.unwrap_or(&first))
            }
            Some(requested) => {
                let by_output = usable
                    .iter()
                    .find(|output| specs[**output].name == requested);
                let by_element = |&output: &usize| {
                    let names = &names[output];
                    let named =
                        (0..outputs[output].row_len()).find(|at| names.get(*at) == requested);
                    Some((output, named.or_else(|| names.labelled(requested))?))
                };
                let found = by_output
                    .map(with_largest)
                    .or_else(|| usable.iter().find_map(by_element));
                found.ok_or_else(|| {
                    let all = usable
                        .iter()
                        .map(|&at| list(&names[at], outputs[at].row_len()));
                    let available = all.collect::<Vec<_>>().join(", ");
                    ExplainError::UnknownTarget {
                        requested: requested.to_owned(),
                        available,
                    }
                })?
            }
        };
        let name = names[output].get(at);
        let value = outputs[output].data().number(at).unwrap_or_default();
        if !value.is_finite() {
            return Err(ExplainError::NonFiniteTarget { name, value });
        }
        Ok(Target {
            name,
            value,
            row_bytes: outputs.iter().map(|tensor| tensor.data().raw_len()).sum(),
            output,
            width: outputs[output].row_len(),
            at,
        })
    }

    /// Returns the target's value in each row of a batch.
    pub fn read(&self, outputs: &[Tensor], rows: usize) -> Result<Vec<f64>, ExplainError> {
        let name = &self.name;
        let data = outputs.get(self.output).map(Tensor::data);
        let Some(data) = data.filter(|data| data.len() == rows * self.width) else {
            return Err(ExplainError::OutputCount { name: name.clone() });
        };
        let values = (0..rows).map(|row| data.number(row * self.width + self.at));
        let finite = values.map(|value| value.filter(|value| value.is_finite()));
        finite
            .collect::<Option<_>>()
            .ok_or_else(|| ExplainError::NonFiniteBackground { name: name.clone() })
    }
}

/// Returns the index of the first maximum, ignoring NaN.
fn largest(tensor: &Tensor) -> usize {
    let data = tensor.data();
    let mut best = (0, f64::NEG_INFINITY);
    for at in 0..data.len() {
        if let Some(value) = data.number(at).filter(|value| *value > best.1) {
            best = (at, value);
        }
    }
    best.0
}

fn list(names: &Names, width: usize) -> String {
    let first = (0..width.min(MAX_LISTED)).map(|at| format!("`{}`", names.get(at)));
    let first = first.collect::<Vec<_>>().join(", ");
    if width > MAX_LISTED {
        format!("{first}, … `{}`", names.get(width - 1))
    } else {
        first
    }
}
