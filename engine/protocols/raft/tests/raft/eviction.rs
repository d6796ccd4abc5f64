//! A follower catches up from entries that only the leader's storage still has.

use crate::{cluster::live, world::World};
use holdfast_raft::{Entry, Event, LogRead, Raft};

type Reader = fn(&[Entry], LogRead) -> Vec<Entry>;

const MISSED: [&str; 4] = ["a", "b", "c", "d"];

/// Returns a group whose node 3 has missed entries of two terms, which leader 2 has evicted.
fn lagging() -> World {
    let mut world = World::new(3, |config| config.max_append_bytes = 1);
    world.elect(1);
    world.isolate(&[3]);
    for (leader, payloads) in [1, 2].into_iter().zip(MISSED.chunks(2)) {
        if leader == 2 {
            world.campaign(2);
            world.stabilize();
        }
        for payload in payloads {
            world.propose(leader, payload);
            world.stabilize();
        }
    }

    let snapshot = world.snapshot(2);
    world.call(2, |raft, _| {
        raft.handle_snapshot_durable(snapshot.clone());
        raft.evict(snapshot.index);
    });
    world.heal();
    world
}

/// Runs the group, and answers the leader's reads with what `read` returns. Returns the number of reads.
fn serve(world: &mut World, read: Reader) -> usize {
    let mut reads = 0;
    for _ in 0..20 {
        world.tick(2);
        world.stabilize();
        while let Some(request) = world.call(2, |raft, _| raft.poll_log_read()) {
            let entries = read(&world.node(2).durable.entries, request);
            world.call(2, |raft, _| raft.handle_log_read(request, entries));
            world.stabilize();
            reads += 1;
        }
    }
    live(world, 1);
    reads
}

fn first_entry(stored: &[Entry], read: LogRead) -> Vec<Entry> {
    vec![stored[read.first as usize - 1].clone()]
}

fn has_sent_snapshot(world: &World) -> bool {
    let mut events = world.node(2).events.iter();
    events.any(|event| matches!(event, Event::SnapshotNeeded { to: 3, .. }))
}

#[test]
fn evicted_entries_are_sent_instead_of_a_snapshot() {
    let mut world = lagging();
    let sizes = |raft: &Raft| (raft.log_bytes(), raft.evicted_bytes());
    assert_eq!(sizes(world.raft(2)), (0, 4));

    let reads = serve(&mut world, first_entry);
    assert_eq!(world.node(3).payloads(), MISSED);
    assert!(!has_sent_snapshot(&world));
    assert!(reads <= 7, "{reads} reads for five entries");
}

#[test]
fn a_failed_or_wrong_read_leads_to_a_snapshot() {
    let of_other_term = |stored: &[Entry], read| {
        let mut entries = first_entry(stored, read);
        entries[0].term += 7;
        entries
    };
    let reads: [Reader; 2] = [|_, _| Vec::new(), of_other_term];
    for read in reads {
        let mut world = lagging();
        assert_eq!(serve(&mut world, read), 1);
        assert!(has_sent_snapshot(&world));
        assert_eq!(world.raft(3).commit(), world.raft(2).commit());
    }
}

#[test]
fn compaction_releases_evicted_entries_one_term_at_a_time() {
    let mut world = lagging();
    // The log is: no-op, a, b in term 1; no-op, c, d in term 2.
    for (index, first_retained, bytes) in [(2, 1, 4), (4, 4, 2), (6, 7, 0)] {
        world.call(2, |raft, _| raft.compact(index));
        let raft = world.raft(2);
        assert_eq!(
            (raft.first_retained(), raft.evicted_bytes()),
            (first_retained, bytes)
        );
    }
}
