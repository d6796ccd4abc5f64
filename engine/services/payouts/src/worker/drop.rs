//! A location for exchanging files with a bank: a local or WebDAV directory. Both support atomic renames.

use crate::DropSection;
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use holdfast_host::{Disk, Host, OpenMode, read_file, write_all_at};
use holdfast_http::{BodyPolicy, Client, FetchError, Request, RequestError, Response};
use holdfast_xml::{Element, Options, Parser};
use http::{Method, StatusCode};
use std::{
    fmt, io,
    path::{Path, PathBuf},
};
use url::Url;

/// The maximum size of a file or listing that is read, in bytes.
const MAX_BYTES: u64 = 256 << 20;

/// A local or WebDAV directory. Paths within it are `/`-separated.
pub(super) enum DropDir {
    Directory(Host, PathBuf),
    Dav(Dav),
}

pub(super) struct Dav {
    client: Client,
    base: Url,
    authorization: Option<String>,
}

/// A failed operation on a [`DropDir`].
#[derive(Debug, thiserror::Error)]
pub(super) enum DropError {
    #[error("{}: {cause}", path.display())]
    Disk { path: PathBuf, cause: io::Error },
    #[error("{method} /{path}: {cause}")]
    Dav {
        method: &'static str,
        path: String,
        cause: DavError,
    },
    #[error("the server did not store /{path} as uploaded")]
    NotStored { path: String },
    #[error("invalid WebDAV directory listing: {0}")]
    Listing(holdfast_xml::Error),
}

/// The reason why a WebDAV request failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum DavError {
    #[error(transparent)]
    Header(RequestError),
    #[error(transparent)]
    Fetch(Box<FetchError>),
    #[error("the server returned {0}")]
    Status(StatusCode),
}

impl fmt::Display for DropDir {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DropDir::Directory(_, path) => path.display().fmt(f),
            DropDir::Dav(dav) => dav.base.fmt(f),
        }
    }
}

/// Turns "not found" into `None`.
fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::IsADirectory
            ) =>
        {
            Ok(None)
        }
        other => other.map(Some),
    }
}

fn sync_parent(disk: &mut dyn Disk, path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |parent| disk.sync_dir(parent))
}

/// Runs a blocking job on `path`, resolved against `root`.
async fn on_disk<T: Send + 'static>(
    host: &Host,
    (root, path): (&Path, &str),
    job: impl FnOnce(&mut dyn Disk, &Path) -> io::Result<T> + Send + 'static,
) -> Result<T, DropError> {
    let path = if path.is_empty() {
        root.to_owned()
    } else {
        root.join(path)
    };
    host.blocking(move |disk| job(disk, &path).map_err(|cause| DropError::Disk { path, cause }))
        .await
}

impl DropDir {
    pub fn new(host: &Host, client: &Client, location: &str, section: &DropSection) -> DropDir {
        let Some(base) = Url::parse(location)
            .ok()
            .filter(|_| location.contains("://"))
        else {
            return DropDir::Directory(host.clone(), location.into());
        };
        let login = section.user.as_ref().zip(section.password.as_ref());
        let authorization = login.map(|(user, password)| {
            format!("Basic {}", BASE64.encode(format!("{user}:{}", password.0)))
        });
        DropDir::Dav(Dav {
            client: client.clone(),
            base,
            authorization,
        })
    }

    /// Creates a subdirectory. The root must already exist, since its absence may indicate a missing mount.
    pub async fn make_directory(&self, name: &str) -> Result<(), DropError> {
        match self {
            DropDir::Directory(host, root) => {
                on_disk(host, (root, ""), |disk, root| disk.list(root)).await?;
                on_disk(host, (root, name), |disk, path| disk.create_dir(path)).await
            }
            // 405 means that the directory already exists.
            DropDir::Dav(dav) => dav
                .send("MKCOL", &format!("{name}/"), &[], Bytes::new(), 405)
                .await
                .map(drop),
        }
    }

    /// Writes a new file durably.
    pub async fn put(&self, path: &str, bytes: Bytes) -> Result<(), DropError> {
        match self {
            DropDir::Directory(host, root) => {
                let write = move |disk: &mut dyn Disk, path: &Path| {
                    let file = disk.open(path, OpenMode::CreateNew)?;
                    let written =
                        write_all_at(disk, file, 0, &bytes).and_then(|()| disk.sync(file));
                    disk.close(file);
                    written.and_then(|()| sync_parent(disk, path))
                };
                on_disk(host, (root, path), write).await
            }
            DropDir::Dav(dav) => {
                dav.send("PUT", path, &[], bytes.clone(), 0).await?;
                let is_stored = self.get(path).await? == Some(bytes);
                is_stored.then_some(()).ok_or_else(|| DropError::NotStored {
                    path: path.to_owned(),
                })
            }
        }
    }

