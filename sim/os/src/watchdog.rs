//! Ends a run whose thread is blocked in the real kernel, where no other thread can ever wake it.

use crate::{abort_run, overrides::cpu_time, scheduler::running_process};
use std::{thread, time::Duration};

/// The real time between two checks for progress.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// A run that uses less CPU time between two checks has not made progress.
const MIN_PROGRESS: Duration = Duration::from_millis(1);

pub(crate) fn start() {
    thread::spawn(|| {
        // One idle interval may be a suspension of the whole test.
        let mut idle_intervals = 0;
        while idle_intervals < 2 {
            let before = cpu_time();
            thread::sleep(CHECK_INTERVAL);
            let is_idle = cpu_time() - before < MIN_PROGRESS;
            idle_intervals = if is_idle { idle_intervals + 1 } else { 0 };
        }

        let name = running_process().map_or("the simulator", |process| &process.machine.name);
        abort_run(&format!(
            "{name} is blocked in a call that is not simulated, such as a read from a real pipe or a C library's lock"
        ));
    });
}
