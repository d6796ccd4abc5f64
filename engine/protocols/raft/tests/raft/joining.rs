//! Replicas without a log: lost disks and new groups.

use crate::{
    cluster::live,
    world::{DurableState, ELECTION_TICKS, TICK, World},
};
use holdfast_raft::{Event, Membership, NodeId, Role, Waiting};

/// A group as hosts begin it whose disks may be lost.
fn careful(count: u64) -> World {
    let mut world = World::new(count, |config| {
        config.pre_vote = true;
        config.check_quorum = true;
    });
    for id in 1..=count {
        world.call(id, |raft, now| raft.ask_first(now));
    }
    world
}

/// The disk is gone: the node starts with an empty one.
fn lose_disk(world: &mut World, id: NodeId) {
    let node = world.nodes.get_mut(&id).expect("there is such a node");
    node.durable = DurableState::default();
    world.restart(id);
    world.call(id, |raft, now| raft.ask_first(now));
}

fn leader(world: &World) -> Option<NodeId> {
    let mut nodes = world.nodes.values();
    let leads = nodes.find(|node| node.raft.role() == Role::Leader);
    leads.map(|node| node.raft.id())
}

#[test]
fn new_group_bootstraps_only_when_all_voters_are_reachable() {
    let mut world = careful(3);
    world.isolate(&[3]);
    live(&mut world, 10 * ELECTION_TICKS);
    assert_eq!(leader(&world), None, "one of them might have a log");
    let waiting = Waiting {
        silent: vec![3],
        ..Waiting::default()
    };
    assert_eq!(world.raft(1).waiting(), Some(waiting));
    world.heal();
    live(&mut world, 5 * ELECTION_TICKS);
    let leader = leader(&world).expect("now they know");
    assert_eq!(world.raft(leader).waiting(), None);
}

#[test]
fn a_new_group_does_not_wait_for_a_minority_that_has_left_the_cluster() {
    let bootstraps = |silent: &[NodeId], members: &[NodeId]| {
        let mut world = careful(3);
        world.isolate(silent);
        for id in 1..=3 {
            world.call(id, |raft, _| {
                raft.note_cluster_members(members.iter().copied())
            });
        }
        live(&mut world, 10 * ELECTION_TICKS);
        world.raft(1).waiting().is_none()
    };
    assert!(bootstraps(&[3], &[1, 2]));
    assert!(!bootstraps(&[3], &[1, 2, 3]), "a member may have a log");
    assert!(!bootstraps(&[2, 3], &[1]), "a majority may have a log");
}

#[test]
fn group_bootstraps_after_power_loss_during_its_first_election() {
    let mut world = careful(3);
    live(&mut world, 2);
    world.campaign(1);
    world.act(1);
    for id in 1..=3 {
        world.deliver(id);
        world.act(id);
    }
    world.network.clear();
    for id in 1..=3 {
        world.restart(id);
        world.call(id, |raft, now| raft.ask_first(now));
    }
    live(&mut world, 5 * ELECTION_TICKS);
    assert!(leader(&world).is_some());
}

/// Node 3 has acknowledged an entry that node 2 lacks, and loses its disk; then the leader dies. Whether nodes 2 and 3
/// elect one of themselves all the same.
fn forgets(mutant: Option<&'static str>) -> bool {
    let _bug = holdfast_planted::select(mutant);
    let mut world = careful(3);
    live(&mut world, 2);
    world.elect(1);
    world.isolate(&[2]);
    world.propose(1, "acknowledged");
    world.stabilize();
    assert_eq!(world.node(1).payloads(), ["acknowledged"]);
    lose_disk(&mut world, 3);
    live(&mut world, 1);
    world.heal();
    world.isolate(&[1]);
    live(&mut world, 10 * ELECTION_TICKS);
    world.raft(2).role() == Role::Leader || world.raft(3).role() == Role::Leader
}

#[test]
fn votes_of_a_wiped_node_do_not_lose_committed_entries() {
    assert!(!forgets(None));
    assert!(forgets(Some("empty-disk-votes")));
    assert!(forgets(Some("admitted-at-once")));
}

#[test]
fn wiped_node_catches_up_and_counts_toward_quorum() {
    let mut world = careful(3);
    live(&mut world, 2);
    world.elect(1);
    for n in 0..20 {
        world.propose(1, &n.to_string());
    }
    world.stabilize();
    lose_disk(&mut world, 3);
    assert_eq!(world.raft(3).term(), 0);
    live(&mut world, 6);
    assert!(world.node(1).has(&Event::Joining { node: 3 }));
    assert_eq!(world.node(3).payloads().len(), 20);
    // It has taken its vote for given away.
    assert_eq!(world.raft(3).vote(), Some(1));
    world.isolate(&[2]);
    world.propose(1, "with it alone");
    world.stabilize();
    assert_eq!(world.node(1).payloads().len(), 21);
}

#[test]
fn two_wiped_nodes_of_three_do_not_bootstrap_a_new_group() {
    let mut world = careful(3);
    live(&mut world, 2);
    world.elect(1);
    world.propose(1, "kept");
    world.stabilize();
    lose_disk(&mut world, 2);
    lose_disk(&mut world, 3);
    world.isolate(&[1]);
    live(&mut world, 10 * ELECTION_TICKS);
    assert_eq!((world.raft(2).term(), world.raft(3).term()), (0, 0));
    world.heal();
    live(&mut world, 10 * ELECTION_TICKS);
    assert_eq!(leader(&world), None, "no majority knows what it promised");
    assert!(world.raft(2).waiting().is_some_and(|w| w.has_log));
    assert_eq!(world.node(1).payloads(), ["kept"]);
}

#[test]
fn node_restored_from_an_old_disk_image_catches_up() {
    let mut world = careful(3);
    live(&mut world, 2);
    world.elect(1);
    world.propose(1, "a");
    world.stabilize();
    let copy = world.node(3).durable.clone();
    world.propose(1, "b");
    world.stabilize();
    let node = world.nodes.get_mut(&3).expect("there is such a node");
    node.durable = copy;
    world.restart(3);
    world.propose(1, "c");
    live(&mut world, 6);
    assert!(
        world
            .node(1)
            .events
            .iter()
            .any(|event| { matches!(event, Event::Forgot { node: 3, had, has } if has < had) })
    );
    assert_eq!(world.node(3).log(), world.node(1).log());
    world.wait(TICK);
}

/// Otherwise it would send requests to a leader that is gone.
#[test]
fn learner_forgets_an_unresponsive_leader() {
    let mut world = World::new(3, |config| {
        config.membership = Membership {
            voters: vec![1, 2],
            learners: vec![3],
        };
    });
    world.elect(1);
    assert_eq!(world.raft(3).leader(), Some(1));
    world.pass(3, 2 * ELECTION_TICKS * TICK);
    assert_eq!(world.raft(3).leader(), None);
    assert_eq!(world.raft(3).role(), Role::Follower);
    assert!(!world.raft(3).is_outside(), "it is a member");
    assert_eq!(world.raft(3).timeout(), None);
}
