//! The workloads `kv` and `dht`.
//!
//! A client alternates between writing a new item and reading the last one that any client has had acknowledged. It
//! does not wait for a response before its next request, so an outage does not reduce the number of requests. After an
//! error, it moves to the next node.

use super::figures::{Request, RequestError};
use crate::file::{Measured, Scenario, Store};
use holdfast_client::{
    Call, Client, ClientConfig, ClientError, Condition, Effect, wire::Consistency,
};
use holdfast_harness::cluster::endpoints;
use holdfast_host::{Host, race::first};
use holdfast_record::what_if::Sample;
use holdfast_sim::full::{Returned, World};
use http::Method;
use serde_json::{Value, json};
use std::{
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

const READY_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The resolution with which the start of the measurement follows a fault.
const WATCH_INTERVAL: Duration = Duration::from_millis(10);
/// The time that the first leader has to acknowledge a write before the measurement starts anyway.
const FIRST_WRITE_TIMEOUT: Duration = Duration::from_secs(1);

/// The results of all measured clients.
#[derive(Default)]
pub(super) struct History(Mutex<Results>);

#[derive(Default)]
struct Results {
    requests: Vec<Request>,
    /// The acknowledged writes: the store, the key and the value.
    written: Vec<(Store, String, String)>,
}

impl History {
    fn lock(&self) -> MutexGuard<'_, Results> {
        self.0.lock().expect("no panic under this lock")
    }

    pub fn requests(&self) -> Vec<Request> {
        self.lock().requests.clone()
    }
}

pub(super) struct Spawned {
    pub machine: u32,
    pub done: Returned<()>,
}

struct Caller {
    world: World,
    /// The index of its workload in the file.
    workload: usize,
    store: Store,
    timeout: Duration,
    /// A client for each node, in the order in which they are tried.
    nodes: Vec<(u32, Client)>,
    /// The index of the node in use.
    current: AtomicUsize,
    history: Arc<History>,
}

/// Starts a client.
pub(super) fn spawn(
    scenario: &Scenario,
    world: &World,
    workload: usize,
    load: &Measured,
    history: &Arc<History>,
) -> Spawned {
    let machine = world.next_number();
    let count = world.plan().nodes;
    let near = load.region.as_ref().map(|region| scenario.nodes_in(region));
    let mut order = Vec::from_iter((0..count).map(|offset| (machine + offset) % count));
    order.sort_by_key(|node| near.as_ref().is_some_and(|near| !near.contains(node)));

    let outside = world.clone();
    let load = load.clone();
    let history = history.clone();
    let done = world.client(
        &format!("load-{}", machine - count + 1),
        move |host| async move {
            let connect = |node: u32| {
                let mut config =
                    ClientConfig::single_attempt(vec![endpoints(count).swap_remove(node as usize)]);
                config.connect_timeout = load.timeout.duration();
                config.attempt_timeout = load.timeout.duration();
                (node, Client::new(&host, config))
            };
            let caller = Caller {
                world: outside,
                workload,
                store: load.store,
                timeout: load.timeout.duration(),
                nodes: order.into_iter().map(connect).collect(),
                current: AtomicUsize::new(0),
                history,
            };
            Arc::new(caller)
                .run(&host, machine, load.interval.duration())
                .await;
        },
    );
    Spawned { machine, done }
}

impl Caller {
    async fn run(self: Arc<Self>, host: &Host, machine: u32, interval: Duration) {
        // The first election is not an outage.
        let first_write = async {
            while self
                .request(host, format!("{machine}-start"), None)
                .await
                .is_err()
            {
                host.sleep(READY_POLL_INTERVAL).await;
            }
        };
        first(first_write, self.startup_ends()).await;
        // Errors during the election must not have moved the client out of its region.
        self.current.store(0, Ordering::Relaxed);

        let interval_ms = interval.as_millis() as u64;
        let mut steps = self
            .world
            .steps(interval_ms.div_ceil(2)..interval_ms + interval_ms / 2 + 1);
        while steps.next().await.is_some() {
            let caller = self.clone();
            let own = host.clone();
            let number = steps.number();
            host.spawn("request", async move {
                caller.measure(&own, machine, number).await
            });
        }
        host.sleep(2 * self.timeout).await;
    }

    /// Waits until a failed request can no longer be attributed to the first election: a fault has begun, or the first
    /// leader has had time to serve.
    async fn startup_ends(&self) {
        let world = &self.world;
        let mut end = world.horizon();
        while world.now() < end && world.counts().faults.is_empty() {
            if world.leader().is_some() {
                end = end.min(world.now() + FIRST_WRITE_TIMEOUT);
            }
            world.sleep(WATCH_INTERVAL).await;
        }
    }

