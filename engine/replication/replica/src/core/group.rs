//! Membership changes: the leader moves the group towards the desired membership in the replicated state.

use super::{Output, Replica};
use crate::{
    GroupCommand, Rejection, RequestId, State, StateMachine, Target, membership::Step,
    state::control::Control,
};
use bytes::Bytes;
use holdfast_planted::planted;
use holdfast_raft::{Change, Entry, Event, Index, Mode, Nanos, NodeId, Role, Transition};

/// Maximum number of entries that a learner may lag when it is promoted to voter. It catches up on these before the
/// next entries are committed.
const MAX_BEHIND: u64 = 256;

impl<S: StateMachine> Replica<S> {
    /// Makes a replica with an empty disk query the others before it participates. See
    /// [`Raft::ask_first`](holdfast_raft::Raft::ask_first).
    pub fn ask_first(&mut self, now: Nanos) {
        self.ask_others_first(now, Vec::new(), false);
    }

    /// Like `ask_first`, for groups whose membership may have changed. See
    /// [`Raft::ask_others_first`](holdfast_raft::Raft::ask_others_first).
    pub fn ask_others_first(&mut self, now: Nanos, others: Vec<NodeId>, has_begun: bool) {
        self.raft.ask_others_first(now, others, has_begun);
        self.drain_raft(now);
    }

    /// See [`Raft::note_cluster_members`](holdfast_raft::Raft::note_cluster_members).
    pub(crate) fn note_cluster_members(&mut self, members: impl IntoIterator<Item = NodeId>) {
        self.raft.note_cluster_members(members);
    }

    /// Queues an applied entry for the driver, if it is a control entry.
    pub(super) fn queue_control(&mut self, entry: &Entry) {
        if let Some(control) = Control::of(entry) {
            self.controls
                .push_back((entry.index, control, self.state.clone()));
        }
    }

    /// Returns the next applied control entry, if its index is below `before`.
    pub(crate) fn poll_control(&mut self, before: Index) -> Option<(Index, Control, State<S>)> {
        self.controls.pop_front_if(|(index, ..)| *index < before)
    }

    /// Records that `peer` has accepted a connection.
    pub fn handle_met(&mut self, peer: NodeId) {
        self.capable_peers.insert(peer);
    }

    /// Proposes a membership change. The result is a postcard-encoded `Result<(), MembershipError>`. An accepted change is
    /// then performed in steps.
    pub fn change_group(
        &mut self,
        now: Nanos,
        wall: u64,
        command: &GroupCommand,
    ) -> Result<RequestId, Rejection> {
        // Do this first, because a new leader may receive the request before its first periodic check.
        self.propose_all_able(now);
        self.propose_change(now, wall, command)
    }

    /// Proposes [`GroupCommand::AllAble`] once every member has accepted a connection.
    fn propose_all_able(&mut self, now: Nanos) {
        let own = self.raft.id();
        let term = self.raft.term();
        let is_leader = self.raft.role() == Role::Leader;
        if !is_leader || self.state.members().is_able() || self.all_able_term == term {
            return;
        }
        let is_capable = |id: &NodeId| *id == own || self.capable_peers.contains(id);
        let all_met =
            self.state.group().members().iter().all(is_capable) && !self.capable_peers.is_empty();
        if all_met {
            self.all_able_term = term;
            // A timestamp of zero keeps the previous command's time, so no clock is needed.
            let _ = self.propose_change(now, 0, &GroupCommand::AllAble);
        }
    }

    /// Records a peer's data directory id. The leader proposes to store it in the replicated state.
    pub fn handle_directory_id(&mut self, peer: NodeId, directory: u64) {
        self.directory_ids.insert(peer, directory);
    }

    /// Discards the directory ids that a new leader learned in earlier terms, because a member may have lost its disk
    /// since. Members whose ids are not in the replicated state must be queried again.
    fn renew_directory_ids(&mut self) {
        let own = self.raft.id();
        let term = self.raft.term();
        if self.directory_ids_term == term || self.directory_ids.is_empty() {
            return;
        }
        self.directory_ids_term = term;
        self.directory_ids_until = self.raft.last_index();
        if planted!("folders-from-hearsay") {
            return;
        }
        self.directory_ids.retain(|node, _| *node == own);
        let known = self.state.members().directory_ids();
        let mut members = self.state.group().members();
        members.retain(|node| *node != own && !known.contains_key(node));
        self.unasked_directories = members;
    }

