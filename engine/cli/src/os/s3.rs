//! Blocking access to `s3://` objects, so that commands can use them like files. The `AWS_*` variables configure it.

use super::{environment, scratch_dir, without_parents};
use holdfast_host::{FrozenFile, Host, tokio_host};
use holdfast_objects::{Chunk, S3Section, S3Url, Store, Upload};
use std::{
    io::{self, Read, Write},
    path::{Path, PathBuf},
    sync::{LazyLock, Mutex},
};
use tokio::runtime::{Builder, Runtime};

use holdfast_objects::is_url;

/// The runtime of the connections. The caller's may be blocked, and some commands have none.
static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build();
    runtime.expect("a thread can be started")
});

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::task::block_in_place(|| RUNTIME.block_on(future))
}

/// Opens a directory or an `s3://` prefix.
pub async fn open_store(host: &Host, location: &Path) -> io::Result<Store> {
    let mut section = S3Section::default();
    section.fill_from(environment);
    section.roots = section.roots.as_deref().map(without_parents).transpose()?;
    let location = match S3Url::parse(location)? {
        Some(_) => location.to_owned(),
        None => without_parents(location)?,
    };
    Store::open(host, &location, &section).await
}

/// Returns the bucket of a URL, and its key.
fn locate(url: &Path) -> io::Result<(Store, String)> {
    let url = S3Url::parse(url)?.ok_or(io::ErrorKind::InvalidInput)?;
    let host = tokio_host::host(PathBuf::from("."), RUNTIME.handle().clone());
    let bucket = PathBuf::from(format!("s3://{}", url.bucket));
    Ok((block_on(open_store(&host, &bucket))?, url.key))
}

fn locate_object(url: &Path) -> io::Result<(Store, String)> {
    if is_directory(url) {
        return Err(io::Error::other("it is a prefix; name an object"));
    }
    locate(url)
}

/// Returns whether a URL names a whole bucket or ends with `/`.
pub fn is_directory(url: &Path) -> bool {
    S3Url::parse(url).is_ok_and(|url| url.is_some_and(|url| url.is_directory()))
}

/// Lists the objects below a prefix, except hidden ones.
pub fn list(url: &Path) -> io::Result<Vec<PathBuf>> {
    let (bucket, prefix) = locate(url)?;
    let names = block_on(bucket.list(&prefix, ""))?;
    let is_visible = |name: &&String| {
        let mut segments = name.split('/');
        segments.all(|segment| !segment.is_empty() && !segment.starts_with('.'))
    };
    let visible = names.iter().filter(is_visible);
    Ok(visible.map(|name| url.join(name)).collect())
}

/// One version of an object. It is read in large chunks, of which the last is cached.
pub struct Object {
    bucket: Store,
    key: String,
    /// The offset of the cached chunk, and the chunk.
    cache: Mutex<(u64, Chunk)>,
    length: u64,
    position: u64,
}

impl Object {
    pub fn open(url: &Path) -> io::Result<Object> {
        let (bucket, key) = locate_object(url)?;
        let first = block_on(bucket.read_chunk(&key, 0, None))?;
        Ok(Object {
            bucket,
            key,
            length: first.object_bytes,
            cache: Mutex::new((0, first)),
            position: 0,
        })
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        if offset >= self.length {
            return Ok(0);
        }
        let (start, chunk) = &mut *self.cache.lock().expect("no panic under this lock");
        if !(*start..*start + chunk.bytes.len() as u64).contains(&offset) {
            let version = chunk.version.as_deref();
            *chunk = block_on(self.bucket.read_chunk(&self.key, offset, version))?;
            *start = offset;
        }
        (&chunk.bytes[(offset - *start) as usize..]).read(buffer)
    }
}

impl Read for Object {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.read_at(self.position, buffer)?;
        self.position += length as u64;
        Ok(length)
    }
}

impl FrozenFile for Object {
    fn bytes(&self) -> u64 {
        self.length
    }

    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.read_at(offset + filled as u64, &mut buffer[filled..])? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                length => filled += length,
            }
        }
        Ok(())
    }
}

/// An object that appears only when it is finished. Dropping it aborts the upload.
pub struct ObjectDraft {
    bucket: Store,
    key: String,
    upload: Option<Upload>,
}

impl ObjectDraft {
    pub fn begin(url: &Path) -> io::Result<ObjectDraft> {
        let (bucket, key) = locate_object(url)?;
        Ok(ObjectDraft {
            bucket,
            key,
            upload: None,
        })
    }

    /// Discards everything written so far.
    pub fn clear(&mut self) {
        if let Some(mut upload) = self.upload.take() {
            block_on(upload.abort());
        }
    }

    pub fn finish(mut self) -> io::Result<()> {
        let upload = self.upload.take();
        let upload = upload.unwrap_or_else(|| self.bucket.upload(&self.key));
        block_on(upload.finish())
    }
}

impl Write for ObjectDraft {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let upload = self
            .upload
            .get_or_insert_with(|| self.bucket.upload(&self.key));
        block_on(upload.write(bytes)).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for ObjectDraft {
    fn drop(&mut self) {
        self.clear();
    }
}

/// Copies a local file to an object.
pub fn upload(file: &Path, url: &Path) -> io::Result<()> {
    let mut draft = ObjectDraft::begin(url)?;
    io::copy(&mut std::fs::File::open(file)?, &mut draft)?;
    draft.finish()
}

/// A temporary copy of an object, for code that needs a regular file. It has the object's file name.
pub struct Download {
    _directory: tempfile::TempDir,
    pub path: PathBuf,
    pub bytes: u64,
}

impl Download {
    /// Returns `None` if `url` is a local path.
    pub fn of(url: &Path) -> io::Result<Option<Download>> {
        if !is_url(url) {
            return Ok(None);
        }
        let mut object = Object::open(url)?;
        let directory = scratch_dir()?;
        let name = url.file_name().unwrap_or("object".as_ref());
        let path = directory.path().join(name);
        let bytes = io::copy(&mut object, &mut std::fs::File::create_new(&path)?)?;
        Ok(Some(Download {
            _directory: directory,
            path,
            bytes,
        }))
    }
}
