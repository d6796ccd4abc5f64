//! The last result of each background task.

use holdfast_host::Moment;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

/// The number of consecutive failures after which a warning is logged. Isolated failures are normal during an election.
const WARN_AFTER: u32 = 3;

/// The state of a background task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskState {
    /// The task runs only on the leader, and this member is not the leader.
    Standby,
    /// The task is waiting for its next run.
    Idle,
    /// A run is in progress.
    Running,
}

/// The state and last result of a background task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskStatus {
    /// The task's name, such as `invoices-scheduler`.
    pub name: String,
    /// The task's current state.
    pub state: TaskState,
    /// The number of completed runs.
    pub runs: u64,
    /// The time at which the last run ended.
    pub last_run: Option<Moment>,
    /// The number of consecutive failed runs in this term.
    pub failures: u32,
    /// The error of the last run, if `failures` is not zero.
    pub error: Option<String>,
}

/// The tasks of one replica. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Registry(Arc<Mutex<Vec<Weak<Mutex<TaskStatus>>>>>);

impl Registry {
    pub(super) fn register(&self, name: String) -> Entry {
        let status = Arc::new(Mutex::new(TaskStatus {
            name,
            state: TaskState::Standby,
            runs: 0,
            last_run: None,
            failures: 0,
            error: None,
        }));

        let mut tasks = lock(&self.0);
        tasks.retain(|task| task.strong_count() > 0);
        tasks.push(Arc::downgrade(&status));
        Entry(status)
    }

    pub(super) fn statuses(&self) -> Vec<TaskStatus> {
        let tasks = lock(&self.0);
        let live = tasks.iter().filter_map(Weak::upgrade);
        live.map(|status| lock(&status).clone()).collect()
    }
}

/// A task's registration, which lasts until it is dropped.
pub(super) struct Entry(Arc<Mutex<TaskStatus>>);

impl Entry {
    pub fn set_state(&self, state: TaskState) {
        lock(&self.0).state = state;
    }

    /// Puts the task on standby and clears its errors, since the next leader takes over the work.
    pub fn stand_by(&self) {
        let mut status = lock(&self.0);
        status.state = TaskState::Standby;
        status.failures = 0;
        status.error = None;
    }

    pub fn succeed(&self, now: Moment) {
        let mut status = self.complete(now);
        if status.failures >= WARN_AFTER {
            tracing::info!(task = status.name, "background task recovered");
        }
        status.failures = 0;
        status.error = None;
    }

    pub fn fail(&self, now: Moment, error: String) {
        let mut status = self.complete(now);
        status.failures = status.failures.saturating_add(1);
        if status.failures == WARN_AFTER {
            tracing::warn!(task = status.name, error, "background task keeps failing");
        } else {
            tracing::debug!(task = status.name, error, "background task failed");
        }
        status.error = Some(error);
    }

    fn complete(&self, now: Moment) -> MutexGuard<'_, TaskStatus> {
        let mut status = lock(&self.0);
        status.state = TaskState::Idle;
        status.runs += 1;
        status.last_run = Some(now);
        status
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic under this lock")
}
