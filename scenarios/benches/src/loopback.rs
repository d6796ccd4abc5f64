//! Runs 100 Holdfast and 100 libtorrent DHT nodes on loopback, each implementation in its own network and process.
//! Measures the cost of a lookup across all nodes, and the memory per node.

use super::measure::{Result, cpu_seconds, percentile, plain_row};
use holdfast_host::{Host, tokio_host};
use holdfast_kademlia::{Id, limiter::RateLimits};
use holdfast_peers::{Dht, DhtHandle, LocalNode, Settings};
use holdfast_record::worker::BenchRow;
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use serde::Deserialize;
use serde_json::{Value, json};
use std::{
    io::{BufRead, BufReader, Write},
    net::{Ipv4Addr, SocketAddrV4, UdpSocket},
    path::Path,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};
use tokio::runtime::{Builder, Runtime};

const NODES: usize = 100;
/// The size of a separate network that starts first, so that one-time allocations are not attributed to the measured
/// nodes.
const FIRST: usize = 10;
/// The number of concurrent lookups.
const CALLERS: usize = 8;
const LOOKUPS: usize = 20_000;
/// libtorrent is slower, so it runs fewer lookups. Our nodes have run the same number when their memory is measured.
const THEIR_LOOKUPS: usize = 2_000;
/// The timeout for the nodes to discover each other.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The number of contacts that each node must have by then (in a small network, most of the nodes). A full bucket
/// accepts no more.
const KNOWN: usize = 16;

fn least_known(nodes: usize) -> usize {
    KNOWN.min(nodes * 3 / 4)
}

/// The measurements of one implementation.
#[derive(Clone, Copy, Debug, Deserialize)]
struct Measured {
    lookups: u64,
    cpu_seconds: f64,
    seconds: f64,
    median_ms: f64,
    p95_ms: f64,
    bytes_per_node: f64,
    /// The datagrams per lookup, summed over all nodes.
    #[serde(default)]
    datagrams: f64,
    /// The mean datagram size in bytes, excluding headers.
    #[serde(default)]
    datagram_bytes: f64,
}

impl Measured {
    fn cpu_ms(&self) -> f64 {
        self.cpu_seconds * 1e3 / self.lookups as f64
    }

    fn per_core(&self) -> f64 {
        self.lookups as f64 / self.cpu_seconds
    }
}

/// Returns the loopback rows of `cargo xtask bench kademlia`. `libtorrent` is a Python environment with libtorrent
/// installed.
pub fn rows(libtorrent: Option<&Path>) -> Result<Vec<BenchRow>> {
    let sockets = ours(false)?;
    let direct = ours(true)?;
    let theirs = libtorrent.map(theirs).transpose()?;
    let bare = sockets.datagrams * bare(sockets.datagram_bytes as usize)? * 1e3;
    let note = |measured: &Measured| {
        format!(
            "{} lookups of nonexistent items, {NODES} nodes, {CALLERS} concurrent, {:.2} ms median, {:.2} ms p95, {:.0} per second",
            measured.lookups,
            measured.median_ms,
            measured.p95_ms,
            measured.lookups as f64 / measured.seconds
        )
    };
    let mut rows = Vec::new();
    let mut row = |name: &str, value: f64, unit: &str, note: &str, baseline: Option<f64>| {
        let mut row = plain_row(name, value, unit, note);
        if let Some(baseline) = baseline {
            row.baseline = Some("libtorrent".into());
            row.baseline_value = Some(baseline);
            row.ratio = Some(value / baseline);
        }
        rows.push(row);
    };
    let baseline = theirs.as_ref();
    row(
        "CPU of all nodes per loopback lookup, sockets",
        sockets.cpu_ms(),
        "ms",
        &note(&sockets),
        baseline.map(Measured::cpu_ms),
    );
    let datagrams = format!(
        "sending and receiving {:.1} datagrams of {:.0} bytes only: the kernel's share of the previous row",
        sockets.datagrams, sockets.datagram_bytes
    );
    row(
        "socket I/O only",
        bare,
        "ms",
        &datagrams,
        baseline.map(Measured::cpu_ms),
    );
    row(
        "CPU of all nodes per lookup, in-process delivery",
        direct.cpu_ms(),
        "ms",
        &note(&direct),
        baseline.map(Measured::cpu_ms),
    );
    row(
        "loopback lookups, sockets",
        sockets.per_core(),
        "per CPU second",
        "",
        baseline.map(Measured::per_core),
    );
    row(
        "lookups, in-process delivery",
        direct.per_core(),
        "per CPU second",
        "",
        baseline.map(Measured::per_core),
    );
    row(
        "memory per node on loopback",
        sockets.bytes_per_node,
        "bytes",
        "growth in anonymous memory of a process with 10 other nodes, after 2,000 lookups",
        baseline.map(|baseline| baseline.bytes_per_node),
    );
    if let Some(baseline) = baseline {
        let note = note(baseline);
        row("libtorrent lookups", baseline.cpu_ms(), "ms", &note, None);
    }
    Ok(rows)
}

