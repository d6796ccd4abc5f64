//! The storage workload and its checks. Clients put and update items, sometimes concurrently, announce torrents, and
//! look all of them up.
//!
//! - *never-put*: every item found was put, and every peer found was announced;
//! - *finds-stored*, *finds-peers*: a lookup finds the newest data that the closest nodes hold. This must always hold
//!   if no node is dead, no datagram is lost and two nodes hold the data. Otherwise it may fail one time in a thousand,
//!   plus as often as a lookup misses all holders;
//! - *put-stores*: a put is sent to the closest nodes. If no node is dead and no datagram is lost, all of them store an
//!   immutable item;
//! - `refusals`: a store is rejected only for a valid reason: errors 301 and 302, when there are several writers.
//!
//! The holders of each item are known from registers that model what each node has received. The guarantees for
//! callers, which cannot see the nodes, are checked against their own histories ([`super::history`]).

use super::{
    World,
    check::{self, ENDS_WITHIN, Expected},
    history::{Demand, Histories, LASTS, Misses},
    probe::{Foreign, value},
};
use crate::overlay::{BEGIN, Chance, Ended};
use holdfast_kademlia::{
    Event, Finished, Id, LookupId, PutRequest, Request, SignedPut,
    bencode::Raw,
    item::{self, SecretKey},
    krpc::SIGNATURE_LEN,
};
use holdfast_sim::{
    check::Violation,
    draw::{Domain, SeededRng},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{SocketAddr, SocketAddrV4},
    num::NonZeroU16,
};

const MS: u64 = 1_000_000;
const SECOND: u64 = 1_000 * MS;
/// The age at which a new node is expected to be known to others.
const KNOWN_AFTER: u64 = 180 * SECOND;
/// The number of keys, and the salts of each key's mutable items.
const KEYS: usize = 3;
const SALTS: [&[u8]; 3] = [b"", b"a", b"salt of some length"];
/// The number of torrents announced.
const TORRENTS: u32 = 4;
/// The first value number used for immutable items.
const FIRST_VALUE: u64 = 1_000;

/// A mutable item.
#[derive(Debug)]
struct Writing {
    key: usize,
    salt: &'static [u8],
    /// The highest sequence number signed, or 0 if none.
    sequence: i64,
    last: Option<PutRequest>,
}

/// The purpose of an in-flight lookup.
#[derive(Debug)]
struct Task {
    at: u64,
    kind: TaskKind,
}

#[derive(Debug)]
enum TaskKind {
    Put {
        /// The index among the puts to its target.
        index: usize,
        is_mutable: bool,
        has_cas: bool,
    },
    Announce {
        info_hash: Id,
    },
    Get {
        target: Id,
        /// The newest version on the closest nodes, and its holders.
        best: Option<i64>,
        holders: Vec<u32>,
        /// The result required by the puts that completed before the get started.
        demand: Option<Demand>,
        /// The version found so far.
        found: Option<Option<i64>>,
    },
    Peers {
        info_hash: Id,
        /// Each peer known to one of the closest nodes, with the nodes that know it.
        expected: Vec<(SocketAddrV4, Vec<u32>)>,
        reported: BTreeSet<SocketAddrV4>,
    },
    Sample,
}

/// The operation mix of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mix {
    /// Mostly writes.
    Write,
    /// Mostly reads.
    Read,
}

/// Counts of expected results and of misses.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    total: u64,
    missed: u64,
    /// The expected number of misses.
    expected: f64,
}

impl Tally {
    /// Records one result, which may be missed with probability `miss`.
    fn add(&mut self, miss: f64, is_found: bool) {
        self.total += 1;
        self.expected += miss;
        self.missed += u64::from(!is_found);
    }

    fn check(&self, property: &'static str) -> Result<(), Violation> {
        if self.total == 0 {
            return Ok(());
        }
        let max = check::allowed(self.total, self.expected / self.total as f64);
        if self.missed > max {
            let message = format!(
                "{} of {} missed; at most {max} allowed",
                self.missed, self.total
            );
            return Err(Violation::new(property, message));
        }
        Ok(())
    }
}

