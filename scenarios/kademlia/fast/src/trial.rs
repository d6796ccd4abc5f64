//! One run: builds the overlay, injects a fault scenario, and runs lookups before, during and after it.

use super::{
    MARKS, World,
    byzantine::{ByzantineNodes, Lie},
    check::{self, ENDS_WITHIN, Expected, IDLE_RATE, PendingLookup, Tally},
    choose::{Chosen, Stores, Trial},
    inspect::Inspector,
    overlay_summary::Painter,
    probe::PROBES,
    store::{Mix, Storage, describe},
};
use crate::overlay::{Addresses, BEGIN, Overlay, Script, Setup};
use holdfast_kademlia::{Event, Id, LookupId, Request, krpc::ErrorCode};
use holdfast_sim::{
    check::Violation,
    draw::{Domain, SeededRng},
    marks::Marks,
    sometimes,
};
use holdfast_worker::BLACK_BOX;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddrV4,
    sync::Arc,
};

const MS: u64 = 1_000_000;
const SECOND: u64 = 1_000 * MS;
const MINUTE: u64 = 60 * SECOND;

/// The number of nodes that take turns running lookups.
const REQUESTERS: usize = 10;
/// The number of lookups after which a node has enough round-trip time samples.
const WARM_AFTER: u32 = 2;
/// The interval between two lookups of a round.
const PACE: u64 = 500 * MS;
/// The interval between table checks. Each table is included in one of every [`TURNS`] checks.
const LOOK_EVERY: u64 = 20 * SECOND;
const TURNS: u32 = 4;
/// The number of bootstrap nodes that a joining node contacts.
const SEEDS: usize = 3;
/// The number of nodes that joined last, whose tables are checked.
const NEWEST: u32 = 50;
/// The deadline for a node without live contacts to rejoin: its maximum retry backoff plus the time to join.
const REJOINS_WITHIN: u64 = 6 * MINUTE;
/// The lookups per minute of an isolated node, enough to detect that no contact responds.
const ISOLATED_PACE: u32 = 4;
/// The tolerated fraction of misses for data that the closest nodes hold, in the absence of faults.
const MISSED_AT_LEAST: f64 = 0.001;
/// The maximum number of isolated nodes.
const MAX_ISOLATED: u64 = 6;

/// The contacts of a set of routing tables.
type Tables = Vec<(u32, Vec<(Id, SocketAddrV4)>)>;

/// A run.
pub struct Run {
    pub world: World,
    chosen: Chosen,
    rng: SeededRng,
    is_black_box: bool,
    requesters: Vec<u32>,
    looked: BTreeMap<u32, u32>,
    pending: BTreeMap<(u32, LookupId), PendingLookup>,
    cancelled: BTreeSet<(u32, LookupId)>,
    tally: Tally,
    storage: Storage,
    ended: u64,
    pub marks: Marks,
    longest: u32,
    /// Collects the data for the run's page, if one was requested.
    pub painter: Option<Painter>,
    pub script: Script,
    /// The number of the next lookup or storage operation.
    next_step: u32,
    looks: u32,
    next_look: u64,
    /// The tables at the last check. Set only while live contacts must not be evicted.
    last_tables: Option<Tables>,
    violation: Option<(u64, Violation)>,
}

