//! The workload: nodes join, share files, search and leave.

use crate::gnutella::{
    MILLISECOND,
    adversaries::Adversary,
    catalog::Catalog,
    world::{Exit, NodeEvent, World},
};
use holdfast_gnutella::{
    Config, Ending, Event, Found, Library, Role, SECOND, SearchCriteria, SearchId,
};
use holdfast_kademlia_fast_lane::overlay::Links;
use holdfast_sim::draw::{Domain, SeededRng};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
    sync::Arc,
};

/// The interval at which node events are processed.
pub(crate) const STEP: u64 = 50 * MILLISECOND;
/// The number of ultrapeers that a new node knows initially.
const FIRST_HOSTS: usize = 4;
/// The factor by which ultrapeer sessions are longer, since ultrapeers are selected for their uptime.
const ULTRAPEER_SESSION_FACTOR: u64 = 4;

/// The parameters of a network.
#[derive(Clone, Debug)]
pub(crate) struct NetworkParameters {
    pub nodes: u32,
    pub ultrapeers: u32,
    /// The maximum number of files per node.
    pub max_files: u64,
    pub links: Links,
    /// The base configuration from which each node's is derived.
    pub config: Config,
    /// The fractions of nodes that compress, of nodes without our extensions, and of leaves that are firewalled.
    pub compressing: f64,
    pub plain: f64,
    pub firewalled: f64,
}

impl NetworkParameters {
    /// Returns the network used for measurements: default settings, one ultrapeer per 25 nodes, and uncompressed links.
    pub fn usual(nodes: u32) -> NetworkParameters {
        NetworkParameters {
            nodes,
            ultrapeers: nodes.div_ceil(25),
            max_files: u64::MAX,
            links: Links::default(),
            config: Config::default(),
            compressing: 0.0,
            plain: 0.0,
            firewalled: 0.0,
        }
    }
}

/// A query and the node that issues it. Each node issues at most one.
pub(crate) struct PlannedQuery {
    pub requester: u32,
    pub criteria: SearchCriteria,
}

/// A search and its results.
pub(crate) struct SearchRecord {
    /// The number assigned by the caller.
    pub number: usize,
    pub node: u32,
    pub criteria: SearchCriteria,
    pub began: u64,
    /// The results, with their arrival times.
    pub found: Vec<(u64, Found)>,
    pub ending: Option<Ending>,
}

pub(crate) struct Workload {
    pub world: World,
    pub parameters: NetworkParameters,
    pub catalog: Catalog,
    pub rng: SeededRng,
    /// The live honest nodes.
    pub ultrapeers: Vec<u32>,
    pub leaves: Vec<u32>,
    /// The median session length of a leaf, while churn is enabled.
    session: Option<u64>,
    departures: BinaryHeap<Reverse<(u64, u32)>>,
    pub departed: u64,
    pub running: BTreeMap<(u32, SearchId), SearchRecord>,
    /// The searches that ended in the last step.
    pub ended: Vec<SearchRecord>,
    /// The events of the last step that do not belong to a search.
    pub events: Vec<NodeEvent>,
}

impl Workload {
    pub fn new(seed: u64, parameters: NetworkParameters) -> Workload {
        Workload {
            world: World::new(seed, parameters.links),
            catalog: Catalog::new(seed, parameters.nodes, parameters.max_files),
            parameters,
            rng: SeededRng::new(seed, Domain::Overlay, 0),
            ultrapeers: Vec::new(),
            leaves: Vec::new(),
            session: None,
            departures: BinaryHeap::new(),
            departed: 0,
            running: BTreeMap::new(),
            ended: Vec::new(),
            events: Vec::new(),
        }
    }

    /// Joins all nodes through the protocol within one minute, ultrapeers first, and waits until their tables have
    /// propagated.
    pub fn grow(&mut self) {
        let began = self.world.now();
        let NetworkParameters {
            nodes, ultrapeers, ..
        } = self.parameters.clone();
        for (role, count, from) in [
            (Role::Ultrapeer, ultrapeers, began),
            (Role::Leaf, nodes - ultrapeers, began + 30 * SECOND),
        ] {
            for index in 0..u64::from(count) {
                self.run_until(from + 30 * SECOND * index / u64::from(count));
                self.join(role);
            }
        }
        self.run_until(self.world.now() + self.parameters.config.table_period + 40 * SECOND);
    }

    /// Adds an honest node.
    pub fn join(&mut self, role: Role) -> u32 {
        let config = Config {
            role,
            compresses: self.rng.chance(self.parameters.compressing),
            has_extensions: !self.rng.chance(self.parameters.plain),
            is_firewalled: role == Role::Leaf && self.rng.chance(self.parameters.firewalled),
            ..self.parameters.config.clone()
        };
        let library = self.catalog.library(&mut self.rng);
        let node = self.world.add(Arc::new(config), library, None);
        self.introduce(node);
        self.of_role(role).push(node);
        self.plan_departure(node, role);
        node
    }

