//! Link maintenance: connects to hosts and closes unresponsive links.

use super::{
    CloseReason, Servent,
    link::{Link, Stage},
    pings::Reach,
};
use crate::{Action, Config, Nanos, Role, SECOND, Turn};
use holdfast_planted::planted;
use rand::{RngExt, seq::IndexedRandom};
use std::net::SocketAddrV4;

/// The timeout for connecting and completing the handshake.
pub(super) const HANDSHAKE_TIMEOUT: Nanos = 10 * SECOND;
/// The maximum number of concurrent connection attempts.
const MAX_DIALS: usize = 4;
/// The interval between host discovery pings while no host is available to dial.
const DISCOVERY_PING_INTERVAL: Nanos = 30 * SECOND;
/// The link uptime after which the host's failure count is reset.
const STABLE_UPTIME: Nanos = 30 * SECOND;

/// A servent's timer deadlines.
#[derive(Debug)]
pub(super) struct Timers {
    pub maintenance: Nanos,
    pub searches: Nanos,
    mix: Nanos,
    discovery_ping: Nanos,
}

impl Timers {
    pub fn new(config: &Config, turn: &mut Turn<'_>) -> Timers {
        let mix = turn.now + turn.rng.random_range(0..=2 * config.mix_period);
        Timers {
            maintenance: mix,
            searches: Nanos::MAX,
            mix,
            discovery_ping: 0,
        }
    }

    /// Schedules link maintenance for no later than `at`.
    pub fn maintain_by(&mut self, at: Nanos) {
        self.maintenance = self.maintenance.min(at);
    }

    /// Schedules the next search step for no later than `at`.
    pub fn search_by(&mut self, at: Nanos) {
        self.searches = self.searches.min(at);
    }
}

impl Servent {
    pub(super) fn needs_ultrapeers(&self) -> bool {
        self.links.ultrapeers.len() < self.config.target_ultrapeers()
    }

    pub(super) fn run_maintenance(&mut self, turn: &mut Turn<'_>) {
        self.timers.maintenance = Nanos::MAX;
        self.watch_links(turn);
        self.publish_table(turn);
        self.publish_neighbours(turn);
        if self.timers.mix <= turn.now {
            let period = self.config.mix_period;
            self.timers.mix = turn.now + turn.rng.random_range(period / 2..=period + period / 2);
            self.discover_hosts(turn);
            if self.config.role == Role::Ultrapeer {
                self.dial_one(turn, Callee::Any);
            }
        }
        self.timers.maintain_by(self.timers.mix);
        self.dial_hosts(turn);
    }

    /// Pings idle links and closes those that do not respond.
    fn watch_links(&mut self, turn: &mut Turn<'_>) {
        let now = turn.now;
        let keepalive = self.config.keepalive;
        let keeps_dead = planted!("dead-links-kept");
        let mut silent = Vec::new();
        let mut dead = Vec::new();
        let mut next = Nanos::MAX;
        for link in self.links.all() {
            // The accepting side waits longer, so that one ping serves both sides.
            let ping_at =
                link.last_received + keepalive + if link.is_incoming { keepalive / 4 } else { 0 };
            let (at, list) = match link.stage {
                Stage::Open if link.probed < ping_at => (ping_at, &mut silent),
                Stage::Open if keeps_dead => continue,
                Stage::Open => (link.probed + keepalive / 2, &mut dead),
                _ => (link.since + HANDSHAKE_TIMEOUT, &mut dead),
            };
            if at <= now {
                list.push((link.id, link.stage))
            } else {
                next = next.min(at);
            }
        }
        for (id, _) in silent {
            self.ping(turn, id, Reach::Neighbour);
            next = next.min(now + keepalive / 2);
        }
        for (id, stage) in dead {
            let text = match stage {
                Stage::Open => "no answer to a ping",
                Stage::Connecting => "no answer to the call",
                _ => "the handshake took too long",
            };
            self.dismiss(turn, id, CloseReason(405, text.to_owned()));
        }
        // An ultrapeer has many links, so their checks are batched.
        self.timers.maintain_by(next.max(now + keepalive / 16));
    }

    fn dial_hosts(&mut self, turn: &mut Turn<'_>) {
        let is_outgoing =
            |link: &&Link| matches!(link.stage, Stage::Connecting | Stage::AwaitingResponse);
        let limit = match self.config.role {
            Role::Leaf => self.config.uplinks,
            Role::Ultrapeer => self.config.ultrapeers,
        };
        for calls in self.links.all().filter(is_outgoing).count()..MAX_DIALS {
            let callee = match self.links.ultrapeers.len() + calls {
                count if count < self.config.target_ultrapeers() => Callee::Any,
                count if count < limit => Callee::Configured,
                _ => return,
            };
            if self.dial_one(turn, callee) {
                continue;
            }
            if callee == Callee::Any && self.config.discovers && !self.links.ultrapeers.is_empty() {
                if self.timers.discovery_ping <= turn.now {
                    self.timers.discovery_ping = turn.now + DISCOVERY_PING_INTERVAL;
                    self.discover_hosts(turn);
                }
                self.timers.maintain_by(self.timers.discovery_ping);
            }
            return;
        }
    }

    /// Dials a host that is not yet connected. Returns false if none is due.
    fn dial_one(&mut self, turn: &mut Turn<'_>, callee: Callee) -> bool {
        let now = turn.now;
        let linked: Vec<SocketAddrV4> = self.links.all().filter_map(|link| link.listen).collect();
        let is_free = |address: SocketAddrV4, is_configured| {
            (is_configured || callee == Callee::Any)
                && !linked.contains(&address)
                && !self.is_banned(now, *address.ip())
        };
        match self.hosts.choose(now, turn.rng, is_free) {
            Ok(to) => {
                let link = self.links.add(now, to, Stage::Connecting);
                turn.out
                    .actions
                    .extend(link.map(|link| Action::Connect { link, to }));
                self.timers.maintain_by(now + HANDSHAKE_TIMEOUT);
                link.is_some()
            }
            Err(at) => {
                self.timers.maintain_by(at);
                false
            }
        }
    }

    fn discover_hosts(&mut self, turn: &mut Turn<'_>) {
        if let Some(id) = self
            .links
            .ultrapeers
            .choose(turn.rng)
            .filter(|_| self.config.discovers)
        {
            self.ping(turn, *id, Reach::Network);
        }
    }

    /// Records a closed link in the host cache and schedules a replacement.
    pub(super) fn after_link(&mut self, turn: &mut Turn<'_>, link: &Link) {
        let was_ultrapeer = link.stage == Stage::Open && link.peer.role == Role::Ultrapeer;
        if link.is_incoming && !was_ultrapeer {
            return;
        }
        if was_ultrapeer && link.last_received >= link.since + STABLE_UPTIME {
            self.hosts.proved(link.address());
        }
        self.hosts.failed(link.address(), turn.now, turn.rng);
        // The delay prevents a busy loop when connection attempts fail immediately.
        self.timers.maintain_by(turn.now + SECOND / 10);
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Callee {
    Any,
    Configured,
}
