//! The indexes as the on-disk state machine of a Raft group.

use bytes::Bytes;
use holdfast_fulltext::{Command, Error, ErrorKind, ExtendedCommand, Store, StoreOptions};
use holdfast_host::{Disk, UnixTime};
use holdfast_replica::{
    Consistency, DiskAccess, DiskCommand, DiskHandle, DiskMachineError, RequestError, SegmentFiles,
    SegmentMachine,
};
use holdfast_segments::{Segments, SegmentsError, Version, marked_corrupt};
use std::{any::Any, path::Path, sync::Arc};
use tokio::sync::watch;

/// The settings of [`Indexes`].
#[derive(Clone, Debug)]
pub struct IndexesOptions {
    /// The store's settings.
    pub store: StoreOptions,
    /// Whether a corrupt file stops the state machine, so that the next start fetches the file from other members.
    /// Otherwise only its index becomes unavailable.
    pub repairs: bool,
}

/// All indexes of a node. The log retains the commands after the last
/// [`persist`](holdfast_replica::DiskMachine::persist).
pub struct Indexes {
    store: Store,
    files: SegmentFiles,
    /// The version that is being sent to another replica.
    pinned: Option<Version>,
    due: watch::Sender<Due>,
}

/// The pending maintenance work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Due {
    pub(crate) merge: bool,
    /// The time at which a pin or an old version expires.
    pub(crate) expiry: Option<i64>,
}

impl Due {
    fn of(store: &Store) -> Due {
        Due {
            merge: store.wants_merge(),
            expiry: store.next_expiry(),
        }
    }
}

pub(crate) fn encode(command: &Command) -> Bytes {
    postcard::to_vec(command).expect("commands encode").into()
}

/// The first byte of an [`ExtendedCommand`]. No [`Command`] starts with it, so an earlier version stops at the entry
/// and reports that it needs an upgrade.
const EXTENDED: u8 = 127;

pub(crate) fn encode_extended(command: &ExtendedCommand) -> Bytes {
    postcard::to_vec(&(EXTENDED, command))
        .expect("commands encode")
        .into()
}

/// Runs `work` on the store of a replica, between two commands.
pub(crate) async fn with_store<T: Send + 'static>(
    replica: DiskHandle,
    consistency: Consistency,
    work: impl FnOnce(&mut Store, &mut dyn Disk) -> Result<T, Error> + Send + 'static,
) -> Result<Result<T, Error>, RequestError> {
    let done = replica.call(consistency, |access| in_store(access, work));
    done.await
}

pub(crate) fn in_store<T>(
    access: DiskAccess<'_>,
    work: impl FnOnce(&mut Store, &mut dyn Disk) -> Result<T, Error>,
) -> Result<T, Error> {
    let machine: &mut dyn Any = access.machine;
    machine
        .downcast_mut::<Indexes>()
        .expect("the group keeps indexes")
        .work(access.disk, work)
}

impl Indexes {
    /// Opens the indexes in their last persisted state.
    ///
    /// # Errors
    /// Fails if files are corrupt, including corruption that was recorded earlier, or on a disk error.
    pub fn open(disk: &mut dyn Disk, options: IndexesOptions) -> Result<Indexes, SegmentsError> {
        let directory = options.store.directory.clone();
        let identity = options.store.identity;
        let noted = marked_corrupt(disk, &directory)?.filter(|_| options.repairs);
        let open = if options.repairs {
            Store::open
        } else {
            Store::open_with_quarantine
        };
        let mut store = open(disk, options.store)?;
        if let Some(file) = noted.filter(|file| {
            store
                .segments()
                .current()
                .segments
                .iter()
                .any(|used| used.file_name() == *file)
        }) {
            store.close(disk);
            return Err(SegmentsError::Corrupt {
                file,
                reason: "detected earlier",
            });
        }
        let files = SegmentFiles {
            owner: "search",
            directory,
            identity,
            repairs: options.repairs,
            repairable_corruption: Arc::default(),
        };
        Ok(Indexes {
            due: watch::Sender::new(Due::of(&store)),
            store,
            files,
            pinned: None,
        })
    }

