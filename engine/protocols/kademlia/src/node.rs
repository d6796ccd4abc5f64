//! A node of the DHT in one address family: asks, answers, and keeps its table.

mod steps;
mod upkeep;

pub use upkeep::MAX_REFRESHES;

use crate::{
    Id,
    config::{Config, Mutant, Nanos},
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
    server::{Asked, Sibling},
    sightings::Sightings,
    table::{Health, Heard, Table},
    token::Tokens,
};
use holdfast_planted::planted;
use rand::RngCore;
use std::{num::NonZeroU16, sync::Arc};
use thiserror::Error;

/// Most addresses of nodes to begin with that are remembered.
pub const MAX_SEEDS: usize = 32;
/// Queries are padded to this length, bytes. Some nodes, such as earlier versions of this program, send a stranger no
/// more bytes than they received. A reply with 8 IPv4 contacts and a token fits.
pub(crate) const QUERY_BYTES: usize = 320;
/// The same where peers are hoped for: some fifty of IPv4.
pub(crate) const PEERS_QUERY_BYTES: usize = 720;
/// Most pings under way that ask whether somebody is where he says.
const MAX_PROBES: usize = 16;

/// Why a node does not begin a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Refused {
    /// As many as it may have are under way.
    #[error("too many lookups are under way")]
    Busy,
    /// It would never be accepted anywhere.
    #[error("{0}")]
    Invalid(crate::item::ItemError),
}

/// Why a lookup was begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Why {
    /// Somebody wants it.
    Asked,
    /// To become known to the closest nodes.
    Join,
    /// To keep a bucket fresh.
    Refresh,
}

/// A node of the DHT in one address family. `Clone` copies all of it.
///
/// It has no clock, no socket and no chance of its own. Whoever runs it hands in datagrams
/// ([`receive`](Node::receive)) and wakes it in time ([`wake`](Node::wake), [`wake_at`](Node::wake_at)), and sends what
/// the [`Outbox`] holds. A node in both families is two of these with one id (BEP 32).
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
    sightings: Sightings,
    /// The port that it listens on, if known.
    port: Option<NonZeroU16>,
    lookups: Vec<(Why, Lookup<A>)>,
    next_lookup: u64,
    seeds: Vec<A>,
    /// Buckets that are still to be filled after a start, the next one first.
    joining: Option<u32>,
    rejoin_at: Nanos,
    rejoin_pause: Nanos,
    /// When it looks itself up.
    own_at: Nanos,
    /// It has joined once.
    is_new: bool,
}

