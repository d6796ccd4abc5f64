//! Whole nodes, people who edit a document over WebSocket as clients of Yjs do, and programs that change it by requests, while
//! everything on the fault menu befalls the nodes.
//!
//! In the end all people and all nodes have the same document. What was acknowledged to a program is in it, once.

use super::NAME;
use crate::{
    Outcome, Run, Switch,
    cluster::{self, CLIENT_PORT, endpoints, menu, name},
    record::{full_plan, in_full_lane},
};
use bytes::Bytes;
use holdfast_crdt::{Document, Malformed, Place, Reader, StateVector, put_buffer};
use holdfast_documents::{
    Change, Mutant,
    api::{Edit, EditRequest, Get, GetRequest},
    content,
};
use holdfast_host::{
    Host,
    race::{First, first},
};
use holdfast_node::client::{Client, ClientConfig};
use holdfast_sim::{
    draw::{Domain, Draws},
    full::{Settings, World},
    plan::FaultPlan,
};
use serde_json::{Map, Value};
use std::{collections::BTreeMap, net::SocketAddr, time::Duration};
use tokio_tungstenite::{client_async, tungstenite::Message};

/// The last three are the world's own.
pub(super) const MARKS: &[&str] = &[
    "came-again",
    "change-acknowledged",
    "change-unknown",
    "edited-offline",
    "long-text-pasted",
    "seen-from-afar",
    "stopped-by-a-failed-sync",
    "all-nodes-lost-power",
    "power-failed-in-a-disk-job",
    "wall-clock-went-back",
];

const SECOND: u64 = 1_000_000_000;
const PEOPLE: u32 = 6;
const PROGRAMS: u32 = 2;
/// How long everybody may take to become equal after the last fault: longer than it takes to leave a node that says nothing.
const SETTLING: Duration = Duration::from_secs(45);
/// How long one attempt to connect, or one request, may take.
const ATTEMPT: Duration = Duration::from_secs(2);
/// A node that says nothing for so long is left, as clients of Yjs do.
const SILENCE: Duration = Duration::from_secs(30);
const DRAIN: Duration = Duration::from_millis(500);
const NOTES: &str = "notes";
/// The number of a planted bug of the service. Those of documents themselves are lower.
pub(super) const MERGED_NOT_TOLD: u8 = 100;
/// The entities of [`Domain::Workload`] that draw what people and programs do.
const PERSON: u64 = 1 << 36;
/// The ones that draw what people paste.
const PASTES: u64 = 1 << 37;
/// The share of seeds in which people paste, and the share of their edits that are pastes there.
const PASTING: (f64, f64) = (0.3, 0.8);
/// The length of what is pasted. Nodes put the updates of a document into one when they have 64 KiB, and a node that is cut off
/// must miss several of those.
const PASTED: (u64, u64) = (20_000, 60_000);
/// The bytes a second that a link needs for that.
const WIDE_LINK: u64 = 20_000_000;

/// Plays a seed or a plan.
pub(super) fn run(run: &Run) -> Outcome {
    let plan = full_plan(run, |seed| {
        FaultPlan::draw(seed, &menu(NAME, 30 * SECOND, 60 * SECOND))
    });
    // Beside them, the judge.
    let settings = Settings::new(plan, PEOPLE + PROGRAMS + 1);
    let planted = run.mutant.map(|planted| planted.switch);
    let is_planted = planted == Some(Switch::OfScenario(MERGED_NOT_TOLD));
    let mutant = is_planted.then_some(Mutant::MergedNotTold);
    in_full_lane(NAME, run, settings, MARKS, move |world| {
        simulate(world, mutant)
    })
}

async fn simulate(world: World, mutant: Option<Mutant>) -> u64 {
    cluster::start_with(&world, mutant, DRAIN);
    work(world).await
}

/// Runs the clients and their checks. Returns the number of operations.
pub(crate) async fn work(world: World) -> u64 {
    let people: Vec<_> = (0..PEOPLE)
        .map(|number| {
            let person = Person::new(&world, number);
            world.client(&format!("person-{}", number + 1), move |host| {
                person.edit(host)
            })
        })
        .collect();
    let programs: Vec<_> = (0..PROGRAMS)
        .map(|number| {
            let outside = world.clone();
            world.client(&format!("program-{}", number + 1), move |host| {
                change(outside, host, number)
            })
        })
        .collect();
    let (mut documents, mut asked) = (Vec::new(), BTreeMap::new());
    for person in people {
        documents.extend(person.await);
    }
    for program in programs {
        asked.extend(program.await.into_iter().flatten());
    }
    let count = asked.len() as u64 + documents.iter().map(|(_, edits)| edits).sum::<u64>();
    let outside = world.clone();
    let judge = world.client("judge", move |host| async move {
        let documents: Vec<_> = documents.iter().map(|one| content::of(&one.0)).collect();
        judge(&outside, &host, &documents, &asked).await;
    });
    judge.await;
    count
}

