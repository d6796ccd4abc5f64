//! Verification of a whole store.

use crate::{
    Segment, SegmentReader, Segments, SegmentsError,
    format::{State, corrupt},
    store::{MAX_STATE_BYTES, is_state_file},
};
use holdfast_host::{Disk, read_file};
use std::{collections::BTreeSet, path::Path};

/// Verifies the state file and all segments of a store that is not open, and changes nothing. Returns one error for
/// each file that is corrupt or cannot be read.
pub fn verify_store(disk: &mut dyn Disk, directory: &Path, identity: u64) -> Vec<SegmentsError> {
    match referenced(disk, directory, identity) {
        Ok(segments) => segments
            .into_iter()
            .filter_map(|segment| check_hash(disk, directory, segment).err())
            .collect(),
        Err(error) => vec![error],
    }
}

fn referenced(
    disk: &mut dyn Disk,
    directory: &Path,
    identity: u64,
) -> Result<BTreeSet<Segment>, SegmentsError> {
    let names = disk.list(directory)?;
    let Some(name) = names.into_iter().rfind(|name| is_state_file(name)) else {
        return Ok(BTreeSet::new());
    };
    let bytes = read_file(disk, &directory.join(&name), MAX_STATE_BYTES)?;
    let (_, versions) = State::decode(identity, &bytes).map_err(|reason| corrupt(name, reason))?;
    Ok(versions
        .into_iter()
        .flat_map(|version| version.segments)
        .collect())
}

fn check_hash(
    disk: &mut dyn Disk,
    directory: &Path,
    segment: Segment,
) -> Result<(), SegmentsError> {
    let reader = SegmentReader::open(disk, directory, segment)?;
    let checked = reader.check(disk);
    reader.close(disk);
    checked
}

impl Segments {
    /// Verifies at most `bytes` of the current version, starting at `offset` in the concatenation of its segments.
    /// Returns the next offset, or `None` at the end. There it also replaces the state file with the copy in memory.
    pub fn scrub(
        &mut self,
        disk: &mut dyn Disk,
        offset: u64,
        bytes: u64,
    ) -> Result<Option<u64>, SegmentsError> {
        let version = self.current();
        let mut start = 0;
        for segment in &version.segments {
            if offset < start + segment.length {
                let reader = self.read(disk, *segment)?;
                let read = reader.read(disk, offset - start, bytes as usize);
                reader.close(disk);
                return Ok(Some(offset + read?.len() as u64));
            }
            start += segment.length;
        }
        if version.number > 0 {
            self.publish(disk)?;
        }
        Ok(None)
    }
}
