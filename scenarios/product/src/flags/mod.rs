//! `flags`: clients change flag sets through every operation, while others evaluate them on all nodes.
//!
//! An independent [model] predicts the responses to [editors](editor) and the results of [readers](reader). Every
//! result must include all changes that were acknowledged long enough before. [Concurrent writers](race) must not overwrite each
//! other's changes, and [browsers] must be notified of the last one. An [audit] follows the faults.
//!
//! If the nodes require API keys, an administrator also creates and revokes some, and keys create other keys and open [watches].

mod audit;
mod browsers;
mod delegation;
mod editor;
mod exports;
mod generate;
mod grpc;
mod inspect;
mod keys;
mod model;
mod observation;
mod race;
mod reader;
mod transport;
mod users;
mod watches;

use editor::Editor;
use futures_util::future::{LocalBoxFuture, join_all};
use holdfast_cluster::Catalog;
use holdfast_harness::{
    FullLane, Planted, Scenario, cluster, events::EventMenu, expect::Checked, planted_bugs,
};
use holdfast_host::Host;
use holdfast_record::worker::ScenarioInfo;
use holdfast_runtime::{ServiceList, catalog};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::{FaultKind, Plan, Target},
};
use holdfast_worker::info::describe;
use model::sets::Sets;
use reader::Reader;
use std::time::Duration;
use tokio::sync::watch;

/// The services of the full lane's nodes.
static CATALOG: Catalog = catalog![holdfast_flags_service::api::MANIFEST];

/// The scenario.
pub struct Flags;

const NAME: &str = "flags";
const SECOND: u64 = 1_000_000_000;
const WRITERS: u32 = 2;
const READERS: u32 = 4;
const BROWSERS: u32 = 4;
/// The sets of the editors. The first editor has only the first one.
const SETS: [&str; 3] = ["default", "staging", "Shop_1.eu"];
/// The staleness bound that the manual guarantees.
const FRESH: Duration = Duration::from_secs(2);
/// The first [`Domain::Workload`] entity of the scenario's random streams.
const ENTITY: u64 = 1 << 36;

const MARKS: &[&str] = &[
    "change-missed-and-told",
    "draft-approved",
    "flag-off",
    "flag-unanswered",
    "flag-stream-ended",
    "flags-not-modified",
    "other-editor-was-first",
    "outdated-draft-rejected",
    "own-draft-rejected",
    "revoked-key-rejected",
    "watch-of-invalid-key-ended",
];

const BUGS: &[Planted] = planted_bugs! {
    "flags" Full {
        "F1" "never-confirmed" "holdfast-flags-service",
            "any flag client that keeps its last known values indefinitely",
            "a partitioned node keeps serving outdated flags";
        "F2" "asked-itself" "holdfast-flags-service",
            "common lease bug: freshness is checked against the local copy",
            "a node checks whether its flags are current against its own state";
        "F3" "silence-forgiven" "holdfast-flags-service",
            "unleash-java-sdk#203 and others: a server error is treated as `not modified`",
            "a node treats no response from the cluster as `not modified`";
        "F4" "older-version-told" "holdfast-flags-service",
            "OFREP, flagConfigEtag: a fetch after a change returns the previous state",
            "a client that has seen a newer version is served an older one";
        "F5" "version-ignored" "holdfast-flags-state",
            "the lost update anomaly",
            "a flag file overwrites a version that its author has not seen";
        "F6" "change-not-counted" "holdfast-flags-state",
            "unleash-dotnet-sdk#310: an ETag that does not change with the content",
            "only the first version of a flag file reaches the nodes";
        "F7" "salted-by-version" "holdfast-flags-service",
            "growthbook-flutter#134: a hash change reassigns all users",
            "every change to a flag file reshuffles the users in a 10% rollout";
        "F8" "rules-kept" "holdfast-flags-service",
            "flagd#2012: a cached response is served with the ETag of a newer configuration",
            "the version advances, but the rules are never updated";
        "F9" "resumed-from-now" "holdfast-flags-service",
            "common event stream bug: Last-Event-ID is ignored, so a change between two connections is missed",
            "a resumed change stream delivers only future changes";
        "F10" "key-cache-ttl-ignored" "holdfast-runtime",
            "common configuration bug: a setting is parsed, but its default is used",
            "a node accepts a revoked API key for longer than `auth.cache_ttl`";
        "F11" "retry-shows-key" "holdfast-keys",
            "common idempotency bug: a replay mixes the stored outcome with new values",
            "a retry returns a key, which no node accepts";
        "F12" "key-named-after-secret" "holdfast-keys",
            "common leak: a secret is copied into a descriptive field",
            "the log and the tables contain a key";
        "F13" "key-scopes-unchecked" "holdfast-keys",
            "common privilege escalation: whoever may create keys may create any key",
            "a key grants a scope that it lacks";
        "F14" "key-expiry-not-inherited" "holdfast-keys",
            "common validation bug: a limit applies only to explicit values",
            "a key outlives its creator";
        "F15" "revocation-cascades" "holdfast-keys",
            "Vault's token hierarchy, in which a token is revoked with its parent",
            "a key is revoked with its creator";
        "F16" "key-check-needs-leader" "holdfast-keys",
            "common availability bug: authentication reads with the default consistency",
            "a node without a leader cannot check a stored key";
        "F17" "key-not-before-creation" "holdfast-keys",
            "JSON Web Tokens that are rejected as `used before issued` under clock skew",
            "a node whose clock is behind rejects a new key";
        "F18" "watch-ignores-revocation" "holdfast-kv",
            "common authorization bug: a stream trusts its credential until that expires",
            "an etcd watch continues after its key was revoked";
        "F19" "watch-ignores-expiry" "holdfast-kv",
            "common authorization bug: expiry is checked only when a stream opens",
            "an etcd watch continues after its key has expired";
        "F20" "flag-version-omitted" "holdfast-flags-service",
            "OFREP, in which the metadata of a bulk evaluation is optional",
            "a bulk evaluation does not name its version";
        "F21" "unconfirmed-flag-has-value" "holdfast-flags-service",
            "common flag server bug: an outage is reported as `off`",
            "a node without a quorum returns a value, so the provider does not use the application's default";
        "F22" "unconfirmed-file-empty" "holdfast-flags-service",
            "common proxy bug: an empty cache is served as an empty configuration",
            "a node without a quorum sends an empty file, so a polling SDK drops its flags";
        "F23" "unconfirmed-stream-empty" "holdfast-flags-service",
            "common streaming bug: a failed read is sent as the zero value",
            "a node without a quorum sends an empty message, so a streaming SDK drops its flags";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 40,
    marks: MARKS,
    // Two editors, the administrator, the delegator, the key holder, the watcher, the subscriber and the auditor.
    clients: WRITERS + READERS + BROWSERS + 8,
    faults: plan,
    events: EventMenu::cluster(&["flag"]),
    max_clock_error_ns: None,
    simulate: |world, _| Box::pin(simulate(world)),
};

impl Scenario for Flags {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "feature flags: all nodes assign a user the same variant and see changes in time",
            &[
                "disabled features that stay on",
                "users who lose a feature during its rollout",
            ],
            vec![FULL.info()],
        )
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&FULL)
    }
}

