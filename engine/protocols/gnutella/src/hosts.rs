//! The addresses of ultrapeers that a servent may call.

use crate::{Mutant, Nanos, SECOND};
use holdfast_planted::planted;
use rand::{Rng, RngCore};
use std::net::{Ipv4Addr, SocketAddrV4};

/// The longest pause before a configured peer is called again, and before another host is.
const LONGEST_PEER_PAUSE: Nanos = 30 * SECOND;
const LONGEST_HOST_PAUSE: Nanos = 300 * SECOND;

/// The part of the world in which an address has a meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    Machine,
    Site,
    World,
}

impl Scope {
    /// Returns `None` for an address at which no servent can be. Link-local ones count as such: clouds keep secrets there.
    pub fn of(ip: Ipv4Addr) -> Option<Scope> {
        match ip.octets() {
            [0 | 224.., ..] | [169, 254, ..] => None,
            [127, ..] => Some(Scope::Machine),
            [10, ..] | [172, 16..32, ..] | [192, 168, ..] | [100, 64..128, ..] => Some(Scope::Site),
            _ => Some(Scope::World),
        }
    }
}

/// Whether a servent may call an address that the peer at `told_by` named. A stranger must not point it at its own machine or
/// site, so the address may be no more private than the peer's.
pub fn may_call(told_by: Ipv4Addr, address: SocketAddrV4) -> bool {
    let told_by = Scope::of(told_by).unwrap_or(Scope::World);
    address.port() != 0 && Scope::of(*address.ip()).is_some_and(|scope| scope >= told_by)
}

#[derive(Clone, Copy, Debug)]
struct Host {
    address: SocketAddrV4,
    failures: u8,
    /// It is configured, and never forgotten.
    is_peer: bool,
    call_at: Nanos,
}

/// A bounded cache of hosts. A host that fails is only called less often: after a network outage all have failed.
#[derive(Debug)]
pub(crate) struct Hosts {
    hosts: Vec<Host>,
    room: usize,
    mutant: Option<Mutant>,
}

impl Hosts {
    pub fn new(room: usize, mutant: Option<Mutant>) -> Hosts {
        Hosts {
            hosts: Vec::new(),
            room,
            mutant,
        }
    }

    pub fn len(&self) -> usize {
        self.hosts.len()
    }

    /// Returns the addresses, those with the fewest failures first.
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
                call_at: 0,
            });
        }
    }

    pub fn remove(&mut self, address: SocketAddrV4) {
        self.hosts.retain(|host| host.address != address);
    }

    /// Adds a host. In a full cache it replaces the worse of two that are drawn. Returns true if it is new.
    pub fn add(&mut self, address: SocketAddrV4, rng: &mut dyn RngCore) -> bool {
        if self.find(address).is_some() {
            return false;
        }
        let host = Host {
            address,
            failures: 0,
            is_peer: false,
            call_at: 0,
        };
        if self.hosts.len() < self.room {
            self.hosts.push(host);
            return true;
        }
        let drawn = [(); 2].map(|()| rng.random_range(0..self.hosts.len()));
        let learned = drawn
            .into_iter()
            .filter(|place| !self.hosts[*place].is_peer);
        let worse = learned.max_by_key(|place| self.hosts[*place].failures);
        worse.map(|place| self.hosts[place] = host).is_some()
    }

    /// Notes that a call failed or a link ended. The pause doubles with each failure in a row.
    pub fn failed(&mut self, address: SocketAddrV4, now: Nanos, rng: &mut dyn RngCore) {
        if planted!(self.mutant, HostsForgotten) {
            return self.remove(address);
        }
        let Some(host) = self.find(address) else {
            return;
        };
        let pause = match host.is_peer {
            true => (SECOND / 2) << host.failures.min(10),
            false => (10 * SECOND) << host.failures.min(10),
        };
        let pause = pause.min(if host.is_peer {
            LONGEST_PEER_PAUSE
        } else {
            LONGEST_HOST_PAUSE
        });
        host.failures = host.failures.saturating_add(1);
        host.call_at = now + rng.random_range(pause / 2..=pause);
    }

    /// Notes that a link to the host has worked for a while.
    pub fn proved(&mut self, address: SocketAddrV4) {
        if let Some(host) = self.find(address) {
            host.failures = 0;
        }
    }

    /// Chooses a host that `is_free` accepts: a configured one if possible, and otherwise any. `is_free` also learns whether
    /// the host is configured.
    ///
    /// # Errors
    /// The moment at which the first such host may be called.
    pub fn choose(
        &self,
        now: Nanos,
        rng: &mut dyn RngCore,
        is_free: impl Fn(SocketAddrV4, bool) -> bool,
    ) -> Result<SocketAddrV4, Nanos> {
        let (before, after) = self.hosts.split_at(rng.random_range(0..=self.hosts.len()));
        let all = || after.iter().chain(before);
        let ordered = all()
            .filter(|host| host.is_peer)
            .chain(all().filter(|host| !host.is_peer));
        let mut earliest = Nanos::MAX;
        for host in ordered.filter(|host| is_free(host.address, host.is_peer)) {
            if host.call_at <= now {
                return Ok(host.address);
            }
            earliest = earliest.min(host.call_at);
        }
        Err(earliest)
    }
}
