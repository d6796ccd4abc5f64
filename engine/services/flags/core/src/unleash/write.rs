//! Writes flags for Unleash's client libraries.

use crate::{
    Flag, FlagSet, Kind,
    bucket::Algorithm,
    cases::{Case, Condition, Shares, Test, Then, cases},
    logic::Side,
    unsupported::Unsupported,
    value::Val,
    version::Range,
};
use serde_json::{Value, json};

/// Maximum number of strategies per feature.
const MAX_STRATEGIES: usize = 200;

/// Constraints that must all match.
type Row = Vec<Value>;

/// Converts a flag to a feature. A boolean flag maps to the feature's state; other flags map to variants with payloads.
///
/// # Errors
/// Returns the reason if these libraries cannot evaluate the flag.
pub(crate) fn feature(set: &FlagSet, flag: &Flag) -> Result<Value, Unsupported> {
    let is_boolean = flag
        .variants()
        .all(|(_, value)| Kind::of(value) == Some(Kind::Boolean));
    let mut strategies = Vec::new();
    // The first matching strategy wins, but none can turn a feature off, so later ones exclude these cases.
    let mut off = Vec::new();
    let default = flag.default.as_deref();
    for Case { when, then } in cases(set, flag)? {
        let rows = |when| {
            let others = off.iter().cloned().map(|off| Condition::Not(Box::new(off)));
            rows(&Condition::All(others.chain([when]).collect()), Sign::Plain)
        };
        let (name, parameters, variants) = match then {
            Then::Variant(name) => {
                let found = name.or(default).and_then(|name| flag.variant(name));
                let Some((name, value)) = found.filter(|(_, value)| **value != false) else {
                    off.push(when);
                    continue;
                };
                let variants = if is_boolean {
                    json!([])
                } else {
                    json!([variant(name, value, 1_000, "default")])
                };
                ("default", json!({}), variants)
            }
            Then::Split(_) if set.algorithm != Algorithm::Unleash => {
                return Err(Unsupported::Bucketing("unleash"));
            }
            Then::Split(shares) => {
                let by = renamed(shares.by)?;
                let (percent, variants) = if is_boolean {
                    (percent(flag, &shares)?, json!([]))
                } else {
                    let parts = shares.parts.iter().map(|(name, weight)| {
                        let (name, value) =
                            flag.variant(name).ok_or(Unsupported::UnknownVariant)?;
                        Ok(variant(name, value, *weight, by))
                    });
                    (100, parts.collect::<Result<Value, Unsupported>>()?)
                };
                let parameters =
                    json!({"rollout": percent.to_string(), "stickiness": by, "groupId": flag.key});
                ("flexibleRollout", parameters, variants)
            }
        };
        for constraints in rows(when)? {
            strategies.push(json!({
                "name": name,
                "parameters": parameters,
                "constraints": constraints,
                "variants": variants,
            }));
        }
        if strategies.len() > MAX_STRATEGIES {
            return Err(Unsupported::TooManyStrategies {
                limit: MAX_STRATEGIES,
            });
        }
    }
    Ok(json!({
        "name": flag.key,
        "type": "release",
        // Without strategies, a feature would be on for all users.
        "enabled": !strategies.is_empty(),
        "strategies": strategies,
        "variants": [],
    }))
}

/// Returns the payload in which a variant carries a value.
pub(crate) fn payload(value: &Value) -> Value {
    let (kind, value) = match value {
        Value::String(text) => ("string", text.clone()),
        Value::Number(number) => ("number", number.to_string()),
        other => ("json", other.to_string()),
    };
    json!({"type": kind, "value": value})
}

fn variant(name: &str, value: &Value, weight: u32, stickiness: &str) -> Value {
    json!({"name": name, "weight": weight, "stickiness": stickiness, "payload": payload(value)})
}

/// Returns the percentage of users who get true.
fn percent(flag: &Flag, shares: &Shares<'_>) -> Result<u32, Unsupported> {
    let value = |name: &str| flag.variant(name).is_some_and(|(_, value)| *value == true);
    let is_first = shares
        .parts
        .iter()
        .map(|(name, _)| value(name))
        .is_sorted_by(|left, other| left >= other);
    if shares.total != 100 {
        return Err(Unsupported::WeightTotal);
    }
    if !is_first {
        return Err(Unsupported::TrueNotFirst);
    }
    if flag.default.as_deref().is_some_and(value) {
        return Err(Unsupported::DefaultsToTrue);
    }
    let on = shares.parts.iter().filter(|(name, _)| value(name));
    Ok(on.map(|(_, weight)| weight).sum())
}

