//! Injects faults into real `engine` processes, each with its own network and disk. `cargo xtask chaos` runs this
//! binary in namespaces.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a tool on a developer's machine: it starts processes and reads files, and no simulator ever runs it"
)]

mod corruption;
mod faults;
mod machines;
mod records;

use clap::Parser;
use faults::Faults;
use holdfast_host::tokio_host;
use holdfast_kv_fast_lane::check::kv::Operation;
use holdfast_kv_scenario::real::{self, Load, Nodes, Recorder};
use holdfast_sim::check::Violation;
use machines::Machines;
use std::{path::PathBuf, process::ExitCode, sync::Arc, time::Duration};

/// The mean interval between a client's calls.
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Parser)]
struct Arguments {
    /// Path to the engine binary.
    #[arg(long)]
    engine: PathBuf,
    /// Directory for logs.
    #[arg(long = "folder")]
    directory: PathBuf,
    /// Duration in seconds.
    #[arg(long)]
    seconds: u64,
    /// Number of nodes.
    #[arg(long)]
    nodes: u64,
    /// Seed for the fault schedule.
    #[arg(long)]
    seed: u64,
    /// Corrupt this many sites in one node's files, instead of injecting the other faults.
    #[arg(long = "places")]
    sites: Option<u64>,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let config = arguments.sites.map_or("", |_| corruption::CONFIG);
    let started = Machines::start(
        &arguments.engine,
        &arguments.directory,
        arguments.nodes,
        config,
    );
    let mut machines = match started {
        Ok(machines) => machines,
        Err(problem) => {
            eprintln!("error: {problem}");
            return ExitCode::from(2);
        }
    };
    let ended = match arguments.sites {
        Some(sites) => corruption::run(&mut machines, arguments.seed, sites),
        None => run_raft_kv(machines, &arguments).map_err(|violation| violation.to_string()),
    };
    match ended {
        Ok(summary) => {
            println!("chaos: PASSED, {summary}");
            ExitCode::SUCCESS
        }
        Err(violation) => {
            println!("chaos: FAILED, {violation}");
            println!("node logs: {}", arguments.directory.display());
            ExitCode::from(1)
        }
    }
}

fn run_raft_kv(machines: Machines, arguments: &Arguments) -> Result<String, Violation> {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let host = tokio_host::host(arguments.directory.clone(), runtime.handle().clone());
    let nodes = Nodes::new(&host, machines.endpoints());
    let history = runtime.block_on(run(&nodes, machines, arguments))?;
    let unknown = history
        .iter()
        .filter(|operation| operation.returned.is_none())
        .count();
    Ok(format!(
        "{} operations, {unknown} with unknown outcome; no lost writes, stale reads or duplicates",
        history.len()
    ))
}

async fn run(
    nodes: &Nodes,
    machines: Machines,
    arguments: &Arguments,
) -> Result<Vec<Operation>, Violation> {
    nodes.leader().await?;
    let recorder = Arc::new(Recorder::default());
    let load = Load::start(
        &nodes.host,
        &nodes.endpoints,
        &recorder,
        arguments.seed,
        PAUSE,
    );
    let began = nodes.host.now();
    let end = began.saturating_add(Duration::from_secs(arguments.seconds));
    let mut faults = Faults::new(machines, arguments.seed, began);
    while nodes.host.now() < end {
        nodes.host.sleep(faults::STEP).await;
        let leader = nodes.leader_if_any().await;
        faults.step(nodes.host.now(), leader);
    }
    faults.heal(nodes.host.now());
    println!("all faults healed: {}", faults.counted());
    nodes.leader().await?;
    // Include a fault-free period in the history.
    nodes.host.sleep(Duration::from_secs(1)).await;
    load.stop().await?;
    let history = recorder.take();
    real::check(nodes, &history).await?;
    if let Some(unexpected_rejection) = recorder.unexpected_rejection() {
        return Err(unexpected_rejection);
    }
    if let Some(exit) = faults.machines.odd_exit() {
        return Err(Violation::new("exit", exit));
    }
    Ok(history)
}
