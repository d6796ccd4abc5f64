//! `raft-kv` in the fast lane.

use super::{
    requests::Requests,
    workload::{self, Generator},
};
use crate::{
    check::{
        explained::explained,
        kv::{self, Change, Watch},
    },
    replicas::{ClientOptions, Cluster, MARKS, Setup, Workload},
};
use bytes::Bytes;
use holdfast_kv_core::{KeyRange, Kv, KvCommand, KvError, KvOutcome};
use holdfast_record::{SeedRecord, Timeline};
use holdfast_replica::Consistency;
use holdfast_replica_harness::settings::{Chosen, WATCH_LIMIT, choose};
use holdfast_sim::{
    check::{Violation, panics::without_panic},
    draw::{Domain, SeededRng},
    plan::{Plan, SwarmOption},
};
use std::{fmt, num::NonZeroU64};

const MS: u64 = 1_000_000;

/// The mean interval between a client's calls, to be multiplied by the number of clients. Together they make about 100
/// calls per second.
const PAUSE_PER_CLIENT: u64 = 7 * MS;

/// The options for running a plan.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The properties to check, or `None` for all.
    pub heeded: Option<&'static [&'static str]>,
    /// Whether to record a timeline.
    pub timeline: bool,
}

/// The result of a run.
#[derive(Debug)]
pub struct Ended {
    /// The first property violation and its time.
    pub broken: Option<(u64, Violation)>,
    /// The timeline, if requested.
    pub timeline: Option<Timeline>,
}

/// Runs a plan, checks the run, and writes its counters into `record`.
pub fn run(plan: Plan, run: &Options, record: &mut SeedRecord) -> Ended {
    let chosen = choose(&plan);
    let mean_pause = PAUSE_PER_CLIENT * u64::from(chosen.clients);
    if plan.has(SwarmOption::OddRequests) {
        let workload = Requests::new(&plan, &chosen, mean_pause);
        // This workload checks each response as it arrives.
        return run_with(plan, run, record, chosen, workload, |_| Ok(()));
    }
    let workload = KvWorkload::new(plan.seed, &chosen, mean_pause);
    run_with(plan, run, record, chosen, workload, check)
}

fn run_with<W: Workload<Machine = Kv>>(
    plan: Plan,
    run: &Options,
    record: &mut SeedRecord,
    chosen: Chosen,
    workload: W,
    check: fn(&Cluster<W>) -> Result<(), Violation>,
) -> Ended {
    let setup = Setup {
        settings: chosen.settings,
        segment_bytes: chosen.segment_bytes,
        snapshot_chunk_bytes: chosen.snapshot_chunk_bytes,
        machine: Kv::new(),
        clients: ClientOptions {
            clients: chosen.clients,
            attempt_timeout: 1_000 * MS,
            attempts: 20,
            retry_pause: 50 * MS,
        },
        transfers_every: chosen.transfers_every,
        rest_after: chosen.rest_after,
        marks: MARKS,
        plan,
    };
    let written = run.timeline.then(|| setup.plan.to_json());
    let mut cluster = Cluster::new(setup, workload, run.timeline);
    if let Some(heeded) = run.heeded {
        cluster.heed_only(heeded);
    }
    let ended = without_panic(|| {
        cluster.run();
        if cluster.violation().is_some() {
            return Ok(());
        }
        check(&cluster)
    });
    if let Err(violation) = ended {
        cluster.fail(violation);
    }
    let counts = cluster.counts();
    record.simulated_ns = cluster.now();
    record.messages = counts.messages;
    record.operations = counts.completed;
    record.unknown = counts.unknown;
    record.faults = counts
        .faults
        .iter()
        .map(|(kind, count)| (kind.to_string(), *count))
        .collect();
    record.marks = cluster.marks().counts();
    record.states = cluster.states().clone();
    record.trace_hash = format!("{:016x}", cluster.hash());
    let broken = cluster.violation().cloned();
    let timeline = written.and_then(|plan| cluster.finish_timeline(plan));
    Ended { broken, timeline }
}

/// Checks the properties of a completed run.
fn check(cluster: &Cluster<KvWorkload>) -> Result<(), Violation> {
    let history = history(cluster);
    let workload = cluster.workload();
    kv::witness(&history, &workload.changes)?;
    kv::linearizable(&history)?;
    kv::watches(&workload.watches(), &workload.changes)?;
    explained(&history, &workload.changes)?;
    workload.check_watches()
}

