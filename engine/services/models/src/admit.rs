//! Validation of an uploaded file before it becomes a version.

use crate::{
    entry::{Entry, Packed},
    inputs::{Layout, arrange},
    runner::{join, rows_of, run},
    runtimes::{LoadError, Runtimes, encoder},
    trial::try_synthetic,
    upload::{Predecessor, Upload},
};
use bytes::Bytes;
use holdfast_host::Host;
use holdfast_models_state::record::{Blob, Version};
use holdfast_onnx::{File, prove_independent_rows};
use holdfast_tensor::{
    Failed, Mismatch, Model, ModelError, Named, Spec, Tensor,
    categories::{Categories, Encoder},
    text::TOKENIZER_KEY,
};

/// The default absolute or relative tolerance for golden outputs.
pub(crate) const TOLERANCE: f64 = 1e-5;
/// The tolerance between a row's batched and unbatched outputs, for runtimes that are not exact.
pub(crate) const BATCH_TOLERANCE: f64 = 1e-4;
const MAX_SAMPLE_BYTES: usize = 16 << 20;
const MAX_COLUMN_BYTES: usize = 256 << 10;

/// The reason why an upload is rejected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AdmitError {
    #[error(transparent)]
    Model(#[from] ModelError),
    #[error(transparent)]
    Load(#[from] LoadError),
    #[error("the column names exceed {MAX_COLUMN_BYTES} bytes")]
    ColumnNamesTooLong,
    #[error("golden inputs: {0}")]
    GoldenInputs(Mismatch),
    #[error("the model fails on the golden inputs: {0}")]
    GoldenRun(Failed),
    #[error("the golden file has no `outputs` to compare with")]
    NoGoldenOutputs,
    #[error("golden outputs: {0}")]
    GoldenOutputs(Mismatch),
    #[error("output `{name}` is {actual}, but the golden output is {expected}")]
    GoldenShape {
        name: String,
        actual: String,
        expected: String,
    },
    #[error(
        "output `{name}` has {actual} in row {row}, but the golden output has {expected} (tolerance {tolerance:e})"
    )]
    GoldenValue {
        name: String,
        row: usize,
        actual: String,
        expected: String,
        tolerance: f64,
    },
    #[error("sample: {0}")]
    SampleInputs(Mismatch),
    #[error("sample: all inputs must have the same number of rows, and at least one")]
    SampleRows,
    #[error("sample: exceeds {MAX_SAMPLE_BYTES} bytes; 1,000 rows are enough")]
    SampleTooLarge,
    #[error("the model fails on the sample: {0}")]
    SampleRun(Failed),
}

/// The reason why a version's requests cannot be batched.
#[derive(Debug, thiserror::Error)]
enum BatchError {
    #[error(
        "the model fails on synthetic inputs ({reason}); provide golden inputs with two rows to test batching"
    )]
    SyntheticRun { reason: Failed },
    #[error("the first dimension of {spec} is not dynamic")]
    FixedInput { spec: Box<Spec> },
    #[error("{0}")]
    Unproven(String),
    #[error("the inputs have no rows")]
    NoRows,
    #[error(transparent)]
    Run(#[from] Failed),
    #[error("the outputs for a row depend on the other rows")]
    DependentRows,
}

impl Predecessor {
    /// Drops the sample if its codes mean other categories in a new version, and returns a note that says so.
    fn check_codes(&mut self, categories: &Categories) -> Option<String> {
        // A version without categories takes the codes that its clients have chosen.
        if self.categories.features.is_empty() || self.categories == *categories {
            return None;
        }
        self.sample = None;
        Some(format!(
            "the categories differ from those of version {}: clients that send codes must change them, and its sample \
             is not inherited",
            self.version.number
        ))
    }
}

/// A file that has passed validation.
pub(crate) struct Admitted {
    /// The version, with no number assigned yet.
    pub version: Version,
    /// The ONNX file to store.
    pub file: Bytes,
    pub model: Box<dyn Model>,
    pub encoder: Encoder,
    pub sample: Option<Bytes>,
    pub notes: Vec<String>,
}

