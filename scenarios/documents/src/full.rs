//! Full nodes under all faults on the menu, with editors that change a document over WebSocket as Yjs clients do, and
//! programs that change it through API requests.
//!
//! At the end, all editors and nodes must have the same document, and it must contain each acknowledged change of a
//! program exactly once. [`visitors`] also write without a majority.

use super::{
    client::{ATTEMPT, NOTES, awareness, message, read},
    visitors,
};
use bytes::Bytes;
use futures_util::{
    SinkExt, StreamExt,
    future::{join, join_all},
};
use holdfast_api::ProblemKind;
use holdfast_client::{Call, Client, ClientConfig, Effect};
use holdfast_crdt::{Document, Malformed, Reader, StateVector, TypeRef};
use holdfast_documents::{DocumentsSection, content};
use holdfast_documents_fast_lane::NAME;
use holdfast_harness::{
    FullLane,
    cluster::{self, CLIENT_PORT, endpoints, local, name},
    events::EventMenu,
};
use holdfast_host::{
    Host, Stream,
    race::{First, first},
};
use holdfast_runtime::ServiceList;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::Plan,
};
use holdfast_worker::{Run, step_log::mismatch};
use http::{HeaderName, Method};
use serde_json::{Map, Value, json};
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Mutex, MutexGuard},
    time::Duration,
};
use tokio::sync::mpsc;
use tokio_tungstenite::{
    WebSocketStream, client_async_with_config,
    tungstenite::{Message, protocol::WebSocketConfig},
};

pub(super) const MARKS: &[&str] = &[
    "acknowledged-without-leader",
    "came-again",
    "change-acknowledged",
    "change-unknown",
    "document-deleted",
    "draft-withdrawn",
    "edited-offline",
    "long-text-pasted",
    "reported-saved",
    "seen-from-afar",
];

const SECOND: u64 = 1_000_000_000;
const EDITORS: u32 = 6;
const PROGRAMS: u32 = 2;
/// The number of requests that a program sometimes sends at once, so that its node commits them together.
const MAX_BURST: u64 = 6;
/// The time allowed for convergence after the last fault. Longer than the timeout for a silent node.
const SETTLING: Duration = Duration::from_secs(45);
/// The idle timeout after which an editor disconnects from a node, as Yjs clients do.
const SILENCE: Duration = Duration::from_secs(30);
/// The first [`Domain::Workload`] entity of the RNG streams for the editors' connections.
const CONNECTIONS: u64 = 1 << 36;
/// The entity of the RNG stream that enables pastes.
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
    clients: EDITORS + PROGRAMS + visitors::CLIENTS + 1,
    faults: |seed| {
        local::add_long_partition(cluster::faults(
            seed,
            &cluster::menu(NAME, 30 * SECOND, 60 * SECOND),
        ))
    },
    events: EventMenu::cluster(&["document"]),
    max_clock_error_ns: None,
    simulate: |world, run| Box::pin(simulate(world, run)),
};

async fn simulate(world: World, _: Run) -> u64 {
    cluster::start(&world, |_, config| {
        config.set_services(ServiceList::new(&crate::CATALOG).with(DocumentsSection::default()));
    });
    work_with(world.clone(), visitors::run(&world)).await
}

/// Runs the clients and their checks. Returns the number of operations.
pub async fn work(world: World) -> u64 {
    work_with(world, std::future::ready(visitors::Visits::default())).await
}

async fn work_with(world: World, visits: impl Future<Output = visitors::Visits>) -> u64 {
    let editor = |number| {
        let editor = Editor::new(&world, number);
        world.client(&format!("editor-{}", number + 1), move |host| {
            editor.run(host)
        })
    };
    let program = |number| {
        let outside = world.clone();
        world.client(&format!("program-{}", number + 1), move |host| {
            change(outside, host, number)
        })
    };
    let editors = Vec::from_iter((0..EDITORS).map(editor));
    let programs = Vec::from_iter((0..PROGRAMS).map(program));

    let visits = visits.await;
    let mut replicas = Vec::new();
    for editor in editors {
        replicas.extend(editor.await);
    }
    let mut inserts = BTreeMap::new();
    for program in programs {
        inserts.extend(program.await.into_iter().flatten());
    }
    let count = inserts.len() as u64 + replicas.iter().map(|replica| replica.edits).sum::<u64>();

    cluster::settle(&world).await;
    let outside = world.clone();
    let checker = world.client("checker", move |host| async move {
        let contents = Vec::from_iter(
            replicas
                .iter()
                .map(|replica| content::of(&replica.document)),
        );
        for node in 0..outside.plan().nodes {
            let checked = check_node(&host, node, &contents, &inserts).await;
            if let Err((property, message)) = checked.and(visits.check(&host, node).await) {
                return outside.fail(property, message, Some(node));
            }
        }
    });
    checker.await;
    count
}