    /// Returns the members whose data directory ids must be requested.
    pub fn directory_ids_to_request(&mut self) -> Vec<NodeId> {
        std::mem::take(&mut self.unasked_directories)
    }

    /// Drops directory ids that were removed from the replicated state. Otherwise a later leader could propose an old
    /// id again.
    pub(super) fn forget_directory_ids(&mut self) {
        let known = self.state.members().directory_ids();
        for node in &self.had_directory_ids {
            if !known.contains_key(node) {
                self.directory_ids.remove(node);
            }
        }
        self.had_directory_ids = known.keys().copied().collect();
    }

    /// Requests the missing directory ids of caught-up learners, at most once per election timeout. A peer sends its id
    /// only when it connects, and the leader may have dropped it since, after an election, a removal or an admission.
    fn request_learner_directory_ids(&mut self, now: Nanos) {
        if now < self.next_directory_id_request || planted!("folder-not-asked") {
            return;
        }

        let is_missing =
            |node: &NodeId| !self.is_known(*node) && !self.directory_ids.contains_key(node);
        let learners = self.state.group().learners.iter().copied();
        let blocked = learners.filter(|node| is_missing(node) && self.is_caught_up(*node));
        let blocked: Vec<NodeId> = blocked.collect();
        if !blocked.is_empty() {
            self.next_directory_id_request =
                now.saturating_add(self.settings.raft.election_timeout);
            self.unasked_directories.extend(blocked);
        }
    }

    /// Returns true if a member replicates the log closely enough to become a voter.
    fn is_caught_up(&self, node: NodeId) -> bool {
        let mut progress = self.raft.progress().iter().filter(|p| p.id() == node);
        progress.any(|p| {
            let behind = self.raft.commit().saturating_sub(p.matched());
            p.is_active() && p.mode() == Mode::Replicate && behind <= MAX_BEHIND
        })
    }

    /// Returns true if the replicated state has a member's directory id, or if directory ids are not in use.
    fn is_known(&self, node: NodeId) -> bool {
        self.directory_ids.is_empty() || self.state.members().directory_ids().contains_key(&node)
    }

    /// Proposes the directory ids that are missing from the replicated state.
    fn propose_missing_directory_ids(&mut self, now: Nanos) {
        let members = self.state.group().members();
        let known = self.state.members().directory_ids();
        let unknown =
            |(node, _): &(&NodeId, &u64)| members.contains(*node) && !known.contains_key(*node);
        let missing = self.directory_ids.iter().filter(unknown);
        let missing: Vec<_> = missing
            .map(|(node, directory)| (*node, *directory))
            .collect();
        for (node, directory) in missing {
            self.propose_directory_id(now, node, directory);
        }
    }

    /// Proposes a member's directory id, at most once per election timeout. Zero removes the id.
    fn propose_directory_id(&mut self, now: Nanos, node: NodeId, directory: u64) {
        let timeout = self.settings.raft.election_timeout;
        let is_due = |at: &Nanos| now >= at.saturating_add(timeout);
        if self
            .directory_ids_proposed_at
            .get(&(node, directory))
            .is_none_or(is_due)
        {
            self.directory_ids_proposed_at
                .insert((node, directory), now);
            let _ = self.propose_change(
                now,
                0,
                &GroupCommand::Know {
                    node,
                    directory_id: directory,
                },
            );
            self.directory_ids_until = self.raft.last_index();
        }
    }

    /// Returns true if a member that has lost its disk may be admitted. Until then, proposes to remove its old
    /// directory id.
    pub(super) fn may_admit(&mut self, now: Nanos, node: NodeId) -> bool {
        self.directory_ids.remove(&node);
        let is_vacant = !self.state.members().directory_ids().contains_key(&node);
        if !is_vacant {
            self.propose_directory_id(now, node, 0);
        }
        // An unapplied entry may contain the old directory id, which would lock out the new directory.
        let trusts_unverified_ids = planted!("folders-from-hearsay");
        is_vacant && (self.state.applied() >= self.directory_ids_until || trusts_unverified_ids)
    }

