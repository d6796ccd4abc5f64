//! Objects as files. Each is written under a hidden name, synced, and then renamed.

use crate::{CHUNK_BYTES, Chunk, Existing};
use bytes::Bytes;
use holdfast_host::{Disk, FileId, Host, OpenMode, read_exact_at, write_all_at};
use std::{
    io,
    path::{Path, PathBuf},
};

#[derive(Clone)]
pub(crate) struct Directory {
    host: Host,
    root: PathBuf,
}

/// Returns the key under which an object is written before it is complete.
pub(crate) fn partial_name(key: &str, id: &str) -> String {
    let (parent, name) = key.split_at(key.rfind('/').map_or(0, |slash| slash + 1));
    format!("{parent}.{name}.{id}.partial")
}

fn parent_of(path: &Path) -> &Path {
    path.parent().unwrap_or(Path::new(""))
}

fn with_file<T>(
    disk: &mut dyn Disk,
    path: &Path,
    mode: OpenMode,
    work: impl FnOnce(&mut dyn Disk, FileId) -> io::Result<T>,
) -> io::Result<T> {
    let file = disk.open(path, mode)?;
    let result = work(disk, file);
    disk.close(file);
    result
}

impl Directory {
    pub fn new(host: &Host, root: &Path) -> Directory {
        Directory {
            host: host.clone(),
            root: root.to_owned(),
        }
    }

    pub fn path(&self, key: &str) -> PathBuf {
        self.root.join(key)
    }

    pub async fn read(&self, key: &str, offset: u64) -> io::Result<Chunk> {
        let path = self.path(key);
        let read = move |disk: &mut dyn Disk, file| {
            let object_bytes = disk.len(file)?;
            let length = object_bytes.saturating_sub(offset).min(CHUNK_BYTES as u64);
            let mut bytes = vec![0; length as usize];
            read_exact_at(disk, file, offset, &mut bytes)?;
            Ok(Chunk {
                bytes: bytes.into(),
                object_bytes,
                version: None,
            })
        };
        self.host
            .blocking(move |disk| with_file(disk, &path, OpenMode::Read, read))
            .await
    }

    pub async fn write(&self, key: &str, offset: u64, bytes: Bytes) -> io::Result<()> {
        let path = self.path(key);
        let write = move |disk: &mut dyn Disk| {
            // A later write must fail if the file has been removed, instead of leaving a hole.
            let mode = if offset == 0 {
                disk.create_dir(parent_of(&path))?;
                OpenMode::CreateNew
            } else {
                OpenMode::Write
            };
            with_file(disk, &path, mode, |disk, file| {
                write_all_at(disk, file, offset, &bytes)
            })
        };
        self.host.blocking(write).await
    }

    pub async fn commit(&self, partial: &str, key: &str, existing: Existing) -> io::Result<()> {
        let partial = self.path(partial);
        let path = self.path(key);
        let commit = move |disk: &mut dyn Disk| {
            with_file(disk, &partial, OpenMode::Write, |disk, file| {
                disk.sync(file)
            })?;
            match existing {
                Existing::Replace => disk.rename(&partial, &path)?,
                Existing::Keep => disk.rename_new(&partial, &path)?,
            }
            disk.sync_dir(parent_of(&path))
        };
        self.host.blocking(commit).await
    }

    pub async fn list(&self, prefix: &str) -> io::Result<Vec<String>> {
        let path = self.path(prefix);
        let names = match self.host.blocking(move |disk| disk.list_any(&path)).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => names?,
        };
        let names = names.into_iter().filter_map(|name| name.into_string().ok());
        Ok(names.collect())
    }

    pub async fn delete(&self, key: &str) -> io::Result<()> {
        let path = self.path(key);
        match self.host.blocking(move |disk| disk.remove(&path)).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}
