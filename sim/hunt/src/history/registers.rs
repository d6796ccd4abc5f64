//! Checks histories of registers.

use super::{Level, Malformed, Operation, Outcome, graph::Graph};
use holdfast_sim::check::linearizability::{self, Model, Verdict, check};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of search steps per register.
const MAX_STEPS: u64 = 20_000_000;

/// The index of a value. Index 0 is the initial value.
type Number = u32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    Read,
    Write(Number),
    Set { from: Number, to: Number },
}

/// The operations on one register, and their indexes in the history.
#[derive(Default)]
struct Register {
    calls: Vec<linearizability::Operation<Call, Number>>,
    indexes: Vec<usize>,
}

struct Values(BTreeMap<String, Number>);

impl Values {
    fn number(&mut self, value: &Value) -> Number {
        let next = self.0.len() as Number;
        *self.0.entry(value.to_string()).or_insert(next)
    }
}

impl Model for Values {
    type Call = Call;
    type Return = Number;
    type State = Number;

    fn initial(&self) -> Number {
        0
    }

    fn step(&self, state: &Number, call: &Call, returned: Option<&Number>) -> Option<Number> {
        match call {
            Call::Read => returned.is_none_or(|read| read == state).then_some(*state),
            Call::Write(value) => Some(*value),
            Call::Set { from, to } if from == state => Some(*to),
            // With no response, the comparison may have failed.
            Call::Set { .. } => returned.is_none().then_some(*state),
        }
    }

    fn is_read(&self, call: &Call, _: &Number) -> bool {
        *call == Call::Read
    }

    fn are_interchangeable(&self, a: &Call, b: &Call) -> bool {
        a == b
    }
}

pub(super) fn check_registers(
    operations: &[Operation],
) -> Result<(Option<Level>, Vec<String>), Malformed> {
    let mut values = Values(BTreeMap::from([(Value::Null.to_string(), 0)]));
    // A written pair is interpreted as a key and a value.
    let has_keys = operations.iter().any(|operation| {
        operation.f == "write"
            && operation
                .value
                .as_array()
                .is_some_and(|pair| pair.len() == 2)
    });
    let mut registers: BTreeMap<String, Register> = BTreeMap::new();
    for (index, operation) in operations.iter().enumerate() {
        let (key, value) = match (&operation.value, has_keys) {
            (Value::Array(pair), true) if pair.len() == 2 => (pair[0].to_string(), &pair[1]),
            (_, true) => {
                let problem = "expected a `[key, value]` pair, as on other lines";
                return Err(Malformed::new(operation.lines.0, problem));
            }
            (value, false) => (String::new(), value),
        };
        let call = match (operation.f.as_str(), value) {
            ("read", _) => Call::Read,
            ("write", value) => Call::Write(values.number(value)),
            ("cas", Value::Array(pair)) if pair.len() == 2 => Call::Set {
                from: values.number(&pair[0]),
                to: values.number(&pair[1]),
            },
            ("cas", _) => {
                return Err(Malformed::new(
                    operation.lines.0,
                    "the value of `cas` must be `[from, to]`",
                ));
            }
            (other, _) => {
                let problem = format!("`f` is `{other}`: expected read, write, cas or txn");
                return Err(Malformed::new(operation.lines.0, problem));
            }
        };
        let is_useless = call == Call::Read && operation.outcome == Outcome::Unknown;
        if operation.outcome == Outcome::Failed || is_useless {
            continue;
        }
        let read = if call == Call::Read {
            values.number(value)
        } else {
            0
        };
        let register = registers.entry(key).or_default();
        register.indexes.push(index);
        register.calls.push(linearizability::Operation {
            called: operation.called as u64,
            returned: operation.ended.map(|ended| (ended as u64, read)),
            call,
        });
    }
    let mut reason = unwritten(operations, &registers);
    if !reason.is_empty() {
        return Ok((Some(Level::Nothing), reason));
    }
    for (key, register) in &registers {
        match check(&values, &register.calls, MAX_STEPS) {
            Verdict::Linearizable => {}
            Verdict::Undecided => return Ok((None, Vec::new())),
            Verdict::Violation { longest, stuck } => {
                let describe_at = |index: &usize| describe(&operations[register.indexes[*index]]);
                reason.push(match key.as_str() {
                    "" => "no valid order exists for these operations:".to_owned(),
                    key => format!("register {key}: no valid order exists for these operations:"),
                });
                let before = longest.iter().rev().take(3).rev().map(describe_at);
                reason.extend(before.map(|line| format!("  after {line}")));
                reason.push(format!("  {}", describe_at(&stuck)));
            }
        }
    }
    let level = match reason.is_empty() {
        true => Level::Strict,
        false if are_sessions_right(operations, &registers) => Level::Sessions,
        false => Level::Nothing,
    };
    Ok((Some(level), reason))
}

/// Describes reads of values that were never written, or whose write failed.
fn unwritten(operations: &[Operation], registers: &BTreeMap<String, Register>) -> Vec<String> {
    let mut reason = Vec::new();
    for register in registers.values() {
        let mut written = BTreeSet::from([0]);
        for call in &register.calls {
            if let Call::Write(value) | Call::Set { to: value, .. } = call.call {
                written.insert(value);
            }
        }
        for (call, index) in register.calls.iter().zip(&register.indexes) {
            if let (Call::Read, Some((_, value))) = (call.call, &call.returned)
                && !written.contains(value)
            {
                reason.push(format!(
                    "read of a value that was never written, or whose write failed: {}",
                    describe(&operations[*index])
                ));
            }
        }
    }
    reason.truncate(10);
    reason
}

fn describe(operation: &Operation) -> String {
    let Operation {
        process,
        f,
        value,
        lines,
        ..
    } = operation;
    let (called, ended) = lines;
    let until = ended.map_or_else(|| "no response".to_owned(), |ended| format!("to {ended}"));
    format!("{f} {value} by process {process} (line {called}, {until})")
}

/// Returns whether each register's values have an order that is consistent with every client's reads and writes. Values
/// written more than once are ignored.
fn are_sessions_right(operations: &[Operation], registers: &BTreeMap<String, Register>) -> bool {
    registers.values().all(|register| {
        let mut writers: BTreeMap<Number, usize> = BTreeMap::new();
        for call in &register.calls {
            if let Call::Write(value) | Call::Set { to: value, .. } = call.call {
                *writers.entry(value).or_default() += 1;
            }
        }
        let is_known = |value: &Number| {
            *value == 0 && !writers.contains_key(value) || writers.get(value) == Some(&1)
        };
        let mut last: BTreeMap<i64, Number> = BTreeMap::new();
        let mut order = Graph::default();
        let mut follow = |process, value| {
            if !is_known(&value) {
                return;
            }
            if let Some(before) = last.insert(process, value)
                && before != value
            {
                order.add(before, value, 0);
            }
        };
        for (call, index) in register.calls.iter().zip(&register.indexes) {
            let process = operations[*index].process;
            match (call.call, &call.returned) {
                (Call::Read, Some((_, value))) => follow(process, *value),
                (Call::Write(value), _) => follow(process, value),
                (Call::Set { from, to }, Some(_)) => {
                    follow(process, from);
                    follow(process, to);
                }
                _ => {}
            }
        }
        order.cycle(&[0]).is_none()
    })
}
