//! The fuzz target for datagram and bencode decoding.

use crate::tree::Tree;
use holdfast_kademlia::Message;
use holdfast_kademlia::bencode::{DEPTH_LIMIT, ELEMENT_LIMIT, Raw};
use holdfast_kademlia::krpc::{
    Body, Call, ContactV4, ContactV6, DATAGRAM_LIMIT_BYTES, Endpoint, INTERVAL_LIMIT_SECONDS,
    Reply, TOKEN_LIMIT_BYTES, TRANSACTION_LIMIT_BYTES, VERSION_LIMIT_BYTES,
};
use std::net::SocketAddr;

/// The maximum growth of a message when re-encoded. This crate always writes some fields that other nodes may omit,
/// such as the interval of a sample.
const GROWS_BY: usize = 64;

/// Checks all invariants for one datagram and returns whether it was decoded.
///
/// # Panics
/// Panics if the datagram is decoded incorrectly, does not round-trip, or gets a response when it must not.
pub fn check(datagram: &[u8]) -> bool {
    check_bencode(datagram);
    let is_bencode = Raw::parse(datagram).is_ok();
    let message = match Message::decode(datagram) {
        Ok(message) => message,
        Err(malformed) => {
            if let Some(response) = malformed.response() {
                assert!(is_bencode, "responded to invalid bencode");
                let mut out = Vec::new();
                response.encode(&mut out);
                let response = Message::decode(&out).expect("a response is well-formed");
                assert!(matches!(response.body, Body::Error(_)));
                assert!(is_within(response.transaction, &out));
            }
            return false;
        }
    };
    assert!(is_bencode && datagram.len() <= DATAGRAM_LIMIT_BYTES);
    check_parts(&message, datagram);
    let mut out = Vec::new();
    message.encode(&mut out);
    assert!(
        out.len() <= datagram.len() + GROWS_BY,
        "re-encoding grew {} bytes to {}",
        datagram.len(),
        out.len()
    );
    let raw = Raw::parse(&out).expect("what is written is bencode");
    // A response's value and peer list are re-encoded verbatim.
    let is_reply = matches!(message.body, Body::Reply(_));
    assert!(
        raw.is_canonical() || is_reply,
        "encoded message is not canonical"
    );
    if out.len() <= DATAGRAM_LIMIT_BYTES {
        let again = Message::decode(&out).expect("what is written is read");
        assert_eq!(again, message, "message changed in a round trip");
        let mut twice = Vec::new();
        again.encode(&mut twice);
        assert_eq!(twice, out, "second encoding differs from the first");
    }
    check_shortened(&message, &out);
    true
}

/// Compares the decoder with a simple reference parser, and round-trips the input through a tree.
fn check_bencode(bytes: &[u8]) {
    let mut plain = ReferenceParser {
        bytes,
        at: 0,
        elements: 0,
        is_canonical: true,
    };
    let is_single_value = plain.element(0).is_some() && plain.at == bytes.len();
    match Raw::parse(bytes) {
        Ok(raw) => {
            assert!(is_single_value, "accepted invalid bencode");
            assert_eq!(
                raw.is_canonical(),
                plain.is_canonical,
                "parsers disagree on canonical form"
            );
            assert_eq!(raw.bytes(), bytes);
            let tree = Tree::parse(bytes).expect("it is well-formed");
            let mut out = Vec::with_capacity(bytes.len());
            tree.write(&mut out);
            assert_eq!(out, bytes, "bencode changed in a round trip");
        }
        Err(error) => {
            assert!(!is_single_value, "rejected valid bencode: {error}");
            assert!(
                error.offset <= bytes.len(),
                "error offset is outside the input"
            );
        }
    }
}

/// Returns whether `part` is a subslice of `outer` rather than a copy.
fn is_within(part: &[u8], outer: &[u8]) -> bool {
    let part = part.as_ptr_range();
    let outer = outer.as_ptr_range();
    // An empty slice may point anywhere.
    part.is_empty() || (part.start >= outer.start && part.end <= outer.end)
}

/// Checks that the decoded fields respect their limits and borrow from the datagram.
fn check_parts(message: &Message<'_>, datagram: &[u8]) {
    let borrowed = |part: &[u8]| {
        assert!(
            is_within(part, datagram),
            "field was copied instead of borrowed"
        )
    };
    borrowed(message.transaction);
    assert!(message.transaction.len() <= TRANSACTION_LIMIT_BYTES);
    if let Some(version) = message.version {
        borrowed(version);
        assert!(version.len() <= VERSION_LIMIT_BYTES);
    }
    let token = |token: &[u8]| {
        borrowed(token);
        assert!(token.len() <= TOKEN_LIMIT_BYTES);
    };
    match message.body {
        Body::Query(query) => {
            assert_eq!(message.requester, None);
            match query.call {
                Call::AnnouncePeer {
                    token: presented, ..
                } => token(presented),
                Call::Put(put) => {
                    token(put.token);
                    borrowed(put.value.bytes());
                    assert!(put.value.is_canonical());
                    assert!(put.value.bytes().len() <= holdfast_kademlia::item::VALUE_LIMIT_BYTES);
                    if let Some(mutable) = put.mutable {
                        borrowed(mutable.salt);
                        assert!(mutable.sequence >= 0 && mutable.cas.is_none_or(|cas| cas >= 0));
                        assert!(mutable.salt.len() <= holdfast_kademlia::item::SALT_LIMIT_BYTES);
                    }
                }
                _ => {}
            }
        }
        Body::Reply(reply) => {
            if let Some(presented) = reply.token {
                token(presented);
            }
            check_reply(&reply, datagram);
        }
        Body::Error(error) => borrowed(error.message),
    }
}

