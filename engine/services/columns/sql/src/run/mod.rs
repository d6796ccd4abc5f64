//! Executes plans. Each operator pulls batches from its inputs.

mod aggregate;
mod fold;
mod groups;
mod join;
mod join_side;
mod key_set;
mod keys;
mod lateral;
mod memory;
mod order;
mod parallel;
mod probe;
mod ranges;
mod scan;
mod shards;
mod sort;
mod spill;
mod steps;
mod unnest;
mod window;
mod with;

use crate::{
    Array, Batch, ErrorKind, Files, Result,
    expr::{Expr, Id, Kind, Var},
    plan::{Plan, SortKey},
};
pub(crate) use key_set::IntegerSet;
use key_set::KeySet;
pub use memory::{Budget, Reservation};
pub use order::sorted_order;
use std::collections::{BTreeSet, VecDeque};
pub(crate) use with::Buffer;

/// The target number of rows in a batch, chosen so that its columns stay in the CPU cache.
const BATCH_ROWS: usize = 8192;

/// The execution context of a query.
pub struct Context<'a> {
    /// The reader for table files.
    pub files: &'a mut dyn Files,
    /// The memory budget.
    pub budget: &'a Budget,
    /// Polled between batches. The query is cancelled when it returns false.
    pub is_wanted: &'a dyn Fn() -> bool,
    /// The scan statistics.
    pub scanned: Scanned,
}

/// Statistics of table scans.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scanned {
    /// The number of row groups read.
    pub pieces: u64,
    /// The number of row groups pruned by zone maps.
    pub skipped: u64,
    /// The number of rows in the row groups that were read.
    pub rows: u64,
}

impl Context<'_> {
    /// Returns an error if the query has been cancelled.
    pub fn check(&self) -> Result<()> {
        if (self.is_wanted)() {
            Ok(())
        } else {
            Err(ErrorKind::Cancelled.because("the statement was cancelled"))
        }
    }
}

trait Step: Send {
    /// Returns the next rows. A batch may be empty.
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>>;

    /// Hints that rows whose value in a column is not among these keys will be dropped later, so the operator may omit
    /// them.
    fn restrict(&mut self, _column: usize, _keys: &KeySet) {}

    /// Hints that only the first rows in this order are needed, so the operator may omit the others.
    fn keep_first(&mut self, _order: Vec<SortKey>, _rows: usize) {}

    /// Prepares to produce the remaining rows in parts, and returns whether that is possible. If so, the caller must use
    /// `next_part` instead of `next`.
    fn fork(&mut self, _context: &mut Context<'_>) -> Result<bool> {
        Ok(false)
    }

    /// Returns an operator that produces the next rows, and can run on any thread.
    fn next_part(&mut self, _context: &mut Context<'_>) -> Option<parallel::Part> {
        None
    }
}

/// An operator and its output columns.
struct Input {
    step: Box<dyn Step>,
    columns: Vec<Var>,
}

impl Input {
    /// Returns the next non-empty batch. At its end, the operator is dropped, so that it is never polled again.
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        loop {
            context.check()?;
            match self.step.next(context)? {
                Some(batch) if batch.rows == 0 => {}
                Some(batch) => return Ok(Some(batch)),
                None => {
                    self.step = Box::new(Empty);
                    return Ok(None);
                }
            }
        }
    }

    fn empty(&self) -> Batch {
        Batch::of(self.columns.iter().map(|column| column.ty), &[])
    }

    /// Reads all rows into memory.
    fn collect(
        &mut self,
        context: &mut Context<'_>,
        memory: &mut Reservation,
        bytes_per_row: usize,
    ) -> Result<Batch> {
        let (batches, _) = self.read_all(context, memory, bytes_per_row, false)?;
        Ok(Batch::concat(batches))
    }

    /// Reads rows into memory. If `may_spill`, stops once memory is scarce, and returns a file for all rows.
    fn read_all(
        &mut self,
        context: &mut Context<'_>,
        memory: &mut Reservation,
        bytes_per_row: usize,
        may_spill: bool,
    ) -> Result<(Vec<Batch>, Option<spill::SpillFile>)> {
        let mut batches = vec![self.empty()];
        let mut rows = 0;
        while let Some(batch) = self.next(context)? {
            rows += batch.rows;
            memory::check_rows(rows)?;
            memory.grow(context.budget, batch.size() + batch.rows * bytes_per_row)?;
            batches.push(batch.compact());
            if may_spill
                && memory.should_spill(context.budget)
                && let Some(file) = spill::SpillFile::create(context)
            {
                return Ok((batches, Some(file)));
            }
        }
        Ok((batches, None))
    }

    /// Divides some batches, and then the remaining rows, by the hash of their keys.
    fn partition(
        &mut self,
        batches: Vec<Batch>,
        keys: &[Expr],
        mut partitions: spill::Partitions,
        context: &mut Context<'_>,
    ) -> Result<Vec<Input>> {
        let mut batches = batches.into_iter();
        while let Some(batch) = batches
            .next()
            .map_or_else(|| self.next(context), |batch| Ok(Some(batch)))?
        {
            partitions.add(&batch, &eval_all(keys, &batch)?, context)?;
        }
        Ok(partitions
            .runs
            .into_iter()
            .map(|run| run.into_input(&self.columns))
            .collect())
    }

    /// Returns the `batches` that have been read ahead, and then the remaining rows. `memory` holds the batches.
    fn preceded_by(self, batches: impl Into<VecDeque<Batch>>, memory: Reservation) -> Input {
        let batches = batches.into();
        Input {
            columns: self.columns.clone(),
            step: Box::new(Prefetched {
                bytes: batches.iter().map(Batch::size).sum(),
                batches,
                rest: self,
                memory,
            }),
        }
    }

    /// Takes the operator, and leaves one without rows.
    fn take(&mut self) -> Input {
        Input {
            step: std::mem::replace(&mut self.step, Box::new(Empty)),
            columns: self.columns.clone(),
        }
    }
}

