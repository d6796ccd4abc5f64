//! Downloads a blob from untrusted providers.
//!
//! Data is hashed as it arrives and written to a part file next to the target. If a provider fails, the next one
//! resumes at the same offset, as does a later call. If the final hash does not match the ID, a provider sent wrong
//! data or the part file was corrupt. The download then restarts using only the last provider. A provider that is the
//! sole source of wrong data is not tried again. The file is renamed to the target only after it has been verified and
//! synced.

use crate::{BlobId, store::hash};
use bytes::Bytes;
use holdfast_host::{BoxFuture, Disk, FileId, Host, OpenMode, write_all_at};
use holdfast_http::{BodyPolicy, Client, Head, Request};
use holdfast_planted::planted;
use http::{HeaderMap, StatusCode, header};
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeSet,
    fmt, io,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};
use url::Url;

/// Settings for fetching a blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchSettings {
    /// Maximum blob size, in bytes.
    pub blob_bytes: u64,
    /// Maximum number of providers to try.
    pub providers: usize,
    /// Size of each range request, in bytes. One range is buffered in memory.
    pub chunk_bytes: u64,
    /// Timeout for the whole download.
    pub timeout: Duration,
}

impl Default for FetchSettings {
    fn default() -> Self {
        FetchSettings {
            blob_bytes: 64 << 20,
            providers: 16,
            chunk_bytes: 1 << 20,
            timeout: Duration::from_secs(600),
        }
    }
}

/// A blob that was fetched and verified against its ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetched {
    /// The size in bytes.
    pub bytes: u64,
    /// The number of bytes resumed from an earlier attempt.
    pub resumed: u64,
    /// Providers that failed.
    pub failed: Vec<(SocketAddr, ProviderError)>,
}

/// An error from a single provider.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProviderError {
    /// The provider did not respond.
    #[error("{0}")]
    Http(String),
    /// The response was not a range response.
    #[error("responded with status {0}")]
    Status(StatusCode),
    /// The response has a different range than requested.
    #[error("returned a different range than requested")]
    Range,
    /// The reported blob size exceeds the limit.
    #[error("reported a blob size of {0} bytes, which exceeds the limit (--max-bytes)")]
    TooLarge(u64),
    /// The returned data does not match the ID.
    #[error("returned a different blob, with ID {0}")]
    Lie(BlobId),
}

/// An error from fetching a blob.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// No provider delivered the blob.
    #[error("{}", describe_failures(.0))]
    Nobody(Vec<(SocketAddr, ProviderError)>),
    /// The download timed out. The partial data is kept for the next attempt.
    #[error("timed out fetching the blob; the partial download is kept in {}", part.display())]
    TimedOut {
        /// The part file.
        part: PathBuf,
    },
    /// Another download to the same target is in progress.
    #[error("{} is being fetched by another process", target.display())]
    InUse {
        /// The target path.
        target: PathBuf,
    },
    /// A disk operation failed.
    #[error("{}: {error}", path.display())]
    Disk {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        error: io::Error,
    },
}

fn describe_failures(failed: &[(SocketAddr, ProviderError)]) -> String {
    if failed.is_empty() {
        return "no providers found for the blob".to_owned();
    }
    let descriptions = failed
        .iter()
        .map(|(provider, error)| format!("{provider}: {error}"));
    let descriptions: Vec<String> = descriptions.collect();
    format!(
        "failed to fetch the blob from any provider ({})",
        descriptions.join("; ")
    )
}

/// Fetches a blob to `target`, trying the providers in order. Replaces any existing file.
///
/// Partial data is kept in `<target>.<id>.part`, which is locked during the download.
pub fn fetch<'a>(
    host: &'a Host,
    client: &'a Client,
    id: BlobId,
    providers: &'a [SocketAddr],
    target: &'a Path,
    settings: &'a FetchSettings,
) -> BoxFuture<'a, Result<Fetched, FetchError>> {
    Box::pin(fetch_here(host, client, id, providers, target, settings))
}

async fn fetch_here(
    host: &Host,
    client: &Client,
    id: BlobId,
    providers: &[SocketAddr],
    target: &Path,
    settings: &FetchSettings,
) -> Result<Fetched, FetchError> {
    let mut part = Part::open(host, id, target, settings).await?;
    let resumed = part.bytes;
    let mut failed = Vec::new();
    let pulling = part.pull_from(client, providers, &mut failed);
    let pulled = host.timeout(settings.timeout, pulling).await;
    let pulled = pulled.unwrap_or_else(|_| {
        let part = part.path.clone();
        Err(FetchError::TimedOut { part })
    });
    let bytes = part.bytes;
    let ended = match pulled {
        Ok(true) => part.finish(target).await.map(|()| true),
        other => other,
    };
    part.close().await;
    match ended {
        Ok(true) => Ok(Fetched {
            bytes,
            resumed: resumed.min(bytes),
            failed,
        }),
        Ok(false) => Err(FetchError::Nobody(failed)),
        Err(error) => Err(error),
    }
}

