//! The desired members of a group and their addresses, stored in the replicated state. Each leader changes the
//! configuration in steps until it matches, so a request survives a leader change.

use holdfast_raft::{Change, Configuration, Index, NodeId};
use postcard::{DeserializerError, UnexpectedEnd};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum length of a node address.
const MAX_ADDRESS: usize = 255;
/// Maximum number of nodes in a group.
const MAX_MEMBERS: usize = 64;
/// Maximum number of additional groups.
const MAX_GROUPS: usize = 1_000;
const MAX_GROUP_NAME: usize = 64;

/// A command that changes the membership or other cluster metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupCommand {
    /// Adds a node, or updates a member's address. A new node catches up as a learner before it becomes a voter.
    Add {
        /// The node id.
        node: NodeId,
        /// The node's peer address, as `host:port`.
        address: String,
    },
    /// Removes a node from the group.
    Remove {
        /// The node id.
        node: NodeId,
    },
    /// Replaces a member with a new node, once the new node has caught up.
    Replace {
        /// The member to remove.
        old: NodeId,
        /// The node that replaces it.
        new: NodeId,
        /// The new node's peer address.
        address: String,
    },
    /// Records that the leader has verified that every member supports membership changes.
    AllAble,
    /// Sets the data id, unless one is already set.
    Mark {
        /// A random nonzero id.
        data_id: u64,
    },
    /// Records a member's data directory id. Zero means that the member starts with an empty directory, whose id is
    /// recorded later.
    Know {
        /// The member's node id.
        node: NodeId,
        /// The data directory id.
        directory_id: u64,
    },
    /// Creates an additional group, unless one with this name exists.
    Found {
        /// The group's name.
        name: String,
        /// The initial members: the voters of the first group that are currently responsive.
        initial_members: Vec<NodeId>,
    },
    /// Sets an additional group's members to those of the cluster.
    Follow {
        /// The index in the first group's log at which these members were set.
        since: Index,
        /// The members and their peer addresses.
        members: BTreeMap<NodeId, String>,
    },
}

/// The first group's record of an additional group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct GroupRecord {
    /// The group's number: the index of the entry in the first group's log that created it.
    pub number: u64,
    /// The initial members, in ascending order.
    pub initial_members: Vec<NodeId>,
}

/// The reason that a membership change was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum MembershipError {
    /// The node id is zero, or the address is not a valid `host:port`.
    #[error("invalid member: expected a node id above zero and an address of the form host:port")]
    Invalid,
    /// The node is already a member.
    #[error(
        "the node is already a member; to change its address, run `engine cluster add` with the new one"
    )]
    IsMember,
    /// The node is not a member.
    #[error("the node is not a member")]
    NotMember,
    /// The change would remove the last voter.
    #[error("cannot remove the last voting member")]
    LastVoter,
    /// The group is full.
    #[error("the group has reached the maximum number of members")]
    Full,
    /// The leader has not reached every member yet.
    #[error(
        "not all members are known to support membership changes: upgrade every member and start each at least once"
    )]
    NotAble,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct MemberSpec {
    address: String,
    /// The member that this node replaces.
    replaces: Option<NodeId>,
    is_leaving: bool,
}

/// The desired membership, and the addresses of nodes that were added after bootstrap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Members {
    specs: BTreeMap<NodeId, MemberSpec>,
    is_able: bool,
    /// The data id. In snapshots, this and the following fields are appended after the others.
    #[serde(skip)]
    data_id: u64,
    /// The additional groups, by name.
    #[serde(skip)]
    groups: BTreeMap<String, GroupRecord>,
    /// The known data directory ids of the members.
    #[serde(skip)]
    directories: BTreeMap<NodeId, u64>,
    /// The index of the last entry that changed the actual or desired membership, or the groups.
    #[serde(skip)]
    changed: Index,
    /// In an additional group, the first group's `changed` index that this group has caught up to.
    #[serde(skip)]
    followed: Index,
}

/// The leader's next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Change(Vec<Change>),
    /// The leader is being removed, so it first transfers leadership.
    HandOver,
}

