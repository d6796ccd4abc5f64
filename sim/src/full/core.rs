//! The state behind a world's lock: time, the event queue, nodes, and the tasks to wake after unlocking.

use super::{
    command::Command,
    connection::{Ack, ConnectionKey, Connections, Control},
    decode::{DetectPeerProtocol, End},
    event_queue::{EventQueue, Key},
    fault_state::{Events, Outcomes},
    gate::Gate,
    ports::{self, DatagramPort, InFlightDatagram, ListenPort, NOWHERE},
    settings::Settings,
};
use crate::{
    clock::NodeClock,
    disk::SimDisk,
    draw::node_rng,
    link::{LinkCounts, Links},
    marks::Marks,
    plan::{Fault, Plan, Strike},
    trace::Trace,
};
use holdfast_host::{BoxFuture, Host, Moment, UnixTime};
use holdfast_record::Failure;
use rand_chacha::ChaCha8Rng;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex},
    task::{Context, Waker},
    time::Duration,
};

/// Simulated time advances in steps of a microsecond.
pub(super) const TICK: u64 = 1_000;

/// The number of task spawns after which the executor is made to release finished tasks.
const TASKS_BETWEEN_SWEEPS: u64 = 4096;

/// The state that makes a machine the target of faults aimed at the leader; see [`World::note_state`](super::World::note_state).
pub const LEADER: &str = "leader";

/// The entry point of a node's process, called once per incarnation.
pub(super) type Init = Arc<dyn Fn(Host) -> BoxFuture<'static, ()> + Send + Sync>;

/// The effect of a panic on its process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnPanic {
    /// The world records the failure `no-panic` and the process dies.
    #[default]
    NodeDies,
    /// Only the task ends, with `TaskEnd::Panicked`, as on a runtime that catches panics.
    TaskEnds,
}

/// A packet of a stream.
#[derive(Clone, Copy)]
pub(super) enum Packet {
    Segment {
        key: ConnectionKey,
        from: End,
        number: u64,
    },
    Ack {
        key: ConnectionKey,
        from: End,
        ack: Ack,
    },
    Control {
        key: ConnectionKey,
        from: End,
        control: Control,
    },
}

/// A scheduled event.
pub(super) enum Event {
    /// A timer on `node` expires.
    Wake {
        node: u32,
        waker: Waker,
    },
    Packet(Packet),
    Datagram(Box<InFlightDatagram>),
    Retransmit {
        key: ConnectionKey,
        end: End,
    },
    DelayedReceipt {
        key: ConnectionKey,
        end: End,
    },
    Keepalive {
        key: ConnectionKey,
        end: End,
    },
    Command(Command),
}

/// Work deferred until the lock is released: waking can schedule tasks, and dropping a waker can run any destructor.
#[derive(Default)]
pub(super) struct Effects {
    wake: Vec<Waker>,
    to_drop: Vec<Waker>,
}

impl Effects {
    pub(super) fn wake(&mut self, waker: Option<Waker>) {
        self.wake.extend(waker);
    }

    pub(super) fn defer_drop(&mut self, waker: Option<Waker>) {
        self.to_drop.extend(waker);
    }

