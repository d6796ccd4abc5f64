//! `publish`: every version of a published table is a state that the table has had, in order, and the last one is its
//! final state. Rows that retention drops from the cluster stay in the Delta table.

pub mod bucket;
mod command;
mod reader;
mod replacing;

use crate::columns::{
    clickhouse,
    client::{Rows, execute},
};
use bucket::Bucket;
use holdfast_api::launch::Overrides;
use holdfast_columns::{api::ChangeReply, publish::FileLimits};
use holdfast_harness::{
    FullLane, Planted, Scenario, client::TestClient, cluster, events::EventMenu, planted_bugs,
};
use holdfast_node::config::EngineConfig;
use holdfast_record::worker::ScenarioInfo;
use holdfast_runtime::{Hooks, NodeConfig};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use holdfast_worker::{info::describe, step_log::mismatch};
use reader::Version;
use std::{collections::BTreeMap, time::Duration};

/// The scenario.
pub struct Publishing;

const NAME: &str = "publish";
const SECOND: u64 = 1_000_000_000;
/// Only the second has a retention rule.
const TABLES: [&str; 3] = ["kept", "archived", replacing::TABLE];
/// The time for the last changes to be published. It covers a connection that has to time out.
const CATCH_UP: Duration = Duration::from_secs(150);
/// The number of rows that any file may have.
const SMALL_FILE_ROWS: u64 = 1024;
/// The [`Domain::Workload`] entity of the random stream for the limits on files.
const LIMITS: u64 = 1 << 45;

/// The number of rows in each batch.
type Batches = BTreeMap<u32, u64>;

