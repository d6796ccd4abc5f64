//! The servent's state and the methods that its driver calls.

mod dynamic;
mod handshake;
mod hits;
mod horizon;
mod link;
mod maintenance;
mod pings;
mod queries;
mod result_counter;
mod search;
mod tables;
mod vendor;

pub use search::{MAX_SEARCHES, MAX_TEXT_BYTES, SearchCriteria, SearchError, USUAL_RESULTS};

use crate::{
    Action, Config, Counts, Event, Guid, Library, LinkId, Nanos, PeerInfo, Rate, Role, SECOND,
    Turn,
    budget::Bucket,
    hosts::{Hosts, Scope},
    routes::Routes,
    wire::{self, Bye, HEADER_BYTES, Header, WireError, kind},
};
use holdfast_planted::planted;
use link::{Links, Stage};
use std::{
    collections::VecDeque,
    net::{Ipv4Addr, SocketAddrV4},
    ops::ControlFlow,
    sync::Arc,
};

/// The minimum retention time of a query route and of a push route.
const QUERY_ROUTE_TIME: Nanos = 150 * SECOND;
const PUSH_ROUTE_TIME: Nanos = 600 * SECOND;
/// The rate of dropped messages attributable to a peer above which its link is closed.
const VIOLATIONS: Rate = Rate {
    every: SECOND,
    burst: 200,
};
/// The ban duration for a flooding peer, and the maximum number of bans.
const BAN_TIME: Nanos = 600 * SECOND;
const MAX_BANS: usize = 256;

/// The reason for closing a link: the code and text of the Bye message.
struct CloseReason(u16, String);

impl CloseReason {
    const FLOODING: u16 = 429;
}

impl From<WireError> for CloseReason {
    fn from(error: WireError) -> CloseReason {
        CloseReason(400, error.to_string())
    }
}

/// One node of a Gnutella network.
///
/// Every method that advances the state takes a [`Turn`]. Afterwards, the driver executes the actions and checks
/// [`wake_at`](Servent::wake_at) again.
#[derive(Debug)]
pub struct Servent {
    config: Arc<Config>,
    id: Guid,
    address: SocketAddrV4,
    library: Arc<Library>,
    links: Links,
    hosts: Hosts,
    bans: VecDeque<(Ipv4Addr, Nanos)>,
    routes: Routes<queries::Route>,
    push_routes: Routes<LinkId>,
    pongs: pings::PongCache,
    tables: tables::Tables,
    horizon: horizon::Horizon,
    /// The dynamic queries of an ultrapeer, for itself and for its leaves.
    dynamic: Vec<dynamic::Dynamic>,
    searches: search::Searches,
    timers: maintenance::Timers,
    /// The rate limiters for connections triggered by pushes and for neighbour evictions.
    call_backs: Bucket,
    evictions: Bucket,
}

impl Servent {
    /// Creates a servent with no files or links that advertises `address`.
    pub fn new(config: Arc<Config>, address: SocketAddrV4, turn: &mut Turn<'_>) -> Servent {
        let secret = [turn.rng.next_u64(), turn.rng.next_u64()];
        let route_time = if planted!("routes-forgotten-early") {
            SECOND / 10
        } else {
            QUERY_ROUTE_TIME
        };
        let host_capacity = match config.role {
            Role::Leaf => 32,
            Role::Ultrapeer => 256,
        };
        Servent {
            id: Guid::random(turn.rng),
            address,
            library: Arc::default(),
            links: Links::default(),
            hosts: Hosts::new(host_capacity),
            bans: VecDeque::new(),
            routes: Routes::new(secret, route_time),
            push_routes: Routes::new(secret, PUSH_ROUTE_TIME),
            pongs: pings::PongCache::default(),
            tables: tables::Tables::new(&config),
            horizon: horizon::Horizon::default(),
            dynamic: Vec::new(),
            searches: search::Searches::default(),
            timers: maintenance::Timers::new(&config, turn),
            call_backs: Bucket::default(),
            evictions: Bucket::default(),
            config,
        }
    }

    /// Returns the servent id, which appears in hits and addresses pushes.
    pub fn id(&self) -> Guid {
        self.id
    }

    /// Returns the configuration.
    pub fn config(&self) -> &Arc<Config> {
        &self.config
    }

    /// Changes the query propagation strategy, so that strategies can be compared on the same network.
    pub fn set_strategy(&mut self, strategy: crate::Strategy) {
        Arc::make_mut(&mut self.config).strategy = strategy;
    }

    /// Returns the advertised address.
    pub fn address(&self) -> SocketAddrV4 {
        self.address
    }

    /// Sets the address advertised in handshakes, pongs, hits and pushes.
    pub fn set_address(&mut self, address: SocketAddrV4) {
        self.address = address;
    }

    /// Returns the shared files.
    pub fn library(&self) -> &Arc<Library> {
        &self.library
    }

    /// Replaces the shared files.
    pub fn set_library(&mut self, turn: &mut Turn<'_>, library: impl Into<Arc<Library>>) {
        self.library = library.into();
        self.on_new_library(turn);
    }

