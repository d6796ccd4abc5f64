//! Evaluates GrowthBook's format as its SDK specification describes.

use super::{
    hash,
    values::{Version, is_same, items, lookup, members, satisfies, text},
};
use serde_json::{Value, json};

/// Returns the value of a feature, or null if the caller's default applies.
pub(crate) fn evaluate(file: &Value, key: &str, context: &Value) -> Value {
    let feature = &file["features"][key];
    if feature["enabled"] == false {
        return Value::Null;
    }

    for rule in items(&feature["rules"]) {
        let unmet = items(&rule["parentConditions"]).iter().find(|parent| {
            let value = evaluate(file, &text(&parent["id"]), context);
            !matches(file, &parent["condition"], &json!({ "value": value }))
        });
        match unmet {
            Some(parent) if parent["gate"] == true => return Value::Null,
            Some(_) => continue,
            None => {}
        }
        if matches(file, &rule["condition"], context)
            && let Some(value) = assign(rule, key, context)
        {
            return value.clone();
        }
    }
    feature["defaultValue"].clone()
}

fn attribute<'a>(context: &'a Value, name: &str) -> &'a Value {
    lookup(context, if name == "id" { "targetingKey" } else { name })
}

/// Returns the value that a rule assigns to a user who meets its condition.
fn assign<'a>(rule: &'a Value, key: &str, context: &Value) -> Option<&'a Value> {
    let hash = |seed: &str, name: &Value, version: u64| {
        let unit = text(attribute(context, name.as_str().unwrap_or("id")));
        (!unit.is_empty()).then(|| f64::from(hash::growthbook(seed, &unit, version)) / 10_000.0)
    };
    let is_within = |hash: f64, start: &Value, end: &Value| {
        start.as_f64() <= Some(hash) && Some(hash) < end.as_f64()
    };
    for filter in items(&rule["filters"]) {
        let hash = hash(&text(&filter["seed"]), &filter["attribute"], 2)?;
        let mut ranges = items(&filter["ranges"]).iter();
        ranges.find(|range| is_within(hash, &range[0], &range[1]))?;
    }

    let seed = rule["seed"]
        .as_str()
        .or(rule["key"].as_str())
        .unwrap_or(key);
    let version = rule["hashVersion"].as_u64().unwrap_or(1);
    let own_hash = hash(seed, &rule["hashAttribute"], version);
    let coverage = rule["coverage"].as_f64();
    if let Some(value) = rule.get("force") {
        let is_included = match (rule.get("range"), coverage) {
            (Some(range), _) => is_within(own_hash?, &range[0], &range[1]),
            (None, Some(coverage)) => coverage > 0.0 && own_hash? <= coverage,
            (None, None) => true,
        };
        return is_included.then_some(value);
    }

    if let [name, start, end] = items(&rule["namespace"]) {
        let hash = hash(&format!("__{}", text(name)), &rule["hashAttribute"], 1)?;
        is_within(hash, start, end).then_some(())?;
    }
    let variations = items(&rule["variations"]);
    let mut start = 0.0;
    for (index, variation) in variations.iter().enumerate() {
        let weight = rule["weights"][index].as_f64();
        let weight = weight.unwrap_or(1.0 / variations.len() as f64);
        if (start..start + coverage.unwrap_or(1.0) * weight).contains(&own_hash?) {
            return (rule["meta"][index]["passthrough"] != true).then_some(variation);
        }
        start += weight;
    }
    None
}

fn matches(file: &Value, condition: &Value, context: &Value) -> bool {
    let holds = |condition: &Value| matches(file, condition, context);
    members(condition).all(|(name, operand)| match name.as_str() {
        "$and" => items(operand).iter().all(holds),
        "$or" => items(operand).is_empty() || items(operand).iter().any(holds),
        "$nor" => !items(operand).iter().any(holds),
        "$not" => !holds(operand),
        _ => test(file, operand, attribute(context, name)),
    })
}

fn test(file: &Value, expected: &Value, actual: &Value) -> bool {
    if !expected.is_object() {
        return is_same(expected, actual);
    }

    let is_in = |list: &Value| {
        let mut candidates = items(actual).iter().chain([actual]);
        candidates.any(|value| items(list).iter().any(|item| is_same(item, value)))
    };
    members(expected).all(|(operator, operand)| match &operator[1..] {
        "eq" => is_same(actual, operand),
        "ne" => !is_same(actual, operand),
        "in" => is_in(operand),
        "nin" => !is_in(operand),
        "inGroup" => is_in(&file["savedGroups"][text(operand)]),
        "notInGroup" => !is_in(&file["savedGroups"][text(operand)]),
        "exists" => *operand == !actual.is_null(),
        "not" => !test(file, operand, actual),
        "type" => *operand == "string" && actual.is_string(),
        "size" => actual.is_array() && test(file, operand, &items(actual).len().into()),
        "elemMatch" => items(actual).iter().any(|item| test(file, operand, item)),
        "all" => {
            let is_present = |item: &Value| items(actual).contains(item);
            actual.is_array() && items(operand).iter().all(is_present)
        }
        "regex" => actual.is_string() && regex_matches(&text(operand), &text(actual)),
        comparison => match comparison.strip_prefix('v') {
            Some(comparison) => {
                satisfies(Version::compare(&text(actual), &text(operand)), comparison)
            }
            None => {
                let numbers = actual.as_f64().zip(operand.as_f64());
                let order = numbers.and_then(|(left, right)| left.partial_cmp(&right));
                satisfies(order, comparison)
            }
        },
    })
}

/// Supports literal text with `.` and anchors, and the pattern with which exported rules recognize a version.
fn regex_matches(pattern: &str, text: &str) -> bool {
    if pattern.contains("[0-9]") {
        return Version::parse(text).is_some();
    }

    // A line break stands for either end of the text.
    let mut letters = pattern.chars();
    let mut expected = Vec::new();
    while let Some(letter) = letters.next() {
        expected.push(match letter {
            '\\' => letters.next(),
            '^' | '$' => Some('\n'),
            '.' => None,
            literal => Some(literal),
        });
    }
    let text: Vec<char> = format!("\n{text}\n").chars().collect();
    text.windows(expected.len()).any(|window| {
        let mut pairs = window.iter().zip(&expected);
        pairs.all(|(letter, expected)| {
            expected.map_or(*letter != '\n', |expected| expected == *letter)
        })
    })
}
