//! Computes the changes of a statement, and adds them to its transaction.
//!
//! A statement is a series of jobs. Each sees the effects of the earlier ones, and may add followups, such as the check of
//! a key. Nothing is committed until all have succeeded.

use super::{
    Reply, Request, Session, alter, define, drop,
    effects::{Changes, Effect, Followup},
    followups, load, optimize, rows, views,
};
use crate::{
    access::WRITES,
    catalog::{Names, StatementContext},
    inline,
    job::{Job, JobLimits},
    response::{ResultStream, Returned},
};
use holdfast_api::Consistency;
use holdfast_columnar::{Catalog, Draft, Schema, Step};
use holdfast_sql::{Command, Error, ErrorKind, Result, Statement};

/// The assumed size of the rows that a statement replicates inline.
const INLINE_BYTES: usize = 64 << 10;
/// The maximum number of jobs in a statement. It ends a cycle of materialized views.
const MAX_JOBS: usize = 1000;

fn of_request(job: &Job<'_, '_>, context: &StatementContext, request: &Request) -> Result<Changes> {
    match &*request.command {
        Command::Write(write) => {
            let mut changes = rows::write(job, context, write)?;
            if write.is_mutation() {
                optimize::keep_row_order(job, context, write, &mut changes)?;
            }
            Ok(changes)
        }
        Command::CreateTable(create, options) => define::create(job, context, create, options),
        Command::CreateView(view) => views::create(job, context, view),
        Command::CreateSequence(name, if_there, options) => {
            define::create_sequence(context, name, *if_there, options)
        }
        Command::Refresh(name) => views::refresh(job, context, name),
        Command::Alter(name, if_absent, changes) => {
            alter::alter(job, context, name, *if_absent, changes)
        }
        Command::Comment(name, column, comment) => {
            alter::comment(context, name, column.as_deref(), comment.clone())
        }
        Command::Drop(relations) => drop::relations(context, relations),
        Command::Basic(Statement::Create(create)) => define::create_schema(context, create),
        Command::Basic(Statement::Drop(names, if_absent)) => {
            drop::empty_schema(context, &names[0].schema, *if_absent)
        }
        Command::Basic(Statement::DropSchema(schema)) => drop::schema(context, schema),
        Command::Basic(Statement::Truncate(tables)) => {
            let followups = tables
                .iter()
                .map(|table| Followup::Run(Statement::Change(table.clone()).into()))
                .collect();
            Ok(Changes {
                followups,
                ..Changes::new("TRUNCATE TABLE")
            })
        }
        Command::Basic(Statement::Query(select)) => {
            let returned = Some(Returned::of(job, context.planner().query(select)?)?);
            Ok(Changes {
                returned,
                ..Changes::new("SELECT")
            })
        }
        Command::Basic(Statement::CopyIn(target, _)) if let Some(input) = &request.input => {
            load::load(job, context, target, input)
        }
        _ => Err(ErrorKind::Unsupported.because(
            "this statement requires a client that streams rows; use engine columns import",
        )),
    }
}

fn of_followup(
    job: &Job<'_, '_>,
    context: &StatementContext,
    followup: &Followup,
) -> Result<Changes> {
    match followup {
        Followup::Run(request) => return of_request(job, context, request),
        Followup::UpdateView(name, first_row) => {
            return views::update(job, context, name, *first_row);
        }
        Followup::Expire(name) => return followups::expire(job, context, name),
        Followup::DeleteReplaced(name) => return optimize::delete_replaced(job, context, name),
        Followup::CheckKeys(name, first_row) => {
            followups::check_keys(job, context, name, *first_row)?
        }
        Followup::CheckRows(name) => followups::check_rows(job, context, name)?,
        Followup::CheckView(name) => views::check(context, name)?,
    }
    Ok(Changes::default())
}

/// Returns the limits of one job of a statement.
fn limits_of(followup: &Followup, context: &StatementContext, statement: &JobLimits) -> JobLimits {
    let mut limits = statement.clone();
    if let Followup::Run(request) = followup
        && request.is_literal_insert
        && let Command::Write(write) = &*request.command
        && let Ok((_, table)) = context.storage(&write.table)
        && inline::is_plain_table(table.schema())
    {
        limits.is_inline = true;
        limits.workers = 0;
    }
    limits
}

impl Session {
    /// Runs a statement that writes.
    pub(super) async fn change(&mut self, first: Followup) -> Result<Reply> {
        let key = self.key.clone();
        if let Some(done) = key
            .map(|key| self.transaction().draft.catalog().replay(&key))
            .transpose()?
            .flatten()
        {
            self.done = Some(done);
            return Ok(Reply::Done("REPLAYED", Some(done.rows)));
        }

        let limits = self.limits();
        let mut changes = self.run_step(first, &limits).await?;
        let mut pending = std::mem::take(&mut changes.followups);
        pending.reverse();
        for count in 1.. {
            let Some(followup) = pending.pop() else { break };
            if count == MAX_JOBS {
                return Err(ErrorKind::Limit.because(format!("the statement needs more than {MAX_JOBS} steps; check for a cycle of materialized views")));
            }
            pending.extend(
                self.run_step(followup, &limits)
                    .await?
                    .followups
                    .into_iter()
                    .rev(),
            );
        }

        let transaction = self.transaction();
        transaction.rows += changes.rows.unwrap_or(0);
        transaction.has_written = true;
        self.report = changes.report;
        Ok(match changes.returned {
            Some(returned) => Reply::Rows(Box::new(ResultStream::of_rows(
                &self.columns,
                self.limits(),
                returned,
                changes.tag,
            ))),
            None => Reply::Done(changes.tag, changes.rows),
        })
    }

