//! Serves a machine's system calls. A call that is not listed here fails the run by name.
#![allow(non_upper_case_globals, reason = "libc's names")]

mod call;
mod descriptors;
mod files;
mod process;
mod sockets;

pub(crate) use call::Call;

use crate::{
    kernel::{Error, FIRST_DESCRIPTOR, Result, errno, fs, unsupported},
    scheduler::{Thread, current_thread},
};
use libc::*;

pub(crate) const CHILD_PROCESSES: &str = "child processes are not simulated";

/// Returns the result of a call or its negated error number, or `None` if it is for the real kernel.
pub(crate) fn serve(call: &Call) -> Option<c_long> {
    // This must not allocate, because the allocator itself reads files.
    if is_real(call) {
        return None;
    }
    let Some(thread) = current_thread() else {
        // The simulator calls and drops the wakers of a machine's runtime.
        if call.int(0) < FIRST_DESCRIPTOR {
            return None;
        }
        let result = match call.number {
            SYS_write => descriptors::write(call),
            SYS_close => descriptors::close(call),
            SYS_fcntl => descriptors::control(call),
            _ => return None,
        };
        return Some(encode(result));
    };

    let result = dispatch(thread, call);
    fs::await_disk(thread);
    if let Err(Error::Unsupported(reason)) = &result {
        thread.process.reject(&name(call.number), reason);
    }
    Some(encode(result))
}

fn encode(result: Result<usize>) -> c_long {
    match result {
        Ok(value) => value as c_long,
        Err(Error::Errno(number)) => -c_long::from(number),
        Err(Error::Unsupported(_)) => -c_long::from(ENOSYS),
    }
}

/// Returns whether a call only reads the real system, or writes to a descriptor that the test has provided.
fn is_real(call: &Call) -> bool {
    let is_real_descriptor = |index| (0..FIRST_DESCRIPTOR).contains(&call.int(index));
    match call.number {
        SYS_close | SYS_dup | SYS_fcntl | SYS_ioctl | SYS_lseek | SYS_pread64 | SYS_read
        | SYS_readv | SYS_write | SYS_writev => is_real_descriptor(0),
        SYS_newfstatat | SYS_statx => is_real_descriptor(0) && files::has_empty_path(call),
        SYS_faccessat => files::is_kernel_file(call),
        SYS_openat => files::is_real_device(call),
        SYS_mmap => call.int(3) & MAP_ANONYMOUS != 0 || is_real_descriptor(4),
        // The standard library handles a stack overflow.
        SYS_rt_sigaction => matches!(call.int(0), SIGABRT | SIGBUS | SIGSEGV),
        SYS_clock_gettime => process::is_real_clock(call),
        _ => false,
    }
}

