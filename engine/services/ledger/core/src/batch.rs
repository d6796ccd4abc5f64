//! Rules common to account and transfer batches: timestamps, imports and linked chains.

use crate::{
    Account, AccountStatus, CreateResult, History, Ledger, MAX_TIMESTAMP, Transfer, TransferStatus,
};

/// The number of events prefetched at once.
const PREFETCH_EVENTS: usize = 32;

/// A record that a batch creates.
pub(crate) trait Create: Sized {
    type Status: Copy + PartialEq + 'static;
    const STATUSES: Statuses<Self::Status>;

    fn flags(&self) -> u16;
    fn timestamp(&self) -> u64;

    /// Validates and creates the record. `now` is the event's timestamp.
    fn create<H: History>(&self, ledger: &mut Ledger<H>, now: u64) -> Creation<Self::Status>;

    /// Prefetches the data needed by the next records.
    fn prefetch<H: History>(_ledger: &Ledger<H>, _next: &[Self]) {}

    /// Runs after a failed event has been rolled back.
    fn fail<H: History>(&self, _ledger: &mut Ledger<H>, _status: Self::Status) {}
}

/// The status and timestamp of a created or existing record, or the reason for failure.
pub(crate) type Creation<S> = Result<CreateResult<S>, S>;

/// The statuses common to accounts and transfers. Their numeric codes differ.
pub(crate) struct Statuses<S> {
    created: S,
    linked_event_failed: S,
    linked_event_chain_open: S,
    timestamp_must_be_zero: S,
    imported_event_expected: S,
    imported_event_not_expected: S,
    imported_event_timestamp_out_of_range: S,
    imported_event_timestamp_must_not_advance: S,
}

macro_rules! statuses {
    ($status:ident) => {
        Statuses {
            created: $status::Created,
            linked_event_failed: $status::LinkedEventFailed,
            linked_event_chain_open: $status::LinkedEventChainOpen,
            timestamp_must_be_zero: $status::TimestampMustBeZero,
            imported_event_expected: $status::ImportedEventExpected,
            imported_event_not_expected: $status::ImportedEventNotExpected,
            imported_event_timestamp_out_of_range: $status::ImportedEventTimestampOutOfRange,
            imported_event_timestamp_must_not_advance:
                $status::ImportedEventTimestampMustNotAdvance,
        }
    };
}

impl Create for Account {
    type Status = AccountStatus;
    const STATUSES: Statuses<AccountStatus> = statuses!(AccountStatus);

    fn flags(&self) -> u16 {
        // Accounts and transfers use different bits for the imported flag.
        let imported = if self.has(Account::IMPORTED) {
            Transfer::IMPORTED
        } else {
            0
        };
        self.flags & Account::LINKED | imported
    }

    fn timestamp(&self) -> u64 {
        self.timestamp
    }

    fn create<H: History>(&self, ledger: &mut Ledger<H>, now: u64) -> Creation<AccountStatus> {
        ledger.create_account(now, self)
    }
}

impl Create for Transfer {
    type Status = TransferStatus;
    const STATUSES: Statuses<TransferStatus> = statuses!(TransferStatus);

    #[inline]
    fn flags(&self) -> u16 {
        self.flags
    }

    #[inline]
    fn timestamp(&self) -> u64 {
        self.timestamp
    }

    #[inline]
    fn create<H: History>(&self, ledger: &mut Ledger<H>, now: u64) -> Creation<TransferStatus> {
        ledger.create_transfer(now, self)
    }

    fn prefetch<H: History>(ledger: &Ledger<H>, next: &[Transfer]) {
        ledger.accounts.touch(next);
        ledger.history.expect(next);
    }

    fn fail<H: History>(&self, ledger: &mut Ledger<H>, status: TransferStatus) {
        if status.burns_id() {
            ledger.history.burn(self.id);
        }
    }
}

