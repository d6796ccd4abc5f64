use holdfast_api::ConfigError;
use holdfast_cluster::config::{Config, NodeSection};
use holdfast_peers::{
    DhtSection,
    cluster::{ClusterKey, is_address},
};
use holdfast_units::format_duration;
use serde::Deserialize;
use std::{path::PathBuf, time::Duration};

/// The configuration sections that discovery reads.
#[derive(Clone)]
pub struct DiscoveryConfig<'a> {
    /// The sections of the node and its cluster.
    pub base: Config,
    /// `[discovery]`.
    pub discovery: &'a DiscoverySection,
    /// `[dht]`.
    pub dht: &'a DhtSection,
}

/// `[discovery]`: discovery of the members, by other members and by clients, through a signed DHT item (BEP 44).
/// Requires `[dht]`.
///
/// Discovery provides addresses. It determines the membership only for a node that has no data and no configured
/// members; afterwards the data directory does.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DiscoverySection {
    /// The cluster's trusted public key, as 64 hexadecimal digits.
    pub key: Option<ClusterKey>,
    /// A file with the matching secret key. A node that has it publishes its own address. Create one with
    /// `engine dht cluster key`.
    pub key_file: Option<PathBuf>,
    /// The peer address to advertise, as `host:port`. Defaults to `node.peer_listen`.
    pub advertise_peer: Option<String>,
    /// The client address to advertise, as `host:port`. Defaults to `node.listen`.
    pub advertise_client: Option<String>,
    /// Interval at which the item is looked up and republished. DHT nodes expire items after two hours (BEP 44).
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub interval: Duration,
    /// Timeout for discovering the members on a node that has none configured.
    #[serde(alias = "patience", deserialize_with = "holdfast_units::duration")]
    pub timeout: Duration,
}

impl Default for DiscoverySection {
    fn default() -> Self {
        DiscoverySection {
            key: None,
            key_file: None,
            advertise_peer: None,
            advertise_client: None,
            interval: Duration::from_secs(3_600),
            timeout: Duration::from_secs(120),
        }
    }
}

impl DiscoverySection {
    /// Returns whether discovery is enabled.
    pub fn is_on(&self) -> bool {
        self.key.is_some() || self.key_file.is_some()
    }

    /// Validates the section.
    pub fn validate(&self, dht: &DhtSection, node: &NodeSection) -> Result<(), ConfigError> {
        if !self.is_on() {
            return Ok(());
        }
        if !dht.enabled {
            return Err(ConfigError::new(
                "discovery.key requires the DHT, which is disabled on this node: set dht.enabled = true",
            ));
        }
        let min = Duration::from_secs(1);
        let max = Duration::from_secs(2 * 3_600);
        if !(min..=max).contains(&self.interval) {
            return Err(ConfigError::new(format!(
                "discovery.interval is {}; it must be from 1s to 2h, because DHT items expire after 2h",
                format_duration(self.interval)
            )));
        }
        if self.timeout.is_zero() || self.timeout > Duration::from_secs(86_400) {
            return Err(ConfigError::new(
                "discovery.timeout must be greater than zero and at most one day",
            ));
        }
        let advertised = [
            (
                "advertise_peer",
                &self.advertise_peer,
                "peer_listen",
                node.peer_listen,
            ),
            (
                "advertise_client",
                &self.advertise_client,
                "listen",
                node.listen,
            ),
        ];
        for (key, advertised, listen_key, address) in advertised {
            if let Some(text) = advertised {
                if !is_address(text) {
                    return Err(ConfigError::new(format!(
                        "discovery.{key} must be `host:port`, not `{text}`"
                    )));
                }
            } else if self.key_file.is_some() && address.ip().is_unspecified() {
                return Err(ConfigError::new(format!(
                    "node.{listen_key} is {address}, which cannot be advertised as this node's address: set discovery.{key}"
                )));
            }
        }
        Ok(())
    }
}
