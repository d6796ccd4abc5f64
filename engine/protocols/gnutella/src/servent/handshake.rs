//! The handshake: peer admission and capability negotiation.

use super::{
    CloseReason, Servent,
    link::{Peer, Stage},
};
use crate::{
    Config, Event, Guid, LinkId, Rate, Role, SECOND, Turn,
    handshake::Head,
    hosts::Scope,
    may_call,
    qrp::Width,
    wire::{Deflater, Reader, printable},
};
use flate2::Compression;
use rand::{RngExt, seq::IteratorRandom};
use std::{fmt::Write, net::SocketAddrV4};

const CONNECT: &str = "GNUTELLA CONNECT/";
const OK: &str = "GNUTELLA/0.6 200 OK\r\n";
/// The maximum number of incoming handshakes in progress.
const MAX_INCOMING_HANDSHAKES: usize = 128;
/// The maximum number of links per public IP address.
const MAX_LINKS_OF_ADDRESS: usize = 8;
/// The maximum number of hosts advertised in a handshake, and accepted from one.
const NAMED_HOSTS: usize = 10;
const TAKEN_HOSTS: usize = 20;
/// The rate at which a full ultrapeer may evict neighbours to admit new peers.
const EVICTIONS: Rate = Rate {
    every: 15 * SECOND,
    burst: 4,
};

/// Parses a peer's capabilities from its handshake headers.
fn peer_of(head: &Head, config: &Config) -> Peer {
    let number = |name| head.get(name)?.parse::<u16>().ok();
    let usual = Peer::default();
    let role = if head.lists("X-Ultrapeer", "false") {
        Role::Leaf
    } else {
        Role::Ultrapeer
    };
    let takes_tables = match config.role {
        Role::Leaf => head.get("X-Query-Routing").is_some(),
        Role::Ultrapeer => {
            role == Role::Ultrapeer && head.get("X-Ultrapeer-Query-Routing").is_some()
        }
    };
    let offers = |feature| config.has_extensions && head.lists("X-Features", feature);
    Peer {
        role,
        id: head.get("GUID").and_then(Guid::from_hex),
        agent: printable(head.get("User-Agent").unwrap_or("")).into(),
        degree: number("X-Degree").map_or(usual.degree, |degree| degree.clamp(2, 200)),
        max_ttl: number("X-Max-TTL").map_or(usual.max_ttl, |ttl| ttl.clamp(1, 7) as u8),
        table_width: takes_tables.then(|| {
            if offers("QRP1") {
                Width::Flips
            } else {
                Width::Nibbles
            }
        }),
        takes_probes: head.get("X-Ext-Probes").is_some(),
        takes_vendor_messages: head.get("Vendor-Message").is_some(),
        has_extensions: offers("HOLD"),
    }
}

/// Returns the listen address of an incoming peer. Only the advertised port is trusted, unless the peer is on loopback.
fn listen_address(head: &Head, remote: SocketAddrV4) -> Option<SocketAddrV4> {
    let advertised = ["Listen-IP", "Node", "X-My-Address"]
        .iter()
        .find_map(|name| head.addresses(name).next())?;
    let is_local = remote.ip().is_loopback() && advertised.ip().is_loopback();
    Some(if is_local {
        advertised
    } else {
        SocketAddrV4::new(*remote.ip(), advertised.port())
    })
}

impl Servent {
    /// Accepts a connection from `remote`. If this returns `None`, the driver closes the connection.
    pub fn accepted(&mut self, turn: &mut Turn<'_>, remote: SocketAddrV4) -> Option<LinkId> {
        let callers = self
            .links
            .all()
            .filter(|link| link.is_incoming && link.stage != Stage::Open)
            .count();
        let of_address = self
            .links
            .all()
            .filter(|link| link.remote.ip() == remote.ip())
            .count();
        let is_crowd =
            of_address >= MAX_LINKS_OF_ADDRESS && Scope::of(*remote.ip()) == Some(Scope::World);
        if callers >= MAX_INCOMING_HANDSHAKES || is_crowd || self.is_banned(turn.now, *remote.ip())
        {
            return None;
        }
        self.timers
            .maintain_by(turn.now + super::maintenance::HANDSHAKE_TIMEOUT);
        self.links.add(turn.now, remote, Stage::AwaitingRequest)
    }

