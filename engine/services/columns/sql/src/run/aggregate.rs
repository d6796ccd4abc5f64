//! Hash aggregation: groups rows by key, and folds each group.

use super::{
    Context, Input, KeySet, Reservation, Step, fold::Folder, keys::Keys, memory::check_rows,
    placed, placed_keys,
};
use crate::{
    Batch, Result,
    expr::{Expr, Var},
    plan,
};
use std::{collections::VecDeque, sync::Arc};

struct Aggregate {
    input: Input,
    keys: Vec<Expr>,
    folders: Vec<Folder>,
    /// The number of rows in each group.
    sizes: Vec<u64>,
    /// The keys of the groups that have not been emitted yet. `None` until the input is consumed.
    groups: Option<VecDeque<Batch>>,
    put_out: usize,
    memory: Reservation,
}

pub(super) fn build(
    input: Input,
    keys: Vec<(Var, Expr)>,
    calls: Vec<(Var, plan::Aggregate)>,
) -> Input {
    let (mut columns, keys): (Vec<Var>, _) = keys
        .into_iter()
        .map(|(var, key)| (var, placed(key, &input.columns)))
        .unzip();
    columns.extend(calls.iter().map(|(var, _)| *var));
    let folder = |(var, call): (Var, plan::Aggregate)| {
        Folder::new(
            var.ty,
            plan::Aggregate {
                argument: placed(call.argument, &input.columns),
                order: placed_keys(call.order, &input.columns),
                ..call
            },
        )
    };
    let (folders, memory) = (
        calls.into_iter().map(folder).collect(),
        Reservation::new("grouping"),
    );
    Input {
        step: Box::new(Aggregate {
            input,
            keys,
            folders,
            sizes: Vec::new(),
            groups: None,
            put_out: 0,
            memory,
        }),
        columns,
    }
}

impl Aggregate {
    fn consume(&mut self, context: &mut Context<'_>) -> Result<VecDeque<Batch>> {
        let (mut known, mut groups, mut key_bytes) = (Keys::default(), VecDeque::new(), 0);
        while let Some(batch) = self.input.next(context)? {
            let keys = Batch {
                rows: batch.rows,
                columns: self
                    .keys
                    .iter()
                    .map(|key| key.eval(&batch))
                    .collect::<Result<_>>()?,
            };
            let (numbers, new) = known.insert(&keys.columns, batch.rows);
            if !new.is_empty() {
                let new = keys.take(&new).compact();
                key_bytes += new.size();
                groups.push_back(new);
            }
            self.sizes.resize(known.count(), 0);
            match &mut self.sizes[..] {
                [only] => *only += batch.rows as u64,
                sizes => numbers.iter().for_each(|group| sizes[*group as usize] += 1),
            }
            for folder in &mut self.folders {
                folder.add(&batch, &numbers, known.count())?;
            }
            check_rows(known.count())?;
            let bytes = key_bytes
                + known.size()
                + self.sizes.len() * 8
                + self.folders.iter().map(Folder::size).sum::<usize>();
            self.memory.resize(context.budget, bytes)?;
        }
        if self.keys.is_empty() && groups.is_empty() {
            self.sizes.push(0);
            groups.push_back(Batch {
                rows: 1,
                columns: Vec::new(),
            });
        }
        self.folders
            .iter_mut()
            .try_for_each(|folder| folder.end(self.sizes.len()))?;
        Ok(groups)
    }
}

impl Step for Aggregate {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        if self.groups.is_none() {
            self.groups = Some(self.consume(context)?);
        }
        let Some(mut batch) = self.groups.as_mut().and_then(VecDeque::pop_front) else {
            (self.folders, self.sizes, self.memory) =
                (Vec::new(), Vec::new(), Reservation::new("grouping"));
            return Ok(None);
        };
        let groups = self.put_out..self.put_out + batch.rows;
        self.put_out = groups.end;
        for folder in &mut self.folders {
            batch
                .columns
                .push(folder.results(groups.clone(), &self.sizes)?);
        }
        Ok(Some(batch))
    }

    fn restrict(&mut self, column: usize, keys: &Arc<KeySet>) {
        if let Some(column) = self.keys.get(column).and_then(Expr::column) {
            self.input.step.restrict(column, keys);
        }
    }
}
