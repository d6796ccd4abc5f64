//! The log commands for the tables and their responses, encoded with postcard.

use crate::{TableService, service::encode};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The origin of a change, as recorded for auditing and idempotency.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caller {
    /// The name of the API key that was used, or another name for the client.
    pub actor: String,
    /// The operation's name in the API.
    pub operation: String,
    /// The idempotency key, which makes it safe to retry the request.
    pub idempotency: Option<Idempotency>,
}

/// A client-chosen idempotency key. Identical requests with the same key take effect only once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Idempotency {
    /// The key.
    pub key: String,
    /// A hash of the request. A different request with the same key is rejected.
    pub fingerprint: u64,
}

/// A command in the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Call {
    /// A service's command.
    Service(ServiceCall),
    /// Acquires a service's lease. The proposer has observed the lease unchanged as `seen` for long enough to know that
    /// its holder has stopped.
    Acquire {
        service: String,
        holder: u64,
        seen: LeaseView,
    },
    /// Renews the lease.
    Renew { service: String, epoch: u64 },
    /// Releases the lease.
    Release { service: String, epoch: u64 },
    /// Reports the results of external effects. Proposed by the lease holder.
    Settle {
        service: String,
        epoch: u64,
        settled: Vec<Settled>,
    },
    /// Retries a dead letter.
    Revive { id: i64, caller: Option<Caller> },
    /// Used by a planted bug: deletes outbox rows before their results are recorded.
    Forget { ids: Vec<i64> },
    /// See [`Batch`].
    Batch(Vec<ServiceCall>),
    /// Records that all members have this data version, which is 29 or later.
    RecordVersion(u32),
}

impl Call {
    /// Returns the callers of the service commands in this call.
    pub fn callers(&self) -> impl Iterator<Item = &Caller> {
        let calls: &[ServiceCall] = match self {
            Call::Service(call) => std::slice::from_ref(call),
            Call::Batch(calls) => calls,
            _ => &[],
        };
        calls.iter().filter_map(|call| call.caller.as_ref())
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ServiceCall {
    pub service: String,
    pub caller: Option<Caller>,
    pub command: Bytes,
}

impl ServiceCall {
    pub fn new<V: TableService>(caller: Option<Caller>, command: &V::Command) -> ServiceCall {
        ServiceCall {
            service: V::SCHEMA.name.to_owned(),
            caller,
            command: encode(command).into(),
        }
    }
}

/// Commands that build on each other, in one log entry. Each has its own idempotency key and audit entry. If one is
/// rejected or replayed, none has an effect.
///
/// Their services must be the same or [coupled](crate::Services::coupled). They share an index, so they must not use
/// [`new_id`](crate::Change::new_id).
#[derive(Debug, Default)]
pub struct Batch(
    pub(crate) Vec<ServiceCall>,
    /// The latest data version that one of them needs.
    pub(crate) u32,
);

impl Batch {
    /// The data version that introduced batches.
    pub const SINCE: u32 = 28;

    /// Appends a command.
    pub fn push<V: TableService>(&mut self, caller: Caller, command: &V::Command) {
        self.1 = self.1.max(V::SINCE);
        self.0.push(ServiceCall::new::<V>(Some(caller), command));
    }
}

/// An observed state of a lease. All fields are zero for a lease that has never been held.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaseView {
    pub holder: u64,
    pub epoch: u64,
    pub renewals: u64,
}

/// The result of one attempt at an external effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Settled {
    pub id: i64,
    /// The attempt number, starting at 0.
    pub attempt: u32,
    pub end: End,
}

/// The outcome of an attempt at an external effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum End {
    /// The effect was performed, with this result.
    Done(Bytes),
    /// The effect should be retried after a delay.
    Retry {
        /// The minimum delay.
        after: Duration,
        /// A human-readable reason.
        reason: String,
    },
    /// The effect failed permanently.
    Dead {
        /// A human-readable reason.
        reason: String,
    },
}

/// The response to a proposer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reply {
    /// The command was applied, with this outcome.
    Done(Bytes),
    /// An earlier request with the same idempotency key was applied, with this outcome.
    Replayed(Bytes),
    /// Rejected by the service.
    Rejected(Bytes),
    /// Rejected: the idempotency key was already used for a different request.
    KeyReused,
    /// Rejected: the service is unknown, or its command does not decode.
    Unknown,
    /// An SQL statement failed, and the command had no effect.
    Failed(String),
    /// The proposer holds the lease in this epoch.
    Leased { epoch: u64 },
    /// The proposer does not hold the lease, and the command had no effect.
    Fenced,
    /// The results were recorded.
    Settled,
    /// The command's service is stopped on this replica, which applies the command after a restart.
    Deferred,
}
