//! Full nodes under all faults on the menu, with editors that change a document over WebSocket as Yjs clients do, and
//! programs that change it through API requests.
//!
//! At the end, all editors and nodes must have the same document, and it must contain each acknowledged change of a
//! program exactly once.

use super::NAME;
use crate::{
    FullLane, Run,
    cluster::{self, CLIENT_PORT, endpoints, name},
    events::EventMenu,
    record::own_bug,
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
    full::World,
    plan::FaultPlan,
};
use serde_json::{Map, Value};
use std::{collections::BTreeMap, net::SocketAddr, time::Duration};
use tokio_tungstenite::{client_async, tungstenite::Message};

pub(super) const MARKS: &[&str] = &[
    "came-again",
    "change-acknowledged",
    "change-unknown",
    "edited-offline",
    "long-text-pasted",
    "seen-from-afar",
];

const SECOND: u64 = 1_000_000_000;
const PEOPLE: u32 = 6;
const PROGRAMS: u32 = 2;
/// The time allowed for convergence after the last fault. Longer than the timeout for a silent node.
const SETTLING: Duration = Duration::from_secs(45);
/// The timeout for one connection attempt or request.
const ATTEMPT: Duration = Duration::from_secs(2);
/// The idle timeout after which an editor disconnects from a node, as Yjs clients do.
const SILENCE: Duration = Duration::from_secs(30);
const NOTES: &str = "notes";
/// The number of a planted bug in the service. Bugs in the CRDT itself have lower numbers.
pub(super) const MERGED_NOT_TOLD: u8 = 100;
/// The first [`Domain::Workload`] entity of the RNG streams for editors and programs.
const PERSON: u64 = 1 << 36;
/// The first entity of the RNG streams for pastes.
const PASTES: u64 = 1 << 37;
/// The fraction of seeds with pastes, and the fraction of edits that are pastes in those seeds.
const PASTING: (f64, f64) = (0.3, 0.8);
/// The length range of a paste. Nodes merge a document's updates once they reach 64 KiB, and a partitioned node must
/// miss several such merges.
const PASTED: (u64, u64) = (20_000, 60_000);
/// The link bandwidth required for pastes, in bytes per second.
const WIDE_LINK: u64 = 20_000_000;

pub(super) static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 40,
    marks: MARKS,
    // One more for the checker.
    clients: PEOPLE + PROGRAMS + 1,
    faults: |seed| cluster::faults(seed, &cluster::menu(NAME, 30 * SECOND, 60 * SECOND)),
    events: EventMenu::cluster(&["document"]),
    simulate: |world, run| Box::pin(simulate(world, run)),
};

async fn simulate(world: World, run: Run) -> u64 {
    let mutant = own_bug(&run, &[Mutant::MergedNotTold], |_| MERGED_NOT_TOLD);
    cluster::start(&world, cluster::plant(mutant), |_, _| {});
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
    cluster::settle(&world).await;
    let outside = world.clone();
    let judge = world.client("judge", move |host| async move {
        let documents: Vec<_> = documents.iter().map(|one| content::of(&one.0)).collect();
        judge(&outside, &host, &documents, &asked).await;
    });
    judge.await;
    count
}

/// An editor, whose copy of the document outlives its connections.
struct Person {
    world: World,
    number: u32,
    draws: Draws,
    /// The RNG for pastes, if this seed has any.
    pastes: Option<Draws>,
    document: Document,
    edits: u64,
    /// The node that it is connected to, and the number of awareness updates it has sent.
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

    /// Edits until the last fault has ended, then only receives updates for a while.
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

    /// Returns an awareness message with one entry: this editor's id, its clock, and its node as JSON.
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

    /// Records a mark if an awareness message includes an editor on another node.
    fn see(&self, mut people: Reader<'_>) -> Result<(), Malformed> {
        for _ in 0..people.number()? {
            let (_, _, node) = (people.number()?, people.number()?, people.text()?);
            if node != "null" && node != self.node.to_string() {
                self.world.mark("seen-from-afar");
            }
        }
        Ok(())
    }

    /// Handles a y-websocket message. Returns the response, if any.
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
            // The paste replaces the existing text, so that the document stays short.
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

/// Returns an editor's RNG for pastes. Only some seeds with high-bandwidth links have pastes.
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

/// Inserts numbers into an array through API requests. Returns whether each was acknowledged.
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

/// Checks the final documents of all editors and nodes.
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
