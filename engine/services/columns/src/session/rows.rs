//! Computes the changes of a statement. Nothing is written to the log until all its rows have been validated.

use super::{Request, define};
use crate::{
    catalog::Scene,
    input::{Input, Report},
    job::Job,
    spool::Spool,
};
use holdfast_columnar::{
    Ids, Inserted, Packer, Schema, Step,
    sql::{
        Array, Batch, ErrorKind, Field, Name, Planner, Query, Reservation, Result, Statement,
        Value, quote,
        statement::{Change, Target},
    },
};
use std::{ops::Range, sync::Arc};

/// Rows larger than a full file divided by this number are replicated as a file rather than inline.
const SMALL_SHARE: usize = 128;

pub(crate) enum Effect {
    Step(Step),
    /// New files for a table, which are consecutive in the spool and end at these offsets.
    Files(Name, Spool, Vec<u64>),
}

pub(super) struct Changes {
    pub tag: &'static str,
    pub rows: Option<u64>,
    pub effects: Vec<Effect>,
    pub notices: Vec<String>,
    pub report: Report,
}

impl Changes {
    pub fn new(tag: &'static str) -> Changes {
        Changes {
            tag,
            rows: None,
            effects: Vec::new(),
            notices: Vec::new(),
            report: Report::default(),
        }
    }
}

pub(super) fn changes(job: &Job<'_, '_>, scene: &Scene, request: &Request) -> Result<Changes> {
    match &*request.statement {
        Statement::Create(create) if create.name.is_schema() => {
            define::create_schema(scene, create)
        }
        Statement::Create(create) => define::create(job, scene, create),
        Statement::Drop(names, if_absent) => match &names[..] {
            [name] if name.is_schema() => {
                define::drop_empty_schema(scene, &name.schema, *if_absent)
            }
            _ => define::drop_tables(scene, names, *if_absent),
        },
        Statement::DropSchema(schema) => define::drop_schema(scene, schema),
        Statement::Alter(name, if_absent, alterations) => {
            define::alter(scene, name, *if_absent, alterations)
        }
        Statement::Insert(target, rows) => {
            let (filler, mut changes) = (Filler::new(scene, target)?, Changes::new("INSERT 0"));
            let query =
                Planner::new(scene, &scene.environment).insertion(rows, &filler.targets())?;
            if query.fields.len() < target.columns.len() {
                return Err(ErrorKind::Invalid.because(format!(
                    "INSERT names {} columns, and gives {} values",
                    target.columns.len(),
                    query.fields.len()
                )));
            }
            Sink::new(job, filler.first(query.fields.len()))
                .drain(query, &mut changes)
                .map(|()| changes)
        }
        Statement::Change(one) => {
            let mut changes = Changes::new(if one.deletes() { "DELETE" } else { "UPDATE" });
            change(job, scene, one, &mut changes).map(|()| changes)
        }
        Statement::Truncate(all) => {
            let mut changes = Changes::new("TRUNCATE TABLE");
            for (at, one) in all.iter().enumerate() {
                if !all[..at].iter().any(|before| {
                    scene.stored(&before.table).ok().map(|(name, _)| name)
                        == scene.stored(&one.table).ok().map(|(name, _)| name)
                }) {
                    change(job, scene, one, &mut changes)?;
                }
            }
            Ok(Changes {
                rows: None,
                ..changes
            })
        }
        Statement::CopyIn(target, _) if let Some(input) = &request.input => {
            load(job, scene, target, input)
        }
        _ => Err(ErrorKind::Unsupported.because(
            "this statement requires a client that streams rows; use engine columns import",
        )),
    }
}

