//! Hours in the life of one node whose peers fail and recover: its bootstraps, self-lookups, refreshes and pings.
//!
//! Peers respond at once, with an error while they are failing, so the node is idle whenever a timer expires.

use super::{
    Checked, MINUTE, SECOND, Subject, expect,
    lookups::{Sent, draw_contacts, peer_address},
    server::encode,
};
use holdfast_kademlia::{
    Config, ContactOutcome, Message,
    krpc::{Body, Call, ContactV4, Contacts, ErrorCode, Query, Reply},
};
use holdfast_sim::draw::SeededRng;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const NODES: u32 = 8;
const TIMERS: u32 = 50;
/// The index of a bootstrap address that always fails.
const SEED: usize = 200;
const MIN_BACKOFF: u64 = 5 * SECOND;
const MAX_BACKOFF: u64 = 5 * MINUTE;
const INTERVAL: u64 = 15 * MINUTE;
const MAX_JITTER: u64 = INTERVAL / 10;
/// The number of random choices after which each half of their range has been chosen.
const ENOUGH_CHOICES: usize = 40;

/// For each random choice of a node, whether it was in the upper half of its range.
#[derive(Default)]
struct Choices {
    jitters: Vec<bool>,
    last_bucket_targets: Vec<bool>,
}

struct Network {
    subject: Subject,
    /// The peers, closest to the node first.
    contacts: Vec<ContactV4>,
    failing: BTreeSet<usize>,
    /// The time of each peer's last response or error.
    verified: BTreeMap<usize, u64>,
    /// The time at which the node bootstraps again if it still has fewer than k live contacts.
    bootstrap_at: Option<u64>,
    backoff: u64,
    has_joined: bool,
    /// Whether the second self-lookup after joining is pending.
    is_new: bool,
    last_self_lookup: u64,
}

fn peers_of(sent: &[Sent], test: impl Fn(&Sent) -> bool) -> BTreeSet<usize> {
    sent.iter()
        .filter(|sent| test(sent))
        .map(|sent| sent.peer)
        .collect()
}

fn is_ping(sent: &Sent) -> bool {
    sent.call() == Call::Ping
}

fn indexes(contacts: impl Iterator<Item = ContactV4>) -> BTreeSet<usize> {
    contacts
        .map(|contact| contact.address.ip().octets()[3].into())
        .collect()
}

impl Network {
    fn is_sparse(&self) -> bool {
        self.subject
            .node
            .table()
            .is_sparse(self.subject.node.config().k)
    }

    /// Responds to these queries and to all that follow, and checks that the node pings whom its table asks for.
    fn respond(&mut self, sent: Vec<Sent>) -> Checked {
        let mut queue = VecDeque::from(sent);
        for _ in 0..10_000 {
            let Some(sent) = queue.pop_front() else { break };
            let now = self.subject.now;
            let mut table = self.subject.node.table().clone();
            let mut body = Body::Error(ErrorCode::Server.into());
            let pinged = match self.contacts.get(sent.peer) {
                None => None,
                Some(contact) if self.failing.contains(&sent.peer) => table.failed(contact),
                Some(contact) => {
                    let nodes = Some(Contacts::from(&self.contacts[..]));
                    body = Body::Reply(Reply {
                        nodes,
                        ..Reply::new(contact.id)
                    });
                    let was_deserted = table.is_deserted();
                    let outcome =
                        table.record_response(now, *contact, None, self.subject.node.config());
                    if was_deserted || outcome == ContactOutcome::Entered {
                        self.backoff = MIN_BACKOFF;
                    }
                    if let ContactOutcome::Spare(questionable) = outcome {
                        questionable
                    } else {
                        None
                    }
                }
            };
            self.subject.receive(sent.to, &sent.response(body));
            self.verified.insert(sent.peer, now);
            if self.is_sparse() {
                self.bootstrap_at.get_or_insert(now + self.backoff);
            }

            let next = self.subject.take_sent(0, 0);
            expect(
                "the replacement or questionable contact that is pinged",
                indexes(pinged.into_iter()),
                peers_of(&next, is_ping),
            )?;
            queue.extend(next);
        }
        let node = &self.subject.node;
        expect(
            "the lookups and queries after all responses",
            (0, 0),
            (node.lookups(), node.queries()),
        )
    }

