//! The measured requests and their statistics.

use holdfast_record::what_if::Sample;
use serde::{Deserialize, Serialize};

/// A request of a measured workload.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Request {
    /// The index of its workload in the file.
    pub workload: usize,
    pub sample: Sample,
    pub error: Option<RequestError>,
}

/// Why a request failed.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct RequestError {
    /// The index of the node that it was sent to.
    pub node: u32,
    /// The message without the node's address, so that it is the same for all nodes.
    pub cause: String,
}

/// Returns the samples of the workloads whose index `is_included` accepts.
pub(crate) fn samples(requests: &[Request], is_included: impl Fn(usize) -> bool) -> Vec<Sample> {
    let included = requests
        .iter()
        .filter(|request| is_included(request.workload));
    included.map(|request| request.sample).collect()
}

/// The statistics of some requests.
pub(crate) struct RequestStatistics {
    pub requests: usize,
    /// The latencies of those that succeeded, in ascending order.
    latencies: Vec<u64>,
}

impl RequestStatistics {
    pub fn of<'a>(samples: impl IntoIterator<Item = &'a Sample>) -> RequestStatistics {
        let samples = Vec::from_iter(samples);
        let mut latencies = Vec::from_iter(
            samples
                .iter()
                .filter(|sample| sample.is_ok)
                .map(|sample| sample.latency_ns),
        );
        latencies.sort_unstable();
        RequestStatistics {
            requests: samples.len(),
            latencies,
        }
    }

    /// Returns the share of the requests that succeeded, or 0 if there are none.
    pub fn availability(&self) -> f64 {
        self.latencies.len() as f64 / self.requests.max(1) as f64
    }

    /// Returns a percentile of the latencies, by nearest rank.
    pub fn latency_ns(&self, percent: usize) -> Option<u64> {
        let rank = (self.latencies.len() * percent).div_ceil(100);
        self.latencies.get(rank.checked_sub(1)?).copied()
    }
}