    /// Stores the current task's waker in `slot`.
    pub(super) fn park(&mut self, slot: &mut Option<Waker>, cx: &Context<'_>) {
        match slot {
            Some(waker) if waker.will_wake(cx.waker()) => {}
            _ => {
                let old = slot.replace(cx.waker().clone());
                self.to_drop.extend(old);
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.wake.is_empty() && self.to_drop.is_empty()
    }

    pub(super) fn run(&mut self) {
        for waker in self.wake.drain(..) {
            waker.wake();
        }
        self.to_drop.clear();
    }
}

/// The state of a node's machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Machine {
    /// The process is running or paused.
    Running,
    /// The process has ended, but the kernel still responds.
    Dead,
    /// The machine has no power and does not respond.
    Off,
}

/// A slow-disk fault.
#[derive(Clone, Copy, Debug)]
pub(super) struct SlowDisk {
    /// The slowdown factor.
    pub(super) factor: u64,
    pub(super) until: u64,
}

impl SlowDisk {
    /// Returns the completion time of work that starts at `from` and takes `used_ns` at normal speed. Work left when
    /// the fault ends proceeds at normal speed.
    fn done_at(self, from: u64, used_ns: u64) -> u64 {
        let done_slowly = self.until.saturating_sub(from) / self.factor;
        if used_ns <= done_slowly {
            from + used_ns * self.factor
        } else {
            from.max(self.until) + used_ns - done_slowly
        }
    }
}

/// One machine and the process on it.
pub(super) struct Node {
    pub(super) name: String,
    pub(super) ip: IpAddr,
    /// The node's IPv6 address, in its own subnet.
    pub(super) ip6: IpAddr,
    pub(super) machine: Machine,
    pub(super) incarnation: u32,
    pub(super) gate: Arc<Gate>,
    pub(super) clock: NodeClock,
    pub(super) disk: Arc<Mutex<SimDisk>>,
    /// The time until which the device is busy with earlier jobs.
    pub(super) disk_busy_until: u64,
    /// The most recent slow-disk fault.
    pub(super) slow_disk: Option<SlowDisk>,
    /// The number of further disk operations after which power fails.
    pub(super) crash_after: Option<u64>,
    /// Whether power has failed during a disk job. The device has stopped, and the machine is about to turn off.
    pub(super) power_failing: bool,
    /// The time until which a fault keeps the process paused.
    pub(super) paused_until: u64,
    /// The process's role and term, as last reported by the scenario.
    pub(super) role: (&'static str, u64),
    /// The time at which the scenario first reported a term, which implies that the disk has data.
    pub(super) has_term_since: Option<u64>,
    /// The number of Raft groups that the node knows of.
    pub(super) groups: usize,
    /// The number of those groups of which the disk has data.
    pub(super) groups_with_data: usize,
    /// The number of times that the disk has been lost.
    pub(super) disk_losses: u32,
    pub(super) listeners: BTreeMap<u16, ListenPort>,
    pub(super) datagrams: BTreeMap<u16, DatagramPort>,
    pub(super) next_port: u16,
    /// The number of connections that the node has opened to each address.
    pub(super) connections: BTreeMap<SocketAddr, u64>,
    /// Whether the end of a fault leaves the process down; see [`World::keep_down`](super::World::keep_down).
    pub(super) stays_down: bool,
    /// Whether the node must keep its disk.
    pub(super) is_disk_protected: bool,
    /// Whether this client is performing a step.
    pub(super) is_in_step: bool,
    /// The data version that the process reports instead of its own.
    pub(super) data_version: Option<u32>,
    /// The number of generators requested for each purpose in this incarnation.
    pub(super) generators: BTreeMap<String, u64>,
    /// The number of unfinished tasks of the node's processes.
    pub(super) tasks: u64,
    /// The number of tasks that they have started, by name.
    pub(super) tasks_started: BTreeMap<&'static str, u64>,
    pub(super) on_panic: OnPanic,
    pub(super) process: madsim::runtime::NodeHandle,
    pub(super) init: Init,
}

/// The counters of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Stream segments delivered to a kernel that had their connection.
    pub segments: u64,
    /// Datagrams that reached a socket.
    pub datagrams: u64,
    /// Retransmitted segments.
    pub retransmissions: u64,
    /// Disk operations.
    pub disk_operations: u64,
    /// Datagrams dropped because a socket's queue was full.
    pub overflows: u64,
    /// Processes that exited on their own.
    pub exits: u64,
    /// Packet counters of the links.
    pub links: LinkCounts,
    /// Faults that took effect, by kind, whether from the plan or injected by the scenario.
    pub faults: BTreeMap<&'static str, u64>,
}

/// A value that a machine has promised.
pub(super) struct Promise {
    pub(super) value: String,
    pub(super) node: u32,
    pub(super) at: u64,
}

/// Decodes a datagram for the timeline.
pub(super) type Describe = Arc<dyn Fn(&[u8]) -> Option<String> + Send + Sync>;

pub(super) struct Core {
    pub(super) seed: u64,
    /// Simulated nanoseconds since the world began; a multiple of [`TICK`].
    pub(super) now: u64,
    pub(super) limit: u64,
    pub(super) event_queue: EventQueue<Event>,
    pub(super) nodes: Vec<Node>,
    pub(super) addresses: BTreeMap<IpAddr, u32>,
    pub(super) names: BTreeMap<String, Vec<IpAddr>>,
    pub(super) connections: Connections,
    pub(super) links: Links,
    pub(super) plan: Arc<Plan>,
    /// The plan's faults, followed by those that triggers have started.
    pub(super) faults: Vec<Fault>,
    /// The resolved targets of each fault while it is active.
    pub(super) strikes: Vec<Option<Strike>>,
    pub(super) events: Events,
    pub(super) outcomes: Outcomes,
    /// Whether any disk may be lost, because the nodes have no quorum to keep.
    pub(super) is_disk_loss_unlimited: bool,
    /// The nodes that have lost a disk, if their number is [limited](super::World::limit_disk_loss).
    pub(super) lost_disks: Option<BTreeSet<u32>>,
    /// Orders that are due but not yet executed, and the waker of the task that executes them.
    pub(super) commands: VecDeque<Command>,
    pub(super) injector: Option<Waker>,
    pub(super) restart_after: Option<Duration>,
    pub(super) clients: u32,
    pub(super) events_left: u64,
    pub(super) marks: Marks,
    /// The promised values by topic.
    pub(super) promises: BTreeMap<String, Promise>,
    /// Decodes datagrams for the timeline.
    pub(super) describe: Option<Describe>,
    pub(super) peer_protocol: Option<DetectPeerProtocol>,
    pub(super) trace: Trace,
    pub(super) counts: Counts,
    pub(super) failures: Vec<Failure>,
    pub(super) effects: Effects,
    spawned: u64,
    /// Whether the run has been stopped, regardless of the scenario's progress.
    pub(super) stopped: bool,
    /// Whether the first violation stops the run.
    pub(super) stops_at_failure: bool,
    pub(super) scenario: Option<Waker>,
}

/// A timer's entry in the event queue.
pub(super) struct Timer {
    key: Key,
    at: u64,
}

/// Time.
impl Core {
    /// Returns the first tick at least `duration` from now.
    pub(super) fn after(&self, duration: Duration) -> u64 {
        let nanos = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX / 2);
        next_tick(self.now.saturating_add(nanos))
    }

