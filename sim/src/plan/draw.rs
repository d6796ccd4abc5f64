//! Generates a plan from a seed, using swarm testing: each seed enables only a few kinds of fault and injects them
//! often.

use super::{
    Affliction, DiskProfile, Menu, NetworkProfile, Outcast, PLAN_VERSION, PacketOrder, Plan,
    PowerCutProfile, Recipe, SwarmOption, recipe::Episodes,
};
use crate::{
    clock::ClockProfile,
    draw::{Domain, SeededRng},
};
use std::collections::BTreeMap;

const US: u64 = 1_000;
const MS: u64 = 1_000_000;

/// The entities of [`Domain::Plan`]. Each part of a plan draws independently of the others.
#[derive(Clone, Copy)]
enum Part {
    Shape = 1,
    Network,
    Disk,
    Clocks,
    Outcasts,
    ExtraNodes,
    SwarmOptions = 8,
    /// The first episode. Each later episode uses the next entity.
    Episode = 1_000,
}

impl Plan {
    /// Generates the plan of `seed` for a scenario with this menu.
    ///
    /// # Panics
    /// Panics if the menu is invalid, for example if it has no node counts or a zero duration.
    pub fn draw(seed: u64, menu: &Menu) -> Plan {
        Plan::draw_with_recipes(seed, menu).0
    }

    /// Like [`draw`](Self::draw). Also returns the recipe of each fault, by id.
    pub fn draw_with_recipes(seed: u64, menu: &Menu) -> (Plan, BTreeMap<u32, Recipe>) {
        let part = |part: Part| SeededRng::new(seed, Domain::Plan, part as u64);
        let mut shape = part(Part::Shape);
        let members = *shape.pick(&menu.node_counts);
        let extra_nodes = draw_extra_nodes(&mut part(Part::ExtraNodes), menu);
        let nodes = members + extra_nodes;
        let mut clock_rng = part(Part::Clocks);
        let drift = drift_bound(&mut clock_rng, menu);
        let mut plan = Plan {
            version: PLAN_VERSION,
            scenario: menu.scenario.clone(),
            lane: super::fast(),
            seed,
            seed_offset: 0,
            tight: false,
            swarm_options: swarm_options(&mut part(Part::SwarmOptions), menu),
            nodes,
            joining_nodes: extra_nodes,
            upgrade: false,
            horizon_ns: menu.horizon_ns,
            liveness_ns: menu.liveness_ns,
            network: network(&mut part(Part::Network), menu),
            disk: disk(&mut part(Part::Disk)),
            clocks: clocks(&mut clock_rng, menu, drift, nodes),
            drift_bound_ppm: drift,
            faults: Vec::new(),
            // With spare nodes, the final membership is not known yet.
            outcasts: match extra_nodes {
                0 => outcasts(&mut part(Part::Outcasts), menu, nodes),
                _ => Vec::new(),
            },
            fork: None,
            calls: None,
            events: Vec::new(),
        };
        let faults = faults(seed, &mut shape, menu, &plan, None);
        let recipes = faults.iter().map(|(fault, recipe)| (fault.id, *recipe));
        let recipes = recipes.collect();
        plan.faults
            .extend(faults.into_iter().map(|(fault, _)| fault));
        let checked = plan.check();
        assert_eq!(checked, Ok(()), "a generated plan must be valid");
        (plan, recipes)
    }

    /// Returns a variant of this plan: identical until `at_ns`, with new faults from just after that time. `variant`
    /// seeds the new faults. [`Menu::max_down`] limits only the new faults.
    pub fn vary(&self, menu: &Menu, at_ns: u64, variant: u64) -> Plan {
        let mut shape = SeededRng::new(variant, Domain::Plan, Part::Shape as u64);
        let from = at_ns + shape.magnitude(10 * US, menu.tempo_ns.max(MS));
        let mut plan = self.clone();
        plan.faults.retain(|fault| fault.at_ns <= at_ns);
        let first_id = plan.faults.iter().map(|fault| fault.id + 1).max();
        for (mut fault, _) in faults(variant, &mut shape, menu, self, Some(from)) {
            fault.id += first_id.unwrap_or(0);
            plan.faults.push(fault);
        }
        plan.faults.truncate(super::MAX_FAULTS);
        plan
    }
}

fn swarm_options(rng: &mut SeededRng, menu: &Menu) -> Vec<SwarmOption> {
    let on = menu
        .swarm_options
        .iter()
        .filter(|(_, share)| rng.chance(*share));
    on.map(|(option, _)| *option).collect()
}

