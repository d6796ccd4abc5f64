//! Checks every datagram of an overlay: traffic stays within the rate limits, only queries get responses, malformed
//! messages have no effect, and a node's table holds only contacts that responded to it.

use super::{
    grammar,
    limits::{self, Meter, Rate},
};
use crate::{
    overlay::{Addresses, Watch},
    reference,
    register::{Broken, Registers},
};
use holdfast_kademlia::{
    Config, Id, Message, Node,
    krpc::{
        Body, Call, DATAGRAM_LIMIT_BYTES, ITEM_REPLY_LIMIT_BYTES, REPLY_LIMIT_BYTES,
        TRANSACTION_LIMIT_BYTES,
    },
};
use holdfast_sim::{check::Violation, draw::bytes_hash};
use std::{net::SocketAddrV4, ops::Range};

/// The maximum number of pending queries tracked per pair of nodes. The oldest is evicted first.
const PENDING: usize = 32;
/// The maximum number of ids remembered per address.
const IDS: usize = 256;
/// A time longer than any node's response timeout, in nanoseconds.
const RESPONSE_WITHIN: u64 = 10_000_000_000;
/// A wakeup within this many nanoseconds of the previous one counts as immediate.
const SOON: u64 = 1_000;
/// The maximum number of consecutive immediate wakeups. It allows one per in-flight query, and exceeds any node's
/// number of lookups.
const WAKES: u32 = 10_000;
/// A response time within every node's timeout, in nanoseconds.
const PROMPT: u64 = 1_000_000_000;
/// The number of buckets tracked. No table in an overlay of a few thousand nodes is deeper.
const DEPTHS: usize = 24;

/// One node's history with one address.
#[derive(Clone, Debug, Default)]
struct Pair {
    /// Whether the address has responded to a query.
    has_responded: bool,
    /// The responses sent to it before it has responded.
    responses: Meter,
    queries: Meter,
    /// Hashes of the ids under which it responded, most recent last.
    ids: Vec<u64>,
    /// The queries sent to it: send time and hash of the transaction id.
    pending: Vec<(u64, u64)>,
}

/// One node's history with all other nodes.
#[derive(Clone, Debug, Default)]
struct Seen {
    id: Id,
    began: u64,
    /// The time of the last wakeup, and the number of consecutive immediate wakeups.
    woken: u64,
    wakes: u32,
    response_bytes: Meter,
    /// Sorted by the other node's index.
    pairs: Vec<(u32, Pair)>,
    /// The time of the last response, indexed by the number of prefix bits that the responder's id shares with the
    /// node's.
    last_response: [u64; DEPTHS],
}

impl Seen {
    fn pair(&mut self, other: u32) -> &mut Pair {
        let index = self.pairs.partition_point(|(known, _)| *known < other);
        if self
            .pairs
            .get(index)
            .is_none_or(|(known, _)| *known != other)
        {
            self.pairs.insert(index, (other, Pair::default()));
        }
        &mut self.pairs[index].1
    }

    fn known(&self, other: u32) -> Option<&Pair> {
        let index = self.pairs.binary_search_by_key(&other, |(known, _)| *known);
        index.ok().map(|index| &self.pairs[index].1)
    }
}

/// The query that an honest node is handling.
#[derive(Clone, Copy, Debug)]
struct Question {
    node: u32,
    from: u32,
    transaction: u64,
    /// Whether it is a put or an announce.
    is_write: bool,
    /// The torrent of an announce.
    info_hash: Option<Id>,
}

/// Inspects every datagram of an overlay.
#[derive(Clone, Debug)]
pub struct Inspector {
    addresses: Addresses,
    is_black_box: bool,
    response_rate: Rate,
    byte_rate: Rate,
    query_rate: Option<Rate>,
    /// The nodes whose messages may be malformed.
    pub untrusted: Range<u32>,
    /// Whether the datagram that a node is handling is malformed, so that it may get an error but not a reply.
    is_malformed: bool,
    seen: Vec<Seen>,
    question: Option<Question>,
    /// The write that a node has just accepted.
    write: Option<Question>,
    /// The node that has just received a response, with the responder's address and id, which must now be in its table.
    entering: Option<(u32, SocketAddrV4, Id)>,
    /// Whether to check `entering`. Valid only if no node is Byzantine or restarts under a new id.
    pub checks_entry: bool,
    /// A model of the nodes' stores.
    pub stores: Registers,
    /// Whether to check `stores`. Valid only if no store fills up and no write is dropped.
    pub checks_stores: bool,
    violation: Option<(u64, Violation)>,
    /// The number of responses sent.
    pub responses: u64,
    /// The number of responses sent to unverified addresses.
    pub responses_to_unverified: u64,
    /// The number of unsolicited replies that reached honest nodes.
    pub unsolicited: u64,
    /// The number of malformed datagrams that reached honest nodes.
    pub garbage: u64,
}

