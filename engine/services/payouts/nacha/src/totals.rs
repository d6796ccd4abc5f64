//! The counts and sums in control records.

use crate::record::Record;

/// An entry hash keeps its last ten digits.
const HASH_MODULUS: u64 = 10_000_000_000;

/// The totals of a batch or a file.
#[derive(Clone, Copy, Default)]
pub(crate) struct Totals {
    /// The number of entry details and addenda.
    pub records: u64,
    /// The sum of the receiving banks' identifications.
    pub hash: u64,
    pub debit: u64,
    pub credit: u64,
}

impl Totals {
    /// Returns the totals declared in a control record. An unparsable field counts as 0.
    pub fn stated(control: &Record) -> Totals {
        let number = |(field, _)| control.number(field).unwrap_or(0);
        let [records, hash, debit, credit] = Totals::default().fields().map(number);
        Totals {
            records,
            hash,
            debit,
            credit,
        }
    }

    pub fn add(&mut self, other: Totals) {
        self.records += other.records;
        self.hash = (self.hash + other.hash) % HASH_MODULUS;
        self.debit = self.debit.saturating_add(other.debit);
        self.credit = self.credit.saturating_add(other.credit);
    }

    /// Returns each total with its field name, which is the same in batch and file controls.
    pub fn fields(self) -> [(&'static str, u64); 4] {
        [
            ("entry_addenda_count", self.records),
            ("entry_hash", self.hash),
            ("total_debit_amount", self.debit),
            ("total_credit_amount", self.credit),
        ]
    }
}