impl Run {
    pub fn new(seed: u64, chosen: Chosen, is_black_box: bool) -> Self {
        let addresses = Addresses::new(chosen.network_bits);
        let setup = Setup {
            seed,
            config: Arc::new(chosen.config.clone()),
            links: chosen.links,
            ids: chosen.ids,
            network_bits: chosen.network_bits,
        };
        let lies = chosen
            .trial
            .byzantine_nodes()
            .map_or(&[Lie::Silent][..], |(_, l)| l);
        let byzantine_nodes = ByzantineNodes::new(seed, addresses, lies.to_vec());
        let mut inspector = Inspector::new(addresses, is_black_box, &chosen.config, chosen.nodes);
        inspector.checks_stores = !matches!(chosen.trial, Trial::TinyLimits(..));
        inspector.checks_entry =
            chosen.trial.byzantine_nodes().is_none() && !matches!(chosen.trial, Trial::Comeback(_));
        let (_, longest) = check::usual_hops(chosen.nodes, 0, chosen.config.k);
        let storage = Storage::new(seed, chosen.config.items.lifetime);
        Run {
            world: Overlay::new(setup, byzantine_nodes, inspector),
            chosen,
            rng: SeededRng::new(seed, Domain::Scenario, 1),
            is_black_box,
            requesters: Vec::new(),
            looked: BTreeMap::new(),
            pending: BTreeMap::new(),
            cancelled: BTreeSet::new(),
            tally: Tally::default(),
            storage,
            ended: 0,
            marks: Marks::new(MARKS),
            longest,
            painter: None,
            script: Script::default(),
            next_step: 0,
            looks: 0,
            next_look: BEGIN + LOOK_EVERY,
            last_tables: None,
            violation: None,
        }
    }

    /// Returns the first property violation and its time.
    pub fn violation(&self) -> Option<&(u64, Violation)> {
        self.violation.as_ref()
    }

    /// Returns the total number of completed lookups.
    pub fn ended(&self) -> u64 {
        self.ended + self.storage.ended
    }

    pub fn fail(&mut self, violation: Violation) {
        let is_heeded = !self.is_black_box || BLACK_BOX.contains(&violation.property);
        if is_heeded && self.violation.is_none() {
            let at = violation.at_ns.unwrap_or(self.world.now());
            self.violation = Some((at, violation));
        }
    }

    fn heed(&mut self, result: Result<(), Violation>) {
        if let Err(violation) = result {
            self.fail(violation);
        }
    }

    /// Executes the whole run.
    pub fn run(&mut self) {
        self.build();
        if self.violation.is_some() {
            return;
        }
        self.go_through();
        self.advance(ENDS_WITHIN + SECOND);
        if self.violation.is_none() {
            let checked = check::check_tables(&self.world, |_| true, !self.is_black_box);
            self.heed(checked);
        }
        self.note();
    }

    fn build(&mut self) {
        let Chosen {
            nodes, is_grown, ..
        } = self.chosen;
        let percent = self
            .chosen
            .trial
            .byzantine_nodes()
            .map_or(0, |(percent, _)| percent);
        let byzantine_nodes = nodes * percent / 100;
        let honest = nodes - byzantine_nodes;
        if is_grown {
            self.world.add();
            for _ in 1..honest {
                let node = self.world.add();
                self.world.join(node, SEEDS);
                self.world.run_until(self.world.now() + 200 * MS);
            }
            sometimes!(self.marks, MARKS, "grown-by-joining");
        } else {
            self.world.add_many(honest);
        }
        self.world.adversary_mut().learn(nodes + PROBES);
        self.world.watch_mut().untrusted = honest..nodes + PROBES;
        for _ in 0..byzantine_nodes {
            let id = self.world.any_id();
            let node = self.world.add_adversary(id);
            self.world.adversary_mut().enlist(node, id);
            let at = self.world.now() + self.rng.range(1, 5 * SECOND);
            self.world.prompt(at, node);
        }
        if is_grown {
            self.advance(MINUTE);
        } else {
            self.world.fill_tables();
        }
        let is_ideal = self.chosen.links.loss == 0.0 && self.chosen.network_bits == 0;
        if is_grown && is_ideal && byzantine_nodes == 0 {
            let joined = check::check_joined(&self.world, honest - NEWEST..honest);
            self.heed(joined);
        }
        // Add the probes after the tables are filled, so that no node knows them.
        for _ in 0..PROBES {
            let id = self.world.any_id();
            let node = self.world.add_adversary(id);
            let now = self.world.now();
            let probes = &mut self.world.adversary_mut().probes;
            probes.enlist(now, node, id, honest);
            self.world.prompt(now + self.rng.range(1, SECOND), node);
        }
    }

    /// Returns a random `percent` percent of the live nodes.
    fn some(&mut self, percent: u32) -> Vec<u32> {
        let mut all: Vec<u32> = self.world.census().entries().iter().map(|e| e.1).collect();
        all.sort_unstable();
        self.rng.shuffle(&mut all);
        all.truncate(all.len() * percent as usize / 100);
        all
    }

