//! The `[dht]` section of a node's configuration.

use crate::{LocalNode, MAX_BOOTSTRAP, PUBLIC_ROUTERS, Settings};
use holdfast_api::ConfigError;
use holdfast_kademlia::{Config, pace::Pace, secure_id};
use serde::Deserialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4, SocketAddrV6},
    path::PathBuf,
    time::Duration,
};

/// Client name and version in DHT messages (BEP 20). Raise the version when the rate limits change: nodes of the same
/// version query each other faster.
const VERSION: [u8; 4] = [b'H', b'F', 0, 2];

/// Maximum number of addresses in `dht.also`. With the first node that makes 256, the limit for announcing in turn
/// ([`holdfast_peers::Via::Each`]).
const MAX_ALSO: usize = 255;

/// `[dht]`: this node's part in the BitTorrent DHT. The cluster does not replicate DHT data.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DhtSection {
    /// Whether the DHT is enabled. Off by default, because it communicates with untrusted peers.
    pub enabled: bool,
    /// Whether to join the IPv4 DHT.
    pub ipv4: bool,
    /// The IPv4 listen address (UDP).
    pub listen: SocketAddrV4,
    /// The IPv6 listen address (UDP). If unset, the node does not join the IPv6 DHT.
    pub listen6: Option<SocketAddrV6>,
    /// Additional addresses of this host (UDP). Each runs a separate DHT node with its own ID and routing table (BEP
    /// 45). Announcements are sent through all of them.
    pub also: Vec<SocketAddr>,
    /// Bootstrap nodes, as `host:port`.
    pub bootstrap: Vec<String>,
    /// Whether to also bootstrap from the public routers.
    pub public_routers: bool,
    /// Whether to run read-only: the node answers no queries and stays out of other nodes' routing tables (BEP 43).
    pub read_only: bool,
    /// Whether to exclude nodes from the routing table if their ID does not match their address (BEP 42).
    pub secure_ids: bool,
    /// The node's external address, from which its ID is then derived (BEP 42).
    pub external: Option<IpAddr>,
    /// The number of disjoint paths per lookup, from 1 to 8. A malicious node can misdirect only one of them.
    pub paths: usize,
    /// The maximum number of concurrent lookups.
    pub lookups: usize,
    /// The interval between saves of the routing table. It is also saved at shutdown.
    #[serde(deserialize_with = "holdfast_units::duration")]
    pub save_interval: Duration,
    /// The lookup timeout.
    #[serde(alias = "patience", deserialize_with = "holdfast_units::duration")]
    pub lookup_timeout: Duration,
}

impl Default for DhtSection {
    fn default() -> Self {
        let settings = Settings::default();
        let config = Config::default();
        DhtSection {
            enabled: false,
            ipv4: true,
            listen: SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 6881),
            listen6: None,
            also: Vec::new(),
            bootstrap: Vec::new(),
            public_routers: false,
            read_only: config.read_only,
            secure_ids: config.secure_ids,
            external: None,
            paths: config.paths,
            lookups: config.lookups,
            save_interval: settings.save_interval,
            lookup_timeout: settings.lookup_timeout,
        }
    }
}

