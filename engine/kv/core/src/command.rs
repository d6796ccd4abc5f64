use crate::{KeyRange, KeyValue, RangeResult};
use bytes::Bytes;
use holdfast_planted::planted;
use serde::{Deserialize, Serialize};

/// The maximum size of a key, in bytes. This is a state machine limit: the same on every node, regardless of
/// configuration.
pub const MAX_KEY_BYTES: usize = 64 << 10;
/// The maximum size of a value, in bytes. A state machine limit.
pub const MAX_VALUE_BYTES: usize = 4 << 20;
/// The maximum number of comparisons, and of steps per branch, in a transaction. A state machine limit (etcd's default
/// is 128).
pub const MAX_TXN_STEPS: usize = 1024;

/// The maximum number of keys scanned by one command's range reads and deletions, including tombstones. A state machine
/// limit, since applying a command blocks all others on every replica.
pub const MAX_COMMAND_KEYS: u64 = 100_000;
/// The maximum bytes of keys and values in one command's outcome. A state machine limit.
pub const MAX_OUTCOME_BYTES: u64 = 8 << 20;
/// The maximum bytes of keys deleted by one command. A state machine limit, since watchers receive all of a revision's
/// changes at once.
pub const MAX_DELETED_BYTES: u64 = 4 << 20;

/// The minimum size of a value that shares memory with its log entry, and so keeps that entry alive.
pub(crate) const SHARED_BYTES: usize = 4 << 10;

/// A command that changes the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KvCommand {
    /// Sets a key.
    Put(Put),
    /// Removes keys.
    Delete(Delete),
    /// Conditionally executes several steps at one revision.
    Txn(Txn),
    /// Compacts history up to a revision.
    Compact {
        /// The oldest revision that stays readable.
        revision: u64,
    },
}

impl KvCommand {
    /// Encodes the command for the log.
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// Decodes the output of [`encode`](KvCommand::encode). Returns `None` for anything else.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (command, rest) = postcard::take_from_bytes(bytes).ok()?;
        rest.is_empty().then_some(command)
    }

    /// Like `decode`, but a put's large value remains a slice of `bytes`, so the log and the store share one copy.
    pub(crate) fn decode_shared(bytes: &Bytes) -> Option<Self> {
        let mut command = KvCommand::decode(bytes)?;
        if let KvCommand::Put(put) = &mut command
            && put.value.len() >= SHARED_BYTES.max(8 * put.key.len())
        {
            // Only `return_previous` follows it, in one byte.
            let end = bytes.len() - 1;
            let shared = bytes.slice(end - put.value.len()..end);
            debug_assert_eq!(shared, put.value);
            put.value = shared;
        }
        Some(command)
    }
}

/// Encodes a command or an outcome. Most are short, and need one allocation.
fn encode(value: &impl Serialize) -> Bytes {
    match postcard::to_slice(value, &mut [0; 256]) {
        Ok(short) => Bytes::copy_from_slice(short),
        Err(_) => postcard::to_vec(value).expect("it is plain data").into(),
    }
}

/// Sets a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Put {
    /// The key.
    pub key: Bytes,
    /// The new value.
    pub value: Bytes,
    /// Whether the outcome includes the previous pair.
    pub return_previous: bool,
}

/// Removes keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delete {
    /// The keys to delete.
    pub keys: KeyRange,
    /// Whether the outcome includes the deleted pairs.
    pub return_previous: bool,
}

/// A range read within a transaction. It sees the effects of earlier steps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeRead {
    /// The keys to read.
    pub keys: KeyRange,
    /// The maximum number of pairs.
    pub limit: u64,
}

/// A transaction: executes `success` if all comparisons hold and `failure` otherwise, atomically and at one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Txn {
    /// The conditions.
    pub compare: Vec<Compare>,
    /// The steps to execute if all conditions hold.
    pub success: Vec<Step>,
    /// The steps to execute otherwise.
    pub failure: Vec<Step>,
}

/// One step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Sets a key.
    Put(Put),
    /// Removes keys.
    Delete(Delete),
    /// Reads keys.
    Range(RangeRead),
}

/// One comparison of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compare {
    /// The key to compare. A missing key has revisions and version 0, and is unequal to every value.
    pub key: Bytes,
    /// The operator, with the stored state on the left and `with` on the right.
    pub comparison: Comparison,
    /// The operand.
    pub with: CompareWith,
}

