//! Transport-independent requests and replies.

use holdfast_tensor::{Named, Tensor};
use std::fmt::Display;

/// The output parameter that lists the class names.
pub(crate) const LABELS: &str = "labels";
/// The parameter of a requested output that selects its top classes.
pub(crate) const CLASSIFICATION: &str = "classification";

/// A parameter value. An integer above `i64::MAX` is stored as a decimal string.
#[derive(Clone, Debug, PartialEq)]
pub enum Parameter {
    /// A boolean.
    Bool(bool),
    /// An integer.
    Int(i64),
    /// Any other number.
    Float(f64),
    /// A string.
    Text(String),
}

/// A list of named parameters.
pub type Parameters = Vec<(String, Parameter)>;

/// A requested output.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RequestedOutput {
    /// The output name.
    pub name: String,
    /// Whether to return the output as raw bytes.
    pub is_binary: bool,
    /// The number of top classes to return instead of the tensor; 0 returns the tensor itself.
    pub classification: usize,
}

/// A request to run a model.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Request {
    /// The client's request id, or empty.
    pub id: String,
    /// The request parameters, excluding `binary_data_output` and `content_type`.
    pub parameters: Parameters,
    /// The inputs.
    pub inputs: Vec<Named>,
    /// The outputs to return; empty for all.
    pub outputs: Vec<RequestedOutput>,
    /// Whether outputs are returned as raw bytes by default.
    pub is_binary: bool,
}

/// An output in a reply.
#[derive(Clone, Debug, PartialEq)]
pub struct Output {
    /// The output name.
    pub name: String,
    /// The output value.
    pub tensor: Tensor,
    /// Whether the output is encoded as raw bytes.
    pub is_binary: bool,
    /// The class names along the last dimension, if any. Encoded in the `labels` parameter as a string containing a
    /// JSON array.
    pub labels: Vec<String>,
}

/// The name of the reply parameter which says that the model ignored part of the inputs.
pub const WARNING: &str = "warning";

/// The reply to a [`Request`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Reply {
    /// The model that ran.
    pub model_name: String,
    /// The model version.
    pub model_version: String,
    /// The id of the request.
    pub id: String,
    /// The reply parameters.
    pub parameters: Parameters,
    /// The outputs.
    pub outputs: Vec<Output>,
}

impl Reply {
    /// Returns the [`WARNING`], if there is one.
    pub fn warning(&self) -> Option<&str> {
        let found = self.parameters.iter().find(|(name, _)| name == WARNING);
        found?.1.as_str()
    }
}

/// The error for a malformed message. It states the problem, its location and what was expected.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub String);

impl Malformed {
    /// Prefixes the error message with a location.
    pub(crate) fn within(self, location: impl Display) -> Malformed {
        Malformed(format!("{location}: {}", self.0))
    }
}

/// Truncates a client-supplied string for use in an error message.
pub(crate) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(60) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

impl Parameter {
    /// Returns the value of a `Bool`.
    pub fn as_bool(&self) -> Option<bool> {
        match self {
            Parameter::Bool(value) => Some(*value),
            _ => None,
        }
    }

    /// Returns the value as a non-negative integer. Also accepts a whole `Float` or a `Text` of digits.
    pub fn as_u64(&self) -> Option<u64> {
        match self {
            Parameter::Int(value) => u64::try_from(*value).ok(),
            Parameter::Float(value) => {
                let fits = value.fract() == 0.0 && (0.0..u64::MAX as f64).contains(value);
                fits.then_some(*value as u64)
            }
            Parameter::Text(text) if !text.starts_with('+') => text.parse().ok(),
            _ => None,
        }
    }

    /// Returns the value of a `Text`.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Parameter::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the value of the parameter `name`, which must be a non-negative integer.
    pub(crate) fn count(&self, name: &str) -> Result<usize, Malformed> {
        let count = self.as_u64().and_then(|count| count.try_into().ok());
        count.ok_or_else(|| Malformed(format!("parameter `{name}` must be a non-negative integer")))
    }

    /// Returns the value of the parameter `name`, which must be true or false.
    pub(crate) fn switch(&self, name: &str) -> Result<bool, Malformed> {
        self.as_bool()
            .ok_or_else(|| Malformed(format!("parameter `{name}` must be true or false")))
    }
}

/// Rejects the parameters of Triton's shared memory extension.
pub(crate) fn reject_shared_memory(name: &str) -> Result<(), Malformed> {
    match name {
        "shared_memory_region" | "shared_memory_byte_size" | "shared_memory_offset" => {
            Err(Malformed(format!(
                "parameter `{name}` requests shared memory, which is not supported; send tensors in the message"
            )))
        }
        _ => Ok(()),
    }
}

/// Returns the error for a field or parameter that would have no effect.
pub(crate) fn unsupported(feature: &str, name: &str) -> Malformed {
    Malformed(format!(
        "the {feature} `{}` is not supported; remove it",
        excerpt(name)
    ))
}

/// Rejects a tensor parameter in a request, unless it cannot affect the result.
///
/// `content_type` and `headers` are hints for MLServer's codecs. The other accepted parameters describe the encoding,
/// for which gRPC has its own fields.
pub(crate) fn check_unused(name: &str) -> Result<(), Malformed> {
    reject_shared_memory(name)?;
    match name {
        "content_type" | "headers" | "binary_data" | "binary_data_size" | LABELS => Ok(()),
        _ => Err(unsupported("parameter", name)),
    }
}

/// Rejects MLServer codecs that would decode the data before it reaches the model.
pub(crate) fn check_content_type(codec: &str) -> Result<(), Malformed> {
    match codec {
        "base64" | "datetime" => Err(unsupported("`content_type`", codec)),
        _ => Ok(()),
    }
}

fn find<'a>(parameters: &'a Parameters, name: &str) -> Option<&'a Parameter> {
    let found = parameters.iter().rfind(|(key, _)| key == name);
    found.map(|(_, value)| value)
}

impl Request {
    /// Looks up a parameter. If it occurs more than once, the last value wins.
    pub fn parameter(&self, name: &str) -> Option<&Parameter> {
        find(&self.parameters, name)
    }
}

impl Reply {
    /// Looks up a parameter. If it occurs more than once, the last value wins.
    pub fn parameter(&self, name: &str) -> Option<&Parameter> {
        find(&self.parameters, name)
    }
}

impl Output {
    /// Returns the value of the `labels` parameter, or `None` if there are no labels.
    pub(crate) fn labels_text(&self) -> Option<String> {
        (!self.labels.is_empty())
            .then(|| serde_json::to_string(&self.labels).expect("texts are valid JSON"))
    }
}
