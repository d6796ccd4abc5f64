//! Runs the seeds of a file on all processors, and reports the first failure.

use super::{
    CommandError, Verdict,
    catalog::check_plan,
    effects::{self, Effects},
    summary, write,
};
use crate::{
    Scenario,
    run::{Measurement, Property},
};
use holdfast_record::{Failure, TimelineEvent};
use holdfast_reports::{
    html::{self, Page},
    story,
};
use holdfast_sim::{
    first::first,
    plan::Plan,
    runner::{Detail, Run, RunError, Runner, child},
};
use std::{
    collections::BTreeMap, ops::Range, path::Path, process::Command, sync::Mutex, time::Duration,
};

const SHRINK_TIMEOUT: Duration = Duration::from_secs(60);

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
        Ok(child::run(command, plan, detail, Duration::MAX)?.0)
    }

    /// Runs one plan, and writes its HTML report.
    pub fn run_one(&self, plan: &Plan) -> Result<(Verdict, Vec<Measurement>), CommandError> {
        let measurement = self.measure(plan, Detail::Timeline)?;
        let page = self.directory.join(format!("seed-{}.html", plan.seed));
        let command = format!(
            "{} {} --seed {}",
            self.program, self.scenario.path, plan.seed
        );
        write(&page, render(&measurement.run, &command))?;

        let runs = vec![measurement];
        self.print_summary(&runs);
        println!("  report: {}", page.display());
        let verdict = match &runs[0].run.record.failure {
            Some(failure) => self.report(plan, failure, &runs[0])?,
            None => {
                effects::print_run(&runs[0].outcomes);
                Verdict::Passed
            }
        };
        Ok((verdict, runs))
    }

    /// Runs all seeds, and the first of them twice.
    pub fn run_seeds(
        &self,
        seeds: Range<u64>,
    ) -> Result<(Verdict, Vec<Measurement>), CommandError> {
        let results = Mutex::new(BTreeMap::new());
        let error = first((seeds.end - seeds.start) as usize + 1, |index| {
            let Some(index) = index.checked_sub(1) else {
                return self.run_twice(&self.scenario.plan(seeds.start)).err();
            };
            let seed = seeds.start + index as u64;
            let measured =
                self.measure(&self.scenario.plan(seed), Detail::Record)
                    .map(|measurement| {
                        let mut results = results.lock().expect("no panic under this lock");
                        results.insert(seed, measurement);
                    });
            measured.err()
        });
        if let Some((_, error)) = error {
            return Err(error.into());
        }

        let results = results.into_inner().expect("no panic under this lock");
        let runs = Vec::from_iter(results.into_values());
        self.print_summary(&runs);
        Effects::new(self.scenario, &runs).print();
        let failed = runs
            .iter()
            .find_map(|run| Some((run, run.run.record.failure.as_ref()?)));
        let verdict = match failed {
            Some((run, failure)) => {
                self.report(&self.scenario.plan(run.run.record.seed), failure, run)?
            }
            None => Verdict::Passed,
        };
        Ok((verdict, runs))
    }

    fn print_summary(&self, runs: &[Measurement]) {
        let passed = runs.iter().filter(|run| run.run.record.failure.is_none());
        println!(
            "{}: {} of {} seeds passed",
            self.scenario.path,
            passed.count(),
            runs.len()
        );
        summary::print_figures(self.scenario, runs);
    }

    /// Shrinks a failure, prints it, and saves it as a scenario file.
    fn report(
        &self,
        plan: &Plan,
        failure: &Failure,
        run: &Measurement,
    ) -> Result<Verdict, CommandError> {
        println!(
            "FAILED: seed {}: {}: {}",
            plan.seed, failure.property, failure.message
        );
        effects::print_run(&run.outcomes);
        // An expectation covers the whole run, but the story ends at its first evidence.
        if Property::is_expectation(&failure.property) {
            summary::print_failed_requests(&run.requests);
        }
        // A shorter run would have other statistics. A script expects the faults that its file lists.
        let scenario_file = &self.scenario.file;
        let allows_shrinking = match failure.property.as_str() {
            Property::STARTUP | Property::AVAILABILITY | Property::LATENCY => false,
            Property::REQUEST => scenario_file.fault.is_empty(),
            Property::WRITES_RESUME => scenario_file.random.is_some(),
            _ => true,
        };
        let is_shrinkable = allows_shrinking && scenario_file.seed.is_none();
        let mut found = self.shrink(
            plan,
            if is_shrinkable {
                SHRINK_TIMEOUT
            } else {
                Duration::ZERO
            },
        )?;

        let name = format!("{}-failure", self.scenario.base.scenario);
        let file = self.directory.join(format!("{name}.toml"));
        let page = self.directory.join(format!("{name}.html"));
        let command = format!("{} {}", self.program, file.display());
        if let Some(turn) = &found.turning_point {
            let events = &mut found.run.timeline.events;
            events.insert(0, story::turning(turn));
            events.sort_by_key(TimelineEvent::at);
        }
        write(&file, self.scenario.with_plan(&found.plan)?)?;
        write(&page, render(&found.run, &command))?;

        println!("{}:", found.heading());
        for line in story::with_messages(&found.run.timeline) {
            println!("| {line}");
        }
        println!("report: {}\nreproduce: {command}", page.display());
        Ok(Verdict::Failed)
    }
}

/// Renders a run as an HTML page that shows the command to reproduce it.
fn render(run: &Run, reproduce: &str) -> String {
    html::page(&Page {
        record: &run.record,
        timeline: &run.timeline,
        reproduce,
    })
}