/// Runs an `UPDATE` or `DELETE`. An update deletes the old rows and inserts new ones.
fn change(job: &Job<'_, '_>, scene: &Scene, change: &Change, changes: &mut Changes) -> Result<()> {
    let filler = Filler::of_all(scene, &change.table)?;
    let (name, mut cursor) = (
        filler.table.clone(),
        Planner::new(scene, &scene.environment)
            .change(change, &filler.targets())?
            .run(),
    );
    let (mut sink, mut memory) = (
        Sink::new(job, filler),
        Reservation::new("the list of changed rows"),
    );
    let (mut ids, mut joined): (Vec<Range<u64>>, _) = (Vec::new(), 0);
    while let Some(mut batch) = job.next(&mut cursor)? {
        for id in batch
            .columns
            .pop()
            .expect("the last column numbers the rows")
            .values()
            .map(|id| id.int() as u64)
        {
            match ids.last_mut() {
                Some(last) if last.end == id => last.end += 1,
                _ => ids.push(id..id + 1),
            }
        }
        // A sorted file yields row ids out of order, so coalesce the ranges periodically.
        if ids.len() > 2 * joined + (1 << 20) {
            ids = Ids::from_iter(ids).ranges().collect();
            joined = ids.len();
        }
        memory.resize(&job.columns.budget, 2 * size_of_val(&ids[..]))?;
        if !change.deletes() {
            sink.push(batch)?;
        }
    }
    let ids = Ids::from_iter(ids);
    let count = ids.count();
    changes
        .effects
        .extend((count > 0).then_some(Effect::Step(Step::Delete(name, ids))));
    sink.finish(changes)?;
    changes.rows = Some(count);
    Ok(())
}

/// Inserts the rows of a file. An import creates the table if it does not exist.
fn load(job: &Job<'_, '_>, scene: &Scene, target: &Target, input: &Input) -> Result<Changes> {
    let mut changes = Changes::new("COPY");
    let found = match scene.stored(&target.table) {
        Err(error) if error.kind == ErrorKind::NoTable && input.import.is_some() => None,
        found => Some(found?),
    };
    let replaces = input.import.as_ref().is_some_and(|import| import.replaces);
    let known = found
        .filter(|_| !replaces)
        .map(|_| Filler::new(scene, target))
        .transpose()?;
    let unpacked = input.unpack(job)?;
    let mut source = input.open(
        job,
        unpacked.as_ref(),
        known.as_ref().map(Filler::targets),
        &mut changes.report,
    )?;
    let names: Vec<String> = source
        .fields
        .iter()
        .map(|field| field.name.clone())
        .collect();
    let filler = match known {
        Some(known) => Filler::of_schema(scene, known.table, known.schema, &names)?,
        None => {
            let name = found.map_or_else(
                || define::new_name(scene, &target.table),
                |(name, _)| Ok(name.clone()),
            )?;
            let schema = define::schema_of(
                scene,
                &source.fields,
                input.import.as_ref().map_or(&[], |import| &import.sort_by),
            )?;
            changes
                .effects
                .extend(found.map(|_| Effect::Step(Step::Drop(name.clone()))));
            changes
                .effects
                .push(Effect::Step(Step::Create(name.clone(), schema.clone())));
            changes.report.created = schema.fields();
            Filler::of_schema(scene, name, Arc::new(schema), &names)?
        }
    };
    let mut sink = Sink::new(job, filler);
    while let Some(batch) = source.next(&mut changes.report)? {
        job.check()?;
        sink.push(batch)?;
    }
    sink.finish(&mut changes).map(|()| changes)
}

/// Fills in defaults for the columns that inserted rows omit.
pub(super) struct Filler {
    table: Name,
    schema: Arc<Schema>,
    /// The indexes in the table of the supplied columns.
    given: Vec<usize>,
    defaults: Vec<Value>,
}

impl Filler {
    pub fn new(scene: &Scene, target: &Target) -> Result<Filler> {
        let (name, table) = scene.stored(&target.table)?;
        Filler::of_schema(scene, name.clone(), table.schema().clone(), &target.columns)
    }

    pub fn of_all(scene: &Scene, table: &Name) -> Result<Filler> {
        Filler::new(
            scene,
            &Target {
                table: table.clone(),
                columns: Vec::new(),
            },
        )
    }

    /// Creates a filler for the named columns, or for all columns if `names` is empty.
    pub fn of_schema(
        scene: &Scene,
        table: Name,
        schema: Arc<Schema>,
        names: &[String],
    ) -> Result<Filler> {
        let given: Vec<usize> = match names {
            [] => (0..schema.columns.len()).collect(),
            _ => names
                .iter()
                .map(|name| schema.find(name))
                .collect::<Result<_>>()?,
        };
        if let Some(twice) = (0..given.len()).find(|at| given[..*at].contains(&given[*at])) {
            return Err(ErrorKind::Invalid.because(format!(
                "column {} is specified twice",
                quote(&names[twice])
            )));
        }
        let defaults = schema
            .columns
            .iter()
            .map(|column| {
                column.default.as_ref().map_or(Ok(Value::Null), |default| {
                    scene.constant(default, &column.field)
                })
            })
            .collect::<Result<_>>()?;
        Ok(Filler {
            table,
            schema,
            given,
            defaults,
        })
    }