/// Returns the operations of the run, excluding watches and compactions.
fn history(cluster: &Cluster<KvWorkload>) -> Vec<kv::Operation> {
    let history = cluster.history().iter().filter_map(|operation| {
        let KvCall::Kv(call) = &operation.call else {
            return None;
        };
        let returned = match &operation.returned {
            Some((at, KvResponse::Kv(response))) => Some((*at, response.clone())),
            Some((_, other)) => panic!("unexpected response to {call:?}: {other:?}"),
            None => None,
        };
        Some(kv::Operation {
            client: operation.client,
            called: operation.called,
            call: call.clone(),
            returned,
        })
    });
    history.collect()
}

/// A client request in the fast lane.
#[derive(Clone, Debug, Hash)]
enum KvCall {
    /// An operation that is recorded in the history.
    Kv(kv::Call),
    /// Polls the client's watch for new changes.
    Watch {
        /// The revision to resume from.
        from: u64,
    },
    /// Compacts the history before a revision.
    Compact {
        /// The oldest revision to keep.
        revision: NonZeroU64,
    },
}

/// The response to a client request.
#[derive(Clone, Debug, Hash)]
enum KvResponse {
    /// The result of an operation in the history.
    Kv(kv::Response),
    /// The result of polling a watch.
    Watched {
        /// The changes, in order.
        changes: Vec<Change>,
        /// The revision to resume from.
        next: u64,
    },
    /// The requested revision has been compacted.
    Gone {
        /// The oldest revision that is kept.
        oldest: u64,
    },
    /// The compaction succeeded, or was rejected because the revision was already compacted.
    Compacted,
}

impl fmt::Display for KvCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KvCall::Kv(call) => write!(f, "{call}"),
            KvCall::Watch { from } => write!(f, "watch from rev {from}"),
            KvCall::Compact { revision } => write!(f, "compact before rev {revision}"),
        }
    }
}

impl fmt::Display for KvResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KvResponse::Kv(response) => write!(f, "{response}"),
            KvResponse::Watched { changes, next } => {
                write!(f, "{} changes, resume from rev {next}", changes.len())
            }
            KvResponse::Gone { oldest } => write!(f, "already compacted, oldest is rev {oldest}"),
            KvResponse::Compacted => write!(f, "compacted"),
        }
    }
}

/// One client.
#[derive(Clone, Debug)]
struct Actor {
    generator: Generator,
    has_session: bool,
    /// The highest revision that the client has seen.
    revision: u64,
    /// The client's watches. The last one is active.
    watches: Vec<Watch>,
}

/// The state of all clients, and the changes made by the committed log.
#[derive(Clone)]
struct KvWorkload {
    actors: Vec<Actor>,
    mean_pause: u64,
    watch_limit: usize,
    changes: Vec<Change>,
    /// The revision up to which `changes` have been collected.
    collected: u64,
    /// The highest revision that any client had seen when the faults ended.
    acknowledged: u64,
}

impl KvWorkload {
    fn new(seed: u64, chosen: &Chosen, mean_pause: u64) -> Self {
        let actor = |client: u32| {
            let mut rng = SeededRng::new(seed, Domain::Workload, u64::from(client) + (1 << 32));
            Actor {
                generator: Generator::new(seed, client, chosen.keys)
                    .with_lengths(chosen.lengths)
                    .with_transactions(chosen.transactions),
                has_session: rng.chance(chosen.sessions),
                revision: 1,
                watches: vec![watch_from(1)],
            }
        };
        KvWorkload {
            actors: (0..chosen.clients).map(actor).collect(),
            mean_pause,
            watch_limit: chosen.watch_limit,
            changes: Vec::new(),
            collected: 1,
            acknowledged: 0,
        }
    }

    /// Returns the maximum number of events per watch response. After the faults end, the default applies so that
    /// watchers catch up quickly.
    fn limit(&self) -> usize {
        match self.acknowledged {
            0 => self.watch_limit,
            _ => WATCH_LIMIT,
        }
    }

    /// Checks that every watch has received every revision acknowledged before the faults ended.
    fn check_watches(&self) -> Result<(), Violation> {
        for (client, actor) in self.actors.iter().enumerate() {
            let last = actor.watches.last().expect("a watch is under way");
            if last.complete_before <= self.acknowledged {
                let message = format!(
                    "the watch of client {client} ends before revision {}; revision {} was acknowledged before the faults ended",
                    last.complete_before, self.acknowledged
                );
                return Err(Violation::new("watch-progress", message));
            }
        }
        Ok(())
    }

    fn watches(&self) -> Vec<Watch> {
        let all = self.actors.iter().flat_map(|actor| &actor.watches);
        all.cloned().collect()
    }
}

/// Returns a watch that has received no events yet.
pub fn watch_from(from: u64) -> Watch {
    Watch {
        from,
        seen: Vec::new(),
        complete_before: from,
    }
}

impl Workload for KvWorkload {
    type Machine = Kv;
    type Call = KvCall;
    type Response = KvResponse;

