//! One version of a table, as queries read it.

use crate::{Column, Ids, Schema, Table, table::Part};
use holdfast_sql::{
    self as sql, Array, Bitmap, ErrorKind, Files, Moment, Name, Result, Rows, Subtype, Value, Zone,
    bits,
};
use std::{
    ops::Range,
    sync::{Arc, OnceLock},
};

/// The largest bitmap of a part's ids, relative to its rows. Merges of a table with many deletions leave wide gaps.
const MAX_BITS_PER_ROW: u64 = 64;
/// The maximum number of row groups of a table whose keys have fingerprints, which take 128 MiB per column.
const MAX_FINGERPRINTED_ROW_GROUPS: usize = 512;

#[derive(Debug)]
pub(crate) struct View {
    /// The columns. The last one holds the row ids.
    columns: Vec<Column>,
    row_groups: Vec<RowGroup>,
    next_row: u64,
    deleted: Arc<Ids>,
    /// The subtypes of the leading columns.
    subtypes: Vec<Subtype>,
    /// The ids of the columns that belong to a key.
    key_columns: Vec<u32>,
}

#[derive(Debug)]
struct RowGroup {
    part: Part,
    /// Its index in the part.
    group: usize,
    /// A bit for each id of the part. Its row groups share it, because in a sorted part each has ids from the whole range.
    visible: Arc<OnceLock<Bitmap>>,
}

impl View {
    /// Creates a view of the rows in these parts that have ids below `next_row` and are not deleted.
    pub fn new<'a>(
        mut columns: Vec<Column>,
        parts: impl IntoIterator<Item = &'a Part>,
        next_row: u64,
        deleted: Arc<Ids>,
    ) -> Result<View> {
        columns.push(Column::row());
        let mut row_groups = Vec::new();
        for part in parts
            .into_iter()
            .take_while(|part| part.ids.start < next_row)
        {
            if deleted.within(part.ids.clone()).next() == Some(part.ids.clone()) {
                continue;
            }
            if let Some(corruption) = part.file().and_then(|file| file.corruption.as_ref()) {
                return Err(ErrorKind::Storage.because(corruption));
            }
            let visible = Arc::default();
            row_groups.extend((0..part.groups()).map(|group| RowGroup {
                part: part.clone(),
                group,
                visible: Arc::clone(&visible),
            }));
        }
        Ok(View {
            columns,
            row_groups,
            next_row,
            deleted,
            subtypes: Vec::new(),
            key_columns: Vec::new(),
        })
    }

    fn into_table(self, name: &Name, schema: &Schema) -> sql::Table {
        let subtypes = schema
            .columns
            .iter()
            .map(|column| schema.type_of(column).subtype)
            .collect();
        let fields = self
            .columns
            .iter()
            .map(|column| column.field.clone())
            .collect();
        let keys = schema.details.keys.iter();
        let key_columns = keys.flat_map(|key| key.columns.iter().copied()).collect();
        sql::Table {
            name: name.to_string(),
            fields,
            hidden: 1,
            rows: Arc::new(View {
                subtypes,
                key_columns,
                ..self
            }),
        }
    }

    /// Reads all columns of a row group.
    pub fn batch(&self, files: &mut dyn Files, row_group: usize) -> Result<sql::Batch> {
        let mask = self.visible(files, row_group)?;
        let columns: Vec<Array> = (0..self.columns.len())
            .map(|column| self.read(files, row_group, column, mask.as_ref()))
            .collect::<Result<_>>()?;
        Ok(sql::Batch {
            rows: columns[0].len(),
            columns,
        })
    }
}

impl Rows for View {
    fn row_groups(&self) -> usize {
        self.row_groups.len()
    }

    fn rows(&self, row_group: usize) -> usize {
        let RowGroup { part, group, .. } = &self.row_groups[row_group];
        part.rows(*group).len()
    }

    fn subtype(&self, column: usize) -> Subtype {
        self.subtypes.get(column).copied().unwrap_or_default()
    }

    fn zone(&self, row_group: usize, column: usize) -> Option<Zone> {
        let RowGroup { part, group, .. } = &self.row_groups[row_group];
        Some(part.zone(*group, &self.columns[column]))
    }

