use crate::{
    list::ConstantList,
    logic::ITEMS_PER_STEP,
    pattern::{INEXACT, Pattern},
    value::Val,
    version::Range,
};
use serde_json::{Map, Value};
use std::{borrow::Cow, cell::Cell};

/// The saved groups that conditions refer to, and warnings about those conditions.
pub(super) struct Groups {
    groups: Map<String, Value>,
    warnings: Vec<String>,
}

impl Groups {
    pub fn new(groups: Map<String, Value>) -> Groups {
        Groups {
            groups,
            warnings: Vec::new(),
        }
    }

    /// Returns the warnings recorded since the last call.
    pub fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }

    fn warn(&mut self, reason: String) {
        self.warnings
            .push(format!("a condition never matches: {reason}"));
    }

    /// Returns the values of a group. An unknown group is empty.
    fn values(&mut self, id: &Value) -> Option<Vec<Value>> {
        let id = id.as_str()?;
        let found = self.groups.get(id).map(|group| {
            let list = group.as_array().or_else(|| group.get("values")?.as_array());
            list.cloned()
        });
        if found.is_none() {
            self.warnings
                .push(format!("group `{id}` not found; it is treated as empty"));
        }
        if found == Some(None) {
            self.warn(format!(
                "the server supports only list groups, and group `{id}` is not a list"
            ));
        }
        found.unwrap_or_else(|| Some(Vec::new()))
    }
}

/// A user's attributes and the remaining step budget.
#[derive(Clone, Copy)]
pub(super) struct Scope<'c> {
    pub attributes: &'c Value,
    pub steps: &'c Cell<u32>,
}

impl<'c> Scope<'c> {
    /// Deducts `steps` from the budget. Returns false if it is exhausted.
    pub fn spend(self, steps: usize) -> bool {
        let steps = u32::try_from(steps).unwrap_or(u32::MAX);
        self.steps.set(self.steps.get().saturating_sub(steps));
        self.steps.get() > 0
    }

    /// Returns the attribute at a dotted path. `id` falls back to `targetingKey`.
    pub fn get(self, path: &str) -> &'c Value {
        let member = |value: &'c Value, name: &str| match value {
            Value::Array(items) => items.get(name.parse::<usize>().ok()?),
            value => value.get(name),
        };
        let found = path.split('.').try_fold(self.attributes, member);
        let found = found.filter(|value| !value.is_null());
        let other = || {
            (path == "id")
                .then(|| self.attributes.get("targetingKey"))
                .flatten()
        };
        found.or_else(other).unwrap_or(&Value::Null)
    }
}

/// A condition on a user's attributes.
#[derive(Debug)]
pub(super) enum Condition {
    All(Vec<Condition>),
    Any(Vec<Condition>),
    Not(Box<Condition>),
    Attribute(Box<str>, Test),
    Never,
}

/// A condition on one value.
#[derive(Debug)]
pub(super) enum Test {
    All(Vec<Test>),
    Not(Box<Test>),
    /// Loose equality: an equal value, or a string that converts to it.
    Like(Value, Case),
    Same(Value),
    Order(Range, Value),
    Version(Range, String),
    /// With `Case::Folded` the list is in lower case.
    In(ConstantList, Case),
    Exists,
    Size(Box<Test>),
    Element(Box<Test>),
    Member(Box<Condition>),
    /// Each test matches at least one item.
    Each(Vec<Test>),
    Regex(Pattern),
    Type(Box<str>),
    Never,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Case {
    Exact,
    Folded,
}

impl Condition {
    pub fn read(condition: &Value, groups: &mut Groups) -> Condition {
        let Some(members) = condition.as_object() else {
            groups.warn(format!("`{condition}` is not an object"));
            return Condition::Never;
        };
        let mut all = Vec::new();
        for (name, value) in members {
            let mut list = || match value.as_array() {
                Some(list) => list
                    .iter()
                    .map(|item| Condition::read(item, groups))
                    .collect(),
                None => {
                    groups
                        .warnings
                        .push(format!("`{name}` requires a list of conditions"));
                    vec![Condition::Never]
                }
            };
            all.push(match name.as_str() {
                "$or" => Condition::Any(list()),
                "$nor" => Condition::Not(Box::new(Condition::Any(list()))),
                "$and" => Condition::All(list()),
                "$not" => Condition::Not(Box::new(Condition::read(value, groups))),
                "$savedGroup" => Condition::group(value, groups),
                attribute => {
                    Condition::Attribute(attribute.into(), Test::read(value, Case::Exact, groups))
                }
            });
        }
        Condition::All(all)
    }

