//! Opens the data directory, once the other members have confirmed that it belongs to their cluster.

pub use crate::join_error::JoinError;
pub use crate::lineage::{Start, persist_data_id, same_cluster_check};
use crate::{
    config::Config,
    data_dir::{DataDir, DataDirError, Identity, Lineage},
    lineage::{confirm, lineage},
};
use holdfast_host::Host;
use holdfast_replica::RecoveryId;
use rand_chacha::rand_core::Rng;
use std::time::Duration;

/// The number of retries when another process holds the directory lock, and the interval between them.
const LOCK_RETRIES: u32 = 20;
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Locks the data directory of a member. `among_peers` is the host that connects to other members.
pub async fn open(
    host: &Host,
    among_peers: &Host,
    config: &Config,
) -> Result<(DataDir, Start), JoinError> {
    let start = lineage(among_peers, config).await?;
    let path = config.node.data.clone();
    let identity = identity(config, start.lineage.clone());
    let id = host.rng("folder").next_u64();
    let mut tries = 0;
    let data_dir = loop {
        let path = path.clone();
        let identity = identity.clone();
        let opened = host.blocking(move |disk| {
            let mut data_dir = DataDir::open(disk, &path, &identity)?;
            match data_dir.name(disk, id) {
                Ok(()) => Ok(data_dir),
                Err(error) => {
                    data_dir.close(disk);
                    Err(error)
                }
            }
        });
        match opened.await {
            // A recently killed process may still hold the lock.
            Err(DataDirError::InUse { .. }) if tries < LOCK_RETRIES => {
                tries += 1;
                host.sleep(LOCK_RETRY_INTERVAL).await;
            }
            opened => break opened?,
        }
    };
    let data_dir = match confirm(among_peers, config, data_dir).await {
        Ok(data_dir) => data_dir,
        Err((data_dir, error)) => {
            host.blocking(move |disk| data_dir.close(disk)).await;
            return Err(error);
        }
    };
    Ok((data_dir, start))
}

/// Locks the data directory of an embedded node without contacting other members.
pub async fn open_embedded(host: &Host, config: &Config) -> Result<DataDir, DataDirError> {
    let lineage = Lineage {
        initial_members: config.members().into_keys().collect(),
        recovery: RecoveryId::default(),
    };
    let path = config.node.data.clone();
    let identity = identity(config, lineage);
    host.blocking(move |disk| DataDir::open(disk, &path, &identity))
        .await
}

fn identity(config: &Config, lineage: Lineage) -> Identity {
    let cluster = &config.cluster;
    let node = config.node.id;
    Identity::new(
        &cluster.name,
        cluster.identity(),
        node,
        lineage.initial_members,
    )
    .after(lineage.recovery)
}
