//! Background maintenance of the [state machine's files](crate::StateFiles). It has no cost for a state machine without
//! files.

use super::{Driver, completion::Done};
use crate::{
    SnapshotFile, StateFiles, StateMachine, StoreDone,
    machine::files::{read_error, state_directory},
};
use holdfast_host::{Host, TaskHandle, contained};
use holdfast_raft::Index;
use std::{
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::sync::{mpsc, watch};

/// Maximum delay between two maintenance steps.
const MAX_DELAY: Duration = Duration::from_millis(100);

/// The latest durable snapshot, until the task takes it. Keeping a state here would keep deleted files allocated on
/// disk.
type Newest<S> = Arc<Mutex<Option<(Index, S)>>>;

fn swap<S>(newest: &Newest<S>, other: Option<(Index, S)>) -> Option<(Index, S)> {
    std::mem::replace(&mut newest.lock().expect("no panic under this lock"), other)
}

/// The tasks that write and remove the state machine's files.
pub(super) struct FileWork<S> {
    /// The index of the latest durable snapshot, and the task that compacts its files.
    compactor: Option<(watch::Sender<Index>, TaskHandle)>,
    newest: Newest<S>,
    /// The task that is writing a snapshot, or that wrote the last one.
    pub writer: Option<TaskHandle>,
    /// Cancels long-running work when the replica stops.
    pub stop: Arc<AtomicBool>,
}

impl<S> Default for FileWork<S> {
    fn default() -> Self {
        FileWork {
            compactor: None,
            newest: Arc::default(),
            writer: None,
            stop: Arc::default(),
        }
    }
}

impl<S: StateMachine> Driver<S> {
    /// Records the state of a durable snapshot that the replica has adopted.
    pub(super) fn record_durable(&mut self, index: Index, machine: S) {
        match &self.files.compactor {
            Some((durable, _)) if *durable.borrow() <= index => {
                if let Some((_, passed)) = swap(&self.files.newest, Some((index, machine))) {
                    self.let_go(passed);
                }
                durable.send_replace(index);
            }
            None if crate::machine::memory::has_files(&machine) => {
                let (sender, durable) = watch::channel(index);
                let compactor = Compactor {
                    host: self.host.clone(),
                    state_directory: state_directory(&self.directory),
                    durable,
                    newest: self.files.newest.clone(),
                    stop: self.files.stop.clone(),
                    done: self.done_sender.clone(),
                };
                let task = self
                    .host
                    .spawn("replica-tidy", compactor.run((index, machine)));
                self.files.compactor = Some((sender, task));
            }
            _ => {}
        }
    }

    /// Passes a store completion to the core, and records any snapshot that the core installs.
    pub(super) fn handle_stored(&mut self, now: u64, done: StoreDone<S>) {
        let received = match &done {
            StoreDone::Received { complete, .. } => complete.as_deref(),
            _ => None,
        };
        // The core consumes the state and may decline it, so clone it first and check afterwards.
        let received = received
            .filter(|state| state.applied() > self.replica.raft().snapshot_index())
            .map(|state| (state.applied(), state.machine().clone()));
        self.replica.handle_stored(now, done);
        if let Some((index, machine)) = received
            && self.replica.raft().snapshot_index() == index
        {
            self.record_durable(index, machine);
        }
    }

    /// Notifies the core that a local snapshot of a file-backed state is durable.
    pub(super) fn handle_sealed(&mut self, now: u64, file: SnapshotFile, machine: S) {
        self.refresh();
        self.record_durable(file.meta.index, machine);
        self.replica
            .handle_stored(now, StoreDone::SnapshotTaken(file));
    }

    /// Switches the replica's state to the newly written files.
    pub(super) fn refresh(&mut self) {
        let before = self.replica.state().machine().clone();
        self.replica.refresh_files();
        self.let_go(before);
    }

    /// Drops a state on a blocking thread, because it may hold the last reference to a lot of memory or to large
    /// deleted files.
    fn let_go(&self, machine: S) {
        let host = self.host.clone();
        self.host.spawn("replica-drop", async move {
            host.blocking(move |_| drop(machine)).await;
        });
    }

    /// Waits until no task modifies the files, because the replica may restart in the same process.
    pub(super) async fn end_file_work(&mut self) {
        self.files.stop.store(true, Ordering::Relaxed);
        let compactor = self.files.compactor.take().map(|(_, task)| task);
        for task in compactor.into_iter().chain(self.files.writer.take()) {
            task.await;
        }
    }
}

struct Compactor<S> {
    host: Host,
    state_directory: PathBuf,
    durable: watch::Receiver<Index>,
    newest: Newest<S>,
    stop: Arc<AtomicBool>,
    done: mpsc::UnboundedSender<Done<S>>,
}

impl<S: StateMachine> Compactor<S> {
    /// Runs maintenance steps while there is work, sleeping after each for about as long as it took.
    async fn run(mut self, mut current: (Index, S)) {
        while !self.stop.load(Ordering::Relaxed) {
            let newer = swap(&self.newest, None);
            let state_directory = self.state_directory.clone();
            let stop = self.stop.clone();
            let began = self.host.now();
            let step = self.host.blocking(move |disk| {
                let (index, mut machine) = newer.unwrap_or(current);
                let files = machine.files_mut().expect("the state machine has files");
                let step = contained(|| files.tidy(disk, &state_directory, index, &stop))
                    .unwrap_or_else(|panic| Err(read_error(files, panic)));
                ((index, machine), step)
            });
            let has_worked;
            (current, has_worked) = step.await;
            match has_worked {
                Ok(true) => {
                    let _ = self.done.send(Done::FilesChanged);
                    let elapsed = self.host.now().since(began);
                    self.host.sleep(elapsed.min(MAX_DELAY)).await;
                }
                Ok(false) if self.durable.changed().await.is_ok() => {}
                Ok(false) => return,
                // The scrub and the status report it, and the replica keeps serving what it can read.
                Err(error) if current.1.files().and_then(StateFiles::corruption).is_some() => {
                    return tracing::error!(%error, "compaction stopped at a corrupt file");
                }
                Err(error) => return drop(self.done.send(Done::Failed(error.into()))),
            }
        }
    }
}
