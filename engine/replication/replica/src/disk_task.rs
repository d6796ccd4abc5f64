use crate::{
    Consistency, DiskApplied, DiskCommand, DiskMachine, DiskMachineError, PinnedFile, RequestError,
    RequestId, SnapshotFile, State, StateMachine, StoreError,
    driver::{Findings, after_read, propose, try_send},
    node_state::NodeState,
    snapshot::{self, MachineFile},
    storage::Done,
};
use bytes::Bytes;
use holdfast_host::{Disk, Execution, Host, UnixTime, contained, resume_panic};
use holdfast_raft::{Index, NodeId, SnapshotMeta, Term};
use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::sync::{mpsc, oneshot, watch};

/// Maximum number of work items that the disk state machine handles in one batch. The commands in a batch share one
/// fsync.
const BATCH: usize = 512;
/// The file name of the copy held for other replicas, used if the state machine cannot share its own files.
const COPY_NAME: &str = "disk-machine.copy";

/// A replica's role status in its group. See [`DiskHandle::standing`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// The id of this replica.
    pub id: NodeId,
    /// The current term.
    pub term: Term,
    /// Whether this replica is the leader of that term and has applied all entries committed by earlier leaders.
    pub leads: bool,
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// Whether all members are known to run a version later than 1. Version 1 ignores command types that were added
    /// later.
    pub is_upgraded: bool,
    /// Whether this replica is the only member.
    pub is_alone: bool,
    /// The [data id](crate::Members::data_id), or zero while it is unknown.
    pub birth: u64,
}

/// A callback that receives either access to the disk state machine or the error that prevented it.
pub(crate) type CallWork = Box<dyn FnOnce(Result<DiskAccess<'_>, RequestError>) + Send + 'static>;

/// Access to the disk state machine and its environment for the duration of a call.
pub struct DiskAccess<'a> {
    /// The state machine.
    pub machine: &'a mut dyn DiskMachine,
    /// The disk that holds its data.
    pub disk: &'a mut dyn Disk,
    /// The current wall-clock time.
    pub now: UnixTime,
}

/// A request to the driver from a client of the disk state machine.
pub(crate) enum DiskRequest {
    Propose {
        payload: Bytes,
        reply: oneshot::Sender<Result<(Index, crate::Outcome), RequestError>>,
    },
    Call {
        consistency: Consistency,
        execution: Execution,
        work: CallWork,
    },
}

/// A handle to the [`DiskMachine`] of a running replica. Clones refer to the same state machine.
#[derive(Clone)]
pub struct DiskHandle {
    pub(crate) host: Host,
    pub(crate) requests: mpsc::Sender<DiskRequest>,
    pub(crate) standing: watch::Receiver<Standing>,
    /// Whether a panic in a call resumes in the caller instead of in the state machine's task.
    pub(crate) contains_panics: bool,
    pub(crate) tasks: crate::tasks::Registry,
    pub(crate) node: Arc<NodeState>,
}

impl DiskHandle {
    /// Replicates a command, waits until the local state machine has applied it, and returns its log index and result.
    /// If no result is received, the command may still have been applied, so the state machine must detect retries.
    pub async fn propose(&self, payload: Bytes) -> Result<(Index, Bytes), RequestError> {
        let request = |reply| DiskRequest::Propose { payload, reply };
        self.node.unpaused(&self.host).await;
        match propose(&self.host, &self.requests, request).await? {
            (index, crate::Outcome::Applied(outcome)) => Ok((index, outcome)),
            (_, other) => unreachable!("only the in-memory state machine returns {other:?}"),
        }
    }

    /// Runs `call` with exclusive access to the state machine, once its state satisfies `consistency`.
    pub async fn call<T: Send + 'static>(
        &self,
        consistency: Consistency,
        call: impl FnOnce(DiskAccess<'_>) -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        self.call_as(Execution::Blocking, consistency, call).await
    }

    /// Like [`call`](Self::call), but may run inline if `execution` allows it.
    pub async fn call_as<T: Send + 'static>(
        &self,
        execution: Execution,
        consistency: Consistency,
        call: impl FnOnce(DiskAccess<'_>) -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        let (reply, response) = oneshot::channel();
        let contains_panics = self.contains_panics;
        let work: CallWork = Box::new(move |access| {
            let run = || access.map(call);
            let _ = reply.send(if contains_panics {
                contained(run)
            } else {
                Ok(run())
            });
        });
        let request = DiskRequest::Call {
            consistency,
            execution,
            work,
        };
        try_send(&self.requests, request)?;
        let result = response.await.map_err(|_| RequestError::Stopped)?;
        let result = result.unwrap_or_else(|panic| resume_panic(panic))?;
        after_read(&self.host, consistency).await?;
        Ok(result)
    }

    /// Returns a watch on this replica's role status.
    pub fn standing(&self) -> watch::Receiver<Standing> {
        self.standing.clone()
    }
}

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

/// A snapshot waiting to be written.
pub(crate) struct Due<S> {
    pub meta: SnapshotMeta,
    pub state: Box<State<S>>,
}

/// The disk state machine's part of a snapshot.
#[derive(Default)]
pub(crate) struct OnDisk {
    /// The state machine's last durably applied index, or 0 if there is no disk state machine.
    pub applied: Index,
    /// The file with all data up to that index, if the snapshot will be sent.
    pub pinned: Option<PinnedFile>,
}

impl OnDisk {
    /// Returns the empty part used to send a snapshot from a replica without a disk state machine.
    pub fn pinned_without_machine() -> Self {
        OnDisk {
            applied: 0,
            pinned: Some(PinnedFile::joined(Vec::new())),
        }
    }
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
            let execution = if work.iter().all(is_inline) {
                Execution::Inline
            } else {
                Execution::Blocking
            };
            let (task, end) = host
                .execute(execution, move |disk| self.work(disk, work))
                .await;
            self = task;
            if let Some(reason) = self.machine.damage() {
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
            tracing::warn!(%error, "failed to close the disk state machine cleanly");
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
                self.apply(disk, std::mem::take(&mut commands))?;
                match work {
                    Work::Apply { .. } => unreachable!("collected above"),
                    Work::Snapshot(due) => {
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
        remove_if_there(disk, &spare)?;
        let pinned = self.machine.hold(disk, now, &spare)?;
        Ok(OnDisk {
            applied: self.machine.applied(),
            pinned: Some(pinned),
        })
    }

    fn release(&mut self, disk: &mut dyn Disk) -> Result<(), DiskMachineError> {
        self.machine.release(disk, self.host.unix_time())?;
        remove_if_there(disk, &self.directory.join(COPY_NAME))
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
        MachineFile::Known => Ok(remove_if_there(disk, &received)?),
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

fn remove_if_there(disk: &mut dyn Disk, path: &Path) -> Result<(), DiskMachineError> {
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

    #[test]
    fn calls_move_behind_commands_but_never_across_a_capture() {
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