/// A partial download.
struct Part {
    host: Host,
    id: BlobId,
    settings: FetchSettings,
    path: PathBuf,
    files: OpenFiles,
    bytes: u64,
    hasher: Sha256,
    /// The providers that contributed data; `None` stands for an earlier attempt.
    sources: BTreeSet<Option<SocketAddr>>,
}

/// File handles that are closed when the download ends, even if it is cancelled.
struct OpenFiles {
    host: Host,
    part: FileId,
    lock: FileId,
    are_open: bool,
}

impl Drop for OpenFiles {
    fn drop(&mut self) {
        if !self.are_open {
            return;
        }
        let host = self.host.clone();
        let part = self.part;
        let lock = self.lock;
        let closing = async move {
            let closed = host.blocking(move |disk| {
                disk.close(part);
                disk.close(lock);
            });
            closed.await;
        };
        drop(self.host.spawn("blob-close", closing));
    }
}

enum Failed {
    Provider(ProviderError),
    Disk(FetchError),
}

impl From<FetchError> for Failed {
    fn from(error: FetchError) -> Self {
        Failed::Disk(error)
    }
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> FetchError {
    let path = path.to_owned();
    move |error| FetchError::Disk { path, error }
}

/// Returns the path with `ending` appended as an extension.
fn with_suffix(target: &Path, ending: impl fmt::Display) -> PathBuf {
    let mut name = target.as_os_str().to_owned();
    name.push(format!(".{ending}"));
    name.into()
}

impl Part {
    async fn open(
        host: &Host,
        id: BlobId,
        target: &Path,
        settings: &FetchSettings,
    ) -> Result<Part, FetchError> {
        // The file name includes the ID, so partial data of another blob is never resumed.
        let path = with_suffix(target, format_args!("{id}.part"));
        let limit = settings.blob_bytes;
        let host = host.clone();
        let settings = *settings;
        let target = target.to_owned();
        let task_host = host.clone();
        let opened = host.blocking(move |disk| {
            let lock = disk.lock(&path).map_err(|error| match error.kind() {
                io::ErrorKind::WouldBlock => FetchError::InUse { target },
                _ => failed(&path)(error),
            })?;
            match begin(disk, &path, limit) {
                Ok((part, bytes, hasher)) => Ok(Part {
                    id,
                    settings,
                    path,
                    files: OpenFiles {
                        host: task_host.clone(),
                        part,
                        lock,
                        are_open: true,
                    },
                    host: task_host,
                    bytes,
                    hasher,
                    sources: (bytes > 0).then_some(None).into_iter().collect(),
                }),
                Err(error) => {
                    disk.close(lock);
                    Err(failed(&path)(error))
                }
            }
        });
        opened.await
    }

    fn found(&self) -> BlobId {
        BlobId(self.hasher.clone().finalize().into())
    }

    /// Downloads until the blob is complete and verified. Returns false if no provider delivered it.
    async fn pull_from(
        &mut self,
        client: &Client,
        providers: &[SocketAddr],
        failed: &mut Vec<(SocketAddr, ProviderError)>,
    ) -> Result<bool, FetchError> {
        if self.found() == self.id {
            return Ok(true);
        }
        for &provider in providers.iter().take(self.settings.providers) {
            loop {
                match self.pull(client, provider).await {
                    Ok(()) => {}
                    Err(Failed::Disk(error)) => return Err(error),
                    Err(Failed::Provider(error)) => {
                        tracing::debug!(%provider, %error, blob = %self.id, "provider failed");
                        failed.push((provider, error));
                        break;
                    }
                }
                let found = self.found();
                if found == self.id || planted!("blob-hash-unchecked") {
                    return Ok(true);
                }
                let is_his = self.sources.iter().all(|source| *source == Some(provider));
                self.clear().await?;
                if is_his {
                    tracing::warn!(%provider, %found, blob = %self.id, "provider returned data with the wrong hash");
                    failed.push((provider, ProviderError::Lie(found)));
                    break;
                }
            }
        }
        Ok(false)
    }

    /// Downloads the remaining bytes from one provider.
    async fn pull(&mut self, client: &Client, provider: SocketAddr) -> Result<(), Failed> {
        let url = format!("http://{provider}/v1/blobs/{}", self.id);
        let url = Url::parse(&url).map_err(|error| provider_failed(error.to_string()))?;
        let max_bytes = self.settings.chunk_bytes;
        let mut total = None;
        while total.is_none_or(|total| self.bytes < total) {
            let last = self.bytes + max_bytes - 1;
            let request = Request::get(url.clone())
                .header("range", &format!("bytes={}-{last}", self.bytes))
                .map_err(|error| provider_failed(error.to_string()))?;
            let choose = move |head: &Head| match head.status {
                StatusCode::PARTIAL_CONTENT => BodyPolicy::Collect { max: max_bytes },
                _ => BodyPolicy::Discard,
            };
            let response = client.send(&request, &choose).await;
            let response = response.map_err(|error| provider_failed(error.to_string()))?;
            match response.head.status {
                StatusCode::PARTIAL_CONTENT => {}
                // The part file is longer than the blob. Restart only if this provider has not reported a size yet: one
                // that contradicts itself would cause an endless loop.
                StatusCode::RANGE_NOT_SATISFIABLE if self.bytes > 0 && total.is_none() => {
                    self.clear().await?;
                    continue;
                }
                status => return Err(Failed::Provider(ProviderError::Status(status))),
            }
            let range = content_range(&response.head.headers);
            let (start, end, all) = range.ok_or(Failed::Provider(ProviderError::Range))?;
            if all > self.settings.blob_bytes {
                return Err(Failed::Provider(ProviderError::TooLarge(all)));
            }
            let matches_request =
                start == self.bytes && end < all && total.is_none_or(|total| total == all);
            if !matches_request || response.body.len() as u64 != end - start + 1 {
                return Err(Failed::Provider(ProviderError::Range));
            }
            self.write(provider, response.body).await?;
            total = Some(all);
        }
        Ok(())
    }

