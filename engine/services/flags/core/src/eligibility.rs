//! Finds the users who reach the rules that an experiment replaces.
//!
//! A flag's targeting is a tree of `if`s. Its leaves are its rules, numbered from 1 in the order of evaluation, and each
//! user reaches exactly one. The same tree with `true` and `false` as leaves is the condition for reaching some of them.

use crate::{FlagSet, overlay::layers, retarget};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{collections::BTreeMap, fmt};

/// The beginning of the operand that records in an overlay which rules it replaces. A non-empty string is true.
const MARKER: &str = "replaces rule ";
/// The maximum length of a condition in a description, in characters.
const MAX_SHOWN: usize = 160;
/// The operators whose result is a boolean or null.
const PREDICATES: [&str; 17] = [
    "==",
    "!=",
    "===",
    "!==",
    "<",
    "<=",
    ">",
    ">=",
    "!",
    "!!",
    "in",
    "all",
    "some",
    "none",
    "starts_with",
    "ends_with",
    "sem_ver",
];

/// The state of a flag that determines which users an experiment may enrol.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Eligibility {
    /// The flag.
    pub flag: String,
    /// The flag's targeting without the rules of experiments, unless the flag does not exist.
    pub own: Option<Value>,
    /// The last overlay of each experiment that runs or ran on the flag.
    pub overlays: BTreeMap<String, Value>,
    /// The flag file, if a condition refers to other parts of it.
    pub file: Option<String>,
}

/// The rules that an experiment replaces.
#[derive(Clone, Debug)]
pub struct Selection {
    /// Their numbers, in ascending order.
    pub numbers: Vec<usize>,
    /// The condition for reaching one of them, or `true` if the flag has no conditions.
    pub condition: Value,
}

/// The reason why no rules can be selected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SelectionError {
    /// No rule was named, and the flag has a choice of them.
    Unnamed,
    /// The flag has no rule with this number.
    Unknown(usize),
    /// This rule may hide further conditions.
    Opaque(usize),
}

impl fmt::Display for SelectionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SelectionError::Unnamed => f.write_str(
                "has conditions: name the rule that the experiment replaces, with `--replaces NUMBER`",
            ),
            SelectionError::Unknown(number) => write!(f, "has no rule {number}"),
            SelectionError::Opaque(number) => write!(
                f,
                "has a shared or computed result in rule {number}, which may exclude users: write it out in the flag \
                 with `if`, variant names and constant weights"
            ),
        }
    }
}

impl std::error::Error for SelectionError {}

/// A leaf of a flag's targeting.
struct Rule {
    /// The conditions that lead to it, besides the failure of all earlier rules.
    conditions: Vec<String>,
    result: Value,
}

impl Selection {
    /// Returns the operand that records the selection in an overlay's condition.
    pub fn marker(&self) -> Value {
        let numbers: Vec<String> = self.numbers.iter().map(usize::to_string).collect();
        format!("{MARKER}{}", numbers.join(",")).into()
    }
}

impl Eligibility {
    /// Selects rules by number. Without numbers, it selects only what gives no user a new variant, or affects all users
    /// alike: the flag's splits if each already serves all `variants`, or else its only rule.
    ///
    /// # Errors
    /// Fails if the numbers are needed and missing, or name a rule that cannot be replaced.
    pub fn select(
        &self,
        numbers: &[usize],
        variants: &[&str],
    ) -> Result<Selection, SelectionError> {
        let base_rules = self.own.as_ref().unwrap_or(&Value::Null);
        let rules = rules(base_rules);
        let mut numbers = match numbers {
            [] => implied(&rules, variants).ok_or(SelectionError::Unnamed)?,
            named => named.to_vec(),
        };
        numbers.sort_unstable();
        numbers.dedup();

        for &number in &numbers {
            let rule = number.checked_sub(1).and_then(|index| rules.get(index));
            if !is_transparent(&rule.ok_or(SelectionError::Unknown(number))?.result) {
                return Err(SelectionError::Opaque(number));
            }
        }

        let mut number = 0;
        let condition = mask(base_rules, &mut Vec::new(), &mut |_, _| {
            number += 1;
            numbers.binary_search(&number).is_ok()
        });
        Ok(Selection { numbers, condition })
    }