    /// Reads a file, or returns `None` if it does not exist.
    pub async fn get(&self, path: &str) -> Result<Option<Bytes>, DropError> {
        match self {
            DropDir::Directory(host, root) => Ok(on_disk(host, (root, path), |disk, path| {
                found(read_file(disk, path, MAX_BYTES))
            })
            .await?
            .map(Bytes::from)),
            DropDir::Dav(dav) => Ok(dav
                .send("GET", path, &[], Bytes::new(), 404)
                .await?
                .map(|response| response.body)),
        }
    }

    /// Renames a file durably. Returns false if the source does not exist.
    pub async fn rename(&self, from: &str, to: &str) -> Result<bool, DropError> {
        match self {
            DropDir::Directory(host, root) => {
                let to = root.join(to);
                let rename = move |disk: &mut dyn Disk, from: &Path| {
                    let is_moved = found(disk.rename(from, &to))?.is_some();
                    // An earlier attempt may have renamed the file but failed to fsync.
                    found(sync_parent(disk, &to).and_then(|()| sync_parent(disk, from)))
                        .map(|_| is_moved)
                };
                on_disk(host, (root, from), rename).await
            }
            DropDir::Dav(dav) => {
                let to = dav.url(to);
                Ok(dav
                    .send(
                        "MOVE",
                        from,
                        &[("destination", to.as_str()), ("overwrite", "T")],
                        Bytes::new(),
                        404,
                    )
                    .await?
                    .is_some())
            }
        }
    }

    pub async fn remove(&self, path: &str) -> Result<(), DropError> {
        match self {
            DropDir::Directory(host, root) => {
                on_disk(host, (root, path), |disk, path| found(disk.remove(path)))
                    .await
                    .map(drop)
            }
            DropDir::Dav(dav) => dav
                .send("DELETE", path, &[], Bytes::new(), 404)
                .await
                .map(drop),
        }
    }

    /// Lists the names in a directory, sorted. On a local disk, subdirectories are included.
    pub async fn list(&self, directory: &str) -> Result<Vec<String>, DropError> {
        match self {
            DropDir::Directory(host, root) => {
                on_disk(host, (root, directory), |disk, path| disk.list(path)).await
            }
            DropDir::Dav(dav) => dav.list(directory).await,
        }
    }
}

impl Dav {
    fn url(&self, path: &str) -> Url {
        let mut url = self.base.clone();
        url.path_segments_mut()
            .expect("HTTP has paths")
            .pop_if_empty()
            .extend(path.split('/'));
        url
    }

    /// Sends a request. Returns `None` for the status `harmless`.
    async fn send(
        &self,
        method: &'static str,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
        harmless: u16,
    ) -> Result<Option<Response>, DropError> {
        let failed = |cause| DropError::Dav {
            method,
            path: path.to_owned(),
            cause,
        };
        let mut request = Request::new(
            Method::from_bytes(method.as_bytes()).expect("a method"),
            self.url(path),
        )
        .body(body);
        for (name, value) in headers.iter().copied().chain(
            self.authorization
                .as_deref()
                .map(|value| ("authorization", value)),
        ) {
            request = request
                .header(name, value)
                .map_err(|error| failed(DavError::Header(error)))?;
        }
        let response = self
            .client
            .send(&request, &|_| BodyPolicy::Collect { max: MAX_BYTES })
            .await
            .map_err(|error| failed(DavError::Fetch(Box::new(error))))?;
        match response.head.status {
            status if status.as_u16() == harmless => Ok(None),
            status if status.is_success() => Ok(Some(response)),
            status => Err(failed(DavError::Status(status))),
        }
    }

    async fn list(&self, directory: &str) -> Result<Vec<String>, DropError> {
        const PROPFIND_BODY: &str = r#"<?xml version="1.0"?><propfind xmlns="DAV:"><prop><resourcetype/></prop></propfind>"#;
        let path = if directory.is_empty() {
            String::new()
        } else {
            format!("{directory}/")
        };
        let headers = [("depth", "1"), ("content-type", "application/xml")];
        let reply = self
            .send("PROPFIND", &path, &headers, PROPFIND_BODY.into(), 0)
            .await?
            .map(|reply| reply.body)
            .unwrap_or_default();
        let text = holdfast_xml::decode_lenient(&reply);
        let listing = Parser::new(&text, Options::STRICT)
            .and_then(Parser::finish)
            .map_err(DropError::Listing)?;
        let file = |response: Element<'_>| {
            let part = |name: &str| response.descendants().find(|node| node.name() == name);
            let name = part("href")
                .filter(|_| part("collection").is_none())?
                .text()
                .trim()
                .rsplit('/')
                .next()?;
            Some(
                percent_encoding::percent_decode_str(name)
                    .decode_utf8_lossy()
                    .into_owned(),
            )
            .filter(|name| !name.is_empty() && !name.contains('/'))
        };
        let mut names: Vec<String> = listing
            .root()
            .descendants()
            .filter(|node| node.name() == "response")
            .filter_map(file)
            .collect();
        names.sort();
        Ok(names)
    }
}
