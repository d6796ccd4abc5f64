//! The trial run that a version must pass before it receives traffic.
//!
//! A runtime may load a file and still fail on every request. But a correct model may also reject synthetic inputs, so
//! a failure on them counts only if the version being replaced accepts them, or if the inputs cannot be the cause.

use crate::{
    Server,
    runner::{Runner, rows_of, run},
};
use holdfast_api::{Problem, ProblemKind};
use holdfast_models_state::{apply::Order, record::Version};
use holdfast_tensor::{Data, DataType, Failed, Model, Spec, Tensor, bf16_from_f32, f16_from_f32};
use std::{ops::ControlFlow, sync::Arc};

/// The sizes that synthetic inputs try for the dynamic dimensions of a row.
const OPEN_SIZES: [usize; 3] = [4, 64, 224];
/// The maximum number of elements in a synthetic input.
const MAX_SYNTHETIC: usize = 4 << 20;
/// The number of logged requests that a trial uses.
const LOGGED_REQUESTS: usize = 8;

/// The version that currently serves the traffic, with real inputs for it.
pub(crate) struct Baseline {
    runner: Arc<Runner>,
    inputs: Vec<Vec<Tensor>>,
}

/// The result of a trial.
#[derive(Debug)]
pub(crate) enum Verdict {
    Passed,
    /// No run succeeded, but the inputs may be the cause.
    Unproven(String),
    Failed(String),
}

impl Verdict {
    /// Fails if the version must not receive traffic.
    pub fn check(&self) -> Result<(), Problem> {
        let Verdict::Failed(error) = self else {
            return Ok(());
        };
        Err(Problem::bad_request(format!(
            "the version failed its trial run, so nothing was changed: {error}. Try another --runtime or, if the model \
             requires specific inputs, add the file with --golden or --sample"
        )))
    }

    /// Returns a warning unless the version has passed.
    pub fn warning(&self) -> Option<String> {
        let (Verdict::Unproven(error) | Verdict::Failed(error)) = self else {
            return None;
        };
        Some(format!(
            "warning: no trial run has succeeded ({error}); verify the version with --golden or --sample"
        ))
    }
}

/// Runs a model on synthetic inputs, and on the inputs that the baseline accepts.
pub(crate) fn evaluate(
    model: &dyn Model,
    version: &Version,
    baseline: Option<&Baseline>,
) -> Verdict {
    let mut error = "synthetic inputs would be too large".to_owned();
    let mut has_failed = false;
    for inputs in synthetic_inputs(model).flat_map(|inputs| with_first_row(model, inputs)) {
        match run(model, &inputs) {
            Ok(_) => return Verdict::Passed,
            Err(failure) => (error, has_failed) = (failure.0, true),
        }
    }

    if let Some(verdict) = baseline.and_then(|baseline| baseline.compare(model)) {
        return verdict;
    }
    // The exact runtime rejects unsupported features at load time, and its encoders reject unknown categories at run
    // time.
    if has_failed && !version.is_exact && model.signature().inputs.iter().all(is_plain_data) {
        Verdict::Failed(error)
    } else {
        Verdict::Unproven(error)
    }
}

/// Returns whether an input has fixed-shape rows of floats. Other inputs may be indexes, sizes or categories, or
/// require a specific size.
fn is_plain_data(spec: &Spec) -> bool {
    let is_float = matches!(
        spec.datatype,
        DataType::F16 | DataType::BF16 | DataType::F32 | DataType::F64
    );
    let shape = spec.shape.as_deref().unwrap_or_default();
    is_float && shape.len() > 1 && shape[1..].iter().all(|size| *size > 0)
}

impl Baseline {
    /// Runs a model on the inputs that the baseline accepts. Returns `None` if none of them matches the model's
    /// signature.
    fn compare(&self, model: &dyn Model) -> Option<Verdict> {
        let Runner {
            version,
            model: loaded,
            ..
        } = &*self.runner;
        let all = self
            .inputs
            .iter()
            .cloned()
            .chain(synthetic_inputs(&**loaded));
        let mut verdict = None;
        for inputs in all
            .flat_map(|inputs| with_first_row(&**loaded, inputs))
            .filter(|inputs| run(&**loaded, inputs).is_ok())
        {
            let names = version
                .signature
                .inputs
                .iter()
                .map(|spec| spec.name.clone());
            let Ok(inputs) = model.signature().arrange(names.zip(inputs).collect()) else {
                continue;
            };
            let Err(error) = run(model, &inputs) else {
                return Some(Verdict::Passed);
            };
            verdict = Some(Verdict::Failed(format!(
                "{error}, on inputs that version {} accepts",
                version.number
            )));
        }
        verdict
    }
}

impl Server {
    /// Reads a model linearizably, if it exists.
    pub(crate) async fn find_model(
        &self,
        name: &str,
    ) -> Result<Option<holdfast_models_state::record::Model>, Problem> {
        match self.store().model(name).await {
            Err(problem) if problem.kind == ProblemKind::NotFound => Ok(None),
            found => found.map(Some),
        }
    }

