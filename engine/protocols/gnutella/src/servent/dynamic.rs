//! Dynamic querying: an ultrapeer widens a search step by step, sizing each step from the results so far.
//!
//! The *reach* of a search is its theoretical horizon: the number of ultrapeers that its copies would visit if none
//! overlapped.

use super::{
    Servent, USUAL_RESULTS, link::Link, queries::QueryContext, result_counter::ResultCounter,
    vendor::Progress,
};
use crate::{
    Ending, Guid, Keywords, LinkId, Nanos, Role, SECOND, Turn,
    wire::{Header, MAX_LIFE},
};
use holdfast_planted::planted;
use rand::seq::SliceRandom;
use std::cmp::Reverse;

/// The maximum number of concurrent searches that an ultrapeer runs for all leaves, and for one leaf.
const MAX_DYNAMIC: usize = 1_024;
const MAX_OF_LEAF: usize = 2 * super::MAX_SEARCHES;
/// The maximum reach of one copy of a query. This limits the TTL to 3 when ultrapeers have 32 neighbours.
const MAX_COPY_REACH: u64 = 2_000;
/// The maximum number of neighbours that receive the probe query.
const PROBED: usize = 8;
/// The maximum factor by which one step multiplies the reach, with and without results so far.
const GROWTH: u64 = 4;
const BLIND_GROWTH: u64 = 8;
/// The reach at which a search is assumed to have covered its whole network.
pub(super) const WIDE_REACH: u64 = 1_000;
/// A search stops when its reach is this multiple of the estimated number of ultrapeers. Ultrapeers cluster by age, so
/// copies overlap more than in a random graph and the estimate is too low.
const COVERINGS: u64 = 10;
/// The minimum reach of a search for a rare file. The oldest ultrapeers are connected mostly to each other, so they
/// underestimate the network size the most.
const MIN_REACH: u64 = 3_900;
/// The round-trip allowance per hop: the margin added to the slowest link's round-trip time, and the maximum.
/// Third-party servents delay messages by up to a second to fill packets, so they get the maximum.
const HOP_MARGIN: Nanos = SECOND / 4;
const MAX_HOP_TIME: Nanos = 6 * SECOND / 5;
/// The maximum interval between two steps.
pub(super) const MAX_STEP_INTERVAL: Nanos = MAX_HOP_TIME * 5;

/// A dynamic query running on an ultrapeer.
#[derive(Debug)]
pub(super) struct Dynamic {
    /// The header shared by all copies, except for the TTL.
    pub header: Header,
    payload: Vec<u8>,
    pub keywords: Keywords,
    /// The requesting leaf, or `None` for the ultrapeer's own search.
    pub requester: Option<LinkId>,
    pub counter: ResultCounter,
    /// The neighbours that were sent a copy, each with the copy's TTL.
    queried: Vec<(LinkId, u8)>,
    has_probed: bool,
    reach: u64,
    /// The reach and the result count before the last step.
    before: (u64, usize),
    step_at: Nanos,
    deadline: Nanos,
}

/// Returns the reach of one copy with this TTL if every ultrapeer has `degree` neighbours.
fn reach_of(degree: u64, ttl: u8) -> u64 {
    (0..ttl).fold(0, |reach: u64, _| {
        reach.saturating_mul(degree - 1).saturating_add(1)
    })
}

impl Dynamic {
    fn ttl_of(&self, link: LinkId) -> u8 {
        self.queried
            .iter()
            .rfind(|(queried, _)| *queried == link)
            .map_or(0, |(_, ttl)| *ttl)
    }

    /// Returns the reach that the next step should add.
    fn additional_reach(&self) -> u64 {
        let found = self.counter.counted as u64;
        let target = self.counter.target as u64;
        match (target.saturating_sub(found) * self.reach).checked_div(found) {
            // Copies overlap, so the estimate is too low.
            Some(estimate) => {
                (estimate + estimate / 4).clamp(self.reach / 2 + 1, self.reach * (GROWTH - 1))
            }
            None => self.reach * (BLIND_GROWTH - 1),
        }
    }

    /// Returns whether the last step yielded at least a third as many results per unit of reach as the earlier steps.
    /// If so, the network is larger than estimated.
    fn is_yielding(&self) -> bool {
        let (reach, counted) = self.before;
        let new = (self.counter.counted - counted) as u64;
        new > 0 && 3 * new * reach >= counted as u64 * (self.reach - reach)
    }
}

impl Servent {
    /// Returns the expected number of neighbours per ultrapeer. In a network with few hosts, it is lower than the
    /// configured number.
    fn usual_degree(&self) -> u64 {
        self.hosts
            .len()
            .max(self.links.ultrapeers.len())
            .min(self.config.ultrapeers)
            .max(2) as u64
    }

