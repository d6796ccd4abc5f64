//! Compares responses with the model's predictions.

use super::model::{
    Predicted, Rejection,
    amounts::{SCALE, fixed},
    items,
};
use holdfast_api::Problem;
use serde_json::Value;

/// A violated property, and a description of the violation.
pub struct Violation(pub &'static str, pub String);

pub type Check<T = ()> = Result<T, Violation>;

pub fn ensure(condition: bool, property: &'static str, message: impl FnOnce() -> String) -> Check {
    if condition {
        Ok(())
    } else {
        Err(Violation(property, message()))
    }
}

/// Returns the path of the first difference, and a description of it.
fn difference(expected: &Value, actual: &Value) -> Option<(String, String)> {
    match expected {
        Value::Object(fields) => fields.iter().find_map(|(name, expected)| {
            let (path, message) = difference(expected, &actual[name])?;
            Some((format!(".{name}{path}"), message))
        }),
        Value::Array(expected) if expected.len() == items(actual).len() => {
            expected.iter().enumerate().find_map(|(index, expected)| {
                let (path, message) = difference(expected, &actual[index])?;
                Some((format!("[{index}]{path}"), message))
            })
        }
        _ if expected == actual => None,
        Value::String(_)
            if fixed(expected, SCALE)
                .is_some_and(|number| fixed(actual, SCALE) == Some(number)) =>
        {
            None
        }
        _ => Some((String::new(), format!("expected {expected}, got {actual}"))),
    }
}

/// Checks the fields that `expected` has. A missing field counts as null or as an empty array, and decimal strings are
/// compared by value.
pub fn compare(property: &'static str, subject: &str, expected: &Value, actual: &Value) -> Check {
    match difference(expected, actual) {
        Some((path, message)) => Err(Violation(
            property,
            format!("{subject} at `{path}`: {message}"),
        )),
        None => Ok(()),
    }
}

/// Checks that the service and the model agree on whether a request is rejected. Returns both results if it is not.
pub fn agree<T>(
    subject: &str,
    predicted: Predicted<T>,
    response: Result<Value, Problem>,
) -> Check<Option<(T, Value)>> {
    let message = match (predicted, response) {
        (Ok(result), Ok(body)) => return Ok(Some((result, body))),
        (Err(Rejection(kind, _)), Err(problem)) if kind == problem.kind => return Ok(None),
        (Ok(_), Err(problem)) => format!(
            "expected success, got {} ({})",
            problem.kind.slug(),
            problem.detail
        ),
        (Err(Rejection(kind, reason)), Ok(_)) => {
            format!("expected {} ({reason}), got success", kind.slug())
        }
        (Err(Rejection(kind, reason)), Err(problem)) => {
            format!(
                "expected {} ({reason}), got {} ({})",
                kind.slug(),
                problem.kind.slug(),
                problem.detail
            )
        }
    };
    Err(Violation("rejection", format!("{subject}: {message}")))
}
