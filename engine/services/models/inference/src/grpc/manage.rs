//! The messages that ask about a server and its models, and that load and unload models.

use prost::{Message, Oneof};
use std::collections::BTreeMap;

/// Asks whether the server is running.
#[derive(Clone, PartialEq, Message)]
pub struct ServerLiveRequest {}

/// The reply to a [`ServerLiveRequest`].
#[derive(Clone, PartialEq, Message)]
pub struct ServerLiveResponse {
    /// Whether it is running.
    #[prost(bool, tag = "1")]
    pub live: bool,
}

/// Asks whether the server takes requests.
#[derive(Clone, PartialEq, Message)]
pub struct ServerReadyRequest {}

/// The reply to a [`ServerReadyRequest`].
#[derive(Clone, PartialEq, Message)]
pub struct ServerReadyResponse {
    /// Whether it takes requests.
    #[prost(bool, tag = "1")]
    pub ready: bool,
}

/// Asks whether a model takes requests.
#[derive(Clone, PartialEq, Message)]
pub struct ModelReadyRequest {
    /// The model.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its version; empty if the client names none.
    #[prost(string, tag = "2")]
    pub version: String,
}

/// The reply to a [`ModelReadyRequest`].
#[derive(Clone, PartialEq, Message)]
pub struct ModelReadyResponse {
    /// Whether it takes requests.
    #[prost(bool, tag = "1")]
    pub ready: bool,
}

/// Asks what the server is.
#[derive(Clone, PartialEq, Message)]
pub struct ServerMetadataRequest {}

/// The reply to a [`ServerMetadataRequest`].
#[derive(Clone, PartialEq, Message)]
pub struct ServerMetadataResponse {
    /// The server's name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its version.
    #[prost(string, tag = "2")]
    pub version: String,
    /// The extensions of the protocol that it supports.
    #[prost(string, repeated, tag = "3")]
    pub extensions: Vec<String>,
}

/// Asks what a model takes and gives.
#[derive(Clone, PartialEq, Message)]
pub struct ModelMetadataRequest {
    /// The model.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its version; empty if the client names none.
    #[prost(string, tag = "2")]
    pub version: String,
}

/// An input or output of a model. A size of -1 stands for any.
#[derive(Clone, PartialEq, Message)]
pub struct TensorMetadata {
    /// Its name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The type of its elements, such as `FP32`.
    #[prost(string, tag = "2")]
    pub datatype: String,
    /// The sizes of its dimensions.
    #[prost(int64, repeated, tag = "3")]
    pub shape: Vec<i64>,
}

/// The reply to a [`ModelMetadataRequest`].
#[derive(Clone, PartialEq, Message)]
pub struct ModelMetadataResponse {
    /// The model.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its versions.
    #[prost(string, repeated, tag = "2")]
    pub versions: Vec<String>,
    /// The kind of model.
    #[prost(string, tag = "3")]
    pub platform: String,
    /// Its inputs.
    #[prost(message, repeated, tag = "4")]
    pub inputs: Vec<TensorMetadata>,
    /// Its outputs.
    #[prost(message, repeated, tag = "5")]
    pub outputs: Vec<TensorMetadata>,
}

/// Asks for a model's configuration.
#[derive(Clone, PartialEq, Message)]
pub struct ModelConfigRequest {
    /// The model.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its version; empty if the client names none.
    #[prost(string, tag = "2")]
    pub version: String,
}

/// The reply to a [`ModelConfigRequest`].
#[derive(Clone, PartialEq, Message)]
pub struct ModelConfigResponse {
    /// The configuration.
    #[prost(message, optional, tag = "1")]
    pub config: Option<ModelConfig>,
}

/// The part of Triton's model configuration that clients need to make requests.
#[derive(Clone, PartialEq, Message)]
pub struct ModelConfig {
    /// The model.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The kind of model.
    #[prost(string, tag = "2")]
    pub platform: String,
    /// The runtime that runs it.
    #[prost(string, tag = "17")]
    pub backend: String,
    /// The most rows in a batch; 0 if the model takes no batches.
    #[prost(int32, tag = "4")]
    pub max_batch_size: i32,
    /// Its inputs.
    #[prost(message, repeated, tag = "5")]
    pub input: Vec<ModelInput>,
    /// Its outputs.
    #[prost(message, repeated, tag = "6")]
    pub output: Vec<ModelOutput>,
    /// How the server joins requests into batches, if it does.
    #[prost(message, optional, tag = "11")]
    pub dynamic_batching: Option<ModelDynamicBatching>,
}

/// An input in a [`ModelConfig`].
#[derive(Clone, PartialEq, Message)]
pub struct ModelInput {
    /// Its name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its type, from [`config_type`](super::config_type).
    #[prost(int32, tag = "2")]
    pub data_type: i32,
    /// Its sizes, without that of the batch if `max_batch_size` is above 0.
    #[prost(int64, repeated, tag = "4")]
    pub dims: Vec<i64>,
}

/// An output in a [`ModelConfig`].
#[derive(Clone, PartialEq, Message)]
pub struct ModelOutput {
    /// Its name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its type, from [`config_type`](super::config_type).
    #[prost(int32, tag = "2")]
    pub data_type: i32,
    /// Its sizes, without that of the batch if `max_batch_size` is above 0.
    #[prost(int64, repeated, tag = "3")]
    pub dims: Vec<i64>,
}

/// How the server joins requests into batches.
#[derive(Clone, PartialEq, Message)]
pub struct ModelDynamicBatching {
    /// The longest that a request waits for others.
    #[prost(uint64, tag = "2")]
    pub max_queue_delay_microseconds: u64,
    /// The number of priorities; 1 is the most urgent.
    #[prost(uint64, tag = "4")]
    pub priority_levels: u64,
    /// The priority of a request that names none.
    #[prost(uint64, tag = "5")]
    pub default_priority_level: u64,
}

