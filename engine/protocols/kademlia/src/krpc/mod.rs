//! KRPC (BEP 5, "KRPC Protocol"): the datagrams that DHT nodes exchange, with the extensions of BEPs 32, 33, 42, 43, 44
//! and 51.
//!
//! [`Message::decode`] borrows from the datagram and does not allocate. [`Message::encode`] appends canonical bencode
//! to a reusable buffer.
//!
//! Untrusted input is decoded leniently where that is harmless, and rejected with a [`Malformed`] error otherwise:
//!
//! - unknown keys and malformed optional values are ignored, and keys may come in any order; duplicate known keys and
//!   malformed required values are rejected;
//! - an unknown query that has a target decodes as [`Call::Unknown`] and is handled like `find_node`;
//! - uncontactable addresses, such as those with port 0, are skipped in contact and peer lists and rejected in
//!   announces;
//! - [`Malformed::response`] returns the error to send back. It exists only for queries with a readable transaction id,
//!   so a response never triggers another response.

mod compact;
mod error;
pub(crate) mod query;
mod reply;

pub use compact::{Contact, ContactV4, ContactV6, Contacts, Endpoint, Ids, Peers, PeersIter};
pub use error::{ErrorCode, ErrorReply, Malformed, Problem, TooLong};
pub use query::{AnnouncedPort, Call, MutablePut, Put, Query, Want};
pub use reply::{
    FILTER_LEN, INTERVAL_LIMIT_SECONDS, Item, KEY_LEN, Reply, SIGNATURE_LEN, Samples, Scrape,
};

use crate::bencode::{self, Decoder, Dictionary, Raw, Value};
use std::net::SocketAddr;

/// The maximum size of an accepted datagram, in bytes. BEP 32 requires at least 1024 and recommends more for
/// robustness; a BEP 44 `put` needs about 1300, and an Ethernet frame carries 1472.
pub const DATAGRAM_LIMIT_BYTES: usize = 2_048;
/// The maximum size of an outgoing response, in bytes (BEP 32, "Maximum packet size"). Only a response with a BEP 44
/// value, which cannot be sent any other way, may be larger: see [`ITEM_REPLY_LIMIT_BYTES`].
pub const REPLY_LIMIT_BYTES: usize = 1_024;
/// The maximum size of a response with a BEP 44 value, in bytes: the UDP payload of an Ethernet frame over IPv6.
pub const ITEM_REPLY_LIMIT_BYTES: usize = 1_452;
/// The minimum size of a padding entry: the key `1:z` and the length prefix `0:`.
const PADDING_OVERHEAD: usize = 3 + 2;
/// The maximum size of a transaction id, in bytes. Deployed nodes use 2 to 20.
pub const TRANSACTION_LIMIT_BYTES: usize = 32;
/// The maximum size of a write token, in bytes. Deployed nodes use 4 to 20.
pub const TOKEN_LIMIT_BYTES: usize = 64;
/// The maximum size of a client version string, in bytes; BEP 5 specifies four. A longer string is ignored.
pub const VERSION_LIMIT_BYTES: usize = 32;

/// A KRPC message, which occupies one datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Message<'a> {
    /// The transaction id, chosen by the querying node and echoed in the response.
    pub transaction: &'a [u8],
    /// The sender's client identifier and version, two characters each (BEP 5, BEP 20).
    pub version: Option<&'a [u8]>,
    /// The query's source address as seen by the responder. Nodes that support BEP 42 include it in responses and
    /// errors. A value that is not a valid address and port is ignored.
    pub requester: Option<SocketAddr>,
    /// The message body.
    pub body: Body<'a>,
}

