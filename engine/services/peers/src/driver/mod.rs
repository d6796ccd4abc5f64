//! The driver task. Each turn polls the event sources that may be ready, and does a bounded amount of work.

mod lookups;
mod multihoming;

use crate::{
    NodeContact, Settings, Status, Traffic, Via,
    direct::{Datagram, Direct},
    error::DhtError,
    handle::{Command, LocalInfo},
    local::{AddressFamily, FamilyState, Local, Outboxes},
    pending::Pending,
    ready::Ready,
    republish::{ANY, Republisher},
    saves,
    time::Time,
};
use holdfast_host::{BoxFuture, Host, Sleep, TaskHandle};
use holdfast_kademlia::{Nanos, Node, Outbox};
use rand_chacha::ChaCha8Rng;
use std::{
    collections::{BTreeMap, BTreeSet},
    future::poll_fn,
    io,
    net::{SocketAddr, SocketAddrV4, SocketAddrV6},
    path::PathBuf,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::sync::{mpsc, oneshot};

/// Maximum number of commands handled per turn.
const COMMANDS_PER_TURN: usize = 64;
/// Maximum number of datagrams read from one socket per turn.
const DATAGRAMS_PER_TURN: usize = 64;
/// Maximum number of datagrams delivered between local nodes per turn.
const DIRECT_PER_TURN: usize = 512;
/// Maximum datagram size. Longer datagrams are truncated and treated as malformed.
const DATAGRAM_BYTES: usize = 8 << 10;
/// Interval between checks for callers that have stopped waiting.
const SWEEP_INTERVAL: Nanos = 1_000_000_000;
/// Delay before retrying a socket after a read error.
const ERROR_PAUSE: Nanos = 1_000_000_000;
/// Delay before a node logs that no other node has responded.
const ISOLATION_WARNING_DELAY: Nanos = 10_000_000_000;
/// Minimum delay between wake-ups, for a node that asks to be woken immediately.
const SHORTEST_SLEEP: Nanos = 1_000_000;

/// The state of the driver task.
pub(crate) struct Driver {
    host: Host,
    time: Time,
    locals: Vec<Local>,
    /// Ids and addresses of the local nodes, shared with handles.
    known: Arc<[LocalInfo]>,
    ready: Arc<Ready>,
    commands: mpsc::Receiver<Command>,
    rng: ChaCha8Rng,
    outboxes: Outboxes,
    buffer: Box<[u8]>,
    turn: Vec<u32>,
    direct: Option<Direct>,
    /// The sockets that had a read error, each with its retry time.
    faulty: BTreeSet<(Nanos, u32)>,
    /// The wake-up time of each node.
    wakes: BTreeSet<(Nanos, u32)>,
    touched: Vec<u32>,
    pending: BTreeMap<u64, Pending>,
    /// Requests waiting for the next local node's turn, by start time.
    spaced: BTreeMap<(Nanos, u64), Pending>,
    next_number: u64,
    lookup_timeout: Nanos,
    sweep_at: Nanos,
    /// The time after which a turn logs a warning if no node has responded yet.
    isolation_warning_at: Nanos,
    republisher: Republisher,
    traffic: Traffic,
    directory: Option<PathBuf>,
    save_interval: Nanos,
    save_at: Nanos,
    saving: Option<BoxFuture<'static, io::Result<()>>>,
    sleep: Option<(Nanos, Sleep)>,
    /// A helper task, aborted when this one ends.
    helper: Option<TaskHandle>,
}

impl Driver {
    pub fn new(
        host: Host,
        settings: &Settings,
        (locals, known): (Vec<Local>, Arc<[LocalInfo]>),
        ready: Arc<Ready>,
        commands: mpsc::Receiver<Command>,
        rng: ChaCha8Rng,
    ) -> Driver {
        let nanos = |duration: Duration| u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let save_interval = nanos(settings.save_interval);
        let time = Time::new(&host);
        Driver {
            direct: settings.is_direct.then(|| Direct::of(&locals)),
            locals,
            known,
            ready,
            commands,
            rng,
            outboxes: Outboxes::default(),
            buffer: vec![0; DATAGRAM_BYTES].into(),
            turn: Vec::new(),
            faulty: BTreeSet::new(),
            wakes: BTreeSet::new(),
            touched: Vec::new(),
            pending: BTreeMap::new(),
            spaced: BTreeMap::new(),
            next_number: 0,
            lookup_timeout: nanos(settings.lookup_timeout),
            sweep_at: Nanos::MAX,
            isolation_warning_at: if settings.bootstrap.is_empty() {
                Nanos::MAX
            } else {
                time.now().saturating_add(ISOLATION_WARNING_DELAY)
            },
            republisher: Republisher::default(),
            traffic: Traffic::default(),
            // Save immediately, so that a node that is killed early restarts with the same ID.
            save_at: match settings.directory {
                Some(_) => time.now(),
                None => Nanos::MAX,
            },
            directory: settings.directory.clone(),
            save_interval,
            saving: None,
            sleep: None,
            helper: None,
            time,
            host,
        }
    }

    /// Registers a task to abort when this one ends, since it may be in a long wait.
    pub fn ends_with(&mut self, helper: TaskHandle) {
        self.helper = Some(helper);
    }

    /// Runs until a stop command arrives or all handles are dropped.
    pub async fn run(mut self) {
        self.join(&[]);
        let stopped = poll_fn(|cx| self.turn(cx)).await;
        if let Some(helper) = self.helper.take() {
            helper.abort();
        }
        if let Some(saving) = self.saving.take() {
            let saved = saving.await;
            self.saved(saved);
        }
        if let Some(saving) = self.save() {
            let saved = saving.await;
            self.saved(saved);
        }
        // Close the sockets first: once notified, the caller may bind their addresses.
        drop(self);
        if let Some(stopped) = stopped {
            let _ = stopped.send(());
        }
    }

    fn now(&self) -> Nanos {
        self.time.now()
    }

    /// Handles all ready work. Returns `Ready` when the task should stop.
    fn turn(&mut self, cx: &mut Context<'_>) -> Poll<Option<oneshot::Sender<()>>> {
        self.ready.register(cx.waker());
        for _ in 0..COMMANDS_PER_TURN {
            match self.commands.poll_recv(cx) {
                Poll::Pending => break,
                Poll::Ready(None) => return Poll::Ready(None),
                Poll::Ready(Some(Command::Stop(reply))) => return Poll::Ready(Some(reply)),
                Poll::Ready(Some(command)) => self.command(command),
            }
        }
        let mut turn = std::mem::take(&mut self.turn);
        self.ready.take(&mut turn);
        for number in turn.drain(..) {
            self.receive(number);
        }
        self.turn = turn;
        self.deliver();
        let now = self.now();
        self.wake(now);
        if let Some(saving) = &mut self.saving
            && let Poll::Ready(saved) = saving.as_mut().poll(cx)
        {
            self.saving = None;
            self.saved(saved);
        }
        self.settle(now);
        self.arm(cx);
        Poll::Pending
    }

    /// Schedules the next turn.
    fn arm(&mut self, cx: &mut Context<'_>) {
        let is_behind = self
            .direct
            .as_ref()
            .is_some_and(|direct| !direct.is_empty());
        // A partially drained queue does not wake the task.
        if is_behind || !self.commands.is_empty() {
            cx.waker().wake_by_ref();
            return;
        }
        let due = self.due();
        if due == Nanos::MAX {
            self.sleep = None;
            return;
        }
        // Keep an earlier timer: firing early is harmless, and most timers never run to completion.
        if self.sleep.as_ref().is_none_or(|(at, _)| *at > due) {
            let sleep = self.time.sleep_until(due);
            self.sleep = Some((due, sleep));
        }
        if let Some((_, sleep)) = &mut self.sleep
            && sleep.as_mut().poll(cx).is_ready()
        {
            self.sleep = None;
            cx.waker().wake_by_ref();
        }
    }

    /// Returns the earliest deadline.
    fn due(&self) -> Nanos {
        let first = |set: &BTreeSet<(Nanos, u32)>| set.first().map_or(Nanos::MAX, |(at, _)| *at);
        let pending = self.pending.first_key_value();
        let deadline = pending.map_or(Nanos::MAX, |(_, pending)| pending.deadline);
        let saves = match self.saving {
            Some(_) => Nanos::MAX,
            None => self.save_at,
        };
        first(&self.wakes)
            .min(first(&self.faulty))
            .min(self.republisher.due())
            .min(deadline)
            .min(self.spaced.keys().next().map_or(Nanos::MAX, |(at, _)| *at))
            .min(self.sweep_at)
            .min(saves)
    }

    /// Handles all expired deadlines.
    fn wake(&mut self, now: Nanos) {
        while let Some((at, number)) = self.wakes.first().copied()
            && at <= now
        {
            self.wakes.remove(&(at, number));
            self.locals[number as usize].wakes_at = Nanos::MAX;
            self.with::<SocketAddrV4, _>(number, |node, now, rng, out| node.wake(now, rng, out));
            self.with::<SocketAddrV6, _>(number, |node, now, rng, out| node.wake(now, rng, out));
        }
        while let Some((at, number)) = self.faulty.first().copied()
            && at <= now
        {
            self.faulty.remove(&(at, number));
            self.receive(number);
        }
        while let Some((key, request)) = self.republisher.take_due(now, &mut self.rng) {
            self.renew(now, key, request);
        }
        self.take_turns(now);
        // The oldest come first, and all have the same timeout.
        while let Some(entry) = self.pending.first_entry()
            && entry.get().deadline <= now
        {
            let pending = entry.remove();
            self.traffic.timed_out += 1;
            self.give_up(now, pending, DhtError::TimedOut);
        }
        if now >= self.sweep_at {
            self.sweep(now);
        }
        if now >= self.isolation_warning_at {
            self.isolation_warning_at = Nanos::MAX;
            if !self
                .locals
                .iter()
                .any(|local| local.has_recent_response(now))
            {
                tracing::warn!("no DHT node has responded; retrying the bootstrap nodes");
            }
        }
        if now >= self.save_at && self.saving.is_none() {
            self.save_at = now.saturating_add(self.save_interval);
            self.saving = self.save();
        }
    }

    /// Recomputes the wake-up times of the nodes that had activity.
    fn settle(&mut self, now: Nanos) {
        let mut touched = std::mem::take(&mut self.touched);
        for number in touched.drain(..) {
            let local = &mut self.locals[number as usize];
            local.is_touched = false;
            let at = local.wake_at().max(now + SHORTEST_SLEEP);
            if at != local.wakes_at {
                self.wakes.remove(&(local.wakes_at, number));
                local.wakes_at = at;
                self.wakes.insert((at, number));
            }
        }
        self.touched = touched;
    }

    fn touch(&mut self, number: u32) {
        let local = &mut self.locals[number as usize];
        if !local.is_touched {
            local.is_touched = true;
            self.touched.push(number);
        }
    }

    /// Runs `act` on a node's core for one address family, then flushes its output.
    fn with<A: AddressFamily, T>(
        &mut self,
        number: u32,
        act: impl FnOnce(&mut Node<A>, Nanos, &mut ChaCha8Rng, &mut Outbox<A>) -> T,
    ) -> Option<T> {
        let now = self.now();
        let (family_state, _) = A::family_state(&mut self.locals[number as usize]);
        let out = A::outbox(&mut self.outboxes);
        let value = act(&mut family_state?.node, now, &mut self.rng, out);
        self.flush::<A>(now, number);
        Some(value)
    }

    /// Sends a node's queued datagrams and dispatches its events.
    fn flush<A: AddressFamily>(&mut self, now: Nanos, number: u32) {
        self.touch(number);
        let (Some(family_state), _) = A::family_state(&mut self.locals[number as usize]) else {
            return;
        };
        let out = A::outbox(&mut self.outboxes);
        for (to, bytes) in out.datagrams() {
            if let Some(direct) = &mut self.direct
                && direct.send(family_state.address.into(), to.into(), bytes)
            {
                self.traffic.direct += 1;
                continue;
            }
            match family_state.socket.try_send_to(bytes, to.into()) {
                Ok(()) => {
                    self.traffic.sent += 1;
                    self.traffic.sent_bytes += bytes.len() as u64;
                }
                Err(error) => {
                    self.traffic.unsent += 1;
                    tracing::trace!(%to, %error, "failed to send datagram");
                }
            }
        }
        if out.events.is_empty() {
            out.clear();
            return;
        }
        let events = std::mem::take(&mut out.events);
        out.clear();
        for event in events {
            self.event::<A>(now, number, event);
        }
    }

    /// Reads the pending datagrams from a socket.
    fn receive(&mut self, socket: u32) {
        match socket % 2 {
            0 => self.receive_at::<SocketAddrV4>(socket),
            _ => self.receive_at::<SocketAddrV6>(socket),
        }
    }

    fn receive_at<A: AddressFamily>(&mut self, socket: u32) {
        let number = socket / 2;
        let now = self.now();
        let (Some(family_state), sibling) = A::family_state(&mut self.locals[number as usize])
        else {
            return;
        };
        let FamilyState {
            node,
            socket: datagrams,
            ticket,
            ..
        } = family_state;
        let out = A::outbox(&mut self.outboxes);
        let mut cx = ticket.begin();
        for received in 0.. {
            if received == DATAGRAMS_PER_TURN {
                ticket.again();
                break;
            }
            match datagrams.poll_receive(&mut cx, &mut self.buffer) {
                Poll::Pending => break,
                Poll::Ready(Ok((length, from))) => {
                    self.traffic.received += 1;
                    self.traffic.received_bytes += length as u64;
                    if let Some(from) = A::of(from) {
                        let datagram = &self.buffer[..length];
                        node.receive(now, from, datagram, sibling, &mut self.rng, out);
                    }
                }
                Poll::Ready(Err(error)) => {
                    self.traffic.receive_errors += 1;
                    tracing::warn!(%error, "failed to read from DHT socket; retrying");
                    self.faulty.insert((now + ERROR_PAUSE, socket));
                    break;
                }
            }
        }
        self.flush::<A>(now, number);
    }

    /// Delivers datagrams between local nodes.
    fn deliver(&mut self) {
        for _ in 0..DIRECT_PER_TURN {
            let Some(direct) = &mut self.direct else {
                return;
            };
            let Some(datagram) = direct.next() else {
                return;
            };
            match datagram.from {
                SocketAddr::V4(from) => self.deliver_to(&datagram, from),
                SocketAddr::V6(from) => self.deliver_to(&datagram, from),
            }
        }
    }

    fn deliver_to<A: AddressFamily>(&mut self, datagram: &Datagram, from: A) {
        let number = datagram.socket / 2;
        let now = self.now();
        let (Some(family_state), sibling) = A::family_state(&mut self.locals[number as usize])
        else {
            return;
        };
        let Some(direct) = &self.direct else { return };
        let bytes = direct.bytes(datagram);
        let out = A::outbox(&mut self.outboxes);
        family_state
            .node
            .receive(now, from, bytes, sibling, &mut self.rng, out);
        self.flush::<A>(now, number);
    }

    fn command(&mut self, command: Command) {
        let now = self.now();
        match command {
            Command::Start(start) => self.start(now, start),
            Command::Join(addresses) => self.join(&addresses),
            Command::Status(reply) => {
                let _ = reply.send(Status {
                    nodes: self.locals.iter().map(|local| local.status(now)).collect(),
                    traffic: self.traffic,
                    lookups: self.pending.len() + self.spaced.len(),
                    republished: self.republisher.len(),
                });
            }
            Command::Contacts(node, reply) => {
                let local = self.locals.get(node).ok_or(DhtError::NoSuchNode(node));
                let _ = reply.send(local.map(contacts));
            }
            Command::Republished(reply) => {
                let _ = reply.send(self.republisher.status(now));
            }
            Command::Forget(via, kind, target, reply) => {
                let publishers: Vec<u32> = match via {
                    Via::Node(node) => u32::try_from(node).into_iter().collect(),
                    Via::Any => vec![ANY],
                    Via::Each => (0..self.locals.len() as u32).chain([ANY]).collect(),
                };
                if via == Via::Each {
                    let all = self.pending.values_mut().chain(self.spaced.values_mut());
                    all.for_each(|pending| pending.forget(kind, target));
                }
                let mut was_present = false;
                for publisher in publishers {
                    was_present |= self.republisher.forget(publisher, kind, target);
                }
                let _ = reply.send(was_present);
            }
            // Handled in `turn`.
            Command::Stop(_) => {}
        }
    }

    fn join(&mut self, addresses: &[SocketAddr]) {
        fn seeds<A: AddressFamily>(local: &mut Local, addresses: &[SocketAddr]) -> Vec<A> {
            let local_address = A::family_state(local)
                .0
                .map(|family_state| family_state.address);
            let all = addresses.iter().filter_map(|address| A::of(*address));
            all.filter(|address| Some(*address) != local_address)
                .collect()
        }
        for number in 0..self.locals.len() as u32 {
            let local = &mut self.locals[number as usize];
            let v4 = seeds::<SocketAddrV4>(local, addresses);
            let v6 = seeds::<SocketAddrV6>(local, addresses);
            self.with::<SocketAddrV4, _>(number, |node, now, rng, out| {
                node.join(now, &v4, rng, out);
            });
            self.with::<SocketAddrV6, _>(number, |node, now, rng, out| {
                node.join(now, &v6, rng, out);
            });
        }
    }

    /// Encodes the routing tables of all nodes and returns a job that writes them, or `None` if saving is disabled.
    fn save(&self) -> Option<BoxFuture<'static, io::Result<()>>> {
        let directory = self.directory.clone()?;
        let locals = self.locals.iter().enumerate();
        let tables: Vec<(usize, Vec<u8>)> = locals
            .map(|(number, local)| (number, local.saved().encode()))
            .collect();
        let host = self.host.clone();
        Some(Box::pin(async move {
            host.blocking(move |disk| saves::save(disk, &directory, &tables))
                .await
        }))
    }

    fn saved(&mut self, saved: io::Result<()>) {
        match saved {
            Ok(()) => self.traffic.saves += 1,
            Err(error) => {
                self.traffic.failed_saves += 1;
                tracing::warn!(%error, "failed to save the DHT routing tables");
            }
        }
    }
}

fn contacts(local: &Local) -> Vec<NodeContact> {
    let v4 = local
        .v4
        .iter()
        .flat_map(|family_state| family_state.node.table().contacts());
    let v6 = local
        .v6
        .iter()
        .flat_map(|family_state| family_state.node.table().contacts());
    v4.map(NodeContact::from)
        .chain(v6.map(NodeContact::from))
        .collect()
}
