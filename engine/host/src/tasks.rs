use crate::{Disk, Probe, Supervisor};
use std::{
    any::Any,
    fmt,
    future::Future,
    pin::Pin,
    task::{Context, Poll},
};

/// The boxed future that the host traits return. One allocation is negligible compared with I/O.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A closure that runs on the blocking pool with access to the disk.
pub type Job = Box<dyn FnOnce(&mut dyn Disk) + Send>;

/// The thread on which a [`Job`] runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Execution {
    /// The blocking pool. Switching threads and back costs more than a few lookups do.
    Blocking,
    /// The calling thread, whose other tasks wait. The job must take microseconds, and may only open and read files.
    Inline,
}

impl Execution {
    /// Returns the execution for a job that looks up this many small records by key.
    pub fn for_lookups(count: usize) -> Execution {
        match count {
            ..=32 => Execution::Inline,
            _ => Execution::Blocking,
        }
    }
}

/// Spawns concurrent tasks and blocking jobs.
pub trait Tasks: Send + Sync + 'static {
    /// Spawns a task. It runs until it returns, panics or is aborted, or the host shuts down.
    fn spawn(&self, name: &'static str, future: BoxFuture<'static, ()>) -> TaskHandle;

    /// Runs a job that may block. The future completes when the job has returned and, in simulation, its device time
    /// has elapsed. Dropping the future does not stop a started job.
    fn blocking(&self, job: Job) -> BoxFuture<'static, ()>;

    /// Like [`blocking`](Tasks::blocking), for a job that qualifies for [`Execution::Inline`].
    fn inline(&self, job: Job) -> BoxFuture<'static, ()> {
        self.blocking(job)
    }

    /// Runs a long computation on the calling thread, while the other tasks continue elsewhere.
    fn compute(&self, work: &mut dyn FnMut()) {
        work();
    }

    /// Returns the number of jobs that can compute at the same time.
    fn parallelism(&self) -> usize {
        1
    }

    /// Returns the value that [`Host::with_extension`](crate::Host::with_extension) has attached, if any.
    fn extension(&self) -> Option<&dyn Any> {
        None
    }

    /// Returns the supervisor of these tasks, if they have one.
    fn supervisor(&self) -> Option<&Supervisor> {
        None
    }

    /// Returns the simulator's probe, if these tasks are simulated.
    fn probe(&self) -> Option<&dyn Probe> {
        None
    }
}

/// The way in which a task ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskEnd {
    /// It returned.
    Returned,
    /// It was aborted, or its host shut down.
    Aborted,
    /// It panicked.
    Panicked,
}

/// A host's implementation of a task handle, used through [`TaskHandle`].
pub trait TaskControl: Send + Sync + 'static {
    /// Cancels the task at its next await. Does nothing if it has ended.
    fn abort(&self);

    /// Polls for the task's end. Can be called again after completion.
    fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<TaskEnd>;
}

/// A handle to a task. Awaiting it returns the [`TaskEnd`]; dropping it detaches the task.
pub struct TaskHandle(Box<dyn TaskControl>);

impl TaskHandle {
    /// Wraps a host's handle.
    pub fn new(control: impl TaskControl) -> Self {
        TaskHandle(Box::new(control))
    }

    /// Cancels the task at its next await.
    pub fn abort(&self) {
        self.0.abort();
    }
}

impl fmt::Debug for TaskHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TaskHandle")
    }
}

impl Future for TaskHandle {
    type Output = TaskEnd;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<TaskEnd> {
        self.0.poll_end(cx)
    }
}
