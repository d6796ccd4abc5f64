//! Clients insert batches with idempotency keys, delete them, and count them on other nodes. They also race for the
//! same unique keys and sequence values.

use super::{
    NAME, clickhouse,
    client::{Rows, execute},
    expiry, postgres, sessions,
};
use holdfast_columns::api::ChangeReply;
use holdfast_harness::{FullLane, client::TestClient, cluster, events::EventMenu};
use holdfast_node::config::EngineConfig;
use holdfast_sim::full::World;
use holdfast_worker::step_log::mismatch;
use std::collections::BTreeMap;

pub(super) const MARKS: &[&str] = &[
    "earlier-version-read",
    "key-claimed",
    "read-after-concurrent-write",
    "sent-again",
    "transaction-committed",
    "transaction-conflicted",
];

const SECOND: u64 = 1_000_000_000;
const WRITERS: u32 = 3;
const CREATE: &str = "CREATE TABLE IF NOT EXISTS t (writer int, batch int, n int) ORDER BY n WITH (history = '100000 days')";

const CREATE_CLAIMS: &str =
    "CREATE TABLE IF NOT EXISTS claims (slot bigint PRIMARY KEY, ticket bigint)";
const CLAIM: &str = "INSERT INTO claims SELECT coalesce(max(slot), 0) + 1, nextval('tickets') FROM claims ON CONFLICT DO NOTHING";

pub(super) static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 40,
    marks: MARKS,
    // One more for the sessions, and two for the final checks.
    clients: WRITERS + 3,
    faults: |seed| cluster::faults(seed, &cluster::menu(NAME, 25 * SECOND, 90 * SECOND)),
    events: EventMenu::cluster(&["columns"]),
    max_clock_error_ns: None,
    simulate: |world, _| Box::pin(simulate(world)),
};

async fn simulate(world: World) -> u64 {
    holdfast_node_harness::start(&world, |node, config| {
        adapt(node, config);
        clickhouse::listen(config);
        postgres::listen(config);
    });
    let outside = world.clone();
    let transact =
        move |host| sessions::run(TestClient::new(outside, host, u64::from(WRITERS) + 2));
    let operations = work_with(world.clone(), world.client("sessions", transact)).await;

    let outside = world.clone();
    let check = move |host| expiry::check(outside, host, u64::from(WRITERS) + 1);
    world.client("optimizer", check).await;
    operations
}

/// Adjusts a node's configuration for this workload.
pub fn adapt(node: u32, config: &mut EngineConfig) {
    // Each node splits its data into files of a different size.
    config.columns.enabled = true;
    config.columns.part_bytes = 8192 << node;
}

/// Runs the clients and their checks. Returns the number of operations.
pub async fn work(world: World) -> u64 {
    work_with(world, std::future::ready(())).await
}

/// Also waits for another client before the cluster settles.
async fn work_with(world: World, other_client: impl Future) -> u64 {
    let start = |number: u32| {
        let outside = world.clone();
        world.client(&format!("writer-{}", number + 1), move |host| async move {
            let mut client = TestClient::new(outside, host, number.into());
            let mut model = Model::new(number);
            model.write(&mut client).await;
            (model, client.requests)
        })
    };
    let mut models = Vec::new();
    for writer in Vec::from_iter((0..WRITERS).map(start)) {
        models.extend(writer.await);
    }
    other_client.await;

    cluster::settle(&world).await;
    let outside = world.clone();
    let checker = world.client("checker", move |host| async move {
        let mut client = TestClient::new(outside, host, WRITERS.into());
        for (model, requests) in &models {
            model.check_finally(&mut client).await;
            client.requests += requests;
        }
        client.requests
    });
    checker.await.unwrap_or(0)
}

/// The number of rows in each batch.
type Batches = BTreeMap<u32, u64>;

/// The batches of one writer. No other client changes them, and each change is retried until it gets a response.
struct Model {
    writer: u32,
    batches: Batches,
    /// The batches at earlier versions.
    earlier: Vec<(u64, Batches)>,
}

