//! Clients that increment, read and delete Riak counters on both sides of partitions.
//!
//! Each increment is a different power of four, so a counter's value shows which increments it includes, and how often.

use holdfast_client::{Call, Client, ClientConfig, ClientError, Effect};
use holdfast_harness::cluster::{
    endpoints,
    local::{self, Copies},
};
use holdfast_host::Host;
use holdfast_sim::{check::Violation, full::World};
use http::Method;
use serde_json::{Value, json};
use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

pub(super) const CLIENTS: u32 = 2;
/// The number of increments of one counter. The clients then use the next counter.
const INCREMENTS: usize = 31;

/// An increment or a delete.
struct Operation {
    called: Duration,
    /// `None` if the outcome is unknown.
    returned: Option<Duration>,
    /// The time by which it is known to have been committed.
    committed: Option<Duration>,
    /// Present if it needs no majority.
    copies: Option<Copies>,
}

#[derive(Default)]
struct History {
    increments: Vec<Operation>,
    deletes: Vec<Operation>,
}

fn is_before(time: Option<Duration>, other: Duration) -> bool {
    time.is_some_and(|time| time < other)
}

impl History {
    /// Checks the value from a read that has just returned. It must reflect the operations committed before `called`.
    fn check_read(&self, counter: usize, value: u64, called: Duration) -> Result<(), Violation> {
        let broken = |property, expected: String| {
            let message = format!("counter-{counter}: expected {expected}, got {value:#x}");
            Err(Violation::new(property, message))
        };
        if value >> (2 * self.increments.len()) != 0 {
            return broken("never-put", "only increments that were sent".to_owned());
        }

        for (index, increment) in self.increments.iter().enumerate() {
            let times = value >> (2 * index) & 3;
            let is_deleted = self.deletes.iter().any(|delete| {
                is_before(increment.committed, delete.called) && is_before(delete.committed, called)
            });
            let may_be_deleted = !self
                .deletes
                .iter()
                .all(|delete| is_before(delete.returned, increment.called));
            if times > 1 {
                return broken("exactly-once", format!("increment {index} at most once"));
            }
            if times == 1 && is_deleted {
                return broken(
                    "read-after-put",
                    format!("no increment {index}, which was deleted"),
                );
            }
            if times == 0 && is_before(increment.committed, called) && !may_be_deleted {
                return broken(
                    "recall",
                    format!("increment {index}, which no delete followed"),
                );
            }
        }
        Ok(())
    }
}

/// Converts the response for a missing counter into `null`.
fn or_null(reply: Result<Value, ClientError>) -> Result<Value, ClientError> {
    match reply {
        // Riak's 404 is plain text, which the client does not classify.
        Err(ClientError::Unknown(detail)) if detail.contains("status 404") => Ok(Value::Null),
        reply => reply,
    }
}

/// The history of each counter. Clones refer to the same histories.
#[derive(Clone, Default)]
pub(super) struct Counters(Arc<Mutex<Vec<History>>>);

