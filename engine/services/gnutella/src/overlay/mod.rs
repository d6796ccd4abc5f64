//! The driver of the protocol core. Tasks call the core under one lock, and each call (a turn) executes the resulting
//! actions.

mod link;
mod peers;

pub(crate) use peers::SavedHosts;

use crate::{
    EndedLink, Error, GnutellaSection, Magnet, Role, push,
    search::Source,
    service::Shared,
    tasks::{Signal, lock, until},
};
use holdfast_api::metrics::{Kind, Page};
use holdfast_gnutella::{
    Action, Config, Event, Found, Guid, Library, LinkId, Nanos, Outbox, SECOND, SearchCriteria,
    SearchError, SearchId, Servent, Sha1, Turn, may_call,
};
use holdfast_host::{Host, Moment, Stream, race::first};
use link::{LinkStart, Queue};
use rand_chacha::ChaCha8Rng;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    net::{SocketAddr, SocketAddrV4},
    sync::{Arc, Mutex, Weak},
};
use tokio::sync::Notify;

/// Maximum number of disconnects and failed connection attempts kept for status output.
const MAX_ENDED: usize = 20;
/// Minimum interval between repeated searches, across all downloads. This limits them to half of the node's search rate
/// limit.
const REPEAT_PAUSE: Nanos = 4 * SECOND;
/// Minimum interval between log lines about unknown peers.
const LOG_PAUSE: Nanos = 60 * SECOND;
/// A node with configured peers raises an alarm after this long without a link.
const LONELY: Nanos = 60 * SECOND;
/// Maximum number of link tasks beyond those of open links: handshakes and lingering links.
const MAX_SPARE_TASKS: usize = 256;

/// Whether a download has searched for its sources before.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Attempt {
    First,
    Again,
}

pub(crate) struct Overlay {
    shared: Weak<Shared>,
    core: Mutex<Core>,
    /// Notified when the wake-up time moves earlier, or a link's task ends.
    changed: Notify,
    /// The peers that users added, and the saved hosts. Each lock is held while its file is written.
    added: tokio::sync::Mutex<BTreeSet<String>>,
    saved_hosts: tokio::sync::Mutex<Vec<SocketAddrV4>>,
    /// The RNG and the outbox that each turn borrows. Locked after `core`.
    tools: Mutex<(ChaCha8Rng, Outbox)>,
}

struct Core {
    servent: Servent,
    links: BTreeMap<LinkId, Arc<Queue>>,
    tasks: usize,
    /// The configured and added peers, each with the signal that ends its task, and its addresses.
    named: BTreeMap<String, (Signal, Vec<SocketAddrV4>)>,
    /// The running searches for the sources of downloads.
    hash_searches: BTreeMap<Sha1, SearchId>,
    ended: VecDeque<(Nanos, EndedLink)>,
    /// Whether the node must learn its own address, because the configuration gives no reachable one.
    learns_address: bool,
    has_left: bool,
    /// The time at which a link last closed, initially the startup time.
    linked_at: Nanos,
    /// The earliest time at which another disconnect of an unknown peer is logged.
    log_at: Nanos,
    search_again_at: Nanos,
}

impl Core {
    /// Adopts the most public local address of any link as this node's address.
    fn learn_address(&mut self, stream: &Stream) {
        let advertised = self.servent.address();
        if let SocketAddr::V4(local) = stream.local_addr()
            && self.learns_address
            && !may_call(*local.ip(), advertised)
        {
            self.servent
                .set_address(SocketAddrV4::new(*local.ip(), advertised.port()));
        }
    }

    fn is_named(&self, address: SocketAddrV4) -> bool {
        self.named
            .values()
            .any(|(_, addresses)| addresses.contains(&address))
    }

    /// Updates the addresses of a configured or added peer.
    fn point(&mut self, turn: &mut Turn<'_>, peer: &str, addresses: Vec<SocketAddrV4>) {
        let Some((_, known)) = self.named.get_mut(peer).filter(|_| !self.has_left) else {
            return;
        };
        addresses
            .iter()
            .for_each(|address| self.servent.add_peer(turn, *address));
        for old in std::mem::replace(known, addresses) {
            if !self.is_named(old) {
                self.servent.remove_peer(old);
            }
        }
    }