    /// Checks that a peer that sends queries is pinged once, unless it is verified and the table has no room for it.
    fn check_visit(&mut self, peer: usize) -> Checked {
        let contact = self.contacts[peer];
        let node = &self.subject.node;
        let has_room = node.table().has_room_for(contact.id, node.config());
        let age = self
            .verified
            .get(&peer)
            .map_or(u64::MAX, |at| self.subject.now - at);
        for _ in 0..2 {
            let ping = Message::query(b"t", Query::new(contact.id, Call::Ping));
            self.subject.receive(contact.address, &encode(ping));
        }
        let mut sent = self.subject.take_sent(0, 0);
        sent.retain(|sent| super::reply(&sent.datagram).is_none());
        let allowed = usize::from(has_room || age >= 20 * MINUTE)
            ..=usize::from(has_room || age >= 10 * MINUTE);
        expect(
            "the pings to a peer that has sent two queries",
            sent.len().clamp(*allowed.start(), *allowed.end()),
            sent.len(),
        )?;
        self.respond(sent)
    }

    /// Checks that a self-lookup starts with the closest contacts and, unless it bootstraps, with distant ones too.
    fn check_self_lookup(&self, queried: &BTreeSet<usize>, has_distant: bool) -> Checked {
        let table = self.subject.node.table();
        let config = self.subject.node.config();
        let bad = indexes(table.bad());
        let live = &indexes(table.contacts()) - &bad;
        let pool = if live.is_empty() { &bad } else { &live };
        let near = BTreeSet::from_iter(pool.iter().copied().take(config.alpha));
        let distant =
            BTreeSet::from_iter(live.iter().copied().skip(config.k).filter(|_| has_distant));
        expect(
            "the close contacts that a self-lookup starts with, and the number of distant ones",
            (near, distant.len().min(config.alpha)),
            (queried - &distant, (queried & &distant).len()),
        )
    }

    /// Checks that each stale bucket gets a lookup of an id in its range.
    fn check_refreshes(&self, stale: Vec<u32>, sent: &[Sent], choices: &mut Choices) -> Checked {
        let own = self.subject.node.id();
        let last = self.subject.node.table().depth();
        let targets = BTreeSet::from_iter(
            sent.iter()
                .filter_map(Sent::target)
                .filter(|target| *target != own),
        );
        let mut depths = Vec::from_iter(targets.iter().map(|target| own.shared_bits(*target)));
        depths.sort_unstable();
        let deepest = depths.last().filter(|depth| **depth >= last);
        choices
            .last_bucket_targets
            .extend(deepest.map(|depth| *depth > last));
        expect(
            "the refreshed buckets",
            stale,
            depths.iter().map(|depth| last.min(*depth)).collect(),
        )
    }

