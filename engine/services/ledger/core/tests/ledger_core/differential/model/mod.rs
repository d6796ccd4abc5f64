//! The rules of the ledger once more: slow, and written from the specification alone.
//!
//! It keeps nothing but what was created. Every balance is added up from all transfers each time it is needed.

mod transfer;

use holdfast_ledger::{Account, AccountFilter, ChangeEvent, ChangedAccount, QueryFilter, Transfer};
use std::collections::BTreeMap;

const SECOND: u64 = 1_000_000_000;
const LATEST: u64 = i64::MAX as u64;

/// Everything that has happened.
#[derive(Clone, Default)]
pub struct Model {
    /// Accounts as they were created.
    accounts: Vec<Account>,
    transfers: Vec<Transfer>,
    burnt: Vec<u128>,
    expired: Vec<u128>,
    pub changes: Vec<ChangeEvent>,
    pub last: u64,
    /// The floor and the ceiling of an account's balance.
    pub limits: BTreeMap<u128, (i128, i128)>,
}

/// A status and a time.
pub type Result = (&'static str, u64);

/// The rules that accounts and transfers have in common need to see a few of their fields.
pub trait Record: Copy {
    fn is_linked(&self) -> bool;
    fn is_imported(&self) -> bool;
    fn timestamp(&self) -> u64;
    fn create(&self, model: &mut Model, now: u64) -> Result;
    fn id(&self) -> Option<u128>;
}

impl Record for Account {
    fn is_linked(&self) -> bool {
        self.flags & 1 > 0
    }
    fn is_imported(&self) -> bool {
        self.flags & 16 > 0
    }
    fn timestamp(&self) -> u64 {
        self.timestamp
    }
    fn create(&self, model: &mut Model, now: u64) -> Result {
        model.create_account(self, now)
    }
    fn id(&self) -> Option<u128> {
        None
    }
}

impl Record for Transfer {
    fn is_linked(&self) -> bool {
        self.flags & 1 > 0
    }
    fn is_imported(&self) -> bool {
        self.flags & 256 > 0
    }
    fn timestamp(&self) -> u64 {
        self.timestamp
    }
    fn create(&self, model: &mut Model, now: u64) -> Result {
        model.create_transfer(self, now)
    }
    fn id(&self) -> Option<u128> {
        Some(self.id)
    }
}

impl Model {
    /// Runs a batch chain by chain; an event without a chain is a chain of one.
    pub fn run<R: Record>(&mut self, time: u64, records: &[R]) -> Vec<Result> {
        self.last = time;
        let first_time = time - records.len() as u64 + 1;
        let mut results: Vec<Result> = Vec::new();
        while results.len() < records.len() {
            let start = results.len();
            let linked = records[start..]
                .iter()
                .take_while(|record| record.is_linked())
                .count();
            let is_open = start + linked == records.len();
            let end = if is_open {
                records.len()
            } else {
                start + linked + 1
            };
            let before = self.clone();
            let mut failure = None;
            for index in start..end {
                let record = &records[index];
                let now = first_time + index as u64;
                let result = match () {
                    () if is_open && index + 1 == end => ("linked_event_chain_open", now),
                    () if failure.is_some() => ("linked_event_failed", now),
                    () => self.create(record, records[0].is_imported(), now, time),
                };
                results.push(result);
                if result.0 != "created" && failure.is_none() {
                    failure = Some(index);
                }
            }
            let Some(failure) = failure else {
                continue;
            };
            *self = before;
            for result in &mut results[start..failure] {
                result.0 = "linked_event_failed";
            }
            let passing = [
                "debit_account_not_found",
                "credit_account_not_found",
                "pending_transfer_not_found",
                "exceeds_credits",
                "exceeds_debits",
                "debit_account_already_closed",
                "credit_account_already_closed",
            ];
            if passing.contains(&results[failure].0) {
                self.burnt.extend(records[failure].id());
            }
        }
        results
    }

    fn create<R: Record>(&mut self, record: &R, imports: bool, now: u64, time: u64) -> Result {
        let status = match (imports, record.is_imported(), record.timestamp()) {
            (true, false, _) => "imported_event_expected",
            (false, true, _) => "imported_event_not_expected",
            (true, true, 0) => "imported_event_timestamp_out_of_range",
            (true, true, timestamp) if timestamp > LATEST => {
                "imported_event_timestamp_out_of_range"
            }
            (true, true, timestamp) if timestamp >= time => {
                "imported_event_timestamp_must_not_advance"
            }
            (false, false, 1..) => "timestamp_must_be_zero",
            _ => return record.create(self, now),
        };
        (status, now)
    }

    /// Ends what has run out, oldest first.
    pub fn expire(&mut self, clock: u64) {
        let start = clock.max(self.last + 1);
        let mut due: Vec<_> = self
            .transfers
            .iter()
            .copied()
            .filter(|transfer| self.is_open(transfer))
            .collect();
        due.retain(|transfer| transfer.timeout > 0 && end_of(transfer) <= start);
        due.sort_by_key(|transfer| (end_of(transfer), transfer.timestamp));
        for (transfer, timestamp) in due.iter().zip(start + 1..) {
            self.expired.push(transfer.id);
            self.last = timestamp;
            self.note(transfer, 4, timestamp);
        }
    }

    pub fn account(&self, id: u128) -> Option<Account> {
        let mut account = *self.accounts.iter().find(|account| account.id == id)?;
        for transfer in &self.transfers {
            let is_posted = transfer.flags & (2 | 8) == 0;
            let is_reserved = self.is_open(transfer);
            if transfer.debit_account_id == id {
                account.debits_posted += if is_posted { transfer.amount } else { 0 };
                account.debits_pending += if is_reserved { transfer.amount } else { 0 };
                account.flags |= if is_reserved && transfer.flags & 64 > 0 {
                    32
                } else {
                    0
                };
            }
            if transfer.credit_account_id == id {
                account.credits_posted += if is_posted { transfer.amount } else { 0 };
                account.credits_pending += if is_reserved { transfer.amount } else { 0 };
                account.flags |= if is_reserved && transfer.flags & 128 > 0 {
                    32
                } else {
                    0
                };
            }
        }
        Some(account)
    }

    pub fn transfer(&self, id: u128) -> Option<Transfer> {
        self.transfers
            .iter()
            .copied()
            .find(|transfer| transfer.id == id)
    }

    fn is_open(&self, transfer: &Transfer) -> bool {
        transfer.flags & 2 > 0 && self.ending(transfer.id).is_none()
    }

    /// Names the reason why a reservation is not open any more.
    fn ending(&self, id: u128) -> Option<&'static str> {
        if self.expired.contains(&id) {
            return Some("pending_transfer_expired");
        }
        let end = self
            .transfers
            .iter()
            .find(|transfer| transfer.pending_id == id)?;
        let is_posted = end.flags & 4 > 0;
        Some(if is_posted {
            "pending_transfer_already_posted"
        } else {
            "pending_transfer_already_voided"
        })
    }

    /// Adds a change of the given type.
    fn note(&mut self, transfer: &Transfer, kind: u8, timestamp: u64) {
        let debit = self.account(transfer.debit_account_id).expect("it exists");
        let credit = self.account(transfer.credit_account_id).expect("it exists");
        self.changes.push(ChangeEvent {
            transfer_id: transfer.id,
            transfer_amount: transfer.amount,
            transfer_pending_id: transfer.pending_id,
            transfer_user_data_128: transfer.user_data_128,
            transfer_user_data_64: transfer.user_data_64,
            transfer_user_data_32: transfer.user_data_32,
            transfer_timeout: transfer.timeout,
            transfer_code: transfer.code,
            transfer_flags: transfer.flags,
            ledger: transfer.ledger,
            kind,
            reserved: [0; 39],
            debit_account: side(&debit),
            credit_account: side(&credit),
            timestamp,
            transfer_timestamp: transfer.timestamp,
            debit_account_timestamp: debit.timestamp,
            credit_account_timestamp: credit.timestamp,
        });
    }

    /// Times that an import may not have.
    fn is_taken(&self, time: u64) -> bool {
        let mut accounts = self.accounts.iter();
        accounts.any(|account| account.timestamp == time)
            || self.changes.iter().any(|change| change.timestamp == time)
    }

    fn create_account(&mut self, new: &Account, now: u64) -> Result {
        let newest = self
            .accounts
            .iter()
            .map(|account| account.timestamp)
            .max()
            .unwrap_or(0);
        let is_imported = new.flags & 16 > 0;
        let status = match self.account(new.id) {
            _ if new.reserved > 0 => "reserved_field",
            _ if new.flags > 63 => "reserved_flag",
            _ if new.id == 0 => "id_must_not_be_zero",
            _ if new.id == u128::MAX => "id_must_not_be_int_max",
            Some(old) if old.flags != new.flags => "exists_with_different_flags",
            Some(old) if old.user_data_128 != new.user_data_128 => {
                "exists_with_different_user_data_128"
            }
            Some(old) if old.user_data_64 != new.user_data_64 => {
                "exists_with_different_user_data_64"
            }
            Some(old) if old.user_data_32 != new.user_data_32 => {
                "exists_with_different_user_data_32"
            }
            Some(old) if old.ledger != new.ledger => "exists_with_different_ledger",
            Some(old) if old.code != new.code => "exists_with_different_code",
            Some(old) => return ("exists", old.timestamp),
            None if new.flags & 6 == 6 => "flags_are_mutually_exclusive",
            None if new.debits_pending > 0 => "debits_pending_must_be_zero",
            None if new.debits_posted > 0 => "debits_posted_must_be_zero",
            None if new.credits_pending > 0 => "credits_pending_must_be_zero",
            None if new.credits_posted > 0 => "credits_posted_must_be_zero",
            None if new.ledger == 0 => "ledger_must_not_be_zero",
            None if new.code == 0 => "code_must_not_be_zero",
            None if is_imported && (new.timestamp <= newest || self.is_taken(new.timestamp)) => {
                "imported_event_timestamp_must_not_regress"
            }
            None => {
                let timestamp = if is_imported { new.timestamp } else { now };
                self.accounts.push(Account { timestamp, ..*new });
                return ("created", timestamp);
            }
        };
        (status, now)
    }

    /// Transfers that a filter asks for, in its order and number.
    pub fn account_transfers(&self, filter: &AccountFilter) -> Vec<Transfer> {
        let fields = QueryFilter {
            user_data_128: filter.user_data_128,
            user_data_64: filter.user_data_64,
            user_data_32: filter.user_data_32,
            code: filter.code,
            timestamp_min: filter.timestamp_min,
            timestamp_max: filter.timestamp_max,
            limit: u32::MAX,
            flags: filter.flags >> 2,
            ..QueryFilter::default()
        };
        let is_valid = filter.flags & 3 > 0 && filter.limit > 0;
        let mut transfers = if is_valid {
            self.query_transfers(&fields)
        } else {
            Vec::new()
        };
        transfers.retain(|transfer| {
            (filter.flags & 1 > 0 && transfer.debit_account_id == filter.account_id)
                || (filter.flags & 2 > 0 && transfer.credit_account_id == filter.account_id)
        });
        transfers.truncate(filter.limit as usize);
        transfers
    }

    pub fn query_transfers(&self, filter: &QueryFilter) -> Vec<Transfer> {
        select(filter, self.transfers.iter().copied(), |transfer| {
            let data = (
                transfer.user_data_128,
                transfer.user_data_64,
                transfer.user_data_32,
            );
            (transfer.timestamp, data, transfer.ledger, transfer.code)
        })
    }

    pub fn query_accounts(&self, filter: &QueryFilter) -> Vec<Account> {
        let accounts = self
            .accounts
            .iter()
            .filter_map(|account| self.account(account.id));
        select(filter, accounts, |account| {
            let data = (
                account.user_data_128,
                account.user_data_64,
                account.user_data_32,
            );
            (account.timestamp, data, account.ledger, account.code)
        })
    }
}