    /// Records a disconnect or failed connection attempt for status output. Repeats are counted and logged only once.
    fn note_end(&mut self, now: Nanos, address: String, reason: String) {
        let same = self
            .ended
            .iter()
            .position(|(_, link)| (&link.address, &link.reason) == (&address, &reason));
        let times = same
            .and_then(|at| self.ended.remove(at))
            .map_or(0, |(_, link)| link.times)
            + 1;
        if times == 1
            && !self.has_left
            && (self.named.contains_key(&address)
                || address.parse().is_ok_and(|address| self.is_named(address)))
        {
            tracing::info!(address, reason, "not connected to Gnutella peer");
        } else if times == 1 && now >= self.log_at {
            self.log_at = now + LOG_PAUSE;
            tracing::info!(
                address,
                reason,
                "Gnutella connection closed or failed; run `engine gnutella peers` to see others"
            );
        }
        self.ended.truncate(MAX_ENDED - 1);
        self.ended.push_front((
            now,
            EndedLink {
                address,
                reason,
                seconds_ago: 0,
                times,
            },
        ));
    }

    fn start_link(&mut self, shared: &Arc<Shared>, id: LinkId, begin: LinkStart) {
        let queue = Arc::new(Queue::default());
        self.links.insert(id, queue.clone());
        self.tasks += 1;
        shared.spawn("gnutella-link", link::run(shared.clone(), id, queue, begin));
    }

    /// Executes the actions of a turn. Returns the links that it closed because their peers are not reading.
    fn act(&mut self, shared: &Arc<Shared>, out: &Outbox) -> Vec<LinkId> {
        let mut stalled = Vec::new();
        for action in &out.actions {
            match *action {
                Action::Connect { link, to } => self.start_link(shared, link, LinkStart::Call(to)),
                Action::Send { link, ref range } => {
                    if self
                        .links
                        .get(&link)
                        .is_some_and(|queue| !queue.push(&out.bytes[range.clone()]))
                    {
                        self.close(link);
                        stalled.push(link);
                    }
                }
                Action::Close { link } => self.close(link),
            }
        }
        stalled
    }

    fn close(&mut self, link: LinkId) {
        if let Some(queue) = self.links.remove(&link) {
            queue.close();
        }
    }

    fn handle_event(&mut self, shared: &Arc<Shared>, now: Nanos, event: Event) {
        match event {
            Event::Opened { address, role, .. } if self.is_named(address) => {
                tracing::info!(%address, ?role, "connected to Gnutella peer");
            }
            Event::Opened { address, role, .. } => {
                tracing::debug!(%address, ?role, "Gnutella connection opened")
            }
            Event::Closed {
                address,
                reason,
                was_open,
                ..
            } => {
                if was_open {
                    self.linked_at = now;
                }
                tracing::debug!(%address, reason, "Gnutella connection closed");
                self.note_end(now, address.to_string(), reason);
            }
            // A file without a hash could not be verified.
            Event::Found {
                file: Found { sha1: None, .. },
                ..
            } => {}
            Event::Found {
                search,
                file:
                    Found {
                        name,
                        size,
                        sha1: Some(hash),
                        index,
                        source,
                    },
            } => {
                let address = source.address;
                let servent = source.servent.0;
                let is_reachable = source.is_reachable;
                let source = Source {
                    address,
                    servent,
                    index,
                    name: name[..name.floor_char_boundary(512)].to_owned(),
                    size,
                    is_reachable,
                };
                shared.downloads.offer(hash, &source);
                shared.searches.found(search, hash, source);
            }
            Event::Ended { search, ending } => {
                self.hash_searches.retain(|_, id| *id != search);
                shared.searches.ended(search, ending);
            }
            Event::Pushed { index, to } => push::call_back(shared, self.servent.id(), index, to),
        }
    }
}

fn config_of(section: &GnutellaSection) -> Config {
    let usual = Config::default();
    Config {
        role: match section.role {
            Role::Leaf => holdfast_gnutella::Role::Leaf,
            Role::Ultrapeer => holdfast_gnutella::Role::Ultrapeer,
        },
        ultrapeers: section.ultrapeers.unwrap_or(usual.ultrapeers),
        uplinks: section.ultrapeers.unwrap_or(usual.uplinks),
        leaves: section.leaves,
        discovers: section.discover,
        is_firewalled: section.firewalled,
        ..usual
    }
}

