//! Temporary tables, which one session keeps in memory.

use crate::{Catalog, Step, Transaction, table::Part};
use holdfast_sql::{Batch, Name, Result};

/// The ids of temporary tables follow this one.
const FIRST_ID: u64 = 8_000_000;

/// A session's temporary tables. A copy is a cheap snapshot.
#[derive(Clone, Debug)]
pub struct Temporary(Catalog);

impl Default for Temporary {
    fn default() -> Temporary {
        Temporary(Catalog {
            last_id: FIRST_ID,
            ..Catalog::default()
        })
    }
}

impl Temporary {
    /// The schema of temporary tables.
    pub const SCHEMA: &str = "pg_temp";

    /// Returns the tables.
    pub fn catalog(&self) -> &Catalog {
        &self.0
    }

    /// Returns a catalog with these tables added.
    pub fn over(&self, mut catalog: Catalog) -> Catalog {
        catalog.tables.extend(self.0.tables.clone());
        catalog
    }

    /// Applies a step. No earlier version is retained.
    pub fn step(&mut self, step: Step) -> Result<()> {
        let name = step.names()[0].clone();
        self.0.commit(
            &Transaction {
                steps: vec![step],
                ..Transaction::default()
            },
            0,
            &|_| None,
        )?;
        if let Some(table) = self.0.tables.get_mut(&name) {
            table.expire(i64::MAX);
            table.bury();
            let buried = &table.buried;
            table
                .parts
                .retain(|part| buried.within(part.ids.clone()).next() != Some(part.ids.clone()));
        }
        Ok(())
    }

    /// Adds rows to a table.
    pub fn append(&mut self, name: &Name, rows: Batch) {
        if let Some(table) = self.0.tables.get_mut(name) {
            table.buffer(rows);
        }
    }

    /// Returns the memory that the rows use.
    pub fn size(&self) -> usize {
        self.0
            .tables
            .values()
            .flat_map(|table| &table.parts)
            .map(Part::size)
            .sum()
    }
}
