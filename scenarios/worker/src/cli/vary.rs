//! Varies the plans of seeds that reached rare states, until one fails or the time limit is reached.

use super::{
    RunArgs,
    runner::{Runner, Source},
};
use crate::Catalog;
use holdfast_record::{Lane, SeedRecord, worker::Varied};
use holdfast_sim::{plan::FaultPlan, search::Corpus};
use std::{
    path::PathBuf,
    sync::Mutex,
    time::{Duration, Instant},
};

/// The CPU seconds after which a run is considered hung.
const HANGS: u64 = 300;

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

pub fn vary(catalog: &dyn Catalog, args: &VaryArgs) -> Result<Varied, String> {
    let until = Instant::now() + Duration::from_millis(args.millis);
    let records = std::fs::read(&args.records).map_err(|error| error.to_string())?;
    let records: Vec<SeedRecord> =
        serde_json::from_slice(&records).map_err(|error| error.to_string())?;
    let runner = Runner::new(&args.run)?;
    let shared = Mutex::new((corpus(catalog, &args.run, &records)?, Varied::default()));
    let lock = || shared.lock().expect("no thread panics with it");
    let next = || {
        let (corpus, varied) = &mut *lock();
        if varied.failed.is_some() || varied.runs == records.len() as u64 || Instant::now() >= until
        {
            return None;
        }
        corpus.variant().inspect(|_| varied.runs += 1)
    };
    let work = || {
        while let Some(plan) = next() {
            let record = runner.run(Source::Plan(&plan), HANGS);
            let (corpus, varied) = &mut *lock();
            match record {
                Ok(record) if record.failure.is_none() => {
                    varied.new_states += corpus.add(plan, &record.states) as u64
                }
                // A run that crashes also counts as a failure.
                _ => varied.failed = Some(plan.to_json()),
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..args.jobs.max(1) {
            scope.spawn(work);
        }
    });
    Ok(lock().1.clone())
}

fn corpus(catalog: &dyn Catalog, args: &RunArgs, records: &[SeedRecord]) -> Result<Corpus, String> {
    let lane = args.lane.unwrap_or(Lane::Fast);
    super::check_names(catalog, args)?;
    let menu = catalog.menu(&args.scenario, lane);
    let menu = menu.ok_or_else(|| format!("the plans of `{}` cannot be varied", args.scenario))?;
    let mut corpus = Corpus::new(
        menu.clone(),
        records.first().map_or(0, |record| record.seed),
    );
    for record in records {
        let plan = FaultPlan {
            lane,
            ..FaultPlan::draw(record.seed, &menu)
        };
        corpus.add(plan, &record.states);
    }
    Ok(corpus)
}
