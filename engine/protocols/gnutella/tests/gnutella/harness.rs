//! One servent whose peers the test plays.

use holdfast_gnutella::{
    Action, Config, Event, Guid, Library, LinkId, Outbox, Role, SECOND, Servent, Sha1, SharedFile,
    Turn,
    qrp::{self, Table, Width},
    wire::{self, Extensions, HEADER_BYTES, Header, Query, kind},
};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use std::{collections::BTreeMap, net::SocketAddrV4, sync::Arc};

pub const OK: &[u8] = b"GNUTELLA/0.6 200 OK\r\n\r\n";

pub struct Harness {
    pub servent: Servent,
    pub now: u64,
    pub events: Vec<Event>,
    pub calls: Vec<(LinkId, SocketAddrV4)>,
    rng: ChaCha8Rng,
    written: BTreeMap<LinkId, Vec<u8>>,
}

pub fn address(text: &str) -> SocketAddrV4 {
    text.parse().expect("an address")
}

pub fn library(names: &[&str]) -> Library {
    let file = |(number, name): (u8, &&str)| {
        Arc::new(SharedFile {
            name: name.to_string(),
            size: 35,
            sha1: Sha1([number; 20]),
        })
    };
    Library::new((0..).zip(names).map(file).collect())
}

pub fn query(id: u8, ttl: u8, hops: u8, text: &str) -> Vec<u8> {
    let query = Query {
        flags: Query::FLAGS,
        text: text.as_bytes(),
        extensions: Extensions::default(),
    };
    Header {
        id: Guid([id; 16]),
        kind: kind::QUERY,
        ttl,
        hops,
    }
    .message(&query.to_bytes())
}

pub fn table(words: &[&str]) -> Vec<u8> {
    let table = Table::new(14, words.iter().map(|word| holdfast_gnutella::hash(word)));
    let parts = [qrp::reset(14)]
        .into_iter()
        .chain(qrp::patch(None, &table, Width::Nibbles));
    parts
        .flat_map(|part| Header::direct(Guid::default(), kind::TABLE).message(&part))
        .collect()
}

pub fn messages(mut bytes: &[u8]) -> Vec<(Header, Vec<u8>)> {
    let mut all = Vec::new();
    while let Some((header, payload)) = wire::split(bytes).expect("messages") {
        bytes = &bytes[HEADER_BYTES + payload.len()..];
        all.push((header, payload.to_vec()));
    }
    assert!(bytes.is_empty(), "half a message");
    all
}

impl Harness {
    pub fn new(role: Role) -> Harness {
        Harness::at(
            "9.9.9.9:6346",
            Config {
                role,
                ..Config::default()
            },
        )
    }

    pub fn at(own: &str, config: Config) -> Harness {
        let mut rng = ChaCha8Rng::seed_from_u64(own.len() as u64);
        let now = 1_000 * SECOND;
        let servent = Servent::new(
            Arc::new(config),
            address(own),
            &mut Turn {
                now,
                rng: &mut rng,
                out: &mut Outbox::default(),
            },
        );
        Harness {
            servent,
            now,
            events: Vec::new(),
            calls: Vec::new(),
            rng,
            written: BTreeMap::new(),
        }
    }

    pub fn act<T>(&mut self, act: impl FnOnce(&mut Servent, &mut Turn<'_>) -> T) -> T {
        let mut out = Outbox::default();
        let result = act(
            &mut self.servent,
            &mut Turn {
                now: self.now,
                rng: &mut self.rng,
                out: &mut out,
            },
        );
        for action in out.actions {
            match action {
                Action::Send { link, range } => self
                    .written
                    .entry(link)
                    .or_default()
                    .extend(&out.bytes[range]),
                Action::Connect { link, to } => self.calls.push((link, to)),
                Action::Close { .. } => {}
            }
        }
        self.events.extend(out.events);
        result
    }

    pub fn pass(&mut self, time: u64) {
        let until = self.now + time;
        while self.servent.wake_at() <= until {
            self.now = self.servent.wake_at().max(self.now + 1);
            self.act(|servent, turn| servent.wake(turn));
        }
        self.now = self.now.max(until);
    }

    pub fn share(&mut self, names: &[&str]) {
        self.act(|servent, turn| servent.set_library(turn, library(names)));
    }

    pub fn accept(&mut self, from: &str) -> LinkId {
        self.act(|servent, turn| servent.accepted(turn, address(from)))
            .expect("there is room")
    }

    /// Lets the servent call an address, and returns the link with the greeting written.
    pub fn call(&mut self, to: &str) -> LinkId {
        self.act(|servent, turn| servent.add_peer(turn, address(to)));
        self.pass(0);
        let (link, _) = self.calls.pop().expect("it calls");
        self.act(|servent, turn| servent.connected(turn, link));
        link
    }

    /// Opens a link from a peer with these headers, and discards what the servent has said so far.
    pub fn open(&mut self, from: &str, headers: &str) -> LinkId {
        let link = self.accept(from);
        self.give(
            link,
            &[
                format!("GNUTELLA CONNECT/0.6\r\n{headers}\r\n").as_bytes(),
                OK,
            ]
            .concat(),
        );
        assert!(
            self.take(link).starts_with(b"GNUTELLA/0.6 200"),
            "{:?}",
            self.events
        );
        link
    }

    pub fn leaf(&mut self, from: &str, words: &[&str]) -> LinkId {
        let link = self.open(from, "X-Ultrapeer: False\r\nX-Query-Routing: 0.2\r\n");
        self.give(link, &table(words));
        link
    }

    pub fn ultrapeer(&mut self, from: &str) -> LinkId {
        self.open(
            from,
            &format!(
                "X-Ultrapeer: True\r\nX-Degree: 32\r\nX-Ext-Probes: 0.1\r\nListen-IP: {from}\r\n"
            ),
        )
    }

    pub fn give(&mut self, link: LinkId, bytes: &[u8]) {
        self.act(|servent, turn| servent.received(turn, link, bytes));
    }

    /// Takes the bytes that the servent has written on a link.
    pub fn take(&mut self, link: LinkId) -> Vec<u8> {
        self.written.remove(&link).unwrap_or_default()
    }

    /// Takes the messages on a link, and returns those of one kind.
    pub fn sent(&mut self, link: LinkId, kind: u8) -> Vec<(Header, Vec<u8>)> {
        messages(&self.take(link))
            .into_iter()
            .filter(|(header, _)| header.kind == kind)
            .collect()
    }

    /// The reason for which a link has ended.
    pub fn end_of(&self, target: LinkId) -> Option<&str> {
        self.events.iter().find_map(|event| match event {
            Event::Closed { link, reason, .. } if *link == target => Some(reason.as_str()),
            _ => None,
        })
    }
}
