//! Checks histories of transactions for dependency cycles: Adya's anomaly classes (1999), detected as in Elle
//! (Kingsbury and Alvaro 2020).

use super::{Level, Malformed, Operation, Outcome, graph::Graph};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Kinds of graph edges: the reasons why one transaction precedes another.
const REPLACED: u8 = 0;
const READ: u8 = 1;
const MISSED: u8 = 2;
const SAME_CLIENT: u8 = 3;
const ENDED_BEFORE: u8 = 4;
/// Inferred edges: this transaction saw a value that was observed before the next transaction's, in client order or in
/// real time.
const SEEN_LATER: u8 = 5;
const SEEN_LATER_BY_TIME: u8 = 6;
/// If a key has more values than this, only adjacent values are compared by time.
const MANY_VALUES: usize = 500;

#[derive(Clone, Debug)]
enum Step {
    /// A read of a list, or of a single value represented as a list of at most one element.
    Read(String, Option<Vec<String>>),
    Append(String, String),
    Write(String, String),
}

struct Transaction<'a> {
    operation: &'a Operation,
    steps: Vec<Step>,
}

impl<'a> Transaction<'a> {
    fn of(operation: &'a Operation) -> Result<Self, Malformed> {
        let malformed = |problem: String| Malformed::new(operation.lines.0, problem);
        let steps = operation
            .value
            .as_array()
            .filter(|_| operation.f == "txn")
            .ok_or_else(|| {
                let problem = format!(
                    "`f` is `{}`: a transactional history may contain only `txn` operations whose value is a list of steps",
                    operation.f
                );
                malformed(problem)
            })?;
        let step = |step: &Value| {
            let Some([kind, key, value]) = step.as_array().map(Vec::as_slice) else {
                return Err(malformed(format!(
                    "invalid step {step}: expected `[kind, key, value]`"
                )));
            };
            let key = key.to_string();
            let text = value.to_string();
            match kind.as_str().unwrap_or_default() {
                // The values read are unknown unless the transaction succeeded.
                "r" if operation.outcome != Outcome::Done => Ok(Step::Read(key, None)),
                "r" => Ok(Step::Read(
                    key,
                    Some(match value {
                        Value::Null => Vec::new(),
                        Value::Array(elements) => elements.iter().map(Value::to_string).collect(),
                        _ => vec![text],
                    }),
                )),
                "append" => Ok(Step::Append(key, text)),
                "w" => Ok(Step::Write(key, text)),
                _ => Err(malformed(format!(
                    "invalid step kind {kind}: expected r, append or w"
                ))),
            }
        };
        Ok(Transaction {
            operation,
            steps: steps.iter().map(step).collect::<Result<_, _>>()?,
        })
    }

    fn describe(&self) -> String {
        let Operation {
            process,
            value,
            lines: (called, _),
            ..
        } = self.operation;
        format!("{value} by process {process} (line {called})")
    }
}

/// The transaction that wrote a value, and whether that was its last write to the key.
struct Writer {
    transaction: usize,
    is_last: bool,
}

/// The transactions that observed a value, and when.
struct Seen {
    first_end: usize,
    last_call: usize,
    by: Vec<usize>,
}

struct Checker<'a> {
    transactions: Vec<Transaction<'a>>,
    writers: HashMap<(String, String), Writer>,
    /// The writers of each key that is not a list.
    written: BTreeMap<String, Vec<usize>>,
    /// The longest observed prefix of each list.
    orders: BTreeMap<String, Vec<String>>,
    graph: Graph,
    /// A lost update: several transactions that overwrote the same value.
    lost: Option<Vec<usize>>,
    reasons: Vec<String>,
}

pub(super) fn check_transactions(
    operations: &[Operation],
) -> Result<(Option<Level>, Vec<String>), Malformed> {
    let transactions = operations.iter().map(Transaction::of);
    let mut checker = Checker {
        transactions: transactions.collect::<Result<_, _>>()?,
        writers: HashMap::new(),
        written: BTreeMap::new(),
        orders: BTreeMap::new(),
        graph: Graph::default(),
        lost: None,
        reasons: Vec::new(),
    };
    checker.find_writers()?;
    checker.read_orders();
    checker.read_values();
    checker.follow_values();
    checker.follow_time();
    if !checker.reasons.is_empty() {
        return Ok((Some(Level::Nothing), checker.reasons));
    }
    let (level, cycle) = checker.weakest_cycle();
    checker.reasons.extend(cycle.into_iter().flatten());
    Ok((Some(level), checker.reasons))
}

