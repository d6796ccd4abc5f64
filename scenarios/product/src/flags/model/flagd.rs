//! Evaluates flagd's format: JSONLogic with flagd's operators.

use super::{
    hash::{UNLEASH_VARIANT_SEED, growthbook, murmur3},
    values::{Version, is_same, items, lookup, members, satisfies, text},
};
use serde_json::{Value, json};

/// Stands for the nodes' time. Rules compare it only with times that are decades away.
const NOW: u64 = 2_000_000_000;

/// The implementation that evaluates the rules.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// A comparison with a missing attribute is false.
    Server,
    /// flagd's own evaluators compare a missing attribute as zero.
    Library,
}

#[derive(Clone, Copy)]
struct Evaluator<'a> {
    file: &'a Value,
    key: &'a str,
    context: &'a Value,
    dialect: Dialect,
}

/// Returns the `value`, `variant` and `reason` of a flag of the file.
pub(crate) fn evaluate(file: &Value, key: &str, context: &Value, dialect: Dialect) -> Value {
    let flag = &file["flags"][key];
    let no_value = |reason| json!({"value": null, "variant": null, "reason": reason});
    if flag["state"] == "DISABLED" {
        return no_value("DISABLED");
    }

    let evaluator = Evaluator {
        file,
        key,
        context,
        dialect,
    };
    let (variant, reason) = match evaluator.rule(&flag["targeting"], context) {
        Value::Null if flag["defaultVariant"].is_null() => return no_value("DEFAULT"),
        Value::Null if flag["targeting"].is_null() => (text(&flag["defaultVariant"]), "STATIC"),
        Value::Null => (text(&flag["defaultVariant"]), "DEFAULT"),
        chosen => (text(&chosen), "TARGETING_MATCH"),
    };
    match flag["variants"].get(&variant) {
        Some(value) => json!({"value": value, "variant": variant, "reason": reason}),
        None => no_value("ERROR"),
    }
}

fn is_truthy(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(value) => *value,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(_) => true,
    }
}

fn number(value: &Value) -> Option<f64> {
    match value {
        Value::Bool(value) => Some(if *value { 1.0 } else { 0.0 }),
        Value::String(text) => text.parse().ok(),
        other => other.as_f64(),
    }
}

