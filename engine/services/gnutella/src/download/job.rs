//! The task of one download. It executes the plan and is the only writer of its file.

use super::{
    fetch::Fetcher,
    plan::{Chunk, ChunkRequest, Plan, SourceError, SourceId},
    store::{Record, read_part},
};
use crate::{
    DownloadState, file_name, metrics::add, overlay::Attempt, search::Source, service::Shared,
    tasks::Signal,
};
use bytes::Bytes;
use holdfast_gnutella::Sha1;
use holdfast_host::{
    BoxFuture, Moment,
    race::{First, first},
};
use holdfast_planted::planted;
use sha1::Digest;
use std::{collections::BTreeMap, future::poll_fn, io, sync::Arc, task::Poll, time::Duration};
use tokio::sync::mpsc;

/// Interval between saves of the record.
const SAVE_EVERY: Duration = Duration::from_secs(2);
/// Initial backoff between searches for sources.
const INITIAL_SEARCH_BACKOFF: Duration = Duration::from_secs(3);
/// Maximum backoff between searches for sources.
const MAX_SEARCH_BACKOFF: Duration = Duration::from_secs(120);
/// Delay before the next search when the node has no peers.
const PEER_PAUSE: Duration = Duration::from_millis(500);
/// Maximum number of failed verifications, whether from a wrong hash or from chunks lost on disk.
const MAX_CHECKS: u32 = 100;

/// The result of a chunk request.
struct Fetched {
    chunk_request: ChunkRequest,
    fetcher: Box<Fetcher>,
    bytes: Result<Bytes, SourceError>,
    elapsed: Duration,
}

/// The reason why a job ended without completing its file.
enum StopReason {
    Cancelled,
    Failed(String),
}

impl From<io::Error> for StopReason {
    fn from(error: io::Error) -> StopReason {
        StopReason::Failed(format!("disk error: {error}"))
    }
}

pub(super) struct Job {
    shared: Arc<Shared>,
    hash: Sha1,
    name: Option<String>,
    cancel: Signal,
    offers: mpsc::Receiver<Source>,
    plan: Plan,
    idle: BTreeMap<SourceId, Box<Fetcher>>,
    fetching: Vec<BoxFuture<'static, Fetched>>,
    search_at: Moment,
    search_pause: Duration,
    has_searched: bool,
    progressed_at: Moment,
    saved_at: Moment,
    /// The file size most recently targeted. The record keeps the chunks for this size.
    size: Option<u64>,
}

impl Job {
    pub fn new(
        shared: Arc<Shared>,
        hash: Sha1,
        record: Record,
        cancel: Signal,
        offers: mpsc::Receiver<Source>,
    ) -> Job {
        let chunk_bytes = shared.section.chunk_bytes;
        let size = record
            .size
            .filter(|_| record.chunk_bytes == chunk_bytes && !record.chunks.is_empty());
        let chunks = record.chunks.iter().filter_map(|&(number, checksum)| {
            Some((
                number,
                Chunk {
                    source: None,
                    size: size?,
                    checksum,
                },
            ))
        });
        let mut plan = Plan::new(chunk_bytes, size, chunks.collect());
        shared
            .searches
            .sources_of(hash)
            .into_iter()
            .chain(record.sources)
            .for_each(|source| plan.offer(source));
        let now = shared.host.now();
        Job {
            shared,
            hash,
            name: record.name,
            cancel,
            offers,
            plan,
            idle: BTreeMap::new(),
            fetching: Vec::new(),
            search_at: now,
            search_pause: INITIAL_SEARCH_BACKOFF,
            has_searched: false,
            progressed_at: now,
            saved_at: Moment::ORIGIN,
            size,
        }
    }

    pub async fn run(mut self) {
        let shared = self.shared.clone();
        let hash = self.hash;
        let ended = self.download().await;
        self.fetching.clear();
        self.idle.clear();
        shared.overlay.end_hash_search(hash);
        if ended.is_err()
            && let Err(error) = self.save().await
        {
            tracing::warn!(%hash, %error, "failed to save Gnutella download state");
        }
        self.report();
        let record = self.record();
        shared.downloads.update(hash, |entry| {
            entry.running = None;
            entry.record = record;
            match ended {
                Ok(file) => {
                    tracing::info!(%hash, file, "Gnutella download complete");
                    entry.record = Record {
                        size: self.size,
                        file: Some(file),
                        ..Record::default()
                    };
                    entry.state = DownloadState::Done;
                    entry.reserved = entry.bytes;
                }
                Err(StopReason::Failed(error)) => {
                    tracing::warn!(%hash, error, "Gnutella download failed");
                    entry.state = DownloadState::Failed;
                    entry.error = Some(error);
                }
                Err(StopReason::Cancelled) => {
                    entry.state = DownloadState::Failed;
                    entry.error = Some("the download was cancelled".to_owned());
                }
            }
        });
    }

