//! Partitions that have any number of groups, or that include clients.

use super::{command::Command, core::Core, fault_state::FaultId, world::World};
use crate::{
    draw::{Domain, draw},
    link::Disturbance,
    plan::{Action, Fault, Partition, Strike},
};
use holdfast_record::TimelineEvent;

/// The id in the links of the partition with event index 0. Planned and triggered faults have lower ids.
const FIRST_EVENT_ID: u32 = 3 << 30;

impl World {
    /// Adds a machine or client to a region, which an [`Action::Partition`] can name.
    pub fn add_to_region(&self, region: &str, machine: u32) {
        self.with(|core| {
            let machines = core.events.regions.entry(region.to_owned()).or_default();
            machines.push(machine);
        });
    }
}

impl Core {
    /// Starts the partition of the event with this index.
    pub(super) fn partition_begins(&mut self, index: usize, partition: &Partition) {
        let id = FaultId::Event(index);
        let at_ns = self.plan.events[index].at_ns;
        let groups = partition.resolve(&self.plan, at_ns, self.leader(), &self.events.regions);
        self.note_missing_leader(id, partition.targets());
        let nodes = self.plan.nodes;
        let is_shared = |node: &u32| groups.iter().filter(|group| group.contains(node)).count() > 1;
        let shared = Vec::from_iter((0..nodes).filter(is_shared));
        if shared.len() > usize::from(partition.bridge.is_some()) {
            self.note_limitation(id, format!("several groups have {}", self.names(&shared)));
        }

        let horizon = self.plan.horizon_ns;
        let until = partition
            .for_ns
            .map_or(horizon, |ns| horizon.min(at_ns + ns));
        let link_fault = FIRST_EVENT_ID + index as u32;
        self.links.split(link_fault, &groups);
        self.schedule_command(until, Command::HealLinks(link_fault));

        let detail = Vec::from_iter(groups.iter().map(|group| self.names(group))).join(" | ");
        self.count_fault("partition");
        self.draw_fault("partition", groups.concat(), Some(until), &detail);
        let entry = self.entry(id);
        entry.link_fault = Some(link_fault);
        entry.detail = detail;
    }

    fn names(&self, machines: &[u32]) -> String {
        Vec::from_iter(machines.iter().map(|machine| self.name(*machine))).join(", ")
    }

    pub(super) fn draw_fault(
        &mut self,
        kind: &str,
        lanes: Vec<u32>,
        until: Option<u64>,
        detail: &str,
    ) {
        let at = self.now;
        self.trace.timeline(|timeline| {
            timeline.push(TimelineEvent::Fault {
                at,
                until,
                lanes,
                fault: kind.to_owned(),
                detail: detail.to_owned(),
            });
        });
    }

    /// Returns the index of the [`Action::PartitionClients`] that applies to a fault, if any.
    fn client_option(&self, fault: &Fault) -> Option<usize> {
        let mut events = self.plan.events.iter();
        events.position(|event| {
            event.action == Action::PartitionClients && event.at_ns <= fault.at_ns
        })
    }

    /// Returns the two sides of a partition or bridge with their clients, if the plan places clients. A client that is
    /// in neither reaches both.
    pub(super) fn sides(&self, fault: &Fault, strike: &Strike) -> Option<[Vec<u32>; 2]> {
        let (side, bridge) = match strike {
            Strike::Network(Disturbance::Partition { side }) => (side, None),
            Strike::Network(Disturbance::Bridge { side, bridge }) => (side, Some(*bridge)),
            _ => return None,
        };
        self.client_option(fault)?;

        let mut sides = [Vec::new(), Vec::new()];
        for node in (0..self.plan.nodes).filter(|node| Some(*node) != bridge) {
            sides[usize::from(!side.contains(&node))].push(node);
        }
        // The entities of the faults' own targets are below 2^32.
        let entity = 1 << 32 | u64::from(fault.id);
        for client in 0..self.clients {
            let choice = draw(self.plan.seed, Domain::Target, entity, client.into()) % 3;
            if let Some(side) = sides.get_mut(choice as usize) {
                side.push(self.plan.nodes + client);
            }
        }
        Some(sides)
    }

    /// Describes the clients from number `first` on that a fault cuts off from machines. Omits those not yet created.
    pub(super) fn cut_clients(
        &mut self,
        fault: &Fault,
        strike: &Strike,
        first: u32,
    ) -> Vec<String> {
        let Some(sides) = self.sides(fault, strike) else {
            return Vec::new();
        };
        let select = |side: &[u32], range: std::ops::Range<u32>| {
            Vec::from_iter(
                side.iter()
                    .copied()
                    .filter(|machine| range.contains(machine)),
            )
        };
        let mut descriptions = Vec::new();
        for (own, other) in [(0, 1), (1, 0)] {
            let clients = select(&sides[own], first..self.nodes.len() as u32);
            let machines = select(&sides[other], 0..self.plan.nodes);
            if !clients.is_empty() && !machines.is_empty() {
                let [clients, machines] = [clients, machines].map(|list| self.names(&list));
                descriptions.push(format!("{clients} cannot reach {machines}"));
            }
        }
        if let Some(index) = self
            .client_option(fault)
            .filter(|_| !descriptions.is_empty())
        {
            self.entry(FaultId::Event(index)).has_effect = true;
        }
        descriptions
    }

    /// Shows on the timeline which active partitions cut off a client that has just been created.
    pub(super) fn client_created(&mut self, client: u32) {
        for index in 0..self.faults.len() {
            let Some(strike) = self.strikes[index].clone() else {
                continue;
            };
            let fault = self.faults[index].clone();
            for detail in self.cut_clients(&fault, &strike, client) {
                let until = Some(fault.ends(self.plan.horizon_ns));
                self.draw_fault(fault.kind.name(), vec![client], until, &detail);
            }
        }
    }
}
