//! Logging and status reporting for a replica.

use super::Driver;
use crate::{
    Event, MemberRole, MemberStatus, Members, Standing, StateMachine, Status, StoreError,
    left_behind,
};
use holdfast_raft::{Event as RaftEvent, NodeId, Role, Waiting};
use std::{sync::atomic::Ordering, time::Duration};

/// Interval between warnings about a replica that is not participating.
const WAITING_WARN_INTERVAL: Duration = Duration::from_secs(30);
/// The number of election timeouts that a replica without data waits before it restarts.
const RESTART_DELAY_TIMEOUTS: u32 = 5;
/// An fsync slower than this stalls clients and can trigger an election.
const SLOW_SYNC: Duration = Duration::from_millis(500);
/// Minimum interval between warnings about slow fsyncs.
const SLOW_SYNC_WARN_INTERVAL: Duration = Duration::from_secs(10);

/// Returns the name under which a simulator can answer an event with a fault.
fn event_point(event: &Event) -> Option<&'static str> {
    Some(match event {
        Event::Raft(RaftEvent::Role { role, .. }) => match role {
            holdfast_raft::Role::Leader => "elected",
            holdfast_raft::Role::Candidate => "campaign",
            _ => return None,
        },
        Event::Raft(RaftEvent::Conflict { .. }) => "log-conflict",
        Event::Raft(RaftEvent::GroupChanged) => "members-changed",
        Event::Raft(RaftEvent::SnapshotNeeded { .. }) => "snapshot-needed",
        Event::SnapshotTaken { .. } => "snapshot-taken",
        Event::SnapshotInstalled { .. } => "snapshot-installed",
        _ => return None,
    })
}

