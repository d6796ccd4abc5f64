//! A DHT node for one address family: sends and serves queries, and maintains the routing table.

mod maintenance;
mod steps;

pub use maintenance::MAX_REFRESHES;

use crate::{
    Id,
    config::Config,
    external_address::AddressVotes,
    items::ItemStore,
    krpc::{
        Body, Call, Contact, Endpoint, ErrorCode, ErrorReply, Message, Query, REPLY_LIMIT_BYTES,
        Reply,
    },
    limiter::Limiter,
    lookup::{Lookup, State},
    output::{Event, LookupId, Outbox},
    pace::{Pacer, Waiting},
    peers::PeerStore,
    proven::Proven,
    request::Request,
    rpc::{Overdue, Purpose, Rpc, Rpcs},
    server::{QueryContext, Sibling},
    table::{ContactOutcome, Health, Table},
    time::Nanos,
    token::Tokens,
};
use holdfast_planted::planted;
use rand::Rng;
use std::{num::NonZeroU16, sync::Arc};
use thiserror::Error;

/// The maximum number of bootstrap addresses retained.
pub const MAX_SEEDS: usize = 32;
/// The size in bytes to which queries are padded. Some nodes, including earlier versions of this program, send an
/// unverified address no more bytes than they received. A response with 8 IPv4 contacts and a token fits.
pub(crate) const QUERY_BYTES: usize = 320;
/// The padded size of `get_peers` queries, which leaves room for about fifty IPv4 peers.
pub(crate) const PEERS_QUERY_BYTES: usize = 720;
/// The number of in-flight queries at which the node stops sending pings to verify querying nodes.
const MAX_PROBES: usize = 16;

/// An error from starting a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum LookupError {
    /// The limit on concurrent lookups has been reached.
    #[error("too many concurrent lookups")]
    Busy,
    /// The item is invalid, so no node would accept it.
    #[error("{0}")]
    Invalid(crate::item::ItemError),
}

/// The reason why a lookup was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LookupReason {
    /// Requested by the caller.
    Requested,
    /// A self-lookup, which announces the node to its closest neighbours.
    Join,
    /// A bucket refresh.
    Refresh,
}

/// A DHT node for one address family. `Clone` copies its entire state.
///
/// It has no clock, socket or random number generator of its own. The driver delivers datagrams
/// ([`receive`](Node::receive)), wakes it on schedule ([`wake`](Node::wake), [`wake_at`](Node::wake_at)), and sends the
/// contents of the [`Outbox`]. A dual-stack node consists of two instances with the same id (BEP 32).
#[derive(Clone, Debug)]
pub struct Node<A> {
    pub(crate) id: Id,
    pub(crate) config: Arc<Config>,
    pub(crate) table: Table<A>,
    pub(crate) proven: Proven<A>,
    pub(crate) tokens: Tokens,
    pub(crate) peers: PeerStore<A>,
    pub(crate) items: ItemStore,
    pub(crate) limiter: Limiter,
    pub(crate) rpcs: Rpcs<A>,
    pacer: Pacer<A>,
    address_votes: AddressVotes,
    /// The local listen port, if known.
    port: Option<NonZeroU16>,
    lookups: Vec<(LookupReason, Lookup<A>)>,
    next_lookup: u64,
    seeds: Vec<A>,
    /// The next bucket to fill after joining, if any.
    joining: Option<u32>,
    rejoin_at: Nanos,
    rejoin_backoff: Nanos,
    /// The time of the next self-lookup.
    own_at: Nanos,
    /// Whether the node has just joined and its second self-lookup is still pending.
    is_new: bool,
}

