//! The catalog of tables, and how transactions are applied to it.

use crate::{
    Done, File, Inserted, Key, Seen, Step, Table, Transaction, Version,
    table::{Data, Part},
};
use holdfast_planted::planted;
use holdfast_sql::{
    Batch, Condition, Error, ErrorKind, FileName, Name, Result, statement::suggestion,
};
use imbl::{OrdMap, Vector};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};

const MAX_TABLES: usize = 10_000;

/// A snapshot of all tables at one log index.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Catalog {
    pub(crate) tables: OrdMap<Name, Table>,
    pub(crate) last_id: u64,
    pub(crate) keys: OrdMap<String, (u128, Done)>,
    /// The idempotency keys with their commit times, oldest first.
    pub(crate) key_times: Vector<(i64, String)>,
}

/// Looks up the files that a transaction references.
pub type FindFile<'a> = &'a dyn Fn(FileName) -> Option<Arc<File>>;

pub(crate) fn conflict(name: &Name, description: &str) -> Error {
    ErrorKind::Conflict.because(format!(
        "a concurrent transaction {description} table {name}; retry the transaction"
    ))
}

impl Catalog {
    /// Removes the tables whose name `keep` rejects.
    pub fn retain(&mut self, keep: impl Fn(&Name) -> bool) {
        let tables = self.tables.iter().filter(|(name, _)| keep(name));
        self.tables = tables
            .map(|(name, table)| (name.clone(), table.clone()))
            .collect();
    }

    /// Returns the tables, ordered by name.
    pub fn tables(&self) -> impl Iterator<Item = (&Name, &Table)> {
        self.tables.iter()
    }

    /// Returns the table with exactly this name.
    pub fn get(&self, name: &Name) -> Option<&Table> {
        self.tables.get(name)
    }

    /// Looks up a table by its schema-qualified name. An exact match wins; otherwise a unique case-insensitive match is
    /// used.
    pub fn lookup(&self, name: &Name) -> Option<(&Name, &Table)> {
        let is_alike = |left: &str, other: &str| {
            if left.is_ascii() && other.is_ascii() {
                left.eq_ignore_ascii_case(other)
            } else {
                left.to_lowercase() == other.to_lowercase()
            }
        };
        let mut alike = self.tables().filter(|(other, _)| {
            is_alike(&other.table, &name.table) && is_alike(&other.schema, &name.schema)
        });
        self.tables
            .get_key_value(name)
            .or_else(|| alike.next().filter(|_| alike.next().is_none()))
    }

    /// Like [`lookup`](Self::lookup), but returns an error that suggests a similar name.
    pub fn find(&self, name: &Name) -> Result<(&Name, &Table)> {
        self.lookup(name).ok_or_else(|| {
            let others = self
                .tables
                .keys()
                .filter(|other| other.schema == name.schema)
                .map(|other| other.table.as_str());
            ErrorKind::NoTable.because(format!(
                "table {name} does not exist{}",
                suggestion(others, &name.table)
            ))
        })
    }

    /// Returns the views that need a relation.
    pub fn dependents<'a>(&'a self, name: &'a Name) -> impl Iterator<Item = (&'a Name, &'a Table)> {
        self.tables().filter(move |(_, table)| {
            table
                .schema()
                .details
                .view
                .as_ref()
                .is_some_and(|view| view.dependencies().any(|own| own == name))
        })
    }

    /// Returns the result of an earlier request with this idempotency key, if any.
    pub fn replay(&self, key: &Key) -> Result<Option<Done>> {
        match self.keys.get(&key.name) {
            Some((fingerprint, _)) if *fingerprint != key.fingerprint => Err(ErrorKind::KeyReused
                .because(format!(
                    "idempotency key {} was already used for a different request",
                    key.name
                ))),
            known => Ok(known.map(|(_, done)| Done {
                is_replayed: true,
                ..*done
            })),
        }
    }

    pub(crate) fn seen(&self, name: &Name) -> Seen {
        Seen {
            name: name.clone(),
            table: self
                .tables
                .get(name)
                .map(|table| (table.id, table.version().number, table.version().next_row)),
        }
    }

    pub(crate) fn for_each_table(&mut self, mut change: impl FnMut(&mut Table)) {
        for name in self.tables.keys().cloned().collect::<Vec<_>>() {
            change(self.tables.get_mut(&name).expect("it was listed"));
        }
    }

    /// Applies a transaction atomically. On failure, no table changes.
    pub fn commit(
        &mut self,
        transaction: &Transaction,
        now: i64,
        files: FindFile<'_>,
    ) -> Result<Done> {
        if let Some(done) = transaction
            .key
            .as_ref()
            .map(|key| self.replay(key))
            .transpose()?
            .flatten()
        {
            return Ok(done);
        }
        let mut bases = Vec::new();
        for Seen { name, table: seen } in &transaction.seen {
            match (self.tables.get(name), *seen) {
                (None, None) => {}
                (Some(table), Some((id, version, next_row))) if table.id == id => {
                    if table
                        .schemas
                        .last()
                        .is_some_and(|(since, _)| *since > version)
                    {
                        return Err(conflict(name, "altered"));
                    }
                    bases.push(Base {
                        id,
                        version,
                        next_row,
                        added: table.version().next_row - next_row,
                        newest: table.version().number,
                        oldest: table.versions[0].number,
                    });
                }
                _ => return Err(conflict(name, "created or dropped")),
            }
        }
        let mut change = Change {
            catalog: self.clone(),
            now,
            files,
            bases,
            begun: BTreeSet::new(),
        };
        let version = transaction
            .steps
            .iter()
            .try_fold(0, |_, step| change.step(step));
        if version.is_ok() || planted!("half-committed") {
            *self = change.catalog;
        }
        let done = Done {
            version: version?,
            rows: transaction.rows,
            is_replayed: false,
        };
        for seen in &transaction.seen {
            self.tables
                .get_mut(&seen.name)
                .into_iter()
                .for_each(|table| table.expire(now));
        }
        if let Some(key) = &transaction.key {
            self.keys.insert(key.name.clone(), (key.fingerprint, done));
            self.key_times.push_back((now, key.name.clone()));
        }
        Ok(done)
    }
}