    /// Returns the current maximum TTL for originated and relayed queries.
    pub fn deepest_ttl(&self) -> u8 {
        if self.config.strategy == crate::Strategy::Flooding {
            return MAX_LIFE;
        }
        let degree = self.usual_degree();
        let ttls = (2..=self.config.max_ttl.min(MAX_LIFE - 1))
            .take_while(|ttl| reach_of(degree, *ttl) <= MAX_COPY_REACH);
        ttls.last().unwrap_or(1)
    }

    pub(super) fn has_room_for_dynamic(&self, leaf: LinkId) -> bool {
        let of_leaf = self
            .dynamic
            .iter()
            .filter(|query| query.requester == Some(leaf));
        self.dynamic.len() < MAX_DYNAMIC && of_leaf.count() < MAX_OF_LEAF
    }

    /// Starts propagating a leaf's query or a local one. `own` is the number of results from local files, and `hops` is
    /// the number of hops to wait for results from leaves.
    pub(super) fn spread(
        &mut self,
        turn: &mut Turn<'_>,
        context: &QueryContext<'_>,
        target: Option<u8>,
        own: usize,
        hops: u8,
    ) {
        let header = Header {
            hops: context.from.is_some().into(),
            ..context.header
        };
        let mut query = Dynamic {
            header,
            payload: context.payload.to_vec(),
            keywords: context.keywords.clone(),
            requester: context.from,
            counter: ResultCounter::new(target.unwrap_or(USUAL_RESULTS).into()),
            queried: Vec::new(),
            has_probed: false,
            reach: 1,
            before: (0, 0),
            step_at: turn.now + self.hop_time() * Nanos::from(hops),
            deadline: turn.now + self.config.search_time,
        };
        query.counter.add(*self.address.ip(), own);
        if !self.config.strategy.is_dynamic() {
            let ttl = self.deepest_ttl().min(MAX_LIFE - header.hops);
            self.relay(turn, Header { ttl, ..header }, context);
            query.reach = WIDE_REACH;
            query.step_at = turn.now + MAX_STEP_INTERVAL;
        }
        self.report_progress(turn, &query, Progress::Running);
        self.timers.search_by(query.step_at);
        self.dynamic.push(query);
    }

    fn hop_time(&self) -> Nanos {
        let open = self
            .links
            .of(Role::Ultrapeer)
            .chain(self.links.of(Role::Leaf));
        let times = open.map(|link| {
            if link.peer.has_extensions {
                link.round_trip + HOP_MARGIN
            } else {
                MAX_HOP_TIME
            }
        });
        times.max().unwrap_or(0).min(MAX_HOP_TIME)
    }

    fn report_progress(&mut self, turn: &mut Turn<'_>, query: &Dynamic, progress: Progress) {
        if let Some(leaf) = query.requester {
            self.report(turn, leaf, query.header.id, progress);
        }
    }

    /// Runs the steps that are due.
    pub(super) fn advance_dynamic(&mut self, turn: &mut Turn<'_>) {
        for mut query in std::mem::take(&mut self.dynamic) {
            if query.step_at <= turn.now {
                if let Some(ending) = self.step(turn, &mut query) {
                    self.end_dynamic(turn, &query, ending);
                    continue;
                }
                self.report_progress(turn, &query, Progress::Running);
            }
            self.timers.search_by(query.step_at);
            self.dynamic.push(query);
        }
    }

    /// Ends a search immediately if it has enough results, so that the requester need not wait for the next step.
    pub(super) fn check_dynamic(&mut self, turn: &mut Turn<'_>, id: Guid) {
        let index = self
            .dynamic
            .iter()
            .position(|query| query.header.id == id && self.is_satisfied(query));
        if let Some(query) = index.map(|index| self.dynamic.remove(index)) {
            self.end_dynamic(turn, &query, Ending::Enough);
        }
    }

    fn is_satisfied(&self, query: &Dynamic) -> bool {
        query.counter.is_enough()
            && self.config.strategy.is_dynamic()
            && !planted!("search-never-stops")
    }

    fn end_dynamic(&mut self, turn: &mut Turn<'_>, query: &Dynamic, ending: Ending) {
        let is_final = ending == Ending::Enough || query.reach >= WIDE_REACH;
        self.report_progress(
            turn,
            query,
            if is_final {
                Progress::Done
            } else {
                Progress::DoneNearby
            },
        );
        if query.requester.is_none() {
            self.end_search(turn, query.header.id, ending);
        }
    }