impl Inspector {
    /// Creates an inspector for `nodes` initial nodes. In black-box mode it checks only externally visible properties.
    pub fn new(addresses: Addresses, is_black_box: bool, config: &Config, nodes: u32) -> Self {
        Inspector {
            addresses,
            is_black_box,
            // Churn adds addresses.
            response_rate: Rate::of_responses(config, 2 * nodes),
            byte_rate: Rate::of_response_bytes(config),
            query_rate: Rate::of_queries(config),
            untrusted: 0..0,
            is_malformed: false,
            seen: Vec::new(),
            question: None,
            write: None,
            entering: None,
            checks_entry: false,
            stores: Registers::new(&config.items, &config.peers),
            checks_stores: true,
            violation: None,
            responses: 0,
            responses_to_unverified: 0,
            unsolicited: 0,
            garbage: 0,
        }
    }

    /// Returns the first property violation and its time.
    pub fn violation(&self) -> Option<&(u64, Violation)> {
        self.violation.as_ref()
    }

    /// Returns the time at which a node last started.
    pub fn began_at(&self, node: u32) -> u64 {
        self.seen.get(node as usize).map_or(0, |seen| seen.began)
    }

    /// Returns whether `node` has received a response from this address under this id.
    pub fn has_responded(&self, node: u32, address: SocketAddrV4, id: Id) -> bool {
        let known = self.addresses.index(address).and_then(|other| {
            let seen = self.seen.get(node as usize)?;
            seen.known(other)
        });
        known.is_some_and(|pair| pair.ids.contains(&id_word(id)))
    }

    /// Returns when a node last received a response from an id that shares `depth` prefix bits with its own.
    pub fn last_response(&self, node: u32, depth: u32) -> u64 {
        let seen = &self.seen[node as usize];
        let last_response = seen
            .last_response
            .get(depth as usize)
            .copied()
            .unwrap_or(u64::MAX);
        last_response.max(seen.began)
    }

    fn fail(&mut self, at: u64, node: u32, property: &'static str, message: String) {
        let is_heeded = !self.is_black_box || holdfast_worker::BLACK_BOX.contains(&property);
        if is_heeded && self.violation.is_none() {
            self.violation = Some((at, Violation::new(property, message).at(node).when(at)));
        }
    }

    fn heed(&mut self, at: u64, node: u32, result: Result<(), Broken>) {
        if let Err((property, message)) = result {
            self.fail(at, node, property, message);
        }
    }

    fn seen(&mut self, node: u32) -> &mut Seen {
        let node = node as usize;
        if self.seen.len() <= node {
            self.seen.resize_with(node + 1, Seen::default);
        }
        &mut self.seen[node]
    }

    /// Checks that an outgoing response of `bytes` bytes belongs to the query that has just arrived.
    fn check_response(
        &mut self,
        at: u64,
        from: u32,
        to: SocketAddrV4,
        transaction: u64,
        (bytes, is_reply): (usize, bool),
    ) {
        self.responses += 1;
        let to_node = self.addresses.index(to);
        // Allow only one response per query.
        let question = self.question.take();
        let question = question.filter(|question| {
            question.node == from
                && Some(question.from) == to_node
                && question.transaction == transaction
        });
        let Some(question) = question else {
            let message = format!("sent an unsolicited response of {bytes} bytes to {to}");
            self.fail(at, from, "unasked-answer", message);
            return;
        };
        let rate = self.byte_rate;
        if self.seen(from).response_bytes.exceeds(at, bytes, rate) {
            let message = format!("the bytes of its responses exceed {rate:?}");
            self.fail(at, from, "limits", message);
        }
        self.write = (is_reply && question.is_write).then_some(question);
        let rate = self.response_rate;
        let pair = self.seen(from).pair(question.from);
        if pair.has_responded {
            return;
        }
        // The sender of an accepted write has verified its address by presenting a token that was sent there.
        pair.has_responded = is_reply && question.is_write;
        let is_too_much = pair.responses.exceeds(at, 1, rate);
        self.responses_to_unverified += 1;
        if is_too_much {
            let message =
                format!("{to} has never responded, but the responses to it exceed {rate:?}");
            self.fail(at, from, "amplification", message);
        }
    }

