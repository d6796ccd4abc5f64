//! `raft-kv` in the full lane: complete nodes and HTTP clients.
//!
//! [`stage`] observes every node, [`people`] has the clients, watchers and operator, and [`judge`] runs the final
//! checks. Some runs add a final phase: single-node recovery ([`alone`]), an old data directory ([`foreign`]), or an
//! outdated member list ([`lists`]).

mod alone;
mod foreign;
mod judge;
mod lists;
mod people;
mod rejoin;
mod stage;

use super::{
    settings::{Chosen, choose},
    workload::{Lengths, is_command},
};
use crate::{
    Outcome, Run,
    cluster::{self, Life, endpoints, name},
    record::{cpu_ns, failure},
};
use holdfast_host::Host;
use holdfast_node::{Node, NodeError, TestHooks, config::NodeConfig, race::First};
use holdfast_record::{Failure, TimelineEvent};
use holdfast_replica::{Mutant, StartError, StoreError};
use holdfast_sim::{
    check::{
        Violation,
        kv::{self, Change, Operation},
    },
    draw::{Domain, Draws},
    full::{self, Settings},
    plan::FaultPlan,
};
use people::{ask, operate, watch};
use stage::{Stage, Watched};
use std::{sync::Arc, time::Duration};
use tokio::sync::Notify;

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
    "transfer-accepted",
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
/// The time that a node waits for in-flight requests during shutdown.
const DRAIN: Duration = Duration::from_millis(500);
/// The progress notification interval of an idle watch: well below the time left after the last fault.
const WATCH_PROGRESS: Duration = Duration::from_millis(500);

/// The [`Domain::Workload`] RNG stream for the nodes' test hooks.
const TEST_HOOKS: u64 = 1 << 35;

/// The results collected from the clients and the checker.
struct Told {
    history: Vec<Operation>,
    watches: Vec<Watched>,
    /// The changes made by the committed log.
    changes: Vec<Change>,
}

impl Told {
    fn check(&self) -> Result<(), Violation> {
        kv::witness(&self.history, &self.changes)?;
        kv::linearizable(&self.history)?;
        let mut watches = self.watches.iter();
        watches.try_for_each(|watched| watched.check(&self.changes))
    }
}

/// Runs a plan and checks the result.
pub fn run(plan: FaultPlan, run: &Run) -> Outcome {
    let mutant = run.mutant.and_then(|planted| planted.replica());
    let kv_mutant = run.mutant.and_then(|planted| planted.kv());
    let chosen = choose(&plan, mutant);
    // Two more clients: the operator and the checker.
    let mut settings = Settings::new(plan, CLIENTS + WATCHERS + 2);
    settings.timeline = run.timeline;
    settings.marks = MARKS;
    let began = cpu_ns();
    let black_box = run.black_box;
    let mut ended = full::run(settings, move |world| {
        simulate(Stage::new(world, black_box), chosen, (mutant, kv_mutant))
    });
    let mut record = ended.record();
    record.cpu_ns = cpu_ns() - began;
    if let Some(told) = ended.output {
        let answered = told.history.iter().filter(|o| o.returned.is_some()).count() as u64;
        record.operations = answered;
        record.unknown = told.history.len() as u64 - answered;
        if record.failure.is_none()
            && let Err(violation) = told.check()
        {
            let failure = failure(&(record.simulated_ns, violation));
            if let Some(timeline) = &mut ended.timeline {
                timeline.events.push(broke(&failure));
                timeline.events.sort_by_key(TimelineEvent::at);
            }
            record.failure = Some(failure);
        }
    }
    Outcome {
        record,
        timeline: ended.timeline,
    }
}

/// Returns the timeline event for a violation in the history, which is detected only after the run.
fn broke(failure: &Failure) -> TimelineEvent {
    TimelineEvent::Violation {
        at: failure.at_ns,
        lane: failure.node,
        property: failure.property.clone(),
        message: failure.message.clone(),
    }
}

