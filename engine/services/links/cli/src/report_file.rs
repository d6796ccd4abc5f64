//! The destination of a report.

use holdfast_cli::os::{self, Destination, Output, files::rename_durably};
use holdfast_host::{Entry, Host};
use std::{
    io,
    path::{Path, PathBuf},
};

/// A report's output. An existing file is replaced only by [`commit`](ReportFile::commit); until then, the new report
/// is written next to it.
pub struct ReportFile {
    pub output: Output,
    replacement: Option<Replacement>,
}

struct Replacement {
    partial: PathBuf,
    existing: PathBuf,
}

impl ReportFile {
    /// Opens `file`, or standard output if it is `None`.
    pub async fn open(host: &Host, file: Option<&Path>) -> io::Result<ReportFile> {
        let existing = match file {
            Some(file) => existing_report(host, file).await?,
            None => None,
        };
        let Some(existing) = existing else {
            return Ok(ReportFile {
                output: Output::open(file)?,
                replacement: None,
            });
        };

        let partial = existing.with_added_extension("partial");
        Ok(ReportFile {
            output: Output::open(Some(&partial))?,
            replacement: Some(Replacement { partial, existing }),
        })
    }

    /// Returns the file that holds the new report, if that is not its destination.
    pub fn partial(&self) -> Option<&Path> {
        Some(&self.replacement.as_ref()?.partial)
    }

    /// Replaces the existing file with the new report, which must have been flushed.
    pub fn commit(self) -> io::Result<()> {
        match self.replacement {
            Some(Replacement { partial, existing }) => rename_durably(&partial, &existing),
            None => Ok(()),
        }
    }
}

/// Returns the canonical path of `file` if it is a regular file with content. An empty one, such as a redirected
/// `/dev/stdout`, has nothing to keep.
async fn existing_report(host: &Host, file: &Path) -> io::Result<Option<PathBuf>> {
    if !os::exists(file) {
        return Ok(None);
    }
    // A file that is open but deleted has no canonical path.
    let Ok(Destination::File(path)) = Destination::find(&mut file.to_owned(), "") else {
        return Ok(None);
    };
    host.blocking(move |disk| {
        let has_content = matches!(disk.describe(&path)?, Entry::File { bytes: 1.., .. });
        Ok(has_content.then_some(path))
    })
    .await
}
