//! Nodes in any language, which speak Maelstrom's protocol over standard input and output, on our network. `cargo xtask maelstrom`
//! builds and calls it. It runs in real time, so that no run is like another.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a tool on a developer's machine: it starts the programs that it is told to"
)]

mod network;
mod services;
mod workload;

use network::{Network, Settings};
use std::{process::ExitCode, time::Duration};
use workload::Workload;

const USAGE: &str = "maelstrom -w WORKLOAD --bin PROGRAM [--node-count N] [--concurrency N] [--time-limit SECONDS] [--rate N] \
                     [--latency MILLISECONDS] [--loss PERCENT] [--nemesis partition] [--nemesis-interval SECONDS] [--seed N] \
                     [-- ARGUMENTS OF THE PROGRAM]";

fn main() -> ExitCode {
    match run(std::env::args().skip(1)) {
        Ok(Ok(said)) => {
            println!("{said}");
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

/// Plays a workload. `Err`: it could not be played; `Ok(Err)`: something is broken.
fn run(mut arguments: impl Iterator<Item = String>) -> Result<Result<String, String>, String> {
    let mut settings = Settings::default();
    let (mut workload, mut seconds) = (None, 10.0);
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
            value.ok_or_else(|| format!("{argument} is not known, or needs a value\n{USAGE}"))?;
        let number = || {
            let number = value.parse::<f64>().ok().filter(|number| *number >= 0.0);
            number.ok_or_else(|| format!("{argument}: {value} is no number"))
        };
        match argument.as_str() {
            "-w" | "--workload" => workload = Some(value),
            "--bin" => settings.program = value,
            "--node-count" => settings.nodes = number()? as u32,
            // Maelstrom writes `4n` for four clients a node.
            "--concurrency" => {
                settings.clients = match value.strip_suffix('n') {
                    Some(each) => each.parse::<u32>().unwrap_or(1) * settings.nodes,
                    None => number()? as u32,
                }
            }
            "--time-limit" => seconds = number()?,
            "--rate" => settings.rate = number()?,
            "--latency" => settings.latency = Duration::from_secs_f64(number()? / 1e3),
            "--loss" => settings.loss = number()? / 100.0,
            "--nemesis" if value == "partition" => settings.has_partitions = true,
            "--nemesis" => return Err(format!("no nemesis `{value}`: there is partition")),
            "--nemesis-interval" => settings.interval = Duration::from_secs_f64(number()?),
            "--seed" => settings.seed = number()? as u64,
            _ => return Err(format!("{argument} is not known\n{USAGE}")),
        }
    }
    let workload: Workload = workload.ok_or(USAGE)?.parse()?;
    if settings.program.is_empty() || settings.nodes == 0 || settings.clients == 0 {
        return Err(USAGE.to_owned());
    }
    settings.lasts = Duration::from_secs_f64(seconds);
    // In the end each node is asked.
    settings.clients = settings.clients.max(settings.nodes);
    let network = Network::start(settings, workload)?;
    let operations = match network.run() {
        Ok(operations) => operations,
        Err(broken) => return Ok(Err(broken)),
    };
    Ok(workload.judge(&operations))
}
