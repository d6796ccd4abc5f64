//! Routing table maintenance: joining the network, and filling and refreshing buckets.

use super::{LookupReason, Node};
use crate::{
    Id,
    krpc::{Call, Contact, Endpoint},
    output::Outbox,
    request::Request,
    rpc::Purpose,
    time::{MINUTE, Nanos, SECOND},
};
use holdfast_planted::planted;
use rand::Rng;

/// The initial backoff before a node with fewer than k live contacts bootstraps again. When many nodes join at once, the
/// first ones find few contacts and not all are recorded by their neighbours, so every node performs a second
/// self-lookup regardless.
pub(super) const INITIAL_REJOIN_BACKOFF: Nanos = 5 * SECOND;
/// The maximum backoff before a node bootstraps again.
const MAX_REJOIN_BACKOFF: Nanos = 5 * MINUTE;
/// The maximum backoff for a node with no contacts, for example because its bootstrap nodes start later.
const MAX_ISOLATED_BACKOFF: Nanos = 15 * SECOND;
/// The interval between self-lookups, shortened by a random jitter of at most a tenth. Self-lookups announce a node
/// that joined while its neighbours were unreachable (libtorrent uses ten minutes).
pub(super) const SELF_LOOKUP_INTERVAL: Nanos = 15 * MINUTE;
/// The number of bad contacts pinged with each self-lookup. Otherwise the two sides of a network partition would never
/// reconnect.
const REVIVALS: usize = 4;
/// The maximum number of concurrent refresh lookups. A table of honest contacts has fewer buckets than this, but nine
/// contacts whose ids nearly equal the node's own create 160, which would otherwise all be refreshed at once.
pub const MAX_REFRESHES: usize = 32;

impl<A: Endpoint> Node<A> {
    /// Bootstraps from the bootstrap addresses and any existing contacts.
    pub(super) fn rejoin(&mut self, now: Nanos, rng: &mut dyn Rng, out: &mut Outbox<A>) {
        let longest = if self.table.is_empty() {
            MAX_ISOLATED_BACKOFF
        } else {
            MAX_REJOIN_BACKOFF
        };
        self.rejoin_at = now + self.rejoin_backoff.min(longest);
        self.rejoin_backoff = (self.rejoin_backoff * 2).min(MAX_REJOIN_BACKOFF);
        for seed in self.seeds.clone() {
            if !self.rpcs.has_query_to(seed) {
                let call = Call::FindNode {
                    target: self.id,
                    want: None,
                };
                self.send_query(now, (seed, None), Purpose::Seed, call, rng, out);
            }
        }
        if !self.table.is_empty() {
            self.start_self_lookup(now, rng, out);
        }
    }

    pub(super) fn start_self_lookup(&mut self, now: Nanos, rng: &mut dyn Rng, out: &mut Outbox<A>) {
        if self
            .lookups
            .iter()
            .any(|(reason, _)| *reason == LookupReason::Join)
        {
            return;
        }
        self.start_maintenance_lookup(now, self.id, LookupReason::Join, rng, out);
    }

    /// Runs the periodic self-lookup, and pings a few bad contacts in case they have recovered.
    pub(super) fn run_periodic_self_lookup(
        &mut self,
        now: Nanos,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) {
        // Add jitter, so that nodes started together do not stay synchronized.
        let early = rng.next_u64() % (SELF_LOOKUP_INTERVAL / 10);
        self.own_at = now + SELF_LOOKUP_INTERVAL - early;
        if planted!("no-second-bootstrap") && self.table.is_deserted() {
            return;
        }
        let bad: Vec<Contact<A>> = self.table.bad().collect();
        let first = rng.next_u32() as usize;
        for index in 0..bad.len().min(REVIVALS) {
            let contact = bad[first.wrapping_add(index) % bad.len()];
            if !self.rpcs.has_query_to(contact.address) {
                self.ping(now, contact, rng, out);
            }
        }
        if !self.table.is_empty() {
            self.start_maintenance_lookup(now, self.id, LookupReason::Refresh, rng, out);
        }
    }

    /// Picks up to alpha random contacts beyond the k closest. A self-lookup queries them too: neighbours that joined
    /// during a partition may know only each other, while distant nodes know the rest.
    pub(super) fn random_distant_contacts(&self, rng: &mut dyn Rng) -> Vec<Contact<A>> {
        let config = &self.config;
        let mut contacts = Vec::new();
        self.table
            .closest(self.id, self.table.len(), false, &mut contacts);
        let mut distant = contacts.split_off(config.k.min(contacts.len()));
        let count = config.alpha.min(distant.len());
        let picked = (0..count).map(|_| {
            let index = rng.next_u32() as usize % distant.len();
            distant.swap_remove(index)
        });
        picked.collect()
    }

    /// Returns whether the limit on concurrent refresh lookups has been reached.
    pub(super) fn is_at_refresh_limit(&self) -> bool {
        let refreshes = self
            .lookups
            .iter()
            .filter(|(reason, _)| *reason == LookupReason::Refresh);
        refreshes.count() >= MAX_REFRESHES
    }

    /// Refreshes stale buckets. Refreshes over the concurrency limit wait until a lookup ends.
    pub(super) fn refresh(&mut self, now: Nanos, rng: &mut dyn Rng, out: &mut Outbox<A>) {
        while !self.is_at_refresh_limit()
            && let Some(depth) = self.table.take_stale(now)
        {
            let target = self.target_in(depth, rng);
            self.start_maintenance_lookup(now, target, LookupReason::Refresh, rng, out);
        }
        self.schedule_rejoin(now);
    }

    pub(super) fn target_in(&self, depth: u32, rng: &mut dyn Rng) -> Id {
        let mut rng = rng;
        if depth >= self.table.depth() {
            self.id.random_with_prefix(depth, &mut rng)
        } else {
            self.id.random_at_depth(depth, &mut rng).unwrap_or(self.id)
        }
    }

    /// Schedules another bootstrap if the node has too few live contacts.
    pub(super) fn schedule_rejoin(&mut self, now: Nanos) {
        if self.rejoin_at == Nanos::MAX && self.table.is_sparse(self.config.k) {
            self.rejoin_at = now + self.rejoin_backoff;
        }
    }

    /// Fills the distant buckets one at a time after joining (Maymounkov and Mazières 2002, section 2.3).
    pub(super) fn fill_next(&mut self, now: Nanos, rng: &mut dyn Rng, out: &mut Outbox<A>) {
        let Some(depth) = self.joining else { return };
        if depth >= self.table.depth() {
            self.joining = None;
            return;
        }
        self.joining = Some(depth + 1);
        let target = self.target_in(depth, rng);
        self.start_maintenance_lookup(now, target, LookupReason::Refresh, rng, out);
    }

    /// Starts a maintenance lookup. At the refresh limit it does nothing, and the next refresh starts when a running
    /// one ends.
    pub(super) fn start_maintenance_lookup(
        &mut self,
        now: Nanos,
        target: Id,
        reason: LookupReason,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) {
        if reason == LookupReason::Refresh && self.is_at_refresh_limit() {
            return;
        }
        let request = Request::FindNode { target };
        self.begin(now, reason, (target, request), &[], rng, out);
    }
}