impl<A: Endpoint> Node<A> {
    /// Creates a node with an empty routing table.
    pub fn new(id: Id, config: Arc<Config>, now: Nanos, rng: &mut dyn Rng) -> Self {
        let mut rng = rng;
        Node {
            id,
            tokens: Tokens::new(&mut rng),
            peers: PeerStore::default(),
            items: ItemStore::default(),
            limiter: Limiter::default(),
            table: Table::new(id, now),
            proven: Proven::default(),
            config,
            rpcs: Rpcs::new(),
            pacer: Pacer::default(),
            address_votes: AddressVotes::default(),
            port: None,
            lookups: Vec::new(),
            next_lookup: 0,
            seeds: Vec::new(),
            joining: None,
            rejoin_at: Nanos::MAX,
            rejoin_backoff: maintenance::INITIAL_REJOIN_BACKOFF,
            own_at: now + maintenance::SELF_LOOKUP_INTERVAL,
            is_new: false,
        }
    }

    /// Returns the node id.
    pub fn id(&self) -> Id {
        self.id
    }

    /// Sets the local listen port. Announces include it even with `implied_port`, since some nodes require it.
    pub fn listens_at(&mut self, port: u16) {
        self.port = NonZeroU16::new(port);
    }

    /// Changes the node id and rebuilds the routing table from the known contacts.
    pub fn rename(&mut self, now: Nanos, id: Id, rng: &mut dyn Rng, out: &mut Outbox<A>) {
        let contacts: Vec<Contact<A>> = self.table.contacts().collect();
        self.id = id;
        self.table = Table::new(id, now);
        let responded_at = now.saturating_sub(crate::table::QUESTIONABLE_AFTER + 1);
        for contact in contacts {
            self.adopt(responded_at, contact);
        }
        self.start_self_lookup(now, rng, out);
    }

    /// Returns the routing table.
    pub fn table(&self) -> &Table<A> {
        &self.table
    }

    /// Returns routing table statistics.
    pub fn health(&self, now: Nanos) -> Health {
        self.table.health(now)
    }

    /// Returns the items stored for other nodes.
    pub fn items(&self) -> &ItemStore {
        &self.items
    }

    /// Returns the peers announced to this node.
    pub fn peers(&self) -> &PeerStore<A> {
        &self.peers
    }

    /// Returns the configuration.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the number of running lookups, including those for routing table maintenance.
    pub fn lookups(&self) -> usize {
        self.lookups.len()
    }

    /// Returns the number of in-flight queries.
    pub fn queries(&self) -> usize {
        self.rpcs.len()
    }

    /// Adds a contact that last responded at `responded_at`, without verifying it. The contact must come from a saved table
    /// or another trusted source.
    pub fn adopt(&mut self, responded_at: Nanos, contact: Contact<A>) {
        let config = self.config.clone();
        self.table
            .record_response(responded_at, contact, None, &config);
    }

    /// Adds bootstrap addresses and starts joining the network.
    pub fn join(&mut self, now: Nanos, seeds: &[A], rng: &mut dyn Rng, out: &mut Outbox<A>) {
        for seed in seeds.iter().take(MAX_SEEDS) {
            if !self.seeds.contains(seed) && self.seeds.len() < MAX_SEEDS {
                self.seeds.push(*seed);
            }
        }
        self.is_new = true;
        self.rejoin(now, rng, out);
    }

    /// Starts a lookup. Its progress is reported by events that carry the returned id.
    pub fn start(
        &mut self,
        now: Nanos,
        request: Request,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) -> Result<LookupId, LookupError> {
        self.start_with(now, request, &[], rng, out)
    }

    /// Starts a lookup seeded with `named` in addition to the routing table. Like any returned contact, these are
    /// unverified until they respond. This lets a lookup from one address of a host reuse the results from another (BEP
    /// 45, "Multi addresses announce_peer").
    pub fn start_with(
        &mut self,
        now: Nanos,
        request: Request,
        named: &[Contact<A>],
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) -> Result<LookupId, LookupError> {
        let requested = self
            .lookups
            .iter()
            .filter(|(reason, _)| *reason == LookupReason::Requested);
        if requested.count() >= self.config.lookups {
            return Err(LookupError::Busy);
        }
        let target = request.target().map_err(LookupError::Invalid)?;
        Ok(self.begin(
            now,
            LookupReason::Requested,
            (target, request),
            named,
            rng,
            out,
        ))
    }

