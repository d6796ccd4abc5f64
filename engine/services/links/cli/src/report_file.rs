//! The destination of a report.

use holdfast_cli::os::{self, Destination, Output};
use holdfast_host::{Entry, Host};
use holdfast_links::Replacement;
use std::{
    io,
    path::{Path, PathBuf},
};

/// A report's output.
pub enum ReportFile {
    /// Standard output, a device, or a file without a previous report.
    Direct(Output),
    /// A file with a previous report, which stays until the new one is committed.
    Replacing(Replacement),
}

impl ReportFile {
    /// Opens `file`, or standard output if it is `None`.
    pub async fn open(file: Option<&Path>) -> io::Result<ReportFile> {
        let host = os::durable_host();
        if let Some(file) = file
            && let Some(existing) = existing_report(&host, file).await?
        {
            let replacement = Replacement::begin(&host, &existing).await?;
            return Ok(ReportFile::Replacing(replacement));
        }
        Output::open(file).map(ReportFile::Direct)
    }

    pub fn is_coloured(&self) -> bool {
        matches!(self, ReportFile::Direct(output) if output.is_coloured())
    }

    pub async fn write(&mut self, bytes: Vec<u8>) -> io::Result<()> {
        match self {
            ReportFile::Direct(output) => output.write_all(&bytes).and_then(|()| output.finish()),
            ReportFile::Replacing(replacement) => replacement.write(bytes.into()).await,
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
