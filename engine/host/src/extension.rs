//! Attaches a value to a host, so that every user of the host can reach it.

use crate::{BoxFuture, Host, Job, Probe, Supervisor, TaskHandle, Tasks};
use std::{any::Any, sync::Arc};

struct Extended<T> {
    tasks: Arc<dyn Tasks>,
    value: T,
}

impl<T: Any + Send + Sync> Tasks for Extended<T> {
    fn spawn(&self, name: &'static str, future: BoxFuture<'static, ()>) -> TaskHandle {
        self.tasks.spawn(name, future)
    }

    fn blocking(&self, job: Job) -> BoxFuture<'static, ()> {
        self.tasks.blocking(job)
    }

    fn inline(&self, job: Job) -> BoxFuture<'static, ()> {
        self.tasks.inline(job)
    }

    fn parallelism(&self) -> usize {
        self.tasks.parallelism()
    }

    fn compute(&self, work: &mut dyn FnMut()) {
        self.tasks.compute(work);
    }

    fn supervisor(&self) -> Option<&Supervisor> {
        self.tasks.supervisor()
    }

    fn probe(&self) -> Option<&dyn Probe> {
        self.tasks.probe()
    }

    fn extension(&self) -> Option<&dyn Any> {
        Some(&self.value)
    }
}

impl Host {
    /// Returns a host whose [extension](Host::extension) is `value`.
    #[must_use]
    pub fn with_extension(&self, value: impl Any + Send + Sync) -> Host {
        let tasks = self.tasks.clone();
        Host {
            tasks: Arc::new(Extended { tasks, value }),
            ..self.clone()
        }
    }

    /// Returns the value that was last attached to this host, if it has this type.
    pub fn extension<T: Any>(&self) -> Option<&T> {
        self.tasks.extension()?.downcast_ref()
    }
}
