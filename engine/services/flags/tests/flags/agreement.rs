//! Random flags and users: every client library gives the answer of the server.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "clients are processes, and read files"
)]

use holdfast_fixtures::{Engine, skip};
use holdfast_flags::{FlagSet, Library};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use serde_json::{Map, Value, json};
use std::{env, fs, path::Path, process::Command};

const FLAGS: u32 = 40;
/// `HOLDFAST_FLAG_USERS` asks for more of them.
const USERS: u32 = 25;

struct Generator(ChaCha8Rng);

impl Generator {
    fn below(&mut self, end: u32) -> u32 {
        self.0.next_u32() % end
    }

    fn choose<T: Clone>(&mut self, of: &[T]) -> T {
        of[self.below(of.len() as u32) as usize].clone()
    }

    /// A condition as people write them, with others inside.
    fn condition(&mut self, depth: u32) -> Value {
        let var = |name: &str| json!({ "var": name });
        let country = self.choose(&["NL", "BE", "DE"]);
        let age = self.below(80);
        let compare = self.choose(&["<", "<=", ">", ">=", "=="]);
        let version = format!("{}.{}.0", self.below(4), self.below(3));
        let range = self.choose(&["=", "!=", "<", "<=", ">", ">=", "^", "~"]);
        match self.below(if depth == 0 { 9 } else { 12 }) {
            0 => json!({"==": [var("country"), country]}),
            1 => json!({"!=": [country, var("country")]}),
            2 => json!({"in": [var("country"), ["NL", country]]}),
            3 => json!({compare: [var("age"), self.choose(&[json!(age), json!(0), json!("20")])]}),
            4 => json!({"<=": [10, var("age"), age]}),
            5 => json!({"sem_ver": [var("version"), range, version]}),
            6 => json!({"ends_with": [var("email"), self.choose(&["@example.org", ".com"])]}),
            7 => json!({self.choose(&["==", "!="]): [var("beta"), self.choose(&[true, false])]}),
            8 => json!({"in": [self.choose(&["staff", "press"]), var("groups")]}),
            9 => json!({"and": [self.condition(depth - 1), self.condition(depth - 1)]}),
            10 => json!({"or": [self.condition(depth - 1), self.condition(depth - 1)]}),
            _ => json!({"!": self.condition(depth - 1)}),
        }
    }

    /// A rule that chooses one of the variants `a`, `b` and `c`, or none.
    fn rule(&mut self, depth: u32) -> Value {
        let variant = self.choose(&[json!("a"), json!("b"), json!("c"), json!(null)]);
        match self.below(if depth == 0 { 4 } else { 6 }) {
            0 | 1 => variant,
            2 | 3 => {
                let first = self.below(100);
                json!({"fractional": [["a", first], ["b", 100 - first]]})
            }
            _ => {
                let condition = self.condition(2);
                let then = self.rule(depth - 1);
                json!({"if": [condition, then, self.rule(depth - 1)]})
            }
        }
    }

    /// A flag, the type of its values, and the default of those who ask.
    fn flag(&mut self) -> (Value, &'static str, Value) {
        let (kind, values, default) = self.choose(&[
            (
                "boolean",
                json!({"a": true, "b": false, "c": false}),
                json!(false),
            ),
            (
                "string",
                json!({"a": "one", "b": "two", "c": ""}),
                json!("none"),
            ),
            ("integer", json!({"a": 1, "b": 20, "c": 0}), json!(7)),
            (
                "object",
                json!({"a": {"x": 1}, "b": {"x": [2]}, "c": {"y": "z"}}),
                json!({"x": 0}),
            ),
        ]);
        let rules = match self.rule(3) {
            rule if rule.is_object() => rule,
            _ => json!({}),
        };
        let variant = self.choose(&[json!("b"), json!("c"), json!(null)]);
        let flag = json!({"variants": values, "defaultVariant": variant, "targeting": rules});
        (flag, kind, default)
    }

    /// A user with most of the attributes.
    fn user(&mut self) -> Value {
        let attributes = json!({
            "targetingKey": format!("user-{}", self.below(1 << 20)),
            "country": self.choose(&["NL", "BE", "DE", "FR"]),
            "age": self.below(90),
            "version": format!("{}.{}.{}", self.below(4), self.below(3), self.below(2)),
            "email": self.choose(&["ann@example.org", "bo@example.com"]),
            "beta": self.choose(&[true, false]),
            "groups": self.choose(&[vec!["staff"], vec!["press", "other"], vec!["other"]]),
        });
        let all = attributes.as_object().expect("an object").clone();
        let all = all.into_iter().filter(|_| self.below(8) > 0);
        Value::Object(all.collect::<Map<_, _>>())
    }
}