    /// Sends the next copies and schedules the next step, or returns the reason why the search ended.
    fn step(&mut self, turn: &mut Turn<'_>, query: &mut Dynamic) -> Option<Ending> {
        if self.is_satisfied(query) {
            return Some(Ending::Enough);
        }
        if turn.now >= query.deadline {
            return Some(Ending::TimedOut);
        }
        let goal = query.reach + query.additional_reach();
        let goal = match self.network_size() {
            Some(size) if !query.is_yielding() => goal.min((COVERINGS * size).max(MIN_REACH)),
            _ => goal,
        };
        if !self.config.strategy.is_dynamic() || goal <= query.reach {
            return Some(Ending::Exhausted);
        }
        query.before = (query.reach, query.counter.counted);
        let mut copies = if std::mem::replace(&mut query.has_probed, true) {
            Vec::new()
        } else {
            self.probe(turn, query)
        };
        if copies.is_empty() {
            copies = self.widen(turn, query, goal);
        }
        let Some(deepest) = copies.iter().map(|(_, ttl)| *ttl).max() else {
            return Some(Ending::Exhausted);
        };
        for (to, ttl) in &copies {
            self.send(
                turn,
                *to,
                Header {
                    ttl: *ttl,
                    ..query.header
                },
                &query.payload,
            );
        }
        query.queried.extend(copies);
        // The last hop leads to the leaves.
        query.step_at =
            turn.now + (self.hop_time() * (Nanos::from(deepest) + 1)).min(MAX_STEP_INTERVAL);
        None
    }

    /// Chooses a few neighbours whose QRP tables match the keywords. This probe satisfies most popular queries.
    fn probe(&self, turn: &mut Turn<'_>, query: &mut Dynamic) -> Vec<(LinkId, u8)> {
        let may_match = |link: &&Link| {
            !self.config.strategy.is_routed() || link.may_match(&query.keywords) != Some(false)
        };
        let all = || {
            self.links
                .of(Role::Ultrapeer)
                .filter(|link| link.peer.takes_probes)
        };
        let mut chosen: Vec<(LinkId, u8)> =
            all().filter(may_match).map(|link| (link.id, 1)).collect();
        // Neighbours whose tables do not match count towards the reach in the same proportion.
        query.reach += (all().count() * PROBED / chosen.len().max(PROBED)) as u64;
        chosen.shuffle(turn.rng);
        chosen.truncate(PROBED);
        chosen
    }

    /// Chooses the lowest TTL that makes substantial progress towards `goal`, and as many neighbours as needed. Many
    /// low-TTL copies overlap less than one high-TTL copy.
    fn widen(&self, turn: &mut Turn<'_>, query: &mut Dynamic, goal: u64) -> Vec<(LinkId, u8)> {
        let needed = goal.saturating_sub(query.reach).max(query.reach / 2);
        let deepest = self.deepest_ttl();
        let usual = self.usual_degree();
        let mut offers = Vec::new();
        for ttl in deepest.min(2)..=deepest {
            let offer = |link: &Link| {
                let before = query.ttl_of(link.id);
                let ttl = ttl.min(link.peer.max_ttl);
                let degree = u64::from(link.peer.degree).min(usual);
                let is_open = before < ttl && (before == 0 || link.peer.takes_probes);
                is_open.then(|| {
                    (
                        link.id,
                        ttl,
                        reach_of(degree, ttl) - reach_of(degree, before),
                    )
                })
            };
            offers = self.links.of(Role::Ultrapeer).filter_map(offer).collect();
            let gain =
                |offers: &[(LinkId, u8, u64)]| offers.iter().map(|(_, _, gain)| gain).sum::<u64>();
            // A neighbour without probe support can be queried only once, so half of those are reserved for later
            // steps.
            if ttl < deepest && gain(&offers) < 2 * needed {
                offers.retain(|(id, _, _)| {
                    self.links
                        .get(*id)
                        .is_some_and(|link| link.peer.takes_probes)
                });
            }
            if 4 * gain(&offers) >= needed.max(1) {
                break;
            }
        }
        offers.shuffle(turn.rng);
        // Low-TTL copies go to random neighbours, which spreads the load of popular searches.
        let exclusive_neighbours = |link, ttl| {
            if ttl > 2 {
                self.exclusive_neighbours(link)
            } else {
                0
            }
        };
        offers.sort_by_cached_key(|(link, ttl, _)| {
            (
                query.ttl_of(*link),
                Reverse(exclusive_neighbours(*link, *ttl)),
            )
        });
        let mut copies = Vec::new();
        for (link, ttl, gain) in offers {
            if query.reach >= goal && !copies.is_empty() {
                break;
            }
            query.reach += gain;
            copies.push((link, ttl));
        }
        copies
    }
}
