//! Runs the variants of a file, and has their page written.

use super::{
    CommandError, Verdict,
    effects::{self, Effects, Ineffective},
    load,
    search::Search,
    write,
};
use crate::{file::Variants, run::samples};
use holdfast_record::what_if::{FaultPeriod, Sweep, Variant};
use holdfast_sim::plan::{Action, Plan};
use std::{io, ops::Range, path::Path, process::Command};

/// The program that writes the page. It is separate, because only it needs polars.
const REPORTER: &str = "holdfast-what-if";

pub(super) fn run(
    search: &Search<'_>,
    variants: Variants,
    seeds: Range<u64>,
) -> Result<Verdict, CommandError> {
    let reporter = std::env::current_exe().map(|own| own.with_file_name(REPORTER));
    let reporter = reporter.ok().filter(|path| path.exists());
    let message = format!("a [sweep] needs the program `{REPORTER}` in the directory of this one");
    let reporter = reporter.ok_or(CommandError::Usage(message))?;

    let scenario = search.scenario;
    let plans = variants
        .scenarios
        .iter()
        .map(|(_, variant)| periods(&variant.base));
    let plans = Vec::from_iter(plans);
    let mut faults = plans[0].clone();
    faults.retain(|fault| plans.iter().all(|other| other.contains(fault)));
    let mut sweep = Sweep {
        scenario: scenario.base.scenario.clone(),
        reproduce: format!(
            "{} {} --from {} --seeds {}",
            search.program,
            scenario.path,
            seeds.start,
            seeds.end - seeds.start
        ),
        has_other_faults: variants.scenarios.iter().any(|(_, variant)| {
            variant.file.random.is_some() || variant.base.fault_count() > faults.len()
        }),
        setting: variants.setting,
        faults,
        variants: Vec::new(),
    };

    let mut verdict = Verdict::Passed;
    let mut ineffective: Option<Ineffective> = None;
    for (number, (value, variant)) in (1..).zip(variants.scenarios) {
        println!("{} = {value}", sweep.setting);
        let path = search
            .directory
            .join(format!("{}-{number}.toml", sweep.scenario));
        write(&path, &variant.text)?;
        let variant = load(&path.to_string_lossy())?;
        let (passed, runs) = Search {
            scenario: &variant,
            ..*search
        }
        .run_seeds(seeds.clone())?;
        verdict = verdict.max(passed);
        // A value may switch a fault off, for comparison with the others.
        let mut own = Effects::new(&variant, &runs).ineffective();
        own.retain(|part, _| {
            ineffective
                .as_ref()
                .is_none_or(|earlier| earlier.contains_key(part))
        });
        ineffective = Some(own);
        let runs = runs
            .iter()
            .map(|run| (run.run.record.seed, samples(&run.requests, |_| true)))
            .collect();
        sweep.variants.push(Variant {
            value,
            duration_ns: variant.base.horizon_ns,
            runs,
        });
    }
    report(&reporter, &sweep, search.directory)?;
    Ok(match verdict {
        Verdict::Passed => effects::verdict(&ineffective.unwrap_or_default()),
        Verdict::Failed => verdict,
    })
}

/// Returns the faults of a plan whose times are known in advance.
fn periods(plan: &Plan) -> Vec<FaultPeriod> {
    let period = |name: &str, at_ns, until_ns| FaultPeriod {
        name: name.replace('_', " "),
        at_ns,
        until_ns,
    };
    let faults = plan.faults.iter().map(|fault| {
        let end = if fault.kind.lasts() {
            fault.ends(plan.horizon_ns)
        } else {
            fault.at_ns
        };
        period(fault.kind.name(), fault.at_ns, end)
    });
    let events = plan.events.iter().filter_map(|event| {
        let end = match &event.action {
            Action::Partition(partition) => partition
                .for_ns
                .map_or(u64::MAX, |nanos| event.at_ns + nanos),
            Action::FailingDisk { for_ns, .. } | Action::StallGroup { for_ns, .. } => {
                event.at_ns + for_ns
            }
            Action::SlowTasks { .. } => plan.horizon_ns,
            action => action.node().map(|_| event.at_ns)?,
        };
        Some(period(
            event.action.name(),
            event.at_ns,
            end.min(plan.horizon_ns),
        ))
    });
    faults.chain(events).collect()
}

fn report(reporter: &Path, sweep: &Sweep, directory: &Path) -> Result<(), CommandError> {
    let input = directory.join("sweep.json");
    write(
        &input,
        serde_json::to_vec(sweep).expect("measurements are plain data"),
    )?;
    let status = Command::new(reporter)
        .arg(&input)
        .status()
        .and_then(|status| {
            if status.success() {
                std::fs::remove_file(&input)
            } else {
                Err(io::Error::other(status.to_string()))
            }
        });
    status.map_err(|error| CommandError::Io(reporter.to_owned(), error))
}
