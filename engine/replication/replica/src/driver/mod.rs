//! Runs the [core](crate::core) on a [`Host`]. One task per replica feeds it inputs in batches, and routes its outputs.
//!
//! The driver's loop never waits for the disk. [`storage_task`] writes the log, and [`disk_task`] runs the disk state
//! machine; both report a [`completion`]. Services reach the driver through a [`ReplicaHandle`] or a [`DiskHandle`].

mod acks;
mod capture;
mod cluster;
mod completion;
mod config;
mod disk_handle;
mod disk_task;
mod files;
mod findings;
mod groups;
mod handle;
mod integrity;
mod node;
mod observer;
mod outputs;
mod propose;
mod recover;
mod report;
mod request;
mod snapshots;
mod start;
mod stop;
mod storage_task;
mod verify;

pub use capture::{Captured, PendingCapture};
pub use config::{Extras, ReplicaConfig, StartError};
pub use disk_handle::DiskHandle;
pub use groups::{GroupConfig, GroupReaches, reach_of_groups};
pub use observer::Observer;
pub use verify::verify_replica;

use crate::{
    Cluster, Consistency, GroupCommand, Members, Message, Outcome, Replica, RequestError, Session,
    Standing, StateMachine, Status, StorageStatus, StoreOptions, Timings,
    node::{hints::PeerHints, writes::Writes},
    snapshot::WholeSnapshot,
    state::control::{Comparison, Control},
    transport::{Gossip, Last, Outboxes, PeerEvent, PeerPort},
};
use acks::AckFilter;
use bytes::Bytes;
use cluster::ClusterView;
use completion::Done;
use disk_handle::{CallWork, DiskRequest};
use disk_task::Work;
use files::FileWork;
use findings::Findings;
use holdfast_host::{Execution, Host, Moment, Sleep, TaskHandle, race::yield_now};
use holdfast_raft::{Configuration, Index, NodeId};
use integrity::VersionCheck;
use propose::Proposed;
use std::{
    collections::BTreeMap,
    future::poll_fn,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64},
    },
    task::Poll,
};
use stop::{Failure, Stopping};
use storage_task::Stored;
use tokio::sync::{mpsc, oneshot, watch};

/// Maximum number of inputs handled before their outputs are processed. A batch shares one log fsync and one append
/// message.
const BATCH: usize = 512;
enum Request<S> {
    Propose {
        session: Option<Session>,
        payload: Bytes,
        reply: oneshot::Sender<Result<(Index, Outcome), RequestError>>,
    },
    Read {
        consistency: Consistency,
        reply: oneshot::Sender<Result<S, RequestError>>,
    },
    Capture {
        consistency: Consistency,
        capture: Capture<S>,
    },
    Status {
        with_state: bool,
        reply: oneshot::Sender<(Status, Option<crate::State<S>>)>,
    },
    Transfer {
        to: NodeId,
    },
    Group {
        command: GroupCommand,
        reply: oneshot::Sender<Result<(Index, Outcome), RequestError>>,
    },
    Control {
        control: Control,
        reply: oneshot::Sender<Result<(Index, Outcome), RequestError>>,
    },
    Shutdown {
        reply: oneshot::Sender<()>,
    },
}

enum Waiter<S> {
    /// A command and the time at which it was proposed.
    Command(
        oneshot::Sender<Result<(Index, Outcome), RequestError>>,
        Moment,
    ),
    Read(oneshot::Sender<Result<S, RequestError>>),
    Call(Execution, CallWork),
    Capture(Capture<S>),
}

/// Captures the in-memory state, and returns a call that captures the disk state machine at the same index.
type Capture<S> = Box<dyn FnOnce(&crate::State<S>) -> CallWork + Send>;