impl<S: StateMachine> Driver<S> {
    pub(super) fn note(&mut self, event: Event) {
        if let Some(point) = event_point(&event) {
            self.host.event_point(point);
        }
        let name = match event {
            Event::Raft(event) => {
                self.report_raft_event(event);
                // This event also reports the loss of a leader. `log_leader_change` counts each new one once.
                if matches!(event, RaftEvent::Leader { .. }) {
                    return;
                }
                event.name()
            }
            Event::Applied { index } => {
                let members = self.replica.state().members();
                for (peer, address) in members.addresses() {
                    self.outboxes.note(peer, address);
                }
                if members.data_id() != 0 {
                    self.data_id.store(members.data_id(), Ordering::Relaxed);
                }
                if self.followed.is_none() {
                    self.port.set_directory_ids(members.directory_ids());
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
            Event::DuplicateSuppressed { index } => {
                tracing::debug!(
                    group = self.name(),
                    index,
                    "retried proposal skipped as a duplicate"
                );
                "duplicates_suppressed"
            }
        };
        *self.counters.entry(name).or_default() += 1;
    }

    /// Records a log fsync, and logs a warning if it was slow.
    pub(super) fn record_sync(&mut self, commands: u64, elapsed: Duration) {
        self.stats.syncs += 1;
        self.stats.commands += commands;
        self.stats.sync_time += elapsed;
        self.stats.slowest_sync = self.stats.slowest_sync.max(elapsed);
        self.timings.sync.observe(elapsed);
        if elapsed < SLOW_SYNC {
            return;
        }
        let now = self.host.now();
        self.stats.last_slow = Some((now, elapsed));
        if self
            .slow_sync_logged_at
            .is_none_or(|at| now.since(at) >= SLOW_SYNC_WARN_INTERVAL)
        {
            self.slow_sync_logged_at = Some(now);
            tracing::warn!(
                group = self.name(),
                took_ms = elapsed.as_millis() as u64,
                "the disk is slow: every write waits for an fsync of the log. Move the data directory to a faster or dedicated disk"
            );
        }
    }

    /// Returns the group's name for log messages, or `None` for the first group.
    pub(super) fn name(&self) -> Option<&str> {
        let name = self.directory.file_name()?.to_str();
        name.filter(|_| self.followed.is_some())
    }

    fn log_leader_change(&mut self) {
        let raft = self.replica.raft();
        let Some(leader) = raft.leader() else {
            return;
        };
        let term = raft.term();
        if self.logged_leader == Some((leader, term)) {
            return;
        }
        self.port.link().node.epochs.note_leader();
        let before = self.logged_leader.replace((leader, term));
        let before = before.map(|(leader, _)| leader);
        let group = self.name();
        if leader == self.replica.raft().id() {
            tracing::info!(group, leader, term, before, "this node is the new leader");
        } else {
            tracing::info!(group, leader, term, before, "new leader elected");
        }
        *self.counters.entry("leader_changes").or_default() += 1;
    }

    fn report_raft_event(&self, event: RaftEvent) {
        match event {
            RaftEvent::Joining { node } => tracing::info!(
                group = self.name(),
                node,
                "a member has no data; it will be admitted once a majority of the other members has all committed entries"
            ),
            RaftEvent::Forgot { node, had, has } => tracing::error!(
                group = self.name(),
                node,
                had,
                has,
                "a member has lost entries that it had acknowledged; its data directory may be an older copy"
            ),
            RaftEvent::Silent { node } => {
                let address = self.outboxes.address(node);
                tracing::warn!(
                    group = self.name(),
                    node,
                    address,
                    "a member is not responding. If its address has changed, update it with `engine cluster add NUMBER HOST:PORT`"
                );
            }
            RaftEvent::Responsive { node } => {
                tracing::info!(group = self.name(), node, "a member is responding again");
            }
            RaftEvent::LostQuorum => {
                tracing::warn!(group = self.name(), "lost quorum: stepping down as leader");
            }
            RaftEvent::Dismissed => {
                tracing::warn!("this node was removed from the cluster");
            }
            RaftEvent::GroupChanged => {
                let group = self.replica.raft().configuration();
                tracing::info!(
                    group = self.name(),
                    voters = ?group.voters,
                    learners = ?group.learners,
                    leaving = ?group.outgoing,
                    "cluster membership changed"
                );
            }
            RaftEvent::Conflict { index } => {
                tracing::debug!(
                    group = self.name(),
                    index,
                    "log truncated at a conflicting entry"
                );
            }
            RaftEvent::Commit { .. }
            | RaftEvent::LeaseRead
            | RaftEvent::QuorumRead { .. }
            | RaftEvent::ReadForwarded => tracing::trace!(?event, "raft"),
            event => tracing::debug!(group = self.name(), ?event, "raft"),
        }
    }

    /// Publishes the role status to this replica's other tasks.
    pub(super) fn publish_standing(&mut self) {
        self.log_leader_change();
        let raft = self.replica.raft();
        // A member that has a leader was rejected only because the peer is behind.
        self.is_rejected &= raft.leader().is_none();
        let index = raft.last_index();
        self.last.set((raft.term_at(index).unwrap_or(0), index));
        let standing = self.standing();
        self.standing.send_if_modified(|known| {
            let changed = *known != standing;
            *known = standing;
            changed
        });
        if self.followed.is_none() {
            self.publish_node_state();
        }
    }

    fn publish_node_state(&self) {
        let node = &self.port.link().node;
        if let Some(clock) = node.clock.get() {
            clock.record_last_command(self.replica.state().last_time());
        }
        let is_outside =
            self.is_outside() || self.waiting().is_some_and(|waiting| waiting.is_unknown);
        if *node.is_outside.borrow() != is_outside {
            node.is_outside.send_replace(is_outside);
        }
    }

    fn standing(&self) -> Standing {
        let raft = self.replica.raft();
        Standing {
            id: raft.id(),
            term: raft.term(),
            // The first entry of the leader's term follows all entries committed by earlier leaders.
            leads: raft.role() == Role::Leader
                && self.replica.state().applied_term() == raft.term(),
            leader: raft.leader(),
            accepts_changes: self.replica.state().members().is_able()
                || raft.configuration().is_alone(raft.id()),
            is_alone: raft.configuration().is_alone(raft.id()),
            data_id: self.data_id.load(Ordering::Relaxed),
        }
    }

    /// Stops a replica that was started without peers and bootstrapped a group that `peer` already belonged to. This
    /// means that the replica lost its disk, and the writes that it has accepted since must not be used.
    pub(super) fn check_duplicate_bootstrap(&self, peer: NodeId) -> Result<(), StoreError> {
        let raft = self.replica.raft();
        let state = self.replica.state();
        let has_begun = raft.configuration().is_alone(raft.id()) && raft.term() > 0;
        if !has_begun || *state.members() != Members::default() {
            return Ok(());
        }
        Err(StoreError::Rejected(format!(
            "node {peer} already belongs to this cluster, but this data directory bootstrapped it again; its data may \
             have been lost. Start with an empty data directory and the current members (--peer)"
        )))
    }

    /// Stops a replica that has just bootstrapped its own cluster while its node id belongs to another running cluster.
    /// This means that it lost its disk and was started without its peers.
    pub(super) fn check_conflicting_bootstrap(&self, peer: NodeId) -> Result<(), StoreError> {
        let raft = self.replica.raft();
        let is_sole_voter = raft.configuration().is_alone(raft.id());
        if !self.is_new || !is_sole_voter || self.host.now() >= self.settled_at {
            return Ok(());
        }
        Err(StoreError::Rejected(format!(
            "node {peer} belongs to a running cluster that includes this node, but this data directory has just \
             bootstrapped a different cluster; the disk may have been lost. Start with an empty data directory and the \
             current members (--peer)"
        )))
    }

    /// Stops a recently started replica because `peer` has a newer recovery id. A replica that has been running for a
    /// while continues, since it may belong to a healthy majority.
    pub(super) fn check_superseded_by_recovery(&self, peer: NodeId) -> Result<(), StoreError> {
        if self.host.now() >= self.settled_at {
            return Ok(());
        }
        if self.replica.raft().last_index() == 0 {
            return self.restart_to_join(&format!(
                "node {peer} was recovered with `engine cluster recover`"
            ));
        }
        Err(StoreError::Rejected(left_behind(&[peer])))
    }

    /// Restarts a replica without data because `peer` is running in this cluster with different initial members than
    /// configured. The replica keeps waiting instead if members of its own group have data.
    pub(super) fn restart_to_join_peer(&self, peer: NodeId) -> Result<(), StoreError> {
        let raft = self.replica.raft();
        let has_group = raft.waiting().is_none_or(|waiting| waiting.has_log);
        // If addresses are misconfigured, a restart does not help, so avoid a tight restart loop.
        let timeout = Duration::from_nanos(self.replica.settings().raft.election_timeout);
        let is_early = self.host.now()
            < self
                .started_at
                .saturating_add(timeout * RESTART_DELAY_TIMEOUTS);
        if raft.last_index() > 0 || has_group || is_early {
            return Ok(());
        }
        self.restart_to_join(&format!("node {peer} is already running in this cluster"))
    }

    /// Stops this replica, which has no data, so that it restarts and joins the others.
    fn restart_to_join(&self, reason: &str) -> Result<(), StoreError> {
        self.starts_again.store(true, Ordering::Relaxed);
        Err(StoreError::Inconsistent(format!(
            "this node has no data, and {reason}; a restart lets it join"
        )))
    }

    /// Returns why this replica is not yet participating, or `None` if it is.
    fn waiting(&self) -> Option<Waiting> {
        let mut waiting = self.replica.raft().waiting()?;
        waiting.is_unknown |= self.is_rejected;
        Some(waiting)
    }

    /// Returns whether this replica knows that it is no longer a member of the cluster.
    pub(super) fn is_outside(&self) -> bool {
        let raft = self.replica.raft();
        let is_rejected = self.is_rejected && raft.leader().is_none() && raft.waiting().is_none();
        is_rejected || raft.is_outside()
    }

    /// Periodically logs why this replica is not participating or has no leader.
    pub(super) fn warn_if_waiting(&mut self) {
        let waiting = self.waiting();
        let has_leader = self.replica.raft().leader().is_some();
        if waiting.is_none() && has_leader {
            self.next_waiting_warning = None;
            return;
        }
        let now = self.host.now();
        // Delay the first warning, because the condition is usually brief.
        let timeout = Duration::from_nanos(10 * self.replica.settings().raft.election_timeout);
        let due = *self
            .next_waiting_warning
            .get_or_insert(now.saturating_add(timeout));
        if now < due {
            return;
        }
        self.next_waiting_warning = Some(now.saturating_add(WAITING_WARN_INTERVAL));
        if self.is_outside() {
            tracing::warn!(
                "this node was removed from the cluster and can be shut down permanently, unless an alarm says that it still holds writes"
            );
            return;
        }
        let Some(waiting) = waiting else {
            let lost = self.members_without_address();
            if let Some(group) = self.name() {
                tracing::warn!(
                    group,
                    "no leader for this service's group: no quorum is reachable. Check with `engine status` on each \
                     member that it is running with the service enabled"
                );
            } else if lost.is_empty() && self.replica.raft().last_index() == 0 {
                tracing::warn!(
                    peers = %self.peers(),
                    "this new cluster has no leader: no quorum is reachable. Check that the members are running and \
                     that each --peer is the address on which that node listens for peers"
                );
            } else if lost.is_empty() {
                tracing::warn!(
                    "no leader: no quorum is reachable. If this node's address has changed, update it with `engine \
                     cluster add`. If the other members are permanently lost, `engine cluster recover` continues with \
                     one node"
                );
            } else {
                tracing::warn!(
                    members = ?lost,
                    "the addresses of these members are unknown: start this node with --peer NUMBER=HOST:PORT for each"
                );
            }
            return;
        };
        let silent = &waiting.silent;
        let leader = waiting.leader.filter(|id| *id != self.replica.raft().id());
        if let Some(leader) = leader.filter(|id| self.outboxes.address(*id).is_none()) {
            tracing::warn!(
                leader,
                "this node has no data, and the leader's address is unknown: start it with the current members (--peer)"
            );
        } else if waiting.is_unknown {
            tracing::warn!(
                "this node has no data and is not a member of the cluster: add it with `engine cluster add`"
            );
        } else if waiting.has_log {
            tracing::warn!(
                ?silent,
                "this node has no data; it does not vote until the leader admits it, which requires a majority of the other members"
            );
        } else {
            tracing::warn!(
                ?silent,
                peers = %self.peers(),
                "this node has no data; a new cluster bootstraps once all its members have responded"
            );
        }
    }

    fn others(&self) -> impl Iterator<Item = NodeId> {
        let raft = self.replica.raft();
        let own = raft.id();
        let members = raft.configuration().members();
        members.into_iter().filter(move |member| *member != own)
    }

    /// Returns the other members and their addresses in the format of `--peer`.
    fn peers(&self) -> String {
        let placed = self
            .others()
            .filter_map(|id| Some(format!("{id}={}", self.outboxes.address(id)?)));
        placed.collect::<Vec<_>>().join(" ")
    }

    /// Returns the members whose addresses are unknown.
    fn members_without_address(&self) -> Vec<NodeId> {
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
            is_changing: self.replica.state().is_changing(raft.configuration()),
            waiting: self.waiting(),
            is_outside: self.is_outside(),
            is_resting: raft.is_resting(),
            timings: self.timings.clone(),
        }
    }

    fn members(&self) -> Vec<MemberStatus> {
        let raft = self.replica.raft();
        let group = raft.configuration();
        let desired = self.replica.state().members();
        let mut ids = group.members();
        ids.extend(desired.addresses().map(|(node, _)| node));
        ids.sort_unstable();
        ids.dedup();
        let member = |id| {
            let address = if id == raft.id() {
                Some(self.own_address.clone())
            } else {
                self.outboxes.present_address(id)
            };
            let progress = raft.progress().iter().find(|p| p.id() == id);
            let progress = progress.filter(|_| id != raft.id());
            MemberStatus {
                id,
                address: address.unwrap_or_default(),
                role: if group.voters.contains(&id) && !desired.is_leaving(id) {
                    MemberRole::Voter
                } else if group.is_voter(id) {
                    MemberRole::Leaving
                } else if group.learners.contains(&id) {
                    MemberRole::Learner
                } else {
                    MemberRole::Coming
                },
                matched: progress.map(|p| p.matched()),
                is_responsive: progress.map(|p| !p.is_silent()),
            }
        };
        ids.into_iter().map(member).collect()
    }
}
