//! Decides which thread runs.
#![allow(unsafe_code, reason = "this module knows which thread has the turn")]

use crate::{Machine, abort_run, lock, overrides::Clocks, turn::Turn};
use holdfast_host::Moment;
use holdfast_sim::full::ProcessContext;
use rand_chacha::{ChaCha8Rng, rand_core::Rng};
use std::{
    cell::Cell,
    ptr,
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    task::Waker,
    time::Duration,
};
use tracing::Dispatch;

/// The stack size of a machine's threads. Unoptimised futures need much more than in production.
pub const STACK_BYTES: usize = 16 << 20;
/// The number of clock reads and yields at one instant that counts as a busy loop.
const MAX_SPINS: u64 = 1_000_000;

/// The threads that have not exited, in the order of their creation. Only the holder of the turn locks it.
static THREADS: Mutex<Vec<Entry>> = Mutex::new(Vec::new());
/// The turn of the thread that runs the world and the Holdfast nodes.
static SIMULATOR: Turn = Turn::new();
/// The process whose threads have the turn.
static RUNNING: Mutex<Option<&Process>> = Mutex::new(None);

/// The part that a real thread plays.
#[derive(Clone, Copy)]
pub(crate) enum Role {
    /// None: its calls go to libc.
    Outside,
    /// It runs the world, and may wake threads.
    Simulator,
    /// It is the simulator, and is creating the first thread of a process.
    Launcher(&'static Process),
    Thread(&'static Thread),
}

thread_local! {
    pub(crate) static ROLE: Cell<Role> = const { Cell::new(Role::Outside) };
}

/// Runs `code` with the real threads, locks and clocks.
pub(crate) fn unscheduled<T>(code: impl FnOnce() -> T) -> T {
    let role = ROLE.replace(Role::Outside);
    let result = code();
    ROLE.set(role);
    result
}

pub(crate) fn current_thread() -> Option<&'static Thread> {
    match ROLE.get() {
        Role::Thread(thread) => Some(thread),
        _ => None,
    }
}

/// Returns the process to which this thread belongs.
pub fn current_process() -> Option<&'static Process> {
    current_thread().map(|thread| thread.process)
}

/// Returns the process that has the turn. Any thread may ask.
pub(crate) fn running_process() -> Option<&'static Process> {
    *lock(&RUNNING)
}

/// One incarnation of a machine's program. It is leaked, like the threads that it leaves behind when it is killed.
pub struct Process {
    /// The machine on which it runs.
    pub machine: Machine,
    /// Its access to the simulated world.
    pub context: ProcessContext,
    /// Puts `tracing` events on the timeline, if one is recorded.
    pub(crate) logs: Option<Dispatch>,
    /// The monotonic clock at the start of the process.
    origin: Duration,
    /// The clocks in nanoseconds. They stand still while threads run, and need no lock because allocators read them.
    monotonic_ns: AtomicU64,
    wall_ns: AtomicU64,
    spins: AtomicU64,
    random: Mutex<ChaCha8Rng>,
    /// Wakes the task that calls [`run`](Self::run).
    waker: Mutex<Option<Waker>>,
}

pub(crate) struct Thread {
    pub process: &'static Process,
    pub turn: Turn,
    /// Its `pthread_t`.
    pub handle: AtomicU64,
    has_timed_out: AtomicBool,
}

struct Entry {
    thread: &'static Thread,
    /// `None` if the thread can run.
    wait: Option<Wait>,
}

#[derive(Clone, Copy)]
pub(crate) struct Wait {
    /// The address at which [`wake`] ends the wait, or 0.
    pub address: usize,
    /// The reading of the monotonic clock at which it ends otherwise.
    pub deadline: Option<Duration>,
}

