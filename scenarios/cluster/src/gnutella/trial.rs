//! Runs one seed: a network grows, is subjected to faults, recovers, and must then answer searches.

use crate::gnutella::{
    MILLISECOND, MINUTE,
    adversaries::Adversary,
    oracle::{self, neighbours},
    watch::Watch,
    workload::{NetworkParameters, STEP, SearchRecord, Workload},
    world::Exit,
};
use holdfast_gnutella::{Config, Ending, Event, Found, Role, SECOND, SearchCriteria};
use holdfast_kademlia_fast_lane::overlay::{BEGIN, Links, Script};
use holdfast_sim::{
    check::{Violation, panics::without_panic},
    draw::{Domain, SeededRng},
};
use std::collections::{BTreeMap, BTreeSet};

/// The rare conditions that runs should reach.
pub const MARKS: &[&str] = &[
    "all-results-found",
    "enough-results-found",
    "flooder-closed",
    "found-by-hash",
    "found-despite-spam",
    "garbage-closed",
    "left-politely",
    "link-compressed",
    "neighbour-evicted",
    "partition-healed",
    "push-arrived",
    "query-came-again-to-go-farther",
    "search-timed-out",
    "silent-link-closed",
];

/// The time within which a network must heal: the maximum reconnect backoff for a host, plus a few attempts.
const RECOVERY: u64 = 8 * MINUTE;
/// The number of searches checked after recovery.
const CHECKED_SEARCHES: usize = 12;
/// The timeout for a push.
const PUSH_TIME: u64 = 3 * SECOND;
/// The step numbers of the first checked search and of the first search under faults. Faults have the lowest numbers.
const FIRST_CHECKED_STEP: u32 = 100;
const FIRST_SEARCH_STEP: u32 = 1_000;

/// The result of one seed.
#[derive(Debug)]
pub struct Tried {
    /// The number of nodes at any time.
    pub nodes: u32,
    /// The simulated time, in nanoseconds.
    pub simulated_ns: u64,
    /// The number of messages that honest nodes received.
    pub messages: u64,
    /// The number of searches that ended.
    pub searches: u64,
    /// The faults, by name.
    pub faults: BTreeMap<String, u64>,
    /// The count of each mark.
    pub marks: BTreeMap<String, u64>,
    /// The trace hash.
    pub hash: u64,
    /// The first property violation.
    pub broken: Option<Violation>,
}

/// Runs one seed. If `nodes` is `None`, the seed determines the node count and the settings; otherwise the default
/// settings are used.
pub fn run(seed: u64, nodes: Option<u32>) -> Tried {
    run_script(seed, nodes, &mut Script::default())
}

/// Like [`run`], with only the faults and searches that `script` includes.
pub fn run_script(seed: u64, nodes: Option<u32>, script: &mut Script) -> Tried {
    let parameters = nodes.map_or_else(|| choose(seed), NetworkParameters::usual);
    let mut workload = Workload::new(seed, parameters);
    workload.world.watch = Some(Watch::new());
    workload.world.cuts_writes = nodes.is_none() && workload.rng.chance(0.3);
    let mut trial = Trial {
        workload,
        script,
        next_fault: 0,
        has_all_faults: nodes.is_some(),
        is_calm: false,
        faults: BTreeMap::new(),
        spammers: 0,
        searches: 0,
        closed_at: 0,
        words_moved_at: 0,
        pushed: Vec::new(),
    };
    let broken = without_panic(|| trial.run()).err();
    let world = &trial.workload.world;
    Tried {
        nodes: trial.workload.parameters.nodes,
        simulated_ns: world.now() - BEGIN,
        messages: world
            .honest()
            .map(|(_, node)| node.servent.counts().received)
            .sum(),
        searches: trial.searches,
        marks: world
            .watch
            .as_ref()
            .map(|watch| watch.marks.counts())
            .unwrap_or_default(),
        hash: world.trace.hash(),
        broken: broken.map(|broken| Violation {
            at_ns: Some(broken.at_ns.unwrap_or(world.now()) - BEGIN),
            ..broken
        }),
        faults: trial.faults,
    }
}

