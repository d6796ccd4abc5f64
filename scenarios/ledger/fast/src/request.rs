//! The requests of TigerBeetle's protocol: their bodies, their expected responses, and their descriptions.

use crate::model::{MAX_BATCH, Model};
use holdfast_ledger::{
    Account, AccountBalance, AccountFilter, AccountStatus, ChangeEvent, ChangeEventsFilter,
    CreateResult, History, Ledger, QueryFilter, Transfer, TransferStatus,
};
use std::fmt::{self, Debug};

/// The number of events of a batch that its description shows.
const SHOWN: usize = 16;

/// One batch of an operation.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the variants are TigerBeetle's operations")]
pub enum Batch {
    CreateAccounts(Vec<Account>),
    CreateTransfers(Vec<Transfer>),
    LookupAccounts(Vec<u128>),
    LookupTransfers(Vec<u128>),
    GetAccountTransfers(AccountFilter),
    GetAccountBalances(AccountFilter),
    QueryAccounts(QueryFilter),
    QueryTransfers(QueryFilter),
    GetChangeEvents(ChangeEventsFilter),
}

/// Concatenates the encodings of records.
macro_rules! encode {
    ($records:expr) => {
        $records
            .into_iter()
            .flat_map(|record| record.to_bytes())
            .collect()
    };
}

impl Batch {
    /// Returns the operation's code, and the sizes of an event and of a result.
    fn layout(&self) -> (u8, usize, usize) {
        match self {
            Batch::GetChangeEvents(_) => (137, 64, 384),
            Batch::LookupAccounts(_) => (140, 16, 128),
            Batch::LookupTransfers(_) => (141, 16, 128),
            Batch::GetAccountTransfers(_) => (142, 128, 128),
            Batch::GetAccountBalances(_) => (143, 128, 128),
            Batch::QueryAccounts(_) => (144, 64, 128),
            Batch::QueryTransfers(_) => (145, 64, 128),
            Batch::CreateAccounts(_) => (146, 128, 16),
            Batch::CreateTransfers(_) => (147, 128, 16),
        }
    }

    fn to_bytes(&self) -> Vec<u8> {
        match self {
            Batch::CreateAccounts(accounts) => encode!(accounts),
            Batch::CreateTransfers(transfers) => encode!(transfers),
            Batch::LookupAccounts(ids) | Batch::LookupTransfers(ids) => {
                ids.iter().flat_map(|id| id.to_le_bytes()).collect()
            }
            Batch::GetAccountTransfers(filter) | Batch::GetAccountBalances(filter) => {
                encode!([filter])
            }
            Batch::QueryAccounts(filter) | Batch::QueryTransfers(filter) => encode!([filter]),
            Batch::GetChangeEvents(filter) => encode!([filter]),
        }
    }

    /// Returns the number of timestamps that the batch consumes.
    pub(crate) fn timestamps(&self) -> usize {
        match self {
            Batch::CreateAccounts(accounts) => accounts.len(),
            Batch::CreateTransfers(transfers) => transfers.len(),
            _ => 0,
        }
    }

    /// Returns the limit of a query that can share a request with others, or else 0.
    fn limit(&self) -> usize {
        let limit = match self {
            Batch::GetAccountTransfers(filter) | Batch::GetAccountBalances(filter) => filter.limit,
            Batch::QueryAccounts(filter) | Batch::QueryTransfers(filter) => filter.limit,
            _ => 0,
        };
        MAX_BATCH.min(limit as usize)
    }

    /// Executes the batch on the model at `time`, and returns the encoded results.
    pub(crate) fn execute(&self, model: &mut Model, time: u64) -> Vec<u8> {
        match self {
            Batch::CreateAccounts(accounts) => encode!(model.create_accounts(time, accounts)),
            Batch::CreateTransfers(transfers) => encode!(model.create_transfers(time, transfers)),
            Batch::LookupAccounts(ids) => {
                encode!(ids.iter().filter_map(|id| model.accounts().get(id)))
            }
            Batch::LookupTransfers(ids) => {
                encode!(ids.iter().filter_map(|id| model.transfers().get(id)))
            }
            Batch::GetAccountTransfers(filter) => {
                let events = model.account_events(filter);
                encode!(events.iter().map(|event| event.transfer))
            }
            Batch::GetAccountBalances(filter) => encode!(model.account_balances(filter)),
            Batch::QueryAccounts(filter) => encode!(model.query_accounts(filter)),
            Batch::QueryTransfers(filter) => encode!(model.query_transfers(filter)),
            Batch::GetChangeEvents(filter) => encode!(model.change_events(filter)),
        }
    }