    fn call(&mut self, client: u32) -> KvCall {
        let actor = &mut self.actors[client as usize];
        let watch = actor
            .watches
            .last()
            .expect("the first begins with the client");
        match actor.generator.rng().range(0, 1_000) {
            0..100 => KvCall::Watch {
                from: watch.complete_before,
            },
            100..102 => KvCall::Compact {
                revision: NonZeroU64::new(actor.revision).expect("revisions begin with 1"),
            },
            _ => KvCall::Kv(actor.generator.call()),
        }
    }

    fn healed(&mut self) {
        let revisions = self.actors.iter().map(|actor| actor.revision);
        self.acknowledged = revisions.max().unwrap_or(0);
    }

    fn closing(&mut self, client: u32) -> Option<KvCall> {
        let watches = &self.actors[client as usize].watches;
        let from = watches
            .last()
            .expect("a watch is under way")
            .complete_before;
        (from <= self.acknowledged).then_some(KvCall::Watch { from })
    }

    fn pause(&mut self, client: u32) -> u64 {
        let mean = self.mean_pause;
        self.actors[client as usize].generator.pause(mean)
    }

    fn has_session(&self, client: u32) -> bool {
        self.actors[client as usize].has_session
    }

    fn command(&self, call: &KvCall) -> Option<Bytes> {
        match call {
            KvCall::Kv(call) => workload::command(call).map(|command| command.encode()),
            KvCall::Watch { .. } => None,
            KvCall::Compact { revision } => Some(
                KvCommand::Compact {
                    revision: revision.get(),
                }
                .encode(),
            ),
        }
    }

    fn is_command(&self, call: &KvCall) -> bool {
        match call {
            KvCall::Kv(call) => workload::is_command(call),
            KvCall::Watch { .. } => false,
            KvCall::Compact { .. } => true,
        }
    }

    fn consistency(&self, call: &KvCall) -> Consistency {
        match call {
            KvCall::Watch { .. } => Consistency::Stale,
            _ => Consistency::Linearizable,
        }
    }

    fn committed(&mut self, machine: &Kv) {
        if machine.revision() < self.collected {
            return;
        }
        let (changes, next) = changes_since(machine, self.collected, usize::MAX)
            .expect("clients compact what they have seen");
        self.changes.extend(changes);
        self.collected = next;
    }

    fn read(&self, machine: &Kv, call: &KvCall) -> KvResponse {
        match call {
            KvCall::Kv(call) => KvResponse::Kv(workload::read(machine, call)),
            KvCall::Watch { from } => match changes_since(machine, *from, self.limit()) {
                Ok((changes, next)) => KvResponse::Watched { changes, next },
                Err(KvError::Compacted {
                    compact_revision, ..
                }) => KvResponse::Gone {
                    oldest: compact_revision,
                },
                Err(other) => {
                    panic!("a watch should fail only for a compacted revision: {other}")
                }
            },
            KvCall::Compact { .. } => unreachable!("a compaction is not a read"),
        }
    }

    fn response(&self, call: &KvCall, outcome: &holdfast_replica::Outcome) -> Option<KvResponse> {
        let outcome = workload::outcome(outcome)?;
        match (call, outcome) {
            (KvCall::Kv(call), outcome) => {
                workload::to_response(call, &outcome).map(KvResponse::Kv)
            }
            (
                KvCall::Compact { .. },
                KvOutcome::Compact { .. }
                | KvOutcome::Rejected {
                    error: KvError::Compacted { .. },
                    ..
                },
            ) => Some(KvResponse::Compacted),
            _ => None,
        }
    }

    fn learn(&mut self, client: u32, call: &KvCall, response: &KvResponse) {
        let actor = &mut self.actors[client as usize];
        match (call, response) {
            (KvCall::Kv(call), KvResponse::Kv(response)) => {
                actor.revision = actor.revision.max(response.revision);
                actor.generator.learn(call, response);
            }
            (KvCall::Watch { .. }, KvResponse::Watched { changes, next }) => {
                let watch = actor.watches.last_mut().expect("a watch is under way");
                watch.seen.extend(changes);
                watch.complete_before = *next;
            }
            (KvCall::Watch { .. }, KvResponse::Gone { oldest }) => {
                actor.watches.push(watch_from(*oldest));
            }
            (KvCall::Compact { .. }, KvResponse::Compacted) => {}
            other => unreachable!("response type does not match the request: {other:?}"),
        }
    }
}

/// Returns the changes starting at revision `from`, and the revision to resume from.
pub fn changes_since(machine: &Kv, from: u64, limit: usize) -> Result<(Vec<Change>, u64), KvError> {
    let mut changes = Vec::new();
    let next = machine.visit_events(&KeyRange::all(), from, limit, |revision, key, value| {
        changes.push(workload::change(revision, key, value));
    })?;
    Ok((changes, next))
}
