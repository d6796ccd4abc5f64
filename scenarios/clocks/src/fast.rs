//! Servers that replicate from each other, each beside a model of the writes that it knows.

use super::NAME;
use holdfast_causality::{Clock, Mutant, Server};
use holdfast_harness::{
    Outcome, Run,
    record::{Stepped, cpu_ns, in_fast_lane, own_bug},
};
use holdfast_sim::{
    check::{Violation, panics::without_panic},
    draw::{Domain, Draws, node_rng},
    marks::Marks,
    steps::Steps,
    trace::Trace,
};
use holdfast_worker::machine::StepLog;
use rand_chacha::ChaCha8Rng;
use std::collections::BTreeMap;

/// The number of calls and faults in a run, for each key in use. There is one per simulated millisecond.
const STEPS_PER_KEY: u32 = 420;
const STEP_NS: u64 = 1_000_000;
const KEYS: usize = 12;
/// The maximum number of writes per key: one for each bit of a model.
const WRITES: u8 = 128;
const MAX_SERVERS: usize = 6;
/// The number of contexts that clients keep per key.
const REMEMBERED: usize = 4;

pub(super) const MARKS: &[&str] = &[
    "clock-forgotten",
    "disk-lost",
    "process-killed",
    "server-left",
    "siblings-read",
    "value-deleted",
];

/// Runs one seed or plan.
pub(super) fn run(run: &Run) -> Outcome {
    let began = cpu_ns();
    let plan = run.source.steps_plan(NAME);
    let trace = if run.timeline {
        let lanes = (1..=MAX_SERVERS).map(|number| format!("server {number}"));
        Trace::with_timeline(plan.seed, lanes.collect())
    } else {
        Trace::new(plan.seed)
    };
    let mutant = own_bug(run, &Mutant::ALL, |bug| bug as u8);
    let mut world = World::new(plan.seed, mutant, trace);
    let steps = Steps::new(&plan, STEPS_PER_KEY * world.keys as u32);
    let broken = without_panic(|| world.run(steps)).err();

    world.log.finish(&mut world.trace, broken.as_ref());
    let ended = Stepped {
        now: world.now,
        operations: world.calls,
        marks: world.marks.counts(),
        trace: world.trace,
        broken,
    };
    in_fast_lane(NAME, &plan, began, ended)
}

/// The expected state of one key in a replica, with one bit per write.
#[derive(Clone, Copy, Default)]
struct Model {
    known: u128,
    replaced: u128,
}

impl Model {
    fn add(&mut self, other: Model) {
        self.known |= other.known;
        self.replaced |= other.replaced;
    }

    /// Marks the writes in `seen` as known and replaced.
    fn replace(&mut self, seen: u128) {
        self.add(Model {
            known: seen,
            replaced: seen,
        });
    }
}

/// Returns the writes whose bits are set.
fn values_of(writes: u128) -> Vec<u8> {
    (0..WRITES)
        .filter(|write| writes >> write & 1 == 1)
        .collect()
}

#[derive(Clone)]
struct Replica {
    server: Server<usize, u8>,
    models: [Model; KEYS],
}

impl Replica {
    fn copy_from(&mut self, source: &Replica) {
        self.server.copy(&source.server);
        for (model, other) in self.models.iter_mut().zip(source.models) {
            model.add(other);
        }
    }
}

struct Node {
    live: Replica,
    /// The state as of the last sync.
    disk: Replica,
}

/// A client's earlier read of a key.
#[derive(Clone, Default)]
struct Seen {
    clock: Clock<u64>,
    writes: u128,
}

struct World {
    seed: u64,
    mutant: Option<Mutant>,
    /// The random streams of the current step.
    draws: Draws,
    names: ChaCha8Rng,
    /// The servers by lane. A server keeps its lane when others leave.
    nodes: BTreeMap<u32, Node>,
    /// The number of keys in use.
    keys: u64,
    seen: [[Seen; REMEMBERED]; KEYS],
    written: [u8; KEYS],
    /// The key and the value of the write that was given each server id and counter.
    dots: BTreeMap<(u64, u64), (usize, u8)>,
    now: u64,
    calls: u64,
    marks: Marks,
    log: StepLog,
    trace: Trace,
}

