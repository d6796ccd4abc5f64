use holdfast_kademlia::{Config, Id};
use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddrV4, SocketAddrV6},
    path::PathBuf,
    time::Duration,
};
use thiserror::Error;

/// Maximum number of nodes that one task drives.
pub const MAX_NODES: usize = 10_000;
/// Maximum number of bootstrap addresses.
pub const MAX_BOOTSTRAP: usize = holdfast_kademlia::MAX_SEEDS;

/// Public bootstrap nodes, each run by the authors of a client. Their availability varies, so they are contacted only
/// if the caller adds them to [`Settings::bootstrap`].
pub const PUBLIC_ROUTERS: [&str; 4] = [
    "dht.libtorrent.org:25401",
    "dht.transmissionbt.com:6881",
    "router.bittorrent.com:6881",
    "router.utorrent.com:6881",
];

/// The local nodes to run, and their configuration.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The local nodes, from 1 to [`MAX_NODES`]. A host with several addresses in a family runs one node per address
    /// (BEP 45).
    pub nodes: Vec<LocalNode>,
    /// The protocol configuration shared by all nodes.
    pub config: Config,
    /// Bootstrap nodes as `host:port`, with IPv6 addresses in brackets. If empty, the nodes rely on incoming queries or
    /// saved routing tables.
    pub bootstrap: Vec<String>,
    /// The directory for saved routing tables; `None` disables saving.
    pub directory: Option<PathBuf>,
    /// Interval between saves of the routing tables. They are also saved at shutdown.
    pub save_interval: Duration,
    /// The lookup timeout. Lookups finish much sooner unless the node is overloaded.
    pub lookup_timeout: Duration,
    /// Whether datagrams between local nodes bypass the network. Suitable for running many nodes in one process, but
    /// not if they should see the same network conditions as unrelated nodes.
    pub is_direct: bool,
}

impl Default for Settings {
    /// Returns settings for one IPv4 node on any port, with no bootstrap nodes.
    fn default() -> Self {
        Settings {
            nodes: vec![LocalNode::default()],
            config: Config::default(),
            bootstrap: Vec::new(),
            directory: None,
            save_interval: Duration::from_secs(300),
            lookup_timeout: Duration::from_secs(60),
            is_direct: false,
        }
    }
}

/// One node of this process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalNode {
    /// The IPv4 listen address; port 0 picks a free port.
    pub v4: Option<SocketAddrV4>,
    /// The IPv6 listen address.
    pub v6: Option<SocketAddrV6>,
    /// The node ID; `None` uses the saved ID, or else a random one.
    pub id: Option<Id>,
    /// The external address. If set, a random ID is generated to be valid for it (BEP 42), and a saved ID that is not
    /// valid for it is discarded.
    pub external: Option<IpAddr>,
}

impl Default for LocalNode {
    fn default() -> Self {
        LocalNode {
            v4: Some(SocketAddrV4::new(std::net::Ipv4Addr::UNSPECIFIED, 0)),
            v6: None,
            id: None,
            external: None,
        }
    }
}

