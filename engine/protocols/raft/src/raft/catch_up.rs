//! Catch-up without a leader: a replica that has none fetches committed entries from any member that has more.
//!
//! A committed entry never changes, so it does not matter who sends it. Only one rule is needed: the receiver first enters
//! the sender's term. The leader of an earlier term may lack an entry that was committed later, and the receiver must not
//! follow it any more.
//!
//! The messages have term 0, which replicas without this feature ignore, and which no receiver mistakes for a leader's:
//!
//! | Body | Meaning |
//! |---|---|
//! | `Heartbeat` | Announces the sender's commit index. `round` is the sender's term |
//! | `Appended` | Requests the committed entries after `matched` |
//! | `Append`, `Snapshot` | The response |

use super::{Raft, Role, validation::are_consecutive};
use crate::{Body, Entry, Event, Index, Message, Nanos, NodeId, Output, Term};

/// The number of election timeouts after which a source that has not answered is given up. A replica without a leader
/// announces its commit index at least every two.
const SOURCE_TIMEOUTS: u64 = 4;

/// The state of a replica that takes part.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CatchUp {
    /// The member from which this replica fetches. Snapshots from several would keep replacing each other.
    source: Option<Source>,
}

#[derive(Clone, Copy, Debug)]
struct Source {
    id: NodeId,
    /// Its last announced commit index. Later entries may have been committed in a term that this replica has not entered.
    commit: Index,
    announced_at: Nanos,
}

impl Raft {
    /// Makes the replica fetch committed entries from other members while it has no leader, and serve such requests. It
    /// then sends messages with term 0, and a [`Body::Snapshot`] may come from a follower.
    pub fn enable_catch_up(&mut self) {
        self.catch_up.get_or_insert_default();
    }

    /// Returns whether the replica may install a snapshot at `index` that `peer` sends with term 0.
    pub fn accepts_from_peer(&self, peer: NodeId, index: Index) -> bool {
        self.source_limit(peer).is_some_and(|limit| index <= limit)
    }

    /// Returns the highest index that the replica takes from `peer`, if that is its source.
    fn source_limit(&self, peer: NodeId) -> Option<Index> {
        let source = self.catch_up?.source?;
        (source.id == peer && self.leader.is_none()).then_some(source.commit)
    }

    /// Announces the commit index to all members, of which those that have more respond with theirs.
    pub(super) fn find_source(&mut self) {
        if self.catch_up.is_none() || self.term == 0 {
            return;
        }
        for member in self.configuration.members() {
            if member != self.config.id {
                self.announce_commit(member);
            }
        }
    }

    pub(super) fn handle_catch_up(&mut self, now: Nanos, message: Message) {
        let peer = message.from;
        // A leader replicates by itself, and a joining replica must first be admitted by one.
        let takes_part =
            self.catch_up.is_some() && self.role != Role::Leader && self.joining.is_none();
        if !takes_part || !self.configuration.members().contains(&peer) {
            return;
        }

        match message.body {
            Body::Heartbeat { commit, .. } if commit < self.log.commit => {
                self.announce_commit(peer);
            }
            Body::Heartbeat { commit, round } if commit > self.log.commit => {
                self.consider_source(now, peer, round, commit);
            }
            Body::Appended { matched } if matched < self.log.commit => {
                self.send_committed(peer, matched);
            }
            // Entries up to the commit index are the same on every member, so a response that starts there can be taken
            // from a non-leader. A delayed or duplicated one starts earlier, and is dropped.
            Body::Append {
                prev_index,
                prev_term,
                entries,
                ..
            } if prev_index == self.log.commit
                && self.log.matches(prev_index, prev_term)
                && are_consecutive((prev_index, prev_term), &entries, Term::MAX) =>
            {
                self.append_committed(now, peer, entries);
            }
            _ => {}
        }
    }

    fn announce_commit(&mut self, to: NodeId) {
        let commit = self.log.commit;
        let round = self.term;
        self.send_without_term(to, Body::Heartbeat { commit, round });
    }

    fn consider_source(&mut self, now: Nanos, peer: NodeId, term: Term, commit: Index) {
        let timeout = self.config.election_timeout.saturating_mul(SOURCE_TIMEOUTS);
        let source = self.catch_up.and_then(|catch_up| catch_up.source);
        let has_other_source = source.is_some_and(|source| {
            source.id != peer
                && source.commit > self.log.commit
                && now < source.announced_at.saturating_add(timeout)
        });
        if self.leader.is_some() || self.is_dismissed || has_other_source {
            return;
        }

        if term > self.term {
            self.become_follower(now, term, None);
        }
        let source = Some(Source {
            id: peer,
            commit,
            announced_at: now,
        });
        self.catch_up = Some(CatchUp { source });
        self.request_committed(peer);
    }

    /// Requests further entries once the earlier ones are durable, so that the disk sets the pace.
    fn request_committed(&mut self, peer: NodeId) {
        let matched = self.log.commit;
        self.send_when_durable_in_term(peer, 0, Body::Appended { matched });
    }

    fn send_committed(&mut self, peer: NodeId, prev_index: Index) {
        let commit = self.log.commit;
        if let Some(prev_term) = self.log.term_at(prev_index) {
            // Nothing beyond the commit index is sent, because the receiver commits all that it gets.
            let entries = (self.log).slice(prev_index + 1, commit, self.config.max_append_bytes);
            let append = Body::Append {
                prev_index,
                prev_term,
                commit,
                entries,
            };
            return self.send_without_term(peer, append);
        }

        let meta = self.log.to_send.as_ref().unwrap_or(&self.log.snapshot);
        if meta.index > prev_index {
            let meta = meta.clone();
            self.send_without_term(peer, Body::Snapshot { meta });
        } else {
            self.push(Output::Event(Event::SnapshotRequested));
        }
    }

    /// Appends and commits the entries that follow the commit index.
    fn append_committed(&mut self, now: Nanos, peer: NodeId, mut entries: Vec<Entry>) {
        let Some(limit) = self.source_limit(peer) else {
            return;
        };
        // The source may have committed more since its announcement, in a term that this replica has not entered.
        entries.retain(|entry| entry.index <= limit && entry.term <= self.term);
        let Some(last) = entries.last().map(|entry| entry.index) else {
            return;
        };

        // The entries may change the configuration under a campaign, which a lagging replica cannot win anyway.
        if self.role != Role::Follower {
            self.become_follower(now, self.term, None);
        }
        self.append_unknown(entries);
        self.commit_to(last);
        if last < limit {
            self.request_committed(peer);
        }
    }

    fn send_without_term(&mut self, to: NodeId, body: Body) {
        self.push(Output::Send(Message {
            from: self.config.id,
            to,
            term: 0,
            body,
        }));
    }
}

/// Returns whether a message belongs to this protocol.
pub(super) fn is_catch_up(message: &Message) -> bool {
    message.term == 0 && !matches!(message.body, Body::Ask { .. } | Body::AskResponse { .. })
}
