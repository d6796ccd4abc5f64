//! Expands each recipe into an episode of faults.

use super::{Fault, FaultKind, Loss, Menu, Recipe, Target};
use crate::draw::SeededRng;

const MS: u64 = 1_000_000;

/// The episodes of a plan that is being generated.
pub(super) struct Episodes<'a> {
    menu: &'a Menu,
    /// Maximum clock drift, in parts per million.
    drift: u32,
    nodes: u32,
    faults: Vec<(Fault, Recipe)>,
    /// The recipe of the current episode.
    recipe: Recipe,
    /// Intervals in which nodes may be down: start, end and number of nodes.
    down: Vec<(u64, u64, u32)>,
}

impl<'a> Episodes<'a> {
    pub(super) fn new(menu: &'a Menu, drift: u32, nodes: u32) -> Self {
        Episodes {
            menu,
            drift,
            nodes,
            faults: Vec::new(),
            recipe: Recipe::Partition,
            down: Vec::new(),
        }
    }

    /// Adds one episode starting at `at`. Returns the time at which its last fault begins or ends.
    pub(super) fn add_episode(&mut self, recipe: Recipe, at: u64, rng: &mut SeededRng) -> u64 {
        self.recipe = recipe;
        match recipe {
            Recipe::Partition => self.partition(at, rng),
            Recipe::Flap => self.flap(at, rng),
            Recipe::Bridge => self.bridge(at, rng),
            Recipe::OneWay => self.one_way(at, rng),
            Recipe::Depose => self.depose(at, rng),
            Recipe::Ambush => self.ambush(at, rng),
            Recipe::Splinter => self.splinter(at, rng),
            Recipe::LeaderHunt => self.leader_hunt(at, rng),
            Recipe::Kill => {
                let targets = self.pick_node(rng);
                self.kill(at, rng, targets)
            }
            Recipe::RollingKills => self.rolling_kills(at, rng),
            Recipe::CrashLoop => self.crash_loop(at, rng),
            Recipe::PowerCut => {
                let targets = self.pick_node(rng);
                self.power_cut(at, rng, targets)
            }
            Recipe::Blackout => self.blackout(at, rng),
            Recipe::Pause => {
                let targets = self.pick_node(rng);
                let until = at + rng.magnitude(50 * MS, 8_000 * MS);
                self.add(at, until, FaultKind::Pause { targets })
            }
            Recipe::Swizzle => self.swizzle(at, rng),
            Recipe::LossBurst => self.loss_burst(at, rng),
            Recipe::SlowDisk => self.slow_disk(at, rng),
            Recipe::SyncError => {
                let targets = self.pick_node(rng);
                let until = at + down_time(rng);
                self.add(at, until, FaultKind::SyncError { targets })
            }
            Recipe::ClockStep => self.clock_step(at, rng),
            Recipe::ClockDrift => self.clock_drift(at, rng),
            Recipe::LoseDisk => self.lose_disk(at, rng),
            Recipe::Amnesia => self.amnesia(at, rng),
            Recipe::WithholdNewTerms => self.late_responses(at, rng),
            Recipe::CutCandidates => self.cut_candidates(at, rng),
        }
    }

    /// Returns the faults and their recipes in order of start time. Their ids follow the order of generation.
    pub(super) fn finish(mut self) -> Vec<(Fault, Recipe)> {
        self.faults.truncate(super::MAX_FAULTS);
        self.faults
            .sort_by_key(|(fault, _)| (fault.at_ns, fault.id));
        self.faults
    }

    /// Adds a fault, unless it would begin after the horizon, and returns its end.
    fn add(&mut self, at: u64, until: u64, kind: FaultKind) -> u64 {
        let horizon = self.menu.horizon_ns;
        if at < horizon {
            let lasts = kind.lasts() && until < horizon;
            let fault = Fault {
                id: self.faults.len() as u32,
                at_ns: at,
                until_ns: lasts.then_some(until),
                kind,
            };
            self.faults.push((fault, self.recipe));
        }
        until
    }

