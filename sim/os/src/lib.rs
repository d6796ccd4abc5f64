//! The operating system that a simulated machine's code sees. It is a part of `holdfast-testing`, and has no stable interface.
//!
//! A process has threads, but only one thread of a run has the *turn* at any time. A thread passes it on when it
//! waits or wakes another, and the seed picks the successor. When all threads of the process wait, the turn returns to
//! the simulator, which advances time. A killed process never gets the turn again, so it runs no destructor.
//!
//! | Module | Job | `unsafe` |
//! |---|---|---|
//! | `scheduler` | Decides which thread runs | Calls `turn` |
//! | `turn` | Switches between threads | Yes |
//! | `trap` | Diverts system calls with a seccomp filter | Yes |
//! | `overrides` | Replaces the functions of libc that a filter cannot serve | Yes |
//! | `syscalls` | Decodes each call, or rejects it by name | Only `Call`, which follows pointers |
//! | `kernel` | Descriptors, epoll, sockets and files, on the simulator's network and disk | No |
//!
//! Threads that belong to no machine get the real operating system.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "this crate is what replaces threads, clocks, sockets and files"
)]

#[cfg(not(all(
    target_os = "linux",
    target_env = "gnu",
    any(target_arch = "x86_64", target_arch = "aarch64")
)))]
compile_error!("simulating a program needs Linux with glibc, on x86-64 or AArch64");

#[macro_use]
mod overrides;
mod kernel;
mod machine;
mod scheduler;
mod syscalls;
mod trap;
mod turn;
mod watchdog;

pub use {
    machine::{Machine, Outbox},
    scheduler::{Process, STACK_BYTES, current_process},
    trap::{disable_address_randomization, install},
};

/// Ends a run that cannot continue. The parent process reports the message.
fn abort_run(message: &str) -> ! {
    scheduler::unscheduled(|| eprintln!("{message}"));
    overrides::exit_at_once()
}

/// Locks a mutex that only the holder of the turn uses.
fn lock<T: ?Sized>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex
        .lock()
        .unwrap_or_else(std::sync::PoisonError::into_inner)
}
