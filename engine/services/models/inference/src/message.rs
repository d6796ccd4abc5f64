//! Requests and replies, whichever way they travel.

use holdfast_tensor::{Named, Tensor};
use std::fmt::Display;

/// The parameter of an output that names its classes.
pub(crate) const LABELS: &str = "labels";
/// The parameter of a wanted output that asks for its best classes.
pub(crate) const CLASSIFICATION: &str = "classification";

/// The value of a parameter. An integer above `i64::MAX` is a text of its digits.
#[derive(Clone, Debug, PartialEq)]
pub enum Parameter {
    /// True or false.
    Bool(bool),
    /// An integer.
    Int(i64),
    /// Any other number.
    Float(f64),
    /// A text.
    Text(String),
}

/// Parameters with their names.
pub type Parameters = Vec<(String, Parameter)>;

/// An output that a request asks for.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Wanted {
    /// Its name.
    pub name: String,
    /// Whether the client wants it as raw bytes.
    pub is_binary: bool,
    /// How many of its best classes the client wants in its place; 0 for the tensor itself.
    pub classification: usize,
}

/// A request to run a model.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Request {
    /// The client's id for it, or empty.
    pub id: String,
    /// Its parameters, without `binary_data_output` and `content_type`.
    pub parameters: Parameters,
    /// The inputs.
    pub inputs: Vec<Named>,
    /// The outputs to return; empty for all.
    pub outputs: Vec<Wanted>,
    /// Whether the client wants raw bytes for outputs of which it says nothing else.
    pub is_binary: bool,
}

/// An output in a reply.
#[derive(Clone, Debug, PartialEq)]
pub struct Output {
    /// Its name.
    pub name: String,
    /// Its value.
    pub tensor: Tensor,
    /// Whether it travels as raw bytes.
    pub is_binary: bool,
    /// The classes along its last dimension, if any. They travel in the parameter `labels`, a text with a JSON array.
    pub labels: Vec<String>,
}

/// The reply to a [`Request`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Reply {
    /// The model that ran.
    pub model_name: String,
    /// Its version.
    pub model_version: String,
    /// The id of the request.
    pub id: String,
    /// Its parameters.
    pub parameters: Parameters,
    /// The outputs.
    pub outputs: Vec<Output>,
}

/// A message that cannot be read. The text says what is wrong, where, and what is expected.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub String);

impl Malformed {
    /// Puts the place before the text.
    pub(crate) fn within(self, place: impl Display) -> Malformed {
        Malformed(format!("{place}: {}", self.0))
    }
}

/// Shortens a client's text for use in an error.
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

    /// Returns a whole number that is not negative, also from a `Float` or a `Text` of digits.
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

    /// Returns the value of the parameter `name`, which must be a count.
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

/// Refuses the parameters of Triton's extension for shared memory.
pub(crate) fn refuse_shared_memory(name: &str) -> Result<(), Malformed> {
    match name {
        "shared_memory_region" | "shared_memory_byte_size" | "shared_memory_offset" => {
            Err(Malformed(format!(
                "parameter `{name}` requests shared memory, which is not supported; send tensors in the message"
            )))
        }
        _ => Ok(()),
    }
}

/// Makes the error for a field or a parameter that would have no effect.
pub(crate) fn unsupported(what: &str, name: &str) -> Malformed {
    Malformed(format!(
        "the {what} `{}` is not supported; remove it",
        excerpt(name)
    ))
}

/// Rejects a parameter of a request's tensor, unless it cannot change a result.
///
/// `content_type` and `headers` are hints for MLServer's codecs. The others describe the encoding, which gRPC has fields for.
pub(crate) fn check_unused(name: &str) -> Result<(), Malformed> {
    refuse_shared_memory(name)?;
    match name {
        "content_type" | "headers" | "binary_data" | "binary_data_size" | LABELS => Ok(()),
        _ => Err(unsupported("parameter", name)),
    }
}

/// Rejects the codecs of MLServer that would decode the data before the model sees it.
pub(crate) fn check_content_type(codec: &str) -> Result<(), Malformed> {
    match codec {
        "base64" | "datetime" => Err(unsupported("`content_type`", codec)),
        _ => Ok(()),
    }
}

fn find<'a>(parameters: &'a Parameters, name: &str) -> Option<&'a Parameter> {
    let found = parameters.iter().rfind(|(given, _)| given == name);
    found.map(|(_, value)| value)
}

impl Request {
    /// Finds a parameter. If it is given twice, the last one counts.
    pub fn parameter(&self, name: &str) -> Option<&Parameter> {
        find(&self.parameters, name)
    }
}

impl Reply {
    /// Finds a parameter. If it is given twice, the last one counts.
    pub fn parameter(&self, name: &str) -> Option<&Parameter> {
        find(&self.parameters, name)
    }
}

impl Output {
    /// The value of the parameter `labels`, if there are any.
    pub(crate) fn labels_text(&self) -> Option<String> {
        (!self.labels.is_empty())
            .then(|| serde_json::to_string(&self.labels).expect("texts are valid JSON"))
    }
}