    /// Adds a fault that takes `count` nodes down, unless that would exceed the menu's limit.
    fn take_down(&mut self, at: u64, until: u64, count: u32, kind: FaultKind) -> u64 {
        let max = self.menu.max_down.unwrap_or(u32::MAX);
        let already: u32 = self
            .down
            .iter()
            .filter(|(from, to, _)| *from < until && at < *to)
            .map(|(_, _, count)| count)
            .sum();
        if already.saturating_add(count) > max {
            return at;
        }
        self.down.push((at, until, count));
        self.add(at, until, kind)
    }

    fn kill(&mut self, at: u64, rng: &mut SeededRng, targets: Vec<Target>) -> u64 {
        let until = at + down_time(rng);
        self.take_down(at, until, 1, FaultKind::Kill { targets })
    }

    fn power_cut(&mut self, at: u64, rng: &mut SeededRng, targets: Vec<Target>) -> u64 {
        let until = at + down_time(rng);
        self.take_down(at, until, 1, FaultKind::PowerCut { targets })
    }

    /// Picks one node, often the leader.
    fn pick_node(&self, rng: &mut SeededRng) -> Vec<Target> {
        let node = rng.range(0, u64::from(self.nodes)) as u32;
        vec![match rng.range(0, 10) {
            0..5 => Target::Leader,
            5..8 => Target::Follower,
            _ => Target::Node(node),
        }]
    }

    /// Picks one side of a partition. With two or more nodes, it is a non-empty proper subset.
    fn side(&self, rng: &mut SeededRng) -> Vec<Target> {
        let max = u64::from(self.nodes.max(2));
        if rng.chance(0.5) {
            // The leader in a minority: it stays leader but cannot commit.
            let minority = rng.range(1, max / 2 + 1) as usize;
            let mut side = vec![Target::Leader];
            side.resize(minority, Target::Follower);
            return side;
        }
        let mut nodes: Vec<u32> = (0..self.nodes).collect();
        rng.shuffle(&mut nodes);
        let size = rng.range(1, max) as usize;
        nodes.truncate(size);
        nodes.sort_unstable();
        nodes.into_iter().map(Target::Node).collect()
    }

    fn partition(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let side = self.side(rng);
        let until = at + rng.magnitude(500 * MS, 8_000 * MS);
        self.add(at, until, FaultKind::Partition { side })
    }

    fn flap(&mut self, mut at: u64, rng: &mut SeededRng) -> u64 {
        let side = self.side(rng);
        for _ in 0..rng.range(2, 6) {
            let until = at + rng.magnitude(100 * MS, 1_500 * MS);
            let side = side.clone();
            self.add(at, until, FaultKind::Partition { side });
            at = until + rng.magnitude(50 * MS, 1_000 * MS);
        }
        at
    }

    fn bridge(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let mut side = self.side(rng);
        // Leave at least one node other than the bridge on the far side.
        side.truncate((self.nodes.max(3) - 2) as usize);
        let bridge = if rng.chance(0.3) {
            Target::Leader
        } else {
            Target::Follower
        };
        let until = at + rng.magnitude(1_000 * MS, 8_000 * MS);
        self.add(at, until, FaultKind::Bridge { side, bridge })
    }

    fn one_way(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let some = self.pick_node(rng);
        let others = if rng.chance(0.6) {
            vec![Target::All]
        } else {
            vec![Target::Follower]
        };
        let (from, to) = if rng.chance(0.5) {
            (some, others)
        } else {
            (others, some)
        };
        let until = at + rng.magnitude(500 * MS, 6_000 * MS);
        self.add(at, until, FaultKind::OneWay { from, to })
    }

    fn depose(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let tempo = self.menu.tempo_ns;
        let targets = vec![Target::Leader];
        let cut = if rng.chance(0.3) {
            FaultKind::Isolate { targets }
        } else {
            FaultKind::Partition { side: targets }
        };
        let healed = self.add(at, at + rng.magnitude(2 * tempo, 10 * tempo), cut);
        // Around the time at which the old leader rejoins.
        let strike = healed - tempo / 2 + rng.range(0, 2 * tempo);
        let targets = vec![Target::Leader];
        if rng.chance(0.5) {
            self.kill(strike, rng, targets);
        } else {
            self.power_cut(strike, rng, targets);
        };
        healed.max(strike)
    }

