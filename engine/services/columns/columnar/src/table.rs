//! A table: its versions, which are the same on all replicas, and the parts in which this replica stores its rows.

use crate::{Details, File, Ids, file::zone_of};
use holdfast_planted::planted;
use holdfast_sql::{
    Array, Batch, Bitmap, ErrorKind, Field, Files, Moment, Result, Type, Value, Zone, quote,
    statement::{find_name, suggestion},
    time::DAY,
};
use imbl::Vector;
use serde::{Deserialize, Serialize};
use std::{
    ops::Range,
    sync::{Arc, Mutex, Weak},
};

/// The maximum number of retained versions of a table, regardless of their age.
const MAX_VERSIONS: usize = 100_000;
/// The maximum number of columns in a table.
const MAX_COLUMNS: usize = 1600;
/// The maximum number of rows in an in-memory part.
const MAX_BUFFERED_ROWS: usize = 1 << 16;
/// The id of the hidden row id column.
pub(crate) const ROW: u32 = 0;

/// A column of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Column {
    /// The id that identifies the column in files, so that it can be renamed.
    pub id: u32,
    /// Its name and type.
    pub field: Field,
    /// The SQL expression for the default value in new rows.
    pub default: Option<String>,
    /// The value in rows that were inserted before the column was added.
    pub missing: Value,
}

/// The definition of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schema {
    /// The columns.
    pub columns: Vec<Column>,
    /// The ids of the columns by which each file is sorted.
    pub sort_by: Vec<u32>,
    /// The time for which a version is retained after it is superseded, in microseconds.
    pub history: i64,
    pub(crate) last_id: u32,
    /// The rest of the definition.
    pub details: Details,
}

impl Default for Schema {
    fn default() -> Schema {
        Schema {
            columns: Vec::new(),
            sort_by: Vec::new(),
            history: DAY,
            last_id: ROW,
            details: Details::default(),
        }
    }
}

impl Schema {
    /// The name of the hidden row id column.
    pub const ROW_NAME: &str = "_row";

    /// Returns the index of a column.
    pub fn find(&self, name: &str) -> Result<usize> {
        let names = || self.columns.iter().map(|column| column.field.name.as_str());
        find_name(names(), name).ok_or_else(|| {
            ErrorKind::NoColumn.because(format!(
                "column {} does not exist{}",
                quote(name),
                suggestion(names(), name)
            ))
        })
    }

    /// Checks that a name is valid for a new column and not already in use.
    pub fn check_name(&self, name: &str) -> Result<()> {
        match name == Self::ROW_NAME || self.columns.iter().any(|column| column.field.name == name)
        {
            true => {
                Err(ErrorKind::Exists.because(format!("column {} already exists", quote(name))))
            }
            false if name.is_empty() || name.len() > 255 || name.contains('\0') => {
                Err(ErrorKind::Invalid
                    .because("a column name must be 1 to 255 bytes long and contain no NUL bytes"))
            }
            false => Ok(()),
        }
    }

    /// Adds a column.
    pub fn add(&mut self, field: Field, default: Option<String>, missing: Value) -> Result<()> {
        self.check_name(&field.name)?;
        if self.columns.len() == MAX_COLUMNS {
            return Err(
                ErrorKind::Limit.because(format!("a table can have at most {MAX_COLUMNS} columns"))
            );
        }
        if planted!("column-id-reused") {
            self.last_id = self
                .columns
                .iter()
                .map(|column| column.id)
                .max()
                .unwrap_or(ROW);
        }
        self.last_id += 1;
        self.columns.push(Column {
            id: self.last_id,
            field,
            default,
            missing,
        });
        Ok(())
    }

    /// Returns the names of the columns by which files are sorted.
    pub fn sorting_key(&self) -> Vec<String> {
        let columns = self
            .sort_by
            .iter()
            .filter_map(|id| self.columns.iter().find(|column| column.id == *id));
        columns.map(|column| column.field.name.clone()).collect()
    }

