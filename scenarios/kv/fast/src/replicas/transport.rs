//! Simulates the transport's reports of unreachable peers and of partly received messages.

use super::{cluster::Cluster, node::Running, workload::Workload};
use holdfast_raft::Nanos;
use holdfast_sim::draw::{Domain, SeededRng};

/// The entity of [`Domain::Scenario`] that selects the seeds with such reports.
const REPORTS: u64 = 1 << 46;
const SHARE: f64 = 0.25;
/// The size from which a message arrives in parts. Most messages of a simulation are short, so this is low.
const LONG_MESSAGE_BYTES: usize = 256;

/// Returns whether the transport makes reports in the runs of a seed.
pub(super) fn has_reports(seed: u64) -> bool {
    SeededRng::new(seed, Domain::Scenario, REPORTS).chance(SHARE)
}

impl<W: Workload> Cluster<W> {
    /// Makes the reports that precede the arrival of a message of this size.
    pub(super) fn report_arrival(&mut self, from: u32, to: u32, bytes: usize) {
        let sender = u64::from(from) + 1;
        let receiver = u64::from(to) + 1;
        if self.nodes[to as usize].running.is_none() {
            self.report(from, "unreachable_report", |running, now| {
                running.replica.handle_unreachable(now, receiver);
            });
        } else if bytes >= LONG_MESSAGE_BYTES {
            self.report(to, "partial_message", |running, now| {
                running.monitor.contact(now, sender);
                running.replica.handle_partial(now, sender);
            });
            self.report(from, "partial_message", |running, now| {
                running.monitor.contact(now, receiver);
                running.replica.handle_delivered(now, receiver);
            });
        }
    }

    fn report(
        &mut self,
        node: u32,
        kind: &'static str,
        handle: impl FnOnce(&mut Running<W>, Nanos),
    ) {
        let machine = &mut self.nodes[node as usize];
        if let Some(running) = &mut machine.running
            && self.now >= machine.paused_until
        {
            handle(running, machine.clock.monotonic(self.now).as_nanos());
            self.count_fault(kind);
            self.drain(node);
        }
    }
}
