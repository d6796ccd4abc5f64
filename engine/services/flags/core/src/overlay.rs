//! The rules that experiments lay over a flag's own rules, as JSON.
//!
//! An overlay is `{"if": [condition, choice, rules below]}`. That of a shipped variant names its experiment in its
//! condition, so the flag file alone says what was shipped.

use serde_json::{Value, json};

pub use crate::eligibility::eligibility;

/// The beginning of the first operand of a shipped variant's condition. A non-empty string is true.
const MARKER: &str = "shipped by experiment ";

/// The overlay of a shipped variant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shipped<'a> {
    /// The experiment.
    pub experiment: &'a str,
    /// The variant.
    pub variant: &'a str,
    /// The rules below the overlay, or `{}`.
    pub below: Value,
}

impl<'a> Shipped<'a> {
    /// Returns the condition of the overlay that an experiment leaves for the users who meet all `conditions`.
    pub fn condition(experiment: &str, conditions: impl IntoIterator<Item = Value>) -> Value {
        let marker = json!(format!("{MARKER}{experiment}"));
        let conditions = conditions
            .into_iter()
            .filter(|condition| *condition != true);
        json!({"and": std::iter::once(marker).chain(conditions).collect::<Value>()})
    }

    /// Returns false if a flag file certainly has no such overlay.
    pub fn may_be_in(definition: &str) -> bool {
        definition.contains(MARKER)
    }

    /// Recognises the overlay at the top of a flag's rules.
    pub fn of(rules: &'a Value) -> Option<Shipped<'a>> {
        let [condition, variant, below] = rules["if"].as_array()?.as_slice() else {
            return None;
        };
        Some(Shipped {
            experiment: condition["and"][0].as_str()?.strip_prefix(MARKER)?,
            variant: variant.as_str()?,
            below: if below.is_null() {
                json!({})
            } else {
                below.clone()
            },
        })
    }
}

/// Returns a flag's rules, followed by what remains as each shipped variant is removed. The last are the flag's own.
pub fn layers(rules: &Value) -> impl Iterator<Item = Value> + use<> {
    std::iter::successors(Some(rules.clone()), |rules| Some(Shipped::of(rules)?.below))
}
