//! A node in one address family, with the checker's model of it: its in-flight queries, the verified addresses and the
//! requested lookups.

use super::Played;
use crate::world::{Family, OWN, SECOND, item_of};
use holdfast_kademlia::bencode::Raw;
use holdfast_kademlia::item::{Found, MutableItem, immutable_target};
use holdfast_kademlia::krpc::{
    Body, Call, Contact, ITEM_REPLY_LIMIT_BYTES, Message, Query, REPLY_LIMIT_BYTES, Reply,
};
use holdfast_kademlia::peers::SAMPLE_LIMIT;
use holdfast_kademlia::{
    Event, Finished, Id, LookupError, LookupId, MAX_PATHS, MAX_PEERS, MAX_REFRESHES,
    MAX_REPLACEMENTS, MAX_UNDER_WAY, Nanos, Node, Outbox, Request, Sibling,
};
use rand_chacha::ChaCha8Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// The time after which the checker stops expecting a response: twice the node's own timeout.
const FORGOTTEN_AFTER: Nanos = 16 * SECOND;
/// The maximum number of concurrent internal lookups: bucket refreshes, and one lookup that announces the node.
const OWN_LOOKUPS: usize = MAX_REFRESHES + 1;
/// The maximum memory use of a node in bytes, excluding stored data.
const MAX_BYTES: usize = 1 << 20;
/// The number of tokens that the checker remembers, which exceeds the number of datagrams in a history.
const MAX_TOKENS: usize = 1_000;

/// A query that the node sent and that has no response yet.
pub struct PendingQuery<A> {
    pub to: A,
    pub transaction: Vec<u8>,
    pub datagram: Vec<u8>,
    sent: Nanos,
}

/// A lookup requested from the node.
struct RequestedLookup {
    request: Request,
    peers: BTreeSet<SocketAddr>,
    /// The sequence number of the newest item reported.
    reported: Option<Option<i64>>,
}

/// The input that triggered a node's output.
#[derive(Clone, Copy)]
pub enum Cause<'a, A> {
    /// A well-formed query.
    Query(A, &'a Message<'a>, &'a Query<'a>),
    /// A malformed query.
    Malformed(A, &'a Message<'a>),
    /// A response. The flag is whether it matches one of the node's queries.
    Response(bool),
    /// A datagram that must be ignored.
    Noise,
    /// A timer or a local command.
    Own,
}

/// A node in one address family.
pub struct Side<A> {
    pub node: Node<A>,
    out: Outbox<A>,
    /// The in-flight queries, oldest first.
    pub in_flight: Vec<PendingQuery<A>>,
    /// The time at which each address was last verified.
    proven: BTreeMap<A, Nanos>,
    /// The addresses given to the node as known contacts.
    adopted: BTreeSet<A>,
    /// The issued tokens, each with its recipient and target, newest last.
    pub tokens: Vec<(IpAddr, Id, Vec<u8>)>,
    /// The peer addresses that may have been accepted in announces.
    announced: BTreeSet<SocketAddr>,
    lookups: BTreeMap<LookupId, RequestedLookup>,
    /// The id advertised for each address.
    pub named: BTreeMap<A, Id>,
    /// The statistics so far.
    pub played: Played,
}

impl<A: Family> Side<A> {
    pub fn new(node: Node<A>) -> Self {
        Side {
            node,
            out: Outbox::new(),
            in_flight: Vec::new(),
            proven: BTreeMap::new(),
            adopted: BTreeSet::new(),
            tokens: Vec::new(),
            announced: BTreeSet::new(),
            lookups: BTreeMap::new(),
            named: BTreeMap::new(),
            played: Played::default(),
        }
    }

    /// Replaces the node with one that has only the saved contacts. The rest of the network keeps its state.
    pub fn restart(&mut self, now: Nanos, node: Node<A>, contacts: &[Contact<A>]) {
        self.node = node;
        self.in_flight.clear();
        self.lookups.clear();
        self.proven.clear();
        self.announced.clear();
        self.adopted.clear();
        contacts
            .iter()
            .for_each(|contact| self.adopt(now, *contact));
    }

