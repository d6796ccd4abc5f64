//! The runtimes of a node, and the choice among them for a new version.

use crate::{
    runner::run,
    trial::{synthetic_tensor, try_synthetic},
    upload::Upload,
};
use holdfast_host::{Host, contained};
use holdfast_models_state::record::Version;
use holdfast_onnx::{Description, prove_independent_rows};
use holdfast_planted::planted;
use holdfast_tensor::{
    Data, Model, ModelError, Runtime, Tensor,
    categories::{CATEGORIES_KEY, Encoder},
    text::RUNTIME_SUFFIX,
};
use std::{sync::Arc, time::Duration};

/// The duration of a run in `exact` from which the next runtime is measured too.
const SLOW_RUN: Duration = Duration::from_millis(5);
/// The factor by which that runtime must be faster, since its results are not bit-identical.
const MIN_SPEEDUP: f64 = 1.5;
/// The tolerance between the outputs of the two runtimes.
const TOLERANCE: f64 = 1e-3;
/// The size of the dynamic dimensions of the measured inputs, and the number of words in their texts.
const MEASURED_SIZE: usize = 64;
/// The number of runs, of which the fastest counts.
const RUNS: usize = 3;

type Loaded<'a> = (&'a dyn Runtime, Box<dyn Model>);

/// The reason why a model file cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoadError {
    #[error(
        "this node has no runtime `{name:.100}` (available: {known}); to use ONNX Runtime, set \
             `models.onnxruntime` to its library"
    )]
    UnknownRuntime { name: String, known: String },
    #[error("embedding models require a binary that was built with the feature `neural`")]
    NoTextRuntime,
    #[error("no runtime can run the file. {}", .reasons.join(". "))]
    Unsupported { reasons: Vec<String> },
    #[error("the metadata `{CATEGORIES_KEY}` is invalid: {0}")]
    Categories(serde_json::Error),
    #[error(transparent)]
    Model(#[from] ModelError),
}

/// The runtimes of a node, in the order in which they are tried.
#[derive(Clone)]
pub(crate) struct Runtimes(pub Vec<Arc<dyn Runtime>>);

impl Runtimes {
    /// Returns the runtimes for embedding models, or the others.
    fn of_kind(&self, takes_text: bool) -> impl Iterator<Item = &dyn Runtime> {
        let all = self.0.iter().map(|runtime| &**runtime);
        all.filter(move |runtime| runtime.name().ends_with(RUNTIME_SUFFIX) == takes_text)
    }

    pub fn named(&self, name: &str) -> Result<&dyn Runtime, LoadError> {
        let candidates = || self.of_kind(name.ends_with(RUNTIME_SUFFIX));
        candidates()
            .find(|runtime| runtime.name() == name)
            .ok_or_else(|| {
                let known = Vec::from_iter(candidates().map(Runtime::name)).join(", ");
                LoadError::UnknownRuntime {
                    name: name.to_owned(),
                    known,
                }
            })
    }

    /// Loads the file of a version, and runs it once.
    pub fn warm(
        &self,
        version: &mut Version,
        file: &[u8],
    ) -> Result<(Box<dyn Model>, Encoder), LoadError> {
        // Earlier releases enabled batching without this proof.
        version.is_batched &= prove_independent_rows(file).is_ok();
        let model = load(self.named(&version.runtime)?, file)?;
        if !planted!("not-warmed-up") {
            // Some models reject synthetic inputs, but are still served.
            let _ = try_synthetic(&*model);
        }
        let description = holdfast_onnx::describe(file)?;
        Ok((model, encoder(&description)?))
    }

