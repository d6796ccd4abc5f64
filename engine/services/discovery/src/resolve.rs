//! Member discovery before startup, for a node with no configured members.

use crate::config::DiscoveryConfig;
use holdfast_api::ConfigError;
use holdfast_cluster::data_dir::{self, DataDirError};
use holdfast_host::{Host, read_file};
use holdfast_peers::{
    Dht, DhtHandle, Settings,
    cluster::{
        Addresses, ClusterKey, ClusterSecret, ItemName, LookError, Roster, SignedRoster, load, look,
    },
};
use holdfast_planted::planted;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    time::Duration,
};

/// Maximum size of the secret key file.
const MAX_SECRET_BYTES: u64 = 1 << 10;
/// Initial backoff after an unsuccessful lookup.
const INITIAL_BACKOFF: Duration = Duration::from_millis(500);
/// Maximum backoff after an unsuccessful lookup.
const MAX_BACKOFF: Duration = Duration::from_secs(15);

/// An error from discovering the members to join.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    /// The secret key file is unreadable or invalid.
    #[error("discovery.key_file, {}: {detail}", file.display())]
    Secret {
        /// The file.
        file: PathBuf,
        /// The reason.
        detail: String,
    },
    /// The secret key does not match the configured public key.
    #[error("discovery.key is {configured}, but discovery.key_file has the secret of {found}")]
    OtherKey {
        /// The configured public key.
        configured: ClusterKey,
        /// The public key derived from the secret key.
        found: ClusterKey,
    },
    /// The data directory cannot be read.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The DHT client failed to start.
    #[error(transparent)]
    Dht(#[from] holdfast_peers::StartError),
    /// No usable list was found before the timeout.
    #[error(
        "no members were found through the DHT in {}: {last}. To bootstrap a cluster, list them with --peer or cluster.peers",
        holdfast_units::format_duration(*.timeout)
    )]
    NotFound {
        /// The timeout that elapsed.
        timeout: Duration,
        /// The error of the last attempt.
        last: ResolveError,
    },
    /// The discovered members form an invalid configuration.
    #[error("the members found through the DHT are invalid: {0}")]
    Config(ConfigError),
}

/// The reason why a lookup yielded no acceptable member list.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ResolveError {
    /// No lookup has completed yet.
    #[error("the DHT did not respond")]
    NoResponse,
    /// The lookup found no usable item.
    #[error(transparent)]
    Look(#[from] LookError),
    /// The list is older than one seen before.
    #[error("the item has sequence number {found}, but {seen} was seen before")]
    Older {
        /// The list's sequence number.
        found: i64,
        /// The sequence number seen before.
        seen: i64,
    },
    /// The data directory belongs to a cluster with different members.
    #[error(
        "it lists the members {}, but the data directory belongs to a cluster of {}",
        list(found),
        list(own)
    )]
    OtherMembers {
        /// The listed members.
        found: BTreeSet<u64>,
        /// The members recorded in the data directory.
        own: BTreeSet<u64>,
    },
    /// The list does not include this node.
    #[error("it lists the members {}, but not this node, {node}", list(found))]
    NotListed {
        /// The listed members.
        found: BTreeSet<u64>,
        /// This node's ID.
        node: u64,
    },
    /// The list includes only this node.
    #[error("it lists only this node, and discovery never bootstraps a single-member cluster")]
    Alone,
    /// The list has no peer address for a member.
    #[error("it has no peer address for member {member}")]
    NoAddress {
        /// The member's ID.
        member: u64,
    },
}

fn list(members: &BTreeSet<u64>) -> String {
    let members: Vec<String> = members.iter().map(u64::to_string).collect();
    members.join(", ")
}

