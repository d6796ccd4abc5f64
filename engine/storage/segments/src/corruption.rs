//! Detection of corrupt segment files, and repair from other members' copies.

use crate::{Segment, SegmentReader, SegmentsError, format::corrupt};
use holdfast_host::{Disk, OpenMode, read_file, write_durably};
use std::{io, path::Path};

/// The name of the marker file that records a corrupt segment.
const MARKER: &str = "damaged";
const MAX_MARKER_BYTES: u64 = 4096;
/// The number of bytes per read.
const READ_CHUNK_BYTES: usize = 1 << 20;

/// Marks a segment file as corrupt, for the next start. Returns false if the name is not that of a segment file.
pub fn mark_corrupt(disk: &mut dyn Disk, directory: &Path, file: &str) -> io::Result<bool> {
    if Segment::of_file(file, 0).is_none() {
        return Ok(false);
    }
    write_durably(disk, directory, MARKER, file.as_bytes())?;
    Ok(true)
}

/// Returns the name of the segment file that was [marked](mark_corrupt) as corrupt, if any. If the file has since been
/// replaced with an intact copy, removes the marker instead.
pub fn marked_corrupt(disk: &mut dyn Disk, directory: &Path) -> io::Result<Option<String>> {
    let name = match read_file(disk, &directory.join(MARKER), MAX_MARKER_BYTES) {
        Ok(name) => String::from_utf8(name).ok(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(error),
    };
    let Some(name) = name else { return Ok(None) };
    match check(disk, &name, &directory.join(&name)) {
        Ok(()) => remove_marker(disk, directory).map(|()| None),
        Err(_) => Ok(Some(name)),
    }
}

/// Removes the corruption marker, if it exists.
fn remove_marker(disk: &mut dyn Disk, directory: &Path) -> io::Result<()> {
    match disk.remove(&directory.join(MARKER)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Verifies that the file at `path` has the content of the segment file `name`, and makes it durable.
fn check(disk: &mut dyn Disk, name: &str, path: &Path) -> Result<(), SegmentsError> {
    let file = disk.open(path, OpenMode::Read)?;
    let checked = (|| {
        let segment = Segment::of_file(name, disk.len(file)?);
        let segment =
            segment.ok_or_else(|| corrupt(name.to_owned(), "it is not a segment file"))?;
        SegmentReader::within(file, 0, segment).check(disk)?;
        Ok(disk.sync(file)?)
    })();
    disk.close(file);
    checked
}

/// Reads a whole segment and verifies its checksums.
pub fn verify(
    disk: &mut dyn Disk,
    directory: &Path,
    segment: Segment,
) -> Result<(), SegmentsError> {
    let reader = SegmentReader::open(disk, directory, segment)?;
    let mut at = 0;
    let verified = loop {
        match reader.read(disk, at, READ_CHUNK_BYTES) {
            Ok(chunk) if chunk.is_empty() => break Ok(()),
            Ok(chunk) => at += chunk.len() as u64,
            Err(error) => break Err(error),
        }
    };
    reader.close(disk);
    verified
}

/// Replaces a segment file with another member's copy, and removes the corruption marker.
///
/// # Errors
/// Fails, and removes the copy, if its content does not match the hash in the file name.
pub fn restore(
    disk: &mut dyn Disk,
    directory: &Path,
    name: &str,
    copy: &Path,
) -> Result<(), SegmentsError> {
    if let Err(error) = check(disk, name, copy) {
        let _ = disk.remove(copy);
        return Err(error);
    }
    disk.rename(copy, &directory.join(name))?;
    disk.sync_dir(directory)?;
    Ok(remove_marker(disk, directory)?)
}
