use super::{Connection, Failure, finish, print_json};
use clap::Args;
use holdfast_client::{
    Client, ClientError,
    wire::{Alarm, NodeStatus, StatusReply},
};
use holdfast_host::Host;
use std::{
    collections::BTreeMap,
    io::{self, Write},
    process::ExitCode,
};

/// The alarms that fail `--digest`.
const DATA_ALARMS: [&str; 3] = ["corrupt", "diverged", "lost-writes"];

/// Show node status.
#[derive(Debug, Args)]
pub struct Status {
    /// Compare digests of all replicated data among the endpoints; fail if they differ or if data is corrupt
    #[arg(long)]
    digest: bool,
    /// First wait up to --timeout for each node to become ready; fail if one does not
    #[arg(long)]
    ready: bool,
    /// Fail if a node has an alarm
    #[arg(long)]
    healthy: bool,
    /// List all background tasks with their last results, not only those that fail repeatedly
    #[arg(long)]
    tasks: bool,
}

/// Queries every endpoint once. Fails if one does not respond.
pub async fn run(host: Host, status: Status, connection: Connection) -> ExitCode {
    let client = match connection.client(&host).await {
        Ok(client) => client,
        Err(failure) => return finish(Err(failure)),
    };
    for endpoint in client.endpoints().iter().filter(|_| status.ready) {
        let mut config = client.config().clone();
        config.endpoints = vec![endpoint.clone()];
        if let Err(error) = Client::new(&host, config).ready().await {
            return finish(Err(error.into()));
        }
    }
    let mut responses = Vec::new();
    for endpoint in client.endpoints() {
        let response = if status.digest {
            client.node_status_with_digest(endpoint).await
        } else {
            client.node_status(endpoint).await
        };
        responses.push((endpoint.clone(), response));
    }
    let printed = if connection.json {
        print_as_json(&responses)
    } else {
        print_table(&responses)
            .and_then(|()| status.print_tasks(&responses))
            .and_then(|()| print_alarms(&responses))
    };
    if let Err(error) = printed {
        return finish(Err(Failure::Io(error)));
    }
    finish(status.check(responses))
}

impl Status {
    fn print_tasks(&self, responses: &Responses) -> io::Result<()> {
        let header = ["TASK", "NODE", "STATE", "RUNS", "LAST RUN", "RESULT"];
        let mut rows = vec![header.map(str::to_owned)];
        for node in nodes(responses) {
            // One failure is normal during an election.
            for task in node
                .tasks
                .iter()
                .filter(|task| self.tasks || task.failures > 1)
            {
                let ago = |millis| format!("{:.1}s ago", millis as f64 / 1000.0);
                rows.push([
                    task.name.clone(),
                    node.status.node.to_string(),
                    task.state.clone(),
                    task.runs.to_string(),
                    task.last_run_ms.map_or("-".to_owned(), ago),
                    match &task.error {
                        Some(error) => format!("failed {} in a row: {error}", task.failures),
                        None if task.runs == 0 || task.state == "standby" => "-".to_owned(),
                        None => "ok".to_owned(),
                    },
                ]);
            }
        }

        if rows.len() == 1 {
            return Ok(());
        }
        writeln!(io::stdout())?;
        print_rows(&rows)
    }

    fn check(
        &self,
        responses: Vec<(String, Result<NodeStatus, ClientError>)>,
    ) -> Result<(), Failure> {
        let nodes: Vec<NodeStatus> = responses
            .into_iter()
            .map(|(_, response)| response)
            .collect::<Result<_, _>>()?;
        compare_digests(&nodes)?;
        let all: Vec<StatusReply> = nodes.into_iter().map(|node| node.status).collect();
        // A cluster that has always had one member has no data ID.
        let is_sole_member =
            |status: &StatusReply| status.members.len() == 1 && status.leader.is_some();
        let known = || {
            all.iter()
                .filter(|status| !status.data_id.is_empty() || is_sole_member(status))
        };
        let is_split = |status: &StatusReply| {
            known().any(|other| {
                other.cluster_id == status.cluster_id && other.data_id != status.data_id
            })
        };
        if known().any(is_split) {
            let reason = "these nodes belong to different clusters of the same name, which do not see each other's writes. After a \
             restore, stop the members of the old cluster";
            if self.ready || self.healthy {
                return Err(Failure::Incomplete(reason.to_owned()));
            }
            eprintln!("warning: {reason}");
        }
        let fails = |alarm: &Alarm| {
            self.healthy || self.digest && DATA_ALARMS.contains(&alarm.name.as_str())
        };
        match all.iter().find(|status| status.alarms.iter().any(fails)) {
            Some(status) => Err(Failure::Incomplete(format!(
                "node {} has an alarm",
                status.node
            ))),
            None => Ok(()),
        }
    }
}

