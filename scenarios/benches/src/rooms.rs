//! Runs a node on one core while many clients type into its documents over WebSocket, as Yjs clients do. Measures how
//! quickly edits reach the other clients in a room, and the cost to the node.

use crate::{
    engine::Engine,
    measure::{Result, baseline_row, cpu_seconds, median, percentile, plain_row},
};
use futures_util::{SinkExt, StreamExt, future::join_all};
use holdfast_crdt::{Document, Reader, StateVector, TypeRef, put_buffer};
use holdfast_host::{Host, Stream, tokio_host};
use holdfast_record::worker::BenchRow;
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use std::{
    net::SocketAddr,
    process::{Command, Stdio},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use tokio::runtime::Builder;
use tokio_tungstenite::{
    WebSocketStream, client_async_with_config,
    tungstenite::{Message, protocol::WebSocketConfig},
};

const ROOMS: usize = 100;
/// The number of rooms in the comparison with `y-websocket`, and the variable with its directory.
const COMPARED_ROOMS: usize = 30;
const BASELINE: &str = "HOLDFAST_Y_WEBSOCKET_SERVER";
/// The number of clients per room.
const CLIENTS: usize = 10;
/// The mean interval between two keystrokes of one client, and its maximum deviation, in milliseconds.
const PAUSE: u32 = 500;
const SPREAD: u32 = 250;
/// The time for which all clients type before measurement starts.
const WARMING: Duration = Duration::from_secs(3);
const MEASURED: Duration = Duration::from_secs(30);
/// The timeout for every wait.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The size of a client's read buffer, in bytes.
const READ: usize = 4 << 10;

/// The message type codes of y-websocket.
const SYNC: u8 = 0;
const STEP_1: u8 = 0;
const STEP_2: u8 = 1;
const UPDATE: u8 = 2;

/// Runs the benchmark.
pub fn rows() -> Result<Vec<BenchRow>> {
    let directory = tempfile::tempdir()?;
    let (first, last) = cores()?;
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    let run = |start: &dyn Fn() -> Result<Engine>, rooms| -> Result<_> {
        // Processes and threads inherit the CPU affinity of the thread that starts them.
        move_to(&first)?;
        let server = start()?;
        move_to(&last)?;
        Ok((
            runtime.block_on(measure(&host, &server, rooms))?,
            server.peak()?,
        ))
    };
    let home = std::env::var_os(BASELINE).ok_or(format!("{BASELINE} is not set"))?;
    let (baseline, _) = run(&|| Engine::start_y_websocket(home.as_ref()), COMPARED_ROOMS)?;
    let (compared, _) = run(
        &|| Engine::start(&directory.path().join("compared"), &[]),
        COMPARED_ROOMS,
    )?;
    let (measured, peak) = run(
        &|| Engine::start(&directory.path().join("data"), &[]),
        ROOMS,
    )?;

    let seconds = MEASURED.as_secs();
    let location = if first == last {
        "on the same core as the node"
    } else {
        "on a different core from the node"
    };
    let note = format!(
        "{} clients in {ROOMS} rooms, each typing two characters per second for {seconds} s, {location}, using {:.1} s of \
         CPU; {} edit deliveries",
        ROOMS * CLIENTS,
        measured.clients,
        measured.sights.len(),
    );
    let waited = format!(
        "out of {seconds} s on one core; its threads waited a total of {:.1} s for the core",
        measured.waited
    );
    Ok(vec![
        baseline_row(
            &format!("node CPU time for {} clients", COMPARED_ROOMS * CLIENTS),
            compared.node,
            "s",
            ("y-websocket", baseline.node),
            "y-websocket stores nothing",
        ),
        plain_row(
            "edit propagation latency, median",
            median(measured.sights.clone()),
            "ms",
            &note,
        ),
        plain_row(
            "edit propagation latency, p99",
            percentile(measured.sights, 99),
            "ms",
            "",
        ),
        plain_row("node CPU time", measured.node, "s", &waited),
        plain_row("node memory", peak / 1e6, "MB peak", ""),
    ])
}

/// Returns the first and last core that this process may use. They are equal if there is only one.
fn cores() -> Result<(String, String)> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
    let list = line
        .ok_or("Cpus_allowed_list not found in the process status")?
        .trim();
    let ends = (
        list.split([',', '-']).next(),
        list.split([',', '-']).next_back(),
    );
    match ends {
        (Some(first), Some(last)) => Ok((first.to_owned(), last.to_owned())),
        _ => Err("no CPU core available".into()),
    }
}