    pub fn adopt(&mut self, now: Nanos, contact: Contact<A>) {
        if contact.address.is_contactable() {
            self.node.adopt(now, contact);
            self.adopted.insert(contact.address);
            self.named.insert(contact.address, contact.id);
        }
    }

    /// Returns the number of requested lookups that have not finished.
    pub fn pending_lookups(&self) -> usize {
        self.lookups.len()
    }

    pub fn join(&mut self, now: Nanos, seeds: &[A], rng: &mut ChaCha8Rng) {
        self.node.join(now, seeds, rng, &mut self.out);
        self.settle(now, Cause::Own);
    }

    pub fn start(&mut self, now: Nanos, request: Request, rng: &mut ChaCha8Rng) {
        let started = self.node.start(now, request.clone(), rng, &mut self.out);
        match started {
            Ok(id) => {
                let requested = RequestedLookup {
                    request,
                    peers: BTreeSet::new(),
                    reported: None,
                };
                assert!(
                    self.lookups.insert(id, requested).is_none(),
                    "lookup id was reused"
                );
            }
            Err(LookupError::Busy) => assert!(self.lookups.len() >= self.node.config().lookups),
            Err(LookupError::Invalid(_)) => assert!(request.target().is_err()),
        }
        self.settle(now, Cause::Own);
    }

    /// Cancels one of the lookups.
    pub fn cancel(&mut self, which: u8) {
        let ids = self.lookups.keys();
        let Some(id) = ids
            .copied()
            .nth(usize::from(which) % self.lookups.len().max(1))
        else {
            assert!(!self.node.cancel(LookupId(u64::MAX)));
            return;
        };
        assert!(
            self.node.cancel(id),
            "running lookup could not be cancelled"
        );
        self.lookups.remove(&id);
    }

    pub fn wake(&mut self, now: Nanos, rng: &mut ChaCha8Rng) {
        self.node.wake(now, rng, &mut self.out);
        assert!(
            self.node.wake_at() > now,
            "next wake-up is not in the future"
        );
        self.settle(now, Cause::Own);
    }

    /// Delivers a datagram.
    pub fn receive(
        &mut self,
        now: Nanos,
        from: A,
        datagram: &[u8],
        sibling: Sibling<'_>,
        rng: &mut ChaCha8Rng,
    ) {
        let decoded = Message::decode(datagram);
        let response = decoded
            .as_ref()
            .err()
            .and_then(|malformed| malformed.response());
        let cause = match &decoded {
            _ if !from.is_contactable() => Cause::Noise,
            Ok(message) => match &message.body {
                Body::Query(query) => Cause::Query(from, message, query),
                Body::Reply(_) | Body::Error(_) => {
                    let is_match = |pending: &PendingQuery<A>| {
                        pending.to == from && pending.transaction == message.transaction
                    };
                    let index = self.in_flight.iter().rposition(is_match);
                    if let Some(index) = index {
                        self.in_flight.remove(index);
                        self.proven.insert(from, now);
                    }
                    Cause::Response(index.is_some())
                }
            },
            Err(_) => match &response {
                Some(response) => Cause::Malformed(from, response),
                None => Cause::Noise,
            },
        };
        self.node
            .receive(now, from, datagram, sibling, rng, &mut self.out);
        self.settle(now, cause);
    }

