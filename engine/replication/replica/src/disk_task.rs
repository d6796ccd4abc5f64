use crate::{
    Consistency, DiskApplied, DiskCommand, DiskMachine, DiskMachineError, HeldFile, RequestError,
    RequestId, SnapshotFile, State, StateMachine, StoreError,
    snapshot::{self, MachineFile},
    storage::Done,
};
use bytes::Bytes;
use holdfast_host::{Disk, Host, UnixTime, contained, resume_panic};
use holdfast_raft::{Index, NodeId, SnapshotMeta, Term};
use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::sync::{mpsc, oneshot, watch};

/// Most pieces of work that the disk machine does in one go: commands among them share a sync.
const BATCH: usize = 512;
/// The name of the copy that is held for other replicas if the machine has no better way.
const COPY_NAME: &str = "disk-machine.copy";

/// What a replica is in its group; see [`DiskHandle::standing`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// This replica.
    pub id: NodeId,
    /// Its term.
    pub term: Term,
    /// Whether it leads in that term, and has applied everything that earlier leaders had committed.
    pub leads: bool,
    /// Who leads, when that is known.
    pub leader: Option<NodeId>,
    /// Whether all members are known to run a version after 1, which ignores commands that came later.
    pub is_upgraded: bool,
    /// True if it is the only member.
    pub is_alone: bool,
    /// The [birth mark](crate::Members::birth) of the data, zero while it is not known.
    pub birth: u64,
}

/// The disk machine and where it may be reached, or why not.
pub(crate) type CallWork = Box<dyn FnOnce(Result<DiskAccess<'_>, RequestError>) + Send + 'static>;

/// The disk machine with the world it lives in, for the length of a call.
pub struct DiskAccess<'a> {
    /// The machine.
    pub machine: &'a mut dyn DiskMachine,
    /// The disk that it is on.
    pub disk: &'a mut dyn Disk,
    /// The wall clock.
    pub now: UnixTime,
}

/// What clients of the disk machine ask of the driver.
pub(crate) enum DiskRequest {
    Propose {
        payload: Bytes,
        reply: oneshot::Sender<Result<(Index, crate::Outcome), RequestError>>,
    },
    Call {
        consistency: Consistency,
        work: CallWork,
    },
}

/// Reaches the [`DiskMachine`] of a running replica; clones reach the same one.
#[derive(Clone)]
pub struct DiskHandle {
    pub(crate) requests: mpsc::Sender<DiskRequest>,
    pub(crate) standing: watch::Receiver<Standing>,
    /// True if the panic of a call continues in its caller, and not in the machine's task.
    pub(crate) contains_panics: bool,
    pub(crate) tasks: crate::tasks::Registry,
}

impl DiskHandle {
    /// Replicates a command and waits until this replica's machine has applied it: its index in the log, and what
    /// became of it. A command whose outcome is not learned may have been applied; the machine must recognise a retry.
    pub async fn propose(&self, payload: Bytes) -> Result<(Index, Bytes), RequestError> {
        let (reply, outcome) = oneshot::channel();
        self.request(DiskRequest::Propose { payload, reply })?;
        match outcome.await.unwrap_or(Err(RequestError::Stopped))? {
            (index, crate::Outcome::Applied(outcome)) => Ok((index, outcome)),
            (_, other) => unreachable!("only the machine in memory answers {other:?}"),
        }
    }

    /// Calls into the machine once it is as far as `consistency` asks; it does nothing else meanwhile.
    pub async fn call<T: Send + 'static>(
        &self,
        consistency: Consistency,
        call: impl FnOnce(DiskAccess<'_>) -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        let (reply, answer) = oneshot::channel();
        let contains_panics = self.contains_panics;
        let work: CallWork = Box::new(move |access| {
            let run = || access.map(call);
            let _ = reply.send(if contains_panics {
                contained(run)
            } else {
                Ok(run())
            });
        });
        self.request(DiskRequest::Call { consistency, work })?;
        match answer.await {
            Ok(result) => result.unwrap_or_else(|panic| resume_panic(panic)),
            Err(_) => Err(RequestError::Stopped),
        }
    }

    /// What this replica is in its group, as it changes.
    pub fn standing(&self) -> watch::Receiver<Standing> {
        self.standing.clone()
    }

    fn request(&self, request: DiskRequest) -> Result<(), RequestError> {
        crate::driver::try_send(&self.requests, request)
    }
}

/// What the disk machine's task is asked for, in order.
pub(crate) enum Work<S> {
    Apply {
        command: DiskCommand,
        request: RequestId,
    },
    /// Reports when everything is applied that a snapshot covers.
    Snapshot(Due<S>),
    /// Does the same, and holds a file with the machine's data for other replicas.
    Hold(Due<S>),
    /// Releases that file.
    Release,
    Install(SnapshotFile),
    Call(CallWork),
    Close,
}

/// A snapshot that is to be written.
pub(crate) struct Due<S> {
    pub meta: SnapshotMeta,
    pub state: Box<State<S>>,
}

/// The disk machine's part of a snapshot.
#[derive(Default)]
pub(crate) struct OnDisk {
    /// The last index that the machine has applied, durably; 0 without one.
    pub applied: Index,
    /// The file with everything up to there, if the snapshot is to be sent.
    pub held: Option<HeldFile>,
}

impl OnDisk {
    /// The part of a snapshot that is to be sent, in a replica without a disk machine.
    pub fn held_without_machine() -> Self {
        OnDisk {
            applied: 0,
            held: Some(HeldFile::joined(Vec::new())),
        }
    }
}

