use crate::{
    KeyValue, KvError, MAX_COMMAND_KEYS, MAX_DELETED_BYTES, MAX_OUTCOME_BYTES, VERSION_BYTES,
};
use bytes::Bytes;

/// The bytes that the numbers of one of etcd's pairs count in the outcome of a command.
const NUMBERS_BYTES: u64 = 32;

/// What is left of the work that one command may make: the same on every replica, for the same command and store.
#[derive(Debug)]
pub struct Budget {
    keys: u64,
    outcome: u64,
    deleted: u64,
    /// The bytes that each of etcd's pairs counts beside its key and value.
    overhead: u64,
}

impl Budget {
    /// All that a command may have.
    pub fn of_command() -> Self {
        Budget {
            keys: MAX_COMMAND_KEYS,
            outcome: MAX_OUTCOME_BYTES,
            deleted: MAX_DELETED_BYTES,
            overhead: NUMBERS_BYTES,
        }
    }

    /// The same for a command of etcd's interface, whose clients know no bound.
    pub fn of_order() -> Self {
        Budget {
            overhead: NUMBERS_BYTES,
            ..Budget::within(1_000_000, 64 << 20)
        }
    }

    /// For a read of so many keys, whose answer takes so many bytes of memory.
    pub fn within(keys: u64, outcome: u64) -> Self {
        Budget {
            keys,
            outcome,
            deleted: u64::MAX,
            overhead: VERSION_BYTES,
        }
    }

    /// For a read outside of commands, which nobody else waits for.
    pub fn unlimited() -> Self {
        Budget::within(u64::MAX, u64::MAX)
    }

    /// A key of a range is looked at.
    pub fn look(&mut self) -> Result<(), KvError> {
        self.keys = self.keys.checked_sub(1).ok_or(KvError::TooManyKeys)?;
        Ok(())
    }

    /// A pair becomes part of the outcome.
    pub fn tell(&mut self, pair: &KeyValue) -> Result<(), KvError> {
        self.spend(pair.key.len() + pair.value.len())
    }

    /// The same for one of etcd's, whose key and value have so many bytes.
    pub fn tell_message(&mut self, bytes: usize) -> Result<(), KvError> {
        self.spend(bytes + self.overhead as usize)
    }

    /// Returns false if so many of etcd's pairs are too much, however small they are.
    pub fn has_room_for(&self, pairs: usize) -> bool {
        pairs as u64 * self.overhead <= self.outcome
    }

    fn spend(&mut self, bytes: usize) -> Result<(), KvError> {
        let left = self.outcome.checked_sub(bytes as u64);
        self.outcome = left.ok_or(KvError::OutcomeTooLarge)?;
        Ok(())
    }

    /// A key is deleted.
    pub fn delete(&mut self, key: &Bytes) -> Result<(), KvError> {
        let left = self.deleted.checked_sub(key.len() as u64);
        self.deleted = left.ok_or(KvError::DeletesTooMuch)?;
        Ok(())
    }
}
