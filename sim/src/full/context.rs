//! Lets a simulated process run on threads of its own, one at a time.

use super::{
    connection::Keepalive,
    disk::NodeDisk,
    entropy,
    gate::Gate,
    world::{World, reset_access_count},
};
use holdfast_host::{Moment, UnixTime};
use madsim::{runtime::Runtime, time::TimeHandle};
use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, TryLockError},
    time::{Duration, SystemTime},
};
use tracing::{Dispatch, dispatcher};

/// The identity of a process, which its tasks have implicitly.
#[derive(Clone)]
pub struct ProcessContext {
    world: World,
    gate: Arc<Gate>,
}

impl ProcessContext {
    /// Returns the process whose code is running on this thread.
    pub fn current() -> Option<ProcessContext> {
        entropy::current_process().map(|(world, gate)| ProcessContext { world, gate })
    }

    /// Runs `code` as part of the process, on a new thread whose entropy and hash seeds follow from `seed`. No other
    /// thread of the run may be running meanwhile.
    pub fn enter<T>(&self, seed: u64, code: impl FnOnce() -> T) -> T {
        // madsim serves a thread's entropy only within a runtime, whose spans would clutter the program's log.
        let silence = dispatcher::set_default(&Dispatch::none());
        Runtime::with_seed_and_config(seed, madsim::Config::default()).block_on(async {
            drop(silence);
            entropy::within(&self.world, &self.gate, "main", code)
        })
    }

    /// Reads madsim's monotonic and wall clocks, if this thread has them. They serve code that belongs to no process.
    pub fn executor_clocks() -> Option<(Duration, SystemTime)> {
        TimeHandle::try_current().map(|time| (time.elapsed(), time.now_time()))
    }

    /// Tells the detector of busy loops that this thread has waited.
    pub fn note_wait() {
        reset_access_count();
    }

    /// Reads the machine's clocks. Returns `None` if the world is locked, as when an allocator reads the time.
    pub fn clocks(&self) -> Option<(Moment, UnixTime)> {
        let node = self.gate.node;
        self.world
            .unless_locked(|core| (core.node_now(node), core.node_unix_time(node)))
    }

    /// Returns whether the process has not ended. It may be paused.
    pub fn is_alive(&self) -> bool {
        self.gate.is_alive()
    }

    /// Returns whether the power has failed during a disk job, so that the machine is about to stop.
    pub fn is_losing_power(&self) -> bool {
        self.world
            .with(|core| core.nodes[self.gate.node as usize].power_failing)
    }

    /// Makes the end of the process leak its tasks, so that their destructors do not run.
    pub fn skip_destructors(&self) {
        self.gate.skip_destructors();
    }
}

/// The calls of an operating system that a [`Host`](holdfast_host::Host) does not offer.
impl ProcessContext {
    /// Runs `job` on the machine's disk. Returns the true time at which the device completes it, or `None` if the machine
    /// is losing power.
    pub fn run_disk_job(&self, job: impl FnOnce(&mut NodeDisk<'_>)) -> Option<Duration> {
        if self.is_losing_power() {
            return None;
        }
        NodeDisk::run(&self.world, &self.gate, job).map(Duration::from_nanos)
    }

    /// Returns whether the calling code is a part of a disk job, which has locked the disk.
    pub fn is_in_disk_job(&self) -> bool {
        let disk = self
            .world
            .with(|core| core.nodes[self.gate.node as usize].disk.clone());
        matches!(disk.try_lock(), Err(TryLockError::WouldBlock))
    }

    /// Returns the address from which the machine sends to `to`.
    pub fn source_ip(&self, to: IpAddr) -> IpAddr {
        self.world.with(|core| core.source_ip(self.gate.node, to))
    }

    /// Sends a datagram from the socket at `bound` to every machine, including this one.
    pub fn broadcast(&self, bound: SocketAddr, bytes: &[u8], to: SocketAddr) -> io::Result<()> {
        self.world.with(|core| {
            let last = core.nodes.len() as u32 - 1;
            core.send_to_nodes(self.gate.node, bound, bytes, to, 0..=last)
        })
    }

    /// Turns keepalive on or off for the stream with these addresses, if it is open.
    pub fn set_keepalive(&self, local: SocketAddr, remote: SocketAddr, options: Option<Keepalive>) {
        self.world.with(|core| {
            if let Some((key, end)) = core.connections.find(self.gate.node, local, remote) {
                core.set_keepalive(key, end, options);
            }
        });
    }

    /// Resets the stream with these addresses, if it is open. Its handle may then only be dropped.
    pub fn reset(&self, local: SocketAddr, remote: SocketAddr) {
        self.world.with(|core| {
            if let Some((key, end)) = core.connections.find(self.gate.node, local, remote) {
                core.abandon(key, end);
            }
        });
    }
}