/// Asks how much a model has run.
#[derive(Clone, PartialEq, Message)]
pub struct ModelStatisticsRequest {
    /// The model; empty for all.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its version; empty for all.
    #[prost(string, tag = "2")]
    pub version: String,
}

/// The reply to a [`ModelStatisticsRequest`].
#[derive(Clone, PartialEq, Message)]
pub struct ModelStatisticsResponse {
    /// One entry for each version of each model.
    #[prost(message, repeated, tag = "1")]
    pub model_stats: Vec<ModelStatistics>,
}

/// How much one version of a model has run.
#[derive(Clone, PartialEq, Message)]
pub struct ModelStatistics {
    /// The model.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its version.
    #[prost(string, tag = "2")]
    pub version: String,
    /// The time of the last request, in milliseconds since 1970.
    #[prost(uint64, tag = "3")]
    pub last_inference: u64,
    /// The rows that it has computed.
    #[prost(uint64, tag = "4")]
    pub inference_count: u64,
    /// The batches that it has run.
    #[prost(uint64, tag = "5")]
    pub execution_count: u64,
    /// The time that its requests took.
    #[prost(message, optional, tag = "6")]
    pub inference_stats: Option<InferStatistics>,
}

/// The time that a model's requests took.
#[derive(Clone, PartialEq, Message)]
pub struct InferStatistics {
    /// The whole time of those that succeeded.
    #[prost(message, optional, tag = "1")]
    pub success: Option<StatisticDuration>,
    /// The whole time of those that failed.
    #[prost(message, optional, tag = "2")]
    pub fail: Option<StatisticDuration>,
    /// The time spent waiting.
    #[prost(message, optional, tag = "3")]
    pub queue: Option<StatisticDuration>,
    /// The time spent in the model.
    #[prost(message, optional, tag = "5")]
    pub compute_infer: Option<StatisticDuration>,
}

/// A sum of durations.
#[derive(Clone, PartialEq, Message)]
pub struct StatisticDuration {
    /// How many there are.
    #[prost(uint64, tag = "1")]
    pub count: u64,
    /// Their sum in nanoseconds.
    #[prost(uint64, tag = "2")]
    pub ns: u64,
}

/// Asks for the list of models.
#[derive(Clone, PartialEq, Message)]
pub struct RepositoryIndexRequest {
    /// The repository; empty for all.
    #[prost(string, tag = "1")]
    pub repository_name: String,
    /// Whether to list only those that take requests.
    #[prost(bool, tag = "2")]
    pub ready: bool,
}

/// The reply to a [`RepositoryIndexRequest`].
#[derive(Clone, PartialEq, Message)]
pub struct RepositoryIndexResponse {
    /// One entry for each version of each model.
    #[prost(message, repeated, tag = "1")]
    pub models: Vec<ModelIndex>,
}

/// One version of a model in the list.
#[derive(Clone, PartialEq, Message)]
pub struct ModelIndex {
    /// The model.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its version.
    #[prost(string, tag = "2")]
    pub version: String,
    /// Its state, such as `READY`.
    #[prost(string, tag = "3")]
    pub state: String,
    /// Why it is in that state.
    #[prost(string, tag = "4")]
    pub reason: String,
}

/// A parameter for loading or unloading a model.
#[derive(Clone, PartialEq, Message)]
pub struct ModelRepositoryParameter {
    /// Its value.
    #[prost(oneof = "RepositoryChoice", tags = "1, 2, 3, 4")]
    pub parameter_choice: Option<RepositoryChoice>,
}

/// The value of a [`ModelRepositoryParameter`].
#[derive(Clone, PartialEq, Oneof)]
pub enum RepositoryChoice {
    /// The field `bool_param`.
    #[prost(bool, tag = "1")]
    Bool(bool),
    /// The field `int64_param`.
    #[prost(int64, tag = "2")]
    Int64(i64),
    /// The field `string_param`.
    #[prost(string, tag = "3")]
    String(String),
    /// The field `bytes_param`.
    #[prost(bytes = "vec", tag = "4")]
    Bytes(Vec<u8>),
}

/// Asks to load a model.
#[derive(Clone, PartialEq, Message)]
pub struct RepositoryModelLoadRequest {
    /// The repository; empty for any.
    #[prost(string, tag = "1")]
    pub repository_name: String,
    /// The model.
    #[prost(string, tag = "2")]
    pub model_name: String,
    /// Parameters such as `config` and `file:1/model.onnx`.
    #[prost(btree_map = "string, message", tag = "3")]
    pub parameters: BTreeMap<String, ModelRepositoryParameter>,
}

/// The reply to a [`RepositoryModelLoadRequest`].
#[derive(Clone, PartialEq, Message)]
pub struct RepositoryModelLoadResponse {}

/// Asks to unload a model.
#[derive(Clone, PartialEq, Message)]
pub struct RepositoryModelUnloadRequest {
    /// The repository; empty for any.
    #[prost(string, tag = "1")]
    pub repository_name: String,
    /// The model.
    #[prost(string, tag = "2")]
    pub model_name: String,
    /// Parameters such as `unload_dependents`.
    #[prost(btree_map = "string, message", tag = "3")]
    pub parameters: BTreeMap<String, ModelRepositoryParameter>,
}

/// The reply to a [`RepositoryModelUnloadRequest`].
#[derive(Clone, PartialEq, Message)]
pub struct RepositoryModelUnloadResponse {}