/// A record's time, user data, ledger and code.
type Fields = (u64, (u128, u64, u32), u32, u16);

fn select<T>(
    filter: &QueryFilter,
    all: impl Iterator<Item = T>,
    fields: impl Fn(&T) -> Fields,
) -> Vec<T> {
    let max = if filter.timestamp_max == 0 {
        LATEST
    } else {
        filter.timestamp_max
    };
    if filter.limit == 0 || filter.flags > 1 || max > LATEST || filter.timestamp_min > max {
        return Vec::new();
    }
    let mut found: Vec<T> = all
        .filter(|record| {
            let (timestamp, (data_128, data_64, data_32), ledger, code) = fields(record);
            (filter.timestamp_min..=max).contains(&timestamp)
                && [0, data_128].contains(&filter.user_data_128)
                && [0, data_64].contains(&filter.user_data_64)
                && [0, data_32].contains(&filter.user_data_32)
                && [0, ledger].contains(&filter.ledger)
                && [0, code].contains(&filter.code)
        })
        .collect();
    if filter.flags == 1 {
        found.reverse();
    }
    found.truncate(filter.limit as usize);
    found
}

/// The moment at which a reservation runs out.
fn end_of(transfer: &Transfer) -> u64 {
    transfer.timestamp + u64::from(transfer.timeout) * SECOND
}

fn first(checks: &[(bool, &'static str)]) -> Option<&'static str> {
    checks
        .iter()
        .find(|(fails, _)| *fails)
        .map(|(_, status)| *status)
}

fn side(account: &Account) -> ChangedAccount {
    ChangedAccount {
        id: account.id,
        debits_pending: account.debits_pending,
        debits_posted: account.debits_posted,
        credits_pending: account.credits_pending,
        credits_posted: account.credits_posted,
        user_data_128: account.user_data_128,
        user_data_64: account.user_data_64,
        user_data_32: account.user_data_32,
        code: account.code,
        flags: account.flags,
    }
}
