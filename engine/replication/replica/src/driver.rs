mod cluster;
mod files;
mod handle;
mod outputs;
mod propose;
mod report;
mod snapshots;
mod stop;

use crate::{
    Consistency, DiskHandle, Extras, GroupCommand, Members, Mutant, Observer, Outcome, Replica,
    ReplicaConfig, RequestError, Session, Standing, StartError, StateMachine, Status,
    StorageStatus, Store, StoreError, StoreOptions, Timings,
    disk_task::{self, CallWork, DiskRequest, DiskTask, Work},
    exclusion,
    groups::Beside,
    hints::PeerHints,
    snapshot::WholeSnapshot,
    stall::Writes,
    storage::{Done, Storage, Stored},
    transport::{
        Arrival, Callable, Callers, DirectoryIds, Gossip, GroupEndpoint, Last, Link, Outboxes,
        PeerPort,
    },
};
use bytes::Bytes;
pub use cluster::Cluster;
use cluster::{Followed, wake_on_cluster_change};
use files::FileWork;
pub(crate) use handle::{after_read, propose, try_send};
use holdfast_host::{Host, Moment, Sleep, TaskHandle};
use holdfast_planted::planted;
use holdfast_raft::{Configuration, Index, NodeId};
use propose::Proposed;
use rand_chacha::rand_core::RngCore;
use std::{
    collections::BTreeMap,
    future::poll_fn,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64},
    },
    task::Poll,
    time::Duration,
};
use stop::Stopping;
use tokio::sync::{mpsc, oneshot, watch};

/// Maximum number of messages and connection events queued for the core. When the queue is full, reading from peers
/// pauses.
const ARRIVALS: usize = 1024;
/// Maximum number of local client requests queued for the core. Further requests are rejected.
const REQUESTS: usize = 4096;
/// Maximum number of inputs handled before their outputs are processed. A batch shares one log fsync and one append
/// message.
const BATCH: usize = 512;
/// Idle timeout for the connections of an additional group.
const IDLE: Duration = Duration::from_secs(10);
/// The period after startup during which a replica stops if a peer has a newer recovery id.
const SETTLING: Duration = Duration::from_secs(60);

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
    Call(CallWork),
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
        }
    }
}

impl<S: StateMachine> ReplicaHandle<S> {
    /// Recovers the state on disk and joins the group.
    pub async fn start(host: Host, config: ReplicaConfig, machine: S) -> Result<Self, StartError> {
        Self::start_with(host, config, machine, Extras::default()).await
    }

    /// Like `start`, with optional components and settings.
    pub async fn start_with(
        host: Host,
        config: ReplicaConfig,
        machine: S,
        extras: Extras<S>,
    ) -> Result<Self, StartError> {
        Self::begin(host, config, machine, extras, None).await
    }