/// An editor's copy of the document, which outlives its connections.
#[derive(Default)]
struct Replica {
    document: Document,
    edits: u64,
    /// The node that the editor is connected to.
    node: Option<u32>,
}

/// A client that edits in steps, while it keeps a connection to some node.
struct Editor {
    world: World,
    number: u32,
    replica: Mutex<Replica>,
}

impl Editor {
    fn new(world: &World, number: u32) -> Editor {
        Editor {
            world: world.clone(),
            number,
            replica: Mutex::default(),
        }
    }

    fn replica(&self) -> MutexGuard<'_, Replica> {
        self.replica.lock().expect("no panic under this lock")
    }

    /// Edits until the last fault has ended, then only receives updates for a while.
    async fn run(self, host: Host) -> Replica {
        let (sender, updates) = mpsc::unbounded_channel();
        join(self.edit(&sender), self.stay_connected(&host, updates)).await;
        std::mem::take(&mut self.replica())
    }

    async fn edit(&self, updates: &mpsc::UnboundedSender<Vec<u8>>) {
        let has_pastes = has_pastes(&self.world.plan());
        let mut steps = self.world.steps(20..3_000);
        while let Some(mut rng) = steps.next().await {
            let is_paste = rng.chance(PASTING.1) && has_pastes;
            let mut replica = self.replica();
            let length = replica.document.length(&"text".into());
            let (at, deleted, inserted) = if is_paste {
                self.world.mark("long-text-pasted");
                // The paste replaces the existing text, so that the document stays short.
                (
                    0,
                    length,
                    "x".repeat(rng.range(PASTED.0, PASTED.1) as usize),
                )
            } else {
                draw_edit(&mut rng, length)
            };

            let text = TypeRef::from("text");
            let mut edit = replica.document.edit(u64::from(self.number) + 1);
            let edited = edit
                .delete(&text, at, deleted)
                .and_then(|()| edit.write(&text, at, &inserted));
            edited.expect("the range is within the text");
            let update = edit.finish();
            replica.edits += 1;

            self.world.log_call(self.world.now(), || {
                let new = if is_paste {
                    format!("{} characters", inserted.len())
                } else {
                    format!("{inserted:?}")
                };
                let destination = replica.node.map_or("offline".to_owned(), name);
                format!("replace {deleted} characters at {at} with {new} -> {destination}")
            });
            match (replica.node, update) {
                // The receiver is gone only after the last connection.
                (Some(_), Some(update)) => drop(updates.send(update)),
                (Some(_), None) => {}
                (None, _) => self.world.mark("edited-offline"),
            }
        }
    }

    async fn stay_connected(&self, host: &Host, mut updates: mpsc::UnboundedReceiver<Vec<u8>>) {
        let plan = self.world.plan();
        let mut rng = SeededRng::new(
            plan.seed,
            Domain::Workload,
            CONNECTIONS + u64::from(self.number),
        );
        let end = self.world.horizon() + SETTLING;
        let mut connections = 0;
        while self.world.now() < end {
            let node = self.world.pick_node(&mut rng);
            let address = SocketAddr::new(World::ip(node), CLIENT_PORT);
            let target = format!("ws://{address}/v1/documents/{NOTES}");
            let connected = host.timeout(ATTEMPT, async {
                let stream = host.network.connect(address).await.ok()?;
                open_socket(target, stream).await
            });

            if let Ok(Some(socket)) = connected.await {
                // The initial synchronization includes the updates that the last connection did not send.
                while updates.try_recv().is_ok() {}
                connections += 1;
                self.replica().node = Some(node);
                let presence = self.presence(node, connections);
                self.exchange(host, socket, presence, &mut updates).await;
                self.replica().node = None;
                self.world.mark("came-again");
            }
            host.sleep(Duration::from_millis(rng.range(50, 1_000)))
                .await;
        }
    }

    /// Exchanges messages until the connection fails or the run ends.
    async fn exchange(
        &self,
        host: &Host,
        mut socket: WebSocketStream<Stream>,
        presence: Bytes,
        updates: &mut mpsc::UnboundedReceiver<Vec<u8>>,
    ) {
        let known = self.replica().document.state_vector();
        let mut outbox = vec![message(&[0, 0], &known.encode()), presence];
        let end = self.world.horizon() + SETTLING;
        let mut received_at = self.world.now();
        loop {
            for message in outbox.drain(..) {
                let sent = host.timeout(ATTEMPT, socket.send(Message::binary(message)));
                if !matches!(sent.await, Ok(Ok(()))) {
                    return;
                }
            }
            let deadline = self.world.sleep_until(end.min(received_at + SILENCE));
            match first(first(socket.next(), updates.recv()), deadline).await {
                First::One(First::One(Some(Ok(message)))) if message.is_binary() => {
                    received_at = self.world.now();
                    outbox.extend(
                        self.handle(&message.into_data())
                            .expect("a node's message decodes"),
                    );
                }
                First::One(First::One(Some(Ok(_)))) => {}
                First::One(First::Other(Some(update))) => outbox.push(message(&[0, 2], &update)),
                _ => return,
            }
        }
    }

    /// Returns an awareness message with one entry: this editor's id, its clock, and its node as JSON.
    fn presence(&self, node: u32, clock: u64) -> Bytes {
        awareness(u64::from(self.number) + 1, clock, &node.to_string())
    }

    /// Records a mark if an awareness message includes an editor on another node.
    fn handle_presence(&self, mut entries: Reader<'_>) -> Result<(), Malformed> {
        let current = self.replica().node.map(|node| node.to_string());
        for _ in 0..entries.number()? {
            let (_, _, node) = (entries.number()?, entries.number()?, entries.text()?);
            if node != "null" && Some(node) != current.as_deref() {
                self.world.mark("seen-from-afar");
            }
        }
        Ok(())
    }

    /// Handles a y-websocket message. Returns the response, if any.
    fn handle(&self, received: &[u8]) -> Result<Option<Bytes>, Malformed> {
        let mut reader = Reader(received);
        match reader.number()? {
            0 => {}
            1 => {
                return self
                    .handle_presence(Reader(reader.buffer()?))
                    .map(|()| None);
            }
            _ => return Ok(None),
        }
        let step = reader.number()?;
        let body = reader.buffer()?;
        let document = &mut self.replica().document;
        if step == 0 {
            let known = StateVector::decode(body)?;
            return Ok(Some(message(&[0, 1], &document.encode(&known))));
        }
        if let Err(error) = document.apply(body) {
            let message = format!("expected a valid update from the node, got: {error}");
            self.world.fail("refusal", message, None);
        }
        Ok(None)
    }
}

