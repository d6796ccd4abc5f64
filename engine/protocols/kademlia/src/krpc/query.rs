//! KRPC queries.

use super::{
    Envelope, KEY_LEN, Problem, SIGNATURE_LEN, array, bytes, flag, id, integer, lenient, raw,
    select, token,
};
use crate::Id;
use crate::bencode::{Dictionary, Raw, Value};
use holdfast_planted::planted;
use std::net::SocketAddr;
use std::num::NonZeroU16;

/// The maximum size of a bencoded value, in bytes.
pub const VALUE_LIMIT_BYTES: usize = 1_000;
/// The maximum size of a salt, in bytes.
pub const SALT_LIMIT_BYTES: usize = 64;

/// A query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Query<'a> {
    /// The id of the querying node.
    pub id: Id,
    /// Whether the querying node is read-only and must not be added to routing tables (BEP 43).
    pub is_read_only: bool,
    /// The method and its arguments.
    pub call: Call<'a>,
}

/// A query method and its arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call<'a> {
    /// Checks that a node is alive (BEP 5).
    Ping,
    /// Requests the nodes closest to an id (BEP 5).
    FindNode {
        /// The target id.
        target: Id,
        /// The address families of the nodes to return (BEP 32).
        want: Option<Want>,
    },
    /// Requests the peers of a torrent, or the nodes closest to it (BEP 5).
    GetPeers {
        /// The torrent's infohash.
        info_hash: Id,
        /// The address families of the nodes to return (BEP 32).
        want: Option<Want>,
        /// Whether to prefer peers that are not seeds (BEP 33).
        no_seeds: bool,
        /// Whether to return Bloom filters of all seeds and peers (BEP 33).
        scrape: bool,
    },
    /// Announces the sender as a peer of a torrent (BEP 5).
    AnnouncePeer {
        /// The torrent's infohash.
        info_hash: Id,
        /// The peer's port.
        port: AnnouncedPort,
        /// The write token from an earlier `get_peers` response.
        token: &'a [u8],
        /// Whether the peer is a seed (BEP 33).
        is_seed: bool,
    },
    /// Requests an item (BEP 44).
    Get {
        /// The item's target.
        target: Id,
        /// If set, the value is returned only if its sequence number is higher.
        sequence: Option<i64>,
        /// The address families of the nodes to return. Not specified by BEP 44, but supported by libtorrent.
        want: Option<Want>,
    },
    /// Stores an item (BEP 44).
    Put(Put<'a>),
    /// Requests a sample of the infohashes for which the node stores peers (BEP 51).
    SampleInfohashes {
        /// The id whose closest nodes are also returned.
        target: Id,
        /// The address families of the nodes to return.
        want: Option<Want>,
    },
    /// An unknown query with a `target` or an `info_hash`. It is handled like `find_node`, so that lookups for future
    /// extensions can traverse nodes that do not support them.
    Unknown {
        /// The method name.
        method: &'a [u8],
        /// The target id or infohash.
        target: Id,
        /// The address families of the nodes to return.
        want: Option<Want>,
    },
}

/// An item to store (BEP 44, "put message").
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Put<'a> {
    /// The write token from an earlier `get` response.
    pub token: &'a [u8],
    /// The value: at most [`VALUE_LIMIT_BYTES`] of canonical bencode.
    pub value: Raw<'a>,
    /// The additional fields of a mutable item, or `None` for an immutable item.
    pub mutable: Option<MutablePut<'a>>,
}

/// The fields of a mutable item (BEP 44, "Mutable Items"). The signature has not been verified yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MutablePut<'a> {
    /// The publisher's ed25519 public key.
    pub key: &'a [u8; KEY_LEN],
    /// The salt, which distinguishes items with the same key. At most [`SALT_LIMIT_BYTES`]; empty is equivalent to
    /// none.
    pub salt: &'a [u8],
    /// The sequence number, which increases with every update and is never negative.
    pub sequence: i64,
    /// The ed25519 signature over salt, sequence number and value.
    pub signature: &'a [u8; SIGNATURE_LEN],
    /// The sequence number that the stored item must have (compare-and-swap).
    pub cas: Option<i64>,
}

/// The address families of the nodes to return (BEP 32, "want").
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Want {
    /// `n4`: nodes of the IPv4 DHT.
    pub ipv4: bool,
    /// `n6`: nodes of the IPv6 DHT.
    pub ipv6: bool,
}

impl Want {
    /// Nodes of the IPv4 DHT.
    pub const IPV4: Want = Want {
        ipv4: true,
        ipv6: false,
    };
    /// Nodes of the IPv6 DHT.
    pub const IPV6: Want = Want {
        ipv4: false,
        ipv6: true,
    };
    /// Nodes of both families.
    pub const BOTH: Want = Want {
        ipv4: true,
        ipv6: true,
    };

    /// Returns the default for a query from `source` without `want`: the source's own family.
    pub fn of_source(source: SocketAddr) -> Want {
        match source {
            SocketAddr::V4(_) => Want::IPV4,
            SocketAddr::V6(_) => Want::IPV6,
        }
    }

