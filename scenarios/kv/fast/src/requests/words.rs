//! Formats requests and replies for display in run reports.

use super::{Reply, Request};
use holdfast_kv_core::{
    Compare, CompareWith, Comparison, Event, Events, KeyRange, KeyValue, KvCommand, KvOutcome,
    RangeResult, Step, StepOutcome,
};
use std::fmt;

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Request::Command(bytes) => {
                f.write_str(&KvCommand::decode(bytes).map_or_else(|| text(bytes), command))
            }
            Request::Range {
                keys,
                revision,
                limit,
            } => {
                let as_of = revision.map(|at| format!(" as of rev {at}"));
                write!(
                    f,
                    "get {limit} of {}{}",
                    range(keys),
                    as_of.unwrap_or_default()
                )
            }
            Request::Watch { keys, from, limit } => write!(
                f,
                "watch {limit} changes of {} from rev {from}",
                range(keys)
            ),
        }
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (text, revision) = match self {
            Reply::Outcome(done) => (outcome(done), done.revision()),
            Reply::Range(at, Ok(result)) => (found(result), at.newest),
            Reply::Watch(at, Ok(page)) => (events(page), at.newest),
            Reply::Range(at, Err(error)) | Reply::Watch(at, Err(error)) => {
                (format!("refused: {error}"), at.newest)
            }
        };
        write!(f, "{text} (at rev {revision})")
    }
}

fn list<T>(items: &[T], word: impl Fn(&T) -> String) -> String {
    format!("[{}]", Vec::from_iter(items.iter().map(word)).join(", "))
}

fn text(bytes: &[u8]) -> String {
    match bytes.len() {
        0..=8 => format!("\"{}\"", bytes.escape_ascii()),
        length => format!("{length} bytes"),
    }
}

fn range(keys: &KeyRange) -> String {
    let start = text(keys.start());
    if *keys == KeyRange::key(keys.start().clone()) {
        return start;
    }
    match keys.end() {
        Some(end) => format!("{start}..{}", text(end)),
        None => format!("{start}.."),
    }
}

fn command(command: KvCommand) -> String {
    match command {
        KvCommand::Put(put) => step(&Step::Put(put)),
        KvCommand::Delete(delete) => step(&Step::Delete(delete)),
        KvCommand::Compact { revision } => format!("compact before rev {revision}"),
        KvCommand::Txn(txn) => format!(
            "if {} then {} else {}",
            list(&txn.compare, compare),
            list(&txn.success, step),
            list(&txn.failure, step)
        ),
    }
}

fn step(step: &Step) -> String {
    match step {
        Step::Put(put) => format!("put {} = {}", text(&put.key), text(&put.value)),
        Step::Delete(delete) => format!("delete {}", range(&delete.keys)),
        Step::Range(read) => format!("get {} of {}", read.limit, range(&read.keys)),
    }
}

fn compare(compare: &Compare) -> String {
    let sign = match compare.comparison {
        Comparison::Equal => "==",
        Comparison::NotEqual => "!=",
        Comparison::Greater => ">",
        Comparison::Less => "<",
    };
    let (field, operand) = match &compare.with {
        CompareWith::CreateRevision(operand) => ("created", operand.to_string()),
        CompareWith::ModRevision(operand) => ("modified", operand.to_string()),
        CompareWith::Version(operand) => ("version", operand.to_string()),
        CompareWith::Value(operand) => ("value", text(operand)),
    };
    format!("{field}({}) {sign} {operand}", text(&compare.key))
}

fn pair(pair: &KeyValue) -> String {
    let key = text(&pair.key);
    let value = text(&pair.value);
    format!(
        "{key} = {value} at rev {} (version {}, created at rev {})",
        pair.mod_revision, pair.version, pair.create_revision
    )
}

fn found(result: &RangeResult) -> String {
    let more = if result.more { ", truncated" } else { "" };
    format!("{} of {}{more}", list(&result.pairs, pair), result.count)
}

fn events(page: &Events) -> String {
    let event = |event: &Event| match event {
        Event::Put(put) => pair(put),
        Event::Delete { key } => format!("{} removed", text(key)),
    };
    let revisions = list(&page.revisions, |(at, events)| {
        format!("rev {at}: {}", list(events, event))
    });
    format!("{revisions}, resume from rev {}", page.next)
}

fn was(previous: &[KeyValue]) -> String {
    match previous {
        [] => String::new(),
        pairs => format!(", was {}", list(pairs, pair)),
    }
}

fn outcome(outcome: &KvOutcome) -> String {
    let step = |step: &StepOutcome| match step {
        StepOutcome::Put { previous } => format!("done{}", was(previous.as_slice())),
        StepOutcome::Delete { deleted, previous } => format!("{deleted} removed{}", was(previous)),
        StepOutcome::Range(result) => found(result),
    };
    match outcome.clone() {
        KvOutcome::Put { previous, .. } => step(&StepOutcome::Put { previous }),
        KvOutcome::Delete {
            deleted, previous, ..
        } => step(&StepOutcome::Delete { deleted, previous }),
        KvOutcome::Txn {
            succeeded, steps, ..
        } => format!(
            "{} {}",
            if succeeded { "then" } else { "else" },
            list(&steps, step)
        ),
        KvOutcome::Compact {
            compact_revision, ..
        } => format!("oldest is rev {compact_revision}"),
        KvOutcome::Rejected { error, .. } => format!("refused: {error}"),
    }
}
