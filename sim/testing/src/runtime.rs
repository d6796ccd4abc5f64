//! Runs a program on a multi-threaded tokio runtime, as the process of a simulated machine.
#![allow(
    clippy::disallowed_methods,
    reason = "this runtime's threads and clock are simulated"
)]

use holdfast_host::{BoxFuture, Job, Moment, Probe, Sleep, TaskHandle, Tasks};
use holdfast_os::{Machine, Process, STACK_BYTES, current_process};
use std::{future::poll_fn, panic, sync::Arc, task::Poll};
use tokio::runtime::Builder;

const MAX_WORKERS: usize = 3;

/// Returns the machine whose code is running.
pub(crate) fn current() -> &'static Machine {
    let process = current_process();
    let process = process.expect("call this in the future of `Sim::machine` or `Sim::client`");
    &process.machine
}

/// Records the panics of machines, including those that tokio catches in a task.
pub(crate) fn record_panics() {
    let previous = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        previous(info);
        let Some(process) = current_process() else {
            return;
        };

        let message = info.payload_as_str().unwrap_or("panic without a message");
        let mut message = Vec::from_iter(message.lines().map(str::trim)).join("; ");
        if let Some(location) = info.location() {
            message += &format!(" ({location})");
        }
        process.machine.fail("no-panic", message);
    }));
}

/// Runs `main` and the tasks that it spawns, until it returns.
pub(crate) async fn run(mut machine: Machine, main: BoxFuture<'static, ()>) {
    machine.host.tasks = Arc::new(HostTasks(machine.host.tasks));
    let process = Process::start(machine, move || block_on(main));
    let machine = &process.machine;
    let mut timer: Option<(Moment, Sleep)> = None;

    poll_fn(|cx| {
        loop {
            let deadline = process.run(cx.waker());
            let outbox = std::mem::take(&mut *machine.outbox());
            // Without power, a disk job sees errors that a real program never gets to see.
            if let Some((property, message)) = outbox.failure
                && !process.context.is_losing_power()
            {
                machine.world.fail(property, message, Some(machine.number));
                return Poll::Ready(());
            }
            if outbox.has_exited {
                return Poll::Ready(());
            }
            if !outbox.jobs.is_empty() {
                outbox.jobs.into_iter().for_each(|job| job());
                continue;
            }

            if timer.as_ref().map(|(at, _)| *at) != deadline {
                timer = deadline.map(|at| (at, machine.host.clock.sleep_until(at)));
            }
            let Some((_, sleep)) = &mut timer else {
                return Poll::Pending;
            };
            std::task::ready!(sleep.as_mut().poll(cx));
            timer = None;
        }
    })
    .await;
}

/// Does what `#[tokio::main]` does.
fn block_on(main: BoxFuture<'static, ()>) {
    let process = current_process().expect("this is the first thread of a process");
    let runtime = Builder::new_multi_thread()
        .worker_threads(1 + process.draw(MAX_WORKERS))
        .thread_name(process.machine.name.clone())
        .thread_stack_size(STACK_BYTES)
        .enable_all()
        .build()
        .expect("simulated descriptors are unlimited");

    // The tasks that a worker spawns run in another order than those of the main thread.
    if process.draw(2) == 0 {
        runtime.block_on(main);
    } else if runtime.block_on(runtime.spawn(main)).is_err() {
        return;
    }
    drop(runtime);
    process.machine.outbox().has_exited = true;
}

/// The tasks of a machine's [`Host`]. They run on the simulator's thread, which must also spawn them.
struct HostTasks(Arc<dyn Tasks>);

impl Tasks for HostTasks {
    fn spawn(&self, name: &'static str, future: BoxFuture<'static, ()>) -> TaskHandle {
        let tasks = self.0.clone();
        let spawn = move || tasks.spawn(name, future);
        match current_process() {
            Some(process) => process.machine.on_simulator(spawn),
            None => spawn(),
        }
    }

    fn blocking(&self, job: Job) -> BoxFuture<'static, ()> {
        self.0.blocking(job)
    }

    fn probe(&self) -> Option<&dyn Probe> {
        self.0.probe()
    }
}