    async fn download(&mut self) -> Result<String, StopReason> {
        let shared = self.shared.clone();
        let host = self.shared.host.clone();
        self.search(host.now());
        let mut checks = 0;
        let mut turn = None;
        while checks < MAX_CHECKS {
            let now = host.now();
            self.choose(now);
            // A download takes a concurrency slot only while it has a source.
            if self.fetching.is_empty() && !self.plan.has_work(now) {
                turn = None;
            } else if turn.is_none() {
                shared
                    .downloads
                    .update(self.hash, |entry| entry.state = DownloadState::Queued);
                let First::Other(permit) =
                    first(self.cancel.raised(), shared.downloads.turns.acquire()).await
                else {
                    return Err(StopReason::Cancelled);
                };
                turn = Some(permit);
                self.progressed_at = self.progressed_at.saturating_add(host.now().since(now));
                continue;
            }
            if self.plan.is_complete() {
                checks += 1;
                match self.check().await? {
                    Some(file) => return Ok(file),
                    None => continue,
                }
            }
            while let Some(chunk_request) = self.plan.chunk_request(now) {
                self.begin(chunk_request);
            }
            if self.fetching.is_empty() {
                self.search(now);
            }
            self.report();
            let deadline = self
                .progressed_at
                .saturating_add(self.shared.section.download_timeout);
            if self.fetching.is_empty() && now >= deadline {
                return Err(StopReason::Failed(self.stall_reason()));
            }
            let idle = [self.search_at, deadline]
                .into_iter()
                .filter(|_| self.fetching.is_empty());
            let wake_at = idle.chain(self.plan.wake_at(now)).min();
            self.wait(wake_at.unwrap_or(now.saturating_add(MAX_SEARCH_BACKOFF)))
                .await?;
        }
        Err(StopReason::Failed(format!(
            "the file failed hash verification {MAX_CHECKS} times"
        )))
    }

    /// Chooses the target size among the sources whose file fits the quota, and reserves space for it.
    fn choose(&mut self, now: Moment) {
        let shared = self.shared.clone();
        shared
            .downloads
            .reserve(self.hash, shared.section.download_bytes, |available| {
                self.plan.limit(available);
                // Verify a complete file before trying another target.
                if !self.plan.is_complete() && self.plan.choose(now) {
                    self.fetching.clear();
                    self.idle.clear();
                }
                self.size = self.plan.target.map(|target| target.size).or(self.size);
                self.plan.extent()
            });
    }

    fn search(&mut self, now: Moment) {
        if now < self.search_at {
            return;
        }
        let mut pause = PEER_PAUSE;
        let attempt = if self.has_searched {
            Attempt::Again
        } else {
            Attempt::First
        };
        if self.shared.overlay.search_hash(self.hash, attempt) {
            self.has_searched = true;
            pause = self.search_pause;
            self.search_pause = (pause * 2).min(MAX_SEARCH_BACKOFF);
        }
        self.search_at = now.saturating_add(pause);
    }

    fn stall_reason(&self) -> String {
        let sources = self.plan.statuses();
        let notes = sources
            .iter()
            .filter_map(|source| Some(format!("{}: {}", source.address, source.note.as_ref()?)));
        match Vec::from_iter(notes.take(3)).join("; ") {
            notes if notes.is_empty() => "no source was found".to_owned(),
            notes => format!("failed to fetch the file ({notes})"),
        }
    }

    fn begin(&mut self, chunk_request: ChunkRequest) {
        let fetcher = self.idle.remove(&chunk_request.source);
        let mut fetcher = fetcher.unwrap_or_else(|| {
            Box::new(Fetcher::new(
                self.shared.clone(),
                self.hash,
                self.plan.source(chunk_request.source).clone(),
            ))
        });
        let host = self.shared.host.clone();
        let span = self.plan.span(chunk_request.chunk, chunk_request.size);
        self.fetching.push(Box::pin(async move {
            let began = host.now();
            let bytes = fetcher.fetch(span, chunk_request.size).await;
            Fetched {
                chunk_request,
                fetcher,
                bytes,
                elapsed: host.now().since(began),
            }
        }));
    }

    /// Waits for a chunk, a new source or the deadline, and handles the event.
    async fn wait(&mut self, until: Moment) -> Result<(), StopReason> {
        let fetching = &mut self.fetching;
        let offers = &mut self.offers;
        let next = poll_fn(|cx| {
            for at in 0..fetching.len() {
                if let Poll::Ready(fetched) = fetching[at].as_mut().poll(cx) {
                    drop(fetching.remove(at));
                    return Poll::Ready(First::One(fetched));
                }
            }
            offers.poll_recv(cx).map(First::Other)
        });
        let timer = self.shared.host.clock.sleep_until(until);
        match first(self.cancel.raised(), first(next, timer)).await {
            First::One(()) | First::Other(First::One(First::Other(None))) => {
                return Err(StopReason::Cancelled);
            }
            First::Other(First::One(First::One(fetched))) => self.take(fetched).await?,
            First::Other(First::One(First::Other(Some(source)))) => self.plan.offer(source),
            First::Other(First::Other(())) => {}
        }
        while let Ok(source) = self.offers.try_recv() {
            self.plan.offer(source);
        }
        Ok(())
    }

