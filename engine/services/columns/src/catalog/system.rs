//! Builds system tables from their definitions, and fills those of Holdfast and ClickHouse.

use super::{
    StatementContext,
    definitions::{Row, TABLES, row},
    postgres,
    relations::Relation,
    standard, user_tables,
};
use crate::clickhouse::types::type_name;
use holdfast_sql::{Field, Name, SqlType, Table, Value, command::RelationKind, time::Interval};

pub(super) fn table(context: &StatementContext, name: &Name) -> Option<Table> {
    let definition = TABLES.iter().find(|table| table.name == *name)?;
    let rows = match name.schema.as_str() {
        "pg_catalog" => postgres::rows(context, &name.table),
        "information_schema" => standard::rows(context, &name.table),
        schema => rows(context, schema, &name.table),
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

/// Lists the ids of a table's columns. They reveal a column that was replaced by one of the same name.
pub(crate) fn column_ids(schema: &holdfast_columnar::Schema) -> String {
    let ids = schema.columns.iter().map(|column| column.id.to_string());
    Vec::from_iter(ids).join(",")
}

fn rows(context: &StatementContext, schema: &str, table: &str) -> Vec<Row> {
    let mut rows = Vec::new();
    let tables = user_tables(&context.client.catalog);
    let relations = context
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
            let data_id = context.columns.data_id();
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
        (_, "databases") => rows.extend(context.schemas().into_iter().map(|schema| row![name: context.schema_in_dialect(schema)])),
        (_, "tables") => rows.extend(relations.map(|Relation { name, table, schema, details, .. }| {
            let engine = match schema.kind() {
                RelationKind::View => "View",
                RelationKind::MaterializedView => "MaterializedView",
                _ => details.replacing.map_or("MergeTree", |_| "ReplacingMergeTree"),
            };
            row![
                database: context.schema_in_dialect(&name.schema), name: &*name.table, engine: engine, total_rows: table.version().rows as i64,
                total_bytes: table.files().1 as i64, sorting_key: schema.sorting_key().join(", "),
                comment: details.comment.clone().unwrap_or_default(),
            ]
        })),
        _ => {
            for relation @ Relation { name, schema, details, .. } in relations {
                rows.extend(relation.columns().map(|(ordinal, column)| {
                    row![
                        database: context.schema_in_dialect(&name.schema), table: &*name.table, name: &*column.field.name,
                        type: type_name(&column.field, schema.type_of(column)), position: ordinal,
                        comment: details.column(column.id).comment.clone().unwrap_or_default(),
                    ]
                }));
            }
        }
    }
    rows
}
