//! A reference model of DHT storage. For each honest node and target, it derives what must be stored from the queries
//! received and the rules of BEP 5 and BEP 44 alone, and checks every response against that.
//!
//! - *token*: a token is valid only for the address and target it was issued for, and only in its five-minute period
//!   and the next;
//! - *register*: an item is replaced only by a signed item with a higher sequence number. A `cas` that differs from the
//!   stored number yields error 301; a lower number, or the same number with a different value, 302; an invalid
//!   signature, 206. The item is then unchanged;
//! - *item-told*, *peers-told*, *samples*: responses contain what is stored, all of it if the datagram has room, and
//!   nothing that has expired, was announced with port 0 or was never received;
//! - *store-state*: the node's in-memory state matches the model, after each put and periodically.

use ed25519_dalek::{Signature, VerifyingKey};
use holdfast_kademlia::{
    Id, Node, SWEEP_INTERVAL,
    bencode::{Decoder, Value},
    bloom::BloomFilter,
    items::ItemLimits,
    krpc::{AnnouncedPort, Body, Call, ErrorCode, Item, Message, MutablePut, Put, Query, Reply},
    peers::{PeerLimits, SAMPLE_LIMIT},
    token::TOKEN_PERIOD,
};
use holdfast_sim::draw::bytes_hash;
use sha1::{Digest, Sha1};
use std::{collections::BTreeMap, net::SocketAddrV4, ops::RangeInclusive};

/// Number of cached tokens, or of signature verification results, at which old ones are evicted.
const MAX_CACHED: usize = 50_000;
/// Number of peers that always fit into a response.
const GUARANTEED_PEERS: usize = 30;

/// A violated property and the evidence for it.
pub type Broken = (&'static str, String);

fn broken<T>(property: &'static str, message: String) -> Result<T, Broken> {
    Err((property, message))
}

fn sha1(parts: &[&[u8]]) -> Id {
    Id::new(Sha1::digest(parts.concat()).into())
}

/// Verifies a mutable item as BEP 44 describes, without the engine's encoder.
fn is_signed(item: &MutablePut<'_>, value: &[u8]) -> bool {
    let salt = match item.salt {
        [] => Vec::new(),
        salt => [format!("4:salt{}:", salt.len()).as_bytes(), salt].concat(),
    };
    let signed = [
        &salt,
        format!("3:seqi{}e1:v", item.sequence).as_bytes(),
        value,
    ]
    .concat();
    let signature = Signature::from_bytes(item.signature);
    VerifyingKey::from_bytes(item.key)
        .is_ok_and(|key| key.verify_strict(&signed, &signature).is_ok())
}

/// Hashes a sequence of byte strings.
pub fn word(parts: &[&[u8]]) -> u64 {
    parts.iter().fold(parts.len() as u64, |word, part| {
        word.rotate_left(23).wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ bytes_hash(part)
    })
}

/// One version of an item. Values are stored as hashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version {
    /// The sequence number of a mutable item.
    pub sequence: Option<i64>,
    value: u64,
    /// Hash of the key and signature; 0 for an immutable item.
    signed: u64,
}

impl Version {
    fn of_put(put: &Put<'_>) -> Version {
        let mutable = put.mutable;
        Version {
            sequence: mutable.map(|mutable| mutable.sequence),
            value: bytes_hash(put.value.bytes()),
            signed: mutable.map_or(0, |m| word(&[m.key, m.signature])),
        }
    }

    /// Returns `None` for an item without a value.
    fn of_item(item: &Item<'_>) -> Option<Version> {
        Some(Version {
            sequence: item.sequence,
            value: bytes_hash(item.value?.bytes()),
            signed: match (item.key, item.signature) {
                (Some(key), Some(signature)) => word(&[key, signature]),
                _ => 0,
            },
        })
    }
}

/// The item that a node must store under a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stored {
    version: Version,
    expires: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Peer {
    address: SocketAddrV4,
    is_seed: bool,
    expires: u64,
}

/// The last query that an honest node received, which it must respond to next.
#[derive(Clone, Copy, Debug)]
struct Due {
    node: u32,
    from: u32,
    kind: QueryKind,
}

