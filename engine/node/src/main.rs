//! `engine`: the Holdfast server and its command-line client.

mod cli;

use holdfast_cli::{operations, os};
use std::process::ExitCode;

fn main() -> ExitCode {
    let line: Vec<_> = std::env::args_os().collect();
    match cli::etcd::Etcd::called(&line) {
        Some(etcd) => etcd.run(),
        None => match cli::Invocation::read(line) {
            cli::Invocation::Command(arguments) => arguments.command.run(arguments.connection),
            cli::Invocation::Operation(operation, connection) => {
                os::run(|host| operations::run(host, operation, connection))
            }
        },
    }
}
