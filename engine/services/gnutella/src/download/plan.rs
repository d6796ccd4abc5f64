//! Decides which chunk of a file to fetch from which source. Performs no I/O.
//!
//! The hash covers only the whole file, so a corrupt chunk is detected only at the end. The plan first fetches from
//! several sources. If the hash does not match, it completes the file from one source at a time, keeping that source's
//! chunks. Each further mismatch identifies one bad source. If sources disagree on the size, the smallest is tried
//! first, so a false size never costs more than the real file.

use crate::{SourceState, SourceStatus, search::Source};
use holdfast_host::Moment;
use std::{collections::BTreeMap, time::Duration};

/// Maximum number of sources that a download tracks, and that it uses concurrently.
const MAX_SOURCES: usize = 64;
const PARALLEL: usize = 4;
/// Maximum number of checksums kept as evidence of the data that one source sent.
const MAX_EVIDENCE: usize = 4096;
/// After this many consecutive failures, a source is dropped until a search finds it again.
const MAX_FAILURES: u32 = 5;
/// A sole source that takes this long for one chunk is replaced by a faster one.
const SLOW: Duration = Duration::from_secs(10);
/// For this long after a size is chosen, a source that has failed cannot switch the download to another size.
const SETTLED: Duration = Duration::from_secs(60);

pub(super) type SourceId = u64;

/// A chunk on disk.
#[derive(Clone, Copy, Debug)]
pub(super) struct Chunk {
    /// `None` for a chunk from before a restart.
    pub source: Option<SourceId>,
    /// The file size reported by the chunk's source.
    pub size: u64,
    pub checksum: u32,
}

/// The reason why a source did not deliver a chunk.
#[derive(Clone, Debug)]
pub(super) enum SourceError {
    Busy(Duration),
    /// The source does not have the file.
    Gone(String),
    /// The file's size differs from the size in the query hit.
    Size(u64),
    Failed(String),
}

/// A request for one chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ChunkRequest {
    pub source: SourceId,
    pub chunk: u64,
    pub size: u64,
}

struct TrackedSource {
    source: Source,
    size: u64,
    state: SourceState,
    note: Option<String>,
    rests_until: Moment,
    failures: u32,
    fetching: Option<u64>,
    /// The time that its last chunk took to fetch.
    pace: Duration,
    bytes: u64,
    evidence: BTreeMap<u64, u32>,
}

impl TrackedSource {
    fn is_out(&self) -> bool {
        matches!(self.state, SourceState::Gone | SourceState::Lied)
    }

    fn is_ready(&self, now: Moment) -> bool {
        !self.is_out() && self.rests_until <= now
    }
}

/// The download's target: the file size and, if restricted to one source, that source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Target {
    pub size: u64,
    only: Option<SourceId>,
}

pub(super) struct Plan {
    chunk_bytes: u64,
    sources: BTreeMap<SourceId, TrackedSource>,
    next_id: SourceId,
    pub chunks: BTreeMap<u64, Chunk>,
    pub target: Option<Target>,
    aimed_at: Moment,
    /// All chunks before this index are present and valid for the target.
    cursor: u64,
    /// The downloaded bytes that are valid for the target.
    pub bytes: u64,
    /// Whether chunks from several sources have produced a hash mismatch.
    is_wary: bool,
}

impl Plan {
    pub fn new(chunk_bytes: u64, size: Option<u64>, chunks: BTreeMap<u64, Chunk>) -> Plan {
        let mut plan = Plan {
            chunk_bytes,
            sources: BTreeMap::new(),
            next_id: 0,
            chunks,
            target: None,
            aimed_at: Moment::ORIGIN,
            cursor: 0,
            bytes: 0,
            is_wary: false,
        };
        plan.set_target(size.map(|size| Target { size, only: None }));
        plan
    }

    /// Returns a chunk's start offset and exclusive end offset.
    pub fn span(&self, chunk: u64, size: u64) -> (u64, u64) {
        let start = chunk.saturating_mul(self.chunk_bytes).min(size);
        (start, start.saturating_add(self.chunk_bytes).min(size))
    }

    pub fn source(&self, id: SourceId) -> &Source {
        &self.sources[&id].source
    }

    /// Adds a source from a query hit. A dropped source is retried, unless it sent false data.
    pub fn offer(&mut self, source: Source) {
        let is_twin = |known: &TrackedSource| known.source.is_same_host(&source);
        if self
            .sources
            .values()
            .any(|known| is_twin(known) && known.state == SourceState::Lied)
        {
            return;
        }
        if let Some(known) = self
            .sources
            .values_mut()
            .find(|known| is_twin(known) && known.source.size == source.size)
        {
            if known.state == SourceState::Gone {
                known.state = SourceState::Failing;
            }
            known.source = source;
            return;
        }
        if self.sources.len() >= MAX_SOURCES {
            let out = self.sources.iter().filter(|(_, known)| known.is_out());
            let Some((&id, _)) = out.min_by_key(|(_, known)| known.state == SourceState::Lied)
            else {
                return;
            };
            self.sources.remove(&id);
        }
        let known = TrackedSource {
            size: source.size,
            source,
            state: SourceState::Ready,
            note: None,
            rests_until: Moment::ORIGIN,
            failures: 0,
            fetching: None,
            pace: Duration::ZERO,
            bytes: 0,
            evidence: BTreeMap::new(),
        };
        self.sources.insert(self.next_id, known);
        self.next_id += 1;
    }