impl Counters {
    fn lock(&self) -> MutexGuard<'_, Vec<History>> {
        self.0.lock().expect("no panic under this lock")
    }

    /// Runs the clients until the last fault has ended.
    pub async fn work(&self, world: &World) {
        let start = |number| {
            let outside = world.clone();
            let counters = self.clone();
            world.client(&format!("counting-{number}"), move |host| async move {
                counters.run(&outside, &host).await;
            })
        };
        for client in Vec::from_iter((1..=CLIENTS).map(start)) {
            client.await;
        }
    }

    async fn run(&self, world: &World, host: &Host) {
        let mut steps = world.steps(20..800);
        while let Some(mut rng) = steps.next().await {
            let node = world.pick_node(&mut rng);
            let counter = self.current();
            match rng.range(0, 20) {
                0..8 => self.increment(world, host, (node, counter), Some(1)).await,
                8..12 => self.increment(world, host, (node, counter), None).await,
                12..14 => self.delete(world, host, (node, counter)).await,
                14..17 => self.read(world, host, (node, counter), "1").await,
                _ => self.read(world, host, (node, counter), "quorum").await,
            }
        }
    }

    /// Returns the counter that has room for another increment.
    fn current(&self) -> usize {
        let mut all = self.lock();
        if all
            .last()
            .is_none_or(|last| last.increments.len() == INCREMENTS)
        {
            all.push(History::default());
        }
        all.len() - 1
    }

    async fn increment(
        &self,
        world: &World,
        host: &Host,
        (node, counter): (u32, usize),
        quorum: Option<usize>,
    ) {
        let index = self.lock()[counter].increments.len();
        self.lock()[counter].increments.push(Operation {
            called: world.now(),
            returned: None,
            committed: None,
            copies: quorum.map(|count| Copies::new(world, node, count)),
        });
        let query = quorum.map_or_else(String::new, |count| format!("?w={count}"));
        let target = format!("/buckets/site/counters/counter-{counter}{query}");
        let body = json!(1_u64 << (2 * index));
        if local::request(host, node, (Method::POST, &target), Some(body))
            .await
            .is_ok()
        {
            let history = &mut self.lock()[counter];
            if history
                .deletes
                .iter()
                .any(|delete| delete.committed.is_some())
            {
                world.mark("counter-recreated");
            }
            let increment = &mut history.increments[index];
            increment.returned = Some(world.now());
            increment.committed = increment.returned.filter(|_| quorum.is_none());
        }
    }

    async fn delete(&self, world: &World, host: &Host, (node, counter): (u32, usize)) {
        let index = self.lock()[counter].deletes.len();
        self.lock()[counter].deletes.push(Operation {
            called: world.now(),
            returned: None,
            committed: None,
            copies: None,
        });
        let target = format!("/buckets/site/keys/counter-{counter}");
        let reply = local::request(host, node, (Method::DELETE, &target), None).await;
        if reply.is_ok() {
            world.mark("counter-deleted");
        }
        if or_null(reply).is_ok() {
            let delete = &mut self.lock()[counter].deletes[index];
            delete.returned = Some(world.now());
            delete.committed = delete.returned;
        }
    }

    async fn read(&self, world: &World, host: &Host, (node, counter): (u32, usize), quorum: &str) {
        // A read of one node need not reflect anything.
        let called = if quorum == "1" {
            Duration::ZERO
        } else {
            world.now()
        };
        let target = format!("/buckets/site/counters/counter-{counter}?r={quorum}");
        if let Ok(reply) = or_null(local::request(host, node, (Method::GET, &target), None).await) {
            self.check_reply(world, counter, &reply, called);
        }
    }

    fn check_reply(&self, world: &World, counter: usize, reply: &Value, called: Duration) {
        let value = reply.as_i64().unwrap_or(0).cast_unsigned();
        if let Err(violation) = self.lock()[counter].check_read(counter, value, called) {
            world.report(violation);
        }
    }

    /// Records that the journals are committed, with every acknowledged increment whose disks have survived.
    pub fn note_merged(&self, world: &World) {
        let mut all = self.lock();
        for increment in all.iter_mut().flat_map(|history| &mut history.increments) {
            let copies = increment
                .copies
                .as_ref()
                .filter(|_| increment.returned.is_some());
            if copies.is_some_and(|copies| copies.have_survived(world)) {
                increment.committed = Some(world.now());
            }
        }
    }

    /// Reads the key list and all counters after the last fault. Returns the number of increments and deletes.
    pub async fn check(&self, world: &World, host: &Host) -> u64 {
        if let Err(error) = self.read_all(world, host).await {
            let message =
                format!("expected to read the counters long after the last fault, got: {error}");
            world.fail("liveness", message, None);
        }
        let all = self.lock();
        let counts = all
            .iter()
            .map(|history| history.increments.len() + history.deletes.len());
        counts.sum::<usize>() as u64
    }

    async fn read_all(&self, world: &World, host: &Host) -> Result<(), ClientError> {
        let client = Client::new(host, ClientConfig::new(endpoints(world.plan().nodes)));
        let listed = get(&client, "/buckets/site/keys?keys=true".to_owned()).await?;
        let count = self.lock().len();
        for counter in 0..count {
            let name = format!("counter-{counter}");
            let called = world.now();
            let reply = or_null(get(&client, format!("/buckets/site/counters/{name}")).await)?;
            self.check_reply(world, counter, &reply, called);
            let is_listed = listed["keys"]
                .as_array()
                .is_some_and(|keys| keys.contains(&json!(name)));
            if is_listed == reply.is_null() {
                let message = format!(
                    "{name} is {reply}: expected it to be listed exactly if it exists, got {listed}"
                );
                world.fail("model", message, None);
            }
        }
        Ok(())
    }
}

async fn get(client: &Client, target: String) -> Result<Value, ClientError> {
    let response = client
        .send(&Call::new(Method::GET, &target, Effect::Read))
        .await?;
    Ok(serde_json::from_slice(&response.body).expect("the node's response decodes"))
}