    /// Checks all of the node's pending output.
    fn settle(&mut self, now: Nanos, cause: Cause<'_, A>) {
        let mut out = std::mem::take(&mut self.out);
        let mut responses = 0;
        let mut queries = 0;
        for (to, bytes) in out.datagrams() {
            self.played.digest = crc32c::crc32c_append(self.played.digest, bytes);
            assert!(to.is_contactable(), "sent to uncontactable address {to}");
            let message = Message::decode(bytes).expect("what is sent is well-formed");
            assert_eq!(
                message.version,
                self.node.config().version.as_ref().map(|v| &v[..])
            );
            match &message.body {
                Body::Query(query) => {
                    queries += 1;
                    self.check_query(to, query, bytes.len(), &cause);
                    self.in_flight.push(PendingQuery {
                        to,
                        transaction: message.transaction.to_vec(),
                        datagram: bytes.to_vec(),
                        sent: now,
                    });
                }
                Body::Reply(_) | Body::Error(_) => {
                    responses += 1;
                    self.played.responded += 1;
                    self.check_response(now, to, &message, bytes.len(), &cause);
                }
            }
        }
        assert!(responses <= 1, "multiple responses to one datagram");
        match cause {
            Cause::Query(from, _, query) => {
                assert!(
                    queries <= 1,
                    "an incoming query triggered multiple outgoing queries"
                );
                if responses == 0 {
                    self.may_have_stored(now, from, query);
                }
            }
            Cause::Malformed(..) | Cause::Noise | Cause::Response(false) => {
                assert!(queries == 0, "an ignored datagram triggered a query");
                assert!(
                    out.events.is_empty(),
                    "an ignored datagram triggered an event"
                );
            }
            Cause::Response(true) | Cause::Own => {}
        }
        for event in out.events.drain(..) {
            self.check_event(event);
        }
        out.clear();
        self.out = out;
        self.in_flight
            .retain(|pending| now - pending.sent < FORGOTTEN_AFTER);
    }

    fn check_query(&self, to: A, query: &Query<'_>, length: usize, cause: &Cause<'_, A>) {
        assert_eq!(query.id, OWN);
        assert_eq!(query.is_read_only, self.node.config().read_only);
        assert!(
            length <= ITEM_REPLY_LIMIT_BYTES,
            "query too large: {length} bytes"
        );
        if let Cause::Query(from, ..) = cause {
            assert_eq!(
                to, *from,
                "an incoming query triggered a query to a third party"
            );
            assert_eq!(query.call, Call::Ping);
        }
    }

    /// Checks a response's contents, recipient and size.
    fn check_response(
        &mut self,
        now: Nanos,
        to: A,
        message: &Message<'_>,
        length: usize,
        cause: &Cause<'_, A>,
    ) {
        assert!(!self.node.config().read_only, "a read-only node responded");
        assert!(message.requester.is_none_or(|seen| seen == to.into()));
        let from = match cause {
            Cause::Query(from, request, query) => {
                assert_eq!(message.transaction, request.transaction);
                if let Body::Reply(reply) = &message.body {
                    self.check_reply(now, *from, query, reply);
                }
                *from
            }
            Cause::Malformed(from, response) => {
                assert_eq!(message.transaction, response.transaction);
                assert_eq!(message.body, response.body);
                *from
            }
            Cause::Response(_) | Cause::Noise | Cause::Own => {
                panic!("sent a response without a query")
            }
        };
        assert_eq!(to, from, "response sent to the wrong address");
        let has_value = matches!(&message.body, Body::Reply(reply) if reply.item.value.is_some());
        assert!(
            length
                <= if has_value {
                    ITEM_REPLY_LIMIT_BYTES
                } else {
                    REPLY_LIMIT_BYTES
                }
        );
    }

