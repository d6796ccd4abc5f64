//! The data directory: its identity, and the lock that restricts it to one process.
//!
//! ```text
//! <data>/lock        held by the process that uses the directory
//! <data>/identity    the cluster and node (TOML); the last line is a CRC-32C of the preceding lines
//! <data>/replica/    log, hard state, snapshots
//! <data>/groups/     the same for each group except the first
//! <data>/tables.db   the tables of the services, as of one index of the log
//! <data>/journal/    writes to documents and vector clocks that the cluster has not committed yet
//! <data>/audit/      administrative changes that are not in the audit table yet
//! <data>/quarantine/ the files of each group from before its last repair
//! <data>/blobs/      content-addressed blobs
//! <data>/dht/        the node's DHT tables
//! <data>/gnutella/   shares, hashes, known hosts and downloads of Gnutella
//! <data>/warc/       the archives of crawl jobs
//! <data>/peers       the last configured member addresses (TOML)
//! <data>/roster      the signed member list last discovered through the DHT
//! <data>/restoring   exists while `engine restore` writes the directory
//! ```

use crate::{config::group_of, replica::store_options};
use holdfast_host::{Disk, FileId, read_file, write_durably};
use holdfast_replica::{RecoveryId, StoreError, StoreOptions, check_files};
use serde::{Deserialize, Serialize};
use std::{
    io,
    path::{Path, PathBuf},
};

/// The version of the directory layout. Format 1 did not record the members.
const FORMAT: u32 = 2;
/// The same layout, once the store holds data of version 14. Older programs would skip its commands, so they must
/// reject the directory.
const SEALED: u32 = 3;
/// The same layout, once all members have data version 18. Older programs would not update the tables' checksums.
const CHECKSUMMED: u32 = 4;
/// Held while a running node changes its identity file, which two tasks can do.
static IDENTITY_WRITE_LOCK: std::sync::Mutex<()> = std::sync::Mutex::new(());

/// The initial members and the last recovery of a cluster. Nodes with different lineages have different data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lineage {
    /// The IDs of the initial members, in ascending order.
    pub initial_members: Vec<u64>,
    /// The last recovery.
    pub recovery: RecoveryId,
}

/// Maximum size of the identity file.
const MAX_IDENTITY_BYTES: u64 = 64 << 10;
/// The name of the tables file.
pub(crate) const TABLES: &str = "tables.db";
/// The name of the directory of pending audit entries.
pub(crate) const PENDING_AUDIT: &str = "audit";
const CHECKSUM: &str = "crc32c = ";
/// The name of the file that marks an unfinished restore.
pub(crate) const RESTORING: &str = "restoring";

/// The cluster and node that a data directory belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// The cluster's human-readable name.
    pub cluster: String,
    /// The cluster ID in hexadecimal.
    pub cluster_id: String,
    /// The node's ID in the cluster.
    pub node: u64,
    /// The IDs of the members when the directory was created, in ascending order. Later membership changes are in the
    /// replicated log.
    #[serde(default)]
    pub members: Vec<u64>,
    format: u32,
    /// The [`RecoveryId`] of the last recovery, in hexadecimal. Empty if there was none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    recovery: String,
    #[serde(default, skip_serializing_if = "Recovered::is_accepted")]
    recovered: Recovered,
    /// The data ID in hexadecimal. Empty while unknown.
    #[serde(default, skip_serializing_if = "String::is_empty", rename = "birth")]
    data_id: String,
    /// The random ID of this directory in hexadecimal. Empty if only versions without directory IDs have used it.
    #[serde(default, skip_serializing_if = "String::is_empty", rename = "folder")]
    directory_id: String,
}

/// The state of the last recovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Recovered {
    /// The node participates in the cluster, or there was no recovery.
    #[default]
    Accepted,
    /// The node has not started since the recovery.
    New,
    /// The other members were still active when the node started. The node will not start again.
    #[serde(rename = "refused")]
    Rejected,
}

