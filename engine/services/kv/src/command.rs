use crate::{KeyRange, KeyValue, Mutant, RangeResult};
use bytes::Bytes;
use holdfast_planted::planted;
use serde::{Deserialize, Serialize};

/// Largest key, in bytes. A limit of the replicated state: the same on every node, whatever a node is told to accept.
pub const MAX_KEY_BYTES: usize = 64 << 10;
/// Largest value, in bytes; likewise.
pub const MAX_VALUE_BYTES: usize = 4 << 20;
/// Most comparisons, and most steps in either branch, of a transaction; likewise (etcd's default is 128).
pub const MAX_TXN_STEPS: usize = 1024;

/// Most keys that one command's range reads and range deletions look at together, deleted ones that are still kept
/// among them; likewise. Every replica carries a command out while all others wait.
pub const MAX_COMMAND_KEYS: u64 = 100_000;
/// Most bytes of keys and values in one command's outcome; likewise.
pub const MAX_OUTCOME_BYTES: u64 = 8 << 20;
/// Most bytes of keys that one command deletes; likewise. Who watches is told all of a revision's changes at once.
pub const MAX_DELETED_BYTES: u64 = 4 << 20;

/// The smallest value that shares its memory with its entry of the log, which it then keeps alive.
pub(crate) const SHARED_BYTES: usize = 4 << 10;

/// What changes the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KvCommand {
    /// Sets a key.
    Put(Put),
    /// Removes keys.
    Delete(Delete),
    /// Several steps at one revision, under a condition.
    Txn(Txn),
    /// Forgets what was before a revision.
    Compact {
        /// The oldest revision that stays readable.
        revision: u64,
    },
}

impl KvCommand {
    /// As it stands in a log.
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// What [`encode`](KvCommand::encode) wrote; `None` for anything else.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (command, rest) = postcard::take_from_bytes(bytes).ok()?;
        rest.is_empty().then_some(command)
    }

    /// The same, where the large value of a put stays a part of `bytes`: the log and the store then keep it once.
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
        Err(_) => postcard::to_stdvec(value).expect("it is plain data").into(),
    }
}

/// Sets a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Put {
    /// Which.
    pub key: Bytes,
    /// To what.
    pub value: Bytes,
    /// Whether the outcome tells what was there before.
    pub return_previous: bool,
}

/// Removes keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delete {
    /// Which.
    pub keys: KeyRange,
    /// Whether the outcome tells what was there.
    pub return_previous: bool,
}

/// Reads keys in the middle of a transaction, which sees what its earlier steps did.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeRead {
    /// Which.
    pub keys: KeyRange,
    /// At most so many.
    pub limit: u64,
}

/// When all comparisons hold does `success`, else `failure`; all steps or none, at one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Txn {
    /// What must hold.
    pub compare: Vec<Compare>,
    /// What to do when it does.
    pub success: Vec<Step>,
    /// What to do when it does not.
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
    /// Of which key. One that is not there has revisions and version 0, and differs from every value.
    pub key: Bytes,
    /// How what is there must relate to `with`.
    pub comparison: Comparison,
    /// What it is compared with.
    pub with: CompareWith,
}

/// How the present side of a comparison must relate to the given side.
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

/// The given side of a comparison.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompareWith {
    /// The revision at which the key came to be.
    CreateRevision(u64),
    /// The revision of its last change.
    ModRevision(u64),
    /// How often it was put since it came to be.
    Version(u64),
    /// Its value.
    Value(Bytes),
}

/// What a command led to.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum KvOutcome {
    /// Of [`KvCommand::Put`].
    Put {
        /// The store's revision after it.
        revision: u64,
        /// What was there before, if it was asked for and there was something.
        previous: Option<KeyValue>,
    },
    /// Of [`KvCommand::Delete`].
    Delete {
        /// The store's revision after it; no higher than before when there was nothing to delete.
        revision: u64,
        /// How many keys there were.
        deleted: u64,
        /// They, if they were asked for.
        previous: Vec<KeyValue>,
    },
    /// Of [`KvCommand::Txn`].
    Txn {
        /// The store's revision after it; no higher than before when nothing changed.
        revision: u64,
        /// Whether the comparisons held.
        succeeded: bool,
        /// One for each step of the branch taken.
        steps: Vec<StepOutcome>,
    },
    /// Of [`KvCommand::Compact`].
    Compact {
        /// The store's revision.
        revision: u64,
        /// The oldest revision that is still readable.
        compact_revision: u64,
    },
    /// Nothing was done.
    Refused {
        /// The store's revision.
        revision: u64,
        /// Why.
        error: KvError,
    },
}

