//! Checks for lookups, routing tables and the overlay as a whole.

use super::{World, byzantine::Lie, choose::Chosen};
use crate::reference;
use holdfast_kademlia::{Finished, Id};
use holdfast_sim::check::Violation;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddrV4,
    ops::Range,
};

const MS: u64 = 1_000_000;
const SECOND: u64 = 1_000 * MS;
const MINUTE: u64 = 60 * SECOND;

/// The deadline for a lookup, regardless of peer behaviour: its query budget times the time for which a query holds a
/// slot.
pub const ENDS_WITHIN: u64 = 60 * SECOND;
/// The minimum delay before a query to an unresponsive node is retried, in nanoseconds.
const MIN_TIMEOUT: u64 = 100 * MS;
/// The age at which a new node is expected to be known to others.
const KNOWN_AFTER: u64 = 3 * MINUTE;
/// The memory limit of a node in bytes, excluding lookups and data stored for others, which have their own limits.
pub const NODE_BYTES: usize = 48 << 10;
/// The memory limit per lookup path in bytes, for its candidates and steps.
pub const PATH_BYTES: usize = 40 << 10;
/// The limit on the mean datagrams per second that an idle node sends.
pub const IDLE_RATE: f64 = 1.0;
/// The maximum number of pending events per node: wakeups, stale wakeups and the end of its session.
const EVENTS_PER_NODE: usize = 10;
/// The time within which some contact in a bucket must respond. Buckets are refreshed after 15 minutes of inactivity.
const REFRESHED_WITHIN: u64 = 18 * MINUTE;
/// The accepted probability of exceeding a bound by chance alone.
const UNLIKELY: f64 = 1e-7;

/// An in-flight lookup.
#[derive(Clone, Debug)]
pub struct PendingLookup {
    /// The start time.
    pub at: u64,
    /// The closest nodes at the start, excluding the requester.
    pub expected: Vec<(Id, u32)>,
    /// Nodes that started by this time are known to others.
    pub known_since: u64,
    /// Whether the requester has run lookups before, and so has round-trip time estimates.
    pub is_warm: bool,
}

/// Statistics summed over lookups.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tally {
    /// The number of completed lookups.
    pub ended: u64,
    /// The number of completed lookups that missed the closest node.
    pub missed: u64,
    /// The sum of recalls, each the fraction of the true closest nodes found.
    pub recall: f64,
    /// The sum of hops to the closest node.
    pub hops: u64,
    /// The number of lookups above the expected 99th percentile of hops.
    pub long: u64,
    /// The number of lookups by nodes that had run lookups before.
    pub warm: u64,
    /// The total duration of those lookups, in nanoseconds.
    pub duration: u64,
    /// The total number of queries and responses.
    pub messages: u64,
}

/// The bounds that a round must meet.
#[derive(Clone, Copy, Debug, Default)]
pub struct Expected {
    /// The probability that a lookup misses the closest node.
    pub miss: f64,
    /// The mean fraction of the closest nodes found. 0 disables the check.
    pub recall: f64,
    /// The mean hop count. `None` disables the check.
    pub hops: Option<f64>,
    /// The mean lookup time of nodes that have run lookups before, in nanoseconds. `None` disables the check.
    pub duration: Option<u64>,
    /// The mean number of queries and responses.
    pub messages: f64,
}

/// Returns the expected mean and 99th percentile of the hops to the closest node among `nodes` nodes.
///
/// The mean is that of an independent simulation of plain Kademlia with k = 8 and full tables: 2.28, 2.93, 3.61 and
/// 4.27 hops for 10^3 to 10^6 nodes, and up to a half more with dead contacts.
pub fn usual_hops(nodes: u32, dead_percent: u32, k: usize) -> (f64, u32) {
    let magnitude = (f64::from(nodes) / 1_000.0).log10();
    let mean = 2.28 + 0.66 * magnitude + 0.01 * f64::from(dead_percent);
    let longest = (f64::from(nodes) / k as f64).log2() / 3.0;
    (mean, longest.ceil() as u32 + 2)
}

