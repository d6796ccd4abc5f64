//! A reference ledger, written from TigerBeetle's reference manual and the service's README.
//!
//! It uses the engine's records as plain data, and none of its logic.

mod account;
mod query;
mod transfer;

use holdfast_ledger::{
    Account, AccountStatus, BalanceLimits, CreateResult, Transfer, TransferStatus,
};
use std::collections::{BTreeMap, BTreeSet};

/// Nanoseconds per second.
pub const SECOND: u64 = 1_000_000_000;
pub(crate) const MAX_TIMESTAMP: u64 = i64::MAX as u64;
/// The maximum number of events in a batch, and of records in a response.
pub(crate) const MAX_BATCH: usize = 8_189;

/// The state of a pending transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reservation {
    /// Its amount is reserved.
    Open,
    /// A transfer posted it.
    Posted,
    /// A transfer voided it.
    Voided,
    /// It was released after its timeout.
    Expired,
}

/// A transfer or an expiry, with both accounts right after it.
#[derive(Clone, Copy, Debug)]
pub struct Event {
    /// The time of the event.
    pub timestamp: u64,
    /// Whether `transfer` expired, rather than was created.
    pub is_expiry: bool,
    /// The transfer.
    pub transfer: Transfer,
    /// The debit account.
    pub debit: Account,
    /// The credit account.
    pub credit: Account,
}

/// The expected state of a ledger.
#[derive(Clone, Debug, Default)]
pub struct Model {
    accounts: BTreeMap<u128, Account>,
    limits: BTreeMap<u128, (i128, i128)>,
    /// In the order of execution, which imports can make differ from the order of timestamps.
    events: Vec<Event>,
    transfers: BTreeMap<u128, Transfer>,
    reservations: BTreeMap<u128, Reservation>,
    failed_ids: BTreeSet<u128>,
    last_timestamp: u64,
}

/// The state before a linked chain, restored if the chain fails.
struct Savepoint {
    accounts: BTreeMap<u128, Account>,
    events: usize,
}

/// A reason to reject an event that applies to both accounts and transfers.
#[derive(Clone, Copy)]
enum BatchError {
    LinkedEventFailed,
    LinkedEventChainOpen,
    ImportedEventExpected,
    ImportedEventNotExpected,
    TimestampMustBeZero,
    ImportedEventTimestampOutOfRange,
    ImportedEventTimestampMustNotAdvance,
}

/// An account or a transfer, as an event of a batch.
trait Record {
    type Status: Copy + PartialEq + From<BatchError>;
    const CREATED: Self::Status;

    fn is_linked(&self) -> bool;
    fn is_imported(&self) -> bool;
    fn timestamp(&self) -> u64;
    /// Returns `created` or `exists` with the record's timestamp, or the error.
    fn create(&self, model: &mut Model, now: u64) -> Result<(Self::Status, u64), Self::Status>;
}

macro_rules! from_batch_error {
    ($($status:ident),*) => {$(
        impl From<BatchError> for $status {
            fn from(error: BatchError) -> Self {
                use BatchError as E;
                match error {
                    E::LinkedEventFailed => Self::LinkedEventFailed,
                    E::LinkedEventChainOpen => Self::LinkedEventChainOpen,
                    E::ImportedEventExpected => Self::ImportedEventExpected,
                    E::ImportedEventNotExpected => Self::ImportedEventNotExpected,
                    E::TimestampMustBeZero => Self::TimestampMustBeZero,
                    E::ImportedEventTimestampOutOfRange => Self::ImportedEventTimestampOutOfRange,
                    E::ImportedEventTimestampMustNotAdvance => Self::ImportedEventTimestampMustNotAdvance,
                }
            }
        }
    )*};
}
from_batch_error!(AccountStatus, TransferStatus);

/// Returns the error of the first condition that is true.
fn reject<S: Copy>(conditions: &[(bool, S)]) -> Result<(), S> {
    let first = conditions.iter().find(|(is_true, _)| *is_true);
    first.map_or(Ok(()), |(_, status)| Err(*status))
}

/// Returns the time at which a pending transfer expires, if it has a timeout.
pub fn deadline(pending: &Transfer) -> Option<u64> {
    (pending.timeout != 0).then(|| pending.timestamp + u64::from(pending.timeout) * SECOND)
}

impl Model {
    /// Returns the accounts by id.
    pub fn accounts(&self) -> &BTreeMap<u128, Account> {
        &self.accounts
    }

    /// Returns the transfers by id.
    pub fn transfers(&self) -> &BTreeMap<u128, Transfer> {
        &self.transfers
    }

    /// Returns the events in the order of execution.
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// Returns the state of a pending transfer, or `None` for any other id.
    pub fn reservation(&self, id: u128) -> Option<Reservation> {
        self.reservations.get(&id).copied()
    }

    /// Returns the open reservations in id order.
    pub fn open_reservations(&self) -> impl Iterator<Item = &Transfer> {
        let all = self.reservations.iter();
        let open = all.filter(|(_, state)| **state == Reservation::Open);
        open.map(|(id, _)| &self.transfers[id])
    }

    /// Returns the earliest deadline of an open reservation.
    pub fn next_deadline(&self) -> Option<u64> {
        self.open_reservations().filter_map(deadline).min()
    }

    /// Returns an account's minimum and maximum of credits minus debits.
    pub fn limits(&self, account: u128) -> (i128, i128) {
        let limits = self.limits.get(&account).copied();
        limits.unwrap_or((i128::MIN, i128::MAX))
    }

    /// Replaces the limits of an account, if it exists.
    pub fn set_limits(&mut self, limits: &BalanceLimits) {
        if self.accounts.contains_key(&limits.account_id) {
            let range = (limits.floor, limits.ceiling);
            self.limits.insert(limits.account_id, range);
        }
    }

