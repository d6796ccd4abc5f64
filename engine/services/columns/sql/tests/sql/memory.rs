//! The SQL engine on tables in memory.

use crate::{Database, Rows};
use holdfast_sql::{
    Array, Batch, Bitmap, Budget, Catalog, ColumnRules, Command, Context, Dialect, Environment,
    Error, ErrorKind, Field, FileName, Files, InMemory, Moment, Name, Planner, Query, Result,
    Scanned, Scratch, SessionZone, SqlType, Statement, Table, TableRules, Task, Type, Value, Zone,
    command::{Constraint, Write},
    list, parse_in,
    statement::Control,
};
use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    thread::JoinHandle,
};

#[derive(Default)]
pub struct Memory {
    /// The rules and the row groups of each table. The last column holds the row ids.
    tables: BTreeMap<String, (TableRules, Vec<Batch>)>,
    next_row: i64,
    pub environment: Environment,
    zone: SessionZone,
    /// The number of steps after which a query is cancelled.
    pub max_steps: Option<u32>,
    /// The memory budget, if it is not the default.
    pub max_bytes: Option<usize>,
    pub workers: usize,
    /// The number of bytes that queries have written to temporary files.
    pub spilled: Cell<usize>,
    /// The statistics of the last query.
    pub scanned: Cell<Scanned>,
}

impl Catalog for Memory {
    fn table(&self, name: &Name, _: Option<Moment>) -> Result<Table> {
        let missing = || ErrorKind::NoTable.because(format!("table {name} does not exist"));
        let (rules, batches) = self.tables.get(&name.table).ok_or_else(missing)?;
        let columns = rules
            .columns
            .iter()
            .cloned()
            .chain([Field::new("_row", Type::Int64).into()]);
        let (fields, subtypes) = columns
            .map(|column: ColumnRules| (column.field, column.subtype))
            .unzip();
        let table = Table {
            name: name.table.clone(),
            fields,
            hidden: 1,
            rows: Arc::new(WithZones(InMemory(batches.clone()))),
        };
        Ok(table.with_subtypes(subtypes))
    }
}

/// Rows with zone maps, as stored tables have them.
#[derive(Debug)]
struct WithZones(InMemory);

impl holdfast_sql::Rows for WithZones {
    fn row_groups(&self) -> usize {
        self.0.row_groups()
    }

    fn rows(&self, row_group: usize) -> usize {
        self.0.rows(row_group)
    }

    fn zone(&self, row_group: usize, column: usize) -> Option<Zone> {
        Some(Zone::of(&self.0.0[row_group].columns[column]))
    }

    fn read(
        &self,
        files: &mut dyn Files,
        row_group: usize,
        column: usize,
        mask: Option<&Bitmap>,
    ) -> Result<Array> {
        self.0.read(files, row_group, column, mask)
    }
}

#[derive(Default)]
struct Machine {
    workers: usize,
    threads: Vec<JoinHandle<()>>,
    spilled: usize,
}

impl Files for Machine {
    fn read(&mut self, _: FileName, _: Range<u64>) -> Result<Vec<u8>> {
        Err(Error::unsupported("reading a file"))
    }

    fn create_scratch(&mut self) -> Option<Scratch> {
        Some(Box::new(Vec::<u8>::new()))
    }

    fn write_scratch(&mut self, file: &mut Scratch, bytes: &[u8]) -> Result<()> {
        file.downcast_mut::<Vec<u8>>()
            .unwrap()
            .extend_from_slice(bytes);
        self.spilled += bytes.len();
        Ok(())
    }

    fn read_scratch(&mut self, file: &Scratch, range: Range<u64>) -> Result<Vec<u8>> {
        Ok(
            file.downcast_ref::<Vec<u8>>().unwrap()[range.start as usize..range.end as usize]
                .to_vec(),
        )
    }

    fn workers(&self) -> usize {
        self.workers
    }

    fn spawn(&mut self, task: Task) {
        self.threads
            .push(std::thread::spawn(|| task(&mut Machine::default())));
    }
}

impl Memory {
    fn batches(&self, query: Query) -> Result<Vec<Batch>> {
        let steps = Cell::new(0);
        let budget = Budget::new(self.max_bytes.unwrap_or(64 << 20));
        let mut machine = Machine {
            workers: self.workers,
            ..Machine::default()
        };
        let mut context = Context {
            files: &mut machine,
            budget: &budget,
            should_continue: &|| {
                self.max_steps
                    .is_none_or(|max| steps.replace(steps.get() + 1) < max)
            },
            scanned: Scanned::default(),
        };
        assert!(!query.explain().is_empty());
        let mut cursor = query.run();
        let batches = std::iter::from_fn(|| cursor.next(&mut context).transpose()).collect();

        self.scanned.set(context.scanned);
        drop(cursor);
        machine
            .threads
            .into_iter()
            .for_each(|thread| thread.join().unwrap());
        self.spilled.update(|bytes| bytes + machine.spilled);
        assert_eq!(budget.used(), 0, "a finished query holds no memory");
        batches
    }

