//! Benchmarks vector clock comparison against rust-crdt.

use crate::measure::{Result, baseline_row, median, on_cpu};
use crdts::{CmRDT, VClock};
use holdfast_causality::Clock;
use holdfast_record::worker::BenchRow;
use std::hint::black_box;

const ROUNDS: usize = 15;
const PAIRS: usize = 1000;
const TURNS: usize = 200;
const ENTRIES: u64 = 10;

/// Runs the benchmark.
pub fn rows() -> Result<Vec<BenchRow>> {
    let names: Vec<u64> = (0..ENTRIES).map(|n| n * 7919).collect();
    let hosts: Vec<String> = names.iter().map(|n| format!("server-{n:05}")).collect();
    Ok(vec![
        row("numeric node ids", &names)?,
        row("string node ids", &hosts)?,
    ])
}

fn row<N: Ord + Clone + std::fmt::Debug>(label: &str, names: &[N]) -> Result<BenchRow> {
    // A quarter each of the pairs are equal, before, after and concurrent.
    let pairs = (0..PAIRS).map(|n| {
        let clock = |more: Option<usize>| {
            let number = |at| n as u64 + 5 + u64::from(more == Some(at));
            let entries = names.iter().cloned().enumerate();
            entries
                .map(|(at, name)| (name, number(at)))
                .collect::<Vec<_>>()
        };
        let first = n % 7;
        let other = 7 + n % 3;
        (
            clock((n & 1 == 1).then_some(first)),
            clock((n & 2 == 2).then_some(other)),
        )
    });
    let pairs: Vec<_> = pairs.collect();
    let of = |entries: &Vec<(N, u64)>| entries.iter().cloned().collect::<Clock<N>>();
    let theirs = |entries: &Vec<(N, u64)>| {
        let mut clock = VClock::new();
        for (name, number) in entries {
            clock.apply(crdts::Dot::new(name.clone(), *number));
        }
        clock
    };
    let ours: Vec<_> = pairs.iter().map(|(a, b)| (of(a), of(b))).collect();
    let baseline: Vec<_> = pairs.iter().map(|(a, b)| (theirs(a), theirs(b))).collect();
    let order = ours.iter().map(|(a, b)| a.partial_cmp(b));
    if !order.eq(baseline.iter().map(|(a, b)| a.partial_cmp(b))) {
        return Err("the implementations order some pairs of clocks differently".into());
    }
    let mut times = Vec::new();
    let mut baselines = Vec::new();
    for _ in 0..ROUNDS {
        times.push(time(&ours));
        baselines.push(time(&baseline));
    }
    let note = format!(
        "{ENTRIES} entries per clock; equal, before, after and concurrent each make up 25% of the pairs"
    );
    let name = format!("clock comparison, {label}");
    Ok(baseline_row(
        &name,
        median(times),
        "ns",
        ("crdts 7.3", median(baselines)),
        &note,
    ))
}

/// Returns the nanoseconds per comparison.
fn time<C: PartialOrd>(pairs: &[(C, C)]) -> f64 {
    let ((), seconds) = on_cpu(|| {
        for _ in 0..TURNS {
            for (a, b) in pairs {
                black_box(black_box(a).partial_cmp(black_box(b)));
            }
        }
    });
    seconds * 1e9 / (TURNS * pairs.len()) as f64
}
