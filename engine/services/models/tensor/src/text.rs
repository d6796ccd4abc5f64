//! The conventions of embedding models, which take texts instead of token ids.
//!
//! Such a model is one ONNX file. Its metadata holds the tokenizer and the [`TextSettings`].

use crate::{DataType, Spec};
use serde::{Deserialize, Serialize};

/// The metadata key for the contents of `tokenizer.json`.
pub const TOKENIZER_KEY: &str = "holdfast.tokenizer";
/// The metadata key for the [`TextSettings`], as JSON.
pub const SETTINGS_KEY: &str = "holdfast.text";
/// The end of the name of a runtime for embedding models, such as `rten+text`.
pub const RUNTIME_SUFFIX: &str = "+text";
/// The name of the input, which has one string per row.
pub const INPUT: &str = "text";

/// Returns the only input of an embedding model.
pub fn input() -> Spec {
    Spec {
        name: INPUT.to_owned(),
        datatype: DataType::Bytes,
        shape: Some(vec![-1]),
        labels: Vec::new(),
    }
}

/// The way in which the vectors of a text's tokens become one vector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Pooling {
    /// The mean of all tokens.
    Mean,
    /// The first token.
    Cls,
    /// The last token.
    Last,
    /// The graph's own output `sentence_embedding`.
    Graph,
}

/// The processing before and after the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TextSettings {
    /// The pooling method.
    pub pooling: Pooling,
    /// The number of tokens after which a text is truncated, including special tokens.
    pub max_tokens: usize,
    /// Whether a text is converted to lower case before it is tokenized.
    #[serde(default)]
    pub lowercase: bool,
}

impl TextSettings {
    /// Creates settings that keep the case of a text.
    pub fn new(pooling: Pooling, max_tokens: usize) -> TextSettings {
        TextSettings {
            pooling,
            max_tokens,
            lowercase: false,
        }
    }
}
