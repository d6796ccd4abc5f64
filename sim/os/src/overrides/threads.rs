//! The calls with which threads start, wait and end.

use super::{clocks::to_duration, fail_with};
use crate::{
    scheduler::{ROLE, Role, Thread, Wait, current_thread, wake},
    turn::ParkingStack,
};
use holdfast_sim::full::ProcessContext;
use libc::{c_int, c_long, c_void, pthread_attr_t, pthread_t, timespec};
use std::{
    cell::OnceCell,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
};
use tracing::dispatcher;

type Start = unsafe extern "C" fn(*mut c_void) -> *mut c_void;

/// Serves the waits and wakes of Rust's locks, channels and condition variables.
///
/// # Safety
/// The arguments must be valid for the system call.
pub(crate) unsafe fn futex(
    [address, operation, value, timeout, ..]: [c_long; 6],
) -> Option<c_long> {
    let is_wall_clock = operation as c_int & libc::FUTEX_CLOCK_REALTIME != 0;
    let operation = operation as c_int & libc::FUTEX_CMD_MASK;
    let address = address as usize;
    let value = value as u32;

    match (operation, ROLE.get()) {
        (libc::FUTEX_WAKE, Role::Simulator) => {
            // Threads outside the simulation may wait here too.
            let count = wake(address, value as usize);
            (count > 0).then_some(count as c_long)
        }
        (libc::FUTEX_WAKE, Role::Thread(thread)) => {
            let count = wake(address, value as usize);
            if count > 0 {
                thread.switch();
            }
            Some(count as c_long)
        }
        (libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET, Role::Thread(thread)) => {
            // SAFETY: the caller passes a futex, and a timeout or null.
            let (futex, timeout) = unsafe {
                let futex = AtomicU32::from_ptr(address as *mut u32);
                (futex, (timeout as *const timespec).as_ref())
            };
            if futex.load(Relaxed) != value {
                return Some(fail_with(libc::EAGAIN).into());
            }

            let deadline = timeout.map(to_duration).map(|time| {
                if operation == libc::FUTEX_WAIT {
                    thread.deadline_after(time)
                } else if is_wall_clock {
                    thread
                        .process
                        .clocks()
                        .to_monotonic(libc::CLOCK_REALTIME, time)
                } else {
                    time
                }
            });
            let is_woken = thread.wait(Wait { address, deadline });
            Some(if is_woken {
                0
            } else {
                fail_with(libc::ETIMEDOUT).into()
            })
        }
        _ => None,
    }
}

/// madsim's version rejects all threads, or warns of each. [`pthread_create`] decides instead.
#[unsafe(no_mangle)]
unsafe extern "C" fn holdfast_pthread_attr_init(attributes: *mut pthread_attr_t) -> c_int {
    type Original = unsafe extern "C" fn(*mut pthread_attr_t) -> c_int;
    // SAFETY: the argument is forwarded unchanged.
    unsafe { original!(pthread_attr_init as Original)(attributes) }
}

struct Launch {
    thread: &'static Thread,
    start: Start,
    argument: *mut c_void,
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    handle: *mut pthread_t,
    attributes: *const pthread_attr_t,
    start: Start,
    argument: *mut c_void,
) -> c_int {
    type Original =
        unsafe extern "C" fn(*mut pthread_t, *const pthread_attr_t, Start, *mut c_void) -> c_int;
    // SAFETY: libc's function has this type.
    let create = unsafe { original!(pthread_create as Original) };
    let process = match ROLE.get() {
        Role::Launcher(process) => process,
        Role::Thread(parent) => parent.process,
        _ if ProcessContext::current().is_some() => {
            eprintln!("a task of a `Host` cannot start a thread");
            return libc::EPERM;
        }
        // SAFETY: the arguments are forwarded unchanged.
        _ => return unsafe { create(handle, attributes, start, argument) },
    };

    let thread = process.add_thread();
    let launch = Box::new(Launch {
        thread,
        start,
        argument,
    });
    // SAFETY: `run_thread` takes a boxed `Launch`, and the other arguments are the caller's.
    let error = unsafe { create(handle, attributes, run_thread, Box::into_raw(launch).cast()) };
    if error != 0 {
        thread.remove();
        return error;
    }

    // SAFETY: a successful call has written the handle.
    thread.handle.store(unsafe { *handle }, Relaxed);
    thread.turn.await_lending();
    if let Some(parent) = current_thread() {
        parent.switch();
    }
    0
}

/// Ends a thread's last turn.
struct Exit {
    thread: &'static Thread,
    _stack: ParkingStack,
}

impl Drop for Exit {
    fn drop(&mut self) {
        self.thread.exit();
    }
}

thread_local! {
    /// Destructors of thread-local values run in reverse order, so this one, which is set first, runs last.
    static EXIT: OnceCell<Exit> = const { OnceCell::new() };
}

/// The entry point of a process's threads.
///
/// # Safety
/// `launch` must be a boxed [`Launch`].
unsafe extern "C" fn run_thread(launch: *mut c_void) -> *mut c_void {
    // SAFETY: the caller guarantees it.
    let launch = unsafe { Box::from_raw(launch.cast::<Launch>()) };
    let thread = launch.thread;
    let process = launch.thread.process;
    // SAFETY: this is the new thread, which its creator awaits.
    let stack = unsafe { thread.turn.lend() };
    ROLE.set(Role::Thread(thread));
    EXIT.with(|exit| {
        _ = exit.set(Exit {
            thread,
            _stack: stack,
        })
    });

    let seed = process.draw(usize::MAX) as u64;
    process.context.enter(seed, || {
        let _logs = process.logs.as_ref().map(dispatcher::set_default);
        // SAFETY: this is the call that the caller of `pthread_create` has requested.
        unsafe { (launch.start)(launch.argument) }
    })
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_join(handle: pthread_t, result: *mut *mut c_void) -> c_int {
    type Original = unsafe extern "C" fn(pthread_t, *mut *mut c_void) -> c_int;
    if let Some(thread) = current_thread()
        && let Some(other) = Thread::find(handle)
    {
        thread.wait(Wait {
            address: other.address(),
            deadline: None,
        });
    }
    // SAFETY: the arguments are forwarded unchanged.
    unsafe { original!(pthread_join as Original)(handle, result) }
}
