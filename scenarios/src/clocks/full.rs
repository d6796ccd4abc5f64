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
use holdfast_sim::{
    check::Violation,
    draw::{Domain, Draws},
    full::World,
};
use std::{collections::BTreeSet, time::Duration};

pub(super) const MARKS: &[&str] = &["old-context-used", "siblings-told", "write-unknown"];

const SECOND: u64 = 1_000_000_000;
const PEOPLE: u32 = 6;
const KEYS: u64 = 4;
/// The number of contexts a client keeps per key.
const REMEMBERED: usize = 4;
/// The timeout for one attempt.
const ATTEMPT: Duration = Duration::from_secs(2);
/// The first [`Domain::Workload`] entity of the clients' RNG streams.
const PERSON: u64 = 1 << 36;

pub(super) static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 40,
    marks: MARKS,
    // One more for the checker.
    clients: PEOPLE + 1,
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
    let people: Vec<_> = (0..PEOPLE)
        .map(|number| {
            let outside = world.clone();
            world.client(&format!("person-{}", number + 1), move |host| {
                Person::work(outside, host, number)
            })
        })
        .collect();
    let mut all = History::default();
    for person in people {
        if let Some(own) = person.await {
            all.writes.extend(own.writes);
            all.reads.extend(own.reads);
        }
    }
    cluster::settle(&world).await;
    let outside = world.clone();
    let judge = world.client("judge", move |host| async move {
        let count = all.writes.len() + all.reads.len();
        judge(&outside, &host, all).await;
        count as u64
    });
    judge.await.unwrap_or(0)
}

/// A write or a delete.
struct Write {
    key: u64,
    /// Unique for each write.
    value: Option<u64>,
    /// The values that the writer had read.
    seen: BTreeSet<u64>,
    called: Duration,
    /// `None` if the outcome is unknown.
    returned: Option<Duration>,
}

struct Read {
    key: u64,
    values: Vec<u64>,
    called: Duration,
    returned: Duration,
}

/// The requests and responses of all clients.
#[derive(Default)]
struct History {
    writes: Vec<Write>,
    reads: Vec<Read>,
}

impl History {
    /// Checks that every read is consistent with the writes.
    fn check(&self) -> Result<(), Violation> {
        self.reads.iter().try_for_each(|read| self.explains(read))
    }