    pub(crate) fn begin(
        &mut self,
        now: Nanos,
        reason: LookupReason,
        (target, request): (Id, Request),
        named: &[Contact<A>],
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) -> LookupId {
        let id = LookupId(self.next_lookup);
        self.next_lookup += 1;
        let config = self.config.clone();
        let paths = match reason {
            LookupReason::Requested => config.paths.clamp(1, crate::config::MAX_PATHS),
            LookupReason::Join | LookupReason::Refresh => 1,
        };
        let mut lookup = Lookup::new(id, target, request, now, paths);
        let mut contacts = std::mem::take(&mut out.contacts);
        contacts.clear();
        // Take more contacts than are queried at once: if many are dead, responses may return the same dead ones.
        let count = config.k * crate::lookup::SEED_CONTACTS * paths;
        self.table.closest(target, count, false, &mut contacts);
        if contacts.is_empty() {
            // No contact is known to be alive, so try the bad ones, which may have recovered.
            self.table.closest(target, count, true, &mut contacts);
        }
        lookup.seed_paths(&contacts, &config);
        let named = named.iter().filter(|contact| contact.id != self.id);
        let named: Vec<_> = named.copied().take(count).collect();
        lookup.seed_paths(&named, &config);
        out.contacts = contacts;
        if reason == LookupReason::Refresh && target == self.id {
            lookup.add_disjoint_path(&self.random_distant_contacts(rng), &config);
        }
        if self.lookups.len() == self.lookups.capacity() {
            // Grow slowly: most nodes run one lookup at a time, and a lookup is large.
            let more = (self.lookups.len() / 2).max(1);
            self.lookups.reserve_exact(more);
        }
        self.lookups.push((reason, lookup));
        self.advance(now, id, rng, out);
        id
    }

    /// Cancels a lookup and returns whether it was running.
    pub fn cancel(&mut self, id: LookupId) -> bool {
        self.forget_waiting(id);
        let before = self.lookups.len();
        self.lookups.retain(|(_, lookup)| lookup.id != id);
        self.lookups.len() < before
    }

    /// Drops the delayed queries of a finished lookup.
    fn forget_waiting(&mut self, id: LookupId) {
        if let Some(pace) = self.config.pace {
            for transaction in self.pacer.forget(id, pace) {
                self.rpcs.forget(transaction);
            }
        }
    }

    /// Returns the deadline for the next call to `wake`.
    pub fn wake_at(&self) -> Nanos {
        let due = self.rpcs.due().unwrap_or(Nanos::MAX);
        let expiry = |at: Option<Nanos>| at.unwrap_or(Nanos::MAX);
        // At the refresh limit, no bucket is refreshed until a lookup ends, which only a response or a timeout can
        // cause.
        let stale_at = if self.is_at_refresh_limit() {
            Nanos::MAX
        } else {
            self.table.stale_at()
        };
        due.min(stale_at)
            .min(self.pacer.due().unwrap_or(Nanos::MAX))
            .min(self.rejoin_at)
            .min(self.own_at)
            .min(expiry(self.peers.next_expiry()))
            .min(expiry(self.items.next_expiry()))
    }

    /// Runs the timers that are due. May be called at any time.
    pub fn wake(&mut self, now: Nanos, rng: &mut dyn Rng, out: &mut Outbox<A>) {
        while let Some(query) = self.pacer.take_due(now) {
            out.send(query.to, |bytes| bytes.extend_from_slice(&query.datagram));
        }
        while let Some((rpc, overdue)) = self.rpcs.overdue(now) {
            self.overdue(now, rpc, overdue, rng, out);
        }
        self.rpcs.shrink();
        if now >= self.rejoin_at {
            self.rejoin_at = Nanos::MAX;
            let gives_up = planted!("no-second-bootstrap");
            let was_new = std::mem::take(&mut self.is_new);
            if self.table.is_sparse(self.config.k) && !gives_up {
                self.rejoin(now, rng, out);
            } else if was_new {
                self.start_maintenance_lookup(now, self.id, LookupReason::Refresh, rng, out);
            }
        }
        if now >= self.own_at {
            self.run_periodic_self_lookup(now, rng, out);
        }
        if now >= self.table.stale_at() {
            self.refresh(now, rng, out);
        }
        self.peers.expire(now);
        self.items.expire(now);
    }

