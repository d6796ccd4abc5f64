//! Varies the plans of seeds that reached rare states, until one fails or the time limit is reached.

use super::{
    RunArgs,
    runner::{Runner, Source},
};
use crate::Catalog;
use holdfast_record::{Lane, SeedRecord, worker::Varied};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    plan::Plan,
    search::RareStates,
};
use std::{
    ops::Range,
    path::PathBuf,
    time::{Duration, Instant},
};

/// The CPU seconds after which a run is considered hung.
const HANGS: u64 = 300;
/// The number of variants that are generated before any of them runs.
const ROUND: usize = 16;
/// The time between a rare state and the first new fault, in nanoseconds.
const GAP_NS: Range<u64> = 10_000..300_000_000;
/// The number of seeds tried to find a plan with the right number of nodes.
const DONORS: u32 = 200;

#[derive(clap::Args)]
pub struct VaryArgs {
    #[command(flatten)]
    run: RunArgs,
    /// The seed records, as a JSON array. The number of variants is limited to the number of records.
    #[arg(long)]
    records: PathBuf,
    /// The time limit for starting new runs, in milliseconds.
    #[arg(long)]
    millis: u64,
    /// The number of parallel runs.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
}

/// Runs variants in rounds. The sequence of plans depends only on the records, and not on the number of jobs or their
/// speed, so a longer search repeats a shorter one before it goes on.
pub fn vary(catalog: &dyn Catalog, args: &VaryArgs) -> Result<Varied, String> {
    let until = Instant::now() + Duration::from_millis(args.millis);
    super::check_names(catalog, &args.run)?;
    let records = std::fs::read(&args.records).map_err(|error| error.to_string())?;
    let records: Vec<SeedRecord> =
        serde_json::from_slice(&records).map_err(|error| error.to_string())?;
    let runner = Runner::new(&args.run)?;

    let scenario = &args.run.scenario;
    let lane = args.run.lane.unwrap_or(Lane::Fast);
    let plan_of = |seed| {
        let plan = catalog.plan(scenario, lane, seed);
        plan.ok_or_else(|| format!("the plans of `{scenario}` cannot be varied in the {lane} lane"))
    };
    let mut states = RareStates::new(records.first().map_or(0, |record| record.seed));
    for record in &records {
        states.add(plan_of(record.seed)?, &record.states);
    }

    let mut varied = Varied::default();
    while varied.failed.is_none() && Instant::now() < until {
        let mut plans = Vec::new();
        while plans.len() < ROUND.min(records.len() - varied.runs as usize)
            && let Some((plan, at_ns, seed)) = states.pick()
        {
            plans.push(variant(plan, at_ns, seed, plan_of)?);
        }
        if plans.is_empty() {
            break;
        }
        for (plan, record) in plans.iter().zip(run_all(&runner, &plans, args.jobs)) {
            varied.runs += 1;
            match record {
                Ok(record) if record.failure.is_none() => {
                    varied.new_states += states.add(plan.clone(), &record.states) as u64;
                }
                // A run that crashes also counts as a failure.
                _ => drop(varied.failed.get_or_insert(plan.to_json())),
            }
        }
    }
    Ok(varied)
}

/// Follows `plan` until `at_ns`, and then injects the faults of another seed that has as many nodes.
fn variant(
    plan: &Plan,
    at_ns: u64,
    seed: u64,
    plan_of: impl Fn(u64) -> Result<Plan, String>,
) -> Result<Plan, String> {
    let mut rng = SeededRng::new(seed, Domain::Branch, 0);
    let gap_ns = rng.magnitude(GAP_NS.start, GAP_NS.end);
    for _ in 0..DONORS {
        let other = plan_of(rng.range(0, 1 << 32))?;
        if other.nodes == plan.nodes {
            return Ok(plan.spliced(at_ns, gap_ns, &other));
        }
    }
    Ok(plan.spliced(at_ns, gap_ns, plan))
}

/// Runs the plans on `jobs` threads, and returns their results in order.
fn run_all(runner: &Runner, plans: &[Plan], jobs: usize) -> Vec<Result<SeedRecord, String>> {
    let run = |plans: &[Plan]| {
        let records = plans
            .iter()
            .map(|plan| runner.run(Source::Plan(plan), HANGS));
        records.collect::<Vec<_>>()
    };
    std::thread::scope(|scope| {
        let shares = plans.chunks(plans.len().div_ceil(jobs.max(1)));
        let threads: Vec<_> = shares
            .map(|share| scope.spawn(move || run(share)))
            .collect();
        let results = threads.into_iter().map(|thread| thread.join());
        results
            .flat_map(|result| result.expect("a job does not panic"))
            .collect()
    })
}
