//! The task that owns the disk state machine, and applies its commands in batches.

use super::{
    completion::{Done, Due, OnDisk},
    disk_handle::CallWork,
    findings::Findings,
};
use crate::{
    DiskAccess, DiskApplied, DiskCommand, DiskMachine, DiskMachineError, RequestId, SnapshotFile,
    StateMachine, StoreError,
    snapshot::{self, MachineFile},
};
use holdfast_host::{Disk, Execution, Host, UnixTime};
use holdfast_raft::Index;
use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::sync::mpsc;

/// Maximum number of work items that the disk state machine handles in one batch. The commands in a batch share one
/// fsync.
const BATCH: usize = 512;
/// The file name of the copy held for other replicas, used if the state machine cannot share its own files.
const COPY_NAME: &str = "disk-machine.copy";

/// A work item for the disk state machine's task. Items are processed in order.
pub(crate) enum Work<S> {
    Apply {
        command: DiskCommand,
        request: RequestId,
    },
    /// Reports when all commands covered by a snapshot are applied.
    Snapshot(Due<S>),
    /// Like `Snapshot`, and also holds a file with the state machine's data for other replicas.
    Hold(Due<S>),
    /// Releases the held file.
    Release,
    Install(SnapshotFile),
    /// A call that must see the commands before it, and may see later ones.
    Call(Execution, CallWork),
    /// A call that must see exactly the commands before it.
    Capture(CallWork),
    Close,
}

/// The task that owns the disk state machine and runs its work items.
pub(crate) struct DiskTask<S> {
    pub host: Host,
    pub machine: Box<dyn DiskMachine>,
    /// The group's name, or `None` for the first group.
    pub group: Option<String>,
    pub directory: PathBuf,
    /// Set before the task fails, if a restart can repair the state machine.
    pub starts_again: Arc<AtomicBool>,
    pub findings: Arc<Findings>,
    /// The work queue. Commands are bounded by Raft's limit on unapplied entries, and calls by the limit on pending
    /// requests.
    pub queue: mpsc::UnboundedReceiver<Work<S>>,
    pub done: mpsc::UnboundedSender<Done<S>>,
}

impl<S: StateMachine> DiskTask<S> {
    /// Runs the state machine. In an additional group, a panic stops the replica and the service of the same name. The
    /// command stays in the log and is applied again at the next start.
    pub async fn run(self) {
        let host = self.host.clone();
        let (Some(group), Some(supervisor)) = (self.group.clone(), host.supervisor()) else {
            return self.serve().await;
        };

        let done = self.done.clone();
        if let Err(panic) = host.isolate(Box::pin(self.serve())).await {
            let reason = format!("its state machine panicked: {panic}");
            supervisor.stop(&group, &reason);
            let _ = done.send(Done::Failed(DiskMachineError(reason).into()));
        }
    }

    /// Processes work until it receives `Close`, an error occurs, or the queue is closed.
    async fn serve(mut self) {
        let mut waiting = Vec::new();
        while self.queue.recv_many(&mut waiting, BATCH).await > 0 {
            let work = std::mem::take(&mut waiting);
            let host = self.host.clone();
            host.delay_point("apply").await;
            let is_inline = |work: &Work<S>| matches!(work, Work::Call(Execution::Inline, _));
            // Any other item may take long or sync, which on the runtime's thread would delay Raft.
            let execution = if work.iter().all(is_inline) {
                Execution::Inline
            } else {
                Execution::Blocking
            };
            let (task, end) = host
                .execute(execution, move |disk| self.work(disk, work))
                .await;
            self = task;
            if let Some(reason) = self.machine.repairable_corruption() {
                self.starts_again.store(true, Ordering::Relaxed);
                let _ = self
                    .done
                    .send(Done::Failed(DiskMachineError(reason).into()));
                return self.close().await;
            }
            let corruption = self.machine.corruption();
            if let Some(corruption) = &corruption {
                self.findings.note_corruption(corruption);
            }
            match (end, corruption) {
                (Ok(false), _) => {}
                (Ok(true), _) => return self.close().await,
                (Err(error), corruption) => {
                    let error = corruption.map_or(error, StoreError::Inconsistent);
                    let restarts = error.is_corruption();
                    let _ = self.done.send(Done::Failed(error));
                    // The replica restarts in this process, so the files must be closed.
                    if restarts {
                        self.close().await;
                    }
                    return;
                }
            }
        }
    }

