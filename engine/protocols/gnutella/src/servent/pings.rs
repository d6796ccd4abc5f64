//! Pings and pongs. Pings are never forwarded; responses come from the pong cache.

use super::{Dropped, Servent};
use crate::{
    Guid, LinkId, Nanos, Rate, Role, SECOND, Turn, may_call,
    wire::{Header, MAX_LIFE, Pong, kind},
};
use rand::seq::IteratorRandom;
use std::{
    collections::VecDeque,
    net::{Ipv4Addr, SocketAddrV4},
};

/// The maximum number of pongs per ping.
const MAX_PONGS: usize = 10;
/// The per-link rate limit on pings.
const PINGS: Rate = Rate {
    every: SECOND,
    burst: 4,
};
/// The capacity of the pong cache, and the lifetime of its entries.
const CACHED: usize = 32;
const CACHE_TIME: Nanos = 120 * SECOND;
/// The shared size reported for an ultrapeer whose files are unknown.
const MIN_KILOBYTES: u32 = 8;

/// The scope of a ping.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    Neighbour,
    Network,
}

#[derive(Clone, Copy, Debug)]
struct Cached {
    address: SocketAddrV4,
    files: u32,
    kilobytes: u32,
    hops: u8,
    at: Nanos,
}

/// The most recently received ultrapeer pongs.
#[derive(Debug, Default)]
pub(super) struct PongCache(VecDeque<Cached>);

/// Rounds a shared size to a power of two, which marks a pong as an ultrapeer's.
fn marked(kilobytes: u32) -> u32 {
    1 << kilobytes.max(MIN_KILOBYTES).ilog2()
}

impl Servent {
    pub(super) fn ping(&mut self, turn: &mut Turn<'_>, to: LinkId, reach: Reach) {
        let id = Guid::random(turn.rng);
        let Some(link) = self.links.get_mut(to) else {
            return;
        };
        link.ping = (id, 2 * MAX_PONGS as u8);
        if reach == Reach::Neighbour {
            link.probed = turn.now;
        }
        let ttl = if reach == Reach::Neighbour {
            1
        } else {
            self.config.max_ttl.max(3)
        };
        self.send(
            turn,
            to,
            Header {
                id,
                kind: kind::PING,
                ttl,
                hops: 0,
            },
            &[],
        );
    }

    pub(super) fn on_ping(
        &mut self,
        turn: &mut Turn<'_>,
        from: LinkId,
        ping: Header,
    ) -> Result<(), Dropped> {
        let link = self
            .links
            .get_mut(from)
            .filter(|_| ping.ttl > 0)
            .ok_or(Dropped::Rejected)?;
        if !link.budgets.pings.take(turn.now, PINGS, 1) {
            return Err(Dropped::Throttled);
        }
        let requester = link.address();
        let requester_ip = *link.remote.ip();
        let pongs = self.pongs_for(turn, ping, requester, requester_ip);
        for Cached {
            address,
            files,
            kilobytes,
            hops,
            ..
        } in pongs
        {
            let header = Header {
                id: ping.id,
                kind: kind::PONG,
                ttl: ping.hops.min(MAX_LIFE - 1 - hops) + 1,
                hops,
            };
            self.send(
                turn,
                from,
                header,
                &Pong {
                    address,
                    files,
                    kilobytes,
                    extensions: &[],
                }
                .to_bytes(),
            );
        }
        Ok(())
    }

    /// Returns our own pong and, for a TTL above 1, pongs of other ultrapeers that the requester may connect to.
    fn pongs_for(
        &self,
        turn: &mut Turn<'_>,
        ping: Header,
        requester: SocketAddrV4,
        requester_ip: Ipv4Addr,
    ) -> Vec<Cached> {
        let kilobytes = match (self.config.role, self.library.kilobytes()) {
            (Role::Ultrapeer, kilobytes) => marked(kilobytes),
            // A leaf must not be mistaken for an ultrapeer.
            (Role::Leaf, kilobytes) => kilobytes + u32::from(kilobytes == marked(kilobytes)),
        };
        let own = Cached {
            address: self.address,
            files: self.library.files().len() as u32,
            kilobytes,
            hops: 0,
            at: turn.now,
        };
        let mut pongs = vec![own];
        if ping.ttl > 1 {
            let neighbour = |address| Cached {
                address,
                files: 0,
                kilobytes: MIN_KILOBYTES,
                hops: 1,
                at: turn.now,
            };
            let neighbours = self
                .links
                .of(Role::Ultrapeer)
                .filter_map(|link| link.listen)
                .map(neighbour);
            // A crawler ping has a TTL of 2 and requests only the direct neighbours.
            let farther = self
                .pongs
                .0
                .iter()
                .filter(|pong| pong.hops < ping.ttl && turn.now < pong.at + CACHE_TIME);
            let hosts = neighbours.chain(farther.copied());
            let hosts = hosts
                .filter(|pong| pong.address != requester && may_call(requester_ip, pong.address));
            pongs.extend(hosts.sample(turn.rng, MAX_PONGS - 1));
        }
        pongs
    }

    pub(super) fn on_pong(
        &mut self,
        turn: &mut Turn<'_>,
        from: LinkId,
        header: Header,
        payload: &[u8],
    ) -> Result<(), Dropped> {
        let pong = Pong::read(payload)?;
        let link = self
            .links
            .get_mut(from)
            .filter(|link| link.ping.0 == header.id && link.ping.1 > 0);
        let link = link.ok_or(Dropped::Unroutable)?;
        link.ping.1 -= 1;
        // The neighbour itself is already known from its handshake.
        if header.hops == 0 || !pong.is_of_ultrapeer() || !may_call(*link.remote.ip(), pong.address)
        {
            return Ok(());
        }
        self.add_host(turn, pong.address);
        if self.config.role == Role::Ultrapeer
            && header.hops < MAX_LIFE - 1
            && pong.address != self.address
        {
            let Pong {
                address,
                files,
                kilobytes,
                ..
            } = pong;
            self.pongs.0.retain(|cached| cached.address != address);
            self.pongs.0.truncate(CACHED - 1);
            let cached = Cached {
                address,
                files,
                kilobytes: marked(kilobytes),
                hops: header.hops + 1,
                at: turn.now,
            };
            self.pongs.0.push_front(cached);
        }
        Ok(())
    }
}