impl Overlay {
    pub fn new(
        host: &Host,
        shared: Weak<Shared>,
        section: &GnutellaSection,
        listen: SocketAddrV4,
        saved: SavedHosts,
    ) -> Overlay {
        let mut rng = host.rng("gnutella");
        let mut out = Outbox::default();
        let mut turn = Turn {
            now: host.now().as_nanos(),
            rng: &mut rng,
            out: &mut out,
        };
        let address = section.advertise.unwrap_or(listen);
        let mut servent = Servent::new(Arc::new(config_of(section)), address, &mut turn);
        saved
            .hosts
            .iter()
            .for_each(|address| servent.add_host(&mut turn, *address));
        let core = Core {
            servent,
            links: BTreeMap::new(),
            tasks: 0,
            named: BTreeMap::new(),
            hash_searches: BTreeMap::new(),
            ended: VecDeque::new(),
            learns_address: address.ip().is_unspecified(),
            has_left: false,
            linked_at: turn.now,
            log_at: 0,
            search_again_at: 0,
        };
        Overlay {
            shared,
            core: Mutex::new(core),
            changed: Notify::new(),
            added: saved.added.into(),
            saved_hosts: saved.hosts.into(),
            tools: Mutex::new((rng, out)),
        }
    }

    fn shared(&self) -> Arc<Shared> {
        self.shared.upgrade().expect("the caller holds the service")
    }