    /// Records an outgoing query, and checks the rate of queries to its destination.
    fn check_query(&mut self, at: u64, from: u32, to: SocketAddrV4, transaction: u64) {
        let Some(destination) = self.addresses.index(to) else {
            return;
        };
        let rate = self.query_rate;
        let pair = self.seen(from).pair(destination);
        pair.pending
            .retain(|(sent, _)| at - sent <= RESPONSE_WITHIN);
        if pair.pending.len() == PENDING {
            pair.pending.remove(0);
        }
        pair.pending.push((at, transaction));
        if let Some(rate) = rate
            && pair.queries.exceeds(at, 1, rate)
        {
            self.fail(
                at,
                from,
                "limits",
                format!("its queries to {to} exceed {rate:?}"),
            );
        }
    }

    fn check_stored(&mut self, at: u64, from: u32, datagram: &[u8], message: &Message<'_>) {
        let checked = self.stores.check_response(at, from, datagram, message);
        self.heed(at, from, checked.map(drop));
    }

    fn record_query(&mut self, node: u32, from: u32, transaction: u64, call: Option<Call<'_>>) {
        let info_hash = match call {
            Some(Call::AnnouncePeer { info_hash, .. }) => Some(info_hash),
            _ => None,
        };
        self.question = Some(Question {
            node,
            from,
            transaction,
            is_write: info_hash.is_some() || matches!(call, Some(Call::Put(_))),
            info_hash,
        });
    }
}

impl Watch for Inspector {
    fn sent(&mut self, at: u64, from: u32, to: SocketAddrV4, datagram: &[u8]) {
        if datagram.len() > DATAGRAM_LIMIT_BYTES {
            let message = format!("oversized datagram of {} bytes", datagram.len());
            self.fail(at, from, "well-formed", message);
        }
        let message = match reference::decode(datagram) {
            Ok(message) => message,
            Err(malformed) => {
                let message = format!("sent a malformed message to {to}: {malformed:?}");
                self.fail(at, from, "well-formed", message);
                return;
            }
        };
        debug_assert!(message.transaction.len() <= TRANSACTION_LIMIT_BYTES);
        let transaction = bytes_hash(message.transaction);
        match &message.body {
            Body::Query(query) => {
                if query.id != self.seen(from).id {
                    let message = format!("sent a query with the wrong node id {}", query.id);
                    self.fail(at, from, "own-id", message);
                }
                self.check_query(at, from, to, transaction);
            }
            Body::Reply(reply) => {
                if reply.id != self.seen(from).id {
                    let message = format!("sent a reply with the wrong node id {}", reply.id);
                    self.fail(at, from, "own-id", message);
                }
                let limit = match reply.item.value {
                    Some(_) => ITEM_REPLY_LIMIT_BYTES,
                    None => REPLY_LIMIT_BYTES,
                };
                if datagram.len() > limit {
                    let message = format!(
                        "a reply of {} bytes exceeds the limit of {limit}",
                        datagram.len()
                    );
                    self.fail(at, from, "reply-length", message);
                }
                if self.is_malformed {
                    let message = format!("replied to a malformed query from {to}");
                    self.fail(at, from, "refuses-malformed", message);
                }
                self.check_response(at, from, to, transaction, (datagram.len(), true));
                self.check_stored(at, from, datagram, &message);
            }
            Body::Error(_) => {
                self.check_response(at, from, to, transaction, (datagram.len(), false));
                self.check_stored(at, from, datagram, &message);
            }
        }
    }