    /// Processes an incoming datagram.
    pub fn receive(
        &mut self,
        now: Nanos,
        from: A,
        datagram: &[u8],
        sibling: Sibling<'_>,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) {
        if !from.is_contactable() {
            return;
        }
        match Message::decode(datagram) {
            Ok(message) => match &message.body {
                Body::Query(query) => {
                    if self.admits(now, from) {
                        let context = QueryContext {
                            now,
                            from,
                            transaction: message.transaction,
                        };
                        self.handle_query(&context, query, sibling, rng, out);
                        self.meet(now, from, query, rng, out);
                    }
                }
                Body::Reply(reply) => self.reply(now, from, &message, reply, rng, out),
                Body::Error(error) => self.error(now, from, &message, *error, rng, out),
            },
            Err(malformed) => {
                if let Some(response) = malformed.response()
                    && self.admits(now, from)
                {
                    self.send(now, from, response, out);
                }
            }
        }
    }

    /// Considers the sender of a query as a contact. Its address must first be verified with a ping.
    fn meet(
        &mut self,
        now: Nanos,
        from: A,
        query: &Query<'_>,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) {
        let contact = Contact {
            id: query.id,
            address: from,
        };
        if planted!("alive-by-asking") {
            let config = self.config.clone();
            self.table.record_response(now, contact, None, &config);
        }
        if planted!("unverified-counted") {
            let config = self.config.clone();
            self.table.keep_unverified(contact, &config);
        }
        if query.is_read_only {
            // A read-only node would not respond.
            return;
        }
        let has_room = self.table.has_room_for(query.id, &self.config);
        let is_new = !self.proven.has(now, from);
        if (has_room || is_new) && self.rpcs.len() < MAX_PROBES && !self.rpcs.has_query_to(from) {
            self.ping(now, contact, rng, out);
        }
    }

    pub(crate) fn ping(
        &mut self,
        now: Nanos,
        contact: Contact<A>,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) {
        let to = (contact.address, Some(contact.id));
        self.send_query(now, to, Purpose::Ping, Call::Ping, rng, out);
    }

    /// Sends a query. Returns false if the limit on in-flight queries has been reached.
    fn send_query(
        &mut self,
        now: Nanos,
        (to, id): (A, Option<Id>),
        purpose: Purpose,
        call: Call<'_>,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) -> bool {
        let wants_item = match purpose {
            Purpose::Step(id) => self.wants_item(id),
            _ => false,
        };
        if self.rpcs.is_full() {
            return false;
        }
        let pace = self.config.pace;
        let delay = pace.map_or(0, |pace| self.pacer.delay(now, to, pace));
        let transaction = rng.next_u32();
        let known = id.map(|id| self.table.round_trips(&Contact { id, address: to }));
        self.rpcs.begin(
            (now, delay),
            (transaction, to, id),
            purpose,
            known.unwrap_or_default(),
            &self.config,
        );
        let name = transaction.to_be_bytes();
        let mut query = Query::new(self.id, call);
        query.is_read_only = self.config.read_only;
        let mut message = Message::query(&name, query);
        message.version = self.config.version.as_ref().map(|v| &v[..]);
        let length = match call {
            Call::Ping | Call::AnnouncePeer { .. } | Call::Put(_) => 0,
            Call::Get { .. } if wants_item => REPLY_LIMIT_BYTES,
            Call::GetPeers { .. } => PEERS_QUERY_BYTES,
            Call::SampleInfohashes { .. } => REPLY_LIMIT_BYTES,
            _ => QUERY_BYTES,
        };
        match delay {
            0 => out.send(to, |bytes| message.encode_padded(length, bytes)),
            delay => {
                let mut datagram = Vec::new();
                message.encode_padded(length, &mut datagram);
                let query = Waiting {
                    to,
                    datagram,
                    transaction,
                    lookup: purpose.lookup(),
                };
                self.pacer.hold(now + delay, query);
            }
        }
        true
    }