/// An error in the settings.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SettingsError {
    /// There are no nodes, or too many.
    #[error("the number of nodes must be between 1 and {MAX_NODES}, got {0}")]
    Nodes(usize),
    /// A node has no address in either family.
    #[error("node {0} has no address to listen on")]
    NoAddress(usize),
    /// Two nodes have the same ID, and would look like one node with a changing address (BEP 45).
    #[error("nodes {0} and {1} are configured with the same ID")]
    SameId(usize, usize),
    /// There are too many bootstrap addresses.
    #[error("at most {MAX_BOOTSTRAP} bootstrap addresses are allowed, got {0}")]
    Bootstrap(usize),
    /// A bootstrap address is malformed.
    #[error("invalid bootstrap address `{0}`: expected `host:port`")]
    BootstrapAddress(String),
    /// A duration is too short.
    #[error("{0} must be at least one second")]
    TooShort(&'static str),
    /// A number is out of range.
    #[error("{0} must be between {1} and {2}")]
    Range(&'static str, usize, usize),
}

impl Settings {
    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        if !(1..=MAX_NODES).contains(&self.nodes.len()) {
            return Err(SettingsError::Nodes(self.nodes.len()));
        }
        let mut nodes = self.nodes.iter();
        if let Some(node) = nodes.position(|node| node.v4.is_none() && node.v6.is_none()) {
            return Err(SettingsError::NoAddress(node));
        }
        let mut ids = BTreeMap::new();
        for (number, node) in self.nodes.iter().enumerate() {
            if let Some(before) = node.id.and_then(|id| ids.insert(id, number)) {
                return Err(SettingsError::SameId(before, number));
            }
        }
        if self.bootstrap.len() > MAX_BOOTSTRAP {
            return Err(SettingsError::Bootstrap(self.bootstrap.len()));
        }
        for address in &self.bootstrap {
            split_address(address)?;
        }
        for (name, time) in [
            ("save_interval", self.save_interval),
            ("lookup_timeout", self.lookup_timeout),
        ] {
            if time < Duration::from_secs(1) {
                return Err(SettingsError::TooShort(name));
            }
        }
        let config = &self.config;
        for (name, value, max) in [
            ("k", config.k, 64),
            ("alpha", config.alpha, 64),
            ("paths", config.paths, holdfast_kademlia::MAX_PATHS),
            ("lookup_queries", config.lookup_queries, 10_000),
            ("lookups", config.lookups, 65_536),
        ] {
            if !(1..=max).contains(&value) {
                return Err(SettingsError::Range(name, 1, max));
            }
        }
        Ok(())
    }
}

/// Splits a configured address into host and port.
pub(crate) fn split_address(address: &str) -> Result<(&str, u16), SettingsError> {
    let malformed = || SettingsError::BootstrapAddress(address.to_owned());
    let (host, port) = address.rsplit_once(':').ok_or_else(malformed)?;
    let host = match host.strip_prefix('[') {
        Some(inner) => inner.strip_suffix(']').ok_or_else(malformed)?,
        None if host.contains(':') => return Err(malformed()),
        None => host,
    };
    let port = port.parse().ok().filter(|port| *port != 0);
    match (host.is_empty(), port) {
        (false, Some(port)) => Ok((host, port)),
        _ => Err(malformed()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_host_and_port() {
        assert_eq!(split_address("a.example:6881"), Ok(("a.example", 6881)));
        assert_eq!(split_address("127.0.0.1:1"), Ok(("127.0.0.1", 1)));
        assert_eq!(split_address("[::1]:6881"), Ok(("::1", 6881)));
        for bad in ["", "a", "a:", ":1", "a:0", "a:65536", "::1:6881", "[::1:1"] {
            let expected = SettingsError::BootstrapAddress(bad.to_owned());
            assert_eq!(split_address(bad), Err(expected), "{bad:?}");
        }
        for router in PUBLIC_ROUTERS {
            assert!(split_address(router).is_ok(), "{router}");
        }
    }

    #[test]
    fn invalid_settings_are_rejected() {
        let settings = |change: fn(&mut Settings)| {
            let mut settings = Settings::default();
            change(&mut settings);
            settings.validate().unwrap_err()
        };
        assert_eq!(Settings::default().validate(), Ok(()));
        assert_eq!(settings(|s| s.nodes.clear()), SettingsError::Nodes(0));
        assert_eq!(
            settings(|s| s.nodes[0].v4 = None),
            SettingsError::NoAddress(0)
        );
        let same = |s: &mut Settings| {
            s.nodes = vec![LocalNode::default(); 3];
            s.nodes[0].id = Some(Id::MAX);
            s.nodes[2].id = Some(Id::MAX);
        };
        assert_eq!(settings(same), SettingsError::SameId(0, 2));
        assert_eq!(
            settings(|s| s.bootstrap = vec!["a:1".to_owned(); 33]),
            SettingsError::Bootstrap(33)
        );
        assert_eq!(
            settings(|s| s.lookup_timeout = Duration::ZERO),
            SettingsError::TooShort("lookup_timeout")
        );
        assert_eq!(
            settings(|s| s.config.alpha = 0),
            SettingsError::Range("alpha", 1, 64)
        );
    }
}
