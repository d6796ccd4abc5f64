//! Converts the configuration to the settings of the first group and its tables.

use crate::{Hooks, LaunchFailure};
use holdfast_cluster::{Catalog, config::Config, data_dir::DataDir, replica::MAX_COMMAND_BYTES};
use holdfast_host::Host;
use holdfast_replica::{ReplicaConfig, Settings};
use holdfast_tables::{Tables, TablesOptions};
use std::time::Duration;

/// Maximum size of the tables' page cache, in KiB.
const TABLES_CACHE_KIB: u32 = 16 << 10;
/// Timeout after which an unacknowledged snapshot chunk is sent again.
const SNAPSHOT_RETRY: Duration = Duration::from_secs(2);
/// The amount of log that a leader retains for a responsive follower, as a multiple of `raft.snapshot_bytes`.
const SNAPSHOTS_RETAINED: u64 = 4;

/// Opens the tables of the first group.
///
/// # Errors
/// [`LaunchFailure::Tables`]
pub async fn open_tables(
    host: &Host,
    catalog: &Catalog,
    data_dir: &DataDir,
    hooks: &Hooks,
) -> Result<Tables, LaunchFailure> {
    let options = TablesOptions {
        path: data_dir.tables(),
        cache_kib: TABLES_CACHE_KIB,
        witness: hooks.witness.clone(),
    };
    let path = options.path.display().to_string();
    let now = host.unix_time();
    let rng = host.rng("tables");
    let services = (catalog.tables)()
        .supervised_by(host.supervisor())
        .probed_by(host);
    let opened = host.blocking(move |disk| Tables::open(disk, now, services, options, rng));
    opened
        .await
        .map_err(|error| LaunchFailure::Tables { path, error })
}

/// Returns the configuration of the first group's replica.
pub fn replica_config(config: &Config, data_dir: &DataDir, hooks: &Hooks) -> ReplicaConfig {
    ReplicaConfig {
        cluster: config.group_of(data_dir.members()),
        listen: config.node.peer_listen,
        peers: config.members(),
        directory: data_dir.replica(),
        segment_bytes: config.raft.segment_bytes,
        snapshot_chunk_bytes: hooks.snapshot_chunk_bytes,
        settings: first_group_settings(config, data_dir.members(), hooks),
    }
}

/// Returns the timeouts and limits of a node's replica, for a cluster with these initial members.
pub fn first_group_settings(config: &Config, initial_members: &[u64], hooks: &Hooks) -> Settings {
    let nanos = |duration: Duration| duration.as_nanos() as u64;
    let raft = &config.raft;
    let limits = &config.limits;
    Settings {
        raft: holdfast_raft::Config {
            election_timeout: nanos(raft.election_timeout),
            heartbeat_interval: nanos(raft.heartbeat_interval),
            max_pending_reads: limits.pending_requests,
            pre_vote: raft.pre_vote,
            check_quorum: raft.check_quorum,
            lease_reads: raft.lease_reads,
            max_clock_drift_ppm: raft.max_clock_drift_ppm,
            ..holdfast_raft::Config::new(config.node.id, initial_members.to_vec())
        },
        max_command_bytes: MAX_COMMAND_BYTES,
        max_pending: limits.pending_requests,
        request_timeout: nanos(limits.request_timeout),
        snapshot_entries: raft.snapshot_entries,
        snapshot_bytes: raft.snapshot_bytes,
        keep_entries: raft.keep_entries,
        hold_bytes: raft.snapshot_bytes.saturating_mul(SNAPSHOTS_RETAINED),
        snapshot_retry: nanos(SNAPSHOT_RETRY),
        snapshot_window: hooks.snapshot_window,
    }
}