/// The body of a [`Message`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Body<'a> {
    /// A query.
    Query(Query<'a>),
    /// A successful response to a query.
    Reply(Reply<'a>),
    /// An error response to a query.
    Error(ErrorReply<'a>),
}

impl<'a> Message<'a> {
    /// Creates a query.
    pub fn query(transaction: &'a [u8], query: Query<'a>) -> Message<'a> {
        Message::new(transaction, Body::Query(query))
    }

    /// Creates the response to the query with this transaction id.
    pub fn reply(transaction: &'a [u8], reply: Reply<'a>) -> Message<'a> {
        Message::new(transaction, Body::Reply(reply))
    }

    /// Creates the error response to the query with this transaction id.
    pub fn error(transaction: &'a [u8], error: ErrorReply<'a>) -> Message<'a> {
        Message::new(transaction, Body::Error(error))
    }

    fn new(transaction: &'a [u8], body: Body<'a>) -> Message<'a> {
        Message {
            transaction,
            version: None,
            requester: None,
            body,
        }
    }

    /// Sets the sender's client version.
    pub fn with_version(self, version: &'a [u8]) -> Message<'a> {
        let version = Some(version);
        Message { version, ..self }
    }

    /// Sets the query's source address (BEP 42).
    pub fn with_requester(self, requester: SocketAddr) -> Message<'a> {
        let requester = Some(requester);
        Message { requester, ..self }
    }

    /// Decodes a datagram.
    pub fn decode(datagram: &'a [u8]) -> Result<Message<'a>, Malformed<'a>> {
        if datagram.len() > DATAGRAM_LIMIT_BYTES {
            return Err(Malformed::silent(Problem::TooLarge));
        }
        let envelope = Envelope::read(datagram).map_err(Malformed::silent)?;
        // From here on the transaction id is known, so a rejected query can get an error response.
        let Envelope {
            transaction, kind, ..
        } = envelope;
        let reject = |problem| match kind {
            b"q" => Malformed::with_transaction(problem, transaction),
            _ => Malformed::silent(problem),
        };
        let body = match kind {
            b"q" => Query::read(&envelope).map(Body::Query),
            b"r" => Reply::read(&envelope).map(Body::Reply),
            b"e" => ErrorReply::read(&envelope).map(Body::Error),
            _ => Err(Problem::UnknownKind),
        };
        let body = body.map_err(reject)?;
        Ok(Message {
            transaction,
            version: envelope.version,
            requester: match body {
                Body::Query(_) => None,
                Body::Reply(_) | Body::Error(_) => envelope.requester,
            },
            body,
        })
    }

    /// Appends the encoded datagram to `out`.
    ///
    /// Field sizes are not checked: the receiver rejects fields that exceed this module's limits.
    pub fn encode(&self, out: &mut Vec<u8>) {
        bencode::write_dictionary(out, |top| {
            match &self.body {
                Body::Query(query) => {
                    top.dictionary(b"a", |arguments| query.write_arguments(arguments));
                }
                Body::Error(error) => {
                    top.list(b"e", |list| error.write(list));
                    self.write_requester(top);
                }
                Body::Reply(_) => self.write_requester(top),
            }
            let kind: &[u8] = match &self.body {
                Body::Query(query) => {
                    top.bytes(b"q", query.call.method());
                    if query.is_read_only {
                        top.integer(b"ro", 1);
                    }
                    b"q"
                }
                Body::Reply(reply) => {
                    top.dictionary(b"r", |returns| reply.write_returns(returns));
                    b"r"
                }
                Body::Error(_) => b"e",
            };
            top.bytes(b"t", self.transaction);
            if let Some(version) = self.version {
                top.bytes(b"v", version);
            }
            top.bytes(b"y", kind);
        });
    }

    /// Appends the encoded datagram to `out`, using at most `limit` bytes. An oversized response is shortened by
    /// dropping as few trailing peers as possible, and nothing else. If that is not enough, fails and leaves `out`
    /// unchanged.
    pub fn encode_within(&self, limit: usize, out: &mut Vec<u8>) -> Result<(), TooLong> {
        let start = out.len();
        self.encode(out);
        let length = out.len() - start;
        if length <= limit {
            return Ok(());
        }
        out.truncate(start);
        let too_long = TooLong { length, limit };
        let Body::Reply(reply) = self.body else {
            return Err(too_long);
        };
        let peers = reply.peers.without_last(length - limit).ok_or(too_long)?;
        let body = Body::Reply(Reply { peers, ..reply });
        Message { body, ..*self }.encode(out);
        assert!(
            out.len() - start <= limit,
            "message exceeds the limit after dropping peers"
        );
        Ok(())
    }

    /// Appends a query to `out`, padded to at least `length` bytes with a key that receivers ignore. Some nodes limit a
    /// response to an unverified address to the size of the query.
    ///
    /// The result may be slightly longer than `length`: the minimum padding is five bytes, and one size is unreachable
    /// wherever the padding's length prefix gains a digit.
    pub fn encode_padded(&self, length: usize, out: &mut Vec<u8>) {
        let start = out.len();
        self.encode(out);
        let missing = length.saturating_sub(out.len() - start);
        if missing == 0 {
            return;
        }
        let end = out.pop();
        assert_eq!(end, Some(b'e'), "encoded message is not a dictionary");
        bencode::write_bytes(out, b"z");
        // The combined size of the padding and its length prefix, which has at most four digits.
        let needed = missing.saturating_sub(PADDING_OVERHEAD - 1);
        let digits = |padding: usize| padding.checked_ilog10().unwrap_or(0) as usize + 1;
        let mut padding = needed.saturating_sub(4);
        while padding + digits(padding) < needed {
            padding += 1;
        }
        bencode::write_bytes(out, &[0; DATAGRAM_LIMIT_BYTES][..padding]);
        out.push(b'e');
        debug_assert!(out.len() - start >= length, "padded message is too short");
    }

    /// Returns this response with at least `excess` bytes of trailing contacts removed, or `None` if it has too few
    /// contacts.
    pub fn without_contacts(&self, excess: usize) -> Option<Message<'a>> {
        let Body::Reply(reply) = self.body else {
            return None;
        };
        let mut shorter = reply;
        // The length prefix may shrink too, which only saves additional bytes.
        if let Some(nodes) = reply.nodes.filter(|nodes| nodes.byte_len() >= excess) {
            shorter.nodes = Some(nodes.without_last(excess.div_ceil(ContactV4::LEN)));
        } else {
            let nodes = reply.nodes6.filter(|nodes| nodes.byte_len() >= excess)?;
            shorter.nodes6 = Some(nodes.without_last(excess.div_ceil(ContactV6::LEN)));
        }
        Some(Message {
            body: Body::Reply(shorter),
            ..*self
        })
    }

    fn write_requester(&self, top: &mut Dictionary<'_, '_>) {
        match self.requester {
            Some(SocketAddr::V4(address)) => top.bytes_with(b"ip", 6, |out| address.write(out)),
            Some(SocketAddr::V6(address)) => top.bytes_with(b"ip", 18, |out| address.write(out)),
            None => {}
        }
    }
}

