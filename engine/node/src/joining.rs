//! Checks that a launcher needs before it starts a node: whose data a directory holds, and whether the cluster to join
//! is reachable.

use crate::config::{ClusterSection, EngineConfig};
use holdfast_cluster::{
    bootstrap::same_cluster_check, credentials::Credentials, data_dir::Identity, known_peers,
};
use holdfast_host::Host;
use holdfast_replica::meet;
use holdfast_runtime::LaunchFailure;
use std::{path::Path, time::Duration};

/// Timeout for a member's response.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The node and cluster that a data directory belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remembered {
    /// The node ID.
    pub node: u64,
    /// The cluster's name and ID, and the last configured member addresses.
    pub cluster: ClusterSection,
}

impl Remembered {
    /// Reads a data directory without locking it. Returns `None` if it has no identity yet.
    ///
    /// # Errors
    /// If the identity file cannot be read.
    pub async fn find(host: &Host, data_dir: &Path) -> Result<Option<Remembered>, LaunchFailure> {
        let path = data_dir.to_owned();
        let found = host.blocking(move |disk| Identity::find(disk, &path));
        let Some(identity) = found.await? else {
            return Ok(None);
        };
        let mut cluster = ClusterSection {
            name: identity.cluster.clone(),
            id: None,
            peers: known_peers::read(host, data_dir).await,
        };
        cluster.id = Some(identity.cluster_number()).filter(|id| *id != cluster.identity());
        let node = identity.node;
        Ok(Some(Remembered { node, cluster }))
    }
}

/// The result of [`probe_members`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Welcome {
    /// A member of the configured cluster responded.
    Member,
    /// Only nodes of a cluster with a different ID responded, one of them at this address.
    OtherCluster(String),
    /// No node responded.
    Nobody,
}

/// Queries the other configured members for the cluster they belong to.
///
/// # Errors
/// If the certificates or keys cannot be used.
pub async fn probe_members(host: &Host, config: &EngineConfig) -> Result<Welcome, LaunchFailure> {
    let host = Credentials::load(host, &config.base()).await?.among_peers();
    let own_id = config.node.id;
    let is_same_cluster = same_cluster_check(&config.base());
    let mut welcome = Welcome::Nobody;
    for (peer, address) in config.members().into_iter().filter(|(id, _)| *id != own_id) {
        let info = host.timeout(TIMEOUT, meet(&host, own_id, peer, &address));
        let info = info.await;
        match info {
            Ok(Ok(info)) if is_same_cluster(&info) => return Ok(Welcome::Member),
            Ok(Ok(_)) => welcome = Welcome::OtherCluster(address),
            _ => {}
        }
    }
    Ok(welcome)
}