/// The state of a table in a transaction's snapshot, and the changes committed since.
struct Base {
    id: u64,
    version: u64,
    next_row: u64,
    /// The number of rows that concurrent transactions have added.
    added: u64,
    /// The oldest and the newest version of the table before the transaction is applied.
    oldest: u64,
    newest: u64,
}

/// A transaction that is being applied.
struct Change<'a> {
    catalog: Catalog,
    now: i64,
    files: FindFile<'a>,
    bases: Vec<Base>,
    /// The ids of the tables for which this transaction has already created a version.
    begun: BTreeSet<u64>,
}

impl Change<'_> {
    fn add(&mut self, name: &Name, table: Table) -> Result<()> {
        if self.catalog.tables.len() >= MAX_TABLES {
            return Err(
                ErrorKind::Limit.because(format!("too many tables: the limit is {MAX_TABLES}"))
            );
        }
        match self.catalog.tables.insert(name.clone(), table) {
            Some(_) => Err(ErrorKind::Exists.because(format!("table {name} already exists"))),
            None => Ok(()),
        }
    }

    /// Applies one step. Returns the new version of its table.
    fn step(&mut self, step: &Step) -> Result<u64> {
        if let Step::Create(name, schema) = step {
            self.catalog.last_id += 1;
            self.begun.insert(self.catalog.last_id);
            return self
                .add(
                    name,
                    Table::new(self.catalog.last_id, schema.clone(), self.now),
                )
                .map(|()| 0);
        }
        let name = step.names()[0];
        let mut table =
            self.catalog.tables.remove(name).ok_or_else(|| {
                ErrorKind::NoTable.because(format!("table {name} does not exist"))
            })?;
        if matches!(step, Step::Drop(_) | Step::Rename(..))
            && self.catalog.dependents(name).next().is_some()
        {
            return Err(Condition::DependentObjects
                .error(format!("or rename {name}, because a view depends on it")));
        }
        if self.begun.insert(table.id) {
            let last = table.version();
            table.versions.push_back(Version {
                number: last.number + 1,
                time: self.now.max(last.time),
                ..last
            });
        }
        let version = table.version().number;
        let changed = self.change(&mut table, step);
        match step {
            Step::Drop(_) => {}
            Step::Rename(_, new) => self.add(new, table)?,
            _ => self.add(name, table)?,
        }
        changed.map(|()| version)
    }

    fn change(&self, table: &mut Table, step: &Step) -> Result<()> {
        let version = table.version().number;
        match step {
            Step::Create(..) | Step::Drop(_) | Step::Rename(..) => {}
            Step::Redefine(name, schema) => {
                let has_unseen_rows = self
                    .bases
                    .iter()
                    .any(|base| base.id == table.id && base.added > 0);
                if has_unseen_rows && schema.details.revision != table.schema().details.revision {
                    return Err(conflict(name, "inserted rows into"));
                }
                table.schemas.retain(|(since, _)| *since < version);
                table.schemas.push((version, Arc::new(schema.clone())));
            }
            Step::Insert(_, Inserted::Rows(rows)) => table.buffer(Batch::of(
                table.schema().columns.iter().map(|column| column.field.ty),
                rows,
            )),
            Step::Insert(_, Inserted::File(name)) => {
                let file = (self.files)(*name).ok_or_else(|| ErrorKind::Conflict.because("the uploaded rows expired before the transaction committed; retry the transaction"))?;
                let ids = table.take_ids(file.rows);
                table.parts.push_back(Part {
                    ids,
                    data: Data::File(file),
                });
            }
            Step::Delete(name, ids) => {
                let mut ids = ids.clone();
                if let Some(base) = self.bases.iter().find(|base| base.id == table.id) {
                    // The transaction numbered its own rows assuming no concurrent inserts, so shift those ids.
                    if !planted!("own-rows-not-renumbered") {
                        ids = ids.raised(base.next_row, base.added);
                    }
                    let mut since = table
                        .deletions
                        .iter()
                        .rev()
                        .take_while(|(version, _)| *version > base.version)
                        .filter(|(version, _)| *version <= base.newest);
                    if base.version < base.oldest
                        || since.any(|(_, other)| other.intersects(&ids))
                            && !planted!("row-deleted-twice")
                    {
                        return Err(conflict(name, "changed the same rows of"));
                    }
                }
                let newest = table.versions.back_mut().expect("a table has a version");
                newest.rows = newest.rows.saturating_sub(ids.count());
                table.deletions.push_back((version, Arc::new(ids)));
            }
        }
        Ok(())
    }
}
