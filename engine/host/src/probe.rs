//! Fault points: places in production code where a simulator may delay a task, fail an operation or start a fault.
//!
//! They play the role of FoundationDB's `BUGGIFY`. A production host has no [`Probe`], so each costs one virtual call.

use crate::{Host, Moment};
use std::{net::IpAddr, time::Duration};

/// A simulator's view into one process.
pub trait Probe: Send + Sync {
    /// Reports that the current task has reached a fault point, and returns what must happen there.
    fn reach(&self, point: &'static str) -> Injection;

    /// Reports that this process has responded to a request for `operation`.
    fn served(&self, operation: &'static str, status: u16);

    /// Reports that a request which this process sent at `sent_at` has ended. `describe` formats it with its result.
    fn called(&self, sent_at: Moment, describe: &dyn Fn() -> String);

    /// Returns the data version that this process must report to its peers, if it stands in for an older release.
    fn data_version(&self) -> Option<u32>;

    /// Returns whether an SQL statement of a replicated command must fail. `position` counts the command's statements, and
    /// `attempt` the times that the command was rolled back after such a failure. Both start at 0.
    fn fails_statement(&self, _sql: &'static str, _position: u32, _attempt: u32) -> bool {
        false
    }

    /// Returns the time for which a message of this Raft group from `peer` must be withheld, if the group is stalled.
    fn group_stall(&self, _group: u64, _peer: IpAddr) -> Option<Duration> {
        None
    }
}

/// The effect of a fault point on the task that reaches it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Injection {
    /// The task continues.
    None,
    /// The task sleeps first.
    Delay(Duration),
    /// The operation fails.
    Error,
}

/// The error that a simulator has injected at a fault point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InjectedError;

impl Host {
    /// Returns the simulator's probe, or `None` in production.
    pub fn probe(&self) -> Option<&dyn Probe> {
        self.tasks.probe()
    }

    /// Marks an event that a simulator may answer with a fault, such as a crash of this process.
    pub fn event_point(&self, point: &'static str) {
        if let Some(probe) = self.probe() {
            probe.reach(point);
        }
    }

    /// Like [`event_point`](Host::event_point), where the simulator may also delay the task.
    pub async fn delay_point(&self, point: &'static str) {
        // There is no operation to fail.
        let _ = self.fault_point(point).await;
    }

    /// Like [`delay_point`](Host::delay_point), where the simulator may also fail the operation.
    ///
    /// ```
    /// # async fn send() -> std::io::Result<()> { Ok(()) }
    /// async fn notify(host: &holdfast_host::Host) -> std::io::Result<()> {
    ///     host.fault_point("notify").await.map_err(|_| std::io::ErrorKind::TimedOut)?;
    ///     send().await
    /// }
    /// ```
    pub async fn fault_point(&self, point: &'static str) -> Result<(), InjectedError> {
        match self.probe().map(|probe| probe.reach(point)) {
            None | Some(Injection::None) => Ok(()),
            Some(Injection::Delay(delay)) => {
                self.sleep(delay).await;
                Ok(())
            }
            Some(Injection::Error) => Err(InjectedError),
        }
    }
}
