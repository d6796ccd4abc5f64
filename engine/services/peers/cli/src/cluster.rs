use crate::client::DhtClient;
use clap::{Args, Subcommand};
use holdfast_cli::{Connection, Failure, os::write_secret, print_json};
use holdfast_cluster::config::ClusterSection;
use holdfast_discovery::api::DhtClusterReply;
use holdfast_host::Host;
use holdfast_peers::{
    api::types::DhtMember,
    cluster::{ClusterKey, ClusterSecret, ItemName, Roster, seed_digits},
};
use rand_chacha::rand_core::Rng;
use serde::Serialize;
use std::{
    io::{self, Write},
    path::PathBuf,
};

/// Discover and publish the addresses of cluster members through the DHT
#[derive(Debug, Subcommand)]
pub enum Cluster {
    Key(Key),
    Show(Show),
    Publish(Publish),
}

/// Generate a cluster key
///
/// Runs offline. Writes the secret key to the file; set it as `discovery.key_file` on the nodes that publish their
/// addresses. Prints the public key, which other nodes pass to `engine serve --discover` to find them.
#[derive(Debug, Args)]
pub struct Key {
    /// The file to create for the secret key; an existing file is not overwritten
    #[arg(value_name = "FILE")]
    file: PathBuf,
}

/// Show the addresses of a cluster's members
///
/// Without a key, shows the members of the node's own cluster, as discovered by that node.
#[derive(Debug, Args)]
pub struct Show {
    /// The public key of any cluster; its item is looked up through the node
    #[arg(long, value_name = "KEY")]
    key: Option<ClusterKey>,
    /// The name of that cluster
    #[arg(
        long,
        value_name = "NAME",
        requires = "key",
        default_value = "holdfast"
    )]
    cluster_name: String,
}

/// Publish the addresses of the node and its cluster's members to the DHT now
#[derive(Debug, Args)]
pub struct Publish {
    /// Overwrite the item even if it lists different members or is not a valid member list
    #[arg(long)]
    replace: bool,
}

/// The generated key and its file.
#[derive(Serialize)]
struct GeneratedKey {
    key: String,
    file: PathBuf,
}

/// The member list found for a key.
#[derive(Serialize)]
struct Found {
    #[serde(skip_serializing_if = "Option::is_none")]
    sequence: Option<i64>,
    members: Vec<DhtMember>,
}

impl Cluster {
    pub async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        match self {
            Cluster::Key(key) => key.run(host, connection),
            Cluster::Show(show) => show.run(host, connection).await,
            Cluster::Publish(publish) => {
                let client = connection.client(host).await?;
                let reply = client.dht_publish(publish.replace).await?;
                Ok(print(&reply, connection.json)?)
            }
        }
    }
}

impl Key {
    fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let mut seed = [0; 32];
        host.rng("cluster-key").fill_bytes(&mut seed);
        let key = ClusterSecret::from_seed(&seed).public().to_string();
        write_secret(&self.file, &format!("{}\n", seed_digits(&seed)))?;
        if connection.json {
            let file = self.file;
            return Ok(print_json(&GeneratedKey { key, file })?);
        }
        let mut out = io::stdout().lock();
        writeln!(out, "{key}")?;
        Ok(out.flush()?)
    }
}

impl Show {
    async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let client = connection.client(host).await?;
        let Some(key) = self.key else {
            return Ok(print(&client.dht_cluster().await?, connection.json)?);
        };
        let cluster = ClusterSection {
            name: self.cluster_name,
            ..ClusterSection::default()
        };
        let name = ItemName::new(key, cluster.identity());
        let item = client.dht_get(name.target(), name.salt.as_bytes()).await?;
        let roster = Roster::decode(&item.value.0);
        let roster = roster.map_err(|error| Failure::Invalid(error.to_string()))?;
        let members = Vec::from(&roster);
        if connection.json {
            let sequence = item.sequence;
            return Ok(print_json(&Found { sequence, members })?);
        }
        let mut out = io::stdout().lock();
        write_members(&mut out, &members)?;
        Ok(out.flush()?)
    }
}

fn print(reply: &DhtClusterReply, is_json: bool) -> io::Result<()> {
    if is_json {
        return print_json(reply);
    }
    let mut out = io::stdout().lock();
    writeln!(out, "key       {}", reply.key)?;
    writeln!(out, "item      {}", reply.target)?;
    let number = |number: Option<String>| number.unwrap_or_else(|| "-".to_owned());
    let sequence = number(reply.sequence.map(|sequence| sequence.to_string()));
    writeln!(out, "sequence  {sequence}")?;
    if reply.writes {
        let stored = number(reply.stored.map(|stored| stored.to_string()));
        writeln!(out, "stored    {stored}")?;
    }
    if let Some(error) = &reply.error {
        writeln!(out, "error     {error}")?;
    }
    write_members(&mut out, &reply.members)?;
    out.flush()
}

/// Writes each member's ID, peer address and client address, separated by tabs.
fn write_members(out: &mut impl Write, members: &[DhtMember]) -> io::Result<()> {
    let address = |address: &Option<String>| address.clone().unwrap_or_else(|| "-".to_owned());
    for member in members {
        let peer = address(&member.peer);
        let client = address(&member.client);
        writeln!(out, "{}\t{peer}\t{client}", member.node)?;
    }
    Ok(())
}
