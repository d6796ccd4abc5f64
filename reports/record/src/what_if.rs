//! The measurements of a sweep: one scenario, run with several values of one setting.

use serde::{Deserialize, Serialize};

/// One request of a measured workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    /// The time at which it was sent.
    pub at_ns: u64,
    /// The time until its response or timeout.
    pub latency_ns: u64,
    /// Whether it was a write.
    pub is_write: bool,
    /// Whether it succeeded.
    pub is_ok: bool,
}

/// The runs of one value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Variant {
    /// The value, as the scenario file writes it.
    pub value: String,
    /// The time at which the workloads end.
    pub duration_ns: u64,
    /// The requests of each seed.
    pub runs: Vec<(u64, Vec<Sample>)>,
}

/// A fault that all runs have at the same time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultPeriod {
    /// The kind of fault.
    pub name: String,
    /// Its start.
    pub at_ns: u64,
    /// Its end.
    pub until_ns: u64,
}

/// All measurements of a sweep.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sweep {
    /// The scenario's name.
    pub scenario: String,
    /// The setting that varies.
    pub setting: String,
    /// The command that repeats the sweep.
    pub reproduce: String,
    /// The faults on the time axis.
    pub faults: Vec<FaultPeriod>,
    /// Whether the runs have further faults, at times that differ.
    pub has_other_faults: bool,
    /// The runs, by value.
    pub variants: Vec<Variant>,
}

/// Returns the start and length of the longest time without an acknowledged write, from the first request until
/// `end_ns`.
pub fn longest_outage(samples: &[Sample], end_ns: u64) -> (u64, u64) {
    let start = samples.iter().map(|sample| sample.at_ns).min().unwrap_or(0);
    let writes = samples
        .iter()
        .filter(|sample| sample.is_write && sample.is_ok);
    let mut times =
        Vec::from_iter(writes.map(|sample| (sample.at_ns + sample.latency_ns).min(end_ns)));
    times.extend([start, end_ns]);
    times.sort_unstable();

    let gaps = times.windows(2).map(|pair| (pair[0], pair[1] - pair[0]));
    gaps.max_by_key(|(_, length)| *length).unwrap_or_default()
}
