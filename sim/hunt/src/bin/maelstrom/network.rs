//! Runs the nodes, the network between them, and the clients.

use crate::{
    services::Service,
    workload::{Operation, Response, Workload, node_name},
};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    heap::{EventHeap, Ties},
    link::{Disturbance, Links},
    plan::{NetworkProfile, PacketOrder},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader, Write},
    process::{Child, ChildStdin, Command, Stdio},
    sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel},
    thread,
    time::{Duration, Instant},
};

/// The client request timeout.
const TIMEOUT_NS: u64 = 5_000_000_000;
/// Time allowed for the nodes to converge after the last partition.
const RECOVERY: Duration = Duration::from_secs(3);

pub struct Settings {
    pub program: String,
    pub arguments: Vec<String>,
    pub nodes: u32,
    pub clients: u32,
    pub lasts: Duration,
    /// Requests per second, across all clients.
    pub rate: f64,
    pub latency: Duration,
    pub loss: f64,
    pub has_partitions: bool,
    pub interval: Duration,
    pub seed: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            program: String::new(),
            arguments: Vec::new(),
            nodes: 1,
            clients: 4,
            lasts: Duration::from_secs(10),
            rate: 20.0,
            latency: Duration::ZERO,
            loss: 0.0,
            has_partitions: false,
            interval: Duration::from_secs(5),
            seed: 0,
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Message {
    src: String,
    dest: String,
    pub body: Value,
}

enum Event {
    Deliver(u32, Message),
    /// A client sends a request.
    Request(u32),
    TimeOut(u32, u64),
    Partition(bool),
    /// The final reads begin.
    Last,
}

enum NodeOutput {
    Line(u32, String),
    End(u32),
}

struct Node {
    process: Child,
    input: ChildStdin,
}

struct Client {
    /// The pending request: its message id and its index in the list of operations.
    waits: Option<(u64, usize)>,
    next: u64,
}

pub struct Network {
    settings: Settings,
    workload: Workload,
    began: Instant,
    nodes: Vec<Node>,
    clients: Vec<Client>,
    services: Vec<Service>,
    links: Links,
    heap: EventHeap<Event>,
    outputs: Receiver<NodeOutput>,
    operations: Vec<Operation>,
    rng: SeededRng,
    events: usize,
    is_over: bool,
    /// Number of messages between nodes.
    between: u64,
}

impl Network {
    /// Starts and initializes all nodes.
    pub fn start(settings: Settings, workload: Workload) -> Result<Network, String> {
        let (sender, outputs) = channel();
        let nodes = (0..settings.nodes).map(|node| Node::start(&settings, node, &sender));
        let nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        let services = Service::all();
        let mean = settings.latency.as_nanos() as u64;
        let profile = NetworkProfile {
            delay_min_ns: mean / 10,
            delay_tail_ns: mean - mean / 10,
            loss: settings.loss,
            order: PacketOrder::Independent,
            ..NetworkProfile::default()
        };
        let others = settings.clients + services.len() as u32;
        let mut network = Network {
            links: Links::new(settings.seed, settings.nodes, others, &profile),
            clients: (0..settings.clients)
                .map(|_| Client {
                    waits: None,
                    next: 1,
                })
                .collect(),
            rng: SeededRng::new(settings.seed, Domain::Workload, 0),
            heap: EventHeap::new(Ties::Inserted),
            began: Instant::now(),
            operations: Vec::new(),
            events: 0,
            is_over: false,
            between: 0,
            settings,
            workload,
            nodes,
            services,
            outputs,
        };
        network.initialize()?;
        Ok(network)
    }