    fn group(reference: &Value, groups: &mut Groups) -> Condition {
        let id = reference.get("id").unwrap_or(&Value::Null);
        let saved_group = groups.groups.get(id.as_str().unwrap_or_default());
        let key = reference
            .get("attributeKey")
            .or_else(|| saved_group?.get("attributeKey"));
        let key: Option<Box<str>> = key.and_then(Value::as_str).map(Box::from);
        match (key, groups.values(id)) {
            (Some(key), Some(values)) => {
                Condition::Attribute(key, Test::one_of(values, Case::Exact))
            }
            _ => Condition::Never,
        }
    }

    /// Returns whether the condition matches.
    pub fn holds(&self, scope: Scope<'_>) -> bool {
        scope.spend(1)
            && match self {
                Condition::All(all) => all.iter().all(|condition| condition.holds(scope)),
                Condition::Any(any) => {
                    any.is_empty() || any.iter().any(|condition| condition.holds(scope))
                }
                Condition::Not(inner) => !inner.holds(scope),
                Condition::Attribute(name, test) => test.holds(scope.get(name), scope),
                Condition::Never => false,
            }
    }
}

impl Test {
    fn one_of(mut values: Vec<Value>, case: Case) -> Test {
        for value in &mut values {
            if let (Value::String(text), Case::Folded) = (value, case) {
                *text = text.to_lowercase();
            }
        }
        Test::In(ConstantList::new(values), case)
    }

    fn regex(operator: &str, operand: &Value, groups: &mut Groups) -> Option<Test> {
        let pattern = if operator.ends_with('i') {
            Pattern::ignoring_case(operand.as_str()?)?
        } else {
            Pattern::exact(operand.as_str()?)?
        };
        if pattern.is_inexact() {
            groups
                .warnings
                .push(format!("`{operator}: {operand}` {INEXACT}"));
        }
        Some(Test::Regex(pattern))
    }

    fn read(operand: &Value, case: Case, groups: &mut Groups) -> Test {
        let operators = operand.as_object().filter(|members| {
            !members.is_empty() && members.keys().all(|name| name.starts_with('$'))
        });
        let Some(operators) = operators else {
            return Test::Like(operand.clone(), case);
        };
        let tests = operators.iter();
        let mut tests: Vec<Test> = tests
            .map(|(operator, operand)| Test::operator(operator, operand, groups))
            .collect();
        match tests.len() {
            1 => tests.remove(0),
            _ => Test::All(tests),
        }
    }

    fn operator(operator: &str, operand: &Value, groups: &mut Groups) -> Test {
        let not = |test: Test| Test::Not(Box::new(test));
        let version = |range| Test::Version(range, padded(operand));
        let order = |range| Test::Order(range, operand.clone());
        let list = |case| {
            operand
                .as_array()
                .map(|values| Test::one_of(values.clone(), case))
        };
        let mut read_all = |case| {
            let tests = operand.as_array()?.iter();
            Some(Test::Each(
                tests.map(|item| Test::read(item, case, groups)).collect(),
            ))
        };
        let found = match operator {
            "$eq" => Some(Test::Same(operand.clone())),
            "$ne" => Some(not(Test::Same(operand.clone()))),
            "$lt" => Some(order(Range::Below)),
            "$lte" => Some(order(Range::UpTo)),
            "$gt" => Some(order(Range::Above)),
            "$gte" => Some(order(Range::From)),
            "$veq" => Some(version(Range::Same)),
            "$vne" => Some(version(Range::Other)),
            "$vlt" => Some(version(Range::Below)),
            "$vlte" => Some(version(Range::UpTo)),
            "$vgt" => Some(version(Range::Above)),
            "$vgte" => Some(version(Range::From)),
            "$in" => list(Case::Exact),
            "$ini" => list(Case::Folded),
            "$nin" => list(Case::Exact).map(not),
            "$nini" => list(Case::Folded).map(not),
            "$inGroup" => groups
                .values(operand)
                .map(|values| Test::one_of(values, Case::Exact)),
            "$notInGroup" => groups
                .values(operand)
                .map(|values| not(Test::one_of(values, Case::Exact))),
            "$exists" if Val::from(operand).is_true() => Some(Test::Exists),
            "$exists" => Some(not(Test::Exists)),
            "$not" => Some(not(Test::read(operand, Case::Exact, groups))),
            "$size" => Some(Test::Size(Box::new(Test::read(
                operand,
                Case::Exact,
                groups,
            )))),
            "$all" => read_all(Case::Exact),
            "$alli" => read_all(Case::Folded),
            "$elemMatch" => Some(match Test::read(operand, Case::Exact, groups) {
                Test::Like(..) => Test::Member(Box::new(Condition::read(operand, groups))),
                test => Test::Element(Box::new(test)),
            }),
            "$regex" | "$regexi" => Test::regex(operator, operand, groups),
            "$notRegex" | "$notRegexi" => Test::regex(operator, operand, groups).map(not),
            "$type" => operand.as_str().map(|name| Test::Type(name.into())),
            _ => None,
        };
        found.unwrap_or_else(|| {
            groups.warn(format!("the server cannot parse `{operator}: {operand}`"));
            Test::Never
        })
    }

