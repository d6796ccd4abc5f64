//! The messages that run a model.

use prost::{Message, Oneof};
use std::collections::BTreeMap;

/// A parameter of a request, a reply or a tensor.
#[derive(Clone, PartialEq, Message)]
pub struct InferParameter {
    /// Its value.
    #[prost(oneof = "ParameterChoice", tags = "1, 2, 3, 4, 5")]
    pub parameter_choice: Option<ParameterChoice>,
}

/// The value of an [`InferParameter`].
#[derive(Clone, PartialEq, Oneof)]
pub enum ParameterChoice {
    /// The field `bool_param`.
    #[prost(bool, tag = "1")]
    Bool(bool),
    /// The field `int64_param`.
    #[prost(int64, tag = "2")]
    Int64(i64),
    /// The field `string_param`.
    #[prost(string, tag = "3")]
    String(String),
    /// The field `double_param`.
    #[prost(double, tag = "4")]
    Double(f64),
    /// The field `uint64_param`.
    #[prost(uint64, tag = "5")]
    Uint64(u64),
}

/// A tensor's elements, row by row, in the field for their type.
#[derive(Clone, PartialEq, Message)]
pub struct InferTensorContents {
    /// BOOL.
    #[prost(bool, repeated, tag = "1")]
    pub bool_contents: Vec<bool>,
    /// INT8, INT16 and INT32.
    #[prost(int32, repeated, tag = "2")]
    pub int_contents: Vec<i32>,
    /// INT64.
    #[prost(int64, repeated, tag = "3")]
    pub int64_contents: Vec<i64>,
    /// UINT8, UINT16 and UINT32.
    #[prost(uint32, repeated, tag = "4")]
    pub uint_contents: Vec<u32>,
    /// UINT64.
    #[prost(uint64, repeated, tag = "5")]
    pub uint64_contents: Vec<u64>,
    /// FP32.
    #[prost(float, repeated, tag = "6")]
    pub fp32_contents: Vec<f32>,
    /// FP64.
    #[prost(double, repeated, tag = "7")]
    pub fp64_contents: Vec<f64>,
    /// BYTES.
    #[prost(bytes = "vec", repeated, tag = "8")]
    pub bytes_contents: Vec<Vec<u8>>,
}

/// An input in a request.
#[derive(Clone, PartialEq, Message)]
pub struct InferInputTensor {
    /// Its name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The type of its elements, such as `FP32`.
    #[prost(string, tag = "2")]
    pub datatype: String,
    /// The sizes of its dimensions.
    #[prost(int64, repeated, tag = "3")]
    pub shape: Vec<i64>,
    /// Its parameters.
    #[prost(btree_map = "string, message", tag = "4")]
    pub parameters: BTreeMap<String, InferParameter>,
    /// Its elements, unless the message has raw contents.
    #[prost(message, optional, tag = "5")]
    pub contents: Option<InferTensorContents>,
}

/// An output that a request asks for.
#[derive(Clone, PartialEq, Message)]
pub struct InferRequestedOutputTensor {
    /// Its name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its parameters, such as `classification`.
    #[prost(btree_map = "string, message", tag = "2")]
    pub parameters: BTreeMap<String, InferParameter>,
}

/// Asks to run a model.
#[derive(Clone, PartialEq, Message)]
pub struct ModelInferRequest {
    /// The model.
    #[prost(string, tag = "1")]
    pub model_name: String,
    /// Its version; empty lets the server choose.
    #[prost(string, tag = "2")]
    pub model_version: String,
    /// The client's id for the request.
    #[prost(string, tag = "3")]
    pub id: String,
    /// The request's parameters.
    #[prost(btree_map = "string, message", tag = "4")]
    pub parameters: BTreeMap<String, InferParameter>,
    /// The inputs.
    #[prost(message, repeated, tag = "5")]
    pub inputs: Vec<InferInputTensor>,
    /// The outputs to return; empty for all.
    #[prost(message, repeated, tag = "6")]
    pub outputs: Vec<InferRequestedOutputTensor>,
    /// The raw bytes of every input, or of none.
    #[prost(bytes = "vec", repeated, tag = "7")]
    pub raw_input_contents: Vec<Vec<u8>>,
}

/// An output in a reply.
#[derive(Clone, PartialEq, Message)]
pub struct InferOutputTensor {
    /// Its name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The type of its elements, such as `FP32`.
    #[prost(string, tag = "2")]
    pub datatype: String,
    /// The sizes of its dimensions.
    #[prost(int64, repeated, tag = "3")]
    pub shape: Vec<i64>,
    /// Its parameters.
    #[prost(btree_map = "string, message", tag = "4")]
    pub parameters: BTreeMap<String, InferParameter>,
    /// Its elements, unless the message has raw contents.
    #[prost(message, optional, tag = "5")]
    pub contents: Option<InferTensorContents>,
}

/// The reply to a [`ModelInferRequest`].
#[derive(Clone, PartialEq, Message)]
pub struct ModelInferResponse {
    /// The model that ran.
    #[prost(string, tag = "1")]
    pub model_name: String,
    /// Its version.
    #[prost(string, tag = "2")]
    pub model_version: String,
    /// The id of the request.
    #[prost(string, tag = "3")]
    pub id: String,
    /// The reply's parameters.
    #[prost(btree_map = "string, message", tag = "4")]
    pub parameters: BTreeMap<String, InferParameter>,
    /// The outputs.
    #[prost(message, repeated, tag = "5")]
    pub outputs: Vec<InferOutputTensor>,
    /// The raw bytes of every output, or of none.
    #[prost(bytes = "vec", repeated, tag = "6")]
    pub raw_output_contents: Vec<Vec<u8>>,
}

/// The reply to one request of a stream.
#[derive(Clone, PartialEq, Message)]
pub struct ModelStreamInferResponse {
    /// Why the request failed; empty if it did not.
    #[prost(string, tag = "1")]
    pub error_message: String,
    /// The reply.
    #[prost(message, optional, tag = "2")]
    pub infer_response: Option<ModelInferResponse>,
}
