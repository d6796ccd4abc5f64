//! Workloads: the client requests and the checkers for their responses.

use crate::network::{Answer, Operation, node_name};
use holdfast_hunt::history::{self, Level, Outcome};
use holdfast_sim::draw::Draws;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workload {
    Echo,
    UniqueIds,
    Broadcast,
    GSet,
    Counter,
    LinKv,
    TxnListAppend,
    TxnRwRegister,
}

const NAMES: [(&str, Workload); 9] = [
    ("echo", Workload::Echo),
    ("unique-ids", Workload::UniqueIds),
    ("broadcast", Workload::Broadcast),
    ("g-set", Workload::GSet),
    ("g-counter", Workload::Counter),
    ("pn-counter", Workload::Counter),
    ("lin-kv", Workload::LinKv),
    ("txn-list-append", Workload::TxnListAppend),
    ("txn-rw-register", Workload::TxnRwRegister),
];
const KEYS: u64 = 5;
/// Error codes of the protocol.
const KEY_DOES_NOT_EXIST: u64 = 20;

impl std::str::FromStr for Workload {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = NAMES.iter().find(|(known, _)| *known == name);
        found.map(|(_, workload)| *workload).ok_or_else(|| {
            let names: Vec<_> = NAMES.iter().map(|(name, _)| *name).collect();
            format!(
                "unknown workload `{name}`: expected one of {}",
                names.join(", ")
            )
        })
    }
}

impl Workload {
    pub fn has_topology(self) -> bool {
        self == Workload::Broadcast
    }

    pub fn has_final_reads(self) -> bool {
        self.last().is_some()
    }

    /// Returns the final request, which is sent to every node at the end of the run.
    pub fn last(self) -> Option<Value> {
        let is_so = matches!(
            self,
            Workload::Broadcast | Workload::GSet | Workload::Counter
        );
        is_so.then(|| json!({"type": "read"}))
    }

    /// Generates the next request. `number` must be unique.
    pub fn ask(self, draws: &mut Draws, number: u64) -> Value {
        let key = draws.range(0, KEYS);
        let reads = draws.chance(0.5);
        match self {
            Workload::Echo => json!({"type": "echo", "echo": format!("Please echo {number}")}),
            Workload::UniqueIds => json!({"type": "generate"}),
            Workload::Broadcast | Workload::GSet | Workload::Counter if reads => {
                json!({"type": "read"})
            }
            Workload::Broadcast => json!({"type": "broadcast", "message": number}),
            Workload::GSet => json!({"type": "add", "element": number}),
            Workload::Counter => json!({"type": "add", "delta": draws.range(1, 10)}),
            Workload::LinKv if reads => json!({"type": "read", "key": key}),
            Workload::LinKv if draws.chance(0.5) => {
                let (from, to) = (draws.range(0, 5), draws.range(0, 5));
                json!({"type": "cas", "key": key, "from": from, "to": to})
            }
            Workload::LinKv => json!({"type": "write", "key": key, "value": draws.range(0, 5)}),
            Workload::TxnListAppend | Workload::TxnRwRegister => {
                let kind = if self == Workload::TxnListAppend {
                    "append"
                } else {
                    "w"
                };
                let step = |index: u64, draws: &mut Draws| {
                    // Rotate the keys so that lists do not grow without bound.
                    let key = draws.range(0, KEYS) + number / 100 * KEYS;
                    match draws.chance(0.5) {
                        true => json!(["r", key, null]),
                        false => json!([kind, key, number * 10 + index]),
                    }
                };
                let length = draws.range(1, 5);
                let steps: Vec<_> = (0..length).map(|index| step(index, draws)).collect();
                json!({"type": "txn", "txn": steps})
            }
        }
    }

    /// Checks the operations. Returns a one-line summary, or `Err` describing the violation.
    pub fn judge(self, operations: &[Operation]) -> Result<String, String> {
        let done = operations
            .iter()
            .filter(|one| matches!(one.answer, Answer::Done(_)))
            .count();
        if done == 0 {
            return Err(format!(
                "none of the {} operations succeeded",
                operations.len()
            ));
        }
        let is_read = |one: &&Operation| one.request["type"] == "read";
        let mut reads = operations.iter().filter(is_read).peekable();
        // Code 20 (key does not exist) counts as a successful read.
        if reads.peek().is_some()
            && !reads.any(|one| matches!(one.answer, Answer::Done(_) | Answer::Refused(20)))
        {
            return Err("no read succeeded, so there is nothing to check".into());
        }
        let summary = match self {
            Workload::Echo => echoes(operations)?,
            Workload::UniqueIds => unique(operations)?,
            Workload::Broadcast => set(operations, "message", "messages")?,
            Workload::GSet => set(operations, "element", "value")?,
            Workload::Counter => counter(operations)?,
            Workload::LinKv | Workload::TxnListAppend | Workload::TxnRwRegister => {
                history(self, operations)?
            }
        };
        Ok(format!(
            "PASSED, {done} of {} operations succeeded: {summary}",
            operations.len()
        ))
    }
}

