//! Tests that need simulated clocks or external services. Each runs scripts of requests on one node
//! without faults. Their results follow from the manual.
//!
//! A step is one line and the indented lines that follow it. `#` starts a comment.
//!
//! | Step | Meaning |
//! |---|---|
//! | `METHOD PATH BODY` | A request below `/v1`. The body is JSON, CSV or a [camt message](camt_file), with `//` between rows |
//! | `EVENT TYPE OBJECT` | An event from Stripe, which has the object's `created` and `livemode` |
//! | `STRIPE PATH OBJECT` | Stores an object in Stripe's API |
//! | `TEXT` | The previous response, a list of Stripe's payments, as the CLI prints it |
//! | `CLOCK SECONDS` | Sets the clock to a Unix time. With a sign, it is relative |
//! | `LET NAME TEXT` | Defines `$NAME` |
//! | `REPEAT COUNT STEP` | Runs a step several times, with the number in `$n` |
//! | `AWAIT STEP && STEP` | Repeats one or more steps until the last has its expected result |
//!
//! A step must succeed, unless it ends with `=> ! KIND WORDS` for an error. After `=>` may also come JSON for
//! [`compare`], in which `"~a&b"` stands for any value that contains both `a` and `b`. `"=name"` defines
//! `$name`, and an object in place of an array stands for any of its items.

use super::{
    SECOND, adapt,
    api::{Api, Backoff, node_seconds},
    bank_account::{IBAN, Transfer, camt, camt_entry},
    check::{Check, Violation, compare},
    model::{amounts::fixed, calendar::day_of, text},
    outside::{Outside, provider::EVENT_SECRET},
};
use bytes::Bytes;
use holdfast_api::Typed;
use holdfast_client::{Call, Effect};
use holdfast_invoices::api::StripePayments;
use holdfast_sim::{
    full::{Settings, World},
    plan::Plan,
};
use http::Method;
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

const SETUP: &str = include_str!("setup.txt");

const PROPERTY: &str = "script";
/// The time for an awaited result.
const AWAIT_TIMEOUT: Duration = Duration::from_secs(90);

#[test]
fn invalid_contradictory_and_late_stripe_events_are_resolved() {
    run(&[
        SETUP,
        include_str!("stripe.txt"),
        include_str!("timers.txt"),
    ]);
}

#[test]
fn tasks_back_off_and_raise_alarms() {
    run(&[SETUP, include_str!("tasks.txt")]);
}

fn run(scripts: &[&str]) {
    let script = scripts.concat();
    // The external services fail only before the horizon.
    let mut plan = Plan::quiet(super::NAME, 0, 1, 0);
    plan.liveness_ns = 400 * SECOND;
    let mut settings = Settings::new(plan, 2);
    settings.marks = super::MARKS;

    let ended = holdfast_harness::run_world(settings, move |world| async move {
        holdfast_node_harness::start(&world, |node, config| {
            adapt(node, config);
            config.payouts.enabled = true;
        });
        let mut interpreter = Interpreter {
            world: world.clone(),
            outside: Outside::serve(&world),
            variables: BTreeMap::new(),
            last: Value::Null,
        };
        let user = world.client("user", move |host| async move {
            let mut api = Api::new(&interpreter.world, &host);
            Box::pin(interpreter.run(&mut api, &script)).await
        });
        user.await
    });
    assert!(ended.failures.is_empty(), "{:?}", ended.failures);
    if let Err(Violation(_, message)) = ended.output.flatten().expect("the script ends") {
        panic!("{message}");
    }
}

struct Interpreter {
    world: World,
    outside: Arc<Outside>,
    variables: BTreeMap<String, String>,
    /// The last response that was a JSON object.
    last: Value,
}

fn first_word(line: &str) -> (&str, &str) {
    line.split_once(' ').unwrap_or((line, ""))
}

fn parse(json: &str) -> Value {
    serde_json::from_str(json).unwrap_or_else(|error| panic!("invalid script: {json}: {error}"))
}