/// A handle to a running replica. Clones refer to the same replica. Dropping all handles does not stop it; use
/// [`shutdown`](Self::shutdown).
pub struct ReplicaHandle<S> {
    pub(crate) host: Host,
    /// The group's identity, excluding the recovery id.
    pub(crate) identity: u64,
    pub(crate) port: PeerPort,
    pub(crate) cluster: watch::Receiver<Arc<Cluster>>,
    /// Held while a digest is computed, so that only one runs at a time.
    digesting: Arc<tokio::sync::Mutex<()>>,
    /// Held while an additional group starts, because concurrent starts would each occupy a thread.
    pub(crate) starting: Arc<tokio::sync::Mutex<()>>,
    requests: mpsc::Sender<Request<S>>,
    pub(crate) disk: DiskHandle,
    applied: watch::Receiver<Index>,
    failed: watch::Receiver<Option<String>>,
    starts_again: Arc<AtomicBool>,
    gossip: Gossip,
    pub(crate) hints: PeerHints,
    pub(crate) writes: Writes,
    /// The configured peer addresses.
    pub(crate) configured: Arc<BTreeMap<NodeId, String>>,
    /// The replica's directory, and the layout of its files.
    pub(crate) files: Arc<(PathBuf, StoreOptions)>,
    pub(crate) findings: Arc<Findings>,
}

impl<S> Clone for ReplicaHandle<S> {
    fn clone(&self) -> Self {
        ReplicaHandle {
            host: self.host.clone(),
            identity: self.identity,
            port: self.port.clone(),
            cluster: self.cluster.clone(),
            digesting: self.digesting.clone(),
            starting: self.starting.clone(),
            requests: self.requests.clone(),
            disk: self.disk.clone(),
            applied: self.applied.clone(),
            failed: self.failed.clone(),
            starts_again: self.starts_again.clone(),
            gossip: self.gossip.clone(),
            hints: self.hints.clone(),
            writes: self.writes.clone(),
            configured: self.configured.clone(),
            files: self.files.clone(),
            findings: self.findings.clone(),
        }
    }
}

struct Driver<S> {
    host: Host,
    group: u64,
    directory: PathBuf,
    snapshot_chunk_bytes: usize,
    replica: Replica<S>,
    waiters: BTreeMap<u64, Waiter<S>>,
    requests: mpsc::Receiver<Request<S>>,
    disk_requests: mpsc::Receiver<DiskRequest>,
    /// The disk state machine's work queue and task.
    disk_task: Option<(mpsc::UnboundedSender<Work<S>>, TaskHandle)>,
    /// The full snapshot kept for followers, if it includes the disk state machine's data.
    full_snapshot: Option<Arc<WholeSnapshot>>,
    files: FileWork<S>,
    standing: watch::Sender<Standing>,
    arrivals: mpsc::Receiver<PeerEvent>,
    /// Completions. The channel is unbounded, but there is only one message per batch of commands, and Raft limits the
    /// commands in flight.
    done: mpsc::UnboundedReceiver<Done<S>>,
    done_sender: mpsc::UnboundedSender<Done<S>>,
    outboxes: Outboxes,
    acks: AckFilter,
    store: mpsc::UnboundedSender<Stored<S>>,
    storage: Option<TaskHandle>,
    /// The task that accepts peer connections for all groups. Only the first group has one.
    acceptor: Option<TaskHandle>,
    port: PeerPort,
    /// This group's number in the cluster. The first group is 0.
    number: u64,
    /// Publishes the cluster state to the other groups.
    cluster: watch::Sender<Arc<Cluster>>,
    /// The configuration and members that were last published.
    published_cluster: Option<(Arc<Configuration>, Members)>,
    /// The cluster state that this group follows, if it is not the first group.
    followed: Option<ClusterView>,
    applied: watch::Sender<Index>,
    failed: watch::Sender<Option<String>>,
    timer: Option<(Moment, Sleep)>,
    stats: StorageStatus,
    timings: Arc<Timings>,
    /// The time of the last warning about a slow fsync.
    slow_sync_logged_at: Option<Moment>,
    /// The last leader that was logged, and its term.
    logged_leader: Option<(NodeId, u64)>,
    counters: BTreeMap<&'static str, u64>,
    observer: Option<Arc<dyn Observer<S>>>,
    stopping: Option<Stopping>,
    /// This replica's configured peer address, if any.
    own_address: String,
    /// The next time to log why this replica is not participating.
    next_waiting_warning: Option<Moment>,
    /// Whether a peer has rejected this replica as a non-member.
    is_rejected: bool,
    started_at: Moment,
    /// The time after which a peer's newer recovery id no longer stops this replica.
    settled_at: Moment,
    last: Arc<Last>,
    /// The data id, or zero while it is unknown.
    data_id: Arc<AtomicU64>,
    /// The index of a locally committed entry that conflicts with the leader's log.
    contradicted: Option<Index>,
    findings: Arc<Findings>,
    comparison: Comparison,
    /// The index at which a majority has another state than this replica.
    diverged_at: Option<Index>,
    version_checks: BTreeMap<NodeId, VersionCheck>,
    /// The task that announces this node's epochs. Only the first group has one.
    announcer: Option<TaskHandle>,
    /// Whether the replica started without any data.
    is_new: bool,
    /// Set when the replica fails only because it needs a restart.
    starts_again: Arc<AtomicBool>,
}

