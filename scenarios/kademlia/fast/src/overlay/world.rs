//! The overlay simulation: nodes, network and time.

use super::{
    Addresses, Adversary, Census, Chance, Counts, Datagrams, Post, Watch,
    peer::{Peer, PeerKind, Timer},
    setup::{Ids, Links, Setup},
    transport::{Event, Transport, below},
};
use holdfast_kademlia::{
    Config, Event as NodeEvent, Id, LookupError, LookupId, Node, Outbox, Request, Sibling,
    secure_id,
};
use holdfast_sim::{
    draw::{Domain, SeededRng, bytes_hash},
    heap::{EventHeap, Ties},
    trace::Trace,
};
use std::net::SocketAddrV4;

/// The start time of a simulation in nanoseconds: an hour after clock zero, so that timestamps can lie in the past.
pub const BEGIN: u64 = 3_600 * 1_000_000_000;

/// The number of bootstrap nodes given to a replacement node.
const SEEDS: usize = 3;

/// An event reported by a node, other than a report of its external address.
#[derive(Clone, Debug, PartialEq)]
pub struct Ended {
    /// The time of the event.
    pub at: u64,
    /// The node.
    pub node: u32,
    /// The event.
    pub event: NodeEvent<SocketAddrV4>,
}

/// The kinds of trace event.
mod kind {
    pub const ARRIVE: u16 = 1;
    pub const WAKE: u16 = 2;
    pub const END: u16 = 3;
    pub const COME: u16 = 4;
    pub const DIE: u16 = 5;
}

/// An overlay: its nodes and all datagrams in flight. `Clone` copies all of it.
#[derive(Clone, Debug)]
pub struct Overlay<A = super::Honest, W = ()> {
    pub(super) setup: Setup,
    pub(super) now: u64,
    pub(super) addresses: Addresses,
    pub(super) peers: Vec<Peer>,
    transport: Transport,
    /// Live honest nodes that are not muted.
    census: Census,
    /// The same nodes in arbitrary order, for random selection.
    alive: Vec<u32>,
    out: Outbox<SocketAddrV4>,
    post: Post,
    adversary: A,
    pub(super) watch: W,
    reported_events: Vec<Ended>,
    /// The mean session length in nanoseconds, while churn is enabled.
    session_ns: Option<u64>,
    choices: SeededRng,
}

impl<A: Adversary, W: Watch> Overlay<A, W> {
    /// Creates an overlay without nodes, at time [`BEGIN`].
    pub fn new(setup: Setup, adversary: A, watch: W) -> Self {
        let seed = setup.seed;
        Overlay {
            now: BEGIN,
            addresses: Addresses::new(setup.network_bits),
            peers: Vec::new(),
            transport: Transport {
                seed,
                links: setup.links,
                heap: EventHeap::new(Ties::Inserted),
                datagrams: Datagrams::default(),
                counts: Counts::default(),
                trace: Trace::new(seed),
                parts: Vec::new(),
            },
            census: Census::default(),
            alive: Vec::new(),
            out: Outbox::new(),
            post: Post::default(),
            adversary,
            watch,
            reported_events: Vec::new(),
            session_ns: None,
            choices: SeededRng::new(seed, Domain::Overlay, u64::MAX),
            setup,
        }
    }

    /// Returns the current time in nanoseconds.
    pub fn now(&self) -> u64 {
        self.now
    }

    /// Returns the chained hash of all events.
    pub fn hash(&self) -> u64 {
        self.transport.trace.hash()
    }

    /// Returns the run's counters.
    pub fn counts(&self) -> Counts {
        self.transport.counts
    }

    /// Returns the seed for all random choices.
    pub fn seed(&self) -> u64 {
        self.setup.seed
    }

    /// Returns the configuration of honest nodes.
    pub fn config(&self) -> &Config {
        &self.setup.config
    }

    /// Returns the mapping between nodes and addresses.
    pub fn addresses(&self) -> Addresses {
        self.addresses
    }

    /// Returns the live honest nodes that are not muted.
    pub fn census(&self) -> &Census {
        &self.census
    }

    /// Returns the adversary.
    pub fn adversary(&self) -> &A {
        &self.adversary
    }

    /// Returns the adversary mutably.
    pub fn adversary_mut(&mut self) -> &mut A {
        &mut self.adversary
    }

    /// Returns the observer.
    pub fn watch(&self) -> &W {
        &self.watch
    }

    /// Returns the observer mutably.
    pub fn watch_mut(&mut self) -> &mut W {
        &mut self.watch
    }