    fn go_through(&mut self) {
        let chosen = self.chosen.clone();
        let detail = format!(
            "{} nodes, with the fault scenario {:?}",
            chosen.nodes, chosen.trial
        );
        self.script
            .log_fault(self.world.now(), chosen.trial.name(), detail);
        let plain = |dead| check::expected(&chosen, dead);
        // Without datagram loss, a live node always responds, so it should never be evicted.
        let is_reliable = chosen.links.loss == 0.0 && !chosen.config.wide_buckets;
        let all = chosen.lookups;
        match &chosen.trial {
            Trial::Dead(percent) => {
                let dead = self.some(*percent);
                self.world.kill_many(&dead);
                self.keep(is_reliable);
                self.run_lookups(REQUESTERS as u32 * 2, None);
                self.run_lookups(all, Some(plain(*percent)));
                if *percent == 50 {
                    sometimes!(self.marks, MARKS, "looked-up-among-half-dead");
                }
            }
            Trial::Churn(minutes) => {
                self.world.begin_churn(minutes * MINUTE);
                self.keep(is_reliable);
                let depths = check::Depths::of(&self.world);
                for _ in 0..3 {
                    self.advance(6 * MINUTE);
                    self.run_lookups(all / 2, Some(check::while_changing(&chosen, 20)));
                }
                if chosen.links.loss == 0.0 && self.violation.is_none() {
                    let refreshed = check::check_refreshed(&depths, &self.world);
                    self.heed(refreshed);
                }
                self.world.end_churn();
            }
            Trial::MassDeath(percent) => {
                self.keep(is_reliable);
                self.run_lookups(all / 2, Some(plain(0)));
                let dead = self.some(*percent);
                self.world.kill_many(&dead);
                self.run_lookups(all / 2, Some(check::while_changing(&chosen, *percent)));
                self.advance(17 * MINUTE);
                self.run_lookups(all, Some(check::while_changing(&chosen, *percent / 2)));
            }
            Trial::Halves(minutes) => {
                self.run_lookups(all / 3, Some(plain(0)));
                let key = self.rng.bits();
                let seed = self.world.seed();
                let half = |node| SeededRng::new(seed, Domain::Target, key).nth(u64::from(node));
                self.world.cut(|node| (half(node) & 1) as u8);
                self.look_on(all, *minutes * MINUTE);
                self.world.heal();
                sometimes!(self.marks, MARKS, "halves-healed");
                self.advance(32 * MINUTE);
                self.run_lookups(all, Some(check::while_changing(&chosen, 20)));
            }
            Trial::Alone(minutes) => self.isolate(*minutes),
            Trial::Mute(percent) => {
                let mute = self.some(*percent);
                mute.iter()
                    .for_each(|node| self.world.set_mute(*node, true));
                self.run_lookups(all, Some(check::while_changing(&chosen, *percent)));
                mute.iter()
                    .for_each(|node| self.world.set_mute(*node, false));
                sometimes!(self.marks, MARKS, "mute-nodes-heard-again");
                self.advance(17 * MINUTE);
                self.run_lookups(all / 2, Some(check::while_changing(&chosen, *percent)));
            }
            Trial::Comeback(percent) => {
                let gone = self.some(*percent);
                self.world.kill_many(&gone);
                self.advance(30 * SECOND);
                for node in &gone {
                    self.world.come_back(*node);
                    self.world.join(*node, SEEDS);
                    self.advance(200 * MS);
                }
                sometimes!(self.marks, MARKS, "back-under-another-id");
                self.advance(4 * MINUTE);
                self.run_lookups(all, Some(check::while_changing(&chosen, *percent)));
            }
            Trial::ByzantineNodes(percent, lies) => {
                self.keep(is_reliable);
                self.run_lookups(REQUESTERS as u32 * 2, None);
                self.run_lookups(
                    all,
                    Some(check::with_byzantine_nodes(&chosen, *percent, lies)),
                );
                self.advance(3 * MINUTE);
                self.run_lookups(
                    all / 2,
                    Some(check::with_byzantine_nodes(&chosen, *percent, lies)),
                );
            }
            Trial::Stores(fault) => self.store(fault),
            Trial::TinyLimits(..) => self.overload(),
            Trial::Idle => {
                self.keep(is_reliable);
                let began = self.world.now();
                let before = self.world.counts().sent;
                self.advance(20 * MINUTE);
                let depths = check::Depths::of(&self.world);
                self.advance(20 * MINUTE);
                let seconds = (self.world.now() - began) as f64 / SECOND as f64;
                let sent = (self.world.counts().sent - before) as f64;
                let rate = sent / seconds / f64::from(chosen.nodes);
                if rate > IDLE_RATE {
                    let message = format!("{rate:.2} datagrams per node per second while idle");
                    self.fail(Violation::new("idle-traffic", message));
                }
                if chosen.links.loss == 0.0 && self.violation.is_none() {
                    let refreshed = check::check_refreshed(&depths, &self.world);
                    self.heed(refreshed);
                }
                self.run_lookups(all, Some(plain(0)));
            }
        }
    }

