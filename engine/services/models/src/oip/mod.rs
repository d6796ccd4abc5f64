//! The Open Inference Protocol with Triton's extensions. Both transports build gRPC messages, which REST converts to
//! JSON.

mod config;
mod grpc;
mod openai;
mod rest;

pub use config::read_triton_config;
pub use grpc::with_grpc;
pub(crate) use rest::PATHS;

use crate::{
    Server, VersionStats,
    server::{PRIORITY, resolve},
    store::Store,
    upload::Upload,
};
use bytes::Bytes;
use holdfast_api::{Consistency, Problem, ReplyBody};
use holdfast_inference::grpc::{
    InferStatistics, ModelIndex, ModelMetadataResponse, ModelStatistics, ServerMetadataResponse,
    StatisticDuration, TensorMetadata,
};
use holdfast_models_state::{
    apply::{Order, Placing, Retuning},
    record::{Model, Version},
};
use holdfast_tables::Caller;
use holdfast_tensor::Spec;
use http::Response;
use std::{sync::Arc, time::Duration};

type RestResult = Result<Response<ReplyBody>, Problem>;

/// The memory for the input and output tensors and the response, per byte of a request.
const TENSOR_FACTOR: u64 = 16;

/// A body of at least this size is parsed on a blocking thread.
const LARGE_BYTES: usize = 256 << 10;

const PLATFORM: &str = "onnx_onnxv1";
/// The timeout for a probe's query to the cluster.
const PROBE: Duration = Duration::from_secs(1);

fn server_metadata() -> ServerMetadataResponse {
    let extensions = [
        "binary_tensor_data",
        "classification",
        "model_configuration",
        "model_repository",
        "parameters",
        "schedule_policy",
        "statistics",
    ];
    ServerMetadataResponse {
        name: "holdfast".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        extensions: extensions.map(str::to_owned).into(),
    }
}

fn shape(spec: &Spec) -> Vec<i64> {
    spec.shape.clone().unwrap_or_else(|| vec![-1])
}

/// A version, with the model revision that this node serves.
pub(crate) struct Described {
    model: Model,
    pub version: Version,
}

impl Described {
    fn metadata(&self) -> ModelMetadataResponse {
        let tensors = |specs: &[Spec]| {
            Vec::from_iter(specs.iter().map(|spec| TensorMetadata {
                name: spec.name.clone(),
                datatype: spec.datatype.to_string(),
                shape: shape(spec),
            }))
        };
        ModelMetadataResponse {
            name: self.model.name.clone(),
            versions: self.model.versions.iter().map(u64::to_string).collect(),
            platform: PLATFORM.to_owned(),
            inputs: tensors(&self.version.signature.inputs),
            outputs: tensors(&self.version.signature.outputs),
        }
    }

    /// Returns Triton's `max_batch_size`, which is 0 without batching.
    fn batch_size(&self) -> usize {
        usize::from(self.version.is_batched) * self.model.tuning.batch_rows
    }

    /// Returns Triton's `dims`, which omit the batch dimension.
    fn dims(&self, spec: &Spec) -> Vec<i64> {
        shape(spec)
            .into_iter()
            .skip(usize::from(self.version.is_batched))
            .collect()
    }

    /// Returns Triton's `max_queue_delay_microseconds` and `default_priority_level`, if the version is batched.
    fn batching(&self) -> Option<(u64, u64)> {
        self.version
            .is_batched
            .then_some((self.model.tuning.delay_micros, PRIORITY))
    }
}

fn statistics(stats: VersionStats) -> ModelStatistics {
    let time = |count, ns| Some(StatisticDuration { count, ns });
    ModelStatistics {
        name: stats.name,
        version: stats.version.to_string(),
        last_inference: stats.last_millis,
        inference_count: stats.rows,
        execution_count: stats.runs,
        inference_stats: Some(InferStatistics {
            success: time(stats.succeeded, stats.success_nanos),
            fail: time(
                stats.invalid + stats.overloaded + stats.late + stats.unavailable,
                0,
            ),
            queue: time(stats.succeeded, stats.queue_nanos),
            compute_infer: time(stats.succeeded, stats.run_nanos),
        }),
    }
}

/// Returns the error for a parameter that a call does not support.
fn unsupported(name: &str) -> Problem {
    Problem::bad_request(format!(
        "parameter `{name:.100}` is not supported by this call; remove it"
    ))
}