impl World {
    fn new(seed: u64, mutant: Option<Mutant>, trace: Trace) -> World {
        let mut draws = Draws::new(seed, Domain::Workload, 0);
        World {
            seed,
            mutant,
            keys: draws.magnitude(2, KEYS as u64 + 1),
            draws,
            names: node_rng(seed, 0, 0, "names", 0),
            nodes: BTreeMap::new(),
            seen: Default::default(),
            written: [0; KEYS],
            dots: BTreeMap::new(),
            now: 0,
            calls: 0,
            marks: Marks::new(MARKS),
            log: StepLog::new(&trace),
            trace,
        }
    }

    /// Creates an empty server.
    fn new_node(&mut self) -> Node {
        let empty = Replica {
            server: Server::new(&mut self.names, self.mutant),
            models: Default::default(),
        };
        Node {
            live: empty.clone(),
            disk: empty,
        }
    }

    fn add_node(&mut self, at: u32) {
        let node = self.new_node();
        self.nodes.insert(at, node);
    }

    fn node(&mut self, at: u32) -> &mut Node {
        self.nodes.get_mut(&at).expect("the server is a member")
    }

    /// Picks a server. The choice stays the same when other servers leave.
    fn pick_node(&mut self) -> u32 {
        let ranks = Draws::new(self.draws.bits(), Domain::Workload, 0);
        let best = self
            .nodes
            .keys()
            .min_by_key(|at| ranks.nth(u64::from(**at)));
        *best.expect("there are at least two servers")
    }

    fn run(&mut self, mut steps: Steps) -> Result<(), Violation> {
        for at in 0..self.draws.range(2, MAX_SERVERS as u64) {
            self.add_node(at as u32);
        }
        while let Some(draws) = steps.next(&mut self.trace) {
            let number = u64::from(steps.number()) + 1;
            self.now = number * STEP_NS;
            self.draws = draws;
            self.step(number)?;
        }
        self.now += STEP_NS;
        self.check_convergence()
    }

    fn step(&mut self, number: u64) -> Result<(), Violation> {
        let at = self.pick_node();
        let key = self.draws.range(0, self.keys) as usize;
        self.log.move_to(self.now, at);
        let choice = self.draws.range(0, 1_000);
        if (940..960).contains(&choice) {
            self.names = node_rng(self.seed, 0, 0, "names", number);
        }

        match choice {
            0..400 => self.read(at, key)?,
            400..700 => self.write(at, key)?,
            700..780 => self.delete(at, key),
            780..870 => self.copy(at),
            870..940 => {
                self.log.call(|| "sync to disk".to_owned());
                let node = self.node(at);
                node.disk = node.live.clone();
            }
            940..955 => self.kill(at),
            955..958 => {
                self.log.call(|| "loses its disk and restarts".to_owned());
                self.marks.hit("disk-lost");
                self.add_node(at);
            }
            958..960 => self.leave_or_join(at),
            _ => self.settle(at),
        }
        Ok(())
    }

    fn read(&mut self, at: u32, key: usize) -> Result<(), Violation> {
        self.log.call(|| format!("get key {key}"));
        let seen = self.check_key(at, key)?;
        self.log.result(|| {
            let Model { known, replaced } = self.nodes[&at].live.models[key];
            format!("{:?}", values_of(known & !replaced))
        });
        let place = self.draws.range(0, REMEMBERED as u64) as usize;
        self.seen[key][place] = seen;
        Ok(())
    }

    /// Checks that a key has exactly the known writes that were not replaced.
    fn check_key(&mut self, at: u32, key: usize) -> Result<Seen, Violation> {
        self.calls += 1;
        let replica = &self.nodes[&at].live;
        let (values, clock) = replica.server.get(&key);
        let found = values.iter().fold(0, |all, write| all | 1_u128 << **write);
        self.trace.record(self.now, at, 1, key as u64, found as u64);

        let Model { known, replaced } = replica.models[key];
        let expected = known & !replaced;
        if found != expected || values.len() != found.count_ones() as usize {
            let is_lost = found & !expected == 0 && found != expected;
            let property = if is_lost {
                "lost-update"
            } else {
                "false-sibling"
            };
            let expected = values_of(expected);
            let message = format!("key {key}: expected the values {expected:?}, got {values:?}");
            return Err(Violation::new(property, message).at(at));
        }
        if values.len() > 1 {
            self.marks.hit("siblings-read");
        }
        let writes = known;
        Ok(Seen { clock, writes })
    }

    /// Generates a write context from up to two earlier reads.
    fn context(&mut self, key: usize) -> Seen {
        let mut context = Seen::default();
        for _ in 0..self.draws.range(0, 3) {
            let seen = self.draws.pick(&self.seen[key]);
            context.clock.merge(&seen.clock);
            context.writes |= seen.writes;
        }
        context
    }