    /// Returns one line for each rule, with its number.
    pub fn describe(&self) -> Vec<String> {
        let rules = self.own.iter().flat_map(rules);
        let lines = rules.zip(1..).map(|(rule, number)| {
            let users = match (&rule.conditions[..], number) {
                ([], 1) => "all users".to_owned(),
                ([], _) => "all other users".to_owned(),
                (conditions, _) => format!("if {}", conditions.join(" and ")),
            };
            let result = match variant_of(&rule.result) {
                Some(variant) => format!("`{variant}`"),
                None if is_default(&rule.result) => "the default variant".to_owned(),
                None => shown(&rule.result),
            };
            format!("{number}. {users}: {result}")
        });
        lines.collect()
    }

    /// Returns the operands by which an experiment's overlay restricts itself to the rules that it replaces. They
    /// precede those of its plan, the first of which is a comparison.
    pub fn operands(&self, experiment: &str) -> &[Value] {
        let overlay = self.overlays.get(experiment);
        let all = overlay.and_then(|overlay| overlay["if"][0]["and"].as_array());
        let all = all.map_or(&[][..], Vec::as_slice);
        let is_restriction = |operand: &&Value| operand.is_string() || operand["if"].is_array();
        &all[..all.iter().take_while(is_restriction).count()]
    }

    /// Returns the numbers that were named at an experiment's start, or none if the flag's rules have changed since.
    pub fn named(&self, experiment: &str) -> Vec<usize> {
        let overlay = self.overlays.get(experiment);
        let then = overlay.and_then(|overlay| layers(&overlay["if"][2]).last());
        let marker = self.operands(experiment).first().and_then(Value::as_str);
        let numbers = marker.and_then(|marker| marker.strip_prefix(MARKER));
        let numbers = numbers.filter(|_| then == self.own).unwrap_or_default();
        numbers.split(',').flat_map(str::parse).collect()
    }

    /// Returns whether a user reaches a rule that an experiment replaces. `time` is in seconds since the epoch.
    pub fn admits(&self, experiment: &str, context: &Value, time: u64) -> bool {
        let operands = self.operands(experiment);
        if operands.is_empty() {
            return true;
        }

        let standalone = json!({"flags": {&self.flag: {"variants": {"unused": true}}}}).to_string();
        let rules = json!({"if": [{"and": operands}, null, null]});
        let file = retarget(
            self.file.as_ref().unwrap_or(&standalone),
            &self.flag,
            &rules,
        );
        let set = file.and_then(|file| FlagSet::read(&file).ok());
        set.is_some_and(|(set, _)| {
            let flag = set.get(&self.flag);
            flag.is_some_and(|flag| set.meets_first_condition(flag, context, time))
        })
    }

    /// Returns whether an overlay refers to shared rules or to other flags.
    pub fn needs_file(&self) -> bool {
        let mut texts = self.overlays.values().map(Value::to_string);
        texts.any(|text| text.contains("\"$ref\"") || text.contains("\"variant_of\""))
    }
}

/// Returns the condition for reaching a flag's percentage splits: `true` if it has no conditions, and `false` if an
/// experiment would have to name the rule that it replaces.
pub fn eligibility(rules: &Value) -> Value {
    let state = Eligibility {
        own: layers(rules).last(),
        ..Eligibility::default()
    };
    let selection = state.select(&[], &[]);
    selection.map_or(false.into(), |selection| selection.condition)
}

/// Returns whether the targeting `new` serves a shipped variant to all users of the rules that it replaced, or `None` if
/// it was not restricted to some rules. `shipped` is the targeting with the overlay, and `default` the new default variant.
pub fn is_adopted(shipped: &Value, new: &Value, default: Option<&str>) -> Option<bool> {
    let condition = &shipped["if"][0]["and"][1];
    let variant = shipped["if"][1].as_str()?;
    let base_rules = layers(shipped).last()?;
    if rules(&base_rules).len() == 1 || !condition["if"].is_array() {
        return None;
    }

    let serving = mask(new, &mut Vec::new(), &mut |_, result| {
        variant_of(result) == Some(variant) || is_default(result) && default == Some(variant)
    });
    Some(implies(condition, &serving))
}

