//! Invariants that hold after every step, regardless of the messages that peers send.

use super::{Raft, Role};

impl Raft {
    /// Checks the state after a step, before any of it is persisted or applied.
    pub(super) fn assert_invariants(&self) {
        // Planted bugs are left for the simulator's checkers to find.
        if holdfast_planted::ENABLED && holdfast_planted::selected().is_some() {
            return;
        }

        self.assert_log();
        self.assert_vote();
        if self.role == Role::Leader {
            self.assert_leader();
        }
    }

    fn assert_log(&self) {
        let log = &self.log;
        let indexes = [
            log.first_index() - 1,
            log.snapshot.index,
            log.applied,
            log.applying,
            log.commit.min(log.stable),
            log.commit.max(log.stable),
            log.last_index(),
        ];
        assert!(
            indexes.is_sorted(),
            "compacted <= snapshot <= applied <= applying <= commit, durable <= last: {indexes:?}"
        );

        let writes = [log.stable, log.submitted, log.last_index()];
        assert!(
            writes.is_sorted(),
            "durable <= submitted <= last: {writes:?}"
        );
    }

    fn assert_vote(&self) {
        let term = self.persisted_term;
        let vote = self.persisted_vote;
        assert!(
            self.term > term || vote.is_none() || self.vote == vote,
            "a vote never changes within its term: {vote:?} -> {:?} in term {term}",
            self.vote
        );

        if matches!(self.role, Role::Candidate | Role::Leader) {
            assert_eq!(
                self.vote,
                Some(self.config.id),
                "a candidate or leader has voted for itself in term {}",
                self.term
            );
        }
    }

    fn assert_leader(&self) {
        let commit = self.log.commit;
        if commit > self.reported.commit {
            assert_eq!(
                self.log.term_at(commit),
                Some(self.term),
                "a leader advances the commit index only to an entry of its own term: index {commit}"
            );
        }

        let last = self.log.last_index();
        for progress in &self.progress {
            assert!(
                progress.matched <= last,
                "no replica matches more than the leader's log: node {} matches {} of {last}",
                progress.id,
                progress.matched
            );
            assert!(
                progress.id != self.config.id || progress.matched <= self.log.stable,
                "a leader's own entries count only once they are durable: {} > {}",
                progress.matched,
                self.log.stable
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Body, Config, Entry, HardState, Membership, Message, Raft, Recovered, Role};
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    /// Returns the leader of term 2 in a group of three. Its log has an uncommitted entry of term 1, and its own no-op.
    fn leader() -> Raft {
        let config = Config {
            id: 1,
            membership: Membership {
                voters: vec![1, 2, 3],
                learners: Vec::new(),
            },
            election_timeout: 10,
            heartbeat_interval: 1,
            max_inflight_messages: 1,
            max_inflight_bytes: u64::MAX,
            max_append_bytes: u64::MAX,
            max_uncommitted_bytes: u64::MAX,
            max_apply_bytes: u64::MAX,
            max_pending_reads: 1,
            pre_vote: false,
            check_quorum: false,
            lease_reads: false,
            max_clock_drift_ppm: 0,
        };
        let recovered = Recovered {
            hard_state: HardState {
                term: 1,
                ..HardState::default()
            },
            entries: vec![Entry {
                term: 1,
                index: 1,
                payload: "old".into(),
            }],
            ..Recovered::default()
        };
        let vote = Message {
            from: 2,
            to: 1,
            term: 2,
            body: Body::VoteReply {
                pre: false,
                granted: true,
            },
        };

        let mut raft = Raft::new(config, recovered, ChaCha8Rng::seed_from_u64(0), 0).unwrap();
        raft.campaign(0);
        raft.handle_persisted(0, 1);
        raft.handle_message(0, vote);
        assert_eq!(raft.role, Role::Leader);
        raft
    }

    #[test]
    #[should_panic(expected = "applying <= commit, durable <= last: [0, 0, 0, 1, 0, 1, 2]")]
    fn applying_an_uncommitted_entry_panics() {
        let mut raft = leader();
        raft.log.applying = 1;
        raft.finish();
    }

    #[test]
    #[should_panic(expected = "a vote never changes within its term: Some(1) -> Some(3)")]
    fn a_second_vote_in_a_term_panics() {
        let mut raft = leader();
        raft.vote = Some(3);
        raft.finish();
    }

    #[test]
    #[should_panic(expected = "a candidate or leader has voted for itself in term 3")]
    fn leading_a_term_without_an_election_panics() {
        let mut raft = leader();
        raft.reset(0, 3);
        raft.finish();
    }

    #[test]
    #[should_panic(expected = "only to an entry of its own term: index 1")]
    fn committing_an_entry_of_an_older_term_panics() {
        let mut raft = leader();
        raft.log.commit = 1;
        raft.finish();
    }

    #[test]
    #[should_panic(expected = "node 2 matches 3 of 2")]
    fn a_follower_ahead_of_the_leader_panics() {
        let mut raft = leader();
        raft.progress[1].matched = 3;
        raft.finish();
    }
}
