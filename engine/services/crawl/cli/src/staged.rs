//! The archive of a crawl. One that another crawl has written is replaced only when the new one is complete.

use crate::{LocalCrawler, Stopped, add_visits, for_each_batch, warc};
use holdfast_cli::os::{
    absolute, exists,
    files::{self, Draft, open_input, real_path, remove_file},
    s3, scratch_dir,
};
use holdfast_crawl_state::job::{CrawlJob, Status};
use holdfast_web::{gzip, sitemap::Replacement, urls::canonical};
use std::{
    collections::BTreeSet,
    io::{self, Read},
    path::{Path, PathBuf},
};
use url::Url;

/// The number of bytes that contain an archive's first record, and that are copied at once.
const CHUNK_BYTES: usize = 64 << 10;

/// The destination of an archive, and the file that the crawler writes for it.
pub(crate) struct StagedArchive {
    destination: PathBuf,
    /// The file that is written if the destination cannot be appended to.
    staging: PathBuf,
    /// Whether a later run can continue `staging`.
    is_resumable: bool,
    /// Whether an incomplete crawl may replace the destination.
    pub is_forced: bool,
    /// Whether the destination holds the archive of another crawl.
    is_foreign: bool,
    is_staged: bool,
    /// Holds the file for an object, unless the crawl has a state directory.
    scratch: tempfile::TempDir,
}

/// Returns the decompressed beginning of a file.
fn read_start(path: &Path) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    open_input(path)?
        .take(CHUNK_BYTES as u64)
        .read_to_end(&mut start)?;
    Ok(gzip::unzipped(&start, CHUNK_BYTES as u64).0.to_vec())
}

impl StagedArchive {
    /// Fails if the destination cannot be used, so that this is not discovered only after the crawl.
    pub fn new(destination: PathBuf, state: Option<&Path>) -> Result<StagedArchive, Stopped> {
        let is_object = holdfast_objects::is_url(&destination);
        if is_object && let Err(error) = files::is_file(&destination) {
            return Err(Stopped::Usage(format!(
                "{}: {error}",
                destination.display()
            )));
        }

        // The job records the length of its archive under the file's name.
        let scratch = scratch_dir()?;
        let name = destination.file_name().unwrap_or_default();
        let staging = match state {
            Some(state) => absolute(state)?.join("warc").join(name),
            None if is_object => scratch.path().join(name),
            None => destination.with_added_extension("partial"),
        };
        Ok(StagedArchive {
            destination,
            staging,
            is_resumable: state.is_some(),
            is_forced: false,
            is_foreign: false,
            is_staged: false,
            scratch,
        })
    }

    /// Returns the file that a job must write.
    pub fn begin(&mut self, job: &str) -> io::Result<PathBuf> {
        if files::is_file(&self.destination)? {
            let start = read_start(&self.destination)?;
            let is_of_job =
                String::from_utf8_lossy(&start).contains(&format!("isPartOf: {job}\r\n"));
            self.is_foreign = !start.is_empty() && !is_of_job;
        }

        self.is_staged = self.is_foreign
            || holdfast_objects::is_url(&self.destination)
            || (self.is_resumable && exists(&self.staging));
        let file = if self.is_staged {
            &self.staging
        } else {
            &self.destination
        };
        Ok(file.clone())
    }

    /// Moves a staged file to its destination, unless an incomplete crawl would replace another archive.
    pub async fn finish(
        mut self,
        crawler: &dyn LocalCrawler,
        job: &CrawlJob,
    ) -> Result<(), Stopped> {
        if !self.is_staged || !exists(&self.staging) {
            return Ok(());
        }

        let destination = self.destination.display();
        let problem = match self.obstacle(crawler, job).await? {
            Some(obstacle) => format!("{destination} was not replaced: {obstacle}"),
            None => match self.publish() {
                Ok(()) => return Ok(()),
                Err(error) => format!("cannot write {destination}: {error}"),
            },
        };
        self.scratch
            .disable_cleanup(self.staging.starts_with(self.scratch.path()));
        Err(Stopped::Failed(format!(
            "{problem}. The new archive is in {}",
            self.staging.display()
        )))
    }

    /// Returns the reason, if any, for keeping the destination.
    async fn obstacle(
        &self,
        crawler: &dyn LocalCrawler,
        job: &CrawlJob,
    ) -> Result<Option<String>, Stopped> {
        if !self.is_foreign || self.is_forced {
            return Ok(None);
        }
        if job.status != Status::Finished {
            return Ok(Some("the crawl did not finish".to_owned()));
        }

        let mut origins = BTreeSet::new();
        for_each_batch(crawler, job, |pages| {
            let urls = pages.iter().filter_map(|page| Url::parse(&page.url).ok());
            origins.extend(urls.map(|url| url.origin().ascii_serialization()));
            Ok(())
        })
        .await?;

        let mut replacement = Replacement::default();
        // The records before a torn or corrupt one are still worth keeping.
        let _ = warc::read(&self.destination, |record| {
            let url = record.target().and_then(|url| Url::parse(url).ok());
            let status = record.message().and_then(|message| message.status);
            if let (Some(url), Some(200..300)) = (url, status)
                && origins.contains(&url.origin().ascii_serialization())
                && url.path() != "/robots.txt"
            {
                replacement.add_published_url(canonical(&url, &job.options.ignore_parameters));
            }
            Ok(())
        });

        for_each_batch(crawler, job, |pages| {
            add_visits(&mut replacement, &pages);
            Ok(())
        })
        .await?;
        let incomplete = replacement.check(job.pages + job.waiting).err();
        Ok(incomplete
            .map(|reason| format!("{reason}. Try again later, or use --force to replace it")))
    }

    fn publish(&self) -> io::Result<()> {
        // An object cannot be appended to, so a later run continues the local file.
        if holdfast_objects::is_url(&self.destination) {
            return s3::upload(&self.staging, &self.destination);
        }

        let target = real_path(&self.destination).unwrap_or_else(|| self.destination.clone());
        let mut draft = Draft::begin_public(&target)?;
        let mut input = open_input(&self.staging)?;
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            match input.read(&mut chunk)? {
                0 => break,
                length => draft.write(&chunk[..length])?,
            }
        }
        draft.finish()?;
        remove_file(&self.staging)
    }
}