    /// Returns a version with its newest logged requests and its sample, or `None` if this node cannot load it.
    pub(crate) async fn baseline(
        &self,
        name: &str,
        number: Option<u64>,
    ) -> Result<Option<Baseline>, Problem> {
        let Some(number) = number else {
            return Ok(None);
        };
        let Some(runner) = self.cache.try_load(name, number).await? else {
            return Ok(None);
        };

        let mut inputs = Vec::new();
        let search = self.store().search(name, i64::MAX, |_, entry| {
            inputs.extend((entry.version == number).then(|| entry.inputs.tensors()));
            if inputs.len() < LOGGED_REQUESTS {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });
        search.await?;
        inputs.extend(self.sample_inputs(&runner.version).await?);
        Ok(Some(Baseline { runner, inputs }))
    }

    /// Trial-runs the stored version to which an order would move traffic. Invalid orders are left to the state machine
    /// to reject.
    pub(crate) async fn check_order(&self, name: &str, order: &Order) -> Result<(), Problem> {
        let (version, alias) = match order {
            Order::Route { version, placement } if placement.gives_traffic() => {
                (Some(version), None)
            }
            Order::Alias {
                alias,
                version: Some(version),
            } => (Some(version), Some(alias)),
            Order::Rollback => (None, None),
            _ => return Ok(()),
        };
        let Some(model) = self.find_model(name).await? else {
            return Ok(());
        };
        let target = version.map_or_else(
            || model.rollback_target(),
            |version| model.resolve(version).ok(),
        );
        let current = alias.map_or(model.live, |alias| model.aliases.get(alias).copied());
        // A new alias has no traffic yet.
        let Some(target) = target
            .filter(|target| current != Some(*target) && (alias.is_none() || current.is_some()))
        else {
            return Ok(());
        };
        if self.store().version(name, target).await?.has_run() {
            return Ok(());
        }

        // No trial is needed here: a node that cannot load a version keeps its current routes.
        let Some(runner) = self.cache.try_load(name, target).await? else {
            return Ok(());
        };
        let baseline = self.baseline(name, current).await?;
        let trial = self
            .host
            .blocking(move |_| evaluate(&*runner.model, &runner.version, baseline.as_ref()));
        trial.await.check()
    }
}

/// Yields the inputs, then their first row alone, since some models take only one row at a time.
fn with_first_row(
    model: &dyn Model,
    inputs: Vec<Tensor>,
) -> impl Iterator<Item = Vec<Tensor>> + use<> {
    let has_rows = model.signature().inputs.iter().all(Spec::has_rows);
    let first = (has_rows && rows_of(&inputs) > Some(1))
        .then(|| inputs.iter().map(|input| input.slice(0..1)).collect());
    [inputs].into_iter().chain(first)
}

fn synthetic_inputs(model: &dyn Model) -> impl Iterator<Item = Vec<Tensor>> {
    let specs = &model.signature().inputs;
    OPEN_SIZES.into_iter().filter_map(move |open| {
        specs
            .iter()
            .map(|spec| synthetic_tensor(spec, open))
            .collect()
    })
}

/// Runs a model on synthetic inputs, and returns the first set that it accepts.
pub(crate) fn try_synthetic(model: &dyn Model) -> Result<Vec<Tensor>, Failed> {
    let mut failure = Failed("the inputs would be too large".to_owned());
    for inputs in synthetic_inputs(model) {
        match run(model, &inputs) {
            Ok(_) => return Ok(inputs),
            Err(reason) => failure = reason,
        }
    }
    Err(failure)
}

/// Generates two different synthetic rows. Integers are 0 or 1, since they may be indexes or masks.
pub(crate) fn synthetic_tensor(spec: &Spec, open: usize) -> Option<Tensor> {
    let sizes = spec.shape.as_deref().unwrap_or(&[-1]).iter().enumerate();
    let shape = Vec::from_iter(
        sizes.map(|(at, size)| usize::try_from(*size).unwrap_or(if at == 0 { 2 } else { open })),
    );
    let indexes = 0..Tensor::count(&shape).filter(|count| *count <= MAX_SYNTHETIC)?;
    let float = |at: usize| ((at * 37 + 11) % 101) as f32 / 25.0 - 2.0;
    let integer = |at: usize| u64::from(at % 3 != 1).to_le_bytes();
    let data = match spec.datatype {
        DataType::F16 => Data::F16(indexes.map(float).map(f16_from_f32).collect()),
        DataType::BF16 => Data::BF16(indexes.map(float).map(bf16_from_f32).collect()),
        DataType::F32 => Data::F32(indexes.map(float).collect()),
        DataType::F64 => Data::F64(indexes.map(float).map(f64::from).collect()),
        DataType::Bytes => Data::Bytes(indexes.map(|at| vec![b'0' + integer(at)[0]]).collect()),
        other => {
            let width = other.width()?;
            Data::from_raw(
                other,
                &Vec::from_iter(indexes.flat_map(|at| integer(at).into_iter().take(width))),
            )?
        }
    };
    Tensor::new(shape, data).ok()
}
