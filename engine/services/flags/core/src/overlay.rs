//! The rules that experiments lay over a flag's own rules, as JSON.
//!
//! An overlay is `{"if": [condition, choice, rules below]}`. That of a shipped variant names its experiment in its
//! condition, so the flag file alone says what was shipped.

use serde_json::{Value, json};

/// The beginning of the first operand of a shipped variant's condition. A non-empty string is true.
const MARKER: &str = "shipped by experiment ";

/// The overlay of a shipped variant.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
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

/// Returns the condition under which a flag's own rules leave a user to an experiment, or `true` if they always do.
///
/// If the rules have percentage splits, these are the users who reach one. Otherwise they are those whom no condition names.
pub fn eligibility(rules: &Value) -> Value {
    let own = layers(rules).last().expect("there is a first layer");
    if has_split(&own) {
        reaching_split(&own)
    } else {
        unnamed(&own)
    }
}

fn branches(rules: &Value) -> Option<&[Value]> {
    Some(rules.get("if").or(rules.get("?:"))?.as_array()?)
}

/// Returns whether the operand of an `if` at this position is a result, and not a condition.
fn is_result(position: usize, operands: &[Value]) -> bool {
    position % 2 == 1 || position + 1 == operands.len()
}

fn has_split(rules: &Value) -> bool {
    let Some(operands) = branches(rules) else {
        return rules.get("fractional").is_some();
    };
    (0..operands.len())
        .any(|position| is_result(position, operands) && has_split(&operands[position]))
}

/// Returns the `if` with each of its results replaced. A missing last result is replaced as null.
fn with_results(operands: &[Value], replace: impl Fn(usize, &Value) -> Value) -> Value {
    let mut operands = operands.to_vec();
    if operands.len().is_multiple_of(2) {
        operands.push(Value::Null);
    }
    for position in 0..operands.len() {
        if is_result(position, &operands) {
            operands[position] = replace(position, &operands[position]);
        }
    }
    json!({"if": operands})
}

fn reaching_split(rules: &Value) -> Value {
    match branches(rules) {
        Some(operands) => with_results(operands, |_, result| reaching_split(result)),
        None => has_split(rules).into(),
    }
}

fn unnamed(rules: &Value) -> Value {
    let Some(operands @ [_, _, ..]) = branches(rules) else {
        return true.into();
    };
    // A condition such as `country != "XX"` names the users for whom it is false.
    let otherwise = operands.len() / 2 * 2;
    let open = otherwise - usize::from(is_negation(&operands[otherwise - 2]));
    with_results(operands, |position, result| {
        if position == open {
            unnamed(result)
        } else {
            false.into()
        }
    })
}

fn is_negation(condition: &Value) -> bool {
    match condition["and"].as_array() {
        Some(all) => all.iter().all(is_negation),
        None => ["!", "!=", "!=="]
            .iter()
            .any(|operator| condition.get(operator).is_some()),
    }
}
