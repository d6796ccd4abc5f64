//! Hash aggregation: groups rows by key, and folds each group.
//!
//! If the groups are few, each part of the input is aggregated separately, and the results are merged in order. Otherwise the
//! groups are divided into [shards](super::shards), one per thread. If they do not fit in memory, the rows of new groups are
//! divided into partitions on disk, which are aggregated afterwards.

use super::{
    columns::{eval_all, resolve_columns, resolve_keys},
    context::Context,
    groups::{Grouping, Groups},
    key_set::KeySet,
    keys::ABSENT,
    memory::Reservation,
    parallel::{Pool, drain},
    shards::Shards,
    spill::{Partitions, SpillFile},
    step::{Input, Part, Step},
};
use crate::{
    Batch, Result, bits,
    expr::{Expr, Var},
    plan::{self, Fold},
};
use std::sync::Arc;

/// The number of rows that threads add to the shards at a time. A smaller input is aggregated by one thread.
const ROUND_ROWS: usize = 1 << 17;
/// The memory that a round may take for each row, as groups and as input. It limits the rounds of a small budget.
const BUDGET_PER_ROUND_ROW: usize = 2048;
/// The maximum size of a round's input, as a fraction of the budget.
const ROUNDS_PER_BUDGET: usize = 32;

struct Aggregate {
    grouping: Arc<Grouping>,
    /// The rows that remain, in sets of whole groups, each with the number of times that it has been divided.
    inputs: Vec<(Input, u64)>,
    /// The groups that are being returned.
    groups: Option<Shards>,
    memory: Reservation,
}

pub(super) fn build(
    input: Input,
    keys: Vec<(Var, Expr)>,
    calls: Vec<(Var, plan::Aggregate)>,
) -> Input {
    let (mut columns, keys): (Vec<Var>, _) = keys
        .into_iter()
        .map(|(var, key)| (var, resolve_columns(key, &input.columns)))
        .unzip();
    columns.extend(calls.iter().map(|(var, _)| *var));
    let call = |(var, call): (Var, plan::Aggregate)| {
        (
            var.ty,
            plan::Aggregate {
                argument: resolve_columns(call.argument, &input.columns),
                order: resolve_keys(call.order, &input.columns),
                ..call
            },
        )
    };
    let grouping = Arc::new(Grouping {
        keys,
        calls: calls.into_iter().map(call).collect(),
    });
    let step = Aggregate {
        grouping,
        inputs: vec![(input.gathered(), 0)],
        groups: None,
        memory: Reservation::new("grouping"),
    };
    Input {
        step: Box::new(step),
        columns,
    }
}

/// Removes duplicate rows.
fn distinct(input: Input) -> Input {
    let keys = input
        .columns
        .iter()
        .map(|var| (*var, Expr::from(*var)))
        .collect();
    build(input, keys, Vec::new())
}

impl Aggregate {
    fn has_random_key(&self) -> bool {
        self.grouping.keys.iter().any(Expr::is_random)
    }

    fn is_mergeable(&self) -> bool {
        let is_mergeable = |(_, call): &(_, plan::Aggregate)| {
            matches!(
                call.fold,
                Fold::Count | Fold::Sum | Fold::Min | Fold::Max | Fold::Variance(_)
            ) && !call.distinct
                && !call.argument.is_random()
        };
        !self.has_random_key() && self.grouping.calls.iter().all(is_mergeable)
    }

    /// Returns the number of shards for a large input.
    fn shard_count(&self, context: &Context<'_>) -> usize {
        let is_random = |(_, call): &(_, plan::Aggregate)| {
            call.argument.is_random() || call.order.iter().any(|key| key.expr.is_random())
        };
        let is_serial = self.grouping.keys.is_empty()
            || self.has_random_key()
            || self.grouping.calls.iter().any(is_random);
        if is_serial {
            1
        } else {
            1 + context.files.workers()
        }
    }

    /// Aggregates parts separately, for as long as that condenses them and memory suffices. If the first part shows that
    /// shards suit the input better, adds nothing and returns the rows of that part.
    fn merge_parts(
        &mut self,
        input: &mut Input,
        groups: &mut Groups,
        context: &mut Context<'_>,
    ) -> Result<Option<Vec<Batch>>> {
        let mut pool: Pool<(Groups, Option<Part>, Option<Vec<Batch>>)> = Pool::default();
        // Only the first part decides, so that the result does not depend on the number of parts in flight.
        let mut is_first = true;
        let mut continues = true;
        loop {
            pool.fill(context, |context| {
                let part = continues.then(|| input.step.next_part(context))??;
                let mut partial = Groups::new(&self.grouping);
                let mut batches = (is_first && self.shard_count(context) > 1).then(Vec::new);
                Some(Box::new(move |context| {
                    let mut rows = 0;
                    let unfinished = drain(part, context, |batch| {
                        rows += batch.rows;
                        batches.take_if(|_| rows > ROUND_ROWS);
                        batches.iter_mut().for_each(|all| all.push(batch.clone()));
                        partial.add(&batch).map(|()| batch.rows)
                    })?;
                    Ok((partial, unfinished, batches))
                }))
            });
            let Some((partial, unfinished, batches)) = pool.pop(context)? else {
                return Ok(None);
            };
            continues &= !std::mem::take(&mut is_first) || partial.is_condensed();
            if !continues && unfinished.is_none() && batches.is_some() {
                return Ok(batches);
            }
            groups.merge(partial)?;

            let mut rest = unfinished.map(|step| Input {
                step,
                columns: Vec::new(),
            });
            while let Some(batch) = rest.as_mut().map_or(Ok(None), |rest| rest.next(context))? {
                groups.add(&batch)?;
                self.memory.resize(context.budget, groups.size())?;
            }
            self.memory.resize(context.budget, groups.size())?;
            continues &= !self.memory.should_spill(context.budget);
        }
    }

