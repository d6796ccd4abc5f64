//! Reads and compares the service's JSON responses.

use holdfast_harness::expect::Checked;
use holdfast_sim::check::Violation;
use serde_json::Value;

/// Checks that `actual` has the fields of `expected`. A field that is expected to be null must be absent.
pub(super) fn expect_fields(
    property: &'static str,
    subject: &str,
    expected: &Value,
    actual: &Value,
) -> Checked {
    match (expected, actual) {
        (Value::Object(fields), _) => fields.iter().try_for_each(|(name, field)| {
            if *field == actual[name] {
                return Ok(());
            }
            expect_fields(property, &format!("{subject}.{name}"), field, &actual[name])
        }),
        (Value::Array(all), Value::Array(others)) if all.len() == others.len() => {
            let mut pairs = all.iter().zip(others).enumerate();
            pairs.try_for_each(|(index, (left, other))| {
                expect_fields(property, &format!("{subject}[{index}]"), left, other)
            })
        }
        _ if expected == actual => Ok(()),
        _ => Err(Violation::new(
            property,
            format!("{subject}: expected {expected}, got {actual}"),
        )),
    }
}

/// Returns a string field, or an empty string.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the items of an array field, or none.
pub(super) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
