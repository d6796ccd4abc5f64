//! Presents a file as a worker's only scenario, which gives it the command `explore`.

use crate::{Scenario, run};
use holdfast_record::{
    Lane,
    worker::{MutantInfo, ScenarioInfo},
};
use holdfast_scenarios::custom::check_events;
use holdfast_sim::{
    plan::{Event, Plan},
    runner::Detail,
};
use holdfast_worker::{Catalog, Outcome, Run, Source, info::lane};
use std::{process::ExitCode, sync::Arc};

struct OneFile(Arc<Scenario>);

/// Runs the worker's command line.
pub(super) fn serve(scenario: Scenario) -> ExitCode {
    holdfast_worker::main(&OneFile(Arc::new(scenario)))
}

/// Checks that a plan fits a scenario.
pub(super) fn check_plan(scenario: &Scenario, plan: &Plan) -> Result<(), String> {
    let nodes = scenario.file.nodes;
    if plan.nodes != nodes {
        return Err(format!(
            "the plan has {} nodes, but the file has {nodes}",
            plan.nodes
        ));
    }
    if !scenario.file.cluster
        && plan
            .events
            .iter()
            .any(|event| event.action.needs_operator())
    {
        return Err("operator actions need a cluster".to_owned());
    }
    check_events(&plan.events)
}

impl Catalog for OneFile {
    fn scenarios(&self) -> Vec<ScenarioInfo> {
        vec![ScenarioInfo {
            name: self.0.path.clone(),
            description: "a scenario file".to_owned(),
            finds: Vec::new(),
            lanes: vec![lane(&self.0.base.scenario, Lane::Full, 1, &[])],
        }]
    }

    fn mutants(&self) -> Vec<MutantInfo> {
        Vec::new()
    }

    fn plan(&self, _: &str, _: Lane, seed: u64) -> Option<Plan> {
        Some(self.0.plan(seed))
    }

    fn first_plan(&self, _: &str, _: Lane) -> Option<Plan> {
        Some(self.0.plan(self.0.file.seed.unwrap_or(0)))
    }

    fn planned_clients(&self, _: &str, _: Lane, _: &Plan) -> u32 {
        run::MAX_CLIENTS
    }

    fn check_events(&self, _: &str, _: Lane, events: &[Event]) -> Result<(), String> {
        check_plan(
            &self.0,
            &self.0.base.with(|plan| plan.events = events.to_vec()),
        )
    }

    fn run(&self, _: &str, options: &Run) -> Outcome {
        let plan = match &options.source {
            Source::Seed(seed) => self.0.plan(*seed),
            Source::Plan(plan) => plan.clone(),
        };
        let detail = if options.timeline {
            Detail::Timeline
        } else {
            Detail::Record
        };
        let run = run::run(self.0.clone(), &plan, detail).run;
        Outcome {
            record: run.record,
            timeline: options.timeline.then_some(run.timeline),
        }
    }
}
