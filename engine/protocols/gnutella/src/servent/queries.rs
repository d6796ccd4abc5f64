//! Incoming queries: each is matched against local files once and relayed within its limits.

use super::{Dropped, Servent};
use crate::{
    Guid, Keywords, LinkId, Role, Turn,
    wire::{self, Header, HitFile, MAX_LIFE, Query, QueryHit, kind},
};
use holdfast_planted::planted;

/// The TTL at or above which a query is dropped rather than clamped.
const ABSURD_TTL: u8 = 16;
/// The maximum number of files returned for a query that specifies no limit.
pub(super) const DEFAULT_RESPONSE_FILES: u8 = 64;
/// The maximum number of files per hit.
const FILES_PER_HIT: usize = 32;
/// The search text of an index query, which requests all files of a neighbour.
const INDEX_QUERY: &[u8] = b"    ";
/// The speed advertised in hits, in kilobits per second. It is not measured.
const SPEED: u32 = 10_000;

/// The routing state of a known query.
#[derive(Clone, Copy, Debug)]
pub(super) struct Route {
    /// The link on which hits are routed back, or `None` for a local query.
    pub back: Option<LinkId>,
    /// The highest TTL with which the query arrived, or [`Route::ORIGIN`].
    pub ttl: u8,
    /// The number of results routed back so far.
    pub results: u16,
}

impl Route {
    /// The TTL recorded for a query that this servent propagates itself. No copy that loops back can exceed it.
    pub const ORIGIN: u8 = u8::MAX;
}

/// A query that is being handled.
pub(super) struct QueryContext<'a> {
    pub header: Header,
    pub payload: &'a [u8],
    pub keywords: &'a Keywords,
    pub from: Option<LinkId>,
}

impl Servent {
    #[inline]
    pub(super) fn on_query(
        &mut self,
        turn: &mut Turn<'_>,
        from: LinkId,
        mut header: Header,
        payload: &[u8],
    ) -> Result<(), Dropped> {
        let query = Query::read(payload)?;
        let role = self.admit_query(turn, from, &mut header)?;
        let ttl = if role == Role::Leaf {
            Route::ORIGIN
        } else {
            header.ttl
        };
        let (is_new, is_deeper) = self.record_query(
            turn,
            header.id,
            Route {
                back: Some(from),
                ttl,
                results: 0,
            },
        );
        if !is_new && !is_deeper {
            return Ok(());
        }
        if query.text == INDEX_QUERY && header.hops == 0 && header.ttl == 1 {
            let listed: Vec<u32> = self
                .library
                .listed()
                .iter()
                .copied()
                .take(u8::MAX.into())
                .collect();
            self.send_hits(turn, from, header.id, &listed);
            return Ok(());
        }
        // Other servents send special-purpose queries, such as "what is new".
        let Some(keywords) = Keywords::new(&wire::text(query.text), query.extensions.sha1()) else {
            return Ok(());
        };
        let context = QueryContext {
            header,
            payload,
            keywords: &keywords,
            from: Some(from),
        };
        let mut own = 0;
        let mut has_queried_leaves = false;
        if is_new || planted!("probe-answered-again") {
            own = self.respond(turn, from, &query, &context);
            has_queried_leaves = self.forward_to_leaves(turn, header.onward(1), &context);
        }
        match (self.config.role, role) {
            (Role::Leaf, _) => {}
            (Role::Ultrapeer, Role::Leaf) => self.spread(
                turn,
                &context,
                query.requested_results(),
                own,
                has_queried_leaves.into(),
            ),
            (Role::Ultrapeer, Role::Ultrapeer) => {
                let spent = u8::from(!planted!("ttl-kept"));
                self.relay(
                    turn,
                    header.onward(header.ttl.saturating_sub(spent)),
                    &context,
                );
            }
        }
        Ok(())
    }

    /// Clamps a query's TTL and charges it to the link's rate limit. Returns the sender's role.
    #[inline]
    fn admit_query(
        &mut self,
        turn: &mut Turn<'_>,
        from: LinkId,
        header: &mut Header,
    ) -> Result<Role, Dropped> {
        if !planted!("high-ttl-accepted") {
            if header.ttl >= ABSURD_TTL || header.hops > MAX_LIFE {
                return Err(Dropped::Rejected);
            }
            if header.ttl > 1 {
                header.ttl = header
                    .ttl
                    .min(MAX_LIFE - header.hops)
                    .min(self.deepest_ttl());
            }
        }
        let link = self.links.get_mut(from).ok_or(Dropped::Rejected)?;
        let role = link.peer.role;
        let (class, rate) = match (self.config.role, role) {
            // A leaf relays nothing.
            (_, Role::Leaf) if header.hops > 0 => return Err(Dropped::Rejected),
            (_, Role::Leaf) => (0, self.config.leaf_queries),
            (Role::Leaf, _) => (0, self.config.relayed_queries[0]),
            (Role::Ultrapeer, _) => {
                let class = usize::from(header.ttl.clamp(1, 3) - 1);
                (class, self.config.relayed_queries[class])
            }
        };
        let is_paid = link.budgets.queries[class].take(turn.now, rate, 1);
        let has_room = role != Role::Leaf || self.has_room_for_dynamic(from);
        if (is_paid && has_room) || planted!("queries-unlimited") {
            return Ok(role);
        }
        if role == Role::Leaf {
            self.report(turn, from, header.id, super::vendor::Progress::Rejected);
        }
        Err(Dropped::Throttled)
    }

