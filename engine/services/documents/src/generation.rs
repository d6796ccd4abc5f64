//! Keeps the [generations](crate::lifecycle) of a document apart.
//!
//! Yjs clients know nothing of generations, so a copy is recognised by its content: it belongs to a deleted generation if it has
//! a unit that was deleted with the document, and that no import has brought back.

use crate::{
    Rooms,
    lifecycle::{Lifecycle, LifecycleCommand},
    store::{Tombstone, has_generations},
};
use holdfast_api::Consistency;
use holdfast_crdt::{Document, Extent, StateVector};
use holdfast_planted::planted;
use holdfast_tables::CallError;
use std::time::Duration;

/// The interval between two attempts to enable generations.
const RETRY_DELAY: Duration = Duration::from_secs(3);

/// Returns whether a copy with these units belongs to a deleted generation of `document`.
pub(crate) fn is_deleted_copy(
    tombstone: &Tombstone,
    document: &Document,
    units: &StateVector,
) -> bool {
    let mut deleted = (units.0.iter())
        .map(|(client, clock)| (*client, tombstone.units.get(*client).min(*clock)))
        .filter(|(_, clock)| *clock > 0)
        .peekable();
    // Most names were never deleted, and building a state vector takes time.
    if deleted.peek().is_none() {
        return false;
    }
    let current = document.state_vector();
    deleted.any(|(client, clock)| clock > current.get(client))
}

/// Returns whether an update is an earlier state of the deleted documents: an export, or the update that they began with. The
/// copy of a client that has edited offline is not.
pub(crate) fn is_earlier_state(tombstone: &Tombstone, extent: &Extent) -> bool {
    let mut units = extent.units.0.iter();
    extent.is_complete && units.all(|(client, clock)| *clock <= tombstone.units.get(*client))
}

/// Makes the cluster merge edits by generation, unless it does already.
pub(crate) async fn enable(rooms: &Rooms) -> Result<(), CallError> {
    let tables = &rooms.backend().tables;
    if planted!("edits-merged-singly")
        || tables
            .read(Consistency::Stale.into(), has_generations)
            .await?
    {
        return Ok(());
    }
    let command = LifecycleCommand::EnableGenerations;
    tables.propose::<Lifecycle>(None, &command).await.map(drop)
}

/// Enables generations once the journal is used.
pub(crate) async fn enable_when_used(rooms: Rooms) {
    let mut progress = rooms.journal().progress();
    if progress
        .wait_for(|progress| progress.committed > 0)
        .await
        .is_err()
    {
        return;
    }
    while enable(&rooms).await.is_err() {
        rooms.backend().host.sleep(RETRY_DELAY).await;
    }
}