    fn delivered(&mut self, at: u64, from: u32, to: u32, datagram: &[u8]) {
        self.question = None;
        self.entering = None;
        self.is_malformed = self.untrusted.contains(&from) && grammar::is_malformed(datagram);
        let (transaction, id) = match reference::decode(datagram) {
            Ok(message) => {
                let transaction = bytes_hash(message.transaction);
                match message.body {
                    Body::Query(query) => {
                        self.record_query(to, from, transaction, Some(query.call));
                        if self.checks_stores {
                            let source = self.addresses.address(from);
                            self.stores.record_query(at, to, (from, source), &query);
                        }
                        return;
                    }
                    // A node that accepts this as a response will list a contact that has never responded.
                    Body::Reply(_) | Body::Error(_) if self.is_malformed => return,
                    Body::Reply(reply) => (transaction, Some(reply.id)),
                    Body::Error(_) => (transaction, None),
                }
            }
            Err(malformed) => {
                self.garbage += 1;
                // A malformed query may get an error response.
                if let Some(response) = malformed.response() {
                    self.record_query(to, from, bytes_hash(response.transaction), None);
                }
                return;
            }
        };
        let local_id = self.seen(to).id;
        let pair = self.seen(to).pair(from);
        let position = pair
            .pending
            .iter()
            .position(|(_, sent)| *sent == transaction);
        let Some(index) = position else {
            self.unsolicited += 1;
            return;
        };
        let (sent, _) = pair.pending.remove(index);
        pair.has_responded = true;
        let Some(id) = id else { return };
        let word = id_word(id);
        pair.ids.retain(|known| *known != word);
        if pair.ids.len() == IDS {
            pair.ids.remove(0);
        }
        pair.ids.push(word);
        if self.checks_entry && at - sent <= PROMPT && self.seen(from).id == id {
            self.entering = Some((to, self.addresses.address(from), id));
        }
        let depth = local_id.shared_bits(id) as usize;
        if let Some(last_response) = self.seen(to).last_response.get_mut(depth) {
            *last_response = at;
        }
    }

    fn woken(&mut self, at: u64, node: u32) {
        self.question = None;
        let seen = self.seen(node);
        seen.wakes = if at - seen.woken < SOON {
            seen.wakes + 1
        } else {
            0
        };
        seen.woken = at;
        if seen.wakes > WAKES {
            let message = format!("requested an immediate wakeup {WAKES} times in a row");
            self.fail(at, node, "busy-loop", message);
        }
    }

    fn acted(&mut self, at: u64, node: u32, core: &Node<SocketAddrV4>) {
        let stored = self.stores.acted(at, node, core);
        self.heed(at, node, stored);
        let turned = self.stores.turn();
        self.heed(at, node, turned);
        if let Some(write) = self.write.take() {
            let checked = limits::check_stores(core, write.info_hash);
            self.heed(at, node, checked.map_err(|message| ("limits", message)));
        }
        let entering = self
            .entering
            .take()
            .filter(|(entered, ..)| *entered == node);
        if let Some((_, address, id)) = entering
            && !self.is_black_box
            && let Some(reason) = has_room_for(core, address, id)
        {
            let message = format!(
                "{id} at {address} responded and {reason}, but it is not in the routing table"
            );
            self.fail(at, node, "entry", message);
        }
    }

    fn has_seen_enough(&self) -> bool {
        self.violation.is_some()
    }

    fn adopted(&mut self, node: u32, other: u32, id: Id) {
        let pair = self.seen(node).pair(other);
        pair.has_responded = true;
        pair.ids.push(id_word(id));
    }

    fn began(&mut self, at: u64, node: u32, id: Id) {
        self.stores.began(node);
        *self.seen(node) = Seen {
            id,
            began: at,
            ..Seen::default()
        };
    }
}

