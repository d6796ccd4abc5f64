//! Groups that nobody asks for anything.

use crate::{
    cluster::{live, strong},
    world::{ELECTION_TICKS, TICK, World},
};
use holdfast_raft::{NodeId, Role};

/// The time without a request after which the groups of these tests rest.
const QUIET: u64 = 10 * TICK;
const IDS: [NodeId; 3] = [1, 2, 3];

/// A group that rests, led by node 1.
fn resting() -> World {
    let mut world = strong(3);
    for id in IDS {
        world.call(id, |raft, now| raft.rest_after(now, QUIET));
    }
    world.elect(1);
    world.propose(1, "a");
    live(&mut world, 20);
    world
}

fn all_rest(world: &World) -> bool {
    let mut rafts = IDS.iter().map(|id| world.raft(*id));
    rafts.all(|raft| raft.is_resting() && raft.timeout().is_none())
}

#[test]
fn a_quiet_group_sends_nothing_until_it_gets_a_request() {
    let mut world = resting();
    assert!(all_rest(&world));
    for id in IDS {
        for _ in 0..20 * ELECTION_TICKS {
            world.tick(id);
        }
        assert_eq!(world.act(id).sent, []);
    }
    // Also what is asked of a follower wakes all.
    world.propose(2, "b");
    world.stabilize();
    assert!(!IDS.iter().any(|id| world.raft(*id).is_resting()));
    live(&mut world, 2);
    for id in IDS {
        assert_eq!(world.node(id).payloads(), ["a", "b"]);
        assert_eq!(world.raft(id).leader(), Some(1));
    }
    live(&mut world, 20);
    assert!(all_rest(&world));
}

#[test]
fn dead_leader_of_a_quiescent_group_is_replaced_on_the_next_request() {
    let mut world = resting();
    world.isolate(&[1]);
    live(&mut world, 10 * ELECTION_TICKS);
    assert_eq!(world.raft(2).leader(), Some(1));
    world.propose(2, "lost");
    live(&mut world, 4 * ELECTION_TICKS);
    let leads = |id: &NodeId| world.raft(*id).role() == Role::Leader;
    assert_eq!([2, 3].iter().filter(|id| leads(id)).count(), 1);
}

#[test]
fn restarted_follower_finds_the_leader_of_a_quiescent_group() {
    let mut world = resting();
    let term = world.raft(1).term();
    world.restart(3);
    world.call(3, |raft, now| raft.rest_after(now, QUIET));
    live(&mut world, 4 * ELECTION_TICKS);
    assert_eq!(
        (world.raft(3).leader(), world.raft(3).term()),
        (Some(1), term)
    );
    live(&mut world, 20);
    assert!(all_rest(&world));
}

#[test]
fn unreachable_member_does_not_prevent_quiescence() {
    let mut world = resting();
    world.isolate(&[3]);
    world.propose(1, "b");
    live(&mut world, 40);
    assert!(world.raft(1).is_resting() && world.raft(2).is_resting());
    world.heal();
    world.campaign(3);
    live(&mut world, 4 * ELECTION_TICKS);
    assert_eq!(world.node(3).payloads(), ["a", "b"]);
    assert_eq!(world.raft(3).leader(), Some(1));
}
