//! The parts of a node that every service's operations use: host, tables, keys, limits, metrics.

use crate::{
    auth::{Authenticator, scope::Scope},
    observability::{audit::LogAudit, metrics::Metrics},
    protocol::{
        consistency::Consistency,
        problem::{Problem, ProblemKind},
    },
    server::listeners::Listeners,
};
use holdfast_host::{Execution, Host};
use holdfast_planted::planted;
use holdfast_replica::{Rejection, RequestError};
use holdfast_tables::{CallError, Caller, Proposed, Reader, SqlError, TableService, TablesHandle};
use std::{
    any::{Any, TypeId},
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::sync::watch;

/// The result of a command of service `V`: its outcome or error.
pub type CommandResult<V> =
    Proposed<Result<<V as TableService>::Outcome, <V as TableService>::Rejection>>;

/// The errors that any table read can return.
pub const READ: &[ProblemKind] = &[
    ProblemKind::NoLeader,
    ProblemKind::Overloaded,
    ProblemKind::Unavailable,
    ProblemKind::ReadTimeout,
    ProblemKind::TooLarge,
    ProblemKind::Internal,
];
/// The errors that any table command can return.
pub const COMMAND: &[ProblemKind] = &[
    ProblemKind::NoLeader,
    ProblemKind::Overloaded,
    ProblemKind::Unavailable,
    ProblemKind::OutcomeUnknown,
    ProblemKind::TooLarge,
    ProblemKind::IdempotencyKeyReused,
    ProblemKind::Internal,
];

/// Limits on request bodies and streamed responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum size of a value, in bytes.
    pub value_bytes: u64,
    /// The maximum size of any other body, in bytes.
    pub body_bytes: u64,
    /// The timeout for receiving a request body.
    pub body_timeout: Duration,
    /// A response is aborted if the client reads nothing for this long.
    pub write_timeout: Duration,
    /// The heartbeat interval of watches and event streams.
    pub progress: Duration,
}

/// The parts of a node that every service's operations use.
pub struct Backend {
    /// The node's host.
    pub host: Host,
    /// The replicated tables.
    pub tables: TablesHandle,
    /// Checks API keys.
    pub authenticator: Authenticator,
    /// The scopes that can be granted to a key.
    pub scopes: Vec<Scope>,
    /// Limits on request bodies and streamed responses.
    pub limits: Limits,
    /// Open watches, event streams and downloads.
    pub listeners: Listeners,
    /// The node's counters.
    pub metrics: Arc<Metrics>,
    /// Logs every requested change.
    pub audit_log: LogAudit,
    /// The fatal error that stopped the replica, if any.
    pub failed: watch::Receiver<Option<String>>,
}

impl Backend {
    /// Fails if this node is not, or no longer, a member of its cluster.
    pub fn check_member(&self) -> Result<(), Problem> {
        let replica = self.tables.replica();
        if replica.is_outside() && !planted!("removed-member-serves") {
            return Err(to_problem(Rejection::NotMember.into()));
        }
        Ok(())
    }