/// Compares values. In gRPC, all numbers of an object are floats.
fn is_same(left: &Value, other: &Value) -> bool {
    match (left, other) {
        (Value::Number(left), Value::Number(other)) => left.as_f64() == other.as_f64(),
        (Value::Array(left), Value::Array(other)) => {
            left.len() == other.len()
                && left
                    .iter()
                    .zip(other)
                    .all(|(left, other)| is_same(left, other))
        }
        (Value::Object(left), Value::Object(other)) => {
            let is_there =
                |(name, value)| other.get(name).is_some_and(|other| is_same(value, other));
            left.len() == other.len() && left.iter().all(is_there)
        }
        _ => left == other,
    }
}

#[test]
fn every_client_library_gives_the_result_of_the_server() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let python = env::var_os("HOLDFAST_OPENFEATURE");
    let node = env::var_os("HOLDFAST_OPENFEATURE_NODE");
    let (Some(python), Some(node)) = (python, node) else {
        return skip(
            "random flags: HOLDFAST_OPENFEATURE and HOLDFAST_OPENFEATURE_NODE do not name the client libraries",
        );
    };
    let Some(engine) = Engine::start("flags-agreement") else {
        return;
    };
    let users =
        env::var("HOLDFAST_FLAG_USERS").map_or(USERS, |users| users.parse().expect("a number"));
    let directory = tempfile::tempdir().expect("a folder");
    let path = |name: &str| directory.path().join(name).display().to_string();
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
    let port = engine.port.to_string();
    for (seed, bucketing) in ["flagd", "unleash", "growthbook"].into_iter().enumerate() {
        let mut rng = Generator(ChaCha8Rng::seed_from_u64(seed as u64));
        let mut flags = Map::new();
        let mut queries = Vec::new();
        for number in 0..FLAGS {
            let (flag, kind, default) = rng.flag();
            flags.insert(format!("flag-{number}"), flag);
            queries.push(json!([format!("flag-{number}"), kind, default]));
        }
        let definition = json!({"$bucketing": bucketing, "flags": flags}).to_string();
        fs::write(path("set.json"), &definition).expect("a file");
        // Some of the generated flags cannot be expressed for every library.
        engine.out(&["flags", "apply", &path("set.json"), "--force"]);
        let (set, _) = FlagSet::read(&definition).expect("a set");
        let contexts: Vec<Value> = (0..users).map(|_| rng.user()).collect();
        let faces = [
            ("python", "ofrep", None),
            ("python", "flagd", None),
            ("python", "in-process", Some(Library::FlagdPython)),
            ("python", "unleash", Some(Library::Unleash)),
            ("python", "growthbook", Some(Library::GrowthBook)),
            ("node", "ofrep", None),
            ("node", "flagd", None),
            ("node", "in-process", Some(Library::Flagd)),
        ];
        for (language, face, library) in faces {
            let left_out = library.map_or(Vec::new(), |library| {
                set.give(&definition, library).left_out
            });
            let is_exported = |flag: &&Value| {
                left_out
                    .iter()
                    .all(|omitted| flag[0] != omitted.flag.as_str())
            };
            let queries: Vec<&Value> = queries.iter().filter(is_exported).collect();
            // Most of them where it draws as the set says.
            let min_flags = if library.is_none() || face == bucketing {
                FLAGS / 2
            } else {
                FLAGS / 5
            };
            assert!(
                queries.len() as u32 >= min_flags,
                "{face}, {bucketing}: {left_out:?}"
            );
            let file = json!({"flags": queries, "contexts": contexts}).to_string();
            fs::write(path("asked.json"), file).expect("a file");
            let mut command = match language {
                "python" => {
                    let mut command = Command::new(Path::new(&python).join("bin/python3"));
                    command.arg(scripts.join("agreement.py"));
                    command
                }
                _ => {
                    let mut command = Command::new("node");
                    command.arg(scripts.join("agreement.mjs")).arg(&node);
                    command
                }
            };
            let output = command
                .args([face, &port, &path("asked.json")])
                .output()
                .expect("it runs");
            let errors = String::from_utf8_lossy(&output.stderr);
            let results: Vec<Vec<Value>> = serde_json::from_slice(&output.stdout)
                .unwrap_or_else(|_| panic!("{language}, {face}: {errors}"));
            for (context, row) in contexts.iter().zip(&results) {
                for (flag, results) in queries.iter().zip(row) {
                    let name = flag[0].as_str().expect("a name");
                    let right = set.evaluate(name, context, 0).value.unwrap_or(&flag[2]);
                    assert!(
                        is_same(results, right),
                        "{results} and not {right}: {language}, {face}, {bucketing}: {name} for {context}: {}",
                        flags[name]
                    );
                }
            }
            assert_eq!(results.len(), contexts.len());
        }
    }
}
