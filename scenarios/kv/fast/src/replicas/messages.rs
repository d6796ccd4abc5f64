//! Sends and delivers the messages of nodes and clients.

use super::{
    admission::{self, Request},
    client::Reply,
    cluster::{Cluster, Envelope, EnvelopeBody, Event},
    display,
    node::Waiting,
    targeted_faults::Disposition,
    workload::Workload,
};
use holdfast_raft::Body;
use holdfast_record::TimelineEvent;
use holdfast_replica::{Consistency, Message, RequestId};
use holdfast_sim::check::Violation;

/// Message count at which a run is considered livelocked. Normal runs have at most half a million.
const MAX_MESSAGES: u64 = 5_000_000;

impl<W: Workload> Cluster<W> {
    pub(super) fn send(
        &mut self,
        from: u32,
        to: u32,
        bytes: usize,
        body: EnvelopeBody<W::Call, W::Response>,
    ) {
        let deliveries = self.links.transmit(self.now, from, to, bytes as u64);
        let arrivals = deliveries.times();
        let late = match &body {
            EnvelopeBody::Peer(message) => self.late_until(message),
            _ => None,
        };
        let first = arrivals.first().map(|first| late.unwrap_or(0).max(*first));
        if late.is_some() {
            self.mark("order-came-late");
        }
        let now = self.now;
        self.trace.timeline(|t| {
            t.push(TimelineEvent::Message {
                at: now,
                from,
                to,
                arrives: first,
                label: display::message(&body),
            });
        });
        // Clients use connections, which can break but never duplicate messages.
        let connected = !matches!(body, EnvelopeBody::Peer(_));
        // No duplicate is delivered after the faults have ended.
        if let [_, second] = arrivals
            && !connected
            && *second < self.setup.plan.horizon_ns
        {
            self.mark("message-duplicated");
            let body = body.clone();
            self.heap
                .push(*second, Event::Arrive(Envelope { from, to, body }));
        }
        if let Some(first) = first {
            self.heap
                .push(first, Event::Arrive(Envelope { from, to, body }));
        }
    }

    pub(super) fn arrive(&mut self, envelope: Envelope<W::Call, W::Response>) {
        let from = envelope.from;
        let to = envelope.to;
        if let EnvelopeBody::Peer(message) = &envelope.body {
            let disposition = match self.chains.disposition(self.now, from, to, message) {
                Disposition::Handled if self.election_faults.are_on(self.now) => {
                    self.spoil(to, message)
                }
                other => other,
            };
            match disposition {
                Disposition::Handled => {}
                Disposition::Lost => return,
                Disposition::DelayedUntil(at) => {
                    return self.heap.push(at, Event::Arrive(envelope));
                }
            }
        }
        match envelope.body {
            EnvelopeBody::Peer(message) => {
                self.trace
                    .record(self.now, to, 1, u64::from(from), digest(&message));
                if self.has_transport_reports {
                    self.report_arrival(from, to, message.wire_bytes());
                }
                let now = self.now;
                let node = &mut self.nodes[to as usize];
                let mono = node.clock.monotonic(now).as_nanos();
                let wall = node.clock.wall(now).as_nanos();
                if let Some(running) = &mut node.running {
                    self.counts.messages += 1;
                    running.monitor.contact(mono, u64::from(from) + 1);
                    running.monitor.receive(running.replica.raft(), &message);
                    running.replica.handle_message(mono, wall, message);
                    self.drain(to);
                    if self.counts.messages == MAX_MESSAGES {
                        let message = format!(
                            "{MAX_MESSAGES} messages: the nodes are in an endless message loop"
                        );
                        self.violate(Violation::new("busy-loop", message));
                    }
                }
            }
            EnvelopeBody::Request {
                attempt,
                session,
                call,
            } => self.request(from, to, attempt, session, call),
            EnvelopeBody::Reply { attempt, reply } => self.reply(to, attempt, reply),
        }
    }

