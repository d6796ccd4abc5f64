//! The state of a simulated cluster, its event loop and its clients.

use super::{
    chains::{Action, Cause, Chains},
    client::{Client, ClientOptions, ClientState, Next, Pending, Reply},
    faults::ActiveFault,
    node::Node,
    targeted_faults::ElectionFaults,
    transport,
    workload::{Operation, Workload},
};
use crate::check::raft::RaftChecker;
use holdfast_raft::{Configuration, Index};
use holdfast_record::TimelineEvent;
use holdfast_replica::{Message, Settings, State};
use holdfast_sim::{
    check::Violation,
    draw::{Domain, SeededRng},
    heap::{EventHeap, Ties},
    link::Links,
    marks::Marks,
    plan::{Calls, Plan, Step},
    trace::{Trace, content_hash},
};
use std::collections::{BTreeMap, BTreeSet};

/// The configuration of a simulated cluster.
#[derive(Clone, Debug)]
pub struct Setup<M> {
    /// The fault plan, which also provides the seed.
    pub plan: Plan,
    /// The replica settings. Ids are filled in per node.
    pub settings: Settings,
    /// The size in bytes at which a log starts a new segment.
    pub segment_bytes: u64,
    /// The snapshot chunk size, in bytes.
    pub snapshot_chunk_bytes: usize,
    /// The state machine before the first entry.
    pub machine: M,
    /// The client settings.
    pub clients: ClientOptions,
    /// Mean interval in nanoseconds between leadership transfer requests during the safety phase; `None` disables them.
    pub transfers_every: Option<u64>,
    /// Idle time in nanoseconds after which the group quiesces; `None` disables quiescence.
    pub rest_after: Option<u64>,
    /// The coverage marks that the scenario declares. They must include [`MARKS`].
    pub marks: &'static [&'static str],
}

/// The coverage marks that a simulated cluster reports.
pub const MARKS: &[&str] = &[
    "append-conflict-repaired",
    "duplicate-suppressed",
    "leader-changed-during-write",
    "leader-lost-quorum",
    "leadership-transferred-during-write",
    "lease-read-served",
    "message-duplicated",
    "order-came-late",
    "power-failed-in-a-storage-operation",
    "quorum-read-served",
    "read-forwarded",
    "snapshot-installed",
    "snapshot-resumed",
    "snapshot-taken",
    "stopped-by-a-failed-sync",
    "torn-tail-repaired",
    "wall-clock-went-back",
    "all-nodes-lost-power",
    "recovered-without-outcasts",
    "disk-lost",
    "newcomer-met",
    "group-changed",
    "new-member-votes",
    "all-rested",
    "news-came-late",
];

/// A scheduled event.
#[derive(Clone, Debug)]
pub(super) enum Event<W: Workload> {
    /// A message reaches its receiver.
    Arrive(Envelope<W::Call, W::Response>),
    /// A replica's timer.
    Timer { node: u32, generation: u32 },
    /// A process has finished reading its state from disk.
    Started {
        node: u32,
        incarnation: u32,
        generation: u32,
    },
    /// A node's device has synced a batch.
    Synced {
        node: u32,
        incarnation: u32,
        generation: u32,
    },
    /// A client begins a call or an attempt, or an attempt times out.
    Client { client: u32, attempt: u64 },
    /// A newly elected leader is killed by an ambush fault.
    Assassinate { node: u32, incarnation: u32 },
    /// A process that exited on its own is restarted.
    Restart { node: u32 },
    /// The deadline of a power cut that was waiting for a disk operation.
    CutPower { node: u32 },
    /// The `n`-th leadership transfer request.
    Transfer { n: u64 },
    /// The `n`-th membership change request.
    Regroup { n: u64 },
    /// An isolated candidate is reconnected.
    Reconnect { node: u32 },
    /// A fault chain acts on a state that a node has reached.
    Chain {
        node: u32,
        action: Action,
        cause: Cause,
    },
    /// A step of the plan.
    Fault(Step),
    /// The plan's fork begins.
    Fork,
    /// The safety phase is over.
    Heal,
    /// Clients stop making new calls.
    Quiesce,
}