/// The top-level dictionary of a message. The values of `a`, `r` and `e` are not yet decoded.
struct Envelope<'a> {
    transaction: &'a [u8],
    kind: &'a [u8],
    arguments: Option<Value<'a>>,
    method: Option<Value<'a>>,
    is_read_only: Option<Value<'a>>,
    returns: Option<Value<'a>>,
    error: Option<Value<'a>>,
    requester: Option<SocketAddr>,
    version: Option<&'a [u8]>,
}

impl<'a> Envelope<'a> {
    /// Decodes the envelope. A failure here gets no error response, because the message type and transaction id are not
    /// reliably known.
    fn read(datagram: &'a [u8]) -> Result<Envelope<'a>, Problem> {
        let mut decoder = Decoder::new(datagram);
        decoder.dictionary()?;
        let [
            mut a,
            mut e,
            mut ip,
            mut q,
            mut r,
            mut ro,
            mut t,
            mut v,
            mut y,
        ] = [None; 9];
        while let Some(key) = decoder.key()? {
            let value = decoder.value()?;
            let (slot, name) = match key {
                b"a" => (&mut a, "a"),
                b"e" => (&mut e, "e"),
                b"ip" => (&mut ip, "ip"),
                b"q" => (&mut q, "q"),
                b"r" => (&mut r, "r"),
                b"ro" => (&mut ro, "ro"),
                b"t" => (&mut t, "t"),
                b"v" => (&mut v, "v"),
                b"y" => (&mut y, "y"),
                _ => continue,
            };
            if slot.replace(value).is_some() {
                return Err(Problem::DuplicateKey(name));
            }
        }
        decoder.finish()?;
        let transaction = bytes(t, "t")?;
        if transaction.len() > TRANSACTION_LIMIT_BYTES {
            return Err(Problem::TooMuch("t"));
        }
        Ok(Envelope {
            transaction,
            kind: bytes(y, "y")?,
            arguments: a,
            method: q,
            is_read_only: ro,
            returns: r,
            error: e,
            requester: match ip {
                Some(Value::Bytes(bytes)) => compact::any_address(bytes),
                _ => None,
            },
            version: match v {
                Some(Value::Bytes(bytes)) if bytes.len() <= VERSION_LIMIT_BYTES => Some(bytes),
                _ => None,
            },
        })
    }
}

/// Returns a dictionary's values for `keys`, in the order of `keys`. Other keys are ignored.
fn select<'a, const N: usize>(
    value: Option<Value<'a>>,
    name: &'static str,
    keys: [&'static str; N],
) -> Result<[Option<Value<'a>>; N], Problem> {
    let dictionary = match value {
        Some(Value::Dictionary(dictionary)) => dictionary,
        Some(_) => return Err(Problem::WrongType(name)),
        None => return Err(Problem::Missing(name)),
    };
    let mut values = [None; N];
    let mut decoder = dictionary.decoder();
    decoder.dictionary()?;
    // Most senders sort their keys, so the first comparison usually matches.
    let mut next = 0;
    while let Some(key) = decoder.key()? {
        let value = decoder.value()?;
        let mut order = (next..N).chain(0..next);
        let Some(i) = order.find(|i| keys[*i].as_bytes() == key) else {
            continue;
        };
        next = i + 1;
        if values[i].replace(value).is_some() {
            return Err(Problem::DuplicateKey(keys[i]));
        }
    }
    Ok(values)
}

/// Returns the raw bytes of a value that [`select`] found in the same dictionary.
fn raw<'a>(dictionary: Option<Value<'a>>, key: &'static str) -> Result<Option<Raw<'a>>, Problem> {
    let Some(Value::Dictionary(dictionary)) = dictionary else {
        return Ok(None);
    };
    let mut decoder = dictionary.decoder();
    decoder.dictionary()?;
    while let Some(next) = decoder.key()? {
        let value = decoder.raw()?;
        if next == key.as_bytes() {
            return Ok(Some(value));
        }
    }
    Ok(None)
}

fn bytes<'a>(value: Option<Value<'a>>, name: &'static str) -> Result<&'a [u8], Problem> {
    optional_bytes(value, name)?.ok_or(Problem::Missing(name))
}

fn optional_bytes<'a>(
    value: Option<Value<'a>>,
    name: &'static str,
) -> Result<Option<&'a [u8]>, Problem> {
    match value {
        Some(Value::Bytes(bytes)) => Ok(Some(bytes)),
        Some(_) => Err(Problem::WrongType(name)),
        None => Ok(None),
    }
}