/// Draws a probability rounded to millionths, so that it round-trips through JSON.
fn chance(rng: &mut SeededRng, low: f64, high: f64) -> f64 {
    let millionths = (low + rng.unit() * (high - low)) * 1e6;
    millionths.round() / 1e6
}

/// Draws a rate that is zero in half of the seeds, and log-uniform otherwise.
fn swarm_rate(rng: &mut SeededRng, highest: f64) -> f64 {
    let millionths = (highest * 1e6) as u64;
    let on = rng.chance(0.5);
    if on && millionths > 0 {
        rng.magnitude(1_000.min(millionths), millionths) as f64 / 1e6
    } else {
        0.0
    }
}

fn network(rng: &mut SeededRng, menu: &Menu) -> NetworkProfile {
    let max = menu.max_delay_ns.max(200 * US);
    let mean = rng.magnitude(100 * US, max);
    // The share of the mean that is jitter ranges from none to nearly all.
    let tail = (mean as f64 * rng.unit()) as u64;
    NetworkProfile {
        delay_min_ns: mean - tail,
        delay_tail_ns: tail,
        variation: if rng.chance(0.5) {
            chance(rng, 1.0, 4.0)
        } else {
            1.0
        },
        loss: swarm_rate(rng, menu.max_loss),
        duplication: swarm_rate(rng, menu.max_duplication),
        duplicate_within_ns: rng.magnitude(MS, menu.max_duplicate_ns.max(MS)),
        order: if rng.chance(0.6) {
            PacketOrder::Independent
        } else {
            PacketOrder::Sent
        },
        bytes_per_second: rng
            .chance(0.15)
            .then(|| rng.magnitude(2_000_000, 1_000_000_000)),
    }
}

fn disk(rng: &mut SeededRng) -> DiskProfile {
    let sync = rng.magnitude(20 * US, 4 * MS);
    let tail = (sync as f64 * rng.unit()) as u64;
    DiskProfile {
        read_ns: rng.magnitude(US, 200 * US),
        write_ns: rng.magnitude(US, 20 * US),
        sync_min_ns: sync - tail,
        sync_tail_ns: tail,
        sector_ns: rng.magnitude(100, 5 * US),
        short_io: if rng.chance(0.25) {
            chance(rng, 0.001, 0.2)
        } else {
            0.0
        },
        write_back: if rng.chance(0.5) {
            chance(rng, 0.01, 0.5)
        } else {
            0.0
        },
        power_cut: power_cut(rng),
        ..DiskProfile::default()
    }
}

fn power_cut(rng: &mut SeededRng) -> PowerCutProfile {
    let mut weights = [0.0; 4];
    // Loss is always enabled, since it is the most common effect of a power cut.
    let always = 1;
    for (index, weight) in weights.iter_mut().enumerate() {
        let drawn = chance(rng, 0.5, 4.0);
        if rng.chance(0.7) || index == always {
            *weight = drawn;
        }
    }
    let [keep, lose, tear, garbage] = weights;
    PowerCutProfile {
        lose_all: chance(rng, 0.1, 0.7),
        keep_all: chance(rng, 0.0, 0.1),
        keep,
        lose,
        tear,
        garbage,
        keep_length: chance(rng, 0.1, 0.9),
        keep_name: chance(rng, 0.1, 0.9),
        names_in_order: chance(rng, 0.0, 1.0),
    }
}

/// Draws the drift bound: either typical of a quartz oscillator, or anything up to the menu's maximum.
fn drift_bound(rng: &mut SeededRng, menu: &Menu) -> u32 {
    let usual = u64::from(menu.max_drift_ppm.clamp(1, 200));
    let max = u64::from(menu.max_drift_ppm);
    let large = rng.magnitude(usual, max.max(usual)) as u32;
    let largest = rng.chance(0.5);
    match rng.chance(0.5) {
        true if largest => menu.max_drift_ppm,
        true => large.min(menu.max_drift_ppm),
        false => (usual as u32).min(menu.max_drift_ppm),
    }
}

