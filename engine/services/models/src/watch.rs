//! Queries on the prediction log: lookups, reruns, explanations, drift and shadow comparison.

use crate::insight::{DriftReport, DriftVerdict, OutputAgreement, PredictionExplanation, Rows};
use crate::{
    Server,
    admit::BATCH_TOLERANCE,
    cache::Served,
    entry::{Entry, Packed},
    journal::Id,
    lock,
    runner::{IndependentRows, Runner, Urgency, join, rows_of},
    server::{PRIORITY, resolve},
};
use holdfast_api::{Problem, ProblemKind, rfc3339};
use holdfast_host::{UnixTime, contained};
use holdfast_inference::rest::tensor_json;
use holdfast_models_state::record::Version;
use holdfast_tensor::{Signature, Spec, Tensor};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::{
    collections::{BTreeMap, btree_map},
    ops::ControlFlow,
    sync::Arc,
    time::Duration,
};

/// The default number of recent rows in a drift check. The next constant limits their size in bytes.
pub(crate) const ROWS: usize = 2_000;
const MAX_BYTES: usize = 64 << 20;
/// The interval between the drift checks that update the metrics.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The timeout for flushing this node's buffered predictions before a read.
const FLUSH: Duration = Duration::from_secs(2);
/// The budget of an explanation: the target time in nanoseconds, and the minimum and maximum number of rows.
const EXPLAINING: (u64, usize, usize) = (2_000_000_000, 4_000, 200_000);

/// A prediction in the log.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelPrediction")]
pub struct Prediction {
    /// The prediction ID.
    pub id: String,
    /// The time of the prediction, by the clock of the node that made it.
    pub time: String,
    /// The version that made the prediction.
    pub version: u64,
    /// The request ID supplied by the client.
    pub request: String,
    /// For a shadow run, the version that served the client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shadow_of: Option<u64>,
    /// The number of rows.
    pub rows: usize,
    /// The inputs, as Open Inference Protocol tensors.
    pub inputs: Vec<Value>,
    /// The outputs.
    pub outputs: Vec<Value>,
}

/// The result of rerunning a prediction.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelRepetition")]
pub struct Repeated {
    /// The version that made the original prediction.
    pub logged_version: u64,
    /// The version used for the rerun.
    pub version: u64,
    /// Whether all outputs are bit-identical.
    pub is_identical: bool,
    /// Whether the same version returned different outputs: any bit difference with the exact runtime, or a difference
    /// above 1e-4 with another.
    pub is_wrong: bool,
    /// The comparison of each output.
    pub comparison: Vec<OutputAgreement>,
    /// The outputs of the rerun.
    pub outputs: Vec<Value>,
}

/// A comparison of a version's recent predictions with its training sample.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelDrift")]
pub struct Drift {
    /// The version.
    pub version: u64,
    /// The comparison.
    #[serde(flatten)]
    pub report: DriftReport,
}

/// A comparison of a shadow's recent outputs with those served to clients.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelShadowing")]
pub struct Shadowing {
    /// The shadow version.
    pub version: u64,
    /// The version that served the clients.
    pub beside: u64,
    /// The comparison of each output.
    pub outputs: Vec<OutputAgreement>,
}

/// A filter for listing predictions.
#[derive(Default)]
pub(crate) struct Filter {
    pub version: Option<String>,
    pub request: Option<String>,
    pub before: Option<Id>,
    pub limit: usize,
}

fn not_now(detail: String) -> Problem {
    Problem::new(ProblemKind::WrongStatus, detail)
}

/// Converts tensors to JSON, named after their specs, or by index if their version was deleted.
fn shown(specs: &[Spec], tensors: &[Tensor]) -> Vec<Value> {
    let name = |at: usize| {
        specs
            .get(at)
            .map_or_else(|| at.to_string(), |spec| spec.name.clone())
    };
    tensors
        .iter()
        .enumerate()
        .map(|(at, tensor)| tensor_json(&name(at), tensor))
        .collect()
}

/// Compares the outputs of two versions, matching them by name.
fn compared(
    first: (&Signature, &[Tensor]),
    second: (&Signature, &[Tensor]),
) -> Vec<OutputAgreement> {
    let mut both = Signature::default();
    let mut firsts = Vec::new();
    let mut seconds = Vec::new();
    for (spec, tensor) in first.0.outputs.iter().zip(first.1) {
        if let Some(other) = second
            .0
            .output(&spec.name)
            .ok()
            .and_then(|at| second.1.get(at))
        {
            both.outputs.push(spec.clone());
            firsts.push(tensor.clone());
            seconds.push(other.clone());
        }
    }
    crate::insight::agreement(&both, &firsts, &seconds)
}

