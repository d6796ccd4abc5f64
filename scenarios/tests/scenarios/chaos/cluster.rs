//! Three processes on this machine: started, killed, started again, looked at, stopped.

use holdfast_host::Host;
use holdfast_kv_scenario::real::{self, Nodes};
use rustix::process::{Pid, Signal, kill_process};
use std::{
    fs::OpenOptions,
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

/// The election timeout of the nodes. Followers wait a random time of once to twice as long before they campaign.
pub const ELECTION_TIMEOUT: Duration = Duration::from_millis(500);

const NODES: u64 = 3;

/// Polls `poll` until it returns a value.
///
/// # Panics
/// When it finds nothing for long.
pub async fn wait_for<T>(
    host: &Host,
    description: &str,
    poll: impl AsyncFnMut() -> Option<T>,
) -> T {
    let found = real::wait_for(host, description, poll).await;
    found.unwrap_or_else(|violation| panic!("{violation}"))
}

/// The processes. Those that run are killed when this is dropped, and their logs shown if that is for a panic.
pub struct Cluster {
    engine: PathBuf,
    directory: PathBuf,
    /// Observes the nodes.
    pub nodes: Nodes,
    /// For peers: one a node.
    peers: Vec<String>,
    running: Vec<Option<Child>>,
}

impl Cluster {
    /// Starts all three, with their data, configuration and logs in `directory`.
    pub fn start(host: &Host, engine: &Path, directory: &Path) -> Cluster {
        let config = format!(
            "[raft]\nelection_timeout = \"{}ms\"\nheartbeat_interval = \"{}ms\"\n[links]\nlease = \"1s\"\n",
            ELECTION_TIMEOUT.as_millis(),
            ELECTION_TIMEOUT.as_millis() / 10,
        );
        std::fs::write(directory.join("engine.toml"), config).expect("the directory is writable");
        let mut addresses = free_addresses(2 * NODES as usize);
        let peers = addresses.split_off(NODES as usize);
        let mut cluster = Cluster {
            engine: engine.to_owned(),
            directory: directory.to_owned(),
            nodes: Nodes::new(host, addresses),
            peers,
            running: (0..NODES).map(|_| None).collect(),
        };
        for node in 1..=NODES {
            cluster.restart(node);
        }
        cluster
    }

    /// Returns the client address of each node.
    pub fn endpoints(&self) -> &[String] {
        &self.nodes.endpoints
    }

    /// Starts a node that does not run.
    pub fn restart(&mut self, node: u64) {
        let at = (node - 1) as usize;
        assert!(self.running[at].is_none(), "node {node} runs");
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.log(node));
        let mut command = Command::new(&self.engine);
        command
            .arg("serve")
            .args(["--id", &node.to_string()])
            .arg("--config")
            .arg(self.directory.join("engine.toml"))
            .arg("--data")
            .arg(self.directory.join(format!("data-{node}")))
            .args(["--listen", &self.nodes.endpoints[at]])
            .args(["--peer-listen", &self.peers[at]])
            .stdout(Stdio::null())
            .stderr(log.expect("the directory is writable"));
        for (peer, address) in (1..).zip(&self.peers) {
            command.args(["--peer", &format!("{peer}={address}")]);
        }
        self.running[at] = Some(command.spawn().expect("the binary starts"));
    }

    /// Kills a node: SIGKILL, no last words.
    pub fn kill(&mut self, node: u64) {
        let child = self.running[(node - 1) as usize].take();
        let mut child = child.expect("it runs");
        child.kill().expect("it is our child");
        child.wait().expect("it is our child");
    }

    /// Stops all nodes as an operator does, at the same time, which must succeed.
    pub fn stop(mut self) {
        let children: Vec<Child> = self.running.iter_mut().filter_map(Option::take).collect();
        for child in &children {
            let pid = Pid::from_child(child);
            kill_process(pid, Signal::TERM).expect("it is our child");
        }
        for mut child in children {
            let status = child.wait().expect("it is our child");
            assert_eq!(status.code(), Some(0), "a stop in order");
        }
    }

    /// Waits until a node leads; returns it.
    pub async fn leader(&self) -> u64 {
        let leader = self.nodes.leader().await;
        leader.unwrap_or_else(|violation| panic!("{violation}"))
    }

    /// Waits until a node follows a leader and has applied everything that was committed when this was called.
    pub async fn wait_until_caught_up(&self, node: u64) {
        let leader = self.leader().await;
        let committed = wait_for(&self.nodes.host, "the leader's status", async || {
            Some(self.nodes.status(leader).await?.commit)
        });
        let committed = committed.await;
        let description = format!("node {node} as a follower that has applied {committed}");
        wait_for(&self.nodes.host, &description, async || {
            let status = self.nodes.status(node).await?;
            (status.role == "follower" && status.leader.is_some() && status.applied >= committed)
                .then_some(())
        })
        .await;
    }

    fn log(&self, node: u64) -> PathBuf {
        self.directory.join(format!("log-{node}"))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for child in self.running.iter_mut().flatten() {
            // It may have ended by itself.
            let _ = child.kill();
            let _ = child.wait();
        }
        if std::thread::panicking() {
            for node in 1..=NODES {
                let log = std::fs::read_to_string(self.log(node));
                eprintln!("--- node {node}\n{}", log.unwrap_or_default());
            }
        }
    }
}

/// Addresses on loopback that nobody listens on. Their ports lie below those that systems choose for outgoing
/// connections: a node that is down must find its ports free when it comes back.
fn free_addresses(count: usize) -> Vec<String> {
    // Processes with neighbouring numbers, which may well be tests too, look at ports apart.
    let first = 10_000 + (std::process::id() % 2_000 * 10) as u16;
    let free: Vec<(String, TcpListener)> = (first..32_000)
        .map(|port| format!("127.0.0.1:{port}"))
        .filter_map(|address| Some((address.clone(), TcpListener::bind(address).ok()?)))
        .take(count)
        .collect();
    assert_eq!(free.len(), count, "there are free ports");
    free.into_iter().map(|(address, _)| address).collect()
}
