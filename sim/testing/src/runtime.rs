//! Runs a tokio runtime as the process of a simulated machine.
//!
//! The runtime has one thread and a paused clock. Once per simulated millisecond, which is the resolution of tokio's
//! timers, it runs until all of its tasks wait. Its clock thus follows the machine's, and it stops with the process.
#![allow(
    clippy::disallowed_methods,
    reason = "this runtime's clock is simulated"
)]

use holdfast_host::{BoxFuture, Host};
use holdfast_sim::full::World;
use std::{cell::RefCell, panic, time::Duration};
use tokio::{runtime::Builder, time};

const TICK: Duration = Duration::from_millis(1);

/// A machine that runs tokio code.
#[derive(Clone)]
pub(crate) struct Machine {
    pub world: World,
    pub host: Host,
    pub number: u32,
    /// The number of nodes in the cluster.
    pub nodes: u32,
}

thread_local! {
    /// The machine whose runtime is running.
    static CURRENT: RefCell<Option<Machine>> = const { RefCell::new(None) };
    /// The first panic on that machine.
    static PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Returns the machine whose code is running.
pub(crate) fn current() -> Machine {
    let machine = CURRENT.with_borrow(Clone::clone);
    machine.expect("call this in the future of `Sim::machine` or `Sim::client`")
}

/// Records the panics of machines, including those that tokio catches in a task.
pub(crate) fn record_panics() {
    let previous = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        previous(info);
        if CURRENT.with_borrow(Option::is_none) {
            return;
        }

        let message = info.payload_as_str().unwrap_or("panic without a message");
        let mut message = Vec::from_iter(message.lines().map(str::trim)).join("; ");
        if message.contains("IO is disabled") {
            message = "tokio's sockets are not simulated: use `holdfast_testing::net`".to_owned();
        }
        if let Some(location) = info.location() {
            message += &format!(" ({location})");
        }
        PANIC.set(PANIC.take().or(Some(message)));
    }));
}

/// Runs `main` and the tasks that it spawns, until it returns.
pub(crate) async fn run(machine: Machine, main: BoxFuture<'static, ()>) {
    let mut builder = Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build();
    let runtime = runtime.expect("a runtime without I/O needs no resources");
    let origin = runtime.block_on(async { time::Instant::now() });
    let main = runtime.spawn(main);

    let started = machine.host.now();
    while !main.is_finished() {
        let elapsed = Duration::from_millis(machine.host.now().since(started).as_millis() as u64);
        CURRENT.set(Some(machine.clone()));
        runtime.block_on(tick(origin + elapsed));
        CURRENT.set(None);

        if let Some(message) = PANIC.take() {
            return machine
                .world
                .fail("no-panic", message, Some(machine.number));
        }
        let next = started.saturating_add(elapsed + TICK);
        machine.host.clock.sleep_until(next).await;
    }
}

/// Runs all tasks that are ready at `now`.
async fn tick(now: time::Instant) {
    // The process may have been paused, and then sees its clock jump.
    let lag = now.saturating_duration_since(time::Instant::now());
    if !lag.is_zero() {
        time::advance(lag).await;
    }
    // A paused clock advances only when no task can run.
    time::sleep_until(now + TICK).await;
}