    fn has(&self, target: Target, chunk: u64) -> bool {
        let serves = |chunk: &Chunk| {
            chunk.size == target.size && (target.only.is_none() || chunk.source == target.only)
        };
        self.chunks.get(&chunk).is_some_and(serves)
    }

    fn set_target(&mut self, target: Option<Target>) {
        self.target = target;
        self.cursor = 0;
        self.bytes = 0;
        self.sources
            .values_mut()
            .for_each(|known| known.fetching = None);
        if let Some(target) = target {
            let stored = self.chunks.keys().filter(|chunk| self.has(target, **chunk));
            self.bytes = stored
                .map(|chunk| self.span(*chunk, target.size))
                .map(|(start, end)| end - start)
                .sum();
        }
    }

    /// Drops the sources whose file is larger than `available`.
    pub fn limit(&mut self, available: u64) {
        for known in self
            .sources
            .values_mut()
            .filter(|known| known.size > available && !known.is_out() && known.fetching.is_none())
        {
            known.state = SourceState::Gone;
            known.note = Some(format!(
                "the file is {} bytes, but only {available} are free under `gnutella.download_bytes`; free space with \
                 `engine gnutella downloads --remove`",
                known.size
            ));
        }
    }

    /// Chooses the size and the sources. Returns true if that cancels the requests in flight.
    pub fn choose(&mut self, now: Moment) -> bool {
        let ready = || self.sources.iter().filter(|(_, known)| known.is_ready(now));
        let working = self
            .target
            .map(|target| target.size)
            .filter(|size| ready().any(|(_, known)| known.size == *size));
        let is_settled = working.is_some() && now.since(self.aimed_at) < SETTLED;
        let counts = |known: &TrackedSource| {
            !is_settled || known.failures == 0 || Some(known.size) == working
        };
        let Some(size) = ready()
            .filter(|(_, known)| counts(known))
            .map(|(_, known)| known.size)
            .min()
        else {
            return false;
        };
        let fit = || ready().filter(|(_, known)| known.size == size);
        let present =
            fit().find(|(id, _)| self.target.is_some_and(|target| target.only == Some(**id)));
        let only = if !self.is_wary {
            None
        } else if let Some((_, current)) = present {
            let has_faster =
                current.pace >= SLOW && fit().any(|(_, other)| other.pace * 4 < current.pace);
            if has_faster {
                fit().min_by_key(|(_, known)| known.pace)
            } else {
                present
            }
        } else {
            fit().min_by_key(|(_, known)| (known.failures, std::cmp::Reverse(known.bytes)))
        };
        let target = Some(Target {
            size,
            only: only.map(|(id, _)| *id),
        });
        let is_new = target != self.target;
        if is_new {
            self.set_target(target);
            self.aimed_at = now;
        }
        is_new
    }

    /// Returns whether there is a file to verify or a source that is ready.
    pub fn has_work(&self, now: Moment) -> bool {
        self.is_complete() || self.sources.values().any(|known| known.is_ready(now))
    }

    pub fn is_complete(&self) -> bool {
        self.target.is_some_and(|target| self.bytes == target.size)
    }

    /// Returns the next chunk to fetch. Near the end, idle sources also fetch chunks that are in flight from slower
    /// ones.
    pub fn chunk_request(&mut self, now: Moment) -> Option<ChunkRequest> {
        let target = self.target?;
        let busy = Vec::from_iter(self.sources.values().filter_map(|known| known.fetching));
        if busy.len() >= PARALLEL {
            return None;
        }
        while self.has(target, self.cursor) {
            self.cursor += 1;
        }
        let mut missing = (self.cursor..target.size.div_ceil(self.chunk_bytes))
            .filter(|chunk| !self.has(target, *chunk));
        let oldest = missing.clone().next()?;
        let chunk = missing
            .find(|chunk| !busy.contains(chunk))
            .unwrap_or(oldest);
        let idle = self.sources.iter_mut().filter(|(id, known)| {
            known.is_ready(now)
                && known.fetching.is_none()
                && known.size == target.size
                && target.only.is_none_or(|only| only == **id)
        });
        let (&source, known) = idle.min_by_key(|(_, known)| (known.failures, known.pace))?;
        known.fetching = Some(chunk);
        Some(ChunkRequest {
            source,
            chunk,
            size: target.size,
        })
    }

