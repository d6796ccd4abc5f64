//! Downloads by hash.

mod fetch;
mod job;
mod plan;
mod store;

pub(crate) use store::{FINISHED, read_part};

use crate::{
    DownloadState, DownloadStatus, Error, Gnutella, Settings, SourceStatus, StartError, file_name,
    search::Source,
    service::Shared,
    tasks::{Signal, lock, until},
};
use holdfast_gnutella::Sha1;
use holdfast_host::Disk;
use holdfast_planted::planted;
use job::Job;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};
use store::{Record, Store};
use tokio::sync::{Notify, Semaphore, mpsc};

/// Maximum number of downloads that a node keeps, and that run concurrently.
const MAX_DOWNLOADS: usize = 1_000;
const MAX_RUNNING: usize = 8;
/// Maximum number of new sources queued for a download's task.
const MAX_OFFERS: usize = 64;

struct Running {
    cancel: Signal,
    offers: mpsc::Sender<Source>,
}

struct Entry {
    record: Record,
    state: DownloadState,
    name: String,
    bytes: u64,
    /// The bytes of the quota reserved for this download.
    reserved: u64,
    sources: Vec<SourceStatus>,
    error: Option<String>,
    running: Option<Running>,
}

impl Entry {
    fn new(hash: Sha1, record: Record) -> Entry {
        let size = record.size.unwrap_or(0);
        let (state, bytes) = match record.file {
            Some(_) => (DownloadState::Done, size),
            None => (
                DownloadState::Queued,
                (record.chunks.len() as u64 * record.chunk_bytes).min(size),
            ),
        };
        let name = record.name.clone().unwrap_or_else(|| hash.to_string());
        Entry {
            record,
            state,
            name,
            bytes,
            reserved: size,
            sources: Vec::new(),
            error: None,
            running: None,
        }
    }
}

pub(crate) struct Downloads {
    store: Store,
    all: Mutex<BTreeMap<Sha1, Entry>>,
    changed: Notify,
    turns: Semaphore,
    /// Held while a download is added or removed.
    editing: tokio::sync::Mutex<()>,
    /// Held while a file is renamed to its final name.
    naming: tokio::sync::Mutex<()>,
}

impl Downloads {
    pub fn open(disk: &mut dyn Disk, settings: &Settings) -> Result<Downloads, StartError> {
        let store = Store {
            directory: settings.directory.clone(),
        };
        let records = store.open(disk).map_err(|error| StartError::Disk {
            path: store.directory.clone(),
            error,
        })?;
        let all = records
            .into_iter()
            .map(|(hash, record)| (hash, Entry::new(hash, record)));
        Ok(Downloads {
            store,
            all: Mutex::new(all.collect()),
            changed: Notify::new(),
            turns: Semaphore::new(MAX_RUNNING),
            editing: tokio::sync::Mutex::default(),
            naming: tokio::sync::Mutex::default(),
        })
    }

    /// Offers a source to the running download of its file, if any.
    pub fn offer(&self, hash: Sha1, source: &Source) {
        if let Some(running) = lock(&self.all)
            .get(&hash)
            .and_then(|entry| entry.running.as_ref())
        {
            // If the queue is full, the download already has as many sources as it can use.
            let _ = running.offers.try_send(source.clone());
        }
    }

    fn update(&self, hash: Sha1, change: impl FnOnce(&mut Entry)) {
        lock(&self.all).get_mut(&hash).map(change);
        self.changed.notify_waiters();
    }

    /// Calls `take` with the quota left by the other downloads, and reserves the number of bytes that it returns.
    fn reserve(&self, hash: Sha1, quota: u64, take: impl FnOnce(u64) -> u64) {
        let mut all = lock(&self.all);
        let others = all.iter().filter(|(other, _)| **other != hash);
        let reserved = take(others.fold(quota, |available, (_, entry)| {
            available.saturating_sub(entry.reserved)
        }));
        all.entry(hash)
            .and_modify(|entry| entry.reserved = reserved);
    }

    /// Signals all tasks to save their state and exit.
    pub fn cancel_all(&self) {
        let all = lock(&self.all);
        all.values()
            .filter_map(|entry| entry.running.as_ref())
            .for_each(|running| running.cancel.raise());
    }

    pub async fn all_ended(&self) {
        let is_over = || {
            lock(&self.all)
                .values()
                .all(|entry| entry.running.is_none())
        };
        until(&self.changed, || is_over().then_some(())).await;
    }

    pub fn count(&self, state: DownloadState) -> usize {
        lock(&self.all)
            .values()
            .filter(|entry| entry.state == state)
            .count()
    }

    fn status(&self, hash: Sha1, entry: &Entry) -> DownloadStatus {
        let file = entry.record.file.as_ref();
        DownloadStatus {
            hash: hash.to_string(),
            name: file.unwrap_or(&entry.name).clone(),
            state: entry.state,
            size: entry.record.size,
            bytes: entry.bytes,
            path: file.map(|name| self.store.finished(name).display().to_string()),
            error: entry.error.clone(),
            sources: entry.sources.clone(),
        }
    }
}

