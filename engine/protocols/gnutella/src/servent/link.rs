//! Per-connection state.

use crate::{
    Config, Counts, Guid, Keywords, LinkId, MAX_LINKS, Nanos, Role, Turn,
    budget::{Bucket, Rate},
    qrp::{Receiver, Width},
    wire::{Deflater, HEADER_BYTES, Header, Reader, kind},
};
use flate2::FlushCompress;
use holdfast_planted::planted;
use std::net::SocketAddrV4;

/// The handshake stage of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The driver is connecting.
    Connecting,
    /// We sent the handshake request and are waiting for the response.
    AwaitingResponse,
    /// The peer connected and we are waiting for its handshake request.
    AwaitingRequest,
    /// We sent the response and are waiting for the confirmation.
    AwaitingConfirmation,
    Open,
}

/// The properties that a peer advertised in the handshake.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    pub role: Role,
    pub id: Option<Guid>,
    pub agent: Box<str>,
    pub degree: u16,
    pub max_ttl: u8,
    /// The patch width that the peer accepts, or `None` if it does not accept QRP tables.
    pub table_width: Option<Width>,
    /// Whether the peer forwards a repeated query that has a higher TTL.
    pub takes_probes: bool,
    pub takes_vendor_messages: bool,
    /// Whether both sides support the Holdfast extensions.
    pub has_extensions: bool,
}

impl Default for Peer {
    /// Returns the properties of a legacy servent that predates ultrapeers: it relays and has few neighbours.
    fn default() -> Peer {
        Peer {
            role: Role::Ultrapeer,
            id: None,
            agent: Box::default(),
            degree: 6,
            max_ttl: 4,
            table_width: None,
            takes_probes: false,
            takes_vendor_messages: false,
            has_extensions: false,
        }
    }
}

#[derive(Debug)]
pub(super) struct Link {
    pub id: LinkId,
    pub stage: Stage,
    pub is_incoming: bool,
    /// The remote address of the connection.
    pub remote: SocketAddrV4,
    /// The peer's listen address.
    pub listen: Option<SocketAddrV4>,
    pub peer: Peer,
    pub since: Nanos,
    pub last_received: Nanos,
    /// The handshake's round-trip time. Until the handshake completes, the start time of that round trip.
    pub round_trip: Nanos,
    /// The buffered prefix of an incomplete handshake message.
    pub head: Vec<u8>,
    pub reader: Reader,
    pub deflater: Option<Box<Deflater>>,
    pub table: Receiver,
    /// The id of our last ping, and the number of pongs still accepted for it.
    pub ping: (Guid, u8),
    /// The time of the last keepalive ping.
    pub probed: Nanos,
    pub budgets: Budgets,
    pub received: u64,
    pub sent: u64,
}

#[derive(Debug, Default)]
pub(super) struct Budgets {
    pub input: Bucket,
    pub output: Bucket,
    /// One bucket per class of [`Config::relayed_queries`]. A leaf uses the first.
    pub queries: [Bucket; 3],
    pub pings: Bucket,
    pub pushes: Bucket,
    /// The allowance for messages that a well-behaved peer would not send.
    pub violations: Bucket,
}

impl Link {
    pub fn address(&self) -> SocketAddrV4 {
        self.listen.unwrap_or(self.remote)
    }

    /// Returns whether the peer's QRP table matches a query, or `None` if there is no table.
    #[inline]
    pub fn may_match(&self, keywords: &Keywords) -> Option<bool> {
        let table = self.table.table()?;
        Some(if self.peer.has_extensions {
            keywords.are_all_in(|hash| table.has(hash))
        } else {
            keywords.are_mostly_in(|hash| table.has(hash))
        })
    }
}

/// All links of a servent.
#[derive(Debug, Default)]
pub(super) struct Links {
    slots: Vec<Option<Link>>,
    serial: u32,
    /// The open links to ultrapeers, oldest first.
    pub ultrapeers: Vec<LinkId>,
    /// The open links to leaves, oldest first.
    pub leaves: Vec<LinkId>,
    pub counts: Counts,
}