impl Checker<'_> {
    fn find_writers(&mut self) -> Result<(), Malformed> {
        for (index, transaction) in self.transactions.iter().enumerate() {
            let mut last: BTreeMap<&str, &str> = BTreeMap::new();
            for step in &transaction.steps {
                let (Step::Append(key, value) | Step::Write(key, value)) = step else {
                    continue;
                };
                if matches!(step, Step::Write(..)) {
                    let written = self.written.entry(key.clone()).or_default();
                    if transaction.operation.outcome == Outcome::Done {
                        written.push(index);
                    }
                }
                let writer = Writer {
                    transaction: index,
                    is_last: true,
                };
                if let Some(before) = last.insert(key, value)
                    && let Some(writer) = self.writers.get_mut(&(key.clone(), before.to_owned()))
                {
                    writer.is_last = false;
                }
                if let Some(other) = self.writers.insert((key.clone(), value.clone()), writer) {
                    let problem = format!(
                        "{value} is written to {key} both here and on line {}: written values must be unique per key",
                        self.transactions[other.transaction].operation.lines.0
                    );
                    return Err(Malformed::new(transaction.operation.lines.0, problem));
                }
            }
        }
        Ok(())
    }

    /// Infers the order of each list. All reads of a list must agree on it.
    fn read_orders(&mut self) {
        let mut reason = Vec::new();
        for transaction in &self.transactions {
            let mut own: BTreeMap<&str, Vec<&String>> = BTreeMap::new();
            for step in &transaction.steps {
                match step {
                    Step::Append(key, value) => own.entry(key).or_default().push(value),
                    Step::Write(..) | Step::Read(_, None) => {}
                    Step::Read(key, Some(read)) => {
                        if self.written.contains_key(key) {
                            continue;
                        }
                        let own_writes = own
                            .get(key.as_str())
                            .map_or(&[][..], |own_writes| &own_writes[..]);
                        if !read
                            .iter()
                            .rev()
                            .zip(own_writes.iter().rev())
                            .all(|(a, b)| a == *b)
                            || read.len() < own_writes.len()
                        {
                            reason.push(format!(
                                "transaction does not read its own append: {}",
                                transaction.describe()
                            ));
                        }
                        let known = self.orders.entry(key.clone()).or_default();
                        let common = known.len().min(read.len());
                        // The transaction's own elements may come later, if it does not commit at the point where it
                        // appears to.
                        if known[..common] != read[..common] {
                            reason.push(format!(
                                "incompatible order of elements in {key}: {}",
                                transaction.describe()
                            ));
                        } else if read.len() > known.len() {
                            known.clone_from(read);
                        }
                        let distinct: BTreeSet<_> = read.iter().collect();
                        if distinct.len() < read.len() {
                            reason.push(format!(
                                "duplicate element in {key}: {}",
                                transaction.describe()
                            ));
                        }
                    }
                }
            }
        }
        self.reasons.extend(reason);
    }

    /// Adds the dependencies implied by reads, and detects reads of values that should not be visible.
    fn read_values(&mut self) {
        let mut edges = Vec::new();
        let mut reason = Vec::new();
        let writer = |key: &str, value: &str| self.writers.get(&(key.to_owned(), value.to_owned()));
        // Consecutive list elements give a write-write dependency.
        for (key, order) in &self.orders {
            for pair in order.windows(2) {
                if let (Some(source), Some(next)) = (writer(key, &pair[0]), writer(key, &pair[1])) {
                    edges.push((source.transaction, next.transaction, REPLACED));
                }
            }
        }
        // Appended elements that were never read come after all observed elements.
        let mut unread: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (index, transaction) in self.transactions.iter().enumerate() {
            for step in &transaction.steps {
                if let Step::Append(key, value) = step
                    && transaction.operation.outcome == Outcome::Done
                    && !self
                        .orders
                        .get(key)
                        .is_some_and(|order| order.contains(value))
                {
                    unread.entry(key).or_default().push(index);
                }
            }
        }
        // A write that follows a read overwrites the value that was read.
        let mut replaced: BTreeMap<(&str, Option<&str>), Vec<usize>> = BTreeMap::new();
        for (index, transaction) in self.transactions.iter().enumerate() {
            let mut read: BTreeMap<&str, Option<&str>> = BTreeMap::new();
            for step in &transaction.steps {
                match step {
                    Step::Read(key, Some(values)) => {
                        read.insert(key, values.last().map(String::as_str));
                    }
                    Step::Write(key, value) => {
                        if let Some(before) = read.insert(key, Some(value))
                            && transaction.operation.outcome != Outcome::Failed
                        {
                            replaced.entry((key, before)).or_default().push(index);
                        }
                    }
                    _ => {}
                }
            }
        }
        let is_done =
            |index: &&usize| self.transactions[**index].operation.outcome == Outcome::Done;
        let sure = replaced
            .values()
            .map(|by| by.iter().filter(is_done).copied());
        self.lost = sure
            .map(Iterator::collect::<Vec<_>>)
            .find(|by| by.len() > 1);
        for ((key, before), by) in &replaced {
            if let Some(source) = before.and_then(|before| writer(key, before)) {
                edges.extend(by.iter().map(|by| (source.transaction, *by, REPLACED)));
            }
        }
        for (index, transaction) in self.transactions.iter().enumerate() {
            for step in &transaction.steps {
                let Step::Read(key, Some(values)) = step else {
                    continue;
                };
                let last = values.last().map(String::as_str);
                if let Some(last) = last {
                    match writer(key, last) {
                        None => reason.push(format!(
                            "{last} was never written to {key}: {}",
                            transaction.describe()
                        )),
                        Some(source) if source.transaction == index => {}
                        Some(source) => {
                            let other = &self.transactions[source.transaction];
                            if !source.is_last {
                                reason.push(format!(
                                    "intermediate read of another transaction: {}",
                                    transaction.describe()
                                ));
                            }
                            edges.push((source.transaction, index, READ));
                            if other.operation.outcome == Outcome::Failed {
                                reason.push(format!(
                                    "read of an aborted write: {}",
                                    transaction.describe()
                                ));
                            }
                        }
                    }
                }
                if let Some(by) = replaced.get(&(key.as_str(), last)) {
                    edges.extend(by.iter().map(|by| (index, *by, MISSED)));
                }
                if last.is_none() {
                    // The key had no value yet.
                    let later = self.written.get(key).into_iter().flatten();
                    edges.extend(later.map(|later| (index, *later, MISSED)));
                }
                if let Some(order) = self.orders.get(key) {
                    match order.get(values.len()) {
                        Some(next) => {
                            edges.extend(
                                writer(key, next).map(|next| (index, next.transaction, MISSED)),
                            );
                        }
                        None => {
                            let later = unread.get(key.as_str()).into_iter().flatten();
                            edges.extend(later.map(|later| (index, *later, MISSED)));
                        }
                    }
                }
            }
        }
        self.reasons.extend(reason);
        for (from, to, kind) in edges.into_iter().filter(|(from, to, _)| from != to) {
            self.graph.add(from as u32, to as u32, kind);
        }
    }

    /// Infers the version order of registers from observations: in a serial order, a transaction that sees a value
    /// precedes the writer of any value that was observed later.
    fn follow_values(&mut self) {
        let mut edges = Vec::new();
        for key in self.written.keys() {
            let mut seen: BTreeMap<&str, Seen> = BTreeMap::new();
            let mut last: BTreeMap<i64, &str> = BTreeMap::new();
            let mut pairs = BTreeSet::new();
            for (index, transaction) in self.transactions.iter().enumerate() {
                let operation = transaction.operation;
                let Some(ended) = operation
                    .ended
                    .filter(|_| operation.outcome == Outcome::Done)
                else {
                    continue;
                };
                for step in &transaction.steps {
                    let value = match step {
                        Step::Write(other, value) if other == key => value,
                        Step::Read(other, Some(values)) if other == key => match values.last() {
                            Some(value) => value,
                            None => continue,
                        },
                        _ => continue,
                    };
                    let seen = seen.entry(value).or_insert(Seen {
                        first_end: ended,
                        last_call: operation.called,
                        by: Vec::new(),
                    });
                    seen.first_end = seen.first_end.min(ended);
                    seen.last_call = seen.last_call.max(operation.called);
                    seen.by.push(index);
                    if let Some(before) = last.insert(operation.process, value)
                        && before != value
                    {
                        pairs.insert((before, value.as_str(), SEEN_LATER));
                    }
                }
            }
            let mut order: Vec<_> = seen.iter().collect();
            order.sort_by_key(|(_, seen)| seen.first_end);
            let latest = order.iter().max_by_key(|(_, seen)| seen.last_call).copied();
            for (index, (value, entry)) in order.iter().enumerate() {
                let others = if order.len() <= MANY_VALUES {
                    &order[..]
                } else {
                    &order[index + 1..(index + 2).min(order.len())]
                };
                for (other, next) in others.iter().copied().chain(latest) {
                    if other != *value && entry.first_end < next.last_call {
                        pairs.insert((value, other, SEEN_LATER_BY_TIME));
                    }
                }
            }
            for (before, after, kind) in pairs {
                let writer = self.writers.get(&(key.clone(), after.to_owned()));
                if let (Some(writer), Some(seen)) = (writer, seen.get(before)) {
                    edges.extend(seen.by.iter().map(|by| (*by, writer.transaction, kind)));
                }
            }
        }
        for (from, to, kind) in edges.into_iter().filter(|(from, to, _)| from != to) {
            self.graph.add(from as u32, to as u32, kind);
        }
    }

    /// Adds real-time and per-client ordering edges.
    fn follow_time(&mut self) {
        let mut events = Vec::new();
        for (index, transaction) in self.transactions.iter().enumerate() {
            let operation = transaction.operation;
            if operation.outcome == Outcome::Failed {
                continue;
            }
            events.push((operation.called, false, index));
            events.extend(operation.ended.map(|ended| (ended, true, index)));
        }
        events.sort_unstable();
        let mut last: BTreeMap<i64, usize> = BTreeMap::new();
        // The frontier of completed transactions: those that do not precede another completed transaction.
        let mut ended: BTreeSet<usize> = BTreeSet::new();
        for (_, is_end, index) in events {
            let operation = self.transactions[index].operation;
            if is_end {
                let called = operation.called;
                ended.retain(|other| {
                    let end = self.transactions[*other].operation.ended;
                    end.is_some_and(|end| end > called)
                });
                ended.insert(index);
                last.insert(operation.process, index);
                continue;
            }
            if let Some(before) = last.get(&operation.process) {
                self.graph.add(*before as u32, index as u32, SAME_CLIENT);
            }
            for before in &ended {
                self.graph.add(*before as u32, index as u32, ENDED_BEFORE);
            }
        }
    }

    /// Returns the strongest level that no cycle violates, and the cycle that violates the next level.
    fn weakest_cycle(&self) -> (Level, Option<Vec<String>>) {
        let data = [REPLACED, READ, MISSED];
        let describe_cycle = |cycle: Vec<(u32, u8)>| Some(self.describe(&cycle));
        if let Some(cycle) = self.graph.cycle(&[REPLACED, READ]) {
            return (Level::Nothing, describe_cycle(cycle));
        }
        if let Some(lost) = &self.lost {
            let mut lines = vec![
                "lost update: each of these transactions overwrites the same value:".to_owned(),
            ];
            lines.extend(
                lost.iter()
                    .map(|index| format!("  {}", self.transactions[*index].describe())),
            );
            return (Level::ReadCommitted, Some(lines));
        }
        // Snapshot isolation permits only cycles with two adjacent anti-dependency edges.
        if let Some(cycle) = self.graph.cycle_without_two(&[REPLACED, READ], MISSED) {
            return (Level::ReadCommitted, describe_cycle(cycle));
        }
        if let Some(cycle) = self.graph.cycle(&data) {
            return (Level::SnapshotIsolation, describe_cycle(cycle));
        }
        if let Some(cycle) = self
            .graph
            .cycle(&[REPLACED, READ, MISSED, SAME_CLIENT, SEEN_LATER])
        {
            return (Level::Serializable, describe_cycle(cycle));
        }
        match self
            .graph
            .cycle(&[REPLACED, READ, MISSED, ENDED_BEFORE, SEEN_LATER_BY_TIME])
        {
            Some(cycle) => (Level::Sessions, describe_cycle(cycle)),
            None => (Level::Strict, None),
        }
    }

    fn describe(&self, cycle: &[(u32, u8)]) -> Vec<String> {
        let mut lines = vec![
            "dependency cycle: each transaction must precede the next, and the last must precede the first:"
                .to_owned(),
        ];
        for (index, kind) in cycle {
            let reason = match *kind {
                REPLACED => "the next transaction overwrites its write",
                READ => "the next transaction reads its write",
                MISSED => "it does not see the next transaction's write",
                SAME_CLIENT => "the same client runs the next transaction later",
                SEEN_LATER | SEEN_LATER_BY_TIME => {
                    "it sees a value that was observed before the next transaction's write"
                }
                _ => "it completes before the next transaction begins",
            };
            lines.push(format!(
                "  {}: {reason}",
                self.transactions[*index as usize].describe()
            ));
        }
        lines
    }
}
