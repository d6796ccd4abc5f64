use crate::{
    Schema,
    checksums::{ChecksumFile, PAGE_BYTES, PageChecksums, if_exists, sidecar_path},
    hash::Fnv,
    health::Health,
    migrate::migrate,
    vfs::{self, World},
    wal,
};
use holdfast_host::{Disk, FileId, OpenMode, UnixTime, is_corruption};
use holdfast_planted::planted;
use rand_chacha::ChaCha8Rng;
use rusqlite::{Connection, ErrorCode, OpenFlags, Transaction, TransactionBehavior, ffi};
use std::{
    io,
    path::{Path, PathBuf},
};

/// The size in bytes to which the write-ahead log file is truncated after a checkpoint.
const WAL_SIZE_LIMIT: u32 = 16 << 20;

/// The number of pages in the write-ahead log that triggers a checkpoint.
const CHECKPOINT_PAGES: u32 = 1000;

/// The maximum number of pages that one call of [`Database::shrink`] frees.
const SHRINK_PAGES: u32 = 512;

/// Options for opening a database.
#[derive(Clone, Debug)]
pub struct Options {
    /// The schema migrations, grouped by owner.
    pub schemas: Vec<Schema>,
    /// The maximum size of the page cache in KiB.
    pub cache_kib: u32,
}

/// An error from a database operation.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An I/O error.
    #[error("disk: {0}")]
    Disk(#[from] io::Error),
    /// A sync failed, so the durable state is unknown. The database must be closed and reopened.
    #[error("a sync failed; the database cannot be used until it is reopened")]
    Deceived,
    /// An error from SQLite.
    #[error(transparent)]
    Sqlite(#[from] rusqlite::Error),
    /// The database is already open elsewhere.
    #[error("{0} is already open")]
    Locked(String),
    /// The path cannot be passed to SQLite.
    #[error("{0} is not a valid UTF-8 path")]
    Path(String),
    /// A newer version of the program has migrated this database.
    #[error(
        "the schema of {owner} is at migration {found}, but this program supports only up to {known}"
    )]
    NewerSchema {
        /// The schema's owner.
        owner: &'static str,
        /// The latest applied migration.
        found: u32,
        /// The latest migration that this program supports.
        known: u32,
    },
    /// The SQL of an applied migration has changed.
    #[error(
        "migration {number} ({name}) of {owner} differs from the one that was applied to this database"
    )]
    ChangedMigration {
        /// The schema's owner.
        owner: &'static str,
        /// The migration's number.
        number: u32,
        /// The migration's current name.
        name: &'static str,
    },
}

impl Error {
    /// Returns whether the database's files are corrupt, so that reopening them would not help.
    pub fn is_corruption(&self) -> bool {
        match self {
            Error::Disk(error) => is_corruption(error),
            error => matches!(
                error.code(),
                Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase)
            ),
        }
    }

    pub(crate) fn code(&self) -> Option<ErrorCode> {
        match self {
            Error::Sqlite(error) => error.sqlite_error_code(),
            _ => None,
        }
    }
}

/// An open database. Its methods block, so async code calls them inside
/// [`Host::blocking`](holdfast_host::Host::blocking).
///
/// Dropping it without [`close`](Database::close) is equivalent to a process crash: no committed data is lost, and the
/// next open runs recovery.
#[derive(Debug)]
pub struct Database {
    /// Declared first so that it is dropped first. SQLite's final I/O calls then run without a `World`, and fail.
    connection: Connection,
    path: PathBuf,
    lock: FileId,
    rng: ChaCha8Rng,
    health: Health,
}