    /// Returns the names and types of the columns.
    pub fn fields(&self) -> Vec<Field> {
        self.columns
            .iter()
            .map(|column| column.field.clone())
            .collect()
    }
}

/// A version of a table. Each transaction that changes the table creates one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// The version number, starting at 0.
    pub number: u64,
    /// The time of its transaction, in microseconds since 1970.
    pub time: i64,
    /// The number of rows in this version.
    pub rows: u64,
    /// The next row id to assign. All rows in this version have lower ids.
    pub next_row: u64,
}

/// A table.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Table {
    /// A unique id that is never reused.
    pub id: u64,
    /// The retained versions, oldest first.
    pub(crate) versions: Vector<Version>,
    /// The schemas of the retained versions, each with the first version that uses it.
    pub(crate) schemas: Vec<(u64, Arc<Schema>)>,
    /// The deleted row ids, with the version that deleted them.
    pub(crate) deletions: Vector<(u64, Arc<Ids>)>,
    /// Rows that are deleted in every retained version but still present in this replica's files.
    pub(crate) buried: Arc<Ids>,
    /// The parts, in row id order.
    #[serde(skip)]
    pub(crate) parts: Vector<Part>,
    /// The last union of all deletions. Clones share it.
    #[serde(skip)]
    merged_deletions: Arc<Mutex<Option<MergedDeletions>>>,
}

/// The union of a table's buried rows and its first `count` deletions.
#[derive(Clone, Debug)]
struct MergedDeletions {
    buried: Weak<Ids>,
    count: usize,
    /// The last of those deletions. They are only appended, so it identifies them all.
    last: Weak<Ids>,
    ids: Arc<Ids>,
}

/// The rows in a contiguous range of row ids.
#[derive(Clone, Debug)]
pub(crate) struct Part {
    /// The range of row ids. Unless the data has a row id column, the rows have exactly these ids, in order.
    pub ids: Range<u64>,
    pub data: Data,
}

#[derive(Clone, Debug)]
pub(crate) enum Data {
    File(Arc<File>),
    /// Buffered rows, which are durable only in the log.
    Memory(Arc<Buffered>),
}

#[derive(Debug)]
pub(crate) struct Buffered {
    columns: Vec<u32>,
    pub batch: Batch,
    zones: Vec<Zone>,
}

impl Table {
    pub(crate) fn new(id: u64, schema: Schema, time: i64) -> Table {
        let versions = Vector::unit(Version {
            time,
            ..Version::default()
        });
        Table {
            id,
            versions,
            schemas: vec![(0, Arc::new(schema))],
            deletions: Vector::new(),
            buried: Arc::default(),
            parts: Vector::new(),
            merged_deletions: Arc::default(),
        }
    }

    /// Returns the newest version.
    pub fn version(&self) -> Version {
        *self.versions.back().expect("a table has a version")
    }

