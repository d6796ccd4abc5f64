//! Starts a replica: its driver, its storage tasks and its connections.

use super::{
    ClusterView, Driver, FileWork, Findings, ReplicaHandle, cluster::wake_on_cluster_change,
    disk_task::DiskTask, groups::ExtraGroup, recover, storage_task::Storage,
};
use crate::{
    DiskHandle, Extras, Replica, ReplicaConfig, Standing, StartError, StateMachine, StorageStatus,
    StoreOptions,
    node::{hints::PeerHints, writes::Writes},
    state::control::Comparison,
    transport::{
        Callable, Callers, DirectoryIds, Gossip, GroupEndpoint, Last, Link, Outboxes, PeerPort,
        announce_epochs,
    },
};
use holdfast_host::Host;
use holdfast_planted::planted;
use rand_chacha::rand_core::Rng;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::sync::{mpsc, watch};

/// Maximum number of messages and connection events queued for the core. When the queue is full, reading from peers
/// pauses.
const ARRIVALS: usize = 1024;
/// Maximum number of local client requests queued for the core. Further requests are rejected.
const REQUESTS: usize = 4096;
/// Idle timeout for the connections of an additional group.
const IDLE: Duration = Duration::from_secs(10);
/// The period after startup during which a replica stops if a peer has a newer recovery id.
const SETTLING: Duration = Duration::from_secs(60);

impl<S: StateMachine> ReplicaHandle<S> {
    /// Recovers the state on disk and joins the group.
    pub async fn start(host: Host, config: ReplicaConfig, machine: S) -> Result<Self, StartError> {
        Self::start_with(host, config, machine, Extras::default()).await
    }

    /// Like `start`, with optional components and settings.
    pub async fn start_with(
        host: Host,
        config: ReplicaConfig,
        machine: S,
        extras: Extras<S>,
    ) -> Result<Self, StartError> {
        Self::begin(host, config, machine, extras, None).await
    }

