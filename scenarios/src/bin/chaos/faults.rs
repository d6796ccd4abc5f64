//! Generates faults from a seed and applies them to the machines. Processes run in real time, so runs with the same
//! seed differ.

use crate::machines::Machines;
use holdfast_host::Moment;
use holdfast_sim::draw::{Domain, SeededRng};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// The interval between steps.
pub const STEP: Duration = Duration::from_millis(200);
/// The maximum number of concurrent faults.
const AT_A_TIME: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Kill(u64),
    Freeze(u64),
    FullDisk(u64),
    /// Drops packets from the first node to the second.
    OneWay(u64, u64),
    /// Isolates a node from the other nodes, but not from clients.
    CutOff(u64),
    /// All nodes are killed at once.
    KillAll,
}

impl Fault {
    fn name(self) -> &'static str {
        match self {
            Fault::Kill(_) => "killed",
            Fault::Freeze(_) => "frozen",
            Fault::FullDisk(_) => "full disk",
            Fault::OneWay(..) => "one-way cut",
            Fault::CutOff(_) => "cut off",
            Fault::KillAll => "all killed",
        }
    }

    fn describe(self) -> String {
        match self {
            Fault::Kill(node) => format!("node {node} is killed"),
            Fault::Freeze(node) => format!("node {node} is frozen"),
            Fault::FullDisk(node) => format!("the disk of node {node} is full"),
            Fault::OneWay(from, to) => format!("packets from node {from} to node {to} are dropped"),
            Fault::CutOff(node) => format!("node {node} is isolated from the other nodes"),
            Fault::KillAll => "all nodes are killed".to_owned(),
        }
    }

    /// Returns the links that the fault cuts, as (sender, receiver) pairs.
    fn cuts(self, count: u64) -> Vec<(u64, u64)> {
        match self {
            Fault::OneWay(from, to) => vec![(from, to)],
            Fault::CutOff(node) => {
                let others = (1..=count).filter(|other| *other != node);
                others
                    .flat_map(|other| [(node, other), (other, node)])
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    fn concerns(self, node: u64) -> bool {
        match self {
            Fault::Kill(target)
            | Fault::Freeze(target)
            | Fault::FullDisk(target)
            | Fault::CutOff(target) => target == node,
            Fault::OneWay(from, to) => from == node || to == node,
            Fault::KillAll => true,
        }
    }
}

pub struct Faults {
    pub machines: Machines,
    rng: SeededRng,
    began: Moment,
    active: Vec<(Moment, Fault)>,
    cut: BTreeSet<(u64, u64)>,
    next: Moment,
    counts: BTreeMap<&'static str, u64>,
}

impl Faults {
    pub fn new(machines: Machines, seed: u64, began: Moment) -> Faults {
        Faults {
            machines,
            rng: SeededRng::new(seed, Domain::Scenario, 0),
            began,
            active: Vec::new(),
            cut: BTreeSet::new(),
            next: began.saturating_add(Duration::from_secs(1)),
            counts: BTreeMap::new(),
        }
    }

    /// Lists the number of faults of each kind.
    pub fn counted(&self) -> String {
        let all: Vec<_> = self
            .counts
            .iter()
            .map(|(name, count)| format!("{count} {name}"))
            .collect();
        all.join(", ")
    }

    /// Ends expired faults and starts new ones.
    pub fn step(&mut self, now: Moment, leader: Option<u64>) {
        let (over, on) = std::mem::take(&mut self.active)
            .into_iter()
            .partition(|(until, _)| *until <= now);
        self.active = on;
        for (_, fault) in over {
            self.end(fault);
        }
        self.cut_lines();
        let full = |node| {
            self.active
                .iter()
                .any(|(_, fault)| *fault == Fault::FullDisk(node))
        };
        self.machines.supervise(full);
        if now < self.next || self.active.len() >= AT_A_TIME {
            return;
        }
        let fault = self.draw(leader);
        let involved = (1..=self.machines.count()).filter(|node| fault.concerns(*node));
        let mut involved = involved.collect::<Vec<_>>().into_iter();
        if involved.any(|node| self.active.iter().any(|(_, other)| other.concerns(node))) {
            return;
        }
        let lasts = Duration::from_millis(self.rng.magnitude(200, 6_000));
        println!(
            "{:>7.1} s  {} for {:.1} s",
            now.since(self.began).as_secs_f64(),
            fault.describe(),
            lasts.as_secs_f64()
        );
        *self.counts.entry(fault.name()).or_default() += 1;
        self.begin(fault);
        self.active.push((now.saturating_add(lasts), fault));
        self.cut_lines();
        let pause = Duration::from_millis(self.rng.magnitude(100, 4_000));
        self.next = now.saturating_add(pause);
    }

    fn draw(&mut self, leader: Option<u64>) -> Fault {
        let count = self.machines.count();
        // Prefer the leader, where faults have the most impact.
        let node = match leader {
            Some(leader) if self.rng.chance(0.5) => leader,
            _ => self.rng.range(1, count + 1),
        };
        let other = (node + self.rng.range(0, count.max(2) - 1)) % count + 1;
        match self.rng.range(0, 12) {
            0..=3 => Fault::Kill(node),
            4..=5 => Fault::Freeze(node),
            6 => Fault::FullDisk(node),
            7..=8 if other != node => Fault::OneWay(node, other),
            7..=10 => Fault::CutOff(node),
            _ => Fault::KillAll,
        }
    }

    /// Cuts the links that active faults cut, and restores the others.
    fn cut_lines(&mut self) {
        let count = self.machines.count();
        let desired = self.active.iter().flat_map(|(_, fault)| fault.cuts(count));
        let desired: BTreeSet<_> = desired.collect();
        for (from, to) in self.cut.symmetric_difference(&desired) {
            self.machines
                .cut(*from, *to, desired.contains(&(*from, *to)));
        }
        self.cut = desired;
    }

    fn begin(&mut self, fault: Fault) {
        match fault {
            Fault::Kill(node) => self.machines.kill(node),
            Fault::Freeze(node) => self.machines.freeze(node),
            Fault::FullDisk(node) => self.machines.fill_disk(node),
            Fault::OneWay(..) | Fault::CutOff(_) => {}
            Fault::KillAll => (1..=self.machines.count()).for_each(|node| self.machines.kill(node)),
        }
    }

    fn end(&mut self, fault: Fault) {
        match fault {
            Fault::Kill(node) => self.machines.start_node(node),
            Fault::Freeze(node) => self.machines.thaw(node),
            Fault::FullDisk(node) => {
                self.machines.clear_disk(node);
                // An exit caused by the full disk is not a failure.
                self.machines.supervise(|id| id == node);
            }
            Fault::OneWay(..) | Fault::CutOff(_) => {}
            Fault::KillAll => {
                (1..=self.machines.count()).for_each(|node| self.machines.start_node(node));
            }
        }
    }

    /// Ends all faults.
    pub fn heal(&mut self, now: Moment) {
        for (_, fault) in std::mem::take(&mut self.active) {
            self.end(fault);
        }
        self.cut_lines();
        self.next = now.saturating_add(Duration::MAX);
        self.machines.supervise(|_| false);
    }
}