#[derive(Clone, Copy, Debug)]
enum QueryKind {
    Put {
        target: Id,
        version: Version,
        cas: Option<i64>,
        is_granted: bool,
        is_signed: bool,
    },
    Announce {
        info_hash: Id,
        peer: Peer,
        is_granted: bool,
    },
    Get {
        target: Id,
        known: Option<i64>,
    },
    GetPeers {
        info_hash: Id,
        no_seeds: bool,
        scrape: bool,
    },
    Sample,
}

/// Counts of observed outcomes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// Successful puts.
    pub put: u64,
    /// Puts that replaced an item.
    pub replaced: u64,
    /// Puts rejected because their `cas` did not match the stored version.
    pub cas_rejected: u64,
    /// Puts rejected because a newer version is stored.
    pub old_rejected: u64,
    /// Puts rejected because of an invalid signature.
    pub unsigned_rejected: u64,
    /// Accepted tokens from the previous period.
    pub old_tokens: u64,
    /// Rejected tokens.
    pub bad_tokens: u64,
    /// Announced peers.
    pub announced: u64,
    /// Responses with an item.
    pub items: u64,
    /// Peers returned in responses.
    pub peers: u64,
    /// Responses with samples.
    pub samples: u64,
    /// Responses with Bloom filters of peers.
    pub scrapes: u64,
}

/// All nodes' registers.
#[derive(Clone, Debug)]
pub struct Registers {
    item_lifetime: u64,
    peer_lifetime: u64,
    /// Maximum number of peers per torrent at one IP address.
    per_address: usize,
    /// The last period in which each token was issued, keyed by issuer, recipient, and a hash of target and token.
    tokens: BTreeMap<(u32, u32, u64), u64>,
    /// Signature verification results, keyed by a hash of the signed data and the signature.
    signatures: BTreeMap<u64, bool>,
    items: BTreeMap<(u32, Id), Stored>,
    /// Peers by address, by node and torrent.
    torrents: BTreeMap<(u32, Id), BTreeMap<SocketAddrV4, Peer>>,
    due: Option<Due>,
    /// The node and target of the most recent put.
    touched: Option<(u32, Id)>,
    /// Counts of what was checked.
    pub seen: Seen,
}

impl Registers {
    /// Creates the model for nodes with empty stores and the given limits.
    pub fn new(items: &ItemLimits, peers: &PeerLimits) -> Self {
        Registers {
            item_lifetime: items.lifetime,
            peer_lifetime: peers.lifetime,
            per_address: peers.peers_per_network,
            tokens: BTreeMap::new(),
            signatures: BTreeMap::new(),
            items: BTreeMap::new(),
            torrents: BTreeMap::new(),
            due: None,
            touched: None,
            seen: Seen::default(),
        }
    }

    /// Clears a node's state when it starts or restarts.
    pub fn began(&mut self, node: u32) {
        let node_range = (node, Id::ZERO)..=(node, Id::MAX);
        let token_range = (node, 0, 0)..=(node, u32::MAX, u64::MAX);
        clear(&mut self.items, node_range.clone());
        clear(&mut self.torrents, node_range);
        clear(&mut self.tokens, token_range);
    }

    /// Returns the item that `node` stores under `target`, if any.
    pub fn item(&self, at: u64, node: u32, target: Id) -> Option<Version> {
        let stored = self.items.get(&(node, target))?;
        (at < stored.expires).then_some(stored.version)
    }

    /// Returns the peers that `node` stores for a torrent.
    pub fn peers(&self, at: u64, node: u32, info_hash: Id) -> Vec<SocketAddrV4> {
        let live = self.live(at, node, info_hash);
        live.map(|peer| peer.address).collect()
    }

    fn live(&self, at: u64, node: u32, info_hash: Id) -> impl Iterator<Item = &Peer> {
        let peers = self.torrents.get(&(node, info_hash)).into_iter().flatten();
        let peers = peers.map(|(_, peer)| peer);
        peers.filter(move |peer| at < peer.expires)
    }

    /// Clears the pending query when the node moves on to other work. Fails if a write got no response.
    pub fn turn(&mut self) -> Result<(), Broken> {
        self.touched = None;
        match self.due.take() {
            None => Ok(()),
            Some(Due { from, kind, .. }) => {
                let writes = matches!(kind, QueryKind::Put { .. } | QueryKind::Announce { .. });
                if writes {
                    broken(
                        "unanswered",
                        format!("node {from} got no response to {kind:?}"),
                    )
                } else {
                    Ok(())
                }
            }
        }
    }

