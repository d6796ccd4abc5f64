//! Restores a backup into the data directory of a new single-member cluster.

use super::{
    AGE_MAGIC, BLOB, BackupError, Decoder, Frame, GROUP, GroupPosition, Head, Identities, JOURNAL,
    KEYS, Redated, ResetError, TABLES, format::FRAME_BYTES,
};
use crate::{
    Catalog,
    config::group_of,
    data_dir::{DataDirError, Identity, RESTORING, clear, replica_of},
    replica::store_options,
};
use bytes::Bytes;
use holdfast_api::launch::{GroupResets, JOURNALS, RESTORED_WRITES};
use holdfast_blobs::BlobId;
use holdfast_host::{Disk, FrozenFile, OpenMode, UnixTime, write_all_at, write_durably};
use holdfast_kv_core::{DEFAULT_MEMORY_BYTES, Kv};
use holdfast_planted::planted;
use holdfast_replica::{
    DiskMachine, GroupRecord, Restored, SegmentFiles, SnapshotSource, StateMachine, state_directory,
};
use holdfast_tables::{Tables, TablesOptions};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    error::Error,
    io::{self, Read},
    path::{Path, PathBuf},
    sync::Arc,
};

/// The temporary file name of a group's on-disk data until its replica is written.
const STAGING_FILE: &str = "restored";
/// `etcdctl` expects a snapshot's hash at an offset that is a multiple of this value.
const SECTOR: u64 = 512;

/// The node for which a backup is restored.
#[derive(Clone, Debug)]
pub struct Target {
    /// The data directory, which must be empty or not exist.
    pub data_dir: PathBuf,
    /// The node ID.
    pub node: u64,
    /// The cluster's name and ID; defaults to those in the backup.
    pub cluster: Option<(String, u64)>,
    /// The amount added to the revision of the key-value store, whose history is then compacted.
    pub skipped_revisions: u64,
    /// A random data ID that excludes members of other clusters, including the one that was backed up.
    pub data_id: u64,
}

/// Reads and verifies a whole backup.
///
/// # Errors
/// [`BackupError`]
pub fn check(disk: &mut dyn Disk, backup: &Path) -> Result<Head, BackupError> {
    let backup = disk.freeze(backup).map_err(BackupError::Read)?;
    check_with(disk, &backup, &Identities::default())
}

/// Like [`check`], for a backup that may be encrypted, and need not be on the disk.
pub fn check_with(
    disk: &mut dyn Disk,
    backup: &Arc<dyn FrozenFile>,
    keys: &Identities,
) -> Result<Head, BackupError> {
    Reader::with(disk, backup, keys, |reader, head| {
        while reader.frame()? != Frame::End {}
        reader.check_trailer().map(|()| head)
    })
}

/// Verifies a backup and restores it into a data directory.
pub fn restore(
    disk: &mut dyn Disk,
    (backup, keys): (&Arc<dyn FrozenFile>, &Identities),
    target: &Target,
    catalog: &Catalog,
) -> Result<Head, BackupError> {
    ensure_unused(disk, &target.data_dir)?;
    check_with(disk, backup, keys)?;
    write(disk, (backup, keys), target, catalog, None)
}

/// Like [`restore`], and moves the cluster's time back to `now`.
pub fn restore_and_reset_time(
    disk: &mut dyn Disk,
    (backup, keys): (&Arc<dyn FrozenFile>, &Identities),
    target: &Target,
    catalog: &Catalog,
    now: UnixTime,
    groups: GroupResets,
) -> Result<(Head, Redated), ResetError> {
    ensure_unused(disk, &target.data_dir)?;
    let mut reset = Redated::plan(&check_with(disk, backup, keys)?, now, catalog)?;
    reset.groups = groups;
    let head = write(disk, (backup, keys), target, catalog, Some(&mut reset))?;
    Ok((head, reset))
}

/// Restores a verified backup.
fn write(
    disk: &mut dyn Disk,
    (backup, keys): (&Arc<dyn FrozenFile>, &Identities),
    target: &Target,
    catalog: &Catalog,
    reset: Option<&mut Redated>,
) -> Result<Head, BackupError> {
    let data_dir = &target.data_dir;
    let write_error = |reason: &dyn Error| BackupError::Write {
        data_dir: data_dir.clone(),
        reason: reason.to_string(),
    };
    disk.create_dir(data_dir)
        .map_err(|error| write_error(&error))?;
    let lock = disk
        .lock(&data_dir.join("lock"))
        .map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => BackupError::NotEmpty(data_dir.clone()),
            _ => write_error(&error),
        })?;
    let restored = ensure_unused(disk, data_dir).and_then(|()| {
        Reader::with(disk, backup, keys, |reader, head| {
            fill(reader, &head, target, catalog, reset).map_err(|error| {
                match error.downcast() {
                    Ok(stored) => *stored,
                    Err(other) => write_error(&*other),
                }
            })?;
            Ok(head)
        })
    });
    let is_partial = Identity::find(disk, data_dir).is_ok_and(|found| found.is_none());
    if matches!(restored, Err(BackupError::Write { .. })) && is_partial {
        // The disk is probably full. The marker file stays, and the next restore removes any leftovers.
        let _ = clear_parts(disk, data_dir);
    }
    disk.close(lock);
    restored
}

