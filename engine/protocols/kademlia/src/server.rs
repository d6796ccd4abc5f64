//! Handling of incoming queries.
//!
//! Every query gets a full response, up to the datagram size limit. Responses to a spoofed address reach its real
//! owner, so an unverified address ([`crate::proven`]) gets at most five per second.

use crate::{
    Id, Node, item,
    krpc::{
        Call, Contact, ContactV4, ContactV6, Contacts, DATAGRAM_LIMIT_BYTES, Endpoint, ErrorCode,
        ErrorReply, ITEM_REPLY_LIMIT_BYTES, Message, Put, Query, REPLY_LIMIT_BYTES, Reply, Scrape,
        TooLong, Want,
    },
    output::Outbox,
    peers::{Announcement, SAMPLE_LIMIT},
    time::Nanos,
};
use holdfast_planted::planted;
use rand::Rng;
use std::net::{SocketAddrV4, SocketAddrV6};

/// The maximum number of peers selected for one response. Those that do not fit are dropped.
const MAX_REPLY_PEERS: usize = 128;

/// The node's instance in the other address family, if it is dual-stack (BEP 32).
#[derive(Clone, Copy, Debug)]
pub enum Sibling<'a> {
    /// The node is single-stack.
    None,
    /// The IPv4 instance.
    V4(&'a Node<SocketAddrV4>),
    /// The IPv6 instance.
    V6(&'a Node<SocketAddrV6>),
}

/// The context of an incoming query.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueryContext<'a, A> {
    pub now: Nanos,
    pub from: A,
    pub transaction: &'a [u8],
}

impl<A: Endpoint> Node<A> {
    /// Returns whether to serve a query from `from`. Returns false if this node is read-only or the sender is over its
    /// rate limit.
    pub(crate) fn admits(&mut self, now: Nanos, from: A) -> bool {
        let config = &self.config;
        let is_proven = self.proven.has(now, from);
        let rates = if is_proven {
            config.rates.for_proven()
        } else {
            config.rates
        };
        let skips_amplification_limit = !is_proven && planted!("amplified");
        !config.read_only
            && (skips_amplification_limit || self.limiter.admit(now, from.ip_address(), &rates))
    }

    /// Sends a response.
    pub(crate) fn send(&mut self, now: Nanos, to: A, message: Message<'_>, out: &mut Outbox<A>) {
        let mut message = message.with_requester(to.into());
        message.version = self.config.version.as_ref().map(|v| &v[..]);
        let has_item = matches!(
            &message.body,
            crate::krpc::Body::Reply(reply) if reply.item.value.is_some()
        );
        let limit = if has_item {
            ITEM_REPLY_LIMIT_BYTES
        } else {
            REPLY_LIMIT_BYTES
        };
        let limit = if planted!("reply-overlong") {
            DATAGRAM_LIMIT_BYTES
        } else {
            limit
        };
        let start = out.bytes.len();
        out.send(to, |bytes| {
            // A response that does not fit is dropped, since responses are best-effort.
            let _ = fit(message, limit, bytes);
        });
        let length = out.bytes.len() - start;
        if !self.limiter.admit_response(now, length, &self.config.rates) {
            out.take_back(start);
        }
    }

    fn send_error(&mut self, context: &QueryContext<'_, A>, code: ErrorCode, out: &mut Outbox<A>) {
        let response = Message::error(context.transaction, ErrorReply::from(code));
        self.send(context.now, context.from, response, out);
    }

