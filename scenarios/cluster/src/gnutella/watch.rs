//! Checks the invariants for every message of an honest servent, using only the bytes on the connections.

use crate::gnutella::{
    tap::{Message, Tap},
    trial::MARKS,
    world::Due,
};
use holdfast_gnutella::{
    Config, Guid, Keywords, Role, USUAL_RESULTS,
    wire::{self, Bye, HEADER_BYTES, Header, MAX_LIFE, Query, QueryHit, kind},
};
use holdfast_kademlia_fast_lane::overlay::{End, Streams};
use holdfast_sim::{check::Violation, marks::Marks, sometimes};
use std::{
    collections::{BTreeMap, VecDeque},
    net::Ipv4Addr,
    sync::Arc,
};

/// The maximum number of pongs per ping.
const PONGS_A_PING: u64 = 10;

/// One direction of a connection, identified by the writing end.
struct Direction {
    tap: Tap,
    /// The messages in each in-flight chunk.
    under_way: VecDeque<Vec<Message>>,
    since: u64,
    /// The bytes that count against the writer's budget.
    bytes: u64,
    /// The number of queries from this direction that the receiver has forwarded.
    spread: u64,
    pings: u64,
    pongs: u64,
}

/// One node's observations of one query.
struct QueryState {
    /// The end that sent the first copy, until the node forwards the query.
    unspread: Option<End>,
    highest_ttl: u8,
    fewest_hops: u8,
    /// The turn in which the node responded.
    responded: Option<u64>,
    /// Set if the node searches on behalf of a leaf.
    search: Option<Box<LeafSearch>>,
}

impl QueryState {
    /// Checks a copy that is forwarded to another ultrapeer.
    fn check_onward(&self, header: Header) -> Result<(), PropertyViolation> {
        let Header { ttl, hops, .. } = header;
        match &self.search {
            None if ttl >= self.highest_ttl || hops <= self.fewest_hops => {
                let came = format!(
                    "arrived with TTL {} after {} hops",
                    self.highest_ttl, self.fewest_hops
                );
                Err((
                    "lifetime",
                    format!(
                        "a query {came}, and was forwarded with TTL {ttl} and hop count {hops}"
                    ),
                ))
            }
            Some(search) if search.has_enough() => Err((
                "search-cost",
                format!(
                    "a search continued after receiving results from {} hosts",
                    search.results.len()
                ),
            )),
            _ => Ok(()),
        }
    }
}

struct LeafSearch {
    keywords: Keywords,
    requested: usize,
    /// The number of results sent to the leaf, by host.
    results: BTreeMap<Ipv4Addr, usize>,
}

impl LeafSearch {
    /// Returns whether there are enough results. One host counts for at most a fifth of them.
    fn has_enough(&self) -> bool {
        let share = self.requested.div_ceil(5);
        self.results
            .values()
            .map(|results| share.min(*results))
            .sum::<usize>()
            >= self.requested
    }

    fn of(payload: &[u8]) -> Option<LeafSearch> {
        let query = Query::read(payload).ok()?;
        let keywords = Keywords::new(&wire::text(query.text), query.extensions.sha1())?;
        Some(LeafSearch {
            keywords,
            requested: query.requested_results().unwrap_or(USUAL_RESULTS).into(),
            results: BTreeMap::new(),
        })
    }
}