    /// Reads the tables with the given consistency.
    pub async fn read_tables<T: Send + 'static>(
        &self,
        consistency: Consistency,
        read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Send + 'static,
    ) -> Result<T, Problem> {
        self.read_tables_as(Execution::Blocking, consistency, read)
            .await
    }

    /// Like [`read_tables`](Self::read_tables), but may run inline if `execution` allows it.
    pub async fn read_tables_as<T: Send + 'static>(
        &self,
        execution: Execution,
        consistency: Consistency,
        read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Send + 'static,
    ) -> Result<T, Problem> {
        let read = self.tables.read_as(execution, consistency.into(), read);
        read.await.map_err(|error| match error {
            CallError::Request(error) => unread(error),
            other => failed(&other),
        })
    }

    /// Replicates a command of a service.
    pub async fn propose_to<V: TableService>(
        &self,
        caller: Caller,
        command: &V::Command,
    ) -> Result<CommandResult<V>, Problem> {
        self.begin_proposal()?;
        let proposed = self.tables.propose::<V>(Some(caller), command).await;
        proposed.map_err(|error| self.not_applied(error))
    }

    /// Returns the stored outcome of an earlier request with the caller's idempotency key, if there is one.
    pub async fn stored_outcome<V: TableService>(
        &self,
        caller: Caller,
    ) -> Result<Option<V::Outcome>, Problem> {
        let outcome = self.tables.stored_outcome::<V>(caller).await;
        outcome.map_err(|error| match error {
            CallError::Request(error) => unread(error),
            other => failed(&other),
        })
    }

    /// Counts a proposal, or rejects it if the replica has failed permanently.
    pub fn begin_proposal(&self) -> Result<(), Problem> {
        if let Some(failure) = self.failure() {
            return Err(Problem::new(ProblemKind::Unavailable, failure));
        }
        self.metrics.proposals.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the fatal error that stopped the replica, if any.
    pub fn failure(&self) -> Option<String> {
        self.failed.borrow().clone()
    }

    /// Converts the error of a table command into a problem.
    pub fn not_applied(&self, error: CallError) -> Problem {
        match error {
            CallError::Request(error) => self.not_proposed(error),
            other => failed(&other),
        }
    }

    /// Converts the error of a command into a problem: `outcome-unknown` if the command may still have been applied.
    pub fn not_proposed(&self, error: RequestError) -> Problem {
        let is_unknown = matches!(
            error,
            RequestError::Rejected(Rejection::TimedOut) | RequestError::Stopped
        );
        if !is_unknown {
            return to_problem(error);
        }
        let unknown = &self.metrics.proposals_unknown;
        unknown.fetch_add(1, Ordering::Relaxed);
        Problem::new(ProblemKind::OutcomeUnknown, error.to_string())
    }
}

fn failed(error: &CallError) -> Problem {
    let kind = match error {
        CallError::KeyReused => ProblemKind::IdempotencyKeyReused,
        // These occur while the cluster runs mixed versions.
        CallError::Unknown | CallError::NotUpgraded => ProblemKind::Unavailable,
        CallError::Statement(_) => ProblemKind::Internal,
        CallError::Request(_) | CallError::Database(_) => ProblemKind::Unavailable,
    };
    if kind == ProblemKind::Internal {
        tracing::error!(%error, "command failed");
    }
    Problem::new(kind, error.to_string())
}

/// Converts the error of a read into a problem.
pub fn unread(error: RequestError) -> Problem {
    match error {
        RequestError::Rejected(Rejection::TimedOut) => Problem::new(
            ProblemKind::ReadTimeout,
            "timed out waiting for a quorum to confirm that this node's state is current",
        ),
        other => to_problem(other),
    }
}

/// Converts a replica error into a problem.
pub fn to_problem(error: RequestError) -> Problem {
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

/// Per-service state for request handlers, keyed by type.
#[derive(Default)]
pub struct Parts(BTreeMap<TypeId, Box<dyn Any + Send + Sync>>);

impl Parts {
    /// Adds a service's state. Replaces one of the same type.
    pub fn insert<T: Any + Send + Sync>(&mut self, part: T) {
        self.0.insert(TypeId::of::<T>(), Box::new(part));
    }

    /// Returns the state of this type.
    pub fn get<T: Any>(&self) -> Option<&T> {
        self.0.get(&TypeId::of::<T>())?.downcast_ref()
    }

    /// Removes and returns the state of this type.
    pub fn remove<T: Any>(&mut self) -> Option<T> {
        let part = self.0.remove(&TypeId::of::<T>())?;
        part.downcast().ok().map(|part| *part)
    }

    /// Returns a mutable reference to the state of this type.
    pub fn get_mut<T: Any>(&mut self) -> Option<&mut T> {
        self.0.get_mut(&TypeId::of::<T>())?.downcast_mut()
    }
}