async fn open_socket(url: String, stream: Stream) -> Option<WebSocketStream<Stream>> {
    // The buffer is zeroed before every read, and has 128 KiB by default.
    let config = WebSocketConfig::default().read_buffer_size(4 << 10);
    let (socket, _) = client_async_with_config(url, stream, Some(config))
        .await
        .ok()?;
    Some(socket)
}

/// Draws a position in a text of this length, the number of units to delete there, and the text to insert.
fn draw_edit(rng: &mut SeededRng, length: u32) -> (u32, u32, String) {
    let at = rng.range(0, u64::from(length) + 1) as u32;
    if rng.chance(0.3) {
        return (at, (length - at).min(rng.range(1, 5) as u32), String::new());
    }
    (at, 0, (*rng.pick(&["a", "lamp", "ö", "🙂"])).to_owned())
}

/// Returns whether editors paste long texts. Only some seeds with high-bandwidth links have pastes.
fn has_pastes(plan: &Plan) -> bool {
    let bandwidth = plan.network.bytes_per_second;
    let is_wide = bandwidth.is_none_or(|rate| rate >= WIDE_LINK);
    is_wide && SeededRng::new(plan.seed, Domain::Workload, PASTES).chance(PASTING.0)
}

/// Inserts numbers into an array through API requests. Returns whether each was acknowledged.
async fn change(world: World, host: Host, number: u32) -> BTreeMap<u64, bool> {
    let mut config = ClientConfig::single_attempt(endpoints(world.plan().nodes));
    config.connect_timeout = ATTEMPT;
    config.attempt_timeout = ATTEMPT;
    let client = Client::new(&host, config);

    let mut inserts = BTreeMap::new();
    let mut steps = world.steps(10..2_000);
    while let Some(mut rng) = steps.next().await {
        let first = u64::from(steps.number() * PROGRAMS + number) * MAX_BURST;
        let count = if rng.chance(0.3) { MAX_BURST } else { 1 };
        let mut values = Vec::from_iter(first..first + count);
        if rng.chance(0.2) {
            // This repeats a request, with the same idempotency key.
            values.push(*rng.pick(&values));
        }
        let invalid = first + rng.range(0, 3 * MAX_BURST);
        let is_invalid = |value| value == invalid;
        let calls = Vec::from_iter(
            values
                .iter()
                .map(|value| insert(*value, is_invalid(*value))),
        );
        let responses = join_all(calls.iter().map(|call| client.send(call))).await;

        for (value, response) in values.into_iter().zip(responses) {
            *inserts.entry(value).or_default() |= response.is_ok();
            match response.map_err(|error| error.problem_kind()) {
                Ok(_) => world.mark("change-acknowledged"),
                Err(Some(ProblemKind::BadRequest)) if is_invalid(value) => {}
                Err(Some(ProblemKind::BadRequest)) => {
                    world.fail(
                        "refusal",
                        format!("the valid insert of {value} was rejected"),
                        None,
                    );
                }
                Err(_) => world.mark("change-unknown"),
            }
        }
    }
    inserts
}

