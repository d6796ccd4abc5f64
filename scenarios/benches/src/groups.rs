//! Measures the cost of 100 idle Raft groups.

use crate::measure::{Result, cpu_seconds, plain_row};
use holdfast_host::{Host, tokio_host};
use holdfast_kv_core::{Kv, KvCommand, Put};
use holdfast_node::{Node, config::EngineConfig};
use holdfast_record::worker::BenchRow;
use holdfast_replica::ReplicaHandle;
use std::{net::TcpListener, path::Path, sync::Arc, time::Duration};

const NODES: u64 = 3;
const GROUPS: usize = 100;
/// The duration of one idle measurement.
const QUIET: Duration = Duration::from_secs(20);
/// The polling interval. Some groups take at least ten election timeouts to quiesce.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Runs the benchmark.
pub fn groups() -> Result<Vec<BenchRow>> {
    let directory = tempfile::tempdir()?;
    let runtime = tokio::runtime::Runtime::new()?;
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    runtime.block_on(measured(&host, directory.path()))
}

async fn measured(host: &Host, directory: &Path) -> Result<Vec<BenchRow>> {
    let mut nodes = Vec::new();
    for config in configs(directory)? {
        nodes.push(Arc::new(Node::launch(host.clone(), config).await?));
    }
    nodes[0]
        .replica()
        .applied()
        .wait_for(|applied| *applied > 0)
        .await?;
    tokio::time::sleep(QUIET / 4).await;
    let share_before = share().await;
    let memory_before = resident()?;
    let mut starting = Vec::new();
    for node in &nodes {
        for group in 0..GROUPS {
            let node = node.clone();
            starting.push(tokio::spawn(async move {
                node.start_group(&format!("group-{group}"), Kv::new()).await
            }));
        }
    }
    let mut replicas = Vec::new();
    for task in starting {
        replicas.push(task.await??);
    }
    for replica in &replicas {
        put(replica).await?;
    }
    for replica in &replicas {
        while !replica.status().await?.is_resting {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    tokio::time::sleep(QUIET / 2).await;
    let share_after = share().await;
    let memory_after = resident()?;
    let per_node = |value: f64| value / NODES as f64;
    let note = format!(
        "{GROUPS} quiesced groups of {NODES} replicas with a few keys each, relative to the same nodes without them, \
         measured for {} s",
        QUIET.as_secs()
    );
    Ok(vec![
        plain_row(
            "100 quiesced groups, share of a core",
            per_node(share_after - share_before) * 100.0,
            "%",
            &note,
        ),
        plain_row(
            "100 quiesced groups, memory",
            per_node(memory_after - memory_before) / 1e6,
            "MB per node",
            &note,
        ),
        plain_row(
            "nodes without groups, share of a core",
            per_node(share_before) * 100.0,
            "%",
            &note,
        ),
    ])
}

async fn put(replica: &ReplicaHandle<Kv>) -> Result<()> {
    let put = KvCommand::Put(Put {
        key: "a".into(),
        value: "b".into(),
        return_previous: false,
    });
    // A newly started group may have no leader yet.
    while replica.propose(None, put.encode()).await.is_err() {
        tokio::time::sleep(POLL_INTERVAL / 5).await;
    }
    Ok(())
}

/// Returns the configurations of a three-node cluster on loopback.
pub(crate) fn configs(directory: &Path) -> Result<Vec<EngineConfig>> {
    // Keep all listeners open while choosing, so that the ports differ.
    let listeners = (0..NODES).map(|_| TcpListener::bind("127.0.0.1:0"));
    let listeners = listeners.collect::<std::io::Result<Vec<_>>>()?;
    let mut configs = Vec::new();
    for (id, listener) in (1..).zip(&listeners) {
        let mut config = EngineConfig::default();
        config.node.id = id;
        config.node.data = directory.join(format!("node-{id}"));
        config.node.listen.set_port(0);
        config.node.peer_listen = listener.local_addr()?;
        for (peer, listener) in (1..).zip(&listeners) {
            config
                .cluster
                .peers
                .insert(peer, listener.local_addr()?.to_string());
        }
        configs.push(config);
    }
    Ok(configs)
}

/// Returns the fraction of a core that this process uses while idle.
async fn share() -> f64 {
    let began = cpu_seconds();
    tokio::time::sleep(QUIET).await;
    (cpu_seconds() - began) / QUIET.as_secs_f64()
}

/// Returns the resident memory of this process, in bytes.
fn resident() -> Result<f64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let number = line.and_then(|text| text.split_whitespace().next());
    Ok(number
        .ok_or("VmRSS not found in the process status")?
        .parse::<f64>()?
        * 1024.0)
}
