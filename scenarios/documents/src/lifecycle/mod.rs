//! `document-lifecycle`: documents are deleted, created again and restored, and tokens are revoked, while a part of the
//! cluster is cut off.
//!
//! Each seed takes one script in turn, and draws its circumstances. There are no other faults, so every result is known.

mod client;
mod deletes;
mod leaderless;
mod observers;
mod quorum;
mod restores;
mod tokens;

use client::Users;
use holdfast_cluster::config::Config;
use holdfast_documents::DocumentsSection;
use holdfast_harness::{
    FullLane, Planted, Scenario, cluster,
    events::{EventMenu, remove_faults},
    expect::Checked,
    planted_bugs,
};
use holdfast_record::worker::ScenarioInfo;
use holdfast_runtime::ServiceList;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::Plan,
};
use holdfast_worker::{Run, info::describe};

/// The scenario.
pub struct DocumentLifecycle;

const NAME: &str = "document-lifecycle";
const SECOND: u64 = 1_000_000_000;
/// The scripts. Consecutive seeds take them in turn.
const MARKS: &[&str] = &[
    "deleted",
    "leaderless",
    "restored",
    "revoked",
    "observed",
    "without-quorum",
];

const BUGS: &[Planted] = planted_bugs! {
    "document-lifecycle" Full {
        "Y13" "edits-merged-singly" "holdfast-documents",
            "this project: \"pay 100 euros\" became \"pay 1000 euros\" after a partition",
            "a merge keeps the insertions of a deleted generation, and drops its deletions";
        "Y14" "copy-not-checked" "holdfast-documents",
            "this project: Hocuspocus sends queued updates before its whole state",
            "an offline client's edit brings a deleted document back";
        "Y15" "committed-entries-not-shared" "holdfast-replica",
            "this project: only uncommitted edits were exchanged without a leader",
            "two connected nodes stay apart if one has missed a committed edit";
        "Y16" "feed-ignores-restore" "holdfast-documents",
            "this project: a restore takes the numbers of updates back",
            "a follower of the change feed misses the edits after a restore";
        "Y17" "issuer-not-checked" "holdfast-documents",
            "this project: a revoked key issued tokens on a partitioned node",
            "a token outlives the API key that issued it";
        "Y19" "shown-before-stored" "holdfast-documents",
            "y-websocket's server broadcasts an update before it has persisted it",
            "a client sees an edit that a power cut then loses";
        "Y20" "silent-clients-remain" "holdfast-documents",
            "presence that ends only with a close frame",
            "the cursor of a client whose node is gone stays forever";
        "Y21" "read-before-stored" "holdfast-documents",
            "this project: stale reads included the journal's unsynced edits",
            "a read returns an edit that a power cut then loses";
        "Y22" "edit-needs-quorum" "holdfast-documents",
            "common design error: a local write begins with a consistent read",
            "a node without a quorum rejects edits with w=1";
        "Y23" "revocation-error-ignored" "holdfast-documents",
            "common bug: an error from the commit is only logged",
            "a node without a quorum acknowledges a revocation";
        "Y24" "local-token-key" "holdfast-documents",
            "common session bug: each server generates a signing key if it finds none",
            "a node without a quorum issues a token that no other node accepts";
        "Y25" "pending-edits-listed" "holdfast-documents",
            "the dirty read anomaly",
            "a list shows edits that are not committed";
        "Y26" "unmerged-edits-decoded" "holdfast-documents",
            "Yjs keeps updates whose dependencies are missing outside the document",
            "the export of the edits that lost against a delete is incomplete";
        "Y27" "awareness-not-forwarded" "holdfast-documents",
            "Yjs servers behind a load balancer, which share only documents",
            "a client does not see the cursors of other nodes' clients";
        "Y28" "awareness-journaled" "holdfast-documents",
            "common bug: ephemeral messages share the durable channel",
            "names and cursors are written to disk";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 32,
    marks: MARKS,
    clients: 1,
    faults: plan,
    events: EventMenu::NONE,
    max_clock_error_ns: Some(SECOND),
    simulate: |world, run| Box::pin(simulate(world, run)),
};

impl Scenario for DocumentLifecycle {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "documents through deletes, restores and revocations, while nodes are cut off",
            &[
                "edits that are merged in part",
                "deleted documents that return",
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
    // All partitions end at the horizon, so it must come after a script's timeouts.
    let mut menu = cluster::menu(NAME, 60 * SECOND, 60 * SECOND);
    menu.node_counts = vec![3, 5];
    let mut plan = Plan::draw(seed, &menu);
    remove_faults(&mut plan);
    plan
}

async fn simulate(world: World, _: Run) -> u64 {
    let seed = world.plan().seed;
    let mut rng = SeededRng::new(seed, Domain::Workload, 0);
    let compacts_often = rng.chance(0.5);
    cluster::start(&world, move |_, config| {
        // The time bounds hold for the default timeouts and budgets.
        config.raft = Config::default().raft;
        config.limits.request_memory_bytes = None;
        if compacts_often {
            config.raft.snapshot_entries = 16;
            config.raft.keep_entries = 4;
        }
        config.has_auth = true;
        config.set_services(ServiceList::new(&crate::CATALOG).with(DocumentsSection::default()));
    });

    // A plan that was edited or shrunk may have too few nodes for a partition.
    if world.plan().nodes < 3 {
        return 0;
    }
    let script = MARKS[(seed % MARKS.len() as u64) as usize];
    world.mark(script);
    let outside = world.clone();
    let client = world.client("client", move |host| async move {
        let users = Users::new(&outside, &host);
        if let Err(violation) = perform(script, &users, &mut rng).await {
            outside.report(violation);
        }
        users.heal();
        users.operations()
    });
    client.await.unwrap_or(0)
}

async fn perform(script: &str, users: &Users, rng: &mut SeededRng) -> Checked {
    if script == "without-quorum" {
        quorum::request_first_token(users, rng).await?;
    }
    users.await_cluster().await?;
    match script {
        "deleted" => deletes::run(users, rng).await,
        "leaderless" => leaderless::run(users, rng).await,
        "observed" => observers::run(users, rng).await,
        "restored" => restores::run(users, rng).await,
        "without-quorum" => quorum::run(users, rng).await,
        _ => tokens::run(users, rng).await,
    }
}