impl<A: Endpoint> Node<A> {
    /// A node with an empty table.
    pub fn new(id: Id, config: Arc<Config>, now: Nanos, rng: &mut dyn RngCore) -> Self {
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
            sightings: Sightings::default(),
            port: None,
            lookups: Vec::new(),
            next_lookup: 0,
            seeds: Vec::new(),
            joining: None,
            rejoin_at: Nanos::MAX,
            rejoin_pause: upkeep::REJOIN.0,
            own_at: now + upkeep::OWN_LOOKUP,
            is_new: false,
        }
    }

    /// Its id.
    pub fn id(&self) -> Id {
        self.id
    }

    /// Sets the port that it listens on. Announcements include it even with `implied_port`, since some nodes require
    /// it.
    pub fn listens_at(&mut self, port: u16) {
        self.port = NonZeroU16::new(port);
    }

    /// Changes its id and rebuilds the table from the known contacts.
    pub fn rename(&mut self, now: Nanos, id: Id, rng: &mut dyn RngCore, out: &mut Outbox<A>) {
        let contacts: Vec<Contact<A>> = self.table.contacts().collect();
        self.id = id;
        self.table = Table::new(id, now);
        let answered = now.saturating_sub(crate::table::QUESTIONABLE_AFTER + 1);
        for contact in contacts {
            self.adopt(answered, contact);
        }
        self.look_up_own(now, rng, out);
    }

    /// Its table.
    pub fn table(&self) -> &Table<A> {
        &self.table
    }

    /// How its table is.
    pub fn health(&self, now: Nanos) -> Health {
        self.table.health(now)
    }

    /// The items that it stores for others.
    pub fn items(&self) -> &ItemStore {
        &self.items
    }

    /// The peers that have announced themselves to it.
    pub fn peers(&self) -> &PeerStore<A> {
        &self.peers
    }

    /// How it behaves.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Lookups under way, those for its own table included.
    pub fn lookups(&self) -> usize {
        self.lookups.len()
    }

    /// Queries under way.
    pub fn queries(&self) -> usize {
        self.rpcs.len()
    }

    /// Enters a contact that answered at `answered`, as this node or one before it saw: from a table that was saved, or
    /// from somebody who knows all.
    pub fn adopt(&mut self, answered: Nanos, contact: Contact<A>) {
        let config = self.config.clone();
        self.table.heard(answered, contact, None, &config);
    }

    /// Tells it of nodes to begin with, and begins.
    pub fn join(&mut self, now: Nanos, seeds: &[A], rng: &mut dyn RngCore, out: &mut Outbox<A>) {
        for seed in seeds.iter().take(MAX_SEEDS) {
            if !self.seeds.contains(seed) && self.seeds.len() < MAX_SEEDS {
                self.seeds.push(*seed);
            }
        }
        self.is_new = true;
        self.rejoin(now, rng, out);
    }

    /// Begins a lookup; how it goes is told by events that have its name.
    pub fn start(
        &mut self,
        now: Nanos,
        request: Request,
        rng: &mut dyn RngCore,
        out: &mut Outbox<A>,
    ) -> Result<LookupId, Refused> {
        self.start_with(now, request, &[], rng, out)
    }

    /// The same, with contacts that somebody else knows, beside those of the own table: rumours like all that is named,
    /// until they answer. So a lookup of one address of a host is where that of another was (BEP 45, "Multi addresses
    /// announce_peer").
    pub fn start_with(
        &mut self,
        now: Nanos,
        request: Request,
        named: &[Contact<A>],
        rng: &mut dyn RngCore,
        out: &mut Outbox<A>,
    ) -> Result<LookupId, Refused> {
        let asked = self.lookups.iter().filter(|(why, _)| *why == Why::Asked);
        if asked.count() >= self.config.lookups {
            return Err(Refused::Busy);
        }
        let target = request.target().map_err(Refused::Invalid)?;
        Ok(self.begin(now, Why::Asked, (target, request), named, rng, out))
    }

    pub(crate) fn begin(
        &mut self,
        now: Nanos,
        why: Why,
        (target, request): (Id, Request),
        named: &[Contact<A>],
        rng: &mut dyn RngCore,
        out: &mut Outbox<A>,
    ) -> LookupId {
        let id = LookupId(self.next_lookup);
        self.next_lookup += 1;
        let config = self.config.clone();
        let paths = match why {
            Why::Asked => config.paths.clamp(1, crate::config::MAX_PATHS),
            Why::Join | Why::Refresh => 1,
        };
        let mut lookup = Lookup::new(id, target, request, now, paths);
        let mut contacts = std::mem::take(&mut out.contacts);
        contacts.clear();
        // More than are asked at once: where many are dead, those that are named later may be the same ones.
        let count = config.k * crate::lookup::BEGUN_WITH * paths;
        self.table
            .closest(target, count, false, &config, &mut contacts);
        if contacts.is_empty() {
            // Nobody is known to live: they may live again.
            self.table
                .closest(target, count, true, &config, &mut contacts);
        }
        lookup.begin_with(&contacts, &config);
        let named = named.iter().filter(|contact| contact.id != self.id);
        let named: Vec<_> = named.copied().take(count).collect();
        lookup.begin_with(&named, &config);
        out.contacts = contacts;
        if why == Why::Refresh && target == self.id {
            lookup.begin_apart(&self.some_distant(rng), &config);
        }
        if self.lookups.len() == self.lookups.capacity() {
            // Most nodes have one at a time, and a lookup is large.
            let more = (self.lookups.len() / 2).max(1);
            self.lookups.reserve_exact(more);
        }
        self.lookups.push((why, lookup));
        self.advance(now, id, rng, out);
        id
    }

    /// Gives up a lookup; whether it was under way.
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

    /// When it wants to be woken, at the latest.
    pub fn wake_at(&self) -> Nanos {
        let due = self.rpcs.due().unwrap_or(Nanos::MAX);
        let expiry = |at: Option<Nanos>| at.unwrap_or(Nanos::MAX);
        // Until one of many lookups has ended, which is when an answer has come or is overdue, no bucket is refreshed.
        let stale_at = match self.is_refreshing_enough() {
            true => Nanos::MAX,
            false => self.table.stale_at(),
        };
        due.min(stale_at)
            .min(self.pacer.due().unwrap_or(Nanos::MAX))
            .min(self.rejoin_at)
            .min(self.own_at)
            .min(expiry(self.peers.next_expiry()))
            .min(expiry(self.items.next_expiry()))
    }

    /// The time has come, or any other.
    pub fn wake(&mut self, now: Nanos, rng: &mut dyn RngCore, out: &mut Outbox<A>) {
        while let Some(query) = self.pacer.take_due(now) {
            out.send(query.to, |bytes| bytes.extend_from_slice(&query.datagram));
        }
        while let Some((rpc, overdue)) = self.rpcs.overdue(now) {
            self.overdue(now, rpc, overdue, rng, out);
        }
        self.rpcs.shrink();
        if now >= self.rejoin_at {
            self.rejoin_at = Nanos::MAX;
            let gives_up = planted!(self.config.mutant, NoSecondBootstrap);
            let was_new = std::mem::take(&mut self.is_new);
            if self.table.is_sparse(self.config.k) && !gives_up {
                self.rejoin(now, rng, out);
            } else if was_new {
                self.look_for(now, self.id, Why::Refresh, rng, out);
            }
        }
        if now >= self.own_at {
            self.look_around(now, rng, out);
        }
        if now >= self.table.stale_at() {
            self.refresh(now, rng, out);
        }
        self.peers.expire(now);
        self.items.expire(now);
    }

    /// A datagram has come.
    pub fn receive(
        &mut self,
        now: Nanos,
        from: A,
        datagram: &[u8],
        sibling: Sibling<'_>,
        rng: &mut dyn RngCore,
        out: &mut Outbox<A>,
    ) {
        if !from.is_contactable() {
            return;
        }
        let planted = Mutant::codec(self.config.mutant);
        match Message::decode_planted(datagram, planted) {
            Ok(message) => match &message.body {
                Body::Query(query) => {
                    if self.admits(now, from) {
                        let asked = Asked {
                            now,
                            from,
                            transaction: message.transaction,
                        };
                        self.answer(&asked, query, sibling, rng, out);
                        self.meet(now, from, query, rng, out);
                    }
                }
                Body::Reply(reply) => self.reply(now, from, &message, reply, rng, out),
                Body::Error(error) => self.error(now, from, &message, *error, rng, out),
            },
            Err(malformed) => {
                if let Some(answer) = malformed.answer()
                    && self.admits(now, from)
                {
                    self.send(now, from, answer, out);
                }
            }
        }
    }

    /// Somebody has asked. He may be worth knowing: that he is where he says he has to show first.
    fn meet(
        &mut self,
        now: Nanos,
        from: A,
        query: &Query<'_>,
        rng: &mut dyn RngCore,
        out: &mut Outbox<A>,
    ) {
        let contact = Contact {
            id: query.id,
            address: from,
        };
        if planted!(self.config.mutant, AliveByAsking) {
            let config = self.config.clone();
            self.table.heard(now, contact, None, &config);
        }
        if planted!(self.config.mutant, UnverifiedCounted) {
            let config = self.config.clone();
            self.table.keep_unverified(contact, &config);
        }
        if query.is_read_only {
            // It would not answer.
            return;
        }
        let is_wanted = self.table.has_room_for(query.id, &self.config);
        let is_new = !self.proven.has(now, from);
        if (is_wanted || is_new) && self.rpcs.len() < MAX_PROBES && !self.rpcs.asks(from) {
            self.ping(now, contact, rng, out);
        }
    }

    pub(crate) fn ping(
        &mut self,
        now: Nanos,
        contact: Contact<A>,
        rng: &mut dyn RngCore,
        out: &mut Outbox<A>,
    ) {
        let to = (contact.address, Some(contact.id));
        self.ask(now, to, Purpose::Ping, Call::Ping, rng, out);
    }

    /// Sends a query; false: as many as may be are under way.
    fn ask(
        &mut self,
        now: Nanos,
        (to, id): (A, Option<Id>),
        purpose: Purpose,
        call: Call<'_>,
        rng: &mut dyn RngCore,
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
        rng: &mut dyn RngCore,
        out: &mut Outbox<A>,
    ) {
        let mutant = self.config.mutant;
        let Some(rpc) = self.rpcs.answered(from, message.transaction, mutant) else {
            return;
        };
        let took = now.saturating_sub(rpc.sent + rpc.delay);
        self.rpcs.measured(took);
        self.proven.add(now, from, self.config.proven);
        if self.config.pace.is_some() {
            let own = self.config.version.as_ref().map(|version| &version[..]);
            let is_kin = own.is_some() && message.version == own;
            self.pacer.meet(from, is_kin);
        }
        if self.config.learns_address
            && let Some(seen) = message.requester
            && let Some(ip) = self.sightings.add(from, seen.ip())
        {
            out.events.push(Event::SeenAt((ip, seen.port()).into()));
        }
        let contact = Contact {
            id: reply.id,
            address: from,
        };
        let is_who = rpc.id.is_none_or(|id| id == reply.id);
        if !is_who && !planted!(mutant, IdNotCompared) {
            // Somebody else lives there. Whoever was meant does not.
            if let (Purpose::Step(lookup), Some(id)) = (rpc.purpose, rpc.id)
                && reply.id != self.id
            {
                let meant = Contact { id, address: from };
                let config = self.config.clone();
                if let Some(lookup) = self.lookup(lookup) {
                    lookup.shown(&meant, contact, &config);
                }
            }
            self.heard(now, contact, Some(took), rng, out);
            self.lost(now, rpc, rng, out);
            return;
        }
        self.heard(now, contact, Some(took), rng, out);
        match rpc.purpose {
            Purpose::Ping => {}
            Purpose::Seed => self.look_up_own(now, rng, out),
            Purpose::Step(lookup) => self.step_answered(now, lookup, &rpc, reply, rng, out),
            Purpose::Store(lookup) => self.store_ended(now, lookup, None, rng, out),
        }
    }

    fn error(
        &mut self,
        now: Nanos,
        from: A,
        message: &Message<'_>,
        error: ErrorReply<'_>,
        rng: &mut dyn RngCore,
        out: &mut Outbox<A>,
    ) {
        let mutant = self.config.mutant;
        let Some(rpc) = self.rpcs.answered(from, message.transaction, mutant) else {
            return;
        };
        self.proven.add(now, from, self.config.proven);
        match rpc.purpose {
            Purpose::Store(lookup) => {
                let is_counted = planted!(mutant, RefusalCounted);
                // Some refuse what they have already.
                let has_it = error.code == ErrorCode::SequenceTooLow
                    && self.lookup(lookup).is_some_and(|l| l.has_it(from));
                let number = (!is_counted && !has_it).then(|| error.code.number());
                self.store_ended(now, lookup, number, rng, out);
            }
            _ => self.lost(now, rpc, rng, out),
        }
    }

    /// A contact has answered.
    fn heard(
        &mut self,
        now: Nanos,
        contact: Contact<A>,
        took: Option<Nanos>,
        rng: &mut dyn RngCore,
        out: &mut Outbox<A>,
    ) {
        let config = self.config.clone();
        let was_deserted = self.table.is_deserted();
        let heard = self.table.heard(now, contact, took, &config);
        if was_deserted || heard == Heard::Entered {
            self.rejoin_pause = upkeep::REJOIN.0;
            self.become_known(now);
        }
        if let Heard::Spare(Some(silent)) = heard {
            self.ping(now, silent, rng, out);
        }
    }

    fn overdue(
        &mut self,
        now: Nanos,
        rpc: Rpc<A>,
        overdue: Overdue,
        rng: &mut dyn RngCore,
        out: &mut Outbox<A>,
    ) {
        match (overdue, rpc.purpose) {
            (Overdue::Lost, _) => self.lost(now, rpc, rng, out),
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

    /// No answer will come, or not from who was asked.
    fn lost(&mut self, now: Nanos, rpc: Rpc<A>, rng: &mut dyn RngCore, out: &mut Outbox<A>) {
        if let Some(id) = rpc.id {
            let contact = Contact {
                id,
                address: rpc.to,
            };
            if let Some(spare) = self.table.failed(&contact) {
                self.ping(now, spare, rng, out);
            }
        }
        match rpc.purpose {
            Purpose::Step(lookup) => {
                // Unless it is being asked once more.
                if !self.rpcs.asks_again(&rpc) {
                    self.mark(lookup, &rpc, State::Failed);
                }
                self.advance(now, lookup, rng, out);
            }
            Purpose::Store(lookup) => self.store_ended(now, lookup, Some(0), rng, out),
            Purpose::Ping | Purpose::Seed => {}
        }
        self.become_known(now);
    }

    /// Whether a lookup wants an item, not only who may store it.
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
        if let Some((path, place)) = lookup.find(&contact) {
            lookup.worsen(path, place, rpc.sent, state);
        }
    }

    /// What must hold whatever happens.
    ///
    /// # Panics
    /// When it does not.
    pub fn check(&self) {
        self.table.check(&self.config);
        assert!(
            self.rpcs.len() <= crate::rpc::MAX_UNDER_WAY,
            "queries are bounded"
        );
        let own = self.lookups.iter().filter(|(why, _)| *why != Why::Asked);
        // And one to become known.
        assert!(own.count() <= MAX_REFRESHES + 1, "refreshes are bounded");
        for (_, lookup) in &self.lookups {
            assert!(
                lookup.steps.len() <= self.config.lookup_queries,
                "a lookup has a budget"
            );
        }
    }

    /// Bytes that it takes, its own and on the heap. Not counted are the configuration, which many share, and what trees
    /// and the allocator add.
    pub fn bytes(&self) -> usize {
        let lookups: usize = self.lookups.iter().map(|(_, l)| l.heap_bytes()).sum();
        size_of::<Self>()
            + self.table.heap_bytes()
            + self.rpcs.heap_bytes()
            + self.pacer.heap_bytes()
            + self.sightings.heap_bytes()
            + self.proven.heap_bytes()
            + self.limiter.heap_bytes()
            + self.items.heap_bytes()
            + self.peers.heap_bytes()
            + self.lookups.capacity() * size_of::<(Why, Lookup<A>)>()
            + lookups
            + self.seeds.capacity() * size_of::<A>()
    }
}