type PropertyViolation = (&'static str, String);

pub(crate) struct Watch {
    /// The settings of each node, and whether it is honest.
    nodes: Vec<(Arc<Config>, bool)>,
    directions: Vec<Option<Direction>>,
    seen: Vec<BTreeMap<Guid, QueryState>>,
    turn: u64,
    /// The queries received in this turn, each with the end at which it arrived.
    received_queries: Vec<(Guid, End)>,
    pub marks: Marks,
    pub broken: Option<Violation>,
}

impl Watch {
    pub fn new() -> Watch {
        Watch {
            nodes: Vec::new(),
            directions: Vec::new(),
            seen: Vec::new(),
            turn: 0,
            received_queries: Vec::new(),
            marks: Marks::new(MARKS),
            broken: None,
        }
    }

    /// Registers the next node.
    pub fn began(&mut self, config: Arc<Config>, is_honest: bool) {
        self.nodes.push((config, is_honest));
        self.seen.push(BTreeMap::new());
    }

    pub fn called(&mut self, now: u64, end: End) {
        self.directions
            .resize_with(self.directions.len().max(end.index() + 2), || None);
        for (end, heads) in [(end, 2), (end.far(), 1)] {
            let tap = Tap::after_heads(heads);
            let under_way = VecDeque::new();
            self.directions[end.index()] = Some(Direction {
                tap,
                under_way,
                since: now,
                bytes: 0,
                spread: 0,
                pings: 0,
                pongs: 0,
            });
        }
    }

    pub fn end_turn(&mut self) {
        self.turn += 1;
        self.received_queries.clear();
    }

    fn direction(&mut self, writer: End) -> &mut Direction {
        self.directions[writer.index()]
            .as_mut()
            .expect("a connection begins with a call")
    }

    fn role(&self, node: u32) -> Role {
        self.nodes[node as usize].0.role
    }

    /// Records the delivery of the next chunk to `end`.
    pub fn delivered(&mut self, streams: &Streams<Due>, end: End) {
        let node = streams.node(end);
        let sender = streams.node(end.far());
        let is_of_leaf = self.role(sender) == Role::Leaf;
        for (header, payload) in self
            .direction(end.far())
            .under_way
            .pop_front()
            .unwrap_or_default()
        {
            self.direction(end.far()).pings += u64::from(header.kind == kind::PING);
            if header.kind != kind::QUERY {
                continue;
            }
            self.received_queries.push((header.id, end));
            let new = QueryState {
                unspread: Some(end.far()),
                highest_ttl: 0,
                fewest_hops: u8::MAX,
                responded: None,
                search: None,
            };
            let seen = self.seen[node as usize].entry(header.id).or_insert(new);
            if seen.highest_ttl > 0 && header.ttl > seen.highest_ttl {
                sometimes!(self.marks, MARKS, "query-came-again-to-go-farther");
            }
            seen.highest_ttl = seen.highest_ttl.max(header.ttl);
            seen.fewest_hops = seen.fewest_hops.min(header.hops);
            if is_of_leaf && seen.search.is_none() {
                seen.search = LeafSearch::of(&payload).map(Box::new);
            }
        }
    }

    /// Records and checks a written chunk.
    pub fn wrote(&mut self, streams: &Streams<Due>, end: End, bytes: &[u8]) {
        let node = streams.node(end);
        let mut messages = Vec::new();
        let read = self.direction(end).tap.read(bytes, &mut messages);
        if self.nodes[node as usize].1 {
            let checked = match &read {
                Ok(()) => messages
                    .iter()
                    .try_for_each(|(header, payload)| self.check(streams, end, *header, payload)),
                Err(error) => Err(("well-formed", format!("wrote malformed data: {error}"))),
            };
            if let Err((property, message)) = checked {
                self.broken.get_or_insert(
                    Violation::new(property, message)
                        .at(node)
                        .when(streams.now()),
                );
            }
        }
        self.direction(end).under_way.push_back(messages);
    }

    fn check(
        &mut self,
        streams: &Streams<Due>,
        end: End,
        header: Header,
        payload: &[u8],
    ) -> Result<(), PropertyViolation> {
        let node = streams.node(end);
        let to = streams.node(end.far());
        let output = self.nodes[node as usize].0.output;
        let pings = self.direction(end.far()).pings;
        let direction = self.direction(end);
        direction.pongs += u64::from(header.kind == kind::PONG);
        if direction.pongs > pings * PONGS_A_PING {
            return Err((
                "amplification",
                format!("{} pongs for {pings} pings", direction.pongs),
            ));
        }
        if matches!(
            header.kind,
            kind::QUERY | kind::HIT | kind::PONG | kind::PUSH
        ) {
            direction.bytes += (HEADER_BYTES + payload.len()) as u64;
        }
        let budget = output.within(streams.now() - direction.since);
        if direction.bytes > budget {
            return Err((
                "traffic",
                format!(
                    "sent {} bytes to node {to}; the budget is {budget}",
                    direction.bytes
                ),
            ));
        }
        if direction.tap.is_compressed {
            sometimes!(self.marks, MARKS, "link-compressed");
        }
        let is_routed = matches!(header.kind, kind::QUERY | kind::HIT | kind::PUSH);
        if is_routed && header.hops > 0 && self.role(node) == Role::Leaf {
            return Err(("leaf-relays", format!("a leaf relayed {header:?}")));
        }
        match header.kind {
            kind::QUERY => self.check_query(streams, end, header),
            kind::HIT => self.check_hit(node, to, header, payload),
            kind::BYE => self.check_bye(to, payload),
            _ => Ok(()),
        }
    }

    fn check_query(
        &mut self,
        streams: &Streams<Due>,
        end: End,
        header: Header,
    ) -> Result<(), PropertyViolation> {
        let node = streams.node(end);
        let to = streams.node(end.far());
        if self.received_queries.contains(&(header.id, end)) {
            return Err((
                "forwarded-back",
                format!(
                    "query {} was forwarded back to its sender, node {to}",
                    header.id
                ),
            ));
        }
        let config = self.nodes[node as usize].0.clone();
        let is_forwarded = self.role(to) == Role::Ultrapeer;
        if is_forwarded
            && (header.ttl > config.max_ttl || header.ttl.saturating_add(header.hops) > MAX_LIFE)
        {
            return Err((
                "lifetime",
                format!(
                    "a query was forwarded with TTL {} after {} hops",
                    header.ttl, header.hops
                ),
            ));
        }
        // The node's own query has no entry unless it has looped back.
        let Some(seen) = self.seen[node as usize]
            .get_mut(&header.id)
            .filter(|_| header.hops > 0)
        else {
            return Ok(());
        };
        if is_forwarded {
            seen.check_onward(header)?;
        }
        let Some(source) = seen
            .unspread
            .take()
            .filter(|source| streams.node(source.far()) == node)
        else {
            return Ok(());
        };
        self.count_spread(streams, source, &config)
    }

    /// Counts a forwarded query against the budget of the direction that delivered it.
    fn count_spread(
        &mut self,
        streams: &Streams<Due>,
        source: End,
        config: &Config,
    ) -> Result<(), PropertyViolation> {
        let rates = match self.role(streams.node(source)) {
            Role::Leaf => &[config.leaf_queries][..],
            Role::Ultrapeer => &config.relayed_queries,
        };
        let direction = self.direction(source);
        direction.spread += 1;
        let budget: u64 = rates
            .iter()
            .map(|rate| rate.within(streams.now() - direction.since))
            .sum();
        if direction.spread > budget {
            Err((
                "traffic",
                format!(
                    "forwarded {} queries from one link; the budget is {budget}",
                    direction.spread
                ),
            ))
        } else {
            Ok(())
        }
    }

    fn check_hit(
        &mut self,
        node: u32,
        to: u32,
        header: Header,
        payload: &[u8],
    ) -> Result<(), PropertyViolation> {
        let hit = QueryHit::read(payload)
            .map_err(|error| ("well-formed", format!("sent a malformed hit: {error}")))?;
        if header.ttl > MAX_LIFE || header.hops > MAX_LIFE {
            return Err((
                "lifetime",
                format!(
                    "a hit was forwarded with TTL {} after {} hops",
                    header.ttl, header.hops
                ),
            ));
        }
        let is_for_leaf = self.role(to) == Role::Leaf;
        let Some(seen) = self.seen[node as usize].get_mut(&header.id) else {
            return Err((
                "unasked-answer",
                format!(
                    "sent a hit for query {}, which it never received",
                    header.id
                ),
            ));
        };
        if header.hops == 0 && *seen.responded.get_or_insert(self.turn) != self.turn {
            return Err((
                "answered-twice",
                format!("responded to query {} twice", header.id),
            ));
        }
        if let Some(search) = seen.search.as_mut().filter(|_| is_for_leaf) {
            let matching = hit.files.iter().filter(|file| {
                search
                    .keywords
                    .matches(&wire::text(file.name), file.extensions.sha1())
            });
            *search.results.entry(*hit.address.ip()).or_default() += matching.count();
        }
        Ok(())
    }

    fn check_bye(&mut self, to: u32, payload: &[u8]) -> Result<(), PropertyViolation> {
        let bye = Bye::read(payload)
            .map_err(|error| ("well-formed", format!("sent a malformed Bye: {error}")))?;
        let mark = match bye.code {
            200 => "left-politely",
            201 => "neighbour-evicted",
            405 => "silent-link-closed",
            _ if self.nodes[to as usize].1 => {
                let text = String::from_utf8_lossy(bye.text);
                return Err((
                    "honest-blamed",
                    format!("disconnected honest node {to}: {} {text}", bye.code),
                ));
            }
            429 => "flooder-closed",
            _ => "garbage-closed",
        };
        self.marks.hit(mark);
        Ok(())
    }
}
