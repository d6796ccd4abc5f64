//! Changes of the group: what the leader does about the wishes in the state.

use super::{Output, Replica};
use crate::{GroupCommand, Mutant, Rejection, RequestId, StateMachine, Target, members::Step};
use bytes::Bytes;
use holdfast_planted::planted;
use holdfast_raft::{Change, Event, Mode, Nanos, NodeId, Role, Transition};

/// So many entries a new member may lack when it begins to vote: it has them before the next ones are committed.
const MAX_BEHIND: u64 = 256;

impl<S: StateMachine> Replica<S> {
    /// Has a replica that finds nothing on its disk ask before it takes part: see
    /// [`Raft::ask_first`](holdfast_raft::Raft::ask_first).
    pub fn ask_first(&mut self, now: Nanos) {
        self.ask_others_first(now, Vec::new(), false);
    }

    /// The same where the group may have other members by now: see
    /// [`Raft::ask_others_first`](holdfast_raft::Raft::ask_others_first).
    pub fn ask_others_first(&mut self, now: Nanos, others: Vec<NodeId>, has_begun: bool) {
        self.raft.ask_others_first(now, others, has_begun);
        self.drain_raft(now);
    }

    /// `peer` was met, and knows changes of the group.
    pub fn handle_met(&mut self, peer: NodeId) {
        self.met.insert(peer);
    }

    /// Proposes that the group become another one. The outcome is a `Result<(), GroupRefusal>` in postcard; what was
    /// accepted happens step by step afterwards.
    pub fn change_group(
        &mut self,
        now: Nanos,
        wall: u64,
        command: &GroupCommand,
    ) -> Result<RequestId, Rejection> {
        // Before it: a leader that is new may have been asked sooner than it has looked.
        self.tell_able(now);
        self.propose_change(now, wall, command)
    }

    /// Proposes [`GroupCommand::AllAble`] once all members are known to support changes of the group.
    fn tell_able(&mut self, now: Nanos) {
        let (own, term) = (self.raft.id(), self.raft.term());
        let is_leader = self.raft.role() == Role::Leader;
        if !is_leader || self.state.members().is_able() || self.told_able == term {
            return;
        }
        let is_met = |id: &NodeId| *id == own || self.met.contains(id);
        let is_guessed = planted!(self.settings.mutant, AbleUnasked);
        let all_met = self.state.group().members().iter().all(is_met) && !self.met.is_empty();
        if all_met || is_guessed {
            self.told_able = term;
            // Its time is that of the command before: no clock is needed to say so.
            let _ = self.propose_change(now, 0, &GroupCommand::AllAble);
        }
    }

    /// Notes the id of a peer's data folder. The leader proposes to keep it in the replicated state.
    pub fn handle_folder(&mut self, peer: NodeId, folder: u64) {
        self.folders.insert(peer, folder);
    }

    /// Forgets what a new leader has heard of folders in earlier terms: since then, a member can have lost its disk. The members whose
    /// ids the replicated state lacks are to be asked again.
    fn renew_folders(&mut self) {
        let (own, term) = (self.raft.id(), self.raft.term());
        if self.asked_folders == term || self.folders.is_empty() {
            return;
        }
        self.asked_folders = term;
        self.folders_until = self.raft.last_index();
        if planted!(self.settings.mutant, FoldersFromHearsay) {
            return;
        }
        self.folders.retain(|node, _| *node == own);
        let known = self.state.members().folders();
        let mut members = self.state.group().members();
        members.retain(|node| *node != own && !known.contains_key(node));
        self.unasked_folders = members;
    }

    /// Returns the members that have to be asked for the ids of their folders.
    pub fn unasked_folders(&mut self) -> Vec<NodeId> {
        std::mem::take(&mut self.unasked_folders)
    }

    /// Drops the ids of folders that the cluster has forgotten. Otherwise a later leader could propose an old one again.
    pub(super) fn forget_folders(&mut self) {
        let known = self.state.members().folders();
        for node in &self.had_folders {
            if !known.contains_key(node) {
                self.folders.remove(node);
            }
        }
        self.had_folders = known.keys().copied().collect();
    }