/// The state of the storage workload and its checkers.
pub struct Storage {
    keys: Vec<SecretKey>,
    writings: Vec<Writing>,
    /// The immutable items.
    values: Vec<(Id, PutRequest)>,
    torrents: Vec<Id>,
    pub histories: Histories,
    announced: BTreeSet<(Id, SocketAddrV4)>,
    tasks: BTreeMap<(u32, LookupId), Task>,
    /// The requests since this was last emptied, each with its node.
    pub started: Vec<(u32, String)>,
    items: Tally,
    peers: Tally,
    reads: Tally,
    /// The probabilities that lookups miss stored data. `None` disables the checks.
    misses: Option<Misses>,
    /// Whether all nodes are alive and no datagram is lost.
    pub is_calm: bool,
    /// The number of completed lookups.
    pub ended: u64,
    /// The numbers of items and of peers found.
    pub found: (u64, u64),
    /// The number of gets that found the version put before they started, or a newer one.
    pub read: u64,
}

/// Formats a request for the description of a run.
pub fn describe(request: &Request) -> String {
    let name = match request {
        Request::FindNode { .. } => "find_node".to_owned(),
        Request::GetPeers { .. } => "get_peers".to_owned(),
        Request::Announce { .. } => "announce_peer".to_owned(),
        Request::Get { .. } => "get".to_owned(),
        Request::Sample { .. } => "sample_infohashes".to_owned(),
        Request::Put(put) => put.mutable.as_ref().map_or("put".to_owned(), |signed| {
            format!("put (sequence {}, cas {:?})", signed.sequence, signed.cas)
        }),
    };
    match request.target() {
        Ok(target) => format!("{name} {target}"),
        Err(_) => name,
    }
}

impl Storage {
    /// Creates the workload for nodes that keep items for `lifetime` nanoseconds.
    pub fn new(seed: u64, lifetime: u64) -> Self {
        let mut rng = SeededRng::new(seed, Domain::Workload, 0);
        let keys = (0..KEYS).map(|_| {
            let mut secret = [0; 32];
            secret
                .as_chunks_mut()
                .0
                .fill_with(|| rng.bits().to_be_bytes());
            SecretKey::from_seed(&secret)
        });
        let keys: Vec<_> = keys.collect();
        let writings = (0..KEYS).flat_map(|key| SALTS.map(|salt| (key, salt)));
        let writings = writings.map(|(key, salt)| Writing {
            key,
            salt,
            sequence: 0,
            last: None,
        });
        let torrent = |n| Id::random(&mut Chance::new(seed ^ 1, u32::MAX, n));
        Storage {
            keys,
            writings: writings.collect(),
            values: Vec::new(),
            started: Vec::new(),
            torrents: (0..TORRENTS).map(torrent).collect(),
            histories: Histories::new(lifetime),
            announced: BTreeSet::new(),
            tasks: BTreeMap::new(),
            items: Tally::default(),
            peers: Tally::default(),
            reads: Tally::default(),
            misses: None,
            is_calm: false,
            ended: 0,
            found: (0, 0),
            read: 0,
        }
    }

    /// Sets the bounds for subsequent lookups. Without Byzantine nodes, `floor` is the probability that a lookup is
    /// diverted from all holders, beyond missing each independently.
    pub fn expect(&mut self, expected: Option<Expected>, floor: f64) {
        let has_byzantine_nodes = self.histories.has_byzantine_nodes;
        let is_calm = self.is_calm;
        self.misses = expected.map(|e| Misses::of(&e, floor, has_byzantine_nodes, is_calm));
    }

    /// Starts one random operation.
    pub fn act(&mut self, world: &mut World, rng: &mut SeededRng, mix: Mix) {
        let writes = match mix {
            Mix::Write => 0.8,
            Mix::Read => 0.15,
        };
        match (rng.chance(writes), rng.range(0, 10)) {
            (true, 0..3) => self.put_value(world, rng),
            (true, 3..7) => self.write(world, rng),
            (true, _) => self.announce(world, rng),
            (false, 0..3) => self.get_value(world, rng),
            (false, 3..7) => self.read(world, rng),
            (false, 7..9) => self.find_peers(world, rng),
            (false, _) => {
                let target = self.torrents[rng.range(0, TORRENTS.into()) as usize];
                self.begin(world, None, Request::Sample { target }, TaskKind::Sample);
            }
        }
    }

    fn begin(&mut self, world: &mut World, node: Option<u32>, request: Request, kind: TaskKind) {
        let Some(node) = node.or_else(|| world.any()) else {
            return;
        };
        let at = world.now();
        self.started.push((node, describe(&request)));
        if let Some(Ok(lookup)) = world.look_up(node, request) {
            self.tasks.insert((node, lookup), Task { at, kind });
        }
    }

