//! The lifecycle of callers' requests, from start to completion.

use super::{Driver, SWEEP_INTERVAL, multihoming::MAX_TURNS};
use crate::{
    Family, FoundItem, Outcome, Via,
    error::DhtError,
    handle::Start,
    local::{AddressFamily, FamilyState, Local},
    pending::{Pending, rejected_with},
    republish::{ANY, EntryId, Republisher},
};
use holdfast_kademlia::{
    Event, LookupId, MAX_PEERS, Nanos, Request, item::Found, krpc::ErrorCode, secure_id,
};
use holdfast_planted::planted;
use rand_chacha::ChaCha8Rng;
use std::net::{IpAddr, SocketAddr, SocketAddrV4, SocketAddrV6};

/// Maximum number of pending lookups.
const MAX_PENDING: usize = 65_536;

impl Driver {
    /// Starts a caller's request.
    pub(super) fn start(&mut self, now: Nanos, start: Start) {
        let Start {
            via,
            request,
            keep,
            reply,
            stream,
        } = start;
        if via == Via::Each && self.locals.len() > MAX_TURNS {
            let _ = reply.send(Err(DhtError::TooManyNodes));
            return;
        }
        let node = match via {
            Via::Node(node) => node,
            Via::Any => self.any_node(now) as usize,
            Via::Each => 0,
        };
        let publisher = match via {
            Via::Any => ANY,
            // An out-of-range node index is rejected below.
            _ => node as u32,
        };
        let key = match self.admit(now, (node, publisher), &request, keep) {
            Ok(key) => key,
            Err(error) => {
                let _ = reply.send(Err(error));
                return;
            }
        };
        let pending = Pending {
            outcome: Outcome::default(),
            node: node as u32,
            under_way: Vec::new(),
            deadline: now.saturating_add(self.lookup_timeout),
            reply: Some(reply),
            stream,
            keep: key,
            rounds: match via {
                Via::Each => self.rounds(&request, keep),
                Via::Node(_) | Via::Any => None,
            },
        };
        if let Err((pending, error)) = self.begin(now, pending, &request) {
            // A rejected request is not republished.
            if let Some(key) = key {
                self.republisher.drop_one(key);
            }
            pending.reject(error);
        }
    }

    /// Validates a request and, if `keep` is set, registers it for republishing.
    fn admit(
        &mut self,
        now: Nanos,
        (node, publisher): (usize, u32),
        request: &Request,
        keep: bool,
    ) -> Result<Option<EntryId>, DhtError> {
        if node >= self.locals.len() {
            return Err(DhtError::NoSuchNode(node));
        }
        if !keep {
            return Ok(None);
        }
        Republisher::kind(request).ok_or(DhtError::NotRepublishable)?;
        request.target().map_err(DhtError::Invalid)?;
        match self.keep_by(now, publisher, request) {
            Some(keep) => Ok(Some(keep)),
            None => Err(DhtError::KeepsEnough),
        }
    }

    /// Registers a request for republishing by `publisher`, unless the limit is reached.
    pub(super) fn keep_by(
        &mut self,
        now: Nanos,
        publisher: u32,
        request: &Request,
    ) -> Option<EntryId> {
        let key = Republisher::key(publisher, request)?;
        self.republisher.insert(now, key, request, &mut self.rng)
    }

    /// Republishes an entry.
    pub(super) fn renew(&mut self, now: Nanos, key: EntryId, request: Request) {
        if planted!("never-renewed") {
            return;
        }
        let pending = Pending {
            outcome: Outcome::default(),
            node: match key.0.0 {
                ANY => self.any_node(now),
                node => node,
            },
            under_way: Vec::new(),
            deadline: now.saturating_add(self.lookup_timeout),
            reply: None,
            stream: None,
            keep: Some(key),
            rounds: None,
        };
        if self.begin(now, pending, &request).is_err() {
            self.republisher.stored(now, key, 0);
        }
    }

