//! KRPC messages of other implementations, many with one faulty field, against the rules of BEPs 5, 32, 33, 43, 44 and 51.

use super::{Checked, address, expect, swarms, terms::Term};
use holdfast_kademlia::{
    Id, Message,
    bencode::Raw,
    krpc::{
        AnnouncedPort, Body, Call, Contact, Contacts, Endpoint, ErrorCode, ErrorReply, Ids, Item,
        MutablePut, Peers, Put, Query, Reply, Samples, Scrape, Want,
    },
};
use holdfast_sim::draw::SeededRng;
use std::{
    net::{IpAddr, SocketAddr, SocketAddrV6},
    num::NonZeroU16,
};

const MESSAGES: u32 = 500;
const METHODS: [&str; 11] = [
    "ping",
    "find_node",
    "get_peers",
    "announce_peer",
    "announce_peer",
    "get",
    "put",
    "put",
    "put",
    "sample_infohashes",
    "vote",
];
const PROTOCOL_ERROR: i64 = 203;
const NO_RESPONSE: Option<i64> = None;

type Entries = Vec<(Vec<u8>, Term)>;

/// The entries of a dictionary. An accessor returns `None` for a value that is missing or has another type or size.
#[derive(Clone, Copy)]
struct Fields<'a>(&'a Entries);