fn choose(seed: u64) -> NetworkParameters {
    let mut rng = SeededRng::new(seed, Domain::Plan, 0);
    let ultrapeers = rng.magnitude(3, 48) as u32;
    let leaves = ultrapeers * rng.magnitude(1, 8) as u32;
    let uplinks = rng.range(1, 4) as usize;
    let config = Config {
        ultrapeers: *rng.pick(&[4, 6, 8, 16, 32]),
        leaves: 4 + 2 * uplinks * (leaves / ultrapeers) as usize,
        uplinks,
        table_bits: rng.range(10, 15) as u8,
        table_period: rng.magnitude(2, 30) * SECOND,
        mix_period: rng.range(3, 6) * MINUTE,
        ..Config::default()
    };
    let links = Links {
        jitter_ns: rng.range(0, 20) * MILLISECOND,
        loss: *rng.pick(&[0.0, 0.01]),
        ..Links::default()
    };
    NetworkParameters {
        nodes: ultrapeers + leaves,
        ultrapeers,
        max_files: rng.magnitude(20, 300),
        links,
        config,
        // Each compressed link uses a megabyte of memory here.
        compressing: if rng.chance(0.4) {
            f64::min(1.0, 25.0 / f64::from(ultrapeers + leaves))
        } else {
            0.0
        },
        plain: *rng.pick(&[0.0, 0.0, 0.3, 1.0]),
        firewalled: *rng.pick(&[0.0, 0.3]),
    }
}

struct Trial<'a> {
    workload: Workload,
    script: &'a mut Script,
    /// The step number of the next fault that may be drawn.
    next_fault: u32,
    has_all_faults: bool,
    /// Whether nodes have stopped dying and the links broken by faults have been closed.
    is_calm: bool,
    faults: BTreeMap<String, u64>,
    spammers: usize,
    searches: u64,
    /// The last times at which a link closed, and at which a leaf gained an ultrapeer or new files.
    closed_at: u64,
    words_moved_at: u64,
    /// The nodes that received a push request.
    pushed: Vec<u32>,
}

type Checked = Result<(), Violation>;

