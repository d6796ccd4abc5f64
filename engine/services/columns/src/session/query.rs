//! Plans statements in the context of a session, and starts those that only read.

use super::{Description, Parameters, Reply, Request, Session, Transaction, rows};
use crate::{
    catalog::{Names, Sequences, StatementContext, StatementState},
    job::{Job, JobLimits},
    response::{ResultStream, Returned},
};
use holdfast_api::auth::Identity;
use holdfast_columnar::Catalog;
use holdfast_host::BoxFuture;
use holdfast_sql::{
    Command, Environment, Field, Planner, Query, Reservation, Result, Statement, Table, Type,
};
use std::sync::Arc;

impl Session {
    /// Returns the context of a job. `is_own` gives it access to all tables, and `latest` has newer states of sequences.
    pub(super) fn context(
        &mut self,
        parameters: Parameters,
        is_own: bool,
        latest: Option<Catalog>,
    ) -> StatementContext {
        let identity = self.identity.clone();
        let columns = self.columns.clone();
        let activity = self.activity.clone();
        let dialect = self.dialect;
        let used = self.used_values.clone();
        let Transaction {
            draft,
            temporary,
            settings,
            now,
            ..
        } = self.transaction();
        let names_in = |identity: &Identity, catalog| {
            Names::new(identity, catalog, temporary, settings.search_path())
        };
        let client = Arc::new(names_in(&identity, draft.catalog().clone()));
        StatementContext {
            sequences: Arc::new(Sequences::new(
                latest.map_or_else(
                    || Names::clone(&client),
                    |latest| names_in(&identity, latest),
                ),
                used,
            )),
            names: if is_own {
                Arc::new(names_in(&Identity::of_the_node(), draft.catalog().clone()))
            } else {
                client.clone()
            },
            client,
            writes: true,
            all: temporary.over(draft.catalog().clone()),
            environment: Environment {
                dialect,
                now: *now,
                seed: columns.draw() as u64,
                schema: settings.schema(),
                settings: settings.all(),
                parameters,
            },
            settings: settings.clone(),
            state: StatementState::default(),
            columns,
            activity,
        }
    }

