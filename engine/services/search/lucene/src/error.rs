//! Faults in the text of a query, and their corrections.

use crate::MAX_DEPTH;
use std::ops::Range;

/// The reason why a query cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("at position {position}: {message}{}", suggestion.as_ref().map(|text| format!(". Try: {text}")).unwrap_or_default())]
pub struct ParseError {
    /// The number of the character, from 1.
    pub position: usize,
    /// The fault, and what was expected.
    pub message: String,
    /// A corrected query that can be read.
    pub suggestion: Option<String>,
}

/// A fault at a byte of the text.
#[derive(Clone, Debug)]
pub(crate) struct Fault {
    pub at: usize,
    pub message: String,
    /// Bytes to replace, and their replacement.
    pub correction: Option<(Range<usize>, String)>,
}

impl Fault {
    pub fn new(at: usize, message: impl Into<String>) -> Fault {
        Fault {
            at,
            message: message.into(),
            correction: None,
        }
    }

    pub fn too_deep(at: usize) -> Fault {
        Fault::new(
            at,
            format!("the query exceeds the nesting limit of {MAX_DEPTH} groups"),
        )
    }

    pub fn replacing(mut self, bytes: Range<usize>, text: impl Into<String>) -> Fault {
        self.correction = Some((bytes, text.into()));
        self
    }

    pub fn inserting(self, at: usize, text: &str) -> Fault {
        self.replacing(at..at, text)
    }

    /// Suggests a backslash before the character at fault.
    pub fn escaping(self) -> Fault {
        let at = self.at;
        self.inserting(at, "\\")
    }
}