/// Pins this thread to a core.
fn move_to(core: &str) -> Result<()> {
    let this = std::process::id().to_string();
    let moved = Command::new("taskset")
        .args(["--cpu-list", "--pid", core, &this])
        .stdout(Stdio::null())
        .status()
        .map_err(|error| format!("taskset: {error}"))?;
    if moved.success() {
        Ok(())
    } else {
        Err(format!("cannot pin this process to core {core}").into())
    }
}

struct Measured {
    /// The latencies from an edit until another client received it, in milliseconds.
    sights: Vec<f64>,
    /// CPU seconds.
    node: f64,
    clients: f64,
    /// The time that the node's threads waited for a core, seconds.
    waited: f64,
}

async fn measure(host: &Host, engine: &Engine, rooms: usize) -> Result<Measured> {
    let mut clients = Vec::new();
    for number in 0..rooms {
        let room = Arc::new(Room {
            name: format!("room-{number}"),
            typed: Mutex::new(vec![Vec::new(); CLIENTS]),
        });
        for number in 0..CLIENTS {
            clients.push(Client::come(host, engine.address, room.clone(), number).await?);
        }
    }
    let begin = Instant::now() + WARMING;
    let end = begin + MEASURED;
    let mut typing = Vec::new();
    for client in &mut clients {
        typing.push(client.edit(begin, end));
    }
    let watching = async {
        host.sleep(begin.saturating_duration_since(Instant::now()))
            .await;
        let share = engine.share()?;
        let cpu = cpu_seconds();
        host.sleep(end.saturating_duration_since(Instant::now()))
            .await;
        let after = engine.share()?;
        let clients = cpu_seconds() - cpu;
        Ok::<_, Box<dyn std::error::Error + Send + Sync>>(Measured {
            sights: Vec::new(),
            node: (after.ran - share.ran) / 1e3,
            clients,
            waited: (after.waited - share.waited) / 1e3,
        })
    };
    let (typed, measured) = futures_util::future::join(join_all(typing), watching).await;
    typed.into_iter().collect::<Result<()>>()?;
    let mut measured = measured?;
    for room in clients.chunks(CLIENTS) {
        let text = |client: &Client| client.document.text(&client.text);
        let first = text(&room[0]);
        if room.iter().any(|client| text(client) != first) {
            return Err(format!("clients in {} have different texts", room[0].room.name).into());
        }
    }
    for client in clients {
        measured.sights.extend(client.sights);
    }
    Ok(measured)
}

/// A document that several clients edit.
struct Room {
    name: String,
    /// The time at which each client typed each character.
    typed: Mutex<Vec<Vec<Instant>>>,
}

/// A typing client with its replica of the document.
struct Client {
    host: Host,
    room: Arc<Room>,
    number: usize,
    rng: ChaCha8Rng,
    socket: WebSocketStream<Stream>,
    document: Document,
    text: TypeRef,
    /// The number of characters received so far, by author.
    seen: [usize; CLIENTS],
    sights: Vec<f64>,
}

