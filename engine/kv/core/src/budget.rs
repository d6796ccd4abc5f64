//! Limits the work of one command.

use crate::{
    KeyValue, KvError, MAX_COMMAND_KEYS, MAX_DELETED_BYTES, MAX_OUTCOME_BYTES, VERSION_BYTES,
};
use bytes::Bytes;

/// The bytes charged for the numeric fields of an etcd pair in a command's outcome.
const NUMBERS_BYTES: u64 = 32;

/// The remaining work allowed for one command. It is identical on every replica, given the same command and store.
#[derive(Debug)]
pub struct Budget {
    keys: u64,
    outcome: u64,
    deleted: u64,
    /// The bytes charged per etcd pair in addition to its key and value.
    overhead: u64,
}

impl Budget {
    /// Returns the full budget of a command.
    pub fn of_command() -> Self {
        Budget {
            keys: MAX_COMMAND_KEYS,
            outcome: MAX_OUTCOME_BYTES,
            deleted: MAX_DELETED_BYTES,
            overhead: NUMBERS_BYTES,
        }
    }

    /// Returns the budget of an etcd API command, whose clients expect no limit.
    pub fn of_etcd_command() -> Self {
        Budget {
            overhead: NUMBERS_BYTES,
            ..Budget::within(1_000_000, 64 << 20)
        }
    }

    /// Returns a budget for reading `keys` keys, with a response of `outcome` bytes in memory.
    pub fn within(keys: u64, outcome: u64) -> Self {
        Budget {
            keys,
            outcome,
            deleted: u64::MAX,
            overhead: VERSION_BYTES,
        }
    }

    /// Returns an unlimited budget, for reads that do not block commands.
    pub fn unlimited() -> Self {
        Budget::within(u64::MAX, u64::MAX)
    }

    /// Charges for scanning one key of a range.
    pub fn charge_scan(&mut self) -> Result<(), KvError> {
        self.keys = self.keys.checked_sub(1).ok_or(KvError::TooManyKeys)?;
        Ok(())
    }

    /// Charges for adding a pair to the outcome.
    pub fn charge_pair(&mut self, pair: &KeyValue) -> Result<(), KvError> {
        self.spend(pair.key.len() + pair.value.len())
    }

    /// Charges for an etcd pair whose key and value total `bytes`.
    pub fn charge_message(&mut self, bytes: usize) -> Result<(), KvError> {
        self.spend(bytes + self.overhead as usize)
    }

    /// Whether the per-pair overhead of this many etcd pairs fits in the budget.
    pub fn has_room_for(&self, pairs: usize) -> bool {
        pairs as u64 * self.overhead <= self.outcome
    }

    fn spend(&mut self, bytes: usize) -> Result<(), KvError> {
        let left = self.outcome.checked_sub(bytes as u64);
        self.outcome = left.ok_or(KvError::OutcomeTooLarge)?;
        Ok(())
    }

    /// Charges for deleting a key.
    pub fn delete(&mut self, key: &Bytes) -> Result<(), KvError> {
        let left = self.deleted.checked_sub(key.len() as u64);
        self.deleted = left.ok_or(KvError::DeletesTooMuch)?;
        Ok(())
    }
}