    /// Loads an upload with the runtime that it names, or else with the first that supports it. If that is `exact` and
    /// the next one is much faster, the next one is used.
    pub fn choose(
        &self,
        host: &Host,
        upload: &Upload,
        takes_text: bool,
        notes: &mut Vec<String>,
    ) -> Result<Loaded<'_>, LoadError> {
        let suffix = if takes_text { RUNTIME_SUFFIX } else { "" };
        let candidates = match &upload.runtime {
            Some(name) => vec![self.named(&format!(
                "{}{suffix}",
                name.trim_end_matches(RUNTIME_SUFFIX)
            ))?],
            None => self.of_kind(takes_text).collect(),
        };
        if candidates.is_empty() {
            return Err(LoadError::NoTextRuntime);
        }

        let mut reasons = Vec::new();
        let mut supporting = candidates.into_iter().filter_map(|runtime| {
            let model = load(runtime, &upload.file)
                .and_then(|model| runtime.check(&upload.file).map(|()| model));
            let model = model.map_err(|error| reasons.push(format!("{}: {error}", runtime.name())));
            Some((runtime, model.ok()?))
        });
        if let Some(first) = supporting.next() {
            let faster = first
                .0
                .is_exact()
                .then(|| faster(host, &*first.1, takes_text, supporting));
            let Some((other, speedup)) = faster.flatten() else {
                return Ok(first);
            };
            notes.push(format!(
                "{} was {speedup:.1} times as fast as `exact`; for bit-identical results, use --runtime exact",
                other.0.name()
            ));
            return Ok(other);
        }
        if upload.runtime.is_none() && self.named("onnxruntime").is_err() {
            reasons.push(
                "ONNX Runtime may support it: set `models.onnxruntime` on all nodes".to_owned(),
            );
        }
        Err(LoadError::Unsupported { reasons })
    }
}

/// Returns the encoder for the categories in a file.
pub(crate) fn encoder(description: &Description) -> Result<Encoder, LoadError> {
    let Some(json) = description.metadata.get(CATEGORIES_KEY) else {
        return Ok(Encoder::default());
    };
    let categories = serde_json::from_str(json);
    (categories.map(Encoder::new)).map_err(LoadError::Categories)
}

fn load(runtime: &dyn Runtime, file: &[u8]) -> Result<Box<dyn Model>, ModelError> {
    contained(|| runtime.load(file)).map_err(ModelError::Malformed)?
}

/// Returns the first of `others` and its speedup, if `exact` is slow and it gives the same outputs much faster.
fn faster<'a>(
    host: &Host,
    exact: &dyn Model,
    takes_text: bool,
    mut others: impl Iterator<Item = Loaded<'a>>,
) -> Option<(Loaded<'a>, f64)> {
    let specs = exact.signature().inputs.iter();
    let inputs: Vec<Tensor> = if takes_text {
        vec![Tensor::new(vec![1], Data::Bytes(vec![b"a ".repeat(MEASURED_SIZE)])).ok()?]
    } else {
        specs
            .map(|spec| synthetic_tensor(spec, MEASURED_SIZE))
            .collect::<Option<_>>()?
    };
    // Repeats a run for as long as `is_undecided` holds for the fastest time.
    let measure = |model: &dyn Model, is_undecided: &dyn Fn(Duration) -> bool| {
        let mut outputs = Vec::new();
        let mut fastest = Duration::MAX;
        for _ in 0..RUNS {
            let start = host.now();
            outputs = run(model, &inputs).ok()?;
            fastest = fastest.min(host.now().since(start));
            if !is_undecided(fastest) {
                break;
            }
        }
        Some((outputs, fastest))
    };

    let (expected, slow) =
        measure(exact, &|time| time >= SLOW_RUN).filter(|(_, time)| *time >= SLOW_RUN)?;
    let other = others.next()?;
    let (outputs, fast) = measure(&*other.1, &|time| time < 2 * slow)?;
    let speedup = slow.div_duration_f64(fast);
    let agrees = |(left, other): (&Tensor, &Tensor)| {
        (left.datatype(), left.shape()) == (other.datatype(), other.shape())
            && left.difference(other, TOLERANCE).is_none()
    };
    (speedup >= MIN_SPEEDUP && outputs.iter().zip(&expected).all(agrees))
        .then_some((other, speedup))
}
