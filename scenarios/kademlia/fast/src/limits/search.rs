//! Lookups among slow, silent and misnamed peers, against the documented rules for whom to query, when to retry and when
//! to stop.

use super::{
    Checked, MS, SECOND, Subject, expect,
    lookups::{Sent, draw_contacts, peer_address},
    random_bytes,
};
use holdfast_kademlia::{
    Config, Distance, Id, Message, Request, Step,
    krpc::{Body, Contact, ContactV4, Contacts, ErrorCode, Reply},
};
use holdfast_sim::draw::SeededRng;
use std::{collections::BTreeMap, net::SocketAddrV4};

const LOOKUPS: u32 = 60;
/// The timeouts of a node that allows for so many deviations that its soft timeout is the maximum.
const TIMEOUTS: [(u64, Status); 3] = [
    (2 * SECOND, Status::Slow),
    (4 * SECOND, Status::Late),
    (8 * SECOND, Status::Failed),
];
const MAX_NAMED: usize = 32;

struct Peer {
    id: Id,
    changes_id: bool,
    latency: u64,
    /// Queries that are sent before this time are lost.
    silent_until: u64,
    sends_error: bool,
    has_token: bool,
    named: Vec<ContactV4>,
}

impl Peer {
    fn id_at(&self, at: u64) -> Id {
        if self.changes_id {
            self.id.with_flipped((at % 101) as u32 + 50)
        } else {
            self.id
        }
    }

    fn respond(&self, sent: &Sent) -> Option<(u64, Vec<u8>)> {
        let mut reply = Reply::new(self.id_at(sent.at));
        reply.nodes = Some(Contacts::from(&self.named[..]));
        reply.token = self.has_token.then_some(b"token");
        let body = if self.sends_error {
            Body::Error(ErrorCode::Server.into())
        } else {
            Body::Reply(reply)
        };
        (sent.at >= self.silent_until).then(|| (self.latency, sent.response(body)))
    }
}

/// The progress of a query. It only increases.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Status {
    Unqueried,
    Waiting,
    Slow,
    Late,
    Failed,
    Responded,
}

struct Candidate {
    contact: ContactV4,
    path: usize,
    named_by: Option<u16>,
    status: Status,
    /// The indexes of the queries to it.
    queries: Vec<usize>,
    /// Whether it has reported this id itself.
    is_confirmed: bool,
    /// Whether its response lacks the token that the request needs.
    is_useless: bool,
}

struct Model<'a> {
    config: &'a Config,
    own: Id,
    target: Id,
    needs_token: bool,
    peers: &'a [Peer],
    candidates: BTreeMap<Distance, Candidate>,
    steps: Vec<Step<SocketAddrV4>>,
    is_cut_short: bool,
}

