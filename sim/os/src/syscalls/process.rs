//! The calls of time, scheduling, entropy and identity.

use super::Call;
use crate::{
    kernel::{Error, Result},
    overrides::{Clocks, to_duration},
    scheduler::{Process, Thread},
};
use libc::c_char;

/// Returns whether a `clock_gettime` is for a clock that is not simulated, such as that of CPU time.
pub(super) fn is_real_clock(call: &Call) -> bool {
    Clocks::read_one(call.int(0)).is_none()
}

pub(super) fn read_clock(call: &Call) -> Result<usize> {
    let time = Clocks::read_one(call.int(0)).ok_or(Error::Errno(libc::EINVAL))?;
    call.pointer(1).write(time).map(|()| 0)
}

/// `nanosleep` and `clock_nanosleep`.
pub(super) fn sleep(thread: &Thread, call: &Call) -> Result<usize> {
    let time = |index| call.pointer(index).read().map(|time| to_duration(&time));
    let deadline = if call.number == libc::SYS_nanosleep {
        thread.deadline_after(time(0)?)
    } else if call.int(1) & libc::TIMER_ABSTIME == 0 {
        thread.deadline_after(time(2)?)
    } else {
        thread.process.clocks().to_monotonic(call.int(0), time(2)?)
    };
    thread.sleep_until(Some(deadline));
    Ok(0)
}

pub(super) fn yield_turn(thread: &Thread) -> Result<usize> {
    thread.process.count_spin();
    thread.switch();
    Ok(0)
}

pub(super) fn fill_randomly(process: &Process, call: &Call) -> Result<usize> {
    let buffer = call.pointer(0).slice_mut::<u8>(call.size(1))?;
    buffer.fill_with(|| process.draw(256) as u8);
    Ok(buffer.len())
}

/// Accepts a signal handler, which is never called: a machine gets no signals.
pub(super) fn handle_signal(call: &Call) -> Result<usize> {
    let previous = call.pointer(2);
    if !previous.is_null() {
        // The kernel's `struct sigaction`, with the default action.
        previous.write([0_usize; 4])?;
    }
    Ok(0)
}

/// `uname`.
pub(super) fn describe_system(process: &Process, call: &Call) -> Result<usize> {
    let set = |field: &mut [c_char; 65], text: &str| {
        for (character, byte) in field[..64].iter_mut().zip(text.bytes()) {
            *character = byte as c_char;
        }
    };
    call.pointer(0).fill(|system: &mut libc::utsname| {
        set(&mut system.sysname, "Linux");
        set(&mut system.nodename, &process.machine.name);
        set(&mut system.release, "6.1.0");
        set(&mut system.machine, std::env::consts::ARCH);
    })?;
    Ok(0)
}
