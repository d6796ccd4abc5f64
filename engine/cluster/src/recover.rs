//! The way out when a majority of the members is lost for good: one node goes on alone.

use crate::folder::{DataFolder, FolderError, Identity, Recovered};
use holdfast_host::{BoxFuture, Disk, Host, read_file, write_durably};
use holdfast_kv::Kv;
use holdfast_replica::{
    GroupReaches, Reach, StoreError, StoreOptions, go_on_alone, reach, reach_of_groups,
};
use holdfast_tables::CallError;
use std::{io, path::Path, time::Duration};

/// The empty file in a data folder that says that it was recovered, and that invoices and payouts have not been paused since.
const UNPAUSED: &str = "pause-after-recovery";
/// The number of tries to pause them, and the time between two.
const PAUSE_TRIES: u32 = 100;
const PAUSE_AGAIN: Duration = Duration::from_millis(200);

/// The result of a recovery: a cluster of this one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alone {
    /// The node's number.
    pub node: u64,
    /// The last entry of its log; all up to it counts from now on.
    pub last_index: u64,
    /// The members before the recovery.
    pub members: Vec<u64>,
}

/// Why a node cannot go on alone.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// Its folder cannot be used.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// The folder holds no node's data.
    #[error("{0}: there is no data folder of a node")]
    Nothing(String),
    /// The replica's files in the folder cannot be read.
    #[error("{folder}: {error}")]
    Store {
        /// The folder.
        folder: String,
        /// Why.
        error: StoreError,
    },
}

/// Makes the node whose data `folder` holds the only member of its cluster. No process may use the folder. All entries
/// of its log count as committed afterwards. `random` becomes part of the recovery's id, which keeps out nodes that
/// have older data. A node that was removed from its cluster is refused unless `may_be_removed`.
///
/// # Errors
/// [`RecoverError`]; the folder is as it was.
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
                let founders = &identity.members;
                go_on_alone(
                    disk,
                    directory,
                    options,
                    Kv::new(),
                    founders,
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
        // If it stays, the services only pause without need.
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

/// In doubt, the answer is yes.
fn is_unpaused(disk: &mut dyn Disk, folder: &Path) -> bool {
    let read = read_file(disk, &folder.join(UNPAUSED), 0);
    !read.is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Pauses invoices and payouts if the folder was recovered: the lost members may have issued numbers and sent money that it does not know
/// of. It goes through the log, so that members who join later pause, too.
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
                    "invoices and payouts cannot be paused: {error}"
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

/// Tells which node's data `folder` holds, and how far they go. No process may use the folder.
///
/// # Errors
/// [`RecoverError`]
pub fn data_of(disk: &mut dyn Disk, folder: &Path) -> Result<(u64, Reach), RecoverError> {
    in_folder(disk, folder, |disk, taken| {
        Ok((taken.identity().node, reach_in(disk, taken)?))
    })
}

/// Tells how far the data of the other groups go, such as the ledger's. No process may use the folder.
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

/// How far the data in a folder go.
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