impl Model<'_> {
    fn shortlist(&self, path: usize) -> impl Iterator<Item = &Candidate> {
        self.candidates
            .values()
            .filter(move |candidate| candidate.path == path)
    }

    fn has(&self, address: SocketAddrV4, test: impl Fn(&Candidate) -> bool) -> bool {
        self.candidates
            .values()
            .any(|candidate| candidate.contact.address == address && test(candidate))
    }

    fn candidate(&mut self, contact: ContactV4) -> Option<&mut Candidate> {
        let found = self.candidates.get_mut(&contact.id.distance(self.target));
        found.filter(|candidate| candidate.contact == contact)
    }

    /// Adds a contact. A path keeps the closest 16k that it has not queried.
    fn learn(&mut self, contact: ContactV4, path: usize, named_by: Option<u16>) {
        let distance = contact.id.distance(self.target);
        let is_taken = self.has(contact.address, |known| known.status == Status::Responded);
        if contact.id == self.own || is_taken || self.candidates.contains_key(&distance) {
            return;
        }
        let candidate = Candidate {
            contact,
            path,
            named_by,
            status: Status::Unqueried,
            queries: Vec::new(),
            is_confirmed: false,
            is_useless: false,
        };
        self.candidates.insert(distance, candidate);

        let unqueried = self
            .shortlist(path)
            .filter(|known| known.status == Status::Unqueried);
        if let Some(id) = unqueried
            .skip(16 * self.config.k)
            .last()
            .map(|known| known.contact.id)
        {
            self.candidates.remove(&id.distance(self.target));
        }
    }

    /// Returns a late node that is closer than every responder, unless too many are silent for packet loss.
    fn retry(&self, path: usize) -> Option<&Candidate> {
        let count = |status| {
            self.shortlist(path)
                .filter(|candidate| candidate.status == status)
                .count()
        };
        let limit = match count(Status::Responded) {
            0 => self.config.k,
            responders if count(Status::Late) + count(Status::Failed) <= responders / 3 => {
                usize::MAX
            }
            _ => 0,
        };
        self.shortlist(path)
            .take(limit)
            .take_while(|candidate| candidate.status != Status::Responded)
            .find(|candidate| candidate.status == Status::Late && candidate.queries.len() == 1)
    }

    /// Returns the k closest nodes that are useful or may be, among those that are not as overdue as `cutoff`.
    fn closest(&self, path: usize, cutoff: Status) -> impl Iterator<Item = &Candidate> {
        self.shortlist(path)
            .filter(move |candidate| {
                !(cutoff..=Status::Failed).contains(&candidate.status) && !candidate.is_useless
            })
            .take(self.config.k)
    }

    fn has_converged(&self, path: usize) -> bool {
        self.retry(path).is_none()
            && self
                .closest(path, Status::Late)
                .all(|candidate| candidate.status == Status::Responded)
    }

    /// Returns the node that a path queries now. It has alpha slots for the closest nodes, and one more in all.
    fn due(&self, path: usize) -> Option<ContactV4> {
        let is_waiting = |candidate: &&Candidate| candidate.status == Status::Waiting;
        let has_slot = self.closest(path, Status::Slow).filter(is_waiting).count()
            < self.config.alpha
            && self.shortlist(path).filter(is_waiting).count() <= self.config.alpha;
        let unqueried = self
            .closest(path, Status::Slow)
            .find(|candidate| candidate.status == Status::Unqueried);
        let next = unqueried.or_else(|| self.retry(path))?;
        (has_slot && !self.has_converged(path)).then_some(next.contact)
    }

    fn send_due(&mut self, now: u64) {
        while let Some(contact) = (0..self.config.paths).find_map(|path| self.due(path)) {
            let is_repeated = self.has(contact.address, |candidate| {
                candidate.status != Status::Unqueried
            });
            let index = self.steps.len();
            let budget = self.config.lookup_queries;
            let next = self.candidate(contact).expect("it is on a shortlist");
            if is_repeated && next.queries.is_empty() && !next.is_confirmed {
                next.status = Status::Failed;
                continue;
            }
            if index == budget {
                self.is_cut_short = true;
                return;
            }
            next.status = Status::Waiting;
            next.queries.push(index);
            let step = Step {
                contact,
                named_by: next.named_by,
                path: next.path as u8,
                asked_after: now,
                answered_after: None,
            };
            self.steps.push(step);
        }
    }

    fn is_finished(&self) -> bool {
        let any = |status| {
            self.candidates
                .values()
                .any(|candidate| candidate.status == status)
        };
        if self.is_cut_short {
            return !any(Status::Waiting);
        }
        (0..self.config.paths).all(|path| self.has_converged(path))
            && (any(Status::Responded) || !any(Status::Late))
    }

    fn peer(&self, index: usize) -> usize {
        self.steps[index].contact.address.ip().octets()[3].into()
    }

    fn degrade(&mut self, index: usize, status: Status) {
        let queried = self
            .candidate(self.steps[index].contact)
            .expect("it was queried");
        if queried.queries.last() == Some(&index) && queried.status < status {
            queried.status = status;
        }
    }

    fn receive(&mut self, index: usize, now: u64) {
        let step = self.steps[index];
        let peer = &self.peers[self.peer(index)];
        let actual = Contact {
            id: peer.id_at(step.asked_after),
            ..step.contact
        };
        if peer.sends_error {
            return self.degrade(index, Status::Failed);
        }
        if actual != step.contact {
            // An address gets one chance under the id that it reports.
            if !self.has(actual.address, |candidate| candidate.is_confirmed) {
                self.learn(actual, step.path.into(), step.named_by);
                if let Some(renamed) = self.candidate(actual) {
                    renamed.is_confirmed = true;
                    if renamed.queries.is_empty() {
                        renamed.status = Status::Unqueried;
                    }
                }
            }
            return self.degrade(index, Status::Failed);
        }

        let is_useless = self.needs_token && !peer.has_token;
        let responder = self.candidate(actual).expect("it was queried");
        if responder.status != Status::Responded {
            (responder.status, responder.is_useless) = (Status::Responded, is_useless);
            self.steps[index].answered_after = Some(now);
            for contact in peer.named.iter().take(MAX_NAMED) {
                self.learn(*contact, step.path.into(), Some(index as u16));
            }
        }
    }

    /// Returns the duration of the search. `sent` only supplies the transaction ids, which order simultaneous timeouts.
    fn run(&mut self, sent: &[&Sent]) -> u64 {
        let mut events = BTreeMap::new();
        let mut now = 0;
        loop {
            let first = self.steps.len();
            self.send_due(now);
            for index in first..self.steps.len() {
                let message = sent
                    .get(index)
                    .and_then(|sent| Message::decode(&sent.datagram).ok());
                let transaction = message.map(|message| message.transaction);
                events.extend(
                    TIMEOUTS.map(|(after, status)| ((now + after, transaction, index), status)),
                );
                let peer = &self.peers[self.peer(index)];
                if now >= peer.silent_until && peer.latency <= TIMEOUTS[2].0 {
                    events.insert((now + peer.latency, None, index), Status::Responded);
                }
            }
            let Some(((at, _, index), status)) = events.pop_first().filter(|_| !self.is_finished())
            else {
                return now;
            };
            now = at;
            match status {
                Status::Responded => self.receive(index, now),
                status => self.degrade(index, status),
            }
        }
    }
}

