//! The calls that would reach outside the simulation. On a machine, each fails the run by name.

use super::{fail_with, scheduler::current_process};
use libc::{c_char, c_int, c_void, mode_t};

const FILES: &str = "`std::fs` and `tokio::fs` cannot change files: use `host().blocking`";
const SOCKETS: &str = "`std::net` and `tokio::net` are not simulated: use `holdfast_testing::net`";
const PROCESSES: &str = "child processes are not simulated";
const REACTOR: &str =
    "a runtime with I/O is not simulated: use the machine's own, or one without `enable_io`";

/// The flags with which `open` may change a file. Reading is harmless, and libraries do it for time zones and certificates.
const WRITING: c_int = libc::O_WRONLY | libc::O_RDWR | libc::O_CREAT | libc::O_TRUNC;

/// Defines functions that a machine must not call, if their condition holds. `open` is variadic, but on Linux its caller
/// passes the mode where a function with three parameters expects it.
macro_rules! reject {
    ($($name:ident($($parameter:ident: $type:ty),*) $(if $condition:expr)? => $reason:expr;)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($parameter: $type),*) -> c_int {
            if let Some(process) = current_process() $(&& $condition)? {
                let message = format!("`{}`: {}", stringify!($name), $reason);
                process.machine.fail("unsupported", message);
                return fail_with(libc::ENOSYS);
            }
            // SAFETY: the arguments are forwarded unchanged.
            unsafe { original!($name as unsafe extern "C" fn($($type),*) -> c_int)($($parameter),*) }
        }
    )*};
}

type Path = *const c_char;
type Pointer = *const c_void;

reject! {
    open(path: Path, flags: c_int, mode: mode_t) if flags & WRITING != 0 => FILES;
    open64(path: Path, flags: c_int, mode: mode_t) if flags & WRITING != 0 => FILES;
    mkdir(path: Path, mode: mode_t) => FILES;
    rename(from: Path, to: Path) => FILES;
    rmdir(path: Path) => FILES;
    unlink(path: Path) => FILES;
    unlinkat(directory: c_int, path: Path, flags: c_int) => FILES;
    socket(domain: c_int, kind: c_int, protocol: c_int) => SOCKETS;
    socketpair(domain: c_int, kind: c_int, protocol: c_int, pair: Pointer) => SOCKETS;
    getaddrinfo(name: Path, service: Path, hints: Pointer, result: Pointer) => SOCKETS;
    epoll_create1(flags: c_int) => REACTOR;
    fork() => PROCESSES;
    posix_spawnp(id: Pointer, file: Path, actions: Pointer, attributes: Pointer, arguments: Pointer, environment: Pointer) => PROCESSES;
}
