//! Prints the figures of a file's runs, and the requests that failed.

use crate::{
    Scenario,
    run::{Measurement, Request, RequestStatistics, samples},
};
use holdfast_record::what_if::longest_outage;
use std::collections::{BTreeMap, BTreeSet};

/// Failed requests that are further apart than this belong to different periods.
const PERIOD_GAP_NS: u64 = 1_000_000_000;
/// The maximum number of periods, and of errors in each, that are shown.
const MAX_SHOWN: usize = 8;

/// Prints the figures of all requests, then of each workload, then of each region that has several.
pub(super) fn print_figures(scenario: &Scenario, runs: &[Measurement]) {
    let loads = Vec::from_iter(scenario.measured());
    if loads.is_empty() {
        return;
    }
    println!("  {}", figures(scenario, runs, |_| true));
    if loads.len() > 1 || loads[0].1.region.is_some() {
        for (index, _) in &loads {
            let figures = figures(scenario, runs, |workload| workload == *index);
            println!("    {}: {figures}", scenario.workload_name(*index));
        }
    }
    for region in scenario.file.regions.keys() {
        let own = loads
            .iter()
            .filter(|(_, load)| load.region.as_ref() == Some(region));
        let own = BTreeSet::from_iter(own.map(|(index, _)| *index));
        if own.len() > 1 {
            let figures = figures(scenario, runs, |workload| own.contains(&workload));
            println!("    region {region}: {figures}");
        }
    }
}

fn figures(
    scenario: &Scenario,
    runs: &[Measurement],
    is_included: impl Fn(usize) -> bool,
) -> String {
    let by_run = Vec::from_iter(runs.iter().map(|run| samples(&run.requests, &is_included)));
    let figures = RequestStatistics::of(by_run.iter().flatten());
    if figures.requests == 0 {
        return "0 requests".to_owned();
    }

    let latency = match figures.latency_ns(50).zip(figures.latency_ns(99)) {
        Some((median, p99)) => {
            let [median, p99] = [median, p99].map(|nanos| nanos as f64 / 1e6);
            format!("latency {median:.1} ms (p50), {p99:.1} ms (p99); ")
        }
        None => String::new(),
    };
    let outages = by_run.iter().zip(runs).map(|(samples, run)| {
        // A violation stops a run early.
        let end_ns = scenario.base.horizon_ns.min(run.run.record.simulated_ns);
        longest_outage(samples, end_ns).1
    });
    format!(
        "{} requests, {:.2} % succeeded; {latency}longest time without a write {:.2} s",
        figures.requests,
        // Rounding up could show 100 % although a request failed.
        (1e4 * figures.availability() + 1e-9).floor() / 100.0,
        outages.max().unwrap_or(0) as f64 / 1e9,
    )
}

/// Prints the failed requests of one run, grouped by the time at which they were sent and by their error.
pub(super) fn print_failed_requests(requests: &[Request]) {
    let mut failed = Vec::from_iter(
        requests
            .iter()
            .filter_map(|request| Some((request.sample.at_ns, request.error.as_ref()?))),
    );
    failed.sort_by_key(|(at_ns, _)| *at_ns);
    if !failed.is_empty() {
        println!("  failed requests: {} of {}", failed.len(), requests.len());
    }

    let periods =
        Vec::from_iter(failed.chunk_by(|previous, next| next.0 - previous.0 <= PERIOD_GAP_NS));
    for period in periods.iter().take(MAX_SHOWN) {
        let [start, end] =
            [period[0], period[period.len() - 1]].map(|(at_ns, _)| at_ns as f64 / 1e9);
        println!("    {start:.3} s to {end:.3} s: {}", period.len());
        let mut counts = BTreeMap::<&str, (usize, BTreeSet<u32>)>::new();
        for (_, error) in *period {
            let (count, nodes) = counts.entry(&error.cause).or_default();
            *count += 1;
            nodes.insert(error.node + 1);
        }
        let mut counts = Vec::from_iter(counts);
        counts.sort_by_key(|(_, (count, _))| std::cmp::Reverse(*count));
        for (cause, (count, nodes)) in counts.iter().take(MAX_SHOWN) {
            let nodes = Vec::from_iter(nodes.iter().map(u32::to_string)).join(", ");
            println!("      {count:>5} at node {nodes}: {cause}");
        }
        if counts.len() > MAX_SHOWN {
            println!("      and {} other errors", counts.len() - MAX_SHOWN);
        }
    }
    if periods.len() > MAX_SHOWN {
        println!("    and {} later periods", periods.len() - MAX_SHOWN);
    }
}
