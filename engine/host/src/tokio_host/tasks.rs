use super::disk::{Durability, Files, OsDisk};
use crate::{BoxFuture, Execution, Job, TaskControl, TaskEnd, TaskHandle, Tasks};
use std::{
    future::Future,
    path::PathBuf,
    pin::Pin,
    sync::{Arc, OnceLock},
    task::{Context, Poll},
};
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    task::{JoinError, JoinHandle},
};

/// Runs tasks on the runtime, and jobs on its blocking pool.
pub(super) struct TokioTasks {
    runtime: Handle,
    files: Arc<Files>,
    /// Finding this number reads several files.
    cores: OnceLock<usize>,
}

impl TokioTasks {
    /// Creates the spawner. Jobs resolve relative paths against `root`.
    pub(super) fn new(runtime: Handle, root: PathBuf, durability: Durability) -> Self {
        TokioTasks {
            runtime,
            files: Arc::new(Files::new(root, durability)),
            cores: OnceLock::new(),
        }
    }
}

impl Tasks for TokioTasks {
    fn spawn(&self, name: &'static str, future: BoxFuture<'static, ()>) -> TaskHandle {
        let task = self.runtime.spawn(async move {
            let _logger = PanicLogger(name);
            future.await;
        });
        TaskHandle::new(TokioTask::Running(task))
    }

    fn blocking(&self, job: Job) -> BoxFuture<'static, ()> {
        let runtime = self.runtime.clone();
        let files = self.files.clone();
        Box::pin(async move {
            let mut disk = OsDisk::new(files, Execution::Blocking);
            // Dropping tokio's handle detaches the job, as the contract requires.
            let job = runtime.spawn_blocking(move || job(&mut disk));
            match job.await.map_err(JoinError::try_into_panic) {
                Ok(()) => {}
                Err(Ok(panic)) => std::panic::resume_unwind(panic),
                // The runtime is shutting down and dropped the job before it started; it will drop the caller too.
                Err(Err(_cancelled)) => std::future::pending().await,
            }
        })
    }

    fn inline(&self, job: Job) -> BoxFuture<'static, ()> {
        if !can_block_in_place() {
            return self.blocking(job);
        }
        let mut disk = OsDisk::new(self.files.clone(), Execution::Inline);
        Box::pin(async move { job(&mut disk) })
    }

    fn parallelism(&self) -> usize {
        *self.cores.get_or_init(|| super::available_cores() as usize)
    }

    fn compute(&self, work: &mut dyn FnMut()) {
        if can_block_in_place() {
            tokio::task::block_in_place(work)
        } else {
            work()
        }
    }
}

fn can_block_in_place() -> bool {
    Handle::try_current()
        .is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread)
}

/// Logs the name of a task that panics, because tokio identifies it only by number.
struct PanicLogger(&'static str);

impl Drop for PanicLogger {
    fn drop(&mut self) {
        if std::thread::panicking() {
            tracing::error!(task = self.0, "a task panicked");
        }
    }
}

/// A tokio task that caches its result, because tokio's handle must not be polled after completion.
enum TokioTask {
    Running(JoinHandle<()>),
    Ended(TaskEnd),
}

impl TaskControl for TokioTask {
    fn abort(&self) {
        if let TokioTask::Running(task) = self {
            task.abort();
        }
    }

    fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<TaskEnd> {
        let end = match self {
            TokioTask::Ended(end) => return Poll::Ready(*end),
            TokioTask::Running(task) => match std::task::ready!(Pin::new(task).poll(cx)) {
                Ok(()) => TaskEnd::Returned,
                Err(error) if error.is_panic() => TaskEnd::Panicked,
                Err(_) => TaskEnd::Aborted,
            },
        };
        *self = TokioTask::Ended(end);
        Poll::Ready(end)
    }
}