    fn reply(
        &mut self,
        now: Nanos,
        from: A,
        message: &Message<'_>,
        reply: &Reply<'_>,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) {
        let Some(rpc) = self.rpcs.take_matching(from, message.transaction) else {
            return;
        };
        let rtt = now.saturating_sub(rpc.sent + rpc.delay);
        self.rpcs.measured(rtt);
        self.proven.add(now, from, self.config.proven);
        if self.config.pace.is_some() {
            let own = self.config.version.as_ref().map(|version| &version[..]);
            let is_same_client = own.is_some() && message.version == own;
            self.pacer.meet(from, is_same_client);
        }
        if self.config.learns_address
            && let Some(seen) = message.requester
            && let Some(ip) = self.address_votes.add(from, seen.ip())
        {
            out.events.push(Event::SeenAt((ip, seen.port()).into()));
        }
        let contact = Contact {
            id: reply.id,
            address: from,
        };
        let is_expected_node = rpc.id.is_none_or(|id| id == reply.id);
        if !is_expected_node && !planted!("id-not-compared") {
            // A different node responded, so the expected one is not at this address.
            if let (Purpose::Step(lookup), Some(id)) = (rpc.purpose, rpc.id)
                && reply.id != self.id
            {
                let expected_contact = Contact { id, address: from };
                let config = self.config.clone();
                if let Some(lookup) = self.lookup(lookup) {
                    lookup.shown(&expected_contact, contact, &config);
                }
            }
            self.record_response(now, contact, Some(rtt), rng, out);
            self.handle_failed_query(now, rpc, rng, out);
            return;
        }
        self.record_response(now, contact, Some(rtt), rng, out);
        match rpc.purpose {
            Purpose::Ping => {}
            Purpose::Seed => self.start_self_lookup(now, rng, out),
            Purpose::Step(lookup) => self.on_step_reply(now, lookup, &rpc, reply, rng, out),
            Purpose::Store(lookup) => self.store_ended(now, lookup, None, rng, out),
        }
    }

    fn error(
        &mut self,
        now: Nanos,
        from: A,
        message: &Message<'_>,
        error: ErrorReply<'_>,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) {
        let Some(rpc) = self.rpcs.take_matching(from, message.transaction) else {
            return;
        };
        self.proven.add(now, from, self.config.proven);
        match rpc.purpose {
            Purpose::Store(lookup) => {
                let is_counted = planted!("refusal-counted");
                // Some nodes reject an item that they already hold.
                let has_it = error.code == ErrorCode::SequenceTooLow
                    && self.lookup(lookup).is_some_and(|l| l.has_it(from));
                let number = (!is_counted && !has_it).then(|| error.code.number());
                self.store_ended(now, lookup, number, rng, out);
            }
            _ => self.handle_failed_query(now, rpc, rng, out),
        }
    }

    /// Records a response from a contact.
    fn record_response(
        &mut self,
        now: Nanos,
        contact: Contact<A>,
        rtt: Option<Nanos>,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) {
        let config = self.config.clone();
        let was_deserted = self.table.is_deserted();
        let outcome = self.table.record_response(now, contact, rtt, &config);
        if was_deserted || outcome == ContactOutcome::Entered {
            self.rejoin_backoff = maintenance::INITIAL_REJOIN_BACKOFF;
            self.schedule_rejoin(now);
        }
        if let ContactOutcome::Spare(Some(silent)) = outcome {
            self.ping(now, silent, rng, out);
        }
    }

