//! Parses events from text and pairs them into operations.

use super::edn;
use holdfast_text::{Charset, decode};
use serde_json::{Value, value::RawValue};
use std::{cmp::Ordering, collections::BTreeMap, fmt};

/// An invalid line in a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Malformed {
    /// The line number, starting at 1.
    pub line: usize,
    /// A description of the problem.
    pub problem: String,
}

impl Malformed {
    pub(super) fn new(line: usize, problem: impl Into<String>) -> Self {
        Malformed {
            line,
            problem: problem.into(),
        }
    }
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.problem)
    }
}

impl std::error::Error for Malformed {}

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The operation took effect.
    Done,
    /// The operation did not take effect, and never will.
    Failed,
    /// The outcome is indeterminate.
    Unknown,
}

/// A client operation.
#[derive(Clone, Debug, PartialEq)]
pub struct Operation {
    /// The client.
    pub process: i64,
    /// The function: `read`, `write`, `txn` and so on.
    pub f: String,
    /// The value of the response if there is one, otherwise that of the invocation.
    pub value: Value,
    /// The outcome.
    pub outcome: Outcome,
    /// The index of the invocation among all events. Indexes serve as the history's logical clock.
    pub called: usize,
    /// The index of the response.
    pub ended: Option<usize>,
    /// The line numbers of the invocation and the response, for reports.
    pub lines: (usize, Option<usize>),
}

/// Parses a history. Events of the process `nemesis` are skipped, and other named processes get the next free numbers.
/// If every event has a numeric `time`, events are sorted by it. A `key` field names the register.
///
/// # Errors
/// Fails if a line cannot be parsed, or a response does not match an invocation.
pub fn read(text: &str) -> Result<Vec<Operation>, Malformed> {
    let text = decode(text.as_bytes(), Charset::Utf8).expect("a `str` is UTF-8");
    let mut operations: Vec<Operation> = Vec::new();
    let mut open: BTreeMap<i64, usize> = BTreeMap::new();
    for (time, (line, event)) in client_events(&text)?.into_iter().enumerate() {
        let Some(outcome) = event.outcome else {
            if open.insert(event.process, operations.len()).is_some() {
                let problem = format!(
                    "process {} invokes an operation before its previous one has completed",
                    event.process
                );
                return Err(Malformed::new(line, problem));
            }
            operations.push(Operation {
                process: event.process,
                f: event.f,
                value: event.value,
                outcome: Outcome::Unknown,
                called: time,
                ended: None,
                lines: (line, None),
            });
            continue;
        };
        let Some(index) = open.remove(&event.process) else {
            let problem = format!(
                "process {} completes an operation that it did not invoke",
                event.process
            );
            return Err(Malformed::new(line, problem));
        };
        let operation = &mut operations[index];
        if event.f != operation.f || !fits(&operation.f, &operation.value, &event.value) {
            let problem = format!(
                "process {} invoked `{} {}` on line {}, but this line completes `{} {}`",
                event.process,
                operation.f,
                operation.value,
                operation.lines.0,
                event.f,
                event.value
            );
            return Err(Malformed::new(line, problem));
        }
        operation.outcome = outcome;
        if outcome != Outcome::Unknown {
            operation.ended = Some(time);
            operation.lines.1 = Some(line);
        }
        if outcome == Outcome::Done && !event.value.is_null() {
            operation.value = event.value;
        }
    }
    Ok(operations)
}

/// Returns the client events with their line numbers, in time order.
fn client_events(text: &str) -> Result<Vec<(usize, Event)>, Malformed> {
    let all = events(text)?;
    let numbers = all
        .iter()
        .filter_map(|(_, event)| field(event, "process")?.as_i64());
    let free = numbers.max().map_or(0, |max| max.saturating_add(1));
    let mut names = BTreeMap::new();
    let mut number = |name: &str| {
        let next = free.saturating_add(names.len() as i64);
        *names.entry(name.to_owned()).or_insert(next)
    };
    let mut events = Vec::new();
    for (line, event) in all {
        events.extend(Event::of(line, &event, &mut number)?.map(|event| (line, event)));
    }
    if events.iter().all(|(_, event)| event.time.is_some()) {
        events.sort_by(|(_, a), (_, b)| a.time.partial_cmp(&b.time).unwrap_or(Ordering::Equal));
    }
    Ok(events)
}

fn field<'a>(event: &'a Value, name: &str) -> Option<&'a Value> {
    event.get(name).or_else(|| event.get(format!(":{name}")))
}

/// Normalizes whole floating-point numbers to integers, so that 3.0 equals 3.
fn plain(value: &Value) -> Value {
    match (value, value.as_f64()) {
        (Value::Array(items), _) => items.iter().map(plain).collect(),
        (_, Some(number)) if number.fract() == 0.0 && number.abs() < 1e15 => (number as i64).into(),
        _ => value.clone(),
    }
}

