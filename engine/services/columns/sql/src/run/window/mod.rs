//! Window functions.
//!
//! Rows that fit in memory are sorted there, and keep their order. Others are sorted on disk, and returned in that order.
//! Either way, one [`Walk`] over the sorted rows computes the results.

mod pages;
mod sliding;
mod walk;

use super::{
    Context, Input, Reservation, Slices, Step,
    order::Order,
    resolve_columns, sort,
    spill::{Run, SpillFile},
};
use crate::{
    Array, Batch, Result, Type, bits,
    expr::Var,
    plan::{Edge, SortKey, Window, WindowFunction},
};
use pages::Pages;
use walk::Walk;

const PURPOSE: &str = "a window function";

struct Windowed {
    window: Window,
    ty: Type,
    state: State,
    memory: Reservation,
}

enum State {
    Unread(Input),
    InMemory(Slices),
    /// The sorted rows that have not been returned, and the walk that has reached the first of them.
    OnDisk(Run, Box<Walk>),
}

pub(super) fn build(input: Input, result: Var, mut window: Window) -> Input {
    window
        .exprs()
        .for_each(|expr| *expr = resolve_columns(expr.clone(), &input.columns));
    let columns = [&input.columns[..], &[result]].concat();
    Input {
        step: Box::new(Windowed {
            window,
            ty: result.ty,
            state: State::Unread(input),
            memory: Reservation::new(PURPOSE),
        }),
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
            State::OnDisk(run, walk) => match run.read(context)? {
                Some(mut batch) => {
                    batch.columns.push(walk.results(batch.rows, context)?);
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
        let may_spill = !self.keys().iter().any(|key| key.expr.is_random());
        let bytes_per_row = self.bytes_per_row();
        match input.read_all(context, &mut self.memory, bytes_per_row, may_spill)? {
            (batches, None) => self.compute(Batch::concat(batches), context),
            (batches, Some(file)) => {
                let input = input.preceded_by(batches, self.memory.take());
                self.spill(input, &file, context)
            }
        }
    }

    /// Returns the keys by which the rows are sorted: those of the partition, and then those of the order.
    fn keys(&self) -> Vec<SortKey> {
        let partition = self.window.partition.iter().cloned();
        let partition = partition.map(SortKey::ascending);
        partition.chain(self.window.order.iter().cloned()).collect()
    }

    /// Returns the memory that a row needs besides its own: for sorting, for sorted copies of its operands, and for its result.
    fn bytes_per_row(&self) -> usize {
        let width = |ty: Type| {
            if ty.is_wide() || ty.is_string() {
                16
            } else {
                8
            }
        };
        let window = &self.window;
        let arguments = window.arguments.iter().map(|argument| width(argument.ty));
        let bytes = Order::BYTES_PER_ROW + arguments.sum::<usize>() + 2 * width(self.ty);

        // A frame that shrinks towards the end of the partition holds a partial aggregate for each of its rows.
        let shrinks = window.frame[1] == Edge::Rows(i64::MAX)
            && (window.frame[0] != Edge::Rows(i64::MIN) || window.exclusion.is_some());
        match window.function {
            WindowFunction::Fold(_) if shrinks => bytes + size_of::<sliding::Partial>(),
            _ => bytes,
        }
    }

    fn compute(&self, mut all: Batch, context: &mut Context<'_>) -> Result<State> {
        let order = Order::of(&self.keys(), &all)?;
        let sorted = order.sort(all.rows);
        let page = self.page(&all, &order, &sorted)?;
        let mut walk = Walk::new(self.window.clone(), self.ty, Pages::in_memory(page));
        let results = walk.results(all.rows, context)?;
        drop(walk);

        let mut ranks = vec![0; all.rows];
        for (row, rank) in sorted.into_iter().zip(0..) {
            ranks[row as usize] = rank;
        }
        all.columns.push(results.take(&ranks));
        Ok(State::InMemory(Slices::of(all)))
    }

    /// Sorts the rows, and writes them and their pages to `file`.
    fn spill(
        &self,
        mut input: Input,
        file: &SpillFile,
        context: &mut Context<'_>,
    ) -> Result<State> {
        let keys = self.keys();
        if !keys.is_empty() {
            input = sort::build_resolved(input, keys.clone(), None);
        }

        let mut rows = file.run();
        let mut pages = Pages::on_disk(file.run());
        let mut last_row = input.empty();
        while let Some(batch) = input.next(context)? {
            rows.write(&batch, context)?;
            // The row before the batch shows whether its first row starts a partition or a group of peers.
            let skipped = last_row.rows;
            let both = Batch::concat(vec![last_row, batch]);
            let indexes: Vec<u32> = (0..both.rows as u32).collect();
            let page = self.page(&both, &Order::of(&keys, &both)?, &indexes)?;
            pages.write(&page.slice(skipped, usize::MAX), context)?;
            last_row = both.slice(both.rows - 1, 1).compact();
        }
        let walk = Walk::new(self.window.clone(), self.ty, pages);
        Ok(State::OnDisk(rows, Box::new(walk)))
    }

    /// Returns the columns of [`Pages`] for the `sorted` rows of a batch, whose keys are `order`.
    fn page(&self, batch: &Batch, order: &Order, sorted: &[u32]) -> Result<Batch> {
        let mut columns = Vec::new();
        let mut is_start = vec![false; sorted.len()];
        let (partition, peers) = order.0.split_at(self.window.partition.len());
        for keys in [partition, peers] {
            for key in keys {
                key.mark_changes(sorted, &mut is_start);
            }
            columns.push(Array::bools(bits(&is_start, |is_start| *is_start)));
        }

        for argument in &self.window.arguments {
            columns.push(argument.eval_scaled(batch)?.take(sorted));
        }
        if self
            .window
            .frame
            .iter()
            .any(|edge| matches!(edge, Edge::Reach(_)))
        {
            columns.push(self.window.order[0].expr.eval(batch)?.take(sorted));
        }
        Ok(Batch {
            rows: sorted.len(),
            columns,
        })
    }
}
