//! Checks histories of client requests and responses, from any system.
//!
//! A history is text in the format of Jepsen and Maelstrom, with one event per line: `{"process": 0, "type": "invoke",
//! "f": "write", "value": 3}`, and later a line with `"type": "ok"`, `"fail"` (did not take effect) or `"info"`
//! (indeterminate). EDN is also accepted. Lines are in time order, unless they have a `time` field. See [`check`] for
//! the supported operations.

mod edn;
mod graph;
mod read;
mod registers;
mod transactions;

pub use read::{Malformed, Operation, Outcome, read};

use std::fmt;

/// Consistency levels, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// None of the other levels holds.
    Nothing,
    /// Transactions read only committed data, never intermediate states, and agree on the order of writes.
    ReadCommitted,
    /// Each transaction reads from a consistent snapshot, and no update is lost.
    SnapshotIsolation,
    /// Transactions appear to execute in some serial order.
    Serializable,
    /// Serializable, and the order respects each client's own order. For registers: no client sees an older value after
    /// a newer one.
    Sessions,
    /// Strictly serializable: the order also respects real time. For registers: linearizable.
    Strict,
}

impl Level {
    const NAMES: [(&str, Level); 8] = [
        ("nothing", Level::Nothing),
        ("read-committed", Level::ReadCommitted),
        ("snapshot-isolation", Level::SnapshotIsolation),
        ("serializable", Level::Serializable),
        ("sessions", Level::Sessions),
        ("strict-serializable", Level::Strict),
        ("strict", Level::Strict),
        ("linearizable", Level::Strict),
    ];
}

impl std::str::FromStr for Level {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = Level::NAMES.iter().find(|(known, _)| *known == name);
        found.map(|(_, level)| *level).ok_or_else(|| {
            let names: Vec<_> = Level::NAMES.iter().map(|(name, _)| *name).collect();
            format!(
                "unknown level `{name}`: expected one of {}",
                names.join(", ")
            )
        })
    }
}

/// The result of checking a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judgement {
    /// The number of operations.
    pub operations: usize,
    /// Whether the operations are transactions.
    pub are_transactions: bool,
    /// The strongest level that holds, or `None` if the search reached its limit.
    pub level: Option<Level>,
    /// The reasons why no stronger level holds, one per line.
    pub explanation: Vec<String>,
}

impl fmt::Display for Judgement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let level = match (self.level, self.are_transactions) {
            (None, _) => "undecided: search limit reached",
            (Some(Level::Strict), false) => "linearizable",
            (Some(Level::Strict), true) => "strictly serializable",
            (Some(Level::Sessions), false) => {
                "not linearizable; all clients see values in a consistent order"
            }
            (Some(Level::Sessions), true) => {
                "serializable in each client's order; not strictly serializable"
            }
            (Some(Level::Serializable), _) => {
                "serializable; a client's transactions may appear reordered"
            }
            (Some(Level::SnapshotIsolation), _) => {
                "not serializable; no violation of snapshot isolation found"
            }
            (Some(Level::ReadCommitted), _) => {
                "not snapshot isolated; no violation of read committed found"
            }
            (Some(Level::Nothing), false) => {
                "not linearizable, and no order of values is consistent with what clients read"
            }
            (Some(Level::Nothing), true) => "violates read committed",
        };
        writeln!(f, "{} operations: {level}", self.operations)?;
        self.explanation
            .iter()
            .try_for_each(|line| writeln!(f, "  {line}"))
    }
}

/// Checks a history of register operations or of transactions.
///
/// Registers: `f` is `read`, `write` or `cas` (compare-and-set, whose value is `[from, to]`). With several registers,
/// each value is `[key, value]`. A register's initial value is `null`.
///
/// Transactions: `f` is `txn`, and its value is a list of steps: `["r", key, value read]`, `["append", key, element]`
/// for a list, or `["w", key, value]`. The values written to a key must be unique.
///
/// # Errors
/// Fails if an operation has none of these forms.
pub fn check(operations: &[Operation]) -> Result<Judgement, Malformed> {
    let are_transactions = operations.iter().any(|operation| operation.f == "txn");
    let (level, explanation) = if are_transactions {
        transactions::check_transactions(operations)?
    } else {
        registers::check_registers(operations)?
    };
    Ok(Judgement {
        operations: operations.len(),
        are_transactions,
        level,
        explanation,
    })
}
