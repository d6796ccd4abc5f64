//! Decides when a replica's data is replaced with a copy from the other members: only once they are known to have one.
//! Until then the files stay where they are, for `engine cluster recover` or a manual salvage.

pub use crate::quarantine::has_first_group as was_repaired;
use crate::{
    config::Config,
    data_dir::{DataDirError, Identity, RESTORING, replica_of},
    lineage::same_cluster_check,
    quarantine::{self, HARD_STATE, Scope, contains},
    replica::VERSION_TIMEOUT,
};
use holdfast_host::{Disk, Host};
use holdfast_kv_core::Kv;
use holdfast_replica::{Mark, Met, ReplicaHandle, meet_group};
use std::{collections::BTreeMap, io, path::Path, time::Duration};

/// The interval between two queries of the other members.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(500);
const WARNING_INTERVAL: Duration = Duration::from_secs(30);
/// The number of election timeouts after which the other members no longer take a stopped node for their leader.
const LEADER_TIMEOUTS: u32 = 3;

/// The other members that have a group's data.
#[derive(Default)]
struct Holders {
    count: usize,
    /// Whether one of them knows a leader.
    has_leader: bool,
}

impl Holders {
    async fn query(
        host: &Host,
        (own_id, members): (u64, &BTreeMap<u64, String>),
        group: u64,
        has_same_data: &(dyn Fn(&Met) -> bool + Sync),
    ) -> Holders {
        let mut holders = Holders::default();
        for (peer, address) in members.iter().filter(|(peer, _)| **peer != own_id) {
            let info = host.timeout(
                VERSION_TIMEOUT,
                meet_group(host, own_id, *peer, address, group),
            );
            if let Ok(Ok(info)) = info.await
                && info.last.1 > 0
                && has_same_data(&info)
            {
                holders.count += 1;
                holders.has_leader |= info.has_leader;
            }
        }
        holders
    }
}

/// Returns whether a majority of the members, not counting this node, has the data of a group. `None` names the first.
pub(crate) async fn has_quorum_elsewhere(first: &ReplicaHandle<Kv>, name: Option<&str>) -> bool {
    let cluster = first.cluster().borrow().clone();
    let local = *first.disk().standing().borrow();
    let number = name.map_or(Some(0), |name| Some(cluster.groups.get(name)?.number));
    let Some(number) = number else {
        return false;
    };
    let has_same_data = |info: &Met| info.data_id == local.data_id;
    let holders = Holders::query(
        first.host(),
        (local.id, &cluster.members),
        number,
        &has_same_data,
    )
    .await;
    holders.count * 2 > cluster.members.len()
}

/// Returns whether a starting node can ask other members for the first group's data.
pub fn is_possible(config: &Config) -> bool {
    config.scrub.repair && config.members().len() > 1
}

/// Repairs the first group if it was marked as corrupt while it ran, or if the identity file is missing. `host` connects
/// to the other members.
pub async fn before_start(host: &Host, config: &Config) -> Result<(), DataDirError> {
    quarantine_before_start(host, config).await.map(drop)
}

/// Like [`before_start`], but returns whether it has moved the group's data.
pub async fn quarantine_before_start(host: &Host, config: &Config) -> Result<bool, DataDirError> {
    let data = config.node.data.clone();
    let found = host.blocking(move |disk| -> io::Result<_> {
        let replica = replica_of(&data);
        let has_lost_identity = contains(disk, &replica, HARD_STATE)?
            && !contains(disk, &data, "identity")?
            && !contains(disk, &data, RESTORING)?;
        Ok((has_lost_identity, Mark::find(disk, &replica)?))
    });
    // Opening the directory reports its errors.
    match found.await.unwrap_or((false, None)) {
        (true, _) if is_possible(config) => {
            first_group(host, config, "the identity file is missing").await?;
            Ok(true)
        }
        (_, Some((Mark::Corrupt, reason))) => {
            // Another member may have stopped for a repair at the same time.
            let timeout = config.raft.election_timeout * 2 * LEADER_TIMEOUTS;
            let can_refill = is_possible(config)
                && host
                    .timeout(timeout, await_holders(host, config, &reason))
                    .await
                    .is_ok();
            with_lock(host, config, move |disk, data| {
                if can_refill {
                    move_away(disk, data, &reason)
                } else {
                    Mark::clear(disk, &replica_of(data))
                }
            })
            .await?;
            Ok(can_refill)
        }
        _ => Ok(false),
    }
}

/// Waits until the other members have the first group's data, and then quarantines this node's copy.
pub async fn first_group(host: &Host, config: &Config, reason: &str) -> Result<(), DataDirError> {
    await_holders(host, config, reason).await;
    let reason = reason.to_owned();
    with_lock(host, config, move |disk, data| {
        move_away(disk, data, &reason)
    })
    .await
}

async fn await_holders(host: &Host, config: &Config, reason: &str) {
    let data = config.node.data.clone();
    let identity = host
        .blocking(move |disk| Identity::find(disk, &data))
        .await
        .ok()
        .flatten();
    let is_same_cluster = same_cluster_check(config);
    let has_same_data = |info: &Met| {
        let is_same = |stored: &Identity| {
            stored.lineage().recovery == info.recovery
                && [0, info.data_id].contains(&stored.data_id())
        };
        is_same_cluster(info) && identity.as_ref().is_none_or(is_same)
    };

    let members = config.members();
    let began = host.now();
    let mut warn_at = began;
    loop {
        let holders = Holders::query(host, (config.node.id, &members), 0, &has_same_data).await;
        // The configured members may be out of date, but a leader shows that the current ones have a quorum.
        let is_leader_new =
            host.now().since(began) >= config.raft.election_timeout * LEADER_TIMEOUTS;
        if holders.count * 2 > members.len() || holders.has_leader && is_leader_new {
            return;
        }
        if host.now() >= warn_at {
            warn_at = host.now().saturating_add(WARNING_INTERVAL);
            tracing::error!(
                "{reason}. This node is waiting for a quorum of the other members, to receive their data. If they are \
                 lost, run `engine restore` with the latest backup"
            );
        }
        host.sleep(POLL_INTERVAL).await;
    }
}

fn move_away(disk: &mut dyn Disk, data: &Path, reason: &str) -> io::Result<()> {
    let scope = match (
        Identity::find(disk, data),
        Mark::find(disk, &replica_of(data))?,
    ) {
        (Err(DataDirError::Disk { error, .. }), _) if !holdfast_host::is_corruption(&error) => {
            return Err(error);
        }
        (Ok(None) | Err(_), _) => Scope::Node,
        (_, Some((Mark::RolledBack, _))) => Scope::AllGroups,
        _ => Scope::FirstGroup,
    };
    tracing::warn!(
        "{reason}. Moving the data to `quarantine`; the other members will send a new copy"
    );
    quarantine::move_first_group(disk, data, scope, reason)
}

async fn with_lock(
    host: &Host,
    config: &Config,
    change: impl FnOnce(&mut dyn Disk, &Path) -> io::Result<()> + Send + 'static,
) -> Result<(), DataDirError> {
    let directory = config.node.data.clone();
    host.blocking(move |disk| {
        let changed = disk.lock(&directory.join("lock")).and_then(|lock| {
            let changed = change(disk, &directory);
            disk.close(lock);
            changed
        });
        changed.map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => DataDirError::InUse {
                data_dir: directory,
            },
            _ => DataDirError::Disk {
                path: directory,
                error,
            },
        })
    })
    .await
}
