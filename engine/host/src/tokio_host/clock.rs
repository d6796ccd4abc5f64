use crate::{Clock, Moment, Sleep, UnixTime};
use rustix::time::{ClockId, clock_gettime};
use std::{
    future::{Future, poll_fn},
    pin::pin,
    task::Poll,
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
        let clock = self.clone();
        Box::pin(async move {
            let remaining = deadline.since(clock.now());
            if remaining.is_zero() {
                return;
            }
            let mut timer = pin!({
                let _entered = clock.runtime.enter();
                tokio::time::sleep_until((Instant::now() + remaining).into())
            });
            poll_fn(|cx| {
                // Check the clock first: the timer wheel has millisecond granularity, and the timer returns `Pending`
                // past its deadline if the task has exhausted its cooperative budget.
                if clock.now() >= deadline {
                    return Poll::Ready(());
                }
                timer.as_mut().poll(cx)
            })
            .await;
        })
    }
}