/// A comparison operator, with the stored state on the left and the operand on the right.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Comparison {
    /// Equal.
    Equal,
    /// Not equal.
    NotEqual,
    /// Greater.
    Greater,
    /// Less.
    Less,
}

/// The target and operand of a comparison.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompareWith {
    /// The revision at which the key was created.
    CreateRevision(u64),
    /// The revision of the last modification.
    ModRevision(u64),
    /// The number of puts since the key was created.
    Version(u64),
    /// The key's value.
    Value(Bytes),
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum KvOutcome {
    /// The result of [`KvCommand::Put`].
    Put {
        /// The store's revision after the put.
        revision: u64,
        /// The previous pair, if it was requested and the key existed.
        previous: Option<KeyValue>,
    },
    /// The result of [`KvCommand::Delete`].
    Delete {
        /// The store's revision after the delete; unchanged if nothing was deleted.
        revision: u64,
        /// The number of deleted keys.
        deleted: u64,
        /// The deleted pairs, if requested.
        previous: Vec<KeyValue>,
    },
    /// The result of [`KvCommand::Txn`].
    Txn {
        /// The store's revision after the transaction; unchanged if nothing was modified.
        revision: u64,
        /// Whether the comparisons held.
        succeeded: bool,
        /// One result per step of the executed branch.
        steps: Vec<StepOutcome>,
    },
    /// The result of [`KvCommand::Compact`].
    Compact {
        /// The store's revision.
        revision: u64,
        /// The oldest revision that is still readable.
        compact_revision: u64,
    },
    /// The command was rejected and changed nothing.
    Rejected {
        /// The store's revision.
        revision: u64,
        /// The reason.
        error: KvError,
    },
}

impl KvOutcome {
    /// Encodes the outcome, as the replica returns it to the proposer.
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// Decodes the output of [`encode`](KvOutcome::encode). Returns `None` for anything else.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (outcome, rest) = postcard::take_from_bytes(bytes).ok()?;
        rest.is_empty().then_some(outcome)
    }

    /// Returns the store's revision after the command.
    pub fn revision(&self) -> u64 {
        match self {
            KvOutcome::Put { revision, .. }
            | KvOutcome::Delete { revision, .. }
            | KvOutcome::Txn { revision, .. }
            | KvOutcome::Compact { revision, .. }
            | KvOutcome::Rejected { revision, .. } => *revision,
        }
    }
}

/// The result of one transaction step.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum StepOutcome {
    /// The result of [`Step::Put`].
    Put {
        /// The previous pair, if it was requested and the key existed.
        previous: Option<KeyValue>,
    },
    /// The result of [`Step::Delete`].
    Delete {
        /// The number of deleted keys.
        deleted: u64,
        /// The deleted pairs, if requested.
        previous: Vec<KeyValue>,
    },
    /// The result of [`Step::Range`].
    Range(RangeResult),
}

/// The reason a command or read was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum KvError {
    /// The bytes are not a valid command. This crate never encodes such bytes.
    #[error("failed to decode the command")]
    Malformed,
    /// The key is empty.
    #[error("the key must not be empty")]
    EmptyKey,
    /// The key is longer than [`MAX_KEY_BYTES`].
    #[error("the key is {0} bytes; the limit is {MAX_KEY_BYTES}")]
    KeyTooLarge(u64),
    /// The value is longer than [`MAX_VALUE_BYTES`].
    #[error("the value is {0} bytes; the limit is {MAX_VALUE_BYTES}")]
    ValueTooLarge(u64),
    /// More than [`MAX_TXN_STEPS`] comparisons, or steps in a branch.
    #[error("the transaction has {0} operations; the limit is {MAX_TXN_STEPS}")]
    TooManySteps(u64),
    /// A branch would change a key twice, at one revision.
    #[error("the transaction modifies key {} twice", .0.escape_ascii())]
    DuplicateKey(Bytes),
    /// The revision has been compacted away.
    #[error(
        "revision {requested} {}",
        if .requested < .compact_revision {
            format!("has been compacted; the oldest available revision is {compact_revision}")
        } else {
            "is already the oldest available revision".to_owned()
        }
    )]
    Compacted {
        /// The requested revision.
        requested: u64,
        /// The oldest readable revision.
        compact_revision: u64,
    },
    /// The revision does not exist yet.
    #[error("revision {requested} is in the future; the current revision is {revision}")]
    Future {
        /// The requested revision.
        requested: u64,
        /// The store's revision.
        revision: u64,
    },
    /// The command scans more than [`MAX_COMMAND_KEYS`] keys.
    #[error(
        "the command scans more than {MAX_COMMAND_KEYS} keys; use smaller ranges, as `engine kv delete --prefix` does"
    )]
    TooManyKeys,
    /// The outcome exceeds [`MAX_OUTCOME_BYTES`].
    #[error(
        "the command's result exceeds {MAX_OUTCOME_BYTES} bytes; read fewer keys, or do not request previous values"
    )]
    OutcomeTooLarge,
    /// The deleted keys exceed [`MAX_DELETED_BYTES`].
    #[error(
        "the keys that the command deletes exceed {MAX_DELETED_BYTES} bytes; use smaller ranges"
    )]
    DeletesTooMuch,
}

