//! Full nodes, with clients that concurrently write the same few keys, some using stale contexts.
//!
//! A value must disappear if and only if a client that read it has since written or deleted the key. Some clients write with
//! small quorums and read single nodes, on both sides of partitions.

mod availability;
mod counters;
mod lists;
mod preconditions;

use super::NAME;
use counters::Counters;
use holdfast_client::{Client, ClientConfig, ClientError};
use holdfast_clocks::ClocksLauncher;
use holdfast_clocks::api::{
    Delete, DeleteRequest, Get, GetRequest, KeyReply, Put, PutRequest, WrittenReply,
};
use holdfast_harness::{
    FullLane,
    cluster::{
        self, endpoints,
        local::{self, Copies},
    },
    events::EventMenu,
};
use holdfast_host::Host;
use holdfast_runtime::ServiceList;
use holdfast_sim::{check::Violation, draw::SeededRng, full::World};
use http::Method;
use serde_json::json;
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

pub(super) const MARKS: &[&str] = &[
    "acknowledged-without-leader",
    "counter-deleted",
    "counter-recreated",
    "old-context-used",
    "precondition-failed",
    "siblings-told",
    "write-unknown",
];

const SECOND: u64 = 1_000_000_000;
const CLIENTS: u32 = 6;
/// The number of further clients, which need no majority.
const LOCAL_CLIENTS: u32 = 3;
const KEYS: u64 = 4;
/// The number of contexts a client keeps per key.
const REMEMBERED: usize = 4;
/// The timeout for one attempt.
const ATTEMPT: Duration = Duration::from_secs(2);

pub(super) static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 40,
    marks: MARKS,
    // Four more: for preconditions, for lists, for availability, and the checker.
    clients: CLIENTS + LOCAL_CLIENTS + counters::CLIENTS + 4,
    faults: |seed| {
        local::add_long_partition(cluster::faults(
            seed,
            &cluster::menu(NAME, 30 * SECOND, 40 * SECOND),
        ))
    },
    events: EventMenu::cluster(&["clocks"]),
    max_clock_error_ns: None,
    simulate: |world, _| Box::pin(simulate(world)),
};

async fn simulate(world: World) -> u64 {
    cluster::start(&world, |_, config| {
        config.set_services(ServiceList::new(&crate::clocks::CATALOG).with(ClocksLauncher));
    });
    work_with(world, CLIENTS + LOCAL_CLIENTS).await
}

/// Runs the clients and their checks. Returns the number of operations.
pub async fn work(world: World) -> u64 {
    work_with(world, CLIENTS).await
}

async fn work_with(world: World, clients: u32) -> u64 {
    let history = SharedHistory::default();
    let start = |number| {
        let outside = world.clone();
        let history = history.clone();
        world.client(&format!("client-{}", number + 1), move |host| {
            Writer::new(outside, &host, history, number).run()
        })
    };
    let writers = Vec::from_iter((0..clients).map(start));
    let counters = (clients > CLIENTS).then(Counters::default);
    if let Some(counters) = &counters {
        let outside = world.clone();
        let contender = world.client("contender", move |host| preconditions::run(outside, host));
        let outside = world.clone();
        let lister = world.client("lister", move |host| lists::run(outside, host));
        let outside = world.clone();
        let prober = world.client("prober", move |host| availability::run(outside, host));
        counters.work(&world).await;
        contender.await;
        lister.await;
        prober.await;
    }
    for client in writers {
        client.await;
    }

    if let Some(counters) = &counters {
        local::await_merges(&world).await;
        counters.note_merged(&world);
        for write in &mut history.lock().writes {
            write.copies.take_if(|copies| copies.have_survived(&world));
        }
    }

    cluster::settle(&world).await;
    let outside = world.clone();
    let checker = world.client("checker", move |host| async move {
        check_nodes(&outside, &host, &history).await;
        let mut operations = 0;
        if let Some(counters) = counters {
            operations = counters.check(&outside, &host).await;
        }
        let history = history.lock();
        operations + history.writes.len() as u64 + history.reads
    });
    checker.await.unwrap_or(0)
}

/// A write or a delete.
struct Write {
    key: u64,
    /// Unique for each write.
    value: Option<u64>,
    /// The values that the writer had read.
    seen: BTreeSet<u64>,
    /// `None` if the outcome is unknown.
    returned: Option<Duration>,
    /// Present while the write need not be committed, although it may have been acknowledged.
    copies: Option<Copies>,
}

/// The writes of all clients, including those in flight.
#[derive(Default)]
struct History {
    writes: Vec<Write>,
    reads: u64,
}