    fn read(value: Option<Value<'_>>) -> Option<Want> {
        let Some(Value::List(list)) = value else {
            return None;
        };
        let mut want = Want::default();
        let mut decoder = list.decoder();
        decoder.list().ok()?;
        while let Some(element) = decoder.element().ok()? {
            match element {
                Value::Bytes(b"n4") => want.ipv4 = true,
                Value::Bytes(b"n6") => want.ipv6 = true,
                // "Other strings may be present in the list, and must be silently ignored."
                _ => {}
            }
        }
        Some(want)
    }

    fn write(want: Option<Want>, arguments: &mut Dictionary<'_, '_>) {
        let Some(want) = want else { return };
        arguments.list(b"want", |list| {
            if want.ipv4 {
                list.bytes(b"n4");
            }
            if want.ipv6 {
                list.bytes(b"n6");
            }
        });
    }
}

/// The port at which a peer is announced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AnnouncedPort {
    /// An explicit port.
    Given(NonZeroU16),
    /// The datagram's source port (`implied_port`).
    Implied {
        /// The port used by nodes that do not support `implied_port`. Other nodes ignore it.
        fallback: Option<NonZeroU16>,
    },
}

impl AnnouncedPort {
    /// Returns the peer's port for an announce from `source`, or `None` if that would be port 0.
    pub fn resolve(self, source: SocketAddr) -> Option<NonZeroU16> {
        match self {
            AnnouncedPort::Given(port) => Some(port),
            AnnouncedPort::Implied { .. } => NonZeroU16::new(source.port()),
        }
    }

    fn read(port: Option<Value<'_>>, implied: Option<Value<'_>>) -> Result<AnnouncedPort, Problem> {
        if planted!("port-zero") && integer(port, "port")? == Some(0) {
            return Ok(AnnouncedPort::Implied { fallback: None });
        }
        let port = integer(port, "port").and_then(|port| {
            let port = port.ok_or(Problem::Missing("port"))?;
            let port = u16::try_from(port).ok().and_then(NonZeroU16::new);
            port.ok_or(Problem::OutOfRange("port"))
        });
        if flag(implied) {
            // "The port argument should be ignored", even if it is invalid.
            Ok(AnnouncedPort::Implied {
                fallback: port.ok(),
            })
        } else {
            port.map(AnnouncedPort::Given)
        }
    }
}