    async fn take(
        &mut self,
        Fetched {
            chunk_request,
            fetcher,
            bytes,
            elapsed,
        }: Fetched,
    ) -> io::Result<()> {
        let shared = self.shared.clone();
        let hash = self.hash;
        let now = shared.host.now();
        let bytes = match bytes {
            Ok(bytes) => bytes,
            Err(error) => {
                tracing::debug!(%hash, source = %self.plan.source(chunk_request.source).address, fault = ?error, "Gnutella source failed");
                self.plan.failed(chunk_request.source, error, now);
                return Ok(());
            }
        };
        add(&shared.counters.downloaded_bytes, bytes.len() as u64);
        self.idle.insert(chunk_request.source, fetcher);
        self.progressed_at = now;
        self.search_pause = INITIAL_SEARCH_BACKOFF;
        if !self
            .plan
            .arrived(chunk_request, crc32c::crc32c(&bytes), elapsed)
        {
            return Ok(());
        }
        let store = shared.downloads.store.clone();
        let (at, _) = self.plan.span(chunk_request.chunk, chunk_request.size);
        let written = shared
            .host
            .blocking(move |disk| store.write(disk, hash, at, &bytes))
            .await;
        written.inspect_err(|_| self.plan.lost(&[chunk_request.chunk]))?;
        if now.since(self.saved_at) >= SAVE_EVERY && !self.plan.is_complete() {
            self.save().await?;
        }
        Ok(())
    }

    /// Reads back and verifies the complete file. Returns its final name if the hash matches.
    async fn check(&mut self) -> Result<Option<String>, StopReason> {
        let shared = self.shared.clone();
        let hash = self.hash;
        self.fetching.clear();
        self.idle.clear();
        self.report();
        let size = self.size.expect("a complete file has a size");
        let mut hasher = sha1::Sha1::new();
        let mut lost = Vec::new();
        for number in 0..size.div_ceil(shared.section.chunk_bytes) {
            if self.cancel.is_raised() {
                return Err(StopReason::Cancelled);
            }
            let path = shared.downloads.store.partial(hash);
            let span = self.plan.span(number, size);
            let checksum;
            (hasher, checksum) = shared
                .host
                .blocking(move |disk| match read_part(disk, &path, span) {
                    Ok(bytes) => (hasher.chain_update(&bytes), Some(crc32c::crc32c(&bytes))),
                    Err(_) => (hasher, None),
                })
                .await;
            if checksum != self.plan.chunks.get(&number).map(|chunk| chunk.checksum) {
                lost.push(number);
            }
        }
        self.progressed_at = shared.host.now();
        if !lost.is_empty() {
            self.plan.lost(&lost);
            return Ok(None);
        }
        if Sha1(hasher.finalize().into()) != hash && !planted!("download-unchecked") {
            tracing::warn!(%hash, "Gnutella download failed hash verification; repairing from other sources");
            add(&shared.counters.wrong_hashes, 1);
            self.plan.refuted();
            let store = shared.downloads.store.clone();
            let extent = self.plan.extent();
            shared
                .host
                .blocking(move |disk| store.cut(disk, hash, extent))
                .await?;
            return Ok(None);
        }
        self.plan.confirmed();
        let store = shared.downloads.store.clone();
        let name = self.file_name();
        let _turn = shared.downloads.naming.lock().await;
        let finished = shared
            .host
            .blocking(move |disk| store.finish(disk, hash, size, &name))
            .await;
        // After a failed fsync, reads may return data that is not on disk.
        let all = Vec::from_iter(self.plan.chunks.keys().copied());
        Ok(Some(finished.inspect_err(|_| self.plan.lost(&all))?))
    }

    fn file_name(&self) -> String {
        let name = self
            .name
            .as_deref()
            .or(self.plan.name())
            .and_then(file_name);
        name.unwrap_or_else(|| self.hash.to_string())
    }

    fn record(&self) -> Record {
        let chunks = self
            .plan
            .chunks
            .iter()
            .filter(|(_, chunk)| Some(chunk.size) == self.size);
        Record {
            name: self.name.clone(),
            size: self.size,
            chunk_bytes: self.shared.section.chunk_bytes,
            chunks: chunks
                .map(|(number, chunk)| (*number, chunk.checksum))
                .collect(),
            sources: self.plan.usable().cloned().collect(),
            file: None,
        }
    }

    async fn save(&mut self) -> io::Result<()> {
        let store = self.shared.downloads.store.clone();
        let hash = self.hash;
        let record = self.record();
        let saved = self
            .shared
            .host
            .blocking(move |disk| store.save(disk, hash, &record))
            .await;
        self.saved_at = self.shared.host.now();
        saved
    }

    fn report(&self) {
        let state = match (self.plan.is_complete(), self.fetching.is_empty()) {
            (true, _) => DownloadState::Checking,
            (false, true) => DownloadState::Searching,
            (false, false) => DownloadState::Fetching,
        };
        let name = self.file_name();
        let sources = self.plan.statuses();
        self.shared.downloads.update(self.hash, |entry| {
            entry.state = state;
            entry.name = name;
            entry.sources = sources;
            entry.record.size = self.size;
            entry.bytes = self.plan.bytes;
        });
    }
}