enum Input<S> {
    Stored(Done<S>),
    PeerEvent(PeerEvent),
    Request(Request<S>),
    DiskRequest(DiskRequest),
    Timer,
}

impl<S: StateMachine> Driver<S> {
    async fn run(mut self) {
        // No entry may follow the recovered snapshot for a long time.
        if self.followed.is_none() && self.replica.state().applied() > 0 {
            self.publish_cluster();
        }
        let fatal = loop {
            // Processing the outputs can reveal a contradiction, so it precedes the checks.
            self.drain_outputs();
            if let Some(index) = self.contradicted {
                break Some(Failure::Contradicted(index));
            }
            if let Some(index) = self.diverged_at {
                break Some(Failure::Diverged(index));
            }
            if self.is_ready_to_stop() {
                break None;
            }
            let input = self.next_input().await;
            // A task that sends a request wakes this one first. Without a yield, every batch would have one request.
            if matches!(input, Input::Request(_) | Input::DiskRequest(_))
                && self.replica.pending() > 0
            {
                yield_now().await;
            }
            if let Err(error) = self.handle_batch(input) {
                break Some(error);
            }
        };
        // The first group owns the listener. An additional group only leaves the port, which the others still use.
        match &self.acceptor {
            Some(acceptor) => acceptor.abort(),
            None => self.port.close(self.number),
        }
        self.announcer.iter().for_each(TaskHandle::abort);
        self.end_file_work().await;
        match fatal {
            Some(error) => self.fail(error).await,
            None => self.close().await,
        }
        // Reply last, because a caller of `shutdown` may reopen the directory immediately.
        for reply in self.stopping.into_iter().flat_map(|s| s.replies) {
            let _ = reply.send(());
        }
    }

    /// Waits for the next input. Completions have priority over new work. The timer is checked last, so that it does
    /// not cause a timeout while messages are queued.
    async fn next_input(&mut self) -> Input<S> {
        let mut deadline = self.replica.timeout().map(Moment::from_nanos);
        if let Some(stopping) = &self.stopping {
            // `None` is less than any `Some`, so `min` alone would lose the deadline when the core has no timeout.
            deadline = deadline
                .min(Some(stopping.deadline))
                .or(Some(stopping.deadline));
        }
        // Keep a timer that fires too early: one spurious wakeup is cheaper than a new timer for every heartbeat.
        if let Some(deadline) = deadline
            && self.timer.as_ref().is_none_or(|(at, _)| *at > deadline)
        {
            self.timer = Some((deadline, self.host.clock.sleep_until(deadline)));
        }
        poll_fn(|cx| {
            if let Poll::Ready(Some(done)) = self.done.poll_recv(cx) {
                return Poll::Ready(Input::Stored(done));
            }
            if let Poll::Ready(Some(arrival)) = self.arrivals.poll_recv(cx) {
                return Poll::Ready(Input::PeerEvent(arrival));
            }
            if let Poll::Ready(Some(request)) = self.requests.poll_recv(cx) {
                return Poll::Ready(Input::Request(request));
            }
            if let Poll::Ready(Some(request)) = self.disk_requests.poll_recv(cx) {
                return Poll::Ready(Input::DiskRequest(request));
            }
            if let Some((_, sleep)) = &mut self.timer
                && sleep.as_mut().poll(cx).is_ready()
            {
                self.timer = None;
                return Poll::Ready(Input::Timer);
            }
            Poll::Pending
        })
        .await
    }

