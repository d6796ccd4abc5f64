//! Delays inside a process: of task wake-ups, of blocking jobs, and of the messages of one Raft group.
//!
//! Code takes no simulated time, so without them a task always reacts before any later packet, timer or disk job. A real
//! scheduler gives no such order.

use super::{
    core::{Core, TICK},
    fault_state::{FaultId, GroupStall, TaskDelays},
};
use crate::draw::{Domain, SeededRng};
use std::{net::IpAddr, time::Duration};

/// The [`Domain::Order`] entity of the first node's delays.
const FIRST_ENTITY: u64 = 1 << 40;

impl Core {
    /// Starts to delay tasks, in place of any earlier such event.
    pub(super) fn slow_down_tasks(&mut self, event: usize, one_in: u32, max_ns: u64) {
        let rng = |node| SeededRng::new(self.seed, Domain::Order, FIRST_ENTITY + u64::from(node));
        self.events.task_delays = Some(TaskDelays {
            event,
            one_in,
            max_ns,
            rngs: (0..self.plan.nodes).map(rng).collect(),
        });

        let max_ms = max_ns as f64 / 1e6;
        let detail = format!("from now on, 1 in {one_in} wake-ups is up to {max_ms:.1} ms late");
        let nodes = Vec::from_iter(0..self.plan.nodes);
        self.note_fault("slow_tasks", &nodes, || detail.clone());
        self.entry(FaultId::Event(event)).detail = detail;
    }

    /// Decides by how many nanoseconds a wake-up or a blocking job on `node` is late, if at all.
    pub(super) fn task_delay(&mut self, node: u32) -> Option<u64> {
        let is_in_safety_phase = self.is_in_safety_phase();
        let delays = self.events.task_delays.as_mut()?;
        let rng = delays.rngs.get_mut(node as usize)?;
        if !is_in_safety_phase || rng.range(0, delays.one_in.into()) != 0 {
            return None;
        }

        let delay = rng.magnitude(TICK, delays.max_ns.max(TICK) + 1);
        let event = delays.event;
        self.entry(FaultId::Event(event)).has_effect = true;
        Some(delay.min(self.plan.horizon_ns - self.now))
    }

    pub(super) fn stall_group(&mut self, event: usize, node: u32, group: u64, for_ns: u64) {
        self.events.group_stalls.push(GroupStall {
            event,
            node,
            group,
            until: self.plan.horizon_ns.min(self.now + for_ns),
        });
    }

    /// Returns the time for which `receiver` must withhold a message from `sender` in the group with this id.
    pub(super) fn group_stall(
        &mut self,
        group_id: u64,
        sender: IpAddr,
        receiver: u32,
    ) -> Option<Duration> {
        // An id is the log index at which the group was created, which a plan cannot know. It names the rank instead.
        self.events.group_ids.insert(group_id);
        let group = self.events.group_ids.range(..group_id).count() as u64;

        let involves = |node| node == receiver || self.addresses.get(&sender) == Some(&node);
        let stalls = self.events.group_stalls.iter();
        let stall = stalls
            .filter(|stall| stall.group == group && self.now < stall.until && involves(stall.node))
            .max_by_key(|stall| stall.until)?;

        let remaining = Duration::from_nanos(stall.until - self.now);
        self.entry(FaultId::Event(stall.event)).has_effect = true;
        Some(remaining)
    }
}
