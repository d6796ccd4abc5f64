//! Finds the files of a shared directory, in bounded batches.

use super::{
    Origin,
    error::{ShareError, WalkError},
};
use crate::download::FINISHED;
use holdfast_gnutella::MAX_FILES;
use holdfast_host::{Disk, Entry};
use std::{
    fmt::Display,
    path::{Component, Path, PathBuf},
    sync::Arc,
};

/// The name of the file that marks the service's own directory, so that a walk recognizes it under any path.
pub(crate) const MARK: &str = ".holdfast-gnutella";
/// The number of paths that one blocking job visits.
const SLICE: usize = 512;
/// Maximum number of paths waiting to be visited.
const MAX_PENDING: usize = 4 * MAX_FILES;
/// Maximum number of reasons kept for skipped files.
const MAX_REASONS: usize = 10;

/// The files that a scan skipped.
#[derive(Clone, Debug, Default)]
pub(super) struct Skipped {
    pub count: u64,
    pub reasons: Vec<String>,
}

impl Skipped {
    pub fn note(&mut self, subject: impl Display, reason: impl Display) {
        self.count += 1;
        if self.reasons.len() < MAX_REASONS {
            self.reasons
                .push(crate::names::printable(&format!("{subject}: {reason}")));
        }
    }
}

fn is_service_directory(disk: &mut dyn Disk, directory: &Path) -> bool {
    disk.describe(&directory.join(MARK)).is_ok()
}

fn is_private(disk: &mut dyn Disk, directory: &Path, markers: &[String]) -> bool {
    let has_markers = !markers.is_empty()
        && markers
            .iter()
            .all(|name| disk.describe(&directory.join(name)).is_ok());
    has_markers || is_service_directory(disk, directory)
}

/// Checks that a path may be shared.
pub(super) fn check_root(
    disk: &mut dyn Disk,
    root: &Path,
    markers: &[String],
) -> Result<(), ShareError> {
    if root.components().any(|part| part == Component::ParentDir) {
        return Err(ShareError::ParentComponent);
    }
    match disk.describe(root)? {
        Entry::Other => return Err(ShareError::SpecialFile),
        Entry::File { .. } if name_of(root).starts_with('.') => {
            return Err(ShareError::Hidden);
        }
        _ => {}
    }
    for directory in root.ancestors() {
        if root.starts_with(directory.join(FINISHED)) && is_service_directory(disk, directory) {
            return Ok(());
        }
        if is_private(disk, directory, markers) {
            return Err(ShareError::DataDirectory);
        }
    }
    Ok(())
}

fn name_of(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

/// A recursive directory walk.
pub(super) struct Walk {
    pending: Vec<PathBuf>,
    markers: Arc<[String]>,
    pub found: Vec<(String, Origin)>,
    pub skipped: Skipped,
}

impl Walk {
    pub fn new(root: PathBuf, markers: Arc<[String]>) -> Walk {
        Walk {
            pending: vec![root],
            markers,
            found: Vec::new(),
            skipped: Skipped::default(),
        }
    }

    pub fn is_done(&self) -> bool {
        self.pending.is_empty()
    }

    pub fn advance(&mut self, disk: &mut dyn Disk) {
        for _ in 0..SLICE {
            let Some(path) = self.pending.pop() else {
                return;
            };
            if let Err(reason) = self.visit(disk, &path) {
                self.skipped.note(path.display(), reason);
            }
        }
    }

    fn visit(&mut self, disk: &mut dyn Disk, path: &Path) -> Result<(), WalkError> {
        if path.to_str().is_none() {
            return Err(WalkError::NotUtf8);
        }
        match disk.describe(path)? {
            Entry::Other => Err(WalkError::SpecialFile),
            Entry::File { .. } if self.found.len() >= MAX_FILES => Err(WalkError::FileLimit),
            Entry::File { bytes, modified } => {
                let name = name_of(path);
                if name.contains(char::is_control) {
                    return Err(WalkError::ControlCharacters);
                }
                let path = path.to_owned();
                self.found.push((
                    name,
                    Origin::File {
                        path,
                        bytes,
                        modified,
                    },
                ));
                Ok(())
            }
            Entry::Directory if is_private(disk, path, &self.markers) => {
                Err(WalkError::DataDirectory)
            }
            Entry::Directory => {
                let names = disk.list_any(path)?;
                if self.pending.len() + names.len() > MAX_PENDING {
                    return Err(WalkError::DirectoryTooLarge);
                }
                let visible = names
                    .iter()
                    .rev()
                    .filter(|name| !name.as_encoded_bytes().starts_with(b"."));
                self.pending.extend(visible.map(|name| path.join(name)));
                Ok(())
            }
        }
    }
}