impl Members {
    /// Creates the members of a group that is bootstrapped from restored data at entry `index`.
    pub(crate) fn restored(
        data_id: u64,
        groups: BTreeMap<String, GroupRecord>,
        index: Index,
    ) -> Self {
        Members {
            is_able: true,
            data_id,
            groups,
            changed: index,
            ..Members::default()
        }
    }

    /// Discards the desired membership, because this node is recovered as the only member.
    pub(crate) fn reset_to_sole_member(&mut self) {
        self.specs.clear();
        self.is_able = true;
    }

    /// Returns the data id: a random number assigned by the first leader, or zero before then. It distinguishes two
    /// clusters with the same name and initial members.
    pub fn data_id(&self) -> u64 {
        self.data_id
    }

    /// Returns the cluster's additional groups, by name.
    pub fn groups(&self) -> &BTreeMap<String, GroupRecord> {
        &self.groups
    }

    /// Returns the known data directory ids of the members. Any other directory with the same node id has been
    /// replaced.
    pub fn directory_ids(&self) -> &BTreeMap<NodeId, u64> {
        &self.directories
    }

    /// Returns the index of the last entry that changed this state.
    pub(crate) fn changed(&self) -> Index {
        self.changed
    }

    /// Records that the entry at `index` changed this state.
    pub(crate) fn change_at(&mut self, index: Index) {
        self.changed = index;
    }

