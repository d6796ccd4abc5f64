//! The model: the table as a list of rows, and queries that can be evaluated both on it and in SQL.

use holdfast_columnar::{DiskFiles, Schema};
use holdfast_host::Disk;
use holdfast_sim::draw::SeededRng;
use holdfast_sql::{
    Budget, Context, Dialect, Environment, Field, Moment, Name, Planner, Statement, Table, Type,
    Value, parse,
};
use std::{collections::BTreeMap, fmt, path::Path};

pub(super) const DIRECTORY: &str = "tables";
/// The columns. The last one is repeatedly added and dropped.
pub(super) const COLUMNS: [(&str, Type); 5] = [
    ("id", Type::Int64),
    ("n", Type::Int64),
    ("x", Type::Float64),
    ("t", Type::Text),
    ("extra", Type::Int64),
];

pub(super) type Row = Vec<Value>;

/// Formats a row as SQL does.
pub(super) fn show(row: &Row) -> String {
    let cell = |(value, (_, ty)): (&Value, (&str, Type))| {
        if value.is_null() {
            "NULL".to_owned()
        } else {
            ty.show(value).to_string()
        }
    };
    format!(
        "({})",
        Vec::from_iter(row.iter().zip(COLUMNS).map(cell)).join(", ")
    )
}

pub(super) fn name() -> Name {
    Name::new(Name::PUBLIC, "t")
}

pub(super) fn add_column(schema: &mut Schema, missing: Value) {
    let (name, ty) = COLUMNS[schema.columns.len()];
    schema
        .add(Field::new(name, ty), None, missing)
        .expect("the name is new");
}

/// A version of the table.
#[derive(Clone, Debug, Default)]
pub(super) struct State {
    /// Keyed by id.
    pub rows: BTreeMap<i128, Row>,
    pub width: usize,
    /// The version of the last schema change.
    pub altered: u64,
}

impl State {
    /// Drops the last column if it exists, or adds it with the value `missing`.
    pub fn alter(&mut self, missing: &Value) {
        self.width = if self.width == COLUMNS.len() {
            self.width - 1
        } else {
            self.width + 1
        };
        self.rows
            .values_mut()
            .for_each(|row| row.resize(self.width, missing.clone()));
    }

    pub fn select(&self, filter: &Filter) -> Vec<Row> {
        self.rows
            .values()
            .filter(|row| filter.holds(row))
            .cloned()
            .collect()
    }
}

pub(super) fn draw_value(rng: &mut SeededRng, column: usize) -> Value {
    let number = rng.range(0, 40) as i64;
    match COLUMNS[column].1 {
        _ if rng.chance(0.05) => Value::Null,
        Type::Float64 if rng.chance(0.05) => f64::NAN.into(),
        Type::Float64 => (number as f64 / 4.0).into(),
        Type::Text => format!(
            "{}{number}",
            rng.pick(&["", "a text that is longer than the bounds of a zone map, "])
        )
        .into(),
        _ => number.into(),
    }
}

/// A condition on one column. A null stands for `IS NULL`.
#[derive(Clone, Debug)]
pub(super) struct Filter {
    column: usize,
    operator: &'static str,
    value: Value,
}

impl Filter {
    /// Returns a condition that matches all rows.
    pub fn all() -> Filter {
        Filter {
            column: 0,
            operator: ">=",
            value: 0.into(),
        }
    }

    pub fn draw(rng: &mut SeededRng) -> Filter {
        let column = rng.range(1, 4) as usize;
        Filter {
            column,
            operator: rng.pick::<&str>(&["=", "=", "<", ">", ">=", "<>"]),
            value: draw_value(rng, column),
        }
    }

    fn holds(&self, row: &Row) -> bool {
        let own = &row[self.column];
        match self.operator {
            _ if self.value.is_null() || own.is_null() => self.value.is_null() && own.is_null(),
            "=" => *own == self.value,
            "<" => *own < self.value,
            ">" => *own > self.value,
            ">=" => *own >= self.value,
            _ => *own != self.value,
        }
    }

    pub fn sql(&self, selected: &str) -> String {
        format!("SELECT {selected} FROM t WHERE {self} ORDER BY id")
    }
}

impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, ty) = COLUMNS[self.column];
        if self.value.is_null() {
            write!(f, "{name} IS NULL")
        } else {
            write!(f, "{name} {} '{}'", self.operator, ty.show(&self.value))
        }
    }
}

struct Only<'a>(&'a Table);

impl holdfast_sql::Catalog for Only<'_> {
    fn table(&self, _: &Name, _: Option<Moment>) -> holdfast_sql::Result<Table> {
        Ok(self.0.clone())
    }
}

/// Runs a query on one table. Returns the rows and the number of skipped row groups.
pub(super) fn run_query(
    disk: &mut dyn Disk,
    table: &Table,
    sql: &str,
) -> holdfast_sql::Result<(Vec<Row>, u64)> {
    let statements = parse(sql, Dialect::Postgres)?;
    let environment = Environment::default();
    let [(Statement::Query(select), _)] = &statements[..] else {
        unreachable!("only queries are expected");
    };
    let mut cursor = Planner::new(&Only(table), &environment)
        .query(select)?
        .run();
    let mut rows = Vec::new();
    let mut context = Context {
        files: &mut DiskFiles::new(disk, Path::new(DIRECTORY)),
        budget: &Budget::new(1 << 30),
        should_continue: &|| true,
        scanned: Default::default(),
    };
    while let Some(batch) = cursor.next(&mut context)? {
        rows.extend((0..batch.rows).map(|row| batch.row(row)));
    }
    Ok((rows, context.scanned.skipped))
}