/// Returns whether a response matches an invocation: they must be equal except for the values read.
fn fits(f: &str, invoked: &Value, returned: &Value) -> bool {
    if invoked.is_null() || returned.is_null() {
        return true;
    }
    match (f, invoked, returned) {
        // With several registers, the value is a pair of the key and the value read.
        ("read", Value::Array(invoked), Value::Array(returned))
            if invoked.len() == 2 && returned.len() == 2 =>
        {
            invoked[0] == returned[0]
        }
        ("read", ..) => true,
        ("txn", Value::Array(invoked), Value::Array(returned)) => {
            let same = |(invoked, returned): (&Value, &Value)| {
                invoked[0] == returned[0]
                    && invoked[1] == returned[1]
                    && (invoked[0] == "r" || invoked[2] == returned[2])
            };
            invoked.len() == returned.len() && invoked.iter().zip(returned).all(same)
        }
        _ => invoked == returned,
    }
}

/// Parses all events with their line numbers, from JSON Lines, a JSON array or EDN.
fn events(text: &str) -> Result<Vec<(usize, Value)>, Malformed> {
    let mut start = text.trim_start().chars().filter(|c| !c.is_whitespace());
    let first = start.next();
    let second = start.next();
    let is_array = first == Some('[');
    let third = start.next();
    let inner = if is_array { third } else { second };
    if !matches!(inner, None | Some('"' | '}')) || first == Some('#') {
        return edn::read(text);
    }
    let malformed = |line, error: serde_json::Error| {
        let problem = error.to_string();
        let problem = problem.split(" at line").next().unwrap_or_default();
        Malformed::new(line, format!("column {}: {problem}", error.column()))
    };
    if is_array {
        let all: Vec<&RawValue> =
            serde_json::from_str(text).map_err(|error| malformed(error.line(), error))?;
        let mut line = 1;
        let mut at = 0;
        let event = |raw: &RawValue| {
            let from = raw.get().as_ptr() as usize - text.as_ptr() as usize;
            line += text[at..from].matches('\n').count();
            at = from;
            let event = serde_json::from_str(raw.get());
            event
                .map(|event| (line, event))
                .map_err(|error| malformed(line, error))
        };
        return all.into_iter().map(event).collect();
    }
    let lines = text
        .lines()
        .enumerate()
        .filter(|(_, line)| !line.trim().is_empty());
    let read = |(n, line)| match serde_json::from_str(line) {
        Ok(event) => Ok((n + 1, event)),
        Err(error) => Err(malformed(n + 1, error)),
    };
    lines.map(read).collect()
}

struct Event {
    process: i64,
    f: String,
    value: Value,
    time: Option<f64>,
    /// `None` for an invocation.
    outcome: Option<Outcome>,
}

impl Event {
    fn of(
        line: usize,
        event: &Value,
        number: &mut dyn FnMut(&str) -> i64,
    ) -> Result<Option<Event>, Malformed> {
        if !event.is_object() {
            return Err(Malformed::new(
                line,
                "an event must be an object with `process`, `type` and `f`",
            ));
        }
        let field = |name: &str| field(event, name);
        let text = |name: &str| {
            let text = field(name).and_then(Value::as_str);
            text.map(|text| text.trim_start_matches(':').to_owned())
                .ok_or_else(|| Malformed::new(line, format!("`{name}` is missing or not a string")))
        };
        let process = match field("process") {
            Some(Value::Number(number)) if number.is_i64() => number.as_i64().unwrap_or(0),
            Some(Value::String(name)) if name.trim_start_matches(':') == "nemesis" => {
                return Ok(None);
            }
            Some(Value::String(name)) => number(name),
            _ => {
                return Err(Malformed::new(
                    line,
                    "`process` is missing or not an integer",
                ));
            }
        };
        let outcome = match text("type")?.as_str() {
            "invoke" => None,
            "ok" => Some(Outcome::Done),
            "fail" => Some(Outcome::Failed),
            "info" => Some(Outcome::Unknown),
            other => {
                let problem = format!("`type` is `{other}`: expected invoke, ok, fail or info");
                return Err(Malformed::new(line, problem));
            }
        };
        let f = text("f")?;
        // A read carries its value in the response; all other operations carry it in the invocation.
        let has_value = outcome == (f == "read").then_some(Outcome::Done);
        let value = match (field("value").map(plain), field("key")) {
            (None, _) if has_value && ["read", "write", "cas", "txn"].contains(&f.as_str()) => {
                return Err(Malformed::new(
                    line,
                    "`value` is missing; use `null` for no value",
                ));
            }
            (value, Some(key))
                if f != "txn"
                    && (has_value
                        || outcome.is_none()
                        || value.as_ref().is_some_and(|v| !v.is_null())) =>
            {
                vec![plain(key), value.unwrap_or_default()].into()
            }
            (value, _) => value.unwrap_or_default(),
        };
        Ok(Some(Event {
            process,
            f,
            value,
            time: field("time").and_then(Value::as_f64),
            outcome,
        }))
    }
}