impl Evaluator<'_> {
    fn rule(self, rule: &Value, data: &Value) -> Value {
        if let Value::Array(rules) = rule {
            return rules.iter().map(|rule| self.rule(rule, data)).collect();
        }
        let Some((operator, operand)) = members(rule).next() else {
            return rule.clone();
        };
        let rules = operand
            .as_array()
            .map_or(std::slice::from_ref(operand), Vec::as_slice);

        match operator.as_str() {
            "$ref" => self.rule(&self.file["$evaluators"][text(operand)], data),
            "variant_of" => {
                evaluate(self.file, &text(operand), self.context, self.dialect)["variant"].take()
            }
            "fractional" => self.fractional(rules, data).unwrap_or_default(),
            "map" | "filter" | "all" | "some" | "none" | "reduce" => {
                self.iterate(operator, rules, data)
            }
            "==" | "!=" | "===" | "!==" | "<" | "<=" | ">" | ">=" => {
                let compare = |pair| self.compare(operator, pair, data);
                rules.windows(2).all(compare).into()
            }
            _ => {
                let values = Vec::from_iter(rules.iter().map(|rule| self.rule(rule, data)));
                self.operation(operator, &values, data)
            }
        }
    }

    /// Applies an operator to evaluated operands. Rules have no side effects, so none needs to be lazy.
    fn operation(self, operator: &str, values: &[Value], data: &Value) -> Value {
        let missing = |names: &[Value]| -> Vec<Value> {
            let is_missing = |name: &&Value| {
                let value = lookup(data, &text(name));
                value.is_null() || value == ""
            };
            names.iter().filter(is_missing).cloned().collect()
        };
        match (operator, values) {
            ("var", [name]) if name == "$flagd.flagKey" => self.key.into(),
            ("var", [name]) if name == "$flagd.timestamp" => NOW.into(),
            ("var", [name, default @ ..]) => match lookup(data, &text(name)) {
                Value::Null => default.first().cloned().unwrap_or_default(),
                value => value.clone(),
            },
            ("if" | "?:", _) => {
                let mut branches = values.chunks(2);
                let taken = branches.find(|branch| branch.len() == 1 || is_truthy(&branch[0]));
                taken.and_then(<[Value]>::last).cloned().unwrap_or_default()
            }
            ("and", [.., last]) => {
                let falsy = values.iter().find(|value| !is_truthy(value));
                falsy.unwrap_or(last).clone()
            }
            ("or", [.., last]) => {
                let truthy = values.iter().find(|value| is_truthy(value));
                truthy.unwrap_or(last).clone()
            }
            ("!", [value]) => (!is_truthy(value)).into(),
            ("!!", [value]) => is_truthy(value).into(),
            ("in", [Value::String(part), Value::String(string)]) => string.contains(part).into(),
            ("in", [item, list]) => items(list).iter().any(|other| is_same(item, other)).into(),
            ("starts_with", [Value::String(string), part]) => {
                string.starts_with(&text(part)).into()
            }
            ("ends_with", [Value::String(string), part]) => string.ends_with(&text(part)).into(),
            ("starts_with" | "ends_with", _) => Value::Null,
            ("sem_ver", [left, operator, right]) => semver(left, &text(operator), right).into(),
            ("cat", _) => String::from_iter(values.iter().map(text)).into(),
            ("substr", [string, bounds @ ..]) => substring(&text(string), bounds).into(),
            ("merge", _) => {
                let flatten = |value: &Value| match value {
                    Value::Array(items) => items.clone(),
                    other => vec![other.clone()],
                };
                values.iter().flat_map(flatten).collect()
            }
            ("missing", names) => missing(names).into(),
            ("missing_some", [needed, Value::Array(names)]) => {
                let absent = missing(names);
                let present = (names.len() - absent.len()) as u64;
                if Some(present) >= needed.as_u64() {
                    json!([])
                } else {
                    absent.into()
                }
            }
            _ => arithmetic(operator, values).into(),
        }
    }

    fn compare(self, operator: &str, pair: &[Value], data: &Value) -> bool {
        let left = self.rule(&pair[0], data);
        let right = self.rule(&pair[1], data);
        let numeric = |rule: &Value, value: &Value| {
            let is_zero = self.dialect == Dialect::Library && rule.get("var").is_some();
            number(value).or((is_zero && value.is_null()).then_some(0.0))
        };
        let order = match (left.as_str(), right.as_str()) {
            (Some(left), Some(right)) => Some(left.cmp(right)),
            _ => numeric(&pair[0], &left)
                .zip(numeric(&pair[1], &right))
                .and_then(|(left, right)| left.partial_cmp(&right)),
        };

        match operator {
            "===" => is_same(&left, &right),
            "!==" => !is_same(&left, &right),
            "==" => satisfies(order, "="),
            "!=" => !satisfies(order, "="),
            _ => satisfies(order, operator),
        }
    }

    fn iterate(self, operator: &str, rules: &[Value], data: &Value) -> Value {
        let list = self.rule(&rules[0], data);
        let list = items(&list);
        let matches = |item: &Value| is_truthy(&self.rule(&rules[1], item));
        match operator {
            "map" => list.iter().map(|item| self.rule(&rules[1], item)).collect(),
            "filter" => list.iter().filter(|item| matches(item)).cloned().collect(),
            "all" => (!list.is_empty() && list.iter().all(matches)).into(),
            "some" => list.iter().any(matches).into(),
            "none" => (!list.iter().any(matches)).into(),
            _ => list.iter().fold(rules[2].clone(), |accumulator, current| {
                let data = json!({"accumulator": accumulator, "current": current});
                self.rule(&rules[1], &data)
            }),
        }
    }

    fn fractional(self, rules: &[Value], data: &Value) -> Option<Value> {
        let is_keyed = !rules[0].is_array();
        let parts = &rules[usize::from(is_keyed)..];
        let unit = if is_keyed {
            self.rule(&rules[0], data)
        } else {
            self.context["targetingKey"].clone()
        };
        let weight = |part: &Value| {
            let weight = part.get(1).map_or(json!(1), |rule| self.rule(rule, data));
            Some(weight.as_f64()?.max(0.0) as u64)
        };
        let weights: Vec<u64> = parts.iter().map(weight).collect::<Option<_>>()?;
        let total: u64 = weights.iter().sum();

        let unit = unit.as_str().filter(|unit| !unit.is_empty())?;
        let key = self.key;
        let is_boolean =
            members(&self.file["flags"][key]["variants"]).all(|(_, value)| value.is_boolean());
        let mut bucket = match self.file["$bucketing"].as_str() {
            Some("unleash") => {
                let seed = if is_boolean { 0 } else { UNLEASH_VARIANT_SEED };
                u64::from(murmur3(&format!("{key}:{unit}"), seed)).checked_rem(total)?
            }
            Some("growthbook") => u64::from(growthbook(key, unit, 2)) * total / 10_000,
            _ if is_keyed => (u64::from(murmur3(unit, 0)) * total) >> 32,
            _ => (u64::from(murmur3(&format!("{key}{unit}"), 0)) * total) >> 32,
        };

        for (part, weight) in parts.iter().zip(weights) {
            if bucket < weight {
                return Some(part[0].clone());
            }
            bucket -= weight;
        }
        None
    }
}

fn semver(left: &Value, operator: &str, right: &Value) -> Option<bool> {
    let left = Version::parse(left.as_str()?)?;
    let right = Version::parse(right.as_str()?)?;
    Some(match operator {
        "^" => left.numbers[0] == right.numbers[0],
        "~" => left.numbers[..2] == right.numbers[..2],
        _ => satisfies(Some(left.cmp(&right)), operator),
    })
}

/// A negative start counts from the end, and a negative length leaves out the last characters.
fn substring(string: &str, bounds: &[Value]) -> String {
    let resolve = |bound: i64, length: usize| {
        let distance = (bound.unsigned_abs() as usize).min(length);
        if bound < 0 {
            length - distance
        } else {
            distance
        }
    };
    let mut letters: Vec<char> = string.chars().collect();
    letters.drain(..resolve(bounds[0].as_i64().unwrap_or(0), letters.len()));
    if let Some(length) = bounds.get(1).and_then(Value::as_i64) {
        letters.truncate(resolve(length, letters.len()));
    }
    letters.into_iter().collect()
}

fn arithmetic(operator: &str, values: &[Value]) -> Option<f64> {
    let numbers: Vec<f64> = values.iter().map(number).collect::<Option<_>>()?;
    let result = match (operator, numbers.as_slice()) {
        ("+", _) => numbers.iter().sum(),
        ("*", _) => numbers.iter().product(),
        ("-", [value]) => -value,
        ("-", [left, right]) => left - right,
        ("/", [left, right]) => left / right,
        ("%", [left, right]) => left % right,
        ("min", _) => numbers.iter().copied().fold(f64::INFINITY, f64::min),
        ("max", _) => numbers.iter().copied().fold(f64::NEG_INFINITY, f64::max),
        _ => panic!("unknown operator `{operator}`"),
    };
    result.is_finite().then_some(result)
}
