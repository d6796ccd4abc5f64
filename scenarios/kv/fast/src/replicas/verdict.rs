//! The liveness phase: checks that the healthy nodes serve clients after the faults have ended.

use super::{
    client::ClientState,
    cluster::{Cluster, Event},
    workload::{Operation, Workload},
};
use holdfast_replica::{Consistency, GroupCommand};
use holdfast_sim::{
    check::Violation,
    draw::{self, Domain, SeededRng},
};

/// The number of election timeouts after the last fault by which a call must find a leader.
const ELECTIONS: u64 = 5;
/// The number of election timeouts within which healthy nodes must elect a leader. It allows for several split votes.
const FAILOVER_TIMEOUTS: u64 = 12;
/// The additional time for processes to restart and for queued messages to arrive, in nanoseconds.
const FAILOVER_SLACK_NS: u64 = 2_000_000_000;
/// Maximum number of draws to obtain a call of the kind that a client still has to make.
const MAX_CLOSING_ATTEMPTS: u32 = 100;

/// The entity of [`Domain::Scenario`] that requests leadership transfers. Client entities are numbered from zero.
const ADMINISTRATOR: u64 = 1 << 40;
/// The entity that requests membership changes.
const OPERATOR: u64 = 1 << 41;
/// The mean interval between membership change requests, in nanoseconds.
const REGROUP_EVERY_NS: u64 = 4_000_000_000;

impl<W: Workload> Cluster<W> {
    /// Returns whether this node must be healthy at the end of the run.
    pub(super) fn is_in_core(&self, node: u32) -> bool {
        self.setup.plan.outcasts.iter().all(|o| o.node != node)
    }

    /// Returns whether the node is a member according to the committed configuration.
    fn is_member(&self, node: u32) -> bool {
        let members = self.reference.group().members();
        members.contains(&(u64::from(node) + 1))
    }

    /// Notifies the workload that the faults have ended.
    pub(super) fn healed(&mut self) {
        self.workload.healed();
    }

    /// Returns the time by which the system must have recovered. Later calls must get a response.
    fn recovery_deadline(&self) -> u64 {
        let plan = &self.setup.plan;
        let settling = ELECTIONS * self.setup.settings.raft.election_timeout;
        plan.horizon_ns + settling.min(plan.liveness_ns / 3)
    }

    fn max_failover(&self) -> u64 {
        FAILOVER_TIMEOUTS * self.setup.settings.raft.election_timeout + FAILOVER_SLACK_NS
    }

    /// Checks the time without a leader after the faults. A quiesced group misses its leader only at the next request.
    pub(super) fn check_failover(&self) -> Result<(), Violation> {
        let since = self.leaderless_since.unwrap_or(self.now);
        let elapsed = self
            .now
            .saturating_sub(since.max(self.setup.plan.horizon_ns));
        if elapsed <= self.max_failover() || self.setup.rest_after.is_some() {
            return Ok(());
        }
        let message = format!("no leader for {elapsed} ns, although the faults have ended");
        Err(Violation::new("liveness", message))
    }

    /// Checks that the election of `node` does not disrupt a cluster that has long been healthy. Only pre-vote and the
    /// quorum check together promise that, and a membership change may transfer leadership at any time.
    pub(super) fn check_stable_leader(&self, node: u32) -> Result<(), Violation> {
        let plan = &self.setup.plan;
        let raft = &self.setup.settings.raft;
        let is_healthy = plan.outcasts.is_empty() && plan.joining_nodes == 0;
        // A quiesced group may elect its first leader only when the clients make their final calls.
        let began = self
            .setup
            .rest_after
            .map_or(plan.horizon_ns, |_| self.quiesces_at());
        let settled_at = (began + self.max_failover()).max(self.quiesces_at());
        if !(raft.pre_vote && raft.check_quorum && is_healthy) || self.now < settled_at {
            return Ok(());
        }
        let message = format!("node {} is elected long after the last fault", node + 1);
        Err(Violation::new("stable-leader", message).at(node))
    }

    /// Records whether a completed call is the write or the read that each client must complete after recovery.
    pub(super) fn note_served(&mut self, client: u32, operation: &Operation<W::Call, W::Response>) {
        if operation.called < self.recovery_deadline() {
            return;
        }
        let state = &mut self.clients[client as usize];
        if self.workload.is_command(&operation.call) {
            state.has_written = true;
        } else {
            let consistency = self.workload.consistency(&operation.call);
            state.has_read |= consistency == Consistency::Linearizable;
        }
    }

    /// Returns the next call of a client that is about to stop: first its outstanding write and read, then the
    /// workload's final calls. It contacts the healthy nodes in turn, since an outcast may be unresponsive or stale.
    pub(super) fn closing_call(&mut self, client: u32) -> Option<W::Call> {
        let nodes = self.setup.plan.nodes;
        let last = self.clients[client as usize].node;
        let mut turns = (1..=nodes).map(|step| (last + step) % nodes);
        let next = turns.find(|node| self.is_in_core(*node));
        let state = &mut self.clients[client as usize];
        state.node = next.expect("outcasts are a minority");
        if state.has_written && state.has_read {
            return self.workload.closing(client);
        }
        let mut call = self.workload.call(client);
        for _ in 0..MAX_CLOSING_ATTEMPTS {
            let is_owed = if self.workload.is_command(&call) {
                !state.has_written
            } else {
                !state.has_read && self.workload.consistency(&call) == Consistency::Linearizable
            };
            if is_owed {
                break;
            }
            call = self.workload.call(client);
        }
        Some(call)
    }