    /// Returns the retained versions, oldest first.
    pub fn versions(&self) -> impl Iterator<Item = Version> + '_ {
        self.versions.iter().copied()
    }

    /// Returns the schema of the newest version.
    pub fn schema(&self) -> &Arc<Schema> {
        self.schema_at(u64::MAX)
    }

    /// Returns the schema of a retained version.
    pub fn schema_at(&self, version: u64) -> &Arc<Schema> {
        &self.schemas[self.schemas.partition_point(|(since, _)| *since <= version) - 1].1
    }

    /// Returns the number and total size of the table's files on this replica.
    pub fn files(&self) -> (usize, u64) {
        let files = || self.parts.iter().filter_map(Part::file);
        (files().count(), files().map(|file| file.name.length).sum())
    }

    pub(crate) fn find(&self, moment: Moment) -> Result<Version> {
        let oldest = self.versions[0];
        let newest = self.version();
        let index = match moment {
            Moment::Version(number) => number
                .checked_sub(oldest.number)
                .map(|index| index as usize),
            Moment::Time(time) => self
                .versions
                .binary_search_by(|version| version.time.cmp(&time).then(std::cmp::Ordering::Less))
                .unwrap_or_else(|index| index)
                .checked_sub(1),
        };
        index
            .and_then(|index| self.versions.get(index).copied())
            .ok_or_else(|| {
                let since = Type::TimestampTz.show(&oldest.time.into());
                ErrorKind::Version.because(format!(
                    "version not found: versions {} (created at {since}) to {} are retained",
                    oldest.number, newest.number
                ))
            })
    }

    /// Removes the versions whose retention period has ended.
    pub(crate) fn expire(&mut self, now: i64) {
        while self.versions.len() > MAX_VERSIONS
            || self
                .versions
                .get(1)
                .is_some_and(|next| next.time.saturating_add(self.schema().history) <= now)
        {
            self.versions.pop_front();
        }
        let oldest = self.versions[0].number;
        self.schemas
            .drain(..self.schemas.partition_point(|(since, _)| *since <= oldest) - 1);
    }

    /// Returns the time after which more deleted rows can be dropped from files.
    pub(crate) fn next_expiry(&self) -> Option<i64> {
        let index = self.deletions.iter().find_map(|(version, _)| {
            version
                .checked_sub(self.versions[0].number)
                .filter(|index| *index > 0)
        })?;
        Some(
            self.versions[index as usize]
                .time
                .saturating_add(self.schema().history),
        )
    }

    /// Returns the rows that are deleted as of a version but may still be in files.
    pub(crate) fn deleted(&self, version: u64) -> Arc<Ids> {
        let count = self
            .deletions
            .binary_search_by(|(deleted, _)| deleted.cmp(&version).then(std::cmp::Ordering::Less))
            .unwrap_or_else(|index| index);
        if count == 0 {
            return self.buried.clone();
        }

        let cache = || {
            self.merged_deletions
                .lock()
                .expect("no panic under this lock")
        };
        let is_same = |weak: &Weak<Ids>, ids| weak.as_ptr() == Arc::as_ptr(ids);
        let cached = cache().clone().filter(|merged| {
            merged.count <= count
                && is_same(&merged.buried, &self.buried)
                && is_same(&merged.last, &self.deletions[merged.count - 1].1)
        });
        let (merged_count, merged) = match cached {
            Some(merged) if merged.count == count => return merged.ids,
            Some(merged) => (merged.count, merged.ids),
            None => (0, self.buried.clone()),
        };

        let later = (merged_count..count).flat_map(|index| self.deletions[index].1.ranges());
        let ids: Arc<Ids> = Arc::new(merged.ranges().chain(later).collect());
        // Queries of earlier versions are rare, and must not evict the union of the current one.
        if count == self.deletions.len() {
            *cache() = Some(MergedDeletions {
                buried: Arc::downgrade(&self.buried),
                count,
                last: Arc::downgrade(&self.deletions[count - 1].1),
                ids: ids.clone(),
            });
        }
        ids
    }

    /// Moves the deletions that apply to all retained versions into `buried`.
    pub(crate) fn bury(&mut self) {
        let oldest = self.versions[0].number;
        self.buried = self.deleted(oldest);
        self.deletions = self.deletions.skip(
            self.deletions
                .iter()
                .take_while(|(version, _)| *version <= oldest)
                .count(),
        );
    }

    /// Adds rows to the newest version. In-memory batches are concatenated whenever two reach the same size, which
    /// keeps their number small.
    pub(crate) fn buffer(&mut self, mut batch: Batch) {
        let (columns, mut ids): (Vec<u32>, _) = (
            self.schema()
                .columns
                .iter()
                .map(|column| column.id)
                .collect(),
            self.take_ids(batch.rows as u64),
        );
        while let Some(Part {
            ids: before,
            data: Data::Memory(last),
        }) = self.parts.back()
            // A merge leaves a gap in the ids when it drops a file whose rows are all deleted.
            && before.end == ids.start
            && last.columns == columns
            && last.batch.rows <= batch.rows
            && last.batch.rows + batch.rows <= MAX_BUFFERED_ROWS
        {
            ids.start = before.start;
            batch = Batch::concat(vec![last.batch.clone(), batch]);
            batch.columns = batch.columns.into_iter().map(Array::repacked).collect();
            self.parts.pop_back();
        }
        let zones = batch.columns.iter().map(zone_of).collect();
        self.parts.push_back(Part {
            ids,
            data: Data::Memory(Arc::new(Buffered {
                columns,
                batch,
                zones,
            })),
        });
    }

    /// Allocates ids for new rows in the newest version.
    pub(crate) fn take_ids(&mut self, count: u64) -> Range<u64> {
        let version = self.versions.back_mut().expect("a table has a version");
        version.next_row += count;
        version.rows += count;
        version.next_row - count..version.next_row
    }
}