fn draw_peers(contacts: &[ContactV4], own: Id, rng: &mut SeededRng) -> Vec<Peer> {
    let [dead, slow, misnamed] = [(); 3].map(|()| *rng.pick(&[0.0, 0.1, 0.1, 0.3, 0.9]));
    // Only the peers with even indexes lose single queries, so a retry never fails before the original does.
    let mut advertised = contacts.to_vec();
    for peer in (1..contacts.len()).step_by(2) {
        if rng.chance(misnamed) {
            let id = [Id::new(random_bytes(rng)), own, rng.pick(contacts).id];
            advertised.push(Contact {
                id: *rng.pick(&id),
                address: peer_address(peer),
            });
        }
    }
    let count = rng.magnitude(2, MAX_NAMED as u64 + 8);
    let draw = |(index, contact): (usize, &ContactV4)| {
        let is_odd = index % 2 == 1;
        let silence = if is_odd {
            u64::MAX
        } else {
            rng.magnitude(SECOND, 60 * SECOND)
        };
        let longest = if rng.chance(slow) { 9 * SECOND } else { SECOND };
        Peer {
            id: if is_odd && rng.chance(0.03) {
                own
            } else {
                contact.id
            },
            changes_id: is_odd && rng.chance(misnamed / 3.0),
            latency: rng.range(MS, longest),
            silent_until: if rng.chance(dead) { silence } else { 0 },
            sends_error: is_odd && rng.chance(0.1),
            has_token: rng.chance(0.7),
            named: (0..count).map(|_| *rng.pick(&advertised)).collect(),
        }
    };
    contacts.iter().enumerate().map(draw).collect()
}

fn check_lookup(config: &Config, rng: &mut SeededRng) -> Checked {
    let mut subject = Subject::new(config.clone(), rng);
    let own = subject.node.id();
    let target = own.with_flipped(*rng.pick(&[0, 100]));
    let contacts = draw_contacts(rng.magnitude(3, 60), target, rng);
    let peers = draw_peers(&contacts, own, rng);
    for _ in 0..rng.magnitude(1, 12) {
        subject.node.adopt(subject.now, *rng.pick(&contacts));
    }
    // The node needs a round-trip time to derive its timeouts from.
    subject.drive(Some(Request::FindNode { target }), |sent| {
        Some((
            MS,
            sent.response(Body::Reply(Reply::new(contacts[sent.peer].id))),
        ))
    });

    let needs_token = rng.chance(0.3);
    let mut model = Model {
        config,
        own,
        target,
        needs_token,
        peers: &peers,
        candidates: BTreeMap::new(),
        steps: Vec::new(),
        is_cut_short: false,
    };
    let mut known = Vec::from_iter(subject.node.table().contacts());
    known.sort_by_key(|contact| contact.id.distance(target));
    let named = &rng.pick(&peers).named[..rng.range(0, 3) as usize];
    for seeds in [&known[..], named] {
        let seeds = seeds.iter().filter(|contact| contact.id != own);
        for (index, contact) in seeds.take(4 * config.k * config.paths).enumerate() {
            model.learn(*contact, index % config.paths, None);
        }
    }

    let announce = Request::Announce {
        info_hash: target,
        port: None,
        is_seed: false,
    };
    subject.start(
        if needs_token {
            announce
        } else {
            Request::FindNode { target }
        },
        named,
    );
    let is_search = |sent: &&Sent| sent.target() == Some(target);
    let traffic = subject.drive(None, |sent| {
        if is_search(&sent) {
            return peers[sent.peer].respond(sent);
        }
        Some((MS, sent.response(Body::Error(ErrorCode::Server.into()))))
    });
    let sent = Vec::from_iter(traffic.sent.iter().filter(is_search));
    let elapsed = model.run(&sent);

    expect(
        "the times and destinations of a lookup's queries",
        Vec::from_iter(
            model
                .steps
                .iter()
                .map(|step| (step.asked_after, step.contact.address)),
        ),
        Vec::from_iter(sent.iter().map(|sent| (sent.at, sent.to))),
    )?;
    let responders = model
        .candidates
        .values()
        .filter(|candidate| candidate.status == Status::Responded);
    let closest = Vec::from_iter(responders.map(|candidate| candidate.contact).take(config.k));
    // A response may still arrive while the stores are in flight, so only their absence makes the report exact.
    let report = traffic.finished.map(|end| {
        let details = (!needs_token).then_some((end.closest, end.steps));
        (end.found_after, end.is_cut_short, details)
    });
    let details = (!needs_token).then_some((closest, model.steps));
    expect(
        "a lookup's duration, whether it was cut short, its result and its steps",
        Some((elapsed, model.is_cut_short, details)),
        report,
    )
}

pub fn check(rng: &mut SeededRng) -> Checked {
    (0..LOOKUPS).try_for_each(|_| {
        let config = Config {
            k: *rng.pick(&[1, 1, 2, 3, 4, 8]),
            alpha: rng.range(1, 4) as usize,
            paths: *rng.pick(&[1, 1, 2, 3]),
            lookup_queries: *rng.pick(&[3, 8, 128, 128, 128]),
            deviations: 1_000_000,
            ..Config::default()
        };
        check_lookup(&config, rng)
    })
}
