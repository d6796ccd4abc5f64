//! Additional Raft groups. A node runs one replica of each, with its own log and snapshots, over the shared peer port.
//! The first group records which groups exist, and all groups have the same members as the first.

use crate::{
    Cluster, Consistency, Extras, GroupCommand, GroupRecord, MemberRole, Reach, RecoveryId,
    Replica, ReplicaConfig, ReplicaHandle, RequestError, Settings, StartError, StateMachine, Store,
    StoreError, StoreOptions, force_new_cluster,
    node::{hints::PeerHints, writes::Writes},
    reach,
    transport::PeerPort,
};
use holdfast_host::{Disk, OpenMode};
use holdfast_raft::{Configuration, Membership, NodeId};
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::sync::watch;

/// The name prefix of an empty marker file in a group's directory. It is followed by the [`RecoveryId`] of the group's
/// data.
const RECOVERY: &str = "recovery-";

/// The configuration of a replica of an additional group.
#[derive(Clone, Debug)]
pub struct GroupConfig {
    /// The group's name, which is the same on all nodes.
    pub name: String,
    /// The directory for the log, hard state and snapshots. It is created if missing.
    pub directory: PathBuf,
    /// The size in bytes at which the log starts a new segment.
    pub segment_bytes: u64,
    /// The chunk size in bytes for snapshot transfers.
    pub snapshot_chunk_bytes: usize,
    /// Timeouts and limits. The membership is filled in automatically.
    pub settings: Settings,
    /// The idle time after which the group quiesces until the next request.
    pub rest_after: Duration,
}

/// An additional group's identity and the resources that it shares with the first group.
pub(crate) struct ExtraGroup {
    pub name: String,
    pub port: PeerPort,
    pub number: u64,
    pub cluster: watch::Receiver<Arc<Cluster>>,
    pub rest_after: Duration,
    pub hints: PeerHints,
    pub writes: Writes,
}

impl<S: StateMachine> ReplicaHandle<S> {
    /// Returns whether the cluster has a group with this name. The check is linearizable.
    pub async fn has_group(&self, name: &str) -> Result<bool, RequestError> {
        self.confirm_current().await?;
        Ok(self.cluster.borrow().groups.contains_key(name))
    }

    /// Confirms with a quorum that this replica is up to date, even if a panic has halted its state machine.
    pub async fn confirm_current(&self) -> Result<(), RequestError> {
        match self.read(Consistency::Linearizable).await {
            Err(RequestError::Stopped) => self.disk.call(Consistency::Linearizable, |_| ()).await,
            read => read.map(drop),
        }
    }

    /// Returns a watch on the cluster's members and groups. This replica must belong to the first group.
    pub fn cluster(&self) -> watch::Receiver<Arc<Cluster>> {
        self.cluster.clone()
    }

    /// Starts a replica of an additional group. If no group with this name exists, it is created as soon as there is a
    /// leader, with the members that are responsive at that time. Like a new cluster, it bootstraps once all of them
    /// have responded.
    ///
    /// # Errors
    /// Returns a [`StartError`] if the replica cannot start, or if the first group stops before it has created this
    /// one.
    pub async fn start_group<T: StateMachine>(
        &self,
        config: GroupConfig,
        machine: T,
        extras: Extras<T>,
    ) -> Result<ReplicaHandle<T>, StartError> {
        let shown = config.directory.display().to_string();
        let failed = |error| StartError::Store {
            directory: shown.clone(),
            error,
        };
        let Some(record) = self.group_record(&config).await else {
            let stopped = "the first group has stopped".to_owned();
            return Err(failed(StoreError::Inconsistent(stopped)));
        };
        let _one_at_a_time = self.starting.lock().await;
        let link = self.port.link();
        let own = config.settings.raft.id;
        let mut settings = config.settings;
        settings.raft.membership = Membership {
            voters: record.initial_members.clone(),
            learners: Vec::new(),
        };
        // The identity is unique per group, so files of another group fail validation.
        let identity = record.identity(self.identity);
        let options = StoreOptions {
            segment_bytes: config.segment_bytes,
            max_entry_bytes: Replica::<T>::max_entry_bytes(&settings) as u32,
            group: identity,
            node: own,
            snapshot_chunk_bytes: config.snapshot_chunk_bytes,
        };
        let directory = config.directory.clone();
        let initial_members = record.initial_members.clone();
        let recovery = link.recovery;
        let template = machine.clone();
        let recovered = self.host.blocking(move |disk| {
            recover_additional_group(
                disk,
                &directory,
                recovery,
                options,
                template,
                &initial_members,
            )
        });
        recovered.await.map_err(failed)?;
        // Addresses from the log are already known as hints. Prefer the configured ones, which are the only correct
        // ones if all members have moved.
        // An initial member that has left the cluster may still be needed for this group's quorum.
        let mut peers = self.cluster.borrow().members.clone();
        for (peer, address) in self.configured.iter() {
            if peers.contains_key(peer) || record.initial_members.contains(peer) {
                peers.insert(*peer, address.clone());
            }
        }
        let replica = ReplicaConfig {
            cluster: identity,
            listen: self.port.address(),
            peers,
            directory: config.directory,
            segment_bytes: config.segment_bytes,
            snapshot_chunk_bytes: config.snapshot_chunk_bytes,
            settings,
        };
        let extras = Extras {
            has_begun: extras.has_begun || !record.initial_members.contains(&own),
            ..extras
        };
        let extra_group = ExtraGroup {
            name: config.name,
            port: self.port.clone(),
            number: record.number,
            cluster: self.cluster.clone(),
            rest_after: config.rest_after,
            hints: self.hints.clone(),
            writes: self.writes.clone(),
        };
        ReplicaHandle::begin(
            self.host.clone(),
            replica,
            machine,
            extras,
            Some(extra_group),
        )
        .await
    }