    /// Records a received chunk. Returns true if it is needed and must be written.
    pub fn arrived(
        &mut self,
        chunk_request: ChunkRequest,
        checksum: u32,
        elapsed: Duration,
    ) -> bool {
        let (start, end) = self.span(chunk_request.chunk, chunk_request.size);
        let known = self
            .sources
            .get_mut(&chunk_request.source)
            .expect("a fetching source is kept");
        known.fetching = None;
        known.failures = 0;
        known.pace = elapsed;
        known.state = SourceState::Ready;
        known.note = None;
        known.bytes += end - start;
        if known.evidence.len() < MAX_EVIDENCE {
            known.evidence.insert(chunk_request.chunk, checksum);
        }
        let is_needed = self
            .target
            .is_some_and(|target| !self.has(target, chunk_request.chunk));
        if is_needed {
            self.chunks.insert(
                chunk_request.chunk,
                Chunk {
                    source: Some(chunk_request.source),
                    size: chunk_request.size,
                    checksum,
                },
            );
            self.bytes += end - start;
        }
        is_needed
    }

    pub fn failed(&mut self, id: SourceId, fault: SourceError, now: Moment) {
        let known = self
            .sources
            .get_mut(&id)
            .expect("a fetching source is kept");
        known.fetching = None;
        known.failures += 1;
        let backoff = Duration::from_millis(500 << known.failures.min(7));
        let (state, rest, note) = match fault {
            SourceError::Busy(rest) => {
                known.failures = 1;
                (SourceState::Busy, rest, "source is busy".to_owned())
            }
            SourceError::Gone(note) => (SourceState::Gone, backoff, note),
            SourceError::Size(size) => {
                let note = format!("file size is {size} bytes, expected {}", known.size);
                let is_first = std::mem::replace(&mut known.size, size) == known.source.size;
                (
                    if is_first {
                        SourceState::Failing
                    } else {
                        SourceState::Lied
                    },
                    Duration::ZERO,
                    note,
                )
            }
            SourceError::Failed(note) if known.failures >= MAX_FAILURES => {
                (SourceState::Gone, backoff, note)
            }
            SourceError::Failed(note) => (SourceState::Failing, backoff, note),
        };
        known.state = state;
        known.rests_until = now.saturating_add(rest);
        known.note = Some(note);
    }

    /// Marks chunks that were lost on disk as missing.
    pub fn lost(&mut self, chunks: &[u64]) {
        for chunk in chunks {
            self.chunks.remove(chunk);
        }
        self.set_target(self.target);
    }

    /// Updates the plan after a complete file fails hash verification.
    pub fn refuted(&mut self) {
        let target = self.target.expect("a complete file has an aim");
        let mut givers = self
            .chunks
            .values()
            .filter(|chunk| chunk.size == target.size)
            .map(|chunk| chunk.source);
        let first = givers.next().flatten();
        let dishonest = target
            .only
            .or(first.filter(|_| givers.all(|other| other == first)));
        match dishonest {
            Some(dishonest) => {
                self.chunks
                    .retain(|_, chunk| chunk.source != Some(dishonest));
                self.sources
                    .get_mut(&dishonest)
                    .into_iter()
                    .for_each(mark_corrupt);
            }
            None => self.is_wary = true,
        }
        self.set_target(None);
    }

    /// Bans the sources whose chunks differ from those of the verified file.
    pub fn confirmed(&mut self) {
        for known in self.sources.values_mut() {
            known.fetching = None;
            let differs = |(chunk, sum): (&u64, &u32)| {
                self.chunks
                    .get(chunk)
                    .is_none_or(|right| right.checksum != *sum)
            };
            if known.evidence.iter().any(differs) {
                mark_corrupt(known);
            }
        }
    }

    /// Returns the file's size on disk, now or once complete, whichever is larger.
    pub fn extent(&self) -> u64 {
        let written = self
            .chunks
            .last_key_value()
            .map(|(number, chunk)| self.span(*number, chunk.size).1);
        written
            .max(self.target.map(|target| target.size))
            .unwrap_or(0)
    }

    /// Returns the earliest time at which a source's backoff ends.
    pub fn wake_at(&self, now: Moment) -> Option<Moment> {
        let resting = self
            .sources
            .values()
            .filter(|known| !known.is_out() && known.rests_until > now);
        resting.map(|known| known.rests_until).min()
    }

    /// Returns the sources worth retrying after a restart.
    pub fn usable(&self) -> impl Iterator<Item = &Source> {
        self.sources
            .values()
            .filter(|known| !known.is_out())
            .map(|known| &known.source)
    }

    /// Returns the most common file name among the usable sources.
    pub fn name(&self) -> Option<&str> {
        let names = Vec::from_iter(self.usable().map(|source| source.name.as_str()));
        names
            .iter()
            .rev()
            .copied()
            .max_by_key(|name| names.iter().filter(|other| *other == name).count())
    }

    pub fn statuses(&self) -> Vec<SourceStatus> {
        let status = |known: &TrackedSource| SourceStatus {
            address: known.source.address.to_string(),
            state: known.state,
            bytes: known.bytes,
            note: known.note.clone(),
        };
        self.sources.values().map(status).collect()
    }
}

fn mark_corrupt(known: &mut TrackedSource) {
    known.state = SourceState::Lied;
    known.note = Some("sent data that does not match the hash".to_owned());
}
