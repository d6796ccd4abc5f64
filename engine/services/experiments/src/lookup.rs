//! Reads an experiment for a request.

use crate::record::{Record, unknown, unstarted};
use holdfast_api::{Backend, Consistency, Problem, ProblemKind as P};

/// Reads an experiment linearizably.
pub(crate) async fn record(backend: &Backend, id: &str) -> Result<Record, Problem> {
    let owned_id = id.to_owned();
    let found = backend.read_tables(Consistency::Linearizable, move |tables| {
        Record::find(tables, &owned_id)
    });
    found
        .await?
        .ok_or_else(|| Problem::new(P::NotFound, unknown(id)))
}

/// Reads an experiment linearizably, and fails unless it has been started.
pub(crate) async fn started(backend: &Backend, id: &str) -> Result<Record, Problem> {
    let record = record(backend, id).await?;
    record
        .started
        .map(|_| record)
        .ok_or_else(|| Problem::new(P::WrongStatus, unstarted(id)))
}
