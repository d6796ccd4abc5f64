//! Schedules client calls, drawn from the seed or taken from the plan.

use super::{
    cluster::{Cluster, Event},
    workload::Workload,
};
use holdfast_record::PlannedCall;
use holdfast_sim::{
    draw::{Domain, draw},
    plan::SwarmOption,
};

/// The client timeout under [`SwarmOption::LongWaits`], in nanoseconds.
const LONG_WAIT_NS: u64 = 10_000_000_000;
/// The period length for idle phases under that option, in nanoseconds. One period in three has no new calls.
const IDLE_NS: u64 = 3_000_000_000;
/// The entity of [`Domain::Scenario`] that selects the idle periods.
const IDLE_PERIODS: u64 = 1 << 44;

impl<W: Workload> Cluster<W> {
    /// Returns the time at which clients stop making new calls.
    pub(super) fn quiesces_at(&self) -> u64 {
        let plan = &self.setup.plan;
        plan.horizon_ns + plan.liveness_ns / 2
    }

    /// Returns the deadline of an attempt that begins now.
    pub(super) fn gives_up_at(&self) -> u64 {
        let plan = &self.setup.plan;
        let usual = self.now + self.setup.clients.attempt_timeout;
        if plan.has(SwarmOption::LongWaits) {
            usual.max((self.now + LONG_WAIT_NS).min(plan.horizon_ns))
        } else {
            usual
        }
    }

    /// Returns the end of the current idle period, or the current time outside one.
    fn idle_until(&self) -> u64 {
        let plan = &self.setup.plan;
        let period = self.now / IDLE_NS;
        let is_idle = plan.has(SwarmOption::LongWaits)
            && draw(plan.seed, Domain::Scenario, IDLE_PERIODS, period).is_multiple_of(3);
        if is_idle {
            ((period + 1) * IDLE_NS).min(plan.horizon_ns).max(self.now)
        } else {
            self.now
        }
    }

    /// Schedules an idle client's next call: after a random delay, or at the planned time.
    pub(super) fn schedule_call(&mut self, client: u32, attempt: u64) {
        let at = match (self.calls.next(client), self.calls.are_planned()) {
            (Some(next), _) if !self.quiescing => {
                next.at_ns.min(self.quiesces_at() + 1).max(self.now)
            }
            // At the end of the run, the client still makes its final calls.
            (None, true) if !self.quiescing => self.quiesces_at() + 1,
            _ => self.idle_until() + self.workload.pause(client),
        };
        self.heap.push(at, Event::Client { client, attempt });
    }

    /// Generates a client's next call.
    pub(super) fn draw_call(&mut self, client: u32) -> W::Call {
        if let Some(planned) = self.calls.take(client) {
            // Draw and discard the calls that the plan omits, so that the remaining calls are unchanged.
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
