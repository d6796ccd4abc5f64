//! Object storage over a [`Host`]: a prefix in an S3 bucket, or a directory.
//!
//! An object appears atomically and durably, or not at all. Requests to S3 are retried after transient errors.
//!
//! ```no_run
//! # async fn example(host: &holdfast_host::Host) -> std::io::Result<()> {
//! use holdfast_objects::{S3Section, Store};
//!
//! let store = Store::open(host, "s3://lake/sales".as_ref(), &S3Section::default()).await?;
//! store.create("_delta_log/0.json", "{}".into()).await?;
//! assert_eq!(store.list("_delta_log", "").await?, ["0.json"]);
//! # Ok(())
//! # }
//! ```

mod config;
mod directory;
mod location;
mod s3;
mod upload;

pub use config::S3Section;
pub use location::{S3Url, is_url};
pub use upload::Upload;

use bytes::Bytes;
use directory::Directory;
use holdfast_host::{BoxFuture, Host};
use rand_chacha::{ChaCha8Rng, rand_core::Rng};
use s3::Bucket;
use std::{
    fmt, io,
    path::Path,
    sync::{Arc, Mutex},
};

/// The size of one read, and of the first parts of an upload.
const CHUNK_BYTES: usize = 8 << 20;

/// A set of objects, whose names may contain `/`. Clones share their connections.
#[derive(Clone)]
pub struct Store {
    backend: Backend,
    /// Empty, or ending with `/`.
    prefix: String,
    rng: Arc<Mutex<ChaCha8Rng>>,
}

#[derive(Clone)]
enum Backend {
    Directory(Directory),
    S3(Arc<Bucket>),
}

/// A part of an object.
#[derive(Clone, Debug, Default)]
pub struct Chunk {
    /// The data. It is empty only at the end of the object.
    pub bytes: Bytes,
    /// The length of the whole object.
    pub object_bytes: u64,
    /// The object's ETag. Files have none.
    pub version: Option<String>,
}

/// The handling of an object that already exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Existing {
    Replace,
    Keep,
}

