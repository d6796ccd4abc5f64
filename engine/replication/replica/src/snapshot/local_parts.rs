//! Parts of an incoming snapshot that the disk state machine already has in local files, and that need not be
//! transferred.

use crate::{KnownParts, SharedFiles};
use holdfast_host::{Disk, FileId, OpenMode, read_exact_at};
use std::{io, ops::Range, path::PathBuf, sync::Arc};

/// Maximum bytes per read.
const READ_BYTES: u64 = 1 << 20;

/// The locally available parts, determined once enough of the snapshot has been received.
#[derive(Clone, Debug)]
pub struct OwnParts {
    files: Arc<dyn SharedFiles>,
    /// The length of the prefix of the disk state machine's file that is needed to determine the parts.
    needed: usize,
    parts: Option<Vec<(Range<u64>, PathBuf)>>,
}

impl OwnParts {
    pub fn new(files: Arc<dyn SharedFiles>) -> Self {
        OwnParts {
            files,
            needed: 0,
            parts: None,
        }
    }

    /// Reads the bytes at offset `at` of the disk state machine's file from a local file. `come` is the partially
    /// received file. Returns `None` if the bytes must be transferred.
    pub fn read(
        &mut self,
        disk: &mut dyn Disk,
        come: FileId,
        at: u64,
    ) -> io::Result<Option<Vec<u8>>> {
        while self.parts.is_none() {
            if at < self.needed as u64 {
                return Ok(None);
            }
            let mut begin = vec![0; self.needed];
            read_exact_at(disk, come, 0, &mut begin)?;
            match self.files.parts_of(&begin) {
                KnownParts::Needs(more) if more > self.needed => self.needed = more,
                KnownParts::Needs(_) => self.parts = Some(Vec::new()),
                KnownParts::Found(parts) => self.parts = Some(parts),
            }
        }
        let parts = self.parts.as_mut().expect("the parts were set above");
        let Some(index) = parts.iter().position(|(range, _)| range.contains(&at)) else {
            return Ok(None);
        };
        let (range, path) = &parts[index];
        let file = match disk.open(path, OpenMode::Read) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                parts.remove(index);
                return Ok(None);
            }
            Err(error) => return Err(error),
        };
        let read = (|| {
            if disk.len(file)? != range.end - range.start {
                return Ok(None);
            }
            let mut bytes = vec![0; (range.end - at).min(READ_BYTES) as usize];
            read_exact_at(disk, file, at - range.start, &mut bytes)?;
            Ok(Some(bytes))
        })();
        disk.close(file);
        read
    }
}
