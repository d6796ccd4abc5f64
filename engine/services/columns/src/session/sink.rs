//! Collects and checks the new rows of a statement.

use super::effects::{Changes, Effect, Followup};
use crate::{catalog::StatementContext, job::Job, spool::Spool};
use holdfast_columnar::{Inserted, Packer, Schema, Step};
use holdfast_sql::{Array, Batch, Checks, Name, Query, Reservation, Result, Subtype};
use std::sync::Arc;

/// Rows larger than a full file divided by this number are replicated as a file rather than inline.
const SMALL_SHARE: usize = 128;

/// A table that receives rows, possibly one that the statement creates.
pub(super) struct Destination {
    pub name: Name,
    pub schema: Arc<Schema>,
    /// The id of the first new row.
    pub first_row: u64,
    /// Whether the rows update ClickHouse's materialized views.
    pub updates_views: bool,
}

impl Destination {
    pub fn new(name: Name, schema: Schema) -> Destination {
        Destination {
            name,
            schema: Arc::new(schema),
            first_row: 0,
            updates_views: false,
        }
    }

    pub fn of((name, table): (&Name, &holdfast_columnar::Table)) -> Destination {
        Destination {
            name: name.clone(),
            schema: table.schema().clone(),
            first_row: table.version().next_row,
            updates_views: false,
        }
    }
}

pub(super) struct Sink<'a, 'j, 'd> {
    job: &'a Job<'j, 'd>,
    context: &'a StatementContext,
    table: Destination,
    checks: Checks,
    /// Whether a column is a `numeric` without a precision, whose values keep their scales.
    has_scales: bool,
    packer: Packer,
    spool: Spool,
    ends: Vec<u64>,
    /// The rows of a temporary table.
    temporary_rows: Vec<Batch>,
    rows: u64,
    memory: Reservation,
}

impl<'a, 'j, 'd> Sink<'a, 'j, 'd> {
    pub fn new(
        job: &'a Job<'j, 'd>,
        context: &'a StatementContext,
        table: Destination,
    ) -> Result<Self> {
        let options = &job.columns.options;
        let has_scales = !unconstrained_columns(&table.schema).is_empty();
        Ok(Sink {
            has_scales,
            job,
            context,
            checks: context.planner().checks(&table.schema.rules(&table.name))?,
            packer: Packer::new(table.schema.clone(), options.sizes),
            table,
            spool: Spool::new(job.columns),
            ends: Vec::new(),
            temporary_rows: Vec::new(),
            rows: 0,
            memory: Reservation::new("writing rows"),
        })
    }

    fn keep(&mut self, file: Option<Vec<u8>>) -> Result<()> {
        if let Some(file) = file {
            self.spool.add(*self.job.disk.borrow_mut(), &file)?;
            self.ends.push(self.spool.len());
        }
        Ok(())
    }

    /// Adds rows that have all columns of the table.
    pub fn push(&mut self, batch: &Batch) -> Result<()> {
        let columns = self.job.columns;
        // Split a large batch, so that no file grows far beyond the target size.
        let max_rows =
            batch.rows * (columns.options.sizes.part_bytes / 8) / batch.size().max(1) + 1;
        for first in (0..batch.rows).step_by(max_rows) {
            let mut rows = batch.slice(first, max_rows);
            rows.columns = rows.columns.into_iter().map(Array::compact).collect();
            if !self.has_scales {
                rows.columns = rows.columns.into_iter().map(Array::untagged).collect();
            }
            self.checks.check(&rows)?;
            self.rows += rows.rows as u64;
            if self.context.names.is_temporary(&self.table.name) {
                self.memory.grow(&columns.budget, rows.size())?;
                self.temporary_rows.push(rows);
            } else {
                self.memory
                    .resize(&columns.budget, self.packer.size() + rows.size())?;
                let file = self.packer.push(rows)?;
                self.keep(file)?;
            }
        }
        Ok(())
    }

    /// Consumes all rows of a query.
    pub fn drain(mut self, query: Query, changes: &mut Changes) -> Result<()> {
        let mut cursor = query.run();
        while let Some(batch) = self.job.next(&mut cursor)? {
            self.push(&batch)?;
        }
        self.finish(changes)
    }

    pub fn finish(mut self, changes: &mut Changes) -> Result<()> {
        changes.rows = Some(self.rows);
        if self.rows == 0 {
            return Ok(());
        }
        let name = self.table.name.clone();
        let first_row = self.table.first_row;
        if !self.table.schema.details.keys.is_empty() {
            changes
                .followups
                .push(Followup::CheckKeys(name.clone(), first_row));
        }
        for (view, table) in self
            .context
            .all
            .dependents(&name)
            .filter(|_| self.table.updates_views)
        {
            if table
                .schema()
                .details
                .view
                .as_ref()
                .and_then(|view| view.trigger())
                == Some(&name)
            {
                changes
                    .followups
                    .push(Followup::UpdateView(view.clone(), first_row));
            }
        }

        let is_small = self.ends.is_empty()
            && self.packer.size() <= self.job.columns.options.sizes.part_bytes / SMALL_SHARE;
        changes.effects.push(if !self.temporary_rows.is_empty() {
            Effect::Temporary(name, self.temporary_rows)
        } else if is_small && let Some(batch) = self.packer.rows() {
            Effect::Step(Step::Insert(
                name,
                Inserted::Rows((0..batch.rows).map(|row| batch.row(row)).collect()),
            ))
        } else {
            let last = self.packer.file()?;
            self.keep(last)?;
            Effect::Files(name, self.spool, self.ends)
        });
        Ok(())
    }
}

/// Returns the names of the `numeric` columns that have no precision.
pub(super) fn unconstrained_columns(schema: &Schema) -> Vec<String> {
    let columns = schema
        .columns
        .iter()
        .filter(|column| schema.type_of(column).subtype == Subtype::Numeric);
    columns.map(|column| column.field.name.clone()).collect()
}