    /// Records that a query from `from` reached `node`.
    pub fn record_query(
        &mut self,
        at: u64,
        node: u32,
        (from, source): (u32, SocketAddrV4),
        query: &Query<'_>,
    ) {
        let kind = match query.call {
            Call::Put(put) => {
                let target = target_of(&put);
                QueryKind::Put {
                    target,
                    version: Version::of_put(&put),
                    cas: put.mutable.and_then(|mutable| mutable.cas),
                    is_granted: self.is_granted(at, node, from, target, put.token),
                    is_signed: self.is_signed(&put),
                }
            }
            Call::AnnouncePeer {
                info_hash,
                port,
                token,
                is_seed,
            } => {
                let port = match port {
                    AnnouncedPort::Given(port) => port.get(),
                    AnnouncedPort::Implied { .. } => source.port(),
                };
                let peer = Peer {
                    address: SocketAddrV4::new(*source.ip(), port),
                    is_seed,
                    expires: at + self.peer_lifetime,
                };
                QueryKind::Announce {
                    info_hash,
                    peer,
                    is_granted: self.is_granted(at, node, from, info_hash, token),
                }
            }
            Call::Get {
                target, sequence, ..
            } => QueryKind::Get {
                target,
                known: sequence,
            },
            Call::GetPeers {
                info_hash,
                no_seeds,
                scrape,
                ..
            } => QueryKind::GetPeers {
                info_hash,
                no_seeds,
                scrape,
            },
            Call::SampleInfohashes { .. } => QueryKind::Sample,
            Call::Ping | Call::FindNode { .. } | Call::Unknown { .. } => return,
        };
        self.due = Some(Due { node, from, kind });
    }

    fn is_granted(&mut self, at: u64, node: u32, from: u32, target: Id, token: &[u8]) -> bool {
        let name = (node, from, word(&[target.as_bytes(), token]));
        let period = at / TOKEN_PERIOD;
        match self.tokens.get(&name) {
            Some(issued) if *issued == period => true,
            Some(issued) if issued + 1 == period => {
                self.seen.old_tokens += 1;
                true
            }
            _ => false,
        }
    }

    fn is_signed(&mut self, put: &Put<'_>) -> bool {
        let Some(mutable) = put.mutable else {
            return true;
        };
        let key = mutable.key;
        let salt = mutable.salt;
        let sequence = mutable.sequence;
        let number = sequence.to_be_bytes();
        let name = word(&[key, salt, &number, put.value.bytes(), mutable.signature]);
        if self.signatures.len() >= MAX_CACHED {
            self.signatures.clear();
        }
        let verify = || is_signed(&mutable, put.value.bytes());
        *self.signatures.entry(name).or_insert_with(verify)
    }

    /// Checks a node's response to the query it just received. Returns whether the node accepted one of its tokens and
    /// stored something. That verifies the sender's address, since the token was sent there.
    pub fn check_response(
        &mut self,
        at: u64,
        node: u32,
        datagram: &[u8],
        message: &Message<'_>,
    ) -> Result<bool, Broken> {
        let Some(due) = self.due.take().filter(|due| due.node == node) else {
            return Ok(false);
        };
        let rejection = match &message.body {
            Body::Error(error) => Some(error.code),
            _ => None,
        };
        match (due.kind, &message.body) {
            (QueryKind::Put { .. } | QueryKind::Announce { .. }, _) => {
                self.check_write(at, &due, rejection)?;
                Ok(rejection.is_none())
            }
            (_, Body::Reply(reply)) => {
                self.check_reply(at, &due, datagram, reply)?;
                Ok(false)
            }
            (kind, _) => broken("answers", format!("{kind:?} was rejected: {rejection:?}")),
        }
    }

