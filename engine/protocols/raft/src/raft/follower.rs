//! The follower role: handling the leader's messages (section 5.3).

use super::{Raft, Role, election::Campaign};
use crate::{
    Body, Configuration, Entry, Event, Index, Message, Nanos, NodeId, Output, SnapshotMeta, Term,
    log::EntryId,
};
use holdfast_planted::planted;

impl Raft {
    pub(super) fn step_follower(&mut self, now: Nanos, message: Message) {
        let from = message.from;
        match message.body {
            Body::Append {
                prev_index,
                prev_term,
                commit,
                entries,
            } => {
                self.unquiesce();
                self.record_leader_contact(now, from);
                self.handle_append(from, prev_index, prev_term, commit, entries);
            }
            Body::Rest {
                last,
                last_term,
                round,
            } => {
                let last = EntryId {
                    index: last,
                    term: last_term,
                };
                self.handle_quiesce(now, from, last, round);
            }
            Body::Heartbeat { commit, round } => {
                self.unquiesce();
                self.record_leader_contact(now, from);
                // A heartbeat has no consistency check. Its commit index is safe because the leader caps it at this
                // follower's match index.
                self.commit_to(commit.min(self.log.last_index()));
                // This reply says nothing about the log, so it does not wait for the disk.
                self.send(from, Body::HeartbeatReply { round });
            }
            Body::Snapshot { meta } => {
                self.unquiesce();
                self.record_leader_contact(now, from);
                self.restore(meta);
            }
            Body::TimeoutNow if self.is_promotable() => {
                self.outputs
                    .push_back(Output::Event(Event::CampaignOrdered));
                self.start_campaign(now, Campaign::Transfer);
            }
            // A response to an earlier incarnation may have the same read id as a current read.
            Body::ReadIndexReply {
                incarnation,
                context,
                index,
            } if incarnation == self.incarnation || planted!("read-names-reused") => {
                self.outputs.push_back(Output::ReadReady { context, index });
            }
            Body::ProposalRejected {
                incarnation,
                number,
            } if incarnation == self.incarnation => {
                self.outputs.push_back(Output::ProposalRejected { number });
            }
            Body::ReadRejected {
                incarnation,
                context,
            } if incarnation == self.incarnation => {
                self.outputs.push_back(Output::ReadRejected { context });
            }
            // This node is no longer the leader of this term, so the proposal is dropped.
            Body::Propose { .. } => {}
            Body::TransferLeader { to } => {
                // The request is not returned to its sender, where it would only be forwarded again.
                if let Some(leader) = self.leader.filter(|leader| *leader != from) {
                    self.send(leader, Body::TransferLeader { to });
                }
            }
            _ => {}
        }
    }

    pub(super) fn record_leader_contact(&mut self, now: Nanos, leader: NodeId) {
        assert!(
            self.leader.is_none_or(|known| known == leader),
            "a term has at most one leader: {:?} and {leader} in term {}",
            self.leader,
            self.term
        );
        // A candidate that hears from the leader of its own term has lost the election (section 5.2).
        if self.role != Role::Follower {
            self.become_follower(now, self.term, Some(leader));
        }
        self.leader = Some(leader);
        self.is_dismissed = false;
        self.restart_election_timer(now);
        // The leader's lease counts on this node not voting. Unlike `leader`, this deadline survives a change of term.
        if self.config.lease_reads {
            self.promised_until = now.saturating_add(self.config.election_timeout);
        }
    }

