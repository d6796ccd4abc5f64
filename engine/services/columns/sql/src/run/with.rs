//! Runs shared and recursive `WITH` queries.

use super::{
    context::Context,
    keys::Keys,
    memory::{Reservation, check_rows},
    step::{Input, Slices, Step},
    subplan::Subplans,
};
use crate::{
    Batch, Result,
    expr::Var,
    plan::{Plan, Recursive, Shared},
};
use std::sync::{Arc, Mutex};

/// The rows of a shared query, as far as any of its uses has read them.
#[derive(Default)]
struct Buffer {
    batches: Vec<Batch>,
    input: Option<Input>,
    is_complete: bool,
    memory: Option<Reservation>,
}

struct Reader {
    shared: Arc<Shared>,
    subplans: Subplans,
    next_batch: usize,
}

pub(super) fn shared(shared: Arc<Shared>, columns: Vec<Var>, subplans: Subplans) -> Input {
    let step = Box::new(Reader {
        shared,
        subplans,
        next_batch: 0,
    });
    Input { step, columns }
}

impl Step for Reader {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        let shared = &*self.shared;
        let buffer = shared
            .buffer
            .get_or_init(|| Box::new(Mutex::<Buffer>::default()));
        let buffer: &Mutex<Buffer> = buffer.downcast_ref().expect("only readers set it");
        let buffer = &mut *buffer.lock().expect("a panic ends the query");
        if self.next_batch == buffer.batches.len() && !buffer.is_complete {
            let start = || {
                self.subplans
                    .with_columns(shared.optimized().0.clone(), &shared.columns)
            };
            match buffer.input.get_or_insert_with(start).next(context)? {
                Some(batch) => {
                    let memory = buffer
                        .memory
                        .get_or_insert_with(|| Reservation::new("a WITH query"));
                    memory.grow(context.budget, batch.size() + size_of::<Batch>())?;
                    buffer.batches.push(batch.compact());
                }
                None => (buffer.input, buffer.is_complete) = (None, true),
            }
        }
        let batch = buffer.batches.get(self.next_batch).cloned();
        self.next_batch += usize::from(batch.is_some());
        Ok(batch)
    }
}

struct Iteration {
    query: Recursive,
    subplans: Subplans,
    /// The rows of the last iteration, or `None` before the first.
    last: Option<Batch>,
    ready: Slices,
    /// For `UNION` without `ALL`: all rows so far.
    seen: Keys,
    memory: Reservation,
}

pub(super) fn recursive(query: Recursive, subplans: Subplans) -> Input {
    Input {
        columns: query.columns.clone(),
        step: Box::new(Iteration {
            query,
            subplans,
            last: None,
            ready: Slices::default(),
            seen: Keys::default(),
            memory: Reservation::new("a recursive query"),
        }),
    }
}

impl Step for Iteration {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        if let Some(batch) = self.ready.next() {
            return Ok(Some(batch));
        }
        // Copies of the plan share the working table, so an iteration runs to its end at once.
        let plan: &Plan = match &self.last {
            None => &self.query.start,
            Some(last) if last.rows == 0 => return Ok(None),
            Some(last) => {
                *self.query.working.batch() = last.clone();
                &self.query.step
            }
        };
        let mut rows = self
            .subplans
            .with_columns(plan.clone(), &plan.outputs())
            .collect(context, &mut self.memory, 0)?;
        if self.query.is_distinct {
            rows = rows.take(&self.seen.insert(&rows.columns, rows.rows).1);
            check_rows(self.seen.count())?;
        }
        self.memory
            .resize(context.budget, rows.size() + self.seen.size())?;
        self.ready = Slices::of(rows.clone());
        self.last = Some(rows);
        Ok(Some(Batch::default()))
    }
}
