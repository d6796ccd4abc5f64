//! Read-only verification of a log, one segment at a time.

use crate::{
    CorruptionReason, LogError, Options,
    error::io_error,
    format::{SEGMENT_HEADER_BYTES, parse_segment_name, segment_name},
    layout::{Layout, after},
    manifest::Manifest,
    reader::{Cursor, SegmentReader, Step},
};
use holdfast_host::Disk;
use std::{io, path::Path};

/// A log's segments at one moment, and the evidence of which records are durable.
///
/// The log may be open. If it is truncated meanwhile, an error may be spurious, so confirm it with a new verifier.
#[derive(Clone, Debug)]
pub struct Verifier {
    layout: Layout,
    /// The first position of each segment that has not been verified yet, in descending order.
    remaining: Vec<u64>,
    /// All positions below this are durable.
    durable_next: u64,
}

impl Verifier {
    /// Lists the segments, and fails if the first or the last is missing. `known_durable` is a position that the caller
    /// knows to be durable, or 0.
    pub fn new(
        disk: &mut dyn Disk,
        directory: &Path,
        options: Options,
        known_durable: u64,
    ) -> Result<Verifier, LogError> {
        let mut verifier = Verifier {
            layout: Layout::new(directory, options),
            remaining: Vec::new(),
            durable_next: known_durable + 1,
        };
        let state = Manifest::peek(disk, directory, options.identity)?;
        // The segments are in flux until a truncation is complete.
        let Some(state) = state.filter(|state| state.cut.is_none()) else {
            return Ok(verifier);
        };

        let names = disk.list(directory).map_err(io_error("list", directory))?;
        let firsts = names
            .iter()
            .rev()
            .filter_map(|name| parse_segment_name(name));
        verifier.remaining = firsts.filter(|first| *first >= state.floor).collect();
        verifier.durable_next = verifier.durable_next.max(state.durable_next);
        match [state.floor, state.required]
            .into_iter()
            .find(|first| !verifier.remaining.contains(first))
        {
            Some(first) => Err(LogError::MissingSegment { first, last: first }),
            None => Ok(verifier),
        }
    }

    /// Verifies the oldest remaining segment. Returns its size in bytes, or `None` if none remains. A torn tail is not
    /// an error.
    pub fn step(&mut self, disk: &mut dyn Disk) -> Result<Option<u64>, LogError> {
        let Some(first) = self.remaining.pop() else {
            return Ok(None);
        };
        let next = self.remaining.last().copied();
        let (bytes, gap) = self.read(disk, first, |disk, reader| {
            Ok((reader.len(), find_gap(disk, reader, first, next)?))
        })?;
        if let Some(gap) = gap {
            self.check_gap(disk, first, &gap)?;
        }
        Ok(Some(bytes))
    }

    /// Fails if a segment's gap is not the end of the log.
    fn check_gap(&self, disk: &mut dyn Disk, first: u64, gap: &Gap) -> Result<(), LogError> {
        let position = gap.cursor.position;
        let next = self.remaining.last().copied();
        let mut durable_next = self.durable_next;
        for (segment, offset) in [(first, gap.offset)]
            .into_iter()
            .chain(next.map(|next| (next, 0)))
        {
            durable_next = durable_next.max(self.read(disk, segment, |disk, reader| {
                let header = reader.header(disk)?.map_or(0, |header| header.durable_next);
                let records = reader.search(disk, offset, position..u64::MAX)?;
                Ok(header.max(records.durable_next))
            })?);
        }
        if position >= durable_next {
            return Ok(());
        }

        // An open log may have appended the record, and the evidence with it, after the gap was found.
        let step = self.read(disk, first, |disk, reader| reader.step(disk, &gap.cursor))?;
        if gap.offset > 0 && matches!(step, Step::Record { .. }) {
            return Ok(());
        }
        Err(LogError::Corrupt {
            segment: segment_name(first),
            first: position,
            last: position,
            offset: gap.offset,
            reason: gap.reason,
        })
    }

    fn read<T>(
        &self,
        disk: &mut dyn Disk,
        first: u64,
        read: impl FnOnce(&mut dyn Disk, &mut SegmentReader) -> io::Result<T>,
    ) -> Result<T, LogError> {
        let mut reader = self.layout.reader(disk, first)?;
        let result = read(disk, &mut reader);
        reader.close(disk);
        result.map_err(io_error("read", &self.layout.path(first)))
    }
}

/// The first record of a segment that cannot be read.
struct Gap {
    cursor: Cursor,
    offset: u64,
    reason: CorruptionReason,
}

/// Reads a segment's records. Returns `None` if they reach `next`, the first position of the following segment.
fn find_gap(
    disk: &mut dyn Disk,
    reader: &mut SegmentReader,
    first: u64,
    next: Option<u64>,
) -> io::Result<Option<Gap>> {
    let gap = |cursor, offset, reason| {
        Ok(Some(Gap {
            cursor,
            offset,
            reason,
        }))
    };
    let header = reader.header(disk)?;
    let mut cursor = Cursor {
        offset: SEGMENT_HEADER_BYTES as u64,
        position: first,
        chain: header.as_ref().map_or(0, |header| header.chain),
    };
    if header.is_err() {
        return gap(cursor, 0, CorruptionReason::SegmentHeader);
    }
    while Some(cursor.position) != next {
        match reader.step(disk, &cursor)? {
            Step::Record { offset, header } => cursor = after(offset, &header),
            Step::Hole { offset, reason } => return gap(cursor, offset, reason),
            Step::End | Step::TooLarge { .. } => {
                return gap(cursor, cursor.offset, CorruptionReason::Short);
            }
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Log;
    use holdfast_host::tokio_host;

    #[test]
    fn records_that_are_appended_during_a_verification_are_not_corruption() {
        let root = tempfile::tempdir().unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let host = tokio_host::scratch_host(root.path().into(), runtime.handle().clone());
        runtime.block_on(host.blocking(|disk| {
            let options = Options {
                segment_bytes: 1 << 20,
                max_record_bytes: 100,
                identity: 7,
            };
            let directory = Path::new("log");
            let (mut log, _) = Log::open(disk, directory, options, 1, 0, &mut |_| {}).unwrap();
            let mut verifier = Verifier::new(disk, directory, options, 0).unwrap();
            let first = verifier.remaining.pop().unwrap();
            let gap = verifier.read(disk, first, |disk, reader| {
                find_gap(disk, reader, first, None)
            });

            for _ in 0..2 {
                log.append(1, &[b"record"]).unwrap();
                log.sync(disk).unwrap();
            }
            verifier
                .check_gap(disk, first, &gap.unwrap().unwrap())
                .unwrap();
        }));
    }
}
