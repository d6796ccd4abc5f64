//! Full nodes, with clients that concurrently write the same few keys, some using stale contexts.
//!
//! A value must disappear if and only if a client that read it has since written or deleted the key.

use super::{NAME, NUMBERS_BEGIN_ANEW};
use crate::{
    FullLane, Run,
    cluster::{self, endpoints},
    events::EventMenu,
    record::own_bug,
};
use holdfast_clocks::{
    Mutant,
    api::{Delete, DeleteRequest, Get, GetRequest, Put, PutRequest, WrittenReply},
};
use holdfast_host::Host;
use holdfast_node::client::{Client, ClientConfig, ClientError};
use holdfast_sim::{check::Violation, draw::Draws, full::World};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

pub(super) const MARKS: &[&str] = &["old-context-used", "siblings-told", "write-unknown"];

const SECOND: u64 = 1_000_000_000;
const CLIENTS: u32 = 6;
const KEYS: u64 = 4;
/// The number of contexts a client keeps per key.
const REMEMBERED: usize = 4;
/// The timeout for one attempt.
const ATTEMPT: Duration = Duration::from_secs(2);

pub(super) static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 40,
    marks: MARKS,
    // One more for the checker.
    clients: CLIENTS + 1,
    faults: |seed| cluster::faults(seed, &cluster::menu(NAME, 30 * SECOND, 40 * SECOND)),
    events: EventMenu::cluster(&["clocks"]),
    simulate: |world, run| Box::pin(simulate(world, run)),
};

async fn simulate(world: World, run: Run) -> u64 {
    let mutant = own_bug(&run, &[Mutant::NumbersBeginAnew], |_| NUMBERS_BEGIN_ANEW);
    cluster::start(&world, cluster::plant(mutant), |_, _| {});
    work(world).await
}

/// Runs the clients and their checks. Returns the number of operations.
pub(crate) async fn work(world: World) -> u64 {
    let history = SharedHistory::default();
    let start = |number| {
        let (outside, history) = (world.clone(), history.clone());
        world.client(&format!("client-{}", number + 1), move |host| {
            Writer::new(outside, &host, history, number).run()
        })
    };
    for client in Vec::from_iter((0..CLIENTS).map(start)) {
        client.await;
    }

    cluster::settle(&world).await;
    let outside = world.clone();
    let checker = world.client("checker", move |host| async move {
        check_nodes(&outside, &host, &history).await;
        let history = history.lock();
        history.writes.len() as u64 + history.reads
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
    /// Checks the values from a read that was sent at `called` and has just returned.
    fn check_read(&self, key: u64, values: &[u64], called: Duration) -> Result<(), Violation> {
        let writes = || self.writes.iter().filter(|write| write.key == key);
        let acknowledged = || writes().filter(|write| write.returned.is_some_and(|at| at < called));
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
            contexts: vec![Vec::new(); KEYS as usize],
            history,
        }
    }

    /// Reads and writes until the last fault has ended.
    async fn run(mut self) {
        let mut steps = self.world.steps(5..500);
        while let Some(mut draws) = steps.next().await {
            let key = draws.range(0, KEYS);
            let choice = draws.range(0, 10);
            if choice < 4 {
                self.read(key).await;
                continue;
            }
            let value = u64::from(steps.number() * CLIENTS + self.number);
            let context = self.context(key, &mut draws);
            self.write(key, (choice < 8).then_some(value), context)
                .await;
        }
    }

    async fn read(&mut self, key: u64) {
        if let Ok(context) = get(&self.world, &self.client, &self.history, key).await {
            self.remember(key, context);
        }
    }

    fn remember(&mut self, key: u64, context: Context) {
        let known = &mut self.contexts[key as usize];
        if known.len() == REMEMBERED {
            known.remove(0);
        }
        known.push(context);
    }

    /// Picks the newest context, an older one, or none.
    fn context(&self, key: u64, draws: &mut Draws) -> Option<Context> {
        let known = &self.contexts[key as usize];
        let last = known.len().checked_sub(1)?;
        let at = match draws.range(0, 10) {
            0..6 => last,
            6..9 => draws.range(0, known.len() as u64) as usize,
            _ => return None,
        };
        if at < last {
            self.world.mark("old-context-used");
        }
        Some(known[at].clone())
    }

    /// Puts a value, or deletes the values of the context if there is none.
    async fn write(&mut self, key: u64, value: Option<u64>, context: Option<Context>) {
        if value.is_none() && context.is_none() {
            return;
        }
        let (token, seen) = context.map(|context| (context.token, context.seen)).unzip();
        let write = Write {
            key,
            value,
            seen: seen.unwrap_or_default(),
            returned: None,
        };
        let index = {
            let mut history = self.history.lock();
            history.writes.push(write);
            history.writes.len() - 1
        };

        let Ok(reply) = self.send(format!("key-{key}"), value, token).await else {
            return self.world.mark("write-unknown");
        };
        self.history.lock().writes[index].returned = Some(self.world.now());
        if let Some(token) = reply.context {
            let seen = value.into_iter().collect();
            self.remember(key, Context { token, seen });
        }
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
    let values = reply.values.iter().map(|one| one.value.parse());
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
    Ok(Context {
        token: reply.context,
        seen: values.into_iter().collect(),
    })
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