const BUGS: &[Planted] = planted_bugs! {
    "publish" Full {
        "PB1" "commit-error-ignored" "holdfast-columns",
            "common sink bug: an error from the commit is only logged",
            "rows are dropped from the cluster although their Delta version was not written";
        "PB2" "retention-not-recorded" "holdfast-columns",
            "common change data capture bug: a purge is replicated as a deletion",
            "after a failed commit, rows that retention has dropped are also removed from the Delta table";
        "PB3" "delta-conflict-retried" "holdfast-columns",
            "Delta Lake's blind appends, which are retried after a conflict",
            "two writers publish the same rows";
        "PB4" "delta-log-read-late" "holdfast-columns",
            "Holdfast's `engine columns publish`, which took its snapshot first",
            "a slow writer restores rows whose deletion has been published";
        "PB5" "delta-file-not-verified" "holdfast-columns",
            "common tiering bug: an acknowledged upload is trusted",
            "rows are dropped from the cluster although the store does not have their file";
        "PB6" "delta-files-not-split" "holdfast-columns",
            "the write amplification of copy-on-write tables",
            "a change to the newest rows rewrites a large file";
        "PB7" "replaced-rows-remain" "holdfast-columns",
            "ClickHouse's OPTIMIZE without FINAL, which may do nothing",
            "replaced rows are still published after OPTIMIZE TABLE";
        "PB8" "delta-file-bytes-unlimited" "holdfast-columns",
            "common batching bug: a limit on rows stands in for one on bytes",
            "wide rows give a file that exceeds the size limit";
        "PB9" "delta-merge-unlimited" "holdfast-columns",
            "common compaction bug: the writer's limit is not applied to merges",
            "a merged file exceeds the limit on rows";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 10,
    marks: &[
        "checkpoint-written",
        "client-lost-race",
        "client-published",
        "replaced-rows-published",
        "rows-archived",
        "sent-again",
    ],
    // The writers, the second publisher, the checker and the bucket.
    clients: TABLES.len() as u32 + 3,
    faults: |seed| cluster::faults(seed, &cluster::menu(NAME, 25 * SECOND, 300 * SECOND)),
    // After a restore, a table with retention is not published until an operator has moved it.
    events: EventMenu::cluster(&["columns"]).without_restore(),
    max_clock_error_ns: None,
    simulate: |world, _| Box::pin(simulate(world)),
};

impl Scenario for Publishing {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "publishing to Delta Lake: each change arrives exactly once, through a faulty S3 server",
            &["lost or duplicated rows", "missing files"],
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

/// Returns the limits on data files. Some seeds lower one of them.
fn file_limits(world: &World) -> FileLimits {
    let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, LIMITS);
    let mut limits = FileLimits::default();
    match rng.range(0, 4) {
        0 => limits.rows = rng.range(200, 800),
        1 => limits.bytes = rng.range(2_500, 6_000) as usize,
        _ => {}
    }
    limits
}

async fn simulate(world: World) -> u64 {
    let keep_local = Duration::from_secs([0, 3, 12][world.plan().seed as usize % 3]);
    let adapt = move |config: &mut EngineConfig| {
        config.columns.enabled = true;
        clickhouse::listen(config);
        config.s3 = bucket::section();
        config.publish.directory = Some("s3://lake/tables".into());
        config.publish.tables = TABLES.map(str::to_owned).into();
        config.publish.interval = Duration::from_secs(1);
        config.publish.keep_local = [(TABLES[1].to_owned(), keep_local)].into();
    };
    let limits = file_limits(&world);
    let configure = move |_: u32, config: &mut NodeConfig, hooks: &mut Hooks| {
        holdfast_node_harness::configure(config, adapt);
        hooks.overrides = Overrides::default().with(limits);
    };
    cluster::start_processes(&world, configure);
    let bucket = Bucket::start(&world, 0.03);

    let start = |number: usize| {
        let outside = world.clone();
        let bucket = bucket.clone();
        world.client(&format!("writer-{}", number + 1), move |host| async move {
            let mut client = TestClient::new(outside, host, number as u64);
            let states = match TABLES[number] {
                replacing::TABLE => replacing::write(&mut client).await,
                table => write(&mut client, &bucket, table).await,
            };
            (states, client.requests)
        })
    };
    let writers = Vec::from_iter((0..TABLES.len()).map(start));
    let outside = world.clone();
    let publish = move |host| {
        let client = TestClient::new(outside, host, TABLES.len() as u64 + 1);
        command::run(client)
    };
    world.client("publisher", publish).await;
    let mut results = Vec::new();
    for writer in writers {
        results.push(writer.await.unwrap_or_default());
    }

    cluster::settle(&world).await;
    let outside = world.clone();
    let checker = world.client("checker", move |host| async move {
        let mut client = TestClient::new(outside, host, TABLES.len() as u64);
        for (table, (states, _)) in TABLES.iter().zip(&results) {
            if let Some(states) = states {
                check(&mut client, &bucket, table, states).await;
            }
        }
        check_lost_file(&mut client, &bucket, keep_local).await;
        results.iter().map(|(_, requests)| requests).sum()
    });
    checker.await.unwrap_or(0)
}

/// Inserts, updates and deletes batches, and disturbs the bucket. Returns all states of the table, with its archived rows.
async fn write(client: &mut TestClient, bucket: &Bucket, table: &str) -> Option<Vec<Batches>> {
    let create = format!("CREATE TABLE IF NOT EXISTS {table} (batch int, n int) ORDER BY n");
    execute::<serde_json::Value>(client, None, &create, None).await?;
    let mut batches = Batches::new();
    let mut states = vec![Batches::new()];
    let mut steps = client.world.steps(5..1_200);
    while let Some(rng) = steps.next().await {
        client.rng = rng;
        if client.rng.chance(0.1) {
            let error = *client.rng.pick(&[
                (507, "QuotaExceeded"),
                (507, "QuotaExceeded"),
                (503, "ServiceUnavailable"),
            ]);
            bucket.start_outage(
                error,
                Duration::from_millis(client.rng.magnitude(100, 8_000)),
            );
        }

        let new = steps.number();
        let existing = Vec::from_iter(batches.keys().copied());
        let old =
            (!existing.is_empty() && client.rng.chance(0.4)).then(|| *client.rng.pick(&existing));
        let is_deletion = old.is_some() && client.rng.chance(0.5);
        let sql = match old {
            Some(old) if is_deletion => format!("DELETE FROM {table} WHERE batch = {old}"),
            Some(old) => format!("UPDATE {table} SET batch = {new} WHERE batch = {old}"),
            None => {
                let rows = client.rng.magnitude(1, 1_500);
                // These values hardly compress.
                format!(
                    "INSERT INTO {table} SELECT {new}, g * 7919 % 100003 FROM generate_series(1, {rows}) g"
                )
            }
        };
        // A statement does not affect the rows that retention has dropped.
        let ChangeReply { changed, .. } =
            execute(client, None, &sql, Some(format!("{table}-{new}"))).await?;
        if let Some(rows) = old.and_then(|old| batches.get_mut(&old)) {
            if changed < *rows {
                client.check(table == TABLES[1], "model", || {
                    format!("`{sql}`: expected {rows} rows, got {changed}")
                })?;
                client.world.mark("rows-archived");
            }
            *rows = rows.saturating_sub(changed);
        }
        batches.extend((!is_deletion).then_some((new, changed)));
        batches.retain(|_, rows| *rows > 0);
        states.push(batches.clone());
    }
    Some(states)
}

/// Checks that retention does not drop a row whose file the store has acknowledged, but does not have.
async fn check_lost_file(
    client: &mut TestClient,
    bucket: &Bucket,
    keep_local: Duration,
) -> Option<()> {
    let table = TABLES[1];
    bucket.lock().hides_data_files = true;
    let insert = format!("INSERT INTO {table} VALUES (-1, 0)");
    execute::<ChangeReply>(client, None, &insert, Some("lost-file".into())).await?;
    client
        .world
        .sleep(keep_local + Duration::from_secs(5))
        .await;

    let sql = format!("SELECT 0, count(*) FROM {table} WHERE batch = -1");
    let found: Rows = execute(client, None, &sql, None).await?;
    bucket.lock().hides_data_files = false;
    client.check(found.rows == [(0, 1)], "durability", || {
        "a row was dropped although the store does not have its file".to_owned()
    })
}

/// Checks the sizes of the files that a Delta version adds.
fn check_files(client: &TestClient, table: &str, number: usize, version: &Version) -> Option<()> {
    let limits = file_limits(&client.world);
    let min_limit = SMALL_FILE_ROWS.max(version.batches.values().sum::<u64>() / 100);
    version.added.iter().try_for_each(|file| {
        let subject = || format!("Delta version {number} of `{table}` adds {file:?}");
        // Rows that retention has dropped never change, so their files may be larger.
        let is_small = file.rows <= min_limit.max(file.newer_rows) || table == TABLES[1];
        client.check(is_small, "write-amplification", subject)?;
        let fits = file.rows <= limits.rows && file.bytes <= limits.bytes;
        client.check(fits, "file-limits", || {
            format!("{}, which exceeds {limits:?}", subject())
        })
    })
}

async fn check(
    client: &mut TestClient,
    bucket: &Bucket,
    table: &str,
    states: &[Batches],
) -> Option<()> {
    let world = client.world.clone();
    let deadline = world.now() + CATCH_UP;
    loop {
        let last = &match table {
            replacing::TABLE => replacing::stored(client).await?,
            _ => states.last()?.clone(),
        };
        let versions = reader::versions(&bucket.lock(), table);
        client.check(versions.is_ok(), "durability", || {
            format!("missing: {versions:?}")
        })?;
        let versions = versions.ok()?;

        let mut remaining = states;
        for (number, version) in versions.iter().enumerate() {
            check_files(client, table, number, version)?;
            let version = &version.batches;
            let position = remaining.iter().position(|state| state == version);
            client.check(position.is_some(), "model", || {
                format!("Delta version {number} of `{table}` is no state since the previous version: {}", mismatch(&remaining[0], version))
            })?;
            remaining = &remaining[position?..];
        }
        if bucket
            .lock()
            .objects
            .keys()
            .any(|key| key.ends_with("_last_checkpoint"))
        {
            world.mark("checkpoint-written");
        }
        let published = versions.last().map(|version| &version.batches);
        if published == Some(last) {
            if states.last() != published {
                world.mark("replaced-rows-published");
            }
            return Some(());
        }

        client.check(world.now() < deadline, "liveness", || {
            format!(
                "`{table}` is not up to date: {}",
                mismatch(last, published.unwrap_or(&Batches::new()))
            )
        })?;
        world
            .sleep_until(world.now() + Duration::from_secs(3))
            .await;
    }
}
