//! The destination of a report.

use holdfast_cli::os::{self, Output, Place};
use holdfast_host::Host;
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
    pub fn open(file: Option<&Path>) -> io::Result<ReportFile> {
        let place = match file.filter(|file| os::exists(file)) {
            Some(file) => Some(Place::find(&mut file.to_owned(), "")?),
            None => None,
        };
        let Some(Place::File(existing)) = place else {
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
    pub async fn commit(self, host: &Host) -> io::Result<()> {
        let Some(Replacement { partial, existing }) = self.replacement else {
            return Ok(());
        };
        host.blocking(move |disk| {
            disk.rename(&partial, &existing).map_err(|error| {
                let (from, to) = (partial.display(), existing.display());
                io::Error::new(
                    error.kind(),
                    format!("cannot rename {from} to {to}: {error}"),
                )
            })
        })
        .await
    }
}
