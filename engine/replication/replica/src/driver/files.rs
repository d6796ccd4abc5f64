//! Tends the [files of the state machine](crate::StateFiles) in the background. A machine without files costs nothing here.

use super::Driver;
use crate::{SnapshotFile, StateMachine, StoreDone, state_files::state_folder, storage::Done};
use holdfast_host::{Host, TaskHandle};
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

/// The longest rest between two steps.
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// The newest durable snapshot, until the task has taken it. A state that stayed here would keep removed files on the disk.
type Newest<S> = Arc<Mutex<Option<(Index, S)>>>;

fn swap<S>(newest: &Newest<S>, other: Option<(Index, S)>) -> Option<(Index, S)> {
    std::mem::replace(&mut newest.lock().expect("no panic under this lock"), other)
}

/// The tasks that write and remove the machine's files.
pub(super) struct FileWork<S> {
    /// The entry of the newest durable snapshot, and the task that tidies up for it.
    tidier: Option<(watch::Sender<Index>, TaskHandle)>,
    newest: Newest<S>,
    /// The task that writes a snapshot, or that wrote the last one.
    pub writer: Option<TaskHandle>,
    /// Ends long work when the replica stops.
    pub stop: Arc<AtomicBool>,
}

impl<S> Default for FileWork<S> {
    fn default() -> Self {
        FileWork {
            tidier: None,
            newest: Arc::default(),
            writer: None,
            stop: Arc::default(),
        }
    }
}

impl<S: StateMachine> Driver<S> {
    /// Notes the state of a snapshot that is durable, and that the replica has gone on from.
    pub(super) fn note_durable(&mut self, index: Index, machine: S) {
        match &self.files.tidier {
            Some((durable, _)) if *durable.borrow() <= index => {
                if let Some((_, passed)) = swap(&self.files.newest, Some((index, machine))) {
                    self.let_go(passed);
                }
                durable.send_replace(index);
            }
            None if crate::state_machine::has_files(&machine) => {
                let (sender, durable) = watch::channel(index);
                let tidier = Tidier {
                    host: self.host.clone(),
                    folder: state_folder(&self.directory),
                    durable,
                    newest: self.files.newest.clone(),
                    stop: self.files.stop.clone(),
                    done: self.done_sender.clone(),
                };
                let task = self
                    .host
                    .spawn("replica-tidy", tidier.run((index, machine)));
                self.files.tidier = Some((sender, task));
            }
            _ => {}
        }
    }

    /// Tells the core what the store has done, and notes a snapshot that the core installs.
    pub(super) fn handle_stored(&mut self, now: u64, done: StoreDone<S>) {
        let received = match &done {
            StoreDone::Received { complete, .. } => complete.as_deref(),
            _ => None,
        };
        let received = received
            .filter(|state| state.applied() > self.replica.raft().snapshot_index())
            .map(|state| (state.applied(), state.machine().clone()));
        self.replica.handle_stored(now, done);
        if let Some((index, machine)) = received
            && self.replica.raft().snapshot_index() == index
        {
            self.note_durable(index, machine);
        }
    }

    /// Tells the core of its own snapshot of a state with files.
    pub(super) fn handle_sealed(&mut self, now: u64, file: SnapshotFile, machine: S) {
        self.refresh();
        self.note_durable(file.meta.index, machine);
        self.replica
            .handle_stored(now, StoreDone::SnapshotTaken(file));
    }

    /// Has the replica's state take up the files that were written.
    pub(super) fn refresh(&mut self) {
        let before = self.replica.state().machine().clone();
        self.replica.refresh_files();
        self.let_go(before);
    }

    /// Drops a state where it holds up nobody: it may be the last to hold much memory, or large files that were removed.
    fn let_go(&self, machine: S) {
        let host = self.host.clone();
        self.host.spawn("replica-drop", async move {
            host.blocking(move |_| drop(machine)).await;
        });
    }

    /// Waits until nothing changes the files any more: the next start may follow in the same process.
    pub(super) async fn end_file_work(&mut self) {
        self.files.stop.store(true, Ordering::Relaxed);
        let tidier = self.files.tidier.take().map(|(_, task)| task);
        for task in tidier.into_iter().chain(self.files.writer.take()) {
            task.await;
        }
    }
}

struct Tidier<S> {
    host: Host,
    folder: PathBuf,
    durable: watch::Receiver<Index>,
    newest: Newest<S>,
    stop: Arc<AtomicBool>,
    done: mpsc::UnboundedSender<Done<S>>,
}

impl<S: StateMachine> Tidier<S> {
    /// Takes steps while there are any, and rests about as long as each took.
    async fn run(mut self, mut held: (Index, S)) {
        while !self.stop.load(Ordering::Relaxed) {
            let newer = swap(&self.newest, None);
            let (folder, stop, began) = (self.folder.clone(), self.stop.clone(), self.host.now());
            let step = self.host.blocking(move |disk| {
                let (index, mut machine) = newer.unwrap_or(held);
                let files = machine.files_mut().expect("it has had files");
                let step = files.tidy(disk, &folder, index, &stop);
                ((index, machine), step)
            });
            let has_worked;
            (held, has_worked) = step.await;
            match has_worked {
                Ok(true) => {
                    let _ = self.done.send(Done::Tidied);
                    let took = self.host.now().since(began);
                    self.host.sleep(took.min(MAX_PAUSE)).await;
                }
                Ok(false) if self.durable.changed().await.is_ok() => {}
                Ok(false) => return,
                Err(error) => return drop(self.done.send(Done::Failed(error.into()))),
            }
        }
    }
}
