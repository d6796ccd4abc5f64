//! The world of one run: its nodes, faults and results.

use super::{
    core::{Core, Counts, Init, Machine, OnPanic},
    gate::Gate,
    ports,
};
use crate::{
    check::Violation, clock::NodeClock, disk::SimDisk, link::Links, plan::Plan, trace::Recording,
};
use holdfast_record::{Failure, Timeline, TimelineEvent};
use std::{
    any::Any,
    cell::Cell,
    future::Future,
    net::IpAddr,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
    time::Duration,
};
use tokio::sync::oneshot;

/// Maximum number of accesses to the world while simulated time does not advance.
const MAX_ACCESSES_PER_INSTANT: u64 = 5_000_000;

thread_local! {
    /// Accesses to the world since simulated time last advanced.
    static ACCESSES: Cell<u64> = const { Cell::new(0) };
}

/// Resets the count of accesses when simulated time advances.
pub(super) fn reset_access_count() {
    ACCESSES.set(0);
}

/// Counts an access to the world.
///
/// # Panics
/// Panics if there are too many, which indicates a busy loop.
fn count_access() {
    let count = ACCESSES.get() + 1;
    ACCESSES.set(if count < MAX_ACCESSES_PER_INSTANT {
        count
    } else {
        0
    });
    assert!(
        count < MAX_ACCESSES_PER_INSTANT,
        "busy loop: the program keeps running, but no time passes; it may be waiting for zero time"
    );
}

/// A handle to the world of one run. Clones refer to the same world.
///
/// Machines are numbered from 0 in creation order: first the plan's nodes, then clients. The holder of a `World` is
/// outside the simulation: it can read true time, partition the network and cut power.
///
/// Closures passed to these methods run under the world's lock and must not call any of them.
#[derive(Clone)]
pub struct World {
    core: Arc<Mutex<Core>>,
    /// See [`World::shared`].
    shared: Arc<Mutex<Vec<Arc<dyn Any + Send + Sync>>>>,
    /// The workload that this handle is for, if the world has several.
    pub(super) workload: Option<&'static str>,
}

impl World {
    pub(super) fn new(core: Core) -> Self {
        World {
            core: Arc::new(Mutex::new(core)),
            shared: Arc::default(),
            workload: None,
        }
    }

    /// Returns a handle for one of several workloads that share this world. Its clients and failures are prefixed with
    /// the workload's name, and its marks are not counted. An unprefixed client name resolves to the last client
    /// created with it.
    pub fn for_workload(&self, name: &'static str) -> World {
        World {
            workload: Some(name),
            ..self.clone()
        }
    }

    /// Returns the number that the next machine or client will get.
    pub fn next_number(&self) -> u32 {
        self.with(|core| core.nodes.len() as u32)
    }

    fn lock(&self) -> MutexGuard<'_, Core> {
        self.core.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the world, then releases the lock and wakes the affected tasks.
    pub(super) fn with<T>(&self, change: impl FnOnce(&mut Core) -> T) -> T {
        count_access();
        let mut core = self.lock();
        let result = change(&mut core);
        if !core.effects.is_empty() {
            let mut effects = std::mem::take(&mut core.effects);
            drop(core);
            effects.run();
        }
        result
    }

    /// Changes the world, and leaves running the deferred effects to the caller.
    pub(super) fn quietly<T>(&self, change: impl FnOnce(&mut Core) -> T) -> T {
        change(&mut self.lock())
    }

    /// Like [`quietly`](World::quietly), but returns `None` instead of waiting for the lock.
    pub(super) fn unless_locked<T>(&self, change: impl FnOnce(&mut Core) -> T) -> Option<T> {
        self.core.try_lock().ok().map(|mut core| change(&mut core))
    }

    /// Returns the address of machine `number`.
    pub fn ip(number: u32) -> IpAddr {
        ports::ip(number)
    }

    /// Returns the IPv6 address of machine `number`: a unique local address (RFC 4193) in its own /64. Names do not
    /// resolve to it, and binding a port takes it in both address families.
    pub fn ip6(number: u32) -> IpAddr {
        ports::ip6(number)
    }

