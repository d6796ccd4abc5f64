//! An in-memory history.

use crate::{
    Event, Found, History, Ledger, Outcome, Query, Transfer,
    digest::{Digest, hash},
    events::{Events, Packed, unpack},
    indexes::LazyIndexes,
    positions::Positions,
};
use std::{hint::black_box, ops::RangeInclusive};

/// The tag bit for a position in the second of two lists.
const SECOND: u32 = 1 << 31;

/// An in-memory [`History`], with an index for every kind of query.
///
/// [`split_off`](Memory::split_off) is for histories that keep only their newest part in memory.
#[derive(Clone, Debug, Default)]
pub struct Memory {
    pub(crate) transfers: Events,
    pub(crate) expiries: Events,
    pub(crate) burnt: Vec<u128>,
    /// The digest of the burnt ids that precede `burnt`.
    pub(crate) burnt_before: u64,
    /// The sum of the hashes of all burnt ids.
    burnt_digest: u64,
    /// Maps an id to an index in `transfers`, or in `burnt` if tagged.
    ids: Positions,
    /// Maps a reservation id to the event that ended it: an index in `transfers`, or in `expiries` if tagged.
    ends: Positions,
    /// The ids of all accounts, by number.
    pub(crate) accounts: Vec<u128>,
    indexes: LazyIndexes,
}

impl Ledger<Memory> {
    /// Estimates the memory of the accounts, the open reservations and the history. Indexes by field are not included.
    pub fn memory_bytes(&self) -> usize {
        self.accounts.heap_bytes()
            + self.reservations.len() * size_of::<Transfer>()
            + self.history.heap_bytes()
    }
}

impl Memory {
    /// Estimates the memory of this history. Indexes by field are not included.
    pub fn heap_bytes(&self) -> usize {
        let events =
            self.transfers.heap_bytes() + self.expiries.heap_bytes() + size_of_val(&*self.burnt);
        let indexes = self.ids.heap_bytes()
            + self.ends.heap_bytes()
            + size_of_val(&*self.accounts)
            + self.indexes.heap_bytes();
        events + indexes
    }

    /// Removes and returns everything but the accounts. Later additions continue the removed part: the digest covers
    /// both.
    pub fn split_off(&mut self) -> Memory {
        let digests = [
            self.transfers.digest(),
            self.expiries.digest(),
            self.burnt_digest,
        ];
        let mut rest = Memory::after(digests);
        // The account ids stay, because events refer to accounts by number, including the archived events.
        rest.accounts = std::mem::take(&mut self.accounts);
        std::mem::replace(self, rest)
    }

    /// Creates an empty history that continues one with these digests of transfers, expiries and burnt ids.
    pub(crate) fn after([transfers, expiries, burnt]: [u64; 3]) -> Memory {
        Memory {
            transfers: Events::after(transfers),
            expiries: Events::after(expiries),
            burnt_before: burnt,
            burnt_digest: burnt,
            ..Memory::default()
        }
    }

    /// Returns the numbers of transfers, expiries and burnt ids.
    pub fn counts(&self) -> [usize; 3] {
        [self.transfers.len(), self.expiries.len(), self.burnt.len()]
    }

    /// Returns all transfers in timestamp order.
    pub fn packed_transfers(&self) -> impl Iterator<Item = Packed<'_>> {
        self.transfers.iter()
    }

    /// Returns all expiries in timestamp order.
    pub fn packed_expiries(&self) -> impl Iterator<Item = Packed<'_>> {
        self.expiries.iter()
    }

    /// Returns all burnt ids: those of failed transfers, which cannot be reused.
    pub fn burnt(&self) -> &[u128] {
        &self.burnt
    }

    /// Returns the id of account `number`, or 0 if there is none.
    pub fn account(&self, number: u32) -> u128 {
        let id = self.accounts.get(number as usize);
        id.copied().unwrap_or_default()
    }

    /// Like [`History::find`], for a part that was split off from `accounts`.
    #[inline]
    pub fn find_with_accounts(&self, id: u128, accounts: &Memory) -> Found {
        match self.position(id) {
            None => Found::Nothing,
            Some(position) if position & SECOND != 0 => Found::Burnt,
            Some(position) => {
                let packed = self.transfers.packed(position as usize);
                Found::Transfer(accounts.unpack(packed).transfer)
            }
        }
    }

    fn transfer(&self, position: usize) -> Event {
        self.unpack(self.transfers.packed(position))
    }

    pub(crate) fn unpack(&self, packed: &[u8]) -> Event {
        unpack(packed, |number| self.account(number))
    }

    fn end(&self, pending_id: u128) -> Option<u32> {
        self.ends.find(pending_id, |position| {
            let ended = match position & SECOND {
                0 => self.transfer(position as usize).transfer.pending_id,
                _ => self.expiries.id((position ^ SECOND) as usize),
            };
            ended == pending_id
        })
    }

    #[inline]
    fn position(&self, id: u128) -> Option<u32> {
        self.ids.find(id, |position| {
            let found = match position & SECOND {
                0 => self.transfers.id(position as usize),
                _ => self.burnt[(position ^ SECOND) as usize],
            };
            found == id
        })
    }
}