impl Recovered {
    fn is_accepted(&self) -> bool {
        *self == Recovered::Accepted
    }
}

impl Identity {
    /// Creates the identity of a node in a cluster with these members, in the current format.
    pub fn new(
        cluster: &str,
        cluster_id: u64,
        node: u64,
        members: impl IntoIterator<Item = u64>,
    ) -> Self {
        let mut members: Vec<u64> = members.into_iter().collect();
        members.sort_unstable();
        Identity {
            cluster: cluster.to_owned(),
            cluster_id: format!("{cluster_id:016x}"),
            node,
            members,
            format: FORMAT,
            recovery: String::new(),
            recovered: Recovered::Accepted,
            data_id: String::new(),
            directory_id: String::new(),
        }
    }

    /// Returns this identity with `recovery` as its last recovery.
    pub(crate) fn after(mut self, recovery: RecoveryId) -> Self {
        self.recovery = if recovery.is_none() {
            String::new()
        } else {
            format!("{:016x}", recovery.0)
        };
        self
    }

    /// Returns this identity with the given recovery state.
    pub(crate) fn recovered(mut self, recovered: Recovered) -> Self {
        self.recovered = recovered;
        self
    }

    /// Returns this identity with the given data ID, where zero means unknown.
    pub(crate) fn with_data_id(mut self, data_id: u64) -> Self {
        self.data_id = match data_id {
            0 => String::new(),
            data_id => format!("{data_id:016x}"),
        };
        self
    }

    /// Returns this identity with a directory ID, unless it already has one.
    fn with_directory_id(mut self, id: u64) -> Self {
        if self.directory_id.is_empty() {
            self.directory_id = format!("{:016x}", id.max(1));
        }
        self
    }

    /// Returns the random ID of the directory, or zero if it has none.
    pub fn directory_id(&self) -> u64 {
        u64::from_str_radix(&self.directory_id, 16).unwrap_or(0)
    }

    /// Returns the [data ID](holdfast_replica::Members::data_id), or zero if it is unknown.
    pub fn data_id(&self) -> u64 {
        u64::from_str_radix(&self.data_id, 16).unwrap_or(0)
    }

    /// Returns the state of the last recovery.
    pub(crate) fn recovery_state(&self) -> Recovered {
        self.recovered
    }

    /// Returns the cluster's initial members and its last recovery.
    pub(crate) fn lineage(&self) -> Lineage {
        Lineage {
            initial_members: self.members.clone(),
            recovery: RecoveryId(u64::from_str_radix(&self.recovery, 16).unwrap_or(0)),
        }
    }