    /// Returns the number of nodes, including dead ones.
    pub fn len(&self) -> u32 {
        self.peers.len() as u32
    }

    /// Returns whether no node was ever added.
    pub fn is_empty(&self) -> bool {
        self.peers.is_empty()
    }

    /// Returns the number of datagrams in flight.
    pub fn under_way(&self) -> usize {
        self.transport.datagrams.len()
    }

    /// Returns the number of pending events, including stale wake-ups.
    pub fn waiting(&self) -> usize {
        self.transport.heap.len()
    }

    /// Returns a node if it is honest and alive.
    pub fn node(&self, node: u32) -> Option<&Node<SocketAddrV4>> {
        match &self.peers.get(node as usize)?.kind {
            PeerKind::Honest(core) => Some(core),
            _ => None,
        }
    }

    /// Returns all live honest nodes, including muted ones.
    pub fn nodes(&self) -> impl Iterator<Item = (u32, &Node<SocketAddrV4>)> {
        let peers = self.peers.iter().enumerate();
        peers.filter_map(|(node, peer)| match &peer.kind {
            PeerKind::Honest(core) => Some((node as u32, &**core)),
            _ => None,
        })
    }

    /// Returns the id of a live or dead node.
    ///
    /// # Panics
    /// Panics if the node never existed.
    pub fn id(&self, node: u32) -> Id {
        self.peers[node as usize].id
    }

    /// Returns whether the adversary controls a node.
    pub fn is_adversary(&self, node: u32) -> bool {
        matches!(
            self.peers.get(node as usize).map(|peer| &peer.kind),
            Some(PeerKind::Adversary)
        )
    }

    /// Returns the total memory use in bytes, excluding allocator overhead.
    pub fn bytes(&self) -> usize {
        let nodes: usize = self.nodes().map(|(_, node)| node.bytes()).sum();
        nodes
            + self.peers.capacity() * size_of::<Peer>()
            + self.census.len() * size_of::<(Id, u32)>()
            + self.transport.datagrams.bytes()
            + self.transport.heap.len() * (size_of::<u128>() + size_of::<Event>())
    }

    /// Takes the events that nodes have reported since the last call, in order.
    pub fn take_events(&mut self) -> Vec<Ended> {
        std::mem::take(&mut self.reported_events)
    }

    fn id_at(&self, node: u32, chance: &mut Chance) -> Id {
        match self.setup.ids {
            Ids::Random => Id::random(chance),
            Ids::Secure => {
                let ip = (*self.addresses.address(node).ip()).into();
                secure_id::generate(ip, chance)
            }
        }
    }

    /// Adds an idle honest node with an empty routing table. Returns its index.
    pub fn add(&mut self) -> u32 {
        let node = self.add_uncounted();
        self.count_in(node);
        node
    }

    /// Adds `count` honest nodes. This is faster than calling [`add`](Overlay::add) repeatedly.
    pub fn add_many(&mut self, count: u32) {
        self.peers.reserve_exact(count as usize);
        for _ in 0..count {
            let node = self.add_uncounted();
            self.list(node);
        }
        self.recount();
    }

    fn add_uncounted(&mut self) -> u32 {
        let node = self.len();
        self.peers.push(Peer {
            id: Id::ZERO,
            kind: PeerKind::Dead,
            chance: Chance::new(self.setup.seed, node, 0),
            incarnation: 0,
            is_mute: false,
            timer: Timer::UNSET,
            alive_index: 0,
        });
        self.live(node);
        node
    }

    /// Starts an honest node in place of a dead one.
    fn live(&mut self, node: u32) {
        let incarnation = self.peers[node as usize].incarnation;
        let mut chance = Chance::new(self.setup.seed, node, incarnation);
        let id = self.id_at(node, &mut chance);
        // Backdate the start by up to fifteen minutes, so that nodes created together are not synchronized.
        let ago = if self.now == BEGIN {
            below(rand::Rng::next_u64(&mut chance), super::fill::SPREAD_NS)
        } else {
            0
        };
        let core = Node::new(id, self.setup.config.clone(), self.now - ago, &mut chance);
        let peer = &mut self.peers[node as usize];
        peer.id = id;
        peer.chance = chance;
        peer.kind = PeerKind::Honest(Box::new(core));
        peer.timer = Timer::UNSET;
        self.transport.counts.came += 1;
        let words = id_word(id);
        let trace = &mut self.transport.trace;
        trace.record(self.now, node, kind::COME, words, u64::from(incarnation));
        self.watch.began(self.now, node, id);
        self.arm(node);
        if let Some(mean) = self.session_ns {
            self.plan_leave(node, mean);
        }
    }

