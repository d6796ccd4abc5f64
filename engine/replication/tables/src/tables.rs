use crate::{
    Change, Reader, Services, SqlError, When, Witness,
    apply::{apply_one, replay},
    call::Reply,
    deferred, outbox,
    service::encode,
    services::BASE,
    watches::{Notifier, ServiceWatches},
};
use bytes::Bytes;
use holdfast_host::{Disk, UnixTime};
use holdfast_planted::planted;
use holdfast_raft::Index;
use holdfast_replica::{DATA_VERSION, DiskCommand, DiskMachine, DiskMachineError, PinnedFile};
use holdfast_sqlite::{
    Database, Error, Options, PageChecksums,
    rusqlite::{Transaction, config::DbConfig, params},
};
use rand_chacha::ChaCha8Rng;
use std::{
    cell::Cell,
    io,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};
use tokio::sync::watch;

/// Maximum size of the write-ahead log, in bytes, while the database file is held for another replica.
const PINNED_LOG_BYTES: u64 = 4 << 30;
/// Options for opening [`Tables`].
#[derive(Clone)]
pub struct TablesOptions {
    /// The path of the database. Its directory must exist.
    pub path: PathBuf,
    /// Maximum size of the page cache, in KiB.
    pub cache_kib: u32,
    /// A hook that observes the tables.
    pub witness: Option<Arc<dyn Witness>>,
}

/// The tables of several services, as the [`DiskMachine`] of a replica.
///
/// Each batch of commands is applied in one transaction, together with the index of its last command, and each command
/// is atomic. The tables therefore always correspond to one log index, and a restart replays exactly the entries after
/// it.
pub struct Tables {
    /// The database. It is `None` only while it is being replaced by a copy.
    database: Option<Database>,
    services: Services,
    options: TablesOptions,
    rng: ChaCha8Rng,
    applied: Index,
    changed: watch::Sender<Index>,
    notifier: Notifier,
    revocations: u64,
    /// The database file, while it is being sent to another replica.
    pinned: Option<PinnedFile>,
    /// The first corruption that was found outside the calls of the database.
    corruption: Arc<OnceLock<String>>,
}

impl Tables {
    /// Opens or creates the database. `rng` seeds SQLite's internal generator, which does not affect any result.
    pub fn open(
        disk: &mut dyn Disk,
        now: UnixTime,
        services: Services,
        options: TablesOptions,
        rng: ChaCha8Rng,
    ) -> Result<Self, Error> {
        let mut tables = Tables {
            database: None,
            notifier: Notifier::new(&services),
            services,
            options,
            rng,
            applied: 0,
            changed: watch::Sender::new(0),
            revocations: 0,
            pinned: None,
            corruption: Arc::default(),
        };
        tables.reopen(disk, now)?;
        Ok(tables)
    }

