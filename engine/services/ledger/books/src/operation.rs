//! The protocol's operations: their body formats and their effect on a ledger.

use crate::{batches, frame::MAX_BODY_BYTES};
use holdfast_ledger::{
    Account, AccountFilter, ChangeEvent, ChangeEventsFilter, History, Ledger, MAX_RESULTS,
    QueryFilter, Transfer,
};
use std::ops::Range;

/// The code of the operation that opens a session.
pub const REGISTER: u8 = 2;
/// The size of a registration body, in bytes.
pub const REGISTER_BYTES: usize = 256;

/// A ledger operation and its protocol code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Operation {
    /// Lists the changes of balances.
    GetChangeEvents = 137,
    /// Reads accounts by id.
    LookupAccounts = 140,
    /// Reads transfers by id.
    LookupTransfers = 141,
    /// Lists the transfers of an account.
    GetAccountTransfers = 142,
    /// Lists the past balances of an account.
    GetAccountBalances = 143,
    /// Lists the accounts that match a filter.
    QueryAccounts = 144,
    /// Lists the transfers that match a filter.
    QueryTransfers = 145,
    /// Creates accounts.
    CreateAccounts = 146,
    /// Creates transfers.
    CreateTransfers = 147,
}

use Operation::{
    CreateAccounts, CreateTransfers, GetAccountBalances, GetAccountTransfers, GetChangeEvents,
    LookupAccounts, LookupTransfers, QueryAccounts, QueryTransfers,
};

impl Operation {
    /// Returns the operation with this protocol code.
    pub fn from_number(number: u8) -> Option<Operation> {
        let all = [
            GetChangeEvents,
            LookupAccounts,
            LookupTransfers,
            GetAccountTransfers,
            GetAccountBalances,
            QueryAccounts,
            QueryTransfers,
            CreateAccounts,
            CreateTransfers,
        ];
        all.into_iter().find(|operation| *operation as u8 == number)
    }

    /// Returns whether the operation changes the ledger.
    pub fn creates(self) -> bool {
        matches!(self, CreateAccounts | CreateTransfers)
    }

    /// Returns the element size in a request and in a reply, in bytes.
    fn elements(self) -> (usize, usize) {
        match self {
            GetChangeEvents => (ChangeEventsFilter::SIZE, ChangeEvent::SIZE),
            LookupAccounts | LookupTransfers => (16, Account::SIZE),
            GetAccountTransfers | GetAccountBalances => (AccountFilter::SIZE, Transfer::SIZE),
            QueryAccounts | QueryTransfers => (QueryFilter::SIZE, Transfer::SIZE),
            CreateAccounts | CreateTransfers => (Account::SIZE, 16),
        }
    }

    /// Returns the size of a result, in bytes.
    pub fn result_bytes(self) -> usize {
        self.elements().1
    }

    /// Returns the batches in a request body, or `None` if it is malformed or its reply could be too large.
    pub fn batches(self, body: &[u8]) -> Option<Vec<Range<usize>>> {
        let (event, result) = self.elements();
        if self == GetChangeEvents {
            return (body.len() == event).then(|| std::iter::once(0..event).collect());
        }
        let batches = batches::split(body, event)?;
        let mut results = 0;
        for batch in &batches {
            let events = &body[batch.clone()];
            results += match self {
                GetAccountTransfers | GetAccountBalances => limit::<128>(events, 120)?,
                QueryAccounts | QueryTransfers => limit::<64>(events, 56)?,
                _ => events.len() / event,
            };
        }
        // The bound is for the largest possible reply, since the request cannot be rejected once it has been executed.
        let max_bytes = results * result + batches::trailer_bytes(batches.len(), result);
        (max_bytes <= MAX_BODY_BYTES).then_some(batches)
    }

    /// Executes a validated request, and returns the reply body. `time` is the timestamp of its last event.
    pub fn run<H: History>(self, ledger: &mut Ledger<H>, time: u64, body: &[u8]) -> Vec<u8> {
        let mut reply = Vec::new();
        if self == GetChangeEvents {
            let filter = ChangeEventsFilter::from_bytes(body.try_into().expect("it was checked"));
            let changes = ledger.get_change_events(&filter);
            changes
                .iter()
                .for_each(|change| reply.extend(change.to_bytes()));
            return reply;
        }
        let (event, result) = self.elements();
        let batches = self.batches(body).expect("it was checked");
        let mut left: usize = batches.iter().map(|batch| batch.len() / event).sum();
        let mut counts = Vec::with_capacity(batches.len());
        for batch in batches {
            let events = &body[batch];
            left -= events.len() / event;
            let before = reply.len();
            // `time` belongs to the last batch. Each earlier one ends where the events of the later ones begin.
            self.run_batch(ledger, time - left as u64, events, &mut reply);
            counts.push((reply.len() - before) / result);
        }
        batches::seal(&mut reply, result, &counts);
        reply
    }

    fn run_batch<H: History>(
        self,
        ledger: &mut Ledger<H>,
        time: u64,
        events: &[u8],
        reply: &mut Vec<u8>,
    ) {
        let ids = || decode_all(events, |bytes| u128::from_le_bytes(*bytes));
        let account = || AccountFilter::from_bytes(events.try_into().expect("one filter"));
        let query = || QueryFilter::from_bytes(events.try_into().expect("one filter"));
        let mut add = |bytes: &[u8]| reply.extend(bytes);
        match self {
            CreateAccounts => {
                let results =
                    ledger.create_accounts(time, &decode_all(events, Account::from_bytes));
                results.iter().for_each(|result| add(&result.to_bytes()));
            }
            CreateTransfers => {
                let results =
                    ledger.create_transfers(time, &decode_all(events, Transfer::from_bytes));
                results.iter().for_each(|result| add(&result.to_bytes()));
            }
            LookupAccounts => {
                let found = ledger.lookup_accounts(&ids());
                found.iter().for_each(|record| add(&record.to_bytes()));
            }
            LookupTransfers => {
                let found = ledger.lookup_transfers(&ids());
                found.iter().for_each(|record| add(&record.to_bytes()));
            }
            GetAccountTransfers => {
                let found = ledger.get_account_transfers(&account());
                found.iter().for_each(|record| add(&record.to_bytes()));
            }
            GetAccountBalances => {
                let found = ledger.get_account_balances(&account());
                found.iter().for_each(|record| add(&record.to_bytes()));
            }
            QueryAccounts => {
                let found = ledger.query_accounts(&query());
                found.iter().for_each(|record| add(&record.to_bytes()));
            }
            QueryTransfers => {
                let found = ledger.query_transfers(&query());
                found.iter().for_each(|record| add(&record.to_bytes()));
            }
            GetChangeEvents => unreachable!("this operation has no batches"),
        }
    }

    /// Returns the number of events in a validated body.
    pub fn events(self, body: &[u8]) -> usize {
        let (event, _) = self.elements();
        let batches = self.batches(body).unwrap_or_default();
        batches.iter().map(|batch| batch.len() / event).sum()
    }
}

/// Decodes consecutive records.
pub(crate) fn decode_all<const N: usize, T>(bytes: &[u8], read: impl Fn(&[u8; N]) -> T) -> Vec<T> {
    bytes.as_chunks().0.iter().map(read).collect()
}

/// Returns the maximum number of results for a batch of one filter, whose limit field is at offset `at`.
fn limit<const N: usize>(events: &[u8], at: usize) -> Option<usize> {
    let filter: &[u8; N] = events.try_into().ok()?;
    let limit = u32::from_le_bytes(filter[at..at + 4].try_into().expect("four bytes"));
    Some(MAX_RESULTS.min(limit as usize))
}