/// Decodes a string of exactly `N` bytes.
fn array<'a, const N: usize>(
    value: Option<Value<'a>>,
    name: &'static str,
) -> Result<Option<&'a [u8; N]>, Problem> {
    let Some(bytes) = optional_bytes(value, name)? else {
        return Ok(None);
    };
    bytes
        .try_into()
        .map(Some)
        .map_err(|_| Problem::WrongLength(name))
}

fn id(value: Option<Value<'_>>, name: &'static str) -> Result<crate::Id, Problem> {
    let bytes = array::<{ crate::Id::LEN }>(value, name)?;
    bytes
        .copied()
        .map(crate::Id::new)
        .ok_or(Problem::Missing(name))
}

fn integer(value: Option<Value<'_>>, name: &'static str) -> Result<Option<i64>, Problem> {
    match value {
        Some(Value::Integer(integer)) => {
            integer.to_i64().map(Some).ok_or(Problem::OutOfRange(name))
        }
        Some(_) => Err(Problem::WrongType(name)),
        None => Ok(None),
    }
}

/// Decodes a flag, which is set by any non-zero integer, regardless of size.
fn flag(value: Option<Value<'_>>) -> bool {
    matches!(value, Some(Value::Integer(integer)) if integer.digits() != b"0")
}

fn token<'a>(value: Option<Value<'a>>) -> Result<Option<&'a [u8]>, Problem> {
    let token = optional_bytes(value, "token")?;
    if token.is_some_and(|token| token.len() > TOKEN_LIMIT_BYTES) {
        Err(Problem::TooMuch("token"))
    } else {
        Ok(token)
    }
}

/// Treats a malformed optional value as missing.
fn lenient<T>(value: Result<Option<T>, Problem>) -> Option<T> {
    value.ok().flatten()
}
