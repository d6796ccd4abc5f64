//! The rows of `information_schema`. Tables for kinds of objects that do not exist here are empty.

use super::{
    StatementContext,
    definitions::{Row, row},
    relations::Relation,
};
use holdfast_columnar::Column;
use holdfast_sql::{
    SqlType, Subtype, Type,
    command::{Identity, KeyKind, RelationKind},
};

fn yes_or_no(is_so: bool) -> &'static str {
    if is_so { "YES" } else { "NO" }
}

pub(super) fn rows(context: &StatementContext, table: &str) -> Vec<Row> {
    let database = context.settings.get("database");
    let mut rows = Vec::new();
    if table == "schemata" {
        let row = |schema| row![catalog_name: database, schema_name: context.schema_in_dialect(schema), schema_owner: context.settings.get("user")];
        return context.schemas().into_iter().map(row).collect();
    }
    for relation @ Relation { name, details, .. } in context.relations() {
        let schema = context.schema_in_dialect(&name.schema);
        let of_table = |row: Row| {
            [
                row![table_catalog: database, table_schema: schema, table_name: &*name.table],
                row,
            ]
            .concat()
        };
        let of_constraint = |name: &str, row: Row| {
            [row![constraint_catalog: database, constraint_schema: schema, constraint_name: name], row].concat()
        };
        let keys = details.keys.iter().filter(|key| key.kind != KeyKind::Index);
        // As in PostgreSQL, materialized views are not listed.
        let is_table = relation.is(RelationKind::Table);
        let is_listed = is_table || relation.is(RelationKind::View);
        match (table, &details.view, details.sequence) {
            ("tables", view, _) if is_listed => {
                let kind = match view {
                    Some(_) => "VIEW",
                    None if context.names.is_temporary(name) => "LOCAL TEMPORARY",
                    None => "BASE TABLE",
                };
                rows.push(of_table(row![table_type: kind, is_insertable_into: yes_or_no(is_table)]));
            }
            ("columns", ..) if is_listed => rows.extend(relation.columns().map(|(position, column)| {
                let own = row![ordinal_position: position, udt_catalog: database, is_updatable: yes_or_no(is_table)];
                of_table([own, of_column(relation, column), of_type(relation.schema.type_of(column))].concat())
            })),
            ("views", Some(view), _) if is_listed => rows.push(of_table(row![view_definition: format!("{};", view.sql)])),
            ("sequences", _, Some(sequence)) => rows.push(row![
                sequence_catalog: database, sequence_schema: schema, sequence_name: &*name.table,
                start_value: sequence.start.to_string(), increment: sequence.increment.to_string(),
            ]),
            ("table_constraints", ..) => {
                let keys = keys.map(|key| (&key.name, if key.kind == KeyKind::Primary { "PRIMARY KEY" } else { "UNIQUE" }));
                let all = keys.chain(details.checks.iter().map(|(name, _)| (name, "CHECK")));
                rows.extend(all.map(|(name, kind)| of_constraint(name, of_table(row![constraint_type: kind]))));
            }
            ("check_constraints", ..) => rows.extend(details.checks.iter().map(|(name, sql)| of_constraint(name, row![check_clause: &**sql]))),
            ("key_column_usage" | "constraint_column_usage", ..) => {
                for key in keys {
                    rows.extend((1i64..).zip(relation.key_columns(key)).map(|(position, (_, column))| {
                        let mut row = row![column_name: &*column.field.name];
                        row.extend((table == "key_column_usage").then(|| ("ordinal_position", position.into())));
                        of_constraint(&key.name, of_table(row))
                    }));
                }
            }
            _ => {}
        }
    }
    rows
}

fn of_column(relation: Relation<'_>, column: &Column) -> Row {
    let generation = match relation.details.column(column.id).identity {
        Some((Identity::Always, _)) => Some("ALWAYS"),
        Some((Identity::ByDefault, _)) => Some("BY DEFAULT"),
        _ => None,
    };
    row![
        column_name: &*column.field.name, column_default: column.default.clone().filter(|_| generation.is_none()),
        is_nullable: yes_or_no(column.field.nullable), is_identity: yes_or_no(generation.is_some()), identity_generation: generation,
    ]
}

fn of_type(ty: SqlType) -> Row {
    let (oid, internal) = ty.in_postgres();
    let name = match (ty.ty, ty.subtype) {
        _ if ty.element().is_some() => "ARRAY".to_owned(),
        (Type::Decimal(..), _) => "numeric".to_owned(),
        (_, Subtype::Char(_)) => "character".to_owned(),
        _ => SqlType::of_oid(oid, -1).unwrap_or(ty).to_string(),
    };
    let number = |precision: u8, radix: i64, scale: Option<i64>| row![numeric_precision: i64::from(precision), numeric_precision_radix: radix, numeric_scale: scale];
    let size = match (ty.ty, ty.subtype) {
        (_, Subtype::Varchar(length @ 1..) | Subtype::Char(length @ 1..)) => {
            row![character_maximum_length: i64::from(length)]
        }
        _ if ty == SqlType::NUMERIC => row![numeric_precision_radix: 10i64],
        (Type::Decimal(precision, scale), _) => number(precision, 10, Some(scale.into())),
        (Type::Int16, _) => number(16, 2, Some(0)),
        (Type::Int32, _) => number(32, 2, Some(0)),
        (Type::Int64, Subtype::None) => number(64, 2, Some(0)),
        (Type::Float32, _) => number(24, 2, None),
        (Type::Float64, _) => number(53, 2, None),
        (Type::Date, _) => row![datetime_precision: 0i64],
        (Type::Time | Type::Timestamp | Type::TimestampTz | Type::Interval, _) => {
            row![datetime_precision: 6i64]
        }
        _ => row![],
    };
    [row![data_type: name, udt_name: internal], size].concat()
}