    /// Adds a node to the set of live, unmuted nodes.
    fn count_in(&mut self, node: u32) {
        self.list(node);
        self.census.add(self.peers[node as usize].id, node);
    }

    fn list(&mut self, node: u32) {
        self.peers[node as usize].alive_index = self.alive.len() as u32;
        self.alive.push(node);
    }

    fn count_out(&mut self, node: u32) {
        if self.unlist(node) {
            self.census.remove(self.peers[node as usize].id, node);
        }
    }

    /// Removes a node from the list of live nodes. Returns whether it was listed.
    fn unlist(&mut self, node: u32) -> bool {
        let index = self.peers[node as usize].alive_index as usize;
        if self.alive.get(index) != Some(&node) {
            return false;
        }
        self.alive.swap_remove(index);
        if let Some(moved) = self.alive.get(index) {
            self.peers[*moved as usize].alive_index = index as u32;
        }
        true
    }

    fn recount(&mut self) {
        let alive = self.alive.iter();
        self.census = Census::of(alive.map(|node| (self.peers[*node as usize].id, *node)));
    }

    /// Adds a Byzantine node with an id chosen by the adversary. Returns its index.
    pub fn add_adversary(&mut self, id: Id) -> u32 {
        let node = self.len();
        self.peers.push(Peer {
            id,
            kind: PeerKind::Adversary,
            chance: Chance::new(self.setup.seed, node, 0),
            incarnation: 0,
            is_mute: false,
            timer: Timer::UNSET,
            alive_index: 0,
        });
        self.transport.counts.came += 1;
        node
    }

    /// Schedules a wake-up of the adversary's node `own` at `at`.
    pub fn prompt(&mut self, at: u64, own: u32) {
        self.transport.heap.push(at, Event::Wake { node: own });
    }

    /// Kills a node without notifying its peers.
    pub fn kill(&mut self, node: u32) {
        self.count_out(node);
        self.die(node);
    }

    /// Kills these nodes. This is faster than calling [`kill`](Overlay::kill) repeatedly.
    pub fn kill_many(&mut self, nodes: &[u32]) {
        for node in nodes {
            self.unlist(*node);
            self.die(*node);
        }
        self.recount();
    }

    fn die(&mut self, node: u32) {
        let peer = &mut self.peers[node as usize];
        if matches!(peer.kind, PeerKind::Dead) {
            return;
        }
        peer.kind = PeerKind::Dead;
        peer.timer = Timer::UNSET;
        self.transport.counts.died += 1;
        self.transport.trace.record(self.now, node, kind::DIE, 0, 0);
    }

    /// Restarts a dead node at the same address, with a new id and an empty routing table.
    ///
    /// # Panics
    /// Panics if the node is not dead.
    pub fn come_back(&mut self, node: u32) {
        let peer = &mut self.peers[node as usize];
        assert!(
            matches!(peer.kind, PeerKind::Dead),
            "only a dead node can be restarted"
        );
        peer.incarnation += 1;
        peer.is_mute = false;
        self.live(node);
        self.count_in(node);
    }

    /// Sets whether an honest node's outgoing datagrams are dropped. The node is not notified.
    pub fn set_mute(&mut self, node: u32, is_mute: bool) {
        let peer = &mut self.peers[node as usize];
        if peer.is_mute == is_mute || !matches!(peer.kind, PeerKind::Honest(_)) {
            return;
        }
        peer.is_mute = is_mute;
        if is_mute {
            self.count_out(node)
        } else {
            self.count_in(node)
        }
    }

    /// Partitions the overlay: `part` returns each node's partition. Nodes added later are in partition 0.
    pub fn cut(&mut self, part: impl Fn(u32) -> u8) {
        self.transport.parts = (0..self.len()).map(part).collect();
    }

    /// Heals the partition.
    pub fn heal(&mut self) {
        self.transport.parts = Vec::new();
    }

    /// Changes the delay and loss of later datagrams.
    pub fn set_links(&mut self, links: Links) {
        self.transport.links = links;
    }

    /// Returns a random live node.
    pub fn any(&mut self) -> Option<u32> {
        if self.alive.is_empty() {
            return None;
        }
        let index = self.choices.range(0, self.alive.len() as u64);
        Some(self.alive[index as usize])
    }

    /// Returns a random id.
    pub fn any_id(&mut self) -> Id {
        let n = self.choices.bits();
        Id::random(&mut Chance::new(self.setup.seed ^ n, u32::MAX, 0))
    }

