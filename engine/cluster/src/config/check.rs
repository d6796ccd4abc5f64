//! Validates the configuration.

use super::Config;
use holdfast_api::ConfigError;
use holdfast_units::format_duration;
use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

impl Config {
    /// Validates the member list.
    pub fn validate_members(&self) -> Result<(), ConfigError> {
        let members = self.members();
        if members.contains_key(&0) {
            return Err(ConfigError::new(
                "node.id and the keys of cluster.peers start at 1; 0 is not a valid node ID",
            ));
        }
        if !members.contains_key(&self.node.id) {
            let listed: Vec<String> = members.keys().map(u64::to_string).collect();
            return Err(ConfigError::new(format!(
                "node.id is {0}, but cluster.peers lists only {1}: add this node to the list (--peer {0}=HOST:PORT)",
                self.node.id,
                listed.join(", ")
            )));
        }
        if self.cluster.name.is_empty() {
            return Err(ConfigError::new("cluster.name must not be empty"));
        }
        let mut owners = BTreeMap::new();
        for (id, address) in &members {
            if let Some(other) = owners.insert(address, id) {
                return Err(ConfigError::new(format!(
                    "cluster.peers.{other} and cluster.peers.{id} are both `{address}`: every member needs its own address"
                )));
            }
        }
        for (id, address) in &members {
            let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
            if host.is_empty() || port.parse::<u16>().is_err() {
                return Err(ConfigError::new(format!(
                    "cluster.peers.{id} must be `host:port`, not `{address}`"
                )));
            }
        }
        Ok(())
    }

    /// Validates the listeners that need authentication.
    pub fn validate_exposure(&self) -> Result<(), ConfigError> {
        let is_open = |address: SocketAddr| !address.ip().is_loopback();
        let node = &self.node;
        let further = self
            .etcd
            .listen
            .iter()
            .map(|address| ("etcd.listen", *address));
        let mut listened = [("node.listen", node.listen)].into_iter().chain(further);
        if let Some((key, address)) = listened.find(|(_, address)| is_open(*address))
            && !node.insecure
            && !self.authenticates_clients()
        {
            return Err(ConfigError::new(format!(
                "{key} is {address}, which other machines can reach, and clients are not authenticated: anyone who can \
                 connect can read and change all data. Listen on 127.0.0.1, require API keys (auth.mode = \"keys\"; \
                 create one with `engine keys new`), or pass --insecure (node.insecure = true) if the network already \
                 blocks untrusted clients"
            )));
        }
        let is_guarded = self.peer_tls.is_on() && self.peer_tls.required;
        if is_open(node.peer_listen) && !node.insecure && !node.insecure_peers && !is_guarded {
            return Err(ConfigError::new(format!(
                "node.peer_listen is {}, which other machines can reach, and peers are not authenticated: anyone who \
                 can connect can participate in the cluster. Listen on 127.0.0.1, require a cluster key (--cluster-key \
                 FILE; create one with `engine cluster key FILE`), or pass --insecure-peers (node.insecure_peers = \
                 true) if the network already blocks untrusted access to that port",
                node.peer_listen
            )));
        }
        Ok(())
    }

    /// Validates the timeouts.
    pub fn validate_times(&self) -> Result<(), ConfigError> {
        let raft = &self.raft;
        let limits = &self.limits;
        if raft.heartbeat_interval.is_zero() || raft.election_timeout < raft.heartbeat_interval * 2
        {
            return Err(ConfigError::new(format!(
                "raft.heartbeat_interval ({}) must be greater than zero and at most half of raft.election_timeout ({})",
                format_duration(raft.heartbeat_interval),
                format_duration(raft.election_timeout)
            )));
        }
        if raft.lease_reads && !raft.check_quorum {
            return Err(ConfigError::new(
                "raft.lease_reads requires raft.check_quorum",
            ));
        }
        let times = [
            ("limits.request_timeout", limits.request_timeout),
            ("limits.head_timeout", limits.head_timeout),
            ("limits.body_timeout", limits.body_timeout),
            ("limits.write_timeout", limits.write_timeout),
            ("limits.watch_progress", limits.watch_progress),
        ];
        for (key, time) in times {
            if time.is_zero() || time > Duration::from_secs(86_400) {
                return Err(ConfigError::new(format!(
                    "{key} must be greater than zero and at most one day"
                )));
            }
        }
        Ok(())
    }

    /// Validates the size limits.
    pub fn validate_sizes(&self) -> Result<(), ConfigError> {
        let raft = &self.raft;
        let limits = &self.limits;
        let ranges: [(&str, u64, u64, u64); 17] = [
            (
                "limits.memory_bytes",
                limits.memory_bytes.unwrap_or(u64::MAX),
                64 << 20,
                u64::MAX,
            ),
            (
                "limits.request_memory_bytes",
                limits.request_memory_bytes.unwrap_or(16 << 10),
                16 << 10,
                limits.memory_bytes.unwrap_or(u64::MAX),
            ),
            ("limits.key_bytes", limits.key_bytes, 1, 64 << 10),
            ("limits.value_bytes", limits.value_bytes, 1, 4 << 20),
            (
                "limits.command_bytes",
                limits.command_bytes,
                1 << 10,
                8 << 20,
            ),
            ("limits.body_bytes", limits.body_bytes, 1 << 10, 64 << 20),
            ("limits.head_bytes", limits.head_bytes, 4 << 10, 1 << 20),
            ("limits.range_keys", limits.range_keys as u64, 1, 1 << 20),
            ("limits.range_bytes", limits.range_bytes, 1 << 10, 256 << 20),
            ("limits.connections", limits.connections as u64, 1, 1 << 20),
            ("limits.watches", limits.watches as u64, 1, 1 << 20),
            (
                "limits.pending_requests",
                limits.pending_requests as u64,
                1,
                1 << 20,
            ),
            (
                "limits.requests_per_second",
                limits.requests_per_second,
                0,
                1_000_000,
            ),
            ("limits.burst", limits.burst.unwrap_or(1), 1, 1_000_000),
            ("raft.snapshot_entries", raft.snapshot_entries, 1, u64::MAX),
            (
                "raft.snapshot_bytes",
                raft.snapshot_bytes,
                1 << 10,
                u64::MAX,
            ),
            ("raft.segment_bytes", raft.segment_bytes, 64 << 10, 4 << 30),
        ];
        for (key, value, min, max) in ranges {
            if !(min..=max).contains(&value) {
                return Err(ConfigError::new(format!(
                    "{key} is {value}; it must be from {min} to {max}"
                )));
            }
        }
        let needed = limits.key_bytes + limits.value_bytes + 1024;
        if limits.command_bytes < needed {
            return Err(ConfigError::new(format!(
                "limits.command_bytes is {}; a key and a value of maximum size need {needed}",
                limits.command_bytes
            )));
        }
        Ok(())
    }
}
