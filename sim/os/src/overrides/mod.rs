//! Replaces the functions of libc that [`trap`](crate::trap) cannot serve: they make no system call, or several that mean
//! nothing alone. Threads outside a machine get the originals.
#![allow(unsafe_code, reason = "functions of libc are replaced")]

use libc::{c_int, c_long};

/// Returns libc's own definition of a function, as a pointer of the given type. It takes no lock.
macro_rules! original {
    ($name:ident as $signature:ty) => {{
        use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
        static FOUND: AtomicPtr<libc::c_void> = AtomicPtr::new(std::ptr::null_mut());
        if FOUND.load(Relaxed).is_null() {
            let name = concat!(stringify!($name), "\0");
            FOUND.store(libc::dlsym(libc::RTLD_NEXT, name.as_ptr().cast()), Relaxed);
        }
        let found =
            std::mem::transmute::<*mut libc::c_void, Option<$signature>>(FOUND.load(Relaxed));
        found.expect("libc defines the function")
    }};
}

mod clocks;
mod names;
mod processes;
mod shortcuts;
mod threads;

pub(crate) use clocks::{Clocks, cpu_time, to_duration};
pub(crate) use processes::exit_at_once;
pub(crate) use threads::futex;

type Syscall = unsafe extern "C" fn(c_long, ...) -> c_long;

/// Returns libc's own `syscall`, whose calls reach the kernel.
pub(crate) fn original_syscall() -> Syscall {
    // SAFETY: libc's function has this type.
    unsafe { original!(syscall as Syscall) }
}

pub(crate) fn errno() -> c_int {
    // SAFETY: the pointer is to this thread's `errno`.
    unsafe { *libc::__errno_location() }
}

/// Sets `errno`, and returns the -1 with which a call reports that.
pub(crate) fn fail_with(errno: c_int) -> c_int {
    // SAFETY: the pointer is to this thread's `errno`.
    unsafe { *libc::__errno_location() = errno };
    -1
}