    /// Calls the core and executes the resulting actions.
    fn turn<T>(&self, call: impl FnOnce(&mut Core, &mut Turn<'_>) -> T) -> T {
        let shared = self.shared();
        let mut core = lock(&self.core);
        let (rng, out) = &mut *lock(&self.tools);
        let now = shared.host.now().as_nanos();
        let wake_at = core.servent.wake_at();
        let result = call(&mut core, &mut Turn { now, rng, out });
        while !(out.actions.is_empty() && out.events.is_empty()) {
            let stalled = core.act(&shared, out);
            out.events
                .drain(..)
                .for_each(|event| core.handle_event(&shared, now, event));
            out.clear();
            for link in stalled {
                core.servent.closed(
                    &mut Turn { now, rng, out },
                    link,
                    "the peer is not reading from the connection",
                );
            }
        }
        if core.servent.wake_at() < wake_at {
            self.changed.notify_waiters();
        }
        result
    }

    fn link_ended(&self, id: LinkId, queue: &Arc<Queue>, reason: &str) {
        self.turn(|core, turn| {
            core.tasks -= 1;
            if core
                .links
                .get(&id)
                .is_some_and(|known| Arc::ptr_eq(known, queue))
            {
                core.close(id);
                core.servent.closed(turn, id, reason);
            }
        });
        self.changed.notify_waiters();
    }

    /// Returns the number of sockets that links have open.
    pub fn sockets(&self) -> usize {
        lock(&self.core).tasks
    }

    /// Returns a warning if the node has configured peers but has had no link for a long time.
    pub fn warning(&self, now: Nanos) -> Option<String> {
        let core = lock(&self.core);
        let is_lonely = !core.named.is_empty()
            && now >= core.linked_at + LONELY
            && core.servent.peers().is_empty();
        is_lonely.then(|| {
            "Gnutella has had no peer connection for a minute; run `engine gnutella peers` for details".to_owned()
        })
    }

    pub fn set_library(&self, library: Library) {
        // A large library is freed outside the lock.
        drop(self.turn(|core, turn| {
            let old = core.servent.library().clone();
            core.servent.set_library(turn, library);
            old
        }));
    }

    /// Starts a user's search by keywords or by hash.
    pub fn search(&self, text: &str) -> Result<SearchId, Error> {
        let query = match text.parse::<Magnet>() {
            Ok(magnet) => SearchCriteria::file(magnet.hash),
            Err(error) if text.starts_with("magnet:") => return Err(error),
            Err(_) => SearchCriteria::words(text),
        };
        let begun = self.turn(|core, turn| {
            let id = core.servent.search(turn, &query)?;
            let words = query
                .sha1
                .map_or_else(|| text.to_owned(), |hash| hash.urn());
            if let Some(pushed_out) = self.shared().searches.begin(id, &words) {
                core.servent.cancel(turn, pushed_out);
            }
            Ok(id)
        });
        begun.map_err(|error: SearchError| match error {
            SearchError::TooShort | SearchError::TooLong => Error::Invalid(error.to_string()),
            SearchError::TooMany => Error::NotReady(error.to_string()),
            SearchError::NoPeers => Error::NotReady(format!(
                "{error}: `engine gnutella peers` shows failed connection attempts, and `engine gnutella peers --add \
                 HOST:PORT` adds a peer"
            )),
        })
    }

    /// Starts a search for a download's sources. Returns false if one is still running or none can start now.
    pub fn search_hash(&self, hash: Sha1, attempt: Attempt) -> bool {
        self.turn(|core, turn| {
            if core.hash_searches.contains_key(&hash)
                || (attempt == Attempt::Again && turn.now < core.search_again_at)
            {
                return false;
            }
            let Ok(id) = core.servent.search(turn, &SearchCriteria::file(hash)) else {
                return false;
            };
            core.hash_searches.insert(hash, id);
            if attempt == Attempt::Again {
                core.search_again_at = turn.now + REPEAT_PAUSE;
            }
            true
        })
    }

    pub fn end_hash_search(&self, hash: Sha1) {
        self.turn(|core, turn| {
            if let Some(id) = core.hash_searches.remove(&hash) {
                core.servent.cancel(turn, id);
            }
        });
    }

    /// Sends a push request to a source. Returns false if there is no route to it.
    pub fn push(&self, source: &Source) -> bool {
        self.turn(|core, turn| core.servent.push(turn, Guid(source.servent), source.index))
    }

    pub fn write_metrics(&self, page: &mut Page) {
        let counts = lock(&self.core).servent.counts();
        page.family(
            "holdfast_gnutella_messages_total",
            Kind::Counter,
            "Messages on peer connections, by outcome.",
        );
        for (name, count) in [
            ("received", counts.received),
            ("sent", counts.sent),
            ("throttled", counts.throttled),
            ("rejected", counts.rejected),
            ("unroutable", counts.unroutable),
        ] {
            page.sample(&[("outcome", name)], count as f64);
        }
        page.counter(
            "holdfast_gnutella_queries_total",
            "New queries received from other nodes.",
            counts.queries as f64,
        );
        page.counter(
            "holdfast_gnutella_queries_answered_total",
            "Queries that matched the node's own files.",
            counts.responded as f64,
        );
    }
}

/// Hands an incoming connection to the core, with the bytes already received in `read`.
pub(crate) fn accept(shared: &Arc<Shared>, stream: Stream, address: SocketAddrV4, read: Vec<u8>) {
    crate::metrics::add(&shared.counters.received_bytes, read.len() as u64);
    shared.overlay.turn(|core, turn| {
        if core.has_left || core.tasks >= core.links.len() + MAX_SPARE_TASKS {
            return;
        }
        if let Some(id) = core.servent.accepted(turn, address) {
            core.learn_address(&stream);
            core.start_link(shared, id, LinkStart::Accepted(stream));
            core.servent.received(turn, id, &read);
        }
    });
}

/// Starts the core's timer and the tasks that maintain its peers.
pub(crate) fn start(shared: &Arc<Shared>) {
    let added = shared
        .overlay
        .added
        .try_lock()
        .expect("nobody has the service yet")
        .clone();
    for peer in shared.section.peers.iter().cloned().chain(added) {
        peers::follow(shared, peer);
    }
    shared.spawn("gnutella-hosts", peers::keep_hosts(shared.clone()));
    let task_shared = shared.clone();
    shared.spawn("gnutella-timer", async move {
        loop {
            let changed = task_shared.overlay.changed.notified();
            let wake_at = task_shared.overlay.turn(|core, turn| {
                core.servent.wake(turn);
                core.servent.wake_at()
            });
            // The core's wake-up time may be arbitrarily far off, so cap the sleep to what a timer supports.
            let latest = task_shared
                .host
                .now()
                .saturating_add(std::time::Duration::from_secs(3600));
            first(
                changed,
                task_shared
                    .host
                    .clock
                    .sleep_until(Moment::from_nanos(wake_at).min(latest)),
            )
            .await;
        }
    });
}

/// Saves the known hosts, sends Bye, and waits until the links have closed.
pub(crate) async fn leave(shared: &Shared) {
    let overlay = &shared.overlay;
    peers::save_hosts(shared).await;
    overlay.turn(|core, turn| {
        core.has_left = true;
        core.servent.leave(turn);
    });
    shared.searches.end_all();
    let closed = until(&overlay.changed, || {
        (lock(&overlay.core).tasks == 0).then_some(())
    });
    let _ = shared.host.timeout(link::LINGER, closed).await;
}
