//! Judges histories: what clients asked and were told, whatever system answered them.
//!
//! A history is a text as Jepsen and Maelstrom write it, with one event a line: `{"process": 0, "type": "invoke", "f": "write",
//! "value": 3}`, and later a line with `"type": "ok"`, `"fail"` (it has not happened) or `"info"` (nobody knows). EDN does, too.
//! Lines stand in the order of time, unless they have a `time`. See [`judge`] for what clients may do.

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
    /// None of the others holds.
    Nothing,
    /// Transactions read only what was committed, whole transactions, and in one order.
    ReadCommitted,
    /// Each reads from one state of everything, and no update is lost.
    SnapshotIsolation,
    /// Transactions seem to happen one after the other.
    Serializable,
    /// That, and each client's in its own order. Of registers: nobody sees a value, and an older one later.
    Sessions,
    /// That, and none before another that had ended when it began. Of registers: linearizable.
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
            format!("no level `{name}`: there are {}", names.join(", "))
        })
    }
}

/// The result of judging a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judgement {
    /// How many operations there are.
    pub operations: usize,
    /// Whether they are transactions.
    pub are_transactions: bool,
    /// The strongest level that holds, or `None` if the search reached its limit.
    pub level: Option<Level>,
    /// The reasons why no stronger level holds, one per line.
    pub why: Vec<String>,
}

impl fmt::Display for Judgement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let level = match (self.level, self.are_transactions) {
            (None, _) => "undecided: the search would take too long",
            (Some(Level::Strict), false) => "linearizable",
            (Some(Level::Strict), true) => "strictly serializable",
            (Some(Level::Sessions), false) => {
                "not linearizable; each client sees values in one order"
            }
            (Some(Level::Sessions), true) => {
                "serializable, each client's transactions in its order; not strictly serializable"
            }
            (Some(Level::Serializable), _) => {
                "serializable; a client's transactions may seem to happen in another order"
            }
            (Some(Level::SnapshotIsolation), _) => {
                "not serializable; nothing speaks against snapshot isolation"
            }
            (Some(Level::ReadCommitted), _) => {
                "not snapshot isolated; nothing speaks against read committed"
            }
            (Some(Level::Nothing), false) => {
                "not linearizable, and clients see what they must not see in any order"
            }
            (Some(Level::Nothing), true) => "not even read committed",
        };
        writeln!(f, "{} operations: {level}", self.operations)?;
        self.why.iter().try_for_each(|line| writeln!(f, "  {line}"))
    }
}

/// Judges a history of registers or of transactions.
///
/// Registers: `f` is `read`, `write` or `cas` (compare and set), whose value is `[from, to]`. If there are several registers, each
/// value is `[key, value]`. Before the first write a register has `null`.
///
/// Transactions: `f` is `txn`, and its value a list of steps: `["r", key, what was read]`, `["append", key, element]` to a list, or
/// `["w", key, value]`. What is written under a key is written once.
///
/// # Errors
/// When an operation is none of these.
pub fn judge(operations: &[Operation]) -> Result<Judgement, Malformed> {
    let are_transactions = operations.iter().any(|operation| operation.f == "txn");
    let (level, why) = match are_transactions {
        true => transactions::judge(operations)?,
        false => registers::judge(operations)?,
    };
    Ok(Judgement {
        operations: operations.len(),
        are_transactions,
        level,
        why,
    })
}