    /// Returns the timestamp of the last batch or expiry.
    pub fn last_timestamp(&self) -> u64 {
        self.last_timestamp
    }

    /// Returns the timestamp of a request of `events` events. Timestamps increase even if the clock does not.
    pub(crate) fn request_time(&self, clock: u64, events: usize) -> u64 {
        clock.max(self.last_timestamp + 1) + events as u64
    }

    /// Executes a batch of accounts whose last event has the timestamp `time`.
    pub fn create_accounts(
        &mut self,
        time: u64,
        accounts: &[Account],
    ) -> Vec<CreateResult<AccountStatus>> {
        self.run_batch(time, accounts)
    }

    /// Executes a batch of transfers whose last event has the timestamp `time`.
    pub fn create_transfers(
        &mut self,
        time: u64,
        transfers: &[Transfer],
    ) -> Vec<CreateResult<TransferStatus>> {
        self.run_batch(time, transfers)
    }

    /// Releases the reservations that are due, earliest deadline first. Returns their number.
    pub(crate) fn expire_due(&mut self, clock: u64) -> usize {
        let now = self.request_time(clock, 0);
        let timed = self.open_reservations();
        let timed = timed.filter_map(|open| Some((deadline(open)?, open.timestamp, open.id)));
        let mut due: Vec<_> = timed.filter(|(deadline, ..)| *deadline <= now).collect();
        due.sort_unstable();
        due.truncate(MAX_BATCH);

        for ((.., id), timestamp) in due.iter().zip(now + 1..) {
            self.release_expired(*id, timestamp);
        }
        due.len()
    }

    /// Releases one reservation at `timestamp`. Returns false if it is not open and due.
    pub fn expire(&mut self, id: u128, timestamp: u64) -> bool {
        let is_due = self.reservation(id) == Some(Reservation::Open)
            && deadline(&self.transfers[&id]).is_some_and(|deadline| deadline <= timestamp);
        if is_due {
            self.release_expired(id, timestamp);
        }
        is_due
    }

    fn run_batch<R: Record>(&mut self, time: u64, batch: &[R]) -> Vec<CreateResult<R::Status>> {
        self.last_timestamp = time;
        let mut results = Vec::new();
        for chain in batch.split_inclusive(|record| !record.is_linked()) {
            let first_time = time + 1 - (batch.len() - results.len()) as u64;
            results.extend(self.run_chain(chain, first_time, batch[0].is_imported(), time));
        }
        results
    }

    /// Executes events that succeed or fail together. An event without links is a chain of one.
    fn run_chain<R: Record>(
        &mut self,
        chain: &[R],
        first_time: u64,
        expects_imports: bool,
        batch_time: u64,
    ) -> Vec<CreateResult<R::Status>> {
        let savepoint = (chain.len() > 1).then(|| Savepoint {
            accounts: self.accounts.clone(),
            events: self.events.len(),
        });
        let mut results = Vec::new();
        let mut has_failed = false;
        for (record, now) in chain.iter().zip(first_time..) {
            let is_last = results.len() + 1 == chain.len();
            let imported = record.is_imported();
            let own_time = record.timestamp();
            let checked = reject(&[
                (
                    is_last && record.is_linked(),
                    BatchError::LinkedEventChainOpen,
                ),
                (has_failed, BatchError::LinkedEventFailed),
                (
                    expects_imports && !imported,
                    BatchError::ImportedEventExpected,
                ),
                (
                    !expects_imports && imported,
                    BatchError::ImportedEventNotExpected,
                ),
                (!imported && own_time != 0, BatchError::TimestampMustBeZero),
                (
                    imported && !(1..=MAX_TIMESTAMP).contains(&own_time),
                    BatchError::ImportedEventTimestampOutOfRange,
                ),
                (
                    imported && own_time >= batch_time,
                    BatchError::ImportedEventTimestampMustNotAdvance,
                ),
            ]);
            let checked = checked.map_err(R::Status::from);
            let result = checked.and_then(|()| record.create(self, now));
            let (status, timestamp) = result.unwrap_or_else(|status| (status, now));
            has_failed |= status != R::CREATED;
            results.push(CreateResult { timestamp, status });
        }

        if let Some(savepoint) = savepoint.filter(|_| has_failed) {
            self.roll_back(savepoint);
            for result in &mut results {
                if result.status == R::CREATED {
                    result.status = BatchError::LinkedEventFailed.into();
                }
            }
        }
        results
    }

    fn roll_back(&mut self, savepoint: Savepoint) {
        self.accounts = savepoint.accounts;
        for Event { transfer, .. } in self.events.drain(savepoint.events..).rev() {
            self.transfers.remove(&transfer.id);
            self.reservations.remove(&transfer.id);
            if transfer.pending_id != 0 {
                let state = Reservation::Open;
                self.reservations.insert(transfer.pending_id, state);
            }
        }
    }

    /// Returns the timestamp of the newest transfer, or 0.
    pub(crate) fn newest_transfer(&self) -> u64 {
        let newest = self.events.iter().rfind(|event| !event.is_expiry);
        newest.map_or(0, |event| event.timestamp)
    }

    /// Returns the timestamp of the newest account, or 0.
    pub(crate) fn newest_account(&self) -> u64 {
        let times = self.accounts.values().map(|account| account.timestamp);
        times.max().unwrap_or(0)
    }

    fn is_timestamp_used(&self, timestamp: u64) -> bool {
        let accounts = self.accounts.values().map(|account| account.timestamp);
        let events = self.events.iter().map(|event| event.timestamp);
        accounts.chain(events).any(|used| used == timestamp)
    }
}
