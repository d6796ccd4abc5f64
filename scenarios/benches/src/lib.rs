//! Benchmarks of the simulator, the log, the Raft core, the HTTP client and page parsing. Each is compared in the same
//! run with a baseline that does the same work or less. This is a separate package so that the binaries that run seeds
//! do not link the baselines. The command line is described in `holdfast_record::worker`.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "what is measured is real time on a real disk; nothing here is simulated but by the library measured"
)]

mod bare;
mod checksums;
mod clocks;
mod day;
mod edits;
mod engine;
mod flags;
mod groups;
mod http;
mod job;
mod ledger;
mod links;
mod listener;
mod log;
mod loopback;
mod measure;
mod operations;
mod overlay;
mod page;
mod raft;
mod rooms;
mod scratch;
mod sim;
mod site;
mod snapshots;

use clap::{Args, Parser, Subcommand, ValueEnum};
use holdfast_record::worker::BenchRow;
use std::{path::PathBuf, process::ExitCode};

#[derive(Parser)]
#[command(
    name = "benches",
    about = "Run benchmarks, with their baselines in the same run",
    args_conflicts_with_subcommands = true
)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    /// Benchmark to run.
    #[arg(value_enum, required = true)]
    name: Option<Bench>,
    /// Print a JSON array instead of a table.
    #[arg(long)]
    json: bool,
    /// Run this seed of raft-kv in the full lane and print its record. Used by `sim`, because the lane needs one
    /// process per seed.
    #[arg(long, value_name = "SEED")]
    full_seed: Option<u64>,
    /// Directory with the OpenFeature packages for Node.js, for `flags`.
    #[arg(long, value_name = "FOLDER")]
    openfeature: Option<PathBuf>,
}

#[derive(Subcommand)]
enum Command {
    /// Serve the faulty site on loopback until standard input is closed.
    Site(site::Arguments),
    /// Run link checkers on the faulty site and compare their findings with the ground truth.
    Links(links::Arguments),
}

#[derive(Clone, Copy, ValueEnum)]
enum Bench {
    /// The simulator's lanes; the fast lane vs. the network of the library that the full lane uses.
    Sim,
    /// SQLite with page checksums vs. plain SQLite.
    Checksums,
    /// The log vs. raw disk writes and SQLite.
    Log,
    /// The Raft core vs. TiKV's.
    Raft,
    /// The HTTP client vs. plain hyper connections; a node's HTTP and gRPC servers vs. a plain hyper server.
    Http,
    /// Link extraction vs. html5ever's tokenizer.
    Page,
    /// A job of 100,000 links: memory use and result paging.
    Job,
    /// Vector clocks vs. rust-crdt.
    Clocks,
    /// Collaborative editing with 1,000 clients on one node.
    Documents,
    /// Feature flags vs. flagd's evaluator and a plain key read.
    Flags,
    /// 100 idle Raft groups.
    Groups,
    /// The double-entry ledger vs. raw disk writes.
    Ledger,
    /// Snapshots of a cluster with 5 GB of tables, and adding a member.
    Snapshots,
    /// Rewriting one key for a day; backup and restore of 1 GB of keys.
    Operations,
}

#[derive(Parser)]
#[command(
    name = "dht",
    about = "Benchmark the DHT, against libtorrent if it is installed"
)]
struct DhtCli {
    #[command(subcommand)]
    command: DhtCommand,
}

#[derive(Subcommand)]
enum DhtCommand {
    /// Lookups in simulated overlays and their simulation cost; lookups on loopback vs. libtorrent.
    Kademlia(Rows),
    /// Only the loopback benchmarks.
    Loopback(Rows),
    /// Run lookups in simulated overlays and print the full table.
    Overlay(overlay::Arguments),
}

#[derive(Args)]
struct Rows {
    /// Print a JSON array instead of a table.
    #[arg(long)]
    json: bool,
    /// Python environment with libtorrent.
    #[arg(long, value_name = "FOLDER")]
    libtorrent: Option<PathBuf>,
}

/// The entry point of the `benches` binary.
pub fn benches() -> ExitCode {
    let cli = Cli::parse();
    if let Some(command) = &cli.command {
        return exit(match command {
            Command::Site(arguments) => site::serve(arguments),
            Command::Links(arguments) => links::print(arguments),
        });
    }
    if let Some(seed) = cli.full_seed {
        return match sim::full_seed(seed) {
            Ok(record) => {
                println!("{record}");
                ExitCode::SUCCESS
            }
            Err(error) => failure(error.as_ref()),
        };
    }
    let rows = match cli.name {
        Some(Bench::Sim) => sim::rows(),
        Some(Bench::Checksums) => checksums::rows(),
        Some(Bench::Log) => log::rows(),
        Some(Bench::Flags) => flags::rows(cli.openfeature.as_deref()),
        Some(Bench::Groups) => groups::groups(),
        Some(Bench::Ledger) => ledger::rows(),
        Some(Bench::Snapshots) => snapshots::rows(),
        Some(Bench::Operations) => day::rows().and_then(|mut rows| {
            rows.extend(operations::rows()?);
            Ok(rows)
        }),
        Some(Bench::Raft) => raft::rows(),
        Some(Bench::Http) => http::rows().and_then(|mut rows| {
            rows.extend(listener::rows()?);
            Ok(rows)
        }),
        Some(Bench::Page) => page::rows(),
        Some(Bench::Job) => job::rows(),
        Some(Bench::Clocks) => clocks::rows(),
        Some(Bench::Documents) => {
            edits::rows().and_then(|edits| Ok([edits, rooms::rows()?].concat()))
        }
        None => Err("specify a benchmark".into()),
    };
    exit(rows.and_then(|rows| print(&rows, cli.json)))
}

/// The entry point of the `dht` binary.
pub fn dht() -> ExitCode {
    exit(match &DhtCli::parse().command {
        DhtCommand::Kademlia(arguments) => {
            let rows = loopback::rows(arguments.libtorrent.as_deref());
            rows.and_then(|mut rows| {
                rows.extend(overlay::rows()?);
                print(&rows, arguments.json)
            })
        }
        DhtCommand::Loopback(arguments) => loopback::rows(arguments.libtorrent.as_deref())
            .and_then(|rows| print(&rows, arguments.json)),
        DhtCommand::Overlay(arguments) => overlay::print(arguments),
    })
}

fn print(rows: &[BenchRow], json: bool) -> measure::Result<()> {
    let text = if json {
        serde_json::to_string(rows)?
    } else {
        table(rows)
    };
    println!("{}", text.trim_end());
    Ok(())
}

fn exit(done: measure::Result<()>) -> ExitCode {
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => failure(error.as_ref()),
    }
}

fn failure(error: &dyn std::error::Error) -> ExitCode {
    eprintln!("benches: {error}");
    ExitCode::FAILURE
}

fn table(rows: &[BenchRow]) -> String {
    let longest = |text: fn(&BenchRow) -> usize| rows.iter().map(text).max().unwrap_or(0);
    let name = longest(|row| row.name.len());
    let unit = longest(|row| row.unit.len());
    let mut text = String::new();
    for row in rows {
        text += &format!(
            "{:<name$}  {:>12.1} {:<unit$}",
            row.name, row.value, row.unit
        );
        if let (Some(baseline), Some(value), Some(ratio)) =
            (&row.baseline, row.baseline_value, row.ratio)
        {
            text += &format!("  {ratio:.2}x of {value:.1}, {baseline}");
        }
        text += &format!("\n    {}\n", row.note);
    }
    text
}