/// Validates the parameters of an unload. Models have no dependencies, so `unload_dependents` has no effect.
fn check_unload<'a>(mut parameters: impl Iterator<Item = &'a String>) -> Result<(), Problem> {
    let unknown = parameters.find(|name| *name != "unload_dependents");
    unknown.map_or(Ok(()), |name| Err(unsupported(name)))
}

impl Server {
    /// Checks whether this node is ready for requests. The probe is unauthenticated, so the error names no model.
    async fn readiness(&self) -> Result<(), &'static str> {
        let Store { backend, group, .. } = self.store();
        if backend.listeners.are_closing() {
            return Err("this node is stopping");
        }
        match self.cache.is_ready() {
            Some(true) => Ok(()),
            Some(false) => Err("this node has not loaded the live version of every model"),
            None => match self.host.timeout(PROBE, group.creator.is_founded()).await {
                Ok(Ok(false)) => Ok(()),
                _ => Err("this node has not yet synchronized the cluster's models"),
            },
        }
    }

    /// Describes a version, loading it if necessary, so a described model is also ready.
    pub(crate) async fn describe(&self, name: &str, version: &str) -> Result<Described, Problem> {
        let served = self
            .cache
            .find(name, |model| resolve(model, version).is_ok())
            .await?;
        let runner = self
            .cache
            .runner(&served, resolve(&served.model, version)?)
            .await?;
        Ok(Described {
            model: served.model.clone(),
            version: runner.version.clone(),
        })
    }

    /// Returns statistics. An empty `name` selects all models, and an empty `version` all versions.
    async fn statistics(&self, name: &str, version: &str) -> Result<Vec<ModelStatistics>, Problem> {
        let mut number = None;
        if !name.is_empty() {
            let described = self.describe(name, version).await?;
            number = (!version.is_empty()).then_some(described.version.number);
        }
        let all = self.cache.stats().into_iter().map(|(stats, _)| stats);
        let matching = all.filter(|stats| {
            (name.is_empty() || stats.name == name)
                && number.is_none_or(|number| number == stats.version)
        });
        Ok(matching.map(statistics).collect())
    }

    async fn index(&self, only_ready: bool) -> Result<Vec<ModelIndex>, Problem> {
        let models = self
            .store()
            .read(Consistency::Linearizable, |reader| {
                Model::after(reader, "", 1 << 20)
            })
            .await?;
        let mut all = Vec::new();
        for model in &models {
            let served = self.cache.served(&model.name);
            for version in &model.versions {
                let error = served
                    .as_ref()
                    .and_then(|served| served.faults.get(version).cloned());
                let reason = model.is_unloaded.then(|| "unloaded".to_owned()).or(error);
                all.extend((reason.is_none() || !only_ready).then(|| {
                    ModelIndex {
                        name: model.name.clone(),
                        version: version.to_string(),
                        state: if reason.is_some() {
                            "UNAVAILABLE"
                        } else {
                            "READY"
                        }
                        .to_owned(),
                        reason: reason.unwrap_or_default(),
                    }
                }));
            }
        }
        Ok(all)
    }

    /// Loads a model on all nodes. Files such as `1/model.onnx` become versions, and the last of them goes live.
    async fn load(
        self: &Arc<Self>,
        caller: Caller,
        name: &str,
        config: Option<&str>,
        files: Vec<(String, Bytes)>,
    ) -> Result<(), Problem> {
        let retuning = config
            .map(read_triton_config)
            .transpose()?
            .filter(|new| *new != Retuning::default());
        let mut numbered = Vec::new();
        for (path, file) in files {
            let number = path
                .split_once('/')
                .filter(|(_, file)| file.ends_with(".onnx"));
            let number = number.and_then(|(directory, _)| directory.parse::<u32>().ok()).ok_or_else(|| {
                Problem::bad_request(format!("file path `{path:.100}` must have the form `1/model.onnx`; a model is a single ONNX file"))
            })?;
            numbered.push((u64::from(number), file));
        }
        numbered.sort_by_key(|(number, _)| *number);
        if numbered.is_empty() {
            self.change(Some(caller.clone()), name, &Order::Load)
                .await?;
        }
        for (number, file) in numbered {
            let upload = Upload {
                file,
                ..Upload::default()
            };
            let placement = Placing {
                is_forced: true,
                ..Placing::default()
            };
            self.add(caller.clone(), name, upload, placement, number)
                .await?;
        }
        if let Some(retuning) = retuning {
            self.change(Some(caller), name, &Order::Tune(retuning))
                .await?;
        }
        Ok(())
    }
}