impl<'a> Query<'a> {
    /// Creates a query from a node that is not read-only.
    pub fn new(id: Id, call: Call<'a>) -> Query<'a> {
        let is_read_only = false;
        Query {
            id,
            is_read_only,
            call,
        }
    }

    pub(super) fn read(envelope: &Envelope<'a>) -> Result<Query<'a>, Problem> {
        let method = bytes(envelope.method, "q")?;
        let [
            cas,
            own,
            implied_port,
            info_hash,
            key,
            no_seeds,
            port,
            salt,
            scrape,
            seed,
            sequence,
            signature,
            target,
            token_field,
            value,
            want,
        ] = select(
            envelope.arguments,
            "a",
            [
                "cas",
                "id",
                "implied_port",
                "info_hash",
                "k",
                "noseed",
                "port",
                "salt",
                "scrape",
                "seed",
                "seq",
                "sig",
                "target",
                "token",
                "v",
                "want",
            ],
        )?;
        let own = id(own, "id")?;
        let call = match method {
            b"ping" => Call::Ping,
            b"find_node" => Call::FindNode {
                target: id(target, "target")?,
                want: Want::read(want),
            },
            b"get_peers" => Call::GetPeers {
                info_hash: id(info_hash, "info_hash")?,
                want: Want::read(want),
                no_seeds: flag(no_seeds),
                scrape: flag(scrape),
            },
            b"announce_peer" => Call::AnnouncePeer {
                info_hash: id(info_hash, "info_hash")?,
                port: AnnouncedPort::read(port, implied_port)?,
                token: token(token_field)?.ok_or(Problem::Missing("token"))?,
                is_seed: flag(seed),
            },
            b"get" => Call::Get {
                target: id(target, "target")?,
                sequence: lenient(integer(sequence, "seq")),
                want: Want::read(want),
            },
            b"put" => Call::Put(Put {
                token: token(token_field)?.ok_or(Problem::Missing("token"))?,
                value: match value {
                    Some(_) => storable(raw(envelope.arguments, "v")?)?,
                    None => return Err(Problem::Missing("v")),
                },
                mutable: MutablePut::read([key, salt, sequence, signature, cas])?,
            }),
            b"sample_infohashes" => Call::SampleInfohashes {
                target: id(target, "target")?,
                want: Want::read(want),
            },
            _ => Call::Unknown {
                method,
                target: id(target, "target")
                    .or_else(|_| id(info_hash, "info_hash"))
                    .map_err(|_| Problem::UnknownMethod)?,
                want: Want::read(want),
            },
        };
        Ok(Query {
            id: own,
            is_read_only: flag(envelope.is_read_only),
            call,
        })
    }

    pub(super) fn write_arguments(&self, arguments: &mut Dictionary<'_, '_>) {
        let own = self.id.as_bytes();
        match self.call {
            Call::Ping => arguments.bytes(b"id", own),
            Call::FindNode { target, want }
            | Call::SampleInfohashes { target, want }
            | Call::Unknown { target, want, .. } => {
                arguments.bytes(b"id", own);
                arguments.bytes(b"target", target.as_bytes());
                Want::write(want, arguments);
            }
            Call::GetPeers {
                info_hash,
                want,
                no_seeds,
                scrape,
            } => {
                arguments.bytes(b"id", own);
                arguments.bytes(b"info_hash", info_hash.as_bytes());
                if no_seeds {
                    arguments.integer(b"noseed", 1);
                }
                if scrape {
                    arguments.integer(b"scrape", 1);
                }
                Want::write(want, arguments);
            }
            Call::AnnouncePeer {
                info_hash,
                port,
                token,
                is_seed,
            } => {
                arguments.bytes(b"id", own);
                let explicit_port = match port {
                    AnnouncedPort::Given(port) => Some(port),
                    AnnouncedPort::Implied { fallback } => {
                        arguments.integer(b"implied_port", 1);
                        fallback
                    }
                };
                arguments.bytes(b"info_hash", info_hash.as_bytes());
                if let Some(port) = explicit_port {
                    arguments.integer(b"port", i64::from(port.get()));
                }
                if is_seed {
                    arguments.integer(b"seed", 1);
                }
                arguments.bytes(b"token", token);
            }
            Call::Get {
                target,
                sequence,
                want,
            } => {
                arguments.bytes(b"id", own);
                if let Some(sequence) = sequence {
                    arguments.integer(b"seq", sequence);
                }
                arguments.bytes(b"target", target.as_bytes());
                Want::write(want, arguments);
            }
            Call::Put(put) => put.write(own, arguments),
        }
    }
}

impl Call<'_> {
    /// Returns the method name.
    pub fn method(&self) -> &[u8] {
        match self {
            Call::Ping => b"ping",
            Call::FindNode { .. } => b"find_node",
            Call::GetPeers { .. } => b"get_peers",
            Call::AnnouncePeer { .. } => b"announce_peer",
            Call::Get { .. } => b"get",
            Call::Put(_) => b"put",
            Call::SampleInfohashes { .. } => b"sample_infohashes",
            Call::Unknown { method, .. } => method,
        }
    }
}

impl Put<'_> {
    fn write(&self, own: &[u8], arguments: &mut Dictionary<'_, '_>) {
        if let Some(cas) = self.mutable.and_then(|mutable| mutable.cas) {
            arguments.integer(b"cas", cas);
        }
        arguments.bytes(b"id", own);
        if let Some(mutable) = self.mutable {
            arguments.bytes(b"k", mutable.key);
            if !mutable.salt.is_empty() {
                arguments.bytes(b"salt", mutable.salt);
            }
            arguments.integer(b"seq", mutable.sequence);
            arguments.bytes(b"sig", mutable.signature);
        }
        arguments.bytes(b"token", self.token);
        arguments.raw(b"v", self.value);
    }
}

impl<'a> MutablePut<'a> {
    /// Decodes `k`, `salt`, `seq`, `sig` and `cas`. If all are absent, the item is immutable. A `salt` or `cas` alone
    /// is rejected, because an immutable item would silently ignore it.
    fn read(
        [key, salt, sequence, signature, cas]: [Option<Value<'a>>; 5],
    ) -> Result<Option<MutablePut<'a>>, Problem> {
        let all = [key, salt, sequence, signature, cas];
        if all.iter().all(Option::is_none) {
            return Ok(None);
        }
        let number = |value, name| match integer(value, name)? {
            Some(number) if number < 0 => Err(Problem::OutOfRange(name)),
            number => Ok(number),
        };
        let salt = super::optional_bytes(salt, "salt")?.unwrap_or_default();
        if salt.len() > SALT_LIMIT_BYTES {
            return Err(Problem::TooMuch("salt"));
        }
        Ok(Some(MutablePut {
            key: array(key, "k")?.ok_or(Problem::HalfMutable("k"))?,
            salt,
            sequence: number(sequence, "seq")?.ok_or(Problem::HalfMutable("seq"))?,
            signature: array(signature, "sig")?.ok_or(Problem::HalfMutable("sig"))?,
            cas: number(cas, "cas")?,
        }))
    }
}

/// Checks that a value is present, within the size limit and canonical.
fn storable(value: Option<Raw<'_>>) -> Result<Raw<'_>, Problem> {
    let value = value.ok_or(Problem::Missing("v"))?;
    if value.bytes().len() > VALUE_LIMIT_BYTES {
        return Err(Problem::TooMuch("v"));
    }
    if !value.is_canonical() {
        return Err(Problem::NotCanonical("v"));
    }
    Ok(value)
}