    fn check_timer(&mut self, choices: &mut Choices) -> Checked {
        let node = &self.subject.node;
        let own = node.id();
        let now = node.wake_at();
        let mut table = node.table().clone();
        let self_lookup_by = self.last_self_lookup + INTERVAL;
        let deadline = self_lookup_by
            .min(table.stale_at())
            .min(self.bootstrap_at.unwrap_or(u64::MAX));
        expect("the time of the next timer", now.min(deadline), now)?;
        let stale = Vec::from_iter(std::iter::from_fn(|| table.take_stale(now, node.config())));
        let is_retry = self.bootstrap_at.take_if(|at| *at == now).is_some();
        let bootstraps = is_retry && self.is_sparse();
        let is_second = is_retry && std::mem::take(&mut self.is_new);
        let is_periodic = now == self_lookup_by || (!is_retry && stale.is_empty());
        if bootstraps {
            self.bootstrap_at = Some(now + self.backoff);
            self.backoff = MAX_BACKOFF.min(2 * self.backoff);
        }
        if !stale.is_empty() && self.is_sparse() {
            self.bootstrap_at.get_or_insert(now + self.backoff);
        }
        if is_periodic {
            let jitter = self_lookup_by - now;
            expect(
                "the jitter of a self-lookup",
                jitter.min(MAX_JITTER),
                jitter,
            )?;
            choices.jitters.push(jitter > MAX_JITTER / 2);
            self.last_self_lookup = now;
        }

        self.subject.now = now;
        self.subject.wake();
        let sent = self.subject.take_sent(0, 0);
        let mut queried = peers_of(&sent, |sent| sent.target() == Some(own));
        expect(
            "whether the node bootstraps",
            bootstraps && self.has_joined,
            queried.remove(&SEED),
        )?;
        expect(
            "whether the node looks up its own id",
            bootstraps || is_second || is_periodic,
            !queried.is_empty(),
        )?;
        if !queried.is_empty() {
            self.check_self_lookup(&queried, !bootstraps)?;
        }
        let bad = indexes(table.bad());
        let pinged = peers_of(&sent, is_ping);
        let revivals = if is_periodic { bad.len().min(4) } else { 0 };
        expect(
            "the pinged contacts, and the bad ones among them",
            [revivals; 2],
            [pinged.len(), (&pinged & &bad).len()],
        )?;
        self.check_refreshes(stale, &sent, choices)?;
        self.respond(sent)
    }
}

fn check_node(choices: &mut Choices, rng: &mut SeededRng) -> Checked {
    let k = rng.range(2, 4) as usize;
    let alpha = rng.range(1, k as u64 + 1) as usize;
    let mut subject = Subject::new(
        Config {
            k,
            alpha,
            ..Config::default()
        },
        rng,
    );
    let own = subject.node.id();
    let contacts = draw_contacts(rng.magnitude(2, 24), own, rng);
    let created = subject.now;
    subject.node.adopt(created, *rng.pick(&contacts));
    // An odd delay keeps the bootstrap timer from coinciding with the first periodic self-lookup.
    subject.now += rng.range(0, SECOND) | 1;
    let has_joined = rng.chance(0.7);
    if has_joined {
        subject.join(&[peer_address(SEED)]);
    }
    let sent = subject.take_sent(0, 0);
    let mut network = Network {
        bootstrap_at: has_joined.then_some(subject.now + MIN_BACKOFF),
        subject,
        contacts,
        failing: BTreeSet::new(),
        verified: BTreeMap::new(),
        backoff: MIN_BACKOFF << u32::from(has_joined),
        has_joined,
        is_new: has_joined,
        last_self_lookup: created,
    };
    network.respond(sent)?;

    let count = network.contacts.len();
    for _ in 0..TIMERS {
        if rng.chance(0.1) {
            let share = *rng.pick(&[0.0, 0.3, 0.7, 1.0]);
            network.failing = (0..count).filter(|_| rng.chance(share)).collect();
        }
        network.check_timer(choices)?;
        if rng.chance(0.5) {
            network.check_visit(rng.range(0, count as u64) as usize)?;
        }
    }
    Ok(())
}

pub fn check(rng: &mut SeededRng) -> Checked {
    let mut choices = Choices::default();
    for _ in 0..NODES {
        let first = choices.jitters.len();
        check_node(&mut choices, rng)?;
        // The first interval has no jitter.
        choices
            .jitters
            .drain(first..choices.jitters.len().min(first + 1));
    }
    let is_spread = |halves: &[bool]| {
        halves.len() < ENOUGH_CHOICES || (halves.contains(&true) && halves.contains(&false))
    };
    expect(
        "whether the jitter of self-lookups and the targets in the last bucket cover their ranges",
        [true; 2],
        [
            is_spread(&choices.jitters),
            is_spread(&choices.last_bucket_targets),
        ],
    )
}
