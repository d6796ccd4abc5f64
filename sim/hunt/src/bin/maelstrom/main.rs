//! Runs nodes written in any language on the simulated network, using Maelstrom's protocol over standard input and
//! output. Built and run by `cargo xtask maelstrom`. It runs in real time, so runs are not reproducible.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a tool on a developer's machine: it starts the programs that it is given"
)]

mod network;
mod services;
mod workload;

use network::{Network, Settings};
use std::{process::ExitCode, time::Duration};
use workload::Workload;

const USAGE: &str = "maelstrom -w WORKLOAD --bin PROGRAM [--node-count N] [--concurrency N] [--time-limit SECONDS] [--rate N] [--latency \
 MILLISECONDS] [--loss PERCENT] [--nemesis partition] [--nemesis-interval SECONDS] [--seed N] [-- PROGRAM ARGUMENTS]";

fn main() -> ExitCode {
    match run(std::env::args().skip(1)) {
        Ok(Ok(summary)) => {
            println!("{summary}");
            ExitCode::SUCCESS
        }
        Ok(Err(broken)) => {
            println!("FAILED: {broken}");
            ExitCode::from(1)
        }
        Err(problem) => {
            eprintln!("error: {problem}");
            ExitCode::from(2)
        }
    }
}

/// Runs a workload. Returns `Err` if it could not be started, and `Ok(Err)` if the test failed.
fn run(mut arguments: impl Iterator<Item = String>) -> Result<Result<String, String>, String> {
    let mut settings = Settings::default();
    let mut workload = None;
    let mut seconds = 10.0;
    while let Some(argument) = arguments.next() {
        if argument == "--" {
            settings.arguments = arguments.by_ref().collect();
            break;
        }
        // Nodes always write to this program's standard error.
        if argument == "--log-stderr" {
            continue;
        }
        let (argument, value) = match argument.split_once('=') {
            Some((flag, value)) => (flag.to_owned(), Some(value.to_owned())),
            None => (argument, arguments.next()),
        };
        let value =
            value.ok_or_else(|| format!("unknown option or missing value: {argument}\n{USAGE}"))?;
        let number = || {
            let number = value.parse::<f64>().ok().filter(|number| *number >= 0.0);
            number.ok_or_else(|| format!("{argument}: {value} is not a valid number"))
        };
        match argument.as_str() {
            "-w" | "--workload" => workload = Some(value),
            "--bin" => settings.program = value,
            "--node-count" => settings.nodes = number()? as u32,
            // In Maelstrom, `4n` means four clients per node.
            "--concurrency" => {
                settings.clients = match value.strip_suffix('n') {
                    Some(per_node) => per_node.parse::<u32>().unwrap_or(1) * settings.nodes,
                    None => number()? as u32,
                }
            }
            "--time-limit" => seconds = number()?,
            "--rate" => settings.rate = number()?,
            "--latency" => settings.latency = Duration::from_secs_f64(number()? / 1e3),
            "--loss" => settings.loss = number()? / 100.0,
            "--nemesis" if value == "partition" => settings.has_partitions = true,
            "--nemesis" => return Err(format!("unknown nemesis `{value}`: expected partition")),
            "--nemesis-interval" => settings.interval = Duration::from_secs_f64(number()?),
            "--seed" => settings.seed = number()? as u64,
            _ => return Err(format!("unknown option {argument}\n{USAGE}")),
        }
    }
    let workload: Workload = workload.ok_or(USAGE)?.parse()?;
    if settings.program.is_empty() || settings.nodes == 0 || settings.clients == 0 {
        return Err(USAGE.to_owned());
    }
    settings.lasts = Duration::from_secs_f64(seconds);
    // The final reads need one client per node.
    settings.clients = settings.clients.max(settings.nodes);
    let network = Network::start(settings, workload)?;
    let operations = match network.run() {
        Ok(operations) => operations,
        Err(broken) => return Ok(Err(broken)),
    };
    Ok(workload.check(&operations))
}