    fn splinter(&mut self, mut at: u64, rng: &mut SeededRng) -> u64 {
        let tempo = self.menu.tempo_ns;
        let majority = u64::from(self.nodes / 2 + 1);
        for _ in 0..rng.range(3, 9) {
            // The leader and some followers, up to a majority. The other nodes miss different entries in each round.
            let mut side = vec![Target::Leader];
            side.resize(rng.range(1, majority + 1) as usize, Target::Follower);
            let isolation = rng.magnitude(tempo / 8 + 1, 3 * tempo);
            self.add(at, at + isolation, FaultKind::Partition { side });
            let targets = vec![Target::Leader];
            let strike = at + isolation;
            let back = strike + rng.magnitude(tempo / 4 + 1, 6 * tempo);
            let kind = if rng.chance(0.5) {
                FaultKind::Kill { targets }
            } else {
                FaultKind::PowerCut { targets }
            };
            self.take_down(strike, back, 1, kind);
            at = strike + rng.magnitude(tempo / 4 + 1, 4 * tempo);
        }
        at
    }

    fn ambush(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let tempo = self.menu.tempo_ns;
        let until = at + rng.magnitude(5 * tempo, 40 * tempo);
        let lives_ns = rng.magnitude(MS, tempo / 2 + 2 * MS);
        let down_ns = rng.magnitude(tempo / 4 + 1, 10 * tempo);
        self.add(at, until, FaultKind::Ambush { lives_ns, down_ns })
    }

    /// Partitions the leader so that the others elect a new one. The old leader then receives their delayed responses,
    /// and learns of the new term only later.
    fn late_responses(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let tempo = self.menu.tempo_ns;
        let leader = vec![Target::Leader];
        let all = vec![Target::All];
        let back = at + rng.magnitude(2 * tempo, 10 * tempo);
        let from = all.clone();
        let to = leader.clone();
        self.add(at, back, FaultKind::Hold { from, to });
        let mute = at + rng.magnitude(1 + tempo / 30, tempo);
        let from = leader;
        let to = all;
        self.add(mute, back, FaultKind::OneWay { from, to });
        let delivered_at = back + rng.magnitude(1 + tempo / 10, 10 * tempo);
        self.add(at, delivered_at, FaultKind::WithholdNewTerms)
    }

    fn cut_candidates(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let tempo = self.menu.tempo_ns;
        let until = at + rng.magnitude(4 * tempo, 30 * tempo);
        let cut_ns = rng.magnitude(1 + tempo / 4, 10 * tempo);
        self.kill(at, rng, vec![Target::Leader]);
        self.add(at, until, FaultKind::CutCandidates { cut_ns })
    }

    fn leader_hunt(&mut self, mut at: u64, rng: &mut SeededRng) -> u64 {
        let tempo = self.menu.tempo_ns;
        for _ in 0..rng.range(2, 6) {
            let targets = vec![Target::Leader];
            let until = at + rng.magnitude(tempo / 2 + 1, 8 * tempo);
            match rng.range(0, 6) {
                0 => self.add(at, until, FaultKind::Isolate { targets }),
                1 => self.add(at, until, FaultKind::Partition { side: targets }),
                2 => self.add(at, until, FaultKind::Pause { targets }),
                3 => {
                    let to = vec![Target::All];
                    self.add(at, until, FaultKind::OneWay { from: targets, to })
                }
                4 => self.kill(at, rng, targets),
                _ => self.power_cut(at, rng, targets),
            };
            at += rng.magnitude(tempo / 4 + 1, 5 * tempo);
        }
        at
    }

    fn rolling_kills(&mut self, mut at: u64, rng: &mut SeededRng) -> u64 {
        let mut nodes: Vec<u32> = (0..self.nodes).collect();
        rng.shuffle(&mut nodes);
        nodes.truncate(7);
        let overlap = rng.chance(0.5);
        for node in nodes {
            let back = self.kill(at, rng, vec![Target::Node(node)]);
            let delay = rng.magnitude(50 * MS, 1_500 * MS);
            at = if overlap { at } else { back } + delay;
        }
        at
    }

