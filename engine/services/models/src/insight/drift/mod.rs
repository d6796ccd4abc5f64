//! Compares the distribution of each feature in two sets of rows.

mod feature;
mod report;
mod significance;

pub use report::{DriftReport, DriftVerdict, FeatureDrift};

use crate::insight::names::Names;
use holdfast_statistics::holm;
use holdfast_tensor::{Data, DataType, Signature, Tensor};

/// The minimum number of rows on each side for a verdict.
const FEWEST_ROWS: usize = 20;

/// The significance level of a whole report: half of the documented 5 %, because some tests are approximate.
const LEVEL: f64 = 0.025;

/// The minimum population stability index that counts as drift.
const SMALLEST_PSI: f64 = 0.1;

/// The maximum number of features per row that are compared individually.
const MAX_FEATURES: usize = 512;

/// A pair of values: one for the reference rows and one for the observed rows.
type Both<T> = [T; 2];

/// A model's input rows and their outputs.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rows {
    /// All inputs in the order of the signature, or none.
    pub inputs: Vec<Tensor>,
    /// All outputs in the order of the signature, or none.
    pub outputs: Vec<Tensor>,
}

impl Rows {
    /// Returns the row count of the first tensor that is not a scalar.
    fn count(&self) -> usize {
        let mut tensors = self.inputs.iter().chain(&self.outputs);
        let first = tensors.find_map(|tensor| tensor.shape().first());
        first.copied().unwrap_or_default()
    }
}

/// Reports which features are distributed differently in `observed` than in `reference`.
///
/// A feature has drifted if its change is significant after correcting for multiple comparisons, and its population
/// stability index is at least 0.1. The tests assume independent rows. `columns` is used only if it has one name per
/// input feature.
///
/// Fails if the number of tensors does not match the signature, or if there are rows but no tensor can be compared.
pub fn drift(
    signature: &Signature,
    columns: &[String],
    reference: &Rows,
    observed: &Rows,
) -> Result<DriftReport, String> {
    let rows = [reference.count(), observed.count()];
    let mut left_out = Vec::new();
    let sides = [
        (
            "inputs",
            &signature.inputs,
            [&reference.inputs, &observed.inputs],
            columns,
        ),
        (
            "outputs",
            &signature.outputs,
            [&reference.outputs, &observed.outputs],
            &[],
        ),
    ];
    let mut found = [Vec::new(), Vec::new()];
    for ((side, specs, [before, after], columns), found) in sides.into_iter().zip(&mut found) {
        for (whose, actual) in [("reference", before.len()), ("observed", after.len())] {
            if actual != 0 && actual != specs.len() {
                let expected = specs.len();
                return Err(format!(
                    "the {whose} rows have {actual} {side}, but the model has {expected}"
                ));
            }
        }
        let names = Names::of(specs, before, columns);
        for (names, (before, after)) in names.iter().zip(before.iter().zip(after)) {
            match compare(names, [before, after], rows) {
                Ok(features) => found.extend(features),
                Err(reason) => left_out.push(format!("`{}` {reason}", names.spec.name)),
            }
        }
    }
    if found.iter().all(Vec::is_empty) && !rows.contains(&0) {
        let reasons = if left_out.is_empty() {
            "the reference and the observed rows have no tensor in common".to_owned()
        } else {
            left_out.join("; ")
        };
        return Err(format!("nothing to compare: {reasons}"));
    }
    let verdict = mark_drifted(found.iter_mut().flatten().collect(), rows);
    let [inputs, outputs] = found;
    Ok(DriftReport {
        reference_rows: rows[0] as u64,
        observed_rows: rows[1] as u64,
        verdict,
        inputs,
        outputs,
        left_out,
    })
}

