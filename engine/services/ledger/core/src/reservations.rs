//! Pending transfers that have not ended.

use crate::Transfer;
use std::collections::{BTreeMap, BTreeSet};

/// The open reservations by id, and those with a timeout by expiry time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reservations {
    open: BTreeMap<u128, Transfer>,
    /// The expiry time, creation time and id of each.
    due: BTreeSet<(u64, u64, u128)>,
}

impl Reservations {
    /// Adds a reservation.
    pub(crate) fn open(&mut self, transfer: Transfer) {
        self.due.extend(due(&transfer));
        let before = self.open.insert(transfer.id, transfer);
        assert!(before.is_none(), "duplicate pending transfer id");
    }

    /// Removes a reservation.
    pub(crate) fn close(&mut self, id: u128) -> Transfer {
        let transfer = self
            .open
            .remove(&id)
            .expect("only an open reservation ends");
        if let Some(due) = due(&transfer) {
            self.due.remove(&due);
        }
        transfer
    }

    pub(crate) fn get(&self, id: u128) -> Option<&Transfer> {
        self.open.get(&id)
    }

    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    /// Returns the reservations in id order, starting at `id`.
    pub(crate) fn from(&self, id: u128) -> impl Iterator<Item = &Transfer> {
        self.open.range(id..).map(|(_, transfer)| transfer)
    }

    /// Returns all reservations in id order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Transfer> {
        self.open.values()
    }

    /// Returns the expiry time and id of the next reservation to expire.
    pub(crate) fn next_due(&self) -> Option<(u64, u128)> {
        self.due.first().map(|(time, _, id)| (*time, *id))
    }

    /// Counts the reservations that are due at time `by`, up to `limit`.
    pub(crate) fn count_due(&self, by: u64, limit: usize) -> usize {
        let due = self.due.iter().take(limit);
        due.take_while(|(time, ..)| *time <= by).count()
    }
}

fn due(transfer: &Transfer) -> Option<(u64, u64, u128)> {
    let time = transfer.expires_at()?;
    // The creation time breaks ties, so reservations that are due together expire oldest first.
    Some((time, transfer.timestamp, transfer.id))
}
