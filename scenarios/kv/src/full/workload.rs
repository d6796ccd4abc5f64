//! The workload: request clients, watchers and an operator.

use super::{
    super::{
        SHORT_HORIZON_NS,
        http::{self, CompareBy, execute, key_range},
    },
    ATTEMPT, CLIENTS, SharedState, WATCH_PROGRESS, Watched, is_served, settled_at,
};
use holdfast_api::ProblemKind;
use holdfast_client::{Client, ClientConfig, ClientError, Retry, Watch, WatchItem};
use holdfast_host::Host;
use holdfast_kv_fast_lane::{
    check::kv::{Call, Operation, Response},
    workload::{Generator, is_command},
};
use holdfast_record::{PlannedCall, TimelineEvent};
use holdfast_replica_harness::settings::{Chosen, Lengths};
use holdfast_runtime::NodeConfig;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    plan::Calls,
};
use std::{ops::Range, time::Duration};

/// A client's mean delay between calls. Including latency, this gives about 100 calls per second in total.
const PAUSE_NS: u64 = 45_000_000;
/// The operator's mean delay between actions.
const OPERATOR_PAUSE_NS: u64 = 5_000_000_000;
/// The mean lifetime of a watch on a key range before it is replaced.
const WATCH_NS: u64 = 8_000_000_000;
/// The time after which a watcher leaves a silent node. As in production, it spans several progress notifications.
const WATCH_SILENCE: Duration = WATCH_PROGRESS.saturating_mul(8);
/// The time for which a client retries.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Additional [`Domain::Workload`] RNG streams. Those of the clients are numbered from zero.
const WATCHER: u64 = 1 << 33;
const OPERATOR: u64 = 1 << 34;
/// The fraction of long values in seeds that favour them, high enough to cover a retried write whose outcome is too
/// large to cache.
const LONG_VALUES: f64 = 1.0 / 2.0;

/// Makes one call and records its outcome. Returns `None` if it was definitely not executed.
pub(super) async fn call(
    shared: &SharedState,
    client: &Client,
    by: CompareBy,
    (number, lane): (u32, u32),
    call: Call,
) -> Option<Operation> {
    let world = &shared.world;
    let called = world.now().as_nanos() as u64;
    let is_write = is_command(&call);
    if is_write {
        shared.write_begins();
    }
    let result = execute(client, by, &call).await;
    if is_write {
        shared.write_ends();
    }
    let now = world.now().as_nanos() as u64;
    let returned = match result {
        Ok(response) => {
            shared.acknowledge(response.revision);
            Some((now, response))
        }
        Err(error) if error.is_definite() => {
            if !http::is_passing(&call, &error) {
                world.fail("refusal", format!("{call} was rejected: {error}"), None);
            }
            return None;
        }
        Err(error) => {
            if error.problem_kind() == Some(ProblemKind::OutcomeNotRetained) {
                world.mark("outcome-too-long-to-keep");
            }
            None
        }
    };
    world.timeline(|_, recording| {
        recording.push(TimelineEvent::Operation {
            at: called,
            until: returned.as_ref().map(|(at, _)| *at),
            lane,
            label: label(&call, returned.as_ref().map(|(_, response)| response)),
        });
    });
    Some(Operation {
        client: number,
        called,
        call,
        returned,
    })
}

fn label(call: &Call, response: Option<&Response>) -> String {
    match response {
        Some(response) => format!("{call} -> {response}"),
        None => format!("{call}, no response"),
    }
}

/// Returns the clients' value lengths, given those chosen for the seed.
fn lengths(chosen: Lengths) -> Lengths {
    Lengths {
        share: if chosen == Lengths::LONG {
            LONG_VALUES
        } else {
            chosen.share
        },
        longest: NodeConfig::default().limits.value_bytes,
        ..chosen
    }
}