    /// Starts a replica of the first group or of an additional group.
    pub(crate) async fn begin(
        host: Host,
        config: ReplicaConfig,
        machine: S,
        extras: Extras<S>,
        beside: Option<Beside>,
    ) -> Result<Self, StartError> {
        let Extras {
            mut disk_machine,
            observer,
            recovery,
            birth: data_id,
            folder,
            is_settled,
            has_begun,
            kin: same_cluster_check,
        } = extras;
        let folder = if planted!(config.settings.mutant, FolderNotTold) {
            0
        } else {
            folder
        };
        let mut rng = host.rng("replica");
        let origin = rng.next_u64();
        let options = StoreOptions {
            segment_bytes: config.segment_bytes,
            max_entry_bytes: Replica::<S>::max_entry_bytes(&config.settings) as u32,
            group: config.cluster,
            node: config.settings.raft.id,
            snapshot_chunk_bytes: config.snapshot_chunk_bytes,
            mutant: config.settings.mutant,
        };
        let directory = config.directory.clone();
        let (wall, mutant) = (host.unix_time(), config.settings.mutant);
        let opened = host
            .blocking(move |disk| {
                let opened = (|| {
                    disk.create_dir(&directory)?;
                    if let Some(why) = exclusion::refused(disk, &directory)?
                        && !planted!(mutant, RefusalForgotten)
                    {
                        return Err(StoreError::Refused(why));
                    }
                    let (store, recovered) = Store::open(disk, &directory, options, machine)?;
                    if let (Some(machine), Some(file)) = (&mut disk_machine, &recovered.snapshot) {
                        disk_task::install(&mut **machine, disk, wall, &directory, file)?;
                    }
                    Ok::<_, StoreError>((store, recovered))
                })();
                match (opened, disk_machine) {
                    (Ok((store, recovered)), machine) => Ok((store, recovered, machine)),
                    (Err(error), machine) => {
                        // Close the state machine cleanly, but report the original error rather than any error from
                        // closing.
                        if let Some(machine) = machine {
                            let _ = machine.close(disk, wall);
                        }
                        Err(error)
                    }
                }
            })
            .await;
        let (store, mut recovered, disk_machine) = opened.map_err(|error| StartError::Store {
            directory: config.directory.display().to_string(),
            error,
        })?;
        let files = disk_machine
            .as_ref()
            .and_then(|machine| machine.shared_files());
        let store = store.sharing(files.clone());
        let contains_panics = host.supervisor().is_some();
        if contains_panics {
            recovered.state.contain_panics();
        }
        let was_repaired = recovered.repaired.is_some();
        let is_new = recovered.entries.is_empty() && recovered.snapshot.is_none();
        let starts_again = Arc::new(AtomicBool::new(false));
        if let Some(repaired) = &recovered.repaired {
            tracing::info!(%repaired, "truncated a torn write at the end of the log");
        }
        let listener = match &beside {
            Some(_) => None,
            None => {
                let listener = host.network.listen(config.listen).await;
                Some(listener.map_err(|error| StartError::Listen {
                    address: config.listen,
                    error,
                })?)
            }
        };
        let now = host.now();
        let settings = config.settings.clone();
        let (arrival_send, arrivals) = mpsc::channel(ARRIVALS);
        let durable = (recovered.state.applied(), recovered.state.machine().clone());
        let mut replica = Replica::new(settings, recovered, origin, rng, now.as_nanos())?;
        let mut others: Vec<_> = config.peers.keys().copied().collect();
        others.retain(|peer| *peer != config.settings.raft.id);
        if let Some(beside) = &beside {
            replica.rest_after(now.as_nanos(), beside.rest_after.as_nanos() as u64);
            wake_on_cluster_change(&host, beside.cluster.clone(), arrival_send.clone());
        }
        replica.ask_others_first(now.as_nanos(), others, has_begun);
        if let Some(observer) = &observer {
            observer.started(&replica, was_repaired);
        }
        let (requests, request_queue) = mpsc::channel(REQUESTS);
        let (standing_send, standing) = watch::channel(Standing::default());
        let settled_at = match is_settled {
            true => now,
            false => now.saturating_add(SETTLING),
        };
        let last = Arc::new(Last::default());
        let data_id = match replica.state().members().data_id() {
            0 => data_id,
            known => known,
        };
        let data_id = Arc::new(AtomicU64::new(data_id));
        let link = Link {
            group: 0,
            idle: None,
            host: host.clone(),
            cluster: if planted!(config.settings.mutant, RecoveryNotTold) {
                config.cluster
            } else {
                config.cluster ^ recovery.0
            },
            id: config.settings.raft.id,
            initial_members: Arc::new(config.settings.raft.membership.voters.clone()),
            recovery,
            data_id: if planted!(config.settings.mutant, BirthNotTold) {
                Arc::default()
            } else {
                data_id.clone()
            },
            directory_id: folder,
            directory_ids: DirectoryIds::default(),
            standing: standing.clone(),
            settled_at,
            last: last.clone(),
            ack_timeout: Duration::from_nanos(config.settings.raft.election_timeout * 2),
            same_cluster_check,
            files,
            arrivals: arrival_send,
        };
        if beside.is_none() && folder != 0 {
            link.directory_ids.set(replica.state().members().folders());
            replica.handle_folder(link.id, folder);
        }
        // A node presents the same identity to its peers in all groups.
        let link = match &beside {
            None => link,
            Some(beside) => Link {
                group: beside.number,
                idle: Some(IDLE),
                cluster: beside.port.link().cluster,
                recovery: beside.port.link().recovery,
                data_id: beside.port.link().data_id.clone(),
                directory_id: beside.port.link().directory_id,
                directory_ids: beside.port.link().directory_ids.clone(),
                ..link
            },
        };
        let (number, hints, writes) = match &beside {
            None => (0, PeerHints::default(), Writes::default()),
            Some(beside) => (beside.number, beside.hints.clone(), beside.writes.clone()),
        };
        let own_address = config.peers.get(&config.settings.raft.id);
        let own_address = own_address.cloned().unwrap_or_default();
        let callable = Callable::default();
        // A member may connect before this node knows its address.
        let known = replica.raft().configuration().members();
        known.into_iter().for_each(|member| callable.add(member));
        let gossip = match &beside {
            None => Gossip::new(&link, &hints),
            Some(beside) => beside.port.gossip(),
        };
        let mut outboxes = Outboxes::start(&link, &config.peers, &hints, &callable, &gossip);
        let configured = Arc::new(config.peers.clone());
        // Without these addresses the replica could not respond to the leader, and so would never apply the entries
        // that contain them.
        if !planted!(config.settings.mutant, AddressesNotRead) {
            for (peer, address) in replica.state().members().addresses() {
                outboxes.note(peer, address);
            }
        }
        let endpoint = GroupEndpoint {
            link,
            callable,
            gossip: gossip.clone(),
            callers: Callers::default(),
        };
        let (port, acceptor) = match (&beside, listener) {
            (Some(beside), _) => {
                beside.port.open(endpoint);
                (beside.port.clone(), None)
            }
            (None, listener) => {
                let listener = listener.expect("the first group listens");
                let port = PeerPort::new(listener.local_addr(), endpoint, config.settings.mutant);
                let accepting = port.clone().accept(listener);
                (port, Some(host.spawn("replica-accept", accepting)))
            }
        };
        let (store_send, store_queue) = mpsc::unbounded_channel();
        let (done_send, done) = mpsc::unbounded_channel();
        let storage = Storage {
            host: host.clone(),
            store,
            number,
            writes: writes.clone(),
            queue: store_queue,
            done: done_send.clone(),
        };
        let storage = host.spawn("replica-storage", storage.run());
        let disk_task = disk_machine.map(|machine| {
            let (send, queue) = mpsc::unbounded_channel();
            let task = DiskTask {
                host: host.clone(),
                machine,
                group: beside.as_ref().map(|beside| beside.name.clone()),
                directory: config.directory.clone(),
                starts_again: starts_again.clone(),
                queue,
                done: done_send.clone(),
            };
            (send, host.spawn("replica-disk", task.run()))
        });
        let (disk_requests, disk_queue) = mpsc::channel(REQUESTS);
        let (applied_send, applied) = watch::channel(replica.state().applied());
        let (failed_send, failed) = watch::channel(None);
        let (cluster_send, cluster) = watch::channel(Arc::default());
        let mut driver = Driver {
            cluster: cluster_send,
            published_cluster: None,
            port: port.clone(),
            number,
            followed: beside.map(|beside| Followed::new(beside.cluster)),
            host: host.clone(),
            group: config.cluster,
            directory: config.directory,
            snapshot_chunk_bytes: config.snapshot_chunk_bytes,
            replica,
            waiters: BTreeMap::new(),
            requests: request_queue,
            disk_requests: disk_queue,
            disk_task,
            whole: None,
            files: FileWork::default(),
            standing: standing_send,
            arrivals,
            done,
            done_sender: done_send,
            outboxes,
            store: store_send,
            storage: Some(storage),
            acceptor,
            applied: applied_send,
            failed: failed_send,
            timer: None,
            stats: StorageStatus::default(),
            timings: Arc::default(),
            slow_sync_logged_at: None,
            logged_leader: None,
            counters: BTreeMap::new(),
            observer,
            stopping: None,
            own_address,
            next_waiting_warning: None,
            is_rejected: false,
            started_at: now,
            settled_at,
            last,
            data_id,
            contradicted: None,
            is_new,
            starts_again: starts_again.clone(),
        };
        driver.note_durable(durable.0, durable.1);
        host.spawn("replica", driver.run());
        Ok(ReplicaHandle {
            host: host.clone(),
            identity: config.cluster,
            port,
            cluster,
            digesting: Arc::default(),
            starting: Arc::default(),
            requests,
            disk: DiskHandle {
                host,
                contains_panics,
                requests: disk_requests,
                standing,
                tasks: Default::default(),
            },
            applied,
            failed,
            starts_again,
            gossip,
            hints,
            writes,
            configured,
        })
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
    whole: Option<Arc<WholeSnapshot>>,
    files: FileWork<S>,
    standing: watch::Sender<Standing>,
    arrivals: mpsc::Receiver<Arrival>,
    /// Completions. The channel is unbounded, but there is only one message per batch of commands, and Raft limits the
    /// commands in flight.
    done: mpsc::UnboundedReceiver<Done<S>>,
    done_sender: mpsc::UnboundedSender<Done<S>>,
    outboxes: Outboxes,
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
    followed: Option<Followed>,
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
    /// The end of [`SETTLING`].
    settled_at: Moment,
    last: Arc<Last>,
    /// The data id, or zero while it is unknown.
    data_id: Arc<AtomicU64>,
    /// The index of a locally committed entry that conflicts with the leader's log.
    contradicted: Option<Index>,
    /// Whether the replica started without any data.
    is_new: bool,
    /// Set when the replica fails only because it needs a restart.
    starts_again: Arc<AtomicBool>,
}

enum Input<S> {
    Stored(Done<S>),
    Arrival(Arrival),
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
            self.drain_outputs();
            if let Some(index) = self.contradicted {
                break Some(stop::contradicted(index));
            }
            if self.is_done_stopping() {
                break None;
            }
            let input = self.next_input().await;
            if let Err(error) = self.handle_batch(input) {
                break Some(error);
            }
        };
        match &self.acceptor {
            Some(acceptor) => acceptor.abort(),
            None => self.port.close(self.number),
        }
        self.end_file_work().await;
        match fatal {
            Some(error) => self.fail(error).await,
            None => self.close().await,
        }
        for reply in self.stopping.into_iter().flat_map(|s| s.replies) {
            let _ = reply.send(());
        }
    }

    /// Waits for the next input. Completions have priority over new work. The timer is checked last, so that it does
    /// not cause a timeout while messages are queued.
    async fn next_input(&mut self) -> Input<S> {
        let mut deadline = self.replica.timeout().map(Moment::from_nanos);
        if let Some(stopping) = &self.stopping {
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
                return Poll::Ready(Input::Arrival(arrival));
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
    fn handle_batch(&mut self, first: Input<S>) -> Result<(), StoreError> {
        let mut proposals = Vec::new();
        self.handle(first, &mut proposals)?;
        for _ in 1..BATCH {
            let input = if let Ok(done) = self.done.try_recv() {
                Input::Stored(done)
            } else if let Ok(arrival) = self.arrivals.try_recv() {
                Input::Arrival(arrival)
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
        let unasked = self.replica.unasked_folders();
        unasked
            .into_iter()
            .for_each(|peer| self.port.request_directory_id(peer));
        let now = self.now();
        if self.replica.timeout().is_some_and(|at| at <= now) {
            self.replica.handle_timeout(now);
        }
        Ok(())
    }

    fn now(&self) -> u64 {
        self.host.now().as_nanos()
    }

    fn handle(&mut self, input: Input<S>, proposals: &mut Vec<Proposed>) -> Result<(), StoreError> {
        let now = self.now();
        match input {
            Input::Timer => self.replica.handle_timeout(now),
            Input::Arrival(Arrival::Message(message)) => {
                let wall = self.host.unix_time().as_nanos();
                self.replica.handle_message(now, wall, message);
            }
            Input::Arrival(Arrival::Unreachable(peer)) => {
                self.replica.handle_unreachable(now, peer);
            }
            Input::Arrival(Arrival::Partial(peer)) => self.replica.handle_partial(now, peer),
            Input::Arrival(Arrival::Met(peer)) => {
                self.is_rejected = false;
                self.replica.handle_met(peer);
            }
            Input::Arrival(Arrival::Called(peer, folder)) if self.followed.is_none() => {
                self.replica.handle_folder(peer, folder);
            }
            Input::Arrival(Arrival::Called(..)) => {}
            Input::Arrival(Arrival::Refused) => self.is_rejected = true,
            Input::Arrival(Arrival::GiveWay) => self.give_way(now),
            // The change is handled at the end of the batch.
            Input::Arrival(Arrival::ClusterChanged) => {}
            Input::Arrival(Arrival::Claimed(peer)) => self.check_conflicting_bootstrap(peer)?,
            Input::Arrival(Arrival::NonMember(peer)) => self.check_duplicate_bootstrap(peer)?,
            Input::Arrival(Arrival::LeftBehind(peer)) => self.check_superseded_by_recovery(peer)?,
            Input::Arrival(Arrival::Elsewhere(peer)) => self.join_elsewhere(peer)?,
            Input::Stored(Done::Failed(error)) => return Err(error),
            Input::Stored(Done::Batch {
                done,
                commands,
                took,
            }) => {
                self.note_sync(commands, took);
                for done in done {
                    self.handle_stored(now, done);
                }
            }
            Input::Stored(Done::Beside(done)) => self.replica.handle_stored(now, done),
            Input::Stored(Done::OnDisk(done)) => self.replica.handle_disk_applied(now, done),
            Input::Stored(Done::Covered(due, on_disk)) => self.take_snapshot(due, on_disk),
            Input::Stored(Done::Whole(whole)) => {
                self.replica
                    .handle_whole_snapshot(now, whole.file().clone());
                self.whole = Some(whole);
            }
            Input::Stored(Done::Sealed(file, machine)) => self.handle_sealed(now, file, machine),
            Input::Stored(Done::NotWhole) => self.replica.handle_no_whole_snapshot(),
            Input::Stored(Done::Tidied) => self.refresh(),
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
                    let _ = reply.send(Err(self.explained(rejection).into()));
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
                        let _ = reply.send(Err(self.explained(rejection).into()));
                    }
                }
            }
            Request::Shutdown { reply } => self.begin_shutdown(now, reply),
        }
        self.drain_outputs();
    }
}
