//! Searches started by the local user.
//!
//! An ultrapeer propagates its own searches. A leaf delegates a search to one ultrapeer at a time among those that
//! report progress, and to all other ultrapeers at once, as they expect.

use super::{
    Servent,
    dynamic::MAX_STEP_INTERVAL,
    hits::MAX_RESULTS,
    queries::{QueryContext, Route},
    result_counter::ResultCounter,
    vendor::{Progress, STOP},
};
use crate::{
    Ending, Event, Found, Guid, Keywords, LinkId, Nanos, Rate, Role, SECOND, SearchId, Sha1,
    Source, Turn,
    budget::Bucket,
    may_call,
    wire::{self, Extensions, Header, Query, QueryHit, kind},
};
use rand::seq::IteratorRandom;
use std::{collections::BTreeSet, net::Ipv4Addr};

/// The maximum number of concurrent searches per servent.
pub const MAX_SEARCHES: usize = 16;
/// The maximum length of the search text, in bytes.
pub const MAX_TEXT_BYTES: usize = 200;
/// The default number of results after which a search stops.
pub const USUAL_RESULTS: u8 = 50;
/// The TTL of a leaf's query. Only ultrapeers without dynamic querying use it.
const LEAF_TTL: u8 = 3;
/// The timeout for an ultrapeer's next progress report.
const PROGRESS_TIMEOUT: Nanos = MAX_STEP_INTERVAL + 2 * SECOND;

/// The criteria of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchCriteria {
    /// The keywords that a file name must contain.
    pub words: String,
    /// If set, only the file with this hash matches. The keywords then help to reach servents whose QRP tables contain
    /// no file hashes.
    pub sha1: Option<Sha1>,
    /// The target number of results. More may arrive.
    pub results: u8,
}

impl SearchCriteria {
    /// Creates a keyword search for the default number of results.
    pub fn words(words: impl Into<String>) -> SearchCriteria {
        SearchCriteria {
            words: words.into(),
            sha1: None,
            results: USUAL_RESULTS,
        }
    }

    /// Creates a search for the sources of one file.
    pub fn file(sha1: Sha1) -> SearchCriteria {
        SearchCriteria {
            sha1: Some(sha1),
            ..SearchCriteria::words("")
        }
    }
}

/// An error from starting a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SearchError {
    /// The keywords would match almost everything.
    #[error("search text must contain at least two letters or digits")]
    TooShort,
    /// Other servents would drop the query.
    #[error("search text must be at most {MAX_TEXT_BYTES} bytes")]
    TooLong,
    /// No peer is connected.
    #[error("the node has no connected peers")]
    NoPeers,
    /// Other servents would treat further searches as flooding.
    #[error("too many searches; retry in a few seconds")]
    TooMany,
}

#[derive(Debug)]
struct Search {
    id: SearchId,
    /// The ids of the search's queries. The last one is in flight.
    queries: Vec<Guid>,
    payload: Vec<u8>,
    keywords: Keywords,
    counter: ResultCounter,
    /// The servent id and file index of each result so far.
    seen: BTreeSet<(Guid, u32)>,
    /// The ultrapeers that a leaf has queried, and those of them that are still searching.
    queried: Vec<LinkId>,
    working: Vec<LinkId>,
    /// The number of ultrapeers that have completed the search.
    finished: u8,
    silent_at: Nanos,
    deadline: Nanos,
}

#[derive(Debug, Default)]
pub(super) struct Searches {
    running: Vec<Search>,
    started: u64,
    budget: Bucket,
}

impl Searches {
    fn index_of(&self, query: Guid) -> Option<usize> {
        self.running
            .iter()
            .position(|search| search.queries.contains(&query))
    }

    /// Returns the number of results that count towards a running search's target.
    pub fn counted(&self, query: Guid) -> Option<u16> {
        self.index_of(query)
            .map(|index| self.running[index].counter.counted as u16)
    }
}

