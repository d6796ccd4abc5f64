//! The parts of a node that every service's operations use: host, tables, keys, limits, metrics.

use crate::{
    Listeners, Problem, ProblemKind, Scope, audit::LogAudit, auth::Authenticator,
    consistency::Consistency, metrics::Metrics,
};
use holdfast_host::Host;
use holdfast_replica::{Rejection, RequestError};
use holdfast_tables::{CallError, Caller, Proposed, Reader, Service, SqlError, TablesHandle};
use std::{
    any::{Any, TypeId},
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::sync::watch;

/// The result of a command of service `V`: its outcome or refusal.
pub type Carried<V> = Proposed<Result<<V as Service>::Outcome, <V as Service>::Refusal>>;

/// Refusals that any read of tables may answer with.
pub const READ: &[ProblemKind] = &[
    ProblemKind::NoLeader,
    ProblemKind::Overloaded,
    ProblemKind::Unavailable,
    ProblemKind::ReadTimeout,
    ProblemKind::TooLarge,
    ProblemKind::Internal,
];
/// Refusals that any command for tables may answer with.
pub const COMMAND: &[ProblemKind] = &[
    ProblemKind::NoLeader,
    ProblemKind::Overloaded,
    ProblemKind::Unavailable,
    ProblemKind::OutcomeUnknown,
    ProblemKind::TooLarge,
    ProblemKind::IdempotencyKeyReused,
    ProblemKind::Internal,
];

/// Limits on request bodies and on long answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The largest value, bytes.
    pub value_bytes: u64,
    /// The largest of the other bodies, bytes.
    pub body_bytes: u64,
    /// The time within which a body must arrive.
    pub body_timeout: Duration,
    /// An answer is broken off when its client reads nothing for this long.
    pub write_timeout: Duration,
    /// The pause between heartbeats of a watch or event stream.
    pub progress: Duration,
}

/// The parts of a node that every service's operations use.
pub struct Backend {
    /// The node's host.
    pub host: Host,
    /// The tables that the cluster keeps.
    pub tables: TablesHandle,
    /// Checks API keys.
    pub authenticator: Authenticator,
    /// The scopes that a key can be given.
    pub scopes: Vec<Scope>,
    /// Limits on request bodies and on long answers.
    pub limits: Limits,
    /// Open watches, event streams and downloads.
    pub listeners: Listeners,
    /// The node's counters.
    pub metrics: Arc<Metrics>,
    /// Logs every requested change.
    pub audit_log: LogAudit,
    /// The error that has stopped the replica for good, if one has.
    pub failed: watch::Receiver<Option<String>>,
}

impl Backend {
    /// Reads the tables with the given consistency.
    pub async fn read_tables<T: Send + 'static>(
        &self,
        consistency: Consistency,
        read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Send + 'static,
    ) -> Result<T, Problem> {
        let read = self.tables.read(consistency.into(), read);
        read.await.map_err(|error| match error {
            CallError::Request(error) => unread(error),
            other => failed(&other),
        })
    }

    /// Replicates a command of a service.
    pub async fn propose_to<V: Service>(
        &self,
        caller: Caller,
        command: &V::Command,
    ) -> Result<Carried<V>, Problem> {
        self.begin_proposal()?;
        let proposed = self.tables.propose::<V>(Some(caller), command).await;
        proposed.map_err(|error| self.not_carried_out(error))
    }

    /// Counts a proposal. Refuses it when the replica has failed for good.
    pub fn begin_proposal(&self) -> Result<(), Problem> {
        if let Some(failure) = self.failure() {
            return Err(Problem::new(ProblemKind::Unavailable, failure));
        }
        self.metrics.proposals.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// The error that has stopped the replica for good, if one has.
    pub fn failure(&self) -> Option<String> {
        self.failed.borrow().clone()
    }

    /// Turns the error of a command for the tables into a refusal.
    pub fn not_carried_out(&self, error: CallError) -> Problem {
        match error {
            CallError::Request(error) => self.not_proposed(error),
            other => failed(&other),
        }
    }

    /// Turns the error of a command into a refusal: `outcome-unknown` when it may have been carried out all the same.
    pub fn not_proposed(&self, error: RequestError) -> Problem {
        let is_unknown = matches!(
            error,
            RequestError::Rejected(Rejection::TimedOut) | RequestError::Stopped
        );
        if !is_unknown {
            return refusal(error);
        }
        let unknown = &self.metrics.proposals_unknown;
        unknown.fetch_add(1, Ordering::Relaxed);
        Problem::new(ProblemKind::OutcomeUnknown, error.to_string())
    }
}

fn failed(error: &CallError) -> Problem {
    let kind = match error {
        CallError::KeyReused => ProblemKind::IdempotencyKeyReused,
        // While the nodes of a cluster run different programs.
        CallError::Unknown | CallError::NotUpgraded => ProblemKind::Unavailable,
        CallError::Statement(_) => ProblemKind::Internal,
        CallError::Request(_) | CallError::Database(_) => ProblemKind::Unavailable,
    };
    if kind == ProblemKind::Internal {
        tracing::error!(%error, "a command was not carried out");
    }
    Problem::new(kind, error.to_string())
}

/// Turns the error of a read into a refusal.
pub fn unread(error: RequestError) -> Problem {
    match error {
        RequestError::Rejected(Rejection::TimedOut) => Problem::new(
            ProblemKind::ReadTimeout,
            "no quorum confirmed in time that this node's state is current",
        ),
        other => refusal(other),
    }
}

/// Turns the replica's error into a refusal.
pub fn refusal(error: RequestError) -> Problem {
    let kind = match error {
        RequestError::Rejected(
            Rejection::NoLeader | Rejection::NotMember | Rejection::LeaderChanged,
        ) => ProblemKind::NoLeader,
        RequestError::Rejected(Rejection::Overloaded) => ProblemKind::Overloaded,
        RequestError::Rejected(Rejection::TooLarge) => ProblemKind::TooLarge,
        RequestError::Rejected(Rejection::TimedOut) => ProblemKind::OutcomeUnknown,
        RequestError::Stopped => ProblemKind::Unavailable,
    };
    Problem::new(kind, error.to_string())
}

/// State that single services need for their operations, found by its type.
#[derive(Default)]
pub struct Parts(BTreeMap<TypeId, Box<dyn Any + Send + Sync>>);

impl Parts {
    /// Adds a service's state. Replaces one of the same type.
    pub fn insert<T: Any + Send + Sync>(&mut self, part: T) {
        self.0.insert(TypeId::of::<T>(), Box::new(part));
    }

    /// The state of this type.
    pub fn get<T: Any>(&self) -> Option<&T> {
        self.0.get(&TypeId::of::<T>())?.downcast_ref()
    }

    /// Removes and returns the state of this type.
    pub fn remove<T: Any>(&mut self) -> Option<T> {
        let part = self.0.remove(&TypeId::of::<T>())?;
        part.downcast().ok().map(|part| *part)
    }

    /// The state of this type, mutable.
    pub fn get_mut<T: Any>(&mut self) -> Option<&mut T> {
        self.0.get_mut(&TypeId::of::<T>())?.downcast_mut()
    }
}