/// Returns the inputs of the rows whose outputs are all finite, or all inputs if there are no such rows.
fn complete(rows: &Rows) -> Vec<Tensor> {
    let is_finite = |output: &Tensor, row: usize| {
        let mut indexes = row * output.row_len()..(row + 1) * output.row_len();
        row >= output.rows()
            || indexes.all(|at| output.data().number(at).is_none_or(f64::is_finite))
    };
    let finite = (0..rows_of(&rows.inputs).unwrap_or(0))
        .filter(|row| rows.outputs.iter().all(|output| is_finite(output, *row)));
    let finite = Vec::from_iter(
        finite.map(|row| Vec::from_iter(rows.inputs.iter().map(|input| input.slice(row..row + 1)))),
    );
    join(finite.iter().map(Vec::as_slice)).unwrap_or_else(|| rows.inputs.clone())
}

/// A collector of tensor list pairs whose row shapes match those of the first pair.
#[derive(Default)]
struct PairCollector {
    pairs: Vec<[Vec<Tensor>; 2]>,
    rows: usize,
    bytes: usize,
}

impl PairCollector {
    fn add(&mut self, pair: [&Packed; 2], limit: usize) -> ControlFlow<()> {
        let pair = pair.map(Packed::tensors);
        let shapes = |pair: &[Vec<Tensor>; 2]| {
            Vec::from_iter(
                pair.iter()
                    .flatten()
                    .map(|tensor| tensor.row_shape().to_vec()),
            )
        };
        if self
            .pairs
            .first()
            .is_none_or(|first| shapes(first) == shapes(&pair))
            && pair.iter().all(|list| !list.is_empty())
        {
            self.rows += pair[0][0].rows();
            self.bytes += pair
                .iter()
                .flatten()
                .map(|tensor| tensor.data().raw_len())
                .sum::<usize>();
            self.pairs.push(pair);
        }
        if self.rows >= limit || self.bytes >= MAX_BYTES {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    fn joined(&self, side: usize) -> Option<Vec<Tensor>> {
        join(self.pairs.iter().map(|pair| &pair[side][..]))
    }
}

impl Server {
    /// Flushes this node's buffered predictions, then reads the model linearizably.
    pub(crate) async fn current(&self, name: &str) -> Result<Arc<Served>, Problem> {
        self.flush(FLUSH).await;
        self.cache.find(name, |_| false).await
    }

    pub(crate) async fn view(
        &self,
        name: &str,
        id: Id,
        entry: Entry,
        signatures: &mut BTreeMap<u64, Signature>,
    ) -> Prediction {
        if let btree_map::Entry::Vacant(slot) = signatures.entry(entry.version) {
            let version = self.store().version(name, entry.version).await;
            slot.insert(version.unwrap_or_default().signature);
        }
        let signature = &signatures[&entry.version];
        Prediction {
            id: id.to_string(),
            time: rfc3339(UnixTime::from_nanos(entry.time)),
            version: entry.version,
            shadow_of: entry.beside.map(|(version, _)| version),
            rows: entry.inputs.rows(),
            inputs: shown(&signature.inputs, &entry.inputs.tensors()),
            outputs: shown(&signature.outputs, &entry.outputs.tensors()),
            request: entry.request,
        }
    }

    pub(crate) async fn prediction(&self, name: &str, id: Id) -> Result<Prediction, Problem> {
        self.current(name).await?;
        let (_, entry) = self.store().prediction(name, id).await?;
        Ok(self.view(name, id, entry, &mut BTreeMap::new()).await)
    }

    /// Lists predictions, newest page first.
    pub(crate) async fn predictions(
        &self,
        name: &str,
        filter: Filter,
    ) -> Result<Vec<Prediction>, Problem> {
        let served = self.current(name).await?;
        let version = filter
            .version
            .as_ref()
            .map(|version| served.model.resolve(version));
        let version = version
            .transpose()
            .map_err(|reason| Problem::new(ProblemKind::NotFound, reason))?;
        let position = match filter.before {
            Some(id) => self.store().prediction(name, id).await?.0,
            None => i64::MAX,
        };
        let mut found = Vec::new();
        let mut bytes = 0;
        let mut skipped_to = filter.before;
        let search = self.store().search(name, position, |id, entry| {
            let matches = version.is_none_or(|version| version == entry.version)
                && filter
                    .request
                    .as_ref()
                    .is_none_or(|id| *id == entry.request);
            if skipped_to.is_some() {
                skipped_to.take_if(|last| *last == id);
            } else if matches {
                bytes += entry.inputs.bytes() + entry.outputs.bytes();
                found.push((id, entry));
            }
            if found.len() >= filter.limit || bytes >= MAX_BYTES / 32 {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        });
        search.await?;
        let mut all = Vec::new();
        let mut signatures = BTreeMap::new();
        for (id, entry) in found {
            all.push(self.view(name, id, entry, &mut signatures).await);
        }
        Ok(all)
    }

    async fn named_runner(&self, served: &Served, version: &str) -> Result<Arc<Runner>, Problem> {
        self.cache
            .runner(served, resolve(&served.model, version)?)
            .await
    }

    /// Reruns a prediction with its original version or another one.
    pub(crate) async fn repeat(
        &self,
        name: &str,
        id: Id,
        version: Option<String>,
    ) -> Result<Repeated, Problem> {
        let served = self.current(name).await?;
        let (_, entry) = self.store().prediction(name, id).await?;
        let first = self.store().version(name, entry.version).await?.signature;
        let runner = self
            .named_runner(
                &served,
                &version.unwrap_or_else(|| entry.version.to_string()),
            )
            .await?;
        let now = &runner.version;
        let names = first.inputs.iter().map(|spec| spec.name.clone());
        let inputs = now
            .signature
            .arrange(names.zip(entry.inputs.tensors()).collect());
        let inputs = Arc::new(inputs.map_err(|reason| not_now(reason.0))?);
        let urgency = Urgency {
            priority: PRIORITY,
            timeout: self.section.timeout,
        };
        let (outputs, _) = runner
            .predict(&inputs, &served.model.tuning, urgency)
            .await?;
        let logged = entry.outputs.tensors();
        let pairs = || outputs.iter().zip(&logged);
        let is_identical =
            outputs.len() == logged.len() && pairs().all(|(now, then)| now.is_identical(then));
        let is_near = !now.is_exact
            && pairs().all(|(now, then)| now.difference(then, BATCH_TOLERANCE).is_none());
        Ok(Repeated {
            logged_version: entry.version,
            version: now.number,
            is_identical,
            is_wrong: now.number == entry.version && !is_identical && !is_near,
            comparison: compared((&first, &logged), (&now.signature, &outputs)),
            outputs: shown(&now.signature.outputs, &outputs),
        })
    }

    pub(crate) async fn sample(&self, version: &Version) -> Result<Option<Rows>, Problem> {
        let Some(blob) = &version.sample else {
            return Ok(None);
        };
        let corrupt =
            "the sample is corrupt on this node; add the model file with its sample again";
        let bytes = self
            .store()
            .get(blob)
            .await?
            .ok_or_else(|| not_now(corrupt.to_owned()))?;
        let entry = Entry::all(&bytes).next().unwrap_or_default();
        Ok(Some(Rows {
            inputs: entry.inputs.tensors(),
            outputs: entry.outputs.tensors(),
        }))
    }

    /// Returns a version's most recent rows in the log.
    async fn observed(
        &self,
        name: &str,
        version: u64,
        limit: usize,
    ) -> Result<Option<Rows>, Problem> {
        let mut gathering = PairCollector::default();
        let search = self.store().search(name, i64::MAX, |_, entry| {
            if entry.version == version {
                gathering.add([&entry.inputs, &entry.outputs], limit)
            } else {
                ControlFlow::Continue(())
            }
        });
        search.await?;
        Ok(gathering
            .joined(0)
            .zip(gathering.joined(1))
            .map(|(inputs, outputs)| Rows { inputs, outputs }))
    }

    /// Computes each feature's contribution to an output of the one-based `row`. Also returns whether the sample was
    /// the background.
    pub(crate) async fn explain(
        &self,
        name: &str,
        id: Id,
        row: usize,
        output: Option<String>,
    ) -> Result<(PredictionExplanation, bool), Problem> {
        let served = self.current(name).await?;
        let (_, entry) = self.store().prediction(name, id).await?;
        let runner = self
            .named_runner(&served, &entry.version.to_string())
            .await?;
        let inputs = entry.inputs.tensors();
        let has_rows = runner
            .version
            .signature
            .inputs
            .iter()
            .all(|spec| spec.has_rows());
        let rows = rows_of(&inputs).filter(|_| has_rows);
        let rows = rows.ok_or_else(|| {
            not_now(
                "only models whose inputs have a dynamic first dimension can be explained"
                    .to_owned(),
            )
        })?;
        if !(1..=rows).contains(&row) {
            return Err(Problem::bad_request(format!(
                "row: must be between 1 and {rows} for this prediction"
            )));
        }
        let sample = self.sample(&runner.version).await?;
        let has_sample = sample.is_some();
        let background = match sample {
            Some(sample) => Some(sample),
            None => self
                .observed(name, entry.version, ROWS / 10)
                .await?
                .filter(|rows| rows.inputs[0].rows() >= 10),
        };
        let background = background.ok_or_else(|| not_now("an explanation requires background rows: add the model with --sample FILE, or wait until its log has ten rows".to_owned()))?;
        let counts = lock(&runner.tally.counts).clone();
        let cost = runner
            .model
            .cost()
            .unwrap_or(counts.run_nanos / counts.rows.max(1));
        let budget = (EXPLAINING.0.checked_div(cost).unwrap_or(0) as usize)
            .clamp(EXPLAINING.1, EXPLAINING.2);
        let explained = self.host.blocking(move |_| {
            let row = Vec::from_iter(inputs.iter().map(|input| input.slice(row - 1..row)));
            contained(|| {
                crate::insight::explain(
                    &IndependentRows(&runner),
                    &runner.version.columns,
                    &row,
                    &complete(&background),
                    output.as_deref(),
                    budget,
                )
            })?
        });
        Ok((explained.await.map_err(Problem::bad_request)?, has_sample))
    }

    pub(crate) async fn drift(
        &self,
        name: &str,
        version: &str,
        limit: usize,
    ) -> Result<Drift, Problem> {
        let number = self.current(name).await?.model.resolve(version);
        self.drift_of(
            name,
            number.map_err(|reason| Problem::new(ProblemKind::NotFound, reason))?,
            limit,
        )
        .await
    }

    async fn drift_of(&self, name: &str, number: u64, limit: usize) -> Result<Drift, Problem> {
        let version = self.store().version(name, number).await?;
        let sample = self.sample(&version).await?.ok_or_else(|| {
            not_now(format!("version {number} has no training sample to compare with: add its file again with --sample FILE"))
        })?;
        let observed = self.observed(name, number, limit).await?;
        let observed = observed
            .ok_or_else(|| not_now(format!("the log has no predictions of version {number}")))?;
        let report = self.host.blocking(move |_| {
            contained(|| {
                crate::insight::drift(&version.signature, &version.columns, &sample, &observed)
            })?
        });
        Ok(Drift {
            version: number,
            report: report.await.map_err(not_now)?,
        })
    }

    /// Compares the latest shadow's most recent outputs with those of the version that served the clients.
    pub(crate) async fn shadowing(&self, name: &str, limit: usize) -> Result<Shadowing, Problem> {
        let shadow = self.current(name).await?.model.shadow;
        let mut gathering = PairCollector::default();
        let mut versions = None;
        let search = self
            .store()
            .search(name, i64::MAX, |_, entry| match &entry.beside {
                Some((beside, primary_outputs))
                    if shadow.is_none_or(|shadow| shadow.version == entry.version)
                        && *versions.get_or_insert((entry.version, *beside))
                            == (entry.version, *beside) =>
                {
                    gathering.add([primary_outputs, &entry.outputs], limit)
                }
                _ => ControlFlow::Continue(()),
            });
        search.await?;
        let found = versions.zip(gathering.joined(0).zip(gathering.joined(1)));
        let ((version, beside), (primary_outputs, shadowed)) = found.ok_or_else(|| {
            not_now(format!(
                "the log has no shadow runs: start a shadow with `engine models shadow {name} VERSION`"
            ))
        })?;
        let first = self.store().version(name, beside).await?;
        let second = self.store().version(name, version).await?;
        let outputs = compared(
            (&first.signature, &primary_outputs),
            (&second.signature, &shadowed),
        );
        Ok(Shadowing {
            version,
            beside,
            outputs,
        })
    }

    /// Periodically measures the drift of the versions that have served requests on this node since the last check.
    /// Never completes.
    pub(crate) async fn look_for_drift(&self) {
        let mut seen = BTreeMap::new();
        loop {
            self.host.sleep(CHECK_INTERVAL).await;
            let before = std::mem::take(&mut seen);
            for (stats, tally) in self.cache.stats() {
                let key = (stats.name, stats.version);
                if before.get(&key).copied().unwrap_or(0) != stats.succeeded
                    && let Ok(Drift { report, .. }) = self.drift_of(&key.0, key.1, ROWS).await
                {
                    let drifted = report
                        .inputs
                        .iter()
                        .chain(&report.outputs)
                        .filter(|feature| feature.is_drifted);
                    lock(&tally.counts).drifted = (report.verdict != DriftVerdict::TooFewRows)
                        .then(|| drifted.count() as u64);
                }
                seen.insert(key, stats.succeeded);
            }
        }
    }
}