#[derive(Clone, Default)]
struct SharedHistory(Arc<Mutex<History>>);

impl SharedHistory {
    fn lock(&self) -> MutexGuard<'_, History> {
        self.0.lock().expect("no panic under this lock")
    }
}

impl History {
    /// Checks the values from a read that has just returned. It must reflect the writes committed before `called`.
    fn check_read(&self, key: u64, values: &[u64], called: Duration) -> Result<(), Violation> {
        let writes = || self.writes.iter().filter(|write| write.key == key);
        let acknowledged = || {
            writes().filter(|write| {
                write.copies.is_none() && write.returned.is_some_and(|at| at < called)
            })
        };
        let broken = |property, expected: String| {
            let message = format!("key-{key}: expected {expected}, got the values {values:?}");
            Err(Violation::new(property, message))
        };

        for value in values {
            if values.iter().filter(|other| *other == value).count() > 1 {
                return broken("exactly-once", format!("{value} at most once"));
            }
            if !writes().any(|write| write.value == Some(*value)) {
                return broken("never-put", format!("no {value}, which was never written"));
            }
            let is_read = |write: &&Write| write.value.is_some_and(|value| values.contains(&value));
            if writes()
                .filter(is_read)
                .any(|write| write.seen.contains(value))
            {
                return broken(
                    "false-sibling",
                    format!("no {value} beside the value that replaced it"),
                );
            }
            if acknowledged().any(|write| write.seen.contains(value)) {
                return broken("read-after-put", format!("no {value}, which was replaced"));
            }
        }
        for value in acknowledged().filter_map(|write| write.value) {
            if !values.contains(&value) && !writes().any(|write| write.seen.contains(&value)) {
                let expected = format!("{value}, which no write's context includes");
                return broken("recall", expected);
            }
        }
        Ok(())
    }
}

/// A context, and the values that it replaces.
#[derive(Clone)]
struct Context {
    token: String,
    seen: BTreeSet<u64>,
}

struct Writer {
    world: World,
    client: Client,
    number: u32,
    /// The node that a client with small quorums currently uses.
    node: Option<u32>,
    /// Indexed by key, newest last.
    contexts: Vec<Vec<Context>>,
    history: SharedHistory,
}

impl Writer {
    fn new(world: World, host: &Host, history: SharedHistory, number: u32) -> Writer {
        let mut config = ClientConfig::single_attempt(endpoints(world.plan().nodes));
        config.connect_timeout = ATTEMPT;
        config.attempt_timeout = ATTEMPT;
        Writer {
            world,
            client: Client::new(host, config),
            number,
            node: None,
            contexts: vec![Vec::new(); KEYS as usize],
            history,
        }
    }

    /// Reads and writes until the last fault has ended.
    async fn run(mut self) {
        let mut steps = self.world.steps(5..500);
        while let Some(mut rng) = steps.next().await {
            let key = rng.range(0, KEYS);
            let choice = rng.range(0, 10);
            if self.number >= CLIENTS && (self.node.is_none() || rng.chance(0.2)) {
                self.node = Some(self.world.pick_node(&mut rng));
            }
            if choice < 4 {
                self.read(key).await;
                continue;
            }
            let value = u64::from(steps.number() * (CLIENTS + LOCAL_CLIENTS) + self.number);
            let context = self.context(key, &mut rng);
            let quorum = self.node.map(|node| (node, *rng.pick(&[1, 1, 1, 2])));
            self.write(key, (choice < 8).then_some(value), context, quorum)
                .await;
        }
    }

    async fn read(&mut self, key: u64) {
        let read = match self.node {
            Some(node) => self.read_locally(node, key).await,
            None => get(&self.world, &self.client, &self.history, key).await,
        };
        if let Ok(context) = read {
            self.remember(key, context);
        }
    }

    async fn read_locally(&self, node: u32, key: u64) -> Result<Context, ClientError> {
        let target = format!("/v1/clocks/keys/key-{key}?consistency=stale");
        let reply = local::request(self.client.host(), node, (Method::GET, &target), None).await?;
        let reply = serde_json::from_value(reply).expect("the node's response decodes");
        Ok(check_reply(
            &self.world,
            &self.history,
            key,
            reply,
            Duration::ZERO,
        ))
    }

    fn remember(&mut self, key: u64, context: Context) {
        let known = &mut self.contexts[key as usize];
        if known.len() == REMEMBERED {
            known.remove(0);
        }
        known.push(context);
    }