    /// Reads the identity file of `data_dir`. Returns `None` if there is none.
    pub fn find(disk: &mut dyn Disk, data_dir: &Path) -> Result<Option<Identity>, DataDirError> {
        let path = data_dir.join("identity");
        match read_file(disk, &path, MAX_IDENTITY_BYTES) {
            Ok(text) => match Identity::decode(&text) {
                Some(identity) => Ok(Some(identity)),
                None => Err(DataDirError::Corrupt { file: path }),
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(DataDirError::Disk { path, error }),
        }
    }

    /// Writes the identity file of `data_dir`.
    pub(crate) fn write(&self, disk: &mut dyn Disk, data_dir: &Path) -> Result<(), DataDirError> {
        let text = self.encode();
        let written = write_durably(disk, data_dir, "identity", text.as_bytes());
        written.map_err(|error| DataDirError::Disk {
            path: data_dir.join("identity"),
            error,
        })
    }

    /// Changes the identity file while the node runs.
    pub(crate) fn update(
        disk: &mut dyn Disk,
        data_dir: &Path,
        change: impl FnOnce(Identity) -> Identity,
    ) -> Result<(), DataDirError> {
        let _guard = IDENTITY_WRITE_LOCK.lock();
        let Some(old) = Identity::find(disk, data_dir)? else {
            return Ok(());
        };
        match change(old.clone()) {
            new if new == old => Ok(()),
            new => new.write(disk, data_dir),
        }
    }

    /// Makes programs older than data version 14 reject `data_dir`.
    pub fn seal(disk: &mut dyn Disk, data_dir: &Path) {
        Identity::raise_format(disk, data_dir, SEALED);
    }

    /// Makes programs older than data version 18 reject `data_dir`. Returns whether that has succeeded.
    pub(crate) fn seal_checksums(disk: &mut dyn Disk, data_dir: &Path) -> bool {
        Identity::raise_format(disk, data_dir, CHECKSUMMED)
    }

    fn raise_format(disk: &mut dyn Disk, data_dir: &Path, format: u32) -> bool {
        let raise = |stored: Identity| Identity {
            format: stored.format.max(format),
            ..stored
        };
        let sealed = Identity::update(disk, data_dir, raise);
        if let Err(error) = &sealed {
            tracing::warn!(%error, "cannot seal the data directory against older versions");
        }
        sealed.is_ok()
    }

    /// Returns the cluster ID.
    pub fn cluster_number(&self) -> u64 {
        u64::from_str_radix(&self.cluster_id, 16).unwrap_or(0)
    }

    /// Returns the layout of the first group's storage.
    pub(crate) fn store_options(&self) -> StoreOptions {
        store_options(group_of(self.cluster_number(), &self.members), self.node)
    }

    /// Returns whether the node bootstrapped its cluster alone. If it has no data, it then bootstraps that cluster
    /// again without waiting for other nodes.
    fn is_only_initial_member(&self) -> bool {
        self.members == [self.node]
    }

    fn encode(&self) -> String {
        let body = toml::to_string(self).expect("an identity encodes");
        let checksum = crc32c::crc32c(body.as_bytes());
        format!("{body}{CHECKSUM}{checksum}\n")
    }

    fn decode(text: &[u8]) -> Option<Identity> {
        let text = std::str::from_utf8(text).ok()?;
        let end = text.rfind(CHECKSUM)?;
        let (body, checksum) = text.split_at(end);
        let checksum: u32 = checksum[CHECKSUM.len()..].trim_end().parse().ok()?;
        if crc32c::crc32c(body.as_bytes()) != checksum {
            return None;
        }
        toml::from_str(body).ok()
    }
}

/// The reason a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// Another process holds the lock.
    #[error(
        "the data directory {data_dir} is in use by another process: each node needs its own directory"
    )]
    InUse {
        /// The data directory.
        data_dir: PathBuf,
    },
    /// The directory holds the data of another cluster.
    #[error(
        "the data directory {data_dir} belongs to cluster `{found}` ({found_id}), not to cluster `{expected}` ({expected_id})"
    )]
    OtherCluster {
        /// The data directory.
        data_dir: PathBuf,
        /// The name of the cluster it belongs to.
        found: String,
        /// That cluster's ID.
        found_id: String,
        /// The name of the configured cluster.
        expected: String,
        /// The ID of the configured cluster.
        expected_id: String,
    },
    /// The directory holds the data of another node.
    #[error("the data directory {data_dir} belongs to node {found}, not to node {expected}")]
    OtherNode {
        /// The data directory.
        data_dir: PathBuf,
        /// The node it belongs to.
        found: u64,
        /// The configured node.
        expected: u64,
    },
    /// The directory was written by an incompatible version of this program.
    #[error(
        "the data directory {data_dir} has format {found}; this program supports formats {FORMAT} to {CHECKSUMMED}"
    )]
    OtherFormat {
        /// The data directory.
        data_dir: PathBuf,
        /// Its format.
        found: u32,
    },
    /// The identity file is corrupt.
    #[error("{file} is corrupt: checksum mismatch")]
    Corrupt {
        /// The file.
        file: PathBuf,
    },
    /// A restore into the directory started but did not finish.
    #[error("`engine restore` did not finish writing the data directory {data_dir}: run it again")]
    HalfRestored {
        /// The data directory.
        data_dir: PathBuf,
    },
    /// The directory has been used before, but part of it is missing.
    #[error(
        "the data directory {data_dir} has been used before, but its `{part}` is missing or empty"
    )]
    PartLost {
        /// The data directory.
        data_dir: PathBuf,
        /// The name of the missing part.
        part: &'static str,
    },
    /// The files of the first group's log cannot be used.
    #[error("{directory}: {error}")]
    Replica {
        /// The replica's directory.
        directory: PathBuf,
        /// The storage error.
        error: StoreError,
    },
    /// A disk operation failed.
    #[error("{path}: {error}")]
    Disk {
        /// The file or directory.
        path: PathBuf,
        /// The I/O error.
        error: io::Error,
    },
}

