//! The SQL engine on tables in memory.

use crate::{Database, Rows};
use holdfast_sql::{
    Batch, Budget, Catalog, Context, Dialect, Environment, Error, ErrorKind, Field, FileName,
    Files, Moment, Name, Planner, Query, Result, Scanned, SessionZone, Statement, Table, Type,
    Value, parse, statement::Control,
};
use std::{cell::Cell, collections::BTreeMap, ops::Range};

#[derive(Default)]
pub struct Memory {
    tables: BTreeMap<String, (Vec<Field>, Vec<Batch>)>,
    environment: Environment,
    zone: SessionZone,
    /// The number of steps after which a query is cancelled.
    pub max_steps: Option<u32>,
}

impl Catalog for Memory {
    fn table(&self, name: &Name, _: Option<Moment>) -> Result<Table> {
        let missing = || ErrorKind::NoTable.because(format!("table {name} does not exist"));
        let (fields, batches) = self.tables.get(&name.table).cloned().ok_or_else(missing)?;
        Ok(Table::in_memory(&name.table, fields, batches))
    }
}

struct NoFiles;

impl Files for NoFiles {
    fn read(&mut self, _: FileName, _: Range<u64>) -> Result<Vec<u8>> {
        Err(Error::unsupported("reading a file"))
    }
}

fn batches(query: Query, max_steps: Option<u32>) -> Result<Vec<Batch>> {
    let steps = Cell::new(0);
    let budget = Budget::new(64 << 20);
    let mut context = Context {
        files: &mut NoFiles,
        budget: &budget,
        is_wanted: &|| max_steps.is_none_or(|max| steps.replace(steps.get() + 1) < max),
        scanned: Scanned::default(),
    };
    assert!(!query.explain().is_empty());
    let mut cursor = query.run();
    let batches = std::iter::from_fn(|| cursor.next(&mut context).transpose()).collect();
    drop(cursor);
    assert_eq!(budget.used(), 0, "a finished query holds no memory");
    batches
}

impl Memory {
    fn execute(&mut self, sql: &str) -> Result<Rows> {
        let Some((statement, _)) = parse(sql, Dialect::Postgres)?.pop() else {
            return Ok(Rows::default());
        };
        let mut planner = Planner::new(self, &self.environment);
        match &statement {
            Statement::Query(select) => return self.rows(planner.query(select)?),
            Statement::Create(create) => {
                let fields = create.columns.iter().map(|column| column.field.clone());
                self.tables
                    .insert(create.name.table.clone(), (fields.collect(), Vec::new()));
            }
            Statement::Insert(target, rows) => {
                let fields = self.table(&target.table, None)?.fields.into_iter();
                let targets: Vec<_> = fields.map(|field| (field, Value::Null)).collect();
                let added = batches(planner.insertion(rows, &targets)?, self.max_steps)?;
                self.tables
                    .entry(target.table.table.clone())
                    .or_default()
                    .1
                    .extend(added);
            }
            Statement::Control(Control::Set(name, Some(value))) if name == "timezone" => {
                self.zone = SessionZone::parse(value)?;
                self.environment
                    .settings
                    .insert(name.clone(), self.zone.name().to_owned());
            }
            _ => return Err(Error::unsupported(sql)),
        }
        Ok(Rows::default())
    }

    fn rows(&self, query: Query) -> Result<Rows> {
        let fields = query.fields.clone();
        let mut values = Vec::new();
        for mut batch in batches(query, self.max_steps)? {
            for (column, field) in batch.columns.iter_mut().zip(&fields) {
                *column = self.zone.localize(field.ty, column.clone());
            }
            let text = |(value, field): (Value, &Field)| match value {
                Value::Null => None,
                _ if field.ty == Type::Bool => Some(field.ty.show(&value)[..1].to_owned()),
                _ => Some(field.ty.show(&value)),
            };
            values.extend(
                (0..batch.rows)
                    .map(|row| batch.row(row).into_iter().zip(&fields).map(text).collect()),
            );
        }
        let types = fields
            .iter()
            .map(|field| field.ty.in_postgres().0)
            .collect();
        Ok(Rows { types, values })
    }
}

impl Database for Memory {
    fn run(&mut self, sql: &str) -> std::result::Result<Rows, String> {
        self.execute(sql).map_err(|error| error.message)
    }
}