async fn simulate(
    stage: Stage,
    chosen: Chosen,
    (mutant, kv_mutant): (Option<Mutant>, Option<holdfast_kv::Mutant>),
) -> Told {
    let world = stage.world.clone();
    let nodes = world.plan().nodes;
    let stops: Arc<Vec<Notify>> = Arc::new((0..nodes).map(|_| Notify::new()).collect());
    // Small chunks and a small window make a transfer last long enough to overlap with faults. One chunk per one-way
    // delay gives at least 50 KB/s, or 5 MB/s with long values, so the transfer does not outlast the run.
    let network = &world.plan().network;
    let piece_ns = match chosen.lengths == Lengths::LONG {
        true => 100,
        false => 10_000,
    };
    let least = (network.delay_min_ns + network.delay_tail_ns) / piece_ns;
    let mut draws = Draws::new(world.plan().seed, Domain::Workload, TEST_HOOKS);
    let snapshot_chunk_bytes = draws.magnitude(least.max(64), 2 * least.max(2_048));
    let snapshot_window = snapshot_chunk_bytes * draws.range(1, 5);
    for node in 0..nodes {
        let hooks = TestHooks {
            mutant,
            kv_mutant,
            observer: Some(stage.observer(node)),
            snapshot_chunk_bytes: snapshot_chunk_bytes as usize,
            snapshot_window,
            ..TestHooks::default()
        };
        let (stage, config, stops) = (stage.clone(), config(node, nodes, &chosen), stops.clone());
        world.machine(&name(node), move |host| {
            let (config, hooks) = (config.clone(), hooks.clone());
            live(stage.clone(), host, node, config, hooks, stops.clone())
        });
    }
    let endpoints = endpoints(nodes);
    let clients: Vec<_> = (0..CLIENTS)
        .map(|number| {
            let (stage, endpoints) = (stage.clone(), endpoints.clone());
            let chosen = chosen.clone();
            world.client(&format!("client-{}", number + 1), move |host| async move {
                ask(stage, host, number, endpoints, &chosen).await
            })
        })
        .collect();
    let watchers: Vec<_> = (0..WATCHERS)
        .map(|number| {
            let (stage, endpoints) = (stage.clone(), endpoints.clone());
            world.client(&format!("watcher-{}", number + 1), move |host| {
                watch(stage, host, number, endpoints, chosen.keys)
            })
        })
        .collect();
    let operator = {
        let (stage, endpoints) = (stage.clone(), endpoints.clone());
        world.client("operator", move |host| {
            operate(stage, host, endpoints, stops)
        })
    };
    world.until_end().await;
    let mut history = Vec::new();
    for client in clients {
        history.extend(client.await.into_iter().flatten());
    }
    operator.await;
    let timeout = Duration::from_nanos(chosen.settings.raft.election_timeout);
    let settled = (world.horizon() + timeout * SETTLING).as_nanos() as u64;
    let plan = world.plan();
    let unanswered = match plan.faults.is_empty() && plan.network.loss == 0.0 {
        true => never_answered(&history),
        false => None,
    };
    // Clients with planned calls may make none after the last fault. The checker always does.
    let all_ask = plan.calls.is_none();
    if let Some(message) = unanswered.or_else(|| unserved(&history, settled).filter(|_| all_ask)) {
        world.fail("liveness", message, None);
    }
    let mut watches = Vec::new();
    for watcher in watchers {
        watches.extend(watcher.await.into_iter().flatten());
    }
    let judge = {
        let (stage, endpoints) = (stage.clone(), endpoints.clone());
        world.client("judge", move |host| async move {
            let told = judge::judge(
                stage.clone(),
                host.clone(),
                &endpoints,
                timeout,
                chosen.keys,
            )
            .await;
            let changes = stage.changes();
            let scene = alone::Scene {
                stage: &stage,
                host: &host,
                endpoints: &endpoints,
                election_timeout: timeout,
            };
            match (alone::choose(&stage), foreign::choose(&scene)) {
                _ if !stage.world.failures().is_empty() => {}
                (Some(recovery), _) => alone::go_on(&scene, recovery).await,
                (None, Some(returned)) => foreign::go_on(&scene, returned).await,
                (None, None) => {
                    if let Some(member) = rejoin::choose(&scene) {
                        rejoin::go_on(&scene, member).await;
                    } else if let Some(old) = lists::choose(&scene) {
                        lists::go_on(&scene, old).await;
                    }
                }
            }
            (told, changes)
        })
    };
    let mut changes = Vec::new();
    if let Some(((asked, watched), seen)) = judge.await {
        history.extend(asked);
        watches.extend(watched);
        changes = seen;
    }
    Told {
        history,
        watches,
        changes,
    }
}

