//! A machine, and what its threads report to the simulator's thread.

use crate::lock;
use holdfast_host::Host;
use holdfast_sim::full::World;
use std::sync::{Arc, Mutex, MutexGuard, mpsc};

/// A machine that runs a user's program.
#[derive(Clone)]
pub struct Machine {
    /// The world of the run.
    pub world: World,
    /// The host of the machine's process.
    pub host: Host,
    /// The host name.
    pub name: String,
    /// The machine's number in the world.
    pub number: u32,
    /// What its threads have reported.
    pub outbox: Arc<Mutex<Outbox>>,
}

/// The failure, jobs and exit that a process's threads report to the simulator's thread.
#[derive(Default)]
pub struct Outbox {
    /// The property and message of the first failure.
    pub failure: Option<(&'static str, String)>,
    /// The jobs that wait for the simulator's thread.
    pub jobs: Vec<Box<dyn FnOnce() + Send>>,
    /// Whether the program has returned.
    pub has_exited: bool,
}

impl Machine {
    /// Returns whether it is a client, which the plan's faults do not target.
    pub fn is_client(&self) -> bool {
        self.number >= self.world.plan().nodes
    }

    /// Fails the run once all threads wait, unless the machine has lost power.
    pub fn fail(&self, property: &'static str, message: String) {
        self.outbox().failure.get_or_insert((property, message));
    }

    /// Runs `job` on the simulator's thread, which alone can start and kill processes. No simulated time passes.
    pub fn on_simulator<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> T {
        let (sender, receiver) = mpsc::channel();
        self.outbox()
            .jobs
            .push(Box::new(move || _ = sender.send(job())));
        receiver.recv().expect("the simulator runs every job")
    }

    /// Locks the outbox.
    pub fn outbox(&self) -> MutexGuard<'_, Outbox> {
        lock(&self.outbox)
    }
}
