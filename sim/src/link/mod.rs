//! The network model: decides whether, when and how many times a packet arrives.
//!
//! [`Links`] stores no packets. It is called once per packet and returns arrival times, which the caller schedules.
//! Endpoints are numbered nodes first, then clients. Every directed link has its own random counters, so links are
//! independent. The caller assigns fault ids: overlapping faults compose, and healing one leaves the others in place.

pub use crate::plan::fault::Disturbance;

use crate::{
    draw::{Domain, SeededRng, exponential, unit},
    plan::{NetworkProfile, PacketOrder},
};
use std::collections::BTreeMap;

/// The latency from an endpoint to itself, in nanoseconds.
pub const LOOPBACK_NS: u64 = 5_000;

/// The queue length at which a link drops packets, in nanoseconds of transmission time.
pub const QUEUE_NS: u64 = 500_000_000;

/// A stream's retransmission timeout in nanoseconds. It doubles with each further loss.
pub const RETRANSMIT_NS: u64 = 200_000_000;

/// Maximum number of consecutive losses of the same stream data.
const RETRANSMISSIONS: u32 = 6;

/// The outcome of sending a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It arrives, perhaps twice.
    Arrives,
    /// It was lost at random.
    Lost,
    /// A partition or a similar fault blocked it.
    Blocked,
    /// The link's queue was full.
    Overflowed,
}

/// The arrivals of one packet: none, one or two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deliveries {
    /// The outcome, which gives the reason if there are no arrivals.
    pub fate: Fate,
    count: u8,
    at: [u64; 2],
}

impl Deliveries {
    fn none(fate: Fate) -> Self {
        Deliveries {
            fate,
            count: 0,
            at: [0; 2],
        }
    }

    fn once(at: u64) -> Self {
        Deliveries {
            fate: Fate::Arrives,
            count: 1,
            at: [at, 0],
        }
    }

    /// Returns the arrival times: the original first, then its duplicate.
    pub fn times(&self) -> &[u64] {
        &self.at[..usize::from(self.count)]
    }

    /// Returns the arrival time of the original, if it arrives.
    pub fn first(&self) -> Option<u64> {
        self.times().first().copied()
    }
}

/// The outcome of sending bytes on a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamVerdict {
    /// They arrive at this time, after all earlier stream data on the link.
    Deliver(u64),
    /// The link is blocked and nothing was sent. Retry later, or abandon the stream.
    Blocked,
}

/// Packet counts by outcome, across all links.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkCounts {
    /// Packets and stream chunks sent.
    pub sent: u64,
    /// Lost at random. Stream data is retransmitted.
    pub lost: u64,
    /// Delivered twice.
    pub duplicated: u64,
    /// Blocked by a partition or a similar fault.
    pub blocked: u64,
    /// Delayed by a hold fault.
    pub delayed: u64,
    /// Dropped by a full queue.
    pub overflowed: u64,
}

#[derive(Clone, Debug)]
struct Link {
    packets: SeededRng,
    streams: SeededRng,
    /// The numbers of packets and stream chunks sent, which index the random draws.
    packets_sent: u64,
    streams_sent: u64,
    delay_min: u64,
    delay_tail: u64,
    /// Probability times 2^32.
    loss: u64,
    duplication: u64,
    /// The number of disturbances that block the link.
    blocks: u32,
    delayed_until: u64,
    busy_until: u64,
    last_packet: u64,
    last_stream: u64,
    /// See [`Links::steady`].
    is_steady: bool,
}

/// An active fault.
#[derive(Clone, Debug)]
enum LinkFault {
    Disturbance(Disturbance),
    /// The indexes of the groups that each endpoint is in; see [`Links::split`].
    Split(Vec<Vec<usize>>),
}

/// The packets that faults have affected on one link since the active faults last changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Affected {
    blocked: u64,
    delayed: u64,
    lost: u64,
}

/// Random words reserved per packet: one for its outcome, one for its delay and two for its duplicate.
const WORDS_PER_PACKET: u64 = 4;

/// All directed links between the endpoints of one world.
#[derive(Clone, Debug)]
pub struct Links {
    endpoints: u32,
    nodes: u32,
    links: Vec<Link>,
    faults: BTreeMap<u32, LinkFault>,
    /// By link. It is separate from `links`, because a healthy link does not touch it.
    affected: Vec<Affected>,
    /// The packets that each fault had affected when the active faults last changed.
    affected_before: BTreeMap<u32, u64>,
    base_loss: f64,
    duplicate_within: u64,
    order: PacketOrder,
    /// Transmission time per byte, in picoseconds; 0 means unlimited bandwidth.
    byte_ps: u64,
    counts: LinkCounts,
    bytes_sent: u64,
}