    /// Returns the number of the machine named `name`.
    pub fn number(&self, name: &str) -> Option<u32> {
        let index = self.with(|core| core.nodes.iter().position(|node| node.name == name));
        index.map(|index| index as u32)
    }

    /// Pauses the node's process, as SIGSTOP does. None of its tasks run and expired timers are deferred, but its
    /// kernel keeps receiving into the existing windows and queues.
    pub fn pause(&self, node: u32) {
        if self.stop(node) {
            self.with(|core| core.count_fault("pause"));
        }
    }

    /// Pauses the process. Returns false if it was not running.
    pub(super) fn stop(&self, node: u32) -> bool {
        let gate = self.gate(node);
        let runs = gate.is_alive() && !gate.is_stopped();
        if runs {
            gate.stop();
            self.with(|core| core.draw_state(node, "paused", 0));
        }
        runs
    }

    /// Resumes a paused process.
    pub fn resume(&self, node: u32) {
        let gate = self.gate(node);
        if gate.is_alive() && gate.is_stopped() {
            gate.resume();
            self.with(|core| {
                let (role, term) = core.nodes[node as usize].role;
                core.draw_state(node, role, term);
            });
        }
    }

    pub(super) fn gate(&self, node: u32) -> Arc<Gate> {
        self.with(|core| core.nodes[node as usize].gate.clone())
    }

    /// Returns whether the node's process is alive (running or paused).
    pub fn is_running(&self, node: u32) -> bool {
        self.gate(node).is_alive()
    }

    /// Returns the number of times that the node's process has started.
    pub fn incarnation(&self, node: u32) -> u32 {
        self.gate(node).incarnation
    }

    /// Returns the number of unfinished tasks of the node's process, including its main task.
    pub fn tasks(&self, node: u32) -> u64 {
        self.with(|core| core.nodes[node as usize].tasks)
    }

    /// Returns the number of tasks with this name that the node's processes have started.
    pub fn tasks_started(&self, node: u32, name: &str) -> u64 {
        let count = self.with(|core| core.nodes[node as usize].tasks_started.get(name).copied());
        count.unwrap_or(0)
    }

    /// Reports the current role (`leader`, `follower`, ...) and term of the node's process, for the timeline and for
    /// faults aimed at the leader. The role is cleared when the process ends. Repeated calls with the same values have
    /// no effect.
    pub fn note_state(&self, node: u32, state: &'static str, term: u64) {
        self.with(|core| core.note_role(node, state, term));
    }

    /// Returns the machine last reported as leader. If there are several, returns the one with the highest term.
    pub fn leader(&self) -> Option<u32> {
        self.with(|core| core.leader())
    }

    /// Records that a coverage mark was reached.
    ///
    /// # Panics
    /// Panics if the mark is not declared and the settings do not allow undeclared marks.
    pub fn mark(&self, name: &str) {
        if self.workload.is_none() {
            self.with(|core| {
                core.marks.hit(name);
                core.reach_state(name, "", "");
            });
        }
    }

    /// Like [`mark`](World::mark), for code that several scenarios share. Ignores a mark that is not declared.
    pub fn mark_if_declared(&self, name: &str) {
        if self.with(|core| core.marks.accepts(name)) {
            self.mark(name);
        }
    }

    /// Makes the first violation end the run.
    pub fn stop_at_first_failure(&self) {
        self.with(|core| core.stops_at_failure = true);
    }

