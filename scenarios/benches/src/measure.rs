//! Timing, statistics and result rows.

use holdfast_record::worker::BenchRow;
use rustix::time::{ClockId, clock_gettime};
use std::time::{Duration, Instant};

/// Benchmark errors are only displayed, never handled.
pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Returns the user and system CPU time of this process, in seconds.
pub fn cpu_seconds() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// Runs `work` and returns its result with the CPU seconds that it took.
pub fn on_cpu<T>(work: impl FnOnce() -> T) -> (T, f64) {
    let began = cpu_seconds();
    let result = work();
    (result, cpu_seconds() - began)
}

/// Repeats `step`, which returns the amount of work done, until `time` has elapsed. Returns the work per wall-clock
/// second.
pub fn rate_for(time: Duration, mut step: impl FnMut() -> Result<u64>) -> Result<f64> {
    let began = Instant::now();
    let mut done = 0;
    loop {
        done += step()?;
        let passed = began.elapsed();
        if passed >= time {
            return Ok(done as f64 / passed.as_secs_f64());
        }
    }
}

/// Returns the median, or the upper of the two middle values.
pub fn median(mut values: Vec<f64>) -> f64 {
    assert!(!values.is_empty(), "no measurements");
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Returns the mean.
pub fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

/// Returns the given percentile, using the nearest-rank method.
pub fn percentile(mut values: Vec<f64>, percent: usize) -> f64 {
    assert!(!values.is_empty(), "no measurements");
    values.sort_by(f64::total_cmp);
    let rank = (values.len() * percent).div_ceil(100);
    values[rank.max(1) - 1]
}

/// Returns a row without a baseline.
pub fn plain_row(name: &str, value: f64, unit: &str, note: &str) -> BenchRow {
    BenchRow {
        name: name.into(),
        value,
        unit: unit.into(),
        baseline: None,
        baseline_value: None,
        ratio: None,
        note: note.into(),
    }
}

/// Returns a row with a baseline value.
pub fn baseline_row(
    name: &str,
    value: f64,
    unit: &str,
    baseline: (&str, f64),
    note: &str,
) -> BenchRow {
    BenchRow {
        baseline: Some(baseline.0.into()),
        baseline_value: Some(baseline.1),
        ratio: Some(value / baseline.1),
        ..plain_row(name, value, unit, note)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_handles_unsorted_input() {
        assert_eq!(median(vec![3.0]), 3.0);
        assert_eq!(median(vec![9.0, -1.0, 2.0]), 2.0);
        assert_eq!(median(vec![4.0, 1.0, 3.0, 2.0]), 3.0);
    }

    #[test]
    fn percentile_and_mean_match_known_values() {
        let tenths = || (1..=10).map(f64::from).collect::<Vec<_>>();
        assert_eq!(percentile(tenths(), 90), 9.0);
        assert_eq!(percentile(tenths(), 100), 10.0);
        assert_eq!(percentile(vec![7.0], 90), 7.0);
        assert_eq!(mean(&tenths()), 5.5);
    }

    #[test]
    fn a_ratio_is_ours_over_the_baseline() {
        let row = baseline_row("appends", 10.0, "records/s", ("SQLite", 4.0), "");
        assert_eq!(row.ratio, Some(2.5));
    }
}