    /// Notifies the servent that an outgoing connection was established.
    pub fn connected(&mut self, turn: &mut Turn<'_>, id: LinkId) {
        let Some(link) = self
            .links
            .get_mut(id)
            .filter(|link| link.stage == Stage::Connecting)
        else {
            return;
        };
        link.stage = Stage::AwaitingResponse;
        link.round_trip = turn.now;
        let greeting = format!("{CONNECT}0.6\r\n{}\r\n", self.headers(turn, id));
        self.send_handshake(turn, id, &greeting);
    }

    pub(super) fn read_handshake(&mut self, turn: &mut Turn<'_>, id: LinkId, bytes: &[u8]) {
        let Some(link) = self.links.get_mut(id) else {
            return;
        };
        let mut pending = std::mem::take(&mut link.head);
        pending.extend_from_slice(bytes);
        let mut rest = &pending[..];
        while let Some(link) = self.links.get_mut(id) {
            let expected = match link.stage {
                Stage::Open => return self.read_messages(turn, id, rest),
                Stage::AwaitingRequest => CONNECT,
                _ => "GNUTELLA/",
            };
            if rest
                .iter()
                .zip(expected.as_bytes())
                .any(|(byte, expected)| byte != expected)
            {
                return self.reject_handshake(
                    turn,
                    id,
                    CloseReason(400, "not a Gnutella handshake".to_owned()),
                );
            }
            let (head, length) = match Head::parse(rest) {
                Ok(Some(parsed)) => parsed,
                Ok(None) => return link.head = rest.to_vec(),
                Err(error) => {
                    return self.reject_handshake(turn, id, CloseReason(400, error.to_string()));
                }
            };
            rest = &rest[length..];
            if let Err(reason) = self.on_head(turn, id, &head) {
                self.reject_handshake(turn, id, reason);
            }
        }
    }

    fn on_head(&mut self, turn: &mut Turn<'_>, id: LinkId, head: &Head) -> Result<(), CloseReason> {
        let Some((stage, remote)) = self.links.get(id).map(|link| (link.stage, link.remote)) else {
            return Ok(());
        };
        let named = head
            .addresses("X-Try-Ultrapeers")
            .chain(head.addresses("X-Try"));
        for host in named
            .filter(|host| may_call(*remote.ip(), *host))
            .take(TAKEN_HOSTS)
        {
            self.add_host(turn, host);
        }
        if stage == Stage::AwaitingRequest {
            return self.on_greeting(turn, id, head);
        }
        if head.status() != Some(200) {
            let status = head.line.split_once(' ').map_or("", |(_, status)| status);
            self.close(
                turn,
                id,
                &format!("the peer rejected the handshake: {}", printable(status)),
            );
            return Ok(());
        }
        let reader = match head.get("Content-Encoding") {
            None => Reader::default(),
            Some(_) if self.config.compresses && head.lists("Content-Encoding", "deflate") => {
                Reader::inflating()
            }
            Some(_) => {
                return Err(CloseReason(
                    406,
                    "an encoding that was not offered".to_owned(),
                ));
            }
        };
        if stage == Stage::AwaitingResponse {
            self.admit_peer(turn, id, head)?;
            let confirmation = format!("{OK}{}\r\n", self.agree_on_compression(id, head));
            self.send_handshake(turn, id, &confirmation);
        }
        self.open(turn, id, reader, head);
        Ok(())
    }

    fn on_greeting(
        &mut self,
        turn: &mut Turn<'_>,
        id: LinkId,
        head: &Head,
    ) -> Result<(), CloseReason> {
        let version = head.line[CONNECT.len()..].trim().split_once('.');
        let version = version.and_then(|(major, minor)| {
            Some((major.parse::<u8>().ok()?, minor.parse::<u8>().ok()?))
        });
        if version.is_none_or(|version| version < (0, 6)) {
            return Err(CloseReason(505, "version 0.6 is needed".to_owned()));
        }
        if self.config.role == Role::Leaf {
            return Err(CloseReason(
                503,
                "this node is a leaf, and takes no calls".to_owned(),
            ));
        }
        self.admit_peer(turn, id, head)?;
        let response = format!(
            "{OK}{}{}\r\n",
            self.headers(turn, id),
            self.agree_on_compression(id, head)
        );
        self.send_handshake(turn, id, &response);
        if let Some(link) = self.links.get_mut(id) {
            link.stage = Stage::AwaitingConfirmation;
            link.round_trip = turn.now;
        }
        Ok(())
    }

