//! The voters and learners of a group, and membership changes: either one voter at a time or by joint consensus (Raft
//! §6, and §4.3 of the dissertation).

use crate::{Entry, Membership, NodeId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The payload prefix of a membership change entry. Such payloads are never passed to the state machine.
const MARK: &[u8; 8] = b"\0group\0\x01";

/// The configuration of a group, which may be joint. All lists are in ascending order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Configuration {
    /// The voters. A quorum requires a majority of them.
    pub voters: Vec<NodeId>,
    /// The old voters in a joint configuration. A quorum also requires a majority of them.
    pub outgoing: Vec<NodeId>,
    /// Non-voting members that receive the log.
    pub learners: Vec<NodeId>,
    /// Old voters that become learners when the group leaves the joint configuration.
    pub learners_next: Vec<NodeId>,
    /// Whether the leader leaves the joint configuration automatically.
    pub auto_leave: bool,
}

/// A membership change for one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Change {
    /// Makes the node a voter.
    Voter(NodeId),
    /// Makes the node a learner, which receives the log but does not vote.
    Learner(NodeId),
    /// Removes the node from the group.
    Remove(NodeId),
}

/// The method of moving from one set of voters to the next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Transition {
    /// Applies a single change directly. Several changes use a joint configuration, which the leader leaves
    /// automatically.
    #[default]
    Auto,
    /// Uses a joint configuration, which lasts until an empty change is proposed.
    Explicit,
}

/// A membership change entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct GroupChange {
    /// The requested changes. An empty list leaves the joint configuration.
    pub changes: Vec<Change>,
    /// The resulting configuration. It is stored in full, so it does not depend on a replica's previous configuration.
    pub configuration: Configuration,
    /// Opaque data for the host.
    pub context: Bytes,
}

/// The reason that a membership change was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Only the leader can start a membership change.
    #[error("this node is not the leader")]
    NotLeader,
    /// Only one membership change can be in progress at a time.
    #[error("another membership change is in progress")]
    Pending,
    /// The change would leave the group without voters.
    #[error("the change would leave the group without voters")]
    NoVoters,
    /// The change affects more than one voter but does not use joint consensus.
    #[error("cannot change more than one voter without joint consensus")]
    TooManyVoters,
    /// The configuration is already joint.
    #[error("the group is already in a joint configuration")]
    Joint,
    /// There is no joint configuration to leave.
    #[error("the group is not in a joint configuration")]
    NotJoint,
}

impl Configuration {
    /// Returns whether the configuration is joint.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Returns the incoming and outgoing voters. The second list is empty unless the configuration is joint.
    pub fn halves(&self) -> [&[NodeId]; 2] {
        [&self.voters, &self.outgoing]
    }

    /// Returns whether the node is the only voter.
    pub fn is_alone(&self, id: NodeId) -> bool {
        self.voters == [id] && !self.is_joint()
    }