    /// Sends `init` (and `topology`, if needed) to every node and waits for the responses before any client starts.
    fn initialize(&mut self) -> Result<(), String> {
        let names: Vec<String> = (0..self.settings.nodes).map(node_name).collect();
        let mut questions = vec![("init", Value::Null)];
        if self.workload.has_topology() {
            questions.push(("topology", topology(&names)));
        }
        for (kind, more) in questions {
            for (node, name) in names.iter().enumerate() {
                let body = match kind {
                    "init" => {
                        json!({"type": kind, "msg_id": 0, "node_id": name, "node_ids": names})
                    }
                    _ => json!({"type": kind, "msg_id": 0, "topology": more}),
                };
                let message = Message {
                    src: "c0".into(),
                    dest: name.clone(),
                    body,
                };
                self.nodes[node].write_message(&message);
            }
            let mut silent = names.len();
            while silent > 0 {
                match self.outputs.recv_timeout(Duration::from_secs(10)) {
                    Ok(NodeOutput::Line(node, line)) => {
                        let message = read(node, &line)?;
                        // Messages between nodes are dropped at this stage, as if the network came up later.
                        silent -=
                            usize::from(message.dest == "c0" && message.body["in_reply_to"] == 0);
                    }
                    Ok(NodeOutput::End(node)) => return Err(self.ended(node)),
                    Err(_) => {
                        return Err(format!(
                            "{silent} of the nodes did not respond to `{kind}` within 10 s; check that each line is \
                             flushed and has `in_reply_to`"
                        ));
                    }
                }
            }
        }
        Ok(())
    }

    /// Runs the workload to completion.
    pub fn run(mut self) -> Result<Vec<Operation>, String> {
        self.began = Instant::now();
        for client in 0..self.settings.clients {
            self.schedule_request(client);
        }
        if self.settings.has_partitions {
            self.heap.push(
                self.settings.interval.as_nanos() as u64,
                Event::Partition(true),
            );
        }
        let end = self.settings.lasts.as_nanos() as u64;
        let recovery = if self.settings.has_partitions || self.workload.has_final_reads() {
            RECOVERY.as_nanos() as u64
        } else {
            0
        };
        self.heap.push(end + recovery, Event::Last);
        loop {
            let now = self.now();
            while let Some((_, event)) = self.heap.pop_due(now) {
                self.handle_event(now, event)?;
            }
            if self.is_over && self.clients.iter().all(|client| client.waits.is_none()) {
                let count = self.operations.len().max(1) as f64;
                eprintln!(
                    "{:.1} inter-node messages per operation",
                    self.between as f64 / count
                );
                return Ok(std::mem::take(&mut self.operations));
            }
            let next = self.heap.next_at().unwrap_or(now + 1_000_000_000);
            match self
                .outputs
                .recv_timeout(Duration::from_nanos(next.saturating_sub(self.now())))
            {
                Ok(NodeOutput::Line(node, line)) => {
                    let message = read(node, &line)?;
                    self.between += u64::from(message.dest.starts_with('n'));
                    self.send(node, message)?;
                }
                Ok(NodeOutput::End(node)) => return Err(self.ended(node)),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Err("all nodes have exited".into()),
            }
        }
    }

    fn now(&self) -> u64 {
        self.began.elapsed().as_nanos() as u64
    }

    fn ended(&mut self, node: u32) -> String {
        let status = self.nodes[node as usize].process.wait();
        let status = status.map_or_else(|error| error.to_string(), |status| status.to_string());
        format!("{} exited: {status}", node_name(node))
    }

