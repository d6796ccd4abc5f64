//! End-to-end checks of items from the clients' point of view. Each item is a register with a history of puts and gets
//! in simulated time. Only the results returned to callers are examined, not node stores or datagrams.
//!
//! - *never-put*: the sequence number and value that a get returns come from a put that had already started, and the
//!   signature is valid for that key and item;
//! - *read-after-put*: a get that starts after a put has completed finds the item with the put's sequence number or a
//!   higher one. This must always hold if all nodes are alive, no datagram is lost and two nodes accepted the put.
//!   Otherwise it may fail only as often as a lookup misses all of those nodes or all of them have died;
//! - *one-cas-wins*: no node accepts both of two puts that replace the same sequence number, so their successful stores
//!   total no more than the number of nodes that either queried.

use super::{World, check::Expected};
use holdfast_kademlia::{
    Finished, Id, PutRequest, SignedPut,
    bencode::Raw,
    item::{self, MutableItem},
    krpc::{ErrorCode, SIGNATURE_LEN},
};
use holdfast_sim::check::Violation;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddrV4,
};

/// The minimum remaining lifetime for an item to be expected, in nanoseconds. Longer than any get takes.
pub const LASTS: u64 = 15_000_000_000;
/// The maximum fraction of lookups diverted from the closest node by Byzantine nodes that also miss every holder of an
/// item.
const ASTRAY: f64 = 0.2;
/// The fraction of the nodes reached by a put during a two-way partition that are among the closest in the whole
/// network.
const OF_A_HALF: f64 = 0.5;

/// The probabilities that lookups miss stored data.
#[derive(Clone, Copy, Debug)]
pub struct Misses {
    /// The probability that a lookup is diverted and finds no holder.
    pub astray: f64,
    /// The probability that a lookup misses a given one of the closest nodes.
    pub single: f64,
    /// Whether all nodes are alive and no datagram is lost, so that data with two holders must be found.
    pub is_calm: bool,
}

impl Misses {
    /// Derives the probabilities for lookups that meet `expected`. Without Byzantine nodes, `floor` is the probability
    /// of being diverted.
    pub fn of(expected: &Expected, floor: f64, has_byzantine_nodes: bool, is_calm: bool) -> Misses {
        let recall = if expected.recall > 0.0 {
            expected.recall
        } else {
            // No recall is required.
            0.5
        };
        Misses {
            astray: if has_byzantine_nodes {
                // A lookup diverted from the closest node rarely misses all holders.
                expected.miss * ASTRAY
            } else {
                floor
            },
            single: (1.0 - recall).max(0.02),
            is_calm,
        }
    }

    /// Returns the probability of missing all `holders` holders, each of which is still alive with probability
    /// `survival`.
    pub fn all(&self, holders: usize, survival: f64) -> f64 {
        if self.is_calm && holders > 1 {
            return 0.0;
        }
        let single = 1.0 - (1.0 - self.single) * survival;
        (self.astray + single.powi(holders as i32)).min(1.0)
    }
}

/// One put, from start to completion.
#[derive(Clone, Debug)]
struct Put {
    value: Vec<u8>,
    signed: Option<SignedPut>,
    began: u64,
    /// `None` if the put is in progress or its caller has died.
    end: Option<End>,
}

/// The result of a put, as returned to its caller.
#[derive(Clone, Debug, Default)]
struct End {
    at: u64,
    /// The nodes that were sent the store request.
    queried: Vec<SocketAddrV4>,
    /// The number of nodes that acknowledged the store.
    stored: u32,
    /// The number of nodes that reported having this or a newer version, excluding Byzantine nodes.
    holders: usize,
    /// The number of nodes in the overlay at the time.
    population: usize,
    /// Whether the network was partitioned into halves.
    is_of_a_half: bool,
}

impl Put {
    fn sequence(&self) -> Option<i64> {
        self.signed.as_ref().map(|signed| signed.sequence)
    }

    /// Returns the `cas` number if it is below the put's own, in which case a node that accepts the put no longer has
    /// that number.
    fn replaces(&self) -> Option<i64> {
        let signed = self.signed.as_ref()?;
        signed.cas.filter(|cas| *cas < signed.sequence)
    }
}

/// The result required of a get that starts now.
#[derive(Clone, Debug)]
pub struct Demand {
    /// The minimum sequence number, or `None` for an immutable item.
    sequence: Option<i64>,
    /// The completed puts of that version.
    puts: Vec<usize>,
}

