//! `clocks`: servers that accept writes independently, replicate from each other, crash, lose their disks, leave and
//! join.
//!
//! Each replica has a model that tracks, per key, the writes known to the replica and those that were replaced. A read
//! must return exactly the known writes that were not replaced.
//!
//! [`full`] runs full nodes with clients that write the same keys.

pub(crate) mod full;

use crate::{
    FullLane, Outcome, Planted, Run, Scenario,
    Switch::OfScenario,
    record::{Stepped, cpu_ns, in_fast_lane, own_bug},
    zoo::zoo,
};
use holdfast_causality::{Clock, Mutant, Server};
use holdfast_record::{
    Lane, TimelineEvent,
    worker::{LaneInfo, ScenarioInfo},
};
use holdfast_sim::{
    check::Violation,
    draw::{Domain, Draws, node_rng},
    marks::Marks,
    plan::FaultPlan,
    trace::Trace,
};
use rand_chacha::ChaCha8Rng;
use std::collections::BTreeSet;

/// The scenario.
pub struct Clocks;

const NAME: &str = "clocks";
/// The number of a planted bug in the service. Bugs in the replicas have lower numbers.
const NUMBERS_BEGIN_ANEW: u8 = 100;
/// The number of calls and faults in a run, one per simulated millisecond.
const STEPS: u64 = 5_000;
const STEP_NS: u64 = 1_000_000;
const KEYS: usize = 12;
/// The maximum number of writes per key: one for each bit of a model.
const WRITES: u8 = 128;
const MOST_SERVERS: usize = 6;
/// The number of contexts that clients keep per key.
const REMEMBERED: usize = 4;

const MARKS: &[&str] = &[
    "clock-forgotten",
    "disk-lost",
    "process-killed",
    "server-left",
    "siblings-read",
    "value-deleted",
];

const BUGS: &[Planted] = zoo! {
    "clocks" Fast {
        "V1" "name-kept" "holdfast-causality" OfScenario(Mutant::NameKept as u8),
            "basho/riak_kv#679",
            "a server that has lost writes reuses their counters";
        "V2" "names-from-few" "holdfast-causality" OfScenario(Mutant::NamesFromFew as u8),
            "basho/riak_kv#1027: server ids derived from the start time in seconds",
            "two servers have the same id";
        "V3" "deleted-forgotten" "holdfast-causality" OfScenario(Mutant::DeletedForgotten as u8),
            "basho/riak_kv#226: tombstones removed immediately",
            "the clock of a deleted key is dropped while other servers still have its value";
        "V4" "slowest-left-out" "holdfast-causality" OfScenario(Mutant::SlowestLeftOut as u8),
            "basho/riak_kv#1094: a tombstone is reaped while a server is down",
            "a clock is dropped before every server has caught up";
        "V5" "clocks-pruned" "holdfast-causality" OfScenario(Mutant::Pruned as u8),
            "basho/riak_kv#283: pruned clocks create siblings",
            "the smallest entries of a large clock are pruned";
        "V6" "no-dots" "holdfast-causality" OfScenario(Mutant::NoDots as u8),
            "Riak before 2.0: sibling explosion",
            "a value is replaced only by a write that has seen the key's entire clock";
        "V7" "last-write-wins" "holdfast-causality" OfScenario(Mutant::LastWriteWins as u8),
            "Riak's allow_mult=false",
            "a write replaces values that its client has not seen";
        "V8" "half-copied" "holdfast-causality" OfScenario(Mutant::HalfCopied as u8),
            "common handoff bug: a transfer that has ended is assumed complete",
            "a server is considered up to date after a transfer that omitted keys";
    }
    "clocks" Full {
        "V9" "numbers-begin-anew" "holdfast-clocks" OfScenario(NUMBERS_BEGIN_ANEW),
            "basho/riak_kv#679, #1040: a key is rewritten after deletion",
            "the write counter of a deleted key is reset, so an old context covers new values";
    }
};

impl Scenario for Clocks {
    fn info(&self) -> ScenarioInfo {
        ScenarioInfo {
            name: NAME.into(),
            description:
                "vector clocks: no write is lost or resurrected when servers crash, lose data or leave"
                    .into(),
            finds: [
                "lost updates",
                "overwritten values that reappear",
            ]
            .map(String::from)
            .into(),
            lanes: vec![
                LaneInfo {
                    lane: Lane::Fast,
                    default_seeds: 500,
                    varies: false,
                    marks: MARKS.iter().map(|mark| mark.to_string()).collect(),
                    mark_every: MARKS.iter().map(|mark| (mark.to_string(), 2)).collect(),
                },
                full::FULL.info(),
            ],
        }
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&full::FULL)
    }

    fn run(&self, run: &Run) -> Outcome {
        if run.lane == Lane::Full {
            return full::FULL.run(run, &[]);
        }
        let began = cpu_ns();
        let mutant = own_bug(run, &Mutant::ALL, |bug| bug as u8);
        let seed = run.source.seed();
        let mut world = World::new(seed, mutant, run.timeline);
        let plan = FaultPlan::quiet(NAME, seed, world.nodes.len() as u32, STEPS * STEP_NS);
        let broken = world.run().err();
        let ended = Stepped {
            now: world.now,
            operations: world.calls,
            marks: world.marks.counts(),
            trace: world.trace,
            broken,
        };
        in_fast_lane(NAME, &plan, began, ended)
    }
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

