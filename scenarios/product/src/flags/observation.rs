//! A read's parameters, and its response until it is checked.

use super::model::flags;
use holdfast_harness::{expect::Checked, rest::expect_fields};
use holdfast_sim::check::Violation;
use serde_json::Value;

/// The parameters of one read.
#[derive(Clone)]
pub(super) struct Query {
    pub set: String,
    pub flag: &'static str,
    pub context: Value,
    /// The contexts with which an exported file is evaluated.
    pub samples: Vec<Value>,
}

/// Checks a response against a flag file, or against the absence of the set.
pub(super) type Comparison = Box<dyn Fn(Option<&Value>) -> Checked + Send>;

/// A response that remains to be checked.
pub(super) struct Observation {
    /// The version that the response names.
    pub version: Option<u64>,
    /// Whether it has flags or their values, and so must name a version.
    pub needs_version: bool,
    pub compare: Comparison,
}

impl Observation {
    pub fn new(
        version: Option<u64>,
        compare: impl Fn(Option<&Value>) -> Checked + Send + 'static,
    ) -> Observation {
        let compare = Box::new(compare);
        Observation {
            version,
            needs_version: false,
            compare,
        }
    }

    pub fn needing_version(self, needs_version: bool) -> Observation {
        Observation {
            needs_version,
            ..self
        }
    }
}

/// Checks the fields of one evaluation.
pub(super) fn expect_result(
    file: Option<&Value>,
    key: &str,
    context: &Value,
    expected: &Value,
    actual: &Value,
) -> Checked {
    expect_fields("answers", format_args!("`{key}`"), expected, actual).map_err(|violation| {
        let flag = file
            .and_then(|file| flags(file).remove(key))
            .unwrap_or(&Value::Null);
        let message = format!(
            "{}; the context is {context} and the flag is {flag}",
            violation.message
        );
        Violation::new("answers", message)
    })
}