    fn put(&mut self, world: &mut World, request: PutRequest) {
        let has_cas = request.mutable.as_ref().is_some_and(|m| m.cas.is_some());
        let is_mutable = request.mutable.is_some();
        let Ok(target) = Request::Put(request.clone()).target() else {
            return;
        };
        let kind = TaskKind::Put {
            index: self.histories.put(world.now(), target, &request),
            is_mutable,
            has_cas,
        };
        if let Some(signed) = &request.mutable {
            world.adversary_mut().probes.learn(Foreign {
                key: signed.key,
                salt: signed.salt.clone(),
                sequence: signed.sequence,
                value: request.value.clone(),
                signature: signed.signature,
            });
        }
        self.begin(world, None, Request::Put(request), kind);
    }

    fn put_value(&mut self, world: &mut World, rng: &mut SeededRng) {
        let request = PutRequest {
            value: value(FIRST_VALUE + rng.range(0, 1 << 30)),
            mutable: None,
        };
        if let Ok(target) = Request::Put(request.clone()).target() {
            self.values.push((target, request.clone()));
            self.put(world, request);
        }
    }

    /// Tries to update an item with a new, the current or a stale sequence number, sometimes from two writers at once.
    fn write(&mut self, world: &mut World, rng: &mut SeededRng) {
        let index = rng.range(0, self.writings.len() as u64) as usize;
        let last = self.writings[index].sequence;
        let sequence = match rng.range(0, 10) {
            0 if last > 1 => last - 1,
            1 if last > 0 => last,
            2 => last + 3,
            _ => last + 1,
        };
        let cas = match rng.range(0, 10) {
            0..3 => Some(last),
            3 => Some((last - 1).max(0)),
            4 => Some(last + 1),
            _ => None,
        };
        let writers = if rng.chance(0.25) { 2 } else { 1 };
        for _ in 0..writers {
            let value = value(FIRST_VALUE + rng.range(0, 1 << 30));
            let request = self.sign(index, sequence, value, cas);
            if sequence > last {
                self.writings[index].sequence = sequence;
                self.writings[index].last = Some(request.clone());
            }
            self.put(world, request);
        }
    }

    fn sign(&self, index: usize, sequence: i64, value: Vec<u8>, cas: Option<i64>) -> PutRequest {
        let writing = &self.writings[index];
        let key = &self.keys[writing.key];
        let raw = Raw::parse(&value).expect("values are well-formed");
        let signature = key.sign(writing.salt, sequence, raw);
        let mutable = SignedPut {
            key: *key.public(),
            salt: writing.salt.to_vec(),
            sequence,
            signature: signature.expect("values are short enough"),
            cas,
        };
        PutRequest {
            value,
            mutable: Some(mutable),
        }
    }

    /// Returns the number of this workload's lookups that a node is running.
    pub fn running(&self, node: u32) -> usize {
        self.tasks.keys().filter(|key| key.0 == node).count()
    }

    /// Returns the number of items to republish.
    pub fn len(&self) -> usize {
        self.values.len() + self.writings.len()
    }

    /// Republishes the latest version of an item, as a publisher does every hour to keep it stored.
    pub fn put_again(&mut self, world: &mut World, index: usize) {
        let again = match index.checked_sub(self.values.len()) {
            None => Some(self.values[index].1.clone()),
            Some(index) => self.writings[index].last.clone(),
        };
        let Some(mut request) = again else { return };
        if let Some(signed) = &mut request.mutable {
            signed.cas = None;
        }
        self.put(world, request);
    }

    fn announce(&mut self, world: &mut World, rng: &mut SeededRng) {
        let info_hash = self.torrents[rng.range(0, TORRENTS.into()) as usize];
        let port = if rng.chance(0.5) {
            NonZeroU16::new(rng.range(1, 65_536) as u16)
        } else {
            None
        };
        let Some(node) = world.any() else { return };
        let source = world.addresses().address(node);
        let at = port.map_or(source.port(), NonZeroU16::get);
        self.announced
            .insert((info_hash, SocketAddrV4::new(*source.ip(), at)));
        let request = Request::Announce {
            info_hash,
            port,
            is_seed: rng.chance(0.3),
        };
        self.begin(world, Some(node), request, TaskKind::Announce { info_hash });
    }