/// The chain that the current event belongs to.
struct Link {
    /// The index of its first event.
    start: usize,
    has_failed: bool,
}

impl<H: History> Ledger<H> {
    /// Executes a batch whose last event has the timestamp `time`.
    pub(crate) fn run<R: Create>(
        &mut self,
        time: u64,
        records: &[R],
    ) -> Vec<CreateResult<R::Status>> {
        let before = time.checked_sub(records.len() as u64);
        let before =
            before.filter(|before| *before >= self.last_timestamp && time <= MAX_TIMESTAMP);
        let before = before.expect("time goes on: no two events may have the same");
        self.last_timestamp = time;

        let mut results = Vec::with_capacity(records.len());
        let mut chain = None;
        for (index, record) in records.iter().enumerate() {
            if index % PREFETCH_EVENTS == 0 {
                R::prefetch(
                    self,
                    &records[index..records.len().min(index + PREFETCH_EVENTS)],
                );
            }
            // A timestamp depends only on the event's index, so it is unique even if earlier events fail.
            let now = before + 1 + index as u64;
            let is_linked = record.flags() & Transfer::LINKED != 0;
            if is_linked && chain.is_none() {
                chain = Some(Link {
                    start: index,
                    has_failed: false,
                });
                self.open_chain();
            }
            let is_left_open = is_linked && index + 1 == records.len();
            // The last event of an unterminated chain is never executed, and the chain is rolled back.
            let creation = if is_left_open {
                Err(R::STATUSES.linked_event_chain_open)
            } else if chain.as_ref().is_some_and(|link| link.has_failed) {
                Err(R::STATUSES.linked_event_failed)
            } else {
                check_time(record, &records[0], time).and_then(|()| record.create(self, now))
            };
            let result = creation.unwrap_or_else(|status| CreateResult {
                timestamp: now,
                status,
            });
            results.push(result);
            // `Exists` fails a chain too. A retry of a committed chain therefore creates nothing.
            if result.status != R::STATUSES.created {
                if let Some(chain) = chain.as_mut().filter(|chain| !chain.has_failed) {
                    chain.has_failed = true;
                    self.undo_chain();
                    for result in &mut results[chain.start..index] {
                        result.status = R::STATUSES.linked_event_failed;
                    }
                }
                // After the rollback, and not in the undo log: the id must stay burnt although its chain leaves no
                // other trace.
                record.fail(self, result.status);
            }
            if !is_linked && chain.take().is_some_and(|chain| !chain.has_failed) {
                self.commit_chain();
            }
        }
        debug_assert!(self.chain.is_idle(), "a chain must end within its batch");

        // Accounts reach the history only now, because a failed chain removes its own and the history has no undo.
        for account in self.accounts.finish() {
            self.history.add_account(account.id);
        }
        self.accounts.assert_balanced();
        results
    }
}

/// Checks that a record is imported if and only if the first of its batch is, and that its timestamp is valid.
#[inline]
fn check_time<R: Create>(record: &R, first: &R, time: u64) -> Result<(), R::Status> {
    let is_import = |record: &R| record.flags() & Transfer::IMPORTED != 0;
    let expected = is_import(first);
    let imported = is_import(record);
    let timestamp = record.timestamp();
    match (expected, imported) {
        (false, true) => Err(R::STATUSES.imported_event_not_expected),
        (true, false) => Err(R::STATUSES.imported_event_expected),
        (false, false) if timestamp != 0 => Err(R::STATUSES.timestamp_must_be_zero),
        (false, false) => Ok(()),
        (true, true) if timestamp == 0 || timestamp > MAX_TIMESTAMP => {
            Err(R::STATUSES.imported_event_timestamp_out_of_range)
        }
        // An imported timestamp at or after `time` could collide with one that a later request is assigned.
        (true, true) if timestamp >= time => {
            Err(R::STATUSES.imported_event_timestamp_must_not_advance)
        }
        (true, true) => Ok(()),
    }
}