    /// Records the peer's identity and decides whether to admit it.
    fn admit_peer(&mut self, turn: &Turn<'_>, id: LinkId, head: &Head) -> Result<(), CloseReason> {
        let peer = peer_of(head, &self.config);
        let Some(link) = self.links.get_mut(id) else {
            return Ok(());
        };
        link.listen = link.listen.or_else(|| listen_address(head, link.remote));
        let role = peer.role;
        let peer_id = peer.id;
        let listen = link.listen;
        let ip = *link.remote.ip();
        link.peer = peer;
        let rejection = |text: &str| Err(CloseReason(503, text.to_owned()));
        if peer_id == Some(self.id) {
            return rejection("this node has called itself");
        }
        // If two servents connect to each other simultaneously, the connection from the lower id wins.
        let yields = peer_id.is_some_and(|peer| peer < self.id);
        let is_duplicate = |other: &super::link::Link| match other.stage {
            Stage::Open | Stage::AwaitingConfirmation if peer_id.is_some() => {
                other.peer.id == peer_id && *other.remote.ip() == ip
            }
            _ => listen.is_some() && other.listen == listen && !yields,
        };
        if self
            .links
            .all()
            .any(|other| other.id != id && is_duplicate(other))
        {
            return rejection("the two nodes are connected already");
        }
        let holds_slot = |other: &&super::link::Link| {
            other.peer.role == role
                && matches!(other.stage, Stage::Open | Stage::AwaitingConfirmation)
        };
        let occupied = self.links.all().filter(holds_slot).count();
        match (self.config.role, role) {
            (Role::Leaf, Role::Leaf) => rejection("both nodes are leaves"),
            (Role::Leaf, Role::Ultrapeer) if occupied >= self.config.uplinks => {
                rejection("this leaf has enough ultrapeers")
            }
            (Role::Ultrapeer, Role::Leaf) if occupied >= self.config.leaves => {
                rejection("no room for another leaf")
            }
            (Role::Ultrapeer, Role::Ultrapeer) if occupied >= self.config.ultrapeers => {
                let may_evict =
                    !self.evictable(id).is_empty() && self.evictions.take(turn.now, EVICTIONS, 1);
                if may_evict {
                    Ok(())
                } else {
                    rejection("no room for another ultrapeer")
                }
            }
            _ => Ok(()),
        }
    }

    /// Returns the neighbours that may be evicted in favour of `new_link`. Without eviction, a growing network would
    /// become a chain of full clusters. The older half is protected, so that untrusted peers cannot take every slot.
    fn evictable(&self, new_link: LinkId) -> Vec<LinkId> {
        let younger = self
            .links
            .of(Role::Ultrapeer)
            .skip(self.config.ultrapeers / 2);
        let learned =
            younger.filter(|link| link.id != new_link && !self.hosts.is_peer(link.address()));
        learned.map(|link| link.id).collect()
    }