impl Trial<'_> {
    fn run(&mut self) -> Checked {
        self.workload.grow();
        let was_cut = self.suffer()?;
        self.recover(was_cut)?;
        self.spammers = if self.has_fault("spam", 0.4) {
            self.workload.rng.range(1, 4) as usize
        } else {
            0
        };
        for _ in 0..self.spammers {
            self.add_adversary(Adversary::Spammer, Role::Leaf);
        }
        // Files and leaves that are added late must also be found.
        for _ in 0..3 {
            let node = self.workload.random_honest_node();
            let Workload {
                catalog,
                rng,
                world,
                ..
            } = &mut self.workload;
            let library = catalog.library(rng);
            world.act(node, |servent, turn| servent.set_library(turn, library));
            self.workload.join(Role::Leaf);
        }
        self.pass(self.workload.parameters.config.table_period + 25 * SECOND)?;
        (0..CHECKED_SEARCHES).try_for_each(|number| self.check_search(number))
    }

    fn has_fault(&mut self, name: &str, chance: f64) -> bool {
        let is_drawn = self.workload.rng.chance(chance) || self.has_all_faults;
        self.next_fault += 1;
        let has_it = is_drawn && self.script.includes(self.next_fault - 1);
        if has_it {
            self.faults.insert(name.to_owned(), 1);
            let detail = format!(
                "`{name}` begins among {} nodes",
                self.workload.parameters.nodes
            );
            self.script
                .log_fault(self.workload.world.now() - BEGIN, "overlay", detail);
        }
        has_it
    }

    /// Starts a search if the script includes its step. Returns whether it has started.
    fn search(&mut self, step: u32, number: usize, node: u32, criteria: SearchCriteria) -> bool {
        if !self.script.includes(step) {
            return false;
        }
        let label = match criteria.sha1 {
            Some(sha1) => format!("search for {sha1:?}"),
            None => format!("search for `{}`", criteria.words),
        };
        self.script
            .log_call(self.workload.world.now() - BEGIN, node, label);
        self.workload.search(number, node, criteria)
    }

    fn add_adversary(&mut self, adversary: Adversary, role: Role) -> u32 {
        *self.faults.entry(adversary.name().to_owned()).or_default() += 1;
        self.workload.add_adversary(adversary, role)
    }

    fn mark(&mut self, name: &str) {
        if let Some(watch) = &mut self.workload.world.watch {
            watch.marks.hit(name);
        }
    }

    /// Advances one step and checks the invariants.
    fn step(&mut self) -> Checked {
        self.workload.step();
        let Workload {
            world,
            events,
            ended,
            running,
            parameters,
            ..
        } = &mut self.workload;
        world
            .watch
            .as_mut()
            .and_then(|watch| watch.broken.take())
            .map_or(Ok(()), Err)?;
        for event in events.iter() {
            match &event.event {
                Event::Closed {
                    reason, address, ..
                } if self.is_calm && reason == "no answer to a ping" => {
                    return Err(Violation::new(
                        "honest-blamed",
                        format!("wrongly declared {address} dead"),
                    )
                    .at(event.node));
                }
                Event::Closed { was_open: true, .. } => self.closed_at = event.at,
                Event::Opened {
                    role: Role::Leaf, ..
                } => self.words_moved_at = event.at,
                Event::Pushed { .. } => self.pushed.push(event.node),
                _ => {}
            }
        }
        let late = running
            .values()
            .find(|record| world.now() > record.began + parameters.config.search_time + STEP);
        if let Some(late) = late {
            return Err(Violation::new(
                "search-ends",
                format!(
                    "the search for `{}` did not finish in time",
                    late.criteria.words
                ),
            )
            .at(late.node));
        }
        self.searches += ended.len() as u64;
        for record in ended.iter() {
            let result = format!("the search ends with {} results", record.found.len());
            self.script
                .log_call(world.now() - BEGIN, record.node, result);
        }
        self.workload
            .ended
            .iter()
            .try_for_each(|record| self.check_results(record))?;
        if self
            .workload
            .ended
            .iter()
            .any(|record| record.ending == Some(Ending::TimedOut))
        {
            self.mark("search-timed-out");
        }
        Ok(())
    }

    fn pass(&mut self, time: u64) -> Checked {
        (0..time / STEP).try_for_each(|_| self.step())
    }

    /// Checks that each result matches the keywords and appears only once.
    fn check_results(&self, record: &SearchRecord) -> Checked {
        let keywords = oracle::keywords(&record.criteria);
        let mut seen = BTreeSet::new();
        let mut files = record.found.iter().map(|(_, file)| file);
        let invalid = files.find(|file| {
            !keywords.matches(&file.name, file.sha1)
                || !seen.insert((file.source.servent, file.index))
        });
        let message = |file| {
            format!(
                "the search for `{}` returned a wrong or duplicate result: {file:?}",
                record.criteria.words
            )
        };
        invalid.map_or(Ok(()), |file| {
            Err(Violation::new("results", message(file)).at(record.node))
        })
    }

    /// Injects faults while clients search. Returns whether the network was partitioned.
    fn suffer(&mut self) -> Result<bool, Violation> {
        let time = self.workload.rng.range(1, 5) * MINUTE;
        if self.has_fault("churn", 0.6) {
            let median = if self.has_all_faults {
                60
            } else {
                self.workload.rng.magnitude(1, 20)
            };
            self.workload.set_churn(Some(median * MINUTE));
        }
        let mut adversaries = Vec::new();
        for (name, adversary, role) in [
            ("flooding-leaves", Adversary::Flooder, Role::Leaf),
            ("flooding-ultrapeers", Adversary::Flooder, Role::Ultrapeer),
            ("babbling-leaves", Adversary::Babbler, Role::Leaf),
            ("babbling-ultrapeers", Adversary::Babbler, Role::Ultrapeer),
            ("spamming-leaves", Adversary::Spammer, Role::Leaf),
        ] {
            if self.has_fault(name, 0.25) {
                let count = if role == Role::Leaf {
                    1 + self.workload.parameters.nodes / 1_000
                } else {
                    1
                };
                adversaries.extend((0..count).map(|_| self.add_adversary(adversary, role)));
            }
        }
        let is_cut = !self.has_all_faults && self.has_fault("partition", 0.3);
        if is_cut {
            let Workload { world, rng, .. } = &mut self.workload;
            let parts = *rng.pick(&[2, 2, 8]);
            world.streams.cut(
                (0..world.nodes.len())
                    .map(|_| rng.range(0, parts) as u8)
                    .collect(),
            );
        }
        let search_chance = f64::from(self.workload.parameters.nodes.max(2_000)) * STEP as f64
            / (60 * MINUTE) as f64;
        for step in 0..time / STEP {
            if self.workload.rng.chance(search_chance) {
                let node = self.workload.random_honest_node();
                let Workload { catalog, rng, .. } = &mut self.workload;
                let criteria = SearchCriteria {
                    results: *rng.pick(&[50, 50, 5, 200]),
                    ..SearchCriteria::words(catalog.query(rng))
                };
                self.search(FIRST_SEARCH_STEP + step as u32, usize::MAX, node, criteria);
            }
            // Floods dominate a run's CPU time, and one minute is enough to show their effects.
            if step == (MINUTE - STEP) / STEP {
                adversaries
                    .drain(..)
                    .for_each(|node| self.workload.world.remove(node, Exit::Silent));
            }
            self.step()?;
        }
        self.workload.world.streams.cut(Vec::new());
        self.workload.set_churn(None);
        Ok(is_cut)
    }

    /// Checks that the network reconnects and drops its links to dead nodes.
    fn recover(&mut self, was_cut: bool) -> Checked {
        // After fast churn, all hosts that a node knows may be gone. It then queries a web host cache again.
        if self.workload.departed > 0 {
            let all: Vec<u32> = self.workload.world.honest().map(|(node, _)| node).collect();
            all.into_iter()
                .for_each(|node| self.workload.introduce(node));
        }
        let keepalive = self.workload.parameters.config.keepalive;
        self.pass(2 * keepalive)?;
        self.is_calm = true;
        let world = &self.workload.world;
        for (node, _) in world.honest() {
            let mut peers = [Role::Leaf, Role::Ultrapeer]
                .into_iter()
                .flat_map(|role| neighbours(world, node, role));
            if let Some(dead) = peers.find(|peer| world.node(*peer).is_none()) {
                return Err(Violation::new(
                    "dead-links",
                    format!("still connected to node {dead}, which died minutes ago"),
                )
                .at(node));
            }
        }
        // Components that already have enough links merge only when an ultrapeer connects to an additional host.
        let deadline = world.now() + RECOVERY + 6 * self.workload.parameters.config.mix_period;
        while let Some(stray) = self.stray() {
            if self.workload.world.now() > deadline {
                return Err(
                    Violation::new("liveness", "the node has not rejoined the network").at(stray),
                );
            }
            self.pass(10 * SECOND)?;
        }
        if was_cut {
            self.mark("partition-healed");
        }
        Ok(())
    }

    /// Returns a node that is not connected to the first ultrapeer.
    fn stray(&self) -> Option<u32> {
        let Workload {
            world,
            ultrapeers,
            leaves,
            ..
        } = &self.workload;
        let joined = oracle::ultrapeers_near(world, ultrapeers[0], u32::MAX);
        let mut isolated = leaves
            .iter()
            .filter(|leaf| neighbours(world, **leaf, Role::Ultrapeer).is_empty());
        ultrapeers
            .iter()
            .find(|node| !joined.contains(node))
            .or_else(|| isolated.next())
            .copied()
    }

    /// Generates a query. Every second one is for a file on one of the newest nodes, by name or by hash.
    fn query(&mut self, number: usize) -> SearchCriteria {
        let Workload {
            world,
            catalog,
            rng,
            leaves,
            ..
        } = &mut self.workload;
        let holder = leaves[leaves.len() - 1 - number / 2 % leaves.len()];
        let files = world
            .node(holder)
            .map_or(&[][..], |node| node.servent.library().files());
        match (number % 2, files) {
            (0, _) | (_, []) => SearchCriteria::words(catalog.query(rng)),
            _ if rng.chance(0.3) => SearchCriteria::file(rng.pick(files).sha1),
            _ => SearchCriteria::words(rng.pick(files).name.to_uppercase()),
        }
    }

    /// Checks that a search in a stable network gets enough results, or all reachable ones.
    fn check_search(&mut self, number: usize) -> Checked {
        let node = self.workload.random_honest_node();
        let criteria = self.query(number);
        let began = self.workload.world.now();
        let config = &self.workload.parameters.config;
        let is_settled = self.words_moved_at + config.table_period + 10 * SECOND < began
            && self.closed_at + SECOND < began;
        let reachable = oracle::reachable_results(&self.workload.world, node, &criteria);
        // Each spammer can account for a fifth of the results.
        let enough = usize::from(criteria.results) * (5 - self.spammers) / 5;
        if !self.search(FIRST_CHECKED_STEP + number as u32, number, node, criteria) {
            return Ok(());
        }
        let record = loop {
            self.step()?;
            if let Some(index) = self
                .workload
                .ended
                .iter()
                .position(|record| record.number == number)
            {
                break self.workload.ended.swap_remove(index);
            }
        };
        // In a large network some link is always changing, but rarely one that affects the search.
        if !self.has_all_faults && (!is_settled || self.closed_at >= began) {
            return Ok(());
        }
        self.check_result_count(&record, reachable, enough)
    }

    fn check_result_count(
        &mut self,
        record: &SearchRecord,
        reachable: usize,
        enough: usize,
    ) -> Checked {
        let world = &self.workload.world;
        let node = record.node;
        let began = record.began;
        let holder = |file: &Found| {
            world.addresses.index(file.source.address).filter(|node| {
                world
                    .node(*node)
                    .is_some_and(|node| node.adversary.is_none())
            })
        };
        let honest: Vec<_> = record
            .found
            .iter()
            .filter_map(|(_, file)| Some((holder(file)?, file)))
            .collect();
        if honest.len() < reachable.min(enough) {
            let got = format!(
                "got {} honest results and ended as {:?}",
                honest.len(),
                record.ending
            );
            let message = format!(
                "the search for {:?} {got}, but {reachable} were reachable",
                record.criteria
            );
            return Err(Violation::new("coverage", message).at(node));
        }
        let marks = [
            (reachable > 0 && reachable < enough, "all-results-found"),
            (
                record.ending == Some(Ending::Enough),
                "enough-results-found",
            ),
            (
                !honest.is_empty() && record.criteria.sha1.is_some(),
                "found-by-hash",
            ),
            (
                !honest.is_empty() && honest.len() < record.found.len(),
                "found-despite-spam",
            ),
        ];
        let hidden = honest
            .iter()
            .find(|(_, file)| !file.source.is_reachable)
            .map(|(holder, file)| (*holder, (*file).clone()));
        marks
            .into_iter()
            .filter(|(is_reached, _)| *is_reached)
            .for_each(|(_, mark)| self.mark(mark));
        hidden.map_or(Ok(()), |(holder, file)| {
            self.check_push(node, holder, &file, began)
        })
    }

    /// Checks that a push reaches the firewalled node that has just returned a hit.
    fn check_push(&mut self, node: u32, holder: u32, file: &Found, began: u64) -> Checked {
        self.pushed.clear();
        self.workload.world.act(node, |servent, turn| {
            servent.push(turn, file.source.servent, file.index)
        });
        self.pass(PUSH_TIME)?;
        if self.pushed == [holder] {
            self.mark("push-arrived");
        } else if self.closed_at < began {
            return Err(Violation::new(
                "push",
                format!("the push for node {holder} reached {:?}", self.pushed),
            )
            .at(node));
        }
        Ok(())
    }
}
