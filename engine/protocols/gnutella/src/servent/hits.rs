//! Reverse-path routing: hits follow the path of their query, and pushes follow the path of a hit.

use super::{Dropped, Servent, queries::Route};
use crate::{
    Event, Guid, LinkId, Rate, Role, SECOND, Turn,
    hosts::Scope,
    may_call,
    wire::{self, Header, MAX_LIFE, Push, QueryHit, kind},
};
use holdfast_planted::planted;
use std::net::{Ipv4Addr, SocketAddrV4};

/// The maximum number of results routed back on a link for one query.
pub(super) const MAX_RESULTS: u16 = 1_000;
/// The rate limits on pushes from one link, and on the outgoing connections that pushes trigger.
const PUSHES: Rate = Rate {
    every: SECOND / 10,
    burst: 50,
};
const CALL_BACKS: Rate = Rate {
    every: SECOND,
    burst: 20,
};
/// The maximum size of a forwarded push.
const MAX_PUSH_BYTES: usize = 256;

impl Servent {
    pub(super) fn on_hit(
        &mut self,
        turn: &mut Turn<'_>,
        from: LinkId,
        header: Header,
        payload: &[u8],
    ) -> Result<(), Dropped> {
        let hit = QueryHit::read(payload)?;
        let link = self.links.get(from).ok_or(Dropped::Rejected)?;
        let sender = *link.remote.ip();
        let named = *hit.address.ip();
        // A leaf may only send its own hits. A forged address could direct downloaders to a victim, or let a spammer
        // pose as many hosts.
        let is_public = |ip| Scope::of(ip) == Some(Scope::World);
        let is_forged =
            header.hops > 0 || (named != sender && is_public(named) && is_public(sender));
        if hit.files.is_empty() || (link.peer.role == Role::Leaf && is_forged) {
            return Err(Dropped::Rejected);
        }
        let route = self.routes.get(header.id).ok_or(Dropped::Unroutable)?;
        let is_relay = route.back.is_some() && self.config.role == Role::Ultrapeer;
        if route.results >= MAX_RESULTS
            || route.back == Some(from)
            || (route.back.is_some() && !is_relay)
        {
            return Err(Dropped::Unroutable);
        }
        let Route { back, ttl, .. } = *route;
        let query = self
            .dynamic
            .iter_mut()
            .filter(|_| ttl == Route::ORIGIN)
            .find(|query| query.header.id == header.id);
        if let Some(query) = query {
            let matches = |file: &&wire::HitFile<'_>| {
                query
                    .keywords
                    .matches(&wire::text(file.name), file.extensions.sha1())
            };
            let results = hit.files.iter().filter(matches).count();
            if !query.counter.add(named, results) {
                return Err(Dropped::Unroutable);
            }
        }
        route.results += hit.files.len() as u16;
        // The newest route is the most likely to work. A route to one of our own leaves is kept, so that a peer
        // spoofing its id cannot divert its pushes.
        let known = self.push_routes.get(hit.servent).copied();
        let push_link = known
            .filter(|known| self.links.leaves.contains(known))
            .unwrap_or(from);
        self.push_routes.put(turn.now, hit.servent, push_link);
        match back {
            // A neighbour on our local network would trust a private address relayed by us, although it came from an
            // untrusted peer.
            Some(back)
                if !may_call(sender, hit.address)
                    && self
                        .links
                        .get(back)
                        .is_some_and(|link| may_call(*link.remote.ip(), hit.address)) =>
            {
                let address = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, hit.address.port());
                self.forward(turn, back, header, &QueryHit { address, ..hit }.to_bytes())?;
            }
            Some(back) => self.forward(turn, back, header, payload)?,
            None => self.take_hit(turn, header, &hit, sender),
        }
        if ttl == Route::ORIGIN {
            self.check_dynamic(turn, header.id);
        }
        Ok(())
    }

    /// Forwards a hit or a push by one hop. The last hop to a leaf is allowed even if the TTL has expired.
    fn forward(
        &mut self,
        turn: &mut Turn<'_>,
        to: LinkId,
        header: Header,
        payload: &[u8],
    ) -> Result<(), Dropped> {
        let link = self.links.get(to).ok_or(Dropped::Unroutable)?;
        let ttl = header.ttl.min(MAX_LIFE).saturating_sub(1);
        if ttl == 0 && link.peer.role != Role::Leaf {
            return Err(Dropped::Unroutable);
        }
        self.send(turn, to, header.onward(ttl.max(1)), payload);
        Ok(())
    }

    /// Sends a push, requesting that a firewalled servent connect to us and offer file `index`. Returns false if no hit
    /// in the last ten minutes established a route to it, or if this servent is also firewalled.
    pub fn push(&mut self, turn: &mut Turn<'_>, servent: Guid, index: u32) -> bool {
        let Some(to) = self
            .push_routes
            .get(servent)
            .copied()
            .filter(|_| !self.config.is_firewalled)
        else {
            return false;
        };
        let header = Header {
            id: Guid::random(turn.rng),
            kind: kind::PUSH,
            ttl: MAX_LIFE,
            hops: 0,
        };
        self.send(
            turn,
            to,
            header,
            &Push {
                servent,
                index,
                address: self.address,
            }
            .to_bytes(),
        )
    }

    pub(super) fn on_push(
        &mut self,
        turn: &mut Turn<'_>,
        from: LinkId,
        header: Header,
        payload: &[u8],
    ) -> Result<(), Dropped> {
        let push = Push::read(payload)?;
        let link = self.links.get_mut(from).ok_or(Dropped::Rejected)?;
        if !link.budgets.pushes.take(turn.now, PUSHES, 1) {
            return Err(Dropped::Throttled);
        }
        // Relays validate the address too, because the target servent trusts an ultrapeer on its local network.
        if payload.len() > MAX_PUSH_BYTES || !may_call(*link.remote.ip(), push.address) {
            return Err(Dropped::Rejected);
        }
        if push.servent == self.id {
            if !self.call_backs.take(turn.now, CALL_BACKS, 1) {
                return Err(Dropped::Throttled);
            }
            turn.out.events.push(Event::Pushed {
                index: push.index,
                to: push.address,
            });
            return Ok(());
        }
        let key = if planted!("push-routed-by-message-id") {
            header.id
        } else {
            push.servent
        };
        let to = self
            .push_routes
            .get(key)
            .copied()
            .filter(|to| *to != from && self.config.role == Role::Ultrapeer);
        self.forward(turn, to.ok_or(Dropped::Unroutable)?, header, payload)
    }
}