/// Runs a client. Half of the clients use sessions and retry; the others make one attempt per call.
pub(super) async fn run_client(
    shared: SharedState,
    host: Host,
    number: u32,
    endpoints: Vec<String>,
    chosen: &Chosen,
) -> Vec<Operation> {
    let plan = shared.world.plan();
    let mut generator = Generator::new(plan.seed, number, chosen.keys)
        .with_lengths(lengths(chosen.lengths))
        .with_transactions(chosen.transactions);
    let mut config = match number % 2 {
        0 => ClientConfig {
            retry: Retry::For(TIMEOUT),
            ..ClientConfig::new(endpoints)
        },
        _ => ClientConfig::single_attempt(endpoints),
    };
    config.connect_timeout = ATTEMPT;
    config.attempt_timeout = ATTEMPT;
    let client = Client::new(&host, config);
    let by = match number < CLIENTS / 2 {
        true => CompareBy::Txn,
        false if chosen.transactions => CompareBy::TagAndPages,
        false => CompareBy::Tag,
    };
    let identity = (number, plan.nodes + number);
    let mut history = Vec::new();
    let mut planned = Calls::new(&plan);
    let mut drawn = 0;
    // A short run would otherwise make most of its calls after the faults.
    let settled = settled_at(&shared.world, chosen);
    let is_done = |history: &[Operation]| {
        let is_served = |is_write| is_served(history, number, settled, is_write);
        plan.horizon_ns == SHORT_HORIZON_NS && is_served(true) && is_served(false)
    };
    while !shared.world.is_quiescing() && !is_done(&history) {
        let now = shared.world.now().as_nanos() as u64;
        let mut pause = generator.pause(PAUSE_NS);
        if let Some(next) = planned.take(number) {
            // Still generate the calls that the plan omits, so that the remaining calls are unchanged.
            for _ in drawn..next.number {
                generator.call();
                generator.pause(PAUSE_NS);
            }
            drawn = next.number;
            pause = next.at_ns.saturating_sub(now);
        } else if planned.are_planned() {
            break;
        }
        let planned_call = PlannedCall {
            at_ns: now + pause,
            client: number,
            number: drawn,
        };
        drawn += 1;
        host.sleep(Duration::from_nanos(pause)).await;
        shared
            .world
            .timeline(|_, recording| recording.called(planned_call));
        let request = generator.call();
        let Some(operation) = call(&shared, &client, by, identity, request).await else {
            continue;
        };
        if let Some((_, response)) = &operation.returned {
            generator.learn(&operation.call, response);
        }
        history.push(operation);
    }
    history
}

/// Runs a watcher. Every second watcher watches all keys from the first revision. The others watch a key range from a
/// recent revision, and periodically switch ranges. Each runs until it has received everything that was acknowledged
/// when the last fault ended.
pub(super) async fn watch(
    shared: SharedState,
    host: Host,
    number: u32,
    endpoints: Vec<String>,
    keys: u32,
) -> Vec<Watched> {
    let config = ClientConfig {
        connect_timeout: ATTEMPT,
        watch_silence: WATCH_SILENCE,
        ..ClientConfig::new(endpoints)
    };
    let client = Client::new(&host, config);
    let plan = shared.world.plan();
    let entity = WATCHER + u64::from(number);
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, entity);
    let end = shared.world.horizon() + Duration::from_nanos(plan.liveness_ns);
    let watches_all = number.is_multiple_of(2);
    let mut watched = Vec::new();
    let mut from = 1;
    loop {
        let keys = (!watches_all).then(|| some_keys(&mut rng, keys));
        let until = if watches_all {
            end
        } else {
            (shared.world.now() + Duration::from_nanos(rng.exponential(WATCH_NS))).min(end)
        };
        let current = Watched::new(keys, from);
        let (current, next) = watch_once(&shared, &host, &client, current, until, end).await;
        watched.push(current);
        match next {
            Next::Over => return watched,
            Next::Elsewhere => {
                // Start slightly in the past, so that a lagging node can also serve the watch.
                let back = rng.range(0, 50);
                from = shared.acknowledged().saturating_sub(back).max(1);
                if from > 1 {
                    shared.world.mark("watch-began-later");
                }
            }
            Next::From(oldest) => from = oldest,
        }
    }
}

/// Picks a random range of one or more keys.
fn some_keys(rng: &mut SeededRng, keys: u32) -> Range<u32> {
    let first = rng.range(0, u64::from(keys)) as u32;
    first..first + 1 + rng.range(0, u64::from(keys - first)) as u32
}

/// The next step after a watch ends.
enum Next {
    /// Stop watching.
    Over,
    /// Start another watch.
    Elsewhere,
    /// Start another watch from the oldest retained revision.
    From(u64),
}

