//! Online membership changes (section 6, and chapter 4 of the dissertation). As in etcd, a change takes effect when its
//! entry is applied, and the next change cannot start before then.

use super::{Raft, Role, joining::DISMISSED};
use crate::{
    Body, Change, ChangeError, Configuration, Entry, Event, GroupChange, Index, Message, Nanos,
    NodeId, Output, Progress, Transition,
};
use bytes::Bytes;
use holdfast_planted::planted;
use std::sync::Arc;

/// Returns the index of the second-to-last membership change in the log, or 0. It must be committed, because a change
/// starts only after the previous one is applied. This keeps a restarted replica from using a configuration that is
/// known to be obsolete.
pub(super) fn committed_by_changes(entries: &[Entry]) -> Index {
    let changes = entries
        .iter()
        .filter(|e| GroupChange::is_marked(&e.payload));
    changes.rev().nth(1).map_or(0, |entry| entry.index)
}

impl Raft {
    /// Proposes a membership change on the leader. An empty `changes` leaves the joint configuration. `context` is
    /// stored in the entry for the host. Returns the entry's index; the change takes effect when that entry is applied.
    ///
    /// # Errors
    /// Returns a [`ChangeError`] and leaves the configuration unchanged if the change is rejected.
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
        // Majorities overlap only between consecutive configurations (dissertation, 4.1). With two changes in flight,
        // replicas could be two apart and elect two leaders.
        if self.pending_change > self.log.applied && !planted!("changes-overlap") {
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

    /// Persists the commit index, so that the entries applied so far are known to be committed after a restart.
    pub fn keep_commit(&mut self) {
        self.applied_change = self.applied_change.max(self.log.applying);
    }

    /// Returns the configuration as of the last applied entry.
    pub fn configuration(&self) -> &Arc<Configuration> {
        &self.configuration
    }

    /// Returns whether the candidate has been removed from the group, and notifies it if so. Such a candidate lacks
    /// committed entries and cannot win, so it is not allowed to disrupt the group.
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
        // This node's configuration may be the outdated one. A candidate that has all committed entries may have been
        // added by a change that this node has not applied.
        if is_member || commit == 0 || (last_term, last_index) >= committed {
            return false;
        }
        self.send(
            message.from,
            Body::AskResponse {
                incarnation: DISMISSED,
                has_log: true,
                is_member,
                leader: self.leader,
            },
        );
        true
    }

    /// Returns whether this replica is the only voter and `other` is not a member. `other` may belong to this replica's
    /// former group, which must not regain control of it.
    pub(super) fn is_sole_voter_without(&self, other: NodeId) -> bool {
        let group = &self.configuration;
        let is_bootstrapped = self.joining.is_none();
        is_bootstrapped && group.is_alone(self.config.id) && !group.learners.contains(&other)
    }

    /// Returns whether this replica knows that it is no longer a member of the group.
    pub fn is_outside(&self) -> bool {
        let is_member = || self.configuration.members().contains(&self.config.id);
        self.leader.is_none() && self.joining.is_none() && (self.is_dismissed || !is_member())
    }

    /// Records that this replica has been removed from the group.
    pub(super) fn handle_removal(&mut self) {
        if self.role != Role::Leader && !std::mem::replace(&mut self.is_dismissed, true) {
            self.push(Output::Event(Event::Dismissed));
        }
    }

    /// Returns whether a membership change is committed but not yet applied, in which case this node's list of voters
    /// is out of date.
    pub(super) fn has_change_to_apply(&self) -> bool {
        let mut waiting = self.log.range(self.log.applied + 1, self.log.commit);
        waiting.any(|entry| GroupChange::is_marked(&entry.payload))
    }

    /// Applies any membership change in the newly applied entries after `before`.
    pub(super) fn group_applied(&mut self, now: Nanos, before: Index) {
        let applied = self.log.applied;
        // Each entry holds the whole configuration, so only the last change matters.
        let last = self.log.range(before + 1, applied).rev().find_map(|entry| {
            if !GroupChange::is_marked(&entry.payload) {
                return None;
            }
            Some((entry.index, GroupChange::of(entry)?))
        });
        if let Some((index, change)) = last {
            self.has_changed = true;
            self.applied_change = index;
            self.switch_to(now, change.configuration);
        }
        self.auto_leave(now);
    }

    /// Proposes to leave the joint configuration, if this node leads and the transition is automatic.
    pub(crate) fn auto_leave(&mut self, now: Nanos) {
        let leaves = self.configuration.auto_leave
            && self.role == Role::Leader
            && self.log.applied >= self.pending_change;
        if leaves {
            // This fails during a leadership transfer. It is repeated by the next leader, or when the transfer times out.
            let _ = self.take_change(now, &[], Transition::Auto, Bytes::new());
        }
    }

    pub(super) fn adopt(&mut self, configuration: Configuration) {
        let (membership, _) = configuration.split();
        self.membership = membership;
        self.configuration = Arc::new(configuration);
    }

    fn switch_to(&mut self, now: Nanos, configuration: Configuration) {
        self.adopt(configuration);
        self.push(Output::Event(Event::GroupChanged));
        if self.role != Role::Leader {
            return;
        }
        let id = self.config.id;
        let configuration = self.configuration.clone();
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
                    // A new member may need a snapshot, which is sent only to active members.
                    progress.active = true;
                    self.progress.push(progress);
                }
            }
        }
        self.progress.sort_unstable_by_key(|p| p.id);
        if !configuration.is_voter(id) {
            // Notify the remaining members that the change is committed, so that they elect a new leader.
            self.broadcast_append(now);
            return self.become_follower(now, self.term, None);
        }
        // The quorum has changed, so existing acknowledgements may now be enough to commit.
        if self.advance_commit() {
            self.release_reads(now);
            self.broadcast_append(now);
        } else {
            self.send_new_entries();
        }
        // A target that is leaving the voters must not lead, and proposals are rejected while the transfer lasts.
        if let Some(to) = self.transferee()
            && !configuration.voters.contains(&to)
        {
            self.transfer = None;
        }
    }
}