/// Returns the maximum number of events of probability `p` in `count` trials that chance can explain.
pub fn allowed(count: u64, p: f64) -> u64 {
    if p <= 0.0 {
        return 0;
    }
    // Sum the terms of the Poisson distribution until the remaining tail is negligible.
    let mean = count as f64 * p;
    let mut term = (-mean).exp();
    let mut below = 0.0;
    let mut max = 0;
    while 1.0 - below > UNLIKELY && max < count {
        below += term;
        max += 1;
        term *= mean / max as f64;
    }
    max.saturating_sub(1).max(u64::from(mean > 0.0))
}

impl Tally {
    /// Adds a completed lookup.
    pub fn add(
        &mut self,
        pending: &PendingLookup,
        end: &Finished<SocketAddrV4>,
        world: &World,
        longest: u32,
    ) {
        let now = world.now();
        let is_expected = |(id, node): &&(Id, u32)| {
            let is_there = world.node(*node).is_some_and(|core| core.id() == *id);
            let began = world.watch().began_at(*node);
            is_there && (began <= pending.known_since || now - began >= KNOWN_AFTER)
        };
        let k = world.config().k;
        let expected: Vec<_> = pending
            .expected
            .iter()
            .filter(is_expected)
            .take(k)
            .collect();
        let has = |id: Id| end.closest.iter().any(|contact| contact.id == id);
        // Sybils can push honest nodes out of the result, so reaching the closest node is enough.
        let reached = |id: Id| {
            let mut steps = end.steps.iter();
            steps.any(|step| step.contact.id == id && step.responded_after.is_some())
        };
        self.ended += 1;
        if let Some((closest, _)) = expected.first()
            && !has(*closest)
            && !reached(*closest)
        {
            self.missed += 1;
        }
        let found = expected.iter().filter(|(id, _)| has(*id)).count();
        self.recall += match expected.len() {
            0 => 1.0,
            count => found as f64 / count as f64,
        };
        self.hops += u64::from(end.hops);
        self.long += u64::from(end.hops > longest);
        self.messages += end.steps.len() as u64 + u64::from(end.replies);
        if pending.is_warm {
            self.warm += 1;
            self.duration += end.found_after;
        }
    }

    /// Checks the statistics against `expected`.
    pub fn check(&self, expected: &Expected) -> Result<(), Violation> {
        if self.ended == 0 {
            return Ok(());
        }
        let count = self.ended as f64;
        let max = allowed(self.ended, expected.miss);
        if self.missed > max {
            let message = format!(
                "{} of {} lookups missed the closest node; at most {max} allowed",
                self.missed, self.ended
            );
            return Err(Violation::new("finds-closest", message));
        }
        // The standard deviation of recall is below 0.2 for one lookup, and shrinks with more lookups.
        let recall = self.recall / count;
        let min = expected.recall - 6.0 * 0.2 / count.sqrt();
        if expected.recall > 0.0 && recall < min {
            let message =
                format!("recall of the closest nodes is {recall:.3}, expected at least {min:.3}");
            return Err(Violation::new("recall", message));
        }
        if let Some(mean) = expected.hops {
            let hops = self.hops as f64 / count;
            let max = mean * 1.1 + 6.0 * 0.7 / count.sqrt();
            if hops > max {
                let message = format!("{hops:.2} hops on average, more than {max:.2}");
                return Err(Violation::new("hops", message));
            }
            let max = allowed(self.ended, 0.01);
            if self.long > max {
                let message = format!(
                    "{} of {} lookups took too many hops; at most {max} allowed",
                    self.long, self.ended
                );
                return Err(Violation::new("hops", message));
            }
        }
        if let Some(mean) = expected.duration
            && self.warm >= 10
            && self.duration / self.warm > mean
        {
            let message = format!(
                "lookups took {} ms on average, more than {}",
                self.duration / self.warm / MS,
                mean / MS
            );
            return Err(Violation::new("lookup-time", message));
        }
        let messages = self.messages as f64 / count;
        if messages > expected.messages {
            let message = format!(
                "{messages:.1} queries and responses per lookup, more than {:.1}",
                expected.messages
            );
            return Err(Violation::new("lookup-messages", message));
        }
        Ok(())
    }
}

