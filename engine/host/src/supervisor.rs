//! Confines a panic to the request or service that owns the task.
//!
//! The simulator runs without a supervisor, so that every panic fails its seed.

use crate::{
    BoxFuture, Host, Job, Probe, TaskHandle, Tasks, contain, contained, is_contained, race::first,
    resume_panic,
};
use std::{
    any::Any,
    collections::BTreeMap,
    future::{Future, poll_fn},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};
use tokio::sync::watch;

/// The unit that fails when a task panics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// One request, stream or connection. Only the task ends.
    Request,
    /// A service. All its tasks end, and it is [stopped](Supervisor::stopped).
    Service(&'static str),
    /// The process. The panic is not [contained](crate::contained).
    Process,
}

/// Tracks the services that a panic has stopped. Clones share that state.
///
/// ```
/// use holdfast_host::{Owner, Supervisor, tokio_host};
///
/// let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
/// let host = tokio_host::host(".".into(), runtime.handle().clone());
/// let host = Supervisor::attach(&host, |_task| Owner::Service("mail"));
///
/// runtime.block_on(host.spawn("mail-send", async { panic!("no recipient") }));
/// assert!(host.is_stopped("mail"));
/// ```
#[derive(Clone)]
pub struct Supervisor {
    tasks: Arc<dyn Tasks>,
    owner: Arc<dyn Fn(&str) -> Owner + Send + Sync>,
    stopped: watch::Sender<BTreeMap<String, String>>,
}

impl Supervisor {
    /// Returns a host whose tasks are supervised. `owner` maps the name of a task to its owner.
    pub fn attach(host: &Host, owner: impl Fn(&str) -> Owner + Send + Sync + 'static) -> Host {
        let supervisor = Supervisor {
            tasks: host.tasks.clone(),
            owner: Arc::new(owner),
            stopped: watch::Sender::default(),
        };
        Host {
            tasks: Arc::new(supervisor),
            ..host.clone()
        }
    }

    /// Stops the service that owns `name`, or else the service of that name. The first reason is kept.
    pub fn stop(&self, name: &str, reason: &str) {
        let service = match (self.owner)(name) {
            Owner::Service(service) => service,
            Owner::Request | Owner::Process => name,
        };
        self.stopped.send_if_modified(|stopped| {
            let is_new = !stopped.contains_key(service);
            if is_new {
                tracing::error!(service, reason, "service stopped");
                stopped.insert(service.to_owned(), reason.to_owned());
            }
            is_new
        });
    }

    /// Returns the stopped services, each with its reason.
    pub fn stopped(&self) -> BTreeMap<String, String> {
        self.stopped.borrow().clone()
    }

    /// Returns the number of panics that this process has contained.
    pub fn panics(&self) -> u64 {
        contain::panics()
    }

    /// Runs a task of `service` until it returns or the service stops. A panic stops the service, and is returned.
    pub async fn run(
        &self,
        service: &str,
        name: &str,
        task: BoxFuture<'_, ()>,
    ) -> Result<(), String> {
        let mut changes = self.stopped.subscribe();
        let stop = async {
            let _ = changes.wait_for(|all| all.contains_key(service)).await;
        };
        let task = Box::pin(async {
            first(stop, task).await;
        });
        let ended = Contained(Some(task)).await;
        ended.inspect_err(|panic| self.stop(service, &format!("task `{name}` panicked: {panic}")))
    }
}

impl Tasks for Supervisor {
    fn spawn(&self, name: &'static str, future: BoxFuture<'static, ()>) -> TaskHandle {
        let task: BoxFuture<'static, ()> = match (self.owner)(name) {
            Owner::Process => future,
            Owner::Request => {
                let task = Contained(Some(future));
                Box::pin(async { task.await.unwrap_or_else(|panic| resume_panic(panic)) })
            }
            Owner::Service(service) => {
                let supervisor = self.clone();
                Box::pin(async move {
                    let ended = supervisor.run(service, name, future).await;
                    ended.unwrap_or_else(|panic| resume_panic(panic));
                })
            }
        };
        self.tasks.spawn(name, task)
    }

    fn blocking(&self, job: Job) -> BoxFuture<'static, ()> {
        self.tasks.blocking(contained_like_caller(job))
    }

    fn inline(&self, job: Job) -> BoxFuture<'static, ()> {
        self.tasks.inline(contained_like_caller(job))
    }

    fn parallelism(&self) -> usize {
        self.tasks.parallelism()
    }

    fn compute(&self, work: &mut dyn FnMut()) {
        self.tasks.compute(work);
    }

    fn extension(&self) -> Option<&dyn Any> {
        self.tasks.extension()
    }

    fn supervisor(&self) -> Option<&Supervisor> {
        Some(self)
    }

    fn probe(&self) -> Option<&dyn Probe> {
        self.tasks.probe()
    }
}

/// Contains a job's panic if the caller's are contained. The job may run on another thread, and its panic propagates.
fn contained_like_caller(job: Job) -> Job {
    if !is_contained() {
        return job;
    }
    Box::new(|disk| contained(|| job(disk)).unwrap_or_else(|panic| resume_panic(panic)))
}

/// A task whose panics are contained, including those in its destructors.
struct Contained<'a>(Option<BoxFuture<'a, ()>>);

impl Future for Contained<'_> {
    type Output = Result<(), String>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let task = self.0.as_mut().expect("the task is present until drop");
        contained(|| task.as_mut().poll(cx))?.map(Ok)
    }
}

impl Drop for Contained<'_> {
    fn drop(&mut self) {
        // The panic hook has already logged it, and the task has ended either way.
        let _ = contained(|| self.0 = None);
    }
}

impl Host {
    /// Returns the supervisor of this host's tasks, if it has one.
    pub fn supervisor(&self) -> Option<&Supervisor> {
        self.tasks.supervisor()
    }

    /// Returns true if a panic has stopped this service.
    pub fn is_stopped(&self, service: &str) -> bool {
        self.supervisor()
            .is_some_and(|supervisor| supervisor.stopped.borrow().contains_key(service))
    }

    /// Runs `future`. With a [`Supervisor`], a panic is returned as an error message; without one, it propagates.
    pub fn isolate<F: Future + Unpin>(
        &self,
        mut future: F,
    ) -> impl Future<Output = Result<F::Output, String>> + use<F> {
        let is_supervised = self.supervisor().is_some();
        poll_fn(move |cx| {
            let mut poll = || Pin::new(&mut future).poll(cx);
            let polled = if is_supervised {
                contained(poll)?
            } else {
                poll()
            };
            polled.map(Ok)
        })
    }
}
