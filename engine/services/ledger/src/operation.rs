//! The operations of the protocol: what their bodies hold, and what they do to a ledger.

use crate::{answer::all, batches, frame::MAX_BODY_BYTES};
use holdfast_ledger::{
    Account, AccountFilter, ChangeEvent, ChangeEventsFilter, History, Ledger, MAX_RESULTS,
    QueryFilter, Transfer,
};
use std::ops::Range;

/// The number of the operation that opens a session.
pub(crate) const REGISTER: u8 = 2;
/// Bytes of the body of a registration.
pub(crate) const REGISTER_BYTES: usize = 256;

/// An operation on the ledger, by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Operation {
    GetChangeEvents = 137,
    LookupAccounts = 140,
    LookupTransfers = 141,
    GetAccountTransfers = 142,
    GetAccountBalances = 143,
    QueryAccounts = 144,
    QueryTransfers = 145,
    CreateAccounts = 146,
    CreateTransfers = 147,
}

use Operation::{
    CreateAccounts, CreateTransfers, GetAccountBalances, GetAccountTransfers, GetChangeEvents,
    LookupAccounts, LookupTransfers, QueryAccounts, QueryTransfers,
};

impl Operation {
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

    /// Returns true if it changes the ledger.
    pub fn creates(self) -> bool {
        matches!(self, CreateAccounts | CreateTransfers)
    }

    /// Bytes of an element in a request and in a reply.
    fn elements(self) -> (usize, usize) {
        match self {
            GetChangeEvents => (ChangeEventsFilter::SIZE, ChangeEvent::SIZE),
            LookupAccounts | LookupTransfers => (16, Account::SIZE),
            GetAccountTransfers | GetAccountBalances => (AccountFilter::SIZE, Transfer::SIZE),
            QueryAccounts | QueryTransfers => (QueryFilter::SIZE, Transfer::SIZE),
            CreateAccounts | CreateTransfers => (Account::SIZE, 16),
        }
    }

    /// Bytes of a result.
    pub fn result_bytes(self) -> usize {
        self.elements().1
    }

    /// Finds the batches in a request's body. `None`: it is malformed, or its reply could be too long.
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
        let most = results * result + batches::trailer_bytes(batches.len(), result);
        (most <= MAX_BODY_BYTES).then_some(batches)
    }

    /// Carries out a request whose body was found good. `time` is that of its last event. Returns the reply's body.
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
        let ids = || all(events, |bytes| u128::from_le_bytes(*bytes));
        let account = || AccountFilter::from_bytes(events.try_into().expect("one filter"));
        let query = || QueryFilter::from_bytes(events.try_into().expect("one filter"));
        let mut add = |bytes: &[u8]| reply.extend(bytes);
        match self {
            CreateAccounts => {
                let results = ledger.create_accounts(time, &all(events, Account::from_bytes));
                results.iter().for_each(|result| add(&result.to_bytes()));
            }
            CreateTransfers => {
                let results = ledger.create_transfers(time, &all(events, Transfer::from_bytes));
                results.iter().for_each(|result| add(&result.to_bytes()));
            }
            LookupAccounts => {
                let found = ledger.lookup_accounts(&ids());
                found.iter().for_each(|one| add(&one.to_bytes()));
            }
            LookupTransfers => {
                let found = ledger.lookup_transfers(&ids());
                found.iter().for_each(|one| add(&one.to_bytes()));
            }
            GetAccountTransfers => {
                let found = ledger.get_account_transfers(&account());
                found.iter().for_each(|one| add(&one.to_bytes()));
            }
            GetAccountBalances => {
                let found = ledger.get_account_balances(&account());
                found.iter().for_each(|one| add(&one.to_bytes()));
            }
            QueryAccounts => {
                let found = ledger.query_accounts(&query());
                found.iter().for_each(|one| add(&one.to_bytes()));
            }
            QueryTransfers => {
                let found = ledger.query_transfers(&query());
                found.iter().for_each(|one| add(&one.to_bytes()));
            }
            GetChangeEvents => unreachable!("this operation has no batches"),
        }
    }

    /// The number of events in a body that was found good.
    pub fn events(self, body: &[u8]) -> usize {
        let (event, _) = self.elements();
        let batches = self.batches(body).unwrap_or_default();
        batches.iter().map(|batch| batch.len() / event).sum()
    }
}

/// The largest number of results of a batch that is one filter with its limit at a place.
fn limit<const N: usize>(events: &[u8], at: usize) -> Option<usize> {
    let filter: &[u8; N] = events.try_into().ok()?;
    let limit = u32::from_le_bytes(filter[at..at + 4].try_into().expect("four bytes"));
    Some(MAX_RESULTS.min(limit as usize))
}
