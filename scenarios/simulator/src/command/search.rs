//! Runs the seeds of a file on all processors, and reports the first failure.

use super::{CommandError, Verdict, catalog::check_plan, write};
use crate::{
    Scenario,
    run::{Figures, Measurement, Property},
};
use holdfast_hunt::{
    child,
    search::{Detail, Run, RunError, Runner},
};
use holdfast_record::{
    Failure,
    what_if::{Sample, longest_outage},
};
use holdfast_sim::{first::first, plan::Plan};
use std::{
    collections::BTreeMap, ops::Range, path::Path, process::Command, sync::Mutex, time::Duration,
};

const SHRINK_TIMEOUT: Duration = Duration::from_secs(60);

/// The requests of each seed.
pub(super) type Runs = Vec<(u64, Vec<Sample>)>;

pub(super) struct Search<'a> {
    pub scenario: &'a Scenario,
    /// The directory for reports.
    pub directory: &'a Path,
    /// The command that runs a file.
    pub program: &'a str,
}

impl Runner for Search<'_> {
    fn run(&self, plan: &Plan, detail: Detail) -> Result<Run, RunError> {
        Ok(self.measure(plan, detail)?.run)
    }

    fn accepts(&self, plan: &Plan, failure: &Failure) -> bool {
        // Without calls, any time would be without an acknowledged write.
        let needs_calls = failure.property == Property::WRITES_RESUME;
        let keeps_calls = plan.calls == self.scenario.base.calls;
        check_plan(self.scenario, plan).is_ok() && (keeps_calls || !needs_calls)
    }
}

impl Search<'_> {
    fn measure(&self, plan: &Plan, detail: Detail) -> Result<Measurement, RunError> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["--", &self.scenario.path]);
        Ok(child::run(command, (plan, detail), Duration::MAX)?.0)
    }

    /// Runs one plan, and writes its HTML report.
    pub fn run_one(&self, plan: &Plan) -> Result<Verdict, CommandError> {
        let Measurement { run, samples } = self.measure(plan, Detail::Timeline)?;
        let page = self.directory.join(format!("seed-{}.html", plan.seed));
        let command = format!(
            "{} {} --seed {}",
            self.program, self.scenario.path, plan.seed
        );
        write(&page, run.page(&command))?;

        let failed = usize::from(run.record.failure.is_some());
        self.print_summary(failed, &[(plan.seed, samples)]);
        println!("  report: {}", page.display());
        run.record
            .failure
            .map_or(Ok(Verdict::Passed), |failure| self.report(plan, &failure))
    }

    /// Runs all seeds, and the first of them twice.
    pub fn run_seeds(&self, seeds: Range<u64>) -> Result<(Verdict, Runs), CommandError> {
        let results = Mutex::new(BTreeMap::new());
        let error = first((seeds.end - seeds.start) as usize + 1, |index| {
            let Some(index) = index.checked_sub(1) else {
                return self.run_twice(&self.scenario.plan(seeds.start)).err();
            };
            let seed = seeds.start + index as u64;
            let measured = self
                .measure(&self.scenario.plan(seed), Detail::Record)
                .map(|it| {
                    let mut results = results.lock().expect("no panic under this lock");
                    results.insert(seed, (it.run.record.failure, it.samples));
                });
            measured.err()
        });
        if let Some((_, error)) = error {
            return Err(error.into());
        }

        let (mut failures, mut runs) = (Vec::new(), Runs::new());
        for (seed, (failure, samples)) in results.into_inner().expect("no panic under this lock") {
            failures.extend(failure.map(|failure| (seed, failure)));
            runs.push((seed, samples));
        }
        self.print_summary(failures.len(), &runs);
        let verdict = match failures.first() {
            Some((seed, failure)) => self.report(&self.scenario.plan(*seed), failure)?,
            None => Verdict::Passed,
        };
        Ok((verdict, runs))
    }

    fn print_summary(&self, failed: usize, runs: &[(u64, Vec<Sample>)]) {
        println!(
            "{}: {} of {} seeds passed",
            self.scenario.path,
            runs.len() - failed,
            runs.len()
        );
        let figures = Figures::of(runs.iter().flat_map(|(_, samples)| samples));
        let Some((median, p99)) = figures.latency_ns(50).zip(figures.latency_ns(99)) else {
            return;
        };

        let outages = runs
            .iter()
            .map(|(_, samples)| longest_outage(samples, self.scenario.base.horizon_ns).1);
        println!(
            "  {} requests, {:.2} % succeeded; latency {:.1} ms (p50), {:.1} ms (p99); longest time without a write {:.2} s",
            figures.requests,
            100.0 * figures.availability(),
            median as f64 / 1e6,
            p99 as f64 / 1e6,
            outages.max().unwrap_or(0) as f64 / 1e9,
        );
    }

    /// Shrinks a failure, prints it, and saves it as a scenario file.
    fn report(&self, plan: &Plan, failure: &Failure) -> Result<Verdict, CommandError> {
        println!(
            "FAILED: seed {}: {}: {}",
            plan.seed, failure.property, failure.message
        );
        // A shorter run would have other statistics. A script expects the faults that its file lists.
        let is_shrinkable = match failure.property.as_str() {
            Property::STARTUP | Property::AVAILABILITY | Property::LATENCY => false,
            _ if self.scenario.file.seed.is_some() => false,
            Property::REQUEST => self.scenario.file.fault.is_empty(),
            Property::WRITES_RESUME => self.scenario.file.random.is_some(),
            _ => true,
        };
        let mut found = self.shrink(
            plan,
            if is_shrinkable {
                SHRINK_TIMEOUT
            } else {
                Duration::ZERO
            },
        )?;

        let name = format!("{}-failure", self.scenario.base.scenario);
        let (file, page) = (
            self.directory.join(format!("{name}.toml")),
            self.directory.join(format!("{name}.html")),
        );
        let command = format!("{} {}", self.program, file.display());
        found.set_command(command.clone());
        write(&file, self.scenario.with_plan(&found.plan_with_events())?)?;
        write(&page, found.page())?;
        println!("{found}report: {}\nreproduce: {command}", page.display());
        Ok(Verdict::Failed)
    }
}
