//! The local copy of an archive that goes to S3, where objects cannot be appended to.

use crate::Stopped;
use holdfast_cli::os::{absolute, exists, s3, scratch_folder};
use std::{
    io,
    path::{Path, PathBuf},
};

pub(crate) struct StagedArchive<'a> {
    url: &'a Path,
    pub file: PathBuf,
    /// Holds the file, unless the crawl has a state directory.
    scratch: tempfile::TempDir,
}

impl<'a> StagedArchive<'a> {
    /// Fails if the bucket cannot be read, so that this is not discovered only after the crawl.
    pub fn new(url: &'a Path, state: Option<&Path>) -> Result<StagedArchive<'a>, Stopped> {
        if let Err(error) = s3::Object::open(url)
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(Stopped::Usage(format!("{}: {error}", url.display())));
        }

        let scratch = scratch_folder()?;
        let directory = state.map_or(Ok(scratch.path().to_owned()), absolute)?;
        let name = url.file_name().unwrap_or_default();
        Ok(StagedArchive {
            url,
            file: directory.join("warc").join(name),
            scratch,
        })
    }

    /// Uploads the file, if the crawl has written one. After a failure it stays on the disk.
    pub fn upload(mut self) -> Result<(), Stopped> {
        if !exists(&self.file) {
            return Ok(());
        }
        s3::upload(&self.file, self.url).map_err(|error| {
            self.scratch.disable_cleanup(true);
            Stopped::Failed(format!(
                "cannot upload {}: {error}. The archive is in {}",
                self.url.display(),
                self.file.display()
            ))
        })
    }
}
