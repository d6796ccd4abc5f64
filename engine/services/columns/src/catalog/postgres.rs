//! The rows of `pg_catalog`. Tables for kinds of objects that do not exist here are empty.

use super::{
    StatementContext,
    definitions::{self, Row, row},
    qualified,
    relations::Relation,
};
use crate::postgres::binary;
use holdfast_columnar::UniqueKey;
use holdfast_sql::{
    SqlType, Subtype, Type,
    command::{Identity, KeyKind, RelationKind},
    keywords, quote,
};
use xxhash_rust::xxh3::xxh3_64;

/// The OIDs of the catalogue tables that other tables refer to.
const PG_CLASS: i64 = 1259;
const PG_ATTRDEF: i64 = 2604;
const PG_NAMESPACE: i64 = 2615;
const PG_REWRITE: i64 = 2618;
/// The role that owns the default schema, and its privileges there. `pg_dump` omits a schema that has them.
const DATABASE_OWNER: i64 = 6171;
const PUBLIC_PRIVILEGES: &str = "{pg_database_owner=UC/pg_database_owner,=U/pg_database_owner}";
/// The base of the OIDs of the types' conversion functions.
const FIRST_FUNCTION_OID: i64 = 5000;

/// Returns the OID of a schema, which depends only on its name.
fn schema_oid(schema: &str) -> i64 {
    match schema {
        "pg_catalog" => 11,
        "public" => 2200,
        "information_schema" => 13_000,
        _ => 100_000_000 + (xxh3_64(schema.as_bytes()) % 900_000_000) as i64,
    }
}

pub(super) fn namespaces(context: &StatementContext) -> impl Iterator<Item = (i64, &str)> {
    context
        .schemas()
        .into_iter()
        .chain(["pg_catalog", "information_schema"])
        .map(|schema| (schema_oid(schema), schema))
}

/// Returns the OIDs and names of a type's functions for input, output, binary input and binary output.
pub(super) fn conversions(ty: SqlType) -> [(i64, String); 4] {
    let (oid, name) = ty.in_postgres();
    let (oid, prefix) = match ty.ty {
        _ if name.starts_with('_') => (0, "array_".to_owned()),
        Type::Bool | Type::Text | Type::Bytes => (oid, name),
        other if other.is_integer() || other.is_float() => (oid, name),
        _ => (oid, name + "_"),
    };
    std::array::from_fn(|at| {
        (
            FIRST_FUNCTION_OID + 4 * i64::from(oid) + at as i64,
            format!("{prefix}{}", ["in", "out", "recv", "send"][at]),
        )
    })
}

pub(super) fn key_list(relation: Relation<'_>, key: &UniqueKey) -> String {
    Vec::from_iter(
        relation
            .key_columns(key)
            .map(|(_, column)| quote(&column.field.name)),
    )
    .join(", ")
}

pub(super) fn index_definition(relation: Relation<'_>, key: &UniqueKey) -> String {
    format!(
        "CREATE UNIQUE INDEX {} ON {} USING btree ({})",
        quote(&key.name),
        qualified(relation.name),
        key_list(relation, key)
    )
}

fn list(numbers: impl Iterator<Item = i64>) -> String {
    format!(
        "{{{}}}",
        Vec::from_iter(numbers.map(|number| number.to_string())).join(",")
    )
}

fn collation(ty: SqlType) -> i64 {
    if ty.element().unwrap_or(ty).ty == Type::Text {
        100
    } else {
        0
    }
}

fn attribute(relation: i64, position: i64, name: &str, ty: SqlType) -> Row {
    row![
        attrelid: relation, attnum: position, attname: name, atttypid: i64::from(ty.oid()), atttypmod: i64::from(ty.modifier()),
        attlen: i64::from(binary::size_of(ty)), attndims: i64::from(ty.element().is_some()), attcollation: collation(ty),
    ]
}

fn of_type(ty: SqlType) -> Row {
    let category = match ty.ty {
        _ if ty.element().is_some() => "A",
        Type::Bool => "B",
        Type::Text => "S",
        Type::Interval => "T",
        Type::Date | Type::Time | Type::Timestamp | Type::TimestampTz => "D",
        other => {
            if other.is_number() {
                "N"
            } else {
                "U"
            }
        }
    };
    let has_array = ty.subtype == Subtype::None || ty == SqlType::OID;
    let ([input, output, receive, send], (oid, name)) =
        (conversions(ty).map(|(oid, _)| oid), ty.in_postgres());
    row![
        oid: i64::from(oid), typname: name, typlen: i64::from(binary::size_of(ty)), typcategory: category,
        typelem: i64::from(ty.element().map_or(0, SqlType::oid)), typarray: i64::from(if has_array { ty.array().oid() } else { 0 }),
        typinput: input, typoutput: output, typreceive: receive, typsend: send, typcollation: collation(ty),
    ]
}