    /// Returns the value of type `T` that all holders of this world share, creating it on first use.
    pub fn shared<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        let mut shared = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        let found = shared
            .iter()
            .find_map(|value| value.clone().downcast().ok());
        found.unwrap_or_else(|| {
            let value = Arc::new(T::default());
            shared.push(value.clone());
            value
        })
    }

    /// Returns whether this handle is [for one of several workloads](World::for_workload).
    pub fn is_shared_by_workloads(&self) -> bool {
        self.workload.is_some()
    }

    /// Cuts the node's power after `operations` more disk operations, in the middle of the job that performs the last.
    /// That job's remaining operations fail, and its result is discarded.
    pub fn crash_at_disk_op(&self, node: u32, operations: u64) {
        self.with(|core| core.nodes[node as usize].crash_after = Some(operations));
    }

    /// Stalls the node's disk for `duration`. Its process keeps running.
    pub fn stall_disk(&self, node: u32, duration: Duration) {
        self.with(|core| core.occupy_device(node, duration.as_nanos() as u64));
    }

    /// Sets the policy for panics in the node's tasks.
    pub fn on_panic(&self, node: u32, policy: OnPanic) {
        self.with(|core| core.nodes[node as usize].on_panic = policy);
    }

    pub(super) fn process_panicked(&self, gate: &Gate, task: &str, text: &str) {
        if !gate.is_alive() {
            return;
        }
        let policy = self.with(|core| core.nodes[gate.node as usize].on_panic);
        if policy == OnPanic::NodeDies {
            self.fail(
                "no-panic",
                format!("task `{task}` panicked: {text}"),
                Some(gate.node),
            );
            self.end_process(gate.node, Machine::Dead);
        }
    }

    /// Records a value that machine `node` promises, such as a decision or an acknowledged write. A different value for
    /// the same topic violates the property `promise`, even from the same machine after a restart.
    pub fn promise(&self, node: u32, topic: impl ToString, value: impl std::fmt::Debug) {
        let topic = topic.to_string();
        let value = format!("{value:?}");
        self.with(|core| core.promise(node, topic, value));
    }

    /// Sets the function that decodes datagrams for the timeline.
    pub fn describe_datagrams(
        &self,
        describe: impl Fn(&[u8]) -> Option<String> + Send + Sync + 'static,
    ) {
        self.with(|core| core.describe = Some(Arc::new(describe)));
    }

    /// Records a property violation at the current time.
    pub fn fail(&self, property: &str, message: String, node: Option<u32>) {
        let message = self.prefixed(message);
        self.with(|core| core.fail(property, message, node));
    }

    /// Records a violation, at its own time if it has one.
    pub fn report(&self, violation: Violation) {
        let message = self.prefixed(violation.message);
        self.with(|core| {
            let at = violation.at_ns.unwrap_or(core.now);
            core.fail_at(at, violation.property, message, violation.node);
        });
    }

    fn prefixed(&self, message: String) -> String {
        match self.workload {
            Some(workload) => format!("{workload}: {message}"),
            None => message,
        }
    }

    /// Returns the violations so far, in order.
    pub fn failures(&self) -> Vec<Failure> {
        self.with(|core| core.failures.clone())
    }

    /// Returns the simulated time since the start of the run.
    pub fn now(&self) -> Duration {
        Duration::from_nanos(self.with(|core| core.now))
    }

    /// Returns this world's fault plan.
    pub fn plan(&self) -> Arc<Plan> {
        self.with(|core| core.plan.clone())
    }

    /// Returns the time at which the plan's faults end and every machine is running again.
    pub fn horizon(&self) -> Duration {
        Duration::from_nanos(self.with(|core| core.plan.horizon_ns))
    }

    /// Returns whether half of the plan's recovery time has passed. Clients should then make no new calls, so that
    /// every call can be expected to complete by the [end](World::until_end).
    pub fn is_quiescing(&self) -> bool {
        self.with(|core| core.now >= core.plan.horizon_ns + core.plan.liveness_ns / 2)
    }

    /// Waits for the end of the plan, by which the system must have recovered.
    pub async fn until_end(&self) {
        let end = self.with(|core| core.plan.horizon_ns + core.plan.liveness_ns);
        self.sleep_until(Duration::from_nanos(end)).await;
    }

    /// Registers a name that every node can resolve.
    pub fn add_name(&self, name: &str, addresses: Vec<IpAddr>) {
        self.with(|core| core.names.insert(name.to_owned(), addresses));
    }

    /// Reads or changes the network model: delays, loss and partitions.
    pub fn links<T>(&self, change: impl FnOnce(&mut Links) -> T) -> T {
        self.with(|core| change(&mut core.links))
    }

    /// Reads or changes a node's clock model at the current time. Its sleeping tasks recheck their deadlines.
    pub fn clock<T>(&self, node: u32, change: impl FnOnce(&mut NodeClock, u64) -> T) -> T {
        self.with(|core| core.change_clock(node, change))
    }

    /// Reads or changes a node's disk model.
    ///
    /// # Panics
    /// Deadlocks when called from a disk job of the same node.
    pub fn disk<T>(&self, node: u32, change: impl FnOnce(&mut SimDisk) -> T) -> T {
        let disk = self.with(|core| core.nodes[node as usize].disk.clone());
        let mut disk = disk.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut disk)
    }

    /// Returns the run's counters so far.
    pub fn counts(&self) -> Counts {
        self.with(|core| core.all_counts())
    }

    /// Returns the chained hash of all events so far.
    pub fn trace_hash(&self) -> u64 {
        self.with(|core| core.trace.hash())
    }

    /// Adds a short note to a machine's lane of the timeline, if one is being recorded.
    pub fn note(&self, node: u32, label: impl FnOnce() -> String) {
        self.timeline(|at, timeline| {
            timeline.push(TimelineEvent::Note {
                at,
                lane: node,
                label: label(),
            });
        });
    }

    /// Returns whether a timeline is being recorded.
    pub fn is_drawn(&self) -> bool {
        self.with(|core| core.trace.is_drawn())
    }

    /// Calls `draw` to add events to the timeline, if one is being recorded. Times are simulated nanoseconds.
    pub fn timeline(&self, draw: impl FnOnce(u64, &mut Recording)) {
        self.with(|core| {
            let now = core.now;
            core.trace.timeline(|timeline| draw(now, timeline));
        });
    }

    /// Adds a scenario-defined event to the trace hash. Kinds from 256 up are available to scenarios.
    ///
    /// # Panics
    /// Panics if `kind` is below 256.
    pub fn record(&self, node: u32, kind: u16, a: u64, b: u64) {
        assert!(kind >= 256, "kind {kind} is reserved for the simulator");
        self.with(|core| core.trace.record(core.now, node, kind, a, b));
    }

    /// Takes the timeline. Returns `None` if none was recorded.
    pub(super) fn finish_timeline(&self) -> Option<Timeline> {
        self.with(|core| {
            let mut timeline = core.trace.finish(core.plan.to_json())?;
            timeline.lanes = core.nodes.iter().map(|node| node.name.clone()).collect();
            Some(timeline)
        })
    }

    /// Returns the number of connections that a kernel or process still refers to.
    pub fn live_connections(&self) -> usize {
        self.with(|core| core.connections.live())
    }

    /// Ends every process, so that all tasks are dropped while the world still exists.
    pub(super) fn shut_down(&self) {
        let nodes = self.with(|core| core.nodes.len() as u32);
        for node in 0..nodes {
            if self.is_running(node) {
                self.end_process(node, Machine::Off);
            }
        }
        // Break the reference cycle: a machine's entry point usually holds the world, which holds the machine.
        let nothing: Init = Arc::new(|_| Box::pin(std::future::ready(())));
        let inits: Vec<Init> = self.with(|core| {
            let nodes = core.nodes.iter_mut();
            nodes
                .map(|node| std::mem::replace(&mut node.init, nothing.clone()))
                .collect()
        });
        drop(inits);
        let mut shared = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        let values = std::mem::take(&mut *shared);
        drop(shared);
        drop(values);
    }
}

/// A future of a client's `main` result. It yields `None` if the client panicked, which is reported as a failure.
pub struct Returned<T>(pub(super) oneshot::Receiver<T>);

impl<T> Future for Returned<T> {
    type Output = Option<T>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<T>> {
        Pin::new(&mut self.0).poll(cx).map(Result::ok)
    }
}