    fn reopen(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<(), Error> {
        let own = self
            .services
            .by_name
            .values()
            .map(|service| service.schema());
        let options = Options {
            schemas: std::iter::once(BASE).chain(own).collect(),
            cache_kib: self.options.cache_kib,
        };
        let path = &self.options.path;
        let mut database = Database::open(disk, now, path, self.rng.clone(), &options)?;
        if let Err(error) = self.load(&mut database, disk, now) {
            // This releases the lock. The first error is the one to report.
            let _ = database.close(disk, now);
            return Err(error);
        }
        self.database = Some(database);
        self.changed.send_replace(self.applied);
        self.notifier.notify_all(self.applied);
        self.show(disk, now, When::Opened)
    }

    /// Reads the applied index, checks that this program supports the data, and applies deferred commands.
    fn load(
        &mut self,
        database: &mut Database,
        disk: &mut dyn Disk,
        now: UnixTime,
    ) -> Result<(), Error> {
        let version = database.read(disk, now, |connection| Reader::new(connection).version())?;
        if version > DATA_VERSION {
            let message = format!(
                "the tables need data version {version}, but this program has {DATA_VERSION}: upgrade it"
            );
            return Err(io::Error::new(io::ErrorKind::Unsupported, message).into());
        }
        self.applied = database.read(disk, now, |connection| {
            connection.set_prepared_statement_cache_capacity(STATEMENTS);
            // Otherwise SQLite recompiles a statement for each value that is a limit or is compared with a partial index.
            connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
            Reader::new(connection).one("SELECT log_index FROM applied", [], |row| {
                Ok(row.get::<_, i64>(0)?.cast_unsigned())
            })
        })?;
        if self.services.is_partial {
            let owners = database.read(disk, now, |connection| {
                let sql = "SELECT DISTINCT owner FROM migrations ORDER BY owner";
                Reader::new(connection).all(sql, [], |row| row.get::<_, String>(0))
            })?;
            owners
                .iter()
                .try_for_each(|owner| self.services.require(owner))?;
        }
        self.services.stopped.clear();
        if database.read(disk, now, |connection| {
            deferred::exists(Reader::new(connection))
        })? {
            database.transaction(disk, now, |transaction| {
                replay(&mut self.services, Reader::new(transaction)).map_err(Error::from)
            })?;
        }
        Ok(())
    }

    fn show(&mut self, disk: &mut dyn Disk, now: UnixTime, when: When) -> Result<(), Error> {
        let Some(witness) = self.options.witness.clone() else {
            return Ok(());
        };
        let applied = self.applied;
        self.read(disk, now, |reader| {
            witness.stand(when, applied, reader);
            Ok(())
        })
    }

    /// Returns a watch on the index of the last applied command.
    pub fn changed(&self) -> watch::Receiver<Index> {
        self.changed.subscribe()
    }

    /// Returns a watch for each service.
    pub fn watches(&self) -> ServiceWatches {
        self.notifier.subscribe()
    }

    /// Returns an upper bound on the number of outbox rows revoked since the tables were opened. A worker reloads its
    /// rows when this value changes.
    pub(crate) fn revocations(&self) -> u64 {
        self.revocations
    }

    /// Runs `read` on the tables.
    pub fn read<T>(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        read: impl FnOnce(Reader<'_>) -> Result<T, SqlError>,
    ) -> Result<T, Error> {
        self.database()
            .read(disk, now, |connection| read(Reader::new(connection)))
    }

    /// Returns some free pages to the file system. Returns whether it should be called again.
    pub fn shrink(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<bool, Error> {
        Ok(self.pinned.is_none() && self.database().shrink(disk, now)?)
    }

    /// Notifies all services that the tables were restored from a backup. This modifies the tables outside the log, so
    /// it must happen before any replica uses them.
    pub fn restored(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<(), Error> {
        let index = self.applied;
        let revoked = Cell::new(0);
        let services = &self.services.by_name;
        let database = self.database.as_mut().expect("the database is open");
        database.transaction(disk, now, |transaction| {
            for (name, service) in services {
                let reader = Reader::new(transaction);
                service.restored(&mut Change::new(reader, name, index, now, &revoked))?;
            }
            Ok(())
        })
    }

    /// Notifies all services that the cluster's time has moved back to `now`, under the conditions of
    /// [`restored`](Self::restored). Returns the number of changed records of each kind.
    pub fn reset_time(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
    ) -> Result<Vec<(&'static str, usize)>, Error> {
        let index = self.applied;
        let revoked = Cell::new(0);
        let services = &self.services.by_name;
        let database = self.database.as_mut().expect("the database is open");
        database.transaction(disk, now, |transaction| {
            let mut records = Vec::new();
            for (name, service) in services {
                let mut change = Change::new(Reader::new(transaction), name, index, now, &revoked);
                records.extend(service.reset_time(&mut change)?);
            }
            Ok(records)
        })
    }

    /// Returns a held file that is verified against `checksums` before it is sent.
    fn checked_file(&self, path: &Path, checksums: PageChecksums) -> PinnedFile {
        let file = PinnedFile::new(path);
        let pinned = file.clone();
        let corruption = self.corruption.clone();
        let is_database = path == self.options.path;
        file.checked(move |disk| {
            let Err(error) = checksums.verify(disk) else {
                return true;
            };
            // A revoked file may have changed.
            if is_database && pinned.is_pinned() && holdfast_host::is_corruption(&error) {
                corruption.get_or_init(|| error.to_string());
            }
            false
        })
    }

    /// Converts an error that stops the replica, and records it if it is corruption.
    fn fail(&self, error: Error) -> DiskMachineError {
        if error.is_corruption() {
            self.corruption
                .get_or_init(|| format!("{}: {error}", self.options.path.display()));
        }
        fatal(error)
    }

    /// Revokes the held database file, because it is about to change.
    fn take_back(&mut self) {
        if let Some(pinned) = self.pinned.take() {
            pinned.take_back();
        }
    }

    fn database(&mut self) -> &mut Database {
        self.database.as_mut().expect("the database is open")
    }

    /// Returns a description of any corruption that SQLite detects in the database file.
    pub fn find_corruption(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
    ) -> Result<Option<String>, Error> {
        self.database().check_integrity(disk, now)
    }
}

/// The capacity of the prepared statement cache.
const STATEMENTS: usize = 256;

impl DiskMachine for Tables {
    fn applied(&self) -> Index {
        self.applied
    }

    fn memory_bytes(&self) -> u64 {
        self.database.as_ref().map_or(0, Database::cache_bytes)
    }

    fn apply(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        commands: &[DiskCommand],
    ) -> Result<Vec<Bytes>, DiskMachineError> {
        let Some(last) = commands.last() else {
            return Ok(Vec::new());
        };
        assert!(
            commands[0].index > self.applied && commands.is_sorted_by(|a, b| a.index < b.index),
            "commands must arrive in log order, each once"
        );
        let apart = planted!("applied-index-apart");
        let reuses_ids = planted!("row-ids-reused");
        let revoked = Cell::new(0);
        let Tables {
            database, services, ..
        } = self;
        let database = database.as_mut().expect("the database is open");
        let outcomes = database.transaction(disk, now, |transaction| {
            let mut outcomes = Vec::with_capacity(commands.len());
            for command in commands {
                if reuses_ids {
                    outbox::forget_last_id(Reader::new(transaction))?;
                }
                let reader = Reader::new(transaction);
                let reply = apply_one(services, reader, command, &revoked)?;
                if reply == Reply::Unknown
                    && let Ok(call) = postcard::from_bytes(&command.payload)
                {
                    services.require(deferred::service_of(&call))?;
                }
                if reply == Reply::Deferred {
                    deferred::push(reader, command)?;
                }
                outcomes.push(Bytes::from(encode(&reply)));
            }
            if !apart {
                set_applied(transaction, last)?;
            }
            Ok::<_, Error>(outcomes)
        });
        let outcomes = outcomes.map_err(|error| self.fail(error))?;
        if apart {
            let written = self.database().transaction(disk, now, |transaction| {
                set_applied(transaction, last).map_err(Error::from)
            });
            written.map_err(fatal)?;
        }
        self.applied = last.index;
        self.revocations += revoked.get();
        self.show(disk, now, When::Applied).map_err(fatal)?;
        self.changed.send_replace(last.index);
        self.notifier.notify_changed(&mut self.services, last.index);
        if self.pinned.is_some() {
            let log = self.database().log_bytes(disk);
            if log.map_err(|error| fatal(error.into()))? > PINNED_LOG_BYTES {
                self.release(disk, now)?;
            }
        }
        Ok(outcomes)
    }

    fn copy_to(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        target: &Path,
    ) -> Result<(), DiskMachineError> {
        self.database().copy_to(disk, now, target).map_err(fatal)
    }

    fn hold(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        _: &Path,
    ) -> Result<PinnedFile, DiskMachineError> {
        self.take_back();
        self.database().hold(disk, now).map_err(fatal)?;
        let checksums = self.database().checksums();
        let pinned = self.checked_file(&self.options.path, checksums);
        self.pinned = Some(pinned.clone());
        Ok(pinned)
    }

    fn pin(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        spare: &Path,
    ) -> Result<PinnedFile, DiskMachineError> {
        self.copy_to(disk, now, spare)?;
        let checksums = PageChecksums::scan(disk, spare).map_err(|error| fatal(error.into()))?;
        Ok(self.checked_file(spare, checksums))
    }

    fn release(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<(), DiskMachineError> {
        self.take_back();
        self.database().release(disk, now).map_err(fatal)
    }

    fn replace(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        source: &Path,
    ) -> Result<(), DiskMachineError> {
        self.take_back();
        let database = self.database.take().expect("the database is open");
        // Close cleanly, so that no write-ahead log remains that could be applied to the copy.
        database.close(disk, now).map_err(fatal)?;
        let path = &self.options.path;
        let io = |error: io::Error| DiskMachineError(format!("tables: {error}"));
        let directory = path.parent().unwrap_or(Path::new(""));
        Database::detach(disk, path).map_err(io)?;
        disk.rename(source, path).map_err(io)?;
        disk.sync_dir(directory).map_err(io)?;
        if let Some(source) = source.parent() {
            disk.sync_dir(source).map_err(io)?;
        }
        // Rows that a worker has loaded may no longer exist.
        self.revocations += 1;
        self.reopen(disk, now).map_err(|error| self.fail(error))
    }

    fn corruption(&self) -> Option<String> {
        let found = self.database.as_ref().and_then(Database::corruption);
        found
            .map(str::to_owned)
            .or_else(|| self.corruption.get().cloned())
    }

    fn failure(&self) -> Option<DiskMachineError> {
        let has_failed = self
            .database
            .as_ref()
            .is_some_and(Database::has_failed_sync);
        has_failed.then(|| fatal(Error::Deceived))
    }

    fn scrub(
        &mut self,
        disk: &mut dyn Disk,
        offset: u64,
        bytes: u64,
    ) -> Result<Option<u64>, DiskMachineError> {
        self.database().scrub(disk, offset, bytes).map_err(fatal)
    }

    fn content_hash(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
    ) -> Result<u64, DiskMachineError> {
        self.database().content_hash(disk, now).map_err(fatal)
    }

    fn close(
        mut self: Box<Self>,
        disk: &mut dyn Disk,
        now: UnixTime,
    ) -> Result<(), DiskMachineError> {
        self.take_back();
        // A failed replacement leaves no database.
        let closed = self
            .database
            .take()
            .map(|database| database.close(disk, now));
        closed.unwrap_or(Ok(())).map_err(fatal)
    }
}

fn fatal(error: Error) -> DiskMachineError {
    DiskMachineError(format!("tables: {error}"))
}

fn set_applied(transaction: &Transaction<'_>, last: &DiskCommand) -> Result<(), SqlError> {
    Reader::new(transaction).execute(
        "UPDATE applied SET log_index = ?1, time = ?2",
        params![last.index.cast_signed(), last.time.cast_signed()],
    )?;
    Ok(())
}
