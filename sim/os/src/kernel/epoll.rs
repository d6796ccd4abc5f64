//! Waiting for several objects: `epoll` and `poll`.

use super::{Description, Error, FIRST_DESCRIPTOR, Notifier, Object, Result, errno};
use libc::{EPOLLERR, EPOLLET, EPOLLHUP, EPOLLIN, EPOLLONESHOT, c_int, epoll_event, pollfd};
use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

/// The events that are reported whether or not they were requested.
const ALWAYS: c_int = EPOLLERR | EPOLLHUP;

pub(crate) struct Epoll {
    notifier: Arc<Notifier>,
    interests: BTreeMap<c_int, Interest>,
    /// The descriptor after the last one reported. The next scan starts there, so that none starves.
    next: c_int,
}

struct Interest {
    /// Closing an object's last descriptor ends the interest.
    target: Weak<Description>,
    /// The requested events and flags, or 0 once a one-shot interest has fired.
    events: c_int,
    token: u64,
    /// The target's number of changes at the last scan, if the interest is edge-triggered.
    seen_changes: Option<u64>,
}

impl Interest {
    /// Returns the events to report now.
    fn pending(&self, target: &Description) -> c_int {
        if self.events == 0 || self.seen_changes == Some(target.notifier.changes()) {
            return 0;
        }
        target.object().events() & self.events
    }
}

impl Epoll {
    pub fn open() -> c_int {
        let notifier = Arc::<Notifier>::default();
        let epoll = Epoll {
            notifier: notifier.clone(),
            interests: BTreeMap::new(),
            next: 0,
        };
        Description::open(epoll, notifier, libc::O_RDWR, None)
    }

    /// Adds, changes or removes the interest in a descriptor.
    pub fn control(
        &mut self,
        operation: c_int,
        descriptor: c_int,
        event: Option<epoll_event>,
    ) -> Result<()> {
        let exists = self.interests.contains_key(&descriptor);
        let event = match (operation, exists, event) {
            (libc::EPOLL_CTL_ADD, true, _) => return errno(libc::EEXIST),
            (libc::EPOLL_CTL_MOD | libc::EPOLL_CTL_DEL, false, _) => return errno(libc::ENOENT),
            (libc::EPOLL_CTL_DEL, true, _) => {
                self.interests.remove(&descriptor);
                return Ok(());
            }
            (libc::EPOLL_CTL_ADD | libc::EPOLL_CTL_MOD, _, Some(event)) => event,
            _ => return errno(libc::EINVAL),
        };

        let target = Description::get(descriptor)?;
        if Arc::ptr_eq(&target.notifier, &self.notifier) {
            return errno(libc::EINVAL);
        }
        if target.downcast(|_: &mut super::fs::File| ()).is_some() {
            return errno(libc::EPERM);
        }
        target.notifier.add_watcher(&self.notifier);

        let interest = Interest {
            target: Arc::downgrade(&target),
            events: event.events as c_int | ALWAYS,
            token: event.u64,
            seen_changes: None,
        };
        // Polling the target also makes the simulator notify it.
        if interest.pending(&target) != 0 {
            self.notifier.notify();
        }
        self.interests.insert(descriptor, interest);
        Ok(())
    }

    /// Waits for events until `deadline`, and returns their number.
    pub fn wait(
        epoll: &Description,
        events: &mut [epoll_event],
        deadline: Option<Duration>,
    ) -> Result<usize> {
        loop {
            let count = epoll.downcast(|epoll: &mut Epoll| epoll.scan(events));
            let count = count.ok_or(Error::Errno(libc::EINVAL))?;
            if count > 0 || !epoll.notifier.wait(deadline) {
                return Ok(count);
            }
        }
    }

    fn scan(&mut self, events: &mut [epoll_event]) -> usize {
        self.interests
            .retain(|_, interest| interest.target.strong_count() > 0);
        let start = std::mem::take(&mut self.next);
        let mut count = 0;
        for range in [start..c_int::MAX, 0..start] {
            for (descriptor, interest) in self.interests.range_mut(range) {
                if count == events.len() {
                    self.next = *descriptor;
                    return count;
                }
                let target = interest
                    .target
                    .upgrade()
                    .expect("closed targets are removed");
                let pending = interest.pending(&target);
                if interest.events & EPOLLET != 0 {
                    interest.seen_changes = Some(target.notifier.changes());
                }
                if pending == 0 {
                    continue;
                }

                if interest.events & EPOLLONESHOT != 0 {
                    interest.events = 0;
                }
                events[count] = epoll_event {
                    events: pending as u32,
                    u64: interest.token,
                };
                count += 1;
            }
        }
        count
    }
}

impl Object for Epoll {
    fn events(&mut self) -> c_int {
        let is_ready = self.interests.values().any(|interest| {
            let target = interest.target.upgrade();
            target.is_some_and(|target| interest.pending(&target) != 0)
        });
        if is_ready { EPOLLIN } else { 0 }
    }
}

/// Waits until one of the requests has an event or `deadline` passes, and returns the number that have one. The events of
/// `poll` have the same values as those of `epoll`.
pub(crate) fn poll(requests: &mut [pollfd], deadline: Option<Duration>) -> Result<usize> {
    let notifier = Arc::<Notifier>::default();
    loop {
        for request in requests.iter_mut() {
            let events = match request.fd {
                ..0 => 0,
                FIRST_DESCRIPTOR.. if !Description::exists(request.fd) => libc::POLLNVAL.into(),
                descriptor => {
                    let target = Description::get(descriptor)?;
                    target.notifier.add_watcher(&notifier);
                    target.object().events() & (c_int::from(request.events) | ALWAYS)
                }
            };
            request.revents = events as _;
        }

        let count = requests
            .iter()
            .filter(|request| request.revents != 0)
            .count();
        if count > 0 || !notifier.wait(deadline) {
            return Ok(count);
        }
    }
}
