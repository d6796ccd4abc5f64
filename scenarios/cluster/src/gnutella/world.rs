//! Servents and the connections between them.

use crate::gnutella::{adversaries::Adversary, meter::Meter, watch::Watch};
use holdfast_gnutella::{Action, Config, Event, Library, LinkId, Outbox, Servent, Turn};
use holdfast_kademlia_fast_lane::overlay::{
    Addresses, BEGIN, Chance, End, Happening, Links, Streams, Timer,
};
use holdfast_sim::{
    draw::{Domain, draw},
    trace::Trace,
};
use std::{net::SocketAddrV4, sync::Arc};

/// The source port of all outgoing connections.
const CALLING_PORT: u16 = 40_000;

/// An event scheduled by the world itself.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Due {
    Wake(u32),
    Mischief(u32),
}

/// One process.
pub(crate) struct Node {
    pub servent: Servent,
    pub born: u64,
    pub adversary: Option<Adversary>,
    chance: Chance,
    timer: Timer,
    /// The end of each link, by the link's slot.
    ends: Vec<Option<End>>,
}

impl Node {
    pub fn end_of(&self, link: LinkId) -> Option<End> {
        self.ends.get(link.slot()).copied().flatten()
    }
}

/// The way in which a node leaves.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    /// The node sends a Bye message.
    Polite,
    /// Its process is killed, and its machine closes the connections.
    Killed,
    /// Its machine loses power.
    Silent,
}

/// An event that a servent reported to its driver.
pub(crate) struct NodeEvent {
    pub at: u64,
    pub node: u32,
    pub event: Event,
}

pub(crate) struct World {
    pub seed: u64,
    pub streams: Streams<Due>,
    pub addresses: Addresses,
    pub nodes: Vec<Option<Box<Node>>>,
    /// The link of each end, by the end's index.
    links: Vec<Option<LinkId>>,
    out: Outbox,
    pub events: Vec<NodeEvent>,
    pub trace: Trace,
    pub meter: Meter,
    pub watch: Option<Watch>,
    /// Whether each write is delivered in two chunks.
    pub cuts_writes: bool,
}

impl World {
    pub fn new(seed: u64, links: Links) -> World {
        World {
            seed,
            streams: Streams::new(seed, links, BEGIN),
            addresses: Addresses::new(0),
            nodes: Vec::new(),
            links: Vec::new(),
            out: Outbox::default(),
            events: Vec::new(),
            trace: Trace::new(seed),
            meter: Meter::default(),
            watch: None,
            cuts_writes: false,
        }
    }

    pub fn now(&self) -> u64 {
        self.streams.now()
    }

    pub fn node(&self, node: u32) -> Option<&Node> {
        self.nodes.get(node as usize)?.as_deref()
    }

    /// Returns the nodes that are alive and not adversaries.
    pub fn honest(&self) -> impl Iterator<Item = (u32, &Node)> {
        let all = (0..).zip(&self.nodes);
        all.filter_map(|(index, node)| {
            Some((
                index,
                node.as_deref().filter(|node| node.adversary.is_none())?,
            ))
        })
    }

    /// Adds a node at a new address.
    pub fn add(
        &mut self,
        config: Arc<Config>,
        library: Library,
        adversary: Option<Adversary>,
    ) -> u32 {
        let index = self.nodes.len() as u32;
        let now = self.now();
        let mut chance = Chance::new(self.seed, index, 0);
        if let Some(watch) = &mut self.watch {
            watch.began(config.clone(), adversary.is_none());
        }
        let mut turn = Turn {
            now,
            rng: &mut chance,
            out: &mut self.out,
        };
        let correct = adversary.map(|_| holdfast_planted::select(None));
        let servent = Servent::new(config, self.addresses.address(index), &mut turn);
        drop(correct);
        self.nodes.push(Some(Box::new(Node {
            servent,
            born: now,
            adversary,
            chance,
            timer: Timer::UNSET,
            ends: Vec::new(),
        })));
        self.act(index, |servent, turn| servent.set_library(turn, library));
        if adversary.is_some() {
            self.streams.plan(now, Due::Mischief(index));
        }
        index
    }

    pub fn remove(&mut self, index: u32, exit: Exit) {
        if exit == Exit::Polite {
            self.act(index, |servent, turn| servent.leave(turn));
        }
        let Some(node) = self.nodes[index as usize].take() else {
            return;
        };
        for end in node.ends.into_iter().flatten() {
            match exit {
                Exit::Silent => self.streams.abandon(end),
                Exit::Polite | Exit::Killed => self.streams.close(end),
            }
        }
    }