/// A data directory locked by this process until [`close`](DataDir::close) is called or the process exits.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    lock: FileId,
    identity: Identity,
}

impl DataDir {
    /// Creates the directory if needed, locks it, and checks that it belongs to `identity`. A new directory is assigned
    /// that identity.
    pub fn open(
        disk: &mut dyn Disk,
        path: &Path,
        identity: &Identity,
    ) -> Result<DataDir, DataDirError> {
        let failed = |path: &Path| {
            let path = path.to_owned();
            move |error| DataDirError::Disk { path, error }
        };
        disk.create_dir(path).map_err(failed(path))?;
        let lock_path = path.join("lock");
        let lock = disk.lock(&lock_path).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => DataDirError::InUse {
                data_dir: path.to_owned(),
            },
            _ => failed(&lock_path)(error),
        })?;
        let mut data_dir = DataDir {
            path: path.to_owned(),
            lock,
            identity: identity.clone(),
        };
        let file = path.join("identity");
        let checked = match read_file(disk, &file, MAX_IDENTITY_BYTES) {
            Ok(text) => compare(path, &text, identity).map(|found| {
                data_dir.identity = found;
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                reject_partial_restore(disk, path)
                    .and_then(|()| data_dir.set_identity(disk, identity.clone()))
            }
            Err(error) => Err(failed(&file)(error)),
        };
        match checked.and_then(|()| data_dir.prepare_replica(disk)) {
            Ok(()) => Ok(data_dir),
            Err(error) => {
                data_dir.close(disk);
                Err(error)
            }
        }
    }

    /// Creates the log directory of a sole initial member before anything else is written, so that a later start can
    /// distinguish a lost log from an interrupted first start.
    fn prepare_replica(&self, disk: &mut dyn Disk) -> Result<(), DataDirError> {
        if !self.identity.is_only_initial_member() || has_replica(disk, &self.path)? {
            return Ok(());
        }
        ensure_unused(disk, &self.path, &self.identity)?;
        let path = self.replica().join("log");
        disk.create_dir(&path)
            .map_err(|error| DataDirError::Disk { path, error })
    }

    /// Checks that the directory is missing, is new, or belongs to `identity` and has all files needed to start.
    /// Changes nothing and takes no lock.
    pub fn check(
        disk: &mut dyn Disk,
        path: &Path,
        identity: &Identity,
    ) -> Result<(), DataDirError> {
        let file = path.join("identity");
        match read_file(disk, &file, MAX_IDENTITY_BYTES) {
            Ok(text) => check_parts(disk, path, &compare(path, &text, identity)?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                reject_partial_restore(disk, path)
            }
            Err(error) => Err(DataDirError::Disk { path: file, error }),
        }
    }

    /// Assigns the directory an ID, unless it has one.
    pub(crate) fn name(&mut self, disk: &mut dyn Disk, id: u64) -> Result<(), DataDirError> {
        match self.identity.directory_id() {
            0 => self.set_identity(disk, self.identity.clone().with_directory_id(id)),
            _ => Ok(()),
        }
    }

    /// Replaces the directory's identity.
    pub(crate) fn set_identity(
        &mut self,
        disk: &mut dyn Disk,
        identity: Identity,
    ) -> Result<(), DataDirError> {
        identity.write(disk, &self.path)?;
        self.identity = identity;
        Ok(())
    }

    /// Assigns a new lineage to a directory without data. Replica files from an earlier lineage are removed.
    pub(crate) fn join(
        &mut self,
        disk: &mut dyn Disk,
        lineage: Lineage,
    ) -> Result<(), DataDirError> {
        if lineage.initial_members != self.identity.members {
            clear(disk, &self.replica())?;
        }
        let mut identity = self
            .identity
            .clone()
            .after(lineage.recovery)
            .with_data_id(0);
        identity.members = lineage.initial_members;
        self.set_identity(disk, identity)
    }

    /// Returns the directory's identity: its cluster, its node and the initial members.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Returns the cluster's members when the directory was created. They are the voters until a log entry changes the
    /// membership, regardless of the current configuration.
    pub fn members(&self) -> &[u64] {
        &self.identity.members
    }

    /// Returns the ID of the last recovery.
    pub fn recovery(&self) -> RecoveryId {
        self.identity.lineage().recovery
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the path of the services' tables.
    pub fn tables(&self) -> PathBuf {
        self.path.join(TABLES)
    }

    /// Returns the blob directory.
    pub fn blobs(&self) -> PathBuf {
        self.path.join("blobs")
    }

    /// Returns the Gnutella service's directory.
    pub fn gnutella(&self) -> PathBuf {
        self.path.join("gnutella")
    }

    /// Returns the directory of the node's DHT tables.
    pub fn dht(&self) -> PathBuf {
        self.path.join("dht")
    }

    /// Returns the path of the file with the last discovered member addresses.
    pub fn roster(&self) -> PathBuf {
        roster_file(&self.path)
    }

    /// Returns the directory that has a subdirectory for each group except the first.
    pub fn groups(&self) -> PathBuf {
        self.path.join("groups")
    }

    /// Returns the replica's directory.
    pub fn replica(&self) -> PathBuf {
        replica_of(&self.path)
    }

    /// Releases the directory's lock.
    pub fn close(self, disk: &mut dyn Disk) {
        disk.close(self.lock);
    }
}