    fn may_contain(
        &self,
        files: &mut dyn Files,
        row_group: usize,
        column: usize,
        values: &[Value],
    ) -> Result<bool> {
        let RowGroup { part, group, .. } = &self.row_groups[row_group];
        let column = &self.columns[column];
        let zone = part.zone(*group, column);
        // An unknown upper bound is null, which sorts above all values.
        let values = &values[values.partition_point(|value| *value < zone.min)..];
        let values = &values[..values.partition_point(|value| *value <= zone.max)];
        if !values.is_empty()
            && row_group < MAX_FINGERPRINTED_ROW_GROUPS
            && self.key_columns.contains(&column.id)
            && let Some(file) = part.file()
            && let Some(index) = file.column_index(column.id)
        {
            let fingerprints = file.fingerprints(files, *group, index)?;
            return Ok(values.iter().any(|value| fingerprints.may_contain(value)));
        }
        Ok(!values.is_empty())
    }

    fn visible(&self, files: &mut dyn Files, row_group: usize) -> Result<Option<Bitmap>> {
        let RowGroup {
            part,
            group,
            visible,
        } = &self.row_groups[row_group];
        let numbers = &self.columns[self.columns.len() - 1];
        let zone = part.zone(*group, numbers);
        let span = zone.min.int() as u64..zone.max.int() as u64 + 1;
        if span.end <= self.next_row && self.deleted.within(span.clone()).next().is_none() {
            return Ok(None);
        }
        if part.has_consecutive_ids() {
            return Ok(Some(self.deleted.complement(span, self.next_row)));
        }

        let Array::Int(ids) = part.read(files, *group, numbers, None)? else {
            unreachable!("row ids are integers");
        };
        let rows = part.rows(part.groups() - 1).end as u64;
        if part.ids.end - part.ids.start > MAX_BITS_PER_ROW * rows {
            return Ok(Some(bits(ids.values(), |id| {
                (*id as u64) < self.next_row && !self.deleted.contains(*id as u64)
            })));
        }
        let visible =
            visible.get_or_init(|| self.deleted.complement(part.ids.clone(), self.next_row));
        Ok(Some(bits(ids.values(), |id| {
            visible.get_bit((*id as u64 - part.ids.start) as usize)
        })))
    }

    fn read(
        &self,
        files: &mut dyn Files,
        row_group: usize,
        column: usize,
        mask: Option<&Bitmap>,
    ) -> Result<Array> {
        let RowGroup { part, group, .. } = &self.row_groups[row_group];
        part.read(files, *group, &self.columns[column], mask)
    }
}

impl Table {
    pub(crate) fn view_at(&self, moment: Option<Moment>) -> Result<View> {
        let version = moment.map_or(Ok(self.version()), |moment| self.find(moment))?;
        View::new(
            self.schema_at(version.number).columns.clone(),
            &self.parts,
            version.next_row,
            self.deleted(version.number),
        )
    }

    /// Returns the current rows that have these ids.
    pub(crate) fn rows_in(&self, ids: Range<u64>) -> Result<View> {
        let version = self.version();
        let earlier = (ids.start > 0).then_some(0..ids.start);
        let deleted = self
            .deleted(version.number)
            .ranges()
            .chain(earlier)
            .collect();
        View::new(
            self.schema().columns.clone(),
            &self.parts,
            ids.end.min(version.next_row),
            Arc::new(deleted),
        )
    }

    /// Returns the table for a query, at its current version or at an earlier one.
    pub fn view(&self, name: &Name, moment: Option<Moment>) -> Result<sql::Table> {
        let at_table = |error: sql::Error| error.at(format!("table {name}"));
        let version = moment
            .map_or(Ok(self.version()), |moment| self.find(moment))
            .map_err(at_table)?;
        Ok(self
            .view_at(moment)
            .map_err(at_table)?
            .into_table(name, self.schema_at(version.number)))
    }

    /// Returns the current rows whose ids are at least `first_row`, for a query.
    pub fn view_since(&self, name: &Name, first_row: u64) -> Result<sql::Table> {
        Ok(self
            .rows_in(first_row..u64::MAX)?
            .into_table(name, self.schema()))
    }
}
