//! The sizes that a node reports as metrics.

use super::Books;

/// The numbers of a ledger's objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counts {
    /// All accounts, including closed ones.
    pub accounts: u64,
    /// All transfers, including pending ones and those that end them.
    pub transfers: u64,
    /// The pending transfers that have not been posted or voided, and have not expired.
    pub pending_transfers: u64,
}

impl Books {
    /// Counts the ledger's objects, without reading the disk.
    pub fn counts(&self) -> Counts {
        let ledger = self.in_memory();
        let [in_memory, ..] = ledger.history().counts();
        Counts {
            accounts: ledger.account_count() as u64,
            transfers: self.archive.transfer_count() + in_memory as u64,
            pending_transfers: ledger.reservation_count() as u64,
        }
    }
}
