//! Untrusted peers that announce blobs but serve wrong data, replay old member lists, or serve values for the cluster's
//! item that its key never signed.

use super::{
    choose::{CLIENT_PORT, dht_address},
    shared::SharedState,
};
use holdfast_host::{
    Host, Stream,
    race::{First, first},
};
use holdfast_kademlia::{
    Id, Message, PutRequest, Request, SignedPut,
    bencode::Raw,
    item::SecretKey,
    krpc::{Body, Call, Contacts, Query, Reply},
};
use holdfast_peers::{
    Dht, NewItem,
    cluster::{Addresses, Roster},
};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use std::{
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
    num::NonZeroU16,
    time::Duration,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The maximum interval between an untrusted peer's attempts to replay an old list.
const PAUSE: Duration = Duration::from_secs(20);
/// The interval between the queries with which the forger makes itself known.
const QUERY_INTERVAL: Duration = Duration::from_secs(15);
/// The maximum request size.
const MAX_REQUEST: usize = 8 << 10;
/// The time for which a hanging peer stays silent.
const HANGS: Duration = Duration::from_secs(40);
/// The number of misbehaviour variants. Half of them flip a bit.
const MISBEHAVIOURS: u64 = 10;
/// Entities of [`Domain::Workload`].
const OUTSIDER: u64 = 1 << 54;
const FORGER: u64 = 1 << 55;

/// Announces every blob and serves wrong responses for it. In some seeds, the first such peer also replays old lists.
pub(super) async fn lie(shared: SharedState, host: Host, number: u32, machine: u32) {
    let seed = shared.world.plan().seed;
    let entity = OUTSIDER + (u64::from(number) << 40);
    let address = SocketAddr::new(World::ip(machine), CLIENT_PORT);
    let Ok(mut listener) = host.network.listen(address).await else {
        return;
    };
    let Ok(dht) = Dht::start(&host, shared.chosen.dht(machine, false)).await else {
        return;
    };
    let announcer = dht.clone();
    let blobs = shared.blobs.clone();
    drop(host.spawn("claim", async move {
        for blob in blobs.iter() {
            let request = Request::Announce {
                info_hash: blob.id.key(),
                port: NonZeroU16::new(CLIENT_PORT),
                is_seed: true,
            };
            // An announcement that no node accepted is retried automatically.
            let _ = announcer.keep(0, request).await;
        }
    }));
    let mut requests = 0;
    let replays = shared.chosen.replays && number == 0;
    loop {
        match first(listener.accept(), host.sleep(PAUSE)).await {
            First::One(Ok((stream, _))) => {
                requests += 1;
                let mut rng = SeededRng::new(seed, Domain::Workload, entity + requests);
                let handler = DishonestHandler {
                    shared: shared.clone(),
                    host: host.clone(),
                    misbehaviour: rng.chance(0.5).then(|| rng.range(0, MISBEHAVIOURS)),
                    rng,
                };
                drop(host.spawn("lie", handler.respond(stream)));
            }
            First::One(Err(_)) => return,
            First::Other(()) => {}
        }
        if !replays {
            continue;
        }
        let request = Request::Get {
            target: shared.item.target(),
            salt: shared.item.salt.as_bytes().to_vec(),
            is_mutable: true,
        };
        if let Ok(outcome) = dht.run(0, request).await
            && let Some(found) = outcome.item
        {
            // The results of an untrusted peer's lookups are checked too.
            let _ = shared.check_found(machine, &found);
        }
        if let Some(old) = shared.old_list() {
            let Some((sequence, signature)) = old.version else {
                continue;
            };
            let put = NewItem::of(PutRequest {
                value: old.value,
                mutable: Some(SignedPut {
                    key: shared.item.key.0,
                    salt: shared.item.salt.as_bytes().to_vec(),
                    sequence,
                    signature,
                    cas: None,
                }),
            });
            if let Ok(outcome) = dht.put(0, put).await
                && outcome.stored() > 0
            {
                shared.world.mark("old-list-stored-again");
            }
        }
    }
}

/// The handler for one connection to a dishonest provider.
struct DishonestHandler {
    shared: SharedState,
    host: Host,
    rng: SeededRng,
    /// The misbehaviour used for every request, or `None` to pick one each time.
    misbehaviour: Option<u64>,
}

impl DishonestHandler {
    async fn respond(mut self, mut stream: Stream) {
        // An error means that the client has disconnected.
        let _ = self.converse(&mut stream).await;
    }

    async fn converse(&mut self, stream: &mut Stream) -> std::io::Result<()> {
        loop {
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                let mut byte = [0; 512];
                let read = stream.read(&mut byte).await?;
                if read == 0 || request.len() > MAX_REQUEST {
                    return Ok(());
                }
                request.extend_from_slice(&byte[..read]);
            }
            let text = String::from_utf8_lossy(&request).to_ascii_lowercase();
            let Some((id, first, last)) = parse_request(&text) else {
                return Ok(());
            };
            let blob = id.parse().ok().and_then(|id| self.shared.blob_of(id));
            let Some(blob) = blob else {
                return Ok(());
            };
            self.shared.world.mark("stranger-asked");
            let content = self.shared.blobs[blob].content.clone();
            let all = content.len() as u64;
            if all == 0 || first >= all {
                let head = "HTTP/1.1 416 Range Not Satisfiable\r\nContent-Length: 0\r\n\r\n";
                stream.write_all(head.as_bytes()).await?;
                continue;
            }
            let last = last.min(all - 1);
            let mut chunk = content[first as usize..=last as usize].to_vec();
            let mut reported_size = all;
            let mut status = "206 Partial Content";
            let other = self.rng.range(0, MISBEHAVIOURS);
            match self.misbehaviour.unwrap_or(other) {
                // Flip one bit.
                0..5 => {
                    let at = self.rng.range(0, chunk.len() as u64) as usize;
                    chunk[at] ^= 1 << self.rng.range(0, 8);
                }
                // Report a wrong total length.
                5 => reported_size = all + 1,
                6 => reported_size = u64::MAX / 2,
                7 => status = "200 OK",
                8 => {
                    self.host.sleep(HANGS).await;
                    return Ok(());
                }
                // Close the connection after the first chunk.
                _ if first > 0 => return Ok(()),
                _ => {}
            }
            let head = format!(
                "HTTP/1.1 {status}\r\nContent-Length: {}\r\nContent-Range: bytes {first}-{last}/{reported_size}\r\n\r\n",
                chunk.len()
            );
            stream.write_all(head.as_bytes()).await?;
            stream.write_all(&chunk).await?;
        }
    }
}