impl Links {
    /// Reseeds subsequent random draws with the seed offset `seed_offset`.
    pub fn branch(&mut self, seed_offset: u32) {
        for link in &mut self.links {
            link.packets.branch(seed_offset);
            link.streams.branch(seed_offset);
        }
    }

    /// Creates the links between `nodes` nodes and `clients` clients. Clients are numbered after the nodes.
    pub fn new(seed: u64, nodes: u32, clients: u32, profile: &NetworkProfile) -> Self {
        let endpoints = nodes + clients;
        let links = (0..endpoints * endpoints)
            .map(|index| Link::new(seed, u64::from(index), profile))
            .collect();
        let mut links = Links {
            endpoints,
            nodes,
            links,
            faults: BTreeMap::new(),
            affected: vec![Affected::default(); (endpoints * endpoints) as usize],
            affected_before: BTreeMap::new(),
            base_loss: profile.loss,
            duplicate_within: profile.duplicate_within_ns.max(1),
            order: profile.order,
            byte_ps: profile
                .bytes_per_second
                .map_or(0, |rate| 1_000_000_000_000 / rate.max(1)),
            counts: LinkCounts::default(),
            bytes_sent: 0,
        };
        links.apply();
        links
    }

    /// Sends a packet of `bytes` bytes at time `now`, and returns its arrival times.
    ///
    /// # Panics
    /// Panics if an endpoint does not exist.
    #[inline]
    pub fn transmit(&mut self, now: u64, from: u32, to: u32, bytes: u64) -> Deliveries {
        let index = self.link_index(from, to);
        let number = self.links[index].packets_sent;
        self.links[index].packets_sent += 1;
        self.transmit_nth(now, from, to, bytes, number)
    }

    /// Returns the total size of the packets and stream chunks sent.
    pub fn bytes_sent(&self) -> u64 {
        self.bytes_sent
    }

    /// Like [`transmit`](Links::transmit), with the random draws of packet `number`. A connection numbers its own
    /// packets, so that other traffic on the link does not change their fate.
    #[inline]
    pub(crate) fn transmit_nth(
        &mut self,
        now: u64,
        from: u32,
        to: u32,
        bytes: u64,
        number: u64,
    ) -> Deliveries {
        self.counts.sent += 1;
        self.bytes_sent += bytes;
        if from == to {
            return Deliveries::once(now + LOOPBACK_NS);
        }
        let index = self.link_index(from, to);
        let link = &mut self.links[index];
        // Draws are indexed by the packet's number, so a packet that is dropped early does not shift those of later
        // ones.
        let n = number * WORDS_PER_PACKET;
        if link.blocks > 0 {
            self.counts.blocked += 1;
            self.affected[index].blocked += 1;
            return Deliveries::none(Fate::Blocked);
        }
        let chances = link.packets.nth(n);
        // The threshold moves with the faults but the draw does not, so a loss fault only adds to the packets that are
        // lost anyway.
        if (chances & 0xffff_ffff) < link.loss {
            self.counts.lost += 1;
            self.affected[index].lost += u64::from(link.is_extra_loss(chances, self.base_loss));
            return Deliveries::none(Fate::Lost);
        }
        let duration = link.duration(bytes * self.byte_ps);
        let Some(left) = link.depart(now, duration, QUEUE_NS) else {
            self.counts.overflowed += 1;
            return Deliveries::none(Fate::Overflowed);
        };
        if link.delayed_until > now {
            self.counts.delayed += 1;
            self.affected[index].delayed += 1;
        }
        let mut at = left + link.delay(link.packets.nth(n + 1));
        if self.order == PacketOrder::Sent || link.is_steady {
            // Simultaneous events run in any order, so a later packet needs a strictly later time.
            at = at.max(link.last_packet + 1);
            link.last_packet = at;
        }
        let mut deliveries = Deliveries::once(at);
        if (chances >> 32) < link.duplication {
            self.counts.duplicated += 1;
            // The duplicate is exempt from the ordering above, so it can arrive long after later packets.
            let late = left + link.delay(link.packets.nth(n + 2));
            let extra = late_by(link.packets.nth(n + 3), self.duplicate_within);
            deliveries.count = 2;
            deliveries.at[1] = late + extra;
        }
        deliveries
    }

