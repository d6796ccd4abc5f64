//! Transfer and corruption tracking for the files of a segment-based disk state machine.
//!
//! A held file consists of the manifest length (8 bytes), the manifest, and the segment files.

use crate::{DiskMachineError, KnownParts, PinnedFile, PinnedPart, SharedFiles};
use holdfast_host::{Disk, FileId, OpenMode, read_exact_at, write_all_at};
use holdfast_segments::{
    Manifest, Segment, Segments, SegmentsError, Version, mark_corrupt, verify,
};
use std::{
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

const MAX_MANIFEST_BYTES: u64 = 64 << 20;

/// The segment files of a disk state machine, as exposed to its replica and to other members. Clones share the record
/// of detected corruption.
#[derive(Clone, Debug)]
pub struct SegmentFiles {
    /// The state machine's name in error messages.
    pub owner: &'static str,
    /// The directory that holds the segments.
    pub directory: PathBuf,
    /// The identity of the store.
    pub identity: u64,
    /// Whether corrupt files are recorded, so that the next start fetches them from other members.
    pub repairs: bool,
    /// The first corruption that was recorded.
    pub repairable_corruption: Arc<OnceLock<String>>,
}

impl SegmentFiles {
    /// Converts an error to a state machine error, and records a corrupt file if the next start can repair it.
    pub fn fail(&self, disk: &mut dyn Disk, error: &SegmentsError) -> DiskMachineError {
        let message = format!("{}: {error}", self.owner);
        if let SegmentsError::Corrupt { file, .. } = error
            && self.repairs
            && mark_corrupt(disk, &self.directory, file).unwrap_or(false)
        {
            let reason = format!(
                "{message}. The file will be fetched from another member at the next start"
            );
            let _ = self.repairable_corruption.set(reason);
        }
        DiskMachineError(message)
    }

    /// Returns a held file with all data of a version. The state machine must keep the version until the file is
    /// released.
    pub fn hold(&self, version: &Manifest) -> PinnedFile {
        let manifest = version.encode(self.identity);
        let mut parts = vec![
            PinnedPart::Bytes((manifest.len() as u64).to_le_bytes().to_vec()),
            PinnedPart::Bytes(manifest),
        ];
        let segments = version.segments.clone();
        let files = self.clone();
        let path = |segment: &Segment| self.directory.join(segment.file_name());
        parts.extend(segments.iter().map(path).map(PinnedPart::File));
        // Verify the files first, because the receiving member would accept corrupt ones as valid.
        PinnedFile::joined(parts).checked(move |disk| {
            let mut all = segments.iter();
            let checked = all.try_for_each(|segment| verify(disk, &files.directory, *segment));
            checked.map_err(|error| files.fail(disk, &error)).is_ok()
        })
    }

    /// Returns a held file that keeps its version alive until it is dropped.
    pub fn pin(&self, version: Version) -> PinnedFile {
        let pinned = self.hold(&version);
        PinnedFile::joined(pinned.parts().to_vec()).checked(move |disk| {
            let _guard = &version;
            pinned.is_whole(disk)
        })
    }

    /// Changes the store identity in a held file from `from` to `to`.
    pub fn reassign(
        disk: &mut dyn Disk,
        file: FileId,
        from: u64,
        to: u64,
    ) -> Result<(), SegmentsError> {
        let (manifest, _) = read_manifest(disk, file, from)?;
        Ok(write_all_at(disk, file, 8, &manifest.encode(to))?)
    }

    /// Copies the segments out of a file that another member has [held](Self::hold). Returns the version to commit.
    pub fn receive(
        &self,
        disk: &mut dyn Disk,
        segments: &mut Segments,
        source: &Path,
    ) -> Result<Manifest, SegmentsError> {
        let file = disk.open(source, OpenMode::Read)?;
        let manifest = self.copy(disk, segments, file);
        disk.close(file);
        manifest
    }

    fn copy(
        &self,
        disk: &mut dyn Disk,
        segments: &mut Segments,
        file: FileId,
    ) -> Result<Manifest, SegmentsError> {
        let (manifest, mut at) = read_manifest(disk, file, self.identity)?;
        for segment in &manifest.segments {
            segments.copy(disk, file, at, *segment)?;
            at += segment.file_bytes();
        }
        Ok(manifest)
    }
}

/// Reads the manifest of a held file. Returns it with the offset of the first segment.
fn read_manifest(
    disk: &mut dyn Disk,
    file: FileId,
    identity: u64,
) -> Result<(Manifest, u64), SegmentsError> {
    let corrupt = |reason| SegmentsError::Corrupt {
        file: "received from another replica".into(),
        reason,
    };
    let mut length = [0; 8];
    read_exact_at(disk, file, 0, &mut length)?;
    let length = u64::from_le_bytes(length);
    let at = length.saturating_add(8);
    if at > disk.len(file)? {
        return Err(corrupt("it is truncated"));
    }
    let mut manifest = vec![0; length as usize];
    read_exact_at(disk, file, 8, &mut manifest)?;
    let manifest = Manifest::decode(identity, &manifest).map_err(corrupt)?;
    Ok((manifest, at))
}

impl SharedFiles for SegmentFiles {
    fn path(&self, name: &str) -> Option<PathBuf> {
        Segment::of_file(name, 0).map(|segment| self.directory.join(segment.file_name()))
    }

    /// Parses a prefix of the file that `DiskMachine::hold` returns.
    fn parts_of(&self, begin: &[u8]) -> KnownParts {
        let Some((length, rest)) = begin.split_first_chunk::<8>() else {
            return KnownParts::Needs(8);
        };
        let length = u64::from_le_bytes(*length).min(MAX_MANIFEST_BYTES);
        let Some(manifest) = rest.get(..length as usize) else {
            return KnownParts::Needs(8 + length as usize);
        };
        let mut at = 8 + length;
        // A corrupt manifest is detected later, when the complete file is used.
        let manifest = Manifest::decode(self.identity, manifest).unwrap_or_default();
        let parts = manifest.segments.iter().map(|segment| {
            let range = at..at + segment.file_bytes();
            at = range.end;
            (range, self.directory.join(segment.file_name()))
        });
        KnownParts::Found(parts.collect())
    }
}
