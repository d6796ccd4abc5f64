//! The calls that take any kind of descriptor, and those of `epoll`, `eventfd` and pipes.

use super::{Call, call::Pointer, files};
use crate::{
    kernel::{
        Description, Error, FIRST_DESCRIPTOR, Result,
        epoll::{self, Epoll},
        errno,
        eventfd::EventFd,
        pipe::Pipe,
        unsupported,
    },
    overrides::to_duration,
    scheduler::{Thread, current_thread},
};
use libc::{O_NONBLOCK, c_int, iovec};
use std::time::Duration;

pub(super) fn close(call: &Call) -> Result<usize> {
    Description::close(call.int(0)).map(|()| 0)
}

pub(super) fn duplicate(call: &Call) -> Result<usize> {
    Ok(Description::get(call.int(0))?.duplicate() as usize)
}

pub(super) fn read(call: &Call) -> Result<usize> {
    Description::get(call.int(0))?.read(call.pointer(1).slice_mut(call.size(2))?)
}

pub(super) fn read_vectored(call: &Call) -> Result<usize> {
    let description = Description::get(call.int(0))?;
    scatter(call.pointer(1), call.size(2), |buffer| {
        description.read(buffer)
    })
}

pub(super) fn write(call: &Call) -> Result<usize> {
    let count = Description::get(call.int(0))?.write(call.pointer(1).slice(call.size(2))?)?;
    // This is how one thread wakes another's event loop, which may then run first.
    if let Some(thread) = current_thread() {
        thread.switch();
    }
    Ok(count)
}

pub(super) fn write_vectored(call: &Call) -> Result<usize> {
    Description::get(call.int(0))?.write(&gather(call.pointer(1), call.size(2))?)
}

/// Returns the bytes of `count` buffers.
pub(super) fn gather(buffers: Pointer<'_>, count: usize) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    for buffer in buffers.slice::<iovec>(count)? {
        bytes.extend_from_slice(buffers.nested(buffer.iov_base).slice(buffer.iov_len)?);
    }
    Ok(bytes)
}

/// Reads into `count` buffers as if they were one.
pub(super) fn scatter(
    buffers: Pointer<'_>,
    count: usize,
    read: impl FnOnce(&mut [u8]) -> Result<usize>,
) -> Result<usize> {
    let parts = buffers.slice::<iovec>(count)?;
    let mut bytes = vec![0; parts.iter().map(|part| part.iov_len).sum()];
    let len = read(&mut bytes)?;

    let mut rest = &bytes[..len.min(bytes.len())];
    for part in parts {
        let (head, tail) = rest.split_at(part.iov_len.min(rest.len()));
        buffers
            .nested(part.iov_base)
            .slice_mut(head.len())?
            .copy_from_slice(head);
        rest = tail;
    }
    Ok(len)
}

/// `fcntl`.
pub(super) fn control(call: &Call) -> Result<usize> {
    match call.int(1) {
        // The standard library checks a descriptor before closing it, which any process may do.
        libc::F_GETFD if Description::exists(call.int(0)) => Ok(libc::FD_CLOEXEC as usize),
        libc::F_GETFD | libc::F_SETFD => Description::get(call.int(0)).map(|_| 0),
        libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => duplicate(call),
        libc::F_GETFL => Ok(Description::get(call.int(0))?.flags() as usize),
        libc::F_SETFL => {
            let description = Description::get(call.int(0))?;
            if (description.flags() ^ call.int(2)) & (libc::O_APPEND | libc::O_ASYNC) != 0 {
                return unsupported("only `O_NONBLOCK` can be changed");
            }
            set_nonblocking_flag(&description, call.int(2) & O_NONBLOCK)
        }
        libc::F_GETLK
        | libc::F_SETLK
        | libc::F_SETLKW
        | libc::F_OFD_GETLK
        | libc::F_OFD_SETLK
        | libc::F_OFD_SETLKW => files::lock_range(call),
        command => unsupported(format!("command {command} is not simulated")),
    }
}

/// `ioctl`.
pub(super) fn control_device(call: &Call) -> Result<usize> {
    let description = Description::get(call.int(0))?;
    match (call.int(1) as u32).into() {
        libc::FIONBIO if call.pointer(2).read::<c_int>()? == 0 => {
            set_nonblocking_flag(&description, 0)
        }
        libc::FIONBIO => set_nonblocking_flag(&description, O_NONBLOCK),
        libc::FIOCLEX | libc::FIONCLEX => Ok(0),
        libc::TCGETS | libc::TCGETS2 | libc::TIOCGWINSZ => errno(libc::ENOTTY),
        request => unsupported(format!("request {request:#x} is not simulated")),
    }
}

fn set_nonblocking_flag(description: &Description, flag: c_int) -> Result<usize> {
    description.set_flags(description.flags() & !O_NONBLOCK | flag);
    Ok(0)
}

pub(super) fn create_eventfd(call: &Call) -> Result<usize> {
    Ok(EventFd::open((call.int(0) as u32).into(), call.int(1)) as usize)
}

pub(super) fn create_pipe(call: &Call) -> Result<usize> {
    call.pointer(0)
        .write(Pipe::open(call.int(1) & O_NONBLOCK))?;
    Ok(0)
}

pub(super) fn create_epoll() -> Result<usize> {
    Ok(Epoll::open() as usize)
}

pub(super) fn control_epoll(call: &Call) -> Result<usize> {
    let target = call.int(2);
    // Every tokio runtime watches one socket for signals. It is real if the test has built a runtime before the simulation.
    if target < FIRST_DESCRIPTOR && Call::is_unix_socket(target) {
        return Ok(0);
    }

    let event = call.pointer(3).read().ok();
    let epoll = Description::get(call.int(0))?;
    let result = epoll.downcast(|epoll: &mut Epoll| epoll.control(call.int(1), target, event));
    result.ok_or(Error::Errno(libc::EINVAL))?.map(|()| 0)
}

pub(super) fn wait_for_epoll(thread: &Thread, call: &Call) -> Result<usize> {
    let Ok(capacity @ 1..) = usize::try_from(call.int(2)) else {
        return errno(libc::EINVAL);
    };
    let events = call.pointer(1).slice_mut(capacity)?;
    let deadline = milliseconds(call.int(3)).map(|timeout| thread.deadline_after(timeout));
    Epoll::wait(&*Description::get(call.int(0))?, events, deadline)
}

/// `poll` and `ppoll`.
pub(super) fn poll(thread: &Thread, call: &Call) -> Result<usize> {
    let timeout = match call.number {
        libc::SYS_ppoll => call.pointer(2).read().ok().as_ref().map(to_duration),
        _ => milliseconds(call.int(2)),
    };
    let deadline = timeout.map(|timeout| thread.deadline_after(timeout));
    epoll::poll(call.pointer(0).slice_mut(call.size(1))?, deadline)
}

/// Converts a timeout for which a negative number means none.
fn milliseconds(timeout: c_int) -> Option<Duration> {
    u64::try_from(timeout).ok().map(Duration::from_millis)
}