    /// Sends `bytes` bytes of stream data from `from` to `to` at time `now`, and returns their arrival time. Data
    /// arrives in order, after a random number of retransmissions.
    ///
    /// # Panics
    /// Panics if an endpoint does not exist.
    pub fn stream_transmit(&mut self, now: u64, from: u32, to: u32, bytes: u64) -> StreamVerdict {
        if from == to {
            self.counts.sent += 1;
            self.bytes_sent += bytes;
            return StreamVerdict::Deliver(now + LOOPBACK_NS);
        }
        let index = self.link_index(from, to);
        let link = &mut self.links[index];
        if link.blocks > 0 {
            self.counts.blocked += 1;
            self.affected[index].blocked += 1;
            return StreamVerdict::Blocked;
        }
        self.counts.sent += 1;
        self.bytes_sent += bytes;
        let n = link.streams_sent * u64::from(RETRANSMISSIONS + 1);
        link.streams_sent += 1;
        let duration = link.duration(bytes * self.byte_ps);
        let mut left = link
            .depart(now, duration, u64::MAX)
            .expect("an unbounded queue is never full");
        if link.delayed_until > now {
            self.counts.delayed += 1;
            self.affected[index].delayed += 1;
        }
        for attempt in 0..RETRANSMISSIONS {
            let chances = link.streams.nth(n + 1 + u64::from(attempt));
            if (chances & 0xffff_ffff) >= link.loss {
                break;
            }
            self.counts.lost += 1;
            self.affected[index].lost += u64::from(link.is_extra_loss(chances, self.base_loss));
            left += RETRANSMIT_NS << attempt;
        }
        // Head-of-line blocking: a retransmission also delays all later data.
        let at = (left + link.delay(link.streams.nth(n))).max(link.last_stream);
        link.last_stream = at;
        StreamVerdict::Deliver(at)
    }

    /// Returns whether the link from `from` to `to` is currently blocked.
    ///
    /// # Panics
    /// Panics if an endpoint does not exist.
    pub fn blocked(&self, from: u32, to: u32) -> bool {
        from != to && self.links[self.link_index(from, to)].blocks > 0
    }

    /// Starts a fault, replacing any fault with the same id.
    ///
    /// # Panics
    /// Panics if the fault names an endpoint that does not exist.
    pub fn disturb(&mut self, fault: u32, disturbance: Disturbance) {
        for endpoint in disturbance.endpoints() {
            assert!(endpoint < self.endpoints, "no endpoint {endpoint}");
        }
        // Before the faults change, because the counts so far belong to the old set.
        self.attribute_packets();
        self.faults
            .insert(fault, LinkFault::Disturbance(disturbance));
        self.apply();
    }

    /// Starts a partition into any number of groups of nodes and clients, replacing any fault with the same id. Two
    /// endpoints that are listed communicate only if they share a group. An endpoint that is not listed reaches all.
    ///
    /// # Panics
    /// Panics if a group names an endpoint that does not exist.
    pub fn split(&mut self, fault: u32, groups: &[Vec<u32>]) {
        let mut memberships = vec![Vec::new(); self.endpoints as usize];
        for (index, group) in groups.iter().enumerate() {
            for &endpoint in group {
                assert!(endpoint < self.endpoints, "no endpoint {endpoint}");
                memberships[endpoint as usize].push(index);
            }
        }
        self.attribute_packets();
        self.faults.insert(fault, LinkFault::Split(memberships));
        self.apply();
    }

    /// Returns the number of packets that the faults with this id have blocked, held or dropped, even if they have ended.
    pub fn affected_packets(&self, fault: u32) -> u64 {
        let before = self.affected_before.get(&fault).copied().unwrap_or(0);
        let Some(active) = self.faults.get(&fault) else {
            return before;
        };
        let links = (0..).zip(&self.affected);
        let links = links.filter(|(_, affected)| **affected != Affected::default());
        let counts = links.map(|(index, affected)| {
            match active.effect(index / self.endpoints, index % self.endpoints, self.nodes) {
                Effect::None => 0,
                Effect::Block => affected.blocked,
                Effect::Hold(_) => affected.delayed,
                Effect::Loss(probability) if probability > 0.0 => affected.lost,
                Effect::Loss(_) => 0,
            }
        });
        before + counts.sum::<u64>()
    }

