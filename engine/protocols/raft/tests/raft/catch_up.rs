//! Replicas without a leader that fetch committed entries from each other.

use crate::world::{ELECTION_TICKS, World};
use holdfast_raft::{Body, Event, NodeId, Role};

/// Returns a group of five whose leader is node 1.
fn group() -> World {
    let mut world = World::new(5, |config| {
        config.pre_vote = true;
        config.max_append_bytes = 1;
    });
    for id in 1..=5 {
        world.call(id, |raft, _| raft.enable_catch_up());
    }
    world.elect(1);
    world
}

/// Lets several election timeouts pass on these nodes.
fn time_out(world: &mut World, ids: &[NodeId]) {
    for _ in 0..8 * ELECTION_TICKS {
        ids.iter().for_each(|id| world.tick(*id));
        world.stabilize();
    }
}

/// Commits entries that node 5 misses, and then leaves it alone with node 4.
fn leave_behind(world: &mut World, payloads: &[&str]) {
    world.isolate(&[5]);
    payloads.iter().for_each(|entry| world.propose(1, entry));
    world.stabilize();
    world.heal();
    world.isolate(&[4, 5]);
}

#[test]
fn a_minority_converges_on_committed_entries_only() {
    let mut world = group();
    leave_behind(&mut world, &["a", "b", "c"]);
    world.heal();
    world.isolate(&[1, 4]);
    world.propose(1, "uncommitted");
    world.stabilize();
    world.heal();
    world.isolate(&[4, 5]);

    time_out(&mut world, &[5]);
    assert_eq!(world.node(5).payloads(), ["a", "b", "c"]);
    assert_eq!(world.node(5).durable.entries.len(), 4);
    assert_eq!(world.node(4).durable.entries.len(), 5);
    assert_eq!(world.raft(5).leader(), None);
}

#[test]
fn a_replica_that_has_caught_up_rejects_an_earlier_leader() {
    let mut world = group();
    world.isolate(&[1, 5]);
    world.propose(1, "lost");
    world.stabilize();
    world.elect(2);
    world.propose(2, "committed");
    world.stabilize();

    world.heal();
    world.isolate(&[4, 5]);
    time_out(&mut world, &[5]);
    assert_eq!(world.node(5).payloads(), ["committed"]);

    world.heal();
    world.isolate(&[1, 5]);
    assert_eq!(world.raft(1).role(), Role::Leader);
    world.propose(1, "also lost");
    world.stabilize();
    assert_eq!(world.raft(1).role(), Role::Follower);
    assert!(!world.node(5).has(&Event::Contradiction { index: 2 }));
}

#[test]
fn compacted_entries_are_offered_as_a_snapshot_of_an_announced_index() {
    let mut world = group();
    leave_behind(&mut world, &["a", "b"]);
    world.compact(4, 3);
    assert!(!world.raft(5).accepts_from_peer(4, 3));

    let mut offers = Vec::new();
    for _ in 0..8 * ELECTION_TICKS {
        world.tick(5);
        for id in [5, 4, 5, 4] {
            world.deliver(id);
            offers.extend(world.act(id).sent.into_iter().filter_map(|message| {
                let Body::Snapshot { meta } = message.body else {
                    return None;
                };
                Some((message.term, meta.index))
            }));
        }
    }
    assert_eq!(offers.first(), Some(&(0, 3)));
    let accepts = |peer, index| world.raft(5).accepts_from_peer(peer, index);
    assert_eq!(
        [accepts(4, 3), accepts(4, 4), accepts(3, 3)],
        [true, false, false]
    );
}
