//! The system catalogues: Holdfast's, PostgreSQL's, `information_schema` and ClickHouse's. They have the columns that
//! drivers query.

use super::{FIRST_OID, Scene, user_tables};
use crate::clickhouse::type_name;
use holdfast_columnar::{
    self as columnar, Column,
    sql::{Field, Name, Table, Type, Value, time::Interval},
};

/// The catalogue tables for kinds of objects that do not exist here.
pub(super) const ALWAYS_EMPTY: &str = "pg_auth_members pg_collation pg_constraint pg_depend pg_enum pg_extension pg_foreign_table pg_index pg_indexes pg_inherits pg_matviews \
    pg_policy pg_proc pg_publication pg_publication_namespace pg_publication_rel pg_range pg_rewrite pg_sequence pg_statistic_ext pg_trigger pg_views \
    key_column_usage referential_constraints table_constraints views";

/// A row, as pairs of column name and value.
type Row = Vec<(&'static str, Value)>;

macro_rules! row {
    ($($name:ident: $value:expr),* $(,)?) => { vec![$((stringify!($name), Value::from($value))),*] };
}

/// Builds a table. Each column is specified as `name:type`, optionally followed by `=value` for a default other than
/// null.
fn filled(name: &str, columns: &str, rows: impl IntoIterator<Item = Row>) -> Table {
    let column = |written: &str| {
        let (declared, usual) = written
            .split_once('=')
            .map_or((written, None), |(declared, usual)| (declared, Some(usual)));
        let (name, ty) = declared.split_once(':').unwrap_or((declared, "text"));
        let ty = Type::ALL
            .into_iter()
            .find(|one| one.in_postgres().1 == ty)
            .expect("the type exists");
        (
            Field::new(name, ty),
            usual.map_or(Value::Null, |usual| {
                ty.read(usual).expect("the value has the type")
            }),
        )
    };
    let columns: Vec<(Field, Value)> = columns.split_whitespace().map(column).collect();
    let complete = |row: Row| {
        columns
            .iter()
            .map(|(field, usual)| {
                row.iter()
                    .find(|(name, _)| *name == field.name)
                    .map_or(usual, |(_, value)| value)
                    .clone()
            })
            .collect()
    };
    let rows: Vec<Vec<Value>> = rows.into_iter().map(complete).collect();
    Table::of(
        name,
        columns.into_iter().map(|(field, _)| field).collect(),
        &rows,
    )
}

fn oid(table: &columnar::Table) -> i64 {
    FIRST_OID + table.id as i64
}

impl Scene {
    fn schema_oid(&self, schema: &str) -> i64 {
        match schema {
            "pg_catalog" => 11,
            Name::PUBLIC => 2200,
            _ => {
                3000 + self
                    .schemas()
                    .iter()
                    .position(|own| *own == schema)
                    .unwrap_or(0) as i64
            }
        }
    }

    fn setting(&self, name: &str) -> &str {
        self.environment
            .settings
            .get(name)
            .map_or("", String::as_str)
    }

    /// Iterates over all columns, each with its table and its one-based position.
    fn all_columns(&self) -> impl Iterator<Item = (&Name, &columnar::Table, i64, &Column)> {
        user_tables(&self.catalog).flat_map(|(name, table)| {
            (1..)
                .zip(&table.schema().columns)
                .map(move |(place, column)| (name, table, place, column))
        })
    }
}

pub(super) fn table(scene: &Scene, name: &str) -> Option<Table> {
    let (tables, database) = (user_tables(&scene.catalog), scene.setting("database"));
    Some(match name {
        "holdfast.tables" => filled(name, "schema name version:int8 rows:int8 files:int8 bytes:int8 order_by history:interval", tables.map(|(name, table)| {
            let (version, (files, bytes), history) = (table.version(), table.files(), Interval { months: 0, micros: table.schema().history });
            row![schema: &*name.schema, name: &*name.table, version: version.number as i64, rows: version.rows as i64, files: files as i64, bytes: bytes as i64, order_by: table.schema().sorting_key().join(", "), history: history]
        })),
        "holdfast.versions" => filled(name, "schema name version:int8 time:timestamptz rows:int8", tables.flat_map(|(name, table)| {
            table.versions().map(|version| row![schema: &*name.schema, name: &*name.table, version: version.number as i64, time: version.time, rows: version.rows as i64])
        })),
        "information_schema.schemata" => filled(name, "catalog_name schema_name", scene.schemas().into_iter().map(|schema| row![catalog_name: database, schema_name: scene.spelt(schema)])),
        "information_schema.tables" => filled(name, "table_catalog table_schema table_name table_type is_insertable_into=YES", tables.map(|(name, _)| {
            row![table_catalog: database, table_schema: scene.spelt(&name.schema), table_name: &*name.table, table_type: "BASE TABLE"]
        })),
        "information_schema.columns" => filled(
            name,
            "table_catalog table_schema table_name column_name ordinal_position:int4 column_default is_nullable data_type udt_name character_maximum_length:int4 numeric_precision:int4 numeric_scale:int4",
            scene.all_columns().map(|(name, _, place, Column { field, default, .. })| {
                let (precision, scale) = if let Type::Decimal(precision, scale) = field.ty { (Some(i64::from(precision)), Some(i64::from(scale))) } else { (None, None) };
                let (data_type, is_nullable) = (if precision.is_some() { "numeric".into() } else { field.ty.to_string() }, if field.nullable { "YES" } else { "NO" });
                row![table_catalog: database, table_schema: scene.spelt(&name.schema), table_name: &*name.table, column_name: &*field.name, ordinal_position: place, column_default: default.clone(),
                    is_nullable: is_nullable, data_type: data_type, udt_name: field.ty.in_postgres().1, numeric_precision: precision, numeric_scale: scale]
            }),
        ),
        "system.one" => filled(name, "dummy:int2=0", [row![]]),
        // Clients send only the settings that are listed here.
        "system.settings" => filled(name, "name value= readonly:int2=0", ["insert_deduplication_token", "max_execution_time", "readonly"].map(|name| row![name: name])),
        "system.databases" => filled(name, "name engine=Atomic", scene.schemas().into_iter().map(|schema| row![name: scene.spelt(schema)])),
        "system.tables" => filled(name, "database name engine=MergeTree total_rows:int8 total_bytes:int8 sorting_key comment=", tables.map(|(name, table)| {
            row![database: scene.spelt(&name.schema), name: &*name.table, total_rows: table.version().rows as i64, total_bytes: table.files().1 as i64, sorting_key: table.schema().sorting_key().join(", ")]
        })),
        "system.columns" => filled(name, "database table name type position:int8 comment=", scene.all_columns().map(|(name, _, place, column)| {
            vec![("database", scene.spelt(&name.schema).into()), ("table", name.table.as_str().into()), ("name", column.field.name.as_str().into()), ("type", type_name(&column.field).into()), ("position", place.into())]
        })),
        _ => return of_postgres(scene, name),
    })
}

fn of_postgres(scene: &Scene, name: &str) -> Option<Table> {
    let (tables, user) = (user_tables(&scene.catalog), scene.setting("user"));
    Some(match name.strip_prefix("pg_catalog.")? {
        "pg_namespace" => filled(name, "oid:int8 nspname nspowner:int8=10 nspacl", scene.schemas().into_iter().chain(["pg_catalog"]).map(|schema| row![oid: scene.schema_oid(schema), nspname: schema])),
        "pg_class" => filled(name, CLASS, tables.map(|(name, table)| {
            row![oid: oid(table), relname: &*name.table, relnamespace: scene.schema_oid(&name.schema), reltuples: table.version().rows as f64, relnatts: table.schema().columns.len() as i64]
        })),
        "pg_tables" => filled(name, "schemaname tablename tableowner tablespace hasindexes:bool=f", tables.map(|(name, _)| row![schemaname: &*name.schema, tablename: &*name.table, tableowner: user])),
        "pg_attribute" => filled(name, ATTRIBUTE, scene.all_columns().map(|(_, table, place, Column { field, default, .. })| {
            row![attrelid: oid(table), attname: &*field.name, attnum: place, atttypid: i64::from(field.ty.in_postgres().0), atttypmod: i64::from(field.ty.modifier()), attnotnull: !field.nullable, atthasdef: default.is_some()]
        })),
        "pg_attrdef" => filled(name, "oid:int8=0 adrelid:int8 adnum:int2 adbin", scene.all_columns().filter_map(|(_, table, place, column)| Some(row![adrelid: oid(table), adnum: place, adbin: column.default.clone()?]))),
        "pg_type" => filled(name, TYPE, Type::ALL.map(|ty| row![oid: i64::from(ty.in_postgres().0), typname: ty.in_postgres().1])),
        "pg_database" => filled(name, DATABASE, [row![datname: scene.setting("database")]]),
        "pg_roles" => filled(name, "oid:int8=10 rolname rolsuper:bool=f rolcanlogin:bool=t", [row![rolname: user]]),
        "pg_settings" => filled(name, "name setting", scene.environment.settings.iter().map(|(name, value)| row![name: &**name, setting: &**value])),
        "pg_am" => filled(name, "oid:int8=2 amname=columns amtype=t", [row![]]),
        "pg_tablespace" => filled(name, "oid:int8 spcname", []),
        "pg_collation" => filled(name, "oid:int8 collname collnamespace:int8", []),
        "pg_description" => filled(name, "objoid:int8 classoid:int8 objsubid:int4 description", []),
        "pg_constraint" => filled(name, "oid:int8 conname conrelid:int8 contype conindid:int8 connamespace:int8 contypid:int8 confrelid:int8", []),
        "pg_index" => filled(name, "indexrelid:int8 indrelid:int8 indisprimary:bool indisunique:bool", []),
        "pg_inherits" => filled(name, "inhrelid:int8 inhparent:int8", []),
        _ => return None,
    })
}

const CLASS: &str = "oid:int8 relname relnamespace:int8 reltype:int8=0 reloftype:int8=0 relowner:int8=10 relam:int8=2 reltablespace:int8=0 relpages:int4=0 reltuples:float8 \
    reltoastrelid:int8=0 relhasindex:bool=f relisshared:bool=f relpersistence=p relkind=r relnatts:int2 relchecks:int2=0 relhasrules:bool=f relhastriggers:bool=f \
    relhassubclass:bool=f relrowsecurity:bool=f relforcerowsecurity:bool=f relreplident=d relispartition:bool=f relacl reloptions relpartbound";
const ATTRIBUTE: &str = "attrelid:int8 attname atttypid:int8 attlen:int2=-1 attnum:int2 attndims:int4=0 atttypmod:int4 attstorage=p attcompression= attstattarget:int4=-1 \
    attnotnull:bool atthasdef:bool attidentity= attgenerated= attisdropped:bool=f attislocal:bool=t attcollation:int8=0 attacl";
const TYPE: &str = "oid:int8 typname typnamespace:int8=11 typowner:int8=10 typlen:int2=-1 typtype=b typcategory=U typdelim=, typrelid:int8=0 typelem:int8=0 typarray:int8=0 \
    typinput= typnotnull:bool=f typbasetype:int8=0 typtypmod:int4=-1 typndims:int4=0 typcollation:int8=0 typdefault";
const DATABASE: &str = "oid:int8=1 datname datdba:int8=10 encoding:int4=6 datlocprovider=c datcollate=C datctype=C daticulocale datistemplate:bool=f datallowconn:bool=t datacl";