    /// Describes the first difference between two sequences of encoded results.
    pub fn difference(&self, expected: &[u8], actual: &[u8]) -> String {
        let (.., size) = self.layout();
        let pairs = expected.chunks(size).zip(actual.chunks(size));
        let index = pairs.take_while(|(left, right)| left == right).count();
        let [expected, actual] = [expected, actual].map(|results| {
            let result = results.chunks(size).nth(index);
            result.map_or("no result".to_owned(), |bytes| self.describe_result(bytes))
        });
        let subject = match self {
            Batch::CreateAccounts(accounts) => accounts.get(index).map(brief),
            Batch::CreateTransfers(transfers) => transfers.get(index).map(brief),
            _ => None,
        };
        let subject = subject.unwrap_or_else(|| self.to_string());
        format!("expected {expected}, got {actual} as result {index}, for {subject}")
    }

    /// Describes encoded results in a few words.
    pub fn summarize(&self, results: &[u8]) -> String {
        let (.., size) = self.layout();
        if self.timestamps() == 0 {
            return format!("{} bytes", results.len());
        }
        let results = results.chunks(size).take(self.timestamps().min(SHOWN));
        let results: Vec<_> = results.map(|bytes| self.describe_result(bytes)).collect();
        results.join(", ")
    }

    fn describe_result(&self, bytes: &[u8]) -> String {
        fn decode<const N: usize, T: Debug>(
            bytes: &[u8],
            read: fn(&[u8; N]) -> T,
        ) -> Option<String> {
            Some(brief(&read(bytes.try_into().ok()?)))
        }
        fn status<S: Debug>(result: Option<CreateResult<S>>) -> Option<String> {
            result.map(|result| format!("{:?} at {}", result.status, result.timestamp))
        }

        let short = bytes.first_chunk();
        let text = match self {
            Batch::CreateAccounts(_) => {
                status(short.and_then(CreateResult::<AccountStatus>::from_bytes))
            }
            Batch::CreateTransfers(_) => {
                status(short.and_then(CreateResult::<TransferStatus>::from_bytes))
            }
            Batch::LookupAccounts(_) | Batch::QueryAccounts(_) => {
                decode(bytes, Account::from_bytes)
            }
            Batch::GetAccountBalances(_) => decode(bytes, AccountBalance::from_bytes),
            Batch::GetChangeEvents(_) => decode(bytes, ChangeEvent::from_bytes),
            // A trailer is padded with these bytes.
            _ if bytes.starts_with(&[0xff; 16]) => None,
            _ => decode(bytes, Transfer::from_bytes),
        };
        let end = &bytes[bytes.len().saturating_sub(8)..];
        text.unwrap_or_else(|| format!("a trailer that ends in {end:?}"))
    }
}

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Batch::CreateTransfers(all) if all.len() > SHOWN => {
                write!(f, "CreateTransfers({} like {})", all.len(), brief(&all[0]))
            }
            Batch::CreateAccounts(all) if all.len() > SHOWN => {
                write!(f, "CreateAccounts({} like {})", all.len(), brief(&all[0]))
            }
            Batch::LookupAccounts(ids) if ids.len() > SHOWN => {
                write!(f, "LookupAccounts({} ids)", ids.len())
            }
            Batch::LookupTransfers(ids) if ids.len() > SHOWN => {
                write!(f, "LookupTransfers({} ids)", ids.len())
            }
            batch => f.write_str(&brief(batch)),
        }
    }
}