    /// Isolates a few nodes for long enough that they consider all their contacts dead.
    fn isolate(&mut self, minutes: u64) {
        let count = self.rng.range(1, MAX_ISOLATED + 1) as usize;
        let mut isolated = self.some(50);
        isolated.truncate(count);
        let parts = isolated.clone();
        self.world.cut(|node| {
            let index = parts.iter().position(|other| *other == node);
            index.map_or(0, |index| index as u8 + 1)
        });
        let requesters = std::mem::replace(&mut self.requesters, isolated.clone());
        self.look_on(
            minutes as u32 * ISOLATED_PACE * count as u32,
            minutes * MINUTE,
        );
        self.requesters = requesters;
        let deserted = |world: &World, node: u32| {
            world
                .node(node)
                .is_none_or(|core| core.table().is_deserted())
        };
        let were: Vec<u32> = isolated
            .into_iter()
            .filter(|node| deserted(&self.world, *node))
            .collect();
        self.world.heal();
        self.advance(REJOINS_WITHIN);
        for node in were {
            sometimes!(self.marks, MARKS, "table-deserted");
            if deserted(&self.world, node) {
                let message =
                    "the network is reachable again, but the node has no live contacts".to_owned();
                self.fail(Violation::new("rejoin", message).at(node));
            }
        }
        let expected = check::while_changing(&self.chosen, 20);
        self.run_lookups(self.chosen.lookups / 2, Some(expected));
    }

    /// Runs storage operations and bursts of lookups under churn. Full stores and dropped queries can make any of them
    /// miss, so only safety and the deadlines are checked.
    fn overload(&mut self) {
        self.storage.histories.has_byzantine_nodes = true;
        self.world.begin_churn(20 * MINUTE);
        for mix in [Mix::Write, Mix::Write, Mix::Read] {
            self.trade(self.chosen.lookups, mix, None);
            for _ in 0..4 * self.chosen.lookups {
                self.begin();
                if self.rng.chance(0.2) {
                    self.cancel();
                }
                let pause = self.rng.magnitude(MS, 200 * MS);
                self.advance(pause);
            }
        }
        self.world.end_churn();
    }

    /// Cancels a random lookup, which must then report nothing.
    fn cancel(&mut self) {
        let index = self.rng.bits() as usize % self.pending.len().max(1);
        let Some(&(node, lookup)) = self.pending.keys().nth(index) else {
            return;
        };
        self.pending.remove(&(node, lookup));
        self.cancelled.insert((node, lookup));
        sometimes!(self.marks, MARKS, "lookup-cancelled");
        if self.world.act(node, |core, _, _, _| core.cancel(lookup)) == Some(false) {
            let message = format!("{lookup:?} has not finished, but cannot be cancelled");
            self.fail(Violation::new("lookup-ends", message).at(node));
        }
    }