    /// Runs `act` on a servent and executes the resulting actions. Returns `None` if the node is dead.
    #[inline]
    pub fn act<T>(
        &mut self,
        index: u32,
        act: impl FnOnce(&mut Servent, &mut Turn<'_>) -> T,
    ) -> Option<T> {
        let now = self.now();
        let node = self.nodes.get_mut(index as usize)?.as_deref_mut()?;
        // Adversaries have no planted bug.
        let correct = node.adversary.map(|_| holdfast_planted::select(None));
        let result = act(
            &mut node.servent,
            &mut Turn {
                now,
                rng: &mut node.chance,
                out: &mut self.out,
            },
        );
        // Time would stall if a servent kept requesting a wakeup at the current instant.
        let at = node.servent.wake_at().max(now + 1);
        drop(correct);
        if at != u64::MAX && node.timer.set(at) {
            self.streams.plan(at, Due::Wake(index));
        }
        if !self.out.actions.is_empty() || !self.out.events.is_empty() {
            self.execute_actions(index);
        }
        if let Some(watch) = &mut self.watch {
            watch.end_turn();
        }
        Some(result)
    }

    fn execute_actions(&mut self, index: u32) {
        let at = self.now();
        let mut out = std::mem::take(&mut self.out);
        for action in out.actions.drain(..) {
            match action {
                Action::Send { link, range } => {
                    if let Some(end) = self.node(index).and_then(|node| node.end_of(link)) {
                        self.write(end, &out.bytes[range]);
                    }
                }
                // A connection attempt to an unassigned address gets no response.
                Action::Connect { link, to } => {
                    if let Some(to) = self.addresses.index(to) {
                        let end = self.streams.call(index, to);
                        self.bind(end, link);
                        if let Some(watch) = &mut self.watch {
                            watch.called(at, end);
                        }
                    }
                }
                Action::Close { link } => self.hang_up(index, link),
            }
        }
        self.events
            .extend(out.events.drain(..).map(|event| NodeEvent {
                at,
                node: index,
                event,
            }));
        out.clear();
        self.out = out;
    }

    #[inline]
    pub fn write(&mut self, end: End, bytes: &[u8]) {
        self.meter.wrote(self.streams.node(end), bytes);
        let cut = if self.cuts_writes {
            draw(self.seed, Domain::Segment, end.index() as u64, self.now()) as usize
                % bytes.len().max(1)
        } else {
            0
        };
        for chunk in [&bytes[..cut], &bytes[cut..]]
            .into_iter()
            .filter(|chunk| !chunk.is_empty())
        {
            if let Some(watch) = &mut self.watch {
                watch.wrote(&self.streams, end, chunk);
            }
            self.streams.write(end, chunk);
        }
    }

    fn bind(&mut self, end: End, link: LinkId) {
        let Some(node) = &mut self.nodes[self.streams.node(end) as usize] else {
            return;
        };
        node.ends.resize(node.ends.len().max(link.slot() + 1), None);
        node.ends[link.slot()] = Some(end);
        self.links
            .resize(self.links.len().max(end.index() + 1), None);
        self.links[end.index()] = Some(link);
    }

    fn hang_up(&mut self, index: u32, link: LinkId) {
        let node = self.nodes[index as usize].as_mut();
        if let Some(end) = node.and_then(|node| node.ends.get_mut(link.slot())?.take()) {
            self.streams.close(end);
        }
    }

    /// Returns the node and link of an open end.
    fn owner(&self, end: End) -> (u32, LinkId) {
        (
            self.streams.node(end),
            self.links[end.index()].expect("an open end has a link"),
        )
    }

    pub fn run_until(&mut self, until: u64) {
        while let Some(happening) = self.streams.next(until) {
            let now = self.now();
            match happening {
                Happening::Bytes(end, buffer) => {
                    let (node, link) = self.owner(end);
                    self.trace
                        .record(now, node, 1, link.slot() as u64, buffer.bytes.len() as u64);
                    if let Some(watch) = &mut self.watch {
                        watch.delivered(&self.streams, end);
                    }
                    self.act(node, |servent, turn| {
                        servent.received(turn, link, &buffer.bytes)
                    });
                    if self
                        .node(node)
                        .is_some_and(|node| node.adversary == Some(Adversary::Spammer))
                    {
                        self.spam(node, link, &buffer.bytes);
                    }
                    self.streams.recycle(buffer);
                }
                Happening::Called(end) => self.accept_call(end),
                Happening::Connected(end) => {
                    let (node, link) = self.owner(end);
                    self.act(node, |servent, turn| servent.connected(turn, link));
                }
                Happening::Closed(end) => {
                    let (node, link) = self.owner(end);
                    self.trace.record(now, node, 2, link.slot() as u64, 0);
                    self.hang_up(node, link);
                    self.act(node, |servent, turn| {
                        servent.closed(turn, link, "the peer closed the connection")
                    });
                }
                Happening::Own(Due::Wake(index)) => {
                    if self.nodes[index as usize]
                        .as_mut()
                        .is_some_and(|node| node.timer.ring(now))
                    {
                        self.act(index, |servent, turn| servent.wake(turn));
                    }
                }
                Happening::Own(Due::Mischief(index)) => self.run_adversary(index),
            }
        }
    }

    fn accept_call(&mut self, end: End) {
        let index = self.streams.node(end);
        let caller = self.streams.node(end.far());
        // A dead or firewalled machine does not respond.
        if self
            .node(index)
            .is_none_or(|node| node.servent.config().is_firewalled)
        {
            return self.streams.abandon(end);
        }
        let remote = SocketAddrV4::new(*self.addresses.address(caller).ip(), CALLING_PORT);
        match self
            .act(index, |servent, turn| servent.accepted(turn, remote))
            .flatten()
        {
            Some(link) => {
                self.bind(end, link);
                self.streams.accept(end);
            }
            None => self.streams.close(end),
        }
    }
}
