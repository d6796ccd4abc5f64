//! The recent load of the cluster, computed from the counters in the members' summaries.

use crate::{
    summary::Summary,
    wire::overview::{LoadSample, ServiceLoad},
};
use holdfast_replica::Latencies;
use std::collections::{BTreeMap, VecDeque};

const MAX_SAMPLES: usize = 60;
/// The maximum uptime at which a member's first sample counts its requests. It is multiplied by the polls per sample.
const MAX_FIRST_INTERVAL_MS: u64 = 10_000;

/// The time that a history covers.
#[derive(Clone, Copy, Default)]
pub(crate) enum Period {
    #[default]
    FiveMinutes,
    Hour,
}

impl Period {
    /// The members are polled every five seconds.
    fn polls_per_sample(self) -> u64 {
        match self {
            Period::FiveMinutes => 1,
            Period::Hour => 12,
        }
    }
}

/// The latest samples, and the summaries from which the next one is computed.
#[derive(Default)]
pub(crate) struct History {
    period: Period,
    polls: u64,
    samples: VecDeque<LoadSample>,
    previous: BTreeMap<u64, Summary>,
}

/// The requests to one service per second.
#[derive(Default)]
struct Rates {
    /// Cumulative, by latency bucket.
    buckets: Vec<f64>,
    errors: f64,
}

impl History {
    pub fn new(period: Period) -> History {
        History {
            period,
            ..History::default()
        }
    }

    pub fn samples(&self) -> Vec<LoadSample> {
        self.samples.iter().cloned().collect()
    }

    /// Adds the results of a poll. `own_id` is the ID of this node.
    pub fn add(&mut self, time_ms: u64, own_id: u64, summaries: &BTreeMap<u64, Summary>) {
        let polls_per_sample = self.period.polls_per_sample();
        self.polls += 1;
        if !self.polls.is_multiple_of(polls_per_sample) {
            return;
        }

        let mut services: BTreeMap<&String, Rates> = BTreeMap::new();
        for (node, summary) in summaries {
            // The counters of a member that has restarted begin at zero.
            let uptime_ms = summary.health.uptime_ms;
            let previous = self
                .previous
                .get(node)
                .filter(|previous| previous.health.uptime_ms <= uptime_ms);
            if previous.is_none() && uptime_ms > MAX_FIRST_INTERVAL_MS * polls_per_sample {
                continue;
            }
            let elapsed_ms = uptime_ms - previous.map_or(0, |previous| previous.health.uptime_ms);
            let per_second = |now: u64, before: u64| {
                now.saturating_sub(before) as f64 * 1000.0 / elapsed_ms.max(1) as f64
            };

            for (service, requests) in &summary.requests {
                let before = previous.and_then(|previous| previous.requests.get(service));
                let rates = services.entry(service).or_default();
                rates.errors +=
                    per_second(requests.errors, before.map_or(0, |before| before.errors));
                rates
                    .buckets
                    .resize(requests.buckets.len().max(rates.buckets.len()), 0.0);
                for (bucket, count) in requests.buckets.iter().enumerate() {
                    let before = before.and_then(|before| before.buckets.get(bucket));
                    rates.buckets[bucket] += per_second(*count, before.copied().unwrap_or(0));
                }
            }
        }

        let services = services
            .into_iter()
            .filter_map(|(service, rates)| Some((service.clone(), rates.load()?)));
        let resident = summaries
            .iter()
            .filter_map(|(node, summary)| Some((node.to_string(), summary.health.resident_bytes?)));
        let health = summaries.get(&own_id).map(|summary| &summary.health);
        if self.samples.len() == MAX_SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back(LoadSample {
            time_ms,
            services: services.collect(),
            resident_bytes: resident.collect(),
            disk_bytes: health
                .map(|health| health.disk_bytes.clone())
                .unwrap_or_default(),
            memory_bytes: health
                .map(|health| health.memory_bytes.clone())
                .unwrap_or_default(),
        });
        self.previous.clone_from(summaries);
    }
}

impl Rates {
    /// Returns `None` if there were no requests.
    fn load(&self) -> Option<ServiceLoad> {
        let rate = self.buckets.last().copied().filter(|rate| *rate > 0.0)?;
        Some(ServiceLoad {
            rate: rate as f32,
            errors: self.errors as f32,
            p99: self.latency_at(0.99 * rate) as f32,
        })
    }

    /// Returns the latency below which this many requests were served, like Prometheus' `histogram_quantile`.
    fn latency_at(&self, rank: f64) -> f64 {
        let empty = Latencies::default();
        let mut lower = 0.0;
        let mut below = 0.0;
        for ((upper, _), count) in empty.buckets().zip(&self.buckets) {
            if upper.is_infinite() {
                break;
            }
            if *count >= rank {
                return lower + (upper - lower) * (rank - below) / (count - below);
            }
            lower = upper;
            below = *count;
        }
        lower
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::summary::Requests;

    /// A node whose requests all took between 1 and 2.5 ms.
    fn summary(uptime_ms: u64, count: u64, errors: u64) -> Summary {
        let mut summary = Summary::default();
        summary.health.uptime_ms = uptime_ms;
        let buckets = [vec![0; 2], vec![count; 13]].concat();
        summary
            .requests
            .insert("kv".to_owned(), Requests { buckets, errors });
        summary
    }

    #[test]
    fn rates_are_summed_over_members_and_survive_a_restart() {
        let mut history = History::default();
        history.add(
            0,
            1,
            &[(1, summary(10_000, 100, 0)), (2, summary(90_000, 900, 7))].into(),
        );
        history.add(
            5000,
            1,
            &[(1, summary(14_000, 140, 4)), (2, summary(2_000, 10, 0))].into(),
        );
        history.add(10_000, 1, &[(1, summary(20_000, 140, 4))].into());

        let samples = history.samples();
        assert_eq!(
            samples[0].services["kv"].rate, 10.0,
            "node 2's requests may be old"
        );
        let load = &samples[1].services["kv"];
        assert_eq!((load.rate, load.errors), (15.0, 1.0));
        assert!((load.p99 - 0.002_485).abs() < 1e-7, "{}", load.p99);
        assert!(samples[2].services.is_empty());
    }

    #[test]
    fn a_sample_of_the_hour_averages_a_minute() {
        let mut history = History::new(Period::Hour);
        for poll in 1..=30 {
            // All requests arrive before the first poll.
            let summaries = [(1, summary(poll * 5000, 600, 0))].into();
            history.add(poll * 5000, 1, &summaries);
        }

        let samples = history.samples();
        let times = Vec::from_iter(samples.iter().map(|sample| sample.time_ms));
        assert_eq!(times, [60_000, 120_000]);
        assert_eq!(samples[0].services["kv"].rate, 10.0);
        assert!(samples[1].services.is_empty());
    }

    #[test]
    fn only_the_latest_samples_are_retained() {
        let mut history = History::default();
        (0..100).for_each(|time_ms| history.add(time_ms, 1, &BTreeMap::new()));
        assert_eq!(history.samples()[0].time_ms, 40);
    }
}