    /// Adds the links' counts to the active faults. Call it before those change.
    fn attribute_packets(&mut self) {
        for &fault in self.faults.keys() {
            let count = self.affected_packets(fault);
            self.affected_before.insert(fault, count);
        }
        self.affected.fill(Affected::default());
    }

    /// Ends a fault. Does nothing if it is not active.
    pub fn heal(&mut self, fault: u32) {
        if self.faults.contains_key(&fault) {
            self.attribute_packets();
            self.faults.remove(&fault);
            self.apply();
        }
    }

    /// Ends all faults and disables loss and duplication, for the liveness phase. Delays are unchanged.
    pub fn calm(&mut self) {
        self.attribute_packets();
        self.faults.clear();
        self.base_loss = 0.0;
        for link in &mut self.links {
            link.duplication = 0;
        }
        self.apply();
    }

    /// Makes all links to and from `endpoint` ideal: packets arrive in order after `delay_ns`, without loss,
    /// duplication or queueing. Faults can still block them. Intended for an endpoint that measures when others send.
    ///
    /// # Panics
    /// Panics if the endpoint does not exist.
    pub fn steady(&mut self, endpoint: u32, delay_ns: u64) {
        for other in 0..self.endpoints {
            for index in [
                self.link_index(endpoint, other),
                self.link_index(other, endpoint),
            ] {
                let link = &mut self.links[index];
                link.delay_min = delay_ns;
                link.delay_tail = 0;
                link.duplication = 0;
                link.is_steady = true;
            }
        }
        self.apply();
    }

    /// Permanently adds `delay_ns` to the link from one endpoint to another, unless it is [steady](Links::steady).
    ///
    /// # Panics
    /// Panics if an endpoint does not exist.
    pub fn add_delay(&mut self, from: u32, to: u32, delay_ns: u64) {
        let index = self.link_index(from, to);
        if !self.links[index].is_steady {
            self.links[index].delay_min += delay_ns;
        }
    }

    /// Permanently adds `delay_ns` to all links to and from `endpoint`, except for [steady](Links::steady) ones.
    #[cfg(madsim)]
    pub(crate) fn slow_down(&mut self, endpoint: u32, delay_ns: u64) {
        for other in 0..self.endpoints {
            self.add_delay(endpoint, other, delay_ns);
            self.add_delay(other, endpoint, delay_ns);
        }
    }

    /// Returns the packet counts so far.
    pub fn counts(&self) -> LinkCounts {
        self.counts
    }

    /// Returns the number of endpoints.
    pub fn endpoints(&self) -> u32 {
        self.endpoints
    }

    fn link_index(&self, from: u32, to: u32) -> usize {
        assert!(
            from < self.endpoints && to < self.endpoints,
            "no link from {from} to {to}"
        );
        (from * self.endpoints + to) as usize
    }

    /// Recomputes the state of every link from the active faults. Faults are rare, so incremental updates are not
    /// needed.
    fn apply(&mut self) {
        for from in 0..self.endpoints {
            for to in 0..self.endpoints {
                let index = self.link_index(from, to);
                let base_loss = if self.links[index].is_steady {
                    0.0
                } else {
                    self.base_loss
                };
                let mut blocks = 0;
                let mut delayed_until = 0;
                let mut passes = 1.0 - base_loss;
                for fault in self.faults.values() {
                    match fault.effect(from, to, self.nodes) {
                        Effect::None => {}
                        Effect::Block => blocks += 1,
                        Effect::Hold(until) => delayed_until = until.max(delayed_until),
                        // Losses are independent, so the chances of passing multiply.
                        Effect::Loss(probability) => passes *= 1.0 - probability,
                    }
                }
                let link = &mut self.links[index];
                link.blocks = blocks;
                link.delayed_until = delayed_until;
                link.loss = probability(1.0 - passes);
            }
        }
    }
}

impl Link {
    fn new(seed: u64, index: u64, profile: &NetworkProfile) -> Self {
        let mut link_rng = SeededRng::new(seed, Domain::Link, index);
        // The factor is log-uniform around 1.
        let millionths = (profile.variation.max(1.0) * 1e6) as u64;
        let factor = link_rng.magnitude(1_000_000_000_000 / millionths, millionths) as f64 / 1e6;
        Link {
            packets: SeededRng::new(seed, Domain::Packet, index),
            streams: SeededRng::new(seed, Domain::Stream, index),
            packets_sent: 0,
            streams_sent: 0,
            delay_min: (profile.delay_min_ns as f64 * factor) as u64,
            delay_tail: (profile.delay_tail_ns as f64 * factor) as u64,
            loss: 0,
            duplication: probability(profile.duplication),
            blocks: 0,
            delayed_until: 0,
            busy_until: 0,
            last_packet: 0,
            last_stream: 0,
            is_steady: false,
        }
    }

