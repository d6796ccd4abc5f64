//! The ledger's log entries, and the execution of client requests.

use crate::{
    frame::MAX_BODY_BYTES,
    operation::{Operation, REGISTER},
    request::{Request, as_bytes},
    sessions::{Eviction, Last, Sessions, Verdict},
};
use bytes::Bytes;
use holdfast_ledger::{Account, BalanceLimits, History, Ledger, Transfer};
use holdfast_planted::planted;
use serde::{Deserialize, Serialize};

/// An entry in the Raft group's log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Entry<'a> {
    /// A client request.
    #[serde(borrow)]
    Request(Request<'a>),
    /// Expires the reservations that are due.
    Expire,
    /// Creates the encoded accounts, without a session.
    CreateAccounts(#[serde(serialize_with = "as_bytes")] &'a [u8]),
    /// Creates the encoded transfers, without a session.
    CreateTransfers(#[serde(serialize_with = "as_bytes")] &'a [u8]),
    /// Sets an account's encoded limits.
    Limit(&'a [u8]),
}

/// The response to a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// No response: the request is a stale duplicate or is invalid.
    Nothing,
    /// The client has no valid session, for this reason.
    Evicted(Eviction),
    /// The request was executed.
    Reply {
        /// The log index of its first execution.
        commit: u64,
        /// The ledger time of its first execution.
        timestamp: u64,
        /// The encoded results.
        body: Bytes,
    },
}

impl Entry<'_> {
    /// Encodes the entry for the log.
    pub fn encode(&self) -> Bytes {
        postcard::to_vec(self).expect("entries encode").into()
    }
}

/// The log index and timestamp of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    pub index: u64,
    pub time: u64,
}

impl Sessions {
    /// Executes a request, or replays the previous response to a duplicate.
    pub fn respond<H: History>(
        &mut self,
        ledger: &mut Ledger<H>,
        stamp: Stamp,
        request: &Request<'_>,
    ) -> Response {
        let last = match self.classify(request) {
            Verdict::Ignore => return Response::Nothing,
            Verdict::Evict(reason) => return Response::Evicted(reason),
            Verdict::Again(last) => Some(last.clone()),
            Verdict::Run => None,
        };
        if request.operation == REGISTER {
            // The commit index is the session number, so a repeated registration must get the original one.
            let commit = last.as_ref().map_or(stamp.index, |last| last.commit);
            let timestamp = last.map_or(stamp.time.max(1), |last| last.timestamp);
            self.remember(request, commit, timestamp, Bytes::new());
            let mut body = vec![0; 64];
            body[..4].copy_from_slice(&(MAX_BODY_BYTES as u32).to_le_bytes());
            return Response::Reply {
                commit,
                timestamp,
                body: body.into(),
            };
        }
        let operation = Operation::from_number(request.operation);
        let Some(operation) =
            operation.filter(|candidate| candidate.batches(request.body).is_some())
        else {
            return Response::Evicted(Eviction::InvalidBody);
        };
        // Executing it again would report `Exists` for records that this very request has created.
        if let Some(last) = &last
            && operation.creates()
            && !planted!("request-run-again")
        {
            return Response::Reply {
                commit: last.commit,
                timestamp: last.timestamp,
                body: last.body.clone(),
            };
        }
        let events = if operation.creates() {
            operation.events(request.body)
        } else {
            0
        };
        let time = ledger.request_time(stamp.time, events);
        let body = Bytes::from(operation.run(ledger, time, request.body));
        // A repeated query runs again, but under its original commit index and timestamp.
        let commit = last.as_ref().map_or(stamp.index, |last| last.commit);
        let timestamp = last.map_or(time, |last| last.timestamp);
        let cached = if operation.creates() {
            body.clone()
        } else {
            Bytes::new()
        };
        self.remember(request, commit, timestamp, cached);
        Response::Reply {
            commit,
            timestamp,
            body,
        }
    }

    fn remember(&mut self, request: &Request<'_>, commit: u64, timestamp: u64, body: Bytes) {
        let last = Last {
            request: request.number,
            checksum: request.checksum,
            commit,
            timestamp,
            body,
        };
        self.note(request, last);
    }
}

/// A change that needs no session because it is idempotent: a retry reports that the records exist.
#[derive(Clone, Copy, Debug)]
pub enum Change<'a> {
    /// Creates accounts.
    Accounts(&'a [Account]),
    /// Creates transfers.
    Transfers(&'a [Transfer]),
    /// Limits the balance of an account.
    Limits(BalanceLimits),
    /// Releases the amounts of expired reservations.
    Expiry,
}

impl Change<'_> {
    /// Encodes the change as a log command.
    pub fn encode(self) -> Bytes {
        match self {
            Change::Accounts(accounts) => {
                let events: Vec<u8> = accounts
                    .iter()
                    .copied()
                    .flat_map(Account::to_bytes)
                    .collect();
                Entry::CreateAccounts(&events).encode()
            }
            Change::Transfers(transfers) => {
                let events: Vec<u8> = transfers
                    .iter()
                    .copied()
                    .flat_map(Transfer::to_bytes)
                    .collect();
                Entry::CreateTransfers(&events).encode()
            }
            Change::Limits(limits) => Entry::Limit(&limits.to_bytes()).encode(),
            Change::Expiry => Entry::Expire.encode(),
        }
    }
}

/// Decodes the results of a [`Change`] that creates records, using `read` for each.
pub fn results<T>(response: &[u8], read: impl Fn(&[u8; 16]) -> Option<T>) -> Option<Vec<T>> {
    let Ok(Response::Reply { body, .. }) = postcard::from_bytes(response) else {
        return None;
    };
    body.as_chunks().0.iter().map(read).collect()
}
