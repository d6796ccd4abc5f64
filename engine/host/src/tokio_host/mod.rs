//! The production host: the operating system, accessed through tokio.
//!
//! This is the only module in `engine/` that may read a clock, open a socket or file, or get entropy from the system.
//! It adds to tokio and `std` only what the contracts require: sleeps complete at the first poll after their deadline,
//! task handles can be polled after completion, file ids are never reused, and once a file's sync has failed, all later
//! syncs fail.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod clock;
mod disk;
mod limits;
mod network;
mod reclaim;
mod tasks;

use crate::{Entropy, Host};
use disk::Durability;
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use std::{path::PathBuf, sync::Arc};
use tokio::runtime::Handle;

pub use limits::{available_cores, make_files_private, memory_limit, raise_open_files};

/// Yields to other threads. Long jobs call it periodically; it has no effect on a simulation.
pub fn yield_thread() {
    std::thread::yield_now();
}

/// Creates a host on this operating system, with relative paths resolved against `root`.
///
/// Tasks, timers and sockets belong to `runtime`, which must have its I/O and time drivers enabled and must outlive all
/// use of the host. The host's futures can be polled on any thread, even outside the runtime. `root` is not created; to
/// create it, call [`Disk::create_dir`](crate::Disk::create_dir) with the empty path.
///
/// Two hosts share only the operating system: each has its own clock origin and file ids, and their locks are mutually
/// exclusive. Open files are closed when the last clone of the host is dropped.
pub fn host(root: PathBuf, runtime: Handle) -> Host {
    with_durability(root, runtime, Durability::Synced)
}

/// Creates a host for temporary files, on which a sync is a no-op.
///
/// Its writes have no durability guarantee. It is for programs that keep their data in a temporary directory that they
/// remove themselves.
pub fn scratch_host(root: PathBuf, runtime: Handle) -> Host {
    with_durability(root, runtime, Durability::None)
}

fn with_durability(root: PathBuf, runtime: Handle, durability: Durability) -> Host {
    Host {
        clock: Arc::new(clock::TokioClock::start(runtime.clone())),
        network: Arc::new(network::TokioNetwork::new(runtime.clone())),
        tasks: Arc::new(tasks::TokioTasks::new(runtime, root, durability)),
        entropy: Arc::new(OsEntropy),
    }
}

/// Seeds generators from the operating system. The purpose matters only in simulation.
struct OsEntropy;

impl Entropy for OsEntropy {
    fn rng(&self, _purpose: &str) -> ChaCha8Rng {
        ChaCha8Rng::try_from_rng(&mut rand::rngs::SysRng).expect("the system provides entropy")
    }
}
