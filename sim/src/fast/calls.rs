//! Schedules the calls of clients, as the seed draws them or as the plan says.

use super::{
    cluster::{Cluster, Event},
    workload::Workload,
};
use crate::{
    draw::{Domain, draw},
    plan::Twist,
};
use holdfast_record::PlannedCall;

/// How long a client waits for an answer with [`Twist::LongWaits`], nanoseconds.
const LONG_WAIT_NS: u64 = 10_000_000_000;
/// The length of the periods of which every third has no new calls then, nanoseconds.
const LULL_NS: u64 = 3_000_000_000;
/// The entity of [`Domain::Scenario`] that draws which.
const LULLS: u64 = 1 << 44;

impl<W: Workload> Cluster<W> {
    /// When clients make no new calls any more.
    pub(super) fn quiesces_at(&self) -> u64 {
        let plan = &self.setup.plan;
        plan.horizon_ns + plan.liveness_ns / 2
    }

    /// When a client gives up an attempt that begins now.
    pub(super) fn gives_up_at(&self) -> u64 {
        let plan = &self.setup.plan;
        let usual = self.now + self.setup.clients.attempt_timeout;
        match plan.has(Twist::LongWaits) {
            true => usual.max((self.now + LONG_WAIT_NS).min(plan.horizon_ns)),
            false => usual,
        }
    }

    /// When clients make new calls again; now, outside of a lull.
    fn lull_ends_at(&self) -> u64 {
        let (plan, period) = (&self.setup.plan, self.now / LULL_NS);
        let is_lull = plan.has(Twist::LongWaits)
            && draw(plan.seed, Domain::Scenario, LULLS, period).is_multiple_of(3);
        match is_lull {
            true => ((period + 1) * LULL_NS).min(plan.horizon_ns).max(self.now),
            false => self.now,
        }
    }

    /// Schedules the next call of a client that is free: after a drawn pause, or as the plan says.
    pub(super) fn schedule_call(&mut self, client: u32, attempt: u64) {
        let at = match (self.calls.next(client), self.calls.are_planned()) {
            (Some(next), _) if !self.quiescing => {
                next.at_ns.min(self.quiesces_at() + 1).max(self.now)
            }
            // In the end it asks until it knows what it has to.
            (None, true) if !self.quiescing => self.quiesces_at() + 1,
            _ => self.lull_ends_at() + self.workload.pause(client),
        };
        self.heap.push(at, Event::Client { client, attempt });
    }

    /// The next call of a client.
    pub(super) fn draw_call(&mut self, client: u32) -> W::Call {
        if let Some(planned) = self.calls.take(client) {
            // What the plan leaves out is drawn, so that the rest is what it was.
            while self.clients[client as usize].drawn < planned.number {
                self.workload.pause(client);
                self.workload.call(client);
                self.clients[client as usize].drawn += 1;
            }
            self.workload.pause(client);
        }
        let drawn = &mut self.clients[client as usize].drawn;
        let call = PlannedCall {
            at_ns: self.now,
            client,
            number: *drawn,
        };
        *drawn += 1;
        self.trace.timeline(|t| t.called(call));
        self.workload.call(client)
    }
}
