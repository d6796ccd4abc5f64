//! The specification of membership: changes (chapter 4 of the dissertation), removed members, and empty disks.

use super::{Checked, compare, flow::Follower, generator::MAX_NODE, model::Model};
use bytes::Bytes;
use holdfast_raft::{
    Body, Change, ChangeError, Configuration, Event, GroupChange, Index, Message, Nanos, NodeId,
    Raft, Role, SnapshotMeta, Term, Transition, Waiting,
};

/// The state of a node that has started with an empty log.
#[derive(Default)]
pub(super) struct Joining {
    pub next_query: Nanos,
    pub cluster: Vec<NodeId>,
    others: Vec<NodeId>,
    has_begun: bool,
    until: Index,
    /// The last response of each peer, oldest first.
    responses: Vec<Response>,
}

struct Response {
    from: NodeId,
    term: Term,
    has_log: bool,
    is_member: bool,
    leader: Option<NodeId>,
}

fn nodes(is_included: impl Fn(&NodeId) -> bool) -> Vec<NodeId> {
    (1..=MAX_NODE).filter(is_included).collect()
}

pub(super) fn of_snapshot(meta: &SnapshotMeta) -> Configuration {
    let joint = meta.joint.as_deref().cloned().unwrap_or_default();
    Configuration {
        outgoing: joint.outgoing,
        learners_next: joint.learners_next,
        auto_leave: joint.auto_leave,
        ..Configuration::from(&*meta.membership)
    }
}

/// Returns the configuration in which each node has the role that the last change for it names.
pub(super) fn changed(
    old: &Configuration,
    changes: &[Change],
    transition: Transition,
) -> Result<Configuration, ChangeError> {
    let is_auto = transition == Transition::Auto;
    match (is_auto && changes.is_empty(), old.outgoing.is_empty()) {
        (true, true) => return Err(ChangeError::NotJoint),
        (false, false) => return Err(ChangeError::Joint),
        _ => {}
    }
    let role = |id: NodeId| {
        let roles = [Change::Voter(id), Change::Learner(id), Change::Remove(id)];
        match changes.iter().rfind(|change| roles.contains(change)) {
            Some(change) => *change,
            None if old.voters.contains(&id) => Change::Voter(id),
            None if old.learners.contains(&id) || old.learners_next.contains(&id) => {
                Change::Learner(id)
            }
            None => Change::Remove(id),
        }
    };
    let is_joint = !is_auto || changes.len() > 1;
    let is_outgoing = |id: &NodeId| is_joint && old.voters.contains(id);
    let new = Configuration {
        voters: nodes(|id| role(*id) == Change::Voter(*id)),
        outgoing: nodes(is_outgoing),
        learners: nodes(|id| role(*id) == Change::Learner(*id) && !is_outgoing(id)),
        learners_next: nodes(|id| role(*id) == Change::Learner(*id) && is_outgoing(id)),
        auto_leave: is_joint && is_auto,
    };
    Some(new)
        .filter(|new| !new.voters.is_empty())
        .ok_or(ChangeError::NoVoters)
}