    /// Runs a job. Replaced rows are deleted first if it could make them current again.
    async fn run_step(&mut self, followup: Followup, limits: &JobLimits) -> Result<Changes> {
        if let Some(name) = followup.mutated_table() {
            let replacing =
                optimize::replacing_table(&self.context(Vec::new(), false, None), name)?;
            if let Some(name) = replacing {
                Box::pin(self.run_job(Followup::DeleteReplaced(name), limits)).await?;
            }
        }
        self.run_job(followup, limits).await
    }

    async fn run_job(&mut self, followup: Followup, limits: &JobLimits) -> Result<Changes> {
        let columns = self.columns.clone();
        let mut turn = None;
        let mut latest = None;
        for attempt in 1.. {
            // Constraints and views also apply to a client that cannot read their tables.
            let (parameters, is_own) = match &followup {
                Followup::Run(request) => (request.parameters.clone(), false),
                _ => (Vec::new(), true),
            };
            let context = self.context(parameters, is_own, latest.clone());
            let work = followup.clone();
            let limits = limits_of(&work, &context, limits);
            let (mut changes, context, _) = self
                .in_context(context, &limits, move |job, context| {
                    of_followup(job, context, &work)
                })
                .await?;

            // A sequence is committed at once, so that concurrent transactions get different values.
            let (changed, used) = context.sequences.outcome();
            let base: Catalog = latest
                .take()
                .unwrap_or_else(|| self.transaction().draft.catalog().clone());
            let mut shared = Draft::new(base);
            for (name, sequence) in changed {
                let mut schema = Schema::clone(context.sequences.names.stored(&name)?.1.schema());
                schema.details.sequence = Some(sequence);
                if context.names.is_temporary(&name) || self.transaction().draft.has_changed(&name)
                {
                    changes
                        .effects
                        .insert(0, Effect::Step(Step::Redefine(name, schema)))
                } else {
                    shared.step(Step::Redefine(name, schema))?
                }
            }
            if !shared.is_empty() {
                if turn.is_none() {
                    turn = columns.sequence_turn.acquire().await.ok();
                }
                match columns.commit(shared.finish(None, 0)).await {
                    Err(error)
                        if error.kind == ErrorKind::Conflict && attempt < super::ATTEMPTS =>
                    {
                        columns.back_off(attempt - 1).await;
                        let mut draft = self.transaction().draft.clone();
                        draft.refresh(columns.snapshot(Consistency::Linearizable).await?);
                        latest = Some(draft.catalog().clone());
                        continue;
                    }
                    done => done.map_err(unchanged)?,
                };
            }
            std::mem::drop(turn);

            self.used_values = used;
            self.apply(&context.names, std::mem::take(&mut changes.effects))
                .await?;
            self.notices.append(&mut changes.notices);
            return Ok(changes);
        }
        unreachable!("the last attempt returns")
    }

    /// Checks effects against the client's scope and the disk budget, and adds them to the transaction.
    async fn apply(&mut self, names: &Names, effects: Vec<Effect>) -> Result<()> {
        let columns = self.columns.clone();
        let mut adds_data = false;
        for effect in &effects {
            match effect {
                Effect::Step(step) => step
                    .names()
                    .into_iter()
                    .try_for_each(|name| names.check(WRITES, name))?,
                Effect::Files(table, ..) => names.check(WRITES, table)?,
                _ => {}
            }
            adds_data |= matches!(effect, Effect::Step(Step::Create(..) | Step::Insert(..)));
        }
        // Files are checked as they are uploaded.
        if adds_data {
            columns.admit_write(INLINE_BYTES).await?;
        }

        let transaction = self.transaction();
        for effect in effects {
            match effect {
                Effect::Step(step) if names.is_temporary(step.names()[0]) => {
                    transaction.temporary.step(step)?
                }
                Effect::Step(step) => transaction.draft.step(step)?,
                Effect::Temporary(table, batches) => batches
                    .into_iter()
                    .for_each(|rows| transaction.temporary.append(&table, rows)),
                Effect::Observe(name) => transaction.draft.observe(&name),
                Effect::DropOnCommit(name) => transaction.short_lived.extend(
                    transaction
                        .temporary
                        .catalog()
                        .get(&name)
                        .map(|table| table.id),
                ),
                Effect::Files(table, spool, ends) => {
                    let upload = columns.draw();
                    transaction.uploads.1.push(upload);
                    transaction.draft.insert_files(
                        &table,
                        upload,
                        columns.upload(upload, spool, &ends).await?,
                    )?;
                }
            }
        }
        transaction
            .memory
            .resize(&columns.budget, transaction.draft.size())?;
        let bytes = transaction.temporary.size().max(self.temporary.size());
        self.temporary_memory.resize(&columns.budget, bytes)
    }
}

/// Rewords the failure to commit a sequence. At worst it skips values, so the statement's outcome is known.
fn unchanged(error: Error) -> Error {
    match error.kind {
        ErrorKind::Unknown => ErrorKind::Unavailable.because(
            "the cluster did not acknowledge the values of a sequence; no row was changed",
        ),
        _ => error,
    }
}
