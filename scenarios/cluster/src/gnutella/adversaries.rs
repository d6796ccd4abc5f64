//! Nodes that abuse the network. Each runs a real servent for its handshakes and injects its own messages between the
//! servent's.

use crate::gnutella::{
    MILLISECOND,
    world::{Due, World},
};
use holdfast_gnutella::{
    Guid, LinkId, Role, SECOND, Sha1,
    qrp::{self, Table, Width},
    wire::{self, Extensions, HEADER_BYTES, Header, HitFile, Query, QueryHit, kind},
};
use holdfast_kademlia_fast_lane::overlay::{Chance, End};
use holdfast_sim::draw::{Domain, SeededRng};

/// The number of fake files that a spammer returns for each query.
const SPAM_FILES: u32 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Adversary {
    /// A leaf that advertises most words and responds to every query with files that echo it.
    Spammer,
    /// A leaf or an ultrapeer that sends queries and pings as fast as it can, with any TTL.
    Flooder,
    /// A leaf or an ultrapeer that sends malformed messages.
    Babbler,
}

impl Adversary {
    pub fn name(self) -> &'static str {
        match self {
            Adversary::Spammer => "spammer",
            Adversary::Flooder => "flooder",
            Adversary::Babbler => "babbler",
        }
    }
}

fn query(text: &[u8]) -> Vec<u8> {
    Query {
        flags: Query::FLAGS,
        text,
        extensions: Extensions::default(),
    }
    .to_bytes()
}

impl World {
    pub fn run_adversary(&mut self, index: u32) {
        let Some((node, adversary)) = self
            .node(index)
            .and_then(|node| Some((node, node.adversary?)))
        else {
            return;
        };
        let now = self.now();
        let config = node.servent.config().clone();
        let ends: Vec<End> = node
            .servent
            .peers()
            .iter()
            .filter_map(|peer| node.end_of(peer.link))
            .collect();
        let mut rng = SeededRng::new(self.seed ^ now, Domain::Workload, index.into());
        let mut chance = Chance::new(rng.bits(), index, 1);
        for end in ends {
            let mut header = |kind| Header::direct(Guid::random(&mut chance), kind);
            let bytes = match adversary {
                Adversary::Spammer => {
                    let hashes = (0..2 << config.table_bits).map(|_| rng.bits() as u32);
                    let parts =
                        qrp::patch(None, &Table::new(config.table_bits, hashes), Width::Flips);
                    let parts = [qrp::reset(config.table_bits)].into_iter().chain(parts);
                    parts
                        .flat_map(|part| header(kind::TABLE).message(&part))
                        .collect()
                }
                Adversary::Flooder => {
                    // An ultrapeer can pretend to be relaying the message.
                    let hops = if config.role == Role::Leaf {
                        0
                    } else {
                        rng.range(1, 3) as u8
                    };
                    let kind = *rng.pick(&[kind::QUERY, kind::QUERY, kind::QUERY, kind::PING]);
                    let ttl = rng.range(1, 20) as u8;
                    let text = format!("flood{}", rng.range(0, 1_000));
                    Header {
                        ttl,
                        hops,
                        ..header(kind)
                    }
                    .message(&query(text.as_bytes()))
                }
                Adversary::Babbler => babble(header(0), &mut rng),
            };
            self.write(end, &bytes);
        }
        let pause = match adversary {
            Adversary::Spammer => 20 * SECOND,
            Adversary::Flooder => 50 * MILLISECOND,
            Adversary::Babbler => SECOND,
        };
        self.streams.plan(now + pause, Due::Mischief(index));
    }

    /// Makes a spammer respond to the queries in `bytes`.
    pub fn spam(&mut self, index: u32, link: LinkId, mut bytes: &[u8]) {
        while let Ok(Some((header, payload))) = wire::split(bytes) {
            bytes = &bytes[HEADER_BYTES + payload.len()..];
            let open = self
                .node(index)
                .and_then(|node| Some((&node.servent, node.end_of(link)?)));
            let (kind::QUERY, Ok(query), Some((servent, end))) =
                (header.kind, Query::read(payload), open)
            else {
                continue;
            };
            let name = [query.text, b" free.exe"].concat();
            let (short_size, extensions) = HitFile::describe(666, Sha1([6; 20]));
            let file = |index| HitFile {
                index,
                short_size,
                name: &name,
                extensions: Extensions(&extensions),
            };
            let files = (0..SPAM_FILES).map(file).collect();
            let hit = QueryHit {
                address: servent.address(),
                speed: 1,
                files,
                trailer: QueryHit::OPEN,
                servent: servent.id(),
            };
            let header = Header {
                id: header.id,
                kind: kind::HIT,
                ttl: u8::MAX,
                hops: 0,
            };
            self.write(end, &header.message(&hit.to_bytes()));
        }
    }
}

/// Returns a message of a random type with a random payload, sometimes with one corrupt byte at a random offset.
fn babble(header: Header, rng: &mut SeededRng) -> Vec<u8> {
    let kinds = [
        kind::PING,
        kind::PONG,
        kind::TABLE,
        kind::VENDOR,
        kind::PUSH,
        kind::QUERY,
        kind::HIT,
        0x99,
    ];
    let length = rng.magnitude(1, 300) - 1;
    let payload: Vec<u8> = (0..length)
        .map(|_| (rng.bits() >> rng.range(56, 64)) as u8)
        .collect();
    let kind = *rng.pick(&kinds);
    let ttl = rng.magnitude(1, 256) - 1;
    let hops = rng.magnitude(1, 256) - 1;
    let mut bytes = Header {
        kind,
        ttl: ttl as u8,
        hops: hops as u8,
        ..header
    }
    .message(&payload);
    if rng.chance(0.2) {
        let offset = rng.range(0, bytes.len() as u64) as usize;
        bytes[offset] = rng.bits() as u8;
    }
    bytes
}
