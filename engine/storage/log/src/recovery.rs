//! Log recovery: scanning all records on open, and distinguishing a torn tail from corruption.

use crate::{
    CorruptionReason, Log, LogError, Options, Record,
    error::io_error,
    format::{BadSegmentHeader, SECTOR_BYTES, SegmentHeader, round_up, segment_name},
    layout::{Layout, Segment, TEMPORARY, after},
    log::{Active, Health},
    manifest::{Cut, Manifest, ManifestState},
    reader::{Cursor, Evidence, SegmentReader, Step},
    truncate::{finish_cut, list_segments, remove_if_exists, remove_segments, restart},
};
use holdfast_host::{Disk, OpenMode};
use holdfast_planted::planted;
use std::{fmt, ops::ControlFlow, path::Path};

/// The findings of [`Log::open`], other than the records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovery {
    /// The remains of a write that a power failure interrupted, which have been truncated.
    pub torn: Option<TornTail>,
}

/// The remains of a write that was never synced, and therefore never acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// The first unreadable position, which is now the log's next position.
    pub position: u64,
    /// The segment's file name.
    pub segment: String,
    /// The byte offset at which the torn data began.
    pub offset: u64,
    /// The number of bytes truncated from this and later segments.
    pub bytes_cut: u64,
}

impl fmt::Display for TornTail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TornTail {
            position,
            segment,
            offset,
            bytes_cut,
        } = self;
        write!(
            f,
            "torn tail before record {position}: truncated {bytes_cut} bytes starting at byte {offset} of {segment}"
        )
    }
}

