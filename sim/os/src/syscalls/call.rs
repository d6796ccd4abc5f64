//! The arguments of a system call. This is the only code that follows the program's pointers.
#![allow(
    unsafe_code,
    reason = "reads and writes the memory that a system call names"
)]

use crate::{
    kernel::{Result, errno},
    overrides,
};
use libc::{AT_FDCWD, c_int, c_long};
use std::{
    ffi::{CStr, OsStr},
    mem,
    os::unix::ffi::OsStrExt,
    path::Path,
    ptr, slice,
};

/// A C type for which all bit patterns are valid.
///
/// # Safety
/// The type must have only integers and raw pointers.
pub(super) unsafe trait Plain: Copy {}

macro_rules! plain {
    ($($type:ty),*) => {$(
        // SAFETY: the type has only integers and raw pointers.
        unsafe impl Plain for $type {}
    )*};
}

plain!(u8, u32, c_int, [c_int; 2], [usize; 4]);
plain!(
    libc::epoll_event,
    libc::flock,
    libc::iovec,
    libc::msghdr,
    libc::pollfd
);
plain!(
    libc::stat,
    libc::statfs,
    libc::statx,
    libc::timespec,
    libc::utsname
);

/// A system call in progress. It has the number of the most general call that does the same, such as `openat` for `open`.
pub(crate) struct Call {
    pub(super) number: c_long,
    arguments: [c_long; 6],
}

/// An address that the program has passed, or null.
///
/// The kernel trusts a program to pass what each call specifies, and so does this type. Its methods are therefore sound
/// only if the parent module uses each pointer with the type and length in the call's manual page.
#[derive(Clone, Copy)]
pub(super) struct Pointer<'call> {
    address: usize,
    call: &'call Call,
}

impl Call {
    /// Describes a call.
    ///
    /// # Safety
    /// The arguments must be valid for the system call `number`, until the value is dropped.
    pub unsafe fn new(number: c_long, arguments: [c_long; 6]) -> Call {
        let [a, b, c, d, ..] = arguments;
        let cwd = AT_FDCWD.into();
        let (number, general): (_, &[c_long]) = match number {
            libc::SYS_accept => (libc::SYS_accept4, &[a, b, c, 0]),
            libc::SYS_fstat => (
                libc::SYS_newfstatat,
                &[a, c"".as_ptr() as _, b, libc::AT_EMPTY_PATH.into()],
            ),
            libc::SYS_renameat => (libc::SYS_renameat2, &[a, b, c, d, 0]),
            #[cfg(target_arch = "x86_64")]
            legacy => match legacy {
                libc::SYS_access => (libc::SYS_faccessat, &[cwd, a, b]),
                libc::SYS_chmod => (libc::SYS_fchmodat, &[cwd, a, b]),
                libc::SYS_epoll_create => (libc::SYS_epoll_create1, &[0]),
                libc::SYS_epoll_wait => (libc::SYS_epoll_pwait, &[a, b, c, d, 0]),
                libc::SYS_link => (libc::SYS_linkat, &[cwd, a, cwd, b, 0]),
                libc::SYS_lstat => (
                    libc::SYS_newfstatat,
                    &[cwd, a, b, libc::AT_SYMLINK_NOFOLLOW.into()],
                ),
                libc::SYS_mkdir => (libc::SYS_mkdirat, &[cwd, a, b]),
                libc::SYS_open => (libc::SYS_openat, &[cwd, a, b, c]),
                libc::SYS_pipe => (libc::SYS_pipe2, &[a, 0]),
                libc::SYS_readlink => (libc::SYS_readlinkat, &[cwd, a, b, c]),
                libc::SYS_rename => (libc::SYS_renameat2, &[cwd, a, cwd, b, 0]),
                libc::SYS_rmdir => (libc::SYS_unlinkat, &[cwd, a, libc::AT_REMOVEDIR.into()]),
                libc::SYS_stat => (libc::SYS_newfstatat, &[cwd, a, b, 0]),
                libc::SYS_symlink => (libc::SYS_symlinkat, &[a, cwd, b]),
                libc::SYS_unlink => (libc::SYS_unlinkat, &[cwd, a, 0]),
                other => (other, &[]),
            },
            #[cfg(not(target_arch = "x86_64"))]
            other => (other, &[]),
        };

        let mut call = Call { number, arguments };
        call.arguments[..general.len()].copy_from_slice(general);
        call
    }

