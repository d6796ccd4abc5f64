//! Reports the state of a replica: in the program's log and as its status.

use super::Driver;
use crate::{
    Event, MemberRole, MemberStatus, Members, Standing, StateMachine, Status, StoreError,
    left_behind,
};
use holdfast_raft::{Event as RaftEvent, NodeId, Role, Waiting};
use std::{sync::atomic::Ordering, time::Duration};

/// A replica that takes no part is told about this often.
const TELL_WAITING: Duration = Duration::from_secs(30);
/// The number of election timeouts that a replica without data runs before it starts again.
const RESTING: u32 = 5;
/// A sync that takes so long holds up clients, and can cost a leader its office.
const SLOW_SYNC: Duration = Duration::from_millis(500);
/// Slow syncs are told this often at most.
const TELL_SLOW: Duration = Duration::from_secs(10);

impl<S: StateMachine> Driver<S> {
    pub(super) fn note(&mut self, event: Event) {
        let name = match event {
            Event::Raft(event) => {
                self.note_raft(event);
                event.name()
            }
            Event::Applied { index } => {
                let members = self.replica.state().members();
                for (peer, address) in members.addresses() {
                    self.outboxes.note(peer, address);
                }
                if members.birth() != 0 {
                    self.birth.store(members.birth(), Ordering::Relaxed);
                }
                if self.followed.is_none() {
                    self.port.set_folders(members.folders());
                    self.publish_cluster();
                }
                self.applied.send_replace(index);
                return;
            }
            Event::SnapshotTaken { index } => {
                tracing::info!(group = self.name(), index, "snapshot taken");
                "snapshots_taken"
            }
            Event::SnapshotInstalled { index } => {
                tracing::info!(group = self.name(), index, "snapshot installed");
                "snapshots_installed"
            }
            Event::SnapshotResumed { .. } => "snapshots_resumed",
            Event::DuplicateSuppressed { .. } => "duplicates_suppressed",
        };
        *self.counters.entry(name).or_default() += 1;
    }

    /// Counts a sync of the log, and warns if it was slow.
    pub(super) fn note_sync(&mut self, commands: u64, took: Duration) {
        self.stats.syncs += 1;
        self.stats.commands += commands;
        self.stats.sync_time += took;
        self.stats.slowest_sync = self.stats.slowest_sync.max(took);
        self.timings.sync.observe(took);
        if took < SLOW_SYNC {
            return;
        }
        let now = self.host.now();
        self.stats.last_slow = Some((now, took));
        if self
            .told_slow_at
            .is_none_or(|at| now.since(at) >= TELL_SLOW)
        {
            self.told_slow_at = Some(now);
            tracing::warn!(
                group = self.name(),
                took_ms = took.as_millis() as u64,
                "the disk is slow: every write waits for a sync of the log. Give the data folder a faster disk, or one of its own"
            );
        }
    }

    /// The group's name in the program's log.
    pub(super) fn name(&self) -> Option<&str> {
        let name = self.directory.file_name()?.to_str();
        name.filter(|_| self.followed.is_some())
    }

    fn tell_leader(&mut self) {
        let raft = self.replica.raft();
        let Some(leader) = raft.leader() else {
            return;
        };
        let term = raft.term();
        if self.told_leader == Some((leader, term)) {
            return;
        }
        let before = self.told_leader.replace((leader, term));
        let before = before.map(|(leader, _)| leader);
        let group = self.name();
        match leader == self.replica.raft().id() {
            true => tracing::info!(group, leader, term, before, "this node is the new leader"),
            false => tracing::info!(group, leader, term, before, "a new leader"),
        }
        *self.counters.entry("leader_changes").or_default() += 1;
    }

    fn note_raft(&self, event: RaftEvent) {
        match event {
            RaftEvent::Newcomer { node } => tracing::info!(
                group = self.name(),
                node,
                "a member has no data: it is admitted as soon as a majority of the others has everything"
            ),
            RaftEvent::Forgot { node, had, has } => tracing::error!(
                group = self.name(),
                node,
                had,
                has,
                "a member has lost entries that it had acknowledged: is its data folder an older copy?"
            ),
            RaftEvent::Silent { node } => {
                let address = self.outboxes.address(node);
                tracing::warn!(
                    group = self.name(),
                    node,
                    address,
                    "a member does not answer. If it has moved, `engine cluster add NUMBER HOST:PORT` says where it is"
                );
            }
            RaftEvent::Answers { node } => {
                tracing::info!(group = self.name(), node, "a member answers again");
            }
            RaftEvent::LostQuorum => {
                tracing::warn!(
                    group = self.name(),
                    "fewer than a majority of the members answer: this node leads no more"
                );
            }
            RaftEvent::Dismissed => {
                tracing::warn!(
                    "this node was removed from the cluster, which has gone on without it"
                );
            }
            RaftEvent::GroupChanged => {
                let group = self.replica.raft().configuration();
                tracing::info!(
                    group = self.name(),
                    voters = ?group.voters,
                    learners = ?group.learners,
                    leaving = ?group.outgoing,
                    "the members of the cluster changed"
                );
            }
            event => tracing::debug!(?event, "raft"),
        }
    }

