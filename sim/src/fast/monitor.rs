//! Passes the inputs and outputs of one replica to the models that predict its steps.

use super::{
    leader::LeaderModel,
    protocol::{ProtocolMonitor, ignores},
    replication::ReplicationMonitor,
    snapshots::SnapshotModel,
};
use crate::check::Violation;
use holdfast_raft::{Body, Config, Event, Index, Nanos, NodeId, Raft, Role};
use holdfast_replica::{Message, Settings, StoreCommand, StoreDone};
use std::borrow::Cow;

type Checked = Result<(), Violation>;

/// Observes one process. All times are readings of its monotonic clock.
#[derive(Clone, Debug)]
pub(super) struct Monitor {
    config: Config,
    nodes: u32,
    protocol: ProtocolMonitor,
    replication: ReplicationMonitor,
    snapshots: SnapshotModel,
    leader: Option<LeaderModel>,
}

impl Monitor {
    pub fn new(settings: &Settings, nodes: u32, now: Nanos) -> Monitor {
        Monitor {
            config: settings.raft.clone(),
            nodes,
            protocol: ProtocolMonitor::new(settings.raft.clone(), nodes, now),
            replication: ReplicationMonitor::new(nodes),
            snapshots: SnapshotModel::new(settings.snapshot_window),
            leader: None,
        }
    }

    /// Returns the model of the replica, if it was the leader after its last step.
    pub fn leader(&self) -> Option<&LeaderModel> {
        self.leader.as_ref()
    }

    /// Starts or ends the leader's model. A step has already changed the role when its first output is handled.
    fn follow_role(&mut self, raft: &Raft) -> Option<&mut LeaderModel> {
        let term = (raft.role() == Role::Leader).then_some(raft.term());
        if term != self.leader.as_ref().map(|leader| leader.term) {
            self.leader = term.map(|_| LeaderModel::new(&self.config, raft, self.nodes));
            self.snapshots.end_all();
        }
        self.leader.as_mut()
    }

    // ---- Inputs, before the replica handles them ----

    pub fn receive(&mut self, now: Nanos, raft: &Raft, message: &Message) {
        if is_catch_up(message) {
            return;
        }
        if let Some((peer, index)) = self.snapshots.receive(message)
            && let Some(leader) = &mut self.leader
        {
            leader.flow.end_snapshot(raft, peer, Some(index));
        }
        let Some(message) = as_raft(message, raft.id()) else {
            return;
        };
        self.replication.receive(raft, &message);
        self.protocol.receive(now, raft, &message);
        if let Some(leader) = &mut self.leader
            && message.term == leader.term
            && !ignores(raft, message.from)
        {
            leader.receive(raft, &message);
        }
    }

    pub fn timeout(&mut self, now: Nanos, raft: &Raft) {
        self.protocol.timeout(now, raft);
        if let Some(leader) = &mut self.leader {
            leader.timeout(now);
        }
    }

    pub fn stored<S>(&mut self, raft: &Raft, done: &StoreDone<S>) {
        if let (StoreDone::ChunkGone { to }, Some(leader)) = (done, &mut self.leader) {
            self.snapshots.end(*to);
            leader.flow.end_snapshot(raft, *to, None);
        }
    }

    pub fn unreachable(&mut self, raft: &Raft, peer: NodeId) {
        self.protocol.unreachable(peer);
        if let Some(leader) = &mut self.leader {
            leader.flow.unreachable(raft, peer);
        }
    }

    pub fn partial(&mut self, now: Nanos, raft: &Raft, peer: NodeId) {
        self.protocol.partial(now, raft, peer);
    }

    // ---- Results, before the outputs of the step are handled ----

    /// Records that the replica has accepted a client's linearizable read.
    pub fn read(&mut self, raft: &Raft) {
        if let Some(leader) = &mut self.leader {
            leader.reads.read(raft, raft.id());
        }
    }

    // ---- Outputs ----

    pub fn send(&mut self, now: Nanos, raft: &Raft, to: NodeId, message: &Message) -> Checked {
        if is_catch_up(message) {
            return Ok(());
        }
        let Message::Raft(message) = message else {
            self.snapshots.send(to, message);
            return Ok(());
        };
        let leader = self
            .follow_role(raft)
            .filter(|model| model.term == message.term);
        let leads = leader.map_or(Ok(()), |leader| leader.send(now, message));
        (self.protocol.send(now, message))
            .and(self.replication.send(raft, message))
            .and(self.attribute(leads))
    }

    pub fn store<S>(&mut self, command: &StoreCommand<S>) -> Checked {
        let checked = self.snapshots.store(command);
        self.attribute(checked.map_err(|problem| Violation::new("protocol", problem)))
    }

    pub fn event(&mut self, now: Nanos, raft: &Raft, event: Event) -> Checked {
        let leads = (self.follow_role(raft)).map_or(Ok(()), |leader| leader.event(now, event));
        if let Event::SnapshotNeeded { to, index } = event {
            self.snapshots.begin(to, index);
        }
        self.replication.event(event);
        (self.protocol.event(now, raft, event)).and(self.attribute(leads))
    }

    /// See [`ReplicationMonitor::apply_change`].
    pub fn apply_change(&mut self, raft: &Raft, index: Index) {
        self.replication.apply_change(raft, index);
    }

    // ---- Checks, once all outputs of a step have been handled ----

    /// Compares the replica with the predictions. `durable_commit` is `None` while the disk is busy.
    pub fn finish_step(
        &mut self,
        now: Nanos,
        raft: &Raft,
        durable_commit: Option<Index>,
    ) -> Checked {
        let is_disk_idle = durable_commit.is_some();
        let leads = (self.follow_role(raft)).map_or(Ok(()), |leader| leader.finish_step(now, raft));
        let transfers = self.snapshots.finish_step(raft, is_disk_idle);
        let transfers = transfers.map_err(|problem| Violation::new("protocol", problem));
        (self.protocol.finish_step(now, raft, is_disk_idle))
            .and(self.replication.finish_step(raft, durable_commit))
            .and(self.attribute(leads.and(transfers)))
    }

    /// See [`ReplicationMonitor::check_transfer`].
    pub fn check_transfer(&self, raft: &Raft, to: NodeId) -> Checked {
        self.replication.check_transfer(raft, to)
    }

    /// Names the replica in a violation.
    fn attribute(&self, checked: Checked) -> Checked {
        let id = self.config.id;
        checked.map_err(|violation| {
            let message = format!("node {id} {}", violation.message);
            Violation::new(violation.property, message).at(id as u32 - 1)
        })
    }
}

/// Returns whether a message is between replicas without a leader. The models ignore those, and the safety checks check their effect.
fn is_catch_up(message: &Message) -> bool {
    match message {
        // A replica that has never had a term rejects votes with term 0.
        Message::Raft(raft) => {
            raft.term == 0
                && !message.is_about_group()
                && !matches!(raft.body, Body::VoteReply { .. })
        }
        Message::SnapshotChunk { term, .. } => *term == 0,
        Message::SnapshotReceived { .. } => false,
    }
}

/// Returns the Raft message that a message to node `to` contains. A snapshot chunk also counts as a heartbeat.
fn as_raft(message: &Message, to: NodeId) -> Option<Cow<'_, holdfast_raft::Message>> {
    match message {
        Message::Raft(message) => Some(Cow::Borrowed(message)),
        Message::SnapshotChunk { from, term, .. } => Some(Cow::Owned(holdfast_raft::Message {
            from: *from,
            to,
            term: *term,
            body: Body::Heartbeat {
                commit: 0,
                round: 0,
            },
        })),
        Message::SnapshotReceived { .. } => None,
    }
}