fn plan(seed: u64) -> Plan {
    let mut plan = cluster::faults(seed, &cluster::menu(NAME, 30 * SECOND, 40 * SECOND));
    // A node can serve stale flags only if it is cut off from its peers for longer than the staleness bound.
    let mut rng = SeededRng::new(seed, Domain::Workload, ENTITY + 3);
    if plan.nodes > 1 && plan.horizon_ns > 20 * SECOND && rng.chance(0.6) {
        let at = rng.range(3 * SECOND, plan.horizon_ns - 10 * SECOND);
        let until = at + rng.range(4 * SECOND, 10 * SECOND);
        let side = vec![Target::Node(rng.range(0, plan.nodes.into()) as u32)];
        plan.add(at, Some(until), FaultKind::Partition { side });
    }
    plan
}

async fn simulate(world: World) -> u64 {
    let has_keys = users::has_keys(&world);
    cluster::start(&world, move |_, config| {
        config.set_services(ServiceList::new(&CATALOG));
        if has_keys {
            users::require_keys(config);
        }
    });
    work(world).await
}

/// Runs the clients and their checks. Returns the number of operations.
pub async fn work(world: World) -> u64 {
    let sets = Sets::default();
    let (end_edits, edits_ended) = watch::channel(None);

    let mut editors = Vec::new();
    for (name, own) in [("editor-1", &SETS[..1]), ("editor-2", &SETS[1..])] {
        editors.push(spawn(&world, &sets, name, move |world, host, sets| {
            Editor::new(&world, &host, &sets, name).run(own)
        }));
    }
    let mut others = Vec::new();
    for number in 1..=WRITERS {
        let name = format!("writer-{number}");
        others.push(spawn(&world, &sets, &name.clone(), |world, host, _| {
            race::run(world, host, name)
        }));
    }
    for number in 1..=READERS {
        others.push(spawn(
            &world,
            &sets,
            &format!("reader-{number}"),
            |world, host, sets| Reader::new(&world, &host, &sets).run(),
        ));
    }
    for number in 0..BROWSERS {
        let edits_ended = edits_ended.clone();
        others.push(spawn(
            &world,
            &sets,
            &format!("browser-{}", number + 1),
            move |world, host, sets| {
                browsers::listen(world, host, sets, edits_ended, number.into())
            },
        ));
    }
    others.push(spawn(&world, &sets, "subscriber", |world, host, sets| {
        Reader::new(&world, &host, &sets).subscribe()
    }));
    if users::has_keys(&world) {
        others.push(spawn(&world, &sets, "administrator", |world, host, _| {
            keys::run(world, host)
        }));
        others.push(spawn(&world, &sets, "delegator", |world, host, _| {
            delegation::run(world, host)
        }));
        others.push(spawn(&world, &sets, "key-holder", |world, host, _| {
            keys::hold(world, host)
        }));
        others.push(spawn(&world, &sets, "watcher", |world, host, _| {
            watches::run(world, host)
        }));
    }

    let mut counts = join_all(editors).await;
    end_edits.send_replace(Some(world.now()));
    counts.extend(join_all(others).await);
    cluster::settle(&world).await;
    counts.push(spawn(&world, &sets, "auditor", audit::run).await);
    counts.into_iter().sum()
}

/// Starts a client that reports its first violation. The returned future yields its number of operations.
fn spawn<F: Future<Output = Checked<u64>> + Send + 'static>(
    world: &World,
    sets: &Sets,
    name: &str,
    main: impl FnOnce(World, Host, Sets) -> F + Send + 'static,
) -> LocalBoxFuture<'static, u64> {
    let own = world.clone();
    let sets = sets.clone();
    let client = world.client(name, move |host| async move {
        main(own.clone(), host, sets)
            .await
            .map_err(|violation| own.report(violation))
    });
    Box::pin(async move { client.await.and_then(Result::ok).unwrap_or(0) })
}
