use super::{Connection, Failure, finish, print_json};
use crate::os::{service::give_to_owner, write_secret};
use clap::{Args, Subcommand};
use holdfast_api::ProblemKind;
use holdfast_client::{
    Client, ClientError,
    wire::{
        cluster::{ClusterReply, MemberRequest},
        overview::Overview,
    },
};
use holdfast_host::{Host, tokio_host::make_files_private};
use rand_chacha::rand_core::Rng;
use std::{
    io::{self, Write},
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

/// Interval at which the command polls for completion of the change.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Delay before the command reports that it is still waiting.
const PROGRESS_DELAY: Duration = Duration::from_secs(2);

/// Show and change cluster membership
#[derive(Debug, Subcommand)]
pub enum Cluster {
    /// List the members, their replication progress and their alarms
    Status,
    /// Add a member, or update a member's address. Start the new node with all members as --peer, including itself
    Add(Member),
    /// Remove a member
    Remove(Number),
    /// Replace a member, running or not, with a new node once that node has caught up
    Replace(Replace),
    /// Transfer leadership of all Raft groups to a member
    Lead(Number),
    /// Recover a single-member cluster from one node after a permanent loss of quorum
    Recover(Recover),
    /// Write a new cluster key to a file, for `engine serve --cluster-key` on all members
    Key(KeyFile),
}

/// The file for a new cluster key.
#[derive(Debug, Args)]
pub struct KeyFile {
    /// The file to create; it must not exist, and will be readable only by its owner
    file: PathBuf,
}

/// A node ID and its peer address.
#[derive(Debug, Args)]
pub struct Member {
    /// The new node's ID
    node: u64,
    /// The new node's peer address
    #[arg(value_name = "HOST:PORT")]
    address: String,
}

/// A node ID.
#[derive(Debug, Args)]
pub struct Number {
    /// The member's ID
    node: u64,
}

/// The member to replace and its replacement.
#[derive(Debug, Args)]
pub struct Replace {
    /// The ID of the member to remove
    old: u64,
    #[command(flatten)]
    new: Member,
}

/// The data directory of the surviving node.
#[derive(Debug, Args)]
#[command(
    after_help = "The node must be stopped. Afterwards it is the cluster's only member: data held only by other members is lost. On its next
start it listens for a few seconds, and exits if the other members are still active. Give every other node an empty data
directory before restarting it, then add it with `engine cluster add`."
)]
pub struct Recover {
    /// The data directory of the node with the most recent data
    #[arg(long, value_name = "FOLDER")]
    pub data: PathBuf,
    /// Confirm that data held only by the other members may be lost
    #[arg(long)]
    pub accept_loss: bool,
    /// Allow a node that was removed from the cluster, for when no member survives
    #[arg(long)]
    pub removed: bool,
}

impl Cluster {
    /// Returns the reason if these arguments cannot be used together.
    pub fn conflict(&self, connection: &Connection) -> Option<&'static str> {
        let message = match self {
            Cluster::Recover(_) => {
                "`cluster recover` works on a local directory and does not contact a node"
            }
            Cluster::Key(_) => "`cluster key` writes a local file and does not contact a node",
            _ => return None,
        };
        connection.is_for_nodes().then_some(message)
    }
}

/// Runs a command.
pub async fn run(host: Host, cluster: Cluster, connection: Connection) -> ExitCode {
    finish(execute(&host, cluster, &connection).await)
}

