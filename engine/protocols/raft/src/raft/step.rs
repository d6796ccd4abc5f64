//! The term rules that apply to every message (section 5.1), and its dispatch by role.

use super::{Raft, Role, election::campaign_role};
use crate::{Body, Message, Nanos};

impl Raft {
    pub(super) fn step(&mut self, now: Nanos, message: Message) {
        if message.term > self.term {
            if let Body::Vote { pre, transfer, .. } = message.body {
                if self.dismisses(&message) {
                    return;
                }
                // Not even the term is adopted, or a node that is cut off could depose a working leader (dissertation,
                // 4.2.3). A transfer is exempt, because the leader itself has requested it.
                if !transfer && self.is_bound_to_leader(now) {
                    return;
                }
                // A pre-vote and its grant carry a term that the candidate has not entered (dissertation, 9.6).
                if !pre {
                    self.enter_term_of_candidate(now, &message);
                }
            } else if !matches!(
                message.body,
                Body::VoteReply {
                    pre: true,
                    granted: true
                }
            ) {
                let leads = matches!(
                    message.body,
                    Body::Append { .. }
                        | Body::Heartbeat { .. }
                        | Body::Rest { .. }
                        | Body::Snapshot { .. }
                );
                self.become_follower(now, message.term, leads.then_some(message.from));
            }
        } else if message.term < self.term {
            self.respond_to_stale(&message);
            return;
        }
        match &message.body {
            Body::Vote { .. } => self.consider_vote(now, &message),
            Body::VoteReply { pre, granted } => {
                // A granted pre-vote has the next term. Counting a stale one is safe: it only starts an election.
                let current = *pre || message.term == self.term;
                if self.role == campaign_role(*pre) && current {
                    self.count_vote(now, message.from, *granted);
                }
            }
            _ => match self.role {
                Role::Leader => self.step_leader(now, message),
                _ => self.step_follower(now, message),
            },
        }
    }

    fn respond_to_stale(&mut self, message: &Message) {
        match message.body {
            // Send the current term to a stale leader. Otherwise a node whose term rose in a failed election, or a node
            // that cannot campaign but voted in that election, could never rejoin.
            Body::Append { .. } | Body::Heartbeat { .. } | Body::Rest { .. }
                if self.config.check_quorum || self.config.pre_vote || !self.is_promotable() =>
            {
                self.send_when_durable_in_term(
                    message.from,
                    self.term,
                    Body::Appended { matched: 0 },
                );
            }
            // Also respond to a candidate whose configuration differs from this node's, because it may have no other
            // way to learn of newer terms.
            Body::Vote { pre, .. } => {
                let body = Body::VoteReply {
                    pre,
                    granted: false,
                };
                self.send_when_durable_in_term(message.from, self.term, body);
            }
            _ => {}
        }
    }
}