    fn get_value(&mut self, world: &mut World, rng: &mut SeededRng) {
        let count = self.values.len() as u64;
        if count > 0 {
            let (target, _) = self.values[rng.range(0, count) as usize];
            self.get(world, target, b"", false);
        }
    }

    fn read(&mut self, world: &mut World, rng: &mut SeededRng) {
        let index = rng.range(0, self.writings.len() as u64) as usize;
        let writing = &self.writings[index];
        let key = self.keys[writing.key].public();
        let salt = writing.salt;
        self.get(world, item::mutable_target(key, salt), salt, true);
    }

    /// Returns the nodes closest to a target that are old enough to be known to others.
    fn closest(world: &World, target: Id, requester: u32) -> Vec<u32> {
        let now = world.now();
        let is_known = |node: &u32| {
            let began = world.watch().began_at(*node);
            began <= BEGIN || now - began >= KNOWN_AFTER
        };
        let closest = world
            .census()
            .closest(target, world.config().k, Some(requester));
        let closest = closest.into_iter().map(|(_, node)| node);
        closest.filter(is_known).collect()
    }

    fn get(&mut self, world: &mut World, target: Id, salt: &[u8], is_mutable: bool) {
        let Some(node) = world.any() else { return };
        let at = world.now() + LASTS;
        let stores = &world.watch().stores;
        let closest = Self::closest(world, target, node).into_iter();
        let versions = closest.filter_map(|other| {
            let version = stores.item(at, other, target)?;
            Some((other, version.sequence))
        });
        let versions: Vec<_> = versions.collect();
        let best = versions
            .iter()
            .map(|(_, sequence)| *sequence)
            .max()
            .flatten();
        let holders = versions
            .into_iter()
            .filter(|(_, sequence)| *sequence == best);
        let kind = TaskKind::Get {
            target,
            best,
            holders: holders.map(|(other, _)| other).collect(),
            demand: self.histories.demand(world.now(), target),
            found: None,
        };
        let request = Request::Get {
            target,
            salt: salt.to_vec(),
            is_mutable,
        };
        self.begin(world, Some(node), request, kind);
    }

    fn find_peers(&mut self, world: &mut World, rng: &mut SeededRng) {
        let info_hash = self.torrents[rng.range(0, TORRENTS.into()) as usize];
        let Some(node) = world.any() else { return };
        let at = world.now() + LASTS;
        let mut expected: BTreeMap<SocketAddrV4, Vec<u32>> = BTreeMap::new();
        for other in Self::closest(world, info_hash, node) {
            for peer in world.watch().stores.peers(at, other, info_hash) {
                expected.entry(peer).or_default().push(other);
            }
        }
        let kind = TaskKind::Peers {
            info_hash,
            expected: expected.into_iter().collect(),
            reported: BTreeSet::new(),
        };
        let request = Request::GetPeers {
            info_hash,
            no_seeds: false,
        };
        self.begin(world, Some(node), request, kind);
    }

    /// Handles a node's event if it belongs to one of this workload's lookups.
    pub fn handle_event(&mut self, ended: &Ended, world: &World) -> Result<(), Violation> {
        let result = match &ended.event {
            Event::Item {
                lookup,
                value,
                version,
            } => self.handle_item(ended.at, (ended.node, *lookup), value, *version),
            Event::Peers { lookup, peers } => self.handle_peers((ended.node, *lookup), peers),
            Event::Finished(end) => match self.tasks.remove(&(ended.node, end.lookup)) {
                Some(task) => {
                    self.ended += 1;
                    self.end(task, end, ended, world)
                }
                None => Ok(()),
            },
            Event::Samples { .. } | Event::SeenAt(_) => Ok(()),
        };
        result.map_err(|violation| violation.at(ended.node).when(ended.at))
    }

    fn handle_item(
        &mut self,
        at: u64,
        of: (u32, LookupId),
        value: &[u8],
        version: Option<(i64, [u8; SIGNATURE_LEN])>,
    ) -> Result<(), Violation> {
        let Some(Task {
            kind: TaskKind::Get { target, found, .. },
            ..
        }) = self.tasks.get_mut(&of)
        else {
            return Ok(());
        };
        self.histories.check_value(at, *target, value, version)?;
        let sequence = version.map(|(sequence, _)| sequence);
        if found.is_some_and(|before| before >= sequence) {
            let message =
                format!("{target} was reported with sequence number {sequence:?} after {found:?}");
            return Err(Violation::new("never-put", message));
        }
        *found = Some(sequence);
        self.found.0 += 1;
        Ok(())
    }

