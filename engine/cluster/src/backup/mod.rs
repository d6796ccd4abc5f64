//! Backups: one file with the data of all services, taken from a running node, and a new data folder made of it.
//!
//! ```text
//! "HFBACKUP" | format u32 = 1 | frames...
//! frame: kind u8 | length u32 | bytes | checksum u32
//!   kind 1  the head, JSON; the first frame
//!        2  a part begins, with its name: tables, groups/<name>, blobs/<id>, and keys as the last
//!        3  bytes of that part
//!        4  the end, empty
//! ```
//! Integers are little-endian. A checksum is the CRC-32C of everything before it but the other checksums, so a frame that is
//! missing or in another place is noticed, too. The parts are what a replica would be sent in a snapshot.
//!
//! In a file that `etcdctl snapshot save` has written, zeros up to a multiple of 512 bytes follow, and then the SHA-256 of all before.

mod format;
mod restore;
mod take;

pub use format::{Decoder, Frame, MAGIC};
pub use restore::{Target, check, restore};
pub use take::BlobSource;
pub(crate) use take::{Backup, Origin, Taken};

use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, io, path::PathBuf};

/// The names of parts, and how those of groups and blobs begin.
const KEYS: &str = "keys";
const TABLES: &str = "tables";
const GROUP: &str = "groups/";
const BLOB: &str = "blobs/";

/// The metadata of a backup: its origin, its time and its contents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The version of the program that took it.
    pub version: String,
    /// That program's [data version](holdfast_replica::DATA_VERSION).
    pub data_version: u32,
    /// The time of the backup (RFC 3339).
    pub taken_at: String,
    /// The cluster's name.
    pub cluster: String,
    /// The cluster's identity, hexadecimal.
    pub cluster_id: String,
    /// The node that took it.
    pub node: u64,
    /// The revision of the key-value store.
    pub revision: u64,
    /// The number of its keys.
    pub keys: u64,
    /// The log position of the keys and tables.
    pub main: Place,
    /// The other groups, by name.
    pub groups: BTreeMap<String, Place>,
    /// The cluster's groups that were switched off at that node, and are not in the backup.
    pub left_out: Vec<String>,
    /// Whether the node's blobs were asked for.
    pub has_blobs: bool,
    /// True if it was taken without asking a majority, and may lack acknowledged writes.
    pub is_stale: bool,
    /// In a stale backup, the number of entries in that node's first log that it did not know to be committed.
    pub unconfirmed: u64,
    /// Whether that node asked its clients for API keys.
    pub has_auth: bool,
}

/// The last log entry that a group's data include.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The group's number; the first has 0.
    pub number: u64,
    /// The entry's index.
    pub index: u64,
    /// Its term.
    pub term: u64,
    /// The time of the last command, nanoseconds since the epoch.
    pub time: u64,
    /// The last entry that changed the data on the disk.
    pub on_disk: u64,
}

/// An error in reading or restoring a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file is something else.
    #[error("this is no backup{0}. `engine backup FILE` takes one")]
    NoBackup(&'static str),
    /// The file is a database of etcd.
    #[error(
        "this is a snapshot of etcd itself (a bbolt file), which Holdfast cannot read. To move its keys, restore it in etcd, run \
         `etcdctl get \"\" --prefix -w json > keys.json` there, and then `engine kv import keys.json`"
    )]
    Bbolt,
    /// A later version wrote it.
    #[error(
        "the backup has {0}, which this program does not know. Restore it with the version that took it, or a later one"
    )]
    Later(String),
    /// Its bytes are not those that were written.
    #[error(
        "the backup is damaged at byte {at}: {why}. Use another copy of it, or an earlier backup"
    )]
    Damaged {
        /// The offset of the damaged frame.
        at: u64,
        /// A description of the damage.
        why: String,
    },
    /// Its end is missing.
    #[error(
        "the backup is cut short after {0} bytes: was it copied completely? Use another copy of it, or an earlier backup"
    )]
    CutShort(u64),
    /// The folder has something in it.
    #[error("the folder {0} is not empty. Name a new one with --data, or move this one away")]
    NotEmpty(PathBuf),
    /// The backup cannot be read.
    #[error("{0}")]
    Read(io::Error),
    /// The folder cannot be written.
    #[error("the folder {folder} cannot be filled: {why}")]
    Write {
        /// The folder.
        folder: PathBuf,
        /// The cause.
        why: String,
    },
}