/// Describes the free room for a responder that is missing from the routing table, or returns `None` if it is present
/// or there is no room.
///
/// Slots are first come, first served. There is no room if the id or the address is taken, the bucket is full, or the
/// bucket has reached its limit for the subnet. Only contacts in the table count.
fn has_room_for(core: &Node<SocketAddrV4>, address: SocketAddrV4, id: Id) -> Option<String> {
    let local_id = core.id();
    let table = core.table();
    let config = core.config();
    let depth = |id: Id| local_id.shared_bits(id).min(table.depth());
    let bucket = depth(id);
    let network = |address: SocketAddrV4| u32::from(*address.ip()) >> 8;
    let mut occupied = 0;
    let mut of_network = 0;
    for contact in table.contacts() {
        if contact.id == id || contact.address.ip() == address.ip() {
            return None;
        }
        if depth(contact.id) == bucket {
            occupied += 1;
            of_network += usize::from(network(contact.address) == network(address));
        }
    }
    // The last bucket is split before it holds more than k.
    let capacity = if bucket == table.depth() {
        config.k
    } else {
        config.room(bucket as usize)
    };
    let has_room = occupied < capacity && of_network < config.per_network && id != local_id;
    has_room.then(|| {
        format!("its bucket has {occupied} of {capacity} contacts ({of_network} from its subnet)")
    })
}