/// Decodes a directory's identity file and checks that it matches the expected cluster and node.
fn compare(data_dir: &Path, text: &[u8], expected: &Identity) -> Result<Identity, DataDirError> {
    let data_dir = data_dir.to_owned();
    let Some(found) = Identity::decode(text) else {
        return Err(DataDirError::Corrupt {
            file: data_dir.join("identity"),
        });
    };
    if !(FORMAT..=CHECKSUMMED).contains(&found.format) {
        return Err(DataDirError::OtherFormat {
            data_dir,
            found: found.format,
        });
    }
    if found.cluster_id != expected.cluster_id {
        return Err(DataDirError::OtherCluster {
            data_dir,
            found: found.cluster,
            found_id: found.cluster_id,
            expected: expected.cluster.clone(),
            expected_id: expected.cluster_id.clone(),
        });
    }
    if found.node != expected.node {
        return Err(DataDirError::OtherNode {
            data_dir,
            found: found.node,
            expected: expected.node,
        });
    }
    Ok(found)
}

/// Checks that a directory with this identity has the log, snapshot and tables needed to start.
pub(crate) fn check_parts(
    disk: &mut dyn Disk,
    data_dir: &Path,
    identity: &Identity,
) -> Result<(), DataDirError> {
    if identity.is_only_initial_member() && !has_replica(disk, data_dir)? {
        return ensure_unused(disk, data_dir, identity);
    }
    let directory = replica_of(data_dir);
    let needs_tables = check_files(disk, &directory, &identity.store_options())
        .map_err(|error| DataDirError::Replica { directory, error })?;
    if needs_tables && !has_tables(disk, data_dir)? {
        Err(DataDirError::PartLost {
            data_dir: data_dir.to_owned(),
            part: TABLES,
        })
    } else {
        Ok(())
    }
}

