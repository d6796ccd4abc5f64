//! The directories, files and blobs that the node shares.

mod catalog;
mod error;
mod origin;
pub(crate) mod scan;
mod walk;

pub(crate) use catalog::{Catalog, Item};
pub use origin::BlobStore;
pub(crate) use origin::Origin;

use crate::{
    Error, Gnutella, Settings, ShareStatus, SharedEntry, StartError,
    service::Shared,
    stored,
    tasks::{lock, until},
};
use error::ShareError;
use holdfast_gnutella::MAX_FILES;
use holdfast_host::{Disk, write_durably};
use holdfast_planted::planted;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::PathBuf,
    sync::{Arc, Mutex},
};
use tokio::sync::Notify;
use walk::{MARK, Skipped, check_root};

const SHARES: &str = "shares";
const MAX_SHARES: usize = 1_000;

/// A path or blob that a user shares.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Share {
    /// A file, or a directory with everything below it.
    Path(PathBuf),
    /// A blob under a name.
    Blob {
        /// Its id in the [`BlobStore`].
        id: String,
        /// The file name that searches find.
        name: String,
    },
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Share::Path(path) => path.display().fmt(f),
            Share::Blob { id, .. } => write!(f, "blob {id}"),
        }
    }
}

/// The result of a share's last scan. The items are sorted by origin.
#[derive(Default)]
struct Scanned {
    items: Arc<[Item]>,
    skipped: Skipped,
    /// The reason why the share itself cannot be read.
    fault: Option<String>,
    unhashed_bytes: u64,
    /// The number of the last scan request completed for this share.
    round: u64,
}

#[derive(Default)]
struct State {
    all: BTreeMap<Share, Scanned>,
    catalog: Arc<Catalog>,
    /// Whether the catalog reflects all scan results.
    is_published: bool,
    /// Whether an upload found a changed file.
    is_stale: bool,
    /// The error from loading the list of added shares. Cleared when a user edits the list.
    lost: Option<String>,
    /// The numbers of the last scan requested and the last scan completed.
    requested: u64,
    done: u64,
}

pub(crate) struct Shares {
    state: Mutex<State>,
    changed: Notify,
    configured: BTreeSet<Share>,
    /// The shares that users added. The lock is held while they are saved.
    added: tokio::sync::Mutex<BTreeSet<Share>>,
    /// Held while a catalog is built, so that an older one never replaces a newer one.
    publishing: tokio::sync::Mutex<()>,
    markers: Arc<[String]>,
}

impl Shares {
    pub fn open(disk: &mut dyn Disk, settings: &Settings) -> Result<Shares, StartError> {
        let directory = &settings.directory;
        let path = settings.directory.join(SHARES);
        if disk.describe(&directory.join(MARK)).is_err() {
            let marked = disk
                .create_dir(directory)
                .and_then(|()| write_durably(disk, directory, MARK, b""));
            marked.map_err(|error| StartError::Disk {
                path: directory.clone(),
                error,
            })?;
        }
        let added = stored::load::<BTreeSet<Share>>(disk, &path);
        let added = added.map_err(|error| StartError::Disk {
            path: path.clone(),
            error,
        })?;
        let lost = added.is_none().then(|| {
            format!(
                "{}: the file is corrupt; shares added by users are no longer offered. Add them again",
                path.display()
            )
        });
        let added = added.unwrap_or_default();
        let directories = settings.section.directories.iter();
        let configured =
            BTreeSet::from_iter(directories.map(|path| Share::Path(path.components().collect())));
        let all = configured
            .union(&added)
            .map(|share| (share.clone(), Scanned::default()));
        Ok(Shares {
            state: Mutex::new(State {
                all: all.collect(),
                is_published: true,
                requested: 1,
                lost,
                ..State::default()
            }),
            changed: Notify::new(),
            configured,
            added: added.into(),
            publishing: tokio::sync::Mutex::default(),
            markers: settings.private_signs.clone().into(),
        })
    }