    fn handle_event(&mut self, now: u64, event: Event) -> Result<(), String> {
        match event {
            Event::Deliver(to, message) => self.deliver(to, message)?,
            Event::Request(client) if now < self.settings.lasts.as_nanos() as u64 => {
                if self.clients[client as usize].waits.is_none() {
                    let node = self.rng.range(0, self.settings.nodes.into()) as u32;
                    let body = self
                        .workload
                        .next_request(&mut self.rng, self.operations.len() as u64);
                    self.send_request(client, node, body, false)?;
                }
            }
            Event::Request(_) => {}
            Event::TimeOut(client, number) => {
                let waits = &mut self.clients[client as usize].waits;
                if waits.is_some_and(|(other, _)| other == number) {
                    *waits = None;
                    self.schedule_request(client);
                }
            }
            Event::Partition(begins) => {
                let is_late = now >= self.settings.lasts.as_nanos() as u64;
                if begins && !is_late {
                    let mut nodes: Vec<u32> = (0..self.settings.nodes).collect();
                    self.rng.shuffle(&mut nodes);
                    nodes.truncate(nodes.len() / 2);
                    self.links
                        .disturb(0, Disturbance::Partition { side: nodes });
                } else {
                    self.links.heal(0);
                }
                if !is_late {
                    let next = now + self.settings.interval.as_nanos() as u64;
                    self.heap.push(next, Event::Partition(!begins));
                }
            }
            Event::Last => {
                self.links.heal(0);
                self.is_over = true;
                if let Some(body) = self.workload.last() {
                    for node in 0..self.settings.nodes {
                        // Any request that this client still has pending is abandoned.
                        self.send_request(node, node, body.clone(), true)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn schedule_request(&mut self, client: u32) {
        let mean = f64::from(self.settings.clients) / self.settings.rate.max(0.01) * 1e9;
        let delay = self.rng.exponential(mean as u64);
        self.heap.push(self.now() + delay, Event::Request(client));
    }

    fn send_request(
        &mut self,
        client: u32,
        node: u32,
        request: Value,
        is_last: bool,
    ) -> Result<(), String> {
        let state = &mut self.clients[client as usize];
        let number = state.next;
        state.next += 1;
        state.waits = Some((number, self.operations.len()));
        self.events += 1;
        let mut body = request.clone();
        body["msg_id"] = number.into();
        self.operations.push(Operation {
            client,
            node,
            request,
            response: Response::Unknown,
            is_last,
            called: self.events,
            ended: None,
        });
        self.heap
            .push(self.now() + TIMEOUT_NS, Event::TimeOut(client, number));
        let message = Message {
            src: format!("c{}", client + 1),
            dest: node_name(node),
            body,
        };
        self.send(self.settings.nodes + client, message)
    }

    /// Submits a message to the network.
    fn send(&mut self, from: u32, message: Message) -> Result<(), String> {
        let Some(to) = self.endpoint_of(&message.dest) else {
            return Err(format!(
                "{} sent a message to unknown destination `{}`",
                message.src, message.dest
            ));
        };
        let now = self.now();
        // Messages to and from clients and services are never delayed or lost.
        let between_nodes = from < self.settings.nodes && to < self.settings.nodes;
        if !between_nodes {
            self.heap.push(now, Event::Deliver(to, message));
            return Ok(());
        }
        for at in self.links.transmit(now, from, to, 100).times() {
            self.heap.push(*at, Event::Deliver(to, message.clone()));
        }
        Ok(())
    }

    fn endpoint_of(&self, name: &str) -> Option<u32> {
        let number = |prefix| name.strip_prefix(prefix)?.parse::<u32>().ok();
        let nodes = self.settings.nodes;
        let clients = self.settings.clients;
        if let Some(node) = number("n") {
            return (node < nodes).then_some(node);
        }
        if let Some(client) = number("c") {
            return (1..=clients).contains(&client).then(|| nodes + client - 1);
        }
        let service = self
            .services
            .iter()
            .position(|service| service.name == name)?;
        Some(nodes + clients + service as u32)
    }

    fn deliver(&mut self, to: u32, message: Message) -> Result<(), String> {
        let nodes = self.settings.nodes;
        let clients = self.settings.clients;
        if to < nodes {
            self.nodes[to as usize].write_message(&message);
            return Ok(());
        }
        if to >= nodes + clients {
            let service = &mut self.services[(to - nodes - clients) as usize];
            let mut body = service.handle(&message.body);
            body["in_reply_to"] = message.body["msg_id"].clone();
            let reply = Message {
                src: message.dest,
                dest: message.src,
                body,
            };
            return self.send(to, reply);
        }
        let client = to - nodes;
        let waits = self.clients[client as usize].waits;
        if message.body["in_reply_to"].is_null() {
            return Err(format!(
                "response from {} is missing `in_reply_to`: {}",
                message.src, message.body
            ));
        }
        // Ignore responses to requests that the client has abandoned.
        let Some((_, index)) = waits.filter(|(number, _)| message.body["in_reply_to"] == *number)
        else {
            return Ok(());
        };
        self.clients[client as usize].waits = None;
        self.events += 1;
        let operation = &mut self.operations[index];
        operation.response = match (message.body["type"].as_str(), message.body["code"].as_u64()) {
            // Codes 0 (timeout) and 13 (crash) are indeterminate.
            (Some("error"), Some(0 | 13)) => Response::Unknown,
            (Some("error"), Some(code)) => Response::Rejected(code),
            (Some("error"), None) => {
                return Err(format!(
                    "error from {} is missing `code`: {}",
                    message.src, message.body
                ));
            }
            _ => {
                check_response(&operation.request, &message)?;
                Response::Done(message.body)
            }
        };
        if !matches!(operation.response, Response::Unknown) {
            operation.ended = Some(self.events);
        }
        self.schedule_request(client);
        Ok(())
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            // The process may have exited already.
            let _ = node.process.kill();
            let _ = node.process.wait();
        }
    }
}

impl Node {
    fn start(
        settings: &Settings,
        number: u32,
        outputs: &Sender<NodeOutput>,
    ) -> Result<Node, String> {
        let mut process = Command::new(&settings.program)
            .args(&settings.arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(|error| format!("{}: {error}", settings.program))?;
        let output = process.stdout.take().expect("the stream is piped");
        let outputs = outputs.clone();
        thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                if outputs.send(NodeOutput::Line(number, line)).is_err() {
                    return;
                }
            }
            // The receiver may have been dropped.
            let _ = outputs.send(NodeOutput::End(number));
        });
        let input = process.stdin.take().expect("the stream is piped");
        Ok(Node { process, input })
    }

    fn write_message(&mut self, message: &Message) {
        let line = serde_json::to_string(message).expect("a message is plain data");
        // If the node has exited, the end of its output reveals that.
        let _ = writeln!(self.input, "{line}");
    }
}

/// Checks that a response has the type and fields that its request requires.
fn check_response(request: &Value, Message { src, body, .. }: &Message) -> Result<(), String> {
    let expected = format!("{}_ok", request["type"].as_str().unwrap_or_default());
    if body["type"] != *expected {
        return Err(format!(
            "{src} responded to {request} with {body}; expected `{expected}`"
        ));
    }
    if request["type"] == "read" && request.get("key").is_some() && body.get("value").is_none() {
        return Err(format!("response from {src} is missing `value`: {body}"));
    }
    Ok(())
}

fn read(node: u32, line: &str) -> Result<Message, String> {
    serde_json::from_str(line).map_err(|error| {
        format!(
            "{} printed a line that is not a valid message ({error}); logs belong on standard error: {line}",
            node_name(node)
        )
    })
}

/// Returns each node's neighbours in a roughly square grid.
fn topology(names: &[String]) -> Value {
    let width = (names.len() as f64).sqrt().ceil() as usize;
    let neighbours = |at: usize| {
        let column = at % width;
        let adjacent = [
            (column > 0).then(|| at - 1),
            (column + 1 < width).then_some(at + 1),
            at.checked_sub(width),
            Some(at + width),
        ];
        let neighbours = adjacent
            .into_iter()
            .flatten()
            .filter_map(|at| names.get(at));
        neighbours.cloned().collect::<Vec<_>>()
    };
    let all = names.iter().enumerate();
    let all: BTreeMap<_, _> = all
        .map(|(at, name)| (name.clone(), neighbours(at)))
        .collect();
    json!(all)
}