    /// Checks that after the faults have ended, the healthy nodes have one leader and equal states, and every client
    /// got its responses.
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
                format!("{leaders} leaders long after the last fault; the voters are {voters:?}");
            return self.violate(Violation::new("liveness", message));
        }
        for client in &self.clients {
            if !matches!(client.state, ClientState::Finished) {
                let message = format!(
                    "client {} is still waiting for a response long after the last fault: {}",
                    client.id + 1,
                    client.describe()
                );
                return self.violate(Violation::new("liveness", message));
            }
        }
        let group = self.reference.group();
        let desired = self.reference.members();
        if desired.has_work(group) {
            let message = format!("the membership is still {group:?}, expected {desired:?}");
            return self.violate(Violation::new("liveness", message));
        }
        let before = u64::from(self.setup.plan.nodes - self.setup.plan.joining_nodes);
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
                    "after entry {} the state digest is {:016x}, but the log gives {:016x}",
                    found.0, found.1, expected.1
                );
                return self.violate(Violation::new("equal-state", message).at(node));
            }
        }
        if !self.setup.plan.outcasts.is_empty() {
            self.mark("recovered-without-outcasts");
        }
        let files = core.iter().try_for_each(|node| self.check_files(*node));
        self.check(files.and_then(|()| self.check_quiescence()));
    }

    /// Schedules the `n`-th membership change request after a random delay, if the plan has spare nodes.
    pub(super) fn schedule_regrouping(&mut self, n: u64) {
        if self.setup.plan.joining_nodes == 0 {
            return;
        }
        let bits = draw::draw(self.setup.plan.seed, Domain::Scenario, OPERATOR, n);
        let at = self.now + 1 + draw::exponential(bits, REGROUP_EVERY_NS);
        if at < self.setup.plan.horizon_ns {
            self.heap.push(at, Event::Regroup { n });
        }
    }

    /// Sends a random membership change request to a node.
    pub(super) fn regroup(&mut self, n: u64) {
        self.schedule_regrouping(n + 1);
        let seed = self.setup.plan.seed;
        let now = self.now;
        let mut rng = SeededRng::new(seed, Domain::Scenario, OPERATOR + 1 + n);
        let all = 1..=u64::from(self.setup.plan.nodes);
        let group = self.reference.group().clone();
        let (members, others): (Vec<_>, Vec<_>) = all.partition(|id| group.is_voter(*id));
        let old = *rng.pick(&members);
        let new = others.get(rng.range(0, 64) as usize % others.len().max(1));
        let address = |node: u64| format!("node-{node}:1");
        let command = match (rng.range(0, 4), new) {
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
        let recipient = self.leader().unwrap_or(old as u32 - 1);
        let machine = &mut self.nodes[recipient as usize];
        let mono = machine.clock.monotonic(now);
        let wall = machine.clock.wall(now);
        let Some(running) = &mut machine.running else {
            return;
        };
        if now < machine.paused_until {
            return;
        }
        // The log shows whether the change takes effect.
        let mono = mono.as_nanos();
        let wall = wall.as_nanos();
        let _ = running.replica.change_group(mono, wall, &command);
        self.trace.record(now, recipient, 16, n, old);
        self.drain(recipient);
    }

    /// Schedules the `n`-th leadership transfer request after a random delay.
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

    /// Asks a node, usually the leader, to transfer leadership to a random node.
    pub(super) fn transfer(&mut self, n: u64) {
        self.schedule_transfer(n + 1);
        let seed = self.setup.plan.seed;
        let mut rng = SeededRng::new(seed, Domain::Scenario, ADMINISTRATOR + 1 + n);
        let nodes = u64::from(self.setup.plan.nodes);
        let any = rng.range(0, nodes) as u32;
        let to = rng.range(0, nodes) + 1;
        let recipient = if rng.chance(0.7) {
            self.leader().unwrap_or(any)
        } else {
            any
        };
        self.request_transfer(recipient, to, n);
    }

    /// Passes a transfer request to a node, if it is running. `n` identifies the request in the trace.
    pub(super) fn request_transfer(&mut self, recipient: u32, to: u64, n: u64) {
        let now = self.now;
        let machine = &mut self.nodes[recipient as usize];
        let mono = machine.clock.monotonic(now).as_nanos();
        let Some(running) = &mut machine.running else {
            return;
        };
        if now < machine.paused_until {
            return;
        }
        running.replica.transfer_leader(mono, to);
        self.trace.record(now, recipient, 15, n, to);
        self.drain(recipient);
    }
}
