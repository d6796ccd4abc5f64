//! Builds system tables from their definitions in `tables.txt`, and fills those of Holdfast and ClickHouse.

use super::{Scene, postgres, standard, user_relations, user_tables};
use crate::clickhouse::type_name;
use holdfast_columnar::{
    self as columnar, Column, Details, Schema, UniqueKey,
    sql::{Field, Name, SqlType, Table, Type, Value, command::RelationKind, time::Interval},
};
use std::sync::LazyLock;

/// The base of the OIDs of system views, of users' relations, and of the keys, checks and rules of those.
const FIRST_VIEW_OID: i64 = 12_000;
const FIRST_OID: i64 = 16_384;
const FIRST_PART_OID: i64 = 1_000_000_000;
/// The limits on the constraints of a table. Together they leave one OID for the rule of a view.
pub(crate) const MAX_KEYS: usize = 32;
pub(crate) const MAX_CHECKS: usize = 95;

/// A row, as pairs of column name and value.
pub(super) type Row = Vec<(&'static str, Value)>;

macro_rules! row {
    ($($name:ident: $value:expr),* $(,)?) => { vec![$((stringify!($name), holdfast_columnar::sql::Value::from($value))),*] };
}
pub(super) use row;

/// The definition of a system table.
pub(super) struct SystemTable {
    pub name: Name,
    pub oid: i64,
    pub is_view: bool,
    /// The name, type and default value of each column.
    pub columns: Vec<(&'static str, SqlType, Value)>,
}

static TABLES: LazyLock<Vec<SystemTable>> = LazyLock::new(|| {
    let mut lines: Vec<Vec<&str>> = Vec::new();
    for line in include_str!("tables.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
    {
        lines.extend((!line.starts_with(' ')).then(Vec::new));
        lines
            .last_mut()
            .expect("the first line is not indented")
            .extend(line.split_whitespace());
    }
    let types: Vec<_> = SqlType::all().map(|ty| (ty.in_postgres().1, ty)).collect();
    let table = |(number, words): (i64, Vec<&'static str>)| {
        let (schema, table) = words[0].split_once('.').expect("the name is qualified");
        let oid: i64 = words[1].parse().expect("the OID is a number");
        let column = |written: &&'static str| {
            let (declared, default) = written
                .split_once('=')
                .map_or((*written, None), |(declared, default)| {
                    (declared, Some(default))
                });
            let (name, ty) = declared.split_once(':').unwrap_or((declared, "text"));
            let ty = types
                .iter()
                .find(|(name, _)| name == ty)
                .expect("the type exists")
                .1;
            let default =
                default.or((ty.ty == Type::Bool || ty.ty.is_number() && oid != 0).then_some("0"));
            (
                name,
                ty,
                default.map_or(Value::Null, |default| {
                    ty.ty.read(default).expect("the value has the type")
                }),
            )
        };
        let columns = words[2..].iter().map(column).collect();
        SystemTable {
            name: Name::new(schema, table),
            oid: if oid == 0 { number } else { oid },
            is_view: oid == 0,
            columns,
        }
    };
    (FIRST_VIEW_OID..).zip(lines).map(table).collect()
});

/// Returns the system tables that PostgreSQL's catalogue lists.
pub(super) fn listed() -> impl Iterator<Item = &'static SystemTable> {
    TABLES.iter().filter(|table| {
        matches!(&*table.name.schema, "pg_catalog" | "information_schema")
            && !table.name.table.ends_with("()")
    })
}

pub(super) fn table(scene: &Scene, name: &Name) -> Option<Table> {
    let definition = TABLES.iter().find(|table| table.name == *name)?;
    let rows = match name.schema.as_str() {
        "pg_catalog" => postgres::rows(scene, &name.table),
        "information_schema" => standard::rows(scene, &name.table),
        schema => rows(scene, schema, &name.table),
    };

    let mut columns = definition.columns.clone();
    columns
        .extend((!definition.is_view).then(|| ("tableoid", SqlType::OID, definition.oid.into())));
    let complete = |row: Row| {
        let mut values: Vec<Value> = columns
            .iter()
            .map(|(.., default)| default.clone())
            .collect();
        for (name, value) in row {
            values[columns
                .iter()
                .position(|(own, ..)| *own == name)
                .expect("the column exists")] = value;
        }
        values
    };
    let fields = columns
        .iter()
        .map(|(name, ty, _)| Field::new(*name, ty.ty))
        .collect();
    let table = Table::of(
        name.to_string(),
        fields,
        &Vec::from_iter(rows.into_iter().map(complete)),
    );
    let hidden = columns
        .iter()
        .filter(|(name, ..)| name.starts_with('_') || *name == "tableoid")
        .count();
    Some(Table {
        hidden,
        ..table.with_subtypes(columns.iter().map(|(_, ty, _)| ty.subtype).collect())
    })
}

/// A user's relation with its OID.
#[derive(Clone, Copy)]
pub(super) struct Relation<'a> {
    pub name: &'a Name,
    pub table: &'a columnar::Table,
    pub schema: &'a Schema,
    pub details: &'a Details,
    pub oid: i64,
}