    /// Passes the call to the real kernel. Returns its result, or the negated error number.
    pub fn forward(&self) -> c_long {
        let [a, b, c, d, e, f] = self.arguments;
        // SAFETY: the arguments are valid for this call.
        match unsafe { overrides::original_syscall()(self.number, a, b, c, d, e, f) } {
            -1 => -c_long::from(overrides::errno()),
            result => result,
        }
    }

    pub(super) fn int(&self, index: usize) -> c_int {
        self.arguments[index] as c_int
    }

    pub(super) fn long(&self, index: usize) -> c_long {
        self.arguments[index]
    }

    pub(super) fn size(&self, index: usize) -> usize {
        self.arguments[index] as usize
    }

    pub(super) fn pointer(&self, index: usize) -> Pointer<'_> {
        Pointer {
            address: self.size(index),
            call: self,
        }
    }

    /// Returns whether a real descriptor is a Unix socket.
    pub(super) fn is_unix_socket(descriptor: c_int) -> bool {
        let mut domain: c_int = 0;
        let mut len = size_of_val(&domain) as libc::socklen_t;
        // SAFETY: the pointers are valid for `len` bytes.
        crate::scheduler::unscheduled(|| unsafe {
            libc::getsockopt(
                descriptor,
                libc::SOL_SOCKET,
                libc::SO_DOMAIN,
                (&raw mut domain).cast(),
                &mut len,
            )
        });
        domain == libc::AF_UNIX
    }
}

impl<'call> Pointer<'call> {
    pub fn is_null(self) -> bool {
        self.address == 0
    }

    /// Returns a pointer that was read from the memory behind this one.
    pub fn nested<T>(self, pointer: *mut T) -> Pointer<'call> {
        Pointer {
            address: pointer.expose_provenance(),
            call: self.call,
        }
    }

    pub fn slice<T: Plain>(self, len: usize) -> Result<&'call [T]> {
        // SAFETY: see the type.
        Ok(unsafe { slice::from_raw_parts(self.checked(len)?, len) })
    }

    pub fn slice_mut<T: Plain>(self, len: usize) -> Result<&'call mut [T]> {
        // SAFETY: see the type. The calling thread is suspended, and uses the memory only afterwards.
        Ok(unsafe { slice::from_raw_parts_mut(self.checked(len)?, len) })
    }

    pub fn read<T: Plain>(self) -> Result<T> {
        Ok(self.slice(1)?[0])
    }

    pub fn write<T: Plain>(self, value: T) -> Result<()> {
        self.slice_mut(1)?[0] = value;
        Ok(())
    }

    /// Writes a structure whose fields are zero, except those that `fill` sets.
    pub fn fill<T: Plain>(self, fill: impl FnOnce(&mut T)) -> Result<()> {
        // SAFETY: zeros are valid for the type.
        let mut value = unsafe { mem::zeroed() };
        fill(&mut value);
        self.write(value)
    }

    pub fn path(self) -> Result<&'call Path> {
        // SAFETY: see the type.
        let text = unsafe { CStr::from_ptr(self.checked(1)?) };
        Ok(Path::new(OsStr::from_bytes(text.to_bytes())))
    }

    fn checked<T>(self, len: usize) -> Result<*mut T> {
        let pointer = ptr::with_exposed_provenance_mut::<T>(self.address);
        if len == 0 {
            Ok(ptr::dangling_mut())
        } else if pointer.is_null() || !pointer.is_aligned() {
            errno(libc::EFAULT)
        } else {
            Ok(pointer)
        }
    }
}
