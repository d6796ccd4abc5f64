//! The groups of an aggregation, divided by the hash of their keys so that several threads can fill them.
//!
//! Each group gets its rows in their order, and the groups are returned in the order of their first rows. The result
//! therefore does not depend on the number of shards.

use super::{
    columns::eval_outputs,
    context::Context,
    groups::{Grouping, Groups},
    parallel::{self, Work},
    spill::divide,
    step::Input,
};
use crate::{Array, Batch, Result};
use std::{collections::VecDeque, sync::Arc};

/// The seed of the hash, which differs from those of spilled partitions.
const SEED: u64 = 0;

pub(super) struct Shards {
    grouping: Arc<Grouping>,
    pub all: Vec<Groups>,
    /// For each input batch whose groups have not been returned, and each shard, the first rows of the new groups. Empty if
    /// there is one shard.
    first_rows: VecDeque<Vec<Vec<u32>>>,
    first_row_count: usize,
}

/// The rows of a batch that belong to one shard.
pub(super) struct Slice {
    /// Their indexes in the batch.
    rows: Vec<u32>,
    keys: Batch,
    pub batch: Batch,
}

impl Shards {
    pub fn new(grouping: &Arc<Grouping>, count: usize) -> Shards {
        Shards {
            grouping: grouping.clone(),
            all: (0..count).map(|_| Groups::new(grouping)).collect(),
            first_rows: VecDeque::new(),
            first_row_count: 0,
        }
    }

    pub fn size(&self) -> usize {
        self.all.iter().map(Groups::size).sum::<usize>() + self.first_row_count * size_of::<u32>()
    }

    /// Returns the rows of each shard.
    pub fn split(&self, batch: &Batch) -> Result<Vec<Slice>> {
        split(&self.grouping, batch, self.all.len())
    }

    /// Adds batches. They are first divided in parallel, and then each shard is filled by one thread.
    pub fn add(&mut self, batches: Vec<Batch>, context: &mut Context<'_>) -> Result<()> {
        if let [only] = &mut self.all[..] {
            return batches.iter().try_for_each(|batch| only.add(batch));
        }

        let count = self.all.len();
        let first_batch = self.first_rows.len();
        let splits = batches.into_iter().map(|batch| -> Work<_> {
            let grouping = self.grouping.clone();
            Box::new(move |_| split(&grouping, &batch, count))
        });
        let mut of_shards: Vec<Vec<Slice>> = (0..count).map(|_| Vec::new()).collect();
        for slices in parallel::run_all(splits, context)? {
            self.first_rows.push_back(Vec::new());
            for (own, slice) in of_shards.iter_mut().zip(slices) {
                own.push(slice);
            }
        }

        let shards = std::mem::take(&mut self.all).into_iter().zip(of_shards);
        let fills =
            shards.map(|(groups, slices)| -> Work<_> { Box::new(|_| fill(groups, slices)) });
        for (groups, first_rows) in parallel::run_all(fills, context)? {
            self.all.push(groups);
            for (of_batch, rows) in self.first_rows.range_mut(first_batch..).zip(first_rows) {
                self.first_row_count += rows.len();
                of_batch.push(rows);
            }
        }
        let mut added = self.first_rows.split_off(first_batch);
        added.retain(|shards| shards.iter().any(|rows| !rows.is_empty()));
        self.first_rows.append(&mut added);
        Ok(())
    }

    /// Finishes the input.
    pub fn end(&mut self, distinct: fn(Input) -> Input, context: &mut Context<'_>) -> Result<()> {
        if let [only] = &mut self.all[..] {
            return only.end(distinct, context);
        }
        let shards = std::mem::take(&mut self.all).into_iter();
        let ends = shards.map(|mut groups| -> Work<_> {
            Box::new(move |context| groups.end(distinct, context).map(|()| groups))
        });
        self.all = parallel::run_all(ends, context)?;
        Ok(())
    }

    /// Returns the next groups with their results.
    pub fn next(&mut self) -> Result<Option<Batch>> {
        if let [only] = &mut self.all[..] {
            return only.next();
        }
        let Some(first_rows) = self.first_rows.pop_front() else {
            return Ok(None);
        };

        let mut batches = Vec::new();
        for (groups, rows) in self.all.iter_mut().zip(&first_rows) {
            if !rows.is_empty() {
                batches.push(groups.next()?.expect("these rows began groups"));
            }
        }
        let first_rows = first_rows.concat();
        let mut order = Vec::from_iter(0..first_rows.len() as u32);
        order.sort_by_key(|group| first_rows[*group as usize]);
        Ok(Some(Batch::concat(batches).take(&order)))
    }
}

fn split(grouping: &Grouping, batch: &Batch, count: usize) -> Result<Vec<Slice>> {
    let keys = Batch {
        rows: batch.rows,
        columns: eval_outputs(&grouping.keys, batch)?,
    };
    let untagged = Vec::from_iter(keys.columns.iter().cloned().map(Array::untagged));
    let slices = divide(&untagged, batch.rows, SEED, count).into_iter();
    let slices = slices.map(|rows| Slice {
        keys: keys.take(&rows),
        batch: batch.take(&rows),
        rows,
    });
    Ok(slices.collect())
}

/// Adds slices to their shard. Also returns the first rows of the new groups in each.
fn fill(mut groups: Groups, slices: Vec<Slice>) -> Result<(Groups, Vec<Vec<u32>>)> {
    let mut first_rows = Vec::new();
    for slice in slices {
        let mut new = groups.add_keyed(&slice.keys, &slice.batch)?;
        for row in &mut new {
            *row = slice.rows[*row as usize];
        }
        first_rows.push(new);
    }
    Ok((groups, first_rows))
}
