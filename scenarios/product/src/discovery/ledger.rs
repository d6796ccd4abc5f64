//! Tracks which blobs each member must have, based on the responses to clients.

use std::{collections::BTreeMap, time::Duration};

/// The time an unanswered request may remain in flight. Streams time out after a minute.
pub const LINGERS: Duration = Duration::from_secs(180);

/// The known state of one blob on one member.
#[derive(Clone, Debug, Default)]
struct BlobState {
    /// Whether a put was acknowledged and nothing since can have removed the blob.
    is_certain: bool,
    /// Whether a put was ever sent.
    was_put: bool,
    /// The number of deletes in flight.
    removals: u32,
    /// The number of deletes ever started.
    begun: u64,
    /// The time until which an unanswered delete may still take effect.
    lingering: Duration,
}

/// The expected state of all blobs, derived from the responses to clients.
#[derive(Debug, Default)]
pub struct Ledger {
    blob_states: BTreeMap<(u32, usize), BlobState>,
}

/// An in-flight put or read, with the known state at its start.
#[derive(Clone, Copy, Debug)]
pub struct PendingOperation {
    member: u32,
    blob: usize,
    /// The number of deletes started before it.
    removals: u64,
    is_certain: bool,
}

impl Ledger {
    fn blob_state(&mut self, member: u32, blob: usize) -> &mut BlobState {
        self.blob_states.entry((member, blob)).or_default()
    }

    /// Records the start of a read.
    pub fn looks(&mut self, member: u32, blob: usize) -> PendingOperation {
        let blob_state = self.blob_state(member, blob);
        PendingOperation {
            member,
            blob,
            removals: blob_state.begun,
            is_certain: blob_state.is_certain,
        }
    }

    /// Records the start of a put.
    pub fn puts(&mut self, member: u32, blob: usize) -> PendingOperation {
        self.blob_state(member, blob).was_put = true;
        self.looks(member, blob)
    }

    /// Records that a put was acknowledged.
    pub fn stored(&mut self, begun: PendingOperation, now: Duration) {
        let blob_state = self.blob_state(begun.member, begun.blob);
        let is_disputed = blob_state.removals > 0
            || blob_state.begun != begun.removals
            || now < blob_state.lingering;
        blob_state.is_certain |= !is_disputed;
    }

    /// Whether the blob must have existed continuously since the read started.
    pub fn must_be_there(&mut self, begun: PendingOperation) -> bool {
        let blob_state = self.blob_state(begun.member, begun.blob);
        begun.is_certain && blob_state.is_certain && blob_state.begun == begun.removals
    }

    /// Records the start of a delete.
    pub fn removes(&mut self, member: u32, blob: usize) {
        let blob_state = self.blob_state(member, blob);
        blob_state.is_certain = false;
        blob_state.removals += 1;
        blob_state.begun += 1;
    }

    /// Records that a delete completed or was abandoned.
    pub fn removed(&mut self, member: u32, blob: usize, is_acknowledged: bool, now: Duration) {
        let blob_state = self.blob_state(member, blob);
        blob_state.removals -= 1;
        if !is_acknowledged {
            blob_state.lingering = now + LINGERS;
        }
    }

    /// Records that a blob was corrupted on disk. It stops being served at an unknown time, when the corruption is
    /// detected.
    pub fn corrupted(&mut self, member: u32, blob: usize) {
        let blob_state = self.blob_state(member, blob);
        blob_state.is_certain = false;
        blob_state.begun += 1;
    }

    /// Whether the member must have the blob.
    pub fn is_certain(&self, member: u32, blob: usize) -> bool {
        let blob_state = self.blob_states.get(&(member, blob));
        blob_state.is_some_and(|blob_state| blob_state.is_certain)
    }

    /// Whether the member may have the blob.
    pub fn was_put(&self, member: u32, blob: usize) -> bool {
        let blob_state = self.blob_states.get(&(member, blob));
        blob_state.is_some_and(|blob_state| blob_state.was_put)
    }

    /// Returns the members that must have a blob.
    pub fn holders(&self, blob: usize) -> Vec<u32> {
        let blob_states = self.blob_states.iter();
        blob_states
            .filter(|((_, of), blob_state)| *of == blob && blob_state.is_certain)
            .map(|((member, _), _)| *member)
            .collect()
    }
}
