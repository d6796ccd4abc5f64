//! Loads a document for a request, within the node's memory budget.

use crate::{
    DocumentsError, Rooms,
    cache::{Cached, Lease, View},
    problem::to_problem,
    replica::Replica,
    room::SYNC_TIMEOUT,
    store::{self, Encoded},
    versions,
};
use holdfast_api::{Consistency, Problem, ProblemKind, RequestContext};
use holdfast_crdt::Document;
use holdfast_host::Execution;
use holdfast_planted::planted;

/// The memory that a request needs per stored byte: for the decoded document and its JSON.
pub(crate) const DECODED: u64 = 10;
/// The same if it also builds trees of values. Small records cost the most.
pub(crate) const AS_VALUES: u64 = 100;
/// The same for each side of a comparison, which is mostly made of texts.
pub(crate) const COMPARED: u64 = 30;

/// The document that a request needs.
pub(crate) struct DocumentRequest {
    pub name: String,
    /// `None` for the current state.
    pub version: Option<String>,
    pub consistency: Consistency,
}

pub(crate) enum Loaded<'a> {
    Current(Lease<'a>),
    Version(Document),
}

impl Loaded<'_> {
    pub fn document(&self) -> &Document {
        match self {
            Loaded::Current(lease) => &lease.as_ref().expect("it was loaded").replica.document,
            Loaded::Version(document) => document,
        }
    }
}

impl DocumentRequest {
    /// Loads the document, and reserves `factor` times its stored size.
    pub async fn load<'a>(
        self,
        ctx: &RequestContext<'a>,
        factor: u64,
    ) -> Result<Loaded<'a>, Problem> {
        let DocumentRequest {
            name,
            version,
            consistency,
        } = self;
        let Some(version) = version else {
            let view = match consistency {
                Consistency::Linearizable => View::Committed,
                Consistency::Stale => View::Local,
            };
            let size = stored_size(ctx, &name, consistency).await?;
            ctx.reserve(size * factor).await?;
            let lease = current(ctx, &name, view, 0).await?;
            if !lease.as_ref().is_some_and(|cached| cached.replica.exists()) {
                return Err(to_problem(DocumentsError::NotFound));
            }
            if view == View::Local {
                await_stored(Rooms::of(ctx.parts), &name).await?;
            }
            return Ok(Loaded::Current(lease));
        };

        let encoded = self::version(ctx, (name, version), consistency, factor).await?;
        Ok(Loaded::Version(encoded.decode()))
    }
}

/// Waits until a document's pending edits are on this node's disk, so that no client sees one that a power cut would lose.
async fn await_stored(rooms: &Rooms, name: &str) -> Result<(), Problem> {
    let Some(ticket) = rooms.journal().last_pending(name) else {
        return Ok(());
    };
    if planted!("read-before-stored") {
        return Ok(());
    }

    let stored = rooms.journal().stored(ticket.position);
    let stored = rooms.backend().host.timeout(SYNC_TIMEOUT, stored).await;
    stored.map_err(|_| {
        let detail = "this node has not been able to write the document's latest edits to its disk";
        Problem::new(ProblemKind::Unavailable, detail)
    })
}

/// Reads a version, and reserves `factor` times its size.
pub(crate) async fn version(
    ctx: &RequestContext<'_>,
    (name, version): (String, String),
    consistency: Consistency,
    factor: u64,
) -> Result<Encoded, Problem> {
    let key = (name.clone(), version.clone());
    let size = ctx.backend.read_tables(consistency, move |reader| {
        versions::size(reader, &key.0, &key.1)
    });
    ctx.reserve(size.await? as u64 * factor).await?;
    let read = ctx.backend.read_tables(Consistency::Stale, move |reader| {
        versions::read(reader, &name, &version)
    });
    read.await?
        .ok_or_else(|| to_problem(DocumentsError::NoVersion))
}

/// Returns a document's stored size. Afterwards this node's tables satisfy `consistency`.
pub(crate) async fn stored_size(
    ctx: &RequestContext<'_>,
    name: &str,
    consistency: Consistency,
) -> Result<u64, Problem> {
    let name = name.to_owned();
    let size = ctx
        .backend
        .read_tables_as(Execution::Inline, consistency, move |reader| {
            store::size(reader, &name)
        });
    Ok(size.await? as u64)
}

/// Leases a document, and brings it up to date with this node. If it is not cached, `bytes_to_load` are reserved first.
pub(crate) async fn current<'a>(
    ctx: &RequestContext<'a>,
    name: &str,
    view: View,
    bytes_to_load: u64,
) -> Result<Lease<'a>, Problem> {
    let rooms = Rooms::of(ctx.parts);
    let mut lease = rooms.cache().lease(name, view).await;
    if lease.is_none() {
        ctx.reserve(bytes_to_load).await?;
    }
    refresh(rooms, &mut lease, name, view).await?;
    Ok(lease)
}

/// Loads a leased document, or the updates that it lacks.
pub(crate) async fn refresh(
    rooms: &Rooms,
    lease: &mut Lease<'_>,
    name: &str,
    view: View,
) -> Result<(), Problem> {
    let cached = lease.get_or_insert_with(|| Cached {
        replica: Replica::new(name),
        author: None,
    });
    let generation = cached.replica.tombstone.generation;
    let journal = (view == View::Local).then(|| rooms.journal());
    // The author may have written to a document that has been deleted since.
    let author = cached.author.take();
    cached.replica.catch_up(rooms.backend(), journal).await?;
    cached.author = author.filter(|_| cached.replica.tombstone.generation == generation);
    Ok(())
}