    fn overdue(
        &mut self,
        now: Nanos,
        rpc: Rpc<A>,
        overdue: Overdue,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) {
        match (overdue, rpc.purpose) {
            (Overdue::Lost, _) => self.handle_failed_query(now, rpc, rng, out),
            (Overdue::Slow, Purpose::Step(lookup)) => {
                self.mark(lookup, &rpc, State::Slow);
                self.advance(now, lookup, rng, out);
            }
            (Overdue::Late, Purpose::Step(lookup)) => {
                self.mark(lookup, &rpc, State::Late);
                self.advance(now, lookup, rng, out);
            }
            (Overdue::Slow | Overdue::Late, _) => {}
        }
    }

    /// Handles a failed query: a timeout, an error, or a response from the wrong node.
    fn handle_failed_query(
        &mut self,
        now: Nanos,
        rpc: Rpc<A>,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) {
        if let Some(id) = rpc.id {
            let contact = Contact {
                id,
                address: rpc.to,
            };
            if let Some(replacement) = self.table.failed(&contact) {
                self.ping(now, replacement, rng, out);
            }
        }
        match rpc.purpose {
            Purpose::Step(lookup) => {
                // Do not mark the node as failed while a retry is in flight.
                if !self.rpcs.has_retry(&rpc) {
                    self.mark(lookup, &rpc, State::Failed);
                }
                self.advance(now, lookup, rng, out);
            }
            Purpose::Store(lookup) => self.store_ended(now, lookup, Some(0), rng, out),
            Purpose::Ping | Purpose::Seed => {}
        }
        self.schedule_rejoin(now);
    }

    /// Returns whether a lookup needs the item itself, not only the nodes to store it on.
    fn wants_item(&self, id: LookupId) -> bool {
        let mut lookups = self.lookups.iter();
        lookups.any(|(_, lookup)| lookup.id == id && matches!(lookup.request, Request::Get { .. }))
    }

    fn lookup(&mut self, id: LookupId) -> Option<&mut Lookup<A>> {
        let mut lookups = self.lookups.iter_mut();
        lookups
            .find(|(_, lookup)| lookup.id == id)
            .map(|(_, lookup)| lookup)
    }

    fn mark(&mut self, id: LookupId, rpc: &Rpc<A>, state: State) {
        let address = rpc.to;
        let Some(contact) = rpc.id.map(|id| Contact { id, address }) else {
            return;
        };
        let Some(lookup) = self.lookup(id) else {
            return;
        };
        if let Some((path, index)) = lookup.find(&contact) {
            lookup.worsen(path, index, rpc.sent, state);
        }
    }

    /// Checks the node's invariants.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub fn check(&self) {
        self.table.check(&self.config);
        assert!(
            self.rpcs.len() <= crate::rpc::MAX_UNDER_WAY,
            "too many in-flight queries"
        );
        let own = self
            .lookups
            .iter()
            .filter(|(reason, _)| *reason != LookupReason::Requested);
        // Allow one more for the join lookup.
        assert!(
            own.count() <= MAX_REFRESHES + 1,
            "too many concurrent refreshes"
        );
        for (_, lookup) in &self.lookups {
            assert!(
                lookup.steps.len() <= self.config.lookup_queries,
                "a lookup exceeded its query budget"
            );
        }
    }

    /// Returns the node's inline and heap memory usage in bytes, excluding the shared configuration and B-tree and
    /// allocator overhead.
    pub fn bytes(&self) -> usize {
        let lookups: usize = self.lookups.iter().map(|(_, l)| l.heap_bytes()).sum();
        size_of::<Self>()
            + self.table.heap_bytes()
            + self.rpcs.heap_bytes()
            + self.pacer.heap_bytes()
            + self.address_votes.heap_bytes()
            + self.proven.heap_bytes()
            + self.limiter.heap_bytes()
            + self.items.heap_bytes()
            + self.peers.heap_bytes()
            + self.lookups.capacity() * size_of::<(LookupReason, Lookup<A>)>()
            + lookups
            + self.seeds.capacity() * size_of::<A>()
    }
}
