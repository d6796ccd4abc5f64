//! `engine dht`.
#![allow(missing_docs, reason = "clap turns doc comments into help")]

mod blob;
pub mod client;
mod cluster;
mod crawl;
mod show;
mod target;

use crate::client::DhtClient;
use clap::{Args, Subcommand, ValueEnum};
use holdfast_api::{ProblemKind, Value};
use holdfast_cli::{Connection, Failure, finish, print_json, read_credential};
use holdfast_client::{Client, ClientError};
use holdfast_host::Host;
use holdfast_kademlia::{
    Id,
    bencode::Raw,
    item::{SecretKey, mutable_target},
    magnet::Magnet,
};
use holdfast_peers::{
    NewItem, RepublishKind,
    api::types::{DhtAnnounceRequest, DhtPutRequest, DhtSigned, DhtStoredReply},
};
use std::{
    io::{self, Read, Write},
    num::NonZeroU16,
    path::PathBuf,
    process::ExitCode,
};

/// Query and store data in the BitTorrent DHT, through a participating node.
#[derive(Debug, Subcommand)]
pub enum Dht {
    /// Show the node's DHT status
    Status,
    /// List the contacts in the node's routing tables
    Nodes,
    /// Find the nodes closest to an ID, and show each hop
    Lookup(Target),
    /// Get an item
    Get(Get),
    /// Store an item
    Put(Put),
    /// Announce a peer for a torrent, at the node's address
    Announce(Announce),
    /// Find the peers of a torrent
    Peers(Target),
    /// Sample the info-hashes known to nodes near an ID
    Sample(Target),
    /// List the items and announcements that the node republishes
    #[command(name = "kept")]
    Republished,
    /// Stop republishing an item or announcement
    Forget(Forget),
    Crawl(crawl::Crawl),
    /// Store and fetch content-addressed blobs
    #[command(subcommand)]
    Blob(blob::Blob),
    /// Discover and publish the addresses of cluster members
    #[command(subcommand)]
    Cluster(cluster::Cluster),
}

#[derive(Debug, Args)]
pub struct Target {
    /// An ID of 40 hexadecimal digits, such as a torrent's info-hash, or a magnet link
    #[arg(value_name = "ID", value_parser = target::torrent)]
    target: Id,
}

#[derive(Debug, Args)]
pub struct Get {
    /// The item ID, 40 hexadecimal digits, or a magnet link with a public key (xs=urn:btpk:)
    #[arg(value_name = "ID", value_parser = target::item)]
    item: target::Item,
    /// The salt of a mutable item
    #[arg(long, value_name = "TEXT")]
    salt: Option<String>,
    /// Write exactly the stored bytes, without adding a newline
    #[arg(long)]
    raw: bool,
}

#[derive(Debug, Args)]
pub struct Put {
    /// The value as text; - reads standard input
    #[arg(value_name = "TEXT", required_unless_present = "bencode")]
    text: Option<String>,
    /// The value as bencode instead of text
    #[arg(long, value_name = "BENCODE", conflicts_with = "text")]
    bencode: Option<String>,
    /// Store a mutable item, signed with the secret seed in this file (64 hexadecimal digits). The seed is read locally
    /// and never sent
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// A salt that distinguishes items with the same key
    #[arg(long, value_name = "TEXT", default_value = "", requires = "key_file")]
    salt: String,
    /// The sequence number; by default, the current item's number plus one, with compare-and-swap
    #[arg(long, value_name = "NUMBER", requires = "key_file")]
    sequence: Option<i64>,
    /// Store only if the current item has this sequence number; requires --sequence
    #[arg(long, value_name = "NUMBER", requires = "sequence")]
    cas: Option<i64>,
    /// Republish the item every hour while the node runs
    #[arg(long)]
    keep: bool,
}

#[derive(Debug, Args)]
pub struct Announce {
    /// The torrent's info-hash, 40 hexadecimal digits, or its magnet link
    #[arg(value_name = "ID", value_parser = target::torrent)]
    info_hash: Id,
    /// The peer's port; defaults to the node's DHT port
    #[arg(long, value_name = "PORT")]
    port: Option<NonZeroU16>,
    /// Announce the peer as a seed, which has the complete torrent
    #[arg(long)]
    seed: bool,
    /// Repeat the announcement every 15 minutes while the node runs
    #[arg(long)]
    keep: bool,
}

#[derive(Debug, Args)]
pub struct Forget {
    /// The kind of entry
    #[arg(value_enum)]
    kind: Kind,
    /// The torrent's info-hash or the item ID
    #[arg(value_name = "ID", value_parser = target::torrent)]
    target: Id,
}

/// The kind of a republished entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    /// A peer announcement
    Peer,
    /// An item
    Item,
}

/// Runs one command.
pub async fn run(host: Host, dht: Dht, connection: Connection) -> ExitCode {
    finish(execute(&host, dht, &connection).await)
}