/// Returns the successful operations of one type, each with its response.
fn answers<'a>(
    operations: &'a [Operation],
    kind: &'a str,
) -> impl Iterator<Item = (&'a Operation, &'a Value)> {
    operations.iter().filter_map(move |one| match &one.answer {
        Answer::Done(body) if one.request["type"] == kind => Some((one, body)),
        _ => None,
    })
}

fn echoes(operations: &[Operation]) -> Result<String, String> {
    match answers(operations, "echo").find(|(one, body)| body["echo"] != one.request["echo"]) {
        Some((one, body)) => Err(format!(
            "request {} got the wrong response {body}",
            one.request
        )),
        None => Ok("every echo matches its request".into()),
    }
}

fn unique(operations: &[Operation]) -> Result<String, String> {
    let mut seen = BTreeMap::new();
    for (one, body) in answers(operations, "generate") {
        let id = body["id"].to_string();
        if id == "null" {
            return Err(format!(
                "response from {} is missing `id`: {body}",
                node_name(one.node)
            ));
        }
        if let Some(other) = seen.insert(id.clone(), one.node) {
            return Err(format!(
                "duplicate id {id}, generated by {} and by {}",
                node_name(other),
                node_name(one.node)
            ));
        }
    }
    Ok(format!("{} unique ids", seen.len()))
}

/// Checks that every node ends up with all acknowledged elements, and has no element that was never added.
fn set(operations: &[Operation], field: &str, read: &str) -> Result<String, String> {
    let added = operations
        .iter()
        .filter(|one| !one.request[field].is_null());
    let added: BTreeMap<String, bool> = added
        .map(|one| {
            (
                one.request[field].to_string(),
                matches!(one.answer, Answer::Done(_)),
            )
        })
        .collect();
    let mut lasts = 0;
    for (one, body) in answers(operations, "read") {
        let Some(values) = body[read].as_array() else {
            return Err(format!(
                "response from {} is missing the list `{read}`: {body}",
                node_name(one.node)
            ));
        };
        let values: BTreeSet<String> = values.iter().map(Value::to_string).collect();
        if let Some(strange) = values.iter().find(|value| !added.contains_key(*value)) {
            return Err(format!(
                "{} returned {strange}, which was never added",
                node_name(one.node)
            ));
        }
        if one.is_last {
            lasts += 1;
            let mut sure = added.iter().filter(|(_, is_done)| **is_done);
            if let Some((lost, _)) = sure.find(|(value, _)| !values.contains(*value)) {
                return Err(format!(
                    "the final read from {} is missing {lost}, which was acknowledged",
                    node_name(one.node)
                ));
            }
        }
    }
    match lasts {
        0 => Err("no node responded to the final read".into()),
        _ => Ok(format!(
            "{} values, present in the final reads of all nodes",
            added.len()
        )),
    }
}

fn counter(operations: &[Operation]) -> Result<String, String> {
    let deltas = operations.iter().filter(|one| one.request["type"] == "add");
    let (mut low, mut high) = (0, 0);
    for one in deltas {
        let delta = one.request["delta"].as_i64().unwrap_or(0);
        match one.answer {
            Answer::Done(_) => (low, high) = (low + delta, high + delta),
            Answer::Refused(_) => {}
            Answer::Unknown => (low, high) = (low.min(low + delta), high.max(high + delta)),
        }
    }
    for (one, body) in answers(operations, "read").filter(|(one, _)| one.is_last) {
        let value = body["value"].as_i64();
        if value.is_none_or(|value| value < low || value > high) {
            let node = node_name(one.node);
            return Err(format!(
                "the final read from {node} returned {}; expected {low} to {high}",
                body["value"]
            ));
        }
    }
    Ok(format!("final value {low} on all nodes"))
}

fn history(workload: Workload, operations: &[Operation]) -> Result<String, String> {
    let all: Vec<_> = operations.iter().map(operation).collect();
    let judged =
        history::judge(&all).map_err(|malformed| format!("malformed responses: {malformed}"))?;
    let level = match workload {
        Workload::LinKv => Level::Strict,
        _ => Level::Serializable,
    };
    match judged.level {
        Some(holds) if holds >= level => Ok(judged.to_string().trim_end().to_owned()),
        _ => Err(judged.to_string().trim_end().to_owned()),
    }
}

/// Converts the operation to a history operation.
fn operation(one: &Operation) -> history::Operation {
    let request = &one.request;
    let kind = request["type"].as_str().unwrap_or_default();
    let (outcome, body) = match &one.answer {
        Answer::Done(body) => (Outcome::Done, body),
        // The key has not been written yet.
        Answer::Refused(KEY_DOES_NOT_EXIST) if kind == "read" => (Outcome::Done, &Value::Null),
        Answer::Refused(_) => (Outcome::Failed, &Value::Null),
        Answer::Unknown => (Outcome::Unknown, &Value::Null),
    };
    let value = match kind {
        "txn" => match body["txn"].is_array() {
            true => body["txn"].clone(),
            false => request["txn"].clone(),
        },
        "read" => json!([request["key"], body["value"]]),
        "cas" => json!([request["key"], [request["from"], request["to"]]]),
        _ => json!([request["key"], request["value"]]),
    };
    history::Operation {
        process: i64::from(one.client),
        f: kind.to_owned(),
        value,
        outcome,
        called: one.called,
        ended: one.ended,
        lines: (one.called, one.ended),
    }
}
