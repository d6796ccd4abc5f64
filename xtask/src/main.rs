//! The command line of `cargo xtask`.

use clap::{Parser, Subcommand};
use std::process::ExitCode;
use xtask::{
    Verdict, XtaskError, bench, bugs, chaos, check, compare, conformance, dist, explore, fuzz,
    lint, maelstrom, mutate, simulate, test, workspace_root,
};

#[derive(Parser)]
#[command(
    name = "cargo xtask",
    bin_name = "cargo xtask",
    about = "Development tools for the Holdfast workspace"
)]
#[command(after_help = "Exit codes: 0 success; 1 a problem was found; 2 the tool itself failed.")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Simulate(simulate::Arguments),
    Merge(simulate::merge::Arguments),
    Compare(compare::Arguments),
    Explore(explore::Arguments),
    Chaos(chaos::Arguments),
    Bugs(bugs::Arguments),
    Mutate(mutate::Arguments),
    Check(check::Arguments),
    Maelstrom(maelstrom::Arguments),
    Test(test::Arguments),
    Conformance(conformance::Arguments),
    Lint(lint::Arguments),
    Bench(bench::Arguments),
    Fuzz(fuzz::Arguments),
    Dist(dist::Arguments),
}

fn main() -> ExitCode {
    let Arguments { command } = Arguments::parse();
    xtask::exit_code(run(command))
}

fn run(command: Command) -> Result<Verdict, XtaskError> {
    let root = workspace_root()?;
    match command {
        Command::Simulate(arguments) => simulate::run(&root, &arguments),
        Command::Merge(arguments) => simulate::merge::run(&root, &arguments),
        Command::Compare(arguments) => compare::run(&root, &arguments),
        Command::Conformance(arguments) => conformance::run(&root, &arguments),
        Command::Explore(arguments) => explore::run(&root, &arguments),
        Command::Chaos(arguments) => chaos::run(&root, &arguments),
        Command::Bugs(arguments) => bugs::run(&root, &arguments),
        Command::Mutate(arguments) => mutate::run(&root, &arguments),
        Command::Check(arguments) => check::run(&root, &arguments),
        Command::Maelstrom(arguments) => maelstrom::run(&root, &arguments),
        Command::Test(arguments) => test::run(&root, &arguments),
        Command::Lint(arguments) => lint::run(&root, &arguments),
        Command::Bench(arguments) => bench::run(&root, &arguments),
        Command::Fuzz(arguments) => fuzz::run(&root, &arguments),
        Command::Dist(arguments) => dist::run(&root, &arguments),
    }
}