    async fn write(&mut self, provider: SocketAddr, bytes: Bytes) -> Result<(), FetchError> {
        self.sources.insert(Some(provider));
        let file = self.files.part;
        let at = self.bytes;
        let chunk = bytes.clone();
        let written = self
            .host
            .blocking(move |disk| write_all_at(disk, file, at, &chunk));
        written.await.map_err(failed(&self.path))?;
        self.hasher.update(&bytes);
        self.bytes += bytes.len() as u64;
        Ok(())
    }

    async fn clear(&mut self) -> Result<(), FetchError> {
        let file = self.files.part;
        let cleared = self.host.blocking(move |disk| disk.set_len(file, 0));
        cleared.await.map_err(failed(&self.path))?;
        self.bytes = 0;
        self.hasher = Sha256::new();
        self.sources.clear();
        Ok(())
    }

    /// Durably renames the verified file to the target.
    async fn finish(&self, target: &Path) -> Result<(), FetchError> {
        let file = self.files.part;
        let target = target.to_owned();
        let path = self.path.clone();
        let finished = self.host.blocking(move |disk| {
            let directory = match target.parent() {
                Some(directory) if !directory.as_os_str().is_empty() => directory,
                _ => Path::new("."),
            };
            // After a failed fsync the contents are unknown, so the blob must be fetched again.
            if let Err(error) = disk.sync(file) {
                let _ = disk.remove(&path);
                return Err(failed(&path)(error));
            }
            disk.rename(&path, &target).map_err(failed(&target))?;
            disk.sync_dir(directory).map_err(failed(directory))
        });
        finished.await
    }

    /// Closes the files, and removes the part file if it is empty.
    async fn close(mut self) {
        self.files.are_open = false;
        let part = self.files.part;
        let lock = self.files.lock;
        let litter = (self.bytes == 0).then(|| self.path.clone());
        let closed = self.host.blocking(move |disk| {
            if let Some(path) = litter {
                // The file no longer exists if it was renamed to the target.
                let _ = disk.remove(&path);
            }
            disk.close(part);
            disk.close(lock);
        });
        closed.await;
    }
}

fn provider_failed(detail: String) -> Failed {
    Failed::Provider(ProviderError::Http(detail))
}

/// Opens the part file. Returns it with the length and hash of its existing contents.
fn begin(disk: &mut dyn Disk, path: &Path, limit: u64) -> io::Result<(FileId, u64, Sha256)> {
    // Locking created the file. If it is missing, it was renamed to the target in between.
    let file = disk.open(path, OpenMode::Write)?;
    let read = (|| {
        let bytes = disk.len(file)?;
        if bytes > limit {
            disk.set_len(file, 0)?;
            return Ok((file, 0, Sha256::new()));
        }
        Ok((file, bytes, hash(disk, file, bytes)?))
    })();
    if read.is_err() {
        disk.close(file);
    }
    read
}

/// Parses a `Content-Range` into first byte, last byte and total length (RFC 9110, section 14.4).
fn content_range(headers: &HeaderMap) -> Option<(u64, u64, u64)> {
    let text = headers.get(header::CONTENT_RANGE)?.to_str().ok()?;
    let (range, all) = text.strip_prefix("bytes ")?.split_once('/')?;
    let (start, end) = range.split_once('-')?;
    let number = |text: &str| {
        let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
        text.parse::<u64>().ok().filter(|_| is_number)
    };
    let start = number(start)?;
    let end = number(end)?;
    let all = number(all)?;
    (start <= end).then_some((start, end, all))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_ranges_are_read_strictly() {
        let read = |text: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::CONTENT_RANGE, text.parse().expect("a value"));
            content_range(&headers)
        };
        assert_eq!(read("bytes 0-9/10"), Some((0, 9, 10)));
        assert_eq!(read("bytes 5-5/7"), Some((5, 5, 7)));
        for bad in [
            "",
            "bytes 0-9/*",
            "bytes */10",
            "bytes 9-0/10",
            "bytes +0-9/10",
            "bytes 0-9",
            "lines 0-9/10",
            "bytes 0-99999999999999999999/10",
        ] {
            assert_eq!(read(bad), None, "{bad}");
        }
    }
}