fn clocks(rng: &mut SeededRng, menu: &Menu, bound: u32, nodes: u32) -> Vec<ClockProfile> {
    let skewed = rng.chance(0.5);
    let drifting = rng.chance(0.5);
    let extreme = rng.chance(0.3);
    let bound = i64::from(bound);
    (0..nodes)
        .map(|_| {
            let sign = rng.chance(0.5);
            let offset = rng.unit() * menu.max_step_ns as f64;
            let drift = rng.range(0, 2 * bound as u64 + 1) as i64 - bound;
            let offset = if sign { offset } else { -offset };
            ClockProfile {
                offset_ns: if skewed { offset as i64 } else { 0 },
                drift_ppm: match (drifting, extreme) {
                    (true, true) => (bound * drift.signum()) as i32,
                    (true, false) => drift as i32,
                    (false, _) => 0,
                },
            }
        })
        .collect()
}

/// Draws the number of nodes that are not initial members.
fn draw_extra_nodes(rng: &mut SeededRng, menu: &Menu) -> u32 {
    let some = rng.range(1, 3) as u32;
    if rng.chance(menu.joining_nodes) {
        some
    } else {
        0
    }
}

/// Draws a minority of nodes that stay faulty.
fn outcasts(rng: &mut SeededRng, menu: &Menu, nodes: u32) -> Vec<Outcast> {
    let max = u64::from(nodes.saturating_sub(1) / 2);
    let count = rng.range(0, max.max(1)) as usize + 1;
    if !rng.chance(menu.outcasts) || max == 0 {
        return Vec::new();
    }
    let mut order: Vec<u32> = (0..nodes).collect();
    rng.shuffle(&mut order);
    let (outcasts, core) = order.split_at(count);
    let mut outcasts: Vec<Outcast> = outcasts
        .iter()
        .map(|node| Outcast {
            node: *node,
            kind: match rng.range(0, 5) {
                0 => Affliction::Down,
                1 => Affliction::Deaf,
                2 => Affliction::Mute,
                // With three nodes, it would form a majority with the node that it reaches, and could become leader.
                3 if nodes > 3 => Affliction::Bridged { to: core[0] },
                _ => Affliction::CutOff,
            },
        })
        .collect();
    outcasts.sort_by_key(|outcast| outcast.node);
    outcasts
}

/// Draws the recipes enabled for one seed, each with its weight.
fn swarm(rng: &mut SeededRng, menu: &Menu) -> Vec<(Recipe, u64)> {
    // Some seeds enable nearly all recipes, and some only one.
    let appetite = chance(rng, 0.15, 0.9);
    let mut chosen = Vec::new();
    for recipe in &menu.recipes {
        let weight = rng.range(1, 6);
        if rng.chance(appetite) {
            chosen.push((*recipe, weight));
        }
    }
    if chosen.is_empty() && !menu.recipes.is_empty() {
        chosen.push((*rng.pick(&menu.recipes), 1));
    }
    chosen
}

/// Draws faults for the nodes and clocks of `plan`. They begin at `from`, or soon after the start.
fn faults(
    seed: u64,
    shape: &mut SeededRng,
    menu: &Menu,
    plan: &Plan,
    from: Option<u64>,
) -> Vec<(super::Fault, Recipe)> {
    let recipes = swarm(shape, menu);
    let total: u64 = recipes.iter().map(|(_, weight)| weight).sum();
    let (low, high) = menu.episodes;
    let count = shape.range(u64::from(low), u64::from(high) + 1);
    if total == 0 || count == 0 {
        return Vec::new();
    }
    let gap = menu.horizon_ns / (count + 1);
    let haste = chance(shape, 0.0, 0.5);
    let mut episodes = Episodes::new(menu, plan.drift_bound_ppm, plan.nodes);
    let mut at = from.unwrap_or_else(|| shape.range(menu.tempo_ns, 10 * menu.tempo_ns + 1));
    let mut number = 0;
    while at < menu.horizon_ns {
        let mut rng = SeededRng::new(seed, Domain::Plan, Part::Episode as u64 + number);
        let mut lot = rng.range(0, total);
        let (recipe, _) = recipes
            .iter()
            .find(|(_, weight)| {
                if lot < *weight {
                    true
                } else {
                    lot -= weight;
                    false
                }
            })
            .expect("the drawn value is below the sum of weights");
        let end = episodes.add_episode(*recipe, at, &mut rng);
        // The next episode starts either right after this one starts, or after a gap.
        at = if rng.chance(haste) {
            at + rng.magnitude(menu.tempo_ns / 10 + 1, 4 * menu.tempo_ns + 1)
        } else {
            end.min(at + gap) + rng.exponential(gap)
        };
        number += 1;
    }
    episodes.finish()
}