/// Rejects a directory that contains anything but the leftovers of an unfinished restore.
fn ensure_unused(disk: &mut dyn Disk, data_dir: &Path) -> Result<(), BackupError> {
    let names = match disk.list(data_dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        listed => listed.map_err(|error| BackupError::Write {
            data_dir: data_dir.to_owned(),
            reason: error.to_string(),
        })?,
    };
    let has = |expected: &str| names.iter().any(|name| name == expected);
    let is_idle =
        |name: &String| ["lost+found", "lock"].contains(&&name[..]) || name.starts_with(RESTORING);
    if names.iter().all(is_idle) || has(RESTORING) && !has("identity") {
        Ok(())
    } else {
        Err(BackupError::NotEmpty(data_dir.to_owned()))
    }
}

fn fill(
    reader: &mut Reader<'_>,
    head: &Head,
    target: &Target,
    catalog: &Catalog,
    mut reset: Option<&mut Redated>,
) -> Result<(), Box<dyn Error>> {
    let data_dir = &target.data_dir;
    let node = target.node;
    write_durably(reader.disk, data_dir, RESTORING, b"")?;
    clear_parts(reader.disk, data_dir)?;
    let before = u64::from_str_radix(&head.cluster_id, 16)?;
    let (name, cluster) = target
        .cluster
        .clone()
        .unwrap_or((head.cluster.clone(), before));
    let mut keys = copy_parts(reader, head, target, catalog, (before, cluster))?;
    keys.skip(target.skipped_revisions);
    // SQLite would fsync the tables and so hide the planted bug.
    if !planted!("restore-unsynced") {
        let tables = replica_of(data_dir).join(STAGING_FILE);
        notify_services(reader.disk, &tables, head, catalog, reset.as_deref_mut())?;
    }
    let head = &match reset {
        Some(reset) => reset_groups(reader.disk, head, (data_dir, cluster), reset)?,
        None => head.clone(),
    };
    let disk = &mut *reader.disk;
    let first = group_of(cluster, &[node]);
    let mut groups = BTreeMap::new();
    for (name, position) in &head.groups {
        let record = GroupRecord {
            number: position.number,
            initial_members: vec![node],
        };
        let directory = data_dir.join(GROUP).join(name);
        let options = store_options(record.identity(first), node);
        restored((), position, 0).write(
            disk,
            &directory,
            options,
            &directory.join(STAGING_FILE),
        )?;
        groups.insert(name.clone(), record);
    }
    let data_id = target.data_id.max(1);
    let directory = replica_of(data_dir);
    let main = Restored {
        groups,
        ..restored(keys, &head.main, data_id)
    };
    main.write(
        disk,
        &directory,
        store_options(first, node),
        &directory.join(STAGING_FILE),
    )?;
    Identity::new(&name, cluster, node, [node])
        .with_data_id(data_id)
        .write(disk, data_dir)?;
    disk.remove(&data_dir.join(RESTORING))?;
    Ok(disk.sync_dir(data_dir)?)
}

/// Moves the time of each group back. Returns the head with the new times.
fn reset_groups(
    disk: &mut dyn Disk,
    head: &Head,
    (data_dir, cluster): (&Path, u64),
    reset: &mut Redated,
) -> Result<Head, Box<dyn Error>> {
    let mut head = head.clone();
    head.main = reset.position(head.main);
    for (name, position) in &mut head.groups {
        if position.time > reset.to.as_nanos() {
            let file = data_dir.join(GROUP).join(name).join(STAGING_FILE);
            reset.reset_group(disk, (name, cluster), &file)?;
            *position = reset.position(*position);
        }
    }
    Ok(head)
}

/// Notifies the services that their tables were restored. Services that move money then pause.
fn notify_services(
    disk: &mut dyn Disk,
    path: &Path,
    head: &Head,
    catalog: &Catalog,
    reset: Option<&mut Redated>,
) -> Result<(), Box<dyn Error>> {
    let options = TablesOptions {
        path: path.to_owned(),
        cache_kib: 1 << 10,
        witness: None,
    };
    let now = holdfast_api::parse_rfc3339(&head.taken_at).unwrap_or(UnixTime::from_nanos(0));
    let services = (catalog.tables)();
    let mut tables = Tables::open(disk, now, services, options, ChaCha8Rng::seed_from_u64(0))?;
    tables.restored(disk, now)?;
    if let Some(reset) = reset {
        reset.count(tables.reset_time(disk, reset.to)?);
    }
    Box::new(tables).close(disk, now)?;
    // The first start computes the checksums under the file's final name.
    Ok(disk.remove(&path.with_file_name(format!("{STAGING_FILE}-checksums")))?)
}