    fn explains(&self, read: &Read) -> Result<(), Violation> {
        let of_key = || self.writes.iter().filter(|write| write.key == read.key);
        let broken = |property, what: String| {
            let message = format!("key {} with the values {:?} {what}", read.key, read.values);
            Err(Violation::new(property, message).when(read.returned.as_nanos() as u64))
        };
        for value in &read.values {
            if read.values.iter().filter(|other| *other == value).count() > 1 {
                return broken("exactly-once", format!("has {value} twice"));
            }
            let is_written =
                |write: &Write| write.value == Some(*value) && write.called < read.returned;
            if !of_key().any(is_written) {
                return broken("never-put", format!("has {value}, which was never written"));
            }
            let replaces = |write: &Write| {
                let is_over = write.returned.is_some_and(|at| at < read.called);
                is_over && write.seen.contains(value)
            };
            if of_key().any(replaces) {
                return broken(
                    "read-after-put",
                    format!("has {value}, which was overwritten"),
                );
            }
        }
        for write in of_key() {
            let is_there = write.returned.is_some_and(|at| at < read.called);
            let Some(value) = write
                .value
                .filter(|value| is_there && !read.values.contains(value))
            else {
                continue;
            };
            let may_replace =
                |other: &Write| other.seen.contains(&value) && other.called < read.returned;
            if !of_key().any(may_replace) {
                return broken(
                    "recall",
                    format!(
                        "is missing {value}, although no client that read it has written since"
                    ),
                );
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

struct Person {
    world: World,
    draws: Draws,
    client: Client,
    number: u64,
    written: u64,
    /// Indexed by key, newest last.
    contexts: Vec<Vec<Context>>,
    history: History,
}

impl Person {
    /// Reads and writes until the last fault has ended.
    async fn work(world: World, host: Host, number: u32) -> History {
        let mut config = ClientConfig::single_attempt(endpoints(world.plan().nodes));
        (config.connect_timeout, config.attempt_timeout) = (ATTEMPT, ATTEMPT);
        let mut person = Person {
            draws: Draws::new(
                world.plan().seed,
                Domain::Workload,
                PERSON + u64::from(number),
            ),
            client: Client::new(&host, config),
            number: number.into(),
            written: 0,
            contexts: vec![Vec::new(); KEYS as usize],
            history: History::default(),
            world,
        };
        while person.world.now() < person.world.horizon() {
            host.sleep(Duration::from_millis(person.draws.range(5, 500)))
                .await;
            let key = person.draws.range(0, KEYS);
            match person.draws.range(0, 10) {
                0..4 => person.read(key).await,
                4..8 => person.write(key).await,
                _ => person.delete(key).await,
            }
        }
        person.history
    }

    async fn read(&mut self, key: u64) {
        let called = self.world.now();
        let Ok((values, token)) = get(&self.client, key).await else {
            return;
        };
        if values.len() > 1 {
            self.world.mark("siblings-told");
        }
        self.remember(key, token, values.iter().copied().collect());
        self.history.reads.push(Read {
            key,
            values,
            called,
            returned: self.world.now(),
        });
    }

    fn remember(&mut self, key: u64, token: String, seen: BTreeSet<u64>) {
        let known = &mut self.contexts[key as usize];
        if known.len() == REMEMBERED {
            known.remove(0);
        }
        known.push(Context { token, seen });
    }

    /// Picks the newest context, an older one, or none.
    fn context(&mut self, key: u64) -> Option<Context> {
        let known = &self.contexts[key as usize];
        let last = known.len().checked_sub(1)?;
        match self.draws.range(0, 10) {
            0..6 => known.get(last).cloned(),
            6..9 => {
                let at = self.draws.range(0, known.len() as u64) as usize;
                if at < last {
                    self.world.mark("old-context-used");
                }
                known.get(at).cloned()
            }
            _ => None,
        }
    }

    async fn write(&mut self, key: u64) {
        let context = self.context(key);
        self.written += 1;
        let value = self.written * u64::from(PEOPLE) + self.number;
        let request = PutRequest {
            key: format!("key-{key}"),
            value: value.to_string(),
            is_base64: false,
            content_type: None,
            context: context.as_ref().map(|context| context.token.clone()),
        };
        let called = self.world.now();
        let written = self.client.ask::<Put>(&request).await;
        let seen = context.map(|context| context.seen).unwrap_or_default();
        self.note(key, Some(value), seen, called, written);
    }

    async fn delete(&mut self, key: u64) {
        let Some(context) = self.context(key) else {
            return;
        };
        let request = DeleteRequest {
            key: format!("key-{key}"),
            context: context.token,
        };
        let called = self.world.now();
        let deleted = self.client.ask::<Delete>(&request).await;
        self.note(key, None, context.seen, called, deleted);
    }

    fn note(
        &mut self,
        key: u64,
        value: Option<u64>,
        seen: BTreeSet<u64>,
        called: Duration,
        written: Result<WrittenReply, ClientError>,
    ) {
        let is_known = written.is_ok();
        match written {
            Ok(WrittenReply {
                context: Some(token),
                ..
            }) => self.remember(key, token, value.into_iter().collect()),
            Ok(_) => {}
            Err(_) => self.world.mark("write-unknown"),
        }
        self.history.writes.push(Write {
            key,
            value,
            seen,
            called,
            returned: is_known.then(|| self.world.now()),
        });
    }
}

/// Returns the values of a key and the context for the next write.
async fn get(client: &Client, key: u64) -> Result<(Vec<u64>, String), ClientError> {
    let request = GetRequest {
        key: format!("key-{key}"),
        consistency: Default::default(),
    };
    let reply = client.ask::<Get>(&request).await?;
    let values = reply.values.iter().map(|one| one.value.parse());
    let values = values.collect::<Result<_, _>>();
    Ok((values.expect("people write numbers"), reply.context))
}

/// Reads all keys on all nodes after the last fault, and checks all reads against the writes.
async fn judge(world: &World, host: &Host, mut history: History) {
    for node in 0..world.plan().nodes {
        let client = Client::new(
            host,
            ClientConfig::new(endpoints(world.plan().nodes)[node as usize..].to_vec()),
        );
        for key in 0..KEYS {
            let called = world.now();
            match get(&client, key).await {
                Ok((values, _)) => history.reads.push(Read {
                    key,
                    values,
                    called,
                    returned: world.now(),
                }),
                Err(error) => {
                    let message =
                        format!("a key cannot be read long after the last fault: {error}");
                    return world.fail("liveness", message, Some(node));
                }
            }
        }
    }
    if let Err(Violation {
        property, message, ..
    }) = history.check()
    {
        world.fail(property, message, None);
    }
}
