//! Functions for the code on a simulated machine. They panic if they are called anywhere else.

use crate::runtime::current;
use holdfast_host::Host;
use holdfast_sim::full::ClientSteps;
use std::{fmt::Display, time::Duration};

/// Returns this machine's wall clock, disk, datagram sockets and random numbers.
pub fn host() -> Host {
    current().host.clone()
}

/// Adds a line to the description of a failing run.
pub fn note(text: impl Display) {
    let world = &current().world;
    world.log_call(world.now(), || text.to_string());
}

/// Waits until all faults have ended and all machines have been restarted.
pub async fn faults_ended() {
    let world = &current().world;
    // Machines restart at the horizon, and run their first tasks within that instant.
    let end = world.horizon() + Duration::from_micros(1);
    world.sleep_until(end).await;
}

/// Returns the steps of a client's workload. They are `interval` apart on average, and end with the faults. Shrinking
/// removes the steps that a failure does not need.
///
/// # Panics
/// Panics unless a [client](crate::Sim::client) calls it. A client must call it only once.
pub fn steps(interval: Duration) -> Steps {
    let machine = current();
    assert!(
        machine.is_client(),
        "only a client has steps: a machine may restart"
    );
    let interval_ms = (interval.as_millis() as u64).max(1);
    Steps(machine.world.steps(1..2 * interval_ms))
}

/// See [`steps`].
pub struct Steps(ClientSteps);

impl Steps {
    /// Waits for the next step, and returns its number. It does not change when other steps are removed, so it suits as
    /// an id. Returns `None` once the faults have ended.
    pub async fn next(&mut self) -> Option<u64> {
        self.0.next().await?;
        Some(u64::from(self.0.number()) + 1)
    }
}