    /// Waits until the group exists in the cluster, and creates it if this node is the leader. Returns `None` if the
    /// first group has stopped.
    async fn group_record(&self, config: &GroupConfig) -> Option<GroupRecord> {
        let mut cluster = self.cluster.clone();
        let interval = Duration::from_nanos(2 * config.settings.raft.election_timeout);
        loop {
            let known = cluster
                .borrow_and_update()
                .groups
                .get(&config.name)
                .cloned();
            if known.is_some() {
                return known;
            }
            // A new leader needs some time to learn which members are responsive.
            match self.host.timeout(interval, cluster.changed()).await {
                Ok(Ok(())) => continue,
                Ok(Err(_)) => return None,
                Err(_) => {}
            }
            if self.disk.standing().borrow().leads {
                let status = self.status().await.ok()?;
                let responsive = status.members.iter().filter(|member| {
                    member.role == MemberRole::Voter && member.is_responsive != Some(false)
                });
                let initial_members: Vec<NodeId> = responsive.map(|member| member.id).collect();
                let name = config.name.clone();
                // If the proposal is rejected or lost, it is retried.
                let _ = self
                    .change_group(GroupCommand::Found {
                        name,
                        initial_members,
                    })
                    .await;
            }
        }
    }
}

impl GroupRecord {
    /// Returns the group's identity in a cluster whose first group has the identity `first`.
    pub fn identity(&self, first: u64) -> u64 {
        first ^ self.number.wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }
}

/// Group names, each with the extent of the group's log.
pub type GroupReaches = Vec<(String, Result<Reach, StoreError>)>;

/// Returns the extent of the log of each group in `directory`, by name. The other arguments describe the first group. Each
/// additional group must keep all its state in a disk state machine.
pub fn reach_of_groups<S: StateMachine>(
    disk: &mut dyn Disk,
    first: &Path,
    options: StoreOptions,
    machine: S,
    initial_members: &[NodeId],
    directory: &Path,
) -> Result<GroupReaches, StoreError> {
    let (mut store, mut recovered) = Store::open(disk, first, options.clone(), machine)?;
    store.close(disk, recovered.hard_state.commit)?;
    let group = match &recovered.snapshot {
        Some(file) => Configuration::join(&file.meta.membership, file.meta.joint.as_deref()),
        None => Configuration {
            voters: initial_members.to_vec(),
            ..Configuration::default()
        },
    };
    recovered.state.set_group(Arc::new(group));
    for entry in &recovered.entries {
        recovered.state.apply(entry);
    }
    let existing = disk.list(directory).unwrap_or_default();
    let groups = recovered
        .state
        .members()
        .groups()
        .iter()
        .map(|(name, record)| {
            let options = StoreOptions {
                group: record.identity(options.group),
                ..options.clone()
            };
            let reach = if existing.contains(name) {
                reach(
                    disk,
                    &directory.join(name),
                    options,
                    (),
                    &record.initial_members,
                )
            } else {
                Err(StoreError::Inconsistent(
                    "this node has no data for this group".to_owned(),
                ))
            };
            (name.clone(), reach)
        });
    Ok(groups.collect())
}

/// Recovers an additional group as a single-member group if the first group was recovered after this group's data was
/// written.
fn recover_additional_group<S: StateMachine>(
    disk: &mut dyn Disk,
    directory: &Path,
    recovery: RecoveryId,
    options: StoreOptions,
    machine: S,
    initial_members: &[NodeId],
) -> Result<(), StoreError> {
    disk.create_dir(directory)?;
    let names = disk.list(directory)?;
    let known = names.iter().find(|name| name.starts_with(RECOVERY));
    let expected = format!("{RECOVERY}{:016x}", recovery.0);
    if known == Some(&expected) {
        return Ok(());
    }
    if known.is_some() {
        let data = reach(
            disk,
            directory,
            options.clone(),
            machine.clone(),
            initial_members,
        )?;
        if data.last_index > 0 {
            force_new_cluster(disk, directory, options, machine, initial_members, true)?;
        }
    }
    let file = disk.open(&directory.join(&expected), OpenMode::Create)?;
    disk.close(file);
    disk.sync_dir(directory)?;
    for old in names.iter().filter(|name| name.starts_with(RECOVERY)) {
        match disk.remove(&directory.join(old)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
            _ => {}
        }
    }
    Ok(())
}