/// Returns whether all users who meet one result of [`mask`] meet another, as far as their structure proves it.
fn implies(left: &Value, other: &Value) -> bool {
    if *left == false || rules(other).iter().all(|rule| rule.result == true) {
        return true;
    }
    let Some((left, other)) = branches(left).zip(branches(other)) else {
        return false;
    };
    left.len() == other.len()
        && (0..left.len()).all(|position| {
            if is_result(position, left) {
                implies(&left[position], &other[position])
            } else {
                left[position] == other[position]
            }
        })
}

fn implied(rules: &[Rule], variants: &[&str]) -> Option<Vec<usize>> {
    if rules.len() == 1 {
        return Some(vec![1]);
    }

    let mut numbers = Vec::new();
    for (rule, number) in rules.iter().zip(1..) {
        if let Some(served) = served_by_split(&rule.result) {
            let is_complete = variants.iter().all(|variant| served.contains(variant));
            numbers.push(is_complete.then_some(number)?);
        }
    }
    (!numbers.is_empty()).then_some(numbers)
}

fn rules(targeting: &Value) -> Vec<Rule> {
    let mut all = Vec::new();
    mask(targeting, &mut Vec::new(), &mut |conditions, result| {
        all.push(Rule {
            conditions: conditions.to_vec(),
            result: result.clone(),
        });
        true
    });
    all
}

/// Replaces each leaf with the result of `select`, which gets the conditions above the leaf and the leaf itself.
fn mask(
    targeting: &Value,
    conditions: &mut Vec<String>,
    select: &mut dyn FnMut(&[String], &Value) -> bool,
) -> Value {
    // A bare condition is flagd's shorthand for the variants `true` and `false`.
    if is_predicate(targeting) {
        let masked = mask(&json!({"if": [targeting, true, false]}), conditions, select);
        let is_unselected = masked["if"][1] == false && masked["if"][2] == false;
        return if is_unselected { false.into() } else { masked };
    }
    let Some(operands) = branches(targeting) else {
        return select(conditions, targeting).into();
    };

    let mut masked = Vec::new();
    let (pairs, otherwise) = operands.as_chunks::<2>();
    for [condition, result] in pairs {
        conditions.push(shown(condition));
        masked.extend([condition.clone(), mask(result, conditions, select)]);
        conditions.pop();
    }
    masked.push(mask(
        otherwise.first().unwrap_or(&Value::Null),
        conditions,
        select,
    ));
    json!({"if": masked})
}

fn branches(targeting: &Value) -> Option<&[Value]> {
    Some(targeting.get("if").or(targeting.get("?:"))?.as_array()?)
}

/// Returns whether the operand of an `if` at this position is a result, and not a condition.
fn is_result(position: usize, operands: &[Value]) -> bool {
    position % 2 == 1 || position + 1 == operands.len()
}

fn is_predicate(rule: &Value) -> bool {
    match rule.get("and").or(rule.get("or")).and_then(Value::as_array) {
        Some(operands) => operands.iter().all(is_predicate),
        None => PREDICATES
            .iter()
            .any(|operator| rule.get(operator).is_some()),
    }
}

fn is_default(result: &Value) -> bool {
    result.is_null() || *result == json!({})
}

fn variant_of(result: &Value) -> Option<&str> {
    match result {
        Value::Bool(true) => Some("true"),
        Value::Bool(false) => Some("false"),
        other => other.as_str(),
    }
}

/// Returns the variants that have a weight above 0, if the result is a split with constant variants and weights.
fn served_by_split(result: &Value) -> Option<Vec<&str>> {
    let mut served = Vec::new();
    for part in result["fractional"]
        .as_array()?
        .iter()
        .filter(|part| part.is_array())
    {
        let variant = variant_of(&part[0])?;
        if part.get(1).map_or(Some(1.0), Value::as_f64)? > 0.0 {
            served.push(variant);
        }
    }
    Some(served)
}

/// Returns whether a result treats all users who reach it alike.
fn is_transparent(result: &Value) -> bool {
    is_default(result) || variant_of(result).is_some() || served_by_split(result).is_some()
}

fn shown(rule: &Value) -> String {
    let text = rule.to_string();
    match text.char_indices().nth(MAX_SHOWN) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}