    /// Records the reverse route. Returns whether the query is new, and whether it is a repeat with a higher TTL.
    #[inline]
    fn record_query(&mut self, turn: &Turn<'_>, id: Guid, route: Route) -> (bool, bool) {
        let Some(known) = self.routes.get(id) else {
            self.links.counts.queries += 1;
            self.routes.put(turn.now, id, route);
            return (true, false);
        };
        self.links.counts.duplicates += 1;
        let takes_probes = self.config.role == Role::Ultrapeer
            && self.config.strategy.is_dynamic()
            && !planted!("deeper-probe-dropped");
        let is_deeper = takes_probes && route.ttl > known.ttl;
        // The TTL increases with each hop back, so the reverse path is loop-free and no longer than the query's path.
        if is_deeper {
            known.back = route.back;
            known.ttl = route.ttl;
        }
        (false, is_deeper)
    }

    /// Responds with the matching local files and returns their number.
    fn respond(
        &mut self,
        turn: &mut Turn<'_>,
        to: LinkId,
        query: &Query<'_>,
        context: &QueryContext<'_>,
    ) -> usize {
        // Two firewalled servents cannot exchange a file.
        if (self.config.is_firewalled && query.is_firewalled())
            || !self.tables.may_match_own(context.keywords)
        {
            return 0;
        }
        let found = self.library.search(
            context.keywords,
            query
                .requested_results()
                .unwrap_or(DEFAULT_RESPONSE_FILES)
                .into(),
        );
        self.links.counts.responded += u64::from(!found.is_empty());
        self.send_hits(turn, to, context.header.id, &found);
        found.len()
    }

    fn send_hits(&mut self, turn: &mut Turn<'_>, to: LinkId, id: Guid, indexes: &[u32]) {
        for indexes in indexes.chunks(FILES_PER_HIT) {
            let files = || {
                indexes
                    .iter()
                    .map(|index| (*index, &self.library.files()[*index as usize]))
            };
            let described: Vec<_> = files()
                .map(|(_, file)| HitFile::describe(file.size, file.sha1))
                .collect();
            let files = files()
                .zip(&described)
                .map(|((index, file), (short_size, extensions))| HitFile {
                    index,
                    short_size: *short_size,
                    name: file.name.as_bytes(),
                    extensions: wire::Extensions(extensions),
                });
            let hit = QueryHit {
                address: self.address,
                speed: SPEED,
                files: files.collect(),
                trailer: if self.config.is_firewalled {
                    QueryHit::FIREWALLED
                } else {
                    QueryHit::OPEN
                },
                servent: self.id,
            };
            // The return path may differ from the query's path, so the hit gets the maximum TTL.
            let header = Header {
                id,
                kind: kind::HIT,
                ttl: MAX_LIFE,
                hops: 0,
            };
            let payload = hit.to_bytes();
            self.send(turn, to, header, &payload);
        }
    }

    /// Forwards a query to the leaves that may have a match. Returns whether it was sent to any.
    pub(super) fn forward_to_leaves(
        &mut self,
        turn: &mut Turn<'_>,
        header: Header,
        context: &QueryContext<'_>,
    ) -> bool {
        let is_routed = self.config.strategy.is_routed();
        if self.links.leaves.is_empty() || (is_routed && !self.tables.may_match(context.keywords)) {
            return false;
        }
        self.links.touch_tables(Role::Leaf, context.keywords);
        let mut has_forwarded = false;
        for index in 0..self.links.leaves.len() {
            let to = self.links.leaves[index];
            let may_match = || {
                self.links
                    .get(to)
                    .is_some_and(|leaf| leaf.may_match(context.keywords) == Some(true))
            };
            if Some(to) != context.from && (!is_routed || may_match()) {
                has_forwarded |= self.send(turn, to, header, context.payload);
            }
        }
        has_forwarded
    }

    /// Forwards a query to all other ultrapeers. On the last hop, it goes only to those whose QRP table matches.
    pub(super) fn relay(
        &mut self,
        turn: &mut Turn<'_>,
        header: Header,
        context: &QueryContext<'_>,
    ) {
        if header.ttl == 0 {
            return;
        }
        let is_filtered = header.ttl == 1 && self.config.strategy.is_routed();
        if is_filtered {
            self.links.touch_tables(Role::Ultrapeer, context.keywords);
        }
        let from = context.from.filter(|_| !planted!("forwarded-back"));
        for index in 0..self.links.ultrapeers.len() {
            let to = self.links.ultrapeers[index];
            let has_none = || {
                self.links
                    .get(to)
                    .is_some_and(|link| link.may_match(context.keywords) == Some(false))
            };
            if Some(to) != from && !(is_filtered && has_none()) {
                self.send(turn, to, header, context.payload);
            }
        }
    }
}
