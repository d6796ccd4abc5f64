use crate::{ClusterKey, is_address};
use holdfast_api::units::{self, format_duration};
use holdfast_cluster::config::{Config, NodeSection};
use holdfast_peers::DhtSection;
use serde::Deserialize;
use std::{net::SocketAddr, path::PathBuf, time::Duration};

/// The configuration sections that discovery reads.
#[derive(Clone)]
#[doc(hidden)]
pub struct DiscoveryConfig<'a> {
    pub base: Config,
    pub discovery: &'a DiscoverySection,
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
    #[serde(deserialize_with = "units::duration")]
    pub interval: Duration,
    /// Timeout for discovering the members on a node that has none configured.
    #[serde(
        rename = "timeout",
        alias = "patience",
        deserialize_with = "units::duration"
    )]
    pub patience: Duration,
}

impl Default for DiscoverySection {
    fn default() -> Self {
        DiscoverySection {
            key: None,
            key_file: None,
            advertise_peer: None,
            advertise_client: None,
            interval: Duration::from_secs(3_600),
            patience: Duration::from_secs(120),
        }
    }
}

impl DiscoverySection {
    /// Returns whether discovery is enabled.
    pub fn is_on(&self) -> bool {
        self.key.is_some() || self.key_file.is_some()
    }

    /// Validates the section, returning an error message if it is invalid.
    #[doc(hidden)]
    pub fn fault(&self, dht: &DhtSection, node: &NodeSection) -> Option<String> {
        if !self.is_on() {
            return None;
        }
        if !dht.enabled {
            return Some(
                "discovery.key requires the DHT, which is disabled on this node: set dht.enabled = true"
                    .to_owned(),
            );
        }
        let min = Duration::from_secs(1);
        let max = Duration::from_secs(2 * 3_600);
        if !(min..=max).contains(&self.interval) {
            return Some(format!(
                "discovery.interval is {}; it must be from 1s to 2h, because DHT items expire after 2h",
                format_duration(self.interval)
            ));
        }
        if self.patience.is_zero() || self.patience > Duration::from_secs(86_400) {
            return Some(
                "discovery.timeout must be greater than zero and at most one day".to_owned(),
            );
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
        advertised
            .into_iter()
            .find_map(|(key, advertised, listens, address)| match advertised {
                Some(text) => (!is_address(text))
                    .then(|| format!("discovery.{key} must be `host:port`, not `{text}`")),
                None => self.fault_of_address(key, listens, address),
            })
    }

    fn fault_of_address(&self, key: &str, listens: &str, address: SocketAddr) -> Option<String> {
        let is_unspecified = self.key_file.is_some() && address.ip().is_unspecified();
        is_unspecified.then(|| {
            format!(
                "node.{listens} is {address}, which cannot be advertised as this node's address: set discovery.{key}"
            )
        })
    }
}
