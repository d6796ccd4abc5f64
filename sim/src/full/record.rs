//! Records a run: the trace, the timeline, counters and failures.

use super::{
    connection::Control,
    core::{Core, Counts, Machine, Promise},
    decode::End,
    disk::DiskOperation,
    ports::NOWHERE,
};
use crate::{draw::bytes_hash, plan::Strike};
use holdfast_record::{Failure, TimelineEvent};
use std::{net::SocketAddr, task::Context};

/// The kinds of trace event. The numbers are part of the trace hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
enum Kind {
    Segment = 1,
    Control = 2,
    Datagram = 3,
    Machine = 4,
    Strike = 5,
    State = 6,
    Disk = 16,
}

impl Core {
    pub(super) fn count_fault(&mut self, kind: &'static str) {
        *self.counts.faults.entry(kind).or_default() += 1;
    }

    pub(super) fn all_counts(&self) -> Counts {
        Counts {
            links: self.links.counts(),
            ..self.counts.clone()
        }
    }

    pub(super) fn fail(&mut self, property: &str, message: String, node: Option<u32>) {
        self.fail_at(self.now, property, message, node);
    }

    pub(super) fn fail_at(&mut self, at: u64, property: &str, message: String, node: Option<u32>) {
        self.trace.timeline(|timeline| {
            timeline.push(TimelineEvent::Violation {
                at,
                lane: node,
                property: property.to_owned(),
                message: message.clone(),
            });
        });
        self.failures.push(Failure {
            property: property.to_owned(),
            message,
            at_ns: at,
            node,
        });
        if self.stops_at_failure {
            self.halt();
        }
    }

    /// Records a promised value. Reports a violation of `promise` if the topic already has a different value.
    pub(super) fn promise(&mut self, node: u32, topic: String, value: String) {
        let at = self.now;
        let entry = self.promises.entry(topic.clone());
        let entry = entry.or_insert_with(|| Promise {
            value: value.clone(),
            node,
            at,
        });
        if entry.value != value {
            let message = format!(
                "{topic} is {value} on {}, but at {:.3} s {} promised {}",
                self.nodes[node as usize].name,
                entry.at as f64 / 1e9,
                self.nodes[entry.node as usize].name,
                entry.value
            );
            self.fail("promise", message, Some(node));
        }
    }

    /// Ends the run: the scenario is not polled again.
    pub(super) fn stop(&mut self, property: &str, message: &str) {
        self.fail(property, message.to_owned(), None);
        self.halt();
    }

    fn halt(&mut self) {
        self.stopped = true;
        let scenario = self.scenario.take();
        self.effects.wake(scenario);
    }

    pub(super) fn poll_stopped(&mut self, cx: &Context<'_>) -> bool {
        self.effects.park(&mut self.scenario, cx);
        self.stopped
    }

    pub(super) fn trace_segment(
        &mut self,
        node: u32,
        serial: u64,
        from: End,
        number: u64,
        hash: u64,
    ) {
        let location = (serial << 1 | from as u64).rotate_left(32) ^ number;
        self.trace
            .record(self.now, node, Kind::Segment as u16, location, hash);
    }

    pub(super) fn trace_control(&mut self, node: u32, serial: u64, from: End, control: Control) {
        let location = serial << 1 | from as u64;
        self.trace.record(
            self.now,
            node,
            Kind::Control as u16,
            location,
            control as u64,
        );
    }

    pub(super) fn trace_datagram(
        &mut self,
        node: u32,
        from: SocketAddr,
        to: SocketAddr,
        payload: &[u8],
    ) {
        let ports = u64::from(from.port()) << 16 | u64::from(to.port());
        self.trace.record(
            self.now,
            node,
            Kind::Datagram as u16,
            ports,
            bytes_hash(payload),
        );
    }

    pub(super) fn trace_disk(
        &mut self,
        node: u32,
        operation: DiskOperation,
        file: u64,
        offset: u64,
        bytes: &[u8],
    ) {
        let kind = Kind::Disk as u16 + operation as u16;
        let location = file.rotate_left(48) ^ offset;
        self.trace
            .record(self.now, node, kind, location, bytes_hash(bytes));
    }

    pub(super) fn trace_machine(&mut self, node: u32, machine: Machine) {
        let incarnation = u64::from(self.nodes[node as usize].incarnation);
        self.trace.record(
            self.now,
            node,
            Kind::Machine as u16,
            incarnation,
            machine as u64,
        );
        let state = match machine {
            Machine::Running => "recovering",
            Machine::Dead | Machine::Off => "down",
        };
        if node < self.plan.nodes {
            self.draw_state(node, state, 0);
        }
    }

    pub(super) fn trace_strike(&mut self, fault: u32, strike: &Strike) {
        let affected = strike.endpoints().into_iter();
        let mask = affected.fold(0, |mask, endpoint| mask | 1u64 << (endpoint % 64));
        let kind = Kind::Strike as u16;
        self.trace
            .record(self.now, NOWHERE, kind, u64::from(fault), mask);
    }

    /// Records the role that the scenario reports for the process on `node`. Does nothing if it is unchanged.
    pub(super) fn note_role(&mut self, node: u32, role: &'static str, term: u64) {
        if self.nodes[node as usize].role == (role, term) {
            return;
        }
        self.nodes[node as usize].role = (role, term);
        if term > 0 {
            let since = &mut self.nodes[node as usize].has_term_since;
            since.get_or_insert(self.now);
        }
        let kind = Kind::State as u16;
        let hash = bytes_hash(role.as_bytes());
        self.trace.record(self.now, node, kind, term, hash);
        self.draw_state(node, role, term);
        if role == super::core::LEADER {
            self.elected(node);
        }
    }

    pub(super) fn draw_state(&mut self, node: u32, state: &str, term: u64) {
        let at = self.now;
        self.trace.timeline(|timeline| {
            timeline.push(TimelineEvent::State {
                at,
                lane: node,
                state: state.to_owned(),
                term,
            });
        });
    }

    /// Adds a packet to the timeline: sent now, and arriving at `arrives` or lost.
    pub(super) fn draw_packet(
        &mut self,
        from: u32,
        to: u32,
        arrives: Option<u64>,
        label: impl FnOnce() -> String,
    ) {
        let at = self.now;
        self.trace.timeline(|timeline| {
            timeline.push(TimelineEvent::Message {
                at,
                from,
                to,
                arrives,
                label: label(),
            });
        });
    }
}
