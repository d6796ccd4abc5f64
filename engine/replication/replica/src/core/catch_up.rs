//! Snapshots for a peer that has no leader. See [`holdfast_raft::Raft::enable_catch_up`]. Their chunks have term 0.

use super::Replica;
use crate::StateMachine;
use holdfast_raft::{Nanos, NodeId, Role, Term};

/// The number of election timeouts after which a transfer ends, unless its recipient repeats the request. It does so at least
/// every two while it has no leader.
const REQUEST_TIMEOUTS: u64 = 4;

impl<S: StateMachine> Replica<S> {
    /// Makes replicas that have no leader exchange their committed entries.
    pub fn enable_catch_up(&mut self) {
        self.raft.enable_catch_up();
    }

    /// Starts or prolongs a transfer.
    pub(super) fn send_snapshot_to_peer(&mut self, now: Nanos, peer: NodeId) {
        let timeout = (self.settings.raft.election_timeout).saturating_mul(REQUEST_TIMEOUTS);
        self.peer_transfers
            .insert(peer, now.saturating_add(timeout));
        if !self.transfers.is_sending_to(peer)
            && let Some(file) = self.sendable()
        {
            let chunk = self.transfers.begin(now, peer, file);
            self.request_chunk(chunk);
        }
    }

    /// Returns the term of the chunks for `to`, or `None` if this replica must not send it any.
    pub(super) fn chunk_term(&self, to: NodeId) -> Option<Term> {
        if self.peer_transfers.contains_key(&to) {
            return Some(0);
        }
        (self.raft.role() == Role::Leader).then(|| self.raft.term())
    }

    /// Ends the transfers that their recipients no longer request, and those of an earlier leadership.
    pub(super) fn end_unwanted_transfers(&mut self, now: Nanos) {
        for (peer, _) in self.peer_transfers.extract_if(.., |_, until| *until <= now) {
            self.transfers.end(peer);
        }
        if self.raft.role() != Role::Leader {
            self.transfers
                .retain(|peer| self.peer_transfers.contains_key(&peer));
        }
    }
}
