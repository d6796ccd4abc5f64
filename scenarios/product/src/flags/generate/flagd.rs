//! Generates files in flagd's format.

use super::{AGES, FLAGS, GROUPS, PLANS, VERSIONS, subset, user};
use crate::flags::model::values::members;
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};

/// A variant that no flag has. A rule that selects it causes a warning.
pub(crate) const UNKNOWN_VARIANT: &str = "retired";
const ORDERS: [&str; 4] = ["<", "<=", ">", ">="];

fn variants(flag: &str) -> Value {
    match flag {
        "banner" | "checkout" => json!({"on": true, "off": false}),
        "layout" => json!({"grid": {"columns": 3, "tags": ["a", null]}, "list": {"dense": true}}),
        "ratio" => json!({"half": 0.5, "more": 2.5}),
        "team/limit" => json!({"few": -1, "many": 5_000_000_000_u64, "some": 10}),
        _ => json!({"blue": "#00f", "green": "#0f0", "red": "#f00"}),
    }
}

fn variant_names(flag: &str) -> Vec<String> {
    let mut names = Vec::from_iter(members(&variants(flag)).map(|(name, _)| name.clone()));
    // Unleash needs the true variant first.
    names.sort_by_key(|name| name != "on");
    names
}

pub(super) fn file(rng: &mut SeededRng) -> Value {
    let mut file = json!({
        "flags": {},
        "metadata": {"owner": "shop", "revision": rng.range(0, 1 << 40)},
        "$evaluators": {"segment": portable_test(rng)},
    });
    if rng.chance(0.6) {
        file["$bucketing"] = json!(rng.pick(&["flagd", "unleash", "growthbook"]));
    }
    for name in subset(rng, &FLAGS, 0.65) {
        file["flags"][name] = flag(rng, &file, name);
    }
    file
}

/// Replaces one flag or the shared rule.
pub(crate) fn edit(rng: &mut SeededRng, file: &Value) -> Value {
    let mut edited = file.clone();
    if rng.chance(0.2) {
        edited["$evaluators"]["segment"] = portable_test(rng);
    } else {
        let name = *rng.pick(&FLAGS);
        edited["flags"][name] = flag(rng, file, name);
    }
    edited
}

/// Returns the text of a file with one error.
pub(crate) fn invalid(rng: &mut SeededRng) -> String {
    let mut file = file(rng);
    file["flags"]["zone"] = json!({"variants": {"on": true, "off": false}, "defaultVariant": "on"});
    let when = |condition: Value| json!({"if": [condition, "on", "off"]});
    let (member, value) = match rng.range(0, 17) {
        0 => return file.to_string()[..20].to_owned(),
        1 => return json!({"$bucketing": "crc32", "flags": {}}).to_string(),
        2 => return json!({"encryptedFeatures": "abc", "features": {}}).to_string(),
        3 => ("defaultVariant", json!(UNKNOWN_VARIANT)),
        4 => ("variants", json!({"on": true, "off": 0})),
        5 => ("variants", json!({})),
        6 => ("state", json!("enabled")),
        7 => ("targetting", when(json!(true))),
        8 => ("metadata", json!({"owners": ["ann"]})),
        9 => (
            "targeting",
            when(json!({"startsWith": [var("email"), "a"]})),
        ),
        10 => ("targeting", when(json!({"variant_of": "absent"}))),
        11 => ("targeting", when(json!({"variant_of": "zone"}))),
        12 => ("targeting", when(json!({"$ref": "absent"}))),
        13 => ("targeting", when(json!({"==": [var("plan")]}))),
        14 => (
            "targeting",
            when(json!({"sem_ver": [var("version"), "=", "new"]})),
        ),
        15 => ("targeting", json!({"fractional": [["on", -1], ["off", 5]]})),
        _ => (
            "targeting",
            json!({"fractional": [["on", i32::MAX], ["off", 1]]}),
        ),
    };
    file["flags"]["zone"][member] = value;
    file.to_string()
}