    /// Handles a query.
    pub(crate) fn handle_query(
        &mut self,
        context: &QueryContext<'_, A>,
        query: &Query<'_>,
        sibling: Sibling<'_>,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) {
        let now = context.now;
        let from = context.from;
        let ip = context.from.ip_address();
        let mut rng = rng;
        let config = self.config.clone();
        let (target, want) = match query.call {
            Call::FindNode { target, want }
            | Call::Get { target, want, .. }
            | Call::SampleInfohashes { target, want }
            | Call::Unknown { target, want, .. } => (target, want),
            Call::GetPeers {
                info_hash, want, ..
            } => (info_hash, want),
            Call::Ping => {
                let response = Message::reply(context.transaction, Reply::new(self.id));
                return self.send(now, from, response, out);
            }
            Call::AnnouncePeer {
                info_hash,
                port,
                token,
                is_seed,
            } => {
                let announcement = Announcement {
                    info_hash,
                    source: from,
                    port,
                    is_seed,
                };
                let stored = if self.tokens.check(now, ip, info_hash, token) {
                    self.peers
                        .announce(now, self.id, announcement, &mut rng, &config.peers)
                } else {
                    Err(ErrorCode::Protocol)
                };
                return self.stored(context, stored, out);
            }
            Call::Put(put) => {
                let target = target_of(&put);
                let stored = if self.tokens.check(now, ip, target, put.token) {
                    self.items
                        .put(now, self.id, &put, ip, &config.items)
                        .map(|_| ())
                } else {
                    Err(ErrorCode::Protocol)
                };
                return self.stored(context, stored, out);
            }
        };
        let mut contacts = std::mem::take(&mut out.contacts);
        contacts.clear();
        let want = want.unwrap_or(Want::of_source(from.into()));
        let is_v4 = from.into().is_ipv4();
        if (is_v4 && want.ipv4) || (!is_v4 && want.ipv6) {
            self.table.closest(target, config.k, false, &mut contacts);
            contacts.retain(|contact| contact.id != query.id);
        }
        let others = SiblingContacts::of(sibling, want, target);
        let mut reply = Reply::new(self.id);
        if !contacts.is_empty() || want == Want::of_source(from.into()) {
            A::put_contacts(&mut reply, Contacts::from(&contacts[..]));
        }
        others.put(&mut reply);
        let token;
        let mut peers = Vec::new();
        let filters;
        match query.call {
            Call::GetPeers {
                no_seeds, scrape, ..
            } => {
                token = self.tokens.issue(now, ip, target);
                reply.token = Some(&token);
                if scrape {
                    filters = self.peers.scrape(now, target);
                    reply.scrape = filters.as_ref().map(|[seeds, peers]| Scrape {
                        seeds: seeds.as_bytes(),
                        peers: peers.as_bytes(),
                    });
                } else {
                    let limit = MAX_REPLY_PEERS;
                    self.peers
                        .peers(now, target, no_seeds, limit, &mut rng, &mut peers);
                    A::put_peers(&mut reply, &peers);
                }
                self.send_reply(context, reply, out);
            }
            Call::Get { sequence, .. } => {
                token = self.tokens.issue(now, ip, target);
                reply.token = Some(&token);
                // Move the store out of the node while the response borrows from it.
                let items = std::mem::take(&mut self.items);
                reply.item = items.get(now, target, sequence).unwrap_or_default();
                self.send_reply(context, reply, out);
                self.items = items;
            }
            Call::SampleInfohashes { .. } => {
                let mut store = std::mem::take(&mut self.peers);
                let limit = if planted!("reply-overlong") {
                    SAMPLE_LIMIT * 3
                } else {
                    SAMPLE_LIMIT
                };
                reply.samples = Some(store.sample(now, limit, &mut rng, &config.peers));
                self.send_reply(context, reply, out);
                self.peers = store;
            }
            _ => self.send_reply(context, reply, out),
        }
        out.contacts = contacts;
    }

    fn send_reply(&mut self, context: &QueryContext<'_, A>, reply: Reply<'_>, out: &mut Outbox<A>) {
        let response = Message::reply(context.transaction, reply);
        self.send(context.now, context.from, response, out);
    }

    fn stored(
        &mut self,
        context: &QueryContext<'_, A>,
        stored: Result<(), ErrorCode>,
        out: &mut Outbox<A>,
    ) {
        match stored {
            Ok(()) => {
                // A valid token verifies the sender's address.
                self.proven
                    .add(context.now, context.from, self.config.proven);
                self.send_reply(context, Reply::new(self.id), out);
            }
            Err(code) => self.send_error(context, code, out),
        }
    }
}

/// Returns the target of the item in a put.
fn target_of(put: &Put<'_>) -> Id {
    match put.mutable {
        Some(mutable) => item::mutable_target(mutable.key, mutable.salt),
        None => item::immutable_target(put.value),
    }
}

/// Contacts of the other family.
enum SiblingContacts {
    None,
    V4(Vec<ContactV4>),
    V6(Vec<ContactV6>),
}

impl SiblingContacts {
    fn of(sibling: Sibling<'_>, want: Want, target: Id) -> SiblingContacts {
        fn closest<B: Endpoint>(node: &Node<B>, target: Id) -> Vec<Contact<B>> {
            let mut found = Vec::new();
            let config = &node.config;
            node.table.closest(target, config.k, false, &mut found);
            found
        }
        match sibling {
            Sibling::V4(node) if want.ipv4 => SiblingContacts::V4(closest(node, target)),
            Sibling::V6(node) if want.ipv6 => SiblingContacts::V6(closest(node, target)),
            _ => SiblingContacts::None,
        }
    }

    fn put<'a>(&'a self, reply: &mut Reply<'a>) {
        match self {
            SiblingContacts::None => {}
            SiblingContacts::V4(contacts) => reply.nodes = Some(Contacts::from(&contacts[..])),
            SiblingContacts::V6(contacts) => reply.nodes6 = Some(Contacts::from(&contacts[..])),
        }
    }
}

/// Encodes a response in at most `limit` bytes. If it is too long, drops peers first and then the farthest contacts.
fn fit(message: Message<'_>, limit: usize, bytes: &mut Vec<u8>) -> Result<(), TooLong> {
    let Err(too_long) = message.encode_within(limit, bytes) else {
        return Ok(());
    };
    match message.without_contacts(too_long.length - limit) {
        Some(shorter) => shorter.encode_within(limit, bytes),
        None => Err(too_long),
    }
}
