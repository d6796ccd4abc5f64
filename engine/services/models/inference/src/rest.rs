//! The bodies of the REST API: JSON, which raw tensors may follow.
//!
//! The reader takes JSON as people and Python write it, which includes a bare `NaN`. The writer writes only valid JSON.

mod cursor;
mod elements;
mod number;
mod read;
mod tensor;
mod write;

pub use read::{read_examples, read_reply, read_request};
pub use write::{tensor_json, write_reply, write_request};

/// The HTTP header that gives the length of the JSON, before any compression, when raw tensors follow it.
pub const HEADER_LENGTH: &str = "inference-header-content-length";

/// The body of a request or a reply.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Body {
    /// The JSON, and then the raw tensors.
    pub bytes: Vec<u8>,
    /// The value of [`HEADER_LENGTH`]; `None` if the body is all JSON.
    pub header_length: Option<usize>,
}
