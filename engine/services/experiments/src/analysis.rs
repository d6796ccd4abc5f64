//! Stores rows in the column store, and computes a report from them.

use crate::{ExperimentsHandle, Reading, Table};
use holdfast_api::{Problem, ProblemKind as P};
use holdfast_experiment::{Design, Exposed, Horizon, Report};
use std::sync::Arc;

/// Rewords an error about an internal statement, which the client did not write.
fn reword(problem: Problem) -> Problem {
    if problem.kind != P::BadRequest {
        return problem;
    }
    let detail = format!(
        "experiment_exposures or experiment_events was altered; restore its original columns: {}",
        problem.detail
    );
    Problem::new(P::WrongStatus, detail)
}

/// Rewords an error in the query that defines an event.
fn reword_query(event: &str, kind: P, problem: Problem) -> Problem {
    if problem.kind != P::BadRequest {
        return problem;
    }
    Problem::new(
        kind,
        format!(
            "events.{event}.sql must return `occurred_at`, `unit` and, for sums, `value`: {}",
            problem.detail
        ),
    )
}

impl ExperimentsHandle {
    /// Runs a statement that returns no rows.
    async fn execute(&self, statement: &str) -> Result<(), Problem> {
        let plan = r#"{"id": "none", "variants": ["a", "b"], "metrics": [{"name": "m", "kind": "count", "event": "e"}]}"#;
        let design = Arc::new(Design::read(plan).expect("the plan is valid"));
        let unused = Box::new(Reading::Exposures(Exposed::new(design, Horizon::Whole)));
        self.store()?.scan(statement, unused).await.map(drop)
    }

    /// Appends CSV rows to a table, and adds the columns for attributes if it lacks them.
    pub(crate) async fn append(&self, table: Table, csv: &[u8]) -> Result<(), Problem> {
        let added = table.added_columns();
        match self.store()?.append(table, csv).await {
            Err(problem) if problem.kind == P::BadRequest && !added.is_empty() => {}
            result => return result.map_err(reword),
        }
        for column in added {
            let statement = format!(
                "ALTER TABLE {} ADD COLUMN IF NOT EXISTS {column} text",
                table.name
            );
            self.execute(&statement).await.map_err(reword)?;
        }
        self.store()?.append(table, csv).await.map_err(reword)
    }

    async fn has_columns(&self, table: Table) -> Result<bool, Problem> {
        match self
            .execute(&format!(
                "SELECT {} FROM {} LIMIT 0",
                table.added_columns().join(", "),
                table.name
            ))
            .await
        {
            Err(problem) if problem.kind == P::BadRequest => Ok(false),
            result => result.map(|()| true),
        }
    }

    /// Checks the queries that define events, as far as their tables exist.
    pub(crate) async fn check_queries(&self, design: &Design) -> Result<(), Problem> {
        for (event, query) in design.derived_queries() {
            self.execute(&format!("{query} LIMIT 0"))
                .await
                .map_err(|problem| reword_query(event, P::BadRequest, problem))?;
        }
        Ok(())
    }

    /// Computes the report of an experiment from the currently stored rows. `stopped` is the time of its stop.
    pub(crate) async fn analyse(
        &self,
        design: Design,
        stopped: Option<i64>,
    ) -> Result<Report, Problem> {
        let store = self.store()?;
        let design = Arc::new(design);
        let _turn = self.analysing.lock().await;
        let known = self.now() - design.plan.delay.unwrap_or_default().0;
        let horizon = stopped.map_or(Horizon::Running(known), Horizon::Stopped);

        let [mut exposures, _] = design.wide_queries(horizon);
        if design.segments().is_empty() || !self.has_columns(Table::WIDE_EXPOSURES).await? {
            exposures = design.exposures_query();
        }
        let mut reading = Box::new(Reading::Exposures(Exposed::new(design.clone(), horizon)));
        for query in [exposures, Design::aliases_query()] {
            reading = store.scan(&query, reading).await.map_err(reword)?;
        }
        let is_wide = self.has_columns(Table::WIDE_EVENTS).await?;
        let events = |design: &Design| {
            let [_, wide] = design.wide_queries(horizon);
            if is_wide {
                wide
            } else {
                design.events_query(horizon)
            }
        };

        loop {
            let step = move |_: &mut dyn holdfast_host::Disk| match *reading {
                Reading::Exposures(exposed) => Err(Box::new(exposed.join())),
                Reading::Events(mut join) => {
                    if join.end_pass() {
                        Err(Box::new(join))
                    } else {
                        Ok(join.report())
                    }
                }
            };
            let join = match self.backend.host.blocking(step).await {
                Ok(report) => return Ok(report),
                Err(unfinished) => unfinished,
            };

            // A pass may move the pre-exposure periods, and the query must cover them.
            let query = events(join.design());
            reading = store
                .scan(&query, Box::new(Reading::Events(*join)))
                .await
                .map_err(reword)?;
            for (event, query) in design.derived_queries() {
                reading = store
                    .scan(&query, reading)
                    .await
                    .map_err(|problem| reword_query(event, P::WrongStatus, problem))?;
            }
        }
    }
}
