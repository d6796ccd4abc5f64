//! Recovery from a permanent loss of quorum: one node continues as a single-member cluster.

use crate::data_dir::{DataDir, DataDirError, Identity, Recovered};
use holdfast_host::{BoxFuture, Disk, Host, read_file, write_durably};
use holdfast_kv_core::Kv;
use holdfast_planted::planted;
use holdfast_replica::{
    GroupReaches, Reach, ReplicaHandle, StoreError, StoreOptions, reach, reach_of_groups,
    recover_with_commands,
};
use holdfast_tables::CallError;
use std::{io, path::Path, time::Duration};

/// An empty marker file in the data directory. It records that the directory was recovered and that invoices and
/// payouts have not been paused since.
const UNPAUSED: &str = "pause-after-recovery";
/// The number of attempts to pause invoices and payouts, and the interval between them.
const PAUSE_ATTEMPTS: u32 = 100;
const PAUSE_RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The amount by which a recovery advances the revision. The lost members may have handed out later revisions than this node
/// has, also as fencing tokens.
const SKIPPED_REVISIONS: u64 = 1_000_000_000;

/// The result of a recovery: a cluster with this node as its only member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alone {
    /// The node ID.
    pub node: u64,
    /// The index of the last log entry. All entries up to it are now committed.
    pub last_index: u64,
    /// The members before the recovery.
    pub members: Vec<u64>,
}

/// The reason a node cannot be recovered.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The directory contains no node data.
    #[error("{0}: not a node's data directory")]
    Nothing(String),
    /// The replica's files cannot be read.
    #[error("{data_dir}: {error}")]
    Store {
        /// The replica's directory.
        data_dir: String,
        /// The storage error.
        error: StoreError,
    },
}

/// Makes the node whose data is in `data_dir` the only member of its cluster. The directory must not be in use.
/// Afterwards, all entries in its log count as committed, the store's revision is a billion higher, and its history is
/// compacted. `random` becomes part of the recovery ID, which excludes nodes with older data. A node that was removed from
/// its cluster is rejected unless `may_be_removed` is set.
///
/// # Errors
/// [`RecoverError`]; the directory is left unchanged.
pub fn recover_alone(
    disk: &mut dyn Disk,
    data_dir: &Path,
    random: u64,
    may_be_removed: bool,
) -> Result<Alone, RecoverError> {
    let skip: fn(&Kv) -> _ = |store| store.skip_commands(SKIPPED_REVISIONS);
    let commands = (!planted!("recovery-repeats-revisions")).then_some(skip);
    let Some(identity) = Identity::find(disk, data_dir)? else {
        return Err(RecoverError::Nothing(data_dir.display().to_string()));
    };
    let mut locked = DataDir::open(disk, data_dir, &identity)?;
    let recovered = identity
        .clone()
        .after(locked.recovery().next(random))
        .recovered(Recovered::New);
    let mark = data_dir.join(UNPAUSED);
    let was_marked = is_unpaused(disk, data_dir);
    let result = write_durably(disk, data_dir, UNPAUSED, b"")
        .map_err(|error| DataDirError::Disk {
            path: mark.clone(),
            error,
        })
        .and_then(|()| locked.set_identity(disk, recovered))
        .map_err(RecoverError::DataDir)
        .and_then(|()| {
            in_store(&locked, |directory, options| {
                let initial_members = &identity.members;
                recover_with_commands(
                    disk,
                    directory,
                    options,
                    Kv::new(),
                    initial_members,
                    may_be_removed,
                    commands,
                )
            })
        });
    let result = match result {
        Err(error) => locked
            .set_identity(disk, identity.clone())
            .map_err(RecoverError::DataDir)
            .and(Err(error)),
        done => done,
    };
    if result.is_err() && !was_marked {
        // A leftover marker only pauses the services unnecessarily.
        let _ = disk.remove(&mark);
    }
    locked.close(disk);
    let (last_index, members) = result?;
    Ok(Alone {
        node: identity.node,
        last_index,
        members,
    })
}

