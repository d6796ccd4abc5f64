//! One connection and the things known of its peer.

use crate::{
    Config, Counts, Guid, Keywords, LinkId, MAX_LINKS, Mutant, Nanos, Role, Turn,
    budget::{Bucket, Rate},
    qrp::{Receiver, Width},
    wire::{Deflater, HEADER_BYTES, Header, Reader, kind},
};
use flate2::FlushCompress;
use holdfast_planted::planted;
use std::net::SocketAddrV4;

/// The progress of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The driver is calling.
    Calling,
    /// We have greeted, and wait for the answer.
    Greeted,
    /// The peer has called, and we wait for its greeting.
    Called,
    /// We have answered, and wait for the confirmation.
    Answered,
    Open,
}

/// The things that a peer said of itself in the handshake.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    pub role: Role,
    pub id: Option<Guid>,
    pub agent: Box<str>,
    pub degree: u16,
    pub max_ttl: u8,
    /// The width of the patches that it takes, if it takes tables.
    pub table_width: Option<Width>,
    /// It passes a query on again that comes with a higher TTL.
    pub takes_probes: bool,
    pub takes_vendor_messages: bool,
    /// It has the extensions of Holdfast, and so have we.
    pub is_kin: bool,
}

impl Default for Peer {
    /// A servent from before ultrapeers: it relays, and has few neighbours.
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
            is_kin: false,
        }
    }
}

#[derive(Debug)]
pub(super) struct Link {
    pub id: LinkId,
    pub stage: Stage,
    pub is_incoming: bool,
    /// The far end of the connection.
    pub remote: SocketAddrV4,
    /// The address at which the peer listens.
    pub listen: Option<SocketAddrV4>,
    pub peer: Peer,
    pub since: Nanos,
    pub heard: Nanos,
    /// The round trip of the handshake; before its end, the moment at which that began.
    pub round_trip: Nanos,
    /// The beginning of a part of the handshake.
    pub head: Vec<u8>,
    pub reader: Reader,
    pub deflater: Option<Box<Deflater>>,
    pub table: Receiver,
    /// Our last ping, and the number of pongs that may still answer it.
    pub ping: (Guid, u8),
    /// The moment at which we last pinged it because it was silent.
    pub probed: Nanos,
    pub budgets: Budgets,
    pub received: u64,
    pub sent: u64,
}

#[derive(Debug, Default)]
pub(super) struct Budgets {
    pub input: Bucket,
    pub output: Bucket,
    /// By the classes of [`Config::relayed_queries`]. A leaf uses the first.
    pub queries: [Bucket; 3],
    pub pings: Bucket,
    pub pushes: Bucket,
    /// Messages that a decent peer would not send.
    pub faults: Bucket,
}

impl Link {
    pub fn address(&self) -> SocketAddrV4 {
        self.listen.unwrap_or(self.remote)
    }

    /// Whether the peer's table lets a query pass; `None` without a table.
    #[inline]
    pub fn may_answer(&self, keywords: &Keywords) -> Option<bool> {
        let table = self.table.table()?;
        Some(match self.peer.is_kin {
            true => keywords.are_all_in(|hash| table.has(hash)),
            false => keywords.are_mostly_in(|hash| table.has(hash)),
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
    /// Adds a link that is [`Stage::Calling`] or [`Stage::Called`].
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
        let (id, is_incoming) = (LinkId::new(slot, self.serial), stage == Stage::Called);
        self.slots[slot] = Some(Link {
            id,
            stage,
            is_incoming,
            remote,
            listen: (!is_incoming).then_some(remote),
            peer: Peer::default(),
            since: now,
            heard: now,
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

    /// Brings the tables of these peers into the processor's cache. Most of the time of a query goes into waiting for them.
    pub fn touch_tables(&self, role: Role, keywords: &Keywords) {
        let (hash, tables) = (
            keywords.first_hash(),
            self.of(role).filter_map(|link| link.table.table()),
        );
        std::hint::black_box(tables.fold(0, |all, table| all ^ table.touch(hash)));
    }

    /// Sends a message, unless the link is gone or its budget is used up. Tables, pings and byes have limits of their own.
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
            // A hit has already cost the network its query, so queries give way first.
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
                let is_unflushed = planted!(config.mutant, DeflateUnflushed);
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