    /// Picks the newest context, an older one, or none.
    fn context(&self, key: u64, rng: &mut SeededRng) -> Option<Context> {
        let known = &self.contexts[key as usize];
        let last = known.len().checked_sub(1)?;
        let at = match rng.range(0, 10) {
            0..6 => last,
            6..9 => rng.range(0, known.len() as u64) as usize,
            _ => return None,
        };
        if at < last {
            self.world.mark("old-context-used");
        }
        Some(known[at].clone())
    }

    /// Puts a value, or deletes the values of the context if there is none. `quorum` is a node and the parameter `w`.
    async fn write(
        &mut self,
        key: u64,
        value: Option<u64>,
        context: Option<Context>,
        quorum: Option<(u32, usize)>,
    ) {
        if value.is_none() && context.is_none() {
            return;
        }
        let (token, seen) = context.map(|context| (context.token, context.seen)).unzip();
        let copies = quorum.map(|(node, count)| Copies::new(&self.world, node, count));
        let write = Write {
            key,
            value,
            seen: seen.unwrap_or_default(),
            returned: None,
            copies: copies.clone(),
        };
        let index = {
            let mut history = self.history.lock();
            history.writes.push(write);
            history.writes.len() - 1
        };

        let sent = match quorum {
            Some(quorum) => self.send_locally(quorum, key, value, token).await,
            None => self.send(format!("key-{key}"), value, token).await,
        };
        let Ok(reply) = sent else {
            return self.world.mark("write-unknown");
        };
        copies.inspect(|copies| copies.note_acknowledged(&self.world));
        self.history.lock().writes[index].returned = Some(self.world.now());
        if let Some(token) = reply.context {
            let seen = value.into_iter().collect();
            self.remember(key, Context { token, seen });
        }
    }

    async fn send_locally(
        &self,
        (node, count): (u32, usize),
        key: u64,
        value: Option<u64>,
        context: Option<String>,
    ) -> Result<WrittenReply, ClientError> {
        let mut target = format!("/v1/clocks/keys/key-{key}?w={count}");
        let (method, body) = match value {
            Some(value) => (
                Method::PUT,
                Some(json!({"value": value.to_string(), "context": context})),
            ),
            None => {
                target += &format!("&context={}", context.unwrap_or_default());
                (Method::DELETE, None)
            }
        };
        let reply = local::request(self.client.host(), node, (method, &target), body).await?;
        Ok(serde_json::from_value(reply).expect("the node's response decodes"))
    }

    async fn send(
        &self,
        key: String,
        value: Option<u64>,
        context: Option<String>,
    ) -> Result<WrittenReply, ClientError> {
        let Some(value) = value else {
            let context = context.unwrap_or_default();
            return self
                .client
                .ask::<Delete>(&DeleteRequest { key, context })
                .await;
        };
        let request = PutRequest {
            key,
            value: value.to_string(),
            is_base64: false,
            content_type: None,
            context,
        };
        self.client.ask::<Put>(&request).await
    }
}

/// Reads a key and checks its values. Returns the context for the next write.
async fn get(
    world: &World,
    client: &Client,
    history: &SharedHistory,
    key: u64,
) -> Result<Context, ClientError> {
    let request = GetRequest {
        key: format!("key-{key}"),
        consistency: Default::default(),
    };
    let called = world.now();
    let reply = client.ask::<Get>(&request).await?;
    Ok(check_reply(world, history, key, reply, called))
}

fn check_reply(
    world: &World,
    history: &SharedHistory,
    key: u64,
    reply: KeyReply,
    called: Duration,
) -> Context {
    let values = reply.values.iter().map(|sibling| sibling.value.parse());
    let values: Vec<u64> = values
        .collect::<Result<_, _>>()
        .expect("clients write numbers");
    if values.len() > 1 {
        world.mark("siblings-told");
    }

    let mut history = history.lock();
    history.reads += 1;
    if let Err(violation) = history.check_read(key, &values, called) {
        world.report(violation);
    }
    Context {
        token: reply.context,
        seen: values.into_iter().collect(),
    }
}

/// Reads all keys on all nodes after the last fault.
async fn check_nodes(world: &World, host: &Host, history: &SharedHistory) {
    let endpoints = endpoints(world.plan().nodes);
    for node in 0..world.plan().nodes {
        let client = Client::new(host, ClientConfig::new(endpoints[node as usize..].to_vec()));
        for key in 0..KEYS {
            if let Err(error) = get(world, &client, history, key).await {
                let message =
                    format!("expected to read key-{key} long after the last fault, got: {error}");
                return world.fail("liveness", message, Some(node));
            }
        }
    }
}
