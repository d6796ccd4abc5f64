//! What a leader keeps under way, and what it refuses.

use crate::{
    cluster::{live, strong},
    world::World,
};
use bytes::Bytes;
use holdfast_raft::{Body, Message, ProposeError, Role};

#[test]
fn in_flight_appends_are_limited_by_count() {
    let mut world = World::new(2, |config| {
        config.max_inflight_messages = 3;
        config.max_append_bytes = 1;
    });
    world.elect(1);
    for n in 0..10 {
        world.propose(1, &format!("{n}"));
    }
    world.act(1);
    assert_eq!(world.take(2).len(), 3);
    assert!(world.raft(1).progress()[1].is_paused());
    // All three are lost; a heartbeat gets it going again.
    live(&mut world, 4);
    assert_eq!(world.node(2).payloads().len(), 10);
}

#[test]
fn in_flight_appends_are_limited_by_bytes() {
    let mut world = World::new(2, |config| {
        config.max_inflight_bytes = 100;
        config.max_append_bytes = 40;
    });
    world.elect(1);
    let payload = "p".repeat(40);
    for _ in 0..10 {
        world.propose(1, &payload);
    }
    world.act(1);
    let sent = world.network.iter().map(|message| match &message.body {
        Body::Append { entries, .. } => entries.iter().map(|e| e.payload.len()).sum(),
        _ => 0,
    });
    // The limit is checked before an append goes out, so that one may exceed it.
    assert_eq!(sent.collect::<Vec<usize>>(), [40, 40, 40]);
    world.stabilize();
    assert_eq!(world.node(2).payloads().len(), 10);
}

#[test]
fn a_probe_is_not_repeated_for_heartbeats_that_went_out_before_it() {
    let mut world = World::new(2, |_| ());
    world.elect(1);
    world.call(1, |raft, now| raft.report_unreachable(now, 2));
    for _ in 0..3 {
        world.tick(1);
    }
    world.act(1);
    let heartbeats = world.take(2);
    world.propose(1, "on its way for long");
    world.act(1);
    assert_eq!(appends(&world.take(2)), 1);
    assert_eq!(heartbeats.len(), 3, "{heartbeats:?}");
    for heartbeat in heartbeats {
        world.deliver_message(heartbeat);
        world.act(2);
        world.deliver(1);
        world.act(1);
    }
    assert_eq!(appends(&world.take(2)), 0);
    // A later heartbeat overtakes nothing: the probe is lost.
    world.tick(1);
    world.stabilize();
    assert_eq!(world.node(2).payloads(), ["on its way for long"]);
}

#[test]
fn partially_received_message_defers_elections_and_leader_step_down() {
    let mut world = strong(3);
    world.elect(1);
    let term = world.raft(1).term();
    world.isolate(&[1]);
    for _ in 0..100 {
        for id in 1..=3 {
            let peer = if id == 1 { 2 } else { 1 };
            world.call(id, |raft, now| raft.report_partial(now, peer));
            world.tick(id);
        }
        world.stabilize();
    }
    assert_eq!(world.raft(1).role(), Role::Leader);
    assert_eq!(world.raft(2).term(), term);
    assert_eq!(world.raft(2).leader(), Some(1));
    live(&mut world, 100);
    assert_ne!(world.raft(1).role(), Role::Leader, "the message is lost");
    assert!(world.raft(2).term() > term);
}

fn appends(messages: &[Message]) -> usize {
    let appends = messages.iter();
    appends
        .filter(
            |message| matches!(&message.body, Body::Append { entries, .. } if !entries.is_empty()),
        )
        .count()
}

#[test]
fn append_size_is_limited_but_an_oversized_entry_is_still_sent() {
    let mut world = World::new(2, |config| config.max_append_bytes = 10);
    world.elect(1);
    world.isolate(&[2]);
    for payload in ["1234", "5678", "a long payload", "x"] {
        world.propose(1, payload);
    }
    world.stabilize();
    world.heal();
    world.tick(1);
    let mut batches = Vec::new();
    world.stabilize_with(&[1, 2], |_, _, received| {
        for message in received {
            if let Body::Append { entries, .. } = message.body
                && !entries.is_empty()
            {
                batches.push(entries.len());
            }
        }
    });
    assert_eq!(world.node(2).payloads().len(), 4);
    assert!(batches.iter().all(|len| *len <= 2), "{batches:?}");
}

#[test]
fn proposals_over_the_uncommitted_size_limit_are_rejected() {
    let mut world = World::new(3, |config| config.max_uncommitted_bytes = 10);
    world.elect(1);
    world.isolate(&[1]);
    world.propose(1, "larger than the limit, and alone");
    let more = vec![Bytes::from_static(b"x")];
    let rejected = world.call(1, |raft, now| raft.propose(now, more.clone()));
    assert_eq!(rejected, Err(ProposeError::TooMuchUncommitted));
    world.heal();
    live(&mut world, 2);
    let accepted = world.call(1, |raft, now| raft.propose(now, more));
    assert!(accepted.is_ok(), "{accepted:?}");
}