/// Starts a task for each queued download that has none.
pub(crate) fn resume(shared: &Arc<Shared>) {
    let mut starting = Vec::new();
    for (hash, entry) in lock(&shared.downloads.all).iter_mut() {
        if entry.state == DownloadState::Queued
            && entry.running.is_none()
            && !shared.stop.is_raised()
        {
            let cancel = Signal::default();
            let (offers, offered) = mpsc::channel(MAX_OFFERS);
            entry.running = Some(Running {
                cancel: cancel.clone(),
                offers,
            });
            starting.push((*hash, entry.record.clone(), cancel, offered));
        }
    }
    for (hash, record, cancel, offered) in starting {
        let job = Job::new(shared.clone(), hash, record, cancel, offered);
        drop(shared.host.spawn("gnutella-download", job.run()));
    }
}

fn unknown(hash: Sha1) -> Error {
    Error::NotFound(format!("download {hash} not found on this node"))
}

/// Drops the downloads whose files were deleted externally, which frees their quota and lets them be fetched again.
async fn forget_deleted(shared: &Shared) -> Result<(), Error> {
    let downloads = &shared.downloads;
    let file = |(hash, entry): (&Sha1, &Entry)| Some((*hash, entry.record.file.clone()?));
    let store = downloads.store.clone();
    let finished = lock(&downloads.all).iter().filter_map(file).collect();
    let gone = shared
        .host
        .blocking(move |disk| store.forget_deleted(disk, finished))
        .await;
    let gone =
        gone.map_err(|error| Error::Disk(format!("{}: {error}", shared.directory.display())))?;
    lock(&downloads.all).retain(|hash, _| !gone.contains(hash));
    Ok(())
}

async fn add(shared: Arc<Shared>, hash: Sha1, name: Option<String>) -> Result<(), Error> {
    let downloads = &shared.downloads;
    let _turn = downloads.editing.lock().await;
    forget_deleted(&shared).await?;
    let known = lock(&downloads.all)
        .get(&hash)
        .map(|entry| (entry.state, entry.record.clone()));
    let mut record = match known {
        Some((DownloadState::Failed, record)) => record,
        Some(_) => return Ok(()),
        None if lock(&downloads.all).len() >= MAX_DOWNLOADS => {
            return Err(Error::Full(format!(
                "download limit of {MAX_DOWNLOADS} reached: remove some downloads"
            )));
        }
        None => Record::default(),
    };
    record.name = name.or(record.name);
    if !planted!("queued-download-unsaved") {
        let store = downloads.store.clone();
        let copy = record.clone();
        let saved = shared
            .host
            .blocking(move |disk| store.save(disk, hash, &copy))
            .await;
        saved.map_err(|error| Error::Disk(format!("failed to save the download: {error}")))?;
    }
    lock(&downloads.all).insert(hash, Entry::new(hash, record));
    resume(&shared);
    Ok(())
}

async fn remove(shared: Arc<Shared>, hash: Sha1) -> Result<(), Error> {
    let downloads = &shared.downloads;
    let _turn = downloads.editing.lock().await;
    let file = until(&downloads.changed, || {
        match lock(&downloads.all).get(&hash) {
            None => Some(Err(unknown(hash))),
            Some(Entry {
                running: Some(running),
                ..
            }) => {
                running.cancel.raise();
                None
            }
            Some(entry) => Some(Ok(entry.record.file.clone())),
        }
    });
    let store = downloads.store.clone();
    let file = file.await?;
    let removed = shared
        .host
        .blocking(move |disk| store.remove(disk, hash, file.as_deref()))
        .await;
    removed.map_err(|error| Error::Disk(format!("failed to remove the download: {error}")))?;
    lock(&downloads.all).remove(&hash);
    downloads.changed.notify_waiters();
    Ok(())
}

impl Gnutella {
    /// Starts a download, or retries a failed one. Without `name`, the file gets the most common name among its
    /// sources.
    pub async fn download(&self, hash: Sha1, name: Option<&str>) -> Result<DownloadStatus, Error> {
        let name = name.and_then(file_name);
        self.run_to_completion(|shared| add(shared, hash, name))
            .await?;
        self.download_status(hash)
    }

    /// Returns the state of a download.
    pub fn download_status(&self, hash: Sha1) -> Result<DownloadStatus, Error> {
        let downloads = &self.shared().downloads;
        let all = lock(&downloads.all);
        all.get(&hash)
            .map(|entry| downloads.status(hash, entry))
            .ok_or_else(|| unknown(hash))
    }

    /// Waits until a download is done or has failed.
    pub async fn download_ended(&self, hash: Sha1) -> Result<DownloadStatus, Error> {
        until(&self.shared().downloads.changed, || {
            match self.download_status(hash) {
                Ok(status) if !status.state.is_over() => None,
                ended => Some(ended),
            }
        })
        .await
    }

    /// Lists at most `limit` downloads, ordered by hash.
    pub fn downloads(&self, after: Option<Sha1>, limit: usize) -> Vec<DownloadStatus> {
        let downloads = &self.shared().downloads;
        let all = lock(&downloads.all);
        let later = all.iter().filter(|(hash, _)| Some(**hash) > after);
        later
            .take(limit)
            .map(|(hash, entry)| downloads.status(*hash, entry))
            .collect()
    }

    /// Stops a download, and deletes its file.
    pub async fn remove_download(&self, hash: Sha1) -> Result<(), Error> {
        self.run_to_completion(|shared| remove(shared, hash)).await
    }
}