impl KvOutcome {
    /// As a replica hands it to the proposer.
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// What [`encode`](KvOutcome::encode) wrote; `None` for anything else.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (outcome, rest) = postcard::take_from_bytes(bytes).ok()?;
        rest.is_empty().then_some(outcome)
    }

    /// The store's revision after the command.
    pub fn revision(&self) -> u64 {
        match self {
            KvOutcome::Put { revision, .. }
            | KvOutcome::Delete { revision, .. }
            | KvOutcome::Txn { revision, .. }
            | KvOutcome::Compact { revision, .. }
            | KvOutcome::Refused { revision, .. } => *revision,
        }
    }
}

/// What one step of a transaction led to.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum StepOutcome {
    /// Of [`Step::Put`].
    Put {
        /// What was there before, if it was asked for and there was something.
        previous: Option<KeyValue>,
    },
    /// Of [`Step::Delete`].
    Delete {
        /// How many keys there were.
        deleted: u64,
        /// They, if they were asked for.
        previous: Vec<KeyValue>,
    },
    /// Of [`Step::Range`].
    Range(RangeResult),
}

/// Why a command or a read is refused.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum KvError {
    /// The bytes are no command; nobody who uses this crate writes such.
    #[error("failed to decode the command")]
    Malformed,
    /// A key without bytes.
    #[error("the key must not be empty")]
    EmptyKey,
    /// Longer than [`MAX_KEY_BYTES`].
    #[error("the key is {0} bytes; the limit is {MAX_KEY_BYTES}")]
    KeyTooLarge(u64),
    /// Longer than [`MAX_VALUE_BYTES`].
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
        "revision {asked} {}",
        if asked < compact_revision {
            format!("has been compacted; the oldest available revision is {compact_revision}")
        } else {
            "is already the oldest available revision".to_owned()
        }
    )]
    Compacted {
        /// What was asked for.
        asked: u64,
        /// The oldest revision that is readable.
        compact_revision: u64,
    },
    /// There is no such revision yet.
    #[error("revision {asked} is in the future; the current revision is {revision}")]
    Future {
        /// What was asked for.
        asked: u64,
        /// The store's revision.
        revision: u64,
    },
    /// More than [`MAX_COMMAND_KEYS`].
    #[error(
        "the command scans more than {MAX_COMMAND_KEYS} keys; use smaller ranges, as `engine kv delete --prefix` does"
    )]
    TooManyKeys,
    /// More than [`MAX_OUTCOME_BYTES`].
    #[error(
        "the command's result exceeds {MAX_OUTCOME_BYTES} bytes; read fewer keys, or do not request previous values"
    )]
    OutcomeTooLarge,
    /// More than [`MAX_DELETED_BYTES`].
    #[error(
        "the keys that the command deletes exceed {MAX_DELETED_BYTES} bytes; use smaller ranges"
    )]
    DeletesTooMuch,
}

impl KvCommand {
    /// Whether the command is well formed, whatever the store holds. [`Kv`](crate::Kv) refuses what is not; a server
    /// asks before it replicates.
    pub fn check(&self) -> Result<(), KvError> {
        self.check_with(None)
    }

    pub(crate) fn check_with(&self, planted: Option<Mutant>) -> Result<(), KvError> {
        match self {
            KvCommand::Put(put) => put.check(),
            KvCommand::Delete(delete) => check_range(&delete.keys),
            KvCommand::Txn(txn) => txn.check(planted),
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
    /// Whether what it costs depends on what the store holds, so that it may turn out to be too much.
    pub(crate) fn may_exceed(&self) -> bool {
        let steps = self.success.iter().chain(&self.failure);
        let mut costly = steps.filter(|step| match step {
            Step::Put(put) => put.return_previous,
            Step::Delete(_) | Step::Range(_) => true,
        });
        costly.next().is_some()
    }

    fn check(&self, planted: Option<Mutant>) -> Result<(), KvError> {
        for len in [self.compare.len(), self.success.len(), self.failure.len()] {
            if len > MAX_TXN_STEPS {
                return Err(KvError::TooManySteps(len as u64));
            }
        }
        self.compare.iter().try_for_each(|c| check_key(&c.key))?;
        check_branch(&self.success, planted)?;
        if planted!(planted, FailureBranchUnchecked) {
            return Ok(());
        }
        check_branch(&self.failure, planted)
    }
}

/// A key changes at most once at one revision, so that a revision and a key name one version (as in etcd). Two
/// deletions may overlap: the later finds nothing.
fn check_branch(steps: &[Step], planted: Option<Mutant>) -> Result<(), KvError> {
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
            && !(keys.end().is_none() && planted!(planted, OpenRangeUnchecked))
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

/// A range's ends may be one byte longer than the longest key: the successor of that.
fn check_range(range: &KeyRange) -> Result<(), KvError> {
    let longest = range.start().len().max(range.end().map_or(0, Bytes::len));
    if longest > MAX_KEY_BYTES + 1 {
        return Err(KvError::KeyTooLarge(longest as u64));
    }
    Ok(())
}
