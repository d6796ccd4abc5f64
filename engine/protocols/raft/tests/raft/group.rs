//! Groups that change: etcd's `confchange` scripts, and whole groups of ours.

use crate::{
    cluster::live,
    facts::configuration,
    interaction::change,
    script::directory,
    world::{DurableState, ELECTION_TICKS, TICK, World, config, voters},
};
use bytes::Bytes;
use holdfast_raft::{
    Body, Change, ChangeError, Configuration, Event, Membership, Message, NodeId, Role, Transition,
};
use std::collections::BTreeMap;

/// What the scripts call an error.
fn error_text(error: ChangeError, is_simple: bool) -> &'static str {
    match error {
        ChangeError::NoVoters if is_simple => "removed all voters",
        ChangeError::NoVoters => "can't make a zero-voter config joint",
        ChangeError::TooManyVoters => "more than one voter changed without entering joint config",
        ChangeError::Joint if is_simple => "can't apply simple config change in joint config",
        ChangeError::Joint => "config is already joint",
        ChangeError::NotJoint => "can't leave a non-joint config",
        ChangeError::NotLeader | ChangeError::Pending => panic!("no leader is asked: {error}"),
    }
}

#[test]
fn configuration_changes_match_the_confchange_scripts() {
    let mut compared = 0;
    for (_, commands) in directory("confchange") {
        let mut group = Configuration::default();
        // Where the log ended when a node came into the group: there its leader begins to probe.
        let mut since: BTreeMap<NodeId, usize> = BTreeMap::new();
        for (last_index, command) in commands.iter().enumerate() {
            let words = command.input.iter().flat_map(|line| line.split(' '));
            let changes: Vec<Change> = words.filter_map(change).collect();
            let is_simple = command.name == "simple";
            let new = match &command.name[..] {
                "simple" => group.simple(&changes),
                "enter-joint" => {
                    group.enter_joint(command.value("autoleave") == Some("true"), &changes)
                }
                "leave-joint" => group.leave_joint(),
                other => panic!("{}: no such command: {other}", command.location),
            };
            let found = match new {
                Err(error) => vec![error_text(error, is_simple).to_owned()],
                Ok(new) => {
                    group = new;
                    let members = group.members();
                    since.retain(|id, _| members.contains(id));
                    let mut lines = vec![configuration(&group)];
                    for id in members {
                        let next = since.entry(id).or_insert(last_index.max(1));
                        let learner = if group.is_voter(id) { "" } else { " learner" };
                        lines.push(format!("{id}: StateProbe match=0 next={next}{learner}"));
                    }
                    lines
                }
            };
            assert_eq!(found, command.expected, "{}", command.location);
            compared += 1;
        }
    }
    assert!(compared == 0 || compared > 50, "{compared}");
}

/// Changes the group at its leader, and lets everybody hear of it.
fn change_group(world: &mut World, leader: NodeId, changes: &[Change]) {
    let result = world.call(leader, |raft, now| {
        raft.change_group(now, changes, Transition::Auto, Bytes::new())
    });
    result.expect("the change begins");
    world.stabilize();
}

fn join(world: &mut World, id: NodeId) {
    let mut config = config(id, Membership::default());
    config.pre_vote = true;
    config.check_quorum = true;
    world.add(config, DurableState::default());
}

fn strong(count: u64) -> World {
    let mut world = World::new(count, |config| {
        config.pre_vote = true;
        config.check_quorum = true;
    });
    world.has_snapshots = true;
    world
}

/// A learner cannot campaign. So it must tell the leader its higher term, or it would ignore the leader for ever.
#[test]
fn learner_resumes_replication_after_voting_for_a_failed_candidate() {
    let mut world = World::new(3, |_| ());
    world.has_snapshots = true;
    world.elect(1);
    world.add(config(4, Membership::default()), DurableState::default());
    change_group(&mut world, 1, &[Change::Learner(4)]);
    live(&mut world, 1);
    world.isolate(&[3]);
    let term = world.raft(1).term() + 1;
    world.deliver_message(Message {
        from: 3,
        to: 4,
        term,
        body: Body::Vote {
            last_index: 100,
            last_term: term,
            pre: false,
            transfer: false,
        },
    });
    live(&mut world, 20);
    let leader = (1..=2).find(|id| world.raft(*id).role() == Role::Leader);
    let leader = leader.expect("somebody leads");
    world.propose(leader, "news");
    live(&mut world, 1);
    assert_eq!(world.node(4).payloads(), ["news"]);
}

