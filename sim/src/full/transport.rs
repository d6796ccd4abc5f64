//! The kernel side of streams: windows, acknowledgements, retransmission, resets and timeouts.
//!
//! A lost segment stays in its sender's `wire` queue and is retransmitted: immediately if the receiver reports a gap,
//! otherwise with exponential backoff. So bytes either arrive in order or the stream fails with an error. Each end
//! learns the other's state only from packets: acknowledgements and window updates are piggybacked on segments or sent
//! alone, and can be lost. The only shortcut is that received payloads are not stored twice.

use super::{
    connection::{
        ACK_AT_ONCE, Ack, CONNECTION_TIMEOUT, ConnectionKey, Control, DELAYED_ACK,
        INITIAL_RETRANSMIT_TIMEOUT, LINGER, Segment, SegmentState, SocketState, WINDOW,
    },
    core::{Core, Event, Packet},
    decode::{Decoder, End},
    net::ListenerState,
    ports::NOWHERE,
};
use crate::draw::bytes_hash;
use bytes::Bytes;
use std::io::ErrorKind;

/// Sending.
impl Core {
    pub(super) fn send_segment(&mut self, key: ConnectionKey, end: End, payload: Bytes, fin: bool) {
        let now = self.now;
        let label = self.trace.is_drawn().then(|| {
            let connection = self
                .connections
                .get(key)
                .expect("only live connections send");
            let decoder = connection
                .decoder
                .get_or_insert_with(|| Box::new(Decoder::new(self.peer_protocol)));
            decoder.label(end, &payload).into()
        });
        let side = self.open_side(key, end);
        assert!(!side.fin_sent, "cannot send a segment after FIN");
        if !side.outstanding() {
            side.progress_at = now;
        }
        side.sent += payload.len() as u64 + u64::from(fin);
        side.fin_sent = fin;
        side.wire.push_back(Segment {
            payload,
            fin,
            flight: SegmentState::Lost,
            ack: Ack::default(),
            label,
        });
        let index = side.wire.len() - 1;
        self.launch(key, end, index);
        self.arm_timer(key, end);
    }

    /// Transmits the segment at `index` of the send queue.
    fn launch(&mut self, key: ConnectionKey, from: End, index: usize) {
        let connection = self
            .connections
            .get(key)
            .expect("only live connections send");
        let to = connection.sides[from.other() as usize].node;
        let side = &mut connection.sides[from as usize];
        let ack = side.ack();
        side.advertised = ack;
        let number = side.wire_first + index as u64;
        let node = side.node;
        let segment = &mut side.wire[index];
        segment.ack = ack;
        let length = segment.payload.len();
        let label = segment.label.clone();
        let arrives = self.send_packet(node, to, length, Packet::Segment { key, from, number });
        if let Some(label) = label.filter(|_| length > 0 && to != NOWHERE) {
            self.draw_packet(node, to, arrives, || label.into());
        }
        let segment = &mut self.open_side(key, from).wire[index];
        segment.flight = if arrives.is_some() {
            SegmentState::Flying
        } else {
            SegmentState::Lost
        };
    }

    pub(super) fn send_receipt(&mut self, key: ConnectionKey, from: End, hole: bool) {
        let Some(connection) = self.connections.get(key) else {
            return;
        };
        let to = connection.sides[from.other() as usize].node;
        let side = &mut connection.sides[from as usize];
        let ack = Ack { hole, ..side.ack() };
        side.advertised = ack;
        let node = side.node;
        self.send_packet(node, to, 0, Packet::Ack { key, from, ack });
    }

    pub(super) fn send_control(&mut self, key: ConnectionKey, from: End, control: Control) {
        let Some(connection) = self.connections.get(key) else {
            return;
        };
        let node = connection.sides[from as usize].node;
        let to = connection.sides[from.other() as usize].node;
        self.send_packet(node, to, 0, Packet::Control { key, from, control });
    }

    pub(super) fn arm_timer(&mut self, key: ConnectionKey, end: End) {
        let now = self.now;
        let side = self.open_side(key, end);
        if !side.timer {
            side.timer = true;
            let at = now + side.timeout();
            self.event_queue.insert(at, Event::Retransmit { key, end });
        }
    }

