//! Merges adjacent parts into one sorted file, and drops the rows and columns that no retained version uses.

use crate::{
    Catalog, Column, Ids, Sizes, Table,
    packer::sorted_file,
    table::{Part, ROW},
    view::View,
};
use holdfast_planted::planted;
use holdfast_sql::{Batch, Files, Result, Rows};
use std::{collections::BTreeMap, ops::Range, sync::Arc};

/// The policy that decides when files are rewritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MergePolicy {
    /// Merge when the gain is large enough. Each row is then rewritten only a few times in total.
    Usual,
    /// Merge the table with this id whenever there is any gain.
    Optimize(u64),
}

/// A planned merge. It runs concurrently with the store, and keeps its input files on disk.
#[derive(Debug)]
pub struct Merge {
    table: u64,
    parts: Vec<Part>,
    columns: Vec<Column>,
    sort_by: Vec<u32>,
    dropped: Arc<Ids>,
    sizes: Sizes,
}

/// The result of a merge, for [`Store::finish_merge`](crate::Store::finish_merge).
#[derive(Debug)]
pub struct Merged {
    pub(crate) table: u64,
    pub(crate) parts: Vec<Part>,
    pub(crate) dropped: Arc<Ids>,
    /// The new file, or `None` if no rows remain.
    pub(crate) file: Option<Vec<u8>>,
}

impl Merge {
    /// Plans the next merge, if one is due.
    pub fn plan(catalog: &Catalog, policy: MergePolicy, sizes: Sizes) -> Option<Merge> {
        let mut tables = catalog.tables.values().filter(|table| {
            policy == MergePolicy::Usual || policy == MergePolicy::Optimize(table.id)
        });
        tables.find_map(|table| Some(Merge::of(table, choose(table, policy, sizes)?, sizes)))
    }

    pub(crate) fn of(table: &Table, indexes: Range<usize>, sizes: Sizes) -> Merge {
        let parts: Vec<Part> = indexes.map(|index| table.parts[index].clone()).collect();
        let oldest = if planted!("versions-merged-away") {
            table.version()
        } else {
            table.versions[0]
        };
        let dropped = Arc::new(
            table
                .deleted(oldest.number)
                .within(parts[0].ids.start..parts[parts.len() - 1].ids.end)
                .collect(),
        );
        let columns: BTreeMap<u32, &Column> = table
            .schemas
            .iter()
            .flat_map(|(_, schema)| &schema.columns)
            .map(|column| (column.id, column))
            .collect();
        Merge {
            table: table.id,
            parts,
            columns: columns.into_values().cloned().collect(),
            sort_by: table.schema().sort_by.clone(),
            dropped,
            sizes,
        }
    }

    /// Reads the parts, and writes the new file into memory.
    pub fn run(self, files: &mut dyn Files) -> Result<Merged> {
        let ids: Vec<u32> = self
            .columns
            .iter()
            .map(|column| column.id)
            .chain([ROW])
            .collect();
        let view = View::new(self.columns, &self.parts, u64::MAX, self.dropped.clone())?;
        let batches = (0..view.row_groups())
            .map(|row_group| view.batch(files, row_group))
            .collect::<Result<Vec<_>>>()?;
        let has_rows = batches.iter().any(|batch| batch.rows > 0);
        let file = has_rows
            .then(|| sorted_file(&ids, &Batch::concat(batches), &self.sort_by, self.sizes))
            .transpose()?;
        Ok(Merged {
            table: self.table,
            parts: self.parts,
            dropped: self.dropped,
            file,
        })
    }
}

/// Returns the index range of the parts to merge next.
fn choose(table: &Table, policy: MergePolicy, sizes: Sizes) -> Option<Range<usize>> {
    let dropped = table.deleted(table.versions[0].number);
    let is_eager = policy != MergePolicy::Usual;
    let files: Vec<_> = table
        .parts
        .iter()
        .map(|part| part.file().filter(|file| file.corruption.is_none()))
        .collect();
    for (first, part) in table.parts.iter().enumerate() {
        let mut total = 0;
        let mut largest = 0;
        let mut best = None;
        for (count, file) in (1..).zip(files[first..].iter().map_while(|file| *file)) {
            total += file.size;
            largest = largest.max(file.size);
            if total > sizes.part_bytes {
                break;
            }
            // The largest part must grow by at least half, to limit write amplification.
            let pays =
                largest * 3 <= total * 2 && (count >= sizes.fan || total * 2 > sizes.part_bytes);
            best = if pays || is_eager && count > 1 {
                Some(first..first + count)
            } else {
                best
            };
        }
        let dead: u64 = dropped
            .within(part.ids.clone())
            .map(|range| range.end - range.start)
            .sum();
        let is_wasteful = dead > 0
            && part.file().is_some_and(|file| {
                (is_eager || dead * 4 >= file.rows)
                    && (file.corruption.is_none() || dead == part.ids.end - part.ids.start)
            });
        if best.is_some() || is_wasteful {
            return best.or(Some(first..first + 1));
        }
    }
    None
}