fn var(name: &str) -> Value {
    json!({ "var": name })
}

/// Returns a flag. If its metadata says `portable`, every client library with the set's bucketing must receive it.
fn flag(rng: &mut SeededRng, file: &Value, name: &str) -> Value {
    let earlier = members(&file["flags"]).map(|(other, _)| other.as_str());
    let mut rules = Rules {
        variants: variant_names(name),
        parents: earlier.filter(|other| *other < name).collect(),
        is_portable: rng.chance(0.5),
        rng,
    };
    let mut flag = json!({"variants": variants(name), "defaultVariant": rules.variant()});
    if rules.rng.chance(0.85) {
        flag["targeting"] = rules.targeting();
    }
    // Unleash cannot express a rollout that is on for users without an id.
    if rules.is_portable && flag["defaultVariant"] == "on" {
        flag["defaultVariant"] = "off".into();
    }
    flag["metadata"] = json!({"portable": rules.is_portable, "owner": name});

    if rng.chance(0.15) {
        flag["defaultVariant"] = Value::Null;
    }
    if rng.chance(0.85) {
        flag["state"] = json!(if rng.chance(0.85) {
            "ENABLED"
        } else {
            "DISABLED"
        });
    }
    flag
}

struct Rules<'a> {
    rng: &'a mut SeededRng,
    variants: Vec<String>,
    /// The flags that this one may depend on.
    parents: Vec<&'a str>,
    is_portable: bool,
}

impl Rules<'_> {
    fn variant(&mut self) -> Value {
        json!(self.rng.pick(&self.variants))
    }

    fn targeting(&mut self) -> Value {
        if self.rng.chance(0.2) {
            return self.rollout();
        }
        let mut branches = Vec::new();
        for _ in 0..self.rng.range(1, 3) {
            branches.extend([self.condition(), self.result()]);
        }
        if self.rng.chance(0.6) {
            branches.push(self.result());
        }
        json!({ "if": branches })
    }

    fn result(&mut self) -> Value {
        match self.rng.range(0, 20) {
            0..4 => self.rollout(),
            4 => Value::Null,
            5 if !self.is_portable => UNKNOWN_VARIANT.into(),
            6..9 if !self.is_portable => {
                json!({"?:": [self.condition(), self.variant(), self.variant()]})
            }
            _ => self.variant(),
        }
    }

    fn rollout(&mut self) -> Value {
        let rng = &mut *self.rng;
        let mut parts = Vec::new();
        match rng.range(0, 4) {
            0 => parts.push(var("sessionId")),
            // The hash makes any error in the computed text visible.
            1 | 2 if !self.is_portable => {
                let key = json!([var("$flagd.flagKey"), computed(rng), var("sessionId")]);
                parts.push(json!({ "cat": key }));
            }
            _ => {}
        }

        let mut left = 100;
        for (index, name) in self.variants.iter().enumerate() {
            let is_last = index + 1 == self.variants.len();
            let share = if is_last {
                left
            } else {
                rng.range(0, left + 1)
            };
            left -= share;
            parts.push(match rng.range(0, 8) {
                _ if self.is_portable => json!([name, share]),
                0 => json!([name]),
                1 => json!([name, {"-": [{"var": ["scores.0", 3]}, 1]}]),
                // With few buckets, users often fall on a boundary.
                _ => json!([name, share % 3]),
            });
        }
        json!({ "fractional": parts })
    }

    fn condition(&mut self) -> Value {
        match self.rng.range(0, 10) {
            0 | 1 => json!({"and": [self.test(), self.test()]}),
            2 | 3 => json!({"or": [self.test(), self.test()]}),
            4 => json!({"!": [self.test()]}),
            5 => json!({"!!": [self.test()]}),
            _ => self.test(),
        }
    }

    fn test(&mut self) -> Value {
        let rng = &mut *self.rng;
        match rng.range(0, 10) {
            0 => json!({"$ref": "segment"}),
            1..4 if !self.is_portable && !self.parents.is_empty() => {
                let parent = *rng.pick(&self.parents);
                json!({"==": [{"variant_of": parent}, rng.pick(&variant_names(parent))]})
            }
            1..7 if !self.is_portable => server_test(rng),
            _ => portable_test(rng),
        }
    }
}