fn dispatch(thread: &'static Thread, call: &Call) -> Result<usize> {
    let process = thread.process;
    match call.number {
        SYS_close => descriptors::close(call),
        SYS_dup => descriptors::duplicate(call),
        SYS_epoll_create1 => descriptors::create_epoll(),
        SYS_epoll_ctl => descriptors::control_epoll(call),
        SYS_epoll_pwait => descriptors::wait_for_epoll(thread, call),
        SYS_eventfd2 => descriptors::create_eventfd(call),
        SYS_fcntl => descriptors::control(call),
        SYS_ioctl => descriptors::control_device(call),
        SYS_pipe2 => descriptors::create_pipe(call),
        #[cfg(target_arch = "x86_64")]
        SYS_poll => descriptors::poll(thread, call),
        SYS_ppoll => descriptors::poll(thread, call),
        SYS_read => descriptors::read(call),
        SYS_readv => descriptors::read_vectored(call),
        SYS_write => descriptors::write(call),
        SYS_writev => descriptors::write_vectored(call),

        SYS_accept4 => sockets::accept(call),
        SYS_bind => sockets::bind(call),
        SYS_connect => sockets::connect(call),
        SYS_getpeername => sockets::peer_address(call),
        SYS_getsockname => sockets::local_address(call),
        SYS_getsockopt => sockets::option(call),
        SYS_listen => sockets::listen(call),
        SYS_recvfrom => sockets::receive_from(call),
        SYS_recvmsg => sockets::receive_message(call),
        SYS_sendmsg => sockets::send_message(call),
        SYS_sendto => sockets::send_to(call),
        SYS_setsockopt => sockets::set_option(call),
        SYS_shutdown => sockets::shutdown(call),
        SYS_socket => sockets::create(process, call),
        SYS_socketpair => sockets::create_pair(call),

        SYS_faccessat | SYS_faccessat2 => files::access(process, call),
        SYS_fallocate => files::allocate(call),
        SYS_fchmod => files::set_file_permissions(process, call),
        SYS_fchmodat => files::set_permissions(process, call),
        SYS_fchown => files::set_owner(call),
        SYS_fdatasync | SYS_fsync => files::sync(thread, call),
        SYS_flock => files::lock_whole_file(call),
        SYS_fstatfs | SYS_statfs => files::describe_file_system(process, call),
        SYS_ftruncate => files::set_len(call),
        SYS_getdents64 => files::read_directory(call),
        SYS_linkat => files::link(process, call),
        SYS_lseek => files::seek(call),
        SYS_mkdirat => files::make_directory(process, call),
        SYS_newfstatat => files::stat(process, call),
        SYS_openat => files::open(process, call),
        SYS_pread64 => files::read_at(call),
        SYS_preadv => files::read_vectored_at(call),
        SYS_pwrite64 => files::write_at(call),
        SYS_pwritev => files::write_vectored_at(call),
        SYS_readlinkat => files::read_link(process, call),
        SYS_renameat2 => files::rename(process, call),
        SYS_statx => files::statx(process, call),
        SYS_unlinkat => files::remove(process, call),
        SYS_utimensat => files::set_times(process, call),

        SYS_clock_gettime => process::read_clock(call),
        SYS_clock_nanosleep | SYS_nanosleep => process::sleep(thread, call),
        SYS_getrandom => process::fill_randomly(process, call),
        SYS_rt_sigaction => process::handle_signal(call),
        SYS_sched_yield => process::yield_turn(thread),
        SYS_uname => process::describe_system(process, call),

        // A program runs as root.
        SYS_getegid | SYS_geteuid | SYS_getgid | SYS_getuid => Ok(0),
        // Hints that promise nothing.
        SYS_fadvise64 | SYS_readahead | SYS_sched_setaffinity | SYS_sync_file_range => Ok(0),
        // Optimisations that older kernels lack, so that their callers fall back to other calls.
        SYS_copy_file_range | SYS_epoll_pwait2 | SYS_openat2 | SYS_sendfile | SYS_splice => {
            errno(ENOSYS)
        }

        SYS_clone | SYS_execve => unsupported(CHILD_PROCESSES),
        SYS_mmap => unsupported("a simulated file cannot be mapped into memory"),
        _ => unsupported("this system call is not simulated"),
    }
}

/// Returns the name of a call that may be rejected.
fn name(number: c_long) -> String {
    macro_rules! names {
        ($($constant:ident)*) => { [$(($constant, stringify!($constant))),*] };
    }
    let names = names!(
        SYS_accept4 SYS_bind SYS_chdir SYS_clone SYS_connect SYS_dup3 SYS_epoll_ctl SYS_execve SYS_fallocate SYS_fchdir
        SYS_fchmod SYS_fchmodat SYS_fchown SYS_fchownat SYS_fcntl SYS_fdatasync SYS_flock SYS_fstatfs SYS_fsync SYS_ftruncate
        SYS_getpeername SYS_getsockname SYS_getsockopt SYS_inotify_init1 SYS_io_setup SYS_io_uring_setup SYS_ioctl SYS_kill
        SYS_linkat SYS_listen SYS_lseek SYS_memfd_create SYS_mkdirat SYS_mknodat SYS_mmap SYS_newfstatat SYS_openat SYS_ppoll
        SYS_pread64 SYS_pselect6 SYS_pwrite64 SYS_read SYS_readv SYS_recvfrom SYS_recvmmsg SYS_recvmsg SYS_renameat2
        SYS_sendmmsg SYS_sendmsg SYS_sendto SYS_setsockopt SYS_shutdown SYS_signalfd4 SYS_socket SYS_socketpair SYS_statfs
        SYS_statx SYS_symlinkat SYS_sync SYS_syncfs SYS_timerfd_create SYS_truncate SYS_unlinkat SYS_utimensat SYS_wait4
        SYS_write SYS_writev
    );
    match names.iter().find(|(other, _)| *other == number) {
        Some((_, name)) => name.trim_start_matches("SYS_").to_owned(),
        None => format!("syscall({number})"),
    }
}