impl Servent {
    /// Starts a search. Results are delivered as [`Event::Found`], followed by [`Event::Ended`] within the configured
    /// timeout. Local files are not included.
    ///
    /// # Errors
    /// See [`SearchError`].
    pub fn search(
        &mut self,
        turn: &mut Turn<'_>,
        criteria: &SearchCriteria,
    ) -> Result<SearchId, SearchError> {
        let words = criteria.words.replace(char::is_control, " ");
        let words = words.trim();
        if words.len() > MAX_TEXT_BYTES {
            return Err(SearchError::TooLong);
        }
        let keywords = Keywords::new(words, criteria.sha1).ok_or(SearchError::TooShort)?;
        if self.links.ultrapeers.is_empty() && self.links.leaves.is_empty() {
            return Err(SearchError::NoPeers);
        }
        // Stay somewhat below the ultrapeer's limit, since the network may deliver our queries in bursts.
        let rate = Rate {
            burst: self.config.leaf_queries.burst * 3 / 4,
            ..self.config.leaf_queries
        };
        if self.searches.running.len() >= MAX_SEARCHES
            || !self.searches.budget.take(turn.now, rate, 1)
        {
            return Err(SearchError::TooMany);
        }
        let results = criteria.results.max(1);
        let firewalled = if self.config.is_firewalled {
            Query::FIREWALLED
        } else {
            0
        };
        let urn = criteria.sha1.map_or_else(String::new, |sha1| sha1.urn());
        let query = Query {
            flags: Query::FLAGS
                | firewalled
                | if results == USUAL_RESULTS {
                    0
                } else {
                    results.into()
                },
            // By convention, a backslash stands for an empty search text.
            text: if words.is_empty() {
                b"\\"
            } else {
                words.as_bytes()
            },
            extensions: Extensions(urn.as_bytes()),
        };
        self.searches.started += 1;
        let id = SearchId(self.searches.started);
        let deadline = turn.now + self.config.search_time;
        self.searches.running.push(Search {
            id,
            queries: Vec::new(),
            payload: query.to_bytes(),
            keywords,
            counter: ResultCounter::new(results.into()),
            seen: BTreeSet::new(),
            queried: Vec::new(),
            working: Vec::new(),
            finished: 0,
            silent_at: Nanos::MAX,
            deadline,
        });
        self.timers.search_by(deadline);
        let index = self.searches.running.len() - 1;
        match self.config.role {
            Role::Leaf => self.query_next(turn, index),
            Role::Ultrapeer => self.query_network(turn, index, results),
        }
        Ok(id)
    }

    /// Cancels a search. No further events are emitted for it.
    pub fn cancel(&mut self, turn: &mut Turn<'_>, id: SearchId) {
        if let Some(index) = self
            .searches
            .running
            .iter()
            .position(|search| search.id == id)
        {
            self.stop_search(turn, index);
        }
    }

    /// Creates a new query for a search and returns its header. A reused id would be dropped as a duplicate.
    fn new_query(&mut self, turn: &mut Turn<'_>, index: usize) -> Header {
        let id = Guid::random(turn.rng);
        self.searches.running[index].queries.push(id);
        self.routes.put(
            turn.now,
            id,
            Route {
                back: None,
                ttl: Route::ORIGIN,
                results: 0,
            },
        );
        Header::direct(id, kind::QUERY)
    }

    fn query_network(&mut self, turn: &mut Turn<'_>, index: usize, results: u8) {
        let header = self.new_query(turn, index);
        let search = &self.searches.running[index];
        let payload = search.payload.clone();
        let keywords = search.keywords.clone();
        let context = QueryContext {
            header,
            payload: &payload,
            keywords: &keywords,
            from: None,
        };
        let has_queried_leaves = self.forward_to_leaves(turn, header, &context);
        self.spread(turn, &context, Some(results), 0, has_queried_leaves.into());
    }

    /// Sends a leaf's search to ultrapeers that have not received it yet, or ends it if there are none.
    fn query_next(&mut self, turn: &mut Turn<'_>, index: usize) {
        let search = &self.searches.running[index];
        let unqueried = || {
            self.links
                .of(Role::Ultrapeer)
                .filter(|link| !search.queried.contains(&link.id))
        };
        let extended_peers = unqueried()
            .filter(|link| link.peer.has_extensions)
            .choose(turn.rng);
        let chosen = unqueried().filter(|link| {
            extended_peers.is_none_or(|extended_peers| extended_peers.id == link.id)
        });
        let chosen: Vec<(LinkId, u8)> = chosen
            .map(|link| (link.id, link.peer.max_ttl.min(LEAF_TTL)))
            .collect();
        if chosen.is_empty() {
            let ending = if search.finished > 0 {
                Ending::Exhausted
            } else {
                Ending::Unserved
            };
            return self.end_at(turn, index, ending);
        }
        let silent_at = extended_peers.map_or(Nanos::MAX, |_| turn.now + PROGRESS_TIMEOUT);
        let header = self.new_query(turn, index);
        let search = &mut self.searches.running[index];
        search.working = chosen.iter().map(|(link, _)| *link).collect();
        search.queried.extend(&search.working);
        search.silent_at = silent_at;
        for (to, ttl) in chosen {
            self.links.send(
                turn,
                &self.config,
                to,
                Header { ttl, ..header },
                &search.payload,
            );
        }
        self.timers.search_by(silent_at);
    }