impl Links {
    /// Adds a link in stage [`Stage::Connecting`] or [`Stage::AwaitingRequest`].
    pub fn add(&mut self, now: Nanos, remote: SocketAddrV4, stage: Stage) -> Option<LinkId> {
        let slot = self
            .slots
            .iter()
            .position(Option::is_none)
            .unwrap_or(self.slots.len());
        if slot == MAX_LINKS {
            return None;
        }
        if slot == self.slots.len() {
            self.slots.push(None);
        }
        self.serial = self.serial.wrapping_add(1);
        let id = LinkId::new(slot, self.serial);
        let is_incoming = stage == Stage::AwaitingRequest;
        self.slots[slot] = Some(Link {
            id,
            stage,
            is_incoming,
            remote,
            listen: (!is_incoming).then_some(remote),
            peer: Peer::default(),
            since: now,
            last_received: now,
            round_trip: now,
            head: Vec::new(),
            reader: Reader::default(),
            deflater: None,
            table: Receiver::default(),
            ping: (Guid::default(), 0),
            probed: 0,
            budgets: Budgets::default(),
            received: 0,
            sent: 0,
        });
        Some(id)
    }

    pub fn remove(&mut self, id: LinkId) -> Option<Link> {
        let link = self
            .slots
            .get_mut(id.slot())?
            .take_if(|link| link.id == id)?;
        self.ultrapeers.retain(|other| *other != id);
        self.leaves.retain(|other| *other != id);
        Some(link)
    }

    #[inline]
    pub fn get(&self, id: LinkId) -> Option<&Link> {
        self.slots
            .get(id.slot())?
            .as_ref()
            .filter(|link| link.id == id)
    }

    #[inline]
    pub fn get_mut(&mut self, id: LinkId) -> Option<&mut Link> {
        self.slots
            .get_mut(id.slot())?
            .as_mut()
            .filter(|link| link.id == id)
    }

    pub fn all(&self) -> impl Iterator<Item = &Link> {
        self.slots.iter().flatten()
    }

    /// Returns the open links to peers of one role.
    pub fn of(&self, role: Role) -> impl Iterator<Item = &Link> {
        let ids = match role {
            Role::Leaf => &self.leaves,
            Role::Ultrapeer => &self.ultrapeers,
        };
        ids.iter().filter_map(|id| self.get(*id))
    }

    /// Prefetches these peers' QRP tables into the CPU cache. Cache misses on them dominate the cost of a query.
    pub fn touch_tables(&self, role: Role, keywords: &Keywords) {
        let hash = keywords.first_hash();
        let tables = self.of(role).filter_map(|link| link.table.table());
        std::hint::black_box(tables.fold(0, |all, table| all ^ table.touch(hash)));
    }

    /// Sends a message, unless the link is closed or over its rate limit. QRP, Ping and Bye messages are limited
    /// separately.
    #[inline]
    pub fn send(
        &mut self,
        turn: &mut Turn<'_>,
        config: &Config,
        to: LinkId,
        header: Header,
        payload: &[u8],
    ) -> bool {
        let Some(link) = self.get_mut(to) else {
            return false;
        };
        let rate = match header.kind {
            kind::TABLE | kind::PING | kind::BYE => None,
            // The network has already paid for the query behind a hit, so queries are dropped first.
            kind::QUERY => Some(Rate {
                burst: config.output.burst / 2,
                ..config.output
            }),
            _ => Some(config.output),
        };
        let length = (HEADER_BYTES + payload.len()) as u64;
        if rate.is_some_and(|rate| !link.budgets.output.take(turn.now, rate, length)) {
            self.counts.throttled += 1;
            return false;
        }
        let head = header.to_bytes(payload.len());
        link.sent += turn.out.send(to, |bytes| match &mut link.deflater {
            None => {
                bytes.extend_from_slice(&head);
                bytes.extend_from_slice(payload);
            }
            Some(deflater) => {
                let is_unflushed = planted!("deflate-unflushed");
                let flush = if is_unflushed {
                    FlushCompress::None
                } else {
                    FlushCompress::Sync
                };
                deflater.write(&[&head, payload].concat(), flush, bytes);
            }
        }) as u64;
        self.counts.sent += 1;
        true
    }
}