    fn write(&mut self, at: u32, key: usize) -> Result<(), Violation> {
        let value = self.written[key];
        if value == WRITES {
            return self.read(at, key);
        }
        self.calls += 1;
        self.written[key] += 1;
        let context = self.context(key);
        self.log.call(|| {
            let seen = values_of(context.writes);
            format!("put key {key} = {value}, having seen {seen:?}")
        });

        let replica = &mut self.node(at).live;
        let (server, counter) = replica.server.put(key, &context.clock, value);
        replica.models[key].replace(context.writes);
        replica.models[key].known |= 1 << value;
        self.log.result(|| format!("dot {server:x}:{counter}"));

        let Some((other_key, other)) = self.dots.insert((server, counter), (key, value)) else {
            return Ok(());
        };
        let message = format!(
            "expected a new dot, got {server:x}:{counter}, that of key {other_key} = {other}"
        );
        Err(Violation::new("number-used-twice", message).at(at))
    }

    fn delete(&mut self, at: u32, key: usize) {
        self.calls += 1;
        self.marks.hit("value-deleted");
        let context = self.context(key);
        self.log.call(|| {
            format!(
                "delete key {key}, having seen {:?}",
                values_of(context.writes)
            )
        });

        let replica = &mut self.node(at).live;
        replica.server.delete(&key, &context.clock);
        replica.models[key].replace(context.writes);
    }

    fn copy(&mut self, to: u32) {
        let from = self.pick_node();
        self.log.call(|| format!("copy from server {}", from + 1));
        let source = self.nodes[&from].live.clone();
        self.node(to).live.copy_from(&source);
    }

    /// Kills the process and restarts it from its synced state.
    fn kill(&mut self, at: u32) {
        self.log
            .call(|| "is killed and restarts from its disk".to_owned());
        self.marks.hit("process-killed");
        let mut live = self.nodes[&at].disk.clone();
        live.server.rename(&mut self.names);
        self.node(at).live = live;
    }

    fn leave_or_join(&mut self, at: u32) {
        let free = (0..MAX_SERVERS as u32).find(|lane| !self.nodes.contains_key(lane));
        if self.draws.chance(0.5) && self.nodes.len() > 2 {
            self.log.call(|| "leaves".to_owned());
            self.marks.hit("server-left");
            self.nodes.remove(&at);
        } else if let Some(free) = free {
            self.log.move_to(self.now, free);
            self.log.call(|| "joins".to_owned());
            self.add_node(free);
        }
    }

    fn settle(&mut self, at: u32) {
        self.log
            .call(|| "drop the clocks that all disks reflect".to_owned());
        let dropped = self.drop_clocks(at);
        self.log.result(|| format!("{dropped} dropped"));
    }

    /// Lets a server drop the clocks of keys without values. Returns how many it dropped.
    fn drop_clocks(&mut self, at: u32) -> usize {
        let on_disk = self.nodes.values().map(|node| node.disk.server.reflects());
        let on_disk: Vec<_> = on_disk.cloned().collect();
        let server = &mut self.node(at).live.server;
        let before = server.len();
        server.settle(&on_disk);

        let dropped = before - server.len();
        if dropped > 0 {
            self.marks.hit("clock-forgotten");
        }
        dropped
    }

    /// Checks that after a full exchange all replicas converge and the clocks of keys without values are removed.
    fn check_convergence(&mut self) -> Result<(), Violation> {
        let lanes: Vec<u32> = self.nodes.keys().copied().collect();
        self.log.move_to(self.now, lanes[0]);
        self.log
            .call(|| "all servers exchange their data, sync and drop clocks".to_owned());
        self.names = node_rng(self.seed, 0, 0, "last name", 0);
        let mut all = self.new_node().live;
        for node in self.nodes.values() {
            all.copy_from(&node.live);
        }
        for node in self.nodes.values_mut() {
            node.live.copy_from(&all);
            node.disk = node.live.clone();
        }

        for at in lanes {
            self.drop_clocks(at);
            for key in 0..KEYS {
                self.check_key(at, key)?;
                let server = &self.nodes[&at].live.server;
                let (values, clock) = server.get(&key);
                // Clients may have seen writes that all servers have since lost.
                if values.is_empty() && !clock.is_empty() && clock <= *server.reflects() {
                    let message = format!("deleted key {key}: expected no clock, got {clock:?}");
                    return Err(Violation::new("clock-kept", message).at(at));
                }
            }
        }
        Ok(())
    }
}