    fn check_write(
        &mut self,
        at: u64,
        due: &Due,
        rejection: Option<ErrorCode>,
    ) -> Result<(), Broken> {
        let (is_granted, of) = match due.kind {
            QueryKind::Put {
                is_granted, target, ..
            } => (is_granted, target),
            QueryKind::Announce {
                is_granted,
                info_hash,
                ..
            } => (is_granted, info_hash),
            _ => return Ok(()),
        };
        if is_granted != (rejection != Some(ErrorCode::Protocol)) {
            let from = due.from;
            let message = if is_granted {
                format!("the valid token issued to node {from} for {of} was rejected")
            } else {
                format!(
                    "node {from} has no such recent token for {of}, but the response was {rejection:?}"
                )
            };
            return broken("token", message);
        }
        if !is_granted {
            self.seen.bad_tokens += 1;
            return Ok(());
        }
        match due.kind {
            QueryKind::Announce {
                info_hash, peer, ..
            } => {
                if rejection.is_some() {
                    return broken("announce", format!("{peer:?} was rejected: {rejection:?}"));
                }
                self.seen.announced += 1;
                let torrent = self.torrents.entry((due.node, info_hash)).or_default();
                if !torrent.contains_key(&peer.address) {
                    let same = torrent
                        .iter()
                        .filter(|(at, _)| at.ip() == peer.address.ip());
                    let same: Vec<_> = same.map(|(at, peer)| (peer.expires, *at)).collect();
                    if same.len() >= self.per_address
                        && let Some((_, first)) = same.iter().min()
                    {
                        torrent.remove(first);
                    }
                }
                torrent.insert(peer.address, peer);
                Ok(())
            }
            QueryKind::Put {
                target,
                version,
                cas,
                is_signed,
                ..
            } => {
                let stored = self.item(at, due.node, target);
                let allowed = outcomes(stored, version, cas, is_signed);
                if !allowed.contains(&rejection) {
                    let message = format!(
                        "{target} is {stored:?}; put of {version:?} with cas {cas:?}, signed {is_signed}: got \
                         {rejection:?}, expected one of {allowed:?}"
                    );
                    return broken("register", message);
                }
                self.touched = Some((due.node, target));
                match rejection {
                    Some(ErrorCode::CasMismatch) => self.seen.cas_rejected += 1,
                    Some(ErrorCode::SequenceTooLow) => self.seen.old_rejected += 1,
                    Some(_) => self.seen.unsigned_rejected += 1,
                    None => {
                        self.seen.put += 1;
                        let is_other = stored.is_some_and(|stored| stored != version);
                        self.seen.replaced += u64::from(is_other);
                        let expires = at + self.item_lifetime;
                        let stored = Stored { version, expires };
                        self.items.insert((due.node, target), stored);
                    }
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn check_reply(
        &mut self,
        at: u64,
        due: &Due,
        datagram: &[u8],
        reply: &Reply<'_>,
    ) -> Result<(), Broken> {
        let of = match due.kind {
            QueryKind::Get { target, known } => {
                self.check_item(at, due, target, known, &reply.item)?;
                target
            }
            QueryKind::GetPeers {
                info_hash,
                scrape: true,
                ..
            } => {
                self.check_scrape(at, due, info_hash, reply)?;
                info_hash
            }
            QueryKind::GetPeers {
                info_hash,
                no_seeds,
                ..
            } => {
                self.check_peers(at, due, info_hash, no_seeds, datagram)?;
                info_hash
            }
            QueryKind::Sample => return self.check_sample(at, due, reply),
            _ => return Ok(()),
        };
        let Some(token) = reply.token else {
            return broken(
                "token",
                format!("node {} was issued no token for {of}", due.from),
            );
        };
        let period = at / TOKEN_PERIOD;
        if self.tokens.len() >= MAX_CACHED {
            self.tokens.retain(|_, issued| *issued + 1 >= period);
        }
        let name = (due.node, due.from, word(&[of.as_bytes(), token]));
        self.tokens.insert(name, period);
        Ok(())
    }

    fn check_item(
        &mut self,
        at: u64,
        due: &Due,
        target: Id,
        known: Option<i64>,
        returned: &Item<'_>,
    ) -> Result<(), Broken> {
        let stored = self.item(at, due.node, target);
        let is_right = match (stored, Version::of_item(returned)) {
            (None, returned_version) => returned_version.is_none() && returned.sequence.is_none(),
            (Some(stored), Some(returned)) => stored == returned,
            (Some(stored), None) => match returned.sequence {
                // Only the sequence number is returned to a client that already has this version.
                Some(sequence) => stored.sequence == Some(sequence) && known >= stored.sequence,
                None => false,
            },
        };
        if !is_right {
            let message =
                format!("get of {target} returned {returned:?}, but {stored:?} is stored");
            return broken("item-told", message);
        }
        self.seen.items += u64::from(returned.value.is_some());
        Ok(())
    }

    fn check_peers(
        &mut self,
        at: u64,
        due: &Due,
        info_hash: Id,
        no_seeds: bool,
        datagram: &[u8],
    ) -> Result<(), Broken> {
        let live = self.live(at, due.node, info_hash);
        let mut live: Vec<SocketAddrV4> = live
            .filter(|peer| !(no_seeds && peer.is_seed))
            .map(|peer| peer.address)
            .collect();
        live.sort_unstable();
        let mut returned = returned_peers(datagram);
        returned.sort_unstable();
        let is_live = |peer: &SocketAddrV4| live.binary_search(peer).is_ok();
        if let Some(peer) = returned.iter().find(|peer| !is_live(peer)) {
            let message =
                format!("{peer} was returned, but is not a peer of {info_hash}: {live:?}");
            return broken("peers-told", message);
        }
        if live.len() <= GUARANTEED_PEERS && returned != live {
            let message =
                format!("peers returned for {info_hash} were {returned:?}, expected {live:?}");
            return broken("peers-told", message);
        }
        self.seen.peers += returned.len() as u64;
        Ok(())
    }

    /// Checks that the Bloom filters exactly match the stored seeds and other peers (BEP 33).
    fn check_scrape(
        &mut self,
        at: u64,
        due: &Due,
        info_hash: Id,
        reply: &Reply<'_>,
    ) -> Result<(), Broken> {
        let mut filters = [BloomFilter::new(), BloomFilter::new()];
        let mut count = 0;
        for peer in self.live(at, due.node, info_hash) {
            filters[usize::from(!peer.is_seed)].insert((*peer.address.ip()).into());
            count += 1;
        }
        let is_right = match &reply.scrape {
            None => count == 0,
            Some(returned) => {
                let [seeds, peers] = &filters;
                count > 0
                    && returned.seeds == seeds.as_bytes()
                    && returned.peers == peers.as_bytes()
            }
        };
        if !is_right {
            let message =
                format!("the Bloom filters of {info_hash} do not match its {count} peers");
            return broken("peers-told", message);
        }
        self.seen.scrapes += u64::from(count > 0);
        Ok(())
    }

    fn check_sample(&mut self, at: u64, due: &Due, reply: &Reply<'_>) -> Result<(), Broken> {
        let Some(samples) = reply.samples else {
            return broken(
                "samples",
                format!("the response to node {} has no samples", due.from),
            );
        };
        // Expired entries are removed once a minute.
        let lives = |since: u64| {
            let node_range = (due.node, Id::ZERO)..=(due.node, Id::MAX);
            let torrents = self.torrents.range(node_range);
            let live = torrents.filter(move |(_, peers)| peers.values().any(|p| since < p.expires));
            live.map(|((_, info_hash), _)| *info_hash)
        };
        let min = lives(at).count() as u64;
        let max = lives(at.saturating_sub(SWEEP_INTERVAL)).count() as u64;
        let returned = samples.ids.count();
        let is_right = (min..=max).contains(&samples.total)
            && returned as u64 <= samples.total
            && returned <= SAMPLE_LIMIT
            && (returned > 0) == (samples.total > 0);
        if !is_right {
            let message = format!(
                "{returned} samples of a reported {} torrents, but {min} are live",
                samples.total
            );
            return broken("samples", message);
        }
        let mut known: Vec<Id> = lives(at.saturating_sub(SWEEP_INTERVAL)).collect();
        known.sort_unstable();
        let mut ids = samples.ids.iter();
        if let Some(id) = ids.find(|id| known.binary_search(id).is_err()) {
            let message = format!("{id} was sampled, but has no peers on this node");
            return broken("samples", message);
        }
        self.seen.samples += u64::from(returned > 0);
        Ok(())
    }

    /// Checks, after a node has handled a query, that it stores the expected version of the item just put.
    pub fn acted(&mut self, at: u64, node: u32, core: &Node<SocketAddrV4>) -> Result<(), Broken> {
        match self.touched.take() {
            Some((touched, target)) if touched == node => self.check_stored(at, target, node, core),
            _ => Ok(()),
        }
    }

    /// Checks that a node stores every expected item in the expected version.
    pub fn check_all(&self, at: u64, node: u32, core: &Node<SocketAddrV4>) -> Result<(), Broken> {
        let node_range = (node, Id::ZERO)..=(node, Id::MAX);
        let mut items = self.items.range(node_range);
        items.try_for_each(|((_, target), _)| self.check_stored(at, *target, node, core))
    }

    fn check_stored(
        &self,
        at: u64,
        target: Id,
        node: u32,
        core: &Node<SocketAddrV4>,
    ) -> Result<(), Broken> {
        let expected = self.item(at, node, target);
        let item = core.items().get(at, target, None);
        let stored = item.as_ref().and_then(Version::of_item);
        if stored == expected {
            Ok(())
        } else {
            broken(
                "store-state",
                format!("{target} is {stored:?}, expected {expected:?}"),
            )
        }
    }
}

/// Removes all entries in a range.
fn clear<K: Ord + Copy, V>(map: &mut BTreeMap<K, V>, range: RangeInclusive<K>) {
    let gone: Vec<K> = map.range(range).map(|(key, _)| *key).collect();
    for key in gone {
        map.remove(&key);
    }
}

/// Returns the target under which a put is stored.
fn target_of(put: &Put<'_>) -> Id {
    match put.mutable {
        None => sha1(&[put.value.bytes()]),
        Some(mutable) => sha1(&[mutable.key, mutable.salt]),
    }
}

/// Returns the permitted responses to a put with a valid token, where `None` means success (BEP 44, "put message",
/// "CAS", "Errors"). There are several if several errors apply.
fn outcomes(
    stored: Option<Version>,
    put: Version,
    cas: Option<i64>,
    is_signed: bool,
) -> Vec<Option<ErrorCode>> {
    let mut errors = Vec::new();
    if let Some(stored) = stored.filter(|stored| stored.sequence.is_some()) {
        let is_expected = cas.is_none_or(|cas| stored.sequence == Some(cas));
        if !is_expected {
            errors.push(Some(ErrorCode::CasMismatch));
        }
        let is_same = stored.sequence == put.sequence && stored.value == put.value;
        // A `cas` mismatch takes precedence: the client must read again.
        if is_expected && put.sequence <= stored.sequence && !is_same {
            errors.push(Some(ErrorCode::SequenceTooLow));
        }
    }
    if !is_signed {
        errors.push(Some(ErrorCode::InvalidSignature));
    }
    if errors.is_empty() {
        errors.push(None);
    }
    errors
}

/// Returns the peers in a reply exactly as encoded, including invalid ones.
fn returned_peers(datagram: &[u8]) -> Vec<SocketAddrV4> {
    read_peers(datagram).unwrap_or_default()
}

fn read_peers(datagram: &[u8]) -> Option<Vec<SocketAddrV4>> {
    let _correct = holdfast_planted::select(None);
    let mut decoder = Decoder::new(datagram);
    decoder.dictionary().ok()?;
    let returns = entry(&mut decoder, b"r")?;
    let Value::Dictionary(returns) = returns else {
        return None;
    };
    let mut decoder = returns.decoder();
    decoder.dictionary().ok()?;
    let Value::List(values) = entry(&mut decoder, b"values")? else {
        return None;
    };
    let mut decoder = values.decoder();
    decoder.list().ok()?;
    let mut peers = Vec::new();
    while let Ok(Some(Value::Bytes(bytes))) = decoder.element() {
        if let [a, b, c, d, high, low] = *bytes {
            let port = u16::from_be_bytes([high, low]);
            peers.push(SocketAddrV4::new([a, b, c, d].into(), port));
        }
    }
    Some(peers)
}

/// Returns the value of a key in the current dictionary.
fn entry<'a>(decoder: &mut Decoder<'a>, name: &[u8]) -> Option<Value<'a>> {
    while let Some(key) = decoder.key().ok()? {
        let value = decoder.value().ok()?;
        if key == name {
            return Some(value);
        }
    }
    None
}

#[cfg(test)]
mod tests;
