//! Leader election: campaigning and voting (section 5.2, and 9.6 of the dissertation).

use super::{Raft, Role};
use crate::{
    Body, Index, Message, Nanos, NodeId, Output, Term,
    quorum::{self, VoteResult},
};
use holdfast_planted::planted;

impl Raft {
    pub(super) fn start_campaign(&mut self, now: Nanos, kind: Campaign) {
        debug_assert!(
            kind != Campaign::Timeout
                || now >= self.promised_until
                || self.configuration.is_alone(self.config.id),
            "a node does not campaign while a lease may depend on it: {now} < {}",
            self.promised_until
        );

        // A won pre-vote is exempt: it passed this check when it began.
        if kind != Campaign::Election && self.has_change_to_apply() {
            return self.reset_election_clock(now);
        }
        let pre = self.config.pre_vote && kind == Campaign::Timeout;
        // A pre-vote changes neither term nor vote, so a partitioned node does not return with a higher term and depose
        // the leader.
        let term = self.term + 1;
        if pre {
            self.votes.clear();
            self.leader = None;
            self.reset_election_clock(now);
        } else {
            self.reset(now, term);
            assert!(self.vote.is_none(), "a node votes at most once per term");
            self.vote = Some(self.config.id);
        }
        self.role = campaign_role(pre);

        let last_index = self.log.last_index();
        let last_term = self.log.last_term();
        let configuration = self.configuration.clone();
        for to in configuration.members() {
            if to != self.config.id && configuration.is_voter(to) {
                self.outputs.push_back(Output::Send(Message {
                    from: self.config.id,
                    to,
                    term,
                    body: Body::Vote {
                        last_index,
                        last_term,
                        pre,
                        transfer: kind == Campaign::Transfer,
                    },
                }));
            }
        }
        // Like any other vote, the node's own vote counts only once it is durable.
        self.after.push(Message {
            from: self.config.id,
            to: self.config.id,
            term: self.term,
            body: Body::VoteReply { pre, granted: true },
        });
    }

    pub(super) fn count_vote(&mut self, now: Nanos, from: NodeId, granted: bool) {
        // The network may duplicate a reply, and each voter counts once.
        self.votes.entry(from).or_insert(granted);

        let vote_of = |id| self.votes.get(&id).copied();
        let result = quorum::joint_vote_result(self.configuration.halves(), vote_of);
        match result {
            VoteResult::Pending => {}
            VoteResult::Won if self.role == Role::PreCandidate => {
                self.start_campaign(now, Campaign::Election);
            }
            // The other voters can form a quorum before this node's term is durable. If it led now, it could crash,
            // win the same term again with their repeated votes, and write other entries at the same indexes.
            VoteResult::Won if !self.has_own_vote() => {}
            VoteResult::Won => self.become_leader(now),
            // The term stays the same, so the node keeps any vote that it has cast in it.
            VoteResult::Lost => self.become_follower(now, self.term, None),
        }
    }

    /// Returns whether this node's vote for itself is durable, and so has been counted.
    pub(super) fn has_own_vote(&self) -> bool {
        self.votes.get(&self.config.id) == Some(&true)
    }

    /// Advances to a candidate's term. A candidate whose log is behind does not reset the election timer (figure 2).
    /// Otherwise, with a faster clock, it could keep the only node that can win from ever campaigning.
    pub(super) fn enter_term_of_candidate(&mut self, now: Nanos, message: &Message) {
        let is_behind = matches!(message.body, Body::Vote { last_index, last_term, .. }
            if !self.log.is_up_to_date(last_index, last_term));
        let keeps_timer = is_behind && self.role != Role::Leader;
        let contact = self.contact;
        let timeout = self.randomized_timeout;

        self.become_follower(now, message.term, None);
        if keeps_timer {
            self.contact = contact;
            self.randomized_timeout = timeout;
        }
    }

    pub(super) fn consider_vote(&mut self, now: Nanos, message: &Message) {
        let Body::Vote {
            last_index,
            last_term,
            pre,
            ..
        } = message.body
        else {
            unreachable!("the message must be a vote request");
        };
        // One vote per term (section 5.2). The same candidate may get it again, since a request can be duplicated. A
        // pre-vote for a later term is not recorded, so it can be granted to several candidates.
        let can_vote = self.vote == Some(message.from)
            || (self.vote.is_none() && self.leader.is_none())
            || (pre && message.term > self.term);
        let can_vote =
            can_vote && !(pre && self.wins_tie(now, message.from, last_index, last_term));
        // Election restriction (section 5.4.1): every majority includes a node with all committed entries, and that
        // node rejects a candidate that lacks one.
        if can_vote && self.log.is_up_to_date(last_index, last_term) {
            if !pre {
                assert_eq!(message.term, self.term);
                self.restart_election_timer(now);
                self.vote = Some(message.from);
            }
            let reply = Message {
                from: self.config.id,
                to: message.from,
                // The request's term, not this node's: a pre-candidate whose term is higher would drop the reply as
                // stale.
                term: message.term,
                body: Body::VoteReply { pre, granted: true },
            };
            // The reply waits until the vote is durable. Otherwise the node could restart and vote again in this term.
            if !pre && planted!("vote-before-sync") {
                self.outputs.push_back(Output::Send(reply));
            } else {
                self.after.push(reply);
            }
        } else {
            let body = Body::VoteReply {
                pre,
                granted: false,
            };
            // This node's term, so that a pre-candidate that is behind learns of it.
            let term = self.term;
            self.send_when_durable_in_term(message.from, term, body);
        }
    }

    /// Returns whether this node wins the tie-break against a simultaneous pre-candidate with an equally up-to-date
    /// log. The node with the higher id rejects the other's pre-vote, which avoids a split vote.
    pub(super) fn wins_tie(
        &self,
        now: Nanos,
        competitor: NodeId,
        last_index: Index,
        last_term: Term,
    ) -> bool {
        self.role == Role::PreCandidate
            && now < self.contact.saturating_add(self.config.heartbeat_interval)
            && (last_index, last_term) == (self.log.last_index(), self.log.last_term())
            && self.config.id > competitor
    }

    /// Returns whether a leader may be relying on this node not to vote.
    pub fn is_bound_to_leader(&self, now: Nanos) -> bool {
        let has_active_leader = self.leader.is_some()
            && now < self.contact.saturating_add(self.config.election_timeout);
        (self.config.check_quorum && has_active_leader)
            || (self.config.lease_reads && now < self.promised_until)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Campaign {
    /// The election timeout expired.
    Timeout,
    /// The node won a pre-vote.
    Election,
    /// The leader is transferring leadership to this node.
    Transfer,
}

pub(super) fn campaign_role(pre: bool) -> Role {
    if pre {
        Role::PreCandidate
    } else {
        Role::Candidate
    }
}
