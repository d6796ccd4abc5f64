//! Finds duplicate keys between concurrent transactions. Each has already checked its rows against its own snapshot.

use crate::{Catalog, Table, Transaction, catalog::conflict};
use holdfast_sql::{Files, Result, Rows, Value};
use std::{collections::BTreeSet, ops::Range};
use xxhash_rust::xxh3::xxh3_128;

/// If both sides have added more rows than this, the transaction conflicts without a comparison.
const MAX_COMPARED_ROWS: u64 = 1 << 20;

/// Checks the catalog `after` a transaction against the rows that were added between its snapshot and `before`.
pub(crate) fn check(
    transaction: &Transaction,
    before: &Catalog,
    after: &Catalog,
    files: &mut dyn Files,
) -> Result<()> {
    for seen in &transaction.seen {
        let (Some((id, _, first)), Some(old)) = (seen.table, before.tables.get(&seen.name)) else {
            continue;
        };
        let theirs = first..old.version().next_row;
        if theirs.is_empty() || old.schema().details.keys.is_empty() {
            continue;
        }
        // The transaction may have renamed the table.
        let new = after
            .tables
            .get(&seen.name)
            .into_iter()
            .chain(after.tables.values())
            .find(|table| table.id == id);
        let Some(new) = new else { continue };

        let mut sides = [theirs.clone(), theirs.end..new.version().next_row];
        sides.sort_by_key(|rows| rows.end - rows.start);
        let [fewer, more] = sides;
        for key in new
            .schema()
            .details
            .keys
            .iter()
            .filter(|_| !fewer.is_empty())
        {
            let indexes = new.schema().column_indexes(&key.columns);
            let mut known = BTreeSet::new();
            let mut is_duplicate = fewer.end - fewer.start > MAX_COMPARED_ROWS;
            if !is_duplicate {
                for_each_key(new, fewer.clone(), &indexes, files, &mut |key| {
                    known.extend([key])
                })?;
                for_each_key(new, more.clone(), &indexes, files, &mut |key| {
                    is_duplicate |= known.contains(&key)
                })?;
            }
            if is_duplicate {
                return Err(conflict(&seen.name, "may have inserted the same key into"));
            }
        }
    }
    Ok(())
}

/// Passes on a hash of each non-null key in the rows with these ids.
fn for_each_key(
    table: &Table,
    ids: Range<u64>,
    indexes: &[usize],
    files: &mut dyn Files,
    take: &mut dyn FnMut(u128),
) -> Result<()> {
    let view = table.rows_in(ids)?;
    for row_group in 0..view.row_groups() {
        let mask = view.visible(files, row_group)?;
        let columns = indexes
            .iter()
            .map(|at| view.read(files, row_group, *at, mask.as_ref()));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        for row in
            (0..columns[0].len()).filter(|row| columns.iter().all(|column| !column.is_null(*row)))
        {
            let normal = |value| match value {
                Value::Float(number) if number.is_nan() => Value::Null,
                Value::Float(number) => Value::Float(number + 0.0),
                other => other.untagged(),
            };
            let key: Vec<Value> = columns
                .iter()
                .map(|column| normal(column.get(row)))
                .collect();
            take(xxh3_128(&postcard::to_vec(&key).expect("values encode")));
        }
    }
    Ok(())
}
