//! Process ids, exits and child processes.

use crate::{abort_run, scheduler::current_process, syscalls::CHILD_PROCESSES};
use libc::{c_int, c_void, pid_t};

/// The id before that of a machine's first process.
const BASE_ID: pid_t = 100;

/// Programs put their id in file names, so it must be the same in every run. The system call stays real, because libc
/// sends signals with it.
#[unsafe(no_mangle)]
unsafe extern "C" fn getpid() -> pid_t {
    match current_process().map(|process| &process.machine) {
        Some(machine) => BASE_ID + machine.world.incarnation(machine.number) as pid_t,
        // SAFETY: the function has no arguments.
        None => unsafe { original!(getpid as unsafe extern "C" fn() -> pid_t)() },
    }
}

/// The standard library lets only one thread ever exit, so this cannot end a machine's process alone.
#[unsafe(no_mangle)]
unsafe extern "C" fn exit(status: c_int) -> ! {
    if let Some(process) = current_process() {
        abort_run(&format!(
            "`exit({status})` on {} is not simulated: return from the machine's future instead",
            process.machine.name
        ));
    }
    // SAFETY: the argument is forwarded unchanged.
    unsafe { original!(exit as unsafe extern "C" fn(c_int) -> !)(status) }
}

/// Fails the real process without running any destructor, which could pass the turn.
pub(crate) fn exit_at_once() -> ! {
    // SAFETY: the call takes no pointers.
    unsafe { libc::_exit(1) }
}

type Pointer = *const c_void;
type Spawn = unsafe extern "C" fn(Pointer, Pointer, Pointer, Pointer, Pointer, Pointer) -> c_int;

/// Defines functions that start a child process. They block all signals first, so the filter could only kill the run.
macro_rules! reject_spawn {
    ($($name:ident),*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name(
            id: Pointer,
            file: Pointer,
            actions: Pointer,
            attributes: Pointer,
            arguments: Pointer,
            environment: Pointer,
        ) -> c_int {
            if let Some(process) = current_process() {
                process.reject(stringify!($name), CHILD_PROCESSES);
                return libc::ENOSYS;
            }
            // SAFETY: the arguments are forwarded unchanged.
            unsafe { original!($name as Spawn)(id, file, actions, attributes, arguments, environment) }
        }
    )*};
}

reject_spawn!(posix_spawn, posix_spawnp);