impl Log {
    /// Opens the log in `directory`, or creates it with `first_if_new` as its first position, and passes every record
    /// to `visitor` in order. After an error, the caller must discard the visited records.
    ///
    /// `known_durable` is zero, or the highest position that the caller knows from another source to have been synced
    /// here, such as a Raft commit index that was written after the log's sync. A torn tail at or below it is reported
    /// as corruption.
    ///
    /// All visited records are durable on return. Records that may have been only in the page cache, including after a
    /// failed sync, are rewritten to a new segment.
    ///
    /// # Panics
    /// Panics if `first_if_new` is zero, because position zero means "none".
    pub fn open(
        disk: &mut dyn Disk,
        directory: &Path,
        options: Options,
        first_if_new: u64,
        known_durable: u64,
        visitor: &mut dyn FnMut(Record<'_>),
    ) -> Result<(Log, Recovery), LogError> {
        assert!(first_if_new >= 1, "positions begin at one");
        disk.create_dir(directory)
            .map_err(io_error("create", directory))?;
        let layout = Layout::new(directory, options);
        let (mut manifest, state) = Manifest::open(disk, directory, options.identity)?;
        let recovered =
            prepare(disk, &layout, &mut manifest, state, first_if_new).and_then(|state| {
                let scan = Scan::new(layout, state, known_durable);
                recover(disk, scan, &mut manifest, visitor)
            });
        match recovered {
            Ok(recovered) => Ok(recovered.into_log(manifest)),
            Err(error) => {
                manifest.close(disk);
                Err(error)
            }
        }
    }
}

/// Creates a new log, or completes an operation that the previous run left unfinished.
fn prepare(
    disk: &mut dyn Disk,
    layout: &Layout,
    manifest: &mut Manifest,
    state: Option<ManifestState>,
    first_if_new: u64,
) -> Result<ManifestState, LogError> {
    remove_if_exists(disk, layout, TEMPORARY)?;
    // Sync the directory first, because recovery must not rely on entries that exist only in the page cache.
    layout.sync_names(disk)?;
    let Some(mut state) = state else {
        // The manifest is always written before the first segment.
        if !list_segments(disk, layout)?.is_empty() {
            return Err(LogError::Inconsistent("missing, although segments exist"));
        }
        // Creation is a truncation to an empty log, so the next open completes it after a crash.
        let cut = Cut {
            from: first_if_new,
            chain: 0,
        };
        restart(disk, layout, manifest, first_if_new, cut)?;
        return Ok(ManifestState {
            floor: first_if_new,
            required: first_if_new,
            durable_next: first_if_new,
            cut: None,
        });
    };
    // This precedes the scan, which would otherwise return records that the truncation has removed.
    if let Some(cut) = state.cut.take() {
        finish_cut(disk, layout, state.floor, cut)?;
        state.required = cut.from;
        manifest.write(disk, &state)?;
    }
    // A crash in `truncate_prefix` can leave segments below the floor, with gaps between them.
    remove_segments(disk, layout, |first| first < state.floor)?;
    Ok(state)
}

struct Recovered {
    layout: Layout,
    active: Active,
    tail: Cursor,
    torn: Option<TornTail>,
}

impl Recovered {
    fn into_log(self, manifest: Manifest) -> (Log, Recovery) {
        let log = Log {
            layout: self.layout,
            manifest,
            active: self.active,
            retired: Vec::new(),
            names_dirty: false,
            buffer: Vec::new(),
            splits: Vec::new(),
            tail: self.tail,
            flushed_next: self.tail.position,
            durable_next: self.tail.position,
            health: Health::Good,
        };
        (log, Recovery { torn: self.torn })
    }
}

fn recover(
    disk: &mut dyn Disk,
    mut scan: Scan,
    manifest: &mut Manifest,
    visitor: &mut dyn FnMut(Record<'_>),
) -> Result<Recovered, LogError> {
    let firsts = list_segments(disk, &scan.layout)?;
    scan.check_names(&firsts)?;
    let hole = scan.read_all(disk, &firsts, visitor)?;
    // Classify before repairing, so that the segments of a corrupt log are left as they were found.
    let torn = scan.classify_hole(disk, &firsts, hole)?;
    // Planted bugs are left for the simulator's checkers to find.
    if !holdfast_planted::ENABLED || holdfast_planted::selected().is_none() {
        let durable_next = scan
            .state
            .durable_next
            .max(scan.known_durable.saturating_add(1));
        assert!(
            scan.cursor.position >= durable_next,
            "recovery must not drop durable records"
        );
    }
    let keep_torn = torn.is_some() && planted!("keep-torn-tail");
    let end = if keep_torn {
        scan.keep_torn_tail(disk)?
    } else {
        scan.rewrite_tail(disk, torn.is_some())?
    };
    let last = scan
        .layout
        .segments
        .last()
        .expect("a segment starts at the floor");
    let state = ManifestState {
        floor: scan.state.floor,
        required: last.first,
        durable_next: scan.cursor.position,
        cut: None,
    };
    // The manifest follows the rewrite, which is what makes these records durable. From here on, their loss is reported
    // as corruption.
    if state != scan.state {
        manifest.write(disk, &state)?;
    }
    let path = scan.layout.path(last.first);
    let file = disk
        .open(&path, OpenMode::Write)
        .map_err(io_error("open", &path))?;
    Ok(Recovered {
        active: Active::new(file, last.first, end),
        tail: Cursor {
            offset: end,
            ..scan.cursor
        },
        layout: scan.layout,
        torn,
    })
}

/// A location at which the next record is expected but not found.
#[derive(Clone, Debug)]
struct Hole {
    /// The index in the list of segment files.
    file: usize,
    offset: u64,
    /// The reason, or `None` if the file ends cleanly there.
    reason: Option<CorruptionReason>,
}

/// The [`Hole`] at which the reading of one segment stopped.
struct EarlyEnd {
    offset: u64,
    reason: Option<CorruptionReason>,
}

struct Scan {
    /// The segments read so far.
    layout: Layout,
    state: ManifestState,
    known_durable: u64,
    /// The cursor after the last record read.
    cursor: Cursor,
    /// All positions below this were durable, according to the manifest and the records read so far.
    durable_next: u64,
}

impl Scan {
    fn new(layout: Layout, state: ManifestState, known_durable: u64) -> Self {
        Scan {
            layout,
            state,
            known_durable,
            cursor: Cursor {
                offset: 0,
                position: state.floor,
                chain: 0,
            },
            durable_next: state.durable_next,
        }
    }

    /// Checks that the first segment and the newest durable segment exist.
    fn check_names(&self, firsts: &[u64]) -> Result<(), LogError> {
        for required in [self.state.floor, self.state.required] {
            if firsts.binary_search(&required).is_err() {
                let next = firsts.iter().find(|first| **first > required);
                let last = next.map_or(self.state.durable_next, |next| *next) - 1;
                return Err(LogError::MissingSegment {
                    first: required,
                    last: last.max(required),
                });
            }
        }
        Ok(())
    }

    /// Reads up to the first hole or the end of the log, and returns that location.
    fn read_all(
        &mut self,
        disk: &mut dyn Disk,
        firsts: &[u64],
        visitor: &mut dyn FnMut(Record<'_>),
    ) -> Result<Hole, LogError> {
        for (file, first) in firsts.iter().enumerate() {
            // The previous segments were read up to this position, and the first segment begins at the floor.
            assert_eq!(*first, self.cursor.position);
            let limit = firsts.get(file + 1).copied().unwrap_or(u64::MAX);
            let mut reader = self.layout.reader(disk, *first)?;
            let read = self.read_segment(disk, &mut reader, *first, limit, visitor);
            reader.close(disk);
            if let Some(EarlyEnd { offset, reason }) = read? {
                return Ok(Hole {
                    file,
                    offset,
                    reason,
                });
            }
        }
        unreachable!("reading the last segment always ends at a hole")
    }

    /// Reads records up to `limit`. Returns `None` if it reaches the limit.
    fn read_segment(
        &mut self,
        disk: &mut dyn Disk,
        reader: &mut SegmentReader,
        first: u64,
        limit: u64,
        visitor: &mut dyn FnMut(Record<'_>),
    ) -> Result<Option<EarlyEnd>, LogError> {
        let path = self.layout.path(first);
        let io = |error| io_error("read", &path)(error);
        let header = reader.header(disk).map_err(io)?;
        let header = match self.check_header(first, header)? {
            Ok(header) => header,
            Err(reason) => {
                return Ok(Some(EarlyEnd {
                    offset: 0,
                    reason: Some(reason),
                }));
            }
        };
        self.durable_next = self.durable_next.max(header.durable_next);
        let mut segment = Segment::new(first, header.chain);
        self.cursor = segment.marks[0];
        self.layout.segments.push(segment.clone());
        let stop = loop {
            // The file may have more valid records, but a truncation or an earlier recovery has superseded them.
            if self.cursor.position == limit {
                break None;
            }
            match reader.step(disk, &self.cursor).map_err(io)? {
                Step::Record { offset, header } => {
                    segment.mark(Cursor {
                        offset,
                        ..self.cursor
                    });
                    self.cursor = after(offset, &header);
                    self.durable_next = self.durable_next.max(header.durable_next);
                    visitor(Record {
                        position: header.position,
                        kind: header.kind,
                        payload: reader.payload(offset, &header),
                    });
                }
                // Its header is valid, so this is a lowered limit and not a torn write. Truncating would lose data.
                Step::TooLarge { length } => {
                    return Err(self.layout.too_large(self.cursor.position, length));
                }
                Step::End => {
                    break Some(EarlyEnd {
                        offset: self.cursor.offset,
                        reason: None,
                    });
                }
                Step::Hole { offset, reason } => {
                    break Some(EarlyEnd {
                        offset,
                        reason: Some(reason),
                    });
                }
            }
        };
        *self.layout.segments.last_mut().expect("pushed above") = segment;
        Ok(stop)
    }

    /// Validates a segment header. The outer error is fatal; the inner one may indicate a torn segment.
    fn check_header(
        &self,
        first: u64,
        header: Result<SegmentHeader, BadSegmentHeader>,
    ) -> Result<Result<SegmentHeader, CorruptionReason>, LogError> {
        let header = match header {
            Ok(header) => header,
            Err(BadSegmentHeader::Unreadable) => return Ok(Err(CorruptionReason::SegmentHeader)),
            Err(BadSegmentHeader::FutureVersion(version)) => {
                return Err(LogError::FutureVersion {
                    file: segment_name(first),
                    version,
                });
            }
        };
        let expected = self.layout.options.identity;
        if header.identity != expected {
            return Err(LogError::WrongIdentity {
                file: segment_name(first),
                found: header.identity,
                expected,
            });
        }
        if header.first != first {
            return Ok(Err(CorruptionReason::Misnamed));
        }
        // The records before the first segment have been removed, so its checksum chain cannot be verified.
        if first != self.state.floor && header.chain != self.cursor.chain {
            return Ok(Err(CorruptionReason::Chain));
        }
        Ok(Ok(header))
    }

    /// Classifies a hole. Returns an error if the missing data had been durable, and otherwise the torn tail to
    /// truncate, if any.
    fn classify_hole(
        &self,
        disk: &mut dyn Disk,
        firsts: &[u64],
        hole: Hole,
    ) -> Result<Option<TornTail>, LogError> {
        let position = self.cursor.position;
        let mut evidence = Evidence {
            durable_next: self
                .state
                .durable_next
                .max(self.known_durable.saturating_add(1)),
            next_readable: None,
        };
        let mut bytes_cut = 0;
        // A readable record after the hole proves nothing by itself, because unsynced sectors reach the disk in any
        // order. What counts is whether it was written after the missing record had been synced.
        for (index, first) in firsts.iter().enumerate().skip(hole.file) {
            let offset = if index == hole.file { hole.offset } else { 0 };
            let mut reader = self.layout.reader(disk, *first)?;
            bytes_cut += reader.len().saturating_sub(offset);
            let limit = firsts.get(index + 1).copied().unwrap_or(u64::MAX);
            let found = self.collect_evidence(disk, &mut reader, offset, position..limit);
            reader.close(disk);
            evidence.merge(found.map_err(io_error("read", &self.layout.path(*first)))?);
        }
        let is_last = hole.file + 1 == firsts.len();
        let segment = segment_name(firsts[hole.file]);
        let last = |evidence: &Evidence| {
            let next = evidence.next_readable.unwrap_or(evidence.durable_next);
            next.min(evidence.durable_next)
                .saturating_sub(1)
                .max(position)
        };
        // The headers of these two segments were durable, even if they contain no records.
        let durable_header = hole.offset == 0
            && [self.state.floor, self.state.required].contains(&firsts[hole.file]);
        let was_durable = evidence.durable_next > position || durable_header;
        if was_durable && !planted!("middle-damage-is-tail") {
            // Truncating here would drop acknowledged records, and Raft's majorities rely on each copy.
            return Err(match hole.reason {
                None => LogError::MissingSegment {
                    first: position,
                    last: last(&evidence),
                },
                Some(reason) => LogError::Corrupt {
                    segment,
                    first: position,
                    last: last(&evidence),
                    offset: hole.offset,
                    reason,
                },
            });
        }
        // A clean end counts only in the last file. A later segment must be removed, since records before it are lost.
        if is_last && (hole.reason.is_none() || self.is_preallocated(disk, firsts, &hole)?) {
            return Ok(None);
        }
        if planted!("torn-tail-is-fatal") {
            return Err(LogError::Corrupt {
                segment,
                first: position,
                last: position,
                offset: hole.offset,
                reason: CorruptionReason::TornTail,
            });
        }
        Ok(Some(TornTail {
            position,
            segment,
            offset: hole.offset,
            bytes_cut,
        }))
    }

    /// Returns whether the file ends at a hole with zeros that the last write has preallocated.
    fn is_preallocated(
        &self,
        disk: &mut dyn Disk,
        firsts: &[u64],
        hole: &Hole,
    ) -> Result<bool, LogError> {
        let mut reader = self.layout.reader(disk, firsts[hole.file])?;
        let is_preallocated = reader.is_preallocated_from(disk, hole.offset);
        reader.close(disk);
        is_preallocated.map_err(io_error("read", &self.layout.path(firsts[hole.file])))
    }

    /// Collects the evidence about durable positions in a segment, starting at `offset`.
    fn collect_evidence(
        &self,
        disk: &mut dyn Disk,
        reader: &mut SegmentReader,
        offset: u64,
        positions: std::ops::Range<u64>,
    ) -> std::io::Result<Evidence> {
        let mut evidence = Evidence::default();
        if offset == 0
            && let Ok(header) = reader.header(disk)?
            && header.identity == self.layout.options.identity
            && positions.contains(&header.first)
        {
            evidence.durable_next = header.durable_next;
        }
        evidence.merge(reader.search(disk, offset, positions)?);
        Ok(evidence)
    }

    /// Copies the records that may not be durable to a new segment, without any torn tail, and returns the offset for
    /// the next record. Does nothing if the log ends with a record known to be durable.
    fn rewrite_tail(&mut self, disk: &mut dyn Disk, torn: bool) -> Result<u64, LogError> {
        let next = self.cursor.position;
        let from = self.durable_next.clamp(self.state.floor, next);
        // A torn tail needs a new segment even if there is nothing to copy. Appending in place could leave remains of
        // the torn write after the new records.
        if from == next && !torn {
            return Ok(round_up(self.cursor.offset, SECTOR_BYTES));
        }
        let chain = self.chain_before(disk, from)?;
        let header = SegmentHeader {
            identity: self.layout.options.identity,
            first: from,
            durable_next: from,
            chain,
        };
        let mut segment = Segment::new(from, chain);
        let layout = &self.layout;
        let end = layout.install_segment(disk, &header, &mut |disk, writer| {
            if from == next {
                return Ok(());
            }
            let mut chain = chain;
            let copied = layout.walk(disk, from..next, &mut |disk, reader, offset, header| {
                segment.mark(Cursor {
                    offset: writer.offset(),
                    position: header.position,
                    chain,
                });
                chain = header.checksum;
                writer.push(disk, reader.raw(offset, header))?;
                Ok(ControlFlow::Continue(()))
            })?;
            assert_eq!(
                copied.chain, self.cursor.chain,
                "rereading the records gives the same checksum"
            );
            Ok(())
        })?;
        // Remove the old segments only now that the new segment's name is durable. Remove them one at a time in
        // ascending order: the new segment ends where the lowest remaining old one begins, so all later ones must still
        // exist.
        for old in list_segments(disk, &self.layout)? {
            if old > from {
                remove_segments(disk, &self.layout, |first| first == old)?;
            }
        }
        self.layout.segments.retain(|segment| segment.first < from);
        self.layout.segments.push(segment);
        Ok(end)
    }

    fn chain_before(&self, disk: &mut dyn Disk, position: u64) -> Result<u32, LogError> {
        if position == self.cursor.position {
            return Ok(self.cursor.chain);
        }
        let index = self.layout.segment_of(position);
        let segment = &self.layout.segments[index];
        if segment.first == position {
            return Ok(segment.marks[0].chain);
        }
        let cursor = self
            .layout
            .walk(disk, position - 1..position, &mut |_, _, _, _| {
                Ok(ControlFlow::Continue(()))
            })?;
        Ok(cursor.chain)
    }

    /// `keep-torn-tail`: continues appending after the torn data.
    fn keep_torn_tail(&mut self, disk: &mut dyn Disk) -> Result<u64, LogError> {
        let last = self
            .layout
            .segments
            .last()
            .expect("a segment starts at the floor")
            .first;
        remove_segments(disk, &self.layout, |first| first > last)?;
        let reader = self.layout.reader(disk, last)?;
        let end = round_up(reader.len(), SECTOR_BYTES);
        reader.close(disk);
        Ok(end)
    }
}
