//! Conditions on attributes that arrive as text, such as query parameters and the cells of a file.

use crate::FlagSet;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The attributes that rules read, each with whether they compare it with a number or a boolean.
#[derive(Clone, Debug, Default)]
pub struct AttributeTypes(BTreeMap<String, bool>);

impl AttributeTypes {
    /// Finds the attributes in rules, or in a whole file in flagd's format.
    pub fn of(rules: &Value) -> AttributeTypes {
        let mut types = AttributeTypes::default();
        types.visit(rules, false);
        types
    }

    fn visit(&mut self, rule: &Value, is_typed: bool) {
        let variable = rule.get("var").map(|name| name.get(0).unwrap_or(name));
        if let Some(name) = variable.and_then(Value::as_str) {
            *self.0.entry(name.to_owned()).or_default() |= is_typed;
        }
        for item in rule.as_array().into_iter().flatten() {
            self.visit(item, is_typed);
        }
        for (operator, operands) in rule.as_object().into_iter().flatten() {
            let is_equality = ["in", "==", "!=", "===", "!=="].contains(&operator.as_str());
            let mut all = operands.as_array().into_iter().flatten();
            let has_constant =
                is_equality && all.any(|operand| is_scalar(operand.get(0).unwrap_or(operand)));
            self.visit(
                operands,
                has_constant || ["!", "!!"].contains(&operator.as_str()),
            );
        }
    }

    /// Returns the value of an attribute: a number or a boolean if the rules expect one and the text is one.
    pub fn value(&self, name: &str, text: &str) -> Value {
        let is_typed = self.0.get(name) == Some(&true);
        let parsed = is_typed.then(|| serde_json::from_str(&text.to_ascii_lowercase()).ok());
        parsed
            .flatten()
            .filter(is_scalar)
            .unwrap_or_else(|| text.into())
    }
}

fn is_scalar(value: &Value) -> bool {
    value.is_number() || value.is_boolean()
}

/// A JSONLogic condition on text attributes.
///
/// ```
/// let condition = serde_json::json!({"in": [{"var": "plan"}, [2, 3]]});
/// let filter = holdfast_flags::Filter::new(&condition).unwrap();
/// assert!(filter.holds(|_| Some("3".into())));
/// assert!(!filter.holds(|_| None));
/// ```
#[derive(Debug)]
pub struct Filter {
    set: FlagSet,
    types: AttributeTypes,
}

impl Filter {
    /// Compiles a condition.
    ///
    /// # Errors
    /// Returns the reason if it is invalid or reads no attribute.
    pub fn new(condition: &Value) -> Result<Filter, String> {
        let file = json!({"flags": {"filter": {"variants": {"yes": true}, "targeting": {"if": [condition, "yes", null]}}}});
        let (set, faults) = FlagSet::read(&file.to_string()).map_err(|fault| fault.reason)?;
        let types = AttributeTypes::of(condition);
        let example =
            r#"write a condition on attributes, such as {"==": [{"var": "country"}, "NL"]}"#;
        match faults.into_iter().find(|fault| !fault.is_doubt) {
            Some(fault) => Err(format!("{}: {example}", fault.reason)),
            None if types.0.is_empty() => Err(example.to_owned()),
            None => Ok(Filter { set, types }),
        }
    }

    /// Returns the names of the attributes that the condition reads.
    pub fn attributes(&self) -> impl Iterator<Item = &str> {
        self.types.0.keys().map(String::as_str)
    }

    /// Evaluates the condition. `find` returns an attribute by its dotted name.
    pub fn holds(&self, find: impl Fn(&str) -> Option<String>) -> bool {
        let mut context = json!({});
        for (name, text) in self
            .attributes()
            .filter_map(|name| Some((name, find(name)?)))
        {
            let slot = name.split('.').fold(&mut context, |outer, part| {
                if !outer.is_object() {
                    *outer = json!({});
                }
                &mut outer[part]
            });
            *slot = self.types.value(name, &text);
        }
        self.set.evaluate("filter", &context, 0).variant.is_some()
    }
}