    /// Adds a configured peer. It is dialed before other hosts and retried indefinitely.
    pub fn add_peer(&mut self, turn: &mut Turn<'_>, address: SocketAddrV4) {
        self.hosts.add_peer(address);
        self.timers.maintain_by(turn.now);
    }

    /// Stops dialing an address. An existing link stays open.
    pub fn remove_peer(&mut self, address: SocketAddrV4) {
        self.hosts.remove(address);
    }

    /// Closes the links to an address.
    pub fn disconnect(&mut self, turn: &mut Turn<'_>, address: SocketAddrV4) {
        let links: Vec<LinkId> = self
            .links
            .all()
            .filter(|link| link.address() == address)
            .map(|link| link.id)
            .collect();
        for id in links {
            self.dismiss(
                turn,
                id,
                CloseReason(200, "the operator has removed this peer".to_owned()),
            );
        }
    }

    /// Adds an ultrapeer to the host cache, as if a peer had advertised it.
    pub fn add_host(&mut self, turn: &mut Turn<'_>, address: SocketAddrV4) {
        let is_new =
            self.config.discovers && address != self.address && self.hosts.add(address, turn.rng);
        if is_new && self.needs_ultrapeers() {
            self.timers.maintain_by(turn.now);
        }
    }

    /// Returns the cached hosts, best first, so that the driver can persist them across restarts.
    pub fn known_hosts(&self) -> Vec<SocketAddrV4> {
        self.hosts.addresses()
    }

    /// Returns the open links.
    pub fn peers(&self) -> Vec<PeerInfo> {
        let open = self
            .links
            .of(Role::Ultrapeer)
            .chain(self.links.of(Role::Leaf));
        let info = |link: &link::Link| PeerInfo {
            link: link.id,
            address: link.address(),
            role: link.peer.role,
            agent: link.peer.agent.to_string(),
            is_incoming: link.is_incoming,
            is_compressed: link.deflater.is_some(),
            has_table: link.table.table().is_some(),
            since: link.since,
            last_received: link.last_received,
            received: link.received,
            sent: link.sent,
        };
        open.map(info).collect()
    }

    /// Returns the counters.
    pub fn counts(&self) -> Counts {
        self.links.counts
    }

    /// Processes bytes received on a link.
    pub fn received(&mut self, turn: &mut Turn<'_>, id: LinkId, bytes: &[u8]) {
        let Some(link) = self.links.get_mut(id) else {
            return;
        };
        link.received += bytes.len() as u64;
        match link.stage {
            Stage::Open => self.read_messages(turn, id, bytes),
            _ => self.read_handshake(turn, id, bytes),
        }
    }

    /// Notifies the servent that a link or a connection attempt failed. The driver has already closed it and receives
    /// no [`Action::Close`].
    pub fn closed(&mut self, turn: &mut Turn<'_>, id: LinkId, reason: &str) {
        let Some(link) = self.links.remove(id) else {
            return;
        };
        let was_open = link.stage == Stage::Open;
        let reason = reason.to_owned();
        turn.out.events.push(Event::Closed {
            link: id,
            address: link.address(),
            was_open,
            reason,
        });
        self.after_link(turn, &link);
        if was_open && link.peer.role == Role::Leaf {
            self.on_leaf_closed(turn);
            self.dynamic.retain(|query| query.requester != Some(id));
        }
        if was_open && [self.config.role, link.peer.role] == [Role::Ultrapeer; 2] {
            self.on_neighbour_changed(turn, id);
        }
        self.on_uplink_closed(turn, id);
    }

    /// Sends Bye on all links and closes them. The servent makes no further outgoing connections.
    pub fn leave(&mut self, turn: &mut Turn<'_>) {
        self.hosts = Hosts::new(0);
        let config = Arc::make_mut(&mut self.config);
        config.discovers = false;
        self.searches = search::Searches::default();
        for id in self.links.all().map(|link| link.id).collect::<Vec<_>>() {
            self.dismiss(turn, id, CloseReason(200, "shutting down".to_owned()));
        }
    }

    /// Returns the time at which the driver must next call `wake`.
    #[inline]
    pub fn wake_at(&self) -> Nanos {
        self.timers.maintenance.min(self.timers.searches)
    }

    /// Runs the timers that are due.
    pub fn wake(&mut self, turn: &mut Turn<'_>) {
        if self.timers.searches <= turn.now {
            self.timers.searches = Nanos::MAX;
            self.advance_dynamic(turn);
            self.advance_searches(turn);
        }
        if self.timers.maintenance <= turn.now {
            self.run_maintenance(turn);
        }
    }

