//! Workloads: the client requests and the checkers for their responses.

use holdfast_hunt::history::{self, Level, Outcome};
use holdfast_sim::draw::SeededRng;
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

/// A client request and its response.
pub struct Operation {
    pub client: u32,
    /// The node that received the request.
    pub node: u32,
    pub request: Value,
    pub response: Response,
    /// Whether it is one of the final reads.
    pub is_last: bool,
    /// Positions in the sequence of all invocations and responses, starting at 1.
    pub called: usize,
    pub ended: Option<usize>,
}

pub enum Response {
    Done(Value),
    /// A definite failure: the operation did not take effect.
    Rejected(u64),
    /// The outcome is indeterminate.
    Unknown,
}

pub fn node_name(node: u32) -> String {
    format!("n{node}")
}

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
    pub fn next_request(self, rng: &mut SeededRng, number: u64) -> Value {
        let key = rng.range(0, KEYS);
        let reads = rng.chance(0.5);
        match self {
            Workload::Echo => json!({"type": "echo", "echo": format!("Please echo {number}")}),
            Workload::UniqueIds => json!({"type": "generate"}),
            Workload::Broadcast | Workload::GSet | Workload::Counter if reads => {
                json!({"type": "read"})
            }
            Workload::Broadcast => json!({"type": "broadcast", "message": number}),
            Workload::GSet => json!({"type": "add", "element": number}),
            Workload::Counter => json!({"type": "add", "delta": rng.range(1, 10)}),
            Workload::LinKv if reads => json!({"type": "read", "key": key}),
            Workload::LinKv if rng.chance(0.5) => {
                let from = rng.range(0, 5);
                let to = rng.range(0, 5);
                json!({"type": "cas", "key": key, "from": from, "to": to})
            }
            Workload::LinKv => json!({"type": "write", "key": key, "value": rng.range(0, 5)}),
            Workload::TxnListAppend | Workload::TxnRwRegister => {
                let kind = if self == Workload::TxnListAppend {
                    "append"
                } else {
                    "w"
                };
                let step = |index: u64, rng: &mut SeededRng| {
                    // Rotate the keys so that lists do not grow without bound.
                    let key = rng.range(0, KEYS) + number / 100 * KEYS;
                    if rng.chance(0.5) {
                        json!(["r", key, null])
                    } else {
                        json!([kind, key, number * 10 + index])
                    }
                };
                let length = rng.range(1, 5);
                let steps: Vec<_> = (0..length).map(|index| step(index, rng)).collect();
                json!({"type": "txn", "txn": steps})
            }
        }
    }

    /// Checks the operations. Returns a one-line summary, or `Err` describing the violation.
    pub fn check(self, operations: &[Operation]) -> Result<String, String> {
        let done = operations
            .iter()
            .filter(|operation| matches!(operation.response, Response::Done(_)))
            .count();
        if done == 0 {
            return Err(format!(
                "none of the {} operations succeeded",
                operations.len()
            ));
        }
        let is_read = |operation: &&Operation| operation.request["type"] == "read";
        let mut reads = operations.iter().filter(is_read).peekable();
        // Code 20 (key does not exist) counts as a successful read.
        if reads.peek().is_some()
            && !reads.any(|operation| {
                matches!(
                    operation.response,
                    Response::Done(_) | Response::Rejected(20)
                )
            })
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
fn responses<'a>(
    operations: &'a [Operation],
    kind: &'a str,
) -> impl Iterator<Item = (&'a Operation, &'a Value)> {
    operations
        .iter()
        .filter_map(move |operation| match &operation.response {
            Response::Done(body) if operation.request["type"] == kind => Some((operation, body)),
            _ => None,
        })
}

fn echoes(operations: &[Operation]) -> Result<String, String> {
    match responses(operations, "echo")
        .find(|(operation, body)| body["echo"] != operation.request["echo"])
    {
        Some((operation, body)) => Err(format!(
            "request {} got the wrong response {body}",
            operation.request
        )),
        None => Ok("every echo matches its request".into()),
    }
}

