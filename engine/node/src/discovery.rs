//! Discovers the members of a cluster through the DHT; see [`holdfast_discovery`].

pub use crate::compat::discovery::*;
pub use holdfast_discovery::{
    Addresses, ClusterKey, ClusterSecret, DiscoveryError, DiscoveryHandle, DiscoveryState,
    ItemName, LookError, MAX_MEMBERS, MalformedClusterKey, Roster, RosterError, RoundError,
    SignError, SignedRoster, Unusable, api, is_address, seed_digits,
};

use crate::config::EngineConfig;
use holdfast_api::Planted;
use holdfast_discovery::find_members_planted;
use holdfast_host::Host;

/// Returns the configuration with the discovered members filled in. It is unchanged if the members are configured or
/// discovery is disabled. A node that has discovered them before uses its saved list without querying the DHT.
///
/// # Errors
/// If nothing usable was found within `discovery.timeout`. Nothing is written in that case.
pub(crate) async fn with_members(
    host: &Host,
    mut config: EngineConfig,
    planted: &Planted,
) -> Result<EngineConfig, DiscoveryError> {
    let found = find_members_planted(
        host,
        &config.discovery_config(&config.base()),
        planted.get(),
        planted.get(),
    )
    .await?;
    if let Some(peers) = found {
        config.cluster.peers = peers;
        config.validate().map_err(DiscoveryError::Config)?;
    }
    Ok(config)
}