/// Rejects a directory without a replica if there is evidence that it had one.
fn ensure_unused(
    disk: &mut dyn Disk,
    data_dir: &Path,
    identity: &Identity,
) -> Result<(), DataDirError> {
    if identity.data_id() != 0 || has_tables(disk, data_dir)? {
        Err(DataDirError::PartLost {
            data_dir: data_dir.to_owned(),
            part: "replica",
        })
    } else {
        Ok(())
    }
}

fn has_replica(disk: &mut dyn Disk, data_dir: &Path) -> Result<bool, DataDirError> {
    Ok(!names_in(disk, replica_of(data_dir))?.is_empty())
}

fn has_tables(disk: &mut dyn Disk, data_dir: &Path) -> Result<bool, DataDirError> {
    Ok(names_in(disk, data_dir.to_owned())?
        .iter()
        .any(|name| name == TABLES))
}

/// Lists a directory. A missing directory is treated as empty.
fn names_in(disk: &mut dyn Disk, path: PathBuf) -> Result<Vec<String>, DataDirError> {
    match disk.list(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed.map_err(|error| DataDirError::Disk { path, error }),
    }
}

/// Rejects a partially restored directory. A restore writes the identity last; without this check, a node would adopt
/// the partial data as its own.
fn reject_partial_restore(disk: &mut dyn Disk, data_dir: &Path) -> Result<(), DataDirError> {
    if disk
        .list(data_dir)
        .is_ok_and(|names| names.iter().any(|name| name == RESTORING))
    {
        Err(DataDirError::HalfRestored {
            data_dir: data_dir.to_owned(),
        })
    } else {
        Ok(())
    }
}

/// Returns the path of the file with the last discovered member addresses in a data directory.
pub fn roster_file(data_dir: &Path) -> PathBuf {
    data_dir.join("roster")
}

/// Returns the members of the cluster that a data directory belongs to, or `None` if it belongs to none yet. Does not
/// lock the directory.
///
/// # Errors
/// If the identity file exists but cannot be read. Its cluster and node are checked only when the directory is opened.
pub fn members_of(disk: &mut dyn Disk, data_dir: &Path) -> Result<Option<Vec<u64>>, DataDirError> {
    Ok(Identity::find(disk, data_dir)?.map(|identity| identity.members))
}

/// Removes all files below `directory`, keeping the directories.
pub(crate) fn clear(disk: &mut dyn Disk, directory: &Path) -> Result<(), DataDirError> {
    for name in disk.list(directory).unwrap_or_default() {
        let path = directory.join(name);
        match disk.remove(&path) {
            Ok(()) => {}
            Err(_) if disk.list(&path).is_ok() => clear(disk, &path)?,
            Err(error) => return Err(DataDirError::Disk { path, error }),
        }
    }
    Ok(())
}

/// Returns the directory of the first group's log within a data directory.
pub(crate) fn replica_of(data_dir: &Path) -> PathBuf {
    data_dir.join("replica")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identity_round_trips_and_corruption_is_detected() {
        let identity = Identity::new("demo", 7, 3, [3, 1, 2]).after(RecoveryId(0x0123));
        let identity = identity.with_data_id(0x0456);
        assert_eq!(identity.data_id(), 0x0456);
        assert_eq!(identity.members, [1, 2, 3]);
        let text = identity.encode();
        assert_eq!(Identity::decode(text.as_bytes()), Some(identity));
        for at in 0..text.len() {
            let mut corrupted = text.clone().into_bytes();
            corrupted[at] ^= 1;
            // The newline at the very end carries nothing.
            if at + 1 < text.len() {
                assert_eq!(Identity::decode(&corrupted), None, "byte {at} of {text}");
            }
            assert_eq!(
                Identity::decode(&text.as_bytes()[..at.saturating_sub(1)]),
                None
            );
        }
    }
}
