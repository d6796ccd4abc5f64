//! The operating system that a machine's code sees: threads, clocks, and errors for what is not simulated.
//!
//! A process has real threads, but only one thread of a run has the *turn* at any time. A thread passes it on when it
//! waits or wakes another, and the seed picks the successor. When all threads of the process wait, the turn returns to
//! the simulator, which advances time. A killed process never gets the turn again, so it runs no destructor.
//!
//! [`scheduler`] implements this. The other modules replace functions of libc, and forward the calls of all other
//! threads to the originals.
#![allow(
    unsafe_code,
    clippy::disallowed_methods,
    reason = "functions of libc are replaced, and threads run one at a time"
)]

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
mod scheduler;
mod threads;
mod turn;
mod unsupported;

pub(crate) use scheduler::{Process, current_process};

/// Sets `errno`, and returns the -1 with which a call reports that.
fn fail_with(errno: libc::c_int) -> libc::c_int {
    // SAFETY: the pointer is to this thread's `errno`.
    unsafe { *libc::__errno_location() = errno };
    -1
}

/// Ends a run that cannot continue. The parent process reports the message.
fn abort_run(message: &str) -> ! {
    scheduler::unscheduled(|| {
        eprintln!("{message}");
        std::process::exit(1)
    })
}
