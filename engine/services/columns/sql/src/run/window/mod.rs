//! Window functions.
//!
//! Rows that fit in memory are sorted there, and keep their order. Others are sorted on disk, and returned in that order.
//! Either way, each function is a [`Walk`] over the sorted rows.

mod pages;
mod sliding;
mod walk;

use super::{
    columns::resolve_columns,
    context::Context,
    memory::Reservation,
    order::Order,
    sort,
    spill::{Run, SpillFile},
    step::{Input, Slices, Step},
    subplan::Subplans,
};
use crate::{
    Array, Batch, Result, Type, bits,
    expr::{Id, Var},
    plan::{Edge, Plan, SortKey, Window, WindowFunction},
};
use pages::{PURPOSE, Pages};
use std::collections::BTreeSet;
use walk::Walk;

/// Window functions that sort their rows in the same way.
struct Windowed {
    /// The functions with their result types.
    functions: Vec<(Window, Type)>,
    /// The keys of the partition, and then those of the order.
    keys: Vec<SortKey>,
    partition_keys: usize,
    state: State,
    memory: Reservation,
}

enum State {
    Unread(Input),
    InMemory(Slices),
    /// The sorted rows that have not been returned, and the walks that have reached the first of them.
    OnDisk(Run, Vec<Walk>),
}

/// Builds the operator for a window function, and for those directly below it that can share its sort. `used` has the
/// columns that are needed of the result, and by the function.
pub(super) fn build(
    mut plan: Plan,
    result: Var,
    window: Window,
    mut used: BTreeSet<Id>,
    subplans: Subplans,
) -> Input {
    let keys = window.keys();
    let partition_keys = window.partition.len();
    let mut functions = vec![(result, window)];
    let mut operands = functions[0].1.columns();
    plan = loop {
        match plan {
            Plan::Window(input, var, _) if !used.contains(&var.id) => plan = *input,
            Plan::Window(input, var, mut window)
                if window.partition.len() == partition_keys
                    && window.keys() == keys
                    && !operands.contains(&var.id) =>
            {
                operands.extend(window.columns());
                used.extend(&operands);
                functions.push((var, *window));
                plan = *input;
            }
            other => break other,
        }
    };

    let input = subplans.build(plan, &used).gathered();
    let mut columns = input.columns.clone();
    let functions: Vec<_> = functions
        .into_iter()
        .map(|(var, mut window)| {
            columns.push(var);
            for expr in window.exprs() {
                *expr = resolve_columns(expr.clone(), &input.columns);
            }
            (window, var.ty)
        })
        .collect();
    let step = Windowed {
        keys: functions[0].0.keys(),
        partition_keys,
        functions,
        state: State::Unread(input),
        memory: Reservation::new(PURPOSE),
    };
    Input {
        step: Box::new(step),
        columns,
    }
}

impl Step for Windowed {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        let batch = match &mut self.state {
            State::Unread(input) => {
                let input = input.take();
                self.state = self.consume(input, context)?;
                Some(Batch::default())
            }
            State::InMemory(slices) => slices.next(),
            State::OnDisk(run, walks) => match run.read(context)? {
                Some(mut batch) => {
                    for walk in walks {
                        batch.columns.push(walk.results(batch.rows, context)?);
                    }
                    Some(batch)
                }
                None => None,
            },
        };
        if batch.is_none() {
            self.state = State::InMemory(Slices::default());
            self.memory.clear();
        }
        Ok(batch)
    }
}

impl Windowed {
    fn consume(&mut self, mut input: Input, context: &mut Context<'_>) -> Result<State> {
        // Sorting on disk evaluates the keys several times.
        let may_spill = !self.keys.iter().any(|key| key.expr.is_random());
        let bytes_per_row = self.bytes_per_row();
        match input.read_all(context, &mut self.memory, bytes_per_row, may_spill)? {
            (batches, None) => self.compute(Batch::concat(batches), context),
            (batches, Some(file)) => {
                let input = input.preceded_by(batches, self.memory.take());
                self.spill(input, &file, context)
            }
        }
    }

    /// Returns the memory that a row needs besides its own: for sorting, for all results, and for one walk at a time.
    fn bytes_per_row(&self) -> usize {
        let results = self.functions.iter().map(|(_, ty)| width(*ty));
        let walks = self
            .functions
            .iter()
            .map(|(window, ty)| window.walk_bytes(*ty));
        Order::BYTES_PER_ROW + results.sum::<usize>() + walks.max().unwrap_or(0)
    }