    pub(super) fn on_progress(
        &mut self,
        turn: &mut Turn<'_>,
        from: LinkId,
        query: Guid,
        progress: Progress,
    ) {
        let Some(index) = self.searches.index_of(query) else {
            return;
        };
        let search = &mut self.searches.running[index];
        if search.working != [from] {
            return;
        }
        if progress == Progress::Running {
            return search.silent_at = turn.now + PROGRESS_TIMEOUT;
        }
        search.working.clear();
        search.finished += u8::from(progress != Progress::Rejected);

        // An ultrapeer that returns no results may not have searched at all, so try a second one.
        let is_exhausted =
            progress == Progress::Done && (!search.seen.is_empty() || search.finished > 1);
        if search.counter.is_enough() {
            self.end_at(turn, index, Ending::Enough);
        } else if is_exhausted {
            self.end_at(turn, index, Ending::Exhausted);
        } else {
            self.query_next(turn, index);
        }
    }

    pub(super) fn on_uplink_closed(&mut self, turn: &mut Turn<'_>, link: LinkId) {
        for index in (0..self.searches.running.len()).rev() {
            let search = &mut self.searches.running[index];
            let was_last = search.working == [link];
            search.working.retain(|working| *working != link);
            if was_last {
                self.query_next(turn, index);
            }
        }
    }

    /// Emits the new results in a hit received from the peer at `sender`.
    pub(super) fn take_hit(
        &mut self,
        turn: &mut Turn<'_>,
        header: Header,
        hit: &QueryHit<'_>,
        sender: Ipv4Addr,
    ) {
        let Some(index) = self.searches.index_of(header.id) else {
            return;
        };
        let search = &mut self.searches.running[index];
        let source = Source {
            address: hit.address,
            servent: hit.servent,
            is_reachable: !hit.is_firewalled() && may_call(sender, hit.address),
            hops: header.hops.saturating_add(1),
        };
        for file in &hit.files {
            let name = wire::text(file.name);
            let sha1 = file.extensions.sha1();
            let is_match =
                search.seen.len() < MAX_RESULTS.into() && search.keywords.matches(&name, sha1);
            if is_match
                && search.seen.insert((hit.servent, file.index))
                && search.counter.add(*hit.address.ip(), 1)
            {
                let name = name.replace(char::is_control, " ");
                let file = Found {
                    name,
                    size: file.size(),
                    sha1,
                    index: file.index,
                    source,
                };
                turn.out.events.push(Event::Found {
                    search: search.id,
                    file,
                });
            }
        }
        // An ultrapeer that reports progress signals completion itself.
        if search.counter.is_enough()
            && !search.working.is_empty()
            && search.silent_at == Nanos::MAX
        {
            self.end_at(turn, index, Ending::Enough);
        }
    }

    pub(super) fn advance_searches(&mut self, turn: &mut Turn<'_>) {
        for index in (0..self.searches.running.len()).rev() {
            let search = &self.searches.running[index];
            if search.deadline <= turn.now {
                self.end_at(turn, index, Ending::TimedOut);
            } else if search.silent_at <= turn.now {
                self.query_next(turn, index);
            }
        }
        let times = self
            .searches
            .running
            .iter()
            .map(|search| search.deadline.min(search.silent_at));
        self.timers.search_by(times.min().unwrap_or(Nanos::MAX));
    }

    pub(super) fn end_search(&mut self, turn: &mut Turn<'_>, query: Guid, ending: Ending) {
        if let Some(index) = self.searches.index_of(query) {
            self.end_at(turn, index, ending);
        }
    }

    fn end_at(&mut self, turn: &mut Turn<'_>, index: usize, ending: Ending) {
        turn.out.events.push(Event::Ended {
            search: self.searches.running[index].id,
            ending,
        });
        self.stop_search(turn, index);
    }

    fn stop_search(&mut self, turn: &mut Turn<'_>, index: usize) {
        let search = self.searches.running.remove(index);
        if let Some(query) = search.queries.last() {
            self.dynamic.retain(|dynamic| dynamic.header.id != *query);
            search
                .working
                .iter()
                .for_each(|ultrapeer| self.send_status(turn, *ultrapeer, *query, STOP));
        }
    }
}