    fn check_reply(&mut self, now: Nanos, from: A, query: &Query<'_>, reply: &Reply<'_>) {
        let k = self.node.config().k;
        assert_eq!(reply.id, OWN);
        assert!(reply.nodes.is_none_or(|nodes| nodes.count() <= k));
        assert!(reply.nodes6.is_none_or(|nodes| nodes.count() <= k));
        for contact in A::contacts(reply)
            .iter()
            .flat_map(|contacts| contacts.iter())
        {
            let mut known = self.node.table().contacts();
            assert!(
                known.any(|known| known == contact),
                "returned {contact:?}, which is not in the routing table"
            );
            assert_ne!(contact.id, query.id, "returned the requester's own contact");
        }
        for peer in reply.peers.iter() {
            assert!(
                self.announced.contains(&peer),
                "returned peer {peer}, which was never announced"
            );
        }
        if let Some(samples) = reply.samples {
            assert!(samples.ids.count() <= SAMPLE_LIMIT);
            assert_eq!(samples.total, self.node.peers().torrent_count() as u64);
        }
        let mut gives = |target| {
            if let Some(token) = reply.token {
                if self.tokens.len() == MAX_TOKENS {
                    self.tokens.remove(0);
                }
                let token = token.to_vec();
                self.tokens.push((from.ip_address(), target, token));
            }
        };
        match query.call {
            Call::GetPeers { info_hash, .. } => gives(info_hash),
            Call::Get { target, .. } => {
                gives(target);
                if reply.item.value.is_some() {
                    let item = item_of(target);
                    let salt = item
                        .and_then(|item| item.key.as_ref())
                        .map(|(_, salt)| &salt[..]);
                    let found = Found::verify(&reply.item, target, salt.unwrap_or_default());
                    assert!(found.is_ok(), "returned an invalid item: {found:?}");
                }
            }
            Call::AnnouncePeer {
                info_hash, token, ..
            } => self.check_stored(now, from, query, info_hash, token),
            Call::Put(put) => {
                let target = match put.mutable {
                    Some(mutable) => {
                        let item = MutableItem::of_put(mutable, put.value);
                        assert_eq!(
                            item.verify(),
                            Ok(()),
                            "stored an item with an invalid signature"
                        );
                        item.target()
                    }
                    None => immutable_target(put.value),
                };
                self.check_stored(now, from, query, target, put.token);
            }
            _ => {
                assert_eq!(reply.token, None);
                assert!(reply.item.value.is_none());
            }
        }
    }

    /// Checks that an acknowledged store used a token issued to this address for this target.
    fn check_stored(&mut self, now: Nanos, from: A, query: &Query<'_>, target: Id, token: &[u8]) {
        let ip = from.ip_address();
        let mut tokens = self.tokens.iter();
        let is_given =
            tokens.any(|(to, of, issued)| (*to, *of, &issued[..]) == (ip, target, token));
        assert!(
            is_given,
            "accepted a token that was never issued to {ip} for {target}"
        );
        self.played.stored += 1;
        self.may_have_stored(now, from, query);
    }

    /// Records a store that was acknowledged, or that may have succeeded with its response rate-limited.
    fn may_have_stored(&mut self, now: Nanos, from: A, query: &Query<'_>) {
        match query.call {
            Call::AnnouncePeer { port, .. } => {
                if let Some(port) = port.resolve(from.into()) {
                    self.announced.insert(from.with_port(port.get()).into());
                }
                self.proven.insert(from, now);
            }
            Call::Put(_) => {
                self.proven.insert(from, now);
            }
            _ => {}
        }
    }

    fn check_event(&mut self, event: Event<A>) {
        match &event {
            Event::Peers { .. } | Event::Item { .. } | Event::Samples { .. } => {
                self.played.reported += 1
            }
            Event::Finished(finished) if !finished.closest.is_empty() => self.played.found += 1,
            Event::Finished(_) | Event::SeenAt(_) => {}
        }
        match event {
            Event::Peers { lookup, peers } => {
                let requested = self.lookups.get_mut(&lookup).expect("it was requested");
                assert!(matches!(
                    requested.request,
                    Request::GetPeers { .. } | Request::Announce { .. }
                ));
                for peer in peers {
                    assert!(peer.port() != 0 && !peer.ip().is_unspecified());
                    assert!(requested.peers.insert(peer), "peer {peer} reported twice");
                }
                assert!(requested.peers.len() <= MAX_PEERS);
            }
            Event::Item {
                lookup,
                value,
                version,
            } => {
                let requested = self.lookups.get_mut(&lookup).expect("it was requested");
                let Request::Get { target, salt, .. } = &requested.request else {
                    panic!("item reported for a lookup that is not a get");
                };
                let raw = Raw::parse(&value).expect("a value is bencode");
                match &version {
                    None => assert_eq!(immutable_target(raw), *target),
                    Some((sequence, signature)) => {
                        // The fuzzer cannot sign with any other key.
                        let item = item_of(*target).expect("it is signed");
                        let (key, _) = item.key.as_ref().expect("it is signed");
                        let item = MutableItem {
                            key,
                            salt,
                            sequence: *sequence,
                            value: raw,
                            signature,
                        };
                        assert_eq!(item.verify(), Ok(()));
                    }
                }
                let sequence = version.map(|(sequence, _)| sequence);
                let is_new = requested
                    .reported
                    .is_none_or(|reported| reported < sequence);
                assert!(is_new, "reported an item version that is not newer");
                requested.reported = Some(sequence);
            }
            Event::Samples { lookup, ids, .. } => {
                let requested = self.lookups.get(&lookup).expect("it was requested");
                assert!(matches!(requested.request, Request::Sample { .. }));
                assert!(ids.len() <= MAX_PEERS);
            }
            Event::Finished(finished) => {
                let requested = self.lookups.remove(&finished.lookup);
                let requested = requested.expect("it was begun and has not ended");
                assert_eq!(requested.request.target(), Ok(finished.target));
                self.check_finished(&requested.request, &finished);
            }
            Event::SeenAt(_) => {}
        }
    }