fn id_word(id: Id) -> u64 {
    bytes_hash(id.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_kademlia::krpc::{Query, Reply};

    const LOCAL: Id = Id::ZERO;
    const OTHER: Id = Id::MAX;

    fn inspector() -> (Inspector, SocketAddrV4) {
        let addresses = Addresses::new(0);
        let mut inspector = Inspector::new(addresses, false, &Config::default(), 2);
        inspector.untrusted = 1..2;
        inspector.began(1, 0, LOCAL);
        inspector.began(1, 1, OTHER);
        (inspector, addresses.address(1))
    }

    fn ping(id: Id, transaction: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        Message::query(transaction, Query::new(id, Call::Ping)).encode(&mut bytes);
        bytes
    }

    fn pong(id: Id, transaction: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        Message::reply(transaction, Reply::new(id)).encode(&mut bytes);
        bytes
    }

    fn broken(inspector: &Inspector) -> Option<&'static str> {
        inspector
            .violation()
            .map(|(_, violation)| violation.property)
    }

    #[test]
    fn a_response_to_a_query_is_valid_and_a_second_one_is_not() {
        let (mut inspector, other) = inspector();
        inspector.delivered(5, 1, 0, &ping(OTHER, b"ab"));
        inspector.sent(5, 0, other, &pong(LOCAL, b"ab"));
        assert_eq!(
            (broken(&inspector), inspector.responses_to_unverified),
            (None, 1)
        );
        inspector.sent(5, 0, other, &pong(LOCAL, b"ab"));
        assert_eq!(broken(&inspector), Some("unasked-answer"));
    }

    #[test]
    fn a_response_to_a_response_is_invalid() {
        let (mut inspector, other) = inspector();
        inspector.delivered(5, 1, 0, &pong(OTHER, b"ab"));
        inspector.sent(5, 0, other, &pong(LOCAL, b"ab"));
        assert_eq!(
            (broken(&inspector), inspector.unsolicited),
            (Some("unasked-answer"), 1)
        );
    }

    #[test]
    fn a_response_with_another_transaction_or_after_a_wake_is_invalid() {
        for woken in [false, true] {
            let (mut inspector, other) = inspector();
            inspector.delivered(5, 1, 0, &ping(OTHER, b"ab"));
            if woken {
                inspector.woken(6, 0);
            }
            let transaction: &[u8] = if woken { b"ab" } else { b"ac" };
            inspector.sent(6, 0, other, &pong(LOCAL, transaction));
            assert_eq!(broken(&inspector), Some("unasked-answer"));
        }
    }

    #[test]
    fn unverified_nodes_get_a_burst_of_responses_until_they_have_responded() {
        let (mut inspector, other) = inspector();
        let burst = Config::default().rates.query_burst;
        let respond = |inspector: &mut Inspector, at| {
            inspector.delivered(at, 1, 0, &ping(OTHER, b"ab"));
            inspector.sent(at, 0, other, &pong(LOCAL, b"ab"));
        };
        (0..burst).for_each(|_| respond(&mut inspector, 5));
        assert_eq!(broken(&inspector), None);
        let mut strict = inspector.clone();
        respond(&mut strict, 5);
        assert_eq!(broken(&strict), Some("amplification"));

        inspector.sent(5, 0, other, &ping(LOCAL, b"xy"));
        inspector.delivered(6, 1, 0, &super::tests::pong(OTHER, b"xy"));
        assert!(
            inspector.has_responded(0, other, OTHER) && !inspector.has_responded(0, other, LOCAL)
        );
        assert_eq!(inspector.last_response(0, 0), 6);
        (0..burst).for_each(|_| respond(&mut inspector, 7));
        assert_eq!(broken(&inspector), None);
    }

    #[test]
    fn unsolicited_response_does_not_verify_a_node() {
        let (mut inspector, other) = inspector();
        inspector.sent(5, 0, other, &ping(LOCAL, b"xy"));
        inspector.delivered(6, 1, 0, &pong(OTHER, b"xz"));
        assert!(!inspector.has_responded(0, other, OTHER));
        inspector.delivered(7, 1, 0, &pong(OTHER, b"xy"));
        inspector.began(8, 0, LOCAL);
        assert!(
            !inspector.has_responded(0, other, OTHER),
            "it has restarted"
        );
        assert_eq!(inspector.began_at(0), 8);
    }

    #[test]
    fn a_node_that_responded_and_fits_must_be_in_the_table() {
        let config = std::sync::Arc::new(Config::default());
        let chance = &mut crate::overlay::Chance::new(1, 0, 0);
        let mut core = Node::new(LOCAL, config, 1, chance);
        let addresses = Addresses::new(0);
        let far = |n: u8| Id::new([0x80 | n; Id::LEN]);
        let fits = |core: &Node<SocketAddrV4>, n: u8| {
            has_room_for(core, addresses.address(n.into()), far(n)).is_some()
        };
        assert!(fits(&core, 1) && has_room_for(&core, addresses.address(1), LOCAL).is_none());
        let near = Id::new([1; Id::LEN]);
        let mut adopt = |n: u8, id| {
            let address = addresses.address(n.into());
            core.adopt(1, holdfast_kademlia::krpc::Contact { id, address });
            fits(&core, 99)
        };
        assert!(adopt(98, near));
        // The first bucket of a table that was split holds twice as many as others.
        let rooms: Vec<bool> = (1..=16).map(|n| adopt(n, far(n))).collect();
        assert_eq!(rooms.iter().rposition(|has_room| *has_room), Some(14));
        assert!(!fits(&core, 1), "it is already in the table");
        assert!(has_room_for(&core, addresses.address(1), near).is_none());
        let second = Id::new([2; Id::LEN]);
        assert!(has_room_for(&core, addresses.address(99), second).is_some());
    }

    #[test]
    fn malformed_query_must_get_an_error_instead_of_a_reply() {
        let (mut inspector, other) = inspector();
        let malformed = b"d1:ad2:id20:aaaaaaaaaaaaaaaaaaaae1:q4:pong1:t2:ab1:y1:qe";
        assert!(Message::decode(malformed).is_err_and(|m| m.response().is_some()));
        let mut rejecting = inspector.clone();
        inspector.delivered(5, 1, 0, malformed);
        inspector.sent(5, 0, other, &pong(LOCAL, b"ab"));
        assert_eq!(broken(&inspector), Some("refuses-malformed"));
        rejecting.delivered(5, 1, 0, malformed);
        let mut error = Vec::new();
        let code = holdfast_kademlia::krpc::ErrorCode::MethodUnknown;
        Message::error(b"ab", code.into()).encode(&mut error);
        rejecting.sent(5, 0, other, &error);
        assert_eq!(broken(&rejecting), None);
    }

    #[test]
    fn busy_loop_is_detected() {
        let (mut inspector, _) = inspector();
        for n in 0..2 * u64::from(WAKES) {
            inspector.woken(n * SOON, 0);
        }
        assert!(!inspector.has_seen_enough(), "it waits in between");
        for n in 0..=u64::from(WAKES) + 1 {
            inspector.woken(u64::from(WAKES) * 3 * SOON + n, 0);
        }
        assert!(inspector.has_seen_enough());
        assert_eq!(broken(&inspector), Some("busy-loop"));
    }

    #[test]
    fn sending_a_wrong_id_or_a_malformed_message_is_detected() {
        let (mut inspector, other) = inspector();
        let mut garbled = inspector.clone();
        inspector.sent(5, 0, other, &ping(OTHER, b"xy"));
        assert_eq!(broken(&inspector), Some("own-id"));
        garbled.sent(5, 0, other, b"i1e");
        assert_eq!(broken(&garbled), Some("well-formed"));
    }
}
