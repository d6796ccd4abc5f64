//! The cluster state in the first group, which the other groups follow: every group has the same members as the first.

use super::Driver;
use crate::{
    Cluster, GroupCommand, Members, StateMachine,
    transport::{Introduction, PeerEvent},
};
use holdfast_host::{Host, Moment};
use holdfast_planted::planted;
use holdfast_raft::{Configuration, NodeId, Role};
use std::{sync::Arc, time::Duration};
use tokio::sync::{mpsc, watch};

/// An additional group's view of the cluster state.
pub(super) struct ClusterView {
    cluster: watch::Receiver<Arc<Cluster>>,
    /// The earliest time at which a membership update may be proposed again.
    again_at: Moment,
}

impl ClusterView {
    pub(super) fn new(cluster: watch::Receiver<Arc<Cluster>>) -> Self {
        ClusterView {
            cluster,
            again_at: Moment::from_nanos(0),
        }
    }
}

/// Wakes a replica whenever the cluster state changes, because a quiesced group does not poll.
pub(super) fn wake_on_cluster_change(
    host: &Host,
    mut cluster: watch::Receiver<Arc<Cluster>>,
    arrivals: mpsc::Sender<PeerEvent>,
) {
    host.spawn("group-members", async move {
        while cluster.changed().await.is_ok() {
            if arrivals.send(PeerEvent::ClusterChanged).await.is_err() {
                return;
            }
        }
    });
}

impl<S: StateMachine> Driver<S> {
    /// Publishes the cluster state to this node's other groups, if it has changed.
    pub(super) fn publish_cluster(&mut self) {
        let state = self.replica.state();
        let desired = state.members();
        let is_published = |(group, members): &(Arc<Configuration>, Members)| {
            Arc::ptr_eq(group, state.group()) && members == desired
        };
        if self.published_cluster.as_ref().is_some_and(is_published) {
            return;
        }
        self.published_cluster = Some((state.group().clone(), desired.clone()));
        let own = self.replica.raft().id();
        let staying = state
            .group()
            .voters
            .iter()
            .filter(|id| !desired.is_leaving(**id));
        let members = staying.map(|id| {
            let address = if *id == own {
                Some(self.own_address.clone())
            } else {
                self.outboxes.address(*id)
            };
            (*id, address.unwrap_or_default())
        });
        let cluster = Cluster {
            since: desired.changed(),
            members: members.collect(),
            groups: desired.groups().clone(),
        };
        self.cluster.send_if_modified(|known| {
            let changed = **known != cluster;
            if changed {
                *known = Arc::new(cluster);
            }
            changed
        });
    }

    /// Sends the added members to a peer that has rejected this one, in case the peer has missed its addition. Additional
    /// groups learn them from the first.
    pub(super) fn introduce_members(&self, peer: NodeId) {
        let members = self.replica.state().members();
        let own = self.replica.raft().id();
        let was_added = members.addresses().any(|(node, _)| node == own);
        if was_added
            && self.followed.is_none()
            && let Some(address) = self.outboxes.address(peer)
        {
            let addresses = members.addresses();
            let introduction = Introduction {
                since: members.changed(),
                addresses: addresses
                    .map(|(node, address)| (node, address.to_owned()))
                    .collect(),
            };
            self.port.link().introduce(peer, address, introduction);
        }
    }

    /// Connects with the members that were added after this replica's last entry. Only the log changes the membership.
    pub(super) fn learn_members(&mut self, introduction: Introduction) {
        let is_outdated = introduction.since <= self.replica.state().members().changed();
        if is_outdated || planted!("new-leader-unknown") {
            return;
        }
        for (peer, address) in introduction.addresses {
            if !self.outboxes.has_peer(peer) {
                self.outboxes.note(peer, &address);
            }
        }
    }

    /// Updates an additional group's membership to match the cluster. The leader proposes the change, and every replica
    /// keeps the group awake until it is applied.
    pub(super) fn follow(&mut self) {
        let Some(followed) = &mut self.followed else {
            return;
        };
        let cluster = followed.cluster.borrow_and_update().clone();
        if cluster.since <= self.replica.state().members().followed() {
            return;
        }
        // A new member may have started this group from an old state of the first group, which lacked the current leader.
        // It cannot learn the address from this group's log, because it must respond to receive that log.
        for (peer, address) in &cluster.members {
            if !address.is_empty() && !self.outboxes.has_peer(*peer) {
                self.outboxes.note(*peer, address);
            }
        }
        self.replica
            .note_cluster_members(cluster.members.keys().copied());

        let now = self.host.now();
        self.replica.wake(now.as_nanos());
        if self.replica.raft().role() != Role::Leader || now < followed.again_at {
            return;
        }
        let timeout = Duration::from_nanos(self.replica.settings().raft.election_timeout);
        followed.again_at = now.saturating_add(timeout);
        let command = GroupCommand::Follow {
            since: cluster.since,
            members: cluster.members.clone(),
        };
        let wall = self.host.unix_time().as_nanos();
        // If the proposal is rejected or lost, it is retried.
        let _ = self.replica.change_group(now.as_nanos(), wall, &command);
    }
}
