//! The counter with which one thread wakes another's event loop.

use super::{Description, Notifier, Object, Result, WOULD_BLOCK, errno};
use libc::c_int;
use std::sync::Arc;

const BYTES: usize = size_of::<u64>();

pub(crate) struct EventFd {
    notifier: Arc<Notifier>,
    count: u64,
    /// Whether a read takes 1 instead of the whole count.
    is_semaphore: bool,
}

impl EventFd {
    pub fn open(count: u64, flags: c_int) -> c_int {
        let notifier = Arc::<Notifier>::default();
        let event = EventFd {
            notifier: notifier.clone(),
            count,
            is_semaphore: flags & libc::EFD_SEMAPHORE != 0,
        };
        Description::open(
            event,
            notifier,
            libc::O_RDWR | flags & libc::O_NONBLOCK,
            None,
        )
    }
}

impl Object for EventFd {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        let Some(buffer) = buffer.first_chunk_mut::<BYTES>() else {
            return errno(libc::EINVAL);
        };
        if self.count == 0 {
            return Err(WOULD_BLOCK);
        }
        let taken = if self.is_semaphore { 1 } else { self.count };

        *buffer = taken.to_ne_bytes();
        self.count -= taken;
        self.notifier.notify();
        Ok(BYTES)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        let Ok(bytes) = bytes.try_into() else {
            return errno(libc::EINVAL);
        };
        let count = self.count.checked_add(u64::from_ne_bytes(bytes));
        self.count = count.filter(|count| *count < u64::MAX).ok_or(WOULD_BLOCK)?;
        self.notifier.notify();
        Ok(BYTES)
    }

    fn events(&mut self) -> c_int {
        match self.count {
            0 => libc::EPOLLOUT,
            _ => libc::EPOLLIN | libc::EPOLLOUT,
        }
    }
}
