//! Collects and sorts the pairs of a new index.

use super::{
    pairs::Pair,
    run::{Kind, key},
};
use holdfast_ledger::{Keys, Packed};

/// The number of kinds of keys, counting each field.
const KINDS: usize = Kind::Field as usize + size_of::<Keys>() / size_of::<u128>();

/// The pairs of a new index, by kind. Positions must be added in ascending order.
#[derive(Debug)]
pub(super) struct Unsorted([Vec<Pair>; KINDS]);

impl Unsorted {
    pub fn with_capacity(records: usize) -> Self {
        Unsorted(std::array::from_fn(|_| Vec::with_capacity(records)))
    }

    #[inline(always)]
    pub fn add(&mut self, kind: Kind, field: usize, value: u128, position: u32) {
        self.0[kind as usize + field].push((key(kind, field, value), position));
    }

    /// Adds an event's pairs, and returns its transfer id.
    pub fn add_event(&mut self, event: Packed<'_>, position: u32) -> u128 {
        let event = event.unpack(|_| 0);
        let transfer = &event.transfer;
        if event.is_expiry() {
            self.add(Kind::Ended, 0, transfer.id, position);
            return transfer.id;
        }

        self.add(Kind::Id, 0, transfer.id, position);
        if transfer.pending_id != 0 {
            self.add(Kind::Ended, 0, transfer.pending_id, position);
        }
        self.add(Kind::Debit, 0, event.debit_account_number.into(), position);
        self.add(
            Kind::Credit,
            0,
            event.credit_account_number.into(),
            position,
        );
        for (field, value) in transfer.keys().into_iter().enumerate() {
            // Zero in a query means "any", so it is never looked up.
            if value != 0 {
                self.add(Kind::Field, field, value, position);
            }
        }
        transfer.id
    }

    /// Returns the pairs in order. The radix sort is stable, so equal keys stay in the order of their positions.
    pub fn sorted(mut self) -> impl Iterator<Item = Pair> {
        for pairs in &mut self.0 {
            if !pairs.is_sorted_by_key(|pair| pair.0) {
                radsort::sort_by_key(pairs, |pair| pair.0);
            }
        }
        self.0.into_iter().flatten()
    }
}