    async fn close(self) {
        let machine = self.machine;
        let now = self.host.unix_time();
        if let Err(error) = self
            .host
            .blocking(move |disk| machine.close(disk, now))
            .await
        {
            tracing::warn!(target: "holdfast_replica::disk_task", %error, "failed to close the disk state machine cleanly");
        }
    }

    /// Processes a batch of work. Returns whether the batch included `Close`.
    fn work(mut self, disk: &mut dyn Disk, work: Vec<Work<S>>) -> (Self, Result<bool, StoreError>) {
        let mut commands = Vec::new();
        let mut closes = false;
        let result = (|| {
            for work in with_commands_together(work) {
                if let Work::Apply { command, request } = work {
                    commands.push((command, request));
                    continue;
                }
                // Every other item must observe the commands that were queued before it.
                self.apply(disk, std::mem::take(&mut commands))?;
                match work {
                    Work::Apply { .. } => unreachable!("collected above"),
                    Work::Snapshot(due) => {
                        // Applied commands need not be durable yet. Once the snapshot exists, the log can no longer
                        // replay them after a crash.
                        self.machine.persist(disk, self.host.unix_time())?;
                        let applied = self.machine.applied();
                        let on_disk = OnDisk {
                            applied,
                            pinned: None,
                        };
                        let _ = self.done.send(Done::Covered(due, on_disk));
                    }
                    Work::Hold(due) => {
                        let on_disk = self.hold(disk)?;
                        let _ = self.done.send(Done::Covered(due, on_disk));
                    }
                    Work::Release => self.release(disk)?,
                    Work::Install(file) => self.install(disk, &file)?,
                    Work::Call(_, call) | Work::Capture(call) => call(Ok(DiskAccess {
                        machine: &mut *self.machine,
                        disk,
                        now: self.host.unix_time(),
                    })),
                    Work::Close => closes = true,
                }
            }
            // A scrub or a backup reports its error only to its caller, and no further command may come.
            if let Some(error) = self.machine.failure() {
                return Err(error.into());
            }
            Ok(self.apply(disk, commands)?)
        })();
        (self, result.map(|()| closes))
    }

    fn apply(
        &mut self,
        disk: &mut dyn Disk,
        commands: Vec<(DiskCommand, RequestId)>,
    ) -> Result<(), DiskMachineError> {
        if commands.is_empty() {
            return Ok(());
        }
        let applied = self.machine.applied();
        let now = self.host.unix_time();
        let (commands, requests): (Vec<_>, Vec<_>) = commands.into_iter().unzip();
        let known = count_applied(&commands, applied);
        let outcomes = match &commands[known..] {
            [] => Vec::new(),
            new => self.machine.apply(disk, now, new)?,
        };
        assert_eq!(
            outcomes.len(),
            commands.len() - known,
            "each command must have one outcome"
        );
        let outcomes = std::iter::repeat_n(None, known).chain(outcomes.into_iter().map(Some));
        let done = commands.iter().zip(requests).zip(outcomes);
        let done = done.map(|((command, request), outcome)| DiskApplied {
            index: command.index,
            request,
            bytes: command.payload.len(),
            outcome,
        });
        let _ = self.done.send(Done::OnDisk(done.collect()));
        Ok(())
    }

    fn hold(&mut self, disk: &mut dyn Disk) -> Result<OnDisk, DiskMachineError> {
        let now = self.host.unix_time();
        let spare = self.directory.join(COPY_NAME);
        // A crash may have left an earlier copy.
        remove_if_exists(disk, &spare)?;
        let pinned = self.machine.hold(disk, now, &spare)?;
        Ok(OnDisk {
            applied: self.machine.applied(),
            pinned: Some(pinned),
        })
    }

