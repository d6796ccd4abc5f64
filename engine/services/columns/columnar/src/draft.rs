use crate::{Catalog, File, Inserted, Key, Step, Transaction};
use holdfast_sql::{Name, Result};
use std::sync::Arc;

/// A transaction that is not yet committed. It sees its own changes, and nobody else does.
#[derive(Clone, Debug, Default)]
pub struct Draft {
    catalog: Catalog,
    transaction: Transaction,
}

impl Draft {
    /// Begins with these tables.
    pub fn new(catalog: Catalog) -> Draft {
        Draft {
            catalog,
            transaction: Transaction::default(),
        }
    }

    /// The tables with its changes.
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// True if it has changed nothing.
    pub fn is_empty(&self) -> bool {
        self.transaction.steps.is_empty()
    }

    /// True if it has changed the table of this name, so that a newer state would not show in it.
    pub fn has_changed(&self, name: &Name) -> bool {
        self.transaction.seen.iter().any(|seen| seen.name == *name)
    }

    /// The uploads that wait for it.
    pub fn uploads(&self) -> &[u128] {
        &self.transaction.uploads
    }

    /// The memory of the rows that it holds.
    pub fn size(&self) -> usize {
        let tables = self.transaction.seen.iter().filter_map(|seen| {
            self.catalog
                .tables
                .get(&seen.name)
                .map(|table| (table, seen.table.map_or(0, |(.., next_row)| next_row)))
        });
        let own = tables.flat_map(|(table, first)| {
            table
                .parts
                .iter()
                .rev()
                .take_while(move |part| part.ids.end > first)
        });
        // The steps have the rows once more, as values.
        own.filter(|part| part.file().is_none())
            .map(|part| 4 * part.size())
            .sum()
    }

    /// Takes a newer state of the tables that it has not changed.
    pub fn refresh(&mut self, mut newer: Catalog) {
        for seen in &self.transaction.seen {
            match self.catalog.tables.get(&seen.name) {
                Some(table) => newer.tables.insert(seen.name.clone(), table.clone()),
                None => newer.tables.remove(&seen.name),
            };
        }
        self.catalog = newer;
    }

    /// Adds a step, unless it fails.
    pub fn step(&mut self, step: Step) -> Result<()> {
        self.step_with(step, None)
    }

    /// Adds the rows of an upload to a table.
    pub fn insert_files(
        &mut self,
        table: &Name,
        upload: u128,
        files: Vec<Arc<File>>,
    ) -> Result<()> {
        self.transaction.uploads.push(upload);
        files.into_iter().try_for_each(|file| {
            self.step_with(
                Step::Insert(table.clone(), Inserted::File(file.name)),
                Some(file),
            )
        })
    }

    fn step_with(&mut self, step: Step, file: Option<Arc<File>>) -> Result<()> {
        let is_new = |name: &&Name| !self.transaction.seen.iter().any(|seen| seen.name == **name);
        let seen: Vec<_> = step
            .names()
            .into_iter()
            .filter(is_new)
            .map(|name| self.catalog.seen(name))
            .collect();
        let mut alone = Transaction {
            steps: vec![step],
            ..Transaction::default()
        };
        self.catalog.commit(&alone, 0, &|_| file.clone(), None)?;
        self.transaction.seen.extend(seen);
        match (self.transaction.steps.last_mut(), alone.steps.remove(0)) {
            (
                Some(Step::Insert(table, Inserted::Rows(rows))),
                Step::Insert(same, Inserted::Rows(more)),
            ) if *table == same => rows.extend(more),
            (_, step) => self.transaction.steps.push(step),
        }
        Ok(())
    }

    /// Returns the transaction to commit. Its client is told of so many rows.
    pub fn finish(self, key: Option<Key>, rows: u64) -> Transaction {
        Transaction {
            key,
            rows,
            ..self.transaction
        }
    }
}