    pub fn catalog(&self) -> Arc<Catalog> {
        lock(&self.state).catalog.clone()
    }

    /// Returns the problems with shares that need an operator's attention.
    pub fn warnings(&self) -> Vec<String> {
        let state = lock(&self.state);
        let unreadable = state.all.iter().filter_map(|(share, scanned)| {
            Some(format!(
                "{share} cannot be shared: {}",
                scanned.fault.as_ref()?
            ))
        });
        state.lost.clone().into_iter().chain(unreadable).collect()
    }

    /// Requests a scan soon, because a file has changed since it was hashed.
    pub fn note_stale(&self) {
        lock(&self.state).is_stale = true;
        self.changed.notify_waiters();
    }
}

/// Returns a warning for each configured directory that cannot be shared.
pub fn check_directories(
    disk: &mut dyn Disk,
    directories: &[PathBuf],
    private_signs: &[String],
) -> Vec<String> {
    let failure = |root: &PathBuf| {
        Some(format!(
            "gnutella.folders: {} cannot be shared: {}",
            root.display(),
            check_root(disk, root, private_signs).err()?
        ))
    };
    directories.iter().filter_map(failure).collect()
}

/// Publishes the latest scan results for searches and uploads.
async fn publish(shared: &Shared) {
    let _turn = shared.shares.publishing.lock().await;
    let lists = {
        let mut state = lock(&shared.shares.state);
        if std::mem::replace(&mut state.is_published, true) {
            return;
        }
        Vec::from_iter(state.all.values().map(|scanned| scanned.items.clone()))
    };
    let build = move || {
        // Shares may overlap.
        let mut seen = BTreeSet::new();
        let items = lists.iter().flat_map(|list| list.iter());
        let mut items = items.filter(|item| seen.insert((&item.origin, &item.file.name)));
        let catalog = Catalog::new(items.by_ref().take(MAX_FILES).cloned().collect());
        (catalog.library(), catalog, items.count())
    };
    let (library, catalog, left_out) = shared.host.blocking(move |_| build()).await;
    tracing::info!(
        files = catalog.items.len(),
        bytes = catalog.bytes,
        "published Gnutella shares"
    );
    if left_out > 0 {
        tracing::warn!(left_out, "Gnutella shares at most {MAX_FILES} files");
    }
    lock(&shared.shares.state).catalog = Arc::new(catalog);
    shared.overlay.set_library(library);
}

/// Changes the shares that users added, on the disk and then in memory.
async fn edit(
    shared: &Shared,
    change: impl FnOnce(&mut BTreeSet<Share>) -> Result<(), Error>,
) -> Result<(), Error> {
    let shares = &shared.shares;
    let mut added = shares.added.lock().await;
    let mut edited = added.clone();
    change(&mut edited)?;
    let must_save = edited != *added || lock(&shares.state).lost.is_some();
    if must_save && !planted!("shares-unsaved") {
        let directory = shared.directory.clone();
        let copy = edited.clone();
        let saved = shared
            .host
            .blocking(move |disk| stored::save(disk, &directory, SHARES, &copy));
        saved
            .await
            .map_err(|error| Error::Disk(format!("failed to save the share list: {error}")))?;
    }
    let mut state = lock(&shares.state);
    for share in added
        .difference(&edited)
        .filter(|share| !shares.configured.contains(share))
    {
        state.all.remove(share);
        state.is_published = false;
    }
    for share in &edited {
        state.all.entry(share.clone()).or_default();
    }
    state.requested += 1;
    state.lost = None;
    *added = edited;
    shares.changed.notify_waiters();
    Ok(())
}

async fn check(shared: &Shared, share: &Share) -> Result<(), ShareError> {
    match share.clone() {
        Share::Path(root) => {
            let markers = shared.shares.markers.clone();
            shared
                .host
                .blocking(move |disk| check_root(disk, &root, &markers))
                .await
        }
        Share::Blob { name, .. } if crate::file_name(&name).as_ref() != Some(&name) => {
            Err(ShareError::BlobName(name))
        }
        Share::Blob { id, .. } => {
            origin::blobs(shared)?.size(&id).await?;
            Ok(())
        }
    }
}

