//! Starts nodes as processes, each with its own network namespace and small in-memory file system.

use rustix::process::{Pid, Signal, kill_process};
use std::{
    fs::{File, OpenOptions},
    io::Write,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

/// The size of a machine's disk.
const DISK: &str = "256m";
const CONFIG: &str = "[raft]\nelection_timeout = \"500ms\"\nheartbeat_interval = \"50ms\"\n";
/// An unassigned MAC address. Packets sent to it are dropped silently.
const NOBODY: &str = "02:00:00:00:00:99";
/// The name of the file that fills a disk.
const BALLAST: &str = "ballast";

pub struct Machines {
    engine: PathBuf,
    directory: PathBuf,
    running: Vec<Option<Child>>,
    odd_exit: Option<String>,
}

/// Runs a command. Returns its error output if it fails.
fn must(line: &str) -> Result<(), String> {
    let mut words = line.split(' ');
    let program = words.next().expect("a program");
    let output = Command::new(program).args(words).output();
    let output = output.map_err(|error| format!("{program}: {error}"))?;
    if output.status.success() {
        Ok(())
    } else {
        Err(format!(
            "{line}: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        ))
    }
}

fn address(node: u64) -> String {
    format!("10.77.0.{node}")
}

impl Machines {
    /// Creates the network and all machines, and starts their nodes. `config` continues the section `[raft]`.
    pub fn start(
        engine: &Path,
        directory: &Path,
        nodes: u64,
        config: &str,
    ) -> Result<Machines, String> {
        let io = |error: std::io::Error| format!("{}: {error}", directory.display());
        std::fs::create_dir_all(directory).map_err(io)?;
        std::fs::write(directory.join("engine.toml"), [CONFIG, config].concat()).map_err(io)?;
        // `ip` stores namespace names under `/run`; the new mount hides those of the host.
        for line in [
            "mount -t tmpfs tmpfs /run",
            "mkdir /run/netns",
            "ip link set lo up",
            "ip link add bridge type bridge",
            "ip address add 10.77.0.254/24 dev bridge",
            "ip link set bridge up",
        ] {
            must(line)?;
        }
        for node in 1..=nodes {
            let disk = directory.join(format!("disk-{node}"));
            std::fs::create_dir_all(&disk).map_err(io)?;
            for line in [
                format!("mount -t tmpfs -o size={DISK} tmpfs {}", disk.display()),
                format!("ip netns add node-{node}"),
                format!("ip link add to-{node} type veth peer name eth0 netns node-{node}"),
                format!("ip link set to-{node} master bridge up"),
                format!(
                    "ip -n node-{node} address add {}/24 dev eth0",
                    address(node)
                ),
                format!("ip -n node-{node} link set eth0 up"),
                format!("ip -n node-{node} link set lo up"),
            ] {
                must(&line)?;
            }
        }
        let mut machines = Machines {
            engine: engine.to_owned(),
            directory: directory.to_owned(),
            running: (0..nodes).map(|_| None).collect(),
            odd_exit: None,
        };
        for node in 1..=nodes {
            machines.start_node(node);
        }
        Ok(machines)
    }

    pub fn count(&self) -> u64 {
        self.running.len() as u64
    }

    /// Returns the client address of each node.
    pub fn endpoints(&self) -> Vec<String> {
        (1..=self.count())
            .map(|node| format!("{}:7480", address(node)))
            .collect()
    }

    fn disk(&self, node: u64) -> PathBuf {
        self.directory.join(format!("disk-{node}"))
    }

    /// Returns a node's data directory.
    pub fn data(&self, node: u64) -> PathBuf {
        self.disk(node).join("data")
    }

    /// Runs a command of the engine. Returns its output if it fails.
    pub fn command(&self, arguments: &[&str]) -> Result<(), String> {
        let output = Command::new(&self.engine).args(arguments).output();
        let output = output.map_err(|error| error.to_string())?;
        let text = [output.stdout, output.stderr].concat();
        if output.status.success() {
            Ok(())
        } else {
            Err(String::from_utf8_lossy(&text).into_owned())
        }
    }

    /// Starts a node unless it is already running.
    pub fn start_node(&mut self, node: u64) {
        let at = (node - 1) as usize;
        if self.running[at].is_some() {
            return;
        }
        let log = self.directory.join(format!("node-{node}.log"));
        let log = OpenOptions::new().create(true).append(true).open(log);
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net=/run/netns/node-{node}"))
            .arg(&self.engine)
            .args([
                "serve",
                "--insecure",
                "--insecure-peers",
                "--id",
                &node.to_string(),
            ])
            .arg("--config")
            .arg(self.directory.join("engine.toml"))
            .arg("--data")
            .arg(self.data(node))
            .args(["--listen", &format!("{}:7480", address(node))])
            .args(["--peer-listen", &format!("{}:7481", address(node))])
            .stdout(Stdio::null())
            .stderr(log.expect("the directory is writable"));
        for peer in 1..=self.count() {
            command.args(["--peer", &format!("{peer}={}:7481", address(peer))]);
        }
        self.running[at] = Some(command.spawn().expect("nsenter starts"));
    }

    /// Restarts nodes that have exited, and records the first exit not explained by a full disk.
    pub fn supervise(&mut self, is_disk_full: impl Fn(u64) -> bool) {
        for node in 1..=self.count() {
            let child = &mut self.running[(node - 1) as usize];
            let ended = child
                .as_mut()
                .and_then(|child| child.try_wait().ok().flatten());
            if let Some(status) = ended {
                *child = None;
                if !is_disk_full(node) && self.odd_exit.is_none() {
                    self.odd_exit = Some(format!("node {node} exited unexpectedly: {status}"));
                }
                self.start_node(node);
            }
        }
    }

    /// Describes the first exit not explained by a fault.
    pub fn odd_exit(&self) -> Option<String> {
        self.odd_exit.clone()
    }

    /// Kills a node with SIGKILL.
    pub fn kill(&mut self, node: u64) {
        if let Some(mut child) = self.running[(node - 1) as usize].take() {
            // The process may already have exited.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    fn signal(&self, node: u64, signal: Signal) {
        if let Some(child) = &self.running[(node - 1) as usize] {
            let _ = kill_process(Pid::from_child(child), signal);
        }
    }

    pub fn freeze(&self, node: u64) {
        self.signal(node, Signal::STOP);
    }

    pub fn thaw(&self, node: u64) {
        self.signal(node, Signal::CONT);
    }

    /// Cuts or restores the link from one node to another.
    pub fn cut(&self, from: u64, to: u64, is_cut: bool) {
        let to = address(to);
        let line = if is_cut {
            format!("ip -n node-{from} neigh replace {to} lladdr {NOBODY} nud permanent dev eth0")
        } else {
            format!("ip -n node-{from} neigh del {to} dev eth0")
        };
        must(&line).expect("it worked before");
    }

    /// Fills a disk completely.
    pub fn fill_disk(&self, node: u64) {
        let file = File::create(self.disk(node).join(BALLAST));
        let mut file = file.expect("a name always fits");
        let block = vec![0; 64 << 10];
        while file.write_all(&block).is_ok() {}
    }

    pub fn clear_disk(&self, node: u64) {
        // The file does not exist if the disk was never filled.
        let _ = std::fs::remove_file(self.disk(node).join(BALLAST));
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        for node in 1..=self.count() {
            self.kill(node);
        }
    }
}