    /// Starts a replica of the first group or of an additional group.
    pub(crate) async fn begin(
        host: Host,
        config: ReplicaConfig,
        machine: S,
        extras: Extras<S>,
        extra_group: Option<ExtraGroup>,
    ) -> Result<Self, StartError> {
        let Extras {
            mut disk_machine,
            observer,
            recovery,
            data_id,
            directory_id,
            is_settled,
            has_begun,
            same_cluster_check,
        } = extras;
        let directory_id = if planted!("folder-not-told") {
            0
        } else {
            directory_id
        };
        let mut rng = host.rng("replica");
        let origin = rng.next_u64();
        let options = StoreOptions {
            segment_bytes: config.segment_bytes,
            max_entry_bytes: Replica::<S>::max_entry_bytes(&config.settings) as u32,
            group: config.cluster,
            node: config.settings.raft.id,
            snapshot_chunk_bytes: config.snapshot_chunk_bytes,
        };
        let files = Arc::new((config.directory.clone(), options.clone()));
        let node = extra_group
            .as_ref()
            .map_or_else(Arc::default, |extra_group| {
                extra_group.port.link().node.clone()
            });
        let has_epochs = extra_group.is_none() && directory_id != 0;
        let directory = config.directory.clone();
        let wall = host.unix_time();
        let shared = node.clone();
        let opened = host
            .blocking(move |disk| {
                let opened = (|| {
                    if has_epochs {
                        shared.epochs.load(disk, &directory, origin)?;
                    }
                    let on_disk = disk_machine.as_deref_mut();
                    recover::open(disk, wall, (&directory, options), machine, on_disk)
                })();
                match (opened, disk_machine) {
                    (Ok((store, recovered)), machine) => Ok((store, recovered, machine)),
                    (Err(error), machine) => {
                        // Close the state machine cleanly, but report the original error rather than any error from
                        // closing.
                        if let Some(machine) = machine {
                            let _ = machine.close(disk, wall);
                        }
                        Err(error)
                    }
                }
            })
            .await;
        let (store, mut recovered, disk_machine) = opened.map_err(|error| StartError::Store {
            directory: config.directory.display().to_string(),
            error,
        })?;
        let shared_files = disk_machine
            .as_ref()
            .and_then(|machine| machine.shared_files());
        let store = store.sharing(shared_files.clone());
        let contains_panics = host.supervisor().is_some();
        if contains_panics {
            recovered.state.contain_panics();
        }
        let was_repaired = recovered.repaired.is_some();
        let is_new = recovered.entries.is_empty() && recovered.snapshot.is_none();
        let starts_again = Arc::new(AtomicBool::new(false));
        let findings = Arc::new(Findings::default());
        if let Some(repaired) = &recovered.repaired {
            tracing::info!(%repaired, "truncated a torn write at the end of the log");
        }
        if !is_new {
            tracing::debug!(
                directory = %config.directory.display(),
                term = recovered.hard_state.term,
                snapshot = recovered.snapshot.as_ref().map(|file| file.meta.index),
                entries = recovered.entries.len(),
                "recovered from disk"
            );
        }
        // The first group listens for all groups.
        let listener = match &extra_group {
            Some(_) => None,
            None => {
                let listener = host.network.listen(config.listen).await;
                Some(listener.map_err(|error| StartError::Listen {
                    address: config.listen,
                    error,
                })?)
            }
        };
        let now = host.now();
        let settings = config.settings.clone();
        let (arrival_send, arrivals) = mpsc::channel(ARRIVALS);
        let durable = (recovered.state.applied(), recovered.state.machine().clone());
        let mut replica = Replica::new(settings, recovered, origin, rng, now.as_nanos())?;
        replica.enable_eviction();
        let mut others: Vec<_> = config.peers.keys().copied().collect();
        others.retain(|peer| *peer != config.settings.raft.id);
        if let Some(extra_group) = &extra_group {
            replica.rest_after(now.as_nanos(), extra_group.rest_after.as_nanos() as u64);
            wake_on_cluster_change(&host, extra_group.cluster.clone(), arrival_send.clone());
        } else {
            // The services that accept writes without a quorum keep their state in the first group.
            replica.enable_catch_up();
        }
        replica.ask_others_first(now.as_nanos(), others, has_begun);
        if let Some(observer) = &observer {
            observer.started(&replica, was_repaired);
        }
        let (requests, request_queue) = mpsc::channel(REQUESTS);
        let (standing_send, standing) = watch::channel(Standing::default());
        let settled_at = if is_settled {
            now
        } else {
            now.saturating_add(SETTLING)
        };
        let last = Arc::new(Last::default());
        let data_id = match replica.state().members().data_id() {
            // Without a data id the handshake omits the directory id, which the leader clears before an admission.
            0 if replica.raft().last_index() == 0 => 0,
            0 => data_id,
            known => known,
        };
        let data_id = Arc::new(AtomicU64::new(data_id));
        let link = Link {
            group: 0,
            idle: None,
            host: host.clone(),
            cluster: if planted!("recovery-not-told") {
                config.cluster
            } else {
                // The logs before and after a recovery have diverged, so their members must see each other as different
                // clusters.
                config.cluster ^ recovery.0
            },
            id: config.settings.raft.id,
            initial_members: Arc::new(config.settings.raft.membership.voters.clone()),
            recovery,
            data_id: if planted!("birth-not-told") {
                Arc::default()
            } else {
                data_id.clone()
            },
            directory_id,
            directory_ids: DirectoryIds::default(),
            standing: standing.clone(),
            settled_at,
            last: last.clone(),
            ack_timeout: Duration::from_nanos(config.settings.raft.election_timeout * 2),
            same_cluster_check,
            files: shared_files,
            node: node.clone(),
            arrivals: arrival_send,
        };
        if extra_group.is_none() && directory_id != 0 {
            link.directory_ids
                .set(replica.state().members().directory_ids());
            replica.handle_directory_id(link.id, directory_id);
        }
        // A node presents the same identity to its peers in all groups.
        let link = match &extra_group {
            None => link,
            Some(extra_group) => Link {
                group: extra_group.number,
                idle: Some(IDLE),
                cluster: extra_group.port.link().cluster,
                recovery: extra_group.port.link().recovery,
                data_id: extra_group.port.link().data_id.clone(),
                directory_id: extra_group.port.link().directory_id,
                directory_ids: extra_group.port.link().directory_ids.clone(),
                ..link
            },
        };
        node.recovery.store(link.recovery.0, Ordering::Relaxed);
        let (number, hints, writes) = match &extra_group {
            None => (0, PeerHints::default(), Writes::default()),
            Some(extra_group) => (
                extra_group.number,
                extra_group.hints.clone(),
                extra_group.writes.clone(),
            ),
        };
        let own_address = config.peers.get(&config.settings.raft.id);
        let own_address = own_address.cloned().unwrap_or_default();
        let callable = Callable::default();
        // A member may connect before this node knows its address.
        let known = replica.raft().configuration().members();
        known.into_iter().for_each(|member| callable.add(member));
        let gossip = match &extra_group {
            None => Gossip::new(&link, &hints),
            Some(extra_group) => extra_group.port.gossip(),
        };
        let mut outboxes = Outboxes::start(&link, &config.peers, &hints, &callable, &gossip);
        let configured = Arc::new(config.peers.clone());
        // Without these addresses the replica could not respond to the leader, and so would never apply the entries
        // that contain them.
        if !planted!("addresses-not-read") {
            for (peer, address) in replica.state().members().addresses() {
                outboxes.note(peer, address);
            }
        }
        let endpoint = GroupEndpoint {
            link,
            callable,
            gossip: gossip.clone(),
            callers: Callers::default(),
        };
        let (port, acceptor) = match (&extra_group, listener) {
            (Some(extra_group), _) => {
                extra_group.port.open(endpoint);
                (extra_group.port.clone(), None)
            }
            (None, listener) => {
                let listener = listener.expect("the first group listens");
                let port = PeerPort::new(listener.local_addr(), endpoint);
                let accepting = port.clone().accept(listener);
                (port, Some(host.spawn("replica-accept", accepting)))
            }
        };
        let (store_send, store_queue) = mpsc::unbounded_channel();
        let (done_send, done) = mpsc::unbounded_channel();
        let storage = Storage {
            host: host.clone(),
            store: Box::new(store),
            number,
            writes: writes.clone(),
            queue: store_queue,
            done: done_send.clone(),
        };
        let storage = host.spawn("replica-storage", storage.run());
        let disk_task = disk_machine.map(|machine| {
            let (send, queue) = mpsc::unbounded_channel();
            let task = DiskTask {
                host: host.clone(),
                machine,
                group: extra_group
                    .as_ref()
                    .map(|extra_group| extra_group.name.clone()),
                directory: config.directory.clone(),
                starts_again: starts_again.clone(),
                findings: findings.clone(),
                queue,
                done: done_send.clone(),
            };
            (send, host.spawn("replica-disk", task.run()))
        });
        let (disk_requests, disk_queue) = mpsc::channel(REQUESTS);
        let (applied_send, applied) = watch::channel(replica.state().applied());
        let (failed_send, failed) = watch::channel(None);
        let (cluster_send, cluster) = watch::channel(Arc::default());
        let announcer = has_epochs.then(|| {
            let announce = announce_epochs(
                port.clone(),
                hints.clone(),
                configured.clone(),
                cluster.clone(),
            );
            host.spawn("replica-epochs", announce)
        });
        let mut driver = Driver {
            announcer,
            findings: findings.clone(),
            comparison: Comparison::default(),
            diverged_at: None,
            version_checks: BTreeMap::new(),
            cluster: cluster_send,
            published_cluster: None,
            port: port.clone(),
            number,
            followed: extra_group.map(|extra_group| ClusterView::new(extra_group.cluster)),
            host: host.clone(),
            group: config.cluster,
            directory: config.directory,
            snapshot_chunk_bytes: config.snapshot_chunk_bytes,
            replica,
            waiters: BTreeMap::new(),
            requests: request_queue,
            disk_requests: disk_queue,
            disk_task,
            full_snapshot: None,
            files: FileWork::default(),
            standing: standing_send,
            arrivals,
            done,
            done_sender: done_send,
            outboxes,
            acks: Default::default(),
            store: store_send,
            storage: Some(storage),
            acceptor,
            applied: applied_send,
            failed: failed_send,
            timer: None,
            stats: StorageStatus::default(),
            timings: Arc::default(),
            slow_sync_logged_at: None,
            logged_leader: None,
            counters: BTreeMap::new(),
            observer,
            stopping: None,
            own_address,
            next_waiting_warning: None,
            is_rejected: false,
            started_at: now,
            settled_at,
            last,
            data_id,
            contradicted: None,
            is_new,
            starts_again: starts_again.clone(),
        };
        driver.record_durable(durable.0, durable.1);
        host.spawn("replica", driver.run());
        Ok(ReplicaHandle {
            host: host.clone(),
            identity: config.cluster,
            port,
            cluster,
            digesting: Arc::default(),
            starting: Arc::default(),
            requests,
            disk: DiskHandle {
                host,
                contains_panics,
                requests: disk_requests,
                standing,
                tasks: Default::default(),
                node,
            },
            applied,
            failed,
            starts_again,
            gossip,
            hints,
            writes,
            configured,
            files,
            findings,
        })
    }
}