    /// Starts a lookup in each of the node's address families. Returns the request with the error if it starts in
    /// neither.
    pub(super) fn begin(
        &mut self,
        now: Nanos,
        mut pending: Pending,
        request: &Request,
    ) -> Result<(), (Box<Pending>, DhtError)> {
        if self.pending.len() + self.spaced.len() >= MAX_PENDING {
            return Err((Box::new(pending), DhtError::Overloaded));
        }
        match request.target() {
            Ok(target) => pending.outcome.target = target,
            Err(error) => return Err((Box::new(pending), DhtError::Invalid(error))),
        }
        let number = self.next_number;
        let v4 = self.begin_in::<SocketAddrV4>(now, number, &mut pending, request);
        let v6 = self.begin_in::<SocketAddrV6>(now, number, &mut pending, request);
        let node = pending.node;
        if let (Err(error), true) = (v4.and(v6), pending.under_way.is_empty()) {
            return Err((Box::new(pending), error));
        }
        self.next_number += 1;
        self.traffic.lookups += 1;
        self.pending.insert(number, pending);
        self.sweep_at = self.sweep_at.min(now + SWEEP_INTERVAL);
        // Flush only after registering the lookup, since it may have finished already.
        self.flush::<SocketAddrV4>(now, node);
        self.flush::<SocketAddrV6>(now, node);
        Ok(())
    }

    fn begin_in<A: AddressFamily>(
        &mut self,
        now: Nanos,
        number: u64,
        pending: &mut Pending,
        request: &Request,
    ) -> Result<(), DhtError> {
        let (Some(family_state), _) = A::family_state(&mut self.locals[pending.node as usize])
        else {
            return Ok(());
        };
        add_local_results(family_state, now, pending, request, &mut self.rng);
        let out = A::outbox(&mut self.outboxes);
        let named = pending.named::<A>();
        let request = request.clone();
        let rng = &mut self.rng;
        let lookup = family_state
            .node
            .start_with(now, request, &named, rng, out)?;
        family_state.lookups.insert(lookup, number);
        pending.under_way.push((A::FAMILY, lookup));
        Ok(())
    }

    /// Cancels the lookups whose callers have stopped waiting.
    pub(super) fn sweep(&mut self, now: Nanos) {
        let all = self.pending.iter();
        let left: Vec<u64> = all
            .filter(|(_, pending)| pending.is_given_up())
            .map(|(number, _)| *number)
            .collect();
        for number in left {
            if let Some(pending) = self.pending.remove(&number) {
                self.give_up(now, pending, DhtError::Stopped);
            }
        }
        self.sweep_at = if self.pending.is_empty() {
            Nanos::MAX
        } else {
            now + SWEEP_INTERVAL
        };
    }

    pub(super) fn give_up(&mut self, now: Nanos, mut pending: Pending, error: DhtError) {
        fn cancel<A: AddressFamily>(local: &mut Local, lookup: LookupId) {
            if let (Some(family_state), _) = A::family_state(local) {
                family_state.node.cancel(lookup);
                family_state.lookups.remove(&lookup);
            }
        }
        let local = &mut self.locals[pending.node as usize];
        for (family, lookup) in pending.under_way.drain(..) {
            match family {
                Family::V4 => cancel::<SocketAddrV4>(local, lookup),
                Family::V6 => cancel::<SocketAddrV6>(local, lookup),
            }
        }
        if let Some(key) = pending.keep {
            let stored = pending.reports().iter().map(|report| report.stored);
            self.republisher.stored(now, key, stored.sum());
        }
        if error == DhtError::TimedOut && pending.rounds.is_some() {
            return self.next_turn(now, pending, Some(error));
        }
        if let Some(reply) = pending.reply {
            let _ = reply.send(Err(error));
        }
    }

