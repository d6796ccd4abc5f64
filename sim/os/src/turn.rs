//! The permission to run, which threads pass to each other.

use crate::{
    abort_run,
    overrides::{cpu_time, original_syscall},
};
use libc::{FUTEX_PRIVATE_FLAG, FUTEX_WAIT, FUTEX_WAKE, c_int, c_long, timespec};
use std::{
    io, ptr,
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

const EMPTY: u32 = 0;
const GRANTED: u32 = 1;
/// The owner waits in the kernel.
const AWAITED: u32 = 2;

/// The real time between two checks for progress.
const CHECK_INTERVAL: timespec = timespec {
    tv_sec: 5,
    tv_nsec: 0,
};
/// A run that uses less CPU time between two checks has not made progress.
const MIN_PROGRESS: Duration = Duration::from_millis(1);

/// The turn of one thread.
pub(crate) struct Turn(AtomicU32);

impl Turn {
    pub const fn new() -> Turn {
        Turn(AtomicU32::new(EMPTY))
    }

    /// Lets the owner run. The caller must not touch shared state until it has taken its own turn again.
    pub fn give(&self) {
        if self.0.swap(GRANTED, Ordering::Release) == AWAITED {
            self.futex(FUTEX_WAKE, 1, None);
        }
    }

    /// Waits for the turn.
    pub fn take(&self) {
        self.take_within(None);
    }

    /// Like [`take`](Self::take), but ends the run if the thread that has the turn is blocked in the real kernel.
    pub fn take_or_abort(&self, machine: &str) {
        let mut previous = None;
        // One idle interval may be a suspension of the whole test.
        let mut idle_intervals = 0;
        while !self.take_within(Some(&CHECK_INTERVAL)) {
            let used = cpu_time();
            let is_idle = previous.is_some_and(|previous| used - previous < MIN_PROGRESS);
            idle_intervals = if is_idle { idle_intervals + 1 } else { 0 };
            previous = Some(used);
            if idle_intervals == 2 {
                abort_run(&format!(
                    "{machine} is blocked in a call that is not simulated, such as a read from standard input or a C library's lock"
                ));
            }
        }
    }

    /// Returns false after the timeout.
    fn take_within(&self, timeout: Option<&timespec>) -> bool {
        while self.0.swap(AWAITED, Ordering::Acquire) != GRANTED {
            let result = self.futex(FUTEX_WAIT, AWAITED, timeout);
            if result < 0 && io::Error::last_os_error().kind() == io::ErrorKind::TimedOut {
                return false;
            }
        }
        // No other thread runs now, so none can give the turn meanwhile.
        self.0.store(EMPTY, Ordering::Relaxed);
        true
    }

    fn futex(&self, operation: c_int, value: u32, timeout: Option<&timespec>) -> c_long {
        let operation = operation | FUTEX_PRIVATE_FLAG;
        let timeout = timeout.map_or(ptr::null(), ptr::from_ref);
        #[allow(unsafe_code, reason = "the standard library's waits are simulated")]
        // SAFETY: both pointers are valid during the call.
        unsafe {
            original_syscall()(libc::SYS_futex, self.0.as_ptr(), operation, value, timeout)
        }
    }
}