/// A message in flight.
#[derive(Clone, Debug)]
pub(super) struct Envelope<C, A> {
    pub from: u32,
    pub to: u32,
    pub body: EnvelopeBody<C, A>,
}

#[derive(Clone, Debug)]
pub(super) enum EnvelopeBody<C, A> {
    Peer(Message),
    Request {
        attempt: u64,
        session: Option<holdfast_replica::Session>,
        call: C,
    },
    Reply {
        attempt: u64,
        reply: Reply<A>,
    },
}

/// The counters of a run.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    /// Messages between replicas that were handled.
    pub messages: u64,
    /// Calls that got a response.
    pub completed: u64,
    /// Calls with an indeterminate outcome.
    pub unknown: u64,
    /// Calls that definitely failed.
    pub rejected: u64,
    /// Faults that took effect, by kind.
    pub faults: BTreeMap<&'static str, u64>,
}

/// A simulation of one replica group and its clients, driven by an event heap.
#[derive(Clone)]
pub struct Cluster<W: Workload> {
    pub(super) setup: Setup<W::Machine>,
    pub(super) now: u64,
    pub(super) heap: EventHeap<Event<W>>,
    pub(super) nodes: Vec<Node<W>>,
    pub(super) clients: Vec<Client<W>>,
    pub(super) workload: W,
    pub(super) calls: Calls,
    pub(super) links: Links,
    pub(super) trace: Trace,
    pub(super) checker: RaftChecker,
    /// The reference state: the committed log, applied independently of all nodes.
    pub(super) reference: State<W::Machine>,
    history: Vec<Operation<W::Call, W::Response>>,
    pub(super) counts: Counts,
    marks: Marks,
    pub(super) violation: Option<(u64, Violation)>,
    /// The properties to check; `None` means all.
    checked_properties: Option<&'static [&'static str]>,
    pub(super) quiescing: bool,
    /// The time of the last committed membership change.
    pub(super) regrouped: u64,
    /// The committed membership changes, each with its index.
    pub(super) configurations: Vec<(Index, Configuration)>,
    /// The time of the last client request or election.
    pub(super) active_at: u64,
    /// The resolved targets of each fault of the plan while it is active.
    pub(super) strikes: Vec<Option<ActiveFault>>,
    pub(super) election_faults: ElectionFaults,
    pub(super) chains: Chains,
    /// The time since which no node has been leader.
    pub(super) leaderless_since: Option<u64>,
    /// The votes that were sent: term, candidate, voter.
    pub(super) votes: BTreeSet<(u64, u64, u64)>,
    pub(super) states: BTreeMap<u32, u64>,
    pub(super) has_transport_reports: bool,
}

impl<W: Workload> Cluster<W> {
    /// Creates a cluster before its first event.
    pub fn new(setup: Setup<W::Machine>, workload: W, timeline: bool) -> Self {
        let plan = &setup.plan;
        let seed = plan.seed;
        let nodes = plan.nodes;
        let clients = setup.clients.clients;
        let mut names: Vec<String> = (1..=nodes).map(|n| format!("node {n}")).collect();
        names.extend((1..=clients).map(|c| format!("client {c}")));
        let mut cluster = Cluster {
            now: 0,
            heap: EventHeap::new(Ties::Drawn {
                seed: plan.chance(),
            }),
            nodes: (0..nodes).map(|id| Node::new(id, plan)).collect(),
            clients: (0..clients)
                .map(|id| {
                    let mut rng = SeededRng::new(seed, Domain::Scenario, u64::from(id));
                    let name = u128::from(rng.bits()) << 64 | u128::from(rng.bits());
                    let session = workload.has_session(id).then_some(name);
                    Client::new(id, session, id % nodes)
                })
                .collect(),
            workload,
            calls: Calls::new(plan),
            links: Links::new(plan.chance(), nodes, clients, &plan.network),
            trace: if timeline {
                Trace::with_timeline(seed, names)
            } else {
                Trace::new(seed)
            },
            checker: RaftChecker::default(),
            reference: State::of_group(setup.machine.clone(), &setup.settings.raft.membership),
            history: Vec::new(),
            counts: Counts::default(),
            marks: Marks::new(setup.marks),
            violation: None,
            checked_properties: None,
            quiescing: false,
            regrouped: 0,
            configurations: Vec::new(),
            active_at: 0,
            election_faults: ElectionFaults::default(),
            chains: Chains::default(),
            leaderless_since: None,
            states: BTreeMap::new(),
            votes: BTreeSet::new(),
            has_transport_reports: transport::has_reports(seed),
            strikes: vec![None; plan.faults.len()],
            setup,
        };
        cluster.schedule_start();
        cluster
    }

