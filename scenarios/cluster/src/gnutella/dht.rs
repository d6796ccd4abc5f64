//! Keyword search with Kademlia, using the nodes and latencies of a Gnutella network.
//!
//! Each node announces itself under the hash of each of its keywords. A requester looks up its longest keyword, as
//! eMule's Kad does, and then queries the holders directly. Lookups and announcements run on the production DHT core.
//! The direct queries are computed rather than simulated: one request, plus one response if the holder has a match.

use crate::gnutella::{
    MILLISECOND, oracle,
    workload::{PlannedQuery, Workload},
};
use holdfast_gnutella::{SECOND, SearchCriteria};
use holdfast_kademlia::{Config, Event, Id, Request};
use holdfast_kademlia_fast_lane::overlay::{Chance, Honest, Ids, Overlay, Setup};
use holdfast_record::comparison::{SearchOutcome, Way};
use holdfast_sim::draw::name_hash;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
};

/// The maximum number of holders that announce one keyword here. A DHT node stores no more than this.
const MAX_HOLDERS: usize = 500;
/// The number of announcements per node, keyword and hour.
const ANNOUNCEMENTS_AN_HOUR: f64 = 2.0;
/// The number of holders queried at a time.
const BATCH: usize = 32;

const ABOUT: &str = "Each node announces each of its keywords in the DHT twice an hour. The searching node looks up the longest keyword, \
 gets up to 500 providers, and sends the full query to 32 of them at a time.";

fn longest(criteria: &SearchCriteria) -> &str {
    criteria
        .words
        .split(' ')
        .max_by_key(|word| word.len())
        .unwrap_or("")
}

fn key(word: &str) -> Id {
    Id::random(&mut Chance::new(name_hash(word), 0, 0))
}

pub(crate) fn measure_strategy(workload: &Workload, planned_queries: &[PlannedQuery]) -> Way {
    let world = &workload.world;
    let nodes = workload.parameters.nodes;
    let setup = Setup {
        seed: world.seed,
        config: Arc::new(Config::default()),
        links: workload.parameters.links,
        ids: Ids::Random,
        network_bits: 0,
    };
    let mut overlay = Overlay::new(setup, Honest, ());
    overlay.add_many(nodes);
    overlay.fill_tables();
    let per_announcement = announce(&mut overlay, workload, planned_queries);
    let words = |files: &[Arc<holdfast_gnutella::SharedFile>]| {
        let words = files
            .iter()
            .flat_map(|file| file.name.split([' ', '-', '.']));
        words
            .filter(|word| !word.is_empty())
            .collect::<BTreeSet<_>>()
            .len()
    };
    let all_words: usize = world
        .honest()
        .map(|(_, node)| words(node.servent.library().files()))
        .sum();
    Way {
        name: "Kademlia".to_owned(),
        about: ABOUT.to_owned(),
        maintenance: all_words as f64 / f64::from(nodes) * per_announcement * ANNOUNCEMENTS_AN_HOUR,
        outcomes: look_up(&mut overlay, workload, planned_queries),
    }
}

/// Announces the keywords that will be looked up. Returns the mean number of messages per announcement.
fn announce(overlay: &mut Overlay, workload: &Workload, planned_queries: &[PlannedQuery]) -> f64 {
    let words: BTreeSet<&str> = planned_queries
        .iter()
        .map(|query| longest(&query.criteria))
        .collect();
    let mut all = Vec::new();
    for word in words {
        let keywords = oracle::keywords(&SearchCriteria::words(word));
        let holders = workload
            .world
            .honest()
            .filter(|(_, node)| !node.servent.library().search(&keywords, 1).is_empty());
        let mut holders: Vec<u32> = holders.map(|(node, _)| node).collect();
        workload.rng.clone().shuffle(&mut holders);
        all.extend(
            holders
                .into_iter()
                .take(MAX_HOLDERS)
                .map(|node| (node, key(word))),
        );
    }
    workload.rng.clone().shuffle(&mut all);
    let mut messages = 0;
    let mut count = 0_u32;
    // All announcements must be made before the first one expires.
    let pause = 600 * SECOND / all.len().max(1) as u64;
    for (node, info_hash) in all {
        overlay.look_up(
            node,
            Request::Announce {
                info_hash,
                port: None,
                is_seed: true,
            },
        );
        overlay.run_until(overlay.now() + pause);
        for ended in overlay.take_events() {
            if let Event::Finished(finished) = ended.event
                && finished.stored > 0
            {
                messages +=
                    finished.steps.len() as u64 + u64::from(finished.replies + 2 * finished.stored);
                count += 1;
            }
        }
    }
    overlay.run_until(overlay.now() + 10 * SECOND);
    messages as f64 / f64::from(count.max(1))
}

