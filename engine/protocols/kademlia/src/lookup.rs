//! An iterative lookup (Maymounkov and Mazières 2002, section 2.3): queries the closest known nodes for closer ones
//! until the closest have responded.
//!
//! A node that exceeds its soft timeout, derived from earlier round-trip times, gives up its concurrency slot: another
//! node is queried in parallel, but a late response still counts. A lookup does not finish until the closest nodes have
//! had twice that time. At that point, a silent node that is closer than all responders is retried once, in case a
//! datagram was lost. A queried entry is never dropped from the shortlist. With disjoint paths, each path has its own
//! shortlist and no node is queried on two of them.

use crate::{
    Distance, Id,
    config::{Config, distance},
    item::{Found, MutableItem},
    krpc::{Contact, Endpoint, Item, Reply},
    output::{Event, Finished, LookupId, Outbox, Step},
    request::Request,
    secure_id,
    time::Nanos,
};
use holdfast_planted::planted;

/// The maximum number of unqueried candidates per path, in multiples of k. Malicious nodes must advertise this many
/// closer fake contacts to displace the honest ones.
const CANDIDATES_PER_K: usize = 16;
/// The number of routing table contacts that seed a path, in multiples of k.
pub(crate) const SEED_CONTACTS: usize = 4;
/// Up to one silent node per this many responders is attributed to packet loss. Beyond that, silent nodes are presumed
/// dead.
const RESPONDERS_PER_LOSS: usize = 3;
/// The maximum size of a token stored inline. Longer tokens are boxed.
const SHORT_TOKEN: usize = 22;

/// A write token received from another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Token {
    None,
    Short(u8, [u8; SHORT_TOKEN]),
    Long(Box<[u8]>),
}

impl Token {
    pub fn of(bytes: Option<&[u8]>) -> Token {
        match bytes {
            None => Token::None,
            Some(bytes) if bytes.len() <= SHORT_TOKEN => {
                let mut short = [0; SHORT_TOKEN];
                short[..bytes.len()].copy_from_slice(bytes);
                Token::Short(bytes.len() as u8, short)
            }
            Some(bytes) => Token::Long(bytes.into()),
        }
    }