    /// Handles one input and any others that are queued, up to [`BATCH`]. Proposals in the batch are replicated
    /// together.
    fn handle_batch(&mut self, first: Input<S>) -> Result<(), Failure> {
        let mut proposals = Vec::new();
        self.handle(first, &mut proposals)?;
        for _ in 1..BATCH {
            let input = if let Ok(done) = self.done.try_recv() {
                Input::Stored(done)
            } else if let Ok(arrival) = self.arrivals.try_recv() {
                Input::PeerEvent(arrival)
            } else if let Ok(request) = self.requests.try_recv() {
                Input::Request(request)
            } else if let Ok(request) = self.disk_requests.try_recv() {
                Input::DiskRequest(request)
            } else {
                break;
            };
            self.handle(input, &mut proposals)?;
        }
        self.propose(proposals);
        self.follow();
        let unasked = self.replica.directory_ids_to_request();
        unasked
            .into_iter()
            .for_each(|peer| self.port.request_directory_id(peer));
        let now = self.now();
        // The timer has the lowest priority in `next_input`. Without this check, constant load would starve heartbeats
        // and timeouts.
        if self.replica.timeout().is_some_and(|at| at <= now) {
            self.replica.handle_timeout(now);
        }
        Ok(())
    }

    fn now(&self) -> u64 {
        self.host.now().as_nanos()
    }

    fn handle(&mut self, input: Input<S>, proposals: &mut Vec<Proposed>) -> Result<(), Failure> {
        let now = self.now();
        match input {
            Input::Timer => self.replica.handle_timeout(now),
            Input::PeerEvent(PeerEvent::Message(message)) => {
                // A follower starts again from zero when the checksum fails. If the local file is the cause, resending
                // it would never succeed.
                if matches!(message, Message::SnapshotReceived { received: 0, .. }) {
                    self.verify_sent_snapshot(now);
                }
                let wall = self.host.unix_time().as_nanos();
                self.replica.handle_message(now, wall, message);
            }
            Input::PeerEvent(PeerEvent::Unreachable(peer)) => {
                self.replica.handle_unreachable(now, peer);
            }
            Input::PeerEvent(PeerEvent::Partial(peer)) => self.replica.handle_partial(now, peer),
            Input::PeerEvent(PeerEvent::Delivered(peer)) => {
                self.replica.handle_delivered(now, peer);
            }
            Input::PeerEvent(PeerEvent::Met(peer)) => {
                self.is_rejected = false;
                self.replica.handle_met(peer);
            }
            Input::PeerEvent(PeerEvent::Called(peer, directory)) if self.followed.is_none() => {
                self.replica.handle_directory_id(peer, directory);
            }
            Input::PeerEvent(PeerEvent::Called(..)) => {}
            Input::PeerEvent(PeerEvent::Rejected(peer)) => {
                self.is_rejected = true;
                self.introduce_members(peer);
            }
            Input::PeerEvent(PeerEvent::Introduced(introduction)) => {
                self.learn_members(introduction)
            }
            Input::PeerEvent(PeerEvent::GiveWay) => self.give_way(now),
            // The change is handled at the end of the batch.
            Input::PeerEvent(PeerEvent::ClusterChanged) => {}
            Input::PeerEvent(PeerEvent::Claimed(peer)) => self.check_conflicting_bootstrap(peer)?,
            Input::PeerEvent(PeerEvent::NonMember(peer)) => self.check_duplicate_bootstrap(peer)?,
            Input::PeerEvent(PeerEvent::LeftBehind(peer)) => {
                self.check_superseded_by_recovery(peer)?
            }
            Input::PeerEvent(PeerEvent::Elsewhere(peer)) => self.restart_to_join_peer(peer)?,
            Input::PeerEvent(PeerEvent::RolledBack(peer)) => {
                return Err(Failure::RolledBack(peer));
            }
            Input::Stored(Done::Failed(error)) => return Err(Failure::of_storage(error)),
            Input::Stored(Done::Hashed(index, hash)) => self.handle_hashed(now, index, hash),
            Input::Stored(Done::VersionChecked(peer, passed)) => {
                self.handle_version_check(peer, passed)
            }
            Input::Stored(Done::Batch {
                done,
                commands,
                elapsed,
            }) => {
                self.record_sync(commands, elapsed);
                for done in done {
                    self.handle_stored(now, done);
                }
            }
            Input::Stored(Done::Read(read, entries)) => {
                self.replica.handle_log_read(now, read, entries)
            }
            Input::Stored(Done::Beside(done)) => self.replica.handle_stored(now, done),
            Input::Stored(Done::OnDisk(done)) => self.replica.handle_disk_applied(now, done),
            Input::Stored(Done::Covered(due, on_disk)) => self.take_snapshot(due, on_disk),
            Input::Stored(Done::Whole(full_snapshot)) => {
                self.replica
                    .handle_whole_snapshot(now, full_snapshot.file().clone());
                self.full_snapshot = Some(full_snapshot);
            }
            Input::Stored(Done::Sealed(file, machine)) => self.handle_sealed(now, file, machine),
            Input::Stored(Done::NotWhole) => self.replica.handle_no_whole_snapshot(),
            Input::Stored(Done::FilesChanged) => self.refresh(),
            Input::Request(request) => self.handle_request(now, request, proposals),
            Input::DiskRequest(request) => self.handle_disk_request(now, request, proposals),
        }
        Ok(())
    }

