use crate::{Clock, Moment, Sleep, UnixTime};
use pin_project_lite::pin_project;
use rustix::time::{ClockId, clock_gettime};
use std::{
    future::Future,
    pin::Pin,
    task::{Context, Poll},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};
use tokio::runtime::Handle;

/// The monotonic clock that keeps running during system suspend. A lease must have expired when the machine resumes,
/// but [`Instant`] would not have advanced.
#[cfg(any(target_os = "linux", target_os = "android"))]
const MONOTONIC: ClockId = ClockId::Boottime;
#[cfg(not(any(target_os = "linux", target_os = "android")))]
const MONOTONIC: ClockId = ClockId::Monotonic;

/// The operating system's clocks. The monotonic clock counts from the host's start.
#[derive(Clone)]
pub(super) struct TokioClock {
    runtime: Handle,
    origin: Duration,
}

impl TokioClock {
    /// Creates a clock whose origin is now.
    pub(super) fn start(runtime: Handle) -> Self {
        TokioClock {
            runtime,
            origin: since_boot(),
        }
    }
}

fn since_boot() -> Duration {
    let time = clock_gettime(MONOTONIC);
    // Neither field is ever negative.
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

impl Clock for TokioClock {
    fn now(&self) -> Moment {
        Moment::ORIGIN.saturating_add(since_boot().saturating_sub(self.origin))
    }

    fn unix_time(&self) -> UnixTime {
        // A wall clock set before 1970 reads as 1970.
        let since_epoch = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        UnixTime::from_nanos(u64::try_from(since_epoch.as_nanos()).unwrap_or(u64::MAX))
    }

    /// The runtime's timers pause during system suspend, so a sleep may complete late by the suspended time.
    fn sleep_until(&self, deadline: Moment) -> Sleep {
        Box::pin(TokioSleep {
            clock: self.clone(),
            deadline,
            timer: None,
        })
    }
}

pin_project! {
    struct TokioSleep {
        clock: TokioClock,
        deadline: Moment,
        // Many sleeps are never polled, so the timer is created at the first poll.
        #[pin]
        timer: Option<tokio::time::Sleep>,
    }
}

impl Future for TokioSleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let mut this = self.project();
        // Check the clock first: the timer wheel has millisecond granularity, and the timer returns `Pending` past its
        // deadline if the task has exhausted its cooperative budget.
        let remaining = this.deadline.since(this.clock.now());
        if remaining.is_zero() {
            return Poll::Ready(());
        }

        if this.timer.is_none() {
            let _entered = this.clock.runtime.enter();
            let timer = tokio::time::sleep_until((Instant::now() + remaining).into());
            this.timer.set(Some(timer));
        }
        this.timer.as_pin_mut().expect("it was just set").poll(cx)
    }
}