/// Returns a test that Unleash and GrowthBook can express.
fn portable_test(rng: &mut SeededRng) -> Value {
    let order = *rng.pick(&ORDERS);
    let equality = *rng.pick(&["==", "!=", "===", "!=="]);
    let age = *rng.pick(&AGES);
    match rng.range(0, 14) {
        0 => json!({equality: [var("plan"), rng.pick(&PLANS)]}),
        1 => json!({equality: [var("age"), age]}),
        2 => json!({equality: [var("beta"), rng.chance(0.5)]}),
        3 => json!({order: [var("age"), age]}),
        4 => json!({order: [age, var("age")]}),
        5 => json!({*rng.pick(&ORDERS[..2]): [17, var("age"), 65]}),
        6 => json!({"in": [var("plan"), [rng.pick(&PLANS), rng.pick(&PLANS)]]}),
        7 => json!({"in": [var("targetingKey"), ["user-1", "user-2", user(rng)]]}),
        8 => json!({"in": [rng.pick(&GROUPS), var("groups")]}),
        9 => json!({"in": ["example.org", var("email")]}),
        10 => json!({"starts_with": [var("email"), "ann"]}),
        11 => json!({"ends_with": [var("email"), "example.org"]}),
        _ => {
            let operator = rng.pick(&["=", "!=", "<", "<=", ">", ">=", "^", "~"]);
            json!({"sem_ver": [var("version"), operator, rng.pick(&VERSIONS)]})
        }
    }
}

fn server_test(rng: &mut SeededRng) -> Value {
    let order = *rng.pick(&ORDERS);
    let age = *rng.pick(&AGES);
    match rng.range(0, 9) {
        0 => {
            json!({order: [var("$flagd.timestamp"), rng.pick(&[100_000_000_u64, 9_000_000_000])]})
        }
        1 => json!({"==": [var("address.country"), "de"]}),
        2 => json!({order: [var("plan"), rng.pick(&PLANS)]}),
        3 => json!({"in": [age, var("scores")]}),
        4 => json!({order: [calculation(rng), age]}),
        5 => var(rng.pick::<&str>(&["beta", "age", "groups", "plan"])),
        6 => computed(rng),
        _ => {
            let quantifier = *rng.pick(&["all", "some", "none"]);
            json!({quantifier: [var("scores"), {order: [var(""), age]}]})
        }
    }
}

fn calculation(rng: &mut SeededRng) -> Value {
    let operator = *rng.pick(&["+", "-", "*", "/", "%", "min", "max"]);
    json!({operator: [var("age"), rng.pick(&[0, 1, 2, 18])]})
}

/// Returns an expression whose value is a number, a string or a list.
fn computed(rng: &mut SeededRng) -> Value {
    let start = rng.range(0, 40) as i64 - 20;
    let length = rng.range(0, 20) as i64 - 10;
    match rng.range(0, 12) {
        0 => json!({"substr": [var("email"), start]}),
        1 => json!({"substr": [var("email"), start, length]}),
        2 => json!({"merge": [var("groups"), "extra", [1, 2]]}),
        3 => json!({"map": [var("scores"), {"*": [var(""), 2]}]}),
        4 => json!({"filter": [var("scores"), {">": [var(""), 17]}]}),
        5 => json!({"reduce": [var("scores"), {"-": [var("current"), var("accumulator")]}, 1]}),
        6 => json!({"missing": ["plan", "targetingKey", "address.country"]}),
        7 => json!({"missing_some": [rng.range(1, 4), ["plan", "email", "absent"]]}),
        8 => json!({"-": [{"var": ["age", 30]}]}),
        9 => json!({*rng.pick(&["and", "or"]): [var("age"), var("plan")]}),
        _ => calculation(rng),
    }
}
