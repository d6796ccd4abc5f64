//! Warns about long-running runs.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

/// A guard that marks a run as active until it is dropped. The simulator cannot interrupt a machine that loops without
/// yielding, so it prints a warning instead.
pub(crate) struct Watched(u64);

/// Active runs by seed: their count, the start time of the first, and whether a warning was printed.
static WATCHED: Mutex<BTreeMap<u64, (u32, Instant, bool)>> = Mutex::new(BTreeMap::new());
/// The duration after which a warning is printed.
const WARN_AFTER: Duration = Duration::from_secs(15);

impl Watched {
    #[allow(clippy::disallowed_methods, reason = "somebody waits for this")]
    pub(crate) fn new(seed: u64) -> Watched {
        let mut watched = WATCHED.lock().unwrap_or_else(PoisonError::into_inner);
        watched.entry(seed).or_insert((0, Instant::now(), false)).0 += 1;
        Watched(seed)
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        let mut watched = WATCHED.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((count, ..)) = watched.get_mut(&self.0) {
            *count -= 1;
            if *count == 0 {
                watched.remove(&self.0);
            }
        }
    }
}

/// Prints a warning for each long-running run.
#[allow(
    clippy::disallowed_methods,
    reason = "nothing simulated runs on this thread"
)]
pub(crate) fn watch() {
    loop {
        std::thread::sleep(Duration::from_secs(1));
        let mut watched = WATCHED.lock().unwrap_or_else(PoisonError::into_inner);
        for (seed, (_, since, has_warned)) in &mut *watched {
            if !*has_warned && since.elapsed() > WARN_AFTER {
                *has_warned = true;
                eprintln!(
                    "seed {seed} has been running for {} s: either it has many events, or a machine is in an infinite \
                     loop or blocks its thread",
                    WARN_AFTER.as_secs()
                );
            }
        }
    }
}
