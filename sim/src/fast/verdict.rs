//! The liveness phase: what the healthy core owes its clients when the faults have ended.

use super::{
    client::ClientState,
    cluster::{Cluster, Event},
    workload::{Operation, Workload},
};
use crate::{
    check::Violation,
    draw::{self, Domain, Draws},
};
use holdfast_replica::{Consistency, GroupCommand};

/// How many election timeouts after the last fault a call must find a leader.
const ELECTIONS: u64 = 5;
/// How many calls are drawn at most to get one of the kind that a client still owes.
const CLOSING_DRAWS: u32 = 100;

/// The entity of [`Domain::Scenario`] that orders leadership to be handed over; clients are numbered from zero.
const ADMINISTRATOR: u64 = 1 << 40;
/// The one that wants other members.
const OPERATOR: u64 = 1 << 41;
/// The mean time between two such wishes, nanoseconds.
const REGROUP_EVERY_NS: u64 = 4_000_000_000;

impl<W: Workload> Cluster<W> {
    /// Whether this node is one of those that must be well in the end.
    pub(super) fn is_in_core(&self, node: u32) -> bool {
        self.setup.plan.outcasts.iter().all(|o| o.node != node)
    }

    /// Whether it belongs to the group, by what is committed.
    fn is_member(&self, node: u32) -> bool {
        let members = self.reference.group().members();
        members.contains(&(u64::from(node) + 1))
    }

    /// The faults have ended.
    pub(super) fn healed(&mut self) {
        self.workload.healed();
    }

    /// When the system must have found its way back: calls from then on are owed an answer.
    fn well_at(&self) -> u64 {
        let plan = &self.setup.plan;
        let settling = ELECTIONS * self.setup.settings.raft.election_timeout;
        plan.horizon_ns + settling.min(plan.liveness_ns / 3)
    }

    /// A call was answered: perhaps one of those that each client needs.
    pub(super) fn note_served(&mut self, client: u32, operation: &Operation<W::Call, W::Answer>) {
        if operation.called < self.well_at() {
            return;
        }
        let state = &mut self.clients[client as usize];
        match self.workload.is_command(&operation.call) {
            true => state.has_written = true,
            false => {
                let consistency = self.workload.consistency(&operation.call);
                state.has_read |= consistency == Consistency::Linearizable;
            }
        }
    }

    /// The next call of a client that is about to stop: the write and the read that it still owes, then what its workload has to
    /// know. It asks the healthy nodes in turn, since an outcast may be silent or know nothing new.
    pub(super) fn closing_call(&mut self, client: u32) -> Option<W::Call> {
        let (nodes, last) = (self.setup.plan.nodes, self.clients[client as usize].node);
        let mut turns = (1..=nodes).map(|step| (last + step) % nodes);
        let next = turns.find(|node| self.is_in_core(*node));
        let state = &mut self.clients[client as usize];
        state.node = next.expect("outcasts are a minority");
        if state.has_written && state.has_read {
            return self.workload.closing(client);
        }
        let mut call = self.workload.call(client);
        for _ in 0..CLOSING_DRAWS {
            let is_owed = match self.workload.is_command(&call) {
                true => !state.has_written,
                false => {
                    !state.has_read && self.workload.consistency(&call) == Consistency::Linearizable
                }
            };
            if is_owed {
                break;
            }
            call = self.workload.call(client);
        }
        Some(call)
    }

    /// After the faults have stopped: in the core one leader and equal states, and every client got its answers.
    pub(super) fn check_liveness(&mut self) {
        let core: Vec<u32> = (0..self.nodes.len() as u32)
            .filter(|node| self.is_in_core(*node) && self.is_member(*node))
            .collect();
        let mut leaders = 0;
        for &node in &core {
            leaders += u32::from(self.nodes[node as usize].is_leader());
        }
        if leaders != 1 {
            let voters = &self.reference.group().voters;
            let message =
                format!("{leaders} leaders long after the last fault, with the voters {voters:?}");
            return self.violate(Violation::new("liveness", message));
        }
        for client in &self.clients {
            if !matches!(client.state, ClientState::Finished) {
                let message = format!(
                    "client {} still waits for an answer long after the last fault: {}",
                    client.id + 1,
                    client.describe()
                );
                return self.violate(Violation::new("liveness", message));
            }
        }
        let (group, wanted) = (self.reference.group(), self.reference.members());
        if wanted.has_work(group) {
            let message = format!("the group is still {group:?}, and should be {wanted:?}");
            return self.violate(Violation::new("liveness", message));
        }
        let before = u64::from(self.setup.plan.nodes - self.setup.plan.spares);
        if group.voters.iter().any(|id| *id > before) {
            self.mark("new-member-votes");
        }
        let expected = (self.reference.applied(), self.reference.digest());
        for &node in &core {
            let Some(running) = &self.nodes[node as usize].running else {
                let message = "a node is down long after the last fault";
                return self.violate(Violation::new("liveness", message).at(node));
            };
            let state = running.replica.state();
            let found = (state.applied(), state.digest());
            if found.0 != expected.0 {
                let message = format!("applied {} of {} entries", found.0, expected.0);
                return self.violate(Violation::new("convergence", message).at(node));
            }
            if found.1 != expected.1 {
                let message = format!(
                    "after entry {} its state has digest {:016x}, the log leads to {:016x}",
                    found.0, found.1, expected.1
                );
                return self.violate(Violation::new("equal-state", message).at(node));
            }
        }
        if !self.setup.plan.outcasts.is_empty() {
            self.mark("recovered-without-outcasts");
        }
    }