/// Builds a request that inserts a value and counts it. An invalid one fails after the insert, which must be undone.
fn insert(value: u64, is_invalid: bool) -> Call {
    let second = if is_invalid {
        json!({"delete": {"from": "array", "at": 1_000_000, "length": 1}})
    } else {
        json!({"count": {"counter": "array"}})
    };
    let mut call = Call::new(
        Method::POST,
        format!("/v1/documents/{NOTES}"),
        Effect::Command,
    )
    .json(&json!({"changes": [{"insert": {"values": [value]}}, second]}));
    call.headers.push((
        HeaderName::from_static("idempotency-key"),
        format!("insert-{value}"),
    ));
    call
}

/// Compares a node's final document with those of the editors, and with the programs' inserts.
async fn check_node(
    host: &Host,
    node: u32,
    editors: &[Map<String, Value>],
    inserts: &BTreeMap<u64, bool>,
) -> Result<(), (&'static str, String)> {
    let content = read(host, node, NOTES).await?;
    for (editor, number) in editors.iter().zip(1..) {
        let mut roots = content.keys().chain(editor.keys());
        if let Some(root) = roots.find(|root| content.get(*root) != editor.get(*root)) {
            let [expected, got] = [&content, editor]
                .map(|content| content.get(root).unwrap_or(&Value::Null).to_string());
            let difference = mismatch(&format_args!("{expected}"), &format_args!("{got}"));
            return Err((
                "convergence",
                format!("`{root}` of editor-{number}, compared with the node: {difference}"),
            ));
        }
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
            "expected the counter to be {}, the length of the array, got {counted}",
            found.len()
        );
        return Err(("exactly-once", message));
    }
    for (value, is_acknowledged) in inserts {
        let times = found.iter().filter(|found| *found == value).count();
        if times > 1 || *is_acknowledged && times == 0 {
            let expected = if *is_acknowledged {
                "once"
            } else {
                "at most once"
            };
            return Err((
                "exactly-once",
                format!("expected {value} in the array {expected}, got it {times} times"),
            ));
        }
    }
    Ok(())
}
