//! Hash aggregation: groups rows by key, and folds each group.
//!
//! If the groups are few, each part of the input is aggregated separately, and the results are merged in order. If they do
//! not fit in memory, the rows of new groups are divided into partitions on disk, which are aggregated afterwards.

use super::{
    Context, Input, KeySet, Reservation, Step, eval_all,
    groups::{Grouping, Groups},
    keys::ABSENT,
    parallel::{Part, Pool, drain},
    resolve_columns, resolve_keys,
    spill::{Partitions, SpillFile},
};
use crate::{
    Batch, Result, bits,
    expr::{Expr, Var},
    plan::{self, Fold},
};
use std::sync::Arc;

struct Aggregate {
    grouping: Arc<Grouping>,
    /// The rows that remain, in sets of whole groups, each with the number of times that it has been divided.
    inputs: Vec<(Input, u64)>,
    /// The groups that are being returned.
    groups: Option<Groups>,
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

    /// Aggregates parts separately, for as long as that condenses them and memory suffices.
    fn merge_parts(
        &mut self,
        input: &mut Input,
        groups: &mut Groups,
        context: &mut Context<'_>,
    ) -> Result<()> {
        let mut pool: Pool<(Groups, Option<Part>)> = Pool::default();
        // Only the first part decides, so that the result does not depend on the number of parts in flight.
        let mut is_first = true;
        let mut continues = true;
        loop {
            pool.fill(context, |context| {
                let part = continues.then(|| input.step.next_part(context))??;
                let mut partial = Groups::new(&self.grouping);
                Some(Box::new(move |context| {
                    let unfinished = drain(part, context, |batch| {
                        partial.add(&batch).map(|()| batch.rows)
                    })?;
                    Ok((partial, unfinished))
                }))
            });
            let Some((partial, unfinished)) = pool.pop(context)? else {
                return Ok(());
            };
            continues &= !std::mem::take(&mut is_first) || partial.is_condensed();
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

    fn consume(
        &mut self,
        mut input: Input,
        level: u64,
        context: &mut Context<'_>,
    ) -> Result<Groups> {
        let mut groups = Groups::new(&self.grouping);
        if self.is_mergeable() && input.step.fork(context)? {
            self.merge_parts(&mut input, &mut groups, context)?;
        }

        let mut overflow: Option<Partitions> = None;
        while let Some(batch) = input.next(context)? {
            match &mut overflow {
                None => groups.add(&batch)?,
                Some(partitions) => self.add_or_spill(&batch, &mut groups, partitions, context)?,
            }
            groups
                .directories
                .iter_mut()
                .try_for_each(|directory| directory.flush(context))?;
            self.memory.resize(context.budget, groups.size())?;

            if overflow.is_none()
                && self.memory.should_spill(context.budget)
                && !self.has_random_key()
                && let Some(file) = SpillFile::create(context)
            {
                groups.known.finish();
                groups
                    .directories
                    .iter_mut()
                    .for_each(|directory| directory.spill_to(&file));
                overflow = Some(Partitions::new(&file, level));
            }
        }

        let runs = overflow
            .into_iter()
            .flat_map(|partitions| partitions.runs)
            .filter(|run| !run.is_empty());
        self.inputs
            .extend(runs.map(|run| (run.into_input(&input.columns), level + 1)));
        groups
            .directories
            .iter_mut()
            .for_each(|directory| directory.forget_seen());
        self.memory.resize(context.budget, groups.size())?;
        groups.end(context).map(|()| groups)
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
        groups.add_to(&batch.filter(&!&is_new), &numbers)
    }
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