    /// Runs puts and gets before and after a fault affects the nodes that store the data.
    fn store(&mut self, fault: &Stores) {
        let chosen = self.chosen.clone();
        let plain = |dead| Some(check::expected(&chosen, dead));
        let changing = |percent| Some(check::while_changing(&chosen, percent));
        let all = chosen.lookups;
        match fault {
            Stores::Dead(percent) => {
                let dead = self.some(*percent);
                self.world.kill_many(&dead);
                self.run_lookups(REQUESTERS as u32 * 2, None);
                self.storage.is_calm = *percent == 0 && chosen.links.loss == 0.0;
                self.trade(all, Mix::Write, plain(*percent));
                self.trade(all, Mix::Read, plain(*percent));
                self.advance(3 * MINUTE);
                self.trade(all / 2, Mix::Read, plain(*percent));
            }
            Stores::MassDeath(percent) => {
                self.trade(all, Mix::Write, plain(0));
                let dead = self.some(*percent);
                self.world.kill_many(&dead);
                self.trade(all, Mix::Read, changing(*percent));
            }
            Stores::Churn => {
                self.trade(all, Mix::Write, plain(0));
                self.world.begin_churn(60 * MINUTE);
                for _ in 0..4 {
                    self.advance(14 * MINUTE);
                    self.trade(all / 4, Mix::Read, changing(20));
                }
                for index in 0..self.storage.len() {
                    self.storage.put_again(&mut self.world, index);
                    self.storage.started.clear();
                    self.advance(PACE);
                }
                self.advance(8 * MINUTE);
                self.trade(all / 2, Mix::Read, changing(20));
                self.world.end_churn();
            }
            Stores::Halves(minutes) => {
                self.trade(all / 2, Mix::Write, plain(0));
                let key = self.rng.bits();
                let seed = self.world.seed();
                let half = |node| SeededRng::new(seed, Domain::Target, key).nth(u64::from(node));
                self.world.cut(|node| (half(node) & 1) as u8);
                self.storage.histories.is_cut = true;
                self.trade(all / 2, Mix::Write, None);
                self.advance(minutes * MINUTE);
                self.world.heal();
                self.storage.histories.is_cut = false;
                self.advance(16 * MINUTE);
                self.trade(all, Mix::Read, changing(50));
            }
            Stores::ByzantineNodes(percent, lies) => {
                self.storage.histories.has_byzantine_nodes = true;
                let expected = || Some(check::with_byzantine_nodes(&chosen, *percent, lies));
                self.run_lookups(REQUESTERS as u32 * 2, None);
                self.trade(all, Mix::Write, expected());
                self.trade(all, Mix::Read, expected());
            }
        }
    }

    /// Runs `count` storage operations and checks the results against `expected`.
    fn trade(&mut self, count: u32, mix: Mix, expected: Option<Expected>) {
        self.storage.expect(expected, MISSED_AT_LEAST);
        for _ in 0..count {
            if self.violation.is_some() {
                return;
            }
            let mut rng = SeededRng::new(self.rng.bits(), Domain::Workload, 0);
            if self.includes_next_step() {
                self.storage.act(&mut self.world, &mut rng, mix);
            }
            for (node, request) in self.storage.started.drain(..) {
                self.script.log_call(self.world.now(), node, request);
            }
            self.advance(PACE);
        }
        self.advance(ENDS_WITHIN / 2);
        let checked = self.storage.check(&self.world);
        self.heed(checked);
    }

    fn includes_next_step(&mut self) -> bool {
        self.next_step += 1;
        self.script.includes(self.next_step - 1)
    }

    /// If `is_reliable`, starts checking that live contacts are not evicted.
    fn keep(&mut self, is_reliable: bool) {
        self.last_tables = is_reliable.then(|| check::contacts(&self.world));
    }

    /// Runs `count` lookups over `time`, requiring only that they finish.
    fn look_on(&mut self, count: u32, time: u64) {
        for _ in 0..count {
            self.begin();
            self.advance(time / u64::from(count.max(1)));
        }
        self.advance(ENDS_WITHIN);
        self.tally = Tally::default();
    }