    /// Makes an honest node join through the protocol, bootstrapping from random live nodes.
    pub fn join(&mut self, node: u32, count: usize) {
        let mut seeds = Vec::with_capacity(count);
        for _ in 0..count * 4 {
            if let Some(other) = self.any()
                && other != node
                && seeds.len() < count
            {
                let address = self.addresses.address(other);
                if !seeds.contains(&address) {
                    seeds.push(address);
                }
            }
        }
        self.act(node, |core, now, chance, out| {
            core.join(now, &seeds, chance, out)
        });
    }

    /// Starts a lookup on a node. Returns `None` if it is not a live honest node.
    pub fn look_up(
        &mut self,
        node: u32,
        request: Request,
    ) -> Option<Result<LookupId, LookupError>> {
        self.act(node, |core, now, chance, out| {
            core.start(now, request, chance, out)
        })
    }

    /// Starts churn: each honest node lives for an exponentially distributed time, and is then replaced by a new node
    /// with its own address and id, which bootstraps from three live nodes.
    pub fn begin_churn(&mut self, median_ns: u64) {
        // The median of an exponential distribution is its mean times ln 2.
        let mean = (median_ns as f64 / std::f64::consts::LN_2) as u64;
        self.session_ns = Some(mean);
        for index in 0..self.alive.len() {
            self.plan_leave(self.alive[index], mean);
        }
    }

    /// Stops churn.
    pub fn end_churn(&mut self) {
        self.session_ns = None;
    }

    fn plan_leave(&mut self, node: u32, mean: u64) {
        let incarnation = self.peers[node as usize].incarnation;
        let entity = (u64::from(incarnation) << 32) | u64::from(node);
        let mut rng = SeededRng::new(self.setup.seed ^ 1, Domain::Overlay, entity);
        let at = self.now + rng.exponential(mean);
        let event = Event::Leave { node, incarnation };
        self.transport.heap.push(at, event);
    }

    /// Runs all events due by `until`, inclusive, and advances the time to `until`, unless the observer
    /// [stops the run early](Watch::has_seen_enough).
    pub fn run_until(&mut self, until: u64) {
        while let Some((at, event)) = self.transport.heap.pop_due(until) {
            self.now = at;
            self.handle_event(event);
            if self.watch.has_seen_enough() {
                return;
            }
        }
        self.now = self.now.max(until);
    }

    /// Runs the next event. Returns false if there is none.
    pub fn step(&mut self) -> bool {
        let Some((at, event)) = self.transport.heap.pop() else {
            return false;
        };
        self.now = at;
        self.handle_event(event);
        true
    }

    #[inline]
    fn handle_event(&mut self, event: Event) {
        self.transport.counts.events += 1;
        match event {
            Event::Arrive { from, to, datagram } => {
                let bytes = self.transport.datagrams.take(datagram);
                self.arrive(from, to, &bytes);
                self.transport.datagrams.give_back(datagram, bytes);
            }
            Event::Wake { node } => self.wake(node),
            Event::Leave { node, incarnation } => {
                let is_it = self.peers[node as usize].incarnation == incarnation;
                let lives = matches!(self.peers[node as usize].kind, PeerKind::Honest(_));
                if self.session_ns.is_some() && is_it && lives {
                    self.kill(node);
                    let new = self.add();
                    self.join(new, SEEDS);
                }
            }
        }
    }

    #[inline]
    fn arrive(&mut self, from: u32, to: u32, bytes: &[u8]) {
        let now = self.now;
        let address = self.addresses.address(from);
        let peer = &mut self.peers[to as usize];
        match &mut peer.kind {
            PeerKind::Dead => self.transport.counts.unheard += 1,
            PeerKind::Honest(core) => {
                self.transport.counts.delivered += 1;
                let hash = bytes_hash(bytes);
                let from_word = u64::from(from);
                let trace = &mut self.transport.trace;
                trace.record(now, to, kind::ARRIVE, hash, from_word);
                self.watch.delivered(now, from, to, bytes);
                core.receive(
                    now,
                    address,
                    bytes,
                    Sibling::None,
                    &mut peer.chance,
                    &mut self.out,
                );
                self.flush(to);
                if let PeerKind::Honest(core) = &self.peers[to as usize].kind {
                    self.watch.acted(now, to, core);
                }
                self.arm(to);
            }
            PeerKind::Adversary => {
                self.transport.counts.delivered += 1;
                let hash = bytes_hash(bytes);
                let from_word = u64::from(from);
                let trace = &mut self.transport.trace;
                trace.record(now, to, kind::ARRIVE, hash, from_word);
                self.adversary
                    .receive(now, to, address, bytes, &mut self.post);
                self.deliver_post();
            }
        }
    }

