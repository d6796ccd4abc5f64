//! Nodes with journals and one log, which run production's merge rules, each beside a model of the writes that it knows.

mod model;
mod node;

use super::NAME;
use holdfast_causality::Clock;
use holdfast_clocks::Stored;
use holdfast_clocks_state::merge::Write;
use holdfast_planted::planted;
use holdfast_sim::{
    check::{Violation, panics::without_panic},
    draw::{Domain, SeededRng, node_rng},
    marks::Marks,
    steps::Steps,
    trace::Trace,
};
use holdfast_tables::merge::Entry;
use holdfast_worker::{
    Outcome, Run,
    record::{Stepped, cpu_ns, in_fast_lane},
    step_log::StepLog,
};
use model::{Edit, Model, Seen, WRITES, values_of};
use node::{Command, Node};
use rand_chacha::{ChaCha8Rng, rand_core::Rng};
use std::collections::{BTreeMap, BTreeSet};

/// The number of calls and faults in a run, for each key in use. There is one per simulated millisecond.
const STEPS_PER_KEY: u32 = 420;
const STEP_NS: u64 = 1_000_000;
const KEYS: usize = 12;
const MAX_SERVERS: usize = 6;
/// The number of contexts that clients keep per key.
const REMEMBERED: usize = 4;

pub(super) const MARKS: &[&str] = &[
    "cached-read",
    "clock-forgotten",
    "clock-pruned",
    "counter-deleted",
    "disk-lost",
    "gap-in-journal",
    "key-recreated",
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
    let mut world = World::new(plan.seed, trace);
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

/// An actor and a sequence number.
type Dot = (u64, u64);

/// A node, and the model of its tables.
struct Replica {
    node: Node,
    committed: [Model; KEYS],
    merged: BTreeSet<Dot>,
}

/// A client's earlier read of a key.
#[derive(Clone, Default)]
struct Context {
    clock: Clock<u64>,
    seen: Seen,
}

struct World {
    seed: u64,
    /// The random streams of the current step.
    rng: SeededRng,
    names: ChaCha8Rng,
    /// The servers by lane. A server keeps its lane when others leave.
    nodes: BTreeMap<u32, Replica>,
    /// The log. A command that is not a merge has its key and its edit.
    commands: Vec<(Command, Option<(usize, Edit)>)>,
    /// The servers that cannot reach the log.
    partitioned: BTreeSet<u32>,
    /// The number of keys in use.
    keys: u64,
    contexts: [[Context; REMEMBERED]; KEYS],
    written: [u8; KEYS],
    /// The key and the edit of each journaled write.
    dots: BTreeMap<Dot, (usize, Edit)>,
    now: u64,
    calls: u64,
    marks: Marks,
    log: StepLog,
    trace: Trace,
}

impl World {
    fn new(seed: u64, trace: Trace) -> World {
        let mut rng = SeededRng::new(seed, Domain::Workload, 0);
        World {
            seed,
            keys: rng.magnitude(2, KEYS as u64 + 1),
            rng,
            names: node_rng(seed, 0, 0, "names", 0),
            nodes: BTreeMap::new(),
            commands: Vec::new(),
            partitioned: BTreeSet::new(),
            contexts: Default::default(),
            written: [0; KEYS],
            dots: BTreeMap::new(),
            now: 0,
            calls: 0,
            marks: Marks::new(MARKS),
            log: StepLog::new(&trace),
            trace,
        }
    }

    fn new_actor(&mut self) -> u64 {
        let actor = self.names.next_u64().max(1);
        if planted!("names-from-few") {
            actor % 8 + 1
        } else {
            actor
        }
    }

    /// Adds an empty server.
    fn add_node(&mut self, at: u32) {
        let replica = Replica {
            node: Node::new(self.new_actor()),
            committed: Default::default(),
            merged: BTreeSet::new(),
        };
        self.nodes.insert(at, replica);
    }

    fn node(&mut self, at: u32) -> &mut Node {
        let replica = self.nodes.get_mut(&at);
        &mut replica.expect("the server is a member").node
    }

    /// Picks a server. The choice stays the same when other servers leave.
    fn pick_node(&mut self) -> u32 {
        let ranks = SeededRng::new(self.rng.bits(), Domain::Workload, 0);
        let best = self
            .nodes
            .keys()
            .min_by_key(|at| ranks.nth(u64::from(**at)));
        *best.expect("there are at least two servers")
    }

    fn run(&mut self, mut steps: Steps) -> Result<(), Violation> {
        for at in 0..self.rng.range(2, MAX_SERVERS as u64) {
            self.add_node(at as u32);
        }
        while let Some(rng) = steps.next(&mut self.trace) {
            let number = u64::from(steps.number()) + 1;
            self.now = number * STEP_NS;
            self.rng = rng;
            self.step(number)?;
        }
        self.now += STEP_NS;
        self.check_convergence()
    }

    fn step(&mut self, number: u64) -> Result<(), Violation> {
        let at = self.pick_node();
        let key = self.rng.range(0, self.keys) as usize;
        self.log.move_to(self.now, at);
        let choice = self.rng.range(0, 1_000);
        if (940..960).contains(&choice) {
            self.names = node_rng(self.seed, 0, 0, "names", number);
        }

        match choice {
            0..330 => self.read(at, key)?,
            330..600 => self.write(at, key)?,
            600..690 => self.replace(at, key, None)?,
            690..730 => self.count(at, key)?,
            730..810 => self.pull(at),
            810..850 => self.propose(at),
            850..890 => self.catch_up(at),
            890..940 => {
                self.log.call(|| "sync to disk".to_owned());
                self.node(at).sync();
            }
            940..955 => self.kill(at),
            955..958 => {
                self.log.call(|| "loses its disk and restarts".to_owned());
                self.marks.hit("disk-lost");
                self.add_node(at);
            }
            958..960 => self.leave_or_join(at),
            960..975 => self.toggle_partition(at),
            _ => {
                self.log.call(|| "drop the merged writes".to_owned());
                self.node(at).refresh();
            }
        }
        Ok(())
    }

    fn read(&mut self, at: u32, key: usize) -> Result<(), Violation> {
        self.log.call(|| format!("get key {key}"));
        let (found, context) = self.check_key(at, key)?;
        self.log.result(|| format!("{:?}", values_of(found)));
        let index = self.rng.range(0, REMEMBERED as u64) as usize;
        self.contexts[key][index] = context;
        Ok(())
    }

    /// Returns the models of a key with the pending writes before any gap, and with all pending writes.
    fn expected(&mut self, at: u32, key: usize) -> [Model; 2] {
        let replica = &self.nodes[&at];
        let [mut gapless, mut all] = [replica.committed[key]; 2];
        let mut visible = BTreeSet::new();
        for entry in replica.node.entries() {
            let dot = (entry.actor, entry.sequence);
            if replica.merged.contains(&dot) {
                continue;
            }
            let previous = (entry.actor, entry.sequence - 1);
            let is_visible = entry.sequence == 1
                || visible.contains(&previous)
                || replica.merged.contains(&previous);
            if is_visible {
                visible.insert(dot);
            }

            let (edited, edit) = self.dots[&dot];
            if edited == key {
                all.apply(edit);
                if is_visible {
                    gapless.apply(edit);
                } else {
                    self.marks.hit("gap-in-journal");
                }
            }
        }
        [gapless, all]
    }

    /// Checks that a key has the known writes that were not replaced. Returns them, and the context of the read.
    fn check_key(&mut self, at: u32, key: usize) -> Result<(u128, Context), Violation> {
        self.calls += 1;
        let (state, is_cached) = self.node(at).read(&key.to_string());
        let values = state.values.values().iter();
        let values = Vec::from_iter(values.map(|(_, value)| value.bytes[0]));
        let found = values.iter().fold(0, |all, write| all | 1_u128 << *write);
        self.trace.record(self.now, at, 1, key as u64, found as u64);

        // Showing a write after a gap is no error in itself. Losing the writes in the gap is.
        let models = self.expected(at, key);
        let has_duplicates = values.len() != found.count_ones() as usize;
        let matching = models.iter().find(|model| model.accepts(found));
        let Some(model) = matching.filter(|_| !has_duplicates) else {
            let is_lost = models.iter().any(|model| found & !model.allowed() == 0);
            let property = if is_lost && !has_duplicates {
                "lost-update"
            } else {
                "false-sibling"
            };
            let expected = values_of(models[0].required());
            let message = format!("key {key}: expected the values {expected:?}, got {values:?}");
            return Err(Violation::new(property, message).at(at));
        };
        if models.iter().all(|model| model.counter != state.counter) {
            let expected = models[0].counter;
            let got = state.counter;
            let message = format!("key {key}: expected the counter {expected:?}, got {got:?}");
            return Err(Violation::new("counter", message).at(at));
        }

        if values.len() > 1 {
            self.marks.hit("siblings-read");
        }
        if is_cached {
            self.marks.hit("cached-read");
        }
        let context = Context {
            clock: state.values.context(),
            seen: model.seen(found, &self.nodes[&at].committed[key]),
        };
        Ok((found, context))
    }

    /// Generates a write context from up to two earlier reads, or from a new one.
    fn context(&mut self, at: u32, key: usize) -> Result<Context, Violation> {
        if self.rng.chance(0.2) {
            return Ok(self.check_key(at, key)?.1);
        }
        let mut context = Context::default();
        for _ in 0..self.rng.range(0, 3) {
            let earlier = self.rng.pick(&self.contexts[key]);
            context.clock.merge(&earlier.clock);
            context.seen.add(earlier.seen);
        }
        Ok(context)
    }

    fn write(&mut self, at: u32, key: usize) -> Result<(), Violation> {
        let value = self.written[key];
        if value == WRITES {
            return self.read(at, key);
        }
        self.written[key] += 1;
        let committed = self.nodes[&at].committed[key];
        if committed.is_deleted() {
            self.marks.hit("key-recreated");
        }
        self.replace(at, key, Some(value))
    }

    /// Puts a value, or deletes the values of a context if there is none.
    fn replace(&mut self, at: u32, key: usize, value: Option<u8>) -> Result<(), Violation> {
        self.calls += 1;
        let Context {
            clock: context,
            seen,
        } = self.context(at, key)?;
        self.log.call(|| {
            let seen = values_of(seen.writes);
            match value {
                Some(value) => format!("put key {key} = {value}, having seen {seen:?}"),
                None => format!("delete key {key}, having seen {seen:?}"),
            }
        });
        if value.is_none() {
            self.marks.hit("value-deleted");
        }

        let edit = Edit::Replace { seen, value };
        let value = value.map(|value| Stored {
            bytes: vec![value],
            content_type: String::new(),
            headers: Vec::new(),
            written_at: self.now,
        });
        if self.rng.chance(0.75) || self.partitioned.contains(&at) {
            return self.append(at, key, &Write::Replace { context, value }, edit);
        }
        let command = Command::Replace {
            key: key.to_string(),
            context,
            value: value.map(|value| (self.now, value)),
        };
        self.commands.push((command, Some((key, edit))));
        self.log.result(|| "committed".to_owned());
        Ok(())
    }

    /// Increments or deletes a counter.
    fn count(&mut self, at: u32, key: usize) -> Result<(), Violation> {
        self.calls += 1;
        if self.rng.chance(0.2) && !self.partitioned.contains(&at) {
            self.log.call(|| format!("delete counter {key}"));
            self.marks.hit("counter-deleted");
            let command = Command::DeleteCounter(key.to_string());
            self.commands
                .push((command, Some((key, Edit::DeleteCounter))));
            return Ok(());
        }
        let increment = self.rng.range(0, 2_000).cast_signed() - 1_000;
        self.log
            .call(|| format!("add {increment} to counter {key}"));
        self.append(at, key, &Write::Count(increment), Edit::Count(increment))
    }

    fn append(&mut self, at: u32, key: usize, write: &Write, edit: Edit) -> Result<(), Violation> {
        let payload = postcard::to_vec(write).expect("plain data encodes");
        let (actor, sequence) = self.node(at).append(key.to_string(), payload);
        self.log.result(|| format!("dot {actor:x}:{sequence}"));

        let Some((other, _)) = self.dots.insert((actor, sequence), (key, edit)) else {
            return Ok(());
        };
        let message =
            format!("expected a new dot, got {actor:x}:{sequence}, that of a write to key {other}");
        Err(Violation::new("number-used-twice", message).at(at))
    }

    /// Returns the oldest entries of a journal: all of them, or as many as fit into one message.
    fn batch(&mut self, at: u32) -> Vec<Entry> {
        let limit = self.rng.magnitude(1, 1_000) as usize;
        self.node(at).entries().take(limit).cloned().collect()
    }

    fn pull(&mut self, to: u32) {
        let from = self.pick_node();
        self.log.call(|| format!("pull from server {}", from + 1));
        for entry in self.batch(from) {
            self.node(to).receive(entry);
        }
    }

    fn propose(&mut self, at: u32) {
        if !self.partitioned.contains(&at) {
            let entries = self.batch(at);
            self.log.call(|| format!("commit {} writes", entries.len()));
            self.commands.push((Command::Merge(entries), None));
        }
    }

    fn catch_up(&mut self, at: u32) {
        if !self.partitioned.contains(&at) {
            let lag = self.rng.range(0, 3) as usize;
            let end = self.commands.len().saturating_sub(lag);
            self.log.call(|| format!("apply the log up to {end}"));
            self.apply(at, end);
        }
    }

    /// Applies the log up to `end` to a server's tables and to their model.
    fn apply(&mut self, at: u32, end: usize) {
        let replica = self.nodes.get_mut(&at).expect("the server is a member");
        for (command, direct) in self.commands.iter().take(end).skip(replica.node.applied) {
            let tombstones = replica.node.tables.count_tombstones();
            replica.node.apply(command);
            if replica.node.tables.count_tombstones() < tombstones {
                self.marks.hit("clock-forgotten");
            }

            let entries = match command {
                Command::Merge(entries) => &entries[..],
                _ => &[],
            };
            let dots = entries.iter().map(|entry| (entry.actor, entry.sequence));
            let new = dots.filter(|dot| replica.merged.insert(*dot));
            for (key, edit) in new.map(|dot| self.dots[&dot]).chain(*direct) {
                replica.committed[key].apply(edit);
            }
        }
    }

    fn toggle_partition(&mut self, at: u32) {
        if self.partitioned.remove(&at) {
            self.log.call(|| "reaches the log again".to_owned());
        } else {
            self.log.call(|| "is cut off from the log".to_owned());
            self.partitioned.insert(at);
        }
    }

    /// Kills the process and restarts it from its synced state.
    fn kill(&mut self, at: u32) {
        self.log
            .call(|| "is killed and restarts from its disk".to_owned());
        self.marks.hit("process-killed");
        let actor = if planted!("name-kept") {
            self.node(at).actor
        } else {
            self.new_actor()
        };
        self.node(at).restart(actor);
    }

    fn leave_or_join(&mut self, at: u32) {
        let free = (0..MAX_SERVERS as u32).find(|lane| !self.nodes.contains_key(lane));
        if self.rng.chance(0.5) && self.nodes.len() > 2 {
            self.log.call(|| "leaves".to_owned());
            self.marks.hit("server-left");
            self.nodes.remove(&at);
        } else if let Some(free) = free {
            self.log.move_to(self.now, free);
            self.log.call(|| "joins".to_owned());
            self.add_node(free);
        }
    }

    /// Checks that once all journals are merged, the servers agree and keep nothing for deleted keys or merged writes.
    fn check_convergence(&mut self) -> Result<(), Violation> {
        let lanes: Vec<u32> = self.nodes.keys().copied().collect();
        self.log.move_to(self.now, lanes[0]);
        self.log
            .call(|| "all servers commit their journals and apply the log".to_owned());
        for replica in self.nodes.values() {
            let entries = replica.node.entries().cloned().collect();
            self.commands.push((Command::Merge(entries), None));
        }

        for at in lanes {
            self.apply(at, self.commands.len());
            self.node(at).refresh();
            if self.node(at).tables.has_pruned {
                self.marks.hit("clock-pruned");
            }
            for key in 0..KEYS {
                let (found, _) = self.check_key(at, key)?;
                let expected = self.nodes[&at].committed[key].allowed();
                if found != expected {
                    let expected = values_of(expected);
                    let found = values_of(found);
                    let message =
                        format!("key {key}: expected the values {expected:?}, got {found:?}");
                    return Err(Violation::new("lost-update", message).at(at));
                }
                if found == 0 && self.node(at).tables.values.contains_key(&key.to_string()) {
                    let message = format!("deleted key {key}: expected no clock, got a row");
                    return Err(Violation::new("clock-kept", message).at(at));
                }
            }

            // Clients may have seen writes that all servers have since lost. Only their tombstones remain.
            let Replica { node, merged, .. } = &self.nodes[&at];
            for (actor, keys) in &node.tables.tombstones {
                if let Some(number) = keys
                    .values()
                    .find(|number| merged.contains(&(*actor, **number)))
                {
                    let message =
                        format!("expected no tombstone for the merged write {actor:x}:{number}");
                    return Err(Violation::new("clock-kept", message).at(at));
                }
            }
        }
        Ok(())
    }
}