    fn request(
        &mut self,
        from: u32,
        to: u32,
        attempt: u64,
        session: Option<holdfast_replica::Session>,
        call: W::Call,
    ) {
        let client = from - self.setup.plan.nodes;
        self.trace
            .record(self.now, to, 2, u64::from(client), attempt);
        self.active_at = self.now;
        let now = self.now;
        let node = &mut self.nodes[to as usize];
        let mono = node.clock.monotonic(now).as_nanos();
        let wall = node.clock.wall(now).as_nanos();
        let Some(running) = &mut node.running else {
            return;
        };
        let mut floor = 0;
        let mut read_began = None;
        let term = self
            .workload
            .is_command(&call)
            .then(|| running.replica.raft().term());
        let pending = running.replica.pending();
        let (kind, submitted) = match self.workload.command(&call) {
            Some(payload) => {
                let bytes = payload.len();
                let mut results = running.replica.propose(mono, wall, [(session, payload)]);
                (Request::Command { bytes }, results.remove(0))
            }
            None if self.workload.consistency(&call) == Consistency::Stale => (
                Request::StaleRead,
                running.replica.read(mono, Consistency::Stale),
            ),
            None => {
                floor = self.reference.applied();
                read_began = Some(now);
                let result = running.replica.read(mono, Consistency::Linearizable);
                (Request::LinearizableRead, result)
            }
        };
        let admitted = admission::check(running, kind, pending, submitted.map(drop));
        match submitted {
            Ok(request) => {
                let waiting = Waiting {
                    client: from,
                    attempt,
                    call,
                    floor,
                    read_began,
                    received_at: mono,
                    term,
                };
                running.waiting.insert(request.number, waiting);
            }
            Err(rejection) => {
                let reply = Reply::Rejected(rejection);
                self.send(to, from, 64, EnvelopeBody::Reply { attempt, reply });
            }
        }
        self.drain(to);
        self.check(admitted);
    }

    /// Sends a node's response to the client that made `request`.
    pub(super) fn respond(
        &mut self,
        node: u32,
        request: RequestId,
        outcome: Result<Option<&holdfast_replica::Outcome>, holdfast_replica::Rejection>,
    ) {
        let running = self.nodes[node as usize].running.as_mut();
        let running = running.expect("only a running node responds");
        let Some(waiting) = running.waiting.remove(&request.number) else {
            return;
        };
        let Waiting {
            client,
            attempt,
            call,
            floor,
            read_began,
            ..
        } = waiting;
        let applied = running.replica.state().applied();
        if matches!(outcome, Ok(None)) && applied < floor {
            let message = format!(
                "stale read: {call} was served from the state after entry {applied}, but {floor} entries were \
                 committed when it was received"
            );
            return self.violate(Violation::new("read-recency", message).at(node));
        }
        let reply = match outcome {
            Err(rejection) => Reply::Rejected(rejection),
            Ok(None) => {
                let machine = running.replica.state().machine();
                Reply::Response(self.workload.read(machine, &call))
            }
            Ok(Some(holdfast_replica::Outcome::NotRetained)) => Reply::NotCached,
            Ok(Some(outcome)) => match self.workload.response(&call, outcome) {
                Some(response) => Reply::Response(response),
                None => Reply::Nonsense(format!("{outcome:?}")),
            },
        };
        if let (Ok(None), Some(began)) = (outcome, read_began) {
            self.check(self.check_read_quorum(node, began));
        }
        self.send(node, client, 128, EnvelopeBody::Reply { attempt, reply });
    }

    pub(super) fn send_peer(&mut self, from: u32, to: u64, message: Message) {
        self.nodes[from as usize].sent_at = self.now;
        let bytes = message.wire_bytes();
        self.send(from, to as u32 - 1, bytes, EnvelopeBody::Peer(message));
    }
}

/// Hashes the identifying fields of a message for the trace.
fn digest(message: &Message) -> u64 {
    let mix = |a: u64, b: u64| a.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ b;
    match message {
        Message::Raft(message) => {
            let body = match &message.body {
                Body::Vote {
                    last_index, pre, ..
                } => mix(1 + u64::from(*pre), *last_index),
                Body::VoteReply { granted, .. } => mix(3, u64::from(*granted)),
                Body::Append {
                    prev_index,
                    commit,
                    entries,
                    ..
                } => mix(mix(4, *prev_index), *commit) ^ entries.len() as u64,
                Body::Appended { matched } => mix(5, *matched),
                Body::AppendRejected { hint_index, .. } => mix(6, *hint_index),
                Body::Heartbeat { commit, round } => mix(mix(7, *commit), *round),
                Body::HeartbeatReply { round } => mix(8, *round),
                Body::Snapshot { meta } => mix(9, meta.index),
                Body::Propose { payloads, .. } => mix(10, payloads.len() as u64),
                Body::ReadIndex { context, .. } => mix(11, *context),
                Body::ReadIndexReply { context, index, .. } => mix(mix(12, *context), *index),
                Body::TransferLeader { to } => mix(13, *to),
                Body::TimeoutNow => 14,
                Body::ProposalRejected { number, .. } => mix(17, *number),
                Body::ReadRejected { context, .. } => mix(18, *context),
                Body::Ask { incarnation } => mix(19, *incarnation),
                Body::AskResponse {
                    has_log, is_member, ..
                } => mix(20, u64::from(*has_log) * 2 + u64::from(*is_member)),
                Body::Admit { incarnation, .. } => mix(21, *incarnation),
                Body::Rest { last, .. } => mix(22, *last),
            };
            mix(message.term, body)
        }
        Message::SnapshotChunk { offset, term, .. } => mix(mix(15, *offset), *term),
        Message::SnapshotReceived { received, .. } => mix(16, *received),
    }
}