    /// Returns true if `at` has been reached; otherwise schedules a wake-up. The timer uses one queue entry however
    /// often it is polled.
    pub(super) fn poll_sleep(
        &mut self,
        node: u32,
        at: u64,
        timer: &mut Option<Timer>,
        cx: &Context<'_>,
    ) -> bool {
        let at = next_tick(at);
        if let Some(set) = timer.as_ref().filter(|set| at > self.now && set.at == at)
            && let Some(Event::Wake { waker, .. }) = self.event_queue.get_mut(set.key)
        {
            if !waker.will_wake(cx.waker()) {
                let old = std::mem::replace(waker, cx.waker().clone());
                self.effects.defer_drop(Some(old));
            }
            return false;
        }
        if let Some(set) = timer.take() {
            self.cancel_sleep(set);
        }
        if at <= self.now {
            return true;
        }
        let waker = cx.waker().clone();
        let key = self.event_queue.insert(at, Event::Wake { node, waker });
        *timer = Some(Timer { key, at });
        false
    }

    pub(super) fn cancel_sleep(&mut self, timer: Timer) {
        if let Some(Event::Wake { waker, .. }) = self.event_queue.cancel(timer.key) {
            self.effects.defer_drop(Some(waker));
        }
    }

    /// Changes a node's clock, and wakes all its sleeping tasks to recheck their deadlines.
    pub(super) fn change_clock<T>(
        &mut self,
        node: u32,
        change: impl FnOnce(&mut NodeClock, u64) -> T,
    ) -> T {
        let result = change(&mut self.nodes[node as usize].clock, self.now);
        for event in self.event_queue.entries() {
            if let Event::Wake { node: at, waker } = event
                && *at == node
            {
                self.effects.wake(Some(waker.clone()));
            }
        }
        result
    }

    /// Queues `used_ns` of work on the device of `node`. Returns the time at which all queued work completes.
    pub(super) fn occupy_device(&mut self, node: u32, used_ns: u64) -> u64 {
        let node = &mut self.nodes[node as usize];
        let from = node.disk_busy_until.max(self.now);
        node.disk_busy_until = match node.slow_disk {
            Some(slow) => slow.done_at(from, used_ns),
            None => from.saturating_add(used_ns),
        };
        node.disk_busy_until
    }
}