fn check_reply(reply: &Reply<'_>, datagram: &[u8]) {
    let max_len = datagram.len();
    if let Some(nodes) = reply.nodes {
        assert!(nodes.count() * ContactV4::LEN <= max_len);
        assert!(nodes.iter().count() <= nodes.count());
        let mut addresses = nodes.iter().map(|contact| contact.address);
        assert!(addresses.all(Endpoint::is_contactable));
    }
    if let Some(nodes) = reply.nodes6 {
        assert!(nodes.count() * ContactV6::LEN <= max_len);
        assert!(nodes.iter().count() <= nodes.count());
        let mut addresses = nodes.iter().map(|contact| contact.address);
        assert!(addresses.all(Endpoint::is_contactable));
    }
    let mut peers = 0;
    for peer in reply.peers.iter() {
        peers += 1;
        assert!(match peer {
            SocketAddr::V4(peer) => peer.is_contactable(),
            SocketAddr::V6(peer) => peer.is_contactable(),
        });
    }
    // Each peer takes at least `6:` and an address.
    assert!(peers * 8 <= max_len);
    if let Some(value) = reply.item.value {
        assert!(is_within(value.bytes(), datagram));
        assert!(Raw::parse(value.bytes()).is_ok());
    }
    if let Some(samples) = reply.samples {
        assert!(samples.interval <= INTERVAL_LIMIT_SECONDS);
        assert_eq!(samples.ids.iter().count(), samples.ids.count());
    }
}

/// Checks that a message trimmed or padded to a size is otherwise unchanged. `full` is its unconstrained encoding.
fn check_shortened(message: &Message<'_>, full: &[u8]) {
    let mut out = b"before".to_vec();
    // The limits vary in size but are deterministic for a given message.
    for limit in [full.len(), full.len() * 3 / 4, full.len() / 3] {
        out.truncate(6);
        match message.encode_within(limit, &mut out) {
            Ok(()) => {
                assert!(out.len() - 6 <= limit);
                assert!(Raw::parse(&out[6..]).is_ok());
            }
            Err(too_long) => {
                assert_eq!(out, b"before", "failed encoding modified the buffer");
                assert!(too_long.length > limit && too_long.length <= full.len());
            }
        }
        let excess = full.len() - limit;
        if let Some(shorter) = message.without_contacts(excess) {
            let mut out = Vec::new();
            shorter.encode(&mut out);
            assert!(
                out.len() + excess <= full.len(),
                "too few contacts were removed"
            );
        }
    }
    if let Body::Query(_) = message.body {
        let mut out = Vec::new();
        message.encode_padded(full.len() + 100, &mut out);
        assert!(out.len() >= full.len() + 100);
        // Only if the padded datagram is within the decoder's size limit.
        if out.len() <= DATAGRAM_LIMIT_BYTES {
            let padded = Message::decode(&out).expect("padding is passed over");
            assert_eq!(padded, *message);
        }
    }
}

/// A minimal bencode parser, used as a reference.
struct ReferenceParser<'a> {
    bytes: &'a [u8],
    at: usize,
    elements: usize,
    is_canonical: bool,
}

impl ReferenceParser<'_> {
    fn next(&mut self) -> Option<u8> {
        let byte = *self.bytes.get(self.at)?;
        self.at += 1;
        Some(byte)
    }

    /// Reads one element at nesting level `depth`. Returns `None` if there is no valid element.
    fn element(&mut self, depth: usize) -> Option<()> {
        self.elements += 1;
        if self.elements > ELEMENT_LIMIT {
            return None;
        }
        match self.bytes.get(self.at)? {
            b'i' => {
                self.at += 1;
                let from = self.at;
                while self.next()? != b'e' {}
                let text = std::str::from_utf8(&self.bytes[from..self.at - 1]).ok()?;
                let digits = text.strip_prefix('-').unwrap_or(text);
                let is_number = !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit());
                let has_zero = digits.starts_with('0') && text != "0";
                (is_number && !has_zero).then_some(())
            }
            b'l' | b'd' if depth == DEPTH_LIMIT => None,
            b'l' => {
                self.at += 1;
                while *self.bytes.get(self.at)? != b'e' {
                    self.element(depth + 1)?;
                }
                self.at += 1;
                Some(())
            }
            b'd' => {
                self.at += 1;
                let mut last: Option<&[u8]> = None;
                while *self.bytes.get(self.at)? != b'e' {
                    self.elements += 1;
                    if self.elements > ELEMENT_LIMIT {
                        return None;
                    }
                    let (from, until) = self.string()?;
                    let key = &self.bytes[from..until];
                    self.is_canonical &= last.is_none_or(|last| last < key);
                    last = Some(key);
                    self.element(depth + 1)?;
                }
                self.at += 1;
                Some(())
            }
            _ => self.string().map(|_| ()),
        }
    }

    /// Reads a string and returns the start and end offsets of its bytes.
    fn string(&mut self) -> Option<(usize, usize)> {
        let from = self.at;
        while self.next()? != b':' {}
        let digits = std::str::from_utf8(&self.bytes[from..self.at - 1]).ok()?;
        let is_plain = digits.bytes().all(|b| b.is_ascii_digit());
        if !is_plain || (digits.starts_with('0') && digits != "0") {
            return None;
        }
        let length: usize = digits.parse().ok()?;
        let from = self.at;
        self.at = from.checked_add(length)?;
        (self.at <= self.bytes.len()).then_some((from, self.at))
    }
}