fn ours(is_direct: bool) -> Result<Measured> {
    // A single thread runs all nodes.
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let directory = tempfile::tempdir()?;
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    let first = network(&runtime, &host, 2, FIRST, is_direct)?;
    look_up(&runtime, &first, FIRST, THEIR_LOOKUPS, 0)?;
    let before = resident()?;
    let handle = network(&runtime, &host, 3, NODES, is_direct)?;
    // Warm up the round-trip time estimates, which long-running nodes would have.
    look_up(&runtime, &handle, NODES, THEIR_LOOKUPS, 1)?;
    let bytes_per_node = (resident()? - before) / NODES as f64;
    runtime.block_on(first.shutdown());
    let traffic = runtime.block_on(handle.status())?.traffic;
    let cpu = cpu_seconds();
    let began = Instant::now();
    let latencies = look_up(&runtime, &handle, NODES, LOOKUPS, 2)?;
    let cpu_seconds = cpu_seconds() - cpu;
    let seconds = began.elapsed().as_secs_f64();
    let after = runtime.block_on(handle.status())?.traffic;
    let sent = (after.sent - traffic.sent) as f64;
    let sent_bytes = (after.sent_bytes - traffic.sent_bytes) as f64;
    runtime.block_on(handle.shutdown());
    Ok(Measured {
        lookups: latencies.len() as u64,
        cpu_seconds,
        seconds,
        median_ms: percentile(latencies.clone(), 50),
        p95_ms: percentile(latencies, 95),
        bytes_per_node,
        datagrams: sent / LOOKUPS as f64,
        datagram_bytes: sent_bytes / sent.max(1.0),
    })
}

/// Returns the CPU seconds needed only to pass a datagram of `bytes` bytes between two local sockets. This is a lower
/// bound for any program.
fn bare(bytes: usize) -> Result<f64> {
    const COUNT: usize = 200_000;
    let bind = |n| UdpSocket::bind((Ipv4Addr::new(127, 0, 4, n as u8 + 1), 0));
    let sockets: Vec<UdpSocket> = (0..NODES).map(bind).collect::<std::io::Result<_>>()?;
    let addresses: Vec<_> = sockets
        .iter()
        .map(UdpSocket::local_addr)
        .collect::<std::io::Result<_>>()?;
    for socket in &sockets {
        socket.set_nonblocking(true)?;
    }
    let datagram = vec![0; bytes];
    let mut buffer = [0; 2_048];
    let began = cpu_seconds();
    for n in 0..COUNT {
        let from = n % NODES;
        let to = (n * 7 + 3) % NODES;
        sockets[from].send_to(&datagram, addresses[to])?;
        sockets[to].recv_from(&mut buffer)?;
    }
    Ok((cpu_seconds() - began) / COUNT as f64)
}

/// Starts a separate network of `nodes` nodes and waits until they have discovered each other.
fn network(
    runtime: &Runtime,
    host: &Host,
    number: u8,
    nodes: usize,
    is_direct: bool,
) -> Result<DhtHandle> {
    let local = |n: usize| LocalNode {
        v4: Some(SocketAddrV4::new(
            Ipv4Addr::new(127, 0, number, n as u8 + 1),
            0,
        )),
        ..LocalNode::default()
    };
    let mut settings = Settings {
        nodes: (0..nodes).map(local).collect(),
        is_direct,
        ..Settings::default()
    };
    settings.config.rates = RateLimits::NONE;
    let handle = runtime.block_on(Dht::start(host, settings))?;
    handle.join(vec![
        handle.addresses(0)[0].ok_or("the node has no address")?,
    ])?;
    joined(runtime, host, &handle, least_known(nodes))?;
    Ok(handle)
}