    fn handle_request(&mut self, now: u64, request: Request<S>, proposals: &mut Vec<Proposed>) {
        match request {
            Request::Propose {
                session,
                payload,
                reply,
            } => {
                // Skip the proposal if the client has disconnected. It has not been acknowledged.
                if !reply.is_closed() {
                    proposals.push((session.into(), payload, reply));
                }
            }
            Request::Read { consistency, reply } => match self.replica.read(now, consistency) {
                Ok(request) => {
                    self.waiters.insert(request.number, Waiter::Read(reply));
                }
                Err(rejection) => {
                    let _ = reply.send(Err(self.refine_rejection(rejection).into()));
                }
            },
            Request::Capture {
                consistency,
                capture,
            } => match self.replica.read(now, consistency) {
                Ok(request) => {
                    self.waiters
                        .insert(request.number, Waiter::Capture(capture));
                }
                Err(rejection) => capture(self.replica.state())(Err(rejection.into())),
            },
            Request::Status { with_state, reply } => {
                self.record_state_corruption();
                let state = with_state.then(|| self.replica.state().clone());
                let _ = reply.send((self.status(), state));
            }
            Request::Transfer { to } => self.replica.transfer_leader(now, to),
            Request::Group { command, reply } => {
                let wall = self.host.unix_time().as_nanos();
                match self.replica.change_group(now, wall, &command) {
                    Ok(request) => {
                        let waiter = Waiter::Command(reply, Moment::from_nanos(now));
                        self.waiters.insert(request.number, waiter);
                    }
                    Err(rejection) => {
                        let _ = reply.send(Err(self.refine_rejection(rejection).into()));
                    }
                }
            }
            Request::Control { control, reply } => {
                proposals.push((crate::Target::Group, control.encode(), reply));
            }
            Request::Shutdown { reply } => self.begin_shutdown(now, reply),
        }
        // A `ReadReady` refers to the current state, so it is served before the batch's next input can change that.
        self.drain_outputs();
    }
}
