//! Derives kernel entropy from the run's seed even when it is requested by a raw system call.
//!
//! madsim intercepts libc's `getrandom` function. But ring (used by TLS) and other users of `getrandom` 0.2 make the
//! system call directly through libc's `syscall`. This module intercepts that function and forwards all other system
//! calls. Key shares, signatures and session tickets are thus identical in every run of a seed. Each process has its
//! own generator, so removing a fault from a plan does not affect the other processes.
#![allow(
    unsafe_code,
    reason = "a symbol of libc's is replaced, and what is passed on goes to the original"
)]

use super::{gate::Gate, world::World};
use libc::{c_char, c_long, c_uint, c_void};
use std::{
    cell::RefCell,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicPtr, Ordering},
    },
};

thread_local! {
    /// The process whose task is currently running, and the name of that task.
    static CURRENT: RefCell<Option<(World, Arc<Gate>, &'static str)>> = const { RefCell::new(None) };
}

/// Runs a step of the process behind `gate`, serving kernel entropy from that process's generator.
pub(super) fn within<T>(
    world: &World,
    gate: &Arc<Gate>,
    task: &'static str,
    step: impl FnOnce() -> T,
) -> T {
    let current = Some((world.clone(), gate.clone(), task));
    let before = CURRENT.with(|slot| slot.replace(current));
    let result = step();
    CURRENT.with(|slot| slot.replace(before));
    result
}

/// Returns the process whose task is currently running. A thread that is exiting has none.
pub(super) fn current_process() -> Option<(World, Arc<Gate>)> {
    let current = CURRENT.try_with(|current| current.try_borrow().ok()?.clone());
    current.ok()?.map(|(world, gate, _)| (world, gate))
}

/// Returns the machine whose task is currently running.
pub(super) fn current_machine() -> Option<u32> {
    CURRENT.with_borrow(|current| current.as_ref().map(|(_, gate, _)| gate.node))
}

/// Returns the name of the task that is currently running, or an empty name.
pub(super) fn current_task() -> &'static str {
    CURRENT.with_borrow(|current| current.as_ref().map_or("", |(.., task)| task))
}

/// Fills the buffer from the current process's generator. Returns false if no process is running.
fn fill(buffer: &mut [u8]) -> bool {
    let Some((world, gate)) = current_process() else {
        return false;
    };
    gate.draw(buffer, || {
        world.with(|core| core.generator(gate.node, gate.incarnation, "kernel"))
    });
    true
}

/// `syscall(2)` as libc declares it, with variadic arguments.
type Syscall = unsafe extern "C" fn(c_long, ...) -> c_long;

/// libc's original `syscall`, cached after the first lookup.
static ORIGINAL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());

/// Returns the result of a system call with this number and these arguments, or `None` to pass it to the kernel.
type SyscallHandler = unsafe fn(c_long, [c_long; 6]) -> Option<c_long>;

static HANDLER: OnceLock<SyscallHandler> = OnceLock::new();

/// Installs the process's handler of the calls that go through libc's `syscall`, such as those of Rust's locks.
pub fn intercept_syscalls(handler: SyscallHandler) {
    HANDLER.get_or_init(|| handler);
}

/// Replaces libc's `syscall`. The original is variadic, but on the architectures that Linux supports, a variadic caller
/// passes integers where a callee with seven parameters expects them.
///
/// # Safety
/// The arguments must be valid for the system call `number`. Unused arguments are forwarded without being read.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    a: c_long,
    b: c_long,
    c: c_long,
    d: c_long,
    e: c_long,
    f: c_long,
) -> c_long {
    // mimalloc makes a non-blocking request from inside some allocation. Which one depends on the heap and not on the
    // seed, and the simulator may hold any lock then, so no generator may serve it.
    if number == libc::SYS_getrandom && c as c_uint == libc::GRND_NONBLOCK {
        if b > 0 && current_process().is_some() {
            // SAFETY: the caller provides a valid buffer and its length, and `getrandom` may write all of it.
            unsafe { (a as *mut u8).write_bytes(0x5a, b as usize) };
            return b;
        }
    } else if number == libc::SYS_getrandom {
        if b > 0 {
            // SAFETY: the caller provides a valid buffer and its length, and `getrandom` may write all of it.
            let buffer = unsafe { std::slice::from_raw_parts_mut(a as *mut u8, b as usize) };
            if fill(buffer) {
                return b;
            }
        }
        // SAFETY: as above. This calls madsim's implementation.
        let got = unsafe { libc::getrandom(a as *mut c_void, b as usize, c as c_uint) };
        return got as c_long;
    }
    if let Some(handler) = HANDLER.get()
        // SAFETY: the caller's arguments are valid for this system call.
        && let Some(result) = unsafe { handler(number, [a, b, c, d, e, f]) }
    {
        return result;
    }
    // SAFETY: the caller's arguments are forwarded unchanged to the intended function.
    unsafe { original()(number, a, b, c, d, e, f) }
}

/// Returns libc's original `syscall`. Concurrent lookups give the same result. No lock is used, because std's locks are
/// built on this function.
fn original() -> Syscall {
    const NAME: *const c_char = c"syscall".as_ptr();
    let mut found = ORIGINAL.load(Ordering::Relaxed);
    if found.is_null() {
        // SAFETY: the name is NUL-terminated.
        found = unsafe { libc::dlsym(libc::RTLD_NEXT, NAME) };
        if found.is_null() {
            // Nothing works without it, including printing a panic message.
            std::process::abort();
        }
        ORIGINAL.store(found, Ordering::Relaxed);
    }
    // SAFETY: libc's `syscall` has this type.
    unsafe { std::mem::transmute::<*mut c_void, Syscall>(found) }
}

/// Ensures that the function above is linked in and replaces libc's. The linker includes only referenced symbols from a
/// library.
///
/// # Panics
/// Panics if it does not, since TLS would then differ between two runs of a seed.
pub(super) fn ensure_interposed() {
    // SAFETY: `getpid` takes no arguments and writes no memory.
    let nothing = unsafe { libc::syscall(libc::SYS_getpid) };
    assert!(nothing > 0, "system calls must be forwarded to libc");
    let linked: unsafe extern "C" fn(c_long, ...) -> c_long = libc::syscall;
    let ours = syscall as *const () as usize;
    assert_eq!(
        linked as *const () as usize, ours,
        "the simulator does not intercept system calls"
    );
}
