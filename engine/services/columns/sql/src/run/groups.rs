//! The groups of an aggregation that are in memory.

use super::{
    columns::eval_outputs, context::Context, fold::Directory, keys::Keys, memory::check_rows,
    step::Input,
};
use crate::{Batch, Result, Type, expr::Expr, plan};
use std::{collections::VecDeque, sync::Arc};

/// The keys and aggregates of a `GROUP BY`.
pub(super) struct Grouping {
    pub keys: Vec<Expr>,
    pub calls: Vec<(Type, plan::Aggregate)>,
}

/// Groups, in order of their first row.
pub(super) struct Groups {
    grouping: Arc<Grouping>,
    pub known: Keys,
    /// The keys of the groups that have not been returned yet.
    keys: VecDeque<Batch>,
    key_bytes: usize,
    /// The number of rows in each group.
    sizes: Vec<u64>,
    pub directories: Vec<Directory>,
    returned: usize,
}

impl Groups {
    pub fn new(grouping: &Arc<Grouping>) -> Groups {
        let directories = grouping
            .calls
            .iter()
            .map(|(ty, call)| Directory::new(*ty, call.clone()))
            .collect();
        Groups {
            grouping: grouping.clone(),
            known: Keys::default(),
            keys: VecDeque::new(),
            key_bytes: 0,
            sizes: Vec::new(),
            directories,
            returned: 0,
        }
    }

    pub fn size(&self) -> usize {
        self.key_bytes
            + self.known.size()
            + self.sizes.len() * 8
            + self.directories.iter().map(Directory::size).sum::<usize>()
    }

    /// Returns whether the groups are few compared with the rows.
    pub fn is_condensed(&self) -> bool {
        self.sizes.len() as u64 <= 64 + self.sizes.iter().sum::<u64>() / 8
    }

    /// Returns the group of each row of keys, and the rows that begin a group.
    fn insert(&mut self, keys: &Batch) -> Result<(Vec<u32>, Vec<u32>)> {
        let (numbers, new) = self.known.insert(&keys.columns, keys.rows);
        if !new.is_empty() {
            self.key_bytes += self.keys.push_back_mut(keys.take(&new).compact()).size();
        }
        self.sizes.resize(self.known.count(), 0);
        check_rows(self.known.count()).map(|()| (numbers, new))
    }

    pub fn add(&mut self, batch: &Batch) -> Result<()> {
        let keys = Batch {
            rows: batch.rows,
            columns: eval_outputs(&self.grouping.keys, batch)?,
        };
        self.add_keyed(&keys, batch).map(drop)
    }

    /// Adds rows, given their keys. Returns the rows that begin a group.
    pub fn add_keyed(&mut self, keys: &Batch, batch: &Batch) -> Result<Vec<u32>> {
        if batch.rows == 0 {
            return Ok(Vec::new());
        }
        let (numbers, new) = self.insert(keys)?;
        self.add_to(batch, &numbers).map(|()| new)
    }

    /// Adds each row to an existing group.
    pub fn add_to(&mut self, batch: &Batch, numbers: &[u32]) -> Result<()> {
        match &mut self.sizes[..] {
            [only] => *only += batch.rows as u64,
            sizes => numbers.iter().for_each(|group| sizes[*group as usize] += 1),
        }
        self.directories
            .iter_mut()
            .try_for_each(|directory| directory.add(batch, numbers, self.sizes.len()))
    }

    /// Adds the groups of later rows.
    pub fn merge(&mut self, other: Groups) -> Result<()> {
        let mut numbers = Vec::new();
        for keys in &other.keys {
            numbers.extend(self.insert(keys)?.0);
        }
        for (group, size) in numbers.iter().zip(other.sizes) {
            self.sizes[*group as usize] += size;
        }
        self.directories
            .iter_mut()
            .zip(other.directories)
            .try_for_each(|(own, other)| own.merge(other, &numbers, self.sizes.len()))
    }

    /// Finishes the input. Without keys, there is always one group.
    pub fn end(&mut self, distinct: fn(Input) -> Input, context: &mut Context<'_>) -> Result<()> {
        self.known = Keys::default();
        if self.grouping.keys.is_empty() && self.sizes.is_empty() {
            self.sizes.push(0);
            self.keys.push_back(Batch {
                rows: 1,
                columns: Vec::new(),
            });
        }
        self.directories
            .iter_mut()
            .try_for_each(|directory| directory.end(self.sizes.len(), distinct, context))
    }

    /// Returns the next groups with their results.
    pub fn next(&mut self) -> Result<Option<Batch>> {
        let Some(mut batch) = self.keys.pop_front() else {
            return Ok(None);
        };
        let groups = self.returned..self.returned + batch.rows;
        self.returned = groups.end;
        for directory in &mut self.directories {
            batch
                .columns
                .push(directory.results(groups.clone(), &self.sizes)?);
        }
        Ok(Some(batch))
    }
}