    fn check_finished(&self, request: &Request, finished: &Finished<A>) {
        let config = self.node.config();
        let steps = &finished.steps;
        assert!(steps.len() <= config.lookup_queries);
        for (index, step) in steps.iter().enumerate() {
            assert!(step.named_by.is_none_or(|by| usize::from(by) < index));
            assert!(
                step.responded_after
                    .is_none_or(|after| after >= step.queried_after)
            );
            assert!(usize::from(step.path) < MAX_PATHS.min(config.paths.max(1)));
            assert!(step.contact.id != OWN && step.contact.address.is_contactable());
        }
        let responded = steps.iter().filter(|step| step.responded_after.is_some());
        let responded: Vec<Contact<A>> = responded.map(|step| step.contact).collect();
        assert!(finished.closest.len() <= config.k);
        let target = finished.target;
        let is_closer =
            |a: &Contact<A>, b: &Contact<A>| target.distance(a.id) <= target.distance(b.id);
        assert!(finished.closest.is_sorted_by(is_closer));
        for (index, contact) in finished.closest.iter().enumerate() {
            assert!(
                responded.contains(contact),
                "{contact:?} is in the result but never responded"
            );
            assert!(
                !finished.closest[..index].contains(contact),
                "duplicate contact in the result"
            );
        }
        assert!(finished.replies as usize <= steps.len());
        assert!(finished.hops as usize <= steps.len());
        assert!(finished.path <= finished.took && finished.found_after <= finished.took);
        let rejected = finished
            .rejections
            .iter()
            .map(|(_, count)| count)
            .sum::<u32>();
        let store_requests = finished.stored + rejected;
        assert!(store_requests as usize <= config.k);
        let stores = matches!(request, Request::Announce { .. } | Request::Put(_));
        assert!(stores || store_requests == 0);
    }

    /// Checks the invariants between steps: all bounds hold, and the routing table contains only verified or adopted
    /// contacts.
    pub fn check(&self) {
        let node = &self.node;
        node.check();
        assert!(node.queries() <= MAX_UNDER_WAY);
        assert!(self.lookups.len() <= node.config().lookups);
        assert!(node.lookups() <= self.lookups.len() + OWN_LOOKUPS);
        assert!(
            node.bytes() <= MAX_BYTES,
            "node uses too much memory: {} bytes",
            node.bytes()
        );
        assert!(node.items().len() <= node.config().items.items);
        assert!(node.peers().torrent_count() <= node.config().peers.torrents);
        for contact in node.table().contacts() {
            let address = contact.address;
            assert!(
                self.proven.contains_key(&address) || self.adopted.contains(&address),
                "{address} is in the routing table but never responded"
            );
        }
    }

    /// Checks that all state has expired long after the other nodes have left.
    pub fn check_forgotten(&self, now: Nanos) {
        assert_eq!(self.node.items().len(), 0, "items did not expire");
        assert_eq!(self.node.peers().torrent_count(), 0, "peers did not expire");
        assert!(self.node.health(now).replacements <= MAX_REPLACEMENTS);
        assert_eq!(
            self.node.health(now).good,
            0,
            "unresponsive contacts are still considered good"
        );
    }
}