#[derive(Clone)]
struct Copy {
    server: Server<usize, u8>,
    models: [Model; KEYS],
}

struct Node {
    live: Copy,
    /// The state as of the last sync.
    disk: Copy,
}

/// A client's earlier read of a key.
#[derive(Clone, Default)]
struct Seen {
    clock: Clock<u64>,
    writes: u128,
}

struct World {
    draws: Draws,
    names: ChaCha8Rng,
    mutant: Option<Mutant>,
    nodes: Vec<Node>,
    seen: [Vec<Seen>; KEYS],
    written: [u8; KEYS],
    dots: BTreeSet<(u64, u64)>,
    now: u64,
    calls: u64,
    marks: Marks,
    trace: Trace,
}

impl World {
    fn new(seed: u64, mutant: Option<Mutant>, is_drawn: bool) -> World {
        let lanes = (1..=MOST_SERVERS).map(|n| format!("server {n}"));
        let mut world = World {
            draws: Draws::new(seed, Domain::Workload, 0),
            names: node_rng(seed, 0, 0, "names", 0),
            mutant,
            nodes: Vec::new(),
            seen: Default::default(),
            written: [0; KEYS],
            dots: BTreeSet::new(),
            now: 0,
            calls: 0,
            marks: Marks::new(MARKS),
            trace: match is_drawn {
                true => Trace::with_timeline(seed, lanes.collect()),
                false => Trace::new(seed),
            },
        };
        for _ in 0..world.draws.range(2, MOST_SERVERS as u64) {
            let node = world.new_node();
            world.nodes.push(node);
        }
        world
    }

    /// Creates an empty server.
    fn new_node(&mut self) -> Node {
        let empty = Copy {
            server: Server::new(&mut self.names, self.mutant),
            models: Default::default(),
        };
        Node {
            live: empty.clone(),
            disk: empty,
        }
    }

    fn run(&mut self) -> Result<(), Violation> {
        for _ in 0..STEPS {
            self.now += STEP_NS;
            let at = self.draws.range(0, self.nodes.len() as u64) as usize;
            let key = self.draws.range(0, KEYS as u64) as usize;
            match self.draws.range(0, 1_000) {
                0..400 => self.read(at, key)?,
                400..700 => self.write(at, key)?,
                700..780 => self.delete(at, key),
                780..870 => self.copy(at),
                870..940 => self.nodes[at].disk = self.nodes[at].live.clone(),
                940..955 => self.kill(at),
                955..958 => {
                    self.nodes[at] = self.new_node();
                    self.note(at, "disk-lost");
                }
                958..960 => self.leave_or_join(at),
                _ => self.settle(at),
            }
        }
        self.end()
    }

    fn note(&mut self, at: usize, mark: &'static str) {
        self.marks.hit(mark);
        self.draw(at, || mark.to_owned());
    }

    fn draw(&mut self, at: usize, label: impl FnOnce() -> String) {
        let (now, lane) = (self.now, at as u32);
        self.trace.timeline(|timeline| {
            let label = label();
            timeline.push(TimelineEvent::Note {
                at: now,
                lane,
                label,
            });
        });
    }

    fn read(&mut self, at: usize, key: usize) -> Result<(), Violation> {
        self.calls += 1;
        let copy = &self.nodes[at].live;
        let (values, clock) = copy.server.get(&key);
        let found = values.iter().fold(0, |all, write| all | 1_u128 << **write);
        let Model { known, replaced } = copy.models[key];
        let (expected, count) = (known & !replaced, values.len());
        self.trace
            .record(self.now, at as u32, 1, key as u64, found as u64);
        self.draw(at, || format!("key {key}: {count} values, {clock:?}"));
        let fault = match (found & !expected, expected & !found) {
            (0, 0) if count == found.count_ones() as usize => None,
            (0, 0) => Some(("false-sibling", "has a duplicate value".to_owned())),
            (0, lost) => Some((
                "lost-update",
                format!("is missing write {}", lost.trailing_zeros()),
            )),
            (old, _) => {
                let old = old.trailing_zeros();
                Some((
                    "false-sibling",
                    format!("has write {old}, which was overwritten"),
                ))
            }
        };
        if let Some((property, what)) = fault {
            let message = format!("key {key} {what}");
            return Err(Violation::new(property, message).at(at as u32));
        }
        if count > 1 {
            self.marks.hit("siblings-read");
        }
        let place = self.draws.range(0, REMEMBERED as u64) as usize;
        let writes = known;
        self.seen[key].resize(REMEMBERED, Seen::default());
        self.seen[key][place] = Seen { clock, writes };
        Ok(())
    }

