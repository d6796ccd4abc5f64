use crate::{Catalog, File, Inserted, Key, Step, Transaction};
use holdfast_sql::{Name, Result};
use std::sync::Arc;

/// An uncommitted transaction. Its changes are visible only to itself.
#[derive(Clone, Debug, Default)]
pub struct Draft {
    catalog: Catalog,
    transaction: Transaction,
}

impl Draft {
    /// Starts a transaction on a snapshot of the catalog.
    pub fn new(catalog: Catalog) -> Draft {
        Draft {
            catalog,
            transaction: Transaction::default(),
        }
    }

    /// Returns the catalog, including the uncommitted changes.
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// Returns whether the transaction has made no changes.
    pub fn is_empty(&self) -> bool {
        self.transaction.steps.is_empty()
    }

    /// Returns whether the transaction has changed this table. Such a table is not refreshed from a newer snapshot.
    pub fn has_changed(&self, name: &Name) -> bool {
        self.transaction.seen.iter().any(|seen| seen.name == *name)
    }

    /// Returns the uploads that the transaction references.
    pub fn uploads(&self) -> &[u128] {
        &self.transaction.uploads
    }

    /// Returns the estimated memory used by the transaction's buffered rows.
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
        // The steps hold a second copy of the rows, as values.
        own.filter(|part| part.file().is_none())
            .map(|part| 4 * part.size())
            .sum()
    }

    /// Switches to a newer snapshot for the tables that the transaction has not changed.
    pub fn refresh(&mut self, mut newer: Catalog) {
        for seen in &self.transaction.seen {
            match self.catalog.tables.get(&seen.name) {
                Some(table) => newer.tables.insert(seen.name.clone(), table.clone()),
                None => newer.tables.remove(&seen.name),
            };
        }
        self.catalog = newer;
    }

    /// Applies a step and adds it to the transaction. A failed step is not added.
    pub fn step(&mut self, step: Step) -> Result<()> {
        self.step_with(step, None)
    }

    /// Makes the transaction conflict with a concurrent change to the definition of a table.
    pub fn observe(&mut self, name: &Name) {
        if !self.has_changed(name) {
            self.transaction.seen.push(self.catalog.seen(name));
        }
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
        let mut single = Transaction {
            steps: vec![step],
            ..Transaction::default()
        };
        self.catalog.commit(&single, 0, &|_| file.clone())?;
        self.transaction.seen.extend(seen);
        match (self.transaction.steps.last_mut(), single.steps.remove(0)) {
            (
                Some(Step::Insert(table, Inserted::Rows(rows))),
                Step::Insert(same, Inserted::Rows(more)),
            ) if *table == same => rows.extend(more),
            (_, step) => self.transaction.steps.push(step),
        }
        Ok(())
    }

    /// Returns the transaction to commit. `rows` is the row count to report to the client.
    pub fn finish(self, key: Option<Key>, rows: u64) -> Transaction {
        Transaction {
            key,
            rows,
            ..self.transaction
        }
    }
}