/// Creates the table of claims.
async fn create_claims(client: &mut TestClient) -> Option<()> {
    execute::<serde_json::Value>(client, None, CREATE_CLAIMS, None).await?;
    let keys: Rows = execute(client, None, "SELECT 0, count(*) FROM pg_constraint", None).await?;
    client.check(keys.rows != [(0, 0)], "model", || {
        "a table was created without its primary key".to_owned()
    })?;
    execute::<serde_json::Value>(client, None, "CREATE SEQUENCE IF NOT EXISTS tickets", None)
        .await?;
    Some(())
}

/// Claims the next slot, and checks that no slot or ticket has been given out twice.
async fn claim(client: &mut TestClient) -> Option<()> {
    execute::<serde_json::Value>(client, None, CLAIM, None).await?;
    client.world.mark("key-claimed");
    let sql =
        "SELECT count(*) - count(DISTINCT slot), count(*) - count(DISTINCT ticket) FROM claims";
    let duplicates: Rows = execute(client, None, sql, None).await?;
    client.check(duplicates.rows == [(0, 0)], "model", || {
        format!("duplicate slots and tickets: {:?}", duplicates.rows)
    })
}

impl Model {
    fn new(writer: u32) -> Model {
        Model {
            writer,
            batches: Batches::new(),
            earlier: Vec::new(),
        }
    }

    /// In each step, changes the table and reads it again.
    async fn write(&mut self, client: &mut TestClient) -> Option<()> {
        execute::<serde_json::Value>(client, None, CREATE, None).await?;
        create_claims(client).await?;
        let mut steps = client.world.steps(5..1_200);
        while let Some(rng) = steps.next().await {
            client.rng = rng;
            let reads_earlier = client.rng.chance(0.3);
            self.change(client, steps.number()).await?;
            self.check(client, None, "", &self.batches, "real-time-order")
                .await?;
            if reads_earlier {
                self.check_earlier(client).await?;
            } else {
                claim(client).await?;
            }
        }
        Some(())
    }

    /// Inserts a batch, and sometimes deletes the oldest in the same transaction.
    async fn change(&mut self, client: &mut TestClient, batch: u32) -> Option<()> {
        let writer = self.writer;
        let rows = client.rng.magnitude(1, 300);
        let mut sql = format!(
            "INSERT INTO t SELECT {writer}, {batch}, g * 7 % 100 FROM generate_series(1, {rows}) g"
        );
        if client.rng.chance(0.4)
            && let Some((oldest, _)) = self.batches.pop_first()
        {
            sql += &format!("; DELETE FROM t WHERE writer = {writer} AND batch = {oldest}");
        }
        self.batches.insert(batch, rows);

        let key = format!("columns-{writer}-{batch}");
        let reply: ChangeReply = execute(client, None, &sql, Some(key)).await?;
        let version = reply.version.expect("rows were inserted");
        self.earlier.push((version, self.batches.clone()));
        Some(())
    }

    /// Checks the current batches on every node, and one earlier version.
    async fn check_finally(&self, client: &mut TestClient) -> Option<()> {
        for node in 0..client.clients.len() {
            self.check(client, Some(node), "", &self.batches, "durability")
                .await?;
        }
        if self.earlier.is_empty() {
            return Some(());
        }
        self.check_earlier(client).await
    }

    async fn check_earlier(&self, client: &mut TestClient) -> Option<()> {
        let (version, batches) = client.rng.pick(&self.earlier);
        client.world.mark("earlier-version-read");
        let as_of = format!(" VERSION AS OF {version}");
        self.check(client, None, &as_of, batches, "model").await
    }

    async fn check(
        &self,
        client: &mut TestClient,
        node: Option<usize>,
        as_of: &str,
        expected: &Batches,
        property: &'static str,
    ) -> Option<()> {
        let writer = self.writer;
        let sql =
            format!("SELECT batch, count(*) FROM t{as_of} WHERE writer = {writer} GROUP BY batch");
        let found: Rows = execute(client, node, &sql, None).await?;
        let found: Batches = found.rows.into_iter().collect();
        client.check(found == *expected, property, || {
            format!("`{sql}`: {}", mismatch(expected, &found))
        })
    }
}
