//! The routing table (BEP 5, "Routing Table"; Maymounkov and Mazières 2002, section 2.4).
//!
//! Bucket i holds the contacts that share exactly i prefix bits with the node's id. The last bucket also holds those
//! that share more, and is the only one that splits. Only nodes that have responded are added: contacts returned by
//! other nodes are unverified, and a query does not prove its source address. Live, long-standing contacts are never
//! evicted; newer ones wait in a replacement cache until a slot is free.

use crate::{
    Id,
    config::{Config, distance, network_of},
    krpc::{Contact, Endpoint},
    secure_id,
    time::{MINUTE, Nanos, SECOND},
};
use holdfast_planted::planted;

/// The time without a response after which a contact is "questionable" and must be pinged (BEP 5).
pub const QUESTIONABLE_AFTER: Nanos = 15 * MINUTE;
/// The time without a response from any of its contacts after which a bucket is refreshed (BEP 5).
pub const REFRESH_AFTER: Nanos = 15 * MINUTE;
/// The number of consecutive failed queries after which a contact is bad.
pub const BAD_AFTER: u8 = 2;
/// The capacity increment of the entry list.
const GROWS_BY: usize = 8;
/// The maximum size of a table's replacement cache.
pub const MAX_REPLACEMENTS: usize = 64;
/// The minimum soft timeout, after which another node is queried.
pub const MIN_SOFT_TIMEOUT: Nanos = 50_000_000;
/// The maximum soft timeout.
pub const MAX_SOFT_TIMEOUT: Nanos = 2 * SECOND;

/// A compact timestamp for contacts, with a resolution of about a quarter of a second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Tick(u32);

impl Tick {
    const BITS: u32 = 28;

    fn of(now: Nanos) -> Tick {
        Tick(u32::try_from(now >> Self::BITS).unwrap_or(u32::MAX))
    }

    fn age(self, now: Nanos) -> Nanos {
        now.saturating_sub(u64::from(self.0) << Self::BITS)
    }
}

/// A smoothed round-trip time estimate (RFC 6298, section 2), from samples in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoundTrips {
    /// The mean, in eighths of a millisecond, or 0 if there are no samples.
    mean: u16,
    /// The mean deviation, in quarters of a millisecond.
    deviation: u16,
}

impl RoundTrips {
    /// Records a round-trip time sample.
    pub fn measured(&mut self, rtt: Nanos) {
        let millis = (rtt / 1_000_000).min(8_000) as i32;
        if self.mean == 0 {
            self.mean = (millis * 8).max(1) as u16;
            self.deviation = (millis * 2) as u16;
            return;
        }
        let error = millis - i32::from(self.mean) / 8;
        self.mean = (i32::from(self.mean) + error).clamp(1, 64_000) as u16;
        let deviation = i32::from(self.deviation);
        self.deviation = (deviation + error.abs() - deviation / 4).clamp(0, 64_000) as u16;
    }

    /// Returns the soft timeout, after which another node is queried, or `None` if there are no samples.
    pub fn soft_timeout(&self, deviations: u32) -> Option<Nanos> {
        if self.mean == 0 {
            return None;
        }
        let millis =
            u64::from(self.mean) / 8 + u64::from(self.deviation) * u64::from(deviations) / 4;
        Some((millis * 1_000_000).clamp(MIN_SOFT_TIMEOUT, MAX_SOFT_TIMEOUT))
    }

    /// Returns the mean, or `None` if there are no samples.
    pub fn mean(&self) -> Option<Nanos> {
        (self.mean != 0).then_some(u64::from(self.mean) * 125_000)
    }
}

/// A verified contact.
#[derive(Clone, Copy, Debug)]
struct Entry<A> {
    contact: Contact<A>,
    trips: RoundTrips,
    /// The time of the last response.
    last_response: Tick,
    /// The number of failed queries since the last response.
    failures: u8,
    /// Whether a liveness ping is in flight.
    is_checked: bool,
}

impl<A> Entry<A> {
    fn is_bad(&self) -> bool {
        self.failures >= BAD_AFTER
    }
}

#[derive(Clone, Copy, Debug)]
struct Bucket {
    /// The end index of the bucket's entries, which start where the previous bucket's end.
    end: u16,
    /// The time of the last response from any contact in the bucket.
    touched: Tick,
}

