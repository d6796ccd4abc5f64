//! The table of descriptors.
//!
//! All machines share it, because they share statics: a waker in a channel writes to the eventfd of another machine's
//! runtime, which may even have been killed. So the descriptors of a killed process stay, and numbers are never reused.

use super::{Direction, Notifier, Object, Result, WOULD_BLOCK, errno, unsupported};
use crate::{
    lock,
    scheduler::{Process, current_process, current_thread},
};
use libc::c_int;
use std::{
    any::Any,
    collections::BTreeMap,
    ptr,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicI32, Ordering::Relaxed},
    },
};

/// The first simulated descriptor. Real ones are lower.
pub(crate) const FIRST_DESCRIPTOR: c_int = 1 << 20;

static TABLE: Mutex<BTreeMap<c_int, Arc<Description>>> = Mutex::new(BTreeMap::new());
static NEXT_DESCRIPTOR: AtomicI32 = AtomicI32::new(FIRST_DESCRIPTOR);

/// An open object. Duplicates of a descriptor share it.
pub(crate) struct Description {
    /// The only process that may use it, if it belongs to a machine's network or disk.
    owner: Option<&'static Process>,
    pub notifier: Arc<Notifier>,
    /// The access mode and status flags, as in `F_GETFL`.
    flags: AtomicI32,
    object: Box<Mutex<dyn Object>>,
}

impl Description {
    /// Returns a new descriptor for an object.
    pub fn open(
        object: impl Object,
        notifier: Arc<Notifier>,
        flags: c_int,
        owner: Option<&'static Process>,
    ) -> c_int {
        Arc::new(Description {
            owner,
            notifier,
            flags: AtomicI32::new(
                flags & !(libc::O_CLOEXEC | libc::O_CREAT | libc::O_EXCL | libc::O_TRUNC),
            ),
            object: Box::new(Mutex::new(object)),
        })
        .duplicate()
    }

    /// Returns a further descriptor for the same object.
    pub fn duplicate(self: Arc<Self>) -> c_int {
        let descriptor = NEXT_DESCRIPTOR.fetch_add(1, Relaxed);
        lock(&TABLE).insert(descriptor, self);
        descriptor
    }

    pub fn exists(descriptor: c_int) -> bool {
        lock(&TABLE).contains_key(&descriptor)
    }

    /// Returns the object of a descriptor that the calling process may use.
    pub fn get(descriptor: c_int) -> Result<Arc<Description>> {
        if (0..FIRST_DESCRIPTOR).contains(&descriptor) {
            return unsupported(
                "the descriptor is real: open sockets and files on the machine that uses them",
            );
        }
        let Some(description) = lock(&TABLE).get(&descriptor).cloned() else {
            return errno(libc::EBADF);
        };
        match (description.owner, current_process()) {
            (Some(owner), Some(caller)) if !ptr::eq(owner, caller) => unsupported(format!(
                "the descriptor belongs to another process, of `{}`: all machines share statics, which also survive a crash",
                owner.machine.name
            )),
            _ => Ok(description),
        }
    }

    pub fn close(descriptor: c_int) -> Result<()> {
        // The object is dropped after the table is unlocked.
        let description = lock(&TABLE).remove(&descriptor);
        description.map_or(errno(libc::EBADF), |_| Ok(()))
    }

    /// Returns the sockets and files that a process has open.
    pub fn owned_by(process: &Process) -> Vec<Arc<Description>> {
        let table = lock(&TABLE);
        let is_owned = |description: &&Arc<Description>| {
            description
                .owner
                .is_some_and(|owner| ptr::eq(owner, process))
        };
        table.values().filter(is_owned).cloned().collect()
    }

    pub fn flags(&self) -> c_int {
        self.flags.load(Relaxed)
    }

    pub fn set_flags(&self, flags: c_int) {
        self.flags.store(flags, Relaxed);
    }

    pub fn object(&self) -> MutexGuard<'_, dyn Object> {
        lock(&self.object)
    }

    /// Calls `act` with the object, if that is a `T`.
    pub fn downcast<T: Object, R>(&self, act: impl FnOnce(&mut T) -> R) -> Option<R> {
        let mut object = self.object();
        let object: &mut dyn Any = &mut *object;
        object.downcast_mut().map(act)
    }

    /// Repeats `attempt` for as long as it would block, unless the descriptor is non-blocking or its timeout passes.
    pub fn retry<T>(
        &self,
        direction: Direction,
        mut attempt: impl FnMut() -> Result<T>,
    ) -> Result<T> {
        let Some(thread) = current_thread().filter(|_| self.flags() & libc::O_NONBLOCK == 0) else {
            return attempt();
        };
        let timeout = self.object().timeout(direction);
        let deadline = timeout.map(|timeout| thread.deadline_after(timeout));
        loop {
            let result = attempt();
            if result.as_ref().err() != Some(&WOULD_BLOCK) || !self.notifier.wait(deadline) {
                return result;
            }
        }
    }

    pub fn read(&self, buffer: &mut [u8]) -> Result<usize> {
        self.retry(Direction::Read, || self.object().read(buffer))
    }

    /// Writes all bytes, unless an error or a full buffer ends the call after some.
    pub fn write(&self, bytes: &[u8]) -> Result<usize> {
        let mut written = 0;
        loop {
            match self.retry(Direction::Write, || self.object().write(&bytes[written..])) {
                Ok(count) => written += count,
                Err(_) if written > 0 => return Ok(written),
                Err(error) => return Err(error),
            }
            if written == bytes.len() {
                return Ok(written);
            }
        }
    }
}