/// Checks the result of one lookup.
pub fn check_end(node: u32, end: &Finished<SocketAddrV4>, world: &World) -> Result<(), Violation> {
    let config = world.config();
    if end.steps.len() > config.lookup_queries {
        let message = format!(
            "a lookup sent {} queries, exceeding its budget",
            end.steps.len()
        );
        return Err(Violation::new("lookup-budget", message).at(node));
    }
    if end.closest.len() > config.k {
        let message = format!("a lookup returned {} nodes, more than k", end.closest.len());
        return Err(Violation::new("lookup-result", message).at(node));
    }
    let distances = end.closest.iter().map(|c| end.target.distance(c.id));
    if !distances.is_sorted() {
        let message = "the lookup result is not sorted by distance".to_owned();
        return Err(Violation::new("lookup-result", message).at(node));
    }
    for contact in &end.closest {
        if !world
            .watch()
            .has_responded(node, contact.address, contact.id)
        {
            let message = format!(
                "a lookup returned {} at {}, but that address never responded with that id",
                contact.id, contact.address
            );
            return Err(Violation::new("lookup-result", message).at(node));
        }
    }
    let mut queries: Vec<_> = end
        .steps
        .iter()
        .map(|step| {
            let has_responded = step.responded_after.is_some();
            (
                step.contact.address,
                step.contact.id,
                step.queried_after,
                has_responded,
            )
        })
        .collect();
    queries.sort_unstable();
    for queries in queries.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1)) {
        // An unresponsive node is retried only once, and only after a delay.
        let is_patient = |two: &[(_, Id, u64, _)]| two[1].2 - two[0].2 >= MIN_TIMEOUT;
        if queries.len() > 2 || !queries.windows(2).all(is_patient) {
            let message = format!("a lookup queried {} {} times", queries[0].0, queries.len());
            return Err(Violation::new("lookup-result", message).at(node));
        }
    }
    for queries in queries.chunk_by(|a, b| a.0 == b.0) {
        // A second id at an address is queried only if the node there responded with it instead of the expected one.
        let ids: BTreeSet<Id> = queries.iter().map(|queries| queries.1).collect();
        let responded: BTreeSet<Id> = queries.iter().filter(|a| a.3).map(|a| a.1).collect();
        if ids.len() > 2 || responded.len() > 1 {
            let message = format!(
                "a lookup queried {} different ids at {}",
                ids.len(),
                queries[0].0
            );
            return Err(Violation::new("lookup-result", message).at(node));
        }
    }
    Ok(())
}

/// Checks the routing table invariants of the selected nodes. They concern internal state, so nothing is checked unless
/// `is_inside`.
pub fn check_tables(
    world: &World,
    is_chosen: impl Fn(u32) -> bool,
    is_inside: bool,
) -> Result<(), Violation> {
    if !is_inside {
        return Ok(());
    }
    for (node, core) in world.nodes().filter(|(node, _)| is_chosen(*node)) {
        check_table(node, world).map_err(|violation| violation.at(node))?;
        let stored = core.items().heap_bytes() + core.peers().heap_bytes();
        let bytes = core.bytes() - stored;
        let paths = core.lookups() * core.config().paths.max(1);
        if bytes > NODE_BYTES + paths * PATH_BYTES {
            let message = format!("a node with {} lookups uses {bytes} bytes", core.lookups());
            return Err(Violation::new("memory", message).at(node));
        }
        core.check();
    }
    let waiting = world.waiting() - world.under_way();
    let max = world.nodes().count() * EVENTS_PER_NODE + world.len() as usize;
    if waiting > max {
        let message = format!("{waiting} timers are pending, more than {max}");
        return Err(Violation::new("timers", message));
    }
    Ok(())
}

