use crate::{
    format::{SECTOR_BYTES, round_up, u32_at, u64_at},
    split_register,
};
use crc32c::crc32c;
use holdfast_host::{Disk, FileId, OpenMode, read_exact_at, write_all_at};
use holdfast_planted::planted;
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Maximum size of a [`Register`] value in bytes.
pub const REGISTER_MAX_BYTES: usize = 4000;

const BLOCK_BYTES: u64 = 4096;
/// The number of identical blocks in a slot.
const COPIES: u64 = 2;
const SLOTS: u64 = 2;
const SLOT_BYTES: u64 = BLOCK_BYTES * COPIES;
const HEADER_BYTES: usize = 40;
const MAGIC: [u8; 8] = *b"HFREGSTR";
const VERSION: u32 = 1;

/// Storage options for a [`Register`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegisterOptions {
    /// An ID stored in every copy, so that a file from another cluster or node is rejected.
    pub identity: u64,
}

/// An error from a register operation.
#[derive(Debug, thiserror::Error)]
pub enum RegisterError {
    /// An I/O error. During a write, it also poisons the register.
    #[error("{operation} {path}: {source}")]
    Io {
        /// The operation that failed.
        operation: &'static str,
        /// The path of the file.
        path: String,
        /// The underlying error.
        source: io::Error,
    },
    /// An earlier write or sync failed, so the durable state is unknown. The register must be reopened.
    #[error("an earlier write or sync of this register failed; it must be reopened")]
    Poisoned,
    /// The value is longer than [`REGISTER_MAX_BYTES`].
    #[error("the value has {length} bytes; the limit is {REGISTER_MAX_BYTES}")]
    TooLarge {
        /// The value's length in bytes.
        length: usize,
    },
    /// No copy of any value is readable. A power failure cannot cause this, so the file is corrupt.
    #[error("{path} is corrupt: none of its copies is intact")]
    Corrupt {
        /// The file.
        path: String,
    },
    /// The file belongs to another cluster or node.
    #[error("{path} has the wrong identity ({found:#018x}, expected {expected:#018x})")]
    WrongIdentity {
        /// The file.
        path: String,
        /// The identity stored in the file.
        found: u64,
        /// The expected identity.
        expected: u64,
    },
    /// The file was written by a newer version of this program.
    #[error("{path} has format version {version}, which this program does not support")]
    FutureVersion {
        /// The file.
        path: String,
        /// The file's format version.
        version: u32,
    },
}

impl RegisterError {
    /// Returns whether the file is corrupt, so that reopening it would not help.
    pub fn is_corruption(&self) -> bool {
        match self {
            RegisterError::Io { source, .. } => holdfast_host::is_corruption(source),
            RegisterError::Corrupt { .. } | RegisterError::WrongIdentity { .. } => true,
            _ => false,
        }
    }
}

/// A small value in a file, such as Raft's term and vote, that is replaced atomically even across crashes.
///
/// Writes alternate between two slots, so a write never touches the durable value. Each slot stores its value twice, in
/// separate blocks, so that later corruption of one sector does not bring back the previous value, which could make a
/// node vote twice. [`open`](Register::open) rewrites the value that it returns to a new file, so the value is durable
/// even if it was only in the page cache, including after a failed sync.
#[derive(Clone, Debug)]
pub struct Register {
    path: Arc<Path>,
    options: RegisterOptions,
    file: FileId,
    generation: u64,
    /// The slot that holds the durable value.
    durable_slot: u64,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Clean,
    /// The other slot has been written but not synced.
    Staged,
    Poisoned,
}

/// The contents of one copy. `value` is `None` before the first write.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Stored {
    generation: u64,
    value: Option<Vec<u8>>,
}

impl Register {
    /// Opens or creates the register at `path`. Also returns its value, or `None` if none was ever written.
    ///
    /// The file is created under a temporary name and then renamed, and each write leaves one slot untouched, so a
    /// power failure always leaves a readable slot. A file with no readable slot is therefore reported as
    /// [`Corrupt`](RegisterError::Corrupt), never as empty. One case is ambiguous: if both copies of the latest synced
    /// write are later corrupted, this is indistinguishable from a torn write, and the previous value is returned.
    pub fn open(
        disk: &mut dyn Disk,
        path: &Path,
        options: RegisterOptions,
    ) -> Result<(Self, Option<Vec<u8>>), RegisterError> {
        let mut register = Register::unopened(path, options);
        // A directory entry that exists only in the page cache would not survive a power failure.
        disk.sync_dir(parent(path))
            .map_err(register.io("sync the directory of"))?;
        let value = match register.find(disk)? {
            None => {
                register.create(disk, None)?;
                None
            }
            Some(value) => {
                if value.is_some() && !register.is_split() {
                    register.create(disk, value.as_deref())?;
                }
                value
            }
        };
        register.file = disk
            .open(path, OpenMode::Write)
            .map_err(register.io("open"))?;
        Ok((register, value))
    }