async fn execute(host: &Host, dht: Dht, connection: &Connection) -> Result<(), Failure> {
    let dht = match dht {
        Dht::Blob(blob) => return blob.run(host, connection).await,
        Dht::Cluster(cluster) => return cluster.run(host, connection).await,
        dht => dht,
    };
    let client = connection.client(host).await?;
    let is_json = connection.json;
    match dht {
        Dht::Status => show::status(&client.dht_status().await?, is_json)?,
        Dht::Nodes => show::nodes(&client.dht_nodes().await?, is_json)?,
        Dht::Lookup(lookup) => show::lookup(&client.dht_lookup(lookup.target).await?, is_json)?,
        Dht::Get(get) => {
            let (target, salt) = get.item.name(get.salt);
            let reply = client.dht_get(target, &salt).await?;
            show::item(&reply, is_json, get.raw)?;
        }
        Dht::Put(put) => {
            let request = put.request(host, &client).await?;
            let reply = client.dht_put(&request).await?;
            if let Some(link) = request.mutable.as_ref().and_then(link_to) {
                eprintln!("magnet link: {link}");
            }
            stored(&reply, is_json)?;
        }
        Dht::Announce(announce) => {
            let request = DhtAnnounceRequest {
                port: announce.port,
                seed: announce.seed,
                keep: announce.keep,
            };
            let reply = client.dht_announce(announce.info_hash, &request).await?;
            stored(&reply, is_json)?;
        }
        Dht::Peers(peers) => show::peers(&client.dht_peers(peers.target).await?, is_json)?,
        Dht::Sample(sample) => show::samples(&client.dht_samples(sample.target).await?, is_json)?,
        Dht::Republished => show::republished(&client.dht_republished().await?, is_json)?,
        Dht::Forget(forget) => {
            let kind = match forget.kind {
                Kind::Peer => RepublishKind::Peer,
                Kind::Item => RepublishKind::Item,
            };
            client.dht_forget(kind, forget.target).await?;
        }
        Dht::Crawl(crawl) => crawl.run(host, &client, is_json).await?,
        Dht::Blob(_) | Dht::Cluster(_) => unreachable!("handled above"),
    }
    Ok(())
}

/// Returns the magnet link of a mutable item (BEP 46).
fn link_to(signed: &DhtSigned) -> Option<Magnet> {
    let key = signed.key.0.as_ref().try_into().ok()?;
    Magnet::new(key, &signed.salt.0).ok()
}

/// Prints the result of a store request. Fails if no node accepted it, or if more nodes reported a conflict.
fn stored(reply: &DhtStoredReply, is_json: bool) -> Result<(), Failure> {
    if is_json {
        print_json(reply)?;
    } else {
        let mut out = io::stdout().lock();
        writeln!(out, "{}\tstored by {}", reply.target, reply.stored)?;
        for rejection in &reply.rejections {
            let description = match rejection.code {
                0 => "no response".to_owned(),
                301 => "rejected with 301: compare-and-swap mismatch".to_owned(),
                302 => "rejected with 302: a newer version exists".to_owned(),
                code => format!("rejected with {code}"),
            };
            writeln!(out, "{description}\t{}", rejection.nodes)?;
        }
    }
    let rejections = reply.rejections.iter();
    let outdated = rejections.filter(|rejection| matches!(rejection.code, 301 | 302));
    let outdated: u64 = outdated.map(|rejection| rejection.nodes).sum();
    match reply.stored {
        stored if stored < outdated => Err(Failure::Incomplete("most nodes have a different version than expected: omit --sequence to replace the newest version".to_owned())),
        0 => Err(Failure::Incomplete("not stored by any node: `engine dht status` shows this node's contacts".to_owned())),
        _ => Ok(()),
    }
}

impl Put {
    async fn request(self, host: &Host, client: &Client) -> Result<DhtPutRequest, Failure> {
        let value = match (self.text, self.bencode) {
            (_, Some(bencode)) => bencode.into_bytes(),
            (Some(text), None) if text == "-" => {
                let mut bytes = Vec::new();
                io::stdin().lock().read_to_end(&mut bytes)?;
                NewItem::text(&bytes)
            }
            (text, None) => NewItem::text(text.unwrap_or_default().as_bytes()),
        };
        let mut request = DhtPutRequest {
            keep: self.keep,
            ..DhtPutRequest::default()
        };
        if let Some(file) = &self.key_file {
            let reason =
                |detail: String| Failure::Credential(format!("{}: {detail}", file.display()));
            let bytes = read_credential(host, file).await?;
            let key = SecretKey::from_seed_text(&bytes)
                .ok_or_else(|| reason("invalid seed: expected 64 hexadecimal digits".into()))?;
            let salt = self.salt.as_bytes();
            let (sequence, cas) = match self.sequence {
                Some(sequence) => (sequence, self.cas),
                None => next(client, mutable_target(key.public(), salt), salt).await?,
            };
            let raw = Raw::parse(&value).map_err(|error| Failure::Invalid(error.to_string()))?;
            let signature = key.sign(salt, sequence, raw);
            let signature = signature.map_err(|error| Failure::Invalid(error.to_string()))?;
            request.mutable = Some(DhtSigned {
                key: Value::from(key.public().to_vec()),
                salt: Value::from(salt.to_vec()),
                sequence,
                signature: Value::from(signature.to_vec()),
                cas,
            });
        }
        request.value = Some(Value::from(value));
        Ok(request)
    }
}

/// Returns the next sequence number for an item, and the current one for compare-and-swap.
async fn next(client: &Client, target: Id, salt: &[u8]) -> Result<(i64, Option<i64>), Failure> {
    match client.dht_get(target, salt).await {
        Ok(found) => {
            let sequence = found.sequence.unwrap_or(0);
            let next = sequence.checked_add(1);
            let next = next.ok_or_else(|| {
                Failure::Invalid("the item already has the maximum sequence number".into())
            })?;
            Ok((next, Some(sequence)))
        }
        Err(ClientError::Rejected(problem)) if problem.kind == ProblemKind::NotFound => {
            Ok((1, None))
        }
        Err(error) => Err(error.into()),
    }
}
