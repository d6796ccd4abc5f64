//! Backup and restore. A backup is a single file with the data of all services, taken from a running node; restoring it
//! creates a new data directory.
//!
//! ```text
//! "HFBACKUP" | format u32 = 1 | frames...
//! frame: kind u8 | length u32 | bytes | checksum u32
//!   kind 1  the head, JSON; the first frame
//!        2  a part begins, with its name: tables, groups/<name>, journal/<service>, blobs/<id>, and keys as the last
//!        3  bytes of that part
//!        4  the end, empty
//! ```
//! Integers are little-endian. Each checksum is the CRC-32C of all preceding bytes except the other checksums, so
//! missing and reordered frames are also detected. The parts are the same as in a snapshot sent to a replica.
//!
//! A file written by `etcdctl snapshot save` continues with zero padding to a multiple of 512 bytes, followed by the
//! SHA-256 of all preceding bytes.

mod age_format;
mod create;
mod cut;
#[cfg_attr(not(feature = "encryption"), path = "no_encryption.rs")]
mod encryption;
mod format;
mod name;
mod reset_time;
mod restore;
pub(crate) mod schedule;
mod stream;
mod temp_files;

pub use age_format::{AGE_MAGIC, InvalidKey};
pub use create::BlobSource;
pub(crate) use create::{Backup, Origin};
pub(crate) use cut::{Captured, GroupCapture};
pub use encryption::{Encryption, Identities, Recipients};
pub use format::{Decoder, Frame, MAGIC};
pub use name::BackupName;
pub use reset_time::{Redated, ResetError, future_time};
pub use restore::{Target, check, check_with, restore, restore_and_reset_time};
pub(crate) use stream::Backups;

use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, io, path::PathBuf};

/// Part names, and the name prefixes of group, journal and blob parts.
const KEYS: &str = "keys";
const TABLES: &str = "tables";
const GROUP: &str = "groups/";
const JOURNAL: &str = "journal/";
const BLOB: &str = "blobs/";

/// The metadata of a backup: its origin, time and contents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The version of the program that took the backup.
    pub version: String,
    /// That program's [data version](holdfast_replica::DATA_VERSION).
    pub data_version: u32,
    /// The time of the backup (RFC 3339).
    pub taken_at: String,
    /// The cluster's name.
    pub cluster: String,
    /// The cluster ID in hexadecimal.
    pub cluster_id: String,
    /// The ID of the node that took the backup.
    pub node: u64,
    /// The revision of the key-value store.
    pub revision: u64,
    /// The number of keys in the store.
    pub keys: u64,
    /// The log position of the keys and tables.
    pub main: GroupPosition,
    /// The log positions of the other groups, by name.
    pub groups: BTreeMap<String, GroupPosition>,
    /// The groups that are missing from the backup because they were disabled on that node.
    pub left_out: Vec<String>,
    /// Whether the node's blobs were requested.
    pub has_blobs: bool,
    /// Whether the backup was taken without consulting a quorum, and so may lack acknowledged writes.
    pub is_stale: bool,
    /// For a stale backup, the number of entries in the first group's log that the node did not know to be committed.
    pub unconfirmed: u64,
    /// Whether the node required API keys.
    pub has_auth: bool,
}

/// The last log entry included in a group's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupPosition {
    /// The group's number; 0 for the first group.
    pub number: u64,
    /// The entry's index.
    pub index: u64,
    /// The entry's term.
    pub term: u64,
    /// The time of the last command, in nanoseconds since the epoch.
    pub time: u64,
    /// The last entry that changed the on-disk data.
    pub on_disk: u64,
}

/// An error while reading or restoring a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file is not a backup.
    #[error("this is not a backup{0}. Create one with `engine backup FILE`")]
    NoBackup(&'static str),
    /// The file is an etcd database.
    #[error(
        "this is a native etcd snapshot (a bbolt file), which Holdfast cannot read. To migrate its keys, restore it in \
         etcd, run `etcdctl get \"\" --prefix -w json > keys.json` there, then run `engine kv import keys.json`"
    )]
    Bbolt,
    /// The backup was written by a newer version.
    #[error(
        "the backup has {0}, which this program does not support. Restore it with the version that took it, or a newer one"
    )]
    Later(String),
    /// The backup is corrupt.
    #[error("the backup is corrupt at byte {at}: {reason}. Use another copy or an earlier backup")]
    Corrupt {
        /// The offset of the corrupt frame.
        at: u64,
        /// A description of the corruption.
        reason: String,
    },
    /// The backup is truncated.
    #[error(
        "the backup is truncated after {0} bytes: check that it was copied completely. Use another copy or an earlier backup"
    )]
    CutShort(u64),
    /// The target directory is not empty.
    #[error("the directory {0} is not empty. Specify a new one with --data, or move this one away")]
    NotEmpty(PathBuf),
    /// The backup cannot be read.
    #[error("{0}")]
    Read(io::Error),
    /// The target directory cannot be written.
    #[error("cannot write to the directory {data_dir}: {reason}")]
    Write {
        /// The target directory.
        data_dir: PathBuf,
        /// The cause.
        reason: String,
    },
}
