//! The specification of elections: section 5.2, and sections 4.2.3 and 9.6 of the dissertation.

use super::{leader::Leadership, model::Model};
use holdfast_raft::{Body, GroupChange, Message, NodeId, Role, Term};

/// The cause of a campaign.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Campaign {
    Timeout,
    PreVoteWon,
    Transfer,
}

impl Model {
    pub fn enter(&mut self, term: Term, role: Role) {
        self.vote = self.vote.filter(|_| term == self.term);
        (self.term, self.role, self.leader) = (term, role, None);
        self.leadership = Leadership::default();
        self.ballots.clear();
        self.reset_timer();
    }

    pub fn has_quorum(&self, counts: impl Fn(NodeId) -> bool) -> bool {
        let is_majority =
            |voters: &[NodeId]| 2 * voters.iter().filter(|id| counts(**id)).count() > voters.len();
        let outgoing = &self.group.outgoing;
        is_majority(&self.group.voters) && (outgoing.is_empty() || is_majority(outgoing))
    }

    pub fn may_campaign(&self) -> bool {
        self.is_voter(self.config.id) && self.joining.is_none() && !self.is_dismissed
    }

    fn backs_lease(&self) -> bool {
        self.config.lease_reads && self.now < self.leader_contact + self.config.election_timeout
    }

    /// Returns whether the node must ignore candidates, because its leader may still be active.
    pub fn is_bound(&self) -> bool {
        let is_recent = self.now < self.timer.start + self.config.election_timeout;
        self.backs_lease() || (self.config.check_quorum && self.leader.is_some() && is_recent)
    }

    pub fn request_campaign(&mut self) {
        self.wake();
        let is_free = self.is_sole_voter() || !self.backs_lease();
        if is_free && self.role != Role::Leader && self.may_campaign() {
            self.campaign(Campaign::Timeout);
        }
    }

    pub fn campaign(&mut self, cause: Campaign) {
        // The node does not know the voters until it has applied all committed changes.
        let unapplied = self.log.between(self.log.applied, self.log.commit);
        if unapplied
            .iter()
            .any(|entry| GroupChange::of(entry).is_some())
        {
            return self.reset_timer();
        }

        let own = self.config.id;
        let term = self.term + 1;
        let pre = self.config.pre_vote && cause == Campaign::Timeout;
        if pre {
            self.enter(self.term, Role::PreCandidate);
        } else {
            self.enter(term, Role::Candidate);
            self.vote = Some(own);
        }
        let (last_term, last_index) = self.log.end();
        let transfer = cause == Campaign::Transfer;
        for to in self.peers() {
            if self.is_voter(to) {
                self.send_in(
                    term,
                    to,
                    Body::Vote {
                        last_index,
                        last_term,
                        pre,
                        transfer,
                    },
                );
            }
        }
        if pre && self.log.writes.is_empty() {
            self.count_ballot(own, true);
        } else {
            self.own_vote = Some((self.term, self.role));
        }
    }

    pub fn count_ballot(&mut self, from: NodeId, granted: bool) {
        self.ballots.entry(from).or_insert(granted);
        let is_won = self.has_quorum(|id| self.ballots.get(&id) == Some(&true));
        let can_win = self.has_quorum(|id| self.ballots.get(&id) != Some(&false));
        match self.role {
            Role::PreCandidate if is_won => self.campaign(Campaign::PreVoteWon),
            Role::Candidate if is_won && self.ballots.contains_key(&self.config.id) => {
                self.become_leader()
            }
            _ if can_win => {}
            _ => self.enter(self.term, Role::Follower),
        }
    }

    pub fn receive_vote_request(&mut self, message: &Message) {
        let Body::Vote {
            last_index,
            last_term,
            pre,
            transfer,
        } = message.body
        else {
            return;
        };
        let from = message.from;
        let end = (last_term, last_index);
        let is_newer = message.term > self.term;
        let is_up_to_date = end >= self.log.end();
        if is_newer && (self.dismiss(from, end) || (self.is_bound() && !transfer)) {
            return;
        }
        if is_newer && !pre {
            // A candidate that cannot win must not delay this node's campaign.
            let retained = Some(self.timer).filter(|_| !is_up_to_date && self.role != Role::Leader);
            self.enter(message.term, Role::Follower);
            self.timer = retained.unwrap_or(self.timer);
        }

        // Of two pre-candidates with the same log that start within one heartbeat interval, the higher id wins.
        let is_simultaneous = self.now < self.timer.start + self.config.heartbeat_interval;
        let is_tie =
            pre && self.role == Role::PreCandidate && is_simultaneous && end == self.log.end();
        let is_free = is_newer || self.vote.map_or(self.leader.is_none(), |vote| vote == from);
        let is_eligible = message.term >= self.term && is_up_to_date;
        let granted = is_eligible && is_free && !(is_tie && self.config.id > from);
        if granted && !pre {
            self.vote = Some(from);
            self.restart_timer();
        }
        let term = if granted { message.term } else { self.term };
        self.send_in(term, from, Body::VoteReply { pre, granted });
    }
}