/// Returns whether two shares have the same path, or the same blob under any name.
fn is_same(left: &Share, other: &Share) -> bool {
    match (left, other) {
        (Share::Blob { id: left, .. }, Share::Blob { id: other, .. }) => left == other,
        _ => left == other,
    }
}

impl Gnutella {
    /// Adds a persistent share and starts a scan, which [`scanned`](Self::scanned) waits for. Sharing a blob again
    /// replaces its name.
    pub async fn share(&self, share: Share) -> Result<(), Error> {
        let share = match share {
            Share::Path(path) => Share::Path(path.components().collect()),
            blob => blob,
        };
        let checked = check(self.shared(), &share).await;
        checked.map_err(|reason| Error::Invalid(format!("{share} cannot be shared: {reason}")))?;
        self.run_to_completion(|shared| async move {
            edit(&shared, |added| {
                added.retain(|known| !is_same(known, &share));
                if added.len() >= MAX_SHARES {
                    return Err(Error::Full(format!(
                        "share limit of {MAX_SHARES} reached: share a common parent directory instead"
                    )));
                }
                added.extend((!shared.shares.configured.contains(&share)).then_some(share));
                Ok(())
            })
            .await
        })
        .await
    }

    /// Removes a share. Its files are no longer offered when this returns. The name of a blob is ignored.
    pub async fn unshare(&self, share: Share) -> Result<(), Error> {
        if self.shared().shares.configured.contains(&share) {
            return Err(Error::NotReady(format!(
                "{share} is set in `gnutella.folders`: remove it there and restart the node"
            )));
        }
        self.run_to_completion(|shared| async move {
            edit(&shared, |added| {
                let known = added.iter().find(|known| is_same(known, &share)).cloned();
                added.remove(
                    &known.ok_or_else(|| Error::NotFound(format!("{share} is not shared")))?,
                );
                Ok(())
            })
            .await?;
            publish(&shared).await;
            Ok(())
        })
        .await
    }

    /// Waits until all scans requested so far are complete.
    pub async fn scanned(&self) {
        let shares = &self.shared().shares;
        let requested = lock(&shares.state).requested;
        until(&shares.changed, || {
            (lock(&shares.state).done >= requested).then_some(())
        })
        .await;
    }

    /// Lists the shares.
    pub fn shares(&self) -> Vec<ShareStatus> {
        let shares = &self.shared().shares;
        let state = lock(&shares.state);
        let status = |(share, scanned): (&Share, &Scanned)| {
            let (path, blob, name) = match share.clone() {
                Share::Path(path) => (Some(path.display().to_string()), None, None),
                Share::Blob { id, name } => (None, Some(id), Some(name)),
            };
            ShareStatus {
                path,
                blob,
                name,
                is_configured: shares.configured.contains(share),
                is_scanning: scanned.round < state.requested,
                unhashed_bytes: scanned.unhashed_bytes,
                files: scanned.items.len() as u64,
                bytes: scanned.items.iter().map(|item| item.file.size).sum(),
                skipped: scanned.skipped.count,
                reasons: scanned.skipped.reasons.clone(),
            }
        };
        state.all.iter().map(status).collect()
    }

    /// Lists at most `limit` of the offered files, beginning at an index.
    pub fn files(&self, from: usize, limit: usize) -> Vec<SharedEntry> {
        let catalog = self.shared().shares.catalog();
        let entry = |(index, item): (usize, &Item)| SharedEntry {
            index: index as u64,
            name: item.file.name.clone(),
            size: item.file.size,
            hash: item.file.sha1.to_string(),
        };
        catalog
            .items
            .iter()
            .enumerate()
            .skip(from)
            .take(limit)
            .map(entry)
            .collect()
    }
}
