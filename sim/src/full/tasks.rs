//! Tasks of a simulated process.

use super::{
    core::Timer,
    entropy,
    gate::{Admission, Gate},
    world::World,
};
use holdfast_host::{BoxFuture, TaskControl, TaskEnd, TaskHandle};
use std::{
    any::Any,
    cell::RefCell,
    future::Future,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::{Arc, Mutex, Once, PoisonError},
    task::{Context, Poll, Waker},
};

/// A task's outcome, and the waker of the task that awaits it.
#[derive(Default)]
struct Outcome {
    end: Option<TaskEnd>,
    waiting: Option<Waker>,
}

type SharedOutcome = Arc<Mutex<Outcome>>;

fn finish(outcome: &SharedOutcome, end: TaskEnd) {
    let waiting = {
        let mut outcome = outcome.lock().unwrap_or_else(PoisonError::into_inner);
        outcome.end.get_or_insert(end);
        outcome.waiting.take()
    };
    if let Some(waker) = waiting {
        waker.wake();
    }
}

/// A future of one process. It runs only while the process does, and reports its panics to the world.
pub(super) struct ProcessTask {
    world: World,
    gate: Arc<Gate>,
    name: &'static str,
    future: Option<BoxFuture<'static, ()>>,
    outcome: SharedOutcome,
    /// The time until which the current wake-up is delayed, and the timer that ends the delay.
    delay: Option<(u64, Option<Timer>)>,
}

impl Future for ProcessTask {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        match self.gate.admit(cx) {
            Admission::Open => {}
            Admission::Stopped => return Poll::Pending,
            Admission::Dead => {
                self.discard(TaskEnd::Aborted);
                return Poll::Ready(());
            }
        }
        let this = &mut *self;
        if this.is_delayed(cx) {
            return Poll::Pending;
        }
        let Some(future) = this.future.as_mut() else {
            return Poll::Ready(());
        };
        let poll = || catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(cx)));
        match entropy::within(&this.world, &this.gate, this.name, poll) {
            Ok(Poll::Pending) => Poll::Pending,
            Ok(Poll::Ready(())) => {
                self.discard(TaskEnd::Returned);
                Poll::Ready(())
            }
            Err(payload) => {
                self.world
                    .process_panicked(&self.gate, self.name, &panic_text(&*payload));
                self.discard(TaskEnd::Panicked);
                Poll::Ready(())
            }
        }
    }
}

impl ProcessTask {
    /// Returns whether the task must wait before it handles a wake-up. Further wake-ups meanwhile merge with that one.
    fn is_delayed(&mut self, cx: &Context<'_>) -> bool {
        let node = self.gate.node;
        self.world.with(|core| {
            if self.delay.is_none() {
                self.delay = core.task_delay(node).map(|delay| (core.now + delay, None));
            }
            self.delay
                .take_if(|(until, timer)| core.poll_sleep(node, *until, timer, cx));
            self.delay.is_some()
        })
    }

    /// Drops the future, then wakes waiters. A panic in a destructor counts as a panic of the process.
    fn discard(&mut self, end: TaskEnd) {
        let future = self.future.take();
        let had_one = future.is_some();
        if !self.gate.runs_destructors() {
            std::mem::forget(future);
        } else if let Err(payload) = catch_unwind(AssertUnwindSafe(|| drop(future))) {
            self.world
                .process_panicked(&self.gate, self.name, &panic_text(&*payload));
        }
        if had_one {
            self.world.with(|core| {
                if let Some((_, Some(timer))) = self.delay.take() {
                    core.cancel_sleep(timer);
                }
                core.task_ended(self.gate.node);
            });
            finish(&self.outcome, end);
        }
    }
}

impl Drop for ProcessTask {
    fn drop(&mut self) {
        self.discard(TaskEnd::Aborted);
    }
}

/// Starts a task on the process behind `gate`.
pub(super) fn spawn(
    world: &World,
    gate: &Arc<Gate>,
    spawner: &madsim::runtime::NodeHandle,
    name: &'static str,
    future: BoxFuture<'static, ()>,
) -> TaskHandle {
    let outcome = SharedOutcome::default();
    let is_sweep_due = world.with(|core| core.count_task(gate.node, name));
    let task = ProcessTask {
        world: world.clone(),
        gate: gate.clone(),
        name,
        future: Some(future),
        outcome: outcome.clone(),
        delay: None,
    };
    if !gate.is_alive() {
        drop(task);
        return TaskHandle::new(Control {
            outcome,
            abort: None,
        });
    }
    if is_sweep_due {
        // madsim retains every finished task until the task count is queried.
        madsim::runtime::Handle::current().metrics().num_tasks();
    }
    let abort = spawner.spawn(task).abort_handle();
    TaskHandle::new(Control {
        outcome,
        abort: Some(abort),
    })
}

struct Control {
    outcome: SharedOutcome,
    abort: Option<madsim::task::AbortHandle>,
}

impl TaskControl for Control {
    fn abort(&self) {
        if let Some(abort) = &self.abort {
            abort.abort();
        }
    }

    fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<TaskEnd> {
        let mut outcome = self.outcome.lock().unwrap_or_else(PoisonError::into_inner);
        match outcome.end {
            Some(end) => Poll::Ready(end),
            None => {
                let old = outcome.waiting.replace(cx.waker().clone());
                drop(outcome);
                drop(old);
                Poll::Pending
            }
        }
    }
}

thread_local! {
    static LAST_PANIC_AT: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Installs a hook that records the location of this thread's last panic, then calls the previous hook.
pub(super) fn remember_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            let at = info.location().map(ToString::to_string);
            LAST_PANIC_AT.with(|last| *last.borrow_mut() = at);
            before(info);
        }));
    });
}

/// Formats a panic's message and location.
pub(super) fn panic_text(payload: &(dyn Any + Send)) -> String {
    let message = payload
        .downcast_ref::<&str>()
        .map(|text| (*text).to_owned())
        .or_else(|| payload.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "panic without a message".to_owned());
    let message = if message.contains("there is no reactor running") {
        format!(
            "{message}. Simulated programs have no Tokio runtime: use the `Host` for time, sockets and tasks, as in `host.sleep`"
        )
    } else {
        message
    };
    match LAST_PANIC_AT.with(|last| last.borrow_mut().take()) {
        Some(at) => format!("{message} ({at})"),
        None => message,
    }
}
