//! Runs scripts of requests whose results follow from the manual. They cover the rules and limits that generated
//! requests do not reach.
//!
//! A step is one line and the indented lines that follow it. `#` starts a comment.
//!
//! | Step | Meaning |
//! |---|---|
//! | `METHOD PATH BODY` | A request below `/v1`. The body is JSON, CSV or a [camt message](camt_file), with `//` between rows |
//! | `EVENT TYPE OBJECT` | An event from Stripe, which has the object's `created` and `livemode` |
//! | `STRIPE PATH OBJECT` | Stores an object in Stripe's API |
//! | `TEXT KIND` | The previous response as the CLI prints it |
//! | `CLOCK SECONDS` | Sets all clocks to a Unix time. With a sign, it is relative to the fastest clock |
//! | `LET NAME TEXT` | Defines `$NAME` |
//! | `REPEAT COUNT STEP` | Runs a step several times, with the number in `$n` |
//! | `AWAIT STEP && STEP` | Repeats one or more steps until the last has its expected result |
//! | `PROPERTY NAME` | Names the property that the following steps check |
//!
//! A step must succeed, unless it ends with `=> ! KIND WORDS` for an error. After `=>` may also come JSON for
//! [`compare`], in which `"~a&b|c"` stands for any value that contains both `a` and `b`, or `c`. `"=name"` defines
//! `$name`, and an object in place of an array stands for any of its items.

use super::{
    SECOND,
    api::{Api, Backoff, Response, node_seconds},
    bank_account::camt_file,
    check::{Check, Violation, compare, ensure},
    model::text,
    outside::Outside,
    user::text_output::show,
};
use bytes::Bytes;
use holdfast_harness::cluster;
use holdfast_invoices::api::{GetInvoice, Prove, StripePayments, Taxes};
use holdfast_node::client::{Call, Effect};
use holdfast_sim::full::World;
use http::Method;
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// For a cluster of the last release. The bank book must later take over what it has imported.
pub const BEFORE_UPGRADE: &str = include_str!("before_upgrade.txt");
pub const AFTER_UPGRADE: &str = include_str!("after_upgrade.txt");
/// Resets the records that the scripts below depend on.
pub const SETUP: &str = include_str!("setup.txt");
pub const STRIPE: &str = include_str!("stripe.txt");
pub const TIMERS: &str = include_str!("timers.txt");
pub const RULES: &str = include_str!("rules.txt");
pub const LIMITS: &str = include_str!("limits.txt");
pub const TASKS: &str = include_str!("tasks.txt");
pub const LEDGER: &str = include_str!("ledger.txt");

/// The time that a cluster without faults has for an awaited result.
const AWAIT_TIMEOUT: Duration = Duration::from_secs(90);
/// The same after a step has failed, when later steps are likely to fail too.
const SHORT_TIMEOUT: Duration = Duration::from_secs(20);

/// The state that consecutive scripts share.
pub struct Interpreter {
    world: World,
    outside: Arc<Outside>,
    /// The secret of Stripe's events.
    secret: &'static str,
    variables: BTreeMap<String, String>,
    /// The last response that was a JSON object.
    last: Value,
    property: &'static str,
    violations: Vec<Violation>,
}

fn first_word(line: &str) -> (&str, &str) {
    line.split_once(' ').unwrap_or((line, ""))
}

fn parse(json: &str) -> Value {
    serde_json::from_str(json).unwrap_or_else(|error| panic!("invalid script: {json}: {error}"))
}

fn request(method: &str, arguments: &str) -> Call {
    let (path, body) = first_word(arguments);
    let method: Method = method.parse().expect("a method");
    let effect = if method == Method::GET {
        Effect::Read
    } else {
        Effect::Command
    };
    let prefix = if path == "/metrics" { "" } else { "/v1" };
    let call = Call::new(method, format!("{prefix}{path}"), effect);

    let rows = Vec::from_iter(body.split("//").map(str::trim));
    let file = match body {
        "" => return call,
        _ if body.starts_with('{') => return call.json(&parse(body)),
        _ if body.starts_with("camt.") => camt_file(rows[0], &rows[1..]),
        _ => rows.join("\n"),
    };
    Call {
        body: Bytes::from(file).into(),
        ..call
    }
}