    /// Handles the retransmission timer. Each end has one timer, which is never rescheduled; the state at expiry
    /// determines the action.
    pub(super) fn retransmit(&mut self, key: ConnectionKey, end: End) {
        let now = self.now;
        let Some(side) = self.connections.side(key, end) else {
            return;
        };
        side.timer = false;
        match side.presence {
            SocketState::Absent => return,
            SocketState::Connecting => return self.repeat_request(key),
            SocketState::Orphan if !side.outstanding() => {
                if now >= side.progress_at + LINGER {
                    side.presence = SocketState::Absent;
                    self.settle(key);
                } else {
                    self.arm_timer(key, end);
                }
                return;
            }
            SocketState::Open if !side.outstanding() && side.writer.is_none() => return,
            SocketState::Open | SocketState::Orphan => {}
        }
        let last_progress = if side.outstanding() {
            side.progress_at
        } else {
            side.last_received_at
        };
        if side.retries == 0 && now < last_progress + INITIAL_RETRANSMIT_TIMEOUT {
            side.timer = true;
            let at = last_progress + INITIAL_RETRANSMIT_TIMEOUT;
            self.event_queue.insert(at, Event::Retransmit { key, end });
            return;
        }
        if now >= last_progress + CONNECTION_TIMEOUT {
            return self.fail_connection(key, end, ErrorKind::TimedOut);
        }
        side.retries += 1;
        if !self.resend_lost(key, end) {
            self.send_control(key, end, Control::Probe);
        }
        self.arm_timer(key, end);
    }

    fn repeat_request(&mut self, key: ConnectionKey) {
        let now = self.now;
        let side = self.open_side(key, End::Client);
        if now >= side.progress_at + CONNECTION_TIMEOUT {
            return self.fail_connection(key, End::Client, ErrorKind::TimedOut);
        }
        side.retries += 1;
        self.send_control(key, End::Client, Control::Request);
        self.arm_timer(key, End::Client);
    }

    /// Retransmits lost segments. Returns false if there were none.
    fn resend_lost(&mut self, key: ConnectionKey, end: End) -> bool {
        let mut any = false;
        for index in 0..self.open_side(key, end).wire.len() {
            if self.open_side(key, end).wire[index].flight == SegmentState::Lost {
                any = true;
                self.counts.retransmissions += 1;
                self.launch(key, end, index);
            }
        }
        any
    }
}

/// Receiving.
impl Core {
    /// Responds to a packet for an unknown connection with a reset, if the machine has power.
    fn reset_unknown(&mut self, key: ConnectionKey, at: End) {
        let Some(side) = self.connections.side(key, at) else {
            return;
        };
        let node = side.node;
        if self.kernel_runs(node) {
            self.send_control(key, at, Control::Reset);
        }
    }

    pub(super) fn segment_arrived(&mut self, key: ConnectionKey, from: End, number: u64) {
        let Some(connection) = self.connections.get(key) else {
            return;
        };
        let serial = connection.serial;
        let sender = &mut connection.sides[from as usize];
        let at = from.other();
        let Some(segment) = number
            .checked_sub(sender.wire_first)
            .and_then(|index| sender.wire.get_mut(index as usize))
            .filter(|segment| segment.flight != SegmentState::Arrived)
        else {
            // A duplicate segment: the sender has not received the acknowledgement.
            if connection.sides[at as usize].present() {
                self.send_receipt(key, at, false);
            }
            return;
        };
        segment.flight = SegmentState::Arrived;
        let ack = segment.ack;
        let hash = bytes_hash(&segment.payload);
        let has_bytes = !segment.payload.is_empty();
        let receiver = &connection.sides[at as usize];
        let node = receiver.node;
        let presence = receiver.presence;
        self.trace_segment(node, serial, from, number, hash);
        self.counts.segments += u64::from(presence != SocketState::Absent);
        match presence {
            SocketState::Absent => return self.reset_unknown(key, at),
            // The SYN-ACK was reordered or lost; this segment implies it.
            SocketState::Connecting => self.granted(key),
            // The application will never read this.
            SocketState::Orphan if has_bytes => {
                self.abandon(key, at);
                self.settle(key);
                return;
            }
            SocketState::Open | SocketState::Orphan => {}
        }
        self.receipt_known(key, at, ack);
        self.deliver(key, from);
    }

    /// Moves the segments that have arrived in order from the sender's queue to the receiver.
    fn deliver(&mut self, key: ConnectionKey, from: End) {
        let Some(connection) = self.connections.get(key) else {
            return;
        };
        let at = from.other();
        let [client, server] = &mut connection.sides;
        let (sender, receiver) = match from {
            End::Client => (client, server),
            End::Server => (server, client),
        };
        let before = receiver.arrived;
        while let Some(front) = sender.wire.front() {
            if front.flight != SegmentState::Arrived {
                break;
            }
            let segment = sender.wire.pop_front().expect("the queue is not empty");
            sender.wire_first += 1;
            receiver.arrived += segment.payload.len() as u64;
            if !segment.payload.is_empty() {
                receiver.unread += segment.payload.len() as u64;
                receiver.received.push_back(segment.payload);
            }
            if segment.fin {
                receiver.arrived += 1;
                receiver.fin_received = true;
            }
        }
        if receiver.arrived == before {
            return self.send_receipt(key, at, true);
        }
        assert!(
            receiver.unread <= WINDOW,
            "the sender must respect the window"
        );
        let reader = receiver.reader.take();
        let unacknowledged = receiver.arrived - receiver.advertised.arrived;
        let urgent = unacknowledged >= ACK_AT_ONCE || receiver.fin_received;
        let delay = !urgent && !receiver.ack_timer;
        receiver.ack_timer |= delay;
        self.effects.wake(reader);
        if urgent {
            self.send_receipt(key, at, false);
            self.remove_if_done(key, at);
        }
        if delay {
            let event = Event::DelayedReceipt { key, end: at };
            self.event_queue.insert(self.now + DELAYED_ACK, event);
        }
    }