/// Has the disk machine, and does with it what it is asked for.
pub(crate) struct DiskTask<S> {
    pub host: Host,
    pub machine: Box<dyn DiskMachine>,
    /// The name of the group, unless it is the first.
    pub group: Option<String>,
    pub directory: PathBuf,
    /// Set before it fails if a new start mends the machine.
    pub starts_again: Arc<AtomicBool>,
    /// Bounded by what Raft hands out to be applied; calls by the requests that may wait.
    pub queue: mpsc::UnboundedReceiver<Work<S>>,
    pub done: mpsc::UnboundedSender<Done<S>>,
}

impl<S: StateMachine> DiskTask<S> {
    /// Runs the machine. A panic ends the replica of a group beside the first, and stops the service of that name. The command stays
    /// in the log, and the next start applies it again.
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

    /// Works until it is told to close, something fails, or nobody asks any more.
    async fn serve(mut self) {
        let mut waiting = Vec::new();
        while self.queue.recv_many(&mut waiting, BATCH).await > 0 {
            let work = std::mem::take(&mut waiting);
            let host = self.host.clone();
            let (task, end) = host.blocking(move |disk| self.work(disk, work)).await;
            self = task;
            if let Some(why) = self.machine.damage() {
                self.starts_again.store(true, Ordering::Relaxed);
                let _ = self.done.send(Done::Failed(DiskMachineError(why).into()));
                return;
            }
            match end {
                Ok(false) => {}
                Ok(true) => {
                    let (machine, now) = (self.machine, self.host.unix_time());
                    let closed = host.blocking(move |disk| machine.close(disk, now)).await;
                    if let Err(error) = closed {
                        tracing::warn!(%error, "the disk machine did not close in order");
                    }
                    return;
                }
                Err(error) => {
                    let _ = self.done.send(Done::Failed(error));
                    return;
                }
            }
        }
    }

    /// Does the work; whether it was told to close.
    fn work(mut self, disk: &mut dyn Disk, work: Vec<Work<S>>) -> (Self, Result<bool, StoreError>) {
        let mut commands = Vec::new();
        let mut closes = false;
        let result = (|| {
            for work in work {
                if let Work::Apply { command, request } = work {
                    commands.push((command, request));
                    continue;
                }
                self.apply(disk, std::mem::take(&mut commands))?;
                match work {
                    Work::Apply { .. } => unreachable!("gathered above"),
                    Work::Snapshot(due) => {
                        self.machine.persist(disk, self.host.unix_time())?;
                        let applied = self.machine.applied();
                        let on_disk = OnDisk {
                            applied,
                            held: None,
                        };
                        let _ = self.done.send(Done::Covered(due, on_disk));
                    }
                    Work::Hold(due) => {
                        let on_disk = self.hold(disk)?;
                        let _ = self.done.send(Done::Covered(due, on_disk));
                    }
                    Work::Release => self.release(disk)?,
                    Work::Install(file) => self.install(disk, &file)?,
                    Work::Call(call) => call(Ok(DiskAccess {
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
        assert_eq!(outcomes.len(), commands.len() - known, "an outcome each");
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
        let held = self.machine.hold(disk, now, &spare)?;
        Ok(OnDisk {
            applied: self.machine.applied(),
            held: Some(held),
        })
    }

    fn release(&mut self, disk: &mut dyn Disk) -> Result<(), DiskMachineError> {
        self.machine.release(disk, self.host.unix_time())?;
        remove_if_there(disk, &self.directory.join(COPY_NAME))
    }

    fn install(
        &mut self,
        disk: &mut dyn Disk,
        file: &SnapshotFile,
    ) -> Result<(), DiskMachineError> {
        install(
            &mut *self.machine,
            disk,
            self.host.unix_time(),
            &self.directory,
            file,
        )
    }
}

/// Returns the number of leading commands that a machine has applied already, as it has after a restart.
fn count_applied(commands: &[DiskCommand], applied: Index) -> usize {
    for pair in commands.windows(2) {
        assert!(
            pair[0].index < pair[1].index,
            "commands reach the disk machine in log order, each once: {} after {}",
            pair[1].index,
            pair[0].index
        );
    }
    commands.partition_point(|command| command.index <= applied)
}

/// Gives the machine the file that came with a snapshot, if that is newer than what the machine has.
///
/// # Errors
/// If the machine has less than the snapshot relies on, and there is no such file.
pub(crate) fn install(
    machine: &mut dyn DiskMachine,
    disk: &mut dyn Disk,
    now: UnixTime,
    directory: &Path,
    file: &SnapshotFile,
) -> Result<(), DiskMachineError> {
    let received = directory.join(snapshot::machine_name(&file.meta));
    let applied = machine.applied();
    let found = snapshot::find_machine_file(disk, directory, file, applied);
    match found.map_err(|error| DiskMachineError(error.to_string()))? {
        MachineFile::Known => remove_if_there(disk, &received),
        MachineFile::There(expected) => {
            machine.replace(disk, now, &received)?;
            let found = machine.applied();
            match found == expected {
                true => Ok(()),
                false => Err(DiskMachineError(format!(
                    "a snapshot's data should end with entry {expected}, and ends with {found}"
                ))),
            }
        }
        MachineFile::Missing => Err(DiskMachineError(format!(
            "its data is missing or older than the snapshot of entry {}, so entries after {applied} are lost here. Other \
             members have them: keep this folder, and start the node with an empty one",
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