fn unique(operations: &[Operation]) -> Result<String, String> {
    let mut seen = BTreeMap::new();
    for (operation, body) in responses(operations, "generate") {
        let id = body["id"].to_string();
        if id == "null" {
            return Err(format!(
                "response from {} is missing `id`: {body}",
                node_name(operation.node)
            ));
        }
        if let Some(other) = seen.insert(id.clone(), operation.node) {
            return Err(format!(
                "duplicate id {id}, generated by {} and by {}",
                node_name(other),
                node_name(operation.node)
            ));
        }
    }
    Ok(format!("{} unique ids", seen.len()))
}

/// Checks that every node ends up with all acknowledged elements, and has no element that was never added.
fn set(operations: &[Operation], field: &str, read: &str) -> Result<String, String> {
    let added = operations
        .iter()
        .filter(|operation| !operation.request[field].is_null());
    let added: BTreeMap<String, bool> = added
        .map(|operation| {
            (
                operation.request[field].to_string(),
                matches!(operation.response, Response::Done(_)),
            )
        })
        .collect();
    let mut lasts = 0;
    for (operation, body) in responses(operations, "read") {
        let Some(values) = body[read].as_array() else {
            return Err(format!(
                "response from {} is missing the list `{read}`: {body}",
                node_name(operation.node)
            ));
        };
        let values: BTreeSet<String> = values.iter().map(Value::to_string).collect();
        if let Some(strange) = values.iter().find(|value| !added.contains_key(*value)) {
            return Err(format!(
                "{} returned {strange}, which was never added",
                node_name(operation.node)
            ));
        }
        if operation.is_last {
            lasts += 1;
            let mut sure = added.iter().filter(|(_, is_done)| **is_done);
            if let Some((lost, _)) = sure.find(|(value, _)| !values.contains(*value)) {
                return Err(format!(
                    "the final read from {} is missing {lost}, which was acknowledged",
                    node_name(operation.node)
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
    let deltas = operations
        .iter()
        .filter(|operation| operation.request["type"] == "add");
    let mut low = 0;
    let mut high = 0;
    for operation in deltas {
        let delta = operation.request["delta"].as_i64().unwrap_or(0);
        match operation.response {
            Response::Done(_) => (low, high) = (low + delta, high + delta),
            Response::Rejected(_) => {}
            Response::Unknown => (low, high) = (low.min(low + delta), high.max(high + delta)),
        }
    }
    for (operation, body) in
        responses(operations, "read").filter(|(operation, _)| operation.is_last)
    {
        let value = body["value"].as_i64();
        if value.is_none_or(|value| value < low || value > high) {
            let node = node_name(operation.node);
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
    let result =
        history::check(&all).map_err(|malformed| format!("malformed responses: {malformed}"))?;
    let level = match workload {
        Workload::LinKv => Level::Strict,
        _ => Level::Serializable,
    };
    match result.level {
        Some(holds) if holds >= level => Ok(result.to_string().trim_end().to_owned()),
        _ => Err(result.to_string().trim_end().to_owned()),
    }
}

/// Converts the operation to a history operation.
fn operation(operation: &Operation) -> history::Operation {
    let request = &operation.request;
    let kind = request["type"].as_str().unwrap_or_default();
    let (outcome, body) = match &operation.response {
        Response::Done(body) => (Outcome::Done, body),
        // The key has not been written yet.
        Response::Rejected(KEY_DOES_NOT_EXIST) if kind == "read" => (Outcome::Done, &Value::Null),
        Response::Rejected(_) => (Outcome::Failed, &Value::Null),
        Response::Unknown => (Outcome::Unknown, &Value::Null),
    };
    let value = match kind {
        "txn" => {
            if body["txn"].is_array() {
                body["txn"].clone()
            } else {
                request["txn"].clone()
            }
        }
        "read" => json!([request["key"], body["value"]]),
        "cas" => json!([request["key"], [request["from"], request["to"]]]),
        _ => json!([request["key"], request["value"]]),
    };
    history::Operation {
        process: i64::from(operation.client),
        f: kind.to_owned(),
        value,
        outcome,
        called: operation.called,
        ended: operation.ended,
        lines: (operation.called, operation.ended),
    }
}
