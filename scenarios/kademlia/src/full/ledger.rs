//! Records puts, announcements and their acknowledgements, to determine which records may and must be found.

use super::shared::{NodeHandle, SharedState};
use holdfast_kademlia::{Id, bencode::Raw, item::MutableItem};
use holdfast_peers::{FoundItem, Outcome};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

/// The tolerance for late duplicate datagrams and for two hours of clock drift.
const LATE: Duration = Duration::from_secs(150);

/// A node's process.
pub(super) type Process = (u32, u32);

/// Everything that was put and announced.
#[derive(Default)]
pub(super) struct Ledger {
    pub items: BTreeMap<Id, Item>,
    announced: BTreeMap<(Id, SocketAddr), Span>,
    /// The targets that each process was instructed to stop republishing.
    forgotten: BTreeSet<(Id, Process)>,
}

/// The records for one target.
#[derive(Clone, Default)]
pub(super) struct Item {
    /// Set for a mutable item.
    pub owner: Option<Owner>,
    pub offers: Vec<Offer>,
    pub placed: Vec<StoreResponses>,
}

/// The key and salt of a mutable item.
#[derive(Clone)]
pub(super) struct Owner {
    pub key: [u8; 32],
    pub salt: Vec<u8>,
}

/// A version of an item that a client tried to put.
#[derive(Clone)]
pub(super) struct Offer {
    pub value: Vec<u8>,
    pub sequence: Option<i64>,
    pub span: Span,
}

/// The period during which nodes may have received a record.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    /// The end of the last attempt, or `None` while it is in flight.
    until: Option<Duration>,
    /// The process that republishes the record for as long as it runs.
    publisher: Option<Process>,
    is_forgotten: bool,
}

impl Span {
    const OPEN: Span = Span {
        until: None,
        publisher: None,
        is_forgotten: false,
    };

    fn close(&mut self, now: Duration, publisher: Option<Process>) {
        self.until = self.until.max(Some(now));
        self.publisher = publisher.or(self.publisher);
    }

    /// Records that republishing may have stopped. The order relative to a concurrent request to republish is unknown.
    fn forget(&mut self, publisher: Process) {
        if self.publisher == Some(publisher) {
            self.is_forgotten = true;
        }
    }

    /// Returns the process that is known to republish the record, if it is still running.
    pub fn live_publisher(&self, shared: &SharedState) -> Option<Process> {
        let publisher = self.publisher.filter(|_| !self.is_forgotten)?;
        (shared.start_of(publisher.0) == publisher.1).then_some(publisher)
    }

    /// Whether a node that retains records for `lifetime` may still have this one.
    fn may_live(&self, shared: &SharedState, lifetime: Duration) -> bool {
        let now = shared.world.now();
        let horizon = shared.world.horizon();
        let is_republished = self
            .publisher
            .is_some_and(|publisher| shared.start_of(publisher.0) == publisher.1);
        let Some(until) = self.until.filter(|_| !is_republished) else {
            return true;
        };
        // Datagrams may be delayed until the faults end, and the republisher may have crashed as late as that.
        let until = if until < horizon || self.publisher.is_some() {
            until.max(horizon)
        } else {
            until
        };
        now <= until + lifetime + LATE
    }
}

/// The responses of the nodes that were asked to store an item.
#[derive(Clone)]
pub(super) struct StoreResponses {
    pub sequence: Option<i64>,
    /// The nodes that were asked and their processes, excluding those that restarted during the put.
    pub queried: Vec<(SocketAddr, Process)>,
    /// The number of asked nodes that are not in the list.
    pub uncertain: u32,
    /// The number of nodes that acknowledged the put.
    pub stored: u32,
    pub at: Duration,
}

impl Ledger {
    /// Records the start of a put.
    pub fn offer(&mut self, target: Id, owner: Option<Owner>, value: &[u8], sequence: Option<i64>) {
        let item = self.items.entry(target).or_default();
        item.owner = owner;
        let known = |offer: &&mut Offer| offer.sequence == sequence && offer.value == value;
        match item.offers.iter_mut().find(known) {
            Some(offer) => offer.span.until = None,
            None => item.offers.push(Offer {
                value: value.to_vec(),
                sequence,
                span: Span::OPEN,
            }),
        }
    }

    /// Records the end of a put.
    pub fn offered(
        &mut self,
        target: Id,
        sequence: Option<i64>,
        now: Duration,
        publisher: Option<Process>,
    ) {
        // Republishing may have been cancelled during the put.
        let is_forgotten =
            publisher.is_some_and(|publisher| self.forgotten.contains(&(target, publisher)));
        if let Some(item) = self.items.get_mut(&target) {
            let offers = item.offers.iter_mut();
            for offer in offers.filter(|offer| offer.sequence == sequence) {
                offer.span.close(now, publisher);
                offer.span.is_forgotten |= is_forgotten;
            }
        }
    }