    /// Runs `work` in a job. If it needs something that has not been fetched yet, fetches that and runs it again.
    pub(super) async fn in_context<T: Send + 'static>(
        &mut self,
        mut context: StatementContext,
        limits: &JobLimits,
        work: impl Fn(&Job<'_, '_>, &StatementContext) -> Result<T> + Clone + Send + 'static,
    ) -> Result<(T, StatementContext, Reservation)> {
        let mut memory = Reservation::new("loading data from another service");
        loop {
            let work = work.clone();
            let done;
            (done, context) = self
                .columns
                .job(limits.clone(), move |job| {
                    Ok((work(job, &context), context))
                })
                .await?;
            if let Some(dependency) = context.state.missing.take().filter(|_| done.is_err()) {
                context.fetch(dependency, &mut memory).await?;
                continue;
            }
            let calls = std::mem::take(
                &mut *context
                    .state
                    .config_calls
                    .lock()
                    .expect("no panic under this lock"),
            );
            if !calls.is_empty() && done.is_ok() {
                self.transaction().assign_all(
                    calls
                        .iter()
                        .map(|(name, value, is_local)| (&**name, Some(&**value), *is_local)),
                )?;
            }
            return Ok((done?, context, memory));
        }
    }

    /// Runs `work` for a request that does not write.
    async fn read<T: Send + 'static>(
        &mut self,
        request: &Request,
        work: fn(&Job<'_, '_>, &StatementContext, &Command) -> Result<T>,
    ) -> Result<(T, Reservation)> {
        self.begin(&request.command).await?;
        let context = StatementContext {
            writes: request.command.writes(),
            ..self.context(request.parameters.clone(), false, None)
        };
        let command = request.command.clone();
        let limits = self.limits();
        let (done, _, memory) = self
            .in_context(context, &limits, move |job, context| {
                work(job, context, &command)
            })
            .await?;
        Ok((done, memory))
    }

    /// Plans a statement without running it.
    pub fn describe<'a>(&'a mut self, request: &'a Request) -> BoxFuture<'a, Result<Description>> {
        Box::pin(async move {
            if matches!(
                *request.command,
                Command::Connection(_)
                    | Command::Basic(Statement::Control(_) | Statement::Nothing(..))
            ) {
                return Ok((
                    request
                        .parameters
                        .iter()
                        .map(|(ty, _)| (*ty).into())
                        .collect(),
                    None,
                ));
            }
            let described = self.read(request, |_, context, command| {
                let mut planner = context.planner();
                let header = match command {
                    Command::Write(write) => {
                        let table = rows::writable(context, &write.table)?;
                        let plan = planner.write(write, &table.schema.rules(&table.name))?;
                        command
                            .has_rows()
                            .then(|| plan.returned.into_iter().unzip())
                    }
                    Command::CreateTable(create, _) => create
                        .query
                        .iter()
                        .try_for_each(|query| planner.query(query).map(|_| ()))
                        .map(|()| None)?,
                    Command::Basic(statement)
                        if statement.has_rows() && !matches!(statement, Statement::CopyOut(..)) =>
                    {
                        query_of(statement, context, &mut planner)
                            .map(|query| Some((query.fields, query.types)))?
                    }
                    _ => None,
                };
                Ok((planner.parameter_types(), header))
            });
            Ok(described.await?.0)
        })
    }

    /// Returns the columns that a client sends for `COPY`.
    pub async fn copied_fields(&mut self, request: &Request) -> Result<Vec<Field>> {
        let fields = self.read(request, |_, context, command| match command {
            Command::Basic(Statement::CopyIn(target, _)) => rows::copied_fields(context, target),
            _ => Ok(Vec::new()),
        });
        Ok(fields.await?.0)
    }

    pub(super) async fn query(&mut self, request: &Request) -> Result<Reply> {
        let (rows, memory) = self
            .read(request, |job, context, command| {
                let query = match command {
                    Command::Basic(Statement::Analyze(select)) => {
                        analyzed(job, context.planner().query(select)?)?
                    }
                    Command::Basic(statement) => {
                        query_of(statement, context, &mut context.planner())?
                    }
                    _ => unreachable!("other commands write"),
                };
                // The settings must have changed before the next statement.
                Ok(if context.state.sets_config.get() {
                    Err(Returned::of(job, query)?)
                } else {
                    Ok(query)
                })
            })
            .await?;
        Ok(Reply::Rows(Box::new(match rows {
            Ok(query) => ResultStream::new(&self.columns, self.limits(), query, memory),
            Err(returned) => {
                ResultStream::of_rows(&self.columns, self.limits(), returned, "SELECT")
            }
        })))
    }
}

fn lines(name: &str, lines: Vec<String>) -> Query {
    Query::of(Table::of(
        "",
        vec![Field::new(name, Type::Text)],
        &lines
            .into_iter()
            .map(|line| vec![line.into()])
            .collect::<Vec<_>>(),
    ))
}

/// Plans the query for a statement that returns rows.
fn query_of<'a>(
    statement: &'a Statement,
    context: &StatementContext,
    planner: &mut Planner<'a>,
) -> Result<Query> {
    match statement {
        Statement::Query(select) | Statement::CopyOut(select, _) => planner.query(select),
        Statement::Explain(select) | Statement::Analyze(select) => {
            Ok(lines("QUERY PLAN", planner.query(select)?.explain()))
        }
        other => context.show(other).map(Query::of),
    }
}

/// Runs a query, and returns its plan with scan statistics.
fn analyzed(job: &Job<'_, '_>, query: Query) -> Result<Query> {
    let mut plan = query.explain();
    let began = job.columns.host().now();
    let mut cursor = query.run();
    let mut rows = 0;
    while let Some(batch) = job.next(&mut cursor)? {
        rows += batch.rows;
    }
    let scanned = job.scanned.get();
    let elapsed = job.columns.host().now().since(began);
    plan.push(format!(
        "Row groups: {} read with {} rows, {} skipped by zone maps",
        scanned.row_groups, scanned.rows, scanned.skipped
    ));
    plan.push(format!(
        "Result: {rows} rows in {:.1} ms",
        elapsed.as_secs_f64() * 1e3
    ));
    Ok(lines("QUERY PLAN", plan))
}