async fn execute(host: &Host, cluster: Cluster, connection: &Connection) -> Result<(), Failure> {
    match cluster {
        Cluster::Recover(recover) => return recover_for_owner(host, recover, connection).await,
        Cluster::Key(KeyFile { file }) => return write_key(host, &file),
        _ => {}
    }
    let client = connection.client(host).await?;
    let is_removal = matches!(cluster, Cluster::Remove(_) | Cluster::Replace(_));
    let reply = match cluster {
        Cluster::Status => return status(&client, connection).await,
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
        Cluster::Remove(Number { node }) => {
            let reply = client.remove_member(node).await?;
            eprintln!(
                "before erasing node {node}, run `engine status` against it: an alarm lists any writes that only it holds"
            );
            reply
        }
        Cluster::Recover(_) | Cluster::Key(_) => {
            unreachable!("these commands do not contact a node")
        }
    };
    let reply = wait(host, &client, reply, is_removal, connection).await;
    print(connection, &reply)?;
    if reply.changing {
        for member in reply
            .members
            .iter()
            .filter(|m| m.is_responsive == Some(false))
        {
            eprintln!("node {} is unreachable at {}", member.node, member.address);
        }
        eprintln!("change in progress; check it with `engine cluster status`");
    }
    Ok(())
}

async fn status(client: &Client, connection: &Connection) -> Result<(), Failure> {
    let (endpoint, mut reply) = find_leader(client).await?;
    let overview = client.overview(endpoint).await.unwrap_or_else(|error| {
        // A node before data version 25 has no overview.
        if error.problem_kind() != Some(ProblemKind::UnknownRoute) {
            eprintln!("warning: cannot read the members' alarms: {error}");
        }
        Overview::default()
    });
    if reply.leader != Some(reply.node) {
        add_progress(&mut reply, &overview);
    }
    print(connection, &reply)?;
    if connection.json {
        return Ok(());
    }

    for member in &overview.members {
        for alarm in member.health.iter().flat_map(|health| &health.alarms) {
            writeln!(
                io::stdout(),
                "alarm {} on node {}: {}",
                alarm.name,
                member.node,
                alarm.detail
            )?;
        }
    }
    Ok(())
}