async fn watch_once(
    shared: &SharedState,
    host: &Host,
    client: &Client,
    mut watched: Watched,
    until: Duration,
    end: Duration,
) -> (Watched, Next) {
    let world = &shared.world;
    let keys = match &watched.keys {
        Some(keys) => key_range(keys.clone()),
        None => http::everything(),
    };
    let recorded = &mut watched.watch;
    let mut watch = client.watch(keys, Some(recorded.from));
    let mut connections = 0;
    loop {
        if world.now() >= world.horizon() {
            let target_revision = shared.acknowledged_at_horizon();
            if world.is_quiescing() && recorded.complete_before > target_revision {
                return (watched, Next::Over);
            }
            if world.now() >= end {
                let message = format!(
                    "long after the last fault, a watch has delivered only events before revision {}; revision \
                     {target_revision} was acknowledged when the faults ended",
                    recorded.complete_before
                );
                world.fail("liveness", message, None);
                return (watched, Next::Over);
            }
        } else if world.now() >= until {
            return (watched, Next::Elsewhere);
        }
        // An in-flight item is not lost on timeout: the watch keeps it.
        let Ok(item) = host.timeout(ATTEMPT, watch.next()).await else {
            continue;
        };
        match item {
            Ok(item) => {
                if watch.connections() > connections && connections > 0 {
                    world.mark("watch-resumed");
                }
                connections = watch.connections();
                let is_event = record_item(recorded, item);
                if is_event && watched.keys.is_some() {
                    world.mark("watch-of-some-keys-told");
                }
            }
            Err(ClientError::Rejected(problem)) if problem.kind == ProblemKind::Compacted => {
                world.mark("watch-lost-to-compaction");
                let oldest = problem.extra.get("compact_revision");
                let oldest = oldest.and_then(|revision| revision.as_u64());
                let oldest = oldest.expect("a rejection reports the remainder");
                return (watched, Next::From(oldest));
            }
            Err(error) if error.is_definite() && !http::is_passing_moment(&error) => {
                world.fail("watch", error.to_string(), None);
                return (watched, Next::Over);
            }
            // No node was reachable for a while.
            Err(_) => {}
        }
    }
}

/// Records a watch item. Returns whether it contained events.
pub(super) fn record_item(
    recorded: &mut holdfast_kv_fast_lane::check::kv::Watch,
    item: WatchItem,
) -> bool {
    match item {
        WatchItem::Events { revision, events } => {
            let changes = events.iter().map(|event| http::change(revision, event));
            recorded.seen.extend(changes);
            recorded.complete_before = revision + 1;
            true
        }
        WatchItem::Progress { revision } => {
            recorded.complete_before = recorded.complete_before.max(revision + 1);
            false
        }
    }
}

/// Compacts the history from time to time.
pub(super) async fn keep_compacting(shared: SharedState, host: Host, endpoints: Vec<String>) {
    let world = &shared.world;
    let plan = world.plan();
    let lane = plan.nodes + CLIENTS + super::WATCHERS;
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, OPERATOR);
    let mut config = ClientConfig::new(endpoints);
    config.retry = Retry::For(ATTEMPT * 2);
    config.connect_timeout = ATTEMPT;
    config.attempt_timeout = ATTEMPT;
    let client = Client::new(&host, config);
    while !world.is_quiescing() {
        let pause = rng.exponential(OPERATOR_PAUSE_NS);
        host.sleep(Duration::from_nanos(pause)).await;
        let result = compact(&shared, &client, lane, rng.magnitude(1, 4_000)).await;
        if let Err(error) = result
            && error.is_definite()
            && !http::is_passing_moment(&error)
        {
            world.fail(
                "refusal",
                format!("a compaction was rejected: {error}"),
                None,
            );
        }
    }
}

/// Compacts all but the last `retained` revisions.
async fn compact(
    shared: &SharedState,
    client: &Client,
    lane: u32,
    retained: u64,
) -> Result<(), ClientError> {
    let revision = shared.acknowledged().saturating_sub(retained).max(1);
    let world = &shared.world;
    world.note(lane, || format!("compact before rev {revision}"));
    match client.compact(revision).await {
        Ok(_) => {
            world.mark("compacted");
            Ok(())
        }
        // Already compacted to a later revision.
        Err(ClientError::Rejected(problem)) if problem.kind == ProblemKind::Compacted => Ok(()),
        Err(error) => Err(error),
    }
}

/// Watches all keys from `from` up to and including `revision`.
pub(super) async fn read_up_to(
    client: &Client,
    from: u64,
    revision: u64,
) -> Result<Watched, ClientError> {
    let mut watched = Watched::new(None, from);
    let mut watch: Watch = client.watch(http::everything(), Some(from));
    while watched.watch.complete_before <= revision {
        record_item(&mut watched.watch, watch.next().await?);
    }
    Ok(watched)
}