    fn execute(&mut self, sql: &str) -> Result<Rows> {
        let Some(parsed) = parse_in(sql, self.environment.dialect, None)?.pop() else {
            return Ok(Rows::default());
        };
        match parsed.command {
            Command::Basic(Statement::Query(select)) => {
                let query = Planner::new(self, &self.environment).query(&select)?;
                let types = query.types.clone();
                return self.rows(&types, self.batches(query)?);
            }
            Command::Write(write) => return self.write(&write),
            Command::CreateTable(create, options) => {
                let mut rules = TableRules::new(create.name.clone(), Vec::new());
                for (column, options) in create.columns.into_iter().zip(options.columns) {
                    let rules = rules.columns.push_mut(column.field.into());
                    (rules.subtype, rules.default) = (options.subtype, column.default);
                }
                for constraint in options.constraints {
                    match constraint {
                        Constraint::Key(name, _, columns) => rules
                            .keys
                            .push((name.unwrap_or_default(), rules.column_indexes(&columns)?)),
                        Constraint::Check(name, sql) => {
                            rules.checks.push((name.unwrap_or_default(), sql))
                        }
                        _ => {}
                    }
                }
                self.tables.insert(create.name.table, (rules, Vec::new()));
            }
            Command::Basic(Statement::Control(Control::Set(name, Some(value))))
                if name == "timezone" =>
            {
                self.zone = SessionZone::parse(&value)?;
                self.environment
                    .settings
                    .insert(name, self.zone.name().to_owned());
            }
            _ => return Err(Error::unsupported(sql)),
        }
        Ok(Rows::default())
    }

    /// Runs a write. Keys are not checked.
    fn write(&mut self, write: &Write) -> Result<Rows> {
        self.table(&write.table, None)?;
        let (rules, mut stored) = self.tables[&write.table.table].clone();
        let mut planner = Planner::new(self, &self.environment);
        let plan = planner.write(write, &rules)?;
        let checks = planner.checks(&rules)?;

        let mut deleted = BTreeSet::new();
        let mut returned = Vec::new();
        for batch in self.batches(plan.query.clone())? {
            let mut written = plan.split(batch);
            if !written.deleted.into_iter().all(|id| deleted.insert(id)) {
                return Err(ErrorKind::Cardinality.because("a row is changed twice"));
            }
            if written.inserted.rows > 0 {
                checks.check(&written.inserted)?;
                written.inserted.columns.push(Array::ints(
                    (self.next_row..).take(written.inserted.rows).collect(),
                ));
                self.next_row += written.inserted.rows as i64;
                stored.push(written.inserted);
            }
            returned.extend((!plan.returned.is_empty()).then_some(written.returned));
        }

        for batch in stored.iter_mut().filter(|_| !deleted.is_empty()) {
            let ids = batch.columns[rules.columns.len()].values();
            *batch = batch.filter(
                &ids.map(|id| !deleted.contains(&(id.int() as u64)))
                    .collect(),
            );
        }
        self.tables
            .insert(write.table.table.clone(), (rules, stored));
        self.rows(
            &Vec::from_iter(plan.returned.iter().map(|(_, ty)| *ty)),
            returned,
        )
    }

    fn rows(&self, types: &[SqlType], batches: Vec<Batch>) -> Result<Rows> {
        let is_clickhouse = self.environment.dialect == Dialect::ClickHouse;
        let text = |(value, ty): (Value, &SqlType)| match value {
            Value::Null => Ok(None),
            _ if is_clickhouse && (ty.element().is_some() || ty.to_string() == "map") => {
                list::in_clickhouse(*ty, &value).map(Some)
            }
            Value::Bool(flag) if is_clickhouse => Ok(Some(u8::from(flag).to_string())),
            Value::Bool(_) => Ok(Some(ty.ty.show(&value)[..1].to_owned())),
            _ => Ok(Some(ty.ty.show(&value))),
        };
        let mut values = Vec::new();
        for mut batch in batches {
            for (column, ty) in batch.columns.iter_mut().zip(types) {
                *column = ty.for_output(column.clone(), &self.zone);
            }
            for row in 0..batch.rows {
                values.push(
                    batch
                        .row(row)
                        .into_iter()
                        .zip(types)
                        .map(text)
                        .collect::<Result<_>>()?,
                );
            }
        }
        Ok(Rows {
            types: types.iter().map(|ty| ty.oid()).collect(),
            values,
        })
    }
}

impl Database for Memory {
    fn run(&mut self, sql: &str) -> std::result::Result<Rows, String> {
        self.execute(sql).map_err(|error| error.message)
    }
}