fn eval_all(exprs: &[Expr], batch: &Batch) -> Result<Vec<Array>> {
    exprs.iter().map(|expr| expr.eval(batch)).collect()
}

/// Evaluates the values of output columns, which keep their scales.
fn eval_outputs(exprs: &[Expr], batch: &Batch) -> Result<Vec<Array>> {
    exprs.iter().map(|expr| expr.eval_scaled(batch)).collect()
}

/// Replaces the column ids in an expression with column indexes.
pub(crate) fn resolve_columns(mut expr: Expr, columns: &[Var]) -> Expr {
    expr.replace(&mut |part| {
        Some(Expr {
            kind: Kind::Column(column_index(part.column()?, columns)),
            ..*part
        })
    });
    expr
}

fn column_index(id: Id, columns: &[Var]) -> usize {
    columns
        .iter()
        .position(|column| column.id == id)
        .expect("the input has each column that is needed")
}

fn resolve_keys(keys: Vec<SortKey>, columns: &[Var]) -> Vec<SortKey> {
    keys.into_iter()
        .map(|key| SortKey {
            expr: resolve_columns(key.expr, columns),
            ..key
        })
        .collect()
}

/// Builds the operators for a plan. They output the `needed` columns, and few others.
fn build(mut plan: Plan, needed: &BTreeSet<Id>) -> Input {
    match &mut plan {
        Plan::Project(_, columns) => columns.retain(|(var, _)| needed.contains(&var.id)),
        Plan::Aggregate(_, _, calls) => calls.retain(|(var, _)| needed.contains(&var.id)),
        _ => {}
    }
    let mut used = if matches!(plan, Plan::Project(..) | Plan::Aggregate(..)) {
        BTreeSet::new()
    } else {
        needed.clone()
    };
    plan.parts()
        .1
        .into_iter()
        .for_each(|expr| expr.add_columns(&mut used));
    match plan {
        Plan::Scan(table, columns, conditions) => scan::build(table, &columns, conditions, needed),
        Plan::Filter(input, conditions) => steps::filter(build(*input, &used), conditions),
        Plan::Project(input, columns) => steps::project(build(*input, &used), columns),
        Plan::Join(join) => join::build(*join, needed, &used),
        Plan::Aggregate(input, keys, calls) => aggregate::build(build(*input, &used), keys, calls),
        Plan::Window(input, var, _) | Plan::Apply(input, var, _) if !needed.contains(&var.id) => {
            build(*input, needed)
        }
        Plan::Window(input, var, call) => window::build(*input, var, *call, used),
        Plan::Sort(input, keys, limit) => sort::build(build(*input, &used), keys, limit),
        Plan::Limit(input, skipped, limit) => {
            steps::limit(build(*input, &used).gathered(), skipped, limit)
        }
        Plan::Union(inputs, columns) => steps::union(inputs, &columns, needed),
        Plan::Shared(shared, columns) => with::shared(shared, columns),
        Plan::Recursive(query) => with::recursive(*query),
        Plan::Lateral(join) => lateral::join(*join, needed),
        Plan::Unnest(unnest) => unnest::build(*unnest, needed, &used),
        Plan::Series(column, arguments, zone) => lateral::series(column, arguments, zone),
        Plan::Apply(input, var, mut subquery) => {
            let outer = subquery.outer_columns();
            steps::apply(
                build(*input, &(&used | &outer)).gathered(),
                var,
                *subquery,
                &outer,
            )
        }
    }
}

/// Builds operators that output exactly these columns.
fn with_columns(plan: Plan, columns: &[Var]) -> Input {
    let input = build(plan, &columns.iter().map(|column| column.id).collect());
    steps::project(
        input,
        columns.iter().map(|var| (*var, Expr::from(*var))).collect(),
    )
    .gathered()
}

/// A running query.
pub struct Cursor(Input);

impl Cursor {
    pub(crate) fn new(plan: Plan, columns: &[Var]) -> Cursor {
        Cursor(with_columns(crate::optimize::optimize(plan), columns))
    }

    /// Returns the next batch, or `None` at the end. Must not be called again after an error.
    pub fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        self.0.next(context)
    }
}

/// An iterator that splits rows into batches.
#[derive(Default)]
struct Slices {
    all: Batch,
    at: usize,
}

impl Slices {
    fn of(all: Batch) -> Slices {
        Slices { all, at: 0 }
    }
}

impl Iterator for Slices {
    type Item = Batch;

    fn next(&mut self) -> Option<Batch> {
        let slice = (self.at < self.all.rows).then(|| self.all.slice(self.at, BATCH_ROWS))?;
        self.at += slice.rows;
        Some(slice)
    }
}

/// Rows that have been read ahead, followed by the rest of their input.
struct Prefetched {
    batches: VecDeque<Batch>,
    /// The size of `batches`.
    bytes: usize,
    rest: Input,
    memory: Reservation,
}

impl Step for Prefetched {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        let Some(batch) = self.batches.pop_front() else {
            self.memory.clear();
            return self.rest.next(context);
        };
        // The consumer reserves its own memory for the batch.
        self.bytes -= batch.size();
        self.memory.resize(context.budget, self.bytes)?;
        Ok(Some(batch))
    }
}

/// An operator without rows.
struct Empty;

impl Step for Empty {
    fn next(&mut self, _: &mut Context<'_>) -> Result<Option<Batch>> {
        Ok(None)
    }
}
