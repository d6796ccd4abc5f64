//! Query parse errors and their suggested corrections.

use crate::MAX_DEPTH;
use std::ops::Range;

/// The reason why a query cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("at position {position}: {message}{}", suggestion.as_ref().map(|text| format!(". Try: {text}")).unwrap_or_default())]
pub struct ParseError {
    /// The 1-based character position.
    pub position: usize,
    /// A description of the error and of what was expected.
    pub message: String,
    /// A corrected query that parses.
    pub suggestion: Option<String>,
}

/// A limit that a query or a pattern exceeds.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LimitError {
    #[error("the query exceeds the limit of {limit} clauses; a term counts once for each field")]
    Clauses { limit: usize },
    #[error("the pattern exceeds the limit of {limit} characters")]
    PatternLength { limit: usize },
}

impl From<LimitError> for String {
    fn from(error: LimitError) -> String {
        error.to_string()
    }
}

/// An error at a byte offset in the query.
#[derive(Clone, Debug)]
pub(crate) struct SyntaxError {
    pub at: usize,
    pub message: String,
    /// Bytes to replace, and their replacement.
    pub correction: Option<(Range<usize>, String)>,
}

impl SyntaxError {
    pub fn new(at: usize, message: impl Into<String>) -> SyntaxError {
        SyntaxError {
            at,
            message: message.into(),
            correction: None,
        }
    }

    pub fn too_deep(at: usize) -> SyntaxError {
        SyntaxError::new(
            at,
            format!("the query exceeds the nesting limit of {MAX_DEPTH} groups"),
        )
    }

    pub fn replacing(mut self, bytes: Range<usize>, text: impl Into<String>) -> SyntaxError {
        self.correction = Some((bytes, text.into()));
        self
    }

    pub fn inserting(self, at: usize, text: &str) -> SyntaxError {
        self.replacing(at..at, text)
    }

    /// Suggests a backslash before the offending character.
    pub fn escaping(self) -> SyntaxError {
        let at = self.at;
        self.inserting(at, "\\")
    }
}
