//! The state machine: applies log entries, and persists the state.

mod counts;
mod reset_time;

pub use counts::Counts;

use crate::{
    Whole,
    archive::{Archive, Job},
    execute::{Entry, Response, Stamp},
    operation::decode_all,
    sessions::Sessions,
};
use bytes::Bytes;
use holdfast_host::{Disk, UnixTime};
use holdfast_ledger::{
    Account, AccountStatus, BalanceLimits, CreateResult, Ledger, Memory, ReadError, Transfer,
    TransferStatus,
};
use holdfast_planted::planted;
use holdfast_raft::Index;
use holdfast_replica::{DiskCommand, DiskMachineError, SegmentFiles, SegmentMachine};
use holdfast_segments::{Options, Segments, SegmentsError, Version, marked_corrupt};
use std::{
    io::{self, Read, Write},
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio::sync::{mpsc, watch};

/// The number of new records that triggers writing a part of the history.
const PART: usize = 1 << 16;
/// Maximum size of the session table when it is read, in bytes.
const MAX_SESSIONS_BYTES: u64 = 1 << 30;

/// The settings of [`Books`].
#[derive(Clone, Debug)]
pub struct BooksOptions {
    /// The data directory, which must not be shared. Created if missing.
    pub directory: PathBuf,
    /// An identifier shared by all replicas of a cluster.
    pub identity: u64,
    /// The number of new records that stay in memory before they are written as a part of the history.
    pub part: usize,
    /// Whether a corrupt file stops the ledger, so that the next start can fetch it from another member.
    pub repairs: bool,
}

impl BooksOptions {
    /// Returns the production settings.
    pub fn new(directory: PathBuf, identity: u64) -> Self {
        BooksOptions {
            directory,
            identity,
            part: PART,
            repairs: false,
        }
    }
}

/// A ledger and its clients' sessions, as the [`SegmentMachine`] of a Raft group.
///
/// Accounts, open reservations and the newest records are in memory. Older records are in immutable files on disk. The
/// log retains everything after the last [`persist`](holdfast_replica::DiskMachine::persist).
pub struct Books {
    /// `None` only while temporarily taken for an operation. Holds the newest part of the history; older parts are in
    /// the archive.
    ledger: Option<Ledger<Memory>>,
    sessions: Sessions,
    archive: Archive,
    applied: Index,
    /// The log index up to which the state is on disk.
    persisted: Index,
    /// The time at which the next reservation expires, or 0 if there is none.
    next_expiry: watch::Sender<u64>,
    options: BooksOptions,
    /// The version of the files that is being sent to another replica.
    pinned: Option<Version>,
    files: SegmentFiles,
}

/// The state as read from disk.
struct State {
    applied: Index,
    sessions: Sessions,
    ledger: Ledger<Memory>,
}

impl Books {
    /// Opens the last persisted state, or an empty ledger if there is none.
    ///
    /// # Errors
    /// Fails on a disk error or a corrupt file, including corruption recorded in an earlier run.
    pub fn open(disk: &mut dyn Disk, options: BooksOptions) -> Result<Books, SegmentsError> {
        if options.repairs
            && let Some(file) = marked_corrupt(disk, &options.directory)?
        {
            let reason = "detected in an earlier run";
            return Err(SegmentsError::Corrupt { file, reason });
        }
        let segments = Options {
            directory: options.directory.clone(),
            identity: options.identity,
        };
        let opened = Archive::open(disk, segments, read);
        let (archive, state) = opened?;
        let files = SegmentFiles {
            owner: "ledger",
            directory: options.directory.clone(),
            identity: options.identity,
            repairs: options.repairs && !planted!("damage-not-noted"),
            repairable_corruption: Arc::default(),
        };
        let mut books = Books {
            ledger: None,
            sessions: Sessions::default(),
            archive,
            applied: 0,
            persisted: 0,
            next_expiry: watch::Sender::new(0),
            options,
            pinned: None,
            files,
        };
        books.set_state(state);
        Ok(books)
    }

    fn set_state(&mut self, state: Option<State>) {
        let state = state.unwrap_or_else(|| State {
            applied: 0,
            sessions: Sessions::default(),
            ledger: Ledger::new(Memory::default()),
        });
        self.sessions = state.sessions;
        self.ledger = Some(state.ledger);
        if planted!("limits-forgotten") {
            let ledger = self.ledger.as_mut().expect("it was just put there");
            let limited: Vec<u128> = ledger.limits().map(|limits| limits.account_id).collect();
            for account in limited {
                ledger.limit(BalanceLimits::none(account));
            }
        }
        self.applied = state.applied;
        self.persisted = state.applied;
        self.publish_expiry();
    }

    /// Subscribes to the time at which the next reservation expires, which is 0 if there is none.
    pub fn next_expiry(&self) -> watch::Receiver<u64> {
        self.next_expiry.subscribe()
    }

    /// Returns the jobs that write and merge files, for the caller to run beside the commands. Unless this is called, a
    /// job runs in the command that starts it.
    ///
    /// # Panics
    /// Panics if it is called twice.
    pub fn background_jobs(&self) -> mpsc::UnboundedReceiver<Job> {
        self.archive.background_jobs()
    }

    fn publish_expiry(&self) {
        let next = self.in_memory().next_expiry().unwrap_or(0);
        self.next_expiry.send_if_modified(|known| {
            let changes = *known != next;
            *known = next;
            changes
        });
    }

    fn in_memory(&self) -> &Ledger<Memory> {
        self.ledger.as_ref().expect("the ledger is not borrowed")
    }

    /// Runs `with_history` on the ledger, with access to its full history.
    pub(crate) fn with_history<T>(
        &mut self,
        disk: &mut dyn Disk,
        work: impl FnOnce(&mut Ledger<Whole<'_>>, &mut Sessions) -> T,
    ) -> Result<T, SegmentsError> {
        let ledger = self.ledger.take().expect("the ledger is not borrowed");
        let mut ledger = ledger.map_history(|recent| Whole::new(recent, &self.archive, disk));
        // A read that panics must leave the ledger in place for the next command.
        let done = catch_unwind(AssertUnwindSafe(|| work(&mut ledger, &mut self.sessions)));
        let mut failed = None;
        self.ledger = Some(ledger.map_history(|history| {
            let (recent, error) = history.end();
            failed = error;
            recent
        }));
        let done = done.unwrap_or_else(|panic| resume_unwind(panic));
        // The history cannot return errors, and has made up results after one. Those must not reach a client.
        failed.map_or(Ok(done), Err)
    }

    fn execute(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        command: &DiskCommand,
    ) -> Result<Response, SegmentsError> {
        // The time is the log entry's, not this node's, so that every replica and every replay assigns the same
        // timestamps.
        let stamp = Stamp {
            index: command.index,
            time: if planted!("own-clock") {
                now.as_nanos()
            } else {
                command.time
            },
        };
        let response = match postcard::from_bytes(&command.payload) {
            Ok(Entry::Request(request)) => self.with_history(disk, |ledger, sessions| {
                sessions.respond(ledger, stamp, &request)
            })?,
            Ok(Entry::Expire) => {
                self.with_history(disk, |ledger, _| ledger.expire(stamp.time))?;
                Response::Nothing
            }
            Ok(Entry::CreateAccounts(events)) => self.create(disk, stamp, |ledger| {
                let accounts = decode_all(events, Account::from_bytes);
                let time = ledger.request_time(stamp.time, accounts.len());
                let results = ledger.create_accounts(time, &accounts);
                (
                    time,
                    bytes_of(results, CreateResult::<AccountStatus>::to_bytes),
                )
            })?,
            Ok(Entry::CreateTransfers(events)) => self.create(disk, stamp, |ledger| {
                let transfers = decode_all(events, Transfer::from_bytes);
                let time = ledger.request_time(stamp.time, transfers.len());
                let results = ledger.create_transfers(time, &transfers);
                (
                    time,
                    bytes_of(results, CreateResult::<TransferStatus>::to_bytes),
                )
            })?,
            Ok(Entry::Limit(limits)) => {
                let ledger = self.ledger.as_mut().expect("the ledger is not borrowed");
                if let Some(limits) = limits.first_chunk() {
                    ledger.limit(BalanceLimits::from_bytes(limits));
                }
                Response::Nothing
            }
            // Every replica skips such an entry alike. An error would stop all of them, again at each replay.
            Err(_) => Response::Nothing,
        };
        self.archive.maintain(disk)?;
        // This is checked after each command, not each batch. Batches differ between replicas, and parts must not.
        if self.records() >= self.options.part {
            let mut part = None;
            let ledger = self.ledger.take().expect("the ledger is not borrowed");
            self.ledger = Some(ledger.map_history(|mut recent| {
                part = Some(recent.split_off());
                recent
            }));
            self.archive.add(disk, part.expect("it was split off"))?;
        }
        Ok(response)
    }

    /// Creates records without a session. `create` returns their timestamp and results.
    fn create(
        &mut self,
        disk: &mut dyn Disk,
        stamp: Stamp,
        create: impl FnOnce(&mut Ledger<Whole<'_>>) -> (u64, Vec<u8>),
    ) -> Result<Response, SegmentsError> {
        let (timestamp, body) = self.with_history(disk, |ledger, _| create(ledger))?;
        Ok(Response::Reply {
            commit: stamp.index,
            timestamp,
            body: body.into(),
        })
    }

    /// Runs a read on the ledger, with access to its full history.
    ///
    /// # Errors
    /// Fails on a disk error or a corrupt file.
    pub fn read<T>(
        &mut self,
        disk: &mut dyn Disk,
        read: impl FnOnce(&Ledger<Whole<'_>>) -> T,
    ) -> Result<T, DiskMachineError> {
        let found = self.with_history(disk, |ledger, _| read(ledger));
        found.map_err(|error| self.files.fail(disk, &error))
    }

    /// Returns the number of records that are only in memory.
    fn records(&self) -> usize {
        self.in_memory().history().counts().iter().sum()
    }
}

/// Writes everything but the archive.
fn write(sink: &mut dyn Write, ledger: &Ledger<Memory>, sessions: &Sessions) -> io::Result<()> {
    let persisted = if planted!("clients-not-in-snapshot") {
        &Sessions::default()
    } else {
        sessions
    };
    let sessions = postcard::to_vec(persisted).map_err(io::Error::other)?;
    sink.write_all(&(sessions.len() as u64).to_le_bytes())?;
    sink.write_all(&sessions)?;
    // The history precedes the ledger, because reading the ledger needs it for the checksum.
    ledger.history().write(sink)?;
    ledger.write(sink)
}

fn bytes_of<T>(results: Vec<T>, bytes: impl Fn(T) -> [u8; 16]) -> Vec<u8> {
    results.into_iter().flat_map(bytes).collect()
}

/// An error reading the stored [`State`].
#[derive(Debug, thiserror::Error)]
enum StateError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the client session table is too large")]
    SessionsTooLarge,
    #[error("the client session table cannot be decoded: {0}")]
    Sessions(#[from] postcard::DeserializerError<postcard::UnexpectedEnd, !>),
    #[error(transparent)]
    Ledger(#[from] ReadError),
}

/// Reads the output of [`write`].
fn read(applied: Index, source: &mut dyn Read) -> Result<State, StateError> {
    let mut length = [0; 8];
    source.read_exact(&mut length)?;
    let length = u64::from_le_bytes(length);
    if length > MAX_SESSIONS_BYTES {
        return Err(StateError::SessionsTooLarge);
    }
    let mut sessions = Vec::new();
    let mut part = source.take(length);
    part.read_to_end(&mut sessions)?;
    let sessions = postcard::from_bytes(&sessions)?;
    let recent = Memory::read(source)?;
    Ok(State {
        applied,
        sessions,
        ledger: Ledger::read(source, recent)?,
    })
}

impl SegmentMachine for Books {
    fn files(&self) -> &SegmentFiles {
        &self.files
    }

    fn segments(&mut self) -> (&mut Segments, &mut Option<Version>) {
        (self.archive.segments(), &mut self.pinned)
    }

    fn cached_bytes(&self) -> usize {
        self.in_memory().memory_bytes() + self.archive.frozen_bytes()
    }

    fn last_applied(&self) -> Index {
        self.applied
    }

    fn apply_batch(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        commands: &[DiskCommand],
    ) -> Result<Vec<Bytes>, DiskMachineError> {
        let mut responses = Vec::with_capacity(commands.len());
        for command in commands {
            let response = self.execute(disk, now, command);
            let response = response.map_err(|error| self.files.fail(disk, &error))?;
            let response = postcard::to_vec(&response).expect("responses encode");
            responses.push(response.into());
            self.applied = command.index;
        }
        self.publish_expiry();
        Ok(responses)
    }

    fn save(&mut self, disk: &mut dyn Disk) -> Result<(), DiskMachineError> {
        if self.persisted == self.applied {
            return Ok(());
        }
        let applied = if planted!("applied-ahead") {
            self.applied + 1
        } else {
            self.applied
        };
        let ledger = self.ledger.as_ref();
        let sessions = &self.sessions;
        let ledger = ledger.expect("the ledger is not borrowed");
        // The index is committed atomically with the state. After a crash, replay then neither skips nor repeats a
        // command.
        let committed = self
            .archive
            .commit(disk, applied, |sink| write(sink, ledger, sessions));
        committed.map_err(fatal)?;
        self.persisted = self.applied;
        Ok(())
    }

    fn install(&mut self, disk: &mut dyn Disk, source: &Path) -> Result<(), DiskMachineError> {
        let replaced = (|| {
            let state = self.archive.replace(disk, &self.files, source, read)?;
            disk.remove(source)?;
            Ok(state)
        })();
        let state = replaced.map_err(fatal)?;
        self.set_state(state);
        Ok(())
    }

    fn digest(&mut self, _: &mut dyn Disk) -> Result<u64, DiskMachineError> {
        let sessions = postcard::to_vec(&self.sessions).expect("sessions encode");
        let sum = crate::frame::checksum(&sessions);
        Ok(self.in_memory().digest() ^ (sum as u64))
    }

    fn close_files(mut self: Box<Self>, disk: &mut dyn Disk) {
        self.archive.close(disk);
    }
}

fn fatal(error: SegmentsError) -> DiskMachineError {
    DiskMachineError(format!("ledger: {error}"))
}
