//! The nodes' time source: the host's monotonic clock.

use holdfast_host::{Host, Moment, Sleep};
use holdfast_kademlia::Nanos;
use holdfast_planted::planted;
use std::{cell::Cell, time::Duration};

/// The clock of one task.
pub(crate) struct Time {
    host: Host,
    wall: Option<Wall>,
}

/// The planted bug `clock-of-the-wall`.
struct Wall {
    /// The initial readings of the monotonic clock and the wall clock.
    began: (Nanos, u64),
    /// The latest reading, which keeps even this buggy clock from running backwards.
    latest: Cell<Nanos>,
}

impl Time {
    pub fn new(host: &Host) -> Time {
        let now = host.now().as_nanos();
        let wall = planted!("clock-of-the-wall").then(|| Wall {
            began: (now, host.unix_time().as_nanos()),
            latest: Cell::new(now),
        });
        Time {
            host: host.clone(),
            wall,
        }
    }

    pub fn now(&self) -> Nanos {
        let Some(wall) = &self.wall else {
            return self.host.now().as_nanos();
        };
        let elapsed = self
            .host
            .unix_time()
            .as_nanos()
            .saturating_sub(wall.began.1);
        wall.latest
            .set(wall.latest.get().max(wall.began.0 + elapsed));
        wall.latest.get()
    }

    /// Returns a future that completes at time `at`.
    pub fn sleep_until(&self, at: Nanos) -> Sleep {
        match self.wall {
            None => self.host.clock.sleep_until(Moment::from_nanos(at)),
            Some(_) => self
                .host
                .sleep(Duration::from_nanos(at.saturating_sub(self.now()))),
        }
    }
}