/// Returns Unleash's name for an attribute.
fn renamed(attribute: &str) -> Result<&str, Unsupported> {
    match attribute {
        "targetingKey" => Ok("userId"),
        nested if nested.contains('.') => Err(Unsupported::NestedAttribute(nested.to_owned())),
        other => Ok(other),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Sign {
    Plain,
    Negated,
}

/// Converts a condition to disjunctive normal form: one row of constraints per strategy.
fn rows(condition: &Condition<'_>, sign: Sign) -> Result<Vec<Row>, Unsupported> {
    match (condition, sign) {
        (Condition::Not(inner), Sign::Plain) => rows(inner, Sign::Negated),
        (Condition::Not(inner), Sign::Negated) => rows(inner, Sign::Plain),
        (Condition::All(parts), Sign::Plain) | (Condition::Any(parts), Sign::Negated) => {
            let mut all = vec![Row::new()];
            for part in parts {
                let part = rows(part, sign)?;
                let pairs = all
                    .iter()
                    .flat_map(|row| part.iter().map(move |more| (row, more)));
                all = pairs
                    .take(MAX_STRATEGIES + 1)
                    .map(|(row, more)| [row.as_slice(), more].concat())
                    .collect();
                if all.len() > MAX_STRATEGIES {
                    return Err(Unsupported::TooManyStrategies {
                        limit: MAX_STRATEGIES,
                    });
                }
            }
            Ok(all)
        }
        (Condition::Any(parts), Sign::Plain) | (Condition::All(parts), Sign::Negated) => {
            let parts = parts.iter().map(|part| rows(part, sign));
            Ok(parts.collect::<Result<Vec<_>, _>>()?.concat())
        }
        (Condition::Test(name, test), _) => Ok(vec![vec![constraint(name, test, sign)?]]),
    }
}

fn constraint(name: &str, test: &Test<'_>, sign: Sign) -> Result<Value, Unsupported> {
    let text = |text: &str| {
        if text.trim() == text && !text.is_empty() {
            Ok(text.to_owned())
        } else {
            Err(Unsupported::Whitespace(text.to_owned()))
        }
    };
    let (operator, values, value) = match test {
        Test::In(operand) => {
            let mut values = Vec::new();
            for value in operand {
                match value {
                    // The spellings used by the Node.js and Python libraries.
                    Value::Bool(true) => values.extend(["true".to_owned(), "True".to_owned()]),
                    Value::Bool(false) => values.extend(["false".to_owned(), "False".to_owned()]),
                    value => values.push(text(&Val::from(*value).into_text())?),
                }
            }
            ("IN".to_owned(), values, None)
        }
        Test::Contains(part) => ("STR_CONTAINS".to_owned(), vec![text(part)?], None),
        Test::Affix(Side::Start, part) => ("STR_STARTS_WITH".to_owned(), vec![text(part)?], None),
        Test::Affix(Side::End, part) => ("STR_ENDS_WITH".to_owned(), vec![text(part)?], None),
        Test::Number(range, number) => {
            let number = Val::Number(*number).into_text().into_owned();
            (
                format!("NUM_{}", operator(*range)),
                Vec::new(),
                Some(number),
            )
        }
        Test::Version(range, version) => {
            let version = version.to_string();
            (
                format!("SEMVER_{}", operator(*range)),
                Vec::new(),
                Some(version),
            )
        }
    };
    let mut constraint = json!({
        "contextName": renamed(name)?,
        "operator": operator,
        "values": values,
        "inverted": sign == Sign::Negated,
        "caseInsensitive": false,
    });
    if let Some(value) = value {
        constraint["value"] = value.into();
    }
    Ok(constraint)
}

fn operator(range: Range) -> &'static str {
    match range {
        Range::Same => "EQ",
        Range::Below => "LT",
        Range::UpTo => "LTE",
        Range::Above => "GT",
        Range::From => "GTE",
        Range::Other | Range::Major | Range::Minor => {
            unreachable!("cases never contain these ranges")
        }
    }
}