impl KvCommand {
    /// Checks that the command is well formed, independently of the store's contents. [`Kv`](crate::Kv) rejects
    /// malformed commands; a server checks before replicating.
    pub fn check(&self) -> Result<(), KvError> {
        match self {
            KvCommand::Put(put) => put.check(),
            KvCommand::Delete(delete) => check_range(&delete.keys),
            KvCommand::Txn(txn) => txn.check(),
            KvCommand::Compact { .. } => Ok(()),
        }
    }
}

impl Put {
    fn check(&self) -> Result<(), KvError> {
        check_key(&self.key)?;
        if self.value.len() > MAX_VALUE_BYTES {
            return Err(KvError::ValueTooLarge(self.value.len() as u64));
        }
        Ok(())
    }
}

impl Txn {
    /// Whether the cost depends on the store's contents, and so may exceed the budget.
    pub(crate) fn may_exceed(&self) -> bool {
        let steps = self.success.iter().chain(&self.failure);
        let mut costly = steps.filter(|step| match step {
            Step::Put(put) => put.return_previous,
            Step::Delete(_) | Step::Range(_) => true,
        });
        costly.next().is_some()
    }

    fn check(&self) -> Result<(), KvError> {
        for len in [self.compare.len(), self.success.len(), self.failure.len()] {
            if len > MAX_TXN_STEPS {
                return Err(KvError::TooManySteps(len as u64));
            }
        }
        self.compare.iter().try_for_each(|c| check_key(&c.key))?;
        check_branch(&self.success)?;
        if planted!("failure-branch-unchecked") {
            return Ok(());
        }
        check_branch(&self.failure)
    }
}

/// Checks that a branch changes each key at most once, so that a revision and a key identify one version (as in etcd).
/// Two deletions may overlap: the later one finds nothing.
fn check_branch(steps: &[Step]) -> Result<(), KvError> {
    let mut puts = std::collections::BTreeSet::new();
    for step in steps {
        match step {
            Step::Put(put) => {
                put.check()?;
                if !puts.insert(&put.key) {
                    return Err(KvError::DuplicateKey(put.key.clone()));
                }
            }
            Step::Delete(delete) => check_range(&delete.keys)?,
            Step::Range(read) => check_range(&read.keys)?,
        }
    }
    for step in steps {
        if let Step::Delete(Delete { keys, .. }) = step
            && !keys.is_empty()
            && !(keys.end().is_none() && planted!("open-range-unchecked"))
            && let Some(key) = puts.range::<Bytes, _>(keys.bounds()).next()
        {
            return Err(KvError::DuplicateKey((*key).clone()));
        }
    }
    Ok(())
}

fn check_key(key: &Bytes) -> Result<(), KvError> {
    match key.len() {
        0 => Err(KvError::EmptyKey),
        len if len > MAX_KEY_BYTES => Err(KvError::KeyTooLarge(len as u64)),
        _ => Ok(()),
    }
}

/// Checks the size of a range's bounds. A bound may be one byte longer than a key, to allow the successor of the
/// longest key.
fn check_range(range: &KeyRange) -> Result<(), KvError> {
    let longest = range.start().len().max(range.end().map_or(0, Bytes::len));
    if longest > MAX_KEY_BYTES + 1 {
        return Err(KvError::KeyTooLarge(longest as u64));
    }
    Ok(())
}
