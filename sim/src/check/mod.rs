//! Checkers: plain structs, named after what they check, that keep minimal state.

pub mod linearizability;
pub mod panics;

use std::fmt;

/// A violated property and the evidence for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The property's name as it appears in reports, e.g. `election-safety`.
    pub property: &'static str,
    /// A human-readable description of what was observed.
    pub message: String,
    /// The node on which it was observed, counted from 0, if there is one.
    pub node: Option<u32>,
    /// The time of the violation in simulated nanoseconds, if it was detected later. Histories are checked at the end
    /// of a run.
    pub at_ns: Option<u64>,
}

impl Violation {
    /// Creates a violation that is not attributed to a node.
    pub fn new(property: &'static str, message: impl Into<String>) -> Self {
        Violation {
            property,
            message: message.into(),
            node: None,
            at_ns: None,
        }
    }

    /// Sets the time of the violation to `at_ns`.
    pub fn when(self, at_ns: u64) -> Self {
        Violation {
            at_ns: Some(at_ns),
            ..self
        }
    }

    /// Attributes the violation to `node`.
    pub fn at(self, node: u32) -> Self {
        Violation {
            node: Some(node),
            ..self
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.property, self.message)
    }
}
