//! Changes of the group while it works (section 6, and chapter 4 of the dissertation). As in etcd, a change counts from
//! the moment at which its entry is applied, and the next one begins no earlier.

use super::{Raft, Role, joining::DISMISSED};
use crate::{
    Body, Change, ChangeError, Configuration, Entry, Event, GroupChange, Index, Message, Mutant,
    Nanos, NodeId, Output, Progress, Transition,
};
use bytes::Bytes;
use holdfast_planted::planted;
use std::sync::Arc;

/// Up to which entry a log is committed because a later change of the group is in it: that began when the one before was
/// applied. A replica that starts again must not go by a group that was left for certain.
pub(super) fn committed_by_changes(entries: &[Entry]) -> Index {
    let changes = entries
        .iter()
        .filter(|e| GroupChange::is_marked(&e.payload));
    changes.rev().nth(1).map_or(0, |entry| entry.index)
}

impl Raft {
    /// Changes the group, at the leader. No changes at all end one that is half done. `context` is the host's: it finds it
    /// in the entry. Returns the entry's index; the change counts once that is applied.
    ///
    /// # Errors
    /// [`ChangeError`]; the group stays as it is.
    pub fn change_group(
        &mut self,
        now: Nanos,
        changes: &[Change],
        transition: Transition,
        context: Bytes,
    ) -> Result<Index, ChangeError> {
        self.wake(now);
        let result = self.take_change(now, changes, transition, context);
        self.finish();
        result
    }

    fn take_change(
        &mut self,
        now: Nanos,
        changes: &[Change],
        transition: Transition,
        context: Bytes,
    ) -> Result<Index, ChangeError> {
        if self.role != Role::Leader || self.transferee().is_some() {
            return Err(ChangeError::NotLeader);
        }
        if self.pending_change > self.log.applied && !planted!(self.config.mutant, ChangesOverlap) {
            return Err(ChangeError::Pending);
        }
        let change = GroupChange {
            changes: changes.to_vec(),
            configuration: self.configuration.changed(changes, transition)?,
            context,
        };
        self.append(vec![change.encode()]);
        self.pending_change = self.log.last_index();
        self.broadcast_append(now);
        Ok(self.pending_change)
    }

    /// Makes storage keep the commit index, so that the next start knows what was applied so far.
    pub fn keep_commit(&mut self) {
        self.applied_change = self.applied_change.max(self.log.applying);
    }

    /// The group as of the last entry that was applied.
    pub fn configuration(&self) -> &Arc<Configuration> {
        &self.configuration
    }

    /// Whether a candidate was removed and does not know it: it lacks entries that are committed, so that it cannot win, and
    /// is told so instead of being given a chance to disturb the others.
    pub(super) fn dismisses(&mut self, message: &Message) -> bool {
        let Body::Vote {
            last_index,
            last_term,
            ..
        } = message.body
        else {
            return false;
        };
        let commit = self.log.commit;
        let committed = (self.log.term_at(commit).unwrap_or(0), commit);
        let is_member = self.configuration.members().contains(&message.from);
        if is_member || commit == 0 || (last_term, last_index) >= committed {
            return false;
        }
        self.send(
            message.from,
            Body::Answer {
                incarnation: DISMISSED,
                has_log: true,
                is_member,
                leader: self.leader,
            },
        );
        true
    }

    /// Whether this replica decides alone, and `other` is nobody to it: perhaps a member of a group that it has left behind,
    /// which must not win it back.
    pub(super) fn is_stranger_to(&self, other: NodeId) -> bool {
        let group = &self.configuration;
        let is_founded = self.newcomer.is_none();
        is_founded && group.is_alone(self.config.id) && !group.learners.contains(&other)
    }

    /// Whether this replica knows that it is no member of the group any more.
    pub fn is_outside(&self) -> bool {
        let is_member = self.configuration.members().contains(&self.config.id);
        self.leader.is_none() && self.newcomer.is_none() && (self.is_dismissed || !is_member)
    }

    /// The group has gone on without this replica.
    pub(super) fn be_dismissed(&mut self) {
        if self.role != Role::Leader && !std::mem::replace(&mut self.is_dismissed, true) {
            self.push(Output::Event(Event::Dismissed));
        }
    }

    /// Whether a change of the group is committed but not applied, so that this node does not know the voters yet.
    pub(super) fn has_change_to_apply(&self) -> bool {
        let mut waiting = self.log.range(self.log.applied + 1, self.log.commit);
        waiting.any(|entry| GroupChange::is_marked(&entry.payload))
    }

    /// Entries behind `before` are applied.
    pub(super) fn group_applied(&mut self, now: Nanos, before: Index) {
        let applied = self.log.applied;
        let last = self.log.range(before + 1, applied).rev().find_map(|entry| {
            let change = GroupChange::is_marked(&entry.payload).then(|| GroupChange::of(entry));
            Some((entry.index, change??))
        });
        if let Some((index, change)) = last {
            self.has_changed = true;
            self.applied_change = index;
            self.switch_to(now, change.configuration);
        }
        let leaves = self.configuration.auto_leave
            && self.role == Role::Leader
            && applied >= self.pending_change;
        if leaves {
            // While leadership is handed over nothing is proposed; whoever leads next ends the change.
            let _ = self.take_change(now, &[], Transition::Auto, Bytes::new());
        }
    }

    pub(super) fn adopt(&mut self, configuration: Configuration) {
        (self.membership, _) = configuration.split();
        self.configuration = Arc::new(configuration);
    }

    fn switch_to(&mut self, now: Nanos, configuration: Configuration) {
        self.adopt(configuration);
        self.push(Output::Event(Event::GroupChanged));
        if self.role != Role::Leader {
            return;
        }
        let (id, configuration) = (self.config.id, self.configuration.clone());
        let members = configuration.members();
        self.progress.retain(|p| members.contains(&p.id));
        for member in members {
            let is_learner = !configuration.is_voter(member);
            match self.progress.iter_mut().find(|p| p.id == member) {
                Some(progress) => progress.is_learner = is_learner,
                None => {
                    let next = self.log.last_index().max(1);
                    let mut progress = Progress::new(
                        member,
                        is_learner,
                        next,
                        self.config.max_inflight_messages,
                        self.config.max_inflight_bytes,
                    );
                    progress.active = true;
                    self.progress.push(progress);
                }
            }
        }
        self.progress.sort_unstable_by_key(|p| p.id);
        if !configuration.is_voter(id) {
            // The others learn from this that it is committed, and elect one of themselves.
            self.broadcast_append(now);
            return self.become_follower(now, self.term, None);
        }
        if self.advance_commit() {
            self.release_reads(now);
            self.broadcast_append(now);
        } else {
            self.send_what_is_new();
        }
        if let Some(to) = self.transferee()
            && !configuration.voters.contains(&to)
        {
            self.set_transfer(None);
        }
    }
}
