//! Writes flags for GrowthBook's client libraries.

use crate::{
    Flag, FlagSet,
    bucket::Algorithm,
    cases::{Condition, Shares, Test, Then, cases},
    logic::Side,
    unsupported::Unsupported,
    value::{Val, is_wide},
    version::Range,
};
use serde_json::{Map, Value, json};

/// Matches valid versions. These libraries would also compare other strings as versions.
const VERSION: &str = "^v?[0-9]+\\.[0-9]+\\.[0-9]+([-+][0-9A-Za-z.+-]+)?$";

/// Converts a flag to an equivalent feature.
///
/// # Errors
/// Returns the reason if these libraries cannot evaluate the flag.
pub(crate) fn feature(set: &FlagSet, flag: &Flag) -> Result<Value, Unsupported> {
    let value = |name: Option<&str>| {
        let name = name.or(flag.default.as_deref());
        name.and_then(|name| flag.variant(name))
            .map(|(_, value)| value)
    };
    let mut rules = Vec::new();
    // The Python library ignores a rule that forces null, so later rules exclude these users explicitly.
    let mut off: Vec<Value> = Vec::new();
    for case in cases(set, flag)? {
        let guard = condition(&case.when);
        let others = off.iter().map(|off| json!({ "$not": off }));
        let condition = if off.is_empty() {
            guard.clone()
        } else {
            json!({"$and": others.chain([guard.clone()]).collect::<Value>()})
        };
        match case.then {
            Then::Variant(name) => match value(name) {
                Some(value) => rules.push(json!({"condition": condition, "force": value})),
                None => off.push(guard),
            },
            Then::Split(_) if set.algorithm != Algorithm::GrowthBook => {
                return Err(Unsupported::Bucketing("growthbook"));
            }
            Then::Split(Shares { by, parts, total }) => {
                let fraction = |bucket: u32| f64::from(bucket) / f64::from(total);
                let mut end = 0;
                for (name, weight) in parts {
                    let start = end;
                    end += weight;
                    rules.push(json!({
                        "condition": condition,
                        "force": value(Some(name)),
                        "range": [fraction(start), fraction(end)],
                        "seed": flag.key,
                        "hashAttribute": renamed(by),
                        "hashVersion": 2,
                    }));
                }
            }
        }
    }
    Ok(json!({"defaultValue": value(None), "rules": rules}))
}

/// Returns GrowthBook's name for an attribute.
fn renamed(attribute: &str) -> &str {
    match attribute {
        "targetingKey" => "id",
        other => other,
    }
}

fn condition(condition: &Condition<'_>) -> Value {
    let list = |all: &[Condition<'_>]| all.iter().map(self::condition).collect::<Value>();
    match condition {
        Condition::All(all) => match all.as_slice() {
            [] => json!({}),
            [only] => self::condition(only),
            all => json!({"$and": list(all)}),
        },
        // An empty list would match all users.
        Condition::Any(any) if any.is_empty() => json!({"$not": {}}),
        Condition::Any(any) => json!({"$or": list(any)}),
        Condition::Not(inner) => json!({"$not": self::condition(inner)}),
        Condition::Test(name, test) => {
            let name = renamed(name);
            let is = |test: Value| Value::Object(Map::from_iter([(name.to_owned(), test)]));
            let matches = |regex: String| is(json!({"$type": "string", "$regex": regex}));
            match test {
                Test::In(values) => {
                    let digits = values
                        .iter()
                        .filter(|value| is_wide(value))
                        .map(|value| json!(value.to_string()));
                    let all: Value = values
                        .iter()
                        .map(|value| (*value).clone())
                        .chain(digits)
                        .collect();
                    is(json!({"$in": all}))
                }
                // Also match the number as a string.
                Test::Number(Range::Same, number) => {
                    is(json!({"$in": [number, Val::Number(*number).into_text()]}))
                }
                Test::Number(range, number) => {
                    is(json!({"$exists": true, format!("${}", operator(*range)): number}))
                }
                Test::Version(range, version) => {
                    let operator = format!("$v{}", operator(*range));
                    is(json!({"$regex": VERSION, operator: version.to_string()}))
                }
                Test::Affix(Side::Start, text) => matches(format!("^{}", regex_lite::escape(text))),
                Test::Affix(Side::End, text) => matches(format!("{}$", regex_lite::escape(text))),
                Test::Contains(text) => json!({"$or": [
                    matches(regex_lite::escape(text)),
                    is(json!({"$elemMatch": {"$eq": text}})),
                ]}),
            }
        }
    }
}

fn operator(range: Range) -> &'static str {
    match range {
        Range::Same => "eq",
        Range::Below => "lt",
        Range::UpTo => "lte",
        Range::Above => "gt",
        Range::From => "gte",
        Range::Other | Range::Major | Range::Minor => {
            unreachable!("cases never contain these ranges")
        }
    }
}