    fn compute(&self, mut all: Batch, context: &mut Context<'_>) -> Result<State> {
        let order = Order::of(&self.keys, &all)?;
        let sorted = order.sort(all.rows);
        let starts = self.starts(&order, &sorted);
        let mut ranks = vec![0; all.rows];
        for (row, rank) in sorted.iter().zip(0..) {
            ranks[*row as usize] = rank;
        }

        for (window, ty) in &self.functions {
            let pages = Pages::in_memory(window.page(&starts, &all, &sorted)?);
            let results = Walk::new(window.clone(), *ty, pages).results(all.rows, context)?;
            all.columns.push(results.take(&ranks));
        }
        Ok(State::InMemory(Slices::of(all)))
    }

    /// Sorts the rows, and writes them and the pages of each function to `file`.
    fn spill(
        &self,
        mut input: Input,
        file: &SpillFile,
        context: &mut Context<'_>,
    ) -> Result<State> {
        if !self.keys.is_empty() {
            input = sort::build_resolved(input, self.keys.clone(), None);
        }

        let mut rows = file.run();
        let mut pages: Vec<_> = self
            .functions
            .iter()
            .map(|_| Pages::on_disk(file.run()))
            .collect();
        let mut last_row = input.empty();
        while let Some(batch) = input.next(context)? {
            rows.write(&batch, context)?;
            // The row before the batch shows whether its first row starts a partition or a group of peers.
            let skipped = last_row.rows;
            let both = Batch::concat(vec![last_row, batch]);
            let indexes: Vec<u32> = (0..both.rows as u32).collect();
            let starts = self.starts(&Order::of(&self.keys, &both)?, &indexes);
            for ((window, _), pages) in self.functions.iter().zip(&mut pages) {
                let page = window.page(&starts, &both, &indexes)?;
                pages.write(&page.slice(skipped, usize::MAX), context)?;
            }
            last_row = both.slice(both.rows - 1, 1).compact();
        }

        let walks = self.functions.iter().zip(pages);
        let walks = walks.map(|((window, ty), pages)| Walk::new(window.clone(), *ty, pages));
        Ok(State::OnDisk(rows, walks.collect()))
    }

    /// Returns the columns that mark where partitions and groups of peers start among the `sorted` rows.
    fn starts(&self, order: &Order, sorted: &[u32]) -> [Array; 2] {
        let mut is_start = vec![false; sorted.len()];
        let (partition, peers) = order.0.split_at(self.partition_keys);
        [partition, peers].map(|keys| {
            for key in keys {
                key.mark_changes(sorted, &mut is_start);
            }
            Array::bools(bits(&is_start, |is_start| *is_start))
        })
    }
}

impl Window {
    /// Returns the keys by which the rows are sorted.
    fn keys(&self) -> Vec<SortKey> {
        let partition = self.partition.iter().cloned().map(SortKey::ascending);
        partition.chain(self.order.iter().cloned()).collect()
    }

    fn columns(&mut self) -> BTreeSet<Id> {
        self.exprs().flat_map(|expr| expr.columns()).collect()
    }

    /// Returns the memory that a walk needs for each row: for sorted copies of its arguments and of its result.
    fn walk_bytes(&self, result: Type) -> usize {
        let arguments = self.arguments.iter().map(|argument| width(argument.ty));
        let bytes = arguments.sum::<usize>() + width(result);

        // A frame that shrinks towards the end of the partition holds a partial aggregate for each of its rows.
        let shrinks = self.frame[1] == Edge::Rows(i64::MAX)
            && (self.frame[0] != Edge::Rows(i64::MIN) || self.exclusion.is_some());
        match self.function {
            WindowFunction::Fold(_) if shrinks => bytes + size_of::<sliding::Partial>(),
            _ => bytes,
        }
    }

    /// Returns the columns of [`Pages`] for the `sorted` rows of a batch.
    fn page(&self, starts: &[Array], batch: &Batch, sorted: &[u32]) -> Result<Batch> {
        let mut columns = starts.to_vec();
        for argument in &self.arguments {
            columns.push(argument.eval_scaled(batch)?.take(sorted));
        }
        if self.frame.iter().any(|edge| matches!(edge, Edge::Reach(_))) {
            columns.push(self.order[0].expr.eval(batch)?.take(sorted));
        }
        Ok(Batch {
            rows: sorted.len(),
            columns,
        })
    }
}

/// Returns the bytes of a value in an array. Strings share their buffers with the argument.
fn width(ty: Type) -> usize {
    if ty.is_wide() || ty.is_string() {
        16
    } else {
        8
    }
}
