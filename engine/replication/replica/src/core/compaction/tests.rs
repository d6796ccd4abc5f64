//! Tests of log compaction.

use super::*;
use crate::{Message, Recovered, Settings, State, StoreDone};
use bytes::Bytes;
use holdfast_raft::{Body, Config, HardState, Membership};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};

const ELECTION_TIMEOUT: Nanos = 100_000_000;
const SNAPSHOT_ENTRIES: u64 = 10;
const COMMAND_BYTES: usize = 1_000;
const RETAINED_COMMANDS: u64 = 100;

/// The only voter of a group, whose learner has acknowledged the first entry.
struct Leader {
    replica: Replica<()>,
    now: Nanos,
    /// The index of the oldest snapshot that the store must keep.
    oldest_snapshot: Index,
}

fn settings() -> Settings {
    Settings {
        raft: Config {
            id: 1,
            membership: Membership {
                voters: vec![1],
                learners: vec![2],
            },
            election_timeout: ELECTION_TIMEOUT,
            heartbeat_interval: ELECTION_TIMEOUT / 5,
            max_inflight_messages: 16,
            max_inflight_bytes: 1 << 20,
            max_append_bytes: 1 << 20,
            max_uncommitted_bytes: 1 << 20,
            max_apply_bytes: 1 << 20,
            max_pending_reads: 16,
            pre_vote: true,
            check_quorum: true,
            lease_reads: false,
            max_clock_drift_ppm: 0,
        },
        max_command_bytes: COMMAND_BYTES,
        max_pending: 16,
        request_timeout: ELECTION_TIMEOUT,
        snapshot_entries: SNAPSHOT_ENTRIES,
        snapshot_bytes: u64::MAX,
        keep_entries: 1,
        hold_bytes: RETAINED_COMMANDS * COMMAND_BYTES as u64,
        snapshot_retry: ELECTION_TIMEOUT,
        snapshot_window: 1 << 20,
    }
}

impl Leader {
    fn new() -> Leader {
        let recovered = Recovered {
            hard_state: HardState::default(),
            snapshot: None,
            entries: Vec::new(),
            state: State::new(()),
            repaired: None,
        };
        let rng = ChaCha8Rng::seed_from_u64(1);
        let mut replica = Replica::new(settings(), recovered, 1, rng, 0).unwrap();
        replica.enable_eviction();
        let mut leader = Leader {
            replica,
            now: 0,
            oldest_snapshot: 0,
        };
        leader.wait();

        let response = holdfast_raft::Message {
            from: 2,
            to: 1,
            term: leader.replica.raft.term(),
            body: Body::Appended { matched: 1 },
        };
        let now = leader.now;
        let response = Message::Raft(response);
        leader.replica.handle_message(now, 0, response);
        leader
    }

    fn complete_writes(&mut self) {
        while let Some(output) = self.replica.poll_output() {
            let done = match output {
                Output::Store(StoreCommand::Persist { id, .. }) => StoreDone::Persisted { id },
                Output::Store(StoreCommand::TakeSnapshot { meta, .. }) => {
                    StoreDone::SnapshotTaken(SnapshotFile {
                        meta,
                        bytes: 1,
                        checksum: 0,
                        is_whole: true,
                    })
                }
                Output::Store(StoreCommand::Compact {
                    snapshots_before, ..
                }) => {
                    self.oldest_snapshot = snapshots_before;
                    continue;
                }
                _ => continue,
            };
            self.replica.handle_stored(self.now, done);
        }
    }

    /// Advances the time until the learner counts as unresponsive.
    fn wait(&mut self) {
        for _ in 0..5 {
            self.complete_writes();
            self.now += ELECTION_TIMEOUT;
            self.replica.handle_timeout(self.now);
        }
        assert_eq!(self.replica.raft.needed_from(), None);
    }

    /// Commits commands, and returns whether the learner could still catch up from the log.
    fn retains_log_after(&mut self, commands: u64) -> bool {
        for _ in 0..commands {
            let command = (None, Bytes::from_static(&[0; COMMAND_BYTES]));
            self.replica.propose(self.now, 0, [command])[0].unwrap();
            self.complete_writes();
        }
        self.replica.raft.first_retained() <= 2
    }
}

#[test]
fn a_follower_that_stalls_while_catching_up_keeps_its_entries_up_to_the_limit() {
    let mut leader = Leader::new();
    assert!(leader.retains_log_after(2 * SNAPSHOT_ENTRIES));
    leader.wait();
    assert!(leader.retains_log_after(2 * SNAPSHOT_ENTRIES));

    assert!(!leader.retains_log_after(RETAINED_COMMANDS));
    assert_eq!(leader.replica.raft.evicted_bytes(), 0);
}

#[test]
fn no_entries_are_retained_for_a_follower_that_was_not_catching_up() {
    let mut leader = Leader::new();
    leader.wait();
    assert!(!leader.retains_log_after(2 * SNAPSHOT_ENTRIES));
}

#[test]
fn the_log_is_retained_up_to_the_limit_while_a_snapshot_is_prepared() {
    let mut leader = Leader::new();
    leader.wait();
    leader.replica.is_preparing_transfer = true;
    assert!(leader.retains_log_after(RETAINED_COMMANDS / 2));
    assert!(!leader.retains_log_after(RETAINED_COMMANDS));
}

#[test]
fn a_slow_preparation_keeps_a_limited_log_and_its_retry_succeeds() {
    let mut leader = Leader::new();
    leader.wait();
    leader.retains_log_after(SNAPSHOT_ENTRIES);
    let prepare = |leader: &mut Leader| {
        let mut file = leader.replica.snapshot.clone().unwrap();
        file.bytes = 2 * RETAINED_COMMANDS * COMMAND_BYTES as u64;
        leader.replica.is_preparing_transfer = true;
        leader.retains_log_after(2 * RETAINED_COMMANDS);
        leader.replica.handle_whole_snapshot(leader.now, file);
    };

    prepare(&mut leader);
    assert!(leader.replica.raft.evicted_bytes() <= settings().hold_bytes);
    assert!(leader.replica.transfer_snapshot.is_none());
    let mut outputs = std::iter::from_fn(|| leader.replica.poll_output());
    assert!(outputs.any(|output| matches!(output, Output::DropWholeSnapshot)));

    // The snapshot's size is now known, and the limit includes it.
    leader.retains_log_after(SNAPSHOT_ENTRIES);
    prepare(&mut leader);
    let index = leader.replica.sendable().unwrap().meta.index;
    assert!(leader.replica.transfer_snapshot.is_some());
    assert!(leader.replica.raft.first_retained() <= index + 1);
}

#[test]
fn a_stalled_transfer_keeps_its_snapshot_and_log_up_to_the_limit() {
    let mut leader = Leader::new();
    leader.wait();
    assert!(!leader.retains_log_after(SNAPSHOT_ENTRIES));
    let now = leader.now;
    let file = leader.replica.sendable().unwrap();
    let index = file.meta.index;
    leader.replica.handle_whole_snapshot(now, file.clone());
    leader.replica.transfers.begin(now, 2, file);

    leader.wait();
    leader.retains_log_after(2 * SNAPSHOT_ENTRIES);
    assert!(leader.replica.raft.first_retained() <= index + 1);
    assert_eq!(leader.oldest_snapshot, index);

    leader.retains_log_after(RETAINED_COMMANDS);
    assert!(leader.replica.raft.first_retained() > index + 1);
    assert!(leader.oldest_snapshot > index);
    assert!(leader.replica.transfer_snapshot.is_none());
}