fn clear_parts(disk: &mut dyn Disk, data_dir: &Path) -> Result<(), DataDirError> {
    let mut parts = ["replica", "groups", JOURNALS, "blobs"].into_iter();
    parts.try_for_each(|part| clear(disk, &data_dir.join(part)))
}

fn restored<S>(machine: S, position: &GroupPosition, data_id: u64) -> Restored<S> {
    Restored {
        machine,
        index: position.index,
        term: position.term,
        time: position.time,
        on_disk: position.on_disk,
        data_id,
        groups: BTreeMap::new(),
    }
}

/// Writes the parts to their files and returns the key-value store. Segments are reassigned from cluster `from` to
/// cluster `to`.
fn copy_parts(
    reader: &mut Reader<'_>,
    head: &Head,
    target: &Target,
    catalog: &Catalog,
    (from, to): (u64, u64),
) -> Result<Kv, Box<dyn Error>> {
    loop {
        let Frame::Part(name) = reader.frame()? else {
            return Err(reader.decoder.corrupt("the keys are missing").into());
        };
        let group = name
            .strip_prefix(GROUP)
            .filter(|name| head.groups.contains_key(*name));
        let blob = name
            .strip_prefix(BLOB)
            .and_then(|id| id.parse::<BlobId>().ok());
        let is_journal = name
            .strip_prefix(JOURNAL)
            .is_some_and(|service| catalog.writes_without_quorum(service));
        if name == KEYS {
            let files = state_directory(&replica_of(&target.data_dir));
            let store = Kv::new().with_memory(DEFAULT_MEMORY_BYTES);
            return Ok(store.read_with_files(reader, &files, 0)?);
        }
        let (directory, file) = if name == TABLES {
            (replica_of(&target.data_dir), STAGING_FILE.to_owned())
        } else if group.is_some() {
            (target.data_dir.join(&name), STAGING_FILE.to_owned())
        } else if is_journal {
            (target.data_dir.join(&name), RESTORED_WRITES.to_owned())
        } else if let Some(id) = blob {
            (target.data_dir.join(BLOB), id.to_string())
        } else {
            let error = reader.decoder.corrupt(format!("unexpected part `{name}`"));
            return Err(error.into());
        };
        reader.disk.create_dir(&directory)?;
        let file = reader
            .disk
            .open(&directory.join(file), OpenMode::CreateNew)?;
        let mut copy = || -> Result<(), Box<dyn Error>> {
            let mut at = 0;
            while let Some(bytes) = reader.data()? {
                write_all_at(reader.disk, file, at, &bytes)?;
                at += bytes.len() as u64;
            }
            if group.is_some_and(|group| !catalog.table_groups().contains(&group)) {
                SegmentFiles::reassign(reader.disk, file, from, to)?;
            }
            if !planted!("restore-unsynced") {
                reader.disk.sync(file)?;
            }
            Ok(reader.disk.sync_dir(&directory)?)
        };
        let copied = copy();
        reader.disk.close(file);
        copied?;
    }
}

/// Returns a reader of the plaintext if the file is encrypted.
fn decrypt(
    file: &Arc<dyn FrozenFile>,
    keys: &Identities,
) -> Result<Option<Box<dyn Read>>, BackupError> {
    let mut magic = [0; AGE_MAGIC.len()];
    let length = read_at(&**file, 0, &mut magic).map_err(BackupError::Read)?;
    let is_encrypted = magic[..length] == *AGE_MAGIC;
    let failed = |message| Err(BackupError::Read(io::Error::other(message)));
    match (is_encrypted, keys.is_empty()) {
        (false, true) => Ok(None),
        (true, true) => {
            failed("the backup is encrypted: pass the file with its private key as --identity")
        }
        (false, false) => failed("the backup is not encrypted: omit --identity"),
        (true, false) => {
            let file = file.clone();
            let plaintext = keys
                .decrypt(Ciphertext { file, at: 0 })
                .map_err(BackupError::Read)?;
            Ok(Some(Box::new(plaintext)))
        }
    }
}

/// Fills as much of `buffer` as the file allows, and returns that length.
fn read_at(file: &dyn FrozenFile, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
    let length = (file.bytes() - offset).min(buffer.len() as u64) as usize;
    file.read_exact_at(offset, &mut buffer[..length])?;
    Ok(length)
}

