//! The configuration of the service.

use crate::BlobStore;
use holdfast_api::ConfigError;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{
    net::SocketAddrV4,
    path::{Component, PathBuf},
    sync::Arc,
    time::Duration,
};

/// Maximum number of connections other than links.
pub(crate) const MAX_CALLERS: usize = 512;
/// Maximum number of such connections from one address.
pub(crate) const MAX_CALLERS_PER_ADDRESS: usize = 32;

/// Maximum number of peers that can be configured, or added at runtime.
pub(crate) const MAX_PEERS: usize = 64;
const MAX_ULTRAPEERS: usize = 64;

/// The role of a node in the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "GnutellaRole")]
pub enum Role {
    /// Accepts leaves and forwards queries.
    Ultrapeer,
    /// Connects to a few ultrapeers and forwards nothing.
    Leaf,
}

/// `[gnutella]`: the Gnutella service. Sharing a path through the REST API requires the scope `admin`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GnutellaSection {
    /// The listen address for peer connections and uploads. The service is disabled if unset.
    pub listen: Option<SocketAddrV4>,
    /// The address advertised to peers, such as a router's. Defaults to `listen` or, if that is `0.0.0.0`, to the
    /// address that connections use.
    pub advertise: Option<SocketAddrV4>,
    /// `ultrapeer` accepts leaves and forwards searches; `leaf` does neither.
    pub role: Role,
    /// Persistent peers, as `host:port`. Names are resolved again every minute.
    pub peers: Vec<String>,
    /// Whether to also connect to hosts learned from other nodes.
    pub discover: bool,
    /// Whether to advertise this node as unreachable, so that downloaders send a push request.
    pub firewalled: bool,
    /// The directories and files to share at startup.
    #[serde(rename = "folders", alias = "directories")]
    pub directories: Vec<PathBuf>,
    /// The interval between scans of the shares.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub rescan: Duration,
    /// The maximum number of connections to ultrapeers. Defaults to 32 for an ultrapeer and 3 for a leaf.
    pub ultrapeers: Option<usize>,
    /// The maximum number of leaves that an ultrapeer accepts.
    pub leaves: usize,
    /// The maximum number of concurrent uploads. One address can use at most half of the slots.
    pub upload_slots: usize,
    /// The maximum total size of all downloads, complete or not.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub download_bytes: u64,
    /// A download fails if no source sends data for this long.
    #[serde(
        alias = "download_patience",
        deserialize_with = "holdfast_units::duration"
    )]
    pub download_timeout: Duration,
    /// The size of one download range, in bytes. Set only by tests and simulations.
    #[serde(skip)]
    pub chunk_bytes: u64,
    /// The maximum number of sockets; further incoming connections are rejected. Derived from the node's open file
    /// limit.
    #[serde(skip)]
    pub sockets: usize,
}

impl Default for GnutellaSection {
    fn default() -> Self {
        GnutellaSection {
            listen: None,
            advertise: None,
            role: Role::Ultrapeer,
            peers: Vec::new(),
            discover: true,
            firewalled: false,
            directories: Vec::new(),
            rescan: Duration::from_secs(300),
            ultrapeers: None,
            leaves: 128,
            upload_slots: 16,
            download_bytes: 16 << 30,
            download_timeout: Duration::from_secs(3600),
            chunk_bytes: 1 << 20,
            sockets: usize::MAX,
        }
    }
}

/// A peer address that is not `host:port`.
#[derive(Debug, thiserror::Error)]
#[error(
    "invalid peer address `{0:.80}`: expected a host name or IPv4 address with a port, such as 192.0.2.7:6346"
)]
pub(crate) struct InvalidPeer(String);

/// Splits `host:port`.
pub(crate) fn split_peer(peer: &str) -> Result<(&str, u16), InvalidPeer> {
    let is_host = |host: &str| {
        (1..=253).contains(&host.len())
            && host
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
    };
    let split = peer
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host, port.parse().ok()?)));
    split
        .filter(|(host, port)| is_host(host) && *port != 0)
        .ok_or_else(|| InvalidPeer(peer.to_owned()))
}

impl GnutellaSection {
    /// Returns the maximum number of sockets that the service needs, or 0 if it is disabled.
    pub fn sockets_needed(&self) -> usize {
        self.listen
            .map_or(0, |_| self.leaves + MAX_ULTRAPEERS + MAX_CALLERS)
    }

    /// Validates the section.
    pub fn validate(&self) -> Result<(), ConfigError> {
        for peer in &self.peers {
            split_peer(peer)
                .map_err(|error| ConfigError::new(format!("gnutella.peers: {error}")))?;
        }
        if self.peers.len() > MAX_PEERS {
            return Err(ConfigError::new("gnutella.peers may list at most 64 hosts"));
        }
        if let Some(address) = self.advertise
            && (address.ip().is_unspecified() || address.port() == 0)
        {
            return Err(ConfigError::new(
                "gnutella.advertise must be an address and port that peers can connect to",
            ));
        }

        let is_invalid = |path: &PathBuf| {
            path.as_os_str().is_empty()
                || path.components().any(|part| part == Component::ParentDir)
        };
        if self.directories.iter().any(is_invalid) {
            return Err(ConfigError::new(
                "a path in gnutella.folders is empty or contains `..`: use the full path",
            ));
        }

        if let Some(count) = self.ultrapeers
            && !(1..=MAX_ULTRAPEERS).contains(&count)
        {
            return Err(ConfigError::new(
                "gnutella.ultrapeers must be between 1 and 64",
            ));
        }
        if self.leaves > 1000 || self.upload_slots > 256 {
            return Err(ConfigError::new(
                "gnutella.leaves must be at most 1000, and gnutella.upload_slots at most 256",
            ));
        }
        if self.rescan.is_zero() || self.download_timeout.is_zero() || self.chunk_bytes == 0 {
            return Err(ConfigError::new(
                "gnutella.rescan and gnutella.download_timeout must be greater than zero",
            ));
        }
        Ok(())
    }
}

/// The service's startup settings.
#[derive(Clone)]
pub struct Settings {
    /// The configuration section, in which `listen` must be set.
    pub section: GnutellaSection,
    /// The directory for the service's state and downloads.
    pub directory: PathBuf,
    /// A directory that contains all of these names is a data directory, and is never shared.
    pub private_signs: Vec<String>,
    /// The blobs that can be shared.
    pub blobs: Option<Arc<dyn BlobStore>>,
}

impl Settings {
    /// Returns settings for running the service standalone, outside a node.
    pub fn new(section: GnutellaSection, directory: PathBuf) -> Settings {
        Settings {
            section,
            directory,
            private_signs: Vec::new(),
            blobs: None,
        }
    }
}
