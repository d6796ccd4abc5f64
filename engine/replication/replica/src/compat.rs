//! Deprecated aliases for released names, and traits that released types must keep.

use crate::{Gossip, Members, PinnedFile, Replica, Session, Sessions, StateMachine, Verdict};
use bytes::Bytes;
use holdfast_raft::NodeId;
use std::collections::BTreeMap;

#[doc(hidden)]
#[deprecated(note = "renamed to `GroupRecord`")]
pub use crate::GroupRecord as Founding;

#[doc(hidden)]
#[deprecated(note = "renamed to `MembershipError`")]
pub use crate::MembershipError as GroupRefusal;

#[doc(hidden)]
#[deprecated(note = "renamed to `SameClusterCheck`")]
pub use crate::SameClusterCheck as Kin;

impl Members {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `data_id`")]
    pub fn birth(&self) -> u64 {
        self.data_id()
    }
}

impl std::panic::UnwindSafe for crate::DiskHandle {}
impl std::panic::RefUnwindSafe for crate::DiskHandle {}

#[doc(hidden)]
#[deprecated(note = "renamed to `PinnedFile`")]
pub use crate::PinnedFile as HeldFile;

#[doc(hidden)]
#[deprecated(note = "renamed to `PinnedPart`")]
pub use crate::PinnedPart as HeldPart;

#[doc(hidden)]
#[deprecated(note = "renamed to `MAX_CACHED_OUTCOME`")]
pub use crate::MAX_CACHED_OUTCOME as MAX_KEPT_OUTCOME;

#[doc(hidden)]
#[deprecated(note = "renamed to `mark_unusable`")]
pub use crate::mark_unusable as refuse;

#[doc(hidden)]
#[deprecated(note = "renamed to `state_directory`")]
pub use crate::state_directory as state_folder;

impl<S: StateMachine> Replica<S> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `handle_directory_id`")]
    pub fn handle_folder(&mut self, peer: NodeId, directory: u64) {
        self.handle_directory_id(peer, directory)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `directory_ids_to_request`")]
    pub fn unasked_folders(&mut self) -> Vec<NodeId> {
        self.directory_ids_to_request()
    }
}

impl PinnedFile {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `is_pinned`")]
    pub fn is_held(&self) -> bool {
        self.is_pinned()
    }
}

impl Members {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `directory_ids`")]
    pub fn folders(&self) -> &BTreeMap<NodeId, u64> {
        self.directory_ids()
    }
}

impl Sessions {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `check`")]
    pub fn judge(&self, session: Session, command: &[u8], index: u64) -> Verdict {
        self.check(session, command, index)
    }
}

impl Gossip {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `broadcast`")]
    pub fn tell(&self, message: &Bytes) {
        self.broadcast(message)
    }
}

#[doc(hidden)]
#[deprecated(note = "renamed to `force_new_cluster`")]
pub use crate::force_new_cluster as go_on_alone;