    /// Returns whether the node is an incoming or outgoing voter.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    /// Returns all voters and learners, in ascending order.
    pub fn members(&self) -> Vec<NodeId> {
        let all = [&self.voters, &self.outgoing, &self.learners];
        let mut all: Vec<NodeId> = all.into_iter().flatten().copied().collect();
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Changes at most one voter, and any number of learners.
    ///
    /// # Errors
    /// [`ChangeError`]
    pub fn simple(&self, changes: &[Change]) -> Result<Configuration, ChangeError> {
        if self.is_joint() {
            return Err(ChangeError::Joint);
        }
        let new = self.with(changes)?;
        let removed = self.voters.iter().filter(|id| !new.voters.contains(id));
        let added = new.voters.iter().filter(|id| !self.voters.contains(id));
        // With at most one voter's difference, every old majority overlaps every new one (dissertation, 4.1).
        match removed.count() + added.count() {
            0 | 1 => Ok(new),
            _ => Err(ChangeError::TooManyVoters),
        }
    }

    /// Enters a joint configuration.
    ///
    /// # Errors
    /// [`ChangeError`]
    pub fn enter_joint(
        &self,
        auto_leave: bool,
        changes: &[Change],
    ) -> Result<Configuration, ChangeError> {
        if self.is_joint() {
            return Err(ChangeError::Joint);
        }
        if self.voters.is_empty() {
            return Err(ChangeError::NoVoters);
        }
        let joint = Configuration {
            outgoing: self.voters.clone(),
            auto_leave,
            ..self.clone()
        };
        joint.with(changes)
    }

    /// Leaves the joint configuration.
    ///
    /// # Errors
    /// [`ChangeError::NotJoint`]
    pub fn leave_joint(&self) -> Result<Configuration, ChangeError> {
        if !self.is_joint() {
            return Err(ChangeError::NotJoint);
        }
        let mut new = Configuration {
            voters: self.voters.clone(),
            learners: self.learners.clone(),
            ..Configuration::default()
        };
        for id in &self.learners_next {
            insert(&mut new.learners, *id);
        }
        Ok(new)
    }

    /// Returns the configuration after a change. An empty change leaves the joint configuration.
    ///
    /// # Errors
    /// [`ChangeError`]
    pub fn changed(
        &self,
        changes: &[Change],
        transition: Transition,
    ) -> Result<Configuration, ChangeError> {
        match (changes, transition) {
            ([], Transition::Auto) => self.leave_joint(),
            ([_], Transition::Auto) => self.simple(changes),
            (_, Transition::Auto) => self.enter_joint(true, changes),
            (_, Transition::Explicit) => self.enter_joint(false, changes),
        }
    }

    fn with(&self, changes: &[Change]) -> Result<Configuration, ChangeError> {
        let mut new = self.clone();
        for change in changes {
            match *change {
                // Node id 0 is reserved.
                Change::Voter(0) | Change::Learner(0) | Change::Remove(0) => {}
                Change::Voter(id) => {
                    remove(&mut new.learners, id);
                    remove(&mut new.learners_next, id);
                    insert(&mut new.voters, id);
                }
                Change::Learner(id) if new.learners.contains(&id) => {}
                Change::Learner(id) => {
                    remove(&mut new.voters, id);
                    // An outgoing voter keeps voting until the group leaves the joint configuration.
                    let list = if new.outgoing.contains(&id) {
                        &mut new.learners_next
                    } else {
                        &mut new.learners
                    };
                    insert(list, id);
                }
                Change::Remove(id) => {
                    remove(&mut new.voters, id);
                    remove(&mut new.learners, id);
                    remove(&mut new.learners_next, id);
                }
            }
        }
        if new.voters.is_empty() {
            Err(ChangeError::NoVoters)
        } else {
            Ok(new)
        }
    }
}

impl From<&Membership> for Configuration {
    fn from(membership: &Membership) -> Self {
        Configuration {
            voters: membership.voters.clone(),
            learners: membership.learners.clone(),
            ..Configuration::default()
        }
    }
}

fn insert(ids: &mut Vec<NodeId>, id: NodeId) {
    if let Err(at) = ids.binary_search(&id) {
        ids.insert(at, id);
    }
}

fn remove(ids: &mut Vec<NodeId>, id: NodeId) {
    if let Ok(at) = ids.binary_search(&id) {
        ids.remove(at);
    }
}

impl GroupChange {
    /// Encodes the change as an entry payload.
    pub fn encode(&self) -> Bytes {
        let mut payload = MARK.to_vec();
        postcard::to_extend(self, &mut payload).expect("a change encodes");
        payload.into()
    }

    /// Decodes the membership change in an entry, if it contains one.
    pub fn of(entry: &Entry) -> Option<GroupChange> {
        let bytes = entry.payload.strip_prefix(MARK)?;
        postcard::from_bytes(bytes).ok()
    }

    /// Returns whether a payload has the membership change prefix, which only the core may propose.
    pub(crate) fn is_marked(payload: &[u8]) -> bool {
        payload.starts_with(MARK)
    }
}

/// The parts of a joint configuration that a [`Membership`] does not include.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Joint {
    /// As in [`Configuration`].
    pub outgoing: Vec<NodeId>,
    /// As in [`Configuration`].
    pub learners_next: Vec<NodeId>,
    /// As in [`Configuration`].
    pub auto_leave: bool,
}

impl Configuration {
    /// Splits the configuration into the two parts that a snapshot stores.
    pub fn split(&self) -> (Arc<Membership>, Option<Arc<Joint>>) {
        let membership = Membership {
            voters: self.voters.clone(),
            learners: self.learners.clone(),
        };
        let joint = self.is_joint().then(|| {
            Arc::new(Joint {
                outgoing: self.outgoing.clone(),
                learners_next: self.learners_next.clone(),
                auto_leave: self.auto_leave,
            })
        });
        (Arc::new(membership), joint)
    }

    /// Rebuilds a configuration from the two parts that a snapshot stores.
    pub fn join(membership: &Membership, joint: Option<&Joint>) -> Configuration {
        let mut combined = Configuration::from(membership);
        if let Some(joint) = joint {
            combined.outgoing.clone_from(&joint.outgoing);
            combined.learners_next.clone_from(&joint.learners_next);
            combined.auto_leave = joint.auto_leave;
        }
        combined
    }
}