    async fn measure(&self, host: &Host, machine: u32, number: u32) {
        let is_own = |(store, ..): &&(Store, String, String)| *store == self.store;
        let last = self.history.lock().written.iter().rfind(is_own).cloned();
        let read = last.filter(|_| number % 2 == 1);
        let is_write = read.is_none();
        let at = self.world.now();

        let result = match read {
            Some((_, key, value)) => self.request(host, value, Some(key)).await,
            None => {
                self.request(host, format!("{machine}-{number}"), None)
                    .await
            }
        };
        let sample = Sample {
            at_ns: at.as_nanos() as u64,
            latency_ns: (self.world.now() - at).as_nanos() as u64,
            is_write,
            is_ok: result.is_ok(),
        };
        self.history.lock().requests.push(Request {
            workload: self.workload,
            sample,
            error: result.err(),
        });
    }

    /// Writes `value`, or reads it back from `key`.
    async fn request(
        &self,
        host: &Host,
        value: String,
        key: Option<String>,
    ) -> Result<(), RequestError> {
        let index = self.current.load(Ordering::Relaxed);
        let sent_at = self.world.now();
        let (node, client) = &self.nodes[index];
        let attempt = async {
            match &key {
                Some(key) => self.read(client, key, &value).await,
                None => self.write(client, &value).await,
            }
        };
        let result = match host.timeout(self.timeout, attempt).await {
            Ok(result) => result.map_err(|error| error.to_string()),
            Err(_) => Err("timeout".to_owned()),
        };

        self.world.log_call(sent_at, || {
            let verb = if key.is_some() { "read" } else { "write" };
            let outcome = result.as_ref().err().map_or("ok", String::as_str);
            format!("{verb} {value} at node {} -> {outcome}", node + 1)
        });
        if result.is_err() && self.current.load(Ordering::Relaxed) == index {
            self.current
                .store((index + 1) % self.nodes.len(), Ordering::Relaxed);
        }
        result.map_err(|error| RequestError {
            node: *node,
            cause: error.replace(&client.endpoints()[0], "the node"),
        })
    }

    async fn write(&self, client: &Client, value: &str) -> Result<(), ClientError> {
        let key = match self.store {
            Store::Kv => {
                let key = format!("workload/{value}");
                client
                    .put(key.as_bytes(), value.to_owned(), Condition::None)
                    .await?;
                key
            }
            Store::Dht => {
                let call = Call::new(Method::POST, "/v1/dht/items", Effect::Read);
                let stored: Value = client.call(call.json(&json!({"text": value}))).await?;
                stored["target"]
                    .as_str()
                    .expect("an item has a target")
                    .to_owned()
            }
        };
        self.history
            .lock()
            .written
            .push((self.store, key, value.to_owned()));
        Ok(())
    }

    async fn read(&self, client: &Client, key: &str, expected: &str) -> Result<(), ClientError> {
        let (property, found) = match self.store {
            Store::Kv => ("linearizability", get(client, key).await?),
            // The DHT may lose an item. That is an error here, and no violation.
            Store::Dht => {
                let call = Call::new(Method::GET, format!("/v1/dht/items/{key}"), Effect::Read);
                let item: Value = client.call(call).await?;
                ("item-found", item["text"].as_str().map(str::to_owned))
            }
        };
        if found.as_deref() != Some(expected) {
            let message = format!(
                "{key} was acknowledged with {expected:?}, but a later read returns {found:?}"
            );
            self.world.fail(property, message, None);
        }
        Ok(())
    }
}

async fn get(client: &Client, key: &str) -> Result<Option<String>, ClientError> {
    let reply = client
        .get(key.as_bytes(), None, Consistency::Linearizable)
        .await?;
    let value = reply.and_then(|reply| reply.pair.value);
    Ok(value.map(|value| String::from_utf8_lossy(&value.0).into_owned()))
}

/// Checks that the cluster has every write that the workload `kv` had acknowledged.
pub(super) async fn check_durability(world: &World, history: &History) {
    let mut written = history.lock().written.clone();
    written.retain(|(store, ..)| *store == Store::Kv);
    if written.is_empty() {
        return;
    }

    let outside = world.clone();
    let checked = world.client("kv-auditor", move |host| async move {
        let client = Client::new(&host, ClientConfig::new(endpoints(outside.plan().nodes)));
        for (_, key, value) in written {
            let (property, found) = match get(&client, &key).await {
                Ok(Some(found)) if found == value => continue,
                Ok(found) => ("durability", format!("{found:?}")),
                Err(error) => ("liveness", error.to_string()),
            };
            let message = format!(
                "{key} was acknowledged with {value:?}, but the final read returns {found}"
            );
            return outside.fail(property, message, None);
        }
    });
    checked.await;
}