    /// Aggregates the first rows, which decide on the number of shards.
    fn begin(&mut self, input: &mut Input, context: &mut Context<'_>) -> Result<Shards> {
        let mut shards = Shards::new(&self.grouping, 1);
        let first = if self.is_mergeable() && input.step.fork(context)? {
            self.merge_parts(input, &mut shards.all[0], context)?
        } else {
            (self.shard_count(context) > 1).then(Vec::new)
        };
        if let Some(mut batches) = first {
            if read_round(input, &mut batches, context)? {
                shards = Shards::new(&self.grouping, self.shard_count(context));
            }
            shards.add(batches, context)?;
        }
        Ok(shards)
    }

    fn consume(
        &mut self,
        mut input: Input,
        level: u64,
        context: &mut Context<'_>,
    ) -> Result<Shards> {
        let mut shards = self.begin(&mut input, context)?;
        let mut overflow: Option<Partitions> = None;
        loop {
            self.memory.resize(context.budget, shards.size())?;
            if overflow.is_none()
                && shards.size() > 0
                && self.memory.should_spill(context.budget)
                && !self.has_random_key()
                && let Some(file) = SpillFile::create(context)
            {
                for groups in &mut shards.all {
                    groups.known.finish();
                    let directories = groups.directories.iter_mut();
                    directories.for_each(|directory| directory.spill_to(&file));
                }
                overflow = Some(Partitions::new(&file, level));
            }

            let Some(batch) = input.next(context)? else {
                break;
            };
            match (&mut overflow, &mut shards.all[..]) {
                (None, [only]) => only.add(&batch)?,
                (None, _) => {
                    let mut batches = vec![batch];
                    read_round(&mut input, &mut batches, context)?;
                    shards.add(batches, context)?;
                }
                (Some(partitions), [only]) => {
                    self.add_or_spill(&batch, only, partitions, context)?;
                }
                (Some(partitions), _) => {
                    for (slice, groups) in shards.split(&batch)?.iter().zip(&mut shards.all) {
                        if slice.batch.rows > 0 {
                            self.add_or_spill(&slice.batch, groups, partitions, context)?;
                        }
                    }
                }
            }
        }

        let runs = overflow
            .into_iter()
            .flat_map(|partitions| partitions.runs)
            .filter(|run| !run.is_empty());
        self.inputs
            .extend(runs.map(|run| (run.into_input(&input.columns), level + 1)));
        let directories = shards
            .all
            .iter_mut()
            .flat_map(|groups| &mut groups.directories);
        directories.for_each(|directory| directory.forget_seen());
        self.memory.resize(context.budget, shards.size())?;
        shards.end(distinct, context).map(|()| shards)
    }

    /// Adds the rows of the groups that are in memory, and writes the others to disk.
    fn add_or_spill(
        &self,
        batch: &Batch,
        groups: &mut Groups,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> Result<()> {
        let keys = Batch {
            rows: batch.rows,
            columns: eval_all(&self.grouping.keys, batch)?,
        };
        let mut numbers = groups.known.find_with_nulls(&keys.columns, batch.rows);
        let is_new = bits(&numbers, |number| *number == ABSENT);
        partitions.add(
            &batch.filter(&is_new),
            &keys.filter(&is_new).columns,
            context,
        )?;
        numbers.retain(|number| *number != ABSENT);
        groups.add_to(&batch.filter(&!&is_new), &numbers)?;
        let mut directories = groups.directories.iter_mut();
        directories.try_for_each(|directory| directory.flush(context))
    }
}

/// Adds batches until they fill a round. Returns false if the input ends before that.
fn read_round(
    input: &mut Input,
    batches: &mut Vec<Batch>,
    context: &mut Context<'_>,
) -> Result<bool> {
    let limit = context.budget.limit();
    let mut rows: usize = batches.iter().map(|batch| batch.rows).sum();
    let mut bytes: usize = batches.iter().map(Batch::size).sum();
    while rows < ROUND_ROWS.min(limit / BUDGET_PER_ROUND_ROW) && bytes < limit / ROUNDS_PER_BUDGET {
        let Some(batch) = input.next(context)? else {
            return Ok(false);
        };
        rows += batch.rows;
        bytes += batches.push_mut(batch).size();
    }
    Ok(true)
}

impl Step for Aggregate {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        if let Some(groups) = &mut self.groups
            && let Some(batch) = groups.next()?
        {
            return Ok(Some(batch));
        }
        self.groups = None;
        self.memory.clear();
        let Some((input, level)) = self.inputs.pop() else {
            return Ok(None);
        };
        self.groups = Some(self.consume(input, level, context)?);
        Ok(Some(Batch::default()))
    }

    fn restrict(&mut self, column: usize, keys: &KeySet) {
        if let (Some(column), [(input, 0)]) = (
            self.grouping.keys.get(column).and_then(Expr::column),
            &mut self.inputs[..],
        ) {
            input.step.restrict(column, keys);
        }
    }
}