impl Database {
    /// Opens or creates the database at `path`, runs crash recovery, and migrates the schema. The directory must exist.
    /// A database without checksums is read once to compute them.
    /// In this and all other methods, `now` is the time that `datetime('now')` and similar functions return. `rng`
    /// seeds SQLite's random generator if it is not already seeded.
    pub fn open(
        disk: &mut dyn Disk,
        now: UnixTime,
        path: &Path,
        mut rng: ChaCha8Rng,
        options: &Options,
    ) -> Result<Database, Error> {
        let mut health = Health::default();
        let name = path
            .to_str()
            .ok_or_else(|| Error::Path(path.display().to_string()))?;
        let lock = disk.lock(&sidecar_path(path, "lock"));
        let lock = lock.map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => Error::Locked(name.to_owned()),
            _ => error.into(),
        })?;
        let connection = wal::prepare(disk, path)
            .map_err(Error::from)
            .and_then(|file| {
                health.file = file;
                let mut world = World {
                    disk: &mut *disk,
                    now,
                    rng: &mut rng,
                    health: &mut health,
                };
                vfs::enter(&mut world, || connect(name, options))
            });
        match connection {
            Ok(connection) => Ok(Database {
                connection,
                path: path.to_path_buf(),
                lock,
                rng,
                health,
            }),
            Err(error) => {
                let error = health.explain(error);
                disk.close(lock);
                Err(error)
            }
        }
    }

    /// Runs a read-only closure on the connection.
    pub fn read<T>(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        read: impl FnOnce(&Connection) -> Result<T, rusqlite::Error>,
    ) -> Result<T, Error> {
        let value = self.call(disk, now, |connection| Ok(read(connection)?))?;
        // The closure has ignored an error, so its result may be wrong.
        match self.health.last_error.take() {
            Some(error) if self.health.read_failed => Err(error.into()),
            _ => Ok(value),
        }
    }

    /// Runs `change` in one transaction. On `Ok`, all its changes are durable. On error, none is applied, except that
    /// the outcome is unknown after [`Error::Deceived`] or a failed commit.
    pub fn transaction<T, E: From<Error>>(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        change: impl FnOnce(&Transaction<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut change_error = None;
        let result = self.call(disk, now, |connection| {
            let transaction =
                connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
            match change(&transaction) {
                Ok(value) => {
                    transaction.commit()?;
                    Ok(Some(value))
                }
                Err(error) => {
                    change_error = Some(error);
                    transaction.rollback()?;
                    Ok(None)
                }
            }
        });
        match (result, change_error) {
            (_, Some(error)) => Err(error),
            (Ok(value), None) => Ok(value.expect("`change` returned a value or an error")),
            (Err(error), None) => Err(error.into()),
        }
    }

    /// Writes a consistent, compacted and durable copy to `target`, which must not exist. Takes time proportional to
    /// the content, and blocks all other use of the database.
    pub fn copy_to(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        target: &Path,
    ) -> Result<(), Error> {
        let name = target
            .to_str()
            .ok_or_else(|| Error::Path(target.display().to_string()))?;
        self.call(disk, now, |connection| {
            connection.execute("VACUUM INTO ?1", [name])?;
            Ok(())
        })?;
        let file = disk.open(target, OpenMode::Write)?;
        let synced = disk.sync(file);
        disk.close(file);
        synced?;
        disk.sync_dir(target.parent().unwrap_or(Path::new("")))?;
        Ok(())
    }

    /// Checkpoints the database and freezes its file until [`release`](Database::release). Later changes stay in the
    /// write-ahead log, so the file can be copied and opened elsewhere. Takes as long as a checkpoint, regardless of
    /// the database's size.
    pub fn hold(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<(), Error> {
        self.call(disk, now, |connection| {
            connection.pragma_update(None, "wal_autocheckpoint", 0)?;
            if planted!("copy-before-commands") {
                Ok(())
            } else {
                Ok(checkpoint(connection)?)
            }
        })
    }

    /// Returns a bounded number of free pages to the file system. Returns whether there were any. The file must not be
    /// [held](Database::hold). A database that an older version created keeps its free pages for reuse.
    pub fn shrink(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<bool, Error> {
        self.call(disk, now, |connection| {
            let mut is_shrunk = false;
            // The statement yields one row per page.
            connection.pragma(None, "incremental_vacuum", SHRINK_PAGES, |_| {
                is_shrunk = true;
                Ok(())
            })?;
            if is_shrunk {
                checkpoint(connection)?;
            }
            Ok(is_shrunk)
        })
    }

    /// Returns the checksums of the database file. They stay valid while the file is [held](Database::hold).
    pub fn checksums(&self) -> PageChecksums {
        self.health.file.checksums.clone()
    }

    /// Verifies about `bytes` of the database file, starting at `offset`. Returns the next offset, or `None` at the end.
    /// At offset 0, it first checkpoints the write-ahead log, unless the file is [held](Database::hold), and replaces
    /// the checksum file with the copy in memory.
    pub fn scrub(
        &mut self,
        disk: &mut dyn Disk,
        offset: u64,
        bytes: u64,
    ) -> Result<Option<u64>, Error> {
        let page_bytes = PAGE_BYTES as u64;
        let first = (offset / page_bytes) as u32;
        let end = first + bytes.div_ceil(page_bytes) as u32;
        if self.health.sync_failed {
            return Err(Error::Deceived);
        }
        if offset == 0 {
            // Only recovery reads all frames, and it ends at a corrupt one. A rarely changed database would keep that defect
            // until its next start. A checkpoint verifies the frames that are still needed, and makes the rest obsolete.
            self.call(disk, UnixTime::from_nanos(0), |connection| {
                Ok(checkpoint_unless_frozen(connection)?)
            })?;
            self.health.file.rewrite(disk)?;
        }

        let health = &mut self.health;
        let verified = health.file.checksums.verify_range(disk, first..end);
        verified.map_err(|error| health.explain(error.into()))?;
        Ok((end < health.file.checksums.count()).then_some(u64::from(end) * page_bytes))
    }

    /// Returns the first corruption that any call has found.
    pub fn corruption(&self) -> Option<&str> {
        self.health.corruption.as_deref()
    }

    /// Returns whether a sync has failed, after which every call fails with [`Error::Deceived`].
    pub fn has_failed_sync(&self) -> bool {
        self.health.sync_failed
    }

    /// Removes the files that accompany a closed database, so that its file can be replaced with another.
    pub fn detach(disk: &mut dyn Disk, path: &Path) -> io::Result<()> {
        // The log goes first. Otherwise its pages could be applied to the other file.
        for path in [sidecar_path(path, "wal"), ChecksumFile::path(path)] {
            if_exists(disk.remove(&path))?;
            disk.sync_dir(path.parent().unwrap_or(Path::new("")))?;
        }
        Ok(())
    }

    /// Unfreezes the database file. The next write checkpoints the whole write-ahead log.
    pub fn release(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<(), Error> {
        self.call(disk, now, |connection| {
            Ok(connection.pragma_update(None, "wal_autocheckpoint", CHECKPOINT_PAGES)?)
        })
    }

    /// Returns the memory that the page cache uses.
    #[allow(unsafe_code, reason = "rusqlite does not wrap sqlite3_db_status")]
    pub fn cache_bytes(&self) -> u64 {
        let mut current = 0;
        let mut peak = 0;
        // SAFETY: the connection is open, and the call only writes to the two integers. It leaves them 0 if it fails.
        unsafe {
            let handle = self.connection.handle();
            ffi::sqlite3_db_status(
                handle,
                ffi::SQLITE_DBSTATUS_CACHE_USED,
                &raw mut current,
                &raw mut peak,
                0,
            );
        }
        current.try_into().unwrap_or(0)
    }

    /// Returns the length of the write-ahead log file.
    pub fn log_bytes(&self, disk: &mut dyn Disk) -> io::Result<u64> {
        let log = sidecar_path(&self.path, "wal");
        let file = disk.open(&log, OpenMode::Read)?;
        let bytes = disk.len(file);
        disk.close(file);
        bytes
    }

    /// Returns a hash of all rows of all tables. It depends only on the content, not on its history. O(content).
    pub fn content_hash(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<u64, Error> {
        self.call(disk, now, |connection| Ok(content_hash(connection)?))
    }

    /// Runs SQLite's integrity check. Returns the first problem, or `None` if there is none. O(content).
    pub fn check_integrity(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
    ) -> Result<Option<String>, Error> {
        self.call(disk, now, |connection| {
            let found: String =
                connection.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0))?;
            Ok((found != "ok").then_some(found))
        })
    }

    /// Returns the path of the database file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Closes the database cleanly, checkpointing the write-ahead log into the database file.
    pub fn close(self, disk: &mut dyn Disk, now: UnixTime) -> Result<(), Error> {
        let Database {
            connection,
            lock,
            mut rng,
            mut health,
            ..
        } = self;
        health.read_failed = false;
        let mut world = World {
            disk: &mut *disk,
            now,
            rng: &mut rng,
            health: &mut health,
        };
        let closed = vfs::enter(&mut world, || {
            connection.close().map_err(|(_, error)| error)
        });
        let closed = closed.map_err(|error| health.explain(error.into()));
        disk.close(lock);
        closed
    }

    /// Calls into SQLite with a `World` installed.
    fn call<T>(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        call: impl FnOnce(&mut Connection) -> Result<T, Error>,
    ) -> Result<T, Error> {
        if self.health.sync_failed {
            return Err(Error::Deceived);
        }
        self.health.read_failed = false;
        let mut world = World {
            disk,
            now,
            rng: &mut self.rng,
            health: &mut self.health,
        };
        let connection = &mut self.connection;
        let result = vfs::enter(&mut world, || call(connection));
        result.map_err(|error| self.health.explain(error))
    }
}

/// Verifies every page of a database that is not open, and changes nothing. Returns false if the database has no
/// checksums, because only older versions have opened it.
pub fn verify(disk: &mut dyn Disk, path: &Path) -> io::Result<bool> {
    let Some(mut file) = ChecksumFile::read(disk, path)? else {
        return Ok(false);
    };
    // A crash may have interrupted a checkpoint of these pages.
    for page in wal::pending_pages(disk, &file)? {
        file.checksums.unsettle(page);
    }
    if_exists(file.checksums.verify(disk))?;
    Ok(true)
}

/// Copies the write-ahead log into the database file.
fn checkpoint(connection: &Connection) -> Result<(), rusqlite::Error> {
    // A power cut during TRUNCATE can leave a prefix of the log, which recovery would apply over newer pages.
    let is_blocked: bool =
        connection.query_row("PRAGMA wal_checkpoint(RESTART)", [], |row| row.get(0))?;
    assert!(!is_blocked, "the connection has exclusive access");
    Ok(())
}

fn checkpoint_unless_frozen(connection: &Connection) -> Result<(), rusqlite::Error> {
    let pages: u32 = connection.pragma_query_value(None, "wal_autocheckpoint", |row| row.get(0))?;
    let is_frozen = pages == 0;
    if is_frozen {
        Ok(())
    } else {
        checkpoint(connection)
    }
}

fn connect(name: &str, options: &Options) -> Result<Connection, Error> {
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE
        | OpenFlags::SQLITE_OPEN_CREATE
        | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let mut connection = Connection::open_with_flags_and_vfs(name, flags, vfs::NAME)?;
    // Set the locking mode first, so that the write-ahead log's index is kept in process memory.
    connection.pragma_update(None, "locking_mode", "EXCLUSIVE")?;
    // This must precede the first write. In an existing database, it would only rewrite the header.
    if connection.pragma_query_value(None, "page_count", |row| row.get::<_, u32>(0))? == 0 {
        connection.pragma_update(None, "auto_vacuum", "INCREMENTAL")?;
    }
    let settings = [
        ("journal_mode", "WAL".to_owned()),
        ("synchronous", "FULL".to_owned()),
        ("temp_store", "MEMORY".to_owned()),
        // Otherwise free pages keep the content that a user has deleted.
        ("secure_delete", "ON".to_owned()),
        ("foreign_keys", "ON".to_owned()),
        ("trusted_schema", "OFF".to_owned()),
        ("cell_size_check", "ON".to_owned()),
        ("journal_size_limit", WAL_SIZE_LIMIT.to_string()),
        ("wal_autocheckpoint", CHECKPOINT_PAGES.to_string()),
        ("cache_size", format!("-{}", options.cache_kib)),
    ];
    for (name, value) in settings {
        connection.pragma_update(None, name, value)?;
    }
    let mode: String = connection.pragma_query_value(None, "journal_mode", |row| row.get(0))?;
    assert_eq!(mode, "wal", "the connection has exclusive access");
    // This completes any checkpoint that a crash has interrupted, so that all pages match their checksums.
    checkpoint(&connection)?;
    migrate(&mut connection, &options.schemas)?;
    Ok(connection)
}

fn content_hash(connection: &Connection) -> Result<u64, rusqlite::Error> {
    let mut hash = Fnv::default();
    let mut tables = connection.prepare(
        "SELECT name, sql FROM sqlite_schema
         WHERE type = 'table' AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' ORDER BY name",
    )?;
    let tables: Vec<(String, String)> = tables
        .query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?
        .collect::<Result<_, _>>()?;
    for (table, sql) in tables {
        hash.text(&table);
        hash.text(&sql);
        let quoted = table.replace('"', "\"\"");
        let mut unsorted = connection.prepare(&format!("SELECT * FROM \"{quoted}\""))?;
        if !unsorted.exists([])? {
            continue;
        }
        let columns = unsorted.column_count();
        // Sort by all columns, so that the order does not depend on insertion history.
        let order: Vec<String> = (1..=columns).map(|column| column.to_string()).collect();
        let order = order.join(", ");
        let mut rows =
            connection.prepare(&format!("SELECT * FROM \"{quoted}\" ORDER BY {order}"))?;
        let mut rows = rows.query([])?;
        while let Some(row) = rows.next()? {
            for column in 0..columns {
                hash.value(row.get_ref(column)?);
            }
        }
    }
    Ok(hash.sum())
}
