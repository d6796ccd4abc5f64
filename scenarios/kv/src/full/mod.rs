//! `raft-kv` in the full lane: complete nodes and HTTP clients.
//!
//! [`shared`] observes every node, [`workload`] has the clients, watchers and compactor, and [`check`] runs the final
//! checks. Some runs add a final phase: single-node recovery ([`force_new_cluster`]), an old data directory ([`foreign`]), or an
//! outdated member list ([`lists`]).

mod check;
mod force_new_cluster;
mod foreign;
mod lists;
mod rejoin;
mod shared;
mod workload;

use super::RaftKv;
use holdfast_cluster::bootstrap::JoinError;
use holdfast_harness::{
    FullLane,
    cluster::{self, Process, endpoints},
    events::EventMenu,
    full_lane::UnknownOutcomes,
};
use holdfast_kv_fast_lane::{
    check::kv::{self, Change, Operation},
    workload::is_command,
};
use holdfast_record::Lane;
use holdfast_replica::{StartError, StoreError};
use holdfast_replica_harness::settings::{Chosen, Lengths, choose};
use holdfast_runtime::{Hooks, LaunchFailure, NodeConfig};
use holdfast_sim::{
    check::Violation,
    draw::{Domain, SeededRng},
    full::World,
};
use holdfast_worker::Run;
use shared::{SharedState, Watched};
use std::{sync::atomic::Ordering, time::Duration};
use workload::{keep_compacting, run_client, watch};

/// Coverage marks: each must occur in some seed. The simulator itself reports the last three.
pub const MARKS: &[&str] = &[
    "append-conflict-repaired",
    "compacted",
    "duplicate-suppressed",
    "leader-changed-during-write",
    "leader-lost-quorum",
    "leadership-handed-over",
    "lease-read-served",
    "quorum-read-served",
    "read-forwarded",
    "session-retry-answered",
    "shut-down-in-order",
    "snapshot-installed",
    "snapshot-taken",
    "stopped-by-a-failed-sync",
    "torn-tail-repaired",
    "watch-began-later",
    "watch-lost-to-compaction",
    "watch-of-some-keys-told",
    "watch-resumed",
    "disk-lost",
    "newcomer-met",
    "outcome-too-long-to-keep",
    "member-taken-back",
    "others-found-again",
    "began-nothing-beside",
    "went-on-alone",
    "recovery-refused",
    "left-behind",
    "foreign-data-refused",
    "old-disk-refused",
    "all-nodes-lost-power",
    "power-failed-in-a-disk-job",
    "wall-clock-went-back",
];

pub(super) const CLIENTS: u32 = 6;
const WATCHERS: u32 = 4;
/// The timeout of one client attempt.
const ATTEMPT: Duration = Duration::from_secs(1);
/// The number of election timeouts after the last fault within which every client must be served again.
const SETTLING: u32 = 5;
/// The progress notification interval of an idle watch: well below the time left after the last fault.
const WATCH_PROGRESS: Duration = Duration::from_millis(500);

/// The [`Domain::Workload`] RNG stream for the nodes' test hooks.
const TEST_HOOKS: u64 = 1 << 35;

/// The results collected from the clients and the checker.
struct Observations {
    history: Vec<Operation>,
    watches: Vec<Watched>,
    /// The changes made by the committed log.
    changes: Vec<Change>,
}

impl Observations {
    fn check(&self) -> Result<(), Violation> {
        kv::witness(&self.history, &self.changes)?;
        kv::linearizable(&self.history)?;
        let mut watches = self.watches.iter();
        watches.try_for_each(|watched| watched.check(&self.changes))
    }
}

pub(super) static FULL: FullLane = FullLane {
    name: holdfast_kv_fast_lane::NAME,
    default_seeds: 50,
    marks: MARKS,
    // Two more: the compactor and the checker.
    clients: CLIENTS + WATCHERS + 2,
    faults: |seed| RaftKv::plan(Lane::Full, seed),
    events: EventMenu::cluster(&["kv"])
        .without_restore()
        .with_more_partitions(),
    max_clock_error_ns: None,
    simulate: |world, run| Box::pin(simulate(world, run)),
};

async fn simulate(world: World, run: Run) -> u64 {
    let observations = observe(SharedState::new(world.clone(), run.black_box)).await;
    if let Err(violation) = observations.check() {
        world.report(violation);
    }
    let completed = observations
        .history
        .iter()
        .filter(|operation| operation.returned.is_some());
    let completed = completed.count() as u64;
    let unknown = observations.history.len() as u64 - completed;
    world
        .shared::<UnknownOutcomes>()
        .0
        .store(unknown, Ordering::Relaxed);
    completed
}