impl Demand {
    /// Returns whether `found` (nothing, or an item with its sequence number) meets the requirement.
    pub fn is_met(&self, found: Option<Option<i64>>) -> bool {
        found.is_some_and(|found| found >= self.sequence)
    }
}

/// All registers.
pub struct Histories {
    /// The time for which nodes keep an item.
    lifetime: u64,
    registers: BTreeMap<Id, Vec<Put>>,
    /// Whether the network is partitioned into halves.
    pub is_cut: bool,
    /// Whether any node is Byzantine.
    pub has_byzantine_nodes: bool,
}

impl Histories {
    /// Creates empty histories for nodes that keep items for `lifetime`.
    pub fn new(lifetime: u64) -> Self {
        Histories {
            lifetime,
            registers: BTreeMap::new(),
            is_cut: false,
            has_byzantine_nodes: false,
        }
    }

    /// Records the start of a put. Returns its index among the puts to `target`.
    pub fn put(&mut self, at: u64, target: Id, request: &PutRequest) -> usize {
        let puts = self.registers.entry(target).or_default();
        puts.push(Put {
            value: request.value.clone(),
            signed: request.mutable.clone(),
            began: at,
            end: None,
        });
        puts.len() - 1
    }

    /// Records the completion of a put.
    pub fn put_ended(
        &mut self,
        at: u64,
        index: usize,
        end: &Finished<SocketAddrV4>,
        world: &World,
    ) -> Result<(), Violation> {
        let byzantine_nodes = end.closest.iter().filter(|contact| {
            let node = world.addresses().index(contact.address);
            node.is_none_or(|node| world.is_adversary(node))
        });
        let newer = end.rejections.iter();
        let newer = newer.filter(|(number, _)| *number == ErrorCode::SequenceTooLow.number());
        let newer: u32 = newer.map(|(_, count)| count).sum();
        let ended = End {
            at,
            queried: queried_nodes(end, world.config().k),
            stored: end.stored,
            holders: ((end.stored + newer) as usize).saturating_sub(byzantine_nodes.count()),
            population: world.census().len(),
            is_of_a_half: self.is_cut,
        };
        self.close(end.target, index, ended)
    }

    fn close(&mut self, target: Id, index: usize, end: End) -> Result<(), Violation> {
        let Some(put) = self.registers.get_mut(&target).map(|puts| &mut puts[index]) else {
            return Ok(());
        };
        put.end = Some(end);
        if self.has_byzantine_nodes {
            Ok(())
        } else {
            self.check_cas(target, index)
        }
    }

    /// Checks that, within an item's lifetime, a node accepts at most one of two puts that replace the same sequence
    /// number.
    fn check_cas(&self, target: Id, index: usize) -> Result<(), Violation> {
        let puts = self.registers.get(&target).map_or(&[][..], |puts| puts);
        let put = &puts[index];
        let (Some(cas), Some(end)) = (put.replaces(), &put.end) else {
            return Ok(());
        };
        for other in puts {
            let Some(before) = &other.end else { continue };
            let is_competing = other.replaces() == Some(cas)
                && (other.sequence(), &other.value) != (put.sequence(), &put.value)
                && end.at < other.began + self.lifetime
                && before.at < put.began + self.lifetime;
            if !is_competing {
                continue;
            }
            let queried: BTreeSet<_> = end.queried.iter().chain(&before.queried).collect();
            let stored = (end.stored + before.stored) as usize;
            if stored > queried.len() {
                let message = format!(
                    "puts with sequence numbers {:?} and {:?} both used cas {cas} on {target}; {} nodes were queried, \
                     but {stored} stores succeeded",
                    other.sequence(),
                    put.sequence(),
                    queried.len()
                );
                return Err(Violation::new("one-cas-wins", message));
            }
        }
        Ok(())
    }