/// Fails if two members have different digests at the same index, and warns of data that could not be compared.
fn compare_digests(nodes: &[NodeStatus]) -> Result<(), Failure> {
    // The first node and its digest, by cluster, part and index.
    let mut first = BTreeMap::new();
    let mut indexes = BTreeMap::new();
    for NodeStatus {
        status, digests, ..
    } in nodes
    {
        let keys = status
            .digest
            .iter()
            .map(|digest| ("keys", status.applied, digest));
        let others = digests
            .iter()
            .map(|(part, reply)| (part.as_str(), reply.index, &reply.digest));
        for (part, index, digest) in keys.chain(others) {
            let cluster = (&status.cluster_id, &status.data_id);
            let (node, expected) = *first
                .entry((cluster, part, index))
                .or_insert((status.node, digest));
            if expected != digest && node != status.node {
                return Err(Failure::Incomplete(format!(
                    "nodes {node} and {} have different data in `{part}` at entry {index}",
                    status.node
                )));
            }
            let other = *indexes.entry((cluster, part)).or_insert(index);
            if other != index {
                eprintln!(
                    "warning: `{part}` of node {} is at entry {index}, so it was not compared with entry {other}",
                    status.node
                );
            }
        }
    }
    Ok(())
}

type Responses = [(String, Result<NodeStatus, ClientError>)];

fn nodes(responses: &Responses) -> impl Iterator<Item = &NodeStatus> {
    responses
        .iter()
        .filter_map(|(_, response)| response.as_ref().ok())
}

fn print_as_json(responses: &Responses) -> io::Result<()> {
    for (endpoint, response) in responses {
        match response {
            Ok(status) => print_json(&serde_json::json!({"endpoint": endpoint, "status": status}))?,
            Err(error) => {
                print_json(&serde_json::json!({"endpoint": endpoint, "error": error.to_string()}))?
            }
        }
    }
    Ok(())
}

fn print_table(responses: &Responses) -> io::Result<()> {
    let header = [
        "ENDPOINT", "NODE", "ROLE", "TERM", "LEADER", "COMMIT", "APPLIED", "REVISION", "KEYS",
        "DIGEST",
    ];
    let mut rows = vec![header.map(str::to_owned)];
    for (endpoint, response) in responses {
        let status = match response {
            Ok(node) => &node.status,
            Err(error) => {
                let mut row = [const { String::new() }; 10];
                row[0].clone_from(endpoint);
                row[2] = match error.problem_kind() {
                    Some(_) => "rejected".to_owned(),
                    None => "unreachable".to_owned(),
                };
                rows.push(row);
                continue;
            }
        };
        rows.push([
            endpoint.clone(),
            status.node.to_string(),
            status
                .failed
                .as_ref()
                .map_or(status.role.clone(), |_| "failed".to_owned()),
            status.term.to_string(),
            leader(status.leader),
            status.commit.to_string(),
            status.applied.to_string(),
            status.revision.to_string(),
            status.keys.to_string(),
            [&status.digest, &status.tables_digest]
                .map(|digest| digest.as_deref().unwrap_or_default())
                .concat(),
        ]);
    }
    print_rows(&rows)?;
    let groups: Vec<_> = nodes(responses)
        .map(|node| &node.status)
        .flat_map(|status| status.groups.iter().map(|group| (status.node, group)))
        .collect();
    if groups.is_empty() {
        return Ok(());
    }
    println!();
    let header = [
        "GROUP", "NODE", "ROLE", "TERM", "LEADER", "COMMIT", "APPLIED", "STATE",
    ];
    let mut rows = vec![header.map(str::to_owned)];
    rows.extend(groups.iter().map(|(node, group)| {
        [
            group.name.clone(),
            node.to_string(),
            group.role.clone(),
            group.term.to_string(),
            leader(group.leader),
            group.commit.to_string(),
            group.applied.to_string(),
            if group.rests {
                "idle"
            } else if group.leader.is_some() {
                "active"
            } else {
                "no leader"
            }
            .to_owned(),
        ]
    }));
    print_rows(&rows)?;
    for (node, group) in groups {
        if let Some(fault) = &group.fault {
            println!("group {} on node {node}: {fault}", group.name);
        }
    }
    Ok(())
}

fn print_alarms(responses: &Responses) -> io::Result<()> {
    for status in nodes(responses).map(|node| &node.status) {
        for alarm in &status.alarms {
            writeln!(
                io::stdout(),
                "alarm {} on node {}: {}",
                alarm.name,
                status.node,
                alarm.detail
            )?;
        }
    }
    Ok(())
}

fn leader(known: Option<u64>) -> String {
    known.map_or("-".to_owned(), |leader| leader.to_string())
}

/// Prints rows as aligned columns.
fn print_rows<const COLUMNS: usize>(rows: &[[String; COLUMNS]]) -> io::Result<()> {
    let mut widths = [0; COLUMNS];
    for row in rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let mut out = io::stdout().lock();
    for row in rows {
        let cells: Vec<String> = row
            .iter()
            .zip(widths)
            .map(|(cell, width)| format!("{cell:width$}"))
            .collect();
        writeln!(out, "{}", cells.join("  ").trim_end())?;
    }
    out.flush()
}