    /// Reads the value of the register at `path`, or returns `None` if there is no file or no value. This is read-only,
    /// so it is safe while the register is open.
    pub fn peek(
        disk: &mut dyn Disk,
        path: &Path,
        options: RegisterOptions,
    ) -> Result<Option<Vec<u8>>, RegisterError> {
        Ok(Register::unopened(path, options).find(disk)?.flatten())
    }

    fn unopened(path: &Path, options: RegisterOptions) -> Register {
        Register {
            path: path.into(),
            options,
            file: FileId(0),
            generation: 0,
            durable_slot: 0,
            state: State::Clean,
        }
    }

    /// The planted bug targets Raft's hard state. In a log's manifest it would only obscure which bug was detected.
    fn is_split(&self) -> bool {
        planted!("split-hard-state") && !self.path.ends_with(crate::manifest::NAME)
    }

    /// Reads the file, if it exists.
    fn find(&mut self, disk: &mut dyn Disk) -> Result<Option<Option<Vec<u8>>>, RegisterError> {
        match disk.open(&self.path, OpenMode::Read) {
            Ok(file) => {
                let found = self.read(disk, file);
                disk.close(file);
                found.map(Some)
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(self.io("open")(error)),
        }
    }

    /// Sets the register's value. Durable on return. After an error, the next [`open`](Register::open) finds either the
    /// old or the new value.
    pub fn write(&mut self, disk: &mut dyn Disk, value: &[u8]) -> Result<(), RegisterError> {
        self.stage(disk, value)?;
        self.sync(disk)
    }

    /// Writes `value` to the file system without syncing: the first half of [`write`](Register::write). Staging again
    /// before a [`sync`](Register::sync) replaces the staged value.
    pub fn stage(&mut self, disk: &mut dyn Disk, value: &[u8]) -> Result<(), RegisterError> {
        if self.state == State::Poisoned {
            return Err(RegisterError::Poisoned);
        }
        if value.len() > REGISTER_MAX_BYTES {
            return Err(RegisterError::TooLarge {
                length: value.len(),
            });
        }
        // Poisoned until the write has succeeded, so that every early return leaves it that way.
        self.state = State::Poisoned;
        if self.is_split() {
            split_register::stage(disk, self.file, self.options.identity, value)
                .map_err(self.io("write"))?;
        } else {
            self.generation += 1;
            let bytes = encode_slot(self.options.identity, self.generation, Some(value));
            // Never the durable slot: if this write is torn, that slot still has the previous value.
            let offset = (1 - self.durable_slot) * SLOT_BYTES;
            write_all_at(disk, self.file, offset, &bytes).map_err(self.io("write"))?;
        }
        self.state = State::Staged;
        Ok(())
    }

    /// Makes the staged value durable: the second half of [`write`](Register::write). A failed sync poisons the
    /// register. Does nothing if no value is staged.
    pub fn sync(&mut self, disk: &mut dyn Disk) -> Result<(), RegisterError> {
        match self.state {
            State::Clean => return Ok(()),
            State::Poisoned => return Err(RegisterError::Poisoned),
            State::Staged => {}
        }
        // A failed sync is not retried. The kernel may have marked the pages clean, so a retry could succeed without
        // writing them.
        self.state = State::Poisoned;
        disk.sync(self.file).map_err(self.io("sync"))?;
        self.state = State::Clean;
        // The slots swap only now, so a second `stage` before the sync overwrites the staged value, not the durable
        // one.
        self.durable_slot = 1 - self.durable_slot;
        Ok(())
    }

    /// Closes the file without syncing any staged value. The register accepts no further writes.
    pub fn close(&mut self, disk: &mut dyn Disk) {
        self.state = State::Poisoned;
        disk.close(self.file);
    }

    /// Replaces the file with a new one that has `value` in both slots. Writing another generation to the old file
    /// would be unsafe: after a failed sync, neither slot is known to be durable, so neither can be overwritten.
    fn create(&mut self, disk: &mut dyn Disk, value: Option<&[u8]>) -> Result<(), RegisterError> {
        let mut name = self.path.as_os_str().to_owned();
        name.push(".tmp");
        let temporary = PathBuf::from(name);
        self.generation += 1;
        self.durable_slot = 0;
        let bytes = if self.is_split() {
            split_register::empty(self.options.identity)
        } else {
            let mut bytes = encode_slot(self.options.identity, self.generation, value);
            bytes.resize(SLOT_BYTES as usize, 0);
            bytes.extend(encode_slot(
                self.options.identity,
                self.generation - 1,
                value,
            ));
            bytes.resize((SLOTS * SLOT_BYTES) as usize, 0);
            bytes
        };
        let file = disk
            .open(&temporary, OpenMode::Create)
            .map_err(self.io("create"))?;
        // A crash may have left a temporary file. The sync precedes the rename, or a power failure could leave the name
        // on a file without contents.
        let written = disk
            .set_len(file, 0)
            .and_then(|()| write_all_at(disk, file, 0, &bytes))
            .and_then(|()| disk.sync(file));
        disk.close(file);
        written.map_err(self.io("create"))?;
        disk.rename(&temporary, &self.path)
            .map_err(self.io("create"))?;
        disk.sync_dir(parent(&self.path))
            .map_err(self.io("sync the directory of"))
    }

    /// Reads the value from an existing file.
    fn read(
        &mut self,
        disk: &mut dyn Disk,
        file: FileId,
    ) -> Result<Option<Vec<u8>>, RegisterError> {
        if self.is_split() {
            return split_register::read(disk, file, self.options.identity)
                .map_err(self.io("read"))?
                .ok_or_else(|| self.corrupt());
        }
        let mut newest: Option<Stored> = None;
        for slot in 0..SLOTS {
            let found = self.read_slot(disk, file, slot)?;
            newest = newer(newest, found);
        }
        let newest = newest.ok_or_else(|| self.corrupt())?;
        self.generation = newest.generation;
        Ok(newest.value)
    }

    /// Returns the newer of a slot's copies. They differ if a power failure interrupted the write.
    fn read_slot(
        &self,
        disk: &mut dyn Disk,
        file: FileId,
        slot: u64,
    ) -> Result<Option<Stored>, RegisterError> {
        let mut newest: Option<Stored> = None;
        let mut unreadable = None;
        for copy in 0..COPIES {
            let mut block = [0; BLOCK_BYTES as usize];
            let offset = slot * SLOT_BYTES + copy * BLOCK_BYTES;
            match read_exact_at(disk, file, offset, &mut block) {
                Ok(()) => newest = newer(newest, self.decode(&block)?),
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
                Err(error) => unreadable = Some(error),
            }
        }
        match (newest, unreadable) {
            // A read error is not a torn write: the sector may have held the newest value.
            (None, Some(error)) => Err(self.io("read")(error)),
            (newest, _) => Ok(newest),
        }
    }

    fn decode(&self, block: &[u8]) -> Result<Option<Stored>, RegisterError> {
        // The length is not verified yet, so it is bounded before it selects the bytes to checksum. The version and
        // identity are read only afterwards, so that a torn copy is skipped instead of being reported as foreign.
        let length = u32_at(block, 32) as usize;
        if block[..8] != MAGIC
            || length > REGISTER_MAX_BYTES
            || u32_at(block, 8) != crc32c(&block[12..HEADER_BYTES + length])
        {
            return Ok(None);
        }
        let path = || self.path.display().to_string();
        let version = u32_at(block, 12);
        if version != VERSION {
            return Err(RegisterError::FutureVersion {
                path: path(),
                version,
            });
        }
        let found = u64_at(block, 16);
        if found != self.options.identity {
            return Err(RegisterError::WrongIdentity {
                path: path(),
                found,
                expected: self.options.identity,
            });
        }
        let value = &block[HEADER_BYTES..HEADER_BYTES + length];
        Ok(Some(Stored {
            generation: u64_at(block, 24),
            value: (block[36] == 1).then(|| value.to_vec()),
        }))
    }

    fn corrupt(&self) -> RegisterError {
        RegisterError::Corrupt {
            path: self.path.display().to_string(),
        }
    }

    fn io(&self, operation: &'static str) -> impl FnOnce(io::Error) -> RegisterError + use<> {
        let path = self.path.clone();
        move |source| RegisterError::Io {
            operation,
            path: path.display().to_string(),
            source,
        }
    }
}

fn newer(a: Option<Stored>, b: Option<Stored>) -> Option<Stored> {
    match (a, b) {
        (Some(a), Some(b)) if b.generation > a.generation => Some(b),
        (None, b) => b,
        (a, _) => a,
    }
}

/// Returns the directory of a file, or `.` for a file in the host's root.
fn parent(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// Encodes both copies of a slot, up to the last sector needed.
fn encode_slot(identity: u64, generation: u64, value: Option<&[u8]>) -> Vec<u8> {
    let payload = value.unwrap_or_default();
    let mut copy = vec![0; HEADER_BYTES];
    copy[..8].copy_from_slice(&MAGIC);
    copy[12..16].copy_from_slice(&VERSION.to_le_bytes());
    copy[16..24].copy_from_slice(&identity.to_le_bytes());
    copy[24..32].copy_from_slice(&generation.to_le_bytes());
    copy[32..36].copy_from_slice(&(payload.len() as u32).to_le_bytes());
    copy[36] = u8::from(value.is_some());
    copy.extend_from_slice(payload);
    let checksum = crc32c(&copy[12..]);
    copy[8..12].copy_from_slice(&checksum.to_le_bytes());
    let sectors = round_up(copy.len() as u64, SECTOR_BYTES) as usize;
    let mut slot = vec![0; BLOCK_BYTES as usize + sectors];
    slot[..copy.len()].copy_from_slice(&copy);
    slot[BLOCK_BYTES as usize..][..copy.len()].copy_from_slice(&copy);
    slot
}