pub(super) fn rows(context: &StatementContext, table: &str) -> Vec<Row> {
    let user = context.settings.get("user");
    let mut rows = match table {
        "pg_am" => vec![row![], row![oid: 403i64, amname: "btree", amtype: "i"]],
        "pg_collation" | "pg_tablespace" => vec![row![]],
        "pg_database" => vec![row![datname: context.settings.get("database")]],
        "pg_roles" => vec![row![rolname: user], row![oid: DATABASE_OWNER, rolname: "pg_database_owner", rolcanlogin: false]],
 "pg_description" => vec![row![objoid: schema_oid("public"), classoid: PG_NAMESPACE, description: "standard public schema"]],
        "pg_user" => vec![row![usename: user]],
        "pg_namespace" => namespaces(context).map(|(oid, schema)| match schema {
 "public" => row![oid: oid, nspname: schema, nspowner: DATABASE_OWNER, nspacl: PUBLIC_PRIVILEGES],
 _ => row![oid: oid, nspname: schema],
 }).collect(),
        "pg_type" => SqlType::all().map(of_type).collect(),
        "pg_settings" => context.environment.settings.iter().map(|(name, value)| row![name: &**name, setting: &**value]).collect(),
        "pg_get_keywords()" => keywords().map(|word| row![catcode: if quote(&word) == word { "U" } else { "R" }, word: word]).collect(),
        "pg_stat_activity" => activities(context),
        "pg_class" => Vec::from_iter(definitions::listed().map(|table| {
            row![
                oid: table.oid, relname: &*table.name.table, relnamespace: schema_oid(&table.name.schema),
                relkind: if table.is_view { "v" } else { "r" }, relnatts: table.columns.len() as i64,
            ]
        })),
        "pg_attribute" => Vec::from_iter(definitions::listed().flat_map(|table| (1..).zip(&table.columns).map(|(position, (name, ty, _))| attribute(table.oid, position, name, *ty)))),
        _ => Vec::new(),
    };
    for relation in context.relations() {
        add_relation(context, table, relation, &mut rows);
        add_parts(table, relation, &mut rows);
    }
    rows
}

fn activities(context: &StatementContext) -> Vec<Row> {
    let row = |activity: std::sync::Arc<crate::activity::Activity>| {
        let state = activity.state();
        row![
            pid: i64::from(activity.pid), backend_start: activity.started, datname: &*state.database, usename: &*state.user,
            application_name: &*state.application, client_addr: state.client.map(|client| client.ip().to_string()),
            client_port: state.client.map(|client| i64::from(client.port())), query: &*state.query, query_start: state.query_start,
            state: state.status, backend_type: "client backend",
        ]
    };
    context
        .columns
        .activities
        .visible_to(&context.client.identity)
        .into_iter()
        .map(row)
        .collect()
}

