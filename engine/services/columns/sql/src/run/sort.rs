//! Stable sorting, in memory or by merging runs in a temporary file.

use super::{
    columns::resolve_keys,
    context::{BATCH_ROWS, Context},
    memory::{Reservation, check_rows},
    order::Order,
    spill::{Run, SpillFile},
    step::{Input, Step},
};
use crate::{
    Batch, Result, Subtype, Value,
    expr::{Comparison, Expr, Op},
    plan::SortKey,
};

/// The number of rows of a run that are written and read at once.
const RUN_BLOCK_ROWS: usize = 1024;

struct Sort {
    input: Input,
    keys: Vec<SortKey>,
    limit: usize,
    output: Option<Output>,
    memory: Reservation,
}

enum Output {
    /// All rows, and the order in which the remaining ones are returned.
    Sorted(Batch, std::vec::IntoIter<u32>),
    /// Sorted runs, each with the rows that have been read from it but not yet returned.
    Merged(Vec<(Run, Batch)>),
}

pub(super) fn build(input: Input, keys: Vec<SortKey>, limit: Option<usize>) -> Input {
    let keys = resolve_keys(keys, &input.columns);
    build_resolved(input, keys, limit)
}

/// Like [`build`], for keys that refer to the input's columns by index.
pub(super) fn build_resolved(mut input: Input, keys: Vec<SortKey>, limit: Option<usize>) -> Input {
    let columns = input.columns.clone();
    if let Some(rows) = limit {
        input.step.keep_first(keys.clone(), rows);
    }
    let step = Sort {
        input: input.gathered(),
        keys,
        limit: limit.unwrap_or(usize::MAX),
        output: None,
        memory: Reservation::new("sorting"),
    };
    Input {
        step: Box::new(step),
        columns,
    }
}

impl SortKey {
    /// Returns whether the operators `<` and `>` compare its values as sorting does.
    pub(super) fn is_comparable(&self) -> bool {
        !self.expr.subtype.is_composite() && self.expr.subtype != Subtype::Jsonb
    }

    /// Returns a condition that holds for the values up to `last` in sort order, and is null for nulls.
    pub(super) fn up_to(&self, last: Value) -> Expr {
        let comparison = if self.descending {
            Comparison::GreaterOrEqual
        } else {
            Comparison::LessOrEqual
        };
        let last = Expr::literal(self.expr.ty, last);
        Expr::test(Op::Compare(comparison), vec![self.expr.clone(), last])
    }
}

impl Sort {
    fn first(&self, batches: Vec<Batch>) -> Result<(Batch, Vec<u32>)> {
        let all = Batch::concat(batches);
        check_rows(all.rows)?;
        let first = Order::of(&self.keys, &all)?.first(all.rows, self.limit);
        Ok((all, first))
    }

    /// Returns a condition that holds only for rows that come after the last of these sorted rows.
    fn cutoff(&self, top_rows: &Batch) -> Result<Option<Expr>> {
        let key = &self.keys[0];
        if top_rows.rows == 0 || !key.is_comparable() {
            return Ok(None);
        }
        let last = key.expr.eval(&top_rows.slice(top_rows.rows - 1, 1))?.get(0);
        Ok(Some(Expr::test(Op::Not, vec![key.up_to(last)])))
    }

    fn consume(&mut self, context: &mut Context<'_>) -> Result<Output> {
        let mut batches = vec![self.input.empty()];
        let mut rows = 0;
        let mut is_too_late = None::<Expr>;
        let mut file = None;
        let mut runs = Vec::new();
        while let Some(mut batch) = self.input.next(context)? {
            if let Some(is_too_late) = &is_too_late {
                batch = batch.filter(&!&is_too_late.true_mask(&batch)?);
            }
            rows += batch.rows;
            self.memory.grow(
                context.budget,
                batch.size() + batch.rows * Order::BYTES_PER_ROW,
            )?;

            if rows / 2 > self.limit {
                batches.push(batch);
                let (all, first) = self.first(batches)?;
                let top_rows = all.take(&first).compact();
                self.memory.resize(
                    context.budget,
                    top_rows.size() + top_rows.rows * Order::BYTES_PER_ROW,
                )?;
                (is_too_late, rows, batches) =
                    (self.cutoff(&top_rows)?, top_rows.rows, vec![top_rows]);
            } else if batch.rows > 0 {
                batches.push(batch.compact());
            }
            if self.memory.should_spill(context.budget) {
                file = file.or_else(|| SpillFile::create(context));
                if let Some(file) = &file {
                    runs.push(self.write_run(
                        std::mem::replace(&mut batches, vec![self.input.empty()]),
                        file,
                        context,
                    )?);
                    rows = 0;
                }
            }
        }

        let Some(file) = file else {
            return self
                .first(batches)
                .map(|(all, order)| Output::Sorted(all, order.into_iter()));
        };
        runs.push(self.write_run(batches, &file, context)?);
        Ok(Output::Merged(
            runs.into_iter()
                .map(|run| (run, self.input.empty()))
                .collect(),
        ))
    }

    fn write_run(
        &mut self,
        batches: Vec<Batch>,
        file: &SpillFile,
        context: &mut Context<'_>,
    ) -> Result<Run> {
        let (all, order) = self.first(batches)?;
        let mut run = file.run();
        for rows in order.chunks(RUN_BLOCK_ROWS) {
            run.write(&all.take(rows), context)?;
        }
        self.memory.clear();
        Ok(run)
    }

    /// Returns the rows that no unread row of any run can precede.
    fn merge(&mut self, runs: &mut [(Run, Batch)], context: &mut Context<'_>) -> Result<Batch> {
        // For each pending row: its run, and whether unread rows may directly follow it.
        let mut sources = Vec::new();
        for (number, (run, pending)) in runs.iter_mut().enumerate() {
            if pending.rows < RUN_BLOCK_ROWS / 2
                && let Some(block) = run.read(context)?
            {
                *pending = Batch::concat(vec![std::mem::take(pending), block]).compact();
            }
            sources.extend(
                (1..=pending.rows).map(|count| (number, count == pending.rows && !run.is_empty())),
            );
        }
        let all = Batch::concat(runs.iter().map(|(_, pending)| pending.clone()).collect());
        self.memory
            .resize(context.budget, all.size() + all.rows * Order::BYTES_PER_ROW)?;

        let mut order = Order::of(&self.keys, &all)?.sort(all.rows);
        order.truncate(
            order
                .iter()
                .position(|row| sources[*row as usize].1)
                .map_or(all.rows, |at| at + 1),
        );
        let mut consumed = vec![0; runs.len()];
        order
            .iter()
            .for_each(|row| consumed[sources[*row as usize].0] += 1);
        for ((_, pending), consumed) in runs.iter_mut().zip(consumed) {
            *pending = pending.slice(consumed, usize::MAX);
        }
        Ok(all.take(&order))
    }
}

impl Step for Sort {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        let mut output = self
            .output
            .take()
            .map_or_else(|| self.consume(context), Ok)?;
        let batch = match &mut output {
            Output::Sorted(all, order) => all.take(&order.take(BATCH_ROWS).collect::<Vec<_>>()),
            Output::Merged(runs) => self.merge(runs, context)?.slice(0, self.limit),
        };
        self.limit -= batch.rows;
        self.output = Some(output);
        Ok((batch.rows > 0).then_some(batch))
    }
}
