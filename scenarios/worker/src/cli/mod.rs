//! Runs scenarios seed by seed, for `cargo xtask`; the command line is described in `holdfast_record::worker`.
#![allow(
    clippy::disallowed_methods,
    reason = "a tool on a developer's machine writes the files that its arguments name"
)]

mod branches;
mod explore;
mod runner;
mod shrink;

use crate::{Catalog, Outcome, Run, Source};
use clap::{Args, Parser, Subcommand, ValueEnum};
use holdfast_record::Lane;
use holdfast_sim::plan::Plan;
use rustix::process::{
    Resource, Rlimit, Signal, getrlimit, set_parent_process_death_signal, setrlimit,
};
use std::{
    io::{self, Write},
    path::PathBuf,
    process::ExitCode,
    time::Duration,
};
use tracing_subscriber::EnvFilter;

#[derive(Parser)]
#[command(name = "seeds", about = "Run simulation scenarios seed by seed")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the scenarios as JSON.
    List,
    /// Print the planted bugs as JSON.
    Mutants,
    /// Print the operations, fault kinds and fault points as JSON.
    Inventory,
    /// Run seeds and print one JSON record per line.
    Run(RunArgs),
    /// Shrink a failing seed or plan to a small plan that violates the same property.
    Shrink {
        #[command(flatten)]
        run: RunArgs,
        /// The time limit in seconds.
        #[arg(long, default_value_t = 30)]
        seconds: u64,
    },
    /// Serve a page for stepping through a run, rewinding it and injecting faults.
    Explore {
        #[command(flatten)]
        run: RunArgs,
        /// The local port; 0 picks a free one.
        #[arg(long, default_value_t = 0)]
        port: u16,
        /// The directory for saved plans.
        #[arg(long = "folder", value_name = "FOLDER")]
        directory: PathBuf,
    },
}

#[derive(Args)]
struct RunArgs {
    /// The scenario's name.
    scenario: String,
    /// The lane. Defaults to the fast lane, or to the lane that the plan was generated for.
    #[arg(long)]
    lane: Option<Lane>,
    /// The first seed.
    #[arg(long, requires = "to")]
    from: Option<u64>,
    /// The end of the seed range (exclusive).
    #[arg(long, requires = "from")]
    to: Option<u64>,
    /// The order in which seeds run.
    #[arg(long, value_enum, default_value_t = Order::Forward)]
    order: Order,
    /// Stop at the first seed that fails.
    #[arg(long)]
    stop_on_failure: bool,
    /// Run a single seed.
    #[arg(long, conflicts_with = "from")]
    seed: Option<u64>,
    /// A fault plan to replay; `-` reads standard input.
    #[arg(long, conflicts_with_all = ["from", "seed"])]
    replay: Option<PathBuf>,
    /// A bug to plant, by name or number.
    #[arg(long)]
    mutant: Option<String>,
    /// Check only externally visible (black-box) properties.
    #[arg(long)]
    black_box: bool,
    /// Write the timeline for the HTML report to this file.
    #[arg(long)]
    timeline: Option<PathBuf>,
    /// Exit after using this much CPU time.
    #[arg(long)]
    cpu_seconds: Option<u64>,
    /// Write the nodes' logs to standard error, with a filter such as `holdfast_replica=debug`.
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Order {
    Forward,
    Reverse,
}

/// Runs the command line of a worker.
pub fn main(catalog: &dyn Catalog) -> ExitCode {
    match dispatch(catalog, Cli::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("seeds: {error}");
            ExitCode::FAILURE
        }
    }
}

fn dispatch(catalog: &dyn Catalog, command: Command) -> Result<(), String> {
    match command {
        Command::List => print_line(&catalog.scenarios()),
        Command::Mutants => print_line(&catalog.mutants()),
        Command::Inventory => print_line(&catalog.inventory()),
        Command::Run(args) => run(catalog, &args),
        Command::Shrink { run, seconds } => {
            print_line(&shrink::smaller(&run, Duration::from_secs(seconds))?)
        }
        Command::Explore {
            run,
            port,
            directory,
        } => {
            // Stop serving the page when the parent process exits.
            set_parent_process_death_signal(Some(Signal::TERM))
                .map_err(|error| error.to_string())?;
            check_scenario(catalog, &run)?;
            find_bug(catalog, &run)?;
            explore::explore(catalog, run, port, &directory)
        }
    }
}