impl Runtimes {
    /// Checks that a file is readable, that a runtime supports all its operators, and that it reproduces its golden
    /// outputs.
    pub fn admit(
        &self,
        host: &Host,
        mut upload: Upload,
        mut predecessor: Option<Predecessor>,
    ) -> Result<Admitted, AdmitError> {
        let mut notes = Vec::new();
        if let Some(converted) = holdfast_boosters::convert(&upload.file)? {
            upload.file = converted.onnx.into();
            notes = converted.notes;
        }
        let description = holdfast_onnx::describe(&upload.file)?;
        let takes_text = description.metadata.contains_key(TOKENIZER_KEY);
        let (runtime, model) = self.choose(host, &upload, takes_text, &mut notes)?;
        let signature = model.signature().clone();
        if let Some(names) = description
            .metadata
            .get("feature_names")
            .filter(|_| upload.columns.is_empty())
        {
            upload.columns = serde_json::from_str(names).unwrap_or_default();
        }
        notes.extend(check_tokenizer(&upload.file));
        let encoder = encoder(&description)?;
        let has_sample = upload.sample.is_some();
        notes
            .extend((predecessor.as_mut()).and_then(|live| live.check_codes(encoder.categories())));
        notes.extend(
            predecessor.and_then(|predecessor| upload.inherit(predecessor, &signature.inputs)),
        );
        let layout = Layout {
            signature: &signature,
            columns: &upload.columns,
            encoder: &encoder,
        };
        let mut tried = None;
        if let Some((inputs, outputs)) = upload.golden {
            let (inputs, _) = arrange(layout, inputs).map_err(AdmitError::GoldenInputs)?;
            notes.push(check_golden(
                &*model,
                &inputs,
                &outputs,
                upload.tolerance.unwrap_or(TOLERANCE),
            )?);
            tried = Some(inputs).filter(|inputs| rows_of(inputs) > Some(1));
        }
        let mut sample = None;
        if let Some(inputs) = upload.sample {
            let (inputs, warning) = arrange(layout, inputs).map_err(AdmitError::SampleInputs)?;
            notes.extend(warning.map(|warning| format!("sample: {warning}")));
            match pack_sample(&*model, &inputs) {
                Ok(packed) => sample = Some(packed),
                Err(reason) if has_sample => return Err(reason),
                Err(reason) => notes.push(format!("but that sample cannot be used: {reason}")),
            }
            notes.extend(
                has_sample.then(|| format!("{} rows are kept as the sample", inputs[0].rows())),
            );
            tried = Some(inputs)
                .filter(|inputs| rows_of(inputs) > Some(1))
                .or(tried);
        }
        let tried = tried.map_or_else(|| try_synthetic(&*model), Ok);
        let batched = match tried {
            Ok(inputs) => check_rows(&*model, &upload.file, &inputs, runtime.is_exact()),
            Err(reason) => Err(BatchError::SyntheticRun { reason }),
        };
        notes.extend(
            batched
                .as_ref()
                .err()
                .map(|reason| format!("requests will not be batched: {reason}")),
        );
        let columns = upload.columns;
        if columns.iter().map(|name| name.len() + 3).sum::<usize>() > MAX_COLUMN_BYTES {
            return Err(AdmitError::ColumnNamesTooLong);
        }
        let version = Version {
            file: Blob::of(&upload.file),
            runtime: runtime.name().to_owned(),
            is_exact: runtime.is_exact(),
            is_batched: batched.is_ok(),
            signature,
            columns,
            sample: sample.as_deref().map(Blob::of),
            producer: format!("{:.100}", description.producer),
            ..Version::default()
        };
        Ok(Admitted {
            version,
            file: upload.file,
            model,
            encoder,
            sample,
            notes,
        })
    }
}