    fn holds(&self, value: &Value, scope: Scope<'_>) -> bool {
        let items = || value.as_array().map_or(&[][..], Vec::as_slice);
        let items_that_are = || items().iter().filter(|item| !item.is_null());
        scope.spend(1)
            && match self {
                Test::All(all) => all.iter().all(|item| item.holds(value, scope)),
                Test::Not(inner) => !inner.holds(value, scope),
                Test::Like(operand, case) => is_like(value, operand, *case),
                Test::Same(operand) => Val::from(value).is_same(&Val::from(operand)),
                Test::Order(range, operand) => {
                    let order = Val::from(value).order(&Val::from(operand));
                    order.is_some_and(|order| range.allows(order))
                }
                Test::Version(range, operand) => match value {
                    Value::String(_) | Value::Number(_) => range.allows(padded(value).cmp(operand)),
                    _ => matches!(range, Range::Other),
                },
                Test::In(values, case) => {
                    let is_in = |item: &Value| match item {
                        Value::String(text) => values.contains(&Val::Text(folded(text, *case))),
                        other => values.contains(&Val::from(other)),
                    };
                    let candidates = value
                        .as_array()
                        .map_or(std::slice::from_ref(value), Vec::as_slice);
                    scope.spend(candidates.len() / ITEMS_PER_STEP) && candidates.iter().any(is_in)
                }
                Test::Exists => !value.is_null(),
                Test::Size(test) => value.is_array() && test.holds(&items().len().into(), scope),
                Test::Element(test) => items_that_are().any(|item| test.holds(item, scope)),
                Test::Member(condition) => items_that_are().any(|item| {
                    condition.holds(Scope {
                        attributes: item,
                        ..scope
                    })
                }),
                Test::Each(tests) => {
                    let is_met = |test: &Test| items().iter().any(|item| test.holds(item, scope));
                    value.is_array() && tests.iter().all(is_met)
                }
                Test::Regex(regex) => value.as_str().is_some_and(|text| regex.is_match(text)),
                Test::Type(name) => *kind(value) == **name,
                Test::Never => false,
            }
    }
}

fn folded(text: &str, case: Case) -> Cow<'_, str> {
    match case {
        Case::Exact => text.into(),
        Case::Folded => text.to_lowercase().into(),
    }
}

fn is_equal(left: &Value, other: &Value, case: Case) -> bool {
    match (left, other) {
        (Value::String(left), Value::String(other)) => folded(left, case) == folded(other, case),
        _ => Val::from(left).is_same(&Val::from(other)),
    }
}

/// Compares a value with a literal that appears in a condition without an operator.
fn is_like(value: &Value, operand: &Value, case: Case) -> bool {
    match operand {
        Value::Bool(operand) => !value.is_null() && Val::from(value).is_true() == *operand,
        Value::Array(_) | Value::Object(_) | Value::Null => value == operand,
        Value::String(_) | Value::Number(_) if value.is_string() && operand.is_string() => {
            is_equal(value, operand, case)
        }
        _ => Val::from(value).is_like(&Val::from(operand)),
    }
}

fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// Formats a version so that string order equals version order: numbers are left-padded with spaces, and a version
/// without a pre-release gets a `~`, which sorts after all letters.
fn padded(version: &Value) -> String {
    let text = match version {
        Value::String(text) if !text.is_empty() => text.clone(),
        Value::Number(_) => Val::from(version).into_text().into_owned(),
        _ => "0".to_owned(),
    };
    let text = text.strip_prefix('v').unwrap_or(&text);
    let text = text.split('+').next().unwrap_or_default();
    let mut parts: Vec<String> = text
        .split(['-', '.'])
        .map(|part| {
            if !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit()) {
                format!("{part:>5}")
            } else {
                part.to_owned()
            }
        })
        .collect();
    if parts.len() == 3 {
        parts.push("~".to_owned());
    }
    parts.join("-")
}