    fn read_messages(&mut self, turn: &mut Turn<'_>, id: LinkId, bytes: &[u8]) {
        let Some(link) = self.links.get_mut(id) else {
            return;
        };
        let mut reader = std::mem::take(&mut link.reader);
        let mut reason = None;
        let read = reader.read(bytes, |header, payload| {
            reason = self.on_message(turn, id, header, payload).err();
            if reason.is_none() && self.links.get(id).is_some() {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });
        match (
            reason.or(read.err().map(CloseReason::from)),
            self.links.get_mut(id),
        ) {
            (Some(reason), _) => self.dismiss(turn, id, reason),
            (None, Some(link)) => link.reader = reader,
            (None, None) => {}
        }
    }

    #[inline]
    fn on_message(
        &mut self,
        turn: &mut Turn<'_>,
        from: LinkId,
        header: Header,
        payload: &[u8],
    ) -> Result<(), CloseReason> {
        self.links.counts.received += 1;
        self.charge(turn, from, HEADER_BYTES + payload.len())?;
        let handled = match header.kind {
            kind::QUERY => self.on_query(turn, from, header, payload),
            kind::HIT => self.on_hit(turn, from, header, payload),
            kind::PING => self.on_ping(turn, from, header),
            kind::PONG => self.on_pong(turn, from, header, payload),
            kind::PUSH => self.on_push(turn, from, header, payload),
            kind::TABLE => return self.on_table(turn, from, payload),
            kind::VENDOR | kind::STANDARD_VENDOR => self.on_vendor(turn, from, header, payload),
            kind::BYE => {
                let bye = Bye::read(payload)?;
                let text = wire::printable(&wire::text(bye.text));
                self.close(
                    turn,
                    from,
                    &format!("the peer sent bye: {} {text}", bye.code),
                );
                Ok(())
            }
            _ => Err(Dropped::Rejected),
        };
        match handled {
            Ok(()) => return Ok(()),
            Err(Dropped::Malformed(error)) if header.hops == 0 => return Err(error.into()),
            Err(Dropped::Malformed(_) | Dropped::Rejected) => self.links.counts.rejected += 1,
            Err(Dropped::Throttled) => self.links.counts.throttled += 1,
            Err(Dropped::Unroutable) => {
                self.links.counts.unroutable += 1;
                return Ok(());
            }
        }
        // An ultrapeer is not penalized for messages that it only relays.
        match self.links.get_mut(from) {
            Some(link) if header.hops == 0 || link.peer.role == Role::Leaf => {
                let is_tolerated = link.budgets.violations.take(turn.now, VIOLATIONS, 1);
                let reason = || {
                    CloseReason(
                        CloseReason::FLOODING,
                        "too many messages that had to be dropped".to_owned(),
                    )
                };
                is_tolerated.then_some(()).ok_or_else(reason)
            }
            _ => Ok(()),
        }
    }

    /// Charges bytes to a link's input rate limit. Only complete messages reset the idle timer.
    #[inline]
    fn charge(&mut self, turn: &Turn<'_>, from: LinkId, bytes: usize) -> Result<(), CloseReason> {
        let Some(link) = self.links.get_mut(from) else {
            return Ok(());
        };
        link.last_received = turn.now;
        if link
            .budgets
            .input
            .take(turn.now, self.config.input, bytes as u64)
        {
            Ok(())
        } else {
            Err(CloseReason(
                CloseReason::FLOODING,
                "too much traffic".to_owned(),
            ))
        }
    }

    #[inline]
    fn send(&mut self, turn: &mut Turn<'_>, to: LinkId, header: Header, payload: &[u8]) -> bool {
        self.links.send(turn, &self.config, to, header, payload)
    }

    /// Closes a link, sending Bye first if the handshake has completed.
    fn dismiss(&mut self, turn: &mut Turn<'_>, id: LinkId, CloseReason(code, text): CloseReason) {
        let Some(link) = self.links.get(id) else {
            return;
        };
        let ip = *link.remote.ip();
        if link.stage == Stage::Open {
            let header = Header::direct(Guid::random(turn.rng), kind::BYE);
            self.send(
                turn,
                id,
                header,
                &Bye {
                    code,
                    text: text.as_bytes(),
                }
                .to_bytes(),
            );
        }
        // Loopback is never banned, because all local servents share the address.
        if code == CloseReason::FLOODING && Scope::of(ip) != Some(Scope::Machine) {
            self.bans.truncate(MAX_BANS - 1);
            self.bans.push_front((ip, turn.now + BAN_TIME));
        }
        self.close(turn, id, &text);
    }

    fn close(&mut self, turn: &mut Turn<'_>, link: LinkId, reason: &str) {
        turn.out.actions.push(Action::Close { link });
        self.closed(turn, link, reason);
    }

    fn is_banned(&self, now: Nanos, ip: Ipv4Addr) -> bool {
        self.bans
            .iter()
            .any(|(banned, until)| *banned == ip && now < *until)
    }
}

/// The reason why a message was dropped.
enum Dropped {
    Malformed(WireError),
    /// The message is unknown, forged, or not valid for this servent's role.
    Rejected,
    Throttled,
    Unroutable,
}

impl From<WireError> for Dropped {
    fn from(error: WireError) -> Dropped {
        Dropped::Malformed(error)
    }
}