/// Adds the rows about a relation and its columns.
fn add_relation(
    context: &StatementContext,
    table: &str,
    relation: Relation<'_>,
    rows: &mut Vec<Row>,
) {
    let Relation {
        name,
        schema,
        details,
        oid,
        ..
    } = relation;
    let user = context.settings.get("user");
    let count = relation.table.version().rows;
    let has_keys = !details.keys.is_empty();
    let identity_of = |id| match details.column(id).identity {
        Some((Identity::Always, _)) => "a",
        Some((Identity::ByDefault, _)) => "d",
        _ => "",
    };
    let default_oid = |position: i64| (oid * 2000 + position) % i64::from(i32::MAX);
    let mut add = |row: Row| rows.push(row);
    match (table, &details.view, details.sequence) {
        ("pg_class", view, _) => {
            let (kind, method): (_, i64) = match schema.kind() {
                RelationKind::View => ("v", 0),
                RelationKind::Sequence => ("S", 0),
                RelationKind::MaterializedView => ("m", 2),
                _ => ("r", 2),
            };
            add(row![
                oid: oid, relname: &*name.table, relnamespace: schema_oid(&name.schema), relkind: kind, relam: method,
                reltuples: count as f64, relnatts: schema.columns.len() as i64, relchecks: details.checks.len() as i64,
                relhasindex: has_keys, relhasrules: view.is_some(), relpersistence: if context.names.is_temporary(name) { "t" } else { "p" },
            ]);
        }
        ("pg_attribute", ..) => relation.columns().for_each(|(position, column)| {
            let identity = identity_of(column.id);
            let own = row![attnotnull: !column.field.nullable, atthasdef: column.default.is_some() && identity.is_empty(), attidentity: identity];
            add([attribute(oid, position, &column.field.name, schema.type_of(column)), own].concat());
        }),
        ("pg_attrdef", ..) => {
            for (position, column) in relation.columns().filter(|(_, column)| column.default.is_some() && identity_of(column.id).is_empty()) {
                add(row![oid: default_oid(position), adrelid: oid, adnum: position, adbin: column.default.clone()]);
            }
        }
        ("pg_description", ..) => comments(relation).for_each(|(position, comment)| add(row![objoid: oid, objsubid: position, description: comment])),
        ("pg_depend", view, _) => {
            for source in view.iter().flat_map(|view| view.dependencies()).filter_map(|source| context.oid_of(source)) {
                add(row![classid: PG_REWRITE, objid: relation.rule_oid(), refobjid: source, deptype: "n"]);
            }
            if view.is_some() {
                add(row![classid: PG_REWRITE, objid: relation.rule_oid(), refobjid: oid, deptype: "i"]);
            }
            for (position, column) in relation.columns() {
                if let Some(sequence) = details.column(column.id).identity.as_ref().and_then(|(_, name)| context.oid_of(name)) {
                    let kind = if identity_of(column.id).is_empty() { "a" } else { "i" };
                    add(row![classid: PG_CLASS, objid: sequence, refobjid: oid, refobjsubid: position, deptype: kind]);
 if kind == "a" && column.default.is_some() {
 add(row![classid: PG_ATTRDEF, objid: default_oid(position), refobjid: sequence, deptype: "n"]);
 }
                }
            }
        }
        ("pg_tables", None, None) => add(row![schemaname: &*name.schema, tablename: &*name.table, tableowner: user, hasindexes: has_keys]),
        ("pg_stat_user_tables" | "pg_stat_all_tables", None, None) => add(row![relid: oid, schemaname: &*name.schema, relname: &*name.table, n_live_tup: count as i64]),
        ("pg_rewrite", Some(_), _) => add(row![oid: relation.rule_oid(), ev_class: oid]),
        ("pg_views", Some(view), _) if !view.is_materialized => add(row![schemaname: &*name.schema, viewname: &*name.table, viewowner: user, definition: format!("{};", view.sql)]),
        ("pg_matviews", Some(view), _) if view.is_materialized => add(row![
            schemaname: &*name.schema, matviewname: &*name.table, matviewowner: user, hasindexes: has_keys,
            definition: format!("{};", view.sql),
        ]),
        ("pg_sequence", _, Some(sequence)) => add(row![seqrelid: oid, seqstart: sequence.start, seqincrement: sequence.increment]),
        ("pg_sequences", _, Some(sequence)) => add(row![
            schemaname: &*name.schema, sequencename: &*name.table, sequenceowner: user, start_value: sequence.start,
            increment_by: sequence.increment, last_value: sequence.is_called.then_some(sequence.last),
        ]),
        _ => {}
    }
}

/// Returns the comments on a relation, at position 0, and on its columns.
pub(super) fn comments(relation: Relation<'_>) -> impl Iterator<Item = (i64, &str)> {
    let columns = relation
        .columns()
        .map(move |(position, column)| (position, &relation.details.column(column.id).comment));
    [(0, &relation.details.comment)]
        .into_iter()
        .chain(columns)
        .filter_map(|(position, comment)| Some((position, comment.as_deref()?)))
}

/// Adds the rows about the keys and checks of a relation.
fn add_parts(table: &str, relation: Relation<'_>, rows: &mut Vec<Row>) {
    let name = relation.name;
    let namespace = schema_oid(&relation.name.schema);
    for (oid, key) in relation.keys() {
        let columns = || relation.key_columns(key);
        let count = key.columns.len() as i64;
        let positions = || list(columns().map(|(position, _)| position));
        let zeros = || list(columns().map(|_| 0));
        match table {
            "pg_class" => rows.push(row![oid: oid, relname: &*key.name, relnamespace: namespace, relkind: "i", relam: 403i64, relnatts: count]),
            "pg_attribute" => rows.extend((1..).zip(columns()).map(|(position, (_, column))| attribute(oid, position, &column.field.name, relation.schema.type_of(column)))),
            "pg_index" => rows.push(row![
                indexrelid: oid, indrelid: relation.oid, indnatts: count, indnkeyatts: count, indisprimary: key.kind == KeyKind::Primary,
                indkey: positions(), indcollation: zeros(), indclass: zeros(), indoption: zeros(),
            ]),
            "pg_indexes" => rows.push(row![schemaname: &*name.schema, tablename: &*name.table, indexname: &*key.name, indexdef: index_definition(relation, key)]),
            "pg_constraint" if key.kind != KeyKind::Index => rows.push(row![
                oid: oid, conname: &*key.name, connamespace: namespace, contype: if key.kind == KeyKind::Primary { "p" } else { "u" },
                conrelid: relation.oid, conindid: oid, connoinherit: true, conkey: positions(),
            ]),
            _ => {}
        }
    }
    for (oid, (name, sql)) in relation.checks().filter(|_| table == "pg_constraint") {
        rows.push(row![oid: oid, conname: &**name, connamespace: namespace, contype: "c", conrelid: relation.oid, conbin: &**sql]);
    }
}
