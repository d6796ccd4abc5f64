//! Clients insert batches with idempotency keys, delete them, and count them on other nodes.

use super::NAME;
use crate::{
    FullLane, Run,
    cluster::{self, endpoints},
    events::EventMenu,
    record::own_bug,
};
use bytes::Bytes;
use holdfast_columns::{api::SQL_PATH, columnar::Mutant};
use holdfast_host::Host;
use holdfast_node::{
    client::{Client, ClientConfig, ClientError},
    config::NodeConfig,
    http::{
        ProblemKind,
        client::{Call, Effect},
        idempotency::IDEMPOTENCY_KEY_HEADER,
    },
};
use holdfast_sim::{
    draw::{Domain, Draws},
    full::World,
};
use http::{HeaderName, Method};
use serde::Deserialize;
use std::{collections::BTreeMap, time::Duration};

pub(super) const MARKS: &[&str] = &["earlier-version-read", "sent-again"];

const SECOND: u64 = 1_000_000_000;
const PEOPLE: u32 = 3;
/// The timeout for one request.
const ATTEMPT: Duration = Duration::from_secs(4);
/// The first [`Domain::Workload`] entity of the clients' RNG streams.
const SOMEBODY: u64 = 1 << 36;
const CREATE: &str = "CREATE TABLE IF NOT EXISTS t (person int, batch int, n int) ORDER BY n WITH (history = '100000 days')";

pub(super) static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 40,
    marks: MARKS,
    clients: PEOPLE,
    faults: |seed| cluster::faults(seed, &cluster::menu(NAME, 25 * SECOND, 90 * SECOND)),
    events: EventMenu::cluster(&["columns"]),
    simulate: |world, run| Box::pin(simulate(world, run)),
};

async fn simulate(world: World, run: Run) -> u64 {
    cluster::start(
        &world,
        cluster::plant(own_bug(&run, &Mutant::ALL, |bug| bug as u8)),
        adapt,
    );
    work(world).await
}

/// Adjusts a node's configuration for this workload.
pub(crate) fn adapt(node: u32, config: &mut NodeConfig) {
    // Each node splits its data into files of a different size.
    (config.columns.enabled, config.columns.part_bytes) = (true, 8192 << node);
}

/// Runs the clients and their checks. Returns the number of operations.
pub(crate) async fn work(world: World) -> u64 {
    let person = |number| {
        let outside = world.clone();
        world.client(&format!("person-{}", number + 1), move |host| {
            Person::new(outside, host, number).work()
        })
    };
    let mut operations = 0;
    for person in (0..PEOPLE).map(person).collect::<Vec<_>>() {
        operations += person.await.unwrap_or_default();
    }
    operations
}

/// The number of rows in each batch.
type Batches = BTreeMap<u64, u64>;

#[derive(Deserialize)]
struct Rows {
    rows: Vec<(u64, u64)>,
}

struct Person {
    world: World,
    host: Host,
    number: u32,
    draws: Draws,
    /// One per node.
    clients: Vec<Client>,
    /// This client's batches. No other client changes them, and each change is retried until it gets a response.
    batches: Batches,
    /// This client's batches at earlier versions.
    earlier: Vec<(u64, Batches)>,
    operations: u64,
}

impl Person {
    fn new(world: World, host: Host, number: u32) -> Person {
        let client = |endpoint| {
            let mut config = ClientConfig::single_attempt(vec![endpoint]);
            (config.connect_timeout, config.attempt_timeout) = (ATTEMPT, ATTEMPT);
            Client::new(&host, config)
        };
        let (clients, draws) = (
            endpoints(world.plan().nodes)
                .into_iter()
                .map(client)
                .collect(),
            Draws::new(
                world.plan().seed,
                Domain::Workload,
                SOMEBODY + u64::from(number),
            ),
        );
        Person {
            world,
            host,
            number,
            draws,
            clients,
            batches: Batches::new(),
            earlier: Vec::new(),
            operations: 0,
        }
    }

    /// Sends statements to random nodes until one responds. Returns `None` if the run has failed.
    async fn send(&mut self, sql: String) -> Option<Bytes> {
        self.operations += 1;
        let mut call = Call::new(Method::POST, SQL_PATH, Effect::Command);
        call.headers.push((
            HeaderName::from_static(IDEMPOTENCY_KEY_HEADER),
            format!("{}-{}", self.number, self.operations),
        ));
        call.body = Bytes::from(sql.clone()).into();
        loop {
            let error: ClientError = match self.draws.pick(&self.clients).send(&call).await {
                Ok(answer) => return Some(answer.body),
                Err(error) => error,
            };
            if error.problem_kind().is_some_and(|kind| {
                kind.status().is_client_error()
                    && !matches!(kind, ProblemKind::WrongStatus | ProblemKind::RequestTimeout)
            }) {
                self.world.fail("refusal", format!("{sql}: {error}"), None);
                return None;
            }
            if self.world.now() > self.world.horizon() + Duration::from_secs(60) {
                self.world.fail(
                    "liveness",
                    format!("no response long after the last fault: {sql}: {error}"),
                    None,
                );
                return None;
            }
            if !error.is_definite() {
                self.world.mark("sent-again");
            }
            self.host
                .sleep(Duration::from_millis(self.draws.range(50, 400)))
                .await;
        }
    }

    async fn work(mut self) -> u64 {
        let _ = self.use_the_table().await;
        self.operations
    }

    async fn use_the_table(&mut self) -> Option<()> {
        self.send(CREATE.into()).await?;
        while self.world.now() < self.world.horizon() {
            self.host
                .sleep(Duration::from_millis(self.draws.range(5, 1200)))
                .await;
            self.change().await?;
            self.check("", &self.batches.clone(), "real-time-order")
                .await?;
            if self.draws.chance(0.3) {
                let (version, batches) = self.draws.pick(&self.earlier).clone();
                self.check(&format!("VERSION AS OF {version}"), &batches, "model")
                    .await?;
                self.world.mark("earlier-version-read");
            }
        }
        self.check("", &self.batches.clone(), "durability").await
    }

    /// Inserts a batch, and sometimes deletes the oldest in the same transaction.
    async fn change(&mut self) -> Option<()> {
        let (person, batch, rows) = (self.number, self.operations, self.draws.magnitude(1, 300));
        let mut sql = format!(
            "INSERT INTO t SELECT {person}, {batch}, g * 7 % 100 FROM generate_series(1, {rows}) g"
        );
        if self.draws.chance(0.4)
            && let Some((oldest, _)) = self.batches.pop_first()
        {
            sql += &format!("; DELETE FROM t WHERE person = {person} AND batch = {oldest}");
        }
        self.batches.insert(batch, rows);
        let reply: holdfast_columns::api::ChangeReply =
            serde_json::from_slice(&self.send(sql).await?).expect("the node answers in JSON");
        self.earlier.push((
            reply.version.expect("rows were inserted"),
            self.batches.clone(),
        ));
        Some(())
    }

    async fn check(
        &mut self,
        as_of: &str,
        expected: &Batches,
        property: &'static str,
    ) -> Option<()> {
        let sql = format!(
            "SELECT batch, count(*) FROM t {as_of} WHERE person = {} GROUP BY batch",
            self.number
        );
        let found: Rows = serde_json::from_slice(&self.send(sql.clone()).await?)
            .expect("the node answers in JSON");
        let found: Batches = found.rows.into_iter().collect();
        if found != *expected {
            self.world.fail(
                property,
                format!("`{sql}` returned {found:?}, expected {expected:?}"),
                None,
            );
            return None;
        }
        Some(())
    }
}
