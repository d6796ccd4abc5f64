//! Gates a process's tasks on its state: alive or dead, running or paused.

use rand_chacha::{ChaCha8Rng, rand_core::Rng};
use std::{
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Waker},
};

/// One incarnation of a node's process. Every handle of the process checks it before any I/O, because the executor
/// drops a dead process's tasks only after a delay, and they must have no external effect meanwhile.
pub(super) struct Gate {
    pub(super) node: u32,
    pub(super) incarnation: u32,
    alive: AtomicBool,
    stopped: AtomicBool,
    skips_destructors: AtomicBool,
    /// Tasks that became runnable while the process was paused.
    deferred: Mutex<Vec<Waker>>,
    /// The generator for the process's kernel entropy, created on first use.
    kernel: Mutex<Option<ChaCha8Rng>>,
}

/// The action that a task may take now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    /// Run.
    Open,
    /// Wait to be woken when the process resumes.
    Stopped,
    /// Terminate without being polled again.
    Dead,
}

impl Gate {
    pub(super) fn new(node: u32, incarnation: u32) -> Self {
        Gate {
            node,
            incarnation,
            alive: AtomicBool::new(true),
            stopped: AtomicBool::new(false),
            skips_destructors: AtomicBool::new(false),
            deferred: Mutex::new(Vec::new()),
            kernel: Mutex::new(None),
        }
    }

    /// Fills `buffer` with kernel entropy. `begin` creates the generator on first use.
    pub(super) fn draw(&self, buffer: &mut [u8], begin: impl FnOnce() -> ChaCha8Rng) {
        let mut kernel = self.kernel.lock().unwrap_or_else(PoisonError::into_inner);
        kernel.get_or_insert_with(begin).fill_bytes(buffer);
    }

    pub(super) fn is_alive(&self) -> bool {
        self.alive.load(Ordering::Relaxed)
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed)
    }

    pub(super) fn skip_destructors(&self) {
        self.skips_destructors.store(true, Ordering::Relaxed);
    }

    /// Returns whether a task that ends now may run its destructors.
    pub(super) fn runs_destructors(&self) -> bool {
        self.is_alive() || !self.skips_destructors.load(Ordering::Relaxed)
    }

    pub(super) fn admit(&self, cx: &Context<'_>) -> Admission {
        if !self.is_alive() {
            return Admission::Dead;
        }
        if !self.is_stopped() {
            return Admission::Open;
        }
        let mut deferred = self.lock_deferred();
        if !deferred.iter().any(|waker| waker.will_wake(cx.waker())) {
            deferred.push(cx.waker().clone());
        }
        Admission::Stopped
    }

    /// Marks the process as dead, and wakes its held tasks so that they can be dropped.
    pub(super) fn die(&self) {
        self.alive.store(false, Ordering::Relaxed);
        self.release();
    }

    pub(super) fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// Resumes the process, and wakes the tasks that became runnable meanwhile.
    pub(super) fn resume(&self) {
        self.stopped.store(false, Ordering::Relaxed);
        self.release();
    }

    fn release(&self) {
        let deferred = std::mem::take(&mut *self.lock_deferred());
        for waker in deferred {
            waker.wake();
        }
    }

    fn lock_deferred(&self) -> std::sync::MutexGuard<'_, Vec<Waker>> {
        self.deferred.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
