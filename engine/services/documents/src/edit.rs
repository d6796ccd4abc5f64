//! Edits that arrive as requests.

use crate::{
    DocumentsError, Rooms,
    access::user_of,
    api::to_problem,
    cache::View,
    command::{MAX_DOCUMENT_BYTES, MAX_UPDATE_BYTES, check_name},
    commit::submit,
    load::{DECODED, current, stored_size},
    room::Event,
};
use holdfast_api::{Consistency, Problem, RequestContext};
use holdfast_crdt::{Document, Edit, authors};
use holdfast_host::Host;
use holdfast_journal::Quorum;
use rand_chacha::rand_core::RngCore;

/// An author id is replaced beyond this clock value, so that no change overflows the clock's 32 bits.
pub(crate) const MAX_CLOCK: u32 = u32::MAX / 2;

/// Makes a request's changes.
pub(crate) type Changes = Box<dyn Fn(&mut Edit<'_>) -> Result<(), Problem> + Send + Sync>;

/// Generates a new random author id.
pub(crate) fn new_author(host: &Host) -> u64 {
    host.rng("document").next_u64() >> 11
}

/// Edits a document. Returns whether an earlier request with the same `Idempotency-Key` already did.
pub(crate) async fn edit(
    ctx: &RequestContext<'_>,
    name: &str,
    quorum: Quorum,
    changes: Changes,
) -> Result<bool, Problem> {
    check_name(name).map_err(to_problem)?;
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

/// Applies the changes. Returns their update, if they have an effect.
pub(crate) fn apply(
    document: &mut Document,
    author: u64,
    changes: &Changes,
) -> Result<Option<Vec<u8>>, Problem> {
    let size = document.size();
    let mut edit = document.edit(author);
    changes(&mut edit)?;
    let Some(update) = edit.finish() else {
        return Ok(None);
    };

    // A pure deletion frees space, so it is always allowed.
    let inserts = authors(&update).is_ok_and(|authors| !authors.is_empty());
    if inserts && size + update.len() > MAX_DOCUMENT_BYTES {
        return Err(to_problem(DocumentsError::TooLarge));
    }
    if update.len() > MAX_UPDATE_BYTES {
        let detail = format!(
            "the edit takes {} bytes, but the limit is {MAX_UPDATE_BYTES}",
            update.len()
        );
        return Err(Problem::new(holdfast_api::ProblemKind::TooLarge, detail));
    }
    Ok(Some(update))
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
    let journal = Rooms::of(ctx.parts).journal();
    let needs_majority = journal.count(quorum) >= journal.count(Quorum::Majority);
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
) -> Result<(), Problem> {
    check_name(name).map_err(to_problem)?;
    let rooms = Rooms::of(ctx.parts);
    let size = prepare(ctx, name, quorum).await?;
    ctx.reserve(update.len() as u64 * DECODED).await?;
    let mut lease = current(ctx, name, View::Local, size * DECODED).await?;
    let replica = &mut lease.as_mut().expect("it was loaded").replica;

    if replica.check(rooms.journal(), update).await? {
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