    pub fn first(mut self, count: usize) -> Filler {
        self.given.truncate(count);
        self
    }

    /// Returns the supplied columns, with their defaults.
    pub fn targets(&self) -> Vec<(Field, Value)> {
        self.given
            .iter()
            .map(|at| {
                (
                    self.schema.columns[*at].field.clone(),
                    self.defaults[*at].clone(),
                )
            })
            .collect()
    }

    pub fn fields(&self) -> Vec<Field> {
        self.targets().into_iter().map(|(field, _)| field).collect()
    }

    fn fill(&self, batch: &Batch) -> Result<Batch> {
        let column = |(at, column): (usize, &holdfast_columnar::Column)| {
            let array = match self.given.iter().position(|given| *given == at) {
                Some(place) => batch.columns[place].clone().compact(),
                None => Array::repeat(column.field.ty, &self.defaults[at], batch.rows),
            };
            match array.validity() {
                Some(_) if !column.field.nullable => Err(ErrorKind::NotNull.because(format!(
                    "null value in column {} of table {} violates its NOT NULL constraint",
                    quote(&column.field.name),
                    self.table
                ))),
                _ => Ok(array),
            }
        };
        Ok(Batch {
            rows: batch.rows,
            columns: self
                .schema
                .columns
                .iter()
                .enumerate()
                .map(column)
                .collect::<Result<_>>()?,
        })
    }
}

/// Collects the new rows of a statement, spilling to files as needed.
pub(super) struct Sink<'a, 'j, 'd> {
    job: &'a Job<'j, 'd>,
    filler: Filler,
    packer: Packer,
    spool: Spool,
    ends: Vec<u64>,
    rows: u64,
    memory: Reservation,
}

impl<'a, 'j, 'd> Sink<'a, 'j, 'd> {
    pub fn new(job: &'a Job<'j, 'd>, filler: Filler) -> Self {
        let options = &job.columns.options;
        let packer = Packer::new(filler.schema.clone(), options.sizes, options.mutant);
        Sink {
            job,
            filler,
            packer,
            spool: Spool::new(job.columns),
            ends: Vec::new(),
            rows: 0,
            memory: Reservation::new("writing rows"),
        }
    }

    fn keep(&mut self, file: Option<Vec<u8>>) -> Result<()> {
        if let Some(file) = file {
            self.spool.add(*self.job.disk.borrow_mut(), &file)?;
            self.ends.push(self.spool.len());
        }
        Ok(())
    }

    fn push(&mut self, batch: Batch) -> Result<()> {
        // Split a large batch, so that no file grows far beyond the target size.
        let most =
            batch.rows * (self.job.columns.options.sizes.part_bytes / 8) / batch.size().max(1) + 1;
        for first in (0..batch.rows).step_by(most) {
            let filled = self.filler.fill(&batch.slice(first, most))?;
            self.memory
                .resize(&self.job.columns.budget, self.packer.size() + filled.size())?;
            self.rows += filled.rows as u64;
            let file = self.packer.push(filled)?;
            self.keep(file)?;
        }
        Ok(())
    }

    /// Consumes all rows of a query.
    pub fn drain(mut self, query: Query, changes: &mut Changes) -> Result<()> {
        let mut cursor = query.run();
        while let Some(batch) = self.job.next(&mut cursor)? {
            self.push(batch)?;
        }
        self.finish(changes)
    }

    fn finish(mut self, changes: &mut Changes) -> Result<()> {
        changes.rows = Some(self.rows);
        if self.ends.is_empty()
            && self.packer.size() <= self.job.columns.options.sizes.part_bytes / SMALL_SHARE
        {
            let rows = self
                .packer
                .rows()
                .map(|batch| (0..batch.rows).map(|row| batch.row(row)).collect());
            changes.effects.extend(
                rows.map(|rows| {
                    Effect::Step(Step::Insert(self.filler.table, Inserted::Rows(rows)))
                }),
            );
            return Ok(());
        }
        let last = self.packer.file()?;
        self.keep(last)?;
        changes
            .effects
            .push(Effect::Files(self.filler.table, self.spool, self.ends));
        Ok(())
    }
}
