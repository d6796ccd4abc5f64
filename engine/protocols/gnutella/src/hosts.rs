//! The host cache: addresses of ultrapeers that a servent may connect to.

use crate::{Nanos, SECOND};
use holdfast_planted::planted;
use rand::{Rng, RngExt};
use std::net::{Ipv4Addr, SocketAddrV4};

/// The maximum reconnect backoff for a configured peer and for any other host.
const MAX_PEER_BACKOFF: Nanos = 30 * SECOND;
const MAX_HOST_BACKOFF: Nanos = 300 * SECOND;

/// The scope within which an address is routable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    Machine,
    Site,
    World,
}

impl Scope {
    /// Returns `None` for an address that cannot belong to a servent. That includes link-local addresses, where cloud
    /// metadata services expose secrets.
    pub fn of(ip: Ipv4Addr) -> Option<Scope> {
        match ip.octets() {
            [0 | 224.., ..] | [169, 254, ..] => None,
            [127, ..] => Some(Scope::Machine),
            [10, ..] | [172, 16..32, ..] | [192, 168, ..] | [100, 64..128, ..] => Some(Scope::Site),
            _ => Some(Scope::World),
        }
    }
}

/// Returns whether a servent may connect to an address supplied by the peer at `source`. The address must be no more
/// private than the peer's own, so that an untrusted peer cannot direct connections to loopback or the local network.
pub fn may_call(source: Ipv4Addr, address: SocketAddrV4) -> bool {
    let source = Scope::of(source).unwrap_or(Scope::World);
    address.port() != 0 && Scope::of(*address.ip()).is_some_and(|scope| scope >= source)
}

#[derive(Clone, Copy, Debug)]
struct Host {
    address: SocketAddrV4,
    failures: u8,
    /// Whether this is a configured peer, which is never evicted.
    is_peer: bool,
    dial_at: Nanos,
}

/// A bounded host cache. A failing host is backed off rather than removed, because every host fails during a network
/// outage.
#[derive(Debug)]
pub(crate) struct Hosts {
    hosts: Vec<Host>,
    capacity: usize,
}

impl Hosts {
    pub fn new(capacity: usize) -> Hosts {
        Hosts {
            hosts: Vec::new(),
            capacity,
        }
    }

    pub fn len(&self) -> usize {
        self.hosts.len()
    }

    /// Returns the addresses, ordered by fewest failures.
    pub fn addresses(&self) -> Vec<SocketAddrV4> {
        let mut hosts = self.hosts.clone();
        hosts.sort_by_key(|host| host.failures);
        hosts.iter().map(|host| host.address).collect()
    }

    fn find(&mut self, address: SocketAddrV4) -> Option<&mut Host> {
        self.hosts.iter_mut().find(|host| host.address == address)
    }

    pub fn is_peer(&self, address: SocketAddrV4) -> bool {
        self.hosts
            .iter()
            .any(|host| host.is_peer && host.address == address)
    }

    pub fn add_peer(&mut self, address: SocketAddrV4) {
        if !self.is_peer(address) {
            self.remove(address);
            self.hosts.push(Host {
                address,
                failures: 0,
                is_peer: true,
                dial_at: 0,
            });
        }
    }

    pub fn remove(&mut self, address: SocketAddrV4) {
        self.hosts.retain(|host| host.address != address);
    }

    /// Adds a host. If the cache is full, replaces the worse of two random entries. Returns whether the host was added.
    pub fn add(&mut self, address: SocketAddrV4, rng: &mut dyn Rng) -> bool {
        if self.find(address).is_some() {
            return false;
        }
        let host = Host {
            address,
            failures: 0,
            is_peer: false,
            dial_at: 0,
        };
        if self.hosts.len() < self.capacity {
            self.hosts.push(host);
            return true;
        }
        let candidates = [(); 2].map(|()| rng.random_range(0..self.hosts.len()));
        let learned = candidates
            .into_iter()
            .filter(|index| !self.hosts[*index].is_peer);
        let worse = learned.max_by_key(|index| self.hosts[*index].failures);
        worse.map(|index| self.hosts[index] = host).is_some()
    }

    /// Records a failed connection attempt or a closed link. The backoff doubles with each consecutive failure.
    pub fn failed(&mut self, address: SocketAddrV4, now: Nanos, rng: &mut dyn Rng) {
        if planted!("hosts-forgotten") {
            return self.remove(address);
        }
        let Some(host) = self.find(address) else {
            return;
        };
        let backoff = if host.is_peer {
            (SECOND / 2) << host.failures.min(10)
        } else {
            (10 * SECOND) << host.failures.min(10)
        };
        let backoff = backoff.min(if host.is_peer {
            MAX_PEER_BACKOFF
        } else {
            MAX_HOST_BACKOFF
        });
        host.failures = host.failures.saturating_add(1);
        host.dial_at = now + rng.random_range(backoff / 2..=backoff);
    }

    /// Resets the host's failure count after a link to it has been stable for a while.
    pub fn proved(&mut self, address: SocketAddrV4) {
        if let Some(host) = self.find(address) {
            host.failures = 0;
        }
    }

    /// Chooses a host that `is_free` accepts, preferring configured peers. The second argument of `is_free` is whether
    /// the host is configured.
    ///
    /// # Errors
    /// If no such host is due, returns the earliest time at which one may be dialed.
    pub fn choose(
        &self,
        now: Nanos,
        rng: &mut dyn Rng,
        is_free: impl Fn(SocketAddrV4, bool) -> bool,
    ) -> Result<SocketAddrV4, Nanos> {
        let (before, after) = self.hosts.split_at(rng.random_range(0..=self.hosts.len()));
        let all = || after.iter().chain(before);
        let ordered = all()
            .filter(|host| host.is_peer)
            .chain(all().filter(|host| !host.is_peer));
        let mut earliest = Nanos::MAX;
        for host in ordered.filter(|host| is_free(host.address, host.is_peer)) {
            if host.dial_at <= now {
                return Ok(host.address);
            }
            earliest = earliest.min(host.dial_at);
        }
        Err(earliest)
    }
}