impl Client {
    /// Opens the document as soon as the node is ready.
    async fn come(
        host: &Host,
        address: SocketAddr,
        room: Arc<Room>,
        number: usize,
    ) -> Result<Client> {
        let target = format!("ws://{address}/v1/documents/{}", room.name);
        // The buffer is zeroed before each read, so keep it small to limit the clients' CPU usage.
        let config = WebSocketConfig::default().read_buffer_size(READ);
        let began = Instant::now();
        let socket = loop {
            let connected = async {
                let stream = host.network.connect(address).await?;
                Ok::<_, Box<dyn std::error::Error + Send + Sync>>(
                    client_async_with_config(&target, stream, Some(config))
                        .await?
                        .0,
                )
            };
            match connected.await {
                Ok(socket) => break socket,
                Err(error) if began.elapsed() > TIMEOUT => return Err(error),
                Err(_) => host.sleep(Duration::from_millis(50)).await,
            }
        };
        let mut client = Client {
            host: host.clone(),
            rng: ChaCha8Rng::seed_from_u64(number as u64),
            room,
            number,
            socket,
            document: Document::default(),
            text: TypeRef::from("text"),
            seen: [0; CLIENTS],
            sights: Vec::new(),
        };
        client
            .send(STEP_1, &StateVector::default().encode())
            .await?;
        Ok(client)
    }

    async fn send(&mut self, step: u8, body: &[u8]) -> Result<()> {
        let mut message = vec![SYNC, step];
        put_buffer(&mut message, body);
        Ok(self.socket.send(Message::binary(message)).await?)
    }

    /// Types until `end`, then waits until all edits of the other clients have arrived.
    async fn edit(&mut self, begin: Instant, end: Instant) -> Result<()> {
        let mut next = Instant::now();
        loop {
            next +=
                Duration::from_millis((PAUSE - SPREAD + self.rng.next_u32() % (2 * SPREAD)).into());
            if next >= end {
                break;
            }
            self.listen(begin, next).await?;
            self.type_one().await?;
        }
        // Wait for the edits that are still in flight.
        let mut until = end + Duration::from_secs(1);
        loop {
            self.listen(begin, until).await?;
            let typed = self.room.typed.lock().expect("no panic under this lock");
            let typed: usize = typed.iter().map(Vec::len).sum();
            if self.document.length(&self.text) as usize == typed {
                return Ok(());
            }
            if until > end + TIMEOUT {
                return Err(format!("a client in {} is missing an edit", self.room.name).into());
            }
            until += Duration::from_millis(200);
        }
    }

    async fn type_one(&mut self) -> Result<()> {
        let now = Instant::now();
        // Each client writes at a different position.
        let at = self.document.length(&self.text) as usize * self.number / CLIENTS;
        let mut edit = self.document.edit(self.number as u64);
        edit.write(&self.text, at as u32, "a")?;
        let update = edit.finish().ok_or("the edit produced no update")?;
        self.room.typed.lock().expect("no panic under this lock")[self.number].push(now);
        self.send(UPDATE, &update).await
    }

    async fn listen(&mut self, begin: Instant, until: Instant) -> Result<()> {
        loop {
            let left = until.saturating_duration_since(Instant::now());
            let Ok(received) = self.host.timeout(left, self.socket.next()).await else {
                return Ok(());
            };
            let received = received.ok_or("the node closed a connection")??;
            if received.is_binary() {
                self.receive(&received.into_data(), begin).await?;
            }
        }
    }

    async fn receive(&mut self, message: &[u8], begin: Instant) -> Result<()> {
        let mut reader = Reader(message);
        if reader.number()? != u64::from(SYNC) {
            return Ok(());
        }
        let step = reader.number()?;
        let body = reader.buffer()?;
        if step == u64::from(STEP_1) {
            let update = self.document.encode(&StateVector::decode(body)?);
            return self.send(STEP_2, &update).await;
        }
        self.document.apply(body)?;
        let now = Instant::now();
        let typed = self.room.typed.lock().expect("no panic under this lock");
        // Each edit is one character, so it advances its author's clock by one.
        for (author, known) in self.document.state_vector().0 {
            let author = author as usize;
            let new = &typed[author][self.seen[author]..known as usize];
            self.seen[author] = known as usize;
            if author != self.number {
                let measured = new.iter().filter(|typed| **typed >= begin);
                let sights = measured.map(|typed| (now - *typed).as_secs_f64() * 1e3);
                self.sights.extend(sights);
            }
        }
        Ok(())
    }
}
