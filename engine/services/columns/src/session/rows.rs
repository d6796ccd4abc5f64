//! Statements that change rows.

use super::{
    changes::Changes,
    define, drop,
    sink::{Destination, Sink},
};
use crate::{
    catalog::Scene,
    input::{Input, Report, Source, Targets},
    job::Job,
    response::Returned,
};
use holdfast_columnar::{
    Ids, Schema, Step,
    sql::{
        ErrorKind, Field, Name, Reservation, Result, Subtype, TableRules, WritePlan,
        command::{Lifetime, RelationKind, Write},
        statement::Target,
    },
};
use std::ops::Range;

/// Finds the table that a statement may write.
pub(super) fn writable(scene: &Scene, name: &Name) -> Result<Destination> {
    let (name, table) = scene.storage(name)?;
    let view = table.schema().details.view.as_ref();
    if table.schema().kind() == RelationKind::Table
        || view.is_some_and(|view| view.trigger().is_some())
    {
        Ok(Destination::of((name, table)))
    } else {
        Err(ErrorKind::Invalid.because(format!(
            "cannot change the rows of {name}, because it is not a table"
        )))
    }
}

/// Returns the columns that a client sends for `COPY`.
pub(super) fn copied_fields(scene: &Scene, target: &Target) -> Result<Vec<Field>> {
    let table = writable(scene, &target.table)?;
    let indexes = table
        .schema
        .rules(&table.name)
        .column_indexes(&target.columns)?;
    Ok(indexes
        .into_iter()
        .map(|at| table.schema.columns[at].field.clone())
        .collect())
}

pub(super) fn write(job: &Job<'_, '_>, scene: &Scene, write: &Write) -> Result<Changes> {
    let mut table = writable(scene, &write.table)?;
    let mut changes = Changes::new(write.tag());
    table.updates_views = write.tag().starts_with("INSERT");
    let plan = scene
        .planner()
        .write(write, &table.schema.rules(&table.name))?;
    run(job, scene, &plan, table, &mut changes).map(|()| changes)
}

/// Runs the plan of a write. An update deletes the old rows and inserts new ones.
pub(super) fn run(
    job: &Job<'_, '_>,
    scene: &Scene,
    plan: &WritePlan,
    table: Destination,
    changes: &mut Changes,
) -> Result<()> {
    let name = table.name.clone();
    let mut cursor = plan.query.clone().run();
    let mut sink = Sink::new(job, scene, table)?;
    let mut deleted = Deleted::new();
    let mut returned =
        (!plan.returned.is_empty()).then(|| Returned::new(plan.returned.iter().cloned().unzip()));
    let mut affected = 0;
    while let Some(batch) = job.next(&mut cursor)? {
        if batch.rows == 0 {
            continue;
        }
        affected += batch.rows as u64;
        let written = plan.split(batch);
        deleted.add(job, written.deleted)?;
        sink.push(&written.inserted)?;
        returned
            .as_mut()
            .map_or(Ok(()), |returned| returned.push(job, written.returned))?;
    }
    deleted.finish(name, changes)?;
    sink.finish(changes)?;
    (changes.rows, changes.returned) = (Some(affected), returned);
    Ok(())
}

/// The ids of the rows that a statement deletes.
pub(super) struct Deleted {
    ranges: Vec<Range<u64>>,
    /// The number of ranges after they were last coalesced.
    coalesced: usize,
    count: u64,
    memory: Reservation,
}

impl Deleted {
    pub fn new() -> Deleted {
        Deleted {
            ranges: Vec::new(),
            coalesced: 0,
            count: 0,
            memory: Reservation::new("the list of changed rows"),
        }
    }

    pub fn add(&mut self, job: &Job<'_, '_>, ids: impl IntoIterator<Item = u64>) -> Result<()> {
        for id in ids {
            self.count += 1;
            match self.ranges.last_mut() {
                Some(last) if last.end == id => last.end += 1,
                _ => self.ranges.push(id..id + 1),
            }
        }
        // A sorted file yields row ids out of order, so coalesce the ranges periodically.
        if self.ranges.len() > 2 * self.coalesced + (1 << 20) {
            self.ranges = Ids::from_iter(std::mem::take(&mut self.ranges))
                .ranges()
                .collect();
            self.coalesced = self.ranges.len();
        }
        self.memory
            .resize(&job.columns.budget, 2 * size_of_val(&self.ranges[..]))
    }