impl<'a> Relation<'a> {
    fn part_oid(self, number: usize) -> i64 {
        FIRST_PART_OID + self.table.id as i64 * (MAX_KEYS + MAX_CHECKS + 1) as i64 + number as i64
    }

    /// Returns the keys. A key and its index have the same OID.
    pub fn keys(self) -> impl Iterator<Item = (i64, &'a UniqueKey)> {
        (self.part_oid(0)..).zip(&self.details.keys)
    }

    pub fn checks(self) -> impl Iterator<Item = (i64, &'a (String, String))> {
        (self.part_oid(MAX_KEYS)..).zip(&self.details.checks)
    }

    pub fn rule_oid(self) -> i64 {
        self.part_oid(MAX_KEYS + MAX_CHECKS)
    }

    /// Returns the columns with their one-based positions.
    pub fn columns(self) -> impl Iterator<Item = (i64, &'a Column)> {
        (1..).zip(&self.schema.columns)
    }

    /// Returns the columns of a key with their positions in the table.
    pub fn key_columns(self, key: &UniqueKey) -> impl Iterator<Item = (i64, &'a Column)> + use<'a> {
        self.schema
            .column_indexes(&key.columns)
            .into_iter()
            .map(move |at| (at as i64 + 1, &self.schema.columns[at]))
    }

    pub fn is(self, kind: RelationKind) -> bool {
        self.schema.kind() == kind
    }
}

impl Scene {
    pub(super) fn relations(&self) -> impl Iterator<Item = Relation<'_>> {
        user_relations(&self.client.catalog).map(|(name, table)| Relation {
            name,
            table,
            schema: table.schema(),
            details: &table.schema().details,
            oid: FIRST_OID + table.id as i64,
        })
    }

    pub(super) fn oid_of(&self, name: &Name) -> Option<i64> {
        self.client
            .catalog
            .get(name)
            .map(|table| FIRST_OID + table.id as i64)
    }
}

/// Lists the ids of a table's columns. They reveal a column that was replaced by one of the same name.
pub(crate) fn column_ids(schema: &holdfast_columnar::Schema) -> String {
    let ids = schema.columns.iter().map(|column| column.id.to_string());
    Vec::from_iter(ids).join(",")
}

fn rows(scene: &Scene, schema: &str, table: &str) -> Vec<Row> {
    let mut rows = Vec::new();
    let tables = user_tables(&scene.client.catalog);
    let relations = scene
        .relations()
        .filter(|relation| !relation.is(RelationKind::Sequence));
    match (schema, table) {
        ("holdfast", "tables") => rows.extend(tables.map(|(name, table)| {
            let version = table.version();
let (files, bytes) = table.files();
            row![
                schema: &*name.schema, name: &*name.table, version: version.number as i64, rows: version.rows as i64,
                files: files as i64, bytes: bytes as i64, order_by: table.schema().sorting_key().join(", "),
                history: Interval { months: 0, micros: table.schema().history },
            ]
        })),
        ("holdfast", "versions") => {
            let data_id = scene.columns.data_id();
            for (name, table) in tables {
                rows.extend(table.versions().map(|version| {
                    row![
                        schema: &*name.schema, name: &*name.table, version: version.number as i64, time: version.time,
                        rows: version.rows as i64, _table_id: table.id as i64, _data_id: &*data_id,
                        _column_ids: column_ids(table.schema_at(version.number)),
                    ]
                }));
            }
        }
        (_, "one") => rows.push(row![]),
        // Clients send only the settings that are listed here.
        (_, "settings") => rows.extend(["insert_deduplication_token", "max_execution_time", "readonly"].map(|name| row![name: name])),
        (_, "databases") => rows.extend(scene.schemas().into_iter().map(|schema| row![name: scene.spelt(schema)])),
        (_, "tables") => rows.extend(relations.map(|Relation { name, table, schema, details, .. }| {
            let engine = match schema.kind() {
                RelationKind::View => "View",
                RelationKind::MaterializedView => "MaterializedView",
                _ => details.replacing.map_or("MergeTree", |_| "ReplacingMergeTree"),
            };
            row![
                database: scene.spelt(&name.schema), name: &*name.table, engine: engine, total_rows: table.version().rows as i64,
                total_bytes: table.files().1 as i64, sorting_key: schema.sorting_key().join(", "),
                comment: details.comment.clone().unwrap_or_default(),
            ]
        })),
        _ => {
            for relation @ Relation { name, schema, details, .. } in relations {
                rows.extend(relation.columns().map(|(ordinal, column)| {
                    row![
                        database: scene.spelt(&name.schema), table: &*name.table, name: &*column.field.name,
                        type: type_name(&column.field, schema.type_of(column)), position: ordinal,
                        comment: details.column(column.id).comment.clone().unwrap_or_default(),
                    ]
                }));
            }
        }
    }
    rows
}
