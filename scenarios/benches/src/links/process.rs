//! Runs a process and reads its resource usage from Linux's `/proc`.

use crate::measure::Result;
use std::{
    process::{Child, Command},
    thread::sleep,
    time::{Duration, Instant},
};

/// The interval at which a process is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The unit of CPU time in `/proc`: hundredths of a second (`USER_HZ`, the same on every Linux that Rust runs on).
const TICKS_PER_SECOND: f64 = 100.0;

/// The resource usage of a process.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// The wall-clock time from start to exit, in seconds.
    pub wall_seconds: f64,
    /// The CPU time of all its threads, in seconds, with a resolution of 0.01.
    pub cpu_seconds: f64,
    /// The peak resident memory in bytes, as sampled shortly before exit.
    pub peak_bytes: f64,
}

/// Runs a command to completion, or kills it after `timeout`.
pub fn run(command: &mut Command, timeout: Duration) -> Result<Usage> {
    let began = Instant::now();
    let mut child = command.spawn()?;
    let watched = watch(&child, began, timeout);
    if watched.is_err() {
        // The process may have just exited.
        let _ = child.kill();
    }
    child.wait()?;
    watched
}

fn watch(child: &Child, began: Instant, timeout: Duration) -> Result<Usage> {
    let directory = format!("/proc/{}", child.id());
    let mut usage = Usage::default();
    loop {
        // An exited process keeps its CPU times until it is reaped.
        let stat = std::fs::read_to_string(format!("{directory}/stat"))?;
        let (_, fields) = stat
            .rsplit_once(") ")
            .ok_or("process name not found in /proc/PID/stat")?;
        let fields: Vec<&str> = fields.split(' ').collect();
        let ticks = |field: usize| -> Result<f64> {
            let text = fields.get(field).ok_or("missing field in /proc/PID/stat")?;
            Ok(text.parse::<u64>()? as f64)
        };
        usage.wall_seconds = began.elapsed().as_secs_f64();
        usage.cpu_seconds = (ticks(11)? + ticks(12)?) / TICKS_PER_SECOND;
        if fields[0] == "Z" {
            return Ok(usage);
        }
        if began.elapsed() > timeout {
            return Err(format!("the process did not end within {timeout:?}").into());
        }
        let status = std::fs::read_to_string(format!("{directory}/status"))?;
        let mut lines = status.lines();
        let peak = lines.find_map(|line| line.strip_prefix("VmHWM:"));
        if let Some(kib) = peak.and_then(|text| text.split_whitespace().next()) {
            usage.peak_bytes = usage.peak_bytes.max(kib.parse::<u64>()? as f64 * 1024.0);
        }
        sleep(POLL_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_resource_usage_is_measured() {
        let mut busy = Command::new("sh");
        busy.args([
            "-c",
            "i=0; while [ $i -lt 200000 ]; do i=$((i+1)); done; sleep 0.1",
        ]);
        let usage = run(&mut busy, Duration::from_secs(60)).unwrap();
        assert!(usage.wall_seconds >= 0.1, "{usage:?}");
        assert!(usage.cpu_seconds > 0.0, "{usage:?}");
        assert!(usage.peak_bytes > 100_000.0, "{usage:?}");
    }

    #[test]
    fn long_running_process_times_out() {
        let mut sleeping = Command::new("sleep");
        sleeping.arg("60");
        let error = run(&mut sleeping, Duration::from_millis(50)).unwrap_err();
        assert!(error.to_string().contains("did not end"), "{error}");
    }
}