    /// Enables compression if the peer accepts it, and returns the header that announces it.
    fn agree_on_compression(&mut self, id: LinkId, head: &Head) -> &'static str {
        let is_agreed = self.config.compresses && head.lists("Accept-Encoding", "deflate");
        match self.links.get_mut(id).filter(|_| is_agreed) {
            Some(link) => link.deflater = Some(Box::new(Deflater::new(Compression::default()))),
            None => return "",
        }
        "Content-Encoding: deflate\r\n"
    }

    fn open(&mut self, turn: &mut Turn<'_>, id: LinkId, reader: Reader, last: &Head) {
        let Some(link) = self.links.get_mut(id) else {
            return;
        };
        // The initiator may switch to the leaf role after reading our response.
        if link.stage == Stage::AwaitingConfirmation
            && link.peer.role == Role::Ultrapeer
            && last.lists("X-Ultrapeer", "false")
        {
            link.peer.role = Role::Leaf;
            link.peer.table_width = None;
        }
        link.stage = Stage::Open;
        link.reader = reader;
        link.last_received = turn.now;
        link.round_trip = turn.now - link.round_trip;
        let address = link.address();
        let role = link.peer.role;
        let listen = link.listen;
        turn.out.events.push(Event::Opened {
            link: id,
            address,
            role,
        });
        match role {
            Role::Leaf => self.links.leaves.push(id),
            Role::Ultrapeer => self.links.ultrapeers.push(id),
        }
        if let (Role::Ultrapeer, Some(listen)) = (role, listen) {
            self.add_host(turn, listen);
        }
        if [self.config.role, role] == [Role::Ultrapeer; 2] {
            self.on_neighbour_changed(turn, id);
        }
        self.send_table(turn, id);
        self.list_vendor_messages(turn, id);
        let may_call_on = role == Role::Ultrapeer && self.needs_ultrapeers();
        self.timers.maintain_by(
            turn.now
                + if may_call_on {
                    0
                } else {
                    self.config.keepalive
                },
        );
        let surplus = match (self.config.role, role) {
            (Role::Ultrapeer, Role::Ultrapeer)
                if self.links.ultrapeers.len() > self.config.ultrapeers =>
            {
                self.evictable(id)
            }
            (Role::Ultrapeer, Role::Leaf) if self.links.leaves.len() > self.config.leaves => {
                Vec::new()
            }
            _ => return,
        };
        let dropped = surplus
            .get(turn.rng.random_range(0..surplus.len().max(1)))
            .copied();
        self.dismiss(
            turn,
            dropped.unwrap_or(id),
            CloseReason(201, "another node needs the place".to_owned()),
        );
    }

    /// Returns the headers for a handshake request or response.
    fn headers(&self, turn: &mut Turn<'_>, id: LinkId) -> String {
        let config = &self.config;
        let mut text = format!(
            "User-Agent: Holdfast/{}\r\nX-Ultrapeer: {}\r\nX-Query-Routing: 0.2\r\nX-Ultrapeer-Query-Routing: 0.1\r\n\
             X-Dynamic-Querying: 0.1\r\nX-Max-TTL: {}\r\nX-Degree: {}\r\nX-Ext-Probes: 0.1\r\nX-Requeries: False\r\n\
             Pong-Caching: 0.1\r\nBye-Packet: 0.1\r\nGGEP: 0.5\r\nVendor-Message: 0.2\r\nGUID: {}\r\n",
            env!("CARGO_PKG_VERSION"),
            if config.role == Role::Leaf {
                "False"
            } else {
                "True"
            },
            config.max_ttl,
            config.ultrapeers,
            self.id,
        );
        if !config.is_firewalled {
            let _ = write!(text, "Listen-IP: {}\r\n", self.address);
        }
        if let Some(link) = self.links.get(id) {
            let _ = write!(text, "Remote-IP: {}\r\n", link.remote.ip());
        }
        text.extend(
            config
                .has_extensions
                .then_some("X-Features: QRP1/0.1, HOLD/0.1\r\n"),
        );
        text.extend(config.compresses.then_some("Accept-Encoding: deflate\r\n"));
        text + &self.hosts_to_try(turn, id)
    }

    /// Returns the header that lists some of our ultrapeers, omitting those that the peer could not reach.
    fn hosts_to_try(&self, turn: &mut Turn<'_>, id: LinkId) -> String {
        let Some(requester) = self.links.get(id) else {
            return String::new();
        };
        let hosts = self
            .links
            .of(Role::Ultrapeer)
            .filter_map(|link| link.listen);
        let hosts = hosts
            .filter(|host| may_call(*requester.remote.ip(), *host))
            .sample(turn.rng, NAMED_HOSTS);
        let hosts: Vec<String> = hosts.iter().map(SocketAddrV4::to_string).collect();
        if hosts.is_empty() {
            String::new()
        } else {
            format!("X-Try-Ultrapeers: {}\r\n", hosts.join(","))
        }
    }

    /// Aborts a handshake, and sends the reason if the peer is waiting for our response.
    fn reject_handshake(
        &mut self,
        turn: &mut Turn<'_>,
        id: LinkId,
        CloseReason(code, text): CloseReason,
    ) {
        if self.links.get(id).is_some_and(|link| {
            matches!(link.stage, Stage::AwaitingRequest | Stage::AwaitingResponse)
        }) {
            // Only a 503 lists other hosts; an invalid request gets a short response.
            let hosts = if code == 503 {
                self.hosts_to_try(turn, id)
            } else {
                String::new()
            };
            self.send_handshake(
                turn,
                id,
                &format!("GNUTELLA/0.6 {code} {text}\r\n{hosts}\r\n"),
            );
        }
        self.close(turn, id, &text);
    }

    fn send_handshake(&mut self, turn: &mut Turn<'_>, id: LinkId, text: &str) {
        if let Some(link) = self.links.get_mut(id) {
            link.sent += turn
                .out
                .send(id, |bytes| bytes.extend_from_slice(text.as_bytes()))
                as u64;
        }
    }
}