/// Rounds `at` up to a tick.
pub(super) fn next_tick(at: u64) -> u64 {
    at.div_ceil(TICK).saturating_mul(TICK)
}

/// Nodes.
impl Core {
    pub(super) fn process_runs(&self, node: u32) -> bool {
        node != NOWHERE && self.nodes[node as usize].machine == Machine::Running
    }

    pub(super) fn kernel_runs(&self, node: u32) -> bool {
        node != NOWHERE && self.nodes[node as usize].machine != Machine::Off
    }

    /// Ends the process on `node`. The caller closes its gate.
    pub(super) fn end_process(&mut self, node: u32, machine: Machine) {
        self.trace_machine(node, machine);
        match machine {
            Machine::Off => self.power_lost(node),
            Machine::Dead | Machine::Running => self.process_died(node),
        }
        self.close_ports(node);
        let node = &mut self.nodes[node as usize];
        node.machine = machine;
        node.crash_after = None;
        node.power_failing = false;
        node.paused_until = 0;
        node.role = ("", 0);
        node.generators.clear();
    }

    /// Counts one disk operation. Returns false if power fails at this operation.
    pub(super) fn disk_operation(&mut self, node: u32) -> bool {
        self.counts.disk_operations += 1;
        match &mut self.nodes[node as usize].crash_after {
            None => true,
            Some(0) => false,
            Some(left) => {
                *left -= 1;
                true
            }
        }
    }

    /// Counts a spawned task. Periodically returns true, when the executor should release finished tasks.
    pub(super) fn count_task(&mut self, node: u32, name: &'static str) -> bool {
        let node = &mut self.nodes[node as usize];
        node.tasks += 1;
        *node.tasks_started.entry(name).or_default() += 1;
        self.spawned += 1;
        self.spawned.is_multiple_of(TASKS_BETWEEN_SWEEPS)
    }

    pub(super) fn task_ended(&mut self, node: u32) {
        self.nodes[node as usize].tasks -= 1;
    }

    pub(super) fn resolve(&self, name: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let literal = match name {
            "localhost" => Some(IpAddr::V4(Ipv4Addr::LOCALHOST)),
            _ => name.trim_matches(['[', ']']).parse().ok(),
        };
        let addresses = match literal {
            Some(ip) => vec![ip],
            None => self
                .names
                .get(name)
                .cloned()
                .ok_or(io::ErrorKind::NotFound)?,
        };
        Ok(addresses
            .into_iter()
            .map(|ip| SocketAddr::new(ip, port))
            .collect())
    }
}

/// Node lifecycle.
impl Core {
    pub(super) fn new(settings: Settings) -> Self {
        let plan = Arc::new(settings.plan);
        let mut core = Core {
            seed: plan.chance(),
            now: 0,
            limit: u64::try_from(settings.limit.as_nanos()).unwrap_or(u64::MAX),
            event_queue: EventQueue::new(),
            nodes: Vec::new(),
            addresses: BTreeMap::new(),
            names: BTreeMap::new(),
            connections: Connections::new(),
            links: Links::new(plan.chance(), plan.nodes, settings.clients, &plan.network),
            faults: plan.faults.clone(),
            events: Events::default(),
            outcomes: Outcomes::default(),
            is_disk_loss_unlimited: false,
            lost_disks: None,
            strikes: vec![None; plan.faults.len()],
            commands: VecDeque::new(),
            injector: None,
            restart_after: settings.restart_after,
            clients: settings.clients,
            peer_protocol: settings.peer_protocol,
            events_left: settings.max_events,
            marks: if settings.any_marks {
                Marks::new(settings.marks).and_any()
            } else {
                Marks::new(settings.marks)
            },
            promises: BTreeMap::new(),
            describe: None,
            trace: if settings.timeline {
                Trace::with_timeline(plan.seed, Vec::new())
            } else {
                Trace::new(plan.seed)
            },
            plan,
            counts: Counts::default(),
            failures: Vec::new(),
            effects: Effects::default(),
            spawned: 0,
            stopped: false,
            stops_at_failure: false,
            scenario: None,
        };
        core.schedule_faults();
        core
    }