    pub fn add_adversary(&mut self, adversary: Adversary, role: Role) -> u32 {
        let config = Config {
            role,
            compresses: false,
            ..self.parameters.config.clone()
        };
        let node = self
            .world
            .add(Arc::new(config), Library::default(), Some(adversary));
        self.introduce(node);
        node
    }

    /// Gives a node the addresses of some live ultrapeers, as a web host cache would.
    pub fn introduce(&mut self, node: u32) {
        for _ in 0..FIRST_HOSTS.min(self.ultrapeers.len()) {
            let address = self
                .world
                .addresses
                .address(*self.rng.pick(&self.ultrapeers));
            self.world
                .act(node, |servent, turn| servent.add_host(turn, address));
        }
    }

    fn of_role(&mut self, role: Role) -> &mut Vec<u32> {
        match role {
            Role::Leaf => &mut self.leaves,
            Role::Ultrapeer => &mut self.ultrapeers,
        }
    }

    /// Returns a random honest node.
    pub fn random_honest_node(&mut self) -> u32 {
        let index =
            self.rng
                .range(0, (self.ultrapeers.len() + self.leaves.len()) as u64) as usize;
        *self
            .ultrapeers
            .get(index)
            .unwrap_or_else(|| &self.leaves[index - self.ultrapeers.len()])
    }

    /// Enables churn: each node leaves when its session ends and is replaced by one with the same role. `None` disables
    /// it.
    pub fn set_churn(&mut self, median_session: Option<u64>) {
        self.session = median_session;
        self.departures.clear();
        for role in [Role::Ultrapeer, Role::Leaf] {
            self.of_role(role)
                .clone()
                .into_iter()
                .for_each(|node| self.plan_departure(node, role));
        }
    }

    /// Sessions follow a Weibull distribution of shape 0.5 (Stutzbach and Rejaie 2006): many are short, and a few very long.
    fn plan_departure(&mut self, node: u32, role: Role) {
        let Some(median) = self.session else {
            return;
        };
        let median = median
            * if role == Role::Ultrapeer {
                ULTRAPEER_SESSION_FACTOR
            } else {
                1
            };
        let factor =
            self.rng.exponential(1 << 20) as f64 / f64::from(1 << 20) / std::f64::consts::LN_2;
        self.departures.push(Reverse((
            self.world.now() + (median as f64 * factor * factor) as u64,
            node,
        )));
    }

    /// Removes an honest node, and adds a new one in its place.
    pub fn replace(&mut self, node: u32) {
        let Some(role) = self.world.node(node).map(|node| node.servent.config().role) else {
            return;
        };
        let exit = *self.rng.pick(&[Exit::Polite, Exit::Killed, Exit::Silent]);
        self.world.remove(node, exit);
        self.of_role(role).retain(|other| *other != node);
        self.running.retain(|(requester, _), _| *requester != node);
        self.departed += 1;
        self.join(role);
    }

    /// Starts a search. Returns false if the servent rejects it.
    pub fn search(&mut self, number: usize, node: u32, criteria: SearchCriteria) -> bool {
        let began = self.world.now();
        let Some(Ok(search)) = self
            .world
            .act(node, |servent, turn| servent.search(turn, &criteria))
        else {
            return false;
        };
        self.running.insert(
            (node, search),
            SearchRecord {
                number,
                node,
                criteria,
                began,
                found: Vec::new(),
                ending: None,
            },
        );
        true
    }

    /// Advances time by one [`STEP`].
    pub fn step(&mut self) {
        self.ended.clear();
        self.events.clear();
        self.world.run_until(self.world.now() + STEP);
        while let Some(Reverse((_, node))) = self
            .departures
            .peek()
            .copied()
            .filter(|Reverse((at, _))| *at <= self.world.now())
        {
            self.departures.pop();
            self.replace(node);
        }
        for event in std::mem::take(&mut self.world.events) {
            match event.event {
                Event::Found { search, file } => {
                    if let Some(record) = self.running.get_mut(&(event.node, search)) {
                        record.found.push((event.at, file));
                    }
                }
                Event::Ended { search, ending } => {
                    let record = self.running.remove(&(event.node, search));
                    self.ended.extend(record.map(|record| SearchRecord {
                        ending: Some(ending),
                        ..record
                    }));
                }
                _ => self.events.push(event),
            }
        }
    }

    /// Advances time to `until`, ignoring searches that end in the meantime.
    pub fn run_until(&mut self, until: u64) {
        while self.world.now() < until {
            self.step();
        }
    }
}