    /// Generates a write context from up to two earlier reads.
    fn context(&mut self, key: usize) -> Seen {
        let mut context = Seen::default();
        for _ in 0..self.draws.range(0, 3) {
            let place = self.draws.range(0, REMEMBERED as u64) as usize;
            if let Some(seen) = self.seen[key].get(place) {
                context.clock.merge(&seen.clock);
                context.writes |= seen.writes;
            }
        }
        context
    }

    fn write(&mut self, at: usize, key: usize) -> Result<(), Violation> {
        if self.written[key] == WRITES {
            return self.read(at, key);
        }
        self.calls += 1;
        let (context, write) = (self.context(key), self.written[key]);
        self.written[key] += 1;
        let copy = &mut self.nodes[at].live;
        let dot = copy.server.put(key, &context.clock, write);
        copy.models[key].replace(context.writes);
        copy.models[key].known |= 1 << write;
        self.draw(at, || {
            format!("key {key} = {write}, context {:?}", context.clock)
        });
        match self.dots.insert(dot) {
            true => Ok(()),
            false => {
                let message = format!("server {:x} used counter {} twice", dot.0, dot.1);
                Err(Violation::new("number-used-twice", message).at(at as u32))
            }
        }
    }

    fn delete(&mut self, at: usize, key: usize) {
        self.calls += 1;
        let context = self.context(key);
        let copy = &mut self.nodes[at].live;
        copy.server.delete(&key, &context.clock);
        copy.models[key].replace(context.writes);
        self.note(at, "value-deleted");
    }

    fn copy(&mut self, to: usize) {
        let from = self.draws.range(0, self.nodes.len() as u64) as usize;
        let source = self.nodes[from].live.clone();
        let copy = &mut self.nodes[to].live;
        copy.server.copy(&source.server);
        let models = copy.models.iter_mut().zip(source.models);
        models.for_each(|(model, other)| model.add(other));
        self.draw(to, || format!("copies from server {}", from + 1));
    }

    /// Kills the process and restarts it from its synced state.
    fn kill(&mut self, at: usize) {
        self.nodes[at].live = self.nodes[at].disk.clone();
        self.nodes[at].live.server.rename(&mut self.names);
        self.note(at, "process-killed");
    }

    fn leave_or_join(&mut self, at: usize) {
        if self.nodes.len() > 2 && self.draws.chance(0.5) {
            self.nodes.remove(at);
            self.note(at, "server-left");
        } else if self.nodes.len() < MOST_SERVERS {
            let node = self.new_node();
            self.nodes.push(node);
        }
    }

    fn settle(&mut self, at: usize) {
        let on_disk = self.nodes.iter().map(|node| node.disk.server.reflects());
        let on_disk: Vec<_> = on_disk.cloned().collect();
        let server = &mut self.nodes[at].live.server;
        let before = server.len();
        server.settle(&on_disk);
        if server.len() < before {
            self.note(at, "clock-forgotten");
        }
    }

    /// Checks that after a full exchange all replicas converge and the clocks of keys without values are removed.
    fn end(&mut self) -> Result<(), Violation> {
        let mut all = self.new_node().live;
        for node in &self.nodes {
            all.server.copy(&node.live.server);
            let models = all.models.iter_mut().zip(node.live.models);
            models.for_each(|(model, other)| model.add(other));
        }
        for node in &mut self.nodes {
            node.live.server.copy(&all.server);
            node.live.models = all.models;
            node.disk = node.live.clone();
        }
        for at in 0..self.nodes.len() {
            self.settle(at);
            (0..KEYS).try_for_each(|key| self.read(at, key))?;
            let server = &self.nodes[at].live.server;
            let is_kept = |key: &usize| {
                let (values, clock) = server.get(key);
                // Clients may have seen writes that all servers have since lost.
                values.is_empty() && !clock.is_empty() && clock <= *server.reflects()
            };
            if let Some(key) = (0..KEYS).find(is_kept) {
                let message = format!("key {key} has no value, but its clock is retained");
                return Err(Violation::new("clock-kept", message).at(at as u32));
            }
        }
        Ok(())
    }
}
