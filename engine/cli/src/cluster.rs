use super::{Connection, Failure, finish, print_json};
use crate::os::{service::give_to_owner, write_secret};
use clap::{Args, Subcommand};
use holdfast_client::{
    Client, ClientError,
    wire::cluster::{ClusterReply, MemberRequest},
};
use holdfast_host::{Host, tokio_host::make_files_private};
use rand_chacha::rand_core::RngCore;
use std::{
    io::{self, Write},
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

/// How often the command checks whether the change is complete.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// How long the command waits in silence.
const QUIET: Duration = Duration::from_secs(2);

/// See and change who belongs to the cluster
#[derive(Debug, Subcommand)]
pub enum Cluster {
    /// Show the members, and how far each has the log
    Status,
    /// Add a member, and start its node with all members as --peer, itself included; or tell where a member is now
    Add(Member),
    /// Remove a member
    Remove(Number),
    /// Put a new node in the place of a member, dead or alive, as soon as it has the data
    Replace(Replace),
    /// Ask the leader to hand its office to this member
    Lead(Number),
    /// Go on with one node alone when a majority of the members is lost for good
    Recover(Recover),
    /// Write a new cluster key into a file, for `engine serve --cluster-key` on all members
    Key(KeyFile),
}

/// The file for a new cluster key.
#[derive(Debug, Args)]
pub struct KeyFile {
    /// It must not exist yet; only you can read it afterwards
    file: PathBuf,
}

/// A node and where it is.
#[derive(Debug, Args)]
pub struct Member {
    /// The new node's number
    node: u64,
    /// Where the new node listens for its peers
    #[arg(value_name = "HOST:PORT")]
    address: String,
}

/// A node.
#[derive(Debug, Args)]
pub struct Number {
    /// The member's number
    node: u64,
}

/// The member to replace and the node that takes its place.
#[derive(Debug, Args)]
pub struct Replace {
    /// The number of the member that leaves
    old: u64,
    #[command(flatten)]
    new: Member,
}

/// The data folder of the node that goes on.
#[derive(Debug, Args)]
#[command(after_help = "\
The node must not run. Afterwards it is the cluster's only member: what only others had is lost. At its next start it first
listens for a few seconds, and stops if the other members still work. Give every other node an empty data folder before it
starts again, then add it with `engine cluster add`.")]
pub struct Recover {
    /// The data folder of the node that has the newest data
    #[arg(long, value_name = "FOLDER")]
    pub data: PathBuf,
    /// Say that what only the other members had may be lost
    #[arg(long)]
    pub accept_loss: bool,
    /// Take a node that was removed from the cluster, because none of its members is left
    #[arg(long)]
    pub removed: bool,
}

impl Cluster {
    /// Returns the reason if these arguments cannot be used together.
    pub fn conflict(&self, connection: &Connection) -> Option<&'static str> {
        let message = match self {
            Cluster::Recover(_) => {
                "`cluster recover` works on a folder of this machine and asks no node"
            }
            Cluster::Key(_) => "`cluster key` writes a file on this machine and asks no node",
            _ => return None,
        };
        connection.is_for_nodes().then_some(message)
    }
}

/// Runs a command.
pub async fn run(host: Host, cluster: Cluster, connection: Connection) -> ExitCode {
    finish(carry_out(&host, cluster, &connection).await)
}

