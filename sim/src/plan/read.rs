//! Parses plans, and reports the line and field of each error.

use super::{Plan, PlanError};
use holdfast_text::{Charset, decode};
use serde_json::value::RawValue;
use std::{collections::BTreeMap, io, path::Path};

impl Plan {
    /// Parses and validates a plan from JSON. `file` is the name used in errors.
    pub fn from_json(file: &str, json: &str) -> Result<Self, PlanError> {
        let mut reader = serde_json::Deserializer::from_str(json);
        let plan: Plan = serde_path_to_error::deserialize(&mut reader).map_err(|error| {
            PlanError::malformed(file, &error.path().to_string(), error.inner())
        })?;
        reader
            .end()
            .map_err(|error| PlanError::malformed(file, "", &error))?;

        match plan.check() {
            Ok(()) => Ok(plan),
            Err((field, problem)) => Err(PlanError::Invalid {
                file: file.to_owned(),
                problem: format!("{problem} (line {})", line_of(json, &field)),
                field,
            }),
        }
    }

    /// Like [`from_json`](Self::from_json), for the bytes of a file.
    pub fn from_bytes(file: &str, bytes: &[u8]) -> Result<Self, PlanError> {
        let json = decode(bytes, Charset::Utf8).map_err(|error| PlanError::Unreadable {
            file: file.to_owned(),
            source: io::Error::other(error),
        })?;
        Plan::from_json(file, &json)
    }

    /// Loads and validates a plan from a file.
    #[allow(
        clippy::disallowed_methods,
        reason = "plans are read before anything is simulated"
    )]
    pub fn load(path: &Path) -> Result<Self, PlanError> {
        let file = path.display().to_string();
        match std::fs::read(path) {
            Ok(bytes) => Plan::from_bytes(&file, &bytes),
            Err(source) => Err(PlanError::Unreadable { file, source }),
        }
    }
}

/// Returns the line of a field such as `faults[3].at_ns`, or of its nearest enclosing field.
fn line_of(json: &str, field: &str) -> usize {
    let mut value = json;
    for step in field.split(['.', '[', ']']).filter(|step| !step.is_empty()) {
        value = member(value, step).map_or(value, RawValue::get);
    }
    let offset = value.as_ptr() as usize - json.as_ptr() as usize;
    json[..offset].matches('\n').count() + 1
}

fn member<'a>(json: &'a str, step: &str) -> Option<&'a RawValue> {
    match step.parse::<usize>() {
        Ok(index) => serde_json::from_str::<Vec<_>>(json)
            .ok()?
            .get(index)
            .copied(),
        Err(_) => serde_json::from_str::<BTreeMap<String, _>>(json)
            .ok()?
            .remove(step),
    }
}
