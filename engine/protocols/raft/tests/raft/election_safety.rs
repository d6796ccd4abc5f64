//! Elections that a slow disk or a quiesced follower could make unsafe.

use crate::{
    cluster::{live, strong},
    world::{ELECTION_TICKS, TICK, World},
};
use holdfast_raft::{Body, Message, Role};

#[test]
fn a_candidate_does_not_lead_before_its_term_is_durable() {
    let mut world = World::new(3, |_| {});
    world.is_async = true;
    world.campaign(1);
    world.act(1);
    world.stabilize_with(&[2, 3], |_, _, _| {});

    assert_eq!(world.deliver(1).len(), 2, "both peers have voted");
    assert_eq!(world.raft(1).role(), Role::Candidate);

    world.stabilize();
    assert_eq!(world.raft(1).role(), Role::Leader);
}

#[test]
fn a_follower_that_a_candidate_wakes_does_not_campaign_during_the_lease() {
    const TIMEOUT_TICKS: u64 = 20;
    let mut world = World::new(3, |config| {
        config.election_timeout = TIMEOUT_TICKS * TICK;
        config.pre_vote = true;
        config.check_quorum = true;
        config.lease_reads = true;
    });
    world.wait(TIMEOUT_TICKS * TICK);
    for id in 1..=3 {
        world.call(id, |raft, now| raft.rest_after(now, 10 * TICK));
    }
    world.elect(1);
    while !world.raft(2).is_resting() {
        live(&mut world, 1);
    }

    // Node 2 has just renewed the leader's lease.
    world.isolate(&[2]);
    world.deliver_message(Message {
        from: 3,
        to: 2,
        term: 2,
        body: Body::Vote {
            last_index: 1,
            last_term: 1,
            pre: true,
            transfer: false,
        },
    });
    for _ in 1..TIMEOUT_TICKS {
        world.tick(2);
        assert_eq!(world.raft(2).role(), Role::Follower);
    }

    for _ in 0..=TIMEOUT_TICKS {
        world.tick(2);
    }
    assert_eq!(world.raft(2).role(), Role::PreCandidate);
}

#[test]
fn an_expired_election_timer_waits_for_the_lease() {
    let mut world = strong(3);
    world.elect(1);
    world.isolate(&[2]);
    world.call(2, |raft, now| raft.campaign_soon(now));
    for _ in 1..ELECTION_TICKS {
        world.tick(2);
        assert_eq!(world.raft(2).role(), Role::Follower);
    }

    world.tick(2);
    assert_eq!(world.raft(2).role(), Role::PreCandidate);
}

#[test]
fn a_sole_voter_does_not_wait_for_a_lease_after_a_restart() {
    let mut world = strong(1);
    world.restart(1);
    world.call(1, |raft, now| raft.campaign_soon(now));
    world.pass(1, 0);
    world.stabilize();
    assert_eq!(world.raft(1).role(), Role::Leader);
}
