//! Discovers the members of a cluster through the DHT; see [`holdfast_discovery`].

pub use holdfast_discovery::{
    Addresses, ClusterKey, ClusterSecret, DiscoveryError, DiscoveryHandle, DiscoveryState,
    ItemName, LookError, MAX_MEMBERS, MalformedClusterKey, Roster, RosterError, RoundError,
    SignError, SignedRoster, Unusable, api, is_address, seed_digits,
};

use crate::config::NodeConfig;
use holdfast_cluster::Mutant;
use holdfast_discovery::find_members;
use holdfast_host::Host;

/// Returns the configuration with the discovered members filled in. It is unchanged if the members are configured or
/// discovery is disabled. A node that has discovered them before uses its saved list without querying the DHT.
///
/// # Errors
/// If nothing usable was found within `discovery.timeout`. Nothing is written in that case.
pub async fn completed(host: &Host, config: NodeConfig) -> Result<NodeConfig, DiscoveryError> {
    completed_with_mutant(host, config, None).await
}

/// Like `completed`, with a planted bug.
pub(crate) async fn completed_with_mutant(
    host: &Host,
    mut config: NodeConfig,
    mutant: Option<Mutant>,
) -> Result<NodeConfig, DiscoveryError> {
    let found = find_members(host, &config.discovery_config(), mutant).await?;
    if let Some(peers) = found {
        config.cluster.peers = peers;
        config.validate().map_err(DiscoveryError::Config)?;
    }
    Ok(config)
}
