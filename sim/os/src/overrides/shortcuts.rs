//! Serves the calls that a busy program makes most often without the filter's signal, which costs more than the call.

use crate::kernel::FIRST_DESCRIPTOR;
use libc::{c_int, c_long, c_void, size_t, socklen_t, ssize_t};

type Pointer = *mut c_void;

/// Defines functions that only make a system call. That of a simulated descriptor goes through `syscall`, which is replaced.
macro_rules! shortcuts {
    ($($name:ident($($parameter:ident: $type:ty),*) -> $result:ty = $number:ident;)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name(descriptor: c_int, $($parameter: $type),*) -> $result {
            type Original = unsafe extern "C" fn(c_int, $($type),*) -> $result;
            if descriptor < FIRST_DESCRIPTOR {
                // SAFETY: the arguments are forwarded unchanged.
                return unsafe { original!($name as Original)(descriptor, $($parameter),*) };
            }

            let unused: c_long = 0;
            // SAFETY: the system call takes the function's arguments, and then at most two that may be zero.
            unsafe { libc::syscall(libc::$number, c_long::from(descriptor), $($parameter as c_long,)* unused, unused) as $result }
        }
    )*};
}

shortcuts! {
    epoll_wait(events: Pointer, capacity: c_int, timeout: c_int) -> c_int = SYS_epoll_pwait;
    recv(buffer: Pointer, len: size_t, flags: c_int) -> ssize_t = SYS_recvfrom;
    recvfrom(buffer: Pointer, len: size_t, flags: c_int, from: Pointer, from_len: Pointer) -> ssize_t = SYS_recvfrom;
    send(bytes: Pointer, len: size_t, flags: c_int) -> ssize_t = SYS_sendto;
    sendto(bytes: Pointer, len: size_t, flags: c_int, to: Pointer, to_len: socklen_t) -> ssize_t = SYS_sendto;
    writev(buffers: Pointer, count: c_int) -> ssize_t = SYS_writev;
}