fn look_up(
    overlay: &mut Overlay,
    workload: &Workload,
    planned_queries: &[PlannedQuery],
) -> Vec<SearchOutcome> {
    let mut lookups = BTreeMap::new();
    for (number, query) in planned_queries.iter().enumerate() {
        let request = Request::GetPeers {
            info_hash: key(longest(&query.criteria)),
            no_seeds: false,
        };
        if let Some(Ok(lookup)) = overlay.look_up(query.requester, request) {
            lookups.insert((query.requester, lookup), (number, Vec::new()));
        }
        overlay.run_until(overlay.now() + 50 * MILLISECOND);
    }
    overlay.run_until(overlay.now() + 30 * SECOND);
    let mut outcomes = vec![SearchOutcome::default(); planned_queries.len()];
    for ended in overlay.take_events() {
        match ended.event {
            Event::Peers { lookup, peers } => {
                let index = |peer| match peer {
                    SocketAddr::V4(peer) => overlay.addresses().index(peer),
                    SocketAddr::V6(_) => None,
                };
                if let Some((_, holders)) = lookups.get_mut(&(ended.node, lookup)) {
                    holders.extend(
                        peers
                            .into_iter()
                            .filter_map(index)
                            .filter(|holder| *holder != ended.node),
                    );
                }
            }
            Event::Finished(finished) => {
                if let Some((number, holders)) = lookups.remove(&(ended.node, finished.lookup)) {
                    let mut outcome =
                        query_holders(workload, &planned_queries[number], &holders, finished.took);
                    outcome.queries += finished.steps.len() as u32;
                    outcome.replies += finished.replies;
                    outcome.hops = outcome.first_ms.map(|_| finished.hops + 1);
                    outcomes[number] = outcome;
                }
            }
            _ => {}
        }
    }
    outcomes
}

/// Queries holders, starting at time `now`, until there are enough results.
fn query_holders(
    workload: &Workload,
    query: &PlannedQuery,
    holders: &[u32],
    mut now: u64,
) -> SearchOutcome {
    let world = &workload.world;
    let links = workload.parameters.links;
    let keywords = oracle::keywords(&query.criteria);
    let needed = u32::from(query.criteria.results);
    let mut outcome = SearchOutcome::default();
    for batch in holders.chunks(BATCH) {
        if outcome.results >= needed {
            break;
        }
        let mut batch: Vec<(u64, u32)> = batch
            .iter()
            .map(|holder| {
                (
                    2 * links.delay(world.seed, query.requester, *holder),
                    *holder,
                )
            })
            .collect();
        batch.sort_unstable();
        for (round_trip, holder) in &batch {
            let results = world.node(*holder).map_or(0, |node| {
                node.servent
                    .library()
                    .search(&keywords, oracle::MAX_RESPONSE_FILES)
                    .len()
            });
            outcome.queries += 1;
            if results > 0 {
                let at = Some(((now + round_trip) / MILLISECOND) as u32);
                outcome.replies += 1;
                outcome.first_ms = outcome.first_ms.or(at);
                outcome.enough_ms = if outcome.results < needed {
                    at
                } else {
                    outcome.enough_ms
                };
                outcome.results += results as u32;
            }
        }
        now += batch.last().map_or(0, |(round_trip, _)| *round_trip);
    }
    outcome
}
