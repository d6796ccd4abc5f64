//! Edits that arrive as requests.

use crate::{
    DocumentsError, Rooms, SERVICE_NAME,
    access::user_of,
    apply::{Changes, MAX_CLOCK, apply, new_author},
    cache::View,
    command::check_name,
    commit::submit,
    generation::{self, is_earlier_state},
    load::{DECODED, current, stored_size},
    problem::to_problem,
    room::Event,
};
use holdfast_api::{Consistency, Problem, RequestContext, budget::admit_write};
use holdfast_crdt::Extent;
use holdfast_journal::Quorum;
use holdfast_planted::planted;

/// Whether an import may bring back the content of a deleted document.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Undelete {
    /// Only if the document does not exist, and the update is an earlier state of it.
    EarlierState,
    Always,
}

/// Edits a document. Returns whether an earlier request with the same `Idempotency-Key` already did.
pub(crate) async fn edit(
    ctx: &RequestContext<'_>,
    name: &str,
    quorum: Quorum,
    changes: Changes,
) -> Result<bool, Problem> {
    check_name(name).map_err(to_problem)?;
    if !changes.only_remove {
        // The request's memory is at least the size of its body.
        admit_write(&ctx.backend.host, SERVICE_NAME, ctx.memory().bytes()).await?;
    }
    let has_key = ctx
        .caller()
        .is_some_and(|caller| caller.idempotency.is_some());
    if Rooms::of(ctx.parts).journal().serves(quorum).await && !has_key {
        return edit_locally(ctx, name, quorum, changes)
            .await
            .map(|()| false);
    }
    edit_through_log(ctx, name, changes).await
}

async fn edit_through_log(
    ctx: &RequestContext<'_>,
    name: &str,
    changes: Changes,
) -> Result<bool, Problem> {
    let rooms = Rooms::of(ctx.parts);
    let user = match user_of(&ctx.identity) {
        Some(user) if rooms.journal().is_active().await => Some(user),
        _ => None,
    };
    let size = stored_size(ctx, name, Consistency::Linearizable).await?;
    if !rooms.cache().contains(name, View::Committed) {
        ctx.reserve(size * DECODED).await?;
    }
    let caller = ctx.caller().expect("changes have a caller");
    submit(rooms, name, caller, user, changes).await
}

/// Returns a document's stored size. A write that needs a majority fails here, without an effect, if there is none.
async fn prepare(ctx: &RequestContext<'_>, name: &str, quorum: Quorum) -> Result<u64, Problem> {
    let rooms = Rooms::of(ctx.parts);
    let journal = rooms.journal();
    let needs_majority =
        journal.count(quorum) >= journal.count(Quorum::Majority) || planted!("edit-needs-quorum");
    let consistency = if needs_majority {
        Consistency::Linearizable
    } else {
        Consistency::Stale
    };
    stored_size(ctx, name, consistency).await
}

async fn edit_locally(
    ctx: &RequestContext<'_>,
    name: &str,
    quorum: Quorum,
    changes: Changes,
) -> Result<(), Problem> {
    let rooms = Rooms::of(ctx.parts);
    let size = prepare(ctx, name, quorum).await?;
    let mut lease = current(ctx, name, View::Local, size * DECODED).await?;
    let mut cached = lease.take().expect("it was loaded");
    let document = &mut cached.replica.document;
    let author = cached
        .author
        .filter(|author| document.state_vector().get(*author) <= MAX_CLOCK);
    let author = *cached
        .author
        .insert(author.unwrap_or_else(|| new_author(&ctx.backend.host)));

    let update = apply(document, author, &changes)?;
    if let Some(update) = &update {
        cached
            .replica
            .record(rooms.journal(), update, user_of(&ctx.identity).as_deref())?;
    }
    *lease = Some(cached);
    drop(lease);
    publish(rooms, name, quorum).await
}

/// Applies a Yjs update.
pub(crate) async fn import(
    ctx: &RequestContext<'_>,
    name: &str,
    quorum: Quorum,
    update: &[u8],
    undelete: Undelete,
) -> Result<(), Problem> {
    check_name(name).map_err(to_problem)?;
    let rooms = Rooms::of(ctx.parts);
    let size = prepare(ctx, name, quorum).await?;
    ctx.reserve(update.len() as u64 * DECODED).await?;
    let extent = Extent::of(update)
        .map_err(|error| to_problem(DocumentsError::Malformed(error.to_string())))?;
    if extent.inserts {
        admit_write(&ctx.backend.host, SERVICE_NAME, update.len() as u64).await?;
    }
    let mut lease = current(ctx, name, View::Local, size * DECODED).await?;
    let replica = &mut lease.as_mut().expect("it was loaded").replica;

    if replica.is_deleted_copy(&extent.units) {
        let is_earlier_state = !replica.exists() && is_earlier_state(&replica.tombstone, &extent);
        if !is_earlier_state && undelete != Undelete::Always {
            return Err(Problem::bad_request(
                "the document was deleted, and this update comes from a copy of it: start again with a new local copy, or \
                 import a whole copy with undelete=true",
            ));
        }
        // Without generations, the update would be dropped when it is merged.
        let enabled = generation::enable(rooms).await;
        enabled.map_err(|error| ctx.backend.not_applied(error))?;
    }
    if replica.check(rooms, update, &extent)? {
        let accepted = replica.accept(rooms.journal(), update, user_of(&ctx.identity).as_deref());
        lease.take_if(|cached| cached.replica.has_diverged);
        accepted?;
    }
    drop(lease);
    publish(rooms, name, quorum).await
}

/// Shows a document's pending updates to its editors on this node, and waits until a quorum has them. A request without an effect
/// waits too, because its change may be one of them.
async fn publish(rooms: &Rooms, name: &str, quorum: Quorum) -> Result<(), Problem> {
    rooms.notify(name, Event::Stale).await;
    match rooms.journal().last_pending(name) {
        Some(ticket) => rooms.journal().acknowledge(ticket, quorum).await,
        None => Ok(()),
    }
}