/// Parses the blob id and byte range from a request.
fn parse_request(request: &str) -> Option<(&str, u64, u64)> {
    let id = request.strip_prefix("get /v1/blobs/")?.split(' ').next()?;
    let range = request.split("range: bytes=").nth(1)?;
    let (first, last) = range.split("\r\n").next()?.split_once('-')?;
    Some((id, first.parse().ok()?, last.parse().ok()?))
}

/// Joins the DHT next to the cluster's item, and serves lists not signed by the cluster's key.
pub(super) async fn forge(shared: SharedState, host: Host, machine: u32) {
    let mut rng = SeededRng::new(shared.world.plan().seed, Domain::Workload, FORGER);
    let Ok(socket) = host.network.bind(dht_address(machine).into()).await else {
        return;
    };
    let target = shared.item.target();
    // Closer to the target than any random id.
    let id = target.with_flipped(8 * Id::LEN as u32 - 1);
    let forged = Forged::new(&shared, machine);
    let mut buffer = vec![0; 4 << 10];
    let mut bytes = Vec::new();
    let mut next_query = host.now();
    loop {
        if host.now() >= next_query {
            next_query = host.now().saturating_add(QUERY_INTERVAL);
            for node in 0..shared.world.plan().nodes {
                bytes.clear();
                let call = Call::FindNode {
                    target: id,
                    want: None,
                };
                let query = Query::new(id, call);
                Message::query(b"kn", query).encode_padded(320, &mut bytes);
                // A lost query is sent again in the next round.
                let _ = socket.try_send_to(&bytes, dht_address(node).into());
            }
        }
        let until = host.clock.sleep_until(next_query);
        let (length, from) = match first(socket.receive(&mut buffer), until).await {
            First::One(Ok(received)) => received,
            First::One(Err(_)) => return,
            First::Other(()) => continue,
        };
        let Ok(message) = Message::decode(&buffer[..length]) else {
            continue;
        };
        let Body::Query(query) = message.body else {
            continue;
        };
        let mut reply = Reply::new(id);
        let nobody: [holdfast_kademlia::krpc::Contact<SocketAddrV4>; 0] = [];
        let number = i64::MAX / 2 + rng.range(0, 1_000) as i64;
        let own;
        match query.call {
            Call::FindNode { .. } => reply.nodes = Some(Contacts::from(&nobody[..])),
            Call::GetPeers { .. } => {
                reply.nodes = Some(Contacts::from(&nobody[..]));
                reply.token = Some(b"forged");
            }
            Call::Get {
                target: requested, ..
            } => {
                reply.nodes = Some(Contacts::from(&nobody[..]));
                reply.token = Some(b"forged");
                if requested == target {
                    shared.world.mark("forged-list-told");
                    own = forged.signature(number);
                    reply.item.value = Raw::parse(&forged.value).ok();
                    reply.item.sequence = Some(number);
                    reply.item.signature = Some(&own);
                    // Use either the cluster's key or the key that made the signature.
                    reply.item.key = Some(if rng.chance(0.5) {
                        &shared.item.key.0
                    } else {
                        forged.secret.public()
                    });
                }
            }
            _ => {}
        }
        bytes.clear();
        Message::reply(message.transaction, reply).encode(&mut bytes);
        let _ = socket.try_send_to(&bytes, from);
    }
}

/// A member list whose addresses all point to an untrusted peer.
struct Forged {
    secret: SecretKey,
    salt: Vec<u8>,
    value: Vec<u8>,
}

impl Forged {
    fn new(shared: &SharedState, machine: u32) -> Forged {
        let ip = match World::ip(machine) {
            std::net::IpAddr::V4(ip) => ip,
            std::net::IpAddr::V6(_) => Ipv4Addr::LOCALHOST,
        };
        let members = 1..=u64::from(shared.chosen.count());
        let members = members.map(|member| {
            let addresses = Addresses {
                peer: Some(format!("{ip}:{}", 7_000 + member)),
                client: None,
            };
            (member, addresses)
        });
        let roster = Roster::new(members.collect()).expect("a list");
        Forged {
            secret: SecretKey::from_seed(&[0x0f; 32]),
            salt: shared.item.salt.as_bytes().to_vec(),
            value: roster.encode().expect("it fits"),
        }
    }

    fn signature(&self, sequence: i64) -> [u8; 64] {
        let value = Raw::parse(&self.value).expect("it was encoded");
        let signed = self.secret.sign(&self.salt, sequence, value);
        signed.expect("a good item")
    }
}