    fn handle_peers(&mut self, of: (u32, LookupId), peers: &[SocketAddr]) -> Result<(), Violation> {
        let Some(task) = self.tasks.get_mut(&of) else {
            return Ok(());
        };
        let (info_hash, mut reported) = match &mut task.kind {
            TaskKind::Peers {
                info_hash,
                reported,
                ..
            } => (*info_hash, Some(reported)),
            TaskKind::Announce { info_hash } => (*info_hash, None),
            _ => return Ok(()),
        };
        for peer in peers {
            let is_announced = match peer {
                SocketAddr::V4(peer) => self.announced.contains(&(info_hash, *peer)),
                SocketAddr::V6(_) => false,
            };
            // A Byzantine node may return any peer, but a lookup must never report port 0.
            if peer.port() == 0 || !(is_announced || self.histories.has_byzantine_nodes) {
                let message = format!("{peer} was returned for {info_hash} but never announced");
                return Err(Violation::new("never-put", message));
            }
            if let (Some(reported), SocketAddr::V4(peer)) = (&mut reported, peer) {
                if !reported.insert(*peer) {
                    let message = format!("{peer} was reported twice for {info_hash}");
                    return Err(Violation::new("lookup-result", message));
                }
                self.found.1 += 1;
            }
        }
        Ok(())
    }

    fn end(
        &mut self,
        task: Task,
        end: &Finished<SocketAddrV4>,
        reported: &Ended,
        world: &World,
    ) -> Result<(), Violation> {
        check::check_end(reported.node, end, world)?;
        let lives = |other: &&u32| {
            world.node(**other).is_some() && world.watch().began_at(**other) <= task.at
        };
        let misses = self.misses;
        match task.kind {
            TaskKind::Put {
                index,
                is_mutable,
                has_cas,
            } => {
                self.check_put(end, is_mutable, has_cas)?;
                self.histories.put_ended(reported.at, index, end, world)
            }
            TaskKind::Announce { .. } => {
                self.check_rejections(end, &[])?;
                self.check_queried(end)
            }
            TaskKind::Get {
                target,
                best,
                holders,
                demand,
                found,
            } => {
                let holders = holders.iter().filter(lives).count();
                if let Some(misses) = misses.filter(|_| holders > 0) {
                    let is_found = found.is_some_and(|found| found >= best);
                    self.items.add(misses.all(holders, 1.0), is_found);
                }
                if let (Some(misses), Some(demand)) = (misses, demand)
                    && let Some(miss) =
                        self.histories
                            .miss(target, &demand, reported.node, world, &misses)
                {
                    let is_met = demand.is_met(found);
                    self.reads.add(miss, is_met);
                    self.read += u64::from(is_met);
                }
                Ok(())
            }
            TaskKind::Peers {
                expected, reported, ..
            } => {
                for (peer, holders) in expected {
                    let holders = holders.iter().filter(lives).count();
                    if let Some(misses) = misses.filter(|_| holders > 0) {
                        let is_found = reported.contains(&peer);
                        self.peers.add(misses.all(holders, 1.0), is_found);
                    }
                }
                Ok(())
            }
            TaskKind::Sample => Ok(()),
        }
    }

    fn check_put(
        &self,
        end: &Finished<SocketAddrV4>,
        is_mutable: bool,
        has_cas: bool,
    ) -> Result<(), Violation> {
        let reasons: &[i64] = match (is_mutable, has_cas) {
            (false, _) => &[],
            (true, false) => &[302],
            (true, true) => &[301, 302],
        };
        self.check_rejections(end, reasons)?;
        self.check_queried(end)?;
        let count = end.closest.len();
        if self.is_calm && !is_mutable && (end.stored as usize != count || count == 0) {
            let message = format!(
                "{} was stored on only {} of {count} nodes",
                end.target, end.stored
            );
            return Err(Violation::new("put-stores", message));
        }
        Ok(())
    }