    /// Returns the index of the first group's last membership change that this group has adopted. It is zero in the
    /// first group.
    pub(crate) fn followed(&self) -> Index {
        self.followed
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        if *self == Members::default() {
            return;
        }
        let encoded = if self.data_id == 0 && self.changed == 0 && self.followed == 0 {
            postcard::to_extend(self, out)
        } else {
            let known = (self.data_id, &self.groups, &self.directories);
            postcard::to_extend(&(self, (known, self.changed, self.followed)), out)
        };
        encoded.expect("members encode");
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Members, DeserializerError<UnexpectedEnd, !>> {
        if bytes.is_empty() {
            return Ok(Members::default());
        }
        let (mut members, rest) = postcard::take_from_bytes::<Members>(bytes)?;
        if !rest.is_empty() {
            let (known, changed, followed) = postcard::from_bytes(rest)?;
            (members.data_id, members.groups, members.directories) = known;
            members.changed = changed;
            members.followed = followed;
        }
        Ok(members)
    }

    /// Returns the addresses of members that were added or have changed address.
    pub fn addresses(&self) -> impl Iterator<Item = (NodeId, &str)> {
        let known = self.specs.iter().filter(|(_, spec)| !spec.is_leaving);
        known
            .filter(|(_, spec)| !spec.address.is_empty())
            .map(|(node, spec)| (*node, &spec.address[..]))
    }

    /// Returns whether the node is to be removed or replaced.
    pub fn is_leaving(&self, node: NodeId) -> bool {
        let replaced = self.specs.values().any(|w| w.replaces == Some(node));
        replaced || self.specs.get(&node).is_some_and(|spec| spec.is_leaving)
    }

    /// Returns whether the group accepts membership changes: a leader has reached every member once.
    pub fn is_able(&self) -> bool {
        self.is_able
    }

    /// Returns whether the configuration differs from the desired membership.
    pub fn has_work(&self, group: &Configuration) -> bool {
        group.is_joint() || self.next_step(group, 0, |_| true).is_some()
    }

    pub(crate) fn apply(
        &mut self,
        command: GroupCommand,
        group: &Configuration,
        index: Index,
    ) -> Result<(), MembershipError> {
        match command {
            GroupCommand::AllAble => {
                self.is_able = true;
                return Ok(());
            }
            GroupCommand::Mark { data_id } => {
                if self.data_id == 0 {
                    self.data_id = data_id;
                }
                return Ok(());
            }
            GroupCommand::Know {
                node,
                directory_id: directory,
            } => {
                match directory {
                    0 => self.directories.remove(&node),
                    directory => self.directories.insert(node, directory),
                };
                return Ok(());
            }
            GroupCommand::Found {
                name,
                initial_members,
            } => {
                return self.found(name, initial_members, group, index);
            }
            GroupCommand::Follow { since, members } => return self.follow(since, members, group),
            _ => {}
        }
        if !self.is_able && group.members().len() > 1 {
            return Err(MembershipError::NotAble);
        }
        // A single member is known to support membership changes.
        self.is_able = true;
        match command {
            GroupCommand::Add { node, address }
                if self.is_in_progress(node, &address, None, group) =>
            {
                Ok(())
            }
            GroupCommand::Add { node, address } => self.add(node, address, None, group),
            GroupCommand::Replace { old, new, address }
                if self.is_in_progress(new, &address, Some(old), group) =>
            {
                Ok(())
            }
            GroupCommand::Replace { old, new, address } => {
                if !self.belongs(old, group) {
                    return Err(MembershipError::NotMember);
                }
                if self.belongs(new, group) {
                    return Err(MembershipError::IsMember);
                }
                self.add(new, address, Some(old), group)
            }
            GroupCommand::Remove { node } => self.remove(node, group),
            _ => unreachable!("handled above"),
        }
    }

    fn found(
        &mut self,
        name: String,
        initial_members: Vec<NodeId>,
        group: &Configuration,
        index: Index,
    ) -> Result<(), MembershipError> {
        if self.groups.contains_key(&name) {
            return Ok(());
        }
        let is_rising = initial_members.windows(2).all(|pair| pair[0] < pair[1]);
        let may_begin = is_rising
            && initial_members
                .iter()
                .all(|node| group.voters.contains(node));
        if !may_begin
            || initial_members.is_empty()
            || name.is_empty()
            || name.len() > MAX_GROUP_NAME
        {
            return Err(MembershipError::Invalid);
        }
        if self.groups.len() >= MAX_GROUPS {
            return Err(MembershipError::Full);
        }
        let record = GroupRecord {
            number: index,
            initial_members,
        };
        self.groups.insert(name, record);
        Ok(())
    }

    /// Sets the desired membership to the cluster's members. A request based on an older cluster state is rejected.
    fn follow(
        &mut self,
        since: Index,
        members: BTreeMap<NodeId, String>,
        group: &Configuration,
    ) -> Result<(), MembershipError> {
        if since < self.followed {
            return Err(MembershipError::Invalid);
        }
        // The first group supports membership changes, so all its members do.
        self.is_able = true;
        let known: Vec<NodeId> = self.specs.keys().copied().chain(group.members()).collect();
        for (node, address) in &members {
            let is_member = self.belongs(*node, group);
            match self.add(*node, address.clone(), None, group) {
                // An existing member is kept even if its address is unknown.
                Err(rejection) if !is_member => return Err(rejection),
                _ => {}
            }
        }
        for node in known {
            if !members.contains_key(&node) && self.belongs(node, group) {
                // The last voter stays until there is another one. The request is then retried.
                self.remove(node, group)?;
            }
        }
        self.followed = since;
        Ok(())
    }

    /// Returns whether the same change is already in progress. Repeated requests are accepted.
    fn is_in_progress(
        &self,
        node: NodeId,
        address: &str,
        replaces: Option<NodeId>,
        group: &Configuration,
    ) -> bool {
        let spec = self.specs.get(&node);
        spec.is_some_and(|spec| {
            !spec.is_leaving && spec.address == address && spec.replaces == replaces
        }) && !group.voters.contains(&node)
    }

    fn belongs(&self, node: NodeId, group: &Configuration) -> bool {
        match self.specs.get(&node) {
            Some(spec) => !spec.is_leaving,
            None => group.members().contains(&node),
        }
    }

    fn add(
        &mut self,
        node: NodeId,
        address: String,
        replaces: Option<NodeId>,
        group: &Configuration,
    ) -> Result<(), MembershipError> {
        let parts = address.rsplit_once(':');
        let is_valid = address.len() <= MAX_ADDRESS
            && parts.is_some_and(|(host, port)| {
                !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port > 0)
            });
        if node == 0 || !is_valid {
            return Err(MembershipError::Invalid);
        }
        if self.belongs(node, group) {
            let known = self.specs.get_mut(&node);
            if known.as_ref().is_some_and(|spec| spec.address == address) {
                return Err(MembershipError::IsMember);
            }
        } else if group.members().len() + self.specs.len() >= MAX_MEMBERS {
            return Err(MembershipError::Full);
        }
        let before = self.specs.get(&node).and_then(|spec| spec.replaces);
        let spec = MemberSpec {
            address,
            replaces: replaces.or(before),
            is_leaving: false,
        };
        self.specs.insert(node, spec);
        Ok(())
    }

