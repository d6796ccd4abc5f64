//! Socket readiness tracking. Each socket has its own waker, so the cost of a turn depends on the number of ready
//! sockets, not on the total.

use std::{
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Wake, Waker},
};

/// The set of sockets that may be readable.
#[derive(Default)]
pub struct Ready {
    shared: Mutex<Shared>,
}

#[derive(Default)]
struct Shared {
    /// Socket numbers in wake-up order, without duplicates.
    queue: Vec<u32>,
    task: Option<Waker>,
}

/// Wakes the task for one socket.
struct SocketWaker {
    number: u32,
    is_queued: AtomicBool,
    ready: Arc<Ready>,
}

/// One socket's registration in [`Ready`].
pub struct Registration {
    socket: Arc<SocketWaker>,
    waker: Waker,
}

impl Ready {
    /// Registers socket `number`, initially marked as ready.
    pub fn ticket(self: &Arc<Ready>, number: u32) -> Registration {
        let socket = Arc::new(SocketWaker {
            number,
            is_queued: AtomicBool::new(false),
            ready: self.clone(),
        });
        let waker = Waker::from(socket.clone());
        waker.wake_by_ref();
        Registration { socket, waker }
    }

    /// Sets the task to wake when a socket becomes ready. Earlier wake-ups are already queued.
    pub fn register(&self, task: &Waker) {
        let mut shared = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        match &mut shared.task {
            Some(known) => known.clone_from(task),
            None => shared.task = Some(task.clone()),
        }
    }

    /// Moves the numbers of the ready sockets to `turn`.
    pub fn take(&self, turn: &mut Vec<u32>) {
        let mut shared = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        turn.append(&mut shared.queue);
    }
}

impl Registration {
    /// Starts polling the socket. A later wake-up queues it again.
    pub fn begin(&self) -> Context<'_> {
        self.socket.is_queued.store(false, Ordering::Release);
        Context::from_waker(&self.waker)
    }

    /// Queues the socket for another turn, since it may have more data.
    pub fn again(&self) {
        self.waker.wake_by_ref();
    }
}

impl Wake for SocketWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.is_queued.swap(true, Ordering::AcqRel) {
            return;
        }
        let shared = &self.ready.shared;
        let mut shared = shared.lock().unwrap_or_else(PoisonError::into_inner);
        shared.queue.push(self.number);
        let task = shared.task.clone();
        drop(shared);
        if let Some(task) = task {
            task.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take_all(ready: &Ready) -> Vec<u32> {
        let mut turn = Vec::new();
        ready.take(&mut turn);
        turn
    }

    #[test]
    fn repeated_wakes_enqueue_a_ticket_only_once() {
        let ready = Arc::new(Ready::default());
        let tickets = [3, 5].map(|number| ready.ticket(number));
        assert_eq!(take_all(&ready), [3, 5], "both may have something");
        tickets[1].again();
        assert_eq!(take_all(&ready), [] as [u32; 0], "it was not looked at yet");
        let waker = tickets[1].begin().waker().clone();
        waker.wake_by_ref();
        waker.wake_by_ref();
        tickets[0].begin();
        tickets[0].again();
        assert_eq!(take_all(&ready), [5, 3]);
    }

    #[test]
    fn task_is_woken_only_when_a_ticket_is_newly_enqueued() {
        struct Count(AtomicBool);
        impl Wake for Count {
            fn wake(self: Arc<Self>) {
                self.0.store(true, Ordering::Relaxed);
            }
        }
        let woken = Arc::new(Count(AtomicBool::new(false)));
        let ready = Arc::new(Ready::default());
        let ticket = ready.ticket(0);
        ready.register(&Waker::from(woken.clone()));
        ticket.again();
        assert!(!woken.0.load(Ordering::Relaxed), "it is in the queue");
        ticket.begin();
        ticket.again();
        assert!(woken.0.load(Ordering::Relaxed));
    }
}
