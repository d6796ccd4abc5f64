//! One node with tiny limits among scripted peers. An overlay never fills a store or a rate limit, and could not predict
//! the result exactly.

mod formats;
mod items;
mod lookups;
mod maintenance;
mod messages;
mod queries;
mod rates;
mod resources;
mod search;
mod server;
mod stores;
mod swarms;
mod table;
mod terms;
mod values;

use holdfast_kademlia::{
    Config, Id, LookupId, Message, Node, Outbox, Request, Sibling,
    krpc::{Body, Call, ContactV4, ITEM_REPLY_LIMIT_BYTES, Query, Reply},
};
use holdfast_sim::{
    check::Violation,
    draw::{Domain, SeededRng},
    overlay::{BEGIN, Chance},
};
use holdfast_worker::machine::mismatch;
use std::{
    fmt::Debug,
    net::{Ipv4Addr, SocketAddrV4},
    sync::Arc,
};

const MS: u64 = 1_000_000;
const SECOND: u64 = 1_000 * MS;
const MINUTE: u64 = 60 * SECOND;
/// The number of configurations per seed.
const ROUNDS: u64 = 4;
/// The first [`Domain::Scenario`] entity of the rounds.
const FIRST_ROUND: u64 = 1 << 42;

type Checked<T = ()> = Result<T, Violation>;

pub fn check(seed: u64) -> Checked {
    for round in 0..ROUNDS {
        let mut rng = SeededRng::new(seed, Domain::Scenario, FIRST_ROUND + round);
        stores::check_items(&mut rng)?;
        stores::check_torrents(&mut rng)?;
        rates::check(&mut rng)?;
        queries::check(&mut rng)?;
    }
    Ok(())
}

/// Checks the parts of a node against their models.
pub fn check_models(seed: u64) -> Checked {
    let stream = |number| SeededRng::new(seed, Domain::Scenario, FIRST_ROUND + ROUNDS + number);
    items::check(&mut stream(0))?;
    swarms::check(swarms::draw_v4, &mut stream(1))?;
    swarms::check(swarms::draw_v6, &mut stream(2))?;
    terms::check(&mut stream(3))?;
    messages::check(&mut stream(4))?;
    formats::check(&mut stream(5))?;
    let rng = &mut stream(6);
    (0..ROUNDS).try_for_each(|_| {
        table::check(rng)?;
        lookups::check_store(rng)?;
        lookups::check_store(rng)?;
        lookups::check_timeouts(rng)?;
        lookups::check_join(rng)?;
        server::check_contacts(rng)?;
        server::check_announces(rng)?;
        server::check_verified(rng)?;
        server::check_bootstrap(rng)
    })?;
    search::check(&mut stream(7))?;
    values::check(&mut stream(8))?;
    maintenance::check(&mut stream(9))?;
    resources::check(&mut stream(10))
}

fn random_bytes<const N: usize>(rng: &mut SeededRng) -> [u8; N] {
    std::array::from_fn(|_| rng.bits() as u8)
}

fn expect<T: PartialEq + Debug>(subject: &str, expected: T, actual: T) -> Checked {
    if expected == actual {
        return Ok(());
    }
    let message = format!("{subject}: {}", mismatch(&expected, &actual));
    Err(Violation::new("limits", message))
}

/// Returns a public address in a subnet of its own.
fn address(source: u8, port: u16) -> SocketAddrV4 {
    SocketAddrV4::new(Ipv4Addr::new(20, source, 0, 1), port)
}

fn reply(datagram: &[u8]) -> Option<Reply<'_>> {
    match Message::decode(datagram).ok()?.body {
        Body::Reply(reply) => Some(reply),
        _ => None,
    }
}

/// The node under test.
struct Subject {
    node: Node<SocketAddrV4>,
    now: u64,
    rng: Chance,
    out: Outbox<SocketAddrV4>,
}

impl Subject {
    fn new(config: Config, test_rng: &mut SeededRng) -> Subject {
        let mut rng = Chance::new(test_rng.bits(), 0, 0);
        let node = Node::new(Id::random(&mut rng), Arc::new(config), BEGIN, &mut rng);
        Subject {
            node,
            now: BEGIN,
            rng,
            out: Outbox::new(),
        }
    }

    fn wake(&mut self) {
        self.node.wake(self.now, &mut self.rng, &mut self.out);
    }

    fn join(&mut self, seeds: &[SocketAddrV4]) {
        self.node
            .join(self.now, seeds, &mut self.rng, &mut self.out);
    }

    /// Starts a lookup from the routing table and the contacts in `named`.
    fn start(&mut self, request: Request, named: &[ContactV4]) -> LookupId {
        self.node
            .start_with(self.now, request, named, &mut self.rng, &mut self.out)
            .expect("the request is valid")
    }

    fn receive(&mut self, from: SocketAddrV4, datagram: &[u8]) {
        self.node.receive(
            self.now,
            from,
            datagram,
            Sibling::None,
            &mut self.rng,
            &mut self.out,
        );
    }

    /// Sends a datagram. Returns the response, which is empty if there is none.
    fn exchange(&mut self, from: SocketAddrV4, datagram: &[u8]) -> Vec<u8> {
        self.out.clear();
        self.receive(from, datagram);
        self.node.check();
        self.out
            .datagrams()
            .flat_map(|(_, bytes)| bytes)
            .copied()
            .collect()
    }

    /// Sends a query as a read-only node, which is not pinged in return.
    fn call(&mut self, from: SocketAddrV4, call: Call<'_>) -> Vec<u8> {
        let mut query = Query::new(Id::MAX, call);
        query.is_read_only = true;
        let mut datagram = Vec::new();
        Message::query(b"t", query).encode_padded(ITEM_REPLY_LIMIT_BYTES, &mut datagram);
        self.exchange(from, &datagram)
    }
}