    fn remove(&mut self, node: NodeId, group: &Configuration) -> Result<(), MembershipError> {
        if !self.belongs(node, group) {
            return Err(MembershipError::NotMember);
        }
        let is_leaving = |id: &NodeId| self.specs.get(id).is_some_and(|spec| spec.is_leaving);
        let mut staying = group.voters.iter().filter(|id| !is_leaving(id));
        if !staying.any(|id| *id != node) {
            return Err(MembershipError::LastVoter);
        }
        if !group.members().contains(&node) {
            self.specs.remove(&node);
            return Ok(());
        }
        let spec = self.specs.entry(node).or_insert(MemberSpec {
            address: String::new(),
            replaces: None,
            is_leaving: true,
        });
        spec.is_leaving = true;
        spec.replaces = None;
        Ok(())
    }

    /// Clears the requests that a configuration change has completed. Addresses are kept.
    pub(crate) fn note(&mut self, group: &Configuration) {
        let members = group.members();
        let replaced = self.specs.values().filter_map(|spec| spec.replaces);
        let replaced: Vec<_> = replaced.filter(|old| !members.contains(old)).collect();
        // Also drop the request that added a replaced node, or it would be added again.
        self.specs.retain(|node, spec| {
            let is_over = spec.is_leaving || replaced.contains(node);
            !is_over || members.contains(node)
        });
        self.directories.retain(|node, _| members.contains(node));
        for spec in self.specs.values_mut() {
            spec.replaces = spec.replaces.filter(|old| members.contains(old));
        }
    }