    /// Checks a value returned by a get: it must have been put by then, and its signature must be valid.
    pub fn check_value(
        &self,
        at: u64,
        target: Id,
        value: &[u8],
        version: Option<(i64, [u8; SIGNATURE_LEN])>,
    ) -> Result<(), Violation> {
        let never = |label: &str| {
            let sequence = version.map(|(sequence, _)| sequence);
            let message = format!("{target} was found with sequence number {sequence:?}, {label}");
            Err(Violation::new("never-put", message))
        };
        let sequence = version.map(|(sequence, _)| sequence);
        let mut puts = self.registers.get(&target).into_iter().flatten();
        let Some(put) =
            puts.find(|p| p.sequence() == sequence && p.value == value && p.began <= at)
        else {
            return never("but that value was never put");
        };
        let Ok(raw) = Raw::parse(value) else {
            return never("but the value is not valid bencode");
        };
        let is_right = match (&put.signed, &version) {
            (Some(signed), Some((sequence, signature))) => {
                let item = MutableItem {
                    key: &signed.key,
                    salt: &signed.salt,
                    sequence: *sequence,
                    value: raw,
                    signature,
                };
                item.verify().is_ok() && item.target() == target
            }
            (None, None) => item::immutable_target(raw) == target,
            _ => false,
        };
        if is_right {
            Ok(())
        } else {
            never("but the value does not match its target or has an invalid signature")
        }
    }

    /// Returns the result required of a get that starts now, if some stored version will not expire before the get
    /// ends.
    pub fn demand(&self, at: u64, target: Id) -> Option<Demand> {
        let puts = self.registers.get(&target)?;
        let must_last = |put: &Put| {
            let is_stored = put
                .end
                .as_ref()
                .is_some_and(|end| end.at <= at && end.holders > 0);
            is_stored && at + LASTS < put.began + self.lifetime
        };
        let durable = puts.iter().enumerate().filter(|(_, put)| must_last(put));
        let durable: Vec<(Option<i64>, usize)> = durable
            .map(|(index, put)| (put.sequence(), index))
            .collect();
        let newest = durable.iter().map(|(sequence, _)| *sequence).max()?;
        let puts = durable
            .into_iter()
            .filter(|(sequence, _)| *sequence == newest)
            .map(|(_, index)| index);
        Some(Demand {
            sequence: newest,
            puts: puts.collect(),
        })
    }

    /// Returns the probability that a completed get by `requester` missed the required version, or `None` if no other
    /// node holds it.
    pub fn miss(
        &self,
        target: Id,
        demand: &Demand,
        requester: u32,
        world: &World,
        misses: &Misses,
    ) -> Option<f64> {
        let puts = self.registers.get(&target)?;
        let ends = demand
            .puts
            .iter()
            .filter_map(|index| puts[*index].end.as_ref());
        let own = world.addresses().address(requester);
        let chances = ends.filter_map(|end| {
            let holders = end.holders - usize::from(end.queried.contains(&own));
            let survivors = world.census().entries().iter();
            let survivors = survivors.filter(|(_, node)| world.watch().began_at(*node) <= end.at);
            let survival = survivors.count() as f64 / end.population.max(1) as f64;
            let survival = if end.is_of_a_half {
                survival * OF_A_HALF
            } else {
                survival
            };
            (holders > 0).then(|| misses.all(holders, survival.min(1.0)))
        });
        // Any one put is enough.
        chances.reduce(f64::min)
    }
}

