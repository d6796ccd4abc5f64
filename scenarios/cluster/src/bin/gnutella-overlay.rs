//! Measures simulated Gnutella networks, for `cargo xtask`.

use clap::{Parser, Subcommand};
use holdfast_cluster_scenario::gnutella::{
    compare::{Stage, WAYS},
    hour, trial,
};
use holdfast_record::worker::BenchRow;
use rustix::time::{ClockId, clock_gettime};
use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Benchmark simulated Gnutella networks
#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// Random seed
    #[arg(long, global = true, default_value_t = 1)]
    seed: u64,
    /// Number of nodes
    #[arg(long, global = true, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(100..=1_000_000))]
    nodes: u32,
}

#[derive(Subcommand)]
enum Command {
    /// Compare all search strategies and print JSON
    Compare,
    /// Benchmark one simulated hour, and query cost vs. flooding, and print JSON
    Bench,
    /// Benchmark only a period of simulated load and print JSON
    Work {
        /// Simulated duration in minutes
        #[arg(long, default_value_t = 60)]
        minutes: u64,
    },
    /// Check all properties under churn, with peers that spam, flood or send malformed messages
    Check,
}

fn cpu_seconds() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// Returns the peak resident memory of this process in KiB, if Linux reports it.
#[allow(
    clippy::disallowed_methods,
    reason = "the measurement is of this process, outside any simulation"
)]
fn peak_kib() -> Option<f64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.split_whitespace().next()?.parse().ok()
}

fn row(name: &str, value: f64, unit: &str, note: String) -> BenchRow {
    BenchRow {
        name: name.into(),
        value,
        unit: unit.into(),
        baseline: None,
        baseline_value: None,
        ratio: None,
        note,
    }
}

/// Must run first in its process, since it reports peak memory.
fn work(seed: u64, nodes: u32, minutes: u64) -> Vec<BenchRow> {
    let worked = hour::run(seed, nodes, minutes);
    let about = format!(
        "{} messages, {} queries, {} nodes replaced; includes network growth",
        worked.messages, worked.questions, worked.departed
    );
    let satisfied = 100.0 * worked.satisfied as f64 / worked.answerable.max(1) as f64;
    let mut rows = vec![row(
        &format!("{minutes} minutes of {nodes} nodes"),
        cpu_seconds(),
        "CPU s",
        about,
    )];
    let memory = "peak of the whole process; links are not compressed";
    rows.extend(peak_kib().map(|kib| {
        row(
            "memory per node",
            kib / f64::from(nodes),
            "KiB",
            memory.into(),
        )
    }));
    rows.push(row(
        "queries satisfied under churn",
        satisfied,
        "%",
        format!("of {} sampled", worked.answerable),
    ));
    rows.push(row(
        "cost per query under churn",
        worked.cost,
        "messages",
        "mean, including hits".into(),
    ));
    rows
}

fn stage(seed: u64, nodes: u32) -> Stage {
    eprintln!("growing a network of {nodes} nodes");
    Stage::new(seed, nodes, (nodes as usize).min(1_000))
}

fn bench(seed: u64, nodes: u32) -> Vec<BenchRow> {
    let mut rows = work(seed, nodes, 60);
    let mut stage = stage(seed, nodes);
    stage.ask(WAYS[0]);
    stage.ask(WAYS[3]);
    let comparison = &stage.comparison;
    let [flooding, ours] =
        [0, 1].map(|strategy| comparison.figures(&comparison.ways[strategy], |_| true));
    let note = format!(
        "of the {} queries that flooding satisfies, in a network without churn",
        ours.questions
    );
    for (name, unit, value, baseline) in [
        (
            "queries satisfied",
            "%",
            100.0 * ours.satisfied,
            100.0 * flooding.satisfied,
        ),
        (
            "cost per query",
            "messages",
            ours.messages,
            flooding.messages,
        ),
        (
            "cost per query, excluding hits",
            "messages",
            ours.queries,
            flooding.queries,
        ),
    ] {
        let base_row = row(name, value, unit, note.clone());
        rows.push(BenchRow {
            baseline: Some("flooding".into()),
            baseline_value: Some(baseline),
            ratio: Some(value / baseline),
            ..base_row
        });
    }
    rows
}

fn main() -> ExitCode {
    let Arguments {
        command,
        seed,
        nodes,
    } = Arguments::parse();
    let json = match command {
        Command::Bench => serde_json::to_string(&bench(seed, nodes)),
        Command::Work { minutes } => serde_json::to_string(&work(seed, nodes, minutes)),
        Command::Compare => {
            let mut stage = stage(seed, nodes);
            for strategy in WAYS {
                eprintln!("running queries with {}", strategy.1);
                stage.ask(strategy);
            }
            eprintln!("running queries with Kademlia");
            stage.ask_dht();
            serde_json::to_string(&stage.finish())
        }
        Command::Check => {
            let tried = trial::run(seed, Some(nodes));
            println!("{tried:#?}");
            return ExitCode::from(u8::from(tried.broken.is_some()));
        }
    };
    println!("{}", json.expect("figures encode"));
    ExitCode::SUCCESS
}
