//! The driver of background tasks.
//!
//! A service implements one step of its work as a [`Task`], and describes with a [`Schedule`] when and where that runs. The driver
//! waits for leadership, cancels the step when the term ends, backs off after errors, and keeps the last result for `engine status`.
//!
//! ```
//! use holdfast_host::{BoxFuture, Host};
//! use holdfast_replica::{DiskHandle, tasks::{Next, Schedule, Task, TaskResult}};
//! use std::time::Duration;
//!
//! struct Tick(DiskHandle);
//!
//! impl Task for Tick {
//!     fn run(&mut self) -> BoxFuture<'_, TaskResult> {
//!         Box::pin(async {
//!             self.0.propose("tick".into()).await?;
//!             Ok(Next::Idle)
//!         })
//!     }
//! }
//!
//! fn start(host: &Host, replica: &DiskHandle) {
//!     Schedule::on_leader("tick", Duration::from_secs(1)).spawn(host, replica, Tick(replica.clone()));
//! }
//! ```

pub(crate) mod registry;
#[cfg(test)]
mod tests;

pub use registry::{TaskState, TaskStatus};

use crate::{DiskHandle, Standing};
use holdfast_host::{
    BoxFuture, Host, TaskHandle,
    race::{First, first},
};
use registry::{Entry, Registry};
use std::{fmt::Display, future::pending, time::Duration};
use tokio::sync::watch;

/// One step of background work.
pub trait Task: Send {
    /// Performs the work that is due. For a leader-only task, the future is dropped at any await point when the term
    /// ends.
    fn run(&mut self) -> BoxFuture<'_, TaskResult>;

    /// Discards state that was valid only for the term that has ended.
    fn end_term(&mut self) {}
}

/// The result of a step.
pub type TaskResult = Result<Next, TaskError>;

/// The schedule for a task's next run. A new term always starts a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Run immediately.
    Now,
    /// Run after this delay, ignoring wake-ups.
    After(Duration),
    /// Run on a wake-up, or after the period at the latest.
    Idle,
    /// Run on a wake-up, or after this delay at the latest.
    Within(Duration),
    /// Run only on a wake-up.
    OnWakeup,
}

/// An error from a step. Any type that implements `Display` converts to it.
#[derive(Clone, Debug)]
pub struct TaskError {
    message: String,
    retry_after: Option<Duration>,
}

impl TaskError {
    /// Overrides and resets the backoff, for a step that has made progress in spite of the error.
    #[must_use]
    pub fn retry_after(mut self, delay: Duration) -> TaskError {
        self.retry_after = Some(delay);
        self
    }

    /// Returns the error message.
    pub fn message(&self) -> &str {
        &self.message
    }
}

impl<E: Display> From<E> for TaskError {
    fn from(error: E) -> TaskError {
        TaskError {
            message: error.to_string(),
            retry_after: None,
        }
    }
}

/// The schedule of a task: when it runs, and on which members of a Raft group.
#[must_use]
pub struct Schedule {
    name: &'static str,
    instance: Option<String>,
    period: Duration,
    is_leader_only: bool,
    is_cancellable: bool,
    initial_delay: Duration,
    wakeup: Option<Box<dyn Wakeup>>,
    min_interval: Duration,
    min_backoff: Duration,
    max_backoff: Duration,
}

impl Schedule {
    /// Runs on every member. An error is retried after `period`.
    pub fn on_every_node(name: &'static str, period: Duration) -> Schedule {
        Schedule {
            name,
            instance: None,
            period,
            is_leader_only: false,
            is_cancellable: true,
            initial_delay: Duration::ZERO,
            wakeup: None,
            min_interval: Duration::ZERO,
            min_backoff: period,
            max_backoff: period,
        }
    }

    /// Runs on the leader, once it has applied all entries from earlier terms. A partitioned former leader may still be
    /// running the task.
    pub fn on_leader(name: &'static str, period: Duration) -> Schedule {
        Schedule {
            is_leader_only: true,
            ..Schedule::on_every_node(name, period)
        }
    }

    /// Distinguishes tasks of the same name. The status shows `name/instance`.
    pub fn instance(mut self, instance: &str) -> Schedule {
        self.instance = Some(instance.to_owned());
        self
    }

    /// Waits for one period before the first run of each term.
    pub fn delayed(mut self) -> Schedule {
        self.initial_delay = self.period;
        self
    }