#[test]
fn dead_member_is_replaced_by_a_new_voter() {
    let mut world = strong(3);
    world.elect(1);
    world.propose(1, "before");
    world.stabilize();
    world.isolate(&[3]);
    join(&mut world, 4);
    change_group(&mut world, 1, &[Change::Learner(4)]);
    assert_eq!(world.raft(1).configuration().learners, [4]);
    live(&mut world, 1);
    assert_eq!(world.raft(4).commit(), world.raft(1).commit());
    change_group(&mut world, 1, &[Change::Voter(4), Change::Remove(3)]);
    let group = world.raft(1).configuration().clone();
    assert_eq!(
        (&group.voters[..], group.is_joint()),
        (&[1, 2, 4][..], false)
    );
    // The new one and the leader decide alone.
    world.isolate(&[2]);
    world.propose(1, "after");
    world.stabilize();
    assert_eq!(world.node(1).payloads(), ["before", "after"]);
    assert_eq!(world.raft(4).configuration(), &group);
    world.restart(4);
    world.call(4, |_, _| ());
    world.act(4);
    assert_eq!(world.raft(4).configuration(), &group, "it is on its disk");
    // Even without that the end of a change in its log says that what began it is committed: it goes by both majorities.
    let node = world.nodes.get_mut(&4).expect("there is such a node");
    node.durable.hard_state.commit = 0;
    world.restart(4);
    world.call(4, |_, _| ());
    world.act(4);
    let known = world.raft(4).configuration().clone();
    assert_eq!(
        (&known.voters[..], &known.outgoing[..]),
        (&[1, 2, 4][..], &[1, 2, 3][..])
    );
    live(&mut world, 3);
    assert_eq!(world.raft(4).configuration(), &group);
}

#[test]
fn removed_leader_steps_down_and_does_not_disrupt_the_group() {
    let mut world = strong(3);
    world.elect(1);
    change_group(&mut world, 1, &[Change::Remove(1)]);
    assert_ne!(world.raft(1).role(), Role::Leader);
    assert_eq!(world.raft(2).configuration().voters, [2, 3]);
    world.wait(10 * TICK);
    world.elect(2);
    world.campaign(1);
    world.stabilize();
    assert_eq!(
        world.raft(2).role(),
        Role::Leader,
        "nobody heeds the old one"
    );
    world.propose(2, "on");
    world.stabilize();
    assert_eq!(world.node(3).payloads(), ["on"]);
    assert!(world.node(1).payloads().is_empty());
}

#[test]
fn overlapping_and_invalid_membership_changes_are_rejected() {
    let mut world = strong(3);
    world.elect(1);
    let change = |world: &mut World, node, changes: &[Change]| {
        world.call(node, |raft, now| {
            raft.change_group(now, changes, Transition::Auto, Bytes::new())
        })
    };
    assert_eq!(
        change(&mut world, 2, &[Change::Learner(4)]),
        Err(ChangeError::NotLeader)
    );
    change(&mut world, 1, &[Change::Learner(4)]).expect("the first begins");
    assert_eq!(
        change(&mut world, 1, &[Change::Learner(5)]),
        Err(ChangeError::Pending)
    );
    world.stabilize();
    change(&mut world, 1, &[Change::Learner(5)]).expect("the first is over");
    let all = [Change::Remove(1), Change::Remove(2), Change::Remove(3)];
    world.stabilize();
    assert_eq!(change(&mut world, 1, &all), Err(ChangeError::NoVoters));
    assert_eq!(change(&mut world, 1, &[]), Err(ChangeError::NotJoint));
}

/// In between, the majority of before must agree too.
fn commits_with_only_new_voters(mutant: Option<&'static str>) -> bool {
    let _bug = holdfast_planted::select(mutant);
    let mut world = World::new(3, |_| {});
    world.has_snapshots = true;
    world.elect(1);
    for id in [4, 5] {
        world.add(config(id, Membership::default()), DurableState::default());
    }
    let changes = [
        Change::Voter(4),
        Change::Voter(5),
        Change::Remove(2),
        Change::Remove(3),
    ];
    world
        .call(1, |raft, now| {
            raft.change_group(now, &changes, Transition::Explicit, Bytes::new())
        })
        .expect("the change begins");
    world.stabilize();
    assert!(world.raft(1).configuration().is_joint());
    world.isolate(&[2, 3]);
    world.propose(1, "early");
    world.stabilize();
    world.node(1).payloads().contains(&"early")
}

#[test]
fn joint_consensus_requires_the_old_majority_to_commit() {
    assert!(!commits_with_only_new_voters(None));
    assert!(commits_with_only_new_voters(Some("old-majority-ignored")));
}

#[test]
fn a_new_member_is_sent_a_snapshot_even_when_the_whole_log_is_there() {
    let mut world = World::new(1, |_| {});
    world.elect(1);
    world.add(config(2, voters(&[2, 7])), DurableState::default());
    change_group(&mut world, 1, &[Change::Learner(2)]);
    assert!(world.node(1).has(&Event::SnapshotRequested));
    assert_eq!(world.raft(2).last_index(), 0);
    // As its host does when it hears that.
    let meta = world.snapshot(1);
    world.call(1, |raft, _| raft.handle_snapshot_durable(meta));
    live(&mut world, 2);
    assert_eq!(world.raft(2).configuration(), world.raft(1).configuration());
}

#[test]
fn a_joint_configuration_is_left_after_a_transfer_times_out() {
    let mut world = World::new(5, |_| {});
    world.elect(1);
    world.isolate(&[2]);
    world.call(1, |raft, now| {
        let changes = [Change::Learner(4), Change::Learner(5)];
        raft.change_group(now, &changes, Transition::Auto, Bytes::new())
            .expect("the change is accepted");
        raft.transfer_leader(now, 2);
    });
    world.stabilize();
    assert!(world.raft(1).configuration().is_joint());

    live(&mut world, ELECTION_TICKS);
    assert!(!world.raft(1).configuration().is_joint());
}