    /// Checks that at least half of the closest nodes were sent the store request. The others may have responded too
    /// late.
    fn check_queried(&self, end: &Finished<SocketAddrV4>) -> Result<(), Violation> {
        let rejected: u32 = end.rejections.iter().map(|(_, count)| *count).sum();
        let queried = (end.stored + rejected) as usize;
        let count = end.closest.len();
        if queried * 2 < count && !self.histories.has_byzantine_nodes {
            let message = format!(
                "only {queried} of {count} nodes responded to the put of {}",
                end.target
            );
            return Err(Violation::new("put-stores", message));
        }
        Ok(())
    }

    /// Checks that every rejection has one of the given error codes, or code 0 (no response).
    fn check_rejections(
        &self,
        end: &Finished<SocketAddrV4>,
        reasons: &[i64],
    ) -> Result<(), Violation> {
        let is_reason = |number: i64| number == 0 || reasons.contains(&number);
        let mut rejections = end.rejections.iter();
        match rejections.find(|(number, _)| !is_reason(*number)) {
            Some((number, count)) if !self.histories.has_byzantine_nodes => {
                let message = format!("{count} nodes rejected {} with error {number}", end.target);
                Err(Violation::new("refusals", message))
            }
            _ => Ok(()),
        }
    }

    /// Checks a round's miss rates, and that no lookup has exceeded its deadline.
    pub fn check(&mut self, world: &World) -> Result<(), Violation> {
        let take = std::mem::take::<Tally>;
        take(&mut self.items).check("finds-stored")?;
        take(&mut self.peers).check("finds-peers")?;
        take(&mut self.reads).check("read-after-put")?;
        let now = world.now();
        self.tasks.retain(|(node, _), task| {
            world.node(*node).is_some() && world.watch().began_at(*node) <= task.at
        });
        let mut tasks = self.tasks.iter();
        match tasks.find(|(_, task)| now - task.at > ENDS_WITHIN) {
            Some(((node, _), task)) => {
                let seconds = (now - task.at) / SECOND;
                let message = format!("a lookup has not finished after {seconds} s: {task:?}");
                Err(Violation::new("lookup-ends", message).at(*node))
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excessive_miss_rate_is_detected() {
        let tally = |missed| Tally {
            total: 50,
            missed,
            expected: 0.05,
        };
        assert!(tally(0).check("finds-stored").is_ok());
        assert!(tally(1).check("finds-stored").is_ok());
        assert!(tally(20).check("finds-stored").is_err());
        assert!(Tally::default().check("finds-stored").is_ok());
    }

    #[test]
    fn unwritten_repeated_or_older_get_results_are_detected() {
        let mut storage = Storage::new(1, u64::MAX);
        let put = |storage: &mut Storage, sequence| {
            let request = storage.sign(0, sequence, b"i1e".to_vec(), None);
            let target = Request::Put(request.clone()).target().expect("an item");
            storage.histories.put(0, target, &request);
            let signature = request.mutable.map(|signed| signed.signature);
            (target, Some((sequence, signature.expect("it is signed"))))
        };
        let (target, third) = put(&mut storage, 3);
        let (_, second) = put(&mut storage, 2);
        let of = (0, LookupId(1));
        let kind = TaskKind::Get {
            target,
            best: None,
            holders: Vec::new(),
            demand: None,
            found: None,
        };
        storage.tasks.insert(of, Task { at: 0, kind });
        assert!(storage.handle_item(1, of, b"i1e", third).is_ok());
        assert!(storage.handle_item(1, of, b"i1e", third).is_err(), "again");
        assert!(storage.handle_item(1, of, b"i1e", second).is_err(), "older");
        assert!(storage.handle_item(1, of, b"i2e", third).is_err());
    }

    #[test]
    fn an_unannounced_peer_is_detected_except_among_byzantine_nodes() {
        let mut storage = Storage::new(1, u64::MAX);
        let info_hash = storage.torrents[0];
        let peer = |port| SocketAddrV4::new([1, 2, 3, 4].into(), port);
        storage.announced.insert((info_hash, peer(7)));
        let of = (0, LookupId(1));
        let kind = TaskKind::Announce { info_hash };
        storage.tasks.insert(of, Task { at: 0, kind });
        let mut receive = |port, has_byzantine_nodes| {
            storage.histories.has_byzantine_nodes = has_byzantine_nodes;
            storage.handle_peers(of, &[peer(port).into()]).is_ok()
        };
        assert!(receive(7, false) && !receive(8, false) && receive(8, true));
        assert!(!receive(0, true));
    }
}