async fn carry_out(host: &Host, cluster: Cluster, connection: &Connection) -> Result<(), Failure> {
    match cluster {
        Cluster::Recover(recover) => return recover_for_owner(host, recover, connection).await,
        Cluster::Key(KeyFile { file }) => return write_key(host, &file),
        _ => {}
    }
    let client = connection.client(host).await?;
    let reply = match cluster {
        Cluster::Status => {
            let reply = ask(&client).await?;
            return print(connection, &reply);
        }
        Cluster::Add(Member { node, address }) => {
            let request = MemberRequest {
                node,
                address,
                replaces: None,
            };
            client.add_member(&request).await?
        }
        Cluster::Replace(Replace { old, new }) => {
            let request = MemberRequest {
                node: new.node,
                address: new.address,
                replaces: Some(old),
            };
            client.add_member(&request).await?
        }
        Cluster::Lead(Number { node }) => return hand_over(host, &client, node, connection).await,
        Cluster::Remove(Number { node }) => client.remove_member(node).await?,
        Cluster::Recover(_) | Cluster::Key(_) => unreachable!("they ask no node"),
    };
    let reply = wait(host, &client, reply, connection).await;
    print(connection, &reply)?;
    if reply.changing {
        for member in reply.members.iter().filter(|m| m.answers == Some(false)) {
            eprintln!("node {} does not answer at {}", member.node, member.address);
        }
        eprintln!("under way; `engine cluster status` shows how far it is");
    }
    Ok(())
}

async fn hand_over(
    host: &Host,
    client: &Client,
    node: u64,
    connection: &Connection,
) -> Result<(), Failure> {
    let until = host
        .now()
        .saturating_add(connection.timeout.unwrap_or(super::TIMEOUT));
    while host.now() < until {
        // A leader gives a handover up that takes too long.
        client.transfer_leader(node).await?;
        host.sleep(LOOK_EVERY).await;
        if let Ok(reply) = ask(client).await
            && reply.leader == Some(node)
        {
            return print(connection, &reply);
        }
    }
    Err(Failure::Incomplete(format!(
        "node {node} does not lead: does it answer, and has it caught up?"
    )))
}

fn write_key(host: &Host, file: &Path) -> Result<(), Failure> {
    let mut secret = [0; 32];
    host.rng("cluster-key").fill_bytes(&mut secret);
    write_secret(
        file,
        &format!("{}\n", data_encoding::HEXLOWER.encode(&secret)),
    )?;
    eprintln!(
        "wrote {0}: copy it to every member, and start them with --cluster-key {0}",
        file.display()
    );
    Ok(())
}

/// Asks the endpoints one after another for the members until the leader answers. If none is the leader, the first answer
/// counts.
async fn ask(client: &Client) -> Result<ClusterReply, ClientError> {
    let (mut known, mut failed) = (None, None);
    for endpoint in client.endpoints() {
        match client.cluster(endpoint).await {
            Ok(reply) if reply.leader == Some(reply.node) => return Ok(reply),
            Ok(reply) => known = known.or(Some(reply)),
            Err(error) => failed = failed.or(Some(error)),
        }
    }
    known.ok_or_else(|| failed.expect("there is an endpoint"))
}

async fn wait(
    host: &Host,
    client: &Client,
    mut reply: ClusterReply,
    connection: &Connection,
) -> ClusterReply {
    let until = host
        .now()
        .saturating_add(connection.timeout.unwrap_or(super::TIMEOUT));
    let mut tells = host.now().saturating_add(QUIET);
    while reply.changing && host.now() < until {
        if host.now() >= tells {
            let silent = reply.members.iter().filter(|m| m.answers == Some(false));
            let silent: Vec<String> = silent.map(|m| format!("node {}", m.node)).collect();
            match silent.is_empty() {
                true => eprintln!("accepted; waiting until the members have the data"),
                false => eprintln!(
                    "accepted; waiting until enough members answer. These do not: {}. `engine cluster add` of a member that is \
                     leaving takes its removal back",
                    silent.join(", ")
                ),
            }
            tells = until;
        }
        host.sleep(LOOK_EVERY).await;
        if let Ok(newer) = ask(client).await {
            reply = newer;
        }
    }
    reply
}