    fn crash_loop(&mut self, mut at: u64, rng: &mut SeededRng) -> u64 {
        let node = rng.range(0, u64::from(self.nodes)) as u32;
        for _ in 0..rng.range(2, 6) {
            let targets = vec![Target::Node(node)];
            let until = at + rng.magnitude(50 * MS, 1_000 * MS);
            let kind = if rng.chance(0.5) {
                FaultKind::Kill { targets }
            } else {
                FaultKind::PowerCut { targets }
            };
            // Soon enough to hit a recovery that has just begun.
            at = self.take_down(at, until, 1, kind) + rng.magnitude(MS, 1_000 * MS);
        }
        at
    }

    fn blackout(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let mut nodes: Vec<u32> = (0..self.nodes).collect();
        rng.shuffle(&mut nodes);
        if rng.chance(0.25) && nodes.len() > 1 {
            nodes.pop();
        }
        let together = at + down_time(rng);
        if rng.chance(0.5) {
            let count = nodes.len() as u32;
            nodes.sort_unstable();
            let targets = if count == self.nodes {
                vec![Target::All]
            } else {
                nodes.into_iter().map(Target::Node).collect()
            };
            return self.take_down(at, together, count, FaultKind::PowerCut { targets });
        }
        // Power fails everywhere at once, and returns machine by machine.
        let mut last = at;
        for node in nodes {
            let targets = vec![Target::Node(node)];
            last = last.max(self.power_cut(at, rng, targets));
        }
        last
    }

    fn swizzle(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let mut nodes: Vec<u32> = (0..self.nodes).collect();
        rng.shuffle(&mut nodes);
        let size = rng.range(1, u64::from(self.nodes) + 1).min(7) as usize;
        nodes.truncate(size);
        let mut ends: Vec<u64> = Vec::new();
        let mut clogged = at + (nodes.len() as u64) * 300 * MS;
        for _ in &nodes {
            clogged += rng.magnitude(20 * MS, 1_500 * MS);
            ends.push(clogged);
        }
        rng.shuffle(&mut ends);
        let mut begin = at;
        for (node, end) in nodes.into_iter().zip(ends) {
            let mut from = vec![Target::Node(node)];
            let mut to = vec![Target::All];
            if rng.chance(0.5) {
                std::mem::swap(&mut from, &mut to);
            }
            self.add(begin, end, FaultKind::Hold { from, to });
            begin += rng.range(MS, 300 * MS);
        }
        clogged
    }

    fn loss_burst(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let all = vec![Target::All];
        let (from, to) = match rng.range(0, 3) {
            0 => (all.clone(), all),
            1 => (self.pick_node(rng), all),
            _ => (all, self.pick_node(rng)),
        };
        let probability = rng.range(100, 900) as f64 / 1_000.0;
        let until = at + rng.magnitude(500 * MS, 8_000 * MS);
        self.add(
            at,
            until,
            FaultKind::Loss {
                from,
                to,
                probability,
            },
        )
    }

    fn slow_disk(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        if rng.chance(0.3) {
            return self.slow_voter(at, rng);
        }
        let targets = self.pick_node(rng);
        let factor = rng.magnitude(3, 100) as u32;
        let until = at + rng.magnitude(500 * MS, 8_000 * MS);
        let kind = FaultKind::SlowDisk { targets, factor };
        self.add(at, until, kind);
        if rng.chance(0.4) {
            let targets = self.pick_node(rng);
            let strike = rng.range(at, until);
            self.power_cut(strike, rng, targets);
        }
        until
    }

