//! Benchmarks snapshots in a cluster with gigabytes of tables: a local snapshot, and the transfer to a new member.

use crate::{
    groups::configs,
    measure::{Result, baseline_row, percentile, plain_row},
};
use holdfast_host::{Host, tokio_host};
use holdfast_kv_core::{Kv, KvCommand, Put};
use holdfast_node::{Node, config::EngineConfig};
use holdfast_record::worker::BenchRow;
use holdfast_replica::ReplicaHandle;
use rusqlite::{Connection, OpenFlags};
use std::{
    fs::File,
    io::{Read, Write},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

const BYTES: u64 = 5 << 30;
const ROW_BYTES: usize = 1 << 20;
/// The number of entries between snapshots.
const SNAPSHOT_ENTRIES: u64 = 1_000;
/// The number of clients that send puts back to back.
const CLIENTS: usize = 4;
/// The duration of the measurement without a new member.
const QUIET: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(900);

/// Runs the benchmark.
pub fn rows() -> Result<Vec<BenchRow>> {
    let directory = crate::scratch::temp_dir()?;
    let runtime = tokio::runtime::Runtime::new()?;
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    let run = async { tokio::time::timeout(TIMEOUT, measured(&host, directory.path())).await };
    runtime
        .block_on(run)
        .map_err(|_| format!("the benchmark timed out after {TIMEOUT:?}"))?
}

async fn measured(host: &Host, directory: &Path) -> Result<Vec<BenchRow>> {
    let mut configs = configs(directory)?;
    for config in &mut configs {
        config.raft.snapshot_entries = SNAPSHOT_ENTRIES;
        config.raft.keep_entries = 1;
    }
    // Bootstrap the cluster with all members, then wipe one member's disk.
    for node in start(host, &configs).await? {
        node.shutdown(Duration::ZERO).await;
    }
    let new = configs.pop().ok_or("expected three node configurations")?;
    std::fs::remove_dir_all(&new.node.data)?;
    for config in &configs {
        fill(&config.node.data.join("tables.db"))?;
    }
    let nodes = start(host, &configs).await?;
    let own = own_snapshot(&nodes[0]).await?;

    let quiet = Load::start(nodes[0].replica());
    tokio::time::sleep(QUIET).await;
    let quiet = quiet.end().await?;

    let beside_copy = Load::start(nodes[0].replica());
    let from = configs[0].node.data.join("tables.db");
    let to = directory.join("copy");
    let copying = tokio::task::spawn_blocking(move || copy(&from, &to)).await??;
    let beside_copy = beside_copy.end().await?;

    let busy = Load::start(nodes[0].replica());
    let began = Instant::now();
    let member = Node::launch(host.clone(), new.clone()).await?;
    let tables = new.node.data.join("tables.db");
    while std::fs::metadata(&tables).map_or(0, |file| file.len()) < BYTES {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let joining = began.elapsed().as_secs_f64();
    let busy = busy.end().await?;
    member.shutdown(Duration::ZERO).await;
    for node in nodes {
        node.shutdown(Duration::ZERO).await;
    }
    let note = format!(
        "three nodes on one disk, {} GB of tables; {CLIENTS} clients write continuously",
        BYTES >> 30
    );
    Ok(vec![
        plain_row("local snapshot", own * 1e3, "ms", &note),
        baseline_row(
            "full transfer to a new member",
            joining,
            "s",
            ("file copy", copying),
            &note,
        ),
        baseline_row(
            "put p99 during the transfer",
            percentile(busy, 99) * 1e3,
            "ms",
            (
                "put p99 during the file copy",
                percentile(beside_copy, 99) * 1e3,
            ),
            &note,
        ),
        plain_row(
            "put p99 before the transfer",
            percentile(quiet, 99) * 1e3,
            "ms",
            &note,
        ),
    ])
}

async fn start(host: &Host, configs: &[EngineConfig]) -> Result<Vec<Node>> {
    let mut nodes = Vec::new();
    for config in configs {
        nodes.push(Node::launch(host.clone(), config.clone()).await?);
    }
    while put(nodes[0].replica(), 0).await.is_err() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    // Snapshots include the tables only after a command has changed them.
    nodes[0].replica().disk().propose("none".into()).await?;
    Ok(nodes)
}

/// Fills the tables of a stopped node to the target size.
fn fill(tables: &Path) -> Result<()> {
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE;
    let mut database = Connection::open_with_flags_and_vfs(tables, flags, c"unix")?;
    database.pragma_update(None, "synchronous", "OFF")?;
    let change = database.transaction()?;
    change.execute("CREATE TABLE ballast (content BLOB)", [])?;
    let mut row = vec![0; ROW_BYTES];
    for number in 0..BYTES / ROW_BYTES as u64 {
        row[..8].copy_from_slice(&number.to_le_bytes());
        change.execute("INSERT INTO ballast VALUES (?1)", [&row])?;
    }
    change.commit()?;
    // The node would report these changes as corruption. Without the file, it computes the checksums again.
    std::fs::remove_file(tables.with_extension("db-checksums"))?;
    Ok(())
}

/// Copies a file durably. Returns the seconds that it took.
fn copy(from: &Path, to: &Path) -> Result<f64> {
    let began = Instant::now();
    let mut source = File::open(from)?;
    let mut target = File::create(to)?;
    let mut buffer = vec![0; 1 << 20];
    loop {
        match source.read(&mut buffer)? {
            0 => break,
            read => target.write_all(&buffer[..read])?,
        }
    }
    target.sync_all()?;
    let elapsed = began.elapsed().as_secs_f64();
    std::fs::remove_file(to)?;
    Ok(elapsed)
}

/// Puts values until a snapshot is due. Returns the seconds until it is durable.
async fn own_snapshot(node: &Node) -> Result<f64> {
    let known = node.replica().status().await?;
    let due = (known.applied / SNAPSHOT_ENTRIES + 1) * SNAPSHOT_ENTRIES;
    while *node.replica().applied().borrow() < due {
        put(node.replica(), due).await?;
    }
    let began = Instant::now();
    while node.replica().status().await?.snapshot_index < due {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    Ok(began.elapsed().as_secs_f64())
}

async fn put(replica: &ReplicaHandle<Kv>, number: u64) -> Result<()> {
    let put = KvCommand::Put(Put {
        key: format!("key-{}", number % 1_000).into(),
        value: vec![b'v'; 100].into(),
        return_previous: false,
    });
    replica.propose(None, put.encode()).await?;
    Ok(())
}

/// Clients that send puts back to back and record each latency.
struct Load {
    ends: Arc<AtomicBool>,
    clients: Vec<tokio::task::JoinHandle<Result<Vec<f64>>>>,
}

impl Load {
    fn start(replica: &ReplicaHandle<Kv>) -> Load {
        let ends = Arc::new(AtomicBool::new(false));
        let client = |_| {
            let replica = replica.clone();
            let ends = ends.clone();
            tokio::spawn(async move {
                let mut durations = Vec::new();
                while !ends.load(Ordering::Relaxed) {
                    let began = Instant::now();
                    put(&replica, durations.len() as u64).await?;
                    durations.push(began.elapsed().as_secs_f64());
                }
                Ok(durations)
            })
        };
        Load {
            clients: (0..CLIENTS).map(client).collect(),
            ends,
        }
    }

    async fn end(self) -> Result<Vec<f64>> {
        self.ends.store(true, Ordering::Relaxed);
        let mut all = Vec::new();
        for client in self.clients {
            all.extend(client.await??);
        }
        Ok(all)
    }
}