    /// Tells the other tasks of this replica how it stands.
    pub(super) fn publish_standing(&mut self) {
        self.tell_leader();
        let raft = self.replica.raft();
        let index = raft.last_index();
        self.last.set((raft.term_at(index).unwrap_or(0), index));
        let standing = self.standing();
        self.standing.send_if_modified(|known| {
            let is_news = *known != standing;
            *known = standing;
            is_news
        });
    }

    fn standing(&self) -> Standing {
        let raft = self.replica.raft();
        Standing {
            id: raft.id(),
            term: raft.term(),
            // The first entry of its own term is behind all that others had committed.
            leads: raft.role() == Role::Leader
                && self.replica.state().applied_term() == raft.term(),
            leader: raft.leader(),
            is_upgraded: self.replica.state().members().is_able()
                || raft.configuration().is_alone(raft.id()),
            is_alone: raft.configuration().is_alone(raft.id()),
            birth: self.birth.load(Ordering::Relaxed),
        }
    }

    /// A replica that was told no peers begins a group of its own. If others have belonged to that group already, this is
    /// not the beginning: its disk was lost, and what it took since then it must not go on with.
    pub(super) fn refuse_second_beginning(&self, peer: NodeId) -> Result<(), StoreError> {
        let (raft, state) = (self.replica.raft(), self.replica.state());
        let has_begun = raft.configuration().is_alone(raft.id()) && raft.term() > 0;
        if !has_begun || *state.members() != Members::default() {
            return Ok(());
        }
        Err(StoreError::Refused(format!(
            "node {peer} belongs to this cluster already, and this folder begins it anew: was its data lost? Start with an \
             empty data folder and the present members (--peer)"
        )))
    }

    /// Stops a replica that has just begun a cluster of its own, and whose number belongs to a member of another cluster that
    /// works: its disk was lost, and it was started without its peers.
    pub(super) fn refuse_other_beginning(&self, peer: NodeId) -> Result<(), StoreError> {
        let raft = self.replica.raft();
        let is_alone = raft.configuration().is_alone(raft.id());
        if !self.is_new || !is_alone || self.host.now() >= self.settled_at {
            return Ok(());
        }
        Err(StoreError::Refused(format!(
            "node {peer} works in a cluster that has this node as a member, and this folder began another cluster a moment ago: was \
             its disk lost? Start with an empty data folder and the present members (--peer)"
        )))
    }

    /// Stops a replica that has just started, because `peer` has a newer recovery. A replica that has run for a while
    /// goes on, since it may belong to a healthy majority.
    pub(super) fn refuse_what_was_given_up(&self, peer: NodeId) -> Result<(), StoreError> {
        if self.host.now() >= self.settled_at {
            return Ok(());
        }
        if self.replica.raft().last_index() == 0 {
            return self.start_again(&format!(
                "node {peer} went on after `engine cluster recover`"
            ));
        }
        Err(StoreError::Refused(left_behind(&[peer])))
    }

    /// Has a replica without data start again, because `peer` works in this cluster, which other nodes founded than it was
    /// told. It goes on waiting if members of its own group have data.
    pub(super) fn join_elsewhere(&self, peer: NodeId) -> Result<(), StoreError> {
        let raft = self.replica.raft();
        let has_group = raft.waiting().is_none_or(|waiting| waiting.has_log);
        // Where addresses are mixed up, a new start changes nothing, and must not follow at once.
        let patience = Duration::from_nanos(self.replica.settings().raft.election_timeout);
        let is_early = self.host.now() < self.started_at.saturating_add(patience * RESTING);
        if raft.last_index() > 0 || has_group || is_early {
            return Ok(());
        }
        self.start_again(&format!("node {peer} works in this cluster already"))
    }

    /// Stops this replica, which has no data, so that it starts again and joins others.
    fn start_again(&self, why: &str) -> Result<(), StoreError> {
        self.starts_again.store(true, Ordering::Relaxed);
        Err(StoreError::Inconsistent(format!(
            "this node has no data, and {why}: a new start lets it join"
        )))
    }

    /// Why this replica does not take part yet; `None`: it does.
    fn waiting(&self) -> Option<Waiting> {
        let mut waiting = self.replica.raft().waiting()?;
        waiting.is_stranger |= self.is_refused;
        Some(waiting)
    }

    /// Whether this replica knows that it is no member of the cluster any more.
    pub(super) fn is_outside(&self) -> bool {
        let raft = self.replica.raft();
        let is_told = self.is_refused && raft.leader().is_none() && raft.waiting().is_none();
        is_told || raft.is_outside()
    }