    /// Delivers a lookup's event to the waiting request.
    pub(super) fn event<A: AddressFamily>(&mut self, now: Nanos, number: u32, event: Event<A>) {
        let lookup = match &event {
            Event::Peers { lookup, .. }
            | Event::Item { lookup, .. }
            | Event::Samples { lookup, .. } => *lookup,
            Event::Finished(finished) => finished.lookup,
            Event::SeenAt(seen) => return self.seen_at::<A>(now, number, seen.ip()),
        };
        let (Some(family_state), _) = A::family_state(&mut self.locals[number as usize]) else {
            return;
        };
        let Some(waiting) = family_state.lookups.get(&lookup).copied() else {
            return;
        };
        let Some(pending) = self.pending.get_mut(&waiting) else {
            return;
        };
        if !pending.take(A::FAMILY, event) {
            return;
        }
        family_state.lookups.remove(&lookup);
        if pending.under_way.is_empty()
            && let Some(pending) = self.pending.remove(&waiting)
        {
            self.finish(now, pending);
        }
    }

    /// Switches to an ID that matches the learned external address (BEP 42), unless the ID or address was configured. A
    /// node in both families uses its IPv4 address.
    fn seen_at<A: AddressFamily>(&mut self, now: Nanos, number: u32, ip: IpAddr) {
        let local = &self.locals[number as usize];
        let decides = ip.is_ipv4() || local.v4.is_none();
        if !local.takes_id || !decides || secure_id::is_valid(local.id, ip) {
            return;
        }
        let id = secure_id::generate(ip, &mut self.rng);
        tracing::info!(%ip, %id, "learned the external address; switching to a matching node ID");
        self.locals[number as usize].id = id;
        *self.known[number as usize]
            .id
            .lock()
            .expect("no panic under this lock") = id;
        self.with::<SocketAddrV4, _>(number, |node, now, rng, out| node.rename(now, id, rng, out));
        self.with::<SocketAddrV6, _>(number, |node, now, rng, out| node.rename(now, id, rng, out));
        if self.save_at != Nanos::MAX {
            self.save_at = now;
        }
    }

    fn finish(&mut self, now: Nanos, pending: Pending) {
        if let Some(key) = pending.keep {
            let reports = pending.reports();
            let stored = reports.iter().map(|report| report.stored).sum();
            let newer = ErrorCode::SequenceTooLow.number();
            if stored == 0 && rejected_with(reports, newer) > 0 {
                tracing::info!(target = %key.0.2, "a newer version of the item exists; no longer republishing it");
                self.republisher.drop_one(key);
            } else {
                self.republisher.stored(now, key, stored);
            }
        }
        self.next_turn(now, pending, None);
    }
}

/// Adds results from the node's own store, since it may be the closest node to the target.
fn add_local_results<A: AddressFamily>(
    family_state: &FamilyState<A>,
    now: Nanos,
    pending: &mut Pending,
    request: &Request,
    rng: &mut ChaCha8Rng,
) {
    match request {
        Request::GetPeers {
            info_hash,
            no_seeds,
        } => {
            let mut peers = Vec::new();
            let store = family_state.node.peers();
            store.peers(now, *info_hash, *no_seeds, MAX_PEERS, rng, &mut peers);
            pending.peers(peers.into_iter().map(Into::<SocketAddr>::into));
        }
        Request::Get { target, salt, .. } => {
            // Verify it like a remote response, so that a caller without the salt cannot find it here either.
            let item = family_state.node.items().get(now, *target, None);
            let found = item.map(|item| Found::verify(&item, *target, salt));
            if let Some(Ok(found)) = found {
                pending.item(match found {
                    Found::Immutable(value) => FoundItem {
                        value: value.bytes().to_vec(),
                        version: None,
                    },
                    Found::Mutable(item) => FoundItem {
                        value: item.value.bytes().to_vec(),
                        version: Some((item.sequence, *item.signature)),
                    },
                });
            }
        }
        _ => {}
    }
}