/// Returns the nodes that were sent the store request: the k closest that had responded when the lookup converged.
fn queried_nodes(end: &Finished<SocketAddrV4>, k: usize) -> Vec<SocketAddrV4> {
    let in_time = |after: u64| after <= end.found_after;
    let responded = end
        .steps
        .iter()
        .filter(|step| step.responded_after.is_some_and(in_time));
    let mut responded: Vec<_> = responded.map(|step| step.contact).collect();
    responded.sort_by_key(|contact| end.target.distance(contact.id));
    responded.dedup();
    responded.truncate(k);
    responded.iter().map(|contact| contact.address).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_kademlia::item::SecretKey;

    const LIFETIME: u64 = 1_000 * LASTS;

    fn signed(sequence: i64, value: &[u8], cas: Option<i64>) -> (Id, PutRequest) {
        let key = SecretKey::from_seed(&[5; 32]);
        let raw = Raw::parse(value).expect("bencode");
        let mutable = SignedPut {
            key: *key.public(),
            salt: b"s".to_vec(),
            sequence,
            signature: key.sign(b"s", sequence, raw).expect("short enough"),
            cas,
        };
        let request = PutRequest {
            value: value.to_vec(),
            mutable: Some(mutable),
        };
        (item::mutable_target(key.public(), b"s"), request)
    }

    fn version(request: &PutRequest) -> Option<(i64, [u8; SIGNATURE_LEN])> {
        let signed = request.mutable.as_ref()?;
        Some((signed.sequence, signed.signature))
    }

    fn end(at: u64, holders: usize, queried: std::ops::Range<u16>) -> End {
        let address = |port| SocketAddrV4::new([1, 2, 3, 4].into(), port);
        End {
            at,
            holders,
            stored: holders as u32,
            queried: queried.map(address).collect(),
            population: 10,
            is_of_a_half: false,
        }
    }

    #[test]
    fn a_returned_value_was_put_before_and_is_signed() {
        let mut histories = Histories::new(LIFETIME);
        let (target, first) = signed(3, b"i1e", None);
        histories.put(10, target, &first);
        let is_valid =
            |at, value: &[u8], version| histories.check_value(at, target, value, version).is_ok();
        assert!(is_valid(10, b"i1e", version(&first)));
        assert!(
            !is_valid(9, b"i1e", version(&first)),
            "nobody had put it yet"
        );
        assert!(!is_valid(10, b"i2e", version(&first)), "another value");
        assert!(!is_valid(10, b"i1e", None), "without a number");
        let forged = version(&first).map(|(sequence, mut signature)| {
            signature[0] ^= 1;
            (sequence, signature)
        });
        assert!(!is_valid(10, b"i1e", forged), "another signature");
        assert!(
            histories
                .check_value(10, Id::MAX, b"i1e", version(&first))
                .is_err()
        );
    }

    #[test]
    fn get_must_find_completed_unexpired_puts() {
        let mut histories = Histories::new(LIFETIME);
        let (target, third) = signed(3, b"i1e", None);
        let (_, fifth) = signed(5, b"i2e", None);
        let third = histories.put(10, target, &third);
        let fifth = histories.put(12, target, &fifth);
        assert!(histories.demand(50, target).is_none(), "they are under way");
        histories
            .close(target, third, end(20, 8, 0..8))
            .expect("no rival");
        histories
            .close(target, fifth, end(30, 1, 0..8))
            .expect("no rival");
        let of = |at| histories.demand(at, target);
        assert!(of(19).is_none());
        let before = of(29).expect("ended");
        let after = of(30).expect("ended");
        assert_eq!((before.sequence, after.sequence), (Some(3), Some(5)));
        assert!(before.is_met(Some(Some(3))) && before.is_met(Some(Some(4))));
        assert!(!before.is_met(Some(Some(2))) && !before.is_met(None));
        assert!(!after.is_met(Some(Some(4))));
        assert!(of(10 + LIFETIME - LASTS).is_some());
        assert!(of(12 + LIFETIME - LASTS).is_none(), "it may have expired");
        let sixth = histories.put(31, target, &signed(6, b"i3e", None).1);
        histories
            .close(target, sixth, end(32, 0, 0..8))
            .expect("no rival");
        let now = histories.demand(40, target).expect("ended");
        assert_eq!(now.sequence, Some(5), "nobody has taken the sixth");
    }

    #[test]
    fn no_node_may_accept_two_cas_puts_on_the_same_sequence_number() {
        let competing_writes = |first: u32, second: u32, cas: Option<i64>| {
            let mut histories = Histories::new(LIFETIME);
            let (target, a) = signed(4, b"i1e", Some(3));
            let (_, b) = signed(5, b"i2e", cas);
            let a = histories.put(1, target, &a);
            let b = histories.put(2, target, &b);
            let make_end = |stored, queried| End {
                stored,
                ..end(9, 8, queried)
            };
            histories
                .close(target, a, make_end(first, 0..8))
                .expect("alone");
            histories.close(target, b, make_end(second, 1..9)).is_ok()
        };
        assert!(competing_writes(8, 1, Some(3)), "nine were asked");
        assert!(!competing_writes(8, 2, Some(3)));
        assert!(competing_writes(8, 8, Some(4)), "one after the other");
        assert!(competing_writes(8, 8, None), "it does not care");
    }

    #[test]
    fn miss_probability_rises_with_fewer_replicas_or_lower_survival() {
        let misses = Misses {
            astray: 0.001,
            single: 0.1,
            is_calm: false,
        };
        let off = |holders, survival: f64, expected: f64| {
            (misses.all(holders, survival) - expected).abs() < 1e-9
        };
        assert!(off(1, 1.0, 0.101) && off(2, 1.0, 0.011) && off(1, 0.5, 0.551));
        let stable = Misses {
            is_calm: true,
            ..misses
        };
        assert_eq!((stable.all(2, 1.0), stable.all(1, 1.0) > 0.0), (0.0, true));
    }
}
