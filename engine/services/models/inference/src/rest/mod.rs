//! REST API bodies: JSON, optionally followed by raw tensors.
//!
//! The reader also accepts the bare `NaN` found in handwritten and Python-generated JSON. The writer emits only valid
//! JSON.

mod cursor;
mod elements;
mod instances;
mod number;
mod read;
mod tensor;
mod write;

pub use instances::{predictions_json, read_instances};
pub use read::{read_examples, read_reply, read_request};
pub use write::{tensor_json, write_reply, write_request};

/// The HTTP header that gives the length of the JSON, before any compression, when raw tensors follow it.
pub const HEADER_LENGTH: &str = "inference-header-content-length";

/// The body of a request or a reply.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Body {
    /// The JSON, followed by the raw tensors.
    pub bytes: Vec<u8>,
    /// The value of [`HEADER_LENGTH`]; `None` if the body is all JSON.
    pub header_length: Option<usize>,
}