/// Checks that each selected node stores what was put to it.
pub fn check_stores(world: &World, is_chosen: impl Fn(u32) -> bool) -> Result<(), Violation> {
    let stores = &world.watch().stores;
    for (node, core) in world.nodes().filter(|(node, _)| is_chosen(*node)) {
        let checked = stores.check_all(world.now(), node, core);
        checked.map_err(|(property, message)| Violation::new(property, message).at(node))?;
    }
    Ok(())
}

fn check_table(node: u32, world: &World) -> Result<(), Violation> {
    let Some(core) = world.node(node) else {
        return Ok(());
    };
    let own = core.id();
    let table = core.table();
    let config = core.config();
    let structure = |message: String| Err(Violation::new("structure", message));
    let last = table.depth();
    let mut counts = vec![0; last as usize + 1];
    let mut networks: Vec<(u32, u32)> = Vec::new();
    let mut addresses: Vec<SocketAddrV4> = Vec::new();
    let mut before = 0;
    for contact in table.contacts() {
        let depth = own.shared_bits(contact.id).min(last);
        if depth < before {
            return structure(format!("{} is in the wrong bucket", contact.id));
        }
        before = depth;
        counts[depth as usize] += 1;
        if contact.id == own {
            return structure("a node is in its own routing table".into());
        }
        networks.push((depth, u32::from(*contact.address.ip()) >> 8));
        addresses.push(contact.address);
        if !world
            .watch()
            .has_responded(node, contact.address, contact.id)
        {
            let message = format!(
                "{} at {} is in a routing table but has never responded",
                contact.id, contact.address
            );
            return Err(Violation::new("poisoning", message));
        }
        let ip = (*contact.address.ip()).into();
        if config.secure_ids && !reference::is_secure_id(contact.id, ip) {
            let message = format!("{} is not a valid id for {}", contact.id, contact.address);
            return Err(Violation::new("poisoning", message));
        }
    }
    for (depth, count) in counts.into_iter().enumerate() {
        let capacity = match (config.wide_buckets, depth) {
            (true, 0..4) => config.k << (4 - depth),
            (false, 0..2) => config.k * 2,
            _ => config.k,
        };
        if count > capacity {
            return structure(format!("bucket {depth} has {count} contacts"));
        }
    }
    addresses.sort_unstable();
    if addresses.windows(2).any(|two| two[0] == two[1]) {
        return structure("two contacts have the same address".into());
    }
    networks.sort_unstable();
    let mut crowds = networks.chunk_by(|a, b| a == b);
    if crowds.any(|crowd| crowd.len() > config.per_network) {
        return structure("a bucket has too many contacts from one subnet".into());
    }
    Ok(())
}

/// A timestamp and the table depth (number of buckets minus one) of each node alive at that time.
#[derive(Clone, Debug)]
pub struct Depths(u64, BTreeMap<u32, u32>);

impl Depths {
    /// Captures the current depths.
    pub fn of(world: &World) -> Self {
        let nodes = world
            .nodes()
            .map(|(node, core)| (node, core.table().depth()));
        Depths(world.now(), nodes.collect())
    }
}

/// Checks that every bucket that existed at `then`, and has a live node in its range, has had a recent response. A
/// bucket split off since then is as fresh as its parent.
pub fn check_refreshed(then: &Depths, world: &World) -> Result<(), Violation> {
    let now = world.now();
    assert!(
        now - then.0 >= REFRESHED_WITHIN,
        "enough time must have passed for a refresh"
    );
    for (node, core) in world.nodes() {
        let Some(depth) = then.1.get(&node) else {
            continue;
        };
        let own = core.id();
        if now - world.watch().began_at(node) < REFRESHED_WITHIN {
            continue;
        }
        for depth in 0..*depth {
            let last_response = world.watch().last_response(node, depth);
            if last_response.saturating_add(REFRESHED_WITHIN) >= now {
                continue;
            }
            let mut lives = world.census().entries().iter();
            let is_there = |(id, other): &(Id, u32)| {
                let age = now - world.watch().began_at(*other);
                own.shared_bits(*id) == depth && age >= REFRESHED_WITHIN + KNOWN_AFTER
            };
            if lives.any(is_there) {
                let minutes = (now - last_response) / MINUTE;
                let message =
                    format!("no contact in bucket {depth} has been seen for {minutes} minutes");
                return Err(Violation::new("refresh", message).at(node));
            }
        }
    }
    Ok(())
}