    /// Runs `count` lookups and checks them against `expected`.
    fn run_lookups(&mut self, count: u32, expected: Option<Expected>) -> Tally {
        for _ in 0..count {
            self.begin();
            self.advance(PACE);
        }
        self.advance(ENDS_WITHIN / 2);
        let tally = std::mem::take(&mut self.tally);
        if let Some(expected) = expected {
            let checked = tally.check(&expected);
            self.heed(checked);
        }
        tally
    }

    /// Returns the statistics of `lookups` lookups, after warming up the round-trip time estimates.
    pub fn measure(&mut self, lookups: u32) -> Tally {
        self.build();
        self.run_lookups(REQUESTERS as u32 * 2, None);
        self.run_lookups(lookups, None)
    }

    fn begin(&mut self) {
        if self.violation.is_some() {
            return;
        }
        let mut node = None;
        if self.requesters.len() == REQUESTERS
            || !self.requesters.is_empty() && self.rng.chance(0.8)
        {
            let index = self.rng.range(0, self.requesters.len() as u64) as usize;
            let requester = self.requesters[index];
            match self.world.node(requester) {
                Some(_) => node = Some(requester),
                None => drop(self.requesters.swap_remove(index)),
            }
        }
        let Some(node) = node.or_else(|| self.world.any()) else {
            return;
        };
        if self.requesters.len() < REQUESTERS && !self.requesters.contains(&node) {
            self.requesters.push(node);
        }
        let target = if self.rng.chance(0.2) {
            self.world.any().map_or(Id::MAX, |node| self.world.id(node))
        } else {
            self.world.any_id()
        };
        if !self.includes_next_step() {
            return;
        }
        let count = 2 * self.chosen.config.k;
        let expected = self.world.census().closest(target, count, Some(node));
        let request = Request::FindNode { target };
        self.script
            .log_call(self.world.now(), node, describe(&request));
        let running = self.pending.keys().filter(|key| key.0 == node).count();
        let running = running + self.storage.running(node);
        let limit = self.chosen.config.lookups;
        let Some(started) = self.world.look_up(node, request) else {
            return;
        };
        if started.is_ok() != (running < limit) {
            let message =
                format!("with {running} of {limit} lookups running, one more got {started:?}");
            self.fail(Violation::new("limits", message).at(node));
        }
        let Ok(lookup) = started else {
            sometimes!(self.marks, MARKS, "lookup-limit-reached");
            return;
        };
        let looked = self.looked.entry(node).or_default();
        *looked += 1;
        let pending = PendingLookup {
            at: self.world.now(),
            expected,
            known_since: if self.chosen.is_grown { 0 } else { BEGIN },
            is_warm: *looked > WARM_AFTER,
        };
        self.pending.insert((node, lookup), pending);
        self.handle_events();
    }

    /// Advances time, stopping at the first violation.
    fn advance(&mut self, time: u64) {
        let until = self.world.now() + time;
        while self.world.now() < until && self.violation.is_none() {
            let next = until.min(self.world.now() + SECOND);
            self.world.run_until(next);
            self.handle_events();
            if self.world.now() >= self.next_look {
                self.next_look += LOOK_EVERY;
                self.look_at_tables();
            }
        }
    }