/// Waits until every node has at least `known` good contacts.
fn joined(runtime: &Runtime, host: &Host, handle: &DhtHandle, known: usize) -> Result<()> {
    let end = Instant::now() + TIMEOUT;
    loop {
        let status = runtime.block_on(handle.status())?;
        let families = || status.nodes.iter().flat_map(|node| &node.families);
        if families().all(|family| family.table.good >= known && family.lookups == 0) {
            return Ok(());
        }
        if Instant::now() > end {
            let known: Vec<_> = families()
                .map(|family| (family.table.good, family.lookups))
                .collect();
            return Err(format!(
                "the Holdfast nodes did not discover each other; contacts and lookups: {known:?}"
            )
            .into());
        }
        runtime.block_on(host.sleep(Duration::from_millis(100)));
    }
}

/// Looks up `count` random targets. Returns the latency of each lookup in milliseconds.
fn look_up(
    runtime: &Runtime,
    handle: &DhtHandle,
    nodes: usize,
    count: usize,
    seed: u64,
) -> Result<Vec<f64>> {
    let callers: Vec<_> = (0..CALLERS)
        .map(|caller| {
            let handle = handle.clone();
            runtime.spawn(async move {
                let mut rng = ChaCha8Rng::seed_from_u64(seed << 32 | caller as u64);
                let mut latencies = Vec::new();
                for n in 0..count / CALLERS {
                    let target = Id::random(&mut rng);
                    let began = Instant::now();
                    let node = (caller + n * CALLERS) % nodes;
                    handle.get(node, target, b"").await?;
                    latencies.push(began.elapsed().as_secs_f64() * 1e3);
                }
                Ok::<_, holdfast_peers::DhtError>(latencies)
            })
        })
        .collect();
    let mut all = Vec::new();
    for caller in callers {
        all.extend(runtime.block_on(caller)??);
    }
    Ok(all)
}

/// Returns the anonymous resident memory of this process in bytes, which excludes code and other mapped files.
fn resident() -> Result<f64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"));
    let kilobytes = line.and_then(|line| line.split_whitespace().next());
    Ok(kilobytes
        .ok_or("RssAnon not found in the process status")?
        .parse::<f64>()?
        * 1_024.0)
}

/// A process that runs libtorrent's nodes.
struct Theirs {
    process: Child,
    responses: BufReader<std::process::ChildStdout>,
}

impl Theirs {
    fn request(&mut self, order: &Value) -> Result<Value> {
        let orders = self
            .process
            .stdin
            .as_mut()
            .ok_or("the child process has no stdin")?;
        writeln!(orders, "{order}")?;
        let mut line = String::new();
        self.responses.read_line(&mut line)?;
        Ok(serde_json::from_str(&line)?)
    }
}

impl Drop for Theirs {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn theirs(home: &Path) -> Result<Measured> {
    let script = include_str!("../../tests/scenarios/mixed/libtorrent_nodes.py");
    let mut process = Command::new(home.join("bin/python3"))
        .args(["-c", script])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let responses = BufReader::new(
        process
            .stdout
            .take()
            .ok_or("the child process has no stdout")?,
    );
    let mut theirs = Theirs { process, responses };
    let start = |theirs: &mut Theirs, number: u8, nodes: usize| {
        let address = |n: usize| format!("127.0.{number}.{n}:0");
        let addresses: Vec<String> = (1..=nodes).map(address).collect();
        let started = theirs.request(&json!({"do": "start", "addresses": addresses}))?;
        let host = format!("127.0.{number}.1");
        let port = &started["ports"][0];
        theirs.request(&json!({"do": "join", "host": host, "port": port}))?;
        let end = Instant::now() + TIMEOUT;
        loop {
            let known = theirs.request(&json!({"do": "known"}))?;
            let counts = known["counts"]
                .as_array()
                .ok_or("the response has no `counts`")?;
            let enough = |count: &Value| count.as_u64() >= Some(least_known(nodes) as u64);
            if counts.iter().all(enough) {
                return Ok::<_, Box<dyn std::error::Error + Send + Sync>>(());
            }
            if Instant::now() > end {
                return Err("the libtorrent nodes did not discover each other".into());
            }
            std::thread::sleep(Duration::from_secs(1));
        }
    };
    let order = |count: usize| json!({"do": "look_up", "count": count, "callers": CALLERS});
    start(&mut theirs, 5, FIRST)?;
    theirs.request(&order(THEIR_LOOKUPS / 10))?;
    theirs.request(&json!({"do": "begin_anew"}))?;
    start(&mut theirs, 6, NODES)?;
    theirs.request(&order(THEIR_LOOKUPS / 10))?;
    Ok(serde_json::from_value(
        theirs.request(&order(THEIR_LOOKUPS))?,
    )?)
}