impl Store {
    /// Opens `s3://BUCKET/PREFIX` or a directory. Neither is contacted yet, and a directory is created by the first write.
    pub fn open<'a>(
        host: &'a Host,
        location: &'a Path,
        section: &'a S3Section,
    ) -> BoxFuture<'a, io::Result<Store>> {
        Box::pin(async move {
            let rng = Arc::new(Mutex::new(host.rng("objects")));
            let (backend, prefix) = match S3Url::parse(location)? {
                Some(url) => {
                    let bucket = Bucket::new(host, &url.bucket, section).await?;
                    (Backend::S3(Arc::new(bucket)), url.key)
                }
                None => {
                    let directory = Directory::new(host, location);
                    (Backend::Directory(directory), String::new())
                }
            };
            let root = Store {
                backend,
                prefix: String::new(),
                rng,
            };
            Ok(root.within(&prefix))
        })
    }

    /// Returns the objects below `directory`.
    #[must_use]
    pub fn within(&self, directory: &str) -> Store {
        let prefix = match directory.trim_end_matches('/') {
            "" => self.prefix.clone(),
            directory => format!("{}{directory}/", self.prefix),
        };
        Store {
            prefix,
            ..self.clone()
        }
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    /// Returns 32 random hexadecimal digits, for a name that no other writer uses.
    pub fn unique_id(&self) -> String {
        let mut rng = self.rng.lock().expect("no panic under this lock");
        format!("{:016x}{:016x}", rng.next_u64(), rng.next_u64())
    }

    /// Reads up to 8 MiB from `offset`. Fails if `version` is given and the object has been replaced since.
    pub fn read_chunk<'a>(
        &'a self,
        name: &'a str,
        offset: u64,
        version: Option<&'a str>,
    ) -> BoxFuture<'a, io::Result<Chunk>> {
        Box::pin(async move {
            match &self.backend {
                Backend::Directory(directory) => directory.read(&self.key(name), offset).await,
                Backend::S3(bucket) => bucket.read(&self.key(name), offset, version).await,
            }
        })
    }

    /// Reads a whole object, or returns `None` if it does not exist. Fails with `FileTooLarge` beyond `max_bytes`.
    pub fn read<'a>(
        &'a self,
        name: &'a str,
        max_bytes: u64,
    ) -> BoxFuture<'a, io::Result<Option<Bytes>>> {
        Box::pin(async move {
            let first = match self.read_chunk(name, 0, None).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
                first => first?,
            };
            if first.object_bytes > max_bytes {
                let message = format!("{name} exceeds the limit of {max_bytes} bytes");
                return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
            }

            let mut bytes = Vec::from(first.bytes);
            while (bytes.len() as u64) < first.object_bytes {
                let next = self.read_chunk(name, bytes.len() as u64, first.version.as_deref());
                match &next.await?.bytes[..] {
                    [] => return Err(io::ErrorKind::UnexpectedEof.into()),
                    more => bytes.extend_from_slice(more),
                }
            }
            Ok(Some(bytes.into()))
        })
    }

    /// Writes an object, and replaces any existing one.
    pub fn write<'a>(&'a self, name: &'a str, bytes: &'a [u8]) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let mut upload = self.upload(name);
            upload.write(bytes).await?;
            upload.finish().await
        })
    }

    /// Writes an object in one request, unless it exists. Of several writers with different content, one succeeds and the
    /// others get `AlreadyExists`.
    pub fn create<'a>(&'a self, name: &'a str, bytes: Bytes) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let Err(error) = self
                .put(&self.key(name), bytes.clone(), Existing::Keep)
                .await
            else {
                return Ok(());
            };
            if error.kind() != io::ErrorKind::AlreadyExists {
                return Err(error);
            }

            // An earlier attempt may have succeeded although its response was lost.
            match self.read(name, bytes.len() as u64).await {
                Ok(found) if found == Some(bytes) => Ok(()),
                Err(other) if other.kind() != io::ErrorKind::FileTooLarge => Err(other),
                _ => Err(error),
            }
        })
    }

    /// Verifies that [`create`](Store::create) is exclusive. Some S3 servers ignore its condition.
    pub fn check_exclusive(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let name = format!("_holdfast_probe_{}", self.unique_id());
            self.create(&name, "1".into()).await?;
            let second = self.create(&name, "2".into()).await;
            self.delete(&name).await?;
            match second {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
                Err(error) => Err(error),
                Ok(()) => Err(io::Error::new(
                    io::ErrorKind::Unsupported,
                    "the server ignores conditional writes (If-None-Match); upgrade it",
                )),
            }
        })
    }

    async fn put(&self, key: &str, bytes: Bytes, existing: Existing) -> io::Result<()> {
        match &self.backend {
            Backend::S3(bucket) => bucket.put(key, bytes, existing).await,
            Backend::Directory(directory) => {
                let partial = directory::partial_name(key, &self.unique_id());
                let written = async {
                    directory.write(&partial, 0, bytes).await?;
                    directory.commit(&partial, key, existing).await
                };
                let written = written.await;
                if written.is_err() {
                    // The first error is the cause.
                    let _ = directory.delete(&partial).await;
                }
                written
            }
        }
    }

    /// Starts writing an object of any size.
    pub fn upload(&self, name: &str) -> Upload {
        Upload::new(self.clone(), self.key(name))
    }

    /// Returns the sorted names in `directory` that follow `after`. On S3, they include the objects of its subdirectories.
    pub fn list<'a>(
        &'a self,
        directory: &'a str,
        after: &'a str,
    ) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(async move {
            let prefix = self.within(directory).prefix;
            let mut names = match &self.backend {
                Backend::Directory(directory) => directory.list(&prefix).await?,
                Backend::S3(bucket) => bucket.list(&prefix, after).await?,
            };
            names.retain(|name| name.as_str() > after);
            names.sort();
            Ok(names)
        })
    }

    /// Deletes an object if it exists.
    pub fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            match &self.backend {
                Backend::Directory(directory) => directory.delete(&self.key(name)).await,
                Backend::S3(bucket) => bucket.delete(&self.key(name)).await,
            }
        })
    }
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let location = match &self.backend {
            Backend::Directory(directory) => directory.path(&self.prefix).display().to_string(),
            Backend::S3(bucket) => format!("s3://{}/{}", bucket.name(), self.prefix),
        };
        f.write_str(location.trim_end_matches('/'))
    }
}