    fn schedule_start(&mut self) {
        let plan = self.setup.plan.clone();
        for node in 0..plan.nodes {
            self.start_node(node);
        }
        for client in 0..self.setup.clients.clients {
            self.schedule_call(client, 0);
        }
        self.schedule_faults();
        self.schedule_transfer(0);
        self.schedule_regrouping(0);
        if plan.liveness_ns > 0 {
            self.heap.push(plan.horizon_ns, Event::Heal);
            self.heap.push(self.quiesces_at(), Event::Quiesce);
        }
    }

    // ---- Results of a run ----

    /// Returns the simulated time in nanoseconds.
    pub fn now(&self) -> u64 {
        self.now
    }

    /// Returns the run's counters.
    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    /// Returns the current workload state.
    pub fn workload(&self) -> &W {
        &self.workload
    }

    /// Returns the client operations, in completion order.
    pub fn history(&self) -> &[Operation<W::Call, W::Response>] {
        &self.history
    }

    /// Returns the state produced by the committed log.
    pub fn reference(&self) -> &State<W::Machine> {
        &self.reference
    }

    /// Returns the first violation and its time.
    pub fn violation(&self) -> Option<&(u64, Violation)> {
        self.violation.as_ref()
    }

    /// Returns the chained hash of all events.
    pub fn hash(&self) -> u64 {
        self.trace.hash()
    }

    /// Returns the number of terms that have had a leader.
    pub fn terms_led(&self) -> usize {
        self.checker.terms_led()
    }

    /// Returns the hit count of each declared mark.
    pub fn marks(&self) -> &Marks {
        &self.marks
    }

    /// Returns the timeline for the report page, with the plan attached.
    pub fn finish_timeline(&mut self, plan: String) -> Option<holdfast_record::Timeline> {
        let mut timeline = self.trace.finish(plan)?;
        timeline.nodes = self.state_table();
        Some(timeline)
    }

    /// Records a violation that can only be detected after the run.
    pub fn fail(&mut self, violation: Violation) {
        self.violate(violation);
    }

    pub(super) fn mark(&mut self, name: &'static str) {
        self.marks.hit(name);
    }

    pub(super) fn count_fault(&mut self, kind: &'static str) {
        *self.counts.faults.entry(kind).or_default() += 1;
    }