/// Somebody who edits, with a copy that outlives connections.
struct Person {
    world: World,
    number: u32,
    draws: Draws,
    /// Draws pastes, if there are any.
    pastes: Option<Draws>,
    document: Document,
    edits: u64,
    /// The node that it edits at, and how often it has said so.
    node: u32,
    calls: u8,
}

impl Person {
    fn new(world: &World, number: u32) -> Person {
        Person {
            world: world.clone(),
            number,
            draws: Draws::new(
                world.plan().seed,
                Domain::Workload,
                PERSON + u64::from(number),
            ),
            pastes: pastes(&world.plan(), number),
            document: Document::default(),
            edits: 0,
            node: 0,
            calls: 0,
        }
    }

    /// Edits until the last fault is over, and then listens for a while.
    async fn edit(mut self, host: Host) -> (Document, u64) {
        let end = self.world.horizon() + SETTLING;
        while self.world.now() < end {
            let node = self.draws.range(0, self.world.plan().nodes.into()) as u32;
            let address = SocketAddr::new(World::ip(node), CLIENT_PORT);
            let target = format!("ws://{address}/v1/documents/{NOTES}");
            let connected = host.timeout(ATTEMPT, async {
                let stream = host.network.connect(address).await.ok()?;
                client_async(target, stream).await.ok()
            });
            if let Ok(Some((socket, _))) = connected.await {
                self.node = node;
                self.talk(&host, socket, end).await;
                self.world.mark("came-again");
            }
            if self.world.now() < self.world.horizon() && self.draws.chance(0.3) {
                self.change();
                self.world.mark("edited-offline");
            }
            host.sleep(Duration::from_millis(self.draws.range(50, 1_000)))
                .await;
        }
        (self.document, self.edits)
    }

    async fn talk(
        &mut self,
        host: &Host,
        mut socket: tokio_tungstenite::WebSocketStream<holdfast_host::Stream>,
        end: Duration,
    ) {
        use futures_util::{SinkExt, StreamExt};
        let mut say = vec![
            message(&[0, 0], &self.document.state_vector().encode()),
            self.here(),
        ];
        let mut heard = self.world.now();
        while self.world.now() < end && self.world.now() < heard + SILENCE {
            for message in say.drain(..) {
                let sent = host.timeout(ATTEMPT, socket.send(Message::binary(message)));
                if !matches!(sent.await, Ok(Ok(()))) {
                    return;
                }
            }
            let pause = Duration::from_millis(self.draws.range(20, 1_500));
            match first(socket.next(), host.sleep(pause)).await {
                First::One(Some(Ok(message))) if message.is_binary() => {
                    heard = self.world.now();
                    say.extend(self.hear(&message.into_data()));
                }
                First::One(Some(Ok(_))) => {}
                First::One(_) => return,
                First::Other(()) if self.world.now() < self.world.horizon() => {
                    say.extend(self.change().map(|update| message(&[0, 2], &update)));
                }
                First::Other(()) => {}
            }
        }
    }

    /// The message that says who is here: one person, how often it has said so, and its node as JSON.
    fn here(&mut self) -> Bytes {
        self.calls += 1;
        let node = self.node.to_string();
        message(
            &[1],
            &[
                &[1, self.number as u8 + 1, self.calls, node.len() as u8],
                node.as_bytes(),
            ]
            .concat(),
        )
    }

    /// Notes whether somebody is told of who edits at another node.
    fn see(&self, mut people: Reader<'_>) -> Result<(), Malformed> {
        for _ in 0..people.number()? {
            let (_, _, node) = (people.number()?, people.number()?, people.text()?);
            if node != "null" && node != self.node.to_string() {
                self.world.mark("seen-from-afar");
            }
        }
        Ok(())
    }

    /// Takes in a message of y-websocket; the answer.
    fn hear(&mut self, said: &[u8]) -> Option<Bytes> {
        let mut reader = Reader(said);
        match reader.number().expect("the node writes it") {
            0 => {}
            1 => {
                let people = Reader(reader.buffer().expect("the node writes it"));
                self.see(people).expect("the node writes it");
                return None;
            }
            _ => return None,
        }
        let step = reader.number().expect("the node writes it");
        let body = reader.buffer().expect("the node writes it");
        if step == 0 {
            let known = StateVector::decode(body).expect("the node writes it");
            return Some(message(&[0, 1], &self.document.encode(&known)));
        }
        if let Err(error) = self.document.apply(body) {
            self.world.fail(
                "refusal",
                format!("cannot apply an update from a node: {error}"),
                None,
            );
        }
        None
    }

