//! The objects that descriptors refer to. They follow Linux, except where the manual of `holdfast-testing` says otherwise.
//!
//! No method of an [`Object`] blocks: it fails with `EAGAIN`, and its [`Notifier`] reports when to try again. So no lock is
//! held while the turn passes to another thread.

mod descriptors;
pub(crate) mod epoll;
pub(crate) mod eventfd;
pub(crate) mod fs;
mod notifier;
pub(crate) mod pipe;
pub(crate) mod socket;

pub(crate) use descriptors::{Description, FIRST_DESCRIPTOR};
pub(crate) use notifier::Notifier;

use libc::c_int;
use std::{
    any::Any,
    io::{self, ErrorKind},
    pin::pin,
    task::{Context, Poll, Waker},
    time::Duration,
};

/// The reason that a system call fails.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Error {
    /// The program gets this error number.
    Errno(c_int),
    /// The run fails with this explanation.
    Unsupported(String),
}

pub(crate) type Result<T> = std::result::Result<T, Error>;

pub(crate) const WOULD_BLOCK: Error = Error::Errno(libc::EAGAIN);

pub(crate) fn errno<T>(number: c_int) -> Result<T> {
    Err(Error::Errno(number))
}

pub(crate) fn unsupported<T>(reason: impl Into<String>) -> Result<T> {
    Err(Error::Unsupported(reason.into()))
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        Error::Errno(error_number(&error))
    }
}

fn error_number(error: &io::Error) -> c_int {
    error.raw_os_error().unwrap_or(match error.kind() {
        ErrorKind::AddrInUse => libc::EADDRINUSE,
        ErrorKind::AddrNotAvailable => libc::EADDRNOTAVAIL,
        ErrorKind::AlreadyExists => libc::EEXIST,
        ErrorKind::BrokenPipe => libc::EPIPE,
        ErrorKind::ConnectionRefused => libc::ECONNREFUSED,
        ErrorKind::ConnectionReset => libc::ECONNRESET,
        ErrorKind::DirectoryNotEmpty => libc::ENOTEMPTY,
        ErrorKind::FileTooLarge => libc::EFBIG,
        ErrorKind::InvalidInput => libc::EINVAL,
        ErrorKind::IsADirectory => libc::EISDIR,
        ErrorKind::NotADirectory => libc::ENOTDIR,
        ErrorKind::NotFound => libc::ENOENT,
        ErrorKind::PermissionDenied => libc::EPERM,
        ErrorKind::StorageFull => libc::ENOSPC,
        ErrorKind::TimedOut => libc::ETIMEDOUT,
        _ => libc::EIO,
    })
}

/// A direction of transfer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Read,
    Write,
}

/// A socket, file or other thing that a process has open.
pub(crate) trait Object: Any + Send {
    fn read(&mut self, _buffer: &mut [u8]) -> Result<usize> {
        errno(libc::EINVAL)
    }

    fn write(&mut self, _bytes: &[u8]) -> Result<usize> {
        errno(libc::EINVAL)
    }

    /// Returns the `EPOLL*` events that are true now. Its notifier reports when more may be.
    fn events(&mut self) -> c_int {
        libc::EPOLLIN | libc::EPOLLOUT
    }

    fn shutdown(&mut self, _direction: Direction) -> Result<()> {
        errno(libc::ENOTSOCK)
    }

    /// Returns the longest time for which a blocking call waits.
    fn timeout(&self, _direction: Direction) -> Option<Duration> {
        None
    }
}

/// Polls a future once, and drops it.
pub(crate) fn poll_once<F: Future>(future: F, waker: &Waker) -> Poll<F::Output> {
    pin!(future).poll(&mut Context::from_waker(waker))
}