    /// Subscribes to changes in the pending maintenance work.
    pub fn due(&self) -> watch::Receiver<Due> {
        self.due.subscribe()
    }

    /// Runs `work` on the store, and records any corruption that it finds.
    pub fn work<T>(
        &mut self,
        disk: &mut dyn Disk,
        work: impl FnOnce(&mut Store, &mut dyn Disk) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut done = work(&mut self.store, disk);
        if let Err(error) = &mut done
            && error.kind == ErrorKind::Storage
        {
            let cause = self.store.cause(error);
            self.files.fail(disk, &cause);
            // Tantivy may already have copied the cause into its message, which is all that remains of its error.
            if matches!(cause, SegmentsError::Corrupt { .. })
                && !error.message.contains(&cause.to_string())
            {
                error.message = format!("{}: {cause}", error.message);
            }
        }
        let due = Due::of(&self.store);
        self.due
            .send_if_modified(|known| std::mem::replace(known, due) != due);
        done
    }
}

fn fatal(error: Error) -> DiskMachineError {
    DiskMachineError(format!("search: {error}"))
}

fn apply(store: &mut Store, disk: &mut dyn Disk, command: &DiskCommand) -> Result<Bytes, Error> {
    // Skipping an unknown command would make this replica diverge.
    let unknown = |_| {
        ErrorKind::Storage.because(format!(
            "entry {} contains a command from a newer version: upgrade this node",
            command.index
        ))
    };
    let now = (command.time / 1_000_000) as i64;
    let outcome = match &command.payload[..] {
        [EXTENDED, payload @ ..] => store.apply_extended(
            disk,
            command.index,
            now,
            &postcard::from_bytes(payload).map_err(unknown)?,
        ),
        payload => store.apply(
            disk,
            command.index,
            now,
            &postcard::from_bytes(payload).map_err(unknown)?,
        ),
    };
    match outcome {
        Err(error) if error.kind == ErrorKind::Storage => Err(error),
        outcome => Ok(postcard::to_vec(&outcome).expect("outcomes encode").into()),
    }
}

impl SegmentMachine for Indexes {
    fn files(&self) -> &SegmentFiles {
        &self.files
    }

    fn segments(&mut self) -> (&mut Segments, &mut Option<Version>) {
        (self.store.segments(), &mut self.pinned)
    }

    fn cached_bytes(&self) -> usize {
        self.store.memory_bytes()
    }

    fn last_applied(&self) -> u64 {
        self.store.applied()
    }

    fn apply_batch(
        &mut self,
        disk: &mut dyn Disk,
        _: UnixTime,
        commands: &[DiskCommand],
    ) -> Result<Vec<Bytes>, DiskMachineError> {
        self.work(disk, |store, disk| {
            commands
                .iter()
                .map(|command| apply(store, disk, command))
                .collect()
        })
        .map_err(fatal)
    }

    fn save(&mut self, disk: &mut dyn Disk) -> Result<(), DiskMachineError> {
        self.work(disk, Store::save).map_err(fatal)
    }

    fn install(&mut self, disk: &mut dyn Disk, source: &Path) -> Result<(), DiskMachineError> {
        let files = self.files.clone();
        let replaced = self.work(disk, |store, disk| {
            let saved = files.receive(disk, store.segments(), source)?;
            store.replace(disk, saved)?;
            Ok(disk.remove(source)?)
        });
        replaced.map_err(fatal)
    }

    fn digest(&mut self, disk: &mut dyn Disk) -> Result<u64, DiskMachineError> {
        self.work(disk, Store::digest).map_err(fatal)
    }

    fn close_files(self: Box<Self>, disk: &mut dyn Disk) {
        self.store.close(disk);
    }
}