struct Ciphertext {
    file: Arc<dyn FrozenFile>,
    at: u64,
}

impl Read for Ciphertext {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = read_at(&*self.file, self.at, buffer)?;
        self.at += length as u64;
        Ok(length)
    }
}

/// A frame reader for a backup file. Its [`Read`] implementation yields the bytes of the current part.
struct Reader<'a> {
    disk: &'a mut dyn Disk,
    file: Arc<dyn FrozenFile>,
    /// The plaintext, if the file is encrypted.
    decrypted: Option<Box<dyn Read>>,
    at: u64,
    buffer: Vec<u8>,
    decoder: Decoder,
    /// A frame that has been read but not fully consumed.
    next: Option<Frame>,
}

impl Reader<'_> {
    /// Reads the head of a backup, and passes both to `read`.
    fn with<T>(
        disk: &mut dyn Disk,
        file: &Arc<dyn FrozenFile>,
        keys: &Identities,
        read: impl FnOnce(&mut Reader<'_>, Head) -> Result<T, BackupError>,
    ) -> Result<T, BackupError> {
        let mut reader = Reader {
            disk,
            decrypted: decrypt(file, keys)?,
            file: file.clone(),
            at: 0,
            buffer: vec![0; FRAME_BYTES],
            decoder: Decoder::default(),
            next: None,
        };
        // A group's name is used as a directory name.
        let is_plain = |name: &String| {
            !name.is_empty()
                && name
                    .bytes()
                    .all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
        };
        match reader.frame()? {
            Frame::Head(head) if head.groups.keys().all(is_plain) => read(&mut reader, *head),
            _ => Err(reader.decoder.corrupt("invalid header")),
        }
    }

    /// Reads more input. Returns false at end of file.
    fn feed(&mut self) -> Result<bool, BackupError> {
        let read = match &mut self.decrypted {
            Some(plaintext) => plaintext
                .read(&mut self.buffer)
                .map_err(|error| self.decoder.corrupt(error))?,
            None => read_at(&*self.file, self.at, &mut self.buffer).map_err(BackupError::Read)?,
        };
        self.at += read as u64;
        self.decoder.feed(&self.buffer[..read]);
        Ok(read > 0)
    }

    fn frame(&mut self) -> Result<Frame, BackupError> {
        if let Some(frame) = self.next.take() {
            return Ok(frame);
        }
        loop {
            if let Some(frame) = self.decoder.frame()? {
                return Ok(frame);
            }
            if !self.feed()? {
                return self.decoder.finish().map(|_| Frame::End);
            }
        }
    }

    /// Verifies what follows the last frame: either nothing, or the padding and hash of an etcd snapshot.
    fn check_trailer(&mut self) -> Result<(), BackupError> {
        if self.decrypted.is_some() {
            while self.feed()? {
                self.decoder.frame()?;
            }
            return self.decoder.frame().map(drop);
        }
        let end = self.decoder.position();
        let size = self.file.bytes();
        if size == end {
            return Ok(());
        }
        let hashed = size.saturating_sub(Sha256::output_size() as u64);
        if !hashed.is_multiple_of(SECTOR) || !(end..=end + SECTOR).contains(&hashed) {
            return Err(self.decoder.corrupt("unexpected data after the end frame"));
        }
        let mut hash = Sha256::new();
        let mut written = Vec::new();
        let mut at = 0;
        while at < size {
            let read = read_at(&*self.file, at, &mut self.buffer).map_err(BackupError::Read)?;
            let before = hashed.saturating_sub(at).min(read as u64) as usize;
            hash.update(&self.buffer[..before]);
            written.extend_from_slice(&self.buffer[before..read]);
            at += read as u64;
        }
        if hash.finalize()[..] == written[..] {
            Ok(())
        } else {
            Err(self.decoder.corrupt("the trailing SHA-256 does not match"))
        }
    }

    /// Returns the next bytes of the current part, or `None` at its end.
    fn data(&mut self) -> Result<Option<Bytes>, BackupError> {
        match self.frame()? {
            Frame::Data(bytes) => Ok(Some(bytes)),
            other => {
                self.next = Some(other);
                Ok(None)
            }
        }
    }
}

impl SnapshotSource for Reader<'_> {
    fn disk(&mut self) -> &mut dyn Disk {
        self.disk
    }
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(mut bytes) = self.data().map_err(io::Error::other)? else {
            return Ok(0);
        };
        let chunk = bytes.split_to(buffer.len().min(bytes.len()));
        buffer[..chunk.len()].copy_from_slice(&chunk);
        self.next = (!bytes.is_empty()).then_some(Frame::Data(bytes));
        Ok(chunk.len())
    }
}