impl DhtSection {
    /// Validates the section.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if !self.enabled {
            return Ok(());
        }
        if self.bootstrap.len() + PUBLIC_ROUTERS.len() > MAX_BOOTSTRAP {
            let max = MAX_BOOTSTRAP - PUBLIC_ROUTERS.len();
            return Err(ConfigError::new(format!(
                "dht.bootstrap may list at most {max} nodes"
            )));
        }
        self.validate_addresses()?;

        let settings = self.settings(PathBuf::new());
        settings
            .validate()
            .map_err(|error| ConfigError::new(format!("dht: {error}")))
    }

    /// Returns all listen addresses.
    fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        let v4 = self.ipv4.then_some(SocketAddr::V4(self.listen));
        let v6 = self.listen6.map(SocketAddr::V6);
        v4.into_iter().chain(v6).chain(self.also.iter().copied())
    }

    /// Checks the BEP 45 rules for multiple addresses. A wildcard address makes the source address of responses
    /// unpredictable, and two ports on one IP address look like a single node that sends too many queries.
    fn validate_addresses(&self) -> Result<(), ConfigError> {
        if self.also.len() > MAX_ALSO {
            return Err(ConfigError::new(format!(
                "dht.also may list at most {MAX_ALSO} addresses"
            )));
        }
        let mut known = BTreeSet::new();
        for address in self.addresses() {
            let ip = address.ip().to_canonical();
            let is_several = self.also.iter().any(|a| a.is_ipv4() == address.is_ipv4());
            if ip.is_unspecified() && is_several {
                return Err(ConfigError::new(format!(
                    "dht: {address} is a wildcard address; with several nodes (dht.also), each needs a specific address"
                )));
            }
            // Loopback addresses are not visible to other hosts, so they may be shared.
            if !ip.is_loopback() && !known.insert(ip) {
                return Err(ConfigError::new(format!(
                    "dht: two nodes share the IP address {ip} (dht.also)"
                )));
            }
        }
        Ok(())
    }

    /// Returns the first two IPv6 addresses in the same /64 network, which other nodes may treat as one node (BEP 45).
    pub fn crowded(&self) -> Option<[SocketAddr; 2]> {
        let mut networks = BTreeMap::new();
        let network = |address: &SocketAddr| match address.ip().to_canonical() {
            IpAddr::V6(ip) if !secure_id::is_exempt(ip.into()) => Some(u128::from(ip) >> 64),
            _ => None,
        };
        self.addresses().find_map(|address| {
            let before = networks.insert(network(&address)?, address)?;
            Some([before, address])
        })
    }

    /// Returns the node for an additional address. If the address is public, the node ID is derived from it (BEP 42).
    fn another(address: SocketAddr) -> LocalNode {
        let (v4, v6) = match address {
            SocketAddr::V4(address) => (Some(address), None),
            SocketAddr::V6(address) => (None, Some(address)),
        };
        LocalNode {
            v4,
            v6,
            id: None,
            external: Some(address.ip()).filter(|ip| !secure_id::is_exempt(*ip)),
        }
    }

    /// Returns the service's settings, with the routing tables saved in `directory`.
    pub fn settings(&self, directory: PathBuf) -> Settings {
        let routers = if self.public_routers {
            PUBLIC_ROUTERS.map(str::to_owned).to_vec()
        } else {
            Vec::new()
        };
        let first = LocalNode {
            v4: self.ipv4.then_some(self.listen),
            v6: self.listen6,
            id: None,
            external: self.external,
        };
        let others = self
            .also
            .iter()
            .map(|address| DhtSection::another(*address));
        Settings {
            nodes: std::iter::once(first).chain(others).collect(),
            config: Config {
                read_only: self.read_only,
                secure_ids: self.secure_ids,
                paths: self.paths,
                lookups: self.lookups,
                version: Some(VERSION),
                pace: Some(Pace::default()),
                learns_address: true,
                ..Config::default()
            },
            bootstrap: self.bootstrap.iter().cloned().chain(routers).collect(),
            directory: Some(directory),
            save_interval: self.save_interval,
            lookup_timeout: self.lookup_timeout,
            is_direct: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn section(listen: &str, also: &[&str]) -> DhtSection {
        let parsed = also.iter().map(|a| a.parse().expect("an address"));
        DhtSection {
            enabled: true,
            listen: listen.parse().expect("an address"),
            also: parsed.collect(),
            ..DhtSection::default()
        }
    }

    #[test]
    fn each_listen_address_gets_a_separate_node() {
        let section = section("192.0.2.1:6881", &["192.0.2.9:6881", "[2001:db8::9]:1"]);
        assert_eq!(section.validate(), Ok(()));
        let nodes = section.settings(PathBuf::new()).nodes;
        let at = |node: &LocalNode| {
            let v4 = node.v4.map(SocketAddr::V4);
            let v6 = node.v6.map(SocketAddr::V6);
            [v4, v6].map(|address| address.map(|address| address.to_string()))
        };
        let at: Vec<_> = nodes.iter().map(at).collect();
        let some = |address: &str| Some(address.to_owned());
        assert_eq!(
            at,
            [
                [some("192.0.2.1:6881"), None],
                [some("192.0.2.9:6881"), None],
                [None, some("[2001:db8::9]:1")]
            ]
        );
        let external: Vec<_> = nodes.iter().map(|node| node.external).collect();
        let seen = ["192.0.2.9", "2001:db8::9"].map(|ip| ip.parse().ok());
        assert_eq!(external, [None, seen[0], seen[1]], "ids are of the address");
    }

    #[test]
    fn conflicting_listen_addresses_are_rejected() {
        let check = |listen: &str, also: &[&str], expected: Option<&str>| {
            let error = section(listen, also)
                .validate()
                .err()
                .map(|error| error.message);
            match expected {
                None => assert_eq!(error, None),
                Some(part) => assert!(error.expect(part).contains(part), "{part}"),
            }
        };
        check("0.0.0.0:6881", &[], None);
        check("0.0.0.0:6881", &["[2001:db8::9]:1"], None);
        check("0.0.0.0:6881", &["192.0.2.9:1"], Some("0.0.0.0:6881"));
        check("192.0.2.9:1", &["[::]:1"], Some("[::]:1"));
        check(
            "192.0.2.9:1",
            &["192.0.2.9:2"],
            Some("two nodes share the IP address 192.0.2.9"),
        );
        check("127.0.0.1:1", &["127.0.0.1:2"], None);
        let too_many = vec!["127.0.0.1:1"; MAX_ALSO + 1];
        check("127.0.0.1:1", &too_many, Some("at most 255"));
    }

    #[test]
    fn two_addresses_in_the_same_ipv6_subnet_are_detected() {
        let crowded = |also: &[&str]| section("192.0.2.1:1", also).crowded();
        assert_eq!(crowded(&["[2001:db8::9]:1", "[2001:db8:0:1::9]:1"]), None);
        assert_eq!(crowded(&["[::1]:1", "[::1]:2", "192.0.2.2:1"]), None);
        let two = ["[2001:db8::9]:1", "[2001:db8::a]:1"];
        let parsed = two.map(|address| address.parse().expect("an address"));
        assert_eq!(crowded(&two), Some(parsed));
    }
}