impl Model {
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.group.voters.contains(&id) || self.group.outgoing.contains(&id)
    }

    fn is_member(&self, id: NodeId) -> bool {
        self.is_voter(id) || self.group.learners.contains(&id)
    }

    pub fn is_sole_voter(&self) -> bool {
        self.group.voters == [self.config.id] && self.group.outgoing.is_empty()
    }

    pub fn peers(&self) -> Vec<NodeId> {
        nodes(|id| *id != self.config.id && self.is_member(*id))
    }

    /// A node without a disk waits for its admission, and a sole voter does not submit to its former group.
    pub fn ignores(&self, from: NodeId) -> bool {
        match self.joining {
            Some(_) => self.term == 0,
            None => self.is_sole_voter() && !self.is_member(from),
        }
    }

    pub fn change_group(
        &mut self,
        changes: &[Change],
        transition: Transition,
    ) -> Result<Index, ChangeError> {
        if self.role != Role::Leader || self.leadership.transfer.is_some() {
            return Err(ChangeError::NotLeader);
        }
        if self.log.applied < self.leadership.last_change {
            return Err(ChangeError::Pending);
        }
        let change = GroupChange {
            changes: changes.to_vec(),
            configuration: changed(&self.group, changes, transition)?,
            context: Bytes::new(),
        };
        self.append(&[change.encode()]);
        self.leadership.last_change = self.log.last();
        Ok(self.log.last())
    }

    pub fn apply(&mut self, index: Index) {
        if index <= self.log.applied {
            return;
        }
        let mut entries = self.log.between(self.log.applied, index).iter().rev();
        let last_change = entries.find_map(|entry| Some((entry.index, GroupChange::of(entry)?)));
        self.log.applied = index;
        if let Some((index, change)) = last_change {
            (self.group, self.has_changed) = (change.configuration, true);
            self.log.keep_commit(index);
            self.emit(Event::GroupChanged);
            if self.role == Role::Leader {
                self.lead_new_group();
            }
        }
        self.auto_leave();
    }

    pub fn auto_leave(&mut self) {
        if self.group.auto_leave {
            // Only a leader that is free to start a change leaves the joint configuration.
            self.change_group(&[], Transition::Auto).ok();
        }
    }

    fn lead_new_group(&mut self) {
        let peers = self.peers();
        let last = self.log.last();
        self.followers.retain(|id, _| peers.contains(id));
        for id in peers {
            let added = || Follower::added(&self.config, last);
            self.followers
                .entry(id)
                .or_insert_with(added)
                .allow_entries(last);
        }
        let voters = &self.group.voters;
        self.leadership
            .transfer
            .take_if(|(to, _)| !voters.contains(to));
        if self.is_voter(self.config.id) {
            self.commit_replicated();
        } else {
            self.announce();
            self.enter(self.term, Role::Follower);
        }
    }

    fn respond(&mut self, to: NodeId, incarnation: u64) {
        let has_log = self.log.last() > 0;
        let is_member = self.is_member(to);
        let leader = self.leader;
        self.send(
            to,
            Body::Answer {
                incarnation,
                has_log,
                is_member,
                leader,
            },
        );
    }

    /// Tells a candidate that it has been removed, if it is not a member and lacks committed entries.
    pub fn dismiss(&mut self, candidate: NodeId, end: (Term, Index)) -> bool {
        let committed = (self.log.term(self.log.commit), self.log.commit);
        let is_removed = !self.is_member(candidate) && end < committed;
        if is_removed {
            self.respond(candidate, 0);
        }
        is_removed
    }

    pub fn start_joining(&mut self, others: &[NodeId], has_begun: bool) {
        if self.log.last() == 0 && (has_begun || !self.is_sole_voter()) {
            let joining = self.joining.insert(Joining::default());
            (joining.next_query, joining.has_begun) = (self.now, has_begun);
            joining.others = others.to_vec();
        }
    }

    pub fn query_peers(&mut self) {
        let peers = self.peers();
        let incarnation = self.incarnation;
        let Some(joining) = self
            .joining
            .as_mut()
            .filter(|entry| entry.next_query <= self.now)
        else {
            return;
        };
        joining.next_query = self.now + self.config.heartbeat_interval;
        let is_known = |id: &NodeId| {
            let is_leader = joining
                .responses
                .iter()
                .any(|entry| entry.leader == Some(*id));
            is_leader
                || [&peers, &joining.others, &joining.cluster]
                    .iter()
                    .any(|ids| ids.contains(id))
        };
        for to in nodes(|id| *id != self.config.id && is_known(id)) {
            self.send(to, Body::Ask { incarnation });
        }
    }

    pub fn receive_joining(&mut self, message: &Message) {
        let from = message.from;
        let term = message.term;
        match (&message.body, &mut self.joining) {
            (&Body::Ask { incarnation }, _) => self.receive_query(from, term, incarnation),
            (Body::Answer { incarnation: 0, .. }, _)
                if self.role != Role::Leader && !self.is_dismissed =>
            {
                self.is_dismissed = true;
                self.emit(Event::Dismissed);
            }
            (
                &Body::Answer {
                    incarnation,
                    has_log,
                    is_member,
                    leader,
                },
                Some(joining),
            ) if incarnation == self.incarnation => {
                joining.responses.retain(|response| response.from != from);
                joining.responses.push(Response {
                    from,
                    term,
                    has_log,
                    is_member,
                    leader,
                });
                self.bootstrap();
            }
            (&Body::Admit { incarnation, until }, Some(joining))
                if incarnation == self.incarnation && self.term == 0 =>
            {
                joining.until = until;
                self.enter(term, Role::Follower);
                (self.vote, self.leader) = (Some(from), Some(from));
            }
            _ => {}
        }
    }

    /// A leader admits a member without a disk once it has committed an entry without it.
    fn receive_query(&mut self, from: NodeId, term: Term, incarnation: u64) {
        let until = self.log.commit;
        let admissions = &self.leadership.admissions;
        let barrier = admissions.get(&from).filter(|entry| entry.0 == incarnation);
        match (self.followers.get_mut(&from).filter(|_| term == 0), barrier) {
            (Some(_), Some(&(_, barrier))) if barrier <= until => {
                return self.send(from, Body::Admit { incarnation, until });
            }
            (Some(follower), None) if self.leadership.transfer.is_none() => {
                follower.lose_log(self.log.last());
                self.emit(Event::Newcomer { node: from });
                self.append(&[Bytes::new()]);
                let admission = (incarnation, self.log.last());
                self.leadership.admissions.insert(from, admission);
            }
            _ => {}
        }
        self.respond(from, incarnation);
    }

    /// Bootstraps the group if the responses prove that nothing has ever been committed.
    fn bootstrap(&mut self) {
        let Some(joining) = &self.joining else { return };
        let own = self.config.id;
        let responses = &joining.responses;
        let has_reported =
            |id: &NodeId| *id == own || responses.iter().any(|response| response.from == *id);
        let voters = &self.group.voters;
        let cluster = &joining.cluster;
        let silent = voters.iter().filter(|id| !has_reported(id)).count();
        let have_left = cluster.contains(&own) && cluster.iter().all(has_reported);
        let is_complete = silent == 0 || (have_left && 2 * silent < voters.len());
        let is_new = !joining.has_begun && responses.iter().all(|response| !response.has_log);
        if is_complete && is_new && voters.contains(&own) {
            // The node may have voted in any term that a peer has seen.
            let highest = responses
                .iter()
                .map(|response| response.term)
                .max()
                .unwrap_or(0);
            if self.term == 0 && highest > 0 {
                (self.term, self.vote) = (highest, Some(own));
            }
            self.joining = None;
            self.reset_timer();
        }
    }

    pub fn finish_joining(&mut self) {
        let has_caught_up =
            |joining: &mut Joining| self.log.last() > 0 && self.log.commit >= joining.until;
        if self.joining.take_if(has_caught_up).is_some() {
            self.reset_timer();
        }
    }

    pub fn check_group(&self, raft: &Raft) -> Checked {
        compare("configuration", &self.group, raft.configuration())?;
        compare("voters", &self.group.voters, &raft.membership().voters)?;
        let is_removed = self.is_dismissed || !self.is_member(self.config.id);
        let is_outside = is_removed && self.leader.is_none() && self.joining.is_none();
        compare("outside the group", is_outside, raft.is_outside())?;

        let waiting = self.joining.as_ref().map(|joining| {
            let mut silent = self.peers();
            silent.retain(|id| {
                joining
                    .responses
                    .iter()
                    .all(|response| response.from != *id)
            });
            let with_log = || joining.responses.iter().filter(|response| response.has_log);
            Waiting {
                silent,
                has_log: with_log().next().is_some(),
                is_stranger: with_log().any(|response| !response.is_member),
                leader: with_log().find_map(|response| response.leader),
            }
        });
        compare("waiting", waiting, raft.waiting())
    }
}