/// Checks that the catalog has the scenario that `args` name.
fn check_scenario(catalog: &dyn Catalog, args: &RunArgs) -> Result<(), String> {
    let scenarios = catalog.scenarios();
    let names: Vec<&str> = scenarios.iter().map(|info| info.name.as_str()).collect();
    if !names.contains(&args.scenario.as_str()) {
        return Err(format!(
            "scenario `{}` not found (available: {})",
            args.scenario,
            names.join(", ")
        ));
    }
    Ok(())
}

/// Returns the name of the planted bug that `args` select by its name or id.
fn find_bug(catalog: &dyn Catalog, args: &RunArgs) -> Result<Option<String>, String> {
    let Some(name) = &args.mutant else {
        return Ok(None);
    };
    let mut bugs = catalog.mutants().into_iter();
    let Some(bug) = bugs.find(|bug| bug.name == *name || bug.id == *name) else {
        return Err(format!("planted bug `{name}` not found"));
    };
    if !holdfast_planted::ENABLED {
        return Err(
            "planted bugs exist only in builds with debug assertions or the feature `planted`"
                .into(),
        );
    }
    Ok(Some(bug.name))
}

fn run(catalog: &dyn Catalog, args: &RunArgs) -> Result<(), String> {
    check_scenario(catalog, args)?;
    let bug = find_bug(catalog, args)?;
    let _bug = holdfast_planted::select(bug.map(|name| &*name.leak()));
    if let Some(filter) = &args.log {
        let filter = EnvFilter::try_new(filter).map_err(|error| format!("--log: {error}"))?;
        let logs = tracing_subscriber::fmt().with_env_filter(filter);
        logs.with_ansi(false).with_writer(std::io::stderr).init();
    } else {
        branches::install();
    }
    if let Some(seconds) = args.cpu_seconds {
        let limit = Rlimit {
            current: Some(seconds),
            ..getrlimit(Resource::Cpu)
        };
        setrlimit(Resource::Cpu, limit).map_err(|error| error.to_string())?;
    }
    let lane = args.lane.unwrap_or(Lane::Fast);
    let run_options = |lane, source| Run {
        lane,
        source,
        black_box: args.black_box,
        timeline: args.timeline.is_some(),
    };
    if let Some(path) = &args.replay {
        let plan = runner::load(path)?;
        let lane = args.lane.unwrap_or(plan.lane);
        check_clients(&plan, catalog.planned_clients(&args.scenario, lane, &plan))
            .and_then(|()| catalog.check_events(&args.scenario, lane, &plan.events))
            .map_err(|problem| format!("{}: {problem}", path.display()))?;
        return report(catalog, &run_options(lane, Source::Plan(plan)), args).map(drop);
    }
    if let Some(seed) = args.seed {
        return report(catalog, &run_options(lane, Source::Seed(seed)), args).map(drop);
    }
    let (Some(from), Some(to)) = (args.from, args.to) else {
        return Err(
            "specify a seed range with --from and --to, one seed with --seed, or a plan with --replay".into(),
        );
    };
    if lane == Lane::Full && to - from > 1 {
        return Err("the full lane runs one seed per process: use --seed".into());
    }
    for i in 0..to.saturating_sub(from) {
        let seed = match args.order {
            Order::Forward => from + i,
            Order::Reverse => to - 1 - i,
        };
        let outcome = report(catalog, &run_options(lane, Source::Seed(seed)), args)?;
        if args.stop_on_failure && outcome.record.failure.is_some() {
            break;
        }
    }
    Ok(())
}

fn check_clients(plan: &Plan, clients: u32) -> Result<(), String> {
    let mut calls = plan.calls.iter().flatten().enumerate();
    match calls.find(|(_, call)| call.client >= clients) {
        Some((index, call)) => Err(format!(
            "calls[{index}].client: client {} is out of range; this run has {clients} that a plan can use, numbered from 0",
            call.client
        )),
        None => Ok(()),
    }
}

fn report(catalog: &dyn Catalog, run: &Run, args: &RunArgs) -> Result<Outcome, String> {
    let mut outcome = catalog.run(&args.scenario, run);
    outcome.record.marks.extend(branches::take());
    print_line(&outcome.record)?;
    if let (Some(path), Some(timeline)) = (&args.timeline, &outcome.timeline) {
        let json = serde_json::to_vec(timeline).map_err(|error| error.to_string())?;
        std::fs::write(path, json).map_err(|error| format!("{}: {error}", path.display()))?;
    }
    Ok(outcome)
}

fn print_line<T: serde::Serialize>(value: &T) -> Result<(), String> {
    let mut line = serde_json::to_vec(value).map_err(|error| error.to_string())?;
    line.push(b'\n');
    let mut out = io::stdout().lock();
    out.write_all(&line)
        .and_then(|()| out.flush())
        .map_err(|error| format!("standard output: {error}"))
}