/// The outcome of recording a response from a contact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContactOutcome<A> {
    /// The contact was already in the table.
    Known,
    /// The contact was added to the table.
    Entered,
    /// The contact was added to the replacement cache. Holds a questionable contact in the same bucket that should be
    /// pinged, if any.
    Spare(Option<Contact<A>>),
    /// The contact was rejected, for example because its id does not match its address or its subnet is at its limit.
    Excluded,
}

/// Routing table statistics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// The number of contacts that responded within [`QUESTIONABLE_AFTER`].
    pub good: usize,
    /// The number of contacts that have been silent for longer.
    pub questionable: usize,
    /// The number of contacts that repeatedly failed to respond.
    pub bad: usize,
    /// The number of contacts in the replacement cache.
    pub replacements: usize,
    /// The number of buckets.
    pub buckets: usize,
}

/// A node's routing table for one address family.
#[derive(Clone, Debug)]
pub struct Table<A> {
    own: Id,
    entries: Vec<Entry<A>>,
    buckets: Vec<Bucket>,
    /// The replacement cache: verified contacts that did not fit, newest last.
    replacements: Vec<Contact<A>>,
}

impl<A: Endpoint> Table<A> {
    /// Creates an empty table.
    pub fn new(own: Id, now: Nanos) -> Self {
        Table {
            own,
            entries: Vec::new(),
            buckets: vec![Bucket {
                end: 0,
                touched: Tick::of(now),
            }],
            replacements: Vec::new(),
        }
    }