    pub(super) fn handle_append(
        &mut self,
        from: NodeId,
        prev_index: Index,
        prev_term: Term,
        commit: Index,
        entries: Vec<Entry>,
    ) {
        if let Some(index) = self.contradiction((prev_index, prev_term), &entries) {
            return self.push(Output::Event(Event::Contradiction { index }));
        }
        // The entry at `prev_index` may be compacted, so the consistency check could fail wrongly. Committed entries
        // are in every later leader's log (section 5.4), so the logs match up to the commit index.
        if prev_index < self.log.commit {
            let matched = self.log.commit;
            return self.send_when_durable(from, Body::Appended { matched });
        }
        if !self.log.matches(prev_index, prev_term) {
            // Entries with a term above `prev_term` cannot match the leader's at or before `prev_index`. The hint skips
            // them all, which saves a round trip for each.
            let highest = prev_index.min(self.log.last_index());
            let hint = self.log.find_conflict_by_term(highest, prev_term);
            return self.send_when_durable(
                from,
                Body::AppendRejected {
                    prev_index,
                    hint_index: hint.index,
                    hint_term: hint.term,
                },
            );
        }
        let last_new = prev_index + entries.len() as Index;
        self.append_unknown(entries);
        // The message proves that the logs match only up to `last_new`. Any later entries may be from a deposed leader,
        // so they are neither committed nor acknowledged (figure 2).
        self.commit_to(commit.min(last_new));
        let matched = if planted!("acknowledge-last-index") {
            self.log.last_index()
        } else {
            last_new
        };
        // The leader commits on this acknowledgement, so it must wait until the entries would survive a crash.
        if planted!("acknowledge-before-sync") {
            self.send(from, Body::Appended { matched });
        } else {
            self.send_when_durable(from, Body::Appended { matched });
        }
    }

    /// Appends the entries that the log lacks, and replaces any that conflict with them.
    pub(super) fn append_unknown(&mut self, mut entries: Vec<Entry>) {
        // Truncate only at a conflict (figure 2). A delayed append may cover a prefix of the log, and truncating after
        // it would drop entries that have been acknowledged.
        let known = if planted!("truncate-without-conflict") {
            0
        } else {
            entries
                .iter()
                .take_while(|e| self.log.matches(e.index, e.term))
                .count()
        };
        entries.drain(..known);
        if let Some(first) = entries.first() {
            if first.index <= self.log.last_index() {
                let index = first.index;
                self.outputs
                    .push_back(Output::Event(Event::Conflict { index }));
            }
            self.forget_persists_from(first.index);
            self.log.replace_from(entries);
        }
    }

    /// Returns the index of a locally committed entry that differs from the leader's. This happens only if data was
    /// lost or replaced. Terms may then have been reused, so whole entries are compared, not only their terms.
    fn contradiction(&self, (index, term): (Index, Term), entries: &[Entry]) -> Option<Index> {
        let commit = self.log.commit;
        if index <= commit && self.log.term_at(index).is_some_and(|own| own != term) {
            return Some(index);
        }
        let committed = entries.iter().take_while(|entry| entry.index <= commit);
        let first = entries.first().map_or(1, |entry| entry.index);
        let own = self.log.range(first, commit);
        let skipped = self.log.first_index().saturating_sub(first);
        let mut pairs = committed.skip(skipped as usize).zip(own);
        let different = pairs.find(|(sent, own)| sent != own);
        different.map(|(sent, _)| sent.index)
    }

    /// Installs a snapshot. Its entries are committed regardless of which node created it, so the current leader has
    /// them too.
    pub(super) fn restore(&mut self, meta: SnapshotMeta) {
        // If the log has the snapshot's last entry, it has all earlier ones (section 5.3). It is not replaced, because
        // the entries after that one may have been acknowledged (figure 13).
        if self.log.matches(meta.index, meta.term) {
            self.commit_to(meta.index);
        } else if meta.index > self.log.commit {
            self.adopt(Configuration::join(&meta.membership, meta.joint.as_deref()));
            self.push(Output::Event(Event::GroupChanged));
            self.install = Some(meta.clone());
            self.forget_persists_from(0);
            self.log.restore(meta);
        }
        // Only the committed prefix is known to match the current leader's log, whoever sent the snapshot.
        let matched = self.log.commit;
        if let Some(leader) = self.leader.filter(|leader| *leader != self.config.id) {
            self.send_when_durable(leader, Body::Appended { matched });
        }
    }

    pub(super) fn commit_to(&mut self, index: Index) {
        if index > self.log.commit {
            assert!(
                index <= self.log.last_index(),
                "the commit index must not exceed the last log index"
            );
            self.log.commit = index;
        }
    }
}