/// Pauses invoices and payouts whenever the replica finds evidence of lost writes. Runs until it is aborted.
pub async fn pause_on_lost_writes<'a>(
    first: &ReplicaHandle<Kv>,
    data_dir: &Path,
    pause: impl Fn() -> BoxFuture<'a, Result<(), CallError>>,
) {
    let host = first.host();
    let mut evidence = first.lost_writes();
    if evidence.borrow().is_some() {
        evidence.mark_changed();
    }
    while evidence.changed().await.is_ok() {
        loop {
            // With the marker, the next start completes the pause.
            let owned_dir = data_dir.to_owned();
            let marked = host
                .blocking(move |disk| write_durably(disk, &owned_dir, UNPAUSED, b""))
                .await;
            if marked.is_ok() && pause_if_recovered(host, data_dir, &pause).await.is_ok() {
                break;
            }
            host.sleep(PAUSE_RETRY_INTERVAL).await;
        }
    }
}

/// Returns whether the marker file exists, or true if that cannot be determined.
fn is_unpaused(disk: &mut dyn Disk, data_dir: &Path) -> bool {
    let read = read_file(disk, &data_dir.join(UNPAUSED), 0);
    !read.is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Pauses invoices and payouts if the directory was recovered, because the lost members may have issued numbers and
/// sent money that this node has no record of. The pause is replicated through the log, so members that join later
/// pause too.
pub async fn pause_if_recovered<'a>(
    host: &Host,
    data_dir: &Path,
    pause: impl Fn() -> BoxFuture<'a, Result<(), CallError>>,
) -> Result<(), DataDirError> {
    let owned_dir = data_dir.to_owned();
    if !host
        .blocking(move |disk| is_unpaused(disk, &owned_dir))
        .await
    {
        return Ok(());
    }
    let failed = |error| DataDirError::Disk {
        path: data_dir.join(UNPAUSED),
        error,
    };
    for tried in 1.. {
        match pause().await {
            Ok(()) => break,
            Err(_) if tried < PAUSE_ATTEMPTS => host.sleep(PAUSE_RETRY_INTERVAL).await,
            Err(error) => {
                return Err(failed(io::Error::other(format!(
                    "cannot pause invoices and payouts: {error}"
                ))));
            }
        }
    }
    let owned_dir = data_dir.to_owned();
    let removed = host.blocking(move |disk| {
        disk.remove(&owned_dir.join(UNPAUSED))
            .and_then(|()| disk.sync_dir(&owned_dir))
    });
    removed.await.map_err(failed)
}

/// Returns the ID of the node whose data is in `data_dir`, and its log position. The directory must not be in use.
///
/// # Errors
/// [`RecoverError`]
pub fn data_of(disk: &mut dyn Disk, data_dir: &Path) -> Result<(u64, Reach), RecoverError> {
    with_data_dir(disk, data_dir, |disk, locked| {
        Ok((locked.identity().node, log_position_in(disk, locked)?))
    })
}

/// Returns the log positions of the other groups, such as the ledger's. The directory must not be in use.
///
/// # Errors
/// [`RecoverError`]
pub fn groups_of(disk: &mut dyn Disk, data_dir: &Path) -> Result<GroupReaches, RecoverError> {
    with_data_dir(disk, data_dir, |disk, locked| {
        in_store(locked, |first, options| {
            reach_of_groups(
                disk,
                first,
                options,
                Kv::new(),
                locked.members(),
                &locked.groups(),
            )
        })
    })
}

fn with_data_dir<T>(
    disk: &mut dyn Disk,
    data_dir: &Path,
    read: impl FnOnce(&mut dyn Disk, &DataDir) -> Result<T, RecoverError>,
) -> Result<T, RecoverError> {
    let Some(identity) = Identity::find(disk, data_dir)? else {
        return Err(RecoverError::Nothing(data_dir.display().to_string()));
    };
    let locked = DataDir::open(disk, data_dir, &identity)?;
    let found = read(disk, &locked);
    locked.close(disk);
    found
}

/// Returns the log position of the data in a directory.
pub(crate) fn log_position_in(
    disk: &mut dyn Disk,
    data_dir: &DataDir,
) -> Result<Reach, RecoverError> {
    in_store(data_dir, |directory, options| {
        reach(disk, directory, options, Kv::new(), data_dir.members())
    })
}

fn in_store<T>(
    data_dir: &DataDir,
    work: impl FnOnce(&Path, StoreOptions) -> Result<T, StoreError>,
) -> Result<T, RecoverError> {
    let directory = data_dir.replica();
    work(&directory, data_dir.identity().store_options()).map_err(|error| RecoverError::Store {
        data_dir: directory.display().to_string(),
        error,
    })
}