impl<'a> Fields<'a> {
    fn get(self, key: &str) -> Option<&'a Term> {
        self.0
            .iter()
            .find(|entry| entry.0 == key.as_bytes())
            .map(|entry| &entry.1)
    }

    fn has_duplicate(self) -> bool {
        (1..self.0.len()).any(|at| self.0[..at].iter().any(|entry| entry.0 == self.0[at].0))
    }

    fn fields(self, key: &str) -> Option<Fields<'a>> {
        match self.get(key)? {
            Term::Dictionary(entries) => {
                Some(Fields(entries)).filter(|fields| !fields.has_duplicate())
            }
            _ => None,
        }
    }

    fn list(self, key: &str) -> Option<&'a [Term]> {
        match self.get(key)? {
            Term::List(terms) => Some(terms),
            _ => None,
        }
    }

    fn bytes(self, key: &str) -> Option<&'a [u8]> {
        match self.get(key)? {
            Term::Bytes(bytes) => Some(bytes),
            _ => None,
        }
    }

    fn at_most(self, key: &str, limit: usize) -> Option<&'a [u8]> {
        self.bytes(key).filter(|bytes| bytes.len() <= limit)
    }

    fn array<const N: usize>(self, key: &str) -> Option<&'a [u8; N]> {
        self.bytes(key)?.try_into().ok()
    }

    fn id(self, key: &str) -> Option<Id> {
        self.array(key).copied().map(Id::new)
    }

    fn number(self, key: &str) -> Option<i64> {
        match self.get(key)? {
            Term::Integer(digits) => digits.parse().ok(),
            _ => None,
        }
    }

    fn flag(self, key: &str) -> bool {
        matches!(self.get(key), Some(Term::Integer(_))) && self.number(key) != Some(0)
    }

    fn mutable(self) -> Option<MutablePut<'a>> {
        let natural = |key| self.number(key).filter(|number| *number >= 0);
        Some(MutablePut {
            key: self.array("k")?,
            salt: if self.get("salt").is_some() {
                self.bytes("salt")?
            } else {
                &[]
            },
            sequence: natural("seq")?,
            signature: self.array("sig")?,
            cas: if self.get("cas").is_some() {
                Some(natural("cas")?)
            } else {
                None
            },
        })
    }

    fn call(self, method: &'a [u8], value: Option<Raw<'a>>) -> Option<Call<'a>> {
        let wants = |terms: &[Term]| Want {
            ipv4: terms.contains(&Term::text("n4")),
            ipv6: terms.contains(&Term::text("n6")),
        };
        let want = self.list("want").map(wants);
        let token = self.at_most("token", 64);
        let target = self.id("target");
        let info_hash = self.id("info_hash");
        let port = self
            .number("port")
            .and_then(|port| NonZeroU16::new(port.try_into().ok()?));
        let is_mutable = ["k", "salt", "seq", "sig", "cas"]
            .iter()
            .any(|key| self.get(key).is_some());
        Some(match method {
            b"ping" => Call::Ping,
            b"find_node" => Call::FindNode {
                target: target?,
                want,
            },
            b"sample_infohashes" => Call::SampleInfohashes {
                target: target?,
                want,
            },
            b"get" => Call::Get {
                target: target?,
                sequence: self.number("seq"),
                want,
            },
            b"get_peers" => Call::GetPeers {
                info_hash: info_hash?,
                want,
                no_seeds: self.flag("noseed"),
                scrape: self.flag("scrape"),
            },
            b"announce_peer" => Call::AnnouncePeer {
                info_hash: info_hash?,
                port: if self.flag("implied_port") {
                    AnnouncedPort::Implied { fallback: port }
                } else {
                    AnnouncedPort::Given(port?)
                },
                token: token?,
                is_seed: self.flag("seed"),
            },
            b"put" => Call::Put(Put {
                token: token?,
                value: value.filter(|_| self.get("v").is_some_and(Term::is_canonical))?,
                mutable: if is_mutable {
                    Some(self.mutable()?)
                } else {
                    None
                },
            }),
            _ => Call::Unknown {
                method,
                target: target.or(info_hash)?,
                want,
            },
        })
    }

    fn query(self, value: Option<Raw<'a>>) -> Result<Query<'a>, i64> {
        let (method, arguments) = self
            .bytes("q")
            .zip(self.fields("a"))
            .ok_or(PROTOCOL_ERROR)?;
        let id = arguments.id("id").ok_or(PROTOCOL_ERROR)?;
        if method == b"put" && value.is_some_and(|value| value.bytes().len() > 1_000) {
            return Err(205);
        }
        if method == b"put" && arguments.bytes("salt").is_some_and(|salt| salt.len() > 64) {
            return Err(207);
        }
        let is_known = METHODS.iter().any(|known| known.as_bytes() == method) && method != b"vote";
        let call =
            arguments
                .call(method, value)
                .ok_or(if is_known { PROTOCOL_ERROR } else { 204 })?;
        Ok(Query {
            id,
            is_read_only: self.flag("ro"),
            call,
        })
    }

    fn reply(self, value: Option<Raw<'a>>) -> Option<Reply<'a>> {
        Some(Reply {
            id: self.id("id")?,
            nodes: self.bytes("nodes").map(Contacts::compact),
            nodes6: self.bytes("nodes6").map(Contacts::compact),
            token: self.at_most("token", 64),
            peers: Peers::NONE,
            scrape: self
                .array("BFsd")
                .zip(self.array("BFpe"))
                .map(|(seeds, peers)| Scrape { seeds, peers }),
            item: Item {
                value,
                key: self.array("k"),
                sequence: self.number("seq"),
                signature: self.array("sig"),
            },
            samples: self.bytes("samples").map(|ids| Samples {
                ids: Ids::compact(ids),
                interval: self
                    .number("interval")
                    .map_or(0, |seconds| seconds.clamp(0, 21_600) as u32),
                total: self
                    .number("num")
                    .and_then(|total| total.try_into().ok())
                    .unwrap_or(0),
            }),
        })
    }

    fn error(self) -> Option<ErrorReply<'a>> {
        let (digits, message) = match self.list("e")? {
            [Term::Integer(digits)] => (digits, &[][..]),
            [Term::Integer(digits), Term::Bytes(message), ..] => (digits, &message[..]),
            _ => return None,
        };
        Some(ErrorReply {
            code: ErrorCode::of(digits.parse().ok()?),
            message,
        })
    }

    /// Returns the message, or the error code of the response if there is one.
    fn message(self, value: Option<Raw<'a>>) -> Result<Message<'a>, Option<i64>> {
        let transaction = self
            .at_most("t", 32)
            .filter(|_| !self.has_duplicate())
            .ok_or(NO_RESPONSE)?;
        let body = match self.bytes("y").ok_or(NO_RESPONSE)? {
            b"q" => Body::Query(self.query(value).map_err(Some)?),
            b"r" => Body::Reply(
                self.fields("r")
                    .and_then(|returns| returns.reply(value))
                    .ok_or(NO_RESPONSE)?,
            ),
            b"e" => Body::Error(self.error().ok_or(NO_RESPONSE)?),
            _ => return Err(NO_RESPONSE),
        };
        let requester = self
            .bytes("ip")
            .filter(|_| !matches!(body, Body::Query(_)))
            .and_then(|bytes| {
                let (ip, port) = bytes.split_last_chunk::<2>()?;
                let ip = <[u8; 4]>::try_from(ip)
                    .map(IpAddr::from)
                    .or(<[u8; 16]>::try_from(ip).map(IpAddr::from));
                Some(SocketAddr::new(ip.ok()?, u16::from_be_bytes(*port)))
            });
        Ok(Message {
            transaction,
            version: self.at_most("v", 32),
            requester,
            body,
        })
    }
}

fn draw_field(key: &str, rng: &mut SeededRng) -> Term {
    let lengths: &[u64] = match key {
        "id" | "target" | "info_hash" => &[20],
        "k" => &[32],
        "sig" => &[64],
        "token" | "salt" => &[0, 4, 64],
        "t" | "v" => &[2, 4, 32],
        "ip" => &[6, 18],
        "BFsd" | "BFpe" => &[256],
        "nodes" | "nodes6" | "samples" => &[0, 26, 40, 76],
        "want" => {
            return Term::List(
                (0..rng.range(0, 4))
                    .map(|_| Term::text(rng.pick::<&str>(&["n4", "n6", "n8"])))
                    .collect(),
            );
        }
        "e" => {
            let mut terms = vec![
                Term::number(rng.range(200, 210)),
                Term::draw(0, rng),
                Term::draw(0, rng),
            ];
            terms.truncate(rng.range(1, 4) as usize);
            return Term::List(terms);
        }
        "port" | "interval" => return Term::number(*rng.pick(&[1, 21_600, 21_601, 65_535])),
        _ => return Term::number(rng.range(0, 3)),
    };
    Term::random(*rng.pick(lengths), rng)
}

/// Draws the required fields and some of the optional ones. Both are lists of keys, separated by spaces.
fn draw_fields(required: &str, optional: &str, rng: &mut SeededRng) -> Entries {
    let mut keys = Vec::from_iter(optional.split_whitespace().filter(|_| rng.chance(0.6)));
    keys.extend(required.split_whitespace());
    keys.into_iter()
        .map(|key| (key.into(), draw_field(key, rng)))
        .collect()
}

/// Removes, repeats, resizes or replaces one field.
fn corrupt(entries: &mut Entries, rng: &mut SeededRng) {
    let at = rng.range(0, entries.len() as u64) as usize;
    match (rng.range(0, 7), entries[at].1.clone()) {
        (0, _) => drop(entries.remove(at)),
        (1, _) => entries.push(entries[at].clone()),
        (2..5, Term::Bytes(bytes)) => entries[at].1 = Term::Bytes([bytes, vec![b'x']].concat()),
        (2..5, Term::Integer(_)) => {
            entries[at].1 = Term::number(*rng.pick(&[-1, 0, 65_536, 65_537, 1_i128 << 63]))
        }
        _ => entries[at].1 = Term::draw(1, rng),
    }
}

fn draw_message(rng: &mut SeededRng) -> Entries {
    let kind = *rng.pick(&["q", "q", "q", "q", "r", "r", "e"]);
    let method = *rng.pick(&METHODS);
    let (required, optional) = match (kind, method) {
        ("r", _) => (
            "id",
            "BFpe BFsd interval k nodes nodes6 num samples seq sig token",
        ),
        (_, "get_peers") => ("id info_hash", "want noseed scrape"),
        (_, "announce_peer") => ("id info_hash port token", "implied_port seed"),
        (_, "put") => *rng.pick(&[
            ("id token", ""),
            ("id token k seq sig", "salt cas"),
            ("id token k seq sig", "salt cas"),
        ]),
        (_, "vote") => ("id", "target info_hash want"),
        _ => ("id target", "want seq"),
    };
    let mut inner = draw_fields(required, optional, rng);
    if method == "put" {
        inner.push((b"v".to_vec(), Term::random(*rng.pick(&[3, 996]), rng)));
    }
    let mut outer = draw_fields(if kind == "e" { "t e" } else { "t" }, "v ip ro", rng);
    let slot = rng.range(0, 5);
    if slot < 3 {
        corrupt(&mut inner, rng);
    }
    rng.shuffle(&mut inner);
    outer.push((b"y".to_vec(), Term::text(kind)));
    match kind {
        "q" => outer.extend([
            (b"q".to_vec(), Term::text(method)),
            (b"a".to_vec(), Term::Dictionary(inner)),
        ]),
        "r" => outer.push((b"r".to_vec(), Term::Dictionary(inner))),
        _ => {}
    }
    if slot == 3 {
        corrupt(&mut outer, rng);
    }
    rng.shuffle(&mut outer);
    outer
}

fn check_decoding(rng: &mut SeededRng) -> Checked {
    let entries = draw_message(rng);
    let fields = Fields(&entries);
    let term = fields
        .fields("a")
        .or(fields.fields("r"))
        .and_then(|inner| inner.get("v"));
    let value = term.map(Term::encode).unwrap_or_default();
    let datagram = Term::Dictionary(entries.clone()).encode();
    let expected = fields.message(Raw::parse(&value).ok());
    let actual = Message::decode(&datagram).map_err(|malformed| match malformed.response()?.body {
        Body::Error(error) => Some(error.code.number()),
        _ => None,
    });
    let expected = if datagram.len() > 2_048 {
        Err(NO_RESPONSE)
    } else {
        expected
    };
    expect(
        "a decoded message, or its error code",
        (expected, &entries),
        (actual, &entries),
    )?;
    let Some(message) = expected
        .ok()
        .filter(|_| term.is_none_or(Term::is_canonical))
    else {
        return Ok(());
    };

    let mut encoded = Vec::new();
    message.encode(&mut encoded);
    expect(
        "whether an encoded message is canonical",
        Some(true),
        Term::parse(&encoded).map(|term| term.is_canonical()),
    )?;
    if matches!(message.body, Body::Query(_)) {
        let plain = encoded.len();
        let nearby = plain + rng.magnitude(1, 120) as usize - 1;
        let length = *rng.pick(&[0, nearby, nearby, nearby, 2_048, 2_049]);
        encoded.clear();
        message.encode_padded(length, &mut encoded);
        let allowed = if length <= plain {
            plain..=plain
        } else {
            length..=(length + 1).max(plain + 5)
        };
        expect(
            "whether a padded query has the requested length",
            true,
            allowed.contains(&encoded.len()),
        )?;
    }
    expect(
        "an encoded message",
        (encoded.len() <= 2_048).then_some(message),
        Message::decode(&encoded).ok(),
    )
}

fn compact(address: SocketAddr) -> Vec<u8> {
    let ip = match address.ip() {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    [ip, address.port().to_be_bytes().to_vec()].concat()
}

/// Encodes peers as a list with one invalid element or, for IPv4, packed into one string.
fn draw_values(strings: &[Vec<u8>], is_v4: bool, rng: &mut SeededRng) -> Term {
    let mut terms = Vec::from_iter(strings.iter().cloned().map(Term::Bytes));
    terms.insert(
        0,
        rng.pick(&[Term::number(6), Term::text("1234567")]).clone(),
    );
    match rng.range(0, 3) {
        0 if is_v4 => Term::Bytes(strings.concat()),
        1 if is_v4 && strings.len() != 3 => Term::List(vec![Term::Bytes(strings.concat())]),
        _ => Term::List(terms),
    }
}

/// Checks that the contacts and peers of a response are read, except for those that cannot be contacted.
fn check_lists<A: Endpoint>(
    draw_address: fn(&mut SeededRng) -> (A, bool),
    rng: &mut SeededRng,
) -> Checked {
    let all = Vec::from_iter((0..rng.range(0, 7)).map(|_| draw_address(rng)));
    let usable = all
        .iter()
        .map(|(address, is_host)| (*address, *is_host, (*address).into()));
    let usable = Vec::from_iter(
        usable.filter(|(_, is_host, socket): &(A, bool, SocketAddr)| *is_host && socket.port() > 0),
    );
    let strings = Vec::from_iter(all.iter().map(|(address, _)| compact((*address).into())));
    let mut nodes = Vec::from_iter(
        strings
            .iter()
            .flat_map(|bytes| [&[7_u8; 20][..], bytes].concat()),
    );
    nodes.extend(vec![7_u8; rng.range(0, 26) as usize]);
    let values = draw_values(&strings, A::LEN == 6, rng);
    let dictionary = |entries: [(&str, Term); 3]| {
        Term::Dictionary(
            entries
                .map(|(key, term)| (key.as_bytes().to_vec(), term))
                .to_vec(),
        )
    };
    let key = if A::LEN == 6 { "nodes" } else { "nodes6" };
    let returns = dictionary([
        ("id", Term::random(20, rng)),
        (key, Term::Bytes(nodes)),
        ("values", values),
    ]);
    let datagram = dictionary([
        ("r", returns),
        ("t", Term::text("t")),
        ("y", Term::text("r")),
    ])
    .encode();

    let contacts = Vec::from_iter(usable.iter().map(|(address, ..)| Contact {
        id: Id::new([7; 20]),
        address: *address,
    }));
    let expected = (
        contacts,
        Vec::from_iter(usable.iter().map(|(.., socket)| *socket)),
    );
    let actual = super::reply(&datagram).and_then(|reply| {
        Some((
            A::contacts(&reply)?.iter().collect(),
            reply.peers.iter().collect(),
        ))
    });
    expect(
        "the contacts and peers of a response",
        Some(expected),
        actual,
    )
}

/// Checks that a response that is too long loses as few peers or contacts as possible.
fn check_shortening<A: Endpoint>(hosts: &[A], rng: &mut SeededRng) -> Checked {
    let contacts = Vec::from_iter(hosts.iter().map(|address| Contact {
        id: Id::MAX,
        address: *address,
    }));
    let response = |peers: usize, nodes: usize| {
        let mut reply = Reply::new(Id::ZERO);
        A::put_peers(&mut reply, &hosts[..peers]);
        A::put_contacts(&mut reply, Contacts::from(&contacts[..nodes]));
        Message::reply(b"t", reply)
    };
    let encode = |peers| {
        let mut bytes = vec![0];
        response(peers, hosts.len()).encode(&mut bytes);
        bytes
    };
    let peers = *rng.pick(&[0, 2, hosts.len() - 1, hosts.len()]);
    let limit = encode(peers).len()
        - if peers == 0 {
            2
        } else {
            rng.range(0, 3) as usize
        };
    let expected = (0..=hosts.len())
        .rev()
        .map(encode)
        .find(|bytes| bytes.len() <= limit + 1);
    let full = response(hosts.len(), hosts.len());
    let mut bytes = vec![0];
    let fits = full.encode_within(limit, &mut bytes).is_ok();
    expect(
        "a shortened response",
        (expected.is_some(), expected.unwrap_or(vec![0])),
        (fits, bytes),
    )?;

    let size = 20 + A::LEN;
    let excess =
        size * rng.range(1, hosts.len() as u64 + 1) as usize + rng.range(0, 3) as usize - 1;
    let retained = (0..=hosts.len())
        .rev()
        .find(|retained| (hosts.len() - retained) * size >= excess);
    expect(
        "a response without its last contacts",
        retained.map(|retained| response(hosts.len(), retained)),
        full.without_contacts(excess),
    )
}

pub fn check(rng: &mut SeededRng) -> Checked {
    (0..MESSAGES).try_for_each(|_| check_decoding(rng))?;
    let v4 = [1, 2, 3, 4].map(|source| address(source, 1));
    let v6 = [1, 2, 3, 4].map(|port| SocketAddrV6::new([0x20_u8; 16].into(), port, 0, 0));
    (0..MESSAGES / 50).try_for_each(|_| {
        check_lists(swarms::draw_v4, rng)?;
        check_lists(swarms::draw_v6, rng)?;
        check_shortening(&v4, rng)?;
        check_shortening(&v6, rng)
    })
}