    fn change(&mut self) -> Option<Vec<u8>> {
        let text = Place::from("text");
        let length = u64::from(self.document.length(&text));
        if let Some(pastes) = &mut self.pastes
            && pastes.chance(PASTING.1)
        {
            self.world.mark("long-text-pasted");
            let long = "x".repeat(pastes.range(PASTED.0, PASTED.1) as usize);
            let mut edit = self.document.edit(u64::from(self.number) + 1);
            // It takes the place of what was there, so that the document stays short.
            let all = edit.delete(&text, 0, length as u32);
            all.and_then(|()| edit.write(&text, 0, &long))
                .expect("it is within its length");
            self.edits += 1;
            return edit.finish();
        }
        let at = self.draws.range(0, length + 1) as u32;
        let some = self.draws.range(0, (length - u64::from(at)).min(4) + 1) as u32;
        let mut edit = self.document.edit(u64::from(self.number) + 1);
        let edited = match self.draws.chance(0.3) {
            true => edit.delete(&text, at, some),
            false => edit.write(&text, at, ["a", "lamp", "ö", "🙂"][self.edits as usize % 4]),
        };
        edited.expect("it is within its length");
        self.edits += 1;
        edit.finish()
    }
}

/// Draws what somebody pastes, in some seeds with wide links.
fn pastes(plan: &FaultPlan, number: u32) -> Option<Draws> {
    let is_wide = plan
        .network
        .bytes_per_second
        .is_none_or(|rate| rate >= WIDE_LINK);
    let is_so = Draws::new(plan.seed, Domain::Workload, PASTES).chance(PASTING.0);
    (is_wide && is_so)
        .then(|| Draws::new(plan.seed, Domain::Workload, PASTES + 1 + u64::from(number)))
}

fn message(kind: &[u8], body: &[u8]) -> Bytes {
    let mut out = kind.to_vec();
    put_buffer(&mut out, body);
    out.into()
}

/// Puts numbers into an array by requests; whether each was acknowledged.
async fn change(world: World, host: Host, number: u32) -> BTreeMap<u64, bool> {
    let entity = PERSON + u64::from(PEOPLE + number);
    let mut draws = Draws::new(world.plan().seed, Domain::Workload, entity);
    let mut config = ClientConfig::single_attempt(endpoints(world.plan().nodes));
    (config.connect_timeout, config.attempt_timeout) = (ATTEMPT, ATTEMPT);
    let client = Client::new(&host, config);
    let mut asked = BTreeMap::new();
    while world.now() < world.horizon() {
        let value = asked.len() as u64 * u64::from(PROGRAMS) + u64::from(number);
        let request = EditRequest {
            name: NOTES.to_owned(),
            changes: vec![
                Change::Insert {
                    to: "array".to_owned(),
                    at: None,
                    values: vec![value.into()],
                },
                Change::Count {
                    counter: "array".to_owned(),
                    by: 1,
                },
            ],
        };
        let is_acknowledged = client.ask::<Edit>(&request).await.is_ok();
        asked.insert(value, is_acknowledged);
        world.mark(match is_acknowledged {
            true => "change-acknowledged",
            false => "change-unknown",
        });
        host.sleep(Duration::from_millis(draws.range(10, 2_000)))
            .await;
    }
    asked
}

/// Looks at what people and nodes have when all is over.
async fn judge(
    world: &World,
    host: &Host,
    people: &[Map<String, Value>],
    asked: &BTreeMap<u64, bool>,
) {
    for node in 0..world.plan().nodes {
        let client = Client::new(
            host,
            ClientConfig::new(vec![format!("{}:{CLIENT_PORT}", name(node))]),
        );
        let request = GetRequest {
            name: NOTES.to_owned(),
            consistency: Default::default(),
            version: None,
        };
        let content = match client.ask::<Get>(&request).await {
            Ok(reply) => reply.content,
            Err(error) => {
                let message =
                    format!("a document cannot be read long after the last fault: {error}");
                return world.fail("liveness", message, Some(node));
            }
        };
        if let Some(person) = people.iter().position(|person| *person != content) {
            let message = format!(
                "client {} has {:?}, but the node has {content:?}",
                person + 1,
                people[person]
            );
            return world.fail("convergence", message, Some(node));
        }
        let found = content.get("array").and_then(Value::as_array);
        let found: Vec<u64> = found
            .into_iter()
            .flatten()
            .filter_map(Value::as_u64)
            .collect();
        let counted = content
            .get("$counters")
            .map_or(0, |all| all["array"].as_u64().unwrap_or(0));
        if counted != found.len() as u64 {
            let message = format!(
                "the counter is {counted}, but the document has {} values",
                found.len()
            );
            return world.fail("exactly-once", message, Some(node));
        }
        for (value, is_acknowledged) in asked {
            let times = found.iter().filter(|found| *found == value).count();
            if times > 1 || *is_acknowledged && times == 0 {
                let message =
                    format!("{value} occurs {times} times (acknowledged: {is_acknowledged})");
                return world.fail("exactly-once", message, Some(node));
            }
        }
    }
}