    /// Checks only these properties. Violations of others do not end the run.
    pub fn heed_only(&mut self, properties: &'static [&'static str]) {
        self.checked_properties = Some(properties);
    }

    pub(super) fn violate(&mut self, violation: Violation) {
        let is_checked =
            |checked_properties: &[&str]| checked_properties.contains(&violation.property);
        if !self.checked_properties.is_none_or(is_checked) {
            return;
        }
        if self.violation.is_none() {
            let now = violation.at_ns.unwrap_or(self.now);
            self.trace.timeline(|t| {
                t.push(TimelineEvent::Violation {
                    at: now,
                    lane: violation.node,
                    property: violation.property.into(),
                    message: violation.message.clone(),
                });
            });
            self.violation = Some((now, violation));
        }
    }

    // ---- Stepping ----

    /// Runs to the end of the liveness phase, or to the first violation, and checks the final state.
    pub fn run(&mut self) {
        let end = self.setup.plan.horizon_ns + self.setup.plan.liveness_ns;
        self.run_until(end);
        if self.violation.is_none() {
            self.now = end;
            if self.setup.plan.liveness_ns > 0 {
                self.check_liveness();
            }
        }
        for operation in Vec::from_iter(self.clients.iter().filter_map(Client::unfinished)) {
            self.record_operation(operation);
        }
        self.finalize();
    }

    /// Processes all events due by `until`, stopping at the first violation.
    pub fn run_until(&mut self, until: u64) {
        while self.violation.is_none() {
            let Some((at, event)) = self.heap.pop_due(until) else {
                break;
            };
            assert!(at >= self.now, "time must not go backwards");
            self.now = at;
            match self.deferred_until(&event) {
                Some(until) => self.heap.push(until, event),
                None => self.step(event),
            }
        }
    }

    /// Adds the final state to the run's hash and counters.
    fn finalize(&mut self) {
        for node in 0..self.nodes.len() as u32 {
            if let Some(running) = &self.nodes[node as usize].running {
                let state = running.replica.state();
                self.trace
                    .record(self.now, node, 13, state.applied(), state.digest());
            }
        }
        let applied = self.reference.applied();
        let digest = self.reference.digest();
        self.trace.record(self.now, u32::MAX, 13, applied, digest);
        self.count_fault_effects();
    }

    fn step(&mut self, event: Event<W>) {
        match event {
            Event::Arrive(envelope) => self.arrive(envelope),
            Event::Timer { node, generation } => self.timer(node, generation),
            Event::Started {
                node,
                incarnation,
                generation,
            } => self.started(node, incarnation, generation),
            Event::Synced {
                node,
                incarnation,
                generation,
            } => self.synced(node, incarnation, generation),
            Event::Client { client, attempt } => self.client(client, attempt),
            Event::Restart { node } => self.bring_up(node),
            Event::CutPower { node } => self.finish_power_cut(node),
            Event::Transfer { n } => self.transfer(n),
            Event::Regroup { n } => self.regroup(n),
            Event::Assassinate { node, incarnation } => self.assassinate(node, incarnation),
            Event::Fault(step) => self.fault_step(step),
            Event::Reconnect { node } => self.reconnect(node),
            Event::Chain {
                node,
                action,
                cause,
            } => self.act(node, action, cause),
            Event::Fork => self.fork(),
            Event::Heal => self.heal(),
            Event::Quiesce => self.quiescing = true,
        }
    }

    /// Returns the time until which an event is deferred, because its process is paused, its disk is stalled or its
    /// client is idle.
    fn deferred_until(&self, event: &Event<W>) -> Option<u64> {
        let until = match event {
            Event::Arrive(envelope) => self.nodes.get(envelope.to as usize)?.paused_until,
            Event::Timer { node, .. } | Event::Started { node, .. } => {
                self.nodes[*node as usize].paused_until
            }
            Event::Synced { node, .. } => {
                let machine = &self.nodes[*node as usize];
                machine.paused_until.max(machine.stalled_until)
            }
            Event::Client { .. } => self.chains.clients_idle_until,
            _ => return None,
        };
        (self.now < until).then_some(until)
    }

    // ---- Clients ----

    fn client(&mut self, client: u32, attempt: u64) {
        let state = &self.clients[client as usize];
        if state.attempt != attempt {
            return;
        }
        match &state.state {
            ClientState::Idle => {
                let call = if self.quiescing {
                    self.closing_call(client)
                } else {
                    Some(self.draw_call(client))
                };
                let Some(call) = call else {
                    self.clients[client as usize].state = ClientState::Finished;
                    return;
                };
                let is_command = self.workload.is_command(&call);
                let options = self.setup.clients;
                let now = self.now;
                self.clients[client as usize].begin(now, call, is_command, &options);
                self.send_request(client);
            }
            ClientState::Waiting(_) => self.send_request(client),
            ClientState::Asking(_) => self.attempt_ended(client, None),
            ClientState::Finished => {}
        }
    }

    fn send_request(&mut self, client: u32) {
        let nodes = self.setup.plan.nodes;
        let state = &mut self.clients[client as usize];
        let call = state.next_attempt(nodes);
        let session = state.session();
        let attempt = state.attempt;
        let node = state.node;
        let session = session.filter(|_| self.workload.is_command(&call));
        let give_up = self.gives_up_at();
        self.heap.push(give_up, Event::Client { client, attempt });
        let body = EnvelopeBody::Request {
            attempt,
            session,
            call,
        };
        self.send(nodes + client, node, 128, body);
    }

    pub(super) fn reply(&mut self, to: u32, attempt: u64, reply: Reply<W::Response>) {
        let client = to - self.setup.plan.nodes;
        let state = &self.clients[client as usize];
        let ClientState::Asking(pending) = &state.state else {
            return;
        };
        if state.attempt != attempt {
            return;
        }
        // Only the response to the current attempt is validated; responses to abandoned attempts may be anything.
        if let Reply::Nonsense(outcome) = &reply {
            let message = format!("{} got the mismatched response {outcome}", pending.call);
            return self.violate(Violation::new("session", message));
        }
        self.attempt_ended(client, Some(reply));
    }

    fn attempt_ended(&mut self, client: u32, reply: Option<Reply<W::Response>>) {
        let state = &mut self.clients[client as usize];
        let ClientState::Asking(Pending { call, .. }) = &state.state else {
            return;
        };
        let is_command = self.workload.is_command(call);
        let next = state.attempt_ended(self.now, reply, is_command);
        // Advance the attempt number to invalidate the timer of the attempt that just ended.
        state.attempt += 1;
        let attempt = state.attempt;
        match next {
            Next::Retry => {
                let at = self.now + self.setup.clients.retry_pause;
                self.heap.push(at, Event::Client { client, attempt });
                return;
            }
            Next::Rejected(call) => {
                self.counts.rejected += 1;
                let lane = self.setup.plan.nodes + client;
                self.trace
                    .record(self.now, lane, 12, content_hash(&call), 0);
            }
            Next::Over(operation) => {
                match &operation.returned {
                    Some((_, response)) => {
                        self.counts.completed += 1;
                        self.workload.learn(client, &operation.call, response);
                        self.note_served(client, &operation);
                    }
                    None => self.counts.unknown += 1,
                }
                let lane = self.setup.plan.nodes + client;
                let response = operation.returned.as_ref().map(|(_, response)| response);
                self.trace.record(
                    self.now,
                    lane,
                    11,
                    content_hash(&operation.call),
                    content_hash(&response),
                );
                if let Some((_, response)) = &operation.returned {
                    let checked = self
                        .workload
                        .check_response(client, &operation.call, response);
                    self.check(checked);
                }
                self.record_operation(operation);
            }
        }
        self.schedule_call(client, attempt);
    }

    /// Adds an operation to the history and to the timeline.
    fn record_operation(&mut self, operation: Operation<W::Call, W::Response>) {
        let lane = self.setup.plan.nodes + operation.client;
        self.trace.timeline(|t| {
            let response = operation
                .returned
                .as_ref()
                .map(|(_, response)| format!(" -> {response}"));
            t.push(TimelineEvent::Operation {
                at: operation.called,
                until: operation.returned.as_ref().map(|(at, _)| *at),
                lane,
                label: format!("{}{}", operation.call, response.unwrap_or_default()),
            });
        });
        self.history.push(operation);
    }

    /// Returns whether any client is waiting for the outcome of a command.
    pub(super) fn writes_wait(&self) -> bool {
        self.clients.iter().any(|client| match &client.state {
            ClientState::Asking(pending) => self.workload.is_command(&pending.call),
            _ => false,
        })
    }

    // ---- Checks ----

    pub(super) fn check(&mut self, result: Result<(), Violation>) {
        if let Err(violation) = result {
            self.violate(violation);
        }
    }

    /// Adds a note to the timeline, if one is being recorded and `label` returns one.
    pub(super) fn note(&mut self, node: u32, label: impl FnOnce() -> Option<String>) {
        let at = self.now;
        self.trace.timeline(|t| {
            if let Some(label) = label() {
                t.push(TimelineEvent::Note {
                    at,
                    lane: node,
                    label,
                });
            }
        });
    }

    pub(super) fn note_state(&mut self, node: u32, state: &str, term: u64) {
        self.count_state();
        self.check(self.check_voters().and_then(|()| self.check_leases()));
        let at = self.now;
        let since = self.leaderless_since.unwrap_or(at);
        self.leaderless_since = self.leader().is_none().then_some(since);
        self.trace.timeline(|t| {
            t.push(TimelineEvent::State {
                at,
                lane: node,
                state: state.into(),
                term,
            });
        });
    }
}