impl Part {
    pub fn file(&self) -> Option<&Arc<File>> {
        match &self.data {
            Data::File(file) => Some(file),
            Data::Memory(_) => None,
        }
    }

    /// Returns the in-memory size of all its rows.
    pub fn size(&self) -> usize {
        match &self.data {
            Data::File(file) => file.size,
            Data::Memory(buffered) => buffered.batch.size(),
        }
    }

    /// Returns whether the rows have exactly the part's ids, in order.
    pub fn has_consecutive_ids(&self) -> bool {
        match &self.data {
            Data::File(file) => file.column_index(ROW).is_none(),
            Data::Memory(buffered) => !buffered.columns.contains(&ROW),
        }
    }

    pub fn groups(&self) -> usize {
        self.file().map_or(1, |file| file.groups.len())
    }

    /// Returns the range of a row group's row offsets within the part.
    pub fn rows(&self, group: usize) -> Range<usize> {
        match &self.data {
            Data::File(file) => file.groups[group].rows.clone(),
            Data::Memory(buffered) => 0..buffered.batch.rows,
        }
    }

    pub fn zone(&self, group: usize, column: &Column) -> Zone {
        let stored = match &self.data {
            Data::File(file) => file
                .column_index(column.id)
                .map(|index| &file.groups[group].chunks[index].zone),
            Data::Memory(buffered) => buffered
                .columns
                .iter()
                .position(|id| *id == column.id)
                .map(|index| &buffered.zones[index]),
        };
        let id = |index: usize| Value::Int(i128::from(self.ids.start) + index as i128);
        stored.cloned().unwrap_or_else(|| match column.id {
            ROW => Zone {
                min: id(self.rows(group).start),
                max: id(self.rows(group).end - 1),
                has_nulls: false,
            },
            _ => Zone {
                min: column.missing.clone(),
                max: column.missing.clone(),
                has_nulls: column.missing.is_null(),
            },
        })
    }

    pub fn read(
        &self,
        files: &mut dyn Files,
        group: usize,
        column: &Column,
        mask: Option<&Bitmap>,
    ) -> Result<Array> {
        let rows = self.rows(group);
        let all = match &self.data {
            Data::File(file) if let Some(index) = file.column_index(column.id) => {
                return file.read(files, group, index, mask);
            }
            Data::Memory(buffered)
                if let Some(index) = buffered.columns.iter().position(|id| *id == column.id) =>
            {
                buffered.batch.columns[index].clone()
            }
            _ if column.id == ROW => Array::ints(
                rows.map(|index| (self.ids.start + index as u64) as i64)
                    .collect(),
            ),
            _ => Array::repeat(column.field.ty, &column.missing, rows.len()),
        };
        Ok(mask.map_or_else(|| all.clone(), |mask| all.filter(mask)))
    }
}

impl Column {
    /// Returns the hidden row id column.
    pub(crate) fn row() -> Column {
        Column {
            id: ROW,
            field: Field {
                name: Schema::ROW_NAME.into(),
                ty: Type::Int64,
                nullable: false,
            },
            default: None,
            missing: Value::Null,
        }
    }
}