impl Process {
    /// Creates the process whose task is running, with a first thread that will run `main`.
    pub fn start(machine: Machine, main: impl FnOnce() + Send + 'static) -> &'static Process {
        let context = ProcessContext::current().expect("a machine's task starts its process");
        context.skip_destructors();
        let process = Box::leak(Box::new(Process {
            origin: Clocks::BOOT + machine.world.now(),
            random: Mutex::new(machine.host.rng("scheduler")),
            logs: machine.world.log_dispatch(machine.number),
            machine,
            context,
            monotonic_ns: AtomicU64::new(0),
            wall_ns: AtomicU64::new(0),
            spins: AtomicU64::new(0),
            waker: Mutex::new(None),
        }));

        lock(&THREADS).retain(|entry| entry.thread.process.context.is_alive());
        let thread = std::thread::Builder::new()
            .name(process.machine.name.clone())
            .stack_size(STACK_BYTES);
        ROLE.set(Role::Launcher(process));
        let spawned = thread.spawn(main);
        ROLE.set(Role::Simulator);
        spawned.expect("the operating system has room for a thread");
        process
    }

    /// Runs the threads until all of them wait, and returns their earliest deadline. `waker` is woken if one can run
    /// before then.
    pub fn run(&'static self, waker: &Waker) -> Option<Moment> {
        let host = &self.machine.host;
        let now = self.origin + host.now().since(Moment::ORIGIN);
        self.wall_ns.store(host.unix_time().as_nanos(), Relaxed);
        let now_ns = now.as_nanos() as u64;
        if self.monotonic_ns.swap(now_ns, Relaxed) != now_ns {
            self.spins.store(0, Relaxed);
        }

        for entry in lock(&THREADS).iter_mut().filter(|entry| self.owns(entry)) {
            if entry.deadline().is_some_and(|deadline| deadline <= now) {
                entry.thread.has_timed_out.store(true, Relaxed);
                entry.wait = None;
            }
        }
        lock(&self.waker).take();
        assert!(
            matches!(ROLE.get(), Role::Simulator),
            "only the simulator runs processes"
        );
        *lock(&RUNNING) = Some(self);
        // SAFETY: the simulator has the turn.
        unsafe { SIMULATOR.pass_to(self.next_turn()) };
        *lock(&RUNNING) = None;
        *lock(&self.waker) = Some(waker.clone());

        let threads = lock(&THREADS);
        let own = threads.iter().filter(|entry| self.owns(entry));
        let deadline = own.filter_map(Entry::deadline).min()?;
        Some(Moment::ORIGIN.saturating_add(deadline - self.origin))
    }

    /// Fails the run, because the program has made a call that is not simulated.
    pub(crate) fn reject(&self, call: &str, reason: &str) {
        self.machine
            .fail("unsupported", format!("`{call}`: {reason}"));
    }

    /// Returns a number below `limit`, determined by the seed.
    pub fn draw(&self, limit: usize) -> usize {
        lock(&self.random).next_u32() as usize % limit
    }

    pub(crate) fn clocks(&self) -> Clocks {
        self.count_spin();
        Clocks {
            monotonic: Duration::from_nanos(self.monotonic_ns.load(Relaxed)),
            wall: Duration::from_nanos(self.wall_ns.load(Relaxed)),
        }
    }

    /// Counts an operation that a busy loop repeats.
    pub(crate) fn count_spin(&self) {
        if self.spins.fetch_add(1, Relaxed) == MAX_SPINS {
            abort_run(&format!(
                "busy loop on {}: simulated time passes only while all tasks and threads wait; sleep instead of yielding or polling",
                self.machine.name
            ));
        }
    }

    /// Adds a thread that can run. It must be [lent](Turn::lend) before the turn passes on.
    pub(crate) fn add_thread(&'static self) -> &'static Thread {
        let thread = Box::leak(Box::new(Thread {
            process: self,
            turn: Turn::new(),
            handle: AtomicU64::new(0),
            has_timed_out: AtomicBool::new(false),
        }));
        lock(&THREADS).push(Entry { thread, wait: None });
        thread
    }

    fn owns(&self, entry: &Entry) -> bool {
        ptr::eq(entry.thread.process, self)
    }

    /// Picks one of the threads that can run, or else the simulator.
    fn next_turn(&self) -> &'static Turn {
        let threads = lock(&THREADS);
        let mut ready = threads
            .iter()
            .filter(|entry| self.owns(entry) && entry.wait.is_none());
        let next = match ready.clone().count() {
            0 => None,
            count => ready.nth(self.draw(count)).map(|entry| entry.thread),
        };
        next.map_or(&SIMULATOR, |thread| &thread.turn)
    }
}

impl Entry {
    fn deadline(&self) -> Option<Duration> {
        self.wait?.deadline
    }
}

impl Thread {
    /// Returns the running thread that has this `pthread_t`.
    pub fn find(handle: u64) -> Option<&'static Thread> {
        let threads = lock(&THREADS);
        let mut threads = threads.iter().map(|entry| entry.thread);
        threads.find(|thread| thread.handle.load(Relaxed) == handle)
    }

    /// The address at which other threads wait for this one to exit.
    pub fn address(&self) -> usize {
        ptr::from_ref(self).addr()
    }

    /// Lets other threads run until the wait ends. Returns false if it has timed out.
    pub fn wait(&self, wait: Wait) -> bool {
        let now = self.process.clocks().monotonic;
        if wait.deadline.is_some_and(|deadline| deadline <= now) {
            return false;
        }

        for entry in lock(&THREADS).iter_mut() {
            if ptr::eq(entry.thread, self) {
                entry.wait = Some(wait);
            }
        }
        self.switch();
        ProcessContext::note_wait();
        !self.has_timed_out.swap(false, Relaxed)
    }

    /// Returns the reading of the monotonic clock at which `timeout` will have passed.
    pub fn deadline_after(&self, timeout: Duration) -> Duration {
        self.process.clocks().monotonic.saturating_add(timeout)
    }

    /// Lets other threads run until the monotonic clock reads `deadline`, or for ever.
    pub fn sleep_until(&self, deadline: Option<Duration>) {
        self.wait(Wait {
            address: 0,
            deadline,
        });
    }

    /// Lets the seed choose again which thread of the process runs.
    pub fn switch(&self) {
        assert!(self.is_current(), "only the running thread passes the turn");
        // SAFETY: this thread has the turn.
        unsafe { self.turn.pass_to(self.process.next_turn()) };
    }

    fn is_current(&self) -> bool {
        current_thread().is_some_and(|thread| ptr::eq(thread, self))
    }

    /// Removes a thread that has not started, or that has run all its destructors.
    pub fn remove(&self) {
        lock(&THREADS).retain(|entry| !ptr::eq(entry.thread, self));
    }

    /// Passes the turn on for the last time.
    pub fn exit(&'static self) {
        assert!(self.is_current(), "a thread ends only itself");
        self.remove();
        wake(self.address(), usize::MAX);
        ROLE.set(Role::Outside);
        // SAFETY: this thread has the turn, and can no longer be picked.
        unsafe { self.turn.exit_to(self.process.next_turn()) };
    }
}

/// Ends the waits of up to `limit` threads at `address`, in any process. Returns their number.
pub(crate) fn wake(address: usize, limit: usize) -> usize {
    let mut threads = lock(&THREADS);
    let waiting = threads.iter_mut().filter(|entry| {
        entry.wait.is_some_and(|wait| wait.address == address)
            && entry.thread.process.context.is_alive()
    });

    let mut count = 0;
    for entry in waiting.take(limit) {
        entry.wait = None;
        count += 1;
        // A process that is running has no waker. madsim's wakers only queue a task.
        if let Some(waker) = lock(&entry.thread.process.waker).take() {
            waker.wake();
        }
    }
    count
}
