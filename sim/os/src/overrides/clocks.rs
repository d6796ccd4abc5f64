//! The calls that read the time, for `std::time` and everything built on it.

use crate::scheduler::current_process;
use holdfast_host::Moment;
use holdfast_sim::full::ProcessContext;
use libc::{c_int, c_void, clockid_t, timespec, timeval};
use std::time::{Duration, UNIX_EPOCH};

/// A reading of a machine's clocks.
pub(crate) struct Clocks {
    pub monotonic: Duration,
    /// The time since the Unix epoch.
    pub wall: Duration,
}

impl Clocks {
    /// The monotonic clock at the start of a run.
    pub const BOOT: Duration = Duration::from_secs(86_400);

    /// Reads a clock of the calling code. Returns `None` if it is not simulated.
    pub fn read_one(clock: clockid_t) -> Option<timespec> {
        let time = match clock {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => Clocks::read()?.wall,
            libc::CLOCK_MONOTONIC
            | libc::CLOCK_MONOTONIC_COARSE
            | libc::CLOCK_MONOTONIC_RAW
            | libc::CLOCK_BOOTTIME => Clocks::read()?.monotonic,
            _ => return None,
        };
        Some(timespec {
            tv_sec: time.as_secs() as _,
            tv_nsec: time.subsec_nanos().into(),
        })
    }

    /// Converts a time on `clock` to a reading of the monotonic clock.
    pub fn to_monotonic(&self, clock: clockid_t, time: Duration) -> Duration {
        match clock {
            libc::CLOCK_REALTIME => self
                .monotonic
                .saturating_add(time.saturating_sub(self.wall)),
            _ => time,
        }
    }

    /// Returns the clocks of the calling code, or `None` outside a simulation.
    fn read() -> Option<Clocks> {
        if let Some(process) = current_process() {
            return Some(process.clocks());
        }
        // A task of a `Host`, such as those of the Holdfast nodes.
        if let Some((now, wall)) = ProcessContext::current().and_then(|context| context.clocks()) {
            return Some(Clocks {
                monotonic: Clocks::BOOT + now.since(Moment::ORIGIN),
                wall: Duration::from_nanos(wall.as_nanos()),
            });
        }
        let (monotonic, wall) = ProcessContext::executor_clocks()?;
        Some(Clocks {
            monotonic,
            wall: wall.duration_since(UNIX_EPOCH).ok()?,
        })
    }
}

pub(crate) fn to_duration(time: &timespec) -> Duration {
    Duration::new(time.tv_sec.max(0) as u64, time.tv_nsec as u32)
}

/// Returns the real CPU time that the run has used.
pub(crate) fn cpu_time() -> Duration {
    let mut time = timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: the pointer is valid.
    unsafe { holdfast_clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut time) };
    to_duration(&time)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn holdfast_clock_gettime(clock: clockid_t, result: *mut timespec) -> c_int {
    type Original = unsafe extern "C" fn(clockid_t, *mut timespec) -> c_int;
    let Some(time) = Clocks::read_one(clock) else {
        // SAFETY: the arguments are forwarded unchanged.
        return unsafe { original!(clock_gettime as Original)(clock, result) };
    };

    // SAFETY: the caller passes a valid pointer.
    unsafe { result.write(time) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn holdfast_gettimeofday(result: *mut timeval, zone: *mut c_void) -> c_int {
    type Original = unsafe extern "C" fn(*mut timeval, *mut c_void) -> c_int;
    let Some(now) = Clocks::read().filter(|_| !result.is_null()) else {
        // SAFETY: the arguments are forwarded unchanged.
        return unsafe { original!(gettimeofday as Original)(result, zone) };
    };

    let time = timeval {
        tv_sec: now.wall.as_secs() as _,
        tv_usec: now.wall.subsec_micros().into(),
    };
    // SAFETY: the caller passes a valid pointer.
    unsafe { result.write(time) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn time(result: *mut libc::time_t) -> libc::time_t {
    let mut now = timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: the first pointer is valid, and the caller's is valid or null.
    unsafe {
        holdfast_clock_gettime(libc::CLOCK_REALTIME_COARSE, &mut now);
        if let Some(result) = result.as_mut() {
            *result = now.tv_sec;
        }
    }
    now.tv_sec
}