    pub fn finish(self, table: Name, changes: &mut Changes) -> Result<()> {
        let ids = Ids::from_iter(self.ranges);
        if ids.count() < self.count {
            return Err(ErrorKind::Cardinality.because("the statement would change the same row twice; remove duplicate keys from its source"));
        }
        if self.count > 0 {
            changes.step(Step::Delete(table, ids));
        }
        Ok(())
    }
}

/// Returns the named columns, or all, with their constant default values.
fn targets(scene: &Scene, rules: &TableRules, names: &[String]) -> Result<Targets> {
    let target = |at: usize| {
        Ok((
            rules.columns[at].field.clone(),
            scene
                .planner()
                .default_value(&rules.columns[at])?
                .unwrap_or_default(),
        ))
    };
    rules
        .column_indexes(names)?
        .into_iter()
        .map(target)
        .collect()
}

/// Returns the names of the `numeric` columns that have no precision.
pub(super) fn unconstrained_columns(schema: &Schema) -> Vec<String> {
    let columns = schema
        .columns
        .iter()
        .filter(|column| schema.type_of(column).subtype == Subtype::Numeric);
    columns.map(|column| column.field.name.clone()).collect()
}

/// Inserts the rows of a file. An import creates the table if it does not exist.
pub(super) fn load(
    job: &Job<'_, '_>,
    scene: &Scene,
    target: &Target,
    input: &Input,
) -> Result<Changes> {
    let mut changes = Changes::new("COPY");
    let import = input.import.as_ref();
    let found = match writable(scene, &target.table) {
        Err(error) if error.kind == ErrorKind::NoTable && import.is_some() => None,
        found => Some(found?),
    };
    let (known, replaced) = match found {
        Some(table) if import.is_some_and(|import| import.replaces) => (None, Some(table.name)),
        found => (found, None),
    };
    let targets = known
        .as_ref()
        .map(|table| targets(scene, &table.schema.rules(&table.name), &target.columns));
    let unpacked = input.unpack(job)?;
    let mut source = input.open(
        job,
        unpacked.as_ref(),
        targets.transpose()?,
        known
            .as_ref()
            .map(|table| unconstrained_columns(&table.schema))
            .unwrap_or_default(),
        &mut changes.report,
    )?;

    let table = match known {
        _ if import.is_some_and(|import| import.only_infers) => {
            if known.is_none() {
                changes.report.untyped = empty_columns(job, &mut source)?;
                changes.report.created = source.fields;
            }
            return Ok(changes);
        }
        Some(table) => Destination {
            updates_views: true,
            ..table
        },
        None => {
            replaced
                .iter()
                .try_for_each(|name| drop::relation(scene, name, &mut changes))?;
            let name = replaced.map_or_else(
                || define::new_name(scene, &target.table, Lifetime::Permanent),
                Ok,
            )?;
            let columns = source
                .fields
                .iter()
                .map(|field| (Field::new(&field.name, field.ty), field.ty.into()));
            let mut schema = define::schema_of(scene, columns)?;
            schema.sort_by = define::ids_of(&schema, import.map_or(&[], |import| &import.sort_by))?;
            changes.step(Step::Create(name.clone(), schema.clone()));
            changes.report.created = schema.fields();
            Destination::new(name, schema)
        }
    };
    let rules = table.schema.rules(&table.name);
    let provided = if source.fields.is_empty() {
        Vec::new()
    } else {
        rules.column_indexes(source.fields.iter().map(|field| &field.name))?
    };
    let completion = scene.planner().completion(&rules, &provided)?;
    let mut sink = Sink::new(job, scene, table)?;
    while let Some(batch) = source.next(&mut changes.report)? {
        job.check()?;
        sink.push(&completion.complete(&batch)?)?;
    }
    sink.finish(&mut changes).map(|()| changes)
}

/// Returns the columns of a file that are entirely null.
fn empty_columns(job: &Job<'_, '_>, source: &mut Source<'_>) -> Result<Vec<String>> {
    let mut has_value = vec![false; source.fields.len()];
    while has_value.contains(&false)
        && let Some(batch) = source.next(&mut Report::default())?
    {
        job.check()?;
        for (has_value, column) in has_value.iter_mut().zip(&batch.columns) {
            *has_value |= (0..batch.rows).any(|row| !column.is_null(row));
        }
    }
    Ok(source
        .fields
        .iter()
        .zip(has_value)
        .filter(|(_, has_value)| !has_value)
        .map(|(field, _)| field.name.clone())
        .collect())
}
