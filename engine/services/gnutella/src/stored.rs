//! The service's small state files, each with a version, a value, the file's name and a checksum.
//!
//! The name reveals a misdirected write. A file without a name is accepted, because old data directories have such files.

use holdfast_host::{Disk, read_file, write_durably};
use serde::{Serialize, de::DeserializeOwned};
use std::{io, path::Path};

const VERSION: u8 = 1;
const MAX_BYTES: u64 = 256 << 20;

pub(crate) fn save(
    disk: &mut dyn Disk,
    directory: &Path,
    name: &str,
    value: &impl Serialize,
) -> io::Result<()> {
    let mut bytes = vec![VERSION];
    postcard::to_extend(value, &mut bytes).map_err(io::Error::other)?;
    bytes.extend(name.as_bytes());
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    write_durably(disk, directory, name, &bytes)
}

/// Reads a file. Returns the default value if it is missing, and `None` if it is corrupt.
///
/// After an error, the file may be intact. A caller that continued without its value would overwrite it.
pub(crate) fn load<T: DeserializeOwned + Default>(
    disk: &mut dyn Disk,
    path: &Path,
) -> io::Result<Option<T>> {
    let bytes = match read_file(disk, path, MAX_BYTES) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Some(T::default())),
        Err(error) if error.kind() == io::ErrorKind::FileTooLarge => return Ok(None),
        read => read?,
    };
    let value = bytes
        .split_last_chunk::<4>()
        .filter(|(summed, sum)| crc32c::crc32c(summed) == u32::from_le_bytes(**sum))
        .and_then(|(summed, _)| postcard::take_from_bytes(summed.strip_prefix(&[VERSION])?).ok());
    let own_name = path.file_name().unwrap_or_default().as_encoded_bytes();
    match value {
        Some((value, name)) if name.is_empty() || name == own_name => Ok(Some(value)),
        _ => Ok(None),
    }
}

/// Reads a file. Returns the default value if it is missing or corrupt.
pub(crate) fn load_or_default<T: DeserializeOwned + Default>(
    disk: &mut dyn Disk,
    path: &Path,
) -> io::Result<T> {
    Ok(load(disk, path)?.unwrap_or_else(|| {
        tracing::warn!(path = %path.display(), "ignoring corrupt Gnutella state file");
        T::default()
    }))
}

/// Reads a file whose contents the node can rebuild. Returns the default value on any error.
pub(crate) fn load_cache<T: DeserializeOwned + Default>(disk: &mut dyn Disk, path: &Path) -> T {
    load_or_default(disk, path).unwrap_or_else(|error| {
        tracing::warn!(path = %path.display(), error = %error.kind(), "ignoring unreadable Gnutella state file");
        T::default()
    })
}