    /// Wakes the task when the value changes, at most once per `min_interval`. A change during a run causes another
    /// run.
    pub fn woken_by<T: Send + Sync + 'static>(
        mut self,
        changes: watch::Receiver<T>,
        min_interval: Duration,
    ) -> Schedule {
        self.wakeup = Some(Box::new(changes));
        self.min_interval = min_interval;
        self
    }

    /// Doubles the delay after each consecutive error, from `min` to `max`.
    pub fn backoff(mut self, min: Duration, max: Duration) -> Schedule {
        assert!(
            min <= max,
            "the minimum backoff of `{}` exceeds its maximum",
            self.name
        );
        self.min_backoff = min;
        self.max_backoff = max;
        self
    }

    /// Lets a run outlast its term, for a task that watches leadership itself and must clean up.
    pub fn uncancellable(mut self) -> Schedule {
        self.is_cancellable = false;
        self
    }

    /// Drives the task until the replica stops.
    pub fn run<'a>(
        self,
        host: &'a Host,
        replica: &DiskHandle,
        task: &'a mut dyn Task,
    ) -> BoxFuture<'a, ()> {
        let driver = Driver::new(self, host, &replica.tasks);
        Box::pin(driver.run(replica.standing(), task))
    }

    /// Drives the task in the background, until the replica stops or the handle is aborted.
    pub fn spawn(
        self,
        host: &Host,
        replica: &DiskHandle,
        mut task: impl Task + 'static,
    ) -> TaskHandle {
        let own_host = host.clone();
        let replica = replica.clone();
        host.spawn(self.name, async move {
            self.run(&own_host, &replica, &mut task).await;
        })
    }
}

/// A `watch::Receiver` of any type.
trait Wakeup: Send + Sync {
    fn clear(&mut self);
    fn wait(&mut self) -> BoxFuture<'_, ()>;
}

impl<T: Send + Sync> Wakeup for watch::Receiver<T> {
    fn clear(&mut self) {
        self.mark_unchanged();
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if self.changed().await.is_err() {
                pending().await
            }
        })
    }
}

struct Driver<'a> {
    schedule: Schedule,
    host: &'a Host,
    entry: Entry,
    /// The delay after the next error.
    backoff: Duration,
}

impl<'a> Driver<'a> {
    fn new(schedule: Schedule, host: &'a Host, registry: &Registry) -> Driver<'a> {
        let name = match &schedule.instance {
            Some(instance) => format!("{}/{instance}", schedule.name),
            None => schedule.name.to_owned(),
        };
        Driver {
            entry: registry.register(name),
            backoff: schedule.min_backoff,
            schedule,
            host,
        }
    }

    async fn run(mut self, mut standing: watch::Receiver<Standing>, task: &mut dyn Task) {
        let is_leader_only = self.schedule.is_leader_only;
        // `wait_for` accepts the last value of a stopped replica.
        while standing.has_changed().is_ok() {
            let begun = standing.wait_for(|now| now.leads || !is_leader_only).await;
            let Ok(term) = begun.map(|now| now.term) else {
                return;
            };

            let is_over = |now: &Standing| is_leader_only && (!now.leads || now.term != term);
            let ended = async {
                // An error means that the replica has stopped, which also ends the term.
                let _ = standing.wait_for(is_over).await;
            };
            self.run_term(std::pin::pin!(ended), task).await;

            task.end_term();
            self.entry.stand_by();
            self.backoff = self.schedule.min_backoff;
        }
    }

    async fn run_term(&mut self, mut ended: impl Future + Unpin, task: &mut dyn Task) {
        self.entry.set_state(TaskState::Idle);
        let mut next = Next::After(self.schedule.initial_delay);

        while let First::Other(()) = first(&mut ended, self.wait(next)).await {
            if let Some(wakeup) = &mut self.schedule.wakeup {
                wakeup.clear();
            }
            self.entry.set_state(TaskState::Running);

            let result = if self.schedule.is_cancellable {
                match first(&mut ended, task.run()).await {
                    First::One(_) => return,
                    First::Other(result) => result,
                }
            } else {
                task.run().await
            };
            next = self.record(result);
        }
    }

    fn record(&mut self, result: TaskResult) -> Next {
        let backoff = std::mem::replace(&mut self.backoff, self.schedule.min_backoff);
        match result {
            Ok(next) => {
                self.entry.succeed(self.host.now());
                next
            }
            Err(error) => {
                self.entry.fail(self.host.now(), error.message);
                if error.retry_after.is_none() {
                    self.backoff = (backoff * 2).min(self.schedule.max_backoff);
                }
                Next::After(error.retry_after.unwrap_or(backoff))
            }
        }
    }

    async fn wait(&mut self, next: Next) {
        let timeout = match next {
            Next::Now => return,
            Next::After(delay) => return self.host.sleep(delay).await,
            Next::Idle => Some(self.schedule.period),
            Next::Within(timeout) => Some(timeout),
            Next::OnWakeup => None,
        };
        let woken = async {
            let Some(wakeup) = &mut self.schedule.wakeup else {
                return pending().await;
            };
            self.host.sleep(self.schedule.min_interval).await;
            wakeup.wait().await;
        };
        match timeout {
            Some(timeout) => drop(first(woken, self.host.sleep(timeout)).await),
            None => woken.await,
        }
    }
}

impl DiskHandle {
    /// Returns the status of this replica's background tasks, in the order in which they started.
    pub fn tasks(&self) -> Vec<TaskStatus> {
        self.tasks.statuses()
    }
}