    pub fn bytes(&self) -> Option<&[u8]> {
        match self {
            Token::None => None,
            Token::Short(length, bytes) => Some(&bytes[..usize::from(*length)]),
            Token::Long(bytes) => Some(bytes),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// Not yet queried.
    Fresh,
    /// Queried, and within the soft timeout.
    InFlight,
    /// Queried, and past the soft timeout.
    Slow,
    /// Queried, and so overdue that the lookup no longer waits for it.
    Late,
    /// Responded.
    Responded,
    /// No response is expected.
    Failed,
}

impl State {
    /// Returns whether the node was queried and did not respond in time.
    fn is_overdue(self) -> bool {
        matches!(self, State::Slow | State::Late | State::Failed)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Candidate<A> {
    pub contact: Contact<A>,
    pub distance: Distance,
    pub state: State,
    /// The step that last queried this node.
    pub step: Option<u16>,
    /// Whether the query was retried.
    pub is_retried: bool,
    /// The step whose response returned this node.
    pub named_by: Option<u16>,
    /// Whether the node reported this id itself, in response to a query for another id at its address.
    pub has_shown: bool,
    pub token: Token,
}

impl<A> Candidate<A> {
    /// Returns whether the node responded without a token, so that nothing can be stored on it.
    fn lacks_token(&self) -> bool {
        self.state == State::Responded && self.token.bytes().is_none()
    }
}

/// The version of a mutable item that a node already holds during a put.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Version<A> {
    pub at: A,
    pub sequence: i64,
    /// Whether it is the version that is being put.
    is_same: bool,
}

/// The phase of a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Searching for the closest nodes.
    Finding,
    /// Waiting for the closest nodes to acknowledge the store requests.
    Storing,
}

/// A lookup.
#[derive(Clone, Debug)]
pub(crate) struct Lookup<A> {
    pub id: LookupId,
    pub target: Id,
    pub request: Request,
    pub stage: Stage,
    pub began: Nanos,
    pub found_after: Nanos,
    pub replies: u32,
    pub stored: u32,
    pub awaited: u32,
    pub rejections: Vec<(i64, u32)>,
    pub steps: Vec<Step<A>>,
    pub is_cut_short: bool,
    /// The highest sequence number reported for a mutable item.
    pub version: Option<i64>,
    /// Whether an item has been reported.
    pub has_reported_item: bool,
    /// Whether the lookup has found its value and can stop.
    pub is_satisfied: bool,
    /// The peers reported so far.
    pub reported_peers: Vec<std::net::SocketAddr>,
    /// For a mutable put, the versions that nodes already hold.
    pub versions: Vec<Version<A>>,
    /// One shortlist per path, closest first.
    pub paths: Vec<Vec<Candidate<A>>>,
}

impl<A: Endpoint> Lookup<A> {
    pub fn new(id: LookupId, target: Id, request: Request, now: Nanos, paths: usize) -> Self {
        Lookup {
            id,
            target,
            request,
            stage: Stage::Finding,
            began: now,
            found_after: 0,
            replies: 0,
            stored: 0,
            awaited: 0,
            rejections: Vec::new(),
            steps: Vec::new(),
            is_cut_short: false,
            version: None,
            has_reported_item: false,
            is_satisfied: false,
            reported_peers: Vec::new(),
            versions: Vec::new(),
            paths: vec![Vec::new(); paths.max(1)],
        }
    }

    /// Returns the heap usage in bytes, excluding boxed tokens and the value to store.
    pub fn heap_bytes(&self) -> usize {
        let candidates: usize = self.paths.iter().map(Vec::capacity).sum();
        self.paths.capacity() * size_of::<Vec<Candidate<A>>>()
            + candidates * size_of::<Candidate<A>>()
            + self.steps.capacity() * size_of::<Step<A>>()
            + self.rejections.capacity() * size_of::<(i64, u32)>()
            + self.reported_peers.capacity() * size_of::<std::net::SocketAddr>()
            + self.versions.capacity() * size_of::<Version<A>>()
    }

    /// Distributes the initial contacts round-robin across the paths, closest first.
    pub fn seed_paths(&mut self, contacts: &[Contact<A>], config: &Config) {
        let paths = self.paths.len();
        for (index, contact) in contacts.iter().enumerate() {
            self.offer(index % paths, *contact, None, config);
        }
    }

    /// Adds a path that starts with these contacts, and removes them from the other paths.
    pub fn add_disjoint_path(&mut self, contacts: &[Contact<A>], config: &Config) {
        for path in &mut self.paths {
            path.retain(|known| !contacts.contains(&known.contact));
        }
        let path = self.paths.len();
        self.paths.push(Vec::new());
        for contact in contacts {
            self.offer(path, *contact, None, config);
        }
    }

    /// Returns whether this id is already a candidate, or another node has responded from its address. An address that
    /// was only advertised does not count, since that contact may be stale or fake.
    pub fn is_known(&self, contact: &Contact<A>) -> bool {
        self.paths.iter().flatten().any(|known| {
            let is_same_address = known.contact.address == contact.address;
            known.contact.id == contact.id || (is_same_address && known.state == State::Responded)
        })
    }

    /// Returns whether this address has already been queried.
    fn is_queried(&self, address: A) -> bool {
        let mut all = self.paths.iter().flatten();
        all.any(|known| known.contact.address == address && known.state != State::Fresh)
    }

    /// Adds `contact`, which responded from the address at which `expected_contact` was queried. This is accepted once per
    /// address, so a node that keeps changing its id is not queried forever.
    pub fn shown(&mut self, expected_contact: &Contact<A>, contact: Contact<A>, config: &Config) {
        let Some((path, index)) = self.find(expected_contact) else {
            return;
        };
        let mut all = self.paths.iter().flatten();
        if all.any(|known| known.has_shown && known.contact.address == contact.address) {
            return;
        }
        let named_by = self.paths[path][index].named_by;
        self.offer(path, contact, named_by, config);
        if let Some((path, index)) = self.find(&contact) {
            let candidate = &mut self.paths[path][index];
            candidate.has_shown = true;
            if candidate.step.is_none() {
                // The contact may have been advertised earlier and skipped because its address had already been
                // queried.
                candidate.state = State::Fresh;
            }
        }
    }

    /// Adds a candidate to a path's shortlist.
    pub fn offer(
        &mut self,
        path: usize,
        contact: Contact<A>,
        named_by: Option<u16>,
        config: &Config,
    ) {
        let distance = distance(self.target, contact.id);
        let list = &self.paths[path];
        // Most returned contacts are already known, or farther than all retained ones.
        let capacity = config.k * CANDIDATES_PER_K;
        let fresh = list.iter().filter(|c| c.state == State::Fresh);
        if fresh.count() >= capacity && list.last().is_some_and(|last| last.distance < distance) {
            return;
        }
        if self.is_known(&contact) {
            return;
        }
        let list = &mut self.paths[path];
        let index = list.partition_point(|known| known.distance < distance);
        list.insert(
            index,
            Candidate {
                contact,
                distance,
                state: State::Fresh,
                step: None,
                is_retried: false,
                named_by,
                has_shown: false,
                token: Token::None,
            },
        );
        if planted!("shortlist-drops-asked") {
            list.truncate(config.k * 2);
            return;
        }
        // Drop the farthest unqueried candidate. Queried candidates are never dropped.
        let fresh = list.iter().filter(|c| c.state == State::Fresh).count();
        if fresh > capacity
            && let Some(last) = list.iter().rposition(|c| c.state == State::Fresh)
        {
            list.remove(last);
        }
    }

    /// Returns a candidate's path and its index in that shortlist.
    pub fn find(&self, contact: &Contact<A>) -> Option<(usize, usize)> {
        self.paths.iter().enumerate().find_map(|(path, list)| {
            let index = list.iter().position(|known| known.contact == *contact)?;
            Some((path, index))
        })
    }

    /// Returns the next node to query, if a path has a free concurrency slot.
    pub fn next(&mut self, now: Nanos, config: &Config) -> Option<Contact<A>> {
        if self.stage != Stage::Finding || self.is_satisfied {
            return None;
        }
        for path in 0..self.paths.len() {
            if self.is_path_done(path, config) {
                continue;
            }
            let stores = self.stores();
            let list = &self.paths[path];
            let holds_up = |c: &&Candidate<A>| !(c.state.is_overdue() || stores && c.lacks_token());
            // Only in-flight queries to the closest nodes count towards alpha. Queries sent before closer nodes were
            // learned may use at most one extra slot.
            let is_in_flight = |c: &&Candidate<A>| c.state == State::InFlight;
            let alive = list.iter().filter(holds_up).take(config.k);
            let closest = alive.filter(is_in_flight).count();
            if closest >= config.alpha || list.iter().filter(is_in_flight).count() > config.alpha {
                continue;
            }
            // Pick an unqueried node among the k closest that may still respond.
            let mut counted = 0;
            let next = list.iter().position(|candidate| {
                counted += usize::from(holds_up(&candidate));
                counted <= config.k && candidate.state == State::Fresh
            });
            let again = || {
                let mut closest = list[..Self::retry_limit(list, config)].iter();
                closest.position(|c| c.state == State::Late && !c.is_retried)
            };
            let Some(next) = next.or_else(again) else {
                continue;
            };
            let candidate = &self.paths[path][next];
            let is_named = candidate.state == State::Fresh && !candidate.has_shown;
            if is_named && self.is_queried(candidate.contact.address) {
                // Query each address once, however many ids are advertised for it.
                self.paths[path][next].state = State::Failed;
                return self.next(now, config);
            }
            if self.steps.len() >= config.lookup_queries {
                self.is_cut_short = true;
                return None;
            }
            let step = self.steps.len() as u16;
            let candidate = &mut self.paths[path][next];
            candidate.is_retried = candidate.state == State::Late;
            candidate.state = State::InFlight;
            candidate.step = Some(step);
            self.steps.push(Step {
                contact: candidate.contact,
                named_by: candidate.named_by,
                path: path as u8,
                queried_after: now - self.began,
                responded_after: None,
            });
            return Some(candidate.contact);
        }
        None
    }

    /// Returns whether the request is an announce or a put.
    fn stores(&self) -> bool {
        matches!(self.request, Request::Announce { .. } | Request::Put(_))
    }

    /// Returns whether the k closest nodes, ignoring late and failed ones, have responded, or no candidates remain. For
    /// a store request, only nodes that returned a token count.
    fn is_path_done(&self, path: usize, config: &Config) -> bool {
        let stores = self.stores();
        let list = &self.paths[path];
        let retry_count = Self::retry_limit(list, config);
        let mut responded = 0;
        for (index, candidate) in list.iter().enumerate() {
            match candidate.state {
                State::Responded if stores && candidate.lacks_token() => {}
                State::Responded => responded += 1,
                State::Failed => {}
                State::Late if candidate.is_retried || index >= retry_count => {}
                _ => return false,
            }
            if responded == config.k {
                break;
            }
        }
        true
    }

    /// Returns how many of the closest candidates are retried when late: those closer than every responder, or none if
    /// so many are silent that packet loss is an unlikely cause.
    fn retry_limit(list: &[Candidate<A>], config: &Config) -> usize {
        let count = |is: fn(&State) -> bool| list.iter().filter(|c| is(&c.state)).count();
        let silent = count(|state| matches!(state, State::Late | State::Failed));
        let responded = count(|state| *state == State::Responded);
        if responded > 0 && silent * RESPONDERS_PER_LOSS > responded {
            return 0;
        }
        let nearest = list.iter().position(|c| c.state == State::Responded);
        nearest.unwrap_or(config.k.min(list.len()))
    }

    /// Records the response to the query sent at `sent`, and returns that query's step.
    pub fn record_response(
        &mut self,
        path: usize,
        index: usize,
        sent: Nanos,
        now: Nanos,
    ) -> Option<u16> {
        let candidate = &mut self.paths[path][index];
        candidate.state = State::Responded;
        self.replies += 1;
        let sent_after = sent - self.began;
        let is_of =
            |step: &Step<A>| step.contact == candidate.contact && step.queried_after == sent_after;
        let last = candidate.step?;
        let step = if is_of(&self.steps[usize::from(last)]) {
            last
        } else {
            // The response is to the original query, not to the retry.
            self.steps.iter().position(is_of)? as u16
        };
        candidate.step = Some(step);
        self.steps[usize::from(step)].responded_after = Some(now - self.began);
        Some(step)
    }

    /// Marks the node queried at `sent` as slow, late or failed. Slow and late apply only to its most recent query.
    pub fn worsen(&mut self, path: usize, index: usize, sent: Nanos, state: State) {
        let candidate = &mut self.paths[path][index];
        let Some(step) = candidate.step else { return };
        let is_last = self.steps[usize::from(step)].queried_after == sent - self.began;
        if candidate.state != State::Responded && (is_last || state == State::Failed) {
            candidate.state = state;
        }
    }

    /// Returns whether the search phase is complete.
    pub fn is_search_done(&self, config: &Config) -> bool {
        if self.is_satisfied {
            return true;
        }
        if self.is_cut_short {
            let is_in_flight = |c: &Candidate<A>| c.state == State::InFlight;
            return !self.paths.iter().flatten().any(is_in_flight);
        }
        let mut paths = 0..self.paths.len();
        let is_done = paths.all(|path| self.is_path_done(path, config));
        // If no node has responded yet, keep waiting for the slow ones.
        let has_slow = || {
            let mut all = self.paths.iter().flatten();
            all.any(|c| matches!(c.state, State::Slow | State::Late))
        };
        is_done && !(self.replies == 0 && has_slow())
    }

    /// Returns the k closest nodes that responded.
    pub fn closest(&self, config: &Config) -> Vec<&Candidate<A>> {
        let mut responders = self.responders_by_distance();
        responders.truncate(config.k);
        responders
    }

    fn responders_by_distance(&self) -> Vec<&Candidate<A>> {
        let all = self.paths.iter().flatten();
        let mut responders: Vec<&Candidate<A>> =
            all.filter(|c| c.state == State::Responded).collect();
        responders.sort_unstable_by_key(|candidate| candidate.distance);
        responders
    }

    /// Records the version that a node has of the item being put.
    pub fn note_version(&mut self, at: A, item: &Item<'_>) {
        if let Request::Put(put) = &self.request
            && let Some(signed) = &put.mutable
            && let Some(sequence) = item.sequence
        {
            let is_same = item.signature == Some(&signed.signature);
            self.versions.push(Version {
                at,
                sequence,
                is_same,
            });
        }
    }

    /// Returns the nodes that hold a version older than `cas`, provided that another node or the local node (whose
    /// version is `own`) holds version `cas`. These nodes missed an update and would reject every later one.
    pub fn missed(&self, own: Option<i64>) -> Vec<(A, i64)> {
        let Request::Put(put) = &self.request else {
            return Vec::new();
        };
        let Some(cas) = put.mutable.as_ref().and_then(|signed| signed.cas) else {
            return Vec::new();
        };
        let has_version = self.versions.iter().any(|version| version.sequence == cas);
        if !has_version && own != Some(cas) {
            return Vec::new();
        }
        let behind = self
            .versions
            .iter()
            .filter(|version| version.sequence < cas);
        behind
            .map(|version| (version.at, version.sequence))
            .collect()
    }

    /// Returns whether a node already holds the item being put.
    pub fn has_it(&self, at: A) -> bool {
        let mut versions = self.versions.iter();
        versions.any(|version| version.at == at && version.is_same)
    }

    /// Returns the first k nodes that responded.
    fn first(&self, config: &Config) -> Vec<&Candidate<A>> {
        let all = self.paths.iter().flatten();
        let mut responders: Vec<&Candidate<A>> =
            all.filter(|c| c.state == State::Responded).collect();
        let after = |step: u16| self.steps[usize::from(step)].responded_after;
        responders.sort_by_key(|candidate| candidate.step.and_then(after));
        responders.truncate(config.k);
        responders
    }

    /// Counts a store request that was rejected with this error code.
    pub fn record_rejection(&mut self, number: i64) {
        match self
            .rejections
            .iter_mut()
            .find(|(known, _)| *known == number)
        {
            Some((_, count)) => *count += 1,
            None => self.rejections.push((number, 1)),
        }
    }

    /// Returns the result of the lookup.
    pub fn finished(&self, now: Nanos, config: &Config) -> Finished<A> {
        let closest = self.closest(config);
        let nearest = closest.first().and_then(|closest| closest.step);
        let (hops, path) = self.referral_chain(nearest);
        let nearest = nearest.and_then(|step| self.steps[usize::from(step)].responded_after);
        Finished {
            lookup: self.id,
            target: self.target,
            closest: closest.into_iter().map(|c| c.contact).collect(),
            steps: self.steps.clone(),
            replies: self.replies,
            took: now - self.began,
            found_after: self.found_after,
            nearest_after: nearest.unwrap_or(self.found_after),
            path,
            hops,
            stored: self.stored,
            rejections: self.rejections.clone(),
            is_cut_short: self.is_cut_short,
        }
    }

    /// Returns the closest nodes that issued a token, with their tokens. Skips nodes whose ids do not match their
    /// addresses (BEP 42), unless they are the majority of responders.
    pub fn holders(&self, config: &Config) -> Vec<(Contact<A>, Token)> {
        let limit = if planted!("stored-at-one") {
            1
        } else {
            config.k
        };
        let closest = if planted!("stored-at-first") {
            self.first(config)
        } else {
            self.responders_by_distance()
        };
        let is_own =
            |c: &&Candidate<A>| secure_id::is_valid(c.contact.id, c.contact.address.ip_address());
        let enforces_secure_ids = closest.iter().filter(|c| is_own(c)).count() * 2 >= closest.len();
        let closest = closest
            .into_iter()
            .filter(|c| c.token.bytes().is_some() && (!enforces_secure_ids || is_own(c)))
            .take(limit);
        closest.map(|c| (c.contact, c.token.clone())).collect()
    }

    /// Returns the hop count and the total round-trip time of the referral chain that led to a step.
    pub fn referral_chain(&self, step: Option<u16>) -> (u32, Nanos) {
        let mut hops = 0;
        let mut elapsed = 0;
        let mut at = step;
        while let Some(step) = at {
            let step = &self.steps[usize::from(step)];
            hops += 1;
            elapsed += step
                .responded_after
                .map_or(0, |responded_after| responded_after - step.queried_after);
            at = step.named_by;
        }
        (hops, elapsed)
    }
}

/// Returns the item in a response if it verifies against the target.
fn found<'a>(item: &Item<'a>, target: Id, salt: &'a [u8]) -> Option<Found<'a>> {
    let found = Found::verify(item, target, salt).ok();
    if found.is_some() || !(planted!("item-unverified") || planted!("unsigned-list-believed")) {
        return found;
    }
    let value = item.value?;
    Some(match (item.key, item.sequence, item.signature) {
        (Some(key), Some(sequence), Some(signature)) => Found::Mutable(MutableItem {
            key,
            salt,
            sequence,
            value,
            signature,
        }),
        _ => Found::Immutable(value),
    })
}

/// The maximum number of peers that one lookup reports.
pub const MAX_PEERS: usize = 2_000;

impl<A: Endpoint> Lookup<A> {
    /// Emits events for the peers, item or samples in a response.
    pub fn take_values(&mut self, from: Contact<A>, reply: &Reply<'_>, out: &mut Outbox<A>) {
        let lookup = self.id;
        match &self.request {
            Request::GetPeers { .. } | Request::Announce { .. } => {
                let mut peers = Vec::new();
                for peer in reply.peers.iter() {
                    if self.reported_peers.len() >= MAX_PEERS {
                        break;
                    }
                    if let Err(index) = self.reported_peers.binary_search(&peer) {
                        self.reported_peers.insert(index, peer);
                        peers.push(peer);
                    }
                }
                if !peers.is_empty() {
                    out.events.push(Event::Peers { lookup, peers });
                }
            }
            Request::Get {
                target,
                salt,
                is_mutable,
            } => {
                let Some(found) = found(&reply.item, *target, salt) else {
                    return;
                };
                let (value, version) = match found {
                    Found::Immutable(value) => (value, None),
                    Found::Mutable(item) => (item.value, Some((item.sequence, *item.signature))),
                };
                let sequence = version.map(|(sequence, _)| sequence);
                let is_older = self.version > sequence && !planted!("last-item-told");
                if self.has_reported_item && (is_older || self.version == sequence) {
                    return;
                }
                self.has_reported_item = true;
                self.version = sequence;
                // For an immutable item, the first copy is sufficient.
                self.is_satisfied = !is_mutable && version.is_none();
                out.events.push(Event::Item {
                    lookup,
                    value: value.bytes().to_vec(),
                    version,
                });
            }
            Request::Sample { .. } => {
                if let Some(samples) = reply.samples {
                    out.events.push(Event::Samples {
                        lookup,
                        from,
                        ids: samples.ids.iter().take(MAX_PEERS).collect(),
                        total: samples.total,
                        interval: samples.interval,
                    });
                }
            }
            Request::FindNode { .. } | Request::Put(_) => {}
        }
    }
}