    fn handle_events(&mut self) {
        if let Some((at, violation)) = self.world.watch().violation() {
            let violation = violation.clone().when(*at);
            self.fail(violation);
        }
        for ended in self.world.take_events() {
            let handled = self.storage.handle_event(&ended, &self.world);
            self.heed(handled);
            let Event::Finished(end) = ended.event else {
                continue;
            };
            if self.cancelled.contains(&(ended.node, end.lookup)) {
                let message = format!("{:?} finished after it was cancelled", end.lookup);
                self.fail(Violation::new("lookup-result", message).at(ended.node));
            }
            if end
                .rejections
                .iter()
                .any(|(code, _)| *code == ErrorCode::Server.number())
            {
                sometimes!(self.marks, MARKS, "store-full");
            }
            let found = end.closest.len();
            let queries = end.steps.len();
            let result = format!(
                "the lookup of {} finds {found} nodes with {queries} queries",
                end.target
            );
            self.script.log_call(ended.at, ended.node, result);
            let Some(pending) = self.pending.remove(&(ended.node, end.lookup)) else {
                continue;
            };
            self.ended += 1;
            let checked = check::check_end(ended.node, &end, &self.world);
            self.heed(checked.map_err(|violation| violation.when(ended.at)));
            let missed = self.tally.missed;
            self.tally.add(&pending, &end, &self.world, self.longest);
            if let Some(painter) = &mut self.painter {
                painter.ended(ended.node, &end, self.tally.missed == missed);
            }
        }
        let now = self.world.now();
        let world = &self.world;
        // Drop the lookups of nodes that have died, since they never finish.
        self.pending.retain(|(node, _), pending| {
            world.node(*node).is_some() && world.watch().began_at(*node) <= pending.at
        });
        let late = |pending: &PendingLookup| now - pending.at > ENDS_WITHIN;
        let late = self.pending.iter().find(|(_, pending)| late(pending));
        if let Some(((node, _), pending)) = late {
            let seconds = (now - pending.at) / SECOND;
            let message = format!("a lookup has not finished after {seconds} s");
            self.fail(Violation::new("lookup-ends", message).at(*node));
        }
    }

    fn look_at_tables(&mut self) {
        self.looks += 1;
        if let Some(painter) = &mut self.painter {
            painter.sample(&self.world);
        }
        let turn = self.looks % TURNS;
        let checked =
            check::check_tables(&self.world, |node| node % TURNS == turn, !self.is_black_box);
        self.heed(checked);
        if !self.is_black_box {
            let checked = check::check_stores(&self.world, |node| node % TURNS == turn);
            self.heed(checked);
        }
        if turn == 0
            && let Some(last_tables) = &self.last_tables
        {
            let checked = check::check_retained(last_tables, &self.world);
            self.heed(checked);
            self.last_tables = Some(check::contacts(&self.world));
        }
    }

    /// Records the marks that the run reached.
    fn note(&mut self) {
        let counts = self.world.counts();
        let watch = self.world.watch();
        let marks = &mut self.marks;
        let mut hit = |is_reached: bool, name: &str| {
            if is_reached {
                marks.hit(name);
            }
        };
        let config = &self.chosen.config;
        hit(config.paths > 1 && self.ended > 0, "several-paths");
        hit(config.secure_ids, "secure-ids");
        hit(config.wide_buckets, "wide-buckets");
        hit(self.chosen.network_bits > 0, "networks-shared");
        hit(counts.lost > 0, "datagram-lost");
        hit(watch.responses_to_unverified > 0, "stranger-answered");
        hit(watch.unsolicited > 0, "answer-that-nobody-asked-for");
        hit(watch.garbage > 0, "garbage-received");
        hit(
            self.chosen.trial.name() == "churn" && counts.died > 0,
            "node-replaced",
        );
        let mut replacements = self
            .world
            .nodes()
            .map(|(_, n)| n.health(self.world.now()).replacements);
        hit(replacements.any(|count| count > 0), "spare-kept");
        let seen = self.world.watch().stores.seen;
        hit(seen.put > 0, "item-put");
        hit(seen.replaced > 0, "item-replaced");
        hit(seen.cas_rejected > 0, "cas-refused");
        hit(seen.old_rejected > 0, "old-sequence-refused");
        hit(seen.unsigned_rejected > 0, "wrong-signature-refused");
        hit(seen.old_tokens > 0, "token-of-the-period-before");
        hit(seen.bad_tokens > 0, "token-refused");
        hit(seen.announced > 0, "peer-announced");
        hit(seen.items > 0, "item-told");
        hit(seen.peers > 0, "peers-told");
        hit(seen.samples > 0, "sample-told");
        hit(seen.scrapes > 0, "scrape-told");
        let (items, peers) = self.storage.found;
        hit(items > 0, "item-found");
        hit(peers > 0, "peers-found");
        hit(self.storage.read > 0, "read-after-put");
        for lie in self.world.adversary().counts.keys() {
            hit(true, &format!("lie-{}", lie.name()));
        }
    }
}
