//! `OPTIMIZE TABLE` and `VACUUM`, and the deletion of replaced rows.

use super::{
    ATTEMPTS, Reply, Session,
    effects::{Changes, Effect, Followup},
    rows::Deleted,
};
use crate::{
    Columns,
    access::WRITES,
    catalog::{StatementContext, user_tables},
    clickhouse::replacing::{ReplacementScope, replaced_ids},
    job::Job,
};
use holdfast_columnar::{Draft, MergePolicy, Schema, Step};
use holdfast_planted::planted;
use holdfast_sql::{ErrorKind, Name, Result, Statement, command::Write};

/// Returns the qualified name of a table that the client wants to change, if its rows replace each other.
pub(super) fn replacing_table(context: &StatementContext, name: &Name) -> Result<Option<Name>> {
    match context.storage(name) {
        Ok((name, table)) if table.schema().details.replacing.is_some() => {
            context.names.check(WRITES, name)?;
            Ok(Some(name.clone()))
        }
        // The statement itself reports a missing table.
        _ => Ok(None),
    }
}

/// Passes the ids of the rows that are replaced within a scope to `visit`, in batches.
fn visit_replaced(
    job: &Job<'_, '_>,
    context: &StatementContext,
    name: &Name,
    scope: ReplacementScope,
    mut visit: impl FnMut(Vec<u64>) -> Result<()>,
) -> Result<()> {
    let mut cursor = replaced_ids(context, name, scope)?.run();
    while let Some(batch) = job.next(&mut cursor)? {
        let ids = batch.columns.iter().flat_map(|ids| ids.values());
        visit(ids.map(|id| id.int() as u64).collect())?;
    }
    Ok(())
}

pub(super) fn delete_replaced(
    job: &Job<'_, '_>,
    context: &StatementContext,
    name: &Name,
) -> Result<Changes> {
    let mut deleted = Deleted::new();
    visit_replaced(job, context, name, ReplacementScope::Partition, |ids| {
        deleted.add(job, ids)
    })?;

    let mut changes = Changes::default();
    deleted.finish(name.clone(), &mut changes)?;
    Ok(changes)
}

/// Ensures that an updated row, which is inserted again, does not replace a row that is newer than the original.
pub(super) fn keep_row_order(
    job: &Job<'_, '_>,
    context: &StatementContext,
    write: &Write,
    changes: &mut Changes,
) -> Result<()> {
    let (name, table) = context.storage(&write.table)?;
    let details = &table.schema().details;
    let updated = changes.effects.iter().find_map(|effect| match effect {
        Effect::Step(Step::Delete(_, ids)) if write.tag() != "DELETE" => Some(ids),
        _ => None,
    });
    let Some(updated) = updated.filter(|_| details.replacing.is_some()) else {
        return Ok(());
    };

    if details.partition_by.is_some() {
        visit_replaced(job, context, name, ReplacementScope::Version, |ids| {
            if ids.into_iter().any(|id| updated.contains(id)) {
                return Err(ErrorKind::Unsupported.because(
                    "updating a row that a row of another partition replaces is not supported; delete it, or insert a new version",
                ));
            }
            Ok(())
        })?;
    }

    // A new revision conflicts with concurrent inserts, so that the statement is repeated with their rows.
    let mut schema = Schema::clone(table.schema());
    schema.details.revision += 1;
    changes.step(Step::Redefine(name.clone(), schema));
    Ok(())
}

impl Session {
    /// Deletes the expired and the replaced rows of a table, in a transaction of its own. It is retried on conflict,
    /// because the background task and other clients may delete the same rows.
    pub async fn expire(columns: &Columns, table: Name) -> Result<()> {
        let mut session = columns.internal_session();
        for attempt in 1.. {
            session.begin(&Statement::Optimize(None).into()).await?;
            session.change(Followup::Expire(table.clone())).await?;
            match session.end().await {
                Err(error) if error.kind == ErrorKind::Conflict && attempt < ATTEMPTS => {
                    tracing::debug!(%error, attempt, "retrying the deletion of expired rows");
                    columns.back_off(attempt).await;
                }
                result => return result,
            }
        }
        unreachable!("the last attempt returns")
    }

    pub(super) async fn optimize(&mut self, name: Option<&Name>) -> Result<Reply> {
        let names = self.context(Vec::new(), false, None).names;
        let found = match name {
            Some(name) => vec![names.catalog.find(&names.qualify(name))?],
            None => user_tables(&names.catalog).collect(),
        };
        let mut tables = Vec::new();
        for (name, table) in found
            .into_iter()
            .filter(|(name, _)| !names.is_temporary(name))
        {
            names.check(WRITES, name)?;
            let details = &table.schema().details;
            let is_skipped = planted!("replaced-rows-remain") && details.replacing.is_some();
            if details.expires_rows() && !is_skipped && !self.transaction().draft.has_changed(name)
            {
                Box::pin(Session::expire(&self.columns, name.clone())).await?;
            }
            tables.push(table.id);
        }
        // Drop the snapshot, which would keep the old files on disk.
        drop(names);
        let transaction = self.transaction();
        if !transaction.is_explicit && transaction.draft.is_empty() {
            transaction.draft = Draft::default();
            transaction.has_snapshot = false;
        }
        if !tables.is_empty() {
            self.columns
                .propose(&holdfast_columnar::Command::Tick)
                .await?;
        }
        for table in tables {
            self.columns.merge(MergePolicy::Optimize(table)).await?;
        }
        Ok(Reply::Done("VACUUM", None))
    }
}