    /// Records the start of an announcement for these addresses.
    pub fn announce(&mut self, info_hash: Id, addresses: &[SocketAddr]) {
        for address in addresses {
            let span = self
                .announced
                .entry((info_hash, *address))
                .or_insert(Span::OPEN);
            span.until = None;
        }
    }

    /// Records the end of an announcement.
    pub fn announced(
        &mut self,
        info_hash: Id,
        addresses: &[SocketAddr],
        now: Duration,
        publisher: Option<Process>,
    ) {
        let is_forgotten =
            publisher.is_some_and(|publisher| self.forgotten.contains(&(info_hash, publisher)));
        for address in addresses {
            if let Some(span) = self.announced.get_mut(&(info_hash, *address)) {
                span.close(now, publisher);
                span.is_forgotten |= is_forgotten;
            }
        }
    }

    /// Records that a process has stopped republishing an item.
    pub fn forgotten(&mut self, target: Id, publisher: Process) {
        self.forgotten.insert((target, publisher));
        let offers = self
            .items
            .get_mut(&target)
            .into_iter()
            .flat_map(|item| &mut item.offers);
        offers.for_each(|offer| offer.span.forget(publisher));
    }

    /// Records that a process has stopped reannouncing itself.
    pub fn forgotten_peer(&mut self, info_hash: Id, publisher: Process) {
        self.forgotten.insert((info_hash, publisher));
        let spans = self
            .announced
            .iter_mut()
            .filter(|((known, _), _)| *known == info_hash);
        spans.for_each(|(_, span)| span.forget(publisher));
    }

    /// Returns the announcements that are being repeated, as (torrent, address, process).
    pub fn republished_peers(&self, shared: &SharedState) -> Vec<(Id, SocketAddr, Process)> {
        let all = self.announced.iter();
        let republished = |((info_hash, address), span): (&(Id, SocketAddr), &Span)| {
            Some((*info_hash, *address, span.live_publisher(shared)?))
        };
        all.filter_map(republished).collect()
    }

    /// Returns each announced torrent, and whether all of its announcements must have expired.
    pub fn torrents(&self, shared: &SharedState, lifetime: Duration) -> BTreeMap<Id, bool> {
        let mut torrents = BTreeMap::new();
        for ((info_hash, _), span) in &self.announced {
            let is_over = !span.may_live(shared, lifetime);
            *torrents.entry(*info_hash).or_insert(true) &= is_over;
        }
        torrents
    }

    /// Checks that the peers found were announced and have not expired.
    pub fn check_peers(
        &self,
        shared: &SharedState,
        handle: &NodeHandle,
        outcome: &Outcome,
        lifetime: Duration,
    ) {
        for peer in &outcome.peers {
            let fail = |property, detail: &str| {
                let message = format!(
                    "{peer} was returned as a peer of {}, {detail}",
                    outcome.target
                );
                shared.world.fail(property, message, Some(handle.node));
            };
            match self.announced.get(&(outcome.target, *peer)) {
                None => fail("peer-announced", "but was never announced"),
                Some(span) if !span.may_live(shared, lifetime) => {
                    fail("peer-expired", "but its announcement has expired");
                }
                Some(_) => {}
            }
        }
    }

    /// Checks that an item found was put with exactly this value and has not expired.
    pub fn check_item(
        &self,
        shared: &SharedState,
        handle: &NodeHandle,
        target: Id,
        found: &FoundItem,
        lifetime: Duration,
    ) {
        let fail = |property, detail: &str| {
            let message = format!("{found:?} was found under {target}, {detail}");
            shared.world.fail(property, message, Some(handle.node));
        };
        let sequence = found.version.map(|(sequence, _)| sequence);
        let Some(item) = self.items.get(&target) else {
            return fail("item-put", "but nothing was put under that target");
        };
        let mut offers = item.offers.iter();
        let Some(offer) = offers.find(|o| o.sequence == sequence && o.value == found.value) else {
            return fail("item-put", "but that value was never put");
        };
        if !offer.span.may_live(shared, lifetime) {
            fail("item-expired", "but it should have expired");
        }
        let (Some(owner), Some((sequence, signature)), Ok(value)) =
            (&item.owner, &found.version, Raw::parse(&found.value))
        else {
            return;
        };
        let item = MutableItem {
            key: &owner.key,
            salt: &owner.salt,
            sequence: *sequence,
            value,
            signature,
        };
        if let Err(error) = item.verify() {
            fail("signature", &format!("but {error}"));
        }
    }
}

impl Item {
    /// Whether all versions must have expired.
    pub fn is_over(&self, shared: &SharedState, lifetime: Duration) -> bool {
        self.offers
            .iter()
            .all(|offer| !offer.span.may_live(shared, lifetime))
    }

    /// Returns the latest version that a running process republishes, and that process.
    pub fn republished(&self, shared: &SharedState) -> Option<(&Offer, Process)> {
        let mut last = self.offers.iter().rev();
        last.find_map(|offer| Some((offer, offer.span.live_publisher(shared)?)))
    }
}