    /// Requests the missing folder ids of caught-up learners, at most once in an election timeout. A peer sends its id only when it
    /// connects, and the leader can have dropped it since then: on an election, a removal or an admission.
    fn request_learner_folders(&mut self, now: Nanos) {
        let is_planted = planted!(self.settings.mutant, FolderNotAsked);
        if now < self.next_folder_request || is_planted {
            return;
        }

        let is_missing = |node: &NodeId| !self.is_known(*node) && !self.folders.contains_key(node);
        let learners = self.state.group().learners.iter().copied();
        let blocked = learners.filter(|node| is_missing(node) && self.is_caught_up(*node));
        let blocked: Vec<NodeId> = blocked.collect();
        if !blocked.is_empty() {
            self.next_folder_request = now.saturating_add(self.settings.raft.election_timeout);
            self.unasked_folders.extend(blocked);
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

    /// Returns true if the replicated state has the id of a member's folder, or if ids are not used here.
    fn is_known(&self, node: NodeId) -> bool {
        self.folders.is_empty() || self.state.members().folders().contains_key(&node)
    }

    /// Proposes the folder ids that the replicated state lacks.
    fn keep_folders(&mut self, now: Nanos) {
        let members = self.state.group().members();
        let known = self.state.members().folders();
        let unknown =
            |(node, _): &(&NodeId, &u64)| members.contains(*node) && !known.contains_key(*node);
        let found = self.folders.iter().filter(unknown);
        let found: Vec<_> = found.map(|(node, folder)| (*node, *folder)).collect();
        for (node, folder) in found {
            self.tell_folder(now, node, folder);
        }
    }

    /// Proposes the id of a member's folder, at most once in an election timeout. Zero removes it.
    fn tell_folder(&mut self, now: Nanos, node: NodeId, folder: u64) {
        let patience = self.settings.raft.election_timeout;
        let is_due = |at: &Nanos| now >= at.saturating_add(patience);
        if self.told_folders.get(&(node, folder)).is_none_or(is_due) {
            self.told_folders.insert((node, folder), now);
            let _ = self.propose_change(now, 0, &GroupCommand::Know { node, folder });
            self.folders_until = self.raft.last_index();
        }
    }

    /// Returns true if a member that has lost its disk may be admitted. Until then, it proposes to remove the id of the old
    /// folder.
    pub(super) fn may_admit(&mut self, now: Nanos, node: NodeId) -> bool {
        self.folders.remove(&node);
        let is_vacant = !self.state.members().folders().contains_key(&node);
        if !is_vacant {
            self.tell_folder(now, node, 0);
        }
        // An entry that is not applied yet may have the id of the old folder, and would lock the new one out.
        let is_hasty = planted!(self.settings.mutant, FoldersFromHearsay);
        is_vacant && (self.state.applied() >= self.folders_until || is_hasty)
    }

    /// Proposes a birth mark for data that have none: the random number of this start.
    fn mark_data(&mut self, now: Nanos) {
        let members = self.state.members();
        // Groups beside the first use its mark.
        let is_known = members.birth() != 0 || members.followed() != 0;
        let is_done = is_known || self.marked == self.raft.term();
        if !is_done {
            self.marked = self.raft.term();
            let birth = self.origin.max(1);
            let _ = self.propose_change(now, 0, &GroupCommand::Mark { birth });
        }
    }

    fn propose_change(
        &mut self,
        now: Nanos,
        wall: u64,
        command: &GroupCommand,
    ) -> Result<RequestId, Rejection> {
        let payload = postcard::to_stdvec(command).expect("a command encodes");
        self.propose(now, wall, [(Target::Group, Bytes::from(payload))])
            .remove(0)
    }

    /// Takes the next step, if this replica leads and there is one.
    pub(super) fn steer(&mut self, now: Nanos) {
        if self.raft.role() != Role::Leader {
            self.removal = None;
            return;
        }
        self.renew_folders();
        let (group, own) = (self.state.group().clone(), self.raft.id());
        if !self.state.members().is_able() {
            self.tell_able(now);
            return;
        }
        self.mark_data(now);
        self.keep_folders(now);
        self.request_learner_folders(now);
        if self.state.members().has_work(&group) {
            self.raft.wake(now);
        }
        let members = self.state.members();
        let is_ready = |node| self.is_known(node) && self.is_caught_up(node);
        match members.next_step(&group, own, is_ready) {
            None => {}
            // With too few of those that stay nothing could be decided afterwards.
            Some(Step::Change(changes)) if !self.can_go_on_after(&changes) => {}
            Some(Step::Change(changes)) => {
                // Refused while another change is under way: then at the next look.
                let changed = self
                    .raft
                    .change_group(now, &changes, Transition::Auto, Bytes::new());
                if changed.is_ok() {
                    self.removal = None;
                    tracing::info!(?changes, "the group changes");
                }
            }
            Some(Step::HandOver) => {
                if let Some(successor) = self.raft.best_successor() {
                    self.raft.transfer_leader(now, successor);
                }
            }
        }
    }

    /// Whether a majority of the voters that remain after `changes` has answered since a removal was due: who died or lost its
    /// disk a moment ago still looks alive.
    fn can_go_on_after(&mut self, changes: &[Change]) -> bool {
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
        // In each term the rounds begin anew.
        let term = self.raft.term();
        let known = self.removal.filter(|(of, _)| *of == term);
        let (_, since) = known.unwrap_or((term, sent.map_or(0, |own| own.round())));
        self.removal = Some((term, since));
        let answers = |id: &&NodeId| {
            let mut progress = progress.iter();
            **id == own || progress.any(|p| p.id() == **id && p.is_active() && p.round() > since)
        };
        after.voters.iter().filter(answers).count() * 2 > after.voters.len()
    }

    /// Handles an event of the Raft core before it is passed on.
    pub(super) fn heed(&mut self, event: Event) {
        if event == Event::SnapshotWanted {
            self.want_snapshot();
        }
        self.outputs
            .push_back(Output::Event(super::Event::Raft(event)));
    }
}