impl Interpreter {
    pub fn new(world: &World, outside: Arc<Outside>, secret: &'static str) -> Interpreter {
        Interpreter {
            world: world.clone(),
            outside,
            secret,
            variables: BTreeMap::new(),
            last: Value::Null,
            property: "rejection",
            violations: Vec::new(),
        }
    }

    fn define(&mut self, name: &str, value: &str) {
        self.variables.insert(format!("${name}"), value.to_owned());
    }

    /// Runs scripts. Reports all steps that fail, under the property of the first.
    pub async fn run(&mut self, api: &mut Api, scripts: &[&'static str]) -> Check {
        let lines = scripts.iter().flat_map(|script| script.lines());
        let lines = Vec::from_iter(lines.filter(|line| !line.is_empty() && !line.starts_with('#')));
        for lines in lines.chunk_by(|_, next| next.starts_with(' ')) {
            if let Some(property) = lines[0].strip_prefix("PROPERTY ") {
                self.property = property;
                continue;
            }
            let step = Vec::from_iter(lines.iter().map(|line| line.trim())).join(" ");
            let result = Box::pin(self.run_step(api, &step)).await;
            self.violations.extend(result.err());
        }

        let messages = Vec::from_iter(self.violations.iter().map(|violation| &*violation.1));
        match self.violations.first() {
            Some(Violation(property, _)) => Err(Violation(property, messages.join("\n"))),
            None => Ok(()),
        }
    }

    async fn run_step(&mut self, api: &mut Api, step: &str) -> Check {
        match first_word(step) {
            ("REPEAT", arguments) => {
                let (count, step) = first_word(arguments);
                for number in 1..=count.parse::<u32>().expect("a count") {
                    self.define("n", &number.to_string());
                    self.check(api, step).await?;
                }
                Ok(())
            }
            ("AWAIT", steps) => self.await_result(api, steps).await,
            _ => self.check(api, step).await,
        }
    }

    async fn await_result(&mut self, api: &mut Api, steps: &str) -> Check {
        let timeout = if self.violations.is_empty() {
            AWAIT_TIMEOUT
        } else {
            SHORT_TIMEOUT
        };
        let deadline = cluster::time_since_faults(&self.world) + timeout;
        let mut backoff = Backoff::default();
        loop {
            let mut result = Ok(());
            for step in steps.split(" && ") {
                result = self.check(api, step).await;
            }
            if result.is_ok() || cluster::time_since_faults(&self.world) > deadline {
                return result;
            }
            backoff.wait(&self.world, || steps.to_owned()).await?;
        }
    }

    /// Runs a simple step, and checks its result.
    async fn check(&mut self, api: &mut Api, step: &str) -> Check {
        let mut step = step.to_owned();
        // Of two names with a common prefix, the longer comes first.
        for (name, value) in self.variables.iter().rev() {
            step = step.replace(name, value);
        }
        let (step, expected) = step.split_once(" => ").unwrap_or((&step, ""));
        let error = expected.strip_prefix("! ").map(first_word);
        let is_temporary = error.is_some_and(|(kind, _)| kind == "unavailable");

        let response = match first_word(step) {
            ("EVENT", arguments) => {
                let (kind, object) = first_word(arguments);
                let object = parse(object);
                let event = json!({
                    "type": kind, "created": object["created"], "livemode": object["livemode"], "data": {"object": object},
                });
                api.send_event(&event, self.secret, 0).await?
            }
            // `send` would retry it until it succeeds.
            (method, arguments) if is_temporary => {
                let response = api.attempt(&request(method, arguments)).await;
                return ensure(response.is_none(), self.property, || {
                    format!("{step}: expected a temporary error, got {response:?}")
                });
            }
            (method @ ("GET" | "POST" | "PUT" | "PATCH" | "DELETE"), arguments) => {
                let call = api.with_key(request(method, arguments));
                api.send_until_ready(&call).await?
            }
            (directive, arguments) => Ok(self.perform(directive, arguments)?),
        };
        // A late attempt could take effect among the next steps.
        api.drain().await?;

        let subject = String::from_iter(step.chars().take(160));
        match (response, error) {
            (Ok(body), None) => self.check_body(api, &subject, expected, body),
            (Err(problem), Some((kind, words)))
                if problem.kind.slug() == kind && problem.detail.contains(words) =>
            {
                Ok(())
            }
            (response, _) => Err(self.unexpected(&subject, expected, response)),
        }
    }

    fn unexpected(&self, subject: &str, expected: &str, response: Response) -> Violation {
        let message = match response {
            Ok(_) => format!("{subject}: expected {expected}, got success"),
            Err(problem) if expected.starts_with('!') => {
                let kind = problem.kind.slug();
                let detail = problem.detail;
                format!("{subject}: expected {expected}, got ! {kind} {detail}")
            }
            Err(problem) => format!("{subject}: expected success, got {problem}"),
        };
        Violation(self.property, message)
    }

    fn check_body(&mut self, api: &Api, subject: &str, expected: &str, body: Value) -> Check {
        if body.is_object() {
            self.last = body.clone();
        }
        if expected.is_empty() {
            return Ok(());
        }
        let mut expected = parse(expected);
        // An earlier attempt may have imported the same file.
        if let Some(fields) = expected.as_object_mut().filter(|_| api.was_retried) {
            fields.retain(|name, _| name != "new" && name != "unmatched");
        }
        let expected = self.resolve(&expected, &body);
        compare(self.property, subject, &expected, &body)
    }

    /// Replaces the patterns that `actual` matches with its values.
    fn resolve(&mut self, expected: &Value, actual: &Value) -> Value {
        match (expected, actual) {
            (Value::String(pattern), _) if pattern.starts_with('=') && actual.is_string() => {
                self.define(&pattern[1..], text(actual));
                actual.clone()
            }
            (Value::String(pattern), _) if pattern.starts_with('~') => {
                let string = actual.as_str().map_or(actual.to_string(), str::to_owned);
                let has_all = |parts: &str| parts.split('&').all(|part| string.contains(part));
                let matches = pattern[1..].split('|').any(has_all);
                if matches { actual } else { expected }.clone()
            }
            (Value::Object(_), Value::Array(items)) => {
                let matches = |item| compare("", "", &self.resolve(expected, item), item).is_ok();
                if items.iter().any(matches) {
                    actual.clone()
                } else {
                    json!(format!("an item like {expected}"))
                }
            }
            (Value::Object(fields), _) => fields
                .iter()
                .map(|(name, field)| (name.clone(), self.resolve(field, &actual[name])))
                .collect(),
            (Value::Array(items), _) => (items.iter().enumerate())
                .map(|(index, item)| self.resolve(item, &actual[index]))
                .collect(),
            _ => expected.clone(),
        }
    }

    /// Performs a step that sends no request.
    fn perform(&mut self, directive: &str, arguments: &str) -> Check<Value> {
        let (name, rest) = first_word(arguments);
        match (directive, name) {
            ("TEXT", "invoice") => return show::<GetInvoice>(&self.last).map(Value::from),
            ("TEXT", "proof") => return show::<Prove>(&self.last).map(Value::from),
            ("TEXT", "payments") => return show::<StripePayments>(&self.last).map(Value::from),
            ("TEXT", "taxes") => return show::<Taxes>(&self.last).map(Value::from),
            ("LET", _) => self.define(name, rest),
            ("STRIPE", _) => {
                let objects = &mut self.outside.state().provider.objects;
                objects.insert(name.to_owned(), vec![parse(rest)]);
            }
            ("CLOCK", _) => self.set_clocks(name),
            _ => panic!("invalid script: {directive} {arguments}"),
        }
        Ok(Value::Null)
    }

    fn set_clocks(&self, seconds: &str) {
        let nodes = 0..self.world.plan().nodes;
        let times = Vec::from_iter(nodes.map(|node| node_seconds(&self.world, node)));
        let mut target: i64 = seconds.parse().expect("a number of seconds");
        if seconds.starts_with(['+', '-']) {
            target += times.iter().max().expect("there is a node");
        }
        for (node, time) in (0..).zip(times) {
            let step = (target - time) * SECOND as i64;
            self.world.clock(node, |clock, _| clock.step(step));
        }
    }
}