/// Checks that nodes that have just joined have filled their distant buckets (Maymounkov and Mazières 2002, section 2.3).
/// A bucket that splits off after the join waits for the next refresh.
pub fn check_joined(world: &World, nodes: Range<u32>) -> Result<(), Violation> {
    let mut buckets = 0;
    let mut sparse = 0;
    for core in nodes.filter_map(|node| world.node(node)) {
        for depth in 0..core.table().depth() {
            let is_inside = |id: &Id| core.id().shared_bits(*id) == depth;
            let existing = world.census().entries().iter().map(|(id, _)| *id);
            let known = core.table().contacts().map(|contact| contact.id);
            buckets += 1;
            sparse += u32::from(
                known.filter(is_inside).count() < existing.filter(is_inside).count().min(8) / 2,
            );
        }
    }
    if sparse * 4 <= buckets {
        return Ok(());
    }
    let message =
        format!("{sparse} of {buckets} buckets of the newest nodes are less than half full");
    Err(Violation::new("refresh", message))
}

/// Checks that live, responsive contacts were not evicted.
pub fn check_retained(
    before: &[(u32, Vec<(Id, SocketAddrV4)>)],
    world: &World,
) -> Result<(), Violation> {
    for (node, contacts) in before {
        let Some(core) = world.node(*node) else {
            continue;
        };
        for (id, address) in contacts {
            let is_there = world.addresses().index(*address).is_some_and(|other| {
                let core = world.node(other);
                core.is_some_and(|core| core.id() == *id) && !world.is_adversary(other)
            });
            let mut retained = core.table().contacts();
            if is_there && !retained.any(|contact| contact.id == *id && contact.address == *address)
            {
                let message = format!("{id} at {address} is alive but was evicted");
                return Err(Violation::new("long-lived-stay", message).at(*node));
            }
        }
    }
    Ok(())
}

/// Returns the contacts of every routing table.
pub fn contacts(world: &World) -> Vec<(u32, Vec<(Id, SocketAddrV4)>)> {
    let tables = world.nodes().map(|(node, core)| {
        let contacts = core.table().contacts();
        (node, contacts.map(|c| (c.id, c.address)).collect())
    });
    tables.collect()
}

/// Returns the probability that a query or its response is lost. Neither is retransmitted.
fn unheard(chosen: &Chosen) -> f64 {
    2.2 * chosen.links.loss
}

/// Returns the bounds for plain lookups when `dead_percent` percent of all contacts are dead.
pub fn expected(chosen: &Chosen, dead_percent: u32) -> Expected {
    let (hops, _) = usual_hops(chosen.nodes, dead_percent, chosen.config.k);
    let dead = f64::from(dead_percent) / 100.0;
    // Paths run in parallel and are disjoint.
    let paths = chosen.config.paths as f64;
    let is_plain = chosen.config.paths == 1 && chosen.network_bits == 0;
    Expected {
        miss: match dead_percent {
            0 => 0.0005,
            1..=20 => 0.002,
            _ => 0.008,
        } + unheard(chosen),
        recall: match dead_percent {
            0 => 1.0,
            1..=20 => 0.96,
            _ => 0.84,
        } - unheard(chosen),
        hops: is_plain.then_some(hops),
        duration: Some(((1_200.0 + 4_000.0 * (dead + unheard(chosen))) * MS as f64) as u64),
        messages: (34.0 + 40.0 * dead + 8.0 * (chosen.config.alpha as f64 - 3.0)) * paths,
    }
}