    /// Proposes a data id if the data has none yet, using this incarnation's random id.
    fn mark_data(&mut self, now: Nanos) {
        let members = self.state.members();
        // Additional groups use the first group's data id.
        let is_known = members.data_id() != 0 || members.followed() != 0;
        let is_done = is_known || self.marked == self.raft.term();
        if !is_done {
            self.marked = self.raft.term();
            let data_id = self.origin.max(1);
            let _ = self.propose_change(now, 0, &GroupCommand::Mark { data_id });
        }
    }

    fn propose_change(
        &mut self,
        now: Nanos,
        wall: u64,
        command: &GroupCommand,
    ) -> Result<RequestId, Rejection> {
        let payload = postcard::to_vec(command).expect("a command encodes");
        self.propose(now, wall, [(Target::Group, Bytes::from(payload))])
            .remove(0)
    }

    /// Performs the next step of a membership change, if there is one and this replica is the leader.
    pub(super) fn advance_membership_change(&mut self, now: Nanos) {
        if self.raft.role() != Role::Leader {
            self.removal = None;
            return;
        }
        self.renew_directory_ids();
        let group = self.state.group().clone();
        let own = self.raft.id();
        if !self.state.members().is_able() {
            self.propose_all_able(now);
            // A single member needs a data id only for its additional groups.
            if group.is_alone(own) && !self.state.members().groups().is_empty() {
                self.mark_data(now);
            }
            return;
        }
        self.mark_data(now);
        self.propose_missing_directory_ids(now);
        self.request_learner_directory_ids(now);
        if self.state.is_changing(&group) {
            self.raft.wake(now);
        }
        let members = self.state.members();
        // A voter counts towards the quorum at once, so promoting a learner that lags could stall commits.
        let is_ready = |node| {
            self.state.machine().may_promote(node) && self.is_known(node) && self.is_caught_up(node)
        };
        match members.next_step(&group, own, is_ready) {
            None => {}
            // Wait if too few of the remaining voters are responsive to form a quorum after the change.
            Some(Step::Change(changes)) if !self.has_quorum_after(&changes) => {}
            Some(Step::Change(changes)) => {
                // This fails while another change is in progress, and is retried at the next check.
                let changed = self
                    .raft
                    .change_group(now, &changes, Transition::Auto, Bytes::new());
                if changed.is_ok() {
                    self.removal = None;
                    tracing::info!(?changes, "membership change proposed");
                }
            }
            Some(Step::HandOver) => {
                if let Some(successor) = self.raft.best_successor() {
                    self.raft.transfer_leader(now, successor);
                }
            }
        }
    }

    /// Returns whether a majority of the voters remaining after `changes` has responded since the removal became due.
    /// Older responses do not count, because a node that has just crashed or lost its disk still appears active.
    fn has_quorum_after(&mut self, changes: &[Change]) -> bool {
        let is_removal = |change: &Change| matches!(change, Change::Remove(_));
        if !changes.iter().any(is_removal) {
            return true;
        }
        let group = self.raft.configuration();
        let Ok(after) = group.changed(changes, Transition::Auto) else {
            return false;
        };
        let own = self.raft.id();
        let progress = self.raft.progress();
        let sent = progress.iter().find(|p| p.id() == own);
        // Heartbeat rounds restart in each term.
        let term = self.raft.term();
        let known = self.removal.filter(|(of, _)| *of == term);
        let (_, since) = known.unwrap_or((term, sent.map_or(0, |own| own.round())));
        self.removal = Some((term, since));
        let is_responsive = |id: &&NodeId| {
            let mut progress = progress.iter();
            **id == own || progress.any(|p| p.id() == **id && p.is_active() && p.round() > since)
        };
        after.voters.iter().filter(is_responsive).count() * 2 > after.voters.len()
    }

    /// Handles an event from the Raft core and forwards it to the host.
    pub(super) fn handle_raft_event(&mut self, event: Event) {
        if event == Event::SnapshotRequested {
            self.want_snapshot();
        }
        self.outputs
            .push_back(Output::Event(super::Event::Raft(event)));
    }
}