/// Discovers the members, unless they are configured or discovery is disabled. Returns `None` if the configuration
/// needs no change.
pub async fn find_members(
    host: &Host,
    config: &DiscoveryConfig<'_>,
) -> Result<Option<BTreeMap<u64, String>>, DiscoveryError> {
    if !config.discovery.is_on() || !config.base.cluster.peers.is_empty() {
        return Ok(None);
    }
    let secret = secret_of(host, config).await?;
    let key = key_of(config, secret.as_ref())?;
    let name = ItemName::new(key, config.base.cluster.identity());
    let directory = config.base.node.data.clone();
    let file_name = name.clone();
    let looked = host.blocking(move |disk| {
        let members = data_dir::members_of(disk, &directory)?;
        let saved = load(disk, &data_dir::roster_file(&directory), &file_name);
        Ok::<_, DataDirError>((members, saved))
    });
    let (members, saved) = looked.await?;
    let validator = RosterValidator {
        node: config.base.node.id,
        has_data: members.is_some() || planted!("list-of-one-accepted"),
        seen: saved.as_ref().map(SignedRoster::sequence),
    };
    let known = saved.and_then(|saved| validator.validate(&saved).ok());
    let peers = if let Some(peers) = known
        && validator.has_data
    {
        peers
    } else if members.is_some_and(|members| members == [config.base.node.id]) {
        // The cluster was bootstrapped as a single node: the replicated log has the addresses of later members.
        return Ok(None);
    } else {
        find(host, config, &name, &validator).await?
    };
    tracing::info!(members = ?peers, "members found through the DHT");
    Ok(Some(peers))
}

/// Reads the secret key, if one is configured.
pub async fn secret_of(
    host: &Host,
    config: &DiscoveryConfig<'_>,
) -> Result<Option<ClusterSecret>, DiscoveryError> {
    let Some(file) = config.discovery.key_file.clone() else {
        return Ok(None);
    };
    let failure = |detail: String| DiscoveryError::Secret {
        file: file.clone(),
        detail,
    };
    let path = file.clone();
    let read = host.blocking(move |disk| read_file(disk, &path, MAX_SECRET_BYTES));
    let text = read
        .await
        .map_err(|error: io::Error| failure(error.to_string()))?;
    let secret = ClusterSecret::parse(&text).map_err(|error| failure(error.to_string()))?;
    Ok(Some(secret))
}

/// Returns the trusted public key.
///
/// # Panics
/// If discovery is disabled.
pub(super) fn key_of(
    config: &DiscoveryConfig<'_>,
    secret: Option<&ClusterSecret>,
) -> Result<ClusterKey, DiscoveryError> {
    let found = secret.map(ClusterSecret::public);
    match (config.discovery.key, found) {
        (Some(configured), Some(found)) if configured != found => {
            Err(DiscoveryError::OtherKey { configured, found })
        }
        (configured, found) => Ok(configured.or(found).expect("discovery is on")),
    }
}

/// Queries the DHT as a read-only node (BEP 43) with no saved routing table, because the data directory is not locked
/// yet.
async fn find(
    host: &Host,
    config: &DiscoveryConfig<'_>,
    name: &ItemName,
    validator: &RosterValidator,
) -> Result<BTreeMap<u64, String>, DiscoveryError> {
    let timeout = config.discovery.timeout;
    let dht = Dht::start(host, visitor(config)).await?;
    let mut last = ResolveError::NoResponse;
    let lookup = poll_members(host, &dht, name, validator, &mut last);
    let found = host.timeout(timeout, lookup).await;
    dht.shutdown().await;
    found.map_err(|_| DiscoveryError::NotFound { timeout, last })
}

fn visitor(config: &DiscoveryConfig<'_>) -> Settings {
    let mut settings = config.dht.settings(PathBuf::new());
    settings.directory = None;
    settings.config.read_only = true;
    for node in &mut settings.nodes {
        // Use ephemeral ports: the configured ones belong to the node that is about to start.
        if let Some(address) = &mut node.v4 {
            address.set_port(0);
        }
        if let Some(address) = &mut node.v6 {
            address.set_port(0);
        }
    }
    settings
}

async fn poll_members(
    host: &Host,
    dht: &DhtHandle,
    name: &ItemName,
    validator: &RosterValidator,
    last: &mut ResolveError,
) -> BTreeMap<u64, String> {
    let mut pause = INITIAL_BACKOFF;
    loop {
        let found = look(dht, name).await.map_err(ResolveError::Look);
        match found.and_then(|found| validator.validate(&found)) {
            Ok(peers) => return peers,
            Err(error) => {
                let is_new = *last != error;
                if is_new {
                    tracing::warn!(
                        item = %name.target(), reason = %error,
                        "no members found through the DHT yet; the initial members of a cluster must list each other with --peer"
                    );
                }
                *last = error;
            }
        }
        host.sleep(pause).await;
        pause = (pause * 2).min(MAX_BACKOFF);
    }
}

