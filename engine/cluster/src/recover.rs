//! Recovery from a permanent loss of quorum: one node continues as a single-member cluster.

use crate::folder::{DataFolder, FolderError, Identity, Recovered};
use holdfast_host::{BoxFuture, Disk, Host, read_file, write_durably};
use holdfast_kv::Kv;
use holdfast_replica::{
    GroupReaches, Reach, StoreError, StoreOptions, go_on_alone, reach, reach_of_groups,
};
use holdfast_tables::CallError;
use std::{io, path::Path, time::Duration};

/// An empty marker file in the data directory. It records that the directory was recovered and that invoices and
/// payouts have not been paused since.
const UNPAUSED: &str = "pause-after-recovery";
/// The number of attempts to pause invoices and payouts, and the interval between them.
const PAUSE_TRIES: u32 = 100;
const PAUSE_AGAIN: Duration = Duration::from_millis(200);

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
    Folder(#[from] FolderError),
    /// The directory contains no node data.
    #[error("{0}: not a node's data directory")]
    Nothing(String),
    /// The replica's files cannot be read.
    #[error("{folder}: {error}")]
    Store {
        /// The replica's directory.
        folder: String,
        /// The storage error.
        error: StoreError,
    },
}

/// Makes the node whose data is in `folder` the only member of its cluster. The directory must not be in use.
/// Afterwards, all entries in its log count as committed. `random` becomes part of the recovery ID, which excludes
/// nodes with older data. A node that was removed from its cluster is rejected unless `may_be_removed` is set.
///
/// # Errors
/// [`RecoverError`]; the directory is left unchanged.
pub fn recover_alone(
    disk: &mut dyn Disk,
    folder: &Path,
    random: u64,
    may_be_removed: bool,
) -> Result<Alone, RecoverError> {
    let Some(identity) = Identity::find(disk, folder)? else {
        return Err(RecoverError::Nothing(folder.display().to_string()));
    };
    let mut taken = DataFolder::open(disk, folder, &identity)?;
    let recovered = identity
        .clone()
        .after(taken.recovery().next(random))
        .recovered(Recovered::New);
    let (mark, was_marked) = (folder.join(UNPAUSED), is_unpaused(disk, folder));
    let result = write_durably(disk, folder, UNPAUSED, b"")
        .map_err(|error| FolderError::Disk {
            path: mark.clone(),
            error,
        })
        .and_then(|()| taken.identify(disk, recovered))
        .map_err(RecoverError::Folder)
        .and_then(|()| {
            in_store(&taken, |directory, options| {
                let initial_members = &identity.members;
                go_on_alone(
                    disk,
                    directory,
                    options,
                    Kv::new(),
                    initial_members,
                    may_be_removed,
                )
            })
        });
    let result = match result {
        Err(error) => taken
            .identify(disk, identity.clone())
            .map_err(RecoverError::Folder)
            .and(Err(error)),
        done => done,
    };
    if result.is_err() && !was_marked {
        // A leftover marker only pauses the services unnecessarily.
        let _ = disk.remove(&mark);
    }
    taken.close(disk);
    let (last_index, members) = result?;
    Ok(Alone {
        node: identity.node,
        last_index,
        members,
    })
}

/// Returns whether the marker file exists, or true if that cannot be determined.
fn is_unpaused(disk: &mut dyn Disk, folder: &Path) -> bool {
    let read = read_file(disk, &folder.join(UNPAUSED), 0);
    !read.is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Pauses invoices and payouts if the directory was recovered, because the lost members may have issued numbers and
/// sent money that this node has no record of. The pause is replicated through the log, so members that join later
/// pause too.
#[doc(hidden)]
pub async fn pause_money<'a>(
    host: &Host,
    folder: &Path,
    pause: impl Fn() -> BoxFuture<'a, Result<(), CallError>>,
) -> Result<(), FolderError> {
    let own = folder.to_owned();
    if !host.blocking(move |disk| is_unpaused(disk, &own)).await {
        return Ok(());
    }
    let failed = |error| FolderError::Disk {
        path: folder.join(UNPAUSED),
        error,
    };
    for tried in 1.. {
        match pause().await {
            Ok(()) => break,
            Err(_) if tried < PAUSE_TRIES => host.sleep(PAUSE_AGAIN).await,
            Err(error) => {
                return Err(failed(io::Error::other(format!(
                    "cannot pause invoices and payouts: {error}"
                ))));
            }
        }
    }
    let own = folder.to_owned();
    let removed = host.blocking(move |disk| {
        disk.remove(&own.join(UNPAUSED))
            .and_then(|()| disk.sync_dir(&own))
    });
    removed.await.map_err(failed)
}

/// Returns the ID of the node whose data is in `folder`, and its log position. The directory must not be in use.
///
/// # Errors
/// [`RecoverError`]
pub fn data_of(disk: &mut dyn Disk, folder: &Path) -> Result<(u64, Reach), RecoverError> {
    in_folder(disk, folder, |disk, taken| {
        Ok((taken.identity().node, reach_in(disk, taken)?))
    })
}

/// Returns the log positions of the other groups, such as the ledger's. The directory must not be in use.
///
/// # Errors
/// [`RecoverError`]
pub fn groups_of(disk: &mut dyn Disk, folder: &Path) -> Result<GroupReaches, RecoverError> {
    in_folder(disk, folder, |disk, taken| {
        in_store(taken, |first, options| {
            reach_of_groups(
                disk,
                first,
                options,
                Kv::new(),
                taken.members(),
                &taken.groups(),
            )
        })
    })
}

fn in_folder<T>(
    disk: &mut dyn Disk,
    folder: &Path,
    look: impl FnOnce(&mut dyn Disk, &DataFolder) -> Result<T, RecoverError>,
) -> Result<T, RecoverError> {
    let Some(identity) = Identity::find(disk, folder)? else {
        return Err(RecoverError::Nothing(folder.display().to_string()));
    };
    let taken = DataFolder::open(disk, folder, &identity)?;
    let found = look(disk, &taken);
    taken.close(disk);
    found
}

/// Returns the log position of the data in a directory.
pub(crate) fn reach_in(disk: &mut dyn Disk, folder: &DataFolder) -> Result<Reach, RecoverError> {
    in_store(folder, |directory, options| {
        reach(disk, directory, options, Kv::new(), folder.members())
    })
}

fn in_store<T>(
    folder: &DataFolder,
    work: impl FnOnce(&Path, StoreOptions) -> Result<T, StoreError>,
) -> Result<T, RecoverError> {
    let directory = folder.replica();
    work(&directory, folder.identity().store_options()).map_err(|error| RecoverError::Store {
        folder: directory.display().to_string(),
        error,
    })
}