/// Describes the first operation that got no response, if any.
fn never_answered(history: &[Operation]) -> Option<String> {
    let lost = history.iter().find(|o| o.returned.is_none())?;
    Some(format!(
        "{}, called at {:.3} s, got no response although no fault had occurred",
        lost.call,
        lost.called as f64 / 1e9
    ))
}

/// Describes the first client that completed no write or no read started after `settled`, if any.
fn unserved(history: &[Operation], settled: u64) -> Option<String> {
    let is_served = |client: u32, is_write: bool| {
        history.iter().any(|operation| {
            operation.client == client
                && operation.called >= settled
                && operation.returned.is_some()
                && is_command(&operation.call) == is_write
        })
    };
    (0..CLIENTS).find_map(|client| {
        let missing = [(true, "write"), (false, "read")];
        let missing = missing.iter().find(|(kind, _)| !is_served(client, *kind));
        missing.map(|(_, what)| {
            format!(
                "no {what} that client {} sent after {:.3} s, long after the last fault, got a response",
                client + 1,
                settled as f64 / 1e9
            )
        })
    })
}

fn config(node: u32, nodes: u32, chosen: &Chosen) -> NodeConfig {
    let mut config = cluster::config(node, nodes, chosen);
    config.limits.watch_progress = WATCH_PROGRESS;
    config
}

/// Runs a node's process from startup to exit.
async fn live(
    stage: Stage,
    host: Host,
    node: u32,
    mut config: NodeConfig,
    hooks: TestHooks,
    stops: Arc<Vec<Notify>>,
) {
    let outside = stage.world.clone();
    config
        .cluster
        .peers
        .retain(|peer, _| stage.is_told(node, *peer as u32 - 1));
    let life = Life::begin(&outside, node);
    loop {
        let running = match Node::start_with(host.clone(), config.clone(), hooks.clone()).await {
            Ok(running) => running,
            Err(
                NodeError::LeftBehind { .. }
                | NodeError::Replica(StartError::Store {
                    error: StoreError::Refused(_),
                    ..
                }),
            ) => {
                return outside.mark("left-behind");
            }
            Err(
                NodeError::StillThere { .. }
                | NodeError::RecoveryRefused
                | NodeError::OtherData { .. }
                | NodeError::Called { .. },
            ) => return,
            Err(error) => return life.cannot_start(&error),
        };
        let told = life.last(&running, &stops[node as usize]).await;
        if running.starts_again() {
            running.shutdown(Duration::ZERO).await;
            continue;
        }
        // Data is never rolled back before a run's final phase.
        let is_bug =
            |why: &str| why.contains("was committed here") && outside.now() < outside.horizon();
        return match told {
            First::One(why) if why.contains("engine cluster recover") && !is_bug(&why) => {
                outside.mark("left-behind");
            }
            told => life.end(running, told, DRAIN).await,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_sim::check::kv::{Answer, Body, Call};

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
            returned: Some((from + 5, Answer { revision: 2, body })),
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
    fn a_watch_of_some_keys_is_held_against_those_keys() {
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
            "it told of a key it is not for"
        );
        watched.keys = None;
        assert_eq!(watched.check(&log), Ok(()));
    }
}
