//! The outputs produced after every step: events, writes and the messages that wait for them, and entries to apply.

use super::{OwnVote, PersistMark, Raft, ReportedState, election::campaign_role};
use crate::{Body, Entry, Event, HardState, Index, Message, Output, Persist, log::EntryId};
use holdfast_planted::planted;

/// Maximum number of entries passed to the host but not yet reported as applied.
const MAX_UNAPPLIED: u64 = 4096;

impl Raft {
    /// Converts state changes into outputs.
    pub(super) fn finish(&mut self) {
        // This comes first: it compares with `reported` and `persisted_vote`, which the next two calls update.
        self.assert_invariants();
        self.emit_events();
        self.persist();
        self.emit_committed();
    }

    pub(super) fn emit_events(&mut self) {
        let now = ReportedState {
            role: self.role,
            term: self.term,
            leader: self.leader,
            commit: self.log.commit,
        };
        let before = std::mem::replace(&mut self.reported, now);
        assert!(
            now.commit >= before.commit && now.term >= before.term,
            "term and commit index never decrease: {before:?} -> {now:?}"
        );
        if (before.role, before.term) != (now.role, now.term) {
            let role = now.role;
            let term = now.term;
            self.push(Output::Event(Event::Role { role, term }));
        }
        if before.leader != now.leader {
            let leader = now.leader;
            let term = now.term;
            self.push(Output::Event(Event::Leader { leader, term }));
        }
        if before.commit != now.commit {
            let index = now.commit;
            self.push(Output::Event(Event::Commit { index }));
        }
    }

    pub(super) fn persist(&mut self) {
        let has_new_state = self.term != self.persisted_term || self.vote != self.persisted_vote;
        // Most steps change no persistent state and have no messages waiting for a write.
        if !has_new_state
            && self.applied_change == self.persisted_change
            && self.log.submitted >= self.log.last_index()
            && self.install.is_none()
            && self.after.is_empty()
        {
            return;
        }
        // The stored commit index implies that a restart will find those entries. Cap it at the durable index, because
        // the hard state may reach the disk before the entries written with it.
        let durable = if planted!("commit-hint-ahead-of-disk") {
            Index::MAX
        } else {
            self.log.stable
        };
        // The commit of a membership change must survive a restart. A restarted replica uses the last configuration
        // that it knows, and the old members may no longer exist.
        let persists_change = self.applied_change > self.persisted_change;
        self.persisted_change = self.applied_change;
        let hard_state = (has_new_state || persists_change).then(|| HardState {
            commit: self.log.commit.min(durable),
            ..self.hard_state()
        });
        let snapshot = self.install.take();
        let entries: Vec<Entry> = if self.log.submitted < self.log.last_index() {
            let from = self.log.submitted + 1;
            self.log
                .range(from, self.log.last_index())
                .cloned()
                .collect()
        } else {
            Vec::new()
        };
        let nothing = hard_state.is_none() && snapshot.is_none() && entries.is_empty();
        // With a write in flight, a message may report state that is not durable yet. It then gets an empty write,
        // which completes after the earlier ones.
        if nothing && (self.after.is_empty() || self.inflight_persists.is_empty()) {
            // All state is already durable, so the held messages can be sent now.
            for message in std::mem::take(&mut self.after) {
                self.release(message);
            }
            return;
        }
        self.persisted_term = self.term;
        self.persisted_vote = self.vote;
        self.log.submitted = self.log.last_index();
        let mut after = std::mem::take(&mut self.after);
        let mut own_vote = None;
        // The node's own vote never goes to the network. `handle_persisted` counts it.
        after.retain(|message| {
            if message.to != message.from {
                return true;
            }
            if let Body::VoteReply { pre, .. } = message.body {
                own_vote = Some(OwnVote {
                    term: message.term,
                    pre,
                });
            }
            false
        });
        let id = self.next_persist;
        self.next_persist += 1;
        let last = entries
            .last()
            .map(EntryId::from)
            .or(snapshot.as_ref().map(EntryId::from));
        self.inflight_persists
            .push_back(PersistMark { id, last, own_vote });
        self.push(Output::Persist(Persist {
            id,
            hard_state,
            snapshot,
            entries,
            after,
        }));
    }

    /// Invalidates the in-flight writes of entries from `from` onwards, which are being replaced. Their completion no
    /// longer proves that the log is durable: the same entry may be appended again while the truncation is still
    /// pending (ABA).
    pub(super) fn forget_persists_from(&mut self, from: Index) {
        for mark in &mut self.inflight_persists {
            mark.last = mark.last.filter(|last| last.index < from);
        }
    }

    /// Releases a held message that has no write to wait for.
    pub(super) fn release(&mut self, message: Message) {
        if message.to != self.config.id {
            return self.push(Output::Send(message));
        }
        if let Body::VoteReply { pre, .. } = message.body
            && message.term == self.term
            && self.role == campaign_role(pre)
        {
            // There is no time argument here. The campaign that cast this vote has just set `contact` to the current
            // time.
            let now = self.contact;
            self.count_vote(now, self.config.id, true);
            self.finish();
        }
    }

    /// Emits committed, locally durable entries to be applied, at most [`MAX_UNAPPLIED`] entries ahead of the applied
    /// index.
    pub(super) fn emit_committed(&mut self) {
        // A quorum can commit an entry before it is durable here. Applying it then could leave the state machine ahead
        // of the log after a crash.
        let to = self.log.commit.min(self.log.stable);
        let to = to.min(self.log.applied + MAX_UNAPPLIED);
        while self.log.applying < to {
            let from = self.log.applying + 1;
            let entries = self.log.slice(from, to, self.config.max_apply_bytes);
            let last = entries.last().expect("in memory until applied").index;
            self.release_uncommitted(from, last);
            self.log.applying = last;
            self.push(Output::Apply(entries));
        }
    }
}