    /// Slows a node's disk until one batch outlasts an election. Entries, the next term and more entries then queue up
    /// in a single batch, during which power fails.
    fn slow_voter(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let tempo = self.menu.tempo_ns;
        let slow = Target::Node(rng.range(0, u64::from(self.nodes)) as u32);
        let factor = rng.magnitude(100, 2_000) as u32;
        let until = at + rng.magnitude(6 * tempo, 30 * tempo);
        let targets = vec![slow];
        self.add(at, until, FaultKind::SlowDisk { targets, factor });
        let election = at + rng.magnitude(tempo / 2 + 1, 3 * tempo);
        self.kill(election, rng, vec![Target::Leader]);
        let strike = election + rng.range(0, 2 * tempo);
        self.power_cut(strike, rng, vec![slow]);
        until
    }

    /// Loses a node's disk. Often the leader, which holds the most data, is then killed while the node rejoins empty.
    fn lose_disk(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let targets = if rng.chance(0.7) {
            vec![Target::Follower]
        } else {
            self.pick_node(rng)
        };
        let loss = *rng.pick(&[Loss::Everything, Loss::Everything, Loss::Log, Loss::Vote]);
        let until = at + rng.magnitude(20 * MS, 2_000 * MS);
        let end = self.take_down(at, until, 1, FaultKind::LoseDisk { targets, loss });
        if !rng.chance(0.6) {
            return end;
        }
        let strike = until + rng.magnitude(MS, 2 * self.menu.tempo_ns);
        self.kill(strike, rng, vec![Target::Leader]).max(end)
    }

    fn amnesia(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let tempo = self.menu.tempo_ns;
        let mut nodes: Vec<Target> = (0..self.nodes).map(Target::Node).collect();
        rng.shuffle(&mut nodes);
        let side = nodes[..(nodes.len() / 2).max(1)].to_vec();
        let targets = nodes.split_off(nodes.len() - 1);
        let loss = Loss::Everything;
        let lost = at + rng.magnitude(tempo, 8 * tempo);
        let back = lost + rng.magnitude(20 * MS, 500 * MS);
        let healed = back + rng.magnitude(1 + tempo / 30, 3 * tempo);
        self.add(at, healed, FaultKind::Partition { side });
        self.take_down(lost, back, 1, FaultKind::LoseDisk { targets, loss });
        self.kill(healed, rng, vec![Target::Leader])
    }

    fn clock_step(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let targets = self.pick_node(rng);
        let max = self.menu.max_step_ns;
        if max > 0 {
            let size = rng.magnitude(max.min(MS), max) as i64;
            let delta_ns = if rng.chance(0.5) { size } else { -size };
            self.add(at, at, FaultKind::ClockStep { targets, delta_ns });
        }
        at
    }

    fn clock_drift(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        if rng.chance(0.5) {
            return self.slow_leader(at, rng);
        }
        let targets = self.pick_node(rng);
        let max = self.drift as i32;
        let drift_ppm = if rng.chance(0.5) { max } else { -max };
        let until = at + rng.magnitude(1_000 * MS, 20_000 * MS);
        self.add(at, until, FaultKind::ClockDrift { targets, drift_ppm })
    }

    /// Repeatedly partitions the leader while its clock is as slow, and the others' as fast, as allowed. The others'
    /// timeouts can then expire while the leader still considers its lease valid.
    fn slow_leader(&mut self, at: u64, rng: &mut SeededRng) -> u64 {
        let tempo = self.menu.tempo_ns;
        let max = self.drift as i32;
        let others = vec![Target::Follower; self.nodes.clamp(2, 10) as usize - 1];
        let mut strike = at;
        for _ in 0..rng.range(2, 5) {
            strike += rng.magnitude(tempo / 2 + 1, 8 * tempo);
            let healed = strike + rng.magnitude(2 * tempo, 10 * tempo);
            for (targets, drift_ppm) in [(vec![Target::Leader], -max), (others.clone(), max)] {
                self.add(strike, healed, FaultKind::ClockDrift { targets, drift_ppm });
            }
            let side = vec![Target::Leader];
            self.add(strike + 1, healed, FaultKind::Partition { side });
            strike = healed;
        }
        strike
    }
}

/// Draws a node's downtime.
fn down_time(rng: &mut SeededRng) -> u64 {
    rng.magnitude(100 * MS, 5_000 * MS)
}