/// Runs the nodes and the clients, and collects what they have seen.
async fn observe(shared: SharedState) -> Observations {
    let world = shared.world.clone();
    let nodes = world.plan().nodes;
    let chosen = choose(&world.plan());
    let process = Observed {
        shared: shared.clone(),
        lengths: chosen.lengths,
    };
    cluster::start_processes(&world, process);
    let endpoints = endpoints(nodes);
    let clients: Vec<_> = (0..CLIENTS)
        .map(|number| {
            let shared = shared.clone();
            let endpoints = endpoints.clone();
            let chosen = chosen.clone();
            world.client(&format!("client-{}", number + 1), move |host| async move {
                run_client(shared, host, number, endpoints, &chosen).await
            })
        })
        .collect();
    let watchers: Vec<_> = (0..WATCHERS)
        .map(|number| {
            let shared = shared.clone();
            let endpoints = endpoints.clone();
            world.client(&format!("watcher-{}", number + 1), move |host| {
                watch(shared, host, number, endpoints, chosen.keys)
            })
        })
        .collect();
    let compactor = {
        let shared = shared.clone();
        let endpoints = endpoints.clone();
        world.client("compactor", move |host| {
            keep_compacting(shared, host, endpoints)
        })
    };
    world.until_end().await;
    let mut history = Vec::new();
    for client in clients {
        history.extend(client.await.into_iter().flatten());
    }
    compactor.await;
    let timeout = Duration::from_nanos(chosen.settings.raft.election_timeout);
    let settled = settled_at(&world, &chosen);
    let plan = world.plan();
    let is_calm = plan.faults.is_empty() && world.events().is_empty() && plan.network.loss == 0.0;
    let unanswered = if is_calm {
        missing_response(&history)
    } else {
        None
    };
    // Clients with planned calls may make none after the last fault. The checker always does.
    let all_clients_call = plan.calls.is_none();
    if let Some(message) =
        unanswered.or_else(|| unserved(&history, settled).filter(|_| all_clients_call))
    {
        world.fail("liveness", message, None);
    }
    let mut watches = Vec::new();
    for watcher in watchers {
        watches.extend(watcher.await.into_iter().flatten());
    }
    cluster::settle(&world).await;
    let checker = {
        let shared = shared.clone();
        let endpoints = endpoints.clone();
        world.client("judge", move |host| async move {
            let results = check::check(
                shared.clone(),
                host.clone(),
                &endpoints,
                timeout,
                chosen.keys,
            )
            .await;
            let changes = shared.changes();
            let context = force_new_cluster::PhaseContext {
                shared: &shared,
                host: &host,
                endpoints: &endpoints,
                election_timeout: timeout,
            };
            match (
                force_new_cluster::choose(&shared),
                foreign::choose(&context),
            ) {
                _ if !shared.world.failures().is_empty() => {}
                (Some(recovery), _) => force_new_cluster::go_on(&context, recovery).await,
                (None, Some(returned)) => foreign::go_on(&context, returned).await,
                (None, None) => {
                    if let Some(member) = rejoin::choose(&context) {
                        rejoin::go_on(&context, member).await;
                    } else if let Some(old) = lists::choose(&context) {
                        lists::go_on(&context, old).await;
                    }
                }
            }
            (results, changes)
        })
    };
    let mut changes = Vec::new();
    if let Some(((operations, watched), seen)) = checker.await {
        history.extend(operations);
        watches.extend(watched);
        changes = seen;
    }
    Observations {
        history,
        watches,
        changes,
    }
}

/// Describes the first operation that got no response, if any.
fn missing_response(history: &[Operation]) -> Option<String> {
    let lost = history.iter().find(|o| o.returned.is_none())?;
    Some(format!(
        "{}, called at {:.3} s, got no response although no fault had occurred",
        lost.call,
        lost.called as f64 / 1e9
    ))
}

/// Returns the time, in nanoseconds, from which every client must be served again.
fn settled_at(world: &World, chosen: &Chosen) -> u64 {
    world.plan().horizon_ns + chosen.settings.raft.election_timeout * u64::from(SETTLING)
}

/// Returns whether a client has completed a write, or a read, that it started after `settled`.
fn is_served(history: &[Operation], client: u32, settled: u64, is_write: bool) -> bool {
    history.iter().any(|operation| {
        operation.client == client
            && operation.called >= settled
            && operation.returned.is_some()
            && is_command(&operation.call) == is_write
    })
}

