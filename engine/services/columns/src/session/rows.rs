//! Statements that change rows.

use super::{
    effects::Changes,
    sink::{Destination, Sink},
};
use crate::{catalog::StatementContext, job::Job, response::Returned};
use holdfast_columnar::{Ids, Step};
use holdfast_sql::{
    ErrorKind, Field, Name, Reservation, Result, WritePlan,
    command::{RelationKind, Write},
    statement::Target,
};
use std::ops::Range;

/// Finds the table that a statement may write.
pub(super) fn writable(context: &StatementContext, name: &Name) -> Result<Destination> {
    let (name, table) = context.storage(name)?;
    let view = table.schema().details.view.as_ref();
    if table.schema().kind() == RelationKind::Table
        || view.is_some_and(|view| view.trigger().is_some())
    {
        Ok(Destination::of((name, table)))
    } else {
        Err(ErrorKind::Invalid.because(format!(
            "cannot change the rows of {name}, because it is not a table"
        )))
    }
}

/// Returns the columns that a client sends for `COPY`.
pub(super) fn copied_fields(context: &StatementContext, target: &Target) -> Result<Vec<Field>> {
    let table = writable(context, &target.table)?;
    let indexes = table
        .schema
        .rules(&table.name)
        .column_indexes(&target.columns)?;
    Ok(indexes
        .into_iter()
        .map(|at| table.schema.columns[at].field.clone())
        .collect())
}

pub(super) fn write(
    job: &Job<'_, '_>,
    context: &StatementContext,
    write: &Write,
) -> Result<Changes> {
    let mut table = writable(context, &write.table)?;
    let mut changes = Changes::new(write.tag());
    table.updates_views = write.tag().starts_with("INSERT");
    let plan = context
        .planner()
        .write(write, &table.schema.rules(&table.name))?;
    run(job, context, &plan, table, &mut changes).map(|()| changes)
}

/// Runs the plan of a write. An update deletes the old rows and inserts new ones.
pub(super) fn run(
    job: &Job<'_, '_>,
    context: &StatementContext,
    plan: &WritePlan,
    table: Destination,
    changes: &mut Changes,
) -> Result<()> {
    let name = table.name.clone();
    let mut cursor = plan.query.clone().run();
    let mut sink = Sink::new(job, context, table)?;
    let mut deleted = Deleted::new();
    let mut returned =
        (!plan.returned.is_empty()).then(|| Returned::new(plan.returned.iter().cloned().unzip()));
    let mut affected = 0;
    while let Some(batch) = job.next(&mut cursor)? {
        if batch.rows == 0 {
            continue;
        }
        affected += batch.rows as u64;
        let written = plan.split(batch);
        deleted.add(job, written.deleted)?;
        sink.push(&written.inserted)?;
        returned
            .as_mut()
            .map_or(Ok(()), |returned| returned.push(job, written.returned))?;
    }
    deleted.finish(name, changes)?;
    sink.finish(changes)?;
    changes.rows = Some(affected);
    changes.returned = returned;
    Ok(())
}

/// The ids of the rows that a statement deletes.
pub(super) struct Deleted {
    ranges: Vec<Range<u64>>,
    /// The number of ranges after they were last coalesced.
    coalesced: usize,
    count: u64,
    memory: Reservation,
}

impl Deleted {
    pub fn new() -> Deleted {
        Deleted {
            ranges: Vec::new(),
            coalesced: 0,
            count: 0,
            memory: Reservation::new("the list of changed rows"),
        }
    }

    pub fn add(&mut self, job: &Job<'_, '_>, ids: impl IntoIterator<Item = u64>) -> Result<()> {
        for id in ids {
            self.count += 1;
            match self.ranges.last_mut() {
                Some(last) if last.end == id => last.end += 1,
                _ => self.ranges.push(id..id + 1),
            }
        }
        // A sorted file yields row ids out of order, so coalesce the ranges periodically.
        if self.ranges.len() > 2 * self.coalesced + (1 << 20) {
            self.ranges = Ids::from_iter(std::mem::take(&mut self.ranges))
                .ranges()
                .collect();
            self.coalesced = self.ranges.len();
        }
        self.memory
            .resize(&job.columns.budget, 2 * size_of_val(&self.ranges[..]))
    }

    pub fn finish(self, table: Name, changes: &mut Changes) -> Result<()> {
        let ids = Ids::from_iter(self.ranges);
        if ids.count() < self.count {
            return Err(ErrorKind::Cardinality.because("the statement would change the same row twice; remove duplicate keys from its source"));
        }
        if self.count > 0 {
            changes.step(Step::Delete(table, ids));
        }
        Ok(())
    }
}