    /// Returns the next step for the leader `own`. `is_ready` returns whether a learner has caught up.
    pub(crate) fn next_step(
        &self,
        group: &Configuration,
        own: NodeId,
        is_ready: impl Fn(NodeId) -> bool,
    ) -> Option<Step> {
        if group.is_joint() {
            return None;
        }
        let members = group.members();
        let coming = self.specs.iter().filter(|(_, spec)| !spec.is_leaving);
        let mut changes = Vec::new();
        for (node, spec) in coming {
            if !members.contains(node) {
                return Some(Step::Change(vec![Change::Learner(*node)]));
            }
            let votes = group.voters.contains(node);
            if votes || is_ready(*node) {
                changes.extend((!votes).then_some(Change::Voter(*node)));
                changes.extend(spec.replaces.map(Change::Remove));
            } else if spec.replaces == Some(own)
                && group.voters.iter().any(|id| !self.is_leaving(*id))
            {
                // The new node may know only the remaining members, so one of them must become leader and replicate to
                // it. If no member remains, do not transfer: the leaving members would only pass leadership among
                // themselves.
                return Some(Step::HandOver);
            }
        }
        let leaving = self.specs.iter().filter(|(_, spec)| spec.is_leaving);
        let leaving = leaving.filter(|(node, _)| members.contains(node));
        changes.extend(leaving.map(|(node, _)| Change::Remove(*node)));
        // Two nodes may replace the same member, so remove duplicates.
        let mut seen = Vec::new();
        changes.retain(|change| {
            let is_new = !seen.contains(change);
            seen.push(*change);
            is_new
        });
        // The leader is removed last, by its successor among the remaining members.
        let is_leaving = changes.contains(&Change::Remove(own));
        changes.retain(|change| *change != Change::Remove(own));
        if is_leaving && changes.is_empty() {
            return Some(Step::HandOver);
        }
        (!changes.is_empty()).then_some(Step::Change(changes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three() -> Configuration {
        Configuration {
            voters: vec![1, 2, 3],
            ..Configuration::default()
        }
    }

    fn able() -> Members {
        Members {
            is_able: true,
            ..Members::default()
        }
    }

    #[test]
    fn group_follows_the_newest_member_list_and_rejects_stale_ones() {
        let mut members = Members::default();
        let group = three();
        let mut follow = |since, nodes: &[NodeId]| {
            let address = |node: &NodeId| (*node, format!("node-{node}:7481"));
            let command = GroupCommand::Follow {
                since,
                members: nodes.iter().map(address).collect(),
            };
            let outcome = members.apply(command, &group, 1);
            (outcome, members.next_step(&group, 1, |_| true))
        };
        assert_eq!(follow(5, &[1, 2, 3]), (Ok(()), None));
        let change = |change| Some(Step::Change(vec![change]));
        assert_eq!(follow(7, &[1, 2]), (Ok(()), change(Change::Remove(3))));
        let older = follow(5, &[1, 2, 3]);
        assert_eq!(older.0, Err(MembershipError::Invalid));
        assert_eq!(older.1, change(Change::Remove(3)));
        let newer = follow(9, &[1, 2, 3, 4]);
        assert_eq!(newer, (Ok(()), change(Change::Learner(4))));
    }

    #[test]
    fn data_id_and_group_records_are_set_once_and_round_trip() {
        let mut members = able();
        let group = three();
        for data_id in [7, 8] {
            let marked = members.apply(GroupCommand::Mark { data_id }, &group, 1);
            assert_eq!((marked, members.data_id()), (Ok(()), 7));
        }
        let found = |initial_members| GroupCommand::Found {
            name: "ledger".to_owned(),
            initial_members,
        };
        for (initial_members, expected) in [
            (vec![1, 4], Err(MembershipError::Invalid)),
            (vec![2, 1], Err(MembershipError::Invalid)),
            (vec![1, 3], Ok(())),
            (vec![1, 2, 3], Ok(())),
        ] {
            assert_eq!(members.apply(found(initial_members), &group, 9), expected);
        }
        let record = GroupRecord {
            number: 9,
            initial_members: vec![1, 3],
        };
        assert_eq!(members.groups()["ledger"], record);
        members.change_at(9);
        let known = GroupCommand::Know {
            node: 2,
            directory_id: 5,
        };
        assert_eq!(members.apply(known, &group, 9), Ok(()));
        assert_eq!(members.directory_ids()[&2], 5);
        members.reset_to_sole_member();
        for members in [members, able(), Members::default()] {
            let mut bytes = Vec::new();
            members.encode(&mut bytes);
            assert_eq!(Members::decode(&bytes), Ok(members));
        }
    }

    fn replace(old: NodeId, new: NodeId) -> GroupCommand {
        let address = "node-4:7481".to_owned();
        GroupCommand::Replace { old, new, address }
    }

    #[test]
    fn a_member_leaves_when_the_one_that_replaces_it_has_the_data() {
        let mut members = able();
        let mut group = three();
        members
            .apply(replace(3, 4), &group, 1)
            .expect("it may come");
        let before = members.clone();
        members
            .apply(replace(3, 4), &group, 1)
            .expect("it is coming");
        assert_eq!(members, before);
        let step = members.next_step(&group, 1, |_| false);
        assert_eq!(step, Some(Step::Change(vec![Change::Learner(4)])));
        group = group.simple(&[Change::Learner(4)]).expect("a change");
        members.note(&group);
        assert_eq!(members.next_step(&group, 1, |_| false), None, "not yet");
        let step = members.next_step(&group, 3, |_| false);
        assert_eq!(step, Some(Step::HandOver), "one that stays fills it");
        let mut all = members.clone();
        for (old, new) in [(1, 5), (2, 6)] {
            all.apply(replace(old, new), &group, 2)
                .expect("it may come");
        }
        let with_all = group.simple(&[Change::Learner(5), Change::Learner(6)]);
        let step = all.next_step(&with_all.expect("a change"), 3, |_| false);
        assert_eq!(step, None, "nobody stays who could fill them");
        let both = vec![Change::Voter(4), Change::Remove(3)];
        let step = members.next_step(&group, 1, |_| true);
        assert_eq!(step, Some(Step::Change(both.clone())));
        let step = members.next_step(&group, 3, |_| true);
        let first = vec![Change::Voter(4)];
        assert_eq!(step, Some(Step::Change(first.clone())), "it leaves last");
        let with_four = group.simple(&first).expect("a change");
        let step = members.next_step(&with_four, 3, |_| true);
        assert_eq!(step, Some(Step::HandOver));
        group = group.enter_joint(true, &both).expect("a change");
        members.note(&group);
        assert_eq!(members.next_step(&group, 1, |_| true), None);
        group = group.leave_joint().expect("a change");
        members.note(&group);
        assert_eq!(group.voters, [1, 2, 4]);
        assert!(!members.has_work(&group));
        assert_eq!(members.addresses().next(), Some((4, "node-4:7481")));
    }

    #[test]
    fn two_nodes_may_replace_one() {
        let mut members = able();
        let group = three();
        members
            .apply(replace(3, 4), &group, 1)
            .expect("it may come");
        let address = "node-5:7481".to_owned();
        let other = GroupCommand::Replace {
            old: 3,
            new: 5,
            address,
        };
        members.apply(other, &group, 1).expect("so may this one");
        let learners = [Change::Learner(4), Change::Learner(5)];
        let group = group.simple(&learners).expect("a change");
        let step = members.next_step(&group, 1, |_| true);
        let changes = vec![Change::Voter(4), Change::Remove(3), Change::Voter(5)];
        assert_eq!(step, Some(Step::Change(changes)));
    }

    #[test]
    fn replaced_member_is_not_added_again() {
        let mut members = able();
        let mut group = three();
        members
            .apply(replace(3, 4), &group, 1)
            .expect("it may come");
        group.voters = vec![1, 2, 4];
        members.note(&group);
        let old = 4;
        let new = 5;
        let address = "node-5:7481".to_owned();
        let next = GroupCommand::Replace { old, new, address };
        members.apply(next, &group, 1).expect("so may the next one");
        group.voters = vec![1, 2, 5];
        members.note(&group);
        assert!(!members.has_work(&group));
        let known: Vec<_> = members.addresses().map(|(node, _)| node).collect();
        assert_eq!(known, [5]);
    }

    #[test]
    fn invalid_membership_commands_are_rejected() {
        let group = three();
        let add = |node, address: &str| GroupCommand::Add {
            node,
            address: address.to_owned(),
        };
        let remove = |node| GroupCommand::Remove { node };
        let mut members = Members::default();
        assert_eq!(
            members.apply(remove(3), &group, 1),
            Err(MembershipError::NotAble)
        );
        members = able();
        for (command, rejection) in [
            (add(0, "a:1"), MembershipError::Invalid),
            (add(4, "a"), MembershipError::Invalid),
            (add(4, "a:0"), MembershipError::Invalid),
            (add(4, ":7481"), MembershipError::Invalid),
            (add(4, &("h".repeat(254) + ":1")), MembershipError::Invalid),
            (remove(4), MembershipError::NotMember),
            (replace(9, 4), MembershipError::NotMember),
            (replace(3, 2), MembershipError::IsMember),
        ] {
            assert_eq!(members.apply(command, &group, 1), Err(rejection));
        }
        assert_eq!(members, able(), "and changes nothing");
        members.apply(remove(1), &group, 1).expect("two stay");
        members.apply(remove(2), &group, 1).expect("one stays");
        let last = members.apply(remove(3), &group, 1);
        assert_eq!(last, Err(MembershipError::LastVoter));
        members
            .apply(add(2, "b:2"), &group, 1)
            .expect("it stays after all");
        members
            .apply(remove(3), &group, 1)
            .expect("another one stays");
    }

    #[test]
    fn a_member_that_moves_is_found_at_its_new_address() {
        let mut members = able();
        let group = three();
        let moved = GroupCommand::Add {
            node: 2,
            address: "elsewhere:7481".into(),
        };
        members
            .apply(moved.clone(), &group, 1)
            .expect("it may move");
        assert_eq!(
            members.apply(moved, &group, 1),
            Err(MembershipError::IsMember)
        );
        assert!(!members.has_work(&group));
        assert_eq!(members.addresses().next(), Some((2, "elsewhere:7481")));
    }
}