    fn release(&mut self, disk: &mut dyn Disk) -> Result<(), DiskMachineError> {
        self.machine.release(disk, self.host.unix_time())?;
        remove_if_exists(disk, &self.directory.join(COPY_NAME))
    }

    fn install(&mut self, disk: &mut dyn Disk, file: &SnapshotFile) -> Result<(), StoreError> {
        install(
            &mut *self.machine,
            disk,
            self.host.unix_time(),
            &self.directory,
            file,
        )
    }
}

/// Moves the calls between commands behind the last of those commands, which then share one commit.
fn with_commands_together<S>(mut work: Vec<Work<S>>) -> Vec<Work<S>> {
    let is_call = |work: &Work<S>| matches!(work, Work::Call(..));
    for run in work.split_mut(|work| !matches!(work, Work::Call(..) | Work::Apply { .. })) {
        let leading_calls = run.iter().take_while(|work| is_call(work)).count();
        // The sort is stable, which keeps the commands in log order.
        run[leading_calls..].sort_by_key(is_call);
    }
    work
}

/// Returns the number of leading commands that the state machine has already applied, which happens after a restart.
fn count_applied(commands: &[DiskCommand], applied: Index) -> usize {
    for pair in commands.windows(2) {
        assert!(
            pair[0].index < pair[1].index,
            "commands reach the disk state machine in log order, each once: {} after {}",
            pair[1].index,
            pair[0].index
        );
    }
    commands.partition_point(|command| command.index <= applied)
}

/// Installs the file received with a snapshot, if it is newer than the state machine's data.
///
/// # Errors
/// Returns an error if the state machine's data is older than the snapshot requires and there is no such file.
pub(crate) fn install(
    machine: &mut dyn DiskMachine,
    disk: &mut dyn Disk,
    now: UnixTime,
    directory: &Path,
    file: &SnapshotFile,
) -> Result<(), StoreError> {
    let received = directory.join(snapshot::machine_name(&file.meta));
    let applied = machine.applied();
    match snapshot::find_machine_file(disk, directory, file, applied)? {
        // This also runs at every start, so the file may have been adopted already.
        MachineFile::Known => Ok(remove_if_exists(disk, &received)?),
        MachineFile::There(expected) => {
            machine.replace(disk, now, &received)?;
            let found = machine.applied();
            if found == expected {
                Ok(())
            } else {
                Err(StoreError::Inconsistent(format!(
                    "snapshot data ends at entry {found}, expected entry {expected}"
                )))
            }
        }
        MachineFile::Missing => Err(StoreError::Inconsistent(format!(
            "the tables or segments are missing or older than the snapshot at entry {}, so entries after {applied} \
             are lost on this node",
            file.meta.index
        ))),
    }
}

fn remove_if_exists(disk: &mut dyn Disk, path: &Path) -> Result<(), DiskMachineError> {
    match disk.remove(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(DiskMachineError(format!("disk: {error}")))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn calls_are_reordered_after_commands_but_never_across_a_capture() {
        let work = "rwrwrwcwrw".chars().map(|kind| match kind {
            'r' => Work::<()>::Call(Execution::Inline, Box::new(|_| {})),
            'c' => Work::Capture(Box::new(|_| {})),
            _ => Work::Apply {
                command: DiskCommand {
                    index: 1,
                    time: 0,
                    payload: Bytes::new(),
                },
                request: RequestId {
                    origin: 1,
                    number: 1,
                },
            },
        });
        let kinds = with_commands_together(work.collect())
            .into_iter()
            .map(|work| match work {
                Work::Call(..) => 'r',
                Work::Capture(_) => 'c',
                _ => 'w',
            });
        assert_eq!(String::from_iter(kinds), "rwwwrrcwwr");
    }

    #[test]
    #[should_panic(expected = "in log order, each once: 5 after 5")]
    fn a_repeated_command_panics() {
        let commands = [3, 5, 5].map(|index| DiskCommand {
            index,
            time: 0,
            payload: Bytes::new(),
        });
        count_applied(&commands, 3);
    }
}