/// Returns the index of the next value in a list of `length` values.
#[inline]
fn next(length: usize) -> u32 {
    assert!(length < SECOND as usize, "an index must fit in 31 bits");
    length as u32
}

impl History for Memory {
    fn add_account(&mut self, id: u128) {
        self.accounts.push(id);
    }

    #[inline(always)]
    fn append(&mut self, event: &Event) {
        let transfer = &event.transfer;
        if event.is_expiry() {
            self.ends
                .insert(transfer.id, next(self.expiries.len()) | SECOND);
            self.expiries.push(event);
            return;
        }
        let position = next(self.transfers.len());
        self.ids.insert(transfer.id, position);
        if transfer.pending_id != 0 {
            self.ends.insert(transfer.pending_id, position);
        }
        self.transfers.push(event);
    }

    fn burn(&mut self, id: u128) {
        self.ids.insert(id, next(self.burnt.len()) | SECOND);
        self.burnt.push(id);
        self.burnt_digest = self.burnt_digest.wrapping_add(hash(id));
    }

    #[inline]
    fn find(&self, id: u128) -> Found {
        self.find_with_accounts(id, self)
    }

    fn outcome(&self, pending_id: u128) -> Option<Outcome> {
        let position = self.end(pending_id)?;
        if position & SECOND != 0 {
            return Some(Outcome::Expired);
        }
        Some(Outcome::of(&self.transfer(position as usize).transfer))
    }

    fn has_event_at(&self, timestamp: u64) -> bool {
        [&self.transfers, &self.expiries].into_iter().any(|events| {
            let position = events.before(timestamp);
            position < events.len() && events.timestamp(position) == timestamp
        })
    }

    fn transfers(&self, query: &Query, show: &mut dyn FnMut(&Event)) {
        let from = self.transfers.before(*query.times.start());
        let to = self.transfers.before(query.times.end().saturating_add(1));
        let indexes = self.indexes.for_query(query, &self.transfers);
        let events = indexes
            .positions(query, from..to)
            .map(|position| self.transfer(position));
        let matching = events.filter(|event| query.has(event));
        matching.take(query.limit).for_each(|event| show(&event));
    }

    fn events(&self, times: RangeInclusive<u64>, limit: usize, show: &mut dyn FnMut(&Event)) {
        let mut transfer = self.transfers.before(*times.start());
        let mut expiry = self.expiries.before(*times.start());
        let time = |events: &Events, position: usize| {
            (position < events.len()).then(|| events.timestamp(position))
        };
        for _ in 0..limit {
            let next = [
                (
                    time(&self.transfers, transfer),
                    &self.transfers,
                    &mut transfer,
                ),
                (time(&self.expiries, expiry), &self.expiries, &mut expiry),
            ];
            let next = next
                .into_iter()
                .filter(|(time, ..)| time.is_some_and(|time| times.contains(&time)));
            let Some((_, events, position)) = next.min_by_key(|(time, ..)| *time) else {
                return;
            };
            show(&self.unpack(events.packed(*position)));
            *position += 1;
        }
    }

    fn digest(&self) -> u64 {
        let mut digest = Digest::default();
        for part in [
            self.transfers.digest(),
            self.expiries.digest(),
            self.burnt_digest,
        ] {
            digest.add_number(part);
        }
        self.accounts.iter().for_each(|id| digest.add_long(*id));
        digest.0
    }

    #[inline]
    fn expect(&self, transfers: &[Transfer]) {
        let touched = |seen, transfer: &Transfer| seen ^ self.ids.touch(transfer.id);
        black_box(transfers.iter().fold(0, touched));
    }
}