/// Decides whether a node accepts a list as its members.
#[derive(Clone, Debug)]
struct RosterValidator {
    node: u64,
    /// Whether a data directory exists. If so, only addresses are taken from the list: the members are in the
    /// replicated log.
    has_data: bool,
    /// The highest sequence number seen.
    seen: Option<i64>,
}

impl RosterValidator {
    fn validate(&self, found: &SignedRoster) -> Result<BTreeMap<u64, String>, ResolveError> {
        if let Some(seen) = self.seen.filter(|seen| *seen > found.sequence()) {
            let found = found.sequence();
            return Err(ResolveError::Older { found, seen });
        }
        self.members_of(found.roster())
    }

    fn members_of(&self, roster: &Roster) -> Result<BTreeMap<u64, String>, ResolveError> {
        if !roster.members().contains_key(&self.node) {
            return Err(ResolveError::NotListed {
                found: roster.members().keys().copied().collect(),
                node: self.node,
            });
        }
        // An existing single-node cluster may continue, but discovery never creates one.
        if !self.has_data && roster.members().len() == 1 {
            return Err(ResolveError::Alone);
        }

        let address = |(&member, addresses): (&u64, &Addresses)| {
            let peer = addresses.peer.clone();
            Ok((member, peer.ok_or(ResolveError::NoAddress { member })?))
        };
        roster.members().iter().map(address).collect()
    }
}

/// Saves the discovered list for the next startup.
pub(super) async fn save(host: &Host, file: &Path, signed: &SignedRoster) {
    let file = file.to_owned();
    let bytes = signed.to_file();
    let shown = file.display().to_string();
    let written = host.blocking(move |disk| {
        let directory = file.parent().unwrap_or(Path::new("."));
        let name = file.file_name().and_then(|name| name.to_str());
        holdfast_host::write_durably(disk, directory, name.unwrap_or("roster"), &bytes)
    });
    if let Err(error) = written.await {
        tracing::warn!(file = shown, %error, "cannot save the discovered member list");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn signed(sequence: i64, members: &[u64]) -> SignedRoster {
        let secret = ClusterSecret::from_seed(&[1; 32]);
        let name = ItemName::new(secret.public(), 1);
        let addresses = |member: &u64| Addresses {
            peer: (*member != 9).then(|| format!("10.0.0.{member}:7481")),
            client: None,
        };
        let members = members.iter().map(|member| (*member, addresses(member)));
        let roster = Roster::new(members.collect()).expect("a list");
        SignedRoster::sign(&secret, &name, sequence, roster).expect("signed")
    }

    #[test]
    fn roster_is_rejected_if_stale_missing_the_node_or_isolating_a_new_node() {
        let fresh = RosterValidator {
            node: 1,
            has_data: false,
            seen: None,
        };
        let peers = fresh.validate(&signed(5, &[1, 2, 3])).expect("taken");
        assert_eq!(peers.keys().copied().collect::<Vec<_>>(), [1, 2, 3]);
        assert_eq!(peers[&2], "10.0.0.2:7481");
        assert_eq!(fresh.validate(&signed(5, &[1])), Err(ResolveError::Alone));
        let not_listed = fresh.validate(&signed(5, &[2, 3]));
        assert_matches!(not_listed, Err(ResolveError::NotListed { node: 1, .. }));
        let no_address = fresh.validate(&signed(5, &[1, 9]));
        assert_eq!(no_address, Err(ResolveError::NoAddress { member: 9 }));

        let settled = RosterValidator {
            has_data: true,
            seen: Some(6),
            ..fresh
        };
        assert_eq!(
            settled.validate(&signed(5, &[1, 2, 3])),
            Err(ResolveError::Older { found: 5, seen: 6 })
        );
        assert!(settled.validate(&signed(6, &[1, 2, 3])).is_ok());
        for others in [&[1, 2][..], &[1, 2, 3, 4], &[1]] {
            let found = settled.validate(&signed(7, others));
            assert!(found.is_ok(), "members come and go: {others:?}");
        }
        let removed = settled.validate(&signed(7, &[2, 3]));
        assert_matches!(removed, Err(ResolveError::NotListed { node: 1, .. }));
    }
}