/// Corrects the p-values for the number of features, and marks the features that have drifted.
fn mark_drifted(features: Vec<&mut FeatureDrift>, rows: Both<usize>) -> DriftVerdict {
    let p_values: Vec<f64> = features.iter().map(|feature| feature.p_value).collect();
    let has_enough = rows.iter().all(|count| *count >= FEWEST_ROWS);
    let mut has_drifted = false;
    for (feature, adjusted) in features.into_iter().zip(holm(&p_values)) {
        feature.adjusted_p_value = adjusted;
        feature.is_drifted = has_enough && adjusted <= LEVEL && feature.psi >= SMALLEST_PSI;
        has_drifted |= feature.is_drifted;
    }
    match (has_enough, has_drifted) {
        (false, _) => DriftVerdict::TooFewRows,
        (true, false) => DriftVerdict::Stable,
        (true, true) => DriftVerdict::Drifted,
    }
}

/// The reason why a tensor cannot be compared. Its message follows the tensor's name.
#[derive(Debug, thiserror::Error)]
enum Incomparable {
    #[error("is empty")]
    Empty,
    #[error("has the shape {shape:?}, but there are {rows} rows")]
    RowCount { shape: Vec<usize>, rows: usize },
    #[error("has the type {after}, but {before} in the reference")]
    Type { before: DataType, after: DataType },
    #[error("has more than {MAX_FEATURES} strings per row")]
    TooManyStrings,
    #[error("has rows of shape {after:?}, but {before:?} in the reference")]
    RowShape {
        before: Vec<usize>,
        after: Vec<usize>,
    },
}

/// Compares the features of one tensor, or returns the reason why they cannot be compared.
fn compare(
    names: &Names,
    tensors: Both<&Tensor>,
    rows: Both<usize>,
) -> Result<Vec<FeatureDrift>, Incomparable> {
    for (tensor, rows) in tensors.iter().zip(rows) {
        if tensor.data().is_empty() {
            return Err(Incomparable::Empty);
        }
        if tensor.shape().first() != Some(&rows) {
            return Err(Incomparable::RowCount {
                shape: tensor.shape().to_vec(),
                rows,
            });
        }
    }
    let [before, after] = tensors.map(Tensor::datatype);
    if before != after {
        return Err(Incomparable::Type { before, after });
    }
    if tensors.iter().all(|tensor| tensor.row_len() > MAX_FEATURES) {
        if before.width().is_none() {
            return Err(Incomparable::TooManyStrings);
        }
        let name = &names.spec.name;
        let [(means, deviations), (new_means, new_deviations)] = tensors.map(summarise);
        return Ok(vec![
            feature::of_numbers(format!("mean({name})"), [means, new_means]),
            feature::of_numbers(format!("deviation({name})"), [deviations, new_deviations]),
        ]);
    }
    let [before, after] = tensors.map(Tensor::row_shape);
    let width = tensors[0].row_len();
    if width != tensors[1].row_len() {
        return Err(Incomparable::RowShape {
            before: before.to_vec(),
            after: after.to_vec(),
        });
    }
    let indexes = |data: &Data, at| (at..data.len()).step_by(width);
    let features = (0..width).map(|at| match tensors.map(Tensor::data) {
        [Data::Bytes(before), Data::Bytes(after)] => {
            let texts = [before, after]
                .map(|all| all[at..].iter().step_by(width).map(Vec::as_slice).collect());
            feature::of_texts(names.get(at), texts)
        }
        both => {
            let numbers =
                both.map(|data| indexes(data, at).filter_map(|at| data.number(at)).collect());
            feature::of_numbers(names.get(at), numbers)
        }
    });
    Ok(features.collect())
}

/// Returns the mean and the standard deviation of each row. Both are NaN for a row that holds a NaN.
fn summarise(tensor: &Tensor) -> (Vec<f64>, Vec<f64>) {
    let width = tensor.row_len();
    let summaries = (0..tensor.rows()).map(|row| {
        let values = (row * width..(row + 1) * width).filter_map(|at| tensor.data().number(at));
        let mean = values.clone().sum::<f64>() / width as f64;
        let squares: f64 = values.map(|value| (value - mean) * (value - mean)).sum();
        (mean, (squares / width as f64).sqrt())
    });
    summaries.unzip()
}
