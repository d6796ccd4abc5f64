//! Divides a run of many seeds into stages, so that the first results appear before everything is compiled.

use super::Arguments;
use crate::build::{Build, CORE};
use holdfast_record::Lane;

/// The share of the time that each fast lane gets, in a default run of the core and of all scenarios.
const FAST_SHARE_OF_CORE: f64 = 0.09;
const FAST_SHARE_OF_ALL: f64 = 0.04;

/// A build, and the share of the run's time that each of its workers gets.
pub(super) type Stage = (Build, f64);

/// Returns the stages of a run without a planted bug. A worker runs the lanes that no earlier one had.
pub(super) fn stages(arguments: &Arguments) -> Vec<Stage> {
    let (last, fast_share) = match arguments.scenario.as_deref() {
        Some(name) => return vec![(smallest_build(name, arguments.lane), 1.0)],
        None if arguments.selects_core() => (Build::core(), FAST_SHARE_OF_CORE),
        // The gate has no time limit.
        None if arguments.rerun => return vec![(Build::core(), 1.0), (Build::All, 1.0)],
        None => (Build::All, FAST_SHARE_OF_ALL),
    };
    let workers = if last == Build::All { 1 } else { CORE.len() } as f64;

    // A longer run need not report early, and divides its time equally among the lanes of each worker.
    if arguments.has_extent() || arguments.lane == Some(Lane::Full) {
        return vec![(last, 1.0 / workers)];
    }
    // The smallest worker reports first. The others then compile in parallel.
    let fast =
        |names: &[&str]| Build::FastLanes(names.iter().map(|name| name.to_string()).collect());
    let mut stages = vec![
        (fast(&CORE[..1]), fast_share),
        (fast(&CORE[1..]), fast_share),
    ];
    if last == Build::All || arguments.lane.is_none() {
        stages.push((last, (1.0 - fast_share * CORE.len() as f64) / workers));
    }
    stages
}

/// Returns the smallest build that can run a scenario in one lane, or in both.
pub(super) fn smallest_build(scenario: &str, lane: Option<Lane>) -> Build {
    if lane == Some(Lane::Fast) && CORE.contains(&scenario) {
        Build::FastLanes(vec![scenario.to_owned()])
    } else {
        Build::of(scenario)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::Level;
    use clap::{Args, Command, FromArgMatches};

    fn parse(line: &str) -> Arguments {
        let command = Arguments::augment_args(Command::new("simulate").no_binary_name(true));
        let matches = command.get_matches_from(line.split_whitespace());
        Arguments::from_arg_matches(&matches).unwrap()
    }

    #[test]
    fn a_run_builds_the_smallest_workers_that_have_its_scenarios() {
        let fast =
            |names: &[&str]| Build::FastLanes(names.iter().map(|name| name.to_string()).collect());
        let early = vec![fast(&CORE[..1]), fast(&CORE[1..])];
        let staged = |last| [early.clone(), vec![last]].concat();
        for (line, expected) in [
            ("", staged(Build::core())),
            ("--fresh", staged(Build::core())),
            ("--all", staged(Build::All)),
            ("--lane fast", early.clone()),
            ("--lane full", vec![Build::core()]),
            ("--gate", vec![Build::All]),
            ("--gate --rerun", vec![Build::core(), Build::All]),
            ("--shard 1/2", vec![Build::All]),
            ("--minutes 1", vec![Build::All]),
            ("--core --minutes 10 --fresh", vec![Build::core()]),
            ("ledger", vec![Build::of("ledger")]),
            ("ledger --lane fast", vec![fast(&["ledger"])]),
            ("clocks --lane fast", vec![Build::of("clocks")]),
        ] {
            let builds = stages(&parse(line)).into_iter().map(|(build, _)| build);
            assert_eq!(Vec::from_iter(builds), expected, "{line}");
        }
    }

    #[test]
    fn only_long_runs_are_optimised() {
        for line in [
            "",
            "--all",
            "--gate",
            "ledger --seed 4",
            "ledger --seeds 99",
        ] {
            assert_eq!(parse(line).level(), Level::Quick, "{line}");
        }
        for line in ["--minutes 1", "--shard 1/2", "ledger --seeds 100"] {
            assert_eq!(parse(line).level(), Level::Optimised, "{line}");
        }
    }
}