fn print(connection: &Connection, reply: &ClusterReply) -> Result<(), Failure> {
    if connection.json {
        return Ok(print_json(reply)?);
    }
    let mut out = io::stdout().lock();
    writeln!(out, "NODE  ROLE     ADDRESS                BEHIND  STATE")?;
    for member in &reply.members {
        let behind = member.behind.map_or("-".to_owned(), |b| b.to_string());
        let state = match (Some(member.node) == reply.leader, member.answers) {
            (true, _) => "leads",
            (_, Some(true)) => "answers",
            (_, Some(false)) => "does not answer",
            _ => "",
        };
        let line = format!(
            "{:<4}  {:<7}  {:<21}  {behind:<6}  {state}",
            member.node, member.role, member.address
        );
        writeln!(out, "{}", line.trim_end())?;
    }
    if let Some(leader) = reply.leader.filter(|leader| *leader != reply.node) {
        writeln!(
            out,
            "node {leader} leads: only it knows who answers and how far the others are (--endpoint)"
        )?;
    }
    if let Some(waiting) = &reply.waiting {
        writeln!(out, "node {} takes no part: {waiting}", reply.node)?;
    }
    Ok(out.flush()?)
}

/// Recovers, and leaves the files to the user who runs the node. Even a look at the data writes some of them anew.
async fn recover_for_owner(
    host: &Host,
    recover: Recover,
    connection: &Connection,
) -> Result<(), Failure> {
    let folder = recover.data.clone();
    make_files_private();
    let recovered = recover_here(host, recover, connection).await;
    // The node has made `replica`, whoever has made the data folder.
    let given = give_to_owner(&folder, &folder.join("replica"));
    if let (Ok(()), Err(error)) = (&recovered, given) {
        eprintln!(
            "warning: give all in {} to the user who runs the node (chown -R): {error}",
            folder.display()
        );
    }
    recovered
}

async fn recover_here(
    host: &Host,
    recover: Recover,
    connection: &Connection,
) -> Result<(), Failure> {
    let path = super::without_parents(&recover.data)?;
    if !recover.accept_loss {
        let data = host.blocking(move |disk| {
            holdfast_cluster::recover::data_of(disk, &path)
                .and_then(|first| Ok((first, holdfast_cluster::recover::groups_of(disk, &path)?)))
        });
        let ((node, reach), groups) = data.await.map_err(|e| Failure::Invalid(e.to_string()))?;
        let groups = groups.iter().map(|(name, reach)| match reach {
            Ok(reach) => format!(
                "\n`{name}` has a log of its own, to be compared likewise: entry {} of term {}",
                reach.last_index, reach.last_term
            ),
            Err(error) => format!("\n`{name}` has a log of its own, which cannot be read: {error}"),
        });
        let groups: String = groups.collect();
        return Err(Failure::Invalid(format!(
            "nothing was changed. Node {node} has everything up to entry {} of term {}; the members are {:?}. What only the \
             others have would be lost: recover the node with the highest term, and among those the one with the highest \
             entry, and say --accept-loss{groups}",
            reach.last_index, reach.last_term, reach.members
        )));
    }
    let random = host.rng("recovery").next_u64();
    let recovered = host
        .blocking(move |disk| {
            holdfast_cluster::recover::recover_alone(disk, &path, random, recover.removed)
        })
        .await;
    let recovered = recovered.map_err(|error| Failure::Invalid(error.to_string()))?;
    if connection.json {
        print_json(&serde_json::json!({
            "node": recovered.node, "applied": recovered.last_index, "members_before": recovered.members,
        }))?;
        return Ok(());
    }
    println!(
        "node {} is the only member now, with everything up to entry {}; the members were {:?}",
        recovered.node, recovered.last_index, recovered.members
    );
    println!(
        "invoices and payouts, if there are any, pause as after a restore: `engine status` will say what to do"
    );
    let mut others = recovered.members.iter();
    if others.any(|member| *member != recovered.node) {
        println!(
            "the others may come back with empty data folders: start them, and say `engine cluster add` here"
        );
    }
    Ok(())
}