/// Writes a camt message. The header is `camt.054 DATE`, or `camt.053 DATE OPENING` and optionally an IBAN.
/// A row is `number;amount;text`, and optionally the end-to-end id and `CHRG` for a fee.
fn camt_file(header: &str, rows: &[&str]) -> String {
    let header = Vec::from_iter(header.split(' '));
    let day = day_of(&json!(header[1])).expect("a date");
    let cents = |amount: &str| fixed(&json!(amount), 2).expect("an amount");

    let mut entries = String::new();
    let mut sum = 0;
    for row in rows {
        let cells = Vec::from_iter(row.split(';'));
        let end_to_end = cells.get(3).filter(|id| !id.is_empty());
        let transfer = Transfer {
            day,
            amount: cents(cells[1]),
            name: "Dorn Logistik",
            text: cells[2].to_owned(),
            end_to_end: end_to_end.map(|id| (*id).to_owned()),
            is_charge: cells.len() > 4,
            ..Transfer::default()
        };
        sum += transfer.amount;
        entries += &camt_entry(cells[0].parse().expect("a number"), &transfer);
    }

    let opening = header.get(2).map(|amount| cents(amount));
    let balances = opening.map(|opening| [(day, opening), (day, opening + sum)]);
    camt(header.get(3).unwrap_or(&IBAN), balances, &entries)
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
    fn define(&mut self, name: &str, value: &str) {
        self.variables.insert(format!("${name}"), value.to_owned());
    }

    async fn run(&mut self, api: &mut Api, script: &str) -> Check {
        let lines = Vec::from_iter(
            script
                .lines()
                .filter(|line| !line.is_empty() && !line.starts_with('#')),
        );
        for lines in lines.chunk_by(|_, next| next.starts_with(' ')) {
            let step = Vec::from_iter(lines.iter().map(|line| line.trim())).join(" ");
            self.run_step(api, &step).await?;
        }
        Ok(())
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
        let deadline = self.world.now() + AWAIT_TIMEOUT;
        let mut backoff = Backoff::default();
        loop {
            let mut result = Ok(());
            for step in steps.split(" && ") {
                result = self.check(api, step).await;
            }
            if result.is_ok() || self.world.now() > deadline {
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

        let response = match first_word(step) {
            ("EVENT", arguments) => {
                let (kind, object) = first_word(arguments);
                let object = parse(object);
                let event = json!({
                    "type": kind, "created": object["created"], "livemode": object["livemode"], "data": {"object": object},
                });
                api.send_event(&event, EVENT_SECRET, 0).await?
            }
            (method @ ("GET" | "POST" | "PUT" | "PATCH" | "DELETE"), arguments) => {
                let call = api.with_key(request(method, arguments));
                api.send_until_ready(&call).await?
            }
            (directive, arguments) => Ok(self.perform(directive, arguments)),
        };

        let subject = String::from_iter(step.chars().take(160));
        match (response, error) {
            (Ok(body), None) => self.check_body(&subject, expected, body),
            (Err(problem), Some((kind, words)))
                if problem.kind.slug() == kind && problem.detail.contains(words) =>
            {
                Ok(())
            }
            (response, _) => Err(Violation(
                PROPERTY,
                format!("{subject}: expected {expected:?}, got {response:?}"),
            )),
        }
    }

    fn check_body(&mut self, subject: &str, expected: &str, body: Value) -> Check {
        if body.is_object() {
            self.last = body.clone();
        }
        if expected.is_empty() {
            return Ok(());
        }
        let expected = self.resolve(&parse(expected), &body);
        compare(PROPERTY, subject, &expected, &body)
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
                let matches = pattern[1..].split('&').all(|part| string.contains(part));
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
    fn perform(&mut self, directive: &str, arguments: &str) -> Value {
        let (name, rest) = first_word(arguments);
        match directive {
            "TEXT" => {
                let reply = serde_json::from_value(self.last.clone()).expect("a list of payments");
                return StripePayments::show(&reply).into();
            }
            "LET" => self.define(name, rest),
            "STRIPE" => {
                let objects = &mut self.outside.state().provider.objects;
                objects.insert(name.to_owned(), vec![parse(rest)]);
            }
            "CLOCK" => {
                let mut seconds: i64 = name.parse().expect("a number of seconds");
                if !name.starts_with(['+', '-']) {
                    seconds -= node_seconds(&self.world, 0);
                }
                self.world
                    .clock(0, |clock, _| clock.step(seconds * SECOND as i64));
            }
            _ => panic!("invalid script: {directive} {arguments}"),
        }
        Value::Null
    }
}