    /// Returns the number of contacts.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns whether the table has no contacts.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Iterates over all contacts, bucket by bucket.
    pub fn contacts(&self) -> impl Iterator<Item = Contact<A>> + '_ {
        self.entries.iter().map(|entry| entry.contact)
    }

    /// Iterates over the bad contacts.
    pub fn bad(&self) -> impl Iterator<Item = Contact<A>> + '_ {
        let bad = self.entries.iter().filter(|entry| entry.is_bad());
        bad.map(|entry| entry.contact)
    }

    /// Returns the table's statistics.
    pub fn health(&self, now: Nanos) -> Health {
        let mut health = Health {
            replacements: self.replacements.len(),
            buckets: self.buckets.len(),
            ..Health::default()
        };
        for entry in &self.entries {
            let count = match entry {
                entry if entry.is_bad() => &mut health.bad,
                entry if entry.last_response.age(now) > QUESTIONABLE_AFTER => {
                    &mut health.questionable
                }
                _ => &mut health.good,
            };
            *count += 1;
        }
        health
    }

    fn bucket_of(&self, id: Id) -> usize {
        let shared = self.own.shared_bits(id) as usize;
        shared.min(self.buckets.len() - 1)
    }

    fn range(&self, bucket: usize) -> std::ops::Range<usize> {
        let start = match bucket {
            0 => 0,
            _ => self.buckets[bucket - 1].end,
        };
        usize::from(start)..usize::from(self.buckets[bucket].end)
    }

    /// Returns a bucket's capacity. The last bucket is limited to k and splits beyond that, since the final number of
    /// buckets is not yet known.
    fn capacity(&self, bucket: usize, config: &Config) -> usize {
        if bucket + 1 == self.buckets.len() {
            config.k
        } else {
            config.room(bucket)
        }
    }

    fn position(&self, id: Id) -> Option<usize> {
        let range = self.range(self.bucket_of(id));
        let start = range.start;
        let found = self.entries[range].iter().position(|e| e.contact.id == id);
        found.map(|index| start + index)
    }

    /// Returns the round-trip estimate for a contact.
    pub fn round_trips(&self, contact: &Contact<A>) -> RoundTrips {
        self.position(contact.id)
            .map(|index| &self.entries[index])
            .filter(|entry| entry.contact.address == contact.address)
            .map_or(RoundTrips::default(), |entry| entry.trips)
    }

    /// Returns whether a node with this id would be added once its address is verified: either there is room for it, or
    /// its existing entry is bad.
    pub fn has_room_for(&self, id: Id, config: &Config) -> bool {
        if id == self.own {
            return false;
        }
        if let Some(index) = self.position(id) {
            return self.entries[index].is_bad();
        }
        let bucket = self.bucket_of(id);
        let range = self.range(bucket);
        range.len() < self.capacity(bucket, config)
            || bucket + 1 == self.buckets.len()
            || self.entries[range].iter().any(Entry::is_bad)
    }

    /// Records that a contact responded to a query sent to its address, with round-trip time `rtt`.
    pub fn record_response(
        &mut self,
        now: Nanos,
        contact: Contact<A>,
        rtt: Option<Nanos>,
        config: &Config,
    ) -> ContactOutcome<A> {
        if contact.id == self.own {
            return ContactOutcome::Excluded;
        }
        if let Some(index) = self.position(contact.id) {
            let entry = &mut self.entries[index];
            if entry.contact.address == contact.address {
                entry.last_response = Tick::of(now);
                entry.failures = 0;
                entry.is_checked = false;
                if let Some(rtt) = rtt {
                    entry.trips.measured(rtt);
                }
                let bucket = self.bucket_of(contact.id);
                self.buckets[bucket].touched = Tick::of(now);
                return ContactOutcome::Known;
            }
            // Another address has this id, and keeps it unless it has gone bad.
            if !entry.is_bad() {
                return ContactOutcome::Excluded;
            }
            self.remove(index);
        }
        // An address hosts only one node, so remove any previous contact at this address.
        if let Some(index) = self
            .entries
            .iter()
            .position(|entry| entry.contact.address == contact.address)
        {
            self.remove(index);
        }
        let ip = contact.address.into().ip();
        if config.secure_ids && !secure_id::is_admissible(contact.id, ip) {
            return ContactOutcome::Excluded;
        }
        self.enter(now, contact, rtt, config)
    }

    fn enter(
        &mut self,
        now: Nanos,
        contact: Contact<A>,
        rtt: Option<Nanos>,
        config: &Config,
    ) -> ContactOutcome<A> {
        let mut entry = Entry {
            contact,
            trips: RoundTrips::default(),
            last_response: Tick::of(now),
            failures: 0,
            is_checked: false,
        };
        if let Some(rtt) = rtt {
            entry.trips.measured(rtt);
        }
        loop {
            let bucket = self.bucket_of(contact.id);
            if !self.is_diverse(bucket, contact.address, config) {
                return ContactOutcome::Excluded;
            }
            let range = self.range(bucket);
            let is_full =
                range.len() >= self.capacity(bucket, config) && !planted!("bucket-overfull");
            if !is_full {
                self.insert(bucket, entry);
                return ContactOutcome::Entered;
            }
            if bucket + 1 == self.buckets.len() && self.buckets.len() < Id::BITS as usize {
                self.split();
                continue;
            }
            let bad = range.clone().find(|index| self.entries[*index].is_bad());
            let replaced = match bad {
                None if planted!("live-replaced") => Some(range.start),
                bad => bad,
            };
            if let Some(index) = replaced {
                self.remove(index);
                self.insert(bucket, entry);
                return ContactOutcome::Entered;
            }
            self.add_replacement(contact, config);
            // Pick the least recently seen contact, if it is questionable.
            let entries = self.entries[range].iter_mut();
            let silent = entries.min_by_key(|entry| entry.last_response);
            let silent = silent.filter(|entry| {
                !entry.is_checked && entry.last_response.age(now) > QUESTIONABLE_AFTER
            });
            return ContactOutcome::Spare(silent.map(|entry| {
                entry.is_checked = true;
                entry.contact
            }));
        }
    }

    fn insert(&mut self, bucket: usize, entry: Entry<A>) {
        let end = usize::from(self.buckets[bucket].end);
        self.replacements.retain(|replacement| {
            replacement.id != entry.contact.id && replacement.address != entry.contact.address
        });
        if self.entries.len() == self.entries.capacity() {
            // Grow in small steps: a table's size is stable, so doubling would waste memory.
            self.entries.reserve_exact(GROWS_BY);
        }
        self.entries.insert(end, entry);
        for bucket in &mut self.buckets[bucket..] {
            bucket.end += 1;
        }
        self.buckets[bucket].touched = entry.last_response.max(self.buckets[bucket].touched);
    }

    fn remove(&mut self, index: usize) {
        let bucket = self.bucket_of(self.entries[index].contact.id);
        self.entries.remove(index);
        for bucket in &mut self.buckets[bucket..] {
            bucket.end -= 1;
        }
    }

    /// Splits the last bucket. Contacts whose shared prefix length equals its index stay in it.
    fn split(&mut self) {
        let last = self.buckets.len() - 1;
        let range = self.range(last);
        let own = self.own;
        let stays = |entry: &Entry<A>| own.shared_bits(entry.contact.id) as usize == last;
        self.entries[range.clone()].sort_by_key(|entry| !stays(entry));
        let staying = self.entries[range.clone()].partition_point(stays);
        let bucket = self.buckets[last];
        self.buckets[last].end = (range.start + staying) as u16;
        self.buckets.push(bucket);
    }

    /// Returns whether the bucket has room for another contact from this subnet, and no contact in the table has the
    /// same IP address.
    fn is_diverse(&self, bucket: usize, address: A, config: &Config) -> bool {
        let Some(network) = network_of(address.into()) else {
            return true;
        };
        let is_same_ip =
            |entry: &Entry<A>| entry.contact.address.into().ip() == address.into().ip();
        if self.entries.iter().any(is_same_ip) {
            return false;
        }
        let of_network =
            |entry: &&Entry<A>| network_of(entry.contact.address.into()) == Some(network);
        let entries = self.entries[self.range(bucket)].iter();
        let mut count = entries.filter(of_network).count();
        if planted!("unverified-counted") {
            let of_network = |replacement: &&Contact<A>| {
                network_of(replacement.address.into()) == Some(network)
                    && self.bucket_of(replacement.id) == bucket
            };
            count += self.replacements.iter().filter(of_network).count();
        }
        count < config.per_network
    }

    /// Adds the unverified sender of a query to the replacement cache, for the planted bug
    /// `unverified-counted`.
    pub(crate) fn keep_unverified(&mut self, contact: Contact<A>, config: &Config) {
        if contact.id != self.own && self.position(contact.id).is_none() {
            self.add_replacement(contact, config);
        }
    }

    /// Adds a contact to the replacement cache, which keeps the newest contacts of each bucket.
    fn add_replacement(&mut self, contact: Contact<A>, config: &Config) {
        self.replacements.retain(|replacement| {
            replacement.id != contact.id && replacement.address != contact.address
        });
        let bucket = self.bucket_of(contact.id);
        let is_in_bucket = |replacement: &Contact<A>| self.bucket_of(replacement.id) == bucket;
        let in_bucket = self
            .replacements
            .iter()
            .filter(|replacement| is_in_bucket(replacement))
            .count();
        let oldest = if in_bucket >= config.k {
            self.replacements.iter().position(is_in_bucket)
        } else {
            (self.replacements.len() >= MAX_REPLACEMENTS).then_some(0)
        };
        if let Some(oldest) = oldest {
            self.replacements.remove(oldest);
        }
        self.replacements.push(contact);
    }

    /// Records a failed query to a contact. May return a replacement candidate, which takes the slot once it responds
    /// again.
    pub fn failed(&mut self, contact: &Contact<A>) -> Option<Contact<A>> {
        self.replacements
            .retain(|replacement| replacement != contact);
        let index = self.position(contact.id)?;
        let entry = &mut self.entries[index];
        if entry.contact.address != contact.address {
            return None;
        }
        entry.failures = entry.failures.saturating_add(1);
        entry.is_checked = false;
        if !entry.is_bad() {
            return None;
        }
        let bucket = self.bucket_of(contact.id);
        let last = self
            .replacements
            .iter()
            .rposition(|replacement| self.bucket_of(replacement.id) == bucket)?;
        Some(self.replacements.remove(last))
    }

    /// Appends at most `count` of the contacts closest to `target` to `out`, closest first. Bad contacts are included
    /// only if `with_bad` is set.
    pub fn closest(&self, target: Id, count: usize, with_bad: bool, out: &mut Vec<Contact<A>>) {
        let begin = out.len();
        let bucket = self.bucket_of(target);
        // The target's own bucket is closest. Next are all deeper buckets, whose contacts share equally many bits with
        // the target, and then the shallower buckets in turn.
        let mut take = |range: std::ops::Range<usize>| {
            let entries = self.entries[range].iter();
            let eligible = entries.filter(|entry| with_bad || !entry.is_bad());
            out.extend(eligible.map(|entry| entry.contact));
            out.len() - begin >= count
        };
        let mut has_enough = take(self.range(bucket));
        if !has_enough || planted!("distance-backwards") {
            has_enough = take(self.range(bucket).end..self.entries.len());
        }
        let mut before = bucket;
        while !has_enough && before > 0 {
            before -= 1;
            has_enough = take(self.range(before));
        }
        out[begin..].sort_unstable_by_key(|contact| distance(target, contact.id));
        out.truncate(begin + count);
    }

    /// Returns the depth of a bucket that has had no response for [`REFRESH_AFTER`], and marks it as refreshed.
    pub fn take_stale(&mut self, now: Nanos) -> Option<u32> {
        let is_stale = |bucket: &Bucket| bucket.touched.age(now) >= REFRESH_AFTER;
        if planted!("own-bucket-refreshed") {
            let others = self.buckets.len() - 1;
            let others = self.buckets[..others].iter_mut();
            for bucket in others.filter(|bucket| is_stale(bucket)) {
                bucket.touched = Tick::of(now);
            }
        }
        let stale = self.buckets.iter().position(is_stale)?;
        self.buckets[stale].touched = Tick::of(now);
        Some(stale as u32)
    }

    /// Returns the time at which the next bucket becomes stale.
    pub fn stale_at(&self) -> Nanos {
        let touched = self.buckets.iter().map(|bucket| bucket.touched).min();
        let touched = touched.expect("a table has at least one bucket");
        // A tick rounds the time down by up to its own length.
        (u64::from(touched.0) << Tick::BITS) + REFRESH_AFTER
    }

    /// Returns the minimum prefix length that the last bucket's contacts share with the node's id.
    pub fn depth(&self) -> u32 {
        self.buckets.len() as u32 - 1
    }

    /// Returns whether the table has no live contacts.
    pub fn is_deserted(&self) -> bool {
        self.entries.iter().all(Entry::is_bad)
    }

    /// Returns whether the table has fewer than `k` live contacts.
    pub fn is_sparse(&self, k: usize) -> bool {
        let alive = self.entries.iter().filter(|entry| !entry.is_bad());
        alive.take(k).count() < k
    }

    /// Checks the table's invariants.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub fn check(&self, config: &Config) {
        let mut before = 0;
        for bucket in 0..self.buckets.len() {
            let range = self.range(bucket);
            assert!(
                range.start == before && range.end >= before,
                "buckets are not contiguous"
            );
            before = range.end;
            assert!(
                range.len() <= self.capacity(bucket, config),
                "a bucket holds {} contacts, which exceeds its capacity",
                range.len()
            );
            for entry in &self.entries[range] {
                let shared = self.own.shared_bits(entry.contact.id) as usize;
                let is_last = bucket + 1 == self.buckets.len();
                assert!(
                    shared == bucket || (is_last && shared > bucket),
                    "contact is in the wrong bucket"
                );
                assert!(
                    entry.contact.id != self.own,
                    "table contains the node's own id"
                );
            }
        }
        assert_eq!(
            before,
            self.entries.len(),
            "buckets do not cover all entries"
        );
        let contacts = || self.entries.iter().map(|entry| &entry.contact);
        assert!(
            are_distinct(contacts().map(|contact| contact.id))
                && are_distinct(contacts().map(|contact| contact.address)),
            "duplicate contact"
        );
        assert!(
            self.replacements.len() <= MAX_REPLACEMENTS,
            "replacement cache exceeds its limit"
        );
    }

    /// Returns the heap usage in bytes.
    pub fn heap_bytes(&self) -> usize {
        self.entries.capacity() * size_of::<Entry<A>>()
            + self.buckets.capacity() * size_of::<Bucket>()
            + self.replacements.capacity() * size_of::<Contact<A>>()
    }
}

fn are_distinct<T: Ord>(values: impl Iterator<Item = T>) -> bool {
    let mut values = Vec::from_iter(values);
    values.sort_unstable();
    values.is_sorted_by(|a, b| a < b)
}