/// Returns a note if a file has the pattern that `skl2onnx` substitutes for scikit-learn's `(?u)\b\w\w+\b`.
fn check_tokenizer(file: &[u8]) -> Option<String> {
    let file = File::read(file).ok()?;
    let is_substitute = file.graph.all_nodes().iter().any(|node| {
        node.operator == "Tokenizer" && node.text("tokenexp") == Some(b"[a-zA-Z0-9_]+")
    });
    is_substitute.then(|| {
        r"the tokenizer splits words at letters outside ASCII and keeps single letters, unlike scikit-learn's default; for its results, export with the skl2onnx option `tokenexp` set to `[\pL\pN_]{2,}`"
            .to_owned()
    })
}

fn check_golden(
    model: &dyn Model,
    inputs: &[Tensor],
    golden: &[Named],
    tolerance: f64,
) -> Result<String, AdmitError> {
    let outputs = run(model, inputs).map_err(AdmitError::GoldenRun)?;
    if golden.is_empty() {
        return Err(AdmitError::NoGoldenOutputs);
    }
    for (name, expected) in golden {
        let at = model
            .signature()
            .output(name)
            .map_err(AdmitError::GoldenOutputs)?;
        let got = &outputs[at];
        let form = |tensor: &Tensor| format!("{} {:?}", tensor.datatype(), tensor.shape());
        if form(got) != form(expected) {
            return Err(AdmitError::GoldenShape {
                name: name.clone(),
                actual: form(got),
                expected: form(expected),
            });
        }
        if let Some(at) = got.difference(expected, tolerance) {
            let row = at / got.row_len().max(1) + 1;
            let actual = got.data().show(at);
            let expected = expected.data().show(at);
            return Err(AdmitError::GoldenValue {
                name: name.clone(),
                row,
                actual,
                expected,
                tolerance,
            });
        }
    }
    Ok(format!("the golden outputs match within {tolerance:e}"))
}

fn pack_sample(model: &dyn Model, inputs: &[Tensor]) -> Result<Bytes, AdmitError> {
    if rows_of(inputs).is_none_or(|rows| rows == 0) {
        return Err(AdmitError::SampleRows);
    }
    if inputs
        .iter()
        .map(|input| input.data().raw_len())
        .sum::<usize>()
        > MAX_SAMPLE_BYTES
    {
        return Err(AdmitError::SampleTooLarge);
    }
    let outputs = run(model, inputs).map_err(AdmitError::SampleRun)?;
    let inputs = Packed::of(inputs);
    let outputs = Packed::of(&outputs);
    let mut bytes = Vec::new();
    Entry {
        inputs,
        outputs,
        ..Entry::default()
    }
    .append_to(&mut bytes);
    Ok(bytes.into())
}

/// Proves from the graph that the outputs of a row do not depend on the other rows of its batch, and confirms that the
/// runtime agrees.
fn check_rows(
    model: &dyn Model,
    file: &[u8],
    inputs: &[Tensor],
    is_exact: bool,
) -> Result<(), BatchError> {
    if let Some(fixed) = model
        .signature()
        .inputs
        .iter()
        .find(|spec| !spec.has_rows())
    {
        return Err(BatchError::FixedInput {
            spec: Box::new(fixed.clone()),
        });
    }
    prove_independent_rows(file).map_err(BatchError::Unproven)?;
    let rows = rows_of(inputs).ok_or(BatchError::NoRows)?.min(4);
    let cut = |from, to| Vec::from_iter(inputs.iter().map(|input| input.slice(from..to)));
    let separate: Vec<_> = (0..rows)
        .map(|row| run(model, &cut(row, row + 1)))
        .collect::<Result<_, _>>()?;
    let together = run(model, &cut(0, rows))?;
    let separate =
        join(separate.iter().map(Vec::as_slice)).filter(|_| rows_of(&together) == Some(rows));
    let tolerance = if is_exact { 0.0 } else { BATCH_TOLERANCE };
    let mut pairs = separate.iter().flatten().zip(&together);
    if separate.is_some()
        && pairs.all(|(separate, together)| separate.difference(together, tolerance).is_none())
    {
        Ok(())
    } else {
        Err(BatchError::DependentRows)
    }
}