/// Describes the first client that completed no write or no read started after `settled`, if any.
fn unserved(history: &[Operation], settled: u64) -> Option<String> {
    (0..CLIENTS).find_map(|client| {
        let missing = [(true, "write"), (false, "read")];
        let is_served = |is_write| is_served(history, client, settled, is_write);
        let missing = missing.iter().find(|(is_write, _)| !is_served(*is_write));
        missing.map(|(_, description)| {
            format!(
                "no {description} that client {} sent after {:.3} s, long after the last fault, got a response",
                client + 1,
                settled as f64 / 1e9
            )
        })
    })
}

/// A node whose replica the shared state observes.
struct Observed {
    shared: SharedState,
    lengths: Lengths,
}

impl Process for Observed {
    fn configure(&self, node: u32, config: &mut NodeConfig, hooks: &mut Hooks) {
        let peers = &mut config.cluster.peers;
        peers.retain(|peer, _| self.shared.lists_member(node, *peer as u32 - 1));
        config.limits.watch_progress = WATCH_PROGRESS;
        hooks.observer = Some(self.shared.observer(node));

        // Small chunks and a small window make a transfer last long enough to overlap with faults. One chunk per
        // one-way delay gives at least 50 KB/s, or 5 MB/s with long values, so the transfer does not outlast the run.
        let plan = self.shared.world.plan();
        let byte_ns = if self.lengths == Lengths::LONG {
            100
        } else {
            10_000
        };
        let min_bytes = (plan.network.delay_min_ns + plan.network.delay_tail_ns) / byte_ns;
        let mut rng = SeededRng::new(plan.seed, Domain::Workload, TEST_HOOKS);
        let chunk_bytes = rng.magnitude(min_bytes.max(64), 2 * min_bytes.max(2_048));
        hooks.snapshot_chunk_bytes = chunk_bytes as usize;
        hooks.snapshot_window = chunk_bytes * rng.range(1, 5);
    }

    fn expects_start_error(&self, error: &LaunchFailure) -> bool {
        match error {
            LaunchFailure::Join(
                JoinError::LeftBehind { .. }
                | JoinError::Replica(StartError::Store {
                    error: StoreError::Rejected(_),
                    ..
                }),
            ) => {
                self.shared.world.mark("left-behind");
                true
            }
            LaunchFailure::Join(
                JoinError::StillThere { .. }
                | JoinError::RecoveryRejected
                | JoinError::OtherData { .. }
                | JoinError::Called { .. },
            ) => true,
            _ => false,
        }
    }

    fn expects_failure(&self, reason: &str) -> bool {
        let world = &self.shared.world;
        // Data is never rolled back before a run's final phase.
        let is_bug = reason.contains("was committed here") && world.now() < world.horizon();
        let is_left_behind = reason.contains("engine cluster recover") && !is_bug;
        if is_left_behind {
            world.mark("left-behind");
        }
        is_left_behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_kv_fast_lane::check::kv::{Body, Call, Response};

    fn served(from: u64) -> Vec<Operation> {
        let calls = [
            (Call::Put { key: 1, value: 1 }, Body::Put),
            (Call::Get { key: 1 }, Body::Read(Vec::new())),
        ];
        let all = (0..CLIENTS).flat_map(|client| calls.clone().map(|call| (client, call)));
        all.map(|(client, (call, body))| Operation {
            client,
            called: from,
            call,
            returned: Some((from + 5, Response { revision: 2, body })),
        })
        .collect()
    }

    #[test]
    fn every_client_must_write_and_read_after_the_last_fault() {
        assert_eq!(unserved(&served(100), 100), None);
        let too_early = unserved(&served(99), 100).expect("nobody was served");
        assert!(too_early.contains("no write that client 1"), "{too_early}");
        let mut history = served(100);
        let last = history.last_mut().expect("there are clients");
        last.returned = None;
        let unanswered = unserved(&history, 100).expect("one read has no answer");
        assert!(unanswered.contains("no read that client 6"), "{unanswered}");
    }

    #[test]
    fn a_watch_of_some_keys_is_checked_against_those_keys() {
        let change = |revision, key| Change {
            revision,
            key,
            value: Some(revision),
        };
        let log = [change(2, 1), change(3, 7), change(4, 2)];
        let mut watched = Watched::new(Some(1..3), 2);
        watched.watch.complete_before = 5;
        watched.watch.seen = vec![log[0], log[2]];
        assert_eq!(watched.check(&log), Ok(()));
        watched.watch.seen.insert(1, log[1]);
        assert!(
            watched.check(&log).is_err(),
            "it reported a key outside its range"
        );
        watched.keys = None;
        assert_eq!(watched.check(&log), Ok(()));
    }
}
