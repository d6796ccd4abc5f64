//! A tantivy directory that holds exactly one part. Files are identified by extension, so tantivy's random file names
//! have no effect.

use std::{
    io::{self, BufWriter, Write},
    path::Path,
    sync::{Arc, Mutex},
};
use tantivy::directory::{
    AntiCallToken, Directory, FileHandle, FileSlice, TerminatingWrite, WatchCallback, WatchHandle,
    WritePtr,
    error::{DeleteError, OpenReadError, OpenWriteError},
};

/// The files of a part, in on-disk order.
const EXTENSIONS: [&str; 6] = ["term", "fieldnorm", "fast", "idx", "pos", "store"];

pub(crate) type Components = [FileSlice; EXTENSIONS.len()];

#[derive(Clone, Debug)]
pub(super) struct PartDirectory(Arc<Mutex<Components>>);

impl PartDirectory {
    pub fn of(components: Components) -> PartDirectory {
        PartDirectory(Arc::new(Mutex::new(components)))
    }

    pub fn empty() -> PartDirectory {
        PartDirectory::of(EXTENSIONS.map(|_| FileSlice::empty()))
    }

    pub fn components(&self) -> Components {
        self.0.lock().expect("no panic under this lock").clone()
    }
}

fn component_index(path: &Path) -> Option<usize> {
    EXTENSIONS.iter().position(|known| {
        path.extension()
            .is_some_and(|extension| extension == *known)
    })
}

impl Directory for PartDirectory {
    fn get_file_handle(&self, path: &Path) -> Result<Arc<dyn FileHandle>, OpenReadError> {
        Ok(Arc::new(self.open_read(path)?))
    }

    fn open_read(&self, path: &Path) -> Result<FileSlice, OpenReadError> {
        let index =
            component_index(path).ok_or_else(|| OpenReadError::FileDoesNotExist(path.into()))?;
        Ok(self.components()[index].clone())
    }

    fn open_write(&self, path: &Path) -> Result<WritePtr, OpenWriteError> {
        let unknown =
            || OpenWriteError::wrap_io_error(io::ErrorKind::Unsupported.into(), path.into());
        Ok(BufWriter::new(Box::new(FileWriter {
            directory: self.clone(),
            index: component_index(path).ok_or_else(unknown)?,
            bytes: Vec::new(),
        })))
    }

    fn exists(&self, path: &Path) -> Result<bool, OpenReadError> {
        Ok(component_index(path).is_some())
    }

    fn atomic_read(&self, path: &Path) -> Result<Vec<u8>, OpenReadError> {
        Err(OpenReadError::FileDoesNotExist(path.into()))
    }

    /// Discards tantivy's lists of segments and files, because the store keeps its own.
    fn atomic_write(&self, _: &Path, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn delete(&self, _: &Path) -> Result<(), DeleteError> {
        Ok(())
    }

    fn sync_directory(&self) -> io::Result<()> {
        Ok(())
    }

    fn watch(&self, _: WatchCallback) -> tantivy::Result<WatchHandle> {
        Ok(WatchHandle::empty())
    }
}

struct FileWriter {
    directory: PartDirectory,
    index: usize,
    bytes: Vec<u8>,
}

impl Write for FileWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bytes.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl TerminatingWrite for FileWriter {
    fn terminate_ref(&mut self, _: AntiCallToken) -> io::Result<()> {
        self.bytes.shrink_to_fit();
        self.directory.0.lock().expect("no panic under this lock")[self.index] =
            std::mem::take(&mut self.bytes).into();
        Ok(())
    }
}