    pub(super) fn delayed_receipt(&mut self, key: ConnectionKey, end: End) {
        let Some(side) = self.connections.side(key, end) else {
            return;
        };
        side.ack_timer = false;
        if side.present() && side.advertised.arrived < side.arrived {
            self.send_receipt(key, end, false);
        }
    }

    pub(super) fn receipt_arrived(&mut self, key: ConnectionKey, from: End, ack: Ack) {
        let at = from.other();
        let Some(side) = self.connections.side(key, at) else {
            return;
        };
        match side.presence {
            SocketState::Absent => self.reset_unknown(key, at),
            SocketState::Connecting => {}
            SocketState::Open | SocketState::Orphan => self.receipt_known(key, at, ack),
        }
    }

    /// Processes an acknowledgement received by `end`.
    fn receipt_known(&mut self, key: ConnectionKey, end: End, ack: Ack) {
        let now = self.now;
        let side = self.open_side(key, end);
        side.last_received_at = now;
        if ack.arrived > side.acked {
            assert!(
                ack.arrived <= side.sent,
                "unsent data must not be acknowledged"
            );
            side.acked = ack.arrived;
            side.progress_at = now;
            side.retries = 0;
        } else if !side.outstanding() {
            side.retries = 0;
        }
        side.edge = side.edge.max(ack.edge);
        let writer = if side.edge > side.sent {
            side.writer.take()
        } else {
            None
        };
        self.effects.wake(writer);
        if ack.hole {
            self.resend_lost(key, end);
        }
        self.remove_if_done(key, end);
    }

    pub(super) fn control_arrived(&mut self, key: ConnectionKey, from: End, control: Control) {
        let at = from.other();
        let Some(connection) = self.connections.get(key) else {
            return;
        };
        let serial = connection.serial;
        let side = &connection.sides[at as usize];
        let node = side.node;
        let presence = side.presence;
        self.trace_control(node, serial, from, control);
        match (control, presence) {
            (Control::Request, SocketState::Absent) => self.requested(key),
            (Control::Request, _) => self.send_control(key, End::Server, Control::Grant),
            (Control::Grant, SocketState::Connecting) => self.granted(key),
            (Control::Grant | Control::Probe, SocketState::Absent) => self.reset_unknown(key, at),
            (Control::Grant, _) | (Control::Probe, SocketState::Connecting) => {}
            (Control::Probe, _) => self.send_receipt(key, at, false),
            (Control::Reset, SocketState::Absent) => {}
            (Control::Reset, SocketState::Connecting) => {
                self.fail_connection(key, at, ErrorKind::ConnectionRefused);
            }
            (Control::Reset, _) => self.fail_connection(key, at, ErrorKind::ConnectionReset),
        }
    }

    fn granted(&mut self, key: ConnectionKey) {
        let now = self.now;
        let side = self.open_side(key, End::Client);
        side.presence = SocketState::Open;
        side.retries = 0;
        side.last_received_at = now;
        let waker = side.reader.take();
        self.effects.wake(waker);
    }

    /// Handles a connection request that reached a machine.
    fn requested(&mut self, key: ConnectionKey) {
        let connection = self.connections.get(key).expect("the caller found it");
        if connection.sides[End::Client as usize].presence != SocketState::Connecting {
            // The client has abandoned the request.
            return self.reset_unknown(key, End::Server);
        }
        let side = &connection.sides[End::Server as usize];
        if side.opened {
            return self.reset_unknown(key, End::Server);
        }
        let node = side.node;
        let local = side.local;
        if !self.kernel_runs(node) {
            return;
        }
        match self.enqueue_connection(node, local, key) {
            ListenerState::Open => {
                let now = self.now;
                let side = self.open_side(key, End::Server);
                side.presence = SocketState::Open;
                side.opened = true;
                side.last_received_at = now;
                self.send_control(key, End::Server, Control::Grant);
            }
            ListenerState::Full => {}
            ListenerState::Closed => self.send_control(key, End::Server, Control::Reset),
        }
    }
}