    /// Says now and then why this replica takes no part, if it takes none.
    pub(super) fn tell_waiting(&mut self) {
        let waiting = self.waiting();
        let has_leader = self.replica.raft().leader().is_some();
        if waiting.is_none() && has_leader {
            self.tell_waiting_at = None;
            return;
        }
        let now = self.host.now();
        // Mostly it is over before anybody could read it.
        let patience = Duration::from_nanos(10 * self.replica.settings().raft.election_timeout);
        let due = *self
            .tell_waiting_at
            .get_or_insert(now.saturating_add(patience));
        if now < due {
            return;
        }
        self.tell_waiting_at = Some(now.saturating_add(TELL_WAITING));
        if self.is_outside() {
            tracing::warn!("this node was removed from the cluster: it can be stopped for good");
            return;
        }
        let Some(waiting) = waiting else {
            let lost = self.unplaced();
            if let Some(group) = self.name() {
                tracing::warn!(
                    group,
                    "nobody leads this service's group: fewer than a majority of the members answer for it. Are they running, \
                     with the service switched on? `engine status` at each tells"
                );
            } else if lost.is_empty() && self.replica.raft().last_index() == 0 {
                tracing::warn!(
                    peers = %self.peers(),
                    "this new cluster has no leader: fewer than a majority of the members answer. Are they running, and is \
                     each --peer the address at which that node listens for its peers?"
                );
            } else if lost.is_empty() {
                tracing::warn!(
                    "nobody leads: fewer than a majority of the members answer. Where this node has a new address, `engine \
                     cluster add` tells the others. When they are lost for good, `engine cluster recover` goes on with one \
                     node"
                );
            } else {
                tracing::warn!(
                    members = ?lost,
                    "this node does not know where these members are: start it with --peer NUMBER=HOST:PORT for each"
                );
            }
            return;
        };
        let silent = &waiting.silent;
        let leader = waiting.leader.filter(|id| *id != self.replica.raft().id());
        if let Some(leader) = leader.filter(|id| self.outboxes.address(*id).is_none()) {
            tracing::warn!(
                leader,
                "this node has no data, and does not know where the leader is: start it with the present members (--peer)"
            );
        } else if waiting.is_stranger {
            tracing::warn!(
                "this node has no data, and the cluster does not count it among its members: `engine cluster add` does"
            );
        } else if waiting.has_log {
            tracing::warn!(
                ?silent,
                "this node has no data; until the leader admits it, which takes a majority of the others, it votes for \
                 nothing"
            );
        } else {
            tracing::warn!(
                ?silent,
                peers = %self.peers(),
                "this node has no data; a new cluster begins when all its members have answered once"
            );
        }
    }

    fn others(&self) -> impl Iterator<Item = NodeId> {
        let raft = self.replica.raft();
        let (own, members) = (raft.id(), raft.configuration().members());
        members.into_iter().filter(move |member| *member != own)
    }

    /// The other members and their addresses, as in `--peer`.
    fn peers(&self) -> String {
        let placed = self
            .others()
            .filter_map(|id| Some(format!("{id}={}", self.outboxes.address(id)?)));
        placed.collect::<Vec<_>>().join(" ")
    }

    /// The members whose addresses are not known.
    fn unplaced(&self) -> Vec<NodeId> {
        let is_lost = |member: &NodeId| self.outboxes.address(*member).is_none();
        self.others().filter(is_lost).collect()
    }

    pub(super) fn status(&self) -> Status {
        let raft = self.replica.raft();
        Status {
            id: raft.id(),
            role: raft.role(),
            term: raft.term(),
            leader: raft.leader(),
            commit: raft.commit(),
            applied: self.replica.state().applied(),
            first_index: raft.first_index(),
            last_index: raft.last_index(),
            snapshot_index: self.replica.snapshot().map_or(0, |s| s.meta.index),
            pending: self.replica.pending(),
            sessions: self.replica.state().sessions(),
            digest: None,
            storage: self.stats,
            counters: self.counters.clone(),
            members: self.members(),
            is_changing: self
                .replica
                .state()
                .members()
                .has_work(raft.configuration()),
            waiting: self.waiting(),
            is_outside: self.is_outside(),
            is_resting: raft.is_resting(),
            timings: self.timings.clone(),
        }
    }

    fn members(&self) -> Vec<MemberStatus> {
        let raft = self.replica.raft();
        let group = raft.configuration();
        let wanted = self.replica.state().members();
        let mut ids = group.members();
        ids.extend(wanted.addresses().map(|(node, _)| node));
        ids.sort_unstable();
        ids.dedup();
        let member = |id| {
            let address = match id == raft.id() {
                true => Some(self.own_address.clone()),
                false => self.outboxes.present_address(id),
            };
            let progress = raft.progress().iter().find(|p| p.id() == id);
            let progress = progress.filter(|_| id != raft.id());
            MemberStatus {
                id,
                address: address.unwrap_or_default(),
                role: match () {
                    () if group.voters.contains(&id) && !wanted.is_leaving(id) => MemberRole::Voter,
                    () if group.is_voter(id) => MemberRole::Leaving,
                    () if group.learners.contains(&id) => MemberRole::Learner,
                    () => MemberRole::Coming,
                },
                matched: progress.map(|p| p.matched()),
                answers: progress.map(|p| !p.is_silent()),
            }
        };
        ids.into_iter().map(member).collect()
    }
}