    /// The `n`-th wish for another group comes after a drawn while, where there are nodes to spare.
    pub(super) fn schedule_regrouping(&mut self, n: u64) {
        if self.setup.plan.spares == 0 {
            return;
        }
        let bits = draw::draw(self.setup.plan.seed, Domain::Scenario, OPERATOR, n);
        let at = self.now + 1 + draw::exponential(bits, REGROUP_EVERY_NS);
        if at < self.setup.plan.horizon_ns {
            self.heap.push(at, Event::Regroup { n });
        }
    }

    /// Somebody asks a node that the group have other members.
    pub(super) fn regroup(&mut self, n: u64) {
        self.schedule_regrouping(n + 1);
        let (seed, now) = (self.setup.plan.seed, self.now);
        let mut draws = Draws::new(seed, Domain::Scenario, OPERATOR + 1 + n);
        let all = 1..=u64::from(self.setup.plan.nodes);
        let group = self.reference.group().clone();
        let (members, others): (Vec<_>, Vec<_>) = all.partition(|id| group.is_voter(*id));
        let old = *draws.pick(&members);
        let new = others.get(draws.range(0, 64) as usize % others.len().max(1));
        let address = |node: u64| format!("node-{node}:1");
        let command = match (draws.range(0, 4), new) {
            (0, Some(&node)) => GroupCommand::Add {
                node,
                address: address(node),
            },
            (1, _) if members.len() > 2 => GroupCommand::Remove { node: old },
            (_, Some(&new)) => GroupCommand::Replace {
                old,
                new,
                address: address(new),
            },
            _ => return,
        };
        let asked = self.leader().unwrap_or(old as u32 - 1);
        if self.is_old(asked) {
            // Version 1 has no such request.
            return;
        }
        let machine = &mut self.nodes[asked as usize];
        let (mono, wall) = (machine.clock.monotonic(now), machine.clock.wall(now));
        let Some(running) = &mut machine.running else {
            return;
        };
        if now < machine.paused_until {
            return;
        }
        // Whether it comes to that is seen in the log.
        let (mono, wall) = (mono.as_nanos(), wall.as_nanos());
        let _ = running.replica.change_group(mono, wall, &command);
        self.trace.record(now, asked, 16, n, old);
        self.drain(asked);
    }

    /// The `n`-th order to hand leadership over comes after a drawn while.
    pub(super) fn schedule_transfer(&mut self, n: u64) {
        let Some(every) = self.setup.transfers_every else {
            return;
        };
        let bits = draw::draw(self.setup.plan.seed, Domain::Scenario, ADMINISTRATOR, n);
        let at = self.now + 1 + draw::exponential(bits, every);
        if at < self.setup.plan.horizon_ns {
            self.heap.push(at, Event::Transfer { n });
        }
    }

    /// Somebody asks a node, mostly the leader, that a drawn node lead from now on.
    pub(super) fn transfer(&mut self, n: u64) {
        self.schedule_transfer(n + 1);
        let seed = self.setup.plan.seed;
        let mut draws = Draws::new(seed, Domain::Scenario, ADMINISTRATOR + 1 + n);
        let nodes = u64::from(self.setup.plan.nodes);
        let (any, to) = (draws.range(0, nodes) as u32, draws.range(0, nodes) + 1);
        let asked = match draws.chance(0.7) {
            true => self.leader().unwrap_or(any),
            false => any,
        };
        let now = self.now;
        let machine = &mut self.nodes[asked as usize];
        let mono = machine.clock.monotonic(now).as_nanos();
        let Some(running) = &mut machine.running else {
            return;
        };
        if now < machine.paused_until {
            return;
        }
        running.replica.transfer_leader(mono, to);
        self.trace.record(now, asked, 15, n, to);
        self.drain(asked);
    }
}