/// Returns the bounds while nodes die, restart or are muted: `percent` percent of the contacts may not respond, and the
/// tables are stale.
pub fn while_changing(chosen: &Chosen, percent: u32) -> Expected {
    let plain = expected(chosen, percent);
    Expected {
        miss: 0.02 + unheard(chosen) + 0.0005 * f64::from(percent),
        recall: plain.recall.min(0.9) - 0.1,
        hops: None,
        duration: plain.duration.map(|duration| duration * 3 / 2),
        messages: plain.messages * 1.5,
    }
}

/// Returns the bounds when `percent` percent of the nodes are Byzantine.
///
/// Only Sybils close to the target can keep a single-path lookup from the closest honest node: they are the k closest
/// responders, and nothing looks wrong. A multi-path lookup reaches that node on one of its paths.
pub fn with_byzantine_nodes(chosen: &Chosen, percent: u32, lies: &[Lie]) -> Expected {
    let plain = expected(chosen, percent);
    let has_bogus_contacts = lies.iter().any(|lie| lie.returns_bogus_contacts());
    let has_sybils = lies.contains(&Lie::Sybil);
    let misled = if has_sybils && chosen.config.paths == 1 {
        0.015 * f64::from(percent)
    } else if has_sybils {
        0.05
    } else if has_bogus_contacts {
        // Discovering that a bogus contact does not exist costs queries, and a lookup has a limited query budget.
        0.02 + 0.004 * f64::from(percent)
    } else {
        0.02
    };
    Expected {
        miss: misled + unheard(chosen),
        recall: 0.0,
        hops: None,
        duration: None,
        messages: plain.messages * 4.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tally() -> Tally {
        Tally {
            ended: 50,
            recall: 50.0,
            hops: 100,
            warm: 40,
            duration: 40 * 500 * MS,
            messages: 50 * 20,
            ..Tally::default()
        }
    }

    fn broken(tally: &Tally) -> Option<&'static str> {
        let expected = Expected {
            miss: 0.002,
            recall: 0.96,
            hops: Some(2.0),
            duration: Some(1_000 * MS),
            messages: 30.0,
        };
        tally
            .check(&expected)
            .err()
            .map(|violation| violation.property)
    }

    #[test]
    fn each_out_of_bounds_lookup_statistic_is_detected() {
        assert_eq!(broken(&tally()), None);
        assert_eq!(broken(&Tally::default()), None, "nothing was asked");
        let off = |change: fn(&mut Tally)| {
            let mut tally = tally();
            change(&mut tally);
            broken(&tally)
        };
        assert_eq!(off(|t| t.missed = 8), Some("finds-closest"));
        assert_eq!(off(|t| t.recall = 35.0), Some("recall"));
        assert_eq!(off(|t| t.hops = 150), Some("hops"));
        assert_eq!(off(|t| t.long = 12), Some("hops"));
        assert_eq!(off(|t| t.duration = 40 * 1_001 * MS), Some("lookup-time"));
        assert_eq!(off(|t| t.messages = 50 * 31), Some("lookup-messages"));
    }

    #[test]
    fn allowed_miss_count_follows_the_poisson_tail_bound() {
        assert_eq!(allowed(1_000, 0.0), 0);
        assert_eq!(allowed(0, 0.5), 0);
        // The Poisson distribution of mean 5 exceeds 19 once in some ten million times.
        assert!(
            (17..=20).contains(&allowed(1_000, 0.005)),
            "{}",
            allowed(1_000, 0.005)
        );
        assert!(allowed(50, 0.002) <= 4);
    }

    #[test]
    fn expected_hop_counts_match_reference_values() {
        for (nodes, mean, p99) in [(1_000, 2.28, 5), (10_000, 2.93, 6), (1_000_000, 4.27, 8)] {
            let (usual, longest) = usual_hops(nodes, 0, 8);
            assert!((usual - mean).abs() < 0.05, "{nodes}: {usual}");
            assert_eq!(longest, p99);
        }
    }
}