    fn wake(&mut self, node: u32) {
        let now = self.now;
        let peer = &mut self.peers[node as usize];
        match &mut peer.kind {
            PeerKind::Dead => self.transport.counts.stale += 1,
            PeerKind::Honest(core) => {
                if !peer.timer.ring(now) {
                    self.transport.counts.stale += 1;
                    return;
                }
                // The node's deadline may have moved later since the timer was set.
                if core.wake_at() <= now {
                    self.transport.counts.wakes += 1;
                    self.transport.trace.record(now, node, kind::WAKE, 0, 0);
                    self.watch.woken(now, node);
                    core.wake(now, &mut peer.chance, &mut self.out);
                    self.flush(node);
                }
                self.arm(node);
            }
            PeerKind::Adversary => {
                self.transport.trace.record(now, node, kind::WAKE, 0, 0);
                self.adversary.wake(now, node, &mut self.post);
                self.deliver_post();
            }
        }
    }

    /// Calls `act` on a node. Returns `None` if it is not a live honest node.
    pub fn act<T>(
        &mut self,
        node: u32,
        act: impl FnOnce(&mut Node<SocketAddrV4>, u64, &mut Chance, &mut Outbox<SocketAddrV4>) -> T,
    ) -> Option<T> {
        let now = self.now;
        let peer = self.peers.get_mut(node as usize)?;
        let PeerKind::Honest(core) = &mut peer.kind else {
            return None;
        };
        self.watch.woken(now, node);
        let result = act(core, now, &mut peer.chance, &mut self.out);
        self.flush(node);
        self.arm(node);
        Some(result)
    }

    /// Schedules a wake-up for a node's next deadline.
    #[inline]
    pub(super) fn arm(&mut self, node: u32) {
        let peer = &mut self.peers[node as usize];
        let PeerKind::Honest(core) = &peer.kind else {
            return;
        };
        // Never reschedule for the current instant, or a node could keep time from advancing.
        let at = core.wake_at().max(self.now + 1);
        if at != u64::MAX && peer.timer.set(at) {
            self.transport.heap.push(at, Event::Wake { node });
        }
    }

    /// Sends a node's queued datagrams and collects its events.
    #[inline]
    fn flush(&mut self, node: u32) {
        let now = self.now;
        let known = self.peers.len() as u32;
        let is_mute = self.peers[node as usize].is_mute;
        let transport = &mut self.transport;
        for (to, datagram) in self.out.datagrams() {
            transport.counts.sent += 1;
            transport.counts.sent_bytes += datagram.len() as u64;
            self.watch.sent(now, node, to, datagram);
            if is_mute {
                transport.counts.blocked += 1;
                continue;
            }
            match self.addresses.index(to) {
                Some(to) if to < known => transport.transmit(now, node, to, datagram),
                _ => transport.counts.unheard += 1,
            }
        }
        for event in self.out.events.drain(..) {
            let reported = match &event {
                NodeEvent::SeenAt(_) => continue,
                NodeEvent::Finished(finished) => {
                    let closest = finished.closest.first();
                    closest.map_or(0, |closest| id_word(closest.id)) ^ finished.took
                }
                NodeEvent::Peers { peers, .. } => peers.len() as u64,
                NodeEvent::Item { value, .. } => bytes_hash(value),
                NodeEvent::Samples { ids, .. } => ids.len() as u64,
            };
            transport.trace.record(now, node, kind::END, reported, 0);
            self.reported_events.push(Ended {
                at: now,
                node,
                event,
            });
        }
        self.out.clear();
    }

    fn deliver_post(&mut self) {
        let mut post = std::mem::take(&mut self.post);
        let known = self.peers.len() as u32;
        for (from, to, range) in post.datagrams.drain(..) {
            match self.addresses.index(to) {
                Some(to) if to < known => {
                    self.transport
                        .transmit(self.now, from, to, &post.bytes[range]);
                }
                _ => self.transport.counts.unheard += 1,
            }
        }
        for (at, own) in post.wakes.drain(..) {
            self.prompt(at.max(self.now + 1), own);
        }
        post.bytes.clear();
        self.post = post;
    }
}

/// Hashes an id.
fn id_word(id: Id) -> u64 {
    bytes_hash(id.as_bytes())
}
