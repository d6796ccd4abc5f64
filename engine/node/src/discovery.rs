//! Finds the members of a cluster through the DHT; see [`holdfast_discovery`].

pub use holdfast_discovery::{
    Addresses, ClusterKey, ClusterSecret, DiscoveryError, DiscoveryHandle, DiscoveryState,
    ItemName, LookError, MAX_MEMBERS, MalformedClusterKey, Roster, RosterError, RoundError,
    SignError, SignedRoster, Unusable, api, is_address, seed_digits,
};

use crate::config::NodeConfig;
use holdfast_cluster::Mutant;
use holdfast_discovery::find_members;
use holdfast_host::Host;

/// The configuration with the members in it. Where they were told, or there is no discovery, it is left as it is. A
/// node that has found them before starts with what it found then, and asks nobody.
///
/// # Errors
/// When nothing usable was found in `discovery.patience`. Nothing was written.
pub async fn completed(host: &Host, config: NodeConfig) -> Result<NodeConfig, DiscoveryError> {
    completed_rigged(host, config, None).await
}

/// The same, with a planted bug.
pub(crate) async fn completed_rigged(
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
