//! The members' last configured addresses, used by a later start that specifies none.

use crate::config::{Config, NodeSection};
use holdfast_host::{Host, read_file, write_durably};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, path::Path};

/// The name of the TOML file in the data directory.
const FILE: &str = "peers";
const MAX_BYTES: u64 = 64 << 10;

#[derive(Default, Serialize, Deserialize)]
struct Peers {
    peers: BTreeMap<String, String>,
}

/// Returns the addresses saved in a data directory, or an empty map if they cannot be read.
pub async fn read(host: &Host, data_dir: &Path) -> BTreeMap<u64, String> {
    let path = data_dir.join(FILE);
    let read = host.blocking(move |disk| read_file(disk, &path, MAX_BYTES));
    let text = read.await.unwrap_or_default();
    let known: Peers = toml::from_slice(&text).unwrap_or_default();
    let peers = known.peers.into_iter();
    peers
        .filter_map(|(node, address)| Some((node.parse().ok()?, address)))
        .collect()
}

/// Returns the addresses from the last start, for a configuration without any. They are only hints: the log determines
/// the membership.
pub async fn last_configured(host: &Host, node: &NodeSection) -> BTreeMap<u64, String> {
    let mut peers = read(host, &node.data).await;
    if peers.len() < 2 || !peers.contains_key(&node.id) {
        return BTreeMap::new();
    }

    peers.insert(node.id, node.peer_listen.to_string());
    tracing::info!(
        ?peers,
        "no --peer given: using the addresses from the last start"
    );
    peers
}

/// Saves the addresses in the data directory.
pub async fn save(host: &Host, config: &Config) {
    let peers = config.cluster.peers.iter();
    let peers = peers.map(|(node, address)| (node.to_string(), address.clone()));
    let peers = Peers {
        peers: peers.collect(),
    };
    if peers.peers.is_empty() {
        return;
    }
    let text = toml::to_string(&peers).expect("addresses encode");
    let data_dir = config.node.data.clone();
    let saved = host.blocking(
        move |disk| match read_file(disk, &data_dir.join(FILE), MAX_BYTES) {
            Ok(known) if known == text.as_bytes() => Ok(()),
            _ => write_durably(disk, &data_dir, FILE, text.as_bytes()),
        },
    );
    if let Err(error) = saved.await {
        tracing::warn!(%error, "cannot save the members' addresses for the next start");
    }
}