    /// Returns whether a packet that was lost with these random bits would have arrived without faults.
    fn is_extra_loss(&self, bits: u64, base_loss: f64) -> bool {
        self.is_steady || (bits & 0xffff_ffff) >= probability(base_loss)
    }

    #[inline]
    fn delay(&self, bits: u64) -> u64 {
        self.delay_min + exponential(bits, self.delay_tail)
    }

    /// Converts a transmission time in picoseconds to the nanoseconds for which it occupies this link.
    #[inline]
    fn duration(&self, picoseconds: u64) -> u64 {
        if self.is_steady {
            0
        } else {
            picoseconds / 1_000
        }
    }

    /// Returns the departure time of data submitted now that occupies the link for `duration`, or `None` if the queue
    /// is longer than `limit`.
    #[inline]
    fn depart(&mut self, now: u64, duration: u64, limit: u64) -> Option<u64> {
        let mut left = now;
        if duration > 0 {
            let start = self.busy_until.max(now);
            if start - now > limit {
                return None;
            }
            left = start + duration;
            self.busy_until = left;
        }
        Some(left.max(self.delayed_until))
    }
}

enum Effect {
    None,
    Block,
    Hold(u64),
    Loss(f64),
}

impl LinkFault {
    fn effect(&self, from: u32, to: u32, nodes: u32) -> Effect {
        match self {
            LinkFault::Disturbance(disturbance) => disturbance.effect(from, to, nodes),
            LinkFault::Split(memberships) => {
                let [from, to] = [from, to].map(|endpoint| &memberships[endpoint as usize]);
                if from.is_empty() || to.is_empty() || from.iter().any(|group| to.contains(group)) {
                    Effect::None
                } else {
                    Effect::Block
                }
            }
        }
    }
}

impl Disturbance {
    /// Returns the endpoints that the fault names, possibly with duplicates.
    pub fn endpoints(&self) -> impl Iterator<Item = u32> {
        let (some, more): (&[u32], &[u32]) = match self {
            Disturbance::Partition { side } => (side, &[]),
            Disturbance::Bridge { side, bridge } => (side, std::slice::from_ref(bridge)),
            Disturbance::Isolate { endpoints } => (endpoints, &[]),
            Disturbance::OneWay { from, to }
            | Disturbance::Hold { from, to, .. }
            | Disturbance::Loss { from, to, .. } => (from, to),
        };
        some.iter().chain(more).copied()
    }

    fn effect(&self, a: u32, b: u32, nodes: u32) -> Effect {
        // The endpoint outside `side` must be a node. An unlisted client is on neither side.
        let parted = |side: &[u32]| match (side.contains(&a), side.contains(&b)) {
            (true, false) => b < nodes,
            (false, true) => a < nodes,
            _ => false,
        };
        let block = |on| if on { Effect::Block } else { Effect::None };
        match self {
            Disturbance::Partition { side } => block(parted(side)),
            Disturbance::Bridge { side, bridge } => {
                block(a != *bridge && b != *bridge && parted(side))
            }
            Disturbance::Isolate { endpoints } => {
                block(endpoints.contains(&a) || endpoints.contains(&b))
            }
            Disturbance::OneWay { from, to } => block(from.contains(&a) && to.contains(&b)),
            Disturbance::Hold { from, to, until } if from.contains(&a) && to.contains(&b) => {
                Effect::Hold(*until)
            }
            Disturbance::Loss {
                from,
                to,
                probability,
            } if from.contains(&a) && to.contains(&b) => Effect::Loss(*probability),
            Disturbance::Hold { .. } | Disturbance::Loss { .. } => Effect::None,
        }
    }
}

/// Converts a probability to a threshold for 32-bit random words.
fn probability(p: f64) -> u64 {
    (p.clamp(0.0, 1.0) * (1u64 << 32) as f64) as u64
}

/// Returns an extra delay of at most `within`, log-uniform over the top 20 binary orders of magnitude.
fn late_by(bits: u64, within: u64) -> u64 {
    let order = ((bits & 0xffff) * 20) >> 16;
    (unit(bits) * (within >> order) as f64) as u64
}

#[cfg(test)]
mod tests;