/// Formats a record without the fields that are 0.
pub(crate) fn brief(record: &impl Debug) -> String {
    let mut text = format!("{record:?}");
    while text.contains("reserved: [0, ") {
        text = text.replace("reserved: [0, ", "reserved: [");
    }

    let mut words: Vec<&str> = Vec::new();
    for word in text.split(' ') {
        let is_zero = matches!(word.trim_end_matches(','), "0" | "[0]");
        if is_zero && words.last().is_some_and(|name| name.ends_with(':')) {
            words.pop();
        } else {
            words.push(word);
        }
    }
    words.join(" ").replace(", }", " }")
}

/// A request: one or more batches of the same operation.
#[derive(Clone, Debug)]
pub struct Request(pub Vec<Batch>);

impl Request {
    /// Returns the operation's code.
    pub fn operation(&self) -> u8 {
        self.0[0].layout().0
    }

    /// Returns whether the request creates records.
    pub fn is_write(&self) -> bool {
        matches!(
            self.0[0],
            Batch::CreateAccounts(_) | Batch::CreateTransfers(_)
        )
    }

    /// Returns the number of timestamps that the request consumes.
    pub fn timestamps(&self) -> usize {
        self.0.iter().map(Batch::timestamps).sum()
    }

    /// Returns whether the response could exceed the size of a message, for which a client is evicted.
    pub fn is_too_large(&self) -> bool {
        self.0.iter().map(Batch::limit).sum::<usize>() > MAX_BATCH
    }

    /// Encodes the body.
    pub fn body(&self) -> Vec<u8> {
        let (_, size, _) = self.0[0].layout();
        self.join(self.0.iter().map(Batch::to_bytes).collect(), size)
    }

    /// Executes the request on the model, and returns the response's body. `time` is that of the last event.
    pub fn execute(&self, model: &mut Model, time: u64) -> Vec<u8> {
        let mut batch_time = time - self.timestamps() as u64;
        let results = self.0.iter().map(|batch| {
            batch_time += batch.timestamps() as u64;
            batch.execute(model, batch_time)
        });
        let (.., size) = self.0[0].layout();
        self.join(results.collect(), size)
    }

    /// Describes the first difference between two response bodies.
    pub fn difference(&self, expected: &[u8], actual: &[u8]) -> String {
        let mut merged = self.0[0].clone();
        for batch in &self.0[1..] {
            match (&mut merged, batch) {
                (Batch::CreateAccounts(all), Batch::CreateAccounts(more)) => all.extend(more),
                (Batch::CreateTransfers(all), Batch::CreateTransfers(more)) => all.extend(more),
                _ => {}
            }
        }
        merged.difference(expected, actual)
    }

    /// Concatenates batches of `size`-byte elements, and appends the trailer with their lengths.
    fn join(&self, batches: Vec<Vec<u8>>, size: usize) -> Vec<u8> {
        let mut body = batches.concat();
        if matches!(self.0[0], Batch::GetChangeEvents(_)) {
            return body;
        }
        let counts = batches.iter().rev().map(|batch| batch.len() / size);
        let counts = counts.chain([batches.len()]);
        let trailer: Vec<u8> = counts
            .flat_map(|count| (count as u16).to_le_bytes())
            .collect();
        while !(body.len() + trailer.len()).is_multiple_of(size) {
            body.push(0xff);
        }
        body.extend(trailer);
        body
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let batches: Vec<String> = self.0.iter().map(Batch::to_string).collect();
        f.write_str(&batches.join(" and "))
    }
}

pub(crate) fn execute<H: History>(ledger: &Ledger<H>, batch: &Batch) -> Vec<u8> {
    match batch {
        Batch::LookupAccounts(ids) => encode!(ledger.lookup_accounts(ids)),
        Batch::LookupTransfers(ids) => encode!(ledger.lookup_transfers(ids)),
        Batch::GetAccountTransfers(filter) => encode!(ledger.get_account_transfers(filter)),
        Batch::GetAccountBalances(filter) => encode!(ledger.get_account_balances(filter)),
        Batch::QueryAccounts(filter) => encode!(ledger.query_accounts(filter)),
        Batch::QueryTransfers(filter) => encode!(ledger.query_transfers(filter)),
        Batch::GetChangeEvents(filter) => encode!(ledger.get_change_events(filter)),
        Batch::CreateAccounts(_) | Batch::CreateTransfers(_) => unreachable!("not a read"),
    }
}