    pub(super) fn add_node(
        &mut self,
        name: &str,
        init: Init,
        process: madsim::runtime::NodeHandle,
    ) -> u32 {
        let number = self.nodes.len() as u32;
        let ip = ports::ip(number);
        let ip6 = ports::ip6(number);
        self.addresses.insert(ip, number);
        self.addresses.insert(ip6, number);
        let before = self.names.insert(name.to_owned(), vec![ip]);
        assert!(before.is_none(), "duplicate machine name `{name}`");
        let profile = self.plan.clocks.get(number as usize).copied();
        let mut clock = NodeClock::new(&profile.unwrap_or_default());
        clock.restart(self.now);
        let disk = SimDisk::new(self.seed, number, &self.plan.disk);
        self.nodes.push(Node {
            name: name.to_owned(),
            ip,
            ip6,
            machine: Machine::Running,
            incarnation: 1,
            gate: Arc::new(Gate::new(number, 1)),
            clock,
            disk: Arc::new(Mutex::new(disk)),
            disk_busy_until: 0,
            slow_disk: None,
            crash_after: None,
            power_failing: false,
            has_term_since: None,
            groups: 0,
            groups_with_data: 0,
            disk_losses: 0,
            paused_until: 0,
            role: ("", 0),
            listeners: BTreeMap::new(),
            datagrams: BTreeMap::new(),
            next_port: Core::FIRST_EPHEMERAL,
            connections: BTreeMap::new(),
            stays_down: false,
            is_disk_protected: false,
            is_in_step: false,
            data_version: None,
            generators: BTreeMap::new(),
            tasks: 0,
            tasks_started: BTreeMap::new(),
            on_panic: OnPanic::default(),
            process,
            init,
        });
        if number >= self.plan.nodes {
            self.client_created(number);
        }
        number
    }

    /// Returns the leader as reported by the scenario. If there are several, returns the one with the highest term,
    /// since a deposed leader has an older one.
    pub(super) fn leader(&self) -> Option<u32> {
        let leaders = self
            .nodes
            .iter()
            .zip(0..)
            .filter(|(node, _)| node.machine == Machine::Running && node.role.0 == LEADER);
        leaders
            .max_by_key(|(node, _)| node.role.1)
            .map(|(_, number)| number)
    }

    pub(super) fn begin_incarnation(&mut self, node: u32, process: madsim::runtime::NodeHandle) {
        self.node_restarts(node);
        let now = self.now;
        let number = node;
        let node = &mut self.nodes[node as usize];
        node.incarnation += 1;
        node.machine = Machine::Running;
        node.stays_down = false;
        node.gate = Arc::new(Gate::new(number, node.incarnation));
        node.clock.restart(now);
        node.process = process;
        node.disk_busy_until = now;
        self.trace_machine(number, Machine::Running);
        self.events.last_restart = Some((number, now));
        self.reach_builtin_point(number, "restarted");
    }

    pub(super) fn node_now(&self, node: u32) -> Moment {
        self.nodes[node as usize].clock.monotonic(self.now)
    }

    pub(super) fn node_unix_time(&self, node: u32) -> UnixTime {
        self.nodes[node as usize].clock.wall(self.now)
    }

    /// Returns the time at which the clock of `node` will read `deadline`, assuming that it is not changed.
    pub(super) fn instant_of(&self, node: u32, deadline: Moment) -> u64 {
        self.nodes[node as usize].clock.true_time_at(deadline)
    }

    /// Returns the next generator for `purpose` of the process on `node`.
    pub(super) fn generator(&mut self, node: u32, incarnation: u32, purpose: &str) -> ChaCha8Rng {
        let state = &mut self.nodes[node as usize];
        let n = match state.generators.get_mut(purpose) {
            Some(n) => {
                *n += 1;
                *n
            }
            None => {
                state.generators.insert(purpose.to_owned(), 0);
                0
            }
        };
        node_rng(self.seed, node, incarnation, purpose, n)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_disk_returns_to_normal_speed_when_the_fault_ends() {
        let slow = SlowDisk {
            factor: 10,
            until: 1_000,
        };
        assert_eq!(slow.done_at(0, 30), 300);
        assert_eq!(slow.done_at(0, 100), 1_000);
        assert_eq!(slow.done_at(900, 30), 1_020, "10 of it slowly");
        assert_eq!(slow.done_at(2_000, 30), 2_030);
    }
}
