//! Runs nodes as child processes on loopback, for `engine demo`.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use holdfast_cli::os::{child::Child, environment, scratch_dir, variables};
use holdfast_demo::price_list;
use std::{
    fs::{self, File},
    io::{self, IsTerminal},
    net::{Ipv4Addr, SocketAddr, TcpListener},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// The number of nodes.
pub const NODES: usize = 3;
/// The file that the last node shares in Gnutella.
pub const SHARED_FILE: &str = "price list.csv";

/// Nodes with their data in a temporary directory. They are killed when this value is dropped or when this process
/// dies.
pub struct LocalCluster {
    /// Declared first, so that the nodes are dropped before their directory.
    nodes: [Option<Child>; NODES],
    directory: tempfile::TempDir,
    first_port: u16,
}

impl LocalCluster {
    /// The number of ports used: the client ports, followed by the peer ports.
    pub const PORTS: u16 = 2 * NODES as u16;

    /// Starts all nodes without waiting for them to be ready.
    pub fn start(first_port: u16) -> io::Result<LocalCluster> {
        for port in first_port..first_port + Self::PORTS {
            TcpListener::bind((Ipv4Addr::LOCALHOST, port))
                .map_err(|error| io::Error::new(error.kind(), format!("port {port}: {error}")))?;
        }
        let mut cluster = LocalCluster {
            nodes: Default::default(),
            directory: scratch_dir()?,
            first_port,
        };
        fs::create_dir(cluster.shared_directory())?;
        fs::write(cluster.shared_directory().join(SHARED_FILE), price_list())?;
        (1..=NODES).try_for_each(|node| cluster.start_node(node))?;
        Ok(cluster)
    }

    /// Returns a node's client address. Node IDs start at 1.
    pub fn address(&self, node: usize) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.first_port + node as u16 - 1).into()
    }

    fn peer_address(&self, node: usize) -> SocketAddr {
        self.address(NODES + node)
    }

    /// Returns the directory with the data and logs of all nodes.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    fn shared_directory(&self) -> PathBuf {
        self.directory().join("shared")
    }

    /// Returns the settings of a DHT and a Gnutella network that consist of these nodes only. They need no further TCP ports
    /// of the user's choice: the DHT uses the peer port's number over UDP, and Gnutella any free port.
    fn peer_to_peer_settings(&self, node: usize) -> Vec<String> {
        let others = (1..=NODES).filter(|other| *other != node);
        let others: Vec<String> = others
            .map(|other| self.peer_address(other).to_string())
            .collect();
        let mut settings = vec![
            "dht.enabled=true".to_owned(),
            format!("dht.listen={}", self.peer_address(node)),
            format!("dht.bootstrap={others:?}"),
            "gnutella.listen=127.0.0.1:0".to_owned(),
            "gnutella.discover=false".to_owned(),
        ];
        if node == NODES {
            settings.push(r#"gnutella.directories=["shared"]"#.to_owned());
        }
        settings
    }

    fn log(&self, node: usize) -> PathBuf {
        self.directory().join(format!("node-{node}.log"))
    }

    /// Returns a node's process ID, unless it was killed.
    pub fn process(&self, node: usize) -> Option<u32> {
        self.nodes[node - 1].as_ref().map(Child::id)
    }

    pub fn start_node(&mut self, node: usize) -> io::Result<()> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["serve", "--id", &node.to_string(), "--data"]);
        command.arg(self.directory().join(format!("node-{node}")));
        command.args(["--listen", &self.address(node).to_string()]);
        command.args(["--peer-listen", &self.peer_address(node).to_string()]);
        for peer in 1..=NODES {
            command.args(["--peer", &format!("{peer}={}", self.peer_address(peer))]);
        }
        command.args(["--cluster-name", "demo", "--set", "ledger.enabled=true"]);
        for setting in self.peer_to_peer_settings(node) {
            command.args(["--set", &setting]);
        }
        command.current_dir(self.directory());
        // Settings meant for the user's own nodes, such as an outbox or a mail server, must not affect the demo nodes.
        let names = variables().into_iter().map(|(name, _)| name);
        for name in names.filter(|name| name.starts_with("HOLDFAST_")) {
            command.env_remove(name);
        }
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log(node))?;
        command.stdin(Stdio::null()).stderr(log);
        self.nodes[node - 1] = Some(Child::spawn(command)?);
        Ok(())
    }

    /// Kills a node with SIGKILL.
    pub fn kill(&mut self, node: usize) {
        self.nodes[node - 1] = None;
    }

    /// Returns a node that has exited unexpectedly. Each exit is reported once.
    pub fn casualty(&mut self) -> Option<ExitedNode> {
        let mut nodes = (1..).zip(&mut self.nodes);
        let (node, code) =
            nodes.find_map(|(node, child)| Some((node, child.as_mut()?.ended().ok()??)))?;
        self.kill(node);
        let log = fs::read_to_string(self.log(node)).unwrap_or_default();
        let last_words = log.lines().last().unwrap_or_default().to_owned();
        Some(ExitedNode {
            node,
            code,
            last_words,
        })
    }
}

/// A node that has exited unexpectedly.
pub struct ExitedNode {
    pub node: usize,
    /// The shell-style exit code.
    pub code: u8,
    /// The last line of the node's log.
    pub last_words: String,
}

/// Opens a URL in a browser, if `BROWSER` is set or the session is interactive and has a desktop.
pub fn open_in_browser(url: &str) {
    let has_desktop = ["DISPLAY", "WAYLAND_DISPLAY"]
        .iter()
        .any(|name| environment(name).is_some());
    let program = match environment("BROWSER") {
        Some(browser) => browser,
        None if has_desktop && io::stdout().is_terminal() => "xdg-open".to_owned(),
        None => return,
    };
    let mut command = Command::new(program);
    command
        .arg(url)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    // The URL is also printed, so a missing browser is harmless.
    let _ = command.spawn();
}