/// Completes a follower's member list with the reports of the groups' leaders.
fn add_progress(reply: &mut ClusterReply, overview: &Overview) {
    for member in &mut reply.members {
        let node = member.node;
        let replicas = || {
            overview
                .groups
                .iter()
                .flat_map(|group| &group.replicas)
                .filter(|replica| replica.node == node)
        };
        let queried = overview.members.iter().find(|other| other.node == node);
        member.behind = replicas()
            .filter_map(|replica| replica.behind)
            .reduce(u64::saturating_add);
        member.is_responsive = queried
            .map(|other| other.is_reachable)
            .or(member.is_responsive);
    }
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
    loop {
        // Repeat the request, because the leader aborts a transfer that takes too long.
        client.transfer_leader(node).await?;
        host.sleep(POLL_INTERVAL).await;
        let is_late = host.now() >= until;
        if let Ok((endpoint, reply)) = find_leader(client).await
            && reply.leader == Some(node)
            && let Ok(status) = client.status(endpoint).await
        {
            let mut remaining = status.groups;
            remaining.retain(|group| group.leader != Some(node) && group.fault.is_none());
            if remaining.is_empty() || is_late {
                for group in remaining {
                    eprintln!(
                        "warning: node {node} does not lead `{}`: check that the service is enabled there",
                        group.name
                    );
                }
                return print(connection, &reply);
            }
        }
        if is_late {
            return Err(Failure::Incomplete(format!(
                "node {node} did not become the leader: check that it is reachable and has caught up"
            )));
        }
    }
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

/// Queries the endpoints in turn and returns the leader's, with its member list. If none is the leader, returns the first
/// that responds.
async fn find_leader(client: &Client) -> Result<(&str, ClusterReply), ClientError> {
    let mut known = None;
    let mut failed = None;
    for endpoint in client.endpoints() {
        match client.cluster(endpoint).await {
            Ok(reply) if reply.leader == Some(reply.node) => return Ok((endpoint, reply)),
            Ok(reply) => known = known.or(Some((endpoint.as_str(), reply))),
            Err(error) => failed = failed.or(Some(error)),
        }
    }
    known.ok_or_else(|| failed.expect("there is an endpoint"))
}

async fn wait(
    host: &Host,
    client: &Client,
    mut reply: ClusterReply,
    is_removal: bool,
    connection: &Connection,
) -> ClusterReply {
    let until = host
        .now()
        .saturating_add(connection.timeout.unwrap_or(super::TIMEOUT));
    let mut next_report = host.now().saturating_add(PROGRESS_DELAY);
    while reply.changing && host.now() < until {
        if host.now() >= next_report {
            let silent = reply
                .members
                .iter()
                .filter(|m| m.is_responsive == Some(false));
            let silent: Vec<String> = silent.map(|m| format!("node {}", m.node)).collect();
            if silent.is_empty() {
                eprintln!("accepted; waiting for the members to catch up");
            } else {
                eprintln!(
                    "accepted; waiting for enough members to respond. Unreachable: {}",
                    silent.join(", ")
                );
                if is_removal {
                    eprintln!("to cancel a member's removal, run `engine cluster add` for it");
                }
            }
            next_report = until;
        }
        host.sleep(POLL_INTERVAL).await;
        if let Ok((_, newer)) = find_leader(client).await {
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
    writeln!(out, "NODE  ROLE     ADDRESS                LAG     STATE")?;
    for member in &reply.members {
        let behind = member.behind.map_or("-".to_owned(), |b| b.to_string());
        let state = match (Some(member.node) == reply.leader, member.is_responsive) {
            (true, Some(false)) => "leader, unreachable",
            (true, _) => "leader",
            (_, Some(true)) => "reachable",
            (_, Some(false)) => "unreachable",
            _ => "",
        };
        let line = format!(
            "{:<4}  {:<7}  {:<21}  {behind:<6}  {state}",
            member.node, member.role, member.address
        );
        writeln!(out, "{}", line.trim_end())?;
    }
    let is_incomplete = reply
        .members
        .iter()
        .any(|member| member.is_responsive.is_none());
    if let Some(leader) = reply
        .leader
        .filter(|leader| *leader != reply.node && is_incomplete)
    {
        writeln!(
            out,
            "node {leader} is the leader: only it reports reachability and replication lag (use --endpoint)"
        )?;
    }
    if let Some(waiting) = &reply.waiting {
        writeln!(out, "node {} is not participating: {waiting}", reply.node)?;
    }
    Ok(out.flush()?)
}

/// Runs the recovery, then restores ownership of the files to the user who runs the node. Even a dry run rewrites some
/// files.
async fn recover_for_owner(
    host: &Host,
    recover: Recover,
    connection: &Connection,
) -> Result<(), Failure> {
    let directory = recover.data.clone();
    make_files_private();
    let recovered = recover_here(host, recover, connection).await;
    // `replica` was created by the node, regardless of who created the data directory.
    let chowned = give_to_owner(&directory, &directory.join("replica"));
    if let (Ok(()), Err(error)) = (&recovered, chowned) {
        eprintln!(
            "warning: change the owner of everything in {} to the user who runs the node (chown -R): {error}",
            directory.display()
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
                "\n`{name}` has its own log; compare it in the same way: entry {} of term {}",
                reach.last_index, reach.last_term
            ),
            Err(error) => format!("\n`{name}` has its own log, which cannot be read: {error}"),
        });
        let groups: String = groups.collect();
        return Err(Failure::Invalid(format!(
            "nothing was changed. Node {node} has everything up to entry {} of term {}; the members are {:?}. Data \
             held only by the other members would be lost: choose the node with the highest term, then the highest \
             entry, and recover it with --accept-loss{groups}",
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
        "node {} is now the only member, with everything up to entry {}; the members were {:?}",
        recovered.node, recovered.last_index, recovered.members
    );
    println!(
        "the keys' revision has advanced by a billion and their history is compacted, so that no revision is used twice"
    );
    println!(
        "invoices and payouts, if any, are paused as after a restore: see `engine status` for the next steps"
    );
    let mut others = recovered.members.iter();
    if others.any(|member| *member != recovered.node) {
        println!(
            "the other nodes can rejoin with empty data directories: start them, then run `engine cluster add` against this node"
        );
    }
    Ok(())
}
